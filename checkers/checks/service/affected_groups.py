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
    span = outage.certain_span
    if not outage.has_outage or all_sends.idle.non_idle_ns(*span) < MIN_OUTAGE_NS:
        return None
    silence = _longest_silence(all_sends, span)
    groups = _groups_down_alone(span, rows, by_group)
    affected = Affected.GROUPS if groups else _topic_or_some_sends(all_sends, span, silence)
    return Downtime(affected, _seconds(span), _seconds(silence), groups, group_count=max(1, len(by_group)))


def _longest_silence(sends: ScopeOperations, span: Span) -> Span:
    """Return the longest part of a span in which no send was acknowledged."""
    begin, end = span
    return sends.longest_gap(since=begin, until=end, last_send=end, is_cut=True)


def _groups_down_alone(
    span: Span, outages: Sequence[Recovery], sends_by_group: Mapping[str, ScopeOperations]
) -> tuple[str, ...]:
    """Return the groups that had an outage during a span, provided that some other group served; else none."""
    down = {outage.group for outage in outages if _overlap_ns(outage.certain_span, span) >= MIN_OUTAGE_NS}
    has_other_served = any(_serves_during(sends, span) for group, sends in sends_by_group.items() if group not in down)
    return tuple(sorted(down)) if has_other_served else ()


def _topic_or_some_sends(sends: ScopeOperations, outage: Span, silence: Span) -> Affected:
    """Count the whole topic as down if the `silence`, in which no send succeeded, is a large share of the outage."""
    silence_ns = sends.idle.non_idle_ns(*silence)
    outage_ns = sends.idle.non_idle_ns(*outage)
    return Affected.TOPIC if silence_ns >= CLUSTER_SHARE * outage_ns else Affected.SOME_SENDS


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
