"""What each fault of a run has met, for the rule of `checkers.risk`."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Final

import numpy as np

from checkers.facts.backlogs import backlogs_at
from checkers.facts.client_absences import hits_only_clients
from checkers.facts.deliveries_under_way import hits_consumer
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import HARMLESS_EFFECTS, TAKES_STORE, Effect
from checkers.facts.fault_sends import fault_sends, untested_windows
from checkers.facts.fault_windows import Window
from checkers.facts.group_deliveries import occurrences
from checkers.facts.outages import MIN_OUTAGE_NS
from checkers.facts.subscriptions import unsubscribed_values
from checkers.history.columns import HANDLE, NEVER, Int
from checkers.risk import FaultRisk, Hit, RiskGap

_MOVE_REPLICAS: Final = (*TAKES_STORE, Effect.ADDS_MEMBER, Effect.ADDS_GROUP)


def fault_risks(facts: Facts) -> dict[str, FaultRisk]:
    """Return for each fault that took effect, by its id, what it hit and whether it put any message at risk.

    The result is empty if messages are missing, since any fault may have taken one that was under way. It is also empty
    for a user's programs, whose history does not say what their consumers did, and for workloads without messages.
    """
    if not facts.history.meta.traits.sends_messages:  # a gate counts its writes during each fault instead
        return {}
    lost = facts.lost
    if (
        facts.history.meta.traits.from_programs
        or not facts.windows
        or len(lost.never_read_sends)
        or len(lost.read_then_lost_sends)
    ):
        return {}
    run = _Run(facts)
    effective = (window for window in facts.windows if window.is_injection_proven and window.has_hit)
    return {window.id: run.risk_of(window) for window in effective if not window.no_effect}


def _disturbs_nodes(step: Window) -> bool:
    """Tell whether a step on the cluster is known to disturb a node, which a command or a wrong clock is not."""
    return not step.is_command and not step.has(*HARMLESS_EFFECTS)


def _refused_writes(window: Window) -> int | None:
    """Return how often the targets of a full disk have reported a lack of space; None if the fault did not count it."""
    healing = window.evidence.get("heal")
    proofs = [healing.get(node) for node in window.targets] if isinstance(healing, Mapping) else []
    counts = [proof.get("refused_writes") for proof in proofs if isinstance(proof, Mapping)]
    known = [count for count in counts if isinstance(count, int)]
    return sum(known) if known else None


class _Run:
    """Computes once what the faults of one run have in common."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        self._history = facts.history
        self._meta = facts.history.meta
        meta = self._meta
        history = self._history
        self._replicas = {node for group in meta.groups.values() for node in (*group.nodes, *group.learners)}
        # Brokers are the replicas, and all other nodes that have the same role as one of them.
        of_broker_roles = (nodes for nodes in meta.roles.values() if not self._replicas.isdisjoint(nodes))
        self._brokers = self._replicas.union(*of_broker_roles)
        self._sends = fault_sends(facts)
        self._untested_risk_windows = untested_windows(facts)
        self._first_send_ns = int(history.events.time[history.sends.invoked].min(initial=NEVER))

    def risk_of(self, window: Window) -> FaultRisk:
        """Return which part of the system a fault hit, and, if it put no message at risk, the reason."""
        name = f"{window.title} at {window.inject_begin / 1e9:.1f} s"
        if hits_only_clients(self._history, window):
            return FaultRisk(name, Hit.CLIENTS, RiskGap.IDLE_CONSUMER if self._kills_idle_consumer(window) else None)
        if not _disturbs_nodes(window):
            return FaultRisk(name, Hit.NO_NODE, self._why_nothing_at_risk(window))
        hits_brokers = (window.loses_packets or window.touches(self._brokers)) and not window.has_only(Effect.PROMOTES)
        return FaultRisk(name, Hit.BROKERS if hits_brokers else Hit.REST_OF_CLUSTER, self._why_nothing_at_risk(window))

    def _why_nothing_at_risk(self, fault: Window) -> RiskGap | None:
        """Return the first reason why a fault of the cluster put no message at risk; None if it did put one at risk."""
        sends = self._sends[fault.id]
        # A fault before the load's first message tests whether the cluster takes and keeps the later ones.
        precedes_load = fault.inject_end < self._facts.idle.first_load < self._facts.span.load_end
        if self._first_send_ns > fault.heal_end and not precedes_load:
            return RiskGap.NOTHING_SENT
        if self._is_all_deleted_by_commands(fault):
            return RiskGap.ALL_EXCUSED
        if not fault.is_command and self._is_all_expired(fault):
            return RiskGap.ALL_EXPIRED
        if not fault.is_command and self._misses_replicas(fault):
            return RiskGap.NO_REPLICA
        untested = self._untested_risk_windows.get(fault.id)
        if untested is not None:  # no send waited or was acknowledged while the lab blocked replication or fsync
            return RiskGap.STUCK_WINDOW if untested.may_be_stuck else RiskGap.IDLE_WINDOW
        if sends.held == 0:  # None unless the fault stalls the producers' connections
            return RiskGap.NO_SEND_HELD
        if _refused_writes(fault) == 0 and not self._has_disturbed_sends(fault):
            return RiskGap.NO_SPACE_NEEDED
        if not self._meta.claims.consuming_removes or precedes_load:
            return None
        return self._why_queue_had_nothing(fault)

    def _why_queue_had_nothing(self, window: Window) -> RiskGap | None:
        """For a queue that deletes consumed messages, return why it had none for a fault to lose; None if it had."""
        claims = self._meta.claims
        delivery_acknowledges = bool(claims.to_acknowledge_late)
        has_prefetch = not claims.pops_singly
        if delivery_acknowledges and has_prefetch:  # the backlog may have left the queue for a client's buffer
            may_have_lost_delivery = _disturbs_nodes(window) and self._has_unhandled()
            return None if may_have_lost_delivery else RiskGap.REMOVED_BY_DELIVERY
        return None if self._least_backlogs[window.id] else RiskGap.EMPTY_QUEUE

    def _is_all_deleted_by_commands(self, window: Window) -> bool:
        """Tell whether an operator's commands deleted every acknowledged message that a fault could have lost, before
        the consumers had handled it. If the fault is itself a command, the messages sent after it count too."""
        sends = self._history.sends
        is_deleted_by_value = self._facts.retention.by_commands.unverified
        until = self._facts.span.load_end if window.is_command else window.heal_end
        is_acknowledged = self._facts.is_acknowledged_by_send & sends.is_from_workload
        sent_at = self._history.events.time[sends.invoked]
        values_at_risk = sends.value[is_acknowledged & (sent_at <= until)]
        return len(values_at_risk) > 0 and bool(is_deleted_by_value[values_at_risk].all())

    def _is_all_expired(self, window: Window) -> bool:
        """Tell whether retention limits deleted every acknowledged message that a fault could have lost, and none of
        them was seen after the injection."""
        facts = self._facts
        if not len(facts.lost.removed):
            return False
        sends = self._history.sends
        at_stake = np.flatnonzero(
            facts.is_acknowledged_by_send & (self._history.events.time[sends.invoked] <= window.heal_begin)
        )
        if not len(at_stake) or not np.isin(at_stake, facts.lost.removed).all():
            return False
        return facts.retention.last_sighting(sends.value[at_stake]) < window.inject_end

    def _has_disturbed_sends(self, fault: Window) -> bool:
        """Tell whether a send that began during a fault was repeated, or failed or had to wait at a group that the
        fault hit. A repeated send names only its last queue."""
        facts = self._facts
        sends = self._history.sends
        failed_slow_or_retried = self._disturbed_sends
        sent_at = self._history.events.time[sends.invoked[failed_slow_or_retried]]
        during_fault = failed_slow_or_retried[(fault.inject_end <= sent_at) & (sent_at < fault.heal_begin)]
        groups_not_hit = {name for name, group in self._meta.groups.items() if not fault.touches(group.nodes)}
        addressed_groups = {facts.group_of(queue) for queue in np.unique(facts.send_queue[during_fault]).tolist()}
        return bool(addressed_groups - groups_not_hit) or bool((sends.attempts[during_fault] > 1).any())

    @cached_property
    def _disturbed_sends(self) -> Int:
        """The row numbers of the sends that were not acknowledged, were retried, or took longer than
        `MIN_OUTAGE_NS`."""
        sends = self._history.sends
        time = self._history.events.time
        is_late = time[sends.returned] - time[sends.invoked] > MIN_OUTAGE_NS  # one that never returned is not promised
        return np.flatnonzero(~self._facts.is_acknowledged_by_send | (sends.attempts > 1) | is_late)

    def _misses_replicas(self, window: Window) -> bool:
        """Tell whether a fault hit only brokers that hold no replica of the topic.

        That is never assumed for a network cut, for a rolling restart, or once replicas may have moved.
        """
        brokers_without_replica = self._brokers - self._replicas
        if window.loses_packets or window.roll or not brokers_without_replica.issuperset(window.targets):
            return False
        if window.has(Effect.ADDS_MEMBER, Effect.ADDS_GROUP):
            return False
        earlier = (other for other in self._facts.windows if other.inject_begin < window.inject_begin)
        return not any(fault.has(*_MOVE_REPLICAS) for fault in earlier)

    @cached_property
    def _least_backlogs(self) -> dict[str, int]:
        """How many messages were waiting for a consumer when each fault was injected, by the fault's id.

        It is the smaller of the counts at the injection's beginning and end, since consumers go on during a shutdown.
        """
        windows = self._facts.windows
        instants = [instant for window in windows for instant in (window.inject_begin, window.inject_end)]
        least = backlogs_at(self._facts, instants).reshape(-1, 2).min(axis=1)
        return {window.id: int(count) for window, count in zip(windows, least, strict=True)}

    def _has_unhandled(self) -> bool:
        """Tell whether the consumers lack a message, which a fault may have taken on its way."""
        values = self._history.sends.value[self._facts.is_acknowledged_by_send]
        return bool(self._meta.consumer_groups) and bool((self._last_handled_ns[values] == NEVER).any())

    def _kills_idle_consumer(self, window: Window) -> bool:
        """Tell whether a consumer was killed when all acknowledged messages were handled, and none came again."""
        history = self._history
        if not (window.only_kills and self._meta.consumer_groups and hits_consumer(history, window)):
            return False
        is_acknowledged = self._facts.is_acknowledged_by_send
        sent_at = history.events.time[history.sends.invoked]
        earlier_values = history.sends.value[is_acknowledged & (sent_at < window.inject_end)]
        return bool((self._last_handled_ns[earlier_values] < window.inject_begin).all())

    @cached_property
    def _last_handled_ns(self) -> Int:
        """For each message (by value number), when a consumer last finished handling it; NEVER if a consumer group that
        subscribes to it has not handled it."""
        history = self._history
        times = np.zeros(len(history.values), dtype=np.int64)
        for group in self._meta.consumer_groups:
            events = occurrences(history, group, HANDLE).last_events(history)
            handled = np.where(events >= 0, history.events.time[events], NEVER)
            np.maximum(times, handled, out=times, where=~unsubscribed_values(history, group))
        return times
