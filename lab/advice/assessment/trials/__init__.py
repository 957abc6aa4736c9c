"""The test runs of `lab assess`: each failure scenario, the search for safer settings, and their cost in latency."""
