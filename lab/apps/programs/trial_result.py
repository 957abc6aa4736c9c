"""The input and result types of `lab try`: the user's applications with their pass conditions, and the verdict."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from checkers.programs.faults import FaultTimes
from checkers.programs.recording import Recording
from checkers.programs.result import FlowFigures, ProgramFinding
from checkers.results.verdict import Verdict
from lab.apps.programs.addresses import Addresses
from lab.apps.programs.database import Query

OF_OTHER_CHECKS: Final = "other-checks"
"""The kind of the findings with those reasons of the verdict that no finding about the programs explains."""


@dataclass(frozen=True, slots=True)
class Application:
    """The programs of a trial, and what is demanded of them."""

    command: Sequence[str]
    acknowledged: str | None
    topic: str
    key: str | None = None
    consumers: Sequence[Sequence[str]] = ()
    handled: str | None = None  # matches the output of the consumers; without any, that of the command
    once: Collection[str] = ()  # "stored", "handled": where a duplicate is a failure
    creates_topic: bool = False
    resume_s: float | None = None
    restarts: bool = False  # a program that exits is started again
    failed: str | None = None  # matches a line in which the command reports a failed send
    max_failed: int | None = None  # more of them from the first fault on are a failure
    groups: Sequence[str] = ()  # the consumer group of each of the consumers, if the user has declared them
    acknowledged_query: Query | None = None  # in place of `acknowledged`
    handled_queries: Sequence[Query] = ()  # in place of `handled`: one for all consumers, or one for each
    env: Mapping[str, str] = field(default_factory=dict, repr=False)  # for all programs; the values are secrets
    judges_interruption: bool = False  # Ctrl-C and SIGTERM end the trial with a verdict, and are not passed on
    request: Sequence[str] | None = None  # makes the command send; `acknowledged` then matches its output
    addresses: Addresses = field(default_factory=Addresses)

    @property
    def reports_handled(self) -> bool:
        """Whether a pattern or a query finds handled keys."""
        return self.handled is not None or bool(self.handled_queries)


@dataclass(frozen=True, slots=True)
class TrialResult:
    """The result of a trial. ``verdict``, ``figures`` and ``findings`` are read from ``verdict_json``, which is the
    content of its verdict.json."""

    verdict: str
    explanation: str
    figures: FlowFigures = field(default_factory=FlowFigures)
    findings: Sequence[ProgramFinding] = ()
    verdict_json: bytes = b""
    faults: Sequence[FaultTimes] = ()
    has_created_topic: bool = False  # the programs did, so it does not have the plan's settings
    report: Path | None = None
    judged: Verdict | None = None
    last_output: Sequence[str] = ()  # of the programs, unless the result is valid
    recording: Recording = field(default_factory=lambda: Recording(()))

    @property
    def has_begun(self) -> bool:
        """Whether the programs got to work, so that the faults could begin."""
        return bool(self.faults) or self.figures.acknowledged is not None
