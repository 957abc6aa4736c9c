"""The operations of a search: which clusters get them, how soon, and what a run does with them."""

import asyncio
import dataclasses
import json
import random
import tomllib

import pytest
from msgspec.structs import replace

from checkers.results.verdict import Validity
from lab.batch.process import outcome_of
from lab.batch.real_search.examined_run import UNFINISHED_OPERATION, examine
from lab.batch.simulated_runs import with_listed_faults
from lab.batch.smaller_plans import smaller
from lab.errors import PlanError
from lab.plan.aging_table import ROLLED_FILE
from lab.plan.planfile import build_plan
from lab.plan.schedules.admin_operations import OPERATIONS, keeps_operations_whole, operations_among
from lab.plan.schedules.operation_episodes import OperationEpisodes
from lab.plan.schedules.search_plans import narrowed, search_plan
from lab.plan.schedules.target_choice import Aiming, ClusterState
from lab.stages.checking.adaptive import outside_envelope
from lab.stages.checking.checked_plan import check_plan
from lab.stages.checking.checks import mistakes_of
from lab.stages.operations.operator_actions import Operator
from lab.systems import driver_of, envelope_of
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from lab.systems.system_files import programs
from nemesis.catalogue import kind_of
from nemesis.world import InjectorError
from tests.simulated import SMALL, simulate

WITH_STORE = "promotion-and-return-with-store"
EMPTY = "promotion-and-empty-return"
SYNC = {"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH", "inSyncReplicas": 2}
APACHE_PAIR = {"cluster": {"system": "rocketmq", "version": "5.5.1"}, "broker": SYNC}
DLEDGER = {"cluster": {"mode": "dledger"}}
BY_HAND = {"promote_by": "restart"}


@pytest.fixture(autouse=True)
def _without_servers(monkeypatch):
    """What a file cannot do is found by writing a node's configuration, which needs its server."""
    monkeypatch.setattr(programs, "refused_faults", lambda file, plan: {})


def searched(tables, seeds):
    base = build_plan(tables, "test")
    envelope = envelope_of(base)
    signs = driver_of(base).aging_signs(base)
    return [search_plan(base, envelope, seed, signs) for seed in seeds]


def names(plan):
    return {one.name for one in operations_among(map(kind_of, plan.nemesis.faults), plan.cluster.returns)}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "expected"),
    [
        (APACHE_PAIR, {WITH_STORE, EMPTY}),
        ({"broker": SYNC}, {WITH_STORE, EMPTY}),
        ({"broker": SYNC, "cluster": {"returns": "empty"}}, {EMPTY}),
        ({"broker": SYNC, "cluster": {"returns": "copied"}}, {"promotion-and-return-with-copy"}),
        ({"broker": SYNC, "cluster": {"returns": "as-it-was"}}, set()),
        ({"broker": SYNC, "cluster": {"promote_by": "switch"}}, set()),
        ({"broker": SYNC, "cluster": {"replicas": 3}}, set()),
        ({**APACHE_PAIR, "broker": {"brokerRole": "SYNC_MASTER"}}, set()),
        ({}, set()),
        (DLEDGER, {"member-change"}),
        ({"cluster": {"mode": "dledger", "groups": 2}}, set()),
        ({"cluster": {"mode": "dledger", "system": "rocketmq"}}, set()),
        ({"cluster": {"system": "kafka"}}, {"member-change"}),
        ({"cluster": {"system": "kafka"}, "broker": {"acks": 1}}, set()),
        ({"cluster": {"system": "nats"}}, {"member-change"}),
        ({"cluster": {"system": "nats", "replicas": 5}, "topic": {"num_replicas": 3}}, set()),
        ({"cluster": {"system": "nats"}, "topic": {"storage": "memory"}}, set()),
        ({"cluster": {"system": "rabbitmq"}}, {"member-change"}),
        ({"cluster": {"system": "rabbitmq"}, "topic": {"x-queue-type": "classic"}}, set()),
        ({"cluster": {"system": "valkey"}}, set()),
    ],
)
def test_a_cluster_gets_the_operations_that_it_promises_to_survive(tables, expected):
    envelope = envelope_of(build_plan(tables, "test"))
    closing = {operation.name for operation in envelope.operations if operation.kinds & {"promote", "add"}}
    assert closing == expected
    assert "idle-phase" in {operation.name for operation in envelope.operations}


def test_the_assumptions_have_the_rule_of_each_operation_or_the_reason_against_it():
    synchronous, asynchronous = (" ".join(envelope_of(build_plan(t, "")).assumptions) for t in (APACHE_PAIR, {}))
    assert all(operation.rule in synchronous for operation in OPERATIONS if operation.name in (WITH_STORE, EMPTY))
    assert "Promotions are not tried: the promoted follower may lack acknowledged messages." in asynchronous


@pytest.mark.slow
def test_any_four_seeds_of_a_synchronous_pair_have_both_returns_and_the_failure_that_tests_them():
    plans = searched(APACHE_PAIR, range(204))
    for first in range(200):
        assert {WITH_STORE, EMPTY} <= set().union(*map(names, plans[first : first + 4]))
    for plan in (plan for plan in plans if "promote" in plan.nemesis.faults):
        first, second = OperationEpisodes(plan, envelope_of(plan), plan.seed).closing()
        kinds = [[step.word.kind for step in episode.steps] for episode in (first, second)]
        if names(plan) == {EMPTY}:
            assert kinds == [["kill", "promote"], ["destroy", "promote"]]
            assert (plan.aging.until, second.rest_s) == (ROLLED_FILE, 65)
        else:
            assert kinds == [["partition", "kill", "idle", "promote"], ["destroy", "promote"]]


@pytest.mark.slow
@pytest.mark.parametrize("tables", [APACHE_PAIR, DLEDGER], ids=["pair", "dledger"])
def test_operations_change_nothing_else_of_a_seed_and_leave_runs_to_every_kind_of_fault(tables):
    base = build_plan(tables, "test")
    envelope = envelope_of(base)
    first_kinds = set()
    for seed in range(100):
        plan, before = (
            search_plan(base, one, seed) for one in (envelope, dataclasses.replace(envelope, operations=()))
        )
        assert not [*outside_envelope(plan)]
        if "promote" not in plan.nemesis.faults:
            families = plan.nemesis.faults[: len(before.nemesis.faults)]
            assert replace(plan, nemesis=replace(plan.nemesis, faults=families)) == before
            first_kinds.add(kind_of(families[0]))
    assert first_kinds == set(envelope.kinds) - {"hold", "roll"}


def test_the_plans_with_promotions_have_no_mistakes():
    assert not [mistake for plan in searched(APACHE_PAIR, (2, 4)) for mistake in mistakes_of(plan)]


def test_a_named_operation_is_in_every_seed():
    tables = {"broker": SYNC, "nemesis": {"faults": ["promote"]}}
    check_plan(narrowed(build_plan(tables, "test")))
    assert [names(plan) for plan in searched(tables, range(3))] == [{WITH_STORE}, {EMPTY}, {WITH_STORE}]


def test_small_files_of_every_kind_give_way_to_the_plans_own_sizes():
    (plan,) = searched({**APACHE_PAIR, "broker": {**SYNC, "maxIndexNum": 7000}}, [2])
    assert {"mappedFileSizeCommitLog", "mappedFileSizeConsumeQueue"} <= plan.broker.keys()
    assert plan.broker["maxIndexNum"] == 7000


@pytest.mark.parametrize(
    ("tables", "fault", "words"),
    [
        ({"broker": SYNC, "cluster": {"promote_as": "ASYNC_MASTER"}}, "promote", "would acknowledge alone"),
        ({"broker": SYNC, "cluster": BY_HAND}, "promote:broker-a-1", "write promote without target and options"),
        (DLEDGER, "remove:follower,back=yes", "write remove without target and options"),
    ],
)
def test_an_operation_beyond_the_promise_is_refused(tables, fault, words):
    with pytest.raises(PlanError, match=words):
        check_plan(build_plan({**tables, "nemesis": {"adaptive": True, "faults": [fault]}}, "test"))


def pair(returns="as-slave", **tables):
    cluster = {**BY_HAND, "returns": returns}
    load = {**SMALL["load"], "clients": 36, "operation_timeout": "3s"}
    nemesis = {"adaptive": True, "faults": ["promote"]}
    return {**SMALL, "cluster": cluster, "broker": SYNC, "load": load, "nemesis": nemesis, **tables}


def proven(run):
    rows = map(json.loads, run.folder.faults.read_text().splitlines())
    return [row["kind"] for row in rows if row["action"] == "inject" and row["verified"] is True]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "last_kinds"),
    [
        (pair(), ["partition", "kill", "idle", "promote", "destroy", "promote"]),
        (pair("empty"), ["kill", "promote", "destroy", "promote"]),
        ({**SMALL, "nemesis": {"adaptive": True, "faults": ["idle", "pause", "add", "remove"]}}, None),
    ],
    ids=["with store", "empty", "members"],
)
def test_our_nodes_survive_the_operations_and_the_schedule_repeats_them(tables, last_kinds, tmp_path):
    run = simulate(tables, tmp_path / "drawn")
    assert run.verdict, run.verdict.why
    if last_kinds:
        assert proven(run) == last_kinds
    else:
        assert proven(run)[proven(run).index("idle") + 1] == "pause"
        assert [kind for kind in proven(run) if kind in ("add", "kill", "remove")] == ["add", "kill", "remove"]
    again = simulate(tomllib.loads(run.folder.schedule.read_text()), tmp_path / "again")
    assert again.verdict.valid is not Validity.INVALID, again.verdict.why
    repeated, drawn = (sorted(kind for kind in proven(one) if kind != "transfer") for one in (again, run))
    assert repeated == drawn  # the target of a transfer may have won an election meanwhile


@pytest.mark.parametrize("leader", ["a", "new"])
def test_a_change_of_members_removes_any_member_but_the_new_one(leader):
    plan = build_plan({**SMALL, "nemesis": {"adaptive": True, "faults": ["add", "remove"]}}, "test")
    envelope = envelope_of(plan)
    steps = [episode.steps[0] for episode in OperationEpisodes(plan, envelope, 1).closing()]
    (removal,) = [step for step in steps if step.word.kind == "remove"]
    members = ("a", "b", "c", "new")
    state = ClusterState(members, leader, frozenset({leader}), (), frozenset(members))
    aiming = Aiming(envelope, random.Random(1))
    assert {aiming.aimed(removal, state).target for _ in range(50)} == {"a", "b", "c"}


@pytest.mark.slow
def test_a_master_that_trusts_the_position_of_a_returning_slave_is_found(tmp_path):
    (plan,) = searched({"broker": SYNC, "time_limit": "10s", "flaws": ["stale-ack-offset"]}, [4])
    verdict = simulate(plan, tmp_path / "flawed").verdict
    assert verdict.record("acknowledged-survive").valid is Validity.INVALID
    assert simulate(replace(plan, flaws=()), tmp_path / "sound").verdict


@pytest.mark.slow
def test_no_smaller_plan_destroys_a_leader_without_promoting_its_follower():
    plan = with_listed_faults(build_plan(pair(simulated=True), "test"))
    kept = []
    dropped = []
    for less in smaller(plan, keeps_pauses=True):
        (kept if keeps_operations_whole(plan, less) else dropped).append([kind_of(step.kind) for step in less.fault])
    assert any(len(kinds) < len(plan.fault) for kinds in kept)
    assert all(kinds.count("promote") == kinds.count("kill") + kinds.count("destroy") for kinds in kept)
    assert any(kinds[-1] == "destroy" for kinds in dropped)


@pytest.mark.slow
def test_a_loss_after_a_promotion_that_the_lab_could_not_make_is_no_finding(monkeypatch, tmp_path):
    promote = Operator.promote
    calls = []

    async def promote_once(self, node):
        if calls:
            raise InjectorError("no answer")
        calls.append(node)
        return await promote(self, node)

    monkeypatch.setattr(Operator, "promote", promote_once)
    examined = examine(outcome_of(simulate(pair("empty"), tmp_path).folder))
    assert (examined.verdict, examined.symptom) == ("unknown", None)
    assert UNFINISHED_OPERATION in examined.doubts


@pytest.mark.slow
def test_a_removal_is_finished_although_the_cluster_refuses_it_for_the_time_of_a_slow_election(monkeypatch, tmp_path):
    remove = PythonSystem.remove_member
    asked_s = []

    async def remove_late(self, leader, node):
        asked_s.append(asyncio.get_running_loop().time())
        if asked_s[-1] - asked_s[0] < 12:
            raise InjectorError("timeout")
        return await remove(self, leader, node)

    monkeypatch.setattr(PythonSystem, "remove_member", remove_late)
    run = simulate({**SMALL, "fault": [{"kind": "remove:follower", "at": "2s"}]}, tmp_path)
    assert proven(run) == ["remove"]
