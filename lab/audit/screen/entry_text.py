"""Renders one entry as compilers do: a sentence, the source line with its value marked, the harm and the fix."""

import unicodedata
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from lab.audit.screen.entries import Entry, Fold
from lab.audit.screen.quoting import fitted
from lab.audit.screen.source_lines import SourceLines
from lab.audit.screen.wrapping import WIDTH, wrapped
from lab.findings.finding import Basis, Finding, Severity
from lab.settings.formats.text_files import Place, places_text

NOT_JUDGED: Final = "not judged"
LONGEST_COMMAND: Final = 2 * WIDTH
"""The commands for a dump are longer, and only --all prints them."""
OTHER_PLACES: Final = 2


@dataclass(frozen=True, slots=True)
class Style:
    """What the entries of one screen share."""

    sources: SourceLines
    noun: str = "topic"
    all_topics: frozenset[str] = frozenset()  # a finding that all of them have does not list them
    shows_all: bool = False


def entry_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield an entry for a terminal."""
    if entry.is_omission:
        return _omission_lines(entry, style)
    return _full_lines(entry, style) if entry.fold is Fold.NONE else _brief_lines(entry, style)


def _full_lines(entry: Entry, style: Style) -> Iterator[str]:
    finding, places = entry.first, _places(entry.first)
    yield from _heading(entry.level, entry)
    yield from _source_lines(finding, style)
    yield from _other_place_lines(entry, style)
    yield from _topic_lines(entry, style)
    for effect in finding.effects or [finding.cost]:
        yield from _remark("effect", effect)
    for other in _of_other_rules(entry):
        yield from _remark("also", other.sentence.removesuffix("."))
    if finding.severity is not Severity.FACT:
        is_rendered = bool(places) and style.sources.is_rendered(places[0]) and not finding.condition
        yield from _remark("fix, through the chart's values" if is_rendered else "fix", finding.change)
    if finding.command:
        yield printable(f"  = see it: {finding.command}")


def _brief_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield an error that may not apply, with its assumption and the option that excuses it."""
    finding = entry.first
    yield from _heading(entry.level, entry)
    if entry.fold is not Fold.ASSUMED:
        yield from _source_lines(finding, style)
        yield from _other_place_lines(entry, style)
    yield from _remark("effect", "; ".join([finding.cost, *(other.problem for other in _of_other_rules(entry))]))
    if entry.fold is Fold.ASSUMED:
        missing = style.noun if finding.basis is Basis.ASSUMED_TOPIC else "client"
        yield from _remark("fix", finding.change)
        yield from _remark(f"no file that was read has your {missing}s; if they differ", f"--accept {entry.ids}")
    else:
        yield from _remark("fix", f"{finding.change}; or --accept {entry.ids}")


def _omission_lines(entry: Entry, style: Style) -> Iterator[str]:
    finding = entry.first
    if not (finding.is_undecided or finding.is_error or style.shows_all):
        yield from wrapped(f"{NOT_JUDGED}[{entry.ids}]: {finding.where}: {finding.problem}")
        return
    yield from _heading(NOT_JUDGED, entry)
    yield from _source_lines(finding, style, is_quoted=bool(finding.location and finding.location.key))
    yield from _topic_lines(entry, style)
    yield from _remark("effect", finding.cost)
    is_long = len(finding.command) > LONGEST_COMMAND and not style.shows_all
    if finding.severity is not Severity.FACT:
        yield from _remark("next", finding.change + (" (--all prints the commands)" if is_long else ""))
    if finding.command and not is_long:
        yield printable(f"  = run: {finding.command}")


def _heading(label: str, entry: Entry) -> list[str]:
    return wrapped(f"{label}[{entry.ids}]: {', '.join(filter(None, (entry.first.problem, entry.first.condition)))}")


def _remark(label: str, text: str) -> list[str]:
    return wrapped(f"{label}: {text}", "  = ", hanging=0) if text else []


def _places(finding: Finding) -> Sequence[Place]:
    """Return the places of a finding. Without typed ones, its text stands for the first."""
    location = finding.location
    if location is None or finding.places:
        return finding.places
    name = finding.where.removesuffix(f":{location.line}")
    return [Place(name, location.file, location.line or 0, location.key)] if name != finding.where else ()


def _source_lines(finding: Finding, style: Style, *, is_quoted: bool = True) -> Iterator[str]:
    """Yield the first place of a finding, and its line with the value marked."""
    place = next(iter(_places(finding)), None)
    if place is None:
        yield from wrapped(finding.where, "  --> ", hanging=0)
        return
    unset = f": {place.key} is not set" if place.default_of and place.key else ""
    yield from wrapped(style.sources.title(place) + unset, "  --> ", hanging=0)
    keys = (place.key, place.key.rpartition(".")[2])
    quotes = style.sources.quotes(place, keys, finding.problem) if is_quoted else {}
    digits = len(str(place.line))
    for number, whole in quotes.items():
        marked = whole._replace(start=0) if finding.marks_key else whole
        text, start, end = fitted(marked, WIDTH - digits - len("   | "))
        yield f"  {number:>{digits}} | {text}"
        if number == place.line:
            yield f"  {'':>{digits}} | {' ' * _columns(text[:start])}{'^' * max(1, _columns(text[start:end]))}"


def _columns(text: str) -> int:
    return sum(2 if unicodedata.east_asian_width(character) in "WF" else 1 for character in text)


def _other_place_lines(entry: Entry, style: Style) -> list[str]:
    places = [*dict.fromkeys(place for finding in _of_first_rule(entry) for place in _places(finding))][1:]
    titles = (style.sources.title(place) if style.sources.is_rendered(place) else str(place) for place in places)
    return _remark("also at", places_text(titles, None if style.shows_all else OTHER_PLACES))


def _topic_lines(entry: Entry, style: Style) -> list[str]:
    topics = [*dict.fromkeys(topic for finding in _of_first_rule(entry) for topic in finding.topics)]
    if not topics or {*topics} == style.all_topics:
        return []
    return _remark(many(len(topics), style.noun) if topics[1:] else style.noun, places_text(topics, 3))


def _of_first_rule(entry: Entry) -> list[Finding]:
    return [finding for finding in entry.findings if finding.kind == entry.first.kind]


def _of_other_rules(entry: Entry) -> list[Finding]:
    """Return the first finding of each further rule that has this cause."""
    by_kind: dict[str, Finding] = {}
    for finding in entry.findings:
        by_kind.setdefault(finding.kind, finding)
    return [*by_kind.values()][1:]
