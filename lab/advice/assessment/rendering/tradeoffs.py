"""Builds the table of `lab assess` that sets message loss against downtime and latency, before and after tuning."""

from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import listed, many
from lab.advice.assessment.conclusions.downtime import summarize_downtime
from lab.advice.assessment.conclusions.table import Result, Table, row_result
from lab.advice.assessment.event_result import PRODUCERS, Row
from lab.advice.assessment.rendering.phrases import NAMED
from lab.advice.assessment.result import Candidate
from lab.advice.assessment.trials.latency_cost import LIMITS, LatencyCost
from lab.stages.results.formatting import NOTHING, cell
from lab.stages.results.spread import SEND_FIGURES, Spread

TITLE: Final = "Safety and its cost"
HEAD: Final = ("candidate", "result", "producers stalled", *(f"send: {label}" for label in SEND_FIGURES.values()))
METHOD: Final = (
    "A send takes so long until it is acknowledged, while there is no fault; the lowest and the highest run are in "
    "brackets; where they overlap, the difference is within the noise. The times include each system's client library, "
    f"and throughput was not measured. Without --thorough, parallel runs lengthen them. {LIMITS}"
)
LATENCY_HEAD: Final = ("time to acknowledge a send", "your settings", "with the advice", "difference")
UNMEASURED: Final = "Latency and throughput were not measured. Waiting for a disk or for replicas may slow sends down."
_RESULTS: Final = {
    Result.LOSS: "a loss",
    Result.NO_START: "no start",
    Result.NO_FAILOVER: "no failover",
    Result.NO_RECOVERY: "no recovery",
    Result.FAILED_CHECK: "a failed check",
    Result.NOT_TRIED: "no result",
    Result.UNDECIDED: "no result",
    Result.ENDLESS_DOWNTIME: "no loss but no recovery",
    Result.AT_RISK: "no loss but a risk",
    Result.UNPROMISED: "no loss but no promise",
    Result.PROMISED: "no loss",
}


def tradeoff_lines(candidates: Sequence[Candidate]) -> list[tuple[str, ...]]:
    """Return the lines of the table "Safety and its cost": one for each cluster, and one for each with its advice.
    Return none if no latency was measured and nothing was advised."""
    if not any(candidate.latency or candidate.advised_rows for candidate in candidates):
        return []
    table = []
    for candidate in candidates:
        table.append(_tradeoff_line(candidate.name, candidate.rows, candidate.latency))
        if candidate.advised_rows:
            cost = candidate.latency_cost
            latency = [] if cost is None else [figure.second for figure in cost.differences]
            table.append(_tradeoff_line(f"{candidate.name} with the advice", candidate.advised_rows, latency))
    return [line[: len(column_names(candidates))] for line in table]


def column_names(candidates: Sequence[Candidate]) -> tuple[str, ...]:
    """Return the names of the columns in the table "Safety and its cost"; those of the latency only if it was
    measured."""
    return HEAD if _has_latency(candidates) else HEAD[: -len(SEND_FIGURES)]


def latency_method_text(candidates: Sequence[Candidate]) -> str:
    """Return sentences that say how the latency of these clusters was measured, or that it was not."""
    return METHOD if _has_latency(candidates) else UNMEASURED


def latency_lines(cost: LatencyCost) -> list[tuple[str, ...]]:
    """Return a line of a table for each figure of the send latency, in the order of `LATENCY_HEAD`."""
    return [(figure.label, str(figure.first), str(figure.second), figure.finding_text) for figure in cost.differences]


def _has_latency(candidates: Sequence[Candidate]) -> bool:
    """Return whether the send latency of any of these clusters was measured, with or without advice."""
    return any(candidate.latency or candidate.latency_cost for candidate in candidates)


def _tradeoff_line(name: str, rows: Sequence[Row], latency: Sequence[Spread]) -> tuple[str, ...]:
    """Return the cells for one cluster in the table "Safety and its cost": its name, its events grouped by result, the
    stalls of its producers, and its latency figures."""
    rows_by_result: dict[str, list[Row]] = {}
    for row in rows:
        if row.policy.is_applicable and not row.policy.is_skipped:
            rows_by_result.setdefault(_RESULTS[row_result(row, with_limit=False)], []).append(row)
    clauses = [f"{result} in {_names_or_count(rows_by_result[result])}" for result in sorted(rows_by_result)]
    if operated := Table(rows).needing_operator:
        clauses.append(f"needs an operator in {many(len(operated), 'event')}")
    figures = latency or [Spread(())] * len(SEND_FIGURES)
    return name, "; ".join(clauses), _producer_stalls_cell(rows), *map(str, figures)


def _producer_stalls_cell(rows: Sequence[Row]) -> str:
    """Return the stalls of the producers in these events, for a table. Only the longest that ended by itself gets a
    figure, since the others depend on how long the fault or the run lasted."""
    downtime = summarize_downtime(rows, PRODUCERS)
    unbounded = {"until the run ended": downtime.endless, "until the fault ends": downtime.until_healed}
    clauses = [f"{how_long} in {_names_or_count(where)}" for how_long, where in unbounded.items() if where]
    if downtime.longest:
        operator = ", without your operator's time" if any(row.measured.needs_promotion for row in rows) else ""
        clauses.append(f"{'otherwise ' if clauses else ''}up to {cell(downtime.longest[0], ' s')}{operator}")
    return "; ".join(clauses) or NOTHING


def _names_or_count(rows: Sequence[Row]) -> str:
    """Return the names of a few events, or the number of many."""
    return listed(row.event for row in rows) if len(rows) <= NAMED else many(len(rows), "event")
