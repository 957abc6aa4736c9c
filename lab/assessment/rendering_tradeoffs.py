"""The table that sets the losses of several candidates against their latency, with and without the advice."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from lab.assessment.latency_cost import LIMITS
from lab.assessment.rendering_phrases import counted
from lab.assessment.result import INVALID, VALID, Candidate, Row
from lab.stored.spread import SEND_FIGURES, Spread

TITLE: Final = "Safety and its cost"
HEAD: Final = ("candidate", "result", *(f"send: {label}" for label in SEND_FIGURES.values()))
METHOD: Final = (
    "A send takes so long until it is acknowledged, in runs without faults; the lowest and the highest run are in "
    "brackets; where they overlap, the difference is within the noise. The times include each system's client library, "
    f"and throughput was not measured. {LIMITS}"
)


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
    return HEAD if method(candidates) else HEAD[: -len(SEND_FIGURES)]


def method(candidates: Sequence[Candidate]) -> str:
    """Return how the latency was measured; empty if it was not."""
    return METHOD if any(candidate.latency or candidate.latency_cost for candidate in candidates) else ""


def _line(name: str, rows: Sequence[Row], latency: Sequence[Spread]) -> tuple[str, ...]:
    results = Counter(_result(row) for row in rows if row.is_applicable)
    clauses = [f"{result} in {counted(number, 'event')}" for result, number in sorted(results.items())]
    operated = sum(bool(row.operator) for row in rows)
    operator = f"; needs an operator in {operated}" if operated else ""
    return name, ", ".join(clauses) + operator, *map(str, latency or [Spread(())] * len(SEND_FIGURES))


def _result(row: Row) -> str:
    if row.lost:
        return "a loss"
    if row.verdict == VALID:
        return "no loss" if row.is_promised else "no loss but no promise"
    return "another failure" if row.verdict == INVALID else "no result"
