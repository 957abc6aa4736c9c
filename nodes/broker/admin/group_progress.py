"""Computes how far consumer groups are, for one group and for all groups of a broker, in RocketMQ's formats.

The answer about all groups has an entry for each queue of each topic of each group, which may be hundreds of thousands.
Everything here is therefore computed in steps (`nodes.time_slices`), and the JSON text is put together from parts that
are encoded once for each queue.

Source: RocketMQ class AdminBrokerProcessor (fetchAllConsumeStatsInBroker, getConsumeStats).
"""

from collections.abc import Callable
from typing import Final

from nodes.broker.header_fields import RequestError
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import encode
from nodes.limits import FRAME_MAX
from nodes.remoting.codes import ResponseCode
from nodes.remoting.message import format_host
from nodes.time_slices import Steps

_QUEUES_PER_STEP: Final = 50
_ENTRY: Final = b'%b"brokerOffset":%d,"consumerOffset":%d,"lastTimestamp":%d%b}'
_HEADER_BYTES: Final = 4096
"""What the header of an answer and its end take at most."""


class ConsumeStatsEncoder:
    """Encodes the progress of consumer groups. `consumed_rate` returns how many messages of a topic a group consumes
    per second."""

    def __init__(self, core: BrokerCore, consumed_rate: Callable[[str, str], float]) -> None:
        self._core = core
        self._consumed_rate = consumed_rate

    def topic_list(self, group: str) -> Steps[bytes]:
        """Encode the names of the topics that a group consumes (RocketMQ TopicList)."""
        return encode({"topicList": (yield from self._topics_consumed(group))})

    def one_group(self, group: str, only_topic: str | None) -> Steps[bytes]:
        """Encode the progress of a group in one topic, or in all that it consumes (RocketMQ ConsumeStats)."""
        entries: list[bytes] = []
        keys: dict[str, list[bytes]] = {}
        rate = 0.0
        for name in [only_topic] if only_topic else (yield from self._topics_consumed(group)):
            topic = self._core.tables.topics.get(name)
            if topic is not None:
                yield from self._encode_queues(group, topic, keys, entries, with_pull_offset=True)
            rate += self._consumed_rate(group, name)
        return _consume_stats(rate, entries)

    def all_groups(self, *, only_ordered: bool) -> Steps[bytes]:
        """Encode the progress of all groups (RocketMQ ConsumeStatsList).

        Raises RequestError if the answer would be larger than a frame may be. That is found out before the work begins
        where the number of queues shows it.
        """
        yield from self._core.tables.offsets.build_index()
        yield from self._check_size(only_ordered=only_ordered)
        keys: dict[str, list[bytes]] = {}
        lag = 0
        size = _HEADER_BYTES
        groups = []
        for group in sorted(self._core.tables.offsets.groups()):
            topics = []
            for topic in self._topics_of(group, only_ordered=only_ordered):
                entries: list[bytes] = []
                lag += yield from self._encode_queues(group, topic, keys, entries, with_pull_offset=False)
                topics.append(_consume_stats(self._consumed_rate(group, topic.topic_name), entries))
                size += len(topics[-1]) + 1
            if topics:
                groups.append(b"{%b:[%b]}" % (encode(group), b",".join(topics)))
                size += len(group) + 8
            if size > FRAME_MAX:
                raise _too_large()
        address = encode(format_host(self._core.store_host))
        return b'{"brokerAddr":%b,"consumeStatsList":[%b],"totalDiff":%d}' % (address, b",".join(groups), lag)

    def _topics_consumed(self, group: str) -> Steps[list[str]]:
        """Return the topics in which a group has committed offsets or to which it subscribes."""
        yield from self._core.tables.offsets.build_index()
        members = self._core.clients.consumer_group(group)
        subscribed = [] if members is None else members.subscriptions
        return list(dict.fromkeys([*self._core.tables.offsets.topics_of(group), *subscribed]))

    def _topics_of(self, group: str, *, only_ordered: bool) -> list[TopicConfig]:
        """Return the existing topics in which a group has committed."""
        topics = map(self._core.tables.topics.get, self._core.tables.offsets.topics_of(group))
        return [topic for topic in topics if topic is not None and (topic.order or not only_ordered)]

    def _check_size(self, *, only_ordered: bool) -> Steps[None]:
        """Raise RequestError if the smallest possible answer about all groups is larger than a frame."""
        total = 0
        for group in self._core.tables.offsets.groups():
            for topic in self._topics_of(group, only_ordered=only_ordered):
                fixed = len(self._key(topic, 0)) + len(_ENTRY % (b"", 0, 0, 0, b"")) + 1
                total += topic.read_queue_nums * fixed
            yield
            if total > FRAME_MAX:
                raise _too_large()

    def _key(self, topic: TopicConfig, queue_id: int) -> bytes:
        """Encode a queue as the key of a map, in the form that Java writes, and the beginning of its value."""
        names = encode(self._core.config.broker_name), queue_id, encode(topic.topic_name)
        return b'{"brokerName":%b,"queueId":%d,"topic":%b}:{' % names

    def _encode_queues(
        self,
        group: str,
        topic: TopicConfig,
        keys: dict[str, list[bytes]],
        entries: list[bytes],
        *,
        with_pull_offset: bool,
    ) -> Steps[int]:
        """Append an entry for each queue of a topic, and return how many messages are behind the group there.

        `keys` has the encoded queues of topics that occurred before, since many groups may consume one topic.
        """
        store = self._core.store
        name = topic.topic_name
        known_keys = keys.setdefault(name, [])
        committed = self._core.tables.offsets.queues_of(group, name)
        lag = 0
        for queue_id in range(topic.read_queue_nums):
            if queue_id == len(known_keys):
                known_keys.append(self._key(topic, queue_id))
            begin, end = store.queue_bounds(name, queue_id)
            offset = committed.get(queue_id, begin)
            last_ms = store.store_time(name, queue_id, min(offset, end) - 1) if offset > begin else 0
            more = b',"pullOffset":%d' % offset if with_pull_offset else b""
            entries.append(_ENTRY % (known_keys[queue_id], end, offset, last_ms, more))
            lag += end - offset
            if queue_id % _QUEUES_PER_STEP == _QUEUES_PER_STEP - 1:
                yield
        yield
        return lag


def _consume_stats(rate: float, entries: list[bytes]) -> bytes:
    return b'{"consumeTps":%b,"offsetTable":{%b}}' % (encode(rate), b",".join(entries))


def _too_large() -> RequestError:
    return RequestError(
        ResponseCode.SYSTEM_ERROR,
        f"the progress of all groups takes more than the {FRAME_MAX} bytes of a frame; ask for single groups"
        " (GET_CONSUME_STATS), or for all committed offsets (GET_ALL_CONSUMER_OFFSET)",
    )
