"""Renders an assessment for a terminal."""

import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from checkers.report.escaping import visible_line
from checkers.report.text_tables import render_columns
from lab.assessment.conclusions.table import result_of
from lab.assessment.rendering import phrases, summary
from lab.assessment.rendering import tradeoffs as costs
from lab.assessment.rendering.comparison import comparisons
from lab.assessment.rendering.known_losses import known_losses
from lab.assessment.result import Assessment, Candidate, Row
from lab.stored.formatting import NOTHING

WIDTH: Final = 120
HEAD: Final = ("event", "result", "oldest lost", "second copies", "producers down", "consumers down")
INDENT: Final = "    "


def render_row(row: Row) -> str:
    """Return one line for a row that has just ended."""
    shown = phrases.shown_row(row)
    details = shown.other_figures if row.lost or result_of(row).is_survived else (row.reason,)
    return visible_line("; ".join(filter(None, (f"{row.title}: {shown.headline}", *details))))


def render_text(assessment: Assessment, width: int | None = None) -> str:
    """Return the whole assessment. Sentences are wrapped at `width`; tables and commands never are."""
    width = min(width or WIDTH, WIDTH)
    candidates = assessment.candidates
    is_alone = len(candidates) == 1
    blocks = [_wrapped(summary.incompleteness(assessment), width)]
    for candidate in candidates:
        answers = summary.three_answers(candidate, is_interrupted=assessment.is_interrupted)
        texts = (*answers, *summary.open_questions(candidate), *summary.own_notes(assessment, candidate))
        blocks.append([f"{candidate.name}: {phrases.heading(candidate)}", *_items(texts, width)])
    blocks += [[f"{title}:", *_items(lines, width)] for title, lines in summary.closing_lists(assessment).items()]
    if not is_alone:
        blocks += [[f"{title}:", *_items(lines, width)] for title, lines in comparisons(assessment).items()]
        blocks.append(_side_by_side(candidates))
        if tradeoffs := costs.tradeoffs(candidates):
            blocks.append(
                [*render_columns([costs.head(candidates), *tradeoffs]), *_wrapped(costs.method(candidates), width)]
            )
    for candidate in candidates:
        blocks.append([] if is_alone else [f"== {candidate.name}: {phrases.heading(candidate)}"])
        blocks += [_table(candidate.rows, width), [line for row in candidate.rows for line in _details(row, width)]]
        blocks += _advice(candidate, width)
        if settings := candidate.configuration.deciding_settings:
            blocks.append(["Settings that decide:", *_items([*map(str, settings)], width)])
        blocks += [
            [f"{title}:", *_items(lines, width)] for title, lines in phrases.differences_from_files(candidate).items()
        ]
    for name, losses, text in known_losses(assessment):
        items = [f"{loss.what.rstrip('.')} ({loss.versions}); avoided by: {loss.avoided_by}" for loss in losses]
        blocks.append([*_wrapped(f"Known losses of {name}. {text}", width), *_items(items, width)])
    last = [*_wrapped(phrases.conditions(assessment), width), summary.verdict_text(assessment)]
    blocks.append([*last, *([f"page: {_near(assessment.page)}"] if assessment.page else [])])
    return "\n\n".join("\n".join(map(visible_line, block)) for block in blocks if block)


def _table(rows: Sequence[Row], width: int) -> list[str]:
    """Return the rows with their events in plain words, or by their names where the words do not fit."""
    shown = [phrases.shown_row(row) for row in rows]
    lines = render_columns([HEAD, *((each.row.title, each.headline, *each.figures[1:]) for each in shown)])
    if max(map(len, lines)) <= width:
        return lines
    return render_columns([HEAD, *((each.row.event, each.headline, *each.figures[1:]) for each in shown)])


def _side_by_side(candidates: Sequence[Candidate]) -> list[str]:
    rows = [
        (event, *(f"{each.headline}; {each.figures[3]}" if each else NOTHING for each in shown))
        for event, _, shown in phrases.side_by_side([candidate.rows for candidate in candidates])
    ]
    return render_columns([("event (result; producers down)", *(candidate.name for candidate in candidates)), *rows])


def _details(row: Row, width: int) -> Iterator[str]:
    yield f"{row.event}: {row.title}"
    yield from _wrapped(" ".join(phrases.shown_row(row).remarks), width, INDENT)
    yield from _wrapped(phrases.advice_text(row), width, INDENT)
    if row.report:
        yield f"{INDENT}report: {_near(row.report)}"
    if row.command:
        yield f"{INDENT}again:  {row.command}"


def _advice(candidate: Candidate, width: int) -> Iterator[list[str]]:
    lines = []
    for change in candidate.changes:
        lines.append(f"  {change}  (instead of {'the default' if change.current is None else change.current})")
        for text in (*phrases.places(change), change.edit, change.vendor):
            lines += _wrapped(text, width, INDENT + "  ")
    if lines:
        yield ["What to change:", *lines]
    if candidate.advised_rows:
        yield ["With all the advice:", *_table(candidate.advised_rows, width)]
    for title, rows in phrases.CAUTIONS.items():
        if texts := [f"{event}: {text}" for event, text in rows(candidate)]:
            yield [f"{title}:", *_items(texts, width)]
    if (cost := candidate.latency_cost) is not None:
        figures = [(each.label, str(each.first), str(each.second), each.finding_text) for each in cost.differences]
        head = ("time to acknowledge", "your settings", "with the advice", "difference")
        yield [*render_columns([head, *figures]), *_wrapped(cost.method, width)]


def _items(texts: Sequence[str], width: int) -> list[str]:
    return [line for text in texts for line in _wrapped(text, width, INDENT, first="  - ")]


def _wrapped(text: str, width: int, indent: str = "", first: str | None = None) -> list[str]:
    return textwrap.wrap(
        text,
        max(width, 40),
        initial_indent=indent if first is None else first,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _near(path: Path) -> Path:
    """Return a path relative to the current folder if it is below it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
