"""Marks the warnings about source code whose own comments accept a loss, so that the screen folds them."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lab.audit.rules.replication import early_acknowledgement
from lab.audit.rules.settings import NO_ACKNOWLEDGEMENT
from lab.audit.screen.quoting import SOURCE_CODE
from lab.audit.screen.source_lines import SourceLines
from lab.findings.finding import Finding
from lab.settings.formats.text_files import Place

LINES_SEARCHED: Final = 60
_RULES: Final = (NO_ACKNOWLEDGEMENT.id, early_acknowledgement.id)
_COMMENT: Final = re.compile(r'\s*(?://|#|/?\*|""")')
_FUNCTION: Final = re.compile(r"\s*(?:(?:export|async|pub) )*(?:func|def|function|fn|fun|public|private|protected)\b")
_INTENT: Final = re.compile(r"(?i)fire[- ](?:and|&)[- ]forget|at[- ]most[- ]once")
_DOUBT: Final = re.compile(r"(?i)\b(?:not|never|no longer|instead of|rather than|unlike|avoid|todo|fixme)\b|n't\b")


def with_intentions(findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings. A warning is chosen if each of its places lies in a function that is documented so."""
    sources = SourceLines()

    def is_intended(place: Place) -> bool:
        if place.path.suffix not in SOURCE_CODE:
            return False
        comments = _comments_of_function(sources.lines_up_to(place, LINES_SEARCHED))
        return any(_INTENT.search(comment) and not _DOUBT.search(comment) for comment in comments)

    def marked(finding: Finding) -> Finding:
        may_be_intended = finding.rule in _RULES and not finding.is_error and finding.places
        return (
            replace(finding, is_chosen=True) if may_be_intended and all(map(is_intended, finding.places)) else finding
        )

    return [*map(marked, findings)]


def _comments_of_function(lines: Sequence[str]) -> Iterator[str]:
    """Yield the lines of comments in the function that has the last line, and those right above it; none if the
    beginning of no function is recognized."""
    start = next((index for index in reversed(range(len(lines))) if _FUNCTION.match(lines[index])), None)
    if start is None:
        return
    while start and _COMMENT.match(lines[start - 1]):
        start -= 1
    yield from filter(_COMMENT.match, lines[start:])
