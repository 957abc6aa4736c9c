"""Finds sends that a leader acknowledged after a newer one had replaced it, for the check one-leader-per-term."""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import Acks, prefix_maximum
from checkers.facts.text import send_text
from checkers.history.columns import Int, Mask
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type


def term_decreases(terms: Int, *, begin: Int, end: Int) -> tuple[Int, Int]:
    """Find where a term went backwards. Observation i saw `terms[i]` at some time from `begin[i]` to `end[i]`.

    Returns two parallel arrays of indices: the observations that began after a higher term had been seen, and for each
    the earlier observation with the highest term.
    """
    # For each observation: the highest term among those that had ended before it began, and which one saw it.
    highest_ended_term, index_of_highest = prefix_maximum(end=end, key=terms, begin=begin)
    lower = np.flatnonzero(terms < highest_ended_term)
    return lower, index_of_highest[lower]


def promises_replication(facts: Facts, acks: Acks) -> Mask:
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
    promises_replication_by_ack = promises_replication(facts, acks)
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
