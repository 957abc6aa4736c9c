"""The interfaces through which the fault scheduler waits: for the cluster to react, and for enough acknowledged sends.

`lab.stages.loading` implements them.
"""

from collections.abc import Mapping
from typing import Protocol

from lab.load.workloads.load_clock import LoadClock
from lab.plan.schedules.faults import FaultPlan
from nemesis.fault import Record


class Service(Protocol):
    """The waits of faults for the cluster. Those with a result return what they saw, for the fault's evidence."""

    async def before_fault(self, clock: LoadClock, longest_ns: int, *, is_first: bool) -> Mapping[str, object]:
        """Wait until the cluster serves. If no other fault is open (``is_first``), wait for consumers, too."""

    async def recovery(self, clock: LoadClock) -> bool:
        """Wait until all clients are served and all replicas have caught up; return whether that came in time."""

    def leaders(self) -> frozenset[tuple[str, str]]:
        """Return a pair (group or role, node) for each present leader."""

    async def reaction(
        self, clock: LoadClock, until: str, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until the cluster has reacted to a fault as ``until`` says, for example with a failover; return what was
        seen. ``leaders`` has each (group, leader) from before the fault."""

    async def takeover(
        self, clock: LoadClock, sends: int, record: Record, leaders: frozenset[tuple[str, str]], deadline_ns: int
    ) -> Mapping[str, object]:
        """Wait until other nodes lead the groups that a fault's targets led, and then until ``sends`` more sends are
        acknowledged; return what was seen. ``leaders`` has each (group, leader) from before the fault."""

    def leader_beside(self, node: str) -> str:
        """Return the leader of the first replica group that this node belongs to; "" if that group has none."""

    async def after_fault(self, record: Record) -> None:
        """React to the healing of a fault. `record` describes the fault's injection."""


class Pacing(Protocol):
    """The waits by which a run moves and lengthens the faults whose times the lab has chosen."""

    async def await_turn(self, fault: FaultPlan) -> bool:
        """Wait until a fault whose planned time has come may begin; return False if the load is stopped meanwhile."""

    async def after_late_healing(self, fault: FaultPlan) -> None:
        """Wait until a fault may begin that had to wait for the healing of another one."""

    async def before_healing(self, fault: FaultPlan, injection: Record, injected_ns: int) -> None:
        """Wait until a fault whose planned length is over may end. It began at ``injected_ns`` of the load's clock."""
