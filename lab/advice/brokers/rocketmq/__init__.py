"""Reads a user's RocketMQ configuration for `lab audit` and `lab assess`, finds its risks, and patches it."""
