"""Generalizes a line of any server's log to a pattern, so that a fault can wait for a similar line (``when=log:``)."""

import re
from typing import Final

WORDS_MOST: Final = 8
WORDS_LEAST: Final = 2
LINE_MOST: Final = 400  # bytes
_WORD: Final = re.compile(rb"(?<![\w-])[A-Za-z][a-zA-Z_-]{1,22}[a-zA-Z](?![\w-])")


def line_pattern(line: bytes) -> str | None:
    """Return a pattern for ``when=log:`` that matches this line and its like: its first words without digits, with
    anything between them. Return None for a line with too few such words."""
    words = _WORD.findall(line[:LINE_MOST])[:WORDS_MOST]
    return b"*".join(words).decode() if len(words) >= WORDS_LEAST else None
