"""Derives from Valkey's settings how much a failure may lose, which quorums it needs, and which limits delete data.

`lab audit` predicts from these what a short test run cannot show. It needs no server and no client library.
"""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.loss_bounds import Bound, Hazard, HazardKind, Outlook, Purpose, Quorum, ScaledLimit
from checkers.declarations.remedy import MODE, REPLICAS, ROLE, Remedy, with_three_nodes
from lab.advice.config_parsing.client_hazards import library_hazards
from lab.advice.loss_bounds import WRITEBACK_S, hazards_of
from lab.plan.settings.resolved import Resolved, whole_number
from lab.plan.topology import majority
from lab.systems.system_files.api import Promise
from lab.systems.valkey.modes import WITH_SENTINELS
from lab.systems.valkey.options import number
from lab.systems.valkey.promise import connected_replicas, needed_sentinels, never_promoted, stated_promise
from lab.systems.valkey.settings import RECEIVE, SENTINEL, has_sentinels, normalized, uses_list

EVERYSEC_S: Final = 2.0  # a write waits for so long while the last sync is under way
SHORT_IDLE_TIME_MS: Final = 2000
SCALED_MEMORY: Final = 8 * 2**20
LIMIT: Final = (
    "Valkey replicates asynchronously, and a failover may promote a replica that lacks an acknowledged message."
)
MEASURED_WAITS: Final = (
    "In the lab's runs with three servers, wait=1 lost messages, and wait=2 lost none but stops the sends whenever a "
    "node fails."
)
SOURCES: Final = {
    "replication": "valkey-doc, topics/replication.md",
    "quorum": "valkey-doc, topics/sentinel.md and topics/replication.md",
    "placement": "valkey-doc, topics/sentinel.md",
    "sync": "valkey-doc, topics/persistence.md",
    "store": "valkey-doc, topics/persistence.md",
    "limits": "valkey-doc, topics/lru-cache.md and commands/xadd.md",
    "consumers": "valkey-doc, commands/xreadgroup.md",
}
SOURCES_OF_LISTS: Final = {"consumers": "valkey-doc, commands/lmove.md"}


def stated(values: Resolved) -> tuple[Promise, Outlook]:
    """Return the promise and the outlook of a master with its replicas. Raises ValueError for settings that cannot
    work."""
    nodes = values.context.roles["broker"]
    promise = stated_promise(values)
    lag_s = number(values, "min-replicas-max-lag")
    to_bound = {"min-replicas-to-write": "1", "min-replicas-max-lag": str(lag_s or 10)}
    is_bounded = connected_replicas(values) > 0
    return promise, Outlook(
        unsynced=_unsynced(values),
        alone=Bound(lag_s, "min-replicas-max-lag") if is_bounded else None,
        to_bound=Remedy() if is_bounded else with_three_nodes(values.lacking(to_bound), nodes),
        limit=f"{LIMIT} {MEASURED_WAITS}",
        trade_off=MEASURED_WAITS if nodes > 2 else "",
        quorums=tuple(_quorums(values, nodes)),
        hazards=tuple(_hazards(values, promise)),
        acknowledges_at_delivery=values.has("client.noack", "true"),
        rests_on=("appendonly", "appendfsync", "wait") if nodes > 1 else ("appendonly", "appendfsync"),
        consumers_rest_on=(RECEIVE,) if uses_list(values) else (RECEIVE, "client.noack"),
        to_keep_serving=_to_fail_over(values, nodes),
        sources=SOURCES | (SOURCES_OF_LISTS if uses_list(values) else {}),
    )


def _to_fail_over(values: Resolved, nodes: int) -> Remedy:
    """Return the move to a Sentinel beside each of at least three servers, for a cluster that has none."""
    if has_sentinels(values):
        return Remedy()
    return Remedy(topology={MODE: WITH_SENTINELS} | ({REPLICAS: "3"} if nodes < 3 else {}))


def _snapshot_rules(values: Resolved) -> list[tuple[int, int]]:
    """Return the seconds and the number of changes after which each rule makes a snapshot."""
    numbers = [int(word) for word in normalized(values["save"]).split()]
    return [*zip(numbers[::2], numbers[1::2], strict=False)]


def _unsynced(values: Resolved) -> Bound | None:
    """Only a rule for a single change bounds the time until a snapshot, since fewer writes never trigger another."""
    if not values.has("appendonly", "yes"):
        intervals = [seconds for seconds, changes in _snapshot_rules(values) if changes <= 1]
        return Bound(min(intervals), "save") if intervals else None
    if values.has("appendfsync", "no"):
        return Bound(WRITEBACK_S, "appendfsync")
    if values.has("no-appendfsync-on-rewrite", "yes"):
        return Bound(WRITEBACK_S, "no-appendfsync-on-rewrite")
    return Bound(0.0 if values.has("appendfsync", "always") else EVERYSEC_S, "appendfsync")


def _quorums(values: Resolved, nodes: int) -> Iterator[Quorum]:
    awaited = {"min-replicas-to-write": connected_replicas(values), "wait": number(values, "wait")}
    setting = max(awaited, key=awaited.__getitem__)
    fewer = with_three_nodes({key: str(nodes - 2) for key, count in awaited.items() if count > nodes - 2 > 0}, nodes)
    if awaited["wait"] > nodes - 2 > 0:  # with a lower value, the Sentinels may promote a replica that was not awaited
        fewer = Remedy()
    yield Quorum(Purpose.SENDS, "server", nodes, awaited[setting] + 1, setting if awaited[setting] else "", fewer)
    if nodes == 1 or not has_sentinels(values):
        return
    own_hosts = values.context.roles.get(SENTINEL, 0)
    sentinels = own_hosts or nodes
    role = SENTINEL if own_hosts else "broker"
    three = {f"{ROLE}{SENTINEL}" if own_hosts else REPLICAS: "3"}
    smaller = Remedy({"quorum": str(majority(max(sentinels, 3)))}, topology=three if sentinels < 3 else {})
    yield Quorum(Purpose.FAILOVER, "Sentinel", sentinels, needed_sentinels(values, sentinels), "quorum", smaller, role)
    if (eligible := nodes - never_promoted(values, nodes)) < nodes:
        key = "replica-priority"
        yield Quorum(Purpose.FAILOVER, "promotable server", eligible, 1, key, Remedy({key: "100"}))


def _hazards(values: Resolved, promise: Promise) -> Iterator[Hazard]:
    yield from hazards_of(promise)
    yield from library_hazards(values)
    idle_ms = whole_number(values, key := "client.min-idle-time")
    if 0 < idle_ms <= SHORT_IDLE_TIME_MS and not promise.to_acknowledge_late:
        yield Hazard(HazardKind.HANDLING_TIME, key, amount=idle_ms / 1000)
    if not values.has("appendonly", "yes") and not _snapshot_rules(values):
        yield Hazard(HazardKind.NOT_PERSISTENT, "appendonly", Remedy({"appendonly": "yes"}))
    if promise.to_stop_eviction and (memory := int(normalized(values.get("maxmemory", "0")))):
        remedy = Remedy.from_table(promise.to_stop_eviction)
        small = min(memory, SCALED_MEMORY)
        scaled = ScaledLimit({"maxmemory": str(small)}, small)
        yield Hazard(HazardKind.EVICTION, "maxmemory-policy", remedy, memory, run="valkey-eviction", scaled=scaled)
