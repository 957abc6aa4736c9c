"""The answer to "should we move?": how each further candidate differs from the first, and what advice achieves."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.assessment.rendering_known_losses import losses_without_remedy, protective_settings
from lab.assessment.rendering_phrases import NAMED, counted, listed, named_events, sentence, shown_row, when
from lab.assessment.rendering_summary import has_survived, is_safe, is_unsafe, own_notes
from lab.assessment.result import INVALID, VALID, Assessment, Candidate, Row
from lab.assessment.rows import PRODUCERS

CHOICE: Final = "Recommendation"


def comparisons(assessment: Assessment) -> dict[str, list[str]]:
    """Return by their headings the points for and against each choice of the reader; none for a single candidate."""
    if len(assessment.candidates) < 2:
        return {}
    first, *others = assessment.candidates
    lists = {CHOICE: list(_choice(first, others))}
    for candidate in assessment.candidates:
        if candidate is not first and (points := list(_differences(candidate, first))):
            points += [*_added_losses(candidate, first), *own_notes(assessment, candidate)]
            lists[f"“{candidate.name}”, compared with “{first.name}” as it is"] = points
        lists[f"“{candidate.name}” with the advice"] = list(_with_advice(candidate))
    return {title: points for title, points in lists.items() if points}


def _choice(first: Candidate, others: Sequence[Candidate]) -> Iterator[str]:
    """Yield what to do if only the first is safe, with its advice. That may stop sends where another one goes on."""
    best_rows = ([row for row in each.advised_rows or each.rows if not row.is_accepted] for each in others)
    if not is_safe(first.advised_rows) or not all(map(is_unsafe, best_rows)):
        return
    unsafe = " or ".join(f"“{each.name}”" for each in others)
    yield (
        f"If losing no message matters most, keep “{first.name}” and set {_changes(first)}. With the settings that "
        f"were tried, a move to {unsafe} would not make you safe."
    )
    if stalling := _stalling_rows(first):
        events = {row.event for row in stalling}
        serving = [each for each in others if events <= {row.event for row in each.rows if _is_safe_and_serves(row)}]
        names = " or ".join(f"“{each.name}”" for each in serving if not each.is_deprecated)
        move = f"move to {names}, with the drawbacks below" if names else "none of these candidates can be recommended"
        yield f"With those settings, sends stop {named_events(stalling)}. If they must resume by themselves, {move}."
    yield from (f"Do not move to “{each.name}”: it is deprecated." for each in others if each.is_deprecated)


def _is_safe_and_serves(row: Row) -> bool:
    return shown_row(row).tone == "valid" and PRODUCERS not in row.waited_for_healing and not row.operator


def _stalling_rows(candidate: Candidate) -> list[Row]:
    """Return the rows with the advice in which only the advice stops sends until the fault ends."""
    serving = {row.event for row in candidate.rows if not row.stalls}
    return [row for row in candidate.advised_rows if row.stalls and row.event in serving]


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
    yield from _failures(rows, first)
    if lucky := [row for row in rows if row.verdict == VALID and not row.is_promised and firsts[row.event].lost]:
        yield f"It lost nothing {named_events(lucky)}, but its settings do not promise that."


def _is_safer(row: Row, other: Row) -> bool:
    """Return whether `row` survived as promised, and `other` lost messages or did not recover. Further checks do not
    count, since systems differ in them."""
    return shown_row(replace(row, exceeds_downtime=False)).tone == "valid" and other.needs_advice


def _failures(rows: Sequence[Row], first: Candidate | None = None) -> Iterator[str]:
    """Yield the harm in the worst of the invalid rows, each with what the `first` candidate lost in that event."""
    asides = {row.event: f" (“{first.name}” lost {row.lost:,})" for row in first.rows if row.lost} if first else {}
    failing = sorted((row for row in rows if row.verdict == INVALID), key=lambda row: not row.needs_advice)
    for row in failing[:NAMED]:
        text = sentence(f"{when(row)}, {_harm(row)}{asides.get(row.event, '')}")
        if row.advice and row.advice.is_unavoidable:
            text += f" No known setting avoids that. {row.advice.failures}".rstrip()
        yield f"{text} You have accepted this event." if row.is_accepted else text
    if failing[NAMED:]:
        yield f"It also failed {named_events(failing[NAMED:])}."


def _harm(row: Row) -> str:
    """Return a clause about what an invalid row meant for clients."""
    if row.lost:
        messages = counted(row.lost, "acknowledged message")
        return f"its consumers missed {messages}" if row.lost == row.never_handled else f"it lost {messages}"
    if row.never_recovered:
        return "it did not recover"
    found = f": {'; '.join(row.findings[:2])}" if row.findings else ""
    if not row.is_loss_excluded:
        return f"the lab could not tell whether it lost messages, and a check failed{found}"
    has_resumed = all(down and down[1] is not None for down in (row.producers_down_s, row.consumers_down_s))
    return f"it lost nothing{' and served its clients again' if has_resumed else ''}, but a check failed{found}"


def _added_losses(other: Candidate, first: Candidate) -> Iterator[str]:
    if added := set(losses_without_remedy(other)) - set(losses_without_remedy(first)):
        yield f"It has {_known(len(added))} that “{first.name}” does not have (listed below)."


def _with_advice(candidate: Candidate) -> Iterator[str]:
    """Yield where the candidate still fails with its advice, or else what that costs. Nothing if it is undecided."""
    rows = [row for row in candidate.advised_rows if row.is_applicable]
    if failures := list(_failures(rows)):
        yield f"Setting {_changes(candidate)} did not make it safe."
        yield from failures
    if not has_survived(rows):
        return
    lucky = named_events([row for row in rows if not row.is_promised])
    doubt = lucky and f" That may have been luck {lucky}."
    yield f"With {_changes(candidate)}, it lost nothing in any event that was tried, one run each.{doubt}"
    if stalling := _stalling_rows(candidate):
        yield f"The price is availability: {named_events(stalling)}, sends stop for as long as the fault lasts."
        if candidate.advice_needs_all_replicas:
            yield (
                "A send then needs every replica, so a failover does not help, and the maintenance of a replica stops "
                "sends, too. A further replica may avoid that, but was not tested with this candidate."
            )
    if known := losses_without_remedy(candidate):
        yield f"It may still have {_known(len(known))} (listed below)."


def _changes(candidate: Candidate) -> str:
    return listed(f"`{change}`" for change in candidate.changes)


def _known(number: int) -> str:
    return f"{counted(number, 'known loss', 'known losses')} without a remedy"
