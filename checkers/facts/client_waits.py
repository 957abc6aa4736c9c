"""How much load a fault met. A client makes one operation at a time, so during an outage few sends begin: the clients
wait in those that are under way."""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from typing import Final

import numpy as np

from checkers.facts.aging import aging_end
from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
from checkers.facts.machine_pauses import machine_pauses, subtract_spans
from checkers.facts.serving_conditions import Span
from checkers.history.columns import INVOKE, OK, Int

SECOND: Final = 1_000_000_000

SENDING: Final = frozenset({"send", "append", "rollback", "call"})
"""The operations that carry a message or a call to a broker."""


class ClientWaits:
    """The sends of the load, and the times in which their clients waited for answers.

    `rate` is the number of sends a second before the first fault. `load_end` is when the last send was due; the lab
    marks the end of the load only after the last answer.
    """

    def __init__(self, facts: Facts) -> None:
        """Collect when each send of the load began and ended, and work out the end and the normal rate of the load."""
        history = facts.history
        span = facts.span
        meta = history.meta
        sends = history.sends
        time = history.events.time
        of_load = sends.sentinel == 0
        self._facts = facts
        # A client that has not given up after all its attempts hangs, and no longer tries to reach a broker.
        self._longest_ns = meta.operation_timeout_ns * int(sends.attempts.max(initial=1))
        self._begun = time[sends.invoked[of_load]]
        returned = sends.returned[of_load]
        self._ended = np.where(returned >= 0, np.minimum(time[returned], self._begun + self._longest_ns), self._begun)
        self._is_ok = sends.type[of_load] == OK
        self._clients = np.unique(self._client_of(sends.process[of_load].astype(np.int64)))
        last_send = int(self._begun.max(initial=span.load_begin))
        limit_end = max(span.load_begin, aging_end(history)) + meta.time_limit_ns
        self.load_end = min(span.load_end, limit_end) if meta.time_limit_ns else last_send
        self.rate = self._rate_before_faults()

    def _rate_before_faults(self) -> float:
        """Return the sends a second that the clients achieved before the first fault, at most the planned rate."""
        facts = self._facts
        until = min([self.load_end, *(window.inject_begin for window in facts.windows)])
        if until <= facts.idle.first_load:  # the first fault came before the first send
            until = self.load_end
        duration_ns = facts.idle.loaded_ns(facts.span.load_begin, until)
        achieved = np.count_nonzero(self._begun < until) * SECOND / max(duration_ns, SECOND)
        return float(min(achieved, facts.history.meta.rate or achieved))

    def loaded_span(self, window: Window) -> Span:
        """Return the part of the load in which a fault was in effect; it may be empty."""
        return window.inject_end, max(window.inject_end, min(window.heal_begin, self.load_end))

    def under_way(self, window: Window) -> int:
        """Count the sends that began while a fault was in effect, and those that were under way at its injection and
        were not acknowledged before its healing. The acknowledgement of others may have been on its way already."""
        is_acknowledged_early = self._is_ok & (self._ended < window.heal_begin)
        is_open = (self._ended > window.inject_end) & ~is_acknowledged_early
        began_after_injection = self._begun >= window.inject_end
        began_before_healing = self._begun <= window.heal_begin
        return int(np.count_nonzero((began_after_injection | is_open) & began_before_healing))

    def held_back(self, window: Window) -> int:
        """Return how many sends the clients would have made, at `rate`, in the time that they waited in sends while a
        fault was in effect. Time in which the machine was paused does not count. The answer is 0 for histories of
        earlier releases, which do not say until when sends were due."""
        if not self._facts.history.meta.time_limit_ns:
            return 0
        # A load that waits for its faults goes on beyond its time limit.
        load_end = max(self.load_end, int(self._begun.max(initial=0)))
        spans = subtract_spans(
            self._pauses, window.inject_end, max(window.inject_end, min(window.heal_begin, load_end))
        )
        return int(self.rate * sum(self._mean_wait_ns(self._sending, span) for span in spans) / SECOND)

    def busy_share(self, span: Span) -> float:
        """Return the share of the load in a span during which the average sending client waited for any answer."""
        waits = self._waits(self._facts.history.functions)
        parts = self._facts.idle.loaded_spans(*span)
        return sum(self._mean_wait_ns(waits, part) for part in parts) / max(self._facts.idle.loaded_ns(*span), 1)

    @cached_property
    def _pauses(self) -> tuple[Span, ...]:
        return machine_pauses(self._facts)

    @cached_property
    def _sending(self) -> tuple[Int, Int]:
        """The begin and end times of all sending operations, each cut off when its client should have given up."""
        begun, ended = self._waits(SENDING)
        return begun, np.minimum(ended, begun + self._longest_ns)

    def _client_of(self, processes: Int) -> Int:
        """Return the client thread of each process number. As in Jepsen, a thread takes a new process number after an
        unknown outcome, by adding the number of threads."""
        threads = self._facts.history.meta.threads
        return processes % threads if threads else processes

    def _waits(self, operations: Collection[str]) -> tuple[Int, Int]:
        """Return when the sending clients began and ended operations of some kinds, if their end is recorded."""
        history = self._facts.history
        events = history.events
        numbers = [number for number, name in enumerate(history.functions) if name in operations]
        rows = np.flatnonzero(
            (events.type == INVOKE) & (events.process >= 0) & (events.partner >= 0) & np.isin(events.f, numbers)
        )
        rows = rows[np.isin(self._client_of(events.process[rows].astype(np.int64)), self._clients)]
        return events.time[rows], events.time[events.partner[rows]]

    def _mean_wait_ns(self, waits: tuple[Int, Int], span: Span) -> float:
        """Return how long the average sending client spent in these waits within a span."""
        begun, ended = waits
        inside = (begun < span[1]) & (ended > span[0])
        waited = np.minimum(ended[inside], span[1]) - np.maximum(begun[inside], span[0])
        return int(waited.sum()) / max(len(self._clients), 1)
