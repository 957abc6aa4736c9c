"""Runs and observes Apache's releases of RocketMQ: their JVMs, admin ports and store files, and their known bugs."""
