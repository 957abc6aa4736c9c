"""Finds the failures of a run that its known defects do not explain, so that accepting a defect hides no other."""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from checkers.checks.consumers.redeliveries import EXCEEDED
from checkers.checks.replication.impossible_acknowledgements import IMPOSSIBLE_ACK
from checkers.declarations.check_names import CheckCode
from checkers.explanation.consumer_explanations import EXPLAINED_FINDINGS
from checkers.explanation.defects.affected_servers import AffectedServers
from checkers.explanation.defects.damage_traces import damaged_name, damaged_sends
from checkers.explanation.defects.explained_outages import ExplainedOutages
from checkers.explanation.defects.offset_shifts import OffsetShifts, are_skipped_after_shift
from checkers.explanation.defects.regression_traces import REGRESSION_FINDINGS
from checkers.explanation.defects.rollback_traces import ROLLBACK_FINDINGS
from checkers.explanation.losses.loss_consequences import LostMessages, places_of_sends, skips_only
from checkers.facts.facts import Facts
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace, Matches
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Anomaly, Record, Severity, Validity, Verdict

_AVAILABILITY_CHECKS: Final = (CheckCode.PROGRESS_WITH_QUORUM, CheckCode.RECOVERY_TIME)
_CHECK_OF_OUTCOME: Final = {
    traces.LOST: CheckCode.ACKNOWLEDGED_SURVIVE,
    traces.DAMAGED: CheckCode.ACKNOWLEDGED_SURVIVE,
    traces.NEVER_HANDLED: CheckCode.DELIVERY,
    traces.REDELIVERED: CheckCode.DELIVERY,
    traces.NOT_INDEXED: CheckCode.REPLICAS_AGREE,
    traces.ROLLED_BACK: CheckCode.NO_DIRTY_READS,
}
_FINDINGS_OF_OUTCOME: Final[Mapping[str, tuple[str, ...]]] = {
    traces.LOST: ("lost", "vanished", "stranded"),
    traces.NEVER_HANDLED: EXPLAINED_FINDINGS,
    traces.REDELIVERED: (EXCEEDED,),
}
_LISTED_BY_PAIR_OF_LOGS: Final = "prefix-violation"
"""Its count is that of records, for all of which one listed finding stands."""

Finding = tuple[str, str]
"""The code of a check, and a type of its violations."""


def unexplained_checks(
    facts: Facts, verdict: Verdict, matches: Matches, named: Collection[Finding] = ()
) -> tuple[str, ...]:
    """Return the names of the failed checks that report more than known defects of the broker explain.

    `matches` pairs the evidence of each loss, crash and outage with the known defects that it shows. The `named`
    findings need no explanation.
    """
    consequences = _consequences_of_defects(facts, verdict, matches)
    for record in verdict.records:
        of_name = (one for one in violations_of(record) if (record.checker, one.type) in named)
        consequences.harmed_values.update(value for violation in of_name for value in violation.values)
    failed = (record for record in verdict.records if record.valid is Validity.INVALID)
    return tuple(record.name for record in failed if not consequences.explain(record, named))


def violations_of(record: Record) -> list[Anomaly]:
    """Return the listed findings that make a check fail."""
    return [anomaly for anomaly in record.anomalies if anomaly.severity is Severity.VIOLATION]


def unlisted_findings(record: Record) -> set[str]:
    """Return the types of violations of which a check has counted more than it lists."""
    listed = Counter(anomaly.type for anomaly in violations_of(record))
    found = {reason.finding for reason in record.typed_reasons if reason.kind is ReasonKind.VIOLATION}
    return {finding for finding in found - {_LISTED_BY_PAIR_OF_LOGS} if record.counts.get(finding, 0) > listed[finding]}


def _consequences_of_defects(facts: Facts, verdict: Verdict, matches: Matches) -> _DefectConsequences:
    """Return an object that tells which violations of a run follow from known defects of the broker.

    `matches` pairs the evidence of each incident (trace) with the defects that fit it. A kind of harm (outcome), such
    as "lost", stays unexplained if an incident fits no defect, or if it hit more messages than the defects account for.
    """
    matches = _with_skips_after_losses(facts, matches)
    explained_traces = [trace for trace, defects in matches if defects]
    unexplained = {trace.outcome for trace, defects in matches if not defects}
    partly_explained = _partly_unexplained_outcomes(facts, verdict, explained_traces)
    return _DefectConsequences(
        facts,
        explained_traces,
        unexplained | partly_explained,
        OffsetShifts(facts, matches),
        ExplainedOutages(facts, matches),
    )


def _with_skips_after_losses(facts: Facts, matches: Matches) -> Matches:
    """Give the defects of a loss also to unhandled messages that got the positions of the lost ones, which their
    consumers had passed already, or that consumers skipped because the loss had shortened their queue."""
    losses = [(trace, defects) for trace, defects in matches if defects and trace.outcome == traces.LOST]
    if not losses or not facts.history.meta.abilities.has_positions:
        return matches
    rows = [row for trace, _ in losses for row in trace.rows]
    lost_places = places_of_sends(facts, [*rows, *facts.lost.weak.tolist()])

    def follows(trace: LossTrace) -> bool:
        if trace.outcome != traces.NEVER_HANDLED:
            return False
        return places_of_sends(facts, trace.rows) <= lost_places or are_skipped_after_shift(facts, trace, losses)

    return [(trace, defects or (losses[0][1] if follows(trace) else ())) for trace, defects in matches]


def _partly_unexplained_outcomes(facts: Facts, verdict: Verdict, recognized: Sequence[LossTrace]) -> set[str]:
    """Return the kinds of harm (lost, never handled, damaged) that hit more messages than known defects explain.

    `recognized` has the evidence (traces) of the incidents that match a defect. Only the largest losses have a trace.
    """
    outcomes: set[str] = set()
    for outcome in (traces.LOST, traces.NEVER_HANDLED):
        affected_count = sum(cause.messages for cause in verdict.causes if cause.outcome == outcome)
        explained_count = sum(trace.messages for trace in recognized if trace.outcome == outcome)
        if affected_count > explained_count:
            outcomes.add(outcome)
    if set(damaged_sends(facts)) - _damaged_rows(recognized):
        outcomes.add(traces.DAMAGED)
    return outcomes


def _finding_types(recognized: Sequence[LossTrace]) -> set[str]:
    """Return the types of finding, such as "lost", that follow from the incidents `recognized` as known defects."""
    return {finding for trace in recognized for finding in _FINDINGS_OF_OUTCOME.get(trace.outcome, ())}


def _damaged_rows(recognized: Sequence[LossTrace]) -> set[int]:
    """Return the rows of the sends whose damaged bodies a known defect explains."""
    return set[int]().union(*(trace.rows for trace in recognized if trace.outcome == traces.DAMAGED))


def _values_with_outcome(facts: Facts, recognized: Sequence[LossTrace], outcome: str) -> set[str]:
    """Return the messages of those incidents `recognized` as known defects that have this outcome."""
    rows = (row for trace in recognized if trace.outcome == outcome for row in trace.rows)
    return {facts.history.values[facts.history.sends.value[row]] for row in rows}


class _DefectConsequences:
    """The findings that follow from the ``recognized`` traces. Of each of the ``unexplained_outcomes``, the run also
    has a trace without a defect."""

    def __init__(
        self,
        facts: Facts,
        recognized: Sequence[LossTrace],
        unexplained_outcomes: set[str],
        shifts: OffsetShifts,
        outages: ExplainedOutages,
    ) -> None:
        """Build the lookups with which `explain` attributes violations to known defects of the broker.

        `recognized` has the evidence of the incidents that match a defect. `unexplained_outcomes` are the kinds of
        harm, such as "lost", that defects do not fully explain.
        """
        self._shifts = shifts  # where and when defects moved messages to new offsets
        self._lost = LostMessages(facts) if any(trace.outcome != traces.STALLED for trace in recognized) else None
        unindexed_rows = [row for trace in recognized if trace.outcome == traces.NOT_INDEXED for row in trace.rows]
        self._unindexed_places = places_of_sends(facts, unindexed_rows)
        self._unindexed_values = _values_with_outcome(facts, recognized, traces.NOT_INDEXED)
        self._skipped_values = _values_with_outcome(facts, recognized, traces.NEVER_HANDLED)
        self._rolled_back_values = _values_with_outcome(facts, recognized, traces.ROLLED_BACK)
        self._lone_values = _values_with_outcome(facts, recognized, traces.ACKNOWLEDGED_ALONE)
        # Several checks may report the same messages.
        self.harmed_values = {damaged_name(facts, row) for row in _damaged_rows(recognized)}
        self._affected_servers = AffectedServers(facts, recognized)
        self._explained_findings = _finding_types(recognized)
        self._outages = outages
        # (type of finding, event indices, group) for each wrong route, since one answer lists several groups. The
        # group is empty for each time that a node went back on a commit, a term or a vote.
        self._regressions = {(one.cause, one.regression.events, one.group) for one in recognized if one.regression}
        self._unexplained_checks = {_CHECK_OF_OUTCOME.get(outcome) for outcome in unexplained_outcomes}

    def explain(self, record: Record, named: Collection[Finding]) -> bool:
        """Return whether each violation of a failed check is `named`, or explained by known defects."""
        check = record.checker
        violations = [one for one in violations_of(record) if (check, one.type) not in named]
        unlisted = [finding for finding in unlisted_findings(record) if (check, finding) not in named]
        if violations_of(record) and not violations and not unlisted:
            return True
        if check in _AVAILABILITY_CHECKS:
            return self._outages.explain(record)
        if check in self._unexplained_checks or not violations:
            return False
        if check == CheckCode.LOSS_PER_FAULT and not self._may_explain_loss_limits(record):
            return False
        if not all(self._explains_all_of(check, finding) for finding in unlisted):
            return False
        return all(self._is_explained(check, violation) for violation in violations)

    def _may_explain_loss_limits(self, record: Record) -> bool:
        """Tell whether every loss of the run is explained, and no limit on it is undecided. A limit of 0 then says
        nothing more. It may be all that reports a loss, since a plan can remove the other checks."""
        is_decided = all(one.severity is not Severity.UNDECIDED for one in record.anomalies)
        is_partly_unexplained = CheckCode.ACKNOWLEDGED_SURVIVE in self._unexplained_checks
        return is_decided and "lost" in self._explained_findings and not is_partly_unexplained

    def _explains_all_of(self, check: str, finding: str) -> bool:
        """Tell whether the recognized traces account for all messages with this type of finding."""
        return finding in self._explained_findings and check in _CHECK_OF_OUTCOME.values()

    def _is_explained(self, check: str, violation: Anomaly) -> bool:
        """Tell whether a known defect explains a violation: by its type, its messages, its offsets or its servers."""
        if violation.type in REGRESSION_FINDINGS:  # a node went back on a commit, a term or a vote
            return (violation.type, violation.ops, "") in self._regressions
        is_overtaking = (check, violation.type) == (CheckCode.FIRST_IN_FIRST_OUT, "order")
        return (
            self._explains_all_of(check, violation.type)
            or (violation.type, violation.ops, violation.scope) in self._regressions
            or self._outages.explain_missing_route(violation)
            or (self._lost is not None and self._lost.covers(violation))
            or (is_overtaking and not self._skipped_values.isdisjoint(violation.values[:1]))  # the overtaken message
            or (violation.type in ROLLBACK_FINDINGS and not self._rolled_back_values.isdisjoint(violation.values))
            or (violation.type == IMPOSSIBLE_ACK and not self._lone_values.isdisjoint(violation.values))
            or skips_only(violation, self._unindexed_places)
            or (violation.type == "lost-write" and not self._unindexed_values.isdisjoint(violation.values))
            or (bool(violation.values) and self.harmed_values.issuperset(violation.values))
            or self._shifts.explain(check, violation)
            or self._affected_servers.explain(check, violation)
        )
