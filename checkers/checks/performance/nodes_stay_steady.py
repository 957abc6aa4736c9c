"""The check nodes-stay-steady: does a node without faults leak resources, slow down, or leave requests unanswered?

Memory, open files, threads, waiting requests and latency must not grow with the number of operations (`growth.py`). No
request may end by its timeout while the node that has its answer serves others (`response_times.py`). No node may be
much slower than those that do the same (`slow_peers.py`). What a fault can explain is a note (`node_findings.py`). So
is what a shortage of CPUs explains (`CpuTimes`), and what other systems than the lab's own nodes do, such as RocketMQ
releases, whose pools grow until they are full.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.checks.declaration import Checker, has_events
from checkers.checks.fault_exemptions import may_delay_answers
from checkers.checks.performance.delivery_delay import deliveries, held_back_messages
from checkers.checks.performance.growth import (
    FIGURES,
    POINTS,
    Figure,
    Limit,
    Trend,
    growth,
    later_trend,
    trend,
    without_disturbed_changes,
)
from checkers.checks.performance.node_findings import NodeFindings, report_unanswered
from checkers.checks.performance.partial_slowdown import Course, courses
from checkers.checks.performance.replication_lag import replication_lags
from checkers.checks.performance.response_times import (
    BLOCK,
    BLOCKS,
    QUICK_QUANTILE,
    SENT,
    ResponseTimes,
    crosses_network,
    response_times,
    unanswered_requests,
)
from checkers.checks.performance.slow_peers import PeerComparison, has_lacked_cpu, slow_nodes, with_enough_answers
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.cpu_times import CpuTimes
from checkers.facts.machine.cpu_waits import cpu_shortage
from checkers.facts.machine.stalls import excused_spans
from checkers.facts.service.node_samples import EVENT as SAMPLES
from checkers.facts.service.node_samples import Float, NodeSamples, all_samples
from checkers.facts.text import names_text
from checkers.history.columns import OK, Int, Mask
from checkers.results.verdict import Findings, Record

NAME: Final = CheckCode.NODES_STAY_STEADY
TITLE: Final = "nodes without faults stay steady"

OPERATIONS: Final = 10_000
"""With fewer operations under load, growth is not judged."""

WARM_UP_SHARE: Final = 0.25
"""Share of the operations at the beginning that is left out: caches, connections and compiled code are still being
made."""

MIN_SLOWDOWN_RATIO: Final = 2.0
MIN_LATENCY_SLOPE: Final = 0.02
"""A latency grows if it rises by this many ms per 1,000 operations, and ends `MIN_SLOWDOWN_RATIO` times as high."""
SENSITIVE_LATENCY_SLOPE: Final = 0.001
"""This smaller slope is enough if nodes with other work show how much the whole machine slowed down."""

CPU_COST: Final = Figure("cost-growth", "CPU time for an operation", Limit(1e-4, 0.05, 1.5), "ms")
"""The CPU time that a node needs for each operation, as far as it does not grow with what clients need."""


@dataclass(frozen=True, slots=True, eq=False)
class _Run:
    """What was measured in a run."""

    facts: Facts
    nodes: Sequence[NodeSamples]
    operation_ends: Int
    cpu_times: CpuTimes

    @property
    def ends_after_warm_up(self) -> Int:
        """The end times of the operations after the warm-up."""
        return self.operation_ends[int(WARM_UP_SHARE * len(self.operation_ends)) :]

    @property
    def warm_up_end_ns(self) -> int:
        """When the warm-up ended; 0 without operations."""
        return int(self.ends_after_warm_up[0]) if len(self.operation_ends) else 0

    def progress_at(self, times_ns: Int) -> Float:
        """Convert times to the thousands of operations that had ended by then. Trends are fitted over these."""
        return np.searchsorted(self.operation_ends, times_ns).astype(np.float64) / 1e3

    def is_after_warm_up(self, progress: Float) -> Mask:
        """Mark the values of `progress` (thousands of completed operations) that lie after the warm-up."""
        return progress >= WARM_UP_SHARE * len(self.operation_ends) / 1e3


class _JudgedTrend(NamedTuple):
    """The line fitted to one quantity of a node, and whether it grows beyond its limit."""

    node: str
    figure: Figure
    fitted: Trend
    is_growing: bool
    points: tuple[Float, Float]  # thousands of operations, and the values


def check_nodes_steady(facts: Facts) -> Record:
    """Check that nodes keep their resource use and speed, keep up with their peers, and answer every request. Findings
    are only notes if a fault explains them, or on a system that does not promise this."""
    findings = Findings(NAME, TITLE)
    run = _measure_run(facts, findings)
    findings.counts["operations"] = len(run.operation_ends)
    reporter = NodeFindings(facts, findings, run.nodes)
    findings.judged_nothing = reporter.why_only_notes  # a check that cannot fail does not count as passed
    _judge_nodes(run, reporter)
    return findings.record()


def _measure_run(facts: Facts, findings: Findings) -> _Run:
    """Collect the nodes' resource samples and the operations' end times. Missing samples make the check undecided."""
    clients = facts.history.meta.clients
    sampled, unreadable = all_samples(facts.history)
    nodes = [samples for samples in sampled if samples.node not in clients]
    _doubt_missing_samples(facts, findings, nodes, unreadable)
    operation_ends = operations(facts)
    return _Run(facts, nodes, operation_ends, CpuTimes(sampled, operation_ends, clients))


def _judge_nodes(run: _Run, reporter: NodeFindings) -> None:
    """Report nodes whose resource use or latency grows, that lag behind peers, or that delay answers or messages."""
    facts = run.facts
    is_normal_load = _under_undisturbed_load(facts)
    delivery_times = deliveries(facts, is_normal_load)
    all_times = [*response_times(facts, is_normal_load), *replication_lags(facts, is_normal_load), *delivery_times]
    _report_trends(run, reporter, all_times, is_normal_load)
    _compare_with_peers(run, reporter, all_times)
    _compare_during_faults(run, reporter, all_times, is_normal_load)
    report_unanswered(reporter, "unanswered", unanswered_requests(facts, outside_faults(facts), all_times))
    report_unanswered(reporter, "held-back", held_back_messages(delivery_times, all_times))


def _under_undisturbed_load(facts: Facts) -> Mask:
    """Mark the events outside of faults and of pauses of the load. During a pause, nodes answer faster than usual."""
    return outside_faults(facts) & ~facts.idle.is_idle_at(facts.history.events.time)


def _report_trends(
    run: _Run, reporter: NodeFindings, all_times: Sequence[ResponseTimes], is_fault_free_event: Mask
) -> None:
    """Report resources, CPU times and response times that grow during the run, and store a table of the trends."""
    has_too_few_operations = len(run.operation_ends) < OPERATIONS
    if has_too_few_operations:
        return
    trends = _report_resource_growth(run, reporter)
    trends += _report_slowing_nodes(run, reporter, all_times)
    trends += _report_slowing_subsets(run, reporter, all_times, is_fault_free_event)
    reporter.findings.details["growth"] = [_trend_row(judged) for judged in trends]


def _doubt_missing_samples(facts: Facts, findings: Findings, nodes: Sequence[NodeSamples], unreadable: int) -> None:
    """Make the check undecided if samples are unreadable, or if a broker has none."""
    if unreadable:
        findings.doubt(f"{unreadable} node-samples events could not be read")
    brokers = {node for group in facts.history.meta.groups.values() for node in group.nodes}
    unsampled = brokers - {samples.node for samples in nodes}
    if unsampled:
        findings.doubt(f"it was not recorded what {names_text(sorted(unsampled))} used of the machine")


def _compare_with_peers(run: _Run, reporter: NodeFindings, all_times: Sequence[ResponseTimes]) -> None:
    """Record each node's median latency, and report nodes much slower than their peers in the whole run or its second
    half. If network delays differ between nodes, only requests within one host are compared."""
    have_different_network_delays = run.facts.history.meta.apart
    if have_different_network_delays:
        all_times = [times for times in all_times if not crosses_network(times.kind)]
    reporter.findings.details["answers ms"] = [_median_row(times) for times in with_enough_answers(all_times)]
    middle_ns = _middle_of_load_ns(run.facts)
    second_half = [times.later(middle_ns) for times in all_times]
    _report_slower(run, reporter, [all_times, second_half])


def _compare_during_faults(
    run: _Run, reporter: NodeFindings, undisturbed: Sequence[ResponseTimes], is_normal_load: Mask
) -> None:
    """If faults cover most of the load, report the slow nodes among those with too few `undisturbed` answers for a
    comparison. The faults' exemption has evidence only if one of them can delay that node."""
    facts = run.facts
    is_load = _outside(facts, faults=()) & ~facts.idle.is_idle_at(facts.history.events.time)
    if not reporter.faults or 2 * is_normal_load.sum() >= is_load.sum():
        return
    compared = {(times.node, times.kind) for times in with_enough_answers(undisturbed)}
    all_times = [*response_times(facts, is_load), *replication_lags(facts, is_load)]
    for comparison in slow_nodes(all_times, run.warm_up_end_ns):
        node, kind = comparison.times.node, comparison.times.kind
        if (node, kind) in compared or (facts.history.meta.apart and crosses_network(kind)):
            continue
        causes = [fault for fault in reporter.faults if may_delay_answers(facts, fault, node)]
        lacked_cpu = not causes and has_lacked_cpu(run.cpu_times, comparison)
        reporter.report(
            "slower",
            node,
            comparison.text(),
            lacked_cpu=lacked_cpu,
            is_cause_proven=lacked_cpu or bool(causes),
            causes=causes or reporter.faults,
        )


def _middle_of_load_ns(facts: Facts) -> int:
    """Return the time by which half of the load had run, not counting idle time."""
    load_duration_ns = facts.idle.non_idle_ns(0, facts.span.load_end)
    return facts.idle.after_load(instant=0, loaded_ns=load_duration_ns // 2)


def outside_faults(facts: Facts) -> Mask:
    """Mark the events during the load that no fault and no stall has disturbed. A wrong clock disturbs nothing."""
    return _outside(facts, [fault for fault in facts.faults if not fault.has_only(Effect.SHIFTS_CLOCK)])


def _outside(facts: Facts, faults: Sequence[RecordedFault]) -> Mask:
    """Mark the events during the load that are more than one operation timeout away from these faults, and from every
    stall of the machine."""
    time = facts.history.events.time
    is_undisturbed: Mask = (time >= facts.span.load_begin) & (time <= facts.span.load_end)
    timeout_ns = facts.history.meta.operation_timeout_ns
    for fault in faults:
        is_undisturbed &= (time < fault.disturbs_from - timeout_ns) | (time > fault.heal_end + timeout_ns)
    for begin, end in excused_spans(facts):
        is_undisturbed &= (time < begin - timeout_ns) | (time > end + timeout_ns)
    return is_undisturbed


def operations(facts: Facts) -> Int:
    """Return the completion times of the clients' successful requests during the load, outside its pauses. A consumer's
    processing of a message ("handle") does not count, since it is no request to a node."""
    events = facts.history.events
    functions = facts.history.functions
    handle_function_id = functions.index("handle") if "handle" in functions else -1
    is_under_load = ~facts.idle.is_idle_at(events.time) & (events.time <= facts.span.load_end)
    is_client_request = (events.process >= 0) & (events.f != handle_function_id)  # f: the function's id
    end_times: Int = events.time[is_under_load & is_client_request & (events.type == OK)]
    return end_times


def _report_resource_growth(run: _Run, reporter: NodeFindings) -> list[_JudgedTrend]:
    """Report nodes whose memory, files, threads or CPU time per operation grow. Return all trends, growing or not."""
    resources = [(samples, judged) for samples in run.nodes for judged in _resource_trends(run, samples)]
    for samples, judged in resources:
        if judged.is_growing:
            undisturbed = _resource_trends(
                run, samples, is_disturbed=_disturbed_times(run, reporter, samples.node, samples.time)
            )
            grows_anyway = any(other.is_growing and other.figure == judged.figure for other in undisturbed)
            causes = [] if grows_anyway else reporter.faults
            reporter.report(
                judged.figure.finding, judged.node, _growth_text(judged), event=samples.index, causes=causes
            )
    costs = [(samples, judged) for samples in run.nodes for judged in _cpu_cost_trend(run, samples)]
    for samples, judged in costs:
        if judged.is_growing:
            causes = _causes_of_slowdown(run, reporter, judged)
            reporter.report(
                judged.figure.finding, judged.node, _growth_text(judged), event=samples.index, causes=causes
            )
    return [judged for _, judged in (*resources, *costs)]


def _causes_of_slowdown(run: _Run, reporter: NodeFindings, judged: _JudgedTrend) -> list[RecordedFault]:
    """Return the faults that can explain a growing latency or CPU cost. None can if it grows at least half as fast
    outside the faults and the warm-ups after them."""
    progress, values = judged.points
    times_ns = run.operation_ends.take((progress * 1e3).astype(np.int64), mode="clip")
    is_kept = ~_disturbed_times(run, reporter, judged.node, times_ns)
    limit = Limit(slope=judged.fitted.slope / 2, total=0)
    result = growth(without_disturbed_changes(progress, is_kept), without_disturbed_changes(values, is_kept), limit)
    grows_anyway = result is not None and result[1]
    return [] if grows_anyway else reporter.lasting_faults(judged.node)


def _disturbed_times(run: _Run, reporter: NodeFindings, node: str, times_ns: Int) -> Mask:
    """Mark the times during faults, and in a new warm-up after each that may have changed a node's work for good."""
    progress = run.progress_at(times_ns)
    timeout_ns = run.facts.history.meta.operation_timeout_ns
    is_disturbed = np.zeros(len(progress), dtype=bool)
    for fault in reporter.faults:
        if fault.size is not FaultSize.MILD:
            is_disturbed |= (times_ns >= fault.disturbs_from) & (times_ns <= end_of(fault) + timeout_ns)
    for fault in reporter.lasting_faults(node):
        since_fault = progress - run.progress_at(np.array([end_of(fault)]))
        is_disturbed |= (since_fault >= 0) & ~run.is_after_warm_up(since_fault)
    return is_disturbed


def _resource_trends(run: _Run, samples: NodeSamples, is_disturbed: Mask | None = None) -> Iterator[_JudgedTrend]:
    """Fit a line to each resource of a node, such as its memory, and yield it with whether it grows beyond its limit.
    Only samples under load and after the warm-up count, and no change across those marked in `is_disturbed`."""
    progress = run.progress_at(samples.time)  # thousands of operations completed at each sample
    is_under_load = ~run.facts.idle.is_idle_at(samples.time) & (samples.time <= run.facts.span.load_end)
    is_measured = is_under_load & run.is_after_warm_up(progress)
    is_kept = (is_measured if is_disturbed is None else ~is_disturbed)[is_measured]
    kept_progress = without_disturbed_changes(progress[is_measured], is_kept)
    for name, resource in _resources_with_limits(run.facts).items():
        values = samples.figures.get(name)
        if values is not None:
            kept_values = without_disturbed_changes(values[is_measured], is_kept)
            yield from _fit_and_judge(samples.node, resource, kept_progress, kept_values)


def _resources_with_limits(facts: Facts) -> dict[str, Figure]:
    """Return the resources that must not grow. The limit on sockets allows one more for each client thread."""
    sockets = FIGURES["sockets"]
    limit = replace(sockets.limit, total=sockets.limit.total + facts.history.meta.threads)
    return {**FIGURES, "sockets": replace(sockets, limit=limit)}


def _cpu_cost_trend(run: _Run, samples: NodeSamples) -> Iterator[_JudgedTrend]:
    """Yield a line fitted to a node's CPU time per operation after the warm-up, with whether it grows too much. Yield
    nothing unless the node was sampled all that time."""
    if _was_sampled_throughout(samples, run.ends_after_warm_up):
        times_ns, ms_per_operation = run.cpu_times.costs(samples, run.ends_after_warm_up, BLOCKS)
        yield from _fit_and_judge(
            samples.node, figure=CPU_COST, progress=run.progress_at(times_ns), values=ms_per_operation
        )


def _was_sampled_throughout(samples: NodeSamples, operation_ends: Int) -> bool:
    """Tell whether a node's resource samples cover nearly all of these operations. They must begin by the first
    operation, and may miss only the last 1/`BLOCKS` of them."""
    block_size = len(operation_ends) // BLOCKS
    last_block = operation_ends[-block_size:]
    return bool(samples.time[0] <= operation_ends[0] and samples.time[-1] >= last_block[0])


def _fit_and_judge(node: str, figure: Figure, progress: Float, values: Float) -> Iterator[_JudgedTrend]:
    """Yield the line through a node's `values`, compared with the figure's limit; nothing for too few values."""
    result = growth(progress, values, figure.limit)
    if result is not None:
        fitted, is_growing = result
        yield _JudgedTrend(node, figure, fitted, is_growing, (progress, values))


def _report_slowing_nodes(run: _Run, reporter: NodeFindings, all_times: Iterable[ResponseTimes]) -> list[_JudgedTrend]:
    """Report growing latencies, and return one trend for each node and kind of request. Of its two trends (whole run,
    then later half), the first growing one is kept; if neither grows, the first."""
    trend_by_node_and_kind: dict[tuple[str, str], _JudgedTrend] = {}
    for times, judged in _response_time_trends(run, all_times):
        key = (times.node, times.kind)
        is_reported = key in trend_by_node_and_kind and trend_by_node_and_kind[key].is_growing
        if judged.is_growing and not is_reported:
            _report_latency_growth(run, reporter, times, judged)
            trend_by_node_and_kind[key] = judged
        trend_by_node_and_kind.setdefault(key, judged)
    return list(trend_by_node_and_kind.values())


def _response_time_trends(
    run: _Run, all_times: Iterable[ResponseTimes]
) -> Iterator[tuple[ResponseTimes, _JudgedTrend]]:
    """Fit a line to each series of response times, and yield (series, line with its verdict): first for the whole run,
    then for its later half. The limits depend on all lines, which show whether the whole machine slowed down."""
    curves = [curve for series in all_times if (curve := _latency_curve(run, series))]
    for fit in (trend, later_trend):
        lines = _fit_lines(curves, fit)
        all_series_with_lines = [(curve.times, line) for curve, line in lines]
        for curve, line in lines:
            yield curve.times, _judge_latency_line(curve, line, _slowdown_limits(curve.times, all_series_with_lines))


def _fit_lines(
    curves: list[_LatencyCurve], fit: Callable[[Float, Float], Trend | None]
) -> list[tuple[_LatencyCurve, Trend]]:
    """Fit a line to each curve that has enough points, and return it with the curve."""
    lines = [(curve, fit(curve.progress, curve.ms)) for curve in curves]
    return [(curve, line) for curve, line in lines if line is not None]


def _judge_latency_line(curve: _LatencyCurve, line: Trend, limits: list[Limit]) -> _JudgedTrend:
    """Judge a line fitted to a node's response times: it is growing if it exceeds any of the limits."""
    quantity = Figure(finding="latency-growth", label=f"time for {curve.times.kind}", limit=limits[0], unit="ms")
    is_growing = any(line.beyond(limit) for limit in limits)
    return _JudgedTrend(curve.times.node, quantity, line, is_growing, (curve.progress, curve.ms))


def _slowdown_limits(times: ResponseTimes, trends: Sequence[tuple[ResponseTimes, Trend]]) -> list[Limit]:
    """Return the limits on a latency's growth (slopes in ms per 1,000 operations); exceeding any one counts. If other
    nodes show how much the whole machine slowed down, that factor is excused, and a more sensitive limit is added."""
    machine_slowdown = _slowdown_of_other_nodes(times.kind, trends)
    min_growth_factor = MIN_SLOWDOWN_RATIO * (machine_slowdown or 1.0)
    coarse = Limit(slope=MIN_LATENCY_SLOPE, total=times.min_difference_ms, ratio=min_growth_factor)
    sensitive = Limit(slope=SENSITIVE_LATENCY_SLOPE, total=times.min_clear_difference_ms, ratio=min_growth_factor)
    return [coarse] if machine_slowdown is None else [coarse, sensitive]


def _slowdown_of_other_nodes(kind: str, trends: Sequence[tuple[ResponseTimes, Trend]]) -> float | None:
    """Estimate by which factor (at least 1) the whole machine slowed down: the median growth of latency on the nodes
    that serve no request of this kind. None without such nodes."""
    serving = {times.node for times, _ in trends if times.kind == kind}
    ratios = [line.ratio for times, line in trends if times.node not in serving and line.ratio > 0]
    return max(float(np.median(ratios)), 1.0) if ratios else None


class _LatencyCurve(NamedTuple):
    """Response times, reduced to a few points: thousands of operations, and milliseconds."""

    times: ResponseTimes
    progress: Float
    ms: Float


def _latency_curve(run: _Run, times: ResponseTimes) -> _LatencyCurve | None:
    """Smooth the response times after the warm-up to one point per block of requests; None if there are too few. x is
    the run's progress in thousands of operations, and y a low quantile, which other load disturbs least."""
    progress = run.progress_at(times.asked_at)
    blocks = _split_into_blocks(np.flatnonzero(run.is_after_warm_up(progress)))
    took_ms = times.took_ms
    x_by_block = [np.median(progress[block]) for block in blocks]
    y_by_block = [np.quantile(took_ms[block], QUICK_QUANTILE) for block in blocks]
    return _LatencyCurve(times, np.array(x_by_block), np.array(y_by_block)) if blocks else None


def _split_into_blocks(rows: Int) -> list[Int]:
    """Split rows into up to `BLOCKS` blocks of at least `BLOCK` rows. Return none if they are too few for a fit."""
    block_count = min(BLOCKS, len(rows) // BLOCK)
    return np.array_split(rows, block_count) if block_count >= POINTS else []


def _report_slowing_subsets(
    run: _Run, reporter: NodeFindings, all_times: Iterable[ResponseTimes], is_undisturbed: Mask
) -> list[_JudgedTrend]:
    """Report and return the trends in which only a subset of a node's sends gets slower, such as those to one queue."""
    sends_by_node = {times.node: times for times in all_times if times.kind == SENT}
    subset_series = courses(run.facts, is_undisturbed, run.warm_up_end_ns)  # the extra latency of each subset over time
    growing = [judged for subset in subset_series for judged in _subset_trend(run, subset) if judged.is_growing]
    for judged in growing:
        _report_latency_growth(run, reporter, sends_by_node[judged.node], judged)
    return growing


def _subset_trend(run: _Run, subset: Course) -> Iterator[_JudgedTrend]:
    """Yield the line fitted to the extra latency of a subset of a node's sends; nothing for too few points. It counts
    as growing if it reaches a slope (ms per 1,000 operations), a total rise (ms) and a ratio of end to beginning."""
    overall_slowdown = subset.longer  # a factor, for which the subset is not blamed
    limit = Limit(slope=MIN_LATENCY_SLOPE, total=subset.min_difference_ms, ratio=MIN_SLOWDOWN_RATIO * overall_slowdown)
    figure = Figure(finding="latency-growth", label=f"time for {subset.label}", limit=limit, unit="ms")
    yield from _fit_and_judge(subset.node, figure, run.progress_at(subset.time), subset.ms)


def _report_latency_growth(run: _Run, reporter: NodeFindings, times: ResponseTimes, judged: _JudgedTrend) -> None:
    """Report that a node's response `times` grew along the line `judged.fitted`. It is only a note if waiting for a CPU
    explains the rise during the part of the run that the line covers."""
    is_covered_by_line = run.progress_at(times.asked_at) >= judged.fitted.since  # both in thousands of operations
    request_starts_ns = times.asked_at[is_covered_by_line]
    cpu = cpu_shortage(run.facts, int(np.median(request_starts_ns)), int(request_starts_ns[-1]))
    lacked_cpu = run.cpu_times.explains_growth(
        times.node,
        set(times.host.tolist()),
        request_starts_ns,
        grown_ms=judged.fitted.rise,
        is_machine_short=cpu.is_busy or cpu.is_throttled,
    )
    causes = _causes_of_slowdown(run, reporter, judged)
    reporter.report(judged.figure.finding, judged.node, _growth_text(judged), lacked_cpu=lacked_cpu, causes=causes)


def _trend_row(judged: _JudgedTrend) -> dict[str, Any]:
    """Return a table row with a fitted line's first and last value and its slope, which is per 1,000 operations.
    Dividing by `figure.size` converts to the displayed unit, such as bytes to MB."""
    node, figure, fitted, growing, _ = judged
    return {
        "node": node,
        "what": f"{figure.label} {figure.unit}".strip(),
        "from": round(max(fitted.begin, 0) / figure.size, 3),  # a fitted line may start below zero
        "to": round(fitted.end / figure.size, 3),
        "for 1,000 operations": round(fitted.slope / figure.size, 4),
        "growing": growing,
    }


def _growth_text(judged: _JudgedTrend) -> str:
    """Return a sentence such as "n1: memory grew from 20 to 35 MB, by 0.5 for 1,000 operations"."""
    node, figure, fitted, *_ = judged
    # `figure.size` converts to the displayed unit. A fitted line may start below zero.
    begin, end, slope = (f"{value / figure.size:,.3g}" for value in (max(fitted.begin, 0), fitted.end, fitted.slope))
    grew = f"{node}: {figure.label} grew from {begin} to {end} {figure.unit}".rstrip()
    return f"{grew}, by {slope} for 1,000 operations"


def _median_row(times: ResponseTimes) -> dict[str, Any]:
    """Return the table row with a node's median response time for one kind of request."""
    median_ms = round(float(np.median(times.took_ms)), 3)
    return {"node": times.node, "what": times.kind, "median": median_ms, "answers": len(times.asked_at)}


def _report_slower(run: _Run, reporter: NodeFindings, periods: Sequence[Sequence[ResponseTimes]]) -> None:
    """Report nodes that are slower than their peers in one of these `periods`, once for each kind of request."""
    first: dict[tuple[str, str], PeerComparison] = {}
    for comparison in chain.from_iterable(slow_nodes(period, run.warm_up_end_ns) for period in periods):
        first.setdefault((comparison.times.node, comparison.times.kind), comparison)
    for (node, _kind), comparison in first.items():
        lacked_cpu = has_lacked_cpu(run.cpu_times, comparison)
        is_slow_anyway = any(_is_slow_without_faults(run, reporter, comparison.times, period) for period in periods)
        is_explained = lacked_cpu or not is_slow_anyway
        reporter.report("slower", node, comparison.text(), lacked_cpu=lacked_cpu, is_cause_proven=is_explained)


def _is_slow_without_faults(
    run: _Run, reporter: NodeFindings, slow: ResponseTimes, all_times: Sequence[ResponseTimes]
) -> bool:
    """Tell whether a node is also slower than its peers outside the faults and the warm-ups after them."""
    undisturbed = [times.only(~_disturbed_times(run, reporter, slow.node, times.asked_at)) for times in all_times]
    comparisons = slow_nodes(undisturbed, run.warm_up_end_ns)
    return any((one.times.node, one.times.kind) == (slow.node, slow.kind) for one in comparisons)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_nodes_steady,
    question="Do nodes keep their size and speed, and are they as fast as their peers?",
    runs="if nodes were sampled; findings are notes on other nodes than ours, and where a fault explains them",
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
    phrases={
        "memory-growth": "growth of memory",
        "file-growth": "growth of open files",
        "thread-growth": "growth of threads",
        "request-growth": "growth of waiting requests",
        "cost-growth": "growth of CPU time",
        "latency-growth": "growth of latency",
        "slower": "node slower than its peers",
        "unanswered": "timeout at a node that answered others",
        "held-back": "late delivery to a waiting reader",
    },
)
