"""Finds what else is wrong with an invalid run if the user expects one of its failures, as with `judge.expect`.

An expected failure has the same consequences as a known defect that causes it, so `unexplained_checks` decides for
both.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.checks.consumers.redeliveries import EXCEEDED
from checkers.checks.service.never_recovered import NEVER_RECOVERED
from checkers.declarations.check_names import CheckCode, is_check_file
from checkers.explanation.defects.damage_traces import damaged_sends
from checkers.explanation.defects.explained_outages import NO_END, VANISHED_TOPIC, long_downtimes, outage_around
from checkers.explanation.defects.fork_traces import FORK_FINDINGS
from checkers.explanation.defects.rollback_traces import ROLLBACK_FINDINGS
from checkers.explanation.defects.term_traces import TABLES_DIFFER
from checkers.explanation.defects.unexplained_checks import Finding, unexplained_checks, violations_of
from checkers.explanation.tolerated_harms import checks_without_final_read, undecided_demands, unknown_safety_checks
from checkers.facts.facts import Facts
from checkers.facts.faults.restarts import FAILED_START
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace, Matches, Recognized
from checkers.results.figure_names import EXCEEDED_LOSS_BOUND, LOSS_FINDINGS
from checkers.results.verdict import Record, Verdict

_ABOUT_TIME: Final = (CheckCode.RECOVERY_TIME, CheckCode.LATENCY, CheckCode.MONITORING_NOTICES)
_HARMS_MESSAGES: Final = (traces.LOST, traces.NEVER_HANDLED, traces.DAMAGED)
_NAMED: Final = Recognized("", (), removes_topic=True)
"""Takes the place of a defect. A route that is missing during a named outage belongs to it."""


def other_failures(facts: Facts, verdict: Verdict, matches: Matches) -> dict[str, tuple[str, ...]]:
    """Return for each finding, failed check and known defect of a run the checks that report more than that harm and
    its consequences. The `undecided_demands` are always among them."""
    undecided = undecided_demands(facts.history, verdict)
    left = {}
    for name, findings in _findings_by_name(verdict).items():
        tolerated = _tolerated_traces(facts, verdict, matches, findings)
        left[name] = unexplained_checks(facts, verdict, tolerated, findings) + _open_safety_checks(verdict, findings)
        left[name] += checks_without_final_read(facts, verdict, tolerated, _hung_groups(verdict, findings))
    for name in sorted({defect.id for _, defects in matches for defect in defects}):
        tolerated = [(trace, found if any(one.id == name for one in found) else ()) for trace, found in matches]
        left[name] = unexplained_checks(facts, verdict, tolerated)
        left[name] += checks_without_final_read(facts, verdict, tolerated)
    return {name: tuple(dict.fromkeys((*checks, *undecided))) for name, checks in left.items()}


def _open_safety_checks(verdict: Verdict, findings: set[Finding]) -> tuple[str, ...]:
    """Return the checks that could not tell whether the data is safe, if the findings do not excuse that: they are
    only about time or redeliveries, or from the user's checks."""
    checks = {check for check, kind in findings if kind != EXCEEDED}
    if not all(check in _ABOUT_TIME or is_check_file(check) for check in checks):
        return ()
    return unknown_safety_checks(verdict)


def _hung_groups(verdict: Verdict, findings: set[Finding]) -> set[str]:
    """Return the groups of which some findings say that they never recovered."""
    records = (record for record in verdict.records if (record.checker, NEVER_RECOVERED) in findings)
    return {one.scope for record in records for one in violations_of(record) if one.type == NEVER_RECOVERED}


def _findings_by_name(verdict: Verdict) -> dict[str, set[Finding]]:
    """Return the findings of a run for which each name stands. `lost` stands for a loss under any finding."""
    by_name: dict[str, set[Finding]] = {}
    for record in verdict.records:
        for kind in dict.fromkeys(violation.type for violation in violations_of(record)):
            is_loss = (record.checker, kind) in LOSS_FINDINGS or record.details.get("only lost writes")
            for name in (record.name, kind, *([traces.LOST] if is_loss else [])):
                by_name.setdefault(name, set()).add((record.checker, kind))
    return by_name


def _tolerated_traces(facts: Facts, verdict: Verdict, matches: Matches, findings: set[Finding]) -> Matches:
    """Return `matches` with defects only for the incidents that some findings report.

    If a known defect has caused one, its other incidents count, too, unless they cost messages.
    """
    named_ids = {id(trace) for trace, _ in matches if _is_reported_by(facts, trace, findings)}
    causes = {defect.id for trace, defects in matches if id(trace) in named_ids for defect in defects}
    tolerated: list[tuple[LossTrace, Sequence[Recognized]]] = []
    for trace, defects in matches:
        if id(trace) in named_ids:
            tolerated.append((trace, [*defects, _NAMED]))
        else:
            is_consequence = trace.outcome not in _HARMS_MESSAGES and any(one.id in causes for one in defects)
            tolerated.append((trace, defects if is_consequence else ()))
    further = [trace for record in verdict.records for trace in _outages_of_findings(facts, record, findings)]
    if _names_loss(facts, findings):  # only the largest losses have a trace
        rows = [*facts.lost.never_read_sends.tolist(), *facts.lost.read_then_lost_sends.tolist()]
        further.append(
            LossTrace(outcome=traces.LOST, cause="", first_sent=0, last_ack=0, messages=len(rows), rows=rows)
        )
    return [*tolerated, *((trace, [_NAMED]) for trace in further)]


def _names_loss(facts: Facts, findings: set[Finding]) -> bool:
    bounds = facts.history.meta.bounds
    is_bounded = bounds.rpo_count is not None or bounds.rpo_s is not None  # `lost_weak` is about other messages
    return bool(findings & LOSS_FINDINGS) or (is_bounded and EXCEEDED_LOSS_BOUND in findings)


def _is_reported_by(facts: Facts, trace: LossTrace, findings: set[Finding]) -> bool:
    """Tell whether an incident is the harm that some findings report."""
    kinds = {kind for _, kind in findings}
    match trace.outcome:
        case traces.LOST:
            is_named_damage = traces.DAMAGED in kinds and set(trace.rows) <= set(damaged_sends(facts))
            return _names_loss(facts, findings) or is_named_damage or (trace.is_topic_gone and VANISHED_TOPIC in kinds)
        case traces.DAMAGED:
            return traces.DAMAGED in kinds
        case traces.FORKED:
            return not kinds.isdisjoint(FORK_FINDINGS)
        case traces.ROLLED_BACK:
            return not kinds.isdisjoint(ROLLBACK_FINDINGS)
        case traces.TERMS_DIFFER:
            return TABLES_DIFFER in kinds
    return trace.outcome != traces.NEVER_HANDLED and trace.cause in kinds


def _outages_of_findings(facts: Facts, record: Record, findings: set[Finding]) -> Iterator[LossTrace]:
    """Yield a trace for each failed start, missing route and long downtime of a check that is among the findings."""
    if (record.checker, "rto-exceeded") in findings:
        for span in long_downtimes(record):
            # A group that never recovers is down at NO_END, which a long downtime does not explain.
            yield _outage("", int(span.begin), int(min(span.end, NO_END - 1)))
    for violation in violations_of(record):
        if (record.checker, violation.type) not in findings or violation.type not in (FAILED_START, "missing-topic"):
            continue
        time = facts.history.time_of(max(violation.ops))
        if violation.type == FAILED_START:
            node = violation.scope
            yield LossTrace(
                outcome=traces.AFTER_CRASH, cause=FAILED_START, first_sent=time, last_ack=time, nodes=(node,)
            )
        else:
            yield _outage(violation.scope, *outage_around(facts, violation.scope, time))


def _outage(group: str, begin: int, end: int) -> LossTrace:
    return LossTrace(outcome=traces.STALLED, cause="", first_sent=begin, last_ack=end, group=group)
