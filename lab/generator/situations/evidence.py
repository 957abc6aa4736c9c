"""Tells for each situation whether it occurred in a group.

The tests read proven faults, the nodes' answers and the clients' operations, and never the plan's intent. So an episode
that went wrong does not count, and random faults that brought a situation about do.
"""

from itertools import product
from typing import Final

from checkers.facts.fault_effects import SILENCES, Effect
from lab.generator.situations.declaration import COMPACTED_BYTES
from lab.generator.situations.timeline import ProvenFault, Span, Timeline
from lab.plans.duration import NS_PER_S

MAX_IMMEDIATE_GAP_NS: Final = 2 * NS_PER_S
"""Two events that are at most this far apart follow each other at once."""
_ABSENCES: Final = (*SILENCES, Effect.CUTS_NETWORK)


def leader_cut_off(timeline: Timeline) -> bool:
    """Return whether a new leader acknowledged sends while the old one still ran behind a partition."""
    failovers = _failovers(timeline, Effect.CUTS_NETWORK)
    return any(leader not in timeline.down_at(fault.end) for fault, leader in failovers)


def leader_paused(timeline: Timeline) -> bool:
    """Return whether a new leader acknowledged sends while the old one was frozen."""
    return bool(_failovers(timeline, Effect.FREEZES_PROCESS))


def leader_loses_disk(timeline: Timeline) -> bool:
    """Return whether a new leader acknowledged sends while the old one was down and had lost its store."""
    return bool(_failovers(timeline, Effect.LOSES_STORE))


def smallest_quorum(timeline: Timeline) -> bool:
    """Return whether the leader acknowledged sends while cut off from a follower, then crashed, and a new leader
    acknowledged sends before it returned."""
    for crash, leader in _failovers(timeline, Effect.ENDS_PROCESS):
        for fault in timeline.faults_with(Effect.CUTS_NETWORK):
            if _separates(timeline, fault, leader) and _has_missed_sends(timeline, fault, crash):
                return True
    return False


def stale_returns_first(timeline: Timeline) -> bool:
    """Return whether a follower missed acknowledged sends until the leader crashed, and came back while all up-to-date
    replicas were down."""
    for crash, leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        for absence in timeline.faults_with(*_ABSENCES):
            stale = timeline.taken_away(absence) - {leader}
            just_after_return = absence.end + MAX_IMMEDIATE_GAP_NS // 2
            running = timeline.replicas - timeline.down_at(just_after_return)
            only_stale_run = bool(running) and running <= stale
            if only_stale_run and _has_missed_sends(timeline, absence, crash):
                return True
    return False


def followers_lose_power(timeline: Timeline) -> bool:
    """Return whether all followers lost power during an fsync, the leader crashed before they were back, and one of
    them then took over."""
    for crash, leader in _failovers(timeline, Effect.ENDS_PROCESS):
        for power in _power_cuts_in_fsync(timeline):
            hits_all_followers = timeline.taken_away(power) == timeline.replicas - {leader}
            if hits_all_followers and power.is_active_at(crash.active):
                return True
    return False


def voters_restart(timeline: Timeline) -> bool:
    """Return whether all other replicas crashed right after they had replaced a leader that was cut off."""
    for cut, leader in timeline.faults_of_leader(Effect.CUTS_NETWORK):
        for crash in timeline.faults_with(Effect.ENDS_PROCESS):
            hits_all_others = timeline.taken_away(crash) == timeline.replicas - {leader}
            if not (hits_all_others and cut.is_active_at(crash.begin)):
                continue
            elections = timeline.takeovers_in(crash.begin - MAX_IMMEDIATE_GAP_NS, crash.active)
            if crash.awaited_election or any(takeover.node != leader for takeover in elections):
                return True
    return False


def all_lose_power(timeline: Timeline) -> bool:
    """Return whether all replicas lost power during the fsync of a send."""
    return any(timeline.replicas <= power.targets for power in _power_cuts_in_fsync(timeline))


def all_killed(timeline: Timeline) -> bool:
    """Return whether one fault ended all replicas right after an acknowledgement."""
    crashes = [fault for fault in timeline.faults_with(Effect.ENDS_PROCESS) if timeline.replicas <= fault.targets]
    return any(timeline.acknowledged_in(crash.begin - MAX_IMMEDIATE_GAP_NS, crash.active) for crash in crashes)


def caught_up_replica_leads(timeline: Timeline) -> bool:
    """Return whether a replica missed `COMPACTED_BYTES` of acknowledged messages, and became the leader later."""
    for absence in timeline.faults_with(*_ABSENCES):
        missed = sum(absence.active <= send.end <= absence.end for send in timeline.acknowledged)
        later_leaders = {takeover.node for takeover in timeline.takeovers if takeover.time > absence.end}
        if missed * timeline.message_bytes >= COMPACTED_BYTES and later_leaders & timeline.taken_away(absence):
            return True
    return False


def partition_after_member_change(timeline: Timeline) -> bool:
    """Return whether a partition separated the leader from another replica after a change of members."""
    changes = timeline.faults_with(Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER)
    for fault in timeline.faults_with(Effect.CUTS_NETWORK):
        leader = timeline.leader_at(fault.begin)
        if _separates(timeline, fault, leader) and any(change.active <= fault.begin for change in changes):
            return True
    return False


def consumers_hold_messages(timeline: Timeline) -> bool:
    """Return whether a message was delivered before the leader failed, and was still not handled when a node took
    over."""
    for fault, _ in timeline.faults_of_leader(*_ABSENCES):
        takeover = next((one for one in timeline.takeovers if one.time > fault.active), None)
        if takeover and any(held.begin < fault.begin and takeover.time < held.end for held in timeline.held):
            return True
    return False


def retry_across_leaders(timeline: Timeline) -> bool:
    """Return whether a send began while the leader's answers to all clients were dropped, and was acknowledged only
    after a change or restart of the leader."""
    for partition in timeline.faults_with(Effect.CUTS_NETWORK):
        if not _drops_only_answers(timeline, partition):
            continue
        for change in timeline.faults_with(Effect.TRANSFERS_LEADERSHIP, Effect.ENDS_PROCESS):
            if change.begin >= partition.end:
                continue
            sends_before = [send for send in timeline.acknowledged if partition.active < send.begin < change.begin]
            if any(timeline.takeovers_in(change.begin, send.end) for send in sends_before):
                return True
    return False


def promotion_during_lag(timeline: Timeline) -> bool:
    """Return whether the leader got sends that it could not replicate, then crashed, and a follower was promoted."""
    last_promotion = max((fault.begin for fault in timeline.faults_with(Effect.PROMOTES)), default=0)
    return any(lag.end <= last_promotion and _has_sends_in(timeline, lag) for lag in _lags_before_failover(timeline))


def pending_at_failover(timeline: Timeline) -> bool:
    """Return whether delayed or transactional messages were sent just before a replication lag that ended in a
    failover. The lag must last at least one period of the broker's copying of progress."""
    lags = [lag for lag in _lags_before_failover(timeline) if lag.end - lag.begin >= timeline.periodic_copy_ns]
    return any(timeline.acknowledged_in(lag.begin - timeline.waiting_ns, lag.begin) for lag in lags)


def rejected_at_failover(timeline: Timeline) -> bool:
    """Return whether a message that a consumer had rejected still awaited its redelivery when the leader crashed or was
    replaced during a replication lag."""
    failover_times = [lag.end for lag in _lags_before_failover(timeline)]
    for cut, leader in timeline.faults_of_leader(Effect.CUTS_NETWORK):
        failover_times += [one.time for one in timeline.takeovers_in(cut.active, cut.end) if one.node != leader]
    return any(wait.begin < time < wait.end for wait, time in product(timeline.rejected, failover_times))


def _failovers(timeline: Timeline, effect: Effect) -> list[tuple[ProvenFault, str]]:
    """Return (fault, old leader) for each fault with this effect during which a new leader acknowledged sends."""
    faults = timeline.faults_of_leader(effect)
    return [(fault, leader) for fault, leader in faults if timeline.has_successor_acknowledged(fault, leader)]


def _separates(timeline: Timeline, partition: ProvenFault, leader: str) -> bool:
    """Return whether a partition drops the leader's packets to at least one replica."""
    return any((leader, node) in partition.cut for node in timeline.replicas)


def _drops_only_answers(timeline: Timeline, partition: ProvenFault) -> bool:
    """Return whether a partition drops the leader's packets to all clients, but lets theirs reach the leader."""
    leader = timeline.leader_at(partition.begin)
    answer_links = {(leader, client) for client in timeline.clients}
    request_links = {(client, leader) for client in timeline.clients}
    return bool(timeline.clients) and answer_links <= partition.cut and request_links.isdisjoint(partition.cut)


def _has_missed_sends(timeline: Timeline, lag: ProvenFault, crash: ProvenFault) -> bool:
    """Return whether a fault lasted until a crash, and sends were acknowledged meanwhile."""
    return lag.is_active_at(crash.begin) and timeline.acknowledged_in(lag.active, crash.active) > 0


def _power_cuts_in_fsync(timeline: Timeline) -> list[ProvenFault]:
    """Return the power cuts before which fsyncs were blocked while a send was under way."""
    power_cuts = timeline.faults_with(Effect.LOSES_UNSYNCED)
    return [fault for fault in power_cuts if fault.held_fsyncs and _has_sends_in(timeline, fault.held_fsyncs)]


def _has_sends_in(timeline: Timeline, span: Span) -> bool:
    """Return whether a send that the broker may have stored was under way in this time."""
    sends = (*timeline.acknowledged, *timeline.unanswered)
    return any(send.begin <= span.end and span.begin <= send.end for send in sends)


def _lags_before_failover(timeline: Timeline) -> list[Span]:
    """Return the periods of replication lag that ended in a failover. Each begins with a network fault of the leader,
    and ends when the leader crashes during that fault."""
    network_faults = timeline.faults_with(Effect.CUTS_NETWORK, Effect.DEGRADES_NETWORK)
    lags = []
    for crash, leader in timeline.faults_of_leader(Effect.ENDS_PROCESS):
        if timeline.leader_at(crash.end + MAX_IMMEDIATE_GAP_NS) == leader:
            continue
        active = [fault for fault in network_faults if fault.is_active_at(crash.begin)]
        lags += [Span(fault.active, crash.begin) for fault in active if leader in timeline.taken_away(fault)]
    return lags
