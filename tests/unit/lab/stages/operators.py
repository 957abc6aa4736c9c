"""The operator of a RocketMQ cluster without processes."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

from lab.plan.plan import ClusterTable, Plan
from lab.plan.topology import topology_of
from lab.recording.rundir import RunDir
from lab.stages.operations.operator_actions import Operator
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.roles import Roles
from lab.systems.rocketmq.built_in.own_nodes import PythonSystem
from lab.systems.rocketmq.calls import Assigned
from lab.systems.rocketmq.cluster import RocketMQ
from nemesis.world import InjectorError, NodeState


class System(PythonSystem):
    """Remembers which configuration files were written, and with which role."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.parts = {"broker-a-0": Assigned("SYNC_MASTER", 0), "broker-a-1": Assigned("SLAVE", 1)}
        self.files: dict[str, Assigned] = {}
        self.switches = True

    def assigned(self, node: str) -> Assigned:
        return self.parts[node]

    def assign(self, node: str, part: Assigned) -> None:
        self.parts[node] = part

    def prepare(self, node: str) -> Any:
        self.files[node] = self.parts[node]
        return node

    async def change_role(self, node: str, part: Assigned) -> str:
        return f"{node} became {part.role}"

    async def switch_master(self, node: str, part: Assigned) -> str:
        if not self.switches:
            raise InjectorError("the slave is behind")
        return f"switched to {node} as {part.role}"


def operator_of(keys: ClusterTable, state: NodeState) -> tuple[Operator, SendGuarantees, System]:
    """Return the operator of a cluster whose nodes are all in this state."""
    plan = Plan(cluster=keys)
    hosts: Any = SimpleNamespace(address=lambda node: node)
    with mock.patch("lab.systems.rocketmq.cluster.PythonSystem", System):
        system = RocketMQ(plan, topology_of(plan), RunDir(Path()), hosts)
    supervisor = SimpleNamespace(declare=lambda spec: None, state=lambda node: state)
    cluster: Any = SimpleNamespace(plan=plan, system=system, supervisor=supervisor, record_action=mock.Mock())
    guarantees = SendGuarantees(system)
    assert isinstance(system.nodes, System)
    return Operator(cluster, Roles(cluster), guarantees, None), guarantees, system.nodes
