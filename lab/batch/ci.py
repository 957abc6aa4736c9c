"""`lab ci`: runs plans as tests of a CI pipeline. A plan with an unexpected or unknown verdict fails."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, TextIO

from checkers.document.blocks import Link
from checkers.safe_files import WriteError, is_inside, read_regular, replace_file
from lab.batch.repeated_runs import run_series
from lab.batch.table.documents import render_markdown, render_screen
from lab.batch.table.figures import Run
from lab.batch.table.junit import JUNIT, failure_text, render_junit
from lab.batch.table.result import BatchResult, CellResult
from lab.errors import ExitCode, PlanError, SetupError, deferred_write_error
from lab.plan.judge_table import expected_verdict
from lab.plan.plan import Plan
from lab.show import Show
from lab.stages.results.expectation import state_of
from lab.stages.results.outcome import Outcome

SUMMARY: Final = "summary.md"


def run_ci(
    plans: Sequence[tuple[Path, Plan]],
    times: int,
    out: Path,
    to: Path,
    show: Show,
    stdout: TextIO,
    env: Mapping[str, str],
) -> tuple[ExitCode, str]:
    """Carry out all plans, each given with its file, and write JUnit XML, a summary and the reports into `to`.

    Returns the exit code and the text for stdout. Raises PlanError before any run if two plans have one name.
    """
    names = [plan.name for _, plan in plans]
    if twice := next((name for name in names if names.count(name) > 1), None):
        raise PlanError(f"two plans are called {twice}: give each a name of its own, by which its results are found")
    try:
        (to / "reports").mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise SetupError(f"cannot make {to}/reports: {error.strerror}") from None
    if not is_inside(to / "reports", to):
        raise SetupError(f"{to}/reports leads out of {to}: remove this link, or choose another folder with --to")
    for name in names:
        (to / "reports" / f"{name}.html").unlink(missing_ok=True)
    cells = [plan_result(plan, ()) for _, plan in plans]
    about = {
        plan.name: {"classname": "brokerlab" + ".simulated" * plan.simulated, "file": str(file), "time": "0.0"}
        for file, plan in plans
    }

    def write() -> None:
        replace_file(to / JUNIT, render_junit(pipeline_result(cells), "brokerlab", about))
        replace_file(to / SUMMARY, render_markdown(pipeline_result(cells), to).encode())

    write()  # replaces the files of an earlier pipeline, in case this one is stopped
    try:
        for number, (file, plan) in enumerate(plans):
            show.line(f"{plan.name}: {times} run{'s' if times > 1 else ''}")
            began = time.monotonic()
            cell = cells[number] = plan_result(plan, run_series(plan, times, out, show))
            about[plan.name]["time"] = f"{time.monotonic() - began:.1f}"
            with deferred_write_error():
                cells[number] = _with_kept_report(cell, to)
            if env.get("GITHUB_ACTIONS") == "true" and not cell.is_settled:
                stdout.write(annotation(cell, str(file)) + "\n")
            with deferred_write_error():
                write()
    finally:
        if page := env.get("GITHUB_STEP_SUMMARY"):
            with deferred_write_error():
                _append_to_job_summary(Path(page), render_markdown(pipeline_result(cells), to))
    result = pipeline_result(cells)
    return result.exit_code, f"{render_screen(result, to / SUMMARY)}\nJUnit: {to / JUNIT}"


def plan_result(plan: Plan, outcomes: Sequence[Outcome]) -> CellResult:
    """Return the runs of a plan with the verdict or the finding that it expects."""
    expected = plan.judge.expect or "valid"
    runs = [Run(outcome.seed, outcome) for outcome in outcomes]
    return CellResult(row=plan.name, text=plan.text, runs=runs, expected=expected, state=state_of(outcomes, expected))


def pipeline_result(cells: Sequence[CellResult]) -> BatchResult:
    """Return the result of all plans. It warns of each that has passed because it expects a known defect."""
    defects = [
        f"{cell.row} is as expected: the server has {', '.join(known)}; `lab defects` fails for that."
        for cell in cells
        if cell.is_settled and expected_verdict(cell.expected) == "invalid"
        if (known := cell.worst.outcome.known_losses)
    ]
    return BatchResult("brokerlab: results of the plans", cells, "plan", limits=defects)


def _with_kept_report(cell: CellResult, to: Path) -> CellResult:
    """Copy the report of a plan's worst run into the folder of the results, and return the cell that names it."""
    outcome, kept = cell.worst.outcome, f"reports/{cell.row}.html"
    if outcome.report is None or outcome.folder is None:
        return cell
    replace_file(to / kept, read_regular(Path(outcome.report), Path(outcome.folder)), to)
    return replace(cell, report=str(to / kept), facts={"report": Link(kept, kept)})


def _append_to_job_summary(page: Path, text: str) -> None:
    """Add text to the file that GitHub shows for a job, which other programs write, too. Raises WriteError."""
    try:
        with page.open("a", encoding="utf-8") as appended:
            appended.write(text)
    except OSError as error:
        raise WriteError(error.errno, error.strerror, str(page)) from None


def annotation(cell: CellResult, file: str) -> str:
    """Render a workflow command of GitHub Actions that annotates the plan's file."""

    def escaped(text: str, special_characters: str = "") -> str:
        for character in f"%\r\n{special_characters}":
            text = text.replace(character, f"%{ord(character):02X}")
        return text

    title = escaped(f"brokerlab: {cell.row}", ":,")
    return f"::error file={escaped(file, ':,')},title={title}::{escaped(failure_text(cell))}"
