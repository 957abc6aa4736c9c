"""Progress output of a run, always on stderr: a live status line on a terminal, plain lines elsewhere."""

import contextlib
import os
import sys
import time
from collections.abc import Callable, Sequence
from typing import Protocol, TextIO

import click
lazy from rich.console import Console, Group
lazy from rich.markup import escape
lazy from rich.status import Status
lazy from rich.text import Text

from nodes.terminal import unprotected, visible


class Show(Protocol):
    """Receives the progress messages of a run."""

    def line(self, text: str) -> None:
        """Print a message about an event; it stays visible."""
        ...

    def progress(self, text: str) -> None:
        """Show the current state; it replaces the state that was shown before."""
        ...

    def close(self) -> None:
        """End the live line."""
        ...


class Silent:
    """Discards all messages."""

    def line(self, text: str) -> None:
        """Discard the message."""

    def progress(self, text: str) -> None:
        """Discard the message."""

    def close(self) -> None:
        """There is nothing to close."""


class Collected:
    """Keeps the messages of a background process, until the process of its user fetches them."""

    def __init__(self) -> None:
        self._lines: list[str] = []
        self.state = ""

    def line(self, text: str) -> None:
        """Keep the message."""
        self._lines.append(text)

    def progress(self, text: str) -> None:
        """Keep the newest state."""
        self.state = text

    def close(self) -> None:
        """There is nothing to close."""

    def take_lines(self) -> list[str]:
        """Return the messages since the last call."""
        lines = self._lines
        self._lines = []
        return lines


class Plain:
    """Prints plain lines, each with the seconds since the start. The current state is printed every few seconds
    only."""

    EVERY_S = 5.0

    def __init__(self, out: TextIO | None = None) -> None:
        self._out = out or sys.stderr
        self._now: Callable[[], float] = time.monotonic
        self._start = self._now()
        self._last = 0.0
        self._is_closed = False

    def line(self, text: str) -> None:
        """Print one line."""
        with contextlib.suppress(OSError):  # the reader has closed the pipe (`lab run 2>&1 | head`); the run goes on
            click.echo(f"{self._now() - self._start:6.1f} s  {_continued(text)}", file=self._out)

    def progress(self, text: str) -> None:
        """Print the current state, at most once in `EVERY_S` seconds."""
        now = time.monotonic() if self._is_closed else self._now()
        if now - self._last >= self.EVERY_S:
            self._last = now
            self.line(text)

    def close(self) -> None:
        """Pace later states in real time: the clock of a simulation stands still while its run is judged."""
        self._is_closed = True
        self._last = 0.0

    def count_from(self, start: float, now: Callable[[], float] = time.monotonic) -> None:
        """Count the seconds from an instant of the clock `now`."""
        self._start = start
        self._now = now
        self._last = 0.0
        self._is_closed = False


class Live:
    """Keeps a live status line below the lines that stay (with the library rich)."""

    def __init__(self) -> None:
        self._console = Console(file=unprotected(sys.stderr), highlight=False)
        self._status = Status("starting", console=self._console)
        self._status.start()
        _live_lines.add(self)
        self._now: Callable[[], float] = time.monotonic
        self._start = self._now()

    def line(self, text: str) -> None:
        """Print one line above the live line."""
        with contextlib.suppress(OSError):  # the terminal was closed, and its SIGHUP has not arrived yet
            self._console.print(f"[dim]{self._now() - self._start:6.1f} s[/dim]  {escape(_continued(text))}")

    def progress(self, text: str, table: Sequence[str] = ()) -> None:
        """Replace the live line, and the lines of the table below it. After `close`, this brings the line back."""
        now = f"{self._now() - self._start:6.1f} s  {visible(text)}"
        lines = [now, *(f"{'':10}{visible(row)}" for row in table)]
        self._status.update(Group(*(Text(line, no_wrap=True, overflow="ellipsis") for line in lines)))
        self._status.start()
        _live_lines.add(self)

    def close(self) -> None:
        """Remove the live line."""
        self._status.stop()
        _live_lines.discard(self)

    def count_from(self, start: float, now: Callable[[], float] = time.monotonic) -> None:
        """Count the seconds from an instant of the clock `now`."""
        self._start = start
        self._now = now


_live_lines: set[Live] = set()


def erase_live_lines() -> None:
    """Close all live displays of this process, so that a result or an error begins on an empty line."""
    for live in list(_live_lines):
        live.close()


def progress_display(out: TextIO | None = None) -> Show:
    """Return a live display if `out` is a terminal that can replace a line, otherwise a plain one."""
    return Live() if can_redraw(out or sys.stderr) else Plain(out)


def colours(out: TextIO | None = None) -> bool:
    """Return whether text on `out` may be coloured: it is a terminal, and neither NO_COLOR (no-color.org) nor TERM=dumb
    is set."""
    return can_redraw(out or sys.stdout) and not os.environ.get("NO_COLOR")


def can_redraw(out: TextIO) -> bool:
    """Return whether `out` is a terminal that can replace what it shows."""
    return out.isatty() and os.environ.get("TERM") not in ("dumb", "unknown")


def _continued(text: str) -> str:
    """Return `text` with a bar before each line after the first. The text may quote other programs; the bar keeps such
    lines from looking like progress lines, or like commands to a CI pipeline that reads this output."""
    return visible(text).replace("\n", f"\n{' ' * 10}| ")
