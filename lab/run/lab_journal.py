"""The events that the lab itself writes to the history: phases, drain steps, exits, samples, log patterns, final
states."""

import json
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import groupby
from pathlib import Path
from typing import Any, Final

from checkers.history.meta import ODD_SETTING
from checkers.report.run_description import secrets_of_run
from checkers.text.passwords import masked_command, masked_text
from lab.cluster.privileges.sudo_user import typed_command
from lab.infrastructure import MACHINE_CLOCK, Clock, NodeExit
from lab.plans.topology import majority
from lab.recording.event import LAB
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from lab.systems.interface.contract import Listing, LogPattern, View

_TRACEBACK: Final = "Traceback (most recent call last):"
SAMPLES_KEPT: Final = 240
"""The largest number of samples of one incarnation of a node in the history."""
FIGURES: Final = ("private", "files", "unstored", "sockets", "threads", "requests", "cpu_s", "delayed_ns", "turns")
PATTERN_LINES_MAX: Final = 20  # for one pattern in one node's files; more lines add nothing


def started(clock_ns: int, clock: Clock = MACHINE_CLOCK) -> dict[str, Any]:
    """Return when the run began, by the monotonic clock (which nodes use in their logs, too) and by the calendar, and
    the command line if `lab` started it."""
    began = datetime.fromtimestamp(clock.time(), UTC) - timedelta(
        microseconds=(clock.monotonic_ns() - clock_ns) // 1000
    )
    command = masked_command(typed_command())
    return {"clock_ns": clock_ns, "utc": began.isoformat(timespec="milliseconds"), "command": command}


def with_start(meta: Mapping[str, Any], journal: Journal) -> dict[str, Any]:
    """Return the value of a meta event with the result of `started` for this journal. Its own entries stay."""
    start = started(journal.start_ns, journal.clock)
    if meta.get("simulated"):  # the virtual calendar is the same in every run
        start["utc"] = datetime.now(UTC).isoformat(timespec="milliseconds")
    return {**meta, "started": {**start, **meta.get("started", {})}}


class LabJournal:
    """The lab's own journal. Implements ``lab.run.drain_protocols.Recorder``."""

    def __init__(self, journal: Journal, *, awaits_meta: bool = False) -> None:
        self.journal = journal
        self._before_meta: list[tuple[str, object]] | None = [] if awaits_meta else None

    def meta(self, value: Mapping[str, Any]) -> None:
        """Write the first event: what this run is and what its groups guarantee. That is known only when the cluster
        has started, so events are held back until then."""
        held_back = self._before_meta or []
        self._before_meta = None
        for f, event_value in (("meta", with_start(value, self.journal)), *held_back):
            self._write(f, event_value)

    def phase(self, name: str) -> None:
        """Write the beginning of a phase: load-begin, load-end, drain-begin, drain-end or interrupted."""
        self._write("phase", name)

    def differences(self, sentences: Sequence[str]) -> None:
        """Write why the cluster is not the user's, if it is not. A job may fail after the first event was written."""
        if sentences:
            self._write("differences", list(sentences))

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        """Write whether one rule of the drain was kept, in one scope (a group, a queue, or everything)."""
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
        """Write the status of one node in one group, or that it did not answer.

        ``asked_ns`` is when it was asked, by the history's clock. ``starved_ns`` is for how long this incarnation was
        ready to run without a CPU, and ``used_ns`` for how long it had one.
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
        """Write the route that a name server returned to ``asker`` ("lab" for the side channel), or that it did not
        answer."""
        value: dict[str, Any] = {"ns": ns, "incarnation": incarnation, "from": asker, "t_asked": asked_ns}
        value |= {"answered": groups is not None, "topic": topic}
        if groups is not None:
            value["groups"] = {
                name: {"brokers": dict(listing.brokers), "term": listing.term, "queues": listing.queues}
                for name, listing in groups.items()
            }
        self._write("route", value)

    def note(self, f: str, value: object) -> None:
        """Write any other event of the lab."""
        self._write(f, value)

    def patterns(
        self, folder: RunDir, nodes: Sequence[str], patterns: Sequence[LogPattern], files: Sequence[str]
    ) -> None:
        """Search the nodes' own log files for lines that must not be there; ``files`` are patterns as in
        `Declaration.log_files`."""
        secrets = secrets_of_run(folder.path)
        for node in nodes:
            for pattern, line in _matches(folder.node(node), patterns, files):
                value = {
                    "node": node,
                    "pattern": pattern.name,
                    "line": masked_text(line, secrets)[:300],
                    "severity": pattern.severity,
                }
                self._write("log-pattern", value)

    def odd_setting(self, node: str, difference: str) -> None:
        """Write that a broker runs with another setting than its file has, so that another configuration is tested than
        the plan asks for."""
        self._write("log-pattern", {"node": node, "pattern": ODD_SETTING, "line": difference, "severity": "unknown"})

    def _write(self, f: str, value: object) -> None:
        if self._before_meta is None:
            self.journal.write(LAB, "info", f, value)
        else:
            self._before_meta.append((f, value))


def _matches(folder: Path, patterns: Sequence[LogPattern], files: Sequence[str]) -> Iterator[tuple[LogPattern, str]]:
    """Yield the lines that contain a pattern. The line of a traceback is extended by its last line, which names the
    exception."""
    counts: dict[str, int] = {}
    for path in [path for name in files for path in sorted(folder.glob(name))]:
        with path.open(encoding="utf-8", errors="replace") as lines:
            for line in lines:
                for pattern in patterns:
                    if pattern.needle in line and counts.get(pattern.name, 0) < PATTERN_LINES_MAX:
                        counts[pattern.name] = counts.get(pattern.name, 0) + 1
                        matching_line = line.strip()
                        if matching_line.endswith(_TRACEBACK):
                            matching_line += " " + next(
                                (end.strip() for end in lines if not end.startswith((" ", "\t"))), ""
                            )
                        yield pattern, matching_line.strip()


def thinned(path: Path, start_ns: int) -> Iterator[dict[str, Any]]:
    """Yield the values of the ``node-samples`` events: one for each incarnation of each node, with a list for each
    figure.

    Checkers judge only the history, so it contains what the nodes used of the machine; the samples are thinned out,
    because a trend needs no more points. Times are relative to ``start_ns``, as in the history. A value that a sample
    lacks is None; a figure that all samples lack is left out.
    """
    if not path.exists():
        return
    with path.open(encoding="utf-8") as lines:
        rows = sorted(map(json.loads, lines), key=_incarnation)
    for (node, incarnation, pid), incarnation_rows in groupby(rows, _incarnation):
        samples = list(incarnation_rows)
        step = -(-len(samples) // SAMPLES_KEPT)
        kept = samples[::-1][::step][::-1]  # the newest sample is always kept
        value = {"node": node, "incarnation": incarnation, "pid": pid, "t": [row["t_ns"] - start_ns for row in kept]}
        yield value | {name: [row.get(name) for row in kept] for name in FIGURES if any(name in row for row in kept)}


def _incarnation(row: dict[str, Any]) -> tuple[str, int, int]:
    return str(row["node"]), int(row["incarnation"]), int(row["pid"])
