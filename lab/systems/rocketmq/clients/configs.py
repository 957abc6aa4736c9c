"""Builds the producer and consumer configurations of brokerlab's own RocketMQ client library from a test plan. Pure."""

import math
from dataclasses import replace
from typing import Final

from lab.load.workloads.client_process import WorkerContext
from lab.load.workloads.flaws import TIMER_EXCESS_S, ClientFlaw
from lab.plan.plan import AS_JAVA, PINNED, Plan
from lab.plan.topology import far_clients_round_trip_s
from lab.systems.rocketmq.producer_settings import JAVA_HEARTBEAT_S, producer_settings
from lab.systems.rocketmq.setting_values import values_of
from nodes.client.config import ClientConfig, LatencyProfile
from nodes.config.broker import DELAY_LEVELS_MS
from nodes.config.values import delay_levels
lazy from nodes.client.consumer_config import FIRST_RETRY_LEVEL, PushConfig, StartFrom

POISON_RETRIES: Final = 1
"""With load.poison_share, a message becomes a dead letter after so many retries. RocketMQ's 16 take hours."""


def is_orderly(plan: Plan) -> bool:
    """Return whether push consumers lock their queues, and handle one message after the other."""
    # planted: CONCURRENT_LISTENER
    return plan.load.traits.is_ordered and ClientFlaw.CONCURRENT_LISTENER not in plan.client_flaws


def client_config(plan: Plan, defaults: ClientConfig) -> ClientConfig:
    """Return the settings of every client. ``defaults`` has its addresses and its name."""
    timeout_s = plan.load.operation_timeout.s
    round_trip_s = far_clients_round_trip_s(plan)
    return replace(
        defaults,
        send_timeout_s=timeout_s,
        api_timeout_s=timeout_s,
        name_server_timeout_s=defaults.name_server_timeout_s + 2 * round_trip_s,  # to connect, and to ask
        connect_timeout_s=min(1.0 + round_trip_s, timeout_s),
        retries=plan.load.retries,
        compress_over_bytes=1 if plan.load.compress else 0,
        auto_create_topics=False,
        heartbeat_interval_s=5.0,
        poll_name_server_interval_s=plan.load.route_poll.s,
    )


def producer_config(plan: Plan, common: ClientConfig) -> ClientConfig:
    """Return the settings of a producer with the plan's routing, given those of every client."""
    if plan.load.routing == PINNED:
        return common
    settings = producer_settings(plan)
    attempt_ms = settings.attempt_timeout_ms
    connect_s = settings.connect_timeout_ms / 1000
    config = replace(
        common,
        retry_another_broker_when_not_store_ok=settings.retries_weak_answers,
        latency_fault_enable=settings.avoids_failed_groups,
        attempt_timeout_s=None if attempt_ms is None else attempt_ms / 1000,
    )
    if plan.load.routing == AS_JAVA:
        return replace(
            config, only_polls_routes=True, connect_timeout_s=connect_s, heartbeat_interval_s=JAVA_HEARTBEAT_S
        )
    return replace(
        config, latency_profile=LatencyProfile.V5_3, connect_timeout_s=min(common.connect_timeout_s, connect_s)
    )


def push_config(plan: Plan) -> PushConfig:
    """Return the settings of a push consumer."""
    return PushConfig(
        start_from=StartFrom.FIRST_OFFSET,
        persist_interval_s=plan.load.commit_every.s,
        commit_oneway=False,
        pull_suspend_s=1.0,
        pull_timeout_s=1.0 + plan.load.operation_timeout.s,
        pull_retry_s=0.1,
        rebalance_interval_s=2.0,
        rebalance_retry_s=0.2,
        batch=1,
        max_reconsume_times=POISON_RETRIES if plan.load.poison_share else -1,
        orderly=is_orderly(plan),
    )


# --- How a producer asks for a delay: with one of the broker's delay levels, or with a timer of RocketMQ 5.


def requested_delay_s(plan: Plan, delay_s: int) -> int:
    """Return the delay that a producer asks for: ``delay_s``, or more if the plan plants that bug to test a check."""
    return delay_s + TIMER_EXCESS_S if ClientFlaw.LATE_TIMER in plan.client_flaws else delay_s  # planted: LATE_TIMER


def timer_due_s(context: WorkerContext, delay_s: int) -> int:
    """Return the Unix time at which a delayed message sent now is due, rounded up for the gRPC client's whole
    seconds."""
    return math.ceil(context.journal.clock.time() + requested_delay_s(context.plan, delay_s))


def levels_by_delay_s(plan: Plan) -> dict[int, int]:
    """Map each delay of the brokers' messageDelayLevel, in seconds, to its level from 1 on; {} if it is invalid."""
    return {delay_s: level for level, delay_s in enumerate(_level_delays_s(plan), start=1)}


def retry_delays_s(plan: Plan) -> list[int]:
    """Return how long a rejected message waits for its first retry, its second, and so on. The last delay repeats."""
    delays_s = _level_delays_s(plan)
    return delays_s[FIRST_RETRY_LEVEL - 1 :] or delays_s[-1:]


def _level_delays_s(plan: Plan) -> list[int]:
    """Return the delays of the brokers' messageDelayLevel; [] if it is invalid."""
    given = values_of(plan).get("messageDelayLevel")
    try:
        levels_ms = DELAY_LEVELS_MS if given is None else delay_levels(given)
    except ValueError:
        return []
    return [delay_ms // 1000 for delay_ms in levels_ms]
