"""Builds the faults of those `lab search` scenarios that test crash recovery, such as a power cut of all nodes.

Afterwards the replicas must recover their stores, or copy them from the leader.
"""

import math
from typing import Final

from msgspec.structs import replace

from lab.plan.fault_tables import SENDS, FaultStep
from lab.plan.plan import Load
from lab.plan.schedules.recorded_schedule import rounded_duration
from lab.plan.schedules.situations.declaration import (
    COMPACTED_BYTES,
    InitialGroup,
)
from lab.plan.schedules.situations.step_parts import (
    DOWNTIME_S,
    LAST_STEP_ID,
    MAX_LOG_FILL_TIME_S,
    PROGRESS_STORED_S,
    failover_timeout,
    fault_step,
    kill_of,
    power_cut_in_fsync,
    step_until_sends_succeed,
    then_transfer_to,
)
from lab.plan.schedules.timers import topics_copied_s

IN_SYNC_REJOIN_S: Final = 6.0  # until a follower that has caught up counts as in sync again


def followers_lose_power(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that test whether followers confirm messages before these are on disk.

    1. Cut the power of all followers during an fsync, and then kill the leader.
    2. Restart the followers.
    3. Restart the leader last (`LAST_STEP_ID`), once sends succeed without it.
    """
    power_cut = fault_step("power", power_cut_in_fsync(*group.followers), lasting_s=2 * DOWNTIME_S)
    kill_leader = step_until_sends_succeed(
        group, LAST_STEP_ID, kill_of(group.leader), after_start_of=power_cut.id, healed_after=(power_cut.id,)
    )
    return [power_cut, kill_leader]


def all_lose_power(group: InitialGroup) -> list[FaultStep]:
    """Cut the power of all replicas while their fsyncs wait."""
    return [fault_step(LAST_STEP_ID, power_cut_in_fsync(group.leader, *group.followers), lasting_s=DOWNTIME_S)]


def all_killed(group: InitialGroup) -> list[FaultStep]:
    """Kill all replicas at once."""
    return [fault_step(LAST_STEP_ID, kill_of(group.leader, *group.followers), lasting_s=DOWNTIME_S)]


def pending_at_crash(group: InitialGroup) -> list[FaultStep]:
    """Kill all replicas once they hold waiting messages, and have stored how far they have released others."""
    return [replace(step, at=rounded_duration(PROGRESS_STORED_S)) for step in all_killed(group)]


def clean_restart(group: InitialGroup) -> list[FaultStep]:
    """Restart the brokers one after the other, as an operator would."""
    return [fault_step(LAST_STEP_ID, "roll:brokers")]


def caught_up_replica_leads(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that make a follower catch up from a compacted log, and then make it the leader.

    The follower stays down until enough `sends` for a compaction are acknowledged, at most for `timeout_s`.
    """
    follower = group.followers[0]
    sends = sends_until_compaction(group.load)
    timeout_s = failover_timeout(group).s + 2 * sends / group.load.rate  # allows for an outage and half the rate
    kill_follower = fault_step("away", kill_of(follower), until=SENDS, sends=sends, lasting_s=timeout_s)
    return then_transfer_to(group, node=follower, fault=kill_follower)


def leader_loses_disk(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that destroy the leader's store, and later make that node the leader again.

    If only an in-sync follower can take over, the destruction first waits for followers to rejoin the in-sync set after
    earlier faults (`IN_SYNC_REJOIN_S`), and for sends to succeed (`await_service`). If followers copy the topics by a
    timer, the transfer waits for that: a leader without topics serves nothing, so no check could judge its log.
    """
    destruction = _destruction_of_leader(group)
    has_in_sync_set = group.claims.successor == "in-sync"
    if has_in_sync_set:
        timeout = failover_timeout(group)
        destruction = replace(destruction, at=rounded_duration(IN_SYNC_REJOIN_S), await_service=timeout)
    return then_transfer_to(group, node=group.leader, fault=destruction, after_s=topics_copied_s(group.claims))


def _destruction_of_leader(group: InitialGroup) -> FaultStep:
    """Return a step that stops the leader's replication (`window=replication`) and then destroys its store.

    The empty node rejoins when sends succeed again, or after `timeout_s`. Any sooner, it might vote for a stale
    replica.
    """
    timeout_s = 2 * failover_timeout(group).s
    return fault_step("away", f"destroy:{group.leader},rejoin=yes,window=replication", until=SENDS, lasting_s=timeout_s)


def sends_until_compaction(load: Load) -> int:
    """Return how many sends usually make a broker compact its log, capped so that they fit into a limited time."""
    return min(math.ceil(COMPACTED_BYTES / load.message_bytes), MAX_LOG_FILL_TIME_S * load.rate)
