"""The pace of consumers that must leave a backlog.

Where consuming removes a message, consumers that keep up leave the queue empty, and it loses nothing even with its only
disk.
"""

import math
from typing import Final

CONSUMED_SHARE: Final = 0.6
"""The consumers handle at most this share of the rate."""
LONGEST_HANDLING_S: Final = 10.0  # the limit of load.handling
BACKLOG_S: Final = 300.0
"""How much longer such consumers may take after the load."""


def slow_handling(consumers: int, rate: float) -> str:
    """Return the value of load.handling with which so many consumers fall behind a positive rate of sends."""
    return f"{math.ceil(1000 * min(consumers / (CONSUMED_SHARE * rate), LONGEST_HANDLING_S))}ms"
