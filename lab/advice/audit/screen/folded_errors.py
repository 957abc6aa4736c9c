"""Prints the errors that `lab audit` abbreviates without --all: each one's setting and place, then their causes."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from checkers.text.escaping import printable
from lab.advice.audit.screen.entries import Entry, Fold, join_ids
from lab.advice.audit.screen.entry_text import Style, brief_error_line, problem_text
from lab.advice.findings.finding import Finding, Footprint
from lab.advice.grouping import grouped

_DESCRIPTIONS: Final = {Footprint.ONE_NODE: "a single node", Footprint.ONE_HOST: "a single host"}


def brief_error_lines(findings: Iterable[Finding], style: Style) -> list[str]:
    """Return one line for each kind of error among these folded findings."""
    errors = [finding for finding in findings if finding.is_error]
    return [brief_error_line(alike, style) for alike in grouped(errors, lambda error: error.kind).values()]


def folded_error_lines(entries: Sequence[Entry]) -> list[str]:
    """Return one line, as a list, that sums up the errors which are not shown in full: their causes, and the --accept
    option that excuses them. The list is empty without entries. The line is not wrapped, so that the option can be
    copied."""
    if not entries:
        return []
    entries = sorted(entries, key=lambda entry: not entry.describes_deployment)
    causes = "; ".join(dict.fromkeys(cause for entry in entries for cause in _cause_phrases(entry)))
    ids = join_ids(finding for entry in entries for finding in entry.findings)
    label = "Causes" if len(entries) > 1 else "Cause"
    return [printable(f"{label}: {causes}. Details: --all. To excuse: --accept {ids}")]


def _cause_phrases(entry: Entry) -> Iterator[str]:
    """Yield a few words for each cause of an error that is not shown in full: the kind of deployment ("a single node"),
    an assumption, or a default."""
    first = entry.first
    if entry.describes_deployment:
        yield from (_DESCRIPTIONS[finding.footprint] for finding in entry.findings if finding.footprint)
        yield from (finding.brief for finding in entry.findings if finding.brief)
    elif entry.fold is Fold.ASSUMED:
        yield f"{first.problem}, {first.condition or 'with the assumed defaults'}"
    else:
        yield first.brief or f"by default, {problem_text(first)}"
