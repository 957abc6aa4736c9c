"""A run that a person or a program drives is judged like one of a plan, and leaves a plan that repeats it."""

import pytest

from checkers.verdict import Validity
from lab.commands.run_and_judge import tables_to_replay
from lab.errors import PlanError
from lab.generator.driven_schedule import ORDER_MARGIN_NS, DrivenSchedule
from lab.generator.faults import fault_schedule
from lab.plans.duration import Duration
from lab.plans.plan import FaultStep, Plan
from lab.stored.settings import stored_plan
from tests.driven import driven_cluster
from tests.simulated import SMALL, simulate

SECOND = 1_000_000_000


def pair(role):
    return {**SMALL, "cluster": {"replicas": 2}, "master": {"brokerRole": role}, "broker": {"slaveTimeout": 500}}


def lose_master(cluster):
    cluster.do("load")
    cluster.do("hurt", fault="partition:replication")
    cluster.wait(2)
    cluster.do("hurt", fault="destroy:master")
    cluster.do("heal")
    cluster.do("hurt", fault="promote:slave")
    cluster.do("stop-load")


@pytest.mark.parametrize(("role", "valid"), [("ASYNC_MASTER", Validity.INVALID), ("SYNC_MASTER", Validity.VALID)])
def test_a_driven_run_and_its_plan_have_the_same_verdict_and_cause(tmp_path, role, valid):
    with driven_cluster(pair(role), tmp_path) as cluster:
        lose_master(cluster)
        verdict = cluster.judge()
    plan = stored_plan(cluster.folder)
    assert [step.kind for step in plan.fault] == ["partition:replication", "destroy:master", "promote:slave"]
    replayed = simulate(plan, tmp_path).verdict
    assert (verdict.valid, replayed.valid) == (valid, valid), (verdict.why, replayed.why)
    assert [cause.name for cause in verdict.causes] == [cause.name for cause in replayed.causes]
    assert bool(verdict.causes) == (valid is Validity.INVALID)


def test_a_fault_that_is_healed_at_once_still_meets_enough_sends(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load", rate=50)
        cluster.do("hurt", fault="kill:leader")
        cluster.do("heal")
        assert cluster.do("recovery")["has_recovered"]
        cluster.do("hurt", fault="kill:consumer")
        cluster.do("heal")
        verdict = cluster.judge()
        with pytest.raises(ValueError, match="the run is over"):
            cluster.do("hurt", fault="kill:leader")
    assert verdict.valid, verdict.why
    plan = stored_plan(cluster.folder)
    assert (plan.load.rate, [step.await_recovery for step in plan.fault]) == (50, [False, True])


def test_an_armed_fault_strikes_at_its_moment_and_names_its_node(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        first = cluster.do("node", word="leader")["node"]
        armed = cluster.do("arm", fault="pause:that-node,when=elected")
        assert cluster.do("heal")["healed"] == []  # it has not struck
        cluster.do("hurt", fault="kill:leader")
        struck = cluster.do("armed", id=armed["id"])
        assert struck["proven"]
        assert struck["targets"] not in ([], [first])
        assert len(cluster.do("heal")["healed"]) == 2
        verdict = cluster.judge()
    assert verdict.valid, verdict.why


def test_an_armed_fault_whose_moment_never_comes_leaves_the_run_unknown(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        cluster.do("arm", fault="kill:that-node,when=elected,within=600s")
        assert cluster.judge().valid is Validity.UNKNOWN


def test_faults_before_the_load_become_a_plan_that_begins_idle(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("hurt", fault="kill:leader")
        cluster.wait(5)
        cluster.do("heal")
        cluster.do("load")
        cluster.do("stop-load")
        verdict = cluster.judge()
    plan = stored_plan(cluster.folder)
    assert [fault.begins_idle for fault in fault_schedule(plan, 0)] == [True, False]
    replayed = simulate(plan, tmp_path).verdict
    assert (verdict.valid, replayed.valid) == (Validity.VALID, Validity.VALID), (verdict.why, replayed.why)


def test_a_load_has_one_rate_and_sends_nothing_while_it_is_stopped(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load", idle=True)
        cluster.wait(3)
        assert cluster.do("sends")["acknowledged"] == 0
        cluster.do("load")
        cluster.do("stop-load")
        cluster.do("heal")  # the idle step is none of the faults
        cluster.wait(1)
        count = cluster.do("sends")["acknowledged"]
        cluster.wait(3)
        assert cluster.do("sends")["acknowledged"] == count >= 100
        with pytest.raises(PlanError, match="one rate"):
            cluster.do("load", rate=31)


def test_a_run_that_no_plan_can_say_is_judged_and_not_replayed(tmp_path):
    with driven_cluster(pair("ASYNC_MASTER"), tmp_path) as cluster:
        lose_master(cluster)
        verdict = cluster.judge(["it ran the program shop-1"])
    assert (verdict.valid, verdict.advice) == (Validity.INVALID, ())
    with pytest.raises(PlanError, match="it ran the program shop-1"):
        tables_to_replay(cluster.folder.path)


def test_a_healing_cannot_overtake_the_step_before_it():
    schedule = DrivenSchedule()
    schedule.note_zero(10 * SECOND)
    schedule.note_request(FaultStep(id="cut", kind="partition:replication", at=Duration(0)), 11 * SECOND)
    schedule.note_injection("cut", 11 * SECOND)
    schedule.note_request(FaultStep(id="lost", kind="destroy:master", at=Duration(0)), 14 * SECOND)
    schedule.note_completion("lost", 14 * SECOND)
    schedule.note_healing("cut", 14 * SECOND, 15 * SECOND)
    schedule.note_request(FaultStep(id="idle-1", kind="idle", at=Duration(0)), 40 * SECOND)
    schedule.note_injection("idle-1", 40 * SECOND)
    plan = schedule.repeating_plan(Plan(), "broker-a-0", 500 * SECOND)
    cut, lost = fault_schedule(plan, 0)
    assert (cut.at_ns, lost.during, lost.delay_ns) == (SECOND, "cut", 3 * SECOND)
    assert cut.heal_ns == lost.at_ns + ORDER_MARGIN_NS
    assert plan.time_limit == Duration.seconds(32)  # the last idle step is the end of the load
