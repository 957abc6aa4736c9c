"""All timelines and outages of a run. They are computed once, and every check and figure takes them from here."""

from bisect import bisect_left
from dataclasses import replace
from typing import Final
from weakref import WeakKeyDictionary

from checkers.facts.availability.attribution import Attribution
from checkers.facts.availability.backlogs import Backlogs, redelivery_exemption
from checkers.facts.availability.deliveries import reading_timeline, reads_show_outages, waiting_timelines
from checkers.facts.availability.outages import MIN_OUTAGE_NS, STABLE_SERVICE_NS, Outage, fault_end, find_outages
from checkers.facts.availability.sends import group_timeline, send_timelines
from checkers.facts.availability.timeline import Direction, Requests, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_groups import has_independent_groups
from checkers.facts.faults.group_changes import removed_at
from checkers.history.columns import NEVER
from checkers.history.gaps import Span
from checkers.results.exemptions import Exemption


class Availability:
    """The timelines of a run that have a request, and their outages.

    `sends` has the timeline of the cluster first, and `waits` has those of waiting messages. `outages` are in the order
    of their beginning, and one of a whole group also appears for each of its queues. The apparent outages of deliveries
    that a backlog or one of the `exemptions` explains are only in `explained`.
    """

    def __init__(self, facts: Facts) -> None:
        self.sends = [timeline for timeline in send_timelines(facts) if len(timeline)]
        self.waits = [timeline for timeline in waiting_timelines(facts) if len(timeline)]
        self.reads = (reading_timeline(facts) or None) if reads_show_outages(facts) else None
        self._of_place = {one.place: one for one in self.sends}
        self.by_group = {one.place: one for one in self.sends if one.place in facts.history.meta.groups}
        self.asked_of_group = {group: group_timeline(facts, group) for group in facts.history.meta.groups}
        load = (facts.span.load_begin, facts.span.load_end)
        self.last_send = min(load[1], int(self.sends[0].end.max())) if self.sends else load[1]
        self.by_timeline: dict[Timeline, list[Outage]] = {}
        self.explained: list[Outage] = []
        self.exemptions: list[Exemption] = []
        attribution, backlogs = Attribution(facts), Backlogs(facts)
        for timeline in filter(None, [*reversed(self.sends), *self.waits, self.reads]):  # queues before their groups
            self.by_timeline[timeline] = []
            for outage in map(attribution.attributed, find_outages(timeline, facts.faults, load)):
                if timeline.direction is Direction.DELIVERY and self._is_explained(facts, backlogs, outage):
                    self.explained.append(outage)
                elif backlogs.began_as_backlog(outage):
                    self.by_timeline[timeline].append(self._while_needed(facts, replace(outage, fault=None)))
                else:
                    parts = self._of_separate_faults(facts, outage) or [self._continued(facts, outage)]
                    self.by_timeline[timeline] += [self._while_needed(facts, part) for part in parts]
        timelines = filter(None, [*self.sends, *self.waits, self.reads])
        outages = (outage for timeline in timelines for outage in self.by_timeline[timeline])
        self.outages = sorted(outages, key=lambda outage: outage.certain[0])

    def outages_of(self, direction: Direction) -> list[Outage]:
        """Return the outages of sends, or those of deliveries."""
        return [outage for outage in self.outages if outage.timeline.direction is direction]

    def outages_of_group(self, group: str, direction: Direction) -> list[Outage]:
        """Return the outages of a whole group, then those of the cluster, then those of its queues. A request that
        names no queue shows only among the second."""
        own = (one for one in self.outages_of(direction) if one.timeline.group in (group, ""))
        return sorted(own, key=lambda one: (bool(one.timeline.queue_name), not one.timeline.group))

    def _is_explained(self, facts: Facts, backlogs: Backlogs, wait: Outage) -> bool:
        if backlogs.were_all_busy(wait):
            return True
        exemption = redelivery_exemption(facts, wait)
        if exemption and exemption not in self.exemptions:
            self.exemptions.append(exemption)
        return exemption is not None

    def _of_separate_faults(self, facts: Facts, outage: Outage) -> list[Outage]:
        """Return the parts of an outage of the cluster's sends that joins those of independent groups, if these belong
        to different faults; else []. With one group down from 6 to 10 s and another from 9 to 13 s, each has 4 s."""
        if outage.timeline.requests is not Requests.SENDS or len(outage.groups) < 2 or -1 in outage.queues:
            return []
        if not has_independent_groups(facts.history.meta):
            return []
        of_groups = (one for group in sorted(outage.groups) for one in self.by_timeline[self._of_place[group]])
        parts = [
            replace(one, timeline=outage.timeline, certain=certain, possible=_overlap(one.possible, outage.possible))
            for one in of_groups
            if (certain := _overlap(one.certain, outage.certain))[0] <= certain[1]
        ]
        is_joined = any(one.fault is not parts[0].fault for one in parts)
        return sorted(parts, key=lambda one: one.certain) if is_joined else []

    def _continued(self, facts: Facts, outage: Outage) -> Outage:
        """Return an outage of sends with the faults of its queues, if all of these were down already. Successes of
        other queues divide it into parts, which have no cause of their own."""
        if outage.timeline.direction is Direction.DELIVERY or outage.timeline.queue_name or -1 in outage.queues:
            return outage
        older = []
        for queue in outage.queues:
            own = self._of_place.get(facts.queue_name(queue)) or self._of_place[facts.group_of(queue)]
            found = self.by_timeline[own] if own is not outage.timeline else []
            count = bisect_left(found, outage.certain[0], key=lambda one: one.certain[0])
            if not count or found[count - 1].certain[1] < outage.certain[0]:
                return outage
            older.append(found[count - 1])
        first = min(older, key=lambda one: one.certain[0])
        return replace(outage, fault=first.fault, other_faults=first.other_faults)

    def _while_needed(self, facts: Facts, outage: Outage) -> Outage:
        """Return an outage whose upper bound leaves out the time in which nobody needed the service: after a group was
        removed, and between the rare requests of a sparse timeline."""
        (begin, end), (earliest, latest) = outage.certain, outage.possible
        group = outage.timeline.group
        is_endless_send = latest == NEVER and outage.timeline.direction is Direction.SEND
        if is_endless_send and group in self.by_group and removed_at(facts, group) < NEVER:
            last_used_at = int(self.by_group[group].end.max())
            latest = last_used_at if last_used_at <= self.last_send - MIN_OUTAGE_NS else latest
        if outage.timeline.is_sparse:
            recovery_ns = max(facts.history.meta.recovery_ns, STABLE_SERVICE_NS)
            due_back_at = fault_end(outage.fault) + recovery_ns if outage.fault else begin + recovery_ns
            if latest <= facts.span.load_end or end < min(due_back_at, facts.span.load_end):
                latest = min(latest, end + MIN_OUTAGE_NS)  # a shorter wait goes unseen
            earliest = max(earliest, begin - MIN_OUTAGE_NS)
        return replace(outage, possible=(earliest, latest))


def _overlap(first: Span, second: Span) -> Span:
    return max(first[0], second[0]), min(first[1], second[1])


_AVAILABILITY_BY_FACTS: Final[WeakKeyDictionary[Facts, Availability]] = WeakKeyDictionary()


def availability_of(facts: Facts) -> Availability:
    """Return the timelines and outages of a run."""
    if facts not in _AVAILABILITY_BY_FACTS:
        _AVAILABILITY_BY_FACTS[facts] = Availability(facts)
    return _AVAILABILITY_BY_FACTS[facts]
