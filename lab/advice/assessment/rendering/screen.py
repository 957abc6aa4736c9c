"""Renders an assessment for a terminal. The three lines and the page's path come last, to stay visible."""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from checkers.document.blocks import Block, Command, Details, Group, Paragraph, Section, Table, prose_items
from checkers.document.terminal import screen_width, to_terminal
from checkers.text.escaping import visible_line
from checkers.text.formatting import joined
from lab.advice.assessment.conclusions.table import row_result
from lab.advice.assessment.rendering import first_screen, phrases, programs, run_warnings, summary
from lab.advice.assessment.rendering.advice import brief_advice_blocks
from lab.advice.assessment.rendering.comparison import CHOICE, comparison_lists, mode_choices
from lab.advice.assessment.rendering.differences import differing_settings
from lab.advice.assessment.rendering.document import background_sections, result_sections, summary_facts
from lab.advice.assessment.rendering.event_tables import program_blocks
from lab.advice.assessment.rendering.screen_table import events_table
from lab.advice.assessment.result import Assessment, Candidate, Row
from lab.advice.events.known_defects import defects_sentence

FILES_NAMED: Final = 6


def render_row(row: Row) -> str:
    """Return the line that is printed when an event has ended: its result with its figures, or with the reason if it
    neither survived nor lost messages."""
    shown = phrases.shown_row(row)
    details = shown.other_figures if row.measured.lost or row_result(row).is_survived else (row.reason,)
    return visible_line("; ".join(filter(None, (f"{row.title}: {shown.headline}", *details))))


def render_text(assessment: Assessment, width: int | None = None, *, verbose: bool = True) -> str:
    """Return an assessment for a terminal, in lines that fit `width` apart from commands and paths. The summary and the
    verdict come last, so that they stay visible. With `verbose`, all sections of the page come first."""
    page = Command(str(_relative_path(assessment.page)) if assessment.page else "", "page")
    warnings = [] if verbose else run_warnings.machine_warnings(assessment)
    blocks = [
        *(_verbose_blocks(assessment) if verbose else _brief_blocks(assessment)),
        Section("Note", [prose_items([*first_screen.cautions(assessment), *warnings])]),
        *(summary_facts(assessment, candidate) for candidate in assessment.candidates),
        Section(CHOICE, [prose_items(comparison_lists(assessment).get(CHOICE, ()))]),
        Group([Paragraph(summary.verdict_text(assessment)), page]),
    ]
    return to_terminal(blocks, screen_width(width))


def _brief_blocks(assessment: Assessment) -> Iterator[Block]:
    """Yield what the clusters differ in, and for each its advice, its events, its known defects and its programs."""
    candidates = assessment.candidates
    if len(candidates) > 1:
        yield Table.of(("what differs", *(candidate.name for candidate in candidates)), differing_settings(candidates))
    for question, answer in mode_choices(assessment, is_brief=True).items():
        yield Details(question, [Paragraph(answer)])
    for candidate in candidates:
        yield _heading(candidate)
        yield Section("What to change", [*brief_advice_blocks(candidate)])
        defects = [exposure.loss for exposure in candidate.known_defects]
        table = events_table(candidate.rows, candidate.configuration.settings, folds=True, defects=defects)
        yield Group([table, Paragraph(defects_sentence(candidate.known_defects))])
        yield Section(programs.TITLE, [*program_blocks(candidate, is_brief=True)])


def _verbose_blocks(assessment: Assessment) -> Iterator[Block]:
    """Yield the sections of the page, the background first, and then the short table of each cluster's events."""
    yield from background_sections(assessment)
    yield from result_sections(assessment, with_choice=False)
    for candidate in assessment.candidates:
        yield _heading(candidate)
        yield events_table(candidate.rows, candidate.configuration.settings, folds=False)


def _heading(candidate: Candidate) -> Paragraph:
    """Return the line that names a cluster, its system and the files from which it was read."""
    files = candidate.configuration.files
    read = f"; read from {joined([*files], FILES_NAMED)}" if files else ""
    return Paragraph(f"{candidate.name}: {phrases.system_phrase(candidate)}{read}")


def _relative_path(path: Path) -> Path:
    """Return a path relative to the current folder if it is below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
