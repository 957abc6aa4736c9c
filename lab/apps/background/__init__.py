"""Keeps a test cluster running in a background process, for `lab up`, `lab try` and `brokerlab.cluster()` in tests.

`server` is that process, and `cluster` is the Python API to it. In module names, "driven" means directed by a person or
a script instead of a test plan.
"""
