"""`lab search`: what a seed draws, that a failure is found, shrunk and repeated, and that a search continues."""

import json
import shlex
import signal
import subprocess
import sys
from concurrent.futures import Future
from contextlib import nullcontext
from pathlib import Path

import psutil
import pytest

from lab.batch import result_file
from lab.cli.batches import search_run
from lab.cli.batches.search_run import SearchOptions, render_text, run_search
from lab.cli.options.plan_with_options import plan_of
from lab.errors import ExitCode
from lab.plan.planfile import build_plan, tables_text
from lab.plan.schedules.faults import fault_schedule
from lab.stages.checking.options import RunOptions
from lab.stages.results.outcome import Check, Outcome
from lab.systems.rocketmq.built_in.variations import variant
from tests.simulated import SMALL


def test_a_seed_draws_only_what_the_plan_leaves_open():
    tables = {"load": {"clients": 3}, "master": {"flushIntervalCommitLog": 7}}
    plans = [build_plan(variant(tables, build_plan(tables, ""), seed), "") for seed in range(20)]
    assert {plan.load.clients for plan in plans} == {3}
    assert not any("flushIntervalCommitLog" in plan.broker for plan in plans)
    assert {plan.load.consume for plan in plans} == {"pull", "push", "pop"}
    listing = [plan for plan in plans if not plan.nemesis.adaptive]
    assert len({fault_schedule(plan, plan.seed) for plan in listing}) == len(listing) == 15
    assert tables == {"load": {"clients": 3}, "master": {"flushIntervalCommitLog": 7}}


@pytest.mark.parametrize(("flush", "is_drawn"), [("ASYNC_FLUSH", False), ("SYNC_FLUSH", True)])
def test_power_is_cut_only_where_no_loss_is_allowed(flush, is_drawn):
    tables = {"broker": {"flushDiskType": flush}}
    assert ("power:all" in variant(tables, build_plan(tables, ""), 1)["nemesis"]["faults"]) is is_drawn


def drawn_plans(tables):
    return [build_plan(variant(tables, build_plan(tables, ""), seed), "") for seed in range(60)]


def faults_of(plan):
    return {*plan.nemesis.faults, *(step.kind for step in plan.fault)}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "ways"),
    [
        ({"master": {"brokerRole": "SYNC_MASTER"}}, {"switch", "call", "restart"}),
        ({"master": {"brokerRole": "ASYNC_MASTER"}}, {"switch"}),
        ({"cluster": {"promote_by": "call"}}, set()),
        ({"master": {"brokerRole": "SYNC_MASTER"}, "cluster": {"promote_as": "ASYNC_MASTER"}}, set()),
        ({"master": {"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH"}}, set()),
        ({"cluster": {"mode": "dledger"}}, set()),
    ],
)
def test_a_slave_is_promoted_only_where_no_loss_is_allowed(tables, ways):
    assert {plan.cluster.promote_by for plan in drawn_plans(tables) if "promote:slave" in faults_of(plan)} == ways


@pytest.mark.slow
@pytest.mark.parametrize(
    ("load", "is_drawn"),
    [({}, True), ({"consumers": 0}, False), ({"workload": "log"}, False), ({"consumers": 2, "queues": 1}, False)],
)
def test_consumers_are_killed_where_each_one_gets_messages(load, is_drawn):
    plans = [plan for plan in drawn_plans({"load": load}) if "kill:consumer" in faults_of(plan)]
    assert {bool(plan.fault) for plan in plans} == ({True, False} if is_drawn else set())


@pytest.mark.slow
def test_some_seeds_leave_redeliveries_unacknowledged():
    loads = [plan.load for plan in drawn_plans({"load": {"consume": "pop"}})]
    assert {(load.reconsume_share > 0, load.reconsume_times) for load in loads} == {(False, 1), (True, 1), (True, 3)}


class PlayedRuns:
    """Replaces the simulation: a run loses messages if it has the fault `deadly`."""

    slots = 1

    def __init__(self, deadly):
        self.deadly = deadly
        self.seeds = []
        self.interrupt_at = None

    def __call__(self, jobs):
        return nullcontext(self)

    def submit(self, plan, name):
        if plan.seed == self.interrupt_at:
            raise KeyboardInterrupt
        self.seeds.append(plan.seed)
        future = Future()
        fails = self.deadly == "any" or any(fault.spec == self.deadly for fault in fault_schedule(plan, plan.seed))
        future.set_result(Outcome(verdict="invalid" if fails else "valid", records=(Check("C1", not fails),)))
        return future


@pytest.fixture
def search(tmp_path):
    (tmp_path / "plan.toml").write_text('name = "mixed"')
    return lambda **options: run_search(
        tmp_path / "plan.toml", RunOptions(simulated=True), SearchOptions(**options), tmp_path
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("outcome", "shows", "words"),
    [
        (Outcome(verdict="invalid", records=(Check("C1", False),)), True, "it fails there, too"),
        (Outcome(verdict="valid", records=(Check("C1", True),)), False, "it did not show"),
        (Outcome(verdict="unknown"), None, "undecided"),
        (Outcome(why=("no namespaces",)), None, "not tried: no namespaces"),
    ],
)
def test_the_first_failure_is_shrunk_and_tried_in_the_real_lab(search, monkeypatch, outcome, shows, words):
    real_plans = []
    monkeypatch.setattr(search_run, "executor_without_files", PlayedRuns("kill:all"))
    monkeypatch.setattr(search_run, "run_once", lambda plan, out: real_plans.append(plan) or outcome)
    result = search(seeds=100)
    assert (result.exit_code, result.verdicts["invalid"]) == (ExitCode.INVALID, 1)
    smallest = plan_of(Path(shlex.split(result.smallest.repeat)[-1]), RunOptions())
    assert ([step.kind for step in smallest.fault], str(smallest.time_limit)) == (["kill:all"], "10s")
    assert [(plan.simulated, plan.fault) for plan in real_plans] == [(False, smallest.fault)]
    assert smallest.simulated
    assert len(Path(shlex.split(result.smallest.repeat)[-1]).read_text().splitlines()) <= 30
    assert result.real.shows is shows
    assert f"real lab: {words}" in render_text(result)


@pytest.mark.slow
def test_an_interrupted_search_goes_on_where_it_was(search, monkeypatch):
    runs = PlayedRuns("none")
    monkeypatch.setattr(search_run, "executor_without_files", runs)
    runs.interrupt_at = 4
    with pytest.raises(KeyboardInterrupt):
        search(seeds=6)
    runs.interrupt_at = None
    result = search(seeds=6)
    assert (runs.seeds, result.verdicts, result.exit_code) == ([1, 2, 3, 4, 5, 6], {"valid": 6}, ExitCode.VALID)


@pytest.mark.slow
def test_a_search_starts_over_with_other_checkers(search, monkeypatch, tmp_path, capsys):
    runs = PlayedRuns("none")
    checker = tmp_path / "checkers" / "check.py"
    digest = result_file.code_digest.__wrapped__
    monkeypatch.setattr(search_run, "executor_without_files", runs)
    monkeypatch.setattr(result_file, "code_digest", lambda: digest(tmp_path))
    checker.parent.mkdir()
    checker.write_text("VALID = True")
    runs.interrupt_at = 3
    with pytest.raises(KeyboardInterrupt):
        search(seeds=3)
    checker.write_text("VALID = False")
    runs.interrupt_at = None
    search(seeds=3)
    assert runs.seeds == [1, 2, 1, 2, 3]
    assert "has the verdicts of other checks or nodes" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(("result", "seeds"), [("[]", [1, 2, 3]), ("['wrong']", [1, 2, 1, 2, 3])])
def test_a_search_starts_over_if_the_plans_own_check_has_changed(search, monkeypatch, tmp_path, result, seeds):
    runs = PlayedRuns("none")
    monkeypatch.setattr(search_run, "executor_without_files", runs)
    (tmp_path / "plan.toml").write_text('name = "mixed"\njudge.add = ["own.py"]')
    (tmp_path / "own.py").write_text("def check(rows, faults): return []")
    runs.interrupt_at = 3
    with pytest.raises(KeyboardInterrupt):
        search(seeds=3)
    (tmp_path / "own.py").write_text(f"def check(rows, faults): return {result}")
    runs.interrupt_at = None
    search(seeds=3)
    assert runs.seeds == seeds


ENDLESS_RUNS = """
import os, signal
from lab.batch import simulated_runs
from lab.cli.batches import shipped_suites
from lab.cli.main import main

def endless(*_):
    print(os.getpid(), flush=True)
    signal.pause()

simulated_runs.judge_simulated = shipped_suites.carry_out = endless
main()
"""


@pytest.mark.slow
@pytest.mark.parametrize("command", ["search search-dledger", "suite --simulated --only S7"])
def test_sigterm_ends_a_batch_with_its_workers(command, tmp_path):
    arguments = [sys.executable, "-c", ENDLESS_RUNS, *command.split(), "--jobs", "1", "--out", str(tmp_path)]
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as lab:
        worker = psutil.Process(int(lab.stdout.readline()))
        lab.send_signal(signal.SIGTERM)
        code = lab.wait(120)
        if is_left := worker.is_running():
            worker.kill()
        assert (code, is_left) == (ExitCode.UNKNOWN, False)
        assert "the same command continues from here" in lab.stderr.read()


@pytest.mark.thorough
def test_a_planted_flaw_is_found_and_the_printed_line_repeats_it(tmp_path):
    plan = tmp_path / "plan.toml"
    plan.write_text(tables_text({**SMALL, "cluster": {"replicas": 1}, "nemesis": {"faults": ["pause:master"]}}))

    def lab(*arguments):
        command = [sys.executable, "-m", "lab", *arguments, "--json", "--out", str(tmp_path)]
        done = subprocess.run(command, capture_output=True, check=False)
        assert done.returncode == ExitCode.INVALID, done.stderr
        return json.loads(done.stdout)

    (finding,) = lab("search", str(plan), "--flaw", "drop-acked", "--jobs", "1", "--no-shrink", "--no-real")["findings"]
    assert " ".join(lab(*shlex.split(finding["repeat"])[1:])["why"][:2]) == finding["reason"]


def test_an_interrupted_search_reports_what_it_has_found(search, monkeypatch):
    runs = PlayedRuns("any")
    runs.interrupt_at = 2
    monkeypatch.setattr(search_run, "executor_without_files", runs)
    result = search(seeds=6, keep_going=True)
    assert (result.exit_code, [finding.seed for finding in result.findings]) == (ExitCode.INVALID, [1])
