"""Derives from Valkey's settings which faults an acknowledged message survives, and how long a failover may take."""

from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import with_three_nodes
from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import (
    REPLICA,
    Limit,
    Promise,
    Repair,
)
from lab.systems.valkey.options import number
from lab.systems.valkey.settings import (
    BLMOVE,
    BRPOP,
    RECEIVE,
    SENTINEL,
    TOPIC_KINDS,
    has_sentinels,
    may_evict,
    uses_list,
)

VOTES_S: Final = 23.0  # for a failover, after the Sentinels have given up the master
RECONNECT_S: Final = 10.0  # without Sentinels: until replicas follow their master again
RESYNCHRONIZE_S: Final = 25.0  # without Sentinels: until they also confirm writes again
SYNCED: Final = {"appendonly": "yes", "appendfsync": "always", "no-appendfsync-on-rewrite": "no"}
VENDOR_ADVICE: Final = {
    "appendfsync": "Valkey's sample file recommends `everysec`, and warns that `always` is very slow.",
    **dict.fromkeys(
        ("wait", "client.wait"),
        "Change your producers so that they call WAIT after each send. Valkey's manual warns that a failover may lose "
        "a message even then.",
    ),
}
REPAIRS: Final = tuple(
    Repair(
        sign=sign, procedure="run `valkey-check-aof --fix`", source="valkey.conf, aof-load-truncated; the server's log"
    )
    for sign in ("Bad file format reading the append only file", "Unexpected end of file reading the append only file")
)


def promise_of(values: Resolved, node_count: int, least_election_s: float) -> Promise:
    """Return the promise of so many servers. Raises ValueError for settings that cannot work."""
    _check_consumers(values)
    pops = values.has(RECEIVE, BRPOP)
    replicas = number(values, "wait")
    to_sync = values.lacking(SYNCED)
    return Promise(
        copies=1 + replicas,
        synced=not to_sync and not replicas,  # WAIT does not wait for a replica's disk
        # With everysec, Valkey postpones writes for up to 2 s while a sync is under way.
        written=values.has("appendonly", "yes") and not values.has("appendfsync", "everysec"),
        to_sync=to_sync or {"appendfsync": "always"},
        to_write=values.lacking({"appendonly": "yes"}),
        to_copy=_to_copy(values, node_count),
        needs=_needs(values, node_count),
        stall_s=stall_s(values, failover_s(values)) if has_sentinels(values) else stall_without_sentinels_s(values),
        election_s=max(least_election_s, election_s(values)) if has_sentinels(values) else None,
        successor="any",
        leads_after_restart=True,
        lag_s=number(values, "min-replicas-max-lag") if connected_replicas(values) else 0,
        vendor_advice=VENDOR_ADVICE,
        redelivery_s=number(values, "min-idle-time") / 1000 + (2 if uses_list(values) else 1),
        redelivery_setting="min-idle-time",
        consuming_removes=uses_list(values),
        keeps_progress=node_count == 1 and not to_sync and not uses_list(values),  # no replica confirms an XACK
        can_reject=not uses_list(values) and not values.has("noack", "true"),
        pops_singly=pops,
        to_acknowledge_late=values.lacking({RECEIVE: BLMOVE} if pops else {"noack": "false"}),
        limits=[Limit(f"maxlen={values['maxlen']}", number(values, "maxlen"))] if values.get("maxlen") else [],
        repairs=REPAIRS,
        to_stop_eviction={"maxmemory-policy": "noeviction"} if may_evict(values["maxmemory-policy"]) else {},
    )


def _to_copy(values: Resolved, node_count: int) -> dict[str, str]:
    """A majority is enough, since the replica with the largest offset is promoted. Waiting for all replicas would stop
    sends after each failover."""
    awaited = max(number(values, "wait"), node_count // 2, 1)
    return with_three_nodes({values.key_to_change("wait"): str(awaited)}, node_count).changes


def election_s(values: Resolved) -> float:
    """Return how long it may take until the Sentinels have replaced a master."""
    return number(values, "down-after-milliseconds") / 1000 + VOTES_S


def failover_s(values: Resolved) -> float:
    """Return how long a failover may take. A Sentinel repeats a vote after twice the failover-timeout, and two votes
    may have no winner."""
    return (number(values, "down-after-milliseconds") + 4 * number(values, "failover-timeout")) / 1000 + 3


def stall_s(values: Resolved, without_master_s: float) -> float:
    """Return the longest downtime that the timers explain, if there may be no master for so long."""
    if not number(values, "wait") and not connected_replicas(values):
        return without_master_s
    retransmission_s = number(values, "repl-timeout") / 2  # after a cut, TCP may wait so long before it sends again
    return max(without_master_s, retransmission_s) + number(values, "repl-diskless-sync-delay")


def stall_without_sentinels_s(values: Resolved) -> float:
    """Return the longest downtime that the timers explain once a master runs."""
    needs_replicas = number(values, "wait") or connected_replicas(values)
    return stall_s(values, RESYNCHRONIZE_S) if needs_replicas else RECONNECT_S


def connected_replicas(values: Resolved) -> int:
    """Return how many replicas a master needs to accept a write."""
    return number(values, "min-replicas-to-write") if number(values, "min-replicas-max-lag") else 0


def never_promoted(values: Resolved, node_count: int) -> int:
    """Return how many servers have the priority 0."""
    if (priorities := values["replica-priority"]).count(",") >= node_count:
        raise ValueError(f"replica-priority={priorities}: there are more values than servers")
    return sum(number(values.of_node(node), "replica-priority") == 0 for node in range(node_count))


def needed_sentinels(values: Resolved, sentinels: int) -> int:
    """Return how many of so many Sentinels a failover needs: the quorum, and a majority."""
    has_quorum = values.context.configures_servers or values.get("quorum")  # a compose file may have no Sentinel
    return max(sentinels // 2 + 1, number(values, "quorum") if has_quorum else 0)


def _check_consumers(values: Resolved) -> None:
    if values["noack"] not in ("true", "false") or not number(values, "count"):
        raise ValueError("write true or false for noack, and at least 1 for count")
    if values[RECEIVE].lower() not in TOPIC_KINDS:
        raise ValueError(f"receive={values[RECEIVE]}: write xreadgroup for a stream, or brpop or blmove for a list")
    if values.has(RECEIVE, BLMOVE) and values.version < (6, 2):
        raise ValueError("receive=blmove needs Redis 6.2 or newer")
    if uses_list(values) and (values.get("maxlen") or values.has("noack", "true")):
        raise ValueError(f"receive={values[RECEIVE]} uses a list, and maxlen and noack are options of a stream")


def _needs(values: Resolved, node_count: int) -> dict[str, int]:
    """Return how many servers and Sentinels must work, whichever they are."""
    awaited = number(values, "wait")
    connected = connected_replicas(values)
    if awaited >= node_count:
        raise ValueError(f"wait={awaited}: {node_count} nodes have {node_count - 1} replicas to wait for")
    if connected >= node_count:
        raise ValueError(f"min-replicas-to-write={connected}: {node_count} nodes have {node_count - 1} replicas")
    if not has_sentinels(values):
        return {REPLICA: max(awaited, connected) + 1}
    own_hosts = values.context.roles.get(SENTINEL, 0)
    sentinels = own_hosts or node_count
    voters = needed_sentinels(values, sentinels)
    if voters > sentinels:
        raise ValueError(f"quorum={voters}: there are only {sentinels} Sentinels")
    # No single replica is enough, since the Sentinels promote none that was disconnected for long.
    servers = min(max(node_count // 2, awaited, connected, never_promoted(values, node_count)) + 1, node_count)
    return {REPLICA: servers, SENTINEL: voters} if own_hosts else {REPLICA: max(servers, voters)}


def stated_promise(values: Resolved) -> Promise:
    """Return the promise of a master without a server or a client library. Raises ValueError for wrong settings."""
    promise = promise_of(values, values.context.roles["broker"], 0.0)
    return promise if has_sentinels(values) else replace(promise, successor="by-hand")
