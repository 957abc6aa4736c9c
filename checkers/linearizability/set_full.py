"""Checks a history as Jepsen's `set-full` does: reads may miss a member for a while after its add, but not for ever.

A member is known from the return of its add, or of the first read that showed it. It is lost if the last read without
it was called after that time and after every read that showed it. The notes tell how long reads went on to miss
members.
"""

from collections.abc import Sequence
from typing import Any, Final

import numpy as np

from checkers.linearizability.decision import Decision, Explanation, Options, Witness
from checkers.linearizability.encoding import canonical, one_row_each, recorded_operations
from checkers.linearizability.operations import NEVER, Code, HistoryError, Operation, Operations
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text
from checkers.results.verdict import Validity

KEPT: Final = 32
SHARES: Final = (0.5, 0.99, 1.0)
METHOD: Final = "last reads with and without each member (linear time)"


class SetFullChecker:
    """Decides `set-full`."""

    name = "set-full"

    def decide(self, operations: Operations | Sequence[Operation], options: Options) -> Decision:
        """Decide each member alone. Without a member that was seen to stay, the verdict is unknown."""
        source = recorded_operations(operations, self.name)
        ops = one_row_each(source, [Code.ADD if op.f == "add" else Code.SET_READ for op in source])
        members = _MemberHistory(ops, source)
        witnesses = members.anomaly_witnesses()
        counts = {
            kind: sum(witness.anomaly == kind for witness in witnesses)
            for kind in dict.fromkeys(witness.anomaly for witness in witnesses)
        }
        stays = len(members.delays)
        validity = Validity.INVALID if witnesses else Validity.VALID if stays else Validity.UNKNOWN
        return Decision(
            model=self.name, validity=validity, method=METHOD, why="members are judged one by one", engine="core",
            operations=ops, counts=counts, reasons=() if witnesses or stays else ("no member was ever seen to stay",),
            metrics={"members seen to stay": stays, "seen late": sum(wait > 0 for wait in members.delays)},
            explain=lambda: Explanation(tuple(witnesses[:KEPT])), notes=members.notes(), promise="kept in full",
        )  # fmt: skip


class _MemberHistory:
    """For each member its add, when it became known, and the last reads with and without it."""

    def __init__(self, ops: Operations, operations: Sequence[Operation]) -> None:
        self.ops = ops
        self.names: dict[Any, Any] = {}
        self.adds: dict[Any, int] = {}
        self.failed: set[Any] = set()
        self.first_known: dict[Any, tuple[int, int]] = {}
        self.last_with: dict[Any, int] = {}
        self.last_without: dict[Any, int] = {}
        self.duplicates: list[Witness] = []
        reads: list[tuple[int, frozenset[Any]]] = []
        for row, op in enumerate(operations):
            if op.f == "add":
                self._add(row, op)
            elif op.f != "read":
                raise HistoryError(f"set-full has add and read, not {op.f!r}")
            elif op.outcome == "ok" and op.returned is not None:
                reads.append((row, self._read(row, op)))
        self._find_last_reads(reads)
        self.delays = self._visibility_delays()

    def _add(self, row: int, op: Operation) -> None:
        member = canonical(op.argument)
        self.names.setdefault(member, op.argument)
        if op.outcome == "fail":
            self.failed.add(member)
            return
        self.adds.setdefault(member, row)
        if op.outcome == "ok" and op.returned is not None:
            self.first_known[member] = min(self.first_known.get(member, (NEVER, row)), (op.returned, row))

    def _read(self, row: int, op: Operation) -> frozenset[Any]:
        shown = [] if op.result is None else op.result  # Go writes an empty list as null
        if shown.__class__ is not list:
            raise HistoryError(f"a read of set-full answers the list of members, not {op.result!r}")
        members = [canonical(member) for member in shown]
        content = frozenset(members)
        if len(content) < len(members):
            self.duplicates.append(
                Witness("duplicate", (row,), f"the read by process {op.process} shows a member twice")
            )
        for member, name in zip(members, shown, strict=True):
            self.names.setdefault(member, name)
            assert op.returned is not None
            if op.returned < self.first_known.get(member, (NEVER, 0))[0]:
                self.first_known[member] = (op.returned, row)
        return content

    def _find_last_reads(self, reads: list[tuple[int, frozenset[Any]]]) -> None:
        """Find the last read with and without each member, from the latest read back.

        `in_later_reads` are the members that all reads after the current one show; it only gets smaller.
        """
        reads.sort(key=lambda read: int(self.ops.call[read[0]]), reverse=True)
        in_later_reads = frozenset(self.names)
        for row, content in reads:
            for member in content - self.last_with.keys():
                self.last_with[member] = row
            for member in in_later_reads - content:
                self.last_without[member] = row
            in_later_reads &= content

    def _call_time(self, rows: dict[Any, int], member: Any) -> int:
        """Return when a member's operation in `rows` was called, before all times if there is none."""
        return int(self.ops.call[rows[member]]) if member in rows else -NEVER

    def _visibility_delays(self) -> list[int]:
        """Return for each member that stays how long reads went on to miss it, in nanoseconds or in events."""
        waits = []
        for member in self.adds:
            missed_at = self._call_time(self.last_without, member)
            if member in self.last_with and self._call_time(self.last_with, member) > missed_at:
                known_at, known_by = self.first_known[member]
                is_late = missed_at > known_at
                waits.append(self._time(self.last_without[member], known_by, missed_at - known_at) if is_late else 0)
        return waits

    def _time(self, read: int, known_by: int, events: int) -> int:
        """Return the time between a member's becoming known and a later read without it."""
        read_op = self.ops.operation(read)
        known_op = self.ops.operation(known_by)
        assert read_op is not None
        assert known_op is not None
        if read_op.invoked_time is None or known_op.returned_time is None:
            return events
        return max(1, read_op.invoked_time - known_op.returned_time)

    def anomaly_witnesses(self) -> list[Witness]:
        """Return the proof of each member that was lost, was never added, or was shown twice."""
        witnesses = list(self.duplicates)
        for member, read in self.last_with.items():
            if member not in self.adds:
                reason = "whose add failed" if member in self.failed else "which nobody added"
                text = (
                    f"the read called at {call_text(self.ops, read)} shows {value_text(self.names[member])}, {reason}"
                )
                witnesses.append(Witness("revived" if member in self.failed else "unexpected", (read,), text))
        for member, row in self.adds.items():
            missed_at = self._call_time(self.last_without, member)
            if member in self.first_known and missed_at > max(
                self.first_known[member][0], self._call_time(self.last_with, member)
            ):
                known_by = self.first_known[member][1]
                text = (
                    f"{value_text(self.names[member])} was known when the {operation_text(self.ops, known_by)} "
                    f"returned at {return_text(self.ops, known_by)}, and the last read, called at "
                    f"{call_text(self.ops, self.last_without[member])}, does not show it"
                )
                witnesses.append(
                    Witness("lost", tuple(dict.fromkeys((row, known_by, self.last_without[member]))), text)
                )
        return witnesses

    def notes(self) -> tuple[str, ...]:
        """Return a note that tells how long members took to be in every read."""
        if not self.delays:
            return ()
        has_clock = any(op.invoked_time is not None for op in (self.ops.source or ())[:1])
        values = np.quantile(np.array(self.delays), SHARES, method="higher").tolist()
        texts = [f"{value / 1e6:g} ms" if has_clock else f"{value} events" for value in values]
        return (
            f"members were in every later read after {texts[0]} (half of them), {texts[1]} (99 %), {texts[2]} (all)",
        )
