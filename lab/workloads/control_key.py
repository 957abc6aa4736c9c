"""Plans the calls that show whether a missing kept key would also be missing without a fault."""

import json
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from checkers.checks.order.kept_keys import EXPIRY_MARGIN_NS, kept_key_in, key_to_repeat, read_kept_keys
from checkers.linearizability.formats.calls import Call
from checkers.linearizability.formats.lab_calls import model_by_key
from checkers.linearizability.formats.recording import FAIL, INFO, OK
from checkers.workload_traits import ModelTraits
from lab.workloads.api import Operation
from lab.workloads.recorded_calls import EndedCall, ended_calls, kept_key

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
