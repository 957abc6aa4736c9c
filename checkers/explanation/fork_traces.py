"""Collects the evidence of two replicas whose logs are equal up to an offset, and have different messages there."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import numpy as np

from checkers.explanation.loss_traces import members_and_faults, traced_fault
from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import FORKED, LossTrace, StoredCopy

FORK_FINDINGS: Final = (
    "committed-divergence",
    "matching-violation",
    "prefix-violation",
    "unreconciled-tail",
    "under-replicated",
)
"""The findings that such logs cause."""


def fork_traces(facts: Facts, read_logs: Callable[[str], Sequence[LogEntry]]) -> Iterator[LossTrace]:
    """Yield the evidence for each such group of two replicas. `read_logs` takes a node's name."""
    for group, dumps in facts.replicas.final.items():
        if len(dumps) != 2 or not (copies := _first_different_messages(facts, *dumps)):
            continue
        _, faults = members_and_faults(facts, group)
        sent_at = [copy.sent for (copy,) in copies.values()]
        yield LossTrace(
            outcome=FORKED,
            cause="",
            first_sent=min(sent_at),
            last_ack=max(sent_at),
            claims=facts.history.meta.claims,
            faults=tuple(map(traced_fault, faults)),
            copies=copies,
            logs={node: read_logs(node) for node in copies},
            group=group,
        )


def _first_different_messages(facts: Facts, left: Dump, right: Dump) -> dict[str, list[StoredCopy]]:
    """Return by node the first record in which two logs differ; empty unless both are messages at the same offset."""
    count = min(len(left.offset), len(right.offset))
    differing = np.flatnonzero(left.digest[:count] != right.digest[:count])
    if not len(differing) or left.offset[differing[0]] != right.offset[differing[0]]:
        return {}
    row = differing[0]
    sends = facts.history.sends
    copies = {}
    for dump in (left, right):
        invocations = sends.invoked[sends.value == dump.value[row]]
        if not len(invocations):
            return {}
        sent_at = facts.history.time_of(int(invocations[0]))
        copies[dump.node] = [StoredCopy(int(dump.offset[row]), bool(dump.indexed[row]), sent_at)]
    return copies
