"""Renders an assessment as a Markdown document, in which text from the user's files cannot become markup."""

from collections.abc import Iterable, Iterator, Sequence

from checkers.text.escaping import markdown_cell, visible_line
from checkers.text.tables import render_markdown
from lab.assessment.conclusions.advice import advice_steps
from lab.assessment.rendering import differences, phrases, programs, steps, summary
from lab.assessment.rendering import tradeoffs as costs
from lab.assessment.rendering.comparison import comparison_lists, mode_choices
from lab.assessment.rendering.differences import differing_settings
from lab.assessment.rendering.folding import worst_first
from lab.assessment.rendering.known_losses import known_loss_sections
from lab.assessment.rendering.privacy import report_command
from lab.assessment.rendering.risk_change_cost import three_lines
from lab.assessment.result import AdviceStep, Assessment, Candidate, Change, Row
from lab.finished_runs.formatting import NOTHING
from lab.patches.patch import Patch


def markdown_text(assessment: Assessment) -> str:
    """Return an assessment as a Markdown document: the summary, the comparison of several clusters, the details of
    each, and the known losses."""
    candidates = assessment.candidates
    blocks = [*_summary_blocks(assessment), *_comparison_blocks(assessment)]
    for heading, texts in summary.closing_lists(assessment).items():
        blocks += [f"**{heading}**", _bullet_list(texts)]
    blocks.append(_escape_text(phrases.method_text(assessment)))
    if len(candidates) == 1:
        blocks += _candidate_blocks(candidates[0], "##")
    else:
        blocks.append(_side_by_side_table(candidates))
        for candidate in candidates:
            blocks += [f"## {markdown_cell(candidate.name)}", *_candidate_blocks(candidate, "###")]
    blocks += _known_loss_blocks(assessment)
    blocks += [phrases.LEGEND, f"Made by {_code_span(assessment.command or 'lab assess')}."]
    return "\n\n".join(filter(None, blocks)) + "\n"


def _summary_blocks(assessment: Assessment) -> Iterator[str]:
    """Yield the beginning of the document: its title, the verdict, and for each cluster its risk, the advised change,
    the cost of that, and the cautions."""
    yield f"# {markdown_cell(phrases.page_title(assessment.candidates))}"
    yield f"**{markdown_cell(summary.headline(assessment))}**"
    for candidate in assessment.candidates:
        if len(assessment.candidates) > 1:
            yield f"**{markdown_cell(f'{candidate.name}: {phrases.system_phrase(candidate)}')}**"
        yield "\n".join(f"* **{line.label}:** {_escape_text(line.text)}" for line in three_lines(assessment, candidate))
        for text in (*summary.open_questions(candidate), *summary.own_notes(assessment, candidate)):
            yield f"> {_escape_text(text)}"
    yield _escape_text(summary.workload_text(assessment))
    yield _escape_text(summary.incompleteness_text(assessment))


def _comparison_blocks(assessment: Assessment) -> Iterator[str]:
    """Yield what helps to choose: the settings in which several clusters differ, the points for and against each, their
    costs, and the lab's general recommendation of a mode."""
    candidates = assessment.candidates
    has_several = len(candidates) > 1
    if has_several and (differing := differing_settings(candidates)):
        yield _escaped_table(("what differs", *(candidate.name for candidate in candidates)), differing)
    for heading, texts in comparison_lists(assessment).items():
        yield from (f"**{markdown_cell(heading)}**", _bullet_list(texts))
    if has_several and (lines := costs.tradeoff_lines(candidates)):
        yield from (
            f"**{costs.TITLE}**",
            _escaped_table(costs.column_names(candidates), lines),
            costs.latency_method_text(candidates),
        )
    for question, answer in mode_choices(assessment).items():
        yield from (f"**{markdown_cell(question)}**", _escape_text(answer))


def _side_by_side_table(candidates: Sequence[Candidate]) -> str:
    """Return a table with a line for each event, and with its result and figures in a column for each cluster."""
    lines = []
    for _, event_title, results in phrases.side_by_side([candidate.rows for candidate in candidates]):
        cells = ["; ".join((shown.headline, *shown.other_figures)) if shown else NOTHING for shown in results]
        lines.append((event_title, *cells))
    return _escaped_table(("event", *(candidate.name for candidate in candidates)), lines)


def _known_loss_blocks(assessment: Assessment) -> Iterator[str]:
    """Yield a section with the table of known losses for each tested system that has any."""
    for name, losses, meaning in known_loss_sections(assessment):
        lines = [(loss.what, loss.versions, loss.avoided_by, f"`lab run {loss.run}`", loss.source) for loss in losses]
        yield f"## Known losses of {markdown_cell(name)}"
        yield _escape_text(meaning)
        yield _escaped_table(("loss", "versions", "avoided by", "shown by", "source"), lines)


def _candidate_blocks(candidate: Candidate, level: str) -> Iterator[str]:
    """Yield the sections about one cluster: the advice, the patches, the user's programs, the events and the
    background. `level` is the mark of their headings, such as "##"."""
    if advice := advice_steps(candidate):
        yield f"{level} What to change"
        for step in advice:
            yield f"{level}# {steps.step_title(candidate, step)}"
            yield from _step_blocks(candidate, step)
        yield from map(_escape_text, steps.closing_remarks(candidate))
    yield from (patch_markdown(patch, level) for patch in candidate.patches)
    yield from _program_blocks(candidate, level)
    losses, stalls, _ = summary.loss_stall_and_advice_texts(candidate)
    yield from (f"{level} The events", _bullet_list((losses, stalls)), *_event_blocks(candidate.rows))
    yield from _background_blocks(candidate, level)


def _background_blocks(candidate: Candidate, level: str) -> Iterator[str]:
    """Yield the sections that follow a cluster's events: the limits and the latency of the advice, the audit, and the
    files and settings that were tested. Empty sections are left out."""
    for heading, list_events in phrases.CAUTIONS.items():
        if texts := [f"{event}: {text}" for event, text in list_events(candidate)]:
            yield from (f"{level} {heading}", _bullet_list(texts))
    if (cost := candidate.latency_cost) is not None:
        table = _escaped_table(costs.LATENCY_HEAD, costs.latency_lines(cost))
        yield from (f"{level} Cost in latency", table, cost.method)
    if findings := [f"{finding.level} `{finding.kind}`: {finding.sentence}" for finding in candidate.findings]:
        yield from (f"{level} Audit of the settings (not measured)", _bullet_list(findings))
    if files := candidate.configuration.files:
        yield from (f"{level} Files that were read", _bullet_list(files))
    if settings := candidate.configuration.deciding_settings:
        yield from (f"{level} Settings that decide", _bullet_list(map(str, settings)))
    for heading, lines in phrases.differences_from_files(candidate).items():
        yield from (f"{level} {heading}", _bullet_list(lines))


def _program_blocks(candidate: Candidate, level: str) -> Iterator[str]:
    """Yield the section with the table of the user's own programs and its remarks; nothing without programs. `level` is
    the mark of its heading."""
    if events := programs.shown_programs(candidate):
        cells = [(shown.row.title, *shown.cells[1:]) for shown in events]
        remarks = [f"{shown.row.title}: {' '.join(shown.remarks)}" for shown in events if shown.remarks]
        yield from (f"{level} {programs.TITLE}", _escaped_table(programs.HEAD, cells))
        yield _bullet_list([*remarks, *programs.common_remarks(candidate)])


def patch_markdown(patch: Patch, level: str = "##") -> str:
    """Return a Markdown section with the numbered instructions for applying a patch. `level` is the mark of its
    heading."""
    items = (
        f"{number}. {_escape_text(step.text)} {step.command and _code_span(step.command)}".rstrip()
        for number, step in enumerate(patch.instructions(), 1)
    )
    return "\n".join([f"{level} {patch.title}", "", *items])


def _diff_blocks(changes: Sequence[Change]) -> Iterator[str]:
    """Yield the lines that these changes add and remove, as Markdown, each group after the place that it belongs to.

    They are indented instead of fenced, so that no text from a user's file can end the code block.
    """
    for hunk in (hunk for change in changes for hunk in change.hunks):
        yield f"{markdown_cell(hunk.where)}:"
        yield "\n".join(f"    {visible_line(row)}" for row in hunk.rows)


def _step_blocks(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    """Yield the Markdown for one step of the advice: the table of its changes, their diffs, its effects, and the
    results of the events that were run with it."""
    changes = [
        (
            steps.changes_text([change]),
            "the default" if change.current is None else f"`{change.current}`",
            "; ".join(filter(None, (*phrases.place_phrases(change), change.edit))) or NOTHING,
            change.vendor,
        )
        for change in step.changes
    ]
    yield _escaped_table(("change", "now", "where", "the vendor's view"), changes)
    yield from _diff_blocks(differences.cluster_changes(step))
    for_application = [
        *map(_escape_text, differences.application_needs(step)),
        *_diff_blocks(differences.application_changes(step)),
    ]
    if for_application:
        yield from (f"**{differences.IN_APPLICATION}**", *for_application)
    yield _bullet_list((*steps.effect_texts(candidate, step), *steps.step_remarks(candidate, step)))
    yield from _event_blocks([row for row in step.rows if not row.is_skipped])


def _event_blocks(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the Markdown table of events, the worst first, and below it the remarks that its cells have no room for.

    A sentence about what the settings guarantee stands once above the table if several events have it.
    """
    shared = phrases.shared_promise(rows)
    if shared:
        yield f"**{phrases.PROMISE}** {_escape_text(shared)}"
    lines = []
    remarks = []
    for row in worst_first(rows):
        shown = phrases.shown_row(row)
        result = f"**{shown.marked}**" if shown.tone == "invalid" else shown.marked
        commands = [_code_span(text, in_table=True) for text in (report_command(row.report), row.command) if text]
        lines.append((markdown_cell(row.title), result, *map(markdown_cell, shown.figures), " ".join(commands)))
        if texts := [text for text in (*shown.remarks, phrases.advice_text(row)) if text not in ("", shared)]:
            remarks.append(f"* **{markdown_cell(row.title)}.** {_escape_text(' '.join(texts))}")
    yield render_markdown(("event", "result", *phrases.FIGURES, "run"), lines)
    yield "\n".join(remarks)


def _escaped_table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table in which the text of every cell is escaped."""
    return render_markdown(
        [*map(markdown_cell, head)], ([_escape_text(text, in_table=True) for text in row] for row in rows)
    )


def _bullet_list(texts: Iterable[str]) -> str:
    """Return the texts as an escaped Markdown list."""
    return "\n".join(f"* {_escape_text(text)}" for text in texts)


def _escape_text(text: str, *, in_table: bool = False) -> str:
    """Return a text escaped for Markdown, with what stands between backticks kept as code. If the backticks do not come
    in pairs around some text, they are escaped, too."""
    parts = text.split("`")
    if len(parts) % 2 == 0 or "" in parts[1:-1]:
        return markdown_cell(text)
    # the dots keep the spaces at the ends of a part
    return "".join(
        _code_span(part, in_table=in_table) if number % 2 else markdown_cell(f".{part}.")[1:-1]
        for number, part in enumerate(parts)
    ).strip()


def _code_span(text: str, *, in_table: bool = False) -> str:
    """Return a text as a code span, or escaped if it has a character that could end the span or its cell."""
    if "`" in text or (in_table and "|" in text):
        return markdown_cell(text)
    return f"`{visible_line(text)}`"
