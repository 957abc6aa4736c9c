"""Finds the lost messages that no acknowledgement could have protected, since the broker's settings allow their loss.

For example, an operator had switched off a safeguard, or the broker removed the message for a consumer that never got
the response. Checks and explanations both ask here.
"""

from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from checkers.facts.causes.loss_evidence import BEHIND_NS, Loss, destroys_disk, fatal_fault, next_leader, proven_faults
from checkers.facts.causes.loss_parts import loss_parts
from checkers.facts.facts import Facts
from checkers.facts.faults.changed_settings import ChangedSettings, Safeguard, changed_settings
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.facts.queues.deliveries_under_way import UNDER_WAY_NS
from checkers.facts.queues.message_order import passed_by_consumers, receipts
from checkers.history.columns import NEVER, OK, POLL


class DisabledSafeguard(NamedTuple):
    """A `step` of the plan has made a `change` of settings, without which a `fault` would not have lost messages."""

    change: ChangedSettings
    step: RecordedFault
    fault: RecordedFault


class EmptySuccessor(NamedTuple):
    """After its `restart`, a follower `rejoined` without older messages. It became the `leader` after the `stop` of
    the `former` one."""

    former: Leadership
    leader: Leadership
    restart: RecordedFault
    stop: RecordedFault
    rejoined: int


def allowed_losses(facts: Facts) -> dict[int, str]:
    """Return the lost sends that no acknowledgement protected, by row, each with the reason as a clause.

    No setting allows a planted flaw, a damaged body, or the loss of a message that is still in every log.
    """
    meta = facts.history.meta
    reasons: dict[int, str] = {}
    for loss in () if meta.flaws else loss_parts(facts):
        if loss.group not in meta.groups or loss.in_every_log or facts.is_damaged(loss.rows).all():
            continue
        if (reason := _allowing_reason(facts, loss)) and not may_have_been_delivered(facts, loss):
            reasons |= dict.fromkeys(loss.rows.tolist(), reason)
    return reasons


def _allowing_reason(facts: Facts, loss: Loss) -> str:
    if disabled := disabled_safeguard(facts, loss):
        return disabled.change.clause
    if empty_successor(facts, loss):
        return "the settings let a restarted follower take over without the older messages"
    return ""


def disabled_safeguard(facts: Facts, loss: Loss) -> DisabledSafeguard | None:
    """Return the evidence that a changed setting has allowed a loss, or None.

    A step of the plan must have turned off a safeguard, such as fsync, on the node that acknowledged the messages
    (`loss.holder`). A fault that needs this safeguard, such as a power cut, must have followed.
    """
    last_change = _last_change_before(facts, loss.holder, loss.first_ack)
    if last_change is None:
        return None
    change, step = last_change
    fault = _fault_after_disabled_safeguard(facts, loss, change)
    return None if fault is None else DisabledSafeguard(change, step, fault)


def empty_successor(facts: Facts, loss: Loss) -> EmptySuccessor | None:
    """Return the evidence that a follower discarded the messages at its restart, and took over when the leader that had
    them was stopped; None without it."""
    if not facts.history.meta.claims.followers_restart_empty:
        return None
    ending = [Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS]
    leaders = leaderships(facts, loss.group)
    for former, leader in ((one, later) for one, later in pairwise(leaders) if one.node != later.node):
        restarts = [
            fault
            for fault in proven_faults(facts, ending, [leader.node], 0)
            if loss.last_ack - BEHIND_NS <= _rejoined(facts, loss.group, leader.node, fault) <= former.last
        ]
        if not restarts or former.last > loss.missing_by:
            continue
        stops = proven_faults(facts, [*ending, Effect.FREEZES_PROCESS], [former.node], restarts[-1].heal_end)
        if stops and stops[0].inject_begin <= leader.first:
            rejoined = _rejoined(facts, loss.group, leader.node, restarts[-1])
            return EmptySuccessor(former, leader, restarts[-1], stops[0], rejoined)
    return None


def _last_change_before(facts: Facts, node: str, time: int) -> tuple[ChangedSettings, RecordedFault] | None:
    """Return the last change of a node's settings that may have been made by `time`, with the plan's step that made it;
    None if there is none."""
    changes = [change for change in changed_settings(facts.history) if change.node == node]
    if not changes:
        return None
    # The steps are read again, since `facts.faults` lacks the commands when a check is repeated without them.
    step_by_id = {step.id: step for step in recorded_faults(facts.history, facts.span)}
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


def _rejoined(facts: Facts, group: str, node: str, restart: RecordedFault) -> int:
    """Return when a node first named a leader after a restart, which may be long after its process was started."""
    answers = (status for status in facts.observed.of_group(group) if status.node == node and status.leader)
    return next((status.time for status in answers if status.asked_at >= restart.heal_begin), int(NEVER))


# --- Tells a message that the cluster has lost from one that it removed for a consumer whom the answer never reached.


def may_have_been_delivered(facts: Facts, loss: Loss) -> bool:
    """Tell whether all messages of a loss may have left the queue by deliveries that did not arrive. Where the server
    pushes messages ahead, nothing tells those from what a fault took out of the store."""
    claims = facts.history.meta.claims
    if not (claims.consuming_removes and claims.to_acknowledge_late):
        return False
    return not claims.pops_singly or len(unanswered_pops(facts, loss)) >= len(loss.rows)


def unanswered_pops(facts: Facts, loss: Loss) -> list[RecordedFault]:
    """Return the fault for each failed request that can have removed one of the messages.

    A request that a fault has delayed may be executed until the healing, unless another node leads by then.
    """
    first_ns = _earliest_turn_ns(facts, loss)
    last_ns = int(passed_by_consumers(facts.history, facts.send_queue, loss.rows).max())
    faults = []
    for begin, end in _first_failed_polls(facts):
        for fault in (one for one in facts.faults if one.inject_begin <= end and begin <= one.heal_end):
            may_be_late = loss.next_leader is None and not fault.has(Effect.ENDS_PROCESS)
            executed_by = max(end, fault.heal_end + UNDER_WAY_NS) if may_be_late else end
            if begin <= last_ns and first_ns <= executed_by:
                faults.append(fault)
                break
    return faults


def _earliest_turn_ns(facts: Facts, loss: Loss) -> int:
    """Return a time before which none of the messages was next, since an older one had not been asked for yet."""
    history = facts.history
    time = facts.history.events.time
    sent, read = receipts(history)
    is_older = facts.is_acknowledged_by_send[sent] & (time[history.sends.returned[sent]] < loss.sent)
    is_older &= np.isin(facts.send_queue[sent], facts.send_queue[loss.rows]) & (history.reads.kind[read] == POLL)
    return int(time[history.reads.invoked[read[is_older]]].max(initial=loss.sent))


def _first_failed_polls(facts: Facts) -> Iterator[tuple[int, int]]:
    """Yield the begin and the end of each failed poll that follows a successful one of its consumer. The later ones
    are attempts to connect."""
    events = facts.history.events
    functions = list(facts.history.functions)
    if "poll" not in functions:
        return
    connected: set[int] = set()
    for row in np.flatnonzero((events.f == functions.index("poll")) & (events.type != 0)).tolist():
        process = int(events.process[row])
        if events.type[row] == OK:
            connected.add(process)
        elif process in connected:
            connected.remove(process)
            yield int(events.time[events.partner[row]]), int(events.time[row])
