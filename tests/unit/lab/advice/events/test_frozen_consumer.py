"""How pause-consumer follows the user's timer, which consumer it hits, and what it must prove."""

import random
from dataclasses import replace

import pytest

from lab.advice.assessment.cluster_variant import COMMON_LOAD, CONSUMERS, Variant
from lab.advice.assessment.conclusions.table import Table
from lab.advice.assessment.trials.rows import untried_row
from lab.advice.events.evidence import Gap, missing_proof
from lab.advice.events.frozen_consumer import PAUSE_CONSUMER
from lab.advice.findings.forecast import Loss
from lab.apps.fault_steps.target import OnlyIfNamedError
from lab.errors import PlanError
from nemesis.targets import BUSY_CONSUMER, resolve
from nemesis.world import Role, RoleReport
from tests.assessments import SAFE, row_with
from tests.unit.lab.advice.assessment.sample_rows import FAULT, SURVIVED
from tests.unit.lab.advice.audit.clusters import EXAMPLES
from tests.unit.lab.advice.events.fitted_events import Fitted


def fitted(system, *settings):
    return Fitted(PAUSE_CONSUMER.name, EXAMPLES / system, settings=settings)


@pytest.mark.parametrize(
    ("system", "settings", "timer", "lasting", "needs_name"),
    [
        ("nats", (), "ack_wait", "35s", False),
        ("nats", ("client.ack_wait=5m",), "ack_wait", "305s", True),
        ("kafka", (), "session.timeout.ms", "55s", False),
        ("valkey", (), "min-idle-time", "10s", False),
        ("rabbitmq", (), "heartbeat", "184s", True),
        ("rocketmq", (), "channelExpiredTimeout", "154s", True),
    ],
)
def test_the_freeze_outlasts_the_timer_and_a_long_one_must_be_named(system, settings, timer, lasting, needs_name):
    case = fitted(system, *settings)
    assert case.target.claims.consumer_timer.setting == timer
    assert [step["for"] for step in case.event.as_named().steps(case.target)] == [lasting]
    assert case.forecast.gates_only_loss
    if needs_name:
        with pytest.raises(OnlyIfNamedError):
            case.event.steps(case.target)
    else:
        assert case.faults == ["pause:busy-consumer"]


def test_a_timer_beyond_any_run_is_refused_also_by_name():
    case = fitted("nats", "client.ack_wait=1h")
    with pytest.raises(PlanError) as refusal:
        case.event.as_named().steps(case.target)
    assert refusal.type is PlanError


@pytest.mark.parametrize(("policy", "loss"), [("explicit", Loss.NONE), ("none", Loss.BOUNDED)])
def test_the_forecast_follows_the_acknowledgements(policy, loss):
    assert fitted("nats", f"client.ack_policy={policy}").forecast.loss is loss


def test_rocketmq_gets_consumers_that_share_their_queues():
    cluster = Variant({"cluster": {"mode": "dledger"}, "load": {**COMMON_LOAD, **CONSUMERS}})
    assert cluster.event_plan(PAUSE_CONSUMER.as_named()).load.pushes


def test_an_event_that_is_left_out_is_not_green_and_changes_neither_the_exit_code_nor_the_advice():
    row = row_with(untried_row(PAUSE_CONSUMER, "too long"), is_left_out=True)
    assert (row.result.gate, row.gate) == ("unknown", "valid")
    assert Table([SAFE, row]).has_survived
    assert not Table([SAFE, row_with(row, is_left_out=False)]).has_survived


@pytest.mark.parametrize(
    ("again", "stored_twice", "gap"), [(3, 0, None), (0, 0, Gap.IDLE_CONSUMER), (2, 2, Gap.IDLE_CONSUMER)]
)
def test_only_messages_that_were_taken_over_prove_the_event(again, stored_twice, gap):
    outcome = replace(SURVIVED, redelivered=again, second_copies=stored_twice, examined={"faults": {"freeze": FAULT}})
    missing = missing_proof(PAUSE_CONSUMER.evidence, outcome)
    assert (missing and missing.gap) is gap


@pytest.mark.parametrize(("received", "busy"), [((40, 0), "client-1"), ((0, 40), "client-2")])
def test_the_consumer_without_a_partition_is_not_hit(received, busy):
    reports = {
        host: RoleReport(host, host, "", Role.CLIENT, clients=("consumer",), received=count)
        for host, count in zip(("client-1", "client-2"), received, strict=True)
    }
    assert resolve(BUSY_CONSUMER, reports, random.Random(0)) == (busy,)
