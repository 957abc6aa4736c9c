"""A command that weakens a node's settings is recorded, and explains only the losses that the change allows."""

import asyncio
from types import SimpleNamespace
from unittest import mock

import pytest
from msgspec.structs import replace

from checkers.facts.faults.changed_settings import CHANGED_SETTINGS, Safeguard
from checkers.judging.judgement import judge
from lab.plan.planfile import build_plan
from lab.stages.observing.settings_watch import SettingsWatch, dropped_safeguards
from nemesis.world import NodeState
from tests.unit.checkers.partitioned import BROKERS, PartitionedStory

VALKEY = {"cluster": {"system": "valkey"}, "broker": {"appendonly": "yes", "appendfsync": "always"}}
ROCKETMQ = {"master": {"brokerRole": "SYNC_MASTER"}, "broker": {"flushDiskType": "SYNC_FLUSH"}}


@pytest.mark.parametrize(
    ("tables", "settings", "dropped"),
    [
        (VALKEY, {"appendfsync": "no"}, (Safeguard.SYNC,)),
        (VALKEY, {"appendonly": "no"}, (Safeguard.WRITE, Safeguard.SYNC)),
        (VALKEY, {"repl-timeout": "70"}, ()),
        (ROCKETMQ, {"flushDiskType": "ASYNC_FLUSH"}, (Safeguard.SYNC,)),
        (ROCKETMQ, {"brokerRole": "ASYNC_MASTER"}, (Safeguard.COPIES,)),
    ],
)
def test_the_claims_say_what_a_change_gives_up(tables, settings, dropped):
    assert dropped_safeguards(build_plan(tables, "plan"), settings) == dropped


def test_a_change_of_one_node_is_recorded_until_its_restart_resets_it():
    cluster = mock.Mock(topology=SimpleNamespace(brokers=("a", "b"), spares=()))
    cluster.restarts.newest_plan = build_plan(VALKEY, "plan")
    cluster.supervisor.state.return_value = NodeState.RUNNING
    cluster.system.abilities.changed_settings = mock.AsyncMock(side_effect=[{}, {"appendfsync": "no"}, {}])
    events = []
    watch = SettingsWatch(cluster, lambda name, value: events.append(value))

    async def steps():
        for kind in ("pause", "command", "kill", "pause"):
            watch.note_end(SimpleNamespace(id=kind, kind=kind, asked="leader"))
            await watch.finish()

    asyncio.run(steps())
    changes = [(event["node"], event["fault"], "dropped" in event) for event in events]
    assert changes == [("b", "command", True), ("b", "kill", False)]


@pytest.mark.parametrize(
    ("node", "fault", "first_lost", "explained", "promised"),
    [
        (BROKERS[0], "power", 2, 2, 0),
        (BROKERS[0], "power", 1, 2, 1),
        (BROKERS[0], "kill", 2, 0, 2),
        ("b", "power", 2, 0, 2),
    ],
)
def test_only_what_the_change_allows_is_not_promised(node, fault, first_lost, explained, promised):
    claims = replace(PartitionedStory(1, 1).history().meta.claims, written=True)
    story = PartitionedStory(1, 1, claims=claims.to_json()).load(1, 2).at(3).fault("set", "command", targets=[node])
    for event in story.events[-2:]:
        event.value |= {"effects": ["runs-command"], "permanent": True}
    story.add(
        "lab", "info", CHANGED_SETTINGS, {"node": node, "fault": "set", "settings": {"sync": "no"}, "dropped": ["sync"]}
    )
    story.load(5, 6).strike(fault, BROKERS[:1], 7).forget(0, range(first_lost, 4)).heal(fault, 8).load(10).end()
    for event in story.events:
        event.flushed = True
    verdict = judge(story.history())
    assert sum(cause.messages for cause in verdict.causes if cause.name == "setting-changed") == explained
    assert sum(record.counts.get("lost-promised", 0) for record in verdict.records) == promised
    assert "acknowledgement-levels-hold" not in verdict.undecided_checks
