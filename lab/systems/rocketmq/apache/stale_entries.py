"""The defect by which a start revives the truncated entries of RocketMQ's consume queues, and how to recognize it.

Truncations and starts are common, and prove nothing. So the end that a start has found in a queue's file is compared
with the offsets of that queue's records in the log.
"""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Final

from checkers.facts.drain import split_queue
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import NOT_INDEXED, LossTrace, OffsetJump, StoredCopy
from lab.systems.interface.index_gaps import IndexGap, IndexGaps
from lab.systems.interface.known_losses import KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Frequency
from lab.systems.rocketmq.apache.mapped_files import ENTRY
from lab.systems.rocketmq.apache.role_change_defects import BECAME_MASTER

_STARTED: Final = re.compile(r"last shutdown (?:ab)?normally")
_QUEUES_CUT: Final = re.compile(
    r"(?:maxPhyOffsetOfConsumeQueue\(|oldReputFromOffset is )(?P<end>\d+)"
    r"(?:\) >= processOffset\(|, reset reput from offset to )(?P<kept>\d+)"
)
"""Up to 5.3.3, a running broker logs only the second form."""
_QUEUE_RECOVERED: Final = re.compile(
    r"recover (?:current consume queue over|last consume queue file over, last mapped file) "
    r"\S*/consumequeue/(?P<topic>[^/]+)/(?P<id>\d+)/\d{20}(?: (?P<end>\d+))?"
)
_OFFSET_TAKEN: Final = re.compile(
    r"Build consume queue repeatedly, expectLogicOffset: (?P<wanted>\d+) currentLogicOffset: (?P<end>\d+) "
    r"Topic: (?P<topic>\S+) QID: (?P<id>\d+)"
)
_POSITION_PASSED: Final = re.compile(r"queue repeatedly maxPhysicOffset=(?P<end>\d+) phyOffset=(?P<offset>\d+)")
_SMALLEST_RECORD_BYTES: Final = 91

_Queue = tuple[str, str]
"""A topic and the id of one of its queues."""


@dataclass(frozen=True, slots=True)
class _Revival:
    """A start of a node that had `truncated` a part of its log with the entries for it. `life` has the node's lines up
    to its next start, and `queue_ends` the number of entries that this start found in the files of each queue."""

    node: str
    truncated: range
    life: LossTrace
    queue_ends: dict[_Queue, float]
    lines: tuple[LogEntry, ...]

    def may_have_revived(self, queue: _Queue, offsets: range) -> bool:
        """Tell whether the start found entries at these offsets, and the truncated part had room for their records."""
        most = math.ceil(len(self.truncated) / max(self.life.record_bytes, _SMALLEST_RECORD_BYTES))
        return 0 < len(offsets) <= most and offsets.stop <= self.queue_ends.get(queue, 0)

    def gap(self, node: str, copies: list[StoredCopy], *lines: LogEntry) -> IndexGap:
        """Return the gap with these copies. A revived entry may point at a record that has replaced its own."""
        return IndexGap(node, copies, (*lines, *self.lines), overwritten=self.truncated, displaces_later=False)


def revived_entries(trace: LossTrace) -> IndexGaps | None:
    """A node started after a truncation, and then had more entries in a queue than the log has records for it. As a
    slave it has dropped the entries of the next messages, and as the master it has left out their offsets."""
    gaps = []
    for node in trace.logs:
        for revival in _revivals(trace, node):
            gaps += [*_dropped_entries(trace, revival), *_shifted_entries(trace, revival)]
    return IndexGaps.of(gaps)


def _revivals(trace: LossTrace, node: str) -> Iterator[_Revival]:
    """Yield each start of a node with each earlier truncation. The entries stay until they are overwritten."""
    cuts = [line for line in trace.logged(node, _QUEUES_CUT) if int(line[1]["kept"]) < int(line[1]["end"])]
    starts = list(trace.logged(node, _STARTED)) if cuts else []
    for (started, _, start), ended in zip(starts, [*(time for time, _, _ in starts[1:]), math.inf], strict=False):
        entries = [entry for entry in trace.logs[node] if entry.time is not None and started <= entry.time < ended]
        life = replace(trace, logs={node: entries})
        queue_ends = {
            (match["topic"], match["id"]): int(match["end"]) // ENTRY.size if match["end"] else math.inf  # a full file
            for _, match, _ in life.logged(node, _QUEUE_RECOVERED)
        }
        for time, match, cut in cuts:
            if time < started:
                yield _Revival(node, range(int(match["kept"]), int(match["end"])), life, queue_ends, (cut, start))


def _dropped_entries(trace: LossTrace, revival: _Revival) -> Iterator[IndexGap]:
    """Yield the messages for which the node wrote no entry, because its queue was already past their offsets or their
    place in the log. No other record has these offsets."""
    node = revival.node
    copies = [
        copy
        for copy in trace.copies.get(node, ())
        if not copy.is_indexed and copy.log_offset >= revival.truncated.start and not _is_reassigned(trace, node, copy)
    ]
    by_offset = {(_queue_of(copy.queue), copy.queue_offset): copy for copy in copies}
    for _, match, entry in revival.life.logged(node, _OFFSET_TAKEN):
        queue = (match["topic"], match["id"])
        taken = range(int(match["wanted"]) // ENTRY.size, int(match["end"]) // ENTRY.size)
        if (copy := by_offset.get((queue, taken.start))) and revival.may_have_revived(queue, taken):
            yield revival.gap(node, [copy], entry)
    by_position = {copy.log_offset: copy for copy in copies}
    for _, match, entry in revival.life.logged(node, _POSITION_PASSED):
        if (copy := by_position.get(int(match["offset"]))) and int(match["end"]) - 1 in revival.truncated:
            taken = range(copy.queue_offset, copy.queue_offset + 1)
            if revival.may_have_revived(_queue_of(copy.queue), taken):
                yield revival.gap(node, [copy], entry)


def _shifted_entries(trace: LossTrace, revival: _Revival) -> Iterator[IndexGap]:
    """Yield the messages behind the offsets that the node has left out as the master. Its slaves put their entries too
    early, and its own readers meet the revived entries first. The index may be wrong for all of these messages, but
    readers miss at most as many as were left out."""
    for node, jumps in trace.jumps.items():
        for jump in jumps:
            is_revived = revival.may_have_revived(_queue_of(jump.queue), range(jump.expected, jump.queue_offset))
            if is_revived and jump.log_offset > revival.truncated.start and _is_written_in(trace, revival, jump):
                of_queue = (copy for copy in trace.copies.get(node, ()) if copy.queue == jump.queue)
                behind = [copy for copy in of_queue if copy.log_offset >= jump.log_offset]
                most = None if trace.outcome == NOT_INDEXED else jump.queue_offset - jump.expected
                yield revival.gap(node, behind[:most])


def _is_written_in(trace: LossTrace, revival: _Revival, jump: OffsetJump) -> bool:
    """Tell whether the epoch of a record is one that the node has begun between this start and its next."""
    appointments = (line for node in trace.logs for line in trace.logged(node, BECAME_MASTER))
    earlier = [line for line in appointments if int(line[1]["start"]) <= jump.log_offset]
    if not earlier:
        return False
    _, _, latest = max(earlier, key=lambda line: (int(line[1]["epoch"]), line[0]))
    return latest in revival.life.logs[revival.node]


def _is_reassigned(trace: LossTrace, node: str, copy: StoredCopy) -> bool:
    """Tell whether a master has given a message's offset to an earlier record, too."""
    of_queue = (jump for jump in trace.jumps.get(node, ()) if jump.queue == copy.queue)
    return any(jump.queue_offset <= copy.queue_offset < jump.expected for jump in of_queue)


def _queue_of(name: str) -> _Queue:
    topic, _group, number = split_queue(name)
    return topic, number


STALE_QUEUE_ENTRIES: Final = KnownLoss(
    "With controllers, a broker that has truncated its log takes old entries of its consume queues for valid at its "
    "next start. Once it is the master, consumers miss acknowledged messages of these queues, and may get those of "
    "other queues in their place.",
    "rocketmq/controller-stale-queue-entries",
    seen_in=("5.5.1",),
    affects=Versions(first="5.0"),
    mode="controller",
    least_replicas=2,
    source="#495, which shows the same entries after two crashes of a master without controllers",
    reports=("#495",),
    mechanism="`ConsumeQueue.truncateDirtyLogicFiles` moves the end of a queue, but does not erase the entries behind "
    "it. A start keeps those that no new message has overwritten, if they point below the end of the log.",
    breaks=Promise.STORED,
    evidence=revived_entries,
    is_only_named=True,
    found_by_search=True,
    frequency=Frequency(3, 3),
)
