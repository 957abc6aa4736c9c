"""Each destroyed node is replaced by an empty one exactly once, whatever happens at the same time."""

import asyncio
import time
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any, cast

from checkers.facts.faults.operator_actions import Action
from lab.plan.plan import COPIED, ClusterTable, Plan
from lab.plan.topology import Group
from lab.stages.draining.drain_target import DrainTarget
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.operations.members import Members
from lab.stages.operations.operator_actions import Operator
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.roles import Roles
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import Abilities, Membership
from lab.systems.interface.words import Words
from nemesis.world import InjectorError, NodeState, PortState, ProofTimeouts

GROUP = Group("broker-a", ("broker-a-0", "broker-a-1", "broker-a-2"), ("broker-a-3", "broker-a-4"))


class Processes:
    """Nodes of which some are destroyed; starting takes a moment."""

    def __init__(self, **destroyed: str) -> None:
        self.destroyed = {node.replace("_", "-"): fault for node, fault in destroyed.items()}
        self.states = dict.fromkeys(GROUP.nodes, NodeState.RUNNING) | dict.fromkeys(GROUP.spares, NodeState.ABSENT)
        self.states |= dict.fromkeys(self.destroyed, NodeState.DESTROYED)
        self.started: list[str] = []

    def nodes(self) -> Sequence[str]:
        return list(self.states)

    def state(self, node: str) -> NodeState:
        return self.states[node]

    def destroyed_by(self, node: str) -> str | None:
        return self.destroyed.get(node)

    def declare(self, spec: object) -> None:
        """Nothing is kept of it."""

    async def start(self, node: str) -> str:
        self.started.append(node)
        await asyncio.sleep(0)
        self.states[node] = NodeState.RUNNING
        return f"started {node}"

    def running_pids(self) -> dict[str, int]:
        return {node: 1 for node, state in self.states.items() if state is NodeState.RUNNING}

    async def port(self, node: str, timeout_s: float) -> PortState:
        return PortState.ANSWERS


class Elected:
    """A group that elects its leader, and has none yet at the first calls."""

    def __init__(self, refusals: int) -> None:
        self.refusals = refusals
        self.calls: list[tuple[str, str]] = []

    async def replace(self, lost: str, spare: str) -> Sequence[str]:
        self.calls.append((lost, spare))
        if len(self.calls) <= self.refusals:
            raise InjectorError("broker-a has no leader")
        return [f"{spare} for {lost}"]


def cluster_of(processes: Processes, elected: Elected | None = None) -> TestCluster:
    topology = SimpleNamespace(
        brokers=GROUP.nodes, spares=GROUP.spares, groups=(GROUP,), group_of=lambda node: GROUP, group=lambda name: GROUP
    )
    topology.helpers = ()
    promotion: Any = SimpleNamespace(is_appointed=lambda node: node == "broker-a-0")
    system = SimpleNamespace(
        prepare=lambda node: node,
        abilities=Abilities(promotion=None if elected else promotion),
        declaration=SimpleNamespace(words=Words(), patience=ProofTimeouts(start_s=0.0)),  # nodes are asked all the same
    )
    cluster: Any = SimpleNamespace(plan=Plan(), topology=topology, system=system, supervisor=processes, clock=time)
    cluster.restarts = SimpleNamespace(is_recovering=lambda node: False)
    cluster.is_supervised = lambda node: False
    cluster.actions = []
    cluster.record_action = lambda *action: cluster.actions.append(action)
    cluster.running_nodes = processes.running_pids
    cluster.roles = Roles(cluster)
    cluster.operator = Operator(cluster, cluster.roles, cast(SendGuarantees, None), cast(Members | None, elected))
    return cast(TestCluster, cluster)


def test_a_replacement_that_failed_is_tried_again_and_the_drain_says_if_it_never_came() -> None:
    """A group without a leader for ten seconds was given up, its drain said that all runs, and progress-with-quorum
    blamed the group."""
    elected = Elected(refusals=1)
    cluster = cluster_of(Processes(broker_a_0="f1"), elected)
    assert asyncio.run(cluster.operator.replace_destroyed()) == ["broker-a-0 was not replaced: broker-a has no leader"]
    target = DrainTarget(cluster, cast(FaultScheduler, None), cast(LabJournal, None))
    assert asyncio.run(target.revive())[0]
    assert elected.calls == [("broker-a-0", "broker-a-3")] * 2, "the spare that was meant for it at first"
    assert asyncio.run(cluster.operator.replace_destroyed()) == [], "and not again"
    assert cluster.actions == [(Action.REPLACED, "broker-a-0")]
    never = cluster_of(Processes(broker_a_0="f1"), Elected(refusals=9))
    kept, description = asyncio.run(DrainTarget(never, cast(FaultScheduler, None), cast(LabJournal, None)).revive())
    assert not kept
    assert "broker-a-0 was not replaced" in description


def test_a_spare_waits_for_the_promotion_that_gives_it_a_copy_of_the_store() -> None:
    processes = Processes(broker_a_1="f1")
    cluster: Any = cluster_of(processes)
    cluster.plan = Plan(cluster=ClusterTable(returns=COPIED, promote_by="restart"))
    cluster.operator._guarantees = SimpleNamespace(changed=None)

    async def promote(*_: object) -> list[str]:
        return cast(list[str], await cluster.operator.replace_destroyed())

    cluster.system.abilities.promotion.promote = promote
    assert asyncio.run(cluster.operator.promote("broker-a-0")) == []
    asyncio.run(cluster.operator.replace_destroyed())
    assert processes.started == ["broker-a-3"]


def test_two_destructions_at_once_take_two_spares() -> None:
    """One spare was started twice, and ended by the end of its double."""
    processes = Processes(broker_a_1="f1", broker_a_2="f2")
    cluster = cluster_of(processes)

    async def story() -> None:
        await asyncio.gather(cluster.operator.replace_destroyed(), cluster.operator.replace_destroyed())

    asyncio.run(story())
    assert sorted(processes.started) == ["broker-a-3", "broker-a-4"]
    assert cluster.roles.take_spare(GROUP) is None


def test_a_spare_that_is_meant_for_another_is_not_free() -> None:
    """`add` would take it while a destroyed node is being removed."""
    cluster = cluster_of(Processes(broker_a_0="f1"), Elected(refusals=9))
    asyncio.run(cluster.operator.replace_destroyed())
    assert cluster.roles.take_spare(GROUP) == "broker-a-4"


def test_two_faults_that_add_at_the_same_moment_add_two_nodes() -> None:
    """One spare was started for both, and the second fault found it running: it was not proven."""
    cluster = cluster_of(Processes())
    members = Members(cluster, cluster.roles, cast(SendGuarantees, None), cast(Membership, None))

    async def story() -> list[str | None]:
        return [await members.spare(GROUP.name) for _ in range(3)]

    assert asyncio.run(story()) == ["broker-a-3", "broker-a-4", None]


def test_a_node_that_shall_rejoin_is_not_replaced() -> None:
    """Another permanent fault once made the lab replace the node, so that its rejoining was never tested."""
    processes = Processes(broker_a_1="f1", broker_a_2="f2")
    cluster = cluster_of(processes)
    asyncio.run(cluster.operator.replace_destroyed(returning=("f1",)))
    assert processes.started == ["broker-a-3"]
    assert processes.states["broker-a-1"] is NodeState.DESTROYED
