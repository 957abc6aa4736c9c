"""Renders a comparison for programs and spreadsheets, as JSON and as CSV (docs/results.md)."""

import csv
import io
import json
from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from checkers.results.linearizability_result import NO, YES
from checkers.text.escaping import spreadsheet_cell
from lab.batch.comparison.conclusion import conclusion, standing_of, supported_recommendation
from lab.batch.comparison.figures import CellResult, Comparison, Figure, Run
from lab.batch.comparison.notes import footnotes
from lab.stages.results.outcome import NOT_RUN

_VERDICT_OF_KEY: Final = {"valid": "valid", "invalid": "invalid", "unknown": "unknown", "not_run": NOT_RUN}


def render_json(comparison: Comparison) -> str:
    """Return the cells with their ranges and all their runs."""
    cells = [
        {
            "values": cell.values,
            "label": cell.label,
            "standing": standing_of(comparison, cell),
            "guaranteed_copies": cell.guarantee.text if cell.guarantee else None,
            "allows_loss": cell.allows_loss,
            "stored": _stored_json(comparison, cell),
            **_run_counts(cell),
            "figures": {figure.key: cell.range_of(figure) for figure in comparison.figures},
            "linearizable": {subject: cell.linearizable(subject) for subject in comparison.linearizable_subjects},
            "runs": [_run_json(run) for run in cell.runs],
        }
        for cell in comparison.cells
    ]
    notes = footnotes(comparison)
    whole = {
        "plan": comparison.plan,
        "seeds": list(comparison.seeds),
        "missing_runs": comparison.missing_runs,
        "conclusion": conclusion(comparison),
        "recommendation": supported_recommendation(comparison) or None,
        "command": comparison.command,
        "origins": msgspec.to_builtins(comparison.origins),
        "fixed_settings": list(comparison.fixed_settings),
        "remarks": [warning.render(None) for warning in notes.remarks],
    }
    return json.dumps({**whole, **notes.to_json(), "cells": cells}, indent=1)


def _stored_json(comparison: Comparison, cell: CellResult) -> dict[str, Any] | None:
    if cell.stored is None:
        return None
    return {"servers": comparison.stored_servers, "verdict": cell.stored.verdict, "lost": cell.stored.lost}


def _run_counts(cell: CellResult) -> dict[str, int | None]:
    verdicts = {key: cell.count(verdict) for key, verdict in _VERDICT_OF_KEY.items()}
    return {**verdicts, "runs_with_loss": cell.runs_with_loss}


def _run_json(run: Run) -> dict[str, Any]:
    return {
        "seed": run.seed,
        "verdict": run.outcome.verdict,
        "reason": run.outcome.reason,
        "cause": run.outcome.cause,
        "earlier": run.is_earlier,
        "simulated": run.outcome.simulated,
        "figures": {figure.key: bounds for figure, bounds in run.figures.items()},
        "linearizable": run.linearizable,
        "folder": run.outcome.folder,
        "report": run.outcome.report,
    }


def render_csv(comparison: Comparison) -> str:
    """Return a header and a line for each cell."""
    rows = [_csv_fields(comparison, cell) for cell in comparison.cells]
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(spreadsheet_cell(name) for name, _ in rows[0])
    writer.writerows([spreadsheet_cell(value) for _, value in row] for row in rows)
    return text.getvalue().removesuffix("\n")


def _csv_fields(comparison: Comparison, cell: CellResult) -> list[tuple[str, object]]:
    """Return the name and the value of each column."""
    guarantee = cell.guarantee.text if cell.guarantee else None
    fields: list[tuple[str, object]] = [*cell.values.items(), ("label", cell.label)]
    fields += [("guaranteed_copies", guarantee), ("allows_loss", cell.allows_loss), *_run_counts(cell).items()]
    fields += _range_fields(cell, comparison.figures)
    for subject in comparison.linearizable_subjects:
        fields += [(f"linearizable_{subject}_{answer}", cell.linearizable(subject)[answer]) for answer in (YES, NO)]
    return fields


def _range_fields(cell: CellResult, figures: Iterable[Figure]) -> Iterator[tuple[str, object]]:
    for figure in figures:
        least, most = cell.range_of(figure) or (None, None)
        is_endless = least is not None and most is None
        yield f"min_{figure.key}", least
        yield f"max_{figure.key}", float("inf") if is_endless else most
