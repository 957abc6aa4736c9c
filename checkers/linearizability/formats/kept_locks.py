"""Tells expired locks from forgotten ones, among those that the lab has taken and never released.

The workload's own clients hold a lock briefly, so it may have a lease, or end with its connection. A kept lock that is
granted again therefore counts against the server only if the workload says that locks never expire, or if another kept
lock has lasted longer while no fault was active.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from checkers.facts.fault_windows import Window, phases, windows
from checkers.history.calls import CALL, KEEP, is_rejection
from checkers.history.columns import NEVER, History
from checkers.history.rare_operations import Operation, operations_of
from checkers.linearizability.refusals import is_refusal

EXPIRY_DELAY_NS: Final = 1_000_000_000
"""A server may free a lock so long after its lease has ended."""


@dataclass(frozen=True, slots=True)
class ExpiredLock:
    """A kept lock that was granted again by the call with the event `index`, and may have expired before.

    It `is_doubtful` if a fault may as well have erased it: one had begun, and the lock was never seen held.
    """

    key: str | None
    index: int
    is_doubtful: bool


@dataclass(frozen=True, slots=True)
class _KeptLock:
    """The call that took a lock, the requests that were refused because of it, and the next one that was granted."""

    taken: Operation
    refused: list[Operation]
    granted: Operation | None


def expired_locks(history: History) -> list[ExpiredLock]:
    """Return the kept locks that may have expired. The model must not see that they were granted again."""
    model = history.meta.traits.model
    if model is None or model.name != "mutex" or model.locks_expire is False:
        return []
    faults = windows(history, phases(history))
    locks = list(_kept_locks(history))
    lifetime_ns = 0 if model.locks_expire else _proven_lifetime_ns(locks, faults)
    expired = []
    for lock in locks:
        if lock.granted is not None and _end(lock.granted) - lock.taken.invoked.time > lifetime_ns:
            follows_fault = any(fault.inject_begin <= _end(lock.granted) for fault in faults)
            is_doubtful = model.locks_expire is None and follows_fault and not lock.refused
            expired.append(ExpiredLock(lock.taken.invoked.key, lock.granted.invoked.index, is_doubtful))
    return expired


def _kept_locks(history: History) -> Iterator[_KeptLock]:
    """Yield the locks that the lab has taken. One thread makes all calls on them, so these do not overlap."""
    calls_by_key: dict[str | None, list[Operation]] = {}
    for call in operations_of(history, CALL):
        if call.invoked.key in calls_by_key or (call.invoked.mode == KEEP and _is_granted(call)):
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


def _proven_lifetime_ns(locks: Sequence[_KeptLock], faults: Sequence[Window]) -> int:
    """Return for how long locks are known to last. Only calm times count, since an election may renew a lease."""

    def calm_ages(lock: _KeptLock, requests: Sequence[Operation]) -> Iterator[int]:
        next_fault_ns = min(
            (fault.inject_begin for fault in faults if disturbs_until(fault) >= lock.taken.invoked.time), default=NEVER
        )
        return (call.invoked.time - _end(lock.taken) for call in requests if _end(call) < next_fault_ns)

    longest_held = max((age for lock in locks for age in calm_ages(lock, lock.refused)), default=0)
    ages_when_free = [age for lock in locks if lock.granted for age in calm_ages(lock, [lock.granted])]
    return min([longest_held, *ages_when_free]) - EXPIRY_DELAY_NS


def disturbs_until(fault: Window) -> int:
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
