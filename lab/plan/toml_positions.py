"""Finds the line of each key and value in a TOML text, which the standard library's parser does not report. Pure.

The text must have been accepted by `tomllib`: this scanner only finds where things end, and does not check them.
"""

import re
import tomllib
from typing import Final

from lab.plan.mistakes import Place

_NOTHING: Final = re.compile(r"(?:[ \t\r\n]+|#[^\n]*)*")
_BLANKS: Final = re.compile(r"[ \t]*")
_BARE_KEY: Final = re.compile(r"[A-Za-z0-9_-]+")
_TEXTS: Final = (r'"""(?:[^\\]|\\.)*?"{3,5}', r"'''.*?'{3,5}", r'"(?:[^"\\]|\\.)*"', r"'[^']*'")
_TEXT: Final = re.compile("|".join(_TEXTS), re.DOTALL)
_OTHER: Final = re.compile(r"[^,\]}\n#]+")


def lines_of(text: str) -> dict[Place, int]:
    """Return the first line of every table, key and element, counted from 1."""
    return _PositionScanner(text).read()


class _PositionScanner:
    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0
        self._line = 1  # the line number at the offset `_counted`
        self._counted = 0
        self._lines: dict[Place, int] = {}
        self._elements: dict[Place, int] = {}  # the last index of each array of tables

    def read(self) -> dict[Place, int]:
        table: Place = ()
        while self._skip(_NOTHING) < len(self._text):
            if self._text.startswith("[", self._at):
                table = self._header()
            else:
                self._pair(table)
        return self._lines

    def _header(self) -> Place:
        begin = self._at
        many = self._text.startswith("[[", begin)
        self._at += 2 if many else 1
        place = self._header_place((), self._key(), many=many)
        self._at += 2 if many else 1
        self._note(place, begin)
        return place

    def _header_place(self, table: Place, key: Place, *, many: bool = False) -> Place:
        """Return the place of a header's key. Arrays of tables on the way stand for their last element."""
        place = table
        for number, part in enumerate(key, 1):
            place = (*place, part)
            if many and number == len(key):
                self._elements[place] = self._elements.get(place, -1) + 1
                self._note(place, self._at)
            if place in self._elements:
                place = (*place, self._elements[place])
        return place

    def _pair(self, table: Place) -> None:
        begin = self._at
        place = (*table, *self._key())
        self._note(place, begin)
        self._at += 1  # skips the "="
        self._skip(_BLANKS)
        self._value(place)

    def _key(self) -> Place:
        parts: list[str] = []
        while True:
            self._skip(_BLANKS)
            bare = _BARE_KEY.match(self._text, self._at)
            match = bare or _TEXT.match(self._text, self._at)
            assert match is not None
            parts.append(match[0] if bare else next(iter(tomllib.loads(f"{match[0]} = 0"))))
            self._at = match.end()
            self._skip(_BLANKS)
            if not self._text.startswith(".", self._at):
                return tuple(parts)
            self._at += 1

    def _value(self, place: Place) -> None:
        self._note(place, self._at)
        first = self._text[self._at]
        if first not in "[{":
            self._skip(_TEXT if first in "\"'" else _OTHER)
            return
        self._at += 1
        number = 0
        while self._text[self._skip(_NOTHING)] not in "]}":
            if first == "[":
                self._value((*place, number))
            else:
                self._pair(place)
            number += 1
            self._skip(_NOTHING)
            if self._text[self._at] == ",":
                self._at += 1
        self._at += 1

    def _skip(self, pattern: re.Pattern[str]) -> int:
        match = pattern.match(self._text, self._at)
        assert match is not None
        self._at = match.end()
        return self._at

    def _note(self, place: Place, at: int) -> None:
        self._line += self._text.count("\n", self._counted, at)
        self._counted = at
        for end in range(1, len(place) + 1):  # a dotted key also creates the tables before it
            self._lines.setdefault(place[:end], self._line)
