"""Carries out the test runs of `lab bisect` on one release after another, and classifies how each has ended."""

import itertools
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from checkers.checks.soundness.faults_proven import NOT_AGED, SKIPPED_FAULT
from checkers.declarations.check_names import CheckCode
from checkers.results.verdict import Severity
from checkers.text.escaping import clipped
from checkers.text.formatting import many
from lab.batch.bisection.inference import Bisection, Tally
from lab.batch.bisection.releases import with_release
from lab.batch.bisection.result_text import render_state
from lab.batch.same_failure import Ending, Failure
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell, CellRun
from lab.errors import PlanError, SetupError
from lab.plan.plan import Plan
from lab.show import Show
from lab.stages.checking.checked_plan import refuse_mistakes
from lab.stages.results.outcome import Outcome
from lab.systems.fetching import fetch_missing

REFUSALS: Final = 2
"""A release is skipped after so many runs in a row that did not start."""
UNDECIDED: Final = 4
"""Likewise after so many runs in a row that neither failed in the same way nor passed."""


def ending_of(outcome: Outcome, failure: Failure) -> Ending:
    """Classify a run more strictly than `Failure.ending`, since a pass clears a release. No run passes that is unknown,
    or would be so without another violation, or that lacks messages which the release's claims excuse, or that has
    left out a part of its plan."""
    ending = failure.ending(outcome)
    is_unknown = outcome.verdict == "unknown" or outcome.undecided_checks or outcome.interrupted
    lacks_messages = outcome.lost or outcome.undecided or outcome.never_handled
    proves_nothing = is_unknown or lacks_messages or omission_of(outcome)
    return Ending.OTHERWISE if ending is Ending.PASSES and proves_nothing else ending


def omission_of(outcome: Outcome) -> str:
    """Return what `nemesis.skip_missed` has excused in a run; empty if nothing. Another release may never log the line
    for which a fault waits."""
    counts = outcome.check(CheckCode.FAULTS_PROVEN).counts
    if skipped := counts.get(f"{SKIPPED_FAULT} ({Severity.NOTE.value})"):
        return f"it has skipped {many(skipped, 'fault')}"
    return "its stores have not aged" if counts.get(f"{NOT_AGED} ({Severity.NOTE.value})") else ""


class ReleaseRuns:
    """Runs a plan on the releases that the `bisection` asks for. All its state follows from the stored `runs`.

    No run starts after the `deadline`, a time of `time.monotonic`.
    """

    def __init__(
        self,
        plan: Plan,
        failure: Failure,
        releases: Sequence[str],
        bisection: Bisection,
        runs: TableRuns,
        show: Show,
        deadline: float = float("inf"),
    ) -> None:
        self._plan = plan
        self._failure = failure
        self._releases = releases
        self._bisection = bisection
        self._runs = runs
        self._show = show
        self._deadline = deadline
        self._running: Sequence[Cell] = ()
        self._obstacles: dict[str, str] = {}  # why a release cannot run, where that shows without a start
        self._shown_state = ""

    def carry_out(self) -> None:
        """Carry out runs until no further one is of use. A release is downloaded when it gets its first run."""
        self._runs.carry_out(self, self._plan_of, describe=self._described)

    def tallies(self) -> list[Tally]:
        """Return the runs so far for each release, the oldest first."""
        return [self._tally(release) for release in self._releases]

    def outcomes(self, release: str, ending: Ending) -> list[Outcome]:
        """Return the runs of a release that have ended in one way."""
        outcomes = (run.outcome for run in self._runs_of(release) if run.outcome.ran)
        return [outcome for outcome in outcomes if ending_of(outcome, self._failure) is ending]

    def cells(self) -> Sequence[Cell]:
        """See `Agenda`. There is one for each free slot, at most."""
        tallies = self.tallies()
        if (state := render_state(self._bisection.conclusion(tallies))) not in ("", self._shown_state):
            self._show.line(state)
            self._shown_state = state
        cells = [cell for cell in self._running if not self._runs.of(cell)]
        while time.monotonic() < self._deadline:
            release = self._bisection.next_release(tallies, [cell.scenario for cell in cells])
            if release is None or len(cells) >= self._runs.jobs:
                break
            cells.append(self._new_cell(release, cells))
        return cells

    def note_running(self, running: Sequence[Cell]) -> None:
        """See `Agenda`."""
        self._running = running

    def _new_cell(self, release: str, others: Sequence[Cell]) -> Cell:
        """The seed of a cell only names its files; every run has the seed of the plan."""
        taken = {run.seed for run in self._runs_of(release)}
        taken |= {cell.seed for cell in others if cell.scenario == release}
        number = next(number for number in itertools.count(1) if number not in taken)
        return Cell(release, release, f"run {number}", None, seed=number, rate=self._plan.load.rate, more_runs=0)

    def _plan_of(self, cell: Cell, seed: int, rate: int) -> Plan:
        """Return the plan of a run, after the download of its release. Raises PlanError if that cannot run."""
        plan = with_release(self._plan, cell.scenario)
        try:
            refuse_mistakes(plan)
            fetch_missing(plan)
        except (PlanError, SetupError) as error:
            self._obstacles[cell.scenario] = str(error)
            raise PlanError(str(error)) from None
        return plan

    def _runs_of(self, release: str) -> list[CellRun]:
        return [run for run in self._runs.ended if run.scenario == release]

    def _tally(self, release: str) -> Tally:
        """Only the runs of this call lead to a skip. The next call tries again, perhaps on a quieter machine."""
        counts = {ending: len(self.outcomes(release, ending)) for ending in Ending}
        tally = Tally(release, counts[Ending.FAILS], counts[Ending.PASSES], counts[Ending.OTHERWISE])
        outcomes = [run.outcome for run in self._runs_of(release) if not self._runs.is_earlier(run)]
        is_refused = len(outcomes) >= REFUSALS and not any(outcome.ran for outcome in outcomes[-REFUSALS:])
        if is_refused or release in self._obstacles:
            reason = _first_line(self._obstacles.get(release) or outcomes[-1].reason)
            return replace(tally, skipped=reason, cannot_run=not (tally.decided or tally.undecided))
        if [ending_of(outcome, self._failure) for outcome in outcomes[-UNDECIDED:]] == [Ending.OTHERWISE] * UNDECIDED:
            last = _verdict_text(outcomes[-1])
            return replace(tally, skipped=f"{UNDECIDED} runs in a row did not decide; the last was {last}")
        return tally

    def _described(self, cell: Cell, outcome: Outcome) -> str:
        ending = ending_of(outcome, self._failure)
        text = f"does not count, since it was {_verdict_text(outcome)}" if ending is Ending.OTHERWISE else ending.value
        return f"{cell.scenario} {cell.configuration}: {text}"


def _verdict_text(outcome: Outcome) -> str:
    if outcome.verdict == "valid" and (omission := omission_of(outcome)):
        return f"valid, but {omission}"
    return f"{outcome.verdict}: {_first_line(outcome.reason)}"


def _first_line(text: str) -> str:
    return clipped(text.partition("\n")[0])
