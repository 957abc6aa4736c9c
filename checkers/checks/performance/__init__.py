"""Checks of performance: how fast is the cluster, and do its latency and its use of resources stay level over time?"""
