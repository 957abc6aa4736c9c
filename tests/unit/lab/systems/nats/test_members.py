"""The requests with which a NATS server is removed, or becomes the leader."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from lab.systems.nats import members, system

STEP_DOWN = "META.LEADER.STEPDOWN"
REMOVAL = ["SERVER.REMOVE", "STREAM.UPDATE.orders"]


def remove_b(monkeypatch, metadata_leaders, subjects):
    """Remove the server b of four, and note the requests in `subjects`. A step-down elects the next leader."""

    async def request(node, subject, body, timeout_s, **login):
        subjects.append(subject)

    monkeypatch.setattr(members, "SETTLING_S", 0)
    monkeypatch.setattr(members, "request", request)
    monkeypatch.setattr(members, "metadata_leader", lambda node: metadata_leaders[subjects.count(STEP_DOWN)])
    monkeypatch.setattr(members, "stream_and_servers", lambda node, topic: ({"num_replicas": 4}, 4))
    monkeypatch.setattr(members, "status_of", lambda node, topic: SimpleNamespace(members=[]))
    leader = SimpleNamespace(name="a", settings=SimpleNamespace(members_change=True))
    asyncio.run(members.remove(leader, SimpleNamespace(name="b"), "orders"))


@pytest.mark.parametrize(("leaders", "expected"), [(["c"], REMOVAL), (["b", "c"], [STEP_DOWN, *REMOVAL])])
def test_the_leader_of_the_metadata_steps_down_before_its_removal(monkeypatch, leaders, expected):
    subjects = []
    remove_b(monkeypatch, leaders, subjects)
    assert subjects == expected


@pytest.mark.parametrize("successor", [None, "b"])
def test_it_stays_until_another_server_leads(monkeypatch, successor):
    subjects = []
    with pytest.raises(RuntimeError):
        remove_b(monkeypatch, ["b", successor], subjects)
    assert subjects == [STEP_DOWN]


def test_a_handover_fails_unless_the_preferred_server_is_elected(monkeypatch):
    monkeypatch.setattr(system, "TAKEOVER_POLL_S", 0)
    monkeypatch.setattr(system, "request", AsyncMock())
    monkeypatch.setattr(system, "_server_name", lambda node: node.name)
    monkeypatch.setattr(system, "status_of", lambda node, topic: SimpleNamespace(leader="b"))
    a, b, c = (SimpleNamespace(name=name) for name in "abc")
    asyncio.run(system.System().hand_over(a, b, "orders"))
    with pytest.raises(RuntimeError, match="c was not elected"):
        asyncio.run(system.System().hand_over(a, c, "orders"))
