"""Fits sentences and tables into the width of a terminal."""

import io
import itertools
import shutil
import textwrap
from collections.abc import Iterable, Sequence
from typing import Final

from checkers.text.escaping import visible_line

USUAL_WIDTH: Final = 80
NARROWEST: Final = 40
WIDEST: Final = 120
INDENT: Final = "    "


def screen_width(wanted: int | None = None) -> int:
    """Return the wanted width or else the terminal's, within the bounds of readable text."""
    return max(NARROWEST, min(wanted or shutil.get_terminal_size((USUAL_WIDTH, 0)).columns, WIDEST))


def wrapped(text: str, width: int, indent: str = "", first: str | None = None) -> list[str]:
    """Return a paragraph as lines of at most `width` columns. Each begins with `indent`, or the first with `first` if
    that is given. A path or another long word stays whole, so that it can be copied."""
    return textwrap.wrap(
        text,
        width,
        initial_indent=indent if first is None else first,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )


def titled_items(title: str, texts: Iterable[str], width: int) -> list[str]:
    """Return the lines of a list below its title; none if it is empty."""
    items = [line for text in texts for line in wrapped(text, width, INDENT, first="  - ")]
    return [*wrapped(f"{title}:", width), *items] if items else []


def table_lines(head: Sequence[str], rows: Iterable[Sequence[str]], width: int) -> list[str]:
    """Return the lines of a table in which a cell that is too wide continues within its column."""
    return [line for lines in table_rows(head, rows, width) for line in lines]


def table_rows(head: Sequence[str], rows: Iterable[Sequence[str]], width: int) -> list[list[str]]:
    """Return the lines of a table for a terminal, as one list for the head and one for each row, so that the caller can
    put text between the rows. A cell that is too wide continues within its column."""
    from rich.console import Console
    from rich.table import Column, Table
    from rich.text import Text

    columns = (Column(Text(visible_line(name)), overflow="fold") for name in head)
    table = Table(*columns, box=None, pad_edge=False, padding=(0, 1, 1, 1))  # an empty line ends each row
    for cells in rows:
        table.add_row(*(Text(visible_line(cell)) for cell in cells))
    output = io.StringIO()
    Console(file=output, width=width, height=1, color_system=None, force_terminal=False).print(table)
    lines = (line.rstrip() for line in output.getvalue().splitlines())
    return [[*row_lines] for has_text, row_lines in itertools.groupby(lines, key=bool) if has_text]
