"""Explains why consumers never handled some messages, which settings avoid that, and how many were redelivered."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.checks.consumers.delivery_to_consumer_groups import never_handled
from checkers.checks.consumers.redeliveries import BY_FAULT
from checkers.checks.consumers.unhandled_messages import (
    DEAD_LETTER,
    EXPIRED,
    EXPIRED_OR_SKIPPED,
    KILLED,
    NEVER_HANDLED,
    NOT_RECEIVED,
    RECEIVED,
    REFUSED,
    STUCK,
    Unhandled,
)
from checkers.declarations.drain_rules import DrainRule
from checkers.declarations.remedy import Remedy
from checkers.explanation.limit_explanations import larger_limits
from checkers.explanation.losses.message_causes import MessageCause
from checkers.explanation.losses.responsible_settings import missing_settings, responsible_settings
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.deployments import disputed_labels
from checkers.facts.faults.fault_effects import LOSES_DATA, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.backlogs import positions_across
from checkers.facts.queues.deliveries_under_way import hits_consumer, under_way
from checkers.facts.queues.group_deliveries import reads_of
from checkers.facts.queues.message_order import passed_by_consumers, receipts
from checkers.facts.queues.queue_logs import rerouted
from checkers.history.columns import NEVER, Int
from checkers.history.meta import Meta
from checkers.results.figure_names import DIFFERING_FILTERS, POSITION_REUSED, REDELIVERED
from checkers.results.verdict import Record
from checkers.text.formatting import at, joined, many

EXPLAINED_FINDINGS: Final = ("skipped", "unfinished", STUCK)
"""The findings of the check "delivery" that these sentences replace, if they are violations."""


ON_THE_WAY: Final = "on-the-way"
SKIPPED: Final = "skipped"
POSITION_LOST: Final = "position-lost"
NOT_IN_FINAL_READ: Final = "not-in-final-read"
_NAMES: Final = {KILLED: "consumer-killed", NOT_RECEIVED: SKIPPED, EXPIRED_OR_SKIPPED: "expired-or-skipped"}
"""The names of causes in the verdict, where they differ from those of the check."""
BY_LIMIT: Final = (EXPIRED, _NAMES[EXPIRED_OR_SKIPPED])
"""The causes in which a limit of the topic has a part."""


@dataclass(frozen=True, slots=True)
class UnhandledExplanation:
    """`count` messages are proven to be never handled. `change` has the settings that avoid it; it is empty if some
    cause has none. `messages` has the cause of each."""

    count: int
    sentences: tuple[str, ...]
    change: Mapping[str, str]
    messages: Sequence[MessageCause] = ()


def causes_of_unhandled(facts: Facts) -> list[MessageCause]:
    """Return the cause of each message that a consumer group is proven never to have handled."""
    history = facts.history
    meta = facts.history.meta
    early_change = missing_settings(meta, meta.claims.to_acknowledge_late)[1]
    progress_change = missing_settings(meta, meta.claims.to_keep_progress)[1]
    causes = []
    limit_changes = larger_limits(facts)
    resets = _faults_that_reset_positions(facts)
    for group, messages in never_handled(facts).items():
        rows = np.array([message.row for message in messages], dtype=np.int64)
        catching = _catching_faults(facts, group, rows) if early_change else [None] * len(rows)
        discarded = _positions_of_discarded(facts, group)
        disputed = _rejected_by_some_member(facts, group, rows)
        for message, fault, may_reset in zip(messages, catching, _may_follow_reset(facts, group, rows), strict=True):
            name = _NAMES.get(message.cause, message.cause)
            faults = [message.kill]
            change = early_change if message.cause in (KILLED, RECEIVED) else {}
            if message.cause == EXPIRED:
                value_number = history.sends.value[message.row]
                change = limit_changes[facts.retention.limit[value_number]]
            elif message.cause != EXPIRED_OR_SKIPPED and _is_missing_on_leader(facts, message):
                name = NOT_IN_FINAL_READ
                change = {}
            elif message.cause in (NOT_RECEIVED, RECEIVED) and message.row in disputed:
                name = DIFFERING_FILTERS
                change = {}
            elif message.cause == NOT_RECEIVED and message.row in resets:
                name = POSITION_LOST
                faults = [resets[message.row]]
                change = _settings_to_keep_position(facts, message.row, resets[message.row])
            elif message.cause == NOT_RECEIVED:
                change = progress_change if may_reset else {}
                if fault is not None:
                    name = ON_THE_WAY
                    faults = [fault]
                    change = change | early_change
                elif not change and (facts.send_queue[message.row], history.sends.offset[message.row]) in discarded:
                    name = POSITION_REUSED
            ids = tuple(step.id for step in faults if step is not None)
            causes.append(
                MessageCause(message.row, history.values[history.sends.value[message.row]], name, ids, change)
            )
    if meta.traits.routes is not None:  # a message that several groups have missed counts once
        causes = list({cause.row: cause for cause in causes}.values())
    if not early_change and any(cause.name == SKIPPED and cause.settings for cause in causes):
        # What a killed consumer held was not acknowledged, so only the group's new position has passed it.
        return [replace(one, settings=progress_change) if one.name == _NAMES[KILLED] else one for one in causes]
    return causes


def _faults_that_reset_positions(facts: Facts) -> dict[int, RecordedFault]:
    """Return for each send to a work queue that got a used position the crash that took the queue's position. Of
    several without a send in between, that is the last one that loses data, or else the last one."""
    if not facts.history.meta.claims.consuming_removes:
        return {}
    crashes = [fault for fault in facts.cluster_faults if fault.has(Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS)]
    return {
        row: crash
        for crash in sorted(crashes, key=lambda fault: fault.has(*LOSES_DATA))
        for position in positions_across(facts, crash)
        for row in position.reusing_sends.tolist()
    }


def _settings_to_keep_position(facts: Facts, send_row: int, crash: RecordedFault) -> dict[str, str]:
    """Return the settings with which the queue of a send would have had its position on disk at a crash."""
    meta = facts.history.meta
    group = meta.groups.get(facts.group_of(int(facts.send_queue[send_row])))
    if group is None or crash.has(Effect.LOSES_STORE):
        return {}
    weaknesses = responsible_settings(meta, group)
    weakness = weaknesses.to_sync if crash.has(Effect.LOSES_UNSYNCED) else weaknesses.to_write
    return dict(weakness.change.settings) if weakness else {}


def _is_missing_on_leader(facts: Facts, message: Unhandled) -> bool:
    """Return whether a complete final read lacks a message that does not count as lost, since the replicas differ."""
    claims = facts.history.meta.claims
    if claims.consuming_removes and (message.cause != NOT_RECEIVED or claims.to_acknowledge_late):
        return False
    if facts.logs.in_final_read_by_value[facts.history.sends.value[message.row]]:
        return False
    return facts.drain.broken_rules(int(facts.send_queue[message.row])) == {DrainRule.READY}


def _rejected_by_some_member(facts: Facts, group: str, rows: Int) -> set[int]:
    """Return those of the sends that a group went past while only some of its members subscribed to their labels."""
    history = facts.history
    routes = history.meta.traits.routes
    if routes is None or not (since := disputed_labels(history, group)):
        return set()
    found = set()
    for row, passed in zip(rows.tolist(), passed_by_consumers(history, facts.send_queue, rows, group), strict=True):
        topic = split_queue(facts.queue_name(int(facts.send_queue[row])))[0]
        label = routes.label_of(topic, str(history.values[history.sends.value[row]]))
        if label in since and since[label] <= passed:
            found.add(row)
    return found


def _positions_of_discarded(facts: Facts, group: str) -> set[tuple[int, int]]:
    """Return the queue and the position of each message that a group has read and that the final read did not find."""
    history = facts.history
    entries = facts.history.entries
    if history.meta.claims.consuming_removes:
        return set()
    read = np.flatnonzero(reads_of(history, group)[entries.read] & (entries.value >= 0) & (entries.offset >= 0))
    logs = facts.logs
    rows = facts.logs.row_by_entry[read]
    is_rerouted = np.isin(entries.value[read], history.sends.value[rerouted(history)]) & (rows >= 0)
    is_kept = logs.in_final_read_by_value[entries.value[read]]
    # A rerouted message's copy in another queue keeps no position here.
    is_kept[is_rerouted] = logs.in_final_read_by_row[rows[is_rerouted]]
    gone = read[~is_kept]
    return set(zip(history.reads.queue[entries.read[gone]].tolist(), entries.offset[gone].tolist(), strict=True))


def _may_reach_consumers(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault hit the cluster, or the host of a consumer."""
    return fault in facts.cluster_faults or hits_consumer(facts.history, fault)


def _catching_faults(facts: Facts, group: str, rows: Int) -> list[RecordedFault | None]:
    """Return for each send the first fault that may have caught its message on the way to a consumer: one of a
    consumer's host, of the network, or of a node that has its queue."""
    meta = facts.history.meta
    first = dict[int, RecordedFault]()
    faults = [fault for fault in facts.faults if _may_reach_consumers(facts, fault) and fault.may_disturb_service()]
    masks = under_way(facts.history, faults, facts.send_queue, rows, group)
    for fault, mask in zip(faults, masks, strict=True):
        is_between = fault.loses_packets or fault.touches(meta.clients)
        for row in rows[mask].tolist():
            replicas = meta.groups.get(facts.group_of(int(facts.send_queue[row])))
            if is_between or replicas is None or fault.touches(replicas.nodes):
                first.setdefault(row, fault)
    return [first.get(row) for row in rows.tolist()]


def _may_follow_reset(facts: Facts, group: str, rows: Int) -> list[bool]:
    """Tell for each send whether the group may have chosen a new position before it went past the message: at its
    beginning in that queue, or after a fault that hit a member or can have cost the cluster its position. It has not
    if it has received an older message of the queue that was sent after that fault."""
    history = facts.history
    queue = facts.send_queue
    passed = passed_by_consumers(history, queue, rows, group)
    received = receipts(history, group)[0]
    received = received[facts.is_acknowledged_by_send[received]]
    has_losses = bool(len(facts.lost.never_read_sends) + len(facts.lost.read_then_lost_sends))
    resets = [(-1, -1)] + [
        (fault.inject_begin, fault.heal_end)
        for fault in facts.faults
        if hits_consumer(history, fault)
        or (fault in facts.cluster_faults and (has_losses or fault.has(Effect.ENDS_PROCESS)))
    ]
    sent = history.events.time[history.sends.invoked]
    answered = history.events.time[history.sends.returned]
    may_follow = np.zeros(len(rows), dtype=bool)
    for begin, end in resets:
        later = received[sent[received] > end]
        resumed = np.full(len(history.queues) + 1, NEVER, dtype=np.int64)
        np.minimum.at(resumed, queue[later], answered[later])
        resumed_at = resumed[queue[rows]]
        may_follow |= (begin <= passed) & (sent[rows] < resumed_at)
    return [bool(one) for one in may_follow]


def explain_unhandled(facts: Facts, records: Sequence[Record]) -> UnhandledExplanation:
    """Explain the messages that the check "delivery" found to be never handled, the largest cause first."""
    if not any(record.details.get(NEVER_HANDLED) for record in records):
        return UnhandledExplanation(0, (), {})
    messages = causes_of_unhandled(facts)
    early, early_change = _responsible(facts.history.meta, facts.history.meta.claims.to_acknowledge_late)
    alike: dict[tuple[str, ...], list[MessageCause]] = {}
    for message in messages:
        alike.setdefault((message.name, *message.settings), []).append(message)
    causes = sorted(alike.values(), key=len, reverse=True)
    sentences = [_unhandled_text(facts, mine) for mine in causes]
    changes = [mine[0].settings for mine in causes]
    if early_change and any(early_change.items() <= change.items() for change in changes):
        sentences.append(f"A message counts as consumed before its handling has ended{early}.")
    merged = {key: value for change in changes for key, value in change.items()} if all(changes) else {}
    return UnhandledExplanation(len(messages), tuple(sentences), merged, messages)


def _unhandled_text(facts: Facts, alike: Sequence[MessageCause]) -> str:
    """Return the sentence about messages with the same cause and advice."""
    name = alike[0].name
    messages = many(len(alike), "message")
    them = "it" if len(alike) == 1 else "them"
    ids = {fault for message in alike for fault in message.faults}
    faults = joined([_fault_text(facts, step.id) for step in facts.faults if step.id in ids], 3)
    if name == _NAMES[KILLED]:
        return f"A consumer held {messages} unhandled when it was killed ({faults}), and no consumer got {them} again."
    if name == POSITION_LOST:
        positions = f"{facts.history.meta.words.position}s"
        reason, _ = _responsible(facts.history.meta, Remedy(dict(alike[0].settings)))
        return (
            f"The queue lost its position ({faults}){reason}, and the consumer group skipped {messages} with "
            f"{positions} that it had already passed."
        )
    if name == DEAD_LETTER:
        return f"The broker moved {messages} to the dead letters without a retry."
    limits = joined(facts.retention.settings(facts.history, facts.history.sends.value[[one.row for one in alike]]))
    if name == _NAMES[EXPIRED_OR_SKIPPED]:
        return f"No consumer received {messages}: {limits} removed {them} first, or the group went past {them}."
    if name == EXPIRED:
        return f"{messages} expired unhandled: {limits} removed {them} before the group got that far."
    if name == RECEIVED:
        return f"A consumer received {messages} and did not handle {them}, and none got {them} again."
    if name == REFUSED:
        return f"A handler refused {messages}, and no consumer got {them} again."
    if name == STUCK:
        return f"A handler refused {messages}, and the retries are stuck in the delay queues of a healthy broker."
    if name == NOT_IN_FINAL_READ:
        return f"The final read from the leader lacks {messages}. The replicas differed, so another may have {them}."
    if name == DIFFERING_FILTERS:
        return (
            f"The consumer group skipped {messages} to which only some of its members had subscribed. A group has one "
            "position for all members, so each filter needs a group of its own."
        )
    if name == POSITION_REUSED:
        return (
            f"The consumer group skipped {messages} that the cluster still has. It had read other messages at the same "
            f"{facts.history.meta.words.position}s, and did not go back when the cluster discarded those."
        )
    because, progress_change = _responsible(facts.history.meta, facts.history.meta.claims.to_keep_progress)
    may_reset = bool(progress_change) and progress_change.items() <= alike[0].settings.items()
    if name == ON_THE_WAY:
        also = f", or the group skipped {them}{because}" if may_reset else ""
        return f"No consumer received {messages}: a fault may have hit {them} on the way{also}."
    if len(facts.history.meta.consumer_groups) > 1:
        return f"A consumer group went past {messages} that none of its members got{because if may_reset else ''}."
    return f"The consumer group went past {messages} that no consumer received{because if may_reset else ''}."


def _responsible(meta: Meta, advice: Remedy) -> tuple[str, dict[str, str]]:
    """Return `missing_settings`. If the run left them to the defaults of a library, the text names what it lacks."""
    because, change = missing_settings(meta, advice)
    lacking = joined([f"{key}={value}" for key, value in change.items()])
    return because or (f", since the run did not set {lacking}" if change else ""), change


def _fault_text(facts: Facts, fault: str) -> str:
    step = next(step for step in facts.faults if step.id == fault)
    return f"{step.phrase if step.recorded_phrase else step.kind} at {at(step.inject_begin)}"


def redeliveries_text(facts: Facts, records: Sequence[Record]) -> str:
    """Return how many messages came again and after which faults, if the plan has a handling time or a bound for it."""
    meta = facts.history.meta
    total = sum(record.counts.get(REDELIVERED, 0) for record in records if record.checker == "delivery")
    if not total or (meta.handling_ns is None and meta.bounds.redelivered is None):
        return ""
    by_fault: Counter[str | None] = Counter()
    for row in (row for record in records if record.checker == "delivery" for row in record.details[BY_FAULT]):
        by_fault[row["fault"]] += row["messages"]
    causes = {
        "without a fault" if fault is None else f"after {_fault_text(facts, fault)}": count
        for fault, count in by_fault.most_common()
    }
    if len(causes) == 1:
        return f"{many(total, 'message')} {'was' if total == 1 else 'were'} redelivered {next(iter(causes))}."
    counts = joined([f"{count:,} {cause}" for cause, count in causes.items()], 3)
    return f"{total:,} messages were redelivered: {counts}."
