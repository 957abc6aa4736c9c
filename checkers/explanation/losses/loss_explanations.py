"""Explains how acknowledged messages were lost, by trying each known cause until the history proves one.

If no cause is proven, none is given: a wrong one would be worse. If a setting allowed the loss, the explanation also
says what to set, but only if that setting alone would have kept all lost messages. The sentences use the
system's own words, and its settings come from `responsible_settings`.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.declarations.remedy import Remedy, combined
from checkers.explanation.command_explanations import AFTER_COMMAND, explain_by_command
from checkers.explanation.coverage_sentences import CONDITIONS
from checkers.explanation.limit_explanations import eviction_text, last_eviction_ns
from checkers.explanation.losses.consumer_losses import discarded_while_idle, popped_unanswered
from checkers.explanation.losses.disk_losses import (
    bit_flips,
    corrupted,
    damaged,
    gap_after_power_cut,
    restart_on_failing_disk,
    with_failing_disk,
)
from checkers.explanation.losses.lone_leaders import (
    SPLIT_BRAIN,
    acknowledged_alone,
    allowed_split,
    only_copy_destroyed,
    split_brain,
    unsynchronised_successor,
    with_lone_leader,
)
from checkers.explanation.losses.loss_course import course_text
from checkers.explanation.losses.loss_sentences import (
    acknowledges_weakly,
    last_seen_text,
    promised_to_programs,
    pronoun,
    sent_text,
    struck_text,
)
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.explanation.losses.responsible_settings import Weakness, responsible_settings
from checkers.explanation.losses.returned_replicas import explain_by_follower_ahead, explain_by_uncopied_beginning
from checkers.explanation.losses.takeover_losses import (
    TAKEN_OVER,
    allowing_settings,
    disk_and_power,
    stale_leader,
    successor_lost_power,
    taken_over,
)
from checkers.explanation.losses.unreleased_messages import held_back
from checkers.explanation.transaction_explanations import advice_for_transactions, has_only_delays
from checkers.facts.causes.allowed_losses import disabled_safeguard, may_have_been_delivered
from checkers.facts.causes.loss_evidence import (
    BEHIND_NS,
    Loss,
    copies_in_logs,
    destroys_disk,
    disks_lost,
    emptying_restart,
    fatal_fault,
    faults_in_reach,
    first_leader_after,
    have_shrunk,
    is_topic_missing,
    led_again,
    may_precede,
    proven_faults,
    share_queue_offset,
    successor,
)
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import LOSES_DATA, SILENCES, TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.risk_windows import RiskWindow, Stopped
from checkers.facts.queues.transactions import transactions_of
from checkers.facts.service.serving_conditions import surely_down
from checkers.history.meta import GroupMeta
from checkers.results.figure_names import PLANTED_FLAW, UNKNOWN, WEAK_ACKNOWLEDGEMENT
from checkers.text.formatting import at, capitalized, joined


def explain_loss(facts: Facts, loss: Loss) -> LossExplanation:
    """Return the explanation of the first cause in CAUSES that is proven, unless a change of the leader had taken the
    messages before; without one, who held the last known copy."""
    meta = facts.history.meta
    group = meta.groups.get(loss.group)
    if meta.flaws:
        return unexplained(facts, loss)
    if may_have_been_delivered(facts, loss):
        return popped_unanswered(facts, loss) or unexplained(facts, loss)
    if group is None:  # a user's program need not say where a message went; all groups have the same settings
        allowing = (allowed_by_setting, allowed_split)
        proven = (cause(facts, loss, first) for first in list(meta.groups.values())[:1] for cause in allowing)
    else:
        proven = (cause(facts, loss, group) for cause in CAUSES)
    explanation = next(filter(None, proven), None)
    if explanation is None or (explanation.cause == TAKEN_OVER and not explanation.faults):
        explanation = explain_by_command(facts, loss) or explanation
    if explanation is None:
        return unexplained(facts, loss)
    if group is not None and explanation.faults and explanation.cause not in (SPLIT_BRAIN, AFTER_COMMAND):
        before = min(loss.gone_by, max(fault.inject_begin for fault in explanation.faults) - 1)
        takeover = taken_over(facts, replace(loss, gone_by=before), group)
        if takeover is not None and _came_first(loss, takeover, before):
            explanation = takeover
    return _with_missing_topic(facts, loss, explanation)


def _came_first(loss: Loss, explanation: LossExplanation, fault_at: int) -> bool:
    """Tell whether a takeover had taken the messages before a fault at this time could."""
    if explanation.takeover is not None:
        return explanation.takeover.time <= fault_at
    return _came_after_separation(loss, explanation)


def _came_after_separation(loss: Loss, takeover: LossExplanation) -> bool:
    """Tell whether the next leader cannot have had the messages. That it may have lagged proves nothing if a later
    fault has taken all that it held."""
    separations = (fault for fault in takeover.faults if fault.loses_packets or loss.holder not in fault.targets)
    is_deposed = loss.next_leader is not None and loss.next_leader.first <= loss.first_ack
    return not loss.is_anonymous or is_deposed or any(fault.inject_begin <= loss.first_ack for fault in separations)


def unexplained(facts: Facts, loss: Loss) -> LossExplanation:
    """Return what can be said of a loss without a proven cause."""
    if facts.history.meta.flaws:  # no setting is named, since a planted flaw may have caused any loss
        by = f" and acknowledged by {loss.acknowledger}" if loss.acknowledger else ""
        return LossExplanation(PLANTED_FLAW, (f"{sent_text(loss)}{by}.",))
    course = () if facts.history.meta.traits.from_programs else (course_text(facts, loss),)
    story = (last_seen_text(facts, loss), *course, *allowing_settings(facts, loss), *promised_to_programs(facts))
    faults = faults_in_reach(facts, loss, list(Effect), facts.history.meta.entry_nodes())
    if faults and may_have_been_delivered(facts, loss):
        story += (f"A delivery counts as consumed, so a fault may also have hit {pronoun(loss)} on the way.",)
    cause = WEAK_ACKNOWLEDGEMENT if acknowledges_weakly(facts) else UNKNOWN
    return _with_missing_topic(facts, loss, LossExplanation(cause, story))


def _with_missing_topic(facts: Facts, loss: Loss, explanation: LossExplanation) -> LossExplanation:
    meta = facts.history.meta
    if loss.group not in meta.groups or not is_topic_missing(facts, loss.group, meta.groups[loss.group].nodes):
        return explanation
    text = f"The {meta.words.topic} is gone: every node is up, and answers that it does not exist."
    return replace(explanation, missing_topic=text)


def past_the_index(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Every log has the messages, but the index of their queue skips them, so that no consumer can read them."""
    if not loss.in_every_log or not facts.history.meta.abilities.dumps_logs:
        return None
    shared_count = int(np.count_nonzero(share_queue_offset(facts, loss.group)[facts.history.sends.value[loss.rows]]))
    is_single = len(loss.rows) == 1
    verb, queues, them = ("lies", "its queue", "it") if is_single else ("lie", "their queues", "them")
    cause = f"{sent_text(loss)} and {verb} in every log, but the index of {queues} skips {them}."
    offsets = "Its offset" if is_single else f"The offsets of {shared_count:,}"
    assigned_twice = f"{offsets} in {queues} {'was' if is_single else 'were'} assigned twice."
    return LossExplanation("past-the-index", (cause, *([assigned_twice] if shared_count else [])))


def died_in_memory(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The broker was killed before it had written the messages to its file, and became leader again without them."""
    weakness = responsible_settings(facts.history.meta, group).to_write
    if weakness is None or loss.is_anonymous:
        return None
    fault = fatal_fault(facts, loss)
    if fault is None or not fault.only_kills or fault.inject_end - loss.first_ack > BEHIND_NS:
        return None
    next_leader = successor(facts, loss, fault.inject_end)
    if next_leader is None or next_leader.node != loss.holder:
        return None
    return LossExplanation(
        "died-in-memory",
        (
            f"{sent_text(loss)}, just before {loss.holder} {struck_text(fault)} at {at(fault.inject_begin)}.",
            f"{loss.holder} had not written that to its file yet{weakness.because}.",
        ),
        weakness.change,
        (fault,),
    )


def power_lost(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The power failed before the messages were synced to disk, and the next leader had a log without them."""
    meta = facts.history.meta
    weaknesses = responsible_settings(meta, group)
    if weaknesses.to_sync is None:
        return None
    if len(group.nodes) == 1 and weaknesses.to_write and not meta.claims.written and _first_kill(facts, loss, group):
        return None  # the kill before the cut may have taken them
    change = weaknesses.to_sync.change
    afterword: tuple[str, ...] = ()
    if not loss.is_anonymous:
        cuts = _cut_of_holder(facts, loss)
        whose = ""
    else:
        cuts = _cuts_of_all_copies(facts, loss, group, weaknesses.to_copy)
        if cuts and change and weaknesses.to_copy is not None:  # or the next leader may lack them, although synced
            change = combined([weaknesses.to_copy.change, change])
        fault = fatal_fault(facts, loss, LOSES_DATA)
        if not cuts and fault is not None and not destroys_disk(fault) and led_again(facts, loss, fault):
            cuts = [fault]
            afterword = (f"{loss.holder} led again without {pronoun(loss)}, before any other replica.",)
        nodes = [node for node in group.nodes if any(cut.touches([node]) for cut in cuts)]
        whose = f" of {'all nodes' if len(nodes) == len(group.nodes) > 1 else joined(nodes)}"
    copies = copies_in_logs(facts, loss)
    if all(copies.get(node) == len(loss.rows) for cut in cuts for node in cut.targets if node in group.nodes):
        return None  # no power was cut, or only that of nodes which still have the messages
    times = joined([at(cut.inject_begin) for cut in cuts])
    may_lag = _is_deposed(loss) and weaknesses.to_copy is not None and not afterword
    state = "not yet replicated or not yet synced" if may_lag else "not yet synced"
    story = f"{sent_text(loss)}, and {state} to disk when the power{whose} was cut at {times}."
    reason = f"{meta.words.acknowledged} without waiting for the disk{weaknesses.to_sync.because}"
    return LossExplanation("power-lost", (story, *afterword), change, tuple(cuts), reason)


def _cut_of_holder(facts: Facts, loss: Loss) -> list[RecordedFault]:
    """Return the power cut of the node that had acknowledged the messages, if the next leader's log lacked them."""
    fault = fatal_fault(facts, loss, [Effect.LOSES_UNSYNCED])
    if fault is None:
        return []
    next_leader = successor(facts, loss, fault.inject_end)
    # Another node that was promoted may never have had the messages: then the power failure is no proven cause.
    is_elected = facts.history.meta.elects(loss.group) == "majority"
    return [fault] if next_leader is not None and (next_leader.node == loss.holder or is_elected) else []


def _is_deposed(loss: Loss) -> bool:
    """Tell whether another node may have taken over before the log went on without the messages."""
    return loss.next_leader is not None and may_precede(loss.next_leader, loss.gone_by, loss.is_displaced)


def _cuts_of_all_copies(facts: Facts, loss: Loss, group: GroupMeta, to_copy: Weakness | None) -> list[RecordedFault]:
    """Return the power cuts until so many replicas were hit that the next leader need not have kept a copy, without
    those whose nodes a later one hit again; nothing if that never happened, or if something else explains it."""
    is_deposed = _is_deposed(loss)
    cuts: list[RecordedFault] = []
    nodes: set[str] = set()
    for cut in faults_in_reach(facts, loss, LOSES_DATA, group.nodes):
        if destroys_disk(cut):
            return []
        hit = set(cut.targets) & set(group.nodes)
        cuts = [*(one for one in cuts if set(one.targets) & nodes - hit), cut]
        nodes = nodes | hit
        # A change of the leader alone loses messages that have too few copies, and a leader that goes on loses none.
        is_enough = to_copy is None and group.copies - len(nodes) <= (len(group.nodes) - 1) // 2
        if len(nodes) == len(group.nodes) or (is_enough and (is_deposed or not loss.holder or loss.holder in nodes)):
            return cuts
    return []


def disks_gone(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """More disks were destroyed than the number of copies can survive; no setting of the brokers helps."""
    meta = facts.history.meta
    is_majority = meta.elects(loss.group) == "majority"
    fatal_count = max(1, group.copies + group.votes - len(group.electors)) if is_majority else len(group.nodes)
    destroyed_disks = disks_lost(facts, loss, group.electors)
    if not 0 < fatal_count <= len(destroyed_disks):
        return None
    disks = joined([f"{node} ({at(fault.inject_begin)})" for node, fault in destroyed_disks.items()])
    destroyed = f"disk of {disks} was" if len(destroyed_disks) == 1 else f"disks of {disks} were"
    meant = f"{capitalized(meta.words.an_acknowledgement)} meant {group.copies} of {len(group.electors)} copies"
    copies_sentence = f"{meant}, and then the {destroyed} destroyed."
    return LossExplanation(
        "disks-gone", (f"{sent_text(loss)}.", copies_sentence), faults=tuple(destroyed_disks.values())
    )


def allowed_by_setting(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A user's program or a gRPC client lost messages before a fault against which a setting gives no protection.
    Neither learns which broker answered, so this says what the setting allows, and not what each replica held."""
    meta = facts.history.meta
    if not meta.traits.from_programs and not meta.invisible_ns:
        return None
    proven = (fault for fault in facts.faults if fault.is_injection_proven and fault.inject_begin <= loss.gone_by)
    replicas = [node for one in meta.groups.values() for node in one.nodes]
    later = [fault for fault in proven if fault.inject_end >= loss.first_ack and fault.touches(replicas)]
    change = Remedy()
    sentences = []
    faults = []
    weaknesses = responsible_settings(meta, group)
    answer = capitalized(meta.words.an_acknowledgement)
    takeover = next((fault for fault in later if fault.has(Effect.LOSES_STORE, Effect.PROMOTES)), None)
    if (setting := weaknesses.to_copy) is not None and takeover is not None:
        change = combined([change, setting.change])
        faults.append(takeover)
        at_most = "at most " if meta.programs_wait_for else ""
        sentences.append(
            f"{answer} meant {at_most}{setting.copies} of {len(group.nodes)} copies"
            f"{setting.because}, which allows a loss by {takeover.phrase} at {at(takeover.inject_begin)}."
        )
    power = next((fault for fault in later if fault.has(Effect.LOSES_UNSYNCED)), None)
    if (setting := weaknesses.to_sync) is not None and power is not None:
        change = combined([change, setting.change])
        faults.append(power)
        sentences.append(
            f"{answer} did not wait for the disk{setting.because}, which allows a loss by "
            f"{power.phrase} at {at(power.inject_begin)}."
        )
    if not sentences:
        return None
    sentences += promised_to_programs(facts) if meta.programs_wait_for else []
    return LossExplanation("allowed-by-setting", (f"{sent_text(loss)}.", *sentences), change, tuple(faults))


def came_back_empty(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A node was started again without any of its messages, and led before any other replica did."""
    found = emptying_restart(facts, loss, group.nodes)
    if found is None:
        return None
    fault, node = found
    words = facts.history.meta.words
    struck = f"the disk of {node} was destroyed" if destroys_disk(fault) else f"{node} {struck_text(fault)}"
    story = f"{sent_text(loss)}, and {struck} at {at(fault.inject_begin)}."
    returned = f"{node} came back empty at {at(fault.heal_end)}"
    spared = [other for other in group.nodes if other not in fault.targets]
    if is_topic_missing(facts, loss.group, group.nodes):
        if spared:
            return None  # nothing shows which node dropped the topic first
        outcome = f"{node} came back without the {words.topic} at {at(fault.heal_end)}."  # its files may be there
    elif not spared:
        outcome = f"{returned}: its restart lost every message that was acknowledged before."
    else:
        led = f"before any failover, and stayed {words.leader}" if node == loss.holder else f"and became {words.leader}"
        if node == loss.holder and group.elects == "in-sync":
            led = f"and became {words.leader} again, since no other replica had been elected"
        copied = (
            f"; its {words.follower}s copied it" if have_shrunk(facts, loss.group, spared, fault.heal_begin) else ""
        )
        outcome = f"{returned}, {led}{copied}."
    meta = facts.history.meta
    explanation = LossExplanation("came-back-empty", (story, outcome), faults=(fault,))
    if group.elects == "in-sync" and destroys_disk(fault):  # only there does a lag keep followers from taking over
        return with_lone_leader(facts, loss, group, explanation, copied_until=loss.last_ack - BEHIND_NS) or explanation
    weakness = responsible_settings(meta, group).to_write
    if weakness is None or not weakness.change or meta.claims.written or not fault.only_kills:
        return with_failing_disk(facts, explanation, node)
    reason = f"{words.acknowledged} without waiting for the disk{weakness.because}"
    return replace(explanation, change=weakness.change, reason=reason)


def killed_unsynced(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The only replica was killed, and the claims name settings for a loss by a kill. If they say that the messages
    were written, a reader must have seen them: otherwise they may never have been stored."""
    meta = facts.history.meta
    weakness = responsible_settings(meta, group).to_write
    if len(group.nodes) > 1 or weakness is None or not weakness.change or (meta.claims.written and loss.last_read < 0):
        return None
    kill = _first_kill(facts, loss, group)
    if kill is None or faults_in_reach(facts, loss, TAKES_COPIES, group.nodes) or bit_flips(facts, loss, group):
        return None
    struck = f"{struck_text(kill)} at {at(kill.inject_begin)}"
    story = [f"{sent_text(loss)}, and the only replica, {group.nodes[0]}, {struck}."]
    slow_disks = proven_faults(facts, [Effect.SLOWS_DISK], group.nodes, 0)
    if meta.claims.written:
        story.append(f"A kill should not lose them: {meta.claims.by or 'the system'} claims that they were written.")
    elif any(slow.covers(kill.inject_begin) for slow in slow_disks):
        story.append("Its disk was slow then, so writes had to wait.")
    reason = f"{meta.words.acknowledged} without waiting for the disk{weakness.because}"
    explanation = LossExplanation("killed-unsynced", tuple(story), weakness.change, (kill,), reason)
    return with_failing_disk(facts, explanation, group.nodes[0])


def _first_kill(facts: Facts, loss: Loss, group: GroupMeta) -> RecordedFault | None:
    faults = faults_in_reach(facts, loss, [Effect.ENDS_PROCESS], group.nodes)
    return faults[0] if faults and faults[0].only_kills else None


def elected_unclean(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A node with a flipped bit was restarted while all other replicas were down, and led again before them. No vote of
    a majority compared its log with theirs."""
    if facts.history.meta.elects(loss.group) not in ("in-sync", "any") or len(group.nodes) < 2:
        return None
    if faults_in_reach(facts, loss, TAKES_COPIES, group.nodes):
        return None
    for flip in bit_flips(facts, loss, group):
        for kill in faults_in_reach(facts, loss, [Effect.ENDS_PROCESS], flip.targets):
            node = first_leader_after(facts, loss.group, kill)
            is_damaged = node in flip.targets and node in kill.targets and flip.inject_begin <= kill.heal_end
            others = [other for other in group.nodes if other != node]
            if is_damaged and all(_is_down(facts, other, kill.heal_begin) for other in others):
                restarted = f"was restarted at {at(kill.heal_begin)} while all other replicas were down"
                story = (
                    f"{sent_text(loss)}, and a bit was flipped in the store of {node} at {at(flip.inject_begin)}.",
                    f"{node} {restarted}, and led with its damaged log: an unclean election.",
                )
                return LossExplanation("unclean-election", story, faults=(flip, kill))
    return None


def _is_down(facts: Facts, node: str, time: int) -> bool:
    return any(begin <= time < end for begin, end in surely_down(facts, node))


def evicted(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A node dropped data for lack of memory after the messages were sent, and no fault can have taken them."""
    last_sent = facts.history.time_of(int(facts.history.sends.invoked[loss.rows].max()))
    if facts.cluster_faults or last_eviction_ns(facts) < last_sent:
        return None
    change = facts.history.meta.claims.to_stop_eviction
    return LossExplanation("evicted", (f"{sent_text(loss)}.", eviction_text(facts)), change)


def torn_transaction(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Readers get the other messages of the same transactions, and no fault can have taken a stored message."""
    torn = {part.row for one in transactions_of(facts) if one.is_torn for part in one.parts}
    if not has_only_delays(facts) or not torn.issuperset(loss.rows.tolist()):
        return None
    whose = "its transaction" if len(loss.rows) == 1 else "their transactions"
    story = f"{sent_text(loss)}. The commit succeeded, and readers get only the other half of {whose}."
    return LossExplanation("torn-transaction", (story,), advice_for_transactions(facts))


# --- Explains a loss that became possible when an operator's command changed a node's settings.

SETTING_CHANGED: Final = "setting-changed"


def _setting_changed(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Explain a loss by a safeguard that a step of the plan has turned off; return None if that is not the cause."""
    if (disabled := disabled_safeguard(facts, loss)) is None:
        return None
    change, step, fault = disabled
    story = (
        f"{sent_text(loss)}, and {loss.holder} {struck_text(fault)} at {at(fault.inject_begin)}.",
        f"After {step.phrase} at {at(step.inject_begin)}, {change.clause}.",
    )
    return LossExplanation(SETTING_CHANGED, story, faults=(step, fault))


# --- The cause of a loss whose messages were acknowledged in the window before a fault, against the cluster's claims.

LEAD_NS: Final = 200_000_000
"""The copy or the fsync of a message that was sent so shortly before a window may have fallen into it, too."""


def _acknowledged_early(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The messages are those of a window, which has proven that acknowledgements do not wait for what they claim."""
    meta = facts.history.meta
    if meta.traits.from_programs:  # its history does not say when a send began
        return None
    for fault in faults_in_reach(facts, loss, SILENCES, group.nodes):
        window = fault.risk_window
        if window is None or not _has_met(facts, window, loss):
            continue
        if not (claim := _claim(facts, window, group, fault.targets)):
            continue
        period = f"from {at(window.begin)} until {joined(fault.targets)} failed"
        story = (
            f"{sent_text(loss)}, and {CONDITIONS[window.stopped]} {period}.",
            f"{capitalized(meta.words.an_acknowledgement)} should wait for {claim}, but did not.",
        )
        return LossExplanation("acknowledged-early", story, faults=(fault,))
    return None


def _has_met(facts: Facts, window: RiskWindow, loss: Loss) -> bool:
    """Tell whether a lost message was sent and acknowledged within the window, and none was sent long before it."""
    sends = facts.history.sends
    time = facts.history.events.time
    is_inside = (time[sends.invoked[loss.rows]] >= window.begin) & (time[sends.returned[loss.rows]] <= window.end)
    return loss.group in window.groups and loss.sent >= window.begin - LEAD_NS and bool(is_inside.any())


def _claim(facts: Facts, window: RiskWindow, group: GroupMeta, targets: Sequence[str]) -> str:
    """Return what an acknowledgement claims that the window has made impossible; empty if a setting may excuse it."""
    if window.stopped is Stopped.FSYNC:
        return "the disk" if group.is_synced else ""
    is_promoted = any(fault.has(Effect.PROMOTES) and fault.inject_begin < window.end for fault in facts.faults)
    weakness = responsible_settings(facts.history.meta, group, is_promoted=is_promoted).to_copy
    copies = group.copies if weakness is None else weakness.copies
    reachable = len({*targets} & {*group.nodes}) if window.stopped is Stopped.OUTSIDE_REPLICATION else 1
    return f"{copies} of {len(group.nodes)} copies" if copies > reachable else ""


CAUSES: Final[tuple[Callable[[Facts, Loss, GroupMeta], LossExplanation | None], ...]] = (
    damaged,
    evicted,
    discarded_while_idle,
    past_the_index,
    _setting_changed,
    _acknowledged_early,
    died_in_memory,
    power_lost,
    split_brain,
    unsynchronised_successor,
    taken_over,
    disk_and_power,
    successor_lost_power,
    disks_gone,
    allowed_by_setting,
    killed_unsynced,
    came_back_empty,
    only_copy_destroyed,
    acknowledged_alone,
    explain_by_uncopied_beginning,
    explain_by_follower_ahead,
    elected_unclean,
    corrupted,
    gap_after_power_cut,
    stale_leader,
    restart_on_failing_disk,
    held_back,
    torn_transaction,
)
"""All known causes; the first that is proven explains the loss."""
