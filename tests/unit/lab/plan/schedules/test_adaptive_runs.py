"""Whole simulated runs with adaptive faults, and with faults that may be skipped."""

import json
import tomllib
from compression import zstd
from itertools import combinations

import pytest

from checkers.judging.judgement import judge
from checkers.results.verdict import Validity
from lab.cli.screens.result_screen import result_text
from lab.plan.planfile import build_plan
from lab.plan.schedules.faults import FaultPlan, with_leader
from lab.stages.checking.checked_plan import check_plan
from lab.systems import envelope_of
from tests.simulated import SMALL, simulate

pytestmark = pytest.mark.slow

QUICK = {"adaptive": True, "lasting": "700ms"}


def adaptive(faults: list[str], **tables) -> dict:
    return {**SMALL, "nemesis": {**QUICK, "faults": faults}, **tables}


def injections(result) -> list[dict]:
    rows = map(json.loads, result.folder.faults.read_text().splitlines())
    return [row for row in rows if row["action"] == "inject" and not row.get("skipped")]


def overlapping(result) -> list[tuple[dict, dict]]:
    pairs = combinations(result.verdict.faults, 2)
    return [(one, other) for one, other in pairs if one["from"][1] < other["to"][0] and other["from"][1] < one["to"][0]]


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    load = {**SMALL["load"], "bodies": "noise"}
    return simulate(adaptive(["kill", "power", "pause"], time_limit="14s", load=load), tmp_path_factory.mktemp("runs"))


def test_adaptive_faults_overlap_and_none_meets_a_node_that_is_down(result):
    assert result.verdict, result.verdict.why
    assert len(result.verdict.faults) >= 6
    assert overlapping(result)
    assert all(set(one["targets"]).isdisjoint(other["targets"]) for one, other in overlapping(result))


def test_an_adaptive_run_and_its_schedule_keep_the_gate_for_unanswered_requests(result):
    assert "info_ratio" not in tomllib.loads(result.folder.schedule.read_text())["judge"]["gates"]
    gates = result.verdict.record("history-sound").details["gates"]
    assert [gate["required"] for gate in gates if gate["gate"] == "info_ratio"] == [0.05]


def test_the_schedule_of_an_adaptive_run_repeats_its_faults_as_an_ordinary_plan(result, tmp_path):
    tables = tomllib.loads(result.folder.schedule.read_text())
    assert not tables["nemesis"]["adaptive"]
    assert all("after" in step or "during" in step for step in tables["fault"][1:])
    again = simulate(tables, tmp_path)
    assert again.verdict, again.verdict.why
    first, second = ([(row["id"], row["kind"], row["targets"]) for row in injections(run)] for run in (result, again))
    assert first[:4] == second[:4]


def test_a_schedule_follows_the_node_that_leads_first():
    faults = (FaultPlan("f1", "kill:n-1+n-10,when=behind,of=n-2", 0, None),)
    assert with_leader(faults, "n-1", "n-2")[0].spec == "kill:n-2+n-10,when=behind,of=n-1"
    assert with_leader(faults, "n-1", "") == faults


def test_unsynced_replicas_lose_their_power_one_at_a_time_and_no_message_with_it(tmp_path):
    run = simulate(adaptive(["power"], broker={"flushDiskType": "ASYNC_FLUSH"}), tmp_path)
    assert run.verdict, run.verdict.why
    assert len(run.verdict.faults) > 1
    assert len({node for fault in run.verdict.faults for node in fault["targets"]}) == 1
    assert not overlapping(run)
    first, *later = tomllib.loads(run.folder.schedule.read_text())["fault"]
    assert all(step["await_recovery"] for step in later)
    hit_leader = [row["targets"] == row["evidence"]["leaders"] for row in injections(run)]
    assert [step.get("until") == "election" for step in (first, *later)] == hit_leader


def test_a_node_that_refuses_to_start_with_a_flipped_bit_is_started_when_the_bit_is_restored(tmp_path):
    faults = [
        {"kind": "corrupt:broker-a-2", "at": "2s", "for": "4s"},
        {"kind": "kill:broker-a-2", "during": "f1", "for": "1s"},
    ]
    run = simulate({**SMALL, "fault": faults, "load": {**SMALL["load"], "bodies": "noise"}}, tmp_path)
    assert run.verdict, run.verdict.why
    assert run.verdict.faults[1]["evidence"]["heal"]["broker-a-2"]["ended_again"] == "left to f1"


NEVER = {"kind": "kill:one,when=log:no such line,within=1s", "at": "2s", "for": "1s"}
SKIPPING = {**SMALL, "nemesis": {"skip_missed": True}}


@pytest.fixture(scope="module")
def with_skip(tmp_path_factory):
    faults = [NEVER, {"kind": "kill:follower", "after": "f1", "for": "1s"}]
    return simulate({**SKIPPING, "fault": faults}, tmp_path_factory.mktemp("runs"))


def test_a_skipped_fault_is_counted_and_excuses_nothing(with_skip):
    assert with_skip.verdict, with_skip.verdict.why
    assert [fault["id"] for fault in with_skip.verdict.faults] == ["f2"]
    assert with_skip.verdict.record("faults-proven").counts["skipped"] == 1
    assert "skipped: 1 fault without a target" in result_text(with_skip.verdict, with_skip.folder)
    assert "nobody logged a line with" in with_skip.folder.report.read_text()


@pytest.mark.parametrize(
    ("old", "new"),
    [(b'"skip_missed":true', b'"skip_missed":false'), (b'"targets":[]', b'"targets":["broker-a-0"]')],
    ids=["the plan does not allow it", "it has hit a node"],
)
def test_a_fault_is_not_skipped_just_because_its_event_says_so(with_skip, old, new, tmp_path):
    with zstd.open(with_skip.folder.history, "rb") as history:
        events = history.read()
    assert old in events
    (tmp_path / "history.jsonl").write_bytes(events.replace(old, new))
    verdict = judge(tmp_path / "history.jsonl", with_skip.folder.path, only=["faults-proven"])
    assert verdict.record("faults-proven").valid is Validity.UNKNOWN


def test_a_run_whose_faults_were_all_skipped_is_unknown(tmp_path):
    verdict = simulate({**SKIPPING, "fault": [NEVER]}, tmp_path).verdict
    assert verdict.valid is Validity.UNKNOWN
    assert "no fault was proven, and 1 was skipped" in " ".join(verdict.why)


def test_the_long_cut_of_a_run_with_partitions_is_proven_and_can_be_repeated(tmp_path):
    run = simulate(adaptive(["partition"]), tmp_path / "first")
    assert run.verdict, run.verdict.why
    tables = tomllib.loads(run.folder.schedule.read_text())
    schedule = check_plan(build_plan(tables, "the schedule")).plan
    assert schedule.fault[-1].lasting.s > envelope_of(schedule).election_s
