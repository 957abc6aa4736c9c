"""NATS JetStream under test: builds, configures, starts and queries its servers, and makes its clients.

The entry point is `system.py`, which the lab executes by its path, as it does a user's own adapter.
"""
