"""The timers that take followers out of an in-sync set, and the answers which show that they have fired."""

import pytest

from checkers.facts.observations import Observed, Status
from lab.plan.planfile import build_plan
from lab.stages.results.situations import lone_leader_times
from lab.systems.registry import driver_of
from lab.systems.rocketmq.claims import claims_of

REPLICAS = frozenset("abc")


def claims_with_controllers(settings):
    cluster = {"system": "rocketmq", "version": "5.5.1", "mode": "controller"}
    return claims_of(build_plan({"cluster": cluster, "broker": settings}, "test"))


@pytest.mark.parametrize(("written_ms", "lag_s"), [(None, 5), (20_000, 20), (3_600_000, 5)])
def test_a_silent_slave_stays_in_sync_until_its_connection_expires(written_ms, lag_s):
    short = claims_with_controllers({}).to_drop_followers_sooner.settings
    written = {"haHousekeepingInterval": written_ms} if written_ms else {}
    assert short["haHousekeepingInterval"] == "4000"
    assert claims_with_controllers({**short, **written}).lag_s == lag_s


@pytest.mark.parametrize(
    ("mode", "expiry_ms", "remarks"),
    [("controller", 3_600_000, 1), ("controller", 60_000, 0), ("dledger", 3_600_000, 0)],
)
def test_a_run_says_that_it_does_not_wait_for_a_long_expiry(mode, expiry_ms, remarks):
    plan = build_plan({"cluster": {"mode": mode}, "broker": {"haHousekeepingInterval": expiry_ms}}, "test")
    assert len([*driver_of(plan).remarks(plan)]) == remarks


def answer(time, node, **keys):
    role = "leader" if node == "a" else "follower"
    return Status(time, node, "g", "1", time, time, answered=True, role=role, term=1, **keys)


def test_a_leader_is_alone_while_no_follower_names_it():
    named = [("b", None), ("c", "a"), ("a", "a"), ("c", None), ("a", "a"), ("b", "a"), ("a", "a")]
    answers = [answer(time, node, leader=leader) for time, (node, leader) in enumerate(named)]
    assert lone_leader_times(Observed(statuses=answers), "g", REPLICAS) == [4]


def test_a_master_is_alone_only_if_its_controllers_say_so():
    answers = [answer(0, "b"), answer(1, "c"), *(answer(2 + count, "a", dropped_slaves=count) for count in range(3))]
    assert lone_leader_times(Observed(appointed=answers), "g", REPLICAS) == [4]
