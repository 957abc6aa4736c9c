"""Finds sends that were acknowledged as replicated while faults kept the leader from reaching enough replicas.

For example, a master answers that two brokers have a message while its only slave is dead, or that all replicas in
sync have it while one of them is cut off. Only a send that lies wholly within proven faults counts, so one that was
under way at an injection or a healing is never reported.

The check one-leader-per-term reports them or, where no terms are known, acknowledgement-levels-hold.
"""

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.replication.leader_acknowledgements import promises_replication
from checkers.facts.causes.possible_copies import (
    Intervals,
    fault_and_events,
    is_promise_dropped,
    possible_copies,
    promised_copies,
    unreached_in_sync,
)
from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import Acks, prefix_maximum
from checkers.facts.text import send_text, value_text
from checkers.history.columns import Int, Mask
from checkers.results.verdict import Anomaly, Findings, Severity

IMPOSSIBLE_ACK: Final = "impossible-ack"
IMPOSSIBLE_ACK_WEAK: Final = "impossible-ack-weak"
IMPOSSIBLE_ACK_FINDINGS: Final = {
    IMPOSSIBLE_ACK: "A node acknowledged a send while it could not reach enough replicas.",
    IMPOSSIBLE_ACK_WEAK: "Note: the in-sync set may have shrunk to the {leader} while the send waited.",
}


def report_impossible_acknowledgements(facts: Facts, acks: Acks, findings: Findings) -> None:
    """Report the acknowledgements whose promised copies cannot have been made."""
    if facts.history.meta.traits.from_programs:  # a program may ask for less than the plan
        return
    is_promised = promises_replication(facts, acks).copy()
    for number, name in enumerate(acks.groups):
        is_promised &= ~((acks.group == number) & is_promise_dropped(facts, name, Intervals(acks.begin, acks.end)))
    for group, node in sorted(set(zip(acks.group[is_promised].tolist(), acks.node[is_promised].tolist(), strict=True))):
        rows = np.flatnonzero(is_promised & (acks.group == group) & (acks.node == node))
        _Promises(facts, acks, rows, acks.groups[group], acks.nodes[node] if node >= 0 else None).report(findings)


class _Promises:
    """The sends for which one leader has promised copies, each with the number that it can have made."""

    def __init__(self, facts: Facts, acks: Acks, rows: Int, group: str, node: str | None) -> None:
        """Take the `rows` of `acks` that the leader `node` gave; None stands for answers that name no node."""
        self._facts = facts
        self._group = group
        self._node = node
        self._promised = promised_copies(facts, group)
        self._send_rows = acks.row[rows]
        self._sends = Intervals(acks.begin[rows], acks.end[rows])
        self._possible = possible_copies(facts, group, node, self._sends)
        self._unreached = unreached_in_sync(facts, group, node, self._sends)

    def report(self, findings: Findings) -> None:
        """Report the sends with too few copies. Those that a shrinking in-sync set explains are only noted."""
        impossible = np.flatnonzero(self._are_too_few(self._possible))
        is_allowed = self._may_have_waited_for_shrink(impossible)
        violations = np.union1d(impossible[~is_allowed], np.flatnonzero([bool(node) for node in self._unreached]))
        for kind, severity, indices in (
            (IMPOSSIBLE_ACK, Severity.VIOLATION, violations),
            (IMPOSSIBLE_ACK_WEAK, Severity.NOTE, np.setdiff1d(impossible, violations)),
        ):
            report_capped(findings, self._anomalies(indices, kind, severity), total=len(indices))

    def _are_too_few(self, copies: Int) -> Mask:
        return (copies > 0) & (copies < self._promised)

    def _may_have_waited_for_shrink(self, impossible: Int) -> Mask:
        """Mark those of the impossible sends that a leader may confirm alone, since its followers left the in-sync set
        while they waited. The first such answer shows that the set is too small, so a later send must be refused."""
        meta = self._facts.history.meta
        if not meta.claims.min_in_sync:
            return np.full(len(impossible), meta.has_unknown_minimum and meta.elects(self._group) == "in-sync")
        begin, end = self._sends.begin[impossible], self._sends.end[impossible]
        earlier_begin, _ = prefix_maximum(end=end, key=begin, begin=begin)  # of an impossible send answered before
        since_earlier = possible_copies(self._facts, self._group, self._node, Intervals(earlier_begin, end))
        return ~((earlier_begin >= 0) & self._are_too_few(since_earlier))

    def _anomalies(self, indices: Int, kind: str, severity: Severity) -> Iterator[Anomaly]:
        history = self._facts.history
        for index in indices.tolist():
            send = int(self._send_rows[index])
            text = f"{send_text(history, send)}: that promises {self._broken_promise_text(index)} all that time"
            fault, events = fault_and_events(self._facts, history.sends.events_of(send), int(self._sends.begin[index]))
            values = (value_text(history, int(history.sends.value[send])),)
            yield Anomaly(kind, severity, text, scope=self._group, values=values, ops=events, core=events, fault=fault)

    def _broken_promise_text(self, index: int) -> str:
        meta = self._facts.history.meta
        leader = self._node or f"the {meta.words.leader}"
        copies = int(self._possible[index])
        if self._unreached[index]:
            return f"a copy on every replica in sync, but {leader} could not reach {self._unreached[index]}"
        if meta.elects(self._group) == "leaderless":
            return f"{self._promised} copies, but only {copies} replica(s) ran"
        return f"{self._promised} copies, but {leader} could reach {copies - 1} other replica(s)"
