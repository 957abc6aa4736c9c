"""Loads the source code that an application is deployed with, and searches it. Vendored, generated and test code is
skipped."""

import functools
import os
import re
import stat
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from checkers.text.decoding import decoded
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.config_parsing.source_queries import GO, JAVA, JAVASCRIPT, PYTHON, TYPESCRIPT
from lab.advice.formats.dependencies import Ecosystem
from lab.advice.formats.program_texts import without_comments
from lab.plan.settings.formats.text_files import Place

SOURCE_MAX: Final = 500_000
"""In bytes. Larger programs are generated."""
HEAD: Final = 2000  # in so many bytes a tool says that it has written a file
LANGUAGES: Final = {
    "java": (Ecosystem.MAVEN, JAVA),
    "kt": (Ecosystem.MAVEN, "kotlin"),
    "scala": (Ecosystem.MAVEN, "scala"),
    "groovy": (Ecosystem.MAVEN, "groovy"),
    "go": (Ecosystem.GO, GO),
    "py": (Ecosystem.PYPI, PYTHON),
    "rb": (Ecosystem.GEMS, "ruby"),
    **dict.fromkeys(("js", "mjs", "cjs"), (Ecosystem.NPM, JAVASCRIPT)),
    **dict.fromkeys(("ts", "mts", "cts"), (Ecosystem.NPM, TYPESCRIPT)),
}
"""By the extension of a file."""
OTHER_LANGUAGES: Final = {
    "cs": "C#",
    "fs": "F#",
    "rs": "Rust",
    "php": "PHP",
    "ex": "Elixir",
    "exs": "Elixir",
    "erl": "Erlang",
    "clj": "Clojure",
    "dart": "Dart",
    "lua": "Lua",
    "vb": "Visual Basic",
    "swift": "Swift",
    "pl": "Perl",
    "pm": "Perl",
    **dict.fromkeys(("c", "h", "cc", "cpp", "cxx", "hpp"), "C or C++"),
}
"""Likewise, those whose libraries the lab does not know."""

_SKIPPED_FILE: Final = re.compile(
    r"test_.*|tests?\.py|conftest\.py|mock_.*|.*(?:_test|_spec|_mock|_gen|_pb2|_pb2_grpc|[a-z\d](?:Tests?|IT|Spec))\.\w+"
    r"|.*[.-](?:test|spec|min|bundle|pb|gen|generated|d)\.\w+"
)
_REST_OF_EXPRESSION: Final = re.compile(r"[^,;\n]+")
_GENERATED: Final = re.compile(
    r"(?i)generated\b.{0,200}\bdo not (?:edit|modify)|@generated|\bauto-?generated (?:by|file)"
)


@dataclass(eq=False)
class SourceFile:
    """One file of a program."""

    name: str
    top: Path  # the folder below which it has its name
    raw: bytes  # as UTF-8
    lowered: str  # the text in lower case

    @property
    def path(self) -> Path:
        """The path of the file on disk."""
        return self.top / self.name

    @property
    def language(self) -> str:
        """Its language, as ast-grep calls it."""
        extension = self.name.rpartition(".")[2]
        return OTHER_LANGUAGES.get(extension) or LANGUAGES[extension][1]

    @functools.cached_property
    def text(self) -> str:
        """The text, whichever line endings it has."""
        return self.raw.decode(errors="replace").replace("\r\n", "\n").replace("\r", "\n")

    @functools.cached_property
    def code(self) -> str:
        """The text without its comments."""
        return without_comments(self.text, self.name)


def is_skipped_file(name: str) -> bool:
    """Return whether the last part of a path is the name of a test or of generated code."""
    return _SKIPPED_FILE.fullmatch(name.rpartition("/")[2]) is not None


def program_ecosystem(base: str) -> Ecosystem | None:
    """Return the ecosystem of a program by the name of its file; None for tests, generated code and other files."""
    known = LANGUAGES.get(base.rpartition(".")[2])
    return known[0] if known and not _SKIPPED_FILE.fullmatch(base) else None


def is_in_other_language(name: str) -> bool:
    """Return whether a path is that of a program in one of the `OTHER_LANGUAGES`, and of no test."""
    return name.rpartition(".")[2] in OTHER_LANGUAGES and not is_skipped_file(name)


def load_source_file(words: Iterable[bytes], top: Path, name: str) -> SourceFile | None:
    """Read the file ``name`` below ``top``, and return it if it has one of the ``words`` in any case. None if it has
    none, is too large or is generated. Raises OSError."""
    status = os.stat(path := f"{top}/{name}")
    if not stat.S_ISREG(status.st_mode) or status.st_size > SOURCE_MAX:
        return None
    with open(path, "rb", buffering=0) as stream:
        raw = decoded(stream.read()).encode()
    lowered = raw.lower()
    if not any(word in lowered for word in words):
        return None
    file = SourceFile(name, top, raw, lowered.decode("latin-1"))
    return None if "generated" in file.lowered[:HEAD] and _GENERATED.search(file.lowered, 0, HEAD) else file


def first_place(pattern: str, files: Iterable[SourceFile]) -> Place | None:
    """Return the first line of the code of these files that has a pattern."""
    return next(all_places(pattern, files), None)


def all_places(
    pattern: str, files: Iterable[SourceFile], *, at_end: bool = False, unless: Collection[str] = ()
) -> Iterator[Place]:
    """Yield the line of each match of a pattern in the code of these files: the line in which the match begins, or with
    ``at_end`` in which it ends. A match is left out if one of the patterns ``unless`` touches it or the rest of its
    expression; what else its line has does not count."""
    if pattern == NOTHING:
        return
    compiled = re.compile(pattern)
    words = required_words(pattern)
    for file in files:
        if not any(word in file.lowered for word in words):
            continue
        line = 1
        counted_to = 0
        exemptions = [found.span() for exemption in unless for found in re.finditer(exemption, file.code)]
        for match in compiled.finditer(file.code):
            rest = _REST_OF_EXPRESSION.match(file.code, match.end()) or match
            if any(start < rest.end() and match.start() < end for start, end in exemptions):
                continue
            position = match.end() if at_end else match.start()
            line += file.code.count("\n", counted_to, position)
            counted_to = position
            yield Place(file.name, file.path, line)


@functools.cache
def required_words(pattern: str) -> list[str]:
    """Return lower-case words such that every match of a regular expression contains one of them: "acks *=|NoResponse"
    gives "acks" and "noresponse". Searching for these first is many times faster than running the pattern on every
    file.

    Each word is the longest run of letters in one alternative, outside of its groups and sets.
    """
    plain = re.sub(r"\[(?:\\.|[^]\\])+]|\\.", " ", pattern)
    while (outer := re.sub(r"\([^()]*\)", " ", plain)) != plain:
        plain = outer
    plain = re.sub(r".(?:[?*]|\{[\d,]+})", " ", plain)
    return [max(re.findall(r"\w+", alternative), key=len, default="").lower() for alternative in plain.split("|")]
