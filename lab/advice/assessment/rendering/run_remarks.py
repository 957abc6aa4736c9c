"""The remarks of an assessment's runs, without those that it makes in its own words."""

from typing import Final

from checkers.results.remarks import Remark, RemarkKind
from lab.advice.assessment.result import Assessment, Candidate, Row, assessment_footnotes

TITLE: Final = "Remarks on the runs"


def remark_lines(assessment: Assessment) -> list[str]:
    """Return each further remark once, after its events unless it concerns all."""
    return assessment_footnotes(assessment, _is_stated).lines(None)


def machine_warnings(assessment: Assessment) -> list[str]:
    """Return those of the lines that tell of a stalled or overloaded machine, which a brief screen needs, too."""

    def is_omitted(candidate: Candidate, row: Row, warning: Remark) -> bool:
        return warning.kind is not RemarkKind.MACHINE or _is_stated(candidate, row, warning)

    return assessment_footnotes(assessment, is_omitted).lines(None)


def _is_stated(candidate: Candidate, row: Row, remark: Remark) -> bool:
    """Tell whether the heading of a cluster, its notes or a row's details already say what a remark says."""
    match remark.kind:
        case RemarkKind.SYSTEM | RemarkKind.SIMULATED:
            return True
        case RemarkKind.OPERATOR if (
            row.measured.needs_promotion and remark.figures
        ):  # the promotion and what belongs to it
            return True
        case RemarkKind.OPERATOR if remark.text in row.measured.operator:
            return True
        case RemarkKind.FAULT_LENGTH if (
            row.measured.waited_for_healing or row.shared_with
        ):  # the row that waited says so
            return True
    given = candidate.configuration
    texts = (*candidate.notes, *given.conditions, *given.without_effect, row.reason, row.measured.overload, *row.notes)
    return remark.kind in candidate.noted_remarks or any(remark.text in text for text in texts)
