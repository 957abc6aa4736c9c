"""Measures how long RocketMQ's name servers gave different routes for one broker group, for routes-lead-to-leaders.

An answer is true of some instant between its question and its arrival, and name servers are asked again and again. So
between two equal answers a name server certainly gave that answer, and around a change it may have given either.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, groupby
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
    """Describe what a name server lists for one broker group, such as "n1 with 4 queues"."""
    if listing is None:
        return "no route"
    return f"{listing.leader or 'no leader'} with {listing.queues} queues"


def steady_answers(routes: Sequence[Route], group: str) -> list[SteadyAnswer]:
    """Return the successive different answers of one name server about a broker group. `routes` are in request order.

    If answer A was last seen at 3, B from 5 to 7, and C first at 9, then B has `first`=5 and `last`=7, and may have
    been valid from `since`=3 to `until`=9.
    """
    answers = list(_merge_equal_answers(routes, group))  # merges consecutive equal answers
    earliest_begins = [0, *(answer.last for answer in answers)][:-1]  # 0 for the first answer
    latest_ends = [*(answer.first for answer in answers), int(NEVER)][1:]  # NEVER for the last answer
    return [
        replace(answer, since=since, until=until)
        for answer, since, until in zip(answers, earliest_begins, latest_ends, strict=True)
    ]


def _merge_equal_answers(routes: Sequence[Route], group: str) -> Iterator[SteadyAnswer]:
    """Yield one `SteadyAnswer` for each run of equal answers that a name server gave about a broker group.

    The answer was certainly valid from when it first arrived until it was last requested. The outer bounds `since` and
    `until` start with the same two times, and the caller widens them.
    """
    for text, equal_answers in groupby(routes, key=lambda route: listing_text(route.groups.get(group))):
        first, *repeats = equal_answers
        first_arrival = first.time
        last_request = max([first_arrival, *(repeat.asked_at for repeat in repeats)])
        yield SteadyAnswer(text, since=first_arrival, first=first_arrival, last=last_request, until=last_request)


def disagreements(routes: Sequence[Route], group: str) -> list[dict[str, Any]]:
    """Return a table row for each span in which two name servers certainly gave one host different answers about a
    group, the longest first."""
    rows: list[dict[str, Any]] = []
    for (source, topic), answers_by_server in sorted(_by_question_and_server(routes).items()):
        subject = {"group": group, "topic": topic, "from": source}
        rows += [subject | difference for difference in _pairwise_differences(answers_by_server, group)]
    return sorted(rows, key=_longest_then_earliest)


def _longest_then_earliest(row: dict[str, Any]) -> tuple[float, float]:
    """Return the key that sorts disagreements by their proven duration, descending, and then by their beginning."""
    least_s, _most_s = row["lasted"]
    return -least_s, row["since"]


def _pairwise_differences(answers_by_server: dict[str, list[Route]], group: str) -> Iterator[dict[str, Any]]:
    """Yield as JSON each span in which two of the name servers gave different answers about a group."""
    timelines = {server: steady_answers(answers, group) for server, answers in answers_by_server.items()}
    for one, other in combinations(sorted(timelines), 2):
        for difference in _disagreement_rows(timelines[one], timelines[other]):
            yield {"name servers": [one, other], **difference}


def _by_question_and_server(routes: Sequence[Route]) -> dict[tuple[str, str], dict[str, list[Route]]]:
    """Group answers by (asking host, topic) and then by name server, in the order of the requests."""
    grouped: dict[tuple[str, str], dict[str, list[Route]]] = {}
    for route in sorted(routes, key=lambda answer: (answer.asked_at, answer.time, answer.index)):
        by_server = grouped.setdefault((route.source, route.topic), {})
        by_server.setdefault(route.name_server, []).append(route)
    return grouped


def _disagreement_rows(left: Sequence[SteadyAnswer], right: Sequence[SteadyAnswer]) -> Iterator[dict[str, Any]]:
    """Yield as JSON each span in which the answers of two name servers differed. An answer was observed from its
    `first` to its `last` time. "lasted" has the least and the most seconds."""
    for one, other in _simultaneous_answers(left, right):
        if one.text != other.text:
            proven_begin = max(one.first, other.first)
            proven_end = min(one.last, other.last)
            least_and_most_s = [round((proven_end - proven_begin) / 1e9, 3), _max_possible_overlap_s(one, other)]
            yield {"told": [one.text, other.text], "since": round(proven_begin / 1e9, 3), "lasted": least_and_most_s}


def _simultaneous_answers(
    left: Sequence[SteadyAnswer], right: Sequence[SteadyAnswer]
) -> Iterator[tuple[SteadyAnswer, SteadyAnswer]]:
    """Yield the pairs of two name servers' answers that were valid at the same time. An answer was valid from its
    `first` to its `last` time, and both lists are sorted by time."""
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


def _max_possible_overlap_s(left: SteadyAnswer, right: SteadyAnswer) -> float | None:
    """Return an upper bound in seconds on the overlap of two name servers' answers; None if neither was seen to end.
    `since` is the earliest time at which an answer may have become valid, and `until` the latest at which it still
    was."""
    until = min(left.until, right.until)
    return None if until == NEVER else round((until - max(left.since, right.since)) / 1e9, 3)
