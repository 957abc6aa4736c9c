"""Checks a plan whose consumers use POP, as RocketMQ 5's gRPC client does, and adds what such a load needs."""

from collections.abc import Iterator
from importlib.metadata import PackageNotFoundError, version
from typing import Final

from msgspec.structs import replace

from lab.errors import SetupError
from lab.plans.duration import Duration
from lab.plans.mistakes import Mistake
from lab.plans.plan import (
    GRPC,
    INVISIBLE_S,
    POP,
    ClusterTable,
    Load,
    Plan,
)
from lab.plans.workload_needs import WORKLOAD
from lab.systems.rocketmq.setting_values import values_of
from lab.workload_catalogue.declaration import ClientNeed
from lab.workload_catalogue.lookup import workload_names
from lab.workloads.flaws import ClientFlaw
from nodes.proxy import INSTALL_ADVICE

CLIENT: Final = ("load", "client")
CHECK_BACKS: Final = {"transactionCheckInterval": 2000, "transactionCheckMax": 100_000}
"""Brokers ask often, so that the drain is short, and never give up: that would be no broken promise, and yet a loss."""
CONSUME_WITHIN: Final = Duration.seconds(6 * INVISIBLE_S)
"""Long enough for a message to come again, and then for the silence that proves a missing one."""
NEED_OF_FLAW: Final = {
    ClientFlaw.CONTRARY_CHECK_BACK: ClientNeed.TRANSACTIONS,
    ClientFlaw.LATE_TIMER: ClientNeed.DELAYS,
}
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
    """Yield mistakes about flaws and keys that have no effect with a POP load, or without one."""
    load = plan.load
    for flaw, need in NEED_OF_FLAW.items():
        if flaw in plan.client_flaws and need not in load.declared.needs:
            text = f"client flaw {flaw} affects workload {_names_with(need)} only"
            yield Mistake(text, ("client_flaws",), (WORKLOAD,))
    if load.pops:
        yield from _mistakes_with_pop(plan)
        return
    for key in POP_KEYS:
        if getattr(load, key) != getattr(Load(), key):
            yield Mistake(f'load.{key} needs load.consume = "{POP}"', ("load", key), (("load", "consume"),))


def _names_with(need: ClientNeed) -> str:
    return workload_names(lambda workload: need in workload.needs)


def _mistakes_with_pop(plan: Plan) -> Iterator[Mistake]:
    load, is_grpc = plan.load, plan.load.client == GRPC
    client, place = (f"client {GRPC}", CLIENT) if is_grpc else (f'consume = "{POP}"', ("load", "consume"))
    if load.handling_s > load.invisible_for.s / 2:
        mistake = f"load.handling = {load.handling}: at most {load.invisible_for.s / 2:g}s with {client}"
        yield Mistake(mistake, ("load", "handling"), (place,))
    for key, reason in (UNUSED_KEYS if is_grpc else UNUSED_WITH_POP).items():
        if getattr(load, key) != getattr(Load(), key):
            yield Mistake(f"load.{key} has no effect with {client}: {reason}", ("load", key), (place,))
    if not is_grpc and (load.client, plan.cluster.system) != (Load().client, ClusterTable().system):
        yield Mistake(f"{client} needs brokerlab's own nodes and client", place, (CLIENT, ("cluster",)))
    elif plan.cluster.version.startswith("4."):
        yield Mistake(f"client {GRPC} needs brokerlab's own nodes or RocketMQ 5", CLIENT, (("cluster",),))
    if len(plan.cluster.nodes) > 1 or load.queues not in (1, Load().queues):
        mistake = f"{client} does not learn which queue a message went to, so there is one group with one queue"
        yield Mistake(mistake, place, (("cluster", "groups"), ("cluster", "sizes"), ("load", "queues")))
    if load.traits.in_transactions:
        settings = {key: str(value) for key, value in CHECK_BACKS.items()} | values_of(plan)
        interval_ms, checks = (settings[key] for key in CHECK_BACKS)
        needed_s = plan.time_limit.s + 2 * plan.drain.recover_within.s
        if interval_ms.isdecimal() and checks.isdecimal() and int(interval_ms) * int(checks) < needed_s * 1000:
            yield Mistake(
                f"transactionCheckMax = {checks}: brokers could give a transaction up while its producer is cut off, "
                "which cannot be told from a loss; leave it out",
                ("broker", "transactionCheckMax"),
            )


def with_grpc_needs(plan: Plan) -> Plan:
    """Return the plan with the proxy, the topic and the settings that its POP load needs. Other plans
    are returned as they are."""
    load, cluster = plan.load, plan.cluster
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
    broker = {**CHECK_BACKS, **plan.broker} if load.traits.in_transactions else plan.broker
    drain = replace(plan.drain, consume_within=max(plan.drain.consume_within, CONSUME_WITHIN))
    load = replace(load, queues=1) if load.queues == Load().queues else load
    return replace(plan, load=load, cluster=cluster, broker=broker, drain=drain)


def grpc_client_version() -> str:
    """Return the version of the official Python client. Raises SetupError if it is not installed."""
    try:
        return version("rocketmq-python-client")
    except PackageNotFoundError:
        raise SetupError(f"client {GRPC} is missing: {INSTALL_ADVICE}") from None
