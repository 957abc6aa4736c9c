"""Decides whether a batch may start one more test run without taking CPU time or memory from those in progress."""

import math
import time
from collections import deque
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final

from checkers.history.lab_events import MIN_PRESSURE_SHARE
from lab.batch.machine_load import MachineLoad, machine_load
from lab.recording.phases import Phase, Phases, Use

USABLE_SHARE: Final = 0.9
"""Of the CPUs. The rest is for the nodes that a run starts again."""
MOST_PRESSURE: Final = 0.8 * MIN_PRESSURE_SHARE
"""The share of the time in which processes may wait for a CPU. It stays below that from which a run warns of them."""
BUSY_SHARE: Final = math.sqrt(MOST_PRESSURE)
"""CPUs that are busy for this share of the time have that pressure; see `_Window.pressure_with`."""
SECOND_RUN_SHARE: Final = 0.5
"""So much of its average must be free for a second run. The one works while the other waits for a timer."""
DRAIN_SHARE: Final = 0.5
"""So much of the average of a run that drains counts as free. Most drains end before the next run's load begins."""
WINDOW_S: Final = 2.0
"""The use of CPUs, and the wait for them, are means over at least so long."""
SAMPLE_S: Final = 0.2
SPARE_BYTES: Final = 512 << 20


@dataclass(frozen=True, slots=True)
class Demand:
    """What a run is expected to need. It stands in for the measurement where that cannot show the run yet."""

    cpus: float = 0.2  # on average
    memory_bytes: int = 400 << 20
    start_cpus: float = 0.7
    least_cpus: float = 0.0  # reserved for it however little it uses, so that a node which it restarts finds a CPU

    @property
    def reserved_cpus(self) -> float:
        """Its average, or the least that is reserved for it."""
        return max(self.cpus, self.least_cpus)

    def after(self, earlier: Sequence[Phases]) -> Demand:
        """Return the demand with the CPU time that earlier runs of the same cluster have used, if there are any.

        The average never rises, since the first runs restart all nodes and so use more than the later ones.
        """
        starts = [phases[Phase.START] for phases in earlier if Phase.START in phases]
        rest = [use for phases in earlier for phase, use in phases.items() if phase is not Phase.START]
        if not starts or not rest:
            return self
        return replace(self, cpus=min(self.cpus, sum(rest, Use()).cpus), start_cpus=sum(starts, Use()).cpus)


@dataclass(frozen=True, slots=True)
class OngoingRun:
    """A run of the batch that has started, with the phases that it has left behind."""

    name: str
    demand: Demand
    ended_phases: Collection[Phase] = ()

    @property
    def is_starting(self) -> bool:
        """Whether some of its nodes do not answer yet."""
        return Phase.START not in self.ended_phases

    @property
    def is_draining(self) -> bool:
        """Whether its load has ended."""
        return Phase.RECOVERY in self.ended_phases


def simulations_at_once(load: MachineLoad | None = None, demands: Sequence[Demand] = (Demand(),)) -> int:
    """Return how many simulated runs the machine has CPUs and memory for. A container often sees more cores than its
    quota allows. Other processes do not count, since they cannot change a result in virtual time."""
    load = load or machine_load()
    return max(1, min(math.ceil(load.cpus), load.free_bytes // max(each.memory_bytes for each in demands)))


@dataclass(frozen=True, slots=True)
class _Sample:
    at_s: float
    load: MachineLoad
    started: frozenset[str]  # the names of the runs that went on
    loaded: frozenset[str]  # and of those whose load had begun


@dataclass(frozen=True, slots=True)
class _Window:
    """What was measured of one budget of CPUs during the last seconds."""

    cpus: float
    busy_cpus: float
    pressure: float  # the share of the time in which processes waited for a CPU; 0 if the kernel does not tell

    def pressure_with(self, busy_cpus: float) -> float:
        """Return the pressure that is expected if so many CPUs are busy.

        A CPU that is busy for half of the time has a process waiting for a quarter of it, if work arrives at random.
        What was measured beyond that square, as with threads that wake together, is expected to stay.
        """
        beyond_square = max(0.0, self.pressure - (self.busy_cpus / self.cpus) ** 2)
        return beyond_square + (busy_cpus / self.cpus) ** 2


class Admission:
    """Measures the machine while runs wait for their start."""

    def __init__(
        self, measure: Callable[[], MachineLoad] = machine_load, now: Callable[[], float] = time.monotonic
    ) -> None:
        self._measure = measure
        self._now = now
        self._samples: deque[_Sample] = deque()
        self._free_without_runs = 0

    def admits(self, demand: Demand, running: Sequence[OngoingRun]) -> bool:
        """Return whether a run may start beside others. A single run always may. Ask again a few times a second."""
        if not running:
            self._samples.clear()
        self._sample(running)
        if not running:
            self._free_without_runs = self._samples[-1].load.free_bytes
            return True
        return self._has_cpus(demand, running) and self._has_memory(demand, running)

    def _sample(self, running: Sequence[OngoingRun]) -> None:
        samples = self._samples
        if samples and self._now() < samples[-1].at_s + SAMPLE_S:
            return
        loaded = frozenset(run.name for run in running if Phase.TOPICS in run.ended_phases)
        samples.append(_Sample(self._now(), self._measure(), frozenset(run.name for run in running), loaded))
        while len(samples) > 1 and samples[1].at_s <= samples[-1].at_s - WINDOW_S:
            samples.popleft()

    def _has_cpus(self, demand: Demand, running: Sequence[OngoingRun]) -> bool:
        """The CPUs must suffice for the starts, and the loads must not wait for them too often.

        A start or a load counts with its estimate until a whole window has measured it. Runs that all wait for a timer
        seem to need nothing, so the averages of more than two must fit, too.
        """
        first, last = self._samples[0], self._samples[-1]
        if last.at_s - first.at_s < WINDOW_S:
            return False
        loads = [demand, *(run.demand for run in running if not run.is_draining)]
        average_cpus = sum(load.cpus for load in loads)
        added_cpus = demand.cpus
        if len(running) == 1:
            added_cpus *= SECOND_RUN_SHARE if average_cpus > BUSY_SHARE * last.load.cpus else 1
            average_cpus = 0.0
        elif sum(load.reserved_cpus for load in loads) > USABLE_SHARE * last.load.cpus:
            return False
        added_cpus += sum(run.demand.cpus for run in running if run.name not in first.loaded)
        added_cpus -= DRAIN_SHARE * sum(run.demand.cpus for run in running if run.is_draining)
        start_cpus = sum(run.demand.start_cpus for run in running if run.is_starting and run.name not in first.started)
        return all(
            window.busy_cpus + added_cpus + start_cpus <= USABLE_SHARE * window.cpus
            and window.pressure_with(max(window.busy_cpus + added_cpus, average_cpus)) <= MOST_PRESSURE
            for window in _windows(first, last)
        )

    def _has_memory(self, demand: Demand, running: Sequence[OngoingRun]) -> bool:
        """The new run and those that still start may grow as large as the others are."""
        starting = sum(run.is_starting for run in running)
        free = self._samples[-1].load.free_bytes
        taken = self._free_without_runs - free
        size = max(demand.memory_bytes, taken // max(1, len(running) - starting))
        growth = max(starting * size, sum(run.demand.memory_bytes for run in running) - taken)
        return free - growth >= size + SPARE_BYTES


def _windows(first: _Sample, last: _Sample) -> list[_Window]:
    """Return for each budget what was measured between two samples."""
    span_s = last.at_s - first.at_s
    pressure = (last.load.waited_s - first.load.waited_s) / span_s
    return [
        _Window(budget.cpus, (budget.used_s - first.load.budgets.get(name, budget).used_s) / span_s, pressure)
        for name, budget in last.load.budgets.items()
    ]
