"""How the clients of a plan's system consume and commit. Schedules need that before a system's code is loaded."""

from checkers.workload_routes import Subscription
from lab.plans.load_routes import routes_of
from lab.plans.plan import Plan


def consumers_have_fixed_queues(plan: Plan) -> bool:
    """Return whether the lab assigns the queues to the consumers, so that their group never rebalances."""
    return plan.load.consume == "pull" and not plan.load.pops and not plan.cluster.has_system_file


def consumers_need_handling(plan: Plan) -> bool:
    """Return whether the load has consumers only if `load.handling` is set."""
    return plan.cluster.has_system_file


def sends_half_messages(plan: Plan) -> bool:
    """Return whether the messages of the load's transactions wait in the broker until they are committed."""
    return plan.load.traits.in_transactions and not plan.cluster.has_system_file


def subscriptions_of_members(plan: Plan) -> list[tuple[Subscription, ...]]:
    """Return what each set of load.consumers consumers subscribes to. A consumer of a system file reads one topic,
    while RocketMQ demands that each member of a group subscribes to all of the group's topics."""
    routes = routes_of(plan.load)
    if plan.cluster.has_system_file:
        return [(subscription,) for subscription in routes.subscriptions]
    return [routes.of_group(group) for group in routes.groups]
