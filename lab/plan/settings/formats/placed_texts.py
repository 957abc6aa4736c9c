"""Strings that remember their file and line, and broker configuration files that are assembled from such strings.

So a finding about a file that a container would generate can point to the line of the user's manifest.
"""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.plan.settings.formats.text_files import Place, TextFile, unwrapped_file


@dataclass(frozen=True, slots=True)
class Placed:
    """A text and the place at which it begins. Only with ``is_block`` do its further lines stand in further lines."""

    text: str
    place: Place
    is_block: bool = False

    def lines(self) -> list[Placed]:
        """Return each line with its own place."""
        texts = re.split(r"\r\n|\r|\n", self.text)
        if not self.is_block:
            return [Placed(text, self.place) for text in texts]
        return [Placed(text, replace(self.place, line=line)) for line, text in enumerate(texts, self.place.line)]

    def with_text(self, text: str) -> Placed:
        """Return another text at the same place."""
        return Placed(text, self.place, self.is_block)

    def behind(self, prefix: str) -> Placed:
        """Return the line of a native file that has this value behind a prefix such as "key=". A line break in the
        value begins no further setting."""
        return Placed(prefix + " ".join(self.text.splitlines()), self.place)

    def spelled(self, key: str) -> Placed:
        """Return the text with the name that its setting has in the user's file."""
        return Placed(self.text, replace(self.place, key=key), self.is_block)


def whole_text(file: TextFile) -> Placed:
    """Return the text of one of the user's files."""
    return Placed(file.text, file.place(1), is_block=True)


def defaults(owner: str, place: Place, *texts: str) -> list[Placed]:
    """Return lines that an operator or an image adds to what is written at a place."""
    return [Placed(text, replace(place, default_of=owner)) for text in texts]


def text_of(lines: Iterable[Placed]) -> str:
    """Return lines as one text."""
    return "\n".join(line.text for line in lines)


def native_file(name: str, origin: Place, lines: Iterable[Placed]) -> TextFile:
    """Return the `unwrapped_file` with these lines."""
    return unwrapped_file(name, origin, ((line.text, line.place) for line in lines))


def json_file(name: str, origin: Place, value: Any) -> TextFile:
    """Return a JSON file of dictionaries and lists whose other values are `Placed` texts of JSON."""
    return native_file(name, origin, _json_lines("", value, "", origin))


def _json_lines(before: str, value: Any, after: str, origin: Place) -> Iterator[Placed]:
    if isinstance(value, Placed):
        yield Placed(f"{before}{value.text}{after}", value.place)
        return
    if isinstance(value, dict):
        brackets = "{}"
        members = [(f"{json.dumps(key)}: ", member) for key, member in value.items()]
    else:
        brackets = "[]"
        members = [("", member) for member in value]
    yield Placed(before + brackets[0], origin)
    for number, (label, member) in enumerate(members, 1):
        yield from _json_lines(label, member, "," if number < len(members) else "", origin)
    yield Placed(brackets[1] + after, origin)


def common_length(*sequences: Sequence[str]) -> int:
    """Return in how many of their first letters some names agree, or in how many of their first steps some paths."""
    columns = zip(*sequences, strict=False)
    return next((at for at, column in enumerate(columns) if len(set(column)) > 1), min(map(len, sequences)))
