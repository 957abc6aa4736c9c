"""Decides whether a fault that leaves its targets running, such as a slow link, excuses a stall. A part of C15.

The stalls are searched as if there were no such fault. One that remains if all targets of these faults are taken to be
unable to serve is a violation. Any other needs an excuse, which holds if the faults with evidence explain the stall.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

import numpy as np

from checkers.checks.service.changed_consumers import vacancy_excuse
from checkers.checks.service.owed_progress import last_send, participants
from checkers.checks.service.queue_stalls import queue_stalls
from checkers.checks.service.stall_search import GroupSends, stalls_of_all_readers
from checkers.checks.service.stalls import Stall, is_machines_stall
from checkers.checks.service.waiting_consumers import reads_under_load
from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import DEGRADES, Effect
from checkers.facts.fault_sizes import FaultSize, recorded_peers
from checkers.facts.fault_windows import Window
from checkers.facts.leaderships import leaderships
from checkers.facts.observations import Status
from checkers.facts.rivals import faults_during
from checkers.facts.serving_conditions import Span, spans_without_leader, surely_down
from checkers.text.formatting import joined


def degradation_excuses(facts: Facts, group: str, reported: Sequence[Stall]) -> Iterator[Excuse]:
    """Yield an excuse for each stall of a group that is not among the `reported` ones because of such faults."""
    faults = [fault for fault in facts.windows if _degrades(fault)]
    if not faults:
        return
    stalls = [stall for stall in _stalls_despite(facts, group, ()) if not _is_among(stall, reported)]
    remaining_by_causes: dict[tuple[str, ...], list[Stall]] = {}
    for stall in _joined_by_onset(stalls):
        suspects = _faults_near(facts, faults, stall)
        causes = [cause for fault in suspects if (cause := _as_cause(facts, fault, stall))]
        is_explained = is_as_short_as_failover(facts, stall) and _may_be_failover(facts, stall, suspects)
        if not is_explained and causes:
            cause_ids = tuple(cause.id for cause in causes)
            if cause_ids not in remaining_by_causes:
                remaining_by_causes[cause_ids] = _stalls_despite(facts, group, causes)
            is_explained = not _is_among(stall, remaining_by_causes[cause_ids])
        yield _excuse(stall, (causes or suspects) if is_explained else suspects, is_explained=is_explained)


def _degrades(fault: Window) -> bool:
    """Tell whether a fault leaves its targets running, and may keep them from serving."""
    return fault.has_only(*DEGRADES) and fault.may_disturb_service()


def _stalls_despite(facts: Facts, group: str, counted: Sequence[Window]) -> list[Stall]:
    """Return the stalls of a group if, of the degrading faults, only the `counted` ones had an effect."""
    faults = [*counted, *(fault for fault in facts.windows if not _degrades(fault))]
    facts = replace(facts, windows=tuple(sorted(faults, key=lambda fault: fault.inject_begin)))
    sends = GroupSends(facts, group)
    stalls = [*sends.stalls(), *stalls_of_all_readers(facts, group, sends.allowed_silence_ns, [])]
    return [
        stall
        for stall in (*stalls, *queue_stalls(facts, group, sends.allowed_silence_ns, stalls, []))
        if stall.what != "idle"
        and not is_machines_stall(facts, stall, sends.allowed_silence_ns)
        and not vacancy_excuse(facts, group, stall.consumer_group, (stall.begin, stall.end))
    ]


def _is_among(stall: Stall, others: Sequence[Stall]) -> bool:
    """Tell whether a stall overlaps another one of the same clients."""
    alike = (other for other in others if (other.what, other.consumer_group) == (stall.what, stall.consumer_group))
    return any(other.begin < stall.end and stall.begin < other.end for other in alike)


def _joined_by_onset(stalls: Sequence[Stall]) -> list[Stall]:
    """Join the stalls that are parts of one outage, which the grace periods of other faults have divided."""
    outages: dict[tuple[str, str, str, int], Stall] = {}
    for stall in stalls:
        key = (stall.what, stall.consumer_group, stall.queue, stall.onset)
        outages[key] = replace(outages.get(key, stall), end=stall.end)
    return list(outages.values())


def _faults_near(facts: Facts, faults: Sequence[Window], stall: Stall) -> list[Window]:
    """Return the faults that were active in a stall, or so shortly before that their targets may not have recovered."""
    meta = facts.history.meta
    recovery_s = meta.start_s + meta.progress.grace_s + (meta.claims.redelivery_s or 0)
    since = stall.onset - round(recovery_s * 1e9)
    return faults_during(faults, since, stall.end) or faults_during(faults, 0, stall.end)  # idle time delays a recovery


def is_as_short_as_failover(facts: Facts, stall: Stall) -> bool:
    """Tell whether one election explains a whole outage. Every fault but a mild one can cause that."""
    progress = facts.history.meta.progress
    return facts.idle.non_idle_ns(stall.onset, stall.end) <= (progress.grace_s + progress.window_s) * 1e9


def _may_be_failover(facts: Facts, stall: Stall, suspects: Sequence[Window]) -> bool:
    """Tell whether there is evidence that these faults caused a failover at the time of a stall.

    Some failovers are not recorded: those of a system that reports no leaders, a change of the in-sync set, and the
    move of a client to another node. Where one of these is possible, or the leader only missed a status request,
    the stall must begin with the fault.
    """
    sizes = {fault.size for fault in suspects if _hits_service(facts, fault, stall)}
    answers = _statuses_of_leaders(facts, stall)
    states = {(status.node, status.role, status.term) for status in answers if status.answered}
    has_missed_poll = not all(status.answered for status in answers)
    if FaultSize.HEAVY in sizes or len(states) > 1:
        return True
    unrecorded_sizes = {FaultSize.HEAVY}
    if facts.history.meta.elects(stall.group) != "majority" or (has_missed_poll and FaultSize.UNKNOWN in sizes):
        unrecorded_sizes.add(FaultSize.UNKNOWN)
    return any(_begins_with(facts, fault, stall) for fault in suspects if not states or fault.size in unrecorded_sizes)


def _statuses_of_leaders(facts: Facts, stall: Stall) -> list[Status]:
    """Return the statuses around a stall of each node that may have led then, up to its first one after the stall."""
    since = stall.onset - round(facts.history.meta.progress.grace_s * 1e9)
    leaders = {one.node for one in leaderships(facts, stall.group) if one.after <= stall.end and since <= one.before}
    around: list[Status] = []
    for node in leaders:
        own = [status for status in facts.observed.of_group(stall.group) if status.node == node]
        first = max(0, sum(status.time <= since for status in own) - 1)
        around += own[first : sum(status.asked_at <= stall.end for status in own) + 1]
    return around


def _begins_with(facts: Facts, fault: Window, stall: Stall) -> bool:
    """Tell whether an outage began at the injection or the healing of a fault, give or take the clients' timeout."""
    timeout_ns = facts.history.meta.operation_timeout_ns
    changes = ((fault.inject_begin, fault.inject_end), (fault.heal_begin, fault.heal_end))
    return any(begin - timeout_ns <= stall.onset <= end + timeout_ns for begin, end in changes)


def _as_cause(facts: Facts, fault: Window, stall: Stall) -> Window | None:
    """Return a fault with the effect that its size or the observations show during a stall; None without evidence.

    A user's fault counts as a pause, since nothing shows that the other nodes still heard a leader that it hit.
    """
    if not _hits_service(facts, fault, stall):
        return None
    if fault.size is not FaultSize.UNKNOWN:
        return fault if fault.size is FaultSize.HEAVY else None
    if not (_coincides(facts, fault, stall) or all(_missed_polls(facts, fault, node) for node in fault.targets)):
        return None
    if fault.has(Effect.USER_DEFINED):
        return replace(fault, recorded_effects=fault.effects | {Effect.FREEZES_PROCESS})
    return fault


def _hits_service(facts: Facts, fault: Window, stall: Stall) -> bool:
    """Tell whether a fault may have hit a node or a link that the group needed in a stall.

    Without reports of leaders, a heavy fault of some replicas may have hit only followers. The stall must then last
    until its healing, or begin with it or with another fault.
    """
    if _spares_needed_links(facts, fault, stall):
        return False
    if fault.size is not FaultSize.HEAVY or leaderships(facts, stall.group) or not _spares_replica(facts, fault, stall):
        return True
    disturbing = (other for other in facts.cluster_windows if other.may_disturb_service())
    return _coincides(facts, fault, stall) or any(_begins_with(facts, other, stall) for other in disturbing)


def _spares_replica(facts: Facts, fault: Window, stall: Stall) -> bool:
    """Tell whether a fault's targets, or else the other ends of its links, are some but not all replicas of a group."""
    meta = facts.history.meta
    replicas = set(map(meta.host_of, meta.groups[stall.group].nodes))
    peers = recorded_peers(fault.evidence.get("inject"))
    hit = replicas.intersection(map(meta.host_of, fault.targets)) or replicas.intersection(peers)
    return bool(hit) and hit != replicas


def _spares_needed_links(facts: Facts, fault: Window, stall: Stall) -> bool:
    """Tell whether a fault impairs only links that the group did not need when it began to stall.

    A client's link to a follower counts as needed if reads name that follower. If it is not known whether clients use
    followers, the stall must coincide with the fault. One without `to=` is ruled out only for a missing election.
    """
    needed, lacks_election = _needed_hosts(facts, stall)
    targets = needed.intersection(map(facts.history.meta.host_of, fault.targets))
    if not (peers := recorded_peers(fault.evidence.get("inject"))):
        return lacks_election and bool(fault.targets) and not targets
    links = {frozenset((target, peer)) for target in targets for peer in needed.intersection(peers) if target != peer}
    read_from = set() if stall.what == "send" else _nodes_read_from(facts)
    if not links <= _client_links_to_followers(facts, stall.group, except_nodes=read_from):
        return False
    is_use_known = facts.history.meta.abilities.has_name_servers and (stall.what == "send" or bool(read_from))
    return not links or is_use_known or not _coincides(facts, fault, stall)


def _client_links_to_followers(facts: Facts, group: str, except_nodes: set[str]) -> set[frozenset[str]]:
    """Return the links between clients and the replicas that are shown never to have led a group."""
    meta = facts.history.meta
    leaders = {period.node for period in leaderships(facts, group)}
    followers = set(meta.groups[group].nodes) - leaders - except_nodes if leaders else set()
    return {frozenset((meta.host_of(node), client)) for node in followers for client in meta.clients}


def _nodes_read_from(facts: Facts) -> set[str]:
    """Return the nodes that the reads of the load name. Some client libraries name none."""
    history = facts.history
    numbers = np.unique(history.reads.node[reads_under_load(facts)]).tolist()
    return {node for number in numbers if number >= 0 and (node := history.meta.node_at(history.nodes[number]))}


def _needed_hosts(facts: Facts, stall: Stall) -> tuple[set[str], bool]:
    """Return the hosts whose links can explain the first window of a stall, and whether it lacks an election.

    They are those that take part in serving the group and may have run. If a majority elects and nobody led, only the
    voters count.
    """
    meta = facts.history.meta
    window_end = min(stall.end, stall.begin + round(meta.progress.window_s * 1e9))

    def cover_window(spans: Sequence[Span]) -> bool:
        return any(begin <= stall.begin and window_end <= end for begin, end in spans)

    members = participants(facts, stall.group, at=stall.begin)
    running = frozenset(name for name in members.names if not cover_window(surely_down(facts, name)))
    voters = running.intersection(members.voters)
    elects_alone = meta.elects(stall.group) == "majority" and not members.needed_roles
    lacks_election = elects_alone and cover_window(spans_without_leader(facts, stall.group, voters))
    return set(map(meta.host_of, voters if lacks_election else running)), lacks_election


def _coincides(facts: Facts, fault: Window, stall: Stall) -> bool:
    """Tell whether an outage began while only this fault disturbed the cluster, and lasted until its healing."""
    timeout_ns = facts.history.meta.operation_timeout_ns
    active = faults_during(facts.cluster_windows, stall.onset, stall.onset + timeout_ns)
    disturbing_ids = [other.id for other in active if other.may_disturb_service()]
    return disturbing_ids == [fault.id] and stall.end + timeout_ns >= min(fault.heal_begin, last_send(facts))


def _missed_polls(facts: Facts, fault: Window, node: str) -> bool:
    """Tell whether a node left most status requests during a fault unanswered."""
    polls = [poll for poll in facts.observed.all_statuses if poll.node == node and fault.covers(poll.asked_at)]
    return 2 * sum(not poll.answered for poll in polls) > len(polls)


def _excuse(stall: Stall, faults: Sequence[Window], *, is_explained: bool) -> Excuse:
    """Return the excuse that these faults give a stall. Their proofs are its evidence only if they explain it."""
    proofs = [index for fault in faults if fault.is_injection_proven for index in fault.ops]
    missing = "an acknowledgement" if stall.what == "send" else "a delivery"
    return Excuse(
        kind=ExcuseKind.DEGRADED_NODE,
        source=joined([f"{fault.title} ({fault.id})" for fault in faults], 3),
        harm=f"{(stall.end - stall.onset) / 1e9:.1f} s without {missing} from {stall.queue or stall.group}",
        evidence=tuple(proofs[:LISTED]) if is_explained else (),
        steps=tuple(fault.id for fault in faults),
        span_s=span_s(stall.onset, stall.end),
    )
