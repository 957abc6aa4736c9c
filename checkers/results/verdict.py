"""The result of one check (`Record`) with its anomalies, and the `Verdict` of a run, which combines all results.

The order is `valid < unknown < invalid`, and the worst result decides. A false "valid" would be the worst mistake, so
everything that could not be decided or proven, and every check that crashed, is unknown.
"""

import enum
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import reduce
from itertools import chain
from typing import Any, Final

import msgspec

from checkers.declarations.check_names import code_of, name_of
from checkers.declarations.client_departures import ClientDeparture, departures_json
from checkers.declarations.vendor_differences import VendorDifferences
from checkers.declarations.words import Words
from checkers.results.call_results import CallResult
from checkers.results.exemptions import Exemption
from checkers.results.fault_row import FaultRow, parse_fault_rows
from checkers.results.linearizability_result import Linearizability
from checkers.results.reasons import Reason, ReasonKind, Sentence, SentenceKind, json_of, texts_of
from checkers.results.result_warnings import ResultWarning, is_remarked
from checkers.results.summary import (
    OUTAGES,
    OUTAGES_WITHOUT_FAULT,
    VERDICT_EXIT,
    Cause,
    CrashReport,
    ExitCode,
    LoggedKind,
    NewClient,
    Summary,
    Way,
    WeakerPromise,
    worst_recovery,
)
from checkers.text.escaping import visible_line
from checkers.text.formatting import crash_text

MEASURED: Final = "measured"
ALLOWED: Final = "allowed"

CRASHED_EXPLANATION: Final = "crashed explanation"
"""The key in the details of a record whose findings could not be explained. Its value describes the exception."""

KEPT_PER_TYPE: Final = 32
"""How many anomalies of one type a record keeps, worst first; the counts stay exact."""
_kept_per_type: Final = ContextVar("kept_per_type", default=KEPT_PER_TYPE)


def kept_per_type() -> int:
    """Return how many anomalies of one type a check must describe: `KEPT_PER_TYPE`, except within `keeping`."""
    return _kept_per_type.get()


@contextmanager
def keeping(per_type: int) -> Iterator[None]:
    """Let the checks that run within this context keep so many anomalies of each type."""
    token = _kept_per_type.set(per_type)
    try:
        yield
    finally:
        _kept_per_type.reset(token)


class Validity(enum.IntEnum):
    """The possible results in their order; `max` composes several. Only VALID is true, so that `if valid` is safe."""

    VALID = 0
    UNKNOWN = 1
    INVALID = 2

    def __bool__(self) -> bool:
        return self is Validity.VALID

    @property
    def word(self) -> str:
        """Return `valid`, `unknown` or `invalid`."""
        return self.name.lower()

    @property
    def json(self) -> bool | str:
        """Return the form of a verdict record: true, false or "unknown"."""
        return {Validity.VALID: True, Validity.INVALID: False}.get(self, "unknown")


def worst(verdicts: Iterable[Validity]) -> Validity:
    """Return the worst of several results; UNKNOWN if there are none."""
    return max(verdicts, default=Validity.UNKNOWN)


def exit_code(verdicts: Iterable[Validity]) -> ExitCode:
    """Return the exit code of a run or of a batch of runs: invalid dominates unknown."""
    return VERDICT_EXIT[worst(verdicts).word]


class Severity(enum.StrEnum):
    """The effect of an anomaly on the result of its check: a violation makes it invalid, an undecided anomaly
    unknown, and a note changes nothing."""

    VIOLATION = "violation"
    UNDECIDED = "undecided"
    NOTE = "note"


@dataclass(frozen=True, slots=True)
class Interruption:
    """When a finding's service failed, which often began long before it was owed or noticed. `queue` is set if only
    that one failed, and `consumer_group` if it is known which one waited."""

    begin: int
    end: int = 0
    is_of_consumers: bool = False
    queue: str = ""
    consumer_group: str = ""


@dataclass(frozen=True, slots=True)
class Anomaly:
    """One finding of a check.

    `ops` has the indices of all events involved, `core` those of the smallest set that still proves the anomaly.
    """

    type: str
    severity: Severity
    text: str
    scope: str = "*"
    values: tuple[str, ...] = ()
    offsets: tuple[int, ...] = ()
    ops: tuple[int, ...] = ()
    core: tuple[int, ...] = ()
    fault: str | None = None
    interruption: Interruption | None = field(default=None, compare=False)  # for explanations; not stored
    missing_send: int | None = field(default=None, compare=False)  # its row, by which `fault` is found; not stored

    def to_json(self) -> dict[str, Any]:
        """Return the anomaly as plain JSON values."""
        return {
            "type": self.type,
            "severity": self.severity.value,
            "scope": self.scope,
            "values": list(self.values),
            "offsets": list(self.offsets),
            "ops": list(self.ops),
            "fault": self.fault,
            "text": self.text,
            "core": list(self.core),
        }


Metric = float | int | tuple[float, float]


def _metric(value: Metric) -> Any:
    """Return a metric as a JSON value. JSON has no infinity, so an open upper bound becomes null."""
    if isinstance(value, tuple):
        return [_metric(part) for part in value]
    return None if isinstance(value, float) and not math.isfinite(value) else value


@dataclass(frozen=True, slots=True)
class Cost:
    """The time and memory that a check took: the only part of a record that differs if a history is judged again."""

    wall_ms: float = 0.0
    peak_mb: float = 0.0
    states: int = 0


@dataclass(frozen=True, slots=True)
class Record:
    """The verdict of one checker over one history."""

    checker: str
    title: str
    valid: Validity
    reasons: tuple[str, ...] = ()
    counts: Mapping[str, int] = field(default_factory=dict)
    metrics: Mapping[str, Metric] = field(default_factory=dict)
    anomalies: tuple[Anomaly, ...] = ()
    truncated: bool = False
    coverage: Mapping[str, float] = field(default_factory=dict)
    mode: str = ""
    details: Mapping[str, Any] = field(default_factory=dict)
    cost: Cost = field(default_factory=Cost)
    version: int = 1
    judged_nothing: str = ""
    """Why the run gave the check nothing to judge; empty if it judged something. A valid record with such a reason
    shows nothing about the system."""
    typed_reasons: tuple[Reason, ...] = ()
    """`reasons` with the kind of each."""
    excuses: tuple[Exemption, ...] = ()
    """What the check has not counted as a violation, and why."""
    remark: str = ""
    """Stands in place of a pass: `measured` if the check has only figures without a bound, and `allowed` if it has
    found what it looks for, but the settings allow that."""

    def __post_init__(self) -> None:
        """Keep `typed_reasons` in step with `reasons`, which a user's own check may give or replace alone."""
        given = {reason.text: reason for reason in self.typed_reasons}
        if tuple(self.reasons) != texts_of(self.typed_reasons):
            kind = ReasonKind.VIOLATION if self.valid is Validity.INVALID else ReasonKind.UNDECIDED
            typed = tuple(given.get(text) or Reason(kind, text) for text in self.reasons)
            object.__setattr__(self, "typed_reasons", typed)

    def with_doubt(self, reason: Reason) -> Record:
        """Return the record with one more reason why it cannot be valid."""
        typed = (*self.typed_reasons, reason)
        return replace(self, valid=max(self.valid, Validity.UNKNOWN), reasons=texts_of(typed), typed_reasons=typed)

    def with_exemption(self, exemption: Exemption) -> Record:
        """Return the record with one more exemption that it relies on. It cannot be valid unless that holds."""
        record = replace(self, excuses=(*self.excuses, exemption))
        if exemption.holds:
            return record
        return replace(record, judged_nothing="").with_doubt(Reason(ReasonKind.UNPROVEN_EXCUSE, exemption.text))

    @property
    def reasons_without_anomalies(self) -> tuple[str, ...]:
        """Return the reasons that a list of the record's anomalies does not show."""
        shown = {anomaly.type for anomaly in self.anomalies}
        return texts_of(reason for reason in self.typed_reasons if reason.finding not in shown)

    @property
    def name(self) -> str:
        """Return the name of the check; `checker` is its code."""
        return name_of(self.checker)

    def to_json(self, *, with_cost: bool = True) -> dict[str, Any]:
        """Return the record as plain JSON values. Without the cost they are the same each time a history is judged."""
        record: dict[str, Any] = {
            "checker": self.checker,
            "name": self.name,
            "title": self.title,
            "version": self.version,
            "valid": self.valid.json,
            "reasons": list(self.reasons),
            "typed_reasons": json_of(self.typed_reasons),
            "counts": dict(self.counts),
            "metrics": {name: _metric(value) for name, value in self.metrics.items()},
            "anomalies": [anomaly.to_json() for anomaly in self.anomalies],
            "truncated": self.truncated,
            "coverage": dict(self.coverage),
            "mode": self.mode,
            "details": dict(self.details),
        }
        if self.judged_nothing:
            record["judged_nothing"] = self.judged_nothing
        if self.remark:
            record["remark"] = self.remark
        if with_cost:
            record["cost"] = {
                "wall_ms": round(self.cost.wall_ms, 1),
                "peak_mb": round(self.cost.peak_mb, 1),
                "states": self.cost.states,
            }
        return record


def exemptions_of(records: Iterable[Record]) -> tuple[Exemption, ...]:
    """Return the exemptions of several checks, each once."""
    return tuple(dict.fromkeys(chain.from_iterable(record.excuses for record in records)))


def call_result_of(record: Record | None) -> CallResult | None:
    """Return the result in a record of operations-linearizable; None if that check did not run to its end."""
    if record is None or "result" not in record.details:
        return None
    return msgspec.convert(record.details["result"], CallResult)


class Findings:
    """Collects the anomalies of one check and builds its record.

    `found` counts every anomaly, but keeps only the first `kept_per_type` of each type, so add the worst first. A check
    with very many anomalies of a type adds the worst with `found` and only counts the others with `more`.
    """

    def __init__(self, checker: str, title: str) -> None:
        self.checker = checker
        self.title = title
        self.counts: dict[str, int] = {}
        self.metrics: dict[str, Metric] = {}
        self.coverage: dict[str, float] = {}
        self.details: dict[str, Any] = {}
        self.mode = ""
        self.judged_nothing = ""
        self.told_first = ""  # the type of finding from which the others may follow
        self.excuses: list[Exemption] = []
        self._doubts: dict[str, Reason] = {}
        self._kept: dict[tuple[str, Severity], list[Anomaly]] = {}
        self._found: dict[tuple[str, Severity], int] = {}

    def found(self, anomaly: Anomaly) -> None:
        """Add one anomaly."""
        key = (anomaly.type, anomaly.severity)
        self._found[key] = self._found.get(key, 0) + 1
        kept = self._kept.setdefault(key, [])
        if len(kept) < kept_per_type():
            kept.append(anomaly)

    def more(self, kind: str, severity: Severity, count: int) -> None:
        """Count further anomalies of a type that are not worth keeping one by one."""
        if count > 0:
            key = (kind, severity)
            self._found[key] = self._found.get(key, 0) + count
            self._kept.setdefault(key, [])

    def doubt(self, reason: str, kind: ReasonKind = ReasonKind.UNDECIDED) -> None:
        """Add a reason why the check cannot decide the run: its result is then unknown, or invalid if it has
        violations."""
        self._doubts.setdefault(reason, Reason(kind, reason))

    def count(self, severity: Severity, kind: str | None = None) -> int:
        """Return how many anomalies of a severity (and type) were found."""
        return sum(n for (t, s), n in self._found.items() if s is severity and kind in (None, t))

    def _counting_reason(self, finding: str, severity: Severity) -> Reason:
        """Return the reason that counts the anomalies of one type, with the first as an example."""
        count = self._found[finding, severity]
        kept = self._kept[finding, severity]
        text = f"{count} × {finding}"
        if kept and kept[0].text:
            text += f": {kept[0].text}" if count == 1 else f"; for example: {kept[0].text}"
        return Reason(ReasonKind.VIOLATION if severity is Severity.VIOLATION else ReasonKind.UNDECIDED, text, finding)

    def record(self) -> Record:
        """Return the verdict record."""
        violated = self.count(Severity.VIOLATION) > 0
        undecided = self.count(Severity.UNDECIDED) > 0 or bool(self._doubts)
        valid = Validity.INVALID if violated else Validity.UNKNOWN if undecided else Validity.VALID
        counts = dict(self.counts)
        reasons: list[Reason] = []
        order = (Severity.VIOLATION, Severity.UNDECIDED, Severity.NOTE)
        keys = sorted(self._found, key=lambda key: (order.index(key[1]), key[0] != self.told_first, key[0]))
        for key in keys:
            kind, severity = key
            name = kind if severity is Severity.VIOLATION else f"{kind} ({severity.value})"
            counts[name] = self._found[key]
            if severity is not Severity.NOTE:
                reasons.append(self._counting_reason(kind, severity))
        reasons.extend(self._doubts.values())
        record = Record(
            checker=self.checker,
            title=self.title,
            valid=valid,
            reasons=texts_of(reasons),
            typed_reasons=tuple(reasons),
            counts=counts,
            metrics=dict(self.metrics),
            anomalies=tuple(anomaly for key in keys for anomaly in self._kept[key]),
            truncated=any(self._found[key] > len(self._kept[key]) for key in keys),
            coverage=dict(self.coverage),
            mode=self.mode,
            details=dict(self.details),
            judged_nothing=self.judged_nothing if valid is Validity.VALID else "",
        )
        return reduce(Record.with_exemption, self.excuses, record)

    def count_beyond_kept(self, kind: str, severity: Severity, *, total: int) -> None:
        """Count the rest of `total` anomalies, of which the caller adds the first `kept_per_type` with `found`."""
        self.more(kind, severity, total - kept_per_type())


@dataclass(frozen=True, slots=True)
class Verdict:
    """The verdict over one run: the worst result of its checks; a history that breaks its own rules is always
    unknown.

    `why` has all reasons of the checks, the most important first. `told` explains the verdict in sentences, and
    `advice` has commands that would have avoided a loss; the summary shows these two. `faults` has a table row for each
    fault with its proof, RTO and RPO. `required` and `not_applicable` name checks by their codes. `folder` is the
    folder of the run, if the caller gave one. `words` are the system's own, for the sentences of screens and pages.
    `claimed_by` names the system file on whose word the promise and the leaders rest; it is empty without one.
    `system` is the name and version of what was tested. Where consuming removes messages, a row of `faults` also has
    the `backlog` at the fault's beginning. That of a fault which put no message at risk has the reason in `no_risk`.
    Its `sends` are a `checkers.facts.fault_sends.FaultSends` as JSON.
    """

    valid: Validity
    why: tuple[str, ...]
    records: tuple[Record, ...]
    promise: str
    faults: tuple[Mapping[str, Any], ...]
    seed: Any
    run: str
    headline: str
    required: tuple[str, ...] = ()
    not_applicable: Mapping[str, str] = field(default_factory=dict)
    told: tuple[str, ...] = ()
    advice: tuple[str, ...] = ()
    folder: str | None = None
    simulated: bool = False
    words: Words = field(default_factory=Words)
    claimed_by: str = ""
    system: str = ""
    subject: str = ""  # the test or the programs, if a user's programs have sent the messages
    edits: tuple[str, ...] = ()  # sentences with the lines to add to the user's files, before `advice` is tried
    causes: tuple[Cause, ...] = ()  # of the messages that are lost or were never handled
    ways: tuple[Way, ...] = ()  # an answer for each change of the version
    interrupted: bool = False  # the verdict then covers only the time before
    undecided_checks: tuple[str, ...] = ()  # by name; without those that only a proven loss has left undecided
    sentences: tuple[Sentence, ...] = ()  # those of the summary, each with its kind
    known_losses: tuple[str, ...] = ()  # the ids of the system's known defects that the evidence of a loss matches
    logged: tuple[LoggedKind, ...] = ()  # the most telling first
    crashes: tuple[CrashReport, ...] = ()  # those after which a node did not start, or lacked a topic or a group
    unexplained_checks: tuple[str, ...] = ()  # by name: those with a violation that `known_losses` do not explain
    client_departures: tuple[ClientDeparture, ...] = ()
    needed_releases: tuple[str, ...] = ()  # a sentence for each setting in `advice` that only some releases have
    vendor_differences: VendorDifferences | None = None  # of nodes that imitate a vendor's servers
    linearizable: Linearizability | None = None  # None unless the lab's load has sent messages to logs
    remarks: tuple[ResultWarning, ...] = ()  # what limits the result
    other_failures: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # by harm: the checks that report more
    logs_at_s: float | None = None  # the second of the run at which its logs may tell why a harm happened

    def __bool__(self) -> bool:
        """Tell whether the run is valid, so that `assert run("demo")` fails for an invalid or unknown run."""
        return bool(self.valid)

    def __str__(self) -> str:
        """Return the result, its explanation, the advice, the warnings and the run's folder, as lines of text."""
        result, *reasons = self.told or self.why or (self.headline,)
        reasons = [reason for reason in reasons if not is_remarked(reason, self.remarks)]
        lines = [f"{self.valid.word}: {result}", *reasons, *self.edits]
        lines += (f"Try: {command}" for command in self.advice)
        lines += self.needed_releases
        lines += [warning.text for warning in self.remarks if warning.text not in lines]
        if self.folder:
            lines.append(f"run: {self.folder}")
        return "\n".join(map(visible_line, lines))

    @property
    def exit_code(self) -> ExitCode:
        """Return the exit code of the command that reached this verdict."""
        return exit_code([self.valid])

    @property
    def has_messages(self) -> bool:
        """Tell whether the workload sent messages. Any other one calls operations that a model judges."""
        return code_of("operations-linearizable") not in self.required

    @property
    def fault_rows(self) -> tuple[FaultRow, ...]:
        """Return the rows of `faults` as objects with typed attributes."""
        return parse_fault_rows(self.faults)

    @property
    def outages_without_fault(self) -> tuple[dict[str, Any], ...]:
        """Return the outages of sends that belong to no fault, in the form of a fault's `rto`."""
        recovery = self.record("recovery-time")
        return () if recovery is None else tuple(recovery.details.get(OUTAGES_WITHOUT_FAULT, ()))

    @property
    def outages(self) -> tuple[dict[str, Any], ...]:
        """Return every outage of sends that may have lasted a second, each with the `fault` after which it began."""
        recovery = self.record("recovery-time")
        return () if recovery is None else tuple(recovery.details.get(OUTAGES, self.outages_without_fault))

    @property
    def downtimes(self) -> tuple[dict[str, Any], ...]:
        """Return the `rto` of each fault that has one, and then the outages without a fault."""
        return (*(fault.rto for fault in self.fault_rows if fault.rto), *self.outages_without_fault)

    @property
    def excuses(self) -> tuple[Exemption, ...]:
        """Return what the checks have not counted as violations, and why. One that does not hold rules out *valid*."""
        return exemptions_of(self.records)

    def record(self, checker: str) -> Record | None:
        """Return the record of a check by its name or code, or None if it did not run."""
        code = code_of(checker)
        return next((record for record in self.records if record.checker == code), None)

    @property
    def summary(self) -> Summary:
        """Return the summary of the verdict; the caller may add the folder of the run."""
        survival = self.record("acknowledged-survive")
        counts = survival.counts if survival is not None else {}
        sent = counts.get("attempted", 0) > 0
        receiving = self.record("received-until-acknowledged") or self.record("held-messages-released")
        lateness = None if receiving is None else receiving.metrics.get("timer lateness s")
        recovery = self.record("recovery-time")
        standstill = None if recovery is None else recovery.details.get("standstill")
        programs = self.record("programs-go-on")
        stall = None if programs is None else programs.metrics.get("consumer stall s")
        faults = self.fault_rows
        consumer_rto_s = worst_recovery(fault.consumer_rto for fault in faults)
        return Summary(
            verdict=self.valid.word,
            passed=bool(self.valid),
            acknowledged=counts.get("SEND_OK", 0) + (self._total("acknowledged keys") or 0) if sent else None,
            lost=counts.get("lost", 0) + counts.get("vanished", 0) + (self._total("lost keys") or 0) if sent else None,
            undecided=counts.get("lost (undecided)", 0) if sent else None,
            rto_s=worst_recovery(self.downtimes),
            outages_without_fault=self.outages_without_fault,
            outages=self.outages,
            why=self.told or self.why,
            advice=self.advice,
            edits=self.edits,
            causes=self.causes,
            known_losses=self.known_losses,
            unexplained_checks=self.unexplained_checks,
            logged=self.logged,
            logs_at_s=self.logs_at_s,
            crashes=self.crashes,
            ways=self.ways,
            linearizable=self.linearizable,
            interrupted=self.interrupted,
            undecided_checks=self.undecided_checks,
            sentences=self.sentences,
            remarks=self.remarks,
            other_failures=dict(self.other_failures),
            seed=self.seed,
            never_handled=self._total("never handled"),
            lost_undelivered=None if self._total("lost keys") else self._total("lost and never delivered"),
            weaker_promises=self._listed("acknowledgement-levels-hold", "weaker promises", WeakerPromise),
            new_clients=self._listed("recovery-time", "new clients", NewClient),
            operations=call_result_of(self.record("operations-linearizable")),
            redelivered=self._total("redelivered"),
            consumer_rto_s=stall if isinstance(stall, tuple) else consumer_rto_s,
            consumer_standstill_s=tuple(standstill["seconds"]) if standstill else None,
            consumer_standstill_from_s=standstill["from"] if standstill else None,
            timer_lateness_s=lateness if isinstance(lateness, tuple) else None,
            second_copies=counts.get("duplicated", 0) + counts.get("retry-duplicate (note)", 0) if sent else None,
        )

    def _listed[Row](self, checker: str, key: str, kind: type[Row]) -> tuple[Row, ...]:
        """Return the rows under a key of a check's details as typed values; none if the check did not run."""
        record = self.record(checker)
        rows = () if record is None else record.details.get(key, ())
        return tuple(msgspec.convert(row, kind) for row in rows)

    def _total(self, name: str) -> int | None:
        """Return the sum of a count over all checks; None if no check has it."""
        counts = [record.counts[name] for record in self.records if name in record.counts]
        return sum(counts) if counts else None

    def to_json(self, *, with_cost: bool = True) -> dict[str, Any]:
        """Return the verdict as plain JSON values, as kept in verdict.json: its summary, then everything else."""
        return {**self.summary.to_json(), **self.details_json(with_cost=with_cost)}

    def details_json(self, *, with_cost: bool = True) -> dict[str, Any]:
        """Return everything that `Summary.to_json` does not have, as plain JSON values."""
        return {
            **self.summary.consumers_json(),
            "valid": self.valid.word,
            "headline": self.headline,
            "run": self.run,
            **({"subject": self.subject} if self.subject else {}),
            **({"simulated": True} if self.simulated else {}),
            "promise": self.promise,
            **({"client_departures": departures_json(self.client_departures)} if self.client_departures else {}),
            **({"needed_releases": list(self.needed_releases)} if self.needed_releases else {}),
            **({"vendor_differences": self.vendor_differences.to_json()} if self.vendor_differences else {}),
            "required": list(self.required),
            "not_applicable": dict(self.not_applicable),
            "faults": [dict(fault) for fault in self.faults],
            "excuses": [exemption.to_json() for exemption in self.excuses],
            "records": [record.to_json(with_cost=with_cost) for record in self.records],
        }

    def encode(self, *, with_cost: bool = True) -> bytes:
        """Return verdict.json; `<`, `>` and `&` are escaped so that it may stand inside a page."""
        text = msgspec.json.format(msgspec.json.encode(self.to_json(with_cost=with_cost)), indent=1)
        for character, escape in ((b"<", b"\\u003c"), (b">", b"\\u003e"), (b"&", b"\\u0026")):
            text = text.replace(character, escape)
        return text + b"\n"


def is_open(record: Record, reason: Reason) -> bool:
    """Tell whether a reason names something undecided. Undecided anomalies are not open beside proven ones of the same
    type."""
    proven = {other.finding for other in record.typed_reasons if other.kind is ReasonKind.VIOLATION and other.finding}
    return reason.kind is not ReasonKind.VIOLATION and reason.finding not in proven


def names_of_undecided(reasons: Sequence[tuple[Record, Reason]]) -> tuple[str, ...]:
    """Return the names of the checks that one of these reasons leaves undecided."""
    return tuple(dict.fromkeys(record.name for record, reason in reasons if is_open(record, reason)))


def with_crash(verdict: Verdict, failure: str, error: Exception) -> Verdict:
    """Return the verdict with a last sentence about an explanation that has crashed. `failure` begins it."""
    sentences = (*verdict.sentences, Sentence(SentenceKind.CRASH, f"{failure}: {crash_text(error)}"))
    return replace(verdict, sentences=sentences, told=texts_of(sentences))
