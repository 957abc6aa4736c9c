"""For `lab assess`: builds the result of one failure scenario for the user's programs from the verdict of `lab try`.

It demands the same proofs as the runs with the lab's own clients.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from checkers.programs.keys import keys_text
from checkers.programs.result import (
    DEAD_LETTERS,
    RESTARTED,
    STANDBY_CONSUMER,
    UNPROVEN,
    WEAK_ACKNOWLEDGEMENT,
    ProgramFinding,
)
from checkers.results.risk import NOTHING_AT_RISK
from checkers.results.verdict import Severity
from checkers.text.formatting import listed, many
from checkers.text.passwords import masked_text
from lab.advice.assessment.program_result import ProgramResult, ProgramRow
from lab.advice.events.event import Event, Victim
from lab.advice.events.evidence import Gap, NoRisk, missing_proof
from lab.advice.events.observed import Observed, ObservedFault, observed_from
from lab.apps.fault_steps.faults import BACKLOG, LEADER
from lab.apps.program_faults.fault_names import OF_SPARED_NODES
from lab.apps.programs.trial_result import TrialResult
from lab.stages.results.outcome import decode_outcome

_WAITED: Final = "A program went on only when the lab had ended the fault; a longer fault stops it longer."


def program_row(event: Event, trial: TrialResult, downtime_s: float | None) -> ProgramRow:
    """Return what one run of an event (`trial`) did to the user's programs. `downtime_s` is the limit of --downtime.

    The result is at best `UNPROMISED`, which is no loss but no guarantee. Only the run with the lab's own clients tells
    what the cluster guarantees.
    """
    figures = trial.figures
    observed = _observed_faults(trial)
    lost = len(figures.lost) + len(figures.never_handled)
    findings = [finding for finding in trial.findings if not finding.is_about_start]
    stuck = tuple(dict.fromkeys(name for finding in findings for name in finding.stuck))
    reasons = _reasons_not_to_pass(event, trial, findings)

    producer_s = figures.producer_stall_s
    consumers_s = None if stuck else _consumers_down_s(event, trial, observed)
    away_s = min(_consumer_away_s(event, observed), consumers_s or 0.0)
    has_waited = _waited_for_leader(trial, observed)
    is_too_slow = downtime_s is not None and (has_waited or max(producer_s or 0, consumers_s or 0) > downtime_s)

    notes = [*_setup_notes(event, trial, reasons)]
    if has_waited and not stuck:
        notes.append(_WAITED)
    if away_s:
        notes.append(f"The consumers' downtime includes up to {away_s:.1f} s for which the lab kept the consumer down.")
    conditions_worst_first = {
        ProgramResult.LOSS: lost,
        ProgramResult.LONG_DOWNTIME: is_too_slow and not stuck,
        ProgramResult.STUCK: stuck,
        ProgramResult.UNDECIDED: reasons or figures.acknowledged is None,
        ProgramResult.STALL: has_waited,
        ProgramResult.AT_RISK: weak_acknowledgements(trial),
    }
    return ProgramRow(
        result=next((result for result, holds in conditions_worst_first.items() if holds), ProgramResult.UNPROMISED),
        reason=" ".join(map(finding_paragraph, reasons)),
        acknowledged=figures.acknowledged,
        lost=lost if lost or not reasons else None,
        never_handled=len(figures.never_handled),
        stored_twice=figures.stored_twice,
        handled_twice=figures.handled_twice,
        stuck=stuck,
        producer_down_s=producer_s,
        consumers_down_s=consumers_s,
        notes=tuple(notes),
        report=trial.report,
        waited_for_healing=has_waited,
        consumer_away_s=away_s,
    )


def _reasons_not_to_pass(event: Event, trial: TrialResult, findings: Sequence[ProgramFinding]) -> list[str]:
    """Return why a run with the user's programs does not pass: its lost keys and its doubtful `findings`, or else that
    the event put nothing at risk. Empty if it passes."""
    reasons = [finding.text for finding in findings if _leaves_doubt(finding)]
    if lost_keys := trial.figures.lost:
        reasons.insert(0, f"{many(len(lost_keys), 'key is', 'keys are')} missing: {keys_text(lost_keys)}")
    if not reasons and (no_risk := missing_risk_proof(event, trial)) is not None:
        reasons.append(no_risk.text)
    return reasons


def _consumers_down_s(event: Event, trial: TrialResult, observed: Observed) -> float | None:
    """Return the longest stall of the user's consumers. If the first fault only prepared the event, as by freezing a
    consumer to make a backlog, the stall counts from the end of that."""
    first_fault = next(iter(observed.faults), None)
    is_prepared = first_fault is not None and _is_preparation(event, first_fault)
    return trial.figures.stall_after_first_fault_s if is_prepared else trial.figures.stall_s


def _waited_for_leader(trial: TrialResult, observed: Observed) -> bool:
    """Return whether a user's program went on only when the lab had ended a fault of the leader, or of another node
    that the program used."""
    return any(
        _waited_for_healing(fault, is_served=fault_id in trial.figures.served_during)
        for fault_id, fault in observed.faults.items()
        if fault_id in (LEADER, *OF_SPARED_NODES)
    )


def _consumer_away_s(event: Event, observed: Observed) -> float:
    """Return the longest time for which the lab kept a killed consumer down."""
    kills = observed.faults.values()
    return max((fault.lasted_s for fault in kills), default=0.0) if event.victim is Victim.CONSUMER else 0.0


def merge_samples(samples: Sequence[ProgramRow]) -> ProgramRow:
    """Return one result for several runs of an event with the user's programs: that of the worst run, with the longest
    downtimes of all."""
    worst = min(samples, key=lambda row: (list(ProgramResult).index(row.result), -row.longest_down_s))
    slowest_producer = max(samples, key=lambda row: row.producer_down_s or 0.0)
    slowest_consumers = max(samples, key=lambda row: row.consumers_down_s or 0.0)
    decided = [row for row in samples if row.result not in (ProgramResult.NOT_TRIED, ProgramResult.UNDECIDED)]
    return replace(
        worst,
        producer_down_s=slowest_producer.producer_down_s,
        consumers_down_s=slowest_consumers.consumers_down_s,
        consumer_away_s=slowest_consumers.consumer_away_s,
        downtime_samples=max(1, len(decided)),
    )


def _leaves_doubt(finding: ProgramFinding) -> bool:
    """Return whether a finding about the user's programs keeps an event from passing.

    Every finding above the severity of a note does. So does the note that a loss may be hidden because several messages
    have the same key: `lab try` only warns of that, but a result of an assessment cannot pass with a warning.
    """
    return finding.severity is not Severity.NOTE or finding.kind == UNPROVEN


def _setup_notes(event: Event, trial: TrialResult, reasons: Sequence[str]) -> Iterator[str]:
    """Yield sentences about what the lab did to the user's programs beyond the event, and what it did not put at risk.
    Those that are among the `reasons` of the result are not repeated."""
    kinds = (RESTARTED, NOTHING_AT_RISK, STANDBY_CONSUMER, DEAD_LETTERS)
    remarks = (finding.text for finding in trial.findings if finding.kind in kinds)
    yield from (text for text in remarks if text not in reasons)
    if spared := [fault.spec for fault in trial.faults if fault.id in OF_SPARED_NODES]:
        yield f"A program used only a node that did not lead, so the lab went on with {listed(spared)}."
    if trial.faults and _is_preparation(event, trial.faults[0].id):
        yield "The lab froze a consumer to make a backlog, and counts the consumers' downtime from the end of that."


def weak_acknowledgements(trial: TrialResult) -> list[str]:
    """Return a sentence for each way in which a program was seen to acknowledge too early."""
    return [finding.text for finding in trial.findings if finding.kind == WEAK_ACKNOWLEDGEMENT]


def finding_paragraph(text: str) -> str:
    """Return the lines of a finding as one paragraph, without the indented ones, which quote a program's output."""
    lines = (line.removesuffix("; its last lines:") for line in text.split("\n") if line[:1].strip())
    return masked_text(" ".join(line if line.endswith(".") else f"{line}." for line in lines))


def missing_risk_proof(event: Event, trial: TrialResult) -> NoRisk | None:
    """Return why a run with the user's programs does not prove that its event put messages at risk; None if it does.

    The event needs the same evidence as with the lab's own clients. If the reason is an empty queue, the text of the
    run's own finding about that is preferred.
    """
    examined = msgspec.to_builtins(_drop_preparations(event, _observed_faults(trial)))
    outcome = replace(decode_outcome(trial.verdict_json), examined=examined)
    no_risk = missing_proof(event.evidence, outcome)
    if no_risk is None or no_risk.gap is not Gap.EMPTY_QUEUE:
        return no_risk
    texts = (finding.text for finding in trial.findings if finding.kind == NOTHING_AT_RISK)
    return replace(no_risk, text=next(texts, no_risk.text))


def _observed_faults(trial: TrialResult) -> Observed:
    """Return what the lab saw of the cluster at each fault of a run with the user's programs."""
    return observed_from(msgspec.json.decode(trial.verdict_json))


def _drop_preparations(event: Event, observed: Observed) -> Observed:
    """Return the observed faults without those that only prepare the event, such as making a backlog.

    The remaining faults get the cluster's state from before the preparation, since the check that the event put
    messages at risk expects that state.
    """
    before = next((fault.before for fault in observed.faults.values() if fault.before is not None), None)
    faults = {
        fault_id: msgspec.structs.replace(fault, before=before)
        for fault_id, fault in observed.faults.items()
        if not _is_preparation(event, fault_id)
    }
    return msgspec.structs.replace(observed, faults=faults)


def _is_preparation(event: Event, fault_id: str) -> bool:
    """Return whether a fault only prepares the event, as by making a backlog of messages."""
    return fault_id in (BACKLOG, *event.preparations)


def _waited_for_healing(fault: ObservedFault, *, is_served: bool) -> bool:
    """Return whether the user's producer or consumers were not seen to resume before the lab ended a fault.

    If the lab has not watched for that, `is_served` decides: whether a message came in the first half of the fault.
    """
    if fault.reaction.producers is None:
        return not is_served
    return not fault.reaction.producers or fault.reaction.consumers is False


def lacks_only_risk(event: Event, trial: TrialResult) -> bool:
    """Return whether a run with the user's programs is undecided only because its event put nothing at risk, so that a
    repetition may decide it."""
    findings = (finding for finding in trial.findings if not finding.is_about_start)
    doubts = {finding.kind for finding in findings if _leaves_doubt(finding)}
    return doubts <= {NOTHING_AT_RISK} and (bool(doubts) or missing_risk_proof(event, trial) is not None)
