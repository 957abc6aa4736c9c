"""Picks the outages that a verdict lists, each once, although it was measured for its queues, group and cluster."""

from collections.abc import Collection, Iterable
from typing import Any

from checkers.checks.service.fault_downtimes import onset_of, span_seconds
from checkers.facts.availability.affected_groups import extent_of
from checkers.facts.availability.outages import NOTABLE_NS, Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.spans import subtract_spans
from checkers.history.columns import NEVER
from checkers.history.gaps import gap_around
from checkers.results.summary import RecoveryState


def is_notable(facts: Facts, outage: Outage) -> bool:
    """Tell whether an outage lasted a second, or a whole group may have served nothing for longer. The upper bound of
    one queue only shows how rarely that is used."""
    timeline = outage.timeline
    begin, end = outage.possible
    if not timeline.is_sparse:  # the gap may have begun before the fault from which the outage counts
        begin, _ = gap_around(timeline.given, begin, (int(timeline.asked[0]), end))
    most_ns = timeline.idle.non_idle_ns(begin, min(end, availability_of(facts).last_send))
    return outage.interval[0] >= NOTABLE_NS / 1e9 or (not timeline.queue_name and most_ns > NOTABLE_NS)


def distinct_outages(outages: Iterable[Outage], preferred: Collection[Outage] = ()) -> list[Outage]:
    """Return these outages of one direction in the order of time, without those that a `preferred` or a longer one
    already shows. Of equally long ones, that of a single queue says most."""
    overlapping: list[list[Outage]] = []
    until = -1
    for outage in sorted(outages, key=lambda one: one.certain):
        if outage.certain[0] > until:
            overlapping.append([])
        overlapping[-1].append(outage)
        until = max(until, outage.certain[1])
    distinct: list[Outage] = []
    for candidates in overlapping:
        candidates.sort(
            key=lambda one: (one in preferred, one.interval[0], bool(one.timeline.queue_name)), reverse=True
        )
        kept: list[Outage] = []
        for outage in candidates:
            if not _is_shown_by(outage, kept):
                kept.append(outage)
        distinct += sorted(kept, key=lambda one: one.certain)
    return distinct


def _is_shown_by(outage: Outage, others: Iterable[Outage]) -> bool:
    """Tell whether other outages of the same fault or groups cover an outage, apart from requests within a second.
    One that began while this group still served does not show that this group failed, too."""
    begin, end = outage.certain
    related = (
        one
        for one in others
        if one.fault is outage.fault or one.groups >= outage.groups
        if one.groups == outage.groups or not (outage.timeline.group and outage.began_during(one.certain))
    )
    covers = [one.possible for one in related if one.certain[0] <= end and begin <= one.certain[1]]
    uncovered = subtract_spans(merge_spans(covers), begin, end)
    return bool(covers) and all(outage.timeline.first_to_last_request_ns(span) < NOTABLE_NS for span in uncovered)


def outage_json(facts: Facts, outage: Outage) -> dict[str, Any]:
    """Return an outage as JSON values, with the keys that a fault's downtime has for them."""
    extent = extent_of(facts, outage.certain) if outage.timeline.direction is Direction.SEND else None
    return {
        "fault": outage.fault.id if outage.fault else None,
        "began_after": onset_of(outage),
        "scope": outage.timeline.name,
        "state": RecoveryState.NEVER_BACK if outage.possible[1] == NEVER else RecoveryState.RECOVERED,
        "rto": list(outage.interval),
        "certain": span_seconds(outage.certain),
        "possible": span_seconds(outage.possible),
        **({"down": extent.to_json()} if extent else {}),
    }
