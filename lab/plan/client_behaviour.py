"""Answers questions about a test plan's clients, such as whether its consumers rebalance or it uses transactions.

The load and the faults are scheduled before a broker's driver is imported, so the driver cannot be asked.
"""

from checkers.declarations.workload_routes import Subscription
from lab.plan.load_routes import routes_of
from lab.plan.plan import Plan


def consumers_have_fixed_queues(plan: Plan) -> bool:
    """Return whether the lab assigns the queues to the consumers, so that their group never rebalances.

    It does so only for RocketMQ's pull consumers. In POP mode, the broker hands out messages of any queue.
    """
    is_rocketmq = not plan.cluster.has_system_file
    return is_rocketmq and plan.load.consume == "pull" and not plan.load.pops


def consumers_need_handling(plan: Plan) -> bool:
    """Return whether consumers start only if the plan sets their time per message (`load.handling`).

    That holds for the systems with an adapter (a system file), which are all but RocketMQ.
    """
    return plan.cluster.has_system_file


def sends_half_messages(plan: Plan) -> bool:
    """Return whether the load uses RocketMQ's transactions, whose half messages wait in the broker until the commit."""
    return plan.load.traits.in_transactions and not plan.cluster.has_system_file  # only RocketMQ has no system file


def subscriptions_of_members(plan: Plan) -> list[tuple[Subscription, ...]]:
    """Return the subscriptions of each kind of consumer that the load starts.

    In RocketMQ, a consumer must subscribe to all topics of its group. In other systems, it reads one topic.
    """
    declared = routes_of(plan.load)
    is_rocketmq = not plan.cluster.has_system_file
    if is_rocketmq:
        return [declared.of_group(group) for group in declared.groups]
    return [(subscription,) for subscription in declared.subscriptions]
