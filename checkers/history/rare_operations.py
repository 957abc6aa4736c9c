"""Pairs the invocation and the completion of client operations that are too rare to get numpy columns of their own."""

from collections.abc import Iterator
from typing import Any

import msgspec

from checkers.history.columns import NEVER, History
from checkers.history.event import Event


class Operation(msgspec.Struct, frozen=True, gc=False):
    """One operation of a client, with the events of its invocation and of its completion.

    `begin` and `end` are their positions in the history; `end` is NEVER if the outcome is unknown. `type` is that of
    the completion, or `info` without one.
    """

    f: str
    process: int
    type: str
    begin: int
    end: int
    invoked: Event
    returned: Event | None

    @property
    def argument(self) -> Any:
        """Return the value of the invocation."""
        return self.invoked.value

    @property
    def result(self) -> Any:
        """Return the value of the completion, or None without one."""
        return self.returned.value if self.returned is not None else None

    @property
    def ops(self) -> tuple[int, ...]:
        """Return the indices of its events, for `Anomaly.ops`."""
        return (self.invoked.index,) if self.returned is None else (self.invoked.index, self.returned.index)

    def field(self, name: str) -> Any:
        """Return a field of the completion such as `node`; if it is not set there, that of the invocation."""
        value = getattr(self.returned, name) if self.returned is not None else None
        return getattr(self.invoked, name) if value is None else value


def operations_of(history: History, name: str) -> Iterator[Operation]:
    """Yield the operations of the kind `name`, in the order of their completions.

    In `history.lab(name)` each completion directly follows its invocation. An invocation that another one follows never
    completed.
    """
    position = history.events.position
    pending: Event | None = None

    def operation(invoked: Event, returned: Event | None) -> Operation:
        unknown = returned is None or returned.type == "info"
        end = int(NEVER) if unknown or returned is None else int(position[returned.index])
        kind = "info" if returned is None else returned.type
        return Operation(invoked.f, int(invoked.process), kind, int(position[invoked.index]), end, invoked, returned)

    for event in history.lab(name):
        if not isinstance(event.process, int):
            continue
        if event.type == "invoke":
            if pending is not None:
                yield operation(pending, None)
            pending = event
        elif pending is not None and pending.process == event.process:
            yield operation(pending, event)
            pending = None
    if pending is not None:
        yield operation(pending, None)
