"""Computes how slow a test's consumers must be to leave a backlog in the queue.

Where consuming removes a message, consumers that keep up leave the queue empty, and it loses nothing even with its only
disk.
"""

import math
from typing import Final

from checkers.declarations.claims import Claims

CONSUMED_SHARE: Final = 0.6
"""The consumers handle at most this share of the rate."""
LONGEST_HANDLING_S: Final = 10.0  # the limit of load.handling
BACKLOG_S: Final = 300.0
"""How much longer such consumers may take after the load."""
REACHABLE_S: Final = 2 * BACKLOG_S
"""Their backlog may reach a limit that holds the sends of less time."""
LAG_SHARE: Final = 0.1
LONGEST_LAG_S: Final = 1.0
"""Below such a limit, consumers keep a constant lag instead: this share of the limit, and at most so long."""
STORED_OVERHEAD: Final = 100
"""About so many bytes a server counts for a message beside its body."""


def slow_handling(consumers: int, rate: float) -> str:
    """Return the value of load.handling with which so many consumers fall behind a positive rate of sends."""
    return f"{math.ceil(1000 * min(consumers / (CONSUMED_SHARE * rate), LONGEST_HANDLING_S))}ms"


def backlog_load(claims: Claims, consumers: int, rate: float, message_bytes: int) -> dict[str, str]:
    """Return the keys of a load whose consumers leave a backlog that stays within the limits of the queue."""
    limit_s = _tightest_limit_s(claims, rate, message_bytes)
    if limit_s >= REACHABLE_S:
        return {"handling": slow_handling(consumers, rate)}
    return {"consumer_lag": f"{math.ceil(1000 * min(LAG_SHARE * limit_s, LONGEST_LAG_S))}ms"}


def _tightest_limit_s(claims: Claims, rate: float, message_bytes: int) -> float:
    """Return the seconds of sends after which a queue without consumers drops or refuses messages."""
    capacity = claims.outlook.capacity
    counts = [limit.messages for limit in claims.limits if limit.messages is not None]
    counts += [capacity.messages] if capacity.messages else []
    counts += [capacity.size // (message_bytes + STORED_OVERHEAD)] if capacity.size else []
    ages_s = [limit.age_s for limit in claims.limits if limit.age_s is not None]
    return min([*ages_s, *(count / rate for count in counts)], default=math.inf)
