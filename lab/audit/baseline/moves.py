"""Finds where a revision has files that have since been moved, whether or not git knows of the move."""

import posixpath
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.audit.baseline.pairing import likeness, words_in
from lab.audit.baseline.revisions import Revision

FOLLOWED_MAX: Final = 50
"""So many files of a cluster are enough to find its folder."""
LIKENESS_MIN: Final = 0.4
SAME_NAME: Final = 0.25
"""What it adds to the likeness of two files."""


def former_source(source: Path, paths: Sequence[Path], revision: Revision) -> str | None:
    """Return the name that ``source`` had in a revision, judged by those of these files in it that the revision lacks;
    None if the revision has no files like them that are gone now."""
    top = revision.name_of(source)
    inside = (path for path in paths if path.is_file() and path.resolve().is_relative_to(source))
    added = {name: path for path in inside if (name := revision.name_of(path)) and not revision.has(name)}
    if top is None or not added:
        return None
    contents = revision.vanished({path.suffix for path in added.values()})
    vanished = {name: words_in(content.decode(errors="replace")) for name, content in contents.items()}
    places = []
    for name, path in [*added.items()][:FOLLOWED_MAX]:
        if former := _most_similar(name, words_in(path.read_bytes().decode(errors="replace")), vanished):
            places.append(former if source.is_file() else _folder_above(former, posixpath.relpath(name, top)))
    return (posixpath.commonpath(places) or ".") if places else None


def _most_similar(name: str, words: frozenset[str], vanished: dict[str, frozenset[str]]) -> str | None:
    def score(other: str) -> float:
        has_same_name = posixpath.basename(other) == posixpath.basename(name)
        return likeness(words, vanished[other]) + SAME_NAME * has_same_name

    def rank(other: str) -> float:
        return score(other) + likeness(words_in(name), words_in(other))

    return max((other for other in vanished if score(other) >= LIKENESS_MIN), key=rank, default=None)


def _folder_above(name: str, below: str) -> str:
    """Return the folder in which a file has the path ``below``, or else its own."""
    return name.removesuffix(below).rstrip("/") if f"/{name}".endswith(f"/{below}") else posixpath.dirname(name)
