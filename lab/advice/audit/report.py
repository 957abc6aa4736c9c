"""Renders an audit for a terminal and as Markdown. Names from the user's files can add no markup to either."""

import textwrap
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Final

from checkers.document.blocks import Block, Items, Paragraph, Section, Table
from checkers.document.markdown import to_markdown
from checkers.text.escaping import printable
from checkers.text.formatting import many
from lab.advice.audit.result import Audit, Audits, Group
from lab.advice.audit.screen import summary
from lab.advice.audit.screen.entries import Entry, Fold, Selection, cache_evidence, is_plain_cache, select_findings
from lab.advice.audit.screen.entry_text import NOT_JUDGED, Style, entry_lines
from lab.advice.audit.screen.folded_errors import brief_error_lines, folded_error_lines
from lab.advice.audit.screen.forecast_text import all_outcome_lines, harmful_outcome_lines, is_harmful
from lab.advice.audit.screen.source_lines import SourceLines
from lab.advice.audit.screen.wrapping import wrap_text
from lab.advice.config_parsing.inventory import TopicId
from lab.advice.findings.finding import Basis, Finding, Footprint, Severity
from lab.advice.findings.forecast import SERVICE_TEXT
from lab.plan.settings.formats.text_files import places_text

GROUPS_SHOWN: Final = 12
OPENING_FINDINGS: Final = 8
REASON_WIDTH: Final = 160


def audits_text(
    audits: Audits, source: Path | None = None, *, as_markdown: bool = False, shows_all: bool = False
) -> str:
    """Return the output of `lab audit`: the full audit of the worst cluster and, if the source has several, one line
    for each."""
    worst = audits.worst
    heading = f"There are {many(len(audits.clusters), 'cluster')}; the first is shown above, and gives the exit code:"
    if not as_markdown:
        others = ["", heading, *_cluster_lines(audits, shows_all=shows_all)] if len(audits.clusters) > 1 else []
        return "\n".join([audit_text(worst, source, shows_all=shows_all), *others])
    document = [*audit_document(worst, shows_all=shows_all)]
    if len(audits.clusters) == 1:
        return to_markdown(document, level=3)
    rows = [(audit.title, _short_result(audit), audit.command) for audit in _worst_first(audits)]
    table = Table.of(("cluster", "result", "its audit"), rows)
    return to_markdown([Section(worst.title, document), Paragraph(heading), table])


def audit_text(audit: Audit, source: Path | None = None, *, shows_all: bool = False) -> str:
    """Return the audit of one cluster for a terminal: what was judged, the findings, the predicted losses, the
    assumptions and the verdict. Minor findings are only counted or named, unless ``shows_all``."""
    selection = select_findings(audit, shows_all=shows_all)
    folded = [entry for entry in selection.entries if entry.fold is not Fold.NONE]
    folded_findings = chain(*(entry.findings for entry in folded), selection.cache_findings)
    in_full = [entry for entry in selection.entries if entry.fold is Fold.NONE and not entry.first.comes_first]
    causes = [entry for entry in selection.entries if entry.fold is Fold.NONE and entry.first.comes_first]
    topics = frozenset(str(topic) for group in audit.groups for topic in group.topics)
    style = Style(SourceLines(source), audit.noun, topics, shows_all)
    judged = summary.judged_sentences(audit) if shows_all else [summary.cluster_sentence(audit)]
    assumed = summary.assumed_sentences(audit, shows_all=shows_all)
    assumed_lines = wrap_text(f"Assumed: {' '.join(assumed)}") if assumed else []
    heading = _wrap_sentences(judged)
    brief_lines = [*brief_error_lines(folded_findings, style), *folded_error_lines(folded)]
    paragraphs = [
        *([heading, *entry_paragraphs(causes, style), brief_lines] if causes else [[*heading, *brief_lines]]),
        [] if shows_all else wrap_text(summary.cache_sentence(audit, selection), hanging=0),
        *entry_paragraphs(in_full, style),
        *(_full_forecasts(audit) if shows_all else _short_forecast(audit)),
        [*assumed_lines, *_wrap_sentences(_closing_sentences(audit, selection, shows_all=shows_all))],
    ]
    return "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def entry_paragraphs(entries: Sequence[Entry], style: Style) -> list[list[str]]:
    """Return a paragraph of lines for each entry. The entries about what was not judged share the last paragraph."""
    unjudged_lines = [line for entry in entries if entry.is_unjudged for line in entry_lines(entry, style)]
    paragraphs = [list(entry_lines(entry, style)) for entry in entries if not entry.is_unjudged]
    return [*paragraphs, unjudged_lines]


def audit_document(audit: Audit, *, shows_all: bool = False) -> Iterator[Block]:
    """Yield the audit of one cluster with its findings in tables, as for a pull request. As in the terminal, minor
    findings are only counted or named, unless ``shows_all``."""
    selection = select_findings(audit, shows_all=shows_all)
    yield Section("Judged", [Items([*summary.judged_sentences(audit)])])
    yield Section("Assumed", [Items([*summary.assumed_sentences(audit, shows_all=shows_all)])])
    yield Paragraph(summary.cache_sentence(audit, selection))
    cache_errors = [Entry((finding,)) for finding in selection.cache_findings if finding.is_error]
    entries = [*selection.entries, *cache_errors]
    for title, is_unjudged in (("Findings", False), (NOT_JUDGED.capitalize(), True)):
        yield Section(title, [findings_table([entry for entry in entries if entry.is_unjudged is is_unjudged])])
    yield from (_forecast_section(audit, group, shows_all=shows_all) for group in _forecast_groups(audit))
    yield from map(Paragraph, _further_groups_sentence(audit))
    yield from map(Paragraph, _closing_sentences(audit, selection, shows_all=shows_all))


def _forecast_section(audit: Audit, group: Group, *, shows_all: bool) -> Section:
    """Return the settings of one group of topics, and a table of its harmful events, or with ``shows_all`` of all."""
    rows = [
        (forecast.event, forecast.loss_text, SERVICE_TEXT[forecast.service], ", ".join(forecast.conditions))
        for forecast in group.judged.forecasts
        if shows_all or is_harmful(forecast)
    ]
    table = Table.of(("event", "possible loss", "service", "if"), rows)
    harmless = len(group.judged.forecasts) - len(rows)
    rest = f"No loss in {many(harmless, 'other event' if rows else 'event')}." if harmless else ""
    return Section(_forecast_title(audit, group), [Paragraph(", ".join(group.settings)), table, Paragraph(rest)])


def opening_lines(audit: Audit, tried: TopicId | None, width: int) -> Iterator[str]:
    """Yield the short audit with which `lab assess` begins: the main findings, and the forecast for the topic
    ``tried``, wrapped to ``width`` columns."""
    yield from _opening_finding_lines(audit, width)
    yield from wrap_text(topic_choice(audit, tried), "", width)
    group = audit.find_group(tried)
    if group is None:
        return
    yield "Forecast (not measured):"
    yield from harmful_outcome_lines(group.judged, width)
    if conditions := dict.fromkeys(value for forecast in group.judged.forecasts for value in forecast.conditions):
        yield from wrap_text(f"This assumes {', '.join(conditions)}.", "  ", width)


def _opening_finding_lines(audit: Audit, width: int) -> Iterator[str]:
    """Yield a sentence for each of the first errors and warnings of an audit, and then how many findings are left."""
    selection = select_findings(audit)
    cache_errors = [Entry((finding,)) for finding in selection.cache_findings if finding.is_error]
    entries = [entry for entry in (*selection.entries, *cache_errors) if entry.first.severity is not Severity.FACT]
    shown = entries[:OPENING_FINDINGS]
    for entry in shown:
        finding = entry.first
        topics = f" in {places_text(finding.topics, 2)}" if finding.topics and len(audit.groups) > 1 else ""
        fix = f" Fix: {finding.change}." if finding.is_error else ""
        yield from wrap_text(f"{entry.level} {entry.ids}{topics} ({finding.where}): {finding.sentence}{fix}", "", width)
    if more := len(audit.findings) - sum(len(entry.parts[0].findings) for entry in shown):
        yield f"`lab audit --all` shows {many(more, 'further finding')}."


def topic_choice(audit: Audit, tried: TopicId | None) -> str:
    """Return the sentences that say which topic `lab assess` tests (``tried``), and which groups of topics are
    predicted to fare worse. Empty if the cluster has only one topic."""
    tried_group = audit.find_group(tried)
    if tried_group is None or tried is None:
        return ""
    group_size = len(tried_group.topics)
    if len(audit.groups) == 1 and group_size == 1:
        return ""
    represented = f", which stands for {many(group_size, audit.noun)}" if group_size > 1 else ""
    worse = [group.names for group in audit.groups if group.judged.rank < tried_group.judged.rank]
    more = f"; and {many(len(worse) - 4, 'further group')}" if len(worse) > 4 else ""
    others = f"Worse by the forecast: {'; '.join(worse[:4])}{more}. --topic tries one." if worse else "None is worse."
    groups = many(len(audit.groups), "group")
    return printable(f"The {audit.noun}s form {groups}. The lab tries {tried}{represented}. {others}")


def findings_table(entries: Sequence[Entry]) -> Table:
    """Return entries as a table with one row for each distinct fix."""
    rows = []
    for part in (part for entry in entries for part in entry.parts):
        where = places_text(finding.where for finding in part.findings)
        topics = places_text(topic for finding in part.findings for topic in finding.topics)
        sentences = " ".join(dict.fromkeys(finding.sentence for finding in part.findings))
        rows.append((part.level, part.ids, where, topics, sentences, part.first.change, part.first.command))
    return Table.of(("severity", "id", "where", "affects", "finding", "fix", "see it"), rows)


def _wrap_sentences(sentences: Iterable[str]) -> list[str]:
    """Return the sentences as lines for a terminal; each begins on a new line."""
    return [line for sentence in sentences for line in wrap_text(sentence)]


def _worst_first(audits: Audits) -> list[Audit]:
    """Return the audits with the one that gives the exit code first, and the others in their order."""
    worst = audits.worst
    return sorted(audits.clusters, key=lambda audit: audit is not worst)


def _cluster_lines(audits: Audits, *, shows_all: bool) -> Iterator[str]:
    """Yield one line for each cluster of a source, with the command that audits it and its result. Several servers that
    are only caches share one line, unless ``shows_all``."""
    worst = audits.worst
    caches = [audit for audit in audits.clusters if audit is not worst and not shows_all and is_plain_cache(audit)]
    folded_ids = {*map(id, caches)} if len(caches) > 1 else set()
    for audit in _worst_first(audits):
        if id(audit) not in folded_ids:
            yield printable(f"  {audit.command or audit.title}  # {_short_result(audit)}")
    if folded_ids:
        errors = _error_ids(finding for audit in caches for finding in audit.findings)
        result = f"fail with {errors}" if errors else "have no error"
        yield from wrap_text(f"{len(caches)} caches, which {result}; --all lists them", "  ")


def _error_ids(findings: Iterable[Finding]) -> str:
    """Return the distinct ids of the errors that are not accepted, separated by commas."""
    return ", ".join(
        dict.fromkeys(finding.kind for finding in findings if finding.is_error and not finding.is_accepted)
    )


def _short_result(audit: Audit) -> str:
    """Return the result of one cluster in a few words, with the ids of its errors, for the list of all clusters."""
    errors = _error_ids(audit.findings)
    parts = [f"fails with {errors}"] if errors else []
    if audit.configuration is None and audit.unjudged_items:
        reason = audit.unjudged_items[-1].what  # the last one says why it was refused
        parts.append(f"{NOT_JUDGED}: {textwrap.shorten(reason, REASON_WIDTH, placeholder=' …')}")
    else:
        parts = parts or ["no error"]
        if cache_evidence(audit):
            parts.insert(0, "a cache")
        if warnings := _client_warning_ids(audit):
            parts.append(f"its clients have {warnings}")
        if any(finding.is_undecided and not finding.is_accepted for finding in audit.findings):
            parts.append("not all was judged")
    return "; ".join(parts)


def _client_warning_ids(audit: Audit) -> str:
    """Return the ids of a cluster's warnings, separated by commas, if only its clients are known and not its servers.
    Nothing else can be said about such a cluster. Empty for any other cluster."""
    if not audit.has_only_clients:
        return ""
    warnings = [entry for entry in select_findings(audit).entries if entry.level == "warning" and not entry.is_unjudged]
    return ", ".join(dict.fromkeys(entry.ids for entry in warnings))


def _short_forecast(audit: Audit) -> Iterator[list[str]]:
    """Yield one paragraph that lists the failures which would lose messages or stop the service, for the worst group of
    topics. Yield nothing for a cache, which has no messages to lose, or if only the cluster's clients are known."""
    if not audit.groups or cache_evidence(audit) or audit.has_only_clients:
        return
    worst, *others = audit.groups
    is_one_node = any(finding.footprint is Footprint.ONE_NODE for finding in audit.findings)
    count = many(sum(len(group.topics) for group in others), f"other {audit.noun}")
    rest = f"This is the worst; --all also forecasts {count}." if others else ""
    outcomes = harmful_outcome_lines(worst.judged, is_one_node=is_one_node)
    yield [*wrap_text(f"{_forecast_title(audit, worst)}:"), *outcomes, *wrap_text(rest, "  ")]


def _forecast_groups(audit: Audit) -> Sequence[Group]:
    """Return the groups of topics whose forecasts are printed: the worst ones, and none if only clients are known."""
    return () if audit.has_only_clients else audit.groups[:GROUPS_SHOWN]


def _full_forecasts(audit: Audit) -> Iterator[list[str]]:
    """Yield for --all a paragraph for each group of topics, with its settings and the outcome of every event."""
    for group in _forecast_groups(audit):
        title = wrap_text(f"{_forecast_title(audit, group)}:")
        settings = wrap_text(", ".join(group.settings), "  ")
        yield [*title, *settings, *all_outcome_lines(group.judged.forecasts)]
    yield _wrap_sentences(_further_groups_sentence(audit))


def _further_groups_sentence(audit: Audit) -> Iterator[str]:
    """Yield the sentence that counts the groups of topics beyond `GROUPS_SHOWN`, if there are any."""
    if more := audit.groups[GROUPS_SHOWN:]:
        yield f"{many(len(more), 'further group')}, none of them worse: --json lists all, and --topic shows one."


def _closing_sentences(audit: Audit, selection: Selection, *, shows_all: bool) -> Iterator[str]:
    """Yield the end of an audit's text: unread files, findings that are not shown, the notes, and the verdict."""
    yield from summary.unread_sentences(audit, shows_all=shows_all)
    yield from summary.hidden_sentences(selection, summary.defects_text(audit, shows_all=shows_all))
    yield from (f"note: {note}" for note in audit.notes)
    yield summary.verdict_sentence(audit, selection)


def _forecast_title(audit: Audit, group: Group) -> str:
    """Return the heading of a group's forecast, which says for which topics it holds."""
    heading = "Forecast (not measured)"
    if group.judged.is_declared_in_code:
        return f"{heading} for a {audit.noun} as the source code declares it"
    if not group.topics:
        is_assumed = any(finding.basis is Basis.ASSUMED_TOPIC for finding in group.judged.findings)
        return f"{heading} for a {audit.noun} with the defaults" if is_assumed else heading
    if len(group.topics) > 1:
        return f"{heading} for {many(len(group.topics), audit.noun)} ({group.names})"
    if audit.is_assumed(group.topics[0]):  # its name is that of a policy, in parentheses
        return f"{heading} for the {audit.noun}s that the {group.names.strip('()')} applies to"
    return f"{heading} for the {audit.noun} {group.names}"
