"""Builds the header of a RocketMQ run's history: what each broker group guarantees, and its failover timers. Pure."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from lab.plan.load_routes import routes_of
from lab.plan.plan import CONTROLLER, DLEDGER, GRPC, ROCKETMQ, Plan
from lab.plan.topology import Group, Topology, majority
from lab.systems.rocketmq.built_in.own_settings import ELECTION_KEYS
from lab.systems.rocketmq.producer_settings import JAVA_HEARTBEAT_S
from lab.systems.rocketmq.send_ok import flush_of, in_sync_guarantee, may_shrink, send_ok_guarantee
from lab.systems.rocketmq.setting_values import name_server_settings, resolved, seconds_of, values_of
from nodes.config.dledger import timers_for
lazy from lab.systems.rocketmq.calls import SystemUnderTest

GRACE_S: Final = (
    3.0  # enough for one or two failed votes with the default timers, and for clients to find the new leader
)
WINDOW_S: Final = 2.0
OUR_SILENCE_S: Final = timers_for(None, 0, None, None).election_max_s
JAVA_CONNECT_S: Final = 3.0  # how long the client's connections take to fail (RocketMQ connectTimeoutMillis)
JAVA_PUSH_S: Final = 30.0 + 3.0 + JAVA_HEARTBEAT_S
"""The sum of three times of the Java push consumer: how long it waits for the answer to a pull, how long it pauses
after a failed one, and how long it takes until a broker that does not know the group gets a heartbeat (RocketMQ class
DefaultMQPushConsumerImpl)."""
ASYNC_FLUSH: Final = "ASYNC_FLUSH"
GUARANTEE_KEYS: Final = (
    "brokerRole",
    "inSyncReplicas",
    "minInSyncReplicas",
    "allAckInSyncStateSet",
    "enableAutoInSyncReplicas",
    "enableSlaveActingMaster",
    "flushDiskType",
    "transientStorePoolEnable",
)
"""Properties of masters that decide what SEND_OK guarantees."""
RELEASE_PROGRESS: Final = {
    "grace_s": 30.0,
    "window_s": 5.0,
    "because": (
        "a follower in Apache's DLedger may wait 8 s before it votes, a round takes up to 4 s and may fail, "
        "and its timers cannot be set; the broker takes over the leader's role later, and pulls may hang for 15 s"
    ),
}


RELEASE_FAILOVER_S: Final = 30.0
"""An election in Apache's DLedger, whose timers cannot be set. The controllers elect their own leader with it, too."""
CONTROLLER_TIMERS: Final = (
    "controllerHeartBeatTimeoutMills",
    "scanNotActiveBrokerInterval",
    "syncBrokerMetadataPeriod",
)
"""A silent master's heartbeat expires, the controller notices that, and the successor asks who is master, unless it was
told (classes DefaultBrokerHeartbeatManager and ReplicasManager)."""
LAG_TIMERS: Final = ("haMaxTimeSlaveNotCatchup", "checkSyncStateSetPeriod")
LINK_EXPIRY: Final = "haHousekeepingInterval"
DEFAULT_LINK_EXPIRY_S: Final = 20.0
LONGEST_LINK_EXPIRY_S: Final = 120.0
"""A longer value is meant to switch the expiry off, so no fault waits for it."""
RELEASE_RECONNECT_S: Final = 5.0  # how long a slave of a release waits after it could not connect (class HAClient)
RELEASE_SLACK_S: Final = 10.0
"""A broker of a release answers before it has registered for the first time, while its JVM is still warming up."""


def description(plan: Plan, topology: Topology, nodes: SystemUnderTest) -> dict[str, Any]:
    """Return the fields of the meta event that follow from RocketMQ and its settings."""
    settings = values_of(plan)
    load = plan.load
    fields = {
        "mode": plan.cluster.mode,
        "client": render_client(plan),
        "groups": {group.name: group_value(plan, group) for group in topology.groups},
        "topics": {topic: _queue_counts(topology, load.queues) for topic in routes_of(load).topic_names},
        "consumer_groups": routes_of(load).groups,
        "gates": {},
        "required": _required_checks(plan),
        "not_applicable": dict(nodes.not_applicable),
        "promise": promise(plan, settings),
        "settings": _guarantee_settings(plan, settings),
        "weakened": weakened(plan, settings),
        "progress": progress(plan, settings),
        "routing": routing(plan, settings),
        "offsets": {"durable": plan.cluster.mode == DLEDGER and not _is_release(plan)},  # records of the replicated log
        **({"start_s": nodes.patience.start_s} if _is_release(plan) else {}),
    }
    return _with_grpc_load(fields, plan) if load.pops else fields


def _required_checks(plan: Plan) -> list[str]:
    """Return the checks of the load's kind of messages. With POP, received-until-acknowledged takes their place."""
    traits = plan.load.traits
    if plan.load.pops:
        return []
    if traits.is_delayed or traits.in_transactions:
        return ["held-messages-released"]
    return ["handled-in-order"] if traits.is_ordered and plan.load.consumes else []


def _guarantee_settings(plan: Plan, settings: Mapping[str, str]) -> dict[str, str]:
    """Return those of the plan, and a release's defaults for its mode, which differ between releases."""
    of_plan = resolved(plan)
    keys = (key for key in GUARANTEE_KEYS if of_plan.is_given(key) or (_is_release(plan) and of_plan.applies(key)))
    return {key: settings[key] for key in keys if key in settings}


def failover_s(plan: Plan, settings: Mapping[str, str]) -> float:
    """Return how long it may take until a new leader accepts messages."""
    if plan.cluster.mode == CONTROLLER:
        timers_s = sum(seconds_of(settings, key) for key in CONTROLLER_TIMERS)
        return max(RELEASE_FAILOVER_S, timers_s + RELEASE_SLACK_S)
    return RELEASE_FAILOVER_S if _is_release(plan) else GRACE_S + _election_timeout(settings)


def lag_s(settings: Mapping[str, str]) -> float:
    """Return how long it may take, with controllers, until a master drops a silent slave from the in-sync set.

    A slave counts as caught up while the master's writes fit into the socket (class AutoSwitchHAConnection). So under a
    light load, it leaves only when its connection expires.
    """
    catch_up_s = sum(seconds_of(settings, key) for key in LAG_TIMERS)
    expiry_s = link_expiry_s(settings)
    return max(catch_up_s, expiry_s) if expiry_s <= LONGEST_LINK_EXPIRY_S else catch_up_s


def link_expiry_s(settings: Mapping[str, str]) -> float:
    """Return for how long a master keeps the connection of a silent slave."""
    given_ms = settings.get(LINK_EXPIRY, "")
    return int(given_ms) / 1000 if given_ms.isdecimal() else DEFAULT_LINK_EXPIRY_S


def recovery_s(plan: Plan, settings: Mapping[str, str]) -> float:
    """Return for how long after a healing requests may stay without an answer.

    A DLedger group has the grace period of its progress. Controllers need a failover. A master needs only its slaves,
    which connect again by a timer. In both cases the Java client learns of the change when it next asks for routes.
    """
    if plan.cluster.mode == DLEDGER:
        return float(progress(plan, settings)["grace_s"])
    reconnect_s = RELEASE_RECONNECT_S if _is_release(plan) else GRACE_S
    client_s = plan.load.route_poll.s + JAVA_CONNECT_S if plan.load.only_polls_routes else 0.0
    return (failover_s(plan, settings) if plan.cluster.mode == CONTROLLER else reconnect_s) + client_s


def render_client(plan: Plan) -> str:
    """Return which client library the plan uses, and what decides how soon it learns a new route."""
    load = plan.load
    library = "brokerlab's own client" if load.client == "python" else f"RocketMQ's Java client {load.client_version}"
    if load.client == "python" and load.only_polls_routes:
        library += " with the routing of the Java producer"
    return f"{library}, routes asked for every {load.route_poll}" + (
        f", {load.retries} retries" if load.retries else ""
    )


def group_value(plan: Plan, group: Group) -> dict[str, Any]:
    """Return the description of one group: the copies and flushing before SEND_OK and, if it elects its leader, the
    voters.

    Nodes that may be added later are listed as learners, because their answers must be told apart, too.
    """
    settings = values_of(plan)
    members = list(group.nodes)
    if plan.cluster.mode != DLEDGER:
        role = settings["brokerRole"]
        copies, flush = send_ok_guarantee(plan, settings)
        value = {"nodes": members, "copies": copies, "flush": flush, "role": role}
        if plan.cluster.mode == CONTROLLER:
            return value | in_sync_guarantee(plan, settings).group_value()
        return value | {"promoted": plan.cluster.promote_as}
    quorum = majority(len(members))
    return {
        "nodes": members,
        "copies": quorum,
        "flush": flush_of(settings, plan.cluster),
        "role": "DLEDGER",
        "voters": members,
        "learners": list(group.spares),
        "quorum": quorum,
        "elects": "majority",
    }


def weakest_group_value(values: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Return the description of a group that holds whichever `group_value` its master has."""
    weakest = min(values, key=lambda value: value["copies"])
    if any(value["flush"] == ASYNC_FLUSH for value in values):
        weakest = weakest | {"flush": ASYNC_FLUSH}
    return weakest | {key: True for key in ("unclean", "partial") if any(value.get(key) for value in values)}


def promise(plan: Plan, settings: Mapping[str, str]) -> str:
    """Return what SEND_OK guarantees, as text, if the plan does not appoint the masters itself; empty for masters and
    slaves, whose settings state it."""
    if plan.cluster.mode == CONTROLLER:
        return in_sync_guarantee(plan, settings).render()
    if plan.cluster.mode != DLEDGER:
        return ""
    members = plan.cluster.replicas
    quorum = majority(plan.cluster.replicas)
    if flush_of(settings, plan.cluster) == "SYNC_FLUSH":
        return f"SEND_OK means that {quorum} of {members} brokers have the message on disk (fsync)"
    reason = (
        "Apache's DLedger syncs in the background, whatever flushDiskType says" if _is_release(plan) else ASYNC_FLUSH
    )
    return (
        f"SEND_OK means that {quorum} of {members} brokers have the message in memory. "
        f"A power cut of a majority can lose it ({reason})"
    )


def weakened(plan: Plan, settings: Mapping[str, str]) -> list[str]:
    """Return the settings that weaken what people expect of SEND_OK or of reads, each with its effect."""
    weaknesses = in_sync_guarantee(plan, settings).weakened() if plan.cluster.mode == CONTROLLER else []
    if not plan.load.wait_store_msg_ok:
        weaknesses.append("WAIT=false on every message: the broker answers before the message is flushed or replicated")
    if settings.get("transientStorePoolEnable") == "true":
        weaknesses.append(
            "transientStorePoolEnable: messages acknowledged in the last 200 ms are lost with the process (kill -9)"
        )
    if may_shrink(settings):
        minimum = settings.get("minInSyncReplicas")
        weaknesses.append(f"enableAutoInSyncReplicas: while slaves are disconnected, {minimum} copies are enough")
    if settings.get("slaveReadEnable") == "true":
        weaknesses.append("slaveReadEnable: consumers may be sent to a slave, which may lag behind")
    return weaknesses


def progress(plan: Plan, settings: Mapping[str, str]) -> dict[str, Any]:
    """Return how soon a group must serve again once it has a quorum (check progress-with-quorum), with the reasons for
    a longer time."""
    if plan.cluster.mode != DLEDGER:
        return {}
    release = _is_release(plan)
    expected: dict[str, Any] = {"grace_s": GRACE_S, "window_s": WINDOW_S} if not release else dict(RELEASE_PROGRESS)
    reasons = [expected["because"]] if release else []
    if plan.load.only_polls_routes:
        # The client asks for routes only at fixed intervals, and may just have asked when the leader changes.
        expected["grace_s"] += plan.load.route_poll.s + JAVA_CONNECT_S
        reasons.append(f"the Java client asks for routes every {plan.load.route_poll}")
        if plan.load.pushes and plan.load.client == "java":
            expected["grace_s"] += JAVA_PUSH_S
            reasons.append("its push consumer waits 30 s for the answer to a pull, and as long for its next heartbeat")
    election_timeout = OUR_SILENCE_S if release else _election_timeout(settings)
    if election_timeout > OUR_SILENCE_S:
        # A follower may wait that long before it asks for votes, and one or two votes may end without a leader.
        expected["grace_s"] += 2 * (election_timeout - OUR_SILENCE_S)
        changed_keys = [key for key in ELECTION_KEYS if resolved(plan).is_given(key)]
        reasons.append(
            f"{', '.join(changed_keys)}: followers start an election after {election_timeout:g} s without a heartbeat"
        )
    expected["grace_s"] = round(expected["grace_s"], 3)
    if reasons:
        expected["because"] = "; ".join(reasons)
    return expected


def _election_timeout(settings: Mapping[str, str]) -> float:
    """Return after how many seconds without a heartbeat the followers of brokerlab's own nodes start an election."""
    heartbeat_ms, missed_beats, min_election_ms, max_election_ms = (_integer(settings, key) for key in ELECTION_KEYS)
    try:
        return timers_for(heartbeat_ms, missed_beats or 0, min_election_ms, max_election_ms).election_max_s
    except ValueError:
        return OUR_SILENCE_S  # contradicting settings: the nodes refuse to start with them and say why


def _integer(settings: Mapping[str, str], key: str) -> int | None:
    value = settings.get(key, "").removeprefix("+")
    return int(value) if value.isdecimal() else None


def _is_release(plan: Plan) -> bool:
    """Return whether the nodes are a release of Apache RocketMQ."""
    return plan.cluster.system == ROCKETMQ


def routing(plan: Plan, settings: Mapping[str, str]) -> dict[str, float]:
    """Return the timers of name servers and of the brokers' registration in seconds (check routes-lead-to-leaders)."""
    timers = {"register_s": seconds_of(settings, "registerNameServerPeriod")}
    if _is_release(plan):
        timers["slack_s"] = RELEASE_SLACK_S
    given = name_server_settings(plan)
    for key, setting in (("expiry_s", "brokerChannelExpiredTime"), ("scan_s", "scanNotActiveBrokerInterval")):
        if (milliseconds := _integer(given, setting)) is not None:
            timers[key] = milliseconds / 1000
    return timers


def _queue_counts(topology: Topology, count: int) -> dict[str, int]:
    return {group.name: count for group in topology.groups}


# --- What the first event of a history says differently if the consumers use POP, as gRPC clients do. Pure.


def _with_grpc_load(meta: Mapping[str, Any], plan: Plan) -> dict[str, Any]:
    """Return the value of the meta event for a plan with such a load.

    Its consumers know no offsets, so the check of receiving and acknowledging takes the place of those that read by
    offset, and of their gate.
    """
    load = plan.load
    required = ["received-until-acknowledged"] if load.consumers else []
    official = f"RocketMQ's Python client {plan.versions.get('grpc-client', '')}, over gRPC"
    return {
        **meta,
        "client": official if load.client == GRPC else meta["client"],
        "consumer_groups": [],
        "gates": {**meta["gates"], "deliveries": 0},
        "required": [*meta["required"], *required],
        "invisible_ns": load.invisible_for.ns,
    }
