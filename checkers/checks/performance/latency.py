"""The check latency: measures the quantiles of the times that sends and deliveries took.

It fails only if the test plan sets a limit (a bound) and a quantile exceeds it.

A send takes from its invocation to its answer, and without an answer at least its timeout. Its wait for one of the
lab's clients is measured apart. Only a bound counts from when a send was due, so that no stall hides from it.

A message that was never delivered is censored: where too many are, a quantile is only known to be larger than a value.
A message belongs to the phase in which it was sent, whenever it was delivered. Takes O(n log n) time.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

import numpy as np

from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.availability.outages import STABLE_SERVICE_NS, Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.overload import BoundDoubts
from checkers.facts.machine.stalls import excused_spans
from checkers.facts.send_answers import PROMISED, REFUSED, UNANSWERED, WEAKER, send_answers
from checkers.facts.service.client_absences import disturbed
from checkers.history.columns import DRAIN, NEVER, OK, Int, Mask
from checkers.results.figure_names import ABOVE, LAB_WAIT, SEND, UNDISTURBED_SEND
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LATENCY
TITLE: Final = "latency"

MIN_UNDISTURBED_SENDS: Final = 10
BIN: Final = 1.01
"""Each bin of the histogram ends at this many times its beginning, which makes a relative error of one per cent."""

_WEAKER_ANSWER: Final = "weaker answer"
_NO_ANSWER: Final = "no answer"


@dataclass(frozen=True, slots=True, eq=False)
class _TimedSends:
    """For each send: when it began, how long it took from then, whether it belongs to the load and has returned, and
    the answer of those that belong to the load."""

    began: Int
    took: Int
    is_part_of_load: Mask
    has_returned: Mask
    acknowledged: Mask
    weakly_acknowledged: Mask
    outcome_unknown: Mask
    unanswered: Mask  # of unknown outcome, or given up after the timeout
    at_least: Int  # like `took`, but no less than the timeout for those

    @property
    def is_measured(self) -> Mask:
        """Mark the sends of the load that were not refused."""
        return self.acknowledged | self.weakly_acknowledged | self.unanswered

    def quantiles(self, phase: str, send_rows: Int | Mask | slice) -> dict[str, Any]:
        """Return the table row for the time until the answer to these sends."""
        is_measured = self.is_measured[send_rows]
        return lower_bound_row(
            SEND, phase, self.at_least[send_rows][is_measured], self.unanswered[send_rows][is_measured]
        )


def check_latency(facts: Facts) -> Record:
    """Measure the quantiles of the times of sends and deliveries, and compare them with the plan's bounds."""
    findings = Findings(NAME, TITLE)
    sends = _timed_sends(facts)
    findings.mode = _load_mode(facts, sends)
    _record_measurements(facts, findings, sends)
    due = facts.history.intended_times()
    scheduled = replace(sends, began=due, took=sends.began + sends.took - due)
    bounds = facts.history.meta.bounds
    at_best = _acknowledgement_quantiles(_instant_near_stalls(facts, scheduled)) if excused_spans(facts) else None
    _check_bounds(facts, findings, "send", bounds.send_ms, _acknowledgement_quantiles(scheduled), at_best)
    delivery_quantiles = next(iter(_delivery_rows(facts, scheduled, [])), None) if bounds.delivery_ms else None
    _check_bounds(facts, findings, "delivery", bounds.delivery_ms, delivery_quantiles)
    return findings.record()


def _instant_near_stalls(facts: Facts, sends: _TimedSends) -> _TimedSends:
    """Return the sends with a latency of 0 for those that a stall of the machine, or its backlog, may have delayed."""
    took = sends.took.copy()
    for begin, end in excused_spans(facts):
        caught_up_at = end + (end - begin) + facts.history.meta.operation_timeout_ns
        took[(sends.began <= caught_up_at) & (sends.began + sends.took >= begin)] = 0
    is_instant = sends.is_part_of_load & (took == 0)
    return replace(
        sends, took=took, acknowledged=sends.acknowledged | is_instant, has_returned=sends.has_returned & ~is_instant
    )


def _load_mode(facts: Facts, sends: _TimedSends) -> str:
    """Return "open loop" if every acknowledged send had a scheduled (`intended`) time, and else a warning. In a closed
    loop a client sends only after the previous answer, so a stall shows in few latencies."""
    is_unscheduled = facts.history.sends.intended[sends.acknowledged] < 0
    return "closed loop: stalls hide the sends that were not issued" if is_unscheduled.any() else "open loop"


def _record_measurements(facts: Facts, findings: Findings, sends: _TimedSends) -> None:
    """Store the latency tables and counts in `findings`."""
    phases = _sends_by_phase(facts)
    delivery_rows = _delivery_rows(facts, sends, phases)
    waits_ns = (sends.began - facts.history.intended_times())[
        sends.is_part_of_load & (facts.history.sends.intended >= 0)
    ]
    send_rows = [*_send_rows(sends, phases), *_undisturbed_rows(facts, sends), quantile_row(LAB_WAIT, "all", waits_ns)]
    _record_quantiles(findings, send_rows + delivery_rows)
    findings.details["queues ms"] = _quantiles_by_queue(facts, sends)
    findings.details["histogram ms"] = _histogram(sends.at_least[sends.is_measured])
    # A row's "censored" is its number of undelivered messages.
    whole_run_row = next((row for row in delivery_rows if row["phase"] == "all"), None)
    _record_counts(facts, findings, sends, never_delivered=whole_run_row["censored"] if whole_run_row else 0)


def _timed_sends(facts: Facts) -> _TimedSends:
    """Return each send's outcome, and its latency (`took`) counted from its invocation.

    Three kinds of sends are not part of the measured load: the lab's end-of-queue markers, sends after the load ended,
    and sends of clients that a fault hit.
    """
    history = facts.history
    sends = history.sends
    due = history.intended_times()
    returned_at = history.events.time[sends.returned]  # meaningless for a send that never returned
    is_end_marker = sends.is_end_marker
    began = history.events.time[sends.invoked]
    began_under_load = began <= facts.span.load_end
    is_client_faulty = disturbed(history, facts.faults, sends.process, due, returned_at)
    is_part_of_load = began_under_load & ~is_end_marker & ~is_client_faulty
    has_returned = sends.returned >= 0
    answer = send_answers(facts)
    took = np.where(has_returned, returned_at - began, 0)
    timeout_ns = history.meta.operation_timeout_ns
    is_refused_late = (answer == REFUSED) & (took >= timeout_ns)
    unanswered = is_part_of_load & ((answer == UNANSWERED) | is_refused_late)
    return _TimedSends(
        began=began,
        took=took,
        unanswered=unanswered,
        at_least=np.where(unanswered, np.maximum(took, timeout_ns), took),
        is_part_of_load=is_part_of_load,
        has_returned=has_returned,
        acknowledged=is_part_of_load & (answer == PROMISED) & has_returned,
        weakly_acknowledged=is_part_of_load & (answer == WEAKER),  # answered, but without the full guarantee
        outcome_unknown=is_part_of_load & (answer == UNANSWERED),
    )


def _sends_by_phase(facts: Facts) -> list[tuple[str, Int]]:
    """Return the name of each phase of the run, with the rows of the sends that began in it."""
    sent_ns = facts.history.events.time[facts.history.sends.invoked]
    phase_by_send, names = phases_of(facts, sent_ns)
    return list(zip(names, _indices_by_number(phase_by_send, count=len(names)), strict=True))


def _indices_by_number(numbers: Int, count: int) -> list[Int]:
    """Return for each number below `count` the indices at which it occurs: [1, 0, 1] gives [[1], [0, 2]]."""
    group_ends = np.cumsum(np.bincount(numbers, minlength=count))
    return np.split(np.argsort(numbers, kind="stable"), group_ends[:-1])


def _send_rows(sends: _TimedSends, phases: list[tuple[str, Int]]) -> list[dict[str, Any]]:
    """Return the quantiles of the sends, overall and by phase, and then of those without an acknowledgement alone."""
    table = [sends.quantiles("all", slice(None)), *(sends.quantiles(phase, rows) for phase, rows in phases)]
    for label, has_outcome in ((_WEAKER_ANSWER, sends.weakly_acknowledged), (_NO_ANSWER, sends.outcome_unknown)):
        table.append(quantile_row(label, "all", sends.took[has_outcome & sends.has_returned]))
    return table


def _undisturbed_rows(facts: Facts, sends: _TimedSends) -> list[dict[str, Any]]:
    """Return the quantiles of the sends that ended before the first fault; none if those are too few.

    Later sends are left out, since a fault may leave other roles, fewer replicas or a backlog behind. A send that the
    fault met counts up to then if it had already waited longer than all others.
    """
    fault_at = min((fault.disturbs_from for fault in facts.faults), default=int(NEVER))
    waited = fault_at - sends.began
    has_ended = sends.is_measured & (np.where(sends.has_returned, sends.took, sends.at_least) < waited)
    if np.count_nonzero(has_ended) < MIN_UNDISTURBED_SENDS:
        return []
    is_overdue = sends.is_measured & ~has_ended & (waited > sends.at_least[has_ended].max())
    is_counted = has_ended | is_overdue
    took = np.where(is_overdue, waited, sends.at_least)
    return [lower_bound_row(UNDISTURBED_SEND, "all", took[is_counted], (sends.unanswered | is_overdue)[is_counted])]


def _delivery_rows(facts: Facts, sends: _TimedSends, phases: list[tuple[str, Int]]) -> list[dict[str, Any]]:
    """Return the quantiles of the time until the first delivery: overall, by phase, and counted from the
    acknowledgement. There are none if no delivery was expected."""
    is_expected = sends.is_part_of_load & facts.is_acknowledged_by_send & _is_sent_to_read_queue(facts)
    if not is_expected.any():
        return []
    deliveries = _TimedDeliveries(facts, sends, is_expected)
    by_phase = [deliveries.quantiles(phase, rows) for phase, rows in phases]
    return [deliveries.quantiles("all", slice(None)), *by_phase, deliveries.quantiles_after_answer()]


class _TimedDeliveries:
    """How long each send's message took to its first delivery."""

    def __init__(self, facts: Facts, sends: _TimedSends, is_expected: Mask) -> None:
        """Compute for each send the time from its beginning to the first delivery of its message.
        `is_expected` marks the sends whose message should have been delivered."""
        delivered_at_by_send = _first_delivery_by_value(facts)[facts.history.sends.value]
        self._is_delivered = is_expected & (delivered_at_by_send < NEVER)
        self._is_missing = is_expected & ~self._is_delivered
        self._until_delivery_ns = delivered_at_by_send - sends.began  # valid only where delivered
        self._until_answer_ns = sends.took

    def quantiles(self, phase: str, send_rows: Int | slice) -> dict[str, Any]:
        """Return the table row for the time from when these sends began until their delivery."""
        durations, is_delivered = self._until_delivery_ns[send_rows], self._is_delivered[send_rows]
        missing_count = int(self._is_missing[send_rows].sum())
        return quantile_row("delivery", phase, durations[is_delivered], censored=missing_count)

    def quantiles_after_answer(self) -> dict[str, Any]:
        """Return the table row for the time from the acknowledgement until the delivery, over all sends."""
        durations = np.maximum(self._until_delivery_ns - self._until_answer_ns, 0)
        missing_count = int(self._is_missing.sum())
        return quantile_row("from answer to delivery", "all", durations[self._is_delivered], censored=missing_count)


def _record_quantiles(findings: Findings, table: list[dict[str, Any]]) -> None:
    """Store the non-empty rows of the latency table. Also publish p50, p99 and max of the whole run as metrics, except
    for the sends without a full acknowledgement."""
    rows = [row for row in table if row["count"] or row["censored"]]  # censored: never finished
    findings.details["quantiles ms"] = rows
    for row in rows:
        if row["phase"] == "all" and row["what"] not in (_WEAKER_ANSWER, _NO_ANSWER):
            for name in ("p50", "p99", "max"):
                findings.metrics[f"{row['what']} {name} ms"] = _quantile_as_metric(row[name])
                if name in row.get(ABOVE, ()):
                    findings.metrics[f"{row['what']} {name} {ABOVE} ms"] = row[name]


def _record_counts(facts: Facts, findings: Findings, sends: _TimedSends, never_delivered: int) -> None:
    """Store how many sends were acknowledged, and how many not. Some counts apply only to a workload with messages."""
    has_messages = facts.history.meta.traits.sends_messages
    findings.counts[f"{facts.history.meta.send_word}s measured"] = int(sends.acknowledged.sum())
    if has_messages:
        findings.counts["weaker answer, left out"] = int(sends.weakly_acknowledged.sum())
    findings.counts["unknown outcome, left out"] = int(sends.outcome_unknown.sum())
    if has_messages:
        findings.counts["never delivered"] = never_delivered


def phases_of(facts: Facts, when: Int) -> tuple[Int, list[str]]:
    """Assign each time in `when` to a phase of the run. Return (index into the names for each time, names).

    The phases are "before" the first fault, "during" each fault, "recovery" from its healing until the service is back,
    and "steady" for all other times.
    """
    names = ["before", "steady"]
    for fault in facts.faults:
        names += [f"during {fault.id}", f"recovery {fault.id}"]
    phase_numbers = np.full(len(when), names.index("steady"), dtype=np.int64)
    for name, is_in_phase in _phase_masks(facts, when):  # a later one overrides an earlier one
        phase_numbers[is_in_phase] = names.index(name)
    return phase_numbers, names


def _phase_masks(facts: Facts, times_ns: Int) -> Iterator[tuple[str, Mask]]:
    """Yield the name of each phase with a mask of the times in it: before all faults, each recovery, each fault."""
    first_fault_ns = min((fault.disturbs_from for fault in facts.faults), default=int(NEVER))
    yield "before", times_ns < first_fault_ns
    for fault, recovered_ns in zip(facts.faults, _recovery_ends(facts), strict=True):
        yield f"recovery {fault.id}", (times_ns > _recovery_begin_ns(fault)) & (times_ns <= recovered_ns)
    for fault in facts.faults:
        yield f"during {fault.id}", (times_ns >= fault.disturbs_from) & (times_ns <= _recovery_begin_ns(fault))


def _recovery_begin_ns(fault: RecordedFault) -> int:
    """Return when the recovery from a fault begins: after its healing or, if it is never healed, its injection."""
    is_never_healed = fault.permanent and not fault.heal_seen
    return fault.inject_end if is_never_healed else fault.heal_end


def _recovery_ends(facts: Facts) -> list[int]:
    """Return for each fault the time by which it was over and sends succeeded again."""
    outages_by_fault: dict[str, list[Outage]] = {fault.id: [] for fault in facts.faults}
    availability = availability_of(facts)
    for outage in availability.by_timeline[availability.sends[0]] if availability.sends else ():
        for fault in filter(None, (outage.fault, *outage.other_faults)):
            outages_by_fault[fault.id].append(outage)
    return [_end_of_fault_and_outages(fault, outages_by_fault[fault.id], facts.span.load_end) for fault in facts.faults]


def _end_of_fault_and_outages(fault: RecordedFault, its_outages: list[Outage], load_end: int) -> int:
    """Return when a fault and the outages that were noticed during it, or soon after it, had all ended."""
    fault_end = fault.heal_end if fault.heal_seen else fault.inject_end
    caused = [outage for outage in its_outages if outage.noticed < fault_end + STABLE_SERVICE_NS]
    outage_ends = [min(outage.possible[1], load_end) for outage in caused]  # nothing is measured after the load
    return max([fault_end, *outage_ends])


def _first_delivery_by_value(facts: Facts) -> Int:
    """Return for each message id (`value`) when a client first read the message, or NEVER. The lab's final read
    (`DRAIN`) does not count."""
    history = facts.history
    reads = facts.history.reads
    entries = facts.history.entries
    is_client_read = (reads.kind != DRAIN) & (reads.type == OK)
    is_delivery = is_client_read[entries.read] & (entries.value >= 0)  # an entry is one message of a read
    completion_events = reads.returned[entries.read[is_delivery]]
    first_time_by_value = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(first_time_by_value, entries.value[is_delivery], history.events.time[completion_events])
    return first_time_by_value


def _is_sent_to_read_queue(facts: Facts) -> Mask:
    """Mark the sends to queues that some client reads. The lab's final read (`DRAIN`) does not count."""
    reads = facts.history.reads
    is_read_by_queue = np.zeros(len(facts.history.queues) + 1, dtype=bool)  # one more for the unknown queue, -1
    read_queues = reads.queue[(reads.kind != DRAIN) & (reads.queue >= 0)]
    is_read_by_queue[np.unique(read_queues)] = True
    marked: Mask = is_read_by_queue[facts.send_queue]
    return marked & (facts.send_queue >= 0)


def _acknowledgement_quantiles(sends: _TimedSends) -> dict[str, Any] | None:
    """Return a table row with the quantiles of the time until a full acknowledgement; None if no send was measured.

    Sends that never got one (`censored`) rank as the slowest. If 2 % of the sends gave up after 3 s and the others were
    faster, p99 is reported as "above 3 s".
    """
    acknowledged_ns = sends.took[sends.acknowledged]
    waited_in_vain_ns = sends.took[(sends.weakly_acknowledged | sends.outcome_unknown) & sends.has_returned]
    if not len(acknowledged_ns) + len(waited_in_vain_ns):
        return None
    row = quantile_row("send", phase="all", took=acknowledged_ns, censored=len(waited_in_vain_ns))
    quantiles_of_waits = quantile_row("send", phase="all", took=np.concatenate([acknowledged_ns, waited_in_vain_ns]))
    return row | {name: _with_lower_bound(row[name], quantiles_of_waits[name]) for name in QUANTILES}


def _with_lower_bound(quantile: Any, at_least: float) -> Any:
    """If a quantile is `[x, None]`, which means above x, raise x to `at_least`. An exact number stays as it is."""
    return [max(quantile[0], at_least), None] if isinstance(quantile, list) else quantile


def _quantile_as_metric(value: Any) -> Any:
    """Convert a quantile to a metric: `[x, None]`, which means above x, becomes the interval (x, infinity)."""
    return (value[0], float("inf")) if isinstance(value, list) else value


def _quantiles_by_queue(facts: Facts, sends: _TimedSends) -> list[dict[str, Any]]:
    """Return a table row for each queue, with the quantiles of the durations of its sends."""
    rows = []
    for queue in np.unique(facts.send_queue[sends.is_measured]).tolist():
        if queue >= 0:
            row = sends.quantiles("all", facts.send_queue == queue)
            rows.append(
                {"queue": facts.history.queues[queue], **{key: row[key] for key in ("count", *QUANTILES, ABOVE)}}
            )
    return rows


def _histogram(took_ns: Int) -> list[list[float]]:
    """Return a logarithmic histogram of durations, as [upper end in ms, count] for each bin that is not empty. Bin
    number n ends at `BIN` ** n milliseconds."""
    if not len(took_ns):
        return []
    # n is the logarithm to the base BIN of the milliseconds, rounded up. The floor of 0.001 ms avoids log(0).
    bin_numbers = np.ceil(np.log(np.maximum(took_ns / 1e6, 1e-3)) / np.log(BIN)).astype(np.int64)
    bins, counts = np.unique(bin_numbers, return_counts=True)
    return [[round(float(BIN**number), 4), int(count)] for number, count in zip(bins, counts, strict=True)]


def _check_bounds(
    facts: Facts,
    findings: Findings,
    quantity: str,
    bounds: Mapping[str, float],
    row: dict[str, Any] | None,
    at_best: dict[str, Any] | None = None,
) -> None:
    """Compare the measured latency quantiles (`row`) with the plan's limits in ms (`bounds`), such as {"p99": 50}. A
    limit that cannot be checked makes the check undecided (`doubt`). `at_best` has the least that the quantiles would
    be without the machine's stalls."""
    for name, bound in sorted(bounds.items()):
        if name not in QUANTILES:
            findings.doubt(f"there is no quantile {name}; there are {', '.join(QUANTILES)}")
        elif row is None:
            findings.doubt(f"no {quantity} was measured, so whether {name} is within {bound:g} ms is not known")
        else:
            is_exceeded_anyway = at_best is not None and _least_ms(at_best[name]) > bound
            machine = BoundDoubts(facts, with_stalls=not is_exceeded_anyway)
            _check_quantile(facts, findings, machine, f"{name} of {quantity}", quantile=row[name], bound_ms=bound)


def _least_ms(quantile: Any) -> float:
    return float(quantile[0] if isinstance(quantile, list) else quantile)


def _check_quantile(
    facts: Facts, findings: Findings, machine: BoundDoubts, label: str, quantile: Any, bound_ms: float
) -> None:
    """Report a quantile that exceeds its bound, or may do so. It is a number, or `[x, None]` for "above x"."""
    is_open_ended = isinstance(quantile, list)
    least_ms = _least_ms(quantile)
    relation = "is above" if is_open_ended else "is"
    text = f"{label} {relation} {least_ms:g} ms, allowed are {bound_ms:g} ms"
    if least_ms > bound_ms:
        findings.found(_exceeded_anomaly(facts, machine, text, excess_ms=least_ms - bound_ms))
    elif is_open_ended:
        findings.found(Anomaly("latency-exceeded", Severity.UNDECIDED, text))


def _exceeded_anomaly(facts: Facts, machine: BoundDoubts, text: str, excess_ms: float) -> Anomaly:
    """Return the violation of a bound. It is undecided if the machine's trouble may explain it."""
    exemption = machine.text(facts.span.load_begin, facts.span.load_end, excess_s=excess_ms / 1e3)
    if exemption:
        return Anomaly("latency-exceeded", Severity.UNDECIDED, f"{text} ({exemption})")
    return Anomaly("latency-exceeded", Severity.VIOLATION, text)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_latency,
    question="How long do sends and deliveries take?",
    runs="every run",
    findings={"latency-exceeded": "A quantile is above the bound `send_ms` or `delivery_ms` of the history."},
    phrases={"latency-exceeded": "latency above its bound"},
)


# --- Quantiles of durations, of which some may be known only as lower bounds.

QUANTILES: Final[Mapping[str, float]] = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p999": 0.999, "max": 1.0}


def quantile_row(quantity: str, phase: str, took: Int, censored: int = 0) -> dict[str, Any]:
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


def lower_bound_row(quantity: str, phase: str, took: Int, is_lower_bound: Mask) -> dict[str, Any]:
    """Return a table row for durations of which the marked ones may really be longer. Each quantile is a number, and
    the key `above` names those that may be higher for that reason."""
    row = quantile_row(quantity, phase, took)
    at_most = quantile_row(quantity, phase, took[~is_lower_bound], censored=int(is_lower_bound.sum()))
    return row | {ABOVE: [name for name in QUANTILES if at_most[name] != row[name]]}
