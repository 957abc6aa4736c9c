"""Says when each failure of a run began, after which fault, under which leader, and which queues and clients it hit.

These observations help with a failure whose cause is not known. They blame nothing.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.fork_traces import FORK_FINDINGS
from checkers.explanation.defects.regression_traces import REGRESSION_FINDINGS
from checkers.explanation.harm_periods import HarmPeriod, harm_rank, lasting_outage, period_of, sends_to
from checkers.explanation.losses.loss_course import fault_text
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import SILENCES
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.service import client_absences
from checkers.history.columns import OK, Int
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace
from checkers.results.figure_names import UNKNOWN
from checkers.results.reasons import SentenceKind
from checkers.results.verdict import Anomaly, Record, Severity, Verdict
from checkers.text.formatting import at, joined, many

SHOWN_NAMES: Final = 3


@dataclass(frozen=True, slots=True)
class Reach:
    """The `queues` that a harm has hit, out of `queue_count` that the load used. `producers` is the number of clients
    whose sends failed meanwhile, on the `hosts` if the run names them. `consumer_group` got no messages."""

    queues: tuple[str, ...] = ()
    queue_count: int = 0
    producers: int = 0
    hosts: tuple[str, ...] = ()
    consumer_group: str = ""

    def render(self, queue_word: str) -> str:
        """Return it as a sentence; empty if there is nothing to tell apart."""
        parts = []
        if len(self.queues) >= self.queue_count > 1:
            parts.append(f"every {queue_word}")
        elif self.queues and self.queue_count > 1:
            parts.append(joined(self.queues, SHOWN_NAMES))
        if self.consumer_group:
            parts.append(f"the consumer group {self.consumer_group}")
        if self.producers:
            hosts = f" on {joined(self.hosts, SHOWN_NAMES)}" if self.hosts else ""
            parts.append(f"the sends of {many(self.producers, 'client')}{hosts}")
        return f"It hit {', and '.join(parts)}." if parts else ""


def _reach_of_scopes(facts: Facts, scopes: Collection[str]) -> Reach:
    """Return the queues among the scopes of some findings."""
    used = _queue_names(facts, facts.send_queue[facts.history.sends.is_from_workload])
    return Reach(tuple(name for name in used if name in scopes), len(used))


def reach_of_period(facts: Facts, period: HarmPeriod, group: str) -> Reach:
    """Return the queues and clients whose sends failed in a period, or the consumers that waited in it."""
    history = facts.history
    sends = history.sends
    stop = period.interruption
    begun = history.events.time[sends.invoked]
    during = sends_to(facts, group) & sends.is_from_workload & (period.begin <= begun) & (begun < period.end)
    if stop is not None and stop.queue:
        during &= facts.send_queue == history.queue_numbers.get(stop.queue, -1)
    count = _reach_of_scopes(facts, ()).queue_count
    if stop is not None and stop.is_of_consumers:
        waiting = _queue_names(facts, facts.send_queue[during & (sends.type == OK)]) if stop.consumer_group else ()
        return Reach((stop.queue,) if stop.queue else waiting, count, consumer_group=stop.consumer_group)
    failed = during & ((sends.type != OK) | facts.weak)
    processes = sends.process[failed].astype(np.int64)
    threads = processes % history.meta.threads if history.meta.threads else processes[:0]  # a timeout renumbers them
    queues = () if period.is_of_route else _queue_names(facts, facts.send_queue[failed])
    return Reach(queues, count, len(np.unique(threads)), _hosts(facts, processes))


def _queue_names(facts: Facts, queues: Int) -> tuple[str, ...]:
    return tuple(sorted(facts.queue_name(queue) for queue in np.unique(queues).tolist() if queue >= 0))


def _hosts(facts: Facts, processes: Int) -> tuple[str, ...]:
    tables = (event.value for event in facts.history.lab(client_absences.EVENT) if isinstance(event.value, Mapping))
    hosts = sorted({str(host) for table in tables for host in table})
    return tuple(host for host in hosts if client_absences.runs_on(facts.history, processes, [host]).any())


_OF_OUTCOME: Final = {
    traces.NEVER_HANDLED: (CheckCode.DELIVERY, "The first unhandled message was sent"),
    traces.NOT_INDEXED: (CheckCode.REPLICAS_AGREE, "The first message that an index lacks was sent"),
    traces.FORKED: (CheckCode.REPLICAS_AGREE, "The replicas differ from a message that was sent"),
    traces.REDELIVERED: (CheckCode.DELIVERY, "The redeliveries began"),
}
"""The check of a trace, and the beginning of its sentence. Losses and crashes have sentences of their own, and
outages are dated by their findings."""
_MOMENT_NS: Final = 1_000_000_000
_UNDER_WAY_NS: Final = 500_000_000
_OF_THE_LAB: Final = (CheckCode.HISTORY_SOUND, CheckCode.FAULTS_PROVEN, CheckCode.MONITORING_NOTICES)


@dataclass(frozen=True, slots=True)
class Onset:
    """The beginning of the harm that a `check` reports, in a `group` or, if that is empty, anywhere."""

    check: str
    clause: str
    time: int
    group: str
    fault: RecordedFault | None
    leader: Leadership | None
    next_fault: RecordedFault | None  # a message may be sent long before the fault that harms it
    queue_word: str = "queue"
    well_until: int | None = None  # the last observation without the harm, if that is not its beginning
    reach: Reach = field(default_factory=Reach)

    def render(self) -> str:
        """Return it as a sentence, followed by one about the queues and clients that were hit."""
        later = f"before {fault_text(self.next_fault)}" if self.next_fault else "without a proven fault"
        fault = f"after {fault_text(self.fault)}" if self.fault else later
        if self.fault and _last_change(self.fault, self.time) != self.fault.inject_begin:
            fault += f" and its healing at {at(self.fault.heal_begin)}"
        text = f"{self.clause} at {at(self.time)}, {fault}"
        if self.well_until is not None and self.time - self.well_until > _MOMENT_NS:
            text = f"All was well until {at(self.well_until)}. {text}"
        if self.leader is not None:
            when = "then" if self.leader.first <= self.time else f"from {at(self.leader.first)}"
            text += f"; {self.leader.node} led {when}"
        return f"{text}. {self.reach.render(self.queue_word)}".rstrip()


def onsets_of(facts: Facts, verdict: Verdict, found: Sequence[LossTrace]) -> list[Onset]:
    """Return the first onset for each check that has one of the traces, or a violation that no loss explains. The worst
    harm comes first."""
    by_check: dict[str, Onset] = {}
    for onset in sorted(_of_traces(facts, verdict, found), key=lambda onset: onset.time):
        by_check.setdefault(onset.check, onset)
    reported = {(one.check, one.finding) for one in verdict.sentences if one.kind is SentenceKind.CHECK}
    for record in verdict.records:
        is_outage = record.checker == CheckCode.PROGRESS_WITH_QUORUM
        if (record.checker in by_check and not is_outage) or record.checker in _OF_THE_LAB:
            continue
        violations = [one for one in record.anomalies if one.severity is Severity.VIOLATION]
        told = [one for one in violations if is_outage or (record.name, one.type) in reported]
        if first := _of_violations(facts, record, told):
            by_check[record.checker] = min(by_check.get(record.checker, first), first, key=lambda onset: onset.time)
    return sorted(by_check.values(), key=lambda onset: harm_rank(onset.check))


def _of_traces(facts: Facts, verdict: Verdict, found: Sequence[LossTrace]) -> Iterator[Onset]:
    for trace in found:
        group = trace.group or (facts.group_of(int(facts.send_queue[trace.rows[0]])) if trace.rows else "")
        if trace.outcome == traces.UNREACHABLE and (period := lasting_outage(facts, group)):
            yield _onset_of_period(facts, CheckCode.PROGRESS_WITH_QUORUM, period, group)
        if trace.outcome not in _OF_OUTCOME or (trace.outcome == traces.NEVER_HANDLED and trace.cause != UNKNOWN):
            continue
        check, clause = _OF_OUTCOME[trace.outcome]
        if (record := verdict.record(check)) is not None and not record.valid:
            queues = {facts.queue_name(queue) for queue in facts.send_queue[list(trace.rows)].tolist()}
            yield replace(_onset(facts, check, clause, trace.first_sent, group), reach=_reach_of_scopes(facts, queues))


def _of_violations(facts: Facts, record: Record, violations: Sequence[Anomaly]) -> Onset | None:
    """Return the onset of the violation that began first; None if none has a time."""
    onsets = []
    for violation in violations:
        group = _group_of(facts, violation.scope)
        if period := period_of(facts, violation, group):
            onsets.append(_onset_of_period(facts, record.checker, period, group))
        elif moment := _moment(facts, record, violation):
            time, clause = moment
            reach = Reach() if record.truncated else _reach_of_scopes(facts, {one.scope for one in violations})
            onset = _onset(facts, record.checker, clause, time, group)
            onsets.append(replace(onset, reach=reach, well_until=_answer_before_regression(facts, violation)))
    # Consumers also stall when the sends do, and may be seen to do so a moment earlier.
    return min(onsets, key=lambda one: (one.time - _MOMENT_NS * bool(one.reach.producers), one.clause), default=None)


def _answer_before_regression(facts: Facts, violation: Anomaly) -> int | None:
    """Return when a node last answered before the restart after which it had gone back on a term, a vote or a
    commit."""
    statuses = facts.observed.all_statuses
    shown = next((one for one in statuses if one.index in violation.ops[-1:]), None)
    if violation.type not in REGRESSION_FINDINGS or shown is None:
        return None
    cited = (one for one in statuses if one.index in violation.ops[:-1])
    if any((one.node, one.incarnation) == (shown.node, shown.incarnation) for one in cited):
        return None
    earlier = (one for one in statuses if one.node == shown.node and one.answered and one.time < shown.time)
    return max((one.time for one in earlier if one.incarnation != shown.incarnation), default=None)


def _group_of(facts: Facts, scope: str) -> str:
    """Return the group of a scope that names it, one of its nodes or one of its queues; empty if that is not one."""
    parts = set(scope.replace(" ", "/").split("/"))
    groups = facts.history.meta.groups
    named = [name for name, group in groups.items() if parts & {name, *group.nodes} or len(groups) == 1]
    return named[0] if len(named) == 1 else ""


def _onset_of_period(facts: Facts, check: str, period: HarmPeriod, group: str) -> Onset:
    """A fault also fails the operations that are under way, so a harm that began just before one began with it."""
    injections = (fault.inject_begin for fault in facts.faults if fault.is_injection_proven)
    begin = min((time for time in injections if 0 <= time - period.begin <= _UNDER_WAY_NS), default=period.begin)
    onset = _onset(facts, check, period.clause, begin, group)
    return replace(onset, well_until=period.well_until, reach=reach_of_period(facts, period, group))


def _moment(facts: Facts, record: Record, violation: Anomaly) -> tuple[int, str] | None:
    """Return the time of a violation with its clause. What only the drain shows is dated by its message, except
    for a forgotten offset: the oldest message then comes again, whichever fault took the offset."""
    history = facts.history
    shown_at = max((history.time_of(index) for index in violation.core or violation.ops), default=None)
    subject = f'The first finding of the check "{record.title}"'
    if shown_at is None or (shown_at > facts.span.load_end and record.checker != CheckCode.CONSUMER_OFFSETS_KEPT):
        name = next(iter(violation.values), None)
        value = history.values.index(name) if name is not None and name in history.values else None
        if value is not None and len(calls := history.sends.invoked[history.sends.value == value]):
            return history.time_of(int(calls[0])), f"{subject} is about a message sent"
        if (forked_at := _first_differing_send(facts, violation)) is not None:
            return forked_at, _OF_OUTCOME[traces.FORKED][1]
        return None if shown_at is None else (shown_at, f"{subject} showed only in the final read")
    return shown_at, f"{subject} is about an event"


def _first_differing_send(facts: Facts, violation: Anomaly) -> int | None:
    """Return when the oldest of the messages was sent that the replicas have where their logs begin to differ."""
    if violation.type not in FORK_FINDINGS or not violation.offsets:
        return None
    dumps = facts.replicas.final.get(violation.scope, ())
    firsts = [dump.value[(dump.offset >= min(violation.offsets)) & (dump.value >= 0)][:1] for dump in dumps]
    sends = facts.history.sends
    calls = sends.invoked[np.isin(sends.value, [value for first in firsts for value in first.tolist()])]
    return facts.history.time_of(int(calls.min())) if len(calls) else None


def _onset(facts: Facts, check: str, clause: str, time: int, group: str) -> Onset:
    groups = facts.history.meta.groups
    group = group or (next(iter(groups)) if len(groups) == 1 else "")
    proven = sorted((one for one in facts.faults if one.is_injection_proven), key=lambda one: one.inject_begin)
    begun = [one for one in reversed(proven) if one.inject_begin <= time]
    fault = max(begun, key=lambda one: _last_change(one, time), default=None)
    next_fault = next((one for one in proven if one.inject_begin > time), None)
    leader = _leader_from(facts, group, time) if group else None
    return Onset(check, clause, time, group, fault, leader, next_fault, facts.history.meta.words.queue)


def _last_change(fault: RecordedFault, time: int) -> int:
    """Return when a fault last changed anything before a time: by the return of its nodes, or else by its injection."""
    has_returned = fault.heal_seen and fault.has(*SILENCES) and fault.heal_begin <= time
    return fault.heal_begin if has_returned else fault.inject_begin


def _leader_from(facts: Facts, group: str, time: int) -> Leadership | None:
    """Return the newest leader at an instant, or the next one if every earlier one is known to have ended by then."""
    periods = [period for period in leaderships(facts, group) if period.before > time]
    begun = [period for period in periods if period.first <= time]
    return max(begun, key=lambda period: (period.term, period.first)) if begun else next(iter(periods), None)
