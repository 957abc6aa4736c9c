"""A cluster is emptied for the next test as soon as all of its groups have a master."""

import asyncio
import time
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.cluster_server import cluster_reset
from lab.cluster_server.cluster import Cluster
from lab.cluster_server.cluster_reset import ClusterReset
from lab.errors import LabError
from nemesis.world import LeverError, NodeState


def emptied(leaders, state=NodeState.RUNNING):
    """Return the calls that delete topics, in a cluster whose leaders and reasons against them are these in turn."""
    emptying, masters = mock.AsyncMock(), mock.AsyncMock()
    masters.leaders.side_effect = leaders
    system = SimpleNamespace(abilities=SimpleNamespace(emptying=emptying), declaration=SimpleNamespace(poll_s=0))
    supervisor = SimpleNamespace(state=lambda node: state if node == "a" else NodeState.ABSENT)
    topology = SimpleNamespace(nodes=["a", "spare"])
    reset = ClusterReset(SimpleNamespace(system=system, supervisor=supervisor, topology=topology, clock=time), masters)
    asyncio.run(reset.remember())
    asyncio.run(reset.empty({"orders"}, ["orders"]))
    return emptying.delete_topics.call_args_list


LED, ELECTS = (["a", "a"], []), ([], ["broker-a has no master that serves"])


def test_a_group_that_elects_is_waited_for():
    assert emptied([ELECTS, LED, ELECTS, ELECTS, LED, LED]) == [mock.call(["a"], {"orders"})]


def test_a_cluster_that_does_not_serve_is_not_emptied(monkeypatch):
    monkeypatch.setattr(cluster_reset, "LED_S", 0)
    with pytest.raises(LeverError, match="has no master"):
        emptied([LED, ELECTS])
    with pytest.raises(LeverError, match="a does not run"):
        emptied([LED], NodeState.DEAD)


def test_a_reset_says_why_the_cluster_gets_new_nodes(capsys):
    cluster = mock.Mock(heal=mock.Mock(side_effect=LabError("a does not run")))
    assert not Cluster._restore(cluster)
    assert "so it gets new nodes: a does not run" in "".join(capsys.readouterr())
