"""Finds out from a run's history which situations have occurred in it."""

from collections.abc import Iterable, Mapping

import numpy as np

from checkers.facts.drain import promises, split_queue
from checkers.facts.fault_windows import Window, phases, windows
from checkers.facts.observations import Status, observe
from checkers.facts.risk_windows import Stopped
from checkers.history.builder import load_history
from checkers.history.columns import FAIL, HANDLE, NEVER, OK, History, Mask
from lab.finished_runs.settings import stored_plan
from lab.generator.situations.catalogue import SITUATIONS
from lab.generator.situations.timeline import ProvenFault, Span, Takeover, Timeline
from lab.plans.duration import NS_PER_S
from lab.plans.plan import Load
from lab.recording.rundir import RunDir


def occurred_situations(folder: RunDir) -> tuple[str, ...]:
    """Return the ids of the situations that a finished run shows in at least one group, whether or not its plan or its
    claims call for them."""
    groups = timelines(load_history(folder.history, folder=folder.path), stored_plan(folder).load)
    return tuple(situation.id for situation in SITUATIONS if any(map(situation.has_occurred, groups)))


def timelines(history: History, load: Load) -> list[Timeline]:
    """Return for each replica group of a run its proven faults, changes of leader, sends and deliveries."""
    faults = [_proven_fault(window) for window in windows(history, phases(history)) if window.injected.holds]
    observed = observe(history)
    is_promised = promises(history)
    claims = history.meta.claims
    copy_s = claims.periodic_copy.period_s if claims.periodic_copy and not claims.fails_over else 0.0
    found = []
    for name, group in history.meta.groups.items():
        queues = [number for number, queue in enumerate(history.queues) if split_queue(queue)[1] == name]
        is_of_group = np.isin(history.sends.queue, [-1, *queues])  # -1: the send's queue is not known
        timeline = Timeline(
            replicas=frozenset(group.voters or group.nodes),
            faults=faults,
            takeovers=_takeovers(observed.of_group(name)),
            acknowledged=_sends(history, is_of_group & is_promised),
            unanswered=_sends(history, is_of_group & ~is_promised & (history.sends.type != FAIL)),
            held=_held_messages(history, queues) if load.handling_s else (),
            rejected=_rejected_messages(history, is_of_group & is_promised) if load.reconsume_share else (),
            clients=frozenset(history.meta.clients),
            message_bytes=load.message_bytes if load.sends_messages else 0,
            waiting_ns=_waiting_ns(load),
            periodic_copy_ns=int(copy_s * NS_PER_S),
        )
        found.append(timeline)
    return found


def _waiting_ns(load: Load) -> int:
    """Return how long a transactional or delayed message of this load may wait in the broker before readers get it."""
    if load.traits.in_transactions:
        return load.transaction_time.ns + NS_PER_S
    return load.declared.longest_delay_s * NS_PER_S


def _proven_fault(window: Window) -> ProvenFault:
    """Convert a fault of the history into one of a timeline. If replication or fsyncs were stopped just before it, it
    begins with that stop."""
    prior_stop = window.risk_window
    evidence = window.evidence.get("inject")
    trigger = evidence.get("moment") if isinstance(evidence, Mapping) else None
    return ProvenFault(
        effects=window.effects,
        targets=frozenset(window.targets),
        begin=prior_stop.begin if prior_stop else window.inject_begin,  # an election may fall into the window
        active=window.inject_end,
        end=window.heal_begin,
        cut=window.cut or frozenset(),
        held_fsyncs=Span(prior_stop.begin, prior_stop.end)
        if prior_stop and prior_stop.stopped is Stopped.FSYNC
        else None,
        awaited_election=isinstance(trigger, Mapping) and trigger.get("word") == "elected",
    )


def _takeovers(statuses: Iterable[Status]) -> list[Takeover]:
    """Return when nodes began to lead. A missed answer ends no leadership, and a system need not have terms."""
    takeovers = []
    last: dict[str, tuple[str, int | None, str | None]] = {}
    for status in statuses:
        if not status.answered:
            continue
        state = (status.role, status.term, status.incarnation)
        if status.role == "leader" and state != last.get(status.node):
            takeovers.append(Takeover(status.node, status.time))
        last[status.node] = state
    return takeovers


def _sends(history: History, is_wanted: Mask) -> list[Span]:
    """Return the start and end time of each completed send that the mask selects, apart from end markers."""
    sends = history.sends
    rows = is_wanted & (sends.sentinel == 0) & (sends.returned >= 0)
    times = history.events.time
    return list(map(Span, times[sends.invoked[rows]].tolist(), times[sends.returned[rows]].tolist()))


def _held_messages(history: History, queues: list[int]) -> list[Span]:
    """Return for each message and consumer group the time from its first delivery until it was first handled."""
    reads = history.reads
    delivered: dict[tuple[int, int], int] = {}
    handled: dict[tuple[int, int], int] = {}
    for row in np.flatnonzero((reads.group >= 0) & (reads.type == OK) & np.isin(reads.queue, queues)):
        times = handled if reads.kind[row] == HANDLE else delivered
        for value in history.entries.value[reads.start[row] : reads.stop[row]].tolist():
            times.setdefault((int(reads.group[row]), value), history.time_of(int(reads.returned[row])))
    return [Span(time, handled.get(message, int(NEVER))) for message, time in delivered.items()]


def _rejected_messages(history: History, is_wanted: Mask) -> list[Span]:
    """Return the time from each failed handling of one of these sends until the same group got the message again."""
    reads = history.reads
    wanted = set(history.sends.value[is_wanted].tolist())
    rows = np.flatnonzero((reads.group >= 0) & (reads.returned >= 0))
    rejected_at: dict[tuple[int, int], int] = {}
    waits = []
    for row in rows[np.argsort(reads.returned[rows])]:
        time = history.time_of(int(reads.returned[row]))
        for value in wanted.intersection(history.entries.value[reads.start[row] : reads.stop[row]].tolist()):
            message = (int(reads.group[row]), value)
            if message in rejected_at:
                waits.append(Span(rejected_at.pop(message), time))
            if reads.kind[row] == HANDLE and reads.type[row] == FAIL:
                rejected_at[message] = time
    waits += [Span(time, int(NEVER)) for time in rejected_at.values()]
    return sorted(waits, key=lambda wait: wait.begin)
