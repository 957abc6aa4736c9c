"""For how long did name servers give different answers about one group? Measured for C18.

An answer is true of some instant between its question and its arrival, and name servers are asked again and again. So
between two equal answers a name server certainly gave that answer, and around a change it may have given either.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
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
    """Merge consecutive equal answers of one name server about a group, and return each with the time for which it
    held. `routes` are the answers about one topic, in the order of the requests."""
    result: list[SteadyAnswer] = []
    for route in routes:
        text = listing_text(route.groups.get(group))
        possible_since = 0
        if result:
            previous = result[-1]
            if previous.text == text:  # unchanged, so it held at least until this request
                result[-1] = replace(previous, last=max(previous.last, route.asked_at))
                continue
            result[-1] = replace(previous, until=route.time)  # changed, at the latest when this answer arrived
            possible_since = previous.last
        result.append(SteadyAnswer(text, possible_since, first=route.time, last=route.time, until=int(NEVER)))
    return result


def disagreements(routes: Sequence[Route], group: str) -> list[dict[str, Any]]:
    """Return a table row for each span in which two name servers certainly gave one host different answers about a
    group, the longest first."""
    rows: list[dict[str, Any]] = []
    for (source, topic), by_server in sorted(_by_question_and_server(routes).items()):
        answers = {server: steady_answers(of_server, group) for server, of_server in by_server.items()}
        for one, other in combinations(sorted(answers), 2):
            for difference in _differences(answers[one], answers[other]):
                subject = {"group": group, "topic": topic, "from": source, "name servers": [one, other]}
                rows.append(subject | difference)
    return sorted(rows, key=lambda row: (-row["lasted"][0], row["since"]))


def _by_question_and_server(routes: Sequence[Route]) -> dict[tuple[str, str], dict[str, list[Route]]]:
    """Group answers by (asking host, topic) and then by name server, in the order of the requests."""
    grouped: dict[tuple[str, str], dict[str, list[Route]]] = {}
    for route in sorted(routes, key=lambda answer: (answer.asked_at, answer.time, answer.index)):
        by_server = grouped.setdefault((route.source, route.topic), {})
        by_server.setdefault(route.name_server, []).append(route)
    return grouped


def _differences(left: Sequence[SteadyAnswer], right: Sequence[SteadyAnswer]) -> Iterator[dict[str, Any]]:
    """Yield as JSON each span in which the answers of two name servers differed. `lasted` has the least and the most
    seconds."""
    for one, other in _overlapping(left, right):
        if one.text != other.text:
            begin = max(one.first, other.first)
            end = min(one.last, other.last)
            lasted = [round((end - begin) / 1e9, 3), _longest_overlap(one, other)]
            yield {"told": [one.text, other.text], "since": round(begin / 1e9, 3), "lasted": lasted}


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
    """Return the most seconds for which both answers may have been given at once; None if neither was seen to end."""
    until = min(left.until, right.until)
    return None if until == NEVER else round((until - max(left.since, right.since)) / 1e9, 3)
