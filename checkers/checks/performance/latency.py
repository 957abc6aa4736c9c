"""C17, latency: how long did sends and deliveries take? The check only measures; a bound in the plan turns a value into
a violation.

The time of a send counts from when it was meant to be issued, or every stall would hide the sends that were not issued
during it. Where that is not recorded it counts from the invocation, and the result is called closed loop. Only sends
that were answered with a promise count. Those with a weaker answer or without any have rows of their own. A bound holds
for them, too, since they waited in vain.

A message that was never delivered is censored: where too many are, a quantile is only known to be larger than a value.
A message belongs to the phase in which it was sent, whenever it was delivered. Takes O(n log n) time.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.service.recovery_time import send_scope
from checkers.facts.client_absences import disturbed
from checkers.facts.facts import Facts
from checkers.facts.machine_pauses import machine_pauses, pause_excuse
from checkers.facts.outages import STABLE_SERVICE_NS, fault_periods, outages, outages_of
from checkers.facts.send_answers import PROMISED, UNANSWERED, WEAKER, send_answers
from checkers.history.columns import DRAIN, NEVER, OK, Int, Mask
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LATENCY
TITLE: Final = "latency"

QUANTILES: Final[Mapping[str, float]] = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p999": 0.999, "max": 1.0}
BIN: Final = 1.01
"""Each bin of the histogram ends at this many times its beginning, which makes a relative error of one per cent."""

_WEAKER_ANSWER: Final = "weaker answer"
_NO_ANSWER: Final = "no answer"


@dataclass(frozen=True, slots=True, eq=False)
class _TimedSends:
    """For each send: when it was due, how long it took from then, whether it belongs to the load and has returned, and
    the answer of those that belong to the load."""

    due: Int
    took: Int
    of_load: Mask
    has_returned: Mask
    acknowledged: Mask
    weaker: Mask
    unanswered: Mask


def check_latency(facts: Facts) -> Record:
    """Measure the quantiles of the times of sends and deliveries, and compare them with the plan's bounds."""
    findings = Findings(NAME, TITLE)
    sends = _timed_sends(facts)
    is_closed_loop = (facts.history.sends.intended[sends.acknowledged] < 0).any()
    findings.mode = "closed loop: stalls hide the sends that were not issued" if is_closed_loop else "open loop"
    phases = _sends_by_phase(facts)
    delivery_rows = _delivery_rows(facts, sends, phases)
    all_deliveries = delivery_rows[0] if delivery_rows else None
    _record_quantiles(findings, _send_rows(sends, phases) + delivery_rows)
    findings.details["queues ms"] = _by_queue(facts, sends.acknowledged, sends.took)
    findings.details["histogram ms"] = _histogram(sends.took[sends.acknowledged])
    _record_counts(facts, findings, sends, never_delivered=all_deliveries["censored"] if all_deliveries else 0)
    unacknowledged = (sends.weaker | sends.unanswered) & sends.has_returned
    all_sends = _row_with_unacknowledged(sends.took[sends.acknowledged], sends.took[unacknowledged])
    bounds = facts.history.meta.bounds
    _check_bounds(facts, findings, "send", bounds.send_ms, all_sends)
    _check_bounds(facts, findings, "delivery", bounds.delivery_ms, all_deliveries)
    return findings.record()


def _timed_sends(facts: Facts) -> _TimedSends:
    """Time all sends. One that a fault of its own client has disturbed does not count as a part of the load."""
    history = facts.history
    sends = history.sends
    due = history.intended_times()
    returned_at = history.events.time[sends.returned]
    is_end_marker = sends.is_end_marker
    began_under_load = history.events.time[sends.invoked] <= facts.span.load_end
    is_client_faulty = disturbed(history, facts.windows, sends.process, due, returned_at)
    of_load = began_under_load & ~is_end_marker & ~is_client_faulty
    has_returned = sends.returned >= 0
    answer = send_answers(facts)
    return _TimedSends(
        due=due,
        took=returned_at - due,
        of_load=of_load,
        has_returned=has_returned,
        acknowledged=of_load & (answer == PROMISED) & has_returned,
        weaker=of_load & (answer == WEAKER),
        unanswered=of_load & (answer == UNANSWERED),
    )


def _sends_by_phase(facts: Facts) -> list[tuple[str, Int]]:
    """Return the name of each phase of the run, with the rows of the sends that began in it."""
    phase, names = phases_of(facts, facts.history.events.time[facts.history.sends.invoked])
    sizes = np.bincount(phase, minlength=len(names))
    rows = np.split(np.argsort(phase, kind="stable"), np.cumsum(sizes)[:-1])
    return list(zip(names, rows, strict=True))


def _send_rows(sends: _TimedSends, phases: list[tuple[str, Int]]) -> list[dict[str, Any]]:
    """Return the quantiles of the acknowledged sends, overall and by phase, and then those of the other sends."""
    table = [_quantile_row("send", "all", sends.took[sends.acknowledged])]
    for name, of_phase in phases:
        acknowledged = of_phase[sends.acknowledged[of_phase]]
        table.append(_quantile_row("send", name, sends.took[acknowledged]))
    table.append(_quantile_row(_WEAKER_ANSWER, "all", sends.took[sends.weaker & sends.has_returned]))
    table.append(_quantile_row(_NO_ANSWER, "all", sends.took[sends.unanswered & sends.has_returned]))
    return table


def _delivery_rows(facts: Facts, sends: _TimedSends, phases: list[tuple[str, Int]]) -> list[dict[str, Any]]:
    """Return the quantiles of the time until the first delivery: overall, by phase, and counted from the
    acknowledgement. There are none if no delivery was expected."""
    is_expected = sends.of_load & facts.is_acknowledged_by_send & _is_sent_to_read_queue(facts)
    if not is_expected.any():
        return []
    delivered_at = _first_delivery_by_value(facts)[facts.history.sends.value]
    is_delivered = is_expected & (delivered_at < NEVER)
    is_missing = is_expected & ~is_delivered
    took = delivered_at - sends.due
    table = [_quantile_row("delivery", "all", took[is_delivered], int(is_missing.sum()))]
    for name, of_phase in phases:
        delivered = of_phase[is_delivered[of_phase]]
        table.append(_quantile_row("delivery", name, took[delivered], int(is_missing[of_phase].sum())))
    after_answer = np.maximum(took - sends.took, 0)
    table.append(_quantile_row("from answer to delivery", "all", after_answer[is_delivered], int(is_missing.sum())))
    return table


def _record_quantiles(findings: Findings, table: list[dict[str, Any]]) -> None:
    """Store the rows that are not empty, and make metrics of the overall times of acknowledged messages."""
    rows = [row for row in table if row["count"] or row["censored"]]
    findings.details["quantiles ms"] = rows
    for row in rows:
        if row["phase"] == "all" and row["what"] not in (_WEAKER_ANSWER, _NO_ANSWER):
            for name in ("p50", "p99", "max"):
                findings.metrics[f"{row['what']} {name} ms"] = _metric(row[name])


def _record_counts(facts: Facts, findings: Findings, sends: _TimedSends, never_delivered: int) -> None:
    """Store how many sends were measured and left out. Some counts apply only to a workload with messages."""
    has_messages = facts.history.meta.traits.sends_messages
    findings.counts[f"{facts.history.meta.send_word}s measured"] = int(sends.acknowledged.sum())
    if has_messages:
        findings.counts["weaker answer, left out"] = int(sends.weaker.sum())
    findings.counts["unknown outcome, left out"] = int(sends.unanswered.sum())
    if has_messages:
        findings.counts["never delivered"] = never_delivered


def phases_of(facts: Facts, when: Int) -> tuple[Int, list[str]]:
    """Return for each instant the number of its phase, and the phases' names: *before* all faults, *during* each,
    *recovery* from the end of its healing until the service is back, and *steady*."""
    names = ["before", "steady"]
    first_fault = min((fault.disturbs_from for fault in facts.windows), default=int(NEVER))
    phase = np.where(when < first_fault, names.index("before"), names.index("steady")).astype(np.int64)
    fault_phases = []
    for fault, recovered in zip(facts.windows, _recovery_ends(facts), strict=True):
        during_number = len(names)
        recovery_number = during_number + 1
        names += [f"during {fault.id}", f"recovery {fault.id}"]
        is_never_healed = fault.permanent and not fault.heal_seen
        fault_end = fault.inject_end if is_never_healed else fault.heal_end
        fault_phases.append((during_number, fault.disturbs_from, fault_end))
        phase[(when > fault_end) & (when <= recovered)] = recovery_number
    for number, begin, end in fault_phases:  # assigned last, so that a fault overrides the recovery from another one
        phase[(when >= begin) & (when <= end)] = number
    return phase, names


def _recovery_ends(facts: Facts) -> list[int]:
    """Return for each fault when it had ended and sends worked again. An outage counts until the end of the load at
    most, and only if it was noticed before `STABLE_SERVICE_NS` after the end of the fault."""
    load_end = facts.span.load_end
    all_outages = outages(send_scope(facts, send_answers(facts)), facts.windows, (facts.span.load_begin, load_end))
    ends: list[int] = []
    for fault, period in zip(facts.windows, fault_periods(facts.windows, load_end), strict=True):
        fault_end = fault.heal_end if fault.heal_seen else fault.inject_end
        caused = [
            outage for outage in outages_of(period, all_outages) if outage.noticed < fault_end + STABLE_SERVICE_NS
        ]
        outage_end = max((outage.possible_end for outage in caused), default=fault_end)
        ends.append(max(fault_end, min(outage_end, load_end)))
    return ends


def _first_delivery_by_value(facts: Facts) -> Int:
    """Return for each value when a successful read first returned it, or NEVER. The lab's final read does not count."""
    history = facts.history
    reads = facts.history.reads
    entries = facts.history.entries
    is_client_read = (reads.kind != DRAIN) & (reads.type == OK)
    is_delivery = is_client_read[entries.read] & (entries.value >= 0)  # an entry is one message of a read
    completions = reads.returned[entries.read[is_delivery]]
    first_time_by_value = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(first_time_by_value, entries.value[is_delivery], history.events.time[completions])
    return first_time_by_value


def _is_sent_to_read_queue(facts: Facts) -> Mask:
    """Mark the sends to queues that somebody reads during the load; of others no delivery is expected."""
    reads = facts.history.reads
    read = np.zeros(len(facts.history.queues) + 1, dtype=bool)  # the extra element is for an unknown queue (-1)
    read[np.unique(reads.queue[(reads.kind != DRAIN) & (reads.queue >= 0)])] = True
    marked: Mask = read[facts.send_queue]
    return marked & (facts.send_queue >= 0)


def _quantile_row(quantity: str, phase: str, took: Int, censored: int = 0) -> dict[str, Any]:
    """Return a table row with the quantiles of the durations `took`, in milliseconds.

    `censored` counts further operations that never finished. A quantile that falls among those is `[x, None]`, which
    means above x. Without any operation it is None.
    """
    ordered = np.sort(took) / 1e6
    total = len(ordered) + censored
    row: dict[str, Any] = {"what": quantity, "phase": phase, "count": len(ordered), "censored": censored}
    for name, share in QUANTILES.items():
        rank = max(0, int(np.ceil(share * total)) - 1)
        if rank < len(ordered):
            row[name] = round(float(ordered[rank]), 3)
        elif total:
            longest_ms = round(float(ordered[-1]), 3) if len(ordered) else 0.0
            row[name] = [longest_ms, None]
        else:
            row[name] = None
    return row


def _row_with_unacknowledged(acknowledged: Int, unacknowledged: Int) -> dict[str, Any] | None:
    """Return the quantiles of the time until an acknowledgement, from the durations of sends; None without sends.

    An `unacknowledged` send gives only a lower bound. So a quantile that falls among those is "above x", where x is at
    least that quantile of all the durations together.
    """
    if not len(acknowledged) + len(unacknowledged):
        return None
    row = _quantile_row("send", "all", acknowledged, len(unacknowledged))
    of_all_waits = _quantile_row("send", "all", np.concatenate([acknowledged, unacknowledged]))
    for name in QUANTILES:
        if isinstance(row[name], list):  # [x, None] means above x
            row[name] = [max(row[name][0], of_all_waits[name]), None]
    return row


def _metric(value: Any) -> Any:
    """Convert a quantile to a metric: `[x, None]`, which means above x, becomes the interval (x, infinity)."""
    return (value[0], float("inf")) if isinstance(value, list) else value


def _by_queue(facts: Facts, is_acknowledged: Mask, took: Int) -> list[dict[str, Any]]:
    """Return a table row for each queue, with the quantiles of the durations of its acknowledged sends. Both arrays
    have an element for each send."""
    rows = []
    for queue in np.unique(facts.send_queue[is_acknowledged]).tolist():
        if queue >= 0:
            row = _quantile_row("send", "all", took[is_acknowledged & (facts.send_queue == queue)])
            rows.append({"queue": facts.history.queues[queue], **{key: row[key] for key in ("count", *QUANTILES)}})
    return rows


def _histogram(took_ns: Int) -> list[list[float]]:
    """Return a histogram of durations as [upper end in ms, count] for each bin that is not empty. The bins grow by the
    factor `BIN`, and begin at one microsecond."""
    if not len(took_ns):
        return []
    bin_numbers = np.ceil(np.log(np.maximum(took_ns / 1e6, 1e-3)) / np.log(BIN)).astype(np.int64)
    bins, counts = np.unique(bin_numbers, return_counts=True)
    return [[round(float(BIN**number), 4), int(count)] for number, count in zip(bins, counts, strict=True)]


def _check_bounds(
    facts: Facts, findings: Findings, quantity: str, bounds: Mapping[str, float], row: dict[str, Any] | None
) -> None:
    """Compare the quantiles over the whole load with their bounds in the plan."""
    for name, bound in sorted(bounds.items()):
        if name not in QUANTILES:
            findings.doubt(f"there is no quantile {name}; there are {', '.join(QUANTILES)}")
        elif row is None:
            findings.doubt(f"no {quantity} was measured, so whether {name} is within {bound:g} ms is not known")
        elif isinstance(row[name], list):  # [x, None] means above x
            _report_exceeded(facts, findings, f"{name} of {quantity} is above", row[name][0], bound)
        elif row[name] > bound:
            _report_exceeded(facts, findings, f"{name} of {quantity} is", row[name], bound)


def _report_exceeded(facts: Facts, findings: Findings, quantity: str, value: float, bound: float) -> None:
    """Report a quantile as a violation if it is proven to exceed its bound and no pause of the machine explains that,
    and else as undecided."""
    load = facts.span.load_begin, facts.span.load_end
    excuse = pause_excuse(machine_pauses(facts), *load, (value - bound) / 1e3) if value > bound else ""
    text = f"{quantity} {value:g} ms, allowed are {bound:g} ms{f' ({excuse})' if excuse else ''}"
    severity = Severity.VIOLATION if value > bound and not excuse else Severity.UNDECIDED
    findings.found(Anomaly("latency-exceeded", severity, text))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_latency,
    question="How long do sends and deliveries take?",
    runs="every run",
    findings={"latency-exceeded": "A quantile is above the bound `send_ms` or `delivery_ms` of the history."},
)
