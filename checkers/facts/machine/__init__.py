"""Finds out whether the test machine disturbed a run: it froze (a *stall*), lacked CPU or memory, or was overloaded.

The checks need this so that they do not blame the broker for it. `older_pauses` infers the pauses that earlier releases
did not record.
"""
