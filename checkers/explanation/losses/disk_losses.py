"""Explains losses by a disk: a flipped bit, a gap after a power cut, changed bodies, or a full or failing disk."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

import numpy as np

from checkers.explanation.losses.loss_sentences import (
    pronoun,
    sent_text,
    struck_text,
)
from checkers.explanation.losses.loss_story import LossExplanation
from checkers.explanation.losses.responsible_settings import responsible_settings
from checkers.facts.causes.loss_evidence import (
    Loss,
    destroys_disk,
    faults_in_reach,
    first_leader_after,
    proven_faults,
)
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import leaderships
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at, joined


def bit_flips(facts: Facts, loss: Loss, group: GroupMeta) -> list[RecordedFault]:
    """Return the flipped bits that can have damaged the messages, or an earlier one at which the log was cut off."""
    flips = proven_faults(facts, [Effect.CORRUPTS_STORE], group.nodes, loss.gap_begin)
    return [flip for flip in flips if flip.inject_begin <= loss.missing_by]


def corrupted(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """A bit was flipped in the store of a replica, and no other fault took data that was promised to be on a disk."""
    flips = bit_flips(facts, loss, group)
    takers = proven_faults(facts, TAKES_COPIES, group.nodes, loss.gap_begin)
    cuts = [fault for fault in takers if fault.has(Effect.LOSES_UNSYNCED) and _promises_sync(facts, group)]
    if not flips or len(takers) > len(cuts):
        return None
    nodes = sorted({node for flip in flips for node in flip.targets})
    if cuts and set(nodes) <= set(_replicas_with_all(facts, loss)):
        return None
    if _is_beyond_reach_of(facts, loss, flips):
        return None
    times = joined([at(flip.inject_begin) for flip in flips])
    promise = f"{facts.history.meta.words.an_acknowledgement} meant {group.copies} of {len(group.nodes)} copies"
    others = f"No other fault damaged a store, and {promise}."
    if cuts:
        cut_times = joined([at(cut.inject_begin) for cut in cuts])
        others = f"The power was also cut at {cut_times}, but {promise}, all synced to disk."
    story = f"{sent_text(loss)}, and a bit was flipped in the store of {joined(nodes)} at {times}."
    return LossExplanation("corrupted", (story, others), faults=tuple(flips))


def _is_beyond_reach_of(facts: Facts, loss: Loss, flips: list[RecordedFault]) -> bool:
    """Tell whether the undamaged replicas lack the messages too, although only they have led since the flips."""
    flipped = {node for flip in flips for node in flip.targets}
    leaders = {period.node for period in leaderships(facts, loss.group) if period.before >= flips[0].inject_begin}
    dumped = {dump.node for dump in facts.replicas.final.get(loss.group, ()) if dump.complete}
    return bool(leaders) and leaders <= dumped - flipped and not _replicas_with_all(facts, loss)


def gap_after_power_cut(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """The promised number of replicas still hold the messages. Each of the others has lost its power since, and no
    other fault has damaged its store."""
    holders = _replicas_with_all(facts, loss)
    dumps = facts.replicas.final.get(loss.group, ())
    if any(dump.problem is not None for dump in dumps):
        return None
    lacking = [dump.node for dump in dumps if dump.node not in holders]
    harms = proven_faults(facts, [*TAKES_COPIES, Effect.CORRUPTS_STORE], lacking, 0)
    harms = [fault for fault in harms if fault.heal_end >= loss.gap_begin and fault.inject_begin <= loss.missing_by]
    cuts = [fault for fault in harms if fault.has(Effect.LOSES_UNSYNCED)]
    is_only_cause = len(harms) == len(cuts)
    are_all_cut = bool(lacking) and all(any(cut.touches([node]) for cut in cuts) for node in lacking)
    if len(holders) < group.copies or not is_only_cause or not are_all_cut:
        return None
    times = joined([at(cut.inject_begin) for cut in cuts])
    them = pronoun(loss)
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
    if not facts.is_damaged(loss.rows).all() or proven_faults(facts, [Effect.CORRUPTS_STORE], group.nodes, loss.stored):
        return None
    bodies = "its body is" if len(loss.rows) == 1 else "their bodies are"
    return LossExplanation("damaged", (f"{sent_text(loss)} and can be read, but {bodies} damaged.",))


# --- Explains the loss of messages by a node that was stopped or started while its disk was full or failed.

RESTART_ON_FAILING_DISK: Final = "restart-on-failing-disk"
_PHRASE_BY_ERRNO: Final = {"ENOSPC": "was full", "EROFS": "was read-only", "EIO": "returned I/O errors"}
"""By the name of the error, with which the proof of the fault begins."""


def restart_on_failing_disk(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Return an explanation of the loss if a node was restarted while its disk failed, and was the first leader
    afterwards; otherwise None."""
    stops_near_loss = faults_in_reach(facts, loss, [Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS], group.nodes)
    for stop in stops_near_loss:
        leader = group.nodes[0] if len(group.nodes) == 1 else first_leader_after(facts, loss.group, stop)
        was_restarted = stop.heal_seen
        if leader in stop.targets and was_restarted and _disk_fault_at_restart(facts, stop, leader) is not None:
            return _explain_restart(facts, loss, stop, leader)
    return None


def _explain_restart(facts: Facts, loss: Loss, stop: RecordedFault, node: str) -> LossExplanation:
    """Return the sentences that a node was stopped while its disk failed, and came back without the lost messages."""
    story = (
        f"{sent_text(loss)}, and {node} {struck_text(stop)} at {at(stop.inject_begin)}.",
        f"{node} came back without {pronoun(loss)} at {at(stop.heal_end)}.",
    )
    explanation = LossExplanation(RESTART_ON_FAILING_DISK, story, faults=(stop,))
    return with_failing_disk(facts, explanation, node)  # adds a clause such as "while its disk was full"


def with_failing_disk(facts: Facts, explanation: LossExplanation, node: str) -> LossExplanation:
    """Return the explanation of a loss by a node's stop, with a clause such as "while its disk was full" added to its
    first sentence. It is unchanged if the disk had no fault at the stop or the restart."""
    (stop,) = explanation.faults  # the explanation must blame exactly one fault
    disk_fault = _disk_fault_at_restart(facts, stop, node)
    if disk_fault is None:
        return explanation
    error = _error_name(disk_fault, node)
    conjunction = "while" if disk_fault.inject_begin <= stop.inject_end else "and started again while"
    first_sentence, *others = explanation.story
    first_sentence = (
        f"{first_sentence.removesuffix('.')}, {conjunction} its disk {_PHRASE_BY_ERRNO.get(error, 'was failing')}."
    )
    return replace(explanation, story=(first_sentence, *others), faults=(disk_fault, stop))


def _error_name(disk_fault: RecordedFault, node: str) -> str:
    """Return the error, such as ``ENOSPC``, that the lab saw when it verified a node's disk fault; "" if not recorded.

    It is the first word of the probe result under the key "file".
    """
    evidence = disk_fault.evidence.get("inject")
    probe_results = evidence.get(node) if isinstance(evidence, Mapping) else None
    if not isinstance(probe_results, Mapping):
        return ""
    first_word, _, _ = str(probe_results.get("file")).partition(" ")
    return first_word


def _disk_fault_at_restart(facts: Facts, stop: RecordedFault, node: str) -> RecordedFault | None:
    """Return the disk fault, such as a full disk, that was active when the fault `stop` took a node down or when the
    node was restarted; None if there was none."""
    if destroys_disk(stop):  # the data is then gone whether or not the disk worked
        return None
    for fault in facts.faults:
        is_disk_fault = fault.has(Effect.FAILS_DISK) and fault.is_injection_proven and node in fault.targets
        stop_and_restart_times = (stop.inject_end, stop.heal_begin)
        if is_disk_fault and any(fault.inject_end <= instant <= fault.heal_begin for instant in stop_and_restart_times):
            return fault
    return None
