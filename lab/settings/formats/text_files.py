"""Finds and decodes the text files of a folder with a user's configuration. No file is changed."""

import codecs
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from nodes.config.properties import decode_properties
from nodes.config.settings_parser import FILE_MAX

FILES_MAX: Final = 2000
JSON_MAX: Final = 16 * FILE_MAX
"""In bytes. Exported definitions of thousands of queues are larger than any file that people write."""
PLACES_MAX: Final = 4
BACKUPS: Final = (".bak", ".tmp", ".orig", ".old", ".save", ".swp", ".rpmsave", ".rpmnew", "~")
"""Endings of former versions of a file. RocketMQ itself leaves a .bak when settings are changed while it runs."""


@dataclass(frozen=True, slots=True)
class TextFile:
    """A file with its name in reports, which is its path below the folder. ``encoding`` names a Python codec."""

    name: str
    text: str
    encoding: str = "utf-8"
    path: Path = Path()

    @property
    def lines(self) -> list[str]:
        """The lines, whichever line endings the file has."""
        return re.split(r"\r\n|\r|\n", self.text)


def paths_below(folder: Path) -> list[Path]:
    """Return a file, or all files below a folder without hidden ones and backups. Raises PlanError."""
    try:
        paths = [folder] if folder.is_file() else sorted(path for path in folder.rglob("*") if path.is_file())
    except OSError as error:
        raise PlanError(f"cannot read {folder}: {error.strerror}") from None
    if folder not in paths:
        paths = [
            path
            for path in paths
            if (path.name == ".env" or not path.name.startswith("."))
            and not path.name.lower().endswith(BACKUPS)
            and ".git" not in path.relative_to(folder).parts
        ]
    if len(paths) > FILES_MAX:
        raise PlanError(
            f"{folder} holds {len(paths):,} files, and {FILES_MAX:,} are read at most: name the one with conf/"
        )
    return paths


def text_files(folder: Path, paths: Iterable[Path]) -> Iterator[TextFile]:
    """Yield the text files among the `paths_below` a folder. Raises PlanError."""
    for path in paths:
        if (file := text_file(path, name_below(folder, path))) is not None:
            yield file


def name_below(folder: Path, path: Path) -> str:
    """Return what reports call one of the `paths_below` a folder."""
    return path.name if path == folder else str(path.relative_to(folder))


def text_file(path: Path, name: str) -> TextFile | None:
    """Read a text file. The result is None for another file and for one that is too large for a configuration."""
    limit = JSON_MAX if path.suffix.lower() == ".json" else FILE_MAX
    try:
        with path.open("rb") as file:
            raw = file.read(limit + 1)
    except OSError as error:
        raise PlanError(f"cannot read {path}: {error.strerror}") from None
    try:
        text, encoding = _decoded(raw)
    except UnicodeDecodeError:
        text, encoding = raw.removeprefix(codecs.BOM_UTF8).decode("latin-1"), "utf-8-sig"
    return None if len(raw) > limit or "\0" in text else TextFile(name, text, encoding, path)


def _decoded(raw: bytes) -> tuple[str, str]:
    """Return a text and its encoding, which is "utf-16" for each with zero bytes. Raises UnicodeDecodeError."""
    if raw.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)):
        return raw.decode("utf-32"), "utf-16"
    if unmarked := re.match(rb"([\t\n\r -~]\0){8}|(\0[\t\n\r -~]){8}", raw):
        return raw.decode("utf-16-le" if unmarked[1] else "utf-16-be"), "utf-16"
    return decode_properties(raw)


def places_text(wheres: Iterable[str], limit: int | None = PLACES_MAX) -> str:
    """Return a list that names each place once, and counts those beyond ``limit``. Each of ``wheres`` may be a list."""
    places = [*dict.fromkeys(place for where in wheres for place in where.split(", "))]
    explained = {place.partition(": ")[0] for place in places if ": " in place}  # as in `a.yml:7: KEY is not set`
    places = [place for place in places if place not in explained]
    shown = places[:limit]
    return ", ".join(shown) + (f", and {len(places) - len(shown)} more" if len(places) > len(shown) else "")
