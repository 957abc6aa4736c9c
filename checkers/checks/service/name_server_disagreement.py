"""For how long did name servers give different answers about one group? Measured for C18.

An answer is true of some instant between its question and its arrival, and name servers are asked again and again. So
between two equal answers a name server certainly gave that answer, and around a change it may have given either.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import combinations
from typing import Any

from checkers.facts.observations import Listing, Route
from checkers.history.columns import NEVER


@dataclass(frozen=True, slots=True)
class SteadyAnswer:
    """One answer that a name server gave without a break: certainly during `[first, last]`, possibly during `[since,
    until]`."""

    text: str
    since: int
    first: int
    last: int
    until: int


def listing_text(listing: Listing | None) -> str:
    """Render an answer about one group."""
    if listing is None:
        return "no route"
    return f"{listing.leader or 'no leader'} with {listing.queues} queues"


def steady_answers(routes: Sequence[Route], group: str) -> list[SteadyAnswer]:
    """Return the successive answers of one name server about a group. `routes` are its answers about one topic, in
    the order of the questions."""
    result: list[SteadyAnswer] = []
    for route in routes:
        text = listing_text(route.groups.get(group))
        before = result[-1] if result else None
        if before is not None and before.text == text:
            result[-1] = replace(before, last=max(before.last, route.asked))
            continue
        if before is not None:
            result[-1] = replace(before, until=route.time)
        since = 0 if before is None else before.last
        result.append(SteadyAnswer(text, since, first=route.time, last=route.time, until=int(NEVER)))
    return result


def disagreements(routes: Sequence[Route], group: str) -> list[dict[str, Any]]:
    """Return the spans in which two name servers gave different answers about a group, in seconds, longest first.

    `lasted` is an interval: from the time in which both certainly gave different answers to that in which they may have
    (null if the end was not seen). Spans that no answers prove are left out. Only answers to the same host are
    compared.
    """
    series: dict[tuple[str, str], dict[str, list[Route]]] = {}
    for route in sorted(routes, key=lambda answer: (answer.asked, answer.time, answer.index)):
        series.setdefault((route.source, route.topic), {}).setdefault(route.ns, []).append(route)
    rows: list[dict[str, Any]] = []
    for (source, topic), by_server in sorted(series.items()):
        spans: Mapping[str, list[SteadyAnswer]] = {ns: steady_answers(mine, group) for ns, mine in by_server.items()}
        for first_server, second_server in combinations(sorted(spans), 2):
            rows += [
                {
                    "group": group,
                    "topic": topic,
                    "from": source,
                    "name servers": [first_server, second_server],
                    "told": [a.text, b.text],
                    "since": round(max(a.first, b.first) / 1e9, 3),
                    "lasted": [round((min(a.last, b.last) - max(a.first, b.first)) / 1e9, 3), _longest_overlap(a, b)],
                }
                for a, b in _overlapping(spans[first_server], spans[second_server])
                if a.text != b.text
            ]
    return sorted(rows, key=lambda row: (-row["lasted"][0], row["since"]))


def _overlapping(
    left: Sequence[SteadyAnswer], right: Sequence[SteadyAnswer]
) -> Iterator[tuple[SteadyAnswer, SteadyAnswer]]:
    """Yield the pairs of answers that were certainly given at the same time. Both lists are in order, so each answer
    is visited once."""
    i = j = 0
    while i < len(left) and j < len(right):
        a = left[i]
        b = right[j]
        if min(a.last, b.last) > max(a.first, b.first):
            yield a, b
        if a.last <= b.last:
            i += 1
        else:
            j += 1


def _longest_overlap(left: SteadyAnswer, right: SteadyAnswer) -> float | None:
    until = min(left.until, right.until)
    return None if until == NEVER else round((until - max(left.since, right.since)) / 1e9, 3)
