"""The transactions of several messages in a history, and which of their messages the final read has found."""

from __future__ import annotations

from collections.abc import Sequence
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
    if not history.lab("transaction"):
        return []
    transactions = []
    missing = _missing(facts)
    for event in history.lab("transaction"):
        values = event.value["values"]
        input_positions = event.value.get("inputs") or [None] * len(values)
        parts = _sent_parts(facts, values, input_positions, missing)
        if parts:
            last_send_type = int(history.sends.type[parts[-1].row])
            outcome = {OK: "committed", FAIL: "failed"}.get(last_send_type, "unknown")
            transactions.append(Transaction(event.value["name"], event.time, outcome, tuple(parts)))
    return transactions


def _sent_parts(
    facts: Facts, values: Sequence[str], input_positions: Sequence[int | None], is_missing_send: Mask
) -> list[Part]:
    """Return each message of a transaction that has a recorded send, with whether it is in the topic or missing."""
    parts = []
    for value, input_position in zip(values, input_positions, strict=True):
        number = facts.history.value_numbers.get(value)
        if number is None:
            continue
        send_row = int(facts.logs.send_by_value[number])
        if send_row >= 0:
            is_missing = bool(is_missing_send[send_row])
            is_there = bool(facts.logs.was_read_by_value[number]) and not is_missing
            parts.append(Part(value, send_row, input_position, is_there, is_missing))
    return parts


def _missing(facts: Facts) -> Mask:
    """Mark the sends whose messages the topic certainly lacks, and not because of its limits.

    A message of unknown outcome has no known position. Where a limit has acted, it counts only if an older one stayed.
    """
    sends = facts.history.sends
    queue = facts.send_queue
    values = sends.value.astype(np.int64)
    is_in_final_read = facts.logs.in_final_read_by_value[values]
    cannot_have_expired = facts.retention.beyond_limits(values)
    is_fully_read = np.append(facts.drain.is_conclusive_by_queue, False)[queue]  # False is for the queue -1 (unknown)
    missing: Mask = is_fully_read & ~is_in_final_read & cannot_have_expired
    for trimmed_queue in np.unique(queue[~cannot_have_expired]).tolist():
        in_queue = queue == trimmed_queue
        answers_of_survivors = sends.returned[in_queue & is_in_final_read & (sends.type == OK)].astype(np.int64)
        may_precede_survivors = sends.invoked < answers_of_survivors.min(initial=NEVER)
        missing[in_queue & (sends.type != OK) & may_precede_survivors] = False
    return missing
