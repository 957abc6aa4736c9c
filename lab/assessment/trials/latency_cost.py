"""Tells what advice costs in latency: from the sends before the fault in the runs of events, or more exactly from short
runs without faults, in turns with and without the advice."""

import hashlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from lab.batch.suite import TableRuns
from lab.batch.suite_cells import Cell
from lab.finished_runs.outcome import LATENCY, Outcome
from lab.finished_runs.spread import (
    ENOUGH_RUNS,
    SEND_FIGURES,
    Difference,
    Spread,
    has_latency,
    milliseconds,
    send_differences,
)
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan

LIMITS: Final = "The servers had just started. Warm servers, your disks and your network give other figures."
ROUGH: Final = "Parallel runs slow each other down, which may hide a cost; --thorough measures it in runs of its own. "
TURNS: Final = (False, True, True, False) * (ENOUGH_RUNS // 2)
"""For each run, whether it has the advice. In this order a machine that gets steadily slower affects both alike."""
CALM_SENDS: Final = "calm sends"
"""Under this key an examined outcome has the result of `calm_sends_in`."""
ENOUGH_SENDS: Final = 20


@dataclass(frozen=True, slots=True)
class LatencyCost:
    """The time to acknowledge a send, first with the user's settings and second with the advice."""

    differences: tuple[Difference, ...]  # the median first
    machine: str = "this machine"

    @property
    def summary(self) -> str:
        """The cost as a clause for a sentence about the advice."""
        median = self.differences[0]
        if median.finding == "too few runs" and median.is_rough and median.first.values and median.second.values:
            return "the runs were too few to tell the cost in latency from the noise; --thorough measures it"
        if median.finding == "too few runs":
            return "the cost in latency could not be measured"
        found = [each for each in self.differences if each.finding in ("slower", "faster")]
        if not found:
            return f"the cost in latency is within the noise of {self.machine}"
        shown = min(found, key=lambda each: each.finding != "slower")
        before, after = milliseconds(shown.first.median), milliseconds(shown.second.median)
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
        return {"machine": self.machine, "text": self.summary, "sends": [each.to_json() for each in self.differences]}


def calm_sends_in(verdict: Mapping[str, Any]) -> list[float]:
    """Return the `SEND_FIGURES` of the sends before the first fault, from verdict.json; none if they were too few."""
    details: Mapping[str, Any] = next(
        (record["details"] for record in verdict["records"] if record["checker"] == LATENCY), {}
    )
    for row in details.get("quantiles ms", ()):
        if (row["what"], row["phase"]) == ("send", "before") and row["count"] >= ENOUGH_SENDS:
            return [row["p50"], row["p99"]]
    return []


def latency_in(outcomes: Sequence[Outcome]) -> tuple[Spread, ...]:
    """Return the figures of examined runs of events, the median first."""
    runs = [figures for each in outcomes if not each.simulated and (figures := each.examined.get(CALM_SENDS))]
    return tuple(Spread(tuple(figures[at] for figures in runs)) for at in range(len(SEND_FIGURES)))


def latency_cost_in(users: Sequence[Outcome], advised: Sequence[Outcome], machine: str) -> LatencyCost:
    """Return the cost of the advice from the runs of events without it and with it."""
    figures = zip(SEND_FIGURES.values(), latency_in(users), latency_in(advised), strict=True)
    return LatencyCost(tuple(Difference(*each, is_rough=True) for each in figures), machine)


def measure_latency_cost(runs: TableRuns, name: str, plan_of: Callable[[bool, int], Plan]) -> LatencyCost:
    """Carry out the runs one at a time, whatever --jobs says, and return the cost of the advice.

    `plan_of(is_advised, seed)` returns a short plan without faults. `name` is the candidate's.
    An interrupted call continues like the other cells of `runs`.
    """
    return LatencyCost(_differences(runs, name, plan_of, TURNS), runs.machine)


def measure_latency(runs: TableRuns, name: str, plan_of: Callable[[int], Plan]) -> tuple[Spread, ...]:
    """Return the figures of a candidate without advice, the median first, so that it can be compared with others."""
    differences = _differences(runs, name, lambda _, seed: plan_of(seed), (False,) * ENOUGH_RUNS)
    return tuple(each.first for each in differences)


def _differences(
    runs: TableRuns, name: str, plan_of: Callable[[bool, int], Plan], turns: Sequence[bool]
) -> tuple[Difference, ...]:
    outcomes: dict[bool, list[Outcome]] = {False: [], True: []}
    for number, is_advised in enumerate(turns, 1):
        plan = plan_of(is_advised, len(outcomes[is_advised]) + 1)
        text = f"latency run {number} of {len(turns)}, with {'the advice' if is_advised else 'your settings'}"
        fingerprint = hashlib.sha256(write_plan(plan).encode()).hexdigest()  # the files may change between two calls
        cell = Cell(
            f"latency-{number}", text, name, None, plan.seed or 0, plan.load.rate, more_runs=0, fingerprint=fingerprint
        )
        runs.carry_out([cell], lambda *_, plan=plan: plan, describe=_described)
        outcomes[is_advised] += [run.outcome for run in runs.of(cell)]
        if not all(map(has_latency, outcomes[is_advised])):
            break  # the remaining runs would be too few
    return send_differences(outcomes[False], outcomes[True])


def _described(cell: Cell, outcome: Outcome) -> str:
    if not has_latency(outcome):
        return f"{cell.text}: not usable, since it has no acknowledgement for some sends ({outcome.reason})"
    return f"{cell.text}: median {milliseconds(outcome.check(LATENCY).figure('send p50 ms'))} ms"
