"""A topic that is gone counts as `damaged-config` only if a power cut met its unsynced file."""

from dataclasses import replace

import pytest

from checkers.node_logs.traces import UNREACHABLE, LossTrace, TracedFault
from lab.systems.rocketmq.apache.unsynced_files import damaged_config

CUT = TracedFault(frozenset(), ("a",), 10, 20, unsynced_files={"a": ("config/topics.json",)})
TRACE = LossTrace(
    outcome=UNREACHABLE,
    cause="",
    first_sent=10,
    last_ack=20,
    faults=(CUT,),
    last_served=9,
    refusals={("a", "TOPIC_NOT_EXIST"): 21},
)


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"faults": (replace(CUT, unsynced_files={"a": ("config/delayOffset.json",)}),)},
        {"refusals": {("b", "TOPIC_NOT_EXIST"): 21}},
        {"refusals": {("a", "SYSTEM_BUSY"): 21}},
        {"refusals": {("a", "TOPIC_NOT_EXIST"): 9}},
        {"last_served": 21},
    ],
)
def test_each_part_of_the_evidence_is_needed(changes):
    assert (damaged_config(replace(TRACE, **changes)) is None) == bool(changes)
