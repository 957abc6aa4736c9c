"""Reads a user's NATS configuration for `lab audit` and `lab assess`, finds its risks, and patches it."""
