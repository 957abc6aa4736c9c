"""Explains a loss that became possible when an operator's command changed a node's settings."""

from __future__ import annotations

from typing import Final

from checkers.explanation.loss_evidence import Loss, destroys_disk, fatal_fault
from checkers.explanation.loss_sentences import sent_text, struck_text
from checkers.explanation.loss_story import LossExplanation
from checkers.explanation.stale_leaders import next_leader
from checkers.facts.changed_settings import ChangedSettings, Safeguard, changed_settings
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import windows
from checkers.facts.recorded_fault import RecordedFault
from checkers.history.meta import GroupMeta
from checkers.text.formatting import at

SETTING_CHANGED: Final = "setting-changed"


def setting_changed(facts: Facts, loss: Loss, group: GroupMeta) -> LossExplanation | None:
    """Explain a loss by a changed setting; return None if that is not the cause.

    A step of the plan must have turned off a safeguard, such as fsync, on the node that acknowledged the messages
    (`loss.holder`). A fault that needs this safeguard, such as a power cut, must have followed.
    """
    last_change = _last_change_before(facts, loss.holder, loss.first_ack)
    if last_change is None:
        return None
    change, step = last_change
    fault = _fault_after_disabled_safeguard(facts, loss, change)
    if fault is None:
        return None
    story = (
        f"{sent_text(loss)}, and {loss.holder} {struck_text(fault)} at {at(fault.inject_begin)}.",
        f"After {step.phrase} at {at(step.inject_begin)}, {change.clause}.",
    )
    return LossExplanation(SETTING_CHANGED, story, faults=(step, fault), unpromised=change.clause)


def _last_change_before(facts: Facts, node: str, time: int) -> tuple[ChangedSettings, RecordedFault] | None:
    """Return the last change of a node's settings that may have been made by `time`, with the plan's step that made it;
    None if there is none."""
    changes = [change for change in changed_settings(facts.history) if change.node == node]
    if not changes:
        return None
    # The steps are read again, since `facts.windows` lacks the commands when a check is repeated without them.
    step_by_id = {step.id: step for step in windows(facts.history, facts.span)}
    for change in reversed(changes):
        step = step_by_id.get(change.fault)
        if step is not None and _earliest_change_time(step) <= time:
            return change, step
    return None


def _earliest_change_time(step: RecordedFault) -> int:
    """Return the earliest time at which a step of the plan can have changed a node's settings.

    A command can do so as soon as it begins. A fault does so when its healing restarts the node.
    """
    return step.heal_begin if step.heal_seen and not step.is_command else step.inject_begin


def _fault_after_disabled_safeguard(facts: Facts, loss: Loss, change: ChangedSettings) -> RecordedFault | None:
    """Return the fault that lost messages because a `change` of settings had turned off a safeguard, or None.

    Writing to a file before the acknowledgement guards against a crash, and fsync against a power cut. Replication
    (`COPIES`) guards against a failover or a lost disk. `change.dropped` lists the safeguards that were turned off.
    """
    for safeguard, threat in ((Safeguard.WRITE, Effect.ENDS_PROCESS), (Safeguard.SYNC, Effect.LOSES_UNSYNCED)):
        fault = fatal_fault(facts, loss, effects=[threat])  # such a fault of the node that acknowledged them
        # Neither writes nor syncs would have helped against the loss of the disk.
        if safeguard in change.dropped and fault is not None and not destroys_disk(fault):
            return fault
    return _failover_or_disk_loss(facts, loss) if Safeguard.COPIES in change.dropped else None


def _failover_or_disk_loss(facts: Facts, loss: Loss) -> RecordedFault | None:
    """Return the fault that stopped the node with the lost messages, if another took over or its disk was destroyed."""
    fault = fatal_fault(facts, loss)
    has_failed_over = next_leader(facts, loss) is not None
    return fault if has_failed_over or destroys_disk(fault) else None
