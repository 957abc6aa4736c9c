"""Checks in O(n) whether a history of a grow-only set (the model `set`) is linearizable.

Reads show all members, so they must form a chain in which every add has its place. They are ordered by size; each must
hold all members of the one before. An add's place is between the last read without its member and the first read with
it, or after all reads. No operation may have returned before the call of one with an earlier place. Adding a member
again changes nothing, so the earliest call and return of its adds count.
"""

from dataclasses import dataclass, field
from typing import Final

import numpy as np

from checkers.linearizability.decision import Witness
from checkers.linearizability.operations import NEVER, Code, Int, Operations
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text

CLASSES: Final = ("duplicate", "unexpected", "fork", "lost", "future", "order")
KEPT: Final = 32


@dataclass(slots=True, eq=False)
class SetHistory:
    """The analysis of a set's history: the rows of each anomaly, and the place of each operation in the chain.

    `level` is the place. `floats` holds the least place of adds that repeat an earlier one. `causes` maps ~row of an
    anomalous row to the row that contradicts it, and the add of a member that returned first to the one that was called
    first.
    """

    ops: Operations
    rows: dict[str, list[int]] = field(default_factory=lambda: {name: [] for name in CLASSES})
    causes: dict[int, int] = field(default_factory=dict)
    level: dict[int, int] = field(default_factory=dict)
    floats: dict[int, int] = field(default_factory=dict)

    @property
    def counts(self) -> dict[str, int]:
        """Return how many anomalies of each class there are."""
        return {name: len(rows) for name, rows in self.rows.items() if rows}

    def items(self, row: int) -> Int:
        """Return the members that a read showed."""
        assert self.ops.items is not None
        assert self.ops.item_start is not None
        return self.ops.items[self.ops.item_start[row] : self.ops.item_start[row + 1]]


def sweep(ops: Operations) -> SetHistory:
    """Analyse a history of ADD and SET_READ rows."""
    history = SetHistory(ops)
    assert ops.a is not None
    adds: dict[int, list[int]] = {}
    for row in np.flatnonzero(ops.f == Code.ADD).tolist():
        adds.setdefault(int(ops.a[row]), []).append(row)
    reads = [row for row in np.flatnonzero(ops.f == Code.SET_READ).tolist() if ops.ret[row] != NEVER]
    sets = {}
    for row in reads:
        items = history.items(row).tolist()
        sets[row] = frozenset(items)
        if len(sets[row]) < len(items):
            history.rows["duplicate"].append(row)
        if not sets[row] <= adds.keys():
            history.rows["unexpected"].append(row)
    if history.counts:
        return history
    chain = sorted(reads, key=lambda row: len(sets[row]))
    place_of_member: dict[int, int] = {}
    read_number = 0
    previous_size = -1
    for row in chain:
        if len(sets[row]) != previous_size:
            read_number = read_number + 1
            previous_size = len(sets[row])
        for item in sets[row]:
            place_of_member.setdefault(item, 2 * read_number - 1)
        if len(place_of_member) != len(sets[row]):
            history.rows["fork"].append(row)
        history.level[row] = 2 * read_number
    if history.counts:
        return history
    entries: list[tuple[int, int, int, int]] = [
        (history.level[row], int(ops.call[row]), int(ops.ret[row]), row) for row in chain
    ]
    for item, rows in adds.items():
        first = min(rows, key=lambda row: int(ops.call[row]))
        first_returned = min(rows, key=lambda row: int(ops.ret[row]))
        if item not in place_of_member and ops.ret[first_returned] == NEVER:
            continue
        level = place_of_member.get(item, 2 * read_number + 1)
        history.level[first] = level
        history.floats.update({row: level for row in rows if row != first and ops.ret[row] != NEVER})
        entries.append((level, int(ops.call[first]), int(ops.ret[first_returned]), first_returned))
        if first != first_returned:
            history.causes[first_returned] = first
    _find_order_violations(history, sorted(entries))
    return history


def _find_order_violations(history: SetHistory, entries: list[tuple[int, int, int, int]]) -> None:
    """Find every operation that returned before the call of one with an earlier place."""
    code = history.ops.f
    latest = -(1 << 63)
    latest_row = -1
    pending = -(1 << 63)
    pending_row = -1
    level = -1
    for place, call, ret, row in entries:
        if place != level:
            latest = pending
            latest_row = pending_row
            level = place
        if ret < latest:
            is_add = code[row] == Code.ADD
            latest_is_add = code[latest_row] == Code.ADD
            name = "order" if is_add and latest_is_add else "future" if latest_is_add else "lost"
            history.rows[name].append(row)
            history.causes[~row] = latest_row
        if call > pending:
            pending = call
            pending_row = history.causes.get(row, row)


def witnesses(history: SetHistory) -> tuple[Witness, ...]:
    """Return up to 32 anomalies of each class with the operations that alone prove each."""
    return tuple(
        Witness(name, *_prove(history, name, row)) for name, rows in history.rows.items() for row in rows[:KEPT]
    )


def _adds_of(history: SetHistory, items: set[int]) -> tuple[int, ...]:
    """Return the rows that add some members."""
    assert history.ops.a is not None
    rows = np.flatnonzero(history.ops.f == Code.ADD).tolist()
    return tuple(row for row in rows if int(history.ops.a[row]) in items)


def _prove(history: SetHistory, name: str, row: int) -> tuple[tuple[int, ...], str]:
    """Return the rows that prove an anomaly, and a sentence about it.

    Of all members that a read shows, only the adds of those in question belong to the proof.
    """
    ops = history.ops
    assert ops.a is not None
    members_shown = set(history.items(row).tolist()) if ops.f[row] == Code.SET_READ else {int(ops.a[row])}
    if name == "duplicate":
        members, times = np.unique(history.items(row), return_counts=True)
        repeated = int(members[times > 1][0])
        return (
            *_adds_of(history, {repeated}),
            row,
        ), f"the {operation_text(ops, row)} shows {value_text(ops.value(repeated))} more than once"
    if name == "unexpected":
        unknown_members = members_shown - set(ops.a[ops.f == Code.ADD].tolist())
        names = ", ".join(value_text(ops.value(i)) for i in sorted(unknown_members))
        return (row,), f"the {operation_text(ops, row)} shows {names}, which nobody added"
    if name == "fork":
        other = next(
            r
            for r in np.flatnonzero(ops.f == Code.SET_READ).tolist()
            if ops.ret[r] != NEVER
            and len(history.items(r)) <= len(members_shown)
            and set(history.items(r).tolist()) - members_shown
        )
        other_members = set(history.items(other).tolist())
        only_in_other = min(other_members - members_shown)
        only_here = min(members_shown - other_members)
        text = (
            f"the {operation_text(ops, other)} shows {value_text(ops.value(only_in_other))} but not "
            f"{value_text(ops.value(only_here))}, the {operation_text(ops, row)} {value_text(ops.value(only_here))} "
            f"but not {value_text(ops.value(only_in_other))}, and members are never taken out"
        )
        return (*_adds_of(history, {only_in_other, only_here}), other, row), text
    other = history.causes[~row]
    first = f"the {operation_text(ops, row)} returned at {return_text(ops, row)}"
    then = f"before the {operation_text(ops, other)} was called at {call_text(ops, other)}"
    if name == "future":
        member = int(ops.a[other])
        text = f"{first}, {then}, and yet shows {value_text(ops.value(member))}"
        return (other, row), text
    if name == "lost":
        missing = min(members_shown - set(history.items(other).tolist()))
        text = f"{first}, {then}, and the second does not show {value_text(ops.value(missing))}"
        adds = () if ops.f[row] == Code.ADD else _adds_of(history, {missing})
        return (*adds, row, other), text
    own_member = int(ops.a[row])
    member = int(ops.a[other])
    later = [r for r, level in history.level.items() if ops.f[r] == Code.SET_READ and level > history.level[other]]
    read = min(later, key=lambda r: history.level[r])
    text = f"{first} {then}, but the {operation_text(ops, read)} shows {value_text(ops.value(member))} and not "
    return (row, *_adds_of(history, {member}), read), text + value_text(ops.value(own_member))
