"""Faults that users supply, as a command or as a Python file."""
