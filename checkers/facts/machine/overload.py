"""Detects that the clients sent less than the planned rate, and why: then measured times say little about the cluster.

It also decides whether an overload or other trouble of the test machine may explain an exceeded limit.
"""

from dataclasses import dataclass
from enum import Enum
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.machine.cpu_waits import cpu_shortage
from checkers.facts.machine.memory_kills import killed_nodes
from checkers.facts.machine.stalls import recorded_stalls, stalled_spans
from checkers.facts.service.client_waits import ClientWaits
from checkers.facts.service.node_samples import all_samples
from checkers.facts.service.serving_conditions import Span
from checkers.facts.spans import clip_spans, total_seconds
from checkers.history.calls import calls_of_load
from checkers.history.columns import INFO, INVOKE, OK, History, Int, Mask

MIN_ACHIEVED_SHARE: Final = 0.9
"""Share of the requested rate that counts as reached."""

MIN_MEASUREMENT_S: Final = 3
"""Seconds of load before the first fault that are needed to measure the rate."""

MAX_TIMED_OUT_SHARE: Final = 0.02
"""If a larger share of the sends times out, waiting for them can hold the clients back."""

SLOW_SHARE_OF_TIMEOUT: Final = 0.1
MIN_LATENCY_SAMPLES: Final = 10
"""Answers are slow if there are at least this many, and their median reaches SLOW_SHARE_OF_TIMEOUT of the timeout."""

SECOND: Final = 1_000_000_000

MAX_SKIPPED_CALLS: Final = 1000
"""The most skipped calls that are counted for one pause of a client. This bounds the memory."""

MIN_WAITING_SHARE: Final = 0.7
"""Clients that wait for answers for this share of the time are held back by them."""

SATURATED_CPU_SHARE: Final = 0.7
"""A Python process that runs or waits for a CPU for this share of the time delays its operations."""


class Bottleneck(Enum):
    """What kept the load from its rate, with the sentence that says so."""

    CLIENTS = "The lab's clients were the limit, since they lacked CPU time."
    SERVER_CPU = "The servers were the limit: they took most of this machine's CPU time."
    SERVER_LATENCY = "The servers were the limit: each producer waits for its answer, so more producers may help."
    CALL_LATENCY = "The servers were the limit: each client waits for its answer, so more clients may help."
    QUOTA = "The CPU quota of the lab's container (cgroup) was the limit."
    MACHINE = "The lab's clients waited for CPUs that other processes of this machine used."


@dataclass(frozen=True, slots=True)
class Shortfall:
    """Operations a second. `bottleneck` is None unless one was measured."""

    asked: float
    managed: float
    bottleneck: Bottleneck | None
    unit: str = "sends"

    def __str__(self) -> str:
        return f"asked for {self.asked:,.0f} {self.unit}/s, managed {self.managed:,.0f}"

    @property
    def lacks_clients(self) -> bool:
        """Whether the clients only waited for answers, which is no trouble of the machine."""
        return self.bottleneck in (Bottleneck.SERVER_LATENCY, Bottleneck.CALL_LATENCY)

    @property
    def sentences(self) -> str:
        """The overload warning in a verdict: the requested and the achieved rate, and the bottleneck if it is known."""
        cause = f" {self.bottleneck.value}" if self.bottleneck else ""
        if self.lacks_clients:
            return f"The plan {self}.{cause}"
        return f"Overloaded: {self}.{cause} Latencies and downtimes include that overload."


def skipped_operations(history: History) -> int:
    """Return how many scheduled operations the lab has recorded as dropped, because their clients were far behind."""
    return sum(event.value for event in history.lab("skipped-load") if isinstance(event.value, int))


def shortfall_text(facts: Facts, until: int | None = None) -> str:
    """Return a text such as "asked for 500 sends/s, managed 320"; empty if no such shortfall was measured."""
    return str(shortfall_of(facts, until) or "")


def shortfall_of(facts: Facts, until: int | None = None) -> Shortfall | None:
    """Return the requested and the achieved (`managed`) rate, if overload kept the clients well below the request.

    The measurement ends at the first fault, the first pause of the load, or the time `until`. None means that it showed
    no overload.
    """
    meta = facts.history.meta
    if meta.rate is None or meta.rate <= 0 or meta.traits.from_programs:  # a user's programs set their own pace
        return None
    managed, measured_until = _achieved_rate_and_end(facts, until)
    if (
        managed is None
        or managed >= MIN_ACHIEVED_SHARE * meta.rate
        or _has_other_cause_than_overload(facts, meta.rate, measured_until)
    ):
        return None
    # CPU samples reach beyond the span that they cover, so a second is left out at both ends.
    bottleneck = _find_bottleneck(facts, begin=facts.idle.first_load + SECOND, end=measured_until - SECOND)
    return Shortfall(meta.rate, managed, bottleneck, unit=_rate_unit(facts.history))


def _rate_unit(history: History) -> str:
    """Return what the plan's rate counts: "sends" if the scheduled clients only send messages, else "operations"."""
    traits = history.meta.traits
    return "sends" if traits.sends_messages and not traits.senders_read else "operations"


def _achieved_rate_and_end(facts: Facts, until: int | None) -> tuple[float | None, int]:
    """Return (operations per second, end of the measurement).

    The measurement runs from the start of the load to the first fault or pause, or to `until` if that is earlier. The
    rate is None if this span is too short.
    """
    start_times = _start_times(facts.history)
    end = _first_fault_or_pause_at(facts, last_operation=int(start_times.max(initial=0)))
    if until is not None:
        end = min(end, until)
    return _rate_in_whole_seconds(start_times, begin=facts.idle.first_load, end=end), end


def _has_other_cause_than_overload(facts: Facts, requested_rate: float, until: int) -> bool:
    """Tell whether a low rate has another reason than overload: clients waited for timeouts, or had nothing to do."""
    if _were_clients_blocked_by_timeouts(facts, until):
        return True
    # A workload without messages, such as calls to a register, may leave some clients without work. Overload would make
    # its calls start late.
    return not facts.history.meta.traits.sends_messages and _are_calls_on_time(facts.history, requested_rate, until)


def _rate_in_whole_seconds(times: Int, begin: int, end: int) -> float | None:
    """Return the operations a second, given their `times`, in the whole seconds from `begin` to `end`; None if those
    are too few for a measurement."""
    seconds = (end - begin) // SECOND
    if seconds < MIN_MEASUREMENT_S:
        return None
    is_inside = (times >= begin) & (times < begin + seconds * SECOND)
    return float(np.count_nonzero(is_inside) / seconds)


def _first_fault_or_pause_at(facts: Facts, last_operation: int) -> int:
    """Return the time of the first fault, pause of the load or trouble of the machine; else of the last operation."""
    first_load = facts.idle.first_load
    fault_begins = [fault.disturbs_from for fault in facts.faults]
    pause_begins = [since for since, _ in facts.idle.spans if since > first_load]
    stall_begins = [stall.begin for stall in recorded_stalls(facts) if stall.end > first_load]
    kills = [killed.time for killed in killed_nodes(facts)]
    return min([last_operation, *fault_begins, *pause_begins, *stall_begins, *kills])


def _are_calls_on_time(history: History, rate: float, until: int) -> bool:
    """Tell whether nearly all scheduled calls before `until` began before their client's next call was due."""
    interval_ns = (history.meta.threads or 1) * SECOND / rate  # between two calls of one client
    delays = _start_delays_ns(history, until)
    on_time_count = sum(delay < interval_ns for delay in delays)
    return bool(delays) and on_time_count >= MIN_ACHIEVED_SHARE * len(delays)


def _start_delays_ns(history: History, until: int) -> list[int]:
    """Return how late each call before `until` began. Calls without a scheduled time (`intended`) are left out."""
    return [call.time - call.intended for call in calls_of_load(history) if call.intended and call.time < until]


def _start_times(history: History) -> Int:
    """Return the start times of the client operations that count towards the requested rate."""
    if not history.meta.traits.sends_messages:  # clients call operations such as read and write instead
        return _call_start_times(history)
    send_events = history.sends.invoked[history.sends.is_from_workload]
    if history.meta.traits.senders_read:  # the same threads send and read, and both count
        return _start_times_of_senders(history, send_events)
    # A send whose transaction is aborted on purpose is recorded as "rollback", and is not in `history.sends`.
    rollbacks = [event.index for event in history.lab("rollback") if event.type == "invoke"]
    return np.concatenate([history.events.time[send_events], history.events.time[rollbacks]])


def _start_times_of_senders(history: History, send_events: Int) -> Int:
    """Return when the client threads that made these sends began any of their operations."""
    events = history.events
    # As in Jepsen, a thread's process number grows by the number of threads after each crash.
    thread_by_event = events.process % history.meta.threads if history.meta.threads else events.process
    sending_threads = thread_by_event[send_events]
    is_client_invocation = (events.process >= 0) & (events.type == INVOKE)
    return events.time[np.flatnonzero(is_client_invocation & np.isin(thread_by_event, sending_threads))]


def _call_start_times(history: History) -> Int:
    """Return the start times of the client calls, from which the rate is measured.

    `call.paused` counts the scheduled calls that the client skipped on purpose. They must not lower the rate, so a call
    with paused=2 is listed three times. `MAX_SKIPPED_CALLS` bounds the memory.
    """
    calls = calls_of_load(history)
    repeats = np.array([1 + min(call.paused or 0, MAX_SKIPPED_CALLS) for call in calls], dtype=np.int64)
    times: Int = np.repeat(np.array([call.time for call in calls], dtype=np.int64), repeats)
    return times


def _find_bottleneck(facts: Facts, begin: int, end: int) -> Bottleneck | None:
    """Return what limited the load from `begin` to `end`, judging by the CPU time of the clients' processes and of the
    nodes; None if no limit was measured."""
    shortage = cpu_shortage(facts, begin, end)
    if shortage.is_throttled:
        return Bottleneck.QUOTA
    cpu = _cpu_use(facts.history, begin, end)
    if not cpu.cpus_wanted_by_client:
        return None
    if max(cpu.cpus_wanted_by_client) >= SATURATED_CPU_SHARE:
        return _main_cpu_user(cpu)
    if shortage.is_busy or ClientWaits(facts).busy_share((begin, end)) < MIN_WAITING_SHARE:
        return None
    return Bottleneck.SERVER_LATENCY if facts.history.meta.traits.sends_messages else Bottleneck.CALL_LATENCY


def _main_cpu_user(cpu: _CpuUse) -> Bottleneck:
    """Return who is to blame for a CPU shortage: the clients, the servers, or other programs on the machine."""
    # Both sides used little, so other programs took the CPUs.
    if max(cpu.client_cpus, cpu.server_cpus) < SATURATED_CPU_SHARE:
        return Bottleneck.MACHINE
    client_count = len(cpu.cpus_wanted_by_client)
    are_clients_at_limit = cpu.client_cpus >= SATURATED_CPU_SHARE * client_count
    return Bottleneck.CLIENTS if are_clients_at_limit or cpu.client_cpus >= cpu.server_cpus else Bottleneck.SERVER_CPU


class _CpuUse(NamedTuple):
    """How many CPUs all clients and all servers used on average."""

    client_cpus: float
    server_cpus: float
    cpus_wanted_by_client: list[float]  # the share of the time in which each process ran or waited for a CPU


def _cpu_use(history: History, begin: int, end: int) -> _CpuUse:
    """Return the CPUs that all clients and all servers used from `begin` to `end`, and the CPUs that each client
    wanted: its running time plus its time waiting for a CPU."""
    client_cpus = server_cpus = 0.0
    cpus_wanted_by_client = []
    samples_by_process, _ = all_samples(history)
    for samples in samples_by_process:
        if len(samples.time) < 2 or samples.time[0] > end:  # no rate is known for this span
            continue
        cpus_used = samples.rate("cpu_s", begin, end) * SECOND  # `rate` gives CPU seconds per nanosecond
        if samples.node in history.meta.clients:
            client_cpus += cpus_used
            cpus_waited_for = samples.rate("delayed_ns", begin, end)  # nanoseconds per nanosecond: no scaling
            cpus_wanted_by_client.append(cpus_used + cpus_waited_for)
        else:
            server_cpus += cpus_used
    return _CpuUse(client_cpus, server_cpus, cpus_wanted_by_client)


def _were_clients_blocked_by_timeouts(facts: Facts, until: int) -> bool:
    """Tell whether, before `until`, many sends got no answer while the answered ones were quick. That is no sign of
    overload, which would first make the answers slow."""
    sends = facts.history.sends
    has_ended = sends.returned >= 0  # by an answer or by a timeout
    is_counted = has_ended & (facts.history.events.time[sends.invoked] < until)
    timeout_count = np.count_nonzero(is_counted & (sends.type == INFO))  # INFO: the outcome is unknown
    has_many_timeouts = bool(timeout_count > MAX_TIMED_OUT_SHARE * np.count_nonzero(is_counted))
    return has_many_timeouts and not _were_answers_slow(facts.history, is_counted, until)


def _were_answers_slow(history: History, is_counted: Mask, until: int) -> bool:
    """Tell whether the counted sends that succeeded before `until` typically took a notable share of the timeout."""
    sent_at = history.events.time[history.sends.invoked]
    answered_at = history.events.time[history.sends.returned]
    latencies = (answered_at - sent_at)[is_counted & (history.sends.type == OK) & (answered_at < until)]
    if len(latencies) < MIN_LATENCY_SAMPLES:
        return False  # too few to tell
    return bool(np.median(latencies) >= SLOW_SHARE_OF_TIMEOUT * history.meta.operation_timeout_ns)


# --- Compares an exceeded bound with all kinds of the machine's trouble.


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
        throttled_s = cpu.throttled * (end - begin) / 1e9
        if throttled_s and stalled_s + throttled_s >= excess_s:
            trouble = f"the lab had used up its quota of {cpu.quota:g} CPUs for {throttled_s:.1f} s"
            return f"{trouble}, which may be the reason"
        return self.kill_text(end)

    def kill_text(self, end: int) -> str:
        """Return a clause about a node that the machine has killed before `end`; "" without any."""
        if nodes := [killed.kill.node for killed in self._killed if killed.time < end]:
            return f"the kernel had killed {nodes[0]} for lack of memory, which may be the reason"
        return ""
