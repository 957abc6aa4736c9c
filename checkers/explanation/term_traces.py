"""Collects the evidence of replicas that have the same records, but disagree about where their terms begin."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import TERMS_DIFFER, LossTrace

TERM_FINDINGS: Final = ("term-table-mismatch", "prefix-violation", "unreconciled-tail", "committed-divergence")
"""The findings that such replicas cause, since two records count as equal only if they belong to the same term."""


def term_traces(facts: Facts, read_logs: Callable[[str], Sequence[LogEntry]]) -> Iterator[LossTrace]:
    """Yield the evidence for each group whose replicas have the same records, but different tables of terms (epochs).

    `read_logs` returns the log of the node with a given name.
    """
    for group, dumps in facts.replicas.final.items():
        distinct_tables = {dump.epochs for dump in dumps}
        if len(distinct_tables) > 1 and _are_records_equal(facts, group):
            yield _term_trace(facts, group, read_logs)


def _are_records_equal(facts: Facts, group: str) -> bool:
    """Tell whether a group's replicas have the same records, and had so before the lab restarted a hung cluster."""
    pairs = list(pairwise(facts.replicas.final[group]))
    if facts.before_restart:
        pairs += pairwise(facts.before_restart.replicas.final.get(group, ()))
    return all(_have_same_records(left, right) for left, right in pairs)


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


def _have_same_records(left: Dump, right: Dump) -> bool:
    """Tell whether two replicas' logs were read without a problem, and have the same records at the same offsets."""
    are_whole = left.problem is None and right.problem is None
    return are_whole and np.array_equal(left.offset, right.offset) and np.array_equal(left.digest, right.digest)


def _term_starts(dump: Dump) -> dict[int, int]:
    """Return the offset at which each term (epoch) begins in a replica's log."""
    return {epoch.number: epoch.start for epoch in dump.epochs}
