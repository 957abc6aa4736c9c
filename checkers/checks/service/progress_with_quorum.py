"""C15, progress-with-quorum: does a group serve whenever it is able to?

`checkers.facts.serving` says when it is able, and when it certainly owes service. After a grace period, every window
must see an acknowledgement, and a delivery where messages wait; otherwise the group has stalled. A stall is a violation
if service was certainly owed, and undecided if the group was only able to serve. In the end each group must have
recovered. For sends, grace periods and windows do not run while the load is idle.

A stall is undecided if a fault is not proven or does not say what it cut, if no send was tried in more than a tenth
of the owed time, if a quorum lacked a CPU for more than a fifth of the stall, or if the group was overloaded before any
fault. A group that has lost the disks of a quorum for good need not recover.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.checks.declaration import Checker
from checkers.checks.service.excused_silences import idle_excuses
from checkers.checks.service.never_recovered import check_recovery, hangs
from checkers.checks.service.stall_search import (
    GroupSends,
    acknowledgement_and_send_times,
    allowed_silence_ns,
    queue_stalls,
    stalled_sends,
    stalls_of_all_readers,
)
from checkers.checks.service.stalls import (
    Stall,
    fault_of_stall,
    is_machines_stall,
    machine_pause_excuse,
    overload_excuse,
    stall_text,
    starvation_excuse,
)
from checkers.checks.service.unexplained_outages import is_waived, unexplained_outages
from checkers.checks.service.unowed_outages import UNOWED_OUTAGES, blocked_restart_text, unowed_outages
from checkers.declarations.check_names import CheckCode
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.deployments import Vacancy, deployments, member_changes, vacancies
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.machine.stalls import excused_ns, stalled_spans
from checkers.facts.run_length import without_last_failures
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.expected_service import ExpectedService, expected_services
from checkers.facts.serving.obligations import Obligation, obligations
from checkers.facts.serving.participants import last_send
from checkers.facts.serving.quorums import MAX_VOTERS
from checkers.facts.spans import subtract_spans
from checkers.history.meta import GRACE_MOST_S, Meta
from checkers.results.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.results.summary import ENDLESS_STALLS
from checkers.results.verdict import Anomaly, Findings, Interruption, Record, Severity

NAME: Final = CheckCode.PROGRESS_WITH_QUORUM
TITLE: Final = "progress whenever a quorum is reachable"

PROVEN_STALLS: Final = "proven stalls"  # in the details: the group, begin and end in ns of each
STALL: Final = "stall"
"""The finding about a group that did not serve although it had to."""

MAX_SHARE_WITHOUT_SENDS: Final = 0.1
"""Share of the time in which a group must serve that may pass without any request; more leaves too much unseen."""


def check_progress(facts: Facts) -> Record:
    """Check that each group served whenever a quorum was reachable, and that it recovered after the faults."""
    facts = without_last_failures(facts)
    findings = Findings(NAME, TITLE)
    if _check_settings(facts.history.meta, findings):
        _mark_undecided(_recording_doubts(facts), findings)
        recovered_by_group = check_recovery(facts, findings)
        _check_stalls(facts, recovered_by_group, findings)
        _mark_undecided(_fault_doubts(facts), findings)
    return findings.record()


def _mark_undecided(reasons: Iterable[str], findings: Findings) -> None:
    """Make the check undecided for each of these reasons."""
    for reason in reasons:
        findings.doubt(reason)


def _check_stalls(facts: Facts, recovered_by_group: Mapping[str, bool], findings: Findings) -> None:
    """Report the stalls: times in which a replica group had to serve but made no progress. Also record the spans in
    which groups had to serve (obligations), the excused outages, and the availability."""
    all_obligations, stalls = _report_stalls_of_all_groups(facts, recovered_by_group, findings)
    _record_obligations(all_obligations, stalls, findings)
    if not all_obligations and all(recovered_by_group.values()):
        findings.judged_nothing = "progress was never owed for longer than the grace period and a window"
    _record_excused_outages(facts, findings)
    _record_availability_shares(facts, all_obligations, stalls, findings)


def _report_stalls_of_all_groups(
    facts: Facts, recovered_by_group: Mapping[str, bool], findings: Findings
) -> tuple[list[Obligation], list[Stall]]:
    """Report each group's stalls. Return the spans in which the groups had to serve, and all stalls."""
    all_obligations: list[Obligation] = []
    all_stalls: list[Stall] = []
    services = expected_services(facts)
    for group in services:
        _mark_undecided(_voter_doubts(facts, group), findings)
        group_obligations, stalls = _report_group_stalls(facts, services, group, findings)
        all_obligations += group_obligations
        all_stalls += stalls
        if not group_obligations and not recovered_by_group.get(group):
            findings.doubt(f"{group} never owed progress for as long as a window, and nothing shows that it recovered")
    return all_obligations, all_stalls


def _record_obligations(all_obligations: Sequence[Obligation], stalls: Sequence[Stall], findings: Findings) -> None:
    """Store the spans in which groups had to serve with their stalls, and count the stalls that never ended."""
    findings.details["obligations"] = [_obligation_row(obligation, stalls) for obligation in all_obligations]
    findings.counts["obligations"] = len(all_obligations)
    endless_count = sum(not stall.has_ended for stall in stalls)
    if endless_count:
        findings.counts[ENDLESS_STALLS] = endless_count


def _record_excused_outages(facts: Facts, findings: Findings) -> None:
    """Store when groups did not have to serve: restarted nodes waited for a stopped one, or the load was paused."""
    texts = [blocked_restart_text(facts, group) for group in sorted(facts.history.meta.groups)]
    if any(texts):
        findings.details["not owed"] = [text for text in texts if text]
    findings.excuses += idle_excuses(facts)


def _check_settings(meta: Meta, findings: Findings) -> bool:
    """Record the grace period and the longest allowed silence (window), and return whether they are usable. A very long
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
        _report_outages_of_able_group(facts, services, group, _unpromised_silence_ns(facts, group), (), findings)
    return findings.record()


def _unpromised_silence_ns(facts: Facts, group: str) -> int:
    """Return the longest acceptable silence of a group that promises no time for its recovery."""
    _, send_times = acknowledgement_and_send_times(facts, group)
    return max(allowed_silence_ns(facts, send_times), round(GRACE_MOST_S * 1e9))


def waived_stalls(facts: Facts) -> list[Stall]:
    """Return the stalls that the check would leave undecided, if the run did not waive it after its first fault."""
    meta = facts.history.meta
    if not is_waived(meta) or meta.traits.from_programs or not facts.windows:
        return []
    facts = without_last_failures(facts)
    services = expected_services(facts)
    first_fault_at = _first_disturbance(facts)
    by_group = (unexplained_outages(facts, services, group, _unpromised_silence_ns(facts, group)) for group in services)
    return [stall for stalls in by_group for stall in stalls if stall.end > first_fault_at]


def has_unpromised_service(facts: Facts) -> bool:
    """Tell whether `check_unpromised_service` applies. In a run that waives the check, only what it finds counts."""
    if not is_waived(facts.history.meta):
        return bool(facts.history.meta.groups)
    return bool(check_unpromised_service(facts).anomalies)


def _first_disturbance(facts: Facts) -> int:
    """Return when the first fault began that may have disturbed the service; the end of the run without one."""
    return min((fault.disturbs_from for fault in facts.windows if fault.may_disturb_service()), default=facts.span.end)


def _recording_doubts(facts: Facts) -> Iterator[str]:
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


def _voter_doubts(facts: Facts, group: str) -> Iterator[str]:
    """Yield the reasons why a group's quorum cannot be judged: it has too many voters, or the quorum is no majority."""
    configured = facts.history.meta.groups[group]
    voters = len(configured.electors)
    votes = configured.votes
    if voters > MAX_VOTERS:
        yield f"{group} has more than {MAX_VOTERS} voters, which is not judged"
    if not voters // 2 < votes <= voters:
        yield f"{group}: {votes} votes are not a majority of {voters} voters"


def _fault_doubts(facts: Facts) -> Iterator[str]:
    """Yield a reason to leave the check undecided for faults with unknown blocked links (`cut`) or unproven effect."""
    if unknown_ids := sorted({fault.id for fault in facts.windows if fault.cut is None}):
        yield f"what {', '.join(unknown_ids)} cut is not recorded, so it is not known when progress was owed"
    for fault in facts.windows:
        if not fault.is_injection_proven:
            yield f"{fault.kind} ({fault.id}) is not proven, so it is not known when progress was owed"


def _obligation_row(obligation: Obligation, stalls: Sequence[Stall]) -> dict[str, Any]:
    """Return as JSON a span in which a group had to serve, with its stalls in that span. Times are in seconds."""
    group = obligation.group
    begin = obligation.begin
    end = obligation.end
    inside = [stall for stall in stalls if stall.group == group and begin <= stall.begin and stall.end <= end]
    return {
        "group": group,
        "from": round(begin / 1e9, 3),
        "to": round(end / 1e9, 3),
        "stalls": [[stall.what, round(stall.begin / 1e9, 3), round(stall.end / 1e9, 3)] for stall in inside],
    }


def _record_availability_shares(
    facts: Facts, must_serve_spans: Sequence[Obligation], stalls: Sequence[Stall], findings: Findings
) -> None:
    """Record two shares: how much of the load the groups had to serve, and how much of that time sends did not stall.
    Also report the time in which clients sent nothing."""
    must_serve_ns = _total_ns(facts, must_serve_spans)
    sends_stalled_ns = _total_ns(facts, [stall for stall in stalls if stall.what == "send"])
    findings.metrics["load under obligation"] = _share_of_load(facts, must_serve_ns)
    if must_serve_ns:
        findings.metrics["satisfied"] = round((must_serve_ns - sends_stalled_ns) / must_serve_ns, 4)
    _report_time_without_sends(facts, stalls, must_serve_ns, findings)


def _total_ns(facts: Facts, spans: Iterable[Obligation | Stall]) -> int:
    """Add up the lengths of spans, without the planned pauses of the load."""
    return sum(facts.idle.non_idle_ns(span.begin, span.end) for span in spans)


def _share_of_load(facts: Facts, sum_over_groups_ns: int) -> float:
    """Return the average time per group as a share of the load's duration, not counting its planned pauses."""
    load_ns = facts.idle.non_idle_ns(facts.span.load_begin, facts.span.load_end)
    group_count = max(1, len(facts.history.meta.groups))
    return round(sum_over_groups_ns / max(1, load_ns * group_count), 4)


def _report_time_without_sends(facts: Facts, stalls: Sequence[Stall], must_serve_ns: int, findings: Findings) -> None:
    """Record for how long clients sent nothing ("idle" stalls) while groups had to serve. An outage would go unseen
    then, so too much of that time makes the check undecided."""
    idle_ns = _total_ns(facts, [stall for stall in stalls if stall.what == "idle"])
    if must_serve_ns:
        findings.metrics["idle s"] = round(idle_ns / 1e9, 3)
    if idle_ns > MAX_SHARE_WITHOUT_SENDS * must_serve_ns:
        findings.doubt(
            f"for {idle_ns / 1e9:.1f} of {must_serve_ns / 1e9:.1f} s in which progress was owed nobody asked for any"
        )


def _report_group_stalls(
    facts: Facts, services: Mapping[str, ExpectedService], group: str, findings: Findings
) -> tuple[list[Obligation], list[Stall]]:
    """Report when a group's sends or deliveries made no progress (stalls), and record the excused times. Return the
    spans in which it had to serve, and all stalls, including the unreported ones without any request."""
    sends = GroupSends(facts, group)
    findings.excuses += sends.excused_silences()
    allowed_ns = sends.allowed_silence_ns
    owed = obligations(facts, group, every_client=True)
    stalls = [*sends.stalls(), *stalls_of_all_readers(facts, group, allowed_ns, findings.excuses, owed)]
    stalls = [stall for stall in stalls if not is_machines_stall(facts, stall, allowed_ns)]
    with_requests = [stall for stall in stalls if stall.what != "idle"]  # "idle": clients requested nothing
    with_requests += queue_stalls(facts, group, allowed_ns, stalls, findings.excuses, owed)
    _report_longest_first(facts, with_requests, findings)
    _report_outages_of_able_group(facts, services, group, allowed_ns, with_requests, findings)
    return sends.long_obligations(), stalls


def _report_outages_of_able_group(
    facts: Facts,
    services: Mapping[str, ExpectedService],
    group: str,
    allowed_ns: int,
    reported: Sequence[Stall],
    findings: Findings,
) -> None:
    """Add an undecided finding for each outage of a group that was able to serve, unless it is among the `reported`
    ones. Also record the outages for which the group was not to blame."""
    known = list(reported)
    for stall in unexplained_outages(facts, services, group, allowed_ns):
        if any(_is_same_outage(stall, other) for other in known):
            continue
        known.append(stall)
        if excuse := _vacancy_excuse(facts, stall.group, stall.consumer_group, (stall.begin, stall.end)):
            findings.excuses.append(excuse)
            continue
        text = stall_text(facts, stall, "the group was able to serve") + _other_cause_text(
            facts, stall, stalled_spans(facts)
        )
        findings.found(_stall_anomaly(facts, stall, text, Severity.UNDECIDED))
    if unowed := list(unowed_outages(facts, services[group], allowed_ns, has_stalls=bool(known))):
        findings.details.setdefault(UNOWED_OUTAGES, []).extend(unowed)


def _is_same_outage(stall: Stall, other: Stall) -> bool:
    """Tell whether a stall is a part of the outage that another one shows, of the same queue or of the whole group."""
    if (stall.what, stall.consumer_group) != (other.what, other.consumer_group) or other.queue not in ("", stall.queue):
        return False
    return stall.onset == other.onset or (other.begin < stall.end and stall.begin < other.end)


def _report_longest_first(facts: Facts, stalls: Sequence[Stall], findings: Findings) -> None:
    """Report each stall, beginning with the longest."""
    pauses = stalled_spans(facts) if stalls else ()
    for stall in sorted(stalls, key=lambda stall: stall.end - stall.begin, reverse=True):
        _report_stall(facts, stall, pauses, findings)


def _report_stall(facts: Facts, stall: Stall, pauses: Sequence[Span], findings: Findings) -> None:
    """Add a finding for a stall, or only an excuse if the plan had stopped all consumers of a queue."""
    excuse = _vacancy_excuse(facts, stall.group, stall.consumer_group, (stall.begin, stall.end))
    if excuse:
        findings.excuses.append(excuse)
        return
    other_cause = _other_cause_text(facts, stall, pauses)
    severity = Severity.UNDECIDED if other_cause else Severity.VIOLATION
    findings.found(_stall_anomaly(facts, stall, stall_text(facts, stall) + other_cause, severity))
    if severity is Severity.VIOLATION:
        findings.details.setdefault(PROVEN_STALLS, []).append([stall.group, int(stall.begin), int(stall.end)])


def _other_cause_text(facts: Facts, stall: Stall, pauses: Sequence[Span]) -> str:
    """Return a clause about the first cause outside the brokers that may explain a stall; empty if none does."""
    if stall.were_consumers_busy:
        return "; but consumers were busy with other queues: shorten load.handling"
    return (
        starvation_excuse(facts, stall)
        or machine_pause_excuse(facts, stall, pauses)
        or overload_excuse(facts, stall)
        or _rebalance_text(facts, stall.group, stall.consumer_group, (stall.begin, stall.end))
        or (
            "; but other queues delivered, so the client may be the reason"
            if stall.queue and stall.what != "send"
            else ""
        )
    )


def _stall_anomaly(facts: Facts, stall: Stall, text: str, severity: Severity) -> Anomaly:
    """Return the finding for a stall."""
    events = stalled_sends(facts, stall)
    fault = fault_of_stall(facts, stall)
    begin = int(stall.onset or stall.begin)
    interruption = Interruption(begin, int(stall.end), stall.what == "delivery", stall.queue, stall.consumer_group)
    return Anomaly(STALL, severity, text, stall.group, ops=events, core=events, fault=fault, interruption=interruption)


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


# --- Which stalls of a consumer group follow from steps that change its members or partitions?


def _vacancy_excuse(facts: Facts, group: str, consumer_group: str, stall: Span) -> Excuse | None:
    """Return an excuse for a `stall` of deliveries from a broker `group`, if the plan's deployments of consumers had
    left one of its queues without a consumer for nearly all that time; else None."""
    unread_periods = _periods_without_consumer(facts, group, consumer_group, stall)
    if not _spans_explain_stall(facts, _spans_of(unread_periods), stall):
        return None
    events = sorted({period.event for period in unread_periods})
    return Excuse(
        kind=ExcuseKind.NO_CONSUMER,
        source="the step deploy",
        harm=f"that {group} delivered nothing to {consumer_group}",
        evidence=tuple(events[:LISTED]),
        steps=_causing_deployments(facts, unread_periods),
        span_s=span_s(*stall),
    )


def _spans_of(periods: list[Vacancy]) -> list[Span]:
    """Return (begin, end) of each period in which a queue had no consumer."""
    return [(period.begin, period.end) for period in periods]


def _causing_deployments(facts: Facts, periods: list[Vacancy]) -> tuple[str, ...]:
    """Return the ids of the deploy steps during which one of these periods without a consumer began."""
    return tuple(step.id for step in deployments(facts.windows) if any(step.covers(period.begin) for period in periods))


def _rebalance_text(facts: Facts, group: str, consumer_group: str, stall: Span) -> str:
    """Return a clause to append to the finding about a stall if a rebalance of the consumers may explain it; else "".

    No event shows a rebalance, so one is assumed for a grace period after partitions were added or members changed.
    """
    after_new_partitions = _spans_after_new_partitions(facts)
    after_deployments = _spans_after_deployments(facts, group, consumer_group, stall)
    # `consumer_group` is "" if the stall is not that of a consumer group; `group` is the broker group.
    if not consumer_group or not _spans_explain_stall(facts, after_new_partitions + after_deployments, stall):
        return ""
    do_partitions_suffice = _spans_explain_stall(facts, after_new_partitions, stall)
    step = "alter:partitions" if do_partitions_suffice else "deploy"  # as a test plan names these steps
    return f"; but the consumers may have rebalanced after {step}: run again without that step"


def _spans_after_new_partitions(facts: Facts) -> list[Span]:
    """Return the span of each step that added partitions, extended by the grace period."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    additions = [step for step in facts.windows if step.has(Effect.ADDS_PARTITIONS)]
    return [(step.inject_begin, step.inject_end + grace_ns) for step in additions]


def _spans_after_deployments(facts: Facts, replica_group: str, consumer_group: str, stall: Span) -> list[Span]:
    """Return the grace period after each change of consumers, and the spans in which a queue had no consumer."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    after_changes = [(change.time, change.time + grace_ns) for change in member_changes(facts.history, consumer_group)]
    return after_changes + _spans_of(_periods_without_consumer(facts, replica_group, consumer_group, stall))


def _periods_without_consumer(facts: Facts, group: str, consumer_group: str, stall: Span) -> list[Vacancy]:
    """Return the periods that overlap a stall, and in which a queue of the replica group had no running consumer."""
    return [
        vacancy
        for vacancy in vacancies(facts.history, consumer_group)
        if split_queue(vacancy.queue).group == group and vacancy.begin < stall[1] and stall[0] < vacancy.end
    ]


def _spans_explain_stall(facts: Facts, spans: list[Span], stall: Span) -> bool:
    """Tell whether the excused `spans` explain a stall: each part of the stall outside them must be within the allowed
    time without progress."""
    if not spans:
        return False
    allowed_silence_ns = facts.history.meta.progress.window_s * 1e9
    uncovered = subtract_spans(merge_spans(spans), *stall)
    return all(end - begin <= allowed_silence_ns for begin, end in uncovered)
