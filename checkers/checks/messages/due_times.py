"""Finds delayed messages that were delivered before they were due, and measures how late the others came."""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.clock_shifts import ClockShifts
from checkers.checks.noted_exemptions import merged_exemptions
from checkers.facts.facts import Facts
from checkers.facts.machine.overload import BoundDoubts
from checkers.facts.queues.group_deliveries import TIMER_PRECISION_NS
from checkers.history.columns import FAIL, History
from checkers.results.summary import outage_text
from checkers.results.verdict import Anomaly, Findings, Severity

LATENESS_METRIC: Final = "timer lateness s"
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


class _Arrival(NamedTuple):
    """A timer message: the earliest time at which it was due, when it first came, and the events that show both."""

    value: str
    send_row: int
    due_ns: int
    received_ns: int
    ops: tuple[int, ...]

    @property
    def late_ns(self) -> int:
        """How long after its due time the delayed message arrived; negative if it was early."""
        return self.received_ns - self.due_ns

    @property
    def lateness_s(self) -> tuple[float, float]:
        """Return the least and the most by which the message was late. The client rounds the due time up to a whole
        second, which the history does not record."""
        least_ns = max(0, self.late_ns - TIMER_PRECISION_NS)
        most_ns = max(0, self.late_ns)
        return round(least_ns / 1e9, 3), round(most_ns / 1e9, 3)

    def anomaly(self, kind: str, severity: Severity, text: str) -> Anomaly:
        """Return a finding about this message; `text` follows its value."""
        return Anomaly(kind, severity, f"{self.value} {text}", values=(self.value,), ops=self.ops, core=self.ops)


def report_early(facts: Facts, first_deliveries: Mapping[str, Delivery], findings: Findings) -> None:
    """Report delayed messages that were delivered before they were due, except those that a wrong clock excuses."""
    if not facts.history.meta.delay_ns:
        return
    shifts = ClockShifts(facts)
    excused = []
    for arrival in _all_arrivals(facts.history, first_deliveries):
        early_ns = arrival.due_ns - arrival.received_ns
        if early_ns <= TIMER_PRECISION_NS:
            continue
        anomaly = arrival.anomaly(
            "too-early", Severity.VIOLATION, f"was received {early_ns / 1e9:.1f} s before its time"
        )
        if exemption := shifts.exemption(
            anomaly.type, arrival.send_row, arrival.received_ns, early_ns - TIMER_PRECISION_NS
        ):
            excused.append((anomaly, exemption))
        else:
            findings.found(anomaly)
    findings.excuses += merged_exemptions(facts, excused)


def _all_arrivals(history: History, first_deliveries: Mapping[str, Delivery]) -> Iterator[_Arrival]:
    """Yield when each delivered message of the workload was due and when it came. All have the same delay."""
    sends = history.sends
    rows = np.flatnonzero((sends.type != FAIL) & sends.is_from_workload).tolist()
    row_by_value = {history.values[int(sends.value[row])]: row for row in rows}
    for value, delivery in first_deliveries.items():
        if (row := row_by_value.get(value)) is not None:
            send_event = int(sends.invoked[row])
            due_ns = history.time_of(send_event) + history.meta.delay_ns
            yield _Arrival(value, row, due_ns, received_ns=delivery.end_ns, ops=(send_event, *delivery.ops))


def report_lateness(facts: Facts, first_deliveries: Mapping[str, Delivery], findings: Findings) -> None:
    """Record the largest and the median lateness of delayed messages, and report those above the plan's limit.

    Only messages count that were due during the load, were delivered, and never waited under a wrong clock. A limit
    (`bound`) is undecided if there are none, or if a message under a wrong clock may have exceeded it.
    """
    bound = facts.history.meta.bounds.timer_lateness_s
    shifts = ClockShifts(facts)
    arrivals = []
    for arrival in _arrivals_under_load(facts, first_deliveries):
        if not shifts.while_held(arrival.send_row, arrival.received_ns):
            arrivals.append(arrival)
        elif bound is not None and arrival.late_ns > bound * 1e9:
            findings.doubt("timer_lateness_s is undecided for the messages that waited while a fault changed a clock")
    if not arrivals:
        if bound is not None:
            findings.doubt(
                "timer_lateness_s was not measured: no message was due under load, or a fault changed a clock"
            )
        return
    arrivals.sort(key=lambda arrival: -arrival.late_ns)
    findings.metrics[LATENESS_METRIC] = arrivals[0].lateness_s
    findings.metrics[f"median {LATENESS_METRIC}"] = arrivals[len(arrivals) // 2].lateness_s
    if bound is not None:
        _report_too_late(facts, findings, arrivals, bound)


def _arrivals_under_load(facts: Facts, first_deliveries: Mapping[str, Delivery]) -> list[_Arrival]:
    """Return the acknowledged timer messages that were due during the load, and were delivered.

    A delivery after the load counts as made at its end, since the lab then pauses its consumers.
    """
    history = facts.history
    sends = history.sends
    if not history.meta.delay_ns:
        return []
    arrivals = []
    acknowledged_sends = np.flatnonzero(facts.is_acknowledged_by_send & sends.is_from_workload)
    for row in acknowledged_sends.tolist():
        invoked = int(sends.invoked[row])
        value = history.values[int(sends.value[row])]
        due_ns = history.time_of(invoked) + history.meta.delay_ns
        delivery = first_deliveries.get(value)
        if delivery is not None and due_ns < facts.span.load_end:
            received_ns = min(delivery.end_ns, facts.span.load_end)
            arrivals.append(_Arrival(value, row, due_ns, received_ns, (invoked, *delivery.ops)))
    return arrivals


def _report_too_late(facts: Facts, findings: Findings, worst_first: list[_Arrival], bound_s: float) -> None:
    """Report the delayed messages that came more than `bound_s` after their due time.

    A finding is undecided if the timer's precision or a pause of the test machine can explain the excess.
    """
    machine = BoundDoubts(facts)
    for arrival in worst_first:
        least_s, most_s = arrival.lateness_s  # a range, since the client rounds the due time up to a second
        if most_s <= bound_s:
            break
        if least_s > bound_s:
            exemption = machine.text(arrival.due_ns, arrival.received_ns, least_s - bound_s)  # "" if there is none
        else:
            exemption = "too close to tell"
        text = f"came {outage_text((least_s, most_s))} after its time, allowed are {bound_s:g} s"
        if exemption:
            findings.found(arrival.anomaly("too-late", Severity.UNDECIDED, f"{text} ({exemption})"))
        else:
            findings.found(arrival.anomaly("too-late", Severity.VIOLATION, text))
