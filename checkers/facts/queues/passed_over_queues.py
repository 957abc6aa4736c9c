"""Decides whether a queue that delivered nothing for a while was stuck, or only waited behind its consumers' backlog.

A client may fetch much of several queues at once and hand them out one after the other, so a long wait alone shows
nothing. The evidence is what the queue's own consumers did meanwhile.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.availability.outages import STABLE_SERVICE_NS, fault_end
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.queues.group_members import Members, Receipts
from checkers.facts.service.client_absences import absent_hosts
from checkers.facts.service.serving_conditions import Span
from checkers.facts.spans import clip_spans
from checkers.history.columns import Mask
from checkers.history.meta import Meta

MIN_IDLE_SHARE: Final = 0.9
"""A consumer that polls for this share of a time has no backlog."""

MIN_TURNS: Final = 4
"""A consumer serves its queues in turn if it came back to one so often while the same message waited there. A client
that fetches all that waits reaches the message sooner."""


class QueueOutage(NamedTuple):
    """A span in which some queues delivered nothing, although a message had been there since `due_since`."""

    queues: Sequence[int]
    begin: int
    end: int
    due_since: int


def allowed_recovery_ns(meta: Meta) -> int:
    """Return how long after a fault the system may need to recover and to redeliver interrupted messages."""
    recovery_ns = max(meta.recovery_ns, round(meta.progress.grace_s * 1e9), STABLE_SERVICE_NS)
    return recovery_ns + round((meta.claims.redelivery_s or 0) * 1e9)


def was_passed_over(facts: Facts, members: Members, silence: QueueOutage, allowed_ns: int) -> bool:
    """Tell whether a silence has no backlog as its explanation, although some members of the group were busy.

    Each consumer of the silent queues must have polled for over `allowed_ns`, or have gone on to messages that are so
    much newer than the waiting one. If no member went on, those consumers must have been idle.
    """
    if not members.received:
        return False
    _, begin, end, due_since = silence
    asking_ns = np.array(members.asking_ns(begin, end))
    has_gone_on = np.array(members.fetched_newer(begin, end, due_since + allowed_ns))
    has_gone_on |= [_has_skipped_turns(facts, receipts, silence, allowed_ns) for receipts in members.received]
    is_consumer = _possible_consumers(facts, members, silence)
    if has_gone_on.any():
        return bool((has_gone_on | (asking_ns > allowed_ns))[is_consumer].all())
    is_idle = asking_ns > max(allowed_ns, MIN_IDLE_SHARE * (end - begin))
    return bool(is_idle[is_consumer].all() and not is_idle.all())


def _possible_consumers(facts: Facts, members: Members, silence: QueueOutage) -> Mask:
    """Mark the members that the silent queues may have been assigned to: the last one that got a message of them, and
    all that got one after the waiting message was due. Mark all if there is none, or if the group's members changed."""
    receipt_times = [one.received_at[np.isin(one.queue, silence.queues)] for one in members.received]
    last_receipt = max(int(times[times <= silence.begin].max(initial=0)) for times in receipt_times)
    has_received = np.array([(times >= min(last_receipt, silence.due_since)).any() for times in receipt_times])
    if has_received.any() and not clip_spans(member_change_spans(facts), silence.begin, silence.end):
        return has_received
    return np.ones_like(has_received)


def member_change_spans(facts: Facts) -> list[Span]:
    """Return the span of each fault that stopped or started clients, with the recovery time after it."""
    return [
        (fault.inject_begin, fault.heal_end + allowed_recovery_ns(facts.history.meta))
        for fault in facts.faults
        if absent_hosts(facts.history, fault) or fault.has(Effect.CHANGES_CONSUMERS)
    ]


def _has_skipped_turns(facts: Facts, receipts: Receipts, silence: QueueOutage, allowed_ns: int) -> bool:
    """Tell whether a consumer served the silent queues in turn with others, and then left them out for `MIN_TURNS` of
    its longest turns, in favour of messages that are over `allowed_ns` newer than the waiting one."""
    received_at, sent_at, queue = receipts
    is_before = (silence.due_since < received_at) & (received_at <= silence.begin)
    own_rows = np.flatnonzero(is_before & np.isin(queue, silence.queues))
    others_between = np.diff(own_rows) - 1
    if np.count_nonzero(others_between) < MIN_TURNS:
        return False
    is_during = (silence.begin < received_at) & (received_at < silence.end)
    newer_count = np.count_nonzero(is_during & (sent_at > silence.due_since + allowed_ns))
    if newer_count < MIN_TURNS * others_between.max():
        return False
    return not _may_be_one_fetch(facts, silence.due_since, int(received_at[own_rows[-1]]), allowed_ns)


def _may_be_one_fetch(facts: Facts, due_since: int, last_turn: int, allowed_ns: int) -> bool:
    """Tell whether a client that usually fetches messages as they arrive had a reason for one large fetch.

    A fault may have kept it from fetching when the waiting message was due. Or it dropped its buffer at the queue's
    last turn, because the group rebalanced after its start or after a fault.
    """
    recovery_ns = allowed_recovery_ns(facts.history.meta)
    return last_turn <= facts.span.load_begin + recovery_ns or any(
        fault.inject_begin - allowed_ns <= instant <= min(fault_end(fault), facts.span.load_end) + recovery_ns
        for fault in facts.faults
        if fault not in facts.cluster_faults or fault.may_disturb_service()
        for instant in (due_since, last_turn)
    )
