"""Checks the linearizability of transactions over several registers (the model `multi-register`) by search.

Registers that no transaction connects are independent objects, and are searched apart.
"""

from collections.abc import Hashable, Sequence
from typing import Any, Final

import numpy as np

from checkers.linearizability.decision import DEFAULT, Decision, Options
from checkers.linearizability.encoding import Ids, multi_register
from checkers.linearizability.operations import NEVER, NULL, HistoryError, Operation, Operations
from checkers.linearizability.search import Task, TransitionTable, table_search
from checkers.linearizability.sentences import value_text

READ = "read"
WRITE = "write"
LEASE = "lease"

NO_PART: Final = -1
"""The part of a transaction without steps."""

Step = tuple[str, int, int]
"""The name of a step, the number of its register, and the id of its value or lease."""

State = tuple[int, ...]
"""The number of a part, then the id of the value and the id of the lease of each of its registers."""


class MultiRegisterChecker:
    """Decides `multi-register`."""

    name = "multi-register"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Search for an order of the transactions of each group of connected registers."""
        ops = operations if isinstance(operations, Operations) else multi_register(operations, options.init)
        if ops.a is None or ops.names is None:
            raise HistoryError("multi-register needs transactions as names")
        init = {} if options.init is DEFAULT or options.init is None else options.init
        if not isinstance(init, dict):
            raise HistoryError(f"the initial state of multi-register is an object from register to value, not {init!r}")
        registers = _Registers(ops.names, init, null_unknown=options.null_read == "unknown")
        matters = np.array(registers.observable(), dtype=bool)[ops.a] | (ops.ret != NEVER)
        rows = np.flatnonzero(matters) if matters.any() else np.arange(len(ops))
        part_of_row = np.array([registers.part_of(steps) for steps in registers.programs], np.int64)[ops.a[rows]]
        rows = rows[np.argsort(part_of_row, kind="stable")]
        parts, sizes = np.unique(part_of_row, return_counts=True)
        starts = np.concatenate([[0], np.cumsum(sizes)]).astype(np.int64) if len(parts) > 1 else None
        only_reads = [all(name == READ for name, _, _ in steps) for steps in registers.programs]
        pure = [only_reads[program] for program in ops.a[rows].tolist()]
        search = table_search(
            self.name,
            ops,
            Task(ops.call[rows], ops.ret[rows], rows, starts, lambda: pure),
            classes=ops.a[rows],
            pure=pure,
            table=TransitionTable(registers.step),
            inits=[registers.initial_state(part) for part in parts.tolist() or [NO_PART]],
            budget=options.budget,
            engine=options.engine,
            why="transactions over several registers are searched",
        )
        numbered = search.state
        search.state = lambda number: registers.described(numbered(number))
        return search.decide()


class _Registers:
    """The registers of a history, divided into independent parts, and its distinct transactions as programs."""

    def __init__(self, transactions: Sequence[Any], init: dict[Any, Any], *, null_unknown: bool) -> None:
        self.values = Ids()
        keys = Ids()
        self.programs: list[list[Step]] = [
            [
                (name, keys([key]) if key is None else keys(key), self.values(value))
                for name, key, value in steps
                if name != READ or value is not None or not null_unknown
            ]
            for steps in transactions
        ]
        self.first = {keys(key): self.values(value) for key, value in init.items()}
        self.keys = keys.names
        self.parent = list(range(len(self.keys)))
        for steps in self.programs:
            for _, register, _ in steps[1:]:
                self.parent[self._root(register)] = self._root(steps[0][1])
        self.members: dict[int, list[int]] = {NO_PART: []}
        self.place: list[int] = []
        """Where the value of each register stands in the state of its part."""
        for register in range(len(self.keys)):
            members = self.members.setdefault(self._root(register), [])
            self.place.append(1 + 2 * len(members))
            members.append(register)

    def _root(self, register: int) -> int:
        parent = self.parent
        while parent[register] != register:
            parent[register] = parent[parent[register]]
            register = parent[register]
        return register

    def part_of(self, steps: Sequence[Step]) -> int:
        """Return the part that a transaction belongs to."""
        return self._root(steps[0][1]) if steps else NO_PART

    def observable(self) -> list[bool]:
        """Tell for each program whether a read may show its effect.

        A pending transaction for which that is not so need not have happened, and only makes the search longer.
        """
        read = {step[1:] for steps in self.programs for step in steps if step[0] == READ}
        return [any(step[0] != WRITE or step[1:] in read for step in steps) for steps in self.programs]

    def initial_state(self, part: int) -> State:
        """Return the state of a part before the first transaction."""
        return (part, *(cell for register in self.members[part] for cell in (self.first.get(register, NULL), NULL)))

    def step(self, state: State, program: int) -> Hashable | None:
        """Return the state after a transaction, None if it would have read something else."""
        cells = list(state)
        for name, register, value in self.programs[program]:
            place = self.place[register]
            if name == READ:
                if cells[place] != value:
                    return None
            elif name == WRITE:
                cells[place] = value
                cells[place + 1] = NULL
            elif name == LEASE:
                cells[place + 1] = value
            elif cells[place + 1] == value:
                cells[place] = cells[place + 1] = NULL
        return tuple(cells)

    def described(self, state: State) -> dict[str, Any]:
        """Return a state as an object from key to value, for reports."""
        return {
            value_text(self.keys[register]): None if value == NULL else self.values.names[value]
            for register, value in zip(self.members[state[0]], state[1::2], strict=True)
        }
