"""Advises the settings that keep RocketMQ serving while one node is down, and names the losses that none prevents.

Pure.
"""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.remedy import GROUPS, MODE, REPLICAS, Remedy
from lab.plan.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, ROCKETMQ, Plan
from lab.plan.settings.resolved import Resolved
from lab.systems.rocketmq.migration import OF_CONTROLLERS_SAMPLES, brokers_after_move, controllers_after_move
from lab.systems.rocketmq.producer_settings import can_choose_queues, can_limit_attempts, can_limit_connects
from lab.systems.rocketmq.send_ok import MASTER_AND_ONE_SLAVE
from lab.systems.rocketmq.setting_values import seconds_of, values_of
from lab.systems.rocketmq.settings import ATTEMPT_TIMEOUT, AVOIDS_FAILED, CONNECT_TIMEOUT, RETRIES_WEAK

REGISTRATION: Final = "registerNameServerPeriod"
SHORTEST_REGISTRATION_S: Final = 10
ATTEMPT_MS: Final = 1000  # a third of the default sendMsgTimeout
CONNECT_MS: Final = 500
CONTROLLERS_SINCE: Final = (5, 1, 1)
SKIPPED_INDEX_SINCE: Final = (5, 3, 1)
SKIPPED_INDEX: Final = (
    "If a disk fills up at once, RocketMQ from 5.3.1 on does not repeat a failed write to a consume queue: the message "
    "is acknowledged and in the commit log, but no consumer gets it."
)
NO_AUTOMATIC_MODE: Final = (
    "No mode of RocketMQ with automatic failover has passed the lab's tests: both controllers and DLedger lost "
    "acknowledged messages."
)
LONE_MASTER: Final = (
    "With controllers, a master whose slaves drop out of the in-sync set acknowledges the waiting sends alone."
)


def to_keep_serving(plan: Plan, values: Resolved, claims: Claims) -> Remedy:
    """Return what producers and consumers need while a broker is down.

    A group that waits for an operator, or that needs both of its brokers, takes no sends then, so a second one must.
    """
    mode = plan.cluster.mode
    has_one_group = len(plan.cluster.nodes) == 1
    needs_all = 1 < claims.replicas <= claims.needed_replicas
    if mode == MASTER_SLAVE or (needs_all and (claims.replicas == MASTER_AND_ONE_SLAVE or not has_one_group)):
        return Remedy(dict(_to_use_other_nodes(plan, values, claims)), topology={GROUPS: "2"} if has_one_group else {})
    waits_for_slave = mode == CONTROLLER and claims.needed_replicas > 1
    if waits_for_slave and seconds_of(values_of(plan), REGISTRATION) > SHORTEST_REGISTRATION_S:
        # A slave learns the replication address of a new master when it next registers.
        return Remedy({REGISTRATION: str(1000 * SHORTEST_REGISTRATION_S)})
    return Remedy()


def _to_use_other_nodes(plan: Plan, values: Resolved, claims: Claims) -> Iterator[tuple[str, str]]:
    if plan.cluster.mode == MASTER_SLAVE and plan.cluster.system == ROCKETMQ and claims.replicas > 1:
        yield "slaveReadEnable", "true"
    if not can_choose_queues(plan):
        return
    if claims.needed_replicas > 1:
        yield RETRIES_WEAK, "true"
    yield AVOIDS_FAILED, "true"
    if can_limit_attempts(plan) and values.has(ATTEMPT_TIMEOUT, "-1"):  # or a silent broker takes all of a send's time
        yield ATTEMPT_TIMEOUT, str(ATTEMPT_MS)
    if can_limit_connects(plan) and values.has(CONNECT_TIMEOUT, "3000"):  # the limit of an attempt does not cover it
        yield CONNECT_TIMEOUT, str(CONNECT_MS)


def alternatives(plan: Plan, values: Resolved) -> tuple[Remedy, ...]:
    """Return the automatic mode to compare masters and slaves with: controllers where the servers have them."""
    cluster = plan.cluster
    if cluster.mode != MASTER_SLAVE:
        return ()
    brokers = str(brokers_after_move(DLEDGER, max(cluster.nodes)))  # with three, two copies remain in either mode
    if cluster.system != ROCKETMQ or values.version < CONTROLLERS_SINCE:
        return (Remedy(topology={MODE: DLEDGER, REPLICAS: brokers}),)
    topology = {MODE: CONTROLLER, REPLICAS: brokers, "namesrvs": str(controllers_after_move(cluster.namesrvs))}
    return (Remedy(OF_CONTROLLERS_SAMPLES | {"minInSyncReplicas": "2"}, topology=topology),)


def limit(plan: Plan, values: Resolved, claims: Claims) -> str:
    """Return sentences about the losses by one failed node that no setting rules out."""
    applies = {
        SKIPPED_INDEX: plan.cluster.system == ROCKETMQ and values.version >= SKIPPED_INDEX_SINCE,
        LONE_MASTER: claims.min_in_sync > 0,
    }
    return " ".join(text for text in applies if applies[text])
