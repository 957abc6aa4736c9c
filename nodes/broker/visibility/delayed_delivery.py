"""Delivers delayed messages when they are due. Only a master does; replicas copy what the master stores.

A due message is stored again under its real topic. The progress of a delay level is saved and replicated only once that
copy is safe: synced here and held by every connected replica, or committed by the DLedger group. After a crash or a
promotion a message may therefore be delivered twice, but none is left out.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from nodes.broker.header_fields import RequestError
from nodes.broker.metadata.delay_levels import scheduled_queue
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.flaws import Flaw
from nodes.remoting import message as layout
from nodes.store.errors import Refusal, StoreRefused
from nodes.store.results import MessageIn, ReadStatus
from nodes.topic_names import SCHEDULE_TOPIC, is_dead_letter_topic, is_retry_topic

__all__ = ["DelayedDelivery"]

_BATCH = 64
"""Messages of one delay level that are delivered in a row before the event loop runs other work."""
_BATCH_BYTES = 1024 * 1024
_FLAWED_EVERY = 50
_RETRY_S = 1.0
_CONFIRM_S = 0.2
_UNCONFIRMED_MAX = 100_000
_ARRIVAL_STEP_MS = 100
"""Arrival times are rounded up to this, so that their memory does not grow with the rate of messages."""
_LEVELS_SEARCHED = 256
"""Up to this level a new master looks for messages of levels that the settings no longer have."""


class _Delivered(NamedTuple):
    """A delivered batch whose copies are not safe yet.

    `end` is its end in the log, `next_offset` the next offset in the queue of its delay level.
    """

    end: int
    level: int
    next_offset: int


class _Arrival(NamedTuple):
    """The messages of a delay level before the queue offset `end` were stored by `monotonic_ms`."""

    end: int
    monotonic_ms: int


class DelayedDelivery:
    """Delivers due messages, with one timer for each delay level that has messages."""

    def __init__(self, core: BrokerCore) -> None:
        self._core = core
        self._safe_end: Callable[[], int] | None = None
        self._cursor: dict[int, int] = {}
        self._timers: dict[int, asyncio.TimerHandle] = {}
        self._arrivals: dict[int, deque[_Arrival]] = {}
        self._unconfirmed: deque[_Delivered] = deque()
        self._confirm_timer: asyncio.TimerHandle | None = None

    def start(self, safe_end: Callable[[], int]) -> None:
        """Begin to deliver, because this node has become master.

        `safe_end` returns the log offset up to which all copies are safe.
        """
        self._safe_end = safe_end
        for level in range(1, len(self._core.delay_levels) + 1):
            begin, end = self._core.store.queue_bounds(SCHEDULE_TOPIC, scheduled_queue(level))
            self._cursor[level] = self._core.tables.delays.next_offset(level)
            self._arrivals[level] = deque()
            self._note_arrival(level, end)
            self._skip_deleted(level, begin)
            if self._cursor[level] < end:
                self._schedule_delivery(level, 0.0)
        for level in range(len(self._core.delay_levels) + 1, _LEVELS_SEARCHED + 1):
            begin, end = self._core.store.queue_bounds(SCHEDULE_TOPIC, scheduled_queue(level))
            if max(begin, self._core.tables.delays.next_offset(level)) < end:
                text = "messageDelayLevel has fewer levels now; messages of this one that still wait are not delivered"
                self._core.log.warning("delay-level-removed", delay_level=level, text=text)

    def _skip_deleted(self, level: int, begin: int) -> None:
        """Go on at `begin`, the first message of a level that retention has left, if the cursor is before it."""
        if self._cursor[level] < begin:
            text = "their files have expired before their delivery was recorded"
            self._core.log.error(
                "delayed-messages-deleted", delay_level=level, first=self._cursor[level], end=begin, text=text
            )
            self._cursor[level] = begin

    def stop(self) -> None:
        """Stop delivering, because this node is no longer master."""
        self._confirm()
        self._safe_end = None
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
        self._cursor.clear()
        self._arrivals.clear()
        self._unconfirmed.clear()
        if self._confirm_timer is not None:
            self._confirm_timer.cancel()
            self._confirm_timer = None

    def arrived(self, queue_id: int, next_offset: int, store_timestamp: int) -> None:
        """Schedule the delivery of a delayed message that has just become readable."""
        level = queue_id + 1
        if level not in self._cursor:
            return
        self._note_arrival(level, next_offset)
        if level not in self._timers:
            since_ms = max(0, self._core.clock.now_ms() - store_timestamp)
            self._schedule_delivery(level, (self._wait_ms(level) - since_ms) / 1000)

    def _note_arrival(self, level: int, end: int) -> None:
        arrivals = self._arrivals[level]
        monotonic_ms = (int(self._core.loop.time() * 1000) // _ARRIVAL_STEP_MS + 1) * _ARRIVAL_STEP_MS
        if arrivals and arrivals[-1].monotonic_ms == monotonic_ms:
            arrivals.pop()
        arrivals.append(_Arrival(end, monotonic_ms))

    def _wait_ms(self, level: int) -> int:
        wait_ms = self._core.delay_levels.wait_ms(level)
        return wait_ms // 2 if Flaw.RELEASE_EARLY in self._core.config.flaws else wait_ms  # planted: RELEASE_EARLY

    def _schedule_delivery(self, level: int, wait_s: float) -> None:
        self._timers[level] = self._core.loop.call_later(max(0.0, wait_s), self._deliver, level)

    def _deliver(self, level: int) -> None:
        del self._timers[level]
        core = self._core
        wait_ms = self._wait_ms(level)
        if core.serving.fenced_reason or len(self._unconfirmed) >= _UNCONFIRMED_MAX:
            self._schedule_delivery(level, _RETRY_S)
            return
        cursor = self._cursor[level]
        if Flaw.STOP_RELEASING in core.config.flaws and cursor >= _FLAWED_EVERY:  # planted: STOP_RELEASING
            return
        try:
            batch = core.store.read_queue(SCHEDULE_TOPIC, scheduled_queue(level), cursor, _BATCH, _BATCH_BYTES)
        except OSError as error:
            core.log.error("delayed-message-not-readable", delay_level=level, offset=cursor, reason=error)
            self._schedule_delivery(level, _RETRY_S)
            return
        if batch.status is ReadStatus.OFFSET_TOO_SMALL:
            self._skip_deleted(level, batch.min_offset)
            self._schedule_delivery(level, 0.0)
            return
        if batch.status is not ReadStatus.FOUND:
            return
        now_ms = core.clock.now_ms()
        next_due_ms = 0
        end = 0
        for record in batch.records:
            stored = layout.decode_record(record)
            due_ms = min(stored.store_timestamp, now_ms - self._waited_ms(level, cursor)) + wait_ms
            if due_ms > now_ms:
                next_due_ms = due_ms
                break
            try:
                end = max(end, self._release(stored, cursor))
            except (StoreRefused, RequestError, OSError) as refused:  # the last two: its topic cannot be created now
                core.log.warning("delayed-message-not-delivered", delay_level=level, offset=cursor, reason=refused)
                next_due_ms = now_ms + int(_RETRY_S * 1000)
                break
            cursor += 1
        if end:
            self._cursor[level] = cursor
            self._unconfirmed.append(_Delivered(end, level, cursor))
            core.pipeline.flush_soon()
            if self._confirm_timer is None:
                self._confirm_timer = core.loop.call_later(_CONFIRM_S, self._confirm_by_time)
        self._schedule_delivery(level, max(0.0, (next_due_ms - now_ms) / 1000) if next_due_ms else 0.0)

    def _waited_ms(self, level: int, offset: int) -> int:
        """Return how long the next message of a level has waited at least, by the monotonic clock.

        After the wall clock was set back, its time stamp alone would make it wait longer than its level says.
        """
        arrivals = self._arrivals[level]
        while arrivals and arrivals[0].end <= offset:
            arrivals.popleft()
        return int(self._core.loop.time() * 1000) - arrivals[0].monotonic_ms if arrivals else 0

    def _release(self, stored: layout.StoredMessage, offset: int) -> int:
        """Call `_store_again` once for the message at an offset of its level, unless a flaw is planted."""
        flaws = self._core.config.flaws if offset % _FLAWED_EVERY == 0 else ()
        if Flaw.SKIP_RELEASE in flaws:  # planted: SKIP_RELEASE
            return stored.offset_log + stored.size
        if Flaw.RELEASE_TWICE in flaws:  # planted: RELEASE_TWICE
            self._store_again(stored)
        return self._store_again(stored)

    def _store_again(self, stored: layout.StoredMessage) -> int:
        """Store a due message under its real topic; returns the end of the copy in the log.

        Raises StoreRefused, RequestError, OSError.
        """
        core = self._core
        if not core.can_append and core.member is not None:
            raise StoreRefused(Refusal.BUSY, "this node does not lead its group")
        topic = stored.properties.get(layout.REAL_TOPIC, "")
        queue = stored.properties.get(layout.REAL_QID, "")
        if not topic or not queue.isdigit():
            core.log.error("delayed-message-has-no-real-topic", offset_log=stored.offset_log)
            return stored.offset_log + stored.size
        if is_retry_topic(topic) or is_dead_letter_topic(topic):
            core.ensure_topic(TopicConfig(topic, int(queue) + 1, int(queue) + 1))
        elif core.tables.topics.get(topic) is None:
            core.log.warning("delayed-message-of-deleted-topic", topic=topic, offset_log=stored.offset_log)
            return stored.offset_log + stored.size
        copy = MessageIn(
            topic,
            int(queue),
            stored.body,
            stored.properties_text,
            stored.flag,
            stored.sys_flag & ~(layout.SYS_BORN_HOST_V6 | layout.SYS_STORE_HOST_V6),
            stored.born_timestamp,
            stored.born_host,
            stored.reconsume_times,
        )
        # The message was accepted when it was sent. If maxMessageSize has been lowered since, the limit must not block
        # this message and all messages after it.
        return core.store.append([copy], core.store_host, own=not core.store.disk_full).end

    def _confirm_by_time(self) -> None:
        self._confirm_timer = None
        self._confirm()
        if self._unconfirmed:
            self._confirm_timer = self._core.loop.call_later(_CONFIRM_S, self._confirm_by_time)

    def _confirm(self) -> None:
        """Save the progress of the batches whose copies are safe by now."""
        if self._safe_end is None:
            return
        safe_end = self._safe_end()
        while self._unconfirmed and self._unconfirmed[0].end <= safe_end:
            batch = self._unconfirmed.popleft()
            if self._core.progress is not None:
                self._core.progress.delivered(batch.level, batch.next_offset)
            else:
                self._core.tables.delays.delivered(batch.level, batch.next_offset)
