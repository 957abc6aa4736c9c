"""Workloads without messages: loads them from a system file or a file of their own, and runs their clients."""
