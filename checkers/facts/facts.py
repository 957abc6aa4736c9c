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
        healed = drain.broken_rules(queue).isdisjoint((DrainRule.HEALED, DrainRule.ALL_RUNNING, DrainRule.RETAINED))
        if not healed or drain.step(DrainRule.REPLICAS_READ, scopes) is not True:
            continue
        group = split_queue(name)[1]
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
    handed: Mask = np.isin(sends.value, entries.value[history.reads.group[entries.read] >= 0])
    rows = np.flatnonzero(answered & ~handed & (sends.sentinel == 0))
    if claims.to_acknowledge_late and len(rows):
        handed[rows] = caught_by_fault_of_consumer(history, faults, queue_of_send, rows)
    return handed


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
    sends = history.sends
    has_queue = queue_of_send >= 0
    is_queue_decided = np.full(len(sends), drain.decided.all())  # a send without a known queue may be in any
    is_queue_decided[has_queue] = drain.decided[queue_of_send[has_queue]]
    sentinel_sent = np.full(len(sends), -1)
    sentinel_sent[has_queue] = drain.asked[queue_of_send[has_queue]]
    decided = (
        is_queue_decided | _beyond_cleanup(history, drain, queue_of_send) | _overwritten(history, drain, queue_of_send)
    )
    # A send that was answered after the sentinel was sent may lie behind it, where the drain stops reading.
    is_late = (sends.sentinel == 0) & (sentinel_sent >= 0) & (sends.returned > sentinel_sent)
    in_time: Mask = decided & ~is_late
    return in_time


def _decided_by_dumps(history: History, drain: Drain, replicas: Replicas, queue_of_send: Int) -> tuple[Mask, Mask]:
    """Return two masks of sends: those for which the replicas' log dumps show whether the message survived, and those
    of them that are in no dump."""
    sends = history.sends
    decided = np.zeros(len(sends), dtype=bool)
    absent = np.zeros(len(sends), dtype=bool)
    for queue_number, held_values in _decidable_by_replicas(history, drain, replicas).items():
        group = split_queue(history.queues[queue_number])[1]
        first_dump = min(dump.index for dump in replicas.final[group])
        is_after_dump = (sends.sentinel == 0) & (sends.returned > first_dump)
        is_covered = (queue_of_send == queue_number) & ~is_after_dump
        decided |= is_covered
        absent |= is_covered & ~held_values[sends.value]
    if history.meta.brokers_store_copies:  # a record in an internal topic may never be released, so it decides nothing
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
    """Sort the acknowledged sends that the drain has not read into lost, undecided and removed by a limit.

    `queue` and the masks have a row for each send.
    """
    if history.meta.traits.model is not None:  # this workload sends no messages
        none = np.zeros(0, dtype=np.int64)
        return Lost(lost=none, vanished=none, undecided=none, weak=none, weak_undecided=none, removed=none)
    values = history.sends.value
    weak = (history.sends.type == OK) & ~promised
    seen = logs.seen[values]
    drained = logs.drained[values]
    missing = ~drained & ~handed_over

    decided_by_drain = _decided_by_drain(history, drain, queue)
    decided_by_dumps, on_no_replica = _decided_by_dumps(history, drain, replicas, queue)
    gone = missing & (decided_by_drain | on_no_replica) & retention.beyond_limits(values)

    removed = ~drained & retention.removed[values]
    expired = removed & ~retention.by_commands.excused[values]
    decided = (decided_by_drain | decided_by_dumps) & ~retention.doubtful[values]
    undecided = missing & ~decided & ~removed
    return Lost(
        lost=np.flatnonzero(promised & gone & ~seen),
        vanished=np.flatnonzero(promised & gone & seen),
        undecided=np.flatnonzero(promised & undecided),
        weak=np.flatnonzero(weak & gone),
        weak_undecided=np.flatnonzero(weak & undecided),
        removed=np.flatnonzero(promised & expired),
    )


def _with_explained_trimming(drain: Drain, queue_of_send: Int, removed: Mask, unexplained: Mask) -> Drain:
    """Return the result of the final read, with trimmed queues made conclusive if a declared limit explains all that
    they lack.

    `removed` marks the sends that such a limit has deleted, and `unexplained` those that are missing otherwise.
    """
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    for queue_number in drain.doubts if removed.any() else ():
        if (
            drain.broken_rules(queue_number) == {DrainRule.RETAINED}
            and not unexplained[queue_of_send == queue_number].any()
        ):
            decided[queue_number] = True
            del doubts[queue_number]
    return replace(drain, decided=decided, doubts=doubts)


def _without_impossible_cleanup(history: History, faults: Sequence[Window], drain: Drain, observed: Observed) -> Drain:
    """Return the result of the final read, without the objection "retention may have deleted messages" for groups whose
    brokers cannot have deleted any. A queue with no other objection (`doubts`) becomes conclusive."""
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    seemingly_trimmed = [n for n in doubts if drain.step(DrainRule.RETAINED, queue_scopes(history.queues[n])) is False]
    group_of_queue = {number: split_queue(history.queues[number])[1] for number in seemingly_trimmed}
    intact_groups = {
        group
        for group in set(group_of_queue.values())
        if not possible_cleanup(history, faults, observed.of_group(group))
    }
    for number in (number for number in seemingly_trimmed if group_of_queue[number] in intact_groups):
        doubts[number] = tuple(doubt for doubt in doubts[number] if doubt.rule != DrainRule.RETAINED)
        if not doubts[number]:
            decided[number] = True
            del doubts[number]
    return replace(drain, decided=decided, doubts=doubts)


def _with_doubts_of_limits(
    history: History, drain: Drain, retention: Retention, queue_of_send: Int, lost: Lost
) -> Drain:
    """Return the result of the final read, with a queue made inconclusive if a retention limit may explain its missing
    messages, or has removed messages in a run without a consumer group."""
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    values = history.sends.value
    may_be_removed = retention.doubtful & ~retention.contested
    rows = lost.undecided[may_be_removed[values[lost.undecided]]]
    if not history.meta.consumer_groups:
        rows = np.union1d(rows, lost.removed)
    for queue_number in np.unique(queue_of_send[rows]).tolist():
        settings = ", ".join(retention.settings(history, values[rows[queue_of_send[rows] == queue_number]]))
        decided[queue_number] = False
        doubts.setdefault(queue_number, (Doubt(DrainRule.RETAINED, f"{settings} removes old messages"),))
    return replace(drain, decided=decided, doubts=doubts)


def _send_terms(history: History, replicas: Replicas) -> Int:
    """Return for each send the term in which it was answered: from the answer, or else from its record in the replicas'
    logs.

    The term of the record is right because the leader of a Raft group acknowledges only what it appended in its own
    term (Raft, section 5.3). The same holds for a master that a controller appointed, by its table of epochs and log
    offsets. If the replicas know a record under several terms, or under none, the term stays unknown (-1).
    """
    sends = history.sends
    term = sends.epoch.astype(np.int64)
    abilities = history.meta.abilities
    if not abilities.durable_terms:
        return term
    lowest_term = 0 if abilities.commits_by_majority else 1  # 0 marks records before the table's first epoch
    lacks_term = (sends.type == OK) & (term < 0)
    if history.meta.brokers_store_copies:
        is_held = lacks_term & (sends.offset < 0) & (sends.node >= 0) & (sends.attempts <= 1)
        term[is_held] = _terms_of_first_records(history, replicas, lowest_term)[sends.value[is_held]]
    rows = np.flatnonzero(lacks_term & (sends.queue >= 0) & (sends.offset >= 0))
    if len(rows):
        term[rows] = _terms_at_offsets(sends, rows, replicas, lowest_term)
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
    order = np.argsort(record_keys, kind="stable")
    positions = np.searchsorted(record_keys[order], keys)
    nearest = order[np.minimum(positions, len(records) - 1)]
    candidates = records[nearest]
    is_match = (record_keys[nearest] == keys) & (dump.value[candidates] == values)
    return np.where(is_match, dump.epoch[candidates], -1)


def _terms_of_first_records(history: History, replicas: Replicas, lowest_term: int) -> Int:
    """Return for each value the term of its first record, which for a delayed or half message is the acknowledged one.
    It is -1 unless all logs that have the value and their beginning agree."""
    terms = np.full(len(history.values), -1, dtype=np.int64)
    disputed = np.zeros(len(terms), dtype=bool)
    for dump in (dump for dumps in replicas.final.values() for dump in dumps if dump.begin == 0):
        values, rows = np.unique(dump.value, return_index=True)
        rows = rows[(values >= 0) & (dump.epoch[rows] >= lowest_term)]
        values = dump.value[rows]
        disputed[values] |= (terms[values] >= 0) & (terms[values] != dump.epoch[rows])
        terms[values] = dump.epoch[rows]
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
    promised = promises(history)
    sends = history.sends
    queue = storing_queues(history, named_queues(history))
    retention = judge_retention(history, faults, drain, logs)
    handed_over = _handed_over(history, faults, queue, sends.type == OK)
    if drain.unstable and history.meta.claims.limits:  # messages may have expired between the two reads
        drain = judge_drain(history, faults, load_end, retention.perhaps_gone)
    removed = retention.removed[sends.value]
    drain = _with_explained_trimming(drain, queue, removed, promised & ~logs.drained[sends.value] & ~removed)
    observed = observe(history)
    drain = _without_impossible_cleanup(history, faults, drain, observed)
    lost = _losses(history, drain, logs, replicas, retention, queue, promised, handed_over)
    return Facts(
        history=history,
        span=span,
        windows=faults,
        drain=_with_doubts_of_limits(history, drain, retention, queue, lost),
        logs=logs,
        replicas=replicas,
        promised=promised,
        weak=(sends.type == OK) & ~promised,
        send_queue=queue,
        send_term=_send_terms(history, replicas),
        lost=lost,
        observed=observed,
        retention=retention,
        model=model,
    )
