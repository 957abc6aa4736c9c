"""Decides whether a fault may rightly have brought back a message that a consumer had already acknowledged.

The history does not tell which nodes hold a group's progress, nor which node has made a delivery. A step that only may
have been the cause therefore leaves the finding undecided.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.command_effects import command_effects
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_effects import DEGRADES, TAKES_STORE, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import leaderships
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Severity

_DATA_DESTROYING_EFFECTS: Final = (*TAKES_STORE, Effect.CORRUPTS_STORE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Redelivery:
    """When a message first came, when it was acknowledged, and between which times it was delivered again."""

    first_received_ns: int
    ack_sent_ns: int
    ack_confirmed_ns: int
    delivered_after_ns: int
    received_ns: int


class ProgressExemptions:
    """Judges the redeliveries of one queue."""

    def __init__(self, facts: Facts, queue: str) -> None:
        """Collect what can explain a redelivery from this queue: faults, leaders, deleted topics and lost messages."""
        self._faults = facts.cluster_faults
        self._meta = facts.history.meta
        self._leaders_oldest_first = leaderships(facts, split_queue(queue).group)
        self._deletions = [effect.command for effect in command_effects(facts) if effect.is_deletion]
        self._has_lost_messages = _has_lost_messages(facts, queue)

    def judge(self, redelivery: Redelivery) -> tuple[Severity, str]:
        """Return the severity of a redelivery after an acknowledgement, and a clause with its exemption ("" if none).

        A certain cause, such as a deleted topic, makes it a note. A merely possible cause leaves it undecided.
        """
        if reason := next(self._proven_causes(redelivery), ""):
            return Severity.NOTE, f", but {reason}"
        if reason := next(self._possible_causes(redelivery), ""):
            return Severity.UNDECIDED, f", but {reason}"
        return Severity.VIOLATION, ""

    def by_prefetch(self, redelivery: Redelivery, finding: str, evidence: tuple[int, ...]) -> Exemption:
        """Return the exemption that a client had got the message a second time before the confirmation.

        A fault that came afterwards is a confounder, unless a timeout or an earlier fault had made that delivery due.
        """
        unacknowledged = (redelivery.first_received_ns, redelivery.ack_confirmed_ns)
        timeout_s = self._meta.claims.redelivery_s
        has_timed_out = timeout_s and unacknowledged[1] - unacknowledged[0] >= timeout_s * 1e9
        was_due = has_timed_out or self._faults_between(*unacknowledged)
        confounders = () if was_due else self._faults_between(redelivery.ack_confirmed_ns, redelivery.received_ns)
        source = "the buffer of a client library"
        return Exemption(
            kind=ExemptionKind.PREFETCH, source=source, harm=finding, evidence=evidence, confounders=confounders
        )

    def by_older_commit(self, redelivery: Redelivery, finding: str, evidence: tuple[int, ...]) -> Exemption:
        """Return the exemption that the group has moved its own position back. Any fault in between is a confounder."""
        confounders = self._faults_between(redelivery.ack_confirmed_ns, redelivery.received_ns)
        source = "the acknowledgement of an older message"
        return Exemption(
            kind=ExemptionKind.OLDER_COMMIT, source=source, harm=finding, evidence=evidence, confounders=confounders
        )

    def _faults_between(self, begin_ns: int, end_ns: int) -> tuple[str, ...]:
        """Return the ids of the faults that may disturb the servers, and were injected in a span of time."""
        injected = (fault for fault in self._faults if begin_ns <= fault.inject_end and fault.inject_begin <= end_ns)
        return tuple(fault.id for fault in injected if fault.may_disturb_service())

    def _proven_causes(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each proven reason why the server was allowed to forget an acknowledgement: destroyed
        copies, lost unsynced data, a deleted topic, a deposed leader that still served, or a log that lost messages."""
        yield from self._storage_losses(redelivery)
        for command in self._deletions:
            if _is_between_ack_and_redelivery(command, redelivery):
                yield f"{command.title} has deleted the topic"
        if any(self._may_leave_stale_leader(fault, redelivery) for fault in self._faults):
            deposed = self._stale_leader(redelivery)
            if deposed:
                yield f"{deposed} had been replaced by then, and still acted as the leader"
        if self._has_lost_messages:
            yield "the log itself has lost messages, after which a group may start again"

    def _storage_losses(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each fault that was allowed to erase a consumer's acknowledgement before the redelivery.

        Either all guaranteed copies may be destroyed, or unsynced data was dropped and no fsync is guaranteed. Each
        text continues "the server had confirmed its acknowledgement, but …".
        """
        guarantees = self._meta.claims
        nodes_without_copy: set[str] = set()
        for fault in self._faults:
            took_effect = fault.is_injection_proven
            if not (took_effect and _is_between_ack_and_redelivery(fault, redelivery)):
                continue
            if fault.has(*_DATA_DESTROYING_EFFECTS):
                nodes_without_copy.update(fault.targets)
                if len(nodes_without_copy) >= guarantees.copies:
                    yield f"no copy of that need be left after {_fault_text(fault)}"
            elif fault.has(Effect.LOSES_UNSYNCED) and not guarantees.synced:
                yield f"it need not have synced that before {_fault_text(fault)}"

    def _possible_causes(self, redelivery: Redelivery) -> Iterator[str]:
        """Yield a text for each fault that may have caused a redelivery, although nothing proves that it did."""
        for fault in self._faults:
            if _may_erase_ack(fault, redelivery):
                yield f"it is not known whether the group's progress had to survive {_fault_text(fault)}"
            elif self._may_leave_stale_leader(fault, redelivery):
                yield f"the delivery may have come from a leader that {_fault_text(fault)} had deposed"

    def _may_leave_stale_leader(self, fault: RecordedFault, redelivery: Redelivery) -> bool:
        """Tell whether a redelivery may have come from an old leader that a fault had cut off.

        Such a leader misses the consumer's acknowledgement and delivers until it steps down. So the fault must begin
        before the acknowledgement, and the redelivery must be possible before the leader has to step down.
        """
        if not may_isolate_node(fault) or self._meta.claims.replicas == 1:
            return False
        began_before_ack = fault.disturbs_from <= redelivery.ack_confirmed_ns
        earliest_delivery_ns = redelivery.delivered_after_ns
        return began_before_ack and earliest_delivery_ns <= self._latest_step_down_ns(fault)

    def _latest_step_down_ns(self, fault: RecordedFault) -> int:
        """Return by when a leader that a fault had cut off must have stepped down: a grace period after the fault."""
        grace_ns = max(MAX_EFFECT_DELAY_NS, self._meta.recovery_ns)
        return end_of(fault) + grace_ns

    def _stale_leader(self, redelivery: Redelivery) -> str:
        """Return a stale leader: one that was replaced before the acknowledgement, and still led at the redelivery.

        Returns "" if there is none. `first` and `last` are the first and the last time at which a node acted as leader.
        """
        leaders_before_ack = [
            leader for leader in self._leaders_oldest_first if leader.first <= redelivery.ack_confirmed_ns
        ]
        for replaced in leaders_before_ack[:-1]:  # the last one is the current leader
            if replaced.last >= redelivery.received_ns:
                return replaced.node
        return ""


def _has_lost_messages(facts: Facts, queue: str) -> bool:
    """Tell whether a queue has lost an acknowledged message."""
    lost_sends = [*facts.lost.never_read_sends, *facts.lost.read_then_lost_sends]
    queues_with_loss = facts.send_queue[lost_sends]
    return facts.history.queue_numbers.get(queue) in queues_with_loss


def may_isolate_node(fault: RecordedFault) -> bool:
    """Tell whether a fault can keep a running node from hearing its peers: by packet loss, a pause or a slowdown."""
    return fault.loses_packets or fault.has(Effect.FREEZES_PROCESS, *DEGRADES)


def _is_between_ack_and_redelivery(fault: RecordedFault, redelivery: Redelivery) -> bool:
    """Tell whether a fault's injection overlaps the time from a message's acknowledgement to its redelivery."""
    return redelivery.ack_sent_ns <= fault.inject_end and fault.inject_begin <= redelivery.received_ns


def _may_erase_ack(fault: RecordedFault, redelivery: Redelivery) -> bool:
    """Tell whether a fault or a command may have erased a stored acknowledgement before its message came again."""
    if fault.inject_begin > redelivery.received_ns:
        return False
    if fault.has(Effect.CORRUPTS_STORE):  # a later restart may discard all that follows the damage
        return True
    if fault.is_command:  # it may take effect after it has returned
        return redelivery.ack_sent_ns <= fault.inject_end + MAX_EFFECT_DELAY_NS
    if fault.has(Effect.FAILS_DISK):  # writes may be lost for as long as it lasts
        return redelivery.ack_sent_ns <= end_of(fault)
    drops_data_at_once = fault.has(Effect.LOSES_UNSYNCED, *TAKES_STORE)  # such as a power cut or a wiped disk
    return drops_data_at_once and _is_between_ack_and_redelivery(fault, redelivery)


def _fault_text(fault: RecordedFault) -> str:
    """Return how a finding names a fault: by title and id, or only by title for an operator's command."""
    return fault.title if fault.is_command else f"{fault.title} ({fault.id})"
