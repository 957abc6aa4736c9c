"""The types and protocols that every broker's adapter implements or returns, and helpers that all adapters share.

`contract` is the interface of a running cluster.
"""
