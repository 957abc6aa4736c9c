"""Helpers for the history events of a register, lock or similar workload, whose value is `[name, argument or result]`.

Such an operation is a *call*. A *write* is a call that the workload does not declare as a read. Each write of the load
has a row in `Sends`, without a queue, so that activity, downtime and latency are measured in the same way for all
workloads.
"""

import re
from typing import Final

from checkers.history.columns import History
from checkers.history.event import Event

CALL: Final = "call"

REJECTED: Final = "REJECTED"
"""The error code of a call that the server answered with no, such as a failed comparison."""

KEEP: Final = "keep"
"""The `mode` of the calls that the lab adds to the load, to see whether the state is kept across faults."""


def has_call_shape(event: Event) -> bool:
    """Tell whether an event's value has the form of a client call: [name, argument or result], such as ["write", 3]."""
    return isinstance(event.value, list) and len(event.value) == 2 and isinstance(event.value[0], str)


def kept_key_in(key: object, argument: object, run: str) -> str:
    """Return the name of the kept key in an operation's key or argument; "" if it has none."""
    text = f"{key} {argument}"
    found = re.search(rf"kept\d+-{re.escape(run)}", text) if "kept" in text else None
    return found[0] if found else ""


def is_of_load(event: Event) -> bool:
    """Tell whether a call is one of the plan's clients. The lab's own keep a key, or are final reads with a `round`."""
    return not event.round and event.mode != KEEP


def calls_of_load(history: History) -> list[Event]:
    """Return the invocations of the calls that the plan's clients have made."""
    return [event for event in history.lab(CALL) if event.type == "invoke" and is_of_load(event)]


def is_rejection(event: Event) -> bool:
    """Tell whether an event completes a call that the server has rejected."""
    return event.type == "fail" and isinstance(event.error, dict) and event.error.get("code") == REJECTED
