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

from collections.abc import Iterator, Sequence
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.service.changed_consumers import rebalance_text, vacancy_excuse
from checkers.checks.service.excused_silences import grace_excuses, idle_excuses
from checkers.checks.service.follower_catch_up import catch_up_text
from checkers.checks.service.owed_progress import (
    Obligation,
    last_send,
    obligations,
    participants,
    promotions,
    send_obligations,
)
from checkers.checks.service.stalls import (
    Stall,
    fault_of_stall,
    machine_pause_excuse,
    overload_excuse,
    stall_text,
    starvation_excuse,
)
from checkers.checks.service.waiting_consumers import Readers, readers_of
from checkers.drain_rules import EARLY_END, DrainRule
from checkers.facts.client_absences import disturbed
from checkers.facts.drain import group_scopes, split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.idle_time import IdleTime
from checkers.facts.machine_pauses import clip_spans, machine_pauses, subtract_spans
from checkers.facts.send_answers import groups_without_promises, has_slave
from checkers.facts.served_writes import served_writes
from checkers.facts.serving_conditions import (
    MAX_VOTERS,
    Span,
    merge_spans,
    restarts,
)
from checkers.facts.subscriptions import is_nearly_idle
from checkers.facts.text import seconds_text
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.meta import GRACE_MOST_S, Meta
from checkers.summary import ENDLESS_STALLS
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.PROGRESS_WITH_QUORUM
TITLE: Final = "progress whenever a quorum is reachable"

STALL: Final = "stall"
"""The finding about a group that did not serve although it had to."""
NEVER_RECOVERED: Final = "never-recovered"
"""The finding about a group that did not serve again after all healings."""

IDLE_MOST: Final = 0.1
"""Share of the time in which a group must serve that may pass without any request; more leaves too much unseen."""


PERIODS: Final = 3
"""A window is at least this many periods of the load long."""


def check_progress(facts: Facts) -> Record:
    """Check that each group served whenever a quorum was reachable, and that it recovered after the faults."""
    findings = Findings(NAME, TITLE)
    meta = facts.history.meta
    if not _check_settings(meta, findings):
        return findings.record()
    for doubt in _recording_doubts(facts):
        findings.doubt(doubt)
    has_recovered = _check_recovery(facts, findings)
    all_obligations: list[Obligation] = []
    all_stalls: list[Stall] = []
    for group in sorted(meta.groups):
        for doubt in _voter_doubts(facts, group):
            findings.doubt(doubt)
        group_obligations, stalls = _report_group_stalls(facts, group, findings)
        all_obligations += group_obligations
        all_stalls += stalls
        if not group_obligations and not has_recovered.get(group):
            findings.doubt(f"{group} never owed progress for as long as a window, and nothing shows that it recovered")
    _record_obligations(all_obligations, all_stalls, findings)
    if not all_obligations and all(has_recovered.values()):
        findings.judged_nothing = "progress was never owed for longer than the grace period and a window"
    _record_excused_outages(facts, findings)
    _report_shares(facts, all_obligations, all_stalls, findings)
    for doubt in _fault_doubts(facts):
        findings.doubt(doubt)
    return findings.record()


def _record_obligations(all_obligations: Sequence[Obligation], stalls: Sequence[Stall], findings: Findings) -> None:
    """Store the spans in which groups had to serve with their stalls, and count the stalls that never ended."""
    findings.details["obligations"] = [_obligation_row(obligation, stalls) for obligation in all_obligations]
    findings.counts["obligations"] = len(all_obligations)
    endless_count = sum(not stall.has_ended for stall in stalls)
    if endless_count:
        findings.counts[ENDLESS_STALLS] = endless_count


def _record_excused_outages(facts: Facts, findings: Findings) -> None:
    """Store when groups did not have to serve: restarted nodes waited for a stopped one, or the load was paused."""
    texts = [_awaited_leader_text(facts, group) for group in sorted(facts.history.meta.groups)]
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


def _awaited_leader_text(facts: Facts, group: str) -> str:
    """Return a sentence about an outage that is excused because restarted nodes had to catch up from a node that was
    still down; empty if the group had no such outage."""
    meta = facts.history.meta
    if not meta.claims.restarted_need_leader:
        return ""
    voters = meta.groups[group].electors
    ack_times, _ = _acknowledgement_and_send_times(facts, group)
    startups = [(node, since, until) for node, since, until in restarts(facts) if node in voters]
    for fault in facts.cluster_windows:
        end = min(fault.heal_begin, last_send(facts))
        restarted_at = {node: since for node, since, until in startups if fault.inject_begin <= since < end <= until}
        still_down = [node for node in fault.targets if node in voters and node not in restarted_at]
        allowed_silence_ns = round(meta.progress.window_s * 1e9)
        if not restarted_at or not still_down:
            continue
        last_restart = max(restarted_at.values())
        silences = _gaps_under_load(facts.idle, ack_times, (last_restart, end), allowed_silence_ns)
        if silences:
            return (
                f"For {facts.idle.non_idle_seconds(silences[-1]):.0f} s {group} owed no progress: "
                f"{' and '.join(sorted(restarted_at))} had restarted, and needed {' or '.join(still_down)} to catch up."
            )
    return ""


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
    if silent > 2 * meta.operation_timeout_ns + meta.progress.window_s * 1e9:
        yield f"nobody sent anything in the last {silent / 1e9:.1f} s of the load"


def _voter_doubts(facts: Facts, group: str) -> Iterator[str]:
    """Yield why the quorums of a group cannot be judged."""
    configured = facts.history.meta.groups[group]
    voters = len(configured.electors)
    votes = configured.votes
    if voters > MAX_VOTERS:
        yield f"{group} has more than {MAX_VOTERS} voters, which is not judged"
    if not voters // 2 < votes <= voters:
        yield f"{group}: {votes} votes are not a majority of {voters} voters"


def _fault_doubts(facts: Facts) -> Iterator[str]:
    """Yield the faults whose effect is not recorded or not proven, each as a reason."""
    if opaque := sorted({window.id for window in facts.windows if window.cut is None}):
        yield f"what {', '.join(opaque)} cut is not recorded, so it is not known when progress was owed"
    for window in facts.windows:
        if not window.is_injection_proven:
            yield f"{window.kind} ({window.id}) is not proven, so it is not known when progress was owed"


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


def _report_shares(facts: Facts, owed_in: Sequence[Obligation], stalls: Sequence[Stall], findings: Findings) -> None:
    """Record for which share of the load the groups had to serve, and for which share of that they did. The check is
    undecided if clients sent nothing for too much of that time."""
    loaded_ns = facts.idle.non_idle_ns
    owed_ns = sum(loaded_ns(obligation.begin, obligation.end) for obligation in owed_in)
    stalled_ns = sum(loaded_ns(stall.begin, stall.end) for stall in stalls if stall.what == "send")
    idle_ns = sum(loaded_ns(stall.begin, stall.end) for stall in stalls if stall.what == "idle")
    load_ns = max(1, loaded_ns(facts.span.load_begin, facts.span.load_end) * max(1, len(facts.history.meta.groups)))
    findings.metrics["load under obligation"] = round(owed_ns / load_ns, 4)
    if owed_ns:
        findings.metrics["satisfied"] = round((owed_ns - stalled_ns) / owed_ns, 4)
        findings.metrics["idle s"] = round(idle_ns / 1e9, 3)
    if idle_ns > IDLE_MOST * owed_ns:
        findings.doubt(
            f"for {idle_ns / 1e9:.1f} of {owed_ns / 1e9:.1f} s in which progress was owed nobody asked for any"
        )


def _report_group_stalls(facts: Facts, group: str, findings: Findings) -> tuple[list[Obligation], list[Stall]]:
    """Report the stalls of a group's sends and deliveries. Returns the spans in which it had to serve, and the
    stalls."""
    ack_times, send_times = _acknowledgement_and_send_times(facts, group)
    allowed_ns = _allowed_silence_ns(facts, send_times)
    all_obligations = send_obligations(facts, group)
    silences = gaps(ack_times, facts.span.load_begin, facts.span.load_end, allowed_ns)
    findings.excuses += grace_excuses(facts, all_obligations, silences, allowed_ns)

    long_enough = [span for span in all_obligations if facts.idle.non_idle_ns(span.begin, span.end) > allowed_ns]
    stalls: list[Stall] = []
    for obligation in long_enough:
        stalls += _send_stalls(facts, obligation, ack_times, send_times, allowed_ns)
    stalls += _stalls_of_all_readers(facts, group, allowed_ns)
    _report_longest_first(facts, [stall for stall in stalls if stall.what != "idle"], findings)
    return long_enough, stalls


def _allowed_silence_ns(facts: Facts, send_times: Int) -> int:
    """Return for how long a group may acknowledge nothing: the configured window, or several of the usual intervals
    between its sends if that is longer."""
    send_interval_ns = float(np.median(np.diff(facts.idle.load_times(send_times)))) if len(send_times) > 2 else 0.0
    return max(round(facts.history.meta.progress.window_s * 1e9), round(PERIODS * send_interval_ns))


def _stalls_of_all_readers(facts: Facts, group: str, allowed_ns: int) -> Iterator[Stall]:
    """Yield the stalls of a replica group's deliveries to each consumer group, and to the other readers."""
    meta = facts.history.meta
    if is_nearly_idle(meta, group):  # no newer message is delivered while one waits for its redelivery
        allowed_ns += round((meta.claims.redelivery_s or 0) * 1e9)
    workload_has_messages = meta.traits.sends_messages
    if workload_has_messages:
        for readers in readers_of(facts, _queues_of(facts, group)):
            yield from _delivery_stalls(facts, group, readers, allowed_ns + readers.usual_ns)


def _report_longest_first(facts: Facts, stalls: Sequence[Stall], findings: Findings) -> None:
    """Report each stall, beginning with the longest."""
    pauses = machine_pauses(facts) if stalls else ()
    for stall in sorted(stalls, key=lambda stall: stall.end - stall.begin, reverse=True):
        _report_stall(facts, stall, pauses, findings)


def _send_stalls(facts: Facts, owed: Obligation, ack_times: Int, send_times: Int, allowed_ns: int) -> Iterator[Stall]:
    """Yield the times longer than `allowed_ns` in which a group had to serve and acknowledged nothing.

    A stall counts from its first send. If too little time is left after that, it has the kind "idle".
    """
    group = owed.group
    is_sparse = is_nearly_idle(facts.history.meta, group)
    for gap_begin, gap_end in _gaps_under_load(facts.idle, ack_times, (owed.begin, owed.end), allowed_ns):
        first_attempt = np.searchsorted(send_times, gap_begin, side="right")
        attempts = send_times[first_attempt : np.searchsorted(send_times, gap_end)]
        if is_sparse and len(attempts) < 2:  # nothing shows how long a single failure lasted
            continue
        begin = max(gap_begin, int(attempts[0])) if len(attempts) else gap_end
        if facts.idle.non_idle_ns(begin, gap_end) > allowed_ns:
            last_ack = _last_before(ack_times, begin)
            onset = int(send_times[np.searchsorted(send_times, last_ack)])
            has_ended = bool((ack_times >= gap_end).any())
            yield Stall(group, "send", begin, gap_end, len(attempts), has_ended=has_ended, onset=onset)
        else:
            yield Stall(group, "idle", gap_begin, begin)


def _delivery_stalls(facts: Facts, group: str, readers: Readers, allowed_ns: int) -> Iterator[Stall]:
    """Yield the times longer than `allowed_ns` in which a group had to deliver, and waiting readers got nothing."""
    delivery_times = readers.got
    ready_at = readers.acked  # for each message
    delivered_at = readers.first
    for since, until in _spans_that_owe_deliveries(facts, group):
        for gap_begin, gap_end in gaps(delivery_times, since, until, allowed_ns):
            waiting_since, backlog = readers.waited(gap_begin, gap_end, allowed_ns)
            if gap_end - waiting_since <= allowed_ns:
                continue
            oldest_undelivered = int(ready_at[delivered_at >= gap_end].min())
            onset = max(_last_before(delivery_times, waiting_since), oldest_undelivered)
            has_ended = readers.last_got >= gap_end
            yield Stall(group, "delivery", waiting_since, gap_end, backlog, readers.consumer_group, has_ended, onset)


def _spans_that_owe_deliveries(facts: Facts, group: str) -> Iterator[Span]:
    """Yield the spans in which a group must deliver messages, without waits for redeliveries in pauses of the load."""
    excused = _idle_redelivery_spans(facts)
    for obligation in obligations(facts, group, every_client=True):
        yield from subtract_spans(excused, obligation.begin, obligation.end)


def _idle_redelivery_spans(facts: Facts) -> list[Span]:
    """Return the pauses of the load in which consumers may rightly get nothing: from a fault until the broker must have
    repeated the deliveries that it interrupted. Under load, newer messages would be delivered meanwhile."""
    meta = facts.history.meta
    if not meta.claims.redelivery_s:
        return []
    wait_ns = round((meta.progress.grace_s + meta.claims.redelivery_s) * 1e9)
    spans: list[Span] = []
    for fault in facts.cluster_windows:
        if fault.may_disturb_service():
            fault_end = fault.heal_end if fault.heal_seen else fault.inject_end
            spans += clip_spans(facts.idle.spans, fault.inject_begin, fault_end + wait_ns)
    return merge_spans(spans)


def _gaps_under_load(idle: IdleTime, ack_times: Int, span: Span, allowed_ns: int) -> list[Span]:
    """Return the parts of a span without an acknowledgement in which the load ran for longer than `allowed_ns`."""
    return [gap for gap in gaps(ack_times, *span, allowed_ns) if idle.non_idle_ns(*gap) > allowed_ns]


def _last_before(instants: Int, instant: int) -> int:
    """Return the last of some instants up to another one; 0 if there is none."""
    return int(instants[instants <= instant].max(initial=0))


def gaps(done: Int, begin: int, end: int, window: int) -> list[tuple[int, int]]:
    """Return the spans longer than a window within `[begin, end]` that hold none of the (sorted) instants."""
    inside = done[np.searchsorted(done, begin, side="left") : np.searchsorted(done, end, side="right")]
    edges = np.concatenate([[begin], inside, [end]])
    wide = np.flatnonzero(np.diff(edges) > window)
    return [(int(edges[place]), int(edges[place + 1])) for place in wide]


def _acknowledgement_and_send_times(facts: Facts, group: str) -> tuple[Int, Int]:
    """Return the sorted times of a group's acknowledgements, and of the sends that may have reached it.

    If a group never acknowledges because the plan gives it no slave, every stored message counts as acknowledged.
    """
    sends = facts.history.sends
    time = facts.history.events.time
    is_to_group = _queues_of(facts, group)[facts.send_queue]
    cannot_acknowledge = not has_slave(facts, group) and group in groups_without_promises(facts)
    is_success = facts.is_acknowledged_by_send | facts.weak if cannot_acknowledge else served_writes(facts)
    successes = np.flatnonzero(is_success & is_to_group & (sends.returned >= 0))
    begun = time[sends.invoked]
    is_client_down = disturbed(facts.history, facts.windows, sends.process, begun, begun) & ~is_success
    may_be_to_group = is_to_group | (facts.send_queue < 0)  # the queue may be unknown
    ack_times = np.sort(time[sends.returned[successes]])
    send_times = np.sort(begun[may_be_to_group & ~is_client_down])
    return ack_times, send_times


def _queues_of(facts: Facts, group: str) -> Mask:
    """Return a mask, indexed by queue number, of the queues that a group stores.

    An extra last element serves the index -1, "no queue". It is set in a workload without messages, where no write
    has a queue.
    """
    is_in_group = [facts.group_of(number) == group for number in range(len(facts.history.queues))]
    includes_no_queue = not facts.history.meta.traits.sends_messages
    return np.array([*is_in_group, includes_no_queue])


def _report_stall(facts: Facts, stall: Stall, pauses: Sequence[Span], findings: Findings) -> None:
    """Report a stall as a violation, or as undecided if the machine, the load or a rebalance may explain it."""
    span = (stall.begin, stall.end)
    if vacancy := vacancy_excuse(facts, stall.group, stall.consumer_group, span):
        findings.excuses.append(vacancy)
        return
    excuse = (
        starvation_excuse(facts, stall)
        or machine_pause_excuse(facts, stall, pauses)
        or overload_excuse(facts, stall)
        or rebalance_text(facts, stall.group, stall.consumer_group, span)
    )
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    text = stall_text(facts, stall) + excuse
    ops = _stalled_sends(facts, stall)
    findings.found(
        Anomaly(STALL, severity, text, scope=stall.group, ops=ops, core=ops, fault=fault_of_stall(facts, stall))
    )


def _stalled_sends(facts: Facts, stall: Stall) -> tuple[int, ...]:
    """Return the event indices of the first two sends to a group during its stall, as evidence for the finding."""
    sends = facts.history.sends
    time = facts.history.events.time
    to_group = np.flatnonzero(_queues_of(facts, stall.group)[facts.send_queue])
    begun = time[sends.invoked[to_group]]
    inside = to_group[(begun >= stall.begin) & (begun < stall.end)]
    return tuple(event for row in inside[:2].tolist() for event in sends.events_of(row))


def _check_recovery(facts: Facts, findings: Findings) -> dict[str, bool]:
    """Return for each group whether it recovered after all faults were healed, and report those that did not."""
    ready_groups: dict[str, bool] = {}
    for group in sorted(facts.history.meta.groups):
        was_ready = facts.drain.step(DrainRule.READY, group_scopes(group))
        ready_groups[group] = was_ready is True
        if was_ready is None:
            findings.doubt(f"{group}: the drain never said whether it became ready")
        elif not was_ready and facts.history.lab(EARLY_END):
            findings.doubt(f"{group} was not ready when the lab stopped waiting (drain.stop_at_violation)")
        elif not was_ready:
            findings.found(_never_ready(facts, group))
        elif anomaly := _hang(facts, group):
            ready_groups[group] = False
            findings.found(anomaly)
    return ready_groups


def _never_ready(facts: Facts, group: str) -> Anomaly:
    """Return the finding for a group that did not become ready in the drain. It is undecided if the group could not
    recover by itself, may not have been healed, or was still catching up."""
    scopes = group_scopes(group)
    excuse = ""
    if lost := _why_unrecoverable(facts, group):
        excuse = f"; {lost}"
    elif not _is_healed(facts, group):
        excuse = "; whether everything was healed is not proven"
    if catching_up := catch_up_text(facts, group, facts.drain.time(DrainRule.READY, scopes)):
        excuse += f"; it served, and was only late: {catching_up}"
    text = f"{group} did not become ready after everything was healed: {facts.drain.detail(DrainRule.READY, scopes)}"
    ops = tuple(step.index for (rule, _), step in facts.drain.steps.items() if rule == DrainRule.READY and not step.ok)
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    return Anomaly(NEVER_RECOVERED, severity, text + excuse, scope=group, ops=ops, core=ops)


def _is_healed(facts: Facts, group: str) -> bool:
    """Tell whether it is proven that no fault acted any more in the drain, and that all nodes ran."""
    for rule in (DrainRule.HEALED, DrainRule.ALL_RUNNING):
        if not facts.drain.step(rule, group_scopes(group)):
            return False
    for fault in facts.windows:
        is_proven_over = fault.is_healing_proven and (fault.is_injection_proven or not fault.permanent)
        hit_only_excluded_nodes = set(fault.targets) <= facts.drain.excluded
        if not is_proven_over and not hit_only_excluded_nodes:
            return False
    return True


def hangs(facts: Facts) -> list[Anomaly]:
    """Return a finding for each group that never served again after everything was healed."""
    return [anomaly for group in sorted(facts.history.meta.groups) if (anomaly := _hang(facts, group))]


def _hang(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group never served again, or did so only after a restart."""
    return _endless_silence(facts, group) or _hang_ended_by_restart(facts, group)


def _hang_ended_by_restart(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group served again only after the lab had restarted all its nodes.

    None if the lab did not wait for the allowed recovery time, or if followers were still catching up. The finding is
    undecided if a lack of CPU or a pause of the machine may explain it.
    """
    restart = facts.restart
    meta = facts.history.meta
    if (
        restart is None
        or group not in restart.cured
        or not _is_healed(facts, group)
        or _why_unrecoverable(facts, group)
    ):
        return None
    hang = next(hang for hang in restart.hangs if hang.group == group)
    if hang.waited_s <= _allowed_recovery_s(meta):
        return None
    scopes = group_scopes(group)
    not_ready = facts.drain.detail(DrainRule.READY, scopes)
    if not_ready and catch_up_text(facts, group, facts.drain.time(DrainRule.READY, scopes)):
        return None
    stall = Stall(group, "send", hang.time - round(hang.waited_s * 1e9), hang.time)
    excuse = starvation_excuse(facts, stall) or machine_pause_excuse(facts, stall, machine_pauses(facts))
    state = not_ready or "a queue acknowledged no end marker"
    text = f"{group} did not recover without a restart: after {hang.waited_s:.0f} s without a fault, {state}{excuse}"
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    return Anomaly(NEVER_RECOVERED, severity, text, scope=group, ops=(hang.index,), core=(hang.index,))


def _allowed_recovery_s(meta: Meta) -> float:
    """Return how long a healed group may take until it has shown that it serves."""
    return max(meta.progress.grace_s, meta.claims.recovery_s) + meta.progress.window_s


def _endless_silence(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group acknowledged nothing, not even the drain's end markers, for longer than its
    recovery may take."""
    all_markers = [step for step in facts.drain.steps.values() if step.rule == DrainRule.END_MARKER]
    markers = [step for step in all_markers if split_queue(step.scope).group == group]
    has_acknowledged = any(step.ok for step in markers)
    if not markers or has_acknowledged or not _must_serve_again(facts, group):
        return None
    end = max(step.time for step in markers)
    since = _silent_since(facts, group, end)
    if facts.idle.non_idle_ns(since, end) <= _allowed_recovery_s(facts.history.meta) * 1e9:
        return None
    text = (
        f"{group} never served again, although no fault was left: it acknowledged nothing from {seconds_text(since)} "
        f"until the lab gave up at {seconds_text(end)}"
    )
    if not_ready := facts.drain.detail(DrainRule.READY, group_scopes(group)):
        text += f"; {not_ready}"
    stall = Stall(group, "send", since, end)
    excuse = starvation_excuse(facts, stall) or machine_pause_excuse(facts, stall, machine_pauses(facts))
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    ops = tuple(step.index for step in markers)
    return Anomaly(NEVER_RECOVERED, severity, text + excuse, scope=group, ops=ops, core=ops)


def _must_serve_again(facts: Facts, group: str) -> bool:
    """Tell whether a group had all that it needs to acknowledge sends in the drain."""
    if not _is_healed(facts, group) or _why_unrecoverable(facts, group):
        return False
    if facts.history.meta.abilities.owes_progress:
        return True
    # Without a stated quorum it is not known how many stores a group may lose, or whether it can acknowledge at all.
    is_damaged = any(fault.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE) for fault in facts.windows)
    return not is_damaged and group not in groups_without_promises(facts)


def _silent_since(facts: Facts, group: str, end: int) -> int:
    """Return from when on a group is proven not to have served, after its last acknowledgement, fault and restart."""
    scopes = group_scopes(group)
    acknowledged, sent = _acknowledgement_and_send_times(facts, group)
    fault_ends = [fault.heal_end if fault.heal_seen else fault.inject_end for fault in facts.cluster_windows]
    restart_ends = [until for _, _, until in restarts(facts)]
    drain_restart = facts.drain.time(DrainRule.RESTARTED, scopes)
    since = max(_last_before(acknowledged, end), *fault_ends, *restart_ends, drain_restart)
    if facts.drain.step(DrainRule.READY, scopes):  # the nodes reported to be ready, so only a send shows otherwise
        return int(sent[sent >= since].min(initial=end))
    return since


def _why_unrecoverable(facts: Facts, group: str) -> str:
    """Return why a group need not recover by itself, whatever is healed, for example since too many of its voters lost
    their disks. Empty if it must."""
    meta = facts.history.meta
    roles = participants(facts, group, int(NEVER))
    destroyed = {node for window in facts.windows if window.has(Effect.LOSES_STORE) for node in window.targets}
    for nodes, needed in ((roles.voters, roles.quorum), *roles.needed_roles):
        gone = [node for node in nodes if node in destroyed and node in facts.drain.excluded]
        if gone and len(nodes) - len(gone) < needed:
            return f"{', '.join(gone)} lost their disks, and no quorum of {needed} is left to agree on others"
    if meta.elects(group) in ("by-hand", "never") and (destroyed & set(roles.voters) or promotions(facts, group)):
        return f"a node was destroyed or promoted, and only an operator can give the {meta.words.leader} its role"
    return ""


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
