"""Explains lost messages that only some replicas had, as when a leader acknowledged alone, or in a split brain."""

from dataclasses import replace
from itertools import combinations
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.explanation.losses.loss_sentences import promised_to_programs, pronoun, sent_text, takeover_text
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.explanation.losses.responsible_settings import responsible_settings
from checkers.facts.causes.allowed_losses import empty_successor
from checkers.facts.causes.loss_causes import GRACE_NS
from checkers.facts.causes.loss_evidence import (
    BEHIND_NS,
    Loss,
    copies_in_logs,
    destroys_disk,
    fatal_fault,
    first_leader_after,
    have_shrunk,
    proven_faults,
    successor,
)
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.splits import SPLITTING, leader_overlaps
from checkers.facts.service.serving_conditions import last_effect, surely_disconnected, surely_down
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, capitalized, joined


def only_copy_destroyed(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The followers had stopped copying before the messages were acknowledged, and have lost nothing since."""
    fault = fatal_fault(facts, loss)
    followers = [node for node in group.nodes if node != loss.holder]
    if fault is None or first_leader_after(facts, loss.group, fault) or copies_in_logs(facts, loss):
        return None
    if proven_faults(facts, TAKES_COPIES, followers, loss.sent):
        return None
    if any(have_shrunk(facts, loss.group, [node], loss.sent) for node in followers):
        return None
    story = f"{sent_text(loss)}, and the only copy was lost with the disk of {loss.holder} at {at(fault.inject_begin)}."
    leaderless = f"No node became {facts.history.meta.words.leader} afterwards."
    explanation = LossExplanation("only-copy-destroyed", (story,), faults=(fault,), afterword=(leaderless,))
    return with_lone_leader(facts, loss, group, explanation, copied_until=loss.first_ack)


def acknowledged_alone(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A leader that waits for all in-sync replicas reached none of them from before the sends until it lost its disk
    or was deposed. No setting is advised, since a minimum of in-sync replicas does not stop the sends that wait."""
    meta = facts.history.meta
    followers = [node for node in group.nodes if node != loss.holder]
    if loss.is_anonymous or not followers or not meta.claims.all_in_sync or meta.claims.copies > 1:
        return None
    if copies_in_logs(facts, loss).keys() & followers:
        return None
    fault = fatal_fault(facts, loss)
    if fault is not None and destroys_disk(fault):
        until = fault.inject_end
        ending = f"The only copy was lost with its disk at {at(fault.inject_begin)}."
    elif (next_leader := successor(facts, loss)) is not None:
        until = min(next_leader.since, next_leader.reported)
        fault = None
        ending = f"{capitalized(takeover_text(next_leader))}, which never had {pronoun(loss)}."
    else:
        return None
    until = max(until, loss.last_ack)
    cuts = tuple(step for step in facts.faults if step.loses_packets and step.covers(loss.sent))
    for node in followers:
        if not any(begin <= loss.sent and until <= end for begin, end in surely_disconnected(facts, loss.holder, node)):
            if (kill := _kill_of_follower(facts, loss, node, until)) is None:
                return None
            cuts += (kill,)
    story = (f"{sent_text(loss)}, while {loss.holder} could reach no {meta.words.follower}.", ending)
    reason = f"{meta.words.acknowledged} with one copy, since it stops waiting for replicas that have dropped out"
    return LossExplanation("acknowledged-alone", story, faults=cuts if fault is None else (fault,), reason=reason)


def _kill_of_follower(facts: Facts, loss: Loss, node: str, until: int) -> RecordedFault | None:
    """Return the kill that kept a follower down from the first acknowledgement until a time, if it has lost nothing
    that it had copied before."""
    if not facts.history.meta.claims.written or proven_faults(facts, TAKES_COPIES, [node], loss.sent):
        return None
    if have_shrunk(facts, loss.group, [node], loss.sent):
        return None
    kills = (fault for fault in facts.faults if fault.only_kills and node in fault.targets)
    spans = surely_down(facts, node)
    for kill in (kill for kill in kills if kill.inject_begin <= loss.first_ack):
        if any(begin <= kill.inject_end <= until <= end for begin, end in spans):
            return kill
    return None


def with_lone_leader(
    facts: Facts, loss: Loss, group: GroupMeta, explanation: LossExplanation, *, copied_until: int
) -> LossExplanation | None:
    """Add to the explanation of a destroyed leader that it had acknowledged alone, and which settings allowed that.
    None unless all followers had stopped copying by the time `copied_until`."""
    meta = facts.history.meta
    (fault,) = explanation.faults
    weakness = responsible_settings(meta, group).to_copy
    if not destroys_disk(fault) or loss.holder not in fault.targets or weakness is None or weakness.copies > 1:
        return None
    stops = [_end_of_copying(facts, loss, node, fault) for node in group.nodes if node != loss.holder]
    known = [time for time in stops if time is not None and time <= copied_until]
    if not stops or len(known) < len(stops):
        return None
    lag = f"The {meta.words.follower}s had copied nothing since {at(max(known))}."
    reason = f"{meta.words.acknowledged} with one copy{weakness.because}"
    first, *others = explanation.story
    return replace(explanation, story=(first, lag, *others), change=weakness.change, reason=reason)


def _end_of_copying(facts: Facts, loss: Loss, node: str, fault: RecordedFault) -> int | None:
    """Return since when a replica had reported the end that it had after the fault. None unless the leader had reported
    more, since a system that tells no ends reports the same for all."""
    ends = [(one.node, one.time, one.end) for one in facts.observed.of_group(loss.group) if one.end is not None]
    own = [(time, end) for name, time, end in ends if name == node]
    last = next((end for time, end in own if time >= fault.inject_end), None)
    of_leader = max((end for name, time, end in ends if name == loss.holder and time <= fault.inject_end), default=0)
    if last is None or last >= of_leader:
        return None
    changed = max((time for time, end in own if end != last and time < fault.inject_end), default=-1)
    return next(time for time, _ in own if time > changed)


# --- Causes of losses in systems whose replicas can diverge. They take messages that older and newer ones outlive.

SPLIT_BRAIN: Final = "split-brain"


def split_brain(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A partition or a pause left several leaders, and the messages were acknowledged before only one remained."""
    meta = facts.history.meta
    if not meta.claims.may_split:
        return None
    for fault in reversed(proven_faults(facts, SPLITTING, group.nodes, 0)):
        until = last_effect(fault) + GRACE_NS
        overlaps = [one for one in leader_overlaps(facts, loss.group) if fault.inject_begin <= one.begin <= until]
        end = max((one.end for one in overlaps), default=0)
        if overlaps and fault.inject_begin <= loss.first_ack and loss.last_ack <= end + BEHIND_NS:
            leaders = joined(sorted({node for one in overlaps for node in one.nodes}))
            story = (
                f"{sent_text(loss)}, after {fault.phrase} had split the cluster at {at(fault.inject_begin)}.",
                f"{leaders} each acted as the {meta.words.leader}, and the messages of only one side were kept.",
            )
            return LossExplanation(SPLIT_BRAIN, story, meta.claims.to_copy or Remedy(), (fault,))
    return None


def allowed_split(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A user's program lost only messages from the time of a partition or a pause. Its history does not say who led, so
    this says what the claims allow."""
    meta = facts.history.meta
    if not meta.claims.may_split or meta.program_habits:
        return None
    for fault in reversed(proven_faults(facts, SPLITTING, group.nodes, 0)):
        separates = fault.has(Effect.FREEZES_PROCESS) or any(
            surely_disconnected(facts, *pair) for pair in combinations(group.nodes, 2)
        )
        if separates and fault.inject_begin <= loss.first_ack and loss.last_ack <= last_effect(fault) + GRACE_NS:
            story = (
                f"{sent_text(loss)}, after {fault.phrase} at {at(fault.inject_begin)}.",
                f"These settings allow each side its own {meta.words.leader}, and keep the messages of only one.",
                *promised_to_programs(facts),
            )
            return LossExplanation("allowed-by-setting", story, meta.claims.to_copy or Remedy(), (fault,))
    return None


def unsynchronised_successor(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A follower discarded the messages at its restart, and took over when the leader that had them was stopped."""
    meta = facts.history.meta
    if (found := empty_successor(facts, loss)) is None:
        return None
    story = (
        f"{sent_text(loss)}, and {found.leader.node} came back from a restart at {at(found.rejoined)}.",
        f"A restarted {meta.words.follower} gets only new messages.",
        f"At {at(found.leader.first)} it took over from {found.former.node} without {pronoun(loss)}.",
    )
    change = meta.claims.to_copy or Remedy()
    return LossExplanation("unsynchronised-successor", story, change, (found.restart, found.stop))
