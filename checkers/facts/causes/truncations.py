"""Decides which logs may rightly have lost their newest records, as after a failover or the loss of a disk."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from checkers.facts.drain import promises, split_queue
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import CHANGES_ROLES, TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER, OK, History, Int, Mask
from checkers.history.meta import GroupMeta


def are_all_offsets_committed(history: History) -> bool:
    """Tell whether clients learn only the offsets of committed messages. A master under controllers shows readers no
    others, but names them in its weaker answers."""
    abilities = history.meta.abilities
    return abilities.reads_committed and (abilities.commits_by_majority or not abilities.acknowledgements_name_node)


def truncatable_queues(history: History, faults: tuple[RecordedFault, ...], *, of_committed: bool) -> Mask:
    """Mark the queues whose log may rightly have been truncated, because a new master took over or a disk lost data.
    With `of_committed`, only a truncation of committed messages counts."""
    queue_groups = [split_queue(queue).group for queue in history.queues]
    if of_committed:  # these vanish only if too many replicas lose their disks
        truncatable = {group for group in history.meta.groups if _may_lose_committed_records(history, faults, group)}
    else:
        truncatable = _truncatable_groups(history, faults, queue_groups)
    return np.array([group in truncatable for group in queue_groups], dtype=bool)


def _truncatable_groups(history: History, faults: tuple[RecordedFault, ...], queue_groups: Sequence[str]) -> set[str]:
    """Return the broker groups whose log may legitimately have lost its newest records, as after a failover.

    `queue_groups` has the group of each queue. The rule depends on what the system under test guarantees and reports.
    """
    meta = history.meta
    if meta.abilities.acknowledgements_name_node:
        # Each acknowledgement names its master, so a change of master is visible even without a fault.
        replaced = {group for group in meta.groups if _has_fault_replaced_log(history, faults, group)}
        return replaced | _groups_with_several_masters(history, queue_groups, is_acknowledged=promises(history))
    return {group for group in set(queue_groups) if _may_have_changed_leader(history, faults, group)}


def _may_have_changed_leader(history: History, faults: tuple[RecordedFault, ...], group: str) -> bool:
    """Tell whether two nodes have reported that they lead a group, or a fault may have disturbed its only leader. If no
    node reports that, even a step such as `clock` may have changed the leader unseen."""
    leaders = _reported_leaders(history, group)
    if len(leaders) != 1:
        return bool(leaders or faults)
    return bool(_faults_of_leaders(history, faults, group, leaders))


def _faults_of_leaders(
    history: History, faults: tuple[RecordedFault, ...], group: str, leaders: set[str]
) -> list[RecordedFault]:
    """Return the faults that may have disturbed one of these leaders of a group."""
    names = {group, *leaders, *map(history.meta.host_of, leaders)}
    return [
        fault
        for fault in faults
        if fault.may_disturb_service() and (fault.touches(names) or fault.loses_packets or fault.has(*CHANGES_ROLES))
    ]


class Lifetimes(NamedTuple):
    """For each message its queue, when it was sent (-1: by nobody), and by when another had its offset (or NEVER)."""

    queue: Int
    sent_at: Int
    replaced_at: Int


def outside_possible_truncations(
    history: History, faults: tuple[RecordedFault, ...], messages: Lifetimes, *, of_committed: bool
) -> Mask:
    """Mark the messages whose log nothing can have truncated in their lifetime. For committed messages
    (`of_committed`), that takes the loss of a disk; otherwise a change of the leader is enough."""
    if of_committed:
        return _outside_spans(history, messages, partial(_disk_loss_spans, history, faults), delay_ns=0)
    return _outside_spans(history, messages, partial(_possible_change_spans, history, faults), _recovery_ns(history))


def outside_recorded_changes(history: History, faults: tuple[RecordedFault, ...], messages: Lifetimes) -> Mask:
    """Mark the messages in whose lifetime no fault, exit, report or answer suggests that the leader changed."""
    return _outside_spans(history, messages, partial(_recorded_change_spans, history, faults), _recovery_ns(history))


def _recovery_ns(history: History) -> int:
    return MAX_EFFECT_DELAY_NS + round(history.meta.progress.grace_s * 1e9)


def _outside_spans(
    history: History, messages: Lifetimes, spans_of: Callable[[str], Iterator[tuple[int, int]]], delay_ns: int
) -> Mask:
    """Mark the sent messages whose lifetime meets no span of their group, nor the `delay_ns` after one."""
    queue, sent_at, replaced_at = messages
    queue_groups = np.array([split_queue(name).group for name in history.queues])
    is_outside: Mask = sent_at >= 0
    for group in set(queue_groups.tolist()):
        if spans := sorted(spans_of(group)):
            begins, ends = np.array(spans, dtype=np.int64).T
            rows = np.flatnonzero((queue_groups == group)[queue] & is_outside)
            last_begun = np.searchsorted(begins, np.maximum(sent_at[rows], replaced_at[rows]), side="right") - 1
            last_end = np.maximum.accumulate(ends)[last_begun]
            is_outside[rows] = (last_begun < 0) | (last_end < sent_at[rows] - delay_ns)
    return is_outside


def _disk_loss_spans(history: History, faults: tuple[RecordedFault, ...], name: str) -> Iterator[tuple[int, int]]:
    """Yield the injection of each fault that destroyed records on a node of a group."""
    if (group := history.meta.groups.get(name)) is None:
        return
    for fault in faults:
        if _destroys_records(history, fault, group) and fault.touches({*group.nodes, *group.electors}):
            yield fault.disturbs_from, fault.inject_end


def _possible_change_spans(
    history: History, faults: tuple[RecordedFault, ...], group: str
) -> Iterator[tuple[int, int]]:
    """Yield the spans in which a group's leader may have changed.

    Without reports of leaders, or where a replaced master may go on taking messages, a change has no certain end.
    """
    if _leader_reports(history, group) and not history.meta.abilities.acknowledgements_name_node:
        yield from _recorded_change_spans(history, faults, group)
        return
    begins = [fault.disturbs_from for fault in faults] + [event.time for event in history.lab("node-exit")]
    begins += [until for _, until in _changes_of_answering_node(history, group)]
    yield min(begins, default=0), int(NEVER)


def _recorded_change_spans(
    history: History, faults: tuple[RecordedFault, ...], group: str
) -> Iterator[tuple[int, int]]:
    """Yield the spans in which a group's leader changed, exited or had a fault. Without reports of leaders, any server
    that the clients missed may be the leader, and one that an operator has replaced may go on to the end."""
    meta = history.meta
    reports = _leader_reports(history, group)
    for (since, earlier), (until, later) in pairwise(reports):
        if earlier != later:
            yield since, until
    if meta.abilities.acknowledgements_name_node:
        yield from _changes_of_answering_node(history, group)
    leaders = {node for _, node in reports}
    is_change_visible = bool(leaders) or meta.abilities.acknowledgements_name_node
    for fault in _faults_of_leaders(history, faults, group, leaders) if leaders else faults:
        if fault.may_disturb_service() and (is_change_visible or _has_hit_serving_node(history, fault, group)):
            yield fault.disturbs_from, int(NEVER) if fault.has(Effect.PROMOTES) and not leaders else end_of(fault)
    for event in history.lab("node-exit"):
        node = str(event.value.get("node")) if isinstance(event.value, dict) else ""
        if node in leaders or not (leaders or node in meta.clients):
            yield event.time, event.time


def _has_hit_serving_node(history: History, fault: RecordedFault, group: str) -> bool:
    """Tell whether a fault is known to have hit the node that served a group without reported leaders: it changed the
    roles, it hit all replicas, or a send failed in its time. A message that was read is no evidence for itself."""
    described = history.meta.groups.get(group)
    if described is None or fault.has(*CHANGES_ROLES) or all(fault.touches([node]) for node in described.nodes):
        return True
    sends, time = history.sends, history.events.time
    queues = [-1, *(number for number, queue in enumerate(history.queues) if split_queue(queue).group == group)]
    has_failed = (sends.type != OK) | (sends.attempts > 1)
    rows = np.flatnonzero(has_failed & np.isin(sends.queue, queues))
    rows = rows[(sends.type[rows] == OK) | ~np.isin(sends.value[rows], history.entries.value)]
    ended_at = np.where(sends.returned[rows] >= 0, time[sends.returned[rows]], NEVER)
    return bool(((time[sends.invoked[rows]] <= end_of(fault)) & (ended_at >= fault.disturbs_from)).any())


def _changes_of_answering_node(history: History, group: str) -> list[tuple[int, int]]:
    """Return the times of each two successive sends to a group that went to different nodes."""
    sends = history.sends
    queues = [number for number, queue in enumerate(history.queues) if split_queue(queue).group == group]
    rows = np.flatnonzero((sends.node >= 0) & np.isin(sends.queue, queues))
    rows = rows[np.argsort(sends.invoked[rows])]
    sent_at = history.events.time[sends.invoked[rows]]
    changes = np.flatnonzero(np.diff(sends.node[rows]))
    return list(zip(sent_at[changes].tolist(), sent_at[changes + 1].tolist(), strict=True))


def _has_fault_replaced_log(history: History, faults: tuple[RecordedFault, ...], group: str) -> bool:
    """Tell whether a fault may have replaced the log that a group serves: it promoted another member to master, or took
    data from a master."""
    members = {*history.meta.groups[group].nodes, group}  # a fault may also target the group by its name
    masters = _acknowledging_nodes(history, group) or members  # if the masters are unknown, any member may be one
    for fault in faults:
        if fault.has(Effect.PROMOTES) and fault.touches(members):
            return True
        if fault.has(*TAKES_COPIES) and fault.touches(masters):  # it destroys data, or removes the node
            return True
    return False


def _groups_with_several_masters(history: History, queue_groups: Sequence[str], is_acknowledged: Mask) -> set[str]:
    """Return the groups in which more than one node has acknowledged sends. `queue_groups` has each queue's group."""
    sends = history.sends
    names_queue_and_node = is_acknowledged & (sends.queue >= 0) & (sends.node >= 0)
    queues, nodes = sends.queue[names_queue_and_node].tolist(), sends.node[names_queue_and_node].tolist()
    masters: dict[str, set[int]] = {}
    for queue, node in set(zip(queues, nodes, strict=True)):
        masters.setdefault(queue_groups[queue], set()).add(node)
    return {group for group in masters if len(masters[group]) > 1}


def _reported_leaders(history: History, group: str) -> set[str]:
    """Return the nodes that ever said that they lead a group."""
    return {node for _, node in _leader_reports(history, group)}


def _leader_reports(history: History, group: str) -> list[tuple[int, str]]:
    """Return (time, node) for each status in which a node said that it leads a group."""
    statuses = ((event.time, event.value) for event in history.lab("status") if isinstance(event.value, dict))
    of_group = ((time, status) for time, status in statuses if status.get("group") == group)
    return [(time, str(status.get("node"))) for time, status in of_group if status.get("role") == "leader"]


def _acknowledging_nodes(history: History, group: str) -> set[str]:
    """Return the nodes that have acknowledged sends to a group; an empty set if one of them is not known."""
    masters = set()
    for address in _acknowledging_addresses(history, group):
        node = None if address is None else history.meta.node_at(address)
        if node is None:
            return set()
        masters.add(node)
    return masters


def _acknowledging_addresses(history: History, group: str) -> list[str | None]:
    """Return the addresses from which sends to a group were acknowledged, with None for an unrecorded one."""
    sends = history.sends
    queues = [number for number, queue in enumerate(history.queues) if split_queue(queue).group == group]
    address_numbers = np.unique(sends.node[(sends.type == OK) & np.isin(sends.queue, queues)])
    return [history.nodes[number] if number >= 0 else None for number in address_numbers.tolist()]


def _destroys_records(history: History, fault: RecordedFault, group: GroupMeta) -> bool:
    """Tell whether a `fault` destroys records on a replica: it wipes the store, or drops unsynced data in a
    group whose replicas do not all fsync. The removal of a member destroys no committed record (Raft, section 6)."""
    claims = history.meta.claims_of(group)
    do_all_sync = group.is_synced and (claims.synced or not claims.leader_synced)
    return fault.has(Effect.LOSES_STORE) or (fault.has(Effect.LOSES_UNSYNCED) and not do_all_sync)


def _may_lose_committed_records(history: History, faults: tuple[RecordedFault, ...], name: str) -> bool:
    """Tell whether so many replicas of the group `name` lost data that its next leader may lack committed records.

    With 4 voters (`electors`) and a quorum (`votes`) of 3, any two quorums share 2 nodes, so one damaged node is safe.
    Without majority elections, none is.
    """
    group = history.meta.groups[name]
    damaged: set[str] = set()
    for fault in faults:
        if _destroys_records(history, fault, group):
            damaged.update(set(fault.targets or group.electors) & set(group.electors))  # no targets: all voters
    quorum_overlap = 2 * group.votes - len(group.electors)  # the fewest nodes that two quorums of size `votes` share
    every_quorum_has_intact_copy = history.meta.elects(name) == "majority" and quorum_overlap > len(damaged)
    return bool(damaged) and not every_quorum_has_intact_copy
