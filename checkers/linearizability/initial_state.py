"""Handles histories whose objects did not start empty: takes the initial state from `--init`, or infers one.

It is inferred from values that were read and that nobody had written. If it would make an invalid history valid, the
verdict is unknown.
"""

import json
import shlex
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice, product
from time import monotonic
from typing import Any, Final

from checkers.linearizability.decision import Budget, Decision, InterpretationVerdict
from checkers.linearizability.interpretations import unknown_decision
from checkers.linearizability.operations import NEVER, LazyOperations, Operation
from checkers.linearizability.partitions import partition_by_key
from checkers.linearizability.subhistory import hashable
from checkers.results.verdict import Validity, worst
lazy from checkers.linearizability import initial_registers
lazy from checkers.linearizability.transactions.transaction import original_value

REGISTERS: Final = ("cas-register", "kv", "register")
TRANSACTIONS: Final = ("list-append", "multi-register", "rw-register")
COUNTER: Final = "counter"
TEXTS: Final = "kv-append"
MODELS: Final = (*REGISTERS, *TRANSACTIONS, COUNTER, TEXTS)
"""Models whose objects may begin with a value that the history does not write."""

BY_KEY: Final = ("kv", TEXTS, *TRANSACTIONS)
"""Models whose initial state is an object from key to value."""

READS: Final = ("r", "read")
WRITES: Final = ("w", "write")
WORDS: Final = {"list-append": "list", COUNTER: COUNTER, TEXTS: "string"}

KeyAndValue = tuple[Any, Any]
"""A key and a value that a client observed."""


DecideInitialState = Callable[[Any, Sequence[Operation] | None], Decision]
"""Decides the history for an initial state: one value for all objects, or a value by key.

It takes the state and the operations to decide, None for all.
"""

InitialValues = dict[Hashable, KeyAndValue]
"""Initial values of some objects, each with its key, by the hashable form of the key."""

CANDIDATES_MAX: Final = 8
"""How many of the values that were observed at the beginning of a register are tried."""

COMBINATIONS_MAX: Final = 32
"""How many combinations of such values are tried for the registers of transactions."""

NO_STATE_FOUND: Final = "the budget was used up before an initial state that explains the reads was found or ruled out"

OTHER: Final = "another value"
"""Stands for an initial value of which only failed compare-and-sets tell, by what it was not."""


def _possible_initial_values(
    operations: Sequence[Operation], model: str, judge: DecideInitialState
) -> Iterable[InitialValues]:
    """Return the initial values that may explain the history or a part of it, the most likely first."""
    if model in REGISTERS:
        return [_initial_registers(operations, judge, by_key=model == "kv")]
    if model == "multi-register":
        return _initial_multi_registers(operations)
    first_observed: InitialValues = {}
    observe = {COUNTER: _initial_counters, TEXTS: _initial_texts}.get(model, _initial_transaction_values)
    for key, value in observe(operations):
        first_observed.setdefault(hashable(key), (key, value))
    return [first_observed]


def _initial_registers(operations: Sequence[Operation], judge: DecideInitialState, *, by_key: bool) -> InitialValues:
    """Return initial values of the registers whose operations are explained better with one than without."""
    objects: dict[Hashable, tuple[Any, Sequence[Operation]]] = {None: (None, operations)}
    if (
        by_key or not isinstance(operations, LazyOperations) or operations.keyed
    ):  # else one object may have millions of operations
        by_object: dict[Hashable, tuple[Any, list[Operation]]] = {}
        for op in sorted(operations, key=lambda op: op.invoked):
            key = op.argument[0] if by_key else op.key
            by_object.setdefault(hashable(key), (key, []))[1].append(op)
        objects = dict(by_object)
    initial_values = {}
    for name, (key, object_operations) in objects.items():
        value = _best_initial_value(
            _first_observed(object_operations), object_operations if len(objects) > 1 else None, judge
        )
        if value is not None:
            initial_values[name] = key, value
    return initial_values


def _best_initial_value(
    values: Sequence[Any], operations: Sequence[Operation] | None, judge: DecideInitialState
) -> Any:
    """Return the initial value under which a register stays legal for longest: None, or one of `values`."""
    best = None
    latest_violation = -NEVER
    for value in (None, *values) if values else ():
        decision = judge(value, operations)
        if decision.validity is not Validity.INVALID:
            return value
        if (violation := _first_violation(decision)) > latest_violation:
            best, latest_violation = value, violation
    return best


def _first_violation(decision: Decision) -> int:
    """Return the time of the answer that completes the earliest anomaly of an invalid decision."""
    times = [] if decision.prefix is None else [decision.prefix.event]
    for witness in decision.witnesses:
        returns = [time for time in decision.operations.ret[list(witness.rows)].tolist() if time != NEVER]
        is_before_its_write = witness.anomaly == "future"  # such a read is illegal as soon as it returns
        times += sorted(returns)[:1] if is_before_its_write else sorted(returns)[-1:]
    return min(times, default=NEVER)


def _first_observed(operations: Sequence[Operation]) -> list[Any]:
    """Return the values that clients may have observed before any operation told what a register holds."""
    observed: dict[Hashable, Any] = {}
    first_return = NEVER
    other: list[str] = []
    for op in operations:  # in the order of their calls
        if op.invoked > first_return:
            break
        if op.outcome == "fail" or (op.f == "cas" and op.result is False):
            other = [OTHER] if op.outcome == "ok" and op.argument[0] is None else other
            continue
        is_read = op.f in ("get", "read")
        if is_read and op.outcome != "ok":
            continue
        value = op.argument[0] if op.f == "cas" else op.result[1] if op.f == "get" else op.result if is_read else None
        if value is not None:
            observed[hashable(value)] = value
        if op.outcome == "ok" and op.returned is not None and (value is not None or not is_read):
            first_return = min(first_return, op.returned)  # a read of null may have seen nothing: --null-read
    return [*islice(observed.values(), CANDIDATES_MAX), *other]


def _initial_multi_registers(operations: Sequence[Operation]) -> Iterator[InitialValues]:
    """Yield combinations of the values that transactions read before any write of the same register had returned."""
    first_write: dict[Hashable, int] = {}
    written = set()
    for op in operations:
        for name, key, value in op.argument if op.outcome != "fail" else ():
            if name in WRITES:
                written.add((hashable(key), hashable(value)))
                end = op.returned if op.outcome == "ok" and op.returned is not None else NEVER
                first_write[hashable(key)] = min(end, first_write.get(hashable(key), NEVER))
    observed: dict[Hashable, dict[Hashable, KeyAndValue]] = {}
    for op in sorted((op for op in operations if op.outcome == "ok"), key=lambda op: op.returned or 0):
        own_writes = set()
        for name, key, value in op.result or ():
            if name in WRITES:
                own_writes.add(hashable(key))
            elif (
                name in READS
                and hashable(key) not in own_writes
                and op.invoked <= first_write.get(hashable(key), NEVER)
            ):
                observed.setdefault(hashable(key), {})[hashable(value)] = key, value
    candidates = []
    for key, values in observed.items():
        unwritten = [pair for value, pair in values.items() if value is not None and (key, value) not in written]
        candidates.append(unwritten[:1] or list(values.values()))
    for chosen in islice(product(*candidates), COMBINATIONS_MAX):
        yield {hashable(key): (key, value) for key, value in chosen if value is not None}


def _initial_texts(operations: Sequence[Operation]) -> Iterator[KeyAndValue]:
    """Yield what the first read of each string shows before all that was appended to it, unless somebody put that."""
    stored: dict[Hashable, set[str]] = {}
    first_reads: dict[Hashable, Operation] = {}
    for op in operations:
        key = hashable(op.argument[0])
        if op.f != "get":
            stored.setdefault(key, set()).add(op.argument[1])
        elif op.outcome == "ok" and key not in first_reads:
            first_reads[key] = op
    for key, op in first_reads.items():
        text = op.result[1]
        pieces = sorted(stored.get(key, set()) - {""}, key=len, reverse=True)
        while text and (piece := next((piece for piece in pieces if text.endswith(piece)), None)):
            text = text.removesuffix(piece)
        if text:
            yield op.argument[0], text


def _initial_transaction_values(operations: Sequence[Operation]) -> Iterator[KeyAndValue]:
    """Yield the beginnings of lists, and values that are no lists, that transactions read and no transaction wrote.

    Where each value is written only once, a failed transaction's value cannot have been there before it either.
    """
    written = {
        (hashable(key), hashable(value)) for op in operations for name, key, value in op.argument if name not in READS
    }
    for op in operations:
        for name, key, value in op.result if op.outcome == "ok" and op.result.__class__ is list else ():
            if name not in READS or value is None:
                continue
            hashable_key = hashable(key)
            if value.__class__ is list and (hashable_key, hashable(value)) not in written:
                first_written = next(
                    (at for at, item in enumerate(value) if (hashable_key, hashable(item)) in written), len(value)
                )
                if first_written:
                    yield key, value[:first_written]
            elif (hashable_key, hashable(value)) not in written:
                yield key, value


def _initial_counters(operations: Sequence[Operation]) -> Iterator[KeyAndValue]:
    """Yield values that were read before the first addition."""
    first_add: dict[Hashable, int] = {}
    for op in operations:
        if op.f == "add" and op.outcome != "fail":
            first_add[hashable(op.key)] = min(op.invoked, first_add.get(hashable(op.key), op.invoked))
    for op in operations:
        if op.f == "read" and op.outcome == "ok" and op.returned is not None and op.result:
            add_call = first_add.get(hashable(op.key))
            if add_call is None or op.returned < add_call:
                yield op.key, op.result


def with_possible_initial_state(
    decision: Decision, operations: Sequence[Operation], model: str, judge: DecideInitialState, budget: Budget
) -> Decision:
    """Return an unknown decision if an initial state, which the file does not tell, would make the history valid.

    If one only explains the first reads, the decision is that under this state: it names what is wrong under any.
    """
    if model == "rw-register":
        return _with_searched_initial_state(decision, operations, judge, budget)
    best = decision
    for initial_values in filter(None, _possible_initial_values(operations, model, judge)):
        by_key = {_name(key): value for key, value in initial_values.values()}
        values = list(by_key.values())
        all_equal = model not in TRANSACTIONS and all(hashable(value) == hashable(values[0]) for value in values)
        states: list[Any] = [values[0]] if all_equal else []
        if None not in initial_values:
            states.append(by_key)
        for state in states:
            judged = judge(state, None)
            state_text = json.dumps(state, separators=(",", ":"))
            if judged.validity is not Validity.INVALID:
                return _question(decision, model, _reason(model, values[0]), state_text, judged.verdict)
            if _explains_as_much(judged, best, model):
                note = (
                    f"judged with --init {shlex.quote(state_text)}, as the first reads show; it is invalid without too"
                )
                best = replace(judged, notes=(*judged.notes, note), assumed_init=state)
    return best


def _with_searched_initial_state(
    decision: Decision, operations: Sequence[Operation], judge: DecideInitialState, budget: Budget
) -> Decision:
    """Return the decision about transactions on registers: invalid only if it is under every initial state, or if a
    value first appears with a failed write and is then read."""

    def as_option(state: initial_registers.State) -> dict[Any, Any]:
        return {
            key if key.__class__ is int else _name(original_value(key)): original_value(value)
            for key, value in state.items()
        }

    until = None if budget.wall_ms is None else monotonic() + budget.wall_ms / 1000
    objects = list(partition_by_key(operations, lambda op: hashable(op.key)).values())
    if aborted := [written for part in objects for written in initial_registers.aborted_values(part)]:
        value = json.dumps(original_value(aborted[0][1]))
        note = f"{value} first appears in a failed write; if a register began with that value, say so with --init"
        return replace(decision, notes=(*decision.notes, note))
    known = decision if len(objects) == 1 else None
    results = [
        initial_registers.search(part, lambda state, some: judge(as_option(state), some), until, known)
        for part in objects
    ]
    validity = worst(result.validity for result in results)
    if validity is not Validity.INVALID and any(result.state is None for result in results):
        return unknown_decision(decision, (NO_STATE_FOUND,), [_without_initial_state(decision, "rw-register")])
    states = {str(part[0].key): as_option(one.state) for part, one in zip(objects, results, strict=True) if one.state}
    if not states:
        return decision
    first_state = next(iter(states.values()))
    state = first_state if len(objects) == 1 else states
    state_text = json.dumps(state, separators=(",", ":"))
    if validity is not Validity.INVALID:
        reason = f"{json.dumps(next(iter(first_state.values())))} was read, and may be the initial value of a register"
        return _question(decision, "rw-register", reason, state_text, validity.word)
    judged = judge(state, None)
    note = f"judged with --init {shlex.quote(state_text)}, as reads suggest; it is invalid with any other state too"
    return replace(judged, notes=(*judged.notes, note)) if judged.validity is Validity.INVALID else decision


def _reason(model: str, value: Any) -> str:
    """Return why a value may be the initial one."""
    if value is OTHER:
        return (
            "a compare-and-set from null failed before anything was written: the register may have begun with a value"
        )
    object_name = WORDS.get(model, "register")
    return f"{json.dumps(value)} was read before it was written: it may be the initial value of a {object_name}"


def _without_initial_state(decision: Decision, model: str) -> InterpretationVerdict:
    """Return the verdict of a decision as that of objects which began empty."""
    if model == COUNTER:
        return InterpretationVerdict(("--init 0",), "the counter began at 0", decision.verdict)
    means = f"each {WORDS.get(model, 'register')} began without a value"
    return InterpretationVerdict(("--init null",), means, decision.verdict)


def _question(decision: Decision, model: str, reason: str, state_text: str, verdict: str) -> Decision:
    """Return the unknown decision that asks for the initial state; `verdict` is that under the state."""
    readings = [
        _without_initial_state(decision, model),
        InterpretationVerdict((f"--init {shlex.quote(state_text)}",), f"the initial state was {state_text}", verdict),
    ]
    return unknown_decision(decision, (reason,), readings)


def _explains_as_much(decision: Decision, other: Decision, model: str) -> bool:
    """Tell whether an invalid decision finds its first anomaly no earlier than another. For transactions, which need
    not have times, the number of reads of unwritten values decides if there are any."""
    if model in TRANSACTIONS and (unexpected := other.counts.get("unexpected")):
        return decision.counts.get("unexpected", 0) < unexpected
    return _first_violation(decision) >= _first_violation(other)


def initial_states_by_object(state: Any, keys: Iterable[Hashable]) -> dict[Hashable, Any]:
    """Return the initial state of each object where `state` is an object from name to state; empty where it is not."""
    names = {
        key: key[1] if key.__class__ is tuple and len(key) == 2 else key for key in keys
    }  # as `hashable` made them
    if state.__class__ is not dict or not state or not {str(name) for name in names.values()} >= state.keys():
        return {}
    return {key: state.get(str(name)) for key, name in names.items()}


def with_history_keys(state: Mapping[str, Any], operations: Sequence[Operation], model: str) -> dict[Any, Any]:
    """Return an initial state with the keys of the history.

    Those of JSON are texts, where the history may have numbers or lists. Transactions on several objects may have a
    state for each object.
    """
    if model in TRANSACTIONS and state and all(value.__class__ is dict for value in state.values()):
        objects = {str(op.key) for op in operations}
        if len(objects) > 1 and objects >= state.keys():
            return {name: _with_history_keys(own, operations, model) for name, own in state.items()}
    return _with_history_keys(state, operations, model)


def _with_history_keys(state: Mapping[str, Any], operations: Iterable[Operation], model: str) -> dict[Any, Any]:
    key_of_name: dict[str, Any] = {}
    for op in operations:
        steps = op.argument if model in TRANSACTIONS else [(op.f, *op.argument)] if op.argument else ()
        for step in steps or ():
            name = _name(step[1])
            if name in state and (name not in key_of_name or step[1].__class__ is str):
                key_of_name[name] = _frozen(step[1])
    return {key_of_name.get(name, name): value for name, value in state.items()}


class _FrozenObject(dict[str, Any]):
    """A JSON object that can be a key of an initial state."""

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(hashable(self))


def _frozen(key: Any) -> Any:
    """Return a key in a hashable form that is the same JSON value."""
    if key.__class__ is dict:
        return _FrozenObject(key)
    return tuple(map(_frozen, key)) if key.__class__ is list else key


def _name(key: Any) -> str:
    return key if key.__class__ is str else json.dumps(key, sort_keys=True)
