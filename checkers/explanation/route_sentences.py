"""Says which topics and consumer groups a run had, and which of them lack messages."""

from __future__ import annotations

from collections import Counter

import numpy as np

from checkers.checks.consumers.delivery_to_consumer_groups import never_handled
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.message_order import receipts
from checkers.facts.subscriptions import subscribed_sends
from checkers.text.formatting import joined, many


def routes_sentence(facts: Facts) -> str:
    """Return a sentence such as "The load had 3 topics; orders lost 12."; empty for a load with one topic and group."""
    meta = facts.history.meta
    routes = meta.traits.routes
    if routes is None:
        return ""
    text = f"The load had {many(len(routes.topics), meta.words.topic)}"
    if routes.groups:
        has_filters = any(subscription.labels for subscription in routes.subscriptions)
        text += f" and {many(len(routes.groups), 'consumer group')} {'with' if has_filters else 'without'} filters"
    lost_queues = facts.send_queue[np.concatenate([facts.lost.lost, facts.lost.vanished])]
    lost = Counter(split_queue(facts.queue_name(queue))[0] for queue in lost_queues.tolist())
    harms = [f"{topic} lost {count:,}" for topic, count in lost.items()]
    harms += [f"the group {group} missed {len(missed):,}" for group, missed in never_handled(facts).items() if missed]
    return f"{text}; {joined(harms)}." if harms else f"{text}."


def unclaimed_count(facts: Facts) -> int:
    """Return how many acknowledged messages are still stored and reached no consumer, since no group kept their
    label."""
    history = facts.history
    if history.meta.traits.routes is None:
        return 0
    is_unclaimed = facts.promised & facts.logs.drained[history.sends.value]
    received_sends = receipts(history)[0]
    is_unclaimed[received_sends] = False
    for group in history.meta.consumer_groups:
        is_unclaimed &= ~subscribed_sends(history, group)
    return int(np.count_nonzero(is_unclaimed))
