"""The result of `lab search` on real servers as data: the failures found, and what was tried. `--json` prints it.

It keeps the settings that a search has added to a run apart from those that the user has written.
"""

import dataclasses
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from checkers.declarations.check_names import name_of
from checkers.explanation.losses.counted_losses import LOST_MESSAGES
from checkers.node_logs.kinds import is_warning, kind_of_line
from checkers.results.reasons import SentenceKind
from checkers.results.result_warnings import SharedWarning, shared_warnings
from checkers.results.summary import LoggedKind
from checkers.text.formatting import many
from checkers.text.passwords import masked_tables
from lab.batch.portable_plans import own_files, portable_text
from lab.batch.real_search.coverage import (
    Scope,
    SituationCoverage,
    WorkloadCoverage,
    check_counts,
    situation_coverage,
    workload_coverage,
)
from lab.batch.real_search.examined_run import Category, ExaminedRun, FaultEvent
from lab.batch.real_search.file_coverage import FileCoverage, file_coverage
from lab.batch.real_search.findings import Group
from lab.batch.real_search.known_defects import dropped_faults
from lab.batch.real_search.search_runs import SearchRun
from lab.batch.real_search.storage_coverage import USES
from lab.errors import ExitCode
from lab.plan.plan import Load, Plan
from lab.plan.planfile import value_text
from lab.plan.schedules.admin_operations import operations_among
from lab.plan.schedules.tolerated_faults import Envelope, Reach


def settings_of(plan: Plan) -> dict[str, str]:
    """Return the settings of a plan's servers, topic and clients as texts, without passwords."""
    settings = masked_tables({**plan.broker, **plan.topic, **plan.client, **plan.master, **plan.slave})
    return {key: value if isinstance(value, str) else value_text(value) for key, value in settings.items()}


def added_settings(plan: Plan, user_plan: Plan) -> dict[str, str]:
    """Return the settings of a run's plan that the user's plan lacks, sorted by name."""
    written = settings_of(user_plan)
    return {key: value for key, value in sorted(settings_of(plan).items()) if key not in written}


PAGE: Final = "index.html"
SHOWN_LINES: Final = 15


class Subject(msgspec.Struct, frozen=True, kw_only=True):
    """What is searched, and what the search assumes of it."""

    system: str  # with its version
    nodes: int
    settings: dict[str, str]
    assumptions: tuple[str, ...]
    versions: dict[str, str]
    command: str
    fetch: str  # the command that gets this release, if the lab has one
    is_own_build: bool = False  # the user has named the server by a path
    spared: str = ""  # a clause, if the assumptions keep faults away from the leader or from the power
    no_failover: tuple[str, ...] = ()  # lines, if the settings rule out every failover
    inapplicable: tuple[str, ...] = ()  # those of the assumptions that only say what the system lacks
    system_file: str = ""  # the name of the user's system file or compose file, if the plan has one
    workload_file: str = ""  # likewise that of the user's workload
    sends_messages: bool = True


class FailureGroup(msgspec.Struct, frozen=True, kw_only=True):
    """One group of failed runs. Its explanation and timeline are those of one run of `plan`, if any failed again."""

    category: Category
    check: str
    anomaly: str
    seeds: tuple[int, ...]
    found_after_s: float
    fault_kinds: tuple[str, ...]
    failed: int  # of the runs of `plan`; the run that found it is not counted
    repeated: int
    faults: int  # of `plan`
    faults_at_first: int
    is_smallest: bool  # shrinking came to its end
    acknowledged: int | None
    lost: int | None
    why: tuple[str, ...]
    evidence: tuple[str, ...]
    promise: str
    assumptions: tuple[str, ...]  # those about the kinds of faults in `plan`
    first_leader: str  # in `plan` this name stands for the node that leads at first
    load: str  # a sentence
    configuration: dict[str, str]
    timeline: tuple[FaultEvent, ...]
    unusual_log_lines: tuple[str, ...]  # of kinds that no valid run logged; warnings and errors first
    plan_text: str
    plan: str
    markdown: str
    folder: str | None
    report: str | None
    counts: bool  # false for a stall in one run that ended and did not come again, which a busy machine can cause
    warnings: tuple[str, ...] = ()  # the other kinds of warnings and errors that the nodes logged in that run
    known_losses: tuple[str, ...] = ()  # these two as in the verdict of that run
    logged: tuple[LoggedKind, ...] = ()
    only_by_posix: bool = False  # each failed run had a crash state that is not expected on ext4 or XFS
    violations: dict[str, tuple[str, ...]] = {}  # the findings of each check that failed in the run which found it
    situations: tuple[str, ...] = ()  # the ids of those that occurred in that run
    workload: str = ""
    added_settings: dict[str, str] = {}  # those of `plan` that the search has chosen


class Doubt(msgspec.Struct, frozen=True):
    """One reason for which runs had no verdict."""

    reason: str
    seeds: tuple[int, ...]
    example: str
    report: str | None


class Tried(msgspec.Struct, frozen=True, kw_only=True):
    """What the search drew. The runs that repeated and shrank findings count only in `repetitions`."""

    runs: int
    verdicts: dict[str, int]
    repetitions: int
    acknowledged: int
    proven_faults: int
    proven_by_kind: dict[str, int]
    proven_a_minute: float  # for each cluster; its start, drain and judging are included
    skipped_faults: int
    runs_by_kinds: dict[str, int]  # by the kinds of proven faults that met in one run
    doubts: tuple[Doubt, ...]
    log_line_kinds: int
    last_new_log_line: int  # the number of the last run that logged a new kind
    operations: dict[str, int] = {}  # by name: the runs in which each was proven
    file_operations: FileCoverage = FileCoverage()
    successful_calls: int | None = None  # of a workload without messages
    situations: tuple[SituationCoverage, ...] = ()
    workloads: tuple[WorkloadCoverage, ...] = ()
    why_no_consumers: str = ""
    refused_message_bytes: int | None = None  # the smallest drawn size of which no message was acknowledged
    dropped_faults: dict[str, str] = {}  # each with the known defect that it kept showing
    repaired_seeds: tuple[int, ...] = ()  # of the runs in which the lab ran the vendor's repair for a node
    uses: dict[str, int] = {}  # the runs with a verdict that had batches, a recovery of several files, and the like
    checks: dict[str, int] = {}  # likewise, in which each check ran
    suspect_seeds: tuple[int, ...] = ()  # of the unknown runs that suggest a failure


class RealSearchResult(msgspec.Struct, frozen=True, kw_only=True):
    """The whole result. `ending` is empty unless the search ended before its limits, or still goes on."""

    simulated: bool = False
    subject: Subject
    elapsed_s: float
    ending: str
    findings: tuple[FailureGroup, ...]
    stalls: tuple[FailureGroup, ...]
    tried: Tried
    page: str
    accepted: tuple[FailureGroup, ...] = ()  # one for each accepted defect that came; they are not shrunk
    typed_remarks: tuple[SharedWarning, ...] = ()

    @property
    def has_enough_verdicts(self) -> bool:
        """Whether at least half of the runs, and at least one, were valid or invalid."""
        decided = sum(self.tried.verdicts.get(verdict, 0) for verdict in ("valid", "invalid"))
        return decided > 0 and 2 * decided >= self.tried.runs

    @property
    def exit_code(self) -> ExitCode:
        """1 for a finding; without one 0, or 3 if the search was cut short, too few runs reached a verdict, or an
        unknown one suggests a failure."""
        if any(finding.counts for finding in (*self.findings, *self.stalls)):
            return ExitCode.INVALID
        is_decided = self.has_enough_verdicts and not self.ending and not self.tried.suspect_seeds
        return ExitCode.VALID if is_decided else ExitCode.UNKNOWN


def result_of(
    subject: Subject,
    envelope: Envelope | None,
    runs: Sequence[SearchRun],
    groups: Sequence[Group],
    folder: Path,
    elapsed_s: float,
    ending: str,
    scope: Scope | None = None,
    user_plan: Plan | None = None,
) -> RealSearchResult:
    """Sum up the runs of a search whose files belong into `folder`. `envelope` is None if a plan names the faults."""
    findings: list[FailureGroup] = []
    accepted: list[FailureGroup] = []
    for group in groups:
        finding = _finding(group, runs, folder, _assumptions(group, envelope) or subject.assumptions)
        finding = replace(finding, added_settings=added_settings(group.plan, user_plan or group.plan))
        (accepted if group.symptom.is_accepted else findings).append(finding)
    findings.sort(key=lambda finding: (finding.only_by_posix, finding.category.rank))
    judged = [run for run in runs if run.outcome.ran and not run.is_repetition]
    return RealSearchResult(
        subject=subject,
        elapsed_s=round(elapsed_s, 1),
        ending=ending,
        findings=tuple(finding for finding in findings if finding.category is not Category.STALL),
        stalls=tuple(finding for finding in findings if finding.category is Category.STALL),
        accepted=tuple(accepted),
        tried=_tried(runs, scope or Scope()),
        page=str(folder / PAGE),
        typed_remarks=shared_warnings((f"seed {run.seed}", run.outcome.remarks) for run in judged),
    )


def _assumptions(group: Group, envelope: Envelope | None) -> tuple[str, ...]:
    if envelope is None:
        return ()
    reach = {kind: nodes for kind, nodes in envelope.reach.items() if kind in group.fault_kinds}
    operations = tuple(operations_among(group.fault_kinds, group.plan.cluster.returns))
    if any(operation.has_own_runs for operation in operations):  # its rule says what may happen to the leaders
        reach = {kind: nodes for kind, nodes in reach.items() if nodes is Reach.ANY}
    used = dataclasses.replace(envelope, reach=reach, left_out={}, operations=operations, refused_operations={})
    return used.assumptions


def _finding(group: Group, runs: Sequence[SearchRun], folder: Path, assumptions: tuple[str, ...]) -> FailureGroup:
    first = group.runs[0]
    repetitions = group.repetitions(runs)
    failed = [run for run in repetitions if run.outcome.symptom == group.symptom]
    shown = min((run.outcome for run in (*failed, *group.runs)), key=lambda outcome: outcome.has_posix_state)
    why, evidence = _explanation(shown, group.symptom.category)
    usual = {kind for run in runs if run.outcome.passed for kind in run.outcome.log_lines}
    later_lines = {kind: line for kind, line in shown.log_lines.items() if kind not in shown.kinds_before_load}
    unusual = [line for kind, line in later_lines.items() if kind not in usual] if usual else []
    unusual.sort(key=lambda line: not is_warning(line))
    warnings = [line for line in later_lines.values() if is_warning(line)]
    came_again = len(group.runs) > 1 or any(run.outcome.symptom for run in repetitions)
    is_isolated_outage = group.symptom.anomaly == "stall" and repetitions and not came_again
    is_isolated_outage = is_isolated_outage and not first.outcome.has_endless_stall
    name = f"seed-{first.seed}-run-{runs.index(first) + 1}" if first.is_repetition else f"seed-{first.seed}"
    return FailureGroup(
        category=group.symptom.category,
        check=_failed_check(first.outcome, group.symptom.check),
        anomaly=group.symptom.anomaly,
        seeds=tuple(sorted(run.seed for run in group.runs)),
        found_after_s=min(run.ended_s for run in group.runs),
        fault_kinds=tuple(sorted(group.fault_kinds)),
        failed=len(failed),
        repeated=len(repetitions),
        faults=len(group.plan.fault),
        faults_at_first=group.faults_at_first,
        is_smallest=group.is_smallest,
        acknowledged=shown.acknowledged,
        lost=shown.lost,
        why=why,
        evidence=evidence,
        promise=shown.promise,
        assumptions=assumptions,
        first_leader=group.plan.nemesis.first_leader,
        load=_load_sentence(group.plan.load),
        configuration=shown.configuration,
        timeline=shown.timeline,
        unusual_log_lines=tuple(unusual[:SHOWN_LINES]),
        plan_text=portable_text(group.plan, folder, own_files(group.plan)),
        plan=str(folder / f"{name}.toml"),
        markdown=str(folder / f"{name}.md"),
        folder=shown.folder,
        report=shown.report,
        counts=not is_isolated_outage and not group.symptom.is_accepted,
        warnings=tuple([line for line in warnings if line not in unusual[:SHOWN_LINES]][:SHOWN_LINES]),
        known_losses=shown.known_losses if group.symptom.known_loss else (),
        logged=shown.logged,
        only_by_posix=shown.has_posix_state,
        violations=first.outcome.violations,
        situations=first.outcome.situations,
        workload=Path(group.plan.load.workload).name,
    )


def _failed_check(run: ExaminedRun, usual: str) -> str:
    """Return the check that proves a symptom. Without a final read, a loss has another than the ``usual`` one."""
    if usual in run.violations:
        return usual
    return next((check for check in map(name_of, LOST_MESSAGES) if check in run.violations), usual)


def _load_sentence(load: Load) -> str:
    clients = many(load.clients, "client")
    if load.sends_messages:
        sends = f"{clients} sent {load.rate:,} messages of {load.message_bytes:,} bytes a second"
        workload = "" if load.declared.is_plain else f" in the workload {load.workload}"
        consumers = f", and {many(load.consumers, 'consumer')} in each group handled them" if load.consumes else ""
        return f"{sends}{workload}{consumers}."
    return f"{clients} called up to {load.rate:,} operations of the workload {Path(load.workload).name} a second."


def _explanation(run: ExaminedRun, category: Category) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the sentences that explain a finding, and the remaining evidence. A loss and the damage by a crash
    have their own; of another finding the first piece of evidence takes that place."""
    about_checks = (SentenceKind.CHECK, SentenceKind.CONSEQUENCES, SentenceKind.UNDECIDED_CHECKS)
    why = [sentence.text for sentence in run.sentences if sentence.kind not in about_checks]
    taken = 0 if category in (Category.LOSS, Category.CRASH_DAMAGE) else 1
    if run.known_losses and run.symptom == run.other_symptom:
        beside = f"The run shows {', '.join(run.known_losses)}, and a failure that this does not explain."
        why[:0] = [beside, *run.evidence[:taken]]
    else:
        why[1:1] = run.evidence[:taken]
    sentences = (sentence if sentence.endswith(".") else f"{sentence}." for sentence in why)
    of_crashes = [line.strip() for report in run.crashes[:1] for line in report.render()]
    example = [operation.render() for operation in run.operations.example] if run.operations else []
    return tuple(sentences), (*of_crashes, *example, *run.evidence[taken:])


def _tried(all_runs: Sequence[SearchRun], scope: Scope) -> Tried:
    runs = [run for run in all_runs if not run.is_repetition and not run.needs_smaller_messages]
    refused_sizes = [run.choice.drawn_bytes for run in all_runs if run.needs_smaller_messages]
    proven = sum((Counter(run.outcome.proven) for run in runs), Counter[str]())
    minutes = sum(run.took_s for run in runs) / 60
    kinds: set[str] = set()
    last_new = 0
    for number, run in enumerate(runs, 1):
        if not kinds.issuperset(run.outcome.log_lines):
            kinds.update(run.outcome.log_lines)
            last_new = number
    met = Counter(" + ".join(sorted(run.outcome.proven)) for run in runs if run.outcome.proven)
    calls = [run.outcome.operations.succeeded for run in runs if run.outcome.operations]
    return Tried(
        runs=len(runs),
        verdicts=dict(Counter(run.outcome.verdict for run in runs).most_common()),
        repetitions=sum(run.is_repetition for run in all_runs),
        acknowledged=sum(run.outcome.acknowledged or 0 for run in runs),
        successful_calls=sum(calls) if calls else None,
        proven_faults=proven.total(),
        proven_by_kind=dict(proven.most_common()),
        proven_a_minute=round(proven.total() / minutes, 1) if minutes else 0.0,
        skipped_faults=sum(run.outcome.skipped for run in runs),
        runs_by_kinds=dict(met.most_common()),
        doubts=_doubts(runs),
        repaired_seeds=tuple(run.seed for run in runs if run.outcome.sentences_of(SentenceKind.REPAIR)),
        suspect_seeds=tuple(run.seed for run in runs if run.outcome.suggests_failure and not run.outcome.is_excused),
        log_line_kinds=len(kinds),
        last_new_log_line=last_new,
        situations=situation_coverage(scope, runs),
        workloads=workload_coverage(scope, runs),
        uses={use: sum(use in run.outcome.uses for run in runs if run.outcome.is_decided) for use in USES},
        checks=check_counts(runs),
        why_no_consumers=scope.why_no_consumers,
        refused_message_bytes=min(refused_sizes, default=None),
        dropped_faults=dropped_faults(runs) if scope.drops_faults else {},
        file_operations=file_coverage(runs),
        operations=dict(Counter(name for run in runs for name in run.operations).most_common()),
    )


def _doubts(runs: Sequence[SearchRun]) -> tuple[Doubt, ...]:
    by_reason: dict[tuple[str, str], list[SearchRun]] = {}
    for run in runs:
        for reason, example in run.outcome.doubts.items():
            by_reason.setdefault((reason, "" if run.outcome.ran else kind_of_line(example)), []).append(run)
    return tuple(
        Doubt(reason, tuple(run.seed for run in alike), alike[0].outcome.doubts[reason], alike[0].outcome.report)
        for (reason, _), alike in sorted(by_reason.items(), key=lambda item: -len(item[1]))
    )
