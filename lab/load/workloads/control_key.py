"""Plans a control experiment after a key or a lock has vanished: the same calls on a new key, without a fault.

If that one vanishes too, as by an expiry, the fault was not the cause.
"""

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from checkers.checks.order.calls.kept_keys import EXPIRY_MARGIN_NS, key_to_repeat, read_kept_keys
from checkers.declarations.workload_traits import ModelTraits
from checkers.history.calls import kept_key_in
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.kept_locks import EXPIRY_DELAY_NS, earliest_expiry_ns
from checkers.linearizability.formats.lab_calls import model_by_key
from checkers.linearizability.formats.recording import FAIL, INFO, OK
from checkers.linearizability.refusals import is_refusal
from lab.load.workloads.api import Operation
from lab.load.workloads.recorded_calls import EndedCall, ended_calls, kept_key

_KINDS: Final = {"ok": OK, "fail": FAIL, "info": INFO}


@dataclass(frozen=True, slots=True)
class ControlKey:
    """The calls of a missing key, moved to a new one: its ``changes``, and ``age_ns`` later its ``reads``."""

    changes: tuple[Operation, ...]
    age_ns: int
    reads: tuple[Operation, ...]


def needed_control_key(journals: Iterable[Path], model: Any, traits: ModelTraits, run: str) -> ControlKey | None:
    """Return the control key that the final reads in the journals call for; None if no kept key may have expired."""
    ended = [call for call in ended_calls(journals) if kept_key_in(call.operation.key, call.operation.value, run)]
    ended.sort(key=lambda call: call.time)
    calls = [_as_call(call, number) for number, call in enumerate(ended)]
    rounds = {number: call.round for number, call in enumerate(ended) if call.round}
    missing = key_to_repeat(list(read_kept_keys(calls, rounds, model_by_key(model, traits.reads), traits, run)))
    if missing is None or missing.is_control:
        return None
    name = kept_key(ended[-1].time // 1_000_000, run)  # no earlier key has so high a number
    own = [ended[call.line] for call in missing.calls]
    return ControlKey(
        changes=tuple(_moved(call.operation, missing.name, name) for call in own if not call.round),
        age_ns=missing.age_ns + EXPIRY_MARGIN_NS,
        reads=tuple(_moved(call.operation, missing.name, name) for call in own if call.round),
    )


@dataclass(frozen=True, slots=True)
class ControlLock:
    """A new `Process.key`, whose lock is requested twice with ``age_ns`` in between."""

    name: str
    age_ns: int


def needed_control_lock(journals: Iterable[Path], run: str) -> ControlLock | None:
    """Return the lock that shows whether the youngest kept lock which was granted again may have expired by then. None
    if no lock was granted again, or if an earlier control lock has shown it."""
    ended = sorted(ended_calls(journals), key=lambda call: call.time)
    grants_by_key: dict[object, list[EndedCall]] = {}
    for call in ended:
        operation = call.operation
        is_granted = call.outcome == "ok" and not is_refusal("mutex", operation.value, call.result)
        if is_granted and kept_key_in(operation.key, None, run):
            grants_by_key.setdefault(operation.key, []).append(call)
    pairs = (grants[:2] for grants in grants_by_key.values() if len(grants) > 1)
    ages = [(again.time - taken.time, bool(taken.round)) for taken, again in pairs]
    age_ns = min((age for age, is_control in ages if not is_control), default=None)
    if age_ns is None or any(is_control and earliest_expiry_ns(age) <= age_ns for age, is_control in ages):
        return None
    # Half of the tolerance of `earliest_expiry_ns` is for the server, and the other half for the lab's own delays.
    margin_ns = min(EXPIRY_DELAY_NS, age_ns) // 2
    return ControlLock(kept_key(ended[-1].time // 1_000_000, run), age_ns + margin_ns)


def _as_call(ended: EndedCall, number: int) -> Call:
    """Return a call as the checkers take it. One thread makes the calls on kept keys, so they do not overlap."""
    operation = ended.operation
    call = Call(operation.name, process=number, invoked=2 * number, line=number, argument=operation.value)
    call.key, call.kind, call.time = operation.key, _KINDS[ended.outcome], ended.time
    if call.kind != INFO:
        call.completed, call.completed_time = 2 * number + 1, ended.time
    if call.kind == OK:
        call.result = ended.result
    elif call.kind == FAIL and not ended.is_rejected:
        call.error = "failed"
    return call


def _moved(operation: Operation, old_name: str, new_name: str) -> Operation:
    key, value = json.loads(json.dumps([operation.key, operation.value]).replace(old_name, new_name))
    return replace(operation, key=key, value=value)
