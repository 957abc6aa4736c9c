"""Recognizes the known defects of RocketMQ's controller mode from what the brokers log about their in-sync sets.

Each function returns the lines that show its defect, or None.
"""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from checkers.facts.faults.fault_effects import HARMS_STORE, LOSES_DATA
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import ACKNOWLEDGED_ALONE, LOST, ROLLED_BACK, LossTrace
from checkers.node_logs.unusual import RESOLUTION_NS
from checkers.results.figure_names import POSITION_REUSED
from lab.systems.rocketmq.apache.role_change_defects import epoch_start_lines

_TO_MASTER: Final = re.compile(r"Begin to change to master, .*new Epoch:(?P<epoch>\d+)")
_TO_SLAVE: Final = re.compile(r"Begin to change to slave, brokerName=\S+ brokerId=(?P<id>\d+)")
_PROPOSED: Final = re.compile(r"Notify the syncStateSet has been changed into \[(?P<ids>[\d, ]*)\]")
_APPROVED: Final = re.compile(r"SyncStateSet changed from .* to \[(?P<ids>[\d, ]*)\]")
_PATTERNS: Final = (_TO_SLAVE, _TO_MASTER, _PROPOSED, _APPROVED)
"""In the order in which they occur within one second; the lines are in different files."""
_SLACK_NS: Final = 2_000_000_000
_ANSWER_NS: Final = 500_000_000  # until the answer to an admitted send has reached its client


@dataclass(slots=True)
class _Term:
    """The time in which a node took itself for the master of one epoch."""

    node: str
    epoch: int
    broker_id: int | None  # as it was when the node last followed
    appointment: LogEntry
    begin: int
    end: int | None = None
    approvals: list[tuple[int, frozenset[int], LogEntry]] = field(default_factory=list)
    dropped: dict[int, tuple[int, LogEntry]] = field(default_factory=dict)
    """The slaves that it had taken out of its set in the end, and that the controllers still counted as in sync."""
    last_drop: LogEntry | None = None
    """The line in which it took itself for the whole set, when it was deposed and closed its slaves' connections."""

    def span_since(self, time: int) -> tuple[float, float]:
        """Return the part of the term from a logged time on, allowing for the coarse times of logs."""
        return time - _SLACK_NS, math.inf if self.end is None else self.end + _SLACK_NS

    def covers(self, trace: LossTrace) -> bool:
        """Tell whether the node acknowledged messages of the trace in this term."""
        is_in_time = self.begin <= trace.last_ack and (self.end is None or trace.first_sent <= self.end + _SLACK_NS)
        return is_in_time and self.node in trace.acknowledgers


def unapproved_shrink(trace: LossTrace) -> Sequence[LogEntry] | None:
    """A master dropped a slave without the controllers' approval, and they appointed that slave. Either the master
    acknowledged all lost messages after that, or consumers read messages that the successor lacks. Without such an
    appointment, the master may still have acknowledged new sends alone until the approval."""
    terms = sorted(_terms(trace), key=lambda term: term.epoch)
    if trace.outcome == ACKNOWLEDGED_ALONE:
        return _acknowledgements_before_approval(trace, terms)
    if trace.cause == POSITION_REUSED:
        return _reads_after_drops(trace, terms)
    if trace.outcome == ROLLED_BACK:
        return _rollbacks_after_drops(trace, terms)
    lines: list[LogEntry] = []
    spans: list[tuple[float, float]] = []
    for term, successor in pairwise(terms):
        if successor.node == term.node or successor.broker_id is None:
            continue
        is_promised = trace.outcome == LOST and trace.claims.all_in_sync and term.covers(trace)
        is_lost = is_promised and successor.node not in trace.copies
        if successor.broker_id in term.dropped:
            dropped_at, drop = term.dropped[successor.broker_id]
            if is_lost and dropped_at <= trace.last_ack:
                lines += (drop, successor.appointment)
                spans.append(term.span_since(dropped_at))
        if is_lost and term.last_drop is not None and _was_acknowledged_in_handover(trace, term, successor):
            lines += (term.last_drop, successor.appointment)
            spans.append((trace.last_ack - _SLACK_NS, trace.last_ack))
    return lines if trace.is_acknowledged_within(spans) else None


def _acknowledgements_before_approval(trace: LossTrace, terms: Sequence[_Term]) -> Sequence[LogEntry] | None:
    """A master acknowledged each send after it had shrunk its own set below the minimum, and before the controllers
    approved so small a set or its term ended. Until then it admits sends by the old set."""
    minimum = trace.claims.min_in_sync
    lines: list[LogEntry] = []
    spans: list[tuple[float, float]] = []
    for term in (term for term in terms if trace.acknowledgers == {term.node}):
        end = math.inf if term.end is None else term.end
        for time, proposal, entry in trace.logged(term.node, _PROPOSED):
            if term.begin <= time <= end and len(_ids_in(proposal)) < minimum:
                answers = (at for at, ids, _ in term.approvals if at > time or (at == time and len(ids) < minimum))
                until = min(answers, default=end) + RESOLUTION_NS + _ANSWER_NS
                if any(time <= acknowledged <= until for acknowledged in trace.ack_times):
                    lines.append(entry)
                    spans.append((time, until))
    return lines if trace.is_acknowledged_within(spans) else None


def _ids_in(line: re.Match[str]) -> frozenset[int]:
    """Return the brokers of the set in a proposal or an approval."""
    return frozenset(map(int, re.findall(r"\d+", line["ids"])))


def _reads_after_drops(trace: LossTrace, terms: Sequence[_Term]) -> Sequence[LogEntry] | None:
    """Each skipped message was acknowledged in the term of a dropped slave, and a consumer had passed its offset
    between the drop and the end of the former master's term."""
    lines: list[LogEntry] = []
    explained: set[int] = set()
    for term, successor in pairwise(terms):
        if successor.node == term.node or successor.broker_id is None or successor.broker_id not in term.dropped:
            continue
        dropped_at, drop = term.dropped[successor.broker_id]
        alone_from, alone_until = term.span_since(dropped_at)
        led_from, led_until = successor.span_since(successor.begin)
        skipped = {
            number
            for number, (passed, acknowledged) in enumerate(zip(trace.passed_times, trace.ack_times, strict=True))
            if passed is not None and alone_from <= passed <= alone_until and led_from <= acknowledged <= led_until
        }
        if skipped and successor.covers(trace):
            explained |= skipped
            lines += (drop, successor.appointment)
    return lines if lines and len(explained) == len(trace.passed_times) else None


def _rollbacks_after_drops(trace: LossTrace, terms: Sequence[_Term]) -> Sequence[LogEntry] | None:
    """Each message was first read after a master had dropped its successor, and before its term ended. Dropping a slave
    moves the confirm offset past what that slave lacks."""
    lines: list[LogEntry] = []
    unexplained = set(trace.passed_times)
    for term, successor in pairwise(terms):
        if successor.node == term.node or successor.broker_id is None:
            continue
        drops = [term.dropped[successor.broker_id]] if successor.broker_id in term.dropped else []
        if term.last_drop is not None and term.end is not None:
            drops.append((term.end, term.last_drop))
        for dropped_at, drop in drops:
            since, until = term.span_since(dropped_at)
            if read_then := {time for time in unexplained if time is not None and since <= time <= until}:
                unexplained -= read_then
                lines += (drop, successor.appointment)
    return lines if lines and not unexplained else None


def _was_acknowledged_in_handover(trace: LossTrace, term: _Term, successor: _Term) -> bool:
    """Tell whether a master confirmed its waiting sends at the moment when a slave of its approved set replaced it.

    Every deposed master drops its slaves, so that explains a loss only if no fault can have taken the messages from the
    successor.
    """
    if term.end is None or not term.approvals or successor.broker_id not in term.approvals[-1][1]:
        return False
    is_at_handover = 0 <= trace.last_ack - term.end <= _SLACK_NS and abs(successor.begin - term.end) <= _SLACK_NS
    later_faults = (
        fault for fault in trace.faults if successor.node in fault.targets and fault.end >= trace.first_sent
    )
    if _began_without_messages(trace, term, successor):
        later_faults = (fault for fault in later_faults if fault.begin <= successor.begin + _SLACK_NS)
    return is_at_handover and all(fault.effects.isdisjoint((*LOSES_DATA, *HARMS_STORE)) for fault in later_faults)


def _began_without_messages(trace: LossTrace, term: _Term, successor: _Term) -> bool:
    """Tell whether a former master still has all lost messages, beyond the offset at which its successor began."""
    starts = epoch_start_lines(trace, successor.node, successor.epoch)
    copies = trace.copies.get(term.node, ())
    held_count = len({(copy.sent, copy.place_in_batch) for copy in copies})  # a message may have several records
    return bool(starts) and held_count == trace.messages > 0 and all(copy.log_offset >= max(starts) for copy in copies)


def waiting_sends_confirmed(trace: LossTrace) -> Sequence[LogEntry] | None:
    """The controllers approved a set below `minInSyncReplicas` while the lost sends waited, and no slave has them."""
    if trace.outcome != LOST or trace.copies.keys() - trace.acknowledgers:
        return None
    for term in (term for term in _terms(trace) if term.covers(trace) and not _is_wrongly_replaced(trace, term)):
        sizes = [len(ids) for _, ids, _ in term.approvals]
        for size_before, (time, ids, approval) in zip(sizes, term.approvals[1:], strict=False):
            moment = (time - _SLACK_NS, time + _SLACK_NS)
            if len(ids) < trace.claims.min_in_sync <= size_before and trace.is_acknowledged_within([moment]):
                return (approval,)
    return None


def _is_wrongly_replaced(trace: LossTrace, term: _Term) -> bool:
    """Tell whether a broker outside a master's approved set replaced it, although the settings forbid that. A lone
    master's messages would have survived without this election."""
    later = (other for other in _terms(trace) if other.epoch > term.epoch)
    successor = min(later, key=lambda other: other.epoch, default=None)
    if successor is None or successor.node == term.node or not term.approvals or trace.claims.successor != "in-sync":
        return False
    return successor.broker_id not in term.approvals[-1][1]


def _terms(trace: LossTrace) -> Iterator[_Term]:
    for node in trace.logs:
        yield from _terms_of(trace, node)


def _terms_of(trace: LossTrace, node: str) -> list[_Term]:
    lines = [line for pattern in _PATTERNS for line in trace.logged(node, pattern)]
    terms: list[_Term] = []
    broker_id = None
    for time, match, entry in sorted(lines, key=lambda line: line[0]):
        current = terms[-1] if terms and terms[-1].end is None else None
        if match.re in (_TO_MASTER, _TO_SLAVE) and current is not None:
            current.end = time
        if match.re is _TO_SLAVE:
            broker_id = int(match["id"])
        elif match.re is _TO_MASTER:
            terms.append(_Term(node, int(match["epoch"]), broker_id, entry, time))
        elif terms:
            ids = _ids_in(match)
            note_set = _change_set if current is not None else _change_set_in_handover
            note_set(terms[-1], time, ids, entry, match.re)
    return terms


def _change_set_in_handover(
    term: _Term, time: int, ids: frozenset[int], entry: LogEntry, pattern: re.Pattern[str]
) -> None:
    """Note a line that follows the end of a term. The controllers approved nothing after that end, so an approval with
    the same second came before it."""
    assert term.end is not None
    if pattern is _APPROVED and time == term.end:
        term.approvals.append((time, ids, entry))
    elif pattern is _PROPOSED and len(ids) == 1 and time - term.end <= _SLACK_NS:
        term.last_drop = entry


def _change_set(term: _Term, time: int, ids: frozenset[int], entry: LogEntry, pattern: re.Pattern[str]) -> None:
    if pattern is _APPROVED:
        term.approvals.append((time, ids, entry))
        term.dropped = {}
    elif term.approvals:
        _, approved, _ = term.approvals[-1]
        term.dropped = {slave: term.dropped.get(slave, (time, entry)) for slave in approved - ids}
