"""Measures how often a failed run's report quotes the server log line that explains the failure.

The labelled runs are in `tests/inputs/recorded-harms`.
"""
