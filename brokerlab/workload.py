"""The names that a user's own workload needs."""

from lab.systems.system_files.api import Node
from lab.workloads.api import Client, NotApplied, Operation, Outcome, Pause, Process, Rejected, Workload

__all__ = ["Client", "Node", "NotApplied", "Operation", "Outcome", "Pause", "Process", "Rejected", "Workload"]
