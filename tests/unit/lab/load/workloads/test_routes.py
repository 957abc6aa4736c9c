"""The topics, groups and filters of a workload: its schedule, what each system makes of them, and whole runs."""

from collections import Counter

import pytest

from lab.plan.load_routes import routes_of
from lab.plan.plan import Load, Plan
from lab.plan.planfile import build_plan
from lab.plan.schedules.operations import send_schedule
from lab.plan.schedules.threads import Kind, threads_of
from lab.plan.topology import topology_of
from lab.plan.workload_catalogue import OF_PLAN, OVERLAPPING, SHARINGS, WORKLOADS
from lab.systems.registry import driver_of
from tests.simulated import SMALL, simulate


def test_each_topic_gets_its_share_of_the_sends():
    plan = Plan(load=Load(workload="routing"))
    sends = Counter()
    for thread in threads_of(plan, topology_of(plan)).of(Kind.SEND):
        sends.update(op.queue.topic for op in send_schedule(plan, 1, thread) if op.counter < 40)
    assert sends == {"lab": 528, "lab-events": 264, "lab-rare": 8}


@pytest.mark.parametrize("sharing", SHARINGS)
@pytest.mark.parametrize("filters", [True, False])
@pytest.mark.parametrize("name", [name for name, workload in WORKLOADS.items() if workload.has_routes])
def test_each_message_is_for_some_group_and_in_a_work_queue_for_one(name, filters, sharing):
    assert WORKLOADS[name].routes.topics[0].name == OF_PLAN
    routes = routes_of(Load(workload=name, filters=filters, sharing=sharing))
    for topic in routes.topics:
        for label in topic.labels or [""]:
            count = sum(one.topic == topic.name and one.accepts(label) for one in routes.subscriptions)
            assert count == 1 or (count > 1 and sharing == OVERLAPPING)


@pytest.mark.parametrize(
    ("system", "topic", "filters", "sharing"),
    [
        ("nats", {}, True, "overlapping"),
        ("nats", {"retention": "interest"}, True, "overlapping"),
        ("nats", {"retention": "workqueue"}, True, "disjoint"),
        ("nats", {"max_msgs_per_subject": 100}, False, "overlapping"),
        ("rabbitmq", {}, True, "bound"),
        ("rabbitmq", {"x-max-length": 100}, False, "none"),
        ("kafka", {}, False, "overlapping"),
        ("valkey", {}, False, "overlapping"),
    ],
)
def test_a_system_gets_the_filters_and_the_sharing_that_it_allows(system, topic, filters, sharing):
    plan = build_plan({"cluster": {"system": system}, "topic": topic, "load": {"workload": "routing"}}, "the plan")
    load = driver_of(plan).with_possible_load(plan).load
    assert (load.consumes, load.filters, load.sharing) == (True, filters, sharing)


@pytest.mark.slow
@pytest.mark.parametrize("consume", ["pull", "push"])
def test_our_nodes_route_by_tags_across_a_failover(tmp_path, consume):
    load = SMALL["load"] | {"workload": "routing", "consume": consume}
    plan = SMALL | {"load": load, "fault": [{"kind": "kill:leader", "at": "3s", "for": "2s"}]}
    verdict = simulate(plan, tmp_path).verdict
    assert verdict.summary.verdict == "valid", verdict.why
    counts = verdict.record("delivery").counts
    assert 0 < counts["readers-shipping handled"] < counts["readers handled"]
