"""Whole runs of each model through a power cut: its loss is explained, and only evidence makes a run valid."""

from dataclasses import replace

import pytest

from checkers.judgement import judge
from checkers.linearizability.models import NAMES
from checkers.reasons import SentenceKind
from checkers.risk import RiskGap
from lab.plan_checks.checked_plan import NOWHERE, check_tables
from lab.recording.merge import merge_again
from tests.model.objects import OWN_MODELS
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import Fault
from tests.model.virtual_run import recorded_plan, write_system_file

WORKLOADS = [
    *((name, "") for name in (*NAMES, "tickets")),
    ("stack", "final_operations = pop_all"),
    ("mutex", "lease_s = 7"),
    ("mutex", "lease_s = locks_expire = 600"),
    ("register", "fixed_key = 'x'; reads = {'read'}"),
]


def verdict_of(folder, kind, members, *, is_synced):
    """Run a workload through a power cut that outlasts the key of its clients."""
    workload = folder / "mine.py"
    workload.write_text(
        f"from tests.model.objects import *\nclass Workload(Objects):\n    kind = {kind!r}; {members}\n"
    )
    shape = replace(POWER_CUT.shape, replicas=1, readers=0)
    scenario = replace(POWER_CUT, shape=shape, faults=(Fault("power:all", 2.0, 1.2),))
    scenario = scenario.with_settings({"sync": str(is_synced).lower()})
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    tables["load"] = {"workload": str(workload), "rate": 12, "clients": 2, "operation_timeout": "1s"}
    gates = ("send_ok", "deliveries", "warm_send_ok", "recovered_send_ok", "attempts_per_fault", "ok_per_fault")
    tables["judge"] = {"gates": dict.fromkeys(gates, 0)}
    run, record = recorded_plan(scenario, check_tables(tables, NOWHERE), folder)
    assert any(message.taken for message in record.messages.values()) is not is_synced
    merge_again(run.folder)
    return judge(run.folder.history, model=OWN_MODELS.get(kind))


@pytest.mark.parametrize(("kind", "members"), WORKLOADS)
def test_a_store_that_syncs_is_valid(kind, members, tmp_path):
    summary = verdict_of(tmp_path, kind, members, is_synced=True).summary
    assert summary.verdict == "valid", summary.why


@pytest.mark.parametrize(("kind", "members"), WORKLOADS)
def test_lost_changes_are_named_with_their_fault_and_a_remedy(kind, members, tmp_path):
    verdict = verdict_of(tmp_path, kind, members, is_synced=False)
    summary = verdict.summary
    (fault,) = verdict.fault_rows
    assert (summary.verdict, summary.operations.loss_faults, fault.no_risk) == ("invalid", (fault.id,), None), (
        summary.why
    )
    assert summary.operations.anomaly == ("two lock holders" if kind == "mutex" else "lost write")
    assert fault.title in [
        title for one in summary.operations.example[1:] for title in (*one.faults_before, *one.faults)
    ]
    assert "sync=true" in summary.advice[0]


@pytest.mark.parametrize(("kind", "members"), [("stack", ""), ("mutex", "lease_s = 1")])
def test_a_run_without_evidence_is_unknown(kind, members, tmp_path):
    verdict = verdict_of(tmp_path, kind, members, is_synced=True)
    assert (verdict.summary.verdict, verdict.fault_rows[0].no_risk) == ("unknown", RiskGap.NO_DEPENDENT_ANSWER)
    assert verdict.summary.sentences_of(SentenceKind.NO_RISK)
