"""A message store with deliberate bugs, such as swapped appends, to test that the checks notice them (nodes.flaws).

It also has the flawed way to save a metadata table. Both are used only if the configuration names such a flaw.
"""

from collections.abc import Sequence
from contextlib import closing
from typing import Final

from nodes.clock import Clock
from nodes.flaws import Flaw
from nodes.log import EventLog
from nodes.remoting.message import Host, decode_record
from nodes.store.disk import Disk
from nodes.store.results import Appended, MessageIn, Place
from nodes.store.settings import StoreConfig
from nodes.store.store import MessageStore

APPEND_FLAWS: Final = frozenset({Flaw.SWAP_APPENDS, Flaw.REPEAT_AFTER_FAILOVER})
_PERIOD: Final = 50
_SYSTEM: Final = ("RMQ_SYS_", "SCHEDULE_TOPIC")


def make_store(disk: Disk, config: StoreConfig, clock: Clock, log: EventLog, flaws: frozenset[Flaw]) -> MessageStore:
    """The message store of a broker, with the given planted flaws."""
    store_class = FlawedStore if flaws & APPEND_FLAWS else MessageStore
    return store_class(disk, config, clock, log, flaws)


def write_in_place(disk: Disk, path: str, content: bytes) -> None:
    """Empty a file and write it anew. It is durable afterwards, but a crash in between leaves it empty."""
    with closing(disk.open(path, create=True)) as file:
        file.truncate(0)
        file.pwrite(0, content)
        file.fsync()


class FlawedStore(MessageStore):
    """SWAP_APPENDS withholds a message now and then and stores it behind the next one of its queue; its producer has
    already got that queue offset in the answer. REPEAT_AFTER_FAILOVER stores the newest message of every queue once
    more when this node becomes the leader."""

    def __init__(
        self, disk: Disk, config: StoreConfig, clock: Clock, log: EventLog, flaws: frozenset[Flaw] = frozenset()
    ) -> None:
        super().__init__(disk, config, clock, log, flaws)
        self._withheld: dict[tuple[str, int], MessageIn] = {}
        self._overtaken: set[tuple[str, int]] = set()
        self._append_count = 0

    def append(self, messages: Sequence[MessageIn], store_host: Host, *, own: bool = False) -> Appended:
        """`MessageStore.append`, except that two messages of a queue are sometimes stored in the wrong order."""
        key = (messages[0].topic, messages[0].queue_id)
        if key in self._overtaken:
            self._overtaken.remove(key)
            appended = super().append([self._withheld.pop(key), *messages], store_host)
            return Appended(appended.places[1:], appended.end, appended.store_timestamp)
        if key in self._withheld and len(messages) == 1:
            self._overtaken.add(key)  # stored first; the withheld message follows with the next one
            return super().append(messages, store_host, own=own)
        self._append_count += 1
        queue = self._by_name.get(key)
        due = self._append_count % _PERIOD == 0 and Flaw.SWAP_APPENDS in self._flaws and not own
        if not due or queue is None or len(messages) > 1 or key in self._withheld:
            return super().append(messages, store_host, own=own)
        self._withheld[key] = messages[0]  # planted: SWAP_APPENDS
        return Appended([Place(self.append_end, 0, queue.next + 1)], self.append_end, self.now_ms())

    def begin_to_lead(self) -> None:
        super().begin_to_lead()
        self._withheld.clear()
        self._overtaken.clear()
        if Flaw.REPEAT_AFTER_FAILOVER not in self._flaws:
            return
        for bounds in [queue_bounds for queue_bounds in self.queues() if not queue_bounds.topic.startswith(_SYSTEM)]:
            if bounds.min_offset < bounds.max_offset:
                self._repeat(bounds.topic, bounds.queue_id, bounds.max_offset - 1)  # planted: REPEAT_AFTER_FAILOVER

    def _repeat(self, topic: str, queue_id: int, offset: int) -> None:
        [record] = self.read_queue(topic, queue_id, offset, 1, 1).records
        newest = decode_record(record)
        message = MessageIn(
            topic,
            queue_id,
            newest.body,
            newest.properties_text,
            newest.flag,
            newest.sys_flag,
            newest.born_timestamp,
            newest.born_host,
            newest.reconsume_times,
        )
        super().append([message], newest.store_host)
