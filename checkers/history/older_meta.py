"""Upgrades a history's first event, which describes the run, from the form of an earlier brokerlab release to today's.

Only this module knows how those releases described a run: RocketMQ by its mode and its settings, any other broker by
the key `declared`, or `described` before that, and the workload by its name alone.

The rules are those of the releases that wrote such recordings, so they never change.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from checkers.declarations.claims import Abilities, Claims, Remedy, Successor
from checkers.declarations.remedy import with_same_role_after_promotion
from checkers.declarations.workload_traits import Traits

FEATURES_OF_FORMAT_2: Final = frozenset({
    "cleanup", "commands", "confirmed-acknowledgements", "consumer-changes", "drain-parts", "expiring-kept-keys",
    "extents", "failed-sends", "far-clients", "held-retries", "idle-load", "incomplete-aging", "judged-elections",
    "kept-keys", "leases", "machine-trouble", "message-kinds", "missing-keys", "program-bounds", "program-databases",
    "program-groups", "program-observations", "program-scope", "program-stops", "promised-copies", "remote-escape",
    "repaired-starts", "repairs", "restart-after-hang", "shortage", "topic-changes", "unconfirmed-steps",
    "user-checks", "user-faults", "vanished-metadata", "workload-traits",
})  # fmt: skip
"""All that a meta event of that format may list under `features`."""


class _Declared(msgspec.Struct, frozen=True):
    """What earlier releases recorded of a system file; `Claims` explains the fields."""

    by: str = "the system file"
    to_sync: dict[str, str] = msgspec.field(default_factory=dict)
    to_copy: dict[str, str] = msgspec.field(default_factory=dict)
    resends: bool = False
    reads_committed: bool = False
    has_positions: bool = True
    storing_roles: list[str] = msgspec.field(default_factory=list)
    redelivery_s: float | None = None
    to_acknowledge_late: dict[str, str] = msgspec.field(default_factory=dict)
    to_keep_progress: dict[str, str] = msgspec.field(default_factory=dict)
    consuming_removes: bool = False
    edits: dict[str, str] = msgspec.field(default_factory=dict)
    caveats: list[str] = msgspec.field(default_factory=list)


class _OlderGroup(msgspec.Struct, frozen=True):
    nodes: list[str] = msgspec.field(default_factory=list)
    copies: int = 1
    flush: str = "ASYNC_FLUSH"
    role: str = "ASYNC_MASTER"
    promoted: str = ""
    elects: Successor | None = None
    unclean: bool = False
    partial: bool = False


class _OlderProgress(msgspec.Struct, frozen=True):
    grace_s: float = 5.0


class _OlderMeta(msgspec.Struct, frozen=True):
    """The keys from which the claims follow."""

    mode: str = "master-slave"
    system: str = ""
    groups: dict[str, _OlderGroup] = msgspec.field(default_factory=dict)
    roles: dict[str, list[str]] = msgspec.field(default_factory=dict)
    weakened: list[str] = msgspec.field(default_factory=list)
    progress: _OlderProgress = msgspec.field(default_factory=_OlderProgress)
    declared: _Declared | None = None


_ROCKETMQ: Final = Abilities(
    acknowledgements_name_node=True, dense_positions=True, has_name_servers=True, consumers_read_in_order=True,
    reads_wait_for_messages=True, dumps_logs=True, ready_when_answering=True,
)  # fmt: skip
_ABILITIES_BY_MODE: Final = {
    "master-slave": replace(_ROCKETMQ, acknowledgements_name_term=True),
    "dledger": replace(
        _ROCKETMQ, reports_terms=True, one_leader_per_term=True, durable_terms=True, commits_by_majority=True,
        reads_committed=True, keeps_consumer_offsets=True, owes_progress=True, acknowledgements_name_term=True,
    ),
    "controller": replace(_ROCKETMQ, one_leader_per_term=True, durable_terms=True),
}  # fmt: skip
_JAVA_PUSH_S: Final = 63.0
_SUCCESSOR_BY_MODE: Final[Mapping[str, Successor]] = {"dledger": "majority", "controller": "in-sync"}

_TRAITS_BY_WORKLOAD: Final = {
    "application": Traits(from_programs=True),
    "log": Traits(senders_read=True),
    "transactions": Traits(in_transactions=True),
    "pipeline": Traits(in_transactions=True, processes_inputs=True),
    "timers": Traits(is_delayed=True),
    "ordered": Traits(is_ordered=True),
}
_UNHELD: Final = {"c5_mode": "strict", "exactly_once": True, "set_linearizable": True}
"""Demands that only checks of earlier releases enforced. A run that makes one of them cannot be valid."""


def upgraded_meta(value: dict[str, Any]) -> dict[str, Any]:
    """Return the value of a meta event of any release with today's keys. Raises msgspec.ValidationError."""
    value = value | {"unheld": [name for name, demand in _UNHELD.items() if value.get(name) == demand]}
    if isinstance(bounds := value.get("bounds"), dict):  # some recordings have counts that are written as 0.0
        integers = {key: int(bound) for key, bound in bounds.items() if isinstance(bound, float) and bound.is_integer()}
        value["bounds"] = bounds | integers
    if value.get("traits") is None:
        value["traits"] = traits_by_name(str(value.get("workload")))
    return value if "claims" in value else _with_claims(value)


def traits_by_name(workload: str) -> Traits:
    """Return a workload's properties (traits) as releases up to 0.6.0 infer them from its name. An unknown name stands
    for plain sends."""
    return _TRAITS_BY_WORKLOAD.get(workload, Traits())


def _with_claims(value: dict[str, Any]) -> dict[str, Any]:
    """Return the value of an older meta event with the claims and the words that follow from its other keys. Raises
    msgspec.ValidationError."""
    if (declared := value.get("declared", value.get("described"))) is not None:
        value = {"mode": "", **value, "declared": declared}
    else:
        parts = {} if value.get("mode") == "dledger" else {"leader": "master", "follower": "slave", "term": "epoch"}
        value = {"words": {"position": "offset", "acknowledgement": "SEND_OK", **parts}, **value}
    meta = msgspec.convert(value, _OlderMeta)
    group = max(meta.groups.values(), key=lambda group: len(group.nodes), default=_OlderGroup())
    claims = _of_rocketmq(meta, group) if meta.declared is None else _of_system_file(meta, meta.declared, group)
    synced = group.flush == "SYNC_FLUSH"
    claims = replace(claims, replicas=len(group.nodes), copies=group.copies, synced=synced, leader_synced=synced)
    if meta.declared is None and meta.mode not in _ABILITIES_BY_MODE:
        modes = ", ".join(_ABILITIES_BY_MODE)
        guess = f"there is no mode {meta.mode}, so nobody knows which checks it needs; there are {modes}"
        value["why_claims_are_guessed"] = guess
    return value | {"claims": claims.to_json()}


def with_claims_about_service(claims: Claims, client: str) -> Claims:
    """Return the claims with the two about service that releases up to 0.9.0 did not record. `client` describes the
    client library. Those releases do not say whether Java consumers were push consumers, so all count as such."""
    if claims.serves_during_partial_cuts is None:
        is_own_raft = claims.abilities.commits_by_majority and claims.abilities.steady_without_faults
        claims = replace(claims, serves_during_partial_cuts=is_own_raft or None)
    if claims.consumer_delay_s is None and client.startswith("RocketMQ's Java client"):
        claims = replace(claims, consumer_delay_s=_JAVA_PUSH_S)
    return claims


def with_rerouting(claims: Claims, system: str, reason_for_grace: str) -> Claims:
    """Return the claims with the time for rerouting, which releases up to 0.9.0 did not record. They knew it only for
    the quorum queues of RabbitMQ before 3.13, whose longest stall they gave as that time and 20 s."""
    release = re.match(r"RabbitMQ 3\.(\d\d?)\.", system)
    stall = re.search(r"a stall of (\d{1,9}(?:\.\d+)?) s", reason_for_grace)
    if claims.rerouting_s or not release or not stall or int(release[1]) >= 13 or claims.successor != "majority":
        return claims
    return replace(claims, rerouting_s=max(0.0, float(stall[1]) - 20), rerouting_setting="net_ticktime")


def lacks_min_in_sync(claims: Claims) -> bool:
    """Return whether these may be claims of RocketMQ's controllers from a release that did not record `min_in_sync`.
    The oldest also lack `all_in_sync` and `lag_s`."""
    return not claims.by and not claims.min_in_sync and (claims.all_in_sync or not claims.lag_s)


def _of_system_file(meta: _OlderMeta, declared: _Declared, group: _OlderGroup) -> Claims:
    """These recordings do not say whether copies were written."""
    return Claims(
        by=declared.by,
        abilities=Abilities(
            reports_terms=True,
            owes_progress=True,
            reads_committed=declared.reads_committed,
            has_positions=declared.has_positions,
            stores_need_evidence=bool(meta.roles),  # the oldest have neither roles nor that evidence
        ),
        successor=group.elects or "by-hand",
        resends=declared.resends,
        recovery_s=meta.progress.grace_s,
        redelivery_s=declared.redelivery_s,
        storing_roles=declared.storing_roles,
        consuming_removes=declared.consuming_removes,
        to_copy=Remedy(declared.to_copy),
        to_copy_after_promotion=Remedy(declared.to_copy),
        to_sync=Remedy(declared.to_sync),
        to_write=Remedy(declared.to_sync),
        to_acknowledge_late=Remedy.from_table(declared.to_acknowledge_late),
        to_keep_progress=Remedy.from_table(declared.to_keep_progress),
        edits=declared.edits,
        caveats=declared.caveats,
    )


def _of_rocketmq(meta: _OlderMeta, group: _OlderGroup) -> Claims:
    abilities = _ABILITIES_BY_MODE.get(meta.mode, _ABILITIES_BY_MODE["master-slave"])
    to_copy = after_promotion = _to_copy(meta, group)
    if group.promoted != "same":
        because = " because it was promoted with brokerRole=ASYNC_MASTER, which is the plan's promote_as"
        is_asynchronous = group.promoted == "ASYNC_MASTER"
        after_promotion = with_same_role_after_promotion(to_copy, because) if is_asynchronous else None
    to_sync = Remedy({"flushDiskType": "SYNC_FLUSH"}, " because flushDiskType=ASYNC_FLUSH")
    if meta.mode == "dledger" and meta.system.startswith("rocketmq"):
        to_sync = Remedy({}, ": Apache's DLedger syncs in the background, whatever flushDiskType says")
    to_write = Remedy({"transientStorePoolEnable": "false"}, " because transientStorePoolEnable=true")
    is_transient = _is_weakened_by(meta, "transientStorePoolEnable")
    return Claims(
        abilities=replace(abilities, steady_without_faults=meta.system in ("", "python")),
        written=not is_transient,
        successor=_SUCCESSOR_BY_MODE.get(meta.mode, "by-hand"),
        retention_setting="fileReservedTime",
        to_copy=to_copy,
        to_copy_after_promotion=after_promotion,
        to_sync=to_sync,
        to_write=to_write if is_transient else None,
    )


def _is_weakened_by(meta: _OlderMeta, setting: str) -> bool:
    return any(reason.startswith(setting) for reason in meta.weakened)


def _to_copy(meta: _OlderMeta, group: _OlderGroup) -> Remedy | None:
    replicas = len(group.nodes)
    if replicas == 1 or (group.copies >= replicas and not group.unclean):
        return None
    if _is_weakened_by(meta, "WAIT=false"):
        return Remedy({}, " because every message was sent with WAIT=false, which is the client's to change", 1)
    to_wait_for_all = {"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"} if group.partial else {}
    if group.role == "CONTROLLER" and group.unclean:
        because = " because enableElectUncleanMaster=true, and a replica may be appointed that is out of sync"
        if group.partial:
            because = " because allAckInSyncStateSet=false, and enableElectUncleanMaster=true lets any replica lead"
        return Remedy(to_wait_for_all | {"enableElectUncleanMaster": "false"}, because)
    if group.role == "CONTROLLER" and group.partial:
        because = " because allAckInSyncStateSet=false, and a replica may be appointed that lacks the message"
        return Remedy(to_wait_for_all, because)
    if group.role == "CONTROLLER" or group.elects is not None or meta.mode != "master-slave":
        return None
    if group.role != "SYNC_MASTER":
        change = _every_copy(meta, replicas, {"brokerRole": "SYNC_MASTER"})
        return Remedy(change, f" because brokerRole={group.role}", 1)
    if _is_weakened_by(meta, "enableAutoInSyncReplicas"):
        because = " because enableAutoInSyncReplicas=true counts only the slaves that are there"
        return Remedy(_every_copy(meta, replicas, {"enableAutoInSyncReplicas": "false"}), because)
    return Remedy(_every_copy(meta, replicas, {}), f" because inSyncReplicas={group.copies}")


def _every_copy(meta: _OlderMeta, replicas: int, change: dict[str, str]) -> dict[str, str]:
    if meta.system.startswith("rocketmq 4."):
        return change if replicas == 2 else {}
    return {**change, "inSyncReplicas": str(replicas)}
