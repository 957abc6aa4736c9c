"""Renders the result of `lab assess` for a terminal. What holds for every cluster of a broker is left to the page."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.document.blocks import Block, Command, Group, Paragraph, Section, Table, prose_items
from checkers.document.terminal import screen_width, to_terminal
from checkers.text.escaping import visible_line
from checkers.text.formatting import joined
from lab.advice.assessment.conclusions.table import row_result
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.rendering import first_screen, phrases, programs, run_warnings, summary
from lab.advice.assessment.rendering.advice import brief_advice_blocks
from lab.advice.assessment.rendering.comparison import CHOICE, comparison_lists
from lab.advice.assessment.rendering.differences import differing_settings
from lab.advice.assessment.rendering.document import background_sections, result_sections, summary_facts
from lab.advice.assessment.rendering.event_tables import program_blocks
from lab.advice.assessment.rendering.risk_change_cost import three_lines
from lab.advice.assessment.rendering.screen_table import cause_texts, events_table
from lab.advice.assessment.result import Assessment, Candidate

FILES_NAMED: Final = 6


def render_row(row: Row) -> str:
    """Return the line that is printed when an event has ended: its result with its figures, or with the reason if it
    neither survived nor lost messages."""
    shown = phrases.shown_row(row)
    details = shown.other_figures if row.measured.lost or row_result(row).is_survived else (row.reason,)
    return visible_line("; ".join(filter(None, (f"{row.title}: {shown.headline}", *details))))


def render_text(assessment: Assessment, width: int | None = None, *, verbose: bool = True) -> str:
    """Return an assessment for a terminal, in lines that fit `width` apart from commands and paths: the table, the
    answer, each cause once, and how to apply the advice. With `verbose`, all sections of the page come first."""
    sections = [*background_sections(assessment), *result_sections(assessment, with_choice=False)] if verbose else []
    candidates = assessment.candidates
    blocks: list[Block] = [
        *sections,
        *_tables(assessment, verbose=verbose),
        Paragraph(summary.verdict_text(assessment)),
        *(summary_facts(assessment, candidate, three_lines(assessment, candidate)) for candidate in candidates),
        Section(CHOICE, [prose_items(comparison_lists(assessment).get(CHOICE, ()))]),
    ]
    for candidate in () if verbose else candidates:
        of_cluster = f" in {candidate.name}" if len(candidates) > 1 else ""
        blocks.append(Section(f"Causes{of_cluster}", [prose_items(cause_texts(candidate), "")]))
        blocks.append(Section(f"What to change{of_cluster}", [*brief_advice_blocks(candidate)]))
    notes = prose_items([*first_screen.cautions(assessment), *run_warnings.machine_warnings(assessment)])
    page = Command(str(_relative_path(assessment.page)) if assessment.page else "", "page")
    return to_terminal([*blocks, Section("Note", [notes]), page], screen_width(width))


def _tables(assessment: Assessment, *, verbose: bool) -> Iterator[Block]:
    """Yield what the clusters differ in, and for each the table of its events and that of its programs."""
    candidates = assessment.candidates
    if len(candidates) > 1 and not verbose:
        yield Table.of(("what differs", *(candidate.name for candidate in candidates)), differing_settings(candidates))
    for candidate in candidates:
        yield Group([_heading(candidate), events_table(candidate.rows, folds=not verbose)])
        yield Section(programs.TITLE, [] if verbose else [*program_blocks(candidate, is_brief=True)])


def _heading(candidate: Candidate) -> Paragraph:
    """Return the line that names a cluster, its system and the files from which it was read."""
    files = candidate.configuration.files
    read = f"; read from {joined([*files], FILES_NAMED)}" if files else ""
    return Paragraph(f"{candidate.name}: {phrases.system_phrase(candidate)}{read}")


def _relative_path(path: Path) -> Path:
    """Return a path relative to the current folder if it is below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
