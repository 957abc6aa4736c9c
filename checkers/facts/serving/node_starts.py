"""Finds when each node exited or was restarted, and when it was ready to serve again."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.facts.service.serving_conditions import Span, is_process_fault, last_effect, merge_spans
from checkers.history.columns import NEVER

_REQUEST_TIME: Final = attrgetter("asked_at")


def exits(facts: Facts) -> list[tuple[str, int, int]]:
    """Return the nodes that exited, each with the time of the exit and the time at which it was ready again."""
    found = []
    for event in facts.history.lab("node-exit"):
        node = event.value.get("node") if isinstance(event.value, dict) else None
        if isinstance(node, str):
            found.append((node, event.time, _ready_after_exit(facts, facts.observed.statuses, node, event.time)))
    return found


def absences_after_exits(facts: Facts) -> Iterator[tuple[str, int, int]]:
    """Yield the same as `exits`, also for the nodes that are appointed or report no status."""
    statuses = facts.observed.all_statuses
    polled = {status.node for status in statuses}
    for node, exited_at, _ in exits(facts):
        if node in polled:
            yield node, exited_at, _ready_after_exit(facts, statuses, node, exited_at)
        else:
            yield node, exited_at, _ready_without_polls(facts, node, exited_at)


def _ready_after_exit(facts: Facts, statuses: Sequence[Status], node: str, exited_at: int) -> int:
    """Return when a node was ready again after its process exited; NEVER if it never answered a status poll again.

    A node that answers but stays unready counts as ready after the time allowed for a start (`start_s`), so that a hang
    does not excuse an outage.
    """
    polls = (status for status in statuses if status.node == node)
    answers = [poll for poll in polls if poll.answered and poll.asked_at > exited_at]
    if not answers:
        return int(NEVER)
    deadline = min(answer.time for answer in answers) + round(facts.history.meta.start_s * 1e9)
    return _ready_in_all_groups_at(answers, deadline)


def _ready_without_polls(facts: Facts, node: str, exited_at: int) -> int:
    """Return when a node that reports no status, such as a name server, was ready again after its exit, or NEVER.

    A name server is ready once it lists all leaders, or they had time to register. For any other node, the time for a
    start must have passed since a proven healing.
    """
    meta = facts.history.meta
    routes = (route for route in facts.observed.routes if route.name_server == node)
    if answers := [route for route in routes if route.answered and route.asked_at > exited_at]:
        complete = (one for one in answers if sum(bool(it.leader) for it in one.groups.values()) >= len(meta.groups))
        return min([answers[0].time + round(meta.routing.up_s * 1e9), *(route.time for route in complete)])
    healed = (fault for fault in facts.faults if node in fault.targets and fault.healed is Proof.TRUE)
    ends = [fault.heal_end for fault in healed if fault.covers(exited_at) and is_process_fault(fault)]
    return max(ends) + round(meta.start_s * 1e9) if ends else int(NEVER)


def _ready_in_all_groups_at(statuses: Iterable[Status], deadline: int) -> int:
    """Return by when a node had reported itself ready in all its groups; `deadline` if it had not by then."""
    answers = [status for status in statuses if status.answered]
    groups = {answer.group for answer in answers}
    ready_in_all_at = max((_first_ready_at(answers, group) for group in groups), default=deadline)
    return min(ready_in_all_at, deadline)


def _first_ready_at(answers: Iterable[Status], group: str) -> int:
    """Return when a node first answered that it was ready in a group, or NEVER."""
    return min((answer.time for answer in answers if answer.ready and answer.group == group), default=int(NEVER))


def restarts(facts: Facts) -> list[tuple[str, int, int]]:
    """Return (node, started, ready) for each node that the healing of a fault started and that needed time to get
    ready. That time is capped by `Meta.start_s`."""
    polls = _polls_by_node(facts)
    starting = []
    for fault in facts.faults:
        for node in _nodes_started_by_healing(fault):
            ready_at = _restart_ready_at(facts, fault, polls.get(node, []))
            if ready_at is not None and ready_at > fault.heal_end:
                starting.append((node, fault.heal_end, ready_at))
    return starting


def _nodes_started_by_healing(fault: RecordedFault) -> Sequence[str]:
    """Return the nodes whose processes were started when a fault was healed: those that the fault had stopped, or that
    had given up, as over a failed disk. A frozen process is only resumed."""
    if not fault.heal_seen or fault.has(Effect.FREEZES_PROCESS):
        return ()
    return fault.targets if is_process_fault(fault) else _nodes_that_gave_up(fault)


def _restart_ready_at(facts: Facts, fault: RecordedFault, polls: Sequence[Status]) -> int | None:
    """Return when a node that a fault's healing started was ready, by its status `polls`; None if nothing tells."""
    # Ignore answers of the old process. If the fault did not stop it, it may answer until the healing ends.
    old_process_gone_at = fault.heal_begin if is_process_fault(fault) else fault.heal_end
    # Once it is able to rejoin, a node is given `start_s` seconds to become ready.
    deadline = _earliest_join_time(facts, fault.heal_end) + round(facts.history.meta.start_s * 1e9)
    return _ready_time_from_polls(facts, fault, polls, since=old_process_gone_at, latest=deadline)


def _polls_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return all status polls of each node, in the order of their requests."""
    polls: dict[str, list[Status]] = {}
    for status in sorted(facts.observed.all_statuses, key=_REQUEST_TIME):
        polls.setdefault(status.node, []).append(status)
    return polls


def _ready_time_from_polls(
    facts: Facts, fault: RecordedFault, polls: Sequence[Status], since: int, latest: int
) -> int | None:
    """Return when a node's status `polls` after `since` first showed it ready, capped at `latest`.

    Without such polls, use the time of the fault's healing if the lab verified it (`Proof.TRUE`), or else None.
    """
    first_poll = bisect_right(polls, since, key=_REQUEST_TIME)
    if first_poll < len(polls):
        return _ready_in_all_groups_at(polls[first_poll : bisect_right(polls, latest, key=_REQUEST_TIME)], latest)
    if fault.healed is Proof.TRUE:
        healing_event = fault.ops[-1]
        return min(latest, facts.history.time_of(healing_event))
    return None


def _earliest_join_time(facts: Facts, started_at: int) -> int:
    """Return from when a restarted node can be expected to rejoin, which is normally at once.

    In some systems it needs a leader to rejoin. It may then have to wait until no node is down or cut off.
    """
    if not facts.history.meta.claims.restarted_need_leader:
        return started_at
    for begin, end in _disrupted_spans(facts):
        if begin <= started_at < end:
            return end
    return started_at


def _disrupted_spans(facts: Facts) -> list[Span]:
    """Return the disjoint spans of the run in which some node of the cluster may have been down or cut off."""
    faults = [fault for fault in facts.cluster_faults if is_process_fault(fault) or fault.loses_packets]
    run_end = facts.span.end
    return merge_spans((fault.inject_begin, min(last_effect(fault), run_end)) for fault in faults)


def _nodes_that_gave_up(fault: RecordedFault) -> list[str]:
    """Return the nodes that the healing restarted because they had given up, for example over a failed disk."""
    evidence = fault.evidence.get("heal")
    node_names = evidence.get("gave_up") if isinstance(evidence, dict) else None
    return [node for node in node_names if node in fault.targets] if isinstance(node_names, list) else []
