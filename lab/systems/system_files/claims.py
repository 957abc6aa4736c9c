"""Converts the guarantees that a broker's Python adapter (system file) states into the `Claims` that judge a run.

The lab has verified none of them.
"""

from collections.abc import Mapping
from typing import Final, cast

import msgspec
from msgspec.structs import replace

from checkers.declarations.claims import Abilities, Claims, ConsumerTimer, Limit, Remedy, Successor
from checkers.declarations.loss_bounds import Outlook
from checkers.text.formatting import many
from lab.plan.plan import Plan
from lab.plan.topology import majority
from lab.systems.system_files.api import Promise
lazy from lab.systems.system_files.system_file import SystemFile

RECONNECT_S: Final = 3.0  # after an election, for clients to find the new leader


def stall_s(file: SystemFile, promise: Promise) -> float | None:
    """Return the longest time without service that the system's timers explain; None if the file does not say."""
    return file.election_s if promise.stall_s is None else promise.stall_s


def claims_of(
    file: SystemFile,
    plan: Plan,
    refused: Mapping[str, str],
    *,
    replicas: int | None = None,
    has_leaders: bool | None = None,
) -> Claims:
    """Return what the file claims with the plan's settings. Raises PlanError.

    ``refused`` has the kinds of faults that cannot work on the system, each with the reason. Once the cluster runs,
    ``replicas`` and ``has_leaders`` are what its nodes have shown.
    """
    promise = file.promise(plan)
    announced = promise.replicas or plan.cluster.replicas
    replicas = replicas or announced
    has_leaders = file.has_leaders if has_leaders is None else has_leaders
    successor = _successor(file, promise, replicas) if has_leaders else "leaderless"
    return replace(
        promised_claims(promise, plan, replicas, successor, consumes=plan.load.consumes),
        by=file.name,
        abilities=Abilities(
            reports_terms=True,
            one_leader_per_term=has_leaders,
            reads_committed=promise.reads_committed,
            keeps_consumer_offsets=bool(promise.keeps_progress),
            owes_progress=True,
            has_positions=file.has_positions,
            stores_need_evidence=True,
        ),
        resends=file.resends if promise.resends is None else promise.resends,
        election_s=0.0 if file.election_s is None else promise.election_s or file.election_s,
        recovery_s=(stall_s(file, promise) or 0.0) + RECONNECT_S + plan.load.operation_timeout.s,
        consumers_can_reject=consumers_can_reject(file, plan),
        storing_roles=[role.name for role in file.roles if role.stores],
        untried_faults={**_texts(promise.untried_faults), **refused},
        caveats=_caveats(file, plan, announced, replicas),
    )


def promised_claims(promise: Promise, plan: Plan, replicas: int, successor: Successor, *, consumes: bool) -> Claims:
    """Return the claims that follow from a promise alone, for a load that ``consumes`` or not."""
    to_copy = _remedy(promise.to_copy)
    to_sync = _remedy(promise.to_sync)
    return Claims(
        replicas=replicas,
        copies=1 if promise.to_copy_despite_lag else promise.copies,
        min_in_sync=promise.copies if promise.to_copy_despite_lag else 0,
        all_in_sync=successor == "in-sync" and (promise.all_in_sync or promise.copies > 1),
        written=promise.written or promise.synced,
        synced=promise.synced,
        leader_synced=promise.synced,
        ephemeral=plan.cluster.has_ephemeral_stores,
        successor=successor,
        resends=bool(promise.resends),
        restarted_need_leader=promise.restarted_need_leader,
        leads_after_restart=promise.leads_after_restart,
        spreads_leaders=promise.spreads_leaders or plan.load.queues > 1,
        serves_during_partial_cuts=promise.serves_during_partial_cuts or None,
        may_split=promise.may_split,
        followers_restart_empty=promise.followers_restart_empty,
        transactions="atomic" if promise.atomic else "not-atomic",
        to_be_atomic=_remedy(promise.to_be_atomic if plan.load.traits.in_transactions else {}),
        replication_port=promise.replication_port,
        lag_s=promise.lag_s,
        rerouting_s=promise.rerouting_s,
        rerouting_setting=str(promise.rerouting_setting),
        start_needs_last_node=bool(promise.start_needs_last_node),
        vendor_advice=_texts(promise.vendor_advice),
        redelivery_s=promise.redelivery_s if consumes else None,
        consumer_timer=_consumer_timer(promise),
        consuming_removes=promise.consuming_removes and consumes,
        pops_singly=bool(promise.pops_singly) and consumes,
        limits=_limits(promise, plan.load.message_bytes),
        idle_limit=Limit(idle.setting, age_s=idle.age_s) if (idle := promise.idle_limit) else None,
        to_copy=to_copy,
        to_copy_after_promotion=to_copy,
        to_copy_despite_lag=_remedy(promise.to_copy_despite_lag),
        to_sync=to_sync,
        to_write=_remedy(promise.to_write) or to_sync,
        to_acknowledge_late=_remedy(promise.to_acknowledge_late if consumes else {}),
        to_keep_progress=_remedy(promise.to_keep_progress if consumes else {}),
        to_retry_safely=_remedy(promise.to_retry_safely),
        to_confirm_progress=_remedy(promise.to_confirm_progress),
        to_redeliver_sooner=_remedy(promise.to_redeliver_sooner),
        to_drop_followers_sooner=_remedy(promise.to_drop_followers_sooner),
        assigns_partitions=bool(promise.assigns_partitions),
        to_stop_eviction=_remedy(promise.to_stop_eviction),
        operated_faults=_texts(promise.operated_faults),
        repairs=list(promise.repairs),
        groups_expire=bool(promise.groups_expire),
    )


def consumers_can_reject(file: SystemFile, plan: Plan) -> bool:
    """See `Claims.consumers_can_reject`."""
    return plan.load.consumes and bool(file.promise(plan).can_reject)


def _consumer_timer(promise: Promise) -> ConsumerTimer | None:
    if promise.redelivery_s is None:
        return None
    return ConsumerTimer(promise.redelivery_s, str(promise.redelivery_setting))


def _successor(file: SystemFile, promise: Promise, replicas: int) -> Successor:
    if file.election_s is None:
        return "by-hand" if file.has("promote") else "never"
    return elected_successor(promise, replicas)


def elected_successor(promise: Promise, replicas: int) -> Successor:
    """Return who leads next in a system that elects its leaders."""
    return cast(Successor, promise.successor or ("majority" if promise.copies >= majority(replicas) else "any"))


def _limits(promise: Promise, message_bytes: int) -> list[Limit]:
    """Return the file's limits, with each size turned into the number of the load's messages that fit."""
    return [
        Limit(one.setting, one.messages if one.size is None else one.size // (message_bytes + one.overhead), one.age_s)
        for one in promise.limits
    ]


def _caveats(file: SystemFile, plan: Plan, announced: int, replicas: int) -> list[str]:
    """Return a warning if the faults of a search were chosen for another number of replicas than there are."""
    if not plan.nemesis.adaptive or announced == replicas:
        return []
    chosen = f"The faults were chosen for {many(announced, 'replica')}, but status() names {replicas}"
    return [f"{chosen}. Let promise() in {file.name} say replicas={replicas}."]


def _texts(table: Mapping[str, object]) -> dict[str, str]:
    return {key: str(value) for key, value in table.items()}


def _remedy(advice: Remedy | Mapping[str, object]) -> Remedy:
    """Return the advice of a promise with texts as its values, as a history needs them."""
    return Remedy.from_table(advice.to_table() if isinstance(advice, Remedy) else advice)


def claims_of_promise(promise: Promise, plan: Plan, outlook: Outlook) -> Claims:
    """Return the claims that follow from the promise of a shipped system, for a load with consumers."""
    replicas = promise.replicas or plan.cluster.replicas
    claims = promised_claims(promise, plan, replicas, elected_successor(promise, replicas), consumes=True)
    return msgspec.structs.replace(claims, outlook=outlook)
