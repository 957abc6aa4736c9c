"""Reads a user's Valkey configuration for `lab audit` and `lab assess`, finds its risks, and patches it."""
