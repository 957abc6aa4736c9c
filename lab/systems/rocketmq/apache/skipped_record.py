"""Recognizes the RocketMQ bug in which a start after an orderly stop leaves one record out of its consume queue.

A broker logs every entry that it puts at a wrong position, whatever the cause. So the first such line must come from
the recovery itself, and be about the queue of the first record that was not confirmed.
"""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from checkers.facts.drain import split_queue
from checkers.node_logs.reading import LogEntry
from checkers.node_logs.traces import NEVER_HANDLED, NOT_INDEXED, LossTrace, OffsetJump, Place, StoredCopy
from lab.systems.interface.index_gaps import IndexGap, IndexGaps
from lab.systems.interface.known_losses import UNREPORTED, KnownLoss, Promise, Versions
from lab.systems.interface.reproductions import Control, ControlKind, Frequency
from lab.systems.rocketmq.apache.mapped_files import ENTRY

_STARTED: Final = re.compile(r"last shutdown (?P<how>(?:ab)?normally)")
_CONFIRMED: Final = re.compile(r"store checkpoint file confirmPhyOffset (?P<offset>\d+)")
_UNCONFIRMED_RECORD: Final = re.compile(r"Correcting\. Key:(?P<queue>\S+-\d+), start read Offset")
"""A start logs that for each record behind the confirmed offset, once it has recovered its log."""
_MISPLACED: Final = re.compile(
    r"logic queue order maybe wrong, expectLogicOffset: (?P<wanted>\d+) currentLogicOffset: (?P<end>\d+) "
    r"Topic: (?P<topic>\S+) QID: (?P<id>\d+)"
)
_QUEUES_CUT: Final = re.compile(r"(?:>= processOffset\(|reset reput from offset to )(?P<kept>\d+)")


class _Misplaced(NamedTuple):
    """The entry for an `offset` of a queue, which a node has put `shift` positions too early."""

    queue: str
    offset: int
    shift: int
    line: LogEntry


@dataclass(slots=True)
class _Skip:
    """A start has left out the record at `log_offset`. `first` is the next entry of its queue, and the entries up to
    the offset `last` have followed with the same shift."""

    log_offset: int
    first: _Misplaced
    last: int
    start: LogEntry

    def has_left_out(self, copy: StoredCopy) -> bool:
        place = (_queue_of(copy.queue), copy.queue_offset, copy.log_offset)
        return place == (self.first.queue, self.first.offset - 1, self.log_offset)

    def has_moved(self, copy: StoredCopy, jumps: Sequence[OffsetJump]) -> bool:
        """Tell whether a record is among those with a misplaced entry. They end where the offsets jump."""
        ends = (jump.log_offset for jump in jumps if jump.queue == copy.queue and jump.log_offset > self.log_offset)
        is_between = self.log_offset < copy.log_offset < min(ends, default=math.inf)
        is_behind = _queue_of(copy.queue) == self.first.queue and is_between
        return is_behind and self.first.offset <= copy.queue_offset <= self.last

    def gap(self, node: str, copies: Sequence[StoredCopy], assigned_twice: Sequence[Place] = ()) -> IndexGap:
        """Return the gap with those of these records that a node has not indexed. All are of the shortened queue."""
        return IndexGap(
            node,
            [copy for copy in copies if not copy.is_indexed],
            (self.first.line, self.start),
            displaces_later=False,
            left_out=[(copy.queue, self.first.offset - 1) for copy in copies[:1]],
            assigned_twice=assigned_twice,
        )


def skipped_record(trace: LossTrace) -> IndexGaps | None:
    """A start after an orderly stop indexed the unconfirmed records without the first. That explains this record, the
    wrong entries of the later ones in its queue, and the offsets that the node has then assigned twice. The later
    ones are not lost, but a consumer that turns to this node passes as many as its queue lacks."""
    gaps = []
    for node in trace.logs:
        copies, jumps = trace.copies.get(node, ()), trace.jumps.get(node, ())
        for skip in _skips(trace.logs[node]):
            gaps.append(skip.gap(node, [copy for copy in copies if skip.has_left_out(copy)]))
            moved = [copy for copy in copies if skip.has_moved(copy, jumps)]
            if trace.outcome == NOT_INDEXED:
                gaps.append(skip.gap(node, moved))
            elif trace.outcome == NEVER_HANDLED:
                gaps.append(skip.gap(node, moved[: skip.first.shift]))
            gaps += _reassigned_offsets(trace, node, skip)
    return IndexGaps.of(gaps)


def _skips(lines: Sequence[LogEntry]) -> list[_Skip]:
    """Return the skips in a node's lines, without those whose records it has truncated since."""
    skips: list[_Skip] = []
    for number, line in enumerate(lines):
        if match := _STARTED.search(line.text):
            skip = _skip_of_start(lines[number:]) if match["how"] == "normally" else None
            if skip and _adds_one_position(skip, skips):
                skips.append(skip)
        elif match := _QUEUES_CUT.search(line.text):
            skips = [skip for skip in skips if skip.log_offset < int(match["kept"])]
        elif entry := _misplaced(line):
            for skip in skips:
                if (entry.queue, entry.offset, entry.shift) == (skip.first.queue, skip.last + 1, skip.first.shift):
                    skip.last = entry.offset
    return skips


def _skip_of_start(lines: Sequence[LogEntry]) -> _Skip | None:
    """Return the skip of the start with which these lines begin, if its recovery has misplaced an entry in the queue
    of the first unconfirmed record."""
    confirmed = None
    first_by_queue: dict[str, _Misplaced] = {}
    for line in lines[1:]:
        if _STARTED.search(line.text):
            break
        if match := _CONFIRMED.search(line.text):
            confirmed = int(match["offset"])
        elif entry := _misplaced(line):
            first_by_queue.setdefault(entry.queue, entry)
        elif match := _UNCONFIRMED_RECORD.search(line.text):
            first = first_by_queue.get(match["queue"])
            return _Skip(confirmed, first, first.offset, lines[0]) if first and confirmed is not None else None
    return None


def _adds_one_position(skip: _Skip, earlier: Sequence[_Skip]) -> bool:
    """Tell whether a queue lacks only this entry, beside those that earlier starts have left out."""
    entry = skip.first
    preceding = (one for one in earlier if (one.first.queue, one.last) == (entry.queue, entry.offset - 2))
    return entry.shift == 1 or any(entry.shift == one.first.shift + 1 for one in preceding)


def _reassigned_offsets(trace: LossTrace, master: str, skip: _Skip) -> Iterator[IndexGap]:
    """Yield the messages to which a node with a shortened queue gave its last offsets again. It has indexed them, and
    the other replicas have the earlier messages there."""
    if trace.acknowledgers and master not in trace.acknowledgers:
        return
    offsets = range(skip.last + 1 - skip.first.shift, skip.last + 1)
    for jump in trace.jumps.get(master, ()):
        if (_queue_of(jump.queue), range(jump.queue_offset, jump.expected)) == (skip.first.queue, offsets):
            of_queue = (copy for copy in trace.copies.get(master, ()) if copy.queue == jump.queue and copy.is_indexed)
            behind = (copy for copy in of_queue if copy.log_offset >= jump.log_offset)
            again = {copy.log_offset for copy in behind if copy.queue_offset in offsets}
            places = [(jump.queue, offset) for offset in offsets]
            for node, copies in trace.copies.items():
                yield skip.gap(node, [copy for copy in copies if copy.log_offset in again], places)


def _misplaced(line: LogEntry) -> _Misplaced | None:
    if not (match := _MISPLACED.search(line.text)):
        return None
    offset, position = int(match["wanted"]) // ENTRY.size, int(match["end"]) // ENTRY.size
    return _Misplaced(f"{match['topic']}-{match['id']}", offset, offset - position, line)


def _queue_of(name: str) -> str:
    """Return a queue's name as a broker writes it."""
    topic, _group, number = split_queue(name)
    return f"{topic}-{number}"


SKIPPED_RECORD: Final = KnownLoss(
    "With controllers and `allAckInSyncStateSet=true`, a broker that is stopped in an orderly way while a slave lags "
    "leaves one message out of its consume queue at its next start, and puts the later ones one position too early. As "
    "the master it then assigns an offset twice, and the other replicas leave the second message out of their queues, "
    "although it is acknowledged.",
    "rocketmq/controller-skipped-record",
    seen_in=("5.5.1",),
    affects=Versions(first="5.3.2"),
    mode="controller",
    least_replicas=2,
    source=UNREPORTED,
    mechanism="`CommitLog.recoverNormally` indexes only the records that begin after the end of the consume queues, "
    "and not the one that begins exactly there. Once a later record of its queue has an entry, it counts as indexed.",
    breaks=Promise.STORED,
    evidence=skipped_record,
    is_only_named=True,
    found_by_search=True,
    control=Control(ControlKind.RELEASE, "--version 5.1.4"),
    frequency=Frequency(3, 3),
)
