"""On Apache's servers the lab's producers route like the Java producer, unless the plan needs or names another way."""

import pytest

from lab.plan.mistakes import ParsedToml
from lab.plan.planfile import build_plan, tables_to_check
from lab.stages.preview import checked_preview
from lab.systems import driver_of

APACHE = {"cluster": {"system": "rocketmq", "version": "5.5.1"}}


def routing_of(plan):
    return driver_of(plan).with_usual_routing(plan).load.routing


@pytest.mark.parametrize(
    ("tables", "routing"),
    [
        ({}, "as-java"),
        ({"load": {"consume": "push"}, "fault": [{"kind": "alter:limit", "at": "5s"}]}, "as-java"),
        ({"cluster": {}}, "pinned"),
        ({"load": {"routing": "pinned"}}, "pinned"),
        ({"load": {"routing": "library"}}, "library"),
        ({"load": {"workload": "log"}}, "pinned"),
        ({"load": {"consume": "pop"}}, "pinned"),
        ({"load": {"client": "java"}}, "pinned"),
        ({"fault": [{"kind": "alter", "target": "partitions", "at": "5s"}]}, "pinned"),
        ({"nemesis": {"faults": ["kill", "alter:partitions"]}}, "pinned"),
        ({"nemesis": {"adaptive": True}}, "pinned"),
        ({"load": {"rate": 10}, "versions": {"python": "3.11.2"}}, "pinned"),  # stored before there was such a key
    ],
)
def test_the_routing_of_a_plan_and_of_its_tables(tables, routing):
    plan = build_plan(APACHE | tables, "the plan")
    assert routing_of(plan) == routing_of(build_plan(tables_to_check(plan), "its tables")) == routing


def test_an_experiment_keeps_pinned_sends_for_its_later_workloads_and_faults():
    plan = build_plan(APACHE, "the plan")
    assert routing_of(driver_of(plan).for_programs(plan)) == "pinned"


def test_a_dry_run_shows_the_routing_of_the_run():
    assert 'routing = "as-java"' in checked_preview(APACHE, ParsedToml("the plan"))
