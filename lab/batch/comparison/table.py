"""Renders a comparison for readers: a column for each cell, a row for each figure, and notes."""

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.reasons import SentenceKind
from checkers.summary import Interval
from checkers.text.escaping import clipped, visible_line
from checkers.text.formatting import many
from checkers.text.tables import GAP, column_widths, render_columns
from lab.batch.comparison.figures import NEVER_HANDLED, CellResult, Comparison, Figure
from lab.batch.suite_cells import INVALID, VALID
from lab.finished_runs.formatting import NOTHING
from lab.finished_runs.outcome import NOT_RUN

FAULTS_SHOWN: Final = 10
REASONS_SHOWN: Final = 5
REASON_CHARS: Final = 300
Row = tuple[str, ...]


def render_text(comparison: Comparison, width: int) -> str:
    """Render the table for a terminal. Columns beyond `width` continue in a further table."""
    rows = [*head_rows(comparison), *result_rows(comparison)]
    parts = [textwrap.fill(visible_line(title(comparison)), width)]
    for columns in _column_groups(column_widths(rows), width):
        narrow_rows = [(row[0], *(row[column] for column in columns)) for row in rows]
        parts.append("\n".join(render_columns(narrow_rows)))
    parts.append("\n".join(textwrap.fill(visible_line(note), width) for note in notes(comparison)))
    return "\n\n".join(filter(None, parts))


def _column_groups(widths: Sequence[int], width: int) -> list[list[int]]:
    """Return the numbers of the columns that fit side by side behind the first one."""
    groups: list[list[int]] = []
    room = 0
    for column in range(1, len(widths)):
        needed = len(GAP) + widths[column]
        if needed > room:
            groups.append([])
            room = width - widths[0]
        groups[-1].append(column)
        room -= needed
    return groups


def title(comparison: Comparison) -> str:
    """Return the plan's name with the systems and the seeds."""
    seeds = comparison.seeds
    seeds_text = f"seed {seeds[0]}" if len(seeds) == 1 else f"seeds {seeds[0]} to {seeds[-1]}"
    systems = " and ".join(dict.fromkeys(cell.system for cell in comparison.cells))
    return f"{comparison.plan} on {systems}, {seeds_text}"


def head_rows(comparison: Comparison) -> list[Row]:
    """Return a row for each varied key."""
    cells = comparison.cells
    return [(key, *(cell.values[key] or NOTHING for cell in cells)) for key in cells[0].values]


def result_rows(comparison: Comparison) -> Iterator[Row]:
    """Yield the rows with results, each beginning with its name."""
    cells = comparison.cells
    for verdict, name in ((VALID, "valid runs"), (INVALID, "invalid runs"), ("unknown", "unknown runs")):
        yield name, *(str(cell.count(verdict)) for cell in cells)
    if any(cell.count(NOT_RUN) for cell in cells):
        yield NOT_RUN, *(str(cell.count(NOT_RUN)) for cell in cells)
    if any(cell.runs_with_loss is not None for cell in cells):
        yield "runs with a loss", *map(_losing_runs_text, cells)
    for figure in shown_figures(comparison):
        name = f"  {figure.fault}" if figure.fault else figure.label
        yield name, *(range_text(figure, cell.range_of(figure)) for cell in cells)
    for subject in comparison.linearizable_subjects:
        yield f"linearizable {subject}", *(_answers_text(cell.linearizable(subject)) for cell in cells)


def shown_figures(comparison: Comparison) -> Iterator[Figure]:
    """Yield the figures that some cell has. Of many faults only those with a loss are shown."""
    has_many_faults = sum(bool(figure.fault) for figure in comparison.figures) > FAULTS_SHOWN
    for figure in comparison.figures:
        ranges = {cell.range_of(figure) for cell in comparison.cells} - {None}
        hides_zeros = figure == NEVER_HANDLED or (figure.fault and has_many_faults)
        if ranges and not (hides_zeros and ranges == {(0, 0)}):
            yield figure


def range_text(figure: Figure, bounds: Interval | None) -> str:
    """Return a text such as ``0–13``. An outage that outlasted the load ends with ∞."""
    if bounds is None:
        return NOTHING
    return "–".join(dict.fromkeys(_number_text(figure, value) for value in bounds))


def _number_text(figure: Figure, value: float | None) -> str:
    if value is None:
        return "∞"
    if figure.is_count or value >= 100:
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 0.995 else f"{value:.2g}"


def _losing_runs_text(cell: CellResult) -> str:
    return NOTHING if cell.runs_with_loss is None else f"{cell.runs_with_loss} of {len(cell.decided_runs)}"


def _answers_text(answers: Counter[str]) -> str:
    """Return ``yes`` if all runs agree, and else a text such as ``1 no, 4 yes``."""
    if len(answers) <= 1:
        return next(iter(answers), NOTHING)
    return ", ".join(f"{count} {answer}" for answer, count in sorted(answers.items()))


def notes(comparison: Comparison) -> Iterator[str]:
    """Yield what a reader must know besides the table, with the reasons of the verdicts that no loss explains."""
    runs = comparison.runs
    if any(fault.rpo and fault.rpo.get("shared_with") for run in runs for fault in run.outcome.faults):
        yield "A message that several faults have lost together counts for each of them."
    if allowed := sum(run.outcome.linearizable.is_allowed for run in runs if run.outcome.linearizable):
        yield f"In {many(allowed, 'run')}, the settings allow the reads that were not linearizable."
    slowing = (SentenceKind.OVERLOAD, SentenceKind.CPU_WAIT)
    if overloaded := sum(any(map(run.outcome.sentences_of, slowing)) for run in runs):
        yield f"The machine was overloaded in {many(overloaded, 'run')}, which distorts their times and rates."
    if any(run.outcome.simulated for run in runs):
        yield "Simulated runs take place in virtual time, and measure no latency."
    yield from comparison.remarks
    if comparison.missing_runs:
        yield f"Interrupted with {many(comparison.missing_runs, 'run')} to go; the same command continues from here."
    if not all(run.is_decided for run in runs):
        yield "The figures cover only valid and invalid runs."
    reasons = [
        f"{cell.label} seed {run.seed}: {run.outcome.verdict}: {' '.join(run.outcome.reason.split())}".lstrip()
        for cell in comparison.cells
        for run in cell.runs
        if not run.is_decided or (run.outcome.verdict == INVALID and not run.outcome.lost)
    ]
    yield from (clipped(reason, REASON_CHARS) for reason in reasons[:REASONS_SHOWN])
    if len(reasons) > REASONS_SHOWN:
        yield f"The page has the reasons of {many(len(reasons) - REASONS_SHOWN, 'more run')}."
