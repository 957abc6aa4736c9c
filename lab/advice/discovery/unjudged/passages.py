"""Searches a file for commands, resources and variables that concern a broker, and returns each with its context lines.

The patterns are `DetectionPatterns.mentions`.
"""

import re
import textwrap
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from lab.advice.config_parsing.mentions import Mention, Surroundings
from lab.advice.discovery.listing import YAML
from lab.advice.discovery.unread import plain_text
from lab.advice.findings.unjudged_item import digest_of
from lab.plan.settings.formats.text_files import TextFile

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
        """Keep a file's lines both as they are written, for checksums, and in lower case without comments, for
        patterns."""
        self._is_yaml = file.name.lower().endswith(YAML)
        self._written = file.lines
        self.text = plain_text(file)
        self._plain = self.text.split("\n")

    def matches(self, pattern: str) -> Iterator[tuple[int, str]]:
        """Yield the index of the line and the text of each match of a pattern, in lower case and outside of
        comments."""
        line = 0
        counted_to = 0
        for match in re.finditer(pattern, self.text, re.MULTILINE):
            line += self.text.count("\n", counted_to, match.start())
            counted_to = match.start()
            yield line, match[0]

    def extent(self, kind: Surroundings, line: int) -> range:
        """Return the range of lines that belong with a match in ``line``. Depending on ``kind``, that is the matched
        key with its value, its YAML document, or the compose service or ConfigMap entry that holds it. Outside of YAML,
        a command or resource gets the whole file."""
        if kind is Surroundings.VALUE:
            return self._value_lines(line)
        if not self._is_yaml:
            return range(len(self._plain))
        starts = self._document_starts if kind is Surroundings.RESOURCE else self._block_starts
        following = bisect_right(starts, line)
        return range(starts[following - 1], starts[following])

    def plain(self, lines: range) -> str:
        """Return these lines as one text, in lower case and without comments."""
        return "\n".join(self._plain[lines.start : lines.stop])

    def digest(self, lines: range) -> str:
        """Return a checksum of these lines that ignores their common indentation, comments and "---" separators."""
        written = (line for line in self._written[lines.start : lines.stop] if not re.match(r"---|\s*#", line))
        return digest_of(textwrap.dedent("\n".join(written)))

    @cached_property
    def _document_starts(self) -> list[int]:
        """The indexes of the lines at which YAML documents begin, followed by the number of lines."""
        return [0, *(index for index, line in enumerate(self._plain) if _DOCUMENT_START.match(line)), len(self._plain)]

    @cached_property
    def _block_starts(self) -> list[int]:
        """The indexes of the lines at the first two levels of YAML, where the services of a compose file and the values
        of a ConfigMap begin, followed by the number of lines."""
        starts = [0]
        depth = None  # the indentation of the second level
        for index, line in enumerate(self._plain):
            if not line.strip() or line.lstrip().startswith("{{"):
                continue
            indentation = _indentation(line)
            depth = (depth or indentation) if indentation else None
            if indentation <= (depth or 0):
                starts.append(index)
        return [*starts, len(self._plain)]

    def _value_lines(self, line: int) -> range:
        """Return a line and those that are indented below it. The `value:` of a pod's variable belongs to it, too."""
        depth = _indentation(self._plain[line])
        end = line + 1
        while end < len(self._plain):
            text = self._plain[end]
            if text.strip() and _indentation(text) <= depth and not _VALUE_OF_VARIABLE.match(text):
                break
            end += 1
        return range(line, end)


def find_passages(file: TextFile, mentions: Sequence[Mention], judged_lines: Sequence[int]) -> Iterator[Passage]:
    """Yield the passages of a file that match one of the patterns ``mentions``, such as a command that creates a topic,
    and that the audit has not read. A block of lines gives at most one passage for each pattern.

    ``judged_lines`` are the sorted numbers of the lines that the audit has read.
    """
    lines = Lines(file)
    covered: set[int] = set()
    matches = {
        mention: [*lines.matches(mention.pattern)]
        for mention in mentions
        if not mention.cues or any(cue in lines.text for cue in mention.cues)
    }
    commands_per_line = Counter(
        line for mention in matches if mention.extent is Surroundings.COMMAND for line, _ in matches[mention]
    )
    for mention, mention_matches in matches.items():
        seen: set[range] = set()
        for line, text in mention_matches:
            extent = lines.extent(mention.extent, line)
            if mention.extent is Surroundings.COMMAND:  # one line may have several
                is_judged = _count_lines_within(range(line, line + 1), judged_lines) >= commands_per_line[line]
            else:
                is_judged = _count_lines_within(extent, judged_lines) > 0
            if is_judged or line in covered or extent in seen:
                continue
            seen.add(extent)
            if re.search(mention.requires, extent_text := lines.plain(extent), re.MULTILINE):
                is_deciding = re.search(mention.deciding, extent_text, re.MULTILINE) is not None
                covered.update(extent if is_deciding else ())
                yield Passage(mention, line + 1, text, is_deciding, lines.digest(extent))


def _count_lines_within(lines: range, numbers: Sequence[int]) -> int:
    """Return how many of the sorted line ``numbers``, which count from 1, lie in ``lines``, which count from 0."""
    return bisect_left(numbers, lines.stop + 1) - bisect_left(numbers, lines.start + 1)


def _indentation(line: str) -> int:
    return len(line) - len(line.lstrip())
