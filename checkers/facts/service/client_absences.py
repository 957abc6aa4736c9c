"""Marks the operations whose own client was killed, paused or cut off, and which so say nothing about the brokers.

Such a fault excuses nothing that other clients saw. A client is absent while it is killed, paused, or cut off as a
producer or consumer. Other partitions, `isolate-client` among them, ask how the service looks to the clients that they
cut off.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from checkers.facts.faults.fault_effects import SILENCES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import History, Int, Mask

EVENT: Final = "client-threads"

_PRODUCER_OR_CONSUMER: Final = re.compile(r"(isolate[-:])?(producer|consumer)s?(,.*)?")  # options may follow


def stops_clients(fault: RecordedFault) -> bool:
    """Tell whether a fault only kills or pauses processes, and so stops the clients on a host that it targets."""
    return fault.has_only(*SILENCES)


def hit_user_program(fault: RecordedFault) -> bool:
    """Tell whether a fault hit a user's own program, and not the host that it names as its target."""
    injection = fault.evidence.get("inject")
    return isinstance(injection, Mapping) and "programs" in injection


def hit_only_user_program(history: History, fault: RecordedFault) -> bool:
    """Tell whether a fault hit only a user's own program, while the lab's clients, which generate the load, ran on."""
    return hit_user_program(fault) and not history.meta.traits.from_programs


def absent_hosts(history: History, fault: RecordedFault) -> list[str]:
    """Return the client hosts that a fault kills, pauses, or cuts off as producers or consumers."""
    if hit_only_user_program(history, fault):  # the lab's clients on that host ran on
        return []
    if stops_clients(fault) or _isolates_clients(fault):
        return [host for host in fault.targets if host in history.meta.clients]
    return []


def _isolates_clients(fault: RecordedFault) -> bool:
    """Tell whether a fault is a network cut that the plan aimed at clients, with a target such as "consumers"."""
    return fault.has(Effect.CUTS_NETWORK) and bool(_PRODUCER_OR_CONSUMER.fullmatch(fault.asked))


def hits_only_clients(history: History, fault: RecordedFault) -> bool:
    """Tell whether a fault takes clients away and leaves the cluster alone."""
    if fault.has_only(Effect.CHANGES_CONSUMERS) or hit_only_user_program(history, fault):
        return True
    client_targets = absent_hosts(history, fault)
    return bool(client_targets) and len(client_targets) == len(fault.targets)


def without_client_faults(history: History, faults: Sequence[RecordedFault]) -> tuple[RecordedFault, ...]:
    """Return the `faults` without those that hit only clients."""
    return tuple(fault for fault in faults if not hits_only_clients(history, fault))


def runs_on(history: History, processes: Int, hosts: Sequence[str]) -> Mask:
    """Mark the processes that run on these hosts; none if the history does not say where they run."""
    threads = [thread for host in hosts for thread in _threads_on(history, host)]
    # As in Jepsen, thread t runs the processes t, t + threads, and so on. Negative processes are not clients.
    thread_of_process = processes % max(history.meta.threads, 1)
    return (processes >= 0) & np.isin(thread_of_process, threads)


def _threads_on(history: History, host: str) -> Iterator[int]:
    """Yield the numbers of the client threads that ran on a host, skipping malformed entries."""
    for event in history.lab(EVENT):
        threads = event.value.get(host) if isinstance(event.value, Mapping) else None
        if not isinstance(threads, list):
            continue
        for thread in threads:
            if isinstance(thread, int) and 0 <= thread < history.meta.threads:
                yield thread


def absences(history: History, faults: Sequence[RecordedFault], processes: Int) -> Iterator[tuple[RecordedFault, Mask]]:
    """Yield each fault that kills, pauses or cuts off clients, with a mask of the `processes` that it hits."""
    for fault in faults:
        if hosts := absent_hosts(history, fault):
            yield fault, runs_on(history, processes, hosts)


def disturbed(history: History, faults: Sequence[RecordedFault], processes: Int, begin: Int, end: Int) -> Mask:
    """Mark the operations during which a fault may have killed, paused or cut off their own client.

    `processes`, `begin` and `end` have one element for each operation.
    """
    is_disturbed = np.zeros(len(processes), dtype=bool)
    for fault, is_hit in absences(history, faults, processes):
        is_disturbed |= is_hit & (begin <= fault.heal_end) & (end > fault.inject_begin)
    return is_disturbed
