"""Collects the warnings of the runs of `lab assess`, without those that its report gives in other words."""

from typing import Final

from checkers.results.result_warnings import ResultWarning, WarningKind
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.result import Assessment, Candidate, assessment_footnotes

TITLE: Final = "Remarks on the runs"


def warning_lines(assessment: Assessment) -> list[str]:
    """Return each further warning once, after its events unless it concerns all."""
    of_machine = machine_warnings(assessment)
    return [line for line in assessment_footnotes(assessment, _is_stated).lines(None) if line not in of_machine]


def machine_warnings(assessment: Assessment) -> list[str]:
    """Return the warnings about a stalled or overloaded machine, which stand among the notes."""

    def is_omitted(candidate: Candidate, row: Row, warning: ResultWarning) -> bool:
        return warning.kind is not WarningKind.MACHINE or _is_stated(candidate, row, warning)

    return assessment_footnotes(assessment, is_omitted).lines(None)


def _is_stated(candidate: Candidate, row: Row, warning: ResultWarning) -> bool:
    """Tell whether the heading of a cluster, its notes or a row's details already say what a warning says."""
    match warning.kind:
        case WarningKind.SYSTEM | WarningKind.SIMULATED:
            return True
        case WarningKind.OPERATOR if (
            row.measured.needs_promotion and warning.figures
        ):  # the promotion and what belongs to it
            return True
        case WarningKind.OPERATOR if warning.text in row.measured.operator:
            return True
        case WarningKind.FAULT_LENGTH if (
            row.measured.waited_for_healing or row.shared_with
        ):  # the row that waited says so
            return True
    given = candidate.configuration
    texts = (*candidate.notes, *given.conditions, *given.without_effect, row.reason, row.measured.overload, *row.notes)
    return warning.kind in candidate.noted_remarks or any(warning.text in text for text in texts)
