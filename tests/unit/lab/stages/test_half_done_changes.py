"""A run in which a change of members fails names that node, and removes no other one."""

import pytest

from lab.recording.injections import injections
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from nemesis.effects import Effect
from nemesis.world import InjectorError
from tests.simulated import SMALL, simulate


@pytest.mark.slow
def test_a_removal_that_is_due_during_a_failing_one_waits_and_is_refused(monkeypatch, tmp_path):
    asked = set()

    async def fail(self, leader, node):
        asked.add(node)
        raise InjectorError("timeout")

    monkeypatch.setattr(PythonSystem, "remove_member", fail)
    faults = [{"kind": "remove:broker-a-1", "at": "2s"}, {"kind": "remove:broker-a-2", "at": "4s"}]
    run = simulate({**SMALL, "time_limit": "40s", "load": {"rate": 5}, "fault": faults}, tmp_path)
    first, second = injections(run.folder)
    assert asked == {"broker-a-1"}
    assert first.targets == ("broker-a-1",)
    assert first.is_unfinished(Effect.REMOVES_MEMBER)
    assert second.targets == ()
    assert run.verdict.valid.word == "unknown"
