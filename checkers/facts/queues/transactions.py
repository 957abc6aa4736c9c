"""Lists a history's multi-message transactions, and which of their messages were in the queues at the end."""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import FAIL, NEVER, OK, Mask
from checkers.history.event import Event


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
        """Whether the transaction broke atomicity: one of its messages was read, and another is certainly missing."""
        return any(part.is_there for part in self.parts) and any(part.is_missing for part in self.parts)


def lists_only_committed(facts: Facts) -> bool:
    """Tell whether the replicas' dumps leave out the records of aborted and open transactions."""
    meta = facts.history.meta
    return meta.has_transactions and meta.claims.transactions != "checked-back"


def transactions_of(facts: Facts) -> list[Transaction]:
    """Return the transactions in the order of their beginnings, without those that were aborted on purpose."""
    events = facts.history.lab("transaction")
    if not events:
        return []
    is_missing_send = _certainly_missing_sends(facts)
    transactions = (_parse_transaction(facts, event, is_missing_send) for event in events)
    return [transaction for transaction in transactions if transaction is not None]


def _parse_transaction(facts: Facts, event: Event, is_missing_send: Mask) -> Transaction | None:
    """Return the transaction that an event lists; None if it has no recorded sends, as one aborted on purpose."""
    values = event.value["values"]
    input_positions = event.value.get("inputs") or [None] * len(values)  # only a pipeline has inputs
    messages = _sent_parts(facts, values, input_positions, is_missing_send)
    if not messages:
        return None
    commit_result = int(facts.history.sends.type[messages[-1].row])  # its sends complete with the commit
    outcome = {OK: "committed", FAIL: "failed"}.get(commit_result, "unknown")
    return Transaction(event.value["name"], event.time, outcome, tuple(messages))


def _sent_parts(
    facts: Facts, values: Sequence[str], input_positions: Sequence[int | None], is_missing_send: Mask
) -> list[Part]:
    """Return a `Part` for each of a transaction's messages (`values`) that has a recorded send.

    A message is there, certainly missing, or neither if that is unknown. In a consume-transform-produce pipeline,
    `input_positions` has the offset of the input from which each message was made.
    """
    parts = []
    for value, input_position in zip(values, input_positions, strict=True):
        message_index = facts.history.value_numbers.get(value)
        if message_index is None:
            continue
        send_row = int(facts.logs.send_by_value[message_index])
        if send_row >= 0:
            is_missing = bool(is_missing_send[send_row])
            is_there = bool(facts.logs.was_read_by_value[message_index]) and not is_missing
            parts.append(Part(value, send_row, input_position, is_there, is_missing))
    return parts


def _certainly_missing_sends(facts: Facts) -> Mask:
    """Mark the sends whose messages a conclusive final read lacks, and that cannot have expired."""
    conclusive_queues = np.flatnonzero(facts.drain.is_conclusive_by_queue)
    is_in_final_read: Mask = facts.logs.in_final_read_by_value[facts.history.sends.value]
    return (
        np.isin(facts.send_queue, conclusive_queues) & ~is_in_final_read & ~_may_have_expired(facts, is_in_final_read)
    )


def _may_have_expired(facts: Facts, is_in_final_read: Mask) -> Mask:
    """Mark the sends whose messages a retention limit may have deleted."""
    sends = facts.history.sends
    may_have_expired = ~facts.retention.beyond_limits(sends.value.astype(np.int64))  # "beyond": no limit deleted it
    # An unacknowledged send has no known offset. In a queue that retention has trimmed, its message may have expired
    # too, provided that it may be older than all surviving messages.
    for trimmed_queue in np.unique(facts.send_queue[may_have_expired]).tolist():
        in_queue = facts.send_queue == trimmed_queue
        may_precede_survivors = _began_before_first_ack(facts, among=in_queue & is_in_final_read)
        may_have_expired |= in_queue & (sends.type != OK) & may_precede_survivors
    return may_have_expired


def _began_before_first_ack(facts: Facts, among: Mask) -> Mask:
    """Mark the sends that began before any of the sends marked in `among` was acknowledged."""
    sends = facts.history.sends
    ack_events = sends.returned[among & (sends.type == OK)].astype(np.int64)
    began_before: Mask = sends.invoked < ack_events.min(initial=NEVER)
    return began_before
