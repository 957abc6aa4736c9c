"""Finds the keys of a key-value workload, such as a register, that have lost acknowledged writes.

A key has lost changes if it was legal until a crash or until the lab read it back, and all later answers fit an earlier
state. If any node still shows the changes, the others' reads are merely stale.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from time import monotonic
from typing import Final

from checkers import api
from checkers.checks.order.calls.key_histories import KeyHistory, begin_ns, end_ns, struck_between
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import LOSES_DATA, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.calls import CALL, is_of_load
from checkers.linearizability.formats.kept_locks import disturbs_until

SEARCH_S: Final = 20.0
"""After this time no further loss is looked for. That changes no verdict."""
MAX_UNDONE_CHANGES: Final = 200
"""So many of a key's newest changes are undone one by one, apart from undoing all."""


@dataclass(frozen=True, slots=True)
class LostWrite:
    """The newest lost `change` of a key, the first `answer` after the loss, and the `faults` between the two."""

    history: KeyHistory
    change: api.Operation
    answer: api.Operation
    faults: tuple[RecordedFault, ...]


def lost_writes(facts: Facts, histories: Iterable[KeyHistory]) -> list[LostWrite]:
    """Return one loss for each key that has one. The first is the best example: the newest with a fault after it."""
    deadline = monotonic() + SEARCH_S
    lines_of_lab = {event.index + 1 for event in facts.history.lab(CALL) if not is_of_load(event)}
    losses: list[LostWrite] = []
    for history in sorted(histories, key=lambda history: len(history.operations)):
        if monotonic() < deadline and history.is_illegal:
            losses += islice(_possible_losses(facts, history, lines_of_lab, deadline), 1)
    return sorted(losses, key=lambda loss: (not loss.faults, -end_ns(loss.change)))


def faults_between(facts: Facts, begin: int, end: int) -> tuple[RecordedFault, ...]:
    """Return the proven faults of the cluster that acted at some time in a span."""
    proven = (fault for fault in facts.cluster_faults if fault.is_injection_proven)
    return tuple(fault for fault in proven if fault.inject_begin <= end and begin <= disturbs_until(fault))


def _possible_losses(facts: Facts, history: KeyHistory, lines_of_lab: set[int], deadline: float) -> Iterator[LostWrite]:
    """Yield the rollbacks that explain an illegal key."""
    answers = [operation for operation in history.operations if operation.outcome == "ok"]
    faults = faults_between(facts, begin_ns(answers[0]), end_ns(answers[-1]))
    moments = [
        struck_between(fault)
        for fault in faults
        if fault.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS, *LOSES_DATA)
    ]
    last_of_load = max((begin_ns(one) for one in answers if one.invoked_line not in lines_of_lab), default=0)
    idle_since = max(last_of_load, end_ns(history.changes[0]))
    if read_back := next((begin_ns(one) for one in answers if begin_ns(one) > idle_since), None):
        moments.append((read_back, read_back))
    for before_ns, after_ns in moments:
        changes = [change for change in history.changes if end_ns(change) < before_ns]
        answer = next((one for one in answers if begin_ns(one) >= after_ns), None)
        if not changes or answer is None or not history.is_legal_until(after_ns):
            continue
        for to_ns in (0, *map(begin_ns, reversed(changes[-MAX_UNDONE_CHANGES:]))):
            if monotonic() > deadline:
                return
            if history.fits_rollback(to_ns, before_ns, after_ns):
                yield LostWrite(
                    history, changes[-1], answer, faults_between(facts, begin_ns(changes[-1]), end_ns(answer))
                )
