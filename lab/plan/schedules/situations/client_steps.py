"""Builds the fault sequences of those `lab search` scenarios in which consumers fail or producers must retry."""

from typing import Final

from lab.plan.fault_tables import FaultStep
from lab.plan.schedules.situations.declaration import (
    BACKLOG_MESSAGES,
    InitialGroup,
    rate_without_consumer_hosts,
)
from lab.plan.schedules.situations.step_parts import (
    BACKLOG_BUILD_UP_S,
    DOWNTIME_S,
    LAST_STEP_ID,
    MAX_LOG_FILL_TIME_S,
    PROGRESS_STORED_S,
    failover_timeout,
    fault_step,
    kill_of,
    nested,
)
from lab.plan.schedules.timers import consumer_timeout_s

SHORT_GAP_S: Final = 0.3
UNANSWERED_SENDS_S: Final = 0.5  # until some sends are stored whose answers were dropped
DROP_ANSWERS_TO_CLIENTS: Final = "partition:one-way-in:clients"


def consumer_paused(group: InitialGroup) -> list[FaultStep]:
    """Return a step that freezes a consumer until another one works on its partitions."""
    pause_s = max(consumer_timeout_s(group.claims), DOWNTIME_S)
    return [fault_step(LAST_STEP_ID, "pause:busy-consumer", lasting_s=pause_s, await_service=failover_timeout(group))]


def backlog_at_crash(group: InitialGroup) -> list[FaultStep]:
    """Kill all consumers, crash the leader once a backlog has grown, and start the consumers after its return."""
    rate = rate_without_consumer_hosts(group.load) or group.load.rate
    growth_s = min(MAX_LOG_FILL_TIME_S, max(PROGRESS_STORED_S, 1.4 * BACKLOG_MESSAGES / rate))
    kill_consumers = fault_step(LAST_STEP_ID, "kill:consumers", at_s=BACKLOG_BUILD_UP_S)
    kill_leader = fault_step("leader", kill_of(group.leader), at_s=growth_s, lasting_s=DOWNTIME_S)
    return nested(outer=kill_consumers, inner=kill_leader)


def consumers_hold_messages(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that kill a consumer with unhandled messages, and then all brokers before they redeliver.

    Any broker may keep the consumers' state, so the steps do not depend on the replica `group`.
    """
    kill_consumer = fault_step(LAST_STEP_ID, "kill:busy-consumer", at_s=BACKLOG_BUILD_UP_S)  # begins first, ends last
    # This `at_s` counts from the consumer's kill.
    kill_brokers = fault_step("brokers", "kill:all", at_s=SHORT_GAP_S, lasting_s=DOWNTIME_S)
    return nested(outer=kill_consumer, inner=kill_brokers)


def retry_across_leaders(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that make clients retry already stored sends at a new or restarted leader.

    While the answers to clients are dropped, the leadership is transferred if possible, or else the leader is killed.
    """
    if group.followers and group.can_transfer_leadership:
        return _retry_across_transfer(group)
    kill_leader = fault_step("leader", kill_of(group.leader), at_s=UNANSWERED_SENDS_S, lasting_s=DOWNTIME_S)
    # The dropping begins `UNANSWERED_SENDS_S` before the kill, and ends last, after the leader's restart.
    return nested(outer=fault_step(LAST_STEP_ID, DROP_ANSWERS_TO_CLIENTS), inner=kill_leader)


def _retry_across_transfer(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that make clients retry already stored sends at a new leader.

    1. Drop the answers to clients.
    2. `UNANSWERED_SENDS_S` later, transfer the leadership, and then stop dropping.
    3. `SHORT_GAP_S` later, kill the old leader, since some clients retry only when their connection breaks.
    """
    drop_answers = fault_step("answers", DROP_ANSWERS_TO_CLIENTS)
    transfer = fault_step("transfer", f"transfer:{group.followers[0]}", at_s=UNANSWERED_SENDS_S)
    kill_old_leader = fault_step(
        LAST_STEP_ID,
        kill_of(group.leader),
        after_start_of=transfer.id,
        at_s=SHORT_GAP_S,
        lasting_s=DOWNTIME_S,
        healed_after=(drop_answers.id,),
    )
    return [*nested(outer=drop_answers, inner=transfer), kill_old_leader]
