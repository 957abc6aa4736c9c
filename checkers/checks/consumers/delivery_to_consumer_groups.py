"""The check "delivery": after the drain, had every consumer group handled every message that was promised?

A message counts as handled when a handler of the group has ended with success, or when it is in the group's retry or
dead-letter topic. Messages that are gone from the log itself are findings of C1 and not counted here. Several
deliveries of one message are legal and counted.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from checkers.checks.consumers.redeliveries import count_redeliveries
from checkers.checks.consumers.unhandled_messages import (
    NEVER_HANDLED,
    Unhandled,
    cause_rows,
    is_overdue,
    report_unhandled,
    unknown_outcomes,
    with_causes,
)
from checkers.checks.soundness.history_sound import is_broken
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import RECEIVERS, occurrences, reads_of
from checkers.facts.text import names_text
from checkers.history.columns import HANDLE, POLL, Mask
from checkers.verdict import Findings, Record, Severity

NAME: Final = "delivery"
TITLE: Final = "consumers get every promised message"


def check_delivery(facts: Facts) -> Record:
    """Judge each consumer group."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    finals = _final_states(facts)
    groups = list(dict.fromkeys([*history.meta.consumer_groups, *sorted({*finals, *_handling(facts)})]))
    proven = {group: _judge_group(facts, group, finals.get(group), findings) for group in groups}
    count, bound = sum(map(len, proven.values())), history.meta.bounds.never_handled or 0
    for group, messages in proven.items():
        report_unhandled(facts, findings, group, messages, Severity.VIOLATION if count > bound else Severity.NOTE)
    findings.counts["groups"] = len(groups)
    if groups:
        findings.counts[NEVER_HANDLED] = count
        findings.details[NEVER_HANDLED] = [row for group in groups for row in cause_rows(group, proven[group])]
    if receiving := [*groups, *([RECEIVERS] if history.lab("receive") else [])]:
        count_redeliveries(facts, receiving, findings)
    elif history.meta.bounds.redelivered is not None:
        findings.doubt("the plan has the bound redelivered, and the run had no consumer group")
    if not groups and history.meta.bounds.redelivered is None:
        findings.judged_nothing = "the run had no consumer group"
    return findings.record()


def _final_states(facts: Facts) -> dict[str, dict[str, Any]]:
    """Return the last state that the lab recorded of each consumer group."""
    final_states: dict[str, dict[str, Any]] = {}
    for event in facts.history.lab("group-final"):
        if isinstance(event.value, dict) and event.value.get("group"):
            final_states[str(event.value["group"])] = event.value
    return final_states


def _handling(facts: Facts) -> list[str]:
    """Return the groups whose handlers took messages, whether the run names them or not."""
    reads, names = facts.history.reads, facts.history.groups
    return [names[number] for number in np.unique(reads.group[reads.kind == HANDLE]).tolist() if number >= 0]


def _served(facts: Facts, group: str, final: dict[str, Any] | None) -> tuple[Mask, Mask, set[int]]:
    """Return which values a group handled, which it may have handled, and the numbers of the queues that it read."""
    history = facts.history
    reads, mine = history.reads, reads_of(history, group)
    has_handlers = history.meta.handling_ns is not None or bool((mine & (reads.kind == HANDLE)).any())
    kind = HANDLE if has_handlers else POLL
    handled, perhaps = occurrences(history, group, kind).mask(history), unknown_outcomes(facts, group, kind)
    for part in ("retry", "dead"):
        for name in (final or {}).get(part) or ():
            value = history.value_numbers.get(name)
            if value is not None and value >= 0:
                handled[value] = True
    return handled, perhaps, set(np.unique(reads.queue[mine]).tolist())


def _subscribed(facts: Facts, used: set[int], final: dict[str, Any] | None) -> Mask:
    """Mark the queues of every topic that the group reads. It skipped those queues that it never read."""
    names = facts.history.queues
    topics = {split_queue(names[queue])[0] for queue in used}
    topics.update(split_queue(str(name))[0] for name in (final or {}).get("lag") or ())
    topics.update(str(name) for name in (final or {}).get("topics") or ())
    topics.discard("")
    every = not topics
    read: Mask = np.array([every or split_queue(name)[0] in topics for name in names], dtype=bool)
    return read & ~facts.logs.alias


def _judge_group(facts: Facts, group: str, final: dict[str, Any] | None, findings: Findings) -> list[Unhandled]:
    """Report what is undecided about a group, and return the messages that it is proven never to have handled."""
    history = facts.history
    sends = history.sends
    handled, perhaps, used = _served(facts, group, final)
    queues = _subscribed(facts, used, final)
    steps = [facts.drain.steps[key] for key in sorted(facts.drain.steps) if key[0] == "D9"]
    relevant = [step for step in steps if step.scope in {"*", "", group} or step.scope in history.queues]
    settled = bool(relevant) and all(step.ok for step in relevant)
    lag: dict[str, Any] = (final or {}).get("lag") or {}
    lagging = {name: count for name, count in lag.items() if not isinstance(count, int) or count != 0}
    required = facts.promised & (facts.send_queue >= 0)
    required[required] = queues[facts.send_queue[required]]
    # Messages that retention deleted while the group lagged need not be handled any more.
    placed = np.flatnonzero(required & (sends.offset >= 0))
    required[placed] = sends.offset[placed] >= facts.begins()[facts.send_queue[placed]]
    unknown_progress = {facts.queue_name(queue) for queue in np.unique(facts.send_queue[required]).tolist()} - set(lag)
    decided = settled and final is not None and final.get("ok") is True and not lagging and not unknown_progress
    if is_broken(history):
        decided = False
        findings.doubt(f"group {group}: the history is broken, and may lack what the group handled")
    elif not decided:
        reason = (
            "nothing was recorded of it after the drain"
            if final is None
            else f"it still lags, or is beyond the end, in {names_text(lagging)}"
            if lagging
            else "the lab could not read its final state"
            if final.get("ok") is not True
            else f"nobody knows how far it has read {names_text(sorted(unknown_progress))}"
            if unknown_progress
            else "it was not waited for until it had caught up (D9)"
        )
        findings.doubt(f"group {group}: {reason}")
    finished = max((step.time for step in relevant), default=0)
    required &= np.where(sends.returned >= 0, history.events.time[sends.returned] <= finished, False) | (
        sends.sentinel == 0
    )
    gone = np.zeros(len(sends), dtype=bool)
    for rows in (facts.lost.lost, facts.lost.vanished, facts.lost.undecided):
        gone[rows] = True
    gone[facts.lost.undecided] &= ~facts.logs.seen[sends.value[facts.lost.undecided]]  # what was read could be handled
    missing = np.flatnonzero(required & ~gone & ~handled[sends.value])
    certain = missing[~perhaps[sends.value[missing]]]
    findings.more("perhaps-handled", Severity.NOTE, len(missing) - len(certain))
    if len(missing) > len(certain) and history.meta.handling_ns is not None:  # the work may have been broken off
        findings.doubt(f"group {group}: a handling has no outcome, and its message did not come again")
    never_sent = [
        name for part in ("retry", "dead") for name in (final or {}).get(part) or ()
        if (value := history.value_numbers.get(name, -1)) < 0 or not facts.logs.attempted[value]
    ]  # fmt: skip
    if never_sent:
        findings.doubt(
            f"group {group}: its retry or dead-letter topic holds {names_text(never_sent)}, which nobody sent"
        )
    # A message that was answered only after the sentinel of its queue had been sent may have been stored when the group
    # had already caught up.
    sentinel_sent = np.where(facts.send_queue >= 0, facts.drain.asked[facts.send_queue], -1)
    late = (sends.sentinel == 0) & (sentinel_sent >= 0) & (sends.returned > sentinel_sent)
    proven: list[Unhandled] = []
    undecided: list[Unhandled] = []
    for message in with_causes(facts, group, certain):
        is_proven = decided and not late[message.row] and is_overdue(facts, message, finished)
        (proven if is_proven else undecided).append(message)
    report_unhandled(facts, findings, group, undecided, Severity.UNDECIDED)
    if decided and not all(is_overdue(facts, message, finished) for message in undecided):
        findings.doubt(f"group {group}: the run ended before the time for a redelivery (redelivery_s) had passed")
    required_count = int(np.count_nonzero(required & ~gone))
    findings.counts[f"{group} required"] = required_count
    findings.counts[f"{group} handled"] = int(np.count_nonzero(required & ~gone & handled[sends.value]))
    findings.counts[f"{group} retry"] = len((final or {}).get("retry") or ())
    findings.counts[f"{group} dead"] = len((final or {}).get("dead") or ())
    findings.counts[f"{group} duplicates"] = len(occurrences(history, group, HANDLE).repetitions().value)
    findings.coverage[group] = 1.0 if decided else 0.0
    return proven
