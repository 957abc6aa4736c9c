"""Builds the faults of those `lab search` scenarios in which a follower takes over after replication has stopped."""

from typing import Final

from lab.plan.fault_tables import ELECTION, FaultStep
from lab.plan.schedules.situations.declaration import (
    InitialGroup,
)
from lab.plan.schedules.situations.step_parts import (
    BACKLOG_BUILD_UP_S,
    DOWNTIME_S,
    LAST_STEP_ID,
    REPLICATION_STALL_S,
    cut_between,
    failover_timeout,
    fault_step,
    kill_of,
    nested,
)

DELAYED_DELIVERY_S: Final = 12.0  # until a broker has released the messages that waited when a lag began


def promotion_during_lag(group: InitialGroup) -> list[FaultStep]:
    """Stop the replication for longer than a client waits, kill the leader, and promote a follower."""
    stop_replication = cut_between(group.leader, group.followers)
    return lagging_failover_steps(
        group, stop_replication, kill_after_s=REPLICATION_STALL_S + group.load.operation_timeout.s
    )


def pending_at_failover(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that stop replication and kill the leader while it holds delayed messages.

    In some systems, followers periodically copy a record of which delayed messages were delivered (`periodic_copy`).
    There only the log's port is blocked, so that the record gets ahead of a follower's log.
    """
    periodic_copy = group.claims.periodic_copy
    if periodic_copy is None:
        return lagging_failover_steps(group, cut_between(group.leader, group.followers), kill_after_s=DOWNTIME_S)
    # Long enough for the delivery and one copy, unless the followers would fall out of sync.
    lag_s = _lag_within_sync(group, wanted_s=periodic_copy.period_s + DELAYED_DELIVERY_S)
    return lagging_failover_steps(group, f"block:brokers,port={periodic_copy.log_port}", kill_after_s=lag_s)


def _lag_within_sync(group: InitialGroup, wanted_s: float) -> float:
    """Return the wanted replication lag, shortened so that the followers stay in sync and can be elected."""
    out_of_sync_after_s = group.claims.lag_s
    if group.claims.fails_over and out_of_sync_after_s:
        return min(wanted_s, out_of_sync_after_s / 2)
    return wanted_s


def rejected_at_failover(group: InitialGroup) -> list[FaultStep]:
    """Stop the replication while consumers reject messages, and fail over before the leader has redelivered those."""
    return lagging_failover_steps(group, cut_between(group.leader, group.followers), kill_after_s=REPLICATION_STALL_S)


def lagging_failover_steps(group: InitialGroup, stop_replication: str, kill_after_s: float) -> list[FaultStep]:
    """Return fault steps that stop replication, kill the leader `kill_after_s` later, and let a follower take over.

    `stop_replication` is the text of a fault, such as a partition. It is healed last (`LAST_STEP_ID`), since the dead
    leader's kernel would still deliver what the process had sent.
    """
    has_automatic_failover = group.envelope.fails_over
    if not has_automatic_failover:
        return _manual_failover_steps(group, stop_replication, kill_after_s)
    stop_step = fault_step(LAST_STEP_ID, stop_replication, at_s=BACKLOG_BUILD_UP_S)
    timeout_s = failover_timeout(group).s
    # The leader stays down until the election, at most for `timeout_s`.
    kill_leader = fault_step("leader", kill_of(group.leader), at_s=kill_after_s, until=ELECTION, lasting_s=timeout_s)
    return nested(outer=stop_step, inner=kill_leader)


def _manual_failover_steps(group: InitialGroup, stop_replication: str, kill_after_s: float) -> list[FaultStep]:
    """Return the fault steps of a manual failover to a lagging follower.

    1. Inject `stop_replication`, a fault such as a partition.
    2. `kill_after_s` later, kill the leader.
    3. `DOWNTIME_S` later, promote a follower.
    4. Heal the replication, and restart the old leader last (hence `LAST_STEP_ID`).
    """
    lag = fault_step("lag", stop_replication, at_s=BACKLOG_BUILD_UP_S, healed_after=("promotion",))
    kill_leader = fault_step(
        LAST_STEP_ID,
        kill_of(group.leader),
        after_start_of=lag.id,
        at_s=kill_after_s,
        healed_after=(lag.id, "promotion"),
    )
    promotion = fault_step("promotion", f"promote:{group.followers[0]}", after_start_of=kill_leader.id, at_s=DOWNTIME_S)
    return [lag, kill_leader, promotion]
