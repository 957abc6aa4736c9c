"""Reads the lines of a user's files that the audit's warnings point at, and names their places for the output."""

import bisect
import contextlib
import re
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Final

from lab.advice.audit.screen.quoting import SOURCE_CODE, VALUE_OF_VARIABLE, Quote, quote_line
from lab.advice.discovery.listing import is_stream, load_listing
from lab.errors import PlanError
from lab.plan.settings.formats.text_files import Place, TextFile, text_file

_TEMPLATE: Final = re.compile(r"(?m)^# Source: (\S{1,300})$")
_KIND: Final = re.compile(r"(?m)^kind: [\"']?(\w{1,100})")
_NAME: Final = re.compile(r"(?m)^  name: [\"']?([\w.-]{1,253})")
_SECRET_KIND: Final = re.compile(r"""(?m)^[ -]*"?kind"?: *["']?Secret\b""")


@dataclass(frozen=True, slots=True)
class _Document:
    """What is known about one document of a YAML file. Any other file is a single document."""

    template: str  # of Helm, which has rendered it
    resource: str  # its kind and name
    has_secret: bool


class _File:
    """The lines of one file, and the YAML documents that they form."""

    def __init__(self, file: TextFile) -> None:
        """Note at which lines the file's YAML documents begin; they are examined only when needed."""
        self.lines = file.lines
        self._starts = [0, *(index for index, line in enumerate(self.lines) if line.rstrip() == "---"), len(self.lines)]
        self._documents: dict[int, _Document] = {}

    def document_at(self, line: int) -> _Document:
        """Return the Helm template, the resource and the secrecy of the YAML document that has the line with this
        number."""
        index = bisect.bisect_right(self._starts, line - 1) - 1
        if index not in self._documents:
            text = "\n".join(self.lines[self._starts[index] : self._starts[index + 1]])
            template = _TEMPLATE.search(text)
            kind = _KIND.search(text)
            name = _NAME.search(text)
            self._documents[index] = _Document(
                template=template[1] if template else "",
                resource=f"{kind[1]} {name[1]}" if kind and name else "",
                has_secret=bool(_SECRET_KIND.search(text)),
            )
        return self._documents[index]


class SourceLines:
    """The files of one source, each read when a finding first needs it. One that is gone just has no lines."""

    def __init__(self, source: Path | None = None) -> None:
        """Begin without any file. ``source`` is needed only if it is a pipe, whose text has no path on disk."""
        self._source = source
        self._files: dict[Path, _File | None] = {}

    def title(self, place: Place) -> str:
        """Return a place as the user knows it. A line that Helm has rendered is named after its template, and other
        lines from a pipe get the name of their Kubernetes resource."""
        if (file := self._load_file(place)) is not None:
            document = file.document_at(place.line)
            if document.template:
                return f"{document.template} (rendered: {place})"
            if document.resource and self._is_piped(place.path):
                return f"{place} ({document.resource})"
        return str(place)

    def is_rendered(self, place: Place) -> bool:
        """Return whether Helm has written a line, so that the user changes it in the chart."""
        file = self._load_file(place)
        return file is not None and bool(file.document_at(place.line).template)

    def quotes(self, place: Place, keys: tuple[str, ...], sentence: str) -> dict[int, Quote]:
        """Return the lines to print for a place, by line number, with secrets masked and the value of one of the
        ``keys`` marked. That is the place's line, and for the `value:` of a variable also the line above, which has its
        name.

        The result is empty for a Secret, and for a place that only shows where a setting is missing. Values that occur
        in the finding's ``sentence`` need no masking.
        """
        file = self._load_file(place)
        if file is None or place.is_secret or place.default_of or file.document_at(place.line).has_secret:
            return {}
        numbers = [place.line]
        if place.line > 1 and VALUE_OF_VARIABLE.match(file.lines[place.line - 1]):
            numbers.insert(0, place.line - 1)
        is_code = place.path.suffix in SOURCE_CODE
        quotes = {number: quote_line(file.lines, number - 1, keys, sentence, is_code=is_code) for number in numbers}
        return {number: quote for number, quote in quotes.items() if quote} if quotes[place.line] else {}

    @cached_property
    def _piped_file(self) -> TextFile | None:
        """The text of the source if it is standard input or a pipe; otherwise None."""
        with contextlib.suppress(PlanError):
            if self._source is not None and is_stream(self._source):
                return load_listing(self._source).files[0]
        return None

    def _is_piped(self, path: Path) -> bool:
        """Return whether a finding's path stands for the text that came through a pipe."""
        return self._piped_file is not None and self._piped_file.path == path

    def _load_file(self, place: Place) -> _File | None:
        """Return the file of a place, which is read only once; None if it cannot be read or lacks that line."""
        if not place.line:
            return None
        if place.path not in self._files:
            text = self._piped_file if self._is_piped(place.path) else _read_from_disk(place.path)
            self._files[place.path] = _File(text) if text else None
        file = self._files[place.path]
        return file if file is not None and place.line <= len(file.lines) else None


def _read_from_disk(path: Path) -> TextFile | None:
    """Return the text file at a path; None if it is missing or cannot be read."""
    try:
        return text_file(path, path.name) if path.is_file() else None
    except PlanError, OSError:
        return None
