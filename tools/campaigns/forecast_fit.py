"""Compares what `lab audit` predicts for a failure scenario with what `lab assess` has measured for it."""

from enum import StrEnum, auto

from lab.advice.assessment.contradictions import measured_service
from lab.advice.assessment.event_result import Result, Row
from lab.advice.findings.forecast import Loss


class Fit(StrEnum):
    """How a run relates to its forecast. A forecast names the worst case, so a better run does not contradict it."""

    EXACT = auto()  # messages were lost just if a loss was forecast, and sends fared as forecast
    COMPATIBLE = auto()  # neither exact nor contradicted
    CONTRADICTED = auto()


def fit_of(row: Row) -> Fit | None:
    """Return how the row fits its forecast; None if it has no forecast or no decided run."""
    if row.judgement.against_forecast:
        return Fit.CONTRADICTED
    if row.judgement.forecast is None or row.result in (Result.NOT_TRIED, Result.NOT_APPLICABLE, Result.UNDECIDED):
        return None
    if row.result in (Result.FAILED_CHECK, Result.ENDLESS_DOWNTIME):  # a forecast has no value for these
        return Fit.COMPATIBLE
    has_same_loss = bool(row.measured.lost) == (row.judgement.forecast.loss is not Loss.NONE)
    return Fit.EXACT if has_same_loss and measured_service(row) is row.judgement.forecast.service else Fit.COMPATIBLE
