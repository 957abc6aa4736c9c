"""Renders an audit for a terminal and as Markdown. Names from the user's files can add no markup to either."""

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from checkers.text.escaping import printable
from checkers.text.formatting import many
from checkers.text.tables import render_markdown
from lab.audit.result import Audit, Audits, Group
from lab.audit.screen import summary
from lab.audit.screen.entries import Entry, Fold, Selection, cache_sign, is_plain_cache, selection_of
from lab.audit.screen.entry_text import NOT_JUDGED, Style, entry_lines
from lab.audit.screen.folded_errors import folded_error_lines
from lab.audit.screen.forecast_text import all_outcome_lines, harmful_outcome_lines, is_harmful
from lab.audit.screen.source_lines import SourceLines
from lab.audit.screen.wrapping import wrapped
from lab.findings.finding import Basis, Finding, Footprint, Severity
from lab.findings.forecast import SERVICE_TEXT
from lab.settings.formats.text_files import places_text
from lab.systems.config_parsing.inventory import TopicId

GROUPS_SHOWN: Final = 12
OPENING_FINDINGS: Final = 8
REASON_WIDTH: Final = 160
_MARKED: Final = str.maketrans({mark: f"\\{mark}" for mark in "\\`*_{}[]<>|#&~@"})


def audits_text(
    audits: Audits, source: Path | None = None, *, as_markdown: bool = False, shows_all: bool = False
) -> str:
    """Return the audit of the worst cluster of a source, and after it the result of each if there are several."""
    worst = audits.worst
    text = audit_markdown(worst, shows_all=shows_all) if as_markdown else audit_text(worst, source, shows_all=shows_all)
    if len(audits.clusters) == 1:
        return text
    heading = f"There are {many(len(audits.clusters), 'cluster')}; the first is shown above, and gives the exit code:"
    if as_markdown:
        rows = [[*map(marked, (audit.title, _summary(audit), audit.command))] for audit in _worst_first(audits)]
        table = render_markdown(("cluster", "result", "its audit"), rows)
        return "\n\n".join([f"## {marked(worst.title)}", text, heading, table])
    return "\n".join([text, "", heading, *_cluster_lines(audits, shows_all=shows_all)])


def audit_text(audit: Audit, source: Path | None = None, *, shows_all: bool = False) -> str:
    """Return the audit of one cluster for a terminal. It ends with the verdict. ``shows_all`` folds nothing."""
    selection = selection_of(audit, shows_all=shows_all)
    topics = frozenset(str(topic) for group in audit.groups for topic in group.topics)
    style = Style(SourceLines(source), audit.noun, topics, shows_all)
    judged = summary.judged_sentences(audit) if shows_all else [summary.cluster_sentence(audit)]
    assumed = summary.assumed_sentences(audit, shows_all=shows_all)
    folded = [entry for entry in selection.entries if entry.fold is not Fold.NONE]
    foot = _foot(audit, selection, shows_all=shows_all)
    paragraphs = [
        [*_lines_of(judged), *folded_error_lines(folded)],
        [] if shows_all else wrapped(summary.cache_sentence(audit, selection), hanging=0),
        *entry_paragraphs([entry for entry in selection.entries if entry.fold is Fold.NONE], style),
        *(_full_forecasts(audit) if shows_all else _short_forecast(audit)),
        [*(wrapped(f"Assumed: {' '.join(assumed)}") if assumed else []), *_lines_of(foot)],
    ]
    return "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def entry_paragraphs(entries: Sequence[Entry], style: Style) -> list[list[str]]:
    """Return the lines of each entry, and last those of all that was not judged."""
    of_omissions = [line for entry in entries if entry.is_omission for line in entry_lines(entry, style)]
    return [*([*entry_lines(entry, style)] for entry in entries if not entry.is_omission), of_omissions]


def audit_markdown(audit: Audit, *, shows_all: bool = False) -> str:
    """Return the audit of one cluster for a document or a pull request. It folds what the terminal folds."""
    selection, parts = selection_of(audit, shows_all=shows_all), []
    assumed = summary.assumed_sentences(audit, shows_all=shows_all)
    for title, sentences in (("Judged", summary.judged_sentences(audit)), ("Assumed", assumed)):
        parts += [f"### {title}", "\n".join(f"* {marked(text)}" for text in sentences)] if sentences else []
    parts.append(marked(summary.cache_sentence(audit, selection)))
    for title, is_omission in (("Findings", False), (NOT_JUDGED.capitalize(), True)):
        if table := findings_table([entry for entry in selection.entries if entry.is_omission is is_omission]):
            parts += [f"### {title}", table]
    for group in () if audit.has_only_clients else audit.groups[:GROUPS_SHOWN]:
        forecasts = [forecast for forecast in group.judged.forecasts if shows_all or is_harmful(forecast)]
        rows = [
            (one.event, marked(one.loss_text), SERVICE_TEXT[one.service], marked(", ".join(one.conditions)))
            for one in forecasts
        ]
        parts += [f"### {marked(_title(audit, group))}", marked(", ".join(group.settings))]
        parts += [render_markdown(("event", "possible loss", "service", "if"), rows)] if rows else []
        if harmless := len(group.judged.forecasts) - len(forecasts):
            parts.append(f"No loss in {many(harmless, 'other event' if rows else 'event')}.")
    foot = [*_further_groups(audit), *_foot(audit, selection, shows_all=shows_all)]
    return "\n\n".join(filter(None, [*parts, *map(marked, foot)]))


def opening_lines(audit: Audit, tried: TopicId | None, width: int) -> Iterator[str]:
    """Yield the short form with which an assessment begins: the findings that the audit does not fold, and the
    forecast."""
    selection = selection_of(audit)
    errors_of_cache = [Entry((finding,)) for finding in selection.of_cache if finding.is_error]
    entries = [entry for entry in (*selection.entries, *errors_of_cache) if entry.first.severity is not Severity.FACT]
    for entry in entries[:OPENING_FINDINGS]:
        finding = entry.first
        topics = f" in {places_text(finding.topics, 2)}" if finding.topics and audit.groups[1:] else ""
        text = f"{entry.level} {entry.ids}{topics} ({finding.where}): {finding.sentence}"
        yield from wrapped(text + (f" Fix: {finding.change}." if finding.is_error else ""), "", width)
    if more := len(audit.findings) - sum(len(entry.parts[0].findings) for entry in entries[:OPENING_FINDINGS]):
        yield f"`lab audit --all` shows {many(more, 'further finding')}."
    yield from wrapped(topic_choice(audit, tried), "", width)
    if (group := audit.group_of(tried)) is not None:
        yield "Forecast (not measured):"
        yield from harmful_outcome_lines(group.judged, width)
        conditions = dict.fromkeys(value for forecast in group.judged.forecasts for value in forecast.conditions)
        yield from wrapped(f"This assumes {', '.join(conditions)}.", "  ", width) if conditions else ()


def topic_choice(audit: Audit, tried: TopicId | None) -> str:
    """Return which of several groups an assessment tries, and which are worse; nothing if there is one topic."""
    own = audit.group_of(tried)
    if own is None or tried is None or not (audit.groups[1:] or own.topics[1:]):
        return ""
    alike = f", which stands for {many(len(own.topics), audit.noun)}" if own.topics[1:] else ""
    worse = [group.names for group in audit.groups if group.judged.rank < own.judged.rank]
    more = f"; and {many(len(worse) - 4, 'further group')}" if worse[4:] else ""
    others = f"Worse by the forecast: {'; '.join(worse[:4])}{more}. --topic tries one." if worse else "None is worse."
    groups = many(len(audit.groups), "group")
    return printable(f"The {audit.noun}s form {groups}. The lab tries {tried}{alike}. {others}")


def marked(text: str) -> str:
    """Escape text for Markdown."""
    return printable(text).translate(_MARKED)


def findings_table(entries: Sequence[Entry]) -> str:
    """Return entries as a Markdown table; nothing without any."""
    rows = []
    parts = [part for entry in entries for part in entry.parts]
    for entry in parts:
        first, findings = entry.first, entry.findings
        where = places_text(finding.where for finding in findings)
        topics = places_text(topic for finding in findings for topic in finding.topics)
        sentences = " ".join(dict.fromkeys(finding.sentence for finding in findings))
        rows.append([*map(marked, (entry.level, entry.ids, where, topics, sentences, first.change, first.command))])
    return render_markdown(("severity", "id", "where", "affects", "finding", "fix", "see it"), rows) if rows else ""


def _lines_of(sentences: Iterable[str]) -> list[str]:
    return [line for sentence in sentences for line in wrapped(sentence)]


def _worst_first(audits: Audits) -> list[Audit]:
    worst = audits.worst
    return sorted(audits.clusters, key=lambda audit: audit is not worst)


def _cluster_lines(audits: Audits, *, shows_all: bool) -> Iterator[str]:
    """Yield the command and the result of each cluster. Several caches beside the shown cluster share one line."""
    worst = audits.worst
    caches = [audit for audit in audits.clusters if audit is not worst and not shows_all and is_plain_cache(audit)]
    folded = {*map(id, caches)} if caches[1:] else set()
    for audit in (audit for audit in _worst_first(audits) if id(audit) not in folded):
        yield printable(f"  {audit.command or audit.title}  # {_summary(audit)}")
    if folded:
        errors = _error_ids(finding for audit in caches for finding in audit.findings)
        result = f"fail with {errors}" if errors else "have no error"
        yield from wrapped(f"{len(caches)} caches, which {result}; --all lists them", "  ")


def _error_ids(findings: Iterable[Finding]) -> str:
    return ", ".join(
        dict.fromkeys(finding.kind for finding in findings if finding.is_error and not finding.is_accepted)
    )


def _summary(audit: Audit) -> str:
    """Return the result of one of several clusters in a few words, with the ids of its errors."""
    parts = [f"fails with {errors}"] if (errors := _error_ids(audit.findings)) else []
    if audit.configuration is None and audit.omissions:  # the last one says why it was refused
        parts.append(f"{NOT_JUDGED}: {textwrap.shorten(audit.omissions[-1].what, REASON_WIDTH, placeholder=' …')}")
    else:
        parts = [*(["a cache"] if cache_sign(audit) else []), *(parts or ["no error"])]
        parts += [f"its clients have {warnings}"] if (warnings := _warnings_of_libraries(audit)) else []
        is_undecided = any(finding.is_undecided and not finding.is_accepted for finding in audit.findings)
        parts += ["not all was judged"] if is_undecided else []
    if not audit.decides:
        parts.append("counts only with this command" if audit.command else "does not count")
    return "; ".join(parts)


def _warnings_of_libraries(audit: Audit) -> str:
    """Return the ids of the warnings of a cluster that only its applications show, since it has no others."""
    shown = selection_of(audit).entries if audit.has_only_clients else ()
    return ", ".join(dict.fromkeys(one.ids for one in shown if one.level == "warning" and not one.is_omission))


def _short_forecast(audit: Audit) -> Iterator[list[str]]:
    """Yield the harmful events of the worst group. A cache has no messages to forecast."""
    if not audit.groups or cache_sign(audit) or audit.has_only_clients:
        return
    worst, *others = audit.groups
    is_one_node = any(finding.footprint is Footprint.ONE_NODE for finding in audit.findings)
    count = many(sum(len(group.topics) for group in others), f"other {audit.noun}")
    rest = f"This is the worst; --all also forecasts {count}." if others else ""
    outcomes = harmful_outcome_lines(worst.judged, is_one_node=is_one_node)
    yield [*wrapped(f"{_title(audit, worst)}:"), *outcomes, *wrapped(rest, "  ")]


def _full_forecasts(audit: Audit) -> Iterator[list[str]]:
    for group in () if audit.has_only_clients else audit.groups[:GROUPS_SHOWN]:
        settings = wrapped(", ".join(group.settings), "  ")
        yield [*wrapped(f"{_title(audit, group)}:"), *settings, *all_outcome_lines(group.judged.forecasts)]
    yield _lines_of(_further_groups(audit))


def _further_groups(audit: Audit) -> Iterator[str]:
    if more := audit.groups[GROUPS_SHOWN:]:
        yield f"{many(len(more), 'further group')}, none of them worse: --json lists all, and --topic shows one."


def _foot(audit: Audit, selection: Selection, *, shows_all: bool) -> Iterator[str]:
    yield from summary.hidden_sentences(selection, summary.defects_text(audit, shows_all=shows_all))
    yield from (f"note: {note}" for note in audit.notes)
    yield summary.verdict(audit, selection)


def _title(audit: Audit, group: Group) -> str:
    if group.judged.is_declared_in_code:
        return f"Forecast (not measured) for a {audit.noun} as the source code declares it"
    if not group.topics:
        is_assumed = any(finding.basis is Basis.ASSUMED_TOPIC for finding in group.judged.findings)
        return "Forecast (not measured)" + (f" for a {audit.noun} with the defaults" if is_assumed else "")
    if not group.topics[1:] and audit.is_assumed(group.topics[0]):
        return f"Forecast (not measured) for the {audit.noun}s that the {group.names.strip('()')} applies to"
    count = f"{many(len(group.topics), audit.noun)} ({group.names})"
    return f"Forecast (not measured) for {count if group.topics[1:] else f'the {audit.noun} {group.names}'}"
