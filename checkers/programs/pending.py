"""Decides which messages a user's consumers have not handled but may still get, which do not count as skipped.

The lab does not know which consumer group is that of the programs, so a message is pending if any group may get it.
"""

from collections.abc import Iterable, Sequence

from checkers.programs.keys import keys_text
from checkers.programs.observations import GroupState, Pending, PendingSpan
from checkers.programs.result import STILL_PENDING, ProgramFinding, doubt
from checkers.programs.stored_keys import StoredKeys
from checkers.text.formatting import listed


def pending_keys(missing: Sequence[str], pending: Pending | None, stored: StoredKeys, others: int = 0) -> list[str]:
    """Return the unhandled (``missing``) keys whose messages the brokers may still deliver, so that they do not count
    as skipped.

    ``pending`` is the brokers' answer. Without one no key is returned, and if it is an error, all are. None is returned
    either if the candidates outnumber the brokers' count of unacknowledged messages, less the ``others`` that are known
    to be in that count.
    """
    if pending is None:
        return []
    if pending.error:
        return list(missing)
    possible = _keys_in_pending_ranges(missing, pending, stored)
    return possible if len(possible) <= _unacknowledged_count(pending) - others else []


def abandoned_keys(
    missing: Sequence[str], handled: Iterable[str], pending: Pending | None, stored: StoredKeys
) -> list[str]:
    """Return the unhandled (``missing``) keys for which no wait could help: each is stored before a ``handled`` one of
    its queue, and the brokers say that no group will get its position again."""
    if pending is None or not pending.groups:
        return []
    possible = set(_keys_in_pending_ranges(missing, pending, stored))
    return stored.passed([key for key in missing if key not in possible], handled)


def partly_pending_text(skipped: Sequence[str], pending: Pending | None, stored: StoredKeys, others: int = 0) -> str:
    """Return the caveat that the brokers may still deliver some of the ``skipped`` keys; empty if they can deliver
    none.

    This happens if the brokers count fewer unacknowledged messages than there are such keys, so that nobody knows which
    ones they are. ``others`` is how many further messages are known to be in that count.
    """
    count = (
        0
        if pending is None
        else min(len(_keys_in_pending_ranges(skipped, pending, stored)), _unacknowledged_count(pending) - others)
    )
    return f"Up to {count} of them may still be pending at the brokers, but not all." if count > 0 else ""


def pending_finding(keys: Sequence[str], acknowledged: int, pending: Pending) -> ProgramFinding:
    """Return an undecided finding that these unhandled keys, of ``acknowledged`` in all, may still be delivered by the
    brokers."""
    counted = f"{len(keys)} of {acknowledged} acknowledged keys are not handled"
    if pending.error:
        unasked = f"the brokers did not say whether they are still pending: {pending.error}"
        return doubt(f"{counted} ({keys_text(keys)}), and {unasked}", STILL_PENDING)
    groups = [group for group in pending.groups if group.unacknowledged]
    state = "are" if all(group.is_exact for group in groups) else "may be"
    lines = [
        f"{counted}, and {state} still pending for {listed([group.group for group in groups])}: {keys_text(keys)}",
        _waiting_advice(groups),
    ]
    return doubt("\n".join(lines), STILL_PENDING)


def _waiting_advice(groups: Sequence[GroupState]) -> str:
    """Return the advice to wait longer for pending messages, with the brokers' time for a redelivery if it is known."""
    if redelivery_s := max((group.redelivery_s or 0 for group in groups), default=0):
        return f"The brokers deliver a message again after {redelivery_s:g} s: set --resume-within to more than that."
    if any(group.held for group in groups):
        return (
            "They were delivered and never acknowledged, and no consumer has claimed them since. The brokers do not "
            "deliver them again by themselves, so let the consumer claim the pending messages of dead processes. If it "
            "does so only after some time, set --resume-within to more than that."
        )
    return "If a consumer takes such messages over only after some time, set --resume-within to more than that."


def _unacknowledged_count(pending: Pending) -> int:
    """Return how many messages are unacknowledged in all consumer groups together."""
    return sum(group.unacknowledged for group in pending.groups)


def _keys_in_pending_ranges(keys: Sequence[str], pending: Pending, stored: StoredKeys) -> list[str]:
    """Return the keys whose messages lie at positions that some consumer group may still get."""
    return [key for key in keys if any(may_be_pending(group, stored.places(key)) for group in pending.groups)]


def may_be_pending(group: GroupState, places: Sequence[tuple[str, int]]) -> bool:
    """Return whether a consumer group may still get a key that is stored at these places (queue and position).

    A key that the lab has not found in the topic may be anywhere.
    """
    if not group.unacknowledged:
        return False
    if group.ranges is None or not places:
        return True
    return any(_span_includes(span, queue, position) for span in group.ranges for queue, position in places)


def _span_includes(span: PendingSpan, queue: str, position: int) -> bool:
    """Return whether a span of pending messages has this position of a queue, which is named TOPIC/PARTITION/NUMBER."""
    partition, _, number = queue.rpartition("/")
    is_same_queue = partition.endswith(f"/{span.partition}") and (span.queue_id is None or str(span.queue_id) == number)
    return is_same_queue and span.first <= position and (span.end is None or position < span.end)
