"""Says what the limits of a topic have removed."""

from __future__ import annotations

from checkers.explanation.formatting import joined, many
from checkers.facts.facts import Facts


def removal_text(facts: Facts) -> str:
    """Return how many acknowledged messages are gone without being lost, and by which settings; "" if none."""
    removed = facts.history.sends.value[facts.lost.removed]
    if not len(removed):
        return ""
    settings = joined(facts.retention.settings(facts.history, removed))
    count, topic = many(len(removed), "old message"), facts.history.meta.words.topic
    return f"The {topic} has removed {count} because of {settings}, which is no loss."
