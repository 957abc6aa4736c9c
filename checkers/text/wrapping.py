"""Measures and wraps text by the columns that it takes in a terminal, where a Chinese character takes two."""

import re
from collections.abc import Iterator
from typing import Final

lazy from rich.cells import cell_len, chop_cells

_WIDE: Final = "\u2e80-\u9fff\uf900-\ufaff\uff01-\uff60"
_WORD_PART: Final = re.compile(f"[（“《「]*(?:[{_WIDE}]|[^{_WIDE}]+)[，。、；：！？）”》」]*")
"""Chinese has no spaces, and may break beside any character, but not between one and its punctuation."""
_ELLIPSIS: Final = " …"


def display_width(text: str) -> int:
    """Return how many columns a line takes."""
    if text.isascii():
        return len(text)
    return cell_len(text)


def padded(text: str, width: int, *, is_right: bool = False) -> str:
    """Return a text with spaces up to `width` columns: after it, or before it if it `is_right`."""
    spaces = " " * (width - display_width(text))
    return spaces + text if is_right else text + spaces


def wrap(
    text: str,
    width: int,
    indent: str = "",
    first: str | None = None,
    *,
    breaks_words: bool = False,
    most_lines: int | None = None,
) -> list[str]:
    """Return a paragraph as lines of at most `width` columns; none if it is empty. Line breaks count as spaces.

    Each line begins with `indent`, or the first with `first` if that is given. A path or another long word stays whole,
    so that it can be copied, unless it `breaks_words`. A text of more than `most_lines` is cut, and ends with "…".
    """
    lines: list[str] = []
    prefix = indent if first is None else first
    line = ""
    pending = [*_pieces(text)][::-1]
    while pending:
        piece = pending.pop()
        room = width - display_width(prefix + line)
        if piece.isspace():
            line += piece if line or not lines else ""
        elif display_width(piece) <= room or not (line.strip() or breaks_words):
            line += piece
        else:
            if breaks_words and display_width(piece) > width - display_width(prefix) and (room > 0 or not line):
                beginning = _beginning(piece, room, is_needed=not line)
                line += beginning
                piece = piece.removeprefix(beginning)
            if line.strip():
                lines.append(prefix + line.rstrip())
                prefix = indent
            line = ""
            pending += filter(None, [piece])
    if line.strip():
        lines.append(prefix + line.rstrip())
    return lines if most_lines is None or len(lines) <= most_lines else _cut(lines[:most_lines], width, indent)


def unbroken_width(text: str) -> int:
    """Return the least width at which `wrap` breaks no word of a text."""
    return max((display_width(piece) for piece in _pieces(text) if not piece.isspace()), default=0)


def _pieces(text: str) -> Iterator[str]:
    """Yield the runs of spaces of a text, and the parts between which a line may end."""
    for word in re.findall(" +|[^ ]+", re.sub(r"[\n\r\v\f]", " ", text.expandtabs())):
        yield from [word] if word.isascii() or "/" in word else _WORD_PART.findall(word)


def _beginning(word: str, room: int, *, is_needed: bool) -> str:
    """Return as much of a word as fits into `room` columns, but at least one character if that `is_needed`."""
    beginning = next(filter(None, chop_cells(word, max(room, 1))))
    return beginning if is_needed or display_width(beginning) <= room else ""


def _cut(lines: list[str], width: int, indent: str) -> list[str]:
    """Return the lines with an ellipsis at their end, for which the last words give way."""
    *kept, last = lines
    while last.strip() and display_width(last + _ELLIPSIS) > width:
        last = last.removesuffix([*_pieces(last)][-1]).rstrip()
    if not last.strip() and kept and display_width(kept[-1] + _ELLIPSIS) <= width:
        last = kept.pop()
    return [*kept, last + _ELLIPSIS if last.strip() else indent + _ELLIPSIS.lstrip()]
