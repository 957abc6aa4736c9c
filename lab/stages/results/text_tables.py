"""Lists stored runs, assessments and comparisons for the terminal, with a line for each."""

import json
import math
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from checkers.text.escaping import visible_line
from checkers.text.tables import GAP, column_widths, render_column_rows
from checkers.text.wrapping import display_width
from lab.stages.results.assessments import StoredAssessment
from lab.stages.results.formatting import NOTHING, ago, count
from lab.stages.results.index_page import INDEX
from lab.stages.results.listing import StoredRun, downtime_footnote
from lab.stages.results.settings import settings_text
from lab.stages.results.stored_comparisons import StoredComparison

HEAD: Final = ("run", "when", "verdict", "lost", "downtime", "changed")
ASSESSMENTS_HEAD: Final[tuple[str, ...]] = ("assessment", "when", "verdict", "runs", "result")
RIGHT: Final = (3, 4)
LAST_CELL_WIDTH: Final = 80


def runs_text(
    runs: Sequence[StoredRun],
    folder: Path,
    *,
    name_prefix: str = "",
    width: int | None = None,
    limit: int | None = None,
    shortens: bool = False,
) -> str:
    """Render the newest runs as a table, followed by the number of older runs and how to list them."""
    if not runs:
        return f"there are no runs in {folder}; `lab run demo` makes one"
    text = table(runs[:limit], datetime.now(UTC), name_prefix=name_prefix, width=width, shortens=shortens)
    if footnote := downtime_footnote(runs[:limit]):
        text += f"\n{footnote}"
    older = len(runs[limit:]) if limit is not None else 0
    return f"{text}\n{older:,} older runs: lab runs --all, or {folder / INDEX}" if older else text


def runs_json(runs: Sequence[StoredRun], folder: Path) -> str:
    """Render the runs as JSON, with the same keys as the output of `lab run --json`."""
    return json.dumps([run.to_json(folder / run.name) for run in runs], indent=1)


def table(
    runs: Sequence[StoredRun], now: datetime, *, name_prefix: str = "", width: int | None = None, shortens: bool = False
) -> str:
    """Render a line for each run. Text beyond `width` continues on further lines. If it `shortens`, the last column is
    cut instead."""
    rows = [HEAD, *(_cells(run, now, name_prefix) for run in runs)]
    return "\n".join(_named_rows(_shortened(rows) if shortens else rows, RIGHT, width))


def assessments_text(
    assessments: Sequence[StoredAssessment], *, name_prefix: str = "", width: int | None, shortens: bool = False
) -> str:
    """Render a line for each assessment, with the first sentence of its page."""
    rows = [ASSESSMENTS_HEAD]
    now = datetime.now(UTC)
    for each in assessments:
        verdict, text = (each.headline.verdict, each.headline.text) if each.headline else (NOTHING, "")
        rows.append((f"{name_prefix}{each.folder.name}", ago(each.changed, now), verdict, count(len(each.runs)), text))
    return "\n".join(_named_rows(_shortened(rows) if shortens else rows, (3,), width))


def comparisons_text(
    comparisons: Sequence[StoredComparison], *, name_prefix: str = "", width: int | None, shortens: bool = False
) -> str:
    """Render a line for each comparison, with its conclusion."""
    now = datetime.now(UTC)
    rows = [("comparison", "ended", "runs", "result")]
    rows += [
        (f"{name_prefix}{each.page.stem}", ago(each.changed, now), count(each.run_count), each.conclusion)
        for each in comparisons
    ]
    return "\n".join(_named_rows(_shortened(rows) if shortens else rows, (2,), width))


def _shortened(rows: Sequence[Sequence[str]]) -> list[Sequence[str]]:
    return [
        (*cells, last if len(last) <= LAST_CELL_WIDTH else f"{last[: LAST_CELL_WIDTH - 1]}…") for *cells, last in rows
    ]


def _named_rows(rows: Sequence[Sequence[str]], right: Sequence[int], width: int | None) -> list[str]:
    """Render rows that begin with a name. A name that leaves no room for the next columns gets a line of its own, so
    that it can be copied."""
    widths = column_widths([[*map(visible_line, row[1:-1])] for row in rows])
    room = math.inf if width is None else width - sum(len(GAP) + each for each in widths)
    long_names = [visible_line(row[0]) if display_width(visible_line(row[0])) > room else "" for row in rows]
    short_rows = [("" if name else row[0], *row[1:]) for row, name in zip(rows, long_names, strict=True)]
    rendered = render_column_rows(short_rows, right=right, width=width)
    return [line for name, lines in zip(long_names, rendered, strict=True) for line in (name, *lines) if line]


def _cells(run: StoredRun, now: datetime, name_prefix: str) -> tuple[str, ...]:
    return (
        f"{name_prefix}{run.label}",
        ago(run.started, now),
        run.word,
        count(run.outcome.lost),
        f"{run.downtime_text} (partial)" if run.down_part else run.downtime_text,
        settings_text(run.changed),
    )
