"""The types for the tables and sections of the manual's generated pages, and their rendering as Markdown."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from checkers.text.tables import render_markdown


@dataclass(frozen=True, slots=True)
class Table:
    """A table with the heading that it stands under. Cells are Markdown."""

    title: str
    head: Sequence[str]
    rows: Sequence[Sequence[str]]

    def render(self) -> str:
        """Return the heading and the table as Markdown."""
        return f"## {self.title}\n\n{table_markdown(self.head, self.rows)}\n"


@dataclass(frozen=True, slots=True)
class Section:
    """A text in Markdown with the heading that it stands under."""

    title: str
    text: str

    def render(self) -> str:
        """Return the heading and the text."""
        return f"## {self.title}\n\n{self.text}\n"


def table_markdown(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table without a heading. Its cells are Markdown, and may contain `|`."""
    return render_markdown(head, map(_escaped_cells, rows))


def _escaped_cells(row: Sequence[str]) -> list[str]:
    return [cell.replace("|", "\\|") for cell in row]


def code(text: str) -> str:
    """Return the text marked as code; an empty text stays empty."""
    return f"`{text}`" if text else ""


def codes(texts: Iterable[str]) -> str:
    """Return the texts marked as code and separated by commas."""
    return ", ".join(map(code, texts))
