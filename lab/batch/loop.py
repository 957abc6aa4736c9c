"""The one loop that carries out every batch of runs. A subclass of `Batch` supplies the plans and takes the results.

* `run_in_order` is for a list of plans: `lab ci`, `lab replay --times`, `lab shrink` and the simulated search.
* `lab.batch.suite` has the batch whose runs fill the cells of a table.
* `lab.batch.real_search.search_runs` has the batch that draws each plan from the results so far.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import dataclass, field
from typing import Final

from lab.batch.admission import Admission, Demand, OngoingRun
from lab.batch.executors import EndsRuns, Executor, SharesMachine
from lab.batch.forking_executor import ForkingExecutor
from lab.errors import PlanError
from lab.interrupts import interrupts_deferred
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.stages.results.outcome import Outcome

TICK_S: Final = 0.25


@dataclass(kw_only=True)
class Job:
    """A run that has not ended. A batch adds in a subclass what it needs to store the result."""

    name: str
    """Unique in its batch, and usable in a file name."""
    make_plan: Callable[[], Plan]
    """Is called when the run starts. A PlanError becomes the run's result."""
    demand: Demand = field(default_factory=Demand)
    had_company: bool = False
    """Whether other runs of the batch went on before its load had ended."""
    ended_phases: set[Phase] = field(default_factory=set)
    """Is followed only for real runs on this machine."""

    @property
    def is_under_load(self) -> bool:
        """Whether its load is still to end. After that, other runs cannot lengthen its downtimes."""
        return Phase.RECOVERY not in self.ended_phases

    @property
    def has_cluster(self) -> bool:
        """Whether its nodes are up, so that a wait for a CPU would show in its figures."""
        return Phase.START in self.ended_phases and Phase.DRAIN not in self.ended_phases


class Batch[AnyJob: Job](ABC):
    """Runs on one executor, as many at a time as that has slots and the `admission`, if there is one, allows."""

    def __init__(self, executor: Executor, admission: Admission | None = None) -> None:
        self.executor = executor
        self.admission = admission
        self.running: dict[Future[Outcome], AnyJob] = {}

    @abstractmethod
    def next_job(self) -> AnyJob | None:
        """Return a run that starts now; None if none is due, or if the machine `admits` none."""

    @abstractmethod
    def note_end(self, job: AnyJob, result: Future[Outcome]) -> None:
        """Take the result of a run, which may be an error. Ctrl-C takes effect only after this call."""

    def note_running(self) -> None:  # noqa: B027 - optional
        """Look at the runs that go on. It is called at every change, and a few times a second."""

    def is_over(self) -> bool:
        """Return whether the batch has its answer, so that the runs that go on are interrupted."""
        return False

    def expected_demand(self, job: AnyJob) -> Demand:
        """Return what a run that goes on needs of the machine. A batch may know that better from its earlier runs."""
        return job.demand

    def carry_out(self) -> None:
        """Carry out runs until none is due and none goes on. After an exception, `running` has those without result."""
        while True:
            self._follow_phases()
            while len(self.running) < self.executor.slots and not self.is_over() and (job := self.next_job()):
                self.running[self._started(job)] = job
            for job in self.running.values():
                job.had_company |= len(self.running) > 1 and job.is_under_load
            self._rank_runs()
            self.note_running()
            if not self.running:
                return
            if self.is_over() and isinstance(self.executor, EndsRuns):
                self.executor.end_running()
            self._take_results()

    def admits(self, demand: Demand) -> bool:
        """Return whether the machine has room for another run."""
        others = [OngoingRun(job.name, self.expected_demand(job), job.ended_phases) for job in self.running.values()]
        return self.admission is None or self.admission.admits(demand, others)

    def await_running(self, timeout_s: float) -> None:
        """Take the results of the runs that end within this time, and start no other."""
        deadline_s = time.monotonic() + timeout_s
        while self.running and time.monotonic() < deadline_s:
            self._take_results()

    def interrupt_running(self) -> Iterator[tuple[AnyJob, Future[Outcome]]]:
        """End the runs that go on, also one that is only about to start, and yield those that have an outcome."""
        while isinstance(self.executor, EndsRuns) and not all(result.done() for result in self.running):
            self.executor.end_running()
            wait(self.running, TICK_S)
        yield from ((job, result) for result, job in self.running.items() if result.done() and not result.exception())

    def _follow_phases(self) -> None:
        if isinstance(self.executor, SharesMachine):
            for job in self.running.values():
                job.ended_phases |= self.executor.ended_phases(job.name)

    def _rank_runs(self) -> None:
        """Give the runs that start or are judged a low priority, as long as the cluster of another one is up.

        A start has a time limit, so it gives way only if an admission has found that other programs leave CPUs free.
        """
        if isinstance(self.executor, SharesMachine):
            is_any_up = any(job.has_cluster for job in self.running.values())
            for job in self.running.values():
                may_wait = Phase.DRAIN in job.ended_phases or (self.admission is not None and not job.has_cluster)
                self.executor.set_priority(job.name, is_low=is_any_up and may_wait)

    def _started(self, job: AnyJob) -> Future[Outcome]:
        try:
            plan = job.make_plan()
        except PlanError as error:
            refused: Future[Outcome] = Future()
            refused.set_exception(error)
            return refused
        return self.executor.submit(plan, job.name)

    def _take_results(self) -> None:
        self._wait_briefly()
        for result in [result for result in self.running if result.done()]:
            with interrupts_deferred():  # a run that is neither running nor stored would be lost
                self.note_end(self.running.pop(result), result)

    def _wait_briefly(self) -> None:
        if not isinstance(self.executor, ForkingExecutor):
            wait(self.running, TICK_S, FIRST_COMPLETED)
        elif not any(result.done() for result in self.running):
            self.executor.collect(TICK_S)


TakeResult = Callable[[Plan, Future[Outcome]], bool | None]
"""Takes a plan with the result of its run, and returns True if no further result is needed."""


def run_in_order(plans: Iterable[Plan], executor: Executor, take: TakeResult) -> None:
    """Carry out plans, and hand their results to `take` in the order of the plans, whichever run ends first.

    A plan is taken from the iterable only when its run can start.
    """
    _PlanList(plans, executor, take).carry_out()


@dataclass(kw_only=True)
class _ListedJob(Job):
    number: int
    plan: Plan


class _PlanList(Batch[_ListedJob]):
    def __init__(self, plans: Iterable[Plan], executor: Executor, take: TakeResult) -> None:
        super().__init__(executor)
        self._waiting = enumerate(plans)
        self._take = take
        self._untaken: dict[int, tuple[Plan, Future[Outcome]]] = {}  # by their numbers
        self._taken = 0
        self._has_enough = False

    def next_job(self) -> _ListedJob | None:
        if (numbered := next(self._waiting, None)) is None:
            return None
        number, plan = numbered
        return _ListedJob(name=f"run-{number}", make_plan=lambda: plan, number=number, plan=plan)

    def note_end(self, job: _ListedJob, result: Future[Outcome]) -> None:
        self._untaken[job.number] = job.plan, result
        while not self._has_enough and self._taken in self._untaken:
            self._has_enough = bool(self._take(*self._untaken.pop(self._taken)))
            self._taken += 1

    def is_over(self) -> bool:
        return self._has_enough
