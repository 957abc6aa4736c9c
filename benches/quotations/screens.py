"""Rates the server log lines that the summary of a stored run quotes, against that run's labels.

The run is judged as if the catalogue of known defects were empty.
"""

import re
from enum import StrEnum
from pathlib import Path

from benches.quotations.recorded_runs import RecordedRun
from checkers.judging.judgement import judge
from checkers.results.summary import LoggedKind
from lab.cli.screens.output_device import Screen
from lab.cli.screens.result_screen import render_screen
from lab.recording.rundir import RunDir


class Rating(StrEnum):
    """The best line that a screen quotes."""

    DECIDING = "deciding line"
    RELATED = "related lines"
    NOTHING = "nothing"
    NOISE = "only noise"


def first_screen(folder: Path) -> tuple[str, list[LoggedKind]]:
    """Return the first screen of a run in a terminal of 80 columns, and the lines that it quotes."""
    verdict = judge(RunDir(folder).history)
    screen = render_screen(verdict, verdict.summary, Screen())
    rows = [row.strip() for row in screen.splitlines()]
    quoted = []
    for line in verdict.logged:
        head = line.render().partition(" × ")[0]
        if row := next((row for row in rows if row.startswith(f"{head} × ")), None):
            rows.remove(row)
            quoted.append(line)
    return screen, quoted


def rating(run: RecordedRun, quoted: list[LoggedKind]) -> Rating:
    """Rate the quoted lines by the labels of their run."""
    for pattern, found in ((run.deciding, Rating.DECIDING), (run.related, Rating.RELATED)):
        if pattern and any(re.search(pattern, line.text) for line in quoted):
            return found
    return Rating.NOISE if quoted else Rating.NOTHING
