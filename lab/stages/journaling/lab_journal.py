"""Writes the history's entries that come from the lab and not from clients.

They are the phases, the steps of the final read, node exits, samples, matched log lines and final states.
"""

import json
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from checkers.history.meta import ODD_SETTING
from checkers.history.stored_plan import secrets_of_run
from checkers.text.passwords import masked_command, masked_text
from lab.hosts.privileges.sudo_user import typed_command
from lab.infrastructure import MACHINE_CLOCK, Clock, NodeExit
from lab.plan.topology import majority
from lab.recording.event import LAB
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from lab.systems.interface.contract import Listing, LogPattern, View

_TRACEBACK_HEADER: Final = "Traceback (most recent call last):"
SAMPLES_KEPT: Final = 240
"""The largest number of samples of one incarnation of a node in the history."""
SAMPLED_METRICS: Final = (
    "private",
    "files",
    "unstored",
    "sockets",
    "threads",
    "requests",
    "cpu_s",
    "delayed_ns",
    "turns",
)
MAX_LINES_PER_PATTERN: Final = 20  # for one pattern in one node's files; more lines add nothing


def started(clock_ns: int, clock: Clock = MACHINE_CLOCK) -> dict[str, Any]:
    """Return a run's start time, both monotonic (`clock_ns`) and in UTC, and its command line with secrets masked."""
    now = datetime.fromtimestamp(clock.time(), UTC)
    elapsed = timedelta(microseconds=(clock.monotonic_ns() - clock_ns) // 1000)
    began = now - elapsed
    command = masked_command(typed_command())
    return {"clock_ns": clock_ns, "utc": began.isoformat(timespec="milliseconds"), "command": command}


def with_start(meta: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Return a copy of a history's first event (``meta``) with the run's start time and command line under "started".
    Entries that are already there take precedence."""
    start = started(journal.start_ns, journal.clock)
    if meta.get("simulated"):  # the virtual calendar is the same in every run
        start["utc"] = datetime.now(UTC).isoformat(timespec="milliseconds")
    return {**meta, "started": {**start, **meta.get("started", {})}}


class LabJournal:
    """The lab's own journal. Implements ``lab.stages.draining.drain_protocols.Recorder``."""

    def __init__(self, journal: Journal, *, awaits_meta: bool = False) -> None:
        """Write the lab's own events to `journal`.

        A history must begin with the "meta" event, which describes the run. With `awaits_meta`, other events are
        buffered until `meta()` has written it.
        """
        self.journal = journal
        # The buffered (event name, value) pairs; None if events are written at once.
        self._before_meta: list[tuple[str, object]] | None = [] if awaits_meta else None

    def meta(self, value: Mapping[str, Any]) -> None:
        """Write the history's first event, which describes the run, and then the events buffered until now."""
        buffered = self._before_meta or []
        self._before_meta = None  # ends the buffering
        for event_name, event_value in (("meta", with_start(value, self.journal)), *buffered):
            self._write(event_name, event_value)

    def phase(self, name: str) -> None:
        """Write the beginning of a phase: load-begin, load-end, drain-begin, drain-end or interrupted."""
        self._write("phase", name)

    def skipped_load(self, count: int) -> None:
        """Record how many scheduled operations the clients have dropped because they were late, if any."""
        if count:
            self._write("skipped-load", count)

    def differences(self, sentences: Sequence[str]) -> None:
        """Record how the tested cluster differs from the user's deployment, if it does. This is a separate event, since
        a setup job may fail after the first event was written."""
        if sentences:
            self._write("differences", list(sentences))

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        """Record whether a step (`rule`) of a run's last phase has succeeded for a queue, a group or all (`scope`).

        `excluded` are the nodes that the plan has destroyed or removed.
        """
        value = {"rule": rule, "scope": scope, "ok": ok, "detail": detail, "excluded": list(excluded)}
        self._write("drain-step", value)

    def exit(self, ended: NodeExit) -> None:
        """Write the end of a node's process."""
        value = {"node": ended.node, "pid": ended.pid, "code": ended.code, "signal": ended.signal}
        self._write("node-exit", {**value, "expected": ended.expected, "fault": ended.fault})

    def status(
        self,
        node: str,
        group: str,
        incarnation: int,
        asked_ns: int,
        view: View | None,
        starved_ns: int | None = None,
        used_ns: int | None = None,
    ) -> None:
        """Record a node's answer (``view``) to a status poll at ``asked_ns``; None means that it did not answer.

        ``incarnation`` counts the node's starts. Its process has waited ``starved_ns`` for a CPU, and used ``used_ns``.
        """
        value: dict[str, Any] = {"node": node, "group": group, "incarnation": incarnation, "t_asked": asked_ns}
        value["answered"] = view is not None
        if starved_ns is not None:
            value["starved_ns"] = starved_ns
        if used_ns is not None:
            value["used_ns"] = used_ns
        self._write("status", value if view is None else value | dict(view.event))

    def membership(self, group: str, view: View) -> None:
        """Write a committed configuration of a group, when one of its members reports it for the first time."""
        value: dict[str, Any] = {
            "group": group,
            "voters": sorted(view.voters or ()),
            "learners": sorted(view.learners),
            "quorum": majority(len(view.voters or ())),
            "node": view.node,
            "term": view.term,
            "t": self.journal.now(),
        }
        self._write("membership", value)

    def route(
        self, ns: str, incarnation: int, asker: str, asked_ns: int, topic: str, groups: Mapping[str, Listing] | None
    ) -> None:
        """Record what the name server ``ns`` answered about a topic's broker ``groups``; None means no answer.

        ``asker`` is the host that asked, or "lab" for the lab's own connection, which no fault cuts.
        """
        value: dict[str, Any] = {"ns": ns, "incarnation": incarnation, "from": asker, "t_asked": asked_ns}
        value |= {"answered": groups is not None, "topic": topic}
        if groups is not None:
            value["groups"] = {
                name: {"brokers": dict(listing.brokers), "term": listing.term, "queues": listing.queues}
                for name, listing in groups.items()
            }
        self._write("route", value)

    def note(self, f: str, value: object) -> None:
        """Write an event with the name `f` to the history."""
        self._write(f, value)

    def patterns(
        self, folder: RunDir, nodes: Sequence[str], patterns: Sequence[LogPattern], files: Sequence[str]
    ) -> None:
        """Record each line of the nodes' logs that contains one of the forbidden ``patterns``, with passwords masked.
        ``files`` are glob patterns for the logs in a node's folder."""
        secrets = secrets_of_run(folder.path)
        for node in nodes:
            for pattern, line in _matching_log_lines(folder.node(node), patterns, files):
                value = {
                    "node": node,
                    "pattern": pattern.name,
                    "line": masked_text(line, secrets)[:300],
                    "severity": pattern.severity,
                }
                self._write("log-pattern", value)

    def odd_setting(self, node: str, difference: str) -> None:
        """Record that a broker runs with a setting that differs from its file, so the run does not test the planned
        configuration."""
        self._write("log-pattern", {"node": node, "pattern": ODD_SETTING, "line": difference, "severity": "unknown"})

    def _write(self, event_name: str, value: object) -> None:
        """Write an event of the lab, or hold it back if the history's first event (meta) is not written yet."""
        if self._before_meta is None:
            self.journal.write(LAB, "info", event_name, value)
        else:
            self._before_meta.append((event_name, value))


def _matching_log_lines(
    folder: Path, patterns: Sequence[LogPattern], files: Sequence[str]
) -> Iterator[tuple[LogPattern, str]]:
    """Yield (pattern, line) for the lines of a node's logs that contain a pattern, up to a limit for each pattern.

    ``files`` are glob patterns for the logs in ``folder``.
    """
    match_counts: Counter[str] = Counter()
    for log in _open_logs(folder, files):
        for line in log:
            for pattern in patterns:
                if pattern.needle in line and match_counts[pattern.name] < MAX_LINES_PER_PATTERN:
                    match_counts[pattern.name] += 1
                    # If the line begins a traceback, this reads on to its exception, and the loop skips the frames.
                    yield pattern, _with_exception(line.strip(), following_lines=log)


def _open_logs(folder: Path, file_globs: Sequence[str]) -> Iterator[Iterator[str]]:
    """Open each matching file of a folder in turn, and yield it as an iterator over its lines."""
    paths = [path for file_glob in file_globs for path in sorted(folder.glob(file_glob))]
    for path in paths:
        with path.open(encoding="utf-8", errors="replace") as log:
            yield log


def _with_exception(line: str, following_lines: Iterator[str]) -> str:
    """Return a log line. If it begins a Python traceback, read past the indented frames and append the exception."""
    if not line.endswith(_TRACEBACK_HEADER):
        return line
    unindented = (following for following in following_lines if not following.startswith((" ", "\t")))
    exception = next(unindented, "").strip()
    return f"{line} {exception}".strip()


def thinned(path: Path, start_ns: int) -> Iterator[dict[str, Any]]:
    """Read the samples of the nodes' resource use from a file, and yield a ``node-samples`` event for each process.

    An event has one list for each metric, thinned out to enough samples for a trend. Times count from ``start_ns``. A
    value that a sample lacks is None; a metric that all samples lack is left out.
    """
    if not path.exists():
        return
    with path.open(encoding="utf-8") as lines:
        rows = sorted(map(json.loads, lines), key=_process_key)
    for (node, incarnation, pid), incarnation_rows in groupby(rows, _process_key):
        samples = list(incarnation_rows)
        step = math.ceil(len(samples) / SAMPLES_KEPT)
        kept = samples[::-step]  # from the end, so that the newest sample is always kept
        kept.reverse()
        value = {"node": node, "incarnation": incarnation, "pid": pid, "t": [row["t_ns"] - start_ns for row in kept]}
        for figure in SAMPLED_METRICS:
            if any(figure in row for row in kept):
                value[figure] = [row.get(figure) for row in kept]
        yield value


def _process_key(row: dict[str, Any]) -> tuple[str, int, int]:
    """Return what identifies the process of a sample: its node, the number of the node's start, and its pid."""
    return str(row["node"]), int(row["incarnation"]), int(row["pid"])
