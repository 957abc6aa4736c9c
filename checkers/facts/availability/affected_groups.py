"""Tells the outage of one replica group from that of the cluster."""

from collections.abc import Iterator
from typing import Final

import msgspec

from checkers.facts.availability.outages import MIN_OUTAGE_NS, NOTABLE_NS, fault_end
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_groups import has_independent_groups
from checkers.facts.faults.group_changes import added_at, removed_at
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.downtime import Affected, Downtime
from checkers.facts.service.group_outages import GroupOutage
from checkers.history.gaps import Span, gap_around

MIN_SILENCE_NS: Final = 3_000_000_000
MIN_ACKS_PER_OTHER_GROUP: Final = 20
"""A group that producers may avoid is down if it acknowledges nothing for `MIN_SILENCE_NS`, and each other group on
average so many sends. A shorter gap may be due to the producers' choice of queues."""
CLUSTER_SHARE: Final = 0.5
"""If no group at all acknowledges for this share of an outage, the cluster was down."""


def extent_of(facts: Facts, span: Span) -> Downtime | None:
    """Tell whether an outage of sends hit some groups, the whole topic, or only some sends; None if the `span` in which
    it was certain is too short to tell."""
    availability = availability_of(facts)
    cluster, traits = availability.sends[0], facts.history.meta.traits
    begin, end = span
    if (length_ns := cluster.idle.non_idle_ns(begin, end)) < MIN_OUTAGE_NS:
        return None
    of_groups = (one for timeline in availability.sends[1:] for one in availability.by_timeline[timeline])
    meanwhile = [one for one in of_groups if min(end, one.certain[1]) - max(begin, one.certain[0]) >= MIN_OUTAGE_NS]
    # A group that was down only for a part of another group's outage has an outage of its own.
    throughout = [one for one in meanwhile if max(one.certain[0] - begin, end - one.certain[1]) < NOTABLE_NS]
    down = {one.timeline.group for one in meanwhile if not (throughout and one.began_during(span))}
    margin_ns = min(MIN_OUTAGE_NS, (end - begin) // 4)  # groups that fail together do not stop at the same instant
    others = (timeline for group, timeline in availability.by_group.items() if group not in down)
    silence = cluster.longest_gap(span)
    if down and any(timeline.given_during((begin + margin_ns, end - margin_ns)) for timeline in others):
        affected = Affected.GROUPS
    elif cluster.idle.non_idle_ns(*silence) >= CLUSTER_SHARE * length_ns:
        affected = Affected.TOPIC
    else:
        affected = Affected.SOME_SENDS if traits.sends_messages else Affected.SOME_WRITES
    topic_count = len(traits.routes.topics) if traits.routes else 1
    return Downtime(
        affected,
        _in_seconds(span),
        _in_seconds(silence),
        groups=tuple(sorted(down)) if affected is Affected.GROUPS else (),
        group_count=max(1, len(availability.by_group)),
        topic_count=msgspec.UNSET if topic_count == 1 else topic_count,
    )


def _in_seconds(span: Span) -> tuple[float, float]:
    return round(span[0] / 1e9, 3), round(span[1] / 1e9, 3)


def in_service(facts: Facts, group: Timeline) -> Span:
    """Return the span from the addition of a group, or 0, to its removal. An added group counts from its first send on,
    since producers use it only once they have its route."""
    return int(group.asked[0]) if added_at(facts, group.place) else 0, removed_at(facts, group.place)


def groups_down(facts: Facts, fault: RecordedFault) -> Iterator[GroupOutage]:
    """Yield the groups that a fault has hit, and that acknowledged nothing while the others did.

    Producers that retry at another group notice nothing of that, while ordered sends to the group stop.
    """
    meta = facts.history.meta
    availability = availability_of(facts)
    ended_at = min(fault_end(fault), facts.span.load_end)
    for group, timeline in availability.by_group.items() if has_independent_groups(meta) else ():
        added, removed = in_service(facts, timeline)
        if not fault.touches({group, *meta.groups[group].nodes}) or ended_at < added or removed <= fault.inject_begin:
            continue
        since = max(fault.inject_begin, added)
        _, until = gap_around(
            timeline.given, max(since, min(ended_at, removed)), (0, min(availability.last_send, removed))
        )
        begin, end = timeline.longest_gap((since, until))
        cluster, idle = availability.sends[0], timeline.idle
        by_others = cluster.given_during((begin, end))
        needed = MIN_ACKS_PER_OTHER_GROUP * max(1, len(availability.by_group) - 1)
        if idle.non_idle_ns(begin, end) < MIN_SILENCE_NS or by_others < needed:
            continue
        compared = (begin, min(end, max(ended_at, idle.after_load(begin, MIN_SILENCE_NS))))
        if idle.non_idle_ns(*cluster.longest_gap(compared)) < CLUSTER_SHARE * idle.non_idle_ns(*compared):
            includes_healing = fault.heal_seen and begin < fault.heal_begin < end
            yield GroupOutage(
                group=group,
                seconds=round(idle.non_idle_ns(begin, end) / 1e9, 3),
                acknowledged_by_others=by_others,
                until_healed=includes_healing and not idle.covers(fault.heal_begin),  # or it may have been back unseen
                since_s=round(begin / 1e9, 3),
            )
