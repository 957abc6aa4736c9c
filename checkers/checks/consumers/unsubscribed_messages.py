"""Did a consumer group get a message that it had not subscribed to? A part of the check "delivery"."""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.message_order import receipts
from checkers.facts.subscriptions import forbidden_values, named_queues
from checkers.facts.text import value_text
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

MISROUTED: Final = "misrouted"


def report_misrouted(facts: Facts, findings: Findings) -> None:
    """Add a violation for each message that a group received although it matches none of its subscriptions."""
    history = facts.history
    routes = history.meta.traits.routes
    if routes is None:
        return
    for group in routes.groups:
        sent, read = receipts(history, group)
        is_wrong = forbidden_values(history, group)[history.sends.value[sent]]
        rows, first_places = np.unique(sent[is_wrong], return_index=True)
        first_reads = read[is_wrong][first_places]
        topics = [one.topic for one in routes.of_group(group)]
        for row, first_read in zip(rows[:KEPT_PER_TYPE].tolist(), first_reads.tolist(), strict=False):
            value = value_text(history, int(history.sends.value[row]))
            topic = split_queue(facts.queue_name(int(named_queues(history)[row])))[0]
            text = f"group {group} got {value} of {topic}"
            if routes.subscription_for(group, topic):
                text += f" with the label {routes.label_of(topic, value)}, which its filter rejects"
            else:
                text += f", but subscribes only to {', '.join(topics)}"
            ops = (int(history.sends.invoked[row]), int(history.reads.returned[first_read]))
            findings.found(Anomaly(MISROUTED, Severity.VIOLATION, text, group, values=(value,), ops=ops, core=ops))
        findings.more(MISROUTED, Severity.VIOLATION, len(rows) - KEPT_PER_TYPE)
