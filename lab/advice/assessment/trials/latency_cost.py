"""Measures how much send latency the settings that `lab assess` recommends cost.

An estimate comes from the sends before the fault in the failure scenarios. A more exact figure comes from short runs
without faults, in turns with and without these settings.
"""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from checkers.results.figure_names import UNDISTURBED_SEND
from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.stages.results.outcome import LATENCY, Outcome
from lab.stages.results.spread import (
    ENOUGH_RUNS,
    SEND_FIGURES,
    Difference,
    Spread,
    has_latency,
    milliseconds,
    send_differences,
)

LIMITS: Final = "The servers had just started. Warm servers, your disks and your network give other figures."
ROUGH: Final = "Parallel runs slow each other down, which may hide a cost; --thorough measures it in runs of its own. "
TURNS: Final = (False, True, True, False) * (ENOUGH_RUNS // 2)
"""For each run, whether it has the advice. In this order a machine that gets steadily slower affects both alike."""
CALM_SENDS: Final = "calm sends"
"""Under this key an examined outcome has the result of `latency_before_faults`."""
ENOUGH_SENDS: Final = 20


@dataclass(frozen=True, slots=True)
class LatencyCost:
    """The time to acknowledge a send, first with the user's settings and second with the advice."""

    differences: tuple[Difference, ...]  # the median first
    machine: str = "this machine"

    @property
    def summary(self) -> str:
        """The cost in latency as a clause: a figure that got slower, else one that got faster, else why none is
        given."""
        median = self.differences[0]
        if median.finding == "too few runs" and median.is_rough and median.first.values and median.second.values:
            return "the runs were too few to tell the cost in latency from the noise; --thorough measures it"
        if median.finding == "too few runs":
            return "the cost in latency could not be measured"
        changed = [figure for figure in self.differences if figure.finding in ("slower", "faster")]
        if not changed:
            return f"the cost in latency is within the noise of {self.machine}"
        shown = next((figure for figure in changed if figure.finding == "slower"), changed[0])
        before = milliseconds(shown.first.median)
        after = milliseconds(shown.second.median)
        return f"on {self.machine} a send takes {after} ms instead of {before} ms ({shown.label})"

    @property
    def method(self) -> str:
        """Sentences that say how the figures were measured, and how far they hold."""
        median = self.differences[0]
        noise = ROUGH if median.is_rough else ""
        runs = "before the faults of the events' runs" if median.is_rough else "in alternating runs without faults"
        return (
            f"Measured on {self.machine} {runs}, {len(median.first.values)} without the "
            f"advice and {len(median.second.values)} with it; the lowest and the highest run are in brackets. Where "
            f"these ranges overlap, the difference is within the noise. {noise}{LIMITS}"
        )

    def to_json(self) -> dict[str, Any]:
        """Return the cost as plain JSON values."""
        return {
            "machine": self.machine,
            "text": self.summary,
            "sends": [figure.to_json() for figure in self.differences],
        }


def latency_before_faults(verdict: Mapping[str, Any]) -> list[float]:
    """Return the median and the 99th percentile of the sends before a run's first fault, in milliseconds; nothing if
    those sends were too few. `verdict` is the content of its verdict.json."""
    details: Mapping[str, Any] = next(
        (record["details"] for record in verdict["records"] if record["checker"] == LATENCY), {}
    )
    for quantiles in details.get("quantiles ms", ()):
        if quantiles["what"] == UNDISTURBED_SEND and quantiles["count"] >= ENOUGH_SENDS:
            return [quantiles["p50"], quantiles["p99"]]
    return []


def estimate_latency(outcomes: Sequence[Outcome]) -> tuple[Spread, ...]:
    """Return the median and the 99th percentile of the send latency, each with one value for each run. They are from
    the sends before the faults in these runs of events. Simulated runs do not count."""
    real_runs = [outcome for outcome in outcomes if not outcome.simulated]
    figures_by_run = [figures for outcome in real_runs if (figures := outcome.examined.get(CALM_SENDS))]
    return tuple(Spread(tuple(figures[index] for figures in figures_by_run)) for index in range(len(SEND_FIGURES)))


def estimate_latency_cost(baseline: Sequence[Outcome], advised: Sequence[Outcome], machine: str) -> LatencyCost:
    """Return a rough cost of the advice in send latency, from the runs of events without it and with it."""
    figures = zip(SEND_FIGURES.values(), estimate_latency(baseline), estimate_latency(advised), strict=True)
    differences = tuple(Difference(label, before, after, is_rough=True) for label, before, after in figures)
    return LatencyCost(differences, machine)


def measure_latency_cost(runs: TableRuns, name: str, plan_of: Callable[[bool, int], Plan]) -> LatencyCost:
    """Return the cost of the advice in send latency, from runs without faults that alternate with and without it.

    The runs go one at a time, whatever --jobs says. `plan_of(is_advised, seed)` returns the plan of such a run, and
    `name` is that of the cluster. They are recorded in `runs`, so those that ended before an interruption are not
    repeated.
    """
    return LatencyCost(_run_latency_turns(runs, name, plan_of, TURNS), runs.machine)


def measure_latency(runs: TableRuns, name: str, plan_of: Callable[[int], Plan]) -> tuple[Spread, ...]:
    """Return the median and the 99th percentile of the send latency of a cluster without advice, so that it can be
    compared with others. `plan_of(seed)` returns a short plan without faults."""
    differences = _run_latency_turns(runs, name, lambda _, seed: plan_of(seed), (False,) * ENOUGH_RUNS)
    return tuple(difference.first for difference in differences)


def _run_latency_turns(
    runs: TableRuns, name: str, plan_of: Callable[[bool, int], Plan], turns: Sequence[bool]
) -> tuple[Difference, ...]:
    """Carry out one run without faults for each of the `turns`, which says whether it has the advice. Return how the
    send latency differs between the runs without and with it."""
    outcomes: dict[bool, list[Outcome]] = {False: [], True: []}
    for number, is_advised in enumerate(turns, 1):
        seed = len(outcomes[is_advised]) + 1
        plan = plan_of(is_advised, seed)
        cell = Cell(
            scenario=f"latency-{number}",
            text=f"latency run {number} of {len(turns)}, with {'the advice' if is_advised else 'your settings'}",
            configuration=name,
            expected=None,
            seed=plan.seed or 0,
            rate=plan.load.rate,
            more_runs=0,
            # the user's files may change between two calls
            fingerprint=hashlib.sha256(write_plan(plan).encode()).hexdigest(),
        )
        runs.carry_out([cell], lambda *_, plan=plan: plan, describe=_progress_line)
        outcomes[is_advised] += [run.outcome for run in runs.of(cell)]
        if not all(map(has_latency, outcomes[is_advised])):
            break  # the remaining runs would be too few
    return send_differences(outcomes[False], outcomes[True])


def _progress_line(cell: Cell, outcome: Outcome) -> str:
    """Return the line that is printed when a latency run has ended: its median, or why it cannot be used."""
    if not has_latency(outcome):
        return f"{cell.text}: not usable, since it has no acknowledgement for some sends ({outcome.reason})"
    return f"{cell.text}: median {milliseconds(outcome.check(LATENCY).figure('send p50 ms'))} ms"
