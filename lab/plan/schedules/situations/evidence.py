"""Decides from a run's history whether each scripted fault scenario of `lab search` really occurred in a replica group.

The tests read the faults whose effect was observed, the nodes' responses and the clients' operations, and never the
plan's intent. So a script that went wrong does not count, and random faults that brought the scenario about do.
"""

from itertools import product
from typing import Final

from checkers.facts.faults.fault_effects import SILENCES, Effect
from lab.plan.duration import NS_PER_S
from lab.plan.schedules.situations.declaration import BACKLOG_MESSAGES, COMPACTED_BYTES
from lab.plan.schedules.situations.timeline import ProvenFault, Span, Timeline

MAX_IMMEDIATE_GAP_NS: Final = 2 * NS_PER_S
"""Two events that are at most this far apart follow each other at once."""
_UNREACHABLE_EFFECTS: Final = (*SILENCES, Effect.CUTS_NETWORK)


def leader_cut_off(timeline: Timeline) -> bool:
    """Return whether a partition caused a failover while the old leader kept running."""
    failovers = _failovers(timeline, Effect.CUTS_NETWORK)  # only those in which the new leader acknowledged sends
    return any(old_leader not in timeline.down_at(partition.end) for partition, old_leader in failovers)


def leader_paused(timeline: Timeline) -> bool:
    """Return whether a failover happened while the old leader's process was frozen."""
    return bool(_failovers(timeline, Effect.FREEZES_PROCESS))


def leader_loses_disk(timeline: Timeline) -> bool:
    """Return whether a failover happened while the old leader was down and had lost its store."""
    return bool(_failovers(timeline, Effect.LOSES_STORE))


def smallest_quorum(timeline: Timeline) -> bool:
    """Return whether the scenario "smallest quorum" occurred.

    In it, a leader acknowledges sends while it is cut off from a follower, and then crashes and is replaced.
    """
    failovers = _failovers(timeline, Effect.ENDS_PROCESS)
    return any(_had_stale_follower(timeline, leader, crash) for crash, leader in failovers)


def _had_stale_follower(timeline: Timeline, leader: str, crash: ProvenFault) -> bool:
    """Return whether the leader was cut off from a follower until its crash, and acknowledged sends meanwhile."""
    partitions = [
        fault
        for fault in timeline.faults_with(Effect.CUTS_NETWORK)
        if _cuts_leader_from_replica(timeline, fault, leader)
    ]
    return any(_has_missed_sends(timeline, partition, crash) for partition in partitions)


def followers_dropped(timeline: Timeline) -> bool:
    """Return whether a leader crashed after it had been unable to replicate sends, and was seen alone in sync."""
    for crash, leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        for fault in _network_faults_of(timeline, leader, time=crash.begin):
            lag = Span(fault.active, crash.begin)
            was_alone = any(lag.begin <= time <= lag.end for time in timeline.lone_leader_times)
            if was_alone and _has_sends_in(timeline, lag):
                return True
    return False


def successor_crashes(timeline: Timeline) -> bool:
    """Return whether a node crashed right after its election, while the leader before it was still away."""
    for first, old_leader in timeline.faults_of_leader(*_UNREACHABLE_EFFECTS):
        for second in timeline.faults_with(Effect.ENDS_PROCESS):
            hits_successor = len(second.targets) == 1 and (
                second.awaited_election or timeline.leader_at(second.begin) in second.targets
            )
            is_meanwhile = second is not first and first.is_active_at(second.active)
            if hits_successor and is_meanwhile and _follows_election(timeline, second, old_leader):
                return True
    return False


def longer_old_tail(timeline: Timeline) -> bool:
    """Return whether a leader that was cut off returned with the longest log, while its successor was down after it had
    acknowledged sends."""
    for partition, old_leader in _failovers(timeline, Effect.CUTS_NETWORK):
        for crash, successor in timeline.faults_of_leader(Effect.ENDS_PROCESS):
            is_in_order = partition.is_active_at(crash.begin) and partition.end < crash.end
            if is_in_order and successor != old_leader and _has_longest_log(timeline, old_leader, partition, crash):
                return True
    return False


def _has_longest_log(timeline: Timeline, old_leader: str, partition: ProvenFault, crash: ProvenFault) -> bool:
    """Return whether the old leader's log was longer than those of the remaining replicas when its successor crashed.
    If the nodes report no ends, more sends must have stayed without an answer than were acknowledged meanwhile."""
    ends = timeline.log_ends_at(crash.active)
    if old_leader not in ends:
        unanswered = sum(partition.active <= send.begin <= crash.begin for send in timeline.unanswered)
        return unanswered > timeline.acknowledged_in(partition.active, crash.active)
    return all(ends.get(node, 0) < ends[old_leader] for node in timeline.replicas - {old_leader} - crash.targets)


def successor_lags(timeline: Timeline) -> bool:
    """Return whether a follower took over while it was cut off from a leader that could still replicate sends to
    another one."""
    for partition in timeline.faults_with(Effect.CUTS_NETWORK):
        leader = timeline.leader_at(partition.begin)
        cut_off = {node for node in timeline.replicas if (leader, node) in partition.cut}
        ahead = timeline.replicas - cut_off - {leader} - timeline.down_at(partition.active)
        for takeover in timeline.takeovers_in(partition.active, partition.end)[:1]:
            if ahead and takeover.node in cut_off and _has_sends_in(timeline, Span(partition.active, takeover.time)):
                return True
    return False


def candidate_catches_up(timeline: Timeline) -> bool:
    """Return whether the leader crashed during a fault that had met a follower while it was catching up, and that
    follower then took over or was the only running replica."""
    for crash, _leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        unfinished = {fault.catching_up for fault in timeline.faults if fault.is_active_at(crash.active)}
        successors = {takeover.node for takeover in timeline.takeovers_in(crash.begin, crash.end)[:1]}
        running = timeline.replicas - timeline.down_at(crash.active)
        if successors & unfinished or (running and running <= unfinished):
            return True
    return False


def consumer_paused(timeline: Timeline) -> bool:
    """Return whether a client host was frozen beyond a consumer's session, and the group then got messages."""
    for pause in timeline.faults_with(Effect.FREEZES_PROCESS):
        outlasts_session = pause.targets <= timeline.clients and 0 < timeline.session_ns <= pause.end - pause.active
        if outlasts_session and any(pause.active < held.begin < pause.end for held in timeline.held):
            return True
    return False


def stale_returns_first(timeline: Timeline) -> bool:
    """Return whether a follower missed acknowledged sends until the leader crashed, and came back while all up-to-date
    replicas were down."""
    for crash, leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        for absence in timeline.faults_with(*_UNREACHABLE_EFFECTS):
            if _followers_return_alone(timeline, absence, leader) and _has_missed_sends(timeline, absence, crash):
                return True
    return False


def _followers_return_alone(timeline: Timeline, absence: ProvenFault, leader: str) -> bool:
    """Return whether the followers that a fault kept away were the only running replicas just after its end."""
    returned_followers = timeline.taken_away(absence) - {leader}  # unreachable during the fault, back at its end
    a_moment_later = absence.end + MAX_IMMEDIATE_GAP_NS // 2
    running = timeline.replicas - timeline.down_at(a_moment_later)
    return bool(running) and running.issubset(returned_followers)


def followers_lose_power(timeline: Timeline) -> bool:
    """Return whether all followers lost power during an fsync, the leader crashed before they were back, and one of
    them then took over."""
    for leader_crash, leader in _failovers(timeline, Effect.ENDS_PROCESS):
        for power_cut in _power_cuts_in_fsync(timeline):
            hits_all_followers = timeline.taken_away(power_cut) == timeline.replicas - {leader}
            if hits_all_followers and power_cut.is_active_at(leader_crash.active):  # `active`: when it took effect
                return True
    return False


def voters_restart(timeline: Timeline) -> bool:
    """Return whether all other replicas crashed right after they had replaced a leader that was cut off."""
    for partition, old_leader in timeline.faults_of_leader(Effect.CUTS_NETWORK):
        for crash in _crashes_of_exactly(timeline, nodes=timeline.replicas - {old_leader}):
            if partition.is_active_at(crash.begin) and _follows_election(timeline, crash, old_leader):
                return True
    return False


def _crashes_of_exactly(timeline: Timeline, nodes: frozenset[str]) -> list[ProvenFault]:
    """Return the faults that ended the processes of exactly these replicas."""
    return [crash for crash in timeline.faults_with(Effect.ENDS_PROCESS) if timeline.taken_away(crash) == nodes]


def _follows_election(timeline: Timeline, crash: ProvenFault, old_leader: str) -> bool:
    """Return whether a crash came right after an election.

    Either the lab held the crash back until a node had won (`awaited_election`), or a new leader was seen just before.
    """
    crashed_at = crash.active  # its injection lasted from the time `begin` to the time `active`
    takeovers = timeline.takeovers_in(crash.begin - MAX_IMMEDIATE_GAP_NS, crashed_at)
    return crash.awaited_election or any(takeover.node != old_leader for takeover in takeovers)


def all_lose_power(timeline: Timeline) -> bool:
    """Return whether all replicas lost power during the fsync of a send."""
    return any(timeline.replicas <= power.targets for power in _power_cuts_in_fsync(timeline))


def all_killed(timeline: Timeline) -> bool:
    """Return whether one fault ended all replicas right after an acknowledgement."""
    return any(_follows_acknowledgement(timeline, crash) for crash in _crashes_of_all(timeline))


def pending_at_crash(timeline: Timeline) -> bool:
    """Return whether all replicas crashed while they may have held a delayed or uncommitted message."""
    crash_times = [crash.begin for crash in _crashes_of_all(timeline)]
    return any(timeline.acknowledged_in(time - timeline.waiting_ns, time) for time in crash_times)


def files_expire(timeline: Timeline) -> bool:
    """Return whether all replicas crashed after a queue was seen without its oldest messages."""
    removed_at = timeline.removal_seen_at
    return removed_at is not None and any(removed_at < crash.begin for crash in _crashes_of_all(timeline))


def clean_restart(timeline: Timeline) -> bool:
    """Return whether every replica had a planned restart after messages were acknowledged."""
    restarts = [one for one in timeline.faults_with(Effect.RESTARTS_PROCESS) if timeline.acknowledged_in(0, one.begin)]
    return timeline.replicas <= {node for restart in restarts for node in restart.targets}


def backlog_at_crash(timeline: Timeline) -> bool:
    """Return whether the leader crashed with `BACKLOG_MESSAGES` that consumers got only later."""
    for crash, _leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        if sum(wait.begin < crash.begin < wait.end for wait in timeline.undelivered) >= BACKLOG_MESSAGES:
            return True
    return False


def _crashes_of_all(timeline: Timeline) -> list[ProvenFault]:
    """Return the faults that ended the processes of all replicas."""
    return _crashes_of_exactly(timeline, timeline.replicas)


def _follows_acknowledgement(timeline: Timeline, fault: ProvenFault) -> bool:
    """Return whether a send was acknowledged just before a fault took effect."""
    return timeline.acknowledged_in(begin=fault.begin - MAX_IMMEDIATE_GAP_NS, end=fault.active) > 0


def caught_up_replica_leads(timeline: Timeline) -> bool:
    """Return whether a replica was unreachable while a lot was written, and became the leader later.

    After `COMPACTED_BYTES` the log is usually compacted, so the replica has had to catch up from a snapshot. A fault is
    in effect from the time `active` to `end`, and `taken_away` gives the replicas that it made unreachable.
    """
    for fault in timeline.faults_with(*_UNREACHABLE_EFFECTS):
        missed_sends = sum(fault.active <= send.end <= fault.end for send in timeline.acknowledged)
        later_leaders = {takeover.node for takeover in timeline.takeovers if takeover.time > fault.end}
        if missed_sends * timeline.message_bytes >= COMPACTED_BYTES and later_leaders & timeline.taken_away(fault):
            return True
    return False


def partition_after_member_change(timeline: Timeline) -> bool:
    """Return whether a partition separated the leader from another replica after a change of members."""
    change_times = [change.active for change in timeline.faults_with(Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER)]
    for fault in timeline.faults_with(Effect.CUTS_NETWORK):
        leader = timeline.leader_at(fault.begin)
        if _cuts_leader_from_replica(timeline, fault, leader) and any(time <= fault.begin for time in change_times):
            return True
    return False


def consumers_hold_messages(timeline: Timeline) -> bool:
    """Return whether a message was delivered before the leader failed, and was still not handled when a node took
    over."""
    leader_faults = timeline.faults_of_leader(*_UNREACHABLE_EFFECTS)
    return any(_is_message_held_across(timeline, fault) for fault, _leader in leader_faults)


def _is_message_held_across(timeline: Timeline, fault: ProvenFault) -> bool:
    """Return whether a consumer got a message before a fault, and had not handled it when the next leader took over."""
    in_effect_at = fault.active  # its injection lasted from the time `begin` to the time `active`
    takeover = next((one for one in timeline.takeovers if one.time > in_effect_at), None)
    if takeover is None:
        return False
    return any(
        unhandled_period.begin < fault.begin and takeover.time < unhandled_period.end
        for unhandled_period in timeline.held
    )


def retry_across_leaders(timeline: Timeline) -> bool:
    """Return whether a send began while the leader's answers were dropped, and was acknowledged only after a change or
    restart of the leader. The client library must have retried such a send."""
    partitions = [fault for fault in timeline.faults_with(Effect.CUTS_NETWORK) if _drops_only_answers(timeline, fault)]
    leader_changes = timeline.faults_with(Effect.TRANSFERS_LEADERSHIP, Effect.ENDS_PROCESS)
    for partition, change in product(partitions, leader_changes):
        unanswered = Span(begin=partition.active, end=change.begin)  # from the first drop to the leader change
        if change.begin < partition.end and _has_send_acked_after_takeover(timeline, unanswered):
            return True
    return False


def _has_send_acked_after_takeover(timeline: Timeline, period: Span) -> bool:
    """Return whether a send began in this period, and was acknowledged only after a later takeover."""
    sends = [send for send in timeline.acknowledged if period.begin < send.begin < period.end]
    return any(timeline.takeovers_in(period.end, send.end) for send in sends)


def promotion_during_lag(timeline: Timeline) -> bool:
    """Return whether the leader got sends that it could not replicate, then crashed, and a follower was promoted."""
    last_promotion_ns = max((fault.begin for fault in timeline.faults_with(Effect.PROMOTES)), default=0)
    # Each lag ends with the leader's crash. Without a promotion the time is 0, which no crash precedes.
    return any(lag.end <= last_promotion_ns and _has_sends_in(timeline, lag) for lag in _lags_before_failover(timeline))


def pending_at_failover(timeline: Timeline) -> bool:
    """Return whether the broker may have held delayed or uncommitted messages when replication stalled for a failover.

    A message is held for up to `waiting_ns`, so it must have been acknowledged within that time before the stall. If
    followers copy the leader's metadata periodically, the stall must also last for one such period.
    """
    copy_period_ns = timeline.periodic_copy_ns  # 0 if any stall is long enough
    waiting_ns = timeline.waiting_ns  # 0 for ordinary messages
    stalls = [stall for stall in _lags_before_failover(timeline) if stall.end - stall.begin >= copy_period_ns]
    return any(timeline.acknowledged_in(stall.begin - waiting_ns, stall.begin) for stall in stalls)


def rejected_at_failover(timeline: Timeline) -> bool:
    """Return whether a failover fell between a consumer's rejection of a message and its redelivery.

    Two kinds of failover count: the leader crashed while its replication lagged, or it was replaced while cut off.
    """
    crash_times = [lag.end for lag in _lags_before_failover(timeline)]  # each lag ends with the leader's crash
    failover_times = crash_times + _takeover_times_during_isolation(timeline)
    redelivery_waits = timeline.rejected  # periods, each from a rejection to the redelivery
    return any(wait.begin < time < wait.end for wait, time in product(redelivery_waits, failover_times))


def _takeover_times_during_isolation(timeline: Timeline) -> list[int]:
    """Return when other nodes took over from a leader that a partition had cut off."""
    times = []
    for partition, leader in timeline.faults_of_leader(Effect.CUTS_NETWORK):
        takeovers = timeline.takeovers_in(begin=partition.active, end=partition.end)
        times += [takeover.time for takeover in takeovers if takeover.node != leader]
    return times


def _failovers(timeline: Timeline, effect: Effect) -> list[tuple[ProvenFault, str]]:
    """Return (fault, old leader) for each fault with this effect during which a new leader acknowledged sends."""
    faults = timeline.faults_of_leader(effect)
    return [(fault, leader) for fault, leader in faults if timeline.has_successor_acknowledged(fault, leader)]


def _cuts_leader_from_replica(timeline: Timeline, partition: ProvenFault, leader: str) -> bool:
    """Return whether a partition drops the leader's packets to at least one replica."""
    return any((leader, node) in partition.cut for node in timeline.replicas)


def _drops_only_answers(timeline: Timeline, partition: ProvenFault) -> bool:
    """Return whether a partition drops the leader's packets to all clients, but lets theirs reach the leader."""
    leader = timeline.leader_at(partition.begin)
    answer_links = {(leader, client) for client in timeline.clients}
    request_links = {(client, leader) for client in timeline.clients}
    return bool(timeline.clients) and answer_links <= partition.cut and request_links.isdisjoint(partition.cut)


def _has_missed_sends(timeline: Timeline, fault: ProvenFault, crash: ProvenFault) -> bool:
    """Return whether sends were acknowledged during a `fault` that lasted until the leader's `crash`.

    The replicas that the fault made unreachable then lack those sends. An injection starts at the time `begin`, and is
    complete at the time `active`.
    """
    fault_in_effect_at = fault.active
    crash_in_effect_at = crash.active
    return fault.is_active_at(crash.begin) and timeline.acknowledged_in(fault_in_effect_at, crash_in_effect_at) > 0


def _power_cuts_in_fsync(timeline: Timeline) -> list[ProvenFault]:
    """Return the power cuts before which fsyncs were blocked while a send was under way."""
    power_cuts = []
    for fault in timeline.faults_with(Effect.LOSES_UNSYNCED):
        blocked_period = fault.held_fsyncs
        if blocked_period is not None and _has_sends_in(timeline, blocked_period):
            power_cuts.append(fault)
    return power_cuts


def _has_sends_in(timeline: Timeline, span: Span) -> bool:
    """Return whether a send that the broker may have stored was under way in this time."""
    sends = (*timeline.acknowledged, *timeline.unanswered)
    return any(send.begin <= span.end and span.begin <= send.end for send in sends)


def _lags_before_failover(timeline: Timeline) -> list[Span]:
    """Return the periods from a network fault of the leader to its crash, for the crashes that caused a failover.

    Replication is assumed to lag in these periods. A fault is in effect from the time `active` to the time `end`.
    """
    lags = []
    for crash, leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        was_replaced = timeline.leader_at(crash.end + MAX_IMMEDIATE_GAP_NS) != leader  # just after its downtime
        if was_replaced:
            faults = _network_faults_of(timeline, leader, time=crash.begin)
            lags += [Span(begin=fault.active, end=crash.begin) for fault in faults]
    return lags


def _network_faults_of(timeline: Timeline, node: str, time: int) -> list[ProvenFault]:
    """Return the faults that cut a node off or slowed its network at this time."""
    faults = timeline.faults_with(Effect.CUTS_NETWORK, Effect.DEGRADES_NETWORK)
    return [fault for fault in faults if fault.is_active_at(time) and node in timeline.taken_away(fault)]
