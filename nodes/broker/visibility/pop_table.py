"""The progress of all groups that consume with POP, kept in memory on the master and as a journal in the log.

So that a new master need not read the whole journal, the progress of every queue is written in full from time to time,
and each record names the offset from which the journal must be read. The table of committed offsets gets the lowest
unacknowledged offset of each queue: tools show it, and consumers that pull go on from it.
"""

import asyncio
import contextlib
from collections.abc import Callable, Sequence

import msgspec

from nodes.broker.header_fields import RequestError
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.visibility.journal import Journal
from nodes.broker.visibility.pop_progress import Event, Finished, Forgotten, Now, QueueProgress, Whole
from nodes.remoting.message import StoredMessage
from nodes.store.results import MessageIn
from nodes.time_slices import Steps
from nodes.topic_names import POP_JOURNAL_TOPIC

__all__ = ["PopTable"]

_REPLAY_MIN = 10_000
"""Events that the journal grows by at least before the progress is written in full again."""
_DELIVERY_BYTES = 170
"""What an unacknowledged message takes in a record at most."""
_SAFE_POLL_S = 0.1
"""How often a postponed commit looks whether the log is safe far enough."""

_Queue = tuple[str, str, int]
"""A group, a topic and a queue id."""


class _Record(msgspec.Struct, array_like=True):
    """Events of one group in one topic."""

    replay_from: int
    """From this offset on, the events alone give the whole progress."""
    group: str
    topic: str
    events: list[Event]
    parts_from: int = 0
    """From this offset on, events and parts together do. Versions that know no parts ignore the last two fields."""
    part: Whole | None = None
    """Some of the deliveries of a queue that has too many for one record. It changes nothing for a reader that has
    the earlier records, so a rewrite may stop after any part."""


class PopTable:
    """The progress by group, topic and queue."""

    def __init__(self, core: BrokerCore) -> None:
        self.journal = Journal(core, POP_JOURNAL_TOPIC, _Record, "pop-progress-not-rewritten")
        self.unacknowledged = 0
        """Number of messages that were taken and are not finished, in all queues."""
        self._core = core
        self._progress: dict[tuple[str, str], dict[int, QueueProgress]] = {}
        self._queue_count = 0
        self._replay_from = self._parts_from = 0
        self._events_to_replay = 0
        self._safe_end: Callable[[], int] = lambda: 0
        self._dead_letter_ends: dict[_Queue, int] = {}
        """Where the newest dead letter of a queue ends in the log, until that is known to be safe."""
        self._postponed_commits: dict[_Queue, asyncio.TimerHandle] = {}

    def start(self, safe_end: Callable[[], int]) -> None:
        """Rebuild the progress from the journal, because this node has become master.

        `safe_end` returns the log offset up to which records are safe.
        """
        self._safe_end = safe_end
        self.journal.load(self._replay)

    def stop(self) -> None:
        """Drop the progress, because this node is no longer master."""
        self.journal.unload()
        for timer in self._postponed_commits.values():
            timer.cancel()
        self._postponed_commits = {}
        self._dead_letter_ends = {}
        self._clear()

    def _clear(self) -> None:
        self._progress = {}
        self.unacknowledged = self._queue_count = self._events_to_replay = 0

    def _replay(self) -> Steps[None]:
        self._clear()
        last = self.journal.last()
        self._replay_from, self._parts_from = (0, 0) if last is None else (last.replay_from, last.parts_from)
        for record in self.journal.read(max(self._replay_from, self._parts_from)):
            self._apply(record, self.now())
            yield
        for queues in self._progress.values():
            for progress in queues.values():
                progress.sort()
                yield

    def now(self) -> Now:
        """Return the present time on both clocks."""
        return Now(self._core.clock.now_ms(), self._core.loop.time())

    def queues(self, group: str, topic: str) -> dict[int, QueueProgress]:
        """Return the progress of a group by queue id; queues from which it never took are missing."""
        return self._progress.get((group, topic), {})

    def committed(self, group: str, topic: str, queue_id: int) -> int | None:
        """Return a group's newest offset in the table of committed offsets, or None if it has none."""
        core = self._core
        return (core.tables.offsets.get if core.progress is None else core.progress.newest)(group, topic, queue_id)

    def record(self, group: str, topic: str, events: list[Event], now: Now, after: Sequence[MessageIn] = ()) -> None:
        """Write events to the journal, behind the messages `after`, and apply them. Raises RequestError."""
        record = _Record(self._replay_from, group, topic, events, self._parts_from)
        self.journal.append(record, after)
        self._apply(record, now)
        size = self._queue_count + self.unacknowledged
        if self._events_to_replay > max(_REPLAY_MIN, 2 * size):
            self.journal.rewrite(self._write_in_full)

    def _apply(self, record: _Record, now: Now) -> None:
        key = record.group, record.topic
        self._events_to_replay += len(record.events)
        for event in record.events:
            if isinstance(event, Forgotten):
                forgotten = self._progress.pop(key, {})
                self._queue_count -= len(forgotten)
                self.unacknowledged -= sum(len(progress.deliveries) for progress in forgotten.values())
                continue
            progress = self._begun(key, event.queue_id)
            before = len(progress.deliveries)
            progress.apply(event, now)
            self.unacknowledged += len(progress.deliveries) - before
        if record.part is not None:
            progress = self._begun(key, record.part.queue_id)
            before = len(progress.deliveries)
            progress.add_part(record.part, now)
            self.unacknowledged += len(progress.deliveries) - before

    def _begun(self, key: tuple[str, str], queue_id: int) -> QueueProgress:
        """Return the progress of a group and topic in a queue, which is new if there was none."""
        queues = self._progress.setdefault(key, {})
        if queue_id not in queues:
            queues[queue_id] = QueueProgress()
            self._queue_count += 1
        return queues[queue_id]

    def skip_to(self, progress: QueueProgress, offset: int) -> None:
        """Finish the messages below `offset` without an event: they are deleted, or committed by other means."""
        before = len(progress.deliveries)
        progress.skip_to(offset)
        self.unacknowledged += len(progress.deliveries) - before

    def commit(self, group: str, topic: str, queue_id: int) -> None:
        """Raise the group's committed offset to its lowest unfinished message. Raises RequestError."""
        queue = group, topic, queue_id
        offset = self.queues(group, topic)[queue_id].lowest_unfinished
        if queue not in self._dead_letter_ends:
            self._raise_committed(queue, offset)
        elif queue not in self._postponed_commits:
            self._postpone_commit(queue, offset, self._dead_letter_ends[queue])

    def _raise_committed(self, queue: _Queue, offset: int) -> None:
        committed = self.committed(*queue)
        if committed is None or offset > committed:
            self._core.commit(*queue, offset, None)

    def record_dead_letter(self, group: str, message: StoredMessage, copy: MessageIn, now: Now) -> None:
        """Store the copy of a message among the dead letters, and finish the message. Raises RequestError.

        The table of committed offsets is saved and replicated apart from the log. If it passed the message before the
        copy is safe, the next master could skip a message whose copy it does not have. So commits wait until then.
        """
        self.record(group, message.topic, [Finished(message.queue_id, [message.queue_offset])], now, [copy])
        self._dead_letter_ends[group, message.topic, message.queue_id] = self._core.store.append_end
        self.commit(group, message.topic, message.queue_id)

    def _postpone_commit(self, queue: _Queue, offset: int, end: int) -> None:
        """Commit `offset` once the log is safe up to `end`."""
        timer = self._core.loop.call_later(_SAFE_POLL_S, self._commit_if_safe, queue, offset, end)
        self._postponed_commits[queue] = timer

    def _commit_if_safe(self, queue: _Queue, offset: int, end: int) -> None:
        if self._safe_end() < end:
            self._postpone_commit(queue, offset, end)
            return
        group, topic, queue_id = queue
        progress = self.queues(group, topic).get(queue_id)
        del self._postponed_commits[queue]
        if progress is None or self._dead_letter_ends[queue] <= end:
            del self._dead_letter_ends[queue]
        if progress is not None:
            with contextlib.suppress(RequestError):  # the table is full; the group's next request is told so
                self._raise_committed(queue, min(offset, progress.lowest_unfinished))  # it is lower after a reset
                self.commit(*queue)

    def _write_in_full(self) -> Steps[None]:
        """Write the progress of every queue. The records before are no longer needed then. Raises RequestError."""
        journal = self.journal
        has_parts = False
        first_offset = journal.next_offset
        count = journal.entries_per_record(_DELIVERY_BYTES)
        for group, topic in list(self._progress):
            for queue_id in list(self.queues(group, topic)):
                offsets = list(self.queues(group, topic).get(queue_id, QueueProgress()).deliveries)
                for start in range(0, max(1, len(offsets)), count):
                    progress = self.queues(group, topic).get(queue_id)
                    if progress is None:
                        break
                    part = progress.part(queue_id, offsets[start : start + count])
                    if len(offsets) <= count:
                        journal.append(_Record(self._replay_from, group, topic, [part], self._parts_from))
                    else:
                        journal.append(_Record(self._replay_from, group, topic, [], self._parts_from, part))
                        has_parts = True
                    yield
        self._parts_from = first_offset
        self._events_to_replay = 0
        if not has_parts:
            self._replay_from = first_offset

    # Changes by operators

    def reset(self, group: str, topic: str, offsets: dict[int, int]) -> None:
        """Let a group go on at these offsets, by queue id, whatever it has taken."""

        def record_reset() -> None:
            queues = self.queues(group, topic)
            self._record_change(group, topic, [Whole(queue, at) for queue, at in offsets.items() if queue in queues])

        self.journal.when_loaded(record_reset)

    def forget(self, group: str | None, topic: str | None) -> None:
        """Delete the progress of a deleted group, or that of all groups in a deleted topic."""

        def record_deletion() -> None:
            for key in [key for key in self._progress if key[0] == group or key[1] == topic]:
                self._record_change(*key, [Forgotten()])

        self.journal.when_loaded(record_deletion)

    def _record_change(self, group: str, topic: str, events: list[Event]) -> None:
        if events:
            try:
                self.record(group, topic, events, self.now())
            except RequestError as error:
                self._core.log.error("pop-progress-not-changed", group=group, topic=topic, reason=error.remark)
