"""Makes the programs' row of an event from the result of `lab try`, with the proofs that the lab's own runs need."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from checkers.reasons import Sentence, SentenceKind
from checkers.risk import NOTHING_AT_RISK, RiskGap
from checkers.summary import RecoveryState
from checkers.text.formatting import listed, many
from checkers.text.passwords import masked_text
from checkers.verdict import Severity
from lab.assessment.program_result import ProgramResult, ProgramRow
from lab.background.trial import RESTARTED, WEAK_ACKNOWLEDGEMENT, Trial
from lab.events import Event
from lab.events.evidence import NoRisk, missing_proof
from lab.events.faults import BACKLOG, CONSUMER, LEADER
from lab.events.observed import Observed, ObservedFault, Reaction, Service
from lab.plans.fault_tables import SERVING
from lab.programs.application_history import Finding
from lab.programs.loss_explanation import FaultTimes, keys_text
from lab.programs.own_nodes import OF_SPARED_NODES
from lab.programs.standstill import LATE_OUTPUT_NS, end_of, longest_silence_s
from lab.programs.trial_faults import UNPROVEN
from lab.stored.outcome import Outcome

_WAITED: Final = "A program went on only when the lab had ended the fault; a longer fault stops it longer."


def program_row(event: Event, trial: Trial, downtime_s: float | None) -> ProgramRow:
    """Return the row of one run. Its result is at best `UNPROMISED`, since only the cluster's row tells the promise."""
    tally, findings = trial.tally, [finding for finding in trial.findings if finding is not trial.tally.start_finding]
    lost = len(tally.lost) + len(tally.never_handled)
    stuck = tuple(dict.fromkeys(name for finding in findings for name in finding.stuck))
    reasons = [f"{many(len(tally.lost), 'key is', 'keys are')} missing: {keys_text(tally.lost)}"] if tally.lost else []
    reasons += [finding.text for finding in findings if _leaves_doubt(finding)]
    if not reasons and (no_risk := missing_proof_of(event, trial)) is not None:
        reasons.append(no_risk.text)
    producer_s = None if trial.producer in stuck else _longest_silence_s(event, trial, handled=False)
    consumers_s = None if stuck else _longest_silence_s(event, trial, handled=True)
    has_waited = any(_has_waited(fault, trial) for fault in trial.faults if fault.id in (LEADER, *OF_SPARED_NODES))
    is_too_slow = downtime_s is not None and (has_waited or max(producer_s or 0, consumers_s or 0) > downtime_s)
    conditions = {
        ProgramResult.LOSS: lost,
        ProgramResult.LONG_DOWNTIME: is_too_slow and not stuck,
        ProgramResult.STUCK: stuck,
        ProgramResult.UNDECIDED: reasons or tally.acknowledged is None,
        ProgramResult.STALL: has_waited,
        ProgramResult.AT_RISK: weak_acknowledgements(trial),
    }
    result = next((result for result, holds in conditions.items() if holds), ProgramResult.UNPROMISED)
    return ProgramRow(
        result,
        " ".join(map(as_sentences, reasons)),
        tally.acknowledged,
        lost if lost or not reasons else None,
        len(tally.never_handled),
        tally.stored_twice,
        tally.handled_twice,
        stuck,
        producer_s,
        consumers_s,
        (*_notes(event, trial, reasons), *([_WAITED] if has_waited and not stuck else [])),
        report=trial.report,
    )


def _leaves_doubt(finding: Finding) -> bool:
    """With shared keys `lab try` only warns that a loss may be hidden. A row has no colour for that."""
    return finding.severity is not Severity.NOTE or finding.kind == UNPROVEN


def _notes(event: Event, trial: Trial, reasons: Sequence[str]) -> Iterator[str]:
    """Yield what the lab has done beyond the event, and what it has not put at risk."""
    remarks = (finding.text for finding in trial.findings if finding.kind in (RESTARTED, NOTHING_AT_RISK))
    yield from (text for text in remarks if text not in reasons)
    if spared := [fault.spec for fault in trial.faults if fault.id in OF_SPARED_NODES]:
        yield f"A program used only a node that did not lead, so the lab went on with {listed(spared)}."
    if trial.faults and _is_preparation(event, trial.faults[0]):
        yield "The lab froze a consumer to make a backlog, and counts the consumers' downtime from the end of that."


def weak_acknowledgements(trial: Trial) -> list[str]:
    """Return a sentence for each way in which a program was seen to acknowledge too early."""
    return [finding.text for finding in trial.findings if finding.kind == WEAK_ACKNOWLEDGEMENT]


def as_sentences(text: str) -> str:
    """Return the lines of a finding as one paragraph, without the indented ones, which quote a program's output."""
    lines = (line.removesuffix("; its last lines:") for line in text.split("\n") if line[:1].strip())
    return masked_text(" ".join(line if line.endswith(".") else f"{line}." for line in lines))


def missing_proof_of(event: Event, trial: Trial) -> NoRisk | None:
    """Return the first proof of the event that a run with programs lacks."""
    risks = (finding for finding in trial.findings if finding.kind == NOTHING_AT_RISK)
    kills = [fault for fault in trial.faults if fault.id == CONSUMER]
    outcome = Outcome(
        # A program does not print what it holds, so a message counts as held if it waited for the killed consumer.
        redelivered=sum(trial.tally.gaps.get(kill.id, RiskGap.IDLE_CONSUMER) is None for kill in kills),
        sentences=tuple(Sentence(SentenceKind.NO_RISK, finding.text) for finding in risks),
        examined=msgspec.to_builtins(Observed(faults=dict(_observed_faults(event, trial)))),
    )
    return missing_proof(event.evidence, outcome)


def _observed_faults(event: Event, trial: Trial) -> Iterator[tuple[str, ObservedFault]]:
    """Yield the faults as proofs take them. The first of the event gets the state from before its preparation."""
    before = next((fault.seen["service"] for fault in trial.faults if "service" in fault.seen), None)
    for fault in (fault for fault in trial.faults if not _is_preparation(event, fault)):
        silence_s = longest_silence_s(trial.acknowledged_ns, fault.at_ns, end_of(fault)) or 0.0
        observed = ObservedFault(
            lasted_s=(end_of(fault) - fault.at_ns) / 1e9,
            no_risk=trial.tally.gaps.get(fault.id),
            before=msgspec.convert(before, Service | None),
            reaction=msgspec.convert(fault.seen.get("reaction", {}), Reaction),
            producers=RecoveryState.RECOVERED if silence_s > SERVING.s else RecoveryState.NONE_VISIBLE,
        )
        yield fault.id, observed


def _is_preparation(event: Event, fault: FaultTimes) -> bool:
    return fault.id in (BACKLOG, *event.preparations)


def _longest_silence_s(event: Event, trial: Trial, *, handled: bool) -> float | None:
    """Return the longest time between two keys since the event began. The consumers' begins when the lab has let them
    go on, if it has frozen them to make a backlog."""
    if not trial.faults:
        return None
    since_ns, times_ns = trial.faults[0].at_ns, trial.handled_ns if handled else trial.acknowledged_ns
    if handled and times_ns and _is_preparation(event, trial.faults[0]):
        since_ns = end_of(trial.faults[0])
        times_ns = [since_ns, *(t_ns for t_ns in times_ns if t_ns > since_ns)]
    return longest_silence_s(times_ns, since_ns, trial.acknowledged_ns[-1])


def _has_waited(fault: FaultTimes, trial: Trial) -> bool:
    """Return whether the producer or the consumers were not seen to be served again while the leader was away."""
    if "producers" in (reaction := fault.seen.get("reaction", {})):
        return not reaction["producers"] or reaction.get("consumers") is False
    return not any(
        fault.at_ns + LATE_OUTPUT_NS < t_ns < (fault.at_ns + end_of(fault)) / 2 for t_ns in trial.acknowledged_ns
    )


def lacks_only_risk(event: Event, trial: Trial) -> bool:
    """Return whether a run is undecided for no other reason than that its event put nothing at risk."""
    findings = (finding for finding in trial.findings if finding.severity is not Severity.VIOLATION)
    doubts = {finding.kind for finding in findings if _leaves_doubt(finding)}
    return doubts <= {NOTHING_AT_RISK} and (bool(doubts) or missing_proof_of(event, trial) is not None)
