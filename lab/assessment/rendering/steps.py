"""The words for the steps of the advice: what each has achieved, what it costs, and what remains."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.remedy import ChangeKind
from checkers.text.formatting import capitalized, listed, many, sentence
from lab.assessment.conclusions.advice import Remainder, effect_of_advice, remainders_of, steps_of
from lab.assessment.conclusions.known_losses import avoided_by_advice
from lab.assessment.conclusions.tradeoff import Duplicates, added_duplicates
from lab.assessment.rendering.known_losses import step_texts
from lab.assessment.rendering.phrases import NAMED, advice_text, named_events, quoted, when
from lab.assessment.result import NOT_TRIED, AdviceStep, Candidate, Change, ExpectedCost, Goal, Row
from lab.events.added_defects import defects_phrase
from lab.findings.forecast import Service
from lab.finished_runs.formatting import cell

LABELS: Final = {Goal.ONE_NODE: "step 1", Goal.POWER_CUT: "step 2", Goal.SERVERS_ALONE: "servers alone"}
_AIMS: Final = {
    Goal.ONE_NODE: "against the failure of one node, zone or client",
    Goal.POWER_CUT: "against a power cut of all nodes",
    Goal.SERVERS_ALONE: "if the application cannot change",
}
_STALLS: Final = {
    Remainder.NO_SPARE_REPLICA: "a send needs every replica",
    Remainder.TOO_FEW_REPLICAS: "too few replicas are left to confirm a send",
    Remainder.NO_FAILOVER: "sends need the leader's disk, and no other node takes them over",
    Remainder.OLD_LEADER: "they still reach the old leader, so nothing makes them reconnect",
}
_EXPECTED_SERVICE: Final = {
    Service.DEGRADED: "a part of the service stops",
    Service.NEEDS_OPERATOR: "sends stop until an operator acts",
    Service.STOPS: "sends stop until the fault is repaired",
}


def title(candidate: Candidate, step: AdviceStep) -> str:
    """Return the heading of a step. The only step has no number."""
    aim = _AIMS[step.goal]
    return capitalized(f"{LABELS[step.goal]}, {aim}" if len(steps_of(candidate)) > 1 else aim)


def rows_of_event(candidate: Candidate, event: str) -> list[tuple[str, AdviceStep, Row]]:
    """Return the row of each step that an event was run with, after the step's label if there are several steps."""
    steps = steps_of(candidate)
    return [
        (LABELS[step.goal] if len(steps) > 1 else "", step, row)
        for step in steps
        for row in step.rows
        if row.event == event and row.is_applicable and not row.is_skipped
    ]


def worsening_label(candidate: Candidate, event: str) -> str:
    """Return the mark of a row that got worse. After a loss, only its downtime can have."""
    has_lost = any(row.lost for row in candidate.rows if row.event == event)
    return "But down for longer" if has_lost else "Worse with the advice"


def changes_text(changes: Sequence[Change]) -> str:
    """Return changes as part of a sentence."""
    return listed(str(change) if change.kind is ChangeKind.TOPOLOGY else f"`{change}`" for change in changes)


def effect_text(candidate: Candidate, step: AdviceStep) -> str:
    """Return the `effects` of a step as a paragraph."""
    return " ".join(effects(candidate, step))


def effects(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return what the runs with a step have shown, and nothing that they have not. The first text is about losses."""
    changes, effect = step.changes, effect_of_advice(candidate, step)
    what = changes_text(changes) if len(changes) <= NAMED else f"{len(changes)} changes"
    what += " as well" if step.goal is Goal.POWER_CUT and len(steps_of(candidate)) > 1 else ""
    if effect.still_losing:
        losses = named_events(effect.still_losing, lambda row: _instead_of(candidate, row))
        clauses = [f"With {what}, messages were still lost {losses}"]
    elif effect.valid:
        had_lost = {row.event for row in candidate.rows if row.needs_advice}
        cured_first = sorted(effect.valid, key=lambda row: row.event not in had_lost)
        where = f" {named_events(cured_first)}" if effect.unconfirmed or effect.skipped else ""
        clauses = [f"With {what}, no message was lost{where}"]
    elif not step.rows and any(change.edit for change in changes):
        return [f"The lab advises {what}, but cannot edit your files to try it."]
    else:
        return [f"The lab advises {what}, but no run with all of the advice has confirmed it."]
    if effect.unconfirmed:
        clauses.append(f"the advice is not confirmed {named_events(effect.unconfirmed)}")
    sentences = [f"{'; '.join(clauses)}.", *_how_worse(step, effect.worse)]
    sentences += map(expected_cost_text, step.expected_costs)
    if duplicates := added_duplicates(candidate.rows, step.rows):
        sentences.append(duplicates_text(duplicates))
    if step.latency_cost is not None:
        sentences.append(sentence(step.latency_cost.summary))
    if effect.resumed_within_s is not None:
        sentences.append(f"While a node was down, sends resumed within {cell(effect.resumed_within_s, ' s')}.")
    if step.unpromised:
        events = named_events([row for row in candidate.rows if row.event in step.unpromised])
        where = f" {events}" if len(step.unpromised) <= NAMED else ""
        sentences.append(f"This only reduces the risk{where}. {step.limit}".strip())
    sentences += (f"About `{change.setting}`: {change.vendor}" for change in changes if change.vendor)
    sentences += [_decision(candidate, effect.only_needed_for)] if effect.only_needed_for else []
    return sentences


def expected_cost_text(cost: ExpectedCost) -> str:
    """Return a sentence about a cost that follows from the settings, and that no run has shown."""
    effect = "sends slow down or stop" if cost.is_of_slow_disk else _EXPECTED_SERVICE[cost.service]
    return sentence(f"{when(cost)}, {effect} (a forecast; `{cost.event}` was not run with the advice)")


def duplicates_text(duplicates: Duplicates) -> str:
    """Return a sentence about the duplicates that came with the advice."""
    before = "" if duplicates.without is None else f" instead of {duplicates.without or 'none'}"
    stored = many(duplicates.with_advice, "message was", "messages were")
    return f"{stored} stored twice{before}, so consumers must tolerate duplicates."


def remarks(candidate: Candidate, step: AdviceStep) -> list[str]:
    """Return what remains after a step with its causes, and the events that were not run with it."""
    texts = [] if step.goal is Goal.SERVERS_ALONE else [*_remaining(candidate, step)]
    texts += step_texts(candidate, step)
    if step.stops_sends and step.goal is Goal.ONE_NODE:
        texts.append("With it, sends stop while one replica is down. The lab has no change to try that avoids this.")
    if step.needs_application and all(each.goal is not Goal.SERVERS_ALONE for each in candidate.steps):
        keys = listed(f"`{key}`" for key in step.needs_application)
        texts.append(f"The lab has no change of the servers to try in place of {keys}.")
    skipped = [row.event for row in step.rows if row.is_skipped]
    run = [row.event for row in step.rows if row.verdict != NOT_TRIED]
    if skipped:
        is_shorter = 0 < len(run) < len(skipped)
        extent = f"tested only on {listed(run)}" if is_shorter else f"not tested on {listed(skipped)}"
        texts.append(f"This step was {extent}.")
    return texts


def closing_remarks(candidate: Candidate) -> list[str]:
    """Return the losses that no step is run on, and how to compare other modes."""
    shown = {row.event for row in candidate.advised_rows if not row.is_skipped}
    unhelped = [
        row for row in candidate.rows if row.event not in shown and row.advice and not row.advice.remedy.changes
    ]
    texts = [f"No step helps {when(row)}. {sentence(row.reason)} {advice_text(row)}" for row in unhelped]
    if modes := candidate.compared_modes:
        texts.append(f"`--mode {','.join(modes)}` compares your cluster with a move to {listed(modes[1:], 'or')}.")
    moves = candidate.added_by_modes.items()
    return texts + [f"The mode {mode} adds {defects_phrase(defects)}." for mode, defects in moves if defects]


def _remaining(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    stalls: dict[tuple[Remainder, tuple[str, ...]], list[Row]] = {}
    for row, remainder in remainders_of(candidate, step):
        if remainder is Remainder.UNAVOIDABLE_LOSS:
            yield f"A limit of {candidate.title}, {when(row)}: {sentence(row.reason)}"
        elif remainder is Remainder.FAILURE:
            yield f"It still fails {when(row)}: {sentence(row.reason)}"
        else:
            stalls.setdefault((remainder, row.waited_for_healing), []).append(row)
    for (remainder, who), rows in stalls.items():
        stall = f"{named_events(rows)}, {listed(who)} stall until the fault ends"
        if remainder in _STALLS:
            yield f"A limit of {candidate.title} with these settings: {stall}, since {_STALLS[remainder]}."
        else:
            yield sentence(f"{stall}; the lab knows no cause")


def _instead_of(candidate: Candidate, row: Row) -> str:
    before = next((each.lost for each in candidate.rows if each.event == row.event), None)
    return f" ({row.lost:,} instead of {before:,})" if before and before != row.lost else ""


def _how_worse(step: AdviceStep, rows: Sequence[Row]) -> list[str]:
    """Return a sentence for each way in which rows got worse, or one for all if there are many ways."""
    rows_by_way: dict[str, list[Row]] = {}
    for row in rows:
        rows_by_way.setdefault(step.worsenings[row.event].clause, []).append(row)
    if len(rows_by_way) > NAMED:
        return [f"The result got worse {named_events(rows)}."]
    return [
        f"The result got worse {named_events(same)}: {way}{_single_runs(step, same)}."
        for way, same in rows_by_way.items()
    ]


def _single_runs(step: AdviceStep, rows: Sequence[Row]) -> str:
    """Return a remark if the events of these rows had only one run each with a step."""
    events = {row.event for row in rows}
    if any(row.downtime_samples > 1 for row in step.rows if row.event in events):
        return ""
    return " (one run each)" if len(rows) > 1 else " (one run)"


def _decision(candidate: Candidate, helped: Row) -> str:
    """Return what the reader has to weigh, if advice with a drawback serves a single event."""
    text = f"These runs needed the change only {when(helped)}"
    if known := quoted(loss.what.rstrip(".") for loss in avoided_by_advice(candidate)):
        return f"{text}. In other tests it also avoids these losses: {known}."
    return f"{text}: apply it if your messages must survive that."
