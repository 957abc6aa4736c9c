"""`Call`: one operation of a history file with its values uninterpreted, which the reader of every format returns.

A reader reports what the file says, event by event or operation by operation. What the values mean for a model is
decided later and in the same way for all formats: the object of each call, batches, drains, and ambiguities of the
file.
"""

from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

import msgspec

from checkers.linearizability.findings import FileAnomaly
from checkers.linearizability.formats.ambiguities import MissingOperation
from checkers.linearizability.formats.opened_file import FormatError
from checkers.linearizability.formats.recording import FAIL, INFO, INVOKE, NUMBER_MAX, OK

UNSET: Final = msgspec.UNSET

NOT_COMPLETED: Final = -NUMBER_MAX - 1
"""The position of a completion that a call does not have. It is lower than every time that a file may have."""

PROBLEMS_LISTED_MAX: Final = 20
"""How many mistakes of a file one message lists; the others are counted."""


@dataclass(slots=True)
class Call:
    """One operation of a file.

    `invoked` and `completed` are positions in the order of real time, which may be negative. `argument` and `result`
    are the values of the two events, `UNSET` where they had none. `others` are members of the events that have no
    meaning by themselves, but may name the object.
    """

    f: str
    process: int | str
    invoked: int
    line: int
    argument: Any = UNSET
    kind: int = INFO
    completed: int = NOT_COMPLETED
    result: Any = UNSET
    error: Any = None
    completed_line: int | None = None
    key: Any = None
    time: int | None = None
    completed_time: int | None = None
    others: dict[str, Any] | None = None
    batch: tuple[int, int] | None = None
    """For a value of a batch: the line of the batch, and the index of the value in it."""
    inner_calls: list[Call] | None = None
    """For a drain: the calls that its process made during it."""
    may_have_failed: bool = False
    """Whether the answer may also mean that the outcome is unknown; see `go_structs.interpreted`."""
    sparse: bool = False
    """See `Operation`."""
    refused: bool = False
    """Whether it failed by the answer `false`, after which it certainly took no effect."""
    node: str | None = None


def as_refused(call: Call) -> Call:
    """Return a change whose answer was `false` as a failed call."""
    return replace(call, kind=FAIL, result=UNSET, refused=True)


@dataclass(slots=True)
class Problems:
    """The mistakes of a file, collected so that one message can list them."""

    reasons: dict[int, str] = field(default_factory=dict)
    more: int = 0

    def add(self, line: int, reason: str) -> None:
        """Add a mistake; for each line only the first one is kept."""
        if line in self.reasons:
            return
        if len(self.reasons) < PROBLEMS_LISTED_MAX:
            self.reasons[line] = reason
        else:
            self.more += 1


@dataclass(slots=True)
class Ignored:
    """A member of events that has no meaning for a history: the line where it first occurred, and its values."""

    line: int
    values: set[Any] = field(default_factory=set)


@dataclass(slots=True)
class RawHistory:
    """The calls of one history file, its mistakes, and the notes of its reader."""

    name: str
    calls: list[Call] = field(default_factory=list)
    events: int = 0
    clock: bool = False
    """Whether the times come from a clock."""
    indexed: bool = False
    """Whether an index tells the order of the events."""
    usual_names: bool = False
    """Whether process, type and f of the events have these names, as in Jepsen."""
    timed: bool = False
    """Whether the positions of calls are times: the file has whole operations, not events."""
    objects: tuple[str, ...] = ()
    """The members that name the object of an operation."""
    ignored: dict[str, Ignored] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    """Where the operations allow more than the file does. With a doubt a history is never valid."""
    missing_operations: list[MissingOperation] = field(default_factory=list)
    """What was left out and may have changed the object. With any of these a history is neither valid nor invalid."""
    findings: list[FileAnomaly] = field(default_factory=list)
    """The anomalies in those parts of the file that the calls do not have."""
    from_jepsen: bool = False
    """Whether the harness is Jepsen or one modelled on it, some of whose checkers promise less than our models."""
    failed_cas: Literal["dropped", "observed", "open"] = "open"
    """What a failed compare-and-set means in this format: `dropped` by its definition, `observed` usually."""
    failure: str = ""
    """The word for a failure in the file, if it may only mean that the client received no good answer."""
    go_members: dict[str, str] | None = None
    """For a file of Go's input and output structs: the names of their fields, by the format's own names."""
    orphan_completions: list[Call] = field(default_factory=list)
    """The completions without an invocation, as calls that were invoked before all events."""
    drain_steps: dict[int | str, Call] = field(default_factory=dict)
    """For each process whose drain is logged as single dequeues, the last of them."""
    problems: Problems = field(default_factory=Problems)
    _open: dict[int | str, list[Call]] = field(default_factory=dict)
    _asked: dict[int | str, Call] = field(default_factory=dict)
    _place: int = 0

    def raise_problems(self) -> None:
        """Raise `FormatError` with all mistakes, if there are any."""
        if self.problems.reasons:
            (line, reason), *further = sorted(self.problems.reasons.items())
            raise FormatError(self.name, line, reason, tuple(further), self.problems.more)

    def add_message(self, line: int, process: int, f: str, value: Any, key: Any, time: int | None) -> None:
        """Add a message that a consumer received: one of several that answer its last request, or one pushed to it."""
        position = self._place
        self._place += 1
        stack = self._open.get(process)
        if stack and stack[-1].f == f:
            call = self._asked[process] = stack.pop()
        else:
            last_request = self._asked.get(process)
            request = last_request or Call(f, process, -1, line, time=0)
            call = Call(f, process, request.invoked, request.line, None, time=request.time)
            self.calls.append(call)
        call.kind = OK
        call.completed = position
        call.result = value
        call.completed_line = line
        call.key = key
        call.completed_time = time
        call.batch = (call.line, position)

    def all_notes(self) -> list[str]:
        """Return the notes of the reader, and one about ignored members that had more than one value."""
        varying = [
            f"{name} ({len(ignored.values)})" for name, ignored in self.ignored.items() if len(ignored.values) > 1
        ]
        return [*self.notes, *([f"ignored members that take several values: {', '.join(varying)}"] if varying else ())]

    def add_event(
        self,
        line: int,
        process: int | str,
        kind: int,
        f: str,
        value: Any,
        *,
        key: Any = None,
        time: int | None = None,
        error: Any = None,
        others: dict[str, Any] | None = None,
        place: int | None = None,
    ) -> None:
        """Add the next event of a client. `place` is its position in real time if that is not the order of events."""
        position = self._place if place is None else place
        self._place += 1
        stack = self._open.get(process)
        if kind == INVOKE:
            call = Call(f, process, position, line, value, key=key, time=time, others=others)
            self.calls.append(call)
            if not stack:
                self._open[process] = [call]
            elif stack[-1].f == "drain":
                stack[-1].inner_calls = [*(stack[-1].inner_calls or ()), call]
                stack.append(call)
            else:
                open_call = stack[-1]
                stack[-1] = call
                self.problems.add(
                    line,
                    f"process {process} invokes {f} while its {open_call.f} of line {open_call.line} is still open: a "
                    "process has one operation at a time, so lines are missing, out of order or of another process",
                )
            return
        if not stack and f == "drain" and (step := self.drain_steps.get(process)) is not None:
            # Jepsen logs no invocation for the step that ends such a drain; it began after the step before it.
            stack = [Call(f, process, step.completed, line, None, key=step.key, time=step.completed_time)]
            self.calls += stack
        if not stack:
            self.orphan_completions.append(
                Call(f, process, -1, line, UNSET, kind, position, value, error, line, key, None, time, others)
            )
            return
        call = stack.pop()
        if (call.f, f) == ("drain", "dequeue") and not call.inner_calls:  # a step of a drain that takes one value
            call.f = f
            self.drain_steps[process] = call
        if call.f != f:
            self.problems.add(line, f"completes {f}, but process {process} invoked {call.f} in line {call.line}")
            return
        call.kind = kind
        call.completed = position
        call.result = value
        call.error = error
        call.completed_line = line
        call.completed_time = time
        if key is not None and key != call.key:
            if call.key is None:
                call.key = key
            else:
                self.problems.add(line, f"answers for {value_text(key)}, but the invocation has {value_text(call.key)}")
        if call.others and others:  # a member that names the object has the same value in both events
            call.others = {
                name: ignored for name, ignored in call.others.items() if others.get(name, ignored) == ignored
            }


def value_text(value: Any) -> str:
    """Return a value as text for messages."""
    if value is UNSET:
        return "nothing"
    try:
        text = msgspec.json.encode(value).decode()
    except TypeError, ValueError, RecursionError:
        text = str(value)
    return text if len(text) <= 80 else f"{text[:77]}..."


def in_range(number: Any) -> bool:
    """Tell whether a number can be a process or a time."""
    return number.__class__ is int and abs(number) <= NUMBER_MAX
