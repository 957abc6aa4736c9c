"""Turns assessments into the columns of the page, and renders the page."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from checkers.report.text_tables import render_markdown
from lab.assessment import rendering_phrases as phrases
from lab.assessment.result import Assessment, Row
from lab.stored.formatting import NOTHING

HEAD: Final = """# What each broker survives

`make brokers` writes this page from one [assessment](../assess.md) of each broker; do not edit it. The servers have
their vendors' defaults. The lab's producers always wait for an acknowledgement, also where a client library does not
by default.

**Each cell is a sample**: one run on a new cluster, on one machine. *No loss* is no proof, and the times depend on
the machine. A loss need not be a defect, since vendors choose defaults for speed and may say so. Where a vendor's
manual announces a loss or advises against a remedy, the section of that broker says it.
"""


@dataclass(frozen=True, slots=True)
class Column:
    """What the page shows of one assessment. It has only texts, so that it can be stored until the others end."""

    title: str
    conditions: str  # a sentence about the load, the date and the machine
    as_shipped: Mapping[str, str]  # the cell of each event, by the event's title
    with_advice: Mapping[str, str]  # empty if the lab advises nothing
    remarks: Sequence[str]  # the items of the broker's section


def column_of(title: str, assessment: Assessment, circumstances: str) -> Column:
    """Return the column for the assessment of one cluster. `circumstances` says when and where it was made."""
    (candidate,) = assessment.candidates
    remarks = [f"Tested: {phrases.heading(candidate)}."]
    remarks += [f"Advice: `{change}`. {change.vendor}".strip() for change in candidate.changes]
    for caution, rows_of in phrases.CAUTIONS.items():
        remarks += [f"{caution}: {event}. {text}" for event, text in rows_of(candidate)]
    remarks += [f"{row.title}: {phrases.sentence(row.reason)}" for row in candidate.rows if row.reason]
    remarks += [f"{row.title}: {phrases.sentence(row.operator)}" for row in candidate.rows if row.operator]
    for _, losses, _ in phrases.known_losses(assessment):
        remarks += [
            f"Known loss: {loss.what.rstrip('.')} (`lab run {loss.run}`). Source: {loss.source or 'none known'}."
            for loss in losses
        ]
    conditions = f"{phrases.conditions(assessment)} {circumstances}"
    return Column(title, conditions, _cells(candidate.rows), _cells(candidate.advised_rows), remarks)


def _cells(rows: Iterable[Row]) -> dict[str, str]:
    shown_rows = map(phrases.shown_row, rows)
    return {shown.row.title: "<br>".join((shown.headline, *shown.other_figures)) for shown in shown_rows}


def page(columns: Sequence[Column], missing: Sequence[str]) -> str:
    """Render the page. `missing` has the titles of the clusters without an assessment, which it names."""
    return "\n".join(_blocks(columns, missing))


def _blocks(columns: Sequence[Column], missing: Sequence[str]) -> Iterator[str]:
    yield HEAD
    if missing:
        yield f"Not assessed: {'; '.join(missing)}.\n"
    yield f"## As shipped\n\n{_table({column.title: column.as_shipped for column in columns})}\n"
    if advised := {column.title: column.with_advice for column in columns if column.with_advice}:
        yield f"## With the advice\n\n{_table(advised)}\n"
    for column in columns:
        items = "\n".join(f"* {remark}" for remark in column.remarks)
        yield f"## {column.title}\n\n{column.conditions}\n\n{items}\n"


def _table(cells: Mapping[str, Mapping[str, str]]) -> str:
    """Render a table with a row for each event that any of the clusters has."""
    events = dict.fromkeys(event for column in cells.values() for event in column)
    rows = [(event, *(column.get(event, NOTHING) for column in cells.values())) for event in events]
    return render_markdown(("event", *cells), rows)
