"""What an assessment changes in a cluster of Apache RocketMQ, and what it tells its reader about it."""

from types import SimpleNamespace

import pytest

from lab.advice.assessment.cluster_variant import COMMON_LOAD
from lab.advice.assessment.result import Goal
from lab.advice.assessment.trials.advice import AdviceSearch
from lab.advice.assessment.trials.candidate_result import candidate_result
from lab.advice.assessment.trials.candidate_runs import CandidateRuns, Gate, RunOptions
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.claimed_advice import stops_sends
from lab.plan.duration import Duration
from lab.stages.results.outcome import Outcome
from lab.systems.driver import Review
from lab.systems.rocketmq.apache import driver
from lab.systems.rocketmq.apache.jvm_programs import compiler_options
from lab.systems.rocketmq.apache.release import Release


@pytest.fixture
def candidate(tmp_path, monkeypatch):
    """Make candidates without a release on this machine."""
    monkeypatch.setattr(driver.ApacheRocketMQ, "installed_review", lambda self, plan: Review())
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))

    def made(version="5.3.3", mode="dledger", upgrade_to=None, proxies=0, **tables):
        cluster = {"system": "rocketmq", "version": version, "mode": mode, "proxies": proxies}
        configuration = Configuration("conf", {"cluster": cluster, **tables})
        return CandidateRuns(
            configuration, "conf", COMMON_LOAD, tmp_path, Gate(), is_local=False, upgrade_to=upgrade_to
        )

    return made


def test_the_timer_wheel_is_switched_off_and_the_result_says_so(candidate):
    runs = candidate()
    for variant in (runs.baseline, runs.baseline.changed({"flushDiskType": "SYNC_FLUSH"})):
        assert not variant.lacking({"timerWheelEnable": "false"})
    assert "--set timerWheelEnable=true" in runs.configuration.assumed[-1]


@pytest.mark.parametrize(
    "reason",
    [
        {"broker": {"timerWheelEnable": True}},
        {"version": "4.9.7"},
        {"upgrade_to": "5.5.1"},
        {"proxies": 1},
    ],
    ids=str,
)
def test_the_timer_wheel_is_left_alone_where_it_matters_or_does_not_exist(candidate, reason):
    runs = candidate(**reason)
    assert runs.baseline.lacking({"timerWheelEnable": "false"})
    assert not any("timerWheelEnable" in sentence for sentence in runs.configuration.assumed)


def test_timers_may_fire_late_in_the_runs_of_events_and_never_in_those_that_measure_latency(candidate):
    runs = candidate()
    assert runs.baseline.plan.cluster.timer_slack == Duration.parse("40ms")
    assert any("cluster.timer_slack" in sentence for sentence in runs.configuration.assumed)
    assert runs.baseline.latency_plan(1).cluster.timer_slack is None


@pytest.mark.slow
def test_consumers_poll_in_batches_unless_the_plan_has_its_own_pace(candidate):
    assert candidate().baseline.plan.load.poll_batch == 32
    assert candidate(load={"poll_batch": 2}).baseline.plan.load.poll_batch == 2


@pytest.mark.parametrize("is_thorough", [False, True])
def test_a_start_of_all_jvms_runs_alone_and_with_the_advice_only_if_thorough(candidate, is_thorough):
    runs = candidate()
    runs.prepare(RunOptions(is_thorough=is_thorough, cpus=2))
    event = next(event for event in EVENTS if event.name == "restart-all")
    assert runs.cell(event, runs.baseline).cell.is_alone
    assert runs.cell(event, runs.baseline.changed({"flushDiskType": "SYNC_FLUSH"})).cell.is_alone == is_thorough


def test_only_a_broker_with_a_timer_wheel_gets_the_second_compiler():
    assert compiler_options(5, "broker", {}) == ()
    for node in ((4, "broker", {}), (5, "namesrv", {}), (5, "broker", {"timerWheelEnable": "false"})):
        assert compiler_options(*node) == ("-XX:TieredStopAtLevel=1",)


@pytest.mark.parametrize("mode", ["dledger", "controller"])
def test_only_dledger_is_called_deprecated(candidate, mode):
    result = candidate_result(candidate(mode=mode), SimpleNamespace(of=lambda cell: []))
    assert any("deprecated" in note for note in result.notes) == result.is_deprecated == (mode == "dledger")


@pytest.mark.slow
@pytest.mark.parametrize("copies", [1, 2])
def test_advice_that_waits_for_the_only_slave_needs_all_replicas(candidate, copies):
    runs = candidate(mode="master-slave")
    runs.advice.steps[Goal.ONE_NODE] = runs.baseline.changed(
        {"brokerRole": "SYNC_MASTER", "inSyncReplicas": str(copies)}
    )
    assert candidate_result(runs, SimpleNamespace(of=lambda cell: [])).advice_needs_all_replicas is (copies == 2)


ALL_IN_SYNC = {"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"}


def event_named(name):
    return next(event for event in EVENTS if event.name == name)


def first_advice(name, users):
    return AdviceSearch(event_named(name), users, Outcome()).next_variant().plan.broker


@pytest.mark.slow
def test_with_controllers_only_waiting_for_every_replica_promises_to_outlast_a_lag(candidate):
    users = candidate(mode="controller", broker=ALL_IN_SYNC).baseline
    lag = event_named("lag-then-lose-leader")
    assert not lag.is_promised(users.claims)
    assert event_named("destroy-leader").is_promised(users.claims)
    every_replica = {"allAckInSyncStateSet": "false", "inSyncReplicas": str(users.claims.replicas)}
    tried = AdviceSearch(lag, users, Outcome()).next_variant()
    assert tried is None or not stops_sends(tried.claims)
    assert lag.is_promised(users.changed(every_replica).claims)


@pytest.mark.slow
def test_other_events_keep_the_advice_that_survives_a_failed_broker(candidate):
    advice = first_advice("isolate-leader", candidate(mode="controller").baseline)
    assert advice["allAckInSyncStateSet"] == "true"
    assert "inSyncReplicas" not in advice
