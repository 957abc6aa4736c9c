"""Renders an assessment for a terminal. The three lines and the page's path come last, to stay visible."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from checkers.remedy import ChangeKind
from checkers.text.escaping import visible_line
from checkers.text.formatting import joined
from lab.assessment.conclusions.advice import steps_of
from lab.assessment.conclusions.table import result_of
from lab.assessment.rendering import differences, first_screen, phrases, programs, steps, summary
from lab.assessment.rendering import tradeoffs as costs
from lab.assessment.rendering.comparison import CHOICE, comparisons, mode_choices
from lab.assessment.rendering.known_losses import known_losses
from lab.assessment.rendering.patches import patch_lines
from lab.assessment.rendering.risk_change_cost import LABELS, three_lines
from lab.assessment.rendering.screen_table import events_table
from lab.assessment.rendering.terminal_text import INDENT, screen_width, table_lines, titled_items, wrapped
from lab.assessment.result import AdviceStep, Assessment, Candidate, Change, Row
from lab.events.known_defects import defects_sentence

FILES_NAMED: Final = 6

Block = list[str]


def render_row(row: Row) -> str:
    """Return one line for a row that has just ended."""
    shown = phrases.shown_row(row)
    details = shown.other_figures if row.lost or result_of(row).is_survived else (row.reason,)
    return visible_line("; ".join(filter(None, (f"{row.title}: {shown.headline}", *details))))


def render_text(assessment: Assessment, width: int | None = None, *, verbose: bool = True) -> str:
    """Return the assessment in lines that fit `width`, apart from commands and paths. With `verbose`, all that the page
    says stands before the advice, and no row is folded."""
    width, candidates = screen_width(width), assessment.candidates
    blocks = [*_background(assessment, width)] if verbose else []
    if len(candidates) > 1 and (differing := differences.differing_settings(candidates)):
        blocks.append(table_lines(("what differs", *(each.name for each in candidates)), differing, width))
    for question, answer in mode_choices(assessment).items():
        blocks.append([*wrapped(question, width), *wrapped(answer, width, "  ")])
    for candidate in candidates:
        blocks += [_heading(candidate, width), [*_advice(candidate, width)]]
        blocks += [[*patch_lines(patch, width)] for patch in candidate.patches]
        blocks.append(events_table(candidate.rows, width, candidate.configuration.settings, folds=not verbose))
        blocks.append(programs.screen_lines(candidate, width, verbose=verbose))
        blocks.append([] if verbose else wrapped(defects_sentence(candidate.known_defects), width))
    blocks.append(titled_items("Note", first_screen.cautions(assessment), width))
    blocks += ([*_three_lines(assessment, candidate, width)] for candidate in candidates)
    blocks.append(titled_items(CHOICE, comparisons(assessment).get(CHOICE, ()), width))
    page = [f"page: {_near(assessment.page)}"] if assessment.page else []
    blocks.append([*wrapped(summary.verdict_text(assessment), width), *page])
    return "\n\n".join("\n".join(map(visible_line, block)) for block in blocks if block)


def _heading(candidate: Candidate, width: int) -> Block:
    files = candidate.configuration.files
    read = f"; read from {joined([*files], FILES_NAMED)}" if files else ""
    return wrapped(f"{candidate.name}: {phrases.heading(candidate)}{read}", width)


def _three_lines(assessment: Assessment, candidate: Candidate, width: int) -> Iterator[str]:
    if len(assessment.candidates) > 1:
        yield from wrapped(f"{candidate.name}:", width)
    indent = " " * (max(map(len, LABELS)) + len(": "))
    for line in three_lines(assessment, candidate):
        yield from wrapped(line.text, width, indent, first=f"{line.label}:".ljust(len(indent)))


def _advice(candidate: Candidate, width: int) -> Iterator[str]:
    if not steps_of(candidate):
        return
    yield "What to change:"
    for step in steps_of(candidate):
        yield from wrapped(f"{steps.title(candidate, step)}:", width)
        yield from _changes(step, width)
        for text in (*steps.effects(candidate, step), *steps.remarks(candidate, step)):
            yield from wrapped(text, width, INDENT, first="  * ")
    for text in steps.closing_remarks(candidate):
        yield from wrapped(text, width)


def _changes(step: AdviceStep, width: int) -> Iterator[str]:
    yield from _diff(differences.changes_of_cluster(step), width)
    settings, needs = differences.changes_of_application(step), differences.needs_of_clients(step)
    if settings or needs:
        yield f"  {differences.IN_APPLICATION}:"
    for text in needs:
        yield from wrapped(text, width, f"{INDENT}  ", first="    + ")
    yield from (f"  {line}" for line in _diff(settings, width - 2))


def _diff(changes: Sequence[Change], width: int) -> Iterator[str]:
    """Yield the changes of the topology, the lines of the settings, and the edits that no line shows."""
    for change in (change for change in changes if change.kind is ChangeKind.TOPOLOGY):
        yield from wrapped(change.edit, width, INDENT, first="  + ")
    for hunk in differences.merged_hunks(changes):
        yield from wrapped(hunk.where, width, "  ")
        yield from (f"  {row}" for row in hunk.rows)
    for change in (change for change in changes if change.kind is not ChangeKind.TOPOLOGY):
        yield from wrapped(change.edit, width, INDENT)


def _background(assessment: Assessment, width: int) -> Iterator[Block]:
    """Yield what only --verbose shows."""
    candidates = assessment.candidates
    for candidate in candidates:
        losses, downtime, _ = summary.three_answers(candidate)
        texts = (losses, downtime, *summary.missing_results(candidate), *summary.own_notes(assessment, candidate))
        yield titled_items(candidate.name, texts, width)
        yield from _of_candidate(candidate, width)
    for title, lines in (summary.closing_lists(assessment) | comparisons(assessment)).items():
        yield titled_items(title, () if title == CHOICE else lines, width)
    if len(candidates) > 1 and (tradeoffs := costs.tradeoffs(candidates)):
        for name, *values in tradeoffs:
            yield titled_items(name, map(": ".join, zip(costs.HEAD[1:], values, strict=False)), width)
        yield wrapped(costs.method(candidates), width)
    for name, known, text in known_losses(assessment):
        items = [f"{loss.what.rstrip('.')} ({loss.versions}); avoided by: {loss.avoided_by}" for loss in known]
        yield [*titled_items(f"Known losses of {name}", items, width), *wrapped(text, width)]
    yield wrapped(phrases.conditions(assessment), width)


def _of_candidate(candidate: Candidate, width: int) -> Iterator[Block]:
    yield titled_items("Audit", (f"{each.level} {each.kind}: {each.sentence}" for each in candidate.findings), width)
    yield [line for row in candidate.rows for line in _details(row, width)]
    for step in steps_of(candidate):
        tried = [row for row in step.rows if not row.is_skipped]
        yield [f"{steps.title(candidate, step)}:", *events_table(tried, width, folds=False)]
        yield [*wrapped(phrases.skipped_text(step.rows), width)]
    for title, rows in phrases.CAUTIONS.items():
        yield titled_items(title, (f"{event}: {text}" for event, text in rows(candidate)), width)
    if (cost := candidate.latency_cost) is not None:
        figures = [(each.label, str(each.first), str(each.second), each.finding_text) for each in cost.differences]
        head = ("time to acknowledge", "your settings", "with the advice", "difference")
        yield [*table_lines(head, figures, width), *wrapped(cost.method, width)]
    yield titled_items("Settings that decide", map(str, candidate.configuration.deciding_settings), width)
    for title, lines in phrases.differences_from_files(candidate).items():
        yield titled_items(title, lines, width)


def _details(row: Row, width: int) -> Iterator[str]:
    shown = phrases.shown_row(row)
    yield from wrapped(f"{row.event}: {row.title}", width)
    for text in ("; ".join(shown.other_figures), " ".join(shown.remarks), phrases.advice_text(row)):
        yield from wrapped(text, width, INDENT)
    if row.report:
        yield f"{INDENT}report: {_near(row.report)}"
    if row.command:
        yield f"{INDENT}again:  {row.command}"


def _near(path: Path) -> Path:
    """Return a path relative to the current folder if it is below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
