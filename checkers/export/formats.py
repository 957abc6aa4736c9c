"""Writes the rows of `lab export` as CSV or as JSON lines, one row at a time."""

import csv
from collections.abc import Iterable, Sequence
from typing import TextIO

import msgspec

from checkers.text.escaping import spreadsheet_cell, visible


def json_text(value: object) -> str:
    """Return a value as JSON in which no character can control a terminal."""
    return visible(msgspec.json.encode(value).decode())


def write_json_lines(columns: Sequence[str], rows: Iterable[Sequence[object]], out: TextIO) -> None:
    """Write an object with all columns for each row. Its values are exact."""
    for row in rows:
        out.write(json_text(dict(zip(columns, row, strict=True))) + "\n")


def write_csv(columns: Sequence[str], rows: Iterable[Sequence[object]], out: TextIO) -> None:
    """Write a header and a line for each row. Lists and tables become JSON, and no text can become a formula."""
    # DuckDB guesses the quote character from the first lines, and a cell that needs one may come much later.
    csv.writer(out, lineterminator="\n", quoting=csv.QUOTE_ALL).writerow(columns)
    csv.writer(out, lineterminator="\n").writerows(map(_cell, row) for row in rows)


def _cell(value: object) -> object:
    return spreadsheet_cell(json_text(value) if isinstance(value, (list, dict)) else value)
