"""Decides which anomalies of nodes and replicas are consequences of a known broker defect that the run has met.

A defect explains its own incident, and not what happens to the same servers later.
"""

from collections.abc import Sequence
from functools import cache, partial
from itertools import combinations, pairwise

import numpy as np

from checkers.declarations.check_names import CheckCode
from checkers.explanation.defects.explained_outages import VANISHED_TOPIC, down_until
from checkers.explanation.defects.fork_traces import FORK_FINDINGS, differences
from checkers.explanation.defects.loss_traces import INDEX_MISMATCH
from checkers.explanation.defects.term_traces import TABLES_DIFFER, TERM_FINDINGS, TWO_LEADERS
from checkers.facts.facts import Facts
from checkers.facts.faults.restarts import FAILED_START
from checkers.facts.replica_dumps import Dump
from checkers.history.columns import Int, Mask
from checkers.node_logs import traces
from checkers.node_logs.traces import LossTrace
from checkers.results.verdict import Anomaly


class AffectedServers:
    """The nodes and replica groups that the `recognized` incidents have affected."""

    def __init__(self, facts: Facts, recognized: Sequence[LossTrace]) -> None:
        self._facts = facts
        self._node_damage = [
            trace for trace in recognized if trace.outcome == traces.AFTER_CRASH or trace.is_topic_gone
        ]
        self._group_findings = {(trace.group, name) for trace in recognized for name in _findings_of_group(trace)}
        self._group_findings |= {(group, name) for group in _forked_groups(facts, recognized) for name in FORK_FINDINGS}
        may_lack = _sends_of(facts, recognized, traces.LOST, traces.DIVERGED, traces.NEVER_HANDLED)
        is_unindexed = _sends_of(facts, recognized, traces.NOT_INDEXED)
        self._may_lack, self._is_unindexed = may_lack, is_unindexed
        self._diverged_groups = _groups_diverged_only_in(facts, may_lack)
        self._unindexed_groups = groups_of_sends(facts, is_unindexed)
        self._wrong_entries = cache(partial(_wrongly_indexed_records, facts, may_lack, is_unindexed))  # rarely needed
        self._altered_groups = cache(partial(_groups_with_altered_records, facts, may_lack))

    def explain(self, check: str, violation: Anomaly) -> bool:
        """Tell whether a known defect explains a violation whose scope names a node or a replica group."""
        if (violation.scope, violation.type) in self._group_findings:
            return True
        if check == CheckCode.PROCESSES_HEALTHY:
            return any(self._is_part_of(trace, violation) for trace in self._node_damage)
        group, _, _ = violation.scope.partition("/")
        if violation.type == INDEX_MISMATCH and not violation.values:  # its offsets are those of records
            return any((group, offset) in self._wrong_entries() for offset in violation.offsets)
        if check == CheckCode.POSITIONS_GO_FORWARD and violation.type in ("queue-rollback", "queue-max-decrease"):
            is_missing = (self._may_lack | self._is_unindexed) & _sends_to(self._facts, group)
            is_affected = group in self._diverged_groups | self._unindexed_groups
            return is_affected and _is_at_loss_in_queue(self._facts, is_missing, violation)
        if check != CheckCode.REPLICAS_AGREE or group not in self._diverged_groups:
            return False
        if violation.type in (TABLES_DIFFER, "truncated-commit"):
            return _is_at_loss_in_log(self._facts, group, self._may_lack & _sends_to(self._facts, group), violation)
        if violation.type == "commit-beyond-end":  # the replica contradicts itself
            return False
        if violation.type == "ack-before-record":
            return bool(np.isin(violation.ops, self._facts.history.sends.invoked[self._may_lack]).any())
        is_of_records = violation.type in (*FORK_FINDINGS, "bad-checksum", "hole")
        return not is_of_records or group not in self._altered_groups()

    def _is_part_of(self, trace: LossTrace, violation: Anomaly) -> bool:
        """Tell whether a finding about a node is a traced incident, or came before the node had started after it."""
        if violation.scope not in trace.nodes:
            return False
        time = self._facts.history.time_of(max(violation.ops))
        if trace.is_topic_gone:
            return violation.type == VANISHED_TOPIC and time >= trace.last_ack
        if trace.cause == FAILED_START:
            return trace.first_sent <= time < down_until(self._facts, trace)
        return (violation.type, time) == (trace.cause, trace.last_ack)


def groups_of_sends(facts: Facts, sends: list[int] | Mask) -> set[str]:
    """Return the broker groups to which some sends went. They are given as rows or as a mask."""
    return {facts.group_of(queue) for queue in np.unique(facts.send_queue[sends]).tolist()}


def _sends_to(facts: Facts, group: str) -> Mask:
    """Mark the sends that went to a broker group."""
    queues = [queue for queue in range(len(facts.history.queues)) if facts.group_of(queue) == group]
    return np.isin(facts.send_queue, queues)


def _findings_of_group(trace: LossTrace) -> tuple[str, ...]:
    """Return the types of finding that a trace explains in its whole group."""
    if trace.outcome == traces.TERMS_DIFFER:  # that explains no missing records
        return (TABLES_DIFFER,) if trace.lagging else TERM_FINDINGS
    return (TWO_LEADERS,) if trace.outcome == traces.SHARED_TERMS else ()


def _forked_groups(facts: Facts, recognized: Sequence[LossTrace]) -> set[str]:
    """Return the pairs of replicas for each of whose differences a fork is recognized."""
    forks = [trace.group for trace in recognized if trace.outcome == traces.FORKED]
    return {
        group for group in set(forks) if forks.count(group) == len(differences(facts, *facts.replicas.final[group]))
    }


def _sends_of(facts: Facts, recognized: Sequence[LossTrace], *outcomes: str) -> Mask:
    """Mark the sends of the traces with one of these outcomes."""
    is_affected = np.zeros_like(facts.is_acknowledged_by_send)
    is_affected[[row for trace in recognized if trace.outcome in outcomes for row in trace.rows]] = True
    return is_affected


def _wrongly_indexed_records(facts: Facts, may_lack: Mask, is_unindexed: Mask) -> set[tuple[str, int]]:
    """Return the group and the log offset of each record whose wrong index entry follows from defects.

    These are the unindexed records, and those that were not acknowledged and are missing in the same index, since
    traces have only acknowledged messages. A lost message that is still in a log may also displace the record
    that got its position, and shift those that follow.
    """
    sends = facts.history.sends
    unaffected = sends.value[facts.is_acknowledged_by_send & ~is_unindexed & ~may_lack]
    has_lost_position = may_lack.copy()
    for queue in np.unique(facts.send_queue[may_lack]):
        is_in_queue = (facts.send_queue == queue) & (sends.offset >= 0)
        has_lost_position |= is_in_queue & np.isin(sends.offset, sends.offset[is_in_queue & may_lack])
    records: set[tuple[str, int]] = set()
    for group in groups_of_sends(facts, may_lack | is_unindexed):
        dumps = facts.replicas.final.get(group, ())
        is_still_stored = any(np.isin(sends.value[may_lack], dump.value).any() for dump in dumps)
        for dump in dumps:
            is_explained = _with_shifted_records(dump, np.isin(dump.value, sends.value[has_lost_position]))
            is_explained &= is_still_stored
            is_explained |= (dump.indexed == 0) & ~np.isin(dump.value, unaffected)
            records.update((group, offset) for offset in dump.offset[is_explained].tolist())
    return records


def _with_shifted_records(dump: Dump, is_marked: Mask) -> Mask:
    """Mark also the records that follow a marked one in its queue, up to the next that is indexed correctly."""
    is_shifted = is_marked.copy()
    for queue in np.unique(dump.queue[is_marked]):
        for previous, row in pairwise(np.flatnonzero(dump.queue == queue)):
            is_shifted[row] |= is_shifted[previous] and dump.indexed[row] == 0
    return is_shifted


def _groups_diverged_only_in(facts: Facts, is_affected: Mask) -> set[str]:
    """Return the replica groups of the marked sends whose logs differ in no other acknowledged message. The logs are
    compared here, since a finding names only their first difference."""
    unaffected = facts.history.sends.value[facts.is_acknowledged_by_send & ~is_affected]
    return {group for group in groups_of_sends(facts, is_affected) if _replicas_agree_on(facts, group, unaffected)}


def _replicas_agree_on(facts: Facts, group: str, values: Int) -> bool:
    """Tell whether a group's final logs are equal when reduced to the messages in `values`, without duplicates."""
    distinct_orders = set()
    for replica in facts.replicas.final.get(group, ()):
        stored = replica.value[np.isin(replica.value, values)].tolist()
        distinct_orders.add(tuple(dict.fromkeys(stored)))
    return len(distinct_orders) <= 1


def _groups_with_altered_records(facts: Facts, is_affected: Mask) -> set[str]:
    """Return the groups in which the record of an acknowledged send that is not marked fails its checksum, or differs
    between replicas. Retried sends are left out, since two leaders may each have written a record."""
    sends = facts.history.sends
    values = sends.value[facts.is_acknowledged_by_send & ~is_affected & (sends.attempts <= 1)]
    return {
        group
        for group, dumps in facts.replicas.final.items()
        if any(np.isin(dump.value[dump.checksum == 0], values).any() for dump in dumps)
        or any(np.isin(_values_stored_differently(*pair), values).any() for pair in combinations(dumps, 2))
    }


def _values_stored_differently(left: Dump, right: Dump) -> Int:
    """Return the messages whose first records in two logs have the same offset, but another content or term."""
    values, in_left, in_right = np.intersect1d(left.value, right.value, return_indices=True)
    differs = (left.digest[in_left] != right.digest[in_right]) | (left.size[in_left] != right.size[in_right])
    differs |= left.epoch[in_left] != right.epoch[in_right]
    has_same_offset = left.offset[in_left] == right.offset[in_right]
    different: Int = values[differs & has_same_offset]
    return different


# --- Decides whether a finding about positions in a log or a queue lies where some messages were lost.
#
# A lost message may be in no log any more. Its place is between the surviving messages sent before and after it.


def _is_at_loss_in_log(facts: Facts, group: str, is_lost: Mask, violation: Anomaly) -> bool:
    """Tell whether one of the marked sends belongs between the offsets of a finding, in a log that it cites."""
    values = facts.history.sends.value
    for dump in facts.replicas.dumps:
        if dump.group == group and dump.index in violation.ops:
            is_below = np.isin(values, dump.value[dump.offset < min(violation.offsets)])
            is_above = np.isin(values, dump.value[dump.offset >= max(violation.offsets)])
            if _was_sent_between(facts, is_lost, is_below, is_above & ~is_below, violation):
                return True
    return False


def _is_at_loss_in_queue(facts: Facts, is_lost: Mask, violation: Anomaly) -> bool:
    """Tell whether the end of a queue went back over one of the marked sends, or over what was sent along with it."""
    sends = facts.history.sends
    end, former_end = sorted(violation.offsets)
    shown = (status.queues for status in facts.observed.statuses if status.index == max(violation.ops))
    for name in (name for queues in shown for name, (_, shown_end) in queues.items() if shown_end == end):
        is_in_queue = (facts.send_queue == facts.history.queue_numbers.get(name)) & (sends.offset >= 0)
        is_below = is_in_queue & (sends.offset < end)
        is_above = is_in_queue & (sends.offset > former_end)
        is_removed = is_in_queue & ~is_below & ~is_above & (sends.invoked < max(violation.ops))
        if (is_removed & is_lost).any() or _was_sent_between(facts, is_lost, is_below, is_above, violation):
            return True
    return False


def _was_sent_between(facts: Facts, is_lost: Mask, is_below: Mask, is_above: Mask, violation: Anomaly) -> bool:
    """Tell whether a lost message was sent after the surviving ones below a finding, and before those above it.
    Messages that came after the finding's first event may have refilled the positions below it, and do not count."""
    sends = facts.history.sends
    has_survived = facts.is_acknowledged_by_send & ~is_lost
    begin = sends.invoked[has_survived & is_below & (sends.returned < min(violation.ops))].max(initial=-1)
    end = sends.returned[has_survived & is_above].min(initial=max(violation.ops))
    return bool((is_lost & (sends.returned > begin) & (sends.invoked < end)).any())
