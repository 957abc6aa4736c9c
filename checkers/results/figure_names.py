"""String constants for the names in a verdict that one module writes and others read, such as those of latencies.

Others name the anomalies that mean lost messages, and the causes of a loss that blame no fault.
"""

from collections.abc import Mapping
from typing import Any, Final

from checkers.declarations.check_names import CheckCode, name_of

LOSS_FINDINGS: Final = frozenset(
    {
        (CheckCode.ACKNOWLEDGED_SURVIVE, "lost"),
        (CheckCode.ACKNOWLEDGED_SURVIVE, "vanished"),
        (CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD, "lost-promised"),
        (CheckCode.READ_AS_WRITTEN, "lost-write"),
        (CheckCode.REPLICAS_AGREE, "stranded"),
        (CheckCode.TRANSACTIONS_HOLD, "committed-lost"),
        (CheckCode.PROGRAMS_GO_ON, "lost"),
    }
)
"""The findings that say that acknowledged messages are lost."""
EXCEEDED_LOSS_BOUND: Final = (CheckCode.LOSS_PER_FAULT, "rpo-exceeded")
NAMES_OF_LOSSES: Final = frozenset(
    name for check, kind in (*LOSS_FINDINGS, EXCEEDED_LOSS_BOUND) for name in (name_of(check), kind)
)
"""The findings and checks by which a plan can expect a loss."""

REDELIVERED: Final = "redelivered"
"""The name of the count of redeliveries, and of their bound."""

UNKNOWN: Final = "unknown"
"""The name of the cause if none is proven."""
POSITION_REUSED: Final = "position-reused"
DIFFERING_FILTERS: Final = "differing-filters"
"""Two causes of unhandled messages, by which known defects are recognized."""
KNOWN_DEFECT: Final = "known-defect"  # in its place, if the servers' logs show one
PLANTED_FLAW: Final = "planted-flaw"  # in its place, since a flaw may have caused any loss
WEAK_ACKNOWLEDGEMENT: Final = "weak-acknowledgement"  # of a user's program, which allows a loss by any fault


# --- The names under which a verdict has the times of sends, for the checks that write them and for their readers.

SEND: Final = "send"
UNDISTURBED_SEND: Final = "undisturbed send"
"""The sends before the first fault, whose time is the price of the settings."""
LAB_WAIT: Final = "wait in the lab"
"""From when a send was due until one of the lab's clients was free to make it."""
LONG_WAIT_MS: Final = 100
"""From this median wait for a free client on, the load does not follow its schedule."""
ABOVE: Final = "above"
SKIPPED: Final = "skipped by the lab"
"""The count, in the record of recovery-time, of the operations that the lab dropped because they were too late."""


def quantile_ms(metrics: Mapping[str, Any], quantity: str, quantile: str) -> tuple[float, float | None] | None:
    """Return the bounds of a quantile such as ``p99`` from the metrics of the check latency; None if they lack it. It
    has no upper bound if it depends on sends without an answer."""
    value = metrics.get(f"{quantity} {quantile} ms")
    if not isinstance(value, int | float):
        return None
    return value, None if f"{quantity} {quantile} {ABOVE} ms" in metrics else value
