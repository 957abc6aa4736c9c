"""Measures how long RocketMQ's name servers went on listing a former leader, or a broker that was down.

The check routes-lead-to-leaders reports the lag behind a change of leader and behind each other, and recovery-time how
long a broker that was away stayed listed.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from operator import attrgetter
from typing import Any

from checkers.checks.service.name_server_disagreement import disagreements
from checkers.checks.service.route_expectations import GroupTerms
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.term_leaders import Term
from checkers.facts.observations import SIDE_CHANNEL, Route
from checkers.facts.service.serving_conditions import is_process_fault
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


# --- For how long did name servers still list a broker that was away? Measured for recovery-time.
#
# That time is part of every client's RTO, and it depends on how the broker went away: a process that dies closes its
# connections, which a name server notices at once; a host that falls silent closes none, and is listed until its
# registration expires. Takes O(windows x answers) time.


@dataclass(frozen=True, slots=True)
class Deregistration:
    """For how long one name server listed one broker that a fault took away, in seconds: what is proven, and what is
    possible.

    `upper` is None if the broker was listed until the fault was healed.
    """

    fault: str
    node: str
    ns: str
    lower: float
    upper: float | None

    def to_json(self) -> dict[str, Any]:
        """Return a JSON row. "listed" has the [least, most] seconds for which the name server still listed the lost
        broker; the most is None if it was never seen to drop the broker during the fault."""
        upper = None if self.upper is None else round(self.upper, 3)
        return {"fault": self.fault, "node": self.node, "name server": self.ns, "listed": [round(self.lower, 3), upper]}


def deregistrations(facts: Facts) -> list[Deregistration]:
    """Return for how long each running name server went on listing each broker that a fault had stopped or cut off."""
    answers: dict[str, list[Route]] = {}
    for route in sorted(facts.observed.routes, key=lambda answer: answer.asked_at):
        if route.answered and route.source == SIDE_CHANNEL:  # asked by the lab, and not by a client
            answers.setdefault(route.name_server, []).append(route)
    brokers = [node for group in facts.history.meta.groups.values() for node in group.nodes]
    result = []
    for fault, broker, name_server in product(facts.faults, brokers, sorted(answers)):
        is_separated = _separates_from_name_server(facts, fault, broker, name_server)
        if is_separated and not _may_be_down(facts, fault, name_server):
            row = _measure_listing_time(fault, broker, name_server, answers[name_server])
            if row is not None:
                result.append(row)
    return result


def longest_listing(rows: Iterable[Deregistration], fault: str) -> tuple[float, float] | None:
    """Return the least and the most seconds for which the slowest name server still listed a broker that this fault had
    taken away; None if the fault took none away."""
    all_bounds_s = [(row.lower, float("inf") if row.upper is None else row.upper) for row in rows if row.fault == fault]
    return max(all_bounds_s, key=lambda span: (span[1], span[0]), default=None)  # by the upper bound first


def _separates_from_name_server(facts: Facts, fault: RecordedFault, node: str, name_server: str) -> bool:
    """Tell whether a fault provably stopped a broker (`node`) or cut it off from a name server. A restart does not
    count. `fault.cut` has the blocked links as (from host, to host)."""
    if not fault.is_injection_proven:
        return False
    if is_process_fault(fault):
        return node in fault.targets and not fault.has(Effect.RESTARTS_PROCESS)
    host = facts.history.meta.host_of
    return bool(fault.cut) and (host(node), host(name_server)) in (fault.cut or ())


def _may_be_down(facts: Facts, fault: RecordedFault, name_server: str) -> bool:
    """Tell whether any fault hit the name server's own process during `fault`. Its answers then prove nothing."""
    return any(
        is_process_fault(other)
        and name_server in other.targets
        and other.inject_begin <= fault.heal_end
        and other.heal_end >= fault.inject_begin
        for other in facts.faults
    )


def _measure_listing_time(
    fault: RecordedFault, node: str, name_server: str, answers: Sequence[Route]
) -> Deregistration | None:
    """Measure for how long after a fault a name server's answers still listed a broker. None if the broker was not
    listed before, or if nobody asked during the fault."""
    before = _last_answer_before(fault, answers)
    during = _answers_during(fault, answers)
    if before is None or not _has_broker(before, node) or not during:
        return None
    return Deregistration(fault.id, node, name_server, *_listed_seconds(fault, node, during))


def _listed_seconds(fault: RecordedFault, node: str, answers: Sequence[Route]) -> tuple[float, float | None]:
    """Return the (least, most) seconds for which a name server still listed a node after a fault.

    It did so at least until the last stale answer was requested (`asked_at`), and at most until the first answer
    without the node arrived (`time`). If no such answer came, the most is None.
    """
    first_without = next((answer for answer in answers if not _has_broker(answer, node)), None)
    if first_without is None:
        return _seconds_to_last_request(fault, answers), None
    stale = [answer for answer in answers if answer.asked_at < first_without.asked_at]
    return _seconds_to_last_request(fault, stale), (first_without.time - fault.inject_begin) / 1e9


def _seconds_to_last_request(fault: RecordedFault, answers: Sequence[Route]) -> float:
    """Return the time from the end of a fault's injection until the last answer was requested; at least 0."""
    return max(0.0, (answers[-1].asked_at - fault.inject_end) / 1e9) if answers else 0.0


def _last_answer_before(fault: RecordedFault, answers: Sequence[Route]) -> Route | None:
    """Return the last answer that had arrived (`time`) when a fault was injected, or None. `answers` are sorted by
    request time (`asked_at`), so the search goes backwards from the injection, past requests still in flight."""
    requested_before = bisect_left(answers, fault.inject_begin, key=attrgetter("asked_at"))
    candidate_count = min(requested_before + 1, len(answers))  # the next may be from the instant of the injection
    newest_first = (answers[index] for index in reversed(range(candidate_count)))
    return next((answer for answer in newest_first if answer.time <= fault.inject_begin), None)


def _answers_during(fault: RecordedFault, answers: Sequence[Route]) -> Sequence[Route]:
    """Return the answers that were requested and given between the injection of a fault and its healing."""
    first = bisect_left(answers, fault.inject_begin, key=attrgetter("asked_at"))
    if not fault.heal_seen:
        return answers[first:]
    last = bisect_left(answers, fault.heal_begin, key=attrgetter("asked_at"))
    return [route for route in answers[first:last] if route.time < fault.heal_begin]


def _has_broker(route: Route, node: str) -> bool:
    """Tell whether a name server's answer lists a node as a broker of any group."""
    return any(node in listing.brokers.values() for listing in route.groups.values())
