"""How many acknowledged messages waited for a consumer when a fault began.

Where consuming removes a message, only these are in the queue, so a fault without any cannot show a loss.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.message_order import receipts
from checkers.history.columns import NEVER

UNDER_WAY_NS: Final = 100_000_000
"""A message that was acknowledged more recently may be on its way to a consumer, and does not count."""


def backlogs(facts: Facts) -> dict[str, int]:
    """Return by the id of each fault how many acknowledged messages no consumer had received at its beginning."""
    history, time = facts.history, facts.history.events.time
    sent, read = receipts(history)
    received = np.full(len(history.sends), NEVER, dtype=np.int64)
    np.minimum.at(received, sent, time[history.reads.returned[read]])
    due = time[history.sends.returned[facts.promised]] + UNDER_WAY_NS
    begins = [window.inject_begin for window in facts.windows]
    entered, left = (
        np.searchsorted(np.sort(times), begins, side="right")
        for times in (due, np.maximum(due, received[facts.promised]))
    )
    return {window.id: int(count) for window, count in zip(facts.windows, entered - left, strict=True)}
