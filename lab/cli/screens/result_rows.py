"""Renders the labelled lines at the end of a run's terminal result, such as what was not tested and how to repeat it.

A line without a text is not printed.
"""

from collections import Counter

from checkers.report.terminal import (
    JUDGED_NOTHING,
    count_label,
)
from checkers.results.figure_names import LAB_WAIT, LONG_WAIT_MS, UNDISTURBED_SEND, quantile_ms
from checkers.results.result_warnings import Figure, marked
from checkers.results.summary import Summary, outage_text
from checkers.results.verdict import ALLOWED, MEASURED, Validity, Verdict
from checkers.text.formatting import many
from lab.cli.screens.output_device import COLUMNS, NAME_COLUMNS
from lab.cli.screens.result_faults import fault_phrase
from lab.stages.results.formatting import cell

Rows = dict[str, str | None]


def limiting_rows(verdict: Verdict) -> Rows:
    """Return the rows that every result has: what the monitoring noticed, and what the run left untested."""
    return {
        "alerts": _alerts_text(verdict),
        "missed": _missed_faults_text(verdict),
        "unheard": _unheard_text(verdict),
        "skipped": _skipped_text(verdict),
    }


def measured_rows(verdict: Verdict, summary: Summary) -> Rows:
    """Return the measurements and the way to repeat the run, which only `lab show` prints."""
    lateness_s = summary.timer_lateness_s
    return {
        "sends": _answers_text(verdict),
        "calls": _calls_text(summary),
        "reading": _consumers_text(verdict, summary),
        "timers": f"the latest came {outage_text(lateness_s, digits=1)} after its time" if lateness_s else None,
        "copies": f"{many(summary.second_copies, 'message')} stored more than once" if summary.second_copies else None,
        "latency": _latency_text(verdict),
        "checks": _checks_text(verdict),
        "seed": str(summary.seed),
        "replay": summary.replay,
    }


def _skipped_text(verdict: Verdict) -> str | None:
    record = verdict.record("faults-proven")
    skipped = 0 if record is None else record.counts.get("skipped", 0)
    return f"{many(skipped, 'fault')} without a target or a moment (lab show faults-proven)" if skipped else None


def _calls_text(summary: Summary) -> str | None:
    """Render how the operations of a workload without messages ended."""
    if (operations := summary.operations) is None:
        return None
    counts = {"succeeded": operations.succeeded, **operations.other_outcomes()}
    return ", ".join(f"{count:,} {outcome}" for outcome, count in counts.items())


def _consumers_text(verdict: Verdict, summary: Summary) -> str | None:
    """Render the figures of the consumers; None if they got every message once and never stalled for certain."""
    parts = [f"{summary.never_handled:,} never handled"] if summary.never_handled else []
    if summary.redelivered:
        parts.append(f"{summary.redelivered:,} redelivered")
    if count := sum(fault.follower_reads or 0 for fault in verdict.fault_rows):
        parts.append(f"{count:,} from a {verdict.words.follower}")
    if summary.longest_consumer_outage_s is not None:
        length = outage_text(summary.longest_consumer_outage_s, digits=1)
        lower, _, upper = length.partition("–")
        stall = f"stalled for at least {lower} s, at most {upper}" if upper else f"stalled for {length}"
        parts.append(marked(stall, Figure.DOWNTIME, verdict.remarks))
    return ", ".join(parts) or None


def _answers_text(verdict: Verdict) -> str | None:
    """Render how many sends got an acknowledgement, a weaker answer, or a refusal, and how many may or may not be
    stored, after a timeout or an error; None if all were acknowledged."""
    record = verdict.record("acknowledged-survive")
    counts = record.counts if record is not None else {}
    answers = {"weaker status": "a weaker answer", "failed": "refused", "unknown outcome": "of unknown outcome"}
    texts = [f"{counts[name]:,} {answer}" for name, answer in answers.items() if counts.get(name)]
    acknowledged = f"{counts.get('SEND_OK', 0):,} {count_label('SEND_OK', verdict.words)}"
    return ", ".join([acknowledged, *texts]) if texts else None


def _latency_text(verdict: Verdict) -> str | None:
    """Render the latency of undisturbed sends, and a long wait for the lab's clients; None without such sends."""
    record = verdict.record("latency")
    metrics = record.metrics if record is not None else {}
    median, tail = (quantile_ms(metrics, UNDISTURBED_SEND, name) for name in ("p50", "p99"))
    if median is None or tail is None:
        return None
    text = f"median {cell(median, ' ms')}, 99th percentile {cell(tail, ' ms')}"
    text = marked(text, Figure.LATENCY, verdict.remarks)
    text += ", before the first fault" if verdict.fault_rows else ""
    wait = quantile_ms(metrics, LAB_WAIT, "p50")
    return f"{text}; median {LAB_WAIT} {cell(wait, ' ms')}" if wait and wait[0] >= LONG_WAIT_MS else text


def _alerts_text(verdict: Verdict) -> str | None:
    """Render how many faults the monitoring reported; None if the run had no monitoring."""
    record = verdict.record("monitoring-notices")
    if record is None:
        return None
    delays = [row["after"] for row in record.details["notices"] if row["after"] is not None]
    faults = record.counts["faults"]
    causeless = len(record.details["without cause"])
    delay_text = (
        f", after {min(bounds[0] for bounds in delays):.1f} to {max(bounds[1] for bounds in delays):.1f} s"
        if delays
        else ""
    )
    return f"{len(delays)} of {faults} faults noticed{delay_text}; alerts without a cause: {causeless}"


def _missed_faults_text(verdict: Verdict) -> str | None:
    """Render the faults that the monitoring missed, as many as fit into a line."""
    record = verdict.record("monitoring-notices")
    missed = [row for row in record.details["notices"] if row["after"] is None] if record is not None else []
    phrases = {fault.id: fault_phrase(fault) for fault in verdict.fault_rows}
    titles = [phrases.get(row["fault"], row["title"]) for row in missed]
    for count in range(len(titles), 0, -1):
        hidden = len(titles) - count
        text = ", ".join(titles[:count]) + (f" and {hidden} more" if hidden else "")
        if len(text) <= COLUMNS - NAME_COLUMNS:
            return text
    return "lab show monitoring-notices" if titles else None


def _unheard_text(verdict: Verdict) -> str | None:
    """Say that the monitoring's output may have had alarms that did not count."""
    record = verdict.record("monitoring-notices")
    is_unheard = record is not None and "unheard" in record.details
    return "its output may hold alarms, see: lab show monitoring-notices" if is_unheard else None


def _checks_text(verdict: Verdict) -> str | None:
    names = {Validity.INVALID: "fail", Validity.UNKNOWN: "undecided", Validity.VALID: "pass"}
    counts = Counter(
        JUDGED_NOTHING if record.judged_nothing else record.remark or names[record.valid] for record in verdict.records
    )
    order = (*names.values(), ALLOWED, MEASURED, JUDGED_NOTHING)
    counts_text = ", ".join(f"{counts[name]} {name}" for name in order if counts[name])
    if verdict.simulated and counts_text:
        counts_text += f", {len(verdict.not_applicable)} not judged"
    return counts_text or None
