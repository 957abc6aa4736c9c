"""Writes ``index.html`` in the folder of runs: a list of all results with links to their pages."""

import contextlib
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from textwrap import shorten
from typing import Final, NamedTuple

from checkers.document.blocks import (
    Block,
    Column,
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
    verdict_tone,
)
from checkers.safe_files import replace_file
from checkers.text.formatting import many
from lab.recording.rundir import SEARCH
from lab.stages.results.assessments import PAGE, stored_assessments
from lab.stages.results.formatting import count
from lab.stages.results.html_pages import can_replace, document_page, page_title
from lab.stages.results.listing import StoredRun, downtime_footnote, list_runs
from lab.stages.results.settings import settings_text
from lab.stages.results.stored_comparisons import stored_comparisons

INDEX: Final = "index.html"
SUITE: Final = "suite.html"
DRILLS: Final = "drills.html"
TRIES: Final = 5
SETTINGS_CHARS: Final = 240
"""An assessment changes dozens of settings in each run; its report lists them all."""
HEAD: Final[tuple[str | Column, ...]] = (
    "run, began (UTC)",
    Column("verdict", kind="nowrap"),
    *(Column(name, is_number=True) for name in ("lost", "acknowledged", "longest downtime")),
    Column("seed", is_number=True),
    Column("changed in its plan", kind="changes small"),
)
STYLE: Final = (
    "td:first-child, .changes { overflow-wrap: anywhere; } th:first-child { width: 26%; } th.changes { width: 30%; }"
    " .counts a { margin-right: 16px; }"
)
_FAILED: Final = ("invalid", "unknown")
TIME: Final = "%Y-%m-%d %H:%M:%S"


class _Summary(NamedTuple):
    """The page of a result of several runs, with its answer if that is stored."""

    changed: datetime
    page: Path
    title: str
    answer: str


def write_index(runs: Path) -> list[StoredRun]:
    """Write the page again and return the runs that it lists. Whoever stores a result calls this.

    The page is left alone if its folder cannot be written, or if it was not written by the lab. Several runs may end at
    the same time and write the page without a lock. Each therefore lists the results again after writing, and writes
    once more if there are new ones, so that none is missing in the end.
    """
    stored_runs, summaries = list_runs(runs), _summaries(runs)
    with contextlib.suppress(OSError):
        for _ in range(TRIES if (stored_runs or summaries) and can_replace(runs / INDEX) else 0):
            replace_file(runs / INDEX, document_page("Runs", _index_document(runs, stored_runs, summaries), STYLE))
            listed = stored_runs, summaries
            stored_runs, summaries = list_runs(runs), _summaries(runs)
            if (stored_runs, summaries) == listed:
                break
    return stored_runs


def _summaries(runs: Path) -> list[_Summary]:
    """Return the comparisons, matrices, assessments, suites and searches in a folder, the newest first."""
    answers = dict.fromkeys((runs / SUITE, runs / DRILLS, *runs.glob(f"{SEARCH}/*/*/{INDEX}")), "")
    answers |= {each.page: each.conclusion for each in stored_comparisons(runs)}
    answers |= {each.folder / PAGE: each.headline.text for each in stored_assessments(runs) if each.headline}
    found = []
    for page, answer in answers.items():
        with contextlib.suppress(OSError, ValueError, OverflowError):
            changed = datetime.fromtimestamp(page.stat().st_mtime, UTC)
            found.append(_Summary(changed, page, page_title(page) or page.stem, answer))
    return sorted(found, reverse=True)


def _index_document(folder: Path, runs: Sequence[StoredRun], summaries: Sequence[_Summary]) -> list[Block]:
    entries = []
    for each in summaries:
        link = Link(each.title, each.page.relative_to(folder).as_posix())
        name = Paragraph((link, " ", Span(each.changed.strftime(TIME), is_minor=True)))
        entries.append(Group([name, Paragraph(Prose(each.answer))]))
    by_word = {word: [run for run in runs if run.word == word] for word in (*_FAILED, *(run.word for run in runs))}
    groups = {word: by_word[word] for word in sorted(by_word, key=lambda word: word == "valid") if by_word[word]}
    counts = [(Link(f"{len(own):,} {word}", anchor=_anchor(word)), " ") for word, own in groups.items()]
    tables = [
        Section(f"{len(own):,} {word}, the newest first", [Table.of(HEAD, map(_cells, own))], anchor=_anchor(word))
        for word, own in groups.items()
    ]
    footer = "Renewed with each result, and by `lab runs`. `lab compare A B` tells how two runs differ."
    return [
        Section("", [Title(many(len(runs), "run")), Paragraph(tuple(counts))] if runs else [], kind="counts"),
        Section("Results of several runs", entries),
        *tables,
        Paragraph(downtime_footnote(runs), is_minor=True),
        Paragraph(Prose(footer), is_minor=True),
    ]


def _anchor(word: str) -> str:
    return word.replace(" ", "-")


def _cells(run: StoredRun) -> list[Text]:
    outcome = run.outcome
    name = Link(run.label, f"{run.name}/report.html" if run.reported else "")
    changed = {key: value for key, value in run.changed.items() if key != "seed"}
    unhandled = f"{outcome.never_handled:,} never handled" if outcome.never_handled else ""
    return [
        Lines([name, Span(run.started.strftime(TIME), is_minor=True)]),
        Lines([Span(run.word, verdict_tone(run.word)), Span(unhandled, is_minor=True)]),
        Span(count(outcome.lost), "invalid", is_strong=True) if outcome.lost else count(outcome.lost),
        count(outcome.acknowledged),
        Lines([run.downtime_text, Span(run.down_part, is_minor=True)]),
        "" if outcome.seed is None else str(outcome.seed),
        shorten(settings_text(changed), SETTINGS_CHARS, placeholder=" …"),
    ]
