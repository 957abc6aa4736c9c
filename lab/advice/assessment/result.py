"""The data types for the whole result of `lab assess`, which all its outputs show and `brokerlab.assess` returns.

Texts are whole sentences unless a field says otherwise. They may contain text from the user's files.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import Enum, auto
from pathlib import Path
from typing import Any

from checkers.declarations.remedy import Remedy
from checkers.results.result_warnings import ResultWarning, WarningKind, shared_warnings
from checkers.results.summary import VERDICT_EXIT, ExitCode
from lab.advice.assessment.advised_changes import Change as Change
from lab.advice.assessment.event_result import INVALID, NOT_TRIED, UNKNOWN, VALID, Row, path_json
from lab.advice.assessment.program_result import Programs
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.claimed_advice import Goal as Goal
from lab.advice.events.exposures import Exposure as Exposure
from lab.advice.events.known_defects import defects_json
from lab.advice.findings.finding import Finding
from lab.advice.findings.forecast import Service
from lab.advice.patches.patch import Patch
from lab.stages.results.footnotes import Footnotes
from lab.stages.results.spread import Spread
from lab.systems.interface.known_losses import KnownLoss
from lab.systems.interface.modes import ModeChoice


class Worse(Enum):
    """What an event has with the advice, and did not have without it."""

    LOSS = auto()
    FAILED_CHECK = auto()
    STALL = auto()
    LONGER_DOWNTIME = auto()


@dataclass(frozen=True, slots=True)
class Worsening:
    """How a row got worse with the advice. `clause` says it with its figures, and has no full stop."""

    kind: Worse
    clause: str


@dataclass(frozen=True, slots=True)
class ExpectedCost:
    """An event that was not run with the advice, and whose forecast has a worse service with it than without."""

    event: str
    title: str  # as that of a `Row`
    service: Service
    is_of_slow_disk: bool = False


@dataclass(frozen=True, slots=True)
class AdviceStep:
    """One step of the advice, and its runs. The second step has only the changes that it adds to the first."""

    goal: Goal
    changes: tuple[Change, ...]
    _: KW_ONLY
    rows: tuple[Row, ...] = ()  # one for each event; those without a run are skipped. Empty if it cannot be tried
    worsenings: Mapping[str, Worsening] = field(default_factory=dict)  # by event
    latency_cost: Any = None  # as a candidate has it
    unpromised: tuple[str, ...] = ()  # the events whose risk it only reduces
    limit: str = ""  # why the system cannot promise them, if it says so
    stops_sends: bool = False  # with it, no send is acknowledged while one replica is down
    needs_application: tuple[str, ...] = ()  # the settings of the producers without which it is not safe
    defects: tuple[Exposure, ...] = ()  # those that it adds, or that break a promise which it adds
    expected_costs: tuple[ExpectedCost, ...] = ()
    patch: Patch | None = None  # how to apply it to the user's files

    @property
    def remedy(self) -> Remedy:
        """The changes without their places in the user's files."""
        return Remedy.from_table({change.setting: change.value for change in self.changes})

    def to_json(self) -> dict[str, Any]:
        """Return the step as plain JSON values."""
        return {
            "goal": self.goal.value,
            "changes": [change.to_json() for change in self.changes],
            "rows": [row.to_json() for row in self.rows if not row.policy.is_skipped],
            "not_run": [row.event for row in self.rows if row.policy.is_skipped],
            "worse": {event: worsening.clause for event, worsening in self.worsenings.items()},
            "expected_worse": {cost.event: cost.service.name.lower() for cost in self.expected_costs},
            "only_reduces_risk": list(self.unpromised),
            "limit": self.limit or None,
            "stops_sends": self.stops_sends,
            "known_defects": [exposure.loss.id for exposure in self.defects],
            "latency_cost": None if self.latency_cost is None else self.latency_cost.to_json(),
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The assessment of one cluster: its rows, and the rows of the same events with all the advice."""

    configuration: Configuration  # with what was assumed, replaced and left out
    name: str  # differs from those of the other candidates
    system: str  # as plans name it: "kafka", or the path of a system file or compose file
    title: str  # what people call the system: "Kafka"
    version: str  # empty if the system has none
    shape: str  # a phrase: "3 brokers"
    rows: tuple[Row, ...]
    changes: tuple[Change, ...] = ()  # the settings of both steps
    advised_rows: tuple[Row, ...] = ()  # each event with the last of the two steps that it was run with
    worsenings: Mapping[str, Worsening] = field(default_factory=dict)  # by event
    latency_cost: Any = (
        None  # of the changes, from `lab.advice.assessment.trials.latency_cost`; None if it was not measured
    )
    notes: tuple[str, ...] = ()  # what every reader must know, such as the events that this cluster does not have
    server_system: str = ""  # of a compose file: the system of its servers, as plans name it
    upgrade_to: str = ""  # the version of the events upgrade and rollback
    latency: tuple[Spread, ...] = ()  # with the user's settings: the median and the 99th percentile of sends
    mode: str = ""  # of a system that has several: "dledger"
    is_deprecated: bool = False  # the vendor has given up that mode
    advice_needs_all_replicas: bool = False  # with the changes, no send is acknowledged while a replica is down
    replicas: int = 0  # the number of nodes that keep each message
    exposures: tuple[Exposure, ...] = ()
    findings: tuple[Finding, ...] = ()  # of the audit, for all topics, the worst first
    topic_choice: str = ""  # which of several groups of topics was tried, and which ones are worse
    worse_topics: tuple[str, ...] = ()  # untried groups of topics with a worse forecast, so that it cannot be valid
    untested_code: tuple[Finding, ...] = ()  # what fails the audit in the applications, and is neither run nor accepted
    unreproduced: tuple[Finding, ...] = ()  # the audit's unaccepted errors that contradict a row which has passed
    roles: Mapping[str, int] = field(default_factory=dict)  # the nodes of each role, the brokers first
    steps: tuple[AdviceStep, ...] = ()
    topology: tuple[Change, ...] = ()  # what the two steps need beside `changes`
    compared_modes: tuple[str, ...] = ()  # its own mode, and those to which the user may move instead
    patches: tuple[Patch, ...] = ()  # how to apply each step to the user's files
    added_by_modes: Mapping[str, tuple[KnownLoss, ...]] = field(default_factory=dict)  # defects, by `compared_modes`
    mode_choice: ModeChoice | None = None
    groups: int = 1  # of brokers, each with its own `replicas` nodes
    programs: Programs | None = None  # None if the user has named none
    known_defects: tuple[Exposure, ...] = ()  # of its release and topology, also those that lose nothing
    noted_remarks: tuple[WarningKind, ...] = ()  # the warnings of runs that `notes` have in other words

    @property
    def worse(self) -> dict[str, str]:
        """By event: a sentence about what got worse with the advice."""
        return {event: f"With the advice, {worsening.clause}." for event, worsening in self.worsenings.items()}

    @property
    def has_untested_risk(self) -> bool:
        """Whether the audit finds a topic, code or deployment that may fare worse than what the runs have tested."""
        return bool(self.worse_topics or self.untested_code or self.unreproduced)

    @property
    def verdict(self) -> str:
        """The worst verdict of the events with the user's settings and programs; at best unknown if it
        `has_untested_risk`. Runs with the advice never count."""
        program_gates = (column.gate for column in (*(row.programs for row in self.rows), self.programs) if column)
        gates = [*(row.gate for row in self.rows if row.policy.is_applicable), *program_gates]
        return _worst_verdict([*gates, UNKNOWN] if self.has_untested_risk else gates)

    def to_json(self) -> dict[str, Any]:
        """Return the candidate as plain JSON values."""
        return {
            "name": self.name,
            "system": self.system,
            "version": self.version or None,
            "shape": self.shape,
            "patches": [patch.to_json() for patch in self.patches],
            "verdict": self.verdict,
            **self.configuration.to_json(),
            "notes": list(self.notes),
            "findings": [finding.to_json() for finding in self.findings],
            "programs": self.programs and self.programs.to_json(),
            "known_defects": defects_json(self.known_defects),
            "topic_choice": self.topic_choice or None,
            "worse_topics": list(self.worse_topics),
            "untested_code": [finding.to_json() for finding in self.untested_code],
            "rows": [row.to_json() for row in self.rows],
            "changes": [change.to_json() for change in self.changes],
            "topology": [change.to_json() for change in self.topology],
            "steps": [step.to_json() for step in self.steps],
            "advised_rows": [row.to_json() for row in self.advised_rows],
            "worse": dict(self.worse),
            "upgrade_to": self.upgrade_to or None,
            "mode_choice": self.mode_choice.answer if self.mode_choice else None,
            "latency_ms": [list(figure.values) for figure in self.latency] or None,
            "latency_cost": None if self.latency_cost is None else self.latency_cost.to_json(),
        }


@dataclass(frozen=True, slots=True)
class Assessment:
    """The result of `lab assess`. It is true if its verdict is valid, so that `assert assessment` is a gate."""

    candidates: tuple[Candidate, ...]
    load: str = ""  # a phrase: "200 sends/s of 300 bytes", the same for all candidates
    downtime_s: float | None = None  # the limit of --downtime
    command: str = ""  # the command line that made it
    is_interrupted: bool = False
    folder: Path | None = None  # has the page, the plans and the runs
    page: Path | None = None
    omitted_events: tuple[str, ...] = ()  # those that --only has left out
    workload: str = ""  # the name of the lab's load; empty if it is not known

    @property
    def rows(self) -> tuple[Row, ...]:
        """The rows of all candidates with the user's settings."""
        return tuple(row for candidate in self.candidates for row in candidate.rows)

    @property
    def verdict(self) -> str:
        """Invalid if a row is invalid or exceeds the downtime; else unknown if one is unknown or was not tried."""
        return _worst_verdict(candidate.verdict for candidate in self.candidates)

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of the command."""
        return VERDICT_EXIT[self.verdict]

    def __bool__(self) -> bool:
        """Return whether the verdict is valid, so that `assert assessment` is a gate."""
        return self.verdict == VALID

    def __str__(self) -> str:
        """Return the verdict, that of each event, and the path of the page."""
        lines = [self.verdict]
        for candidate in self.candidates:
            lines.append(f"{candidate.name}:")
            lines += (f"  {row.event}: {row.verdict}" for row in candidate.rows)
        if self.page is not None:
            lines.append(f"page: {self.page}")
        return "\n".join(lines)

    def to_json(self) -> dict[str, Any]:
        """Return what `--json` prints."""
        return {
            "verdict": self.verdict,
            "rows": [
                {"candidate": candidate.name, **row.to_json()}
                for candidate in self.candidates
                for row in candidate.rows
            ],
            "candidates": [candidate.to_json() for candidate in self.candidates],
            "typed_remarks": [warning.to_json() for warning in assessment_footnotes(self).remarks],
            "load": self.load,
            "workload": self.workload,
            "downtime_s": self.downtime_s,
            "omitted_events": list(self.omitted_events),
            "interrupted": self.is_interrupted,
            "folder": path_json(self.folder),
            "page": path_json(self.page),
        }


def assessment_footnotes(
    assessment: Assessment, is_omitted: Callable[[Candidate, Row, ResultWarning], bool] = lambda *_: False
) -> Footnotes:
    """Return the warnings of all runs, each once and with the events that have it."""
    runs = []
    labels_by_cluster: dict[str, set[str]] = {}
    for candidate in assessment.candidates:
        prefix = f"{candidate.name}: " if len(assessment.candidates) > 1 else ""
        advised = tuple(row for step in candidate.steps for row in step.rows)
        for suffix, rows in (("", candidate.rows), (" with the advice", advised)):
            for row in (row for row in rows if row.verdict != NOT_TRIED):
                label = prefix + row.event + suffix
                labels_by_cluster.setdefault(candidate.name + suffix, set()).add(label)
                runs.append((label, [warning for warning in row.remarks if not is_omitted(candidate, row, warning)]))
    return Footnotes(remarks=tuple(warning.grouped(labels_by_cluster) for warning in shared_warnings(runs)))


def _worst_verdict(verdicts: Iterable[str]) -> str:
    """Return the worst of these verdicts. Without any, nothing was shown, which is unknown."""
    return min(verdicts, key=(INVALID, UNKNOWN, VALID).index, default=UNKNOWN)
