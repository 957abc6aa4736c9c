"""The part of the cluster under test that the code which polls roles or restarts nodes needs, as a Protocol.

With it, that code does not import `TestCluster`, and tests can pass a fake.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from lab.infrastructure import Hosts
from lab.plan.plan import Plan
from lab.plan.topology import Topology
from lab.systems.interface import contract


class RunningCluster(contract.RunningCluster, Protocol):
    """Parts of a ``lab.stages.tested_cluster.testcluster.TestCluster``, or of a fake in tests."""

    plan: Plan
    topology: Topology
    hosts: Hosts
    system: contract.System
    on_obstacles: Callable[[Sequence[str]], None]
