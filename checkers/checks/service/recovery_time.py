"""The check recovery-time: measures how long sends and deliveries stopped after each fault (the RTO), or without one.

A downtime is an interval. Its lower end is what the history proves, and its upper end what it allows. Every table,
summary and bound takes the figures from this check's record.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec
import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.service.consumer_waits import record_waits_without_fault, report_long_waits
from checkers.checks.service.deregistration import deregistrations, longest_listing
from checkers.checks.service.fault_downtimes import FaultDowntime, delivery_downtimes, fault_downtimes, worst_downtime
from checkers.checks.service.listed_outages import distinct_outages, is_notable, outage_json
from checkers.declarations.check_names import CheckCode
from checkers.facts.availability.affected_groups import extent_of, groups_down
from checkers.facts.availability.outages import NOTABLE_NS, Outage
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.cpu_waits import longest_processor_wait
from checkers.facts.machine.overload import BoundDoubts, skipped_operations
from checkers.facts.machine.stalls import excused_ns, is_mostly_stalled
from checkers.facts.run_length import without_last_failures
from checkers.facts.send_answers import groups_without_promises, has_slave
from checkers.facts.service.new_clients import new_clients
from checkers.facts.text import seconds_text
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.gaps import gap_around
from checkers.history.lab_events import STALLED_METRIC
from checkers.results.fault_row import Proof
from checkers.results.figure_names import SKIPPED
from checkers.results.summary import OUTAGES, OUTAGES_WITHOUT_FAULT, RECOVERY_VERSION, Interval, Onset, outage_text
from checkers.results.verdict import Anomaly, Findings, Interruption, Record, Severity

NAME: Final = CheckCode.RECOVERY_TIME
TITLE: Final = "time to recover"
SLOW_DELIVERIES: Final = "slow deliveries"
"""The key of the details with the consumers' downtimes in single queues that exceed their bound."""

MIN_REPORTED_CPU_WAIT_S: Final = 1.5
MIN_REPORTED_CPU_WAIT_SHARE: Final = 0.2
"""A node's wait for a CPU is told with an outage if it is that long, and that share of the outage."""
_AFFECTED: Final = {Direction.SEND: "service", Direction.DELIVERY: "consumers"}


def check_recovery_time(facts: Facts) -> Record:
    """Report for how long sends and deliveries stopped, with a fault or without, and check the plan's bounds."""
    facts = without_last_failures(facts)
    findings = Findings(NAME, TITLE)
    availability = availability_of(facts)
    bounds = facts.history.meta.bounds
    findings.excuses += availability.exemptions
    record_waits_without_fault(facts, findings)
    if started := new_clients(facts.history):  # clients that started during the load
        findings.details["new clients"] = msgspec.to_builtins(started)
    if availability.sends:
        _record_shares(facts, availability.sends[0], findings)
    if bounds.rto_s is not None:
        _report_groups_without_acknowledgement(facts, findings)
    downtimes = _report_faults(facts, findings)
    _record_outages(facts, {one.outage for one in downtimes if one.outage}, findings)
    if skipped := skipped_operations(facts.history):
        findings.counts[SKIPPED] = skipped
    if stalled_ns := excused_ns(facts, facts.span.load_begin, facts.span.load_end):
        findings.metrics[STALLED_METRIC] = round(stalled_ns / 1e9, 3)
    if bounds.consumer_rto_s is not None and findings.record().valid:  # or a fault's downtime would be reported twice
        report_long_waits(facts, bounds.consumer_rto_s, findings)
    _report_outages_without_fault(facts, Direction.SEND, bounds.rto_s, findings)
    if not availability.waits:  # or they show the same outages as the reads
        _report_outages_without_fault(facts, Direction.DELIVERY, bounds.consumer_rto_s, findings)
    has_bound = bool(availability.sends) and any(bound.check == NAME for bound in bounds.in_force())
    if not (facts.faults or has_bound or OUTAGES_WITHOUT_FAULT in findings.details):
        findings.judged_nothing = "the run had no fault"  # availability is still measured
    return replace(findings.record(), version=RECOVERY_VERSION)


def _outages_of_load(facts: Facts, direction: Direction) -> list[Outage]:
    return [one for one in availability_of(facts).outages_of(direction) if one.certain[1] >= facts.span.load_begin]


def _record_outages(facts: Facts, of_faults: set[Outage], findings: Findings) -> None:
    """Record every notable outage of sends. `of_faults` are those that give a fault its downtime."""
    notable = [one for one in _outages_of_load(facts, Direction.SEND) if is_notable(facts, one)]
    hit = {one.fault.id for one in notable if one.fault}
    of_faults = {one for one in of_faults if one.fault and one.fault.id in hit}  # each may stand for a notable one
    rows: list[dict[str, Any]] = []
    for outage in distinct_outages(
        dict.fromkeys([*notable, *sorted(of_faults, key=lambda one: one.timeline.name)]), of_faults
    ):
        is_of_machine = outage.fault is None and is_mostly_stalled(facts, *outage.certain)
        row = outage_json(facts, outage) | {"is_longest": outage in of_faults}
        rows.append(row | ({"began_after": Onset.MACHINE} if is_of_machine else {}))
    if rows:
        findings.details[OUTAGES] = rows
    if without_fault := [
        row for row in rows if row["began_after"] is Onset.NO_FAULT and row["rto"][0] >= NOTABLE_NS / 1e9
    ]:
        findings.details[OUTAGES_WITHOUT_FAULT] = without_fault


def _report_faults(facts: Facts, findings: Findings) -> list[FaultDowntime]:
    """Record the downtimes of each fault, and compare them with the bounds. Return the worst one of sends for each."""
    bounds = facts.history.meta.bounds
    details = findings.details
    of_sends = fault_downtimes(facts, availability_of(facts).sends)
    of_deliveries = delivery_downtimes(facts)
    producers = {fault: worst for fault, rows in of_sends.items() if (worst := worst_downtime(rows))}
    consumers = {fault: worst for fault, rows in of_deliveries.items() if (worst := worst_downtime(rows))}
    details["recoveries"] = [
        *(row.to_json() for rows in of_sends.values() for row in rows),
        *(row.to_json() | {"scope": Direction.DELIVERY.value} for row in consumers.values()),
    ]
    if bounds.consumer_rto_s is not None:
        of_queues = (row for rows in of_deliveries.values() for row in rows if row.timeline.queue_name)
        details[SLOW_DELIVERIES] = [row.to_json() for row in of_queues if row.lower > bounds.consumer_rto_s]
    details["service"] = {fault: _producers_json(facts, row, producers) for fault, row in producers.items()}
    departures = deregistrations(facts)  # how long name servers listed brokers that were gone
    details["departures"] = [departure.to_json() for departure in departures]
    for fault in facts.faults:
        _judge_fault(facts, fault, Direction.SEND, producers, findings)
        _judge_fault(facts, fault, Direction.DELIVERY, consumers, findings)
        if fault.id in producers and _has_figure(producers[fault.id]) and (spread := _spread(of_sends[fault.id])):
            details.setdefault("queues", {})[fault.id] = spread
        if listed := longest_listing(departures, fault.id):
            findings.metrics[f"listed after {fault.id} s"] = (round(listed[0], 3), round(listed[1], 3))
    return list(producers.values())


def _has_figure(downtime: FaultDowntime) -> bool:
    """Tell whether a fault was injected, or has worked well enough to begin an outage."""
    return downtime.outage is not None or downtime.fault.injected not in (Proof.FALSE, Proof.UNSUPPORTED)


def _producers_json(facts: Facts, downtime: FaultDowntime, by_fault: Mapping[str, FaultDowntime]) -> dict[str, Any]:
    """Return a fault's downtime of sends as JSON, with the faults that have the same outage, and what was down."""
    row = downtime.to_json()
    others = (one for one in by_fault.values() if one is not downtime and one.outage and downtime.outage)
    row["shared_with"] = [other.fault.id for other in others if other.certain == downtime.certain]
    if downtime.outage:
        row |= _cpu_wait_json(facts, downtime)
        if extent := extent_of(facts, downtime.certain):
            row["down"] = extent.to_json()
    if groups := list(groups_down(facts, downtime.fault)):
        row["groups_down"] = msgspec.to_builtins(groups)
    return row


def _cpu_wait_json(facts: Facts, downtime: FaultDowntime) -> dict[str, Any]:
    """Return as JSON the node that waited for a CPU during much of an outage, and for how long. Empty if none did, or
    if a fault may have limited the CPU on purpose."""
    if downtime.lower < MIN_REPORTED_CPU_WAIT_S or any(fault.has(Effect.LIMITS_RESOURCES) for fault in facts.faults):
        return {}
    node, waited_s = longest_processor_wait(facts, *downtime.certain)
    is_long = waited_s >= max(MIN_REPORTED_CPU_WAIT_S, MIN_REPORTED_CPU_WAIT_SHARE * downtime.lower)
    return {"processor_wait": {"node": node, "s": round(waited_s, 1)}} if is_long else {}


def _spread(downtimes: Sequence[FaultDowntime]) -> dict[str, Any]:
    """Return the first, the median and the last queue to recover from one fault, as JSON; empty without queues."""
    queues = [one for one in downtimes if one.timeline.queue_name]
    if not queues:
        return {}
    queues.sort(key=lambda one: (one.upper, one.lower, one.timeline.name))
    return {"first": queues[0].to_json(), "median": queues[len(queues) // 2].to_json(), "last": queues[-1].to_json()}


def _judge_fault(
    facts: Facts, fault: RecordedFault, direction: Direction, by_fault: Mapping[str, FaultDowntime], findings: Findings
) -> None:
    """Record a fault's downtime, and add a finding unless it is proven to be within its bound."""
    bounds = facts.history.meta.bounds
    is_of_sends = direction is Direction.SEND
    allowed_s = bounds.rto_s if is_of_sends else bounds.consumer_rto_s
    if (downtime := by_fault.get(fault.id)) is None:
        if allowed_s is not None:
            findings.doubt(f"{fault.kind} ({fault.id}): no {'sends' if is_of_sends else 'deliveries'} to measure")
        return
    if _has_figure(downtime):
        metric = f"RTO {fault.id} s" if is_of_sends else f"consumer RTO {fault.id} s"
        findings.metrics[metric] = (round(downtime.lower, 3), round(downtime.upper, 3))
    if allowed_s is None or _most_s(downtime) <= allowed_s or _is_judged_under_other_fault(downtime, by_fault):
        return
    reason = _why_unproven(facts, downtime, allowed_s)
    text = f"{fault.kind} ({fault.id}): {_AFFECTED[direction]} down for {outage_text(downtime.interval)}"
    text += f", allowed are {allowed_s:g} s" + (f" ({reason})" if reason else "")
    severity = Severity.UNDECIDED if reason else Severity.VIOLATION
    scope, queue = (downtime.timeline.name, downtime.timeline.queue_name) if is_of_sends else (direction.value, "")
    anomaly = Anomaly("rto-exceeded", severity, text, scope, ops=fault.ops, core=fault.ops, fault=fault.id)
    findings.found(replace(anomaly, interruption=Interruption(*downtime.certain, not is_of_sends, queue)))


def _most_s(downtime: FaultDowntime) -> float:
    """The service may also have been down while the load was idle."""
    return downtime.upper + downtime.unobserved_s


def _is_judged_under_other_fault(downtime: FaultDowntime, by_fault: Mapping[str, FaultDowntime]) -> bool:
    """Tell whether a fault only repeats the outage of another one, whose downtime is at least as long."""
    owner = downtime.outage.fault if downtime.outage and downtime.is_of_other_fault else None
    other = by_fault.get(owner.id) if owner else None
    is_own = other is not None and not other.is_of_other_fault
    return other is not None and is_own and other.lower >= downtime.lower and _most_s(other) >= _most_s(downtime)


def _why_unproven(facts: Facts, downtime: FaultDowntime, allowed_s: float) -> str:
    """Return why a downtime that may have exceeded `allowed_s` is no proven violation; "" if it is one."""
    if downtime.lower > allowed_s:
        return BoundDoubts(facts).text(*downtime.certain, excess_s=downtime.lower - allowed_s)
    if downtime.began_before:
        return "the outage began before it"
    if downtime.unobserved_s:
        return f"the load was idle for {downtime.unobserved_s:.1f} s, in which nothing was measured"
    return "the measurement is too coarse to tell"


def leaves_bound_undecided(outage_s: Interval, allowed_s: float) -> bool:
    """Tell whether an outage without a fault may exceed a bound. It never violates one, since its cause is not known:
    a server that has just started on a busy machine stops for a while, too."""
    least_s, most_s = outage_s
    return least_s > allowed_s or (least_s >= NOTABLE_NS / 1e9 and (most_s is None or most_s > allowed_s))


def _report_outages_without_fault(
    facts: Facts, direction: Direction, allowed_s: float | None, findings: Findings
) -> None:
    """Leave a bound undecided if an outage without a fault may be longer."""
    if allowed_s is None:
        return
    outages = (one for one in _outages_of_load(facts, direction) if not one.fault)
    for outage in distinct_outages(one for one in outages if leaves_bound_undecided(one.interval, allowed_s)):
        excess_s = outage.interval[0] - allowed_s
        reason = BoundDoubts(facts).text(*outage.certain, excess_s=excess_s) if excess_s > 0 else ""
        text = (
            f"{_AFFECTED[direction]} down for {outage_text(outage.interval)} from {seconds_text(outage.certain[0])} "
            f"on, allowed are {allowed_s:g} s ({reason or 'no fault is shown to be the cause'})"
        )
        findings.found(Anomaly("rto-exceeded", Severity.UNDECIDED, text, scope=outage.timeline.name))


def _report_groups_without_acknowledgement(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if a group with a follower never acknowledged a send: it has no recovery to measure."""
    words = facts.history.meta.words
    for group in groups_without_promises(facts):
        if has_slave(facts, group):
            findings.doubt(
                f"{group} has a {words.follower} and never {words.acknowledged}, not even before the first fault"
            )


def _record_shares(facts: Facts, sends: Timeline, findings: Findings) -> None:
    """Record the longest time without an acknowledgement, the mean rate of acknowledgements, and the share of
    acknowledged sends before, during and after the faults."""
    first, last = int(sends.given[0] if len(sends.given) else sends.asked[0]), int(sends.asked[-1])
    _, until = gap_around(sends.given, max(first, last), (0, last))
    findings.metrics["largest gap s"] = round(sends.idle.non_idle_seconds(sends.longest_gap((first, until))), 3)
    if (load_s := (facts.span.load_end - facts.span.load_begin) / 1e9) > 0:
        is_of_load = (sends.begin >= facts.span.load_begin) & (sends.begin <= facts.span.load_end)
        findings.metrics["acknowledged per s"] = round(int(np.count_nonzero(sends.succeeded & is_of_load)) / load_s, 1)
    for phase, is_in_phase in _phase_masks(sends.begin, facts.faults).items():
        if is_in_phase.any():
            findings.metrics[f"available {phase}"] = round(float(sends.succeeded[is_in_phase].mean()), 5)


def _phase_masks(times: Int, faults: Sequence[RecordedFault]) -> dict[str, Mask]:
    """Mark the times "before" the first fault, those "during" any fault, and all others as "after"."""
    is_during = np.zeros(len(times), dtype=bool)
    for fault in faults:
        is_during |= (times >= fault.inject_begin) & (times <= fault.heal_end)
    first_fault = min((fault.inject_begin for fault in faults), default=int(NEVER))
    return {"before": times < first_fault, "during": is_during, "after": ~is_during & (times >= first_fault)}


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_recovery_time,
    question="For how long was no send acknowledged, after each fault (RTO) and without one?",
    runs="every run",
    findings={
        "rto-exceeded": "The time is longer than the bound `rto_s` or `consumer_rto_s`. A longer outage "
        "that belongs to no fault leaves that bound undecided."
    },
    phrases={"rto-exceeded": "downtime above its bound"},
)
