"""Gives each host a wall clock that the fault ``clock:`` can set wrong; see `host_clocks`."""
