"""An event must find messages in a queue from which consumers remove them."""

import pytest
from msgspec.structs import replace

from lab.assessment.variant import COMMON_LOAD, CONSUMERS, Variant
from lab.events import EVENTS

EVENT = {event.name: event for event in EVENTS}


def variant(*, consuming_removes, **load):
    cluster = Variant({"cluster": {"mode": "dledger"}, "load": {**COMMON_LOAD, **CONSUMERS, **load}})
    cluster.claims = replace(cluster.claims, consuming_removes=consuming_removes)
    return cluster


@pytest.mark.parametrize("consuming_removes", [True, False])
@pytest.mark.parametrize(("event", "rate"), [("destroy-leader", 50), ("restart", 400)])
def test_consumers_fall_behind_only_where_they_would_empty_the_queue(event, rate, consuming_removes):
    load = variant(consuming_removes=consuming_removes, rate=rate).plan_of(EVENT[event]).load
    assert (load.consumers / load.handling.s < 0.7 * rate) is consuming_removes


def test_the_slow_pace_of_a_user_and_that_of_an_event_and_of_a_latency_run_is_kept():
    assert variant(consuming_removes=True, handling="5ms").plan_of(EVENT["restart"]).load.handling.s > 0.05
    assert variant(consuming_removes=True, handling="1s").plan_of(EVENT["restart"]).load.handling.s == 1
    assert variant(consuming_removes=True).plan_of(EVENT["kill-consumer"]).load.handling.s == 0.01
    assert variant(consuming_removes=True).calm_plan(1).load.handling.s == 0.001
