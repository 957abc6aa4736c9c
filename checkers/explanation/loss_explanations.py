"""Explains how acknowledged messages were lost: a function for each known cause, which first proves it from the
history.

If no cause is proven, none is given: a wrong one would be worse. If a setting allowed the loss, the explanation also
says what to set, but only if that setting alone would have kept all lost messages. The sentences use the
system's own words, and its settings come from `responsible_settings`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

import numpy as np

from checkers.explanation.formatting import at, between, capitalized, joined
from checkers.explanation.loss_evidence import (
    BEHIND_NS,
    IN_FLIGHT_NS,
    AbsenceReason,
    Loss,
    Successor,
    absence_reason,
    copies_in_logs,
    destroys_disk,
    disks_lost,
    emptying_restart,
    fatal_fault,
    have_shrunk,
    is_topic_missing,
    led_again,
    may_have_lost_disk,
    node_of,
    only_other_replica,
    proven_faults,
    reported_successor,
    share_queue_offset,
    successor,
    truncated_messages_file,
)
from checkers.explanation.responsible_settings import Weakness, responsible_settings
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TAKES_COPIES, Effect
from checkers.facts.fault_windows import Window
from checkers.history.columns import DRAIN, OK
from checkers.history.meta import APPLICATION, GroupMeta
from checkers.summary import TOPIC_GONE

UNSYNCED_NS: Final = 5_000_000_000
"""How long a replica may keep a message that it has confirmed in memory before it is synced to disk."""


@dataclass(frozen=True, slots=True)
class LossExplanation:
    """How messages were lost, in sentences, the settings (`change`) that would have kept them, and the `faults` that
    the sentences blame. `reason` says without a subject why the messages were acknowledged too early."""

    cause: str
    story: tuple[str, ...]
    change: Mapping[str, str] = field(default_factory=dict)
    faults: tuple[Window, ...] = ()
    reason: str = ""
    afterword: tuple[str, ...] = ()

    def sentences(self, loss: Loss, *, with_reason: bool = True) -> tuple[str, ...]:
        """Return all sentences about a loss."""
        reason = [f"{loss.acknowledger or 'The cluster'} {self.reason}."] if self.reason and with_reason else []
        return (*self.story, *reason, *self.afterword)


def explain_loss(facts: Facts, loss: Loss) -> LossExplanation:
    """Return the explanation of the first cause in CAUSES that is proven; without one, who held the last known copy."""
    meta = facts.history.meta
    group = meta.groups.get(loss.group)
    if meta.flaws:  # no setting is named, since a planted flaw may have caused any loss
        by = f" and acknowledged by {loss.acknowledger}" if loss.acknowledger else ""
        return LossExplanation("planted-flaw", (f"{sent_text(loss)}{by}.",))
    if group is None:  # a user's program need not say where a message went; all groups have the same settings
        proven = (allowed_by_setting(facts, loss, first) for first in list(meta.groups.values())[:1])
    else:
        proven = (cause(facts, loss, group) for cause in CAUSES)
    explanation = next(filter(None, proven), None) or LossExplanation(
        "unknown", (_last_seen(facts, loss), *_promised_to_programs(facts))
    )
    if group is None or not is_topic_missing(facts, loss.group, group.nodes):
        return explanation
    missing = f"The {meta.words.topic} {TOPIC_GONE}"
    return replace(explanation, afterword=(*explanation.afterword, missing))


def _promised_to_programs(facts: Facts) -> list[str]:
    """Return what an acknowledgement meant, if a user's program reported it: few causes can be proven then, and the
    program may have reported too much."""
    meta = facts.history.meta
    if meta.workload != APPLICATION or not meta.groups:
        return []
    group, answer = next(iter(meta.groups.values())), capitalized(meta.words.an_acknowledgement)
    meaning = f"{answer} meant {group.copies} of {len(group.nodes)} copies"
    return [f"{meaning}; check that the program reports a key only after it."]


def sent_text(loss: Loss) -> str:
    """Return the beginning of the first sentence: when the messages were sent."""
    return f"{'It was' if len(loss.rows) == 1 else 'They were'} sent {between(loss.sent, loss.last_ack)}"


def taken_over(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Another replica became leader without having the messages, and a setting allowed an acknowledgement before it had
    them."""
    meta, fault = facts.history.meta, fatal_fault(facts, loss)
    next_leader = _next_leader(facts, loss, group, fault)
    is_promoted = any(
        window.has(Effect.PROMOTES) and loss.holder in window.targets and window.inject_begin <= loss.last_ack
        for window in facts.windows
    )
    weaknesses = responsible_settings(meta, group, is_promoted=is_promoted)
    if next_leader is None or weaknesses.to_copy is None or next_leader.node not in group.nodes:
        return None
    if may_have_lost_disk(facts, next_leader.node, next_leader.since, loss.sent):
        return None  # it may have had the messages, and have lost them with its disk
    copies, change = weaknesses.to_copy.copies, weaknesses.to_copy.change
    copies_text = "one copy" if copies == 1 else f"{copies} of {len(group.nodes)} copies"
    reason = f"{meta.words.acknowledged} with {copies_text}{weaknesses.to_copy.because}"
    until = next_leader.since if fault is None else min(fault.inject_begin, next_leader.since)
    absence = absence_reason(facts, loss, next_leader.node, until)
    if loss.is_anonymous:
        if weaknesses.to_sync and proven_faults(facts, [Effect.LOSES_UNSYNCED], [next_leader.node], loss.first_ack):
            change = {}  # more copies alone may not have kept them
        if absence is None or (absence.how == "behind" and until < loss.first_ack):
            story = f"{sent_text(loss)}, and {_takeover_text(next_leader)} without {_them(loss)}."
            return LossExplanation("taken-over", (story,), change, reason=reason)
    if absence is None:
        return None
    other_nodes = [node for node in group.nodes if node not in (loss.holder, next_leader.node)]
    only_copy = all(
        (other := absence_reason(facts, loss, node, until)) is not None and other.how != "behind"
        for node in other_nodes
    )
    file = truncated_messages_file(facts, loss.holder)
    return LossExplanation(
        "taken-over",
        _story(loss, next_leader, absence, fault, only_copy=only_copy and absence.how != "behind"),
        change,
        _takeover_faults(facts, next_leader, absence, fault),
        reason,
        (f"What {loss.holder} cut off its log when it returned is kept in {file}.",) if file else (),
    )


def _next_leader(facts: Facts, loss: Loss, group: GroupMeta, fault: Window | None) -> Successor | None:
    """Return the replica that went on without the lost messages, by the best evidence that the history has."""
    if loss.is_anonymous:
        return None if emptying_restart(facts, loss, group.nodes) else reported_successor(facts, loss)
    next_leader = successor(facts, loss)
    if next_leader is None and fault is not None and destroys_disk(fault):
        return only_other_replica(facts, loss, group.nodes, fault)
    return next_leader


def _takeover_text(next_leader: Successor) -> str:
    return f"at {at(next_leader.since)} {next_leader.node} {'was promoted' if next_leader.by_hand else 'took over'}"


def _them(loss: Loss) -> str:
    return "it" if len(loss.rows) == 1 else "them"


def _takeover_faults(
    facts: Facts, next_leader: Successor, absence: AbsenceReason, fault: Window | None
) -> tuple[Window, ...]:
    """Return the fault that stopped the holder of the messages, or else those that kept the next leader from them."""
    if fault is not None and (
        destroys_disk(fault) or absence.how == "behind" or fault.inject_begin <= next_leader.since
    ):
        return (fault,)
    return tuple(
        window
        for window in facts.windows
        if absence.how != "behind"
        and window.inject_end == absence.since
        and (window.loses_packets or next_leader.node in window.targets)
    )


def _struck(fault: Window) -> str:
    """Return what a fault did to a node, as the predicate of a sentence."""
    if fault.has_only(Effect.FREEZES_PROCESS):
        return "was paused"
    if fault.effects == {Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED}:
        return "lost its power"
    return "was killed" if fault.only_kills else f"was hit by {fault.title}"


def _story(
    loss: Loss, next_leader: Successor, absence: AbsenceReason, fault: Window | None, *, only_copy: bool
) -> tuple[str, ...]:
    """Return sentences that say when the messages were sent, why the next leader lacked them, and how they were
    lost."""
    sent, node, holder = sent_text(loss), next_leader.node, loss.holder
    them, copies = ("it", "copy") if len(loss.rows) == 1 else ("them", "copies")
    takeover = _takeover_text(next_leader)
    disk_fault = fault if destroys_disk(fault) else None
    if absence.how == "behind":
        beginning = f"{sent}, and {node} did not have {them} yet when"
        if disk_fault is not None:
            return (f"{beginning} the disk of {holder} was destroyed at {at(disk_fault.inject_end)}.",)
        if fault is None:
            return (
                f"{beginning} it {'was promoted' if next_leader.by_hand else 'took over'} at {at(next_leader.since)}.",
            )
        end_of_holder = f"{holder} {_struck(fault)}"
        return (f"{beginning} {end_of_holder} at {at(fault.inject_end)}.", f"{capitalized(takeover)}.")
    separation = f"{node} was down" if absence.how == "down" else f"{holder} could not reach {node}"
    # Messages that were being replicated when the separation began are lost with the others.
    circumstance = (
        f"while {separation}"
        if at(loss.sent) == at(absence.since) or loss.sent >= absence.since
        else (f"and from {at(absence.since)} on {separation}")
    )
    first = f"{sent}, {circumstance}."
    if disk_fault is None:
        return (first, f"{capitalized(takeover)}, which never had {them}.")
    if only_copy:
        return (first, f"{holder} held the only {copies} when its disk was destroyed at {at(disk_fault.inject_end)}.")
    return (
        first,
        f"The disk of {holder} was destroyed at {at(disk_fault.inject_end)}, and {takeover}, which never had {them}.",
    )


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
            f"{sent_text(loss)}, just before {loss.holder} was killed at {at(fault.inject_end)}.",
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
    change = weaknesses.to_sync.change
    afterword: tuple[str, ...] = ()
    if not loss.is_anonymous:
        cuts, whose = _cut_of_holder(facts, loss), ""
    else:
        cuts = _cuts_of_all_copies(facts, loss, group, weaknesses.to_copy)
        if cuts and change and weaknesses.to_copy is not None:  # or the next leader may lack them, although synced
            change = {**weaknesses.to_copy.change, **change}
        fault = fatal_fault(facts, loss)
        if not cuts and fault is not None and fault.has(Effect.LOSES_UNSYNCED) and led_again(facts, loss, fault):
            cuts, afterword = [fault], (f"{loss.holder} led again without {_them(loss)}, before any other replica.",)
        nodes = [node for node in group.nodes if any(cut.touches([node]) for cut in cuts)]
        whose = f" of {'all nodes' if len(nodes) == len(group.nodes) > 1 else joined(nodes)}"
    copies = copies_in_logs(facts, loss)
    if all(copies.get(node) == len(loss.rows) for cut in cuts for node in cut.targets if node in group.nodes):
        return None  # no power was cut, or only that of nodes which still have the messages
    times = joined([at(cut.inject_end) for cut in cuts])
    story = f"{sent_text(loss)}, and not yet synced to disk when the power{whose} went at {times}."
    reason = f"{meta.words.acknowledged} without waiting for the disk{weaknesses.to_sync.because}"
    return LossExplanation("power-lost", (story, *afterword), change, tuple(cuts), reason)


def _cut_of_holder(facts: Facts, loss: Loss) -> list[Window]:
    """Return the power cut of the node that had acknowledged the messages, if the next leader's log lacked them."""
    fault = fatal_fault(facts, loss)
    if fault is None or not fault.has(Effect.LOSES_UNSYNCED):
        return []
    next_leader = successor(facts, loss, fault.inject_end)
    # Another node that was promoted may never have had the messages: then the power failure is no proven cause.
    is_elected = facts.history.meta.elects(loss.group) == "majority"
    return [fault] if next_leader is not None and (next_leader.node == loss.holder or is_elected) else []


def _cuts_of_all_copies(facts: Facts, loss: Loss, group: GroupMeta, to_copy: Weakness | None) -> list[Window]:
    """Return the power cuts after the acknowledgements, if they hit so many replicas that the next leader need not
    have kept a copy, and nothing else explains that."""
    cuts = proven_faults(facts, [Effect.LOSES_UNSYNCED], group.nodes, loss.first_ack - IN_FLIGHT_NS)
    nodes = {node for cut in cuts for node in cut.targets if node in group.nodes}
    if not nodes or loss.last_ack > max(cut.inject_end for cut in cuts) + IN_FLIGHT_NS:
        return []
    if (
        group.copies - len(nodes) > (len(group.nodes) - 1) // 2
        or disks_lost(facts, loss.first_ack).keys() & group.nodes
    ):
        return []
    # A change of the leader alone loses messages that have too few copies.
    return cuts if to_copy is None or len(nodes) == len(group.nodes) else []


def disk_and_power(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The disk with one copy was destroyed, and the next leader had lost its power before it had synced its own
    copy."""
    words, next_leader = facts.history.meta.words, successor(facts, loss)
    disk_fault = disks_lost(facts, loss.last_ack).get(loss.holder)
    if group.elects is not None or next_leader is None or disk_fault is None:
        return None
    power_fault = next(
        (
            window
            for window in facts.windows
            if window.has(Effect.LOSES_UNSYNCED)
            and next_leader.node in window.targets
            and window.injected.holds
            and window.inject_end - loss.last_ack >= 0
            and window.inject_end - loss.first_ack <= UNSYNCED_NS
        ),
        None,
    )
    if power_fault is None:
        return None
    power = f"{next_leader.node} lost its power at {at(power_fault.inject_end)}, before it had synced {_them(loss)}"
    confirms = f"a {words.follower} confirms what it has in memory"
    why = confirms if group.copies > 1 else f"{words.an_acknowledgement} did not wait for it"
    disk = f"The disk of {loss.holder} was destroyed at {at(disk_fault.inject_end)}."
    return LossExplanation(
        "disk-and-power", (f"{sent_text(loss)}, and {power}: {why}.", disk), faults=(power_fault, disk_fault)
    )


def disks_gone(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """More disks were destroyed than the number of copies can survive; no setting of the brokers helps."""
    meta = facts.history.meta
    destroyed_disks = {
        node: window for node, window in disks_lost(facts, loss.last_ack).items() if node in group.electors
    }
    elects_by_majority = meta.elects(loss.group) == "majority"
    too_few_left = (
        group.copies - len(destroyed_disks) + group.votes <= len(group.electors)
        if elects_by_majority
        else len(destroyed_disks) == len(group.nodes)
    )
    if not destroyed_disks or not too_few_left:
        return None
    disks = joined(
        [
            f"{node} ({at(window.inject_end)})"
            for node, window in sorted(destroyed_disks.items(), key=lambda item: item[1].inject_end)
        ]
    )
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
    if meta.workload != APPLICATION and not meta.invisible_ns:
        return None
    later = [window for window in facts.windows if window.injected.holds and window.inject_end >= loss.first_ack]
    change: dict[str, str] = {}
    sentences = []
    faults = []
    weaknesses, answer = responsible_settings(meta, group), capitalized(meta.words.an_acknowledgement)
    takeover = next((window for window in later if window.has(Effect.LOSES_STORE, Effect.PROMOTES)), None)
    if (setting := weaknesses.to_copy) is not None and takeover is not None:
        change |= setting.change
        faults.append(takeover)
        sentences.append(
            f"{answer} meant {setting.copies} of {len(group.nodes)} copies{setting.because}, which allows a "
            f"loss by {takeover.title} at {at(takeover.inject_end)}."
        )
    power = next((window for window in later if window.has(Effect.LOSES_UNSYNCED)), None)
    if (setting := weaknesses.to_sync) is not None and power is not None:
        change |= setting.change
        faults.append(power)
        sentences.append(
            f"{answer} did not wait for the disk{setting.because}, which allows a loss by "
            f"{power.title} at {at(power.inject_end)}."
        )
    if not sentences:
        return None
    return LossExplanation("allowed-by-setting", (f"{sent_text(loss)}.", *sentences), change, tuple(faults))


def came_back_empty(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A node was started again without any of its messages, and led before any other replica did."""
    found = emptying_restart(facts, loss, group.nodes)
    if found is None:
        return None
    (fault, node), words = found, facts.history.meta.words
    struck = f"the disk of {node} was destroyed" if destroys_disk(fault) else f"{node} {_struck(fault)}"
    story = f"{sent_text(loss)}, and {struck} at {at(fault.inject_end)}."
    returned = f"{node} came back empty at {at(fault.heal_end)}"
    spared = [other for other in group.nodes if other not in fault.targets]
    if spared and is_topic_missing(facts, loss.group, group.nodes):
        return None  # nothing shows which node dropped the topic first
    if not spared:
        outcome = f"{returned}: its restart lost every message that was acknowledged before."
    else:
        led = f"before any failover, and stayed {words.leader}" if node == loss.holder else f"and became {words.leader}"
        copied = (
            f"; its {words.follower}s copied it" if have_shrunk(facts, loss.group, spared, fault.heal_begin) else ""
        )
        outcome = f"{returned}, {led}{copied}."
    return LossExplanation("came-back-empty", (story, outcome), faults=(fault,))


def killed_unsynced(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The only replica was killed, and the claims name settings for a loss by a kill."""
    meta = facts.history.meta
    weakness = responsible_settings(meta, group).to_write
    if len(group.nodes) > 1 or weakness is None or not weakness.change:
        return None
    ends = proven_faults(facts, [Effect.ENDS_PROCESS], group.nodes, loss.first_ack - IN_FLIGHT_NS)
    kills = [fault for fault in ends if fault.only_kills]
    last = next((kill for kill in kills if kill.inject_end >= loss.last_ack - IN_FLIGHT_NS), None)
    if last is None or proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], group.nodes, loss.first_ack):
        return None
    kills = kills[: kills.index(last) + 1]
    times = joined([at(kill.inject_end) for kill in kills])
    story = f"{sent_text(loss)}, and the only replica, {group.nodes[0]}, was killed at {times}."
    reason = f"{meta.words.acknowledged} without waiting for the disk{weakness.because}"
    broken = f"A kill should not lose them: {meta.claims.by or 'the system'} claims that they were written."
    sentences = (story, broken) if meta.claims.written else (story,)
    return LossExplanation("killed-unsynced", sentences, weakness.change, tuple(kills), reason)


def corrupted(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A bit was flipped in the store of a replica, and no other fault took data that was promised to be on a disk."""
    flips = proven_faults(facts, [Effect.CORRUPTS_STORE], group.nodes, loss.first_ack)
    cuts = (
        proven_faults(facts, [Effect.LOSES_UNSYNCED], group.nodes, loss.first_ack)
        if _promises_sync(facts, group)
        else []
    )
    if not flips or len(proven_faults(facts, TAKES_COPIES, group.nodes, loss.first_ack)) > len(cuts):
        return None
    nodes = sorted({node for flip in flips for node in flip.targets})
    if cuts and set(nodes) <= set(_replicas_with_all(facts, loss)):
        return None
    times = joined([at(flip.inject_end) for flip in flips])
    promise = f"{facts.history.meta.words.an_acknowledgement} meant {group.copies} of {len(group.nodes)} copies"
    others = f"No other fault damaged a store, and {promise}."
    if cuts:
        cut_times = joined([at(cut.inject_end) for cut in cuts])
        others = f"The power also went at {cut_times}, but {promise}, all synced to disk."
    story = f"{sent_text(loss)}, and a bit was flipped in the store of {joined(nodes)} at {times}."
    return LossExplanation("corrupted", (story, others), faults=tuple(flips))


def gap_after_power_cut(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The promised number of replicas still hold the messages. Each of the others has lost its power since, and no
    other fault has damaged its store."""
    holders, dumps = _replicas_with_all(facts, loss), facts.replicas.final.get(loss.group, ())
    if any(dump.problem is not None for dump in dumps):
        return None
    lacking = [dump.node for dump in dumps if dump.node not in holders]
    cuts = proven_faults(facts, [Effect.LOSES_UNSYNCED], lacking, loss.first_ack)
    is_only_cause = len(proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], lacking, loss.first_ack)) == len(
        cuts
    )
    are_all_cut = bool(lacking) and all(any(cut.touches([node]) for cut in cuts) for node in lacking)
    if len(holders) < group.copies or not is_only_cause or not are_all_cut:
        return None
    times, them = joined([at(cut.inject_end) for cut in cuts]), _them(loss)
    return LossExplanation(
        "gap-after-power-cut",
        (
            f"{sent_text(loss)}, and {joined(lacking)} did not copy {them} after losing power at {times}.",
            f"{joined(holders)} still {'has' if len(holders) == 1 else 'have'} {them}, out of the readers' reach.",
        ),
        faults=tuple(cuts),
    )


def _promises_sync(facts: Facts, group: GroupMeta) -> bool:
    return group.flush == "SYNC_FLUSH" and responsible_settings(facts.history.meta, group).to_sync is None


def _replicas_with_all(facts: Facts, loss: Loss) -> list[str]:
    """Return the nodes whose final dump has all the lost messages."""
    values = facts.history.sends.value[loss.rows]
    return [dump.node for dump in facts.replicas.final.get(loss.group, ()) if np.isin(values, dump.value).all()]


def damaged(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The final read returned all the messages, with other bytes than were sent, and no fault flipped a bit."""
    if not facts.is_damaged(loss.rows).all() or proven_faults(
        facts, [Effect.CORRUPTS_STORE], group.nodes, loss.first_ack
    ):
        return None
    bodies = "its body is" if len(loss.rows) == 1 else "their bodies are"
    return LossExplanation("damaged", (f"{sent_text(loss)} and can be read, but {bodies} damaged.",))


CAUSES: Final[tuple[Callable[[Facts, Loss, GroupMeta], LossExplanation | None], ...]] = (
    damaged,
    past_the_index,
    died_in_memory,
    power_lost,
    taken_over,
    disk_and_power,
    disks_gone,
    allowed_by_setting,
    killed_unsynced,
    came_back_empty,
    corrupted,
    gap_after_power_cut,
)
"""All known causes; the first that is proven explains the loss."""


def _last_seen(facts: Facts, loss: Loss) -> str:
    """Return sentences for a loss without a known cause: which node held the last copy that the history shows."""
    history, time = facts.history, facts.history.events.time
    reads, entries = history.reads, history.entries
    lost = np.zeros(len(history.values), dtype=bool)
    lost[history.sends.value[loss.rows]] = True
    copies_by_node = copies_in_logs(facts, loss)
    sent = f"{sent_text(loss)}, and no known cause explains the loss."
    if copies_by_node:
        nodes_text = joined([f"{node} ({count:,})" for node, count in copies_by_node.items()])
        return f"{sent} In the end there are copies in the log of {nodes_text}, out of the readers' reach."
    sightings = [(loss.last_ack, loss.holder, "acknowledged")] if loss.acknowledger else []
    is_sighting = (entries.value >= 0) & lost[entries.value] & (reads.kind[entries.read] != DRAIN)
    rows = entries.read[is_sighting & (reads.node[entries.read] >= 0) & (reads.type[entries.read] == OK)]
    if len(rows):
        last_read = int(rows[np.argmax(time[reads.returned[rows]])])
        sightings.append(
            (int(time[reads.returned[last_read]]), node_of(facts, int(reads.node[last_read])), "delivered")
        )
    if not sightings:
        return sent
    when, node, event = max(sightings)
    message_text = "the last one" if len(loss.rows) > 1 else "it"
    return f"{sent} {node} held the last copy that was seen: it {event} {message_text} at {at(when)}." if node else sent
