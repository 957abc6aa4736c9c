"""`lab search`: simulates a plan with many seeds, and shrinks the first failure to the smallest plan that has it."""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from checkers.results.result_warnings import ResultWarning
from lab.batch.attempts import plan_digest
from lab.batch.drawn_settings import key_sets, with_values_of
from lab.batch.executors import Executor
from lab.batch.loop import run_in_order
from lab.batch.result_file import ResultFile
from lab.batch.rounded_times import rounder
from lab.batch.simulated_runs import with_listed_faults
from lab.batch.smaller_plans import render_faults, render_size, smaller
from lab.errors import LabBugError, LabError
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import keeps_operations_whole, needs_pauses
from lab.show import Show
from lab.stages.checking.checks import mistakes_of
from lab.stages.results.outcome import SURVIVAL, Outcome

CRASHED: Final = "crashed"
"""Replaces the verdict of a run that ended with an error: its cluster did not start, or the lab has a defect."""
FAILURES: Final = ("invalid", CRASHED)
"""The verdicts at which a search stops. An unknown one proves nothing either way, so it is only listed."""
SHRINK_SEEDS: Final = 3
"""With how many seeds a smaller plan is tried: it has another timing, so its failure may need another seed."""
ERROR_CHARS: Final = 1500


class SimulatedResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one simulated run. `plan` is the digest of its plan."""

    plan: str
    seed: int
    verdict: str
    checks: tuple[str, ...] = ()
    """The codes of the checks that found a violation; if messages were lost, only that of the check for lost
    messages, since the others then report consequences of the same loss."""
    reason: str = ""
    remarks: tuple[ResultWarning, ...] = ()


class SeedSearch:
    """The simulated runs of one search. Their results are kept in a file, so that no later call repeats them."""

    def __init__(self, results: ResultFile[SimulatedResult], executor: Executor, show: Show) -> None:
        self._results = results
        self._known = {trial.plan: trial for trial in results.results}
        self._executor = executor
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

        def is_last(plan: Plan, trial: SimulatedResult) -> bool:
            trials.append(trial)
            counts[trial.verdict] += 1
            if trial.verdict != "valid":
                found(plan, trial)
            if self._made:
                rate = f"{self.seeds_an_hour:,} seeds an hour"
                self._show.progress(f"{len(trials):,} of {len(seeds):,} seeds, {rate}: {render_counts(counts)}")
            is_late = within is not None and time.monotonic() - self._began >= within.s
            return is_late or (trial.verdict in FAILURES and not go_on)

        self._first(map(plan_of, seeds), is_last)
        return trials

    def shrink(self, plan: Plan, failure: SimulatedResult, base: Plan) -> Plan:
        """Return the smallest plan in which a check still fails that has failed in `plan`, which is a variant of
        `base`. It keeps only those drawn settings and exact times that the failure needs."""
        is_adaptive = plan.nemesis.adaptive  # its faults are within the promise only as they were drawn

        def first_failing(candidates: Iterable[Plan]) -> Plan | None:
            seeded = (
                replace(candidate, seed=(candidate.seed or 0) + turn)
                for candidate in candidates
                if not any(mistakes_of(candidate))
                for turn in range(SHRINK_SEEDS)
            )
            return self._first(seeded, lambda _, trial: not set(trial.checks).isdisjoint(failure.checks))

        def smaller_plans(listed: Plan) -> Iterator[Plan]:
            candidates = smaller(listed, keeps_pauses=is_adaptive and needs_pauses(listed))
            return (less for less in candidates if not is_adaptive or keeps_operations_whole(listed, less))

        while (failing := first_failing(smaller_plans(with_listed_faults(plan)))) is not None:
            plan = failing
            self._show.line(f"still fails: {render_faults(plan)}; {render_size(plan)}")
        self._show.line("leaving out the settings that do not matter, and rounding the times")
        listed = with_listed_faults(plan)
        for keys in key_sets(listed, base):
            if (plainer := with_values_of(base, keys, listed)) != listed and (failing := first_failing([plainer])):
                plan = listed = failing
        while (failing := first_failing(rounder(listed))) is not None:
            plan = listed = failing
        return plan

    def _first(self, plans: Iterable[Plan], is_wanted: Callable[[Plan, SimulatedResult], bool]) -> Plan | None:
        """Try plans in their order, and return the first whose result `is_wanted`. Stored results are those of the
        first plans, if any."""
        remaining = iter(plans)
        for plan in remaining:
            if (known := self._known.get(plan_digest(plan))) is None:
                break
            if is_wanted(plan, known):
                return plan
        else:
            return None
        wanted: list[Plan] = []

        def take(tried: Plan, result: Future[Outcome]) -> bool:
            trial = _trial_of(tried, result)
            self._made += 1
            self._known[trial.plan] = trial
            self._results.add(trial)
            if is_wanted(tried, trial):
                wanted.append(tried)
            return bool(wanted)

        run_in_order(chain([plan], remaining), self._executor, take)
        return next(iter(wanted), None)


def _trial_of(plan: Plan, result: Future[Outcome]) -> SimulatedResult:
    """Return what a search keeps of a run. An error costs only this run."""
    try:
        outcome = result.result()
    except (LabError, LabBugError) as error:
        outcome = Outcome(why=(str(error),))
    digest, seed = plan_digest(plan), plan.seed or 0
    if not outcome.ran:
        verdict = "unknown" if outcome.acknowledged == 0 else CRASHED  # settings that allow no send are no crash
        return SimulatedResult(plan=digest, seed=seed, verdict=verdict, reason=outcome.reason.strip()[-ERROR_CHARS:])
    failed = [record.checker for record in outcome.records if record.valid is False]
    return SimulatedResult(
        plan=digest,
        seed=seed,
        verdict=outcome.verdict,
        checks=(SURVIVAL,) if SURVIVAL in failed else tuple(failed),
        reason="" if outcome.verdict == "valid" else " ".join(outcome.why[:2]),
        remarks=outcome.remarks,
    )


def render_counts(counts: Counter[str]) -> str:
    """Render how often each verdict occurred, the worst first."""
    return ", ".join(f"{counts[word]:,} {word}" for word in (*FAILURES, "unknown", "valid") if counts[word])
