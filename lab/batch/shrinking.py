"""`lab shrink`: searches for the smallest plan that still fails as a given run did.

A failed run proves that its plan can fail. A passed run proves little if failures are rare. As long as every run of the
accepted plans has failed, one passed run is therefore enough to reject a smaller plan. Once a run of an accepted plan
has passed, it takes `tries` passed runs, also for plans that were rejected before.
"""

import contextlib
import os
import shlex
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final, Protocol

from checkers.safe_files import is_inside
from checkers.text.formatting import many
from lab.batch.attempts import Attempts, plan_digest
from lab.batch.portable_plans import store_portable
from lab.batch.repeatable_plans import repeatable_plan, with_hit_nodes
from lab.batch.rounded_times import rounder
from lab.batch.same_failure import Ending, failure_of
from lab.batch.smaller_plans import render_faults, render_size, render_step, smaller
from lab.errors import ExitCode, PlanError, UnprovenError, deferred_write_error
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.stages.checking.checked_plan import resolve
from lab.stages.checking.checks import mistakes_of
from lab.stages.foreign_programs import render_before_batch
from lab.stages.results.settings import stored_plan
from lab.stages.results.unplanned import refuse_unplanned

FILE: Final = "smallest.toml"
FOLDER: Final = "smaller"
"""Subfolder of the failed run for the runs of the search, so that `lab runs` does not list them."""
OUTCOMES_FILE: Final = "smaller.jsonl"
"""File with the outcomes of the search's runs."""
RATE_OF: Final = 4
"""Number of runs from which the failure rate of the smallest plan is computed."""
TAKING_TURNS: Final = 4
"""How many smaller plans get a run each before the first of them gets another."""


class Runs(Protocol):
    """Carries out plans and remembers how their runs ended."""

    def endings(self, plan: Plan) -> Sequence[Ending]:
        """Return how this plan's runs ended so far, in their order."""
        ...

    def make(self, plans: Sequence[Plan]) -> None:
        """Run these plans in parallel."""
        ...


class TimeIsUpError(Exception):
    """The search has reached its time limit."""


class Shrinking:
    """One search. It calls `keep` with every smaller plan that still fails, and `say` with lines of progress."""

    def __init__(
        self,
        runs: Runs,
        *,
        tries: int,
        deadline: float,
        parallel_runs: int = 1,
        fails_rarely: bool = False,
        smaller_plans: Callable[[Plan], Iterable[Plan]] = smaller,
        keep: Callable[[Plan], None] = lambda _: None,
        say: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.ran_out_of_time = False
        self._runs = runs
        self._tries = tries
        self._deadline = deadline
        self._parallel_runs = parallel_runs
        self._smaller_plans = smaller_plans
        self._keep = keep
        self._say = say
        self._fails_rarely = fails_rarely  # whether some accepted plan has also passed

    def smallest(self, plan: Plan) -> Plan:
        """Return the smallest plan that still fails, with rounded times; or the smallest so far when the time is up.

        The result has run often enough to measure its failure rate, unless the time was up. Raises UnprovenError if
        `plan` itself does not fail again.
        """
        accepted = [plan]
        try:
            if self._first_failing(_valid(self._smaller_plans(plan))[:2]) is None and not self._reproduces(plan):
                raise UnprovenError("it does not fail again")
            while True:
                for variants in (self._smaller_plans, rounder):
                    while (simpler := self._first_failing(_valid(variants(accepted[-1])))) is not None:
                        accepted.append(simpler)
                        self._keep(simpler)
                if not self._measure_rate(accepted[-1]):
                    continue  # plans that were rejected after one passed run may still fail
                if not self._failed_only_once(accepted[-1]):
                    return accepted[-1]
                if len(accepted) == 1:
                    raise UnprovenError("it does not fail again")
                accepted.pop()
                self._keep(accepted[-1])
        except TimeIsUpError:
            self.ran_out_of_time = True
            self._say("time is up: this is the smallest plan so far; the same command continues the search")
            return accepted[-1]

    def _first_failing(self, plans: Sequence[Plan]) -> Plan | None:
        """Return the first plan that fails, or None. Carries out only as many runs as the decision needs."""
        while True:
            undecided = {}
            for plan in plans:
                decided = self._is_failing(plan)
                if decided:
                    return plan
                if decided is None:
                    undecided[plan_digest(plan)] = plan
            if not undecided:
                return None
            # The plans that would save most take turns; a slot that is left over repeats one of them.
            due = sorted(
                [*undecided.values()][: max(TAKING_TURNS, self._parallel_runs)],
                key=lambda plan: len(self._runs.endings(plan)),
            )
            self._make((due * self._parallel_runs if self._fails_rarely else due)[: self._parallel_runs])

    def _is_failing(self, plan: Plan) -> bool | None:
        """Whether the plan fails; None if that takes more runs."""
        endings = self._runs.endings(plan)
        if Ending.FAILS in endings:
            return not self._failed_only_once(plan)
        enough = self._tries if self._fails_rarely else 1
        return False if endings.count(Ending.PASSES) >= enough or len(endings) >= self._tries else None

    def _reproduces(self, plan: Plan) -> bool:
        """Run the original plan up to `tries` times, and return whether it fails again."""
        while Ending.FAILS not in self._runs.endings(plan) and len(self._runs.endings(plan)) < self._tries:
            self._make([plan] * self._parallel_runs)
        self._fails_rarely |= Ending.PASSES in self._runs.endings(plan)
        return Ending.FAILS in self._runs.endings(plan)

    def _measure_rate(self, plan: Plan) -> bool:
        """Run the plan `RATE_OF` times for its failure rate.

        Returns False as soon as a first passed run shows rare failures.
        """
        if len(self._runs.endings(plan)) < RATE_OF:
            self._say("no smaller plan fails; measuring how often this one does")
        while (missing := RATE_OF - len(self._runs.endings(plan))) > 0:
            self._make([plan] * min(self._parallel_runs, missing))
            if not self._fails_rarely and Ending.PASSES in self._runs.endings(plan):
                self._fails_rarely = True
                return False
        return True

    def _failed_only_once(self, plan: Plan) -> bool:
        """Whether the plan was accepted for a single failure that never happened again."""
        endings = self._runs.endings(plan)
        return len(endings) >= RATE_OF and endings.count(Ending.FAILS) < 2

    def _make(self, plans: Sequence[Plan]) -> None:
        if time.monotonic() >= self._deadline:
            raise TimeIsUpError
        self._runs.make(plans)


def _valid(plans: Iterable[Plan]) -> list[Plan]:
    return [plan for plan in plans if not any(mistakes_of(plan))]


def shrink(
    path: Path,
    out: Path | None,
    to: Path | None,
    tries: int,
    within: Duration,
    show: Show,
    parallel_runs: int = 1,
    plan: Plan | None = None,
) -> tuple[ExitCode, str]:
    """Carry out `lab shrink` on the run in `path`. `plan` is the run's plan if the caller has read it already.

    Raises PlanError if the run did not fail, UnprovenError if it does not fail again.
    """
    folder = RunDir(path.resolve())  # resolves the link `latest`, which may change during the search
    refuse_unplanned(folder)
    failure = replace(failure_of(folder), causes=frozenset())  # a cause describes faults, which are to change
    plan = plan or stored_plan(folder)
    for sentence in render_before_batch(plan):
        show.line(sentence)
    plan = repeatable_plan(folder, plan)
    file = to or folder.path / FILE
    runs = out or folder.path / FOLDER
    if out is None and os.path.lexists(runs) and not is_inside(runs, folder.path):
        raise PlanError(f"{runs} leads out of the run's folder: remove this link, or name another folder with --out")
    made = folder.path / OUTCOMES_FILE

    def keep(kept: Plan) -> None:
        with deferred_write_error():
            store_portable(file, kept, heading="# Written by `lab shrink`.\n", is_named=to is not None)

    with Attempts(made, runs, failure, resolve(plan).versions, show) as attempts:
        if len(attempts):
            show.line(
                f"continuing after {many(len(attempts), 'run')} of an earlier search; to start over, remove {made}"
            )
        show.line(f"{failure.text} failed in {render_faults(plan)}; {render_size(plan)}")
        deadline = time.monotonic() + within.s
        search = Shrinking(
            attempts,
            tries=tries,
            deadline=deadline,
            parallel_runs=parallel_runs,
            smaller_plans=partial(smaller, keeps_pauses=plan.nemesis.skip_missed),
            keep=keep,
            say=show.line,
        )
        try:
            smallest = _smallest_of_any(search, with_hit_nodes(plan, folder), plan)
        except UnprovenError:
            raise UnprovenError(
                f"the run does not fail again in most of {tries} tries, so nothing can be left out of it; "
                f"`lab replay {shlex.quote(str(path))} --times 20` shows how often it does"
            ) from None
        except KeyboardInterrupt:
            show.line("interrupted; the same command continues the search")
            raise
        keep(smallest)
        return ExitCode.VALID, _render_result(smallest, attempts, file)


def _smallest_of_any(search: Shrinking, aimed: Plan, plan: Plan) -> Plan:
    """Shrink the plan that names the nodes which were hit; or the original, if the failure depends on their roles."""
    if aimed != plan and not any(mistakes_of(aimed)):
        with contextlib.suppress(UnprovenError):
            return search.smallest(aimed)
    return search.smallest(plan)


def _render_result(plan: Plan, attempts: Attempts, file: Path) -> str:
    """Render the smallest plan: its failure rate, duration, faults and size, and its file."""
    outcomes = attempts.outcomes(plan)
    failed = [
        outcome for outcome, ending in zip(outcomes, attempts.endings(plan), strict=True) if ending is Ending.FAILS
    ]
    faults = ", ".join(map(render_step, plan.fault))
    rate = f"fails {len(failed)} of {len(outcomes)}" if outcomes else "no smaller plan is known yet"
    lines = [f"{rate}, {plan.time_limit} each: {faults or 'no fault'}; {render_size(plan)}"]
    if failed:
        lines.append(f"the report of one: {failed[-1].folder}/report.html")
    return "\n".join([*lines, f"run it: lab run {shlex.quote(str(file))}"])
