"""Finds the fault that lost a message: by the leader change that replaced its log, or else by the time of the fault.

Where the loss has an explanation, that takes precedence (`checkers/explanation/losses/loss_faults.py`).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final
from weakref import WeakKeyDictionary

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import LOG, Term, acknowledgements, claims, timeline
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
    """Return for each lost send in `rows` the fault to blame, if any.

    A new leader may overwrite what the old one acknowledged, so the fault that ended the send's term is blamed. If that
    is unknown, a fault is chosen by the time of the acknowledgement.
    """
    if not len(rows):
        return []
    if facts not in _TERM_STARTS_CACHE:
        _TERM_STARTS_CACHE[facts] = _term_starts(facts)
    causes = []
    suspects_by_group: dict[str, _SuspectedFaults] = {}
    for row in rows.tolist():
        group = facts.group_of(int(facts.send_queue[row]))
        if group not in suspects_by_group:
            suspects_by_group[group] = _SuspectedFaults(facts, group, _TERM_STARTS_CACHE[facts].get(group, []))
        suspects = suspects_by_group[group]
        causes.append(suspects.cause_by_term(row) or suspects.cause_by_time(row))
    return causes


def nearest_fault(facts: Facts, row: int) -> str:
    """Return the id of the fault that the time of a lost send suggests, whatever ended its term; or `UNATTRIBUTED`."""
    return _SuspectedFaults(facts, facts.group_of(int(facts.send_queue[row])), ()).cause_by_time(row).fault


class _SuspectedFaults:
    """The faults that may have caused the losses of one group. Commands are left to the explanation of a loss."""

    def __init__(self, facts: Facts, group: str, term_starts: Sequence[_TermStart]) -> None:
        """Collect the faults that may have lost a broker group's messages.

        Faults that targeted its nodes (direct) are preferred. Without any, indirect ones count, such as a name
        server's.
        """
        self._facts = facts
        self._group = group
        self._term_starts = term_starts
        self._direct_faults = _direct_faults(facts, group)
        self._faults = self._direct_faults or _faults_affecting_group(facts, group)
        self._causes_by_term: dict[int, Cause | None] = {}

    def cause_by_term(self, row: int) -> Cause | None:
        """Return the fault that ended the term in which a send was acknowledged, or None if that is not known."""
        term = int(self._facts.send_term[row])
        if term not in self._causes_by_term:
            self._causes_by_term[term] = _cause_by_next_term(self._direct_faults, self._term_starts, term)
        return self._causes_by_term[term]

    def cause_by_time(self, row: int) -> Cause:
        """Blame the lost send `row` on the earliest fault that was active at its acknowledgement or began later. A
        fault counts as active until `GRACE_NS` after its healing. Users' programs meet faults in quick succession, and
        may report a key that no fault has cost, so neither a healed fault nor a promotion counts for their keys."""
        history = self._facts.history
        acknowledged_at = int(history.events.time[history.sends.returned[row]])
        candidates = [fault for fault in self._faults if fault.heal_end + GRACE_NS >= acknowledged_at]
        if history.meta.traits.from_programs:
            lasting = (fault for fault in candidates if fault.heal_end >= acknowledged_at)
            candidates = [fault for fault in lasting if not fault.has_only(Effect.PROMOTES)]
        if not candidates:
            return Cause(UNATTRIBUTED, self._group)
        first = min(candidates, key=lambda fault: fault.inject_begin)
        return Cause(first.id, self._group)


def _direct_faults(facts: Facts, group: str) -> list[RecordedFault]:
    """Return the faults that targeted a broker group or its nodes, without operators' commands. The promotion of a
    follower, or a mild fault, counts only if there is no other."""
    names = {group}
    if group in facts.history.meta.groups:
        names.update(facts.history.meta.groups[group].nodes)
    faults = [step for step in facts.faults if not step.is_command and step.touches(names)]
    strong = [fault for fault in faults if fault.size is not FaultSize.MILD]
    return [fault for fault in strong if not fault.has_only(Effect.PROMOTES)] or strong or faults


def _faults_affecting_group(facts: Facts, group: str) -> list[RecordedFault]:
    """Return the faults that may affect a broker group, directly or for example through a name server. Operators'
    commands are left out. For an unknown group, no fault can be ruled out."""
    meta = facts.history.meta
    faults = [fault for fault in facts.cluster_faults if not fault.is_command]
    return [fault for fault in faults if group not in meta.groups or group in groups_hit(meta, fault)]


@dataclass(frozen=True, slots=True)
class _TermStart:
    """The beginning of a term, which lies between the instants `earliest` and `latest`."""

    group: str
    term: int
    earliest: int
    latest: int


_TERM_STARTS_CACHE: Final[WeakKeyDictionary[Facts, dict[str, list[_TermStart]]]] = WeakKeyDictionary()


def _term_starts(facts: Facts) -> dict[str, list[_TermStart]]:
    """Return by broker group when each leader's term began, in the order of the terms. Terms whose leader wrote nothing
    are left out, since they cannot have overwritten a message."""
    # `claims` collects the evidence of who led (acknowledgements, statuses, logs); `timeline` groups it into terms.
    terms_by_group = timeline(evidence=claims(facts, acknowledgements(facts)))
    starts = {group: _starts_of_writing_terms(terms) for group, terms in terms_by_group.items()}
    for group, first_acks in _first_ack_of_each_term(facts).items():
        if group not in starts:  # no leader is known, so each term begins with its first acknowledgement
            starts[group] = [_TermStart(group, term, earliest=time, latest=time) for term, time in first_acks]
    return starts


def _starts_of_writing_terms(terms: Sequence[Term]) -> list[_TermStart]:
    """Return the beginnings of the terms whose leader wrote to a replica's log; of all terms if the logs list none.

    A leader that wrote nothing cannot have overwritten a message.
    """
    in_replica_logs = [term for term in terms if LOG in term.kinds]  # `kinds`: the sources of evidence for a term
    return [_term_start(term) for term in in_replica_logs or terms]


def _term_start(term: Term) -> _TermStart:
    """Return the interval in which a term began. Its lower end is -1 if that is not known."""
    certainly_led_at = [instant for instant in (term.first_served_at, term.first_led_at) if instant is not None]
    earliest = -1 if term.may_have_led_from is None else term.may_have_led_from
    return _TermStart(term.group, term.number, earliest=earliest, latest=min(certainly_led_at, default=earliest))


def _first_ack_of_each_term(facts: Facts) -> dict[str, list[tuple[int, int]]]:
    """Return by broker group the sorted pairs (leader's term, time of the first acknowledgement in that term)."""
    sends = facts.history.sends
    time = facts.history.events.time
    is_acknowledged = facts.is_acknowledged_by_send | facts.weak  # `weak`: a status such as FLUSH_SLAVE_TIMEOUT
    send_rows = np.flatnonzero(is_acknowledged & (facts.send_term >= 0) & (facts.send_queue >= 0))  # -1: unknown
    acknowledged_at = time[sends.returned[send_rows]]
    first_acks_by_group: dict[str, dict[int, int]] = {}
    # Queue and term are packed into one integer, so that np.unique finds the distinct pairs.
    packed_pair_by_send = facts.send_queue[send_rows] * (2**31) + facts.send_term[send_rows]
    for packed_pair in np.unique(packed_pair_by_send).tolist():
        queue, term = divmod(packed_pair, 2**31)
        first_in_queue = int(acknowledged_at[packed_pair_by_send == packed_pair].min())
        time_by_term = first_acks_by_group.setdefault(facts.group_of(queue), {})
        time_by_term[term] = min(first_in_queue, time_by_term.get(term, first_in_queue))  # over the group's queues
    return {group: sorted(times.items()) for group, times in first_acks_by_group.items()}


def _cause_by_next_term(faults: Sequence[RecordedFault], term_starts: Sequence[_TermStart], term: int) -> Cause | None:
    """Blame the messages lost from a leader's `term` on the fault under which the next term began; None if unknown.

    `term_starts` has one group's terms in order. Each began between its times `earliest` and `latest`.
    """
    if term < 0:  # the term of the lost messages is unknown
        return None
    successor = next((later for later in term_starts if later.term > term), None)
    if successor is None or successor.earliest < 0:  # no later term, or none with a known time
        return None
    fault = _last_fault_during_or_before(faults, begin=successor.earliest, end=successor.latest)
    return (
        None
        if fault is None
        else Cause(fault.id, successor.group, term=successor.term, at=(successor.earliest, successor.latest))
    )


def _last_fault_during_or_before(faults: Sequence[RecordedFault], begin: int, end: int) -> RecordedFault | None:
    """Return the last injected fault that overlaps a span, or else the last one before it."""
    begun = [fault for fault in faults if fault.inject_begin <= end]
    overlapping = [fault for fault in begun if fault.heal_end >= begin]
    return max(overlapping or begun, key=lambda fault: fault.inject_begin, default=None)


@dataclass(frozen=True, slots=True)
class Blame:
    """The ids of the faults that together cost a message, in the order of time. Without `is_proven`, the one fault is
    only the nearest in time, or `UNATTRIBUTED`."""

    faults: tuple[str, ...]
    is_proven: bool
