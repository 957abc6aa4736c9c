"""Planned restarts and upgrades: the rolling restart (``roll``), and the last step of an upgrade (``finalize``)."""
