"""Finds the replica groups that did not serve again after all faults were healed, for the check progress-with-quorum.

A group that was not ready when the lab stopped waiting at the end of the run never recovered, unless it served and its
followers were still catching up (`follower_catch_up.py`). Nor did one that acknowledged nothing any more, or recovered
only by a restart.
"""

from collections.abc import Sequence
from typing import Final

from checkers.checks.service.follower_catch_up import catch_up_text
from checkers.checks.service.owed_outages import OwedOutage, machine_pause_clause, starvation_clause
from checkers.declarations.drain_rules import EARLY_END, DrainRule
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction
from checkers.facts.drain import Step, group_scopes, split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import last_action
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.stalls import excused_ns, stalled_spans
from checkers.facts.send_answers import groups_without_promises
from checkers.facts.serving.node_starts import restarts
from checkers.facts.serving.participants import participants, promotions
from checkers.facts.text import seconds_text
from checkers.history.columns import NEVER
from checkers.history.gaps import gap_around
from checkers.history.meta import Meta
from checkers.results.verdict import Anomaly, Findings, Severity

NEVER_RECOVERED: Final = "never-recovered"
"""The finding about a group that did not serve again after all healings."""


def check_recovery(facts: Facts, findings: Findings) -> dict[str, bool]:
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
    return _never_recovered_anomaly(group, text, doubt=_readiness_clauses(facts, group), events=events)


def _readiness_clauses(facts: Facts, group: str) -> str:
    """Return clauses, each after "; ", that tell why a group may not be to blame for not becoming ready."""
    doubts = ""
    if reason := _why_unrecoverable(facts, group):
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
    outage = OwedOutage(group, Direction.SEND, begin=begin, end=end)
    return starvation_clause(facts, outage) or machine_pause_clause(facts, outage, stalled_spans(facts))


def _is_healed(facts: Facts, group: str) -> bool:
    """Tell whether all faults were provably over, and all nodes running, in the final phase of the run (`drain`)."""
    final_checks = (DrainRule.HEALED, DrainRule.ALL_RUNNING)
    has_lab_confirmed = all(facts.drain.step(rule, group_scopes(group)) for rule in final_checks)
    return has_lab_confirmed and all(_is_over(facts, fault) for fault in facts.faults)


def _is_over(facts: Facts, fault: RecordedFault) -> bool:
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
    return _is_healed(facts, group) and not _why_unrecoverable(facts, group)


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
    return _outage_anomaly(facts, group, since, end, events=tuple(marker.index for marker in markers))


def _end_markers(facts: Facts, group: str) -> list[Step]:
    """Return the lab's attempts to send a last message (end marker) to each queue of a group."""
    markers = [step for step in facts.drain.steps.values() if step.rule == DrainRule.END_MARKER]
    return [marker for marker in markers if split_queue(marker.scope).group == group]


def _outage_anomaly(facts: Facts, group: str, since: int, end: int, events: tuple[int, ...]) -> Anomaly:
    """Return the finding for a healed group that acknowledged nothing between two times."""
    text = (
        f"{group} never served again, although no fault was left: it acknowledged nothing from {seconds_text(since)} "
        f"until the lab gave up at {seconds_text(end)}"
    )
    if problem := _readiness_problem(facts, group):
        text += f"; {problem}"
    doubt = _distance_text(facts, group) or _slow_machine_text(facts, group, since, end)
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
    is_damaged = any(fault.has(Effect.LOSES_STORE, Effect.CORRUPTS_STORE) for fault in facts.faults)
    return not is_damaged and group not in groups_without_promises(facts)


def _final_outage_begin(facts: Facts, group: str, end: int) -> int:
    """Return when a replica group's final outage, which lasted until `end`, provably began: after its last
    acknowledgement, and after all faults and restarts. If the group looked healthy, it began with the next send."""
    sends = availability_of(facts).asked_of_group[group]
    since = max(gap_around(sends.given, end)[0], _last_disturbance(facts, group))
    looked_healthy = facts.drain.step(DrainRule.READY, group_scopes(group))  # the result of the final readiness check
    if looked_healthy:  # then only a failed send shows an outage
        return int(sends.asked[sends.asked >= since].min(initial=end))
    return since


def _last_disturbance(facts: Facts, group: str) -> int:
    """Return when the last fault or restart ended, including a restart of the group at the end of the run."""
    fault_ends = [last_action(fault) for fault in facts.cluster_faults]
    restart_ends = [end for _node, _begin, end in restarts(facts)]
    final_restart = facts.drain.time(DrainRule.RESTARTED, group_scopes(group))
    return max([*fault_ends, *restart_ends, final_restart])


# --- Tells a group that does not serve from clients that are too far away for their timeouts.


def _distance_text(facts: Facts, group: str) -> str:
    """Return a clause if a group that reported itself ready has never answered its distant clients in time; else ""."""
    is_ready = facts.drain.step(DrainRule.READY, group_scopes(group))
    if len(availability_of(facts).asked_of_group[group].given) or not is_ready or not facts.history.lab("far-clients"):
        return ""
    return "; but it had not served before either, and the clients' timeouts may be too short for sites.latency"


# --- Why the faults of a run leave a group unable to recover by itself.


def _why_unrecoverable(facts: Facts, group: str) -> str:
    """Return why a group cannot be expected to recover without an operator, for example because too many of its voters
    lost their disks. Return "" if it should recover by itself."""
    final_members = participants(facts, group, at=int(NEVER))
    meta = facts.history.meta
    # Where replicas do not vote, it is not known whether the rest of them can replace a majority that is gone.
    quorum = max(final_members.quorum, 0 if meta.abilities.owes_progress else meta.groups[group].votes)
    declared_roles = final_members.needed_roles if meta.groups[group].needed_roles else ()  # such as controllers
    quorums = [(final_members.voters, quorum), *declared_roles]
    for nodes, needed in quorums:
        if text := _lost_quorum_text(facts, nodes, needed):
            return text
    return _needs_operator_text(facts, group, final_members.voters)


def _wiped_nodes(facts: Facts) -> set[str]:
    """Return the nodes whose store a fault has destroyed."""
    return {node for fault in facts.faults if fault.has(Effect.LOSES_STORE) for node in fault.targets}


def _lost_quorum_text(facts: Facts, nodes: Sequence[str], needed: int) -> str:
    """Return a sentence if so many nodes were destroyed for good that fewer than `needed` are left; else ""."""
    destroyed_for_good = _wiped_nodes(facts) & facts.drain.excluded
    gone = [node for node in nodes if node in destroyed_for_good]
    if gone and len(nodes) - len(gone) < needed:
        return f"{', '.join(gone)} lost their disks, and no quorum of {needed} is left to agree on others"
    return ""


def _needs_operator_text(facts: Facts, group: str, voters: Sequence[str]) -> str:
    """Return a sentence if a group without automatic elections had a voter wiped or promoted; else ""."""
    meta = facts.history.meta
    has_no_elections = meta.elects(group) in ("by-hand", "never")
    has_wiped_voter = bool(_wiped_nodes(facts).intersection(voters))
    if has_no_elections and (has_wiped_voter or promotions(facts, group)):
        return f"a node was destroyed or promoted, and only an operator can give the {meta.words.leader} its role"
    return ""
