"""`lab suite`: which tries a cell gets, what they show, and that an interrupted suite goes on."""

import json
import os
import signal
from concurrent.futures import Future
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from checkers.results.verdict import Record, Validity, Verdict
from lab.batch.executors import DaskExecutor, LocalExecutor
from lab.batch.result_file import ResultFile
from lab.batch.suite import FILE, CellBatch, Execution, TableRuns, runs_of
from lab.batch.suite_cells import Cell, CellRun, next_run, state, worst_run
from lab.cli.batches.scenario_catalogue import read_scenarios, select_cells
from lab.cli.batches.shipped_suites import SuiteRequest, run_suite
from lab.cli.main import main
from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.plan import FaultStep, Plan
from lab.plan.shipped_plans import SHIPPED
from lab.show import Silent
from lab.stages.checking.options import RunOptions
from lab.stages.results.expectation import State, state_of
from lab.stages.results.outcome import NOT_RUN, REFUSAL, Outcome, decode_outcome
from tests.examples import thorough
from tests.unit.lab.judged_outcomes import interrupted_run, judged

MUST_LOSE = Cell("S7", "the master is lost", "async", "invalid", seed=7, rate=200)
MUST_HOLD = Cell("S7", "the master is lost", "sync", "valid", seed=7, rate=200)


def one(cell, verdict, seed=7, rate=200, **more):
    outcome = Outcome(verdict=verdict, **more)
    return CellRun(scenario=cell.scenario, configuration=cell.configuration, seed=seed, rate=rate, outcome=outcome)


def test_a_promise_is_tried_once_and_a_single_loss_breaks_it():
    assert next_run(MUST_HOLD, [], None) == (7, 200)
    assert next_run(MUST_HOLD, [one(MUST_HOLD, "valid")], None) is None
    broken = [one(MUST_HOLD, "valid"), one(MUST_HOLD, "invalid", 8), one(MUST_HOLD, "valid", 9)]
    assert state(MUST_HOLD, broken) is State.OTHERWISE


def test_a_loss_that_did_not_come_is_looked_for_with_more_load_and_never_taken_for_safety():
    tries = []
    while due := next_run(MUST_LOSE, tries, 1):
        tries.append(one(MUST_LOSE, "valid", *due))
    assert [(found.seed, found.rate) for found in tries] == [(7, 200), (8, 400), (9, 800)]
    assert state(MUST_LOSE, tries) is State.OPEN
    assert state(MUST_LOSE, [*tries, one(MUST_LOSE, "invalid", lost=3)]) is State.EXPECTED
    assert state(MUST_LOSE, [*tries, one(MUST_LOSE, "invalid", lost=0)]) is State.OTHERWISE, "it lost nothing"


def test_a_single_run_of_a_scenario_is_held_to_the_same():
    """`lab scenario run` in a pipeline: a broken promise of another kind does not stand for the loss that must come."""
    survival = Record("C1", "", Validity.INVALID, counts={"attempted": 9, "SEND_OK": 9, "lost": 3})
    lost = Verdict(Validity.INVALID, (), (survival,), "", (), 7, "", "invalid", other_failures={"lost": ()})
    assert state_of([decode_outcome(lost.encode())], "lost") is State.EXPECTED
    assert state_of([decode_outcome(replace(lost, records=()).encode())], "lost") is State.OTHERWISE
    assert state_of([decode_outcome(replace(lost, valid=Validity.UNKNOWN).encode())], "lost") is State.OPEN
    assert state_of([decode_outcome(replace(lost, valid=Validity.VALID).encode())], "lost") is State.OTHERWISE


def test_what_proves_nothing_is_tried_again_with_the_same_load():
    assert next_run(MUST_HOLD, [one(MUST_HOLD, "unknown")], None) == (8, 200)
    assert next_run(MUST_LOSE, [one(MUST_LOSE, NOT_RUN)], 1) == (8, 200)
    assert state(MUST_HOLD, [one(MUST_HOLD, "unknown")]) is State.OPEN


def test_a_valid_run_is_not_the_unknown_one_that_a_cell_expects():
    cell = replace(MUST_HOLD, expected="unknown")
    assert state(cell, [one(cell, "valid")]) is State.OTHERWISE


def test_a_valid_run_ends_the_tries_but_does_not_make_up_for_an_unknown_one():
    tries = [one(MUST_HOLD, "valid"), one(MUST_HOLD, "unknown", 8)]
    assert state(MUST_HOLD, tries) is State.OPEN
    assert next_run(MUST_HOLD, tries, None) is None
    assert state(MUST_HOLD, [*tries, one(MUST_HOLD, NOT_RUN, 9)]) is State.REFUSED


def test_tries_that_run_are_not_begun_twice():
    assert next_run(MUST_LOSE, [one(MUST_LOSE, "invalid", 8)], 3, running=[7]) == (9, 200)
    assert next_run(MUST_HOLD, [], None, running=[7]) is None


def results_of(path, suite, show=None, **more):
    return ResultFile(path / FILE, suite, CellRun, show or Silent(), **more)


def test_an_interrupted_suite_goes_on_and_a_finished_one_begins_anew(tmp_path):
    suite = (MUST_HOLD.key, MUST_LOSE.key)
    with results_of(tmp_path, suite) as results:
        results.add(one(MUST_HOLD, "valid"))
        with pytest.raises(PlanError, match="another batch is running"):
            results_of(tmp_path, suite)
    with (tmp_path / FILE).open("ab") as file:
        file.write(b'{"scenario":"S7","config')  # the machine went down as it wrote
    with results_of(tmp_path, suite) as results:
        assert [run.outcome.verdict for run in runs_of(MUST_HOLD, results)] == ["valid"]
        results.add(one(MUST_LOSE, "invalid", lost=3, acknowledged=9))
    with results_of(tmp_path, suite) as results:
        assert [run.outcome.lost for run in results.results] == [None, 3]
        results.finish()
    with results_of(tmp_path, suite) as results:
        assert results.results == []
        results.add(one(MUST_HOLD, "valid"))
    for other in ((MUST_HOLD.key,), (MUST_LOSE.key,)):
        with results_of(tmp_path, other) as results:
            assert results.results == [], "results of another suite are none of this one"
            results.add(one(MUST_HOLD, "valid"))


def test_results_of_an_earlier_release_are_refused_in_a_sentence(tmp_path):
    """Its table was to be complete in 42 minutes, and begins again: whoever waits for it must know why."""
    suite = (MUST_HOLD.key,)
    said = []
    show = SimpleNamespace(line=said.append)
    (tmp_path / FILE).write_text('{"format":1,"cells":[["S7","sync"]]}\n{"scenario":"S7","verdict":"valid"}\n')
    with results_of(tmp_path, suite, show) as results:
        assert results.results == []
        results.add(one(MUST_HOLD, "valid"))
    assert said == [f"{tmp_path / FILE} was written by another release; the batch starts over"]
    with results_of(tmp_path, (), show) as results:
        assert (results.results, len(said)) == ([], 1)


@pytest.mark.slow
def test_cells_are_chosen_by_scenario_and_configuration():
    scenarios = read_scenarios()
    assert [cell.key for cell in select_cells(scenarios, ("s7,S10", "async"))] == [("S7", "async"), ("S10", "async")]
    assert len(select_cells(scenarios)) == sum(len(found.verdicts()) for found in scenarios.all)
    with pytest.raises(PlanError, match="did you mean 'S10'"):
        select_cells(scenarios, ("S100",))
    with pytest.raises(PlanError, match="leaves no cell"):
        select_cells(scenarios, ("S13", "async"))
    assert {cell.rate for cell in select_cells(scenarios, ("S1",), RunOptions(rate=50))} == {50}


def test_releases_have_cells_and_verdicts_of_their_own():
    scenarios = read_scenarios()
    release = RunOptions(system="rocketmq", version="5.3.3")
    cells = {cell.key: cell.expected for cell in select_cells(scenarios, ("S3,S12", "sync-flush"), release)}
    assert cells == {("S3", "sync-flush"): "valid", ("S12", "sync-flush"): "lost"}
    assert [cell.expected for cell in select_cells(scenarios, ("S3,S12", "sync-flush"))] == ["valid"]
    with pytest.raises(PlanError, match="S3 is only for releases"):
        scenarios.plan(scenarios.scenario("S3"), "async")


@pytest.mark.slow
def test_apaches_suite_has_only_plans_that_its_brokers_can_run():
    cells = select_cells(read_scenarios(), options=RunOptions(system="rocketmq", version="5.3.3"))
    assert {"S7", "S9", "M1"} & {cell.scenario for cell in cells} == {"S7"}


def test_a_plan_of_the_user_that_is_called_scenarios_is_only_a_plan(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("plans").mkdir()
    Path("plans/scenarios.toml").write_text('name = "scenarios"\ntime_limit = "20s"\n')
    result = CliRunner().invoke(main, ["scenario", "list"])
    assert (result.exit_code, result.output[:3]) == (0, "S1 ")


def test_a_group_of_five_may_be_asked_in_its_own_way():
    scenarios = read_scenarios()
    struck = {name: scenarios.plan(scenarios.scenario("S31"), name).fault for name in ("dledger3", "dledger5")}
    assert {name: len(faults) for name, faults in struck.items()} == {"dledger3": 3, "dledger5": 5}


@pytest.mark.slow
def test_the_documents_show_what_is_expected():
    """Every scenario, and in bold where messages must be lost."""
    scenarios = read_scenarios()
    text = (SHIPPED.parent / "nodes" / "reference" / "scenarios.md").read_text()
    _, *lines = (
        line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith(("| | s", "| S", "| M"))
    )
    across = ["async", "sync", "sync-flush", "dledger3", "dledger5"]
    shown = {(row[0], name): cell for row in lines for name, cell in zip(across, row[2:], strict=False) if cell.strip()}
    expected = {cell.key: bool(cell.harm) for cell in select_cells(scenarios)}
    assert {key: cell.startswith("**lost") for key, cell in shown.items()} == expected


def plan_of_cell(cell, seed, rate):
    return Plan(name=cell.configuration, seed=seed)


@pytest.mark.slow
def test_a_run_that_cannot_start_says_why(tmp_path):
    """And is made again, as it says nothing about its cell."""
    cell = Cell("S0", "of another release", "sync", "valid", seed=1, rate=200)

    def impossible(cell, seed, rate):
        return Plan(seed=seed, versions={}, fault=(FaultStep(kind="kill:nobody", at=Duration.seconds(1)),))

    with results_of(tmp_path, (cell.key,)) as results, LocalExecutor(2, tmp_path) as executor:
        CellBatch([cell], results, executor, impossible, repeat=None, show=Silent()).carry_out()
        assert [run.seed for run in results.results] == [1, 2, 3]
        assert {run.outcome.verdict for run in results.results} == {NOT_RUN}
        assert "kill:nobody" in results.results[0].outcome.reason


def dies_once(folder: Path, plan: Plan, out: str) -> tuple[Outcome, bytes]:
    """A run on a worker, the first of which kills its worker in the middle."""
    try:
        os.close(os.open(folder / "died", os.O_CREAT | os.O_EXCL))
    except FileExistsError:
        with (folder / "done").open("a") as file:
            file.write(json.dumps([plan.name, os.getpid()]) + "\n")
        return Outcome(verdict="valid", seed=plan.seed), b"the report"
    os.kill(os.getpid(), signal.SIGKILL)
    raise AssertionError


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Creating scratch directories")  # Dask, where a disk takes more than a second
@pytest.mark.parametrize("are_processes", [False, thorough(True)])
def test_other_machines_carry_a_suite_out_though_one_of_them_dies(tmp_path, are_processes):
    """Workers that are threads of this process start sooner, but none of them can die."""
    import distributed

    if not are_processes:
        (tmp_path / "died").touch()
    cells = [Cell("S1", "", f"c{number}", "valid", seed=1, rate=1) for number in range(8)]
    with (
        distributed.LocalCluster(
            n_workers=3,
            threads_per_worker=1,
            dashboard_address=None,
            host="127.0.0.1",
            protocol="tcp://",
            processes=are_processes,
        ) as machines,
        results_of(tmp_path, ()) as results,
        DaskExecutor(machines.scheduler_address, tmp_path, partial(dies_once, tmp_path)) as executor,
    ):
        assert executor.slots == 3
        CellBatch(cells, results, executor, plan_of_cell, repeat=None, show=Silent()).carry_out()
        assert sorted(run.configuration for run in results.results) == [cell.configuration for cell in cells]
        reports = {run.outcome.report for run in results.results}
    assert reports == {str(tmp_path / "suite" / f"S1-{cell.configuration}-1.html") for cell in cells}
    assert {Path(report).read_text() for report in reports} == {"the report"}
    assert (tmp_path / "died").exists()
    workers = {json.loads(line)[1] for line in (tmp_path / "done").read_text().splitlines()}
    assert (len(workers) > 1) is are_processes


@pytest.mark.parametrize(("verdict", "kept"), [("invalid", "invalid"), ("unknown", NOT_RUN)])
def test_a_loss_that_was_seen_stands_though_the_run_was_interrupted(tmp_path, verdict, kept):
    cell = Cell("S1", "", "sync", "valid", seed=1, rate=1)
    ended = Future()
    ended.set_result(judged(interrupted_run(verdict)))
    executor = SimpleNamespace(slots=1, submit=lambda plan, name: ended)
    with results_of(tmp_path, ()) as results:
        CellBatch([cell], results, executor, plan_of_cell, repeat=None, show=Silent()).carry_out()
        assert results.results[0].outcome.verdict == kept


QUESTION = Cell("kill-leader", "the leader is killed", "now", None, seed=7, rate=200, more_runs=1)


def test_a_cell_without_an_expected_verdict_is_decided_by_one_run_unless_that_proves_nothing():
    for verdict in ("valid", "invalid"):
        runs = [one(QUESTION, verdict)]
        assert (state(QUESTION, runs), next_run(QUESTION, runs, None)) == (State.DECIDED, None)
    unknown = [one(QUESTION, "unknown"), one(QUESTION, "unknown", 8)]
    assert next_run(QUESTION, unknown[:1], None) == (8, 200)
    assert (state(QUESTION, unknown), next_run(QUESTION, unknown, None)) == (State.OPEN, None)
    assert worst_run([*unknown, one(QUESTION, "valid", 9)]).outcome.verdict == "unknown"


def test_a_cell_that_cannot_be_tried_gets_no_run_and_is_never_green():
    cell = replace(QUESTION, obstacle="it needs root")
    assert next_run(cell, [], 3) is None
    assert state(cell, []) is State.NOT_TRIED


def test_a_table_continues_after_an_interruption_with_the_cells_that_have_no_verdict_for_their_plan(
    tmp_path, monkeypatch
):
    cells = [replace(QUESTION, scenario=name, more_runs=0) for name in ("kept", "changed", "refused", "interrupted")]
    asked = []

    def planned(cell, seed, rate):
        asked.append(cell.scenario)
        if len(asked) in (3, 4):
            raise PlanError("no such plan") if len(asked) == 3 else KeyboardInterrupt
        return Plan()

    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: Outcome(verdict="valid"))
    with TableRuns(tmp_path / FILE, "batch", tmp_path, Execution(), Silent()) as runs:
        runs.carry_out(cells, planned)
        runs.finish()
    assert (runs.interrupted, [len(runs.of(cell)) for cell in cells]) == (True, [1, 1, 1, 0])
    assert runs.of(cells[2])[0].outcome.reason == "no such plan"
    cells[1] = replace(cells[1], fingerprint="other")
    with TableRuns(tmp_path / FILE, "batch", tmp_path, Execution(), Silent()) as runs:
        runs.carry_out(cells, planned)
    assert (runs.interrupted, asked[4:]) == (False, ["changed", "refused", "interrupted"])


@pytest.mark.parametrize(("edited", "runs"), [("notes.txt", 1), ("plan.toml", 2), ("own.py", 2)])
def test_a_suite_starts_over_if_a_plan_or_its_check_has_changed(edited, runs, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (plans := Path("plans")).mkdir()
    scenario = f'{{name = "S", text = "", cells.any = {{plan = "{tmp_path}/plans/plan.toml", expect = "valid"}}}}'
    (plans / "catalogue.toml").write_text(f"scenarios = [{scenario}]\n[configurations.any]")
    monkeypatch.setattr("lab.cli.batches.scenario_catalogue.CATALOGUE", plans / "catalogue.toml")
    (plans / "plan.toml").write_text('name = "own"\n[judge]\nadd = ["own.py"]\n')
    (plans / "own.py").write_text("def check(rows, faults): return []\n")
    made = []
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *run: made.append(run) or Outcome(verdict="valid"))
    monkeypatch.setattr(TableRuns, "finish", lambda _: None)  # as after Ctrl-C
    suite = partial(run_suite, SuiteRequest(tmp_path, jobs=1))
    suite()
    with (plans / edited).open("a") as file:
        file.write("bounds = {}" if edited == "own.py" else "bounds = {rto_s = 1}")
    suite()
    assert len(made) == runs


def test_a_start_that_the_plans_mistake_prevents_is_a_result_and_is_not_repeated(tmp_path, monkeypatch):
    starts = []

    def refused(*_):
        starts.append(Outcome(examined={REFUSAL: "n2 logged: duplicate server name"}))
        return starts[-1]

    monkeypatch.setattr(LocalExecutor, "_carry_out", refused)
    for _ in range(2):
        with TableRuns(tmp_path / FILE, "batch", tmp_path, Execution(), Silent()) as runs:
            runs.carry_out([QUESTION], lambda *_: Plan())
        assert [run.outcome.refusal for run in runs.of(QUESTION)] == [start.refusal for start in starts]
    assert len(starts) == 1
