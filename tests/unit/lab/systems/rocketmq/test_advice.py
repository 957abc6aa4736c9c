"""RocketMQ's producers in an assessment, its remedies, and the move of a user's files to another mode."""

import random

import pytest

from lab.advice.advisors import advisor_of
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.plan.planfile import build_plan
from lab.stages.checking.remedied import with_changes
from lab.systems.registry import driver_of
from lab.systems.rocketmq.producer_settings import ProducerSettings, producer_mistakes, producer_settings
from lab.systems.rocketmq.read_back import declared_keys
from lab.systems.rocketmq.setting_values import resolved
from nemesis.targets import TargetError, resolve
from nemesis.world import Role, RoleReport

DESTROY = next(event for event in EVENTS if event.name == "destroy-leader")


def apache(version="5.5.1", **cluster):
    return {"cluster": {"system": "rocketmq", "version": version, **cluster}}


def claims_of(tables):
    plan = build_plan(tables, "test")
    return advisor_of(plan).stated_claims(plan, driver_of(plan).resolved_settings(plan))


@pytest.mark.parametrize(
    ("version", "mode", "is_owed"),
    [("5.5.1", "dledger", True), ("4.6.0", "dledger", False), ("5.5.1", "controller", False)],
)
def test_only_a_dledger_with_pre_vote_owes_service_during_partial_cuts(version, mode, is_owed):
    assert claims_of(apache(version, mode=mode, replicas=3)).serves_during_partial_cuts is is_owed


@pytest.mark.parametrize("version", ["4.9.7", "5.5.1"])
@pytest.mark.parametrize("replicas", [1, 2, 3])
def test_the_remedies_give_two_copies_and_a_second_group_that_producers_turn_to(version, replicas):
    tables = apache(version, replicas=replicas)
    assert not DESTROY.is_promised(claims_of(tables))
    for _ in range(3):
        tables = with_changes(tables, remedy.changes) if (remedy := claims_of(tables).to_copy) else tables
    tables = with_changes(tables, claims_of(tables).outlook.to_keep_serving.changes)
    claims = claims_of(tables)
    assert (claims.copies, claims.replicas, claims.outlook.independent_groups) == (2, max(2, replicas), 2)
    assert DESTROY.is_promised(claims)
    assert producer_settings(build_plan(tables, "test")) == ProducerSettings(True, True, 1000, 500)


@pytest.mark.parametrize(("target", "copies"), [("slave", "3"), ("longest-log", "2")])
def test_a_plan_that_promotes_any_slave_needs_every_copy(target, copies):
    tables = apache(replicas=3) | {"fault": [{"kind": f"promote:{target}", "at": "1s"}]}
    assert claims_of(tables).to_copy.settings["inSyncReplicas"] == copies


def test_the_longest_log_is_chosen_only_among_known_ones():
    def slaves(**ends):
        return {node: RoleReport(node, node, "g", Role.SLAVE, end=end) for node, end in ends.items()}

    assert resolve("longest-log", slaves(a=5, b=9, c=7), random.Random(1)) == ("b",)
    with pytest.raises(TargetError):
        resolve("longest-log", slaves(a=5, b=None), random.Random(1))


@pytest.mark.parametrize(
    "tables",
    [
        {"client": {"acks": "all"}},
        {"client": {"sendLatencyFaultEnable": "yes"}},
        {"client": {"sendMsgMaxTimeoutPerRequest": 0}},
        {"client": {"sendMsgMaxTimeoutPerRequest": 500}, "load": {"client": "java", "client_version": "4.9.8"}},
        {"load": {"routing": "as-java", "workload": "log"}},
    ],
)
def test_what_the_producers_cannot_follow_is_refused(tables):
    assert len([*producer_mistakes(build_plan(tables, "test"))]) == 1


@pytest.mark.parametrize(("mode", "brokers", "name_servers"), [("dledger", 3, 1), ("controller", 2, 3)])
def test_files_of_master_and_slave_move_to_another_mode(tmp_path, mode, brokers, name_servers):
    for number, (role, flush) in enumerate([("ASYNC_MASTER", "SYNC_FLUSH"), ("SLAVE", "ASYNC_FLUSH")]):
        lines = f"brokerName=a\nbrokerId={number}\nbrokerRole={role}\nflushDiskType={flush}\nnamesrvAddr=ns:9876\n"
        (tmp_path / f"broker-{number}.conf").write_text(lines)
    plan = build_plan(read_configuration(tmp_path, system=None, version="5.5.1", mode=mode).tables, "test")
    assert (plan.cluster.mode, plan.cluster.replicas, plan.cluster.namesrvs) == (mode, brokers, name_servers)
    assert plan.broker["flushDiskType"] == "SYNC_FLUSH"
    assert not [*driver_of(plan).mistakes(plan)]


def test_no_broker_is_asked_for_a_setting_of_the_producers():
    keys = declared_keys(resolved(build_plan(apache(), "test")), "master")
    assert "brokerRole" in keys
    assert not [key for key in keys if key.startswith("client.")]
