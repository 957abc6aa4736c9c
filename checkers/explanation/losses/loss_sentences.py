"""Phrases from which the explanations of message losses are built, such as when a node became the leader.

This module also finds the lost keys that a user's program reported as stored when no acknowledgement was possible.
"""

from typing import Final

import numpy as np

from checkers.facts.causes.loss_evidence import (
    BEHIND_NS,
    AbsenceReason,
    Loss,
    Successor,
    copies_in_logs,
    destroys_disk,
    node_of,
    truncated_messages_file,
)
from checkers.facts.causes.weaker_promises import weaker_promises
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.message_order import IN_FLIGHT_NS
from checkers.facts.service.serving_conditions import surely_down
from checkers.history.columns import DRAIN, OK, Int
from checkers.text.formatting import at, between, capitalized, joined, many

NO_KNOWN_CAUSE: Final = ", and no known cause explains the loss"


def sent_text(loss: Loss) -> str:
    """Return the beginning of the first sentence, without its subject: when the messages were sent."""
    return f"{'was' if len(loss.rows) == 1 else 'were'} sent {between(loss.sent, loss.last_ack)}"


def takeover_text(next_leader: Successor) -> str:
    """Return a clause that says when a node became the leader."""
    since = min(next_leader.since, next_leader.reported)
    return f"at {at(since)} {next_leader.node} {'was promoted' if next_leader.by_hand else 'took over'}"


def pronoun(loss: Loss) -> str:
    """Return the word for the lost messages as the object of a sentence."""
    return "it" if len(loss.rows) == 1 else "them"


def struck_text(fault: RecordedFault) -> str:
    """Return what a fault did to a node, as the predicate of a sentence."""
    if fault.has_only(Effect.FREEZES_PROCESS):
        return "was paused"
    if fault.roll:
        return "was stopped for its restart"
    if fault.effects == {Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED}:
        return "lost its power"
    if destroys_disk(fault):
        return "lost its disk"
    if fault.is_orderly_stop:
        return "was stopped with SIGTERM"
    return "was killed" if fault.only_kills else f"was hit by {fault.phrase}"


def takeover_story(
    loss: Loss, next_leader: Successor, absence: AbsenceReason, fault: RecordedFault | None, *, only_copy: bool
) -> tuple[str, ...]:
    """Return sentences that say when the messages were sent, why the next leader lacked them, and how they were
    lost."""
    sent = sent_text(loss)
    node = next_leader.node
    holder = loss.holder
    them, copies = ("it", "copy") if len(loss.rows) == 1 else ("them", "copies")
    takeover = takeover_text(next_leader)
    disk_fault = fault if destroys_disk(fault) else None
    if absence.how == "behind":
        beginning = f"{sent}, and {node} did not have {them} yet when"
        if disk_fault is not None:
            return (f"{beginning} the disk of {holder} was destroyed at {at(disk_fault.inject_begin)}.",)
        if fault is None:
            return (
                f"{beginning} it {'was promoted' if next_leader.by_hand else 'took over'} at {at(next_leader.since)}.",
            )
        end_of_holder = f"{holder} {struck_text(fault)}"
        return (f"{beginning} {end_of_holder} at {at(fault.inject_begin)}.", f"{capitalized(takeover)}.")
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
        return (first, f"{holder} held the only {copies} when its disk was destroyed at {at(disk_fault.inject_begin)}.")
    return (
        first,
        f"The disk of {holder} was destroyed at {at(disk_fault.inject_begin)}, and {takeover}, which never had {them}.",
    )


def after_takeover(facts: Facts, loss: Loss, absence: AbsenceReason) -> tuple[str, ...]:
    """Return sentences about the former leader: whether it acknowledged long after its separation had ended, and where
    it has kept the lost messages."""
    sentences = []
    if absence.how == "apart" and loss.last_ack - BEHIND_NS > absence.until:
        sentences.append(f"The separation ended at {at(absence.until)}, and {loss.holder} still went on acknowledging.")
    return (*sentences, *kept_tail_texts(facts, loss))


def kept_tail_texts(facts: Facts, loss: Loss) -> tuple[str, ...]:
    """Return a sentence with the file in which the former leader has kept the lost messages, if it has."""
    file = truncated_messages_file(facts, loss.holder)
    return (f"What {loss.holder} cut off its log when it returned is kept in {file}.",) if file else ()


def acknowledges_weakly(facts: Facts) -> bool:
    """Tell whether a user's program was seen to report keys without the acknowledgement that the settings promise."""
    return bool(facts.history.meta.program_habits or _unacknowledged_count(facts))


def no_cause_clause(facts: Facts) -> str:
    """Return the clause which says that the cause of a loss is unknown. With a user's program it speaks only of the
    cluster, since the next sentences may point to a mistake of that program."""
    if facts.history.meta.traits.from_programs:
        return ", and no known cause in the cluster explains the loss"
    return NO_KNOWN_CAUSE


def last_seen_text(facts: Facts, loss: Loss) -> str:
    """Return sentences for a loss without a known cause: which node held the last copy that the history shows."""
    history = facts.history
    time = facts.history.events.time
    reads = history.reads
    entries = history.entries
    lost = np.zeros(len(history.values), dtype=bool)
    lost[history.sends.value[loss.rows]] = True
    copies_by_node = copies_in_logs(facts, loss)
    sent = f"{sent_text(loss)}{'' if acknowledges_weakly(facts) else no_cause_clause(facts)}."
    if copies_by_node:
        nodes_text = joined([f"{node} ({count:,})" for node, count in copies_by_node.items()])
        return f"{sent} In the end there are copies in the log of {nodes_text}, out of the readers' reach."
    is_sighting = (entries.value >= 0) & lost[entries.value] & (reads.kind[entries.read] != DRAIN)
    rows = entries.read[is_sighting & (reads.node[entries.read] >= 0) & (reads.type[entries.read] == OK)]
    if not len(rows):
        return sent
    read_times = time[reads.returned[rows]]
    last_read = int(rows[np.argmax(read_times)])
    node = node_of(facts, int(reads.node[last_read]))
    delivered = (
        f"delivered {'one of them' if len(loss.rows) > 1 else 'it'} at {at(int(time[reads.returned[last_read]]))}"
    )
    return f"{sent} {node} last {delivered}." if node else sent


def promised_to_programs(facts: Facts) -> list[str]:
    """Return what an acknowledgement meant, if a user's program reported it: few causes can be proven then, and the
    program may have reported too much."""
    meta = facts.history.meta
    if not meta.traits.from_programs or not meta.groups:
        return []
    if meta.program_habits:
        return meta.program_habits
    if text := _unacknowledged_text(facts):
        return [text]
    if meta.programs_wait_for:
        waits = f"only for a program that waits for {meta.programs_wait_for}"
        return [f"The promise of the lab's own client holds {waits}; check that yours reports a key only after that."]
    group = next(iter(meta.groups.values()))
    answer = capitalized(meta.words.an_acknowledgement)
    meaning = f"{answer} meant {group.copies} of {len(group.nodes)} copies"
    return [f"{meaning}; check that the program reports a key only after it."]


# --- Finds lost keys that a user's program reported when no acknowledgement was possible.


def _unacknowledged_count(facts: Facts) -> int:
    """Return how many lost keys were reported while every group had fewer running replicas than an acknowledgement
    needs. Any such key shows that the program reports more than the brokers acknowledge."""
    history = facts.history
    if not history.meta.traits.from_programs or not history.meta.groups:
        return 0
    rows = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    times: Int = history.events.time[history.sends.returned[rows]]
    is_impossible = np.ones(len(rows), dtype=bool)
    for name, group in history.meta.groups.items():
        running = np.full(len(rows), len(group.nodes))
        for begin, end in (span for node in group.nodes for span in surely_down(facts, node)):
            running -= (begin + IN_FLIGHT_NS <= times) & (times < end)
        weaker = (one.copies for one in weaker_promises(facts) if one.group == name)
        is_impossible &= running < max(1, min([group.copies, history.meta.claims_of(group).copies, *weaker]))
    return int(is_impossible.sum())


def _unacknowledged_text(facts: Facts) -> str:
    """Return a sentence about the keys of `_unacknowledged_count`; empty if there are none."""
    if not (count := _unacknowledged_count(facts)):
        return ""
    answer = facts.history.meta.words.an_acknowledgement
    return f"The program does not wait for {answer}: it reported {many(count, 'lost key')} while too few brokers ran."
