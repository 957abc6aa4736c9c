"""Detects in a run's history which fault scenarios have occurred, such as a paused leader, for `lab search`."""

from collections.abc import Iterable, Iterator, Mapping

import numpy as np

from checkers.declarations.claims import Claims
from checkers.facts.causes.extents import extents_by_queue
from checkers.facts.drain import promises, split_queue
from checkers.facts.faults.nemesis_events import phases, recorded_faults
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.risk_windows import Stopped
from checkers.facts.observations import Observed, Status, observe
from checkers.history.builder import load_history
from checkers.history.columns import FAIL, HANDLE, NEVER, OK, History, Mask
from lab.plan.duration import NS_PER_S
from lab.plan.plan import Load
from lab.plan.schedules.situations.catalogue import SITUATIONS
from lab.plan.schedules.situations.timeline import LogEnd, ProvenFault, Span, Takeover, Timeline
from lab.recording.rundir import RunDir
from lab.stages.results.settings import stored_plan


def occurred_situations(folder: RunDir) -> tuple[str, ...]:
    """Return the ids of the fault scenarios (situations), such as "leader-paused", that a run's history shows.

    A scenario counts if it occurred in any replica group, whether it was planned or came about by chance.
    """
    group_timelines = timelines(load_history(folder.history, folder=folder.path), stored_plan(folder).load)
    return tuple(situation.id for situation in SITUATIONS if any(map(situation.has_occurred, group_timelines)))


def timelines(history: History, load: Load) -> list[Timeline]:
    """Return a timeline for each replica group: the faults that took effect, leader changes, sends and deliveries."""
    all_faults = recorded_faults(history, phases(history))  # each fault with the period in which it was active
    faults = [_proven_fault(fault) for fault in all_faults if fault.is_injection_proven]
    statuses = observe(history)  # the nodes' answers to role polls
    is_acknowledged = promises(history)  # one boolean for each send
    return [_group_timeline(history, load, name, faults, statuses, is_acknowledged) for name in history.meta.groups]


def _group_timeline(
    history: History,
    load: Load,
    group_name: str,
    faults: list[ProvenFault],
    statuses: Observed,
    is_acknowledged: Mask,
) -> Timeline:
    """Collect one replica group's faults, leader changes (`takeovers`), sends and deliveries.

    Each `is_…` array has one boolean for each send of the history.
    """
    group = history.meta.groups[group_name]
    claims = history.meta.claims
    queues = _queue_numbers(history, group_name)
    is_of_group = np.isin(history.sends.queue, [-1, *queues])  # -1: the send's queue is not known
    is_unanswered = ~is_acknowledged & (history.sends.type != FAIL)
    replicas = frozenset(group.voters or group.nodes)
    return Timeline(
        replicas=replicas,
        faults=faults,
        takeovers=_takeovers(statuses.of_group(group_name)),
        log_ends=list(_log_ends(statuses.of_group(group_name))),
        acknowledged=_send_periods(history, is_of_group & is_acknowledged),
        unanswered=_send_periods(history, is_of_group & is_unanswered),
        held=_unhandled_periods(history, queues) if load.handling_s else (),  # delivered, and not yet handled
        # The periods from a rejection to the redelivery, if consumers reject a share of the messages.
        rejected=_redelivery_waits(history, is_of_group & is_acknowledged) if load.reconsume_share else (),
        # A broker's backlog is that of all its partitions. Messages that it holds back on purpose are none.
        undelivered=() if _max_wait_in_broker_ns(load) else _delivery_waits(history, is_acknowledged),
        removal_seen_at=_first_removal_time(history, queues),
        clients=frozenset(history.meta.clients),
        message_bytes=load.message_bytes if load.sends_messages else 0,
        waiting_ns=_max_wait_in_broker_ns(load),  # how long the broker may hold a delayed or uncommitted message
        periodic_copy_ns=_periodic_copy_ns(claims),  # the shortest replication lag that counts
        lone_leader_times=lone_leader_times(statuses, group_name, replicas) if claims.successor == "in-sync" else (),
        session_ns=int((claims.redelivery_s or 0) * NS_PER_S),
    )


def _queue_numbers(history: History, group_name: str) -> list[int]:
    """Return the indexes in `history.queues` of a replica group's queues."""
    return [number for number, queue in enumerate(history.queues) if split_queue(queue).group == group_name]


def _periodic_copy_ns(claims: Claims) -> int:
    """Return the minimum length of a replication stall for a test of failovers; 0 means no minimum.

    In some systems, followers copy the leader's metadata periodically (`periodic_copy`), and the stall must span one
    copy. That is waived with automatic failover, where a follower that lags for so long might not be elected.
    """
    if claims.periodic_copy and not claims.fails_over:
        return int(claims.periodic_copy.period_s * NS_PER_S)
    return 0


def _max_wait_in_broker_ns(load: Load) -> int:
    """Return how long a transactional or delayed message of this load may wait in the broker before readers get it."""
    if load.traits.in_transactions:
        return load.transaction_time.ns + NS_PER_S
    return load.declared.longest_delay_s * NS_PER_S


def _proven_fault(fault: RecordedFault) -> ProvenFault:
    """Convert a fault of the history into the simpler form that a timeline uses.

    Some faults first stop replication or fsyncs for a while (`risk_window`). They count as begun from that stop.
    """
    prior_stop = fault.risk_window
    evidence = fault.evidence.get("inject")
    moment = evidence.get("moment") if isinstance(evidence, Mapping) else None
    trigger = moment if isinstance(moment, Mapping) else {}
    held_fsyncs = None
    if prior_stop and prior_stop.stopped is Stopped.FSYNC:
        held_fsyncs = Span(prior_stop.begin, prior_stop.end)
    return ProvenFault(
        effects=fault.effects,
        targets=frozenset(fault.targets),
        begin=prior_stop.begin if prior_stop else fault.inject_begin,  # an election may happen during the stop
        active=fault.inject_end,  # from here on it was certainly in effect
        end=fault.heal_begin,
        cut=fault.cut or frozenset(),  # the (sender, receiver) pairs whose packets were dropped
        held_fsyncs=held_fsyncs,
        awaited_election=trigger.get("word") == "elected",
        catching_up=str(trigger.get("node", "")) if trigger.get("word") == "catching-up" else "",
    )


def _log_ends(statuses: Iterable[Status]) -> Iterator[LogEnd]:
    """Yield the end of a log for each answer that has one."""
    for status in statuses:
        end = status.log_bounds[1] if status.log_bounds else status.end
        if end is not None:
            yield LogEnd(status.node, status.time, end)


def _takeovers(statuses: Iterable[Status]) -> list[Takeover]:
    """Return the node and time of each leader change, from the nodes' answers to status polls.

    A node that leads again in a new term or after a restart (a new `incarnation`) counts too.
    """
    takeovers = []
    previous_by_node: dict[str, tuple[str, int | None, str | None]] = {}
    for status in statuses:
        if not status.answered:
            continue
        state = (status.role, status.term, status.incarnation)
        if status.role == "leader" and state != previous_by_node.get(status.node):
            takeovers.append(Takeover(status.node, status.time))
        previous_by_node[status.node] = state
    return takeovers


def lone_leader_times(observed: Observed, group_name: str, replicas: frozenset[str]) -> list[int]:
    """Return when a leader answered while all its followers were running outside the in-sync set.

    The status of a master counts such slaves. In other systems, such a follower names no leader.
    """
    times = []
    is_behind: dict[str, bool] = {}  # by each node's latest answer
    for status in observed.of_group(group_name):
        is_behind[status.node] = status.answered and status.role == "follower" and status.leader is None
        dropped = sum(is_behind.get(node, False) for node in replicas) if observed.statuses else status.dropped_slaves
        if status.leads and 0 < dropped == len(replicas) - 1:
            times.append(status.time)
    return times


def _send_periods(history: History, is_wanted: Mask) -> list[Span]:
    """Return the start and end time of each completed send that the mask selects, apart from end markers."""
    sends = history.sends
    is_end_marker = sends.is_end_marker
    is_completed = sends.returned >= 0  # by send: the index of its completion event, negative without one
    is_selected = is_wanted & is_completed & ~is_end_marker
    time_by_event = history.events.time
    begins = time_by_event[sends.invoked[is_selected]].tolist()
    ends = time_by_event[sends.returned[is_selected]].tolist()
    return list(map(Span, begins, ends, strict=False))


def _message_ids_of_read(history: History, row: int) -> list[int]:
    """Return the ids of the messages that one row of `history.reads` has delivered or handled."""
    entry_rows = slice(history.reads.start[row], history.reads.stop[row])
    values: list[int] = history.entries.value[entry_rows].tolist()
    return values


def _unhandled_periods(history: History, queues: list[int]) -> list[Span]:
    """Return the periods in which consumers held messages of these queues: from first delivery to first handling.

    There is one period for each message and consumer group. It ends at `NEVER` if the message was not handled.
    """
    reads = history.reads  # arrays with one row for each delivery or handling
    has_group = reads.group >= 0
    is_selected = has_group & (reads.type == OK) & np.isin(reads.queue, queues)
    delivered_at: dict[tuple[int, int], int] = {}  # both by consumer group and message
    handled_at: dict[tuple[int, int], int] = {}
    for row in np.flatnonzero(is_selected).tolist():
        first_times = handled_at if reads.kind[row] == HANDLE else delivered_at
        for message_id in _message_ids_of_read(history, row):
            message = (int(reads.group[row]), message_id)
            first_times.setdefault(message, history.time_of(int(reads.returned[row])))
    return [Span(time, handled_at.get(message, int(NEVER))) for message, time in delivered_at.items()]


def _first_removal_time(history: History, queues: list[int]) -> int | None:
    """Return when a reading first showed that one of these queues begins later than before; None if none did."""
    readings = extents_by_queue(history)
    times = []
    for queue in queues:
        # An empty queue may report a lower beginning than the position of its first message.
        filled = [one for one in readings.get(history.queues[queue], ()) if one.count != 0 and one.first != one.end]
        times += [extent.time for extent in filled if (extent.first or 0) > (filled[0].first or 0)]
    return min(times, default=None)


def _delivery_waits(history: History, is_selected_send: Mask) -> list[Span]:
    """Return the time from the answer to each selected send until some consumer group got its message, if one did."""
    sends = history.sends
    answer_times = history.events.time[sends.returned[is_selected_send]]
    answered_at = dict(zip(sends.value[is_selected_send].tolist(), answer_times.tolist(), strict=True))
    waits = []
    for (_group, message_id), time, _is_rejection in _consumer_events(history, is_selected_send):
        if message_id in answered_at:
            waits.append(Span(answered_at.pop(message_id), time))
    return sorted(waits, key=lambda wait: wait.begin)


def _redelivery_waits(history: History, is_selected_send: Mask) -> list[Span]:
    """Return the time from each rejection of a selected message until the same consumer group got it again."""
    rejected_at: dict[tuple[int, int], int] = {}  # by consumer group and message
    waits = []
    for message, time, is_rejection in _consumer_events(history, is_selected_send):
        if message in rejected_at:
            waits.append(Span(rejected_at.pop(message), time))
        if is_rejection:
            rejected_at[message] = time
    never_redelivered = [Span(time, int(NEVER)) for time in rejected_at.values()]
    return sorted(waits + never_redelivered, key=lambda wait: wait.begin)


def _consumer_events(history: History, is_selected_send: Mask) -> Iterator[tuple[tuple[int, int], int, bool]]:
    """Yield ((consumer group, message id), time, is_rejection) for each delivery or handling of a selected message."""
    reads = history.reads
    selected_ids = set(history.sends.value[is_selected_send].tolist())
    for row in _consumer_rows_by_time(history):
        time = history.time_of(int(reads.returned[row]))
        is_failed_handling = reads.kind[row] == HANDLE and reads.type[row] == FAIL
        for message_id in selected_ids.intersection(_message_ids_of_read(history, row)):
            yield (int(reads.group[row]), message_id), time, is_failed_handling


def _consumer_rows_by_time(history: History) -> list[int]:
    """Return the rows of `history.reads` that a consumer group has completed, in the order of their completion."""
    reads = history.reads
    has_group = reads.group >= 0
    is_completed = reads.returned >= 0  # by row: the index of its completion event, negative without one
    rows = np.flatnonzero(has_group & is_completed)
    ordered: list[int] = rows[np.argsort(reads.returned[rows])].tolist()
    return ordered
