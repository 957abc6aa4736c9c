"""The table of a comparison, for its screen and its page: a column for each cell, and a row for each result."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from itertools import zip_longest
from typing import Final

from checkers.results.result_warnings import Figure as Subject
from checkers.results.result_warnings import SharedWarning
from lab.batch.comparison.conclusion import Standing, standing_of
from lab.batch.comparison.figures import (
    DOWNTIME,
    LOST,
    MEDIAN,
    NEVER_HANDLED,
    P99,
    CellResult,
    Comparison,
    Figure,
    range_text,
)
from lab.batch.comparison.notes import footnotes
from lab.stages.results.formatting import NOTHING

FAULTS_SHOWN: Final = 10
_LIMIT_OF_VERDICT: Final = {Standing.NO_FAILOVER: ", no failover", Standing.NO_FAULT: ", no fault"}
_MAIN_FIGURES: Final = (LOST, NEVER_HANDLED, DOWNTIME, MEDIAN, P99)
Row = tuple[str, ...]


class Rank(IntEnum):
    """How much a row matters. A screen that is too small leaves out the highest ranks."""

    MAIN = 1
    OF_FAULT = 2
    FURTHER = 3


@dataclass(frozen=True, slots=True)
class ResultRow:
    """A result with its text for each cell. `verdicts` is set if they are not those of these runs."""

    name: str
    texts: Row
    rank: Rank = Rank.MAIN
    subject: Subject | None = None  # warnings name it so
    verdicts: Row = ()


def numbered_warnings(comparison: Comparison, rows: Sequence[ResultRow]) -> dict[int, SharedWarning]:
    """Return the warnings on which some of these rows depend, by the numbers with which the rows refer to them."""
    subjects = {row.subject for row in rows}
    return dict(enumerate((one for one in footnotes(comparison).remarks if subjects & {*one.remark.figures}), 1))


def references(warnings: Mapping[int, SharedWarning], row: ResultRow) -> str:
    """Return the numbers of the warnings on which a row depends, such as `` [2, 3]``."""
    numbers = [str(number) for number, shared in warnings.items() if row.subject in shared.remark.figures]
    return f" [{', '.join(numbers)}]" if numbers else ""


def title(comparison: Comparison) -> str:
    """Return the plan's name with the systems and the seeds."""
    seeds = comparison.seeds
    seeds_text = f"seed {seeds[0]}" if len(seeds) == 1 else f"seeds {seeds[0]} to {seeds[-1]}"
    systems = " and ".join(dict.fromkeys(cell.system for cell in comparison.cells))
    return f"{comparison.plan} on {systems}, {seeds_text}"


def head_rows(comparison: Comparison) -> list[Row]:
    """Return a row for each varied key. A further cell has its name in place of the first value that it sets."""
    columns = [cell.headings for cell in comparison.cells]
    keys = list(comparison.cells[0].values)
    keys += [""] * (max(map(len, columns)) - len(keys))
    return [(key, *(each or NOTHING for each in row)) for key, *row in zip_longest(keys, *columns)]


def result_rows(comparison: Comparison) -> Iterator[ResultRow]:
    """Yield the rows with results."""
    cells = comparison.cells
    yield ResultRow("verdict", tuple(_verdict_text(comparison, cell) for cell in cells))
    figures = list(shown_figures(comparison))
    losses = [figure for figure in figures if figure is LOST or figure.is_part_of_loss]
    yield from _figure_rows(comparison, losses)
    yield from _guarantee_rows(comparison)
    yield from _figure_rows(comparison, [figure for figure in figures if figure not in losses])
    for subject in comparison.linearizable_subjects:
        texts = tuple(_answers_text(cell.linearizable(subject)) for cell in cells)
        yield ResultRow(f"linearizable {subject}", texts, Rank.FURTHER)
    yield from _stored_rows(comparison)


def _figure_rows(comparison: Comparison, figures: Sequence[Figure]) -> Iterator[ResultRow]:
    occurrences: Counter[str] = Counter()
    for figure in figures:
        name = figure.label
        if phrase := figure.fault_phrase:
            occurrences[phrase] += 1
            name = f"  {phrase}" if occurrences[phrase] == 1 else f"  {phrase} #{occurrences[phrase]}"
        rank = Rank.MAIN if figure in _MAIN_FIGURES else Rank.OF_FAULT if figure.is_part_of_loss else Rank.FURTHER
        yield ResultRow(name, tuple(_figure_text(figure, cell) for cell in comparison.cells), rank, figure.subject)


def _figure_text(figure: Figure, cell: CellResult) -> str:
    text = range_text(figure, cell.range_of(figure))
    return f"{text} (partial)" if figure is DOWNTIME and cell.down_part else text


def _guarantee_rows(comparison: Comparison) -> Iterator[ResultRow]:
    cells = comparison.cells
    if any(cell.guarantee for cell in cells):
        texts = tuple(cell.guarantee.text if cell.guarantee else NOTHING for cell in cells)
        yield ResultRow("guaranteed copies", texts)
    if any(cell.allows_loss for cell in cells):
        answers = {True: "yes", False: "no", None: NOTHING}
        yield ResultRow("settings allow loss", tuple(answers[cell.allows_loss] for cell in cells))


def legend(comparison: Comparison) -> str:
    """Return the line below a table with stored results; nothing for any other."""
    has_stored = any(cell.stored for cell in comparison.cells)
    return "* stored results of the same plan on those servers" if has_stored else ""


def _stored_rows(comparison: Comparison) -> Iterator[ResultRow]:
    """Yield the results that the vendor's servers once gave for the same cells."""
    stored = [cell.stored for cell in comparison.cells]
    if any(stored):
        verdicts = tuple(each.verdict if each else NOTHING for each in stored)
        yield ResultRow(f"on {comparison.stored_servers} *", verdicts, verdicts=verdicts)
        losses = tuple(range_text(LOST, each.lost if each else None) for each in stored)
        yield ResultRow(f"  {LOST.label}", losses, verdicts=verdicts)


def shown_figures(comparison: Comparison) -> Iterator[Figure]:
    """Yield the figures that some cell has. A fault without a loss is left out among many, or if some cells lack it."""
    has_many_faults = sum(bool(figure.fault) for figure in comparison.figures) > FAULTS_SHOWN
    for figure in comparison.figures:
        ranges = [cell.range_of(figure) for cell in comparison.cells]
        least = 1 if figure.fault and (has_many_faults or None in ranges) else figure.shown_from
        if figure.label and any(upper is None or upper >= least for _, upper in filter(None, ranges)):
            yield figure


def _verdict_text(comparison: Comparison, cell: CellResult) -> str:
    verdicts = _answers_text(Counter(run.outcome.verdict for run in cell.runs))
    return verdicts + _LIMIT_OF_VERDICT.get(standing_of(comparison, cell), "")


def _answers_text(answers: Counter[str]) -> str:
    """Return ``yes`` if all runs agree, and else a text such as ``1 no, 4 yes``."""
    if len(answers) <= 1:
        return next(iter(answers), NOTHING)
    return ", ".join(f"{count} {answer}" for answer, count in sorted(answers.items()))
