"""The check progress-with-quorum: does a replica group keep serving whenever enough of its nodes are up and connected?

`checkers.facts.serving` says when it is able, and when it certainly owes service. After a grace period, every window
must see an acknowledgement, and a delivery where messages wait; otherwise the group has an outage. An outage is a
violation if service was certainly owed, and undecided if the group was only able to serve. In the end each group must
have recovered. For sends, grace periods and windows do not run while the load is idle.

An outage is undecided if a fault is not proven or does not say what it cut, if no send was tried in more than a tenth
of the owed time, if a quorum lacked a CPU for more than a fifth of the outage, or if the group was overloaded before
any fault. A group that has lost the disks of a quorum for good need not recover.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.service.grace_exemptions import grace_exemptions, idle_exemptions
from checkers.checks.service.never_recovered import check_recovery, hangs
from checkers.checks.service.owed_deliveries import OwedDeliveries
from checkers.checks.service.owed_outages import (
    OwedOutage,
    fault_of_outage,
    is_of_machine,
    machine_pause_clause,
    outage_sentence,
    overload_clause,
    starvation_clause,
)
from checkers.checks.service.owed_sends import allowed_outage_ns, expected_send_outages, owed_send_outages
from checkers.checks.service.rebalance_outages import rebalance_text, spans_of, vacancy_exemption
from checkers.checks.service.unowed_outages import UNOWED_OUTAGES, blocked_restart_text, unowed_outages
from checkers.declarations.check_names import CheckCode, code_of
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.sends import queues_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.facts import Facts
from checkers.facts.machine.stalls import excused_ns, stalled_spans
from checkers.facts.run_length import without_last_failures
from checkers.facts.service.serving_conditions import Span
from checkers.facts.serving.expected_service import ExpectedService, expected_services
from checkers.facts.serving.obligations import Obligation, obligations, send_obligations
from checkers.facts.serving.participants import last_send
from checkers.facts.serving.quorums import MAX_VOTERS
from checkers.history.meta import GRACE_MOST_S, Meta
from checkers.results.summary import ENDLESS_OUTAGES
from checkers.results.verdict import Anomaly, Findings, Interruption, Record, Severity

NAME: Final = CheckCode.PROGRESS_WITH_QUORUM
TITLE: Final = "progress whenever a quorum is reachable"

PROVEN_OUTAGES: Final = "proven stalls"  # in the details: the group, begin and end in ns of each
STALL: Final = "stall"
"""The finding about a group that did not serve although it had to."""

MAX_SHARE_WITHOUT_SENDS: Final = 0.1
"""Share of the time in which a group must serve that may pass without any request; more leaves too much unseen."""


def check_progress(facts: Facts) -> Record:
    """Check that each group served whenever a quorum was reachable, and that it recovered after the faults."""
    facts = without_last_failures(facts)
    findings = Findings(NAME, TITLE)
    if _check_settings(facts.history.meta, findings):
        _mark_undecided(_recording_problems(facts), findings)
        recovered_by_group = check_recovery(facts, findings)
        _check_outages(facts, recovered_by_group, findings)
        _mark_undecided(_fault_problems(facts), findings)
    return findings.record()


def _mark_undecided(reasons: Iterable[str], findings: Findings) -> None:
    """Make the check undecided for each of these reasons."""
    for reason in reasons:
        findings.doubt(reason)


def _check_outages(facts: Facts, recovered_by_group: Mapping[str, bool], findings: Findings) -> None:
    """Report the outages in which a replica group had to serve. Also record the spans in which it had to (obligations),
    the exemptions, and the availability."""
    all_obligations: list[Obligation] = []
    outages: list[OwedOutage] = []
    unasked: list[OwedOutage] = []
    services = expected_services(facts)
    for group in services:
        _mark_undecided(_voter_problems(facts, group), findings)
        sends = availability_of(facts).asked_of_group[group]
        allowed_ns = allowed_outage_ns(facts, sends)
        owed = send_obligations(facts, group)
        findings.excuses += grace_exemptions(facts, sends, owed, allowed_ns)
        owed = [one for one in owed if facts.idle.non_idle_ns(one.begin, one.end) > allowed_ns]
        found, without_sends = owed_send_outages(facts, sends, spans_of(owed), allowed_ns)
        found = [outage for outage in found if not is_of_machine(facts, outage, allowed_ns)]
        deliveries = OwedDeliveries(facts, group, allowed_ns)
        found += deliveries.outages(spans_of(obligations(facts, group, every_client=True)), of_sends=found)
        findings.excuses += deliveries.exemptions
        _report_longest_first(facts, found, findings)
        _report_outages_of_able_group(facts, services, group, allowed_ns, found, findings)
        all_obligations += owed
        outages += [outage for outage in found if not outage.queue]
        unasked += [
            OwedOutage(group, Direction.SEND, begin, end)
            for begin, end in without_sends
            if excused_ns(facts, begin, end) < max(1, end - begin - allowed_ns)  # or the machine was paused
        ]
        if not owed and not recovered_by_group.get(group):
            findings.doubt(f"{group} never owed progress for as long as a window, and nothing shows that it recovered")
    _record_obligations(all_obligations, outages, unasked, findings)
    if not all_obligations and all(recovered_by_group.values()):
        findings.judged_nothing = "progress was never owed for longer than the grace period and a window"
    _record_exemptions(facts, findings)
    _record_availability_shares(facts, all_obligations, outages, unasked, findings)


def _record_obligations(
    all_obligations: Sequence[Obligation],
    outages: Sequence[OwedOutage],
    unasked: Sequence[OwedOutage],
    findings: Findings,
) -> None:
    """Store the spans in which groups had to serve with their outages, and count the outages that never ended."""
    labelled = [*((one.direction.value, one) for one in outages), *(("idle", one) for one in unasked)]
    findings.details["obligations"] = [_obligation_row(obligation, labelled) for obligation in all_obligations]
    findings.counts["obligations"] = len(all_obligations)
    endless_count = sum(not outage.has_ended for outage in outages)
    if endless_count:
        findings.counts[ENDLESS_OUTAGES] = endless_count


def _record_exemptions(facts: Facts, findings: Findings) -> None:
    """Store when groups did not have to serve: restarted nodes waited for a stopped one, or the load was paused."""
    texts = [blocked_restart_text(facts, group) for group in sorted(facts.history.meta.groups)]
    if any(texts):
        findings.details["not owed"] = [text for text in texts if text]
    findings.excuses += idle_exemptions(facts)


def _check_settings(meta: Meta, findings: Findings) -> bool:
    """Record the grace period and the longest allowed outage (window), and return whether they are usable. A very long
    grace period without a stated reason is usable, but leaves the check undecided."""
    settings = meta.progress
    findings.metrics["grace s"] = settings.grace_s
    findings.metrics["window s"] = settings.window_s
    if settings.grace_s > GRACE_MOST_S and not settings.because:
        findings.doubt(
            f"a grace period of {settings.grace_s:g} s hides stalls: more than {GRACE_MOST_S:g} s must be explained by "
            "the timers it follows from"
        )
    are_usable = settings.grace_s >= 0 and settings.window_s > 0
    if not are_usable:
        findings.doubt("the grace period and the window must be positive")
    return are_usable


def check_unpromised_service(facts: Facts) -> Record:
    """Check a system that promises no time for its recovery. A group that never served again is a violation, and any
    other outage of a group that was able to serve is undecided."""
    findings = Findings(NAME, TITLE)
    for anomaly in hangs(facts):
        findings.found(anomaly)
    facts = without_last_failures(facts)
    meta = facts.history.meta
    until = _first_disturbance(facts) if is_waived(meta) else None
    services = {} if meta.traits.from_programs else expected_services(facts, until)
    for group in services:
        _report_outages_of_able_group(facts, services, group, _unpromised_outage_ns(facts, group), (), findings)
    return findings.record()


def _unpromised_outage_ns(facts: Facts, group: str) -> int:
    """Return the longest acceptable outage of a group that promises no time for its recovery."""
    return max(allowed_outage_ns(facts, availability_of(facts).asked_of_group[group]), round(GRACE_MOST_S * 1e9))


def waived_outages(facts: Facts) -> list[OwedOutage]:
    """Return the outages that the check would leave undecided, if the run did not waive it after its first fault."""
    meta = facts.history.meta
    if not is_waived(meta) or meta.traits.from_programs or not facts.faults:
        return []
    facts = without_last_failures(facts)
    services = expected_services(facts)
    first_fault_at = _first_disturbance(facts)
    by_group = (_expected_outages(facts, services, group, _unpromised_outage_ns(facts, group)) for group in services)
    return [outage for outages in by_group for outage in outages if outage.end > first_fault_at]


def has_unpromised_service(facts: Facts) -> bool:
    """Tell whether `check_unpromised_service` applies. In a run that waives the check, only what it finds counts."""
    if not is_waived(facts.history.meta):
        return bool(facts.history.meta.groups)
    return bool(check_unpromised_service(facts).anomalies)


def _first_disturbance(facts: Facts) -> int:
    """Return when the first fault began that may have disturbed the service; the end of the run without one."""
    return min((fault.disturbs_from for fault in facts.faults if fault.may_disturb_service()), default=facts.span.end)


def _recording_problems(facts: Facts) -> Iterator[str]:
    """Yield the reasons why progress cannot be judged: the topology is not fully recorded, or sends stopped early."""
    meta = facts.history.meta
    if not meta.groups:
        yield "the run names no broker group"
    if not meta.clients or not meta.entry_nodes():
        yield "the run does not name its client hosts and name servers, so nobody knows who could be served"
    if count := facts.observed.unreadable.get("membership", 0):
        yield f"{count} membership events could not be read"
    silent = facts.idle.non_idle_ns(last_send(facts), facts.span.load_end)
    silent -= excused_ns(facts, last_send(facts), facts.span.load_end)
    if silent > 2 * meta.operation_timeout_ns + meta.progress.window_s * 1e9:
        yield f"nobody sent anything in the last {silent / 1e9:.1f} s of the load"


def _voter_problems(facts: Facts, group: str) -> Iterator[str]:
    """Yield the reasons why a group's quorum cannot be judged: it has too many voters, or the quorum is no majority."""
    configured = facts.history.meta.groups[group]
    voters = len(configured.electors)
    votes = configured.votes
    if voters > MAX_VOTERS:
        yield f"{group} has more than {MAX_VOTERS} voters, which is not judged"
    if not voters // 2 < votes <= voters:
        yield f"{group}: {votes} votes are not a majority of {voters} voters"


def _fault_problems(facts: Facts) -> Iterator[str]:
    """Yield a reason to leave the check undecided for faults with unknown blocked links (`cut`) or unproven effect."""
    if unknown_ids := sorted({fault.id for fault in facts.faults if fault.cut is None}):
        yield f"what {', '.join(unknown_ids)} cut is not recorded, so it is not known when progress was owed"
    for fault in facts.faults:
        if not fault.is_injection_proven:
            yield f"{fault.kind} ({fault.id}) is not proven, so it is not known when progress was owed"


def _obligation_row(obligation: Obligation, labelled: Sequence[tuple[str, OwedOutage]]) -> dict[str, Any]:
    """Return as JSON a span in which a group had to serve, with its outages in that span. Times are in seconds."""
    group = obligation.group
    begin = obligation.begin
    end = obligation.end
    inside = [(what, one) for what, one in labelled if one.group == group and begin <= one.begin and one.end <= end]
    return {
        "group": group,
        "from": round(begin / 1e9, 3),
        "to": round(end / 1e9, 3),
        "stalls": [[what, round(one.begin / 1e9, 3), round(one.end / 1e9, 3)] for what, one in inside],
    }


def _record_availability_shares(
    facts: Facts,
    must_serve_spans: Sequence[Obligation],
    outages: Sequence[OwedOutage],
    unasked: Sequence[OwedOutage],
    findings: Findings,
) -> None:
    """Record two shares: how much of the load the groups had to serve, and how much of that time sends were served.
    Also report the time in which clients sent nothing."""
    must_serve_ns = _total_ns(facts, must_serve_spans)
    sends_down_ns = _total_ns(facts, [outage for outage in outages if outage.direction is Direction.SEND])
    findings.metrics["load under obligation"] = _share_of_load(facts, must_serve_ns)
    if must_serve_ns:
        findings.metrics["satisfied"] = round((must_serve_ns - sends_down_ns) / must_serve_ns, 4)
    _report_time_without_sends(facts, unasked, must_serve_ns, findings)


def _total_ns(facts: Facts, spans: Iterable[Obligation | OwedOutage]) -> int:
    """Add up the lengths of spans, without the planned pauses of the load."""
    return sum(facts.idle.non_idle_ns(span.begin, span.end) for span in spans)


def _share_of_load(facts: Facts, sum_over_groups_ns: int) -> float:
    """Return the average time per group as a share of the load's duration, not counting its planned pauses."""
    load_ns = facts.idle.non_idle_ns(facts.span.load_begin, facts.span.load_end)
    group_count = max(1, len(facts.history.meta.groups))
    return round(sum_over_groups_ns / max(1, load_ns * group_count), 4)


def _report_time_without_sends(
    facts: Facts, unasked: Sequence[OwedOutage], must_serve_ns: int, findings: Findings
) -> None:
    """Record for how long clients sent nothing while groups had to serve. An outage would go unseen
    then, so too much of that time makes the check undecided."""
    idle_ns = _total_ns(facts, unasked)
    if must_serve_ns:
        findings.metrics["idle s"] = round(idle_ns / 1e9, 3)
    if idle_ns > MAX_SHARE_WITHOUT_SENDS * must_serve_ns:
        findings.doubt(
            f"for {idle_ns / 1e9:.1f} of {must_serve_ns / 1e9:.1f} s in which progress was owed nobody asked for any"
        )


def is_waived(meta: Meta) -> bool:
    """Tell whether a run says that it is not known when its groups have to serve after a fault."""
    return NAME in map(code_of, meta.not_applicable)


def _expected_outages(
    facts: Facts, services: Mapping[str, ExpectedService], group: str, allowed_ns: int
) -> list[OwedOutage]:
    """Return the outages of a group and of its single queues in the times in which it was able to serve."""
    outages = list(expected_send_outages(facts, services, group, allowed_ns))
    if not is_waived(facts.history.meta):  # such a run may record its deliveries in another way
        outages += OwedDeliveries(facts, group, allowed_ns).expected_outages(services[group])
    return [outage for outage in outages if not is_of_machine(facts, outage, allowed_ns)]


def _report_outages_of_able_group(
    facts: Facts,
    services: Mapping[str, ExpectedService],
    group: str,
    allowed_ns: int,
    reported: Sequence[OwedOutage],
    findings: Findings,
) -> None:
    """Add an undecided finding for each outage of a group that was able to serve, unless it is among the `reported`
    ones. Also record the outages for which the group was not to blame."""
    known = list(reported)
    for outage in _expected_outages(facts, services, group, allowed_ns):
        if any(_is_same_outage(outage, other) for other in known):
            continue
        known.append(outage)
        if exemption := vacancy_exemption(facts, outage):
            findings.excuses.append(exemption)
            continue
        text = outage_sentence(facts, outage, "the group was able to serve") + _other_cause_text(
            facts, outage, stalled_spans(facts)
        )
        findings.found(_outage_anomaly(facts, outage, text, Severity.UNDECIDED))
    if unowed := list(unowed_outages(facts, services[group], allowed_ns, has_findings=bool(known))):
        findings.details.setdefault(UNOWED_OUTAGES, []).extend(unowed)


def _is_same_outage(outage: OwedOutage, other: OwedOutage) -> bool:
    """Tell whether an outage is a part of the outage that another one shows, of the same queue or of the whole
    group."""
    if (outage.direction, outage.consumer_group) != (other.direction, other.consumer_group) or other.queue not in (
        "",
        outage.queue,
    ):
        return False
    return outage.onset == other.onset or (other.begin < outage.end and outage.begin < other.end)


def _report_longest_first(facts: Facts, outages: Sequence[OwedOutage], findings: Findings) -> None:
    """Report each outage, beginning with the longest."""
    pauses = stalled_spans(facts) if outages else ()
    for outage in sorted(outages, key=lambda outage: outage.end - outage.begin, reverse=True):
        _report_outage(facts, outage, pauses, findings)


def _report_outage(facts: Facts, outage: OwedOutage, pauses: Sequence[Span], findings: Findings) -> None:
    """Add a finding for an outage, or only an exemption if the plan had stopped all consumers of a queue."""
    exemption = vacancy_exemption(facts, outage)
    if exemption:
        findings.excuses.append(exemption)
        return
    other_cause = _other_cause_text(facts, outage, pauses)
    severity = Severity.UNDECIDED if other_cause else Severity.VIOLATION
    findings.found(_outage_anomaly(facts, outage, outage_sentence(facts, outage) + other_cause, severity))
    if severity is Severity.VIOLATION:
        findings.details.setdefault(PROVEN_OUTAGES, []).append([outage.group, int(outage.begin), int(outage.end)])


def _other_cause_text(facts: Facts, outage: OwedOutage, pauses: Sequence[Span]) -> str:
    """Return a clause about the first cause outside the brokers that may explain an outage; empty if none does."""
    if outage.were_consumers_busy:
        return "; but consumers were busy with other queues: shorten load.handling"
    return (
        starvation_clause(facts, outage)
        or machine_pause_clause(facts, outage, pauses)
        or overload_clause(facts, outage)
        or rebalance_text(facts, outage)
        or (
            "; but other queues delivered, so the client may be the reason"
            if outage.queue and outage.direction is Direction.DELIVERY
            else ""
        )
    )


def _outage_anomaly(facts: Facts, outage: OwedOutage, text: str, severity: Severity) -> Anomaly:
    """Return the finding for an outage."""
    sends = facts.history.sends
    sent_at = facts.history.events.time[sends.invoked]
    is_evidence = queues_of(facts, outage.group)[facts.send_queue] & (sent_at >= outage.begin) & (sent_at < outage.end)
    events = tuple(event for row in np.flatnonzero(is_evidence)[:2].tolist() for event in sends.events_of(row))
    fault = fault_of_outage(facts, outage)
    begin = int(outage.onset or outage.begin)
    interruption = Interruption(
        begin, int(outage.end), outage.direction is Direction.DELIVERY, outage.queue, outage.consumer_group
    )
    return Anomaly(STALL, severity, text, outage.group, ops=events, core=events, fault=fault, interruption=interruption)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_progress,
    question="Does a group serve whenever it is able to?",
    runs="always; required in RocketMQ's mode `dledger`, and where a system file says how long a stall may last",
    applies=lambda facts: facts.history.meta.abilities.owes_progress,
    required_if=lambda meta: meta.abilities.owes_progress,
    findings={
        "stall": (
            "The group acknowledged or delivered nothing although it certainly owed service. Any other outage of a "
            "group or a queue that was able to serve is undecided."
        ),
        "never-recovered": "The group did not become ready, or never served again, after all faults were healed.",
    },
    phrases={"stall": "stall of the service", "never-recovered": "outage without an end"},
)
