"""Planned restarts and upgrades: roll and finalize."""
