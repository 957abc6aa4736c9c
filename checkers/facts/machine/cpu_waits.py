"""Computes from the kernel's counters how long the whole lab and each node waited for a CPU during a time span."""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Mapping
from itertools import pairwise
from operator import attrgetter
from typing import Any, Final, NamedTuple

import msgspec

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.history.lab_events import (
    MACHINE_CPU,
    MIN_PRESSURE_SHARE,
    CpuReading,
)

MIN_THROTTLED_SHARE: Final = 0.1
"""From this share of the time on, the lack of CPUs shows in latencies."""

MIN_BUSY_SHARE: Final = 0.6
"""A node is busy between two polls if it runs, or waits for a CPU, for this share of the time."""

_TIME: Final = attrgetter("time")


class CpuShortage(NamedTuple):
    """The shares of a span in which some process waited for a CPU, and in which the lab waited for its `quota`."""

    pressure: float = 0.0
    throttled: float = 0.0
    quota: float | None = None

    @property
    def is_throttled(self) -> bool:
        """Whether the quota has noticeably slowed the run."""
        return self.throttled >= MIN_THROTTLED_SHARE

    @property
    def is_busy(self) -> bool:
        """Whether the waits for a CPU have noticeably slowed the run."""
        return self.pressure >= MIN_PRESSURE_SHARE


def cpu_shortage(facts: Facts, begin: int, end: int) -> CpuShortage:
    """Return the lack of CPU time between the readings that enclose a span; all zero without readings.

    A node that a fault has limited raises the pressure, so that is left out then.
    """
    events = facts.history.lab(MACHINE_CPU)
    first = max(0, bisect_right(events, begin, key=_TIME) - 1)
    enclosing = events[first : bisect_left(events, end, key=_TIME) + 1]
    if len(enclosing) < 2:
        return CpuShortage()
    elapsed_ns = max(1, enclosing[-1].time - enclosing[0].time)
    readings = [msgspec.convert(event.value, CpuReading) for event in enclosing]
    limited = [reading for reading in readings if reading.quota]
    throttled_by_quota: Counter[float | None] = Counter()
    for earlier, later in pairwise(limited):
        throttled_by_quota[later.quota] += later.throttled_ns - earlier.throttled_ns
    throttled_ns = throttled_by_quota.total()
    limits = (fault for fault in facts.faults if fault.has(Effect.LIMITS_RESOURCES))
    is_planned = any(fault.inject_begin < end and begin < fault.heal_end for fault in limits)
    pressure_ns = 0 if is_planned else readings[-1].pressure_ns - readings[0].pressure_ns
    quota = max(throttled_by_quota, key=throttled_by_quota.__getitem__, default=None)
    return CpuShortage(min(1.0, pressure_ns / elapsed_ns), min(1.0, throttled_ns / elapsed_ns), quota)


class Sample(NamedTuple):
    """When a node was polled, and how long it had waited and run until then, in nanoseconds."""

    time: int
    waited: int
    used: int | None


def starved(facts: Facts, group: str, begin: int, end: int) -> dict[str, float]:
    """Return for each node of a group the share of a span in which it waited for a CPU. A node is left out unless it
    was sampled both before and after the span."""
    shares: dict[str, float] = {}
    for (node, _), samples in _cpu_samples_by_process(facts, group).items():
        before = [sample for sample in samples if sample.time <= begin]
        after = [sample for sample in samples if sample.time >= end]
        if before and after:
            first = before[-1]
            last = after[0]
            shares[node] = (last.waited - first.waited) / max(1, last.time - first.time)
    return shares


def longest_processor_wait(facts: Facts, begin: int, end: int) -> tuple[str, float]:
    """Return (node, seconds) for the node that waited longest for a CPU within a span; ("", 0.0) if none waited."""
    waited_ns = {"": 0}  # by node; "" wins if no node waited
    for (node, _incarnation), samples in _cpu_samples_by_process(facts).items():
        within = sorted((sample for sample in samples if begin <= sample.time <= end), key=lambda sample: sample.time)
        waited_ns[node] = waited_ns.get(node, 0) + sum(_cpu_wait_while_busy_ns(*pair) for pair in pairwise(within))
    node = max(waited_ns, key=waited_ns.__getitem__)
    return node, waited_ns[node] / 1e9


def processor_wait_text(wait: Mapping[str, Any]) -> str:
    """Return the remark that a CPU shortage prolonged an outage. `wait` is {"node": name, "s": seconds waited}."""
    return (
        f"The node {wait['node']} waited for a CPU during {wait['s']:.0f} s of the outage, "
        "which would be shorter on a machine with more CPUs."
    )


def _cpu_wait_while_busy_ns(first: Sample, second: Sample) -> int:
    """Return how long a node waited for a CPU between two samples; 0 if it was not busy.

    A mostly idle node still finishes its work, so its many short waits delay nothing. An idle JVM of RocketMQ waits for
    about a fifth of the time beside another cluster.
    """
    waited = max(0, second.waited - first.waited)
    if first.used is None or second.used is None:  # without its CPU time, the node counts as busy
        return waited
    ran = second.used - first.used
    elapsed = second.time - first.time
    is_busy = waited + ran >= MIN_BUSY_SHARE * elapsed
    return waited if is_busy else 0


def _cpu_samples_by_process(facts: Facts, group: str | None = None) -> dict[tuple[str, str | None], list[Sample]]:
    """Return the polled CPU wait and run times by (node, incarnation), of one group or of all."""
    samples: dict[tuple[str, str | None], list[Sample]] = {}
    for status in facts.observed.all_statuses:
        is_wanted = group is None or status.group == group
        if is_wanted and status.starved is not None:
            sample = Sample(time=status.time, waited=status.starved, used=status.used)
            samples.setdefault((status.node, status.incarnation), []).append(sample)
    return samples
