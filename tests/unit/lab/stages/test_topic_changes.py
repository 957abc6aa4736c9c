"""Changes of a topic in use: whole runs of our own nodes in virtual time, and the changes that each system refuses."""

import pytest

from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import check_plan
from lab.systems.rocketmq.node_calls import RocketMQNodes
from lab.systems.system_files.system_file import system_file_of
from lab.systems.system_files.topic_changes import refused_changes
from nemesis.injectors.topic_admin import TopicChange
from tests.simulated import SMALL, simulate

CHANGES = [
    "limit",
    "partitions",
    "create-topic",
    "delete-topic",
    "delete-topic",
    "limit",
    "create-group",
    "delete-group",
]
STEPS = [{"kind": f"alter:{change}", "at": f"{3000 + 200 * turn}ms"} for turn, change in enumerate(CHANGES)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "consume"),
    [({"mode": "dledger"}, "push"), pytest.param({"groups": 2}, "pull", marks=pytest.mark.thorough)],
)
def test_all_changes_are_read_back_and_a_restart_after_them_loses_nothing(tmp_path, cluster, consume):
    kill = {"kind": "kill:leader", "after": "f8", "at": "0s", "for": "1s"}
    tables = {
        "cluster": cluster,
        "time_limit": "16s",
        "load": {**SMALL["load"], "consume": consume, "route_poll": "1s"},
    }
    verdict = simulate({**SMALL, **tables, "fault": [*STEPS, kill]}, tmp_path).verdict
    assert verdict, verdict.why
    steps = [fault["evidence"]["inject"] for fault in verdict.faults[:-1]]
    assert [set(step["reported"].values()) for step in steps] == [{721}, {2}, {1}, {0}, {0}, {722}, {1}, {0}]
    assert [step["request"]["topic"] for step in steps[2:5]] == [f"brokerlab-other-{n}" for n in (1, 1, 2)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "method"),
    [("delete-topic", "delete_topic"), pytest.param("limit", "change_settings", marks=pytest.mark.thorough)],
)
def test_a_request_without_an_effect_makes_the_run_unknown(tmp_path, monkeypatch, change, method):
    async def ignore(*arguments):
        pass

    monkeypatch.setattr(RocketMQNodes, method, ignore)
    verdict = simulate({**SMALL, "fault": [{"kind": f"alter:{change}", "at": "3s"}]}, tmp_path).verdict
    assert (verdict.valid.word, verdict.faults[0]["injection proven"]) == ("unknown", "false")


@pytest.mark.slow
def test_a_leader_that_is_cut_off_leaves_the_outcome_unknown_and_the_run_valid(tmp_path):
    cut = {"kind": "partition:isolate-leader", "at": "3s", "for": "3s"}
    step = {"kind": "alter:create-topic", "at": "3001ms"}
    verdict = simulate({**SMALL, "time_limit": "20s", "fault": [cut, step]}, tmp_path).verdict
    assert verdict, verdict.why
    assert [fault.get("outcome") for fault in verdict.faults] == [None, "unknown"]


@pytest.mark.slow
def test_a_change_excuses_no_loss(tmp_path):
    faults = [*STEPS[:2], {"kind": "power:all,window=fsync", "at": "5s", "for": "1s"}]
    tables = {"cluster": {"replicas": 1}, "broker": {"flushDiskType": "ASYNC_FLUSH"}, "fault": faults}
    verdict = simulate({**SMALL, **tables}, tmp_path).verdict
    lost = {fault["kind"]: fault["rpo"]["rpo_count"][1] for fault in verdict.faults if fault["rpo"]}
    assert lost["power"] > 0 == lost.get("alter", 0)


@pytest.mark.parametrize(
    ("change", "tables"),
    [
        ("replicas", {}),
        ("limit", {"broker": {"fileReservedTime": 1}}),
        ("partitions", {"load": {"routing": "library"}}),
        ("partitions", {"load": {"consume": "pop"}}),
    ],
)
def test_rocketmq_refuses_what_it_lacks_and_what_the_load_cannot_follow(change, tables):
    with pytest.raises(PlanError, match=f"alter:{change} is refused"):
        check_plan(build_plan({**tables, "fault": [{"kind": f"alter:{change}", "at": "3s"}]}, "test"))


@pytest.mark.parametrize(
    ("system", "topic", "client", "refused"),
    [
        ("nats", {}, {}, {"replicas", "partitions"}),
        ("nats", {"num_replicas": 1, "max_msgs": 100}, {}, {"limit", "partitions"}),
        ("kafka", {"replicas": 2}, {}, set()),
        ("kafka", {"replicas": 1, "retention.ms": 5000}, {"acks": "all"}, {"limit"}),
        ("kafka", {"replicas": 1}, {"acks": "1"}, {"replicas"}),
        ("rabbitmq", {"x-quorum-initial-group-size": 1}, {}, {"partitions"}),
        ("rabbitmq", {"x-queue-type": "classic", "x-max-length": 9}, {}, {"limit", "replicas", "partitions"}),
        ("rabbitmq", {"operator_policy.own.message-ttl": 60000}, {}, {"limit", "replicas", "partitions"}),
        ("valkey", {}, {}, {"limit", "replicas", "partitions"}),
    ],
)
def test_the_refused_changes_follow_from_the_settings(system, topic, client, refused):
    if system == "rabbitmq":  # without labels it has no bindings that another group could share
        refused = refused | {"create-group", "delete-group"}
    plan = build_plan({"cluster": {"system": system, "replicas": 3}, "topic": topic, "client": client}, "test")
    assert refused_changes(system_file_of(plan), plan).keys() == {TopicChange(word).step for word in refused}
