"""One cell of a test matrix (a scenario in one configuration): what its runs show, and whether it needs another."""

import itertools
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from checkers.results.result_warnings import Figure, ResultWarning, WarningKind
from checkers.results.verdict import Validity
from checkers.text.escaping import clipped
from lab.batch.admission import Demand
from lab.batch.origin import Origin
from lab.plan.judge_table import LOST, VERDICTS
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.stages.results.expectation import State, is_mostly_valid, state_of
from lab.stages.results.formatting import count, recovery
from lab.stages.results.outcome import Outcome, down_part

VALID: Final = Validity.VALID.word
INVALID: Final = Validity.INVALID.word
LOSING_RUNS: Final = 3
MORE_RUNS: Final = 2
"""Additional runs of a cell whose result is still inconclusive."""
PARALLEL_RUNS: Final = ResultWarning(
    WarningKind.PARALLEL_RUNS,
    "Runs shared the machine, which can lengthen latencies and downtimes; --jobs 1 measures each alone.",
    (Figure.DOWNTIME, Figure.LATENCY),
)


@dataclass(frozen=True, slots=True)
class Cell:
    """A scenario (the row) in one configuration (the column), with its plan's seed and rate."""

    scenario: str
    text: str
    configuration: str
    expected: str | None
    """A value of judge.expect, in which `invalid` means a loss; None if the table is there to find the verdict out."""
    seed: int
    rate: int
    obstacle: str = ""
    """Why the cell cannot be tried. Such a cell gets no run."""
    more_runs: int = MORE_RUNS
    """Additional runs while the result is inconclusive."""
    fingerprint: str = ""
    """Identifies the plan where the key does not. Stored runs with another fingerprint are not runs of this cell."""
    demand: Demand = field(default_factory=Demand)
    """An estimate, which holds until a run of the same `cluster` has ended."""
    cluster: str = ""
    """Cells with the same name here use the machine alike. If it is empty, each of the cell's runs has its `demand`."""
    is_alone: bool = False
    """No other run goes on beside its runs, up to the end of the phase `alone_through`."""
    alone_through: Phase = Phase.RECOVERY

    @property
    def key(self) -> tuple[str, str]:
        """Scenario and configuration, which its runs also have."""
        return self.scenario, self.configuration

    @property
    def harm(self) -> str | None:
        """The finding for which a run must be invalid; None if the cell expects none."""
        if self.expected == INVALID:
            return LOST
        return None if self.expected in VERDICTS else self.expected

    def runs(self, repeat: int | None) -> int:
        """Return the number of runs: `repeat`, else one, or more where a loss is expected, since losses are random."""
        return repeat or (LOSING_RUNS if self.harm else 1)


def cell_of_plan(row: str, text: str, column: str, expect: str | None, plan: Plan) -> Cell:
    """Return a cell whose first run has the seed and the rate of a plan."""
    return Cell(row, text, column, expect, seed=plan.seed or 1, rate=plan.load.rate)


class CellRun(msgspec.Struct, frozen=True, kw_only=True):
    """One stored run of a cell. `rate` is the rate of sends in its plan."""

    scenario: str
    configuration: str
    seed: int
    rate: int
    outcome: Outcome
    fingerprint: str = ""
    had_company: bool = False  # other runs of the table went on on its machine before its load had ended
    cluster: str = ""  # that of its cell
    origin: Origin | None = None

    @property
    def key(self) -> tuple[str, str]:
        """Scenario and configuration of its cell."""
        return self.scenario, self.configuration

    @property
    def shown_outcome(self) -> Outcome:
        """The outcome for a table, with a warning if other runs may have changed its times."""
        if self.outcome.simulated or not (self.had_company and self.outcome.ran):
            return self.outcome
        return replace(self.outcome, remarks=(*self.outcome.remarks, PARALLEL_RUNS))


def expected_demand(cell: Cell, ended: Sequence[CellRun]) -> Demand:
    """Return what a run of a cell will need, judging by those of the table's runs that had its cluster."""
    return cell.demand.after([run.outcome.phases for run in ended if cell.cluster and run.cluster == cell.cluster])


def state(cell: Cell, runs: Sequence[CellRun]) -> State:
    """Return the result of a cell. Without its expected harm it stays open, since no number of runs excludes that."""
    if cell.obstacle:
        return State.NOT_TRIED
    return state_of([run.outcome for run in runs], cell.harm or cell.expected, harm_may_stay_away=True)


def _missing(outcome: Outcome) -> int:
    return (outcome.lost or 0) + (outcome.never_handled or 0)


def worst_run(runs: Sequence[CellRun]) -> CellRun:
    """Return the run that a cell shows, of one run or more.

    This is the invalid run that lost most, or else the one that lacks most of those that suggest a failure or whose
    plan allows a loss. Otherwise it is the valid one with the longest recovery, if at least half of the runs are valid,
    and else the last one that is not.
    """
    invalid = [run for run in runs if run.outcome.verdict == INVALID]
    if worse := invalid or [run for run in runs if run.outcome.suggests_failure or _missing(run.outcome)]:
        return max(worse, key=lambda run: (_missing(run.outcome), run.outcome.undecided or 0))
    if is_mostly_valid([run.outcome for run in runs]):
        return max((run for run in runs if run.outcome.verdict == VALID), key=lambda run: _longest_away(run.outcome))
    return next(run for run in reversed(runs) if run.outcome.verdict != VALID)


def _longest_away(outcome: Outcome) -> tuple[float, float]:
    """Return the longest downtime for sorting: the upper bound, which is infinite if the service did not come back,
    then the lower one."""
    lower, upper = outcome.rto_s or (0.0, 0.0)
    return float("inf") if upper is None else upper, lower


def next_run(
    cell: Cell, runs: Sequence[CellRun], repeat: int | None, running: Collection[int] = ()
) -> tuple[int, int] | None:
    """Return the seed and the rate of a cell's next run, or None if no run is due now.

    `running` are the seeds of runs that have not ended. If a loss is expected and did not happen, the next run has
    twice the load, so that a fault puts twice as many messages at risk.
    """
    if cell.obstacle:
        return None
    taken = {run.seed for run in runs} | set(running)
    seed = next(number for number in itertools.count(cell.seed) if number not in taken)
    planned = cell.runs(repeat)
    started = len(runs) + len(running)
    if started < planned:
        return seed, cell.rate
    lacks_verdict = state_of([run.outcome for run in runs], None).is_open
    if (
        running
        or started >= planned + cell.more_runs
        or not (state(cell, runs).is_open if cell.harm else lacks_verdict)
    ):
        return None
    if any(run.outcome.refusal and not run.outcome.ran for run in runs):  # the plan's mistake prevents every start
        return None
    double_rate = cell.harm and any(run.outcome.verdict == VALID for run in runs)
    return seed, runs[-1].rate * 2 if double_rate else cell.rate


def render_outcome(outcome: Outcome) -> str:
    """Render the outcome of one run for the line that reports its end."""
    if not outcome.ran:
        last_line = outcome.reason.strip().rpartition("\n")[2]
        return f"{outcome.verdict}: {clipped(last_line)}"
    if outcome.lost:
        return f"lost {count(outcome.lost)} of {count(outcome.acknowledged)}"
    if outcome.verdict == VALID:
        extent = " (partial)" if down_part(outcome.downtimes) else ""
        return f"valid, down {recovery(outcome.rto_s)}{extent}" if outcome.rto_s else "valid"
    return outcome.verdict
