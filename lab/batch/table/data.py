"""Writes a result of many runs for programs and spreadsheets, as JSON and as CSV (docs/results.md)."""

import csv
import io
import json
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.results.linearizability_result import NO, READS, SENDS, YES
from checkers.text.escaping import spreadsheet_cell
from lab.batch.partitions.measured_cut import cut_of
from lab.batch.partitions.outages import CutEffects, course_of
from lab.batch.table.answer import conclusion
from lab.batch.table.documents import fixed_settings, write_documents
from lab.batch.table.figures import Run
from lab.batch.table.layout import what_happened
from lab.batch.table.result import BatchResult, CellResult
from lab.stages.results.formatting import NOTHING
from lab.stages.results.index_page import write_index
from lab.stages.results.outcome import NOT_RUN

_VERDICT_OF_KEY: Final = {"valid": "valid", "invalid": "invalid", "unknown": "unknown", "not_run": NOT_RUN}


def publish(result: BatchResult, page: Path, **further: Any) -> None:
    """Write the page with its Markdown, JSON and CSV into a folder of runs, and list it in the index there. `further`
    is as for `render_json`. Raises SetupError."""
    write_documents(result, page, {"csv": render_csv(result), "json": render_json(result, **further)})
    write_index(page.parent)


def render_json(result: BatchResult, **further: Any) -> str:
    """Return the answer, and the cells with their ranges and all their runs. `further` are the command's own keys."""
    whole = {
        "title": result.title,
        "missing_runs": result.missing_runs,
        "conclusion": conclusion(result),
        "recommendation": result.recommendation.text if result.recommendation and result.recommended else None,
        "command": result.command,
        "origins": msgspec.to_builtins([run.origin for run in result.runs if run.origin]),
        "fixed_settings": fixed_settings(result),
        "remarks": [*result.limits, *result.notes, *(shared.render(None) for shared in result.footnotes.remarks)],
        **result.footnotes.to_json(),
        "cells": [_cell_json(result, cell) for cell in result.cells],
    }
    return json.dumps(whole | further, indent=1)


def _cell_json(result: BatchResult, cell: CellResult) -> dict[str, Any]:
    verdicts = Counter(outcome.verdict for outcome in cell.outcomes)
    losses = [run.outcome.lost for run in cell.runs if run.is_decided and run.outcome.lost is not None]
    stored = cell.stored and {"servers": result.stored_servers, **msgspec.to_builtins(cell.stored)}
    common = {
        "values": dict(cell.values),
        "label": cell.label,
        "guaranteed_copies": cell.guarantee.text if cell.guarantee else None,
        "allows_loss": cell.allows_loss,
        **{key: verdicts[verdict] for key, verdict in _VERDICT_OF_KEY.items()},
        "runs_with_loss": sum(map(bool, losses)) if losses else None,
        "figures": {figure.key: cell.range_of(figure) for figure in result.figures},
        "linearizable": {subject: cell.linearizable(subject) for subject in result.linearizable_subjects},
        "verdict": cell.verdict,
        "standing": cell.standing,
        "stored": stored,
        "runs": [_run_json(run) for run in cell.runs],
    }
    if cell.cut is None:
        return common
    of_cut = _cut_json(cell, cell.cut)
    return of_cut | {key: value for key, value in common.items() if key not in of_cut}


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


def _cut_json(cell: CellResult, cut: CutEffects) -> dict[str, Any]:
    """Return the keys of a cell in a partition matrix, where each figure is the worst of its runs."""
    course, measured = course_of(cut.shown), cut_of(cut.shown)
    return {
        "cut": cell.row,
        "column": cell.heading or cell.column,
        "verdict": cell.verdict,
        "what_happened": what_happened(cell),
        "lost": cell.lost,
        "lost_by_failover": cell.is_lost_by_failover,
        "single_copies": cut.single_copies,
        "sends_down_s": cut.sends and cut.sends.seconds,
        "sends_down_from_s": cut.sends and cut.sends.from_s,
        "further_outages": [{"seconds": one.seconds, "from_s": one.from_s} for one in cut.further],
        "deliveries_down_s": cut.deliveries and cut.deliveries.seconds,
        "deliveries_down_from_s": cut.deliveries and cut.deliveries.from_s,
        "takeover_s": course and course.takeover_s,
        "stops_service": cut.sends and cut.stops_service,
        "majority_unused": course and cut.left_majority_unused,
        "linearizable": linearizable_word(cell),
        "lasted_s": measured and round(measured.lasted_s, 1),
        "folder": cell.worst.outcome.folder,
        "failover_folder": cell.failover.outcome.folder if cell.failover else None,
        "known_defects": list(cell.worst.outcome.known_losses),
        "remedy": cell.advice.to_table(),
        "course": course and course.to_json(),
        "runs": [run.outcome.folder for run in cell.runs if run is not cell.failover],
    }


def linearizable_word(cell: CellResult) -> str:
    """Return yes, no, "only sends" if just the reads are not linearizable, or "sends" if these were not decided."""
    sends, reads = cell.linearizable(SENDS), cell.linearizable(READS)
    if sends.keys() == {YES} and reads.keys() != {YES}:
        return "only sends" if reads[NO] else "sends"
    return min(sends, key=lambda word: (word != NO, word == YES), default=NOTHING)


def render_csv(result: BatchResult) -> str:
    """Return a header, and a line for each cell with the plain values of its JSON."""
    rows = [list(_csv_fields(_cell_json(result, cell))) for cell in result.cells]
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(spreadsheet_cell(name) for name, _ in rows[0])
    writer.writerows([spreadsheet_cell(value) for _, value in row] for row in rows)
    return text.getvalue().removesuffix("\n")


def _csv_fields(cell: dict[str, Any]) -> Iterator[tuple[str, object]]:
    for key, value in cell.items():
        if key == "values":
            yield from value.items()
        elif key == "figures":
            for name, bounds in value.items():
                least, most = bounds or (None, None)
                yield from ((f"min_{name}", least), (f"max_{name}", float("inf") if bounds and most is None else most))
        elif key == "linearizable" and isinstance(value, dict):
            yield from ((f"{key}_{of}_{word}", counts[word]) for of, counts in value.items() for word in (YES, NO))
        elif key not in ("stored", "known_defects", "remedy", "course", "runs"):
            yield key, value
