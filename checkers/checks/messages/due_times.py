"""Compares the first delivery of each delayed message with the time at which it was due."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.group_deliveries import TIMER_PRECISION_NS
from checkers.facts.machine_pauses import machine_pauses, pause_excuse
from checkers.history.columns import FAIL
from checkers.summary import outage_text
from checkers.verdict import Anomaly, Findings, Severity

LATENESS: Final = "timer lateness s"
"""The name of the metric: the longest time from when a timer message was due to its first delivery."""

TIMING_FINDINGS: Final = {
    "too-early": "A delayed message came more than a second before its time.",
    "too-late": "A delayed message came later after its time than the bound `timer_lateness_s` allows.",
}


class Delivery(NamedTuple):
    """One message in the answer to one request, with the times at which the request began and returned."""

    begin_ns: int
    end_ns: int
    ops: tuple[int, ...]


def report_early(facts: Facts, first_deliveries: Mapping[str, Delivery], findings: Findings) -> None:
    """Report the messages that came before their time, unless a fault has changed a clock."""
    history = facts.history
    sends = history.sends
    if not history.meta.delay_ns or any(window.has(Effect.SHIFTS_CLOCK) for window in facts.windows):
        return
    delayed = np.flatnonzero((sends.type != FAIL) & (sends.sentinel == 0)).tolist()
    invocations = {history.values[int(sends.value[row])]: int(sends.invoked[row]) for row in delayed}
    for value, first in first_deliveries.items():
        if (invoked := invocations.get(value)) is None:
            continue
        early_ns = history.time_of(invoked) + history.meta.delay_ns - first.end_ns
        if early_ns > TIMER_PRECISION_NS:
            text = f"was received {early_ns / 1e9:.1f} s before its time"
            _report(findings, "too-early", Severity.VIOLATION, value, text, (invoked, *first.ops))


def report_lateness(facts: Facts, first_deliveries: Mapping[str, Delivery], findings: Findings) -> None:
    """Measure how long after their time the timer messages first came, and report those that exceed the bound.

    The client rounds that time up to a whole second, which the history does not have, so the figure is an interval. The
    time after the load does not count, since the lab then lets its consumers pause.
    """
    history = facts.history
    sends = facts.history.sends
    bound = facts.history.meta.bounds.timer_lateness_s
    timers = np.flatnonzero(facts.promised & (sends.sentinel == 0)).tolist() if history.meta.delay_ns else []
    arrivals = [  # the earliest time at which a message was due, the row of its send, and its first delivery
        (due_ns, row, delivery._replace(end_ns=min(delivery.end_ns, facts.span.load_end)))
        for row in timers
        if (due_ns := history.time_of(int(sends.invoked[row])) + history.meta.delay_ns) < facts.span.load_end
        and (delivery := first_deliveries.get(history.values[int(sends.value[row])]))
    ]
    if not arrivals or any(window.has(Effect.SHIFTS_CLOCK) for window in facts.windows):
        if bound is not None:
            findings.doubt(
                "timer_lateness_s was not measured: no message was due under load, or a fault changed a clock"
            )
        return
    arrivals.sort(key=lambda arrival: arrival[0] - arrival[2].end_ns)
    lateness = [
        (round(max(0, late_ns - TIMER_PRECISION_NS) / 1e9, 3), round(max(0, late_ns) / 1e9, 3))
        for late_ns in (first.end_ns - due_ns for due_ns, _, first in arrivals)
    ]
    findings.metrics[LATENESS], findings.metrics[f"median {LATENESS}"] = lateness[0], lateness[len(lateness) // 2]
    pauses = machine_pauses(facts) if bound is not None else ()
    for (lower, upper), (due_ns, row, first) in zip(lateness, arrivals, strict=True):
        if bound is None or upper <= bound:
            break
        excuse = pause_excuse(pauses, due_ns, first.end_ns, lower - bound) if lower > bound else "too close to tell"
        text = f"came {outage_text((lower, upper))} after its time, allowed are {bound:g} s"
        severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
        value = history.values[int(sends.value[row])]
        ops = (int(sends.invoked[row]), *first.ops)
        _report(findings, "too-late", severity, value, f"{text} ({excuse})" if excuse else text, ops)


def _report(findings: Findings, kind: str, severity: Severity, value: str, text: str, ops: tuple[int, ...]) -> None:
    findings.found(Anomaly(kind, severity, f"{value} {text}", values=(value,), ops=ops, core=ops))
