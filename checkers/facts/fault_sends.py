"""Counts for each fault the sends that it affected, to tell whether it has tested anything.

These are the sends while it lasted, those in connections that it held up, and those just before it, while the lab
blocked replication or fsync.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from checkers.facts.availability.outages import MIN_OUTAGE_NS
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.risk_windows import RiskWindow, Stopped
from checkers.history.columns import INFO, NEVER, History, Int, Mask

LATENCY_SAMPLE_SIZE: Final = 50
"""The usual latency is the median over this many of the latest acknowledged sends."""


class WindowSends(msgspec.Struct, frozen=True):
    """The sends that began inside the window before a fault, to the groups that its targets led."""

    stopped: Stopped
    length_s: float
    begun: int
    acknowledged: int  # inside the window, and so without a copy or without an fsync
    withheld: int  # not acknowledged, although the window lasted longer than that usually takes

    @property
    def has_tested(self) -> bool:
        """Whether blocking replication or fsync tested anything: a send was acknowledged anyway, or was kept
        waiting."""
        return bool(self.acknowledged or self.withheld)


class FaultSends(msgspec.Struct, frozen=True, kw_only=True):
    """The sends of the load that one fault has met."""

    acknowledged_before: int = 0
    begun: int = 0  # between the injection and the healing
    acknowledged: int = 0  # those of `begun` that were acknowledged before the healing
    window: WindowSends | None = None  # None without a proven window, and if its sends cannot be told from others
    held: int | None = None  # of a hold of producers' connections: the sends whose first request got no answer in time


def fault_sends(facts: Facts) -> dict[str, FaultSends]:
    """Return by fault id how many sends began, were acknowledged or were held up before and during each fault."""
    if not facts.faults:
        return {}
    counter = _SendCounter(facts)
    return {fault.id: counter.of(fault) for fault in facts.faults}


def untested_windows(facts: Facts) -> dict[str, RiskWindow]:
    """Return by fault id the risk windows that tested nothing: no send was acknowledged or kept waiting in them.

    A risk window is the time just before a fault in which the lab blocks replication or fsync, to see whether
    acknowledgements wait for it.
    """
    # `facts.faults` lists the run's faults.
    faults_with_window = [(fault, window) for fault in facts.faults if (window := _proven_risk_window(facts, fault))]
    if not faults_with_window:
        return {}
    counter = _SendCounter(facts)
    return {fault.id: window for fault, window in faults_with_window if not counter.in_window(fault, window).has_tested}


def _proven_risk_window(facts: Facts, fault: RecordedFault) -> RiskWindow | None:
    """Return the time just before a fault in which the lab blocked replication or fsync.

    Return None if there was none, if the fault is not proven, or if the history does not show when sends began.
    """
    return fault.risk_window if _are_send_times_recorded(facts) and fault.is_injection_proven else None


def _are_send_times_recorded(facts: Facts) -> bool:
    """Tell whether the history records when sends began. A user's program prints only their ends."""
    return not facts.history.meta.traits.from_programs


class _SendCounter:
    """Counts the sends that a fault has met. It sorts the sends by their beginning once, for all faults."""

    def __init__(self, facts: Facts) -> None:
        """Sort the sends of the load by their beginning. A time is NEVER if the answer or acknowledgement never
        came."""
        sends = facts.history.sends
        time = facts.history.events.time
        self._facts = facts
        self._send_rows = _workload_sends_in_order(facts.history)
        answer_events = sends.returned[self._send_rows]
        self._sent_at = time[sends.invoked[self._send_rows]]
        self._answered_at = np.where(answer_events >= 0, time[answer_events], NEVER)
        self._acknowledged_at = np.where(facts.is_acknowledged_by_send[self._send_rows], self._answered_at, NEVER)
        self._sorted_acknowledgements = np.sort(self._acknowledged_at)

    def of(self, fault: RecordedFault) -> FaultSends:
        """Count the sends that were acknowledged before a fault, and those begun and acknowledged during it.

        Two counts are None unless they apply: `window`, for the sends while the lab blocked replication or fsync just
        before the fault, and `held`, for the sends on connections that the fault stalled.
        """
        during_fault = self._begun_in(fault.inject_end, fault.heal_begin)  # a slice of the time-sorted sends
        can_count_stalled = _are_send_times_recorded(self._facts) and _stalls_producers(fault)
        return FaultSends(
            acknowledged_before=int(np.searchsorted(self._sorted_acknowledgements, fault.inject_end)),
            begun=len(self._send_rows[during_fault]),
            acknowledged=_count_true(self._acknowledged_at[during_fault] <= fault.heal_begin),
            window=self._count_in_risk_window(fault),
            held=self._count_stalled(fault) if can_count_stalled else None,
        )

    def _count_in_risk_window(self, fault: RecordedFault) -> WindowSends | None:
        """Count the sends in the time just before a fault in which the lab blocked replication or fsync (risk window).

        Return None if there was no such time, or if it is unknown which replica groups were blocked.
        """
        risk_window = _proven_risk_window(self._facts, fault)
        if risk_window is None or not risk_window.groups:
            return None
        return self.in_window(fault, risk_window)

    def _begun_in(self, begin: int, end: int) -> slice:
        """Return the slice of the sorted sends that began at `begin` or later, and before `end`."""
        return slice(*np.searchsorted(self._sent_at, [begin, end]).tolist())

    def in_window(self, fault: RecordedFault, window: RiskWindow) -> WindowSends:
        """Count the sends to a fault's targets that began in `window`, while the lab blocked replication or fsync.

        Also count those acknowledged within it, and those kept waiting beyond the usual latency (`withheld`).
        """
        send_slice = self._begun_in(window.begin, window.end)
        is_acknowledged = self._acknowledged_at[send_slice] <= window.end
        is_to_targets = self._may_go_to_targets(fault, window.groups, send_slice, is_acknowledged)
        return WindowSends(
            stopped=window.stopped,  # what was blocked
            length_s=round((window.end - window.begin) / 1e9, 3),
            begun=_count_true(is_to_targets),
            acknowledged=_count_true(is_to_targets & is_acknowledged),
            withheld=self._count_overdue(window, send_slice, is_waiting=is_to_targets & ~is_acknowledged),
        )

    def _may_go_to_targets(
        self, fault: RecordedFault, groups: tuple[str, ...], part: slice, is_acknowledged: Mask
    ) -> Mask:
        """Mark the sends in the slice `part` that may have gone to the nodes that a fault hit.

        `groups` are the replica groups that those nodes led. If it is empty, they are unknown and every send counts. An
        acknowledgement from another replica rules a send out.
        """
        if not groups:
            return np.ones_like(is_acknowledged)
        went_elsewhere = is_acknowledged & self._answered_by_untargeted_replica(fault, part)
        return self._may_go_to_groups(groups, part, is_acknowledged) & ~went_elsewhere

    def _count_overdue(self, window: RiskWindow, part: slice, is_waiting: Mask) -> int:
        """Count the sends whose acknowledgements became overdue while the lab blocked replication or fsync (`window`).

        `part` slices the time-sorted sends, and `is_waiting` marks the unacknowledged ones within that slice.
        """
        if window.may_be_stuck:  # they may have waited for the fsync of an older message, which proves nothing
            return 0
        expected_at = self._sent_at[part] + self._median_latency_ns(before=window.begin)
        return _count_true(is_waiting & (expected_at < window.end))

    def _may_go_to_groups(self, groups: tuple[str, ...], part: slice, is_acknowledged: Mask) -> Mask:
        """Mark the sends that may have gone to one of these replica groups. `part` slices the time-sorted sends.

        An unacknowledged send may have gone anywhere if the client library chose its queue, and either retried it or
        did not report that queue.
        """
        facts = self._facts
        rows = self._send_rows[part]
        queues = [queue for queue in range(len(facts.history.queues)) if facts.group_of(queue) in groups]
        sends = facts.history.sends
        is_chosen_by_library = sends.requested_queue[rows] < 0
        is_first_queue_unknown = (facts.send_queue[rows] < 0) | (sends.attempts[rows] > 1)
        may_go_anywhere = is_chosen_by_library & is_first_queue_unknown & ~is_acknowledged
        may_go: Mask = np.isin(facts.send_queue[rows], queues) | may_go_anywhere
        return may_go

    def _answered_by_untargeted_replica(self, fault: RecordedFault, part: slice) -> Mask:
        """Mark the sends answered by a replica that the fault did not hit, such as a new leader.

        `part` slices the time-sorted sends. None is marked if the system's acknowledgements do not say which node sent
        them.
        """
        history = self._facts.history
        send_rows = self._send_rows[part]
        if not history.meta.abilities.acknowledgements_name_node:
            return np.zeros(len(send_rows), dtype=bool)
        return np.isin(history.sends.node[send_rows], _untargeted_replicas(history, fault))

    def _median_latency_ns(self, before: int) -> int:
        """Return the median latency of the last sends that were acknowledged before an instant; 0 without any."""
        earlier = self._begun_in(0, before)  # a prefix of all sends, so its indices fit the whole arrays
        acknowledged = np.flatnonzero(self._acknowledged_at[earlier] < before)
        recent = acknowledged[-LATENCY_SAMPLE_SIZE:]
        latencies = self._answered_at[recent] - self._sent_at[recent]
        return int(np.median(latencies)) if len(latencies) else 0

    def _count_stalled(self, fault: RecordedFault) -> int:
        """Count the sends that a fault held up by stalling the producers' connections: they ended with an unknown
        outcome during it, or waited so long that their library may have given up the first attempt."""
        outcome = self._facts.history.sends.type[self._send_rows]
        in_fault_ns = np.minimum(self._answered_at, fault.heal_begin) - np.maximum(self._sent_at, fault.inject_begin)
        ended_unknown_in_fault = (outcome == INFO) & (in_fault_ns > 0) & (self._answered_at <= fault.heal_begin)
        return _count_true(ended_unknown_in_fault | (in_fault_ns >= MIN_OUTAGE_NS))


def _workload_sends_in_order(history: History) -> Int:
    """Return the rows of the workload's sends, sorted by their beginning."""
    rows = np.flatnonzero(history.sends.is_from_workload)
    sent_at = history.events.time[history.sends.invoked[rows]]
    return rows[np.argsort(sent_at, kind="stable")]


def _untargeted_replicas(history: History, fault: RecordedFault) -> list[int]:
    """Return the replicas that a fault does not target, as indices into the address list `history.nodes`."""
    replicas = {node for group in history.meta.groups.values() for node in group.nodes}
    untargeted = replicas.difference(fault.targets)
    return [index for index, address in enumerate(history.nodes) if history.meta.node_at(address) in untargeted]


def _count_true(mask: Mask) -> int:
    return int(np.count_nonzero(mask))


def _stalls_producers(fault: RecordedFault) -> bool:
    """Tell whether the record of a fault's injection says that it stalled the connections of producers."""
    injection = fault.evidence.get("inject")
    return isinstance(injection, Mapping) and injection.get("holds_producers") is True
