"""Renders the folded errors of a screen as one paragraph: the kind of deployment, what is assumed, and the defaults."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from lab.audit.screen.entries import Entry, Fold, ids_of
from lab.audit.screen.entry_text import first_place, statement
from lab.audit.screen.wrapping import WIDTH, wrapped
from lab.findings.finding import Basis, Finding, Footprint

_DESCRIPTIONS: Final = {
    Footprint.ONE_NODE: "This is a single-node deployment ({}): if that node loses its disk, all messages are lost.",
    Footprint.ONE_HOST: (
        "This is a single-host deployment ({}): Compose runs all nodes on one machine, and every copy may be lost "
        "with it."
    ),
}


def folded_error_lines(entries: Sequence[Entry], noun: str) -> list[str]:
    """Return what each of these errors rests on, and the one option that excuses them; nothing without entries."""
    if not entries:
        return []
    entries = sorted(entries, key=lambda entry: not entry.describes_deployment)
    findings = [finding for entry in entries for finding in entry.findings]
    descriptions = [
        _DESCRIPTIONS[finding.footprint].format(first_place(finding)) for finding in findings if finding.footprint
    ]
    reasons = dict.fromkeys(sentence for entry in entries for sentence in _reasons(entry, noun))
    ending = f"That counts as {many(len(entries), 'error')}; --all has the fixes. To live with it:"
    *lines, last = wrapped(" ".join([*descriptions[:1], *reasons, ending]), hanging=0)
    option = printable(f"--accept {ids_of(findings)}")  # it is not broken, so that it can be copied
    return [*lines, f"{last} {option}"] if len(last) + len(option) < WIDTH else [*lines, last, option]


def _reasons(entry: Entry, noun: str) -> Iterator[str]:
    """Yield the sentences for an entry, apart from the description of the deployment."""
    first = entry.first
    if entry.describes_deployment:
        yield from (f"{finding.brief}." for finding in entry.findings if finding.brief)
    elif entry.fold is Fold.ASSUMED:
        yield _assumption(first, noun)
    elif first.brief:
        yield f"{first.brief} ({first_place(first)})."
    else:
        yield f"By default, {statement(first)} ({first_place(first)}): {first.cost}."


def _assumption(finding: Finding, noun: str) -> str:
    """Return an error as a conditional sentence, with what would decide it."""
    is_of_topic = finding.basis is Basis.ASSUMED_TOPIC
    condition = finding.condition or f"if your {noun if is_of_topic else 'client'}s keep the defaults"
    evidence = "a dump of the running cluster" if is_of_topic else "your clients' files"
    return f"{condition[0].upper()}{condition[1:]}, {finding.problem}; audit {evidence} to find out."
