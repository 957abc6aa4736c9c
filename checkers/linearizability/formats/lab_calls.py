"""Converts the recorded calls of a register, lock or similar workload into operations for the linearizability checker.

The rules are those for any history file. A rejected `cas` has observed that the register had another value. Any other
failed call has observed nothing.
"""

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Any, Final

from msgspec import structs

from checkers.history.calls import CALL, REJECTED, is_rejection
from checkers.history.columns import NEVER, History
from checkers.history.rare_operations import Operation as RecordedOperation
from checkers.history.rare_operations import operations_of
from checkers.linearizability.formats.calls import Call, RawHistory
from checkers.linearizability.formats.fields import normalized
from checkers.linearizability.formats.kept_locks import expired_locks
from checkers.linearizability.formats.recording import FAIL, OK
from checkers.linearizability.formats.shapes import functions, operation_synonyms
from checkers.linearizability.models import NAMES
from checkers.linearizability.operations import Operation
lazy from checkers.linearizability.formats.semantics import Semantics

_IMPORT_OPTIONS: Final = {"failed-cas": "observed", "keyed": False, "key": "", "failed-dequeue": "dropped"}
"""What a run's history means where the file of another tool would be ambiguous."""

_CONVERTIBLE_OPERATIONS: Final = {"counter": ("decrement", "decr", "dec"), "fifo-queue": ("drain",), "kv": ("txn",)}
"""The operations that `Semantics` converts into others of a model."""


@dataclass(frozen=True, slots=True)
class ModelOperations:
    """The operations for a model. With `doubts`, they allow more than the calls do."""

    operations: list[Operation]
    doubts: tuple[str, ...]


def recorded_calls(history: History, keys: Collection[str | None] | None = None) -> list[Call]:
    """Return the calls of a run, or those on some `keys`, in the order of their invocations. Lines count from 1.

    The lab's requests for locks that may have expired are left to `expiry_exemptions`.
    """
    expired_since = {lock.key: lock.index for lock in expired_locks(history)}
    if keys is not None:
        history = replace(history, other_events={CALL: [event for event in history.lab(CALL) if event.key in keys]})
    judged = (
        one for one in operations_of(history, CALL) if one.invoked.index < expired_since.get(one.invoked.key, NEVER)
    )
    calls = map(_as_call, judged)
    return sorted(calls, key=attrgetter("invoked"))


def _as_call(recorded: RecordedOperation) -> Call:
    """Convert a run's invocation and completion events to the `Call` that the linearizability checker reads. Without a
    completion, or with one of the type "info", the call stays open: its outcome is unknown."""
    call = _open_call(recorded)
    returned = recorded.returned
    if returned is None:
        return call
    call.completed_line = returned.index + 1  # lines count from 1
    call.completed_time = returned.time
    if returned.type == "ok":
        call.kind, call.completed = OK, recorded.end  # `completed` is a rank in the order of events
        call.result = returned.value[1]  # the value is [name, result]
    elif returned.type == "fail":
        call.kind, call.completed = FAIL, recorded.end
        # The checker takes a failure without an error for a regular "no", as from a compare-and-set that did not match.
        # Any other failure needs some error text, so that the checker infers nothing from it.
        call.error = None if is_rejection(returned) else f"not {REJECTED}"
    return call


def _open_call(recorded: RecordedOperation) -> Call:
    """Return a `Call` with what the invocation of an operation says, and without an outcome."""
    invoked = recorded.invoked
    name, argument = invoked.value
    call = Call(name, recorded.process, invoked=recorded.begin, line=invoked.index + 1, argument=argument)
    call.key = int(invoked.key) if invoked.key and invoked.key_is_number else invoked.key
    call.time = invoked.time
    call.node = recorded.field("node")
    return call


def name_in_model(name: str, model: str) -> str:
    """Return a built-in model's own name for an operation, such as `write` for `put`."""
    return operation_synonyms(model).get(normalized(name), normalized(name))


def model_operations(calls: Sequence[Call], model: str | None, path: str = "the history") -> ModelOperations:
    """Convert calls to operations for the linearizability checker, with the importer's warnings (`doubts`).

    `model` names a built-in model; None stands for a user-defined one. Raises `FormatError` for a call that the model
    does not have, or whose values do not fit it.
    """
    # The importer of history files does the work, so present the calls as a file with real times and ordered events.
    as_file = RawHistory(path, list(calls), clock=True, indexed=True)
    if model is not None:
        _refuse_unknown_names(as_file, model)
    importer = Semantics(as_file, model, format="jsonl", stated=dict(_IMPORT_OPTIONS))
    operations = importer.prepare(names={}, skipped=())  # rename and skip nothing
    if model == "set-full":  # a key without any member, as one of an outage, would leave the others undecided
        filled = {one.key for one in operations if one.outcome == "ok" and (one.f == "add" or one.result)}
        operations = [one for one in operations if one.key in filled] or operations
    if model == "total-queue":
        operations = _with_final_drains(operations)
    return ModelOperations(operations, importer.doubts)


def _with_final_drains(operations: list[Operation]) -> list[Operation]:
    """Turn a queue's last dequeue into a drain if it found nothing, and an unanswered one may have taken a value. The
    checker would otherwise suppose that value to be still inside."""
    doubtful = {one.key for one in operations if one.f == "dequeue" and one.outcome == "info"}
    last = {one.key: one for one in operations if one.key in doubtful and one.outcome == "ok"}
    empty = {one.invoked for one in last.values() if one.f == "dequeue" and one.result is None}
    return [structs.replace(one, f="drain", result=[]) if one.invoked in empty else one for one in operations]


def _refuse_unknown_names(raw_history: RawHistory, model: str) -> None:
    """Raise FormatError with the first line of each operation name that the model does not have."""
    known = functions(model)
    first_lines = {call.f: call.line for call in reversed(raw_history.calls)}
    for name, line in first_lines.items():
        if name_in_model(name, model) not in (*known, *_CONVERTIBLE_OPERATIONS.get(model, ())):
            raw_history.problems.add(line, f"{name!r} is not an operation of {model}, which has {', '.join(known)}")
    raw_history.raise_problems()


class _ModelByKey:
    """A user's model that judges each key as an object of its own. Unless it has `pure`, the workload's `reads` are
    its pure operations, whose orders the search need not try."""

    def __init__(self, model: Any, reads: tuple[str, ...]) -> None:
        """Wrap a user's model. If it has no `pure` method to recognise read-only operations, supply one that accepts
        the names in `reads`."""
        self._model = model
        if reads and not hasattr(model, "pure"):
            self.pure = lambda operation: operation.f in reads

    def __getattr__(self, name: str) -> Any:
        return getattr(self._model, name)

    def partition(self, operation: Operation) -> Hashable:
        """Return the key of an operation."""
        key: Hashable = operation.key
        return key


def model_of_run(history: History, given: Any) -> Any:
    """Return the model against which a run's calls are checked for linearizability.

    A `given` model object is adapted to apply to each key. Otherwise the result is the name of the built-in model that
    the history records, or None if it records none.
    """
    recorded = history.meta.traits.model  # what the history says about its model
    if given is not None:
        return model_by_key(given, reads=recorded.reads if recorded else ())
    if not recorded or recorded.is_own:  # a history does not contain the code of a user's own model
        return None
    is_built_in = recorded.name in NAMES
    return recorded.name if is_built_in else None


def model_by_key(model: Any, reads: tuple[str, ...] = ()) -> Any:
    """Return a model that judges each key separately. Built-in models and those with a `partition` already do.

    `model` is a class, an instance or a built-in model's name. `reads` names the operations that change nothing.
    """
    instance = model() if isinstance(model, type) else model
    if isinstance(instance, str) or hasattr(instance, "partition"):
        return instance
    # Results show the class name of their model, so the wrapper is a subclass that has the name of the user's class.
    class_name = type(instance).__name__
    wrapper_class = type(class_name, (_ModelByKey,), {})
    return wrapper_class(instance, reads)
