"""Writes all records of one RocketMQ replica to a file, one line each, so that the checkers can compare the replicas.

The data is read through the replica's own interface (rule D7 of docs/reference/verdicts.md).
"""

import asyncio
import hashlib
import io
import shutil
import struct
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import takewhile
from pathlib import Path
from typing import Any, BinaryIO, Final

from lab.load.workloads.values import value_in
from lab.plan.topology import Group
from lab.recording.event import encode_line
from lab.recording.merge import create_compressed
from lab.systems.interface.contract import ReplicaDump, View
from lab.systems.interface.dump_files import DIGEST_BYTES, file_digest
from lab.systems.rocketmq.calls import NodeStatus, RecordCalls
from lab.systems.rocketmq.dledger import node_of
from lab.systems.rocketmq.log_entries import LogEntry
from nodes.client.messages import sent_body
from nodes.remoting.message import RecordError, decode_record
from nodes.remoting.record_check import measure_record
from nodes.topic_names import SYSTEM_TOPIC
lazy from nodes.replication.dledger.records import Lane, NoOpRecord, decode_control

INDEX_ENTRY: Final = struct.Struct(">qiq")
RETRY: Final = "%RETRY%"
DEAD: Final = "%DLQ%"


@dataclass(slots=True)
class Dump:
    """What one dump contained, for the history's ``dump`` event and for the final state of the consumer groups."""

    node: str
    begin: int
    end: int
    complete: bool
    reason: str = ""
    records: int = 0
    retry: dict[str, list[tuple[int, int, str]]] = field(default_factory=dict)  # group: (queue, offset, value)
    dead: dict[str, list[str]] = field(default_factory=dict)
    terms: list[tuple[int, str, int]] = field(
        default_factory=list
    )  # term, leader's id, start offset, as the no-op entries say
    digest: str = ""  # of the file, so that later changes of it are detected
    path: Path | None = None
    metadata: tuple[object, ...] = ()  # all that its lines depend on, apart from the log
    pieces: list[tuple[int, int, bytes]] = field(default_factory=list)  # of the log: offset, decoded bytes, digest


class Index:
    """The index entries of a replica's queues: for each queue offset, the position of the message in the log."""

    def __init__(self) -> None:
        self._entries: dict[tuple[str, int], tuple[int, bytes]] = {}

    def put(self, topic: str, queue_id: int, begin: int, data: bytes) -> None:
        """Store the entries of one queue; the first one has the queue offset ``begin``."""
        self._entries[topic, queue_id] = (begin, data)

    def digests(self) -> dict[tuple[str, int], tuple[int, bytes]]:
        """Return for each queue its first offset and a digest of its entries."""
        return {queue: (begin, hashlib.sha256(data).digest()) for queue, (begin, data) in self._entries.items()}

    def begins_after(self, topic: str, queue_id: int, offset_queue: int) -> bool:
        """Return whether a queue begins after this offset, as it does after the deletion of its topic."""
        begin, _ = self._entries.get((topic, queue_id), (0, b""))
        return offset_queue < begin

    def points_to(self, topic: str, queue_id: int, offset_queue: int) -> tuple[int, int] | None:
        """Return (log offset, size) of an entry; None if there is no such entry."""
        begin, data = self._entries.get((topic, queue_id), (0, b""))
        at = (offset_queue - begin) * INDEX_ENTRY.size
        if at < 0 or at + INDEX_ENTRY.size > len(data):
            return None
        offset_log, size, _ = INDEX_ENTRY.unpack_from(data, at)
        return offset_log, size


class ReplicaLogs:
    """Implements `lab.systems.interface.contract.Replicas`. ``dumps`` has the last dump of each node."""

    def __init__(self, nodes: RecordCalls) -> None:
        self._nodes = nodes
        self.dumps: dict[str, Dump] = {}

    async def dump(self, group: Group, view: View, sentinels: Collection[str], path: Path) -> ReplicaDump:
        """Write the log up to the end in the view.

        In a group that elects its leader, the table of terms comes from the no-op entries in the log. Only the node
        itself knows terms whose no-op entry was trimmed.
        """
        status: NodeStatus = replace(view.detail, end=view.end)
        others = [dump for node, dump in self.dumps.items() if node != view.node]
        dump = self.dumps[view.node] = await dump_replica(self._nodes, status, group.name, path, others)
        logged_terms = {term for term, _, _ in dump.terms}
        terms = [epoch for epoch in status.epochs if epoch[0] not in logged_terms]
        terms += [(term, node_of(group, leader) or leader, start) for term, leader, start in dump.terms]
        return ReplicaDump(dump.begin, dump.end, committed(status, dump), terms, dump.records, dump.digest, dump.reason)


def committed(status: NodeStatus, dump: Dump) -> int:
    """Return the end of the part of the log that the replica reports as committed; if the log was not read completely,
    at most the end of the part that was read."""
    reported = int(status.raw.get("confirm", dump.end)) if status.raft is None else status.raft.commit
    return reported if dump.complete else min(reported, dump.end)


async def dump_replica(
    system: RecordCalls, status: NodeStatus, group: str, path: Path, others: Iterable[Dump] = ()
) -> Dump:
    """Read the log of one replica up to the end that it reported, and its index, and write them to ``path``.

    Records that were appended later are left out. The index was read before them, and would appear incomplete. If
    something cannot be read, ``complete`` is False and ``reason`` says why. If the replica has the same bytes as one
    of the ``others``, that file is copied, since decoding the records takes most of the time.
    """
    dump = Dump(status.node, status.begin, status.begin, complete=False, path=path)
    index = await _read_index(system, status)
    if index is None:
        dump.reason = "the queue index could not be read"
    else:
        dump.metadata = (group, status.begin, status.end, status.epochs, index.digests())
    twin = next((other for other in others if other.complete and other.metadata == dump.metadata), None)
    if twin is not None and twin.path is not None and await _has_log_of(system, status, twin):
        await asyncio.to_thread(shutil.copyfile, twin.path, path)
        return replace(twin, node=status.node, path=path)
    with create_compressed(path, "wb") as out:
        await _copy_log(system, status, group, index, out, dump)
    dump.digest = await asyncio.to_thread(file_digest, path)
    dump.complete = not dump.reason
    return dump


async def dead_letters_after(system: RecordCalls, dump: Dump, status: NodeStatus) -> dict[str, list[str]] | None:
    """Return by consumer group the dead letters that a replica has stored between its dump and this later status; None
    if they cannot be read."""
    rest = Dump(dump.node, dump.end, dump.end, complete=False)
    await _copy_log(system, replace(status, begin=dump.end), "", None, io.BytesIO(), rest)
    return None if rest.reason else rest.dead


async def _has_log_of(system: RecordCalls, status: NodeStatus, other: Dump) -> bool:
    """Read a replica's log, and return whether it has all the pieces from which another dump was made."""
    for offset, size, digest in other.pieces:
        piece = await system.read_log(status.node, offset)
        if piece is None or hashlib.sha256(piece.data[:size]).digest() != digest:
            return False
    return True


async def _copy_log(
    system: RecordCalls, status: NodeStatus, group: str, index: Index | None, out: BinaryIO, dump: Dump
) -> None:
    """Write a line for each record. If the log cannot be read to its end, set the reason in ``dump``."""
    starts = [(start, number) for number, _, start in status.epochs]
    offset = status.begin
    while offset < status.end:
        piece = await system.read_log(status.node, offset)
        if piece is None or not piece.data:
            dump.reason = dump.reason or f"the log could not be read from offset {offset}"
            return
        entries = takewhile(lambda entry: entry.offset < status.end, system.entries(piece.data, offset))
        lines = lines_of(piece.data, entries, group, index, starts, dump)
        try:
            await asyncio.to_thread(
                _write, lines, out
            )  # in a thread: these may be thousands of records, and the event loop must go on
        except RecordError as error:
            dump.reason = f"garbage in the log after offset {dump.end}: {error}"
            return
        if dump.end <= offset:  # the piece contains no complete record, so reading the next one would not help
            dump.reason = f"the record at offset {offset} could not be read completely"
            return
        size = dump.end - offset
        dump.pieces.append((offset, size, hashlib.sha256(piece.data[:size]).digest()))
        offset = dump.end


def _write(lines: Iterable[Mapping[str, Any]], out: BinaryIO) -> None:
    text = bytearray()
    try:
        for line in lines:
            text += encode_line(line)
            text += b"\n"
    finally:  # the lines before an invalid record belong to the dump
        out.write(text)


def lines_of(
    data: bytes,
    entries: Iterable[LogEntry],
    group: str,
    index: Index | None,
    starts: list[tuple[int, int]],
    dump: Dump,
) -> Iterator[dict[str, Any]]:
    """Yield one line for each entry of a piece of the log.

    A record with a wrong checksum is marked (``c``), and reading continues after it. Without an index, it is not stated
    whether the index points to the record (``x``). Raises RecordError at the first entry that is not a valid record.
    """
    view = memoryview(data)
    for entry in entries:
        offset = entry.offset
        size = entry.size
        term = _term_of(entry, starts, dump)
        dump.end = offset + size
        if entry.filler:
            yield {"o": offset, "s": size, "d": "filler", "t": term, "q": None, "k": -1, "v": None, "x": True}
            continue
        record_start = entry.start + entry.head
        end = entry.start + size
        location = (offset + entry.head, size - entry.head)
        sound = True
        try:
            try:
                measure_record(view, record_start, location[0])
            except RecordError:
                measure_record(view, record_start, location[0], check_crc=False)
                sound = False
            message = decode_record(data, record_start)
        except RecordError:
            dump.end = offset
            raise
        topic, queue_id, queue_offset = message.topic, message.queue_id, message.queue_offset
        internal = topic == SYSTEM_TOPIC  # written by the group itself, in no queue that clients can read
        value = value_in(sent_body(message)) if sound else None
        if value is not None and topic.startswith((RETRY, DEAD)):
            _keep(dump, topic, queue_id, queue_offset, value)
        if internal and sound:
            dump.terms += _begun_terms(queue_id, data[record_start:end], location[0])
        dump.records += 1
        line = {
            "o": offset,
            "s": size,
            "d": hashlib.blake2b(data[entry.start : end], digest_size=DIGEST_BYTES).hexdigest(),
            "t": term,
            "q": f"{topic}/{group}/{queue_id}",
            "k": queue_offset,
            "v": value,
            "x": None if index is None else index.points_to(topic, queue_id, queue_offset) == location,
        }
        # The messages of a deleted topic stay in the log. That never excuses a missing entry for one of the load.
        is_foreign = sound and value is None
        if internal or (is_foreign and index is not None and index.begins_after(topic, queue_id, queue_offset)):
            line.update(q=None, k=-1, x=True)  # it needs no entry in an index
        if not sound:
            line["c"] = False
        yield line


async def _read_index(system: RecordCalls, status: NodeStatus) -> Index | None:
    queues = await system.indexed(status)
    if queues is None:
        return None
    index = Index()
    for topic, queue_id in queues:
        data = b""
        begin = offset = 0
        while True:
            answer = await system.read_index(status.node, topic, queue_id, offset)
            if answer is None:
                return None
            piece, low, high = answer
            if not data and offset < low:
                begin = offset = low
                if not piece and low < high:  # the node has answered only where the queue begins
                    continue
            data += piece
            offset += len(piece) // INDEX_ENTRY.size
            if not piece or offset >= high:
                break
        index.put(topic, queue_id, begin, data)
    return index


def _begun_terms(queue_id: int, stored: bytes, offset: int) -> list[tuple[int, str, int]]:
    """Return the term that begins with this record of a DLedger group (a no-op entry); empty for any other kind."""
    if queue_id != Lane.CONTROL:
        return []
    try:
        record, _ = decode_control(stored)
    except ValueError as error:
        raise RecordError(f"at {offset}: {error}") from None
    return [(record.term, record.leader, record.start)] if isinstance(record, NoOpRecord) else []


def _term_of(entry: LogEntry, starts: list[tuple[int, int]], dump: Dump) -> int:
    """Return the term of an entry: the one that the entry itself carries, or that of the table of epochs. A filler has
    the term of the entry before it.

    If entries carry their terms, a term begins at its first entry, and its leader is unknown.
    """
    if entry.term is not None:
        if not dump.terms or dump.terms[-1][0] != entry.term:
            dump.terms.append((entry.term, "", entry.offset))
        return entry.term
    if entry.filler and dump.terms and not starts:
        return dump.terms[-1][0]
    return _epoch_at(starts, entry.offset)


def _epoch_at(starts: list[tuple[int, int]], offset: int) -> int:
    epoch = 0
    for start, number in starts:
        if start > offset:
            break
        epoch = number
    return epoch


def _keep(dump: Dump, topic: str, queue_id: int, offset: int, value: str) -> None:
    if topic.startswith(RETRY):
        dump.retry.setdefault(topic[len(RETRY) :], []).append((queue_id, offset, value))
    elif topic.startswith(DEAD):
        dump.dead.setdefault(topic[len(DEAD) :], []).append(value)
