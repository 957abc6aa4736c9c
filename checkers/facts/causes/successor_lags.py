"""Proves from the nodes' status polls that a new leader's log ended before the lost messages, so it never had them."""

from dataclasses import dataclass

from checkers.facts.causes.loss_evidence import (
    BEHIND_NS,
    Loss,
    may_have_lost_disk,
    proven_faults,
)
from checkers.facts.causes.loss_parts import loss_parts
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.leaders.takeovers import Takeover, never_falls, reported_ends, takeovers
from checkers.facts.observations import Status
from checkers.facts.queues.message_order import IN_FLIGHT_NS


@dataclass(frozen=True, slots=True)
class Lag:
    """At a `takeover`, the successor's log ended at `end`, and that of the node with the lost messages at `holder_end`.
    With `stood_still` it had not grown since the first of them was acknowledged."""

    takeover: Takeover
    end: int
    holder_end: int
    stood_still: bool


def takeover_after(facts: Facts, loss: Loss) -> Takeover | None:
    """Return the change of the leader that deposed the holder of the messages, unless its log had gone on without them
    before."""
    changes = takeovers(facts, loss.group)
    earlier = [one for one in changes if one.time <= loss.sent]
    around = changes[max(0, len(earlier) - 1) : len(earlier) + 1]
    takeover = next((one for one in around if one.former.node == loss.holder), None)
    if takeover is None or takeover.after - (IN_FLIGHT_NS if loss.is_displaced else 0) > loss.gone_by:
        return None
    return takeover


def observed_lag(facts: Facts, loss: Loss) -> Lag | None:
    """Return the lag of the next leader if fresh answers show that its log ended below the lost messages, and that it
    had never been longer; otherwise None."""
    takeover = takeover_after(facts, loss)
    if takeover is None or _may_have_lost_messages(facts, loss, takeover):
        return None
    own = reported_ends(facts, loss.group, takeover.node, loss.sent, takeover.time)
    of_holder = _ends_as_leader(facts, loss, takeover)
    if not own or not of_holder or not never_falls(own) or not never_falls(of_holder):
        return None
    holder_end = of_holder[-1][1]
    with_first_message = next((end for status, end in of_holder if status.asked_at >= loss.first_ack), holder_end)
    end = _end_at_takeover(loss, takeover, own, of_holder[-1])
    if end is None or end >= with_first_message:
        return None
    since_first_ack = [one for status, one in own if status.asked_at >= loss.first_ack]
    return Lag(takeover, end, holder_end, stood_still=len(since_first_ack) > 2 and since_first_ack[0] == end)


def losses_by_takeover(facts: Facts) -> dict[int, tuple[Loss, int]]:
    """Return the losses that a successor never had, each with the end of its log, by the event of its first answer as
    the leader."""
    lagging: dict[int, list[tuple[Loss, int]]] = {}
    for part in loss_parts(facts):
        if lag := observed_lag(facts, part):
            lagging.setdefault(lag.takeover.first.index, []).append((part, lag.end))
    return {event: min(parts, key=lambda pair: int(pair[0].rows[0])) for event, parts in lagging.items()}


def _ends_as_leader(facts: Facts, loss: Loss, takeover: Takeover) -> list[tuple[Status, int]]:
    """Return the holder's answers from before the sends until it stopped leading its term."""
    until = max(takeover.time, loss.last_ack + BEHIND_NS)
    ends = reported_ends(facts, loss.group, loss.holder, loss.sent - BEHIND_NS, until)
    former = takeover.former
    return [pair for pair in ends if pair[0].leads and (pair[0].term, pair[0].incarnation) == _tenure(former)]


def _tenure(status: Status) -> tuple[int | None, str | None]:
    return status.term, status.incarnation


def _end_at_takeover(
    loss: Loss, takeover: Takeover, own: list[tuple[Status, int]], last_of_holder: tuple[Status, int]
) -> int | None:
    """Return the end of the successor's log when it took over. Its first answer as the leader may include new messages,
    so the one before counts if it is fresh, and the log cannot have caught up between the two."""
    if own[-1][0] is not takeover.first:
        return None
    first_end = own[-1][1]
    if len(own) < 2:
        return first_end
    previous, end = own[-2]
    holder_status, holder_end = last_of_holder
    is_fresh = previous.asked_at >= max(takeover.time - BEHIND_NS, min(loss.first_ack, takeover.after))
    return end if is_fresh and (first_end < holder_end or previous.time >= holder_status.asked_at) else first_end


def _may_have_lost_messages(facts: Facts, loss: Loss, takeover: Takeover) -> bool:
    """Tell whether a fault may have taken the messages from the successor between two of its answers."""
    effects = [Effect.CORRUPTS_STORE, Effect.FAILS_DISK]
    if not facts.history.meta.claims.written:
        effects += [Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS]
    faults = proven_faults(facts, effects, [takeover.node], loss.sent)
    is_hit = any(fault.inject_begin <= takeover.time for fault in faults)
    return is_hit or may_have_lost_disk(facts, takeover.node, takeover.time, loss.sent)
