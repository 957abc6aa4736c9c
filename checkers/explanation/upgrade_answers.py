"""Gives the rolling upgrade and the rollback in one run a verdict each: one for every change of the broker's version.

The answer for the last one is the verdict of the run, unless an earlier one has failed. An earlier one is valid only if
nothing that went wrong can have begun before the next one did.
"""

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from checkers.explanation.losses.loss_consequences import LostMessages
from checkers.explanation.losses.loss_faults import blames
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import ROLL, rolls
from checkers.history.columns import NEVER
from checkers.results.reasons import ReasonKind
from checkers.results.summary import BACK, FORWARD, Way
from checkers.results.verdict import Record, Severity, Validity
from checkers.text.formatting import at, capitalized

Span = tuple[int, int]
"""The earliest and the latest instant at which something may have gone wrong."""
ANY_TIME: Final = (0, int(NEVER))


def ways_of(facts: Facts, records: Sequence[Record], valid: Validity) -> tuple[Way, ...]:
    """Return the answer for each change of the version in a run with this verdict, in the order of time."""
    changes = [roll for roll in rolls(facts.history) if roll.version and roll.steps]
    if not changes:
        return ()
    begins = [min((w.inject_begin for w in facts.faults if w.id in roll.steps), default=roll.time) for roll in changes]
    ended = {roll.id for roll in rolls(facts.history)}
    unended = [fault.inject_begin for fault in facts.faults if fault.roll and fault.roll not in ended]
    problems = list(_problems(facts, records)) if valid is not Validity.VALID else []
    ways: list[Way] = []
    for number, roll in enumerate(changes):
        begin = begins[number] if number else 0
        end = min([*begins[number + 1 :], *(time for time in unended if time > begins[number])], default=int(NEVER))
        if valid is Validity.VALID:
            verdict: Validity = valid
        elif any(is_violation and begin <= low and high < end for (low, high), is_violation in problems):
            verdict = Validity.INVALID
        elif end == int(NEVER):
            has_failed_before = any(way.verdict == Validity.INVALID.word for way in ways)
            verdict = Validity.UNKNOWN if has_failed_before else valid
        else:
            is_clean = roll.is_complete and bool(problems) and all(low >= end for (low, _), _ in problems)
            verdict = Validity.VALID if is_clean else Validity.UNKNOWN
        is_back = any(roll.version == earlier.previous for earlier in changes[:number])
        ways.append(Way(BACK if is_back else FORWARD, roll.previous, roll.version, verdict.word, roll.unsupported))
    return tuple(ways)


def way_texts(facts: Facts, ways: Sequence[Way]) -> list[str]:
    """Return one sentence with all answers, and what the vendor says against a way."""
    if not ways:
        return []
    answers = [
        f"{way.direction.capitalize()} {'' if way.direction == BACK else f'from {way.previous} '}to {way.version}: "
        f"{way.verdict}{', and not supported' if way.unsupported else ''}."
        for way in ways
    ]
    planned = facts.history.meta.expected_faults.get(ROLL, 0)
    if planned > len(rolls(facts.history)) and not rolls(facts.history)[-1].is_complete:
        answers.append("What was to follow was not tried.")
    return [" ".join(answers), *dict.fromkeys(way.unsupported for way in ways if way.unsupported)]


def limit_texts(facts: Facts, ways: Sequence[Way]) -> Iterator[str]:
    """Yield the step that rules out a rollback, and what a valid answer does not show."""
    final_step = next((roll.final_step for roll in rolls(facts.history) if roll.final_step), "")
    finalized = [w for w in facts.faults if w.has(Effect.FINALIZES_UPGRADE) and w.is_injection_proven]
    for fault in finalized:
        yield f"The upgrade was finalized at {at(fault.inject_begin)}: the lab {fault.done}."
    if final_step and not finalized:
        yield f"{capitalized(final_step)} rules out a rollback, and was not tried. The fault finalize tests it."
    if ways and all(way.verdict == Validity.VALID.word for way in ways):
        yield "That holds for the data of this load, and not for features that it does not use."


def _problems(facts: Facts, records: Sequence[Record]) -> Iterator[tuple[Span, bool]]:
    """Yield for everything that keeps the run from being valid when it may have gone wrong, and whether it is a
    violation."""
    yield from _losses(facts)
    lost_messages = LostMessages(facts)
    stopped = [roll for roll in rolls(facts.history) if not roll.is_complete]
    steps = (fault.inject_begin for fault in facts.faults if stopped and fault.id in stopped[0].steps)
    # A roll begins on a healthy cluster. If it stops, what is wrong at the end or at no certain time follows from it.
    vague = (min(steps, default=0), int(NEVER)) if stopped and stopped[0].patient else ANY_TIME
    for record in (record for record in records if record.valid is not Validity.VALID):
        for reason in (reason for reason in record.typed_reasons if not lost_messages.loss(record, reason)):
            kind = reason.finding
            anomalies = [one for one in record.anomalies if one.type == kind and one.severity is not Severity.NOTE]
            for anomaly in anomalies:
                times = [facts.history.time_of(index) for index in anomaly.ops]
                during_load = [time for time in times if time <= facts.span.load_end]
                span = (min(during_load), max(times)) if during_load else (vague[0], max(times, default=vague[1]))
                yield span, anomaly.severity is Severity.VIOLATION
            if not anomalies:
                has_lab_failed = reason.kind in (ReasonKind.CRASHED, ReasonKind.OVER_BUDGET, ReasonKind.MISCOUNTED)
                yield ANY_TIME if has_lab_failed else vague, False


def _losses(facts: Facts) -> Iterator[tuple[Span, bool]]:
    """A lost message was lost by the faults that are proven to have cost it, or else at any time after its send."""
    history = facts.history
    rows = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    all_faults = {step.id: step for step in facts.faults}
    spans = set()
    for row, blame in zip(rows.tolist(), blames(facts, rows), strict=True):
        faults = [all_faults[fault] for fault in blame.faults if blame.is_proven and fault in all_faults]
        sent = history.time_of(int(history.sends.invoked[row]))
        begins = [fault.inject_begin for fault in faults]
        spans.add((min(begins), max(begins)) if faults else (sent, int(NEVER) - 1))
    yield from ((span, True) for span in spans)
    if len(undecided := facts.lost.undecided):
        yield (history.time_of(int(history.sends.invoked[undecided].min())), int(NEVER)), False
