"""`lab ci`: runs plans as tests of a CI pipeline. A plan with an unexpected or unknown verdict fails."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TextIO

from checkers.document.blocks import (
    Block,
    Section,
    Table,
)
from checkers.document.markdown import to_markdown
from checkers.safe_files import WriteError, is_inside, read_regular, replace_file
from checkers.text.escaping import visible, visible_line
from lab.batch.junit import JUNIT, Case, render_junit
from lab.batch.repeated_runs import render_rate, run_series
from lab.errors import ExitCode, PlanError, SetupError, deferred_write_error
from lab.plan.plan import Plan
from lab.plan.small_tables import expectation_text, expected_verdict
from lab.show import Show
from lab.stages.results.expectation import State, exit_code_of, is_expected, is_undecided, state_of, unmet_text
from lab.stages.results.footnotes import Footnotes, cause_items, footnotes_of
from lab.stages.results.last_screen import render_summary
from lab.stages.results.outcome import Outcome

SUMMARY: Final = "summary.md"
NOT_YET: Final = Outcome(why=("lab ci ended before this plan ran",))


@dataclass(frozen=True, slots=True)
class Result:
    """The outcomes of all runs of one plan."""

    plan: Plan
    file: str  # as the user named it
    outcomes: Sequence[Outcome]
    seconds: float

    @property
    def expected(self) -> str:
        """The verdict or the finding that the plan expects."""
        return self.plan.judge.expect or "valid"

    @property
    def state(self) -> State:
        """The result of all its runs."""
        return state_of(self.outcomes, self.expected)

    @property
    def passed(self) -> bool:
        """Whether the runs have ended as expected."""
        return self.state is State.EXPECTED

    @property
    def unexpected(self) -> list[Outcome]:
        """The runs because of which the plan has not passed, the invalid ones first."""
        if self.passed:
            return []
        runs = [one for one in self.outcomes if one.verdict == "unknown" or not is_expected(one, self.expected)]
        return sorted(runs, key=lambda run: (run.verdict != "invalid", is_undecided(run, self.expected)))

    @property
    def shown(self) -> Outcome:
        """The run whose report is kept: the last expected one if the plan has passed, else the first unexpected one."""
        if self.passed:
            return next(outcome for outcome in reversed(self.outcomes) if is_expected(outcome, self.expected))
        return next((outcome for outcome in self.unexpected if outcome.ran), self.outcomes[-1])

    @property
    def report(self) -> str | None:
        """The path of the kept report, relative to the folder of the summary; None if there is none."""
        has_report = self.shown.report is not None and self.shown.folder is not None
        return f"reports/{self.plan.name}.html" if has_report else None

    @property
    def why(self) -> str:
        """A sentence on the first unexpected verdict, empty if there is none.

        It has the rate if there were several runs.
        """
        if self.passed:
            return ""
        unexpected = self.unexpected[0]
        verdict_text = render_rate(self.outcomes) if len(self.outcomes) > 1 else unexpected.verdict
        expected = expectation_text(self.expected) + unmet_text(unexpected, self.expected)
        return visible(f"{verdict_text}, expected {expected}: {unexpected.reason}")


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
    results = [Result(plan, str(file), (NOT_YET,), 0.0) for file, plan in plans]
    _write(results, to)  # replaces the files of an earlier pipeline, in case this one is stopped
    try:
        for number, (file, plan) in enumerate(plans):
            show.line(f"{plan.name}: {times} run{'s' if times > 1 else ''}")
            began = time.monotonic()
            result = Result(plan, str(file), run_series(plan, times, out, show), time.monotonic() - began)
            results[number] = result
            with deferred_write_error():
                _keep_reports(result, to)
            if env.get("GITHUB_ACTIONS") == "true" and not result.passed:
                stdout.write(annotation(result) + "\n")
            with deferred_write_error():
                _write(results, to)
    finally:
        if page := env.get("GITHUB_STEP_SUMMARY"):
            with deferred_write_error():
                _append_to_job_summary(Path(page), summary(results))
    files = f"{to / JUNIT}, {to / SUMMARY}, {to / 'reports'}"
    table = _render_results(results).splitlines()
    return exit_code_of(result.state for result in results), render_summary(table, _footnotes(results), [files])


def _append_to_job_summary(page: Path, text: str) -> None:
    """Add text to the file that GitHub shows for a job, which other programs write, too. Raises WriteError."""
    try:
        with page.open("a", encoding="utf-8") as appended:
            appended.write(text)
    except OSError as error:
        raise WriteError(error.errno, error.strerror, str(page)) from None


def _write(results: Sequence[Result], to: Path) -> None:
    replace_file(to / JUNIT, junit(results, to))
    replace_file(to / SUMMARY, summary(results).encode())


def junit(results: Sequence[Result], folder: Path = Path()) -> bytes:
    """Render JUnit XML with a test case for each plan. `folder` is that of the results.

    A wrong verdict is a failure, an unknown or missing one an error.
    """
    return render_junit([_case_of(result, folder) for result in results])


def _case_of(result: Result, folder: Path) -> Case:
    footnotes = _footnotes([result])
    if not result.passed:  # its details have the causes
        footnotes = Footnotes(remarks=footnotes.remarks)
    return Case(
        class_name="brokerlab.simulated" if result.plan.simulated else "brokerlab",
        name=result.plan.name,
        state=result.state,
        message=result.why,
        details=_render_details(result),
        file=result.file,
        seconds=result.seconds,
        output="\n".join(footnotes.lines()),
        attachment=folder / result.report if result.report else None,
    )


def annotation(result: Result) -> str:
    """Render a workflow command of GitHub Actions that annotates the plan's file."""

    def escaped(text: str, special_characters: str = "") -> str:
        for character in f"%\r\n{special_characters}":
            text = text.replace(character, f"%{ord(character):02X}")
        return text

    title = escaped(f"brokerlab: {result.plan.name}", ":,")
    return f"::error file={escaped(result.file, ':,')},title={title}::{escaped(result.why)}"


def summary(results: Sequence[Result]) -> str:
    """Render all results as Markdown for the summary of a CI job: a table with its footnotes, and cause, advice and
    report of each plan that failed."""
    failed = [result for result in results if not result.passed and result.shown.ran]
    blocks: list[Block] = [
        Table.of(("", "plan", "runs", "expected", "description"), map(_cells, results)),
        _footnotes(results).block(),
        *(Section(result.plan.name, [cause_items(result.shown, result.report)]) for result in failed),
    ]
    title = f"brokerlab: {sum(result.passed for result in results)} of {len(results)} plans as expected"
    return to_markdown([Section(title, blocks)], level=3) + "\n\n"


def _footnotes(results: Sequence[Result]) -> Footnotes:
    return footnotes_of((result.plan.name, outcome) for result in results for outcome in result.outcomes)


def _cells(result: Result) -> list[str]:
    return [
        "✅" if result.passed else "❌",
        result.plan.name,
        render_rate(result.outcomes),
        expectation_text(result.expected),
        result.why or result.plan.text,
    ]


def _render_details(result: Result) -> str:
    """Render the outcome of every run with reasons and advice, as the text of a failed test case."""
    lines = [result.why, *([f"report: {result.report}"] if result.report else [])]
    for number, outcome in enumerate(result.outcomes, 1):
        lines.append(f"run {number}: {outcome.verdict} {outcome.folder or outcome.reason}")
        if outcome.ran and not is_expected(outcome, result.expected):
            lines += [f"  {sentence}" for sentence in (*outcome.why, *outcome.edits, *outcome.advice)]
    return "\n".join(lines)


def _keep_reports(result: Result, to: Path) -> None:
    """Copy the report of the run that is shown into the reports folder."""
    outcome = result.shown
    if outcome.report is not None and outcome.folder is not None:
        report = read_regular(Path(outcome.report), Path(outcome.folder))
        replace_file(to / "reports" / f"{result.plan.name}.html", report, to)


def _render_results(results: Sequence[Result]) -> str:
    """Render a line for each plan.

    A line break within users' text could start a workflow command such as `::error::`.
    """
    return "\n".join(
        visible_line(
            f"{'passed' if result.passed else 'FAILED'}  {result.plan.name}: "
            f"{result.why or render_rate(result.outcomes)}{_defect_warning(result)}"
        )
        for result in results
    )


def _defect_warning(result: Result) -> str:
    """Return a warning for a plan that has passed because it expects a known defect; otherwise nothing."""
    if not (result.passed and expected_verdict(result.expected) == "invalid" and result.shown.known_losses):
        return ""
    return f", as expected: the server has {', '.join(result.shown.known_losses)}; `lab defects` fails for that"
