"""`lab run --vary`: which runs it makes, and what its table says about them."""

import csv
import json
import subprocess
import sys
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

import brokerlab
from checkers.declarations.check_names import CheckCode
from checkers.history.builder import load_history
from checkers.text.passwords import masked_command
from lab.batch import suite
from lab.batch.comparison.combinations import combinations
from lab.batch.suite_cells import PARALLEL_RUNS
from lab.batch.table.data import publish, render_csv, render_json
from lab.batch.table.documents import render_page, render_screen
from lab.cli.main import main
from lab.errors import ExitCode
from lab.plan.planfile import tables_text
from lab.stages.checking.options import RunOptions
from lab.stages.results.outcome import Check, Fault, Outcome, read_outcome
from tests import batch_results
from tests.simulated import SMALL

LAB = Path(sys.executable).with_name("lab")
FLUSH = ("--vary", "flushDiskType=ASYNC_FLUSH,SYNC_FLUSH")
VALID = Outcome(verdict="valid", lost=0, rto_s=(1.0, 1.5))
LOSING = Outcome(verdict="invalid", lost=7, rto_s=(2.0, 2.5))
UNKNOWN = Outcome(verdict="unknown", lost=0, undecided=99, rto_s=(50.0, None))


def lab_run(plan, out, *arguments):
    return CliRunner().invoke(main, ["run", str(plan), "--simulated", "--out", str(out), *arguments])


class PlayedExecutor:
    """Ends each run at once with the next of its `outcomes`. Without a further one, the user presses Ctrl-C."""

    slots = 1

    def __init__(self):
        self.outcomes = []
        self.started = []

    def submit(self, plan, name):
        if not self.outcomes:
            raise KeyboardInterrupt
        self.started.append((plan.broker["flushDiskType"], plan.seed))
        future = Future()
        future.set_result(self.outcomes.pop(0))
        return future


@pytest.fixture
def executor(monkeypatch):
    played = PlayedExecutor()
    monkeypatch.setattr(suite.TableRuns, "_executor", played)
    return played


def test_cells_take_turns_with_the_same_seeds_and_resume(executor, tmp_path):
    arguments = ("power-loss", tmp_path, *FLUSH, "--seeds", "2", "--set", "seed=4", "--json")
    executor.outcomes = [VALID] * 3
    interrupted = lab_run(*arguments)
    assert (interrupted.exit_code, json.loads(interrupted.stdout)["missing_runs"]) == (ExitCode.UNKNOWN, 1)
    executor.outcomes = [VALID] * 9
    resumed = lab_run(*arguments)
    assert resumed.exit_code == ExitCode.VALID
    assert [run["earlier"] for cell in json.loads(resumed.stdout)["cells"] for run in cell["runs"]] == [
        True,
        True,
        True,
        False,
    ]
    assert executor.started == [("ASYNC_FLUSH", 4), ("SYNC_FLUSH", 4), ("ASYNC_FLUSH", 5), ("SYNC_FLUSH", 5)]


@pytest.mark.parametrize(
    ("outcomes", "code"),
    [
        ([VALID, UNKNOWN], ExitCode.UNKNOWN),
        ([UNKNOWN, LOSING], ExitCode.INVALID),
        ([VALID, Outcome(why=("no namespaces",))], ExitCode.SETUP_FAILED),
    ],
)
def test_the_worst_run_decides_and_none_is_replaced(executor, tmp_path, outcomes, code):
    executor.outcomes = [*outcomes, VALID]
    assert lab_run("power-loss", tmp_path, *FLUSH, "--seeds", "1").exit_code == code
    assert len(executor.started) == 2


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("--vary", "flushDiskType=SYNC_FLUSH,SYNK_FLUSH"), "with flushDiskType=SYNK_FLUSH"),
        (("--vary", "rate=1,many"), "whole number"),
        (("--vary", "rate=1,2", "--set", "load.rate=3"), "another option"),
        (("--vary", "flushDiskType=SYNC_FLUSH"), "two or more"),
        (("--vary", "load.rate=1,,2"), "two or more"),
        (("--vary", "load.rate=1,1"), "twice"),
        (("--vary", "load.rate=1,[2"), "not closed"),
        (("--vary", "seed=1,2"), "--seeds"),
        ((*FLUSH, *FLUSH), "another option"),
        (("--vary", "cluster.mode=a,b", "--mode", "dledger"), "another option"),
        ((*FLUSH, "--seeds", "501"), "at most 1,000"),
        (("--csv",), "for a comparison"),
    ],
)
def test_a_mistake_in_any_cell_prevents_all_runs(executor, tmp_path, arguments, words):
    executor.outcomes = [VALID]
    result = lab_run("power-loss", tmp_path, *arguments)
    assert (result.exit_code, executor.started) == (ExitCode.USAGE, [])
    assert words in result.output


def test_the_remarks_on_a_csv_go_to_stderr(executor, tmp_path):
    executor.outcomes = [replace(VALID, remarks=(PARALLEL_RUNS,))] * 2
    result = lab_run("power-loss", tmp_path, *FLUSH, "--seeds", "1", "--csv")
    assert [row["valid"] for row in csv.DictReader(result.stdout.splitlines())] == ["1", "1"]
    assert PARALLEL_RUNS.text in result.stderr


def test_a_value_may_have_commas_or_be_empty():
    cells = combinations(['key=a, "b,c",[1,2],""'], RunOptions(), 1)
    assert [cell.options.settings for cell in cells] == [("key=a",), ("key=b,c",), ("key=[1,2]",), ("key=",)]


def test_our_nodes_get_one_cell_beside_several_releases():
    cells = combinations(["system=python,rocketmq", "release=4.9.7,5.5.1"], RunOptions(), 1)
    assert [cell.options.version for cell in cells] == [None, "4.9.7", "5.5.1"]


def test_no_label_has_a_password():
    cells = combinations(["requirepass=hunter-one,hunter-two"], RunOptions(), 1)
    assert [("hunter" in cell.label, "hunter" in cell.options.settings[0]) for cell in cells] == [(False, True)] * 2
    assert "hunter" not in masked_command(["lab", "run", "--vary=requirepass=hunter-one,hunter-two"])


def comparison_of(*outcomes, value="a"):
    return batch_results.comparison(batch_results.cell(*outcomes, value=value))


def cell_of(*outcomes):
    return json.loads(render_json(comparison_of(*outcomes)))["cells"][0]


def test_unknown_runs_are_counted_apart():
    cell = cell_of(VALID, LOSING, UNKNOWN)
    assert [cell[key] for key in ("valid", "invalid", "unknown", "runs_with_loss")] == [1, 1, 1, 1]
    assert (cell["figures"]["lost"], cell["figures"]["rto_s"]) == ([0, 7], [1.0, 2.5])
    assert (cell_of(UNKNOWN)["runs_with_loss"], cell_of(UNKNOWN)["figures"]["lost"]) == (None, None)


def test_a_range_includes_what_may_be_lost_and_an_outage_without_an_end():
    comparison = comparison_of(VALID, replace(LOSING, undecided=3, rto_s=(9.0, None)))
    (row,) = csv.DictReader(render_csv(comparison).splitlines())
    assert [row[key] for key in ("max_lost", "min_rto_s", "max_rto_s", "max_send_p50_ms")] == ["10", "1.0", "inf", ""]


def fault(title, lost, *, is_cause=True, proof="true", no_risk=None):
    rpo = {"rpo_count": [lost, lost], "proven": is_cause}
    return Fault(title=title, rpo=rpo, injection_proof=proof, no_risk=no_risk)


def test_a_loss_that_belongs_to_no_fault_has_a_row_of_its_own():
    losses = Check(checker="C16", metrics={"RPO unattributed messages": [7, 7]})
    figures = cell_of(VALID, replace(LOSING, faults=(fault("kill", 0),), records=(losses,)))["figures"]
    assert (figures["lost:kill"], figures["lost_unattributed"]) == ([0, 0], [0, 7])


def test_faults_are_matched_by_title_and_only_tested_ones_count_as_harmless():
    first = (fault("kill", 0), fault("power", 7), fault("kill", 2, is_cause=False))
    second = (fault("power", 5), fault("pause", 0, proof="false"), fault("disk", 0, no_risk="empty-queue"))
    figures = cell_of(replace(LOSING, faults=first), replace(LOSING, faults=second))["figures"]
    of_faults = {key: bounds for key, bounds in figures.items() if key.startswith("lost:")}
    assert of_faults == {"lost:kill": [0, 0], "lost:power": [5, 7], "lost:kill #2": [0, 2]}


def test_a_value_stays_text(tmp_path):
    comparison = comparison_of(LOSING, value="=<script>\x1b")
    publish(comparison, tmp_path / "a.html")
    assert "<script>" not in (tmp_path / "a.html").read_text()
    assert (tmp_path / "a.csv").read_text().splitlines()[1].startswith("'=")
    assert "\x1b" not in render_screen(comparison, None)


def test_many_cells_get_a_row_each():
    cells = (batch_results.cell(VALID, value=f"value-{number}") for number in range(20))
    lines = render_screen(batch_results.comparison(*cells), None, 80).splitlines()
    assert (sum(line.startswith("value-") for line in lines), max(map(len, lines)) <= 80) == (20, True)


@pytest.mark.slow
def test_a_power_cut_separates_the_flush_modes_also_in_python(tmp_path):
    tables = {**SMALL, "cluster": {"replicas": 1}, "fault": [{"kind": "power:all", "at": "3s", "for": "1s"}]}
    plan = tmp_path / "plan.toml"
    plan.write_text(tables_text(tables | {"broker": {"flushDiskType": "SYNC_FLUSH"}}))
    options = (*FLUSH, "--seed", "2", "--seeds", "1", "--simulated", "--json")
    done = subprocess.run([LAB, "run", plan, *options], cwd=tmp_path, capture_output=True)
    assert done.returncode == ExitCode.INVALID, done.stderr
    lossy, safe = json.loads(done.stdout)["cells"]
    assert (lossy["linearizable"]["sends"], safe["linearizable"]["sends"]) == ({"no": 1}, {"yes": 1})
    assert 20 < safe["figures"]["acknowledged_per_s"][0] < SMALL["load"]["rate"]
    kinds = {shared["remark"]["kind"] for shared in json.loads(done.stdout)["typed_remarks"]}
    assert {"quick-routing", "fault-length"} <= kinds
    (advice,) = read_outcome(Path(lossy["runs"][0]["folder"], "verdict.json")).advice
    assert "--vary" not in advice
    history = load_history(Path(lossy["runs"][0]["folder"], "history.jsonl.zst"))
    assert not history.meta.started.command, "advice would repeat the comparison of a plan with its own `vary`"
    (page,) = tmp_path.glob("runs/*-compared-*.html")
    assert str(Path(safe["runs"][0]["report"]).relative_to(page.parent)) in page.read_text()

    verdict = brokerlab.run(plan, tmp_path, simulated=True, settings={"flushDiskType": "ASYNC_FLUSH"}, seed=2)
    assert (verdict.seed, [verdict.summary.lost] * 2) == (2, lossy["figures"]["lost:power all"])


def test_the_csv_has_the_figures_in_the_order_of_the_table():
    comparison = comparison_of(replace(VALID, operations=1))
    header = render_csv(comparison).splitlines()[0]
    assert "".join(f"min_{figure.key},max_{figure.key}," for figure in comparison.figures) + "linearizable_" in header


@pytest.mark.parametrize("lost", [0, 120])
def test_lost_messages_with_a_weaker_answer_have_a_row(lost):
    outcome = replace(VALID, records=(Check(CheckCode.LOSS_PER_FAULT, counts={"lost weaker": lost}),))
    comparison = comparison_of(outcome)
    assert json.loads(render_json(comparison))["cells"][0]["figures"]["lost_weak"] == [lost, lost]
    assert ("gone later" in render_page(comparison, Path("page.html")).decode()) == bool(lost)


@pytest.mark.parametrize(
    ("option", "text", "values"),
    [
        ("rate", "load.rate=50,200", [50, 200]),
        ("replicas", "cluster.replicas=2,5", [2, 5]),
        ("clients", "clients=1,2", [1, 2]),
    ],
)
def test_a_varied_value_replaces_that_of_its_option(option, text, values):
    cells = combinations([text], RunOptions(**{option: 3}), 1)
    assert [getattr(cell.options, option) for cell in cells] == values
