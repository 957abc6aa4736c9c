"""Whole runs of each model through a power cut: its loss is explained, and only evidence makes a run valid."""

from dataclasses import replace

import pytest

from checkers.history.files import read_events
from checkers.judging.judgement import judge
from checkers.linearizability.models import NAMES
from checkers.results.exemptions import ExemptionKind
from checkers.results.fault_row import parse_fault_rows
from checkers.results.reasons import SentenceKind
from checkers.results.risk import RiskGap
from lab.recording.merge import merge_again
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from tests.model.objects import OWN_MODELS
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import Fault
from tests.model.virtual_run import recorded_plan, write_system_file

POWER = (Fault("power:all", 2.0, 1.2),)
WORKLOADS = [
    *((name, "") for name in NAMES),
    ("tickets", "kept_keys = False"),
    ("stack", "final_operations = pop_all"),
    ("mutex", "lease_s = 7"),
    ("mutex", "lease_s = locks_expire = 600"),
    ("register", "fixed_key = 'x'; reads = {'read'}"),
]


def run_of(folder, kind, members, scenario):
    """Return the run of a workload, and the model's record."""
    workload = folder / "mine.py"
    workload.write_text(
        f"from tests.model.objects import *\nclass Workload(Objects):\n    kind = {kind!r}; {members}\n"
    )
    tables = scenario.plan_tables(write_system_file(scenario, folder))
    tables["load"] = {"workload": str(workload), "rate": 12, "clients": 2, "operation_timeout": "1s"}
    gates = ("send_ok", "deliveries", "warm_send_ok", "recovered_send_ok", "attempts_per_fault", "ok_per_fault")
    tables["judge"] = {"gates": dict.fromkeys(gates, 0)}
    return recorded_plan(scenario, check_tables(tables, NOWHERE), folder)


def verdict_of(folder, kind, members, *, is_synced, faults=POWER):
    """Run a workload through a power cut that outlasts the key of its clients."""
    shape = replace(POWER_CUT.shape, replicas=1, readers=0)
    scenario = replace(POWER_CUT, shape=shape, faults=faults).with_settings({"sync": str(is_synced).lower()})
    run, record = run_of(folder, kind, members, scenario)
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


@pytest.mark.parametrize(("faults", "expected"), [(POWER, "unknown"), ((), "valid")])
def test_a_model_whose_keys_cannot_be_read_back_does_not_pass_a_fault(faults, expected, tmp_path):
    summary = verdict_of(tmp_path, "tickets", "", is_synced=True, faults=faults).summary
    assert summary.verdict == expected, summary.why
    assert any("kept_keys = False" in sentence for sentence in summary.why) is bool(faults)


@pytest.mark.parametrize(("is_synced", "expected"), [(True, "valid"), (False, "unknown")])
def test_a_control_lock_shows_the_lease_if_every_expiry_spans_a_fault(is_synced, expected, tmp_path):
    faults = (Fault("power:all", 2.0, 1.2), Fault("power:all", 6.0, 1.2))
    verdict = verdict_of(tmp_path, "mutex", "lease_s = 7; locks_expire = True", is_synced=is_synced, faults=faults)
    assert verdict.summary.verdict == expected, verdict.summary.why
    assert all(exemption.holds for exemption in verdict.excuses if exemption.kind is ExemptionKind.LEASE) is is_synced


def kept_key_exemptions(verdict):
    return [exemption.holds for exemption in verdict.excuses if exemption.kind is ExemptionKind.KEPT_KEY]


@pytest.mark.parametrize(
    ("kind", "members"),
    [
        *((kind, "kept_s = 3") for kind in ("fifo-queue", "total-queue", "kv", "set-full", "counter", "list-append")),
        ("stack", "kept_s = 3; final_operations = pop_all"),
        ("fifo-queue", "kept_s = 3; if_missing = Rejected"),
        ("register", "kept_s = 0; reads = {'read'}; if_missing = Rejected"),
        ("register", "kept_s = 0; reads = {'read'}; if_missing = OSError"),
    ],
)
def test_kept_keys_that_are_missing_without_a_fault_prove_no_loss(kind, members, tmp_path):
    verdict = verdict_of(tmp_path, kind, members, is_synced=True, faults=())
    assert (verdict.summary.verdict, kept_key_exemptions(verdict)) == ("valid", [True]), verdict.summary.why
    assert verdict.summary.sentences_of(SentenceKind.CAVEAT)


@pytest.mark.parametrize(("declared", "expected"), [(True, "invalid"), (False, "valid")])
def test_a_workload_may_say_that_kept_keys_last_or_turn_them_off(declared, expected, tmp_path):
    verdict = verdict_of(tmp_path, "fifo-queue", f"kept_s = 3; kept_keys = {declared}", is_synced=True, faults=())
    assert (verdict.summary.verdict, kept_key_exemptions(verdict)) == (expected, [])
    assert any("The lab wrote kept" in sentence for sentence in verdict.summary.why) is declared


@pytest.mark.parametrize("is_synced", [True, False])
def test_keys_that_expire_across_a_fault_prove_neither_loss_nor_safety(is_synced, tmp_path):
    verdict = verdict_of(tmp_path, "fifo-queue", "kept_s = 7", is_synced=is_synced)
    assert (verdict.summary.verdict, verdict.fault_rows[0].no_risk) == ("unknown", RiskGap.NO_DEPENDENT_ANSWER)
    assert kept_key_exemptions(verdict) == [True]


@pytest.mark.parametrize(("members", "excuses"), [("", []), ("kept_s = 3", [False])])
def test_a_kept_key_that_is_rejected_after_a_fault_is_undecided(members, excuses, tmp_path):
    verdict = verdict_of(tmp_path, "fifo-queue", f"if_missing = Rejected; {members}", is_synced=False)
    assert (verdict.record("operations-linearizable").valid.word, kept_key_exemptions(verdict)) == ("unknown", excuses)


@pytest.mark.parametrize(("members", "expected"), [("kept_s = 0", "valid"), ("closes_s = 2.5", "unknown")])
def test_rejected_keys_are_excused_only_if_they_were_unreadable_before_the_fault(members, expected, tmp_path):
    verdict = verdict_of(tmp_path, "register", f"reads = {{'read'}}; if_missing = Rejected; {members}", is_synced=True)
    assert verdict.summary.verdict == expected, verdict.summary.why


@pytest.mark.parametrize("keys", ["'x', 'x'", "process.key, 'x'"])
def test_every_drawn_operation_is_sent(keys, tmp_path):
    members = f"""last = 0
    def operations(self, process):
        self.run = process.key.partition("-")[2]
        while True:
            read_key, written_key = {keys}
            yield Operation("read", key=read_key)
            self.last += 1
            yield Operation("write", self.last, key=written_key)"""
    verdict_of(tmp_path, "register", members, is_synced=True, faults=())
    events = read_events(next(tmp_path.rglob("history.jsonl*")))
    calls = [event.value for event in events if (event.f, event.type) == ("call", "invoke")]
    written = sorted(value for name, value in calls if name == "write")
    assert written == list(range(1, written[-1] + 1))


@pytest.mark.parametrize(("copies", "is_alone"), [("one", True), ("majority", False)])
def test_writes_that_a_leader_confirms_alone_during_a_cut_are_single_copies(copies, is_alone, tmp_path):
    pair = replace(POWER_CUT.shape, replicas=2, readers=0, needs_operator=True)
    behaviour = replace(POWER_CUT.behaviour, deposed_goes_on=True)
    scenario = replace(POWER_CUT, shape=pair, behaviour=behaviour, faults=(Fault("partition:replication", 2.0, 3.0),))
    run, _ = run_of(tmp_path, "register", "", scenario.with_settings({"copies": copies}))
    merge_again(run.folder)
    (row,) = parse_fault_rows(judge(run.folder.history).faults)
    assert bool(row.course.single_copies) is is_alone
