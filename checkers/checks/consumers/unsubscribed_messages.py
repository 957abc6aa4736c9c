"""Finds messages that a consumer group got although it had not subscribed to them, for the check "delivery"."""

from typing import Final

import numpy as np

from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.queues.message_order import receipts
from checkers.facts.queues.subscriptions import forbidden_values, named_queues
from checkers.facts.text import value_text
from checkers.history.columns import NEVER, Int
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type

MISROUTED: Final = "misrouted"


def report_misrouted(facts: Facts, findings: Findings) -> None:
    """Add a violation for each message that a group received although it matches none of its subscriptions."""
    routes = facts.history.meta.traits.routes
    if routes is None:
        return
    for group in routes.groups:
        wrong_sends, first_reads = _misrouted_sends(facts, group)
        for send, read in zip(wrong_sends[: kept_per_type()].tolist(), first_reads.tolist(), strict=False):
            findings.found(_misrouted_anomaly(facts, group, send, read))
        findings.count_beyond_kept(MISROUTED, Severity.VIOLATION, total=len(wrong_sends))


def _misrouted_sends(facts: Facts, group: str) -> tuple[Int, Int]:
    """Find the messages that a consumer group received without subscribing to them.

    Returns two parallel arrays: the index of each one's send, and the index of the group's first read of it.
    """
    history = facts.history
    send_rows, read_rows = receipts(history, group)  # one element for each time that the group got a message
    received_values = history.sends.value[send_rows]
    received_at_by_value = np.full(len(history.values), NEVER)
    np.minimum.at(received_at_by_value, received_values, history.events.time[history.reads.returned[read_rows]])
    is_misrouted = forbidden_values(history, group, received_at_by_value)[received_values]
    misrouted_sends, first_receipts = np.unique(send_rows[is_misrouted], return_index=True)
    return misrouted_sends, read_rows[is_misrouted][first_receipts]


def _misrouted_anomaly(facts: Facts, group: str, send: int, read: int) -> Anomaly:
    """Return the violation for a message that a group read although its filter or its topics exclude it."""
    history = facts.history
    routes = history.meta.traits.routes
    assert routes is not None
    value = value_text(history, int(history.sends.value[send]))
    queue = facts.queue_name(int(named_queues(history)[send]))
    topic = split_queue(queue).topic
    text = f"group {group} got {value} of {topic}"
    if routes.subscription_for(group, topic):
        text += f" with the label {routes.label_of(topic, value)}, which its filter rejects"
    else:
        topics = [subscription.topic for subscription in routes.of_group(group)]
        text += f", but subscribes only to {', '.join(topics)}"
    ops = (int(history.sends.invoked[send]), int(history.reads.returned[read]))
    return Anomaly(MISROUTED, Severity.VIOLATION, text, scope=group, values=(value,), ops=ops, core=ops)
