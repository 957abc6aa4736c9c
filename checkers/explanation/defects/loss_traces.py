"""Collects the evidence of each message loss, hang or failed start, to match it against a broker's known defects.

The evidence says which nodes were affected and when, and what their logs hold.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.checks.service.never_recovered import NEVER_RECOVERED
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.explanation.consumer_explanations import causes_of_unhandled
from checkers.explanation.harm_periods import lasting_outage
from checkers.explanation.losses.loss_faults import explained_losses
from checkers.facts.causes.loss_evidence import node_of
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.crash_outcomes import CrashOutcome
from checkers.facts.faults.crashes import recorded_crashes, recorded_repairs
from checkers.facts.faults.lost_names import lost_names, unsynced_files
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import FAILED_START, failed_starts
from checkers.facts.queues.held_messages import ready_times
from checkers.facts.queues.subscriptions import are_between_filters
from checkers.facts.replica_dumps import Dump
from checkers.facts.service.group_outages import LASTING_NS, groups_without_service
from checkers.history.columns import FAIL, HANDLE, OK, History, Int
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import (
    AFTER_CRASH,
    LOST,
    NEVER_HANDLED,
    NOT_INDEXED,
    UNREACHABLE,
    LogBounds,
    LossTrace,
    OffsetJump,
    StoredCopy,
    TracedCrash,
    TracedFault,
    TracedRepair,
)
from checkers.results.summary import CrashReport
from checkers.results.verdict import Severity, Verdict

TRACES_MAX: Final = 16
"""Only the largest losses are traced, since each is compared with whole logs."""
BEFORE_NS: Final = 1_000_000_000
AFTER_NS: Final = 10_000_000_000
"""For how long after the healing a node's lines belong to a loss: it then recovers, or truncates its log."""
INDEX_MISMATCH: Final = "index-mismatch"


@dataclass(frozen=True, slots=True)
class _Messages:
    """The sends of one loss. `faults` are those that its explanation blames, and `holder` acknowledged them."""

    outcome: str
    cause: str
    group: str
    rows: Int
    holder: str = ""
    faults: tuple[RecordedFault, ...] = ()
    is_topic_gone: bool = False


def loss_traces(facts: Facts, verdict: Verdict, read_logs: Callable[[str], Sequence[LogEntry]]) -> list[LossTrace]:
    """Return the traces of the losses that a verdict has found, the largest first. `read_logs` takes a node's name."""
    outcomes = {cause.outcome for cause in verdict.causes}
    losses = [*(_lost(facts) if LOST in outcomes else ()), *(_unhandled(facts) if NEVER_HANDLED in outcomes else ())]
    if not losses and _has_wrong_index(verdict):
        losses = list(_not_indexed(facts))
    losses.sort(key=lambda loss: -len(loss.rows))
    traces = [_trace(facts, loss, read_logs) for loss in losses[:TRACES_MAX]]
    for group in _groups_never_recovered(verdict)[: TRACES_MAX - len(traces)]:
        traces += filter(None, [_trace_of_outage(facts, group, read_logs)])
    return traces


def index_traces_beside(
    facts: Facts, verdict: Verdict, traces: Sequence[LossTrace], read_logs: Callable[[str], Sequence[LogEntry]]
) -> list[LossTrace]:
    """Return the traces of the unindexed messages that are in none of the `traces` of a run's losses."""
    if not _has_wrong_index(verdict):
        return []
    traced = [row for trace in traces if trace.outcome in (LOST, NEVER_HANDLED, NOT_INDEXED) for row in trace.rows]
    others = list(_not_indexed(facts, traced))[:TRACES_MAX]
    return [replace(_trace(facts, one, read_logs), messages=0) for one in others]  # results count only the losses


def _has_wrong_index(verdict: Verdict) -> bool:
    replicas = verdict.record(CheckCode.REPLICAS_AGREE)
    return replicas is not None and bool(replicas.counts.get(INDEX_MISMATCH))


def refusal_traces(facts: Facts, read_logs: Callable[[str], Sequence[LogEntry]]) -> list[LossTrace]:
    """Return the traces of the groups that were ready and refused to serve, also if the run is too short to fail."""
    groups = groups_without_service(facts)[:TRACES_MAX]
    return [trace for group in groups if (trace := _trace_of_outage(facts, group, read_logs))]


def silence_traces(facts: Facts, read_logs: Callable[[str], Sequence[LogEntry]]) -> list[LossTrace]:
    """Return the traces of the groups that acknowledged no send for long until the end, however those sends failed."""
    outages = {group: lasting_outage(facts, group) for group in facts.history.meta.groups}
    groups = [group for group, outage in outages.items() if outage and outage.end - outage.begin >= LASTING_NS]
    return [trace for group in groups[:TRACES_MAX] if (trace := _trace_of_outage(facts, group, read_logs))]


def trace_of_unindexed_copies(loss: LossTrace) -> LossTrace | None:
    """Return a trace of the remaining copies of lost messages if a replica has not indexed some; otherwise None."""
    for copies in loss.copies.values():
        if not all(copy.is_indexed for copy in copies):
            return replace(loss, outcome=NOT_INDEXED, cause=INDEX_MISMATCH, messages=0)  # the loss counts them
    return None


def trace_of_crash(facts: Facts, outcome: CrashOutcome, report: CrashReport, log: Sequence[LogEntry]) -> LossTrace:
    """Return the trace of a finding after a crash. `log` is that of the crashed node."""
    node = outcome.crash.node
    started = outcome.crash.time
    return LossTrace(
        outcome=AFTER_CRASH,
        cause=report.finding,
        first_sent=started,
        last_ack=outcome.time,
        claims=facts.history.meta.claims,
        faults=tuple(
            traced_fault(fault) for fault in facts.cluster_faults if fault.is_injection_proven and fault.touches([node])
        ),
        crashes=traced_crashes(facts, [node]),
        logs={node: log},
        nodes=(node,),
        begin=started,
        end=min(started + AFTER_NS, facts.span.end),
        crash=report,
    )


def failed_start_traces(facts: Facts, verdict: Verdict, of_crashes: Sequence[LossTrace]) -> Iterator[LossTrace]:
    """Yield a trace for each failed start that is a violation and followed no crash, as in a rolling restart."""
    record = verdict.record(CheckCode.PROCESSES_HEALTHY)
    violations = [each for each in record.anomalies if each.severity is Severity.VIOLATION] if record else []
    events = {index for violation in violations for index in violation.ops}
    traced = {(trace.nodes[0], trace.last_ack) for trace in of_crashes}
    for start in failed_starts(facts.history):
        if start.index in events and (start.node, start.time) not in traced:
            yield LossTrace(
                outcome=AFTER_CRASH,
                cause=FAILED_START,
                first_sent=start.time,
                last_ack=start.time,
                faults=tuple(traced_fault(fault) for fault in facts.cluster_faults if fault.touches([start.node])),
                nodes=(start.node,),
                start_error=start.line,
            )


def _groups_never_recovered(verdict: Verdict) -> list[str]:
    progress = verdict.record(CheckCode.PROGRESS_WITH_QUORUM)
    violations = [each for each in progress.anomalies if each.severity is Severity.VIOLATION] if progress else []
    return list(dict.fromkeys(each.scope for each in violations if each.type == NEVER_RECOVERED))


def _trace_of_outage(facts: Facts, group: str, read_logs: Callable[[str], Sequence[LogEntry]]) -> LossTrace | None:
    """Return the trace of a group that never recovered, about the time of its last fault. None if it had no fault."""
    members, faults = members_and_faults(facts, group)
    if not faults:
        return None
    last = max(faults, key=lambda fault: fault.heal_end)
    last_served, refusals = _end_of_service(facts, group)
    return LossTrace(
        outcome=UNREACHABLE,
        cause=NEVER_RECOVERED,
        first_sent=last.inject_begin,
        last_ack=last.heal_end,
        claims=facts.history.meta.claims,
        faults=tuple(map(traced_fault, faults)),
        crashes=traced_crashes(facts, members),
        logs={node: read_logs(node) for node in members},
        nodes=tuple(node for node in members if last.touches([node])),
        begin=last.inject_begin - BEFORE_NS,
        end=min(last.heal_end + AFTER_NS, facts.span.end),
        not_ready_at=_not_ready_at(facts, group),
        restarted_at=facts.restart.hangs[0].time if facts.restart else None,
        last_served=last_served,
        refusals=refusals,
        group=group,
    )


def _end_of_service(facts: Facts, group: str) -> tuple[int, dict[tuple[str, str], int]]:
    """Return when the last send began that a group stored, and when each node first gave each error to a later one."""
    history = facts.history
    sends = history.sends
    queues = [queue for queue in range(len(history.queues)) if facts.group_of(queue) == group]
    sent_at = history.events.time[sends.invoked]
    last_served = int(sent_at[np.isin(facts.send_queue, queues) & (sends.type == OK)].max(initial=0))
    refusals: dict[tuple[str, str], int] = {}
    for row in np.flatnonzero((sent_at > last_served) & (sends.type == FAIL) & (sends.error >= 0)).tolist():
        _phase, _, code = history.errors[sends.error[row]].rpartition(" ")
        refusals.setdefault((node_of(facts, int(sends.node[row])), code), history.time_of(int(sends.returned[row])))
    return last_served, refusals


def _not_ready_at(facts: Facts, group: str) -> int | None:
    """Return when the lab gave up waiting for a healed group to be ready; None if the group became ready."""
    scopes = ("*", "", group)
    drain = (facts.before_restart or facts).drain
    return drain.time(DrainRule.READY, scopes) if drain.detail(DrainRule.READY, scopes) else None


def members_and_faults(facts: Facts, group: str) -> tuple[list[str], list[RecordedFault]]:
    """Return the nodes of a group, or of all if it is not known, and the proven faults that hit them."""
    known = facts.history.meta.groups
    groups = [known[group]] if group in known else known.values()
    members = list(dict.fromkeys(node for each in groups for node in each.nodes))
    return members, [fault for fault in facts.cluster_faults if fault.is_injection_proven and fault.touches(members)]


def traced_fault(fault: RecordedFault) -> TracedFault:
    return TracedFault(
        fault.effects,
        fault.targets,
        fault.inject_begin,
        fault.heal_end,
        lost_names(fault.evidence),
        unsynced_files(fault.evidence),
        asked_version(fault.asked),
    )


def asked_version(asked: str) -> str:
    """Return the release to which a fault with these options upgrades or downgrades; empty for any other fault."""
    return next((part.removeprefix("version=") for part in asked.split(",") if part.startswith("version=")), "")


def traced_crashes(facts: Facts, nodes: Sequence[str]) -> tuple[TracedCrash, ...]:
    """Return what these nodes had left whenever they were started after a fault."""
    of_nodes = (crash for crash in recorded_crashes(facts.history) if crash.node in nodes)
    return tuple(TracedCrash(crash.node, crash.time, crash.operation, dict(crash.files)) for crash in of_nodes)


def _repairs(facts: Facts, nodes: Sequence[str]) -> list[TracedRepair]:
    succeeded = (run for run in recorded_repairs(facts.history) if run.node in nodes and run.exit_code == 0)
    return [TracedRepair(run.node, run.time, run.output) for run in succeeded]


def _lost(facts: Facts) -> Iterator[_Messages]:
    for loss, story in explained_losses(facts):
        yield _Messages(LOST, story.cause, loss.group, loss.rows, loss.holder, story.faults, bool(story.missing_topic))


def _unhandled(facts: Facts) -> Iterator[_Messages]:
    rows: dict[tuple[str, str], list[int]] = {}
    for message in causes_of_unhandled(facts):
        rows.setdefault((message.name, facts.group_of(int(facts.send_queue[message.row]))), []).append(message.row)
    for (cause, group), alike in rows.items():
        yield _Messages(NEVER_HANDLED, cause, group, np.unique(alike))


def _not_indexed(facts: Facts, without_rows: Sequence[int] = ()) -> Iterator[_Messages]:
    """Yield the messages that each replica's index lacks, since a defect of one replica does not explain another's."""
    for group, dumps in facts.replicas.final.items():
        is_open = facts.is_acknowledged_by_send.copy()
        is_open[list(without_rows)] = False
        for dump in dumps:
            unindexed = dump.value[(dump.indexed == 0) & (dump.queue >= 0)]
            if len(rows := np.flatnonzero(is_open & np.isin(facts.history.sends.value, unindexed))):
                is_open[rows] = False
                yield _Messages(NOT_INDEXED, INDEX_MISMATCH, group, rows)


def _trace(facts: Facts, loss: _Messages, read_logs: Callable[[str], Sequence[LogEntry]]) -> LossTrace:
    meta = facts.history.meta
    sends = facts.history.sends
    time = facts.history.events.time
    members, of_group = members_and_faults(facts, loss.group)
    first_sent = int(time[sends.invoked[loss.rows]].min())
    last_ack = int(time[sends.returned[loss.rows]].max())
    related = _related_faults(of_group, loss.faults, first_sent, last_ack)
    copies = _copies(facts, loss)
    with_wrong_index = [node for node, held in copies.items() if not all(copy.is_indexed for copy in held)]
    hit = [node for node in members if any(fault.touches([node]) for fault in related)]
    affected = [node for node in dict.fromkeys([*with_wrong_index, loss.holder, *hit]) if node in members]
    end = max([last_ack, *(fault.heal_end for fault in related)]) + AFTER_NS
    named = np.unique(sends.node[loss.rows]).tolist() if meta.abilities.acknowledgements_name_node else []
    return LossTrace(
        outcome=loss.outcome,
        cause=loss.cause,
        first_sent=first_sent,
        last_ack=last_ack,
        messages=len(loss.rows),
        rows=loss.rows.tolist(),
        ack_times=time[sends.returned[loss.rows]].tolist(),
        passed_times=passed_times(facts, loss.rows) if loss.outcome == NEVER_HANDLED else (),
        due_times=due_times(facts.history, loss.rows),
        record_bytes=_smallest_record_bytes(facts, loss.group),
        last_sent=int(time[sends.invoked[loss.rows]].max()),
        acknowledgers=frozenset(filter(None, (node_of(facts, number) for number in named))),
        claims=meta.claims_of(meta.groups[loss.group]) if loss.group in meta.groups else meta.claims,
        is_topic_gone=loss.is_topic_gone,
        is_between_filters=are_between_filters(facts.history, loss.rows),
        faults=tuple(map(traced_fault, of_group)),
        crashes=traced_crashes(facts, members),
        repairs=_repairs(facts, members),
        copies=copies,
        jumps={dump.node: list(_jumps(facts, dump, loss)) for dump in facts.replicas.final.get(loss.group, ())},
        stored_in=_topics_of_records(facts, loss),
        logs={node: read_logs(node) for node in members},
        bounds=_bounds(facts, loss.group),
        nodes=tuple(affected or (members if loss.outcome == LOST else ())),
        begin=min([first_sent, *(fault.inject_begin for fault in related)]) - BEFORE_NS,
        end=facts.span.end if with_wrong_index else min(end, facts.span.end),  # an index stays wrong
    )


def _bounds(facts: Facts, group: str) -> Mapping[str, list[LogBounds]]:
    bounds: dict[str, list[LogBounds]] = {}
    for status in facts.observed.of_group(group):
        if status.log_bounds is not None:
            report = LogBounds(status.asked_at, *status.log_bounds, status.leads, answered_at=status.time)
            bounds.setdefault(status.node, []).append(report)
    return bounds


def _smallest_record_bytes(facts: Facts, group: str) -> int:
    values = facts.history.sends.value[facts.history.sends.is_from_workload]
    sizes_by_node = (dump.size[np.isin(dump.value, values)] for dump in facts.replicas.final.get(group, ()))
    return min((int(sizes.min()) for sizes in sizes_by_node if len(sizes)), default=0)


def _related_faults(
    faults: Sequence[RecordedFault], blamed: Sequence[RecordedFault], first_sent: int, last_ack: int
) -> list[RecordedFault]:
    """Return the blamed faults and those during the sends. If none is blamed, the neighbours on both sides count."""
    during = [fault for fault in faults if fault.inject_begin <= last_ack and first_sent <= fault.heal_end]
    if blamed:
        return [*blamed, *during]
    in_order = sorted(faults, key=lambda fault: fault.inject_begin)
    earlier = [fault for fault in in_order if first_sent - AFTER_NS <= fault.heal_end < first_sent]
    later = [fault for fault in in_order if fault.inject_begin > last_ack]
    return [*earlier[-1:], *during, *later[:1]]


def _topics_of_records(facts: Facts, loss: _Messages) -> frozenset[str]:
    queues: set[int] = set()
    for dump in facts.replicas.final.get(loss.group, ()):
        queues.update(dump.queue[np.isin(dump.value, facts.history.sends.value[loss.rows])].tolist())
    return frozenset(split_queue(facts.queue_name(queue)).topic for queue in queues if queue >= 0)


def _copies(facts: Facts, loss: _Messages) -> Mapping[str, list[StoredCopy]]:
    """Return for each node the records of the messages in its final log."""
    sends = facts.history.sends
    time = facts.history.events.time
    times_and_places = zip(time[sends.invoked[loss.rows]].tolist(), sends.batch[loss.rows].tolist(), strict=True)
    sent: dict[int, tuple[int, int]] = dict(zip(sends.value[loss.rows].tolist(), times_and_places, strict=True))
    rejections = _rejections(facts, sends.value[loss.rows])
    copies = {}
    for dump in facts.replicas.final.get(loss.group, ()):
        held = np.flatnonzero(np.isin(dump.value, sends.value[loss.rows]))
        columns = (dump.offset, dump.indexed, dump.value, dump.queue, dump.queue_offset)
        records = zip(*(column[held].tolist() for column in columns), strict=True)
        if len(held):
            copies[dump.node] = [
                StoredCopy(offset, indexed != 0, *sent[value], rejections[value], facts.queue_name(queue), position)
                for offset, indexed, value, queue, position in records
            ]
    return copies


def _jumps(facts: Facts, dump: Dump, loss: _Messages) -> Iterator[OffsetJump]:
    """Yield the records of a log whose offsets do not follow each other, in the queues that have these messages."""
    is_held = np.isin(dump.value, facts.history.sends.value[loss.rows]) & (dump.queue >= 0)
    for queue in np.unique(dump.queue[is_held]).tolist():
        log_offsets, offsets = dump.offset[dump.queue == queue], dump.queue_offset[dump.queue == queue]
        for row in (np.flatnonzero(np.diff(offsets) != 1) + 1).tolist():
            expected = int(offsets[row - 1]) + 1
            yield OffsetJump(facts.queue_name(queue), int(log_offsets[row]), int(offsets[row]), expected)


def _rejections(facts: Facts, values: Int) -> Counter[int]:
    """Count for each of these messages the different positions at which a handler has rejected it."""
    reads, entries = facts.history.reads, facts.history.entries
    is_rejection = (reads.kind == HANDLE) & (reads.type == FAIL)
    rows = np.flatnonzero(is_rejection[entries.read] & np.isin(entries.value, values))
    places = {(int(entries.value[row]), reads.queue[entries.read[row]], entries.offset[row]) for row in rows}
    return Counter(value for value, _queue, _offset in places)


# --- The times of single messages with which a known defect must agree to explain each of them.


def passed_times(facts: Facts, rows: Int) -> list[int | None]:
    """Return for each of these sends when a consumer first read another message at its position; None if none did."""
    history = facts.history
    sends, reads, entries = history.sends, history.reads, history.entries
    is_other = (entries.value >= 0) & ~np.isin(entries.value, sends.value[rows])
    is_at_offset = (entries.offset >= 0) & np.isin(entries.offset, sends.offset[rows])
    first_by_place: dict[tuple[int, int], int] = {}
    for entry in np.flatnonzero(is_other & is_at_offset & (reads.group >= 0)[entries.read]).tolist():
        place = (int(reads.queue[entries.read[entry]]), int(entries.offset[entry]))
        time = _read_time(history, entry)
        first_by_place[place] = min(time, first_by_place.get(place, time))
    places = zip(facts.send_queue[rows].tolist(), sends.offset[rows].tolist(), strict=True)
    return [first_by_place.get(place) for place in places]


def due_times(history: History, rows: Int) -> list[list[int]]:
    """Return for each of these sends when the broker had to store its message again; empty if that applies to none.

    A rejected message was due at its last rejection. A delayed or transactional one was due at the end of its delay or
    its commit, and at each check-back. Its first read counts too, since a broker may release it late.
    """
    reads, entries = history.reads, history.entries
    values = history.sends.value[rows]
    is_of_sends = np.isin(entries.value, values)
    times: dict[int, list[int]] = {}
    if history.meta.brokers_enqueue_later:
        times = {int(value): [int(time)] for value, time in zip(values, ready_times(history)[rows], strict=True)}
        _, firsts = np.unique(entries.value[is_of_sends], return_index=True)
        for entry in np.flatnonzero(is_of_sends)[firsts].tolist():
            times[int(entries.value[entry])].append(_read_time(history, entry))
        for event in history.lab("check-back"):
            if (asked := history.value_numbers.get(event.value["value"], -1)) in times:
                times[asked].append(event.time)
    is_rejection = (reads.kind == HANDLE) & (reads.type == FAIL)
    for entry in np.flatnonzero(is_of_sends & is_rejection[entries.read]).tolist():
        times[int(entries.value[entry])] = [_read_time(history, entry)]
    return [times.get(value, []) for value in values.tolist()] if times else []


def _read_time(history: History, entry: int) -> int:
    return history.time_of(int(history.reads.returned[history.entries.read[entry]]))
