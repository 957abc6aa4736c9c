"""The first lines of an assessment: three answers for a reader who reads no table, and what was not found out."""

import re
from collections.abc import Callable, Sequence

from checkers.explanation.formatting import listed, many, sentence
from checkers.summary import Interval
from lab.assessment.rendering.known_losses import losses_avoided_by_advice, unavoidable_losses, upgrade_texts
from lab.assessment.rendering.phrases import NAMED, named_events, when
from lab.assessment.result import INVALID, NOT_TRIED, UNKNOWN, VALID, Assessment, Candidate, Row
from lab.stored.formatting import cell


def verdict_text(assessment: Assessment) -> str:
    """Return the verdict with its reason in a few words. A valid upgrade must not read as an approval of a version
    with a known loss."""
    risky = listed(dict.fromkeys(each.upgrade_to for each in assessment.candidates if upgrade_texts(each)))
    warning = f"; but the upgrade to {risky} adds a known loss" if risky and assessment.verdict == VALID else ""
    return _verdict_of_events(assessment) + warning


def headline(assessment: Assessment) -> str:
    """Return the verdict for a page. Its readers do not know the lab, and take "invalid" for a test that went wrong."""
    verdict = sentence(re.sub(r"^(in)?valid: ", "", verdict_text(assessment))).removesuffix(".")
    candidates = assessment.candidates
    cured = listed(f"“{each.name}”" for each in candidates if is_safe(each.advised_rows))
    if cured and len(candidates) > 1 and all(is_unsafe(each.rows) for each in candidates):
        omitted = len(assessment.omitted_events)
        limit = f"; {many(omitted, 'event was', 'events were')} not tried" if omitted else ""
        return f"In these runs, only {cured} with changed settings was safe throughout{limit}. {verdict}"
    return verdict


def _verdict_of_events(assessment: Assessment) -> str:
    counting = [row for row in assessment.rows if not row.is_accepted]
    if assessment.verdict == INVALID:
        if any(row.lost for row in counting):
            return f"invalid: messages were lost {_where_lost(assessment.candidates)}"
        if any(row.never_recovered for row in counting):
            return "invalid: the cluster did not recover"
        if any(row.verdict == INVALID for row in counting):
            return "invalid: a check failed"
        return "invalid: the downtime is too long"
    if assessment.verdict == UNKNOWN:
        return "unknown: not every event has a result"
    if excused := sum(row.verdict != VALID or row.exceeds_downtime for row in assessment.rows if row.is_accepted):
        return f"valid, apart from {many(excused, 'accepted event')}"
    if untried := sum(row.verdict == NOT_TRIED for row in assessment.rows):
        return f"valid: no message was lost, and this cluster cannot have {many(untried, 'event')}"
    if assessment.downtime_s is not None:
        return f"valid: no message was lost, and no standstill exceeded {assessment.downtime_s:g} s"
    return "valid: no message was lost"


def _where_lost(candidates: Sequence[Candidate]) -> str:
    """Return the end of a verdict, which would otherwise seem to blame all events and all candidates."""
    names: dict[str, list[str]] = {}
    for candidate in candidates:
        if rows := [row for row in candidate.rows if row.lost and not row.is_accepted]:
            where = f"in {len(rows)} events" if len(rows) > 1 else f"in 1 event ({when(rows[0])})"
            names.setdefault(where, []).append(f"“{candidate.name}”")
    if len(candidates) == 1:
        return "".join(names)
    losing = ", and ".join(f"by {listed(who)} {where}" for where, who in names.items())
    keeping = listed(f"“{each.name}”" for each in candidates if is_safe(each.rows))
    lucky = listed(f"“{each.name}”" for each in candidates if has_survived(each.rows) and is_unsafe(each.rows))
    others = (keeping and f"{keeping} lost none", lucky and f"{lucky} lost none, which may have been luck")
    failing = [f"“{each.name}” failed a check" for each in candidates if _fails_without_loss(each)]
    return "; ".join(filter(None, (losing, *failing, *others)))


def _fails_without_loss(candidate: Candidate) -> bool:
    counting = [row for row in candidate.rows if not row.is_accepted]
    return not any(row.lost for row in counting) and any(row.verdict == INVALID for row in counting)


def has_survived(rows: Sequence[Row]) -> bool:
    """Return whether there are events that the cluster can have, and each of them is valid."""
    return {row.verdict for row in rows if row.is_applicable} == {VALID}


def is_safe(rows: Sequence[Row]) -> bool:
    """Return whether the cluster has survived all its events, as its settings promise."""
    return has_survived(rows) and not is_unsafe(rows)


def is_unsafe(rows: Sequence[Row]) -> bool:
    """Return whether the cluster failed in an event, or survived one without promising it. Undecided is not unsafe."""
    return any(row.verdict == INVALID or (row.verdict == VALID and not row.is_promised) for row in rows)


def three_answers(candidate: Candidate, *, is_interrupted: bool = False) -> tuple[str, str, str]:
    """Return what was lost, how long the service stood still, and what to do."""
    return _losses(candidate.rows), _standstills(candidate.rows), _what_to_do(candidate, is_interrupted)


def open_questions(candidate: Candidate) -> list[str]:
    """Return sentences that name what the table says nothing about, what it depends on, and if it was simulated."""
    by_reason: dict[str, list[str]] = {}
    for row in candidate.rows:
        if row.verdict == NOT_TRIED:
            by_reason.setdefault(row.reason, []).append(when(row))
    lines = [f"Not tried: what happens {listed(events)}. {sentence(why)}".strip() for why, events in by_reason.items()]
    if undecided := [when(row) for row in candidate.rows if row.verdict == UNKNOWN and not row.lost]:
        lines.append(f"Undecided: what happens {listed(undecided)}. The lab could neither prove nor exclude a loss.")
    lines += upgrade_texts(candidate)
    lines += [*candidate.configuration.without_effect, *candidate.configuration.conditions]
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
    }
    return {title: texts for title, texts in lists.items() if texts}


def _shared_notes(assessment: Assessment) -> list[str]:
    notes = [candidate.notes for candidate in assessment.candidates]
    return [text for text in notes[0] if all(text in each for each in notes)] if len(notes) > 1 else []


def _losses(rows: Sequence[Row]) -> str:
    losing = sorted((row for row in rows if row.lost), key=lambda row: -(row.lost or 0))
    failing = [row for row in rows if row.verdict == INVALID and not row.lost]
    valid = [row for row in rows if row.verdict == VALID and not row.lost]
    decided = len(losing) + len(failing) + len(valid)
    applicable = sum(row.is_applicable for row in rows)
    events = many(decided, "event") + (" with a result" if decided < applicable else " tried")
    dead, others = ([row for row in failing if row.never_recovered is is_dead] for is_dead in (True, False))
    clauses = {"the cluster did not recover": dead, f"{'another' if losing or dead else 'a'} check failed": others}
    failed = ", and ".join(f"{what} {named_events(where, _damage)}" for what, where in clauses.items() if where)
    if losing:
        where = named_events(losing, _damage)
        share = (
            f"{len(losing) if len(losing) < decided else 'each'} of the {events}"
            if decided > 1
            else f"the {events.replace('1', 'one', 1)}"
        )
        return f"Acknowledged messages were lost in {share}: {where}{f'; {failed}' if failing else ''}."
    if failing:
        return f"No acknowledged message is proven lost, but {failed}."
    if not valid:
        return "No event has a result, so nothing is known about losses."
    text = f"No acknowledged message was lost in the {events.replace('1', 'one', 1) if decided == 1 else events}"
    lucky = [row for row in valid if not row.is_promised]
    if not lucky:
        return f"{text}, as the settings promise."
    where = "" if len(lucky) == decided else f" {named_events(lucky)}"
    return f"{text}, but that may have been luck{where}: the settings do not promise it."


def _damage(row: Row) -> str:
    if row.lost:
        return f" ({many(row.lost, 'message')}{' that consumers missed' if row.lost == row.never_handled else ''})"
    return f" ({row.findings[0]})" if row.findings and not row.never_recovered else ""


def _standstills(rows: Sequence[Row]) -> str:
    producers = _longest("producers", rows, lambda row: row.producers_down_s)
    consumers = _longest("consumers", rows, lambda row: row.consumers_down_s)
    texts = [*producers, *consumers] or ["how long the service stands still was not measured"]
    if exceeding := sum(row.exceeds_downtime for row in rows):
        texts.append(f"{many(exceeding, 'event')} exceeded the allowed downtime")
    if delayed := [row for row in rows if row.processor_wait_s]:
        waits = named_events(delayed, lambda row: f" (up to {row.processor_wait_s:.0f} s)")
        texts.append(f"the test machine's lack of processors added to the standstill {waits}")
    if operated := [row for row in rows if row.operator]:
        texts.append(f"an operator has to act {named_events(operated)}; the lab did so within seconds")
    return " ".join(map(sentence, texts))


def _longest(who: str, rows: Sequence[Row], interval_of: Callable[[Row], Interval | None]) -> list[str]:
    measured = [(interval, row) for row in rows if (interval := interval_of(row)) is not None]
    if endless := [row for interval, row in measured if interval[1] is None]:
        return [f"{who} stood still until the run ended {named_events(endless)}"]
    waiting = [row for _, row in measured if who in row.waited_for_healing]
    events = named_events(waiting, lambda row: f" (a standstill of {cell(interval_of(row), ' s')}{_fault_length(row)})")
    texts = [f"{events}, {who} resume only after the fault has ended"] if waiting else []
    if recovered := [(interval[1], row) for interval, row in measured if interval[1] and row not in waiting]:
        upper, row = max(recovered, key=lambda pair: pair[0])
        subject = "in the other events they" if waiting else who
        texts.append(f"{subject} stood still for at most {cell(float(upper), ' s')} ({when(row)})")
    return texts or ([f"{who} never stood still"] if measured else [])


def _fault_length(row: Row) -> str:
    return f" for a fault of {row.fault_s:.0f} s" if row.fault_s else ""


def _what_to_do(candidate: Candidate, is_interrupted: bool) -> str:
    losing = [row for row in candidate.rows if row.needs_advice]
    if candidate.changes:
        return _effect_of_advice(candidate)
    if losing and all(row.advice and row.advice.is_unavoidable for row in losing):
        losses = "this loss" if len(losing) == 1 else "these losses"
        return f"No known setting avoids {losses if all(row.lost for row in losing) else 'this'}."
    if losing and is_interrupted:
        return "The assessment was interrupted before it had advice for all losses."
    untried = [change for row in losing if row.advice for change in row.advice.changes]
    if any(change.edit for change in untried):
        what = listed(dict.fromkeys(f"`{change}`" for change in untried))
        return f"The lab advises {what}, but cannot edit your files to try it."
    if any(row.advice for row in losing):
        return "The lab has confirmed no change yet; the table says why."
    if losing:
        return "No advice was sought. A setting may avoid this, so repeat the command without --no-advice."
    if any(row.verdict == INVALID or row.exceeds_downtime for row in candidate.rows):
        return "The lab seeks advice only against lost messages, so it has none against this failure."
    if not candidate.rows or any(row.verdict != VALID for row in candidate.rows if row.is_applicable):
        return "These runs give no reason to change a setting, but they say nothing about the events without a result."
    return "The events that were tried call for no change of a setting."


def _effect_of_advice(candidate: Candidate) -> str:
    """Return what the table with all the advice has shown, and nothing that it has not."""
    changes, rows = candidate.changes, candidate.advised_rows
    what = listed(f"`{change}`" for change in changes) if len(changes) <= NAMED else f"{len(changes)} changed settings"
    still_losing = [row for row in rows if row.lost]
    valid = {row.event for row in rows if row.verdict == VALID and not row.lost}
    tried = [row for row in candidate.rows if row.verdict != NOT_TRIED]
    unproven = [row for row in tried if row.event not in valid | {each.event for each in still_losing}]
    if not valid and not still_losing:
        return f"The lab advises {what}, but no run with all of the advice has confirmed it."
    if still_losing:
        clauses = [f"With {what}, messages were still lost {named_events(still_losing)}"]
    else:
        where = f" {named_events([row for row in rows if row.event in valid])}" if unproven else ""
        clauses = [f"With {what}, no message was lost{where}"]
    if unproven:
        clauses.append(f"the advice is not confirmed {named_events(unproven)}")
    if worse := [row for row in candidate.rows if row.event in candidate.worse]:
        ways = dict.fromkeys(candidate.worse[row.event].removeprefix("With the advice").strip(",. ") for row in worse)
        how = f" (one run{' each' if len(worse) > 1 else ''}: {'; '.join(ways)})" if len(ways) <= NAMED else ""
        clauses.append(f"but the result got worse {named_events(worse)}{how}")
    if candidate.latency_cost is not None:
        clauses.append(candidate.latency_cost.summary)
    objections = [f"About `{change.setting}`: {change.vendor}" for change in changes if change.vendor]
    decision = _decision(candidate) if objections and not still_losing and not unproven else ""
    return " ".join(filter(None, (f"{'; '.join(clauses)}.", *objections, decision)))


def _decision(candidate: Candidate) -> str:
    """Return what the reader has to weigh, if confirmed advice with a drawback serves a single event."""
    helped = [row for row in candidate.rows if row.needs_advice]
    others = [row for row in candidate.rows if row.is_applicable and not row.needs_advice]
    if len(helped) != 1 or not others or not all(row.is_promised for row in others):
        return ""
    text = f"These runs needed the change only {when(helped[0])}"
    if known := listed(f"“{loss.what.rstrip('.')}”" for loss in losses_avoided_by_advice(candidate)):
        return f"{text}. In other tests it avoids these losses: {known}. Make it unless you can accept all of them."
    return f"{text}: make it if your messages must survive that."
