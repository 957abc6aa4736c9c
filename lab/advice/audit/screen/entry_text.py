"""Prints one problem of `lab audit` as compilers do: a sentence, the marked source line, the harm and the fix."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from checkers.text.wrapping import display_width
from lab.advice.audit.screen.entries import Entry
from lab.advice.audit.screen.quoting import fit_quote
from lab.advice.audit.screen.source_lines import SourceLines
from lab.advice.audit.screen.wrapping import WIDTH, wrap_text
from lab.advice.findings.finding import SCHEDULER_CAUSE, Finding, Severity
from lab.plan.settings.formats.text_files import Place, places_text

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
    """Yield the lines of one entry for a terminal."""
    return _unjudged_lines(entry, style) if entry.is_unjudged else _finding_lines(entry, style)


def problem_text(finding: Finding) -> str:
    """Return the problem of a finding, followed by its condition if it has one."""
    return ", ".join(filter(None, (finding.problem, finding.condition)))


def brief_error_line(findings: Sequence[Finding], style: Style) -> str:
    """Return one line for folded errors of one kind: the place of the first, and its setting as the file has it, or
    else its problem."""
    finding = findings[0]
    places: dict[Place, None] = {}
    for other in findings:
        places |= dict.fromkeys(_finding_places(other))
    place = next(iter(_finding_places(finding)), None)
    where = finding.where if place is None else style.sources.title(place)
    if len(places) > 1:
        where += f" and {len(places) - 1:,} more"
    setting = "" if place is None else _setting_text(finding, place, style)
    return printable(f"error[{finding.kind}]: {where}: {setting or problem_text(finding)}")


def _setting_text(finding: Finding, place: Place, style: Style) -> str:
    """Return the line that gives a finding's setting, or that the file lacks it; empty if it has no setting."""
    if place.default_of and place.key:
        return f"{place.key} is not set"
    quotes = style.sources.quotes(place, (place.key, place.key.rpartition(".")[2]), finding.problem)
    if place.line not in quotes:
        return ""
    text, _, _ = fit_quote(quotes[place.line], WIDTH // 2)
    return text.strip()


def _finding_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield the lines of an error, a warning or a note: its heading, the quoted line, other places and topics, the
    effect, the fix, and the command that shows it."""
    finding = entry.first
    places = _finding_places(finding)
    yield from _heading_lines(entry.level, entry)
    yield from _source_lines(finding, style)
    yield from _other_place_lines(entry, style)
    yield from _topic_lines(entry, style)
    for effect in finding.effects or [finding.cost]:
        yield from _warning_lines("effect", effect)
    if finding.severity is not Severity.FACT:
        is_rendered = bool(places) and style.sources.is_rendered(places[0]) and not finding.condition
        yield from _warning_lines(
            "fix, in the chart's values or template" if is_rendered else "fix", _fix_text(finding)
        )
        yield from _warning_lines("caution", finding.caution)
    if finding.command:
        yield printable(f"  = see it: {finding.command}")
    yield from _also_lines(entry, style)


def _also_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield an "also: ..." remark for each further distinct problem in an entry, whose heading shows only the first.
    Beyond `OTHER_SENTENCES` remarks for one rule, the rest is only counted."""
    counts: Counter[str] = Counter()
    for findings in entry.by_sentence[1:]:
        counts[findings[0].kind] += 1
        if counts[findings[0].kind] <= OTHER_SENTENCES:
            yield from _also_remark(findings, entry, style)
    for kind, count in counts.items():
        if count > OTHER_SENTENCES:
            yield from _warning_lines("also", f"{count - OTHER_SENTENCES:,} more of {kind}, which --all shows")


def _also_remark(findings: Sequence[Finding], entry: Entry, style: Style) -> list[str]:
    """Return the lines of the "also: ..." remark for ``findings``, which are further findings of an entry that all say
    the same. The remark has only what differs from the entry's first finding: the topics, the place, the harm or the
    fix."""
    finding = findings[0]
    first = entry.first
    topics = _affected_topics(findings)
    has_other_topics = bool(topics) and {*topics} != {*_affected_topics(entry.by_sentence[0])}
    label = f"also, for {many(len(topics), style.noun)} ({places_text(topics, 1)})" if has_other_topics else "also"
    if finding.kind != first.kind:
        return _warning_lines(label, finding.sentence.removesuffix("."))
    differs_only_in_fix = finding.sentence == first.sentence and bool(finding.caution) == bool(first.caution)
    if has_other_topics and differs_only_in_fix:
        others = many(len(topics), f"other {style.noun}")
        return _warning_lines(f"fix for {others} ({places_text(topics, 1)})", _fix_text(finding))
    where = places_text((other.where for other in findings), OTHER_PLACES)
    parts = [problem_text(finding) if has_other_topics else f"{problem_text(finding)} ({where})"]
    if finding.cost != first.cost and finding.problem == first.problem:
        parts.append(finding.cost)
    if finding.change != first.change:
        parts.append(f"fix: {finding.change}")
    return _warning_lines(label, "; ".join(parts))


def _unjudged_lines(entry: Entry, style: Style) -> Iterator[str]:
    """Yield the terminal lines for something that was not judged. If it may affect message loss, or with --all, they
    include its effect and the next step. Otherwise they are one sentence."""
    finding = entry.first
    if not (finding.is_undecided or finding.is_error or style.shows_all):
        yield from wrap_text(f"{NOT_JUDGED}[{entry.ids}]: {finding.where}: {finding.problem}")
        return
    yield from _heading_lines(NOT_JUDGED, entry)
    yield from _source_lines(finding, style, is_quoted=bool(finding.location and finding.location.key))
    yield from _topic_lines(entry, style)
    yield from _warning_lines("effect", finding.cost)
    is_long = len(finding.command) > LONGEST_COMMAND and not style.shows_all
    if finding.severity is not Severity.FACT:
        yield from _warning_lines("next", finding.change + (" (--all prints the commands)" if is_long else ""))
    if finding.command and not is_long:
        yield printable(f"  = run: {finding.command}")


def _heading_lines(label: str, entry: Entry) -> list[str]:
    """Return the first lines of an entry, in the form "label[ids]: problem"."""
    return wrap_text(f"{label}[{entry.ids}]: {problem_text(entry.first)}")


def _fix_text(finding: Finding) -> str:
    """Return the fix of a finding without the caution at its end, which gets a line of its own."""
    return finding.change.removesuffix(f"; {finding.caution}") if finding.caution else finding.change


def _warning_lines(label: str, text: str) -> list[str]:
    """Return the wrapped lines "= label: text" below a finding; none for an empty text."""
    return wrap_text(f"{label}: {text}", "  = ", hanging=0) if text else []


def _finding_places(finding: Finding) -> Sequence[Place]:
    """Return the places of a finding. If it has only a location and a text FILE:LINE, make one place of these."""
    location = finding.location
    if location is None or finding.places:
        return finding.places
    name = finding.where.removesuffix(f":{location.line}")
    return [Place(name, location.file, location.line or 0, location.key)] if name != finding.where else ()


def _source_lines(finding: Finding, style: Style, *, is_quoted: bool = True) -> Iterator[str]:
    """Yield "--> FILE:LINE" for the first place of a finding. With ``is_quoted``, also yield that line of the file,
    with carets below the value."""
    place = next(iter(_finding_places(finding)), None)
    if place is None:
        yield from wrap_text(finding.where, "  --> ", hanging=0)
        return
    unset = f": {place.key} is not set" if place.default_of and place.key else ""
    yield from wrap_text(style.sources.title(place) + unset, "  --> ", hanging=0)
    keys = (place.key, place.key.rpartition(".")[2])
    quotes = style.sources.quotes(place, keys, finding.problem) if is_quoted else {}
    number_width = len(str(place.line))
    for number, quote in quotes.items():
        marked = quote._replace(start=0) if finding.marks_key else quote
        text, start, end = fit_quote(marked, WIDTH - number_width - len("   | "))
        yield f"  {number:>{number_width}} | {text}"
        if number == place.line:
            indent = " " * display_width(text[:start])
            carets = "^" * max(1, display_width(text[start:end]))
            yield f"  {'':>{number_width}} | {indent}{carets}"


def _other_place_lines(entry: Entry, style: Style) -> list[str]:
    """Return the remark "also at: ...", which lists the further places with the problem of the entry's heading; no
    lines if there are none."""
    places = [*dict.fromkeys(place for finding in entry.by_sentence[0] for place in _finding_places(finding))][1:]
    titles = (style.sources.title(place) if style.sources.is_rendered(place) else str(place) for place in places)
    return _warning_lines("also at", places_text(titles, None if style.shows_all else OTHER_PLACES))


def _topic_lines(entry: Entry, style: Style) -> list[str]:
    """Return the remark that lists the topics of an entry; none if it concerns no topic or all of them."""
    topics = _affected_topics(entry.by_sentence[0])
    if not topics or {*topics} == style.all_topics:
        return []
    return _warning_lines(many(len(topics), style.noun) if len(topics) > 1 else style.noun, places_text(topics, 3))


def _affected_topics(findings: Sequence[Finding]) -> list[str]:
    """Return the distinct topics of the findings. Findings about where the scheduler puts pods are skipped, since they
    do not concern single topics."""
    topic_findings = (finding for finding in findings if finding.cause != SCHEDULER_CAUSE)
    return [*dict.fromkeys(topic for finding in topic_findings for topic in finding.topics)]
