"""Works out who led a group and when from the nodes' status answers alone, also in a system without terms."""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass, replace

from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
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
    periods: list[Leadership] = []
    open_periods: dict[str, int] = {}  # for each node that leads, the index in `periods`
    last_polled_at: dict[str, int] = {}
    for status in facts.observed.of_group(group):
        node = status.node
        if node in open_periods:
            index = open_periods[node]
            still_leads = status.leads and status.term == periods[index].term
            if still_leads:
                periods[index] = replace(periods[index], last=status.time)
            else:
                periods[index] = replace(periods[index], before=status.time)
                del open_periods[node]
        if status.leads and node not in open_periods:
            open_periods[node] = len(periods)
            previous_poll = last_polled_at.get(node, 0)
            periods.append(Leadership(node, status.term or 0, first=status.time, last=status.time, after=previous_poll))
        last_polled_at[node] = status.asked_at
    return periods


def failovers_s(facts: Facts) -> dict[str, float]:
    """Return the failover time of each fault that hit a leader, by its id: the seconds until another node said that it
    led. A fault is left out if it was healed and the next one began before that."""
    leaders_by_group = [leaderships(facts, group) for group in facts.history.meta.groups] if facts.windows else []
    seconds_by_fault = {}
    for fault in facts.windows:
        later_injections = (other.inject_begin for other in facts.windows if other.inject_begin > fault.heal_end)
        replaced_at = min((_replaced_at(leaders, fault) for leaders in leaders_by_group), default=int(NEVER))
        if replaced_at < min(later_injections, default=int(NEVER)):
            seconds_by_fault[fault.id] = round(max(0, replaced_at - fault.inject_end) / 1e9, 3)
    return seconds_by_fault


def _replaced_at(leaders: list[Leadership], fault: Window) -> int:
    """Return when a node that a fault did not hit took over from the leader that it hit; NEVER if the fault hit no
    leader or nobody took over. `leaders` are those of one group, in the order of time."""
    earlier_count = bisect_right(leaders, fault.inject_begin, key=lambda leader: leader.first)
    if not earlier_count or leaders[earlier_count - 1].node not in fault.targets:
        return int(NEVER)
    return next((leader.first for leader in leaders[earlier_count:] if leader.node not in fault.targets), int(NEVER))
