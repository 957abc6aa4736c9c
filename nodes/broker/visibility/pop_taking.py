"""Chooses the messages that one POP gets: first those whose invisible time is over, then new ones.

Source: RocketMQ classes PopMessageProcessor, ConsumerOrderInfoManager. There the proxy makes dead letters, here the
broker does, after the same number of deliveries.
"""

from itertools import islice

from nodes.broker.filters.message_filter import STEPS_MAX, MessageFilter, reading_steps
from nodes.broker.header_fields import RequestError
from nodes.broker.limits import OFFSETS_MAX, UNACKNOWLEDGED_IN_QUEUE_MAX, UNACKNOWLEDGED_MAX
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.visibility.copies import copy_of, encode_copy, without_properties
from nodes.broker.visibility.journal import read_message
from nodes.broker.visibility.pop_progress import Changed, Delivery, Event, Finished, QueueProgress, Taken, Whole
from nodes.broker.visibility.pop_table import PopTable
from nodes.differences import REDELIVERY_LAG_S, Difference
from nodes.remoting import message as layout
from nodes.remoting.codes import ResponseCode
from nodes.remoting.pop import LIMIT_REMARK, POP_CK, PopRequest
from nodes.topic_names import dead_letter_topic, is_retry_topic

__all__ = ["Taking"]

_TRIES_MAX = 2**31 - 1


class Taking:
    """One attempt to find messages for a POP. `run` fills the attributes."""

    def __init__(
        self, core: BrokerCore, table: PopTable, request: PopRequest, wanted: MessageFilter, retries_max: int
    ) -> None:
        self.now = table.now()
        self.records: list[bytes] = []
        self.taken: dict[int, list[tuple[int, int]]] = {}
        """For each queue the offsets of `records`, each with the number of its earlier deliveries."""
        self.rest = 0
        """Number of messages that the group has never looked at."""
        self.is_cut_short = False
        """True if another attempt may find messages at once."""
        self.next_visible_at: float | None = None
        """The loop's time at which the next invisible message can be delivered again."""
        self.limit = ""
        """Names the limit of unacknowledged messages that has kept new messages back; empty if none has."""
        self._core = core
        self._table = table
        self._request = request
        self._wanted = wanted
        self._retries_max = max(0, retries_max)
        self._bytes_left = core.config.max_transfer_bytes_on_message_in_memory
        self._steps_left = STEPS_MAX
        self._new_count = 0
        self._events: list[Event] = []
        self._lag_s = REDELIVERY_LAG_S if core.differences.strict and not request.ordered else 0.0

    def run(self, queue_ids: list[int]) -> None:
        """Take messages from these queues, in this order, and record it. Raises RequestError, OSError."""
        request = self._request
        table = self._table
        store = self._core.store
        self._begin_queues(queue_ids)
        queues = table.queues(request.group, request.topic)
        cursors: dict[int, int] = {}
        for queue_id in queue_ids:
            progress = queues.get(queue_id)
            if progress is None:
                continue
            end = store.queue_end(request.topic, queue_id)
            if self._room and (progress.cursor < end or progress.deliveries):
                cursors[queue_id] = self._take_from(queue_id, progress, end)
            self.rest += max(0, end - cursors.get(queue_id, progress.cursor))
        if self._events:
            table.record(request.group, request.topic, self._events, self.now)
        for queue_id, cursor in cursors.items():
            queues[queue_id].cursor = cursor  # messages that the filter has passed over need no event
            table.commit(request.group, request.topic, queue_id)
        self.is_cut_short = self.is_cut_short or self._steps_left <= 0

    @property
    def _room(self) -> int:
        """Number of messages that may still be taken."""
        if self._bytes_left <= 0 or self._steps_left <= 0:
            return 0
        return self._request.messages_max - len(self.records)

    def _begin_queues(self, queue_ids: list[int]) -> None:
        """Record where the group begins in queues from which it takes for the first time."""
        group = self._request.group
        topic = self._request.topic
        table = self._table
        known = table.queues(group, topic)
        new = [queue_id for queue_id in queue_ids if queue_id not in known]
        if not new:
            return
        self.is_cut_short = len(new) > STEPS_MAX
        offsets = {queue_id: self._first_offset(queue_id) for queue_id in new[:STEPS_MAX]}
        for queue_id, offset in offsets.items():
            if not self._core.tables.offsets.has_room(group, topic, queue_id):
                raise RequestError(ResponseCode.SYSTEM_ERROR, f"{OFFSETS_MAX} offsets are committed already")
            self._core.commit(group, topic, queue_id, offset, None)
        table.record(group, topic, [Whole(queue_id, offset) for queue_id, offset in offsets.items()], self.now)

    def _first_offset(self, queue_id: int) -> int:
        """As with pulls, a new group begins at 0 while the first message is there. Else at the last one, as in 5.3."""
        request = self._request
        begin, end = self._core.store.queue_bounds(request.topic, queue_id)
        committed = self._table.committed(request.group, request.topic, queue_id)
        if committed is not None:
            return min(committed, end)
        return begin if request.from_first or begin == 0 or is_retry_topic(request.topic) else max(begin, end - 1)

    def _take_from(self, queue_id: int, progress: QueueProgress, end: int) -> int:
        """Take messages from one queue, and return its new cursor."""
        request = self._request
        table = self._table
        begin, _ = self._core.store.queue_bounds(request.topic, queue_id)
        table.skip_to(progress, min(end, table.committed(request.group, request.topic, queue_id) or 0))
        if progress.lowest_unfinished < begin:
            place = {"group": request.group, "topic": request.topic, "queue": queue_id}
            text = "their files have expired before the group has acknowledged all of them"
            self._core.log.warning("messages-skipped", **place, first=progress.lowest_unfinished, end=begin, text=text)
            table.skip_to(progress, begin)
        if request.ordered and request.attempt_id and request.attempt_id == progress.attempt_id and progress.deliveries:
            self._repeat(queue_id, progress)
            return progress.cursor
        for delivery in progress.visible_again(self.now.loop_s - self._lag_s, self._room, ordered=request.ordered):
            if self._room:
                self._take_again(queue_id, delivery)
        cursor = progress.cursor
        if not request.ordered or len(progress.deliveries) == len(self.taken.get(queue_id, ())):  # none is left behind
            cursor = self._take_new(queue_id, progress, end)
        if queue_id in self.taken:
            offsets = [offset for offset, _ in self.taken[queue_id]]
            self._events.append(
                Taken(queue_id, cursor, offsets, self.now.wall_ms, request.invisible_ms, request.attempt_id)
            )
        elif (at := progress.next_visible_at(ordered=request.ordered)) is not None:
            at += self._lag_s
            self.next_visible_at = at if self.next_visible_at is None else min(at, self.next_visible_at)
        return cursor

    def _repeat(self, queue_id: int, progress: QueueProgress) -> None:
        """Give an ordered consumer the messages of its last attempt, whose answer it did not get."""
        for delivery in islice(progress.deliveries.values(), self._room):
            message = self._read(queue_id, delivery.offset) if self._room else None
            if message is not None:
                self._add(message, max(0, delivery.count - 1))
        offsets = [offset for offset, _ in self.taken.get(queue_id, ())]
        self._events.append(Changed(queue_id, offsets, self.now.wall_ms, self._request.invisible_ms))

    def _take_again(self, queue_id: int, delivery: Delivery) -> None:
        message = self._read(queue_id, delivery.offset)
        if message is None or not self._is_wanted(message):
            group = self._request.group
            topic = self._request.topic
            self._table.record(group, topic, [Finished(queue_id, [delivery.offset])], self.now)
            reason = "it is no longer in its queue" if message is None else "the group's filter no longer selects it"
            place = {"group": group, "topic": topic, "queue": queue_id, "offset": delivery.offset}
            self._core.log.warning("unacknowledged-message-dropped", **place, reason=reason)
        elif delivery.count <= self._retries_max or not self._make_dead_letter(message, delivery.count):
            self._add(message, delivery.count)
            overdue_ms = self.now.wall_ms - delivery.pop_times[-1] - delivery.invisible_ms
            if overdue_ms < REDELIVERY_LAG_S * 1000 and not (self._request.ordered or self._lag_s):
                self._core.differences.note(Difference.EARLY_REDELIVERY, f"the group {self._request.group}")
            return
        if message is not None:
            self._pass_over(message)
        self.is_cut_short = True

    def _take_new(self, queue_id: int, progress: QueueProgress, end: int) -> int:
        cursor = progress.cursor
        store = self._core.store
        allowed_in_queue = UNACKNOWLEDGED_IN_QUEUE_MAX - len(progress.deliveries)
        allowed = min(allowed_in_queue, UNACKNOWLEDGED_MAX - self._table.unacknowledged - self._new_count)
        if cursor < end and allowed_in_queue <= 0:
            self.limit = f"{LIMIT_REMARK} {UNACKNOWLEDGED_IN_QUEUE_MAX} unacknowledged messages in a queue is reached"
        elif cursor < end and allowed <= 0:
            self.limit = f"{LIMIT_REMARK} {UNACKNOWLEDGED_MAX} unacknowledged messages of all groups is reached"
        while cursor < end and (count := min(self._room, allowed)) > 0:
            batch = store.read_queue(
                self._request.topic, queue_id, cursor, count, self._bytes_left, self._wanted.accept
            )
            self._steps_left -= 4
            for record in batch.records:
                self._steps_left -= 1
                message = layout.decode_record(record)
                if self._is_wanted(message):
                    self._add(message, 0, record)
                    self._new_count += 1
                    allowed -= 1
                else:
                    self._pass_over(message)
                if self._steps_left <= 0:
                    return message.queue_offset + 1
            cursor = batch.next_offset
        return cursor

    def _pass_over(self, message: layout.StoredMessage) -> None:
        """Count the work for a message that is not in the answer, and that the answer's limit in bytes misses."""
        self._steps_left -= reading_steps(message)

    def _is_wanted(self, message: layout.StoredMessage) -> bool:
        self._steps_left -= self._wanted.steps_for(message)
        return self._wanted.matches(message)

    def _read(self, queue_id: int, offset: int) -> layout.StoredMessage | None:
        self._steps_left -= 4
        return read_message(self._core, self._request.topic, queue_id, offset)

    def _add(self, message: layout.StoredMessage, earlier: int, record: bytes | memoryview | None = None) -> None:
        """Add a message to the answer. Clients would take a receipt among its properties for that of this delivery."""
        if record is None or POP_CK in message.properties_text:
            properties = message.properties_text
            if POP_CK in properties:
                properties = without_properties(properties, POP_CK)
            copy = copy_of(message, message.topic, message.queue_id, properties)
            copy.reconsume_times = min(message.reconsume_times + earlier, _TRIES_MAX)
            record = encode_copy(message, copy)
        self.records.append(bytes(record))
        self.taken.setdefault(message.queue_id, []).append((message.queue_offset, earlier))
        self._bytes_left -= len(record)

    def _make_dead_letter(self, message: layout.StoredMessage, deliveries: int) -> bool:
        """Move a message to the group's dead letters. Returns False if that fails; it is delivered again then."""
        group = self._request.group
        topic = dead_letter_topic(self._request.group)
        properties = without_properties(message.properties_text, layout.DELAY, layout.REAL_TOPIC, layout.REAL_QID)
        for name, value in ((layout.RETRY_TOPIC, message.topic), (layout.ORIGIN_MESSAGE_ID, message.offset_message_id)):
            if name not in message.properties:
                properties = layout.append_property(properties, name, value)
        copy = copy_of(message, topic, 0, properties)
        copy.reconsume_times = deliveries
        try:
            self._core.ensure_topic(TopicConfig(topic, 1, 1))
            self._table.record_dead_letter(group, message, copy, self.now)
        except RequestError as error:
            self._core.log.warning("dead-letter-not-stored", group=group, topic=message.topic, reason=error.remark)
            return False
        return True
