"""What the lab has recorded of its machine: stalls, a lack of CPU time, and kills for lack of memory."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise
from operator import attrgetter
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

import msgspec
import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.node_samples import all_samples
from checkers.facts.observations import Status
from checkers.facts.older_pauses import inferred_pauses
from checkers.facts.serving_conditions import Span, merge_spans
from checkers.facts.spans import clip_spans, total_seconds
from checkers.history.machine_events import (
    MACHINE_CPU,
    MACHINE_STALL,
    MEMORY_KILL,
    MIN_STALL_NS,
    CpuReading,
    MachineStall,
    MemoryKill,
    StallKind,
)

MIN_THROTTLED_SHARE: Final = 0.1
MIN_PRESSURE_SHARE: Final = 0.6
"""From these shares of the time on, the lack of CPUs shows in latencies."""

MIN_BUSY_SHARE: Final = 0.6
"""A node is busy between two polls if it runs, or waits for a CPU, for this share of the time."""

_TIME: Final = attrgetter("time")


@dataclass(frozen=True, slots=True)
class RecordedStall:
    """A stall of the machine. `settled_at` is the end of the elections that it has caused, or else its own end."""

    kind: StallKind
    begin: int
    end: int
    settled_at: int
    event: int


_stalls_by_facts: Final[WeakKeyDictionary[Facts, tuple[RecordedStall, ...]]] = WeakKeyDictionary()


def recorded_stalls(facts: Facts) -> tuple[RecordedStall, ...]:
    """Return the pauses of the lab and the stalls of its disk, in the order of time."""
    events = facts.history.lab(MACHINE_STALL)
    if not events:
        return ()
    if facts not in _stalls_by_facts:
        answers = sorted((status for status in facts.observed.statuses if status.answered), key=_TIME)
        stalls = []
        for event in events:
            stall = msgspec.convert(event.value, MachineStall)
            settled_at = max([stall.end, *_ends_of_elections(facts, stall, answers)])
            stalls.append(RecordedStall(stall.kind, stall.begin, stall.end, settled_at, event.index))
        _stalls_by_facts[facts] = tuple(stalls)
    return _stalls_by_facts[facts]


def _ends_of_elections(facts: Facts, stall: MachineStall, answers: Sequence[Status]) -> Iterator[int]:
    """Yield when each group had a serving leader again, if the role or the term of a node changed with the stall.

    An election counts only if it ends within the grace period, and before the next injection or healing.
    """
    progress = facts.history.meta.progress
    window_ns = round(progress.window_s * 1e9)
    actions = [time for fault in facts.cluster_windows for time in (fault.inject_begin, fault.heal_begin)]
    deadline = min([stall.end + round(progress.grace_s * 1e9), *(time for time in actions if time > stall.end)])
    first = bisect_left(answers, stall.begin - window_ns, key=_TIME)
    states: dict[tuple[str, str], tuple[str, int | None]] = {}
    electing: set[str] = set()
    for answer in answers[first : bisect_right(answers, deadline, key=_TIME)]:
        state = (answer.role, answer.term)
        has_changed = states.get((answer.group, answer.node), state) != state
        states[answer.group, answer.node] = state
        if has_changed and stall.begin < answer.time <= stall.end + window_ns:
            electing.add(answer.group)
        if answer.group in electing and answer.leads and answer.serving is not False:
            electing.remove(answer.group)
            yield answer.time


def stalled_spans(facts: Facts) -> list[Span]:
    """Return the sorted spans in which the machine stalled, with the elections that this caused.

    Earlier releases did not record the machine, so their pauses are inferred. That is enough to doubt a violation.
    """
    if not facts.history.lab(MACHINE_CPU) and not facts.history.lab(MACHINE_STALL):
        return list(inferred_pauses(facts))
    return merge_spans((stall.begin, stall.settled_at) for stall in recorded_stalls(facts))


def excused_spans(facts: Facts) -> list[Span]:
    """Return the spans that the rules about time leave out. `checkers.machine_excuse` states that as an excuse."""
    return stalled_spans(facts) if facts.history.lab(MACHINE_STALL) and facts.excuses_stalls else []


def excused_ns(facts: Facts, begin: int, end: int) -> int:
    """Return how much of the time from `begin` to `end` the rules about time leave out."""
    return sum(until - since for since, until in clip_spans(excused_spans(facts), begin, end))


def did_load_ignore(facts: Facts, stall: RecordedStall) -> bool:
    """Tell whether sends were acknowledged in the middle of a stall of the disk, so that they do not wait for it."""
    if stall.kind is not StallKind.DISK:
        return False
    margin_ns = MIN_STALL_NS // 2
    acknowledged_at = facts.history.events.time[facts.history.sends.returned[facts.is_acknowledged_by_send]]
    return bool(((stall.begin + margin_ns < acknowledged_at) & (acknowledged_at < stall.end - margin_ns)).any())


def excused_silence_ns(facts: Facts, begin: int, end: int) -> int:
    """Return how much of a cluster's silence the machine is shown to have caused.

    That is the longest stall in it which held up the load. Stalls do not add up, since a cluster can serve between two.
    """
    stalls = recorded_stalls(facts) if facts.excuses_stalls else ()
    overlapping = (stall for stall in stalls if stall.begin < end and begin < stall.settled_at)
    spans = merge_spans((stall.begin, stall.settled_at) for stall in overlapping if not did_load_ignore(facts, stall))
    return max((until - since for since, until in clip_spans(spans, begin, end)), default=0)


def is_mostly_stalled(facts: Facts, begin: int, end: int) -> bool:
    """Tell whether the machine's recorded stalls cover more than half of the time from `begin` to `end`."""
    return 2 * excused_ns(facts, begin, end) > max(0, end - begin)


class CpuShortage(NamedTuple):
    """The shares of a span in which some process waited for a CPU, and in which the lab had used up its `quota`."""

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

    A node that a fault has limited raises the machine's pressure, so that is left out then.
    """
    events = facts.history.lab(MACHINE_CPU)
    first = max(0, bisect_right(events, begin, key=_TIME) - 1)
    enclosing = events[first : bisect_left(events, end, key=_TIME) + 1]
    if len(enclosing) < 2:
        return CpuShortage()
    elapsed_ns = max(1, enclosing[-1].time - enclosing[0].time)
    readings = [msgspec.convert(event.value, CpuReading) for event in enclosing]
    limited = [reading for reading in readings if reading.quota]
    throttled_ns = limited[-1].throttled_ns - limited[0].throttled_ns if limited else 0
    limits = (fault for fault in facts.windows if fault.has(Effect.LIMITS_RESOURCES))
    is_planned = any(fault.inject_begin < end and begin < fault.heal_end for fault in limits)
    pressure_ns = 0 if is_planned else readings[-1].pressure_ns - readings[0].pressure_ns
    quota = min((reading.quota for reading in readings if reading.quota), default=None)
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


@dataclass(frozen=True, slots=True)
class KilledNode:
    """A node that the kernel killed for lack of memory, with its own memory in its first and its last sample."""

    kill: MemoryKill
    time: int
    sampled_mb: tuple[int, int] | None
    has_outgrown_limit: bool  # it promises a steady size, and has grown by a third of the limit

    @property
    def sizes_text(self) -> str:
        """The limit and the node's own memory, as a clause."""
        if self.sampled_mb is None:
            return self.kill.limit_text
        first_mb, last_mb = self.sampled_mb
        growth = f" (at first {first_mb:,} MB)" if last_mb >= 2 * first_mb else ""
        return f"{self.kill.limit_text}, and the node itself used {last_mb:,} MB{growth}"


def killed_nodes(facts: Facts) -> list[KilledNode]:
    """Return the kills for lack of memory, except those of nodes that a fault was limiting."""
    killed = []
    for event in facts.history.lab(MEMORY_KILL):
        kill = msgspec.convert(event.value, MemoryKill)
        limits = (fault for fault in facts.windows if fault.has(Effect.LIMITS_RESOURCES) and kill.node in fault.targets)
        if any(fault.inject_begin <= event.time <= fault.heal_end for fault in limits):
            continue
        sampled_mb = _first_and_last_mb(facts, kill.node, event.time)
        has_grown = sampled_mb is not None and 3 * (sampled_mb[1] - sampled_mb[0]) >= kill.limit_mb
        is_steady = facts.history.meta.abilities.steady_without_faults
        killed.append(KilledNode(kill, event.time, sampled_mb, has_outgrown_limit=has_grown and is_steady))
    return killed


def _first_and_last_mb(facts: Facts, node: str, time: int) -> tuple[int, int] | None:
    """Return the first and the last sampled memory of the process that a node had at a time; None without samples."""
    processes, _ = all_samples(facts.history)
    for samples in sorted(processes, key=attrgetter("incarnation"), reverse=True):
        if samples.node == node and (sizes := samples.figures.get("private")) is not None:
            alive = sizes[(samples.time <= time) & (np.nan_to_num(sizes) > 0)]
            if len(alive):
                return int(alive[0]) >> 20, int(alive[-1]) >> 20
    return None


class BoundDoubts:
    """Tells whether the machine may be the reason why a time has exceeded its bound."""

    def __init__(self, facts: Facts, *, with_stalls: bool = True) -> None:
        self._facts = facts
        self._with_stalls = with_stalls
        self._killed = [killed for killed in killed_nodes(facts) if not killed.has_outgrown_limit]

    @cached_property
    def _stalls(self) -> list[Span]:
        return stalled_spans(self._facts) if self._with_stalls else []

    def text(self, begin: int, end: int, excess_s: float) -> str:
        """Return a clause about the trouble from `begin` to `end` that explains `excess_s` seconds; "" without any."""
        stalled_s = total_seconds(clip_spans(self._stalls, begin, end))
        if stalled_s and stalled_s >= excess_s:
            return f"this machine stalled for {stalled_s:.1f} s, which may be the reason"
        cpu = cpu_shortage(self._facts, begin, end)
        if cpu.is_throttled and stalled_s + cpu.throttled * (end - begin) / 1e9 >= excess_s:
            return f"the lab had used up its quota of {cpu.quota:g} CPUs, which may be the reason"
        if nodes := [killed.kill.node for killed in self._killed if killed.time < end]:
            return f"the kernel had killed {nodes[0]} for lack of memory, which may be the reason"
        return ""
