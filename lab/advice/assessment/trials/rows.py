"""Builds one row of the table of `lab assess`, the result of a failure scenario, from the results of its runs."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

import msgspec

from checkers.declarations.claims import Claims
from checkers.history.lab_events import STALLED_METRIC
from checkers.results.fault_row import parse_fault_rows
from checkers.results.reasons import SentenceKind, distinct_sentences, texts_of
from checkers.results.summary import Interval, worst_recovery
from lab.advice.assessment.event_result import (
    INVALID,
    NOT_TRIED,
    PRODUCERS,
    UNKNOWN,
    VALID,
    Judgement,
    Measurement,
    OtherRun,
    Policy,
    Result,
    Row,
    RowVerdict,
)
from lab.advice.assessment.trials.downtime_limit import apply_downtime_limit
from lab.advice.assessment.trials.downtimes import (
    group_outages,
    other_outages,
    times_until_healing,
)
from lab.advice.assessment.trials.operator_steps import (
    count_lost_by_promotion,
    have_producers_waited_for_promotion,
    operator_text,
    promoted_nodes,
)
from lab.advice.assessment.trials.outcomes import (
    clients_that_waited,
    is_fully_decided,
    lasting_faults,
    longest_processor_wait,
    loss_reaches_back,
    lost_count,
    never_recovered,
    proven_missing_count,
    removed_by_limit,
    roll_handover,
)
from lab.advice.assessment.trials.row_notes import row_notes
from lab.advice.assessment.trials.row_reasons import failed_check_clauses, reason_text
from lab.advice.assessment.trials.timeline import build_timeline
from lab.advice.events.event import Event, Victim
from lab.advice.events.evidence import Proof, evidence_of, missing_proof
from lab.advice.events.observed import Observed, observed_from, observed_in
from lab.advice.events.promises import Promised
from lab.advice.events.row_evidence import Evidence
from lab.stages.results.outcome import RECOVERY, Outcome

_RESUMED: Final = "This run is from an earlier, interrupted call; --fresh repeats it."
_RISK_OF_OTHER_RUN: Final = "The early acknowledgements were seen in another run of this event."
_PROMISE_NOT_KEPT: Final = (
    "By the settings, these acknowledgements should have waited, so do not rely on their promise."
)


def examine_evidence(outcome: Outcome, verdict: Mapping[str, Any], evidence: Sequence[Proof]) -> Outcome:
    """Return the outcome of a run with what the lab saw of the cluster at each fault. `verdict` is the content of its
    verdict.json.

    A valid run becomes unknown if it lacks any `evidence` that its event put messages at risk, so that it is repeated
    and never counts as survived.
    """
    outcome = replace(outcome, rto_s=downtime_of_faults(verdict), examined=msgspec.to_builtins(observed_from(verdict)))
    if outcome.verdict != VALID or (no_risk := missing_proof(evidence, outcome)) is None:
        return outcome
    sentences = distinct_sentences([no_risk.text, *outcome.sentences])
    return replace(outcome, verdict=UNKNOWN, passed=False, why=texts_of(sentences), sentences=sentences)


def downtime_of_faults(verdict: Mapping[str, Any]) -> Interval | None:
    """Return the longest outage of sends in a run, without those that belong to no fault."""
    return worst_recovery(fault.rto for fault in parse_fault_rows(verdict["faults"]))


def untried_row(event: Event, reason: str, *, is_applicable: bool = True) -> Row:
    """Return the result of an event that has no run, with the `reason` for that. `is_applicable` is false if the
    cluster cannot have the event at all."""
    return Row(
        event.name,
        event.title,
        NOT_TRIED,
        reason,
        policy=Policy(
            is_applicable=is_applicable,
            gates_only_loss=event.gates_only_loss,
            gates_only_if_named=event.gates_only_if_named,
        ),
    )


def build_row(event: Event, claims: Claims, outcome: Outcome, command: str, downtime_s: float | None) -> Row:
    """Return the result of an event from the outcome of one run. `claims` are what the cluster's settings promise,
    `command` repeats the run, and `downtime_s` is the limit of --downtime, if any."""
    if not outcome.ran:
        row = replace(untried_row(event, outcome.reason), command=command)
        return _mark_breakdown(row, Result.NO_START, outcome) if outcome.refusal else row
    observed = observed_in(outcome)
    lasting = lasting_faults(event, observed.faults)
    row = _measured_row(event, claims, outcome, observed)
    row = replace(
        row,
        command=command,
        measured=replace(row.measured, until_healing_s=times_until_healing(row, observed, lasting)),
    )
    has_failed_over = not any(fault.reaction.failover is False for fault in lasting)
    if outcome.refusal and not lost_count(outcome) and row.measured.stalls and not has_failed_over:
        row = _mark_breakdown(row, Result.NO_FAILOVER, outcome)
    if downtime_s is None:
        return row
    return apply_downtime_limit(event, row, observed.faults, downtime_s)


def _measured_row(event: Event, claims: Claims, outcome: Outcome, observed: Observed) -> Row:
    """Return the verdict and the figures of a run that took place, as the result of its event. Any loss makes it
    invalid, even one that the plan's bounds allow."""
    faults = observed.faults
    lasting = lasting_faults(event, faults)
    waited = clients_that_waited(event, lasting)
    evidence = evidence_of(outcome, observed, claims)
    promised = _judge_promise(event, claims, observed, evidence)
    lost = lost_count(outcome)
    verdict = INVALID if lost else cast(RowVerdict, outcome.verdict)
    is_valid = verdict == VALID
    by_promotion = min(lost, count_lost_by_promotion(outcome, faults, claims))
    return Row(
        event=event.name,
        title=event.title,
        victim=event.victim,
        verdict=verdict,
        reason="" if is_valid else reason_text(outcome),
        notes=tuple(row_notes(event, outcome, observed, claims)),
        remarks=outcome.remarks,
        report=None if outcome.report is None else Path(outcome.report),
        measured=Measurement(
            evidence=evidence,
            acknowledged=outcome.acknowledged,
            lost=None if proven_missing_count(outcome) is None else lost,
            lost_age_s=_oldest_loss_age_s(outcome),
            lost_by_promotion=by_promotion,
            never_handled=outcome.never_handled or 0,
            removed_by_limit=removed_by_limit(outcome),
            reaches_back=loss_reaches_back(outcome, faults),
            causes=tuple(outcome.causes),
            known_losses=outcome.known_losses,
            second_copies=outcome.second_copies,
            redelivered=outcome.redelivered,
            fault_s=max((fault.lasted_s for fault in lasting), default=0.0),
            producers_down_s=outcome.rto_s,
            consumers_down_s=outcome.consumer_rto_s,
            further_outages=tuple(other_outages(event, outcome, observed)),
            groups_down=group_outages(event, observed),
            waited_for_healing=waited,
            stalls=PRODUCERS in waited and event.victim is not Victim.ALL_BROKERS,
            never_recovered=never_recovered(outcome),
            timeline=build_timeline(outcome),
            operator=operator_text(faults, claims, event.operated(claims), by_promotion),
            needs_promotion=bool(promoted_nodes(faults)),
            waited_for_promotion=have_producers_waited_for_promotion(faults),
            handover=None if event.victim is Victim.ALL_BROKERS else roll_handover(faults),
            processor_wait_s=longest_processor_wait(faults).get("s", 0.0),
            overload=" ".join(texts_of(outcome.sentences_of(SentenceKind.OVERLOAD))),
            machine_stalled_s=outcome.check(RECOVERY).figure(STALLED_METRIC) or 0.0,
        ),
        judgement=Judgement(
            findings=failed_check_clauses(outcome),
            is_decided=is_fully_decided(outcome),
            is_promised=promised.holds if is_valid else None,
            promise=promised.why if is_valid else "",
        ),
        policy=Policy(gates_only_loss=event.gates_only_loss, gates_only_if_named=event.gates_only_if_named),
    )


def _judge_promise(event: Event, claims: Claims, observed: Observed, evidence: Evidence | None) -> Promised:
    """Return whether the cluster's settings guarantee to survive an event, and why.

    `claims` are the system's guarantees under those settings. They do not count if the run could not test them, or if
    its `evidence` shows that sends were acknowledged earlier than they allow.
    """
    if observed.unsupported:
        return Promised(False, observed.unsupported)
    promised = event.promised(claims)
    if promised.holds and evidence is not None and evidence.is_risk:
        return Promised(False, _PROMISE_NOT_KEPT)
    return promised


def _oldest_loss_age_s(outcome: Outcome) -> Interval | None:
    """Return the bounds of the oldest lost message's age at the fault; None if it is not known. The causes of the
    losses tell it if the run has found any, and else the run's own estimate does."""
    if not outcome.causes:
        return outcome.rpo_s
    ages_s = [cause.age_s[1] for cause in outcome.causes if cause.age_s]
    return (max(ages_s), max(ages_s)) if ages_s else None


def _mark_breakdown(row: Row, result: Result, outcome: Outcome) -> Row:
    """Return the result as invalid, since the cluster did not start or did not fail over (`result` says which). The
    cause is a mistake that the lab has copied from the user's files, and the reason quotes the server's log line."""
    what = "Not all nodes joined the cluster" if result is Result.NO_START else "No other node took over"
    reason = f"{what}: {outcome.refusal}."
    return replace(
        row,
        verdict=INVALID,
        reason=reason,
        judgement=replace(row.judgement, breakdown=result, is_promised=None, promise=""),
    )


def merge_rows(worst: Row, others: Sequence[Row]) -> Row:
    """Return one result for several runs of an event: that of the `worst` run, with notes about the `others`.

    Another run takes the place of `worst` if it makes the exit code invalid and `worst` does not, as by too long a
    stall in a run that put nothing at risk. It also does if `worst` is valid, and its own stall may exceed --downtime.
    """

    def gravest_first(row: Row) -> tuple[bool, bool]:
        """Return a sort key that puts a failed gate first, and then a doubtful downtime if `worst` is valid."""
        fails_gate = row.result.gate == INVALID
        has_doubtful_downtime = worst.verdict == VALID and row.judgement.may_exceed_downtime
        return not fails_gate, not has_doubtful_downtime

    row, *others = sorted([worst, *others], key=gravest_first)
    row = _carry_over_risk(row, others)
    notes = [*row.notes]
    if row.is_resumed:
        notes.append(_RESUMED)
    differing = [other for other in others if other.verdict != row.verdict]
    notes += [f"Another run of this event was {other.verdict}. {other.reason}".strip() for other in differing]
    other_runs = tuple(OtherRun(other.verdict, other.reason, other.report) for other in others)
    remarks = tuple(dict.fromkeys(remark for run in (row, *others) for remark in run.remarks))
    return replace(row, notes=tuple(dict.fromkeys(notes)), other_runs=other_runs, remarks=remarks)


def _carry_over_risk(row: Row, others: Sequence[Row]) -> Row:
    """Return `row`, the result of a run, marked as at risk and not guaranteed if it is valid but one of the `others`,
    further runs of its event, has acknowledged sends too early. Else return it as it is."""
    risky = next((other for other in others if other.measured.is_at_risk), None)
    if risky is None or row.verdict != VALID or row.measured.is_at_risk:
        return row
    return replace(
        row,
        notes=(*row.notes, _RISK_OF_OTHER_RUN),
        measured=replace(row.measured, evidence=risky.measured.evidence),
        judgement=replace(
            row.judgement,
            is_promised=False,
            promise=_PROMISE_NOT_KEPT if row.judgement.is_promised else row.judgement.promise,
        ),
    )
