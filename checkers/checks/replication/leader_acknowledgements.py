"""Did a leader acknowledge sends although it was deposed, or could not reach enough replicas? A part of C8."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.serving_conditions import surely_down, surely_unreachable
from checkers.facts.term_leaders import Acks, prefix_maximum
from checkers.facts.text import send_text
from checkers.history.columns import Int, Mask
from checkers.verdict import Anomaly, Findings, Severity, kept_per_type


def term_decreases(terms: Int, *, begin: Int, end: Int) -> tuple[Int, Int]:
    """Find where a term went backwards. Observation i saw `terms[i]` at some time from `begin[i]` to `end[i]`.

    Returns two parallel arrays of indices: the observations that began after a higher term had been seen, and for each
    the earlier observation with the highest term.
    """
    # For each observation: the highest term among those that had ended before it began, and which one saw it.
    highest_ended_term, index_of_highest = prefix_maximum(end=end, key=terms, begin=begin)
    lower = np.flatnonzero(terms < highest_ended_term)
    return lower, index_of_highest[lower]


def _promises_replication(facts: Facts, acks: Acks) -> Mask:
    """Mark the acknowledgements which promise that the message is replicated. In Raft every full acknowledgement
    (SEND_OK) does. Elsewhere it must also be recorded with the durability level "replicated"."""
    is_send_ok = acks.strong
    if facts.history.meta.abilities.commits_by_majority:
        return is_send_ok
    marked: Mask = is_send_ok & sends_with_level(facts, "replicated")[acks.row]
    return marked


def sends_with_level(facts: Facts, level: str) -> Mask:
    """Mark the sends whose acknowledgement promised this level of durability, such as "replicated"."""
    level_names = list(facts.history.acks)
    level_index_by_send = facts.history.sends.ack
    if level not in level_names:
        return np.zeros(len(level_index_by_send), dtype=bool)
    marked: Mask = level_index_by_send == level_names.index(level)
    return marked


def report_stale_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report sends that a deposed leader acknowledged: a violation if it promised replication, and otherwise a note.
    Also record for how long a deposed leader went on acknowledging."""
    promises_replication_by_ack = _promises_replication(facts, acks)
    stale_by_group = [_stale_acknowledgements(acks, group) for group in range(len(acks.groups))]
    for stale_acks in stale_by_group:
        is_violation = promises_replication_by_ack[stale_acks.rows]
        stale_acks.select(is_violation).report(facts, findings, "stale-ack", Severity.VIOLATION)
        stale_acks.select(~is_violation).report(facts, findings, "stale-ack-weak", Severity.NOTE)
    _record_time_of_deposed_leading(stale_by_group, findings)


def _record_time_of_deposed_leading(stale_by_group: Sequence[_StaleAcks], findings: Findings) -> None:
    """Record the longest time for which a deposed leader still acknowledged sends after its successor had begun to."""
    longest_ns = max((stale.longest_delay_ns() for stale in stale_by_group), default=0)
    if longest_ns:
        findings.metrics["deposed leader acknowledged for s"] = round(longest_ns / 1e9, 3)


class _StaleAcks(NamedTuple):
    """The `rows` of `acks` that deposed leaders gave, each with the row of a newer term that preceded it."""

    acks: Acks
    rows: Int
    newer_rows: Int

    def select(self, is_selected: Mask) -> _StaleAcks:
        """Return only the marked acknowledgements."""
        return _StaleAcks(self.acks, self.rows[is_selected], self.newer_rows[is_selected])

    def longest_delay_ns(self) -> int:
        """Return for how long a deposed leader still accepted sends after a newer term had acknowledged one, or 0."""
        delays = self.acks.begin[self.rows] - self.acks.end[self.newer_rows]
        return int(delays.max(initial=0))

    def report(self, facts: Facts, findings: Findings, kind: str, severity: Severity) -> None:
        """Add a finding for each of the first `kept_per_type` stale acknowledgements, and only count the rest. Each
        finding also cites the earlier acknowledgement from a newer term."""
        for stale, newer in zip(self.rows[: kept_per_type()], self.newer_rows[: kept_per_type()], strict=True):
            findings.found(_stale_anomaly(facts, self.acks, kind, severity, int(stale), int(newer)))
        findings.count_beyond_kept(kind, severity, total=len(self.rows))


def _stale_acknowledgements(acks: Acks, group: int) -> _StaleAcks:
    """Find a group's acknowledged sends that began after a higher term had acknowledged another send."""
    rows = np.flatnonzero((acks.group == group) & (acks.term >= 0))
    invoked_at = acks.before[rows]  # as positions in the history
    completed_at = acks.after[rows]
    stale, newer = term_decreases(acks.term[rows], begin=invoked_at, end=completed_at)
    return _StaleAcks(acks, rows=rows[stale], newer_rows=rows[newer])


def _stale_anomaly(
    facts: Facts, acks: Acks, kind: str, severity: Severity, stale_ack: int, higher_term_ack: int
) -> Anomaly:
    """Return the finding for a send that a deposed leader acknowledged after a higher term had acknowledged another.
    `stale_ack` and `higher_term_ack` index the arrays of `acks`."""
    history = facts.history
    group = acks.groups[int(acks.group[stale_ack])]
    stale_send = int(acks.row[stale_ack])  # its row in `history.sends`
    newer_send = int(acks.row[higher_term_ack])
    text = (
        f"{send_text(history, stale_send)}, but term {int(acks.term[higher_term_ack])} of {group} had acknowledged "
        f"before it began: {send_text(history, newer_send)}"
    )
    events = tuple(sorted(history.sends.events_of(newer_send) + history.sends.events_of(stale_send)))
    return Anomaly(kind, severity, text, scope=group, ops=events, core=events)


def report_impossible_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report acknowledgements that promised more copies than the leader could have made. For example, it promised 2
    copies while faults cut it off from all other replicas."""
    promised = _promises_replication(facts, acks)
    for number, node in enumerate(acks.nodes):
        rows = np.flatnonzero((acks.node == number) & promised)
        group = facts.history.meta.group_of_node(node)
        if len(rows) and group is not None:
            _LeaderPromises(facts, acks, rows, group, node).report_impossible(findings)


class _LeaderPromises:
    """The sends for which one leader promised copies, each with the number of other replicas that it could reach."""

    def __init__(self, facts: Facts, acks: Acks, rows: Int, group: str, node: str) -> None:
        """Take the `rows` of `acks` that the leader `node` gave, and count the replicas it could reach during each."""
        self._facts = facts
        self._group = group
        self._node = node
        self._promised_copy_count = _promised_copies(facts, group)
        self._send_rows = acks.row[rows]
        self._sent_at = acks.begin[rows]
        self._answered_at = acks.end[rows]
        self._reachable_peers_by_send = _count_reachable_peers(facts, group, node, self._sent_at, self._answered_at)

    def report_impossible(self, findings: Findings) -> None:
        """Report the sends that the leader acknowledged while it could reach too few replicas for the promised copies.
        With an in-sync replica set this is only a note, since the set may have shrunk to the leader."""
        may_answer_alone = self._facts.history.meta.elects(self._group) == "in-sync"
        kind = "impossible-ack-weak" if may_answer_alone else "impossible-ack"
        severity = Severity.NOTE if may_answer_alone else Severity.VIOLATION
        impossible = self._sends_with_too_few_peers()
        for index in impossible[: kept_per_type()].tolist():
            findings.found(self._impossible_ack_anomaly(index, kind, severity))
        findings.count_beyond_kept(kind, severity, total=len(impossible))

    def _sends_with_too_few_peers(self) -> Int:
        """Return the indices of the sends during which the leader reached too few replicas for the promised copies."""
        # If this node was down throughout a send, another node must have answered it.
        was_down = _lies_within_spans(surely_down(self._facts, self._node), self._sent_at, self._answered_at)
        return np.flatnonzero((self._reachable_peers_by_send + 1 < self._promised_copy_count) & ~was_down)

    def _impossible_ack_anomaly(self, index: int, kind: str, severity: Severity) -> Anomaly:
        """Return the finding for one send whose promised copies cannot have been made."""
        send = int(self._send_rows[index])
        text = (
            f"{send_text(self._facts.history, send)}: that promises {self._promised_copy_count} copies, but "
            f"{self._node} could reach {int(self._reachable_peers_by_send[index])} other replica(s) all that time"
        )
        fault, events = _fault_and_events(self._facts, send, int(self._sent_at[index]))
        return Anomaly(kind, severity, text, scope=self._group, ops=events, core=events, fault=fault)


def _count_reachable_peers(facts: Facts, group: str, node: str, begins: Int, ends: Int) -> Int:
    """Count for each time interval the other replicas that a node may have reached at some instant in it."""
    counts = np.zeros(len(begins), dtype=np.int64)
    for peer in _possible_peers(facts, group, node):
        was_cut_off = _lies_within_spans(surely_unreachable(facts, node, peer), begins, ends)
        counts += ~was_cut_off
    return counts


def _fault_and_events(facts: Facts, send: int, sent_ns: int) -> tuple[str | None, tuple[int, ...]]:
    """Return the id of the first fault that was in force when a send began (or None), and the events of both."""
    events = facts.history.sends.events_of(send)
    for fault in facts.windows:
        if fault.inject_end <= sent_ns <= fault.heal_begin:
            return fault.id, tuple(sorted((*events, *fault.ops)))
    return None, tuple(sorted(events))


def _possible_peers(facts: Facts, group: str, node: str) -> list[str]:
    """Return the other nodes that may have held a copy: the configured ones, and all that joined or replaced one."""
    configured = facts.history.meta.groups[group]
    members = {*configured.nodes, *configured.voters}
    for change in facts.observed.memberships:
        if change.group == group:
            members.update(change.voters)
    members.update(status.node for status in facts.observed.statuses if status.group == group)
    return sorted(members - {node})


def _promised_copies(facts: Facts, group: str) -> int:
    """Return how many copies an acknowledgement promises. If the members changed, the smallest quorum counts."""
    changes = [change for change in facts.observed.memberships if change.group == group]
    are_new_members_known = any(change.voters for change in changes)
    later_quorums = [change.quorum for change in changes] if are_new_members_known else []
    return min([_configured_copies(facts, group), *later_quorums])


def _configured_copies(facts: Facts, group: str) -> int:
    """Return the copies that a group is configured to make: at least one, and in Raft at least a majority."""
    configured = facts.history.meta.groups[group]
    majority = configured.votes  # as many as an election needs
    return max(configured.copies, majority if facts.history.meta.abilities.commits_by_majority else 1)


def _lies_within_spans(spans: Sequence[tuple[int, int]], begin: Int, end: Int) -> Mask:
    """Mark the intervals that lie wholly inside one of the (disjoint, sorted) spans."""
    if not spans:
        return np.zeros(len(begin), dtype=bool)
    span_begins = np.array([span[0] for span in spans], dtype=np.int64)
    span_ends = np.array([span[1] for span in spans], dtype=np.int64)
    last_begun = np.searchsorted(span_begins, begin, side="right") - 1
    inside: Mask = (last_begun >= 0) & (end <= span_ends[np.maximum(last_begun, 0)])
    return inside
