"""Works out the `Facts` of a history once, for all checks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from checkers.drain_rules import DrainRule
from checkers.facts.bound_queues import storing_queues
from checkers.facts.cleanup import possible_cleanup
from checkers.facts.client_absences import cluster_faults
from checkers.facts.deliveries_under_way import caught_by_fault_of_consumer
from checkers.facts.drain import Doubt, Drain, judge_drain, promises, queue_scopes, split_queue
from checkers.facts.fault_windows import Phases, Window, phases, windows
from checkers.facts.hangs import facts_with_restart, history_before
from checkers.facts.observations import Observed, observe
from checkers.facts.queue_logs import QueueLogs, queue_logs
from checkers.facts.replica_dumps import Replicas, load_replicas, values_on_replicas
from checkers.facts.restarts import recorded_hangs
from checkers.facts.retention import Retention, judge_retention
from checkers.facts.run_facts import Facts as Facts
from checkers.facts.run_facts import Lost as Lost
from checkers.facts.send_terms import send_terms
from checkers.facts.subscriptions import named_queues
from checkers.facts.topic_readings import judge_readings
from checkers.history.columns import OK, History, Int, Mask, Sends


def _queues_with_conclusive_dumps(history: History, drain: Drain, replicas: Replicas) -> Iterator[tuple[int, Mask]]:
    """Yield the queues whose final read (drain) cannot prove a loss, but whose replicas' log dumps can.

    Each comes with a mask, indexed by message, of what is in at least one dump.
    """
    inconclusive_queues = drain.doubts.keys()
    queues = [queue for queue in inconclusive_queues if _can_dumps_prove_loss(history, drain, queue)]
    for group, group_queues in _queues_by_group(history, queues).items():
        is_dumped_by_message = values_on_replicas(history, replicas, drain.excluded, group)
        if is_dumped_by_message is not None:  # every surviving replica was read whole
            yield from ((queue, is_dumped_by_message) for queue in group_queues)


def _can_dumps_prove_loss(history: History, drain: Drain, queue: int) -> bool:
    """Tell whether a message's absence from the replicas' log dumps proves that a queue lost it.

    The dumps must have been taken with all faults healed, all nodes running and nothing trimmed.
    """
    required_rules = (DrainRule.HEALED, DrainRule.ALL_RUNNING, DrainRule.RETAINED)
    # `drain.step` looks up the recorded result of a step of the final read.
    were_replicas_read = drain.step(DrainRule.REPLICAS_READ, queue_scopes(history.queues[queue])) is True
    return were_replicas_read and drain.broken_rules(queue).isdisjoint(required_rules)


def _queues_by_group(history: History, queues: Iterable[int]) -> dict[str, list[int]]:
    """Group queue numbers by the replica group that stores them."""
    by_group: dict[str, list[int]] = {}
    for queue in queues:
        by_group.setdefault(split_queue(history.queues[queue]).group, []).append(queue)
    return by_group


def _queues_failing_only_rule(drain: Drain, rule: str) -> list[int]:
    """Return the queues whose final read (drain) is inconclusive only because it broke this rule."""
    return [queue for queue in drain.doubts if drain.broken_rules(queue) == {rule}]


def _removed_by_consuming(history: History, faults: Sequence[Window], queue_of_send: Int) -> Mask:
    """Mark the sends that may be missing from their queue because consuming removes messages in this system.

    The check "delivery" demands that each of them was handled.
    """
    if not history.meta.claims.consuming_removes:
        return np.zeros(len(history.sends), dtype=bool)
    is_received = _received_by_consumers(history)
    return is_received | _dropped_in_delivery(history, faults, queue_of_send, is_received)


def _received_by_consumers(history: History) -> Mask:
    """Mark the sends whose messages a member of a consumer group received."""
    entries = history.entries  # a row for each message that a read returned
    is_read_of_member = history.reads.group >= 0
    return np.isin(history.sends.value, entries.value[is_read_of_member[entries.read]])


def _dropped_in_delivery(history: History, faults: Sequence[Window], queue_of_send: Int, is_received: Mask) -> Mask:
    """With auto-ack, mark the unreceived sends that may have been on their way to a consumer when a fault hit it."""
    sends = history.sends
    has_auto_ack = bool(history.meta.claims.to_acknowledge_late)  # settings to turn auto-ack off; empty if it is off
    unreceived = np.flatnonzero((sends.type == OK) & sends.is_from_workload & ~is_received)
    is_dropped = np.zeros(len(sends), dtype=bool)
    if has_auto_ack and len(unreceived):
        is_dropped[unreceived] = caught_by_fault_of_consumer(history, faults, queue_of_send, unreceived)
    return is_dropped


def _too_new_for_retention(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that retention cannot have deleted, since it deletes the oldest messages first.

    If the final read (drain) began at offset 100, these are the sends at 100 and above. Only queues whose final read
    was sound except for possible trimming (the rule `RETAINED`) are examined.
    """
    is_too_new = np.zeros(len(history.sends), dtype=bool)
    for queue in _queues_failing_only_rule(drain, DrainRule.RETAINED):
        read_offsets = history.entries.offset[drain.entries[queue]]
        are_offsets_known = len(read_offsets) and read_offsets.min() >= 0
        if are_offsets_known:
            is_too_new |= (queue_of_send == queue) & (history.sends.offset >= read_offsets.min())
    return is_too_new


def _overwritten_while_replicas_differ(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends whose offsets hold other messages in the final read (drain), in queues whose replicas differ.

    In such a queue, mere absence proves no loss. A reused offset does: the leader has gone on without the message.
    """
    is_overwritten = np.zeros(len(history.sends), dtype=bool)
    for queue in _queues_failing_only_rule(drain, DrainRule.READY):  # the replicas differed, but all else was in order
        is_overwritten |= (queue_of_send == queue) & _is_offset_reused(history, entry_rows=drain.entries[queue])
    return is_overwritten


def _is_offset_reused(history: History, entry_rows: Int) -> Mask:
    """Mark the overwritten sends: the read messages at `entry_rows` include the send's offset, but not its message."""
    sends = history.sends
    was_offset_read = (sends.offset >= 0) & np.isin(sends.offset, history.entries.offset[entry_rows])
    was_message_read = np.isin(sends.value, history.entries.value[entry_rows])
    return was_offset_read & ~was_message_read


def _expected_in_final_read(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that the final read of the queues (drain) had to find, so that their absence proves a loss."""
    is_expected = (
        _is_queue_conclusive(drain, queue_of_send)  # the queue was read completely, from a healthy cluster
        | _too_new_for_retention(history, drain, queue_of_send)  # the queue was trimmed, but older messages remain
        | _overwritten_while_replicas_differ(history, drain, queue_of_send)
    )
    # The read stops at an end marker, so it may miss a message that was stored after the marker.
    return is_expected & ~_answered_after_end_marker(history.sends, drain, queue_of_send)


def _is_queue_conclusive(drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends whose queue had a conclusive final read. If the queue is unknown (-1), all must have had one."""
    has_queue = queue_of_send >= 0
    is_conclusive: Mask = np.full(len(queue_of_send), drain.is_conclusive_by_queue.all())
    is_conclusive[has_queue] = drain.is_conclusive_by_queue[queue_of_send[has_queue]]
    return is_conclusive


def _answered_after_end_marker(sends: Sends, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that were answered after their queue's end marker (sentinel) was sent. They may lie behind it,
    where the final read stops."""
    marker_event_by_queue = drain.end_marker_event_by_queue
    has_queue = queue_of_send >= 0
    marker_event = np.full(len(sends), -1)  # for each send; -1 without a marker
    marker_event[has_queue] = marker_event_by_queue[queue_of_send[has_queue]]
    is_late: Mask = sends.is_from_workload & (marker_event >= 0) & (sends.returned > marker_event)
    return is_late


def _decided_by_dumps(history: History, drain: Drain, replicas: Replicas, queue_of_send: Int) -> tuple[Mask, Mask]:
    """Return two masks of sends: those for which the replicas' log dumps show whether the message survived, and those
    of them that are in no dump."""
    decided = np.zeros(len(history.sends), dtype=bool)
    absent = np.zeros(len(history.sends), dtype=bool)
    for queue, is_dumped_by_value in _queues_with_conclusive_dumps(history, drain, replicas):
        # A send that was answered after the dump need not be in it.
        is_covered = (queue_of_send == queue) & ~_answered_after_dump(history, replicas, queue)
        decided |= is_covered
        absent |= is_covered & ~is_dumped_by_value[history.sends.value]
    if history.meta.brokers_enqueue_later:  # a stored message may never reach its queue, so only absence decides
        return absent, absent
    return decided, absent


def _answered_after_dump(history: History, replicas: Replicas, queue: int) -> Mask:
    """Mark the workload's sends that were answered after the first replica of a queue was dumped."""
    group = split_queue(history.queues[queue]).group
    first_dump_event = min(dump.index for dump in replicas.final[group])
    return history.sends.is_from_workload & (history.sends.returned > first_dump_event)


class _SendStates(NamedTuple):
    """What is known about each send before losses are judged. All arrays are indexed by send."""

    queue: Int
    is_acknowledged: Mask  # with a promise of durability
    is_weakly_acknowledged: Mask  # without one
    was_ever_read: Mask
    is_in_final_read: Mask
    is_consumed: Mask  # consuming may have removed it


def _send_states(history: History, faults: Sequence[Window], logs: QueueLogs) -> _SendStates:
    """Collect for each send its queue, how it was acknowledged, and whether it was read or consumed."""
    sends = history.sends
    is_acknowledged = promises(history)  # a mask of the sends that the broker promised to keep
    queue_of_send = storing_queues(history, named_queues(history))
    return _SendStates(
        queue=queue_of_send,
        is_acknowledged=is_acknowledged,
        is_weakly_acknowledged=(sends.type == OK) & ~is_acknowledged,
        was_ever_read=logs.was_read_by_value[sends.value],
        is_in_final_read=logs.in_final_read_by_value[sends.value],
        is_consumed=_removed_by_consuming(history, faults, queue_of_send),
    )


def _classify_missing_sends(
    history: History, drain: Drain, replicas: Replicas, retention: Retention, sends: _SendStates
) -> Lost:
    """Classify the acknowledged sends that the final read (drain) did not find: lost, undecided, or expired."""
    if not history.meta.traits.sends_messages:
        none = np.zeros(0, dtype=np.int64)
        return Lost(lost=none, vanished=none, undecided=none, weak=none, weak_undecided=none, removed=none)
    is_lost, is_undecided = _lost_and_undecided_masks(history, drain, replicas, retention, sends)
    return _loss_rows(sends, is_lost, is_undecided, is_expired=_expired_sends(history, retention, sends))


def _lost_and_undecided_masks(
    history: History, drain: Drain, replicas: Replicas, retention: Retention, sends: _SendStates
) -> tuple[Mask, Mask]:
    """Return two masks of the sends that are missing at the end of the run: proven lost, and undecided.

    The proof is a reliable final read (drain), or absence from all replicas' log dumps. If only the dumps are reliable
    and one of them has the message, it has survived and is in neither mask.
    """
    message_by_send = history.sends.value
    # A message is not missing if consuming or retention has rightly removed it.
    is_missing = ~(sends.is_in_final_read | sends.is_consumed | retention.removed[message_by_send])
    may_have_expired = retention.doubtful[message_by_send]
    is_drain_reliable = _expected_in_final_read(history, drain, sends.queue)
    are_dumps_reliable, is_in_no_dump = _decided_by_dumps(history, drain, replicas, sends.queue)
    is_lost = is_missing & (is_drain_reliable | is_in_no_dump) & ~may_have_expired
    is_decided = (is_drain_reliable | are_dumps_reliable) & ~may_have_expired
    return is_lost, is_missing & ~is_decided


def _expired_sends(history: History, retention: Retention, sends: _SendStates) -> Mask:
    """Mark the sends that the final read lacks because a retention limit, not an operator's command, removed them."""
    values = history.sends.value
    is_removed_by_limit: Mask = retention.removed[values] & ~retention.by_commands.excused[values]
    return is_removed_by_limit & ~sends.is_in_final_read


def _loss_rows(sends: _SendStates, is_lost: Mask, is_undecided: Mask, is_expired: Mask) -> Lost:
    """Turn masks of sends into row numbers, split by the kind of acknowledgement and by whether they were read.

    A weak acknowledgement, such as SLAVE_NOT_AVAILABLE, is one that promises no durability.
    """
    return Lost(
        lost=np.flatnonzero(sends.is_acknowledged & is_lost & ~sends.was_ever_read),
        vanished=np.flatnonzero(sends.is_acknowledged & is_lost & sends.was_ever_read),
        undecided=np.flatnonzero(sends.is_acknowledged & is_undecided),
        weak=np.flatnonzero(sends.is_weakly_acknowledged & is_lost),
        weak_undecided=np.flatnonzero(sends.is_weakly_acknowledged & is_undecided),
        removed=np.flatnonzero(sends.is_acknowledged & is_expired),
    )


def _trust_queues_trimmed_by_limits(drain: Drain, sends: _SendStates, is_removed: Mask) -> Drain:
    """Make the final read (drain) of a trimmed queue conclusive if declared limits explain all that it lacks.

    `is_removed` marks the sends that such a limit has deleted.
    """
    if not is_removed.any():  # no limit has acted, so none explains a trimmed queue
        return drain
    is_unexplained = sends.is_acknowledged & ~sends.is_in_final_read & ~is_removed
    trimmed = _queues_failing_only_rule(drain, DrainRule.RETAINED)  # trimming is their only flaw
    explained = [queue for queue in trimmed if not is_unexplained[sends.queue == queue].any()]
    return _without_retention_doubt(drain, explained)


def _without_retention_doubt(drain: Drain, queues: Iterable[int]) -> Drain:
    """Return a copy of the final read's result (`drain`) in which retention is ruled out for these queues.

    `doubts` has the reasons why a queue's missing messages may not be lost. A queue with none left is `decided`.
    """
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    for queue in queues:
        doubts[queue] = tuple(doubt for doubt in doubts[queue] if doubt.rule != DrainRule.RETAINED)
        if not doubts[queue]:
            decided[queue] = True
            del doubts[queue]
    return replace(drain, decided=decided, doubts=doubts)


def _queues_wrongly_reported_trimmed(
    history: History, faults: Sequence[Window], drain: Drain, observed: Observed
) -> list[int]:
    """Return the queues that seemed trimmed by retention at the final read (drain), although the brokers of their group
    cannot have deleted anything."""
    trimmed = [queue for queue in drain.doubts if _is_reported_trimmed(drain, history.queues[queue])]
    wrongly_reported = []
    for group, queues in _queues_by_group(history, trimmed).items():
        reason_to_delete = possible_cleanup(history, faults, observed.of_group(group))
        if not reason_to_delete:
            wrongly_reported += queues
    return wrongly_reported


def _is_reported_trimmed(drain: Drain, queue_name: str) -> bool:
    """Tell whether the lab reported that a queue had not retained its oldest messages."""
    has_retained_all = drain.step(DrainRule.RETAINED, queue_scopes(queue_name))  # None without a report
    return has_retained_all is False


def _distrust_queues_where_retention_hides_loss(
    history: History, drain: Drain, retention: Retention, queue_of_send: Int, lost: Lost
) -> Drain:
    """Make the final read (drain) inconclusive for each queue in which a retention limit may hide a loss.

    Such a queue is no longer `decided`, and gets retention as the reason (`doubts`) unless it already has one.
    """
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    hidden_sends = _sends_hidden_by_retention(history, retention, lost)
    their_queues = queue_of_send[hidden_sends]
    for queue in np.unique(their_queues).tolist():
        decided[queue] = False
        doubts.setdefault(queue, (_retention_doubt(history, retention, hidden_sends[their_queues == queue]),))
    return replace(drain, decided=decided, doubts=doubts)


def _retention_doubt(history: History, retention: Retention, send_rows: Int) -> Doubt:
    """Return a doubt that names the retention settings which may have removed the messages of these sends."""
    setting_names = retention.settings(history, history.sends.value[send_rows])
    return Doubt(DrainRule.RETAINED, f"{', '.join(setting_names)} removes old messages")


def _sends_hidden_by_retention(history: History, retention: Retention, lost: Lost) -> Int:
    """Return the rows of the missing sends whose loss cannot be told from their removal by a retention limit.

    If retention would have deleted a message anyway, only a consumer can show whether it was lost before. So in a run
    without consumers, even the messages that certainly expired (`lost.removed`) are included.
    """
    perhaps_removed = _perhaps_removed_by_limit(history, retention, send_rows=lost.undecided)
    if history.meta.consumer_groups:
        return perhaps_removed
    return np.union1d(perhaps_removed, lost.removed)


def _perhaps_removed_by_limit(history: History, retention: Retention, send_rows: Int) -> Int:
    """Return the sends in `send_rows` that retention may or may not have removed (`doubtful`), except those that a
    fault or another step may have lost (`contested`)."""
    messages = history.sends.value[send_rows]
    is_possible: Mask = retention.doubtful[messages] & ~retention.contested[messages]
    return send_rows[is_possible]


def gather(history: History, dumps: Path | None = None, model: Any = None) -> Facts:
    """Derive from a run's history what all checks need (`Facts`), such as its faults and its lost messages.

    `dumps` is the folder with the replicas' logs. `model` judges workloads of calls, such as a key-value store's.
    """
    facts = _derive_facts(history, dumps, model)
    if not (hangs := tuple(recorded_hangs(history))):
        return facts
    # The cluster hung, and the lab has restarted it. The run up to that point is evaluated as well.
    before_restart = _derive_facts(history_before(history, hangs[0].index), dumps, model)
    return facts_with_restart(before_restart, facts, hangs)


def _derive_facts(history: History, dumps: Path | None, model: Any) -> Facts:
    """Derive what all checks need from a history: its faults, the final read of the queues (drain), the replicas' logs,
    what retention has removed, and from those the lost messages."""
    span = phases(history)
    faults = windows(history, span)
    raw_drain, logs, retention = _judge_final_read(history, faults, span)
    replicas = load_replicas(history, dumps)
    sends = _send_states(history, faults, logs)
    observed = observe(history)
    # A queue that lacks its oldest messages proves no loss, unless declared limits explain the gap or the brokers
    # cannot have deleted anything. Settle that before counting the losses.
    drain = _trust_queues_trimmed_by_limits(raw_drain, sends, is_removed=retention.removed[history.sends.value])
    drain = _without_retention_doubt(drain, _queues_wrongly_reported_trimmed(history, faults, drain, observed))
    lost = _classify_missing_sends(history, drain, replicas, retention, sends)
    return Facts(
        history=history,
        span=span,
        windows=faults,
        # Only the missing messages show in which queues retention may hide a loss.
        drain=_distrust_queues_where_retention_hides_loss(history, drain, retention, sends.queue, lost),
        logs=logs,
        replicas=replicas,
        promised=sends.is_acknowledged,
        weak=sends.is_weakly_acknowledged,
        send_queue=sends.queue,
        send_term=send_terms(history, replicas),
        lost=lost,
        observed=observed,
        retention=retention,
        model=model,
    )


def _judge_final_read(history: History, faults: Sequence[Window], span: Phases) -> tuple[Drain, QueueLogs, Retention]:
    """Evaluate the final read (drain), and derive from it what the queues held and what retention has removed."""
    load_end = span.load_end if "load-end" in span.seen else 0  # 0: not recorded
    # If users' own programs made the load, the lab's readings of their topics stand in for the final read.
    drain = judge_readings(history) if history.meta.traits.from_programs else judge_drain(history, faults, load_end)
    logs = queue_logs(history, cluster_faults(history, faults), drain)
    retention = judge_retention(history, faults, drain, logs)
    # Each queue is read twice. If the results differ and there are retention limits, compare them again without the
    # messages that may have expired, which are known only now.
    if drain.unstable and history.meta.claims.limits:
        drain = judge_drain(history, faults, load_end, gone_from=retention.perhaps_gone)
    return drain, logs, retention
