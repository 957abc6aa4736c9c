"""Tracks the half messages and timer messages that a broker keeps in an internal queue until they are decided or due.

A journal says which of them are finished. The copy that consumers get lies before that record in the log, so after a
crash or a change of master a message may be delivered twice, but none is left out.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Sequence
from heapq import heappop, heappush
from itertools import chain

import msgspec

from nodes.broker.header_fields import RequestError
from nodes.broker.limits import HELD_MESSAGES_MAX
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.limit_warnings import LimitWarnings
from nodes.broker.visibility.copies import copy_of, without_properties
from nodes.broker.visibility.journal import Journal, read_message
from nodes.remoting import message as layout
from nodes.remoting.codes import ResponseCode
from nodes.remoting.frame import FrameError
from nodes.store.consume_queue import ENTRY
from nodes.store.results import Appended, MessageIn
from nodes.time_slices import Steps
from nodes.topic_names import is_dead_letter_topic, is_retry_topic

__all__ = ["HeldMessages", "destination_of"]

_OFFSET_BITS = 64
_OFFSET_MASK = (1 << _OFFSET_BITS) - 1
_PRUNED_PER_ADDITION = 4
_BATCH = 64
"""Messages that are looked at in a row before the event loop runs other work."""
_BATCH_BYTES = 1024 * 1024
_REPLAY_MIN = 1000
"""Records that the journal grows by at least before the unfinished messages are listed in it again."""
_LISTED_BYTES = 32
"""What one message takes in such a list at most."""
_RETRY_MS = 1000
_NOT_READABLE_MS = 10
_SLEEP_MAX_MS = 1000
"""The clock is read at least this often while messages are held, since it may be set."""
_FLOOR_STEPS_MAX = 10_000


class _Record(msgspec.Struct, omit_defaults=True):
    """What has happened to held messages, which are named by their queue offsets."""

    floor: int
    """Every message below this offset was finished by this record or an earlier one."""
    finished: list[int] = []
    checks: dict[int, int] = {}
    """How often the broker has asked about a half message. A list of unfinished messages has this form, too."""
    list_from: int = 0
    """Where the newest complete list of unfinished messages begins in the journal."""
    list_end: int = 0
    """That list has all messages below this offset that were unfinished; 0 without a list."""


def destination_of(message: layout.StoredMessage) -> tuple[str, int] | None:
    """Return the topic and queue that a held message was sent to, or None if it does not name them."""
    topic = message.properties.get(layout.REAL_TOPIC, "")
    queue = message.properties.get(layout.REAL_QID, "")
    return (topic, int(queue)) if topic and queue.isdecimal() else None


class _Schedule:
    """The due times of held messages, as heaps of numbers that each have a queue offset in their low bits.

    A finished message stays until it is due, or until such messages are the majority. A new heap is begun then, and
    every addition moves a few entries to it or drops them, so that no step grows with the size of the schedule.
    """

    def __init__(self) -> None:
        self._heap: list[int] = []
        self._old_heap: list[int] = []

    def __len__(self) -> int:
        return len(self._heap) + len(self._old_heap)

    @property
    def first_due_ms(self) -> int:
        """The earliest due time. The schedule must not be empty."""
        return self._heap_of_first()[0] >> _OFFSET_BITS

    def pop(self) -> int:
        """Remove the entry that is due first, and return its queue offset."""
        return heappop(self._heap_of_first()) & _OFFSET_MASK

    def add(self, offset: int, due_ms: int, unfinished: Collection[int]) -> None:
        """Schedule a message. Entries of messages that are not in `unfinished` may be dropped."""
        heappush(self._heap, due_ms << _OFFSET_BITS | offset)
        if not self._old_heap and len(self._heap) > 2 * len(unfinished) + 16:
            self._heap, self._old_heap = [], self._heap
        for _ in range(min(_PRUNED_PER_ADDITION, len(self._old_heap))):
            entry = self._old_heap.pop()  # a heap without its last entry is still a heap
            if entry & _OFFSET_MASK in unfinished:
                heappush(self._heap, entry)

    def _heap_of_first(self) -> list[int]:
        heap = self._heap
        old = self._old_heap
        return old if old and (not heap or old[0] < heap[0]) else heap


class HeldMessages(ABC):
    """Knows, on a master, the unfinished messages of one internal topic, and calls `_look_at` for each when it is due.

    Only numbers are kept in memory, so that many messages do not slow the garbage collector down.
    """

    def __init__(self, core: BrokerCore, topic: str, journal_topic: str) -> None:
        self.journal = Journal(core, journal_topic, _Record)
        self._core = core
        self._topic = topic
        self._unfinished: dict[int, int] = {}
        """The queue offsets of the messages, each with the number of checks so far."""
        self._schedule = _Schedule()
        self._floor = 0
        self._end = 0
        self._copies_end = 0
        self._list_from = self._list_end = 0
        self._records_to_replay = 0
        self._bytes_read = 0
        self._limit_warnings = LimitWarnings(core)
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_ms = 0

    @property
    def outstanding(self) -> int:
        """Number of unfinished messages on a master. It is 0 only once all are known and all copies are readable."""
        core = self._core
        if not core.serving.role.is_master:
            return 0
        return len(self._unfinished) or int(not self.journal.is_loaded or core.store.visible_end < self._copies_end)

    @abstractmethod
    def _now_ms(self) -> int:
        """Return the time on the clock that due times refer to."""

    @abstractmethod
    def _admit(self, offset: int, properties: dict[str, str], stored_ms: int) -> int:
        """Take note of a message that was stored at this wall-clock time, and return when it is due."""

    @abstractmethod
    def _look_at(self, message: layout.StoredMessage) -> None:
        """Finish a due message, or schedule it again. Raises RequestError, OSError."""

    def start(self) -> None:
        """Find the unfinished messages in the log, because this node has become master."""
        self._copies_end = 0
        self._end = end = self._core.store.queue_end(self._topic, 0)
        self.journal.load(lambda: self._find_unfinished(end))
        self.journal.when_loaded(self._set_timer)
        self.journal.when_loaded(self._list_if_due)

    def stop(self) -> None:
        """Forget all messages, because this node is no longer master."""
        self.journal.unload()
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None
        self._unfinished = {}
        self._schedule = _Schedule()

    def _find_unfinished(self, end: int) -> Steps[None]:
        """Read the journal from the newest list of unfinished messages on, or from the oldest one if that is later."""
        store = self._core.store
        journal = self.journal
        last = journal.last() or _Record(0)
        begin = store.queue_bounds(self._topic, 0)[0]
        self._floor = max(begin, last.floor)
        self._list_from = last.list_from
        self._list_end = last.list_end
        self._records_to_replay = 0
        if begin > last.floor and last.floor not in last.finished and not journal.has_expired:
            text = "their files have expired; the journal does not say that all of them were finished"
            self._core.log.error("held-messages-deleted", topic=self._topic, first=last.floor, end=begin, text=text)
        if self._floor >= end:
            return
        finished: set[int] = set()
        checks: dict[int, int] = {}
        floor_log = ENTRY.unpack(store.index_entries(self._topic, 0, self._floor, 1))[0]
        unlisted = range(max(self._floor, last.list_end), end)
        for record in journal.read(last.list_from if self._floor < last.list_end else journal.offset_behind(floor_log)):
            finished.update(record.finished)
            checks.update(record.checks)
            self._records_to_replay += 1
            yield
        for offset in chain((offset for offset in checks if self._floor <= offset < unlisted.start), unlisted):
            if offset not in finished and offset not in self._unfinished:
                message = read_message(self._core, self._topic, 0, offset)
                if message is None:
                    self._log_deleted(offset)
                else:
                    self._unfinished[offset] = checks.get(offset, 0)
                    self._look_again(offset, self._admit(offset, message.properties, message.store_timestamp))
            yield

    def _list_if_due(self) -> None:
        if self._records_to_replay > max(_REPLAY_MIN, 2 * len(self._unfinished)):
            self.journal.rewrite(self._list_unfinished)

    def _list_unfinished(self) -> Steps[None]:
        """Write the unfinished messages to the journal, so that the next master need not read about all finished ones
        behind the oldest of them. Raises RequestError, OSError."""
        first_offset = self.journal.next_offset
        end = self._end
        offsets = list(self._unfinished)
        count = self.journal.entries_per_record(_LISTED_BYTES)
        for start in range(0, len(offsets), count):
            part = filter(self._unfinished.__contains__, offsets[start : start + count])
            self._append([], {offset: self._unfinished[offset] for offset in part})
            yield
        self._list_from = first_offset
        self._list_end = end
        self._records_to_replay = 0
        if self._unfinished:  # only a later record says that the list is complete
            self._append([], {})

    # Holding

    def _redirect(self, message: MessageIn, added: dict[str, str]) -> None:
        """Address a producer's message to the internal queue, with more properties. Raises RequestError."""
        if len(self._unfinished) >= HELD_MESSAGES_MAX:
            limit = f"{HELD_MESSAGES_MAX} messages wait in {self._topic} already, which is the limit"
            self._limit_warnings.reached(limit, topic=message.topic)
            raise RequestError(ResponseCode.SYSTEM_BUSY, limit)
        added = {**added, layout.REAL_TOPIC: message.topic, layout.REAL_QID: str(message.queue_id)}
        message.properties = without_properties(message.properties, *added) + layout.encode_properties(added)
        message.topic = self._topic
        message.queue_id = 0

    def stored(self, message: MessageIn, offset: int) -> None:
        """Hold a message that was just appended to the internal queue at this offset."""
        self._unfinished[offset] = 0
        self._end = offset + 1
        properties = layout.decode_properties(message.properties)
        self._look_again(offset, self._admit(offset, properties, self._core.clock.now_ms()))

    def _look_again(self, offset: int, due_ms: int) -> None:
        self._schedule.add(offset, due_ms, self._unfinished)
        if self._timer is None or due_ms < self._timer_due_ms:
            self._set_timer()

    def _set_timer(self, wait_min_ms: int = 0) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if not self._unfinished:
            self._schedule = _Schedule()
        if self._schedule and self.journal.is_loaded:
            now_ms = self._now_ms()
            wait_ms = min(max(wait_min_ms, self._schedule.first_due_ms - now_ms), _SLEEP_MAX_MS)
            self._timer_due_ms = now_ms + wait_ms
            self._timer = self._core.loop.call_later(wait_ms / 1000, self._look_at_due)

    def _look_at_due(self) -> None:
        if not self.journal.is_writable:
            self._set_timer(_RETRY_MS // 10)
            return
        now_ms = self._now_ms()
        bytes_end = self._bytes_read + _BATCH_BYTES
        for _ in range(_BATCH):
            if not self._schedule or self._schedule.first_due_ms > now_ms or self._bytes_read >= bytes_end:
                break
            offset = self._schedule.pop()
            if offset in self._unfinished and not self._handle(offset, self._look_at):
                self._set_timer(_RETRY_MS // 10)
                return
        self._set_timer()

    def _handle(self, offset: int, action: Callable[[layout.StoredMessage], None]) -> bool:
        """Call `action` with an unfinished message that is not in the schedule.

        Returns False if that has failed. The message is scheduled for later then, and the caller should pause.
        """
        core = self._core
        try:
            message = read_message(core, self._topic, 0, offset)
            if message is not None:
                self._bytes_read += message.size
                action(message)
            elif offset >= core.store.queue_end(self._topic, 0):  # it is not synced or committed yet
                self._look_again(offset, self._now_ms() + _NOT_READABLE_MS)
            else:
                self._log_deleted(offset)
                self._finish([offset])
        except (RequestError, OSError, layout.RecordError, FrameError) as error:  # the other messages must go on
            core.log.warning("held-message-postponed", topic=self._topic, offset=offset, reason=error)
            self._look_again(offset, self._now_ms() + _RETRY_MS)
            return False
        return True

    def _log_deleted(self, offset: int) -> None:
        self._core.log.error("held-message-deleted", topic=self._topic, offset=offset, text="its file has expired")

    # Finishing

    def _delivered_copy(self, message: layout.StoredMessage, *dropped: str) -> list[MessageIn]:
        """Return the copy for consumers, without the properties `dropped`; none if the topic was deleted meanwhile."""
        core = self._core
        destination = destination_of(message)
        topic, queue_id = destination or ("", 0)
        if is_retry_topic(topic) or is_dead_letter_topic(topic):
            core.ensure_topic(TopicConfig(topic, queue_id + 1, queue_id + 1))
        elif core.tables.topics.get(topic) is None:
            core.log.warning("held-message-of-deleted-topic", topic=topic, offset_log=message.offset_log)
            return []
        properties = without_properties(message.properties_text, layout.REAL_TOPIC, layout.REAL_QID, *dropped)
        return [copy_of(message, topic, queue_id, properties)]

    def _finish(self, offsets: list[int], copies: Sequence[MessageIn] = ()) -> Appended:
        """Store the copies, and record that the messages are finished. Raises RequestError."""
        appended = self._append(offsets, {}, copies)
        for offset in offsets:
            del self._unfinished[offset]
        self._list_if_due()
        if copies:
            self._copies_end = appended.end
        return appended

    def _count_check(self, offset: int) -> int:
        """Record one more check of a message, and return the number of its checks. Raises RequestError."""
        checks = self._unfinished[offset] + 1
        self._append([], {offset: checks})
        self._unfinished[offset] = checks
        self._list_if_due()
        return checks

    def _append(self, finished: list[int], checks: dict[int, int], copies: Sequence[MessageIn] = ()) -> Appended:
        """Append the copies and a record to the journal. Raises RequestError."""
        floor = self._floor
        limit = min(self._end, self._floor + _FLOOR_STEPS_MAX)
        ending = set(finished)
        while floor < limit and (floor not in self._unfinished or floor in ending):
            floor += 1
        if len(self._unfinished) == len(finished):
            floor = max(floor, self._end)
        record = _Record(floor, finished, checks)
        if floor < self._list_end:
            record.list_from = self._list_from
            record.list_end = self._list_end
        appended = self.journal.append(record, copies)
        self._floor = floor
        self._records_to_replay += 1
        return appended
