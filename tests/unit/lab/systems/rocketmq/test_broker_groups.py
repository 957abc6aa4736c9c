"""A group of RocketMQ's brokers is added and another is removed under load, in virtual time."""

import pytest

from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import check_plan
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from lab.systems.rocketmq.group_removal import RocketMQGroups
from tests.simulated import SMALL, simulate

TWO_GROUPS = {**SMALL, "cluster": {"groups": 2, "replicas": 1}, "load": {**SMALL["load"], "route_poll": "1s"}}
ADD = {"id": "in", "kind": "add-group:broker-b", "at": "3s"}
REMOVE = {"kind": "remove-group:broker-a", "after": "in", "at": "4s"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "consume"),
    [
        ({"replicas": 1}, "pull"),
        pytest.param({"mode": "dledger"}, "pull", marks=pytest.mark.thorough),
        pytest.param({"replicas": 2}, "push", marks=pytest.mark.thorough),
    ],
)
def test_the_load_moves_to_a_new_group_without_an_error(tmp_path, cluster, consume):
    tables = {"cluster": {"groups": 2, **cluster}, "load": {**TWO_GROUPS["load"], "consume": consume}}
    verdict = simulate({**TWO_GROUPS, **tables, "fault": [ADD, REMOVE]}, tmp_path).verdict
    assert verdict, verdict.why
    added, removed = verdict.faults
    assert (added["injection proven"], removed["injection proven"]) == ("true", "true")
    assert "and all are consumed" in removed["done"]


@pytest.mark.thorough
def test_a_group_that_stays_writable_is_not_stopped(tmp_path, monkeypatch):
    async def ignore(self, namesrv, group):
        pass

    monkeypatch.setattr(PythonSystem, "wipe_write_permission", ignore)
    verdict = simulate({**TWO_GROUPS, "fault": [{"kind": "remove-group", "at": "3s"}]}, tmp_path).verdict
    assert verdict.valid.word == "unknown"
    assert "broker-b was not closed" in str(verdict.faults)
    assert "broker-b-0" in verdict.faults[0]["targets"]


@pytest.mark.thorough
def test_a_group_with_unconsumed_messages_is_not_stopped(tmp_path, monkeypatch):
    async def counts(self, leader):
        return 50, 7

    monkeypatch.setattr(RocketMQGroups, "counts", counts)
    tables = {**TWO_GROUPS, "drain": {"consume_within": "3s"}, "fault": [{"kind": "remove-group", "at": "3s"}]}
    verdict = simulate(tables, tmp_path).verdict
    assert verdict.valid.word == "unknown"
    assert "7 of its messages are not consumed" in str(verdict.faults)


@pytest.mark.parametrize(
    ("tables", "words"),
    [
        ({"fault": [{**ADD, "kind": "add-group:broker-c"}]}, "broker-c"),
        (
            {"fault": [{**ADD, "kind": "add-group:broker-a"}], "cluster": {"groups": 1}},
            "another group must have the topic",
        ),
        ({"fault": [ADD], "load": {"workload": "log"}}, "needs the workload queue"),
        ({"fault": [ADD], "load": {"client": "java", "routing": "pinned"}}, "chooses the queues"),
        ({"nemesis": {"faults": ["remove-group"], "adaptive": True}}, "cannot be drawn"),
        ({"fault": [{**ADD, "kind": "add"}]}, "add-group and remove-group change the number of groups"),
    ],
)
def test_a_change_that_the_load_cannot_follow_is_refused(tables, words):
    with pytest.raises(PlanError, match=words):
        check_plan(build_plan({**TWO_GROUPS, **tables}, "test"))
