"""Writes and reads what a run records: each process's event log ("journal"), the merged history, and the run's folder.

An "event" is one entry of a history, as an operation's invocation or completion is in Jepsen.
"""
