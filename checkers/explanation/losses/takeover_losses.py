"""Explains messages lost in a failover: the new leader lacked them, since it lagged, was away or had lost its power."""

from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.explanation.losses.loss_course import fault_text
from checkers.explanation.losses.loss_sentences import (
    after_takeover,
    kept_tail_texts,
    pronoun,
    sent_text,
    struck_text,
    takeover_story,
    takeover_text,
)
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.explanation.losses.responsible_settings import (
    promising_settings,
    responsible_settings,
    weakness_of_copies,
)
from checkers.facts.causes.loss_evidence import (
    AbsenceReason,
    Loss,
    Successor,
    absence_reason,
    destroys_disk,
    disks_lost,
    emptying_restart,
    fatal_fault,
    faults_in_reach,
    may_have_lost_disk,
    may_have_taken,
    next_leader,
    only_other_replica,
    proven_faults,
    reported_successor,
    since_first_report,
    successor,
    successor_from,
)
from checkers.facts.causes.successor_lags import Lag, observed_lag, takeover_after
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import HARMLESS_EFFECTS, SILENCES, TAKES_COPIES, Effect
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.election_proofs import proof_against
from checkers.facts.leaders.takeovers import Takeover
from checkers.facts.observations import Status
from checkers.facts.queues.message_order import IN_FLIGHT_NS
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, capitalized, joined

TAKEN_OVER: Final = "taken-over"


def taken_over(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Another replica became leader without having the messages, and a setting allowed an acknowledgement before it had
    them. The status answers prove that. Without them, or if a lost disk took the only copy, the positions that it
    assigned and the faults that kept it away do."""
    meta = facts.history.meta
    weakness = weakness_of_copies(facts, loss, group)
    if weakness is None:
        return None
    copies_text = "one copy" if weakness.copies == 1 else f"{weakness.copies} of {len(group.nodes)} copies"
    reason = f"{meta.words.acknowledged} with {copies_text}{weakness.because}"
    by_answers = _explain_by_lag(facts, loss, TAKEN_OVER)
    by_answers = by_answers and replace(by_answers, change=weakness.change, reason=reason)
    if by_answers and not destroys_disk(fatal_fault(facts, loss)):
        return replace(by_answers, afterword=kept_tail_texts(facts, loss))
    return _explained_by_faults(facts, loss, group, weakness.change, reason, by_answers) or by_answers


def allowing_settings(facts: Facts, loss: Loss) -> list[str]:
    """Return a sentence with the settings that allow a loss at a takeover, if one came when the messages were lost."""
    meta = facts.history.meta
    group = meta.groups.get(loss.group)
    weakness = weakness_of_copies(facts, loss, group) if group else None
    if weakness is None or not weakness.because or takeover_after(facts, loss) is None:
        return []
    return [f"A new {meta.words.leader} may lack acknowledged messages{weakness.because}."]


def _explained_by_faults(
    facts: Facts, loss: Loss, group: GroupMeta, change: Remedy, reason: str, by_answers: LossExplanation | None
) -> LossExplanation | None:
    """Return the explanation of a takeover whose successor was down, cut off, or only a moment behind. If no such
    reason is known, the explanation `by_answers` says more."""
    fault = fatal_fault(facts, loss)
    next_leader = _next_leader(facts, loss, group, fault)
    if next_leader is None or next_leader.node not in group.nodes:
        return None
    if not loss.is_anonymous and next_leader.since > loss.gone_by and not destroys_disk(fault):
        return None
    if may_have_lost_disk(facts, next_leader.node, next_leader.since, loss.sent):
        return None  # it may have had the messages, and have lost them with its disk
    until = next_leader.since if fault is None else min(fault.inject_begin, next_leader.since)
    absence = absence_reason(facts, loss, next_leader.node, until)
    if absence is not None and absence.how != "behind" and absence.since > loss.gone_by:
        return None  # later messages had reached the next leader before it was separated
    if loss.is_anonymous:
        is_unsynced = responsible_settings(facts.history.meta, group).to_sync
        if is_unsynced and faults_in_reach(facts, loss, [Effect.LOSES_UNSYNCED], [next_leader.node]):
            change = Remedy()  # more copies alone may not have kept them
        if absence is None or (absence.how == "behind" and until < loss.first_ack):
            story = f"{sent_text(loss)}, and {takeover_text(next_leader)} without {pronoun(loss)}."
            faults = (fault,) if fault is not None and fault.inject_begin <= next_leader.since else ()
            return by_answers or LossExplanation(TAKEN_OVER, (story,), change, faults, reason)
    if absence is None:
        return None
    other_nodes = [node for node in group.nodes if node not in (loss.holder, next_leader.node)]
    only_copy = all(
        (other := absence_reason(facts, loss, node, until)) is not None and other.how != "behind"
        for node in other_nodes
    )
    return LossExplanation(
        TAKEN_OVER,
        takeover_story(loss, next_leader, absence, fault, only_copy=only_copy and absence.how != "behind"),
        change,
        _takeover_faults(facts, next_leader, absence, fault),
        reason,
        after_takeover(facts, loss, absence),
    )


def _next_leader(facts: Facts, loss: Loss, group: GroupMeta, fault: RecordedFault | None) -> Successor | None:
    """Return the replica that went on without the lost messages, by the best evidence that the history has."""
    if loss.is_anonymous:
        return None if emptying_restart(facts, loss, group.nodes) else reported_successor(facts, loss)
    next_leader = successor(facts, loss)
    if next_leader is None and fault is not None and destroys_disk(fault):
        return only_other_replica(facts, loss, group.nodes, fault)
    if next_leader is None:
        return None
    # A reader may get the successor's first message before its producer gets the answer.
    is_late = next_leader.since > loss.gone_by and not destroys_disk(fault)
    is_late = is_late and not may_have_lost_disk(facts, next_leader.node, next_leader.since, loss.sent)
    if is_late or (fault is None and not absence_reason(facts, loss, next_leader.node, next_leader.since)):
        return since_first_report(facts, loss, next_leader)
    return next_leader


def _takeover_faults(
    facts: Facts, next_leader: Successor, absence: AbsenceReason, fault: RecordedFault | None
) -> tuple[RecordedFault, ...]:
    """Return the fault that stopped the holder of the messages, or else those that kept the next leader from them."""
    if fault is not None and (
        destroys_disk(fault) or absence.how == "behind" or fault.inject_begin <= next_leader.since
    ):
        return (fault,)
    return tuple(
        step
        for step in facts.faults
        if absence.how != "behind"
        and step.inject_end == absence.since
        and (step.loses_packets or next_leader.node in step.targets)
    )


# --- Explains a loss by the lag of the next leader, which `checkers.facts.causes.successor_lags` proves.


def _explain_by_lag(facts: Facts, loss: Loss, cause: str) -> LossExplanation | None:
    """Return an explanation with this name of its cause, if there is an `observed_lag`."""
    if (lag := observed_lag(facts, loss)) is None:
        return None
    return LossExplanation(cause, _story(facts, loss, lag), faults=_faults(facts, loss, lag), takeover=lag.takeover)


def _is_acknowledged_after(loss: Loss, takeover: Takeover) -> bool:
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
        for fault in facts.cluster_faults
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
    if _is_acknowledged_after(loss, takeover) or last_sent > takeover.time:
        deposed = f"{loss.holder} went on acknowledging, and the log of {takeover.node} never got {pronoun(loss)}"
        return f"{sent_text(loss)}{after}.", f"{took_over}, but {deposed}."
    dropped = f", out of sync since {at(takeover.dropped[0].time)}" if takeover.dropped else ""
    ends = f"its log ended at {lag.end:,}, and that of {loss.holder} at {lag.holder_end:,}"
    first = f"{sent_text(loss)}, while {takeover.node} {state}{after}."
    return first, f"{took_over} without {pronoun(loss)}{dropped}: {ends}."


# --- Explains the loss of messages that were acknowledged while a replica was away or behind, which then led without
# them.

STALE_LEADER: Final = "stale-leader"


def stale_leader(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Return an explanation of the loss if the next leader never had the messages, although no setting allows that."""
    explanation = _absent_leader(facts, loss, group) or _explain_by_lag(facts, loss, STALE_LEADER)
    if explanation is not None and explanation.takeover and _is_acknowledged_after(loss, explanation.takeover):
        return None
    meta = facts.history.meta
    if explanation is None or weakness_of_copies(facts, loss, group) is not None:
        return explanation
    settings = promising_settings(meta)
    named = f" ({', '.join(settings)})" if settings else ""
    text = f"The settings do not allow such a {meta.words.leader}{named}."
    if (lag := observed_lag(facts, loss)) is not None and proof_against(facts, lag.takeover, lag.end):
        text = f"That is a forbidden election under these settings{named}."
    return replace(explanation, afterword=(text,))


def _absent_leader(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Return an explanation of the loss if the next leader was down or paused when the messages were acknowledged, and
    could not copy them before it took over; otherwise None."""
    leader = next_leader(facts, loss)
    if leader is None or leader.node not in group.nodes:
        return None
    if _may_have_lost_copies(facts, loss, group, until=leader.since):  # that would explain the loss as well
        return None
    stop = _stop_of_old_leader(facts, loss, until=leader.since)
    for fault in reversed(facts.faults):
        if _kept_down(fault, loss, leader) and _had_no_time_to_copy(facts, loss, leader, absence=fault, stop=stop):
            return _stale_leader_explanation(loss, leader, absence=fault, stop=stop)
    return None


def _stop_of_old_leader(facts: Facts, loss: Loss, until: int) -> RecordedFault | None:
    """Return the fault that stopped the leader which had the lost messages, if it began by `until`."""
    stop = fatal_fault(facts, loss)
    return stop if stop is not None and stop.inject_begin <= until else None


def _may_have_lost_copies(facts: Facts, loss: Loss, group: GroupMeta, until: int) -> bool:
    """Tell whether a follower may have had the lost messages, and have lost them to a fault of its store between their
    first acknowledgement and `until`."""
    followers = [node for node in group.nodes if node != loss.holder]  # `holder` acknowledged the messages
    store_faults = proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], followers, loss.first_ack)
    return any(loss.first_ack < fault.inject_begin <= until for fault in store_faults)


def _stale_leader_explanation(
    loss: Loss, leader: Successor, absence: RecordedFault, stop: RecordedFault | None
) -> LossExplanation:
    """Return the sentences about a new `leader` that missed the lost messages during the fault `absence`. `stop` is the
    fault that stopped the old leader, if any."""
    them = pronoun(loss)
    state = "down" if absence.has(Effect.ENDS_PROCESS) else "paused"
    sent = f"{sent_text(loss)}, and {loss.holder} acknowledged {them} while {leader.node} was {state}."
    takeover = f"{takeover_text(leader)} without {them}."
    if stop is None:
        return LossExplanation(STALE_LEADER, (sent, capitalized(takeover)), faults=(absence,))
    ending = f"{loss.holder} {struck_text(stop)} at {at(stop.inject_begin)}, and {takeover}"
    return LossExplanation(STALE_LEADER, (sent, ending), faults=(absence, stop))


def _kept_down(fault: RecordedFault, loss: Loss, leader: Successor) -> bool:
    """Tell whether a fault killed or paused the future `leader` before the lost messages were acknowledged, and its
    healing began before that node took over."""
    kills_or_pauses = fault.is_injection_proven and fault.has(*SILENCES)
    fits_in_time = fault.inject_begin <= loss.first_ack and fault.heal_begin <= leader.since
    return kills_or_pauses and leader.node in fault.targets and fits_in_time


def _had_no_time_to_copy(
    facts: Facts, loss: Loss, leader: Successor, absence: RecordedFault, stop: RecordedFault | None
) -> bool:
    """Tell whether the new `leader` had no chance to copy the lost messages from the old leader.

    The fault `absence` had kept the new leader down, and the fault `stop`, if any, took the old one down.
    """
    statuses = _statuses_until_takeover(facts, loss.group, leader, after=absence.inject_end)
    if any(_shows_chance_to_copy(status, loss, stop) for status in statuses):
        return False  # a status poll shows that both were up at the same time
    was_old_leader_gone = stop is not None and stop.inject_begin <= absence.heal_end  # when the new one came back
    led_as_soon_as_back = bool(statuses) and statuses[0].leads
    return was_old_leader_gone or led_as_soon_as_back


def _statuses_until_takeover(facts: Facts, group: str, leader: Successor, after: int) -> list[Status]:
    """Return a new leader's status answers about a group, up to and including the time at which it took over."""
    statuses = facts.answers.statuses(leader.node, after=after, before=leader.since + 1)
    return [status for status in statuses if status.group == group]


def _shows_chance_to_copy(status: Status, loss: Loss, old_leader_stop: RecordedFault | None) -> bool:
    """Tell whether a replica's status shows that it had a chance to copy the lost messages from the old leader.

    The old leader must have been running. The replica must have been a follower, or up before the first lost message
    was acknowledged.
    """
    if old_leader_stop is not None and old_leader_stop.covers(status.time):
        return False
    return not status.leads or status.time < loss.first_ack


# --- The causes of a loss in which the next leader had lost its power while it was a follower.

UNSYNCED_NS: Final = 5_000_000_000
"""How long a replica may keep a message that it has confirmed in memory before it is synced to disk."""


def successor_lost_power(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """One power cut hit the leader and the follower that took over, just after the messages were acknowledged. No
    setting is named, since none makes a follower sync before it confirms."""
    meta = facts.history.meta
    cut = fatal_fault(facts, loss, [Effect.LOSES_UNSYNCED])
    if cut is None or loss.is_anonymous or meta.elects(loss.group) == "majority":
        return None
    to_copy = responsible_settings(meta, group).to_copy
    next_leader = successor(facts, loss, cut.inject_end)
    if next_leader is None or next_leader.node not in set(cut.targets) - {loss.holder}:
        return None
    absence = absence_reason(facts, loss, next_leader.node, cut.inject_begin)
    if absence is None or absence.how != "behind" or (meta.claims.synced and to_copy is None):
        return None
    if disks_lost(facts, loss, group.nodes):
        return None
    nodes = [node for node in group.nodes if node in cut.targets]
    whose = "all nodes" if len(nodes) == len(group.nodes) else joined(nodes)
    lacked = "synced" if to_copy is None else "received or not yet synced"
    story = (
        f"{sent_text(loss)}, just before the power of {whose} was cut at {at(cut.inject_begin)}.",
        f"{capitalized(takeover_text(next_leader))}, which had not yet {lacked} {pronoun(loss)}.",
    )
    reason = f"{meta.words.acknowledged} without waiting for the disk of a {meta.words.follower}"
    return LossExplanation("power-lost", story, faults=(cut,), reason=reason)


def disk_and_power(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The disk with one copy was destroyed, and the next leader had lost its power before it had synced its own
    copy."""
    words = facts.history.meta.words
    next_leader = successor(facts, loss)
    disk_fault = disks_lost(facts, loss, [loss.holder]).get(loss.holder)
    if group.elects is not None or next_leader is None or disk_fault is None:
        return None
    power_fault = next(
        (
            fault
            for fault in facts.faults
            if fault.has(Effect.LOSES_UNSYNCED)
            and next_leader.node in fault.targets
            and may_have_taken(fault, loss)
            and fault.inject_end - loss.first_ack <= UNSYNCED_NS
        ),
        None,
    )
    if power_fault is None:
        return None
    power = f"{next_leader.node} lost its power at {at(power_fault.inject_begin)}, before it had synced {pronoun(loss)}"
    confirms = f"a {words.follower} confirms what it has in memory"
    why = confirms if group.copies > 1 else f"{words.an_acknowledgement} did not wait for it"
    disk = f"The disk of {loss.holder} was destroyed at {at(disk_fault.inject_begin)}."
    return LossExplanation(
        "disk-and-power", (f"{sent_text(loss)}, and {power}: {why}.", disk), faults=(power_fault, disk_fault)
    )
