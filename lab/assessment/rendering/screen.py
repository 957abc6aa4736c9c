"""Renders an assessment for a terminal. The three lines and the page's path come last, to stay visible."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.text.escaping import visible_line
from checkers.text.formatting import joined
from lab.assessment.conclusions.advice import advice_steps
from lab.assessment.conclusions.table import row_result
from lab.assessment.rendering import differences, first_screen, phrases, programs, steps, summary
from lab.assessment.rendering import tradeoffs as costs
from lab.assessment.rendering.comparison import CHOICE, comparison_lists, mode_choices
from lab.assessment.rendering.known_losses import known_loss_sections
from lab.assessment.rendering.patches import patch_lines
from lab.assessment.rendering.risk_change_cost import LABELS, three_lines
from lab.assessment.rendering.screen_advice import advice_lines, brief_advice_lines
from lab.assessment.rendering.screen_table import events_table
from lab.assessment.rendering.terminal_text import INDENT, screen_width, table_lines, titled_items, wrapped
from lab.assessment.result import Assessment, Candidate, Row
from lab.events.known_defects import defects_sentence

FILES_NAMED: Final = 6

Block = list[str]


def render_row(row: Row) -> str:
    """Return the line that is printed when an event has ended: its result with its figures, or with the reason if it
    neither survived nor lost messages."""
    shown = phrases.shown_row(row)
    details = shown.other_figures if row.lost or row_result(row).is_survived else (row.reason,)
    return visible_line("; ".join(filter(None, (f"{row.title}: {shown.headline}", *details))))


def render_text(assessment: Assessment, width: int | None = None, *, verbose: bool = True) -> str:
    """Return an assessment for a terminal, in lines that fit `width` apart from commands and paths. The summary and the
    verdict come last, so that they stay visible.

    With `verbose`, all details of the HTML page come first, and the advice and the events are listed in full.
    """
    width = screen_width(width)
    candidates = assessment.candidates
    blocks = [*_verbose_blocks(assessment, width)] if verbose else []
    if len(candidates) > 1 and (differing := differences.differing_settings(candidates)):
        blocks.append(table_lines(("what differs", *(candidate.name for candidate in candidates)), differing, width))
    for question, answer in mode_choices(assessment, is_brief=not verbose).items():
        blocks.append([*wrapped(question, width), *wrapped(answer, width, "  ")])
    for candidate in candidates:
        blocks += _candidate_blocks(candidate, width, verbose=verbose)
    blocks.append(titled_items("Note", first_screen.cautions(assessment), width))
    blocks += ([*_summary_lines(assessment, candidate, width)] for candidate in candidates)
    blocks.append(titled_items(CHOICE, comparison_lists(assessment).get(CHOICE, ()), width))
    page = [f"page: {_relative_path(assessment.page)}"] if assessment.page else []
    blocks.append([*wrapped(summary.verdict_text(assessment), width), *page])
    return "\n\n".join("\n".join(map(visible_line, block)) for block in blocks if block)


def _candidate_blocks(candidate: Candidate, width: int, *, verbose: bool) -> Iterator[Block]:
    """Yield the blocks of lines about one cluster: its heading, the advice, the patches, the tables of the events and
    of the user's programs, and the known defects of its release."""
    yield _heading_lines(candidate, width)
    settings = candidate.configuration.settings
    if verbose:
        yield [*advice_lines(candidate, width)]
        for patch in candidate.patches:
            yield [*patch_lines(patch, width)]
        yield events_table(candidate.rows, width, settings, folds=False)
    else:
        yield [*brief_advice_lines(candidate, width)]
        defects = [exposure.loss for exposure in candidate.known_defects]
        table = events_table(candidate.rows, width, settings, folds=True, defects=defects)
        yield [*table, *wrapped(defects_sentence(candidate.known_defects), width)]
    yield programs.screen_lines(candidate, width, verbose=verbose)


def _heading_lines(candidate: Candidate, width: int) -> Block:
    """Return the lines that name a cluster, its system and the files from which it was read."""
    files = candidate.configuration.files
    read = f"; read from {joined([*files], FILES_NAMED)}" if files else ""
    return wrapped(f"{candidate.name}: {phrases.system_phrase(candidate)}{read}", width)


def _summary_lines(assessment: Assessment, candidate: Candidate, width: int) -> Iterator[str]:
    """Yield the lines "Risk", "Change" and "Cost" of a cluster with their texts aligned, below its name if there are
    several clusters."""
    if len(assessment.candidates) > 1:
        yield from wrapped(f"{candidate.name}:", width)
    indent = " " * (max(map(len, LABELS)) + len(": "))
    for line in three_lines(assessment, candidate):
        yield from wrapped(line.text, width, indent, first=f"{line.label}:".ljust(len(indent)))


def _verbose_blocks(assessment: Assessment, width: int) -> Iterator[Block]:
    """Yield the blocks of lines that only --verbose shows: the details of each cluster, their comparison, the known
    losses and the method."""
    candidates = assessment.candidates
    for candidate in candidates:
        losses, downtime, _ = summary.loss_stall_and_advice_texts(candidate)
        texts = (losses, downtime, *summary.missing_result_texts(candidate), *summary.own_notes(assessment, candidate))
        yield titled_items(candidate.name, texts, width)
        yield from _verbose_candidate_blocks(candidate, width)
    for title, lines in (summary.closing_lists(assessment) | comparison_lists(assessment)).items():
        yield titled_items(title, () if title == CHOICE else lines, width)
    if len(candidates) > 1 and (tradeoffs := costs.tradeoff_lines(candidates)):
        for name, *values in tradeoffs:
            yield titled_items(name, map(": ".join, zip(costs.HEAD[1:], values, strict=False)), width)
        yield wrapped(costs.latency_method_text(candidates), width)
    for name, known, text in known_loss_sections(assessment):
        items = [f"{loss.what.rstrip('.')} ({loss.versions}); avoided by: {loss.avoided_by}" for loss in known]
        yield [*titled_items(f"Known losses of {name}", items, width), *wrapped(text, width)]
    yield wrapped(phrases.method_text(assessment), width)


def _verbose_candidate_blocks(candidate: Candidate, width: int) -> Iterator[Block]:
    """Yield the blocks of lines that --verbose shows about one cluster: its audit, the details of each event, the runs
    and the costs of the advice, and the tested settings."""
    yield titled_items(
        "Audit", (f"{finding.level} {finding.kind}: {finding.sentence}" for finding in candidate.findings), width
    )
    yield [line for row in candidate.rows for line in _event_detail_lines(row, width)]
    for step in advice_steps(candidate):
        tried = [row for row in step.rows if not row.is_skipped]
        yield [f"{steps.step_title(candidate, step)}:", *events_table(tried, width, folds=False)]
        yield [*wrapped(phrases.skipped_text(step.rows), width)]
    for title, list_events in phrases.CAUTIONS.items():
        yield titled_items(title, (f"{event}: {text}" for event, text in list_events(candidate)), width)
    if (cost := candidate.latency_cost) is not None:
        yield [*table_lines(costs.LATENCY_HEAD, costs.latency_lines(cost), width), *wrapped(cost.method, width)]
    yield titled_items("Settings that decide", map(str, candidate.configuration.deciding_settings), width)
    for title, lines in phrases.differences_from_files(candidate).items():
        yield titled_items(title, lines, width)


def _event_detail_lines(row: Row, width: int) -> Iterator[str]:
    """Yield all that is known about one event for a terminal: its figures, remarks and advice, the path of its report,
    and the command that repeats it."""
    shown = phrases.shown_row(row)
    yield from wrapped(f"{row.event}: {row.title}", width)
    for text in ("; ".join(shown.other_figures), " ".join(shown.remarks), phrases.advice_text(row)):
        yield from wrapped(text, width, INDENT)
    if row.report:
        yield f"{INDENT}report: {_relative_path(row.report)}"
    if row.command:
        yield f"{INDENT}again:  {row.command}"


def _relative_path(path: Path) -> Path:
    """Return a path relative to the current folder if it is below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
