"""Explains messages that are gone without being lost: a retention limit removed them, or a node evicted data."""

import math
import re
from collections.abc import Sequence

import numpy as np

from checkers.explanation.losses.responsible_settings import missing_settings
from checkers.facts.facts import Facts
from checkers.text.formatting import at, joined, many


def eviction_text(facts: Facts) -> str:
    """Return which node first reported that it has dropped data for lack of memory, and the settings that allow it."""
    meta = facts.history.meta
    for event in facts.history.lab("status") if meta.claims.to_stop_eviction else ():
        if isinstance(event.value, dict) and event.value.get("evictions"):
            because, change = missing_settings(meta, meta.claims.to_stop_eviction)
            remedy = joined([f"{key}={value}" for key, value in change.items()])
            evicted = f"By {at(event.time)}, {event.value.get('node')} had evicted data for lack of memory{because}"
            return f"{evicted}. With {remedy} it refuses new messages instead." if remedy else f"{evicted}."
    return ""


def last_eviction_ns(facts: Facts) -> int:
    """Return when a node last reported more evictions than before; -1 if none ever did."""
    counts: dict[str, object] = {}
    last_ns = -1
    for event in facts.history.lab("status") if facts.history.meta.claims.to_stop_eviction else ():
        if isinstance(event.value, dict) and (count := event.value.get("evictions")):
            node = str(event.value.get("node"))
            last_ns = last_ns if counts.get(node) == count else event.time
            counts[node] = count
    return last_ns


def larger_limits(facts: Facts) -> list[dict[str, str]]:
    """Return for each limit of the claims its setting with a value that keeps all messages of such a run: the present
    one times a power of ten. It is empty if the limit is no setting of the run, or its value no positive amount."""
    meta = facts.history.meta
    changes = list[dict[str, str]]()
    for limit in meta.claims.limits:
        parts = re.fullmatch(r"(?P<key>[^=]+)=(?P<amount>\d+(\.\d+)?)(?P<unit>[A-Za-z]*)", limit.setting)
        allowed = limit.messages or limit.age_s
        if parts is None or not allowed or parts["key"] not in (meta.settings or {}):
            changes.append({})
            continue
        needed = len(facts.history.sends) if limit.messages else facts.span.end / 1e9
        factor = 10 ** math.ceil(math.log10(max(needed / allowed, 2)))
        changes.append({parts["key"]: f"{math.ceil(float(parts['amount']) * factor)}{parts['unit']}"})
    return changes


def removal_text(facts: Facts, unhandled: Sequence[int]) -> str:
    """Return how many acknowledged messages are gone without being lost, and by which settings; "" if none. The sends
    in the rows `unhandled` are left out, since no consumer has got them."""
    removed = facts.history.sends.value[facts.lost.removed[~np.isin(facts.lost.removed, unhandled)]]
    if not len(removed):
        return ""
    settings = joined(facts.retention.settings(facts.history, removed))
    count = many(len(removed), "old message")
    topic = facts.history.meta.words.topic
    if unhandled:
        return f"Apart from these, the {topic} has removed {count} because of {settings}."
    return f"The {topic} has removed {count} because of {settings}, which is no loss."
