"""The parts of a command's output, such as paragraphs, lists and tables, for a terminal, Markdown and HTML alike.

`Text` is what stands within a line, and `Block` what stands below another. Writers leave out a block without content,
such as a list without items or a section with only such lists. A field named `kind` is a class for the style sheet of
one page, and means nothing in a terminal or in Markdown.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from markupsafe import Markup

Tone = Literal["valid", "unpromised", "stopped", "unknown", "untried", "invalid"]
"""The colour of a result. Only `valid` is green, and only `invalid` is red."""


@dataclass(frozen=True, slots=True)
class Prose:
    """Sentences in which backticks enclose code. In a plain `str`, a backtick is a character like any other."""

    text: str


@dataclass(frozen=True, slots=True)
class Code:
    """A command, a path or a name within a line."""

    text: str


@dataclass(frozen=True, slots=True)
class Span:
    """Text that stands out, or recedes if it `is_minor`. Of the tones, Markdown shows only `invalid`, in bold."""

    text: Text
    tone: Tone | None = None
    is_strong: bool = False
    is_minor: bool = False


@dataclass(frozen=True, slots=True)
class Link:
    """A link to a file, by its path from the document's folder. In a terminal, or without a `path`, it is only text.
    A link to the section with an `anchor` helps to move about a page, and exists only there."""

    text: Text
    path: str = ""
    anchor: str = ""


@dataclass(frozen=True, slots=True)
class Lines:
    """The parts of a table cell: one below the other on a page, and elsewhere separated by semicolons."""

    parts: Sequence[Text]


@dataclass(frozen=True, slots=True)
class Figure:
    """A drawing, as markup that is already escaped. Only a page shows it. It may also stand as a block."""

    markup: Markup


type Text = str | Prose | Code | Span | Link | Lines | Figure | tuple[Text, ...]


@dataclass(frozen=True, slots=True)
class Title:
    """The one main heading of a document."""

    text: Text
    tone: Tone | None = None


@dataclass(frozen=True, slots=True)
class Paragraph:
    """Sentences. One that `is_minor` is set smaller, and one that `is_caution` is marked."""

    text: Text
    is_minor: bool = False
    is_caution: bool = False


@dataclass(frozen=True, slots=True)
class Command:
    """A command or a path after its label. It is never wrapped, so that it can be copied."""

    text: str
    label: str = ""


@dataclass(frozen=True, slots=True)
class Details:
    """A sentence, with blocks that a page shows only after a click on it. Elsewhere they follow it, indented."""

    summary: Text
    blocks: Sequence[Block]


@dataclass(frozen=True, slots=True)
class Items:
    """A list, with this `bullet` in a terminal. Without one, its items begin at the margin."""

    items: Sequence[Text]
    bullet: str = "-"


@dataclass(frozen=True, slots=True)
class Steps:
    """A numbered list of instructions, each with its command or with an empty text."""

    steps: Sequence[tuple[Text, str]]


@dataclass(frozen=True, slots=True)
class Facts:
    """Labels, each with its text."""

    facts: Sequence[tuple[str, Text]]
    tone: Tone | None = None


@dataclass(frozen=True, slots=True)
class Listing:
    """The lines of a file, a log or a script, which are never wrapped."""

    text: str
    language: str = "text"


@dataclass(frozen=True, slots=True)
class Diff:
    """Lines that are removed and added at a place. If it `is_prose`, `added` is a sentence that may be wrapped."""

    added: str
    removed: str = ""
    where: str = ""
    is_prose: bool = False

    @property
    def lines(self) -> list[str]:
        """The removed and the added lines, each after its sign."""
        signed = (("-", self.removed), ("+", self.added))
        return [f"{sign} {line}" for sign, text in signed for line in text.splitlines()]


@dataclass(frozen=True, slots=True)
class Column:
    """The head of a table's column. One that `has_figures` exists only on a page."""

    name: str
    is_number: bool = False
    has_figures: bool = False
    kind: str = ""


@dataclass(frozen=True, slots=True)
class TableRow:
    """The cells of a row, and the blocks that stand `below` it. In Markdown these follow the table."""

    cells: Sequence[Text]
    below: Sequence[Block] = ()
    tone: Tone | None = None


@dataclass(frozen=True, slots=True)
class Table:
    """A table. If it `is_wide`, a terminal shows each row as its first cell with a line for each other one."""

    columns: Sequence[Column]
    rows: Sequence[TableRow]
    is_wide: bool = False
    kind: str = ""

    @classmethod
    def of(
        cls,
        head: Iterable[str | Column],
        rows: Iterable[Sequence[Text] | TableRow],
        *,
        is_wide: bool = False,
        kind: str = "",
    ) -> Table:
        """Return a table whose columns may be given as names, and whose rows as their cells."""
        columns = [Column(each) if isinstance(each, str) else each for each in head]
        return cls(columns, [row if isinstance(row, TableRow) else TableRow(row) for row in rows], is_wide, kind)

    def without_figures(self) -> Table:
        """Return the table without the columns that only a page has."""
        kept = [number for number, column in enumerate(self.columns) if not column.has_figures]
        rows = [TableRow([row.cells[number] for number in kept], row.below, row.tone) for row in self.rows]
        return Table([self.columns[number] for number in kept], rows, self.is_wide)


@dataclass(frozen=True, slots=True)
class Group:
    """Blocks that belong together: a terminal puts no empty line between them, and a page's style can arrange them.
    Only a terminal shows that the group `is_indented`."""

    blocks: Sequence[Block]
    kind: str = ""
    is_indented: bool = False


@dataclass(frozen=True, slots=True)
class Section:
    """Blocks below a heading, whose level follows from the nesting. On a page, each outermost section is a card, and
    one that `is_folded` opens with a click. The title may be empty."""

    title: Text
    blocks: Sequence[Block]
    is_folded: bool = False
    anchor: str = ""
    tone: Tone | None = None
    kind: str = ""


type Block = (
    Title | Paragraph | Command | Details | Items | Steps | Facts | Listing | Diff | Table | Figure | Group | Section
)


def verdict_tone(verdict: str | None) -> Tone:
    """Return the colour of a verdict. Whatever is neither valid nor invalid has that of unknown."""
    if verdict == "valid":
        return "valid"
    return "invalid" if verdict == "invalid" else "unknown"


def prose_items(texts: Iterable[str], bullet: str = "-") -> Items:
    """Return a list of sentences in which backticks enclose code."""
    return Items([Prose(text) for text in texts], bullet)


def plain(text: Text) -> str:
    """Return the words of a text, without styles and figures, and not yet escaped."""
    match text:
        case str():
            return text
        case Prose() | Code():
            return text.text
        case Span():
            return plain(text.text)
        case Link():
            return "" if text.anchor else plain(text.text)
        case Lines():
            return "; ".join(filter(None, map(plain, text.parts)))
        case Figure():
            return ""
        case tuple():
            return "".join(map(plain, text))


def prose_parts(prose: Prose) -> tuple[Text, ...]:
    """Return sentences as their words and their code. Backticks that are no pairs around some text stay as they are."""
    parts = prose.text.split("`")
    if len(parts) % 2 == 0 or "" in parts[1:-1]:
        return (prose.text,)
    return tuple(Code(part) if number % 2 else part for number, part in enumerate(parts))
