"""Breaks the audit's sentences into lines for a terminal."""

import textwrap
from typing import Final

from checkers.text.escaping import printable

WIDTH: Final = 80


def wrap_text(text: str, indent: str = "", width: int = WIDTH, hanging: int = 2) -> list[str]:
    """Return a text as lines of at most ``width`` columns, with control characters escaped. The first line begins with
    ``indent``, and the others are indented ``hanging`` columns further. Words are never broken."""
    return textwrap.wrap(
        printable(text),
        width,
        initial_indent=indent,
        subsequent_indent=" " * (len(indent) + hanging),
        break_long_words=False,
        break_on_hyphens=False,
    )
