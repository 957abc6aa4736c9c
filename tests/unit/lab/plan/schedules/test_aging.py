"""Aged stores, and the restarted node that leads again: in files, in simulated runs, and in the plans of a search."""

import msgspec
import pytest

from checkers.history.builder import load_history
from checkers.results.verdict import Validity
from lab.batch.bisection.release_runs import ending_of
from lab.batch.same_failure import Ending, Failure
from lab.errors import PlanError
from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.plan.planfile import build_plan, read_plan
from lab.plan.schedules.episodes import Episodes
from lab.plan.schedules.search_plans import search_plan
from lab.stages.checking.checked_plan import check_plan
from lab.stages.loading.store_age import Checkpoints, RolledFiles
from lab.stages.results.outcome import SURVIVAL, decode_outcome
from lab.systems import envelope_of
from tests.simulated import SMALL, simulate

CRASH = {"id": "crash", "kind": "kill:leader", "at": "0s", "for": "3s"}
LEAD_AGAIN = {"id": "again", "kind": "transfer:restarted", "after": "crash", "await_recovery": True}
DLEDGER = {"cluster": {"mode": "dledger"}}
SIGNS = {
    ROLLED_FILE: AgingSign("log/*", {"mappedFileSizeCommitLog": "2000000"}, file_bytes=2_000_000),
    CHECKPOINT: AgingSign("checkpoint", {"flushConsumeQueueThoroughInterval": "1000"}, period_s=600),
}


def write(path, data):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def test_a_log_has_rolled_when_a_second_file_of_one_folder_has_data(tmp_path):
    log = RolledFiles("*/*.log")
    write(tmp_path / "a/9.log", b"message")
    write(tmp_path / "b/9.log", b"of another partition")
    write(tmp_path / "a/10.log", bytes(100))
    assert log.shown_by(tmp_path) == ""
    (tmp_path / "a/9.log").unlink()
    write(tmp_path / "a/10.log", b"message")
    assert log.shown_by(tmp_path) == "a/10.log"


def test_only_a_checkpoint_with_new_content_counts(tmp_path):
    checkpoints = Checkpoints("checkpoint*")
    write(tmp_path / "checkpoint", b"1")
    assert checkpoints.shown_by(tmp_path) == ""
    write(tmp_path / "checkpoint", b"1")
    write(tmp_path / "checkpoint.new", bytes(8))
    assert checkpoints.shown_by(tmp_path) == ""
    write(tmp_path / "checkpoint", b"2")
    assert checkpoints.shown_by(tmp_path) == "checkpoint"


def test_only_the_declared_part_of_a_checkpoint_counts(tmp_path):
    checkpoints = Checkpoints("checkpoint", (1, 2))
    for content, shown in ((b"1\0", ""), (b"2\0", ""), (b"22", "checkpoint")):
        write(tmp_path / "checkpoint", content)
        assert checkpoints.shown_by(tmp_path) == shown


def test_a_change_behind_many_lines_of_a_checkpoint_counts(tmp_path):
    checkpoints = Checkpoints("checkpoint")
    for last_line, shown in ((b"orders 0 1", ""), (b"orders 0 2", "checkpoint")):
        write(tmp_path / "checkpoint", b"__consumer_offsets 0 0\n" * 1000 + last_line)
        assert checkpoints.shown_by(tmp_path) == shown


def findings_of(result):
    return {(anomaly.type, anomaly.severity.value) for record in result.verdict.records for anomaly in record.anomalies}


@pytest.mark.slow
def test_faults_wait_for_the_aging_and_the_restarted_node_leads_in_the_drain(tmp_path):
    result = simulate({**SMALL, "aging": {"messages": 400}, "fault": [CRASH, LEAD_AGAIN]}, tmp_path)
    assert result.verdict.valid is Validity.VALID
    crash, again = [
        record
        for record in map(msgspec.json.decode, result.folder.faults.read_bytes().splitlines())
        if record["action"] == "inject"
    ]
    history = load_history(result.folder.history)
    (aging,) = history.lab("aging")
    assert aging.value["messages"] >= 400
    assert crash["t_done"] >= aging.time > result.plan.time_limit.ns
    assert again["targets"] == crash["targets"]
    leaders = [event.value["node"] for event in history.lab("status") if event.value.get("role") == "leader"]
    assert leaders[-1] == crash["targets"][0]
    assert len(set(leaders)) > 1


@pytest.mark.slow
@pytest.mark.parametrize("aging", [{"messages": 5000, "within": "3s"}, {"messages": 60, "until": CHECKPOINT}])
def test_a_run_whose_stores_are_not_seen_to_age_is_unknown(aging, tmp_path):
    result = simulate({**SMALL, "aging": aging, "fault": [CRASH]}, tmp_path)
    assert result.verdict.valid is Validity.UNKNOWN
    assert ("stores-not-aged", "undecided") in findings_of(result)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("messages", "faults", "ending"),
    [
        (400, [CRASH], Ending.PASSES),
        (400, [], Ending.PASSES),
        (50_000, [CRASH], Ending.OTHERWISE),
        (400, [{"kind": "kill:restarted", "at": "0s", "for": "1s"}, {**CRASH, "at": "2s"}], Ending.OTHERWISE),
    ],
    ids=["as planned", "no fault is planned", "not aged", "a fault is skipped"],
)
def test_a_valid_run_that_left_out_a_part_of_its_plan_clears_no_release(messages, faults, ending, tmp_path):
    aging = {"messages": messages, "within": "15s"}
    result = simulate({**SMALL, "aging": aging, "fault": faults, "nemesis": {"skip_missed": True}}, tmp_path)
    outcome = decode_outcome(result.verdict.encode())
    assert (outcome.verdict, ending_of(outcome, Failure(frozenset({SURVIVAL})))) == ("valid", ending), outcome.why


@pytest.mark.slow
def test_an_adaptive_run_ages_its_stores_and_its_schedule_repeats_that(tmp_path):
    nemesis = {"adaptive": True, "faults": ["kill:leader"], "lasting": "2s", "restarted_leads": True}
    result = simulate({**SMALL, "aging": {"messages": 100}, "nemesis": nemesis}, tmp_path)
    assert result.verdict.valid is Validity.VALID
    schedule = check_plan(build_plan(read_plan(result.folder.schedule), "the schedule")).plan
    assert (schedule.aging.messages, schedule.fault[-1].kind) == (100, "transfer:restarted")


def test_a_transfer_to_a_restarted_node_needs_a_fault_that_restarts_one():
    with pytest.raises(PlanError, match="nobody is restarted"):
        check_plan(build_plan({**DLEDGER, "fault": [{"kind": "transfer:restarted", "at": "1s"}]}, "test"))


def searched(tables, signs=SIGNS):
    base = build_plan({**DLEDGER, **tables}, "test")
    envelope = envelope_of(base)
    return [search_plan(base, envelope, seed, signs) for seed in range(40)]


def test_a_search_ages_some_seeds_with_a_load_that_gets_there():
    plans = searched({})
    assert {plan.aging.until for plan in plans} == {"", ROLLED_FILE, CHECKPOINT}
    for plan, young in zip(plans, searched({}, {}), strict=True):
        assert plan.nemesis == young.nemesis
        assert plan.broker == (SIGNS[plan.aging.until].sooner if plan.aging.until else {})
        if plan.aging.until == ROLLED_FILE:
            assert plan.load.rate * plan.load.message_bytes * plan.aging.within.s > 2 * SIGNS[ROLLED_FILE].file_bytes
        assert plan.aging.is_wanted or plan == young


def test_a_search_keeps_the_settings_and_the_aging_of_its_plan():
    large_files = {"broker": {"mappedFileSizeCommitLog": 2**30}}
    assert {plan.aging.until for plan in searched(large_files)} == {"", CHECKPOINT}
    assert {plan.aging.until for plan in searched({"aging": {"until": ROLLED_FILE}})} == {ROLLED_FILE}


@pytest.mark.parametrize(("mode", "last_faults"), [("dledger", [("transfer", "restarted")]), ("master-slave", [])])
def test_a_restarted_node_leads_in_the_end_if_the_system_promises_to_survive_that(mode, last_faults):
    nemesis = {"adaptive": True, "faults": ["kill"], "restarted_leads": True}
    plan = build_plan({"cluster": {"mode": mode}, "nemesis": nemesis}, "test")
    words = [episode.steps[0].word for episode in Episodes(plan, envelope_of(plan), 1).last()]
    assert [(word.kind, word.target) for word in words] == last_faults
    assert any(plan.nemesis.restarted_leads for plan in searched({"cluster": {"mode": mode}})) is bool(last_faults)
