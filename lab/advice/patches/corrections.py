"""Patches the configuration lines that a server would misread, such as a value with a comment behind it.

This needs no cluster, since files with such lines often form none.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lab.advice.config_parsing.configuration import Named
from lab.advice.config_parsing.misread_lines import BLANKS, Correction, MisreadLine, without_end_blanks
from lab.advice.discovery.helm import is_rendered
from lab.advice.discovery.listing import is_stream
from lab.advice.discovery.reading import edited_configuration
from lab.advice.patches.documents import Document, NotEditableError, Revision, Splice
from lab.errors import PlanError
from lab.plan.settings.formats.text_files import decoded_file

PASSES_MAX: Final = 3
"""A correction may uncover a misread line: a comment that ends with a backslash hides the next one."""


@dataclass(slots=True)
class CorrectedFiles:
    """Copies of a user's files with corrected lines, by resolved path."""

    revisions: dict[Path, Revision] = field(default_factory=dict)
    corrected: list[MisreadLine] = field(default_factory=list)
    remaining: list[MisreadLine] = field(default_factory=list)  # their owner has to correct them


def corrected_files(named: Named, lines: Iterable[MisreadLine], accepted_rules: Iterable[str] = ()) -> CorrectedFiles:
    """Return the files of a source with these misread lines corrected, and with those that this uncovers. The lines of
    ``accepted_rules`` stay as they are."""
    skipped = set(accepted_rules)
    files = CorrectedFiles()
    wanted = [line for line in lines if line.rule not in skipped]
    if named.source is None or is_stream(named.source):
        return CorrectedFiles(remaining=wanted)
    for number in range(PASSES_MAX):
        corrected = _correct(wanted, files.revisions)
        files.corrected += corrected
        if number == 0:  # later passes have the line numbers of the edited files
            files.remaining = [line for line in wanted if line not in corrected]
        if not corrected:
            break
        wanted = [line for line in _misread_lines(named, files.revisions) if line.rule not in skipped]
    return files


def _misread_lines(named: Named, revisions: Mapping[Path, Revision]) -> list[MisreadLine]:
    """Return the misread lines of the edited files; none if these are still refused."""
    try:
        return edited_configuration(named, {path: one.new for path, one in revisions.items()}).inventory.misread_lines
    except PlanError:
        return []


def _correct(lines: Iterable[MisreadLine], revisions: dict[Path, Revision]) -> list[MisreadLine]:
    """Put the corrections of these lines into ``revisions``, and return the lines that could be edited."""
    by_path: dict[Path, list[MisreadLine]] = {}
    for line in lines:
        by_path.setdefault(line.place.path.resolve(), []).append(line)
    corrected = []
    for path, of_file in by_path.items():
        try:
            revision = revisions.get(path) or Revision(path.read_bytes())
            document = Document(path, revision.new)
        except OSError, NotEditableError:
            continue
        if is_rendered(decoded_file(revision.new, path.name, path)):
            continue
        splices = []
        for line in of_file:
            try:
                splices += _splices(document, line.place.line, line.correction)
            except NotEditableError:
                continue
            corrected.append(line)
        if splices:
            revisions[path] = document.edited(revision, splices)
    return corrected


def _splices(document: Document, line: int, correction: Correction | None) -> list[Splice]:
    """Return the edits that correct one line. Raises NotEditableError unless the file has the line as the reader has
    seen it, which is not so if it was made of a quoted text or of variables."""
    if correction is None or _ascii_part(document.line(line)) != _ascii_part(correction.text):
        raise NotEditableError
    start, end = document.span(line)
    head = re.compile(rf"([{BLANKS}]*)({re.escape(correction.key)})[{BLANKS}]*[=:]?[{BLANKS}]*")
    if (match := head.match(document.text, start, end)) is None:
        raise NotEditableError
    rest = document.text[match.end() : end]
    comment = re.search(correction.comment_start, rest)
    value_end = match.end() + len(without_end_blanks(rest[: comment.start() if comment else None]))
    splices = []
    if comment:
        mark = "" if comment[0] == "#" else "# "
        splices.append(document.splice(start, start, match[1] + mark))
        splices.append(document.splice(start, start, "\n")._replace(copied=(match.end() + comment.start(), end)))
    elif correction.leaves_first_line:
        splices.append(document.splice(start, start, "\n"))
    if correction.meant_key != correction.key:
        splices.append(document.splice(*match.span(2), correction.meant_key))
    if value_end < end:
        splices.append(document.splice(value_end, end, ""))
    if not splices:
        raise NotEditableError
    document.check_public(splices)
    return splices


def _ascii_part(line: str) -> str:
    """Return what a line has in common in all encodings, without the blanks around it."""
    return line.encode("ascii", "ignore").decode().strip()
