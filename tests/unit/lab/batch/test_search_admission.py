"""Without --jobs, a search starts as many runs side by side as the machine has room for."""

from concurrent.futures import Future
from functools import partial

import pytest

from lab.batch.admission import Admission, Demand
from lab.batch.machine_load import CpuBudget, MachineLoad
from lab.batch.real_search import search_runs
from lab.batch.real_search.examined_run import ExaminedRun
from lab.batch.result_file import ResultFile
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.show import Silent

RUN_S = 100
RUNS = 8


class TwoCpus:
    """An executor and its machine. Each tick takes a simulated second, and a run `RUN_S`."""

    slots = RUNS + 1

    def __init__(self, busy_cpus):
        self.busy_cpus = busy_cpus
        self.now_s = 0
        self.ends_s = {}
        self.most_runs = 0

    def submit(self, plan, name):
        future = Future()
        self.ends_s[future] = self.now_s + RUN_S
        self.most_runs = max(self.most_runs, len(self.ends_s))
        return future

    def set_priority(self, name, *, is_low):
        pass

    def ended_phases(self, name):
        return {Phase.START, Phase.TOPICS}

    def tick(self):
        self.now_s += 1
        for future, end_s in list(self.ends_s.items()):
            if end_s <= self.now_s:
                del self.ends_s[future]
                future.set_result(ExaminedRun(verdict="valid"))

    def measure(self):
        return MachineLoad({"machine": CpuBudget(2, self.busy_cpus * self.now_s)}, 64 << 30)


@pytest.mark.parametrize(("busy_cpus", "run_cpus", "most_runs"), [(0, 0.3, 4), (0, 0.8, 2), (2, 0.4, 1)])
def test_the_free_cpu_time_decides_how_many_runs_overlap(tmp_path, monkeypatch, busy_cpus, run_cpus, most_runs):
    machine = TwoCpus(busy_cpus)
    monkeypatch.setattr(search_runs, "Admission", partial(Admission, machine.measure, lambda: machine.now_s))
    monkeypatch.setattr(search_runs.SearchRuns, "_wait_briefly", machine.tick)
    ended = []
    demand = Demand(cpus=run_cpus)
    with ResultFile(tmp_path / "results.jsonl", {}, search_runs.SearchRun, Silent()) as results:
        runs = search_runs.SearchRuns("", results, machine, made=ended.append, waiting=list, demand=demand)
        runs.repeat(Plan(seed=seed) for seed in range(RUNS))
    assert machine.most_runs == most_runs
    assert len(ended) == RUNS
