"""Makes the row of an event from the outcome of its run."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

import msgspec

from checkers.check_descriptions import meaning_of
from checkers.claims import Claims
from checkers.explanation.consumer_explanations import BY_LIMIT
from checkers.facts.processor_waits import processor_wait_text
from checkers.reasons import Sentence, SentenceKind, distinct_sentences, texts_of
from checkers.summary import RecoveryState
from checkers.text.formatting import first_clause, many
from lab.assessment.result import (
    CONSUMERS,
    INVALID,
    NOT_TRIED,
    PRODUCERS,
    REACHES_BACK,
    UNKNOWN,
    VALID,
    OtherRun,
    Result,
    Row,
    RowVerdict,
)
from lab.assessment.trials.downtime_limit import judged_by_limit
from lab.assessment.trials.operator_steps import lost_by_promotion, operator_text, promoted_in
from lab.assessment.trials.standstills import (
    consumers_standstill,
    groups_down,
    producers_standstill,
    standstill_notes,
    times_until_healing,
)
from lab.assessment.trials.timeline import timeline_of
from lab.events import Event, Victim
from lab.events.evidence import Proof, evidence_of, missing_proof
from lab.events.faults import OPERATOR
from lab.events.observed import Observed, ObservedFault, observed_from, observed_in
from lab.events.promises import Promised
from lab.findings.forecast import Failure
from lab.finished_runs.outcome import Outcome
from nemesis.restarting import Handover

REASONS: Final = 3
"""So many sentences of a verdict are shown in its row."""
NEARLY_ALL: Final = 0.9
_ASIDES: Final = (
    SentenceKind.CONSEQUENCES,
    SentenceKind.REDELIVERIES,
    SentenceKind.CPU_WAIT,
    SentenceKind.OVERLOAD,
    SentenceKind.WINDOW,
    SentenceKind.STANDSTILL,
)
"""The sentences of a verdict that only repeat a figure of the row, or name further checks that a loss has failed."""
_BESIDE_A_LOSS: Final = (SentenceKind.DRAWBACK, SentenceKind.WEAKER_ANSWERS, SentenceKind.UNDECIDED_CHECKS)
"""The sentences that would only distract from a proven loss."""
_BOUND_IGNORED: Final = (
    "The plan's bound never_handled lets `lab run` pass with this loss. An assessment counts every loss, unless "
    "--accept names its event."
)
_RESUMED: Final = "This run is from an earlier, interrupted call; --fresh repeats it."
_RISK_OF_OTHER_RUN: Final = "The early acknowledgements were seen in another run of this event."
_PROMISE_NOT_KEPT: Final = (
    "By the settings, these acknowledgements should have waited, so do not rely on their promise."
)
_HANDOVERS: Final = {
    Handover.NONE: "Leaders came last.",
    Handover.DONE: (
        "Leaders came last, and the lab moved the leadership to another node before it stopped them. The result does "
        "not hold for a stop signal alone."
    ),
    Handover.DRAINED: "Leaders came last. The result does not hold for a plain SIGTERM.",
    Handover.IMPOSSIBLE: (
        "Masters came first, since they lead also when they return empty, and the lab created the topic again. In the "
        "other order the old messages stay on the slaves, from where only an operator can get them back."
    ),
    Handover.FAILED: "Leaders came last, after a request to hand over the leadership, which failed at least once.",
}

Faults = Mapping[str, ObservedFault]


def with_evidence(outcome: Outcome, verdict: Mapping[str, Any], evidence: Sequence[Proof]) -> Outcome:
    """Return the outcome with what its faults saw of the cluster, by the content of its verdict.json.

    A valid run becomes unknown if its event put nothing at risk, so that it is repeated and never counts as survived.
    """
    outcome = replace(outcome, examined=msgspec.to_builtins(observed_from(verdict)))
    if outcome.verdict != VALID or (no_risk := missing_proof(evidence, outcome)) is None:
        return outcome
    sentences = distinct_sentences([no_risk.text, *outcome.sentences])
    return replace(outcome, verdict=UNKNOWN, passed=False, why=texts_of(sentences), sentences=sentences)


def untried_row(event: Event, reason: str, *, is_applicable: bool = True) -> Row:
    """Return the row of an event without a run."""
    return Row(
        event.name,
        event.title,
        NOT_TRIED,
        reason,
        is_applicable=is_applicable,
        gates_only_loss=event.gates_only_loss,
        gates_only_if_named=event.gates_only_if_named,
    )


def lost_in(outcome: Outcome) -> int:
    """Return how many acknowledged messages are gone or were never handled."""
    return (_proven_lost(outcome) or 0) + (outcome.never_handled or 0)


def _proven_lost(outcome: Outcome) -> int | None:
    """Return how many messages are gone. A run that lacks some and is unknown has a broken history."""
    return None if outcome.lost and outcome.verdict == UNKNOWN else outcome.lost


def removed_by_limit(outcome: Outcome) -> int:
    """Return how many messages a limit of the topic has removed before a consumer handled them, or may have."""
    return sum(cause.messages for cause in outcome.causes if cause.name in BY_LIMIT)


def may_hide_loss(outcome: Outcome) -> bool:
    """Return whether the check for lost messages was undecided, as it may be beside another check that fails."""
    return bool(outcome.undecided) or "acknowledged-survive" in outcome.undecided_checks


def _is_decided(outcome: Outcome) -> bool:
    return not (outcome.verdict == UNKNOWN or outcome.lost is None or outcome.undecided or outcome.undecided_checks)


def never_recovered(outcome: Outcome) -> bool:
    """Return whether the cluster did not serve again, although every fault was healed."""
    return outcome.verdict == INVALID and observed_in(outcome).never_recovered


def needs_advice(outcome: Outcome) -> bool:
    """Return whether a run has cost messages. A cluster that does not recover gives none of its messages back."""
    return bool(lost_in(outcome)) or never_recovered(outcome)


def row_of(event: Event, claims: Claims, outcome: Outcome, command: str, downtime_s: float | None) -> Row:
    """Return the row of an event's run with a cluster that has these claims. `downtime_s` is the allowed stall."""
    if not outcome.ran:
        row = replace(untried_row(event, outcome.reason), command=command)
        return _broken_down(row, Result.NO_START, outcome) if outcome.refusal else row
    observed = observed_in(outcome)
    faults, lasting = observed.faults, _lasting(event, observed.faults)
    waited = _waited_for_healing(event, lasting)
    promised = Promised(False, observed.unsupported) if observed.unsupported else event.promised(claims)
    evidence = evidence_of(outcome, observed, claims)
    if promised.holds and evidence is not None and evidence.is_risk:
        promised = Promised(False, _PROMISE_NOT_KEPT)
    lost = lost_in(outcome)
    verdict = INVALID if lost else cast(RowVerdict, outcome.verdict)
    is_valid = verdict == VALID
    ages = [cause.age_s[1] for cause in outcome.causes if cause.age_s]
    by_promotion = min(lost, lost_by_promotion(outcome, faults, claims))
    row = Row(
        event.name,
        event.title,
        verdict,
        reason="" if is_valid else reason_of(outcome),
        acknowledged=outcome.acknowledged,
        lost=None if _proven_lost(outcome) is None else lost,
        lost_age_s=(max(ages), max(ages)) if ages else None if outcome.causes else outcome.rpo_s,
        second_copies=outcome.second_copies,
        redelivered=outcome.redelivered,
        producers_down_s=producers_standstill(event, outcome),
        consumers_down_s=consumers_standstill(outcome, observed),
        waited_for_healing=waited,
        is_promised=promised.holds if is_valid else None,
        promise=promised.why if is_valid else "",
        operator=operator_text(faults, claims, event.operated(claims), by_promotion),
        lost_by_promotion=by_promotion,
        groups_down=groups_down(event, observed),
        notes=tuple(_notes(event, outcome, observed, claims)),
        report=None if outcome.report is None else Path(outcome.report),
        command=command,
        never_recovered=never_recovered(outcome),
        processor_wait_s=_longest_processor_wait(faults).get("s", 0.0),
        findings=findings_of(outcome),
        never_handled=outcome.never_handled or 0,
        removed_by_limit=removed_by_limit(outcome),
        known_losses=outcome.known_losses,
        is_decided=_is_decided(outcome),
        needs_promotion=bool(promoted_in(faults)),
        reaches_back=_reaches_back(outcome, faults),
        stalls=PRODUCERS in waited and event.victim is not Victim.ALL_BROKERS,
        handover=None if event.victim is Victim.ALL_BROKERS else _handover(faults),
        overload=" ".join(texts_of(outcome.sentences_of(SentenceKind.OVERLOAD))),
        timeline=timeline_of(outcome),
        evidence=evidence,
        causes=tuple(outcome.causes),
        victim=event.victim,
        gates_only_loss=event.gates_only_loss,
        gates_only_if_named=event.gates_only_if_named,
        fault_s=max((fault.lasted_s for fault in lasting), default=0.0),
    )
    row = replace(row, until_healing_s=times_until_healing(row, observed, lasting))
    if outcome.refusal and not lost and row.stalls and any(fault.reaction.failover is False for fault in lasting):
        row = _broken_down(row, Result.NO_FAILOVER, outcome)
    return row if downtime_s is None or event.is_long else judged_by_limit(row, faults.values(), downtime_s)


def _broken_down(row: Row, result: Result, outcome: Outcome) -> Row:
    """Return the row of a cluster that has failed by a mistake which the lab has copied from the user's files."""
    what = "Not all nodes joined the cluster" if result is Result.NO_START else "No other node took over"
    reason = f"{what}: {outcome.refusal}."
    return replace(row, verdict=INVALID, breakdown=result, reason=reason, is_promised=None, promise="")


def row_of_runs(chosen: Row, others: Sequence[Row]) -> Row:
    """Return the row of an event from that of its `worst_run` and those of its other runs, which it names.

    One of those takes its place if only that fails the gate, as by a stall in a run that put nothing at risk, or if
    only its stall may exceed --downtime.
    A row without a loss has the evidence of any run that has acknowledged too early.
    """

    def mildness(each: Row) -> tuple[bool, bool]:
        return each.result.gate != INVALID, not (chosen.verdict == VALID and each.may_exceed_downtime)

    row, *others = sorted([chosen, *others], key=mildness)
    if row.verdict == VALID and not row.is_at_risk and (risky := [other for other in others if other.is_at_risk]):
        promise, notes_of_risk = _PROMISE_NOT_KEPT if row.is_promised else row.promise, (*row.notes, _RISK_OF_OTHER_RUN)
        row = replace(row, evidence=risky[0].evidence, is_promised=False, promise=promise, notes=notes_of_risk)
    notes = [*row.notes, *([_RESUMED] if row.is_resumed else [])]
    differing = (other for other in others if other.verdict != row.verdict)
    notes += (f"Another run of this event was {other.verdict}. {other.reason}".strip() for other in differing)
    other_runs = tuple(OtherRun(other.verdict, other.reason, other.report) for other in others)
    return replace(row, notes=tuple(dict.fromkeys(notes)), other_runs=other_runs)


def reason_of(outcome: Outcome) -> str:
    """Return the first sentences of a verdict, without those that repeat the row's figures, and its known defects."""
    defects = texts_of(outcome.sentences_of(SentenceKind.KNOWN_DEFECT))
    return " ".join([_story_of(outcome), *defects])


def _story_of(outcome: Outcome) -> str:
    left_out = (*_ASIDES, SentenceKind.KNOWN_DEFECT)
    sentences = [sentence for sentence in outcome.sentences if sentence.kind not in left_out]
    causes = [sentence for sentence in sentences[1:] if sentence.kind not in _BESIDE_A_LOSS]
    if not lost_in(outcome) or not causes or sentences[0].kind is SentenceKind.ODD_SETTING:
        return _paragraph(texts_of(_with_findings(sentences, outcome)))
    first, *further = _with_findings(causes, outcome)
    shared_causes = [one.text for one in further[REASONS - 1 :] if one.kind is SentenceKind.SHARED_CAUSE]
    return " ".join([_paragraph([first.standalone or first.text, *texts_of(further)]), *shared_causes])


def findings_of(outcome: Outcome) -> tuple[str, ...]:
    """Return in plain words what the failed checks of a verdict found, for readers who do not know their names."""
    lines = [sentence for sentence in outcome.sentences if sentence.finding and outcome.verdict == INVALID]
    meanings = (meaning_of(line.check, line.finding) or f"The check {line.check} failed" for line in lines)
    return tuple(dict.fromkeys(map(first_clause, meanings)))[:REASONS]


def _with_findings(reasons: Sequence[Sentence], outcome: Outcome) -> Sequence[Sentence]:
    """Return the reasons with one sentence in place of the lines of the checks, unless those are all that is known."""
    if not (findings := findings_of(outcome)) or reasons[0].finding:
        return reasons
    found = f"The report {'also ' if lost_in(outcome) else ''}shows that {', and that '.join(findings)}."
    return distinct_sentences(found if sentence.finding else sentence for sentence in reasons)


def _paragraph(reasons: Sequence[str]) -> str:
    """Join the first reasons. That of a check is a line without a full stop."""
    return " ".join(text if text.endswith((".", ":", "?")) else f"{text}." for text in reasons[:REASONS])


def _longest_processor_wait(faults: Faults) -> Mapping[str, Any]:
    waits = (fault.processor_wait or {} for fault in faults.values())
    return max(waits, key=lambda wait: wait.get("s", 0.0), default={})


def _waited_for_healing(event: Event, faults: Sequence[ObservedFault]) -> tuple[str, ...]:
    """Return those of producers and consumers that were not seen to be served again before a fault was healed."""
    if Failure.QUICK_RESTART in event.failures:  # its healing is a part of the event, and gives no time for a failover
        return ()
    waited = {
        PRODUCERS: any(fault.producers_waited for fault in faults),
        CONSUMERS: any(fault.consumers_waited for fault in faults),
    }
    return tuple(who for who, has_waited in waited.items() if has_waited)


def _handover(faults: Faults) -> Handover | None:
    """Return what became of the handovers of all rolls; None without a roll."""
    of_steps = {fault.handover for fault in faults.values() if fault.roll}
    order = (Handover.IMPOSSIBLE, Handover.FAILED, Handover.DONE, Handover.DRAINED, Handover.NONE)
    return next((each for each in order if each in of_steps), None)


def _lasting(event: Event, faults: Faults) -> list[ObservedFault]:
    """Return the faults of an event without those that only prepare it, and without the steps of rolls, which end by
    themselves."""
    return [fault for name, fault in faults.items() if name not in (*event.preparations, OPERATOR) and not fault.roll]


def _notes(event: Event, outcome: Outcome, observed: Observed, claims: Claims) -> Iterator[str]:
    """Yield what limits the figures of a row."""
    faults = observed.faults
    if observed.unsupported:
        yield observed.unsupported
    if outcome.verdict == VALID:
        yield from [_BOUND_IGNORED] if lost_in(outcome) else texts_of(outcome.sentences_of(SentenceKind.NO_RISK))
    yield from standstill_notes(event, outcome)
    if (handover := _handover(faults)) is not None and event.victim is not Victim.ALL_BROKERS:
        yield from _roll_notes(handover, observed)
    if killed := sum(fault.was_killed for fault in faults.values()):
        yield f"{many(killed, 'node')} did not end within the grace period, and got SIGKILL."
    if event.notes is not None and len(faults) == 1:  # a shared run with a finding has those of other events, too
        yield from event.notes(next(iter(faults.values())), claims)
    for fault in _lasting(event, faults):
        yield from _fault_notes(event, fault)
        if event.victim is Victim.CONSUMER and outcome.redelivered and claims.redelivery_s:
            yield from _redelivery_notes(outcome, fault, claims.redelivery_s)
    if wait := _longest_processor_wait(faults):
        yield processor_wait_text(wait)
    if during := sum(cause.during_fault for cause in outcome.causes if cause.outcome == "lost"):
        yield f"{during:,} of the lost messages were acknowledged after the fault began; a longer one may lose more."
    if _reaches_back(outcome, faults):
        yield REACHES_BACK


def _reaches_back(outcome: Outcome, faults: Faults) -> bool:
    before = max((fault.before.acknowledged for fault in faults.values() if fault.before), default=0)
    older = sum(cause.messages - cause.during_fault for cause in outcome.causes if cause.age_s)
    return before > 0 and older >= NEARLY_ALL * before


def _fault_notes(event: Event, fault: ObservedFault) -> Iterator[str]:
    """Yield how far the stalls depend on the length of a fault."""
    lasted = f"{fault.lasted_s:.0f} s"
    if fault.reaction.failover is False:
        yield f"No other node took over in the {lasted} that the fault lasted."
    waiting = " and ".join(_waited_for_healing(event, [fault])).capitalize()
    if waiting and event.victim is Victim.CONSUMER:
        yield f"The lab started the only consumer again after {lasted}. Add the time that yours needs to return."
    elif waiting:  # consumers may have stopped long after the fault began, so its length would mislead
        after = f" after {lasted}" if fault.producers_waited else ""
        yield f"{waiting} went on only when the lab had ended the fault{after}; a longer fault stops them longer."
    if fault.producers == RecoveryState.AFTER_HEAL and fault.reaction.producers:
        yield "Sends worked again during the fault, but some failed until its end; the figure counts those."


def _redelivery_notes(outcome: Outcome, fault: ObservedFault, redelivery_s: float) -> Iterator[str]:
    yield f"What a dead consumer held may wait for up to {redelivery_s:.0f} s."
    if (outcome.consumer_rto_s or (0.0,))[0] > redelivery_s + fault.lasted_s:
        yield (
            "The stall was longer than that. With several partitions, it counts until every partition is "
            "read again, and a consumer may first work off the backlog of the others."
        )


def _roll_notes(handover: Handover, observed: Observed) -> Iterator[str]:
    """Yield how the nodes were restarted, since the result holds only for that, and what producers noticed of it."""
    is_drained = handover is Handover.DRAINED
    signal = "its vendor's signal for planned restarts" if is_drained else "its stop signal (usually SIGTERM)"
    if all(fault.is_patient for fault in observed.faults.values()):
        pace = f"all replicas had caught up, which takes longer with more data and load. {_HANDOVERS[handover]}"
    else:
        pace = "its port was open again, from the last node to the first and without a handover."
    yield f"The lab sent each node {signal}, and took the next one when {pace}"
    if failed_sends := observed.failed_sends:
        yield f"{many(failed_sends, 'send')} failed or got no answer in time; your producers must repeat such sends."
