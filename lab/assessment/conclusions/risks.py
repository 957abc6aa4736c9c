"""What can be lost or stopped with the user's settings, and what the runs leave open."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.assessment.conclusions.downtime import Stop, stop_of
from lab.assessment.conclusions.programs import ProgramTable, program_table
from lab.assessment.conclusions.table import Result, Table, result_of
from lab.assessment.program_result import ProgramResult
from lab.assessment.result import Assessment, Candidate, Row
from lab.findings.finding import Finding


class Level(Enum):
    """The worst that is known of a cluster, whatever the exit code ignores. The worst comes first."""

    FAILS = auto()
    STOPS = auto()
    UNKNOWN = auto()  # some event has no result
    UNPROMISED = auto()
    SAFE = auto()


@dataclass(frozen=True, slots=True)
class Risks:
    """The rows of one cluster by their harm. Accepted rows count like the others."""

    table: Table
    stops: dict[Stop, list[Row]]  # in the order of `Stop`
    untried: int  # events that the cluster can have, with those that --only has left out
    beyond_runs: list[Finding]  # of the audit: harm that the lab's own cluster may not show, one of each kind
    programs: ProgramTable

    @property
    def level(self) -> Level:
        """The worst of all this."""
        programs = self.programs
        if self.table.failures or self.table.too_slow or programs.loses or programs.having(ProgramResult.LONG_DOWNTIME):
            return Level.FAILS
        if self.stops or programs.having(ProgramResult.STUCK, ProgramResult.STALL):
            return Level.STOPS
        if self.untried or self.table.undecided or not self.table.valid or programs.without_result:
            return Level.UNKNOWN
        return Level.UNPROMISED if self.table.lucky or self.beyond_runs or not programs.has_passed else Level.SAFE


def risks_of(candidate: Candidate, omitted_events: Sequence[str] = ()) -> Risks:
    """Return the risks of a candidate. `omitted_events` are those of its assessment."""
    rows = candidate.rows
    untried = sum(result_of(row) is Result.NOT_TRIED for row in rows) + len(omitted_events)
    return Risks(
        Table(rows),
        rows_by_stop(rows),
        untried,
        findings_beyond_runs(candidate),
        program_table(candidate),
    )


def level_of(assessment: Assessment) -> Level:
    """Return the worst level of all candidates."""
    levels = {risks_of(candidate, assessment.omitted_events).level for candidate in assessment.candidates}
    return next((level for level in Level if level in levels), Level.UNKNOWN)


def rows_by_stop(rows: Sequence[Row]) -> dict[Stop, list[Row]]:
    """Return the rows in which the service did not resume by itself."""
    grouped = {stop: [row for row in rows if stop_of(row) is stop] for stop in Stop}
    return {stop: stopped for stop, stopped in grouped.items() if stopped}


def findings_beyond_runs(candidate: Candidate) -> list[Finding]:
    """Return a finding of each kind whose harm the lab's own cluster cannot show."""
    contradicting = [finding for row in candidate.rows for finding in row.contradicted_by]
    by_kind: dict[str, Finding] = {}
    for finding in (*contradicting, *(finding for finding in candidate.findings if finding.is_beyond_runs)):
        by_kind.setdefault(finding.kind, finding)
    return [*by_kind.values()]
