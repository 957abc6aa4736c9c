"""Keeps the time before a group was added, and after it was removed on purpose, out of the downtime."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from checkers.checks.service.consumer_standstill import DELIVERY
from checkers.checks.service.recovery import Recovery
from checkers.facts.facts import Facts
from checkers.facts.group_changes import added_at, removed_at
from checkers.facts.outages import MIN_OUTAGE_NS, ScopeOperations
from checkers.facts.serving_conditions import Span
from checkers.history.columns import NEVER
from checkers.summary import RecoveryState


def service_periods(facts: Facts, by_group: Mapping[str, ScopeOperations]) -> dict[str, Span]:
    """Return for each broker group the span from its addition (or 0) to its removal. `by_group` has the sends to each.

    An added group counts from its first send on, since producers use a new group only once they have its route.
    """
    periods = {}
    for group, sends in by_group.items():
        begin = int(sends.begin.min()) if added_at(facts, group) else 0
        periods[group] = (begin, removed_at(facts, group))
    return periods


def limit_to_service_periods(
    measured: Sequence[Recovery], periods: Mapping[str, Span], by_group: Mapping[str, ScopeOperations], last_send: int
) -> list[Recovery]:
    """Return the recovery times, corrected for groups that were part of the cluster only during their `periods`.

    A row without an outage is dropped if it reaches outside that period. The endless outage of a removed group ends
    when the producers stop sending to it.
    """
    kept = []
    for row in measured:
        begin, end = periods.get(row.group, (0, int(NEVER)))
        was_removed = end < NEVER
        sends_never_recovered = row.state == RecoveryState.NEVER_BACK and not row.scope.startswith(DELIVERY)
        if not row.has_outage and not row.began_before:
            is_within_period = begin <= row.possible_begin and row.possible_end <= end
            if is_within_period:
                kept.append(row)
        elif was_removed and sends_never_recovered:
            kept.append(_ended_with_last_use(row, by_group[row.group], last_send))
        else:
            kept.append(row)
    return kept


def _ended_with_last_use(row: Recovery, sends: ScopeOperations, last_send: int) -> Recovery:
    """Return the open outage of a removed group, ended with the last send to that group if the load went on."""
    last_use = int(sends.end.max())
    if last_use > last_send - MIN_OUTAGE_NS:
        return row
    possible = (row.possible_begin, last_use)
    return replace(row, state=RecoveryState.RECOVERED, possible_span=possible, gap=possible)
