"""Finds out whether a read depends on an earlier write or has lost it, by checking the history without that write.

Take `write(1)`, a kill, and `read() → 1`. Without the write, the read is illegal, so it depends on that change. With
`read() → null` the history is legal only without the write, so that change is lost. Both questions work for any model.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, Final

from checkers import api
from checkers.facts.faults.fault_effects import SILENCES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER
from checkers.linearizability.decision import grown_budget
from checkers.linearizability.formats import transactions
from checkers.linearizability.formats.keys import KEYED_MODELS
from checkers.linearizability.partitions import partition_by_key
from checkers.linearizability.subhistory import as_pending, hashable
from checkers.results.verdict import Validity

BUDGET: Final = api.Budget(wall_ms=5_000, nodes=2_000_000)


class KeyHistory:
    """The operations on one object that may have taken effect, in the order of their invocations."""

    def __init__(self, operations: Sequence[api.Operation], model: Any, reads: Sequence[str]) -> None:
        """`model` is a built-in model's name or a user's object. `reads` names the operations that change nothing."""
        self.operations = operations
        self._model = model
        self.changes = sorted((one for one in operations if _is_acknowledged_change(one, model, reads)), key=end_ns)

    @cached_property
    def is_illegal(self) -> bool:
        """Whether the operations are proven to have no legal order."""
        return self._validity(self.operations) is Validity.INVALID

    def depends_on_changes(self, before_ns: int, after_ns: int) -> bool:
        """Tell whether an answer after one time needs a change that was acknowledged before another."""
        if self._model == "bank":  # it may begin with any balances, so only an earlier read makes a loss visible
            reads = [one for one in self.operations if one.f == "read" and one.outcome == "ok"]
            return bool(reads) and end_ns(reads[0]) < before_ns and begin_ns(reads[-1]) >= after_ns
        return self._validity(self._remaining(0, before_ns, after_ns)) is Validity.INVALID

    def is_legal_until(self, time_ns: int) -> bool:
        """Tell whether the answers before a time have a legal order."""
        return self._validity(self._remaining(time_ns, int(NEVER), int(NEVER))) is Validity.VALID

    def fits_rollback(self, to_ns: int, before_ns: int, after_ns: int) -> bool:
        """Tell whether the answers from `after_ns` on are legal if all from `to_ns` to `before_ns` is undone."""
        remaining = self._remaining(to_ns, before_ns, after_ns)
        if self._model == "bank":  # without an earlier read any balances fit, but only equal ones look like a new bank
            first = next((one for one in remaining if one.f == "read" and one.outcome == "ok"), None)
            if first is not None and begin_ns(first) >= after_ns and not _has_equal_balances(first.result):
                return False
        return self._validity(remaining) is Validity.VALID

    def fits_expiry(self, time_ns: int) -> bool:
        """Tell whether the operations are legal if the key was deleted at a time when none was in progress."""
        earlier = [one for one in self.operations if begin_ns(one) < time_ns]
        later = [one for one in self.operations if begin_ns(one) >= time_ns]
        return self._validity(earlier) is Validity.VALID and self._validity(later) is Validity.VALID

    def _remaining(self, gap_begin_ns: int, gap_end_ns: int, resume_ns: int) -> list[api.Operation]:
        """Return the operations without those inside a gap. Those that overlap one of its ends, or begin between it
        and `resume_ns`, get an unknown outcome."""
        remaining = []
        for operation in self.operations:
            if end_ns(operation) < gap_begin_ns or begin_ns(operation) >= resume_ns:
                remaining.append(operation)
            elif begin_ns(operation) < gap_begin_ns or end_ns(operation) >= gap_end_ns != NEVER:
                remaining.append(as_pending(operation))
        return remaining

    def _validity(self, operations: Sequence[api.Operation]) -> Validity:
        try:
            decision = api.check(api.History(operations), self._model, budget=grown_budget(BUDGET, len(operations)))
        except Exception as error:  # a user's model may fail in a state that the whole history never reaches
            if isinstance(self._model, str) and not isinstance(error, api.HistoryError):
                raise
            return Validity.UNKNOWN
        # Without a search, these models are undecided only if the values were not read back, which is legal.
        is_merely_unread = self._model in ("set-full", "total-queue") and not decision.nodes and not decision.counts
        return Validity.VALID if is_merely_unread or decision.is_vacuous else decision.validity


def key_histories(operations: Sequence[api.Operation], model: Any, reads: Sequence[str]) -> Iterator[KeyHistory]:
    """Yield the history of each independent object that has an acknowledged change."""
    return (history for history in all_key_histories(operations, model, reads) if history.changes)


def all_key_histories(operations: Sequence[api.Operation], model: Any, reads: Sequence[str]) -> list[KeyHistory]:
    """Return the history of each independent object."""
    model = api.judged_as(api.History(operations), model)

    def key_of(operation: api.Operation) -> Any:
        if not isinstance(model, str):
            return model.partition(operation)
        return hashable([operation.key, operation.argument[0] if model in KEYED_MODELS else None])

    effective = [operation for operation in operations if operation.outcome != "fail"]
    return [KeyHistory(own, model, reads) for own in partition_by_key(effective, key_of).values()]


def struck_between(fault: RecordedFault) -> tuple[int, int]:
    """Return the time until which an acknowledgement precedes a fault, and that from which a request follows it."""
    stays_silent = fault.has(*SILENCES) and not fault.has(Effect.RESTARTS_PROCESS)
    return fault.inject_end if stays_silent else fault.inject_begin, fault.inject_end


def begin_ns(operation: api.Operation) -> int:
    """Return when an operation was invoked."""
    return operation.invoked_time or 0


def end_ns(operation: api.Operation) -> int:
    """Return when an operation was answered; NEVER if its outcome is unknown."""
    return int(NEVER) if operation.outcome == "info" else operation.returned_time or 0


def _is_acknowledged_change(operation: api.Operation, model: Any, reads: Sequence[str]) -> bool:
    if operation.outcome != "ok":
        return False
    if not isinstance(model, str):
        return operation.f not in reads
    if operation.f == "txn":
        return transactions.writes(operation.argument)
    if operation.f in ("dequeue", "drain"):
        return operation.result not in (None, [])
    return operation.f not in ("read", "get") and operation.result is not False


def _has_equal_balances(balances: Any) -> bool:
    return len(set(balances.values() if isinstance(balances, dict) else balances)) <= 1
