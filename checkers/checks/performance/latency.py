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
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.service.recovery_time import send_scope
from checkers.facts.client_absences import disturbed
from checkers.facts.facts import Facts
from checkers.facts.machine_pauses import machine_pauses, pause_excuse
from checkers.facts.outages import HOLD_NS, fault_periods, outages, outages_of
from checkers.facts.send_answers import PROMISED, UNANSWERED, WEAKER, send_answers
from checkers.history.columns import DRAIN, NEVER, OK, Int, Mask
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.LATENCY
TITLE: Final = "latency"

QUANTILES: Final[Mapping[str, float]] = {"p50": 0.5, "p90": 0.9, "p95": 0.95, "p99": 0.99, "p999": 0.999, "max": 1.0}
BIN: Final = 1.01
"""Each bin of the histogram ends at this many times its beginning, which makes a relative error of one per cent."""


def check_latency(facts: Facts) -> Record:
    """Run C17."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    sends = facts.history.sends
    time = facts.history.events.time
    load = (sends.sentinel == 0) & (time[sends.invoked] <= facts.span.load_end)
    begin = history.intended_times()
    load &= ~disturbed(history, facts.windows, sends.process, begin, time[sends.returned])
    answer = send_answers(facts)
    good = load & (answer == PROMISED) & (sends.returned >= 0)
    closed = bool((good & (sends.intended < 0)).any())
    findings.mode = "closed loop: stalls hide the sends that were not issued" if closed else "open loop"
    took = time[sends.returned] - begin
    phase, names = phases_of(facts, time[sends.invoked])
    rows = [_row("send", "all", took[good])]
    by_phase = np.split(np.argsort(phase, kind="stable"), np.cumsum(np.bincount(phase, minlength=len(names)))[:-1])
    rows += [_row("send", name, took[mine[good[mine]]]) for name, mine in zip(names, by_phase, strict=True)]
    others = {"weaker answer": load & (answer == WEAKER), "no answer": load & (answer == UNANSWERED)}
    rows += [_row(name, "all", took[mine & (sends.returned >= 0)]) for name, mine in others.items()]
    first = _delivered(facts)[sends.value] if len(sends) else np.zeros(0, np.int64)
    read = _is_read(facts)
    promised = load & facts.promised & read
    seen = promised & (first < NEVER)
    if bool(promised.any()):
        rows.append(_row("delivery", "all", (first - begin)[seen], int(promised.sum() - seen.sum())))
        for name, mine in zip(names, by_phase, strict=True):
            delivered = mine[seen[mine]]
            undelivered = int(promised[mine].sum()) - len(delivered)
            rows.append(_row("delivery", name, first[delivered] - begin[delivered], undelivered))
        waited = np.maximum(first - time[sends.returned], 0)
        rows.append(_row("from answer to delivery", "all", waited[seen], int(promised.sum() - seen.sum())))
    rows = [row for row in rows if row["count"] or row["censored"]]
    findings.details["quantiles ms"] = rows
    findings.details["queues ms"] = _by_queue(facts, good, took)
    findings.details["histogram ms"] = _histogram(took[good])
    findings.counts[f"{history.meta.send_word}s measured"] = int(good.sum())
    findings.counts["weaker answer, left out"] = int(others["weaker answer"].sum())
    findings.counts["unknown outcome, left out"] = int(others["no answer"].sum())
    findings.counts["never delivered"] = int(promised.sum() - seen.sum())
    if history.meta.traits.model is not None:
        del findings.counts["weaker answer, left out"], findings.counts["never delivered"]
    for row in rows:
        if row["phase"] == "all" and row["what"] not in others:
            for name in ("p50", "p99", "max"):
                findings.metrics[f"{row['what']} {name} ms"] = _metric(row[name])
    bounds = history.meta.bounds
    in_vain = (others["weaker answer"] | others["no answer"]) & (sends.returned >= 0)
    sends_row = _row_with_unpromised(took[good], took[in_vain])
    _bounded(facts, findings, "send", bounds.send_ms, sends_row)
    deliveries_row = next((row for row in rows if (row["what"], row["phase"]) == ("delivery", "all")), None)
    _bounded(facts, findings, "delivery", bounds.delivery_ms, deliveries_row)
    return findings.record()


def phases_of(facts: Facts, when: Int) -> tuple[Int, list[str]]:
    """Return for each instant the number of its phase, and the phases' names: *before* all faults, *during* each,
    *recovery* from the end of its healing until the service is back, and *steady*."""
    names = ["before", "steady"]
    phase = np.where(when < min((w.disturbs_from for w in facts.windows), default=int(NEVER)), 0, 1).astype(np.int64)
    load_end = facts.span.load_end
    found = outages(send_scope(facts, send_answers(facts)), facts.windows, (facts.span.load_begin, load_end))
    ends: list[int] = []
    for window, period in zip(facts.windows, fault_periods(facts.windows, load_end), strict=True):
        over = window.heal_end if window.heal_seen else window.inject_end
        returns = [outage.possible[1] for outage in outages_of(period, found) if outage.noticed < over + HOLD_NS]
        ends.append(max(over, min(max(returns, default=over), load_end)))
    for number, (window, over) in enumerate(zip(facts.windows, ends, strict=True)):
        names += [f"during {window.id}", f"recovery {window.id}"]
        healed = window.heal_end if window.heal_seen or not window.permanent else window.inject_end
        phase[(when > healed) & (when <= over)] = 3 + 2 * number
    for number, window in enumerate(facts.windows):
        healed = window.heal_end if window.heal_seen or not window.permanent else window.inject_end
        phase[(when >= window.disturbs_from) & (when <= healed)] = 2 + 2 * number
    return phase, names


def _delivered(facts: Facts) -> Int:
    """Return for each value when an ordinary read that returned it first ended ok (NEVER: none did)."""
    history = facts.history
    reads = facts.history.reads
    entries = facts.history.entries
    first = np.full(len(history.values), NEVER, dtype=np.int64)
    usable = (reads.kind != DRAIN)[entries.read] & (reads.type == OK)[entries.read] & (entries.value >= 0)
    np.minimum.at(first, entries.value[usable], history.events.time[reads.returned[entries.read[usable]]])
    return first


def _is_read(facts: Facts) -> Mask:
    """Mark the sends to queues that somebody reads during the load; of others no delivery is expected."""
    reads = facts.history.reads
    read = np.zeros(len(facts.history.queues) + 1, dtype=bool)
    read[np.unique(reads.queue[(reads.kind != DRAIN) & (reads.queue >= 0)])] = True
    marked: Mask = read[facts.send_queue]
    return marked & (facts.send_queue >= 0)


def _row(quantity: str, phase: str, took: Int, censored: int = 0) -> dict[str, Any]:
    """Return the quantiles of one set in milliseconds. A quantile that censored messages may exceed is `[x, null]`,
    which means above x."""
    ordered = np.sort(took) / 1e6
    total = len(ordered) + censored
    row: dict[str, Any] = {"what": quantity, "phase": phase, "count": len(ordered), "censored": censored}
    for name, share in QUANTILES.items():
        rank = max(0, int(np.ceil(share * total)) - 1)
        if rank < len(ordered):
            row[name] = round(float(ordered[rank]), 3)
        else:
            row[name] = [round(float(ordered[-1]), 3) if len(ordered) else 0.0, None] if total else None
    return row


def _row_with_unpromised(promised: Int, in_vain: Int) -> dict[str, Any] | None:
    """Return the quantiles of the time until a promise over all sends that waited for one, None if there are none.
    Those that waited in vain are censored, and had waited at least so long."""
    if not len(promised) + len(in_vain):
        return None
    row = _row("send", "all", promised, len(in_vain))
    waited = _row("send", "all", np.concatenate([promised, in_vain]))
    for name in QUANTILES:
        if isinstance(row[name], list):
            row[name] = [max(row[name][0], waited[name]), None]
    return row


def _metric(value: Any) -> Any:
    return (value[0], float("inf")) if isinstance(value, list) else value


def _by_queue(facts: Facts, good: Mask, took: Int) -> list[dict[str, Any]]:
    rows = []
    for queue in np.unique(facts.send_queue[good]).tolist():
        if queue >= 0:
            row = _row("send", "all", took[good & (facts.send_queue == queue)])
            rows.append({"queue": facts.history.queues[queue], **{key: row[key] for key in ("count", *QUANTILES)}})
    return rows


def _histogram(took: Int) -> list[list[float]]:
    """Return the bins that are not empty as [upper end, count]."""
    if not len(took):
        return []
    place = np.ceil(np.log(np.maximum(took / 1e6, 1e-3)) / np.log(BIN)).astype(np.int64)
    bins, counts = np.unique(place, return_counts=True)
    return [[round(float(BIN**number), 4), int(count)] for number, count in zip(bins, counts, strict=True)]


def _bounded(
    facts: Facts, findings: Findings, quantity: str, bounds: Mapping[str, float], row: dict[str, Any] | None
) -> None:
    """Compare the quantiles over the whole load with their bounds in the plan."""
    for name, bound in sorted(bounds.items()):
        if name not in QUANTILES:
            findings.doubt(f"there is no quantile {name}; there are {', '.join(QUANTILES)}")
        elif row is None:
            findings.doubt(f"no {quantity} was measured, so whether {name} is within {bound:g} ms is not known")
        elif isinstance(row[name], list):
            _exceeded(facts, findings, f"{name} of {quantity} is above", row[name][0], bound)
        elif row[name] > bound:
            _exceeded(facts, findings, f"{name} of {quantity} is", row[name], bound)


def _exceeded(facts: Facts, findings: Findings, quantity: str, value: float, bound: float) -> None:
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
