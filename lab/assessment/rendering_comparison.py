"""The answer to "should we move?": how each further candidate differs from the first, and what advice achieves."""

from collections.abc import Sequence
from dataclasses import replace

from lab.assessment.rendering_known_losses import losses_without_remedy, protective_settings
from lab.assessment.rendering_phrases import counted, listed, named_events, shown_row
from lab.assessment.rendering_summary import has_survived, is_safe, is_unsafe, own_notes
from lab.assessment.result import INVALID, VALID, Assessment, Candidate, Row
from lab.assessment.rows import ADD_OPERATOR, PRODUCERS, STALLS


def comparisons(assessment: Assessment) -> list[str]:
    """Return a short paragraph for each choice that the reader has; none for a single candidate."""
    if len(assessment.candidates) < 2:
        return []
    first, *others = assessment.candidates
    texts = [" ".join((text, *own_notes(assessment, other))) for other in others if (text := _compared(other, first))]
    return list(filter(None, (_choice(first, others), *map(_with_advice, assessment.candidates), *texts)))


def _choice(first: Candidate, others: Sequence[Candidate]) -> str:
    """Return what to do if only the first is safe, with its advice. That may stop sends where another one goes on."""
    stalling = {row.event for row in _stalling_rows(first)}
    if not is_safe(first.advised_rows):
        return ""
    if not all(is_unsafe(each.advised_rows or each.rows) for each in others):
        return ""
    serving = [each for each in others if stalling <= {row.event for row in each.rows if _is_safe_and_serves(row)}]
    names = " or ".join(f"“{each.name}”" for each in serving if not each.is_deprecated)
    deprecated = "".join(f" Do not move to “{each.name}”: it is deprecated." for each in others if each.is_deprecated)
    events = named_events(_stalling_rows(first))
    if not stalling or not names:
        unsafe = " or ".join(f"“{each.name}”" for each in others)
        return (
            f"By these runs, keep “{first.name}” and follow the advice. With the settings that were tried, a move to "
            f"{unsafe} would not make you safe."
        )
    return (
        f"By these runs, keep “{first.name}” and follow the advice if losing no message matters most. If sends must "
        f"resume by themselves {events}, move to {names}, with the drawbacks that follow.{deprecated}"
    )


def _is_safe_and_serves(row: Row) -> bool:
    return shown_row(row).tone == "valid" and PRODUCERS not in row.waited_for_healing and not row.operator


def _stalling_rows(candidate: Candidate) -> list[Row]:
    return [row for row in candidate.advised_rows if candidate.worse.get(row.event) == STALLS]


def _compared(other: Candidate, first: Candidate) -> str:
    """Return a paragraph on where either candidate is safer, and on the failures and known losses of the other."""
    firsts = {row.event: row for row in first.rows}
    rows = [row for row in other.rows if row.event in firsts]
    sentences = []
    if safer := [row for row in rows if _is_safer(row, firsts[row.event])]:
        sentences.append(f"“{other.name}” is safer than “{first.name}” {named_events(safer)}.")
        if settings := listed(f"`{setting}`" for setting in protective_settings(other)):
            sentences.append(f"It was tested with {settings}; without that, it is known to lose messages.")
    if less_safe := [row for row in rows if _is_safer(firsts[row.event], row)]:
        sentences.append(f"“{first.name}” is safer than “{other.name}” {named_events(less_safe)}.")
    if alone := [row for row in rows if row.verdict == INVALID != firsts[row.event].verdict and row not in less_safe]:
        sentences.append(f"“{other.name}” failed {named_events(alone, lambda row: _harm(row, other.name))}.")
    if lucky := [row for row in rows if row.verdict == VALID and not row.is_promised and firsts[row.event].lost]:
        sentences.append(f"“{other.name}” lost nothing {named_events(lucky)}, but its settings do not promise that.")
    if failing := [row for row in rows if row.verdict == firsts[row.event].verdict == INVALID]:
        events = named_events(failing, lambda row: _harm(row, other.name))
        sentences.append(f"Neither “{first.name}” nor “{other.name}” is safe {events}.")
        if len(failing) == 1 and (advice := failing[0].advice) and advice.is_unavoidable:
            sentences += filter(None, (f"No known setting makes “{other.name}” safe in that event.", advice.failures))
    if still := [row for row in other.advised_rows if row.verdict == INVALID]:
        events = named_events(still, lambda row: _harm(row, other.name))
        sentences.append(f"With {listed(f'`{change}`' for change in other.changes)}, “{other.name}” failed {events}.")
    if any(ADD_OPERATOR in firsts[row.event].operator and _is_safe_and_serves(row) for row in rows):
        sentences.append(f"Unlike “{first.name}”, “{other.name}” fails over without an operator.")
    if sentences and (added := set(losses_without_remedy(other)) - set(losses_without_remedy(first))):
        sentences.append(f"Beyond any that the two share, “{other.name}” has {_known(len(added))}.")
    return " ".join(sentences)


def _is_safer(row: Row, other: Row) -> bool:
    """Return whether `row` survived as promised, and `other` lost messages or did not recover. Further checks do not
    count, since systems differ in them."""
    return shown_row(replace(row, exceeds_downtime=False)).tone == "valid" and other.needs_advice


def _harm(row: Row, name: str) -> str:
    clauses = [f"{counted(row.lost, 'message was', 'messages were')} lost" if row.lost else "no loss is proven"]
    if row.lost and row.lost == row.never_handled:
        return f" (in “{name}”, consumers missed {counted(row.lost, 'acknowledged message')})"
    clauses += row.findings[:2]
    return f" (in “{name}”, {'; '.join(clauses)})"


def _with_advice(candidate: Candidate) -> str:
    """Return what the advice is, if the candidate survived all events with it, and where it then refuses sends."""
    rows = [row for row in candidate.advised_rows if row.is_applicable]
    if not has_survived(rows):
        return ""
    changes = listed(f"`{change}`" for change in candidate.changes)
    text = f"“{candidate.name}” with the advice ({changes}) lost nothing in any event that was tried, one run each."
    if lucky := [row for row in rows if not row.is_promised]:
        text += f" That may have been luck {named_events(lucky)}."
    if stalling := _stalling_rows(candidate):
        text += f" The price is availability: {named_events(stalling)}, sends stop for as long as the fault lasts."
        if candidate.advice_needs_all_replicas:
            text += " A send then needs every replica, so a failover does not help."
            text += " Expect the same while any replica is down, also for maintenance."
    if known := losses_without_remedy(candidate):
        text += f" It may still have {_known(len(known))}."
    return text


def _known(number: int) -> str:
    return f"{counted(number, 'known loss', 'known losses')} without a remedy (listed below)"
