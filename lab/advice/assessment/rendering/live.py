"""Shows the progress of `lab assess` on stderr: a live table on a terminal, elsewhere a line per finished scenario."""

import contextlib
import math
import sys
import time
from typing import Final

import click
from rich.console import Console
from rich.live import Live
from rich.text import Text

from checkers.document.blocks import Tone
from checkers.document.terminal import screen_width
from checkers.text.escaping import visible_line
from checkers.text.tables import render_fitted
from checkers.text.wrapping import wrap
from lab.advice.assessment.progress import Progress, RowProgress, Stage
from lab.advice.assessment.rendering.phrases import shown_row
from lab.advice.assessment.rendering.screen import render_row
from lab.advice.assessment.rendering.screen_table import HEAD, row_cells
from lab.advice.assessment.rendering.steps import LABELS
from lab.show import can_redraw
from nodes.terminal import unprotected

QUIET_S: Final = 30.0  # without a terminal, the time left is printed at least so often
COLOURS: Final[dict[Tone, str]] = {"valid": "green", "invalid": "bold red", "unknown": "yellow", "stopped": "yellow"}


class LiveTable:
    """A `Show` whose method `update` takes the progress of an assessment."""

    def __init__(self, *, verbose: bool) -> None:
        """Use a live table if stderr can be redrawn. `verbose` also prints the details of each event that ends."""
        self._verbose = verbose
        self._console = Console(file=unprotected(sys.stderr), highlight=False)
        self._live = Live(console=self._console, auto_refresh=False, transient=True) if can_redraw(sys.stderr) else None
        self._ended: set[str] = set()
        self._printed_at = -math.inf

    def line(self, text: str) -> None:
        """Print a message that stays on the screen, above the live table."""
        for line in wrap(visible_line(text), screen_width(), "  | ", first=""):
            with contextlib.suppress(OSError):  # the reader has closed the pipe; the assessment goes on
                if self._live is None:
                    click.echo(line, err=True)
                else:
                    self._console.print(Text(line), soft_wrap=True)

    def progress(self, text: str) -> None:
        """Ignore a line of progress, since the live table says more."""

    def close(self) -> None:
        """Remove the live table."""
        if self._live is not None:
            self._live.stop()

    def update(self, progress: Progress) -> None:
        """Show the progress: redraw the live table on a terminal, and elsewhere print each event that has ended, and
        now and then the time left."""
        if self._live is None or self._verbose:
            self._print_ended_rows(progress)
        if self._live is not None:
            text = Text("\n".join(progress_lines(progress, screen_width(self._console.width), self._console.height)))
            for shown in (shown_row(entry.row) for entry in progress.rows if entry.row is not None):
                text.highlight_words([shown.headline], COLOURS.get(shown.tone, ""))
            self._live.start()
            self._live.update(text, refresh=True)
        elif time.monotonic() - self._printed_at >= QUIET_S:
            self._printed_at = time.monotonic()
            self.line(status_text(progress))

    def _print_ended_rows(self, progress: Progress) -> None:
        """Print a line for each event that has got its result, unless that line was printed before."""
        for entry in progress.rows:
            if entry.stage is not Stage.DONE or entry.row is None or entry.row.policy.is_skipped:
                continue
            result = render_row(entry.row) if self._verbose else row_cells(entry.row)[0]
            text = f"{_event_label(entry, progress)}: {result}"
            if text not in self._ended:
                self._ended.add(text)
                self.line(text)


def progress_lines(progress: Progress, width: int, height: int) -> list[str]:
    """Return the lines of the live table, with the time left below it. If the screen is too short, waiting events are
    omitted first, then those that are done, and running ones last."""
    rows = [*progress.rows]
    omitted_first = sorted(rows, key=lambda entry: (Stage.WAITING, Stage.DONE, Stage.RUNNING).index(entry.stage))
    while True:
        lines = render_fitted([HEAD[:3], *((_event_label(row, progress), *_state_cells(row)) for row in rows)], width)
        if len(lines) + 2 < height or not rows:
            return [*lines, "", status_text(progress)]
        for _ in range(max(1, len(rows) - height)):
            rows.remove(omitted_first.pop(0))


def status_text(progress: Progress) -> str:
    """Return how many rows are done, and the time left: "3 of about 12 rows done; about 2 min left"."""
    done = sum(entry.stage is Stage.DONE for entry in progress.rows)
    total = f"{'about ' if progress.expected_rows else ''}{len(progress.rows) + progress.expected_rows}"
    seconds = progress.left_s
    left = f"{round(seconds / 60)} min" if seconds > 90 else f"{max(1, math.ceil(seconds / 10)) * 10} s"
    return f"{done} of {total} rows done; {'about' if progress.is_measured else 'at least'} {left} left"


def _event_label(entry: RowProgress, progress: Progress) -> str:
    """Return the name of an event in the live table: after that of its cluster if there are several, and followed by
    its step of the advice if it has one."""
    has_several = len({row.candidate for row in progress.rows}) > 1
    label = f"{entry.candidate} {entry.event}" if has_several else entry.event
    if entry.with_advice:
        label += f" with {LABELS[entry.step] if entry.step else 'advice'}"
    return label


def _state_cells(entry: RowProgress) -> tuple[str, ...]:
    """Return the two cells beside an event in the live table: its result and the producers' downtime once it is done,
    and until then "waiting" or "running", with "again" for a repetition."""
    if entry.stage is Stage.DONE and entry.row is not None:
        return row_cells(entry.row)[:2]
    return entry.stage.name.lower() + ("" if entry.row is None else " again"), ""
