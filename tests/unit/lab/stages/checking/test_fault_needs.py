"""A plan gets what its faults need, and is refused if the moment of a fault cannot come."""

import pytest

from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.plan.schedules.faults import fault_schedule
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.stages.checking.fault_triggers import uncaused_moments

DLEDGER = {"mode": "dledger"}


def drawing(*faults, **tables):
    return {"cluster": DLEDGER, "nemesis": {"faults": list(faults)}, **tables}


@pytest.mark.parametrize(
    ("faults", "lines", "groups"),
    [
        (["kill:leader"], 1, 1),
        (["unplug:leader"], 2, 1),
        (["add-group:broker-b"], 1, 2),
        (["remove-group:broker-a", "kill:follower"], 1, 2),
        (["add-group:broker-b", "add-group:broker-c"], 1, 3),
    ],
)
def test_a_second_link_and_further_groups_are_supplied(faults, lines, groups):
    plan = plan_of_tables(drawing(*faults), NOWHERE)
    assert (plan.cluster.lines, plan.cluster.groups) == (lines, groups)
    specs = [fault.spec for fault in fault_schedule(plan, 1)]
    assert [spec for spec in specs if "group" in spec] == [spec for spec in faults if "group" in spec]


@pytest.mark.parametrize(
    "tables",
    [
        drawing("unplug:leader", cluster={"lines": 1}),
        drawing("add-group:broker-b", cluster={"groups": 1}),
        drawing("add-group:broker-z"),
    ],
)
def test_a_written_value_stays_and_a_misspelt_group_adds_none(tables):
    with pytest.raises(PlanError):
        plan_of_tables(tables, NOWHERE)


@pytest.mark.parametrize(
    ("tables", "is_refused"),
    [
        (drawing("kill:voter"), True),
        (drawing("partition:isolate-elected", "kill:elected"), True),
        (drawing("remove:follower,by=elected", "idle", "kill:consumer"), True),
        (drawing("power:that-node,when=catching-up"), True),
        ({"cluster": DLEDGER, "fault": [{"kind": "pause", "at": "4s", "options": {"when": "elected"}}]}, True),
        (drawing("kill:voter", "pause:follower"), False),
        (drawing("kill:one,when=log:elected"), False),
        (drawing("kill,when=file:sync:*"), False),
        (drawing("kill:voter", "kill:leader,when=log:full"), False),
        (drawing("kill:voter", flaws=["election-needs-one-more"]), False),
        (drawing("kill:elected", cluster={"system": "mine.py"}), False),
        (drawing("kill:elected", versions={"brokerlab": "0.9.0"}), False),
        (drawing("kill:one,when=behind", load={"rate": 5000}), False),
        (drawing("kill:one,when=behind", broker={"flushDiskType": "SYNC_FLUSH"}), False),
        (drawing("kill:one,when=behind", load={"rate": 5000}, simulated=True), True),
    ],
)
def test_only_a_moment_that_nothing_can_cause_is_refused(tables, is_refused):
    assert any(uncaused_moments(build_plan(tables, "plan"))) is is_refused


@pytest.mark.parametrize("seed", range(4))
def test_a_drawn_fault_meets_its_cause_whatever_the_order_of_the_draw(seed):
    waiting = fault_schedule(build_plan(drawing("kill:elected", "pause:leader"), "plan"), seed)
    (kill,) = (fault for fault in waiting if fault.kind == "kill")
    assert [fault.spec for fault in waiting if fault.at_ns == kill.at_ns] == ["kill:elected", "pause:leader"]
    restart, transfer = fault_schedule(build_plan(drawing("transfer:restarted", "kill:follower"), "plan"), seed)
    assert (restart.spec, transfer.spec, transfer.after) == ("kill:follower", "transfer:restarted", restart.id)
