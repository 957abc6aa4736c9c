"""The transactions of several messages in a history, and which of their messages the final read has found."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import FAIL, NEVER, OK, Mask


@dataclass(frozen=True, slots=True)
class Part:
    """One message of a transaction that was to be committed. `row` is that of its send."""

    value: str
    row: int
    input: int | None  # in a pipeline, the position of the message from which it was made
    is_there: bool
    is_missing: bool  # certainly: the final read of its queue is complete, and no limit explains its absence


@dataclass(frozen=True, slots=True)
class Transaction:
    """A transaction that was to be committed; `outcome` is committed, failed or unknown."""

    name: str  # of its transactor
    time: int
    outcome: str
    parts: tuple[Part, ...]

    @property
    def is_torn(self) -> bool:
        """Whether one of its messages is there, and another is certainly not."""
        return any(part.is_there for part in self.parts) and any(part.is_missing for part in self.parts)


def transactions_of(facts: Facts) -> list[Transaction]:
    """Return the transactions in the order of their beginnings, without those that were aborted on purpose."""
    history = facts.history
    logs = facts.logs
    if not history.lab("transaction"):
        return []
    transactions = []
    missing = _missing(facts)
    for event in history.lab("transaction"):
        values = event.value["values"]
        parts = []
        for value, position in zip(values, event.value.get("inputs") or [None] * len(values), strict=True):
            number = history.value_numbers.get(value)
            if number is not None and (row := int(logs.sender[number])) >= 0:
                is_missing = bool(missing[row])
                is_there = bool(logs.seen[number]) and not is_missing
                parts.append(Part(value, row, position, is_there, is_missing))
        if parts:
            outcome = {OK: "committed", FAIL: "failed"}.get(int(history.sends.type[parts[-1].row]), "unknown")
            transactions.append(Transaction(event.value["name"], event.time, outcome, tuple(parts)))
    return transactions


def _missing(facts: Facts) -> Mask:
    """Mark the sends whose messages the topic certainly lacks, and not because of its limits.

    A message of unknown outcome has no known position. Where a limit has acted, it counts only if an older one stayed.
    """
    sends = facts.history.sends
    queue = facts.send_queue
    values = sends.value.astype(np.int64)
    has_stayed = facts.logs.drained[values]
    is_beyond_limits = facts.retention.beyond_limits(values)
    is_fully_read = np.append(facts.drain.decided, False)[queue]  # False is for the queue -1 (unknown)
    missing: Mask = is_fully_read & ~has_stayed & is_beyond_limits
    for trimmed_queue in np.unique(queue[~is_beyond_limits]).tolist():
        in_queue = queue == trimmed_queue
        answers_of_survivors = sends.returned[in_queue & has_stayed & (sends.type == OK)].astype(np.int64)
        may_precede_survivors = sends.invoked < answers_of_survivors.min(initial=NEVER)
        missing[in_queue & (sends.type != OK) & may_precede_survivors] = False
    return missing
