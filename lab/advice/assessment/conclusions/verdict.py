"""Finds the main reason for the overall verdict of `lab assess`, and what limits that verdict."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from lab.advice.assessment.conclusions.downtime import service_stop
from lab.advice.assessment.conclusions.known_losses import losses_added_by_upgrade
from lab.advice.assessment.conclusions.programs import ProgramTable, program_table
from lab.advice.assessment.conclusions.table import Table
from lab.advice.assessment.event_result import INVALID, UNKNOWN, VALID, Result
from lab.advice.assessment.program_result import ProgramResult
from lab.advice.assessment.result import Assessment, Candidate


class VerdictReason(Enum):
    """Why an assessment is invalid or unknown, or how far it is valid."""

    LOSS = auto()
    LOSS_BY_PROGRAMS = auto()  # and none with the lab's clients
    NO_START = auto()
    NO_FAILOVER = auto()
    NO_RECOVERY = auto()
    FAILED_CHECK = auto()
    LONG_DOWNTIME = auto()
    STUCK_PROGRAM = auto()
    ENDLESS_DOWNTIME = auto()
    AT_RISK = auto()
    WORSE_TOPICS = auto()
    UNTESTED_CODE = auto()
    UNREPRODUCED = auto()
    INCOMPLETE = auto()
    VALID_BUT_EXCUSED = auto()  # an event has a result that counts only if --only names it
    VALID_BUT_ACCEPTED = auto()
    VALID_BUT_INAPPLICABLE = auto()
    VALID = auto()


class Standing(Enum):
    """How one candidate has done with its own settings."""

    LOSES = auto()
    FAILS = auto()
    SAFE = auto()
    LUCKY = auto()
    OPEN = auto()  # some event is undecided or untried, or has failed and is accepted


@dataclass(frozen=True, slots=True, kw_only=True)
class Headline:
    """What the first line of an assessment says."""

    reason: VerdictReason
    excepted_events: int  # of a valid assessment: the excused, accepted or inapplicable ones that its reason refers to
    risky_upgrades: tuple[str, ...]  # of a valid assessment: the versions that add a known loss
    safe_only_with_advice: tuple[str, ...]  # the names of those, if all of several candidates are unsafe as they are
    stopping_events: int  # of a valid assessment: those in which the service did not resume by itself


def headline_facts(assessment: Assessment) -> Headline:
    """Return the facts for the first line of an assessment: the reason for its verdict, and what limits it.

    A valid verdict comes with its risky upgrades and its stops, so that it does not read as an approval of a version
    with a known loss, or of an outage.
    """
    candidates = assessment.candidates
    risky_upgrades = []
    stopped_rows = []
    if assessment.verdict == VALID:
        risky_upgrades = [candidate.upgrade_to for candidate in candidates if losses_added_by_upgrade(candidate)]
        stopped_rows = [row for row in assessment.rows if service_stop(row)]
        for candidate in candidates:
            stopped_rows += program_table(candidate).rows_with_result(ProgramResult.STALL)
    reason, excepted_events = _verdict_reason(assessment)
    return Headline(
        reason=reason,
        excepted_events=excepted_events,
        risky_upgrades=tuple(dict.fromkeys(risky_upgrades)),
        safe_only_with_advice=_names_safe_only_with_advice(candidates),
        stopping_events=len({row.event for row in stopped_rows}),
    )


def _names_safe_only_with_advice(candidates: Sequence[Candidate]) -> tuple[str, ...]:
    """Return the names of the clusters that their advice makes safe, if there are several clusters and all are unsafe
    with the user's settings."""
    if len(candidates) < 2 or not all(Table(candidate.rows).is_unsafe for candidate in candidates):
        return ()
    return tuple(
        candidate.name
        for candidate in candidates
        if Table(candidate.advised_rows).is_safe and program_table(candidate).has_passed
    )


def candidate_standing(candidate: Candidate) -> Standing:
    """Return how a cluster has done with the user's settings, for a comparison with others.

    An event that --accept excuses is not held against it, and does not make it safe either.
    """
    table = Table(candidate.rows)
    programs = program_table(candidate)
    if table.unaccepted.losing or programs.fails_gate_by_loss:
        return Standing.LOSES
    if table.unaccepted.failures:
        return Standing.FAILS
    are_programs_open = programs.loses or programs.stuck or programs.undecided_rows
    if not table.has_survived or candidate.has_untested_risk or are_programs_open:
        return Standing.OPEN
    return Standing.SAFE if table.is_safe and programs.has_passed else Standing.LUCKY


def _verdict_reason(assessment: Assessment) -> tuple[VerdictReason, int]:
    """Return the main reason for the verdict of an assessment, and the number of events that a valid verdict does not
    cover. That number is 0 for any other verdict."""
    table = Table(assessment.rows)
    program_tables = [program_table(candidate) for candidate in assessment.candidates]
    if assessment.verdict == INVALID:
        failing = Table(row for row in table.rows if row.gate == INVALID)
        if not failing.losing and any(programs.fails_gate_by_loss for programs in program_tables):
            return VerdictReason.LOSS_BY_PROGRAMS, 0
        return _worst_failure(failing), 0
    if assessment.verdict == UNKNOWN:
        return _unknown_reason(assessment, program_tables), 0
    return _valid_reason(table, program_tables)


def _unknown_reason(assessment: Assessment, program_tables: Sequence[ProgramTable]) -> VerdictReason:
    """Return the gravest reason for which an assessment is neither valid nor invalid."""
    results = {row.result for row in assessment.rows if row.gate == UNKNOWN}
    if any(programs.fails_gate_by_standstill for programs in program_tables):
        return VerdictReason.STUCK_PROGRAM
    if Result.ENDLESS_DOWNTIME in results:
        return VerdictReason.ENDLESS_DOWNTIME
    if Result.AT_RISK in results:
        return VerdictReason.AT_RISK
    if any(candidate.untested_code for candidate in assessment.candidates):
        return VerdictReason.UNTESTED_CODE
    if any(candidate.unreproduced for candidate in assessment.candidates):
        return VerdictReason.UNREPRODUCED
    has_worse_topics = any(candidate.worse_topics for candidate in assessment.candidates)
    return VerdictReason.WORSE_TOPICS if has_worse_topics else VerdictReason.INCOMPLETE


def _valid_reason(table: Table, program_tables: Sequence[ProgramTable]) -> tuple[VerdictReason, int]:
    """Return what a valid verdict does not cover, and the number of such events.

    The first that applies is returned: failures that count only if --only names their event, failures that --accept
    excuses, or events that the cluster cannot have. Otherwise it is `VALID` and 0.
    """
    accepted_events = [
        row.event for row in table.rows if row.policy.is_accepted and (row.verdict != VALID or row.result.gate != VALID)
    ]
    accepted = len(accepted_events)
    accepted += sum(len(programs.accepted_failures.difference(accepted_events)) for programs in program_tables)
    if excused := sum(row.is_excused for row in table.unaccepted.rows):
        return VerdictReason.VALID_BUT_EXCUSED, excused + accepted
    if accepted:
        return VerdictReason.VALID_BUT_ACCEPTED, accepted
    if table.untried:
        return VerdictReason.VALID_BUT_INAPPLICABLE, len(table.untried)
    return VerdictReason.VALID, 0


def _worst_failure(table: Table) -> VerdictReason:
    """Return the gravest kind of failure among the results in `table`, each of which makes the exit code invalid."""
    if table.losing:
        return VerdictReason.LOSS
    if table.unstarted:
        return VerdictReason.NO_START
    if table.without_failover:
        return VerdictReason.NO_FAILOVER
    if table.unrecovered:
        return VerdictReason.NO_RECOVERY
    return VerdictReason.FAILED_CHECK if table.failed_checks else VerdictReason.LONG_DOWNTIME
