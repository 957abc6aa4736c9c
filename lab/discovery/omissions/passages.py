"""Finds the `Signs.mentions` in a file, each with the lines that give it its meaning."""

import re
import textwrap
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from lab.discovery.listing import YAML
from lab.discovery.unread import plain_text
from lab.findings.omission import digest_of
from lab.settings.formats.text_files import TextFile
from lab.systems.config_parsing.mentions import Extent, Mention

_DOCUMENT_START: Final = re.compile(r"---|- apiversion:")
_VALUE_OF_VARIABLE: Final = re.compile(r"\s*value(?:from)?:")


@dataclass(frozen=True, slots=True)
class Passage:
    """A mention in a file."""

    mention: Mention
    line: int
    text: str  # of the match
    is_deciding: bool
    digest: str


class Lines:
    """The lines of a file, counted from 0, and the blocks that they form."""

    def __init__(self, file: TextFile) -> None:
        self._is_yaml = file.name.lower().endswith(YAML)
        self._written = file.lines
        self.text = plain_text(file)
        self._plain = self.text.split("\n")

    def matches(self, pattern: str) -> Iterator[tuple[int, str]]:
        """Yield the line and the text of each match."""
        line, position = 0, 0
        for match in re.finditer(pattern, self.text, re.MULTILINE):
            line, position = line + self.text.count("\n", position, match.start()), match.start()
            yield line, match[0]

    def extent(self, kind: Extent, line: int) -> range:
        """Return the lines that belong to a match."""
        if kind is Extent.VALUE:
            return self._value(line)
        if not self._is_yaml:
            return range(len(self._plain))
        starts = self._documents if kind is Extent.RESOURCE else self._second_level
        following = bisect_right(starts, line)
        return range(starts[following - 1], starts[following])

    def plain(self, lines: range) -> str:
        """Return lines as patterns see them."""
        return "\n".join(self._plain[lines.start : lines.stop])

    def digest(self, lines: range) -> str:
        """Return a checksum of lines that does not depend on their depth or on a separator in front."""
        written = (line for line in self._written[lines.start : lines.stop] if not re.match(r"---|\s*#", line))
        return digest_of(textwrap.dedent("\n".join(written)))

    @cached_property
    def _documents(self) -> list[int]:
        return [0, *(at for at, line in enumerate(self._plain) if _DOCUMENT_START.match(line)), len(self._plain)]

    @cached_property
    def _second_level(self) -> list[int]:
        """The first lines of the services of a compose file, the values of a ConfigMap, and their like."""
        starts, depth = [0], None
        for at, line in enumerate(self._plain):
            if not line.strip() or line.lstrip().startswith("{{"):
                continue
            indentation = _indentation(line)
            depth = (depth or indentation) if indentation else None
            if indentation <= (depth or 0):
                starts.append(at)
        return [*starts, len(self._plain)]

    def _value(self, line: int) -> range:
        """A variable of a pod has its value in the next line."""
        depth, end = _indentation(self._plain[line]), line + 1
        while end < len(self._plain):
            text = self._plain[end]
            if text.strip() and _indentation(text) <= depth and not _VALUE_OF_VARIABLE.match(text):
                break
            end += 1
        return range(line, end)


def passages_in(file: TextFile, mentions: Sequence[Mention], judged: Sequence[int]) -> Iterator[Passage]:
    """Yield the mentions that no reader has taken, one for each extent. ``judged`` are the numbers of the lines at
    which readers have taken something, in order."""
    lines = Lines(file)
    covered: set[int] = set()
    matches = {
        mention: [*lines.matches(mention.pattern)]
        for mention in mentions
        if not mention.cues or any(cue in lines.text for cue in mention.cues)
    }
    commands = Counter(line for mention in matches if mention.extent is Extent.COMMAND for line, _ in matches[mention])
    for mention, found in matches.items():
        seen: set[range] = set()
        for line, text in found:
            extent = lines.extent(mention.extent, line)
            if mention.extent is Extent.COMMAND:  # one line may have several
                is_judged = _count_in(range(line, line + 1), judged) >= commands[line]
            else:
                is_judged = _count_in(extent, judged) > 0
            if is_judged or line in covered or extent in seen:
                continue
            seen.add(extent)
            if re.search(mention.requires, whole := lines.plain(extent), re.MULTILINE):
                is_deciding = re.search(mention.deciding, whole, re.MULTILINE) is not None
                covered.update(extent if is_deciding else ())
                yield Passage(mention, line + 1, text, is_deciding, lines.digest(extent))


def _count_in(lines: range, numbers: Sequence[int]) -> int:
    return bisect_left(numbers, lines.stop + 1) - bisect_left(numbers, lines.start + 1)


def _indentation(line: str) -> int:
    return len(line) - len(line.lstrip())
