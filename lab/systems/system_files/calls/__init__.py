"""Loads and runs the workloads that make calls instead of sending messages, such as a register or a lock.

Such a workload is defined in the broker's Python adapter (system file), or in a file of its own.
"""
