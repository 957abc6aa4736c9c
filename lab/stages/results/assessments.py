"""Finds the stored results of `lab assess` in a folder of runs, with their verdicts and their runs."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec

from checkers.safe_files import read_regular
from lab.stages.results.listing import StoredRun
from lab.stages.results.run_folders import ASSESSMENT_RUNS, run_folders

PAGE: Final = "assessment.html"
HEADLINE: Final = ".headline.json"


class Headline(msgspec.Struct, frozen=True):
    """What a list shows of an assessment. It is stored beside the page."""

    verdict: str
    text: str


@dataclass(frozen=True, slots=True)
class StoredAssessment:
    """The folder of an assessment. `runs` has the names of its runs, as `lab runs` prints them."""

    folder: Path
    changed: datetime
    headline: Headline | None  # None if it has not ended, or is from an earlier release
    runs: frozenset[str]


class _Outcome(msgspec.Struct):
    report: str | None = None


class _Line(msgspec.Struct):
    outcome: _Outcome | None = None


def stored_assessments(runs: Path) -> list[StoredAssessment]:
    """Return the assessments in a folder of runs, the newest first. Unreadable ones are skipped."""
    found = []
    for file in runs.glob(f"*/{ASSESSMENT_RUNS}"):
        if os.path.islink(file.parent):  # to the newest one of a cluster
            continue
        with contextlib.suppress(OSError, ValueError, OverflowError):
            changed_s = max(file.stat().st_mtime, _changed_s(file.with_name(PAGE)))
            names = frozenset(_run_names(read_regular(file, runs)))
            found.append(StoredAssessment(file.parent, datetime.fromtimestamp(changed_s, UTC), _headline(file), names))
    return sorted(found, key=lambda assessment: assessment.changed, reverse=True)


def runs_to_list(
    runs: Sequence[StoredRun], assessments: Sequence[StoredAssessment], *, with_all: bool
) -> list[StoredRun]:
    """Return the runs that belong to no assessment, and `with_all` the others, too. Those have the name of their
    assessment in place of their changed settings, which would be all of the user's."""
    owners = {name: assessment.folder.name for assessment in assessments for name in assessment.runs}
    return [
        msgspec.structs.replace(run, changed={"assessment": owners[run.name]}) if run.name in owners else run
        for run in runs
        if with_all or run.name not in owners
    ]


def assessment_page(name: str | None, runs: Path) -> Path | None:
    """Return the page of the assessment with this name or path; None if there is no such assessment. Without a name,
    it is the newest one, unless a run that does not belong to it has begun since."""
    if name is None:
        newest = next(iter(stored_assessments(runs)), None)
        others = (run for run in run_folders(runs) if newest and run.name not in newest.runs)
        is_last = newest and all(run.started <= newest.changed for run in others)
        return newest.folder / PAGE if newest and is_last and os.path.isfile(newest.folder / PAGE) else None
    path = Path(name)
    folders = (path.parent,) if path.name == PAGE else (path, runs / path)
    has_assessment = (any(os.path.isfile(folder / file) for file in (PAGE, ASSESSMENT_RUNS)) for folder in folders)
    return next((folder / PAGE for folder, is_found in zip(folders, has_assessment, strict=True) if is_found), None)


def _run_names(lines: bytes) -> Iterator[str]:
    decoder = msgspec.json.Decoder(_Line)
    for line in lines.splitlines():
        with contextlib.suppress(ValueError, RecursionError):  # the last line may be incomplete
            if (outcome := decoder.decode(line).outcome) and outcome.report:
                yield "/".join(Path(outcome.report).parts[-3:-1])


def _headline(runs_file: Path) -> Headline | None:
    """A headline that is older than the runs is that of an earlier call."""
    file = runs_file.with_name(HEADLINE)
    if _changed_s(file) < runs_file.stat().st_mtime:
        return None
    try:
        return msgspec.json.decode(read_regular(file, file.parent), type=Headline)
    except OSError, ValueError, RecursionError:
        return None


def _changed_s(file: Path) -> float:
    try:
        return file.stat().st_mtime
    except OSError:
        return 0.0
