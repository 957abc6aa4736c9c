"""Works out from the nodes' status polls alone who led each replica group and when, even if the broker has no terms."""

from bisect import bisect_right
from dataclasses import dataclass, replace

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import STOPS_WORK, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.history.columns import NEVER


@dataclass(frozen=True, slots=True)
class Leadership:
    """An unbroken series of answers in which a node called itself the leader of a group, with one term.

    The answers came from `first` to `last`. `after` and `before` are the times of the node's neighbouring answers, or
    unanswered questions: it may have led at any time between these.
    """

    node: str
    term: int
    first: int
    last: int
    after: int
    before: int = int(NEVER)


def leaderships(facts: Facts, group: str) -> list[Leadership]:
    """Return the periods in which a node reported itself as the leader of a group, in the order of their beginnings.
    They overlap where a deposed leader does not know of its successor."""
    tracker = _LeaderTracker()
    for status in facts.observed.of_group(group):
        tracker.add(status)
    return tracker.periods


class _LeaderTracker:
    """Builds the `periods` of a group's leaders from one status after the other."""

    def __init__(self) -> None:
        self.periods: list[Leadership] = []
        self._open_index_by_node: dict[str, int] = {}  # into `periods`, for each node that leads now
        self._last_polled_at: dict[str, int] = {}

    def add(self, status: Status) -> None:
        """Extend, close or open a period of leadership according to a node's next status."""
        if status.node in self._open_index_by_node:
            self._extend_or_close(status)
        if status.leads and status.node not in self._open_index_by_node:
            self._open_period(status)
        self._last_polled_at[status.node] = status.asked_at

    def _open_period(self, status: Status) -> None:
        """Begin a period for a node that now leads. It took over at some time `after` its previous poll."""
        previous_poll_at = self._last_polled_at.get(status.node, 0)
        self._open_index_by_node[status.node] = len(self.periods)
        self.periods.append(
            Leadership(status.node, status.term or 0, first=status.time, last=status.time, after=previous_poll_at)
        )

    def _extend_or_close(self, status: Status) -> None:
        """Extend a node's period if it still leads the same term. Otherwise the period ended `before` this status."""
        index = self._open_index_by_node[status.node]
        period = self.periods[index]
        if status.leads and status.term == period.term:
            self.periods[index] = replace(period, last=status.time)
        else:
            self.periods[index] = replace(period, before=status.time)
            del self._open_index_by_node[status.node]


def failovers_s(facts: Facts) -> dict[str, float]:
    """Return by fault id the seconds from a fault of a leader until another node said that it led."""
    if not facts.faults:
        return {}
    leaders_by_group = [leaderships(facts, group) for group in facts.history.meta.groups]
    seconds_by_fault = {}
    for fault in facts.faults:
        failover_at = _failover_at(facts, fault, leaders_by_group)
        if failover_at is not None:
            seconds_by_fault[fault.id] = round(max(0, failover_at - fault.inject_end) / 1e9, 3)
    return seconds_by_fault


def faults_of_leaders(facts: Facts) -> set[str]:
    """Return the ids of the faults that hit a node while it led a group, whatever target the plan gave them."""
    if not facts.faults:
        return set()
    leaders_by_group = [leaderships(facts, group) for group in facts.history.meta.groups]
    return {fault.id for fault in facts.faults if any(_hits_leader(leaders, fault) for leaders in leaders_by_group)}


def _earlier_count(leaders: list[Leadership], fault: RecordedFault) -> int:
    return bisect_right(leaders, fault.inject_begin, key=lambda leader: leader.first)


def _hits_leader(leaders: list[Leadership], fault: RecordedFault) -> bool:
    earlier_count = _earlier_count(leaders, fault)
    return bool(earlier_count) and leaders[earlier_count - 1].node in fault.targets


def _failover_at(facts: Facts, fault: RecordedFault, leaders_by_group: list[list[Leadership]]) -> int | None:
    """Return when a leader that a fault hit was first replaced; None if none was before the next fault began."""
    later_injections = (other.inject_begin for other in facts.faults if _supersedes(other, fault))
    next_fault_at = min(later_injections, default=int(NEVER))
    replacement_times = (_replaced_at(leaders, fault) for leaders in leaders_by_group)
    return min((time for time in replacement_times if time < next_fault_at), default=None)


def _supersedes(other: RecordedFault, fault: RecordedFault) -> bool:
    """Tell whether a change of leader after another fault's injection no longer belongs to this fault.

    That is so after its healing. A fault that leaves the leader at work, such as a delay or a change of the topic, also
    cedes the failover to a later one that deposes the leader.
    """
    if other.inject_begin > fault.heal_end:
        return True
    deposing = (*STOPS_WORK, Effect.CUTS_NETWORK)
    if other.inject_begin <= fault.inject_begin or fault.has(*deposing):
        return False
    has_same_target = not set(other.targets).isdisjoint(fault.targets)
    return other.has(Effect.TRANSFERS_LEADERSHIP) or (has_same_target and other.has(*deposing))


def _replaced_at(leaders: list[Leadership], fault: RecordedFault) -> int:
    """Return when a new leader replaced the one that a fault hit; NEVER if it hit no leader or nobody took over.

    `leaders` has one group's periods of leadership, sorted by their start (`first`). Targets of the fault do not count
    as new leaders.
    """
    if not _hits_leader(leaders, fault):
        return int(NEVER)
    later = leaders[_earlier_count(leaders, fault) :]
    return next((leader.first for leader in later if leader.node not in fault.targets), int(NEVER))
