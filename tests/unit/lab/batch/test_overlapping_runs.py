"""A table starts its next run as soon as that cannot lengthen a downtime which another run measures."""

from concurrent.futures import Future
from dataclasses import replace

import pytest

from lab.batch.admission import Admission, Demand
from lab.batch.executors import LocalExecutor
from lab.batch.machine_load import CpuBudget, MachineLoad
from lab.batch.result_file import ResultFile
from lab.batch.suite import FILE, CellBatch
from lab.batch.suite_cells import Cell, CellRun
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.show import Silent
from lab.stages.results.outcome import Outcome

PHASES = [*Phase]
PHASE_S = 10


class PlayedRuns(LocalExecutor):
    """Runs whose phases each take ten seconds of a virtual clock, on two idle CPUs."""

    def __init__(self, out):
        super().__init__(9, out)
        self.now_s = 0
        self.began_s = {}
        self.futures = {}
        self.low_phases = set()  # the number of a run, and a phase in which it had a low priority

    def submit(self, plan, name):
        self.began_s[name], self.futures[name] = self.now_s, Future()
        return self.futures[name]

    def ended_phases(self, name):
        return set(PHASES[: (self.now_s - self.began_s[name]) // PHASE_S])

    def set_priority(self, name, *, is_low):
        if is_low:
            self.low_phases.add((list(self.began_s).index(name), PHASES[len(self.ended_phases(name))]))

    def tick(self):
        self.now_s += 1
        for name, future in self.futures.items():
            if Phase.JUDGING in self.ended_phases(name) and not future.done():
                future.set_result(Outcome(verdict="valid"))

    def phase_of_first_when_last_began(self):
        """Return None if the first run was over."""
        first_s, *_, last_s = self.began_s.values()
        return [*PHASES, None][(last_s - first_s) // PHASE_S]


def played(cells, tmp_path, monkeypatch):
    """Return the executor after it has played the cells, and their results."""
    cells = [replace(cell, scenario=f"run{number}") for number, cell in enumerate(cells)]
    with PlayedRuns(tmp_path) as runs, ResultFile(tmp_path / FILE, (), CellRun, Silent()) as results:
        monkeypatch.setattr(CellBatch, "_wait_briefly", runs.tick)
        admission = Admission(lambda: MachineLoad({"machine": CpuBudget(2, 0)}, 64 << 30), lambda: runs.now_s)
        CellBatch(cells, results, runs, lambda *_: Plan(), repeat=None, show=Silent(), admission=admission).carry_out()
        return runs, results.results


USUAL = Cell("", "", "", "valid", seed=1, rate=10, demand=Demand(cpus=0.4, start_cpus=0.1))
ALONE = replace(USUAL, is_alone=True)
ALONE_IN_FAULTS = replace(ALONE, alone_through=Phase.FAULTS)


@pytest.mark.parametrize(
    ("cells", "phase", "had_company"),
    [
        ([USUAL] * 3, Phase.START, True),
        ([USUAL] * 4, Phase.DRAIN, True),
        ([ALONE, USUAL], Phase.DRAIN, False),
        ([ALONE, ALONE], None, False),
        ([ALONE_IN_FAULTS, USUAL], Phase.RECOVERY, True),
        ([ALONE_IN_FAULTS, ALONE_IN_FAULTS], Phase.RECOVERY, True),
        ([ALONE_IN_FAULTS, ALONE], None, False),
        ([USUAL, ALONE_IN_FAULTS], None, False),
    ],
)
def test_the_phase_in_which_a_run_lets_the_next_one_begin(cells, phase, had_company, tmp_path, monkeypatch):
    runs, results = played(cells, tmp_path, monkeypatch)
    assert (runs.phase_of_first_when_last_began(), results[0].had_company) == (phase, had_company)


@pytest.mark.parametrize(
    ("cells", "low_phases"),
    [([USUAL], set()), ([ALONE, ALONE], set()), ([ALONE, USUAL], {(1, Phase.START), (0, Phase.JUDGING)})],
)
def test_a_start_and_a_judging_give_way_only_to_a_cluster_that_is_up(cells, low_phases, tmp_path, monkeypatch):
    assert played(cells, tmp_path, monkeypatch)[0].low_phases == low_phases
