"""Turns the EDN maps or JSON objects of a history file into operations, by pairing invocations with completions.

A map may also be a whole operation.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal, InvalidOperation
from itertools import chain, islice, pairwise
from typing import Any, Final

from checkers.linearizability.formats import final_reads, go_structs, keys
from checkers.linearizability.formats.calls import NOT_COMPLETED, UNSET, Call, Ignored, RawHistory, in_range, value_text
from checkers.linearizability.formats.field_detection import ABSENT, MemberNames
from checkers.linearizability.formats.fields import OUTCOMES, Fields, as_word, normalized
from checkers.linearizability.formats.recording import OK, TYPE_NUMBER
from checkers.linearizability.formats.transactions import is_transaction

DETECTED_FROM: Final = 1000
"""From how many events the names of a file's members are detected."""

READS: Final = frozenset({"read", "dequeue", "drain", "acquire", "release", "get", "poll"})
"""Operations whose value, if a whole operation has only one, is the result."""

KNOWN_HERE: Final = ("index", "process", "type", "f", "value", "key", "time", "error", "origin")

TYPES_ADVICE: Final = (
    "[types] in a file for --fields can say what it means (fail if it certainly took no effect, else info)"
)

NO_END: Final = (0, -1, (1 << 63) - 1)
"""The times that programs write as the end of an operation that never returned."""

Number = int | float | Decimal

_FRACTION: Final = re.compile(r"[.,](\d+)")


def read_calls(
    name: str, objects: Iterator[tuple[int, Mapping[str, Any]]], fields: Fields, raw_history: RawHistory | None = None
) -> RawHistory:
    """Return the calls of a history; mistakes in single events are among its problems."""
    raw_history = raw_history or RawHistory(name)
    first = list(islice(objects, DETECTED_FROM))
    names = MemberNames.detect((event for _, event in first), fields)
    reader = _Reader(raw_history, names, fields.members)
    reader.has_transactions = any(
        (value := names.get(event, member)) and is_transaction(value)
        for _, event in first
        for member in ("value", "argument", "result")
    )
    has_whole_operations = "start" in names.members and not any(
        names.kind(names.get(event, "type")) == "invoke" for _, event in first
    )
    has_usual_names = names.members.keys().isdisjoint(("outcome", "argument", "result")) and all(
        our_name == their_name for our_name, their_name in names.members.items()
    )
    take = (
        reader.add_operation
        if has_whole_operations
        else reader.add_usual_event
        if has_usual_names
        else reader.add_event
    )
    for line, event in chain(first, objects):
        raw_history.events += 1
        take(line, event)
    reader.finish()
    return raw_history


@dataclass(slots=True)
class _Reader:
    """Makes calls of maps."""

    raw_history: RawHistory
    names: MemberNames
    given_names: Mapping[str, str]
    """The names that the user gave with `--fields`."""
    index: int | None = None
    gaps: int = 0
    told_mixed: bool = False
    """Whether the message that only some events have an index was given."""
    fractions: bool = False
    """Whether times are seconds with a fraction."""
    has_transactions: bool = False
    """Whether the first events have transactions. Those for Elle need no f, and examples often have no process."""
    has_result: dict[str, bool] = field(default_factory=dict)
    """By the name of whole operations: true if one has a result, false if none has but one has unknown members."""

    def finish(self) -> None:
        """Complete what is only known after the last event."""
        raw_history = self.raw_history
        calls = self.raw_history.calls
        if raw_history.problems.reasons:
            pass  # further messages would only follow from these mistakes
        elif self.gaps and raw_history.orphan_completions:
            orphan = raw_history.orphan_completions[0]
            raw_history.problems.add(
                orphan.line,
                f"completes {orphan.f}, which nothing invoked, and the index leaves out {self.gaps} numbers: lines are "
                "missing; if none of them is an operation that writes, --fields index= takes what is there",
            )
        elif self.gaps:
            raw_history.notes.append(
                f"the index leaves out {self.gaps} numbers: decided as a complete part of a history"
            )
        for call in calls if False in self.has_result.values() else ():
            if call.kind == OK and self.has_result.get(call.f) is False:
                call.result = UNSET  # it is not null, since an unknown member may hold it
        if self.fractions:
            for call in (*calls, *raw_history.orphan_completions):
                call.time = _nanoseconds(call.time)
                call.completed_time = _nanoseconds(call.completed_time)
                if raw_history.timed:
                    call.invoked = call.time or 0
                    call.completed = NOT_COMPLETED if call.completed == NOT_COMPLETED else call.completed_time or 0
        raw_history.usual_names = all(self.names.members.get(name, name) == name for name in ("process", "type", "f"))
        raw_history.indexed = self.index is not None
        raw_history.objects = self.names.objects
        if self.names.objects not in ((), ("key",)) and "key" not in self.given_names:
            member_names = " and ".join(self.names.objects)
            raw_history.notes.append(
                f"{member_names} names the object of an operation; --fields key= says that it does not"
            )
        raw_history.ignored = self.names.ignored

    def _required_member(self, line: int, event: Mapping[str, Any], ours: str, why: str) -> Any:
        """Return a member that every event needs, `ABSENT` with a problem where it is missing."""
        member = self.names.get(event, ours)
        if member is ABSENT:
            present = ", ".join(list(event)[:12]) or "nothing"
            self.raw_history.problems.add(
                line,
                f"not an event of a history: {ours} is missing, {why}; there is {present}; --fields {ours}=NAME "
                f"names it",
            )
        return member

    def _process(self, line: int, event: Mapping[str, Any]) -> int | str | None:
        """Return the process of an event, None with a problem where there is no valid one."""
        process = self._required_member(line, event, "process", "the client that does one thing at a time")
        if process is ABSENT:
            return None
        if isinstance(process, str) and process:
            return str(process)
        if in_range(process):
            return int(process)
        reason = (
            f"the process {process} is out of range"
            if process.__class__ is int
            else (f"the process is a whole number or a name, not {value_text(process)}")
        )
        self.raw_history.problems.add(line, reason)
        return None

    def add_usual_event(self, line: int, event: Mapping[str, Any]) -> None:
        """Add an event of the most common form; any other one is examined member by member."""
        process, type_name, f, time, index = map(event.get, ("process", "type", "f", "time", "index"))
        follows = index is None if self.index is None else index.__class__ is int and index == self.index + 1
        if (
            process.__class__ is not int
            or type_name.__class__ is not str
            or type_name not in TYPE_NUMBER
            or f.__class__ is not str
            or time.__class__ is not int
            or not follows
            or not in_range(process)
            or not in_range(time)
            or event.get("error") is not None
        ):
            self.add_event(line, event)
            return
        names = self.names
        self.index = index
        self.raw_history.clock = True
        self.raw_history.add_event(
            line, process, TYPE_NUMBER[type_name], f, event.get("value", UNSET),
            key=names.key(event) if names.objects else None,
            time=time, others=names.others(line, event),
        )  # fmt: skip

    def add_event(self, line: int, event: Mapping[str, Any]) -> None:
        """Add an event of any form."""
        self._check_index(line, self.names.get(event, "index"))
        has_no_processes = self.has_transactions and "process" not in self.names.members
        process = 0 if has_no_processes else self._process(line, event)
        type_name = self._required_member(line, event, "type", "which says invoke, ok, fail or info")
        if process is None or type_name is ABSENT or is_nemesis(process):
            return
        name = self._f(line, event)
        error = self._error(event)
        kind = self.names.kind(type_name)
        if kind is None:
            self.raw_history.problems.add(
                line,
                f"not an event of a history: the type {value_text(type_name)} is none of invoke, ok, fail and info; "
                f"{TYPES_ADVICE}",
            )
        if kind is None or name is None:
            return
        kind = self._outcome(line, event, kind, error)
        value = self.names.get(event, "value")
        own_value = self.names.get(event, "argument" if kind == "invoke" else "result")
        answers_false = own_value is False and kind == "ok" and name not in keys.READS  # the value only is an echo
        if own_value is not ABSENT and (value is ABSENT or value is None or answers_false):
            value = own_value
        self.raw_history.add_event(
            line, process, TYPE_NUMBER[kind], name, UNSET if value is ABSENT else value, key=self.names.key(event),
            time=self._time(line, event, "time"), error=error, others=self.names.others(line, event),
        )  # fmt: skip

    def _outcome(self, line: int, event: Mapping[str, Any], kind: str, error: Any) -> str:
        """Return how an operation ended. A member beside the type may say that it failed."""
        for member in (self.names.get(event, "type"), self.names.get(event, "outcome")):
            if self.names.loosely_failed(member):
                self.raw_history.failure = str(member)
        if kind not in ("ok", "done"):
            return kind
        outcome_word = self.names.get(event, "outcome")
        outcome = "done" if outcome_word is ABSENT or outcome_word is None else self.names.kind(outcome_word)
        if outcome is None:
            self.raw_history.problems.add(
                line,
                f"not an event of a history: the outcome {value_text(outcome_word)} is none of ok, fail and info; "
                f"{TYPES_ADVICE}",
            )
            return kind
        if "done" not in (kind, outcome) or outcome in ("fail", "info"):
            return outcome
        return "ok" if kind == "ok" or error is None else "info"

    def _f(self, line: int, event: Mapping[str, Any]) -> str | None:
        if self.has_transactions and self.names.get(event, "f") in (ABSENT, None):
            return "txn"
        name = self._required_member(line, event, "f", "what was done")
        if name is ABSENT:
            return None
        if not isinstance(name, str | int):
            self.raw_history.problems.add(line, f"not an event of a history: f is a name, not {value_text(name)}")
            return None
        return as_word(name)

    def _error(self, event: Mapping[str, Any]) -> Any:
        error = self.names.get(event, "error")
        return None if error is ABSENT or error == "" or error is False else error

    def _check_index(self, line: int, index: Any) -> None:
        """Check that the index of an event follows the one before."""
        add_problem = self.raw_history.problems.add
        if index.__class__ is str and index.isdecimal() and len(index) < 19:
            index = int(index)
        if index is ABSENT or index is None or (index.__class__ is int and index < 0):
            if self.index is not None and not self.told_mixed:
                self.told_mixed = True
                add_problem(line, "this event has no index, but those before it have one")
        elif index.__class__ is not int:
            add_problem(line, f"not an event of a history: the index is a whole number, not {value_text(index)}")
        elif self.index is None and self.raw_history.events > 1:
            self.index = index
            self.told_mixed = True
            add_problem(line, "this event has an index, but those before it have none")
        elif self.index is not None and index <= self.index:
            order_text = "for the second time" if index == self.index else f"after {self.index}"
            add_problem(
                line,
                f"index {index} {order_text}: lines were repeated or are out of order; the index is the order "
                f"of events",
            )
        else:
            self.gaps += index if self.index is None else index - self.index - 1
            self.index = index

    def _time(self, line: int, event: Mapping[str, Any], ours: str) -> Any:
        """Return a time as nanoseconds, or as seconds if any time of the file has a fraction."""
        time = self.names.get(event, ours)
        if time is ABSENT or time is None:
            return None
        number = as_number(time)
        if number is None:
            self.raw_history.problems.add(
                line,
                f"not an event of a history: {ours} is nanoseconds, seconds or a date, not {value_text(time)}",
            )
        elif not in_range(int(number)):
            self.raw_history.problems.add(line, f"the {ours} {time} is out of range")
            return None
        self.fractions = self.fractions or not isinstance(number, int | None)
        self.raw_history.clock = True
        return number

    def add_operation(self, line: int, operation: Mapping[str, Any]) -> None:
        """Add a whole operation, which tells when it started and when it ended."""
        names = self.names
        add_problem = self.raw_history.problems.add
        self.raw_history.timed = True
        process = self._process(line, operation) if "process" in names.members else f"line {line}"
        name = self._f(line, operation)
        start = self._time(line, operation, "start")
        end = names.get(operation, "end")
        never_returned = end.__class__ is int and end in NO_END and (end > 0 or (start or 0) > end)
        end = None if never_returned else self._time(line, operation, "end")
        if start is None:
            add_problem(line, "this operation has no start time")
        if process is None or name is None or start is None or is_nemesis(process):
            return
        if end is not None and end < start:
            add_problem(line, f"this operation ended at {end}, before it started at {start}")
            return
        error = self._error(operation)
        word = names.get(operation, "type")
        kind = self._outcome(line, operation, names.kind(word) or "done", error)
        if end is None or (kind == "ok" and error is not None):
            kind = "info"
        ok = kind == "ok"
        value, argument, result = (names.get(operation, ours) for ours in ("value", "argument", "result"))
        if value is not ABSENT:
            if result is ABSENT and (argument is not ABSENT or name in READS):
                result = value
            elif argument is ABSENT:
                argument = value
        self.raw_history.calls.append(
            Call(
                name,
                process,
                start,
                line,
                UNSET if argument is ABSENT else argument,
                TYPE_NUMBER[kind],
                NOT_COMPLETED if end is None else end,
                (None if ok else UNSET) if result is ABSENT else result,
                error,
                line,
                names.key(operation),
                start,
                end,
                names.others(line, operation),
            )
        )
        if result is not ABSENT:
            self.has_result[name] = True
        elif name not in self.has_result and names.has_unknown(operation):
            self.has_result[name] = False


def refuse_unknown(raw_history: RawHistory) -> None:
    """Add a problem for every member that the format does not know: a misspelt name changes what an event means.

    The advice must be safe to follow. A wrong key would split one object into several, each of which may be valid
    alone, and `--unknown-fields` would hide a member that tells of failures.
    """
    unknown = {
        name: ignored
        for name, ignored in raw_history.ignored.items()
        if not final_reads.is_mark(name) and not (raw_history.go_members and go_structs.is_understood(name))
    }
    outcomes = {name: ignored for name, ignored in unknown.items() if _may_tell_outcome(name, ignored)}
    if raw_history.go_members:  # the structs are a harness's own, and may have any further fields
        unknown = {name: ignored for name, ignored in unknown.items() if "." not in name}
    candidates = keys.key_candidates(raw_history.calls) if unknown else []
    for name, ignored in (outcomes or unknown).items():
        advice = "--unknown-fields ignores it"
        if outcomes:
            values = ", ".join(sorted(map(value_text, ignored.values))[:3])
            advice = (
                f"if it says how operations ended, --fields outcome={name} reads it, and [types] in a file for "
                f"--fields tells what its values mean ({values})"
            )
        elif name in candidates:
            advice = f"if it names the object, use --fields key={name}; {advice}"
        known = f"an event has {', '.join(KNOWN_HERE)}"
        text = f"not an event of a history: Object contains unknown field `{name}`; {known}; {advice}"
        raw_history.problems.add(ignored.line, text)


def _may_tell_outcome(name: str, ignored: Ignored) -> bool:
    """Tell whether a member's name and values suggest that it tells successes from failures."""
    is_flag = any(value is True for value in ignored.values)
    if normalized(name).startswith("output") and is_flag and len(ignored.values) > 1:
        return True
    word = normalized(name.rpartition(".")[2])
    return word in OUTCOMES and (len(ignored.values) > 1 or is_flag or word.startswith("err"))


def is_nemesis(process: int | str) -> bool:
    """Tell whether a process injects faults instead of using the system."""
    return process.__class__ is not int and str(process).startswith("nemesis")


def as_number(time: Any) -> Number | None:
    """Return a time as a number; dates become nanoseconds. None for a value that is not a time."""
    if time.__class__ is int or time.__class__ is float:
        return time
    if not isinstance(time, str):
        return None
    try:
        return Decimal(time) if "." in time else int(time)
    except InvalidOperation, ValueError:
        pass
    try:
        date = datetime.fromisoformat(time)
    except ValueError:
        return None
    date = date if date.tzinfo else date.replace(tzinfo=UTC)
    fraction = _FRACTION.search(time)  # a datetime holds microseconds only, but programs write nanoseconds
    return int(date.replace(microsecond=0).timestamp()) * 10**9 + int(fraction[1][:9].ljust(9, "0") if fraction else 0)


def _nanoseconds(time: Number | None) -> int | None:
    if time is None:
        return None
    return int(Decimal(time) * 10**9)


def has_disordered_times(calls: Iterable[Call]) -> bool:
    """Tell whether the times of events give another order than their lines, and one that may be right.

    It cannot be if an event has no time, or if an operation ends before it begins.
    """
    events = []
    for call in calls:
        if call.time is None:
            return False
        events.append((call.invoked, call.time))
        if call.completed != NOT_COMPLETED:
            if call.completed_time is None or call.completed_time < call.time:
                return False
            events.append((call.completed, call.completed_time))
    return any(later[1] < before[1] for before, later in pairwise(sorted(events)))
