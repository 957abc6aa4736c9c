"""Measures for each failover how long the old and the new leader both called themselves leader.

That is normal while their terms differ, so the check one-leader-per-term only records it.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from math import inf
from typing import Any

from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import Term
from checkers.facts.observations import Status
from checkers.results.verdict import Findings


def measure_overlaps(facts: Facts, terms: Mapping[str, list[Term]], findings: Findings) -> None:
    """Record for each change of leader how long the old and the new leader both called themselves leader.

    Statuses are only polled, so each overlap has a lower and an upper bound (least, most). Their maxima become a
    metric. Terms without known times or with several leaders are skipped.
    """
    statuses_by_node = _statuses_with_term_by_node(facts)
    rows: list[dict[str, Any]] = []
    maxima_s = (0.0, 0.0)  # (least, most)
    for group in sorted(terms):
        usable_terms = [
            term
            for term in terms[group]
            if term.first_led_at is not None and term.last_led_at is not None and len(term.leaders) == 1
        ]
        for old, new in pairwise(usable_terms):
            if (overlap := _overlap_s(facts, statuses_by_node, old, new)) is None:
                continue
            least_s, most_s = overlap
            maxima_s = (max(maxima_s[0], least_s), max(maxima_s[1], most_s))
            rows.append(
                {
                    "group": group,
                    "terms": [old.number, new.number],
                    "leaders": [old.leaders[0], new.leaders[0]],
                    "overlap": [least_s, None if most_s == inf else most_s],  # None: no end was seen
                }
            )
    findings.details["overlaps"] = rows
    if rows:
        findings.metrics["overlap s"] = maxima_s


def _statuses_with_term_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return each node's status answers that name a term."""
    by_node: dict[str, list[Status]] = {}
    for status in facts.observed.statuses or facts.observed.appointed:
        if status.answered and status.term is not None:
            by_node.setdefault(status.node, []).append(status)
    return by_node


def _overlap_s(
    facts: Facts, statuses_by_node: Mapping[str, list[Status]], old: Term, new: Term
) -> tuple[float, float] | None:
    """Return the (least, most) seconds for which an old and a new leader both called themselves leader.

    The upper bound is infinite if the old leader was never seen deposed. The result is None if the same node led both
    terms, or if a term's times are unknown.
    """
    if old.leaders == new.leaders or new.may_have_led_from is None:
        return None
    if old.last_led_at is None or new.first_led_at is None:
        return None
    # At least: from when the new one was first seen leading, until the old one was last seen leading.
    least_ns = max(0, old.last_led_at - new.first_led_at)
    # At most: from when the new one was last seen not leading, until the old one was first seen deposed.
    old_ended_by = _first_seen_deposed(facts, statuses_by_node, old, since=old.last_led_at)
    new_began_after = _last_seen_not_leading(statuses_by_node, new, until=new.first_led_at)
    most_ns = inf if old_ended_by is None else max(least_ns, old_ended_by - new_began_after)
    return round(least_ns / 1e9, 3), round(most_ns / 1e9, 3)


def _first_seen_deposed(
    facts: Facts, statuses_by_node: Mapping[str, list[Status]], term: Term, since: int
) -> int | None:
    """Return the first time from `since` on by which a term's leader had stepped down or was killed, or None."""
    (leader,) = term.leaders
    stepped_down_at = _step_down_times(statuses_by_node.get(leader, []), term.number, since)
    killed_at = [fault.inject_end for fault in facts.faults if fault.only_kills and leader in fault.targets]
    return min([*stepped_down_at, *(time for time in killed_at if time >= since)], default=None)


def _step_down_times(statuses: Sequence[Status], term: int, since: int) -> Iterator[int]:
    """Yield the times by which a node had stopped leading `term`: one for each status that shows another role or a
    later term. Statuses requested before `since` are ignored."""
    for status in statuses:
        is_in_later_term = (status.term or 0) > term
        if status.asked_at >= since and (status.role != "leader" or is_in_later_term):
            yield status.time  # the latest instant that the status can describe


def _last_seen_not_leading(statuses_by_node: Mapping[str, list[Status]], term: Term, until: int) -> int:
    """Return the last time at which a term's future leader reported another role or an older term; 0 if it never did.
    Only statuses that had arrived by `until` count."""
    (leader,) = term.leaders
    arrived = [status for status in statuses_by_node.get(leader, []) if status.time <= until]
    not_leading = [status for status in arrived if status.role != "leader" or (status.term or 0) < term.number]
    # The request is the earliest instant that a status can describe.
    return max((status.asked_at for status in not_leading), default=0)
