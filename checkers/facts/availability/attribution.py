"""Attributes each outage to the fault after whose injection or healing it began, or to none."""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate

from checkers.facts.availability.outages import MIN_OUTAGE_NS, NOTABLE_NS, Outage, fault_end
from checkers.facts.availability.timeline import Direction, Requests, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.commands import AFTERMATH_NS
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.passed_over_queues import allowed_recovery_ns
from checkers.history.meta import Meta
from checkers.results.fault_row import Proof


def has_taken_effect(fault: RecordedFault) -> bool:
    """Tell whether a fault may have been injected, at least in part."""
    return fault.injected is not Proof.UNSUPPORTED and (fault.injected is not Proof.FALSE or fault.has_hit)


def began_before(outage: Outage, fault: RecordedFault, meta: Meta) -> bool:
    """Tell whether an outage was under way when a fault was injected, for too long to be taken for its effect."""
    begin = outage.certain[0]
    if outage.timeline.requests is Requests.MESSAGES:  # the first may have waited since before the outage's own fault
        begin = min(begin, outage.noticed - MIN_OUTAGE_NS)
    return fault.inject_begin - begin >= _usual_wait_ns(outage.timeline, meta)


def _usual_wait_ns(timeline: Timeline, meta: Meta) -> int:
    """A message also waits while the one before it is handled."""
    return NOTABLE_NS + ((meta.handling_ns or 0) if timeline.direction is Direction.DELIVERY else 0)


class Attribution:
    """The faults of a run, in the order of their injection."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._meta = facts.history.meta
        self._faults = [fault for fault in facts.faults if has_taken_effect(fault)]
        self._injections = [fault.inject_begin for fault in self._faults]
        self._latest_ends = list(accumulate(map(fault_end, self._faults), max))
        self._groups_hit = {fault.id: groups_hit(self._meta, fault) for fault in self._faults}
        self._of_cluster = {fault.id for fault in facts.cluster_faults}

    def attributed(self, outage: Outage) -> Outage:
        """Return an outage with its groups, its fault and the faults that met it, and dated from its fault."""
        outage = replace(outage, groups=self._groups(outage))
        nearby = self._nearby(outage)
        fault = self._fault(outage, nearby)
        nearby = [one for one in nearby if self._can_begin(one, outage)]
        first = bisect_left(self._injections, outage.possible[0])
        stop = bisect_right(self._injections, outage.certain[1])
        met = [one for one in self._faults[first:stop] if one.inject_begin > outage.certain[0] or one in nearby]
        together = (
            one
            for one in nearby
            if fault and abs(one.inject_begin - fault.inject_begin) < NOTABLE_NS and one not in met
            if fault_end(one) >= outage.certain[0]
        )
        others = tuple(one for one in (*together, *met) if one is not fault and self._hits(one, outage))
        outage = self._dated(outage)
        if fault and fault.inject_begin > outage.noticed:  # what came before a fault is not charged to it
            outage = replace(outage, certain=(fault.inject_begin, outage.certain[1]))
        return replace(outage, fault=fault, other_faults=others)

    def _groups(self, outage: Outage) -> frozenset[str]:
        """Return the groups that may have been down. A request without a queue may have gone to any."""
        if group := outage.timeline.group:
            return frozenset([group])
        return frozenset(self._meta.groups if -1 in outage.queues else map(self._facts.group_of, outage.queues))

    def _hits(self, fault: RecordedFault, outage: Outage) -> bool:
        """Tell whether a fault can have reached the groups of an outage. That of a name server reaches all."""
        spared = self._meta.groups.keys() - self._groups_hit[fault.id]
        return not (outage.groups and spared >= outage.groups)

    def _nearby(self, outage: Outage) -> list[RecordedFault]:
        """Return the faults that were in force when an outage began, or from which the service was still recovering."""
        begin, end = outage.certain
        recovery_ns = allowed_recovery_ns(self._meta)
        injected_by = max(outage.noticed, min(end, begin + _usual_wait_ns(outage.timeline, self._meta) - 1))
        idle = self._facts.idle

        def reaches(fault: RecordedFault) -> bool:
            ended_at = fault_end(fault)
            is_unseen = outage.possible[0] <= ended_at  # so a pause of the load may have hidden the outage
            since_end_ns = idle.non_idle_ns(ended_at, begin) if is_unseen else begin - ended_at
            is_command_on_sends = fault.is_command and outage.timeline.direction is Direction.SEND
            return since_end_ns <= (AFTERMATH_NS if is_command_on_sends else recovery_ns)

        first = bisect_left(self._latest_ends, min(outage.possible[0], begin - max(recovery_ns, AFTERMATH_NS)))
        return list(filter(reaches, self._faults[first : bisect_right(self._injections, injected_by)]))

    def _fault(self, outage: Outage, nearby: Sequence[RecordedFault]) -> RecordedFault | None:
        """Return the fault to which an outage belongs."""
        begin = outage.certain[0]

        def last_event(fault: RecordedFault) -> int:
            return fault.heal_begin if fault.heal_seen and fault.heal_begin <= begin else fault.inject_begin

        suspects = [fault for fault in nearby if self._is_likely_cause(fault, outage)] or nearby
        if not suspects:
            if outage.timeline.direction is Direction.DELIVERY:  # consumers also stop for reasons of their own
                return None
            last = max(self._faults[: bisect_right(self._injections, begin)], key=last_event, default=None)
            return None if last is None or last.is_command else last
        earlier = [fault for fault in suspects if fault.inject_begin <= outage.noticed]
        since_success = [fault for fault in earlier if fault.inject_begin >= outage.possible[0]]
        in_force = [fault for fault in earlier if fault_end(fault) >= begin]
        recently = min(outage.possible[0], begin - NOTABLE_NS)
        if first := next((fault for fault in in_force if fault.inject_begin >= recently), None):
            return first
        if since_success or in_force or len(earlier) == len(suspects):
            return max(since_success or earlier, key=last_event)
        return suspects[len(earlier)]  # it came a moment after the first sign, while no other fault was in force

    def _is_likely_cause(self, fault: RecordedFault, outage: Outage) -> bool:
        """Tell whether a fault goes before mild faults, an operator's steps, and those that hit something else."""
        is_disturbing = fault.may_disturb_service(ignoring=[Effect.PROMOTES]) and not fault.is_command
        return is_disturbing and fault.injected is not Proof.FALSE and self._can_begin(fault, outage)

    def _can_begin(self, fault: RecordedFault, outage: Outage) -> bool:
        """A fault of clients can stop deliveries, but not the cluster's acknowledgements."""
        is_on_path = outage.timeline.direction is Direction.DELIVERY or fault.id in self._of_cluster
        return is_on_path and self._hits(fault, outage)

    def _dated(self, outage: Outage) -> Outage:
        """Return an outage that counts from the faults between the last success and the first unserved request.

        With a success at 8 s, a fault at 10 s and a failure at 11 s, both spans begin at 10 s.
        """
        (begin, end), (last_success, next_success) = outage.certain, outage.possible
        first = bisect_left(self._injections, last_success)
        between = self._faults[first : bisect_right(self._injections, begin)]
        causes = [one for one in between if not one.has_only(Effect.PROMOTES) and self._can_begin(one, outage)]
        if not causes:
            return outage
        if not first or self._latest_ends[first - 1] < last_success:  # else an older fault may have begun it sooner
            last_success = causes[0].inject_begin
        if outage.timeline.requests is not Requests.MESSAGES:  # without a waiting message, nobody lacks a delivery
            begin = min(begin, outage.timeline.idle.next_load(causes[-1].inject_end))
        return replace(outage, certain=(begin, end), possible=(last_success, next_success))
