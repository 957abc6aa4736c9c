"""`lab bisect`: reads the failed run, carries out the runs that earlier calls have not, and renders the result."""

import contextlib
import os
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from checkers.safe_files import is_inside
from lab.batch.attempts import digest_with_files
from lab.batch.bisection.inference import Answer, Bisection
from lab.batch.bisection.release_runs import ReleaseRuns
from lab.batch.bisection.releases import plan_to_bisect, releases_to_try, with_release
from lab.batch.bisection.result_text import BisectionResult, render_json, render_text
from lab.batch.same_failure import Ending, failure_of
from lab.batch.suite import Execution, TableRuns
from lab.cli.console import RUNS
from lab.cli.options.consent import ask_for_consent
from lab.errors import ExitCode, PlanError, SetupError
from lab.interrupts import sigterm_as_interrupt
from lab.recording.rundir import RunDir
from lab.show import progress_display
from lab.stages.foreign_programs import render_foreign_programs
from lab.stages.results.run_folders import require_run
from lab.systems.fetching import fetch_missing, fetching
from lab.systems.registry import driver_of

FOLDER: Final = "releases"
"""Subfolder of the failed run for the runs of the search, so that `lab runs` does not list them."""
FILE: Final = "bisect.jsonl"


def run_bisection(
    folder: Path,
    *,
    good: str,
    releases: Sequence[str],
    bisection: Bisection,
    execution: Execution,
    within_s: float,
    out: Path | None,
    as_json: bool,
    yes: bool,
) -> tuple[ExitCode, str]:
    """Carry out `lab bisect`; return the exit code and the result as text. Raises PlanError and SetupError.

    This process stays outside of a user namespace, in which it could not download. Each run enters its own.
    """
    execution.refuse_shared_cores()
    run = _stored_run(folder)
    failure = failure_of(run)
    plan = plan_to_bisect(run)
    driver = driver_of(plan)
    out = out or _default_out(run)
    ask_for_consent(plan, yes=yes)
    # Another --good or --confidence keeps the runs. A rebuilt server of the user does not.
    batch = {"plan": digest_with_files(plan), "failure": failure, "builds": driver.build_checksums(plan)}
    with contextlib.closing(progress_display()) as show, sigterm_as_interrupt(), fetching(show):
        for sentence in render_foreign_programs(plan):
            show.line(sentence)
        versions = releases_to_try(plan, good, _split(releases))
        show.line(f"{len(versions)} releases from {versions[0]} to {versions[-1]}; the failure is {failure.text}")
        runs = TableRuns(out / FILE, batch, out, execution, show)
        search = ReleaseRuns(plan, failure, versions, bisection, runs, show, time.monotonic() + within_s)
        with runs:
            search.carry_out()
    tallies = search.tallies()
    conclusion = bisection.conclusion(tallies)
    newest = tallies[-1]
    if conclusion.answer is Answer.NOT_REPRODUCED and newest.cannot_run:
        raise SetupError(f"the run cannot be repeated on {newest.release}: {newest.skipped}")
    result = BisectionResult(
        driver.title(plan),
        failure,
        conclusion,
        tallies,
        are_named=bool(releases),
        is_cut_short=bisection.next_release(tallies) is not None,
        failed_report=_report(search, conclusion.candidates[-1] if conclusion.candidates else None, Ending.FAILS),
        passed_report=_report(search, conclusion.last_good, Ending.PASSES),
    )
    code = ExitCode.VALID if conclusion.first_failing and not result.is_cut_short else ExitCode.UNKNOWN
    return code, render_json(result) if as_json else render_text(result)


def fetch_releases(folder: Path, good: str, releases: Sequence[str]) -> None:
    """Download all releases that the search may need. It skips those that fail here. Raises PlanError, SetupError."""
    plan = plan_to_bisect(_stored_run(folder))
    for release in releases_to_try(plan, good, _split(releases)):
        with contextlib.suppress(SetupError):
            fetch_missing(with_release(plan, release))


def _stored_run(folder: Path) -> RunDir:
    """Resolve the link `latest`, which may change during the search."""
    return RunDir(require_run(str(folder), RUNS).path.resolve())


def _default_out(run: RunDir) -> Path:
    out = run.path / FOLDER
    if os.path.lexists(out) and not is_inside(out, run.path):
        raise PlanError(f"{out} leads out of the run's folder: remove this link, or name another folder with --out")
    return out


def _split(lists: Sequence[str]) -> list[str]:
    return [release for text in lists for release in text.split(",")]


def _report(search: ReleaseRuns, release: str | None, ending: Ending) -> str | None:
    """Return the report of a release's last run with this ending."""
    outcomes = [] if release is None else search.outcomes(release, ending)
    return outcomes[-1].report if outcomes else None
