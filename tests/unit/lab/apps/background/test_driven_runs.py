"""A run that a person or a program drives is judged like one of a plan, and leaves a plan that repeats it."""

from unittest import mock

import pytest

from checkers.results.verdict import Validity
from lab.apps.background.startup import with_spare_hosts
from lab.apps.background.stored_topics import read_topic
from lab.cli.options.plan_with_options import tables_to_replay
from lab.errors import PlanError, SetupError
from lab.plan.duration import Duration
from lab.plan.plan import FaultStep, Plan
from lab.plan.planfile import plan_tables
from lab.plan.schedules.driven_schedule import ORDER_MARGIN_NS, DrivenSchedule
from lab.plan.schedules.faults import fault_schedule
from lab.recording.rundir import RunDir
from lab.stages.loading.load_phase import LoadPhase
from lab.stages.results.settings import stored_plan
from lab.stages.results.unplanned import write_unplanned
from lab.systems.rocketmq.node_calls import RocketMQNodes
from nodes.client.results import SendStatus
from tests.driven import driven_cluster
from tests.simulated import SMALL, simulate

SECOND = 1_000_000_000


def pair(role):
    return {**SMALL, "cluster": {"replicas": 2}, "master": {"brokerRole": role}, "broker": {"slaveTimeout": 500}}


def lose_master(cluster):
    cluster.do("load")
    cluster.do("inject", fault="partition:replication")
    cluster.wait(2)
    cluster.do("inject", fault="destroy:master")
    cluster.do("heal")
    cluster.do("inject", fault="promote:slave")
    cluster.do("stop-load")


@pytest.mark.slow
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


@pytest.mark.parametrize(
    "faults",
    [("destroy:master", "promote:slave"), ("destroy:slave",), ("kill:master", "promote:slave", "destroy:broker-a-0")],
)
def test_a_synchronous_master_gets_a_new_slave_without_a_load(tmp_path, faults):
    with driven_cluster(pair("SYNC_MASTER") | {"cluster": {"replicas": 2, "topics": ["orders"]}}, tmp_path) as cluster:
        for fault in faults:
            cluster.do("inject", fault=fault)
        cluster.wait(5)
        assert cluster.send("orders", b"order").status is SendStatus.SEND_OK


@pytest.mark.parametrize("node", ["broker-a-1", "namesrv-1"])
def test_a_cluster_of_rocketmq_that_reports_other_settings_is_refused(tmp_path, monkeypatch, node):
    async def unlike(_, asked):
        return [f"{asked} runs with another value"] if asked == node else []

    monkeypatch.setattr(RocketMQNodes, "unlike", unlike)
    with pytest.raises(SetupError, match=f"{node} runs with another value"):
        driven_cluster(pair("SYNC_MASTER"), tmp_path)


@pytest.mark.parametrize(("given", "is_strict"), [({}, True), ({"strictCompatibility": False}, False)])
def test_the_built_in_broker_is_as_strict_as_apaches_unless_the_plan_says_otherwise(given, is_strict):
    plan = with_spare_hosts(Plan(broker=given))
    assert plan.broker["strictCompatibility"] is is_strict


@pytest.mark.slow
def test_a_fault_that_is_healed_at_once_still_meets_enough_sends(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load", rate=50)
        cluster.do("inject", fault="kill:leader")
        cluster.do("heal")
        assert cluster.do("recovery")["has_recovered"]
        cluster.do("inject", fault="kill:consumer")
        cluster.do("heal")
        verdict = cluster.judge()
        with pytest.raises(ValueError, match="the run is over"):
            cluster.do("inject", fault="kill:leader")
    assert verdict.valid, verdict.why
    plan = stored_plan(cluster.folder)
    assert (plan.load.rate, [step.await_recovery for step in plan.fault]) == (50, [False, True])


@pytest.mark.slow
def test_an_armed_fault_strikes_at_its_moment_and_names_its_node(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        first = cluster.do("node", word="leader")["node"]
        armed = cluster.do("arm", fault="pause:that-node,when=elected")
        assert cluster.do("heal")["healed"] == []  # it has not struck
        cluster.do("inject", fault="kill:leader")
        struck = cluster.do("armed", id=armed["id"])
        assert struck["proven"]
        assert struck["targets"] not in ([], [first])
        assert len(cluster.do("heal")["healed"]) == 2
        assert (struck["is_open"], cluster.do("armed", id=armed["id"])["is_open"]) == (True, False)
        verdict = cluster.judge()
    assert verdict.valid, verdict.why


@pytest.mark.slow
def test_an_armed_fault_whose_moment_never_comes_leaves_the_run_unknown(tmp_path):
    skipping = {**SMALL, "nemesis": {"faults": ["kill:one"], "skip_missed": True}}  # that is for the plan's own faults
    with driven_cluster(skipping, tmp_path) as cluster:
        cluster.do("load")
        cluster.do("inject", fault="kill:follower")
        cluster.do("heal")
        cluster.do("recovery")
        cluster.do("arm", fault="kill:that-node,when=elected,within=600s")
        assert cluster.judge().valid is Validity.UNKNOWN


@pytest.mark.slow
def test_faults_before_the_load_become_a_plan_that_begins_idle(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("inject", fault="kill:leader")
        cluster.wait(5)
        cluster.do("heal")
        cluster.do("load")
        cluster.do("stop-load")
        verdict = cluster.judge()
    plan = stored_plan(cluster.folder)
    assert [fault.begins_idle for fault in fault_schedule(plan, 0)] == [True, False]
    replayed = simulate(plan, tmp_path).verdict
    assert (verdict.valid, replayed.valid) == (Validity.VALID, Validity.VALID), (verdict.why, replayed.why)


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_run_that_no_plan_can_say_is_judged_and_not_replayed(tmp_path):
    with driven_cluster(pair("ASYNC_MASTER"), tmp_path) as cluster:
        lose_master(cluster)
        verdict = cluster.judge(["it ran the program shop-1"])
    assert (verdict.valid, verdict.advice) == (Validity.INVALID, ())
    with pytest.raises(PlanError, match="it ran the program shop-1"):
        tables_to_replay(cluster.folder.path)


@pytest.mark.slow
@pytest.mark.parametrize("ending", [(), ("stop-load",)])
def test_a_fault_that_is_open_at_the_end_still_meets_enough_sends(tmp_path, ending):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        cluster.do("inject", fault="kill:follower")
        for word in ending:
            cluster.do(word)
        verdict = cluster.judge()
    assert verdict.valid, verdict.why


@pytest.mark.slow
def test_a_fault_from_idle_time_meets_enough_sends_of_the_resumed_load(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        cluster.do("stop-load")
        cluster.do("inject", fault="kill:follower")
        cluster.wait(5)
        before = cluster.do("sends")["acknowledged"]
        cluster.do("load")
        cluster.do("heal")
        assert cluster.do("sends")["acknowledged"] - before >= 20


def test_arming_a_fault_that_has_failed_at_once_says_so(tmp_path, monkeypatch):
    monkeypatch.setattr("nemesis.processes.process.Kill.inject", mock.AsyncMock(side_effect=OSError("a broken lever")))
    with driven_cluster(SMALL, tmp_path) as cluster:
        assert cluster.do("arm", fault="kill:leader")["proven"] is False


@pytest.mark.slow
@pytest.mark.parametrize("tables", [SMALL, pair("SYNC_MASTER")], ids=["dledger", "pair"])
def test_an_emptied_cluster_has_the_verdict_of_a_new_one(tmp_path, tables):
    topic = Plan().load.topic
    with driven_cluster(tables, tmp_path) as cluster:
        cluster.do("remember")
        cluster.do("topics", names=["bills"])
        cluster.send(topic, b"a book")
        cluster.send("bills", b"its price")
        cluster.do("inject", fault="kill:leader")
        cluster.do("heal")
        cluster.do("empty", names=[topic])
        cluster.do("record")
        cluster.do("load")
        cluster.do("inject", fault="kill:follower")
        cluster.do("heal")
        verdict = cluster.judge()
    assert verdict.valid, verdict.why


@pytest.mark.slow
def test_a_replay_has_all_topics_and_the_length_of_a_short_experiment(tmp_path):
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("topics", names=["audit"])
        cluster.do("load", rate=100)
        cluster.do("inject", fault="pause:follower")
        cluster.do("heal")
        cluster.judge()
    plan = stored_plan(cluster.folder)
    assert plan.time_limit < Duration.seconds(8)
    assert simulate(plan, tmp_path).verdict.valid
    with driven_cluster(plan_tables(plan) | {"simulated": False}, tmp_path) as again:
        assert "audit" in again.do("other-topics", topic=plan.load.topic)["names"]


@pytest.mark.slow
def test_neither_the_stopped_load_nor_its_messages_disturb_the_search_for_keys(tmp_path, monkeypatch):
    topic = Plan().load.topic
    reading = mock.AsyncMock(wraps=read_topic)
    monkeypatch.setattr("lab.apps.background.known_topics.read_topic", reading)
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        cluster.do("stop-load")
        cluster.send(topic, b"1")
        cluster.do("inject", fault="kill:follower")
        assert len(cluster.do("read", topic=topic, without_load=True)["messages"]) == 1
    *_, open_faults = reading.call_args.args
    assert open_faults == ["kill:follower"]


def test_a_load_that_could_not_begin_is_not_taken_for_one_that_runs(tmp_path, monkeypatch):
    async def fail(*_):
        raise SetupError("not ready")

    monkeypatch.setattr(LoadPhase, "await_clients", fail)
    with driven_cluster(SMALL, tmp_path) as cluster:
        for word in ("load", "load", "sends", "stop-load", "drain"):
            with pytest.raises(SetupError, match="not ready"):
                cluster.do(word)


WEAKENING = "roll,set=brokerRole=ASYNC_MASTER"


@pytest.mark.slow
def test_a_roll_cannot_weaken_the_promise_by_which_the_load_is_judged(tmp_path):
    with driven_cluster(pair("SYNC_MASTER"), tmp_path) as cluster:
        cluster.do("load", idle=True)
        with pytest.raises(PlanError, match="weakens"):
            cluster.do("inject", fault=WEAKENING)
        assert cluster.do("inject", fault="roll,set=slaveTimeout=600")["proven"]


@pytest.mark.parametrize("is_in_plan", [True, False])
def test_no_load_begins_if_the_nodes_promise_other_than_the_plan(tmp_path, is_in_plan):
    steps = [{"kind": WEAKENING, "at": "1s"}] if is_in_plan else []
    with driven_cluster({**pair("SYNC_MASTER"), "fault": steps}, tmp_path) as cluster:
        if not is_in_plan:
            assert cluster.do("inject", fault=WEAKENING)["proven"]
        with pytest.raises(PlanError, match="weakens"):
            cluster.do("load")


@pytest.mark.slow
def test_the_plan_of_the_cluster_does_not_pass_for_that_of_the_experiment(tmp_path):
    tables = {**SMALL, "fault": [{"kind": "kill:leader", "at": "2s", "for": "1s"}], "judge": {"expect": "valid"}}
    with driven_cluster(tables, tmp_path) as cluster:
        cluster.do("load")
        with pytest.raises(PlanError, match="no verdict"):
            tables_to_replay(cluster.folder.path)
        cluster.do("drain")  # as after the longest load
        cluster.judge(["it ran the program shop-1"])
    with pytest.raises(PlanError, match="shop-1"):
        tables_to_replay(cluster.folder.path)
    plan = stored_plan(cluster.folder)
    assert (plan.fault, plan.judge.expect) == ((), "")


def test_a_reason_against_replaying_has_no_secret(tmp_path):
    folder = RunDir(tmp_path)
    write_unplanned(folder, ["its code took the target of roll:broker-1,set=requirepass=hunter2 from a log line"])
    assert "hunter2" not in folder.unplanned.read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("argv", "ending", "is_repeated"),
    [
        (["cli", "DO"], {"code": 3}, True),
        (["cli"], {"code": 0, "has_read_input": True}, False),
        (["cli", "MONITOR"], {"code": -2}, False),
        (["bash", "-l"], {"code": 0}, False),
    ],
)
def test_a_replay_expects_of_a_typed_command_what_it_has_done(tmp_path, monkeypatch, argv, ending, is_repeated):
    monkeypatch.setattr("lab.apps.background.driven_run.check_plan", lambda plan: None)  # a simulation runs no program
    with driven_cluster(SMALL, tmp_path) as cluster:
        cluster.do("load")
        step_id = cluster.do("exec", host="client-1", argv=argv)["id"]
        cluster.do("exec-end", id=step_id, **ending)
        verdict = cluster.judge()
    assert verdict.valid, verdict.why
    assert cluster.folder.unplanned.exists() != is_repeated
    assert [step.exit_code for step in stored_plan(cluster.folder).fault] == ([3] if is_repeated else [])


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
    assert plan.time_limit == Duration.seconds(31)  # the last idle step is the end of the load
