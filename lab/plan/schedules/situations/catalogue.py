"""The list of the scripted fault scenarios of `lab search`, each with the broker guarantees under which it applies."""

from typing import Final

from lab.plan.schedules.situations import client_steps, election_steps, evidence, lag_steps, recovery_steps
from lab.plan.schedules.situations.declaration import BACKLOG_MESSAGES, COMPACTED_BYTES, LoadNeed, Situation
from lab.plan.schedules.timers import LONGEST_TIMER_S, consumer_timeout_s, follower_timeout_s
from lab.plan.schedules.tolerated_faults import Envelope, Reach


def _why_no_safe_election(envelope: Envelope) -> str:
    """Return why the system does not promise to elect a leader with all messages; empty if it does."""
    if envelope.claims.successor_has_all:
        return ""
    return "the next leader may lack messages" if envelope.fails_over else "the system elects no leader"


def _why_no_votes(envelope: Envelope) -> str:
    """Return "" if the system elects its next leader (`successor`) by majority vote, and else a reason to skip."""
    return "" if envelope.claims.successor == "majority" else "the replicas do not vote"


def _why_no_follower_may_fail(envelope: Envelope) -> str:
    """Return why sends cannot succeed while a follower is down; "" if they can."""
    claims = envelope.claims
    return "" if claims.needed_replicas < claims.replicas else "a send needs every replica"


def _why_too_few_replicas(envelope: Envelope) -> str:
    """Return why a scenario for three or more replicas must be skipped; "" if the system has enough."""
    return "" if envelope.claims.replicas > 2 else "it needs three replicas"


def _why_restarted_cannot_lead(envelope: Envelope) -> str:
    """Return why restarted followers cannot elect a leader while the old one is down; "" if they can."""
    if envelope.claims.start_needs_last_node:
        return "restarted nodes wait for the node that stopped last"
    return "a restarted replica waits for the former leader" if envelope.claims.restarted_need_leader else ""


def _why_not_synced(envelope: Envelope) -> str:
    """Return "" if the leader promises to fsync a message before acknowledging it, and else a reason to skip."""
    return "" if envelope.claims.leader_synced else "acknowledged messages are not synced"


def _why_kill_is_redundant(envelope: Envelope) -> str:
    """Return why killing all nodes needs no test of its own; empty if it needs one."""
    all_may_lose_power = envelope.reach.get("power") is Reach.ANY  # `reach`: the nodes that a fault may safely hit
    return "the power cut of all nodes includes it" if all_may_lose_power else ""


def _why_no_transfer(envelope: Envelope) -> str:
    """Return why a search cannot transfer the leadership; empty if it can."""
    return envelope.left_out.get("transfer", "")  # the faults that the system does not tolerate, with reasons


def _why_no_promotion(envelope: Envelope) -> str:
    """Return why an operator cannot promote a follower on this system; empty if one can."""
    has_manual_failover = envelope.claims.successor == "by-hand"
    has_follower = envelope.claims.replicas > 1
    return "" if has_manual_failover and has_follower else "no operator chooses another leader"


def _why_no_failover(envelope: Envelope) -> str:
    """Return why neither a promotion nor a safe election can replace the leader; empty if one can."""
    can_promote = not _why_no_promotion(envelope)
    return "" if can_promote else _why_no_safe_election(envelope)


def _why_no_leader(envelope: Envelope) -> str:
    """Return why a scenario about leader changes must be skipped; "" if the system has leaders."""
    return "the system has no leader" if envelope.claims.successor == "leaderless" else ""


def _why_no_redelivery(envelope: Envelope) -> str:
    """Return why the settings do not promise redelivery after a consumer's crash; empty if they do."""
    claims = envelope.claims
    # Each `to_…` has the settings that are still missing for that behavior.
    return "a consumer that dies may lose messages" if claims.to_acknowledge_late or claims.to_keep_progress else ""


def _why_no_in_sync_set(envelope: Envelope) -> str:
    """Return "" if a leader keeps a set of in-sync followers by a timer that the system names, and else a reason."""
    return "" if envelope.claims.to_drop_followers_sooner else "the system names no timer for an in-sync set"


def _why_longest_log_wins(envelope: Envelope) -> str:
    """Return "" if any replica of an in-sync set may be elected, and else a reason."""
    return "" if envelope.claims.successor == "in-sync" else "the replicas keep no in-sync set"


def _why_lag_too_long(envelope: Envelope) -> str:
    """Return why no fault outlasts a leader's timer for silent followers; empty if one can."""
    return "" if follower_timeout_s(envelope.claims) else f"a follower may lag for over {LONGEST_TIMER_S} s"


def _why_no_session(envelope: Envelope) -> str:
    """Return why no pause costs a consumer its partitions; empty if one can."""
    if consumer_timeout_s(envelope.claims):
        return ""
    return f"no consumer is known to lose a partition within {LONGEST_TIMER_S} s"


SITUATIONS: Final = (
    Situation(
        id="smallest-quorum",
        title="only the smallest quorum has a message, and its leader returns last",
        exposes="votes that ignore the log; truncation to an old commit position",
        conditions=(_why_no_safe_election, _why_too_few_replicas, _why_no_follower_may_fail),
        steps=election_steps.smallest_quorum,
        has_occurred=evidence.smallest_quorum,
        needs=frozenset({LoadNeed.SMALL_MESSAGES}),
        drops_followers=True,
    ),
    Situation(
        id="longer-old-tail",
        title="an old leader with a long tail meets a replica with a few entries of a newer term",
        exposes="votes or truncations that compare the lengths of logs, and not their terms",
        conditions=(_why_no_safe_election, _why_too_few_replicas, _why_no_follower_may_fail),
        steps=election_steps.longer_old_tail,
        has_occurred=evidence.longer_old_tail,
        needs=frozenset({LoadNeed.MANY_PRODUCERS}),
    ),
    Situation(
        id="successor-lags",
        title="the elected replica is in sync, but behind another one",
        exposes="reads of messages that not every replica in sync has; a follower that is ahead of its leader",
        conditions=(_why_no_safe_election, _why_too_few_replicas, _why_longest_log_wins),
        steps=election_steps.successor_lags,
        has_occurred=evidence.successor_lags,
    ),
    Situation(
        id="followers-dropped",
        title="the leader drops all followers from its in-sync set, and then crashes",
        exposes="commits below the minimum of replicas; the election of a dropped replica",
        conditions=(_why_no_safe_election, _why_no_in_sync_set, _why_lag_too_long),
        steps=election_steps.followers_dropped,
        has_occurred=evidence.followers_dropped,
        drops_followers=True,
    ),
    Situation(
        id="followers-lose-power",
        title="the followers lose power within an fsync, and go on without their leader",
        exposes="followers that confirm before they sync",
        conditions=(_why_no_safe_election, _why_not_synced, _why_restarted_cannot_lead, _why_no_follower_may_fail),
        steps=recovery_steps.followers_lose_power,
        has_occurred=evidence.followers_lose_power,
    ),
    Situation(
        id="all-lose-power",
        title="all nodes lose power within an fsync",
        exposes="a missing or late fsync; a log that is compacted before the store is synced",
        conditions=(_why_not_synced,),
        steps=recovery_steps.all_lose_power,
        has_occurred=evidence.all_lose_power,
        needs=frozenset({LoadNeed.LARGE_MESSAGES}),
        optional_needs=frozenset({LoadNeed.LARGE_MESSAGES}),
    ),
    Situation(
        id="all-killed",
        title="all nodes are killed at once",
        exposes="messages that are only in memory",
        conditions=(_why_kill_is_redundant,),
        steps=recovery_steps.all_killed,
        has_occurred=evidence.all_killed,
    ),
    Situation(
        id="retry-across-leaders",
        title="an acknowledgement is lost, and the retry reaches a new or restarted leader",
        exposes="message ids or sequence numbers that only the leader remembers",
        conditions=(_why_no_leader,),
        steps=client_steps.retry_across_leaders,
        has_occurred=evidence.retry_across_leaders,
        needs=frozenset({LoadNeed.RETRIES}),
    ),
    Situation(
        id="consumers-hold-messages",
        title="the leader changes or restarts while consumers hold messages",
        exposes="deliveries that count as acknowledged; lost progress of a group",
        conditions=(_why_no_leader, _why_no_redelivery),
        steps=client_steps.consumers_hold_messages,
        has_occurred=evidence.consumers_hold_messages,
        needs=frozenset({LoadNeed.CONSUMERS}),
    ),
    Situation(
        id="consumer-paused",
        title="a paused consumer wakes after its session has ended",
        exposes="partitions that are not assigned anew; commits of a former member",
        conditions=(_why_no_redelivery, _why_no_session),
        steps=client_steps.consumer_paused,
        has_occurred=evidence.consumer_paused,
        needs=frozenset({LoadNeed.CONSUMERS}),
    ),
    Situation(
        id="stale-returns-first",
        title="a stale replica returns first",
        exposes="unclean elections",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail),
        steps=election_steps.stale_returns_first,
        has_occurred=evidence.stale_returns_first,
    ),
    Situation(
        id="candidate-catches-up",
        title="a follower stands for election while it catches up",
        exposes="a replica that counts as in sync, or is elected, before it has all messages",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail),
        steps=election_steps.candidate_catches_up,
        has_occurred=evidence.candidate_catches_up,
    ),
    Situation(
        id="voters-restart",
        title="the voters crash right after an election, and then meet the old leader",
        exposes="terms and votes that are not stored",
        conditions=(_why_no_safe_election, _why_no_votes, _why_no_follower_may_fail),
        steps=election_steps.voters_restart,
        has_occurred=evidence.voters_restart,
    ),
    Situation(
        id="successor-crashes",
        title="a new leader crashes right after its election, and the old one returns first",
        exposes="truncation across several epochs; a takeover that is left half done",
        conditions=(_why_no_safe_election, _why_no_in_sync_set),
        steps=election_steps.successor_crashes,
        has_occurred=evidence.successor_crashes,
    ),
    Situation(
        id="leader-paused",
        title="a paused leader wakes after its successor has acknowledged",
        exposes="leases; acknowledgements and reads of an old term",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail),
        steps=election_steps.leader_paused,
        has_occurred=evidence.leader_paused,
        drops_followers=True,
    ),
    Situation(
        id="backlog-at-crash",
        title=f"the leader crashes with a backlog of {BACKLOG_MESSAGES} messages",
        exposes="stored progress that is ahead of a group; reads of older files",
        conditions=(_why_no_leader, _why_no_redelivery),
        steps=client_steps.backlog_at_crash,
        has_occurred=evidence.backlog_at_crash,
        needs=frozenset({LoadNeed.CONSUMERS, LoadNeed.PRODUCER_HOST}),
    ),
    Situation(
        id="pending-at-crash",
        title="a delayed or half-committed message is pending when all nodes crash",
        exposes="timers and transactions that a start does not resume",
        conditions=(),
        steps=recovery_steps.pending_at_crash,
        has_occurred=evidence.pending_at_crash,
        needs=frozenset({LoadNeed.WAITING_MESSAGES}),
    ),
    Situation(
        id="clean-restart",
        title="each broker is shut down and started in turn",
        exposes="state that a shutdown does not store; the shorter recovery after a clean stop",
        conditions=(),
        steps=recovery_steps.clean_restart,
        has_occurred=evidence.clean_restart,
    ),
    Situation(
        id="files-expire",
        title="retention deletes the oldest messages beside readers, and then all nodes crash",
        exposes="reads of deleted files; the recovery of a log that lacks its beginning",
        conditions=(),
        steps=recovery_steps.all_killed,
        has_occurred=evidence.files_expire,
        needs=frozenset({LoadNeed.RETENTION}),
    ),
    Situation(
        id="leader-cut-off",
        title="a successor acknowledges while the old leader is cut off",
        exposes="commits without a quorum; conflicting entries that are kept",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail),
        steps=election_steps.leader_cut_off,
        has_occurred=evidence.leader_cut_off,
        drops_followers=True,
        ends_run=True,
    ),
    Situation(
        id="caught-up-replica-leads",
        title=f"a replica leads after it has caught up on {COMPACTED_BYTES // 10**6} MB, usually by a snapshot",
        exposes="gaps in a snapshot or a catch-up",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail, _why_no_transfer),
        steps=recovery_steps.caught_up_replica_leads,
        has_occurred=evidence.caught_up_replica_leads,
        needs=frozenset({LoadNeed.LARGE_MESSAGES}),
        ends_run=True,
    ),
    Situation(
        id="leader-loses-disk",
        title="the leader loses its disk, and a successor acknowledges",
        exposes="fewer copies than promised; an incomplete copy for an empty node",
        conditions=(_why_no_safe_election, _why_no_follower_may_fail),
        steps=recovery_steps.leader_loses_disk,
        has_occurred=evidence.leader_loses_disk,
        ends_run=True,
    ),
    Situation(
        id="partition-after-member-change",
        title="a partition follows a change of members",
        exposes="a quorum of the former members; a new member that lacks messages",
        conditions=(_why_no_safe_election,),
        steps=election_steps.partition_after_member_change,
        has_occurred=evidence.partition_after_member_change,
        ends_run=True,
    ),
    Situation(
        id="promotion-during-lag",
        title="a follower is promoted while it lags",
        exposes="asynchronous replication",
        conditions=(_why_no_promotion,),
        steps=lag_steps.promotion_during_lag,
        has_occurred=evidence.promotion_during_lag,
        ends_run=True,
    ),
    Situation(
        id="pending-at-failover",
        title="a delayed or half-committed message is pending at a failover after a lag",
        exposes="progress that is copied apart from the log",
        conditions=(_why_no_failover,),
        steps=lag_steps.pending_at_failover,
        has_occurred=evidence.pending_at_failover,
        needs=frozenset({LoadNeed.WAITING_MESSAGES}),
        ends_run=True,
    ),
    Situation(
        id="rejected-at-failover",
        title="a message that a consumer has rejected awaits its redelivery at a failover after a lag",
        exposes="retries that only the leader knows of",
        conditions=(_why_no_failover, _why_no_redelivery),
        steps=lag_steps.rejected_at_failover,
        has_occurred=evidence.rejected_at_failover,
        needs=frozenset({LoadNeed.REJECTIONS}),
        ends_run=True,
    ),
)
"""In the order in which a run plays them."""
BY_ID: Final = {situation.id: situation for situation in SITUATIONS}
