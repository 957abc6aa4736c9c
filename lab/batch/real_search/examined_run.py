"""For `lab search`: reads a finished run's symptom, faults and kinds of log lines, on the machine that ran it.

The folder of a valid run is then removed, and so are the stores of an unknown one.

Servers are not instrumented, so the kinds of lines that they log are the only measure of how much of their code a
search has reached. Kinds that only a failed run has often point to its cause.
"""

import dataclasses
import shutil
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, fields
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from checkers.declarations.check_names import CheckCode, name_of
from checkers.declarations.drain_rules import EARLY_END
from checkers.explanation.consumer_explanations import BY_LIMIT
from checkers.explanation.losses.counted_losses import LOST_MESSAGES
from checkers.explanation.losses.loss_consequences import FOLLOWS
from checkers.facts.faults.nemesis_events import phases
from checkers.facts.faults.restarts import FAILED_START
from checkers.facts.run_start import start_of
from checkers.history.builder import load_history
from checkers.history.columns import History
from checkers.node_logs.json_lines import readable_line
from checkers.node_logs.kinds import LINE_CHARS, kind_of_line
from checkers.node_logs.reading import STORE, first_lines, lines_before, log_files
from checkers.results.reasons import Reason, ReasonKind, SentenceKind, check_sentence
from checkers.results.summary import ENDLESS_OUTAGES, Cause
from checkers.safe_files import read_regular
from checkers.text.escaping import clipped
from lab.batch.real_search.storage_coverage import uses_of
from lab.batch.repeatable_plans import repeatable_plan
from lab.batch.same_failure import HEALTH, OUTAGE_CHECKS
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.planfile import write_plan
from lab.recording.file_operations import OperationCount, read_file_operations
from lab.recording.injections import Injection, injections
from lab.recording.rundir import RunDir
from lab.stages.results.outcome import SURVIVAL, Outcome
from lab.stages.results.settings import stored_plan
from lab.stages.results.situations import occurred_situations
from nemesis.effects import Effect
from nemesis.world import Arises

FILE_BYTES: Final = 4_000_000
"""How much of each log is read."""
MOST_KINDS: Final = 3000


def log_kinds(nodes: Path) -> dict[str, str]:
    """Return the kinds of lines in the logs below a run's folder of nodes, each with its first line and that node."""
    kinds: dict[str, str] = {}
    for path in log_files(nodes):
        node = path.relative_to(nodes).parts[0]
        for line in map(readable_line, first_lines(path, None, FILE_BYTES)):
            if (kind := kind_of_line(line)) not in kinds:
                kinds[kind] = f"{node}: {line[:LINE_CHARS]}"
                if len(kinds) == MOST_KINDS:
                    return kinds
    return kinds


def kinds_before_load(folder: RunDir, history: History) -> frozenset[str]:
    """Return the kinds of lines that the servers logged before the load began.

    They come from the first start, or from the lab's probes of the ports, and so say nothing about a failure.
    """
    start = start_of(history, folder.path)
    if start is None:
        return frozenset()
    load_begin = phases(history).load_begin
    kinds: set[str] = set()
    for path in log_files(folder.nodes):
        kinds.update(kind_of_line(readable_line(line)) for line in lines_before(path, folder.path, start, load_begin))
    return frozenset(kinds)


LOSSES: Final = ("lost", "vanished")
SHOWN_EVIDENCE: Final = 8
WHOLE_TOPIC: Final = "whole-topic"
NOT_STARTED: Final = "a node did not start again"
OPEN_DEMAND: Final = "beside an accepted defect, a demanded check is undecided"
UNFINISHED_OPERATION: Final = "the run failed after an operation that the lab could not finish"
OVERTAKEN: Final = "the short retention of this run overtook the consumers"
CONFIGURATION_SUFFIXES: Final = (".conf", ".config", ".properties")
CONFIGURATION_BYTES: Final = 4000


class Category(StrEnum):
    """What kind of promise a run broke, the worst first."""

    LOSS = "loss"
    CRASH_DAMAGE = "crash-damage"  # a crashed node does not start, or lacks its topic or a consumer group
    VIOLATION = "violation"
    STALL = "stall"

    @property
    def rank(self) -> int:
        """Its place in that order."""
        return list(Category).index(self)


class Symptom(msgspec.Struct, frozen=True):
    """How a run failed. Two runs with the same symptom count as the same failure when a plan is repeated."""

    category: Category
    check: str  # its name
    anomaly: str = ""  # of a loss `WHOLE_TOPIC` or empty: whether a reader had seen a lost message is chance
    known_loss: str = ""  # the id of the defect that its largest loss matches
    is_accepted: bool = False  # defects that the user has accepted explain all failures of the run

    @property
    def ends_search(self) -> bool:
        """Whether a search stops at it, unless it is told to keep going."""
        return self.category is not Category.STALL and not self.is_accepted


class FaultEvent(msgspec.Struct, frozen=True):
    """A fault that took place, with its times in seconds as the run's explanation counts them."""

    id: str = ""
    title: str = ""
    done: str = ""
    begin: tuple[float | None, ...] | None = msgspec.field(default=None, name="from")
    end: tuple[float | None, ...] | None = msgspec.field(default=None, name="to")


@dataclass(frozen=True, slots=True)
class ExaminedRun(Outcome):
    """The outcome of a run with all else that a search uses, so that it never needs the run's folder."""

    symptom: Symptom | None = None
    has_endless_stall: bool = False
    evidence: tuple[str, ...] = ()  # what the failed checks say
    promise: str = ""
    schedule: str = ""  # of an invalid run: an ordinary plan with the faults that took place
    timeline: tuple[FaultEvent, ...] = ()
    suspects: tuple[str, ...] = ()  # see `suspected_faults`
    configuration: dict[str, str] = field(default_factory=dict)  # the files of one node, by their paths
    proven: dict[str, int] = field(default_factory=dict)  # faults by kind
    skipped: int = 0
    doubts: dict[str, str] = field(default_factory=dict)  # of an unknown run: its main reason with an example
    log_lines: dict[str, str] = field(default_factory=dict)  # each kind with an example
    kinds_before_load: frozenset[str] = frozenset()  # of log lines; only of a failed run
    file_operations: dict[str, OperationCount] = field(default_factory=dict)  # by kind, if the nodes were watched
    has_posix_state: bool = False  # of an invalid run: a power cut left a state that only POSIX allows
    situations: tuple[str, ...] = ()  # the ids of those that occurred
    uses: tuple[str, ...] = ()  # likewise, of `storage_coverage.USES`
    checks: tuple[str, ...] = ()  # the names of those that had something to judge
    violations: dict[str, tuple[str, ...]] = field(default_factory=dict)  # the findings of each failed check
    other_symptom: Symptom | None = None  # the worst failure that its known defects do not explain
    other_evidence: tuple[str, ...] = ()
    is_excused: bool = False  # of an unknown run: accepted defects or the search's own short retention are the reason

    @property
    def is_decided(self) -> bool:
        """Whether the run is valid or invalid."""
        return self.verdict in ("valid", "invalid")

    def accepting(self, defects: Collection[str]) -> ExaminedRun:
        """Return the run with the symptom that is left if the known defects with these ids are accepted."""
        if self.verdict == "unknown" and self.known_losses and set(self.known_losses) <= set(defects):
            return dataclasses.replace(self, is_excused=True)
        if self.symptom is None or self.symptom.known_loss not in defects:
            return self
        left = self.failures_beside(defects)
        if left and left[0] in self.known_losses:
            return dataclasses.replace(self, symptom=replace(self.symptom, known_loss=left[0]))
        if left and self.other_symptom is None:
            return dataclasses.replace(self, verdict="unknown", symptom=None, doubts={OPEN_DEMAND: ", ".join(left)})
        if self.other_symptom is None:  # that of the unexplained checks
            return dataclasses.replace(self, symptom=replace(self.symptom, is_accepted=True))
        violations = {check: names for check, names in self.violations.items() if check in left}
        return dataclasses.replace(
            self, symptom=self.other_symptom, evidence=self.other_evidence, violations=violations
        )


class _Anomaly(msgspec.Struct, frozen=True):
    type: str
    severity: str
    text: str


class _Counts(msgspec.Struct, frozen=True):
    endless_stalls: int = msgspec.field(default=0, name=ENDLESS_OUTAGES)


class _Record(msgspec.Struct, frozen=True):
    checker: str
    valid: bool | str
    typed_reasons: tuple[Reason, ...] = ()
    anomalies: tuple[_Anomaly, ...] = ()
    counts: _Counts = _Counts()
    judged_nothing: str = ""

    def anomalies_of(self, severity: str) -> list[_Anomaly]:
        return [anomaly for anomaly in self.anomalies if anomaly.severity == severity]

    @property
    def violations(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(anomaly.type for anomaly in self.anomalies_of("violation")))


class _Verdict(msgspec.Struct):
    promise: str = ""
    required: tuple[str, ...] = ()
    faults: tuple[FaultEvent, ...] = ()
    records: tuple[_Record, ...] = ()


def examine(outcome: Outcome) -> Outcome:
    """Return the outcome as an `ExaminedRun`, and remove the files that nobody will look at."""
    if outcome.folder is None:
        return dataclasses.replace(not_run(outcome.reason), acknowledged=outcome.acknowledged)
    folder = RunDir(Path(outcome.folder))
    verdict = msgspec.json.decode(read_regular(folder.verdict, folder.path), type=_Verdict)
    faults = injections(folder)
    history = load_history(folder.history, folder=folder.path)
    known: dict[str, Any] = {
        **{member.name: getattr(outcome, member.name) for member in fields(outcome)},
        "faults": (),
        "records": (),
        "proven": dict(Counter(fault.kind for fault in faults if fault.is_proven)),
        "skipped": sum(fault.is_skipped for fault in faults),
        "log_lines": log_kinds(folder.nodes),
        "file_operations": read_file_operations(folder),
        "situations": tuple(occurred_situations(folder)),
        "checks": tuple(name_of(record.checker) for record in verdict.records if not record.judged_nothing),
        "uses": uses_of(history, stored_plan(folder).load),
    }
    if outcome.verdict == "valid":
        shutil.rmtree(folder.path, ignore_errors=True)
        known.update(folder=None, report=None)
        return ExaminedRun(**known)
    if outcome.verdict != "invalid":
        for store in folder.nodes.glob(f"*/{STORE}"):
            shutil.rmtree(store, ignore_errors=True)
        return ExaminedRun(**known, doubts=_main_doubt(outcome, verdict))
    failed = [record for record in verdict.records if record.valid is False]
    symptom, evidence = _symptom(failed, outcome, folder)
    if unexplained := _unexplained(failed, outcome):
        left = {finding for record in unexplained for finding in record.violations}
        crashes = tuple(crash for crash in outcome.crashes if crash.finding in left)
        other_symptom, other_evidence = _symptom(unexplained, dataclasses.replace(outcome, crashes=crashes), folder)
        known.update(other_symptom=replace(other_symptom, known_loss=""), other_evidence=other_evidence)
    if _may_follow_from_unfinished_operation(symptom, faults) and stored_plan(folder).nemesis.adaptive:
        known.update(verdict="unknown")
        return ExaminedRun(**known, doubts={UNFINISHED_OPERATION: clipped(outcome.reason)})
    violations = {name_of(record.checker): record.violations for record in failed}
    if only_expired(violations, outcome.causes) and "files-expire" in stored_plan(folder).nemesis.situations:
        known.update(verdict="unknown")
        return ExaminedRun(**known, doubts={OVERTAKEN: clipped(outcome.reason)}, is_excused=True)
    return ExaminedRun(
        **known,
        symptom=symptom,
        violations=violations,
        has_endless_stall=any(record.counts.endless_stalls for record in verdict.records),
        kinds_before_load=kinds_before_load(folder, history),
        has_posix_state=any(map(_left_posix_state, faults)),
        evidence=evidence,
        promise=verdict.promise,
        suspects=suspected_faults(outcome, verdict.faults),
        configuration=_configuration(folder),
        schedule=write_plan(_schedule(folder)),
        timeline=tuple(replace(fault, done=fault.done.replace(f"{folder.path}/", "")) for fault in verdict.faults),
    )


def suspected_faults(outcome: Outcome, timeline: Sequence[FaultEvent]) -> tuple[str, ...]:
    """Return the ids of the faults that shrinking tries first: those beside which messages were lost, or the last one
    that began before the end of a counter-example."""
    if outcome.operations is None or not outcome.operations.example:
        return tuple(fault.id for fault in outcome.faults if fault.rpo and fault.rpo.get("lost SEND_OK"))
    end_s = max(operation.end_s or operation.begin_s for operation in outcome.operations.example)
    earlier = [fault.id for fault in timeline if fault.begin and (fault.begin[0] or 0) <= end_s]
    return tuple(earlier[-1:])


def _left_posix_state(fault: Injection) -> bool:
    """Return whether the fault left any node's store in a state that is not expected on ext4 or XFS."""
    return any(isinstance(seen, dict) and seen.get("arises") == Arises.BY_POSIX for seen in fault.evidence.values())


def _may_follow_from_unfinished_operation(symptom: Symptom, faults: Sequence[Injection]) -> bool:
    """Without its promotion, a leader's failure exceeds the promise. Half a change of members may stall a cluster, but
    excuses nothing else."""
    effects = [Effect.PROMOTES]
    if symptom.category is Category.STALL:
        effects += [Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER]
    return any(fault.is_unfinished(*effects) for fault in faults)


def only_expired(violations: dict[str, tuple[str, ...]], causes: Sequence[Cause]) -> bool:
    """Tell whether a run's only failure is that a retention limit removed messages before a group had handled them."""
    only_skipped = violations == {name_of(CheckCode.DELIVERY): ("skipped",)}
    return only_skipped and bool(causes) and all(cause.name in BY_LIMIT for cause in causes)


def not_run(reason: str) -> ExaminedRun:
    """Return the result of a run that ended without a verdict."""
    return ExaminedRun(why=(reason,), doubts={"not run": clipped(reason)})


def _configuration(folder: RunDir) -> dict[str, str]:
    """Return the short configuration files of the first node, with paths that are relative to the run's folder."""
    first = min(folder.nodes.iterdir(), default=None)
    return {
        str(path.relative_to(folder.nodes)): read_regular(path).decode(errors="replace").replace(f"{folder.path}/", "")
        for path in (sorted(first.glob("*")) if first else ())
        if path.suffix in CONFIGURATION_SUFFIXES and path.is_file() and path.stat().st_size <= CONFIGURATION_BYTES
    }


def _schedule(folder: RunDir) -> Plan:
    try:
        return repeatable_plan(folder)
    except PlanError:  # a finding counts also without its schedule; its plan then draws the faults again
        return replace(stored_plan(folder), versions={})


def _symptom(failed: Sequence[_Record], outcome: Outcome, folder: RunDir) -> tuple[Symptom, tuple[str, ...]]:
    """Return the worst of these failures of a run, from which the others often follow, and what the checks say."""
    first_checks = (SURVIVAL, HEALTH) if outcome.crashes else (SURVIVAL,)
    record = min(failed, key=lambda record: (record.checker not in first_checks, record.checker in OUTAGE_CHECKS))
    anomalies = record.violations
    check = name_of(record.checker)
    known_loss = next(iter(outcome.known_losses), "")
    evidence = tuple(
        check_sentence(name_of(other.checker), reason).text
        for other in dict.fromkeys([record, *(other for other in failed if other.checker not in OUTAGE_CHECKS)])
        for reason in other.typed_reasons
        if reason.kind is ReasonKind.VIOLATION
    )[:SHOWN_EVIDENCE]
    if record.checker == SURVIVAL and set(anomalies) & set(LOSSES):
        is_whole = bool(outcome.sentences_of(SentenceKind.TOPIC_GONE))
        return Symptom(Category.LOSS, check, WHOLE_TOPIC if is_whole else "", known_loss), evidence
    if _shows_loss_under_load(failed, outcome, folder):  # a repetition that recovers has the same symptom
        return Symptom(Category.LOSS, name_of(SURVIVAL), "", known_loss), evidence
    if outcome.crashes and any(other.checker == HEALTH for other in failed):
        return Symptom(Category.CRASH_DAMAGE, name_of(HEALTH), outcome.crashes[0].finding, known_loss), evidence
    category = Category.STALL if record.checker in OUTAGE_CHECKS else Category.VIOLATION
    return Symptom(category, check, next(iter(anomalies), ""), known_loss), evidence


def _unexplained(failed: Sequence[_Record], outcome: Outcome) -> list[_Record]:
    """Return the records with failures beyond the run's known defects, without what those or a loss have caused."""
    explained = {sentence.finding for sentence in outcome.sentences_of(SentenceKind.KNOWN_DEFECT)}
    # If the check of the processes reports more than the damage after a crash, the rest is the news.
    findings = (crash.finding for crash in outcome.crashes[:1])
    explained |= {finding for finding in findings if name_of(HEALTH) in outcome.other_failures.get(finding, ())}
    rest = [_without(record, explained) for record in failed if name_of(record.checker) in outcome.unexplained_checks]
    return [_without(record, FOLLOWS.get(record.checker, ())) for record in rest]


def _without(record: _Record, findings: Collection[str]) -> _Record:
    """Return a record without these findings, if it has other violations."""
    others = set(record.violations).difference(findings)
    if not others:
        return record
    anomalies = tuple(anomaly for anomaly in record.anomalies if anomaly.type in others)
    reasons = tuple(reason for reason in record.typed_reasons if reason.finding in others)
    return replace(record, anomalies=anomalies, typed_reasons=reasons)


def _shows_loss_under_load(failed: Sequence[_Record], outcome: Outcome, folder: RunDir) -> bool:
    """Return whether one of these checks proves a loss that the final read could not: readers did not get acknowledged
    messages, or others have taken their positions and they could not be read back."""
    if outcome.lost:
        return False
    if any(set(record.violations) & set(LOST_MESSAGES.get(record.checker, ())) for record in failed):
        return True
    suspects_loss = any(headline.check for headline in outcome.sentences_of(SentenceKind.RESULT))
    return suspects_loss and not outcome.crashes and bool(load_history(folder.history).lab(EARLY_END))


def _main_doubt(outcome: Outcome, verdict: _Verdict) -> dict[str, str]:
    """Return the main reason why a run is unknown, with an example. One cause leaves many checks undecided, so causes
    are preferred to what follows from them."""
    undecided: list[tuple[str, _Anomaly]] = []
    for record in verdict.records:
        if record.checker in verdict.required:
            undecided += [(record.checker, anomaly) for anomaly in record.anomalies_of("undecided")]
    if failed_starts := [anomaly for _, anomaly in undecided if anomaly.type == FAILED_START]:
        return {NOT_STARTED: clipped(failed_starts[0].text)}
    if unready := outcome.sentences_of(SentenceKind.NOT_RECOVERED):
        return {"the cluster had not recovered at the end, which may be a defect": clipped(unready[0].text)}
    if outcome.undecided:
        return {"acknowledged messages are missing, without proof of a loss": clipped(" ".join(outcome.why))}
    if not undecided:
        return {"undecided": clipped(" ".join(outcome.why))}
    check, anomaly = min(undecided, key=lambda found: found[0] != CheckCode.FAULTS_PROVEN)
    return {f"{name_of(check)}: {anomaly.type}": clipped(anomaly.text)}
