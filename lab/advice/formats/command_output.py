"""Splits the saved output of brokers' admin commands into its parts, such as JSON documents, for the audit.

One file may hold several outputs, with prompts and warnings between them.
"""

import itertools
import json
import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

from lab.plan.settings.formats.text_files import Place, TextFile

_BLOCK: Final = 1024  # characters
_COLOR: Final = re.compile(r"\x1b\[[\d;?]*[A-Za-z]")
_LINE_END: Final = re.compile(r"\r{1,2}\n|\r")  # a terminal adds a return to each line, even to one that has one
_QUOTING_FILE: Final = re.compile(
    r"(?i)(?:^|/)(?:readme|changelog)[^/]*$|\.(?:md|rst|adoc|html|sh|bash|ps1|py|java|scala|kt|go|rs|js|ts|cs|rb|php|c"
    r"|tcl|erl|exs?|xml|tf|j2|tpl|tmpl|erb)$"
)
_MANIFEST: Final = re.compile(r'(?m)^[ -]{0,8}(?:\{ ?)?"?apiVersion"?:|^services:')
_JSON_START: Final = re.compile(r'[ \t]*+(?=(?:\[\s*+)?\{\s*+"[^"\n]*+"\s*+:)')
_JSON_LINE: Final = re.compile(f"(?m)^{_JSON_START.pattern}")


def _number(text: str) -> float:
    """Tools that format JSON write large whole numbers as 3e+10."""
    number = float(text)
    return int(number) if number.is_integer() else number


DECODER: Final = json.JSONDecoder(parse_float=_number)


class JsonDocument(NamedTuple):
    """An object or a list of objects, with its positions in the text."""

    value: Any
    start: int
    end: int


class Output:
    """The text of a file without colors and with plain line endings. Its lines keep their numbers."""

    def __init__(self, file: TextFile) -> None:
        self.file = file
        text = _LINE_END.sub("\n", file.text) if "\r" in file.text else file.text
        self.text = _COLOR.sub("", text).replace("\N{NO-BREAK SPACE}", " ").replace("\ufeff", "")

    def place(self, position: int) -> Place:
        """Return the line that has a position of the text."""
        block = position // _BLOCK
        return self.file.place(self._first_lines[block] + self.text.count("\n", block * _BLOCK, position))

    def lines(self, start: int, end: int) -> Iterator[tuple[str, Place]]:
        """Yield the lines between two positions, each with its place."""
        for number, line in enumerate(self.text[start:end].split("\n"), self.place(start).line):
            yield line, self.file.place(number)

    def sections(self, heading: re.Pattern[str]) -> Iterator[tuple[re.Match[str], int]]:
        """Yield each heading with the position at which its section ends."""
        headings = [*heading.finditer(self.text)]
        yield from zip(headings, [*(one.start() for one in headings[1:]), len(self.text)], strict=False)

    def json_documents(self) -> Iterator[JsonDocument]:
        """Yield the documents that begin a line or follow another. Raises ValueError, which quotes nothing.

        Unlike `json_files.json_of`, this notes no lines, and so reads the statistics of thousands of streams quickly.
        """
        end = 0
        while start := _JSON_START.match(self.text, end) or _JSON_LINE.search(self.text, end):
            try:
                value, end = DECODER.raw_decode(self.text, start.end())
            except json.JSONDecodeError as error:
                raise ValueError(f"its JSON is damaged or cut short in line {error.lineno}") from None
            except RecursionError:
                raise ValueError("its JSON is nested too deeply") from None
            yield JsonDocument(value, start.end(), end)

    def member_place(self, document: JsonDocument, key: str) -> Place:
        """Return the first line of a document that has a key, or else its beginning."""
        return self.place(max(document.start, self.text.find(f'"{key}"', document.start, document.end)))

    @cached_property
    def _first_lines(self) -> list[int]:
        """The line in which each block of the text begins."""
        counts = (self.text.count("\n", start, start + _BLOCK) for start in range(0, len(self.text), _BLOCK))
        return [*itertools.accumulate(counts, initial=1)]


def outputs_among(files: Sequence[TextFile]) -> list[Output]:
    """Return the files that may hold output. Documents, programs and manifests only quote some, but a file that stands
    alone counts whatever it is called."""
    named = [file for file in files if len(files) == 1 or not _QUOTING_FILE.search(file.name)]
    return [Output(file) for file in named if not _MANIFEST.search(file.text, 0, 2**16)]
