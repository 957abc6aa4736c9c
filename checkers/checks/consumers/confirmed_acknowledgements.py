"""Did a group get a message again after the server had confirmed its acknowledgement? A part of C11.

A delivery may have waited in a client library since before the acknowledgement. So it counts only if its process began
later, or had already got a message of that queue that was sent later. A group that commits positions may also have
moved its own progress back, by acknowledging an older message.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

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


class _Delivery(NamedTuple):
    """A message that a group got: the server delivered it between the events `made_after` and `received`."""

    value: str
    position: int
    received: int
    made_after: int


def has_confirmed_acknowledgements(history: History) -> bool:
    """Return whether the system promises to keep consumers' acknowledgements, and has confirmed one. False in a run
    with `receive` calls (RocketMQ's POP consumers), which another check judges."""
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
    positions = _positions_by_value(deliveries)
    first_confirmed = {ack.argument: ack for ack in reversed(acks) if ack.type == "ok"}
    ack_positions = np.array([min(positions.get(ack.argument, [-1])) for ack in acks])  # -1: may be older than any
    ack_begins = np.array([ack.invoked.time for ack in acks])
    ack_ends = np.array([_latest_effect_ns(history, ack) for ack in acks])
    for delivery in deliveries:
        ack = first_confirmed.get(delivery.value)
        if ack is None or delivery.made_after <= ack.ops[-1]:  # it may have been delivered before the confirmation
            continue
        if delivery.position < 0 or len(positions[delivery.value]) > 1:  # this may be another copy of the message
            continue
        del first_confirmed[delivery.value]  # each message is judged once
        is_in_between = (ack_ends >= ack.invoked.time) & (ack_begins <= history.time_of(delivery.received))
        may_move_back = is_in_between & (ack_positions < delivery.position)
        if not may_move_back.any():
            yield ack, delivery.made_after, delivery.received


def _positions_by_value(deliveries: list[_Delivery]) -> dict[str, set[int]]:
    """Return for each message the positions in the queue from which it was delivered."""
    positions: dict[str, set[int]] = {}
    for delivery in deliveries:
        positions.setdefault(delivery.value, set()).add(delivery.position)
    return positions


def _latest_effect_ns(history: History, ack: Operation) -> int:
    """Return the latest time at which an acknowledgement may have taken effect on the server."""
    ended_ns = history.time_of(ack.ops[-1])
    return ended_ns if ack.type == "ok" else ended_ns + LATE_NS


def _deliveries(history: History, group: str, queue: str) -> Iterator[_Delivery]:
    """Yield each message that a group polled from a queue.

    A client may buffer messages. So the server is only known to have delivered one after the start of the client, and
    after the sends of all messages that the client had got before.
    """
    reads = history.reads
    entries = history.entries
    made_after = _client_start_events(history)
    send_events = dict(zip(history.sends.value.tolist(), history.sends.invoked.tolist(), strict=True))
    polls = reads_of(history, group) & (reads.kind == POLL) & (reads.type == OK)
    polls &= reads.queue == history.queue_numbers.get(queue, -2)  # -2 matches no read
    for entry in np.flatnonzero(polls[entries.read] & (entries.value >= 0)).tolist():
        read = entries.read[entry]
        process = int(reads.process[read])
        value = int(entries.value[entry])
        yield _Delivery(
            value=str(history.values[value]),
            position=int(entries.offset[entry]),
            received=int(reads.returned[read]),
            made_after=made_after[process],
        )
        made_after[process] = max(made_after[process], send_events.get(value, -1))


def _client_start_events(history: History) -> dict[int, int]:
    """Return the first event of each process, or -1 if its client may be older than that.

    After an unanswered acknowledgement a thread goes on as a new process, and may keep its client.
    """
    processes, first_events = np.unique(history.events.process, return_index=True)
    start_events = dict(zip(processes.tolist(), first_events.tolist(), strict=True))
    for ack in history.lab("ack"):
        if ack.type == "info":
            next_process = int(ack.process) + history.meta.threads
            start_events[next_process] = -1
    return start_events
