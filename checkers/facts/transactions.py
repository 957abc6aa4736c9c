"""The transactions of several messages in a history, and which of their messages the final read has found."""

from __future__ import annotations

from dataclasses import dataclass

from checkers.facts.facts import Facts
from checkers.history.columns import FAIL, OK


@dataclass(frozen=True, slots=True)
class Part:
    """One message of a transaction that was to be committed. `row` is that of its send."""

    value: str
    row: int
    input: int | None  # in a pipeline, the position of the message from which it was made
    is_there: bool
    is_missing: bool  # certainly: the final read of its queue is complete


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
    history, logs = facts.history, facts.logs
    transactions = []
    for event in history.lab("transaction"):
        values, parts = event.value["values"], []
        for value, position in zip(values, event.value.get("inputs") or [None] * len(values), strict=True):
            number = history.value_numbers.get(value)
            if number is not None and (row := int(logs.sender[number])) >= 0:
                is_decided = bool(facts.drain.decided[facts.send_queue[row]]) and not history.meta.claims.limits
                is_there = bool(logs.seen[number])
                parts.append(Part(value, row, position, is_there, is_decided and not is_there))
        if parts:
            outcome = {OK: "committed", FAIL: "failed"}.get(int(history.sends.type[parts[-1].row]), "unknown")
            transactions.append(Transaction(event.value["name"], event.time, outcome, tuple(parts)))
    return transactions
