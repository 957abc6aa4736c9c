"""The names of the drain's rules (docs/results.md). Histories store their codes."""

from typing import Final


class DrainRule:
    """The code of each rule."""

    LOAD_STOPPED: Final = "D1"
    HEALED: Final = "D2"
    ALL_RUNNING: Final = "D3"
    READY: Final = "D4"
    END_MARKER: Final = "D5"
    READ_BACK: Final = "D6"
    REPLICAS_READ: Final = "D7"
    RESTARTED: Final = "D8"
    CONSUMED: Final = "D9"
    RETAINED: Final = "D10"
