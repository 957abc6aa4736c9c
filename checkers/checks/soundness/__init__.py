"""Checks of the test itself: is the history well-formed, and did the faults take effect?

Two more ask whether the servers' processes stayed healthy, and whether a simulation's invariants held.
"""
