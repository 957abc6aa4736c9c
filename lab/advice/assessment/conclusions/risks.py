"""For `lab assess`: rates a cluster's risk of message loss and outages, and finds what its runs leave open."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.advice.assessment.conclusions.downtime import Stop, service_stop
from lab.advice.assessment.conclusions.programs import ProgramTable, program_table
from lab.advice.assessment.conclusions.table import Result, Table, row_result
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.program_result import ProgramResult
from lab.advice.assessment.result import Assessment, Candidate
from lab.advice.findings.finding import Finding


class RiskLevel(Enum):
    """The worst that is known of a cluster, whatever the exit code ignores. The worst comes first."""

    FAILS = auto()
    STOPS = auto()
    UNKNOWN = auto()  # some event has no result
    UNPROMISED = auto()
    SAFE = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class Risks:
    """The rows of one cluster by their harm. Accepted rows count like the others."""

    table: Table
    stops: dict[Stop, list[Row]]  # in the order of `Stop`
    untried: int  # events that the cluster can have, with those that --only has left out
    beyond_runs: list[Finding]  # of the audit: harm that the lab's own cluster may not show, one of each kind
    programs: ProgramTable
    has_untested_risk: bool

    @property
    def level(self) -> RiskLevel:
        """The worst that is known of the cluster, from the runs with the lab's clients and with the user's programs."""
        table = self.table
        programs = self.programs
        if table.failures or table.too_slow or programs.loses or programs.rows_with_result(ProgramResult.LONG_DOWNTIME):
            return RiskLevel.FAILS
        if self.stops or programs.rows_with_result(ProgramResult.STUCK, ProgramResult.STALL):
            return RiskLevel.STOPS
        if self.untried or table.undecided or not table.valid or programs.undecided_rows or self.has_untested_risk:
            return RiskLevel.UNKNOWN
        if table.lucky or self.beyond_runs or not programs.has_passed:
            return RiskLevel.UNPROMISED
        return RiskLevel.SAFE


def candidate_risks(candidate: Candidate, omitted_events: Sequence[str] = ()) -> Risks:
    """Return what can be lost or stopped on a cluster with the user's settings, and how much is untested.
    `omitted_events` are those that --only has left out."""
    rows = candidate.rows
    untried = sum(row_result(row) is Result.NOT_TRIED for row in rows) + len(omitted_events)
    return Risks(
        table=Table(rows),
        stops=rows_by_stop(rows),
        untried=untried,
        beyond_runs=findings_beyond_runs(candidate),
        programs=program_table(candidate),
        has_untested_risk=candidate.has_untested_risk,
    )


def worst_risk_level(assessment: Assessment) -> RiskLevel:
    """Return the worst risk level of all clusters of an assessment; UNKNOWN if it has none."""
    levels = {candidate_risks(candidate, assessment.omitted_events).level for candidate in assessment.candidates}
    return next((level for level in RiskLevel if level in levels), RiskLevel.UNKNOWN)


def rows_by_stop(rows: Sequence[Row]) -> dict[Stop, list[Row]]:
    """Return the events in which the service did not resume by itself, grouped by how it stopped, the worst first."""
    grouped = {stop: [row for row in rows if service_stop(row) is stop] for stop in Stop}
    return {stop: stopped for stop, stopped in grouped.items() if stopped}


def findings_beyond_runs(candidate: Candidate) -> list[Finding]:
    """Return the audit's findings whose harm the lab's copy of the cluster cannot show, one of each kind."""
    findings = [finding for row in candidate.rows for finding in row.judgement.contradicted_by]
    findings += [finding for finding in candidate.findings if finding.is_beyond_runs]
    first_by_kind: dict[str, Finding] = {}
    for finding in findings:
        first_by_kind.setdefault(finding.kind, finding)
    return [*first_by_kind.values()]
