"""An assessment in sentences: its verdict, the losses and stalls of all rows, and what was not found out."""

from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import capitalized, listed, many, sentence
from lab.assessment.conclusions.advice import AdviceState, advice_state, remedy_of_rows, steps_of
from lab.assessment.conclusions.downtime import downtime_of
from lab.assessment.conclusions.table import Harm, Table, harm_of
from lab.assessment.conclusions.verdict import Ground, Headline, Standing, headline_of, standing_of
from lab.assessment.rendering.known_losses import defect_texts, unavoidable_losses, upgrade_texts
from lab.assessment.rendering.phrases import named_events, quoted, when
from lab.assessment.rendering.steps import effect_text
from lab.assessment.result import (
    CONSUMERS,
    PRODUCERS,
    Assessment,
    Candidate,
    Goal,
    Row,
)
from lab.events import untried
from lab.finished_runs.formatting import cell

_WITHOUT_ADVICE: Final = {
    AdviceState.INTERRUPTED: "The assessment was interrupted before it had advice for all losses.",
    AdviceState.UNCONFIRMED: "The lab has confirmed no change yet; the table says why.",
    AdviceState.NOT_SOUGHT: (
        "No advice was sought. A setting may avoid this, so repeat the command without --no-advice."
    ),
    AdviceState.NO_LOSS_TO_AVOID: (
        "The lab seeks advice only against lost messages, so it has none against this failure."
    ),
    AdviceState.INCOMPLETE: (
        "These runs give no reason to change a setting, but they say nothing about the events without a result."
    ),
    AdviceState.ONLY_AT_RISK: (
        "The lab tries advice only after a loss, but sends were acknowledged too early, so another failure may lose "
        "them. See the audit for settings against that."
    ),
    AdviceState.NOT_NEEDED: "The events that were tried call for no change of a setting.",
}
_STANDINGS: Final = {
    Standing.FAILS: "failed a check",
    Standing.SAFE: "lost none",
    Standing.LUCKY: "lost none, without a guarantee",
}


def verdict_text(assessment: Assessment) -> str:
    """Return the verdict with its reason in a few words."""
    found = headline_of(assessment)
    reason = _reason(assessment, found)
    has_verdict = found.ground in (Ground.VALID_BUT_ACCEPTED, Ground.VALID_BUT_EXCUSED)
    return reason if has_verdict else f"{assessment.verdict}: {reason}"


def headline(assessment: Assessment) -> str:
    """Return the verdict for a page. Its readers do not know the lab, and take "invalid" for a test that went wrong."""
    found = headline_of(assessment)
    verdict = capitalized(verdict_text(assessment) if found.ground is Ground.INCOMPLETE else _reason(assessment, found))
    if cured := quoted(found.safe_only_with_advice):
        omitted = len(assessment.omitted_events)
        limit = f"; {many(omitted, 'event was', 'events were')} not tried" if omitted else ""
        advised = (each.advised_rows for each in assessment.candidates if each.name in found.safe_only_with_advice)
        if skipped := len({row.event for rows in advised for row in rows if row.is_skipped}):
            limit += f"; {many(skipped, 'event was', 'events were')} not run with those settings"
        return f"In these runs, only {cured} with changed settings was safe throughout{limit}. {verdict}"
    return verdict


def reason_text(assessment: Assessment) -> str:
    """Return the reason of the verdict alone, as a clause."""
    return _reason(assessment, headline_of(assessment))


def _reason(assessment: Assessment, found: Headline) -> str:
    limit = "" if assessment.downtime_s is None else f", and no stall exceeded {assessment.downtime_s:g} s"
    excepted = found.excepted_events
    reason = {
        Ground.LOSS: f"messages were lost {_where_lost(assessment.candidates)}",
        Ground.LOSS_BY_PROGRAMS: "your programs lost messages",
        Ground.STUCK_PROGRAM: "one of your programs never resumed",
        Ground.NO_START: "the cluster did not start",
        Ground.NO_FAILOVER: "the cluster did not fail over",
        Ground.NO_RECOVERY: "the cluster did not recover",
        Ground.FAILED_CHECK: "a check failed",
        Ground.LONG_DOWNTIME: "the downtime is too long",
        Ground.INCOMPLETE: "not every event has a result",
        Ground.VALID_BUT_EXCUSED: f"valid, apart from {many(excepted, 'event')} that the exit code ignores",
        Ground.VALID_BUT_ACCEPTED: f"valid, apart from {many(excepted, 'accepted event')}",
        Ground.VALID_BUT_INAPPLICABLE: f"no message was lost, and this cluster cannot have {many(excepted, 'event')}",
        Ground.VALID: f"no message was lost{limit}",
    }[found.ground]
    if found.stopping_events:
        reason += f"; but the service stopped in {many(found.stopping_events, 'event')}"
    risky = listed(found.risky_upgrades)
    return f"{reason}; but the upgrade to {risky} adds a known loss" if risky else reason


def _where_lost(candidates: Sequence[Candidate]) -> str:
    """Return the end of a verdict, which would otherwise seem to blame all events and all candidates."""
    names: dict[str, list[str]] = {}
    for candidate in candidates:
        if rows := Table(candidate.rows).unaccepted.losing:
            where = f"in {len(rows)} events" if len(rows) > 1 else f"in 1 event ({when(rows[0])})"
            names.setdefault(where, []).append(candidate.name)
    if len(candidates) == 1:
        return "".join(names)
    clauses = [", and ".join(f"by {quoted(who)} {where}" for where, who in names.items())]
    for standing, predicate in _STANDINGS.items():
        if others := quoted(each.name for each in candidates if standing_of(each) is standing):
            clauses.append(f"{others} {predicate}")
    return "; ".join(clauses)


def three_answers(candidate: Candidate, *, is_interrupted: bool = False) -> tuple[str, str, str]:
    """Return what was lost, how long the service stalled, and what to do."""
    return (
        losses_text(Table(candidate.rows)),
        _standstills(candidate.rows),
        what_to_do(candidate, is_interrupted=is_interrupted),
    )


def open_questions(candidate: Candidate) -> list[str]:
    """Return sentences that name what the table says nothing about, what it depends on, and if it was simulated."""
    return [*missing_results(candidate), *conditions_of(candidate), *against_forecasts(candidate)]


def against_forecasts(candidate: Candidate) -> list[str]:
    """Return sentences about each row that did worse than the audit had expected."""
    return [f"`{row.event}`: {row.against_forecast}" for row in candidate.rows if row.against_forecast]


def missing_results(candidate: Candidate) -> list[str]:
    """Return sentences about the events that were not tried, or are undecided."""
    by_reason: dict[str, list[str]] = {}
    table = Table(candidate.rows)
    for row in table.untried:
        by_reason.setdefault(row.reason, []).append(when(row))
    lines = [f"Not tried: what happens {listed(events)}. {sentence(why)}".strip() for why, events in by_reason.items()]
    if undecided := [when(row) for row in table.undecided]:
        lines.append(f"Undecided: what happens {listed(undecided)}. The lab could neither prove nor exclude a loss.")
    return lines


def conditions_of(candidate: Candidate) -> list[str]:
    """Return sentences about what decides whether the table holds for the user."""
    given = candidate.configuration
    lines = [*given.topic_lines, *upgrade_texts(candidate), *given.conditions, *given.without_effect]
    if overloaded := [row for row in candidate.rows if row.overload]:
        others = f" So it was in {many(len(overloaded) - 1, 'more event')}." if overloaded[1:] else ""
        lines.append(f"`{overloaded[0].event}`: {overloaded[0].overload}{others}")
    lines += filter(None, [candidate.topic_choice])
    if candidate.configuration.tables.get("simulated"):
        lines.append("These runs were simulated in virtual time; no real server, disk or network took part.")
    return lines


def incompleteness(assessment: Assessment) -> str:
    """Return sentences if the assessment was interrupted or has only some of the events."""
    sentences = ["The assessment was interrupted; the same command continues it."] if assessment.is_interrupted else []
    if omitted := assessment.omitted_events:
        others = f"{many(len(omitted), 'other')} {'was' if len(omitted) == 1 else 'were'}"
        sentences.append(f"The events were picked with --only; {others} not tried, and may lose messages:")
        sentences.append(f"{', '.join(omitted)}.")
    return " ".join(sentences)


def own_notes(assessment: Assessment, candidate: Candidate) -> list[str]:
    """Return the notes of a candidate without those that `closing_lists` has."""
    return [text for text in candidate.notes if text not in _shared_notes(assessment)]


def closing_lists(assessment: Assessment) -> dict[str, list[str]]:
    """Return by their headings the lists that follow the first lines of the last candidate."""
    lists = {
        "For all candidates": _shared_notes(assessment),
        "Known losses without a remedy, from other tests of the lab": unavoidable_losses(assessment),
        "Reproduced by the lab for this release and topology": defect_texts(assessment),
        untried.TITLE: [*untried.UNTRIED],
    }
    return {title: texts for title, texts in lists.items() if texts}


def _shared_notes(assessment: Assessment) -> list[str]:
    notes = [candidate.notes for candidate in assessment.candidates]
    return [text for text in notes[0] if all(text in each for each in notes)] if len(notes) > 1 else []


def losses_text(table: Table) -> str:
    """Return a sentence about the losses of a table, which claims no more than its rows have shown."""
    decided = len(table.failures) + len(table.valid)
    events = "one event" if decided == 1 else many(decided, "event")
    events += " with a result" if decided < len(table.applicable) else " tried"
    failed = failures_without_loss(table)
    if losing := sorted(table.losing, key=lambda row: -(row.lost or 0)):
        share = f"{len(losing) if len(losing) < decided else 'each'} of " if decided > 1 else ""
        where = "; ".join(filter(None, (named_events(losing, _damage), failed)))
        return f"Acknowledged messages were lost in {share}the {events}: {where}."
    if table.failures:
        return f"No acknowledged message is proven lost, but {failed}."
    if not table.valid:
        return "No event has a result, so nothing is known about losses."
    text = f"No acknowledged message was lost in the {events}"
    if not table.lucky:
        return f"{text}, as the settings promise."
    if table.at_risk:
        return f"{text}, but sends were acknowledged too early {named_events(table.at_risk)}, and so were at risk."
    where = "" if len(table.lucky) == decided else f" {named_events(table.lucky)}"
    if any(row.contradicted_by or row.has_waited_in_window for row in table.lucky):
        return f"{text}, but that is not guaranteed{where}."
    return f"{text}, but that may have been luck{where}: the settings do not promise it."


def failures_without_loss(table: Table) -> str:
    """Return a clause about the invalid rows that have lost nothing; empty if there are none."""
    check = "another check" if table.losing or table.unrecovered else "a check"
    clauses = {
        "the cluster did not start": table.unstarted,
        "the cluster did not fail over": table.without_failover,
        "the cluster did not recover": table.unrecovered,
        f"{check} failed": table.failed_checks,
    }
    return ", and ".join(f"{what} {named_events(rows, _damage)}" for what, rows in clauses.items() if rows)


def _damage(row: Row) -> str:
    if row.lost:
        missed = " that consumers missed" if harm_of(row) is Harm.MISSED_BY_CONSUMERS else ""
        promotion = ", only if you promote a follower" if row.lost_by_promotion == row.lost else ""
        return f" ({many(row.lost, 'message')}{missed}{promotion})"
    return f" ({row.findings[0]})" if row.findings and not row.never_recovered else ""


def _standstills(rows: Sequence[Row]) -> str:
    producers = _longest(PRODUCERS, rows)
    consumers = _longest(CONSUMERS, rows)
    texts = [*producers, *consumers] or ["how long the service stalls was not measured"]
    if partial := [row for row in rows if row.groups_down]:
        texts.append(f"{named_events(partial)}, one group was down and the cluster went on acknowledging")
    if exceeding := len(Table(rows).too_slow):
        texts.append(f"{many(exceeding, 'event')} exceeded the allowed downtime")
    if delayed := [row for row in rows if row.processor_wait_s]:
        waits = named_events(delayed, lambda row: f" (up to {row.processor_wait_s:.0f} s)")
        texts.append(f"the test machine's lack of CPUs added to the stall {waits}")
    if operated := [row for row in rows if row.operator]:
        texts.append(f"an operator has to act {named_events(operated)}; the lab did so within seconds")
    return " ".join(map(sentence, texts))


def _longest(who: str, rows: Sequence[Row]) -> list[str]:
    downtime = downtime_of(rows, who)
    if downtime.endless:
        return [f"{who} stalled until the run ended {named_events(downtime.endless)}"]
    waiting = downtime.until_healed
    events = named_events(waiting, lambda row: f" (a stall of {cell(row.down_s(who), ' s')}{_fault_length(row)})")
    texts = [f"{events}, {who} resume only after the fault has ended"] if waiting else []
    if downtime.longest and downtime.longest[0]:
        seconds, row = downtime.longest
        subject = "in the other events they" if waiting else who
        texts.append(f"{subject} stalled for at most {cell(seconds, ' s')} ({when(row)})")
    return texts or ([f"{who} never stalled"] if downtime.is_measured else [])


def _fault_length(row: Row) -> str:
    return f" for a fault of {row.fault_s:.0f} s" if row.fault_s else ""


def what_to_do(candidate: Candidate, *, is_interrupted: bool = False) -> str:
    """Return what the advice has achieved, or why there is none."""
    state = advice_state(candidate, is_interrupted=is_interrupted)
    if state is AdviceState.FOUND:
        return " ".join(
            effect_text(candidate, step) for step in steps_of(candidate) if step.goal is not Goal.SERVERS_ALONE
        )
    if state is AdviceState.UNAVOIDABLE:
        table = Table(candidate.rows)
        losses = "this loss" if len(table.losing) == 1 else "these losses"
        return f"No known setting avoids {'this' if table.unrecovered else losses}."
    if state is AdviceState.NEEDS_EDIT:
        return f"The lab advises {listed(remedy_of_rows(candidate).phrases())}, but cannot edit your files to try it."
    fixes = {finding.kind: finding.change for finding in candidate.findings if finding.is_beyond_runs}
    if fixes and state in (AdviceState.NOT_NEEDED, AdviceState.ONLY_AT_RISK):
        return f"The runs lost nothing, but the audit calls for a change: {'; '.join(fixes.values())}."
    if fixes and any(row.breakdown for row in candidate.rows):
        return f"The audit calls for a change: {'; '.join(fixes.values())}."
    return _WITHOUT_ADVICE[state]
