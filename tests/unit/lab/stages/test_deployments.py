"""The step deploy on simulated nodes with each kind of consumer, its proof, and the plans that it refuses."""

import pytest

from lab.errors import PlanError
from lab.load.workers.running_member import RunningMember
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.checking.deployments import why_impossible
from tests.simulated import SMALL, simulate

ROUTING = {"workload": "routing"}


def verdict_of(folder, step, **load):
    tables = {**SMALL, "load": {**SMALL["load"], **load}, "fault": [{"kind": step, "at": "3s"}]}
    return simulate(tables, folder).verdict


@pytest.mark.slow
@pytest.mark.parametrize("consume", ["pull", "push", pytest.param("pop", marks=pytest.mark.thorough)])
def test_a_roll_of_a_single_consumer_skips_and_repeats_nothing(tmp_path, consume):
    verdict = verdict_of(tmp_path, "deploy:roll", consume=consume, consumers=1)
    assert verdict, verdict.why
    assert verdict.record("delivery").counts["redelivered"] == 0


@pytest.mark.slow
def test_a_member_that_ignores_its_order_makes_the_run_unknown(tmp_path, monkeypatch):
    monkeypatch.setattr(RunningMember, "take", lambda self, order: None)
    monkeypatch.setattr("nemesis.clients.deploy.CHANGE_S", 1.0)
    verdict = verdict_of(tmp_path, "deploy:roll", consumers=1)
    assert (verdict.valid.word, verdict.faults[0]["injection proven"]) == ("unknown", "false")


@pytest.mark.slow
def test_members_with_different_tags_skip_messages(tmp_path):
    step = "deploy:add,group=readers,filter=packed"
    verdict = verdict_of(tmp_path, step, consume="push", consumers=1, queues=2, **ROUTING)
    assert verdict.valid.word == "invalid"
    assert [cause.name for cause in verdict.summary.causes] == ["differing-filters"]


@pytest.mark.parametrize(
    ("step", "load", "reason"),
    [
        ("roll:consumers", {}, "deploy:roll"),
        ("deploy:roll", {"consumers": 0}, "no consumer group"),
        ("deploy:roll,group=nobody", {}, "it has readers"),
        ("deploy:add", {"consume": "pull"}, "fixed queues"),
        ("deploy:remove", {"consume": "push", "consumers": 1}, "must keep one consumer"),
        ("deploy:roll,filter=paid", {}, "no labels"),
        ("deploy:roll,filter=lost", ROUTING, "has no label lost"),
        ("deploy:roll,filter=paid", {**ROUTING, "sharing": "none"}, "single group"),
        ("deploy:roll", {**ROUTING, "sharing": "bound"}, "needs an exchange"),
        ("deploy:remove,filter=paid", ROUTING, "only roll and add"),
    ],
)
def test_a_step_that_cannot_work_is_refused(step, load, reason):
    with pytest.raises(PlanError, match=reason):
        check_tables({"load": load, "fault": [{"kind": step, "at": "3s"}]}, NOWHERE)


WORK_QUEUE = {"retention": "workqueue"}


@pytest.mark.parametrize(
    ("system", "topic", "step", "reason"),
    [
        ("rabbitmq", {}, "roll,filter=paid+packed", ""),
        ("rabbitmq", {}, "roll,filter=packed+returned", "no group would keep the label paid"),
        ("rabbitmq", {}, "roll,group=readers-audit,filter=paid", "must keep returned"),
        ("rabbitmq", {}, "add,filter=paid", "write deploy:roll"),
        ("nats", WORK_QUEUE, "roll,filter=returned", ""),
        ("nats", WORK_QUEUE, "roll,filter=paid+packed", "readers-shipping has the label packed"),
        ("nats", WORK_QUEUE, "roll,group=readers-audit,filter=paid", "does not read lab"),
        ("kafka", {}, "roll,filter=paid", "no labels"),
    ],
)
def test_a_new_filter_must_fit_the_way_in_which_the_groups_share_the_topic(system, topic, step, reason):
    plan = build_plan({"cluster": {"system": system}, "topic": topic, "load": ROUTING}, "the plan")
    refusal = why_impossible(f"deploy:{step}", plan)
    assert reason in refusal
    assert bool(refusal) == bool(reason)
