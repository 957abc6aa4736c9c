"""Finds the failures of a run that its known defects do not explain, so that accepting a defect hides no other."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.consumers.redeliveries import EXCEEDED
from checkers.explanation.consumer_explanations import EXPLAINED_FINDINGS
from checkers.explanation.damage_traces import damaged_name, damaged_sends
from checkers.explanation.loss_consequences import LostMessages
from checkers.explanation.term_traces import TERM_FINDINGS
from checkers.facts.facts import Facts
from checkers.history.columns import Int
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace, Recognized
from checkers.verdict import Anomaly, Record, Severity, Validity, Verdict

Matches = Sequence[tuple[LossTrace, Sequence[Recognized]]]

_AVAILABILITY_CHECKS: Final = (CheckCode.PROGRESS_WITH_QUORUM, CheckCode.RECOVERY_TIME, CheckCode.LATENCY)
_REPLICA_CHECKS: Final = (CheckCode.REPLICAS_AGREE, CheckCode.POSITIONS_GO_FORWARD)
_CHECK_OF_OUTCOME: Final = {
    traces.LOST: CheckCode.ACKNOWLEDGED_SURVIVE,
    traces.DAMAGED: CheckCode.ACKNOWLEDGED_SURVIVE,
    traces.NEVER_HANDLED: CheckCode.DELIVERY,
    traces.REDELIVERED: CheckCode.DELIVERY,
    traces.NOT_INDEXED: CheckCode.REPLICAS_AGREE,
    traces.AFTER_CRASH: CheckCode.PROCESSES_HEALTHY,
}
_FINDINGS_OF_OUTCOME: Final[Mapping[str, tuple[str, ...]]] = {
    traces.LOST: ("lost", "vanished", "stranded"),
    traces.NEVER_HANDLED: EXPLAINED_FINDINGS,
    traces.REDELIVERED: (EXCEEDED,),
    traces.NOT_INDEXED: ("index-mismatch",),
}
_POSITION_FINDINGS_BY_CHECK: Final[Mapping[str, tuple[str, ...]]] = {
    CheckCode.LOG_FOLLOWS_TIME: ("order",),
    CheckCode.READ_AS_WRITTEN: (
        "inconsistent-offsets",
        "nonmonotonic-poll",
        "int-nonmonotonic-poll",
        "poll-skip",
        "int-poll-skip",
    ),
    CheckCode.REPLICAS_AGREE: ("index-mismatch",),
    CheckCode.NO_DIRTY_READS: ("dirty-read",),
}
"""The findings in a queue whose messages have moved to other positions."""
_OUTAGES: Final = frozenset({traces.UNREACHABLE, traces.STALLED})


def unexplained_checks(facts: Facts, verdict: Verdict, matches: Matches) -> tuple[str, ...]:
    """Return the names of the failed checks that report more than the recognized defects and their consequences.

    ``matches`` has the evidence of each loss, crash and stall, with the defects that it shows.
    """
    recognized = [trace for trace, defects in matches if defects]
    unexplained_outcomes = {trace.outcome for trace, defects in matches if not defects}
    unexplained_outcomes |= _outcomes_with_further_messages(facts, verdict, recognized)
    consequences = _Consequences(facts, recognized, unexplained_outcomes, _shifted_groups(facts, matches))
    failed = (record for record in verdict.records if record.valid is Validity.INVALID)
    return tuple(record.name for record in failed if not consequences.include(record))


def _outcomes_with_further_messages(facts: Facts, verdict: Verdict, recognized: Sequence[LossTrace]) -> set[str]:
    """Return those of the outcomes lost, never handled and damaged that affect more messages than the `recognized`
    traces of known defects account for. Only the largest losses have a trace at all."""
    outcomes: set[str] = set()
    for outcome in (traces.LOST, traces.NEVER_HANDLED):
        affected = sum(cause.messages for cause in verdict.causes if cause.outcome == outcome)
        explained = sum(trace.messages for trace in recognized if trace.outcome == outcome)
        if affected > explained:
            outcomes.add(outcome)
    if set(damaged_sends(facts)) - _damaged_rows(recognized):
        outcomes.add(traces.DAMAGED)
    return outcomes


def _shifted_groups(facts: Facts, matches: Matches) -> dict[str, int]:
    """Return the broker groups in which a known defect has lost messages and moved others to new offsets, each with the
    earliest time at which it can have: that of the first fault after the lost messages began to be sent."""
    shifted: dict[str, int] = {}
    for trace, defects in matches:
        shifts_offsets = trace.outcome == traces.LOST and any(defect.shifts_positions for defect in defects)
        later_fault_times = [fault.begin for fault in trace.faults if fault.begin >= trace.first_sent]
        if not shifts_offsets or not later_fault_times:
            continue
        since = min(later_fault_times)
        queues_with_loss = np.unique(facts.send_queue[list(trace.rows)]).tolist()
        for group in map(facts.group_of, queues_with_loss):
            shifted[group] = min(since, shifted.get(group, since))
    return shifted


def _damaged_rows(recognized: Sequence[LossTrace]) -> set[int]:
    """Return the rows of the sends whose damaged bodies a known defect explains."""
    return set[int]().union(*(trace.rows for trace in recognized if trace.outcome == traces.DAMAGED))


def _defects_explain_outages(recognized: Sequence[LossTrace], unexplained_outcomes: set[str]) -> bool:
    """Tell whether known defects, whose traces are `recognized`, account for a run's downtime: one has broken a crashed
    node or removed the topic, or there were outages and each matches a defect."""
    if any(trace.crash is not None or trace.is_topic_gone for trace in recognized):
        return True
    has_recognized_outage = any(trace.outcome in _OUTAGES for trace in recognized)
    return has_recognized_outage and unexplained_outcomes.isdisjoint(_OUTAGES)


class _Consequences:
    """The findings that follow from the ``recognized`` traces. Of each of the ``unexplained_outcomes``, the run also
    has a trace without a defect."""

    def __init__(
        self,
        facts: Facts,
        recognized: Sequence[LossTrace],
        unexplained_outcomes: set[str],
        shifted_since: Mapping[str, int],
    ) -> None:
        """Collect the findings, messages, nodes and groups that the traces of known defects account for."""
        outcomes = {trace.outcome for trace in recognized}
        self._shifted_since = shifted_since
        queues = range(len(facts.history.queues))
        self._group_of_queue = {facts.queue_name(queue): facts.group_of(queue) for queue in queues}
        self._event_times = facts.history.events.time
        self._lost = LostMessages(facts)
        self._damaged_values = {damaged_name(facts, row) for row in _damaged_rows(recognized)}
        self._unexplained_checks = {_CHECK_OF_OUTCOME.get(outcome) for outcome in unexplained_outcomes}
        self._crashed_nodes = {trace.crash.node for trace in recognized if trace.crash is not None}
        self._explained_findings = {
            finding for outcome in outcomes for finding in _FINDINGS_OF_OUTCOME.get(outcome, ())
        }
        self._explains_outages = _defects_explain_outages(recognized, unexplained_outcomes)
        self._groups_with_explained_differences = _groups_that_differ_only_there(facts, recognized)
        self._groups_with_other_terms = {trace.group for trace in recognized if trace.outcome == traces.TERMS_DIFFER}

    def include(self, record: Record) -> bool:
        """Return whether known defects explain all violations of a failed check."""
        if record.checker in _AVAILABILITY_CHECKS:
            return self._explains_outages
        violations = [anomaly for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION]
        if record.checker in self._unexplained_checks or not violations:
            return False
        return all(self._is_explained(record.checker, violation) for violation in violations)

    def _is_explained(self, check: str, violation: Anomaly) -> bool:
        """Return whether a known defect explains a violation: by its type, its messages, its node or its group."""
        if violation.type in self._explained_findings or self._lost.covers(violation):
            return True
        if violation.values and self._damaged_values.issuperset(violation.values):
            return True
        if self._follows_from_shift(check, violation):
            return True
        if violation.type in TERM_FINDINGS and violation.scope in self._groups_with_other_terms:
            return True
        if check == CheckCode.PROCESSES_HEALTHY:
            return violation.scope in self._crashed_nodes
        group, _, _ = violation.scope.partition("/")
        return check in _REPLICA_CHECKS and group in self._groups_with_explained_differences

    def _follows_from_shift(self, check: str, violation: Anomaly) -> bool:
        """Return whether a violation is about positions in a queue that a known defect had shifted by then."""
        group_of_replica, _, _ = violation.scope.partition("/")  # the scope names a queue, or begins with a group
        group = self._group_of_queue.get(violation.scope, group_of_replica)
        since = self._shifted_since.get(group)
        if since is None or violation.type not in _POSITION_FINDINGS_BY_CHECK.get(check, ()):
            return False
        if check == CheckCode.NO_DIRTY_READS:  # it compares a read with the final log
            return True
        return any(self._event_times[index] >= since for index in violation.ops)


def _groups_that_differ_only_there(facts: Facts, recognized: Sequence[LossTrace]) -> set[str]:
    """Return the groups that known defects have affected, and whose replicas agree on all other acknowledged messages.

    A finding about replicas names only their first difference, so it does not show this.
    """
    is_affected = np.zeros_like(facts.is_acknowledged_by_send)
    for trace in recognized:
        if trace.outcome != traces.DAMAGED:
            is_affected[list(trace.rows)] = True
    unaffected_values = facts.history.sends.value[facts.is_acknowledged_by_send & ~is_affected]
    affected_groups = {facts.group_of(queue) for queue in np.unique(facts.send_queue[is_affected]).tolist()}
    return {group for group in affected_groups if _replicas_agree_on(facts, group, unaffected_values)}


def _replicas_agree_on(facts: Facts, group: str, values: Int) -> bool:
    """Tell whether all final logs of a group have the same of these messages, in the same order. Duplicates are
    ignored."""
    distinct_orders = set()
    for replica in facts.replicas.final.get(group, ()):
        stored = replica.value[np.isin(replica.value, values)].tolist()
        distinct_orders.add(tuple(dict.fromkeys(stored)))
    return len(distinct_orders) <= 1
