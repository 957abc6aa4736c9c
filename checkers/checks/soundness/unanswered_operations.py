"""Finds the client operations that got no response although no fault, restart or stall of the machine explains it.

If their share is too high, the check history-sound leaves the run undecided. A restart lasts until the broker is in the
routes again, since until then neither clients nor its master may know of it. A broker of Apache RocketMQ 5.5.1 often
omits the registration at its start, and registers only by its timer.
"""

from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.command_effects import disturbing_steps
from checkers.facts.machine.stalls import stalls_that_held_up_load
from checkers.facts.observations import Route
from checkers.facts.service.client_absences import disturbed
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.serving.node_starts import exits, restarts
from checkers.history.columns import DRAIN, INFO, INVOKE, NEVER, OK, History, Int, Mask, Reads

UNANSWERED_LEAST: Final = 2
"""A single unanswered send may be chance, whatever share of the sends it is."""


def operations(history: History) -> tuple[Int, Int, Int]:
    """Return three arrays with an element for each client operation: the index of its invocation, its outcome (INFO if
    it never ended), and the index of its name in `history.functions`."""
    events = history.events
    invoked = np.flatnonzero((events.type == INVOKE) & (events.process >= 0))
    completions = events.partner[invoked]  # -1 without one
    outcome = np.where(completions >= 0, events.type[completions], INFO)
    return invoked, outcome.astype(np.int64), events.f[invoked].astype(np.int64)


def inside_windows(facts: Facts, begin: Int, end: Int) -> Mask:
    """Mark the time intervals `[begin, end]` that overlap a fault or the restart of a node.

    A restart, after a fault or by a supervisor, lasts until the node is ready and listed in the routes again.
    """
    inside = np.zeros(len(begin), dtype=bool)
    for fault in disturbing_steps(facts):
        inside |= (begin <= fault.heal_end) & (end > fault.disturbs_from)
    for since, until in merge_spans(_restart_spans(facts)):
        inside |= (begin <= until) & (end > since)
    return inside


def _restart_spans(facts: Facts) -> list[tuple[int, int]]:
    """Return a span for each restart of a server, from its beginning until the node was in the routes again.

    Both the lab's restarts and a supervisor's restarts after an exit count.
    """
    meta = facts.history.meta
    starts = [(node, since, ready_at) for node, since, ready_at in restarts(facts) if node not in meta.clients]
    if meta.supervised:
        for node, exited_at, ready_at in exits(facts):
            if node in meta.supervised and ready_at < NEVER:
                starts.append((node, exited_at, ready_at))
    return [(since, registered_at(facts, node, since, ready_at)) for node, since, ready_at in starts]


def unanswered_outside_faults(facts: Facts) -> tuple[Int, int]:
    """Return the operations that got no answer outside all faults, as event indices, and how many were examined.

    Many successful reads could hide unanswered sends. So three sets are examined, and the one with the highest
    unanswered share is reported: all operations, the sends, and the sends before the first fault.
    """
    invocation_events, outcome, _ = operations(facts.history)
    is_undisturbed, send_subsets = _undisturbed_operations(facts, invocation_events)
    is_unanswered = is_undisturbed & _got_no_answer(facts.history.reads, invocation_events, outcome)
    is_in_worst_set = _set_with_most_unanswered(is_unanswered, whole=is_undisturbed, subsets=send_subsets)
    return invocation_events[is_unanswered & is_in_worst_set], int(np.count_nonzero(is_in_worst_set))


def _undisturbed_operations(facts: Facts, invoked: Int) -> tuple[Mask, list[Mask]]:
    """Return a mask of the operations that overlap no fault. `invoked` has their invocation events.

    Also return two narrower masks, whose shares of timeouts are judged separately: the sends before the first fault,
    and the sends of the whole run.
    """
    history = facts.history
    ended_at = end_times(history, invoked)
    is_send = np.isin(invoked, history.sends.invoked[history.sends.is_from_workload])
    is_undisturbed = is_outside_faults(facts, invoked, ended_at, is_send)
    # A queue without offsets must first take back the previous reader's messages, so a final read (drain) may time out.
    # That is ignored if its retry succeeded.
    if not history.meta.abilities.has_positions:
        is_undisturbed &= ~np.isin(invoked, _final_reads_retried_successfully(history.reads))
    return is_undisturbed, _early_and_all_send_masks(facts, invoked, ended_at, is_send=is_undisturbed & is_send)


def end_times(history: History, invoked: Int) -> Int:
    """Return when the operations with these invocation events ended; NEVER for one that did not."""
    completions = history.events.partner[invoked]  # event indices; -1 without a completion
    return np.where(completions >= 0, history.events.time[completions], NEVER)


def _early_and_all_send_masks(facts: Facts, invocation_events: Int, ended_at: Int, is_send: Mask) -> list[Mask]:
    """Return two masks of the sends after the first acknowledgement: those that ended before any fault, and all."""
    first_fault_at = min((fault.inject_begin for fault in disturbing_steps(facts)), default=int(NEVER))
    is_counted = is_send & _began_after_first_acknowledgement(facts, invocation_events)
    return [is_counted & (ended_at < first_fault_at), is_counted]


def _got_no_answer(reads: Reads, invoked: Int, outcome: Int) -> Mask:
    """Mark the operations, given by their invocation events, whose outcome is unknown (INFO). Final reads (drains) that
    returned messages are left out: they were answered, even if they missed their end marker."""
    has_messages = reads.stop > reads.start
    answered_drains = reads.invoked[(reads.kind == DRAIN) & has_messages]
    is_unanswered: Mask = (outcome == INFO) & ~np.isin(invoked, answered_drains)
    return is_unanswered


def _began_after_first_acknowledgement(facts: Facts, invoked: Int) -> Mask:
    """Mark the invocation events that came after the run's first acknowledgement of a send. Earlier operations may
    have waited for connections and routes."""
    time = facts.history.events.time
    acknowledgements = facts.history.sends.returned[facts.is_acknowledged_by_send]
    is_later: Mask = time[invoked] > time[acknowledgements].min(initial=NEVER)
    return is_later


def _set_with_most_unanswered(is_unanswered: Mask, whole: Mask, subsets: list[Mask]) -> Mask:
    """Return the set with the highest share of unanswered operations: the `whole`, or one of the `subsets` that has at
    least `UNANSWERED_LEAST` of them. Each set is a mask over the operations."""
    significant = [subset for subset in subsets if (is_unanswered & subset).sum() >= UNANSWERED_LEAST]
    return max([whole, *significant], key=lambda members: (is_unanswered & members).sum() / max(members.sum(), 1))


def is_outside_faults(facts: Facts, invoked: Int, end: Int, is_send: Mask) -> Mask:
    """Mark the operations that overlap neither a fault of the cluster or of their client, nor the time allowed for the
    recovery from it. `invoked` has their event indices, and `end` the times of their answers."""
    events = facts.history.events
    # Moving an operation's beginning back has the same effect as extending every fault.
    begin = _minus_recovery_time(facts, events.time[invoked], is_send)
    meets_cluster_fault = inside_windows(facts, begin, end)
    meets_client_fault = disturbed(facts.history, facts.faults, events.process[invoked], begin=begin, end=end)
    return ~(meets_cluster_fault | meets_client_fault | _meets_machine_stall(facts, events.time[invoked], end))


def _meets_machine_stall(facts: Facts, begin: Int, end: Int) -> Mask:
    """Mark the intervals that overlap a stall which held up the load, or the recovery from it. Unless it has caused an
    election, that recovery takes no longer than the stall."""
    meets = np.zeros(len(begin), dtype=bool)
    for stall in stalls_that_held_up_load(facts):
        recovery_ns = facts.history.meta.recovery_ns
        if stall.settled_at == stall.end:
            recovery_ns = min(recovery_ns, stall.end - stall.begin)
        meets |= (begin <= stall.settled_at + recovery_ns) & (end > stall.begin)
    return meets


def _minus_recovery_time(facts: Facts, times: Int, is_send: Mask) -> Int:
    """Subtract the allowed recovery time from each operation's time.

    For sends, the producers' pauses do not count, since producers learn of a fault only by sending. With a pause from
    10 to 15, going back 4 from 17 gives 8: 2 after the pause, and 2 before it.
    """
    recovery_ns = facts.history.meta.recovery_ns
    earlier = times - recovery_ns
    # `load_times` converts to a clock that stops during pauses, and `history_times` converts back.
    earlier_skipping_idle = facts.idle.history_times(facts.idle.load_times(times) - recovery_ns)
    return np.where(is_send, np.minimum(earlier, earlier_skipping_idle), earlier)


def _final_reads_retried_successfully(reads: Reads) -> Int:
    """Return the invocation events of the final reads (drains) that got no answer (INFO), but succeeded on a retry.

    That is normal for a queue without offsets, which must first take back the messages of the previous reader. Each
    queue is read twice, and `round` numbers these passes.
    """
    queue_and_round = reads.queue.astype(np.int64) * 256 + reads.round  # one key for each pair of queue and round
    is_drain = reads.kind == DRAIN
    has_succeeded = np.isin(queue_and_round, queue_and_round[is_drain & (reads.type == OK)])
    invocations: Int = reads.invoked[is_drain & (reads.type == INFO) & has_succeeded].astype(np.int64)
    return invocations


def registered_at(facts: Facts, node: str, started: int, ready: int) -> int:
    """Return when a restarted broker was both `ready` and listed by a name server; `ready` if that cannot be told.

    Brokers register periodically, so the result is at most one such period (`routing.up_s`) after `ready`.
    """
    if not _is_registration_observable(facts, node, started, ready):
        return ready
    deadline = ready + round(facts.history.meta.routing.up_s * 1e9)
    listings = (route for route in facts.observed.routes if route.asked_at > started and _lists_node(route, node))
    first_listed_at = next((route.time for route in listings), deadline)
    return max(ready, min(first_listed_at, deadline))


def _is_registration_observable(facts: Facts, node: str, started: int, until: int) -> bool:
    """Tell whether the history can show when a restarted broker registered with the name servers.

    A registration shows in their routes, so routes must have been recorded. The node must also be a broker, and must
    have answered a status request between the times `started` and `until`.
    """
    if not facts.observed.routes or facts.history.meta.group_of_node(node) is None:
        return False
    return bool(facts.answers.statuses(node, started, until + 1))  # the end is exclusive


def _lists_node(route: Route, node: str) -> bool:
    """Tell whether a name server's route lists this node as a broker of any group."""
    return any(node in listing.brokers.values() for listing in route.groups.values())
