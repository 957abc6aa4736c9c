"""Decides whether a lock that was never released, and yet granted again, had expired or was lost by the server.

To find lost locks, the lab takes some *kept locks* and never releases them. But the workload's own clients hold a lock
briefly, so it may have a lease, or end with its connection. A second grant is therefore allowed if the workload's lease
had ended, no fault can have erased the lock, or a lock that was no older has expired without a fault. For the last, the
lab takes a *control lock* after the final reads.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import phases, recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.client_absences import without_client_faults
from checkers.history.calls import CALL, KEEP, is_rejection, kept_key_in
from checkers.history.columns import NEVER, History
from checkers.history.rare_operations import Operation, operations_of
from checkers.linearizability.refusals import is_refusal
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind
from checkers.text.formatting import many

EXPIRY_DELAY_NS: Final = 1_000_000_000
"""A server may free a lock so long before or after the end of its lease."""
FINAL_RESTART: Final = "final-restart"
"""The name of the restart between two rounds of final reads, which has no id as a fault."""


@dataclass(frozen=True, slots=True)
class ExpiredLock:
    """A kept lock that was granted again by the call with the event `index`, and may have expired before.

    `confounders` has the ids of the faults that may as well have erased it. It `is_outlasted` if the workload does not
    say that locks expire, and another one has lasted longer without a fault.
    """

    key: str | None
    index: int
    confounders: tuple[str, ...]
    is_outlasted: bool = False


@dataclass(frozen=True, slots=True)
class _KeptLock:
    """The call that took a lock, the requests that were refused because of it, and the next one that was granted."""

    taken: Operation
    refused: list[Operation]
    granted: Operation | None


def expired_locks(history: History) -> list[ExpiredLock]:
    """Return the kept locks that may have expired. `expiry_exemptions` accounts for their second grants, in place of
    the model."""
    model = history.meta.traits.model
    if model is None or model.name != "mutex" or model.locks_expire is False:
        return []
    faults = recorded_faults(history, phases(history))
    locks = list(_kept_locks(history))
    held_ns, first_expiry_ns = _calm_ages_ns(locks, faults)
    if model.lease_s is not None:
        lifetime_ns = earliest_expiry_ns(round(model.lease_s * 1e9))
    else:
        lifetime_ns = 0 if model.locks_expire else min(held_ns, first_expiry_ns) - EXPIRY_DELAY_NS
    of_cluster = without_client_faults(history, faults)
    freed = [
        (lock.granted.invoked, _end(lock.granted) - lock.taken.invoked.time, _erasing_faults(history, of_cluster, lock))
        for lock in locks
        if lock.granted is not None
    ]
    shortest_lease_ns = held_ns - EXPIRY_DELAY_NS
    expiry_ages = (age_ns for _, age_ns, confounders in freed if not confounders and age_ns > shortest_lease_ns)
    longest_lease_ns = int(min(expiry_ages, default=NEVER))
    is_expiry_declared = bool(model.locks_expire or model.lease_s)
    return [
        ExpiredLock(
            grant.key,
            grant.index,
            confounders=() if model.lease_s or age_ns >= earliest_expiry_ns(longest_lease_ns) else confounders,
            is_outlasted=not is_expiry_declared and age_ns <= shortest_lease_ns,
        )
        for grant, age_ns, confounders in freed
        if age_ns > lifetime_ns
    ]


def earliest_expiry_ns(lease_ns: int) -> int:
    """Return the least age at which a server may free a lock that has this lease."""
    return lease_ns - min(EXPIRY_DELAY_NS, lease_ns // 2)


def expiry_exemptions(history: History) -> Iterator[Exemption]:
    """Yield one exemption for the kept locks that have expired, and one for those that a fault may have erased."""
    expired = expired_locks(history)
    for locks in ([lock for lock in expired if not lock.confounders], [lock for lock in expired if lock.confounders]):
        if locks:
            is_plausible = not any(lock.is_outlasted for lock in locks)
            yield Exemption(
                kind=ExemptionKind.LEASE,
                source="the end of a lease",
                harm=f"the second grant of {many(len(locks), 'lock')} that nobody had released",
                evidence=tuple(lock.index for lock in locks[:LISTED]) if is_plausible else (),
                confounders=tuple(dict.fromkeys(confounder for lock in locks for confounder in lock.confounders)),
            )


def _erasing_faults(history: History, faults: Sequence[RecordedFault], lock: _KeptLock) -> tuple[str, ...]:
    """Return the ids of the faults that may have erased a lock between its last sighting and its second grant."""
    if lock.granted and lock.granted.invoked.round and lock.granted.invoked.round == lock.taken.invoked.round:
        return ()  # the cluster had recovered from all faults before that round of final reads
    held_ns = (lock.refused or [lock.taken])[-1].invoked.time
    granted_ns = _end(lock.granted or lock.taken)
    is_replicated = history.meta.claims.replicas > 1
    confounders = []
    for fault in faults:
        keeps_memory = fault.has_only(Effect.FREEZES_PROCESS, Effect.CUTS_NETWORK, Effect.DEGRADES_NETWORK)
        # A deposed leader may go on granting locks for a while after the healing.
        until_ns = disturbs_until(fault) + (history.meta.recovery_ns if keeps_memory else 0)
        if (is_replicated or not keeps_memory) and fault.inject_begin <= granted_ns and held_ns <= until_ns:
            confounders.append(fault.id)
    if lock.granted and (lock.granted.invoked.round or 0) > 1:
        confounders.append(FINAL_RESTART)
    return tuple(confounders)


def _kept_locks(history: History) -> Iterator[_KeptLock]:
    """Yield the locks that the lab has taken. One thread makes all calls on them, so these do not overlap."""
    calls_by_key: dict[str | None, list[Operation]] = {}
    for call in operations_of(history, CALL):
        is_control = call.invoked.round and kept_key_in(call.invoked.key, None, history.meta.run)
        if call.invoked.key in calls_by_key or ((call.invoked.mode == KEEP or is_control) and _is_granted(call)):
            calls_by_key.setdefault(call.invoked.key, []).append(call)
    for calls in calls_by_key.values():
        _, until_release = next(groupby(calls, lambda call: call.argument[0]))
        taken, *later = until_release
        # A request with an unknown outcome may have taken the lock anew, too.
        renewed_ns = min(
            (call.invoked.time for call in later if call.type == "info" or _is_granted(call)), default=NEVER
        )
        refused = [call for call in later if _is_refused(call) and call.invoked.time < renewed_ns]
        yield _KeptLock(taken, refused, next(filter(_is_granted, later), None))


def _calm_ages_ns(locks: Sequence[_KeptLock], faults: Sequence[RecordedFault]) -> tuple[int, int]:
    """Return the greatest age at which a lock was still held, and the least at which one was free. Only times without
    faults count, since an election may renew a lease."""

    def calm_ages(lock: _KeptLock, requests: Sequence[Operation]) -> Iterator[int]:
        next_fault_ns = min(
            (fault.inject_begin for fault in faults if disturbs_until(fault) >= lock.taken.invoked.time), default=NEVER
        )
        return (call.invoked.time - _end(lock.taken) for call in requests if _end(call) < next_fault_ns)

    longest_held = max((age for lock in locks for age in calm_ages(lock, lock.refused)), default=0)
    ages_when_free = [age for lock in locks if lock.granted for age in calm_ages(lock, [lock.granted])]
    return longest_held, min(ages_when_free, default=int(NEVER))


def disturbs_until(fault: RecordedFault) -> int:
    """Return when a fault was healed, or the end of its injection if it has no healing."""
    return fault.heal_end if fault.heal_seen else fault.inject_end


def _is_refused(call: Operation) -> bool:
    if call.type == "ok":
        return is_refusal("mutex", call.argument[1], call.result[1])
    return call.returned is not None and is_rejection(call.returned)


def _is_granted(call: Operation) -> bool:
    return call.type == "ok" and not _is_refused(call)


def _end(call: Operation) -> int:
    return (call.returned or call.invoked).time
