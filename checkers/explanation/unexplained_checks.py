"""Finds the failures of a run that its known defects do not explain, so that accepting a defect hides no other."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from checkers.check_names import CheckCode
from checkers.explanation.loss_consequences import LostMessages
from checkers.facts.facts import Facts
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace, Recognized
from checkers.verdict import Record, Severity, Validity, Verdict

Matches = Sequence[tuple[LossTrace, Sequence[Recognized]]]

_OF_SERVICE: Final = (CheckCode.PROGRESS_WITH_QUORUM, CheckCode.RECOVERY_TIME, CheckCode.LATENCY)
_CHECKS_OF_OUTCOME: Final = {
    traces.LOST: (CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.LOSS_PER_FAULT),
    traces.NEVER_HANDLED: (CheckCode.DELIVERY,),
    traces.REDELIVERED: (CheckCode.DELIVERY,),
    traces.NOT_INDEXED: (CheckCode.REPLICAS_AGREE,),
    traces.AFTER_CRASH: (CheckCode.PROCESSES_HEALTHY,),
    traces.UNREACHABLE: _OF_SERVICE,
    traces.STALLED: _OF_SERVICE,
}


def unexplained_checks(facts: Facts, verdict: Verdict, matches: Matches) -> tuple[str, ...]:
    """Return the names of the failed checks that report more than the recognized defects and their consequences.

    ``matches`` has the evidence of each loss, crash and stall, with the defects that it shows.
    """
    recognized = [trace for trace, defects in matches if defects]
    open_outcomes = {trace.outcome for trace, defects in matches if not defects}
    for outcome in (traces.LOST, traces.NEVER_HANDLED):  # only the largest losses have a trace
        missing = sum(cause.messages for cause in verdict.causes if cause.outcome == outcome)
        if missing > sum(trace.messages for trace in recognized if trace.outcome == outcome):
            open_outcomes.add(outcome)
    open_checks = _checks_of(open_outcomes)
    explained = _checks_of({trace.outcome for trace in recognized}) - open_checks
    if any(trace.is_topic_gone or trace.crash is not None for trace in recognized):
        explained.update(_OF_SERVICE)
    lost = LostMessages(facts)
    failed = [one for one in verdict.records if one.valid is Validity.INVALID and one.checker not in explained]
    return tuple(one.name for one in failed if one.checker in open_checks or not _is_about_loss(one, lost))


def _checks_of(outcomes: set[str]) -> set[str]:
    checks: set[str] = set()
    for outcome in outcomes:
        checks.update(_CHECKS_OF_OUTCOME.get(outcome, ()))
    return checks


def _is_about_loss(record: Record, lost: LostMessages) -> bool:
    kinds = {anomaly.type for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION}
    return bool(kinds) and all(lost.covers(record, kind) for kind in kinds)
