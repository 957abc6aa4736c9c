"""Renders a comparison for a terminal. With up to five cells, its table and its conclusion fit on the last screen."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.results.result_warnings import Figure as Subject
from checkers.results.result_warnings import SharedWarning, WarningKind
from checkers.text.tables import GAP, column_widths, render_columns, render_fitted
from lab.batch.comparison.conclusion import WITHOUT_FAILOVER, conclusion, recommendation
from lab.batch.comparison.figures import Comparison
from lab.batch.comparison.notes import footnotes
from lab.batch.comparison.table import Rank, ResultRow, head_rows, legend, result_rows, title
from lab.stages.results.last_screen import deciding_warnings, free_rows, note_lines, render_last_screen, wrapped

CELLS_SIDE_BY_SIDE: Final = 5
_IN_CONCLUSION: Final = (WarningKind.VENDOR_DIFFERS, WarningKind.NO_FAULT, *WITHOUT_FAILOVER)
_LEAST_ROWS_OF_WARNINGS: Final = 3
"""The losses of the single faults give way only if they would leave fewer rows."""


def render_text(comparison: Comparison, width: int, last_line: str = "") -> str:
    """Return the causes of the runs that are not valid, then the table with as many rows as fit, and the conclusion.

    If the losses of the single faults do not fit, a table of them comes first. The page has the other rows,
    and the warnings on their figures.
    """
    comparison = _numbered_if_too_long(comparison, width, last_line)
    ending = _ending(comparison, width, last_line)
    notes = footnotes(comparison)
    warnings = [shared for shared in notes.remarks if _is_about_main_rows(comparison, shared)]
    deciding = [shared for shared in deciding_warnings(warnings) if shared.remark.kind not in _IN_CONCLUSION]
    needed_rows = sum(len(note_lines(shared.render(), width)) for shared in deciding)
    rows = all_rows = list(result_rows(comparison))
    while True:
        table = _titled_table(comparison, rows, width)
        rank = max(row.rank for row in rows)
        least_room = needed_rows if rank is Rank.FURTHER else min(needed_rows, _LEAST_ROWS_OF_WARNINGS)
        if rank is Rank.MAIN or free_rows(table, ending, width) >= least_room or _is_split(comparison, rows, width):
            break
        rows = _shortened(rows, rank)
    details = [*notes.causes, *(shared.render(None) for shared in warnings if shared not in deciding)]
    text = render_last_screen(
        table, ending, details=details, warnings=[shared.render() for shared in deciding], width=width
    )
    of_faults = [number for number, row in enumerate(all_rows) if row.rank is Rank.OF_FAULT and row not in rows]
    if not (of_faults and any(cell.runs_with_loss for cell in comparison.cells)):
        return text
    return "\n".join([*_table_lines(comparison, all_rows[: of_faults[-1] + 1], width), "", text])


def _ending(comparison: Comparison, width: int, last_line: str) -> list[str]:
    lines = [*wrapped(conclusion(comparison), width), *wrapped(recommendation(comparison), width)]
    return [*lines, *filter(None, [last_line])]


def _titled_table(comparison: Comparison, rows: Sequence[ResultRow], width: int) -> list[str]:
    lines = [*wrapped(title(comparison), width), *_table_lines(comparison, rows, width)]
    return [*lines, *wrapped(legend(comparison), width)]


def _numbered_if_too_long(comparison: Comparison, width: int, last_line: str) -> Comparison:
    """Return the comparison with numbered cells if their values in the conclusion push the table off the screen."""

    def room(each: Comparison) -> int:
        rows = [row for row in result_rows(each) if row.rank is Rank.MAIN]
        return free_rows(_titled_table(each, rows, width), _ending(each, width, last_line), width)

    if len(comparison.cells) > CELLS_SIDE_BY_SIDE or room(comparison) >= 0:
        return comparison
    numbered = [replace(cell, number=number) for number, cell in enumerate(comparison.cells, 1)]
    return max(comparison, replace(comparison, cells=numbered), key=room)


def _is_about_main_rows(comparison: Comparison, shared: SharedWarning) -> bool:
    """Return whether a warning adds to the title, and concerns the verdicts or a figure that the screen always has."""
    warning = shared.remark
    if warning.kind in (WarningKind.SYSTEM, WarningKind.SIMULATED) or warning.text in comparison.announced:
        return False
    return warning.kind is WarningKind.MACHINE or not warning.figures or set(warning.figures) != {Subject.RATE}


def _shortened(rows: Sequence[ResultRow], rank: Rank) -> list[ResultRow]:
    """Return the rows without the last one of this rank. The losses of the faults go all at once."""
    if rank is Rank.OF_FAULT:
        return [row for row in rows if row.rank is not rank]
    last = max(number for number, row in enumerate(rows) if row.rank is rank)
    return [*rows[:last], *rows[last + 1 :]]


def _texts(comparison: Comparison, rows: Sequence[ResultRow]) -> list[tuple[str, ...]]:
    numbers = [str(cell.number) for cell in comparison.cells if cell.number]
    number_rows = [("cell", *numbers)] if numbers else []
    return [*number_rows, *head_rows(comparison), *((row.name, *row.texts) for row in rows)]


def _is_split(comparison: Comparison, rows: Sequence[ResultRow], width: int) -> bool:
    """Return whether some cells continue in a further table, so that leaving out rows would not make one screen."""
    has_many = len(comparison.cells) > CELLS_SIDE_BY_SIDE
    return has_many and len(_column_groups(column_widths(_texts(comparison, rows)), width)) > 1


def _table_lines(comparison: Comparison, rows: Sequence[ResultRow], width: int) -> Iterator[str]:
    texts = _texts(comparison, rows)
    if not _is_split(comparison, rows, width):
        yield from render_fitted(texts, width)
        return
    for columns in _column_groups(column_widths(texts), width):
        yield ""
        yield from render_columns([(row[0], *(row[column] for column in columns)) for row in texts])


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
