"""C22, nodes-stay-steady: do nodes that no fault touches stay as small and as fast as they were, and as fast as their
peers?

Memory, open files, threads, waiting requests and latency must not grow with the number of operations (`growth.py`). No
request may end by its timeout while the node that has its answer serves others (`response_times.py`). No node may be
much slower than those that do the same. In a run with faults all of these are notes. So is what a shortage of CPUs
explains (`cpu_shortage.py`), and what other systems than the lab's own nodes do, such as RocketMQ releases, whose pools
grow until they are full.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker, has_events
from checkers.checks.performance.cpu_shortage import DEARER, CpuTimes
from checkers.checks.performance.delivery_delay import deliveries, held_back_messages
from checkers.checks.performance.growth import FIGURES, POINTS, Figure, Limit, Trend, growth, later_trend, trend
from checkers.checks.performance.partial_slowdown import Course, courses
from checkers.checks.performance.replication_lag import replication_lags
from checkers.checks.performance.response_times import (
    BLOCK,
    BLOCKS,
    FOLLOWING,
    LEADING,
    QUICK_QUANTILE,
    SENT,
    ResponseTimes,
    UnansweredRequest,
    crosses_network,
    response_times,
    unanswered_requests,
)
from checkers.facts.facts import Facts
from checkers.facts.node_samples import EVENT as SAMPLES
from checkers.facts.node_samples import Float, NodeSamples, all_samples
from checkers.facts.text import names_text, seconds_text
from checkers.history.columns import OK, Int, Mask
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.NODES_STAY_STEADY
TITLE: Final = "nodes without faults stay steady"

OPERATIONS: Final = 10_000
"""With fewer operations under load, growth is not judged."""

WARM: Final = 0.25
"""Share of the operations at the beginning that is left out: caches, connections and compiled code are still being
made."""

LONGER: Final = 2.0
LONGER_MS: Final = 0.02
"""Response times grow if in the end they are `LONGER` times as long, beyond the growth on nodes with other work, and
if they rise by at least `LONGER_MS` for 1,000 operations."""
CLEAR_MS: Final = 0.001
"""The rise for 1,000 operations that is enough where there are nodes with other work to compare with."""

SLOWER: Final = 4.0
CLEARLY: Final = 8.0
"""A node is slow if it takes `SLOWER` times as long as its peers. If it takes `CLEARLY` times as long, a smaller
difference is enough among nodes that do the same."""
OTHER_ROLE: Final = {LEADING: FOLLOWING, FOLLOWING: LEADING}
BETWEEN_ROLES: Final = 2.0
"""A leader is compared with followers if there is no other leader, and followers with leaders if there is no other
follower or if all are slow. Then this many times as much is allowed."""
COMPARED: Final = 30
"""With fewer answers of a node, it is not compared with others."""

FORGETFUL: Final = 3
"""Fewer unanswered requests than this may be accidents, and are notes."""

WORK: Final = Figure("cost-growth", "CPU time for an operation", Limit(1e-4, 0.05, 1.5), "ms")
"""The CPU time that a node needs for each operation, as far as it does not grow with what clients need."""


def check_nodes_steady(facts: Facts) -> Record:
    """Check that nodes neither grow nor slow down during a run, keep up with their peers, and answer every request."""
    findings = Findings(NAME, TITLE)
    meta = facts.history.meta
    sampled, unreadable = all_samples(facts.history)
    nodes = [samples for samples in sampled if samples.node not in meta.clients]
    _doubt_missing_samples(facts, findings, nodes, unreadable)
    findings.judged_nothing = _why_only_notes(facts)
    severity = Severity.NOTE if findings.judged_nothing else Severity.VIOLATION

    operation_ends = operations(facts)
    findings.counts["operations"] = len(operation_ends)
    without_faults = outside_faults(facts)
    is_undisturbed = without_faults & ~facts.idle.is_idle_at(facts.history.events.time)  # an idle node answers sooner
    delivered = deliveries(facts, is_undisturbed)
    all_times = [*response_times(facts, is_undisturbed), *replication_lags(facts, is_undisturbed), *delivered]
    cpu_times = CpuTimes(sampled, operation_ends, meta.clients)

    if len(operation_ends) >= OPERATIONS:
        findings.details["growth"] = _report_trends(
            findings, severity, facts, nodes, all_times, is_undisturbed, operation_ends, cpu_times
        )
    _compare_with_peers(facts, findings, severity, all_times, cpu_times)
    _report_unanswered(findings, severity, "unanswered", unanswered_requests(facts, without_faults, all_times))
    _report_unanswered(findings, severity, "held-back", held_back_messages(delivered, all_times))
    return findings.record()


def _report_trends(
    findings: Findings,
    severity: Severity,
    facts: Facts,
    nodes: Sequence[NodeSamples],
    all_times: Sequence[ResponseTimes],
    is_undisturbed: Mask,
    operation_ends: Int,
    cpu_times: CpuTimes,
) -> list[dict[str, Any]]:
    """Report resources, CPU times and response times that grow with the number of operations after the warm-up.
    Returns the table of trends."""
    warm_up_end = int(operation_ends[int(WARM * len(operation_ends))])
    rows = _report_resources(findings, severity, facts, nodes, operation_ends)
    rows += _report_cpu_time(findings, severity, nodes, operation_ends, cpu_times)
    rows += _report_slowing(findings, severity, all_times, operation_ends, cpu_times)
    subsets_of_sends = courses(facts, is_undisturbed, warm_up_end)
    rows += _report_partly_slowing(findings, severity, subsets_of_sends, all_times, operation_ends, cpu_times)
    return rows


def _why_only_notes(facts: Facts) -> str:
    """Return why no finding of this check is a violation in this run; "" if the nodes must be steady."""
    if facts.windows:
        return "it only takes notes in a run with faults"
    if not facts.history.meta.abilities.steady_without_faults:
        return "it only takes notes on this system"
    return ""


def _doubt_missing_samples(facts: Facts, findings: Findings, nodes: Sequence[NodeSamples], unreadable: int) -> None:
    """Make the check undecided if samples are unreadable, or if a broker has none."""
    if unreadable:
        findings.doubt(f"{unreadable} node-samples events could not be read")
    brokers = {node for group in facts.history.meta.groups.values() for node in group.nodes}
    unsampled = brokers - {samples.node for samples in nodes}
    if unsampled:
        findings.doubt(f"it was not recorded what {names_text(sorted(unsampled))} used of the machine")


def _compare_with_peers(
    facts: Facts, findings: Findings, severity: Severity, all_times: Sequence[ResponseTimes], machine: CpuTimes
) -> None:
    """Report nodes that are much slower than their peers, in the whole run or in its second half alone."""
    if facts.history.meta.apart:  # then the network delays differ between the nodes
        all_times = [times for times in all_times if not crosses_network(times.kind)]
    reported: set[tuple[str, str]] = set()
    findings.details["answers ms"] = _report_slower(findings, severity, all_times, machine, reported)
    middle = facts.idle.after_load(0, facts.idle.non_idle_ns(0, facts.span.load_end) // 2)
    second_half = [times.later(middle) for times in all_times]
    _report_slower(findings, severity, second_half, machine, reported)


def outside_faults(facts: Facts) -> Mask:
    """Mark the events under load that are outside of all faults, and further from each fault than the time that an
    operation may take."""
    time = facts.history.events.time
    is_undisturbed: Mask = (time >= facts.span.load_begin) & (time <= facts.span.load_end)
    timeout_ns = facts.history.meta.operation_timeout_ns
    for fault in facts.windows:
        is_undisturbed &= (time < fault.disturbs_from - timeout_ns) | (time > fault.heal_end + timeout_ns)
    return is_undisturbed


def operations(facts: Facts) -> Int:
    """Return when the operations of clients under load ended ok. The handling of a message does not count, since it
    asks no node for anything."""
    events = facts.history.events
    functions = facts.history.functions
    handling = functions.index("handle") if "handle" in functions else -1
    is_under_load = ~facts.idle.is_idle_at(events.time) & (events.time <= facts.span.load_end)
    is_client_request = (events.process >= 0) & (events.f != handling)
    end_times: Int = events.time[is_under_load & is_client_request & (events.type == OK)]
    return end_times


def _thousands_done(operation_ends: Int, time: Int) -> Float:
    """Convert times to the thousands of operations that had ended by then. `operation_ends` must be sorted."""
    return np.searchsorted(operation_ends, time).astype(np.float64) / 1e3


def _report_resources(
    findings: Findings, severity: Severity, facts: Facts, nodes: Iterable[NodeSamples], operation_ends: Int
) -> list[dict[str, Any]]:
    """Report nodes whose memory, files, threads or the like grow with the number of operations after the warm-up.
    Returns a row of the table of trends for each node and resource."""
    rows = []
    for samples in nodes:
        is_measured = ~facts.idle.is_idle_at(samples.time) & (samples.time <= facts.span.load_end)
        thousands = _thousands_done(operation_ends, samples.time)
        is_measured &= thousands >= WARM * len(operation_ends) / 1e3
        for name, figure in FIGURES.items():
            values = samples.figures.get(name)
            limit = figure.limit
            if name == "sockets":  # each client thread may open one more connection
                limit = replace(limit, total=limit.total + facts.history.meta.threads)
            judged = None if values is None else growth(thousands[is_measured], values[is_measured], limit)
            if judged is None:
                continue
            rows.append(_report_growth(findings, severity, samples, figure, *judged))
    return rows


def _report_cpu_time(
    findings: Findings, severity: Severity, nodes: Iterable[NodeSamples], operation_ends: Int, machine: CpuTimes
) -> list[dict[str, Any]]:
    """Report nodes that need ever more CPU time for each operation after the warm-up. Returns a row of the table of
    trends for each node that ran all that time."""
    rows = []
    after_warm_up = operation_ends[int(WARM * len(operation_ends)) :]
    for samples in nodes:
        last_block_begin = after_warm_up[-(len(after_warm_up) // BLOCKS)]
        if samples.time[0] > after_warm_up[0] or samples.time[-1] < last_block_begin:
            continue
        when, cost = machine.costs(samples, after_warm_up)
        judged = growth(_thousands_done(operation_ends, when), cost, WORK.limit)
        if judged is None:
            continue
        rows.append(_report_growth(findings, severity, samples, WORK, *judged))
    return rows


def _report_growth(
    findings: Findings, severity: Severity, samples: NodeSamples, figure: Figure, fitted: Trend, growing: bool
) -> dict[str, Any]:
    """Add a finding if a node's figure is `growing`, and return the figure's row for the table of trends."""
    if growing:
        text = _growth_text(samples.node, figure, fitted)
        _report(findings, severity, figure.finding, samples.node, text, excused=False, index=samples.index)
    return _trend_row(samples.node, figure, fitted, growing)


def _report_slowing(
    findings: Findings, severity: Severity, all_times: Iterable[ResponseTimes], operation_ends: Int, machine: CpuTimes
) -> list[dict[str, Any]]:
    """Report nodes whose answers take longer and longer, in the whole run or in its later half. Returns a row of the
    table of trends for each node and kind of request."""
    rows: dict[tuple[str, str], dict[str, Any]] = {}
    for trends in _response_time_trends(all_times, operation_ends):
        for times, fitted in trends:
            limits = _slowdown_limits(times, trends)
            figure = Figure("latency-growth", f"time for {times.kind}", limits[0], "ms")
            growing = any(fitted.beyond(limit) for limit in limits)
            key = (times.node, times.kind)
            # The later half replaces the row of the whole run only if it alone shows growth.
            if key in rows and (rows[key]["growing"] or not growing):
                continue
            rows[key] = _trend_row(times.node, figure, fitted, growing)
            if growing:
                _report_latency_growth(findings, severity, times, figure, fitted, operation_ends, machine)
    return list(rows.values())


def _response_time_trends(
    all_times: Iterable[ResponseTimes], operation_ends: Int
) -> Iterator[list[tuple[ResponseTimes, Trend]]]:
    """Yield two lists of response times with their fitted trends: over the whole run, and over its later half. Those
    with too few answers are left out."""
    series = [(times, _quick_times_by_block(times, operation_ends)) for times in all_times]
    for fit in (trend, later_trend):
        trends = [(times, fit(*points)) for times, points in series if points is not None]
        yield [(times, fitted) for times, fitted in trends if fitted is not None]


def _slowdown_limits(times: ResponseTimes, trends: Sequence[tuple[ResponseTimes, Trend]]) -> list[Limit]:
    """Return the limits beyond any of which response times count as growing. They allow for the slowdown of the
    nodes that do other work, which the machine has probably caused."""
    peers = {other.node for other, _ in trends if other.kind == times.kind}
    other_ratios = [fitted.ratio for other, fitted in trends if other.node not in peers and fitted.ratio > 0]
    if not other_ratios:
        return [Limit(slope=LONGER_MS, total=times.min_difference_ms, ratio=LONGER)]
    machine_slowdown = max(float(np.median(other_ratios)), 1.0)
    ratio = LONGER * machine_slowdown
    return [
        Limit(slope=LONGER_MS, total=times.min_difference_ms, ratio=ratio),
        Limit(slope=CLEAR_MS, total=times.min_clear_difference_ms, ratio=ratio),
    ]


def _quick_times_by_block(times: ResponseTimes, operation_ends: Int) -> tuple[Float, Float] | None:
    """Divide the answers after the warm-up into blocks. Return the middle of each block in thousands of operations, and
    the quantile `QUICK_QUANTILE` of its response times; None if there are too few blocks."""
    thousands = _thousands_done(operation_ends, times.asked_at)
    is_after_warm_up = thousands >= WARM * len(operation_ends) / 1e3
    took_ms = times.took_ms[is_after_warm_up]
    block_count = min(BLOCKS, len(took_ms) // BLOCK)
    if block_count < POINTS:
        return None
    middles = [np.median(block) for block in np.array_split(thousands[is_after_warm_up], block_count)]
    quick_ms = [np.quantile(block, QUICK_QUANTILE) for block in np.array_split(took_ms, block_count)]
    return np.array(middles), np.array(quick_ms)


def _report_partly_slowing(
    findings: Findings,
    severity: Severity,
    slowdowns: Iterable[Course],
    all_times: Iterable[ResponseTimes],
    operation_ends: Int,
    machine: CpuTimes,
) -> list[dict[str, Any]]:
    """Report subsets of sends, such as those to one queue, that take longer and longer although most sends do not.
    `slowdowns` has a time series for each subset. Returns a row of the table of trends for each one that grows."""
    rows = []
    sends = {times.node: times for times in all_times if times.kind == SENT}
    for series in slowdowns:
        limit = Limit(LONGER_MS, series.min_difference_ms, LONGER * series.longer)
        judged = growth(_thousands_done(operation_ends, series.time), series.ms, limit)
        if judged is None:
            continue
        fitted, growing = judged
        if growing:
            figure = Figure("latency-growth", f"time for {series.label}", limit, "ms")
            rows.append(_trend_row(series.node, figure, fitted, growing))
            _report_latency_growth(findings, severity, sends[series.node], figure, fitted, operation_ends, machine)
    return rows


def _report_latency_growth(
    findings: Findings,
    severity: Severity,
    times: ResponseTimes,
    figure: Figure,
    fitted: Trend,
    operation_ends: Int,
    machine: CpuTimes,
) -> None:
    """Report that a node's response times grew. It is only a note if a shortage of CPUs explains the growth."""
    asked = times.asked_at[_thousands_done(operation_ends, times.asked_at) >= fitted.since]
    excused = machine.explains_growth(times, asked, fitted.end - fitted.begin)
    _report(findings, severity, figure.finding, times.node, _growth_text(times.node, figure, fitted), excused)


def _trend_row(node: str, figure: Figure, fitted: Trend, growing: bool) -> dict[str, Any]:
    """Return a row for the table of trends, in the unit of the figure."""
    return {
        "node": node,
        "what": f"{figure.label} {figure.unit}".strip(),
        "from": round(max(fitted.begin, 0) / figure.size, 3),
        "to": round(fitted.end / figure.size, 3),
        "for 1,000 operations": round(fitted.slope / figure.size, 4),
        "growing": growing,
    }


def _growth_text(node: str, figure: Figure, fitted: Trend) -> str:
    """Return a sentence such as "n1: memory grew from 20 to 35 MB, by 0.5 for 1,000 operations"."""
    begin, end, slope = (f"{value / figure.size:,.3g}" for value in (max(fitted.begin, 0), fitted.end, fitted.slope))
    grew = f"{node}: {figure.label} grew from {begin} to {end} {figure.unit}".rstrip()
    return f"{grew}, by {slope} for 1,000 operations"


def _report_slower(
    findings: Findings,
    severity: Severity,
    all_times: Sequence[ResponseTimes],
    machine: CpuTimes,
    found_slow: set[tuple[str, str]],
) -> list[dict[str, Any]]:
    """Report nodes that are much slower than their peers, and return a table of all median response times. `found_slow`
    has the pairs (node, kind of request) that were reported before, and gets the new ones."""
    rows = []
    by_kind: dict[str, list[ResponseTimes]] = {}
    for times in all_times:
        if len(times.asked_at) >= COMPARED:
            by_kind.setdefault(times.kind, []).append(times)
    for kind, same_kind in sorted(by_kind.items()):
        for times in sorted(same_kind, key=lambda times: times.node):
            median = float(np.median(times.took_ms))
            rows.append({"node": times.node, "what": kind, "median": round(median, 3), "answers": len(times.asked_at)})
            _report_if_slower(findings, severity, times, by_kind, machine, found_slow)
    return rows


def _report_if_slower(
    findings: Findings,
    severity: Severity,
    times: ResponseTimes,
    by_kind: dict[str, list[ResponseTimes]],
    cpu_times: CpuTimes,
    reported: set[tuple[str, str]],
) -> None:
    """Report a node whose response `times` are much longer than its peers', once for each node and kind of request."""
    peers, margin = _peers_and_margin(times, by_kind)
    comparison = _much_slower_quantile(times, peers, margin)
    if comparison is None or (times.node, times.kind) in reported:
        return
    reported.add((times.node, times.kind))
    node_ms, peers_ms, quantile_name = comparison
    text = f"{times.node}: {times.kind} took {node_ms:,.3g} ms, those of its peers {peers_ms:,.3g} ms"
    text += f" ({node_ms / max(peers_ms, 1e-3):,.0f} times as long; {quantile_name})"
    excused = _lacked_cpu(cpu_times, times, peers, margin, node_ms - peers_ms)
    _report(findings, severity, "slower", times.node, text, excused)


def _peers_and_margin(
    times: ResponseTimes, by_kind: dict[str, list[ResponseTimes]]
) -> tuple[list[ResponseTimes], float]:
    """Return the response times to compare a node's with, and a factor for the allowed difference.

    These are the nodes that do the same work. If there are none, or if all followers are slow, leaders and followers
    are compared with each other.
    """
    same_kind = by_kind[times.kind]
    leaders = by_kind.get(LEADING, [])
    if times.kind == FOLLOWING and all(
        _much_slower_quantile(follower, leaders, BETWEEN_ROLES) for follower in same_kind
    ):
        return leaders, BETWEEN_ROLES
    peers = [other for other in same_kind if other.node != times.node]
    if not peers and times.kind in OTHER_ROLE:
        return by_kind.get(OTHER_ROLE[times.kind], []), BETWEEN_ROLES
    return peers, 1.0


def _lacked_cpu(
    cpu_times: CpuTimes, times: ResponseTimes, peers: Sequence[ResponseTimes], margin: float, excess_ms: float
) -> bool:
    """Tell whether waiting for a CPU explains that a node took `excess_ms` longer than its peers. It does not if the
    node also used much more CPU time for the same work."""
    span = (int(times.asked_at[0]), int(times.answered_at[-1]))
    peers_cpu_cost = float(np.median([cpu_times.cost(peer.node, *span) for peer in peers]))
    has_same_role = margin == 1
    costs_more_cpu = has_same_role and cpu_times.cost(times.node, *span) >= DEARER * peers_cpu_cost
    explained_by_cpu_wait_ms = cpu_times.explains(times.node, *span) * margin
    return excess_ms <= explained_by_cpu_wait_ms and not costs_more_cpu


def _much_slower_quantile(
    times: ResponseTimes, peers: Sequence[ResponseTimes], margin: float
) -> tuple[float, float, str] | None:
    """Return (the node's ms, its peers' ms, name of the quantile) for the first quantile of the response times at which
    a node is much slower than its peers; None if there is none.

    `margin` widens the thresholds if the peers have another role. It is 1 if they do the same work.
    """
    if not peers:
        return None
    for quantile, label in times.shares:
        node_ms = float(np.quantile(times.took_ms, quantile))
        peers_ms = float(np.median([np.quantile(other.took_ms, quantile) for other in peers]))
        excess_ms = node_ms - peers_ms
        is_clearly_slower = margin == 1 and node_ms >= CLEARLY * peers_ms and excess_ms >= times.min_clear_difference_ms
        is_slower = node_ms >= SLOWER * margin * peers_ms and excess_ms >= times.min_difference_ms * margin**2
        if is_clearly_slower or is_slower:
            return node_ms, peers_ms, label
    return None


def _report_unanswered(
    findings: Findings, severity: Severity, kind: str, requests: Sequence[UnansweredRequest]
) -> None:
    """Report requests that waited in vain while their node served others. Fewer than `FORGETFUL` are only notes."""
    if len(requests) < FORGETFUL:
        severity = Severity.NOTE
    for request in requests:
        text = (
            f"{request.node}: {request.kind} waited for {(request.ended - request.asked_at) / 1e9:.2f} s from "
            f"{seconds_text(request.asked_at)} on"
        )
        text += f", while others were served{', ' + request.text if request.text else ''}"
        _report(findings, severity, kind, request.node, text, excused=False, index=request.index)


def _report(
    findings: Findings, severity: Severity, kind: str, node: str, text: str, excused: bool, index: int | None = None
) -> None:
    """Add a finding about a node, with the event `index` as evidence. If a shortage of CPUs has `excused` it, it is a
    note."""
    if excused:
        severity = Severity.NOTE
        text = f"{text}; a shortage of CPUs explains it"
    ops = () if index is None else (index,)
    findings.found(Anomaly(kind, severity, text, scope=node, ops=ops, core=ops))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_nodes_steady,
    question="Do nodes keep their size and speed, and are they as fast as their peers?",
    runs="if nodes were sampled; with faults, and on other nodes than ours, all findings are notes",
    applies=has_events(SAMPLES),
    findings={
        "memory-growth": "The memory of a node grows with the number of operations.",
        "file-growth": "The open files of a node grow with the number of operations.",
        "thread-growth": "The threads of a node grow with the number of operations.",
        "request-growth": "The requests that wait in a node grow with the number of operations.",
        "cost-growth": "The CPU time of an operation grows with the number of operations.",
        "latency-growth": "The response time of a node grows with the number of operations.",
        "slower": "A node answers, or copies the log, at least four times more slowly than its peers.",
        "unanswered": "Requests timed out while the same node answered other clients.",
        "held-back": "A reader that had read everything got the next message half a second late or later.",
    },
)
