"""How a master returns that was dead while another one was promoted: as a slave, or with its old file."""

import asyncio

import pytest

from lab.plan.plan import AS_IT_WAS, ClusterTable
from lab.plan.topology import BROKER_PORT
from lab.systems.rocketmq.calls import Assigned
from nemesis.world import InjectorError, NodeState
from tests.unit.lab.stages.operators import operator_of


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
    with pytest.raises(InjectorError, match="is behind"):
        asyncio.run(operator.promote("broker-a-1"))
    assert (system.parts, system.files) == (before, {})
    system.switches = True
    assert asyncio.run(operator.promote("broker-a-1")) == "switched to broker-a-1 as ASYNC_MASTER"
    assert system.files == {"broker-a-0": Assigned("SLAVE", 1), "broker-a-1": Assigned("ASYNC_MASTER", 0)}
