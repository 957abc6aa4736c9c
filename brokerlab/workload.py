"""The public names for writing your own workload: the operations that test clients make, and how they are checked."""

from lab.load.workloads.api import Client, NotApplied, Operation, Outcome, Pause, Process, Rejected, Workload
from lab.systems.system_files.api import Node

__all__ = ["Client", "Node", "NotApplied", "Operation", "Outcome", "Pause", "Process", "Rejected", "Workload"]
