"""Decides for each fault of a run whether it could have revealed a loss: did it hit a replica with messages at risk?

For a power cut it also asks whether there was unsynced data. `checkers.results.risk` says what follows for the verdict.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Final

import numpy as np

from checkers.facts.availability.outages import MIN_OUTAGE_NS
from checkers.facts.facts import Facts
from checkers.facts.fault_sends import fault_sends, untested_windows
from checkers.facts.faults.fault_effects import HARMLESS_EFFECTS, TAKES_STORE, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import faults_of_leaders
from checkers.facts.queues.backlogs import backlogs_at, positions_across
from checkers.facts.queues.deliveries_under_way import hits_consumer
from checkers.facts.queues.group_deliveries import occurrences
from checkers.facts.queues.subscriptions import unsubscribed_values
from checkers.facts.service.client_absences import hits_only_clients
from checkers.history.columns import HANDLE, NEVER, History, Int
from checkers.history.meta import Meta
from checkers.results.risk import FaultRisk, Hit, RiskGap

_EFFECTS_THAT_MOVE_REPLICAS: Final = (*TAKES_STORE, Effect.ADDS_MEMBER, Effect.ADDS_GROUP)


def fault_risks(facts: Facts) -> dict[str, FaultRisk]:
    """Return for each fault that took effect, by its id, what it hit and whether it put any message at risk."""
    if not facts.faults or not _can_judge_risks(facts):
        return {}
    if facts.history.meta.traits.from_programs:  # `checkers.programs.risks` finds their other gaps
        risks = effective_faults(facts)
    else:
        assessor = _RiskAssessor(facts)
        risks = {fault.id: assessor.risk_of(fault) for fault in facts.faults if _took_effect(fault)}
    return with_power_risks(facts, risks, partial(_acknowledged_at, facts))


def effective_faults(facts: Facts) -> dict[str, FaultRisk]:
    """Return the name of each fault that took effect and what it hit, by its id. No gap is set."""
    assessor = _RiskAssessor(facts)
    return {fault.id: assessor.without_gap(fault) for fault in facts.faults if _took_effect(fault)}


def _can_judge_risks(facts: Facts) -> bool:
    """Tell whether a run can show that a fault had no message to lose.

    It cannot once a message is lost, since any of the faults may be the cause.
    """
    if not facts.history.meta.traits.sends_messages:
        return False
    lost_count = len(facts.lost.never_read_sends) + len(facts.lost.read_then_lost_sends)
    return lost_count == 0


def _acknowledged_at(facts: Facts, group: str) -> Int:
    """Return when the sends were acknowledged that went to a group, or to one that is not known."""
    history = facts.history
    others = history.meta.groups.keys() - {group}
    elsewhere = [queue for queue in range(len(history.queues)) if facts.group_of(queue) in others]
    is_own = facts.is_acknowledged_by_send & ~np.isin(facts.send_queue, elsewhere)
    acknowledged_at: Int = history.events.time[history.sends.returned[is_own]]
    return acknowledged_at


def _took_effect(fault: RecordedFault) -> bool:
    """Tell whether a fault is proven, found a target, and was not reported as ineffective at its healing."""
    return fault.is_injection_proven and fault.has_hit and not fault.no_effect


def _replica_nodes(meta: Meta) -> set[str]:
    """Return the members and learners of all replica groups."""
    return {node for group in meta.groups.values() for node in (*group.nodes, *group.learners)}


def _broker_nodes(meta: Meta) -> set[str]:
    """Return the replicas, and all other nodes that have the same role as one of them."""
    replicas = _replica_nodes(meta)
    return replicas | {node for peers in meta.roles.values() if replicas.intersection(peers) for node in peers}


def _last_handled_by_group(history: History, group: str) -> Int:
    """Return for each message when a consumer group last handled it: NEVER if unhandled, 0 if not subscribed to."""
    handlings = occurrences(history, group, HANDLE)
    last_event_by_value = handlings.last_events(history)  # -1 without one
    handled_at = np.where(last_event_by_value >= 0, history.events.time[last_event_by_value], NEVER)
    return np.where(unsubscribed_values(history, group), 0, handled_at)


def _disturbs_nodes(step: RecordedFault) -> bool:
    """Tell whether a step is known to disturb a node. Commands and harmless faults, such as a wrong clock, are not."""
    return not step.is_command and not step.has(*HARMLESS_EFFECTS)


def _refused_writes(fault: RecordedFault) -> int | None:
    """Return how many writes a full-disk `fault` refused on all its targets; None if it did not count them."""
    report_by_node = fault.evidence.get("heal")
    reports = [report_by_node.get(node) for node in fault.targets] if isinstance(report_by_node, Mapping) else []
    counts = [report.get("refused_writes") for report in reports if isinstance(report, Mapping)]
    known = [count for count in counts if isinstance(count, int)]
    return sum(known) if known else None


class _RiskAssessor:
    """Computes once what the faults of one run have in common."""

    def __init__(self, facts: Facts) -> None:
        """Look up the nodes and sends of a run once, to judge for each of its faults whether it put messages at
        risk."""
        self._facts = facts
        self._history = facts.history
        self._meta = facts.history.meta
        self._replicas = _replica_nodes(self._meta)
        self._brokers = _broker_nodes(self._meta)
        self._send_counts_by_fault = fault_sends(facts)
        self._untested_risk_windows = untested_windows(facts)  # replication or fsync was blocked, and no send met that
        self._sent_at = facts.history.events.time[facts.history.sends.invoked]
        self._first_send_ns = int(self._sent_at.min(initial=NEVER))

    def risk_of(self, fault: RecordedFault) -> FaultRisk:
        """Return which part of the system a fault hit, and, if it put no message at risk, the reason."""
        risk = self.without_gap(fault)
        if risk.hit is Hit.CLIENTS:
            return replace(risk, gap=RiskGap.IDLE_CONSUMER if self._kills_idle_consumer(fault) else None)
        return replace(risk, gap=self._why_nothing_at_risk(fault))

    def without_gap(self, fault: RecordedFault) -> FaultRisk:
        """Return a fault's name, and which part of the system it hit."""
        hit = Hit.CLIENTS if hits_only_clients(self._history, fault) else self._part_of_cluster_hit(fault)
        return FaultRisk(f"{fault.phrase.removeprefix('the ')} at {fault.inject_begin / 1e9:.1f} s", hit)

    def _part_of_cluster_hit(self, fault: RecordedFault) -> Hit:
        """Return whether a fault disturbed brokers, the rest of the cluster, or no node at all."""
        if not _disturbs_nodes(fault):
            return Hit.NO_NODE
        if fault.has_only(Effect.PROMOTES):  # a promotion does no harm to its target
            return Hit.REST_OF_CLUSTER
        # A network cut may separate brokers even if its targets are other hosts.
        return Hit.BROKERS if fault.loses_packets or fault.touches(self._brokers) else Hit.REST_OF_CLUSTER

    def _why_nothing_at_risk(self, fault: RecordedFault) -> RiskGap | None:
        """Return the first reason why a fault of the cluster put no message at risk; None if it did put one at risk."""
        return (
            self._why_nothing_was_stored(fault)
            or self._why_no_send_was_affected(fault)
            or self._why_queue_had_nothing(fault)
        )

    def _precedes_load(self, fault: RecordedFault) -> bool:
        """Tell whether a fault came before the producers started. It then tests what happens to the later messages."""
        producers_started_at = self._facts.idle.first_load
        return fault.inject_end < producers_started_at < self._facts.span.load_end

    def _why_nothing_was_stored(self, fault: RecordedFault) -> RiskGap | None:
        """Return why a fault's targets had no message whose loss could be detected; None if they may have had one."""
        # A fault that came before the producers were started is exempt: it tests what happens to later messages.
        if self._first_send_ns > fault.heal_end and not self._precedes_load(fault):
            return RiskGap.NOTHING_SENT
        if self._is_all_deleted_by_commands(fault):
            return RiskGap.ALL_EXCUSED  # an operator's command was allowed to delete them all
        if fault.is_command:  # it may act on any node, and on later messages
            return None
        if self._is_loss_hidden_by_retention(fault):
            return RiskGap.ALL_EXPIRED
        return RiskGap.NO_REPLICA if self._hit_only_brokers_without_replica(fault) else None

    def _why_no_send_was_affected(self, fault: RecordedFault) -> RiskGap | None:
        """Return why a fault that is meant to block sends tested none; None if it did, or is of another kind.

        Three kinds block sends: stopping replication or fsync for a time (risk window), stalling connections, and
        filling a disk. The last two have a count, which is None rather than 0 for other faults.
        """
        untested = self._untested_risk_windows.get(fault.id)
        if untested is not None:  # either the sends may have been stuck behind an older fsync, or none met the window
            return RiskGap.STUCK_WINDOW if untested.may_be_stuck else RiskGap.IDLE_WINDOW
        if self._send_counts_by_fault[fault.id].held == 0:
            return RiskGap.NO_SEND_HELD
        if _refused_writes(fault) == 0 and not self._has_disturbed_sends(fault):
            return RiskGap.NO_SPACE_NEEDED
        return None

    def _why_queue_had_nothing(self, fault: RecordedFault) -> RiskGap | None:
        """Return why the queue had no message that a fault could lose; None if it may have had one.

        Where consuming removes messages, consumers may have kept up with the producers, or prefetched everything.
        """
        if not self._meta.claims.consuming_removes or self._precedes_load(fault):
            return None  # consumed messages stay stored, or the fault tests the messages that are sent after it
        if self._prefetch_empties_queue():
            # The queue is empty, but a message that was never handled may have been lost on its way to a consumer.
            may_have_lost_delivery = _disturbs_nodes(fault) and self._has_unhandled_message()
            return None if may_have_lost_delivery else RiskGap.REMOVED_BY_DELIVERY
        return None if self._backlog_by_fault[fault.id] or self._has_tested_position(fault) else RiskGap.EMPTY_QUEUE

    def _has_tested_position(self, fault: RecordedFault) -> bool:
        """Tell whether a fault cost an empty queue its position, or the position outlasted a crash in idle time.

        Under load, a kept position does not suffice: such a plan asks whether messages survive.
        """
        is_idle_crash = fault.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS) and self._facts.idle.covers(
            fault.inject_end
        )
        positions = positions_across(self._facts, fault) if _disturbs_nodes(fault) else ()
        return any(len(one.reusing_sends) or (is_idle_crash and one.has_continued) for one in positions)

    def _prefetch_empties_queue(self) -> bool:
        """Tell whether a backlog leaves the queue for the consumers' buffers, since they prefetch with auto-ack."""
        claims = self._meta.claims
        # `to_acknowledge_late` lists the settings that would turn auto-ack off, so it is empty unless auto-ack is on.
        has_auto_ack = bool(claims.to_acknowledge_late)
        has_prefetch = not claims.pops_singly  # `pops_singly`: consumers take one message at a time
        return has_auto_ack and has_prefetch

    def _is_all_deleted_by_commands(self, fault: RecordedFault) -> bool:
        """Tell whether an operator's commands deleted every acknowledged message that a fault could have lost.

        A deleted message counts only if it was never consumed (`unverified`).
        """
        sends = self._history.sends
        until = self._facts.span.load_end if fault.is_command else fault.heal_end  # a command's effect may last
        messages_at_risk = sends.value[
            self._facts.is_acknowledged_by_send & sends.is_from_workload & (self._sent_at <= until)
        ]
        was_deleted_unconsumed = self._facts.retention.by_commands.unverified[messages_at_risk]
        return len(messages_at_risk) > 0 and bool(was_deleted_unconsumed.all())

    def _is_loss_hidden_by_retention(self, fault: RecordedFault) -> bool:
        """Tell whether retention hides any loss by a fault: it deleted all acknowledged messages that were sent before
        the healing, and none of them was seen after the injection."""
        expired_rows = self._facts.lost.removed
        if not len(expired_rows):
            return False
        rows_at_risk = np.flatnonzero(self._facts.is_acknowledged_by_send & (self._sent_at <= fault.heal_begin))
        if not len(rows_at_risk) or not np.isin(rows_at_risk, expired_rows).all():
            return False
        last_seen_at = self._facts.retention.last_sighting(self._history.sends.value[rows_at_risk])
        return last_seen_at < fault.inject_end

    def _has_disturbed_sends(self, fault: RecordedFault) -> bool:
        """Tell whether a send that failed, was slow or was retried during a fault may have gone to its targets."""
        sent_at = self._sent_at[self._disturbed_sends]
        rows = self._disturbed_sends[(fault.inject_end <= sent_at) & (sent_at < fault.heal_begin)]
        was_retried = self._history.sends.attempts[rows] > 1  # its first attempt may have gone anywhere
        queues = np.unique(self._facts.send_queue[rows]).tolist()
        return bool(was_retried.any()) or any(self._may_hit_queue(fault, queue) for queue in queues)

    def _may_hit_queue(self, fault: RecordedFault, queue: int) -> bool:
        """Tell whether a fault hit the replica group of a queue, or that group is unknown."""
        group = self._meta.groups.get(self._facts.group_of(queue))
        return group is None or fault.touches(group.nodes)

    @cached_property
    def _disturbed_sends(self) -> Int:
        """The row numbers of the sends that were not acknowledged, were retried, or took longer than
        `MIN_OUTAGE_NS`."""
        sends = self._history.sends
        time = self._history.events.time
        is_late = time[sends.returned] - time[sends.invoked] > MIN_OUTAGE_NS  # meaningless for an unanswered send
        return np.flatnonzero(~self._facts.is_acknowledged_by_send | (sends.attempts > 1) | is_late)

    def _hit_only_brokers_without_replica(self, fault: RecordedFault) -> bool:
        """Tell whether a fault hit only brokers that hold no replica of the topic.

        That is never assumed for a network cut, for a rolling restart, or once replicas may have moved.
        """
        brokers_without_replica = self._brokers - self._replicas
        if fault.loses_packets or fault.roll or not brokers_without_replica.issuperset(fault.targets):
            return False
        if fault.has(Effect.ADDS_MEMBER, Effect.ADDS_GROUP):
            return False
        earlier = (other for other in self._facts.faults if other.inject_begin < fault.inject_begin)
        return not any(earlier_fault.has(*_EFFECTS_THAT_MOVE_REPLICAS) for earlier_fault in earlier)

    @cached_property
    def _backlog_by_fault(self) -> dict[str, int]:
        """How many messages were waiting for a consumer when each fault was injected, by the fault's id.

        It is the smaller of the counts at the injection's beginning and end, since consumers go on during a shutdown.
        """
        faults = self._facts.faults
        instants = [instant for fault in faults for instant in (fault.inject_begin, fault.inject_end)]
        least = backlogs_at(self._facts, instants).reshape(-1, 2).min(axis=1)
        return {fault.id: int(count) for fault, count in zip(faults, least, strict=True)}

    def _has_unhandled_message(self) -> bool:
        """Tell whether some acknowledged message was never handled by a consumer group that subscribes to it."""
        acknowledged = self._history.sends.value[self._facts.is_acknowledged_by_send]
        return bool(self._meta.consumer_groups) and bool((self._last_handled_ns[acknowledged] == NEVER).any())

    def _kills_idle_consumer(self, fault: RecordedFault) -> bool:
        """Tell whether a fault killed a consumer that had nothing left to do."""
        kills_consumer = fault.only_kills and self._meta.consumer_groups and hits_consumer(self._history, fault)
        return bool(kills_consumer) and self._was_all_handled_before(fault)

    def _was_all_handled_before(self, fault: RecordedFault) -> bool:
        """Tell whether every acknowledged message from before a fault was handled before it, and never again."""
        # The fault struck at some time from `inject_begin` to `inject_end`.
        was_sent = self._facts.is_acknowledged_by_send & (self._sent_at < fault.inject_end)
        last_handled_at = self._last_handled_ns[self._history.sends.value[was_sent]]  # NEVER if unhandled
        return bool((last_handled_at < fault.inject_begin).all())

    @cached_property
    def _last_handled_ns(self) -> Int:
        """For each message (by value number), when a consumer last finished handling it; NEVER if a consumer group that
        subscribes to it has not handled it."""
        latest: Int = np.zeros(len(self._history.values), dtype=np.int64)
        for group in self._meta.consumer_groups:
            latest = np.maximum(latest, _last_handled_by_group(self._history, group))
        return latest


# --- Whether the power cuts of a run met unsynced data, for the rule of `checkers.results.risk`.
#
# No history shows when a server syncs. So the claims say whether an acknowledgement waits for the disk, and if it does
# not, whatever was acknowledged just before a cut counts as unsynced.

UNSYNCED_NS: Final = 1_000_000_000
"""For so long after its acknowledgement, a message counts as unsynced."""


def with_power_risks(
    facts: Facts, risks: Mapping[str, FaultRisk], acknowledged_at: Callable[[str], Int]
) -> dict[str, FaultRisk]:
    """Return the risks by fault id, completed for each power cut of a group that acknowledges without a sync.

    `acknowledged_at` returns the times of the acknowledgements that may have come from a group. A plan that may skip
    its faults, as that of a search, demands nothing of a single one, so its risks stay as they are.
    """
    meta = facts.history.meta
    completed = dict(risks)
    cuts = [fault for fault in facts.faults if fault.id in risks and fault.has(Effect.LOSES_UNSYNCED)]
    if not cuts or meta.skip_missed or meta.claims.leader_synced:
        return completed
    times_by_group = {name: acknowledged_at(name) for name, group in meta.groups.items() if not group.is_synced}
    of_leaders = faults_of_leaders(facts)
    for cut in cuts:
        groups = [name for name in times_by_group if cut.touches(meta.groups[name].nodes)]
        together = [other for other in cuts if other.inject_begin <= cut.inject_begin <= other.heal_end]
        may_lose = any(_allows_loss(facts, group, together, of_leaders) for group in groups)
        # A window before the cut holds data back on purpose, and has a gap of its own if it met no send.
        has_met = any(cut.risk_window is not None or _has_fresh(times_by_group[group], cut) for group in groups)
        gap = RiskGap.NOTHING_UNSYNCED if may_lose and not has_met else risks[cut.id].gap
        has_tested = has_met and gap is None
        completed[cut.id] = replace(risks[cut.id], gap=gap, may_lose_unsynced=may_lose, met_unsynced=has_tested)
    return completed


def _has_fresh(acknowledged_at: Int, cut: RecordedFault) -> bool:
    return bool(((cut.inject_begin - UNSYNCED_NS < acknowledged_at) & (acknowledged_at < cut.inject_end)).any())


def _allows_loss(facts: Facts, name: str, cuts: Sequence[RecordedFault], of_leaders: set[str]) -> bool:
    """Tell whether simultaneous cuts may cost a group what it has not synced.

    That takes all its nodes; or its leader, with as many nodes as an acknowledgement has copies; or a leader that
    nobody replaces, since its followers discard what it has lost.
    """
    meta = facts.history.meta
    group = meta.groups[name]
    cuts = [cut for cut in cuts if cut.touches(group.nodes)]
    hit = [node for node in group.nodes if any(cut.touches([node]) for cut in cuts)]
    if len(hit) == len(group.nodes):
        return True
    is_promoted = any(fault.has(Effect.PROMOTES) and fault.touches(group.nodes) for fault in facts.faults)
    leads_again = meta.elects(name) in ("by-hand", "never") and not is_promoted
    hits_leader = meta.elects(name) == "leaderless" or any(cut.id in of_leaders for cut in cuts)
    return hits_leader and (leads_again or len(hit) >= group.copies)
