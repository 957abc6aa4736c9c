"""Says which needs of workloads RocketMQ's clients and brokers cannot meet."""

from lab.plans.plan import GRPC, POP, ROCKETMQ, Plan
from lab.systems.rocketmq.clients.delays import levels_by_delay_s, requested_delay_s
from lab.systems.rocketmq.setting_values import resolved, values_of
from lab.workload_catalogue.declaration import ClientNeed


def unmet_needs(plan: Plan) -> dict[ClientNeed, str]:
    """Return the features of workloads that the plan's RocketMQ client or brokers lack, each with the reason."""
    load = plan.load
    unmet = {ClientNeed.PROGRESS_IN_TRANSACTIONS: "that needs a system file with transactions, such as Kafka's"}
    if load.pops and load.client != GRPC:
        unmet[ClientNeed.ORDERING_KEYS] = f"that needs pull or push consumers, or --client {GRPC}"
    if load.pops:
        client = f"client {GRPC}" if load.client == GRPC else f'consume = "{POP}"'
        unmet[ClientNeed.POSITIONS] = f"{client} cannot read by offset"
        unmet[ClientNeed.SUBSCRIPTIONS] = f"{client} has one of each in the lab"
    if values_of(plan).get("rejectTransactionMessage") == "true":
        unmet[ClientNeed.TRANSACTIONS] = "the brokers have rejectTransactionMessage=true"
    if reason := _why_no_delays(plan):
        unmet[ClientNeed.DELAYS] = reason
    return unmet


def _why_no_delays(plan: Plan) -> str:
    """Return why the brokers cannot delay a message in the way that the plan asks for; empty if they can."""
    load = plan.load
    if not load.sets_timers:
        delay_s = requested_delay_s(plan, load.declared.longest_delay_s)
        is_missing = load.traits.is_delayed and delay_s not in levels_by_delay_s(plan)
        return f"messageDelayLevel has no level of {delay_s}s" if is_missing else ""
    if plan.cluster.system == ROCKETMQ and resolved(plan).version < (5,):
        return "RocketMQ 4 has delay levels, but no timers"
    return "timers need timerWheelEnable=true" if values_of(plan).get("timerWheelEnable") == "false" else ""
