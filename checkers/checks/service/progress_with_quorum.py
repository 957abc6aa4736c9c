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
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import TOLERATED, Effect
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
    settings = meta.progress
    findings.metrics["grace s"] = settings.grace_s
    findings.metrics["window s"] = settings.window_s
    if settings.grace_s > GRACE_MOST_S and not settings.because:
        findings.doubt(
            f"a grace period of {settings.grace_s:g} s hides stalls: more than {GRACE_MOST_S:g} s must be explained by "
            "the timers it follows from"
        )
    if not (settings.grace_s >= 0 and settings.window_s > 0):
        findings.doubt("the grace period and the window must be positive")
        return findings.record()
    for doubt in _recording_doubts(facts):
        findings.doubt(doubt)
    ready = _recovered(facts, findings)
    all_obligations: list[Obligation] = []
    all_stalls: list[Stall] = []
    for group in sorted(meta.groups):
        for doubt in _voter_doubts(facts, group):
            findings.doubt(doubt)
        group_obligations, stalls = _judge(facts, group, findings)
        all_obligations += group_obligations
        all_stalls += stalls
        if not group_obligations and not ready.get(group):
            findings.doubt(f"{group} never owed progress for as long as a window, and nothing shows that it recovered")
    findings.details["obligations"] = [_obligation_row(obligation, all_stalls) for obligation in all_obligations]
    findings.counts["obligations"] = len(all_obligations)
    if endless := sum(not stall.has_ended for stall in all_stalls):
        findings.counts[ENDLESS_STALLS] = endless
    if not all_obligations and all(ready.values()):
        findings.judged_nothing = "progress was never owed for longer than the grace period and a window"
    if excused := [text for group in sorted(meta.groups) if (text := _awaited_leader_text(facts, group))]:
        findings.details["not owed"] = excused
    findings.excuses += idle_excuses(facts)
    _report_shares(facts, all_obligations, all_stalls, findings)
    for doubt in _fault_doubts(facts):
        findings.doubt(doubt)
    return findings.record()


def check_no_hang(facts: Facts) -> Record:
    """Run the part of C15 that holds for every system, also for one that promises no time for its recovery."""
    findings = Findings(NAME, TITLE)
    for anomaly in hangs(facts):
        findings.found(anomaly)
    return findings.record()


def _awaited_leader_text(facts: Facts, group: str) -> str:
    """Return why a group owed nothing in an outage during which restarted nodes ran already; empty without one."""
    meta = facts.history.meta
    if not meta.claims.restarted_need_leader:
        return ""
    voters = meta.groups[group].electors
    done = _acknowledgement_and_send_times(facts, group)[0]
    starting = [restart for restart in restarts(facts) if restart[0] in voters]
    for window in facts.cluster_windows:
        end = min(window.heal_begin, last_send(facts))
        back = {node: since for node, since, until in starting if window.inject_begin <= since < end <= until}
        away = [node for node in window.targets if node in voters and node not in back]
        window_ns = round(meta.progress.window_s * 1e9)
        if back and away and (silent := _gaps_under_load(facts.idle, done, (max(back.values()), end), window_ns)):
            return (
                f"For {facts.idle.seconds(silent[-1]):.0f} s {group} owed no progress: "
                f"{' and '.join(sorted(back))} had restarted, and needed {' or '.join(away)} to catch up."
            )
    return ""


def _recording_doubts(facts: Facts) -> Iterator[str]:
    """Yield what the history lacks to show who could be served, and whether anybody asked until the end."""
    meta = facts.history.meta
    if not meta.groups:
        yield "the run names no broker group"
    if not meta.clients or not meta.entry_nodes():
        yield "the run does not name its client hosts and name servers, so nobody knows who could be served"
    if count := facts.observed.unreadable.get("membership", 0):
        yield f"{count} membership events could not be read"
    silent = facts.idle.loaded_ns(last_send(facts), facts.span.load_end)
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
        if not window.injected.holds:
            yield f"{window.kind} ({window.id}) is not proven, so it is not known when progress was owed"


def _obligation_row(obligation: Obligation, stalls: Sequence[Stall]) -> dict[str, Any]:
    """Return an obligation with the stalls of its group within it, for the record. Times are in seconds."""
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
    """Report in which share of the load progress was owed and in which share of that it was made. Too much time
    without requests is a doubt."""
    loaded_ns = facts.idle.loaded_ns
    owed = sum(loaded_ns(obligation.begin, obligation.end) for obligation in owed_in)
    missed = sum(loaded_ns(stall.begin, stall.end) for stall in stalls if stall.what == "send")
    idle = sum(loaded_ns(stall.begin, stall.end) for stall in stalls if stall.what == "idle")
    load = max(1, loaded_ns(facts.span.load_begin, facts.span.load_end) * max(1, len(facts.history.meta.groups)))
    findings.metrics["load under obligation"] = round(owed / load, 4)
    if owed:
        findings.metrics["satisfied"] = round((owed - missed) / owed, 4)
        findings.metrics["idle s"] = round(idle / 1e9, 3)
    if idle > IDLE_MOST * owed:
        findings.doubt(f"for {idle / 1e9:.1f} of {owed / 1e9:.1f} s in which progress was owed nobody asked for any")


def _judge(facts: Facts, group: str, findings: Findings) -> tuple[list[Obligation], list[Stall]]:
    """Report the stalls of a group's sends and deliveries. Returns the spans in which it had to serve, and the
    stalls."""
    done, tried = _acknowledgement_and_send_times(facts, group)
    idle = facts.idle
    period = float(np.median(np.diff(idle.load_times(tried)))) if len(tried) > 2 else 0.0
    window = max(round(facts.history.meta.progress.window_s * 1e9), round(PERIODS * period))
    is_sparse = is_nearly_idle(facts.history.meta, group)
    all_owed = send_obligations(facts, group)
    silences = gaps(done, facts.span.load_begin, facts.span.load_end, window)
    findings.excuses += grace_excuses(facts, all_owed, silences, window)
    group_obligations = [owed for owed in all_owed if idle.loaded_ns(owed.begin, owed.end) > window]
    stalls: list[Stall] = []
    for obligation in group_obligations:
        for low, high in _gaps_under_load(idle, done, (obligation.begin, obligation.end), window):
            asked = tried[np.searchsorted(tried, low, side="right") : np.searchsorted(tried, high)]
            begin = max(low, int(asked[0])) if len(asked) else high
            if is_sparse and len(asked) < 2:  # nothing shows how long a single failure lasted
                continue
            if idle.loaded_ns(begin, high) > window:
                onset = int(tried[np.searchsorted(tried, _last_before(done, begin))])
                has_ended = bool((done >= high).any())
                stalls.append(Stall(group, "send", begin, high, len(asked), has_ended=has_ended, onset=onset))
            else:
                stalls.append(Stall(group, "idle", low, begin))
    if is_sparse:  # no newer message is delivered while one waits for its redelivery
        window += round((facts.history.meta.claims.redelivery_s or 0) * 1e9)
    for readers in () if facts.history.meta.traits.model else readers_of(facts, _queues_of(facts, group)):
        stalls += _delivery_stalls(facts, group, readers, window + readers.usual_ns)
    reported = sorted((stall for stall in stalls if stall.what != "idle"), key=lambda s: s.begin - s.end)
    pauses = machine_pauses(facts) if reported else ()
    for stall in reported:
        _report_stall(facts, stall, pauses, findings)
    return group_obligations, stalls


def _delivery_stalls(facts: Facts, group: str, readers: Readers, window: int) -> Iterator[Stall]:
    """Yield the spans longer than a window in which some readers waited in vain for messages of a group."""
    excused = _idle_redelivery_spans(facts)
    owed = obligations(facts, group, every_client=True)
    for since, until in (span for one in owed for span in subtract_spans(excused, one.begin, one.end)):
        for low, high in gaps(readers.got, since, until, window):
            begin, count = readers.waited(low, high, window)
            if high - begin > window:
                onset = max(_last_before(readers.got, begin), int(readers.acked[readers.first >= high].min()))
                has_ended = readers.last_got >= high
                yield Stall(group, "delivery", begin, high, count, readers.consumer_group, has_ended, onset)


def _idle_redelivery_spans(facts: Facts) -> list[Span]:
    """Return the idle time in which the only messages left may be those that a fault of the cluster has caught on their
    way, and that the broker will deliver again later. Under load, newer messages are delivered meanwhile."""
    meta = facts.history.meta
    if not meta.claims.redelivery_s:
        return []
    wait_ns = round((meta.progress.grace_s + meta.claims.redelivery_s) * 1e9)
    faults = (fault for fault in facts.cluster_windows if not fault.has_only(*TOLERATED))
    ends = ((w.inject_begin, w.heal_end if w.heal_seen else w.inject_end) for w in faults)
    return merge_spans(span for begin, end in ends for span in clip_spans(facts.idle.spans, begin, end + wait_ns))


def _gaps_under_load(idle: IdleTime, done: Int, span: Span, window: int) -> list[Span]:
    """Return the `gaps` in a span that are longer than a window without their idle time."""
    return [gap for gap in gaps(done, *span, window) if idle.loaded_ns(*gap) > window]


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
    mine = _queues_of(facts, group)[facts.send_queue]
    alone = not has_slave(facts, group) and group in groups_without_promises(facts)
    progress = facts.promised | facts.weak if alone else served_writes(facts)
    good = np.flatnonzero(progress & mine & (sends.returned >= 0))
    begun = time[sends.invoked]
    is_absent = disturbed(facts.history, facts.windows, sends.process, begun, begun) & ~progress
    tried = np.sort(begun[(mine | (facts.send_queue < 0)) & ~is_absent])
    return np.sort(time[sends.returned[good]]), tried


def _queues_of(facts: Facts, group: str) -> Mask:
    """Mark the queues of a group. An extra last element stands for the queue -1, which a workload without messages
    writes to."""
    has_calls = facts.history.meta.traits.model is not None
    return np.array([facts.group_of(number) == group for number in range(len(facts.history.queues))] + [has_calls])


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
    findings.found(Anomaly(STALL, severity, text, stall.group, ops=ops, core=ops, fault=fault_of_stall(facts, stall)))


def _stalled_sends(facts: Facts, stall: Stall) -> tuple[int, ...]:
    """Return the events of the first sends inside a stall, none of which got its promise while the stall lasted."""
    sends = facts.history.sends
    time = facts.history.events.time
    mine = np.flatnonzero(_queues_of(facts, stall.group)[facts.send_queue])
    begun = time[sends.invoked[mine]]
    inside = mine[(begun >= stall.begin) & (begun < stall.end)]
    return tuple(event for row in inside[:2].tolist() for event in sends.events_of(row))


def _recovered(facts: Facts, findings: Findings) -> dict[str, bool]:
    """Return which groups became ready in the drain (D4), and report those that never did."""
    ready_groups: dict[str, bool] = {}
    for group in sorted(facts.history.meta.groups):
        was_ready = facts.drain.step(DrainRule.READY, ("*", "", group))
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
    scopes = ("*", "", group)
    excuse = ""
    if lost := _lost_for_good(facts, group):
        excuse = f"; {lost}"
    elif not _is_healed(facts, group):
        excuse = "; whether everything was healed is not proven"
    if catching_up := catch_up_text(facts, group, facts.drain.time(DrainRule.READY, scopes)):
        excuse += f"; it served, and was only late: {catching_up}"
    text = f"{group} did not become ready after everything was healed: {facts.drain.detail(DrainRule.READY, scopes)}"
    ops = tuple(step.index for (rule, _), step in facts.drain.steps.items() if rule == DrainRule.READY and not step.ok)
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    return Anomaly(NEVER_RECOVERED, severity, text + excuse, group, ops=ops, core=ops)


def _is_healed(facts: Facts, group: str) -> bool:
    """Tell whether it is proven that no fault acted any more in the drain, and that all nodes ran."""
    for rule in (DrainRule.HEALED, DrainRule.ALL_RUNNING):
        if not facts.drain.step(rule, ("*", "", group)):
            return False
    for fault in facts.windows:
        is_proven_over = fault.healed.holds and (fault.injected.holds or not fault.permanent)
        hit_only_excluded_nodes = set(fault.targets) <= facts.drain.excluded
        if not is_proven_over and not hit_only_excluded_nodes:
            return False
    return True


def hangs(facts: Facts) -> list[Anomaly]:
    """Return a finding for each group that never served again after everything was healed."""
    return [anomaly for group in sorted(facts.history.meta.groups) if (anomaly := _hang(facts, group))]


def _hang(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group never served again, or did so only after a restart."""
    return _endless_silence(facts, group) or _cure_by_restart(facts, group)


def _cure_by_restart(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group was stuck for longer than its recovery may take, and the lab's restart of all
    nodes has ended that. So the group had lacked nothing else."""
    restart = facts.restart
    meta = facts.history.meta
    if restart is None or group not in restart.cured or not _is_healed(facts, group) or _lost_for_good(facts, group):
        return None
    hang = next(hang for hang in restart.hangs if hang.group == group)
    if hang.waited_s <= _recovery_s(meta):
        return None
    scopes = ("*", "", group)
    not_ready = facts.drain.detail(DrainRule.READY, scopes)
    if not_ready and catch_up_text(facts, group, facts.drain.time(DrainRule.READY, scopes)):
        return None
    stall = Stall(group, "send", hang.time - round(hang.waited_s * 1e9), hang.time)
    excuse = starvation_excuse(facts, stall) or machine_pause_excuse(facts, stall, machine_pauses(facts))
    state = not_ready or "a queue acknowledged no end marker"
    text = f"{group} did not recover without a restart: after {hang.waited_s:.0f} s without a fault, {state}{excuse}"
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    return Anomaly(NEVER_RECOVERED, severity, text, group, ops=(hang.index,), core=(hang.index,))


def _recovery_s(meta: Meta) -> float:
    """Return how long a healed group may take until it has shown that it serves."""
    return max(meta.progress.grace_s, meta.claims.recovery_s) + meta.progress.window_s


def _endless_silence(facts: Facts, group: str) -> Anomaly | None:
    """Return a finding if a healed group acknowledged nothing, not even the drain's end markers, for longer than its
    recovery may take."""
    all_markers = [step for step in facts.drain.steps.values() if step.rule == DrainRule.END_MARKER]
    markers = [step for step in all_markers if split_queue(step.scope)[1] == group]
    has_acknowledged = any(step.ok for step in markers)
    if not markers or has_acknowledged or not _must_serve_again(facts, group):
        return None
    end = max(step.time for step in markers)
    since = _silent_since(facts, group, end)
    if facts.idle.loaded_ns(since, end) <= _recovery_s(facts.history.meta) * 1e9:
        return None
    text = (
        f"{group} never served again, although no fault was left: it acknowledged nothing from {seconds_text(since)} "
        f"until the lab gave up at {seconds_text(end)}"
    )
    if not_ready := facts.drain.detail(DrainRule.READY, ("*", "", group)):
        text += f"; {not_ready}"
    stall = Stall(group, "send", since, end)
    excuse = starvation_excuse(facts, stall) or machine_pause_excuse(facts, stall, machine_pauses(facts))
    severity = Severity.UNDECIDED if excuse else Severity.VIOLATION
    ops = tuple(step.index for step in markers)
    return Anomaly(NEVER_RECOVERED, severity, text + excuse, group, ops=ops, core=ops)


def _must_serve_again(facts: Facts, group: str) -> bool:
    """Tell whether a group had all that it needs to acknowledge sends in the drain."""
    if not _is_healed(facts, group) or _lost_for_good(facts, group):
        return False
    if facts.history.meta.abilities.owes_progress:
        return True
    # Without a stated quorum it is not known how many stores a group may lose, or whether it can acknowledge at all.
    is_damaged = any(fault.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE) for fault in facts.windows)
    return not is_damaged and group not in groups_without_promises(facts)


def _silent_since(facts: Facts, group: str, end: int) -> int:
    """Return from when on a group is proven not to have served, after its last acknowledgement, fault and restart."""
    scopes = ("*", "", group)
    acknowledged, sent = _acknowledgement_and_send_times(facts, group)
    fault_ends = [fault.heal_end if fault.heal_seen else fault.inject_end for fault in facts.cluster_windows]
    restart_ends = [until for _, _, until in restarts(facts)]
    drain_restart = facts.drain.time(DrainRule.RESTARTED, scopes)
    since = max(_last_before(acknowledged, end), *fault_ends, *restart_ends, drain_restart)
    if facts.drain.step(DrainRule.READY, scopes):  # the nodes reported to be ready, so only a send shows otherwise
        return int(sent[sent >= since].min(initial=end))
    return since


def _lost_for_good(facts: Facts, group: str) -> str:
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
