"""Checks whether a history of a counter, with additions and reads of the sum, is linearizable.

A read that no possible sum explains is found in one pass over the history; the remaining histories are searched.
Final reads, which come after all additions, need no search: each must be a possible sum.
"""

import collections
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability.decision import DEFAULT, Decision, Options, Witness, decision_about_reads
from checkers.linearizability.encoding import one_row_each, recorded_operations, return_time, shape_error
from checkers.linearizability.models import FINAL_READ
from checkers.linearizability.operations import NEVER, HistoryError, Operation, Operations
from checkers.linearizability.searched_models import UserModelChecker
from checkers.linearizability.sentences import operation_text
from checkers.linearizability.subhistory import as_pending
from checkers.results.verdict import Validity

READ: Final = "read"
METHOD: Final = "sums at the time of each read"
FINAL_METHOD: Final = "possible sums of all additions"
FINAL_PROMISE: Final = "right in the final reads"
SUMS_MAX: Final = 1_000_000
"""How many different sums of the additions of unknown outcome are listed before the verdict is unknown."""
FINAL_NOTE: Final = "if only the last reads have to show the sum, as in Maelstrom, use --assume counter-reads=final"


class Counter:
    """The specification of a counter: add(n), and read() -> the sum so far.

    The state None is a counter that nobody has added to. A read of it may answer None or 0.
    """

    def __init__(self, first: int | None, *, grows: bool) -> None:
        self.first = first
        self.grows = grows

    def init(self) -> int | None:
        """Return the first value."""
        return self.first

    def step(self, state: int | None, op: Operation) -> tuple[bool, int | None]:
        """Add the argument, or compare the result of a read with the sum."""
        if op.f == READ:
            return op.outcome == "info" or op.result in (state, state or 0), state
        return True, (state or 0) + op.argument

    def pure(self, op: Operation) -> bool:
        """Tell whether the operation is a read, which changes nothing."""
        return op.f == READ

    def may_reach(self, state: int | None, op: Operation) -> bool:
        """Tell whether a read can still become legal: a counter that only grows never returns to a smaller value."""
        if op.f != READ or op.outcome == "info":
            return True
        return state is None if op.result is None else not self.grows or (state or 0) <= op.result


class CounterChecker:
    """Decides `counter`."""

    name = "counter"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Compare each read with the least and the greatest possible sum; search if all are within these bounds."""
        source = recorded_operations(operations, self.name)
        for op in source:
            number = op.argument if op.f == "add" else 0 if op.outcome != "ok" or op.result is None else op.result
            if op.f not in ("add", READ) or number.__class__ is not int:
                raise shape_error(op, "a counter has add of a whole number, and read, which answers one or null")
        if options.null_read == "unknown":
            source = [as_pending(op) if _is_null_read(op) else op for op in source]
        initial = 0 if options.init is DEFAULT or options.init is None else options.init
        if initial.__class__ is not int:
            raise HistoryError(f"the initial state of a counter is a whole number, not {initial!r}")
        ops = one_row_each(source)
        witnesses = _out_of_bounds(ops, source, initial)
        only_final_reads = _has_only_final_reads(source)
        if only_final_reads and not witnesses:
            return _decide_final_reads(self.name, ops, source, initial)
        if witnesses or options.reads_alone:
            decision = decision_about_reads(self.name, ops, METHOD, witnesses, "within its bounds at each read")
            if only_final_reads:
                return replace(decision, promise=FINAL_PROMISE)
            return replace(decision, notes=(FINAL_NOTE,)) if _ends_well(source, witnesses) else decision
        grows = all(op.argument >= 0 for op in source if op.f == "add")
        first = None if initial == 0 and any(map(_is_null_read, source)) else initial
        decision = UserModelChecker(Counter(first, grows=grows), ignores_clients=True).decide(source, options)
        decision.model = self.name
        decision.why = "a counter is searched"
        return decision


def _is_null_read(op: Operation) -> bool:
    return op.f == READ and op.outcome == "ok" and op.result is None


def _last_addition(source: Sequence[Operation]) -> int:
    """Return the time of the last event of an addition that may have taken effect."""
    additions = (op for op in source if op.f == "add" and op.outcome != "fail")
    return max((op.invoked if return_time(op) == NEVER else return_time(op) for op in additions), default=-NEVER)


def _has_only_final_reads(source: Sequence[Operation]) -> bool:
    reads = [op for op in source if op.f == READ]
    if not reads or any(op.argument != FINAL_READ for op in reads):
        return False
    return min(op.invoked for op in reads) > _last_addition(source)


def _ends_well(source: Sequence[Operation], witnesses: Sequence[Witness]) -> bool:
    """Tell whether some reads are out of bounds, but not the last operation, which is a read after all additions."""
    if not witnesses:
        return False
    last = max(range(len(source)), key=lambda row: source[row].invoked)
    is_final = source[last].f == READ and source[last].invoked > _last_addition(source)
    return is_final and all(last not in witness.rows for witness in witnesses)


def _possible_sums(amounts: Iterable[int]) -> set[int] | None:
    """Return the sums of all subsets of the amounts; None if there are more than `SUMS_MAX`."""
    sums = {0}
    for amount, count in collections.Counter(amounts).items():
        left = count
        batch = 1
        while left:  # batches of 1, 2, 4, … equal amounts and the rest can make up every number of them
            step = min(batch, left) * amount
            sums |= {total + step for total in sums}
            if len(sums) > SUMS_MAX:
                return None
            left = max(0, left - batch)
            batch = 2 * batch
    return sums


def _decide_final_reads(name: str, ops: Operations, source: Sequence[Operation], initial: int) -> Decision:
    """Decide whether each read shows the sum of all acknowledged additions and any of those of unknown outcome."""
    additions = [op for op in source if op.f == "add" and op.outcome != "fail"]
    certain = initial + sum(op.argument for op in additions if return_time(op) != NEVER)
    sums = _possible_sums(op.argument for op in additions if return_time(op) == NEVER)
    if sums is None:
        reason = f"the additions of unknown outcome have more than {SUMS_MAX:,} possible sums"
        return Decision(
            name, Validity.UNKNOWN, FINAL_METHOD, "each read is judged alone", "core", ops, reasons=(reason,)
        )
    results = {row: op.result or 0 for row, op in enumerate(source) if op.f == READ and op.outcome == "ok"}
    witnesses = [
        Witness(
            "impossible-sum",
            (row,),
            f"the {operation_text(ops, row)} shows {result}, but the acknowledged additions make {certain}, and no "
            f"additions of unknown outcome add up to {result - certain}",
        )
        for row, result in results.items()
        if result - certain not in sums
    ]
    decision = decision_about_reads(name, ops, FINAL_METHOD, witnesses, FINAL_PROMISE)
    differ = not witnesses and len(set(results.values())) > 1
    notes = ("the final reads differ, which additions of unknown outcome explain",) if differ else ()
    return replace(decision, promise=FINAL_PROMISE, notes=notes)


def _out_of_bounds(ops: Operations, source: Sequence[Operation], first: int) -> list[Witness]:
    """Return a witness for each read outside the possible sums.

    At least the additions that had returned before the read count, at most those that were called before its return.
    A read of null shows that no addition has taken effect.
    """
    adds = [(row, op.argument) for row, op in enumerate(source) if op.f == "add" and op.outcome != "fail"]
    rows, amounts = (
        (np.array(column, dtype=object) for column in zip(*adds, strict=True)) if adds else (np.zeros(0), np.zeros(0))
    )

    def summed(times: Any, chosen: Any) -> Callable[[int, str], int]:
        """Return the sum of the chosen amounts up to a time."""
        places = np.argsort(times, kind="stable")
        ordered = times[places]
        sums = [0]
        for amount in np.where(chosen, amounts, 0)[places].tolist():
            sums.append(sums[-1] + amount)
        return lambda time, side: sums[int(np.searchsorted(ordered, time, side=side))]  # type: ignore[call-overload]

    add_rows = rows.astype(np.int64)
    is_positive = np.array([amount > 0 for amount in amounts], dtype=bool)
    calls = ops.call[add_rows]
    returns = ops.ret[add_rows]
    returned_increments = summed(returns, is_positive)
    returned_decrements = summed(returns, ~is_positive)
    called_increments = summed(calls, is_positive)
    called_decrements = summed(calls, ~is_positive)
    first_return = int(returns.min(initial=NEVER))
    witnesses = []
    for row, op in enumerate(source):
        if op.f != READ or op.outcome != "ok" or op.returned is None:
            continue
        least = first + returned_increments(op.invoked, "left") + called_decrements(op.returned, "right")
        most = first + called_increments(op.returned, "right") + returned_decrements(op.invoked, "left")
        if op.result is None:
            if first or first_return < op.invoked:
                reason = f"the counter began at {first}" if first else "an addition had been acknowledged before"
                witnesses.append(
                    Witness("out-of-bounds", (row,), f"the {operation_text(ops, row)} shows null, but {reason}")
                )
        elif not least <= op.result <= most:
            possible = str(least) if least == most else f"between {least} and {most}"
            text = f"the {operation_text(ops, row)} shows {op.result}, but the counter was {possible} at that time"
            witnesses.append(Witness("out-of-bounds", (row,), text))
    return witnesses


def minimize_counter(
    operations: list[Operation],
    proof: Iterable[Operation],
    take: Callable[[list[Operation]], list[Operation] | None],
    shrink: Callable[[Sequence[Any], Callable[[list[Any]], bool]], list[Any]],
) -> tuple[list[Operation], int]:
    """Return a part of a counter's history that is illegal by itself, and by how much its reads were lowered.

    The sum of all additions before the remaining reads can be seen as the initial value, so reads may be counted from
    there, unless that makes the history legal. Additions called after all these reads do not matter.
    """
    proof_ids = {id(op) for op in proof}
    reads = [op for op in operations if op.f == READ and op.outcome == "ok"]

    def only(kept_reads: Sequence[Operation], lowered: bool) -> tuple[list[Operation], int]:
        kept = {id(op) for op in kept_reads}
        first_call = min((op.invoked for op in kept_reads), default=0)
        last_return = max((return_time(op) for op in kept_reads), default=NEVER)
        can_lower = lowered and not any(map(_is_null_read, kept_reads))
        initial_sum = 0
        remaining = []
        for op in operations:
            if op.f == READ:
                remaining += [op] if id(op) in kept else []
            elif can_lower and return_time(op) < first_call:
                initial_sum += op.argument
            elif op.invoked <= last_return:
                remaining.append(op)
        return [
            msgspec.structs.replace(op, result=op.result - initial_sum) if op.f == READ and initial_sum else op
            for op in remaining
        ], initial_sum

    def fails(lowered: bool, kept_reads: list[Operation]) -> bool:
        return take(only(kept_reads, lowered)[0]) is not None

    proof_reads = [read for read in reads if id(read) in proof_ids]
    for lowered in (True, False):
        for start in (proof_reads, reads):
            if start and fails(lowered, start):
                return only(shrink(start, partial(fails, lowered)), lowered)
    return operations, 0
