"""POP: what was acknowledged stays so, and what was not comes again, also across a change of master. Virtual time."""

import asyncio
import json
from dataclasses import replace
from itertools import pairwise
from random import Random
from types import SimpleNamespace

import pytest

from nodes import time_slices
from nodes.broker.visibility import journal, pop_table, pop_taking
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from nodes.remoting.pop import PopRequest
from nodes.topic_names import POP_JOURNAL_TOPIC
from tests.examples import examples
from tests.unit.nodes.batch_acks import encode_batch_ack
from tests.unit.nodes.broker_support import ASYNC, FlushDiskType, until
from tests.unit.nodes.failover_support import brokers, every_failover, now, run_virtually


def seen(popped):
    """Body and number of earlier deliveries of each message."""
    return [(message.body, message.reconsume_times) for message, _ in popped]


async def update_group(cluster, **settings):
    body = json.dumps({"groupName": "g", **settings}).encode()
    return await cluster.master.ask(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, body=body)


def test_a_message_is_invisible_for_the_time_asked_and_comes_again_until_it_is_acknowledged():
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a", b"b", b"c")
            began = now()
            first = await cluster.pop(messages_max=2, invisible_ms=5000)
            assert seen(first) == [(b"a", 0), (b"b", 0)]
            assert seen(await cluster.pop()) == [(b"c", 0)]
            assert len(await cluster.pop(group="other")) == 3
            assert await cluster.ack(first[1][1]) == 0
            assert (await cluster.pop(), await cluster.master.committed()) == ([], 0)
            again = await cluster.pop(poll_ms=20_000)
            assert (seen(again), now() - began) == ([(b"a", 1)], pytest.approx(5.005, abs=0.005))
            assert await cluster.ack(again[0][1]) == await cluster.ack(again[0][1]) == 0
            assert await cluster.master.committed() == 2

    run_virtually(story())


def test_each_arriving_message_goes_to_one_waiting_consumer():
    async def story():
        async with brokers(queues=4) as cluster:
            began = now()
            waiting = [asyncio.ensure_future(cluster.pop(poll_ms=3000, messages_max=1)) for _ in range(3)]
            await asyncio.sleep(1)
            await cluster.send(b"a", b"b", queue=2)
            assert [seen(await pop) for pop in waiting[:2]] == [[(b"a", 0)], [(b"b", 0)]]
            assert now() - began == pytest.approx(1, abs=0.01)
            assert (await waiting[2], now() - began) == ([], pytest.approx(3, abs=0.01))

    run_virtually(story())


def test_a_consumer_that_has_left_takes_no_message():
    async def story():
        async with brokers() as cluster:
            waiting = asyncio.ensure_future(cluster.pop(poll_ms=20_000))
            await until(lambda: len(cluster.master.broker.delivery.pops.waiting) == 1)
            for connection in list(cluster.master.broker.server.connections):
                connection.close()
            await asyncio.gather(waiting, return_exceptions=True)
            await cluster.send(b"a")
            assert seen(await cluster.pop()) == [(b"a", 0)]

    run_virtually(story())


def test_a_consumer_that_has_left_while_a_new_master_read_its_journal_takes_no_message():
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a")
            handler = cluster.master.broker.delivery.handlers()[RequestCode.POP_MESSAGE]
            handler(SimpleNamespace(closed=True), request(RequestCode.POP_MESSAGE, PopRequest("g", "T").fields(0)))
            assert seen(await cluster.pop()) == [(b"a", 0)]

    run_virtually(story())


def test_the_invisible_time_is_changed_by_the_newest_holder_only():
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a")
            [(_, first)] = await cluster.pop(invisible_ms=1000)
            await asyncio.sleep(0.5)
            longer = first.changed((await cluster.change(first, 10_000)).ext)
            assert await cluster.pop(poll_ms=5000) == []
            waiting = asyncio.ensure_future(cluster.pop(poll_ms=2000))
            assert (await cluster.change(longer, 100)).code == 0
            assert seen(await waiting) == [(b"a", 1)]
            assert (await cluster.change(longer, 0)).code == 208
            assert await cluster.ack(replace(first, pop_time=1)) == 208
            assert await cluster.ack(first) == 0, "a late acknowledgement counts"
            assert await cluster.pop(poll_ms=25_000) == []

    run_virtually(story())


def test_the_acknowledgement_of_an_offset_that_was_not_delivered_is_refused():
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a", b"b")
            [(_, receipt)] = await cluster.pop(messages_max=1)
            assert await cluster.ack(replace(receipt, offset=1)) == 208
            assert await cluster.ack(receipt) == 0
            assert seen(await cluster.pop()) == [(b"b", 0)]

    run_virtually(story())


def test_a_batch_acknowledges_exactly_its_messages():
    async def story():
        async with brokers(queues=2) as cluster:
            await cluster.send(*(b"%d" % number for number in range(12)))
            await cluster.send(b"x", b"y", queue=1)
            popped = await cluster.pop(invisible_ms=1000)
            body = encode_batch_ack("g", "T", [receipt for got, receipt in popped if got.body not in (b"9", b"x")])
            assert (await cluster.master.ask(RequestCode.BATCH_ACK_MESSAGE, body=body)).code == 0
            assert sorted(seen(await cluster.pop(poll_ms=2000))) == [(b"9", 1), (b"x", 1)]
            many = encode_batch_ack("g", "T", [replace(popped[0][1], offset=n, start_offset=0) for n in range(1025)])
            assert (await cluster.master.ask(RequestCode.BATCH_ACK_MESSAGE, body=many)).code == 29
            assert (await cluster.master.ask(RequestCode.BATCH_ACK_MESSAGE, body=b"{")).code == 1

    run_virtually(story())


@every_failover
def test_an_ordered_queue_gives_no_message_while_an_earlier_one_is_invisible(failover):
    async def story():
        async with brokers(failover) as cluster:
            await cluster.send(b"a", b"b", b"c", b"d")
            ordered = {"ordered": True, "messages_max": 2, "invisible_ms": 20_000}
            first = await cluster.pop(**ordered, attempt_id="1")
            assert await cluster.pop(**ordered, attempt_id="2") == []
            assert seen(await cluster.pop(**ordered, attempt_id="1")) == seen(first) == [(b"a", 0), (b"b", 0)]
            assert await cluster.ack(first[0][1]) == 0
            await cluster.replace_master()
            assert await cluster.pop(**ordered) == []
            again = await cluster.pop(**ordered, poll_ms=25_000)
            assert seen(again) == [(b"b", 1), (b"c", 0)]
            waiting = asyncio.ensure_future(cluster.pop(**ordered, poll_ms=1000))
            assert await cluster.ack(again[1][1]) == 0
            assert not waiting.done()
            assert await cluster.ack(again[0][1]) == 0
            assert seen(await waiting) == [(b"d", 0)]

    run_virtually(story())


@pytest.mark.slow
@every_failover
def test_a_message_becomes_a_dead_letter_after_its_last_retry(failover):
    async def story():
        async with brokers(failover) as cluster:
            assert (await update_group(cluster, retryMaxTimes=2)).code == 0
            await cluster.send(b"poison")
            for earlier in range(3):
                assert seen(await cluster.pop(invisible_ms=100, poll_ms=1000)) == [(b"poison", earlier)]
                await cluster.send(b"synced", topic="U")
                await cluster.replace_master()
            assert await cluster.pop(poll_ms=1000) == []
            [dead] = await cluster.master.messages("%DLQ%g")
            assert (dead.body, dead.reconsume_times, dead.properties["RETRY_TOPIC"]) == (b"poison", 3, "T")
            assert await cluster.master.committed() == 1

    run_virtually(story())


def test_the_committed_offset_passes_a_dead_letter_only_when_its_copy_is_safe():
    async def story():
        async with brokers(flush_disk_type=FlushDiskType.ASYNC_FLUSH) as cluster:
            await update_group(cluster, retryMaxTimes=0)
            await cluster.send(b"poison")
            await cluster.pop(invisible_ms=100)
            await asyncio.sleep(0.7)  # the log is synced
            assert await cluster.pop() == []
            await cluster.master.broker.core.tables.save_offsets()
            await cluster.replace_master()
            assert await cluster.master.bodies("%DLQ%g") == [], "the power loss has destroyed the first copy"
            assert await cluster.pop(poll_ms=1000) == []
            assert (await cluster.master.bodies("%DLQ%g"), await cluster.master.committed()) == ([b"poison"], 1)

    run_virtually(story())


@every_failover
def test_acknowledgements_invisible_times_and_receipts_survive_the_master(failover):
    async def story():
        async with brokers(failover) as cluster:
            await cluster.send(b"a", b"b", b"c", b"d")
            began = now()
            popped = await cluster.pop(invisible_ms=20_000)
            assert await cluster.ack(popped[1][1]) == 0
            await cluster.replace_master()
            assert await cluster.ack(popped[2][1]) == 0
            await cluster.replace_master()
            assert seen(await cluster.pop(poll_ms=25_000)) == [(b"a", 1), (b"d", 1)]
            assert now() - began == pytest.approx(20, abs=0.01)
            for slave in cluster.others:
                assert (await slave.ask(RequestCode.POP_MESSAGE, PopRequest("g", "T").fields(0))).code == 14
            assert (await cluster.master.pull(0, POP_JOURNAL_TOPIC)).code == 17

    run_virtually(story())


@pytest.mark.parametrize("failover", ["promotion", "election"])
def test_an_acknowledgement_that_no_replica_has_is_not_answered_with_success(failover):
    async def story():
        async with brokers(failover) as cluster:
            await cluster.send(b"a")
            [(_, receipt)] = await cluster.pop()
            for name in set(cluster.nodes) - {cluster.master_name}:
                await cluster.kill(name)
            assert await cluster.ack(receipt) in (1, 14)
            assert await cluster.ack(receipt) in (1, 14), "nor when it is repeated"

    run_virtually(story())


def test_the_receipt_of_a_lost_message_does_not_acknowledge_the_one_that_took_its_offset():
    async def story():
        async with brokers("promotion", broker_role=ASYNC) as cluster:
            await cluster.kill("n1")
            await cluster.send(b"lost")
            [(_, old)] = await cluster.pop()
            await cluster.replace_master()
            await asyncio.sleep(1)
            await cluster.send(b"kept")
            assert await cluster.ack(old) == 208
            [(_, new)] = await cluster.pop(invisible_ms=1000)
            assert (new.offset, await cluster.ack(old)) == (old.offset, 208)
            assert seen(await cluster.pop(poll_ms=2000)) == [(b"kept", 1)]

    run_virtually(story())


@pytest.mark.parametrize("ahead_ms", [-3_600_000, 3_600_000])
def test_a_clock_that_is_set_changes_no_invisible_time(ahead_ms):
    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a")
            began = now()
            _ = await cluster.pop(invisible_ms=5000)
            cluster.clock.ahead_ms = ahead_ms
            assert seen(await cluster.pop(poll_ms=9000, invisible_ms=5000)) == [(b"a", 1)]
            assert now() - began == pytest.approx(5, abs=0.01)
            await cluster.send(b"synced", topic="U")
            cluster.clock.ahead_ms -= 3_600_000
            await cluster.replace_master()
            assert seen(await cluster.pop(poll_ms=6000)) == [(b"a", 2)]

    run_virtually(story())


@every_failover
def test_operators_move_and_delete_the_progress_of_a_group(failover):
    async def story():
        async with brokers(failover) as cluster:
            await cluster.send(b"a", b"b", b"c")
            assert (await cluster.master.commit(1)).code == 0
            popped = await cluster.pop()
            assert seen(popped) == [(b"b", 0), (b"c", 0)], "it goes on where consumers that pull have stopped"
            assert await cluster.ack(popped[0][1]) == 0
            reset = {"topic": "T", "group": "g", "timestamp": 0}
            assert (await cluster.master.ask(RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, reset)).code == 0
            assert seen(await cluster.pop()) == [(b"a", 0), (b"b", 0), (b"c", 0)]
            deletion = {"groupName": "g", "cleanOffset": True}
            assert (await cluster.master.ask(RequestCode.DELETE_SUBSCRIPTIONGROUP, deletion)).code == 0
            await asyncio.sleep(6)
            await cluster.replace_master()
            assert seen(await cluster.pop()) == [(b"a", 0), (b"b", 0), (b"c", 0)]
            assert (await cluster.master.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "T"})).code == 0
            assert (await cluster.master.status())["unacknowledged"] == 0

    run_virtually(story())


@pytest.mark.parametrize(
    "selection", [{"expression": "Aa || x"}, {"expression_type": "SQL92", "expression": "TAGS = 'Aa' OR n > 1"}]
)
def test_a_filter_finds_the_message_behind_many_others(selection):
    async def story():
        async with brokers() as cluster:
            # "BB" has the same hash as "Aa"
            await asyncio.gather(*(cluster.send(b"no", properties="TAGS\x01BB\x02n\x011") for _ in range(600)))
            await cluster.send(b"yes", properties="TAGS\x01Aa\x02POP_CK\x010 1 2 0 0 broker-a 0 0")
            [(message, receipt)] = await cluster.pop(**selection)
            assert (message.body, receipt.offset, await cluster.ack(receipt)) == (b"yes", 600, 0)
            assert await cluster.master.committed() == 601

    run_virtually(story())


@pytest.mark.parametrize(("body", "text"), [(bytes(250_000), "x"), (b"x", "x" * 30_000)], ids=["bodies", "properties"])
def test_one_attempt_passes_over_few_large_messages(body, text, monkeypatch):
    run = pop_taking.Taking.run
    passed = [0]

    def counted_run(taking, queue_ids):
        run(taking, queue_ids)
        passed.append(12 - taking.rest)

    monkeypatch.setattr(pop_taking.Taking, "run", counted_run)

    async def story():
        async with brokers(mapped_file_size_commit_log=4 << 20) as cluster:
            await cluster.send(*[body] * 11, properties=f"n\x01{text}")
            await cluster.send(b"yes")
            assert seen(await cluster.pop(expression_type="SQL92", expression="n IS NULL")) == [(b"yes", 0)]
            assert max(after - before for before, after in pairwise(passed)) <= 5

    run_virtually(story())


def test_a_waiting_request_keeps_nothing_large():
    async def story():
        async with brokers() as cluster:
            waiting = cluster.master.broker.delivery.pops.waiting
            fields = PopRequest("g", "T", poll_ms=1000).fields(0) | {"unknown": "x" * 1000}
            asking = asyncio.ensure_future(cluster.master.ask(RequestCode.POP_MESSAGE, fields, body=bytes(1000)))
            await until(lambda: len(waiting) == 1)
            [pop] = waiting.topics["T"]["g"][-1].pops
            assert (pop.command.ext, pop.command.body, (await asking).code) == ({}, b"", 210)

    run_virtually(story())


def test_a_group_that_acknowledges_nothing_gets_no_more_than_the_limit(monkeypatch):
    monkeypatch.setattr(pop_taking, "UNACKNOWLEDGED_IN_QUEUE_MAX", 2)

    async def story():
        async with brokers() as cluster:
            await cluster.send(b"a", b"b", b"c")
            popped = await cluster.pop()
            assert (len(popped), await cluster.pop()) == (2, [])
            await cluster.ack(popped[1][1])
            assert seen(await cluster.pop()) == [(b"c", 0)]

    run_virtually(story())


def test_requests_that_cannot_be_served_are_refused():
    async def story():
        async with brokers() as cluster:
            for wrong, code in [
                ({"topic": "none"}, 17),
                ({"group": "a b"}, 29),
                ({"queue_id": 1}, 29),
                ({"messages_max": 33}, 29),
                ({"invisible_ms": -1}, 29),
                ({"invisible_ms": 13 * 3_600_000}, 29),
                ({"expression": "||"}, 23),
                ({"expression": "x" * 32_769}, 23),
                ({"expression_type": "SQL92", "expression": "a >"}, 23),
                ({"expression_type": "REGEX"}, 23),
            ]:
                assert (await cluster.ask_pop(**wrong)).code == code, wrong
            fields = {"consumerGroup": "g", "topic": "T", "queueId": 0, "offset": 0, "extraInfo": "x"}
            assert (await cluster.master.ask(RequestCode.ACK_MESSAGE, fields)).code == 29
            await update_group(cluster, consumeEnable=False)
            assert (await cluster.ask_pop()).code == 16

    run_virtually(story())


@pytest.mark.slow
@every_failover
@pytest.mark.parametrize("seed", range(examples(1, 30)))
def test_random_consumers_get_every_message_and_none_after_its_acknowledgement(failover, seed, monkeypatch):
    monkeypatch.setattr(pop_table, "_REPLAY_MIN", 10)
    monkeypatch.setattr(journal, "_PART_BYTES", 1)
    monkeypatch.setattr(time_slices, "SLICE_S", 0)
    rng = Random(seed)
    sent = set()
    acknowledged = set()
    held = []

    async def take(cluster, **more):
        popped = await cluster.pop(messages_max=rng.randint(1, 8), invisible_ms=rng.randint(0, 2000), **more)
        assert not {message.body for message, _ in popped} & acknowledged
        held.extend(popped)
        return popped

    async def acknowledge(cluster):
        message, receipt = held.pop(rng.randrange(len(held)))
        if await cluster.ack(receipt) == 0:
            acknowledged.add(message.body)

    async def story():
        async with brokers(failover, queues=3) as cluster:
            await update_group(cluster, retryMaxTimes=1000)
            for step in range(1, examples(160, 400)):
                chance = rng.random()
                if step % 50 == 0:
                    await cluster.replace_master()
                elif chance < 0.3:
                    sent.add(b"%d" % step)
                    await cluster.send(b"%d" % step, queue=rng.randrange(3))
                elif chance < 0.6 or not held:
                    await take(cluster, poll_ms=rng.choice([0, 100]))
                elif chance < 0.7:
                    await cluster.change(rng.choice(held)[1], rng.randint(0, 2000))
                else:
                    await acknowledge(cluster)
            held.clear()
            while await take(cluster, poll_ms=2500):
                while held:
                    await acknowledge(cluster)
            assert acknowledged == sent
            last = cluster.master.broker.delivery.pops.table.journal.last()
            assert last.parts_from > 20, "a new master does not read the journal from its beginning"

    run_virtually(story())


@every_failover
def test_attributes_of_topics_and_groups_are_kept_replicated_and_told(failover):
    async def told(cluster, code, fields):
        return json.loads((await cluster.master.ask(code, fields)).body)

    async def story():
        async with brokers(failover) as cluster:
            assert (await cluster.create_topic(attributes="+message.type=FIFO,+queue.type=SimpleCQ")).code == 0
            assert (await cluster.create_topic(attributes="-queue.type")).code == 0
            assert (await cluster.create_topic(queues=2)).code == 0
            for wrong in (
                "+message.type=fifo",
                "+colour=red",
                "message.type=DELAY",
                "+cleanup.policy=COMPACTION",
                "-x",
            ):
                assert (await cluster.create_topic(attributes=wrong)).code == 1, wrong
            assert (await update_group(cluster, attributes={"+a": "1", "+b": "2"})).code == 0
            assert (await update_group(cluster, attributes={"-a": ""}, consumeMessageOrderly=True)).code == 0
            await asyncio.sleep(0.1)
            await cluster.replace_master()
            topic = await told(cluster, RequestCode.GET_TOPIC_CONFIG, {"topic": "T"})
            group = await told(cluster, RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, {"group": "g"})
            assert topic["attributes"] == {"message.type": "FIFO"}
            assert (group["attributes"], group["consumeMessageOrderly"]) == ({"b": "2"}, True)

    run_virtually(story())


def test_an_offset_that_was_lowered_after_a_power_loss_stays_so_after_the_next():
    """The saved offset lay behind messages that were not synced. New messages took their places, and were skipped."""

    async def story():
        async with brokers(flush_disk_type=FlushDiskType.ASYNC_FLUSH) as cluster:
            await cluster.send(b"a", b"b")
            for _, receipt in await cluster.pop():
                await cluster.ack(receipt)
            await cluster.master.broker.core.tables.save_offsets()
            await cluster.replace_master()
            await cluster.send(b"x", b"y", b"z")
            await cluster.master.broker.store.sync()
            await cluster.replace_master()
            assert await cluster.master.bodies() == [b"x", b"y", b"z"]
            assert [message.body for message, _ in await cluster.pop()] == [b"x", b"y", b"z"]

    run_virtually(story())
