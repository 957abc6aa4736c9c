"""What may rightly bring back a message whose acknowledgement the server had confirmed? A part of C11.

The history does not tell which nodes hold a group's progress, nor which node has made a delivery. A step that only may
have been the cause therefore leaves the finding undecided.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from checkers.facts.command_effects import command_effects
from checkers.facts.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import DEGRADES, TAKES_STORE, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.leaderships import leaderships
from checkers.facts.rivals import end_of
from checkers.verdict import Severity

_DESTROYS_COPY: Final = (*TAKES_STORE, Effect.CORRUPTS_STORE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Redelivery:
    """The times of an acknowledgement, and those between which the server delivered its message again."""

    ack_sent_ns: int
    ack_confirmed_ns: int
    delivered_after_ns: int
    received_ns: int


class ProgressExcuses:
    """Judges the redeliveries of one queue."""

    def __init__(self, facts: Facts, queue: str) -> None:
        """Collect what can explain a redelivery from this queue: faults, leaders, deleted topics and lost messages."""
        self._faults = facts.cluster_windows
        self._meta = facts.history.meta
        self._leaders = leaderships(facts, split_queue(queue).group)
        self._deletions = [effect.command for effect in command_effects(facts) if effect.is_deletion]
        lost_rows = [*facts.lost.never_read_sends, *facts.lost.read_then_lost_sends]
        self._has_lost_messages = facts.history.queue_numbers.get(queue) in facts.send_queue[lost_rows]

    def judge(self, redelivery: Redelivery) -> tuple[Severity, str]:
        """Return the severity of a redelivery, and a clause that says why it is no violation."""
        if reason := next(self._proven_causes(redelivery), ""):
            return Severity.NOTE, f", but {reason}"
        if reason := next(self._possible_causes(redelivery), ""):
            return Severity.UNDECIDED, f", but {reason}"
        return Severity.VIOLATION, ""

    def _proven_causes(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each proven reason why the server was allowed to forget an acknowledgement: destroyed
        copies, lost unsynced data, a deleted topic, a deposed leader that still served, or a log that lost messages."""
        yield from self._storage_losses(redelivery)
        for command in self._deletions:
            if _strikes_between(command, redelivery):
                yield f"{command.title} has deleted the topic"
        if any(self._may_depose(fault, redelivery) for fault in self._faults):
            deposed = self._deposed_leader(redelivery)
            if deposed:
                yield f"{deposed} had been replaced by then, and still acted as the leader"
        if self._has_lost_messages:
            yield "the log itself has lost messages, after which a group may start again"

    def _storage_losses(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each proven fault, between an acknowledgement and the redelivery, that destroyed the last
        promised copy of the acknowledgement, or dropped data that the system does not promise to sync."""
        claims = self._meta.claims
        nodes_without_copy: set[str] = set()
        for fault in self._faults:
            is_proven = fault.is_injection_proven
            if not (is_proven and _strikes_between(fault, redelivery)):
                continue
            if fault.has(*_DESTROYS_COPY):
                nodes_without_copy.update(fault.targets)
                if len(nodes_without_copy) >= claims.copies:
                    yield f"no copy of that need be left after {_fault_text(fault)}"
            elif fault.has(Effect.LOSES_UNSYNCED) and not claims.synced:
                yield f"it need not have synced that before {_fault_text(fault)}"

    def _possible_causes(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each fault that may have caused a redelivery, although nothing proves that it did."""
        for fault in self._faults:
            if _may_erase_ack(fault, redelivery):
                yield f"it is not known whether the group's progress had to survive {_fault_text(fault)}"
            elif self._may_depose(fault, redelivery):
                yield f"the delivery may have come from a leader that {_fault_text(fault)} had deposed"

    def _may_depose(self, fault: Window, redelivery: Redelivery) -> bool:
        """Return whether a fault can have isolated a leader from the confirmation of an acknowledgement until the
        redelivery, so that it went on serving without knowing that it had been replaced."""
        isolates = fault.loses_packets or fault.has(Effect.FREEZES_PROCESS, *DEGRADES)
        if not isolates or self._meta.claims.replicas == 1:
            return False
        noticed_by = end_of(fault) + max(MAX_EFFECT_DELAY_NS, self._meta.recovery_ns)
        return fault.disturbs_from <= redelivery.ack_confirmed_ns and redelivery.delivered_after_ns <= noticed_by

    def _deposed_leader(self, redelivery: Redelivery) -> str:
        """Return a node that had a successor at the confirmation, and called itself the leader until the delivery."""
        leaders_so_far = [leader for leader in self._leaders if leader.first <= redelivery.ack_confirmed_ns]
        replaced = leaders_so_far[:-1]
        return next((leader.node for leader in replaced if leader.last >= redelivery.received_ns), "")


def _strikes_between(fault: Window, redelivery: Redelivery) -> bool:
    """Tell whether a fault's injection overlaps the time from a message's acknowledgement to its redelivery."""
    return redelivery.ack_sent_ns <= fault.inject_end and fault.inject_begin <= redelivery.received_ns


def _may_erase_ack(fault: Window, redelivery: Redelivery) -> bool:
    """Tell whether a fault or a command may have erased a stored acknowledgement before its message came again."""
    if fault.inject_begin > redelivery.received_ns:
        return False
    if fault.has(Effect.CORRUPTS_STORE):  # a later restart may discard all that follows the damage
        return True
    if fault.is_command:
        return redelivery.ack_sent_ns <= fault.inject_end + MAX_EFFECT_DELAY_NS
    if fault.has(Effect.FAILS_DISK):
        return redelivery.ack_sent_ns <= end_of(fault)
    return fault.has(Effect.LOSES_UNSYNCED, *TAKES_STORE) and _strikes_between(fault, redelivery)


def _fault_text(fault: Window) -> str:
    return fault.title if fault.is_command else f"{fault.title} ({fault.id})"
