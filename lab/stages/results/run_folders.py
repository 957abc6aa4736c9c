"""Lists the runs in a folder of runs, and finds a run by its name or path."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.hosts.manifest import owner_of
from lab.recording.rundir import LATEST, SEARCH, UP, RunDir
lazy from lab.plan.synonyms import did_you_mean, meant_word

PREVIOUS: Final = "previous"
ASSESSMENT_RUNS: Final = "assessment.jsonl"
"""A folder with this file is that of an assessment, whose runs have folders of their own."""
RELATIVE_NAMES: Final = (LATEST, PREVIOUS)
_STAMP: Final = re.compile(r"(\d{8}T\d{6})Z(?:-(\d+))?")
_LONG_AGO: Final = datetime(1970, 1, 1, tzinfo=UTC)


@dataclass(frozen=True, slots=True)
class RunFolder:
    """The folder of a run. `name` is its path below the folder of runs.

    `turn` distinguishes runs of the same plan that started in the same second.
    """

    name: str
    path: Path
    started: datetime
    turn: int = 0


def run_folders(runs: Path) -> list[RunFolder]:
    """Return all runs in a folder, newest first.

    These are the folders ``PLAN/START`` that `lab run` creates, and runs directly in the folder. Clusters of `lab up`
    do not count, and unreadable folders are skipped.
    """
    found_runs = []
    for folder in _folders(runs):
        if holds_run(folder):
            found_runs.append(_run_folder(runs, folder))
            continue
        found_runs += (
            _run_folder(runs, subfolder) for subfolder in _folders(folder) if _is_run(subfolder, folder.name)
        )
    return sorted(found_runs, key=lambda run: (run.started, run.turn, run.name), reverse=True)


def run_folder(path: Path) -> RunFolder:
    """Return the run in `path`.

    Its name includes the plan's folder only if the run's folder is named as the lab does.
    """
    path = path.resolve()
    return _run_folder(path.parent.parent if _STAMP.fullmatch(path.name) else path.parent, path)


def folders_without_run(runs: Path) -> list[str]:
    """Return folders among the runs that contain no run, so that users do not miss results there."""
    folders = []
    for folder in _folders(runs):
        if folder.name in (UP, SEARCH) or holds_run(folder) or os.path.isfile(folder / ASSESSMENT_RUNS):
            continue
        subfolders = list(_folders(folder))
        without_run = [subfolder for subfolder in subfolders if not _is_run(subfolder, folder.name)]
        folders += [folder] if len(without_run) == len(subfolders) else without_run
    return sorted(path.relative_to(runs).as_posix() for path in folders)


def find_run(name: str, runs: Path) -> Path | None:
    """Return the folder of the run with a name, or None.

    A name is one that `lab runs` prints, its last part, the name of a plan (for its newest run), ``latest`` or
    ``previous``. It may also be given as a path below the folder of runs.
    """
    all_runs = run_folders(runs)
    if name in RELATIVE_NAMES:
        index = RELATIVE_NAMES.index(name)
        return all_runs[index].path if index < len(all_runs) else None
    path = Path(os.path.abspath(name))
    is_below = path.is_relative_to(runs.absolute()) and path != runs.absolute()
    word = path.relative_to(runs.absolute()).as_posix() if is_below else name.strip("/")
    matching = (run.path for run in all_runs if word in (run.name, run.path.name, run.name.partition("/")[0]))
    return next(matching, None)


def require_run(name: str, runs: Path) -> RunDir:
    """Return the run with this name or path. Raises PlanError with the nearest name if there is none."""
    path = folder_of_file(Path(name))
    if holds_run(path):
        return RunDir(path)
    if (run_path := find_run(name, runs)) is not None:
        return RunDir(run_path)
    if path.is_dir():
        raise PlanError(f"{path} is not a run: it has neither plan nor history nor verdict")
    names = {run_name for run in run_folders(runs) for run_name in (run.name, run.name.partition("/")[0])}
    if not names and any(RunDir(cluster).socket.exists() for cluster in _folders(runs / UP)):
        raise PlanError(f"no run in {runs} has ended yet; after `lab up --load`, `lab down` judges the cluster")
    if not names:
        raise PlanError(f"there are no runs in {runs}; `lab run demo` creates one")
    if name == PREVIOUS:
        raise PlanError(f"there is only one run in {runs}")
    raise PlanError(f"no run is called {name}{did_you_mean(meant_word(name, names))}; `lab runs` lists them")


def _run_folder(runs: Path, path: Path) -> RunFolder:
    stamp = _STAMP.fullmatch(path.name)
    name = path.relative_to(runs).as_posix()
    if stamp is not None:
        try:
            started = datetime.strptime(stamp[1], "%Y%m%dT%H%M%S").replace(tzinfo=UTC)
            return RunFolder(name, path, started, int(stamp[2] or 0))
        except ValueError:  # the digits are not a date
            pass
    return RunFolder(name, path, _modification_time(path))


def _modification_time(path: Path) -> datetime:
    """Return the start of a renamed or copied run, which is the modification time of its plan."""
    for file in (path / "plan.toml", path):
        try:
            return datetime.fromtimestamp(file.stat().st_mtime, UTC)
        except OSError, ValueError, OverflowError:
            continue
    return _LONG_AGO


def _folders(path: Path) -> Iterator[Path]:
    try:
        with os.scandir(path) as entries:
            names = [
                entry.name
                for entry in entries
                if entry.is_dir(follow_symlinks=False) and not entry.name.startswith(".")
            ]
    except OSError:
        return
    yield from (path / name for name in names)


def holds_run(path: Path) -> bool:
    """Whether a folder contains a plan, a verdict or a history."""
    folder = RunDir(path)
    return any(os.path.isfile(file) for file in (folder.plan, folder.verdict, folder.history))


def folder_of_file(path: Path) -> Path:
    """Return the run's folder for the path of its report or verdict, which users copy; any other path unchanged."""
    folder = RunDir(path.parent)
    return path.parent if path in (folder.report, folder.verdict) and path.is_file() else path


def is_running(folder: RunDir) -> bool:
    """Return whether the process of a run, or of a cluster in the background, is still alive."""
    owner = owner_of(folder.manifest)
    return owner is not None and owner.alive()


def _is_run(path: Path, plan: str) -> bool:
    folder = RunDir(path)
    if plan == UP:
        has_ended_with_programs = any(folder.programs.glob("*")) and not is_running(folder)  # a killed `lab try`, too
        return os.path.isfile(folder.history) or os.path.isfile(folder.verdict) or has_ended_with_programs
    return _STAMP.fullmatch(path.name) is not None or holds_run(path)
