"""Renders an assessment as a Markdown document, in which text from the user's files cannot become markup."""

from collections.abc import Iterable, Iterator, Sequence

from checkers.text.escaping import markdown_cell, visible_line
from checkers.text.tables import render_markdown
from lab.assessment.conclusions.advice import steps_of
from lab.assessment.rendering import differences, phrases, programs, steps, summary
from lab.assessment.rendering import tradeoffs as costs
from lab.assessment.rendering.comparison import comparisons, mode_choices
from lab.assessment.rendering.differences import differing_settings
from lab.assessment.rendering.folding import worst_first
from lab.assessment.rendering.known_losses import known_losses
from lab.assessment.rendering.privacy import report_command
from lab.assessment.rendering.risk_change_cost import three_lines
from lab.assessment.result import AdviceStep, Assessment, Candidate, Change, Row
from lab.finished_runs.formatting import NOTHING
from lab.patches.patch import Patch


def markdown_text(assessment: Assessment) -> str:
    """Return the document."""
    candidates = assessment.candidates
    is_alone = len(candidates) == 1
    blocks = [
        f"# {markdown_cell(phrases.page_title(candidates))}",
        f"**{markdown_cell(summary.headline(assessment))}**",
    ]
    for candidate in candidates:
        blocks += [] if is_alone else [f"**{markdown_cell(f'{candidate.name}: {phrases.heading(candidate)}')}**"]
        lines = three_lines(assessment, candidate)
        blocks.append("\n".join(f"* **{line.label}:** {_prose(line.text)}" for line in lines))
        cautions = (*summary.open_questions(candidate), *summary.own_notes(assessment, candidate))
        blocks += [f"> {_prose(text)}" for text in cautions]
    blocks.append(_prose(summary.incompleteness(assessment)))
    if not is_alone and (differing := differing_settings(candidates)):
        blocks.append(_table(("what differs", *(each.name for each in candidates)), differing))
    for title, texts in comparisons(assessment).items():
        blocks += [f"**{markdown_cell(title)}**", _items(texts)]
    if not is_alone and (tradeoffs := costs.tradeoffs(candidates)):
        blocks += [f"**{costs.TITLE}**", _table(costs.head(candidates), tradeoffs), costs.method(candidates)]
    for question, answer in mode_choices(assessment).items():
        blocks += [f"**{markdown_cell(question)}**", _prose(answer)]
    for title, texts in summary.closing_lists(assessment).items():
        blocks += [f"**{title}**", _items(texts)]
    blocks.append(_prose(phrases.conditions(assessment)))
    if not is_alone:
        rows = [
            (event_title, *("; ".join((each.headline, *each.other_figures)) if each else NOTHING for each in shown))
            for _, event_title, shown in phrases.side_by_side([candidate.rows for candidate in candidates])
        ]
        blocks.append(_table(("event", *(candidate.name for candidate in candidates)), rows))
    for candidate in candidates:
        blocks += [] if is_alone else [f"## {markdown_cell(candidate.name)}"]
        blocks += _candidate(candidate, "##" if is_alone else "###")
    for name, losses, text in known_losses(assessment):
        known = [(loss.what, loss.versions, loss.avoided_by, f"`lab run {loss.run}`", loss.source) for loss in losses]
        blocks += [f"## Known losses of {markdown_cell(name)}", _prose(text)]
        blocks += [_table(("loss", "versions", "avoided by", "shown by", "source"), known)]
    blocks += [phrases.LEGEND, f"Made by {_code(assessment.command or 'lab assess')}."]
    return "\n\n".join(filter(None, blocks)) + "\n"


def _candidate(candidate: Candidate, level: str) -> Iterator[str]:
    if advice := steps_of(candidate):
        yield f"{level} What to change"
        for step in advice:
            yield f"{level}# {steps.title(candidate, step)}"
            yield from _step(candidate, step)
        yield from map(_prose, steps.closing_remarks(candidate))
    yield from (patch_markdown(patch, level) for patch in candidate.patches)
    yield from _programs(candidate, level)
    losses, standstills, _ = summary.three_answers(candidate)
    yield from (f"{level} The events", _items((losses, standstills)), *_rows(candidate.rows))
    for title, rows in phrases.CAUTIONS.items():
        if texts := [f"{event}: {text}" for event, text in rows(candidate)]:
            yield from (f"{level} {title}", _items(texts))
    if (cost := candidate.latency_cost) is not None:
        figures = [(each.label, str(each.first), str(each.second), each.finding_text) for each in cost.differences]
        head = ("time to acknowledge", "your settings", "with the advice", "difference")
        yield from (f"{level} Cost in latency", _table(head, figures), cost.method)
    if findings := [f"{each.level} `{each.kind}`: {each.sentence}" for each in candidate.findings]:
        yield from (f"{level} Audit of the settings (not measured)", _items(findings))
    if files := candidate.configuration.files:
        yield from (f"{level} Files that were read", _items(files))
    if settings := candidate.configuration.deciding_settings:
        yield from (f"{level} Settings that decide", _items([*map(str, settings)]))
    for title, lines in phrases.differences_from_files(candidate).items():
        yield from (f"{level} {title}", _items(lines))


def _programs(candidate: Candidate, level: str) -> Iterator[str]:
    if events := programs.shown_programs(candidate):
        cells = [(shown.row.title, *shown.cells[1:]) for shown in events]
        remarks = [f"{shown.row.title}: {' '.join(shown.remarks)}" for shown in events if shown.remarks]
        yield from (f"{level} {programs.TITLE}", _table(programs.HEAD, cells))
        yield _items([*remarks, *programs.common_remarks(candidate)])


def patch_markdown(patch: Patch, level: str = "##") -> str:
    """Return the section that says how to apply a step of the advice."""
    items = (
        f"{number}. {_prose(step.text)} {step.command and _code(step.command)}".rstrip()
        for number, step in enumerate(patch.instructions(), 1)
    )
    return "\n".join([f"{level} {patch.title}", "", *items])


def _diffs(changes: Sequence[Change]) -> Iterator[str]:
    """Yield the lines to type as indented code, which no text of a file can end."""
    for hunk in (hunk for change in changes for hunk in change.hunks):
        yield f"{markdown_cell(hunk.where)}:"
        yield "\n".join(f"    {visible_line(row)}" for row in hunk.rows)


def _step(candidate: Candidate, step: AdviceStep) -> Iterator[str]:
    changes = [
        (
            steps.changes_text([change]),
            "the default" if change.current is None else f"`{change.current}`",
            "; ".join(filter(None, (*phrases.places(change), change.edit))) or NOTHING,
            change.vendor,
        )
        for change in step.changes
    ]
    yield _table(("change", "now", "where", "the vendor's view"), changes)
    yield from _diffs(differences.changes_of_cluster(step))
    of_application = [
        *map(_prose, differences.needs_of_clients(step)),
        *_diffs(differences.changes_of_application(step)),
    ]
    if of_application:
        yield from (f"**{differences.IN_APPLICATION}**", *of_application)
    yield _items((*steps.effects(candidate, step), *steps.remarks(candidate, step)))
    yield from _rows([row for row in step.rows if not row.is_skipped])


def _rows(rows: Sequence[Row]) -> Iterator[str]:
    """Yield the table, and below it what its cells have no room for."""
    cells, remarks = [], []
    if shared := phrases.shared_promise(rows):
        yield f"**{phrases.PROMISE}** {_prose(shared)}"
    for shown in map(phrases.shown_row, worst_first(rows)):
        row = shown.row
        result = f"**{shown.marked}**" if shown.tone == "invalid" else shown.marked
        run = [_code(command, in_table=True) for command in (report_command(row.report), row.command) if command]
        cells.append((markdown_cell(row.title), result, *map(markdown_cell, shown.figures), " ".join(run)))
        if text := " ".join(each for each in (*shown.remarks, phrases.advice_text(row)) if each not in ("", shared)):
            remarks.append(f"* **{markdown_cell(row.title)}.** {_prose(text)}")
    yield render_markdown(("event", "result", *phrases.FIGURES, "run"), cells)
    yield "\n".join(remarks)


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return render_markdown([*map(markdown_cell, head)], ([_prose(text, in_table=True) for text in row] for row in rows))


def _items(texts: Iterable[str]) -> str:
    return "\n".join(f"* {_prose(text)}" for text in texts)


def _prose(text: str, *, in_table: bool = False) -> str:
    """Escape a text, and keep what stands between backticks as code."""
    parts = text.split("`")
    if len(parts) % 2 == 0 or "" in parts[1:-1]:
        return markdown_cell(text)
    # the dots keep the spaces at the ends of a part
    return "".join(
        _code(part, in_table=in_table) if number % 2 else markdown_cell(f".{part}.")[1:-1]
        for number, part in enumerate(parts)
    ).strip()


def _code(text: str, *, in_table: bool = False) -> str:
    """Return a text as a code span, or escaped if it has a character that could end the span or its cell."""
    if "`" in text or (in_table and "|" in text):
        return markdown_cell(text)
    return f"`{visible_line(text)}`"
