"""Recognizes in a failed run the RocketMQ bugs that `reported_defects` lists. Each function returns evidence or None.

Several of them leave the same symptom, such as a redelivery. So each function also demands
the step that leads to it.
"""

import math
import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.restarts import FAILED_START
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import REDELIVERED, STALLED, UNREACHABLE, LossTrace, Redelivery, TracedFault
from checkers.node_logs.unusual import RESOLUTION_NS
from lab.systems.interface.index_gaps import IndexGap, IndexGaps

_MADE_MASTER: Final = re.compile(r"updateBrokerConfig, new config: .*\bbrokerRole=A?SYNC_MASTER")
_OFFSET_TAKEN: Final = re.compile(r"Build +consume queue repeatedly, expectLogicOffset")
_SLAVE_REQUEST: Final = re.compile(r"master transfer data from \d+ to slave\[\S+\], and slave request (?P<end>\d+)")
_NO_SUCH_FILE: Final = re.compile(r"Offset not matched\. Request offset: (?P<asked>\d+), firstOffset: (?P<begin>\d+)")
_BEYOND_END: Final = re.compile(r"the request offset: (?P<asked>\d+) over flow badly, broker max offset: (?P<end>\d+)")
_MOVED_TO_0: Final = re.compile(r"PULL_OFFSET_MOVED:correction offset.* requestOffset=(?P<asked>\d+), newOffset=0\b")
_PERMISSION: Final = re.compile(r"topic changed, (?P<topic>\S+) OLD: .* NEW: .*\bperm=(?P<permission>\d+)")
_EMPTY_FILE: Final = re.compile(r"/(?:commitlog|consumequeue/\S+)/\d{20}\s+0 length not matched")
_READ_ONLY: Final = "4"
_ID_WITHOUT_ROLE: Final = "-1"
_ROUTE_SEEN_NS: Final = 5_000_000_000
"""How long after a registration the lab has asked for the route."""


class _Reset(NamedTuple):
    """A broker has sent a consumer to the beginning of a queue."""

    time: int
    queue_end: int
    lines: tuple[LogEntry, ...]


def reconfigured_slave(trace: LossTrace) -> IndexGaps | None:
    """Return the unindexed messages that a slave acknowledged after it was made master without a restart, and before
    its next stop. It must have logged meanwhile that a queue already had an offset."""
    gaps = []
    for node in sorted(trace.acknowledgers):
        unindexed = [copy for copy in trace.copies.get(node, ()) if not copy.is_indexed]
        for since, _, update in trace.logged(node, _MADE_MASTER):
            stops = (stop.begin for stop in _stops(trace, node) if stop.begin > since + RESOLUTION_NS)
            until = min(stops, default=math.inf)
            if refusals := [entry for time, _, entry in trace.logged(node, _OFFSET_TAKEN) if since <= time <= until]:
                refused = [copy for copy in unindexed if since <= copy.sent < until]
                gaps.append(IndexGap(node, refused, (update, refusals[0])))
    return IndexGaps.of(gaps)


def slave_behind_retention(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a slave needs a file which its master has deleted; otherwise None.

    The group must never have served again, and since the last fault began, the master must have looked for a slave's
    position that precedes its own first file.
    """
    if trace.outcome != UNREACHABLE:
        return None
    for master in trace.logs:
        requests = {int(match["end"]): entry for _, match, entry in trace.logged(master, _SLAVE_REQUEST)}
        for time, match, miss in trace.logged(master, _NO_SUCH_FILE):
            asked = int(match["asked"])
            if time >= trace.first_sent and 0 < asked < int(match["begin"]) and asked in requests:
                return requests[asked], miss
    return None


def master_with_old_offsets(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return an empty tuple if a returning master caused redeliveries with its old consumer offsets; otherwise None. No
    log line shows this defect.

    The sign is that consumers committed to another broker while one was down, and that one later gave them a lower
    offset. Nobody was promoted before, so it was the master. That explains one redelivery of each message whose
    commit the master has missed, and the others must stay within the plan's bound.
    """
    if trace.outcome != REDELIVERED:
        return None
    promoted = min((fault.begin for fault in trace.faults if Effect.PROMOTES in fault.effects), default=trace.last_ack)
    rollbacks = {}  # by queue and commit, since consumers may fetch one offset several times
    for rollback in reversed(trace.rollbacks):
        is_of_other_node = rollback.committed_to not in ("", rollback.fetched_from)
        was_down = any(
            stop.begin <= rollback.committed_at <= stop.end and Effect.LOSES_STORE not in stop.effects
            for stop in _stops(trace, rollback.fetched_from)
        )
        has_stopped_since = any(
            rollback.committed_at <= stop.begin <= rollback.fetched_at for stop in _stops(trace, rollback.committed_to)
        )
        if is_of_other_node and was_down and not has_stopped_since and rollback.fetched_at <= promoted:
            rollbacks[rollback.queue, rollback.committed_at] = rollback
    left = trace.redeliveries
    for rollback in rollbacks.values():
        left = _without_one_pass(left, rollback.queue, rollback.offsets, since=rollback.fetched_at)
    return () if _is_excess_explained(trace, left) else None


def offset_beyond_end(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines that show that a broker reset a consumer to offset 0, because it asked for an offset beyond
    the end of a queue with messages; otherwise None.

    A reset explains one redelivery of each message that its queue had, and the others must stay within the plan's
    bound. The lines name no queue, so the one with the most such redeliveries counts.
    """
    if trace.outcome != REDELIVERED:
        return None
    queues = sorted({redelivery.queue for redelivery in trace.redeliveries})
    resets = sorted(_resets_to_0(trace), key=lambda reset: -reset.queue_end)
    left = trace.redeliveries
    for reset in resets:
        remainders = [_without_one_pass(left, queue, range(reset.queue_end), since=reset.time) for queue in queues]
        left = min(remainders, key=len, default=left)
    return resets[0].lines if _is_excess_explained(trace, left) else None


def _resets_to_0(trace: LossTrace) -> Iterator[_Reset]:
    for node in trace.logs:
        overflows = list(trace.logged(node, _BEYOND_END))
        for time, moved, correction in trace.logged(node, _MOVED_TO_0):
            for place, (asked_at, match, overflow) in enumerate(overflows):
                if match["asked"] == moved["asked"] and abs(time - asked_at) <= RESOLUTION_NS:
                    del overflows[place]
                    yield _Reset(time, int(match["end"]), (overflow, correction))
                    break


def read_only_route(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log line in which a name server made the topic read-only, if that explains a stall; otherwise None.

    It must be the topic's last change before the stall, and the name server must have listed a member without a role
    (id -1) at that time.
    """
    if trace.outcome != STALLED:
        return None
    without_role = [route for route in trace.routes if _ID_WITHOUT_ROLE in route.brokers]
    for name_server, topic in dict.fromkeys((route.name_server, route.topic) for route in without_role):
        changes = [line for line in trace.logged(name_server, _PERMISSION) if line[1]["topic"] == topic]
        for time, match, change in [line for line in changes if line[0] <= trace.first_sent][-1:]:
            listed_at = (route.time for route in without_role if route.name_server == name_server)
            if match["permission"] == _READ_ONLY and any(0 <= each - time <= _ROUTE_SEEN_NS for each in listed_at):
                return (change,)
    return None


def empty_log_file(trace: LossTrace) -> Sequence[LogEntry] | None:
    """Return the log lines in which a broker that failed to start after a crash refused an empty file of its commit log
    or of a queue; otherwise None."""
    if trace.crash is None or trace.cause != FAILED_START:
        return None
    refusals = trace.logged(trace.crash.node, _EMPTY_FILE)
    return [entry for time, _, entry in refusals if time >= trace.begin - RESOLUTION_NS] or None


def _without_one_pass(
    redeliveries: Sequence[Redelivery], queue: str, offsets: range, *, since: int
) -> Sequence[Redelivery]:
    """Return the redeliveries that remain if a consumer had to read these offsets once more after a time."""
    repeated: set[int] = set()
    left = []
    for each in redeliveries:
        if each.queue == queue and each.time >= since and each.offset in offsets and each.offset not in repeated:
            repeated.add(each.offset)
        else:
            left.append(each)
    return left


def _is_excess_explained(trace: LossTrace, left: Sequence[Redelivery]) -> bool:
    """Tell whether a defect explains some redeliveries, and the plan allows those that are `left`."""
    return len(left) < len(trace.redeliveries) and len(left) <= trace.allowed_redeliveries


def _stops(trace: LossTrace, node: str) -> Iterator[TracedFault]:
    """Yield the faults that ended a node's process."""
    ending = {Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS}
    return (fault for fault in trace.faults if node in fault.targets and fault.effects & ending)
