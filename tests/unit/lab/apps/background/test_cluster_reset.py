"""A cluster is emptied for the next test as soon as all of its groups have a master."""

import asyncio
import contextlib
import time
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.apps.background import cluster_reset
from lab.apps.background.cluster import Cluster
from lab.apps.background.cluster_reset import ClusterReset
from lab.errors import LabError, PlanError
from lab.plan.planfile import build_plan
from nemesis.world import InjectorError, NodeState


def emptied(leaders, state=NodeState.RUNNING):
    """Return the calls that delete topics, in a cluster whose leaders and reasons against them are these in turn."""
    emptying = mock.AsyncMock()
    masters = mock.AsyncMock()
    masters.leaders.side_effect = leaders
    system = SimpleNamespace(abilities=SimpleNamespace(emptying=emptying), declaration=SimpleNamespace(poll_s=0))
    supervisor = SimpleNamespace(state=lambda node: state if node == "a" else NodeState.ABSENT)
    topology = SimpleNamespace(nodes=["a", "spare"])
    roles = SimpleNamespace(unused_groups=set())
    reset = ClusterReset(
        SimpleNamespace(system=system, roles=roles, supervisor=supervisor, topology=topology, clock=time), masters
    )
    asyncio.run(reset.remember())
    asyncio.run(reset.empty({"orders"}, ["orders"]))
    return emptying.delete_topics.call_args_list


LED = (["a", "a"], [])
ELECTS = ([], ["broker-a has no master that serves"])


def test_a_group_that_elects_is_waited_for():
    assert emptied([ELECTS, LED, ELECTS, ELECTS, LED, LED]) == [mock.call(["a"], {"orders"})]


def test_a_cluster_that_does_not_serve_is_not_emptied(monkeypatch):
    monkeypatch.setattr(cluster_reset, "LED_S", 0)
    with pytest.raises(InjectorError, match="has no master"):
        emptied([LED, ELECTS])
    with pytest.raises(InjectorError, match="a does not run"):
        emptied([LED], NodeState.DEAD)


def test_a_reset_says_why_the_cluster_gets_new_nodes(capsys):
    cluster = mock.Mock(heal=mock.Mock(side_effect=LabError("a does not run")))
    assert not Cluster._restore(cluster)
    assert "so it gets new nodes: a does not run" in "".join(capsys.readouterr())


@pytest.mark.parametrize("has_program", [False, True])
def test_no_load_runs_on_brokers_whose_logs_have_the_offsets_of_an_earlier_test(has_program):
    cluster = mock.Mock(plan=build_plan({"cluster": {"system": "rocketmq"}}, "plan"), _followed="")
    cluster.recording = SimpleNamespace(programs=["shop"] * has_program, faults=[])
    cluster._experiment = mock.Mock(has_used_up_cluster=False, reads_logs=False)
    cluster._own_clients.are_in_use = False
    cluster._is_used = lambda: Cluster._is_used(cluster)
    cluster._replace_reused_nodes = lambda: Cluster._replace_reused_nodes(cluster)
    with pytest.raises(PlanError, match="fresh=True") if has_program else contextlib.nullcontext():
        Cluster.load(cluster)
    assert [name for name, *_ in cluster.mock_calls] == ([] if has_program else ["close", "_open", "_experiment.load"])
