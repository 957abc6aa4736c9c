"""What `lab try` is asked to run, and what it finds."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from checkers.risk import RiskGap
from lab.programs.application_history import Finding
from lab.programs.loss_explanation import FaultTimes


@dataclass(frozen=True, slots=True)
class Application:
    """The programs of a trial, and what is demanded of them."""

    command: Sequence[str]
    acknowledged: str
    topic: str
    key: str | None = None
    consumers: Sequence[Sequence[str]] = ()
    handled: str | None = None  # matches the output of the consumers; without any, that of the command
    once: Collection[str] = ()  # "stored", "handled": where a duplicate is a failure
    creates_topic: bool = False
    resume_s: float | None = None
    restarts: bool = False  # a program that exits is started again


@dataclass(slots=True)
class Tally:
    """What became of the acknowledged keys. A number that was not counted is None."""

    acknowledged: int | None = None
    lost: Sequence[str] = ()
    never_handled: Sequence[str] = ()  # although the consumers went on with later ones; without the next
    skipped_at_start: Sequence[str] = ()  # from before the consumers handled their first key
    start_finding: Finding | None = None  # about those
    stored_twice: int | None = None
    handled_twice: int | None = None
    redelivered: int | None = None  # handlings after a key's first
    gaps: Mapping[str, RiskGap | None] = field(default_factory=dict)  # by fault: why it put nothing at risk


@dataclass(frozen=True, slots=True)
class Trial:
    """The result of a trial: valid, invalid or unknown, its explanation, and the values behind that. Times are of the
    machine's monotonic clock."""

    verdict: str
    explanation: str
    tally: Tally = field(default_factory=Tally)
    findings: Sequence[Finding] = ()
    faults: Sequence[FaultTimes] = ()
    acknowledged_ns: Sequence[int] = ()
    handled_ns: Sequence[int] = ()
    producer: str = ""  # its name
    has_created_topic: bool = False  # the programs did, so it does not have the plan's settings
    report: Path | None = None

    @property
    def has_begun(self) -> bool:
        """Whether the programs got to work, so that the faults could begin."""
        return bool(self.faults) or self.tally.acknowledged is not None
