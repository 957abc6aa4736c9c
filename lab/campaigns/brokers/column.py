"""What the page shows of one assessment, and the file that keeps these columns beside the page."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from checkers.explanation.formatting import sentence
from checkers.safe_files import replace_file
from lab.assessment.conclusions.table import Result, Table, result_of
from lab.assessment.rendering import phrases
from lab.assessment.result import Assessment, Row, Worse
from lab.campaigns.brokers.older_columns import add_typed_values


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


@dataclass(frozen=True, slots=True)
class Column:
    """The assessment of one cluster. Its mappings have the names of events as their keys."""

    version: str
    conditions: str  # sentences about the cluster, the load, the date and the machine
    as_shipped: Mapping[str, Cell]
    with_advice: Mapping[str, Cell]  # empty if the lab advises nothing
    advice: Sequence[tuple[str, str]]  # each setting with its value, and the vendor's view of it
    worse: Mapping[str, str]  # what got worse with the advice
    unhelped: Mapping[str, str]  # why a loss has no confirmed remedy
    notes: Sequence[str] = ()
    newly_failing: Sequence[str] = ()  # the events of `worse` in which a check fails only with the advice


def column_of(assessment: Assessment, circumstances: str) -> Column:
    """Return the column for the assessment of one cluster. `circumstances` says when and where it was made."""
    (candidate,) = assessment.candidates
    unhelped = Table(candidate.rows).unhelped
    return Column(
        candidate.version,
        f"Tested: {phrases.heading(candidate)}, under {assessment.load}. {circumstances}",
        _cells(candidate.rows),
        _cells(candidate.advised_rows),
        [(str(change), change.vendor) for change in (*candidate.topology, *candidate.changes)],
        dict(candidate.worse),
        {row.event: phrases.advice_text(row) for row in unhelped},
        [*candidate.notes, *candidate.configuration.assumed],
        [event for event, each in candidate.worsenings.items() if each.kind is Worse.FAILED_CHECK],
    )


def _cells(rows: Iterable[Row]) -> dict[str, Cell]:
    return {row.event: _cell(row) for row in rows}


def _cell(row: Row) -> Cell:
    shown = phrases.shown_row(row)
    *_, producers_down, consumers_down = shown.figures
    reason, operator = sentence(row.reason), sentence(row.operator)
    return Cell(
        row.title, result_of(row), shown.headline, row.lost or 0, producers_down, consumers_down, reason, operator
    )


def read_columns(path: Path) -> dict[str, Column]:
    """Return the columns of a file by the names of their clusters; none if there is no such file."""
    stored = msgspec.json.decode(path.read_bytes()) if path.exists() else {}
    for column in stored.values():
        if "newly_failing" not in column:
            add_typed_values(column)
    return msgspec.convert(stored, dict[str, Column])


def write_columns(path: Path, columns: Mapping[str, Column]) -> None:
    """Replace the file with these columns."""
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, msgspec.json.format(msgspec.json.encode(columns), indent=1) + b"\n")
