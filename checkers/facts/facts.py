"""Works out the `Facts` of a history once, for all checks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np

from checkers.drain_rules import DrainRule
from checkers.facts.bound_queues import storing_queues
from checkers.facts.cleanup import possible_cleanup
from checkers.facts.client_absences import cluster_faults
from checkers.facts.deliveries_under_way import caught_by_fault_of_consumer
from checkers.facts.drain import Doubt, Drain, judge_drain, promises, queue_scopes, split_queue
from checkers.facts.fault_windows import Window, phases, windows
from checkers.facts.hangs import facts_with_restart, history_before
from checkers.facts.observations import Observed, observe
from checkers.facts.queue_logs import QueueLogs, queue_logs
from checkers.facts.replica_dumps import Dump, Replicas, load_replicas, values_on_replicas
from checkers.facts.restarts import recorded_hangs
from checkers.facts.retention import Retention, judge_retention
from checkers.facts.run_facts import Facts as Facts
from checkers.facts.run_facts import Lost as Lost
from checkers.facts.subscriptions import named_queues
from checkers.facts.topic_readings import judge_readings
from checkers.history.columns import OK, History, Int, Mask, Sends


def _decidable_by_replicas(history: History, drain: Drain, replicas: Replicas) -> dict[int, Mask]:
    """For queues whose final read is inconclusive, return by queue number a mask of the values in the replicas' logs.

    A queue is listed only if absence from those logs proves a loss: all faults had healed, nothing was trimmed, and
    every surviving replica was read whole.
    """
    held_by_queue: dict[int, Mask] = {}
    held_by_group: dict[str, Mask | None] = {}
    for queue in drain.doubts:
        name = history.queues[queue]
        scopes = queue_scopes(name)
        required_rules = (DrainRule.HEALED, DrainRule.ALL_RUNNING, DrainRule.RETAINED)
        is_healed_and_untrimmed = drain.broken_rules(queue).isdisjoint(required_rules)
        if not is_healed_and_untrimmed or drain.step(DrainRule.REPLICAS_READ, scopes) is not True:
            continue
        group = split_queue(name).group
        if group not in held_by_group:
            held_by_group[group] = values_on_replicas(history, replicas, drain.excluded, group)
        held = held_by_group[group]
        if held is not None:
            held_by_queue[queue] = held
    return held_by_queue


def _handed_over(history: History, faults: Sequence[Window], queue_of_send: Int, answered: Mask) -> Mask:
    """Mark the sends that may be missing from their queue because consuming removes messages in this system.

    Those are the messages that a consumer received. If a delivery counts as the acknowledgement, they are also those
    that were on their way to a consumer when a fault hit its host. The check "delivery" demands that each was handled.
    """
    sends = history.sends
    entries = history.entries
    claims = history.meta.claims
    if not claims.consuming_removes:
        return np.zeros(len(sends), dtype=bool)
    is_read_by_consumer = history.reads.group[entries.read] >= 0  # for each message that a read returned
    is_consumed: Mask = np.isin(sends.value, entries.value[is_read_by_consumer])
    unreceived = np.flatnonzero(answered & ~is_consumed & sends.is_from_workload)
    delivery_acknowledges = bool(claims.to_acknowledge_late)
    if delivery_acknowledges and len(unreceived):
        is_consumed[unreceived] = caught_by_fault_of_consumer(history, faults, queue_of_send, unreceived)
    return is_consumed


def _beyond_cleanup(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends that retention cannot have deleted, since the final read found a message that is at least as old.

    Only queues are examined in which possible retention is the sole obstacle to proving a loss.
    """
    is_newer = np.zeros(len(history.sends), dtype=bool)
    for queue_number in drain.doubts:
        offsets = history.entries.offset[drain.entries[queue_number]]
        if drain.broken_rules(queue_number) == {DrainRule.RETAINED} and len(offsets) and offsets.min() >= 0:
            is_newer |= (queue_of_send == queue_number) & (history.sends.offset >= offsets.min())
    return is_newer


def _overwritten(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends at whose offsets the final read found other messages, so that the leader has gone on without them.

    Only queues are examined in which unequal replicas are the sole obstacle to proving a loss.
    """
    sends = history.sends
    is_overwritten = np.zeros(len(sends), dtype=bool)
    for queue_number in drain.doubts:
        if drain.broken_rules(queue_number) != {DrainRule.READY}:
            continue
        read_entries = drain.entries[queue_number]
        is_taken = (
            (queue_of_send == queue_number)
            & (sends.offset >= 0)
            & np.isin(sends.offset, history.entries.offset[read_entries])
        )
        is_overwritten |= is_taken & ~np.isin(sends.value, history.entries.value[read_entries])
    return is_overwritten


def _decided_by_drain(history: History, drain: Drain, queue_of_send: Int) -> Mask:
    """Mark the sends whose messages are proven to be gone if the final read (drain) has not found them."""
    has_queue = queue_of_send >= 0
    is_queue_conclusive = np.full(
        len(history.sends), drain.is_conclusive_by_queue.all()
    )  # a send without a queue may be in any
    is_queue_conclusive[has_queue] = drain.is_conclusive_by_queue[queue_of_send[has_queue]]
    is_too_new_for_retention = _beyond_cleanup(history, drain, queue_of_send)
    is_overwritten = _overwritten(history, drain, queue_of_send)
    is_provable: Mask = is_queue_conclusive | is_too_new_for_retention | is_overwritten
    return is_provable & ~_answered_after_end_marker(history.sends, drain, queue_of_send)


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
    sends = history.sends
    decided = np.zeros(len(sends), dtype=bool)
    absent = np.zeros(len(sends), dtype=bool)
    for queue_number, held_values in _decidable_by_replicas(history, drain, replicas).items():
        group = split_queue(history.queues[queue_number]).group
        first_dump = min(dump.index for dump in replicas.final[group])
        is_after_dump = sends.is_from_workload & (sends.returned > first_dump)
        is_covered = (queue_of_send == queue_number) & ~is_after_dump
        decided |= is_covered
        absent |= is_covered & ~held_values[sends.value]
    if history.meta.brokers_enqueue_later:  # a record in an internal topic may never be released, so it decides nothing
        decided = absent
    return decided, absent


def _losses(
    history: History,
    drain: Drain,
    logs: QueueLogs,
    replicas: Replicas,
    retention: Retention,
    queue: Int,
    promised: Mask,
    handed_over: Mask,
) -> Lost:
    """Classify the acknowledged sends that the final read (drain) did not find: proven lost (`vanished` if somebody had
    read them before), undecided, or removed by retention.

    The arrays are indexed by send. `promised` marks the acknowledgements that promise durability, and the others are
    `weak`. `handed_over` marks the messages that consuming may have removed.
    """
    if not history.meta.traits.sends_messages:  # this workload sends no messages
        none = np.zeros(0, dtype=np.int64)
        return Lost(lost=none, vanished=none, undecided=none, weak=none, weak_undecided=none, removed=none)
    values = history.sends.value
    weak = (history.sends.type == OK) & ~promised
    ever_read = logs.was_read_by_value[values]
    in_final_read = logs.in_final_read_by_value[values]
    missing = ~in_final_read & ~handed_over

    decided_by_drain = _decided_by_drain(history, drain, queue)
    decided_by_dumps, on_no_replica = _decided_by_dumps(history, drain, replicas, queue)
    proven_gone = missing & (decided_by_drain | on_no_replica) & retention.beyond_limits(values)

    removed = ~in_final_read & retention.removed[values]
    expired = removed & ~retention.by_commands.excused[values]
    decided = (decided_by_drain | decided_by_dumps) & ~retention.doubtful[values]
    undecided = missing & ~decided & ~removed
    return Lost(
        lost=np.flatnonzero(promised & proven_gone & ~ever_read),
        vanished=np.flatnonzero(promised & proven_gone & ever_read),
        undecided=np.flatnonzero(promised & undecided),
        weak=np.flatnonzero(weak & proven_gone),
        weak_undecided=np.flatnonzero(weak & undecided),
        removed=np.flatnonzero(promised & expired),
    )


def _with_explained_trimming(drain: Drain, queue_of_send: Int, removed: Mask, unexplained: Mask) -> Drain:
    """Return the result of the final read, with trimmed queues made conclusive if a declared limit explains all that
    they lack.

    `removed` marks the sends that such a limit has deleted, and `unexplained` those that are missing otherwise.
    """
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    trimmed_queues = [queue for queue in drain.doubts if drain.broken_rules(queue) == {DrainRule.RETAINED}]
    has_limit_acted = removed.any()
    for queue_number in trimmed_queues:
        if has_limit_acted and not unexplained[queue_of_send == queue_number].any():
            decided[queue_number] = True
            del doubts[queue_number]
    return replace(drain, decided=decided, doubts=doubts)


def _without_impossible_cleanup(history: History, faults: Sequence[Window], drain: Drain, observed: Observed) -> Drain:
    """Return the result of the final read, without the objection "retention may have deleted messages" for groups whose
    brokers cannot have deleted any. A queue with no other objection (`doubts`) becomes conclusive."""
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    for queue in _queues_wrongly_reported_trimmed(history, faults, drain, observed):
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
    group_by_trimmed_queue: dict[int, str] = {}
    for queue in drain.doubts:
        name = history.queues[queue]
        if drain.step(DrainRule.RETAINED, queue_scopes(name)) is False:
            _, group, _ = split_queue(name)
            group_by_trimmed_queue[queue] = group
    groups = set(group_by_trimmed_queue.values())
    intact_groups = {group for group in groups if not possible_cleanup(history, faults, observed.of_group(group))}
    return [queue for queue, group in group_by_trimmed_queue.items() if group in intact_groups]


def _with_doubts_of_limits(
    history: History, drain: Drain, retention: Retention, queue_of_send: Int, lost: Lost
) -> Drain:
    """Return the result of the final read, with a queue made inconclusive if a retention limit may explain its missing
    messages, or has removed messages in a run without a consumer group."""
    decided = drain.is_conclusive_by_queue.copy()
    doubts = dict(drain.doubts)
    sends = _sends_hidden_by_retention(history, retention, lost)
    for queue_number in np.unique(queue_of_send[sends]).tolist():
        sends_to_queue = sends[queue_of_send[sends] == queue_number]
        settings = ", ".join(retention.settings(history, history.sends.value[sends_to_queue]))
        decided[queue_number] = False
        doubts.setdefault(queue_number, (Doubt(DrainRule.RETAINED, f"{settings} removes old messages"),))
    return replace(drain, decided=decided, doubts=doubts)


def _sends_hidden_by_retention(history: History, retention: Retention, lost: Lost) -> Int:
    """Return the rows of the missing sends that a retention limit may have removed. Without a consumer group, which
    would show that they had arrived, those that it certainly removed are included."""
    may_be_removed_by_value = retention.doubtful & ~retention.contested
    undecided_values = history.sends.value[lost.undecided]
    perhaps_removed: Int = lost.undecided[may_be_removed_by_value[undecided_values]]
    return perhaps_removed if history.meta.consumer_groups else np.union1d(perhaps_removed, lost.removed)


def _send_terms(history: History, replicas: Replicas) -> Int:
    """Return for each send the leader's term in which it was answered; -1 if that is unknown or the replicas disagree.

    If the answer names no term, that of the message's record in the replicas' logs is taken. A Raft leader (section
    5.3) or an appointed master acknowledges only what it appended in its own term.
    """
    sends = history.sends
    term = sends.epoch.astype(np.int64)
    abilities = history.meta.abilities
    if not abilities.durable_terms:
        return term
    lowest_term = 0 if abilities.commits_by_majority else 1  # 0 marks records before the table's first epoch
    lacks_term = (sends.type == OK) & (term < 0)
    if history.meta.brokers_enqueue_later:
        # A delayed or transactional message is acknowledged without an offset, so it is looked up by its value.
        lacks_offset = lacks_term & (sends.offset < 0) & (sends.node >= 0) & (sends.attempts <= 1)
        term_by_value = _terms_of_first_records(history, replicas, lowest_term)
        term[lacks_offset] = term_by_value[sends.value[lacks_offset]]
    sends_with_offset = np.flatnonzero(lacks_term & (sends.queue >= 0) & (sends.offset >= 0))
    if len(sends_with_offset):
        term[sends_with_offset] = _terms_at_offsets(sends, sends_with_offset, replicas, lowest_term)
    return term


def _terms_at_offsets(sends: Sends, rows: Int, replicas: Replicas, lowest_term: int) -> Int:
    """Return the term of the record at the acknowledged offset of each send in `rows`; -1 if replicas disagree."""
    keys = _offset_keys(sends.queue[rows].astype(np.int64), sends.offset[rows])
    values = sends.value[rows].astype(np.int64)
    terms = sends.epoch[rows].astype(np.int64)
    disputed = np.zeros(len(rows), dtype=bool)
    for dump in chain.from_iterable(replicas.final.values()):
        dump_terms = _terms_in_dump(dump, keys, values)
        is_found = dump_terms >= lowest_term
        disputed |= is_found & (terms >= 0) & (terms != dump_terms)
        terms[is_found] = dump_terms[is_found]
    terms[disputed] = -1
    return terms


def _terms_in_dump(dump: Dump, keys: Int, values: Int) -> Int:
    """Look up messages in one replica by their `_offset_keys`. Return their terms, or -1 where the value differs or no
    record exists."""
    records = np.flatnonzero((dump.queue >= 0) & (dump.queue_offset >= 0) & (dump.value >= 0))
    if not len(records):
        return np.full(len(keys), -1, dtype=np.int64)
    record_keys = _offset_keys(dump.queue[records], dump.queue_offset[records])
    nearest = _search_unsorted(record_keys, keys)
    candidates = records[nearest]
    is_match = (record_keys[nearest] == keys) & (dump.value[candidates] == values)
    return np.where(is_match, dump.epoch[candidates], -1)


def _search_unsorted(keys: Int, wanted: Int) -> Int:
    """Return for each wanted key its first index in `keys`, or the index of another key if it does not occur."""
    order = np.argsort(keys, kind="stable")
    sorted_positions = np.searchsorted(keys[order], wanted)
    indices: Int = order[np.minimum(sorted_positions, len(keys) - 1)]
    return indices


def _terms_of_first_records(history: History, replicas: Replicas, lowest_term: int) -> Int:
    """Return for each message (by value number) the term of its first record in the replicas' logs; -1 if none has it
    or they disagree. A delayed or transactional message has several records, and the first was acknowledged."""
    terms = np.full(len(history.values), -1, dtype=np.int64)
    disputed = np.zeros(len(terms), dtype=bool)
    untrimmed_dumps = [dump for dump in chain.from_iterable(replicas.final.values()) if dump.begin == 0]
    for dump in untrimmed_dumps:
        distinct_values, first_records = np.unique(dump.value, return_index=True)
        is_known = (distinct_values >= 0) & (dump.epoch[first_records] >= lowest_term)
        values = distinct_values[is_known]
        dump_terms = dump.epoch[first_records[is_known]]
        disputed[values] |= (terms[values] >= 0) & (terms[values] != dump_terms)
        terms[values] = dump_terms
    terms[disputed] = -1
    return terms


def _offset_keys(queue: Int, offset: Int) -> Int:
    """Return one integer for each pair of queue and offset, so that pairs can be sorted and compared."""
    return queue * 2**40 + offset


def gather(history: History, dumps: Path | None = None, model: Any = None) -> Facts:
    """Work out the facts of a history. `dumps` is the folder of its replica dump files; `model` judges its calls."""
    facts = _gathered(history, dumps, model)
    if not (hangs := tuple(recorded_hangs(history))):
        return facts
    # The cluster hung, and the lab has restarted it. The run up to that point is evaluated as well.
    before_restart = _gathered(history_before(history, hangs[0].index), dumps, model)
    return facts_with_restart(before_restart, facts, hangs)


def _gathered(history: History, dumps: Path | None, model: Any) -> Facts:
    """Derive what all checks need from a history: its faults, the final read of the queues (drain), the replicas' logs,
    what retention has removed, and from those the lost messages."""
    span = phases(history)
    faults = windows(history, span)
    load_end = span.load_end if "load-end" in span.seen else 0
    drain = judge_readings(history) if history.meta.traits.from_programs else judge_drain(history, faults, load_end)
    logs = queue_logs(history, cluster_faults(history, faults), drain)
    replicas = load_replicas(history, dumps)
    is_acknowledged = promises(history)
    sends = history.sends
    queue_of_send = storing_queues(history, named_queues(history))
    retention = judge_retention(history, faults, drain, logs)
    is_consumed = _handed_over(history, faults, queue_of_send, sends.type == OK)

    # Retention was judged by the final read. Now correct that read's result by what retention can have removed.
    if drain.unstable and history.meta.claims.limits:  # messages may have expired between the two reads
        drain = judge_drain(history, faults, load_end, retention.perhaps_gone)
    removed = retention.removed[sends.value]
    missing_otherwise = is_acknowledged & ~logs.in_final_read_by_value[sends.value] & ~removed
    drain = _with_explained_trimming(drain, queue_of_send, removed, missing_otherwise)
    observed = observe(history)
    drain = _without_impossible_cleanup(history, faults, drain, observed)

    lost = _losses(history, drain, logs, replicas, retention, queue_of_send, is_acknowledged, is_consumed)
    return Facts(
        history=history,
        span=span,
        windows=faults,
        drain=_with_doubts_of_limits(history, drain, retention, queue_of_send, lost),
        logs=logs,
        replicas=replicas,
        promised=is_acknowledged,
        weak=(sends.type == OK) & ~is_acknowledged,
        send_queue=queue_of_send,
        send_term=_send_terms(history, replicas),
        lost=lost,
        observed=observed,
        retention=retention,
        model=model,
    )
