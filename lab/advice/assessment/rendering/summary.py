"""Summarizes the result of `lab assess` in sentences: the verdict, all losses and outages, and what remains unknown."""

from collections.abc import Sequence
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import capitalized, listed, many, sentence
from lab.advice.assessment.conclusions.advice import AdviceState, advice_state, advice_steps, combined_remedy
from lab.advice.assessment.conclusions.downtime import summarize_downtime
from lab.advice.assessment.conclusions.table import Harm, Table, classify_harm
from lab.advice.assessment.conclusions.verdict import (
    Headline,
    Standing,
    VerdictReason,
    candidate_standing,
    headline_facts,
)
from lab.advice.assessment.event_result import CONSUMERS, PRODUCERS, Row
from lab.advice.assessment.rendering import run_warnings
from lab.advice.assessment.rendering.known_losses import defect_texts, unavoidable_loss_texts, upgrade_texts
from lab.advice.assessment.rendering.phrases import events_phrase, quoted, when_clause
from lab.advice.assessment.rendering.steps import effect_paragraph
from lab.advice.assessment.result import Assessment, Candidate, Goal
from lab.advice.events import untried
from lab.advice.findings.finding import Finding
from lab.plan.settings.formats.text_files import places_text
from lab.plan.workload_catalogue import workload_named
from lab.stages.results.formatting import cell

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
    """Return the verdict with its reason in a few words: "invalid: the cluster did not recover"."""
    facts = headline_facts(assessment)
    clause = _reason_clause(assessment, facts)
    clause_has_verdict = facts.reason in (VerdictReason.VALID_BUT_ACCEPTED, VerdictReason.VALID_BUT_EXCUSED)
    return clause if clause_has_verdict else f"{assessment.verdict}: {clause}"


def headline(assessment: Assessment) -> str:
    """Return the verdict for a page. It avoids the word "invalid", which readers who do not know the lab take for a
    test that went wrong.

    If all of several clusters are unsafe as they are, it first names those that their advice makes safe.
    """
    facts = headline_facts(assessment)
    is_incomplete = facts.reason is VerdictReason.INCOMPLETE
    verdict = capitalized(verdict_text(assessment) if is_incomplete else _reason_clause(assessment, facts))
    cured_names = facts.safe_only_with_advice
    if not cured_names:
        return verdict
    limits = ""
    if omitted := len(assessment.omitted_events):
        limits += f"; {many(omitted, 'event was', 'events were')} not tried"
    cured = [candidate for candidate in assessment.candidates if candidate.name in cured_names]
    if skipped := len({row.event for candidate in cured for row in candidate.advised_rows if row.policy.is_skipped}):
        limits += f"; {many(skipped, 'event was', 'events were')} not run with those settings"
    return f"In these runs, only {quoted(cured_names)} with changed settings was safe throughout{limits}. {verdict}"


def reason_text(assessment: Assessment) -> str:
    """Return why an assessment has its verdict, as a clause such as "the cluster did not recover"."""
    return _reason_clause(assessment, headline_facts(assessment))


def _reason_clause(assessment: Assessment, facts: Headline) -> str:
    """Return the reason for the verdict of an assessment as a clause. A valid one is followed by the stops of the
    service and the risky upgrades, if there are any."""
    limit = "" if assessment.downtime_s is None else f", and no stall exceeded {assessment.downtime_s:g} s"
    excepted = facts.excepted_events
    worse_topics = [printable(names) for candidate in assessment.candidates for names in candidate.worse_topics][:3]
    code = places_text(finding.where for candidate in assessment.candidates for finding in candidate.untested_code)
    errors = places_text(finding.kind for candidate in assessment.candidates for finding in candidate.unreproduced)
    reason = {
        VerdictReason.LOSS: f"messages were lost {_where_lost(assessment.candidates)}",
        VerdictReason.LOSS_BY_PROGRAMS: "your programs lost messages",
        VerdictReason.STUCK_PROGRAM: "one of your programs never resumed",
        VerdictReason.NO_START: "the cluster did not start",
        VerdictReason.NO_FAILOVER: "the cluster did not fail over",
        VerdictReason.NO_RECOVERY: "the cluster did not recover",
        VerdictReason.FAILED_CHECK: "a check failed",
        VerdictReason.LONG_DOWNTIME: "the downtime is too long",
        VerdictReason.ENDLESS_DOWNTIME: "clients still waited at the end of a run",
        VerdictReason.AT_RISK: "messages were acknowledged before they were safe, and happened to survive",
        VerdictReason.WORSE_TOPICS: f"{listed(worse_topics)} may fare worse than what was tried; --topic chooses one",
        VerdictReason.UNTESTED_CODE: f"your application may lose messages, and no run tests that ({printable(code)})",
        VerdictReason.UNREPRODUCED: f"the runs cannot refute the audit's {errors}; --accept excuses a finding",
        VerdictReason.INCOMPLETE: "not every event has a result",
        VerdictReason.VALID_BUT_EXCUSED: f"valid, apart from {many(excepted, 'event')} that the exit code ignores",
        VerdictReason.VALID_BUT_ACCEPTED: f"valid, apart from {many(excepted, 'accepted event')}",
        VerdictReason.VALID_BUT_INAPPLICABLE: (
            f"no message was lost, and this cluster cannot have {many(excepted, 'event')}"
        ),
        VerdictReason.VALID: f"no message was lost{limit}",
    }[facts.reason]
    if facts.stopping_events:
        reason += f"; but the service stopped in {many(facts.stopping_events, 'event')}"
    risky = listed(facts.risky_upgrades)
    return f"{reason}; but the upgrade to {risky} adds a known loss" if risky else reason


def _where_lost(candidates: Sequence[Candidate]) -> str:
    """Return the words that complete "messages were lost ...", such as "in 3 events".

    For several clusters they say which ones lost messages, and how the others did. Without these words, the verdict
    would seem to blame all events and all clusters.
    """
    names_by_events: dict[str, list[str]] = {}
    for candidate in candidates:
        if rows := Table(candidate.rows).unaccepted.losing:
            where = f"in {len(rows)} events" if len(rows) > 1 else f"in 1 event ({when_clause(rows[0])})"
            names_by_events.setdefault(where, []).append(candidate.name)
    if len(candidates) == 1:
        return "".join(names_by_events)
    clauses = [", and ".join(f"by {quoted(who)} {where}" for where, who in names_by_events.items())]
    for standing, predicate in _STANDINGS.items():
        if others := quoted(candidate.name for candidate in candidates if candidate_standing(candidate) is standing):
            clauses.append(f"{others} {predicate}")
    return "; ".join(clauses)


def loss_stall_and_advice_texts(candidate: Candidate, *, is_interrupted: bool = False) -> tuple[str, str, str]:
    """Return three paragraphs about a cluster: what was lost, how long the service stalled, and what to do."""
    return (
        losses_text(Table(candidate.rows)),
        _stalls_text(candidate.rows),
        what_to_do(candidate, is_interrupted=is_interrupted),
    )


def contradicted_forecast_texts(candidate: Candidate) -> list[str]:
    """Return sentences about each row that did worse than the audit had expected."""
    return [
        f"`{row.event}`: {row.judgement.against_forecast}" for row in candidate.rows if row.judgement.against_forecast
    ]


def missing_result_texts(candidate: Candidate) -> list[str]:
    """Return sentences about the events that were not tried, or are undecided."""
    by_reason: dict[str, list[str]] = {}
    table = Table(candidate.rows)
    for row in table.untried:
        by_reason.setdefault(row.reason, []).append(when_clause(row))
    lines = [f"Not tried: what happens {listed(events)}. {sentence(why)}".strip() for why, events in by_reason.items()]
    if undecided := [when_clause(row) for row in table.undecided]:
        lines.append(f"Undecided: what happens {listed(undecided)}. The lab could neither prove nor exclude a loss.")
    return lines


def untested_code_text(finding: Finding) -> str:
    """Return the place and the reason of a finding in the user's applications that no run tests, and what to do."""
    place = finding.where or "your application"
    return printable(f"No run tests {place}: {finding.sentence} Fix: {finding.change}; or --accept {finding.kind}.")


def condition_texts(candidate: Candidate) -> list[str]:
    """Return sentences about what decides whether the results hold for the user's real cluster: the tried topic, the
    upgrade, assumed settings, overloaded runs, and simulation."""
    given = candidate.configuration
    lines = [*given.topic_lines, *upgrade_texts(candidate), *given.conditions, *given.without_effect]
    if overloaded := [row for row in candidate.rows if row.measured.overload]:
        others = f" So it was in {many(len(overloaded) - 1, 'more event')}." if overloaded[1:] else ""
        lines.append(f"`{overloaded[0].event}`: {overloaded[0].measured.overload}{others}")
    lines += filter(None, [candidate.topic_choice])
    if candidate.configuration.tables.get("simulated"):
        lines.append("These runs were simulated in virtual time; no real server, disk or network took part.")
    return lines


def omitted_events_text(assessment: Assessment) -> str:
    """Return a sentence that lists the events which --only has left out; empty without any."""
    if not (omitted := assessment.omitted_events):
        return ""
    others = f"{many(len(omitted), 'other')} {'was' if len(omitted) == 1 else 'were'}"
    return f"The events were picked with --only; {others} not tried, and may lose messages: {', '.join(omitted)}."


def has_special_workload(assessment: Assessment) -> bool:
    """Tell whether the load had other messages than the plain ones of most assessments."""
    return bool(assessment.workload) and not workload_named(assessment.workload).is_plain


def workload_text(assessment: Assessment) -> str:
    """Return one line about the kind of messages to which the results apply."""
    if not assessment.workload:
        return ""
    if not has_special_workload(assessment):
        return "Only plain messages were sent; --workload tries other kinds."
    return f"Only the workload {assessment.workload} was run."


def own_notes(assessment: Assessment, candidate: Candidate) -> list[str]:
    """Return the notes of a cluster without those that all clusters have, which are shown once for all."""
    return [text for text in candidate.notes if text not in _shared_notes(assessment)]


def closing_lists(assessment: Assessment) -> dict[str, list[str]]:
    """Return, by heading, the lists that follow the summaries of all clusters: their common notes, the runs' remarks,
    the known losses without a remedy, and what the lab never tries. Empty lists are left out."""
    lists = {
        "For all candidates": _shared_notes(assessment),
        run_warnings.TITLE: run_warnings.warning_lines(assessment),
        "Known losses without a remedy, from other tests of the lab": unavoidable_loss_texts(assessment),
        "Reproduced by the lab for this release and topology": defect_texts(assessment),
        untried.TITLE: [*filter(None, (omitted_events_text(assessment), *untried.UNTRIED))],
    }
    return {title: texts for title, texts in lists.items() if texts}


def _shared_notes(assessment: Assessment) -> list[str]:
    """Return the notes that all of several clusters have; none if there is only one cluster."""
    notes = [candidate.notes for candidate in assessment.candidates]
    return [text for text in notes[0] if all(text in other_notes for other_notes in notes)] if len(notes) > 1 else []


def losses_text(table: Table) -> str:
    """Return a sentence about the losses in a cluster's events, which claims no more than their runs have shown."""
    decided = len(table.failures) + len(table.valid)
    events = "one event" if decided == 1 else many(decided, "event")
    events += " with a result" if decided < len(table.applicable) else " tried"
    other_failures = failures_without_loss(table)
    if losing := sorted(table.losing, key=lambda row: -(row.measured.lost or 0)):
        share = f"{len(losing) if len(losing) < decided else 'each'} of " if decided > 1 else ""
        where = "; ".join(filter(None, (events_phrase(losing, _damage_detail), other_failures)))
        return f"Acknowledged messages were lost in {share}the {events}: {where}."
    if table.failures:
        return f"No acknowledged message is proven lost, but {other_failures}."
    if not table.valid:
        return "No event has a result, so nothing is known about losses."
    return f"No acknowledged message was lost in the {events}, {_guarantee_clause(table)}."


def _guarantee_clause(table: Table) -> str:
    """Return a clause that says whether the settings guarantee the results of a cluster in which no event failed."""
    if not table.lucky:
        return "as the settings promise"
    if table.at_risk:
        return f"but sends were acknowledged too early {events_phrase(table.at_risk)}, and so were at risk"
    where = "" if len(table.lucky) == len(table.valid) else f" {events_phrase(table.lucky)}"
    if any(row.judgement.contradicted_by or row.measured.has_waited_in_window for row in table.lucky):
        return f"but that is not guaranteed{where}"
    return f"but that may have been luck{where}: the settings do not promise it"


def failures_without_loss(table: Table) -> str:
    """Return a clause about the invalid rows that have lost nothing; empty if there are none."""
    check = "another check" if table.losing or table.unrecovered else "a check"
    clauses = {
        "the cluster did not start": table.unstarted,
        "the cluster did not fail over": table.without_failover,
        "the cluster did not recover": table.unrecovered,
        f"{check} failed": table.failed_checks,
    }
    return ", and ".join(f"{what} {events_phrase(rows, _damage_detail)}" for what, rows in clauses.items() if rows)


def _damage_detail(row: Row) -> str:
    """Return the harm of an invalid event as a parenthesis: the number of its lost messages, or else what its first
    failed check found. It is empty if there is neither."""
    if row.measured.lost:
        missed = " that consumers missed" if classify_harm(row) is Harm.MISSED_BY_CONSUMERS else ""
        promotion = ", only if you promote a follower" if row.measured.lost_by_promotion == row.measured.lost else ""
        return f" ({many(row.measured.lost, 'message')}{missed}{promotion})"
    return f" ({row.judgement.findings[0]})" if row.judgement.findings and not row.measured.never_recovered else ""


def _stalls_text(rows: Sequence[Row]) -> str:
    """Return a paragraph about how long producers and consumers stalled in these events, and what limits those figures,
    such as a lack of CPUs or the lab's quick operator."""
    producers = _stall_clauses(PRODUCERS, rows)
    consumers = _stall_clauses(CONSUMERS, rows)
    texts = [*producers, *consumers] or ["how long the service stalls was not measured"]
    if partial := [row for row in rows if row.measured.groups_down]:
        texts.append(f"{events_phrase(partial)}, one group was down and the cluster went on acknowledging")
    if exceeding := len(Table(rows).too_slow):
        texts.append(f"{many(exceeding, 'event')} exceeded the allowed downtime")
    if delayed := [row for row in rows if row.measured.processor_wait_s]:
        waits = events_phrase(delayed, lambda row: f" (up to {row.measured.processor_wait_s:.0f} s)")
        texts.append(f"the test machine's lack of CPUs added to the stall {waits}")
    if operated := [row for row in rows if row.measured.operator]:
        texts.append(f"an operator has to act {events_phrase(operated)}; the lab did so within seconds")
    return " ".join(map(sentence, texts))


def _stall_clauses(who: str, rows: Sequence[Row]) -> list[str]:
    """Return clauses about the worst stalls of `who`, the producers or the consumers: those that never ended, or else
    those that ended only with the fault, and the longest of the others."""
    downtime = summarize_downtime(rows, who)
    if downtime.endless:
        return [f"{who} stalled until the run ended {events_phrase(downtime.endless)}"]
    waiting = downtime.until_healed
    events = events_phrase(
        waiting, lambda row: f" (a stall of {cell(row.measured.down_s(who), ' s')}{_fault_length_suffix(row)})"
    )
    texts = [f"{events}, {who} resume only after the fault has ended"] if waiting else []
    if downtime.longest and downtime.longest[0]:
        seconds, row = downtime.longest
        subject = "in the other events they" if waiting else who
        texts.append(f"{subject} stalled for at most {cell(seconds, ' s')} ({when_clause(row)})")
    return texts or ([f"{who} never stalled"] if downtime.is_measured else [])


def _fault_length_suffix(row: Row) -> str:
    """Return the words that say how long an event's fault lasted; empty if that is not known."""
    return f" for a fault of {row.measured.fault_s:.0f} s" if row.measured.fault_s else ""


def what_to_do(candidate: Candidate, *, is_interrupted: bool = False) -> str:
    """Return sentences about what the advice for a cluster has achieved. Without advice, they say what the audit calls
    for, or why the lab advises nothing."""
    state = advice_state(candidate, is_interrupted=is_interrupted)
    if state is AdviceState.FOUND:
        return " ".join(
            effect_paragraph(candidate, step) for step in advice_steps(candidate) if step.goal is not Goal.SERVERS_ALONE
        )
    if state is AdviceState.UNAVOIDABLE:
        table = Table(candidate.rows)
        losses = "this loss" if len(table.losing) == 1 else "these losses"
        return f"No known setting avoids {'this' if table.unrecovered else losses}."
    if state is AdviceState.NEEDS_EDIT:
        return f"The lab advises {listed(combined_remedy(candidate).phrases())}, but cannot edit your files to try it."
    fixes = {finding.kind: finding.change for finding in candidate.findings if finding.is_beyond_runs}
    fixes |= {finding.kind: finding.change for finding in candidate.untested_code if finding.is_error}
    if fixes and state in (AdviceState.NOT_NEEDED, AdviceState.ONLY_AT_RISK):
        return f"The runs lost nothing, but the audit calls for a change: {'; '.join(fixes.values())}."
    if fixes and any(row.judgement.breakdown for row in candidate.rows):
        return f"The audit calls for a change: {'; '.join(fixes.values())}."
    return _WITHOUT_ADVICE[state]
