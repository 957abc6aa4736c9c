"""Condenses one result of `lab assess` to a column of the broker comparison (`make brokers`), and stores it."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import msgspec

from checkers.safe_files import replace_file
from checkers.text.formatting import sentence
from lab.advice.assessment.conclusions.table import Result, Table, row_result
from lab.advice.assessment.event_result import Row
from lab.advice.assessment.rendering import phrases, steps
from lab.advice.assessment.result import AdviceStep, Assessment, Candidate, Goal, Worse
from lab.batch.origin import Origin
from tools.campaigns.forecast_fit import Fit, fit_of


@dataclass(frozen=True, slots=True)
class Cell:
    """The run of one event, in the words of `lab assess`."""

    title: str
    kind: Result
    result: str
    lost: int
    producers_down: str
    consumers_down: str
    reason: str = ""  # why the run is not valid
    operator: str = ""  # what the lab did as an operator
    fit: Fit | None = None
    against_forecast: str = ""
    step: Goal | None = None  # of a cell with the advice
    cpu_wait_s: float = 0.0  # for so much of the producers' stall, a node waited for a CPU


@dataclass(frozen=True, slots=True)
class Step:
    """One step of the advice."""

    goal: Goal
    title: str
    changes: Sequence[str]
    effect: str  # sentences about its runs, its cost and what remains


@dataclass(frozen=True, slots=True)
class Column:
    """The assessment of one cluster. Its mappings have the names of events as their keys."""

    version: str
    conditions: str  # sentences about the cluster, its load, and the number of parallel runs
    as_shipped: Mapping[str, Cell]  # without the lab's advice; also of a recommended cluster
    with_advice: Mapping[str, Cell]  # empty if the lab advises nothing
    advice: Sequence[tuple[str, str]]  # each setting with its value, and the vendor's view of it
    worse: Mapping[str, str]  # what got worse with the advice
    unhelped: Mapping[str, str]  # why a loss has no confirmed remedy
    notes: Sequence[str] = ()
    newly_failing: Sequence[str] = ()  # the events of `worse` in which a check fails only with the advice
    steps: Sequence[Step] = ()
    wall_s: float | None = None  # None unless one call has made all runs
    repeated: Sequence[str] = ()  # the events whose cells in `as_shipped` are newer than all others
    origins: Sequence[Origin] = ()  # of the assessment, and then of each repetition


def column_of(
    assessment: Assessment, circumstances: str, wall_s: float | None = None, origin: Origin | None = None
) -> Column:
    """Return the column for the assessment of one cluster. `circumstances` says how its runs were made."""
    (candidate,) = assessment.candidates
    unhelped = Table(candidate.rows).unhelped
    return Column(
        candidate.version,
        f"Tested: {phrases.system_phrase(candidate)}, under {assessment.load}. {circumstances}",
        _cells(candidate.rows),
        _cells(candidate.advised_rows),
        [(str(change), change.vendor) for change in (*candidate.topology, *candidate.changes)],
        dict(candidate.worse),
        {row.event: phrases.advice_text(row) for row in unhelped},
        [*candidate.notes, *candidate.configuration.assumed],
        [event for event, each in candidate.worsenings.items() if each.kind is Worse.FAILED_CHECK],
        [_step(candidate, step) for step in candidate.steps],
        None if any(row.is_resumed for row in candidate.rows) else wall_s,
        origins=[origin] if origin else [],
    )


def with_repeated_cells(column: Column, newer: Column) -> Column:
    """Return `column` with the cells of `newer`, an assessment of some of its events without the advice."""
    events = ", ".join(newer.as_shipped)
    return replace(
        column,
        conditions=f"{column.conditions} Repeated without the advice: {events}. {newer.conditions}",
        as_shipped={**column.as_shipped, **newer.as_shipped},
        repeated=sorted({*column.repeated, *newer.as_shipped}),
        origins=[*(column.origins or [Origin()]), *newer.origins],
    )


def _step(candidate: Candidate, step: AdviceStep) -> Step:
    effect = " ".join((steps.effect_paragraph(candidate, step), *steps.step_remarks(candidate, step)))
    return Step(step.goal, steps.step_title(candidate, step), [*map(str, step.changes)], effect)


def _cells(rows: Iterable[Row]) -> dict[str, Cell]:
    return {row.event: _cell(row) for row in rows if row.policy.is_applicable and not row.policy.is_skipped}


MARKS: Final = {"valid": "✓", "unpromised": "~", "stopped": "!", "unknown": "?", "untried": "–", "invalid": "✗"}
"""Markdown has no colours, so a mark stands before each result."""


def _cell(row: Row) -> Cell:
    shown = phrases.shown_row(row)
    *_, producers_down, consumers_down = shown.figures
    reason = sentence(row.reason)
    operator = sentence(row.measured.operator)
    return Cell(
        row.title,
        row_result(row),
        f"{MARKS[shown.tone]} {shown.headline}",
        row.measured.lost or 0,
        producers_down,
        consumers_down,
        reason,
        operator,
        fit_of(row),
        row.judgement.against_forecast,
        row.step,
        row.measured.processor_wait_s,
    )


def read_columns(path: Path) -> dict[str, Column]:
    """Return the columns of a file by the names of their clusters; none if there is no such file."""
    return msgspec.json.decode(path.read_bytes(), type=dict[str, Column]) if path.exists() else {}


def write_columns(path: Path, columns: Mapping[str, Column]) -> None:
    """Replace the file with these columns."""
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, msgspec.json.format(msgspec.json.encode(columns), indent=1) + b"\n")
