"""Phrases each set of changes that `lab assess` recommends: what it has achieved, what it costs, and what remains."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.declarations.remedy import ChangeKind
from checkers.text.formatting import capitalized, listed, many, sentence
from lab.advice.assessment.conclusions.advice import (
    AdviceEffect,
    RemainingProblem,
    advice_steps,
    remaining_problems,
    step_effect,
)
from lab.advice.assessment.conclusions.known_losses import losses_avoided_by_advice
from lab.advice.assessment.conclusions.tradeoff import Duplicates, added_duplicates
from lab.advice.assessment.event_result import NOT_TRIED, Row
from lab.advice.assessment.rendering.known_losses import step_defect_texts
from lab.advice.assessment.rendering.phrases import NAMED, advice_text, events_phrase, quoted, when_clause
from lab.advice.assessment.result import AdviceStep, Candidate, Change, ExpectedCost, Goal
from lab.advice.events.added_defects import defects_phrase
from lab.advice.findings.forecast import Service
from lab.stages.results.formatting import cell

LABELS: Final = {Goal.ONE_NODE: "step 1", Goal.POWER_CUT: "step 2", Goal.SERVERS_ALONE: "servers alone"}
_AIMS: Final = {
    Goal.ONE_NODE: "against the failure of one node, zone or client",
    Goal.POWER_CUT: "against a power cut of all nodes",
    Goal.SERVERS_ALONE: "if the application cannot change",
}
_STALLS: Final = {
    RemainingProblem.NO_SPARE_REPLICA: "a send needs every replica",
    RemainingProblem.TOO_FEW_REPLICAS: "too few replicas are left to confirm a send",
    RemainingProblem.NO_FAILOVER: "sends need the leader's disk, and no other node takes them over",
    RemainingProblem.OLD_LEADER: "they still reach the old leader, so nothing makes them reconnect",
}
_EXPECTED_SERVICE: Final = {
    Service.DEGRADED: "a part of the service stops",
    Service.NEEDS_OPERATOR: "sends stop until an operator acts",
    Service.STOPS: "sends stop until the fault is repaired",
}


def step_title(candidate: Candidate, step: AdviceStep) -> str:
    """Return the heading of a step of the advice, which says what it protects against. A single step has no number."""
    aim = _AIMS[step.goal]
    return capitalized(f"{LABELS[step.goal]}, {aim}" if len(advice_steps(candidate)) > 1 else aim)


def advised_results(candidate: Candidate, event: str) -> list[tuple[str, AdviceStep, Row]]:
    """Return the result of an event with each step of the advice that it was run with, as the step's label, the step
    and the row. The label is empty if there is only one step."""
    steps = advice_steps(candidate)
    return [
        (LABELS[step.goal] if len(steps) > 1 else "", step, row)
        for step in steps
        for row in step.rows
        if row.event == event and row.policy.is_applicable and not row.policy.is_skipped
    ]


def worsening_label(candidate: Candidate, event: str) -> str:
    """Return the words that mark an event which got worse with the advice. If it had lost messages before, only its
    downtime can have got worse."""
    has_lost = any(row.measured.lost for row in candidate.rows if row.event == event)
    return "But down for longer" if has_lost else "Worse with the advice"


def changes_text(changes: Sequence[Change]) -> str:
    """Return advised changes as part of a sentence: "3 replicas and `acks=all`"."""
    return listed(str(change) if change.kind is ChangeKind.TOPOLOGY else f"`{change}`" for change in changes)


def effect_paragraph(candidate: Candidate, step: AdviceStep) -> str:
    """Return what the runs with a step of the advice have shown, as one paragraph."""
    return " ".join(effect_texts(candidate, step))


def effect_texts(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return sentences about what the runs with a step of the advice have shown, and nothing that they have not. The
    first is about losses, and the others are about costs and limits."""
    effect = step_effect(candidate, step)
    what = changes_text(step.changes) if len(step.changes) <= NAMED else f"{len(step.changes)} changes"
    if step.goal is Goal.POWER_CUT and len(advice_steps(candidate)) > 1:
        what += " as well"
    if effect.still_losing or effect.valid:
        return [_losses_sentence(candidate, effect, what), *_side_effect_texts(candidate, step, effect)]
    if not step.rows and any(change.edit for change in step.changes):
        return [f"The lab advises {what}, but cannot edit your files to try it."]
    return [f"The lab advises {what}, but no run with all of the advice has confirmed it."]


def _losses_sentence(candidate: Candidate, effect: AdviceEffect, changes_phrase: str) -> str:
    """Return a sentence that says whether messages were still lost with some advised changes, which `changes_phrase`
    names. If not every event has a result with them, the sentence names the events that it holds for."""
    if effect.still_losing:
        losses = events_phrase(effect.still_losing, lambda row: _loss_comparison(candidate, row))
        text = f"With {changes_phrase}, messages were still lost {losses}"
    else:
        had_lost = {row.event for row in candidate.rows if row.needs_advice}
        cured_first = sorted(effect.valid, key=lambda row: row.event not in had_lost)
        where = f" {events_phrase(cured_first)}" if effect.unconfirmed or effect.skipped else ""
        text = f"With {changes_phrase}, no message was lost{where}"
    if effect.unconfirmed:
        text += f"; the advice is not confirmed {events_phrase(effect.unconfirmed)}"
    return f"{text}."


def _side_effect_texts(candidate: Candidate, step: AdviceStep, effect: AdviceEffect) -> Iterator[str]:
    """Yield sentences about the costs and limits of a step of the advice: worse results, duplicates, latency, the time
    of a failover, what it does not promise, and the vendor's view."""
    yield from _worsening_texts(step, effect.worse)
    yield from map(expected_cost_text, step.expected_costs)
    if duplicates := added_duplicates(candidate.rows, step.rows):
        yield duplicates_text(duplicates)
    if step.latency_cost is not None:
        yield sentence(step.latency_cost.summary)
    yield from _limit_texts(candidate, step, effect)


def _limit_texts(candidate: Candidate, step: AdviceStep, effect: AdviceEffect) -> Iterator[str]:
    """Yield sentences about a step's failover time, what the step does not guarantee, and the vendor's view of it."""
    if effect.resumed_within_s is not None:
        yield f"While a node was down, sends resumed within {cell(effect.resumed_within_s, ' s')}."
    if step.unpromised:
        events = events_phrase([row for row in candidate.rows if row.event in step.unpromised])
        where = f" {events}" if len(step.unpromised) <= NAMED else ""
        yield f"This only reduces the risk{where}. {step.limit}".strip()
    yield from (f"About `{change.setting}`: {change.vendor}" for change in step.changes if change.vendor)
    yield from (change.needed_release for change in step.changes if change.needed_release)
    if effect.only_needed_for:
        yield _single_benefit_text(candidate, effect.only_needed_for)


def expected_cost_text(cost: ExpectedCost) -> str:
    """Return a sentence about a cost that follows from the settings, and that no run has shown."""
    effect = "sends slow down or stop" if cost.is_of_slow_disk else _EXPECTED_SERVICE[cost.service]
    return sentence(f"{when_clause(cost)}, {effect} (a forecast; `{cost.event}` was not run with the advice)")


def duplicates_text(duplicates: Duplicates) -> str:
    """Return a sentence about the duplicates that came with the advice."""
    before = "" if duplicates.without is None else f" instead of {duplicates.without or 'none'}"
    stored = many(duplicates.with_advice, "message was", "messages were")
    return f"{stored} stored twice{before}, so consumers must tolerate duplicates."


def step_remarks(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return sentences about what a step of the advice leaves open: remaining failures and stalls with their causes,
    known defects, and the events that were not run with it."""
    texts = [] if step.goal is Goal.SERVERS_ALONE else [*_remaining_problem_texts(candidate, step)]
    texts += step_defect_texts(candidate, step)
    texts += _missing_alternative_texts(candidate, step)
    skipped = [row.event for row in step.rows if row.policy.is_skipped]
    tried = [row.event for row in step.rows if row.verdict != NOT_TRIED]
    if skipped:
        is_shorter = 0 < len(tried) < len(skipped)
        extent = f"tested only on {listed(tried)}" if is_shorter else f"not tested on {listed(skipped)}"
        texts.append(f"This step was {extent}.")
    return texts


def _missing_alternative_texts(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return a sentence for each drawback of a step to which the lab knows no alternative."""
    texts = []
    if step.stops_sends and step.goal is Goal.ONE_NODE:
        texts.append("With it, sends stop while one replica is down. The lab has no change to try that avoids this.")
    if step.needs_application and all(other.goal is not Goal.SERVERS_ALONE for other in candidate.steps):
        keys = listed(f"`{key}`" for key in step.needs_application)
        texts.append(f"The lab has no change of the servers to try in place of {keys}.")
    return texts


def brief_step_texts(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return the sentences about a step that add to the summary lines "Change" and "Cost", without its known defects.
    Those lines ignore the step for the servers alone, so that step gets all its effects."""
    if step.goal is Goal.SERVERS_ALONE:
        return [*effect_texts(candidate, step), *_missing_alternative_texts(candidate, step)]
    effect = step_effect(candidate, step)
    texts = []
    if effect.still_losing or effect.unconfirmed or not effect.valid:
        texts.append(effect_texts(candidate, step)[0])
    texts += _worsening_texts(step, effect.worse)
    texts += _limit_texts(candidate, step, effect)
    texts += _remaining_problem_texts(candidate, step)
    texts += _missing_alternative_texts(candidate, step)
    return texts


def _unhelped_rows(candidate: Candidate) -> list[Row]:
    """Return the events against whose loss the lab has found no change, and that were not run with the advice."""
    advised_events = {row.event for row in candidate.advised_rows if not row.policy.is_skipped}
    return [
        row
        for row in candidate.rows
        if row.event not in advised_events and row.advice and not row.advice.remedy.changes
    ]


def brief_closing_remarks(candidate: Candidate) -> list[str]:
    """Return why no step helps against a loss, unless the summary line "Change" says that no known setting does."""
    rows = [row for row in _unhelped_rows(candidate) if row.advice and not row.advice.is_unavoidable]
    return [f"No step helps {when_clause(row)}. {advice_text(row)}" for row in rows]


def closing_remarks(candidate: Candidate) -> list[str]:
    """Return the sentences that follow the last step of the advice: the losses that no step helps against, and how to
    compare the cluster with other modes."""
    texts = [
        f"No step helps {when_clause(row)}. {sentence(row.reason)} {advice_text(row)}"
        for row in _unhelped_rows(candidate)
    ]
    if modes := candidate.compared_modes:
        texts.append(f"`--mode {','.join(modes)}` compares your cluster with a move to {listed(modes[1:], 'or')}.")
    moves = candidate.added_by_modes.items()
    return texts + [f"The mode {mode} adds {defects_phrase(defects)}." for mode, defects in moves if defects]


def _remaining_problem_texts(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    """Yield a sentence for each event that still fails with a step of the advice, and then one for each cause of
    stalls, with the events that it affects."""
    stalls: dict[tuple[RemainingProblem, tuple[str, ...]], list[Row]] = {}
    for row, problem in remaining_problems(candidate, step):
        if problem is RemainingProblem.UNAVOIDABLE_LOSS:
            yield f"A limit of {candidate.title}, {when_clause(row)}: {sentence(row.reason)}"
        elif problem is RemainingProblem.FAILURE:
            yield f"It still fails {when_clause(row)}: {sentence(row.reason)}"
        else:
            stalls.setdefault((problem, row.measured.waited_for_healing), []).append(row)
    for (problem, who), rows in stalls.items():
        stall = f"{events_phrase(rows)}, {listed(who)} stall until the fault ends"
        if problem in _STALLS:
            yield f"A limit of {candidate.title} with these settings: {stall}, since {_STALLS[problem]}."
        else:
            yield sentence(f"{stall}; the lab knows no cause")


def _loss_comparison(candidate: Candidate, row: Row) -> str:
    """Return how many messages an event lost with and without the advice, as a parenthesis: " (3 instead of 412)". It
    is empty unless the event lost a different number without it."""
    before = next((original.measured.lost for original in candidate.rows if original.event == row.event), None)
    return f" ({row.measured.lost:,} instead of {before:,})" if before and before != row.measured.lost else ""


def _worsening_texts(step: AdviceStep, rows: Sequence[Row]) -> list[str]:
    """Return a sentence for each way in which these events got worse with a step of the advice, or one for all if there
    are many ways."""
    rows_by_way: dict[str, list[Row]] = {}
    for row in rows:
        rows_by_way.setdefault(step.worsenings[row.event].clause, []).append(row)
    if len(rows_by_way) > NAMED:
        return [f"The result got worse {events_phrase(rows)}."]
    return [
        f"The result got worse {events_phrase(same)}: {way}{_single_run_suffix(step, same)}."
        for way, same in rows_by_way.items()
    ]


def _single_run_suffix(step: AdviceStep, rows: Sequence[Row]) -> str:
    """Return " (one run)" or " (one run each)" if these events were run only once with a step of the advice, so that
    the difference may be chance; else nothing."""
    events = {row.event for row in rows}
    if any(row.measured.downtime_samples > 1 for row in step.rows if row.event in events):
        return ""
    return " (one run each)" if len(rows) > 1 else " (one run)"


def _single_benefit_text(candidate: Candidate, helped: Row) -> str:
    """Return sentences that help the reader decide on a change which the vendor advises against, and which only one
    event has needed. `helped` is the result of that event."""
    text = f"These runs needed the change only {when_clause(helped)}"
    if known := quoted(loss.what.rstrip(".") for loss in losses_avoided_by_advice(candidate)):
        return f"{text}. In other tests it also avoids these losses: {known}."
    return f"{text}: apply it if your messages must survive that."
