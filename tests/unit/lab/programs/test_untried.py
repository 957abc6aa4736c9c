"""Which default faults a trial gets, and what its pass names as not tried."""

import shlex
from pathlib import Path

import pytest

from checkers.programs.judge import judge_programs
from checkers.programs.observations import (
    Awaited,
    Exit,
    FailedSends,
    FaultsEnd,
    Flow,
    FurtherFaults,
    LastKey,
    Omission,
    Wait,
    WaitEnd,
)
from checkers.programs.recording import fault_observation
from checkers.results.risk import Hit
from lab.cluster_server.trial import checked_trial
from lab.commands.trial_commands import untried_with_commands
from lab.commands.trial_plan import planned_trial
from lab.errors import PlanError
from lab.generator.faults import fault_schedule
from lab.plan_checks.options import RunOptions
from lab.programs.fault_names import FURTHER_FAILOVER
from lab.programs.trial_result import Application
from lab.systems.interface.programs import ProgramGuide
from tests.unit.checkers.programs.recordings import consumed, fault, ns, produced, reading, recording

SYNC = ("brokerRole=SYNC_MASTER",)
FLOW = Flow(t_ns=0, topic="t", producers=("producer",), handle_s=5)
FIRST = fault_observation(fault(2, 3))
FURTHER = [FurtherFaults(t_ns=ns(4.5)), *(fault_observation(fault(5, 7, one)) for one in FURTHER_FAILOVER)]
FAILED = FailedSends(t_ns=ns(20), program="producer", ages_ns=(ns(17.5),))


def planned(settings=(), time_limit=None, event=None, **demands):
    application = Application(("true",), "(.+)", "t", **demands)
    return planned_trial(None, RunOptions(settings=settings, time_limit=time_limit), application, event)


def untried(scope, *observations, options=(), flow=FLOW):
    found = untried_with_commands(scope, options, ["./app"], recording(*observations), flow, ProgramGuide())
    return {one.omission: one for one in found}


@pytest.mark.parametrize(
    ("arguments", "has_further", "omissions"),
    [
        ({"settings": SYNC}, True, set()),
        ({"settings": (*SYNC, "slaveTimeout=20000")}, True, set()),
        ({"settings": (*SYNC, "slaveTimeout=20000"), "time_limit": "15s"}, False, {Omission.WEAK_ANSWERS}),
        ({"settings": SYNC, "once": ("stored",)}, False, {Omission.WEAK_ANSWERS}),
        ({"settings": SYNC, "failed": "x", "max_failed": 9}, False, {Omission.WEAK_ANSWERS}),
        (
            {"settings": (*SYNC, "cluster.promote_as=ASYNC_MASTER")},
            False,
            {Omission.SETTING},
        ),
        ({"settings": ("brokerRole=ASYNC_MASTER",)}, False, {Omission.OTHER_CLUSTER, Omission.LAGGING_FOLLOWERS}),
        ({"once": ("stored",)}, False, {Omission.OTHER_CLUSTER, Omission.FAILED_SENDS}),
    ],
)
def test_a_further_failover_comes_only_where_it_cannot_fail_a_correct_program(arguments, has_further, omissions):
    tables, _, scope = planned(**arguments)
    assert [step["id"] for step in tables["fault"] if step["id"] in FURTHER_FAILOVER] == [
        *FURTHER_FAILOVER
    ] * has_further
    found = untried(scope, FIRST, *FURTHER * has_further, *produced("abcdefghij"), FAILED)
    assert set(found) == {Omission.KILL_OF_CONSUMER, *omissions}


def test_sends_are_made_to_fail_where_retries_hide_a_failover():
    tables, source, scope = planned()
    plan = checked_trial(tables, source, Application(("true",), "(.+)", "t"))[1]
    last = fault_schedule(plan, 1)[-1]
    assert (last.id, last.spec) == (FURTHER_FAILOVER[0], "kill:followers")
    assert set(untried(scope, FIRST, *FURTHER[:2], *produced("abcdefgh"), FAILED)) == {
        Omission.OTHER_CLUSTER,
        Omission.KILL_OF_CONSUMER,
    }
    assert Omission.SHORT_LIFE in untried(scope, FIRST, *produced("abc"))


@pytest.mark.parametrize("failures", [[], [FailedSends(t_ns=ns(20), program="producer", ages_ns=(ns(19),))]])
@pytest.mark.parametrize("settings", [(), SYNC])
def test_without_a_failed_send_a_pass_offers_an_outage_that_outlasts_long_retries(settings, failures):
    found = untried(planned(settings)[2], FIRST, *FURTHER, *produced("abcdefgh"), *failures)
    *_, fault_word, _, time_limit, _, _ = shlex.split(found[Omission.LONG_OUTAGE].command)
    application = Application(("true",), "(.+)", "t")
    options = RunOptions(settings=settings, nemesis=(fault_word,), time_limit=time_limit)
    plan = checked_trial(*planned_trial(None, options, application)[:2], application)[1]
    assert min(cut.heal_ns - cut.at_ns for cut in fault_schedule(plan, 1)) > ns(120)


@pytest.mark.parametrize(("code", "reason"), [(1, "producer ended with 1"), (0, "it is done, or hangs")])
def test_a_producer_that_does_not_outlast_the_kill_of_the_followers_is_named(code, reason):
    end = Exit(t_ns=ns(6), program="producer", code=code, is_own=True)
    assert reason in untried(planned()[2], FIRST, *FURTHER[:2], *produced("abcde"), end)[Omission.SHORT_LIFE].text


@pytest.mark.parametrize("is_own", [True, False])
def test_a_consumer_that_crashes_in_the_further_failover_is_named(is_own):
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    end = Exit(t_ns=ns(6), program="consumer", code=1, is_own=is_own)
    found = untried(planned(SYNC)[2], FIRST, *FURTHER, *produced("abcdefgh"), *consumed("abcd"), end, flow=flow)
    assert (Omission.SHORT_LIFE in found) is is_own


@pytest.mark.parametrize(("first_s", "is_named"), [(0, False), (-5, True)])
def test_a_producer_with_long_pauses_may_have_got_no_weak_answer(first_s, is_named):
    found = untried(planned(SYNC)[2], FIRST, *FURTHER, *produced("z", first_s), *produced("abcdefgh"))
    assert (Omission.SHORT_LIFE in found) is is_named


def test_a_mild_fault_of_brokers_leaves_the_mistakes_of_producers_untried():
    scope = planned(SYNC, event="pause-leader")[2]
    found = untried(scope, FIRST, *produced("abc"), options=[("--topic", "t"), ("--event", "pause-leader")])
    assert found[Omission.FAULTS_OF_BROKERS].command.endswith("try --topic t -- ./app")


def test_beside_a_consumer_the_command_that_makes_sends_fail_has_the_producer_alone():
    scope = planned(consumers=[("true",)], handled="(.+)")[2]
    options = [("--topic", "t"), ("--consumer", "true"), ("--handled", "(.+)")]
    found = untried(scope, FIRST, *produced("abc"), options=options)
    assert found[Omission.FAILED_SENDS].command.endswith("try --topic t -- ./app")


def test_an_asynchronous_pair_is_named_with_the_command_that_provokes_its_loss():
    scope = planned(("brokerRole=ASYNC_MASTER",))[2]
    options = [("--set", "brokerRole=ASYNC_MASTER"), ("--restart", None), ("--once", "stored")]
    found = untried(scope, FIRST, *produced("abcde"), options=options)[Omission.LAGGING_FOLLOWERS]
    assert "brokerRole=ASYNC_MASTER" in found.text
    expected = "--set brokerRole=ASYNC_MASTER --restart --event lag-then-lose-leader -- ./app"
    assert shlex.split(found.command)[-7:] == expected.split()


def test_a_kill_of_the_consumer_leaves_the_mistakes_of_producers_untried():
    scope = planned(event="kill-consumer", consumers=[("true",)], handled="(.+)")[2]
    kill = fault_observation(fault(2, 3, spec="kill:consumer", programs=("consumer",), hit=Hit.CLIENTS))
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("consumer",), handle_s=5)
    assert set(untried(scope, kill, *produced("abc"), *consumed("abc"), flow=flow)) == {Omission.FAULTS_OF_BROKERS}


@pytest.mark.parametrize("second", ["./shipping", "./billing"])
def test_a_consumer_that_was_not_killed_is_named_unless_it_runs_the_same_command(second):
    scope = planned(event="kill-consumer", consumers=[("true",)] * 2, handled="(.+)")[2]
    kill = fault_observation(fault(2, 3, spec="kill:x", programs=("x",), hit=Hit.CLIENTS))
    flow = Flow(t_ns=0, topic="t", producers=("producer",), consumers=("x", "y"), handle_s=5)
    options = [("--consumer", "./billing"), ("--consumer", second), ("--group", "b"), ("--group", "s")]
    run = [kill, *produced("abc"), *consumed("abc", name="x"), *consumed("abc", name="y")]
    found = untried(scope, *run, flow=flow, options=options).get(Omission.KILL_OF_OTHER_CONSUMERS)
    if second == "./billing":
        assert found is None
    else:
        expected = "--consumer ./shipping --group s --consumer ./billing --group b --event kill-consumer -- ./app"
        assert found.command.endswith(expected)


def test_the_kill_of_a_consumer_needs_one():
    with pytest.raises(PlanError, match="--consumer"):
        planned(event="kill-consumer")


@pytest.mark.parametrize("end", [WaitEnd.TIMED_OUT, WaitEnd.PROGRAMS_ENDED])
@pytest.mark.parametrize("is_further", [True, False])
def test_a_producer_need_not_outlast_the_further_failover(end, is_further):
    wait = Wait(t_ns=ns(20), awaited=Awaited.NEXT_ACKNOWLEDGEMENT, programs=("producer",), end=end, limit_s=5)
    exits = [Exit(t_ns=ns(6), program="producer", code=1, is_own=True)] * (end is WaitEnd.PROGRAMS_ENDED)
    run = [FLOW, FIRST, *FURTHER[not is_further :], *produced("abcd"), *exits, wait]
    run += [LastKey(t_ns=ns(21), topic="t", lines=4), reading("abcd")]
    assert bool(judge_programs(recording(*run)).findings) is not is_further
    assert Omission.SHORT_LIFE in untried(planned(SYNC)[2], *run)


def test_a_plan_that_would_inject_nothing_gets_the_default_faults():
    plan = Path(__file__).parents[4] / "plans" / "compared" / "dledger.toml"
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
    plan = Path(__file__).parents[4] / "plans" / f"{name}.toml"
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
