"""Checks a plan whose consumers use POP, as RocketMQ 5's gRPC client does, and adds what such a load needs."""

from collections.abc import Iterator
from typing import Final
lazy from importlib.metadata import PackageNotFoundError, version

from msgspec.structs import replace

from lab.errors import SetupError
from lab.plan.mistakes import Mistake
from lab.plan.plan import (
    GRPC,
    POP,
    ClusterTable,
    Load,
    Plan,
)
from lab.plan.workload_catalogue import ClientNeed
lazy from nodes.proxy import INSTALL_ADVICE

CLIENT: Final = ("load", "client")
TOPIC_TYPES: Final = {
    ClientNeed.TRANSACTIONS: "TRANSACTION",
    ClientNeed.DELAYS: "DELAY",
    ClientNeed.ORDERING_KEYS: "FIFO",
}
"""A proxy accepts such messages only for a topic of their type."""
POP_KEYS: Final = ("reconsume_times", "invisible_for")
UNUSED_KEYS: Final = {
    "consume": "its simple consumers receive and acknowledge",
    "invisible_for": "proxies accept no shorter time",
    "retries": "it repeats failed sends by itself",
    "late_clients": "its clients share one producer",
    "wait_store_msg_ok": "its messages have no such property",
    "route_poll": "the proxy asks for routes (topicRouteServiceCacheRefreshSeconds in [proxy])",
}
UNUSED_WITH_POP: Final = {
    "retries": "its producer tries each send once",
    "late_clients": UNUSED_KEYS["late_clients"],
    "wait_store_msg_ok": "its producer always waits",
}


def grpc_load_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about keys that have no effect with a POP load, or without one."""
    load = plan.load
    if load.pops:
        yield from _mistakes_with_pop(plan)
        return
    for key in POP_KEYS:
        if getattr(load, key) != getattr(Load(), key):
            yield Mistake(f'load.{key} needs load.consume = "{POP}"', ("load", key), (("load", "consume"),))


def _mistakes_with_pop(plan: Plan) -> Iterator[Mistake]:
    load = plan.load
    is_grpc = plan.load.client == GRPC
    client, place = (f"client {GRPC}", CLIENT) if is_grpc else (f'consume = "{POP}"', ("load", "consume"))
    if load.handling_s > load.invisible_for.s / 2:
        mistake = f"load.handling = {load.handling}: at most {load.invisible_for.s / 2:g}s with {client}"
        yield Mistake(mistake, ("load", "handling"), (place,))
    for key, reason in (UNUSED_KEYS if is_grpc else UNUSED_WITH_POP).items():
        if getattr(load, key) != getattr(Load(), key):
            yield Mistake(f"load.{key} has no effect with {client}: {reason}", ("load", key), (place,))
    if not is_grpc and (load.client, plan.cluster.system) != (Load().client, ClusterTable().system):
        yield Mistake(f"{client} needs the built-in brokers and client", place, (CLIENT, ("cluster",)))
    elif plan.cluster.version.startswith("4."):
        yield Mistake(f"client {GRPC} needs the built-in brokers or RocketMQ 5", CLIENT, (("cluster",),))
    if len(plan.cluster.nodes) > 1 or load.queues not in (1, Load().queues):
        mistake = f"{client} does not learn which queue a message went to, so there is one group with one queue"
        yield Mistake(mistake, place, (("cluster", "groups"), ("cluster", "sizes"), ("load", "queues")))


def with_grpc_needs(plan: Plan) -> Plan:
    """Return the plan with the proxy and the topic that its POP load needs. Other plans
    are returned as they are."""
    load = plan.load
    cluster = plan.cluster
    if not load.pops:
        return plan
    ordered_groups = (*cluster.ordered_groups, *([load.group] if load.traits.is_ordered else []))
    if load.client == GRPC:
        topic_type = next((TOPIC_TYPES[need] for need in load.declared.needs if need in TOPIC_TYPES), "NORMAL")
        cluster = replace(
            cluster,
            proxies=cluster.proxies or 1,
            topic_types={**cluster.topic_types, load.topic: topic_type},
            ordered_groups=tuple(dict.fromkeys(ordered_groups)),
        )
    load = replace(load, queues=1) if load.queues == Load().queues else load
    return replace(plan, load=load, cluster=cluster)


def grpc_client_version() -> str:
    """Return the version of the official Python client. Raises SetupError if it is not installed."""
    try:
        return version("rocketmq-python-client")
    except PackageNotFoundError:
        raise SetupError(f"client {GRPC} is missing: {INSTALL_ADVICE}") from None
