"""The answer to "should we move?": how each further candidate differs from the first, and what advice achieves."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.explanation.formatting import listed, many, sentence
from lab.assessment.rendering.known_losses import losses_without_remedy, protective_settings
from lab.assessment.rendering.phrases import NAMED, named_events, shown_row, when
from lab.assessment.rendering.summary import has_survived, is_safe, is_unsafe, own_notes
from lab.assessment.result import INVALID, VALID, Assessment, Candidate, Row
from lab.assessment.trials.rows import PRODUCERS, REACHES_BACK

CHOICE: Final = "Recommendation"
NEEDS_ALL: Final = (
    "a send needs every replica, so sends stop while any of them is down, also for maintenance. A failover does not "
    "help."
)


def comparisons(assessment: Assessment) -> dict[str, list[str]]:
    """Return by their headings the points for and against each choice of the reader; none for a single candidate."""
    if len(assessment.candidates) < 2:
        return {}
    first, *others = assessment.candidates
    lists = {CHOICE: list(_choice(first, others)), f"“{first.name}” as it is": list(_as_it_is(first))}
    for candidate in assessment.candidates:
        if candidate is not first and (points := list(_differences(candidate, first))):
            points += [*_known_losses(candidate), *own_notes(assessment, candidate)]
            lists[f"“{candidate.name}”, compared with “{first.name}” as it is"] = points
        lists[f"“{candidate.name}” with the advice"] = list(_with_advice(candidate))
    return {title: points for title, points in lists.items() if points}


def _choice(first: Candidate, others: Sequence[Candidate]) -> Iterator[str]:
    """Yield what to do if only the first is safe, with its advice. That may stop sends where another one goes on."""
    advised = _unaccepted(first.advised_rows)
    if not is_safe(advised) or not all(is_unsafe(_unaccepted(each.advised_rows or each.rows)) for each in others):
        return
    unsafe = " or ".join(f"“{each.name}”" for each in others)
    scope = " in the events that you have not accepted" if len(advised) < len(first.advised_rows) else ""
    yield (
        f"If losing no message{scope} matters most, keep “{first.name}” and set {_changes(first)}. With the settings "
        f"that were tried, a move to {unsafe} would not make you safe."
    )
    if stalling := [row for row in advised if row.stalls]:
        events = named_events(stalling)
        stop = f"sends stop {events}, for at least as long as the fault lasts."
        yield f"With those settings, {NEEDS_ALL if first.advice_needs_all_replicas else stop}"
        if names := " or ".join(filter(None, (_serving_variant(each, stalling) for each in others))):
            yield f"If sends must resume by themselves {events}, move to {names}, with the drawbacks below."
        else:
            yield "If sends must resume by themselves, these runs give no candidate to recommend."
        if pairs := listed(f"“{each.name}”" for each in (first, *others) if each.replicas == 2):
            yield f"{pairs} had only two replicas. A third one may change the result, so assess that next."
    yield from (f"Do not move to “{each.name}”: it is deprecated." for each in others if each.is_deprecated)


def _unaccepted(rows: Sequence[Row]) -> list[Row]:
    return [row for row in rows if not row.is_accepted]


def _serving_variant(candidate: Candidate, stalling: Sequence[Row]) -> str:
    """Return the name of a supported candidate, with its advice if it needs that, which is safe and goes on sending in
    the events of these rows; else an empty text."""
    for suffix, rows in (("", candidate.rows), (" with its advice", candidate.advised_rows)):
        serving = {row.event for row in rows if _is_safe_and_serves(row)}
        if not candidate.is_deprecated and all(row.event in serving for row in stalling):
            return f"“{candidate.name}”{suffix}"
    return ""


def _is_safe_and_serves(row: Row) -> bool:
    return shown_row(row).tone == "valid" and PRODUCERS not in row.waited_for_healing and not row.operator


def _as_it_is(first: Candidate) -> Iterator[str]:
    if is_safe(first.rows):
        yield " ".join(("It lost nothing in any event that was tried, one run each.", *first.configuration.conditions))
    yield from _drawbacks(first.rows)
    yield from _known_losses(first)


def _differences(other: Candidate, first: Candidate) -> Iterator[str]:
    """Yield where the other candidate is safer or less safe than the first, and where else it fails."""
    firsts = {row.event: row for row in first.rows}
    rows = [row for row in other.rows if row.event in firsts]
    if safer := [row for row in rows if _is_safer(row, firsts[row.event])]:
        settings = listed(f"`{setting}`" for setting in protective_settings(other))
        condition = settings and f" It was tested with {settings}; without that, it is known to lose messages."
        yield f"It is safer {named_events(safer)}.{condition}"
    if any(firsts[row.event].needs_promotion and _is_safe_and_serves(row) for row in rows):
        yield f"Unlike “{first.name}”, it fails over without an operator."
    if less_safe := [row for row in rows if _is_safer(firsts[row.event], row)]:
        yield f"It is less safe {named_events(less_safe)}."
    yield from _drawbacks(other.rows)
    if lucky := [row for row in rows if row.verdict == VALID and not row.is_promised and firsts[row.event].lost]:
        yield f"It lost nothing {named_events(lucky)}, but its settings do not promise that."


def _is_safer(row: Row, other: Row) -> bool:
    """Return whether `row` survived as promised, and `other` lost messages or did not recover. Further checks do not
    count, since systems differ in them."""
    return shown_row(replace(row, exceeds_downtime=False)).tone == "valid" and other.needs_advice


def _drawbacks(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the harm in the worst of the invalid rows, and where clients stood still for too long."""
    failing = [row for row in rows if row.verdict == INVALID]
    failing.sort(key=lambda row: (row.is_accepted, not row.never_recovered, -(row.lost or 0)))
    yield from (" ".join(filter(None, _failure(row))) for row in failing[:NAMED])
    if losing := [row for row in failing[NAMED:] if row.lost]:
        yield f"It also lost messages {named_events(losing)}."
    if others := [row for row in failing[NAMED:] if not row.lost]:
        yield f"It also failed {named_events(others)}."
    if stalling := [row for row in rows if row.stalls]:
        yield f"Sends stop {named_events(stalling)}, for at least as long as the fault lasts."
    if slow := [row for row in rows if row.exceeds_downtime]:
        yield f"It exceeds the allowed downtime {named_events(slow)}."


def _failure(row: Row) -> Iterator[str]:
    """Yield the sentences about an invalid row."""
    yield sentence(f"{when(row)}{' and an operator promotes a replica' if row.needs_promotion else ''}, {_harm(row)}")
    if REACHES_BACK in row.notes:
        yield REACHES_BACK
    if row.advice and row.advice.is_unavoidable:
        yield from ("No known setting avoids that.", row.advice.failures)
    if row.is_accepted:
        yield "You have accepted this event."


def _harm(row: Row) -> str:
    """Return a clause about what an invalid row meant for clients."""
    messages = many(row.lost or 0, "acknowledged message")
    if row.lost and row.lost == row.never_handled:
        return f"its consumers missed {messages}. That counts as a loss, although no broker is known to have lost any"
    if row.needs_advice:
        return f"it lost {messages}" if row.lost else "it did not recover"
    failed = f"a check failed: {'; '.join(row.findings)}" if row.findings else "a check failed"
    if not row.is_decided:
        return f"{failed}. The lab could not tell whether messages were lost"
    has_resumed = all(down and down[1] is not None for down in (row.producers_down_s, row.consumers_down_s))
    return f"{failed}. No loss is proven in that run{', and clients were served again' if has_resumed else ''}"


def _known_losses(candidate: Candidate) -> Iterator[str]:
    if known := losses_without_remedy(candidate):
        losses = many(len(known), "loss")
        yield f"Other tests of the lab found {losses} without a known remedy that it may have (listed below)."


def _with_advice(candidate: Candidate) -> Iterator[str]:
    """Yield what the advice has achieved, and what it costs; nothing without advice."""
    if not (rows := [row for row in candidate.advised_rows if row.is_applicable]):
        return
    if has_survived(rows):
        lucky = named_events([row for row in rows if not row.is_promised])
        doubt = lucky and f" That may have been luck {lucky}."
        yield f"With {_changes(candidate)}, it lost nothing in any event that was tried, one run each.{doubt}"
    elif any(row.verdict == INVALID for row in rows):
        yield f"Setting {_changes(candidate)} did not make it safe in every event."
    else:
        yield f"With {_changes(candidate)}, not every event has a result."
    yield from _drawbacks(rows)
    if candidate.advice_needs_all_replicas:
        yield sentence(NEEDS_ALL)
    if has_survived(rows):
        yield from _known_losses(candidate)


def _changes(candidate: Candidate) -> str:
    return listed(f"`{change}`" for change in candidate.changes)
