"""The layout of every summary of several runs: it ends with its table, the deciding warnings and its conclusion."""

from collections.abc import Iterable, Sequence
from typing import Final

from checkers.results.result_warnings import Figure, ResultWarning, SharedWarning, WarningKind
from checkers.text.escaping import visible_line, without_workflow_command
from checkers.text.wrapping import display_width, wrap
from lab.stages.results.footnotes import Footnotes

COLUMNS: Final = 80
ROWS: Final = 23
"""Of a terminal of 24 rows, one is left for the prompt."""
_ROWS_BELOW_LONG_TABLE: Final = 8
_BACKGROUND: Final = (WarningKind.SYSTEM, WarningKind.SIMULATED, WarningKind.CAVEAT, WarningKind.NOT_RECOUNTED)
_FIRST: Final = (WarningKind.PLANTED_FLAWS, WarningKind.MACHINE)
_OF_LOAD: Final = (WarningKind.TIMER_SLACK, WarningKind.HELD_CLIENTS)


def deciding_warnings(warnings: Iterable[SharedWarning]) -> list[SharedWarning]:
    """Return the warnings that belong on the last screen, the most important first."""

    def place(shared: SharedWarning) -> tuple[bool, bool]:
        figures = shared.remark.figures
        return shared.remark.kind not in _FIRST, bool(figures) and Figure.DOWNTIME not in figures

    return sorted((shared for shared in warnings if _is_deciding(shared.remark)), key=place)


def _is_deciding(warning: ResultWarning) -> bool:
    """Return whether a warning could change what a reader concludes from a table. A new kind of warning does."""
    if warning.kind is WarningKind.CAVEAT:
        return bool(warning.figures)
    return warning.kind not in (*_BACKGROUND, *_OF_LOAD)


def wrapped(text: str, width: int, indent: str = "") -> list[str]:
    """Return the lines of a text; all but the first begin with `indent`.

    None begins with two colons, which GitHub would take for a workflow command.
    """
    return [*map(without_workflow_command, wrap(visible_line(text), width, indent, first="", breaks_words=True))]


def row_count(lines: Iterable[str], width: int) -> int:
    """Return how many rows these lines take on a terminal, which breaks long ones."""
    return sum(max(1, -(-display_width(line) // width)) for line in lines)


def note_lines(text: str, width: int) -> list[str]:
    """Return the lines of one warning."""
    return wrapped(f"Note: {text}", width, "  ")


def free_rows(table: Sequence[str], ending: Sequence[str], width: int) -> int:
    """Return how many rows the last screen has for warnings; the number is negative if the rest is already too long."""
    return ROWS - row_count([*table, "", *ending], width)


def render_last_screen(
    table: Sequence[str],
    ending: Sequence[str],
    *,
    details: Sequence[str],
    warnings: Sequence[str],
    width: int,
) -> str:
    """Return the `details`, which may scroll away, then the lines of the `table`, the `warnings` and the `ending`.

    Warnings that would push the table off the screen join the details, so the most important must come first.
    """
    room = free_rows(table, ending, width)
    if row_count(table, width) > ROWS:  # its first rows scroll away in any case
        room = _ROWS_BELOW_LONG_TABLE
    above = [line for text in details for line in wrapped(text, width, "  ")]
    below: list[str] = []
    for text in warnings:
        lines = note_lines(text, width)
        (below if len(below) + len(lines) <= room else above).extend(lines)
    return "\n\n".join("\n".join(part) for part in (above, table, [*below, *ending]) if part)


def render_summary(table: Sequence[str], footnotes: Footnotes, ending: Sequence[str], width: int = COLUMNS) -> str:
    """Return a summary in that layout, with all its footnotes."""
    deciding = [shared.render() for shared in deciding_warnings(footnotes.remarks)]
    others = [shared.render() for shared in footnotes.remarks if not _is_deciding(shared.remark)]
    return render_last_screen(table, ending, details=[*footnotes.causes, *others], warnings=deciding, width=width)
