"""Valkey and Redis under test: downloads, configures, starts and queries their servers, and makes their clients.

The entry point is `system.py`, which the lab executes by its path, as it does a user's own adapter.
"""
