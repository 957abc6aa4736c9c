"""For `lab audit --baseline`: finds the path that moved files had in a git revision, even if git missed the move."""

import posixpath
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.advice.audit.baseline.pairing import likeness, word_set
from lab.advice.audit.baseline.revisions import Revision

FOLLOWED_MAX: Final = 50
"""So many files of a cluster are enough to find its folder."""
LIKENESS_MIN: Final = 0.4
SAME_NAME_BONUS: Final = 0.25
"""Is added to the likeness of two files that have the same base name."""


def former_source(source: Path, paths: Sequence[Path], revision: Revision) -> str | None:
    """Return the path that the file or folder ``source`` had in a git revision, before it was moved; None if no move is
    found.

    ``paths`` are the present files of a cluster. Each one that the revision lacks is matched by content with the files
    that have been deleted since the revision.
    """
    source_name = revision.relative_name(source)
    inside = (path for path in paths if path.is_file() and path.resolve().is_relative_to(source))
    added = {name: path for path in inside if (name := revision.relative_name(path)) and not revision.has_file(name)}
    if source_name is None or not added:
        return None
    contents = revision.read_deleted_files({path.suffix for path in added.values()})
    deleted = {name: word_set(content.decode(errors="replace")) for name, content in contents.items()}
    former_sources = []
    for name, path in [*added.items()][:FOLLOWED_MAX]:
        words = word_set(path.read_bytes().decode(errors="replace"))
        if former := _most_similar_file(name, words, deleted):
            relative_name = posixpath.relpath(name, source_name)
            former_sources.append(former if source.is_file() else _source_folder(former, relative_name))
    return (posixpath.commonpath(former_sources) or ".") if former_sources else None


def _most_similar_file(name: str, words: frozenset[str], deleted: dict[str, frozenset[str]]) -> str | None:
    """Return the deleted file whose words are most like the ``words`` of the new file ``name``; None if none reaches
    `LIKENESS_MIN`. A similar path counts, too. ``deleted`` has the words of each deleted file."""

    def score(other: str) -> float:
        """Return how similar a deleted file's words are, with a bonus for the same base name."""
        has_same_name = posixpath.basename(other) == posixpath.basename(name)
        return likeness(words, deleted[other]) + SAME_NAME_BONUS * has_same_name

    def rank(other: str) -> float:
        """Return the score of a deleted file plus the similarity of its path, which decides among candidates."""
        return score(other) + likeness(word_set(name), word_set(other))

    return max((other for other in deleted if score(other) >= LIKENESS_MIN), key=rank, default=None)


def _source_folder(name: str, relative_name: str) -> str:
    """Return the path ``name`` without its ending ``relative_name``: old/conf/a.conf and conf/a.conf give "old". If it
    does not end so, return the folder of the file."""
    if f"/{name}".endswith(f"/{relative_name}"):
        return name.removesuffix(relative_name).rstrip("/")
    return posixpath.dirname(name)
