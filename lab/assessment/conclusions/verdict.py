"""The main reason for the verdict of an assessment, and what limits it."""

from dataclasses import dataclass
from enum import Enum, auto

from lab.assessment.conclusions.downtime import stop_of
from lab.assessment.conclusions.known_losses import added_by_upgrade
from lab.assessment.conclusions.programs import program_table
from lab.assessment.conclusions.table import Table
from lab.assessment.program_result import ProgramResult
from lab.assessment.result import INVALID, UNKNOWN, VALID, Assessment, Candidate


class Ground(Enum):
    """Why an assessment is invalid or unknown, or how far it is valid."""

    LOSS = auto()
    LOSS_BY_PROGRAMS = auto()  # and none with the lab's clients
    NO_START = auto()
    NO_FAILOVER = auto()
    NO_RECOVERY = auto()
    FAILED_CHECK = auto()
    LONG_DOWNTIME = auto()
    STUCK_PROGRAM = auto()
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


@dataclass(frozen=True, slots=True)
class Headline:
    """What the first line of an assessment says."""

    ground: Ground
    excepted_events: int  # of a valid assessment: the excused, accepted or inapplicable ones that its ground refers to
    risky_upgrades: tuple[str, ...]  # of a valid assessment: the versions that add a known loss
    safe_only_with_advice: tuple[str, ...]  # the names of those, if all of several candidates are unsafe as they are
    stopping_events: int  # of a valid assessment: those in which the service did not resume by itself


def headline_of(assessment: Assessment) -> Headline:
    """Return the headline. A valid upgrade must not read as an approval of a version with a known loss."""
    candidates = assessment.candidates
    risky = [each.upgrade_to for each in candidates if assessment.verdict == VALID and added_by_upgrade(each)]
    are_all_unsafe = len(candidates) > 1 and all(Table(each.rows).is_unsafe for each in candidates)
    cured = [
        each.name
        for each in candidates
        if are_all_unsafe and Table(each.advised_rows).is_safe and program_table(each).has_passed
    ]
    stalling = [row for each in candidates for row in program_table(each).having(ProgramResult.STALL)]
    stopped = [*filter(stop_of, assessment.rows), *stalling]
    stopping = {row.event for row in stopped if assessment.verdict == VALID}
    return Headline(*_ground(assessment), tuple(dict.fromkeys(risky)), tuple(cured), len(stopping))


def standing_of(candidate: Candidate) -> Standing:
    """Return the standing. An accepted event is not held against a candidate, and does not make it safe either."""
    table = Table(candidate.rows)
    programs = program_table(candidate)
    if table.unaccepted.failures or programs.fails_gate_by_loss:
        return Standing.LOSES if table.unaccepted.losing or programs.fails_gate_by_loss else Standing.FAILS
    if table.has_survived and not (programs.loses or programs.stuck or programs.without_result):
        return Standing.SAFE if table.is_safe and programs.has_passed else Standing.LUCKY
    return Standing.OPEN


def _ground(assessment: Assessment) -> tuple[Ground, int]:
    table = Table(assessment.rows)
    programs = [*map(program_table, assessment.candidates)]
    if assessment.verdict == INVALID:
        failing = Table(row for row in table.rows if row.gate == INVALID)
        is_by_programs = not failing.losing and any(each.fails_gate_by_loss for each in programs)
        return Ground.LOSS_BY_PROGRAMS if is_by_programs else _worst_failure(failing), 0
    if assessment.verdict == UNKNOWN:
        is_stuck = any(each.fails_gate_by_standstill for each in programs)
        return Ground.STUCK_PROGRAM if is_stuck else Ground.INCOMPLETE, 0
    accepted_rows = [
        row.event for row in table.rows if row.is_accepted and (row.verdict != VALID or row.exceeds_downtime)
    ]
    accepted = len(accepted_rows) + sum(len(each.accepted_failures.difference(accepted_rows)) for each in programs)
    if excused := sum(row.is_excused for row in table.unaccepted.rows):
        return Ground.VALID_BUT_EXCUSED, excused + accepted
    if accepted:
        return Ground.VALID_BUT_ACCEPTED, accepted
    return Ground.VALID_BUT_INAPPLICABLE if table.untried else Ground.VALID, len(table.untried)


def _worst_failure(table: Table) -> Ground:
    if table.losing:
        return Ground.LOSS
    if table.unstarted:
        return Ground.NO_START
    if table.without_failover:
        return Ground.NO_FAILOVER
    if table.unrecovered:
        return Ground.NO_RECOVERY
    return Ground.FAILED_CHECK if table.failed_checks else Ground.LONG_DOWNTIME
