"""Assembles the report of `lab assess`: a summary, recommended changes, the result of each failure, and background."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from checkers.document.blocks import (
    Block,
    Code,
    Command,
    Details,
    Facts,
    Group,
    Lines,
    Link,
    Paragraph,
    Prose,
    Section,
    Span,
    Table,
    Text,
    Title,
    Tone,
    prose_items,
)
from checkers.text.formatting import many, sentence
from lab.advice.assessment.conclusions.advice import advice_steps
from lab.advice.assessment.rendering import first_screen, phrases, programs, run_warnings, summary, tradeoffs
from lab.advice.assessment.rendering.advice import NEEDED, advice_blocks
from lab.advice.assessment.rendering.comparison import CHOICE, comparison_lists, mode_choices
from lab.advice.assessment.rendering.differences import differing_settings
from lab.advice.assessment.rendering.drawings import cluster_figure, timeline_legend
from lab.advice.assessment.rendering.event_tables import compared_event_blocks, event_blocks, program_blocks
from lab.advice.assessment.rendering.known_losses import known_loss_sections
from lab.advice.assessment.rendering.risk_change_cost import LABELS, Line, short_lines
from lab.advice.assessment.result import Assessment, Candidate
from lab.stages.results.assessments import PAGE
from lab.version import VERSION

SUMMARY_WORDS: Final = 150
"""For the top of the page, with one cluster. Each further one gets as many."""
LINK_WORDS: Final = 5
DIFFERENCES_SHOWN: Final = 8
_LEVEL_TONES: Final[Mapping[str, Tone]] = {"error": "invalid", "warning": "unknown"}


def assessment_document(assessment: Assessment) -> list[Block]:
    """Return the document for readers who begin at the top: the summary, the results, and then their background."""
    footer = ". This page stands by itself; only its commands need the folder of the assessment."
    return [*_foreground(assessment), Section("", [*background_sections(assessment)]), _footer(assessment, footer)]


def brief_document(assessment: Assessment) -> list[Block]:
    """Return the document without what a page folds, for a format that cannot fold."""
    footer = f". The page {PAGE} adds the evidence, the assumptions, the audit and the known defects."
    return [*_without_folded(_foreground(assessment)), _footer(assessment, footer)]


def summary_facts(assessment: Assessment, candidate: Candidate, lines: Sequence[Line]) -> Block:
    """Return the lines "Risk", "Change" and "Cost" of a cluster, below its name if there are several clusters."""
    facts: list[tuple[str, Text]] = [
        (line.label, (Span(Prose(line.answer), is_strong=True), " ", Prose(line.rest))) for line in lines
    ]
    return _named(assessment, candidate, [Facts(facts, first_screen.candidate_tone(assessment, candidate))])


def _foreground(assessment: Assessment) -> list[Block]:
    """Return the summary, the results, and the notes without which these could mislead."""
    above, below = first_screen.split_cautions(assessment)
    texts = (first_screen.verdict_sentence(assessment), phrases.subject_phrase(assessment.candidates), *LABELS, *above)
    words = SUMMARY_WORDS - LINK_WORDS - len(" ".join(texts).split())
    summaries = []
    further: list[str] = []
    for candidate in assessment.candidates:
        lines, left_out = short_lines(assessment, candidate, words)
        summaries.append(summary_facts(assessment, candidate, lines))
        prefix = f"{candidate.name}: " if len(assessment.candidates) > 1 else ""
        further += (prefix + rest for rest in left_out)
    notes = [*further, *below, *run_warnings.machine_warnings(assessment)]
    return [
        _opening(assessment, summaries, above, len(notes)),
        *result_sections(assessment, with_choice=True),
        Section("Notes", _cautions(notes), anchor="conditions"),
    ]


def _footer(assessment: Assessment, ending: str) -> Paragraph:
    command = Code(assessment.command or "lab assess")
    return Paragraph((f"Made by brokerlab {VERSION} with ", command, ending), is_minor=True)


def _without_folded(blocks: Iterable[Block]) -> Iterator[Block]:
    """Yield what a page shows without a click, and the folded parts that are `NEEDED`."""
    for block in blocks:
        match block:
            case Section(is_folded=True, tone="valid"):  # its title sums up the events that have passed
                is_empty = not any(isinstance(inner, Table) and inner.rows for inner in block.blocks)
                yield Paragraph("" if is_empty else block.title)
            case Section(is_folded=True) if block.kind != NEEDED:
                pass
            case Section() | Group():
                yield replace(block, blocks=[*_without_folded(block.blocks)])
            case Details():
                yield Paragraph("" if isinstance(block.summary, Span) and block.summary.is_minor else block.summary)
            case Table():
                yield replace(block, rows=[replace(row, below=[*_without_folded(row.below)]) for row in block.rows])
            case _:
                yield block


def result_sections(assessment: Assessment, *, with_choice: bool) -> Iterator[Section]:
    """Yield what the runs have shown: the comparison of several clusters, the advice, the programs and the events. The
    recommendation among the clusters is part of it only `with_choice`."""
    candidates = assessment.candidates
    if len(candidates) > 1:
        yield Section("Which to choose", [*_comparison_blocks(assessment, with_choice=with_choice)])
    if any(advice_steps(candidate) or candidate.patches or candidate.latency_cost for candidate in candidates):
        advice = _for_each_cluster(assessment, lambda candidate: advice_blocks(assessment, candidate))
        yield Section("What to change", advice, anchor="advice")
    yield Section(programs.TITLE, _for_each_cluster(assessment, program_blocks), anchor="programs")
    if len(candidates) > 1:
        events = [*_differing_blocks(candidates), *compared_event_blocks(candidates)]
    else:
        events = [*event_blocks(candidates[0])]
    sentences = Section("The results in sentences", _for_each_cluster(assessment, _result_sentences), is_folded=True)
    yield Section("The events", [timeline_legend(), *events, sentences], anchor="events")


def background_sections(assessment: Assessment) -> Iterator[Section]:
    """Yield what lies behind the results: the choice of a mode, the settings, the audit, the limits and the method."""
    for question, answer in mode_choices(assessment).items():
        yield Section(question, [Paragraph(Prose(answer))], is_folded=True)
    settings = _for_each_cluster(assessment, _setting_blocks)
    yield Section("Settings that decide", settings, is_folded=True, anchor="settings")
    if counts := first_screen.audit_counts(assessment):
        findings = _for_each_cluster(assessment, _finding_blocks)
        yield Section(f"Audit of the settings (not measured): {counts}", findings, is_folded=True, anchor="audit")
    yield from _limit_sections(assessment)
    yield from _known_loss_sections(assessment)
    plain_load = "" if summary.has_special_workload(assessment) else summary.workload_text(assessment)
    texts = (phrases.method_text(assessment), plain_load, phrases.LEGEND)
    yield Section("Method", [Paragraph(Prose(text), is_minor=True) for text in texts], is_folded=True)


def _opening(assessment: Assessment, summaries: Sequence[Block], cautions: Sequence[str], notes: int) -> Section:
    """Return the top of the page: the verdict, what was tested, the summary of each cluster, and the `cautions`."""
    candidates = assessment.candidates
    tone = first_screen.headline_tone(assessment)
    links = [Link("All events", anchor="events")]
    if first_screen.audit_counts(assessment):
        links.append(Link("Audit", anchor="audit"))
    if notes:
        links.append(Link(many(notes, "note"), anchor="conditions"))
    text: list[Block] = [
        Title(first_screen.verdict_sentence(assessment)),
        Group([Paragraph(Span(phrases.subject_phrase(candidates), tone, is_strong=True))], kind="subject"),
        *summaries,
        *_cautions(cautions),
        Paragraph(tuple(links)),
    ]
    drawings = [cluster_figure(candidates[0])] if len(candidates) == 1 else []
    return Section("", [Group([Group(text), *drawings], kind="top")], tone=tone, kind="hero")


def _named(assessment: Assessment, candidate: Candidate, blocks: Iterable[Block]) -> Block:
    """Return the blocks of one cluster, below its name if there are several."""
    return Section(candidate.name, [*blocks]) if len(assessment.candidates) > 1 else Group([*blocks])


def _for_each_cluster(assessment: Assessment, blocks_of: Callable[[Candidate], Iterable[Block]]) -> list[Block]:
    return [_named(assessment, candidate, blocks_of(candidate)) for candidate in assessment.candidates]


def _cautions(texts: Iterable[str]) -> list[Block]:
    return [Paragraph(Prose(text), is_caution=True) for text in texts]


def _lists(texts_by_title: Mapping[str, Iterable[str]], *, is_folded: bool = False) -> list[Section]:
    return [Section(title, [prose_items(texts)], is_folded) for title, texts in texts_by_title.items()]


def _comparison_blocks(assessment: Assessment, *, with_choice: bool) -> Iterator[Block]:
    """Yield the points for and against each of several clusters, and their costs."""
    candidates = assessment.candidates
    yield Paragraph(sentence(summary.headline(assessment)))
    for title, texts in comparison_lists(assessment).items():
        if title != CHOICE or with_choice:
            yield Section(title, [prose_items(texts)], is_folded=title != CHOICE, kind=NEEDED)
    if lines := tradeoffs.tradeoff_lines(candidates):
        table = Table.of(tradeoffs.column_names(candidates), lines, is_wide=True, kind="columns")
        method = Paragraph(tradeoffs.latency_method_text(candidates), is_minor=True)
        yield Section(tradeoffs.TITLE, [table, method], is_folded=True, kind=NEEDED)


def _differing_blocks(candidates: Sequence[Candidate]) -> Iterator[Block]:
    """Yield the table of the settings in which several clusters differ, with a drawing of each cluster."""
    head = ("what differs", *(candidate.name for candidate in candidates))
    rows = [[*map(Code, line)] for line in differing_settings(candidates)]
    drawings: list[Text] = ["" if rows else Span("No setting differs.", is_minor=True)]
    drawings += map(cluster_figure, candidates)
    yield Table.of(head, [*rows[:DIFFERENCES_SHOWN], drawings], kind="differing")
    yield Section("Further differences", [Table.of(head, rows[DIFFERENCES_SHOWN:], kind="differing")], is_folded=True)


def _result_sentences(candidate: Candidate) -> Iterator[Block]:
    """Yield the losses and the stalls of a cluster in sentences, and the events that the advice does not help."""
    losses, stalls, _ = summary.loss_stall_and_advice_texts(candidate)
    yield prose_items([losses, stalls, *summary.missing_result_texts(candidate)])
    for title, list_events in phrases.CAUTIONS.items():
        yield Section(title, [prose_items(f"{event}: {text}" for event, text in list_events(candidate))])


def _setting_blocks(candidate: Candidate) -> Iterator[Block]:
    """Yield what was tested, what its settings promise, and those that decide about losses, with their origins."""
    configuration = candidate.configuration
    read = f"; read from {', '.join(configuration.files)}" if configuration.files else ""
    yield Paragraph(f"{phrases.system_phrase(candidate)}{read}.", is_minor=True)
    yield Paragraph(Prose(phrases.shared_promise(candidate.rows)))
    rows: list[Sequence[Text]] = []
    for setting in configuration.deciding_settings:
        role = f" on each {setting.role}" if setting.role else ""
        assumed = ("; ", Span("assumed", is_strong=True)) if setting.is_assumed else ""
        rows.append([(Code(setting.assignment), role), Span((str(setting.origin), assumed), is_minor=True)])
    yield Table.of(("setting", "origin"), rows, is_wide=True, kind="settings columns")
    if not rows:
        yield Paragraph("This system declares none.", is_minor=True)


def _finding_blocks(candidate: Candidate) -> Iterator[Block]:
    """Yield each finding of a cluster's audit, with its place, its fix and the command that shows it."""
    for finding in candidate.findings:
        level = Span(finding.level, _LEVEL_TONES.get(finding.level, "untried"), is_strong=True)
        fix = Paragraph((Code(finding.kind), f", {finding.where}. ", Prose(sentence(finding.change))))
        yield Details((level, ": ", Prose(finding.sentence)), [fix, Command(finding.command)])
    if not candidate.findings:
        yield Paragraph("No findings.", is_minor=True)


def _limit_sections(assessment: Assessment) -> Iterator[Section]:
    """Yield the caveats of each cluster, how the tested one may differ from the user's, and the notes about all."""
    for candidate in assessment.candidates:
        prefix = f"{candidate.name}: " if len(assessment.candidates) > 1 else ""
        yield from _lists({f"{prefix}Caveats": summary.own_notes(assessment, candidate)}, is_folded=True)
        differences = _lists(phrases.differences_from_files(candidate))
        yield Section(f"{prefix}Where the tested cluster may differ from yours", differences, is_folded=True)
    yield from _lists(summary.closing_lists(assessment), is_folded=True)


def _known_loss_sections(assessment: Assessment) -> Iterator[Section]:
    """Yield the table of known losses for each tested system that has any."""
    for name, losses, meaning in known_loss_sections(assessment):
        rows: list[Sequence[Text]] = []
        for loss in losses:
            source = Span(Prose(loss.source and f" ({loss.source})"), is_minor=True)
            what = Lines([(Prose(sentence(loss.what)), source), Span(Code(f"lab run {loss.run}"), is_minor=True)])
            rows.append([what, loss.versions, Prose(loss.avoided_by)])
        table = Table.of(("loss", "versions", "avoided by"), rows, is_wide=True, kind="known")
        yield Section(f"Known losses of {name}", [Paragraph(Prose(meaning), is_minor=True), table], is_folded=True)
