"""Renders the folded errors of a screen as one line: the kind of deployment, the defaults, and what is assumed."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.escaping import printable
from lab.audit.screen.entries import Entry, Fold, ids_of
from lab.audit.screen.entry_text import statement
from lab.findings.finding import Footprint

_DESCRIPTIONS: Final = {Footprint.ONE_NODE: "a single node", Footprint.ONE_HOST: "a single host"}


def folded_error_lines(entries: Sequence[Entry]) -> list[str]:
    """Return the line with the cause of each of these errors, and the one option that excuses them; nothing without
    entries. It is not wrapped, so that the option can be copied."""
    if not entries:
        return []
    entries = sorted(entries, key=lambda entry: not entry.describes_deployment)
    causes = "; ".join(dict.fromkeys(cause for entry in entries for cause in _causes(entry)))
    ids = ids_of(finding for entry in entries for finding in entry.findings)
    return [printable(f"Folded {'errors' if entries[1:] else 'error'} ({causes}): see --all, or pass --accept {ids}")]


def _causes(entry: Entry) -> Iterator[str]:
    first = entry.first
    if entry.describes_deployment:
        yield from (_DESCRIPTIONS[finding.footprint] for finding in entry.findings if finding.footprint)
        yield from (finding.brief for finding in entry.findings if finding.brief)
    elif entry.fold is Fold.ASSUMED:
        yield f"{first.problem}, {first.condition or 'with the assumed defaults'}"
    else:
        yield first.brief or f"by default, {statement(first)}"
