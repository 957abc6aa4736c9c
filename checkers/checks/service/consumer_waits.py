"""Reports long waits of messages for their consumers that no fault accounts for, for the check recovery-time."""

from collections.abc import Iterator
from typing import Any

from checkers.checks.service.fault_downtimes import span_seconds
from checkers.facts.availability.backlogs import Backlogs
from checkers.facts.availability.outages import NOTABLE_NS, Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction, Requests
from checkers.facts.facts import Facts
from checkers.facts.machine.overload import BoundDoubts
from checkers.facts.machine.stalls import excused_ns, is_mostly_stalled
from checkers.facts.queues.group_members import handlings_during
from checkers.facts.queues.passed_over_queues import QueueOutage, was_passed_over
from checkers.facts.text import seconds_text
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s
from checkers.results.verdict import Anomaly, Findings, Severity


def record_waits_without_fault(facts: Facts, findings: Findings) -> None:
    """Record the longest outage of deliveries that no fault explains, and the waits in which a backlog may hide one."""
    availability = availability_of(facts)
    backlogs = Backlogs(facts)
    passed_over, untested = _waits_beside_busy_consumers(facts, backlogs)
    if untested:
        findings.details["untested deliveries"] = [
            {"queue": wait.timeline.place, **_wait_json(wait)} for wait in untested
        ]
    outages = [one for one in availability.outages_of(Direction.DELIVERY) if one.fault is None]
    if availability.waits:  # then failed reads show nothing more
        proven = [one for one in outages if one.timeline is not availability.reads and backlogs.have_all_polled(one)]
    else:
        proven = [one for one in outages if one.interval[0] >= NOTABLE_NS / 1e9]
    proven = [one for one in proven if not is_mostly_stalled(facts, *one.certain)]
    if longest := max([*proven, *passed_over], key=lambda one: one.certain[1] - one.certain[0], default=None):
        findings.details["standstill"] = _wait_json(longest) | ({} if longest in proven else {"passed_over": True})


def _wait_json(wait: Outage) -> dict[str, Any]:
    begin, end = span_seconds(wait.certain)
    return {"from": begin, "to": end, "seconds": list(wait.interval)}


def _waits(facts: Facts) -> Iterator[Outage]:
    """Yield the times in which messages waited and none was handled, also behind a backlog."""
    availability = availability_of(facts)
    waits = (
        one for one in (*availability.outages, *availability.explained) if one.timeline.requests is Requests.MESSAGES
    )
    return iter(sorted(waits, key=lambda one: (availability.waits.index(one.timeline), one.certain)))


def _oldest_due(wait: Outage) -> int:
    """Return when the oldest of the waiting messages became deliverable."""
    timeline = wait.timeline
    return int((timeline.begin if timeline.due is None else timeline.due)[timeline.end > wait.certain[0]].min())


def _waits_beside_busy_consumers(facts: Facts, backlogs: Backlogs) -> tuple[list[Outage], list[Outage]]:
    """Return the long waits of queues that the broker or the client has passed over, and those that would have looked
    the same if the queue could not deliver. None is a fault's downtime."""
    meta = facts.history.meta
    window_ns = round(meta.progress.window_s * 1e9)
    bound_ns = window_ns if meta.bounds.consumer_rto_s is None else round(meta.bounds.consumer_rto_s * 1e9)
    passed_over, untested = [], []
    for wait in _waits(facts):
        begin, end = wait.certain
        is_long = end - begin - excused_ns(facts, begin, end) > min(window_ns, bound_ns)
        if not is_long or (wait.fault and not backlogs.were_all_busy(wait)):
            continue
        queue = wait.timeline.place
        numbers = [facts.history.queue_numbers[queue]] if queue in facts.history.queue_numbers else []
        silence = QueueOutage(numbers, begin, end, _oldest_due(wait))
        if end - begin > window_ns and was_passed_over(facts, backlogs.members(wait), silence, window_ns):
            passed_over.append(wait)
        elif queue and backlogs.was_any_busy(wait):
            untested.append(wait)
    return passed_over, untested


def report_long_waits(facts: Facts, allowed_s: float, findings: Findings) -> None:
    """Leave the bound undecided if nothing of a queue was handled for longer than `allowed_s` while messages waited
    there, unless a backlog explains that. It is no violation, since no fault is shown to be the cause."""
    backlogs = Backlogs(facts)
    for wait in _waits(facts):
        waited_s = wait.timeline.idle.non_idle_seconds(wait.certain)
        if waited_s <= allowed_s:
            continue
        queue = wait.timeline.place or "any queue"
        harm = f"nothing of {queue} was handled for {waited_s:.1f} s from {seconds_text(wait.certain[0])} on"
        if exemption := _backlog_exemption(facts, backlogs, wait, harm):
            findings.excuses.append(exemption)
        else:
            reason = BoundDoubts(facts).text(*wait.certain, excess_s=waited_s - allowed_s)
            reason = reason or "neither a fault nor a backlog is shown to be the cause"
            text = f"{harm}, allowed are {allowed_s:g} s ({reason})"
            findings.found(Anomaly("rto-exceeded", Severity.UNDECIDED, text, scope=wait.timeline.name))


def _backlog_exemption(facts: Facts, backlogs: Backlogs, wait: Outage, harm: str) -> Exemption | None:
    """Return the exemption for a wait in which all consumers were busy; None if they were not, or if each of them got
    messages that were much newer than the oldest waiting one."""
    if not backlogs.were_all_busy(wait):
        return None
    begin, end = wait.certain
    until = end - NOTABLE_NS  # the poll that ends the wait may also bring newer messages
    if min(backlogs.members(wait).newest_received_ns(begin, until)) > _oldest_due(wait) + NOTABLE_NS:
        return None
    return Exemption(
        kind=ExemptionKind.BACKLOG,
        source="a backlog of older messages",
        harm=f"that {harm}",
        evidence=handlings_during(facts.history, begin, end)[:LISTED],
        span_s=span_s(begin, end),
    )
