"""Compares each prediction of `lab audit` with its measured result, and counts the matches for `make forecasts`. Pure.

It also renders the report.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from lab.advice.assessment.contradictions import contradiction_text, measured_service
from lab.advice.assessment.event_result import Result, Row
from lab.advice.findings.forecast import SERVICE_TEXT, Loss
from lab.batch.origin import Origin
from lab.errors import ExitCode
from tools.campaigns.forecasts.draws import Draw, hits_leader, is_safe


class Agreement(StrEnum):
    """How a run relates to its forecast. The values are the words of the report."""

    CONTRADICTED = "contradicted"
    SAFE = "safe as forecast"
    HARM_SHOWN = "harm as forecast"
    HARM_NOT_SHOWN = "harm did not show"  # all or a part of it
    OTHER_HARM = "other harm"  # a failed check, or a worse service than a forecast that had already warned of it
    NO_START = "did not start"  # by a mistake in the files, for which the audit has forecast harm
    UNDECIDED = "undecided"  # no verdict, or the fault put nothing at risk


@dataclass(frozen=True, slots=True)
class MeasuredDraw:
    """A drawn case, and the row that its real runs gave."""

    draw: Draw
    row: Row
    origins: tuple[Origin | None, ...] = ()  # of its runs

    @property
    def contradiction(self) -> str:
        """How the run did worse than the audit's forecast allows; empty if it did not."""
        return contradiction_text(self.row, self.draw.forecast)

    @property
    def agreement(self) -> Agreement:
        """The result. An assessment calls a run unknown if its fault risked nothing, so that is undecided, too."""
        row = self.row
        forecast = self.draw.forecast
        if self.contradiction:
            return Agreement.CONTRADICTED
        if row.result is Result.NO_START:
            return Agreement.NO_START
        if row.result in (Result.NOT_TRIED, Result.NOT_APPLICABLE, Result.UNDECIDED):
            return Agreement.UNDECIDED
        service = measured_service(row)
        has_unforeseen_loss = (
            bool(row.measured.lost) and forecast.loss is Loss.NONE
        )  # a limit of the topic has caused it
        has_failed_check = row.result in (Result.FAILED_CHECK, Result.NO_RECOVERY)  # which may hide a loss
        if has_failed_check or has_unforeseen_loss or service > forecast.service:
            return Agreement.OTHER_HARM
        if service < forecast.service or (forecast.loss is not Loss.NONE and not row.measured.lost):
            return Agreement.HARM_NOT_SHOWN
        return Agreement.SAFE if is_safe(forecast) else Agreement.HARM_SHOWN


def progress_line(comparison: MeasuredDraw) -> str:
    """Return one line with the draw's event, its forecast, what was measured, and the result."""
    draw = comparison.draw
    row = comparison.row
    forecast = comparison.draw.forecast
    expected = f"{forecast.loss_text}, service {SERVICE_TEXT[forecast.service]}"
    return f"{draw.name} {forecast.event}: {comparison.agreement} (forecast: {expected}; run: {_measured_text(row)})"


def _measured_text(row: Row) -> str:
    if row.measured.lost is None or row.result is Result.UNDECIDED:
        return row.result.replace("_", " ")
    service = measured_service(row)
    return f"{row.measured.lost:,} lost, service {SERVICE_TEXT[service]}"


def report_lines(comparisons: Sequence[MeasuredDraw]) -> Iterator[str]:
    """Yield each draw that needs a look with the command that repeats it, and then the score of each broker."""
    for comparison in comparisons:
        if comparison.agreement in (Agreement.CONTRADICTED, Agreement.OTHER_HARM, Agreement.UNDECIDED):
            row = comparison.row
            draw = comparison.draw
            details = (comparison.contradiction, row.reason, ", ".join(draw.deployment.options), draw.command)
            yield progress_line(comparison)
            yield from (f"  {text}" for text in (*details, row.report) if text)
    for system in dict.fromkeys(comparison.draw.system for comparison in comparisons):
        yield _score_line(system, [comparison for comparison in comparisons if comparison.draw.system == system])


def _score_line(system: str, comparisons: Sequence[MeasuredDraw]) -> str:
    forecasts = [comparison.draw.forecast for comparison in comparisons]
    counts = Counter(comparison.agreement for comparison in comparisons)
    shown = [agreement for agreement in Agreement if counts[agreement] or agreement is Agreement.CONTRADICTED]
    return (
        f"{system}: draws {len(forecasts)}, on the leader {sum(map(hits_leader, forecasts))}, forecast as safe "
        f"{sum(map(is_safe, forecasts))}; {', '.join(f'{agreement} {counts[agreement]}' for agreement in shown)}"
    )


def exit_code_of(comparisons: Sequence[MeasuredDraw], *, is_complete: bool = True) -> ExitCode:
    """Return 1 if a forecast is contradicted; else 3 if a draw is undecided or has not run; else 0."""
    agreements = {comparison.agreement for comparison in comparisons}
    if Agreement.CONTRADICTED in agreements:
        return ExitCode.INVALID
    return ExitCode.UNKNOWN if Agreement.UNDECIDED in agreements or not is_complete else ExitCode.VALID
