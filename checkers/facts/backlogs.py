"""How many acknowledged messages waited for a consumer when a fault began.

Where consuming removes a message, only these are in the queue, so a fault without any cannot show a loss.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.message_order import receipts
from checkers.history.columns import NEVER, Int
from checkers.risk import UNDER_WAY_NS


def backlogs(facts: Facts) -> dict[str, int]:
    """Return by the id of each fault the backlog at its beginning."""
    counts = backlogs_at(facts, [window.inject_begin for window in facts.windows])
    return {window.id: int(count) for window, count in zip(facts.windows, counts, strict=True)}


def backlogs_at(facts: Facts, instants: Sequence[int]) -> Int:
    """Return for each instant how many acknowledged messages no consumer had received."""
    history = facts.history
    time = facts.history.events.time
    send_rows, read_rows = receipts(history)
    first_received = np.full(len(history.sends), NEVER, dtype=np.int64)
    np.minimum.at(first_received, send_rows, time[history.reads.returned[read_rows]])
    wait_begins = time[history.sends.returned[facts.promised]] + UNDER_WAY_NS
    wait_ends = np.maximum(wait_begins, first_received[facts.promised])
    begun_count = np.searchsorted(np.sort(wait_begins), instants, side="right")
    ended_count = np.searchsorted(np.sort(wait_ends), instants, side="right")
    return begun_count - ended_count
