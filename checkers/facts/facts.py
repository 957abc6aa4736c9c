"""Works out the `Facts` of a history once, for all checks."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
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
from checkers.facts.replica_dumps import Replicas, load_replicas, values_on_replicas
from checkers.facts.restarts import recorded_hangs
from checkers.facts.retention import Retention, judge_retention
from checkers.facts.run_facts import Facts as Facts
from checkers.facts.run_facts import Lost as Lost
from checkers.facts.subscriptions import named_queues
from checkers.facts.topic_readings import judge_readings
from checkers.history.columns import OK, History, Int, Mask


def _decidable_by_replicas(history: History, drain: Drain, replicas: Replicas) -> dict[int, Mask]:
    """Return which values the replicas hold, for queues whose drain decides nothing (rule D7).

    A queue is listed only if that proves a loss: all faults had healed, nothing was trimmed, and every surviving
    replica was read whole.
    """
    decided: dict[int, Mask] = {}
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
            decided[queue] = held
    return decided


def _handed_over(history: History, faults: Sequence[Window], queue: Int, answered: Mask) -> Mask:
    """Where consuming removes messages, mark the sends for which the consumer group answers in place of the queue.

    Those are the messages that a consumer received. If a delivery counts as the acknowledgement, they are also those
    that a fault of a consumer's host may have caught on their way. The check "delivery" demands that each was handled.
    """
    sends = history.sends
    entries = history.entries
    claims = history.meta.claims
    if not claims.consuming_removes:
        return np.zeros(len(sends), dtype=bool)
    handed: Mask = np.isin(sends.value, entries.value[history.reads.group[entries.read] >= 0])
    rows = np.flatnonzero(answered & ~handed & (sends.sentinel == 0))
    if claims.to_acknowledge_late and len(rows):
        handed[rows] = caught_by_fault_of_consumer(history, faults, queue, rows)
    return handed


def _beyond_cleanup(history: History, drain: Drain, queue: Int) -> Mask:
    """In queues whose only doubt is a deleted beginning (rule D10), mark the sends that are newer than a message which
    the drain has read. Nodes delete the oldest messages first."""
    is_newer = np.zeros(len(history.sends), dtype=bool)
    for number in drain.doubts:
        offsets = history.entries.offset[drain.entries[number]]
        if drain.broken_rules(number) == {DrainRule.RETAINED} and len(offsets) and offsets.min() >= 0:
            is_newer |= (queue == number) & (history.sends.offset >= offsets.min())
    return is_newer


def _overwritten(history: History, drain: Drain, queue: Int) -> Mask:
    """In queues whose only doubt is that the replicas differ (rule D4), mark the sends at whose positions the drain has
    read other messages. The leader has gone on without them, whatever another replica still holds."""
    sends = history.sends
    is_overwritten = np.zeros(len(sends), dtype=bool)
    for number in drain.doubts:
        if drain.broken_rules(number) != {DrainRule.READY}:
            continue
        read = drain.entries[number]
        is_taken = (queue == number) & (sends.offset >= 0) & np.isin(sends.offset, history.entries.offset[read])
        is_overwritten |= is_taken & ~np.isin(sends.value, history.entries.value[read])
    return is_overwritten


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
    if history.meta.traits.model is not None:  # its writes are no messages
        none = np.zeros(0, dtype=np.int64)
        return Lost(lost=none, vanished=none, undecided=none, weak=none, weak_undecided=none, removed=none)
    sends = history.sends
    by_replicas = _decidable_by_replicas(history, drain, replicas)
    seen = logs.seen[sends.value]
    kept = logs.drained[sends.value] | handed_over
    known = queue >= 0
    decided = np.where(known, drain.decided[queue] if len(drain.decided) else False, bool(drain.decided.all()))
    # A send that was answered only after the sentinel had been sent, or after a dump had been read, may be missing
    # there without being lost.
    load = sends.sentinel == 0
    sentinel_sent = np.where(known, drain.asked[queue] if len(drain.asked) else -1, -1)
    late = load & (sentinel_sent >= 0) & (sends.returned > sentinel_sent)
    decided = (
        decided.astype(bool) | _beyond_cleanup(history, drain, queue) | _overwritten(history, drain, queue)
    ) & ~late
    gone = ~kept & decided
    for number, held in by_replicas.items():
        dump_index = min(dump.index for dump in replicas.final[split_queue(history.queues[number])[1]])
        decided_by_dumps = (queue == number) & ~decided & ~(load & (sends.returned > dump_index))
        if history.meta.brokers_store_copies:  # a record in an internal topic may never be released
            decided_by_dumps &= ~held[sends.value]
        gone |= decided_by_dumps & ~held[sends.value] & ~kept
        decided |= decided_by_dumps
    weak = (sends.type == 1) & ~promised
    removed = ~logs.drained[sends.value] & retention.removed[sends.value]
    expired = removed & ~retention.by_commands.excused[sends.value]
    missing = ~kept & (~decided | retention.doubtful[sends.value]) & ~removed
    gone &= retention.beyond_limits(sends.value)
    return Lost(
        lost=np.flatnonzero(promised & gone & ~seen),
        vanished=np.flatnonzero(promised & gone & seen),
        undecided=np.flatnonzero(promised & missing),
        weak=np.flatnonzero(weak & gone),
        weak_undecided=np.flatnonzero(weak & missing),
        removed=np.flatnonzero(promised & expired),
    )


def _with_explained_trimming(drain: Drain, queue: Int, removed: Mask, unexplained: Mask) -> Drain:
    """Return the drain without the doubt that the nodes reported trimming (rule D10), for the queues from which only a
    declared limit has taken messages. The masks and `queue` have a row for each send."""
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    for number in drain.doubts if removed.any() else ():
        if drain.broken_rules(number) == {DrainRule.RETAINED} and not unexplained[queue == number].any():
            decided[number] = True
            del doubts[number]
    return replace(drain, decided=decided, doubts=doubts)


def _without_impossible_cleanup(history: History, faults: Sequence[Window], drain: Drain, observed: Observed) -> Drain:
    """Return the drain without the doubt that the lab has reported about retention (rule D10), for the queues of groups
    in which no cleanup can have deleted anything. The topic's limits are compared with each message instead."""
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    doubted = [n for n in doubts if drain.step(DrainRule.RETAINED, queue_scopes(history.queues[n])) is False]
    groups = {number: split_queue(history.queues[number])[1] for number in doubted}
    whole = {group for group in set(groups.values()) if not possible_cleanup(history, faults, observed.of_group(group))}
    for number in (number for number in doubted if groups[number] in whole):
        doubts[number] = tuple(doubt for doubt in doubts[number] if doubt.rule != DrainRule.RETAINED)
        if not doubts[number]:
            decided[number] = True
            del doubts[number]
    return replace(drain, decided=decided, doubts=doubts)


def _with_doubts_of_limits(history: History, drain: Drain, retention: Retention, queue: Int, lost: Lost) -> Drain:
    """Return the drain with rule D10 broken for each queue in which a limit leaves some sends undecided, or has
    removed messages that no consumer group was there to get."""
    decided = drain.decided.copy()
    doubts = dict(drain.doubts)
    values = history.sends.value
    rows = lost.undecided[(retention.doubtful & ~retention.contested)[values[lost.undecided]]]
    if not history.meta.consumer_groups:
        rows = np.union1d(rows, lost.removed)
    for number in np.unique(queue[rows]).tolist():
        settings = ", ".join(retention.settings(history, values[rows[queue[rows] == number]]))
        decided[number] = False
        doubts.setdefault(number, (Doubt(DrainRule.RETAINED, f"{settings} removes old messages"),))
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
    rows = np.flatnonzero((sends.type == OK) & (term < 0) & (sends.queue >= 0) & (sends.offset >= 0))
    abilities = history.meta.abilities
    lowest_term = 0 if abilities.commits_by_majority else 1  # 0 marks records before the table's first epoch
    if abilities.durable_terms and history.meta.brokers_store_copies:
        is_held = (sends.type == OK) & (term < 0) & (sends.offset < 0) & (sends.node >= 0) & (sends.attempts <= 1)
        term[is_held] = _terms_of_first_records(history, replicas, lowest_term)[sends.value[is_held]]
    if not abilities.durable_terms or not len(rows):
        return term
    disputed = np.zeros(len(sends), dtype=bool)
    send_keys = _offset_keys(sends.queue[rows].astype(np.int64), sends.offset[rows])
    for dump in (dump for dumps in replicas.final.values() for dump in dumps):
        value_rows = np.flatnonzero((dump.queue >= 0) & (dump.queue_offset >= 0) & (dump.value >= 0))
        if not len(value_rows):
            continue
        dump_keys = _offset_keys(dump.queue[value_rows], dump.queue_offset[value_rows])
        order = np.argsort(dump_keys, kind="stable")
        position = np.minimum(np.searchsorted(dump_keys[order], send_keys), len(value_rows) - 1)
        matching_rows = value_rows[order[position]]
        hit = (
            (dump_keys[order[position]] == send_keys)
            & (dump.value[matching_rows] == sends.value[rows])
            & (dump.epoch[matching_rows] >= lowest_term)
        )
        record_terms = dump.epoch[matching_rows[hit]]
        send_rows = rows[hit]
        disputed[send_rows] |= (term[send_rows] >= 0) & (term[send_rows] != record_terms)
        term[send_rows] = record_terms
    term[disputed] = -1
    return term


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
    return facts_with_restart(_gathered(history_before(history, hangs[0].index), dumps, model), facts, hangs)


def _gathered(history: History, dumps: Path | None, model: Any) -> Facts:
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
        weak=(sends.type == 1) & ~promised,
        send_queue=queue,
        send_term=_send_terms(history, replicas),
        lost=lost,
        observed=observed,
        retention=retention,
        model=model,
    )
