"""What a new master reads follows what is pending, and what retention has deleted is logged. Virtual time."""

import asyncio
from random import Random

import msgspec
import pytest

from nodes import time_slices
from nodes.broker.header_fields import RequestError
from nodes.broker.visibility import held_messages, journal, pop_table
from nodes.broker.visibility.pop_progress import Event, Now, QueueProgress
from nodes.remoting.message import decode_record
from nodes.topic_names import POP_JOURNAL_TOPIC
from tests.examples import examples
from tests.unit.nodes.failover_support import brokers, every_failover, run_virtually
from tests.unit.nodes.held_messages import COMMIT, asked, end, recall, send_half, send_timed


@pytest.fixture
def records_read(monkeypatch):
    """The records that masters have read from their journals."""
    read = journal.Journal.read
    records = []

    def counted_read(self, offset):
        for record in read(self, offset):
            records.append(record)
            yield record

    monkeypatch.setattr(journal.Journal, "read", counted_read)
    return records


@pytest.mark.slow
def test_a_new_master_does_not_read_about_all_timers_behind_a_long_one(records_read):
    async def story():
        async with brokers() as cluster:
            await send_timed(cluster, "long", TIMER_DELAY_SEC=20)
            for _ in range(11):
                await asyncio.gather(*(cluster.send(b"x", properties="TIMER_DELAY_MS\x0150") for _ in range(100)))
                await asyncio.sleep(0.1)
            await cluster.send(b"synced", topic="U")
            await cluster.replace_master()
            await asyncio.sleep(20)
            assert len(records_read) < 200
            assert await cluster.master.bodies() == [b"x"] * 1100 + [b"long"]

    run_virtually(story())


@pytest.mark.slow
@every_failover
@pytest.mark.parametrize("seed", range(examples(1, 20)))
def test_lists_of_unfinished_timers_lose_none_and_revive_none(failover, seed, monkeypatch):
    monkeypatch.setattr(held_messages, "_REPLAY_MIN", 3)
    monkeypatch.setattr(journal, "_PART_BYTES", 1)
    monkeypatch.setattr(time_slices, "SLICE_S", 0)
    rng = Random(seed)
    pending = {}

    async def story():
        async with brokers(failover, recall_message_enable=True) as cluster:
            for step in range(1, 100):
                pending[b"%d" % step] = await send_timed(cluster, str(step), TIMER_DELAY_SEC=25)
                if rng.random() < 0.85 and step > 1:
                    assert await recall(cluster, pending.pop(rng.choice(list(pending)[1:]))) == 0
                if step % 33 == 0:
                    await cluster.replace_master()
            assert cluster.master.broker.delivery.timers.journal.last().list_end > 0
            await asyncio.sleep(25)
            assert sorted(await cluster.master.bodies()) == sorted(pending)

    run_virtually(story())


def test_a_list_of_unfinished_transactions_keeps_their_checks(monkeypatch):
    monkeypatch.setattr(held_messages, "_REPLAY_MIN", 3)

    async def story():
        async with brokers() as cluster:
            await cluster.master.heartbeat("producer")
            await send_half(cluster, "open")
            await asyncio.sleep(7)
            for number in range(10):
                await end(cluster, await send_half(cluster, str(number)), COMMIT)
            await cluster.replace_master()
            await cluster.master.heartbeat("producer")
            await asyncio.sleep(7)
            assert asked(cluster) == [("open", "2")]

    run_virtually(story())


async def hold_many_and_acknowledge_others(cluster, held=150, others=160):
    """Take messages with POP, and acknowledge all but the first `held`, whose offsets are returned."""
    await asyncio.gather(*(cluster.send(b"x") for _ in range(held + others)))
    for _ in range(held + others):
        [(_, receipt)] = await cluster.pop(messages_max=1, invisible_ms=5000)
        assert receipt.offset < held or await cluster.ack(receipt) == 0
    return list(range(held))


async def offsets_that_come_again(cluster):
    offsets = []
    while popped := await cluster.pop(poll_ms=6000):
        assert {message.reconsume_times for message, _ in popped} == {1}
        offsets += [receipt.offset for _, receipt in popped]
    return sorted(offsets)


class RecordWithoutParts(msgspec.Struct, array_like=True):
    """A record of the POP journal as commit ea806048 reads it."""

    replay_from: int
    group: str
    topic: str
    events: list[Event]


@pytest.mark.slow
def test_pop_progress_that_is_larger_than_a_file_is_written_in_parts(records_read, monkeypatch, logged):
    monkeypatch.setattr(pop_table, "_REPLAY_MIN", 400)

    async def story():
        async with brokers(mapped_file_size_commit_log=4096) as cluster:
            held = await hold_many_and_acknowledge_others(cluster)
            assert logged("pop-progress-not-rewritten") == []
            await cluster.replace_master()
            assert await cluster.master.committed() in (None, 0)
            assert len(records_read) < 150

            stored = cluster.master.broker.store.read_queue(POP_JOURNAL_TOPIC, 0, 0, 1000, 1 << 20).records
            records = [msgspec.json.decode(decode_record(record).body, type=RecordWithoutParts) for record in stored]
            progress = QueueProgress()
            for event in (event for record in records[records[-1].replay_from :] for event in record.events):
                progress.apply(event, Now(0, 0))
            assert list(progress.deliveries) == held, "a version that knows no parts has the same progress"
            assert await offsets_that_come_again(cluster) == held

    run_virtually(story())


@pytest.mark.slow
def test_a_rewrite_that_fails_halfway_loses_nothing_and_is_not_repeated_at_once(monkeypatch, logged):
    monkeypatch.setattr(pop_table, "_REPLAY_MIN", 400)
    append = journal.Journal.append
    parts = []

    def failing_append(self, record, after=()):
        if record.part is not None:
            parts.append(record.part)
            if len(parts) > 2:
                raise RequestError(2, "the store is busy")
        return append(self, record, after)

    monkeypatch.setattr(journal.Journal, "append", failing_append)

    async def story():
        async with brokers(mapped_file_size_commit_log=4096) as cluster:
            held = await hold_many_and_acknowledge_others(cluster)
            assert (len(parts), len(logged("pop-progress-not-rewritten"))) == (3, 1)
            await cluster.replace_master()
            assert await offsets_that_come_again(cluster) == held

    run_virtually(story())


async def expire_files(cluster):
    await cluster.send(b"x" * 3000, b"x" * 3000, topic="U")
    await asyncio.sleep(0.6)
    store = cluster.master.broker.store
    store.delete_soon()
    await store.retain(cluster.clock.now_ms())
    assert store.min_offset > 0


SHORT_LIVED = {"mapped_file_size_commit_log": 4096, "file_reserved_time": 0}


@pytest.mark.parametrize("is_finished", [False, True], ids=["pending", "finished"])
@pytest.mark.parametrize(
    ("properties", "event"),
    [("TIMER_DELAY_SEC\x015", "held-messages-deleted"), ("DELAY\x012", "delayed-messages-deleted")],
    ids=["timer", "level"],
)
def test_a_new_master_says_which_waiting_messages_have_expired(properties, event, is_finished, logged):
    async def story():
        async with brokers(**SHORT_LIVED) as cluster:
            await cluster.send(b"a", properties=properties)
            await asyncio.sleep(20 if is_finished else 0)
            await expire_files(cluster)
            await cluster.master.broker.close()
            await cluster.master.client.close()
            await cluster.open()
            await asyncio.sleep(0.1)
            assert [(line["first"], line["end"]) for line in logged(event)] == ([] if is_finished else [(0, 1)])

    run_virtually(story())


def test_unacknowledged_messages_that_will_not_come_again_are_logged(logged):
    async def story():
        async with brokers(**SHORT_LIVED) as cluster:
            await cluster.send(b"expires")
            await cluster.pop(invisible_ms=100)
            await expire_files(cluster)
            await cluster.send(b"no longer selected", properties="TAGS\x01old")
            assert len(await cluster.pop(invisible_ms=100)) == 1
            assert await cluster.pop(expression="new", poll_ms=200) == []
            assert [(line["first"], line["end"]) for line in logged("messages-skipped")] == [(0, 1)]
            assert [line["offset"] for line in logged("unacknowledged-message-dropped")] == [1]

    run_virtually(story())


def test_a_new_master_says_that_it_does_not_deliver_a_delay_level_that_was_removed(logged):
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a", properties="DELAY\x013")
            cluster.more["message_delay_level"] = (1000, 5000)
            await cluster.replace_master()
            assert [line["delay_level"] for line in logged("delay-level-removed")] == [3]

    run_virtually(story())
