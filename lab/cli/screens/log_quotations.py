"""Renders the server log lines that a run's terminal result quotes, or else the command that prints them."""

import re
import shlex
from dataclasses import replace
from typing import Final

from checkers.facts.faults.restarts import FAILED_START
from checkers.results.figure_names import UNKNOWN
from checkers.results.summary import LoggedKind, Summary
from checkers.results.verdict import Validity
from checkers.text.escaping import visible_line
from lab.cli.screens.output_device import Screen, cut

CRASH_ROWS: Final = 2
QUOTED_LINES: Final = 3
_CONTEXT: Final = re.compile(r"^([A-Z]+ )\[[^\]=]*=[^\]]*\] (?=\S)|^(\[[a-z]+\] )<[\d.]+> ")
"""A level and a prefix such as Kafka's ``[ReplicaFetcher replicaId=0, leaderId=1]`` or the id of a process of Erlang,
which would fill much of a row."""
_WITH_EXCEPTION: Final = re.compile(r"(?P<level>[A-Z]+) .* (?:\w+\.)+(?P<exception>\w+(?:Exception|Error): (?!null).+)")
_INDENT: Final = "  "


def quoted_lines(summary: Summary) -> list[LoggedKind]:
    """Return the lines to quote. They tell more only for a known defect, or for a harm without a cause."""
    if not summary.known_losses and not _lacks_cause(summary):
        return []
    return [line for line in summary.logged if not line.is_minor][:QUOTED_LINES]


def quotation_rows(line: LoggedKind, screen: Screen) -> list[str]:
    """Render a line in one or two rows. If it is too long for them, its exception takes the place of its message."""
    message = _CONTEXT.sub(r"\1\2", line.text)
    text = _INDENT + visible_line(replace(line, text=message).render())
    if len(text) > 2 * screen.columns and (found := _WITH_EXCEPTION.match(message)):
        text = _INDENT + visible_line(replace(line, text=f"{found['level']} … {found['exception']}").render())
    if len(text) <= screen.columns:
        return [cut(text, screen.columns)]
    end = max(text.rfind(" ", 0, screen.columns + 1), screen.columns // 2)
    return [text[:end], cut(2 * _INDENT + text[end:].lstrip(), screen.columns)]


def logs_command(summary: Summary) -> str | None:
    """Return the command that prints the logs about the time of a harm for which there is no cause and no line."""
    if summary.logs_at_s is None or summary.known_losses or not _lacks_cause(summary) or quoted_lines(summary):
        return None
    run = [] if summary.folder is None else [summary.folder]
    return shlex.join(["lab", "logs", "all", *run, "--at", f"{summary.logs_at_s:.0f}s"])


def _lacks_cause(summary: Summary) -> bool:
    """A cause that names neither a fault nor a setting only describes the symptom. The advice of an unknown verdict
    only leads to a run that proves more."""
    if any(cause.name == UNKNOWN for cause in summary.causes):
        return True
    has_symptom = any(not (cause.faults or cause.settings) for cause in summary.causes)
    has_remedy = bool(summary.advice) and summary.verdict != Validity.UNKNOWN.word
    return not has_remedy and (has_symptom or not summary.causes)


def crash_lines(summary: Summary, screen: Screen) -> list[str]:
    """Render the evidence of the first finding after a crash, with a part of its files and lines if they are many."""
    if not summary.crashes:
        return []
    report = summary.crashes[0]
    heading, *files = replace(report, last_lines=()).render()
    _, *logged = replace(report, files=()).render()
    logged = logged[-CRASH_ROWS:] if report.finding == FAILED_START else logged[:CRASH_ROWS]
    rows = [row for line in files for row in screen.wrapped(visible_line(line.lstrip()))][: CRASH_ROWS + 1]
    return [*screen.wrapped(visible_line(heading)), *rows, *(cut(visible_line(one), screen.columns) for one in logged)]
