"""Whole runs of a workload without messages: a correct register passes, and stale reads and lost writes are found."""

import json
from dataclasses import replace

import pytest

from checkers.api import Budget
from checkers.checks.order.calls import judged_calls
from checkers.judging.judgement import judge
from lab.cli.rechecking import report_again
from lab.cli.run_commands import check_any
from lab.errors import ExitCode
from lab.recording.merge import merge_again
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import Fault
from tests.model.virtual_run import recorded_plan, write_system_file

SAFE = {"sync": "true", "copies": "majority"}
ISOLATION = Fault("partition:isolate-leader", 3.0, 4.0)


def register_run(folder, fault, member="pass", settings=SAFE):
    """Run the register with one more member and the default gates; return the run's folder and the model's record."""
    workload = folder / "mine.py"
    workload.write_text(f"from tests.model.register import *\n\nclass Workload(Register):\n    {member}\n")
    shape = replace(POWER_CUT.shape, replicas=3, readers=0)
    scenario = replace(POWER_CUT, shape=shape, faults=(fault,), time_limit_s=12).with_settings(settings)
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    tables["load"] = {"workload": str(workload), "rate": 80, "clients": 6, "operation_timeout": "1s"}
    del tables["judge"]
    run, record = recorded_plan(scenario, check_tables(tables, NOWHERE), folder)
    merge_again(run.folder)
    return run.folder, record


@pytest.mark.parametrize("fault", [ISOLATION, Fault("kill:all", 3.0, 2.0)], ids=["election", "all-killed"])
def test_a_correct_register_is_valid_with_its_true_downtime(fault, tmp_path):
    folder, record = register_run(tmp_path, fault)
    summary = judge(folder.history).summary
    assert summary.verdict == "valid", summary.why
    assert (summary.acknowledged, summary.lost) == (None, None)
    down_s = max(period.end_s - period.begin_s for period in record.down[0])
    assert summary.rto_s == pytest.approx((down_s, down_s), abs=0.4)


def test_a_stale_read_is_shown_with_its_node_and_fault(tmp_path):
    folder, _ = register_run(tmp_path, ISOLATION, "reads_locally = True")
    verdict = judge(folder.history)
    (fault,) = verdict.faults
    (read,) = (operation for operation in verdict.summary.operations.example if operation.is_impossible)
    assert ([read.node], read.faults) == (fault["targets"], (fault["title"],))
    code, screen = report_again(folder.path)
    assert code is ExitCode.INVALID
    assert read.render() in screen
    assert f"process {read.process} at {read.node}" in folder.report.read_text()
    alone = {"model": "cas-register", "report": tmp_path / "alone.html"}
    assert check_any(folder.path, (), alone, as_json=True)[0] is ExitCode.INVALID


def test_writes_that_a_power_cut_loses_are_found(tmp_path):
    folder, record = register_run(tmp_path, Fault("power:all", 3.0, 1.0), settings=SAFE | {"sync": "false"})
    assert any(message.taken for message in record.messages.values())
    assert judge(folder.history).record("operations-linearizable").counts["not-linearizable"] == 1


@pytest.mark.parametrize(("is_stale", "expected"), [(False, ExitCode.VALID), (True, ExitCode.INVALID)])
def test_a_users_model_must_be_named_again(is_stale, expected, tmp_path):
    folder, _ = register_run(tmp_path, ISOLATION, f"model = OwnModel; reads_locally = {is_stale}")
    code, text = check_any(folder.path, (), {}, as_json=True)
    assert code is ExitCode.UNKNOWN
    assert "model-missing" in [sentence["finding"] for sentence in json.loads(text)["sentences"]]
    file = str(tmp_path / "mine.py")
    assert check_any(folder.path, (), {"model": file}, as_json=True)[0] is expected
    assert check_any(folder.path, (), {"model": file, "budget": ("30s",)}, as_json=True)[0] is expected
    assert report_again(folder.path, model=file)[0] is expected
    stored = folder.verdict.read_bytes()
    folder.report.unlink()
    assert report_again(folder.path)[0] is ExitCode.UNKNOWN
    assert (folder.report.exists(), folder.verdict.read_bytes()) == (True, stored)


@pytest.mark.slow
def test_a_search_that_reaches_its_limit_leaves_the_run_unknown(tmp_path, monkeypatch):
    folder, _ = register_run(tmp_path, ISOLATION)
    monkeypatch.setattr(judged_calls, "BUDGET", Budget(nodes=1))
    summary = judge(folder.history).summary
    assert (summary.verdict, summary.undecided_checks) == ("unknown", ("operations-linearizable",))


class SlowRegister:
    """A model that accepts everything, and takes longer for a few steps than the test allows for all."""

    def init(self):
        return 0

    def step(self, state, op):
        sum(range(50_000))
        return True, state + 1


@pytest.mark.slow
def test_a_model_that_reaches_the_time_limit_leaves_the_run_unknown(tmp_path, monkeypatch):
    folder, _ = register_run(tmp_path, ISOLATION)
    monkeypatch.setattr(judged_calls, "BUDGET", Budget(wall_ms=1))
    verdict = judge(folder.history, model=SlowRegister())
    undecided = ("faults-proven", "operations-linearizable")  # under this model, no answer depends on a change
    assert (verdict.summary.verdict, verdict.summary.undecided_checks) == ("unknown", undecided)
    assert not verdict.record("operations-linearizable").anomalies  # the model itself was accepted
