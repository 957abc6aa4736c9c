"""The sends that each fault has met: in the window before it, while it lasted, and in the connections that it held."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
from checkers.facts.outages import WAIT_NS
from checkers.facts.risk_windows import RiskWindow, Stopped
from checkers.history.columns import INFO, NEVER, Mask

RECENT_SENDS: Final = 50
"""The usual time of an acknowledgement is the median of so many before a window."""


class WindowSends(msgspec.Struct, frozen=True):
    """The sends that began inside the window before a fault, to the groups that its targets led."""

    stopped: Stopped
    length_s: float
    begun: int
    acknowledged: int  # inside the window, and so without a copy or without an fsync
    withheld: int  # not acknowledged, although the window lasted longer than that usually takes

    @property
    def has_tested(self) -> bool:
        """Whether the window shows if acknowledgements wait for what was stopped."""
        return bool(self.acknowledged or self.withheld)


class FaultSends(msgspec.Struct, frozen=True, kw_only=True):
    """The sends of the load that one fault has met."""

    acknowledged_before: int = 0
    begun: int = 0  # between the injection and the healing
    acknowledged: int = 0  # those of `begun` that were acknowledged before the healing
    window: WindowSends | None = None  # None without a proven window, and if its sends cannot be told from others
    held: int | None = None  # of a hold of producers' connections: the sends whose first request got no answer in time


def fault_sends(facts: Facts) -> dict[str, FaultSends]:
    """Return the sends that each fault has met, by its id."""
    if not facts.windows:
        return {}
    counter = _Counter(facts)
    return {fault.id: counter.of(fault) for fault in facts.windows}


def untested_windows(facts: Facts) -> dict[str, RiskWindow]:
    """Return the windows whose sends have shown nothing, by the id of their fault. If the targets led no group alone,
    any send may have met their window."""
    windows = [(fault, window) for fault in facts.windows if (window := _countable_window(facts, fault))]
    if not windows:
        return {}
    counter = _Counter(facts)
    return {fault.id: window for fault, window in windows if not counter.in_window(fault, window).has_tested}


def _countable_window(facts: Facts, fault: Window) -> RiskWindow | None:
    return fault.risk_window if _knows_beginnings(facts) and fault.injected.holds else None


def _knows_beginnings(facts: Facts) -> bool:
    """A user's program prints only the ends of its sends."""
    return not facts.history.meta.traits.from_programs


class _Counter:
    """Has the sends of the load in the order of their beginning, so that a fault looks only at those of its time."""

    def __init__(self, facts: Facts) -> None:
        sends = facts.history.sends
        time = facts.history.events.time
        rows = np.flatnonzero(sends.sentinel == 0)
        self._facts = facts
        self._rows = rows = rows[np.argsort(time[sends.invoked[rows]], kind="stable")]
        self._begin = time[sends.invoked[rows]]
        self._end = np.where(sends.returned[rows] >= 0, time[sends.returned[rows]], NEVER)
        self._acknowledged_at = np.where(facts.promised[rows], self._end, NEVER)
        self._sorted_acknowledgements = np.sort(self._acknowledged_at)

    def of(self, fault: Window) -> FaultSends:
        during = self._acknowledged_at[self._begun_in(fault.inject_end, fault.heal_begin)]
        window = _countable_window(self._facts, fault)
        return FaultSends(
            acknowledged_before=int(np.searchsorted(self._sorted_acknowledgements, fault.inject_end)),
            begun=len(during),
            acknowledged=int(np.count_nonzero(during <= fault.heal_begin)),
            window=self.in_window(fault, window) if window is not None and window.groups else None,
            held=self._held(fault) if _knows_beginnings(self._facts) and _holds_producers(fault) else None,
        )

    def _begun_in(self, begin: int, end: int) -> slice:
        return slice(*np.searchsorted(self._begin, [begin, end]).tolist())

    def in_window(self, fault: Window, window: RiskWindow) -> WindowSends:
        inside = self._begun_in(window.begin, window.end)
        is_acknowledged = self._acknowledged_at[inside] <= window.end
        counts = np.ones_like(is_acknowledged)
        if window.groups:
            counts &= self._may_go_to(window.groups, inside, is_acknowledged)
            counts &= ~(is_acknowledged & self._is_answered_by_others(fault, inside))
        had_time = self._begin[inside] + self._usual_ns(window.begin) < window.end
        return WindowSends(
            window.stopped,
            length_s=round((window.end - window.begin) / 1e9, 3),
            begun=int(np.count_nonzero(counts)),
            acknowledged=int(np.count_nonzero(counts & is_acknowledged)),
            withheld=0 if window.may_be_stuck else int(np.count_nonzero(counts & ~is_acknowledged & had_time)),
        )

    def _may_go_to(self, groups: tuple[str, ...], part: slice, is_acknowledged: Mask) -> Mask:
        """Mark the sends to these groups. If the library chooses the queue, a send that waits may be one of them,
        wherever a later attempt ends."""
        facts = self._facts
        rows = self._rows[part]
        queues = [queue for queue in range(len(facts.history.queues)) if facts.group_of(queue) in groups]
        sends = facts.history.sends
        is_free = (sends.requested_queue[rows] < 0) & ((facts.send_queue[rows] < 0) | (sends.attempts[rows] > 1))
        may_go: Mask = np.isin(facts.send_queue[rows], queues) | (is_free & ~is_acknowledged)
        return may_go

    def _is_answered_by_others(self, fault: Window, part: slice) -> Mask:
        """Mark the sends whose answer names a replica that is no target, such as a leader that has just taken over."""
        history = self._facts.history
        replicas = {node for group in history.meta.groups.values() for node in group.nodes}
        others = replicas.difference(fault.targets) if history.meta.abilities.acknowledgements_name_node else set()
        numbers = [number for number, address in enumerate(history.nodes) if history.meta.node_at(address) in others]
        return np.isin(history.sends.node[self._rows[part]], numbers)

    def _usual_ns(self, before: int) -> int:
        recent = np.flatnonzero(self._acknowledged_at[self._begun_in(0, before)] < before)[-RECENT_SENDS:]
        return int(np.median(self._end[recent] - self._begin[recent])) if len(recent) else 0

    def _held(self, fault: Window) -> int:
        """Count the sends that were given up during a hold, or waited so long that their library may have done that."""
        outcome = self._facts.history.sends.type[self._rows]
        waited_ns = np.minimum(self._end, fault.heal_begin) - np.maximum(self._begin, fault.inject_begin)
        is_given_up = (outcome == INFO) & (waited_ns > 0) & (self._end <= fault.heal_begin)
        return int(np.count_nonzero(is_given_up | (waited_ns >= WAIT_NS)))


def _holds_producers(fault: Window) -> bool:
    injection = fault.evidence.get("inject")
    return isinstance(injection, Mapping) and injection.get("holds_producers") is True
