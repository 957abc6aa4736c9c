"""Lists the outages that the availability check lets pass although all needed nodes may have run, with the reason.

For example, restarted nodes had to catch up from a node that was still down. The check is progress-with-quorum.
"""

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Any, Final

from checkers.facts.availability.outages import Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import faults_during
from checkers.facts.faults.fault_effects import DEGRADES
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.ability import Obstacle
from checkers.facts.serving.expected_service import ExpectedService
from checkers.facts.serving.grace import grace_s
from checkers.facts.serving.node_starts import restarts
from checkers.facts.serving.participants import last_send
from checkers.facts.spans import clip_spans

UNOWED_OUTAGES: Final = "outages not owed"
"""The key in the details of the check's record."""
REPEATED_FAULTS: Final = "repeated-faults"
"""Stands in place of an obstacle if the group was able to serve, but each fault began a new grace period."""


def unowed_outages(
    facts: Facts, expected: ExpectedService, allowed_ns: int, *, has_findings: bool
) -> Iterator[dict[str, Any]]:
    """Yield as JSON the longest outage of a group's sends, and that of its deliveries, for each reason not to judge it.

    An outage counts if that reason held for longer than `allowed_ns`. If the group `has_findings`, only
    the times count in which it was not able to serve.
    """
    is_any_named = False
    for obstacle, direction in product((Obstacle.PARTIAL_CUT, Obstacle.DEGRADED, Obstacle.CUT_LINK), Direction):
        periods = [one for one in expected.periods if one.obstacle is obstacle]
        periods += [one for one in expected.periods if one.doubt is obstacle and not has_findings]
        spans = merge_spans((period.begin, period.end) for period in periods)
        # Clients have the grace period to find a way around a cut link.
        longest_ns = allowed_ns + (_grace_ns(facts, direction) if obstacle is Obstacle.CUT_LINK else 0)
        outages = availability_of(facts).outages_of_group(expected.group, direction) if spans else []
        if long_ones := [one for one in outages if _overlap_ns(facts, one, spans) > longest_ns]:
            longest = _longest(long_ones)
            parts = clip_spans(spans, *longest.certain)
            faults = faults_during(facts.faults, parts[0][0], parts[-1][1])
            causes = [one for one in faults if (one.has(*DEGRADES) if obstacle is Obstacle.DEGRADED else one.cut)]
            yield _as_json(expected.group, longest, obstacle.value, causes)
            is_any_named = True
    if not has_findings and not is_any_named:
        yield from _outages_under_repeated_faults(facts, expected, allowed_ns)


def _outages_under_repeated_faults(
    facts: Facts, expected: ExpectedService, allowed_ns: int
) -> Iterator[dict[str, Any]]:
    """Yield the longest outages that several faults overlapped, and in which the group was able to serve for more
    than a grace period and `allowed_ns` in all."""
    clients = frozenset(facts.history.meta.clients)
    able = merge_spans((one.begin, one.end) for one in expected.periods if one.sure_clients == clients)
    disturbing = [fault for fault in facts.faults if fault.may_disturb_service()]
    for direction in Direction:
        longest_ns = allowed_ns + _grace_ns(facts, direction)
        outages = availability_of(facts).outages_of_group(expected.group, direction) if len(disturbing) > 1 else []
        long_ones = (one for one in outages if _overlap_ns(facts, one, able) > longest_ns)
        if repeated := [one for one in long_ones if len(faults_during(disturbing, *one.certain)) > 1]:
            longest = _longest(repeated)
            faults = faults_during(disturbing, *longest.certain)
            yield _as_json(expected.group, longest, REPEATED_FAULTS, faults)


def _grace_ns(facts: Facts, direction: Direction) -> int:
    return round(grace_s(facts.history.meta, for_deliveries=direction is Direction.DELIVERY) * 1e9)


def _longest(outages: Sequence[Outage]) -> Outage:
    """Return the longest outage of a whole group, or without one that of a queue."""
    return max(outages, key=lambda one: (not one.timeline.queue_name, one.interval[0]))


def _as_json(group: str, outage: Outage, obstacle: str, causes: Sequence[RecordedFault]) -> dict[str, Any]:
    return {
        "scope": outage.timeline.queue_name or group,
        "direction": outage.timeline.direction.value,
        "from": round(outage.certain[0] / 1e9, 3),
        "seconds": outage.interval[0],
        "obstacle": obstacle,
        "faults": list(dict.fromkeys(fault.phrase for fault in causes)),
    }


def _overlap_ns(facts: Facts, outage: Outage, spans: list[Span]) -> int:
    return sum(facts.idle.non_idle_ns(*part) for part in clip_spans(spans, *outage.certain))


def blocked_restart_text(facts: Facts, group: str) -> str:
    """Return a sentence about an outage that is exempt because restarted nodes had to catch up from a node that was
    still down; empty if the group had no such outage."""
    if not facts.history.meta.claims.restarted_need_leader:
        return ""
    blocked_restarts = _BlockedRestarts(facts, group)
    for fault in facts.cluster_faults:
        if text := blocked_restarts.outage_text(fault):
            return text
    return ""


class _BlockedRestarts:
    """Finds the outages in which a group's restarted voters could not catch up, because another one was still down."""

    def __init__(self, facts: Facts, group: str) -> None:
        self._facts = facts
        self._group = group
        self._voters = facts.history.meta.groups[group].electors
        self._sends = availability_of(facts).asked_of_group[group]
        self._startups = [(node, begin, end) for node, begin, end in restarts(facts) if node in self._voters]

    def outage_text(self, fault: RecordedFault) -> str:
        """Describe an outage in which restarted voters waited for a target of this fault; empty if there was none."""
        fault_end = min(fault.heal_begin, last_send(self._facts))
        restarted_at = self._unfinished_restarts(fault.inject_begin, fault_end)
        still_down = [node for node in fault.targets if node in self._voters and node not in restarted_at]
        if not restarted_at or not still_down:
            return ""
        reason = f"{' and '.join(sorted(restarted_at))} had restarted, and needed {' or '.join(still_down)} to catch up"
        return self._outage_text((max(restarted_at.values()), fault_end), reason)

    def _unfinished_restarts(self, since: int, until: int) -> dict[str, int]:
        """Return {voter: time of its restart} for the voters that restarted in a span and were not up by its end."""
        return {node: begin for node, begin, end in self._startups if since <= begin < until and end >= until}

    def _outage_text(self, span: Span, reason: str) -> str:
        """Describe the last overlong gap between acknowledgements in a span, explained by `reason`; "" without one."""
        idle = self._facts.idle
        allowed_ns = round(self._facts.history.meta.progress.window_s * 1e9)
        outages = self._sends.gaps(span, allowed_ns)
        if not outages:
            return ""
        return f"For {idle.non_idle_seconds(outages[-1]):.0f} s {self._group} owed no progress: {reason}."
