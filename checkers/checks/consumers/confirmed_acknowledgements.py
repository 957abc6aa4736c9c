"""Did a group get a message again after the server had confirmed its acknowledgement? A part of C11.

A delivery may have waited in a client library since before the acknowledgement. So it counts only if its process began
later, or had already got a message of that queue that was sent later. A group that commits positions may also have
moved its own progress back, by acknowledging an older message.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.checks.consumers.progress_excuses import ProgressExcuses, Redelivery
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import reads_of
from checkers.facts.text import seconds_text
from checkers.history.columns import OK, POLL, History
from checkers.history.rare_operations import Operation, operations_of
from checkers.verdict import Anomaly, Findings

FORGOTTEN: Final = "forgotten-acknowledgement"
LATE_NS: Final = 60_000_000_000
"""For so long an acknowledgement without an answer may still take effect."""


def has_confirmed_acknowledgements(history: History) -> bool:
    """Return whether the system promises to keep acknowledgements, and has confirmed one. POP has its own check."""
    if not history.meta.abilities.keeps_consumer_offsets or history.lab("receive"):
        return False
    return any(event.type == "ok" for event in history.lab("ack"))


def judge_acknowledgements(facts: Facts, findings: Findings) -> None:
    """Report each message that a group got again although it had a confirmed acknowledgement."""
    history = facts.history
    by_place: dict[tuple[str, str], list[Operation]] = {}
    for ack in operations_of(history, "ack"):
        by_place.setdefault((ack.field("group"), ack.field("queue")), []).append(ack)
    findings.counts["acknowledgements"] = sum(map(len, by_place.values()))
    for (group, queue), acks in by_place.items():
        excuses = ProgressExcuses(facts, queue)
        for ack, made_after, delivery in _forgotten(history, group, queue, acks):
            again = Redelivery(
                asked=ack.invoked.time,
                confirmed=history.time_of(ack.ops[-1]),
                made_after=history.time_of(made_after),
                received=history.time_of(delivery),
            )
            severity, reason = excuses.judge(again)
            text = (
                f"group {group} got {ack.argument} again at {seconds_text(again.received)}; the server had confirmed "
                f"its acknowledgement at {seconds_text(again.confirmed)}{reason}"
            )
            ops = (*ack.ops, delivery)
            findings.found(Anomaly(FORGOTTEN, severity, text, queue, values=(ack.argument,), ops=ops, core=ops))


def _forgotten(history: History, group: str, queue: str, acks: list[Operation]) -> Iterator[tuple[Operation, int, int]]:
    """Yield the confirmed acknowledgements whose message was delivered again, each with the two events between which
    that happened. A redelivery does not count if an acknowledgement of an older message can explain it."""
    deliveries = list(_deliveries(history, group, queue))
    positions: dict[str, set[int]] = {}
    for value, position, _, _ in deliveries:
        positions.setdefault(value, set()).add(position)
    confirmed = {ack.argument: ack for ack in reversed(acks) if ack.type == "ok"}
    ack_positions = np.array([min(positions.get(ack.argument, [-1])) for ack in acks])
    ack_begins = np.array([ack.invoked.time for ack in acks])
    ack_ends = np.array([_latest_effect_ns(history, ack) for ack in acks])
    for value, position, event, made_after in deliveries:
        ack = confirmed.get(value)
        if ack is None or made_after <= ack.ops[-1]:
            continue
        if position < 0 or len(positions[value]) > 1:  # this may be another copy of the message
            continue
        del confirmed[value]
        is_in_between = (ack_ends >= ack.invoked.time) & (ack_begins <= history.time_of(event))
        may_move_back = is_in_between & (ack_positions < position)
        if not may_move_back.any():
            yield ack, made_after, event


def _latest_effect_ns(history: History, ack: Operation) -> int:
    """Return the latest time at which an acknowledgement may have taken effect on the server."""
    ended_ns = history.time_of(ack.ops[-1])
    return ended_ns if ack.type == "ok" else ended_ns + LATE_NS


def _deliveries(history: History, group: str, queue: str) -> Iterator[tuple[str, int, int, int]]:
    """Yield the value, the position and the event of each delivery, and an event after which the server made it."""
    reads = history.reads
    entries = history.entries
    processes, first_events = np.unique(history.events.process, return_index=True)
    made_after = dict(zip(processes.tolist(), first_events.tolist(), strict=True))
    unanswered = (event.process for event in history.lab("ack") if event.type == "info")
    made_after.update((int(process) + history.meta.threads, -1) for process in unanswered)  # it may keep the client
    sent = dict(zip(history.sends.value.tolist(), history.sends.invoked.tolist(), strict=True))
    polls = reads_of(history, group) & (reads.kind == POLL) & (reads.type == OK)
    polls &= reads.queue == history.queue_numbers.get(queue, -2)
    for entry in np.flatnonzero(polls[entries.read] & (entries.value >= 0)).tolist():
        read = entries.read[entry]
        process = int(reads.process[read])
        value = int(entries.value[entry])
        yield str(history.values[value]), int(entries.offset[entry]), int(reads.returned[read]), made_after[process]
        made_after[process] = max(made_after[process], sent.get(value, -1))
