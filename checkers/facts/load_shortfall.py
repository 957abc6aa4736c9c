"""Compares the load that the clients managed with the one that the plan asked for. At the limit of the machine,
measured times say little about the cluster."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.node_samples import all_samples
from checkers.history.calls import calls_of_load
from checkers.history.columns import INFO, INVOKE, OK, History, Int

MIN_SHARE: Final = 0.9
"""Share of the requested rate that counts as reached."""

MIN_CALM_S: Final = 3
"""Seconds of load before the first fault that a statement needs."""

SILENT_SHARE: Final = 0.02
"""So many sends that wait for their timeout can hold the clients back."""

QUICK_TIMEOUT_SHARE: Final = 0.1
FEW_ANSWERS: Final = 10
"""Answers are slow if there are at least FEW_ANSWERS, and their median is above QUICK_TIMEOUT_SHARE of the timeout."""

SECOND: Final = 1_000_000_000

PAUSED_MAX: Final = 1000
"""So many turns count for one pause of a client at most, which bounds the memory."""

BUSY: Final = 0.7
"""A Python process that runs or waits for a CPU for this share of the time delays its operations."""


class Bottleneck(Enum):
    """What kept the load from its rate, with the sentence that says so."""

    CLIENTS = "The lab's clients were the limit, since they lacked CPU time."
    SERVER_CPU = "The servers were the limit: they took most of this machine's CPU time."
    SERVER_LATENCY = "The servers were the limit: each producer waits for its answer, so more producers may help."
    CALL_LATENCY = "The servers were the limit: each client waits for its answer, so more clients may help."
    MACHINE = "The lab's clients waited for CPUs that other processes of this machine used."


@dataclass(frozen=True, slots=True)
class Shortfall:
    """Operations a second. `bottleneck` is None in a history without samples of the clients' processes."""

    asked: float
    managed: float
    bottleneck: Bottleneck | None
    unit: str = "sends"

    def __str__(self) -> str:
        return f"asked for {self.asked:,.0f} {self.unit}/s, managed {self.managed:,.0f}"

    @property
    def sentences(self) -> str:
        """What a verdict says about it."""
        cause = f" {self.bottleneck.value}" if self.bottleneck else ""
        return f"Overloaded: {self}.{cause} Latencies and recovery times include that overload."


def shortfall_text(facts: Facts, until: int | None = None) -> str:
    """Return a text such as "asked for 500 sends/s, managed 320"; empty if no such shortfall was measured."""
    return str(shortfall_of(facts, until) or "")


def shortfall_of(facts: Facts, until: int | None = None) -> Shortfall | None:
    """Return the requested and the managed rate of sends, if the clients managed clearly less before the first fault.

    Before the first fault nothing but the machine, or brokers at their limit, holds clients back. `until` is an instant
    from which on something else held them back. Idle time ends the measurement, too.
    """
    history = facts.history
    requested = history.meta.rate
    if requested is None or requested <= 0 or history.meta.traits.from_programs:
        return None
    start_times = _start_times(history)
    load_begin = facts.idle.first_load
    measured_until = _undisturbed_until(facts, last_operation=int(start_times.max(initial=0)))
    if until is not None:
        measured_until = min(measured_until, until)
    managed = _rate_in_whole_seconds(start_times, load_begin, measured_until)
    if managed is None or managed >= MIN_SHARE * requested or _were_clients_blocked_by_timeouts(facts, measured_until):
        return None
    has_calls = not history.meta.traits.sends_messages
    if has_calls and _are_calls_on_time(history, requested, measured_until):
        return None
    bottleneck = _bottleneck(facts, load_begin + SECOND, measured_until - SECOND)
    unit = "operations" if has_calls or history.meta.traits.senders_read else "sends"
    return Shortfall(requested, managed, bottleneck, unit)


def _rate_in_whole_seconds(times: Int, begin: int, end: int) -> float | None:
    """Return the operations a second, given their `times`, in the whole seconds from `begin` to `end`; None if those
    are too few for a measurement."""
    seconds = (end - begin) // SECOND
    if seconds < MIN_CALM_S:
        return None
    return float(np.count_nonzero((times >= begin) & (times < begin + seconds * SECOND)) / seconds)


def _undisturbed_until(facts: Facts, last_operation: int) -> int:
    """Return the time of the first fault, of the first pause of the load, or of its last operation: the earliest."""
    first_load = facts.idle.first_load
    fault_begins = [window.disturbs_from for window in facts.windows]
    pause_begins = [since for since, _ in facts.idle.spans if since > first_load]
    return min([last_operation, *fault_begins, *pause_begins])


def _are_calls_on_time(history: History, rate: float, until: int) -> bool:
    """Tell whether nearly all calls began before their client's next turn. If the rate is low nevertheless, the
    workload had nothing to do for some clients."""
    period_ns = (history.meta.threads or 1) * SECOND / rate
    delays = [call.time - call.intended for call in calls_of_load(history) if call.intended and call.time < until]
    return bool(delays) and sum(delay < period_ns for delay in delays) >= MIN_SHARE * len(delays)


def _start_times(history: History) -> Int:
    """Return when each operation of the schedule began: the sends, the rollbacks, and the reads of the senders."""
    if not history.meta.traits.sends_messages:
        return _call_start_times(history)
    events = history.events
    send_events = history.sends.invoked[history.sends.is_from_workload]
    if history.meta.traits.senders_read:
        thread_of_event = events.process % history.meta.threads if history.meta.threads else events.process
        is_of_sender = (events.process >= 0) & np.isin(thread_of_event, thread_of_event[send_events])
        return events.time[np.flatnonzero(is_of_sender & (events.type == INVOKE))]
    rollbacks = [event.index for event in history.lab("rollback") if event.type == "invoke"]
    return np.concatenate([events.time[send_events], events.time[rollbacks]])


def _call_start_times(history: History) -> Int:
    """Return when each call of a workload without messages began. Its time is repeated for each scheduled call that its
    client skipped on purpose (`paused`), so that these do not lower the measured rate."""
    calls = calls_of_load(history)
    repeats = np.array([1 + min(call.paused or 0, PAUSED_MAX) for call in calls], dtype=np.int64)
    times: Int = np.repeat(np.array([call.time for call in calls], dtype=np.int64), repeats)
    return times


def _bottleneck(facts: Facts, begin: int, end: int) -> Bottleneck | None:
    """Return what limited the load from `begin` to `end`, judging by the CPU time of the clients' processes and of the
    nodes; None if no client was sampled."""
    cpu = _cpu_use(facts.history, begin, end)
    if not cpu.client_demands:
        return None
    if max(cpu.client_demands) < BUSY:  # the clients mostly waited for answers
        return Bottleneck.SERVER_LATENCY if facts.history.meta.traits.sends_messages else Bottleneck.CALL_LATENCY
    if max(cpu.clients, cpu.servers) < BUSY:  # the clients wanted CPU time, and other programs got it
        return Bottleneck.MACHINE
    are_clients_saturated = cpu.clients >= BUSY * len(cpu.client_demands)
    return Bottleneck.CLIENTS if are_clients_saturated or cpu.clients >= cpu.servers else Bottleneck.SERVER_CPU


class _CpuUse(NamedTuple):
    """How many CPUs all clients and all servers used on average."""

    clients: float
    servers: float
    client_demands: list[float]  # for each client process, the share of the time in which it ran or waited for a CPU


def _cpu_use(history: History, begin: int, end: int) -> _CpuUse:
    """Add up the CPUs that the sampled client and server processes used from `begin` to `end`."""
    client_cpus = server_cpus = 0.0
    client_demands = []
    samples_by_process, _ = all_samples(history)
    for samples in samples_by_process:
        if len(samples.time) < 2 or samples.time[0] > end:
            continue
        cpus = samples.rate("cpu_s", begin, end) * SECOND
        if samples.node in history.meta.clients:
            client_cpus += cpus
            share_waiting_for_cpu = samples.rate("delayed_ns", begin, end)
            client_demands.append(cpus + share_waiting_for_cpu)
        else:
            server_cpus += cpus
    return _CpuUse(client_cpus, server_cpus, client_demands)


def _were_clients_blocked_by_timeouts(facts: Facts, until: int) -> bool:
    """Tell whether, before `until`, many sends got no answer while the answered ones were quick. That is no sign of
    overload, which would first make the answers slow."""
    history = facts.history
    sends = facts.history.sends
    begun = history.events.time[sends.invoked]
    answered = history.events.time[sends.returned]
    is_early = (begun < until) & (sends.returned >= 0)
    latencies = (answered - begun)[is_early & (sends.type == OK) & (answered < until)]
    is_quick = (
        len(latencies) < FEW_ANSWERS or np.median(latencies) < QUICK_TIMEOUT_SHARE * history.meta.operation_timeout_ns
    )
    unanswered_count = np.count_nonzero(is_early & (sends.type == INFO))
    return bool(is_quick and unanswered_count > SILENT_SHARE * np.count_nonzero(is_early))
