"""Matches log lines for the fault option ``when=log:PATTERN``, whose pattern is plain text with two wildcards. Pure.

It is not a regular expression, because one of those can take exponential time for a line, and would stop the whole lab.
"""

import re
from dataclasses import dataclass
from typing import Final

LOG: Final = "log"
PATTERN_MOST: Final = 200  # characters
IN_SPEC: Final = re.compile(rf"(?:(?<=when={LOG})|(?<=when=file)):[^,]*")
"""The pattern of log lines or of files in a fault as plans write it, with the colon in front of it."""
_REGEX_SYNTAX: Final = re.compile(r"\.[*+]|\\|^\^")


@dataclass(frozen=True, slots=True)
class LogPattern:
    """Matches a line that contains one of the alternatives, which ``|`` separates; ``*`` stands for any characters."""

    text: str
    alternatives: tuple[tuple[bytes, ...], ...]  # each with the literal pieces that must follow each other

    @classmethod
    def parse(cls, text: str) -> LogPattern:
        """Parse a pattern such as ``snapshot*done|elected``, where ``*`` is any text and ``|`` is "or".

        Each alternative becomes its literal pieces: ((b"snapshot", b"done"), (b"elected",)). Raises ValueError.
        """
        if len(text) > PATTERN_MOST:
            raise ValueError(f"the pattern has {len(text)} characters; at most {PATTERN_MOST} are allowed")
        if found := _REGEX_SYNTAX.search(text):
            raise ValueError(
                f"the pattern is not a regular expression ({found[0]}); write * for any characters, | for or"
            )
        alternatives = tuple(
            tuple(piece.encode(errors="surrogateescape") for piece in alternative.split("*") if piece)
            for alternative in text.split("|")
        )
        if not all(alternatives):
            raise ValueError("the pattern matches every line; write a part of the line, as in when=log:snapshot*done")
        return cls(text, alternatives)

    def matches(self, line: bytes) -> bool:
        """Return whether a log line contains all literal pieces of some alternative in order. It takes linear time."""
        return any(_contains_in_order(line, pieces) for pieces in self.alternatives)


def without_pattern(spec: str) -> str:
    """Return a fault's text without its log or file pattern: ``kill,when=log`` for ``kill,when=log:elected``.

    The words in a pattern are the server's, and must not be taken for targets.
    """
    return IN_SPEC.sub("", spec)


def _contains_in_order(line: bytes, pieces: tuple[bytes, ...]) -> bool:
    position = 0
    for piece in pieces:
        position = line.find(piece, position)
        if position < 0:
            return False
        position += len(piece)
    return True
