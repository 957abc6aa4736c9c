"""Comparisons and suites use the whole machine, unless that can change a verdict, and say so where times suffer."""

import signal
from concurrent.futures import Future
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from checkers.results.result_warnings import Figure, WarningKind
from lab.batch import admission, suite
from lab.batch.admission import simulations_at_once
from lab.batch.machine_load import CpuBudget, MachineLoad
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell, CellRun
from lab.cli.batches import comparison_run
from lab.cli.main import main
from lab.errors import SetupError
from lab.interrupts import Terminated
from lab.plan.plan import Plan
from lab.show import Silent
from lab.stages.results.outcome import Outcome

SYSTEM_FILE = Path(__file__).parents[3] / "live" / "consuming_system.py"


@pytest.mark.parametrize(("quota", "free_mb", "runs"), [(64, 64_000, 16), (1.5, 64_000, 2), (64, 1300, 3), (64, 9, 1)])
def test_simulations_take_all_cores_within_the_limits_of_a_container(quota, free_mb, runs):
    load = MachineLoad({"machine": CpuBudget(16, 0), "container": CpuBudget(quota, 0)}, free_mb << 20)
    assert simulations_at_once(load) == runs


@pytest.mark.parametrize(
    ("arguments", "jobs"),
    [
        ([], None),
        (["--set", "judge.bounds.rto_s=30"], 1),
        (["--monitor", "true"], 1),
        (["--system", str(SYSTEM_FILE)], 1),
        (["--set", "judge.bounds.rto_s=30", "--simulated"], 16),
        (["--time-limit", "30m", "--rate", "400", "--simulated"], 2),
    ],
)
def test_fewer_runs_go_on_at_once_where_company_could_change_the_verdict(arguments, jobs, tmp_path, monkeypatch):
    executions = []

    def with_runs(result, cells, execution, file):
        executions.append(execution)
        return result

    monkeypatch.setattr(admission, "machine_load", lambda: MachineLoad({"machine": CpuBudget(16, 0)}, 8 << 30))
    monkeypatch.setattr(comparison_run, "_with_runs", with_runs)
    monkeypatch.setattr(comparison_run, "enter_namespace", nullcontext)
    monkeypatch.setattr(comparison_run, "refuse_lacking", nullcontext)
    result = CliRunner().invoke(main, ["run", "--nemesis", "kill", "--seeds", "2", "--out", str(tmp_path), *arguments])
    assert [execution.jobs for execution in executions] == [jobs], result.output


@pytest.mark.parametrize(("had_company", "simulated", "is_marked"), [(1, 0, True), (0, 0, False), (1, 1, False)])
def test_a_latency_that_was_measured_in_company_is_marked(had_company, simulated, is_marked):
    outcome = Outcome(verdict="valid", simulated=simulated)
    run = CellRun(scenario="", configuration="", seed=1, rate=1, outcome=outcome, had_company=had_company)
    kinds = [warning.kind for warning in run.shown_outcome.remarks if Figure.LATENCY in warning.figures]
    assert kinds == [WarningKind.PARALLEL_RUNS] * is_marked


def test_the_cells_of_a_comparison_take_turns_in_parallel_too(tmp_path, monkeypatch):
    started = []

    def start(_, run):
        started.append((run.rate, run.seed))
        future = Future()
        future.set_result(Outcome(why=("not run",)))
        return future

    monkeypatch.setattr(suite.CellBatch, "_started", start)
    CliRunner().invoke(main, ["run", "--simulated", "--vary=rate=10,20", "--seeds=3", "--jobs=3", f"--out={tmp_path}"])
    assert started == [(10, 1), (20, 1), (10, 2), (20, 2), (10, 3), (20, 3)]


@pytest.mark.parametrize("seeds", [(1, 2), (2, 1)])
def test_a_table_shows_the_same_run_whichever_has_ended_first(seeds, tmp_path, monkeypatch):
    runs = [CellRun(scenario="", configuration="", seed=n, rate=1, outcome=Outcome(verdict="valid")) for n in seeds]
    monkeypatch.setattr(TableRuns, "of", lambda *_: runs)
    with TableRuns(tmp_path / suite.FILE, [], tmp_path, Execution(), Silent()) as table:
        assert table.result(Cell("", "", "", None, seed=1, rate=1)).worst.seed == 1


class InterruptedAgenda:
    """Three cells, and an interruption as soon as the first runs have begun."""

    def __init__(self, interrupt):
        self.interrupt = interrupt

    def cells(self):
        return [replace(Cell("", "", "", None, seed=1, rate=1), scenario=name) for name in "abc"]

    def note_running(self, running):
        raise self.interrupt


def ending(plan, out):
    raise SetupError("ended")


def endless(plan, out):
    signal.pause()


@pytest.mark.parametrize(
    ("interrupt", "simulate", "wait_s", "stored"),
    [
        (KeyboardInterrupt, ending, 300, ["a", "b"]),
        (KeyboardInterrupt, endless, 0.1, []),
        (Terminated, ending, 300, []),
    ],
)
def test_ctrl_c_keeps_the_simulations_that_end_soon(interrupt, simulate, wait_s, stored, tmp_path, monkeypatch):
    monkeypatch.setattr(suite, "FINISHING_S", wait_s)
    with TableRuns(tmp_path / suite.FILE, [], tmp_path, Execution(2, simulate=simulate), Silent()) as runs:
        runs.carry_out(InterruptedAgenda(interrupt), lambda *_: Plan())
    assert runs.interrupted
    assert sorted(run.scenario for run in runs.ended) == stored
