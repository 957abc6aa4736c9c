"""Extracts one replica group's faults, leader changes and log ends from a history. Times are in nanoseconds.

`evidence` uses them to decide which fault scenarios of `lab search` have occurred.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from checkers.facts.faults.fault_effects import Effect


@dataclass(frozen=True, slots=True)
class Span:
    """The time from the beginning of something to its end."""

    begin: int
    end: int


@dataclass(frozen=True, slots=True)
class ProvenFault:
    """A fault that had no effect before ``begin``, and was certainly active from ``active`` to ``end``."""

    effects: frozenset[Effect]
    targets: frozenset[str]
    begin: int
    active: int
    end: int
    cut: frozenset[tuple[str, str]] = frozenset()  # the ordered pairs of hosts whose packets it lost
    held_fsyncs: Span | None = None  # its window
    awaited_election: bool = False  # it struck when a node had won one
    catching_up: str = ""  # it struck when this node was seen to catch up

    def is_active_at(self, time: int) -> bool:
        """Return whether the fault was in effect at this time. `active` is when its injection was complete."""
        return self.active <= time <= self.end


@dataclass(frozen=True, slots=True)
class Takeover:
    """The first answer in which a node has called itself the leader, in a new term or after a restart."""

    node: str
    time: int


@dataclass(frozen=True, slots=True)
class LogEnd:
    """The position at which a node's log ended, by its answer at this time."""

    node: str
    time: int
    position: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Timeline:
    """The faults, leaders and client operations of one group. All sequences are ordered by their beginnings."""

    replicas: frozenset[str]
    faults: Sequence[ProvenFault]
    takeovers: Sequence[Takeover]
    acknowledged: Sequence[Span]  # sends
    log_ends: Sequence[LogEnd] = ()  # empty if the nodes report none
    unanswered: Sequence[Span] = ()  # sends with an unknown outcome
    held: Sequence[Span] = ()  # for each message, from its first delivery to a group until it was handled
    rejected: Sequence[Span] = ()  # from each rejection of an acknowledged message until its group got it again
    undelivered: Sequence[Span] = ()  # from each acknowledgement until a group first got the message
    removal_seen_at: int | None = None  # when a queue was first seen without its oldest messages
    clients: frozenset[str] = frozenset()
    message_bytes: int = 0
    waiting_ns: int = 0  # for so long after its send a delayed or transactional message may wait in the broker
    periodic_copy_ns: int = 0  # the lag that a promotion needs to meet a periodic copy
    lone_leader_times: Sequence[int] = ()  # of the answers that show all followers outside the in-sync set
    session_ns: int = 0  # after so long another consumer has the messages of a silent one; 0 if that is unknown

    def faults_with(self, *effects: Effect) -> list[ProvenFault]:
        """Return the faults that have one of these effects."""
        return [fault for fault in self.faults if not fault.effects.isdisjoint(effects)]

    def leader_at(self, time: int) -> str:
        """Return the node that has taken over last before this time; empty if none has."""
        return next((takeover.node for takeover in reversed(self.takeovers) if takeover.time <= time), "")

    def log_ends_at(self, time: int) -> dict[str, int]:
        """Return the end that each node has reported last before this time."""
        return {end.node: end.position for end in self.log_ends if end.time <= time}

    def takeovers_in(self, begin: int, end: int) -> list[Takeover]:
        """Return the leader changes between these two times, inclusive."""
        return [takeover for takeover in self.takeovers if begin <= takeover.time <= end]

    def acknowledged_in(self, begin: int, end: int) -> int:
        """Return how many sends both began and were acknowledged in this time."""
        return sum(begin <= send.begin and send.end <= end for send in self.acknowledged)

    def faults_of_leader(self, *effects: Effect) -> Iterator[tuple[ProvenFault, str]]:
        """Yield the faults with one of these effects that took the leader away, each with that leader."""
        for fault in self.faults_with(*effects):
            leader = self.leader_at(fault.begin)
            if leader in self.taken_away(fault):
                yield fault, leader

    def taken_away(self, fault: ProvenFault) -> frozenset[str]:
        """Return the replicas that a fault has hit.

        For a partition, these are the ones that cannot reach a majority.
        """
        if Effect.CUTS_NETWORK not in fault.effects:
            return fault.targets & self.replicas
        return frozenset(node for node in self.replicas if 2 * self._reached_count(node, fault) <= len(self.replicas))

    def down_at(self, time: int) -> set[str]:
        """Return the nodes that are down at this time because of a fault, such as a kill or a power cut."""
        crashes = [fault for fault in self.faults_with(Effect.ENDS_PROCESS) if fault.is_active_at(time)]
        return set[str]().union(*(fault.targets for fault in crashes))

    def has_successor_acknowledged(self, fault: ProvenFault, leader: str) -> bool:
        """Return whether another node took over during a fault of the leader, and sends succeeded before its end."""
        successors = [one for one in self.takeovers_in(fault.begin, fault.end) if one.node != leader]
        return bool(successors) and self.acknowledged_in(successors[0].time, fault.end) > 0

    def _reached_count(self, node: str, fault: ProvenFault) -> int:
        """Return how many replicas, including itself, a node's packets reach during a partition."""
        return sum((node, other) not in fault.cut for other in self.replicas)
