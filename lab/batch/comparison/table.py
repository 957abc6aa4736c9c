"""Renders a comparison for readers: a column for each cell, a row for each figure, and notes."""

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.escaping import visible_line
from checkers.text.tables import GAP, column_widths, render_columns
from lab.batch.comparison.conclusion import Standing, conclusion, standing_of
from lab.batch.comparison.figures import CellResult, Comparison, Figure, range_text
from lab.batch.comparison.notes import footnotes
from lab.finished_runs.formatting import NOTHING

FAULTS_SHOWN: Final = 10
_LIMIT_OF_VERDICT: Final = {Standing.NO_FAILOVER: ", no failover", Standing.NO_FAULT: ", no fault"}
Row = tuple[str, ...]


def render_text(comparison: Comparison, width: int) -> str:
    """Render the table for a terminal. Columns beyond `width` continue in a further table."""
    rows = [*head_rows(comparison), *result_rows(comparison)]
    parts = [_wrapped(title(comparison), width), _wrapped(conclusion(comparison), width)]
    for columns in _column_groups(column_widths(rows), width):
        narrow_rows = [(row[0], *(row[column] for column in columns)) for row in rows]
        parts.append("\n".join(render_columns(narrow_rows)))
    notes = (footnotes(comparison).causes, numbered_remarks(comparison))
    parts += ("\n".join(_wrapped(line, width, indent="    ") for line in lines) for lines in notes)
    return "\n\n".join(filter(None, parts))


def _wrapped(text: str, width: int, indent: str = "") -> str:
    return textwrap.fill(visible_line(text), width, subsequent_indent=indent, break_on_hyphens=False)


def numbered_remarks(comparison: Comparison) -> list[str]:
    """Return the remarks with the numbers by which the rows refer to them."""
    return [f"[{number}] {remark.render(None)}" for number, remark in enumerate(footnotes(comparison).remarks, 1)]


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
    yield "verdict", *(_verdict_text(comparison, cell) for cell in cells)
    remarks = [shared.remark for shared in footnotes(comparison).remarks]
    figures = list(shown_figures(comparison))
    short_names = Counter(figure.fault.partition(",")[0] for figure in figures)
    for figure in figures:
        name = figure.label
        if short_name := figure.fault.partition(",")[0]:  # without the fault's options
            name = f"  {short_name if short_names[short_name] == 1 and '[' not in short_name else figure.fault}"
        if numbers := [str(number) for number, remark in enumerate(remarks, 1) if figure.subject in remark.figures]:
            name += f" [{','.join(numbers)}]"
        yield name, *(range_text(figure, cell.range_of(figure)) for cell in cells)
    for subject in comparison.linearizable_subjects:
        yield f"linearizable {subject}", *(_answers_text(cell.linearizable(subject)) for cell in cells)


def shown_figures(comparison: Comparison) -> Iterator[Figure]:
    """Yield the figures that some cell has. A fault without a loss is left out among many, or if some cells lack it."""
    has_many_faults = sum(bool(figure.fault) for figure in comparison.figures) > FAULTS_SHOWN
    for figure in comparison.figures:
        ranges = [cell.range_of(figure) for cell in comparison.cells]
        least = 1 if figure.fault and (has_many_faults or None in ranges) else figure.shown_from
        if figure.label and any(upper is None or upper >= least for _, upper in filter(None, ranges)):
            yield figure


def _verdict_text(comparison: Comparison, cell: CellResult) -> str:
    verdicts = _answers_text(Counter(run.outcome.verdict for run in cell.runs))
    return verdicts + _LIMIT_OF_VERDICT.get(standing_of(comparison, cell), "")


def _answers_text(answers: Counter[str]) -> str:
    """Return ``yes`` if all runs agree, and else a text such as ``1 no, 4 yes``."""
    if len(answers) <= 1:
        return next(iter(answers), NOTHING)
    return ", ".join(f"{count} {answer}" for answer, count in sorted(answers.items()))
