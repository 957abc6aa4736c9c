"""Reads the period just before a fault in which the lab blocked replication or fsync, to put more messages at risk."""

from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, Any

import msgspec

_Instant = Annotated[int, msgspec.Meta(ge=0, le=2**62)]


class Stopped(StrEnum):
    """What did not complete. `nemesis.timing.risk_window.Stopped`, which the checkers may not import, has the same
    members."""

    REPLICATION = "replication"
    FSYNC = "fsync"
    OUTSIDE_REPLICATION = "outside-replication"  # the targets still copy from each other


class RiskWindow(msgspec.Struct, frozen=True):
    """Times are nanoseconds since the run began; the fault follows at `end`."""

    stopped: Stopped
    begin: _Instant = msgspec.field(name="from")
    end: _Instant = msgspec.field(name="to")
    groups: tuple[str, ...] = ()  # those whose sends only the targets could acknowledge
    earlier: tuple[tuple[_Instant, _Instant], ...] = ()  # the attempts that showed nothing, and were closed again
    may_be_stuck: bool = False  # its sends may have waited for the fsync of an older message, and not for their own


def risk_window_in(evidence: Any) -> RiskWindow | None:
    """Return the period before a fault in which the lab blocked replication or fsync, from the data recorded with the
    injection (`evidence`); None if it is absent or malformed."""
    if not isinstance(evidence, Mapping) or "window" not in evidence:
        return None
    try:
        return msgspec.convert(evidence["window"], RiskWindow)
    except msgspec.ValidationError:
        return None
