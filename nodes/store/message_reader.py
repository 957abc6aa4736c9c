"""Reads messages from the store by queue offset, store time, log offset or key."""

import errno
from collections.abc import Callable
from typing import Final
from zlib import crc32

from nodes.remoting.message import (
    FILLER_MIN,
    MAGIC_FILLER,
    RecordError,
    StoredMessage,
    decode_record,
    message_keys,
    peek,
)
from nodes.remoting.record_check import ExpectedMessage, RecordHead, UnexpectedMessage, check_record, measure_record
from nodes.store.commit_log import CommitLog
from nodes.store.consume_queue import ENTRY, ENTRY_SIZE, ConsumeQueue
from nodes.store.errors import RecordDamaged
from nodes.store.key_index import KeyIndex, key_checksum
from nodes.store.queue_set import QueueSet
from nodes.store.results import QueueRead, ReadStatus
from nodes.store.settings import SCHEDULE_TOPIC

SCAN_ENTRIES: Final = 800
"""Queue entries one read examines at most when a filter rejects most of them (RocketMQ: 16000 bytes of entries)."""
_SPAN_WASTE: Final = 64 * 1024
"""Bytes of other queues' messages worth reading along to save a system call."""
_KEY_CANDIDATES_MAX: Final = 4096
_SYS_FLAG: Final = 39
"""Position of the last byte of a record's sysFlag."""
_BORN_HOST_IPV6: Final = 0x10
_STORE_TIME: Final = 56
_STORE_TIME_IPV6: Final = 68
"""Position of a record's store time stamp. It lies behind the born host, which has 8 or 20 bytes."""
_VERIFIED_MAX: Final = 256
"""Parts of the log whose checksums are remembered. A pass over a longer log parses all its records."""

type _QueueRange = tuple[str, int, int, int]
"""Entries of a consume queue: the topic, the queue id, the first queue offset and their number."""


class _VerifiedPart:
    """A part of the log that was found correct, with the queue entries of its messages."""

    def __init__(self, data: bytes) -> None:
        self.size = len(data)
        self.checksum = crc32(data)
        self.end = 0
        self.ranges: list[_QueueRange] = []
        self.entries_checksum = 0


class MessageReader:
    """Reads messages of one store without changing it.

    A record that does not match its checksum is never returned: `on_damage` is called, and the read raises
    RecordDamaged.
    """

    def __init__(
        self,
        log: CommitLog,
        queues: QueueSet,
        keys: KeyIndex,
        on_damage: Callable[[RecordDamaged], None],
        *,
        check_crc: bool = True,
        offsets_unique: bool = True,
    ) -> None:
        self._log = log
        self._queues = queues
        self._keys = keys
        self._on_damage = on_damage
        self._check_crc = check_crc
        self._offsets_unique = offsets_unique
        self._verified: dict[int, _VerifiedPart] = {}  # by log offset

    def read_queue(
        self,
        queue: ConsumeQueue | None,
        offset_queue: int,
        max_num: int,
        max_bytes: int,
        accept: Callable[[int], bool] | None,
    ) -> QueueRead:
        """Records from `offset_queue` on whose tags code `accept` accepts, at least one if there is any. Raises
        OSError.

        Statuses and next offsets as RocketMQ DefaultMessageStore.getMessage decides them.
        """
        if queue is None:
            return QueueRead(ReadStatus.NO_MATCHED_LOGIC_QUEUE, (), 0, 0, 0)
        begin = self._queues.min_offset(queue, self._log.begin)
        end = queue.visible
        if end == 0:
            return QueueRead(ReadStatus.NO_MESSAGE_IN_QUEUE, (), 0, begin, end)
        if offset_queue < begin:
            return QueueRead(ReadStatus.OFFSET_TOO_SMALL, (), begin, begin, end)
        if offset_queue == end:
            return QueueRead(ReadStatus.OFFSET_OVERFLOW_ONE, (), offset_queue, begin, end)
        if offset_queue > end:
            return QueueRead(ReadStatus.OFFSET_OVERFLOW_BADLY, (), end, begin, end)
        wanted = max(1, max_num)
        count = min(end - offset_queue, wanted if accept is None else max(wanted, SCAN_ENTRIES))
        entries = queue.read(offset_queue, count)
        places: list[tuple[int, int, int]] = []
        total = 0
        next_offset = offset_queue
        for offset_log, size, tags_code in ENTRY.iter_unpack(entries):
            if size <= 0:
                missing = f"no message {next_offset} of {queue.topic}@{queue.queue_id}"
                expected_message = (queue.topic_field, queue.queue_id, next_offset)
                raise self._damage(offset_log, missing, f"its queue has it with {size} bytes", expected_message)
            if accept is None or accept(tags_code):
                if places and total + size > max_bytes:
                    break
                places.append((offset_log, size, next_offset))
                total += size
            next_offset += 1
            if len(places) >= wanted:
                break
        if not places:
            return QueueRead(ReadStatus.NO_MATCHED_MESSAGE, (), next_offset, begin, end)
        records = self._fetch(queue, places, total)
        last = places[-1]
        return QueueRead(ReadStatus.FOUND, records, next_offset, begin, end, last[0] + last[1])

    def _fetch(self, queue: ConsumeQueue, places: list[tuple[int, int, int]], total: int) -> list[bytes | memoryview]:
        """The messages of a queue at these positions (log offset, size, queue offset), with one read if they are close
        together."""
        topic = queue.topic_field
        queue_id = queue.queue_id
        first = places[0][0]
        span = places[-1][0] + places[-1][1] - first
        data = memoryview(self._log.read(first, span)) if 0 < span <= total + _SPAN_WASTE else memoryview(b"")
        if len(data) != span:  # shorter where the span crosses into the next file
            return [self.record(place, size, (topic, queue_id, offset)) for place, size, offset in places]
        records: list[bytes | memoryview] = []
        for offset_log, size, offset in places:
            expected_message = (topic, queue_id, offset)
            at = offset_log - first
            if at < 0 or at + size > span:
                records.append(self.record(offset_log, size, expected_message))
                continue
            record = data[at : at + size]
            self._check(record, offset_log, size, expected_message)
            records.append(record)
        return records

    def record(self, offset_log: int, size: int, expected_message: ExpectedMessage | None = None) -> bytes:
        """The record of `size` bytes at a log offset. If a message is expected there, the record must be that message.
        Raises OSError."""
        data = self._log.read(offset_log, size)
        self._check(memoryview(data), offset_log, size, expected_message)
        return data

    def _check(
        self, record: memoryview, offset_log: int, size: int, expected_message: ExpectedMessage | None = None
    ) -> None:
        """Verify that these bytes are the record that was written at `offset_log`. Raises RecordDamaged."""
        try:
            if (
                measure_record(record, 0, offset_log, check_crc=self._check_crc, expected_message=expected_message)
                == size
            ):
                return
            missing = f"no record of {size} bytes"
            reason = "it has another size"
        except UnexpectedMessage as unexpected:
            assert expected_message is not None
            missing = f"no message {expected_message[2]} of the queue that leads there"
            reason = str(unexpected)
        except RecordError as error:
            missing = f"no record of {size} bytes"
            reason = str(error)
        raise self._damage(offset_log, missing, reason, expected_message)

    def _damage(
        self, offset_log: int, missing: str, reason: str, expected_message: ExpectedMessage | None = None
    ) -> RecordDamaged:
        damaged = RecordDamaged(errno.EIO, f"the log holds {missing} at {offset_log}, where one was written: {reason}")
        if expected_message is not None:
            damaged.expected_message = (expected_message[0][1:].decode(), *expected_message[1:])
        self._on_damage(damaged)
        return damaged

    def verify(self, offset_log: int, end: int, most: int) -> int:
        """Verify about `most` bytes of records between `offset_log` and `end`, which both are boundaries of records,
        and their entries in the consume queues.

        All of these bytes are read. If their checksums are those of the last call, they are not parsed again. Returns
        where the next record starts. Raises RecordDamaged, OSError.
        """
        data = self._log.read(offset_log, min(most, end - offset_log))
        part = _VerifiedPart(data)
        known = self._verified.get(offset_log)
        if known is not None and (known.size, known.checksum) == (part.size, part.checksum) and self._is_listed(known):
            return known.end
        heads: list[RecordHead] = []
        part.end = self._verify(memoryview(data), offset_log, end, heads)
        is_complete = not self._offsets_unique or self._check_queue_entries(heads, part)
        if is_complete and part.end <= offset_log + part.size:  # a larger record was read by itself
            if len(self._verified) >= _VERIFIED_MAX:
                self._verified.clear()
            self._verified[offset_log] = part
        return part.end

    def _is_listed(self, part: _VerifiedPart) -> bool:
        """Whether the consume queues still have the entries with which this part was verified."""
        checksum = 0
        for topic, queue_id, first, count in part.ranges:
            queue = self._queues.by_name.get((topic, queue_id))
            if queue is None or first < queue.begin:
                return False
            try:
                checksum = crc32(queue.read(first, count), checksum)
            except OSError:
                return False
        return checksum == part.entries_checksum

    def _verify(self, data: memoryview, offset_log: int, end: int, heads: list[RecordHead]) -> int:
        at = 0
        while at + FILLER_MIN <= len(data):
            place = offset_log + at
            size, magic = peek(data, at)
            if magic == MAGIC_FILLER:
                if (place + size) % self._log.segment_size:
                    raise self._damage(place, "no filler", f"{size} bytes do not end where the file does")
                return place + size
            if place + size > end:
                raise self._damage(place, "no record", f"{size} bytes reach beyond the end of the log")
            if at + size > len(data):
                if at == 0:
                    heads.append(self._head(memoryview(self._log.read(place, size)), place, size))
                    at = size
                break
            heads.append(self._head(data[at : at + size], place, size))
            at += size
        if at == 0:
            raise self._damage(offset_log, "no record", f"{len(data)} bytes are left")
        return offset_log + at

    def _head(self, record: memoryview, offset_log: int, size: int) -> RecordHead:
        try:
            return check_record(record, offset_log=offset_log, check_crc=self._check_crc)
        except RecordError as error:
            raise self._damage(offset_log, f"no record of {size} bytes", str(error)) from None

    def _check_queue_entries(self, heads: list[RecordHead], part: _VerifiedPart) -> bool:
        """Verify that the queue entry of each message leads to it. This is the only protection for the name of the
        queue, the queue offset and the tag: no checksum covers them.

        Notes the entries in `part`, and returns whether all could be read. Raises RecordDamaged.
        """
        is_complete = True
        groups: dict[tuple[bytes, int], list[RecordHead]] = {}
        for head in heads:
            groups.setdefault((head.topic, head.queue_id), []).append(head)
        for (topic, queue_id), group in groups.items():
            name = topic.decode(errors="replace")
            queue = self._queues.by_name.get((name, queue_id))
            if queue is None:
                raise self._damage(group[0].offset_log, "no message of a known queue", f"there is no {name}@{queue_id}")
            # the time at which a delayed message is due depends on the delay levels when it was stored, so it is not
            # compared
            compared = ENTRY_SIZE - 8 if name == SCHEDULE_TOPIC else ENTRY_SIZE
            readable = [head for head in group if head.queue_offset >= queue.begin]
            is_complete = is_complete and len(readable) == len(group)
            if not readable:
                continue
            try:
                entries = queue.read(readable[0].queue_offset, len(readable))
            except OSError:
                is_complete = False
                continue  # only the queue is damaged, and a consumer that reads it gets the error
            part.ranges.append((name, queue_id, readable[0].queue_offset, len(readable)))
            part.entries_checksum = crc32(entries, part.entries_checksum)
            for number, head in enumerate(readable):
                tags = self._queues.tags_code(queue, head.properties, head.store_timestamp)
                entry = entries[number * ENTRY_SIZE : number * ENTRY_SIZE + compared]
                follows = head.queue_offset == readable[0].queue_offset + number
                if not follows or entry != ENTRY.pack(head.offset_log, head.size, tags)[:compared]:
                    expected_message = (queue.topic_field, queue_id, head.queue_offset)
                    raise self._damage(
                        head.offset_log,
                        f"no message {head.queue_offset} of {name}@{queue_id}",
                        "the consume queue lists a different message or a different tag at this offset",
                        expected_message if head.queue_offset < queue.next else None,
                    )
        return is_complete

    def record_at(self, offset_log: int, end: int) -> bytes | None:
        """The record that starts at `offset_log`, None if none does below `end`. Raises OSError."""
        if offset_log < self._log.begin or offset_log >= end:
            return None
        head = self._log.read(offset_log, 8)
        if len(head) < 8:
            return None
        size = peek(head)[0]
        if size > self._log.segment_size or offset_log + size > end:
            return None
        data = self._log.read(offset_log, size)
        try:
            message = decode_record(data, 0, check_crc=True)
        except RecordError:
            return None
        return data if message.offset_log == offset_log else None

    def offset_by_time(self, queue: ConsumeQueue | None, timestamp: int) -> int:
        """The first message stored at or after `timestamp` (ms), the queue's end if all are older. Raises OSError."""
        if queue is None:
            return 0
        low = self._queues.min_offset(queue, self._log.begin)
        high = queue.visible
        while low < high:
            middle = (low + high) // 2
            if self.message_of(queue, middle).store_timestamp < timestamp:
                low = middle + 1
            else:
                high = middle
        return low

    def message_of(self, queue: ConsumeQueue, index: int) -> StoredMessage:
        """The decoded message of one entry. Raises OSError."""
        try:
            return decode_record(self.record_of(queue, index))
        except RecordError as error:
            raise OSError(f"no record of {queue.topic}@{queue.queue_id} at {index}: {error}") from None

    def store_time(self, queue: ConsumeQueue, index: int) -> int:
        """When the message of one entry was stored, in ms. Reads its first bytes only, which are not verified. Raises
        OSError."""
        head = self._log.read(queue.entry(index)[0], _STORE_TIME_IPV6 + 8)
        at = _STORE_TIME_IPV6 if len(head) > _SYS_FLAG and head[_SYS_FLAG] & _BORN_HOST_IPV6 else _STORE_TIME
        return int.from_bytes(head[at : at + 8], "big")

    def record_of(self, queue: ConsumeQueue, index: int) -> bytes:
        """The record of one entry. Raises OSError."""
        offset_log, size, _ = queue.entry(index)
        return self.record(offset_log, size, (queue.topic_field, queue.queue_id, index))

    def by_key(self, topic: str, key: str, limit: int, begin: int, end: int, visible_end: int) -> list[bytes]:
        """Up to `limit` records of `topic` with this key, stored from `begin` to `end` (ms), newest first."""
        queue_crc = key_checksum(0, topic.encode() + b"#")
        records: list[bytes] = []
        candidates = 0
        for offset_log in self._keys.find(key_checksum(queue_crc, key.encode())):
            candidates += 1
            if len(records) >= limit or candidates > _KEY_CANDIDATES_MAX:
                break
            data = self.record_at(offset_log, visible_end)
            if data is None:
                continue
            message = decode_record(data)
            if message.topic != topic or key not in message_keys(message.properties_text):
                continue
            if begin <= message.store_timestamp <= end and data not in records:
                records.append(data)
        return records

    def entries(self, queue: ConsumeQueue | None, offset_queue: int, max_num: int) -> bytes:
        """Raw 20-byte entries from `offset_queue` on, readable ones only. Raises OSError."""
        if queue is None or offset_queue < self._queues.min_offset(queue, self._log.begin):
            return b""
        count = min(max_num, queue.visible - offset_queue)
        return queue.read(offset_queue, count)[: max(0, count) * ENTRY_SIZE]
