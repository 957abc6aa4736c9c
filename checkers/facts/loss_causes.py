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
    if facts not in _CHANGES:
        _CHANGES[facts] = _changes(facts)
    causes = []
    suspects_by_group: dict[str, _Suspects] = {}
    for row in rows.tolist():
        group = facts.group_of(int(facts.send_queue[row]))
        if group not in suspects_by_group:
            suspects_by_group[group] = _Suspects(facts, group, _CHANGES[facts].get(group, []))
        suspects = suspects_by_group[group]
        causes.append(suspects.cause_by_term(row) or suspects.cause_by_time(row))
    return causes


class _Suspects:
    """The faults that may have caused the losses of one group. Commands are left to the explanation of a loss."""

    def __init__(self, facts: Facts, group: str, changes: Sequence[_Change]) -> None:
        self._facts = facts
        self._group = group
        self._changes = changes
        self._direct_faults = _direct_faults(facts, group)
        self._faults = self._direct_faults or _indirect_faults(facts, group)
        self._causes_by_term: dict[int, Cause | None] = {}

    def cause_by_term(self, row: int) -> Cause | None:
        """Return the fault that ended the term in which a send was acknowledged, or None if that is not known."""
        term = int(self._facts.send_term[row])
        if term not in self._causes_by_term:
            self._causes_by_term[term] = _cause_by_next_term(self._direct_faults, self._changes, term)
        return self._causes_by_term[term]

    def cause_by_time(self, row: int) -> Cause:
        """Return the earliest fault that was not over, including `GRACE_NS`, when a send was acknowledged."""
        history = self._facts.history
        acknowledged = int(history.events.time[history.sends.returned[row]])
        candidates = [fault for fault in self._faults if fault.heal_end + GRACE_NS >= acknowledged]
        if not candidates:
            return Cause(UNATTRIBUTED, self._group)
        first = min(candidates, key=lambda fault: fault.inject_begin)
        return Cause(first.id, self._group)


def _direct_faults(facts: Facts, group: str) -> list[Window]:
    """Return the faults that acted on a group or its nodes. Promotions count only if there is no other fault."""
    names = {group}
    if group in facts.history.meta.groups:
        names.update(facts.history.meta.groups[group].nodes)
    faults = [window for window in facts.windows if not window.is_command and window.touches(names)]
    without_promotions = [fault for fault in faults if not fault.has_only(Effect.PROMOTES)]
    return without_promotions or faults


def _indirect_faults(facts: Facts, group: str) -> list[Window]:
    """Return the faults of the cluster that may affect a group even without acting on its nodes."""
    meta = facts.history.meta
    faults = [window for window in facts.cluster_windows if not window.is_command]
    if group not in meta.groups:
        return faults
    return [fault for fault in faults if group in groups_hit(meta, fault)]


@dataclass(frozen=True, slots=True)
class _Change:
    """The beginning of a term, which lies between the instants `earliest` and `latest`."""

    group: str
    term: int
    earliest: int
    latest: int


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
    """Return the interval in which a term began. Its lower end is -1 if that is not known."""
    certainly_led_at = [instant for instant in (term.served, term.first) if instant is not None]
    earliest = -1 if term.begun is None else term.begun
    return _Change(term.group, term.number, earliest, min(certainly_led_at, default=earliest))


def _first_acks(facts: Facts) -> dict[str, list[tuple[int, int]]]:
    """Return for each group its terms, each with the time of its first acknowledgement."""
    sends = facts.history.sends
    time = facts.history.events.time
    known = np.flatnonzero((facts.send_term >= 0) & (facts.promised | facts.weak) & (facts.send_queue >= 0))
    starts: dict[str, dict[int, int]] = {}
    # Queue and term are packed into one integer, so that np.unique finds the distinct pairs.
    pairs = facts.send_queue[known] * (2**31) + facts.send_term[known]
    for pair in np.unique(pairs).tolist():
        queue, term = divmod(pair, 2**31)
        first = int(time[sends.returned[known[pairs == pair]]].min())
        time_by_term = starts.setdefault(facts.group_of(queue), {})
        time_by_term[term] = min(first, time_by_term.get(term, first))
    return {group: sorted(terms.items()) for group, terms in starts.items()}


def _cause_by_next_term(windows: Sequence[Window], changes: Sequence[_Change], term: int) -> Cause | None:
    """Return the fault to blame for messages lost from a leader's `term`: the last one that was active when the next
    term began, or else the last before that. None without such a fault or a known beginning of a next term."""
    change = next((later for later in changes if later.term > term >= 0), None)
    if change is None or change.earliest < 0:
        return None
    begun = [window for window in windows if window.inject_begin <= change.latest]
    still_active = [window for window in begun if window.heal_end >= change.earliest]
    chosen = max(still_active or begun, key=lambda window: window.inject_begin, default=None)
    return None if chosen is None else Cause(chosen.id, change.group, change.term, (change.earliest, change.latest))
