"""Builds one entry of a Jepsen-style history (invoke, ok, fail or info) with the fields that the checkers read."""

from typing import Any, Final

import msgspec

LAB: Final = "lab"
NEMESIS: Final = "nemesis"

Event = dict[str, Any]


def event(time_ns: int, process: int | str, kind: str, f: str, value: object, **extras: object) -> Event:
    """Return one event; ``kind`` is invoke, ok, fail or info. Extra fields that are None are left out."""
    result: Event = {"time": time_ns, "process": process, "type": kind, "f": f, "value": value}
    for key, extra in extras.items():
        if extra is not None:
            result[key] = extra
    return result


def fault_text(code: str, phase: str, text: str) -> dict[str, str]:
    """Return the field ``error`` of a fail or info completion."""
    return {"code": code, "phase": phase, "text": text[:300]}


encode_line = msgspec.json.Encoder(enc_hook=str).encode
