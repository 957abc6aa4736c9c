"""Measures how long the producers waited for responses during a fault, as evidence that the fault came under load.

Counting sends is not enough: a client makes one operation at a time, so during an outage few sends begin.
"""

from collections.abc import Collection
from functools import cached_property
from typing import Final

import numpy as np

from checkers.facts.aging import aging_end
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.stalls import excused_ns, recorded_stalls, stalled_spans
from checkers.facts.run_length import waits_of
from checkers.facts.service.serving_conditions import Span
from checkers.facts.spans import subtract_spans
from checkers.history.columns import INVOKE, OK, Int, Mask

SECOND: Final = 1_000_000_000

SEND_OPERATIONS: Final = frozenset({"send", "append", "rollback", "call"})
"""The operations that carry a message or a call to a broker."""


class ClientWaits:
    """The sends of the load, and the times in which their clients waited for answers.

    `rate` is the number of sends a second before the first fault. `load_end` is when the last send was due; the lab
    marks the end of the load only after the last answer.
    """

    def __init__(self, facts: Facts) -> None:
        """Collect when each send of the load began and ended, and work out the end and the normal rate of the load."""
        sends = facts.history.sends
        is_load = sends.is_from_workload
        self._facts = facts
        self._send_begins = facts.history.events.time[sends.invoked[is_load]]
        self._send_ends = self._wait_end_times(answer_events=sends.returned[is_load])
        self._is_ok = sends.type[is_load] == OK
        self._producer_threads = np.unique(self._thread_of(sends.process[is_load].astype(np.int64)))
        self.load_end = self._end_of_send_schedule()
        self.rate = self._rate_before_faults()

    @property
    def sending_clients(self) -> int:
        """How many clients have sent something."""
        return len(self._producer_threads)

    @cached_property
    def _total_timeout_ns(self) -> int:
        """How long a send takes if all its attempts time out. Any longer wait means that the client itself hangs."""
        history = self._facts.history
        return history.meta.operation_timeout_ns * int(history.sends.attempts.max(initial=1))

    def _wait_end_times(self, answer_events: Int) -> Int:
        """Return until when each send waited for a broker. Without a recorded end (-1), no wait is assumed."""
        answered_at = self._facts.history.events.time[answer_events]
        timed_out_at = self._send_begins + self._total_timeout_ns
        return np.where(answer_events >= 0, np.minimum(answered_at, timed_out_at), self._send_begins)

    def _end_of_send_schedule(self) -> int:
        """Return until when sends were scheduled: the end of the load's time limit, or without one the last send."""
        history = self._facts.history
        phases = self._facts.span
        if not history.meta.time_limit_ns:
            return int(self._send_begins.max(initial=phases.load_begin))
        stores_prefilled_at = aging_end(history)  # the time limit counts from then
        deadline = max(phases.load_begin, stores_prefilled_at) + history.meta.time_limit_ns
        deadline += waits_of(history).longer_ns
        deadline += sum(stall.end - stall.begin for stall in recorded_stalls(self._facts))  # they prolong the load
        return min(phases.load_end, deadline)  # the load may have been stopped earlier

    def _rate_before_faults(self) -> float:
        """Return the sends a second that the clients achieved before the first fault, at most the planned rate."""
        until = self._baseline_end()
        duration_ns = self._facts.idle.non_idle_ns(self._facts.span.load_begin, until)
        duration_ns -= excused_ns(self._facts, self._facts.span.load_begin, until)
        achieved = np.count_nonzero(self._send_begins < until) * SECOND / max(duration_ns, SECOND)
        planned = self._facts.history.meta.rate
        return float(min(achieved, planned) if planned else achieved)

    def _baseline_end(self) -> int:
        """Return until when the normal rate is measured: the first fault, or the load's end if no load preceded it."""
        first_fault_at = min([self.load_end, *(fault.inject_begin for fault in self._facts.faults)])
        return first_fault_at if first_fault_at > self._facts.idle.first_load else self.load_end

    def loaded_span(self, fault: RecordedFault) -> Span:
        """Return the span from a fault's injection to its healing, cut off at the end of the load; it may be empty."""
        return fault.inject_end, max(fault.inject_end, min(fault.heal_begin, self.load_end))

    def under_way(self, fault: RecordedFault) -> int:
        """Count the sends that began during a fault, and the earlier ones that it held up."""
        began_after_injection = self._send_begins >= fault.inject_end
        began_before_healing = self._send_begins <= fault.heal_begin
        return int(np.count_nonzero(began_before_healing & (began_after_injection | self._is_held_up_by(fault))))

    def _is_held_up_by(self, fault: RecordedFault) -> Mask:
        """Mark the sends that had not ended at a fault's injection, and were not acknowledged before its healing."""
        # Such an acknowledgement may already have been on its way when the fault came.
        is_acknowledged_early: Mask = self._is_ok & (self._send_ends < fault.heal_begin)
        return (self._send_ends > fault.inject_end) & ~is_acknowledged_early

    def held_back(self, fault: RecordedFault) -> int:
        """Estimate how many sends a fault prevented: the normal rate times how long the average client was blocked."""
        if not self._facts.history.meta.time_limit_ns:  # earlier releases did not record until when sends were due
            return 0
        blocked_ns = sum(self._mean_client_wait_ns(self._send_waits, span) for span in self._active_spans(fault))
        return int(self.rate * blocked_ns / SECOND)

    def _active_spans(self, fault: RecordedFault) -> list[Span]:
        """Return the parts of a fault's duration in which the load ran and the machine was not paused."""
        # A load that waits for its faults goes on beyond its time limit.
        actual_load_end = max(self.load_end, int(self._send_begins.max(initial=0)))
        end = max(fault.inject_end, min(fault.heal_begin, actual_load_end))
        return subtract_spans(self._machine_pauses, begin=fault.inject_end, end=end)  # the parts outside the pauses

    def busy_share(self, span: Span) -> float:
        """Return the share of a span's non-idle time that the average producer spent in operations of any kind."""
        idle = self._facts.idle
        operation_spans = self._operation_spans(operations=self._facts.history.functions)
        non_idle_parts = idle.loaded_spans(*span)
        busy_ns = sum(self._mean_client_wait_ns(operation_spans, part) for part in non_idle_parts)
        return busy_ns / max(idle.non_idle_ns(*span), 1)

    @cached_property
    def _machine_pauses(self) -> tuple[Span, ...]:
        """The spans in which the test machine itself stalled."""
        return tuple(stalled_spans(self._facts))

    @cached_property
    def _send_waits(self) -> tuple[Int, Int]:
        """The begin and end times of all sending operations, each cut off when its client should have given up."""
        begun, ended = self._operation_spans(SEND_OPERATIONS)
        return begun, np.minimum(ended, begun + self._total_timeout_ns)

    def _thread_of(self, processes: Int) -> Int:
        """Return the client thread of each process number. As in Jepsen, a thread takes a new process number after an
        unknown outcome, by adding the number of threads."""
        threads = self._facts.history.meta.threads
        return processes % threads if threads else processes

    def _operation_spans(self, operations: Collection[str]) -> tuple[Int, Int]:
        """Return the begin and end times of the producers' completed operations with these names, such as "send"."""
        history = self._facts.history
        events = history.events
        operation_numbers = [number for number, name in enumerate(history.functions) if name in operations]
        is_client_invocation = (events.type == INVOKE) & (events.process >= 0)
        has_completion = events.partner >= 0
        invocations = np.flatnonzero(is_client_invocation & has_completion & np.isin(events.f, operation_numbers))
        clients = self._thread_of(events.process[invocations].astype(np.int64))
        invocations = invocations[np.isin(clients, self._producer_threads)]
        completions = events.partner[invocations]
        return events.time[invocations], events.time[completions]

    def _mean_client_wait_ns(self, waits: tuple[Int, Int], span: Span) -> float:
        """Return how long the average sending client spent in these waits within a span."""
        begun, ended = waits
        inside = (begun < span[1]) & (ended > span[0])
        waited = np.minimum(ended[inside], span[1]) - np.maximum(begun[inside], span[0])
        return int(waited.sum()) / max(len(self._producer_threads), 1)
