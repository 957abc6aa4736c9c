"""Collects the evidence of two replicas whose logs diverge at an offset, to match it against known broker defects."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import numpy as np

from checkers.explanation.defects.loss_traces import TRACES_MAX, members_and_faults, traced_fault
from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump
from checkers.history.columns import NEVER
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
    """Yield the evidence for each such place in a group of two replicas. `read_logs` takes a node's name."""
    pairs = {group: dumps for group, dumps in facts.replicas.final.items() if len(dumps) == 2}
    places = [(group, offset) for group, dumps in pairs.items() for offset in differences(facts, *dumps)[:TRACES_MAX]]
    for group, offset in places:
        if not (copies := _messages_at(facts, pairs[group], offset)):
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
            differing=_differing_offsets(offset, *pairs[group]),
            logs={node: read_logs(node) for node in copies},
            group=group,
        )


def differences(facts: Facts, left: Dump, right: Dump) -> list[int]:
    """Return the offset at which each difference between two logs begins. It ends at their next equal record.
    Records at the end of only one log count if they include an acknowledged message."""
    if np.array_equal(left.offset, right.offset) and np.array_equal(left.digest, right.digest):
        return []
    shared, in_left, in_right = np.intersect1d(left.offset, right.offset, return_indices=True)
    if not len(shared):
        return []
    offsets = np.union1d(left.offset, right.offset)
    offsets = offsets[offsets >= max(left.offset[0], right.offset[0])]
    equal_offsets = shared[left.digest[in_left] == right.digest[in_right]]
    is_equal = np.isin(offsets, equal_offsets)
    beginnings = offsets[~is_equal & np.concatenate([[True], is_equal[:-1]])]
    acknowledged = facts.history.sends.value[facts.is_acknowledged_by_send]
    last = max(dump.offset[np.isin(dump.value, acknowledged)].max(initial=shared[-1]) for dump in (left, right))
    return [int(offset) for offset in beginnings if offset <= last]


def _differing_offsets(begin: int, left: Dump, right: Dump) -> dict[str, list[int]]:
    """Return by node the offsets of its records from `begin` up to the next one that is equal in both logs."""
    shared, in_left, in_right = np.intersect1d(left.offset, right.offset, return_indices=True)
    end = shared[(shared > begin) & (left.digest[in_left] == right.digest[in_right])].min(initial=NEVER)
    return {dump.node: dump.offset[(dump.offset >= begin) & (dump.offset < end)].tolist() for dump in (left, right)}


def _messages_at(facts: Facts, dumps: Sequence[Dump], offset: int) -> dict[str, list[StoredCopy]]:
    """Return by node the record at an offset; empty unless each log has a message there."""
    sends = facts.history.sends
    copies = {}
    for dump in dumps:
        rows = np.flatnonzero(dump.offset == offset)
        invocations = sends.invoked[np.isin(sends.value, dump.value[rows])]
        if not len(invocations):
            return {}
        sent_at = facts.history.time_of(int(invocations[0]))
        copies[dump.node] = [StoredCopy(offset, bool(dump.indexed[rows[0]]), sent_at)]
    return copies
