"""Reads a user's Kafka configuration for `lab audit` and `lab assess`, finds its risks, and patches it."""
