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
    """Yield a trace for each group whose replicas differ in their tables of terms, and in nothing else.

    If the lab has restarted all nodes, the records must have been the same before that, too.
    `read_logs` returns the log of the node with a given name.
    """
    for group, dumps in facts.replicas.final.items():
        distinct_term_tables = {dump.epochs for dump in dumps}
        if len(distinct_term_tables) < 2:
            continue
        dumps_before_restart = (facts.before_restart or facts).replicas.final.get(group, ())
        replica_pairs = [*pairwise(dumps_before_restart), *pairwise(dumps)]
        if not all(_have_same_records(left, right) for left, right in replica_pairs):
            continue
        yield LossTrace(
            outcome=TERMS_DIFFER,
            cause="",
            first_sent=dumps[0].time,
            last_ack=dumps[0].time,
            claims=facts.history.meta.claims,
            logs={dump.node: read_logs(dump.node) for dump in dumps},
            group=group,
            term_starts={dump.node: _term_starts(dump) for dump in dumps},
        )


def _have_same_records(left: Dump, right: Dump) -> bool:
    are_whole = left.problem is None and right.problem is None
    return are_whole and np.array_equal(left.offset, right.offset) and np.array_equal(left.digest, right.digest)


def _term_starts(dump: Dump) -> dict[int, int]:
    return {epoch.number: epoch.start for epoch in dump.epochs}
