"""Says which features that a workload needs RocketMQ's clients and brokers lack with a test plan's settings."""

from lab.plan.plan import (
    GRPC,
    POP,
    ROCKETMQ,
    Load,
    Plan,
)
from lab.plan.workload_catalogue import ClientNeed
from lab.systems.rocketmq.setting_values import resolved, values_of
lazy from lab.systems.rocketmq.clients.configs import levels_by_delay_s, requested_delay_s


def unmet_needs(plan: Plan) -> dict[ClientNeed, str]:
    """Return the features of workloads that the plan's RocketMQ client or brokers lack, each with the reason."""
    unmet = {ClientNeed.PROGRESS_IN_TRANSACTIONS: "that needs a system file with transactions, such as Kafka's"}
    unmet |= _unmet_by_consumers(plan.load)
    if not plan.load.pushes:
        unmet[ClientNeed.POISON] = 'that needs load.consume = "push" with the client python or java'
    if not plan.load.wait_store_msg_ok:
        unmet[ClientNeed.BATCHES] = "those of the lab ignore load.wait_store_msg_ok"
    broker_settings = values_of(plan)
    if broker_settings.get("rejectTransactionMessage") == "true":
        unmet[ClientNeed.TRANSACTIONS] = "the brokers have rejectTransactionMessage=true"
    reason = _why_no_timers(plan) if plan.load.sets_timers else _why_no_delay_level(plan)
    if reason:
        unmet[ClientNeed.DELAYS] = reason
    return unmet


def _unmet_by_consumers(load: Load) -> dict[ClientNeed, str]:
    """Return why POP consumers cannot provide each workload feature; {} if the load uses other consumers.

    With RocketMQ's POP, the broker hands out messages and tracks the offsets. Each text ends an error message that
    begins like "workload log reads by position".
    """
    if not load.pops:
        return {}
    unmet = {}
    if load.client != GRPC:  # the gRPC client always pops, but can keep the order
        unmet[ClientNeed.ORDERING_KEYS] = f"that needs pull or push consumers, or --client {GRPC}"
    pop_option = f"client {GRPC}" if load.client == GRPC else f'consume = "{POP}"'  # what has turned POP on
    unmet[ClientNeed.POSITIONS] = f"{pop_option} cannot read by offset"
    unmet[ClientNeed.SUBSCRIPTIONS] = f"{pop_option} has one of each in the lab"  # one topic and one consumer group
    for need in (ClientNeed.BATCHES, ClientNeed.COMPRESSION):
        unmet[need] = f"the producer of {pop_option} cannot do that"
    return unmet


def _why_no_delay_level(plan: Plan) -> str:
    """Return a reason if the workload delays messages by a time that is none of the brokers' fixed delay levels."""
    if not plan.load.traits.is_delayed:
        return ""
    workload = plan.load.declared
    delay_s = requested_delay_s(plan, workload.longest_delay_s)
    if delay_s not in levels_by_delay_s(plan):
        return f"messageDelayLevel has no level of {delay_s}s"
    return ""


def _why_no_timers(plan: Plan) -> str:
    """Return why the brokers cannot deliver a message at an arbitrary time; empty if they can."""
    if plan.cluster.system == ROCKETMQ and resolved(plan).version < (5,):
        return "RocketMQ 4 has delay levels, but no timers"
    broker_settings = values_of(plan)
    if broker_settings.get("timerWheelEnable") == "false":
        return "timers need timerWheelEnable=true"
    return ""
