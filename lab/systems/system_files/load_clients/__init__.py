"""Generates a test's messaging load with the clients that a broker's Python adapter (system file) creates."""
