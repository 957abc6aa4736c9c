"""Finds the fault that cost a message by the change of term that replaced the log which held the message, or else by
time. Where the loss has an explanation, that takes precedence (`checkers/explanation/loss_faults.py`)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_groups import groups_hit
from checkers.facts.fault_windows import Window
from checkers.facts.term_leaders import LOG, Term, acknowledgements, claims, timeline
from checkers.history.columns import Int

GRACE_NS: Final = 10_000_000_000
"""A message that is acknowledged up to this long after a fault has healed may still be lost because of that fault."""

UNATTRIBUTED: Final = "unattributed"


@dataclass(frozen=True, slots=True)
class Cause:
    """Why a message was lost: the fault, and the change of term that replaced the log which held the message. `at` has
    the instants between which the new term began. `term` and `at` are None if the terms show no such change."""

    fault: str
    group: str = ""
    term: int | None = None
    at: tuple[int, int] | None = None


def loss_causes(facts: Facts, rows: Int) -> list[Cause]:
    """Return for each lost send the cause of the loss, by the first rule that applies.

    1. The next term replaced the log of the send's term: the fault that overlaps this change of term, or the last one
       before it.
    2. The first fault that was still active when the send was acknowledged, or had healed just before. A fault that
       stayed within other groups does not count.
    3. No fault explains the loss.
    """
    if not len(rows):
        return []
    history = facts.history
    sends = history.sends
    time = history.events.time
    if facts not in _CHANGES:
        _CHANGES[facts] = _changes(facts)
    changes = _CHANGES[facts]
    faults = [window for window in facts.windows if not window.is_command]  # only an explanation blames a command
    result: list[Cause] = []
    group_windows: dict[str, list[Window]] = {}
    indirect_windows: dict[str, list[Window]] = {}
    cause_by_epoch: dict[tuple[str, int], Cause | None] = {}
    for row in rows.tolist():
        group = facts.group_of(int(facts.send_queue[row]))
        epoch = int(facts.send_term[row])
        if group not in group_windows:
            meta = history.meta.groups.get(group)
            touching = [window for window in faults if window.touches({*(meta.nodes if meta else ()), group})]
            group_windows[group] = [window for window in touching if not window.has_only(Effect.PROMOTES)] or touching
            indirect_windows[group] = [
                window for window in facts.cluster_windows if meta is None or group in groups_hit(history.meta, window)
            ]
        if (group, epoch) not in cause_by_epoch:
            cause_by_epoch[group, epoch] = _cause_by_next_term(group_windows[group], changes.get(group, []), epoch)
        chosen = cause_by_epoch[group, epoch]
        if chosen is None:
            acked = int(time[sends.returned[row]])
            candidates = [
                window
                for window in group_windows[group] or indirect_windows[group]
                if window.heal_end + GRACE_NS >= acked and not window.is_command
            ]
            first = min(candidates, key=lambda window: window.inject_begin, default=None)
            chosen = Cause(first.id if first is not None else UNATTRIBUTED, group)
        result.append(chosen)
    return result


@dataclass(frozen=True, slots=True)
class _Change:
    """The beginning of a term, which lies between the instants `low` and `high`."""

    group: str
    term: int
    low: int
    high: int


_CHANGES: Final[WeakKeyDictionary[Facts, dict[str, list[_Change]]]] = WeakKeyDictionary()


def _changes(facts: Facts) -> dict[str, list[_Change]]:
    """Return for each group the beginnings of its terms, in order.

    They follow from all evidence for who led which term. Where the replicas' logs have a table of terms, only the terms
    in it count, since a term without a record has replaced nothing. For groups without known leaders, the first
    acknowledgement of each term counts as its beginning.
    """
    changes: dict[str, list[_Change]] = {}
    for group, terms in timeline(claims(facts, acknowledgements(facts))).items():
        logged = {term.number for term in terms if LOG in term.kinds}
        changes[group] = [_change(term) for term in terms if not logged or term.number in logged]
    for group, starts in _first_acks(facts).items():
        changes.setdefault(group, [_Change(group, term, at, at) for term, at in starts])
    return changes


def _change(term: Term) -> _Change:
    ends = [instant for instant in (term.served, term.first) if instant is not None]
    low = -1 if term.begun is None else term.begun
    return _Change(term.group, term.number, low, min(ends, default=low))


def _first_acks(facts: Facts) -> dict[str, list[tuple[int, int]]]:
    """Return for each group its terms, each with the time of its first acknowledgement."""
    sends = facts.history.sends
    time = facts.history.events.time
    known = np.flatnonzero((facts.send_term >= 0) & (facts.promised | facts.weak) & (facts.send_queue >= 0))
    starts: dict[str, dict[int, int]] = {}
    pairs = facts.send_queue[known] * (2**31) + facts.send_term[known]
    for pair in np.unique(pairs).tolist():
        queue, epoch = divmod(pair, 2**31)
        first = int(time[sends.returned[known[pairs == pair]]].min())
        of_group = starts.setdefault(facts.group_of(queue), {})
        of_group[epoch] = min(first, of_group.get(epoch, first))
    return {group: sorted(epochs.items()) for group, epochs in starts.items()}


def _cause_by_next_term(windows: Sequence[Window], changes: Sequence[_Change], epoch: int) -> Cause | None:
    """Return the cause of losses in a term whose log the next term replaced: the fault during the change of term, or
    the last one before it. None if no term followed, or if its beginning is not known."""
    change = next((later for later in changes if later.term > epoch >= 0), None)
    if change is None or change.low < 0:
        return None
    overlapping = [window for window in windows if window.inject_begin <= change.high and window.heal_end >= change.low]
    before = overlapping or [window for window in windows if window.inject_begin <= change.high]
    chosen = max(before, key=lambda window: window.inject_begin, default=None)
    return None if chosen is None else Cause(chosen.id, change.group, change.term, (change.low, change.high))
