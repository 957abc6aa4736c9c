"""Decides whether the outage after a fault hit the whole topic, or only some of its groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from checkers.checks.service.recovery import Recovery
from checkers.facts.downtime import Affected, Downtime
from checkers.facts.group_outages import CLUSTER_SHARE
from checkers.facts.outages import MIN_OUTAGE_NS, ScopeOperations
from checkers.facts.serving_conditions import Span


def classify_downtime(
    outage: Recovery, rows: Sequence[Recovery], all_sends: ScopeOperations, by_group: Mapping[str, ScopeOperations]
) -> Downtime | None:
    """Tell whether a fault's `outage` hit some broker groups, the whole topic, or only some sends; None if it was too
    short to tell.

    `rows` has the outages of single groups and queues after any fault, since another fault may have stopped other
    groups at the same time. `by_group` has the sends to each group.
    """
    begin, end = outage.certain_span
    length_ns = all_sends.idle.non_idle_ns(begin, end)
    if not outage.has_outage or length_ns < MIN_OUTAGE_NS:
        return None
    longest_silence = all_sends.longest_gap(begin, end, end, is_cut=True)
    failing_groups = {row.group for row in rows if _overlap_ns(row.certain_span, outage.certain_span) >= MIN_OUTAGE_NS}
    sends_to_others = [sends for group, sends in by_group.items() if group not in failing_groups]
    has_serving_group = any(_serves_during(sends, outage.certain_span) for sends in sends_to_others)
    groups: tuple[str, ...] = ()
    if failing_groups and has_serving_group:
        affected = Affected.GROUPS
        groups = tuple(sorted(failing_groups))
    elif all_sends.idle.non_idle_ns(*longest_silence) >= CLUSTER_SHARE * length_ns:
        affected = Affected.TOPIC
    else:
        affected = Affected.SOME_SENDS
    return Downtime(affected, _seconds(outage.certain_span), _seconds(longest_silence), groups, max(1, len(by_group)))


def _overlap_ns(first: Span, second: Span) -> int:
    return min(first[1], second[1]) - max(first[0], second[0])


def _serves_during(sends: ScopeOperations, span: Span) -> bool:
    """Tell whether a send was acknowledged well within the span. One at either end proves nothing, since groups that
    fail together do not fail and recover at the same instant."""
    begin, end = span
    margin_ns = min(MIN_OUTAGE_NS, (end - begin) // 4)
    first, last = np.searchsorted(sends.done, [begin + margin_ns, end - margin_ns]).tolist()
    return bool(first < last)


def _seconds(span: Span) -> tuple[float, float]:
    return round(span[0] / 1e9, 3), round(span[1] / 1e9, 3)
