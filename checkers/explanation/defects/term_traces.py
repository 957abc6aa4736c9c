"""Collects the evidence of broken rules of replication, to match it against a broker's known defects.

Replicas may disagree about where their terms begin, a term may have several leaders, or a leader may acknowledge sends
without the guaranteed copies.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.checks.replication.impossible_acknowledgements import IMPOSSIBLE_ACK
from checkers.explanation.defects.loss_traces import members_and_faults, traced_fault
from checkers.facts.causes.loss_evidence import node_of
from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import acknowledgements, claims
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import value_text
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import ACKNOWLEDGED_ALONE, SHARED_TERMS, TERMS_DIFFER, LossTrace
from checkers.results.verdict import Severity, Verdict

TWO_LEADERS: Final = "two-leaders-one-term"
TABLES_DIFFER: Final = "term-table-mismatch"
TERM_FINDINGS: Final = (TABLES_DIFFER, "prefix-violation", "unreconciled-tail", "committed-divergence")
"""The findings that such replicas cause, since two records count as equal only if they belong to the same term."""


def term_traces(facts: Facts, read_logs: Callable[[str], Sequence[LogEntry]]) -> Iterator[LossTrace]:
    """Yield the evidence for each group whose replicas have the same records, but different tables of terms (epochs).

    Some replicas may lack the last records; the evidence names them. `read_logs` returns the log of the node with a
    given name.
    """
    for group, dumps in facts.replicas.final.items():
        distinct_tables = {dump.epochs for dump in dumps}
        pairs = _pairs_with_longest_log(facts, group) if len(distinct_tables) > 1 else []
        are_readable = all(dump.problem is None for dump in dumps)
        if pairs and are_readable and all(_is_part_of(dump, longest) for dump, longest in pairs):
            lagging = frozenset(dump.node for dump, longest in pairs if dump.end < longest.end)
            yield replace(_term_trace(facts, group, read_logs), lagging=lagging)


def shared_term_traces(
    facts: Facts, verdict: Verdict, read_logs: Callable[[str], Sequence[LogEntry]]
) -> Iterator[LossTrace]:
    """Yield the evidence for each group in which the verdict has found a term with several leaders."""
    anomalies = (anomaly for record in verdict.records for anomaly in record.anomalies)
    groups = {one.scope for one in anomalies if one.type == TWO_LEADERS and one.severity is Severity.VIOLATION}
    leaderships = claims(facts, acknowledgements(facts)) if groups else ()
    for group in sorted(groups):
        leaders: dict[int, set[str]] = {}
        for leadership in leaderships:
            if leadership.group == group:
                leaders.setdefault(leadership.term, set()).add(leadership.node)
        shared = {term: nodes for term, nodes in leaders.items() if len(nodes) > 1}
        yield LossTrace(
            outcome=SHARED_TERMS,
            cause=TWO_LEADERS,
            first_sent=facts.span.end,
            last_ack=facts.span.end,
            claims=facts.history.meta.claims,
            logs={node: read_logs(node) for nodes in shared.values() for node in sorted(nodes)},
            group=group,
            leaders=shared,
        )


def _pairs_with_longest_log(facts: Facts, group: str) -> list[tuple[Dump, Dump]]:
    """Pair each replica's log with the group's longest one: at the end, and before the lab restarted a hung cluster."""
    pairs = []
    for state in filter(None, (facts, facts.before_restart)):
        if dumps := state.replicas.final.get(group):
            longest = max(dumps, key=lambda dump: (dump.end, len(dump.offset)))
            pairs += [(dump, longest) for dump in dumps]
    return pairs


def _term_trace(facts: Facts, group: str, read_logs: Callable[[str], Sequence[LogEntry]]) -> LossTrace:
    """Return the evidence that a group's replicas disagree on where their leader terms begin.

    No message was lost, but `LossTrace` is the form in which all evidence is matched against known defects.
    """
    dumps = facts.replicas.final[group]
    dumped_at = dumps[0].time  # stands in for the times of messages, since none is affected
    return LossTrace(
        outcome=TERMS_DIFFER,
        cause="",
        first_sent=dumped_at,
        last_ack=dumped_at,
        claims=facts.history.meta.claims,
        logs={dump.node: read_logs(dump.node) for dump in dumps},
        group=group,
        term_starts={dump.node: _term_starts(dump) for dump in dumps},
    )


def _is_part_of(dump: Dump, longer: Dump) -> bool:
    """Tell whether another log has a replica's records at the same offsets. Retention may have removed the first
    records of either."""
    own = dump.offset >= longer.begin
    others = (longer.offset >= dump.begin) & (longer.offset <= dump.offset.max(initial=-1))
    has_same_offsets = np.array_equal(dump.offset[own], longer.offset[others])
    return has_same_offsets and np.array_equal(dump.digest[own], longer.digest[others])


def _term_starts(dump: Dump) -> dict[int, int]:
    """Return the offset at which each term (epoch) begins in a replica's log."""
    return {epoch.number: epoch.start for epoch in dump.epochs}


# --- Collects the evidence of sends that a leader acknowledged without the promised copies, and that were not lost.


def lone_acknowledgement_traces(
    facts: Facts, verdict: Verdict, read_logs: Callable[[str], Sequence[LogEntry]]
) -> Iterator[LossTrace]:
    """Yield a trace for each leader with such sends among the findings. Lost ones have a trace of their own."""
    findings = (one for record in verdict.records for one in record.anomalies if one.type == IMPOSSIBLE_ACK)
    group_by_value = {value: finding.scope for finding in findings for value in finding.values}
    if not group_by_value:
        return
    history, sends = facts.history, facts.history.sends
    lost = {*facts.lost.never_read_sends.tolist(), *facts.lost.read_then_lost_sends.tolist()}
    rows_by_leader: dict[tuple[str, str], list[int]] = {}
    for row, value in enumerate(sends.value.tolist()):
        if row not in lost and (group := group_by_value.get(value_text(history, value))):
            rows_by_leader.setdefault((group, node_of(facts, int(sends.node[row]))), []).append(row)
    for (group, leader), rows in rows_by_leader.items():
        members, faults = members_and_faults(facts, group)
        ack_times = history.events.time[sends.returned[rows]].tolist()
        yield LossTrace(
            outcome=ACKNOWLEDGED_ALONE,
            cause=IMPOSSIBLE_ACK,
            first_sent=history.time_of(int(sends.invoked[rows].min())),
            last_ack=max(ack_times),
            rows=rows,
            ack_times=ack_times,
            acknowledgers=frozenset([leader] if leader else ()),
            claims=history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={member: read_logs(member) for member in members},
            group=group,
        )
