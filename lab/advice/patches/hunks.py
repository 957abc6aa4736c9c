"""Turns an edit of a user's configuration into the removed and added lines that the printed advice shows."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from lab.advice.patches.documents import Document, Revision, Splice


@dataclass(frozen=True, slots=True)
class Hunk:
    """One change as it is typed. `removed` is empty if no line is replaced. Both texts may have several lines."""

    where: str
    removed: str
    added: str


class Edit(NamedTuple):
    """A replacement in a document, which is the new content of a revision of the user's file."""

    document: Document
    revision: Revision
    splice: Splice


def hunks_of_edits(edits: Iterable[Edit], names: Mapping[Path, Path]) -> tuple[Hunk, ...]:
    """Return the hunks of one setting. Places that get the same lines share one. ``names`` has the paths that the user
    knows, by the resolved ones."""
    places: dict[tuple[str, str], dict[str, None]] = {}
    for edit in edits:
        hunk = _hunk(edit, names.get(edit.splice.path, edit.splice.path))
        places.setdefault((hunk.removed, hunk.added), {})[hunk.where] = None
    return tuple(Hunk("; ".join(wheres), removed, added) for (removed, added), wheres in places.items())


def _hunk(edit: Edit, name: Path) -> Hunk:
    """Return the lines of one edit. `Document.check_public` has made sure that they hold no secret."""
    document = edit.document
    splice = edit.splice
    first = document.line_at(splice.start)
    last = document.line_at(splice.end)
    begin = document.span(first)[0]
    end = document.span(last)[1]
    old = [document.line(number) for number in range(first, last + 1)]
    new = f"{document.text[begin : splice.start]}{splice.text}{document.text[splice.end : end]}".splitlines()
    line = _users_line(edit, begin)
    if len(new) > len(old) and new[: len(old)] == old:
        return Hunk(f"{name}, below line {line + last - first}", "", "\n".join(new[len(old) :]))
    if len(new) > len(old) and new[-len(old) :] == old:
        return Hunk(f"{name}, above line {line}", "", "\n".join(new[: -len(old)]))
    return Hunk(f"{name}, line {line}", "\n".join(old), "\n".join(new))


def _users_line(edit: Edit, position: int) -> int:
    """Return the line of a position in the file as the user has it, without the lines of earlier edits."""
    pieces = edit.revision.between(0, edit.document.byte_at(position))
    kept = b"".join(edit.revision.old[piece.start : piece.stop] for piece in pieces if isinstance(piece, range))
    before = Document(edit.document.path, kept)
    return before.line_at(len(before.text))
