"""Checks histories of the bank workload: transfers between accounts that never go below zero, and reads of balances.

A read with a wrong total or a negative balance is found in one pass over the history; other histories are searched.
"""

from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from itertools import chain
from operator import itemgetter
from typing import Any, Final

import numpy as np

from checkers.linearizability.decision import DEFAULT, Budget, Decision, Options, Witness, decision_about_reads
from checkers.linearizability.encoding import numbered, one_row_each, recorded_operations, shape_error
from checkers.linearizability.operations import NEVER, HistoryError, Int, Operation, Operations
from checkers.linearizability.search import Task, TransitionTable, table_search
from checkers.linearizability.sentences import operation_text, value_text

NAME: Final = "bank"
READ: Final = "read"
UNKNOWN_START: Final = (
    "the balances at the beginning are not stated, so any that fit the reads are allowed; --init states them"
)

Transfer = tuple[Hashable, Hashable, int]
"""The source account, the target account, and the amount."""

STATES_BETWEEN_CHECKS: Final = 1024
"""The budget is looked at once in so many new states."""

WORD_BITS: Final = 62
"""numpy computes with numbers of so many bits, and Python with larger ones."""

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


def _by_account(result: Any) -> dict[Hashable, Any]:
    return result if isinstance(result, dict) else dict(enumerate(result))


def _has_whole_balances(result: Any) -> bool:
    return result.__class__ in (dict, list) and all(held.__class__ is int for held in _by_account(result).values())


def _initial_balances(init: Any) -> _Balances:
    if not _has_whole_balances(init) or min(_by_account(init).values(), default=0) < 0:
        raise HistoryError(f"the initial state of a bank is an object of whole balances from 0 up, not {init!r}")
    return _Balances([init])


class _Balances:
    """What some reads show, as columns with a row for each balance. An object for each read would take most of the
    time of a check. Raises TypeError unless all balances are whole numbers."""

    def __init__(self, results: Sequence[Any]) -> None:
        self.results = results
        self._read_numbers = np.repeat(np.arange(len(results)), np.fromiter(map(len, results), np.int64, len(results)))
        accounts: list[Hashable] = []
        held: list[int] = []
        for result in results:  # a list extends itself from a dict much faster than from an iterator
            if isinstance(result, dict):
                accounts += result
                held += result.values()
            else:
                accounts += range(len(result))
                held += result
        if not set(map(type, held)) <= {int}:
            raise TypeError("a balance is a whole number")
        self._held = _summable(held)
        first = accounts[: len(results[0])] if results else []
        is_repeated = accounts == first * len(results)  # as in most histories
        numbers, self.accounts = numbered(first if is_repeated else accounts)
        self._account_numbers = np.tile(numbers, len(results)) if is_repeated else numbers

    def totals(self) -> list[int | None]:
        """Return the sum of each read's balances, None if one of them is negative."""
        sums = np.zeros(len(self.results), self._held.dtype)
        np.add.at(sums, self._read_numbers, self._held)
        totals: list[int | None] = [*sums.tolist()]
        for number in self._read_numbers[self._held < 0].tolist():
            totals[number] = None
        return totals

    def packed(self, place_of: dict[str, int], width: int, guards: int) -> list[int]:
        """Return the state of `_Bank` that each read shows."""
        fields = max(1, WORD_BITS // width)  # of one word
        places = np.array([place_of[str(account)] for account in self.accounts], np.int64)
        kind = np.dtype(object if width > WORD_BITS else np.int64)
        shifted = self._held.astype(kind) << (places % fields * width).astype(kind)[self._account_numbers]
        count = len(self.results)
        words = np.zeros((len(place_of) // fields + 1, count), kind)
        np.add.at(words.reshape(-1), (places // fields * count)[self._account_numbers] + self._read_numbers, shifted)
        states = np.full(count, guards, object)
        for number, word in enumerate(words):
            states += word.astype(object) << number * fields * width
        packed: list[int] = states.tolist()
        return packed


def _summable(numbers: list[int]) -> Int:
    """Return an array in which no sum of these numbers overflows."""
    with suppress(OverflowError):
        small = np.fromiter(numbers, np.int64, len(numbers))
        if max(int(small.max(initial=0)), -int(small.min(initial=0))) * len(small) < 1 << WORD_BITS:
            return small
    return np.array(numbers, object)


class _BankHistory:
    """The answered reads and the transfers that may have happened: their rows, and what they say."""

    def __init__(self, source: Sequence[Operation]) -> None:
        self.ops = one_row_each(source)
        self.read_rows: list[int] = []
        self.transfer_rows: list[int] = []
        results = []
        transfers = []
        is_regular = True
        try:
            for row, op in enumerate(source):
                if op.f == READ:
                    if op.outcome == "ok":
                        self.read_rows.append(row)
                        results.append(op.result)
                elif op.f != "transfer":
                    is_regular = False
                elif op.outcome != "fail":
                    self.transfer_rows.append(row)
                    transfers.append(_TRANSFER(op.argument))
            is_regular &= set(map(type, map(itemgetter(2), transfers))) <= {int}
            self.reads = _Balances(results)
            self.transfer_numbers, self.transfers = numbered(transfers)
        except KeyError, TypeError:
            is_regular = False
        if not is_regular:
            raise next(error for error in map(_shape_error, source) if error is not None)

    def wrong_totals(self, initial: _Balances | None) -> list[Witness]:
        """Return a witness for each read whose total differs from that of the others, or that has a negative balance.

        All are of the class of the first.
        """
        totals = self.reads.totals()
        total = initial.totals()[0] if initial else next((total for total in totals if total is not None), 0)
        if totals.count(total) == len(totals):
            return []
        proof = [self.read_rows[totals.index(total)]] if not initial and total in totals else []
        other = f"the {operation_text(self.ops, proof[0])} shows" if proof else "there was at the beginning"
        witnesses = []
        for row, result, read_total in zip(self.read_rows, self.reads.results, totals, strict=True):
            if read_total is None:
                overdrawn = next(name for name, held in _by_account(result).items() if held < 0)
                text = f"shows account {value_text(str(overdrawn))} below zero"
                witnesses.append(Witness("negative", (row,), f"the {operation_text(self.ops, row)} {text}"))
            elif read_total != total:
                text = f"shows {read_total} in all, but {other} {total}, and transfers keep the total"
                witnesses.append(Witness("wrong-total", (*proof, row), f"the {operation_text(self.ops, row)} {text}"))
        return [witness for witness in witnesses if witness.anomaly == witnesses[0].anomaly]

    def search(self, initial: _Balances | None, options: Options) -> Decision:
        """Search for an order of a history whose totals are right."""
        ops = self.ops
        bank = _Bank(self.reads, self.transfers, initial)
        classes = np.full(len(ops), -1, dtype=np.int64)
        classes[self.read_rows] = bank.read_numbers
        classes[self.transfer_rows] = self.transfer_numbers + bank.read_count
        rows = np.flatnonzero(classes >= 0)
        call = ops.call[rows]
        ret = ops.ret[rows]
        classes = classes[rows]
        if (ret < call).any():
            raise HistoryError(f"row {int(rows[np.argmax(ret < call)])} returns before its call")
        is_read = classes < bank.read_count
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

    def __init__(self, reads: _Balances, transfers: Sequence[Transfer], initial: _Balances | None) -> None:
        known = [reads, initial] if initial else [reads]
        names = chain(*(balances.accounts for balances in known), *(transfer[:2] for transfer in transfers))
        self.accounts = list(dict.fromkeys(map(str, names)))
        place = {account: place for place, account in enumerate(self.accounts)}
        self.transfers = [(place[str(source)], place[str(target)], amount) for source, target, amount in transfers]
        total = sum(_by_account(known[-1].results[0]).values()) if known[-1].results else 0
        largest = total + max((abs(transfer[2]) for transfer in transfers), default=0)
        width = self.width = largest.bit_length() + 1
        self.guards = sum(1 << (width * (place + 1) - 1) for place in range(len(self.accounts)))
        self.read_numbers, shown = numbered(reads.packed(place, width, self.guards))
        self.read_count = len(shown)
        self.operands: list[int] = shown + [
            (amount << width * target) - (amount << width * source) for source, target, amount in self.transfers
        ]
        no_changes = (0,) * len(self.accounts)
        self.initial_state: Hashable = initial.packed(place, width, self.guards)[0] if initial else (no_changes,) * 2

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
    elif op.outcome == "ok" and not _has_whole_balances(op.result):
        return shape_error(op, f"a read of a bank answers whole balances by account, not {op.result!r}")
    return None
