"""Apache's brokers are not made to ask about transactions faster than they record the outcomes."""

import pytest

from lab.plan.planfile import build_plan
from lab.systems.registry import driver_of

OUTCOME_BATCH_MS = 3000


def interval_of(system, workload, **broker):
    plan = build_plan({"cluster": {"system": system}, "load": {"workload": workload}, "broker": broker}, "")
    return driver_of(plan).with_needs(plan).broker.get("transactionCheckInterval")


@pytest.mark.parametrize(("system", "is_longer"), [("rocketmq", True), ("python", False)])
def test_only_apaches_interval_outlasts_the_batch_of_outcomes(system, is_longer):
    assert (interval_of(system, "transactions") > OUTCOME_BATCH_MS) is is_longer


def test_the_interval_of_a_plan_stays_and_other_loads_get_none():
    assert interval_of("rocketmq", "transactions", transactionCheckInterval=1000) == 1000
    assert interval_of("rocketmq", "queue") is None
