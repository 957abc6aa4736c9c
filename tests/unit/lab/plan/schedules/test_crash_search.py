"""How a search crashes nodes at file operations: its plans, episodes, schedules and coverage."""

import dataclasses
import json
import random

import pytest
from msgspec.structs import replace

from lab.batch.real_search import run_choice
from lab.batch.real_search.examined_run import ExaminedRun
from lab.batch.smaller_plans import last_crashes
from lab.cli.batches import real_search_run
from lab.errors import PlanError, SetupError
from lab.plan.planfile import build_plan
from lab.plan.schedules.crash_episodes import CrashEpisodes, has_only_crashes
from lab.plan.schedules.crash_plans import crash_plan
from lab.plan.schedules.recorded_schedule import InjectedFault, schedule_plan
from lab.plan.schedules.target_choice import AimedFault, Aiming, ClusterState
from lab.plan.schedules.tolerated_faults import Reach
from lab.recording.file_operations import OperationCount
from lab.stages.checking.checked_plan import check_plan
from lab.systems import driver_of, envelope_of
from nemesis.catalogue import parse
from nemesis.fault import Action, Record, Verified
from nemesis.timing.file_moments import FileCall, FileOperation
from tests.unit.lab.batch.played_search import played, search  # noqa: F401 - fixtures

BASE = build_plan({"cluster": {"mode": "dledger", "replicas": 3}}, "the test's plan")
ENVELOPE = envelope_of(BASE)
PLAN = crash_plan(BASE, ENVELOPE, 3, driver_of(BASE).aging_signs(BASE), "kill", ["broker sync:/a"])
NODES = ("broker-a-0", "broker-a-1", "broker-a-2")
STATE = ClusterState(NODES, NODES[0], frozenset(NODES[:1]), ("namesrv-1",), frozenset({*NODES, "namesrv-1"}))


def test_the_plan_is_sound_and_provokes_rare_operations():
    check_plan(PLAN)
    assert has_only_crashes(PLAN)
    assert (PLAN.nemesis.crashed_at, PLAN.aging.is_wanted) == (("broker sync:/a",), False)
    assert 6 * PLAN.load.rate * PLAN.load.message_bytes > int(PLAN.broker["mappedFileSizeCommitLog"])
    assert any(step.provokes == 0 for step in CrashEpisodes(PLAN, ENVELOPE, 3).next().steps)


def test_empty_files_come_first_and_further_calls_only_when_no_new_kind_comes():
    episodes = CrashEpisodes(PLAN, ENVELOPE, 3)
    waits = []
    for recovery_s in (1.0, None, 1.0, None, None, 1.0, None):
        crash = episodes.next().steps[0]
        waits.append((crash.moment.split(":")[1], dict(crash.word.options)["nth"]))
        episodes.note(recovery_s)
    empty = ("allocate|first-write", "new")
    names = ("create|rename|truncate|delete|first-write", "new")
    every = ("create|rename|truncate|delete|sync|write", "new")
    assert waits == [empty, empty, names, names, every, (waits[5][0], "1"), every]


@pytest.mark.parametrize("reach", [Reach.ANY, Reach.FOLLOWER])
def test_only_the_nodes_that_the_envelope_allows_are_watched_and_none_is_asked_to_end(reach):
    envelope = dataclasses.replace(ENVELOPE, reach={"kill": reach})
    for seed in range(20):
        fault = Aiming(envelope, random.Random(seed)).aimed(CrashEpisodes(PLAN, envelope, seed).next().steps[0], STATE)
        watched = set(parse(fault.spec).watched)
        assert watched == STATE.free if reach is Reach.ANY else watched == set(fault.nodes) < set(NODES[1:])
        assert "signal" not in fault.options


def crash(number, after="", during=""):
    operation = FileOperation(node=NODES[1], role="broker", incarnation=1, call=FileCall.RENAME, path=f"log/{number}")
    options = {"when": "file:rename|sync:*", "of": "+".join(NODES), "within": "8000ms", "nth": "new"}
    evidence = {"moment": operation.evidence()}
    record = Record(f"f{number}", Action.INJECT, "kill", "", NODES[1:2], "", 0, Verified.TRUE, evidence)
    return InjectedFault(record.id, AimedFault("kill", "that-node", options, ()), after, during, 0.5, record, 0.3)


def change(number, after):
    record = Record(f"f{number}", Action.INJECT, "alter", "limit", NODES, "", 0, Verified.TRUE, {})
    return InjectedFault(record.id, AimedFault("alter", "limit", {}, ()), after, "", 0.8, record)


def test_a_finding_names_its_moment_and_shrinks_to_its_last_crashes_with_what_provoked_them():
    faults = [crash(1), crash(2, "f1"), crash(3, "f2"), change(4, "f2"), crash(5, during="f3")]
    plan = schedule_plan(PLAN, faults, NODES[0], 30.0)
    assert [step.kind for step in plan.fault[2:4]] == [
        "kill:broker-a-1,when=file:rename:/log/#,of=broker-a-1",
        "alter:limit",
    ]
    last, first, both = last_crashes(plan)
    assert [[step.id for step in less.fault] for less in (last, first, both)] == [
        ["f5"],
        ["f3", "f4"],
        ["f3", "f4", "f5"],
    ]
    assert [(step.after, step.during, step.at.s) for step in both.fault] == [
        ("", "", 2.0),
        ("", "", 2.3),
        ("", "f3", 0.5),
    ]


@pytest.fixture
def crashing(played, monkeypatch):  # noqa: F811
    """Each run with crashes sees five kinds, and crashes at the first that is new. Seeds 7, 11 and 12 are unknown."""
    plans = {}
    submit = played.submit

    def outcome(plan, *_):
        plan = plans[plan.seed]
        kinds = [f"broker sync:/{name}" for name in "abcde"] if has_only_crashes(plan) else []
        new = [kind for kind in kinds if kind not in plan.nemesis.crashed_at][:1]
        counts = {kind: OperationCount(9, int(kind in new)) for kind in kinds}
        verdict = "unknown" if plan.seed in (7, 11, 12) else "valid"
        return ExaminedRun(verdict=verdict, proven={"kill": 1}, file_operations=counts)

    played.submit = lambda plan, name: submit(plans.setdefault(plan.seed, plan), name)
    played.outcome = outcome
    monkeypatch.setattr(run_choice, "SITUATIONS", ())  # every seed has random faults
    monkeypatch.setattr(run_choice, "CYCLE", run_choice.CYCLE[:1])
    return plans


@pytest.mark.slow
def test_later_runs_leave_out_what_was_tried_and_the_result_lists_the_rest(crashing, search):  # noqa: F811
    coverage = json.loads(search("--seeds 9 --json").stdout)["tried"]["file_operations"]
    assert [len(plan.nemesis.crashed_at) for plan in crashing.values() if has_only_crashes(plan)] == [0, 1, 1]
    assert coverage == {
        "crashed_at": ["broker sync:/a", "broker sync:/b"],
        "without_verdict": [],
        "untried": ["broker sync:/c", "broker sync:/d", "broker sync:/e"],
    }


@pytest.mark.slow
def test_a_kind_is_given_up_after_two_runs_without_a_verdict_and_is_told_apart(crashing, search):  # noqa: F811
    coverage = json.loads(search("--first 11 --seeds 3 --file-moments all --json").stdout)["tried"]["file_operations"]
    assert [len(plan.nemesis.crashed_at) for plan in crashing.values()] == [0, 0, 1]
    assert (coverage["crashed_at"], coverage["without_verdict"]) == (["broker sync:/b"], ["broker sync:/a"])
    assert len(coverage["untried"]) == 3


@pytest.mark.parametrize(("option", "seeds"), [("all", [1, 2, 3]), ("some", [3]), ("none", [])])
def test_the_option_chooses_the_seeds(crashing, search, option, seeds):  # noqa: F811
    text = search(f"--seeds 3 --file-moments {option}").stdout
    assert [seed for seed, plan in crashing.items() if has_only_crashes(plan)] == seeds
    assert (f"crashed at {len(seeds)} of 5 kinds of file operation" in text) is bool(seeds)


@pytest.mark.slow
def test_a_machine_without_the_filter_searches_without_it(crashing, search, monkeypatch):  # noqa: F811
    def refuse(plan):
        if plan.cluster.file_moments:
            raise SetupError("no seccomp")

    monkeypatch.setattr(real_search_run, "refuse_lacking", refuse)
    assert "Crashes at file operations are not tried" in search("--seeds 3").stdout
    assert not any(map(has_only_crashes, crashing.values()))
    with pytest.raises(PlanError, match="cannot work"):
        search("--file-moments all")


def test_simulated_nodes_are_refused():
    with pytest.raises(PlanError, match="cannot be simulated"):
        check_plan(replace(PLAN, simulated=True))
