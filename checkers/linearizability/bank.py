"""Checks histories of the bank workload: transfers between accounts that never go below zero, and reads of balances.

A read with a wrong total or a negative balance is found in one pass over the history; other histories are searched.
"""

from collections.abc import Callable, Hashable, Sequence
from itertools import chain
from math import sumprod
from operator import itemgetter
from typing import Any, Final

import numpy as np

from checkers.linearizability.decision import DEFAULT, Budget, Decision, Options, Witness, decision_about_reads
from checkers.linearizability.encoding import numbered, one_row_each, recorded_operations, shape_error
from checkers.linearizability.operations import NEVER, HistoryError, Operation, Operations
from checkers.linearizability.search import Task, TransitionTable, table_search
from checkers.linearizability.sentences import operation_text, value_text

NAME: Final = "bank"
READ: Final = "read"
UNKNOWN_START: Final = (
    "the balances at the beginning are not stated, so any that fit the reads are allowed; --init states them"
)

Balances = tuple[tuple[Hashable, ...], tuple[int, ...]]
"""The accounts that a read shows, and their balances."""

Transfer = tuple[Hashable, Hashable, int]
"""The source account, the target account, and the amount."""

STATES_BETWEEN_CHECKS: Final = 1024
"""The budget is looked at once in so many new states."""

_TRANSFER: Final = itemgetter("from", "to", "amount")


class BankChecker:
    """Decides `bank`."""

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Compare the totals of all reads, which transfers do not change; search if they are equal."""
        initial = None if options.init is DEFAULT else _initial_balances(options.init)
        history = _BankHistory(recorded_operations(operations, NAME))
        witnesses = history.wrong_totals(initial)
        if witnesses or options.reads_alone:
            return decision_about_reads(NAME, history.ops, "totals of all reads", witnesses, "right in its totals")
        decision = history.search(initial, options)
        decision.notes = (UNKNOWN_START,) if initial is None else ()
        return decision


def totals_differ(operations: Sequence[Operation]) -> bool:
    """Tell whether the reads of a bank contradict each other whatever was transferred."""
    return bool(_BankHistory(operations).wrong_totals(None))


def _balances(result: Any) -> Balances:
    return (
        (tuple(result), tuple(result.values()))
        if isinstance(result, dict)
        else (tuple(range(len(result))), tuple(result))
    )


def _initial_balances(init: Any) -> Balances:
    if init.__class__ not in (dict, list) or any(held.__class__ is not int or held < 0 for held in _balances(init)[1]):
        raise HistoryError(f"the initial state of a bank is an object of whole balances from 0 up, not {init!r}")
    return _balances(init)


class _BankHistory:
    """The answered reads and the transfers that may have happened: their rows, and the number of what each says."""

    def __init__(self, source: Sequence[Operation]) -> None:
        self.ops = one_row_each(source)
        self.read_rows = [row for row, op in enumerate(source) if op.f == READ and op.outcome == "ok"]
        self.transfer_rows = [row for row, op in enumerate(source) if op.f == "transfer" and op.outcome != "fail"]
        try:
            reads = [_balances(source[row].result) for row in self.read_rows]
            transfers = [_TRANSFER(source[row].argument) for row in self.transfer_rows]
            amounts = chain(chain.from_iterable(map(itemgetter(1), reads)), map(itemgetter(2), transfers))
            is_regular = set(map(type, amounts)) <= {int} and {op.f for op in source} <= {READ, "transfer"}
            self.read_numbers, self.reads = numbered(reads)
            self.transfer_numbers, self.transfers = numbered(transfers)
        except KeyError, TypeError:
            is_regular = False
        if not is_regular:
            raise next(error for error in map(_shape_error, source) if error is not None)

    def wrong_totals(self, initial: Balances | None) -> list[Witness]:
        """Return a witness for each read whose total differs from that of the others, or that has a negative balance.

        All are of the class of the first.
        """
        totals = [None if held and min(held) < 0 else sum(held) for _, held in self.reads]
        total = sum(initial[1]) if initial else next((total for total in totals if total is not None), 0)
        if all(read_total == total for read_total in totals):
            return []
        rows_and_numbers = list(zip(self.read_rows, self.read_numbers.tolist(), strict=True))
        proof = [] if initial else [row for row, number in rows_and_numbers if totals[number] == total][:1]
        other = f"the {operation_text(self.ops, proof[0])} shows" if proof else "there was at the beginning"
        witnesses = []
        for row, number in rows_and_numbers:
            if totals[number] is None:
                overdrawn = next(account for account, held in zip(*self.reads[number], strict=True) if held < 0)
                text = f"shows account {value_text(str(overdrawn))} below zero"
                witnesses.append(Witness("negative", (row,), f"the {operation_text(self.ops, row)} {text}"))
            elif totals[number] != total:
                text = f"shows {totals[number]} in all, but {other} {total}, and transfers keep the total"
                witnesses.append(Witness("wrong-total", (*proof, row), f"the {operation_text(self.ops, row)} {text}"))
        return [witness for witness in witnesses if witness.anomaly == witnesses[0].anomaly]

    def search(self, initial: Balances | None, options: Options) -> Decision:
        """Search for an order of a history whose totals are right."""
        ops = self.ops
        bank = _Bank(self.reads, self.transfers, initial)
        classes = np.full(len(ops), -1, dtype=np.int64)
        classes[self.read_rows] = self.read_numbers
        classes[self.transfer_rows] = self.transfer_numbers + len(self.reads)
        rows = np.flatnonzero(classes >= 0)
        call = ops.call[rows]
        ret = ops.ret[rows]
        classes = classes[rows]
        if (ret < call).any():
            raise HistoryError(f"row {int(rows[np.argmax(ret < call)])} returns before its call")
        is_read = classes < len(self.reads)
        # The first read of an order sets unknown balances, so only reads that follow another one change nothing.
        pure = (is_read if initial else is_read & (call > ret[is_read].min(initial=NEVER))).tolist()
        search = table_search(
            NAME, ops, Task(call, ret, rows, None, lambda: pure), classes=classes, pure=pure,
            table=_BankTable(bank), inits=[bank.initial_state], budget=options.budget, engine=options.engine,
            why="a bank is searched",
        )  # fmt: skip
        state_of = search.state
        search.state = lambda number: bank.described(state_of(number))
        return search.decide()


class _Bank:
    """The specification of a bank. Operations are numbers: first the reads, then the transfers.

    Known balances are one integer with a field of bits for each account, so that a transfer is one addition. The
    highest bit of a field is set as long as its balance is not negative. Until a read shows unknown balances, a state
    holds the changes instead: for each account their sum, and the lowest point of that sum. An account that a read
    leaves out holds nothing.
    """

    def __init__(self, reads: Sequence[Balances], transfers: Sequence[Transfer], initial: Balances | None) -> None:
        known = [*reads, initial] if initial else reads
        layouts = dict.fromkeys(accounts for accounts, _ in known)
        names = chain(chain.from_iterable(layouts), chain.from_iterable(transfer[:2] for transfer in transfers))
        self.accounts = list(dict.fromkeys(map(str, names)))
        place = {account: place for place, account in enumerate(self.accounts)}
        self.transfers = [(place[str(source)], place[str(target)], amount) for source, target, amount in transfers]
        largest = (sum(known[0][1]) if known else 0) + max((abs(transfer[2]) for transfer in transfers), default=0)
        width = self.width = largest.bit_length() + 1
        self.guards = sum(1 << (width * (place + 1) - 1) for place in range(len(self.accounts)))
        units = {accounts: [1 << width * place[str(account)] for account in accounts] for accounts in layouts}
        packed = [int(sumprod(held, units[accounts])) + self.guards for accounts, held in known]
        self.read_count = len(reads)
        self.operands = packed[: len(reads)] + [
            (amount << width * target) - (amount << width * source) for source, target, amount in self.transfers
        ]
        no_changes = (0,) * len(self.accounts)
        self.initial_state: Hashable = packed[-1] if initial else (no_changes, no_changes)

    def step(self, state: Any, number: int) -> Hashable | None:
        """Return the state after an operation, None where it is illegal."""
        if state.__class__ is not int:
            return self._step_before_first_read(state[0], state[1], number)
        if number < self.read_count:
            return self.operands[number] if state == self.operands[number] else None
        after: int = state + self.operands[number]
        return after if after & self.guards == self.guards else None

    def _step_before_first_read(self, sums: tuple[int, ...], lows: tuple[int, ...], number: int) -> Hashable | None:
        if number < self.read_count:
            balances = self._unpacked(self.operands[number])
            was_covered = all(held - net + low >= 0 for held, net, low in zip(balances, sums, lows, strict=True))
            return self.operands[number] if was_covered else None
        source, target, amount = self.transfers[number - self.read_count]
        changed = list(sums)
        changed[source] -= amount
        changed[target] += amount
        return tuple(changed), tuple(map(min, lows, changed, strict=False))

    def _unpacked(self, state: int) -> list[int]:
        mask = (1 << self.width - 1) - 1
        return [state >> self.width * place & mask for place in range(len(self.accounts))]

    def described(self, state: Any) -> Any:
        """Return a state for reports."""
        if state.__class__ is not int:
            return {"changes": dict(zip(self.accounts, state[0], strict=True))}
        return dict(zip(self.accounts, self._unpacked(state), strict=True))


class _BankTable(TransitionTable):
    """The transitions of a bank. A step is so short that calls and looks at the clock would take most of the time."""

    def __init__(self, bank: _Bank) -> None:
        super().__init__(bank.step)
        self.bank = bank

    def budgeted(self, budget: Budget) -> Callable[[int, int], int]:
        """Return `next` as one function, which does the steps from known balances itself."""
        checked_next = super().budgeted(budget)
        states = self.states
        numbers = self._numbers
        operands = self.bank.operands
        read_count = self.bank.read_count
        guards = self.bank.guards

        def next_state(number: int, operation: int) -> int:
            state = states[number]
            if state.__class__ is not int:
                return checked_next(number, operation)
            if operation < read_count:
                return number if state == operands[operation] else -1
            after = state + operands[operation]
            if after & guards != guards:
                return -1
            count = len(states)
            if not count % STATES_BETWEEN_CHECKS:
                return checked_next(number, operation)
            next_number = numbers.setdefault(after, count)
            if next_number == count:
                states.append(after)
            return next_number

        return next_state


def _shape_error(op: Operation) -> HistoryError | None:
    """Return the error for an operation that does not have the shape of a bank's operation, None if it has."""
    transfer = op.argument
    if op.f == "transfer":
        if (
            transfer.__class__ is not dict
            or not {"from", "to", "amount"} <= transfer.keys()
            or transfer["amount"].__class__ is not int
        ):
            return shape_error(op, f"a transfer has from, to and a whole amount, not {transfer!r}")
        if not all(isinstance(transfer[end], str | int | float | None) for end in ("from", "to")):
            return shape_error(op, f"an account is a string or a number, unlike those of {transfer!r}")
    elif op.f != READ:
        return shape_error(op, "a bank has transfer and read")
    elif op.outcome == "ok" and (
        op.result.__class__ not in (dict, list) or any(held.__class__ is not int for held in _balances(op.result)[1])
    ):
        return shape_error(op, f"a read of a bank answers whole balances by account, not {op.result!r}")
    return None
