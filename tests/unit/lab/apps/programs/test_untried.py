"""Which default faults a trial gets, and what its pass names as not tried."""

import shlex
from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.programs.judge import judge_programs
from checkers.programs.observations import (
    Awaited,
    ConsumerStop,
    Exit,
    FaultsEnd,
    Flow,
    FurtherFaults,
    KeyMessages,
    Keys,
    LastCrash,
    LastKey,
    Moment,
    Start,
    Stop,
    UntriedKind,
    Wait,
    WaitEnd,
)
from checkers.programs.recording import fault_observation
from checkers.results.risk import Hit
from lab.apps.background.trial import checked_trial
from lab.apps.program_faults.fault_names import FURTHER_FAILOVER, LOST_ANSWERS, PRODUCER_CRASH, PRODUCER_CUT, SENDS_FAIL
from lab.apps.programs.addresses import Addresses
from lab.apps.programs.trial_result import Application
from lab.apps.programs.trial_start import chooses_topic_settings
from lab.cli.trial_commands import untried_with_commands
from lab.cli.trial_plan import planned_trial
from lab.errors import PlanError
from lab.plan.schedules.faults import fault_schedule
from lab.stages.checking.options import RunOptions
from lab.systems.driver import Review
from lab.systems.interface.programs import ProgramGuide
from lab.systems.registry import driver_named
from tests.unit.checkers.programs.recordings import consumed, fault, ns, produced, reading, recording

SYNC = ("brokerRole=SYNC_MASTER",)
FLOW = Flow(t_ns=0, topic="t", producers=("producer",), handle_s=5)
FIRST = fault_observation(fault(2, 3))
FURTHER = [FurtherFaults(t_ns=ns(4.5)), *(fault_observation(fault(5, 7, one)) for one in FURTHER_FAILOVER)]
CUT = fault_observation(fault(8, 9, PRODUCER_CUT))


def planned(settings=(), time_limit=None, event=None, **demands):
    application = Application(("true",), "(.+)", "t", **demands)
    return planned_trial(None, RunOptions(settings=settings, time_limit=time_limit), application, event)


def untried(scope, *observations, options=(), flow=FLOW):
    found = untried_with_commands(scope, options, ["./app"], {}, recording(*observations), flow, ProgramGuide())
    return {one.omission: one for one in found}


@pytest.mark.parametrize(
    ("arguments", "has_further", "omissions"),
    [
        ({"settings": SYNC}, True, set()),
        ({"settings": (*SYNC, "slaveTimeout=20000")}, True, set()),
        ({"settings": (*SYNC, "slaveTimeout=20000"), "time_limit": "15s"}, True, set()),
        ({"settings": SYNC, "once": ("stored",)}, False, set()),
        ({"settings": SYNC, "failed": "x", "max_failed": 9}, False, set()),
        ({"settings": (*SYNC, "cluster.promote_as=ASYNC_MASTER")}, False, {UntriedKind.UNSAFE_CLUSTER}),
        ({"settings": ("brokerRole=ASYNC_MASTER",)}, False, {UntriedKind.OTHER_CLUSTER, UntriedKind.LAGGING_FOLLOWERS}),
        ({"settings": ("cluster.mode=dledger",)}, False, {UntriedKind.OTHER_CLUSTER}),
        ({"once": ("stored",)}, False, set()),
    ],
)
def test_a_further_failover_comes_only_where_it_cannot_fail_a_correct_program(arguments, has_further, omissions):
    tables, _, scope = planned(**arguments)
    assert [step["id"] for step in tables["fault"] if step["id"] in FURTHER_FAILOVER] == [
        *FURTHER_FAILOVER
    ] * has_further
    found = untried(scope, FIRST, *FURTHER * has_further, *produced("abcdefghij"), CUT)
    assert set(found) == {UntriedKind.KILL_OF_CONSUMER, *omissions}


@pytest.mark.parametrize(
    ("demands", "ids"),
    [
        ({}, [SENDS_FAIL]),
        ({"once": ("stored",)}, [LOST_ANSWERS]),
        ({"failed": "x", "max_failed": 9}, []),
        (
            {"consumers": [("true",)], "handled": "(.+)"},
            ["crash-1", "second-crash-1", "third-crash-1", "orderly-stop-1", SENDS_FAIL],
        ),
    ],
)
def test_the_default_faults_end_with_those_of_the_programs(demands, ids):
    tables, source, _ = planned(**demands)
    plan = checked_trial(tables, source, Application(("true",), "(.+)", "t", **demands))[1]
    expected = [*ids, PRODUCER_CUT, PRODUCER_CRASH]
    assert [fault.id for fault in fault_schedule(plan, 1)][-len(expected) :] == expected


def test_a_producer_that_was_done_before_its_crash_is_named():
    assert UntriedKind.SHORT_LIFE in untried(planned()[2], FIRST, *produced("abc"))


def test_a_trial_with_a_consumer_leaves_nothing_untried():
    scope = planned(SYNC, consumers=[("true",)], handled="(.+)")[2]
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    assert untried(scope, FIRST, *FURTHER, CUT, *produced("abc"), *consumed("abc"), flow=flow) == {}


@pytest.mark.parametrize(
    ("moments", "kinds"), [((Moment.IDLE, Moment.IDLE), ["nothing-at-risk"]), ((Moment.IDLE, Moment.IN_WORK), [])]
)
def test_a_consumer_must_have_a_message_in_hand_at_one_of_its_stops(moments, kinds):
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    stops = [ConsumerStop(t_ns=ns(6), program="consumer", fault=one, moment=one, took_ns=1) for one in moments]
    run = [flow, FIRST, *stops, *produced("abcde"), *consumed("abcde")]
    scope = planned(consumers=[("true",)], handled="(.+)")[2]
    command = untried(scope, *run, flow=flow)[UntriedKind.WORKING_CONSUMER]
    findings = judge_programs(
        recording(*run, command, LastKey(t_ns=ns(21), topic="t", lines=5), reading("abcde"))
    ).findings
    assert [one.kind for one in findings] == kinds
    assert all(one.text.endswith("--event kill-consumer --resume-within 5m -- ./app") for one in findings)


@pytest.mark.parametrize("earlier", [[], [FurtherFaults(t_ns=ns(1.5), must_go_on=True)]])
@pytest.mark.parametrize(("again", "kinds"), [("", []), ("ab", []), ("abcde", ["unproven"])])
def test_a_key_that_comes_again_after_the_last_crash_is_no_duplicate_and_proves_no_delivery(again, kinds, earlier):
    """The key e is from the time of the cut, so the message that the topic has may be the second one."""
    flow = Flow(t_ns=0, topic="t", producers=("producer",), handle_s=5, once=("stored",))
    before = [replace(reading("abcd"), t_ns=ns(3.4), counts_copies=True), LastCrash(t_ns=ns(3.5), program="producer")]
    restart = [Start(t_ns=ns(10), program="producer", acknowledges=True), Stop(t_ns=ns(20), program="producer")]
    restart += [Keys(t_ns=ns(11), program="producer", acknowledged=(key,)) for key in again]
    stored = reading("abcde")
    stored.keys.update({key: KeyMessages([("t/p/0", 0), ("t/p/0", 9)], {0: 2}, 1) for key in again[:2]})
    end = [LastKey(t_ns=ns(21), topic="t", lines=5 + len(again)), stored, replace(stored, counts_copies=True)]
    result = judge_programs(recording(flow, FIRST, *produced("abcde"), *earlier, *before, *restart, *end))
    assert [one.kind for one in result.findings] == kinds


def test_faults_that_were_left_out_for_a_key_that_then_came_leave_a_doubt():
    end = [FaultsEnd(t_ns=ns(9), seemed_lost=("b",)), LastKey(t_ns=ns(21), topic="t", lines=5), reading("abcde")]
    assert [one.kind for one in judge_programs(recording(FLOW, FIRST, *produced("abcde"), *end)).findings] == [
        "unproven"
    ]


def test_a_mild_fault_of_brokers_leaves_the_mistakes_of_producers_untried():
    scope = planned(SYNC, event="pause-leader")[2]
    found = untried(scope, FIRST, *produced("abc"), options=[("--topic", "t"), ("--event", "pause-leader")])
    assert found[UntriedKind.FAULTS_OF_BROKERS].command.endswith("try --topic t -- ./app")


def test_an_asynchronous_pair_is_named_with_the_command_that_provokes_its_loss():
    scope = planned(("brokerRole=ASYNC_MASTER",))[2]
    options = [("--set", "brokerRole=ASYNC_MASTER"), ("--restart", None), ("--once", "stored")]
    found = untried(scope, FIRST, *produced("abcde"), options=options)[UntriedKind.LAGGING_FOLLOWERS]
    assert "brokerRole=ASYNC_MASTER" in found.text
    expected = "--set brokerRole=ASYNC_MASTER --restart --event lag-then-lose-leader -- ./app"
    assert shlex.split(found.command)[-7:] == expected.split()


def test_a_kill_of_the_consumer_leaves_the_mistakes_of_producers_untried():
    scope = planned(event="kill-consumer", consumers=[("true",)], handled="(.+)")[2]
    kill = fault_observation(fault(2, 3, spec="kill:consumer", programs=("consumer",), hit=Hit.CLIENTS))
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    assert set(untried(scope, kill, *produced("abc"), *consumed("abc"), flow=flow)) == {UntriedKind.FAULTS_OF_BROKERS}


def test_a_consumer_that_a_plan_has_not_stopped_is_named():
    scope = planned(event="kill-leader", consumers=[("true",)] * 2, handled="(.+)")[2]
    kill = fault_observation(fault(2, 3, spec="kill:x", programs=("x",), hit=Hit.CLIENTS))
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("x", "y"), handle_s=5)
    run = [kill, *produced("abc"), *consumed("abc", name="x"), *consumed("abc", name="y")]
    found = untried(scope, *run, flow=flow, options=[("--event", "kill-leader")])[UntriedKind.KILL_OF_OTHER_CONSUMERS]
    assert (found.text.endswith("stopped y."), found.command.endswith("try --event kill-consumer -- ./app")) == (
        True,
        True,
    )


def test_the_kill_of_a_consumer_needs_one():
    with pytest.raises(PlanError, match="--consumer"):
        planned(event="kill-consumer")


@pytest.mark.parametrize("end", [WaitEnd.TIMED_OUT, WaitEnd.PROGRAMS_ENDED])
@pytest.mark.parametrize("must_go_on", [True, False])
def test_a_producer_must_outlast_the_further_failover_unless_an_earlier_release_has_recorded_it(end, must_go_on):
    wait = Wait(t_ns=ns(20), awaited=Awaited.NEXT_ACKNOWLEDGEMENT, programs=("producer",), end=end, limit_s=5)
    exits = [Exit(t_ns=ns(6), program="producer", code=1, is_own=True)] * (end is WaitEnd.PROGRAMS_ENDED)
    run = [FLOW, FIRST, replace(FURTHER[0], must_go_on=must_go_on), *FURTHER[1:], *produced("abcd"), *exits, wait]
    run += [LastKey(t_ns=ns(21), topic="t", lines=4), reading("abcd")]
    assert bool(judge_programs(recording(*run)).findings) is must_go_on


def test_a_plan_that_would_inject_nothing_gets_the_default_faults():
    plan = Path(__file__).parents[5] / "plans" / "compared" / "dledger.toml"
    tables, _, _ = planned_trial(plan, RunOptions(), Application(("true",), "(.+)", "t"))
    assert tables["fault"]


@pytest.mark.parametrize(("handled", "never_handled"), [("abcdh", ()), ("abdefgh", ("c",))])
def test_only_the_keys_from_before_the_further_failover_must_be_handled(handled, never_handled):
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    end = [LastKey(t_ns=ns(21), topic="t", lines=8), reading("abcdefgh")]
    result = judge_programs(recording(flow, FIRST, *FURTHER, *produced("abcdefgh"), *consumed(handled), *end))
    assert (result.flows[0].never_handled, result.flows[0].only_stored) == (never_handled, 4)
    assert bool(result.findings) is bool(never_handled)


@pytest.mark.parametrize(("handled", "never_handled"), [("abcdefgh", ()), ("abcdegh", ("f",))])
def test_a_consumer_that_a_test_starts_after_the_default_faults_must_handle_every_key(handled, never_handled):
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=50)
    later = [
        FaultsEnd(t_ns=ns(8)),
        *consumed(handled, 9),
        LastKey(t_ns=ns(21), topic="t", lines=8),
        reading("abcdefgh"),
    ]
    result = judge_programs(recording(flow, FIRST, *FURTHER, *produced("abcdefgh"), *later))
    assert (result.flows[0].never_handled, result.flows[0].only_stored) == (never_handled, 0)
    assert bool(result.findings) is bool(never_handled)


@pytest.mark.parametrize(("started_s", "kinds"), [(99, []), (1, ["standstill"])])
def test_a_consumer_cannot_stall_after_a_fault_that_was_over_before_its_start(started_s, kinds):
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=90)
    consumer = [*consumed("", started_s), *consumed("abcdefgh", 100)[1:]]
    end = [LastKey(t_ns=ns(121), topic="t", lines=8), reading("abcdefgh")]
    result = judge_programs(recording(flow, FIRST, *produced("abcdefgh"), *consumer, *end))
    assert [finding.kind for finding in result.findings] == kinds


@pytest.mark.parametrize(("exit_s", "fails"), [(6, False), (11, True)])
def test_a_producer_must_outlast_a_fault_that_a_test_injects_after_the_default_ones(exit_s, fails):
    later = [FaultsEnd(t_ns=ns(8)), fault_observation(fault(10, 12, "own")), LastKey(t_ns=ns(21), topic="t", lines=5)]
    crash = Exit(t_ns=ns(exit_s), program="producer", code=1, is_own=True)
    result = judge_programs(recording(FLOW, FIRST, *FURTHER, *produced("abcde"), *later, crash, reading("abcde")))
    assert any("ended with 1" in finding.text for finding in result.findings) is fails


@pytest.mark.parametrize(("stored", "kinds"), [("abcdegh", ["weak-acknowledgement"]), ("acdefgh", [])])
def test_a_key_from_the_time_without_slaves_points_to_the_send_status(stored, kinds):
    end = [LastKey(t_ns=ns(21), topic="t", lines=8), reading(stored)]
    result = judge_programs(recording(FLOW, FIRST, *FURTHER, *produced("abcdefgh"), *end))
    assert ([finding.kind for finding in result.findings], len(result.flows[0].lost)) == (kinds, 1)


@pytest.mark.parametrize(("keys", "advice"), [("abcdefgh", "flush"), ("abcdef", "status")])
def test_the_last_keys_point_to_a_missing_flush_if_no_fault_came_after_them(keys, advice):
    end = [LastKey(t_ns=ns(21), topic="t", lines=len(keys)), reading("abcde")]
    (finding,) = judge_programs(recording(FLOW, FIRST, *FURTHER, *produced(keys), *end)).findings
    assert advice in finding.text


@pytest.mark.parametrize(("stored", "has_advice"), [("abcd", True), ("ab", False)])
def test_a_producer_that_may_have_stayed_with_a_former_leader_is_not_told_to_flush(stored, has_advice):
    end = [LastKey(t_ns=ns(21), topic="t", lines=6), reading(stored)]
    assert bool(judge_programs(recording(FLOW, FIRST, *produced("abcdef"), *end)).findings) is has_advice


@pytest.mark.parametrize("name", ["drills/monitoring", "noticed-dledger", "noticed-master-slave"])
def test_a_plan_that_no_program_could_pass_is_refused_with_an_option_that_helps(name):
    plan = Path(__file__).parents[5] / "plans" / f"{name}.toml"
    application = Application(("true",), "(.+)", "t")
    with pytest.raises(PlanError, match="detect_s") as refusal:
        planned_trial(plan, RunOptions(), application)
    setting = shlex.split(str(refusal.value).splitlines()[-1])[-1]
    _, _, scope = planned_trial(plan, RunOptions(settings=(setting,)), application)
    assert scope.checked.plan.judge.bounds == {}


def test_the_removal_of_a_group_of_brokers_is_refused_with_an_option_that_works():
    arguments = (Path("drills/scaling"), RunOptions(), Application(("true",), "(.+)", "t"))
    with pytest.raises(PlanError, match="--event default"):
        planned_trial(*arguments)
    planned_trial(*arguments, "default")


@pytest.fixture
def as_if_fetched(monkeypatch):
    monkeypatch.setattr("lab.systems.system_files.programs.refused_faults", lambda file, plan: {})
    for system in ("kafka", "rabbitmq"):
        monkeypatch.setattr(type(driver_named(system)), "installed_review", lambda self, plan: Review())


@pytest.mark.usefixtures("as_if_fetched")
@pytest.mark.parametrize(
    ("settings", "demands", "partitions"),
    [
        ((), {"consumers": [("true",)]}, 1),
        ((), {"consumers": [("true",)] * 3}, 3),
        ((), {"consumers": [("true",)] * 3, "groups": ["a", "b", "a"]}, 2),
        (("load.queues=1",), {"consumers": [("true",)] * 3}, 1),
    ],
)
def test_each_member_of_a_group_of_kafka_gets_a_partition(settings, demands, partitions):
    application = Application(("true",), "(.+)", "t", handled="(.+)", **demands)
    scope = planned_trial(None, RunOptions(system="kafka", settings=settings), application)[2]
    assert scope.checked.plan.load.queues == partitions


@pytest.mark.usefixtures("as_if_fetched")
@pytest.mark.parametrize(
    ("settings", "handled", "limit"),
    [((), "(.+)", "20"), ((), None, "-1"), (("topic.x-delivery-limit=3",), "(.+)", "3")],
)
def test_a_consumer_of_rabbitmq_meets_the_limit_of_deliveries(settings, handled, limit):
    application = Application(("true",), "(.+)", "t", handled=handled)
    scope = planned_trial(None, RunOptions(system="rabbitmq", settings=settings), application)[2]
    assert scope.checked.settings["topic.x-delivery-limit"] == limit
    assert chooses_topic_settings(scope.checked.plan) is bool(settings)


def test_the_database_is_taken_away_only_if_it_is_reached_and_once_for_each_consumer():
    def outages(**demands):
        steps = planned(consumers=[["true"], ["true"]], handled="(.+)", **demands)[0]["fault"]
        return [step["id"] for step in steps if step["kind"] == "disconnect:database"]

    assert outages() == []
    assert outages(addresses=Addresses((5432,))) == ["database-away-1", "database-away-2"]
