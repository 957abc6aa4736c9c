"""Finds the times in which producers were told to send nothing, which count as neither uptime nor downtime.

The load is idle before it begins, and during the plan's steps that stop it. Such a step is no fault. All times are
nanoseconds, and a *gate* is a minimum of activity that a valid run needs.

These rules follow from that:

* The load is idle during a step `idle`, and in an experiment before and after `cluster.load()`. The run is unknown if
  such a step is missing or not proven, or if sends began during it. The charts show idle time as a grey band.
* Only the observed downtime can exceed `rto_s` or `consumer_rto_s`. The bound is undecided if that time and the idle
  time (`idle_s` in `verdict.json`) together do. Time in which a send waits for its answer, or a message for a consumer,
  is observed.
* For the progress of sends, the grace period and the window stand still. A stall before and after an idle span is one
  stall.
* Consumers must work off their backlog. After a fault of the cluster they also get the time of a redelivery.
* Overload and the steadiness of nodes are measured under load only.
* The gate `warm_send_ok` applies to the first fault under load. If all faults precede or overlap the first message, it
  counts all sends.
* The gate `attempts_per_fault` does not apply to a fault that lies in idle time, apart from less than a second.
* The gate `recovered_send_ok` does not apply if less than a second of load follows the last fault. Only the final read
  then shows the recovery, as the verdict says.
* The other gates stay, so a run still needs acknowledged sends and its final read.
* A fault in idle time puts the stored messages at risk; in an empty work queue, a crash risks its position. A fault
  before the first message tests whether the cluster takes and keeps the later ones.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.facts.faults.nemesis_events import Phases, idle_steps
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER, History, Int, Mask

Span = tuple[int, int]

NEGLIGIBLE_LOAD_NS: Final = 1_000_000_000
"""A fault and an idle step that are planned for the same instant may begin or end so far apart."""
MAX_SEND_RECORDING_DELAY_NS: Final = 100_000_000
"""A client that runs in a process of its own may record a send so long after it got the order for it."""


@dataclass(frozen=True, slots=True)
class IdleTime:
    """The `steps` that stopped the load, and the sorted and disjoint `spans` in which it was idle."""

    steps: tuple[RecordedFault, ...] = ()
    spans: tuple[Span, ...] = ()

    @property
    def first_load(self) -> int:
        """When the producers were first allowed to send; the end of the load if they never were."""
        return self.next_load(0)

    def covers(self, instant: int) -> bool:
        """Tell whether the load was idle at an instant."""
        return self.next_load(instant) > instant

    def is_idle_at(self, instants: Int) -> Mask:
        """Mark the instants at which the load was idle."""
        edges = np.ravel(self.spans)  # begin, end, begin, end, …: inside a span, an odd number of them has passed
        is_idle: Mask = np.searchsorted(edges, instants, side="right") % 2 == 1
        return is_idle

    def next_load(self, instant: int) -> int:
        """Return the end of the producers' pause that contains an instant; without one, the instant itself."""
        return next((end for begin, end in self.spans if begin <= instant < end), instant)

    def load_times(self, instants: Int) -> Int:
        """Convert times of the history to a clock that stands still while the producers are idle.

        With an idle span from 10 to 15, the time 12 becomes 10, and 20 becomes 15. NEVER stays as it is.
        """
        times = instants.astype(np.int64)
        for begin, end in self.spans:
            times -= np.clip(instants, begin, end) - begin
        return np.where(instants == NEVER, NEVER, times)

    def history_times(self, load_times: Int) -> Int:
        """Convert times that leave out the idle spans back to real times, by adding each idle span that precedes them.

        With an idle span from 10 to 15, the time 15 becomes 20. The time 10 stays 10, and NEVER stays NEVER.
        """
        is_finite = load_times < NEVER
        times = load_times.astype(np.int64)
        for begin, end in self.spans:  # in order, so `times` already includes the earlier spans
            is_later = is_finite & (times > begin)
            times += np.where(is_later, end - begin, 0)
        return times

    def after_load(self, instant: int, loaded_ns: int) -> int:
        """Return the time at which the producers have been active for `loaded_ns` since `instant`.

        With a pause from 10 to 15, 4 units from 8 end at 17: 2 before the pause, and 2 after it.
        """
        # `load_times` converts to a clock that stops during pauses, and `history_times` converts back.
        sum_without_idle = self.load_times(np.array([instant])) + loaded_ns
        (real_time,) = self.history_times(sum_without_idle)
        return max(instant, int(real_time))  # adding 0 inside an idle span would give that span's beginning

    def non_idle_seconds(self, span: Span) -> float:
        """Return the length of a span without its idle time; infinite if it ends at NEVER."""
        return float("inf") if span[1] == NEVER else (span[1] - span[0] - self.idle_ns(*span)) / 1e9

    def subtract_waits(self, begins: Int, ends: Int) -> IdleTime:
        """Return a copy whose idle spans leave out the times in which a request was waiting for its answer.

        `begins` and `ends` are the times of the requests. A waiting request can observe an outage even while no new
        messages are sent.
        """
        spans: list[Span] = []
        for idle_from, idle_until in self.spans:
            overlaps = (begins < idle_until) & (ends > idle_from)
            for wait_begin, wait_end in sorted(zip(begins[overlaps].tolist(), ends[overlaps].tolist(), strict=True)):
                if idle_from < wait_begin:
                    spans.append((idle_from, wait_begin))
                idle_from = max(idle_from, wait_end)
            if idle_from < idle_until:
                spans.append((idle_from, idle_until))
        return replace(self, spans=tuple(spans))

    def idle_ns(self, begin: int, end: int) -> int:
        """Return for how long the producers were paused between `begin` and `end`."""
        return sum(max(0, min(end, until) - max(begin, since)) for since, until in self.spans)

    def non_idle_ns(self, begin: int, end: int) -> int:
        """Return how much of a span was not idle."""
        return max(0, end - begin) - self.idle_ns(begin, end)

    def loaded_spans(self, begin: int, end: int) -> list[Span]:
        """Return the parts of `[begin, end]` that lie between the producers' pauses (`spans`).

        With a pause from 10 to 15, the span from 8 to 20 gives [(8, 10), (15, 20)].
        """
        sending_begins = [0, *(until for _, until in self.spans)]
        sending_ends = [*(since for since, _ in self.spans), int(NEVER)]
        parts = (
            (max(begin, since), min(end, until)) for since, until in zip(sending_begins, sending_ends, strict=True)
        )
        return [(since, until) for since, until in parts if since < until]

    def fills(self, begin: int, end: int) -> bool:
        """Tell whether the producers were idle for practically all of a span: they were active for less than
        `NEGLIGIBLE_LOAD_NS`, and for less time than they were idle."""
        if end <= begin:
            return self.covers(begin)
        return self.non_idle_ns(begin, end) < min(NEGLIGIBLE_LOAD_NS, self.idle_ns(begin, end))

    def contains(self, fault: RecordedFault) -> bool:
        """Tell whether a fault was in effect only during idle time, so that no send can have met it."""
        return self.fills(fault.inject_end, fault.heal_begin)


def idle_time(history: History, span: Phases) -> IdleTime:
    """Return the spans in which the lab's producers were told to send nothing: before the load, and during the plan's
    steps `idle`.

    A step counts only if the history proves that it took effect. `span` has the beginning and the end of the load.
    """
    steps = idle_steps(history, span)
    pauses = [(step.inject_end, min(step.heal_end, span.load_end)) for step in steps if step.is_injection_proven]
    # If nothing was sent before the first pause, the time up to that pause is idle too.
    initial_idle_end = max(span.load_begin, _initial_pause_begin(history, pauses))
    before_load = (0, min(initial_idle_end, span.load_end))
    return IdleTime(steps, _merge_spans([before_load, *pauses]))


def _initial_pause_begin(history: History, pauses: Sequence[Span]) -> int:
    """Return when the first pause of the load began, if nothing was sent before it; otherwise 0."""
    if not pauses:
        return 0
    first_pause_at = min(begin for begin, _ in pauses)
    was_sent_earlier = _load_send_times(history) < first_pause_at
    return 0 if was_sent_earlier.any() else first_pause_at


def _load_send_times(history: History) -> Int:
    """Return when each send of the workload began. The end markers that the lab sends afterwards are left out."""
    sends = history.sends
    times: Int = history.events.time[sends.invoked[sends.is_from_workload]]
    return times


def _merge_spans(spans: Sequence[Span]) -> tuple[Span, ...]:
    """Return the spans in order, with those that overlap or touch joined, and without empty ones."""
    merged: list[Span] = []
    for begin, end in sorted(spans):
        if merged and begin <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        elif begin < end:
            merged.append((begin, end))
    return tuple(merged)


def sends_during_idle_step(history: History, step: RecordedFault) -> Int:
    """Return the event indices of the sends that began although an idle step had stopped the load.

    Only sends count that became due after all hosts had confirmed the step. One that was due earlier may still begin,
    for example as a part of a transaction. The load resumes at `step.heal_begin`.
    """
    sends = history.sends
    due_at = history.intended_times()
    stopped_at = _confirmed_at(history, step) + MAX_SEND_RECORDING_DELAY_NS
    began_before_resuming = history.events.time[sends.invoked] < step.heal_begin
    invoked: Int = sends.invoked[sends.is_from_workload & (due_at > stopped_at) & began_before_resuming]
    return invoked


def _confirmed_at(history: History, step: RecordedFault) -> int:
    """Return when all hosts had confirmed a step: at its first event from the end of its injection on."""
    event_times = (history.time_of(index) for index in step.ops)
    return min((time for time in event_times if time >= step.inject_end), default=step.inject_end)
