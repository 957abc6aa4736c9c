"""Renders one entry as compilers do: a sentence, the source line with its value marked, the harm and the fix."""

import unicodedata
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from lab.audit.screen.entries import Entry
from lab.audit.screen.quoting import fitted
from lab.audit.screen.source_lines import SourceLines
from lab.audit.screen.wrapping import WIDTH, wrapped
from lab.findings.finding import SCHEDULER_CAUSE, Finding, Severity
from lab.settings.formats.text_files import Place, places_text

NOT_JUDGED: Final = "not judged"
LONGEST_COMMAND: Final = 2 * WIDTH
"""The commands for a dump are longer, and only --all prints them."""
OTHER_PLACES: Final = 2
OTHER_SENTENCES: Final = 3
"""Of one rule in one entry. Further ones are counted."""


@dataclass(frozen=True, slots=True)
class Style:
    """What the entries of one screen share."""

    sources: SourceLines
    noun: str = "topic"
    all_topics: frozenset[str] = frozenset()  # a finding that all of them have does not list them
    shows_all: bool = False


def entry_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield an entry for a terminal."""
    return _omission_lines(entry, style) if entry.is_omission else _full_lines(entry, style)


def statement(finding: Finding) -> str:
    """Return the problem of a finding with its condition."""
    return ", ".join(filter(None, (finding.problem, finding.condition)))


def first_place(finding: Finding) -> str:
    """Return the first place of a finding as text."""
    return str(next(iter(_places(finding)), finding.where))


def _full_lines(entry: Entry, style: Style) -> Iterator[str]:
    finding, places = entry.first, _places(entry.first)
    yield from _heading(entry.level, entry)
    yield from _source_lines(finding, style)
    yield from _other_place_lines(entry, style)
    yield from _topic_lines(entry, style)
    for effect in finding.effects or [finding.cost]:
        yield from _remark("effect", effect)
    if finding.severity is not Severity.FACT:
        is_rendered = bool(places) and style.sources.is_rendered(places[0]) and not finding.condition
        yield from _remark("fix, in the chart's values or template" if is_rendered else "fix", _fix(finding))
        yield from _remark("caution", finding.caution)
    if finding.command:
        yield printable(f"  = see it: {finding.command}")
    yield from _further_lines(entry, style)


def _further_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield the findings of an entry that say something else than its first, each in its own words."""
    counts: Counter[str] = Counter()
    for alike in entry.by_sentence[1:]:
        counts[alike[0].kind] += 1
        if counts[alike[0].kind] <= OTHER_SENTENCES:
            yield from _further_remark(alike, entry, style)
    for kind, count in counts.items():
        if count > OTHER_SENTENCES:
            yield from _remark("also", f"{count - OTHER_SENTENCES:,} more of {kind}, which --all shows")


def _further_remark(alike: Sequence[Finding], entry: Entry, style: Style) -> list[str]:
    """Return one further sentence, with the topics, the place, the harm and the fix in which it differs."""
    finding, first, topics = alike[0], entry.first, _topics_of(alike)
    has_other_topics = bool(topics) and {*topics} != {*_topics_of(entry.by_sentence[0])}
    label = f"also, for {many(len(topics), style.noun)} ({places_text(topics, 1)})" if has_other_topics else "also"
    if finding.kind != first.kind:
        return _remark(label, finding.sentence.removesuffix("."))
    if has_other_topics and (finding.sentence, bool(finding.caution)) == (first.sentence, bool(first.caution)):
        others = many(len(topics), f"other {style.noun}")
        return _remark(f"fix for {others} ({places_text(topics, 1)})", _fix(finding))
    where = places_text((other.where for other in alike), OTHER_PLACES)
    parts = [f"{statement(finding)} ({where})" if not has_other_topics else statement(finding)]
    parts += [finding.cost] if finding.cost != first.cost and finding.problem == first.problem else []
    parts += [f"fix: {finding.change}"] if finding.change != first.change else []
    return _remark(label, "; ".join(parts))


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
    return wrapped(f"{label}[{entry.ids}]: {statement(entry.first)}")


def _fix(finding: Finding) -> str:
    return finding.change.removesuffix(f"; {finding.caution}") if finding.caution else finding.change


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
    places = [*dict.fromkeys(place for finding in entry.by_sentence[0] for place in _places(finding))][1:]
    titles = (style.sources.title(place) if style.sources.is_rendered(place) else str(place) for place in places)
    return _remark("also at", places_text(titles, None if style.shows_all else OTHER_PLACES))


def _topic_lines(entry: Entry, style: Style) -> list[str]:
    topics = _topics_of(entry.by_sentence[0])
    if not topics or {*topics} == style.all_topics:
        return []
    return _remark(many(len(topics), style.noun) if topics[1:] else style.noun, places_text(topics, 3))


def _topics_of(findings: Sequence[Finding]) -> list[str]:
    """Return the topics that findings name. Where the scheduler puts a pod is no matter of single topics."""
    of_topics = (finding for finding in findings if finding.cause != SCHEDULER_CAUSE)
    return [*dict.fromkeys(topic for finding in of_topics for topic in finding.topics)]
