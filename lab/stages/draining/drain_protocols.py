"""The interfaces that a run's final read (`drain`) needs of the cluster, the clients and the recording."""

from collections.abc import Collection, Mapping, Sequence
from typing import Protocol

from checkers.facts.faults.restarts import Hang
from lab.load.workloads.client_process import Sentinel
from lab.plan.topology import Group, Queue
from lab.stages.tested_cluster.readiness import RoutedLeaders
from lab.systems.interface.contract import View, Views


class DrainedCluster(Protocol):
    """The operations that the drain needs of the cluster: those of the run's own cluster, or of a fake in tests.

    Most return whether they succeeded, with a description.
    """

    async def heal_all(self) -> tuple[bool, str]:
        """Heal every fault, newest first; return whether all of them are proven healed, with a description."""
        ...

    async def revive(self) -> tuple[bool, str]:
        """Resume, restart or replace all nodes that do not run; return whether all nodes run, with a description."""
        ...

    def excluded(self) -> tuple[str, ...]:
        """Return the nodes that the plan destroyed or removed."""
        ...

    def failed(self) -> tuple[str, ...]:
        """Return the nodes that have ended after their last start, and that nothing will start again."""
        ...

    def members(self, group: Group) -> tuple[str, ...]:
        """Return the nodes of a replica group, without those that the plan has destroyed or removed."""
        ...

    async def views(self) -> Mapping[str, Views]:
        """Return for each replica group what each of its brokers that answers reports about its own role and log."""
        ...

    async def routed_leaders(self) -> RoutedLeaders:
        """Return the leaders that each name server reports."""
        ...

    def reasons_not_ready(self, group: Group, views: Views, routed: RoutedLeaders) -> tuple[str, ...]:
        """Return why a group is not Ready; empty if it is."""
        ...

    def cannot_get_leader(self, group: Group) -> bool:
        """Return whether the newest views show a group that will not get a leader without an operator."""
        ...

    def report_lost_leader(self, group: Group) -> str:
        """Record why a group cannot get a leader, and return that as text."""
        ...

    async def restart_all(self) -> tuple[bool, str]:
        """Kill and start every node; return whether all of them answer again, with a description."""
        ...

    async def restart_after(self, hangs: Sequence[Hang]) -> tuple[bool, str]:
        """Record the hangs and restart every node; return whether all nodes run again, with a description."""
        ...

    async def dump(self, group: Group, view: View, sentinels: Collection[str], turn: int) -> tuple[bool, str]:
        """Write all that one replica stores to a file; return whether it was read completely, with a description."""
        ...

    async def settle(self, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        """Wait, while consumers continue, until every message that they rejected was delivered again; return whether
        this was so before the deadline, with a description."""
        ...


class Clients(Protocol):
    """The operations that the drain needs of the client workers."""

    async def stop_load(self) -> tuple[bool, str]:
        """Stop the load and wait until no operation is outstanding; return whether that succeeded, with a
        description."""
        ...

    async def place_sentinels(
        self, queues: Sequence[Queue], deadline_ns: int, first_counter: int
    ) -> tuple[tuple[Sentinel, ...], tuple[Queue, ...]]:
        """Append a last message (sentinel) to each queue; return the sentinels, and the queues without one."""
        ...

    async def drain(
        self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int
    ) -> tuple[tuple[Queue, ...], tuple[Queue, ...]]:
        """Read all queues back; return those that were read up to their last message (sentinel), and the others."""
        ...

    async def suspend_consumers(self, deadline_ns: int) -> bool:
        """Let each consumer leave its group as soon as it gets nothing more; return whether all have done so."""
        ...

    def resume_consumers(self) -> None:
        """Let the suspended consumers join their group again."""
        ...

    async def consume_until(self, goal: Mapping[Queue, int], deadline_ns: int) -> Mapping[str, int]:
        """Wait until the consumers reach the ``goal`` of each queue, or until the deadline. Return by queue how many
        messages they have not consumed; empty if they have consumed all."""
        ...


class Recovery(Protocol):
    """The time that the groups have had and still have to recover; see `lab.stages.loading.recovery_limits`."""

    @property
    def joining_s(self) -> float:
        """How long the groups may take to get ready once all nodes answer after a restart."""
        ...

    def waited_s(self, group: str) -> float:
        """Return how long the lab has waited for a group: since the last healing, node start or acknowledgement."""
        ...

    def remaining_s(self, group: str) -> float:
        """Return how many more seconds a replica group gets to recover."""
        ...

    def has_outlasted_timers(self, group: str) -> bool:
        """Return whether the group has been unavailable for longer than the system's own timeouts can explain."""
        ...


class Recorder(Protocol):
    """Records the steps of the drain."""

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        """Record whether a step (`rule`) of a run's last phase has succeeded for a queue, a group or all (`scope`).

        `excluded` are the nodes that the plan has destroyed or removed.
        """
        ...
