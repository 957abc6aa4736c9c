"""Finds out why a consumer group never handled a message that the broker has stored, for the check "delivery"."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.deliveries_under_way import hit_processes
from checkers.facts.queues.group_deliveries import client_kills, deliveries_to, occurrences
from checkers.facts.text import send_text, value_text
from checkers.history.columns import FAIL, HANDLE, INFO, History, Int, Mask
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type

NEVER_HANDLED: Final = "never handled"
"""The name of the count of these messages, and of the table of their causes."""

KILLED: Final = "consumer killed"
REFUSED: Final = "refused"
STUCK: Final = "stuck"  # refused, and its retry is overdue; also the name of that finding
DEAD_LETTER: Final = "dead-letter"  # without a retry
RECEIVED: Final = "received"
NOT_RECEIVED: Final = "not received"
EXPIRED: Final = "expired"
EXPIRED_OR_SKIPPED: Final = "expired or skipped"


@dataclass(frozen=True, slots=True)
class Unhandled:
    """The send of a message that a group did not handle: its row in `Sends`, the event that last showed the message at
    a consumer (-1: none), the cause, and the kill if that is the cause."""

    row: int
    last_seen: int
    cause: str
    kill: RecordedFault | None = None

    @property
    def was_received(self) -> bool:
        """Whether a consumer got the message. `last_seen` is the index of an event, or -1."""
        return self.last_seen >= 0


def unknown_outcomes(facts: Facts, group: str, kind: int) -> Mask:
    """Return a mask by message number of the messages that a consumer group may or may not have handled.

    Their poll or handler call (`kind`) has an unknown outcome (`INFO`). Calls that ended during a kill of clients are
    left out: they acknowledged nothing, so the message must come again.
    """
    history = facts.history
    calls = occurrences(history, group, kind, INFO)  # parallel arrays: message number (`value`) and `event`
    end_ns_by_call = history.events.time[calls.event]
    ended_in_kill = np.zeros(len(end_ns_by_call), dtype=bool)
    for kill in client_kills(facts):
        ended_in_kill |= (kill.inject_begin <= end_ns_by_call) & (end_ns_by_call <= kill.heal_end)
    is_perhaps_handled = np.zeros(len(history.values), dtype=bool)
    is_perhaps_handled[calls.value[~ended_in_kill]] = True
    return is_perhaps_handled


def with_causes(facts: Facts, group: str, rows: Int) -> list[Unhandled]:
    """Return for each of these sends (`rows`) why a consumer group did not handle its message.

    The cause follows from the last events in which the group received and refused the message, and from client kills.
    """
    if not len(rows):
        return []
    history = facts.history
    kills = client_kills(facts)
    values = history.sends.value[rows]
    last_receipts = deliveries_to(history, group).last_events(history)[values].tolist()
    last_refusals = occurrences(history, group, HANDLE, FAIL).last_events(history)[values].tolist()
    return [
        _with_cause(facts, kills, row, receipt, refusal)
        for row, receipt, refusal in zip(rows.tolist(), last_receipts, last_refusals, strict=True)
    ]


def _with_cause(facts: Facts, kills: Sequence[RecordedFault], send_row: int, receipt: int, refusal: int) -> Unhandled:
    """Return why a group did not handle one message. `receipt` and `refusal` are the last events in which a consumer
    got it and in which a handler refused it, or -1 if that never happened."""
    value = facts.history.sends.value[send_row]
    if facts.retention.too_late[value]:  # retention removed it before the group got that far
        return Unhandled(send_row, receipt, EXPIRED)
    if facts.retention.perhaps_too_late[value]:
        return Unhandled(send_row, receipt, EXPIRED_OR_SKIPPED)
    if receipt < 0:
        return Unhandled(send_row, receipt, NOT_RECEIVED)
    if refusal >= receipt:
        return Unhandled(send_row, refusal, REFUSED)
    kill = _kill_of_receiver(facts, kills, receipt)
    return Unhandled(send_row, receipt, RECEIVED if kill is None else KILLED, kill)


def _kill_of_receiver(facts: Facts, kills: Sequence[RecordedFault], receipt_event: int) -> RecordedFault | None:
    """Return the fault that killed the consumer which got a message in the event `receipt_event`, or None.

    That is the first kill after the receipt, or else an earlier kill whose restart had not finished by then.
    """
    received_ns = facts.history.time_of(receipt_event)
    consumer_kills = _kills_of_process(facts.history, kills, process=int(facts.history.events.process[receipt_event]))
    later_kills = [kill for kill in consumer_kills if received_ns <= kill.inject_end]
    ongoing_kills = [kill for kill in consumer_kills if kill.covers(received_ns)]
    return next(iter(later_kills + ongoing_kills), None)  # a later kill takes precedence


def _kills_of_process(history: History, kills: Sequence[RecordedFault], process: int) -> list[RecordedFault]:
    """Return those of the kills that hit a client process."""
    return [kill for kill in kills if hit_processes(history, kill, np.array([process])).any()]


def is_overdue(facts: Facts, message: Unhandled, until_ns: int) -> bool:
    """Tell whether it is pointless to wait beyond `until_ns` for a message that a group has not handled.

    That is so in three cases: retention deleted the message and no consumer still has it; the system deletes consumed
    messages and this one is gone; or the redelivery timeout has passed.
    """
    message_number = facts.history.sends.value[message.row]
    if facts.retention.removed[message_number] and not _may_be_at_consumer(facts, message):
        return True
    if facts.history.meta.claims.consuming_removes and not facts.logs.in_final_read_by_value[message_number]:
        queue = facts.send_queue[message.row]
        return bool(facts.drain.is_conclusive_by_queue[queue])  # only a complete final read proves that it has left
    return _has_redelivery_time_passed(facts, message, until_ns)


def _has_redelivery_time_passed(facts: Facts, message: Unhandled, until_ns: int) -> bool:
    """Tell whether a message's redelivery timeout had passed by `until_ns`. True if the system states no timeout."""
    delay_s = facts.history.meta.claims.redelivery_s
    return not delay_s or until_ns - _redelivery_wait_begin_ns(facts, message) >= delay_s * 1e9


def _redelivery_wait_begin_ns(facts: Facts, message: Unhandled) -> int:
    """Return when a message's redelivery timeout starts: after all faults, and after its last receipt or its send."""
    fault_ends = [_disturbance_end_ns(fault) for fault in facts.faults]
    is_end_marker = facts.history.sends.sentinel[message.row] != 0
    if is_end_marker:  # sent after the faults, so its send starts no new wait
        return max([0, *fault_ends])
    return max([_last_event_ns(facts.history, message), *fault_ends])


def _disturbance_end_ns(fault: RecordedFault) -> int:
    """Return when a fault stopped acting. Kills and permanent faults act once; others last until they are healed."""
    return fault.inject_end if fault.only_kills or fault.permanent else fault.heal_end


def _last_event_ns(history: History, message: Unhandled) -> int:
    """Return when a message was last seen at a consumer or, if it never was, when it was sent."""
    event = message.last_seen if message.was_received else int(history.sends.invoked[message.row])
    return history.time_of(event)


def _may_be_at_consumer(facts: Facts, message: Unhandled) -> bool:
    """Tell whether a live consumer may still be working on a message.

    That is assumed if the message was last seen at a consumer after every killed client had restarted (`heal_end`).
    """
    if not message.was_received:
        return False
    last_seen_ns = _last_event_ns(facts.history, message)
    return all(kill.heal_end < last_seen_ns for kill in client_kills(facts))


def report_unhandled(
    facts: Facts, findings: Findings, group: str, messages: list[Unhandled], severity: Severity
) -> None:
    """Add a finding for each message that a group did not handle: "unfinished", "stuck" or "skipped"."""
    unfinished = [message for message in messages if message.kill is not None]
    skipped = [message for message in messages if message.kill is None and message.cause != STUCK]
    stuck = [message for message in messages if message.cause == STUCK]
    for kind, of_kind in (("unfinished", unfinished), ("skipped", skipped), (STUCK, stuck)):
        for message in of_kind[: kept_per_type()]:
            findings.found(_unhandled_anomaly(facts, kind, severity, group, message))
        findings.count_beyond_kept(kind, severity, total=len(of_kind))


def _unhandled_anomaly(facts: Facts, kind: str, severity: Severity, group: str, message: Unhandled) -> Anomaly:
    """Return the finding for one message that a consumer group did not handle.

    Its text has three parts: the send; the cause, if that is a killed consumer or retention; and the conclusion.
    """
    history = facts.history
    sends = history.sends
    row = message.row
    events = sends.events_of(row)
    text = f"{send_text(history, row)}; "
    fault_id = None
    if message.kill is not None:
        fault_id = message.kill.id
        events += (message.last_seen, *message.kill.ops)  # the events of the receipt and of the kill
        text += f"a consumer had received it before {message.kill.kind} ({fault_id}); "
    elif message.cause == DEAD_LETTER:
        text += "it became a dead letter without a retry; "
    elif message.cause == EXPIRED:
        # `settings` names the retention setting for each of an array of messages.
        retention_setting = facts.retention.settings(history, sends.value[[row]])[0]
        text += f"{retention_setting} removed it; "
    if severity is Severity.UNDECIDED:
        text += f"group {group} has not been seen to handle it"
    elif message.cause == STUCK:
        events += (message.last_seen,)
        text += f"group {group} rejected it, and a healthy broker never released its retry"
    else:
        text += f"group {group} has caught up and never handled it"
    value = value_text(history, int(sends.value[row]))
    offset = int(sends.offset[row])
    offsets = (offset,) if offset >= 0 else ()
    return Anomaly(
        kind, severity, text, scope=group, values=(value,), offsets=offsets, ops=events, core=events, fault=fault_id
    )


def cause_rows(group: str, messages: list[Unhandled]) -> list[dict[str, Any]]:
    """Return table rows that count a consumer group's unhandled messages by cause and fault, largest count first."""
    counts = Counter((message.cause, None if message.kill is None else message.kill.id) for message in messages)
    return [
        {"group": group, "cause": cause, "fault": fault, "messages": count}
        for (cause, fault), count in counts.most_common()
    ]
