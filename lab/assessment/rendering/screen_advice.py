"""The advice of an assessment for a terminal, in full and in brief."""

from collections.abc import Iterator, Sequence

from checkers.remedy import ChangeKind
from lab.assessment.conclusions.advice import advice_steps
from lab.assessment.rendering import differences, steps
from lab.assessment.rendering.patches import instruction_lines
from lab.assessment.rendering.terminal_text import INDENT, wrapped
from lab.assessment.result import AdviceStep, Candidate, Change
from lab.events.added_defects import defects_phrase


def brief_advice_lines(candidate: Candidate, width: int) -> Iterator[str]:
    """Yield the section "What to change" with each change once: as the instructions of its patch, or else as a diff.
    Effects are left out if the summary lines "Change" and "Cost" state them. Yield nothing without advice."""
    if not advice_steps(candidate):
        return
    yield "What to change:"
    for step in advice_steps(candidate):
        yield from wrapped(f"{steps.step_title(candidate, step)}:", width)
        yield from _instruction_lines(step, width)
        for text in (*steps.brief_step_texts(candidate, step), _defects_text(step)):
            yield from wrapped(text, width, INDENT, first="  * ")
    for text in steps.brief_closing_remarks(candidate):
        yield from wrapped(text, width)


def _instruction_lines(step: AdviceStep, width: int) -> Iterator[str]:
    """Yield the terminal lines that say how to apply a step of the advice: its manual edits, such as adding nodes, and
    then its patch's instructions. A step without a usable patch is shown as a diff."""
    patch = step.patch
    if patch is None or not (patch.path or patch.steps):
        yield from _change_lines(step, width)
        return
    for change in step.changes:
        yield from wrapped(change.edit, width, INDENT, first="  + ")
    yield from instruction_lines(patch, width)


def _defects_text(step: AdviceStep) -> str:
    """Return a warning about the known defects of a step; empty if its patch's instructions already name them all."""
    instructions = step.patch.instructions() if step.patch else []
    instruction_text = " ".join(instruction.text for instruction in instructions)
    defects = [exposure.loss for exposure in step.defects]
    if all(f"{defect.id}`" in instruction_text for defect in defects):
        return ""
    return f"Even with this step, messages may be lost by {defects_phrase(defects)}."


def advice_lines(candidate: Candidate, width: int) -> Iterator[str]:
    """Yield the section "What to change" for a terminal: each step of the advice with its changes and its effects.
    Yield nothing without advice."""
    if not advice_steps(candidate):
        return
    yield "What to change:"
    for step in advice_steps(candidate):
        yield from wrapped(f"{steps.step_title(candidate, step)}:", width)
        yield from _change_lines(step, width)
        for text in (*steps.effect_texts(candidate, step), *steps.step_remarks(candidate, step)):
            yield from wrapped(text, width, INDENT, first="  * ")
    for text in steps.closing_remarks(candidate):
        yield from wrapped(text, width)


def _change_lines(step: AdviceStep, width: int) -> Iterator[str]:
    """Yield the changes in a step of the advice as a diff for a terminal: first those of the cluster, and then those of
    the application below a heading."""
    yield from _diff_lines(differences.cluster_changes(step), width)
    settings = differences.application_changes(step)
    needs = differences.application_needs(step)
    if settings or needs:
        yield f"  {differences.IN_APPLICATION}:"
    for text in needs:
        yield from wrapped(text, width, f"{INDENT}  ", first="    + ")
    yield from (f"  {line}" for line in _diff_lines(settings, width - 2))


def _diff_lines(changes: Sequence[Change], width: int) -> Iterator[str]:
    """Yield changes as a diff for a terminal: those of the topology, then the lines of the settings, and then the edits
    that no line shows."""
    for change in changes:
        if change.kind is ChangeKind.TOPOLOGY:
            yield from wrapped(change.edit, width, INDENT, first="  + ")
    for hunk in differences.merged_hunks(changes):
        yield from wrapped(hunk.where, width, "  ")
        yield from (f"  {row}" for row in hunk.rows)
    for change in changes:
        if change.kind is not ChangeKind.TOPOLOGY:
            yield from wrapped(change.edit, width, INDENT)
