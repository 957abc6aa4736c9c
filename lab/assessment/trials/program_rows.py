"""Makes the programs' row of an event from the verdict of `lab try`, with the proofs that the lab's own runs need."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from checkers.programs.keys import keys_text
from checkers.programs.result import RESTARTED, STANDBY_CONSUMER, UNPROVEN, WEAK_ACKNOWLEDGEMENT, Finding
from checkers.risk import NOTHING_AT_RISK
from checkers.text.formatting import listed, many
from checkers.text.passwords import masked_text
from checkers.verdict import Severity
from lab.assessment.program_result import ProgramResult, ProgramRow
from lab.events import Event, Victim
from lab.events.evidence import Gap, NoRisk, missing_proof
from lab.events.faults import BACKLOG, LEADER
from lab.events.observed import Observed, ObservedFault, observed_from
from lab.finished_runs.outcome import decode_outcome
from lab.programs.fault_names import FURTHER_BACKLOGS, KILLS_AT_WORK, OF_SPARED_NODES
from lab.programs.trial_result import Trial

_WAITED: Final = "A program went on only when the lab had ended the fault; a longer fault stops it longer."


def program_row(event: Event, trial: Trial, downtime_s: float | None) -> ProgramRow:
    """Return the row of one run. Its result is at best `UNPROMISED`, since only the cluster's row tells the promise."""
    figures, observed = trial.figures, _observed(trial)
    findings = [finding for finding in trial.findings if not finding.is_about_start]
    lost = len(figures.lost) + len(figures.never_handled)
    stuck = tuple(dict.fromkeys(name for finding in findings for name in finding.stuck))
    reasons = [finding.text for finding in findings if _leaves_doubt(finding)]
    if figures.lost:
        reasons.insert(0, f"{many(len(figures.lost), 'key is', 'keys are')} missing: {keys_text(figures.lost)}")
    if not reasons and (no_risk := missing_proof_of(event, trial)) is not None:
        reasons.append(no_risk.text)
    is_prepared = any(_is_preparation(event, fault_id) for fault_id in list(observed.faults)[:1])
    producer_s = figures.producer_stall_s
    consumers_s = None if stuck else figures.stall_after_first_fault_s if is_prepared else figures.stall_s
    has_waited = any(
        _has_waited(fault, is_served=fault_id in figures.served_during)
        for fault_id, fault in observed.faults.items()
        if fault_id in (LEADER, *OF_SPARED_NODES)
    )
    is_too_slow = downtime_s is not None and (has_waited or max(producer_s or 0, consumers_s or 0) > downtime_s)
    away_s = min(_consumer_away_s(event, observed), consumers_s or 0.0)
    notes = [*_notes(event, trial, reasons), *([_WAITED] if has_waited and not stuck else [])]
    if away_s:
        notes.append(f"The consumers' downtime includes up to {away_s:.1f} s for which the lab kept the consumer down.")
    conditions = {
        ProgramResult.LOSS: lost,
        ProgramResult.LONG_DOWNTIME: is_too_slow and not stuck,
        ProgramResult.STUCK: stuck,
        ProgramResult.UNDECIDED: reasons or figures.acknowledged is None,
        ProgramResult.STALL: has_waited,
        ProgramResult.AT_RISK: weak_acknowledgements(trial),
    }
    result = next((result for result, holds in conditions.items() if holds), ProgramResult.UNPROMISED)
    return ProgramRow(
        result,
        " ".join(map(as_sentences, reasons)),
        figures.acknowledged,
        lost if lost or not reasons else None,
        len(figures.never_handled),
        figures.stored_twice,
        figures.handled_twice,
        stuck,
        producer_s,
        consumers_s,
        tuple(notes),
        report=trial.report,
        waited_for_healing=has_waited,
        consumer_away_s=away_s,
    )


def _consumer_away_s(event: Event, observed: Observed) -> float:
    """Return the longest time for which the lab kept a killed consumer down."""
    kills = (fault for fault_id, fault in observed.faults.items() if fault_id in KILLS_AT_WORK)
    return max((fault.lasted_s for fault in kills), default=0.0) if event.victim is Victim.CONSUMER else 0.0


def row_of_samples(samples: Sequence[ProgramRow]) -> ProgramRow:
    """Return the row of the worst of several runs, with the longest downtimes of all."""
    worst = min(samples, key=lambda row: (list(ProgramResult).index(row.result), -row.longest_down_s))
    of_producer = max(samples, key=lambda row: row.producer_down_s or 0.0)
    of_consumers = max(samples, key=lambda row: row.consumers_down_s or 0.0)
    decided = [row for row in samples if row.result not in (ProgramResult.NOT_TRIED, ProgramResult.UNDECIDED)]
    return replace(
        worst,
        producer_down_s=of_producer.producer_down_s,
        consumers_down_s=of_consumers.consumers_down_s,
        consumer_away_s=of_consumers.consumer_away_s,
        downtime_samples=max(1, len(decided)),
    )


def _leaves_doubt(finding: Finding) -> bool:
    """With shared keys `lab try` only warns that a loss may be hidden. A row has no colour for that."""
    return finding.severity is not Severity.NOTE or finding.kind == UNPROVEN


def _notes(event: Event, trial: Trial, reasons: Sequence[str]) -> Iterator[str]:
    """Yield what the lab has done beyond the event, and what it has not put at risk."""
    remarks = (
        finding.text for finding in trial.findings if finding.kind in (RESTARTED, NOTHING_AT_RISK, STANDBY_CONSUMER)
    )
    yield from (text for text in remarks if text not in reasons)
    if spared := [fault.spec for fault in trial.faults if fault.id in OF_SPARED_NODES]:
        yield f"A program used only a node that did not lead, so the lab went on with {listed(spared)}."
    if trial.faults and _is_preparation(event, trial.faults[0].id):
        yield "The lab froze a consumer to make a backlog, and counts the consumers' downtime from the end of that."
    if (kills := sum(fault.id in KILLS_AT_WORK for fault in trial.faults)) > 1:
        held = trial.figures.kills_with_messages
        yield f"The lab killed the consumer {kills} times; at {held or 'none'} of them it provably held a message."


def weak_acknowledgements(trial: Trial) -> list[str]:
    """Return a sentence for each way in which a program was seen to acknowledge too early."""
    return [finding.text for finding in trial.findings if finding.kind == WEAK_ACKNOWLEDGEMENT]


def as_sentences(text: str) -> str:
    """Return the lines of a finding as one paragraph, without the indented ones, which quote a program's output."""
    lines = (line.removesuffix("; its last lines:") for line in text.split("\n") if line[:1].strip())
    return masked_text(" ".join(line if line.endswith(".") else f"{line}." for line in lines))


def missing_proof_of(event: Event, trial: Trial) -> NoRisk | None:
    """Return the first proof of the event that a run with programs lacks."""
    examined = msgspec.to_builtins(_without_preparations(event, _observed(trial)))
    no_risk = missing_proof(event.evidence, replace(decode_outcome(trial.verdict_json), examined=examined))
    texts = (finding.text for finding in trial.findings if finding.kind == NOTHING_AT_RISK)
    is_empty = no_risk is not None and no_risk.gap is Gap.EMPTY_QUEUE
    return replace(no_risk, text=next(texts, no_risk.text)) if no_risk and is_empty else no_risk


def _observed(trial: Trial) -> Observed:
    return observed_from(msgspec.json.decode(trial.verdict_json))


def _without_preparations(event: Event, observed: Observed) -> Observed:
    """Return the faults as proofs take them. Those of the event get the state from before their preparation."""
    before = next((fault.before for fault in observed.faults.values() if fault.before is not None), None)
    faults = {
        fault_id: msgspec.structs.replace(fault, before=before)
        for fault_id, fault in observed.faults.items()
        if not _is_preparation(event, fault_id)
    }
    return msgspec.structs.replace(observed, faults=faults)


def _is_preparation(event: Event, fault_id: str) -> bool:
    return fault_id in (BACKLOG, *FURTHER_BACKLOGS, *event.preparations)


def _has_waited(fault: ObservedFault, *, is_served: bool) -> bool:
    """Return whether the producer or the consumers were not seen to be served again while the leader was away.
    ``is_served`` says whether a key came in the first half of the fault, and decides if the lab has not watched."""
    if fault.reaction.producers is None:
        return not is_served
    return not fault.reaction.producers or fault.reaction.consumers is False


def lacks_only_risk(event: Event, trial: Trial) -> bool:
    """Return whether a run is undecided for no other reason than that its event put nothing at risk."""
    findings = (finding for finding in trial.findings if finding.severity is not Severity.VIOLATION)
    doubts = {finding.kind for finding in findings if _leaves_doubt(finding)}
    return doubts <= {NOTHING_AT_RISK} and (bool(doubts) or missing_proof_of(event, trial) is not None)
