"""Faults of what a running node uses: its disk, its stored data, its clock, its CPU and its memory."""
