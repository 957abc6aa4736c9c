"""The surviving cluster, as the drain restarts it."""

import asyncio
import time
from math import inf
from types import SimpleNamespace
from typing import cast
from unittest import mock

import pytest

from lab.stages.draining.drain_target import DrainTarget
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import InjectorError, NodeState, PortState, ProofTimeouts
from tests.unit.nodes.failover_support import run_virtually


class Processes:
    """Three nodes, of which one dies before it can be killed, and one does not start again."""

    def __init__(self) -> None:
        self.states = dict.fromkeys(("one", "two", "three"), NodeState.RUNNING)

    def running_pids(self) -> dict[str, int]:
        return {node: 1 for node, state in self.states.items() if state is NodeState.RUNNING}

    def state(self, node: str) -> NodeState:
        return self.states[node]

    def incarnation(self, node: str) -> int:
        return 1

    async def kill(self, node: str, fault_id: str) -> str:
        assert fault_id == "D8"
        self.states[node] = NodeState.DEAD
        if node == "two":
            raise InjectorError("two is not running")
        return f"SIGKILL {node}"

    async def terminate(self, node: str, grace_s: float, fault_id: str) -> str:
        return await self.kill(node, "D8")

    async def start(self, node: str) -> str:
        if node == "three":
            raise InjectorError("three cannot be started")
        self.states[node] = NodeState.RUNNING
        return f"started {node}"

    async def port(self, node: str, timeout_s: float) -> PortState:
        return PortState.ANSWERS


def target_of(processes, removed=(), start_s=0.0, clock=time):
    system = SimpleNamespace(declaration=SimpleNamespace(patience=ProofTimeouts(start_s=start_s)))
    cluster = SimpleNamespace(supervisor=processes, system=system, clock=clock, is_supervised=lambda node: False)
    cluster.restarts = SimpleNamespace(is_recovering=lambda node: False, has_failed=lambda node: False)
    cluster.restarts.is_supervised = cluster.is_supervised
    cluster.roles = SimpleNamespace(left=removed)
    cluster.topology = SimpleNamespace(nodes=list(processes.states))
    cluster.operator = SimpleNamespace(unreplaced={})
    cluster.running_nodes = processes.running_pids
    return DrainTarget(cast(TestCluster, cluster), cast(FaultScheduler, None), mock.Mock(LabJournal))


def test_a_node_that_cannot_be_restarted_is_told_and_the_drain_goes_on() -> None:
    """D8 is not kept then; the others are started all the same."""
    processes = Processes()
    kept, description = asyncio.run(target_of(processes).restart_all())
    assert not kept
    assert "three cannot be started" in description
    assert "one does not answer" not in description, "it is asked, however late the lab comes to it"
    assert processes.running_pids() == {"one": 1, "two": 1}


def test_the_restart_after_a_hang_starts_a_node_that_has_exited_but_no_removed_one() -> None:
    processes = Processes()
    processes.states |= {"two": NodeState.DEAD, "three": NodeState.DEAD}
    kept, _ = asyncio.run(target_of(processes, removed=["three"]).restart_after([]))
    assert kept
    assert processes.running_pids() == {"one": 1, "two": 1}


@pytest.mark.parametrize(
    ("answers_at_s", "waited_s"),
    [([inf] * 6, 60), ([inf, 0, inf], 60), ([inf, 20, inf], 80), ([50, 100, 150], 150), ([150, 100, 50], 150)],
)
def test_silent_nodes_share_one_wait_that_each_new_answer_renews(answers_at_s, waited_s):
    async def restart():
        now = asyncio.get_running_loop().time
        began = now()

        async def port(node, timeout_s):
            return PortState.ANSWERS if now() - began >= answers_at_s[int(node)] else PortState.SILENT

        processes = Processes()
        processes.states = {str(number): NodeState.RUNNING for number in range(len(answers_at_s))}
        processes.port = port
        kept, text = await target_of(processes, start_s=60, clock=SimpleNamespace(monotonic=now)).restart_all()
        return kept, text.count("does not answer"), round(now() - began)

    assert run_virtually(restart()) == (inf not in answers_at_s, answers_at_s.count(inf), waited_s)


@pytest.mark.parametrize(
    ("exits", "silent", "is_final"),
    [(3, ["one"], True), (2, ["one"], False), (3, ["one", "two"], False)],
)
def test_a_supervised_node_has_failed_for_good_if_it_keeps_exiting_alone(exits, silent, is_final):
    cluster = mock.Mock(clock=time)
    cluster.system.declaration.patience = ProofTimeouts(start_s=0.0)
    cluster.topology.helpers = cluster.roles.left = cluster.roles.excluded.return_value = ()
    cluster.running_nodes.return_value = cluster.operator.unreplaced = {}
    cluster.operator.replace_destroyed = cluster.operator.demote_strays = mock.AsyncMock(return_value=[])
    cluster.is_supervised.return_value = True
    supervisor = cluster.supervisor
    supervisor.nodes.return_value = silent
    supervisor.state.return_value = NodeState.DEAD
    supervisor.incarnation.return_value = exits + 1
    supervisor.start = mock.AsyncMock(return_value="started")
    supervisor.port = mock.AsyncMock(return_value=PortState.REFUSES)
    supervisor.exits = [SimpleNamespace(node="one", expected=number == 0) for number in range(exits + 1)]
    assert not asyncio.run(DrainTarget(cluster, None, None).revive())[0]
    cluster.restarts.report_failed_start.assert_any_call("one", "", is_final=is_final)
