"""The main loop of `lab search` on real servers: tries random seeds, then minimizes and reproduces each failure.

It tries seeds until its time is up or one fails.
"""

import contextlib
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain, count
from typing import Final

from checkers.results.reasons import SentenceKind
from checkers.text.escaping import clipped
from checkers.text.formatting import many
from lab.batch.admission import Demand
from lab.batch.attempts import plan_digest
from lab.batch.executors import Executor
from lab.batch.real_search.coverage_text import render_refused_size
from lab.batch.real_search.examined_run import Category
from lab.batch.real_search.findings import Group, group_of, merged
from lab.batch.real_search.result_text import POSIX_STATE, render_span
from lab.batch.real_search.search_runs import Choice, DrawnRun, SearchRun, SearchRuns
from lab.batch.result_file import ResultFile
from lab.batch.same_failure import Ending
from lab.batch.shrinking import Shrinking, TimeIsUpError
from lab.batch.smaller_plans import around, last_crashes, smaller
from lab.errors import UnprovenError
from lab.plan.duration import Duration
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import keeps_operations_whole, needs_pauses
from lab.plan.schedules.tolerated_faults import Envelope
from lab.show import Show
from nemesis.catalogue import kind_of

TRIES: Final = 3
"""Failures of real servers depend on timing: how many runs of a smaller plan must pass before it is rejected."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """When a search ends. `within` and `seeds` limit the new runs, and None is no limit."""

    first: int
    seeds: int | None
    within: Duration | None
    keep_going: bool
    repeats: int  # runs of the plan of each finding
    shrink_within: Duration  # for all findings together
    accepted: tuple[str, ...] = ()  # the ids of the known defects that are no findings


Draw = Callable[[int, Sequence[SearchRun], Sequence[Choice]], DrawnRun]
"""Returns the run of a seed, given the finished runs and the choices of those that go on."""


class Search:
    """One search. `changed` is called whenever its result has changed."""

    def __init__(
        self,
        name: str,
        base: Plan,
        envelope: Envelope,
        results: ResultFile[SearchRun],
        executor: Executor,
        limits: Limits,
        show: Show,
        changed: Callable[[Search], object],
        demand: Demand | None = None,
    ) -> None:
        self.runs = SearchRuns(
            name,
            results,
            executor,
            made=self._note,
            waiting=self._show_progress,
            demand=demand,
            accepted=limits.accepted,
        )
        self._base = base
        self._envelope = envelope
        self._limits = limits
        self._show = show
        self._changed = changed
        self._activity = ""  # what is done with a finding at present
        self.groups: list[Group] = []
        for run in self.runs.all:
            if self._is_finding(run):
                self.groups = merged([*self.groups, group_of(run, base)])

    @property
    def _drawn(self) -> list[SearchRun]:
        return [run for run in self.runs.all if not run.is_repetition and not run.needs_smaller_messages]

    def _is_finding(self, run: SearchRun) -> bool:
        """Return whether a run is reported as a finding.

        Every failed run of a new seed is. A failed repetition is only if its failure is more severe than that of every
        finding so far, for example if a plan that was repeated because of a stall loses messages.
        """
        symptom = run.outcome.symptom
        if symptom is None or run.needs_smaller_messages:
            return False
        if not run.is_repetition or symptom.is_accepted:
            return not run.is_repetition
        return all(symptom.category.rank < group.symptom.category.rank for group in self._unaccepted)

    @property
    def _unaccepted(self) -> list[Group]:
        return [group for group in self.groups if not group.symptom.is_accepted]

    def try_seeds(self, draw: Draw) -> None:
        """Run the seeds that have no result yet, until a limit is reached."""
        refused_earlier = Counter(run.seed for run in self._drawn if not run.outcome.ran)

        def next_run(running: Sequence[DrawnRun]) -> DrawnRun | None:
            tried = Counter(run.seed for run in self._drawn) - refused_earlier
            seed = self._due_seed({*tried, *(run.plan.seed for run in running)})
            return None if seed is None else draw(seed, self.runs.all, [run.choice for run in running])

        self.runs.draw_and_run(next_run, is_repetition=False, is_over=self._has_found_enough)

    def _has_found_enough(self) -> bool:
        return not self._limits.keep_going and any(group.symptom.ends_search for group in self.groups)

    def _due_seed(self, taken: Collection[int | None]) -> int | None:
        limits = self._limits
        seed = next(seed for seed in count(limits.first) if seed not in taken)
        is_late = limits.within is not None and self.runs.elapsed_s >= limits.within.s
        is_beyond_last = limits.seeds is not None and seed >= limits.first + limits.seeds
        return None if is_late or is_beyond_last or self._has_found_enough() else seed

    def prepare_findings(self) -> None:
        """Shrink the plan of each finding in its share of the time that is left for that, and repeat the result."""
        left_s = self._limits.shrink_within.s
        prepared = list[Group]()
        while waiting := [group for group in self._unaccepted if group not in prepared]:
            group = waiting[0]
            prepared.append(group)
            if is_stall := group.symptom.category is Category.STALL:  # most of them never come again
                self._repeat(group)
            if left_s > 0 and (not is_stall or self._failures(group)):
                began = time.monotonic()
                sharing = sum((other.symptom.category is Category.STALL) == is_stall for other in waiting)
                self._shrink(group, left_s / sharing)  # stalls come last, and get what the others leave
                left_s -= time.monotonic() - began
            self._repeat(group)
            self.groups = merged(sorted(self.groups, key=lambda other: other not in prepared))
            self._changed(self)

    def _failures(self, group: Group) -> int:
        return sum(run.outcome.symptom == group.symptom for run in group.repetitions(self.runs.all))

    def _repeat(self, group: Group) -> None:
        self._activity = f"repeating seed {group.runs[0].seed}"
        missing = self._limits.repeats - len(group.repetitions(self.runs.all))
        self.runs.repeat([group.plan] * missing)
        if missing > 0:
            rate = f"{self._failures(group)} of {many(len(group.repetitions(self.runs.all)), 'run')}"
            self._show.line(f"the plan of seed {group.runs[0].seed} fails in {rate}")

    def _shrink(self, group: Group, within_s: float) -> None:
        self._activity = f"shrinking seed {group.runs[0].seed}"
        self._show.line(f"{self._activity} for up to {render_span(within_s)}: {_render_plan(group)}")

        def keep(plan: Plan) -> None:
            group.plan = plan
            self._show.line(f"smallest plan so far: {_render_plan(group)}")
            self._changed(self)

        shrinking = Shrinking(
            _Repetitions(self.runs, group),
            tries=TRIES,
            fails_rarely=True,
            deadline=time.monotonic() + within_s,
            parallel_runs=self.runs.slots,
            smaller_plans=partial(self._smaller_plans, group.runs[0].outcome.suspects),
            keep=keep,
        )
        with contextlib.suppress(UnprovenError):  # the result says how seldom the plan failed
            group.plan = shrinking.smallest(group.plan)
            group.is_smallest = not shrinking.ran_out_of_time

    def _smaller_plans(self, suspects: Sequence[str], plan: Plan) -> Iterator[Plan]:
        """Yield the smaller plans for which the assumptions of the search hold, too.

        The load stays as well: it is light already, and a lighter one may make the failure rarer.
        """
        keeps_pauses = any(kind_of(step.kind) in self._envelope.alone for step in plan.fault) or needs_pauses(plan)
        candidates = chain(around(plan, suspects), last_crashes(plan), smaller(plan, keeps_pauses=keeps_pauses))
        whole = (less for less in candidates if keeps_operations_whole(plan, less))
        return (less for less in whole if (less.cluster, less.load) == (plan.cluster, plan.load))

    def _note(self, run: SearchRun) -> None:
        outcome = run.outcome
        if is_finding := self._is_finding(run):
            self.groups = merged([*self.groups, group_of(run, self._base)])
        if run.needs_smaller_messages:
            self._show.line(f"seed {run.seed}: {render_refused_size(run.choice.drawn_bytes)}; trying smaller ones")
        elif outcome.symptom and outcome.symptom.is_accepted:
            self._show.line(f"seed {run.seed}: the accepted defect {outcome.symptom.known_loss}; {run.took_s:.0f} s")
        elif outcome.symptom and is_finding:
            what = f"{outcome.symptom.category} after {render_span(run.ended_s)}, with seed {run.seed}"
            told = outcome.why[:2] if outcome.symptom.category is Category.LOSS else outcome.evidence[:1]
            state = POSIX_STATE if outcome.has_posix_state else ""
            self._show.line(f"FOUND a {what}{state}: {clipped(' '.join(told or outcome.why))}")
            for kind in (SentenceKind.TOPIC_GONE, SentenceKind.KNOWN_DEFECT):
                for sentence in outcome.sentences_of(kind)[:1]:
                    self._show.line(sentence.text)
            if outcome.report:
                self._show.line(f"its report: {outcome.report}")
        else:
            faults = f"{many(sum(outcome.proven.values()), 'proven fault')} ({', '.join(sorted(outcome.proven))})"
            reason = outcome.reason if outcome.symptom or not outcome.ran else ", ".join(outcome.doubts)
            parts = (faults if outcome.proven else "", f"{run.took_s:.0f} s", clipped(reason))
            subject = self._activity if run.is_repetition else f"seed {run.seed}"
            self._show.line(f"{subject}: {outcome.verdict}; {'; '.join(filter(None, parts))}")
        self._changed(self)

    def _show_progress(self) -> None:
        drawn = self._drawn
        limits = self._limits
        proven = sum(sum(run.outcome.proven.values()) for run in drawn)
        stalls = sum(group.symptom.category is Category.STALL for group in self._unaccepted)
        counts = [
            many(len(drawn), "run"),
            many(proven, "proven fault"),
            many(len(self._unaccepted) - stalls, "finding"),
        ]
        counts += [many(stalls, "stall")] if stalls else []
        state = self._activity
        if not state and limits.within is not None:
            state = f"{render_span(max(limits.within.s - self.runs.elapsed_s, 0))} left"
        self._show.progress("; ".join(filter(None, (", ".join(counts), state))))


def _render_plan(group: Group) -> str:
    return f"{many(len(group.plan.fault), 'fault')} ({', '.join(sorted(group.fault_kinds))}) in {group.plan.time_limit}"


class _Repetitions:
    """The runs of a search as `Shrinking` needs them: judged by whether they fail as a group did."""

    def __init__(self, runs: SearchRuns, group: Group) -> None:
        self._runs = runs
        self._symptom = group.symptom
        self._found = plan_digest(group.plan)
        self._first = group.runs[0]

    def endings(self, plan: Plan) -> Sequence[Ending]:
        digest = plan_digest(plan)
        others = (run for run in self._runs.all if run is not self._first)
        outcomes = [run.outcome for run in others if run.plan == digest and run.is_repetition]
        endings = [
            Ending.FAILS if outcome.symptom == self._symptom else Ending.PASSES if outcome.passed else Ending.OTHERWISE
            for outcome in outcomes
            if outcome.ran
        ]
        return [Ending.FAILS, *endings] if digest == self._found else endings  # the run that the search found

    def make(self, plans: Sequence[Plan]) -> None:
        if self._runs.is_refused:
            raise TimeIsUpError
        self._runs.repeat(plans)
