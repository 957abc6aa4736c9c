"""Checks a plan with delayed, transactional or ordered messages, and adds what such a load needs."""

import math
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from lab.load.workloads.flaws import ClientFlaw
from lab.plan.mistakes import Mistake
from lab.plan.plan import Load, Plan
from lab.plan.workload_catalogue import ClientNeed, workload_names
from lab.plan.workload_needs import WORKLOAD
from lab.systems.rocketmq.producer_settings import JAVA_HEARTBEAT_S
from lab.systems.rocketmq.setting_values import values_of

CHECK_BACK_SETTINGS: Final = {"transactionCheckInterval": 2000, "transactionCheckMax": 100_000}
"""Brokers ask often, so that the drain is short, and never give up: that would be no broken promise, and yet a loss."""
FEATURE_BY_PLANTED_BUG: Final = {
    ClientFlaw.CONTRARY_CHECK_BACK: ClientNeed.TRANSACTIONS,
    ClientFlaw.LATE_TIMER: ClientNeed.DELAYS,
    ClientFlaw.CONCURRENT_LISTENER: ClientNeed.ORDERING_KEYS,
}
RELEASE_ALLOWANCE_S: Final = 30
"""How long a healthy master may take to release what is due. It includes the default of transactionTimeOut."""


def message_kind_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each option of a plan that does not fit its delayed, transactional or ordered messages.

    A `Mistake` takes its text, the path of the wrong key in the plan, and the paths of related keys.
    """
    load = plan.load
    yield from _ineffective_planted_bug_mistakes(plan)
    # Late clients are those that start in the middle of the load.
    if load.late_clients and (load.traits.is_delayed or load.traits.in_transactions):
        text = f"late clients send plain messages, which workload {load.workload} does not use"
        yield Mistake(text, ("load", "late_clients"), (WORKLOAD,))
    sends_to_fixed_queue = load.traits.is_delayed or load.traits.in_transactions or load.traits.is_ordered
    if load.retries != Load().retries and load.client == "java" and sends_to_fixed_queue:  # `Load()` has the defaults
        text = f"load.retries has no effect: workload {load.workload} names the queue, and client java then tries once"
        yield Mistake(text, ("load", "retries"), (WORKLOAD,))
    if load.traits.in_transactions:
        yield from _transaction_check_limit_mistakes(plan)


def _ineffective_planted_bug_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each planted bug of the clients (flaw) that would have no effect with the plan's load."""
    for flaw, need in FEATURE_BY_PLANTED_BUG.items():
        if flaw in plan.client_flaws and need not in plan.load.declared.needs:
            text = f"client flaw {flaw} affects workload {_workloads_that_need(need)} only"
            yield Mistake(text, ("client_flaws",), (WORKLOAD,))
    if ClientFlaw.CONCURRENT_LISTENER in plan.client_flaws and not plan.load.pushes:
        yield Mistake(f"client flaw {ClientFlaw.CONCURRENT_LISTENER} affects push consumers only", ("client_flaws",))


def _transaction_check_limit_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if brokers could stop asking about an open transaction before the run is over."""
    # The plan overrides the lab's defaults.
    settings = {key: str(value) for key, value in CHECK_BACK_SETTINGS.items()} | values_of(plan)
    interval_ms = settings["transactionCheckInterval"]
    max_checks = settings["transactionCheckMax"]
    needed_s = plan.time_limit.s + 2 * plan.drain.recover_within.s
    if interval_ms.isdecimal() and max_checks.isdecimal() and int(interval_ms) * int(max_checks) < needed_s * 1000:
        yield Mistake(
            f"transactionCheckMax = {max_checks}: brokers could give a transaction up while its producer is cut off, "
            "which cannot be told from a loss; leave it out",
            ("broker", "transactionCheckMax"),
        )


def _workloads_that_need(need: ClientNeed) -> str:
    """Return the workloads that use a client feature, as a text such as "pipeline or transactions"."""
    return workload_names(lambda workload: need in workload.needs)


def with_message_kind_needs(plan: Plan) -> Plan:
    """Return the plan adjusted to its kind of messages.

    With transactions, brokers ask producers for missing outcomes (check-backs) more often, unless the plan sets that.
    """
    if plan.load.traits.in_transactions:
        return replace(plan, broker={**CHECK_BACK_SETTINGS, **plan.broker})
    return plan


def release_within_s(plan: Plan) -> int:
    """Return how long a healthy master may take after the load to make all delayed or transactional messages
    readable."""
    load = plan.load
    if not load.traits.in_transactions:
        return RELEASE_ALLOWANCE_S + load.declared.longest_delay_s  # a fixed allowance beyond the workload's delay
    # One round may find no producer, the next one asks, and a third one notes the answer.
    rounds_s = 3 * _check_back_round_s(plan)
    heartbeat_s = JAVA_HEARTBEAT_S if load.client == "java" else 0  # a broker asks only producers that it has heard of
    return RELEASE_ALLOWANCE_S + math.ceil(rounds_s + load.route_poll.s + heartbeat_s)


def _check_back_round_s(plan: Plan) -> float:
    """Return how long a broker may take to ask about an open transaction: its timeout, and then the next check.

    A setting that the plan leaves out counts as 0, since `RELEASE_ALLOWANCE_S` allows for the default timeout.
    """
    broker_settings = values_of(plan)
    times_ms = [broker_settings.get(key, "") for key in ("transactionCheckInterval", "transactionTimeOut")]
    return sum(int(time_ms) for time_ms in times_ms if time_ms.isdecimal()) / 1000
