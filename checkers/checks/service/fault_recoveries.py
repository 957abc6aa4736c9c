"""Turns the outages among some operations into the recovery time of each fault. A part of C14."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from checkers.checks.service.consumer_standstill import DELIVERY, Standstills
from checkers.checks.service.outage_scopes import ALL_SENDS
from checkers.checks.service.recovery import Recovery
from checkers.facts.fault_windows import Window
from checkers.facts.idle_time import IdleTime
from checkers.facts.outages import (
    MIN_OUTAGE_NS,
    STABLE_SERVICE_NS,
    FaultPeriod,
    Outage,
    ScopeOperations,
    disruptions,
    fault_periods,
    outages,
    outages_of,
)
from checkers.facts.send_answers import (
    REFUSED,
    UNANSWERED,
    WEAKER,
)
from checkers.facts.serving_conditions import Span
from checkers.history.columns import NEVER, Int
from checkers.summary import RecoveryState


def recoveries(
    scope: ScopeOperations,
    windows: Sequence[Window],
    load: Span,
    last_send: int,
    standstills: Standstills | None = None,
) -> list[Recovery]:
    """Return for each fault in `windows` the outage that it caused among the operations of `scope`.

    `load` has the begin and the end of the load. After `last_send`, a time without a success means nothing. For
    consumers, `standstills` tells which outages began with a fault, and which before it.
    """
    _, load_end = load
    all_outages = outages(scope, windows, load) if standstills is None else standstills.of(scope)
    meter = _RecoveryMeter(scope, windows, load_end=load_end, last_send=last_send)
    return [
        meter.measure(fault, period, _split_by_cause(outages_of(period, all_outages), fault, period, standstills))
        for fault, period in zip(windows, fault_periods(windows, load_end), strict=True)
    ]


class _FaultOutages(NamedTuple):
    """The outages that began with a fault, and the time by which older ones had ended (0 without any)."""

    own: Sequence[Outage]
    older_end: int = 0

    @property
    def has_older(self) -> bool:
        return self.older_end != 0


class _RecoveryMeter:
    """Measures the recovery time of one fault after the other, among the operations of one scope."""

    def __init__(self, scope: ScopeOperations, faults: Sequence[Window], *, load_end: int, last_send: int) -> None:
        self._scope = scope
        self._load_end = load_end
        self._last_send = last_send
        self._last_operation_at = int(scope.begin.max(initial=-1))
        self._injection_times = [*(fault.inject_begin for fault in disruptions(faults)), int(NEVER)]
        self._failure_times = [_failure_times(scope, outcome) for outcome in (REFUSED, WEAKER, UNANSWERED)]

    def measure(self, fault: Window, period: FaultPeriod, found: _FaultOutages) -> Recovery:
        """Return the recovery time of a fault, given the outages that were found in its period."""
        baseline = _row_without_outage(self._scope, fault, period, self._last_send, self._count_failures(period))
        recovery = self._apply_outages(baseline, period, found)
        return replace(recovery, unobserved_s=_unobserved_s(recovery, period))

    def _apply_outages(self, baseline: Recovery, period: FaultPeriod, found: _FaultOutages) -> Recovery:
        """Fill a fault's own outages into `baseline`, which shows none. Mark it if no outage could have been seen."""
        if found.own:
            return self._with_own_outages(baseline, period, found)
        if found.has_older:
            return _hidden_by_older_outage(baseline, period.begin, found.older_end)
        if self._had_no_load(baseline.window, period):
            return replace(baseline, state=RecoveryState.NO_DATA, possible_span=(period.begin, int(NEVER)))
        return baseline

    def _with_own_outages(self, recovery: Recovery, period: FaultPeriod, found: _FaultOutages) -> Recovery:
        """Fill in a fault's own outages. Its longest time without a success (`gap`) counts only after older ones."""
        if found.has_older:
            after_older = replace(period, begin=min(found.older_end, self._last_send))
            recovery = replace(recovery, gap=_longest_gap(self._scope, after_older, self._last_send))
        return _with_outages(recovery, found.own, self._next_injection(period), self._load_end)

    def _had_no_load(self, fault: Window, period: FaultPeriod) -> bool:
        """Tell whether the load had ended before a fault, or was paused just after its injection."""
        had_ended = self._last_operation_at < period.begin
        return had_ended or self._scope.idle.fills(fault.inject_end, fault.inject_end + 2 * MIN_OUTAGE_NS)

    def _next_injection(self, period: FaultPeriod) -> int:
        """Return when the first fault after the beginning of a period was injected, or NEVER."""
        return self._injection_times[bisect_right(self._injection_times, period.begin)]

    def _count_failures(self, period: FaultPeriod) -> tuple[int, int, int]:
        """Count the refused, weakly acknowledged and unanswered operations from one fault to the next."""
        until = self._next_injection(period)
        refused, weaker, unanswered = (_count_between(times, period.begin, until) for times in self._failure_times)
        return refused, weaker, unanswered


def _failure_times(scope: ScopeOperations, outcome: int) -> Int:
    """Return the sorted times at which operations failed with an outcome such as REFUSED."""
    return np.sort(scope.end[scope.failed & (scope.answer == outcome)])


def _split_by_cause(
    nearby: Sequence[Outage], fault: Window, period: FaultPeriod, stall_classifier: Standstills | None
) -> _FaultOutages:
    """Separate the outages that began with a fault from older ones. `period` is the time in which the fault acted."""
    if stall_classifier is None:  # only consumers have one: every outage of sends counts as the fault's own
        return _FaultOutages(own=nearby)
    older_ends = [outage.possible_end for outage in nearby if stall_classifier.began_before(outage, fault)]
    own = [outage for outage in nearby if stall_classifier.began_with(outage, fault, period)]
    return _FaultOutages(own, older_end=max(older_ends, default=0))


def _hidden_by_older_outage(row: Recovery, fault_begin: int, outage_end: int) -> Recovery:
    """Mark a fault's recovery time as not measurable, because consumers had already stalled when it began."""
    no_gap = (fault_begin, fault_begin)
    return replace(
        row, state=RecoveryState.NO_DATA, possible_span=(fault_begin, outage_end), gap=no_gap, began_before=True
    )


def _count_between(sorted_times: Int, after: int, until: int) -> int:
    """Count the times with `after < time <= until`."""
    return int(np.searchsorted(sorted_times, until, side="right") - np.searchsorted(sorted_times, after, side="right"))


def _row_without_outage(
    scope: ScopeOperations, fault: Window, period: FaultPeriod, last_send: int, failure_counts: tuple[int, int, int]
) -> Recovery:
    """Return the recovery time of a fault that caused no visible outage: between zero and the longest time without a
    success."""
    empty_span = (period.begin, period.begin)
    return Recovery(
        window=fault,
        scope=scope.name,
        state=RecoveryState.NONE_VISIBLE,
        certain_span=empty_span,
        possible_span=_longest_unseen_outage(scope, fault, period, last_send),
        gap=_longest_gap(scope, period, last_send),
        answers=failure_counts,
        idle=scope.idle,
    )


def _longest_unseen_outage(scope: ScopeOperations, fault: Window, period: FaultPeriod, last_send: int) -> Span:
    """Return the longest span without a success in a fault's period, counted from the last success before it."""
    # In a risk window the lab itself blocks replication or fsync before the fault, so that time must not count.
    since = period.begin if fault.risk_window else scope.success_before(period.begin)
    return _longest_gap(scope, replace(period, begin=since), last_send)


def _unobserved_s(recovery: Recovery, period: FaultPeriod) -> float:
    """Return for how many seconds the load was paused while the service may have been down after a fault."""
    paused_ns = recovery.idle.idle_ns(period.begin, _possibly_down_until(recovery, period))
    may_hide_outage = paused_ns >= MIN_OUTAGE_NS
    return round(paused_ns / 1e9, 3) if may_hide_outage else 0.0


def _possibly_down_until(recovery: Recovery, period: FaultPeriod) -> int:
    """Return the latest end of a fault's outage, or else of its period. Without data, it is when the load resumed."""
    if recovery.has_outage:
        return recovery.possible_end
    if recovery.state == RecoveryState.NO_DATA:
        earliest_visible = recovery.window.inject_end + MIN_OUTAGE_NS
        return recovery.idle.next_load(max(period.end, earliest_visible))
    return period.end


def _longest_gap(scope: ScopeOperations, period: FaultPeriod, last_send: int) -> Span:
    """Return the longest span without a success during a fault. Nothing counts after the time `last_send`."""
    during_fault = scope.longest_gap(period.begin, period.end, last_send)
    is_of_consumers = scope.may_wait
    if not is_of_consumers:
        return during_fault
    # Consumers that stall record no failure, so the search goes on until the next injection or healing.
    until_next_event = scope.longest_gap(period.begin, period.next_event, last_send, is_cut=True)
    return _longest_span([during_fault, until_next_event], scope.idle)


def _longest_span(spans: Iterable[Span], load_pauses: IdleTime) -> Span:
    """Return the span that is longest without the pauses of the load; the first of equally long ones."""
    return max(spans, key=load_pauses.non_idle_seconds)


def _with_outages(recovery: Recovery, own: Sequence[Outage], next_fault_at: int, load_end: int) -> Recovery:
    """Return a fault's recovery time, with the lower and the upper bound of the longest of its `own` outages."""
    idle = recovery.idle
    longest = max(own, key=lambda outage: idle.non_idle_seconds(outage.possible_span))
    return replace(
        recovery,
        state=_recovery_state(longest, recovery.window, idle),
        certain_span=_longest_span((outage.certain_span for outage in own), idle),
        possible_span=_upper_bound_span(recovery, longest),
        has_later_faults=longest.possible_begin < next_fault_at < longest.possible_end,
        cut_short=_load_ended_soon_after(longest, idle, load_end),
    )


def _upper_bound_span(recovery: Recovery, outage: Outage) -> Span:
    """Return the longest span that an outage may have had, or the longest time without any success if that is more."""
    if recovery.scope in (ALL_SENDS, DELIVERY):
        return _longest_span([outage.possible_span, recovery.gap], recovery.idle)
    return outage.possible_span  # a gap in one queue may be chance, since clients choose the queues


def _load_ended_soon_after(outage: Outage, idle: IdleTime, load_end: int) -> bool:
    """Tell whether the service came back so late that the rest of the load cannot show that it was stable."""
    back_at = outage.possible_end
    return back_at < int(NEVER) and idle.non_idle_ns(back_at, load_end) < STABLE_SERVICE_NS


def _recovery_state(outage: Outage, fault: Window, idle: IdleTime) -> str:
    """Tell whether the service never came back, came back only after the fault was healed, or recovered by itself."""
    if outage.possible_end == NEVER:
        return RecoveryState.NEVER_BACK
    if fault.heal_seen and outage.certain_begin < fault.heal_begin < _observed_end(outage, idle):
        return RecoveryState.AFTER_HEAL
    return RecoveryState.RECOVERED


def _observed_end(outage: Outage, idle: IdleTime) -> int:
    """Return the latest possible end of an outage, or its proven end if a pause of the load hid the recovery."""
    paused_ns = idle.idle_ns(outage.certain_end, outage.possible_end)
    return outage.certain_end if paused_ns else outage.possible_end


def service_recovery(rows: Sequence[Recovery], scope: str = ALL_SENDS) -> Recovery | None:
    """Combine the rows of one fault into its recovery time: the longest outage of any queue, or of the whole scope."""
    overall = [row for row in rows if row.scope == scope]
    candidates = _most_informative([*single_queue_rows(rows, scope), *overall])
    if not candidates:
        return None
    return _worst_case(candidates, spans_without_success=[row.gap for row in overall])


def _worst_case(rows: Sequence[Recovery], spans_without_success: Sequence[Span]) -> Recovery:
    """Return the longest recovery time, with its proven and its possible span each raised to the longest of all."""
    worst = max(rows, key=lambda row: (row.upper, row.lower))
    proven_spans = [row.certain_span for row in [worst, *rows]]  # `worst` is first, to win a tie
    return replace(
        worst,
        certain_span=_longest_span(proven_spans, worst.idle),
        possible_span=_longest_span([worst.possible_span, *spans_without_success], worst.idle),
        unobserved_s=max(row.unobserved_s for row in rows),
    )


def _most_informative(rows: list[Recovery]) -> list[Recovery]:
    """Return the rows with an outage, or else those that stalled before the fault, or else those with any data."""
    with_outage = [row for row in rows if row.has_outage]
    stalled_before = [row for row in rows if row.began_before]
    with_data = [row for row in rows if row.state != RecoveryState.NO_DATA]
    return with_outage or stalled_before or with_data or rows


def single_queue_rows(rows: Sequence[Recovery], scope: str = ALL_SENDS) -> list[Recovery]:
    """Return the rows that describe a single queue of a scope, such as `send lab/broker-a/0`."""
    return [row for row in rows if row.scope.startswith(f"{scope} ") and row.scope.count("/") >= 2]
