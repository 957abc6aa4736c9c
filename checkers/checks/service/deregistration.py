"""Measures how long RocketMQ's name servers still listed a broker that was down, for the check recovery-time.

That time is part of every client's RTO, and it depends on how the broker went away: a process that dies closes its
connections, which a name server notices at once; a host that falls silent closes none, and is listed until its
registration expires. Takes O(windows x answers) time.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import product
from operator import attrgetter
from typing import Any

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import SIDE_CHANNEL, Route
from checkers.facts.service.serving_conditions import is_process_fault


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
