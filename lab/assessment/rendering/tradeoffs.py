"""The table that sets the losses of candidates against their standstills and latency, with and without the advice."""

from collections.abc import Sequence
from typing import Final

from checkers.explanation.formatting import listed, many
from lab.assessment.rendering.phrases import NAMED
from lab.assessment.result import INVALID, VALID, Candidate, Row
from lab.assessment.trials.latency_cost import LIMITS
from lab.assessment.trials.rows import PRODUCERS
from lab.stored.formatting import NOTHING, cell
from lab.stored.spread import SEND_FIGURES, Spread

TITLE: Final = "Safety and its cost"
HEAD: Final = ("candidate", "result", "producers stood still", *(f"send: {label}" for label in SEND_FIGURES.values()))
METHOD: Final = (
    "A send takes so long until it is acknowledged, in runs without faults; the lowest and the highest run are in "
    "brackets; where they overlap, the difference is within the noise. The times include each system's client library, "
    f"and throughput was not measured. {LIMITS}"
)
UNMEASURED: Final = "Latency and throughput were not measured. Waiting for a disk or for replicas may slow sends down."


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
    return HEAD if method(candidates) == METHOD else HEAD[: -len(SEND_FIGURES)]


def method(candidates: Sequence[Candidate]) -> str:
    """Return how the latency was measured, or that it was not."""
    return METHOD if any(candidate.latency or candidate.latency_cost for candidate in candidates) else UNMEASURED


def _line(name: str, rows: Sequence[Row], latency: Sequence[Spread]) -> tuple[str, ...]:
    results: dict[str, list[Row]] = {}
    for row in rows:
        if row.is_applicable:
            results.setdefault(_result(row), []).append(row)
    clauses = [f"{result} in {_events(results[result])}" for result in sorted(results)]
    if operated := [row for row in rows if row.operator and not (row.needs_promotion and row.stalls)]:
        clauses.append(f"needs an operator in {many(len(operated), 'event')}")
    return name, "; ".join(clauses), _standstills(rows), *map(str, latency or [Spread(())] * len(SEND_FIGURES))


def _standstills(rows: Sequence[Row]) -> str:
    """Return the longest standstill that ended by itself. The others depend on how long the fault or the run lasted."""
    ends = [(row.producers_down_s[1], row) for row in rows if row.producers_down_s is not None]
    endless = [row for end, row in ends if end is None]
    waiting = [row for end, row in ends if end is not None and PRODUCERS in row.waited_for_healing]
    unbounded = {"until the run ended": endless, "until the fault ends": waiting}
    clauses = [f"{how_long} in {_events(where)}" for how_long, where in unbounded.items() if where]
    if bounded := [end for end, row in ends if end is not None and row not in waiting]:
        operator = ", without your operator's time" if any(row.needs_promotion for row in rows) else ""
        clauses.append(f"{'otherwise ' if clauses else ''}up to {cell(float(max(bounded)), ' s')}{operator}")
    return "; ".join(clauses) or NOTHING


def _events(rows: Sequence[Row]) -> str:
    return listed(row.event for row in rows) if len(rows) <= NAMED else many(len(rows), "event")


def _result(row: Row) -> str:
    if row.lost:
        return "a loss"
    if row.verdict == VALID:
        return "no loss" if row.is_promised else "no loss but no promise"
    if row.never_recovered:
        return "no recovery"
    return "a failed check" if row.verdict == INVALID else "no result"
