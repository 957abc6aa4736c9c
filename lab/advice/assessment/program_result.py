"""The data types for what the failure scenarios of `lab assess` did to the user's own programs."""

from dataclasses import KW_ONLY, dataclass
from enum import StrEnum, auto
from pathlib import Path
from typing import Any, Final

CONSUMER_START: Final = "consumer-start"
"""The name under which --accept takes the messages that consumers skip at their start."""


class ProgramResult(StrEnum):
    """The result of one event for the programs, the worst first."""

    LOSS = auto()
    LONG_DOWNTIME = auto()
    STUCK = auto()  # a program never went on, or has exited
    NOT_TRIED = auto()
    UNDECIDED = auto()
    STALL = auto()  # nothing was lost, but a program went on only when the fault had ended
    AT_RISK = auto()  # nothing was lost, but the programs acknowledge too early
    UNPROMISED = auto()  # by the cluster
    NO_LOSS = auto()

    @property
    def gate(self) -> str:
        """What this result means for the exit code: valid, invalid or unknown. A program that never resumed counts as
        unknown, as in `lab try`, since it may only need longer."""
        if self in (ProgramResult.LOSS, ProgramResult.LONG_DOWNTIME):
            return "invalid"
        is_undecided = self in (ProgramResult.STUCK, ProgramResult.NOT_TRIED, ProgramResult.UNDECIDED)
        return "unknown" if is_undecided else "valid"


@dataclass(frozen=True, slots=True)
class ProgramRow:
    """What one event did to the programs. A figure that was not measured is None, never 0."""

    result: ProgramResult
    reason: str = ""  # sentences; empty if nothing went wrong
    _: KW_ONLY
    acknowledged: int | None = None
    lost: int | None = None  # keys that are gone or were never handled, without those skipped at the start
    never_handled: int = 0  # those of `lost` that the consumers missed, although no broker is known to lack them
    stored_twice: int | None = None
    handled_twice: int | None = None
    stuck: tuple[str, ...] = ()  # the names of the programs that never went on, also beside a loss
    producer_down_s: float | None = None  # the longest time between two of its keys
    consumers_down_s: float | None = None
    notes: tuple[str, ...] = ()
    is_accepted: bool = False
    report: Path | None = None
    command: str = ""  # repeats its run
    downtime_samples: int = 1  # the runs of which the downtimes are the longest
    waited_for_healing: bool = False  # a program went on only when the lab had ended the fault
    consumer_away_s: float = 0.0  # so much of `consumers_down_s` the lab itself kept the consumer down

    @property
    def gate(self) -> str:
        """What the row means for the exit code: valid, invalid or unknown."""
        return "valid" if self.is_accepted else self.result.gate

    @property
    def longest_down_s(self) -> float:
        """The longer downtime of the producer and the consumers."""
        return max(self.producer_down_s or 0.0, self.consumers_down_s or 0.0)

    @property
    def has_duplicates(self) -> bool:
        """Whether a key was stored or handled more than once."""
        return bool(self.stored_twice or self.handled_twice)

    def to_json(self) -> dict[str, Any]:
        """Return the row as plain JSON values."""
        return {
            "verdict": self.result.gate,
            "result": self.result.value,
            "reason": self.reason or None,
            "acknowledged": self.acknowledged,
            "lost": self.lost,
            "never_handled": self.never_handled,
            "stored_twice": self.stored_twice,
            "handled_twice": self.handled_twice,
            "stuck": list(self.stuck),
            "producer_down_s": self.producer_down_s,
            "consumers_down_s": self.consumers_down_s,
            "downtime_samples": self.downtime_samples,
            "notes": list(self.notes),
            "accepted": self.is_accepted,
            "report": None if self.report is None else str(self.report),
            "command": self.command or None,
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Programs:
    """What holds for all events with the programs."""

    weak_acknowledgements: tuple[str, ...] = ()  # sentences, each with the name of its program
    skipped_at_start: int = 0  # the most keys of one run that were sent before the consumers began, and never handled
    start_reason: str = ""  # sentences about those
    is_start_accepted: bool = False
    left_out: tuple[str, ...] = ()  # the events that were tried only with the lab's clients
    notes: tuple[str, ...] = ()

    @property
    def gate(self) -> str:
        """What the start of the user's consumers means for the exit code: invalid if they skipped messages that were
        sent before it, unless --accept allows that; else valid."""
        return "invalid" if self.skipped_at_start and not self.is_start_accepted else "valid"

    def to_json(self) -> dict[str, Any]:
        """Return these facts as plain JSON values."""
        return {
            "weak_acknowledgements": list(self.weak_acknowledgements),
            "skipped_at_start": self.skipped_at_start,
            "start_reason": self.start_reason or None,
            "start_accepted": self.is_start_accepted,
            "left_out": list(self.left_out),
            "notes": list(self.notes),
        }
