"""What the brokers' answers mean for the messages that a consumer group may still get."""

from types import SimpleNamespace

import pytest

from lab.systems.interface.contract import TopicUnreadError
from lab.systems.interface.pending import GROUPS_MAX, RANGES_MAX, PendingMessages, PendingRange, limit_ranges
from lab.systems.kafka import pending as kafka
from lab.systems.nats import pending as nats
from lab.systems.rabbitmq import pending as rabbitmq
from lab.systems.rocketmq import pending as rocketmq
from lab.systems.valkey import pending as valkey
from nodes.client.node_admin import TopicRow
from nodes.client.queues import MessageQueue
from tests.pending_messages import may_include
from tests.unit.lab.file_clusters import with_cluster


def pending_in(*ranges, unacknowledged=1):
    return PendingMessages(group="g", held=None, unacknowledged=unacknowledged, ranges=ranges, is_exact=True)


def test_a_message_outside_of_all_ranges_is_not_pending():
    pending = pending_in(PendingRange("a", 2, 4, queue_id=0), PendingRange("a", 6, queue_id=0))
    assert [position for position in range(8) if may_include(pending, "a", position, 0)] == [2, 3, 6, 7]
    assert not may_include(pending, "b", 2, 0)
    assert not may_include(pending, "a", 2, 1)
    assert may_include(pending, "a", 2)


@pytest.mark.parametrize("count", [0, 1])
def test_without_ranges_any_message_may_be_pending_unless_none_is(count):
    assert may_include(PendingMessages(group="g", held=None, unacknowledged=count), "a", 7) is bool(count)


def test_too_many_ranges_become_a_superset_that_is_marked():
    ranges = [PendingRange("a", 2 * number + 2, 2 * number + 3) for number in range(RANGES_MAX)]
    assert limit_ranges(pending_in(*ranges)) == pending_in(*ranges)
    merged = limit_ranges(pending_in(*ranges, PendingRange("b", 5, 6), PendingRange("b", 9)))
    assert (merged.ranges, merged.is_exact) == ((PendingRange("a", 2, 2 * RANGES_MAX + 1), PendingRange("b", 5)), False)


def asked_file(folder, result):
    method = f"    def pending(self, nodes, topic):\n        return {result}\n    def leads("
    return with_cluster(folder, lambda cluster: cluster.system.abilities.pending("orders"), {"    def leads(": method})


def test_a_system_file_is_asked_through_the_next_broker_after_a_failure(tmp_path):
    group = 'Pending(group="g", unacknowledged=3, held=1, redelivery_s=5, ranges=[(1, 4, None)], is_exact=True)'
    ranges = (PendingRange("partition-1", 4),)
    assert asked_file(tmp_path, f'{{"server-3": [{group}]}}[nodes[0].name]') == [
        PendingMessages(group="g", held=1, unacknowledged=3, redelivery_s=5, ranges=ranges, is_exact=True)
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "result",
    [
        "1 / 0",
        "None",
        "[3]",
        '[Pending(group="g", unacknowledged=-1)]',
        '[Pending(group="g", unacknowledged=1, held=2)]',
        '[Pending(group="g", unacknowledged=1, redelivery_s="5s")]',
        '[Pending(group="g", unacknowledged=1, ranges=[])]',
        '[Pending(group="g", unacknowledged=1, ranges=[(0, 5, 4)])]',
        f'[Pending(group="g", unacknowledged=0)] * {GROUPS_MAX + 1}',
    ],
)
def test_a_failure_or_a_wrong_result_of_a_system_file_is_no_answer(tmp_path, result):
    with pytest.raises(TopicUnreadError):
        asked_file(tmp_path, result)


@pytest.mark.parametrize("member", ["", "pending = []"])
def test_a_system_file_without_that_method_lacks_the_ability(tmp_path, member):
    async def story(cluster):
        return cluster.system.abilities.pending

    assert with_cluster(tmp_path, story, {"    def leads(": f"    {member}\n    def leads("}) is None


def nats_consumer(held=0, undelivered=0, floor=4, delivered=7, **config):
    return {
        "name": "billing",
        "config": {"ack_policy": "explicit", "ack_wait": 30 * 10**9} | config,
        "num_ack_pending": held,
        "num_pending": undelivered,
        "ack_floor": {"stream_seq": floor},
        "delivered": {"stream_seq": delivered},
        "cluster": {"leader": "n1"},
    }


@pytest.mark.parametrize(
    ("consumer", "ranges", "is_exact", "redelivery_s"),
    [
        (nats_consumer(), [], True, 30),
        (nats_consumer(3, 2), [(0, 5, 8), (0, 8, None)], True, 30),
        (nats_consumer(2), [(0, 5, 8)], False, 30),
        (nats_consumer(0, 2, filter_subject="orders.new"), [(0, 8, None)], False, 30),
        (nats_consumer(backoff=[10**9, 90 * 10**9]), [], True, 90),
        (nats_consumer(ack_policy="none"), [], True, None),
    ],
)
def test_nats_holds_messages_between_the_ack_floor_and_the_last_delivery(consumer, ranges, is_exact, redelivery_s):
    (pending,) = nats.parse_consumer_list({"total": 1, "consumers": [consumer]})
    assert (pending.ranges, pending.is_exact, pending.redelivery_s) == (ranges, is_exact, redelivery_s)


@pytest.mark.parametrize(
    "listing",
    [
        {"total": 0, "consumers": None, "missing": ["billing"]},
        {"total": 2, "consumers": [nats_consumer()]},
        {"total": 1, "consumers": [nats_consumer() | {"cluster": {"name": "lab"}}]},
    ],
)
def test_a_listing_of_nats_that_lacks_a_consumers_state_is_no_answer(listing):
    with pytest.raises(LookupError):
        nats.parse_consumer_list(listing)


def test_a_consumer_of_nats_with_flow_control_has_no_timer():
    consumer = nats_consumer(held=1) | {"config": {"ack_policy": "flow_control"}}
    (pending,) = nats.parse_consumer_list({"total": 1, "consumers": [consumer]})
    assert (pending.held, pending.redelivery_s) == (1, None)


def test_entries_of_a_stream_are_pending_by_their_rank(monkeypatch):
    entries = [valkey.entry_id(name) for name in (b"9-0", b"9-2", b"9-10", b"10-0", b"10-1", b"11-0")]
    group = {"name": b"billing", "last-delivered-id": b"10-0", "pending": 3}
    deleted = (8, 0)
    pending = valkey.group_pending(group, {deleted, (9, 2), (10, 0)}, entries)
    assert (pending.held, pending.unacknowledged, pending.ranges) == (2, 4, [(0, 2, 3), (0, 4, 7)])
    monkeypatch.setattr(valkey, "HELD_MAX", 1)
    pending = valkey.group_pending(group, {(9, 2)}, entries)
    assert (pending.held, pending.unacknowledged, pending.ranges, pending.is_exact) == (3, 5, None, False)


@pytest.mark.parametrize("counts_reads", [True, False])
@pytest.mark.parametrize("delivered", [3, 500, 997])
def test_a_stream_is_counted_from_the_end_that_is_nearer_to_its_group(delivered, counts_reads):
    """A replica's count of read entries may be wrong."""
    listed = []

    def xrange(topic, count, **ids):
        first, last = (valkey.entry_id(ids[end])[0] for end in ("min", "max"))
        listed.extend(range(max(first, 1), last + 1))
        return [(b"%d-0" % number, {}) for number in listed]

    group = {"name": b"billing", "last-delivered-id": b"%d-0" % delivered, "entries-read": delivered * counts_reads}
    server = Keyspace({"orders": ("stream", 0)}, "")
    server.xinfo_groups = lambda topic: [group]
    server.xinfo_stream = lambda topic: {"length": 999, "last-generated-id": b"999-0"}
    server.xpending_range = lambda *_: [{"message_id": b"%d-0" % number} for number in (delivered - 2, delivered + 1)]
    server.xrange = xrange
    (pending,) = valkey.pending_messages(server, "orders")
    assert (pending.held, pending.unacknowledged) == (2, 1000 - delivered)
    assert pending.ranges == [(0, delivered - 2, delivered - 1), (0, delivered + 1, 1000)]
    assert len(listed) <= min(delivered, 999 - delivered) + 3 or not counts_reads


@pytest.mark.parametrize(
    ("others", "stashed", "only_pops", "held", "unacknowledged"),
    [
        ({}, 0, False, 0, 5),
        ({"jobs:processing:1": 2, "processing": 1}, 0, False, 3, 8),
        ({"mails:processing": 2}, 0, False, None, 7),
        ({"done": 2}, 0, True, 0, 5),
        ({}, 2, True, None, 7),
    ],
)
def test_jobs_outside_of_a_list_are_held_only_in_its_processing_lists(others, stashed, only_pops, held, unacknowledged):
    pending = valkey.list_pending("jobs", {"jobs": 5} | others, stashed, only_pops=only_pops)
    assert (pending.held, pending.unacknowledged, pending.is_exact) == (held, unacknowledged, held is not None)


class Keyspace:
    """A server whose keys have these types and sizes, and which has executed these commands. It is its own pipeline."""

    def __init__(self, keys, called):
        self.keys = keys
        self.called = called
        self.answers = []

    def type(self, name):
        return self.keys[name][0].encode()

    def info(self, section):
        return {f"cmdstat_{command}": {"calls": 1} for command in self.called.split()}

    def scan_iter(self, count, _type):
        return [name.encode() for name, (kind, _) in self.keys.items() if kind == _type]

    def xinfo_groups(self, topic):
        return [{"name": b"billing", "last-delivered-id": b"0-0"}]

    def xinfo_stream(self, topic):
        return {"length": 0, "last-generated-id": b"0-0"}

    def xpending_range(self, *_, **__):
        return []

    xrange = xpending_range

    def pipeline(self):
        return self

    def llen(self, name):
        self.answers.append(self.keys[name][1])

    def execute_command(self, command, name):
        self.llen(name)

    def execute(self):
        answers, self.answers = self.answers, []
        return answers


@pytest.mark.parametrize("kind", ["list", "stream"])
@pytest.mark.parametrize(
    ("others", "called", "stashed"),
    [
        ({"acks.worker-1": ("set", 16)}, "sadd srem", 16),
        ({"in-flight": ("hash", 3), "retries": ("zset", 2)}, "hdel zrem", 5),
        ({"billed": ("set", 90), "bills": ("hash", 90)}, "sadd hset", 0),
        ({"_kombu.binding.jobs": ("set", 1)}, "srem", 0),
    ],
)
def test_jobs_that_a_library_may_take_out_of_other_keys_are_pending(kind, others, called, stashed):
    (pending,) = valkey.pending_messages(Keyspace({"jobs": (kind, 0)} | others, called), "jobs")
    assert (pending.unacknowledged, pending.is_exact) == (stashed, not stashed)
    assert not (stashed and pending.ranges is not None)


@pytest.mark.parametrize("kind", [b"none", b"hash"])
def test_a_topic_that_valkey_may_keep_elsewhere_is_not_empty(kind):
    server = SimpleNamespace(type=lambda topic: kind, info=lambda section: {"db0": {}, "db1": {}})
    with pytest.raises(LookupError):
        valkey.pending_messages(server, "jobs")


class Queues:
    """RabbitMQ's answers for queues that all have a dead-letter exchange."""

    def __init__(self, delaying=(), **counts):
        self.delaying = delaying
        self.counts = counts

    def ask(self, node, expression):
        return [list(self.counts), self.delaying]

    def about_queue(self, node, topic, if_quorum, if_classic):
        return self.counts[topic]


def test_messages_that_rabbitmq_may_dead_letter_back_are_pending():
    pending = rabbitmq.pending_messages(Queues(orders=[3, 2, 0], retry=[4, 0, 0]), None, "/", "orders")
    assert (pending.held, pending.unacknowledged, pending.is_exact) == (2, 9, False)


def test_retries_that_rabbitmq_delays_are_pending():
    pending = rabbitmq.pending_messages(Queues(orders=[3, 2, 4]), None, "/", "orders")
    assert (pending.held, pending.unacknowledged) == (2, 9)
    with pytest.raises(LookupError, match="later"):
        rabbitmq.pending_messages(Queues(["later"], orders=[0, 0, 0]), None, "/", "orders")


@pytest.mark.parametrize("protocol", ["share", "streams"])
def test_a_group_of_kafka_without_positions_is_no_answer(protocol):
    protocols = {"billing": "consumer", "assigned": "", "workers": "connect"}
    assert kafka.consumer_groups(protocols) == ["assigned", "billing"]
    with pytest.raises(LookupError, match="mails"):
        kafka.consumer_groups(protocols | {"mails": protocol})


def test_a_classic_queue_that_is_down_is_not_empty():
    with pytest.raises(LookupError):
        rabbitmq.pending_messages(Queues(orders=[0]), None, "/", "orders")


@pytest.mark.parametrize(
    ("committed", "firsts", "unacknowledged", "is_exact"),
    [({0: 3, 1: 4}, [3, 4, 0], 2, True), ({0: 3}, [3, 0, 0], 6, False), ({0: 6, 1: 4}, [0, 4, 0], 5, False)],
)
def test_a_partition_of_kafka_without_a_usable_offset_is_wholly_pending(committed, firsts, unacknowledged, is_exact):
    pending = kafka.group_pending("billing", committed, [5, 4, 0])
    assert pending.ranges == [(partition, first, None) for partition, first in enumerate(firsts)]
    assert (pending.held, pending.unacknowledged, pending.is_exact) == (None, unacknowledged, is_exact)


@pytest.mark.parametrize(
    ("commits", "assignments", "may_read"),
    [
        ({"orders": {0: 1}}, [], True),
        ({"mails": {0: 1}}, [{"mails", "orders"}], True),
        ({"mails": {0: 1}}, [set()], True),
        ({}, [], True),
        ({"mails": {0: 1}}, [], False),
        ({}, [{"mails"}, set()], False),
    ],
)
def test_a_group_of_kafka_counts_unless_it_is_known_to_read_other_topics(commits, assignments, may_read):
    assert kafka.may_read("orders", commits, assignments) is may_read


def master(name, committed, hidden=0, retry_topic="%RETRY%billing", retries=0):
    def rows(topic, ends):
        return [TopicRow(MessageQueue(topic, name, number), 0, end, 0) for number, end in enumerate(ends)]

    queues = {"orders": rows("orders", [5, 4]), retry_topic: rows(retry_topic, [1 + retries])}
    offsets = {("orders", "billing"): committed, (retry_topic, "billing"): {0: 1}}
    return rocketmq.MasterState(consumer_groups=["billing"], offsets=offsets, queues=queues, hidden=hidden)


def test_each_queue_of_rocketmq_is_pending_from_its_committed_offset():
    pending = rocketmq.group_pending("orders", "billing", [master("a", {0: 3, 1: 4}), master("b", {0: 5})])
    starts = [(one.partition, one.queue_id, one.first) for one in pending.ranges]
    assert (starts, pending.unacknowledged) == ([("a", 0, 3), ("a", 1, 4), ("b", 0, 5), ("b", 1, 0)], 6)


@pytest.mark.parametrize(
    "waiting", [{"hidden": 2}, {"retries": 2}, {"retries": 2, "retry_topic": "%RETRY%billing_orders"}]
)
def test_a_retried_message_of_rocketmq_is_pending_below_the_committed_offset(waiting):
    pending = rocketmq.group_pending("orders", "billing", [master("a", {0: 5, 1: 4}, **waiting)])
    assert (pending.unacknowledged, may_include(pending, "a", 0, 0)) == (2, True)
