"""Repairs the event log of a killed client process: its open operations become info, and a successor can append."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from lab.recording.event import Event, fault_text
from lab.recording.journal import Journal

KILLED: Final = "CLIENT_KILLED"
"""The error code of an operation that was open when its worker was killed."""
SENDS: Final = ("send", "append", "rollback")
_KEPT_FIELDS: Final = ("queue", "group", "mode", "reconsume", "key", "node")


@dataclass(frozen=True, slots=True)
class Remains:
    """What a killed worker has left in its journal."""

    open_invocations: tuple[Event, ...]
    highest_process: int  # -1 if it has recorded no operation


def read_remains(path: Path, offset: int) -> Remains:
    """Read the journal from a byte offset on, and cut off an incomplete last line. Its writer must have ended.

    An invocation is written before its operation begins, so an incomplete one stands for nothing that happened.
    """
    decode = msgspec.json.Decoder(Event).decode
    invocations: dict[int, Event] = {}
    highest = -1
    with path.open("a+b") as lines:
        lines.seek(offset)
        for line in lines:
            if not line.endswith(b"\n"):
                os.truncate(path, offset)
                break
            offset += len(line)
            event = decode(line)
            if isinstance(process := event["process"], int):
                highest = max(highest, process)
                invocations.pop(process, None)
                if event["type"] == "invoke":
                    invocations[process] = event
    return Remains(tuple(invocations.values()), highest)


def end_as_unknown(journal: Journal, invocation: Event, fault_id: str, attempts: int) -> None:
    """Write the completion ``info`` of an open operation. A send may have been tried ``attempts`` times."""
    f = invocation["f"]
    extras = {name: invocation.get(name) for name in _KEPT_FIELDS}
    extras["error"] = fault_text(KILLED, "lab", f"{fault_id} killed the client")
    extras["attempts"] = attempts if f in SENDS else None
    value = None if f in ("poll", "read", "end") else invocation["value"]
    journal.write(invocation["process"], "info", f, value, **extras)
