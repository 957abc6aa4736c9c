"""Derives from RabbitMQ's settings which faults a confirmed message survives, and which settings would be safer.

Pure.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from checkers.declarations.loss_bounds import (
    Capacity,
)
from checkers.declarations.remedy import REPLICAS, Remedy
from lab.plan.settings.resolved import Resolved
from lab.plan.topology import majority
from lab.plan.workload_catalogue import BOUND
from lab.systems.rabbitmq.mirrors import ON_FAILURE, ON_SHUTDOWN, SYNC_MODE, is_mirrored, replica_count
from lab.systems.rabbitmq.policies import QUEUE_TYPE, is_quorum, policy_value
from lab.systems.rabbitmq.queue_setup import typed
from lab.systems.rabbitmq.settings import (
    DEFAULT_GROUP_SIZE,
    DELIVERY_LIMIT,
    GROUP_SIZE,
    OVERFLOW,
    PARTITION_HANDLING,
    QUEUE_VERSION,
)
from lab.systems.system_files.api import Limit, Promise
from nemesis.effects import Effect
from nemesis.vocabulary import kinds_with

STREAM_SIZE: Final = "topic.x-initial-cluster-size"
AGE_UNITS_S: Final = {"s": 1, "m": 60, "h": 3600, "D": 86400, "M": 30 * 86400, "Y": 365 * 86400}


ELECTION_S = 20.0
FEWEST_NODES = 3
WITH_KHEPRI = (4, 2)  # earlier releases keep their metadata in Mnesia
ASKS_RAFT_FOR_LEADER = (3, 13)
"""In earlier releases a new channel may take a quorum queue's leader from Mnesia, which cannot record a successor
before it has given up the silent node (rabbitmq-server #9241)."""
RESET_NODE = "RabbitMQ demands forget_cluster_node before a node without data joins again"
AS_OPERATOR = (
    "An empty node needs an operator, whom the lab played: any other nodes must forget it before it starts, and then "
    "it needs its replicas back, or a queue that was only there must be declared again."
)
JOINS_SIDES = (
    "A cluster that stays partitioned needs an operator, whom the lab played: the nodes of the smaller side must be "
    "restarted, and lose what only they hold."
)


def promise_of(values: Resolved, node_count: int, *, has_consumers: bool) -> Promise:
    """Return the promise of a cluster of this size."""
    replicas = min(node_count, int(values[GROUP_SIZE])) if is_quorum(values) else 1
    needs = {"replica": replicas // 2 + 1}
    if values.version >= WITH_KHEPRI or values.has(PARTITION_HANDLING, "pause_minority"):
        needs["broker"] = node_count // 2 + 1
    # A silent node is given up after up to 1.25 times net_ticktime; until then, changes of metadata wait for it.
    stall_s = _node_silence_s(values) + ELECTION_S
    to_sync = _to_sync(values)
    promise = Promise(
        replicas=replicas,
        copies=replicas // 2 + 1 if values.has("client.confirms", "true") else 1,
        written=not _to_write(values),
        synced=not to_sync,
        to_sync=to_sync,
        to_copy=_to_copy(values, node_count),
        to_acknowledge_late=_lacking(values, {"client.auto_ack": "false"}),
        needs=needs,
        stall_s=stall_s,
        rerouting_s=_node_silence_s(values) if values.version < ASKS_RAFT_FOR_LEADER else 0.0,
        rerouting_setting="net_ticktime",
        start_needs_last_node=values.version < WITH_KHEPRI,
        successor="majority",
        redelivery_s=max(_consumer_silence_s(values), stall_s if node_count > 1 else 0),
        redelivery_setting="heartbeat" if int(values["client.heartbeat"]) else "consumer_timeout",
        consuming_removes=True,
        sharing=BOUND,
        can_reject=values.has("client.auto_ack", "false") and not _limits_deliveries(values),
        why_no_replica=_why_unreadable(values, has_consumers=has_consumers),
        untried_faults={"destroy": RESET_NODE} if node_count > 1 else {},
        operated_faults={"destroy": AS_OPERATOR},
        limits=_limits(values),
        idle_limit=_idle_limit(values),
    )
    return _with_mirrors(promise, values, node_count) if replica_count(values, node_count) > 1 else promise


def _limits_deliveries(values: Resolved) -> bool:
    return bool(values.get(DELIVERY_LIMIT)) and not values.has(DELIVERY_LIMIT, "-1")


def _node_silence_s(values: Resolved) -> float:
    """Return after how long at most the other nodes give up one that does not answer."""
    return 1.25 * int(values["net_ticktime"])


def _with_mirrors(promise: Promise, values: Resolved, node_count: int) -> Promise:
    """A confirm waits for all mirrors that the leader has not given up, and these may be none. Even pause_minority
    does not keep a node that was frozen from leading beside its successor."""
    silence_s = _node_silence_s(values)
    replicas = replica_count(values, node_count)
    # An unsynchronised mirror may be barred from taking over, so that only the leader's return ends an outage.
    may_wait = values.has(SYNC_MODE, "manual") and "when-synced" in (values[ON_SHUTDOWN], values[ON_FAILURE])
    return replace(
        promise,
        replicas=replicas,
        needs={**promise.needs, "replica": node_count if may_wait else node_count - replicas + 1},
        restarted_need_leader=True,
        successor="any",
        may_split=True,
        followers_restart_empty=values.has(SYNC_MODE, "manual"),
        election_s=silence_s + ELECTION_S,
        lag_s=silence_s,
        stall_s=2 * silence_s + ELECTION_S,
        operated_faults={"destroy": AS_OPERATOR, **dict.fromkeys(stays_split_after(values), JOINS_SIDES)},
    )


def stays_split_after(values: Resolved) -> tuple[str, ...]:
    """Return the kinds of faults after which a mirrored queue may keep two leaders until an operator acts."""
    if not is_mirrored(values) or values.has(PARTITION_HANDLING, "autoheal"):
        return ()
    if values.has(PARTITION_HANDLING, "pause_minority"):
        return kinds_with(Effect.FREEZES_PROCESS)
    return kinds_with(Effect.FREEZES_PROCESS, Effect.CUTS_NETWORK)


def ignores_overflow(values: Resolved) -> bool:
    """Return whether the queue drops old messages although it is told to refuse new ones."""
    return is_quorum(values) and values.has(OVERFLOW, "reject-publish-dlx")


def _lacking(values: Resolved, wanted: Mapping[str, str]) -> dict[str, str]:
    return {values.key_to_change(key): text for key, text in wanted.items() if not values.has(key, text)}


def _to_write(values: Resolved) -> dict[str, str]:
    wanted = {"client.confirms": "true"}
    if not is_quorum(values):  # without `mandatory`, a node confirms a message that it cannot route
        wanted |= {"client.mandatory": "true", "client.delivery_mode": "2"}
    return _lacking(values, wanted)


def _to_sync(values: Resolved) -> dict[str, str]:
    """Only old classic queues sync before they confirm."""
    classic_syncs = values.version < (3, 13) and values.has(QUEUE_VERSION, "1")
    return _to_write(values) | ({} if classic_syncs else _lacking(values, {QUEUE_TYPE: "quorum"}))


def _to_copy(values: Resolved, node_count: int) -> dict[str, str]:
    """Return what is missing for a quorum queue that serves without one node. Containers keep their number."""
    nodes = max(node_count, FEWEST_NODES) if values.context.configures_servers else node_count
    wanted = {"client.confirms": "true", QUEUE_TYPE: "quorum"} if nodes > 1 else {}
    size = values[GROUP_SIZE if values.is_given(GROUP_SIZE) else DEFAULT_GROUP_SIZE]
    if int(size) < min(FEWEST_NODES, nodes):
        wanted[GROUP_SIZE] = str(nodes)
    topology = {REPLICAS: str(nodes)} if nodes > node_count else {}
    return Remedy(_lacking(values, wanted), topology=topology).to_table()


def _consumer_silence_s(values: Resolved) -> float:
    """A node gives up a silent consumer after up to three heartbeats, and without them at its consumer_timeout."""
    return 3 * int(values["client.heartbeat"]) or int(values["consumer_timeout"]) / 1000 + 60


def _why_unreadable(values: Resolved, *, has_consumers: bool) -> str:
    """Return why the replicas cannot be read one by one; empty if they can."""
    if not is_quorum(values):
        return "a mirror delivers no messages" if is_mirrored(values) else "a classic queue has only one replica"
    if _limits_deliveries(values):
        return "reading a replica would count towards x-delivery-limit"
    return "consumers take the messages out of the queue" if has_consumers else ""


def _idle_limit(values: Resolved) -> Limit | None:
    """Return the time after which an unused queue is deleted."""
    expires_ms = values.get(key := "topic.x-expires")
    if not expires_ms.isdecimal():
        return None
    return Limit(f"{values.key_to_change(key)}={expires_ms}", age_s=int(expires_ms) / 1000)


def _limits(values: Resolved) -> list[Limit]:
    """Return the limits by which the queue drops old messages. With another overflow, a full one refuses new ones."""
    drops_head = values.has(OVERFLOW, "drop-head") or ignores_overflow(values)
    limits = []
    for key in ("topic.x-max-length", "topic.x-max-length-bytes", "topic.x-message-ttl", "client.expiration"):
        setting = f"{values.key_to_change(key)}={values.get(key)}"
        amount = typed(values.get(key))
        if type(amount) not in (int, float) or amount < 0:
            continue
        if key == "topic.x-max-length" and drops_head:
            limits.append(Limit(setting, messages=int(amount)))
        elif key == "topic.x-max-length-bytes" and drops_head:
            limits.append(Limit(setting, size=int(amount)))
        elif key in ("topic.x-message-ttl", "client.expiration"):  # aio-pika takes the second one in seconds
            limits.append(Limit(setting, age_s=amount / 1000 if key.startswith("topic.") else amount))
    return limits


def stated_promise(values: Resolved) -> Promise:
    """Return the promise of a queue without a server or a client library. Raises ValueError for wrong settings."""
    nodes = values.context.roles["broker"]
    promise = promise_of(values, nodes, has_consumers=True)
    return _of_stream(values, nodes) if values.has(QUEUE_TYPE, "stream") else promise


def capacity_of(values: Resolved) -> Capacity:
    """Return how many messages and bytes a queue takes."""
    return Capacity(amount_of(values, "topic.x-max-length"), amount_of(values, "topic.x-max-length-bytes"))


def _of_stream(values: Resolved, nodes: int) -> Promise:
    """A stream confirms what a majority has written, and leaves the sync to the kernel."""
    replicas = min(nodes, int(values.get(STREAM_SIZE, str(nodes))))
    limits = []
    age = policy_value("max-age", values) or values.value("topic.x-max-age")
    if age and age.text[-1:] in AGE_UNITS_S:
        limits.append(Limit(f"{age.key}={age.text}", age_s=int(age.text[:-1]) * AGE_UNITS_S[age.text[-1]]))
    if size := values.value("topic.x-max-length-bytes"):
        limits.append(Limit(f"{size.key}={size.text}", size=int(size.text)))
    to_copy = {STREAM_SIZE: "3"} if replicas < 3 <= nodes else {}
    return Promise(copies=majority(replicas), synced=False, replicas=replicas, limits=limits, to_copy=to_copy)


def amount_of(values: Resolved, key: str) -> int:
    """Return the value of a setting, or 0 if it is no whole number."""
    return int(values.get(key)) if values.get(key).isdecimal() else 0
