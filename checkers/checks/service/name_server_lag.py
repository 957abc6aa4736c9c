"""Measures how long RocketMQ's name servers went on listing a former leader.

The check routes-lead-to-leaders reports the lag behind a change of leader and behind each other.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any

from checkers.checks.service.name_server_disagreement import disagreements
from checkers.checks.service.route_expectations import GroupTerms
from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import Term
from checkers.facts.observations import SIDE_CHANNEL, Route
from checkers.results.verdict import KEPT_PER_TYPE, Findings


def record_measurements(facts: Facts, answers: Sequence[Route], staleness: Staleness, findings: Findings) -> None:
    """Record for how long the name servers' answers were stale, and for how long they differed."""
    findings.details["staleness"] = staleness.rows
    _measure_disagreements(facts, answers, findings)
    _measure_client_view(staleness.rows, findings)
    if staleness.worst_s is not None:
        findings.metrics["worst staleness s"] = staleness.worst_s


class Staleness:
    """For how long name servers still named the previous leader after a new one served."""

    def __init__(self) -> None:
        self.rows: list[dict[str, Any]] = []  # the table of the report
        self.worst_s: tuple[float, float] | None = None  # at least and at most

    def measure(self, terms: GroupTerms, answers: Sequence[Route]) -> None:
        """Measure how long name servers took to list each new leader of a group. Add a row for each change of leader,
        name server and asking host (`source`). There is no row if the name server never caught up."""
        answer_series = sorted(_by_server_and_source(answers).items())
        for term, serving_since in terms.leader_changes():
            for (name_server, source), series in answer_series:
                least_and_most_s = _seconds_until_listed(terms, term, serving_since, series)
                if least_and_most_s is not None:
                    subject = {"group": terms.group, "term": term.number, "name server": name_server, "from": source}
                    self._add_row(subject, *least_and_most_s)

    def _add_row(self, subject: Mapping[str, Any], least_s: float, most_s: float) -> None:
        """Add a measured time to the table, and remember it if it is the worst so far."""
        rounded = (round(least_s, 3), round(most_s, 3))
        self.rows.append({**subject, "stale": list(rounded)})
        if self.worst_s is None or (least_s, most_s) > self.worst_s:
            self.worst_s = rounded


def _by_server_and_source(answers: Sequence[Route]) -> dict[tuple[str, str], list[Route]]:
    """Group answers by their name server and the host that asked."""
    grouped: dict[tuple[str, str], list[Route]] = {}
    for answer in answers:
        grouped.setdefault((answer.name_server, answer.source), []).append(answer)
    return grouped


def _seconds_until_listed(
    terms: GroupTerms, term: Term, since: int, answers: Sequence[Route]
) -> tuple[float, float] | None:
    """Return the (least, most) seconds from `since` until a name server listed the leader of `term` or a newer one.

    The name server switched after its last stale answer was requested (`asked_at`), and before its first fresh answer
    arrived (`time`). Returns None if no answer is fresh. `terms` has all leader terms of the group.
    """
    fresh = next((one for one in _requested_after(answers, since) if terms.names_term_or_newer(one, term)), None)
    if fresh is None:
        return None
    stale_until = _last_request_between(answers, since, fresh.asked_at)
    least_s = (stale_until - since) / 1e9
    return least_s, max(least_s, (fresh.time - since) / 1e9)


def _requested_after(sorted_answers: Sequence[Route], time: int) -> Iterator[Route]:
    """Yield the answers that were requested after a time, without copying the list."""
    first = bisect_right(sorted_answers, time, key=attrgetter("asked_at"))
    for index in range(first, len(sorted_answers)):
        yield sorted_answers[index]


def _last_request_between(sorted_answers: Sequence[Route], since: int, until: int) -> int:
    """Return the time of the last request after `since` and before `until`; `since` if there is none."""
    count_before = bisect_left(sorted_answers, until, key=attrgetter("asked_at"))
    return max(since, sorted_answers[count_before - 1].asked_at) if count_before else since


def _measure_disagreements(facts: Facts, routes: Sequence[Route], findings: Findings) -> None:
    """Record for how long name servers gave different answers during the load. This adds figures, and no findings."""
    under_load = [route for route in routes if route.asked_at >= facts.span.load_begin]
    rows: list[dict[str, Any]] = []
    for group in sorted(facts.history.meta.groups):
        rows += disagreements(answers_about(facts, group, under_load), group)
    findings.details["disagreements"] = rows[:KEPT_PER_TYPE]
    findings.counts["disagreements measured"] = len(rows)
    if rows:
        findings.metrics["longest disagreement s"] = max(_duration_bounds_s(row) for row in rows)


def answers_about(facts: Facts, group: str, answers: Sequence[Route]) -> list[Route]:
    """Return the name servers' answers about the topics that have queues in a group."""
    groups_by_topic = facts.history.meta.topics
    return [answer for answer in answers if group in groups_by_topic.get(answer.topic, {})]


def _duration_bounds_s(disagreement: Mapping[str, Any]) -> tuple[float, float]:
    """Return the least and the most seconds that a disagreement lasted; infinite if it was not seen to end."""
    least_s, most_s = disagreement["lasted"]
    return least_s, float("inf") if most_s is None else most_s


def _measure_client_view(staleness: Sequence[Mapping[str, Any]], findings: Findings) -> None:
    """Record how much later than the lab the clients saw a new leader in the name servers' answers, at the worst change
    of leader. The lab's own requests are those from `SIDE_CHANNEL`."""
    lab_lags: dict[tuple[str, int], float] = {}  # {(group, term): longest seconds until its leader was listed}
    client_lags: dict[tuple[str, int], float] = {}
    for row in staleness:
        change = (row["group"], row["term"])
        _, most_s = row["stale"]  # lower and upper bound
        lags_of_asker = lab_lags if row["from"] == SIDE_CHANNEL else client_lags
        lags_of_asker[change] = max(lags_of_asker.get(change, 0.0), most_s)
    client_delays_s = [client_lags[change] - lab_lags[change] for change in client_lags if change in lab_lags]
    if client_delays_s:
        findings.metrics["clients' view later by s"] = round(max(client_delays_s), 3)
