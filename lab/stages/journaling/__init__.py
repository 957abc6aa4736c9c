"""Records what the lab itself, and not a client, adds to a run's history: its header, phases and machine state."""
