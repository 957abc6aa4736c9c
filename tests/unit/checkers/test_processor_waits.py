"""An outage that this machine prolonged for lack of CPUs is told as such."""

from pathlib import Path

import pytest

from checkers.judgement import judge
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.raft import RaftStory


def verdict_of(waited_s, fault="pause"):
    """Return the verdict of a run in which sends fail for ten seconds, while a node waits so long for a CPU."""
    teller = Teller(RaftStory(), Path())
    for phrase in (
        "load until 5 s",
        f"inject {fault} broker-a-0",
        "load until 6 s: failed",
        "status all starved_ns=7000000000",
        "load until 14 s: failed",
        f"status all starved_ns=7000000000 broker-a-1.starved_ns={(7 + waited_s) * 10**9}",
        "load until 15 s: failed",
        f"heal {fault}",
        "load until 18 s",
        "drain",
    ):
        teller.tell(phrase)
    return judge(teller.story.history())


def test_a_long_wait_stands_beside_the_outage():
    verdict = verdict_of(6)
    assert verdict.faults[0]["rto"]["processor_wait"] == {"node": "broker-a-1", "s": 6.0}
    assert any("broker-a-1 waited for a CPU during 6 s" in sentence for sentence in verdict.told)


@pytest.mark.parametrize(("waited_s", "fault"), [(1.7, "pause"), (6, "starve")])
def test_a_short_wait_and_one_that_a_fault_has_caused_are_not_told(waited_s, fault):
    verdict = verdict_of(waited_s, fault)
    assert verdict.faults[0]["rto"]["rto"][0] > 9
    assert "processor_wait" not in verdict.faults[0]["rto"]
