"""Records, blocks or passes the intercepted writes of a user's application, so `lab try` can crash it before one.

It runs in the helper process (`gate_process`), for one start of the application, as the lab has ordered.

A held thread waits in its call. But an event loop must go on with its timers and other messages, as it does beside a
slow database. So its write ends with EAGAIN, as if the socket's buffer were full, and is held anew when it comes again.
"""

import errno
import threading
import time
from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Final

from lab.hosts.file_calls.destinations import (
    BYTES_MOST,
    Destinations,
    bytes_of,
    descriptor_of,
    files_open_for_writing,
    is_of_event_loop,
)
from lab.hosts.file_calls.listener import Call, Listener
from nemesis.timing.write_orders import (
    Destination,
    Hold,
    PassOne,
    Release,
    Report,
    Sink,
    Watch,
    WriteOrder,
    Writes,
    WriteState,
)

REPEAT_S: Final = 0.002
"""An event loop gets its EAGAIN after so long, or it would use up a CPU."""
WATCHED_MOST: Final = 20_000
DESTINATIONS_MOST: Final = 100
"""Both bound the record of a fast program. Further destinations count for the first one of their sink."""


@dataclass(slots=True)
class _Held:
    """A thread's write to one descriptor. ``call`` is None until an event loop has repeated it."""

    destination: Destination
    call: Call | None
    is_of_event_loop: bool
    since_s: float = 0.0


class ProgramWrites:
    """The writes of a program and its descendants. The other arguments are those of `WriteGate.add_program`."""

    def __init__(self, listener: Listener, output: str, servers: Collection[str], sends: str) -> None:
        self._listener = listener
        self._new_destinations = partial(Destinations, output, servers, sends)
        self._destinations: Destinations | None = None  # None while all writes pass unread
        self._lock = threading.Lock()
        self._hold: Hold | None = None
        self._held: dict[tuple[int, int], _Held] = {}  # by thread and descriptor, the oldest first
        self._admitted: set[tuple[int, int]] = set()  # writes of event loops that pass when they come again
        self._arrivals = 0
        self._passed_ns = 0
        self._watched: dict[Destination, Writes] = {}
        self._recorded = 0

    def serve(self) -> None:
        """Answer calls until the last process has ended."""
        listener = self._listener
        while not listener.is_over:
            call = listener.receive(REPEAT_S if self._held else None)
            with self._lock:
                if call is not None and not self._holds(call):
                    listener.let_pass(call)
                for held in self._held.values():
                    if held.is_of_event_loop and held.call and time.monotonic() >= held.since_s + REPEAT_S:
                        listener.fail(held.call, errno.EAGAIN)
                        held.call = None
        with self._lock:
            self._held = {}
            listener.close()

    def obey(self, order: WriteOrder) -> WriteState:
        """Carry out an order, and return the state after it."""
        with self._lock:
            if isinstance(order, PassOne) and self._held:
                self._let_pass(next(reversed(self._held) if order.is_newest else iter(self._held)))
            elif isinstance(order, Watch | Hold | Release):
                for place in list(self._held):
                    self._let_pass(place)
                self._admitted = set()
                self._watched = {}
                self._recorded = 0
                self._hold = order if isinstance(order, Hold) else None
                self._destinations = None if isinstance(order, Release) else self._new_destinations()
            if not isinstance(order, Report):
                self._passed_ns = time.monotonic_ns()
            watched = [Writes(one.destination, list(one.times_ns), one.text) for one in self._watched.values()]
            held = [one.destination for one in self._held.values()]
            return WriteState(held, self._arrivals, watched, self._passed_ns)

    def _let_pass(self, place: tuple[int, int]) -> None:
        if (call := self._held.pop(place).call) is None:
            self._admitted.add(place)
        else:
            self._listener.let_pass(call)

    def _holds(self, call: Call) -> bool:
        """Record or hold a call as ordered, and return whether it is held."""
        if self._destinations is None:
            return False
        destination = self._destinations.of(call)
        if self._hold is None:
            self._record(call, destination)
            return False
        if destination is None or not self._hold.covers(destination):
            return False
        place = call.thread, descriptor_of(call)
        if place in self._admitted:
            self._admitted.remove(place)
            return False
        if place not in self._held:
            self._arrivals += 1
            is_socket = destination.sink in (Sink.PEER, Sink.CLUSTER)
            self._held[place] = _Held(destination, call, is_socket and is_of_event_loop(call))
        self._held[place].call = call
        self._held[place].since_s = time.monotonic()
        return True

    def _record(self, call: Call, destination: Destination | None) -> None:
        if destination is None or self._recorded == WATCHED_MOST:
            return
        self._recorded += 1
        if destination not in self._watched and len(self._watched) >= DESTINATIONS_MOST:
            destination = next((one for one in self._watched if one.sink is destination.sink), destination)
        if destination.sink is Sink.OUTPUT and destination not in self._watched:  # a buffer may hide their writes
            for file in files_open_for_writing(call.thread)[:DESTINATIONS_MOST]:
                self._watched.setdefault(file, Writes(file))
        writes = self._watched.setdefault(destination, Writes(destination))
        writes.times_ns.append(time.monotonic_ns())
        writes.text = (writes.text + bytes_of(call).decode(errors="replace"))[-BYTES_MOST // 4 :]
