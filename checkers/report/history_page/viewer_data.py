"""Packs a checked history for the scripts of the page: operations as columns, the axis, the faults, the orders.

Positions on the axis are the ranks of the events that the page shows. A call ranks before a return of the same time.
"""

from bisect import bisect_left
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from itertools import accumulate, chain
from typing import Any, Final

import numpy as np

from checkers.counter_examples.checked import CheckedHistory, identity
from checkers.counter_examples.counter_example import CounterExample
from checkers.counter_examples.labels import SHORT, label, shortened
from checkers.linearizability.encoding import is_pending
from checkers.linearizability.operations import Operation
from checkers.report.history_page.objects import HistoryObject, Objects
from checkers.report.history_page.orders import TRIES, Order, Placed
lazy from checkers.facts.facts import Facts


@dataclass(frozen=True, slots=True)
class Moment:
    """When something happened: its line in the file, and its time if the file has a clock."""

    line: int | None
    time: int | None = None


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault from its first event to the one that ended it. Without an `end` it lasts to the end of the history."""

    title: str
    detail: str
    begin: Moment
    end: Moment | None


def faults_of_run(facts: Facts) -> list[Fault]:
    """Return the faults of a run of the lab."""
    return [
        Fault(
            shortened(fault.title, 60),
            ", ".join(fault.targets),
            Moment(None, fault.inject_begin),
            Moment(None, fault.heal_end) if fault.heal_seen or not fault.permanent else None,
        )
        for fault in facts.faults
    ]


OPERATIONS_MAX: Final = 100_000
"""How many operations a page shows at most."""

TEXT_TOTAL: Final = 4_000_000
"""About how many characters the values of all shown operations may have, and as many their states."""

VALUE_SIZES: Final = (40, 2000)
KEYS_MAX: Final = 20_000

_OUTCOMES: Final = {"ok": 0, "fail": 1, "info": 2}
_MILLISECONDS: Final = ("openchaos",)
"""The formats whose clock counts milliseconds; all others count nanoseconds."""


@dataclass(frozen=True, slots=True)
class Excerpt:
    """The data of the viewer, and a sentence about what it lacks of the history, which is empty if nothing."""

    data: dict[str, Any]
    left_out: str


class ViewerData:
    """Finds the verdicts and orders of a history's objects once, and packs as much of them as is asked for."""

    def __init__(
        self, checked: CheckedHistory, example: CounterExample | None, faults: Sequence[Fault], *, tries: int = TRIES
    ) -> None:
        self.checked = checked
        self.faults = faults
        self.operations = list(checked.interpreted[0].operations)
        proof = () if example is None else example.operations
        self.objects = Objects(checked, self.operations, proof, tries)
        wanted = {identity(op) for op in proof}
        calls = {op.invoked for op in proof}
        self.example = [at for at, op in enumerate(self.operations) if op.invoked in calls and identity(op) in wanted]
        self._proposed: dict[HistoryObject, list[Placed] | None] = {}

    def _proposal(self, part: HistoryObject) -> list[Placed] | None:
        if part not in self._proposed:
            self._proposed[part] = self.objects.find_end(part)
        return self._proposed[part]

    def _chosen(self, limit: int) -> tuple[list[int], str]:
        """Return the numbers of the operations to show, and a sentence about the others."""
        total = len(self.operations)
        if total <= limit:
            return list(range(total)), ""
        first = self.objects.all[0]
        self._proposal(first)
        focus = first.numbers[first.end] if first.end is not None else self.example[-1] if self.example else None
        low = 0 if focus is None else max(0, min(focus - limit * 3 // 4, total - limit))
        numbers = sorted({*range(low, low + limit), *self.example[-limit // 10 :]})
        where = "from its beginning" if focus is None else "around where its legal order ends"
        first_line = self.operations[low].invoked_line
        last_line = self.operations[low + limit - 1].invoked_line
        lines = "" if first_line is None else f", invoked in lines {first_line:,} to {last_line:,}"
        sentence = (
            f"The page shows {len(numbers):,} of the history's {total:,} operations: those {where}{lines}"
            f"{', and the counter-example' if len(numbers) > limit else ''}. It leaves out {total - len(numbers):,}; "
            "the verdict is that of all."
        )
        return numbers, sentence

    def excerpt(self, limit: int = OPERATIONS_MAX) -> Excerpt:
        """Return the data of at most about `limit` operations."""
        numbers, left_out = self._chosen(limit)
        shown = [self.operations[number] for number in numbers]
        index_of = {number: index for index, number in enumerate(numbers)}
        size = int(np.clip(TEXT_TOTAL * limit // OPERATIONS_MAX // max(1, len(shown)), *VALUE_SIZES))
        key_of = [0] * len(shown)
        keys: list[dict[str, Any]] = []
        for part in self.objects.all:
            indices = {place: index_of[number] for place, number in enumerate(part.numbers) if number in index_of}
            if indices:
                self.objects.find_orders(part, self._proposal(part), indices, size)
            elif part.verdict != "invalid" or len(keys) >= KEYS_MAX:
                continue
            for index in indices.values():
                key_of[index] = len(keys)
            keys.append(_key(part, indices))
        axis = _Axis(shown, 1_000_000 if self.checked.history.format in _MILLISECONDS else 1)
        processes: dict[Hashable, int] = {}
        nodes: dict[str | None, int] = {None: 0}
        model = self.checked.model_name
        columns = {
            "process": [processes.setdefault(op.process, len(processes)) for op in shown],
            "node": [nodes.setdefault(op.node, len(nodes)) for op in shown],
            "key": key_of,
            "outcome": [_OUTCOMES["info" if is_pending(op) and op.outcome == "ok" else op.outcome] for op in shown],
            "label": [label(op, model, size) for op in shown],
            "call": _differences(axis.calls),
            "span": [0 if end is None else end - call for call, end in zip(axis.calls, axis.ends, strict=True)],
            "line": _differences([op.invoked_line or 0 for op in shown]),
            "lines": [None if op.returned_line is None else op.returned_line - (op.invoked_line or 0) for op in shown],
        }
        data = {
            "operations": columns,
            "processes": [shortened(str(process), SHORT) for process in processes],
            "nodes": [node and shortened(node, 2 * SHORT) for node in nodes],
            "keys": keys,
            "axis": axis.packed(),
            "faults": [packed for fault in self.faults if (packed := axis.band(fault, clipped=bool(left_out)))],
            "example": [index_of[number] for number in self.example if number in index_of],
            "realTime": self.checked.real_time_counts,
        }
        return Excerpt(data, left_out)


def _differences(values: Sequence[int]) -> list[int]:
    """Return each value less the one before it, which compresses better."""
    return [value - before for before, value in zip((0, *values), values, strict=False)]


def _key(part: HistoryObject, indices: dict[int, int]) -> dict[str, Any]:
    """Return the data of one object; `indices` gives the index on the page for the places of its shown operations."""
    return {
        "name": part.name,
        "verdict": part.verdict,
        "count": len(part.operations),
        "complete": part.complete,
        "failing": None if part.failing is None else indices.get(part.failing),
        "undecided": None if part.undecided is None else indices.get(part.undecided),
        "exempt": [indices[place] for place in part.exempt if place in indices],
        "orders": [_order(order, indices) for order in part.orders] if indices else [],
    }


def _order(order: Order, indices: dict[int, int]) -> dict[str, Any]:
    """Return an order as columns. A state is 0 where it is the same text as the one before it."""
    steps = order.steps
    earlier = (None, *(step.after for step in steps))
    return {
        "shared": order.shared,
        "length": order.length,
        "number": _differences([step.number for step in steps]),
        "operation": _differences([indices[step.place] for step in steps]),
        "before": [0 if step.before == last else step.before for step, last in zip(steps, earlier, strict=False)],
        "after": [0 if step.after == step.before else step.after for step in steps],
        "refused": [[indices[place], reason] for place, reason in order.refused.items() if place in indices],
    }


class _Axis:
    """The events of the shown operations in the order of real time, with the line and the clock time of each."""

    def __init__(self, operations: Sequence[Operation], nanoseconds: int) -> None:
        # An event is twice its position, plus 1 for a return, which sorts much faster than a pair.
        calls = [2 * op.invoked for op in operations]
        ends = [None if op.returned is None or op.outcome == "info" else 2 * op.returned + 1 for op in operations]
        events = dict(zip(chain(calls, ends), chain(operations, operations), strict=True))
        ordered = sorted(event for event in events if event is not None)
        rank = {event: place for place, event in enumerate(ordered)}
        self.calls = [rank[event] for event in calls]
        self.ends = [None if event is None else rank[event] for event in ends]
        self.positions = [event // 2 for event in ordered]
        lines = [events[event].returned_line if event % 2 else events[event].invoked_line for event in ordered]
        times = [events[event].returned_time if event % 2 else events[event].invoked_time for event in ordered]
        self.lines: list[int] = [] if None in lines else [line or 0 for line in lines]
        self.lines_ascend = bool(self.lines) and self.lines == sorted(self.lines)
        known = [time for time in times if time is not None]
        self.times = list(accumulate((known[0] if time is None else time for time in times), max)) if known else []
        self.nanoseconds = nanoseconds

    def packed(self) -> dict[str, Any]:
        """Return what the ticks show: the clock if there is one, else lines, else the times of the operations."""
        if self.times and self.times[-1] > self.times[0]:
            is_epoch = self.times[0] * self.nanoseconds > 10**15
            origin = self.times[0] if is_epoch else 0
            unit = 1000 if (self.times[-1] - self.times[0]) * self.nanoseconds > 10_000 * len(self.times) else 1
            values = [(time - origin) * self.nanoseconds // unit for time in self.times]
            return {"kind": "clock", "unit": unit / 1e9, "values": _differences(values)}
        if self.lines_ascend:
            return {"kind": "line", "unit": 1, "values": _differences(self.lines)}
        return {"kind": "position", "unit": 1, "values": _differences(self.positions)}

    def _place(self, moment: Moment) -> float | None:
        """Return where a moment lies between the ranks of the events; None if that cannot be told."""
        if moment.time is not None and self.times:
            after = bisect_left(self.times, moment.time)
            if 0 < after < len(self.times):
                return after - (self.times[after] - moment.time) / (self.times[after] - self.times[after - 1])
            return after - 0.5
        return bisect_left(self.lines, moment.line) - 0.5 if moment.line and self.lines_ascend else None

    def band(self, fault: Fault, *, clipped: bool) -> dict[str, Any] | None:
        """Return the band of a fault; None if it has no place, or lies outside of an axis that is `clipped`."""
        last = len(self.positions) - 0.5
        begin = self._place(fault.begin)
        end = last if fault.end is None else self._place(fault.end)
        if begin is None or end is None or (clipped and (end < 0 or begin >= last)):
            return None
        lines = [moment.line for moment in (fault.begin, fault.end) if moment is not None and moment.line]
        return {"title": fault.title, "detail": fault.detail, "from": begin, "to": end, "lines": lines}
