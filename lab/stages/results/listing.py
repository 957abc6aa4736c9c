"""Lists all runs of a folder with their results, newest first. A cache in that folder makes later lists quick."""

import contextlib
import dataclasses
import os
import stat
from collections.abc import Iterable
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from checkers.results.result_warnings import Figure, marked
from checkers.safe_files import read_regular, replace_file
from lab.recording.rundir import RunDir
from lab.stages.results.formatting import recovery
from lab.stages.results.outcome import Outcome, down_part, read_outcome
from lab.stages.results.run_folders import RunFolder, is_running, run_folder, run_folders
from lab.stages.results.settings import changed_settings, read_tables, shipped_files

CACHE: Final = ".runs.json"
FORMAT: Final = 6
"""Version of the cache. Raise it when rows are computed in another way, so that old caches are ignored."""

JUDGED: Final = "judged"
INTERRUPTED: Final = "interrupted"
RUNNING: Final = "running"
NOT_JUDGED: Final = "not judged"
DAMAGED: Final = "damaged"

FileStamps = tuple[int, ...]
"""Modification times and sizes of the files that a row is computed from."""


class StoredRun(msgspec.Struct, frozen=True, kw_only=True):
    """One run as a row of a list.

    `state` is ``judged``, or the reason why there is no complete result: ``running``, ``interrupted`` (the run ended
    early), ``not judged`` or ``damaged``. Rows of a list have only the first reason of the outcome, and no figures of
    faults and checks.
    """

    name: str
    started: datetime
    plan: str
    changed: dict[str, str]
    state: str
    outcome: Outcome = Outcome()
    reported: bool = False
    down_part: str = ""  # what the longest outage has hit, unless that was the whole cluster

    @property
    def downtime_text(self) -> str:
        """The longest downtime, with an asterisk that `downtime_footnote` explains."""
        text = recovery(self.outcome.rto_s)
        return marked(text, Figure.DOWNTIME, self.outcome.remarks) if self.outcome.rto_s else text

    @property
    def word(self) -> str:
        """The verdict; the state if there is no complete result."""
        verdict = self.outcome.verdict
        return verdict if self.outcome.ran and (self.state == JUDGED or verdict == "invalid") else self.state

    @property
    def label(self) -> str:
        """The name of the run, followed by the user's test or programs, or by the name of its plan unless the run's
        name begins with it."""
        if self.outcome.subject:
            return f"{self.name} ({self.outcome.subject})"
        return self.name if self.name.startswith(f"{self.plan}/") else f"{self.name} (plan {self.plan})"

    def to_json(self, folder: Path) -> dict[str, Any]:
        """Return plain JSON values with the run's folder. A value that does not apply is None."""
        folder = folder.absolute()
        outcome = self.outcome
        return {
            "name": self.name,
            "started": msgspec.to_builtins(self.started),
            "plan": self.plan,
            "changed": self.changed,
            "state": self.state,
            "verdict": outcome.verdict if outcome.ran else None,
            "passed": outcome.passed if outcome.ran else None,
            "acknowledged": outcome.acknowledged,
            "lost": outcome.lost,
            "undecided": outcome.undecided,
            "rto_s": outcome.rto_s,
            "why": outcome.why[:1],
            "remarks": [warning.to_json() for warning in outcome.remarks],
            "seed": outcome.seed,
            "folder": str(folder),
            "report": str(RunDir(folder).report) if self.reported else None,
        }


class _Cache(msgspec.Struct):
    """Rows by the names of their runs, each with the stamps of its files.

    `shipped` has the times of the shipped plans.
    """

    format: int
    shipped: FileStamps
    rows: dict[str, tuple[FileStamps, StoredRun]]


def list_runs(runs: Path) -> list[StoredRun]:
    """Return every run in a folder of runs, newest first, also those with damaged files."""
    shipped = tuple(path.stat().st_mtime_ns for path in shipped_files())
    cached = _read_cache(runs / CACHE, shipped)
    stored_runs = []
    rows = {}
    is_changed = False
    for folder in run_folders(runs):
        stamps = _file_stamps(folder.path)
        cached_row = cached.get(folder.name)
        row = (
            cached_row[1] if cached_row is not None and cached_row[0] == stamps else _shorten(_read_row(folder, stamps))
        )
        stored_runs.append(row)
        if row.outcome.ran:  # the state of a run without verdict can change without a change of its files
            rows[row.name] = (stamps, row)
            is_changed = is_changed or cached_row is None or cached_row[1] is not row
    if is_changed or rows.keys() != cached.keys():
        with contextlib.suppress(OSError, ValueError):  # without a cache, the runs are read each time
            replace_file(runs / CACHE, msgspec.json.encode(_Cache(FORMAT, shipped, rows)))
    return stored_runs


def downtime_footnote(runs: Iterable[StoredRun]) -> str:
    """Return the line that explains the asterisks in a list of these runs; empty if it has none."""
    is_marked = any(run.downtime_text != recovery(run.outcome.rto_s) for run in runs)
    return "* The machine was disturbed, which may have prolonged this downtime." if is_marked else ""


def read_run(path: Path) -> StoredRun:
    """Read the run in a folder."""
    return _read_row(run_folder(path), _file_stamps(path))


def _shorten(run: StoredRun) -> StoredRun:
    outcome = dataclasses.replace(run.outcome, why=run.outcome.why[:1], advice=(), edits=(), faults=(), records=())
    return replace(run, outcome=outcome)


def _read_cache(path: Path, shipped: FileStamps) -> dict[str, tuple[FileStamps, StoredRun]]:
    try:
        cache = _DECODER.decode(read_regular(path, path.parent))
    except OSError, ValueError:
        return {}
    return cache.rows if (cache.format, cache.shipped) == (FORMAT, shipped) else {}


_DECODER: Final = msgspec.json.Decoder(_Cache)


def _file_stamps(path: Path) -> FileStamps:
    """Return the stamps of verdict, plan and report; zeros for a missing file."""
    folder = RunDir(path)
    stamps: list[int] = []
    for file in (folder.verdict, folder.plan, folder.report):
        try:
            status = os.stat(file)
        except OSError:
            stamps += (0, 0)
        else:
            stamps += (status.st_mtime_ns, status.st_size) if stat.S_ISREG(status.st_mode) else (0, 0)
    return tuple(stamps)


def _read_row(folder: RunFolder, stamps: FileStamps) -> StoredRun:
    """Compute the row of a run. A damaged file is reported, and the other files are still used."""
    judged = stamps[0] > 0
    planned = stamps[2] > 0
    reported = stamps[4] > 0
    tables: dict[str, Any] = {}
    try:
        tables = read_tables(RunDir(folder.path))
        settings = changed_settings(tables)
    except OSError, ValueError, RecursionError:
        settings = {"plan.toml": DAMAGED if planned else "missing"}
    name = tables.get("name")
    row = StoredRun(
        name=folder.name,
        started=folder.started,
        plan=name if isinstance(name, str) else folder.name.partition("/")[0],
        changed=settings,
        state=DAMAGED,
        outcome=Outcome(seed=tables.get("seed")),
        reported=reported,
    )
    if not judged:
        return replace(row, state=_state_without_verdict(folder.path))
    try:
        outcome = read_outcome(RunDir(folder.path).verdict)
        part = down_part(outcome.downtimes)
    except OSError, ValueError, LookupError, TypeError, RecursionError:
        return row
    return replace(row, state=INTERRUPTED if outcome.interrupted else JUDGED, outcome=outcome, down_part=part)


def _state_without_verdict(path: Path) -> str:
    folder = RunDir(path)
    if is_running(folder):
        return RUNNING
    return NOT_JUDGED if folder.history.exists() else INTERRUPTED
