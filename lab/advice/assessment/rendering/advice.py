"""Renders the changes that `lab assess` recommends, in full and in brief, and how to apply their patch."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import ChangeKind
from checkers.document.blocks import (
    Block,
    Code,
    Diff,
    Group,
    Paragraph,
    Prose,
    Section,
    Steps,
    Table,
    Text,
    prose_items,
)
from lab.advice.assessment.conclusions.advice import advice_steps
from lab.advice.assessment.rendering import differences, phrases, steps, tradeoffs
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.advice.assessment.result import AdviceStep, Assessment, Candidate, Change
from lab.advice.config_parsing.editing import ManualStep, StepKind
from lab.advice.events.added_defects import defects_phrase
from lab.advice.patches.patch import Patch

NEEDED: Final = "needed"
"""The kind of the folded sections that a reader needs to choose a cluster or to apply the advice."""


def advice_blocks(assessment: Assessment, candidate: Candidate) -> Iterator[Block]:
    """Yield all advice for one cluster: each step with its changes and effects, the patches, and the cost in latency.
    Without a step, it begins with the summary line "Change"."""
    if advice := advice_steps(candidate):
        yield from (_step_section(candidate, step) for step in advice)
        yield from (Paragraph(Prose(text), is_minor=True) for text in steps.closing_remarks(candidate))
    else:
        yield Paragraph(Prose(three_lines(assessment, candidate)[1].text))
    yield from map(patch_section, candidate.patches)
    if (cost := candidate.latency_cost) is not None:
        table = Table.of(tradeoffs.LATENCY_HEAD, tradeoffs.latency_lines(cost), is_wide=True, kind="columns")
        yield Section("Cost in latency", [table, Paragraph(cost.method, is_minor=True)], is_folded=True)


def brief_advice_blocks(candidate: Candidate) -> Iterator[Block]:
    """Yield each step of the advice with how to apply it, and with the remarks that the summary lacks.

    A step with a patch lists how to apply it, without the calls in the application: the summary names their settings.
    Any other step shows its settings.
    """
    if not (advice := advice_steps(candidate)):
        return
    for step in advice:
        if step.patch is not None and (step.patch.path or step.patch.steps):
            patch = _without_application(step.patch) if differences.application_changes(step) else step.patch
            how = [*(Diff(change.edit, is_prose=True) for change in step.changes), _instructions(patch)]
        else:
            how = [*_change_blocks(step)]
        remarks = prose_items([*steps.brief_step_texts(candidate, step), _defects_text(step)], "*")
        yield Section(steps.step_title(candidate, step), [Group(how), remarks])
    yield from (Paragraph(Prose(text)) for text in steps.brief_closing_remarks(candidate))


def patch_section(patch: Patch) -> Section:
    """Return the title of a patch with the instructions for applying it."""
    return Section(patch.title, [_instructions(patch)], is_folded=True, kind=NEEDED)


def _without_application(patch: Patch) -> Patch:
    """Return a patch with one step in place of all those in the application."""
    others = [step for step in patch.steps if step.kind is not StepKind.APPLICATION]
    return replace(patch, steps=(*others, ManualStep(StepKind.APPLICATION, "Change the application as the page says.")))


def _instructions(patch: Patch) -> Block:
    return Steps([(Prose(step.text), step.command) for step in patch.instructions()])


def _step_section(candidate: Candidate, step: AdviceStep) -> Section:
    """Return one step of the advice: its changes, and beside them what the runs with it have shown."""
    effect, *costs = steps.effect_texts(candidate, step)
    promise = phrases.shared_promise(step.rows)
    remarks = prose_items([*costs, *steps.step_remarks(candidate, step), promise], "*")
    changes = Table.of(("change", "now", "where", "the vendor's view"), map(_change_cells, step.changes), is_wide=True)
    effects: list[Block] = [
        Paragraph(Prose(effect)),
        Section("Its costs and limits in detail", [remarks], is_folded=True, kind=NEEDED),
        Section("Its changes in detail", [changes], is_folded=True),
    ]
    halves = Group([Group([*_change_blocks(step)]), Group(effects, kind="effect")], kind="beside-each-other")
    return Section(steps.step_title(candidate, step), [halves], kind="step")


def _change_cells(change: Change) -> list[Text]:
    return [
        Prose(steps.changes_text([change])),
        "the default" if change.current is None else Code(change.current),
        Prose("; ".join(phrases.place_phrases(change))),
        Prose(change.vendor),
    ]


def _change_blocks(step: AdviceStep) -> Iterator[Block]:
    """Yield the changes of a step as diffs: first those of the cluster, and then those of the application."""
    yield from _diff_blocks(differences.cluster_changes(step))
    needs = [Diff(text, is_prose=True) for text in differences.application_needs(step)]
    application = Section(differences.IN_APPLICATION, [*needs, *_diff_blocks(differences.application_changes(step))])
    yield Group([application], is_indented=True)


def _diff_blocks(changes: Sequence[Change]) -> Iterator[Block]:
    """Yield the changes of the topology, the diff of the files, and then what else must be edited by hand."""
    yield from (Diff(change.edit, is_prose=True) for change in changes if change.kind is ChangeKind.TOPOLOGY)
    yield from (Diff(hunk.added, hunk.removed, hunk.where) for hunk in differences.merged_hunks(changes))
    edits = [Paragraph(Prose(change.edit)) for change in changes if change.kind is not ChangeKind.TOPOLOGY]
    yield Group(edits, is_indented=True)


def _defects_text(step: AdviceStep) -> str:
    """Return a warning about the known defects of a step; empty if its patch's instructions already name them all."""
    defects = [exposure.loss for exposure in step.defects]  # each exposure names a known defect that loses messages
    if all(_patch_names_defect(step, defect.id) for defect in defects):
        return ""
    return f"Even with this step, messages may be lost by {defects_phrase(defects)}."


def _patch_names_defect(step: AdviceStep, defect_id: str) -> bool:
    """Tell whether the instructions of a step's patch mention a defect."""
    instructions = step.patch.instructions() if step.patch else []
    quoted_id = f"{defect_id}`"  # ids end a code span, and its closing backtick rules out longer ids
    return any(quoted_id in instruction.text for instruction in instructions)
