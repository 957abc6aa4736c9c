"""Reads from a history how clients fared during a run: their waits, hangs and outages, and the monitoring's alerts."""
