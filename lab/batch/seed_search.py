"""`lab search`: simulates a plan with many seeds, and shrinks the first failure to the smallest plan that has it."""

import time
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing
from itertools import chain
from typing import Final

from msgspec.structs import replace

from lab.batch.attempts import plan_digest
from lab.batch.result_file import ResultFile
from lab.batch.simulated_runs import CRASHED, SimulatedResult, run_trials, with_listed_faults
from lab.batch.smaller_plans import render_faults, render_size, smaller
from lab.generator.admin_operations import keeps_operations_whole, needs_pauses
from lab.plan_checks.checks import mistakes_of
from lab.plans.duration import Duration
from lab.plans.plan import Plan
from lab.show import Show

FAILURES: Final = ("invalid", CRASHED)
"""The verdicts at which a search stops. An unknown one proves nothing either way, so it is only listed."""
SHRINK_SEEDS: Final = 3
"""With how many seeds a smaller plan is tried: it has another timing, so its failure may need another seed."""


class SeedSearch:
    """The simulated runs of one search. Their results are kept in a file, so that no later call repeats them."""

    def __init__(self, results: ResultFile[SimulatedResult], jobs: int, show: Show) -> None:
        self._results = results
        self._known = {trial.plan: trial for trial in results.results}
        self._jobs = jobs
        self._show = show
        self._began = time.monotonic()
        self._made = 0
        self.tried: list[SimulatedResult] = []  # the results of `search` so far

    @property
    def seeds_an_hour(self) -> int:
        """The rate of the runs of this call."""
        return round(self._made * 3600 / (time.monotonic() - self._began))

    def search(
        self,
        seeds: Sequence[int],
        plan_of: Callable[[int], Plan],
        found: Callable[[Plan, SimulatedResult], None],
        *,
        go_on: bool,
        within: Duration | None = None,
    ) -> list[SimulatedResult]:
        """Try the seeds in their order, up to the first failure unless `go_on`; return their results.

        `found` is called with each run that is not valid. The first result after the time `within` is the last one.
        """
        trials = self.tried = []
        counts: Counter[str] = Counter()
        with closing(self._trials(map(plan_of, seeds))) as results:
            for plan, trial in results:
                trials.append(trial)
                counts[trial.verdict] += 1
                if trial.verdict != "valid":
                    found(plan, trial)
                if trial.verdict in FAILURES and not go_on:
                    break
                if within is not None and time.monotonic() - self._began >= within.s:
                    break
                if self._made:
                    rate = f"{self.seeds_an_hour:,} seeds an hour"
                    self._show.progress(f"{len(trials):,} of {len(seeds):,} seeds, {rate}: {render_counts(counts)}")
        return trials

    def shrink(self, plan: Plan, failure: SimulatedResult) -> Plan:
        """Return the smallest plan in which a check still fails that has failed in `plan`."""
        is_adaptive = plan.nemesis.adaptive  # its faults are within the promise only as they were drawn
        while True:
            listed = with_listed_faults(plan)
            candidates = (
                replace(candidate, seed=(candidate.seed or 0) + turn)
                for candidate in smaller(listed, keeps_pauses=is_adaptive and needs_pauses(listed))
                if not any(mistakes_of(candidate)) and (not is_adaptive or keeps_operations_whole(listed, candidate))
                for turn in range(SHRINK_SEEDS)
            )
            with closing(self._trials(candidates)) as results:
                failing = next((tried for tried, trial in results if set(trial.checks) & set(failure.checks)), None)
            if failing is None:
                return plan
            plan = failing
            self._show.line(f"still fails: {render_faults(plan)}; {render_size(plan)}")

    def _trials(self, plans: Iterable[Plan]) -> Generator[tuple[Plan, SimulatedResult], None, None]:
        """Yield each plan with its result, in their order. Stored results are those of the first plans, if any."""
        remaining = iter(plans)
        for plan in remaining:
            if (known := self._known.get(plan_digest(plan))) is None:
                break
            yield plan, known
        else:
            return
        with closing(run_trials(chain([plan], remaining), self._jobs)) as results:
            for plan, trial in results:
                self._made += 1
                self._known[trial.plan] = trial
                self._results.add(trial)
                yield plan, trial


def render_counts(counts: Counter[str]) -> str:
    """Render how often each verdict occurred, the worst first."""
    return ", ".join(f"{counts[word]:,} {word}" for word in (*FAILURES, "unknown", "valid") if counts[word])
