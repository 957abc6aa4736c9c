"""Reads the user's lines that findings point at, and names their places as the user knows them."""

import bisect
import contextlib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Final

from lab.audit.screen.quoting import SOURCE_CODE, VALUE_OF_VARIABLE, Quote, quote_of
from lab.discovery.listing import is_stream, listing_of
from lab.errors import PlanError
from lab.settings.formats.text_files import Place, TextFile, text_file

_TEMPLATE: Final = re.compile(r"(?m)^# Source: (\S{1,300})$")
_KIND: Final = re.compile(r"(?m)^kind: [\"']?(\w{1,100})")
_NAME: Final = re.compile(r"(?m)^  name: [\"']?([\w.-]{1,253})")
_SECRET_KIND: Final = re.compile(r"""(?m)^[ -]*"?kind"?: *["']?Secret\b""")


@dataclass(frozen=True, slots=True)
class _Document:
    """One of the documents of a file of YAML; any other file is one."""

    template: str  # of Helm, which has rendered it
    resource: str  # its kind and name
    has_secret: bool


class _File:
    def __init__(self, file: TextFile) -> None:
        self.lines = file.lines
        self._starts = [0, *(index for index, line in enumerate(self.lines) if line.rstrip() == "---"), len(self.lines)]
        self._documents: dict[int, _Document] = {}

    def document_at(self, line: int) -> _Document:
        number = bisect.bisect_right(self._starts, line - 1) - 1
        if number not in self._documents:
            text = "\n".join(self.lines[self._starts[number] : self._starts[number + 1]])
            template, kind, name = (pattern.search(text) for pattern in (_TEMPLATE, _KIND, _NAME))
            resource = f"{kind[1]} {name[1]}" if kind and name else ""
            self._documents[number] = _Document(
                template[1] if template else "", resource, bool(_SECRET_KIND.search(text))
            )
        return self._documents[number]


class SourceLines:
    """The files of one source, each read when a finding first needs it. One that is gone just has no lines."""

    def __init__(self, source: Path | None = None) -> None:
        self._source = source
        self._files: dict[Path, _File | None] = {}

    def title(self, place: Place) -> str:
        """Return a place for a reader. In a rendered chart it has the template, and in a pipe else the resource."""
        if (file := self._file_with(place)) is not None:
            document = file.document_at(place.line)
            if document.template:
                return f"{document.template} (rendered: {place})"
            if document.resource and self._is_piped(place.path):
                return f"{place} ({document.resource})"
        return str(place)

    def is_rendered(self, place: Place) -> bool:
        """Return whether Helm has written a line, so that the user changes it in the chart."""
        file = self._file_with(place)
        return file is not None and bool(file.document_at(place.line).template)

    def quotes(self, place: Place, keys: tuple[str, ...], sentence: str) -> dict[int, Quote]:
        """Return the line of a place by its number, as `quote_of` prepares it. The value of a variable comes after the
        line with its name. Nothing of a Secret is quoted, and no line that only lacks a setting."""
        file = self._file_with(place)
        if file is None or place.is_secret or place.default_of or file.document_at(place.line).has_secret:
            return {}
        numbers = [place.line]
        if place.line > 1 and VALUE_OF_VARIABLE.match(file.lines[place.line - 1]):
            numbers.insert(0, place.line - 1)
        is_code = place.path.suffix in SOURCE_CODE
        quotes = {number: quote_of(file.lines, number - 1, keys, sentence, is_code=is_code) for number in numbers}
        return {number: quote for number, quote in quotes.items() if quote} if quotes[place.line] else {}

    def lines_up_to(self, place: Place, count: int) -> Sequence[str]:
        """Return at most so many lines, of which that of a place is the last. They are not masked."""
        file = self._file_with(place)
        return file.lines[max(0, place.line - count) : place.line] if file else ()

    @cached_property
    def _piped(self) -> TextFile | None:
        with contextlib.suppress(PlanError):
            if self._source is not None and is_stream(self._source):
                return listing_of(self._source).files[0]
        return None

    def _is_piped(self, path: Path) -> bool:
        return self._piped is not None and self._piped.path == path

    def _file_with(self, place: Place) -> _File | None:
        """Return the file of a place, if it has that line."""
        if not place.line:
            return None
        if place.path not in self._files:
            read = self._piped if self._is_piped(place.path) else _stored_file(place.path)
            self._files[place.path] = _File(read) if read else None
        file = self._files[place.path]
        return file if file is not None and place.line <= len(file.lines) else None


def _stored_file(path: Path) -> TextFile | None:
    try:
        return text_file(path, path.name) if path.is_file() else None
    except (PlanError, OSError):
        return None
