"""Reads from a history whether the run filled the brokers' stores before its first fault, and when that ended."""

from typing import Final

import msgspec

from checkers.history.columns import History

AGING: Final = "aging"
"""The lab's event at the end of the aging."""


class AgedStores(msgspec.Struct, frozen=True):
    """The value of that event."""

    messages: int = 0  # acknowledged by then
    until: str = ""  # as the plan says
    files: dict[str, str] = {}  # by replica: the file of its store that shows this
    lacking: str = ""  # why the stores are not known to be as old as the plan says; empty if they are


def aged_stores(history: History) -> AgedStores | None:
    """Return what the run recorded about filling its stores before the first fault (aging); None if it did not."""
    for event in history.lab(AGING):
        try:
            return msgspec.convert(event.value, AgedStores)
        except msgspec.ValidationError:
            return AgedStores(lacking="the record of the aging cannot be read")
    return None


def aging_end(history: History) -> int:
    """Return when the run had finished filling its stores (aging), or 0. Its faults and time limit count from then."""
    return max((event.time for event in history.lab(AGING)), default=0)
