"""Proves from the status answers that the next leader never had the lost messages, whatever held its replication up."""

from __future__ import annotations

from dataclasses import dataclass

from checkers.explanation.loss_course import fault_text
from checkers.explanation.loss_evidence import (
    BEHIND_NS,
    Loss,
    fatal_fault,
    may_have_lost_disk,
    proven_faults,
    successor_from,
)
from checkers.explanation.loss_sentences import pronoun, sent_text, takeover_text
from checkers.explanation.loss_story import LossExplanation
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import HARMLESS_EFFECTS, Effect
from checkers.facts.fault_sizes import FaultSize
from checkers.facts.message_order import IN_FLIGHT_NS
from checkers.facts.observations import Status
from checkers.facts.recorded_fault import RecordedFault
from checkers.facts.takeovers import Takeover, never_falls, reported_ends, takeovers
from checkers.text.formatting import at, capitalized, joined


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


def explain_by_lag(facts: Facts, loss: Loss, cause: str) -> LossExplanation | None:
    """Return an explanation with this name of its cause, if there is an `observed_lag`."""
    if (lag := observed_lag(facts, loss)) is None:
        return None
    return LossExplanation(cause, _story(facts, loss, lag), faults=_faults(facts, loss, lag), takeover=lag.takeover)


def is_acknowledged_after(loss: Loss, takeover: Takeover) -> bool:
    """Tell whether the holder acknowledged some of the messages when it was deposed. No election can be blamed for
    these."""
    return loss.last_ack > takeover.time + IN_FLIGHT_NS or loss.first_ack > takeover.time


def _faults(facts: Facts, loss: Loss, lag: Lag) -> tuple[RecordedFault, ...]:
    """Return the fault that stopped the holder of the messages, or else those that hindered the replication."""
    stop = fatal_fault(facts, loss)
    if stop is not None and stop.inject_begin <= lag.takeover.time:
        return (stop,)
    return tuple(fault for fault in _hindrances(facts, loss, lag) if fault.inject_begin <= loss.first_ack)


def _hindrances(facts: Facts, loss: Loss, lag: Lag) -> list[RecordedFault]:
    """Return the faults of the two nodes that were active when the successor failed to copy the first message."""
    stop = fatal_fault(facts, loss)
    return [
        fault
        for fault in facts.cluster_windows
        if fault is not stop and fault.is_injection_proven and fault.touches([loss.holder, lag.takeover.node])
        if fault.size is not FaultSize.MILD and not fault.has(*HARMLESS_EFFECTS, Effect.PROMOTES)
        if fault.inject_begin <= min(loss.first_ack + IN_FLIGHT_NS, loss.last_ack) and loss.first_ack <= fault.heal_end
    ]


def _story(facts: Facts, loss: Loss, lag: Lag) -> tuple[str, ...]:
    """Return sentences that say when the messages were sent, and what the answers show of the successor."""
    takeover = lag.takeover
    state = "copied nothing" if lag.stood_still else "lagged behind"
    hindrances = [fault_text(fault) for fault in _hindrances(facts, loss, lag)]
    after = f", after {joined(hindrances)}" if hindrances else ""
    took_over = capitalized(takeover_text(successor_from(facts, takeover.node, takeover.time)))
    last_sent = facts.history.time_of(int(facts.history.sends.invoked[loss.rows].max()))
    if is_acknowledged_after(loss, takeover) or last_sent > takeover.time:
        deposed = f"{loss.holder} went on acknowledging, and the log of {takeover.node} never got {pronoun(loss)}"
        return f"{sent_text(loss)}{after}.", f"{took_over}, but {deposed}."
    dropped = f", out of sync since {at(takeover.dropped[0].time)}" if takeover.dropped else ""
    ends = f"its log ended at {lag.end:,}, and that of {loss.holder} at {lag.holder_end:,}"
    first = f"{sent_text(loss)}, while {takeover.node} {state}{after}."
    return first, f"{took_over} without {pronoun(loss)}{dropped}: {ends}."
