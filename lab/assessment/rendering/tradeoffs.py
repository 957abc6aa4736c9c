"""The table that sets the losses of candidates against their stalls and latency, with and without the advice."""

from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import listed, many
from lab.assessment.conclusions.downtime import downtime_of
from lab.assessment.conclusions.table import Result, Table, result_of
from lab.assessment.rendering.phrases import NAMED
from lab.assessment.result import PRODUCERS, Candidate, Row
from lab.assessment.trials.latency_cost import LIMITS
from lab.finished_runs.formatting import NOTHING, cell
from lab.finished_runs.spread import SEND_FIGURES, Spread

TITLE: Final = "Safety and its cost"
HEAD: Final = ("candidate", "result", "producers stalled", *(f"send: {label}" for label in SEND_FIGURES.values()))
METHOD: Final = (
    "A send takes so long until it is acknowledged, while there is no fault; the lowest and the highest run are in "
    "brackets; where they overlap, the difference is within the noise. The times include each system's client library, "
    f"and throughput was not measured. Without --thorough, parallel runs lengthen them. {LIMITS}"
)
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


def tradeoffs(candidates: Sequence[Candidate]) -> list[tuple[str, ...]]:
    """Return the rows of the table; none if no latency was measured and nothing was advised."""
    if not any(candidate.latency or candidate.advised_rows for candidate in candidates):
        return []
    table = []
    for candidate in candidates:
        table.append(_line(candidate.name, candidate.rows, candidate.latency))
        if candidate.advised_rows:
            cost = candidate.latency_cost
            latency = [] if cost is None else [each.second for each in cost.differences]
            table.append(_line(f"{candidate.name} with the advice", candidate.advised_rows, latency))
    return [line[: len(head(candidates))] for line in table]


def head(candidates: Sequence[Candidate]) -> tuple[str, ...]:
    """Return the names of the columns; those of the latency only if it was measured."""
    return HEAD if _has_latency(candidates) else HEAD[: -len(SEND_FIGURES)]


def method(candidates: Sequence[Candidate]) -> str:
    """Return how the latency was measured, or that it was not."""
    return METHOD if _has_latency(candidates) else UNMEASURED


def _has_latency(candidates: Sequence[Candidate]) -> bool:
    return any(candidate.latency or candidate.latency_cost for candidate in candidates)


def _line(name: str, rows: Sequence[Row], latency: Sequence[Spread]) -> tuple[str, ...]:
    results: dict[str, list[Row]] = {}
    for row in rows:
        if row.is_applicable and not row.is_skipped:
            results.setdefault(_RESULTS[result_of(row, with_limit=False)], []).append(row)
    clauses = [f"{result} in {_events(results[result])}" for result in sorted(results)]
    if operated := Table(rows).needing_operator:
        clauses.append(f"needs an operator in {many(len(operated), 'event')}")
    return name, "; ".join(clauses), _standstills(rows), *map(str, latency or [Spread(())] * len(SEND_FIGURES))


def _standstills(rows: Sequence[Row]) -> str:
    """Return the longest stall that ended by itself. The others depend on how long the fault or the run lasted."""
    downtime = downtime_of(rows, PRODUCERS)
    unbounded = {"until the run ended": downtime.endless, "until the fault ends": downtime.until_healed}
    clauses = [f"{how_long} in {_events(where)}" for how_long, where in unbounded.items() if where]
    if downtime.longest:
        operator = ", without your operator's time" if any(row.needs_promotion for row in rows) else ""
        clauses.append(f"{'otherwise ' if clauses else ''}up to {cell(downtime.longest[0], ' s')}{operator}")
    return "; ".join(clauses) or NOTHING


def _events(rows: Sequence[Row]) -> str:
    return listed(row.event for row in rows) if len(rows) <= NAMED else many(len(rows), "event")
