"""Validates a test plan for RocketMQ before anything starts; `checks` lists the validations."""
