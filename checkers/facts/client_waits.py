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
        sends = history.sends
        time = history.events.time
        is_load = sends.is_from_workload
        self._facts = facts
        # A client that has not given up after all its attempts hangs, and no longer tries to reach a broker.
        self._longest_ns = history.meta.operation_timeout_ns * int(sends.attempts.max(initial=1))
        self._begun = time[sends.invoked[is_load]]
        answer_events = sends.returned[is_load]  # -1 without an answer
        waited_until = np.minimum(time[answer_events], self._begun + self._longest_ns)
        self._ended = np.where(answer_events >= 0, waited_until, self._begun)
        self._is_ok = sends.type[is_load] == OK
        self._clients = np.unique(self._client_of(sends.process[is_load].astype(np.int64)))
        self.load_end = self._last_due_time()
        self.rate = self._rate_before_faults()

    def _last_due_time(self) -> int:
        """Return until when sends were scheduled: the end of the load's time limit, or without one the last send."""
        history = self._facts.history
        span = self._facts.span
        if not history.meta.time_limit_ns:
            return int(self._begun.max(initial=span.load_begin))
        limit_counts_from = max(span.load_begin, aging_end(history))
        return min(span.load_end, limit_counts_from + history.meta.time_limit_ns)

    def _rate_before_faults(self) -> float:
        """Return the sends a second that the clients achieved before the first fault, at most the planned rate."""
        facts = self._facts
        until = min([self.load_end, *(window.inject_begin for window in facts.windows)])
        if until <= facts.idle.first_load:  # the first fault came before the first send
            until = self.load_end
        duration_ns = facts.idle.non_idle_ns(facts.span.load_begin, until)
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
        fault_end = max(window.inject_end, min(window.heal_begin, load_end))
        unpaused_spans = subtract_spans(self._pauses, window.inject_end, fault_end)
        blocked_ns = sum(self._mean_wait_ns(self._sending, span) for span in unpaused_spans)
        return int(self.rate * blocked_ns / SECOND)

    def busy_share(self, span: Span) -> float:
        """Return the share of a span, without its idle time, in which the average sending client waited for any
        answer."""
        idle = self._facts.idle
        all_operations = self._facts.history.functions
        waits = self._waits(all_operations)
        waited_ns = sum(self._mean_wait_ns(waits, part) for part in idle.loaded_spans(*span))
        return waited_ns / max(idle.non_idle_ns(*span), 1)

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
        operation_numbers = [number for number, name in enumerate(history.functions) if name in operations]
        is_client_invocation = (events.type == INVOKE) & (events.process >= 0)
        has_completion = events.partner >= 0
        invocations = np.flatnonzero(is_client_invocation & has_completion & np.isin(events.f, operation_numbers))
        clients = self._client_of(events.process[invocations].astype(np.int64))
        invocations = invocations[np.isin(clients, self._clients)]
        completions = events.partner[invocations]
        return events.time[invocations], events.time[completions]

    def _mean_wait_ns(self, waits: tuple[Int, Int], span: Span) -> float:
        """Return how long the average sending client spent in these waits within a span."""
        begun, ended = waits
        inside = (begun < span[1]) & (ended > span[0])
        waited = np.minimum(ended[inside], span[1]) - np.maximum(begun[inside], span[0])
        return int(waited.sum()) / max(len(self._clients), 1)
