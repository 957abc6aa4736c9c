"""Sums up for the verdict's table of faults how sends fared under each fault, from the outages and leader changes."""

from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import numpy as np

from checkers.explanation.election_delays import LEAST_DELAY_NS, ElectionDelays
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.run_length import without_last_failures
from checkers.facts.send_answers import PROMISED, send_answers, sends_to
from checkers.facts.service.downtime import Affected, downtime_of
from checkers.facts.service.serving_conditions import Span
from checkers.facts.serving.quorums import majority_could_serve
from checkers.history.columns import NEVER
from checkers.node_logs.traces import Recognizer
from checkers.results.fault_course import NOTABLE_S, AfterElection, CourseKind, FaultCourse
from checkers.results.fault_row import FaultRow
from checkers.results.summary import Interval, RecoveryState

REPEATED_ELECTIONS: Final = 3
"""Fewer elections under one fault are a failover that took a second attempt."""


def with_courses(
    facts: Facts, rows: Sequence[FaultRow], folder: Path | None, recognize: Recognizer | None
) -> list[FaultRow]:
    """Return the rows of the table of faults, each with its `course`. `recognize` names the timers and defects that the
    servers' logs in `folder` show."""
    if not rows:
        return []
    measured = without_last_failures(facts.before_restart or facts)
    courses = _Courses(measured, ElectionDelays(measured, folder, recognize))
    return [
        msgspec.structs.replace(row, course=courses.of(fault, row))
        for fault, row in zip(facts.faults, rows, strict=True)
    ]


class _Outage(NamedTuple):
    """Sends to a `group`, or to all, certainly failed from `begin` to `end`, and at most until `possible_end`."""

    group: str
    begin: int
    end: int
    possible_end: int
    seconds: Interval
    faults: tuple[RecordedFault, ...]  # its own, and then those that met it


class _Courses:
    """Works out the course of one fault after the other."""

    def __init__(self, facts: Facts, delays: ElectionDelays) -> None:
        self._facts = facts
        self._delays = delays
        self._leaderships = {group: leaderships(facts, group) for group in facts.history.meta.groups}

    def of(self, fault: RecordedFault, row: FaultRow) -> FaultCourse:
        """Return the course of a fault. It describes the queue or group whose downtime stands in the `row`."""
        lost = row.rpo["lost SEND_OK"] if row.rpo else 0
        if not row.rto or row.rto["state"] == RecoveryState.NO_DATA:
            return FaultCourse(lost=lost)
        down = downtime_of(row.rto)
        hits_some_clients = down is not None and down.affected in (Affected.SOME_SENDS, Affected.SOME_WRITES)
        healed_at = fault.heal_begin if fault.heal_seen else int(NEVER)
        during = (fault.inject_begin, min(healed_at, self._facts.span.load_end))
        outages = self._outages(row)
        outage = _longest([one for one in outages if one.begin < healed_at])
        at_healing = _longest([one for one in outages if one.begin >= healed_at])
        groups = self._groups(fault, outage or at_healing)
        elections = max((self._election_times(group, during) for group in groups), key=len, default=[])
        could_serve = outage is not None and all(
            majority_could_serve(self._facts, group, _overlap(fault, outage, during), every_client=hits_some_clients)
            for group in groups
        )
        takeovers = [one.first for group in groups for one in self._successors(group, during)]
        endless = next((one for one in outages if one.possible_end == NEVER), None)
        lasting = next((one for one in outages if one.begin < healed_at < one.possible_end), None)
        if outage and hits_some_clients and fault.heal_seen and self._has_unserved_client(healed_at):
            lasting = lasting or outage
        if endless is not None:
            is_healed = healed_at < endless.end
            kind, lasting = (CourseKind.NOT_BACK, endless) if is_healed else (CourseKind.DOWN_TO_THE_END, None)
        elif _go_on_until(elections, during[1]) and (could_serve or lasting is None):
            kind = CourseKind.KEPT_ELECTING
        elif lasting is not None:
            kind = CourseKind.DOWN_UNTIL_HEALING
        elif takeovers:
            kind = CourseKind.FAILED_OVER
        elif outage is not None:
            kind = CourseKind.PAUSED
        else:
            kind = CourseKind.KEPT_SERVING if _shows_service(row) else CourseKind.NOT_MEASURED
        # Clients that the fault itself keeps from the new leader need no further cause.
        is_split = len(groups) == 1 and kind is not CourseKind.KEPT_ELECTING and (could_serve or not hits_some_clients)
        unseen = None if at_healing else (row.rto["rto"][0], row.rto["rto"][1])
        return FaultCourse(
            kind=kind,
            downtime_s=outage.seconds if outage else unseen,
            healing_downtime_s=at_healing.seconds if at_healing and kind is not CourseKind.NOT_BACK else None,
            after_healing_s=self._seconds((fault.heal_end, lasting.end)) if lasting else None,
            is_partial=bool(outages) and down is not None and down.affected is not Affected.TOPIC,
            elections=len(elections),
            majority_could_serve=could_serve,
            after_election=self._after_election(fault, groups[0], outage) if outage and is_split else None,
            lost=lost,
            takeover_s=round(max(0, min(takeovers) - fault.inject_end) / 1e9, 3) if takeovers else None,
            single_copies={
                group: count for group in self._leaderships if (count := self._single_copies(fault, group, during))
            },
        )

    def _single_copies(self, fault: RecordedFault, group: str, during: Span) -> int:
        """Return how many messages or writes a group's leader acknowledged while a cut left it no whole link to a
        follower; 0 if another node took over, since the run then shows what became of them."""
        history = self._facts.history
        leader = self._leader_at(group, during[0])
        if not fault.cut or not leader or self._successors(group, during):
            return 0
        followers = (node for node in history.meta.groups[group].nodes if node != leader)
        if any(fault.cut.isdisjoint({(leader, node), (node, leader)}) for node in followers):
            return 0
        sends, time = history.sends, history.events.time
        is_during = (time[sends.invoked] >= fault.inject_end) & (time[sends.returned] < during[1])
        is_to_leader = sends_to(self._facts, group)
        if not history.meta.traits.sends_messages:  # a write has no queue, and may not name its node
            is_to_leader = np.isin(sends.node, [-1, *(n for n, node in enumerate(history.nodes) if node == leader)])
        return int(np.count_nonzero(self._facts.is_acknowledged_by_send & is_to_leader & is_during))

    def _has_unserved_client(self, healed_at: int) -> bool:
        """Tell whether a client's last send before the healing has failed just before it. Its outage may seem to end
        earlier, since a send that waits succeeds as soon as its packets pass."""
        history = self._facts.history
        sends = history.sends
        ended_at = np.where(sends.returned >= 0, history.events.time[sends.returned], NEVER)
        since = healed_at - history.meta.operation_timeout_ns - round(NOTABLE_S * 1e9)
        rows = np.flatnonzero(sends.is_from_workload & (since <= ended_at) & (ended_at < healed_at))
        rows = rows[np.argsort(ended_at[rows], kind="stable")]
        threads = sends.process[rows] % max(history.meta.threads, 1)  # a thread gets a new process after a timeout
        last_answers = dict(zip(threads.tolist(), send_answers(self._facts)[rows].tolist(), strict=True))
        return any(answer != PROMISED for answer in last_answers.values())

    def _outages(self, row: FaultRow) -> list[_Outage]:
        """Return the notable outages of a fault among the sends by which its downtime was measured. The longest has the
        figures of the `row`, which are the worst of all queues."""
        rto = row.rto
        if not rto or not rto["certain"]:
            return []
        of_sends = availability_of(self._facts).outages_of(Direction.SEND)
        own = [one for one in of_sends if one.timeline.name == rto["scope"] and one.fault]
        begin, end = (round(seconds * 1e9) for seconds in rto["certain"])
        outages = []
        for one in own:
            faults = tuple(filter(None, (one.fault, *one.other_faults)))
            if all(fault.id != row.id for fault in faults):
                continue
            outage = _Outage(one.timeline.group, *one.certain, one.possible[1], one.interval, faults)
            if outage.begin < end and begin < outage.end and (outage.seconds[1] is None) == (rto["rto"][1] is None):
                outage = outage._replace(begin=begin, end=end, seconds=(rto["rto"][0], rto["rto"][1]))
            outages.append(outage)
        return [outage for outage in outages if outage.seconds[0] >= NOTABLE_S]

    def _groups(self, fault: RecordedFault, outage: _Outage | None) -> list[str]:
        """Return the group that was down; otherwise those that the fault hit, or all."""
        groups = self._facts.history.meta.groups
        if outage is not None and outage.group in groups:
            return [outage.group]
        return [name for name, group in groups.items() if fault.touches(group.nodes)] or list(groups)

    def _new_leaderships(self, group: str, span: Span) -> list[Leadership]:
        """Return the leaderships that were first reported in a span. One that only resumes after unanswered questions,
        or that of a former leader which has not heard of its successor, is not new."""
        new: list[Leadership] = []
        newest: Leadership | None = None
        for period in self._leaderships[group]:
            if newest is not None and (period.term < newest.term or _is_same(period, newest)):
                continue
            if newest is not None and span[0] <= period.first < span[1]:
                new.append(period)
            newest = period
        return new

    def _election_times(self, group: str, span: Span) -> list[int]:
        """Return when a group held elections in a span: it got a new leader, or a majority went on to a new term."""
        new = self._new_leaderships(group, span)
        voter_count = len(self._facts.history.meta.groups[group].electors)
        term_by_node: dict[str, int] = {}
        times: list[int] = []
        majority_term: int | None = None
        for status in self._facts.observed.of_group(group):
            if status.answered and status.term is not None and status.time < span[1]:
                term_by_node[status.node] = status.term
                terms = sorted(term_by_node.values(), reverse=True)[voter_count // 2 :]
                if terms and majority_term is not None and terms[0] > majority_term and status.time >= span[0]:
                    times.append(status.time)
                majority_term = max(terms[0], majority_term or 0) if terms else majority_term
        return max([one.first for one in new], times, key=len)

    def _leader_at(self, group: str, time: int) -> str:
        """Return the newest leader that was reported before a time, or else the first; empty if no node ever led."""
        periods = self._new_leaderships(group, (0, time)) or self._leaderships[group][:1]
        return periods[-1].node if periods else ""

    def _successors(self, group: str, during: Span) -> list[Leadership]:
        """Return the leaderships of other nodes than before that began while a fault lasted."""
        former = self._leader_at(group, during[0])
        return [one for one in self._new_leaderships(group, during) if one.node != former]

    def _after_election(self, fault: RecordedFault, group: str, outage: _Outage) -> AfterElection | None:
        """Return both parts of an outage that went on after its last election; None if it did not, or if another of its
        faults has caused that election."""
        begin, end = outage.begin, outage.end
        least_s = max(LEAST_DELAY_NS, self._facts.history.meta.operation_timeout_ns) / 1e9
        elected = self._new_leaderships(group, (begin, end))
        if not elected or (after_s := self._seconds((elected[-1].first, end))) <= least_s:
            return None
        former = self._leader_at(group, elected[-1].first)
        causes = (
            one for one in outage.faults if one.inject_begin <= elected[-1].first and not one.has(Effect.PROMOTES)
        )
        cause = next((one for one in reversed([*causes]) if former in one.targets), outage.faults[0])
        if cause is not fault:
            return None
        begin = max(begin, fault.inject_begin)
        return AfterElection(
            leader=elected[-1].node,
            until_election_s=self._seconds((begin, elected[-1].first)),
            after_election_s=after_s,
            answer=self._delays.answer(group, elected[-1], end),
            delays=self._delays.delays(fault, group, elected[-1], end),
        )

    def _seconds(self, span: Span) -> float:
        return round(max(0.0, self._facts.idle.non_idle_seconds(span)), 3) if span[0] < span[1] else 0.0


def _shows_service(row: FaultRow) -> bool:
    """Tell whether sends were acknowledged during a fault, or closely around one that was over at once."""
    most_s = row.rto["rto"][1] if row.rto else None
    return most_s is not None and (most_s < NOTABLE_S or bool(row.sends and row.sends["acknowledged"]))


def _is_same(one: Leadership, other: Leadership) -> bool:
    return (one.node, one.term) == (other.node, other.term)


def _longest(outages: Sequence[_Outage]) -> _Outage | None:
    return max(outages, key=lambda one: one.seconds[0], default=None)


def _overlap(fault: RecordedFault, outage: _Outage, during: Span) -> Span:
    """Return the part of an outage in which the fault was fully in force."""
    return max(fault.inject_end, outage.begin), min(during[1], outage.end)


def _go_on_until(times: Sequence[int], end: int) -> bool:
    """Tell whether there were repeated elections, and the calm before `end` is too short to show that they ceased."""
    if len(times) < REPEATED_ELECTIONS:
        return False
    return end - times[-1] <= 2 * max(later - earlier for earlier, later in pairwise(times))
