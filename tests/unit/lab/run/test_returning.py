"""How a master returns that was dead while another one was promoted: as a slave, or with its old file."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest

from lab.plans.plan import AS_IT_WAS, ClusterTable, Plan
from lab.plans.topology import BROKER_PORT, topology_of
from lab.recording.rundir import RunDir
from lab.run.guarantees import SendGuarantees
from lab.run.operator_actions import Operator
from lab.run.roles import Roles
from lab.systems.rocketmq.calls import Assigned
from lab.systems.rocketmq.cluster import RocketMQ
from lab.systems.rocketmq.own_nodes import PythonSystem
from nemesis.world import LeverError, NodeState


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
            raise LeverError("the slave is behind")
        return f"switched to {node} as {part.role}"


def operator_of(keys: ClusterTable, state: NodeState) -> tuple[Operator, SendGuarantees, System]:
    """Return the operator of a cluster whose nodes are all in this state."""
    plan = Plan(cluster=keys)
    hosts: Any = SimpleNamespace(address=lambda node: node)
    with mock.patch("lab.systems.rocketmq.cluster.PythonSystem", System):
        system = RocketMQ(plan, topology_of(plan), RunDir(Path()), hosts)
    supervisor = SimpleNamespace(declare=lambda spec: None, state=lambda node: state)
    cluster: Any = SimpleNamespace(plan=plan, system=system, supervisor=supervisor)
    guarantees = SendGuarantees(system)
    assert isinstance(system.nodes, System)
    return Operator(cluster, Roles(cluster), guarantees, None), guarantees, system.nodes


@pytest.mark.parametrize(
    ("returns", "state", "rewritten"),
    [
        ("as-slave", NodeState.DEAD, True),
        (AS_IT_WAS, NodeState.DEAD, False),
        (AS_IT_WAS, NodeState.DESTROYED, False),
        (AS_IT_WAS, NodeState.RUNNING, True),
    ],
)
def test_the_file_of_a_replaced_master(returns: str, state: NodeState, *, rewritten: bool) -> None:
    operator, guarantees, system = operator_of(ClusterTable(returns=returns), state)
    asyncio.run(operator.promote("broker-a-1"))
    assert system.files["broker-a-1"] == Assigned("ASYNC_MASTER", 0)
    assert system.files.get("broker-a-0") == (Assigned("SLAVE", 1) if rewritten else None)
    assert system.assigned("broker-a-0") == Assigned("SLAVE", 1), "what it is meant to be when the run ends"
    guarantee = guarantees.by_address()[f"broker-a-0:{BROKER_PORT}"]
    assert guarantee.copies == (1 if rewritten else 2), "what its SEND_OK means until then"


def test_a_switch_that_fails_leaves_everybody_as_they_were() -> None:
    """The old master serves on, so nobody may take it for a slave."""
    operator, _, system = operator_of(ClusterTable(promote_by="switch"), NodeState.RUNNING)
    before = dict(system.parts)
    system.switches = False
    with pytest.raises(LeverError, match="is behind"):
        asyncio.run(operator.promote("broker-a-1"))
    assert (system.parts, system.files) == (before, {})
    system.switches = True
    assert asyncio.run(operator.promote("broker-a-1")) == "switched to broker-a-1 as ASYNC_MASTER"
    assert system.files == {"broker-a-0": Assigned("SLAVE", 1), "broker-a-1": Assigned("ASYNC_MASTER", 0)}
