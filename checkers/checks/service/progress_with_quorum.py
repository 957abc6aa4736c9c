"""C15, progress-with-quorum: does a group work whenever it must?

The topology and the faults determine at each instant whether a group has to serve (`serving_conditions.must_serve`).
Once that has held for the grace period, every window of a fixed length must see a send answered SEND_OK, and a delivery
where messages wait; otherwise the group has stalled. A group that was not ready at the drain's deadline never
recovered, unless it served and its followers were still catching up (`follower_catch_up.py`). Nor did one that
acknowledged nothing any more, or recovered only by a restart; that alone is judged on a system that promises no time
for its recovery. For sends, grace periods and windows do not run while the load is idle. Takes O(n log n) time in
operations, plus the number of changes of conditions.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.service.changed_consumers import rebalance_text, vacancy_excuse
from checkers.checks.service.degradation_excuses import degradation_excuses
from checkers.checks.service.excused_silences import idle_excuses
from checkers.checks.service.far_clients import distance_text
from checkers.checks.service.follower_catch_up import catch_up_text
from checkers.checks.service.owed_progress import (
    Obligation,
    last_send,
)
from checkers.checks.service.queue_stalls import queue_stalls
from checkers.checks.service.repeated_grace import repeated_grace_excuses
from checkers.checks.service.stall_search import (
    GroupSends,
    acknowledgement_and_send_times,
    end_of_fault,
    gaps_under_load,
    last_before,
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
from checkers.checks.service.unrecoverable_groups import why_unrecoverable
from checkers.drain_rules import EARLY_END, DrainRule
from checkers.facts.drain import Step, group_scopes, split_queue
from checkers.facts.early_ends import without_last_failures
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.machine import excused_ns, stalled_spans
from checkers.facts.send_answers import groups_without_promises
from checkers.facts.serving_conditions import (
    MAX_VOTERS,
    Span,
    restarts,
)
from checkers.facts.text import seconds_text
from checkers.history.meta import GRACE_MOST_S, Meta
from checkers.summary import ENDLESS_STALLS
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.PROGRESS_WITH_QUORUM
TITLE: Final = "progress whenever a quorum is reachable"

PROVEN_STALLS: Final = "proven stalls"  # in the details: the group, begin and end in ns of each
STALL: Final = "stall"
"""The finding about a group that did not serve although it had to."""
NEVER_RECOVERED: Final = "never-recovered"
"""The finding about a group that did not serve again after all healings."""

MAX_SHARE_WITHOUT_SENDS: Final = 0.1
"""Share of the time in which a group must serve that may pass without any request; more leaves too much unseen."""


def check_progress(facts: Facts) -> Record:
    """Check that each group served whenever a quorum was reachable, and that it recovered after the faults."""
    facts = without_last_failures(facts)
    findings = Findings(NAME, TITLE)
    if _check_settings(facts.history.meta, findings):
        _mark_undecided(_recording_doubts(facts), findings)
        recovered_by_group = _check_recovery(facts, findings)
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
    for group in sorted(facts.history.meta.groups):
        _mark_undecided(_voter_doubts(facts, group), findings)
        group_obligations, stalls = _report_group_stalls(facts, group, findings)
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
    texts = [_blocked_restart_text(facts, group) for group in sorted(facts.history.meta.groups)]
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


def check_no_hang(facts: Facts) -> Record:
    """Check only that each group served again after all faults were healed. This applies to every system, also to one
    that promises no time for its recovery."""
    findings = Findings(NAME, TITLE)
    for anomaly in hangs(facts):
        findings.found(anomaly)
    return findings.record()


def _blocked_restart_text(facts: Facts, group: str) -> str:
    """Return a sentence about an outage that is excused because restarted nodes had to catch up from a node that was
    still down; empty if the group had no such outage."""
    if not facts.history.meta.claims.restarted_need_leader:
        return ""
    blocked_restarts = _BlockedRestarts(facts, group)
    for fault in facts.cluster_windows:
        if text := blocked_restarts.outage_text(fault):
            return text
    return ""


class _BlockedRestarts:
    """Finds the outages in which a group's restarted voters could not catch up, because another one was still down."""

    def __init__(self, facts: Facts, group: str) -> None:
        self._facts = facts
        self._group = group
        self._voters = facts.history.meta.groups[group].electors
        self._ack_times, _ = acknowledgement_and_send_times(facts, group)
        self._startups = [(node, begin, end) for node, begin, end in restarts(facts) if node in self._voters]

    def outage_text(self, fault: Window) -> str:
        """Describe an outage in which restarted voters waited for a target of this fault; empty if there was none."""
        fault_end = min(fault.heal_begin, last_send(self._facts))
        restarted_at = self._unfinished_restarts(fault.inject_begin, fault_end)
        still_down = [node for node in fault.targets if node in self._voters and node not in restarted_at]
        if not restarted_at or not still_down:
            return ""
        reason = f"{' and '.join(sorted(restarted_at))} had restarted, and needed {' or '.join(still_down)} to catch up"
        return self._silence_text((max(restarted_at.values()), fault_end), reason)

    def _unfinished_restarts(self, since: int, until: int) -> dict[str, int]:
        """Return {voter: time of its restart} for the voters that restarted in a span and were not up by its end."""
        return {node: begin for node, begin, end in self._startups if since <= begin < until and end >= until}

    def _silence_text(self, span: Span, reason: str) -> str:
        """Describe the last overlong gap between acknowledgements in a span, excused by `reason`; "" without one."""
        idle = self._facts.idle
        allowed_ns = round(self._facts.history.meta.progress.window_s * 1e9)
        silences = gaps_under_load(idle, self._ack_times, span, allowed_ns)
        if not silences:
            return ""
        return f"For {idle.non_idle_seconds(silences[-1]):.0f} s {self._group} owed no progress: {reason}."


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


def _report_group_stalls(facts: Facts, group: str, findings: Findings) -> tuple[list[Obligation], list[Stall]]:
    """Report when a group's sends or deliveries made no progress (stalls), and record the excused times. Return the
    spans in which it had to serve, and all stalls, including the unreported ones without any request."""
    sends = GroupSends(facts, group)
    findings.excuses += sends.excused_silences()
    stalls = [*sends.stalls(), *stalls_of_all_readers(facts, group, sends.allowed_silence_ns, findings.excuses)]
    stalls = [stall for stall in stalls if not is_machines_stall(facts, stall, sends.allowed_silence_ns)]
    with_requests = [stall for stall in stalls if stall.what != "idle"]  # "idle": clients requested nothing
    with_requests += queue_stalls(facts, group, sends.allowed_silence_ns, stalls, findings.excuses)
    _report_longest_first(facts, with_requests, findings)
    findings.excuses += degradation_excuses(facts, group, reported=with_requests)
    findings.excuses += repeated_grace_excuses(facts, group, reported=with_requests)
    return sends.long_obligations(), stalls


def _report_longest_first(facts: Facts, stalls: Sequence[Stall], findings: Findings) -> None:
    """Report each stall, beginning with the longest."""
    pauses = stalled_spans(facts) if stalls else ()
    for stall in sorted(stalls, key=lambda stall: stall.end - stall.begin, reverse=True):
        _report_stall(facts, stall, pauses, findings)


def _report_stall(facts: Facts, stall: Stall, pauses: Sequence[Span], findings: Findings) -> None:
    """Add a finding for a stall, or only an excuse if the plan had stopped all consumers of a queue."""
    excuse = vacancy_excuse(facts, stall.group, stall.consumer_group, (stall.begin, stall.end))
    if excuse:
        findings.excuses.append(excuse)
        return
    anomaly = _stall_anomaly(facts, stall, other_cause=_other_cause_text(facts, stall, pauses))
    findings.found(anomaly)
    if anomaly.severity is Severity.VIOLATION:
        findings.details.setdefault(PROVEN_STALLS, []).append([stall.group, int(stall.begin), int(stall.end)])


def _other_cause_text(facts: Facts, stall: Stall, pauses: Sequence[Span]) -> str:
    """Return a clause about the first cause outside the brokers that may explain a stall; empty if none does."""
    if stall.were_consumers_busy:
        return "; but consumers were busy with other queues: shorten load.handling"
    return (
        starvation_excuse(facts, stall)
        or machine_pause_excuse(facts, stall, pauses)
        or overload_excuse(facts, stall)
        or rebalance_text(facts, stall.group, stall.consumer_group, (stall.begin, stall.end))
        or ("; but other queues delivered, so the client may be the reason" if stall.queue else "")
    )


def _stall_anomaly(facts: Facts, stall: Stall, other_cause: str) -> Anomaly:
    """Return the finding for a stall: undecided if it may have another cause, and otherwise a violation."""
    severity = Severity.UNDECIDED if other_cause else Severity.VIOLATION
    text = stall_text(facts, stall) + other_cause
    events = stalled_sends(facts, stall)
    return Anomaly(
        STALL, severity, text, scope=stall.group, ops=events, core=events, fault=fault_of_stall(facts, stall)
    )


def _check_recovery(facts: Facts, findings: Findings) -> dict[str, bool]:
    """Return for each group whether it recovered after all faults were healed, and report those that did not. It must
    have passed the readiness check of the run's final phase (`drain`), and then really have served."""
    recovered_by_group: dict[str, bool] = {}
    for group in sorted(facts.history.meta.groups):
        was_ready = facts.drain.step(DrainRule.READY, group_scopes(group))  # the recorded result, or None
        recovered_by_group[group] = was_ready is True
        if was_ready is None:
            findings.doubt(f"{group}: the drain never said whether it became ready")
        elif not was_ready and facts.history.lab(EARLY_END):
            findings.doubt(f"{group} was not ready when the lab stopped waiting (drain.stop_at_violation)")
        elif not was_ready:
            findings.found(_never_ready_anomaly(facts, group))
        elif anomaly := _hang_finding(facts, group):
            recovered_by_group[group] = False
            findings.found(anomaly)
    return recovered_by_group


def _never_ready_anomaly(facts: Facts, group: str) -> Anomaly:
    """Return the finding for a group that did not become ready at the end of the run."""
    text = f"{group} did not become ready after everything was healed: {_readiness_problem(facts, group)}"
    events = facts.drain.failure_events(DrainRule.READY, group_scopes(group))
    return _never_recovered_anomaly(group, text, doubt=_readiness_doubts(facts, group), events=events)


def _readiness_doubts(facts: Facts, group: str) -> str:
    """Return clauses, each after "; ", that tell why a group may not be to blame for not becoming ready."""
    doubts = ""
    if reason := why_unrecoverable(facts, group):
        doubts = f"; {reason}"
    elif not _is_healed(facts, group):
        doubts = "; whether everything was healed is not proven"
    if progress := _final_catch_up_text(facts, group):
        doubts += f"; it served, and was only late: {progress}"
    gave_up_at = facts.drain.time(DrainRule.READY, group_scopes(group))
    if excused_ns(facts, gave_up_at - round(_allowed_recovery_s(facts.history.meta) * 1e9), gave_up_at):
        doubts += "; this machine stalled at the end of that wait"
    return doubts


def _readiness_problem(facts: Facts, group: str) -> str:
    """Return the recorded reason why a group was not ready at the end of the run; empty without one."""
    return facts.drain.detail(DrainRule.READY, group_scopes(group))


def _final_catch_up_text(facts: Facts, group: str) -> str:
    """Describe how followers were catching up when the lab stopped waiting for their group; empty if they were not."""
    return catch_up_text(facts, group, deadline=facts.drain.time(DrainRule.READY, group_scopes(group)))


def _never_recovered_anomaly(group: str, text: str, *, doubt: str, events: tuple[int, ...]) -> Anomaly:
    """Return the finding that a group did not recover. `doubt` says why the group may not be to blame, which makes the
    finding undecided; with "" it is a violation."""
    severity = Severity.UNDECIDED if doubt else Severity.VIOLATION
    return Anomaly(NEVER_RECOVERED, severity, text + doubt, scope=group, ops=events, core=events)


def _slow_machine_text(facts: Facts, group: str, begin: int, end: int) -> str:
    """Return a clause if a lack of CPU or a pause of the machine may explain a group's outage; else ""."""
    stall = Stall(group, what="send", begin=begin, end=end)
    return starvation_excuse(facts, stall) or machine_pause_excuse(facts, stall, stalled_spans(facts))


def _is_healed(facts: Facts, group: str) -> bool:
    """Tell whether all faults were provably over, and all nodes running, in the final phase of the run (`drain`)."""
    final_checks = (DrainRule.HEALED, DrainRule.ALL_RUNNING)
    has_lab_confirmed = all(facts.drain.step(rule, group_scopes(group)) for rule in final_checks)
    return has_lab_confirmed and all(_is_over(facts, fault) for fault in facts.windows)


def _is_over(facts: Facts, fault: Window) -> bool:
    """Tell whether a fault is proven to be over, or hit only nodes that the plan has removed for good."""
    removed_nodes = facts.drain.excluded
    if set(fault.targets) <= removed_nodes:
        return True
    if fault.permanent and not fault.is_injection_proven:  # nobody knows in which state it left its targets
        return False
    return fault.is_healing_proven


def hangs(facts: Facts) -> list[Anomaly]:
    """Return a finding for each group that never served again after everything was healed."""
    return [anomaly for group in sorted(facts.history.meta.groups) if (anomaly := _hang_finding(facts, group))]


def _hang_finding(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group never served again, or did so only after a restart."""
    return _endless_outage_finding(facts, group) or _hang_ended_by_restart(facts, group)


def _hang_ended_by_restart(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group served again only after the lab had restarted all its nodes."""
    restart = facts.restart
    if restart is None or group not in restart.cured or not _can_recover_alone(facts, group):
        return None
    hang = next(hang for hang in restart.hangs if hang.group == group)
    if _was_restarted_too_early(facts, group, hang.waited_s):
        return None
    return _needed_restart_anomaly(facts, group, waited_s=hang.waited_s, gave_up_at=hang.time, event=hang.index)


def _can_recover_alone(facts: Facts, group: str) -> bool:
    """Tell whether all faults were healed, and left no damage that only an operator can repair."""
    return _is_healed(facts, group) and not why_unrecoverable(facts, group)


def _was_restarted_too_early(facts: Facts, group: str, waited_s: float) -> bool:
    """Tell whether the lab restarted a group that might still have recovered: it had waited no longer than a recovery
    may take, or the group had failed the readiness check while its followers were still catching up."""
    if waited_s <= _allowed_recovery_s(facts.history.meta):
        return True
    return bool(_readiness_problem(facts, group) and _final_catch_up_text(facts, group))  # each is "" if not so


def _needed_restart_anomaly(facts: Facts, group: str, *, waited_s: float, gave_up_at: int, event: int) -> Anomaly:
    """Return the finding for a group that the lab restarted after waiting in vain for its recovery."""
    doubt = _slow_machine_text(facts, group, begin=gave_up_at - round(waited_s * 1e9), end=gave_up_at)
    problem = _readiness_problem(facts, group) or "a queue acknowledged no end marker"
    text = f"{group} did not recover without a restart: after {waited_s:.0f} s without a fault, {problem}"
    return _never_recovered_anomaly(group, text, doubt=doubt, events=(event,))


def _allowed_recovery_s(meta: Meta) -> float:
    """Return how long a healed group may take to acknowledge a send: the longer of the grace period and the system's
    promised recovery time, plus the time that is always allowed between two acknowledgements (`window_s`)."""
    return max(meta.progress.grace_s, meta.claims.recovery_s) + meta.progress.window_s


def _endless_outage_finding(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a group never acknowledged a send again after its faults were healed; else None.

    The lab finishes by sending an end marker to each queue. All of these must have failed, and the outage must have
    lasted longer than the allowed recovery time.
    """
    markers = _end_markers(facts, group)
    if not markers or any(marker.ok for marker in markers) or not _was_able_to_serve(facts, group):
        return None
    end = max(marker.time for marker in markers)
    since = _final_outage_begin(facts, group, end)
    if facts.idle.non_idle_ns(since, end) <= _allowed_recovery_s(facts.history.meta) * 1e9:
        return None
    return _silence_anomaly(facts, group, since, end, events=tuple(marker.index for marker in markers))


def _end_markers(facts: Facts, group: str) -> list[Step]:
    """Return the lab's attempts to send a last message (end marker) to each queue of a group."""
    markers = [step for step in facts.drain.steps.values() if step.rule == DrainRule.END_MARKER]
    return [marker for marker in markers if split_queue(marker.scope).group == group]


def _silence_anomaly(facts: Facts, group: str, since: int, end: int, events: tuple[int, ...]) -> Anomaly:
    """Return the finding for a healed group that acknowledged nothing between two times."""
    text = (
        f"{group} never served again, although no fault was left: it acknowledged nothing from {seconds_text(since)} "
        f"until the lab gave up at {seconds_text(end)}"
    )
    if problem := _readiness_problem(facts, group):
        text += f"; {problem}"
    doubt = distance_text(facts, group) or _slow_machine_text(facts, group, since, end)
    return _never_recovered_anomaly(group, text, doubt=doubt, events=events)


def _was_able_to_serve(facts: Facts, group: str) -> bool:
    """Tell whether a replica group could be expected to acknowledge sends at the end of the run. All faults must be
    healed, with no damage left that needs an operator."""
    if not _can_recover_alone(facts, group):
        return False
    is_quorum_known = facts.history.meta.abilities.owes_progress  # set if the run says which nodes a send needs
    # With an unknown quorum, any damaged store may have been one too many.
    return is_quorum_known or _is_intact_and_can_acknowledge(facts, group)


def _is_intact_and_can_acknowledge(facts: Facts, group: str) -> bool:
    """Tell whether no store in the cluster was damaged, and this group is able to give full acknowledgements. The
    `groups_without_promises` are not: they gave only weaker answers, even before the first fault."""
    is_damaged = any(fault.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE) for fault in facts.windows)
    return not is_damaged and group not in groups_without_promises(facts)


def _final_outage_begin(facts: Facts, group: str, end: int) -> int:
    """Return when a replica group's final outage, which lasted until `end`, provably began: after its last
    acknowledgement, and after all faults and restarts. If the group looked healthy, it began with the next send."""
    ack_times, send_times = acknowledgement_and_send_times(facts, group)
    since = max(last_before(ack_times, end), _last_disturbance(facts, group))
    looked_healthy = facts.drain.step(DrainRule.READY, group_scopes(group))  # the result of the final readiness check
    if looked_healthy:  # then only a failed send shows an outage
        return int(send_times[send_times >= since].min(initial=end))
    return since


def _last_disturbance(facts: Facts, group: str) -> int:
    """Return when the last fault or restart ended, including a restart of the group at the end of the run."""
    fault_ends = [end_of_fault(fault) for fault in facts.cluster_windows]
    restart_ends = [end for _node, _begin, end in restarts(facts)]
    final_restart = facts.drain.time(DrainRule.RESTARTED, group_scopes(group))
    return max([*fault_ends, *restart_ends, final_restart])


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_progress,
    question="Does a group serve whenever the nodes that a send needs are connected?",
    runs="required in RocketMQ's mode `dledger`, and where a system file says how long a stall may last",
    applies=lambda facts: facts.history.meta.abilities.owes_progress,
    required_if=lambda meta: meta.abilities.owes_progress,
    findings={
        "stall": "The group acknowledged or delivered nothing although it had a quorum for the grace period.",
        "never-recovered": "The group did not become ready, or never served again, after all faults were healed.",
    },
)
