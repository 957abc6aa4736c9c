"""Reads a user's RabbitMQ configuration for `lab audit` and `lab assess`, finds its risks, and patches it."""
