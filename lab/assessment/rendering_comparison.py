"""The answer to "should we move?": how each further candidate differs from the first, and what advice achieves."""

from dataclasses import replace

from lab.assessment.rendering_phrases import counted, listed, named_events, shown_row
from lab.assessment.rendering_summary import own_notes
from lab.assessment.result import INVALID, VALID, Assessment, Candidate, Row
from lab.assessment.rows import ADD_OPERATOR, STALLS


def comparisons(assessment: Assessment) -> list[str]:
    """Return a short paragraph for each choice that the reader has; none for a single candidate."""
    if len(assessment.candidates) < 2:
        return []
    first, *others = assessment.candidates
    texts = [" ".join((text, *own_notes(assessment, other))) for other in others if (text := _compared(other, first))]
    return [*texts, *filter(None, map(_with_advice, assessment.candidates))]


def _compared(other: Candidate, first: Candidate) -> str:
    """Return where either candidate is safer with its own settings, and where both fail."""
    firsts = {row.event: row for row in first.rows}
    rows = [row for row in other.rows if row.event in firsts]
    sentences = []
    if safer := [row for row in rows if _is_safer(row, firsts[row.event])]:
        is_automatic = any(ADD_OPERATOR in firsts[row.event].operator and not row.operator for row in safer)
        failover = ", and it fails over without an operator" if is_automatic else ""
        sentences.append(f"“{other.name}” is safer than “{first.name}” {named_events(safer)}{failover}.")
    if less_safe := [row for row in rows if _is_safer(firsts[row.event], row)]:
        sentences.append(f"“{first.name}” is safer than “{other.name}” {named_events(less_safe)}.")
    if failing := [row for row in rows if row.verdict == firsts[row.event].verdict == INVALID]:
        sentences.append(f"Like “{first.name}”, “{other.name}” fails {named_events(failing, _harm)}.")
    return " ".join(sentences)


def _is_safer(row: Row, other: Row) -> bool:
    """One run without a loss may be luck, so the settings must also promise it. Only lost messages count against
    the other, since systems differ in their further checks."""
    return shown_row(replace(row, exceeds_downtime=False)).tone == "valid" and other.needs_advice


def _harm(row: Row) -> str:
    clauses = [f"it lost {counted(row.lost, 'message')}"] if row.lost else []
    clauses += ["no known setting avoids that"] if row.advice and row.advice.is_unavoidable and row.lost else []
    clauses += row.findings[:2]
    return f" ({'; '.join(clauses)})" if clauses else ""


def _with_advice(candidate: Candidate) -> str:
    """Return what the advice is, if the candidate survived all events with it, and where it then refuses sends."""
    rows = [row for row in candidate.advised_rows if row.is_applicable]
    if not rows or any(row.verdict != VALID or row.lost for row in rows):
        return ""
    changes = listed(f"`{change}`" for change in candidate.changes)
    text = f"“{candidate.name}” with the advice ({changes}) lost nothing in any event that was tried."
    if lucky := [row for row in rows if not row.is_promised]:
        text += f" That may have been luck {named_events(lucky)}."
    if stalling := [row for row in rows if candidate.worse.get(row.event) == STALLS]:
        text += f" The price is availability: {named_events(stalling)}, sends stop for as long as the fault lasts."
    return text
