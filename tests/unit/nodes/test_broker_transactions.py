"""Transactions: consumers see what was committed and nothing else, and the broker asks about the rest. Virtual time."""

import asyncio
from dataclasses import replace

import pytest

from nodes.broker.visibility import held_messages
from nodes.remoting.codes import RequestCode
from nodes.remoting.message import decode_record, encode_properties
from nodes.remoting.transactions import CHECK_IMMUNITY, HalfMessage, Resolution, half_properties
from tests.unit.nodes.broker_support import ASYNC
from tests.unit.nodes.failover_support import brokers, every_failover, run_virtually
from tests.unit.nodes.forgetful_disk import ForgetfulDisk
from tests.unit.nodes.held_messages import COMMIT, UNKNOWN, asked, checks, end, send_half

ROLLBACK = Resolution.ROLLBACK


def test_only_a_committed_message_is_delivered_and_the_first_decision_stands():
    async def story():
        async with brokers(queues=2) as cluster:
            yes, no, undecided = [await send_half(cluster, name, 1, TAGS="t") for name in ("yes", "no", "undecided")]
            assert await cluster.master.bodies(queue=1) == []
            for half, resolution in [(yes, COMMIT), (no, ROLLBACK), (undecided, UNKNOWN), (yes, COMMIT), (no, COMMIT)]:
                assert await end(cluster, half, resolution) == 0
            [message] = await cluster.master.messages(queue=1)
            assert (message.body, message.sys_flag) == (b"yes", 8)
            assert message.properties == {"PGROUP": "P", "UNIQ_KEY": "yes", "TAGS": "t", "CLUSTER": "C"}
            assert (await cluster.master.status())["undecided"] == 1
            back = {"group": "g", "offset": no.offset_log, "delayLevel": -1}
            assert (await cluster.master.ask(RequestCode.CONSUMER_SEND_MSG_BACK, back)).code == 1

    run_virtually(story())


def test_the_broker_asks_after_the_time_out_or_the_time_that_the_producer_has_named():
    async def story():
        async with brokers() as cluster:
            await cluster.master.heartbeat("producer")
            half = await send_half(cluster, "usual")
            await send_half(cluster, "slow", **{CHECK_IMMUNITY: "20"})
            await asyncio.sleep(5.99)
            assert checks(cluster) == []
            await asyncio.sleep(0.02)
            [check] = checks(cluster)
            message = decode_record(check.body, check_crc=True)
            assert (HalfMessage.from_check(check.ext), message.topic, message.body) == (half, "T", b"usual")
            assert await end(cluster, HalfMessage.from_check(check.ext), COMMIT) == 0
            await asyncio.sleep(13.9)
            assert checks(cluster) == []
            await asyncio.sleep(30.2)
            assert asked(cluster) == [("slow", "1"), ("slow", "2")]
            assert await cluster.master.bodies() == [b"usual"]

    run_virtually(story())


@every_failover
def test_the_next_master_asks_about_open_transactions_only(failover):
    async def story():
        async with brokers(failover, transaction_check_interval=2000) as cluster:
            first, yes, no, late = [await send_half(cluster, name) for name in ("first", "yes", "no", "late")]
            assert await end(cluster, yes, COMMIT) == await end(cluster, no, ROLLBACK) == 0
            await cluster.replace_master()
            assert await end(cluster, late, COMMIT) == await end(cluster, no, COMMIT) == 0
            await cluster.master.heartbeat("producer")
            await asyncio.sleep(7)
            assert {name for name, _ in asked(cluster)} == {"first"}
            assert await end(cluster, first, COMMIT) == 0
            await cluster.replace_master()
            assert await cluster.master.bodies() == [b"yes", b"late", b"first"]
            assert (await cluster.master.status())["undecided"] == 0
            for slave in cluster.others:
                assert (await slave.ask(RequestCode.END_TRANSACTION, first.end_fields("P", COMMIT))).code == 14

    run_virtually(story())


@pytest.mark.slow
@every_failover
def test_a_message_is_given_up_after_15_checks_that_a_producer_got(failover):
    async def story():
        async with brokers(failover, transaction_time_out=100, transaction_check_interval=200) as cluster:
            half = await send_half(cluster, "silent")
            await asyncio.sleep(4)  # no producer is connected
            await cluster.master.heartbeat("producer")
            await asyncio.sleep(1.05)
            await cluster.send(b"synced", topic="U")
            before = asked(cluster)
            await cluster.replace_master()
            await cluster.master.heartbeat("producer")
            await asyncio.sleep(4)
            assert before
            assert before + asked(cluster) == [("silent", str(number)) for number in range(1, 16)]
            [kept] = await cluster.master.messages("TRANS_CHECK_MAX_TIME_TOPIC")
            assert (kept.body, kept.properties["REAL_TOPIC"]) == (b"silent", "T")
            assert await end(cluster, half, COMMIT) == 604, "success would promise a delivery"
            assert await end(cluster, half, ROLLBACK) == 0
            assert await cluster.master.bodies() == []

    run_virtually(story())


def test_a_commit_is_refused_while_the_group_has_not_synced_that_the_message_was_given_up(monkeypatch):
    usual_sync = ForgetfulDisk.sync_async

    async def slow_sync(disk, files, folders):
        await asyncio.sleep(0.2)
        await usual_sync(disk, files, folders)

    async def story():
        async with brokers("election", transaction_time_out=100, transaction_check_max=0) as cluster:
            half = await send_half(cluster, "late")
            monkeypatch.setattr(ForgetfulDisk, "sync_async", slow_sync)
            await asyncio.sleep(0.15)
            assert await end(cluster, half, COMMIT) == 1, "success would promise a delivery"
            await asyncio.sleep(1)
            assert await end(cluster, half, COMMIT) == 604
            assert await cluster.master.bodies() == []

    run_virtually(story())


def test_the_commit_of_a_lost_half_message_does_not_commit_the_one_that_took_its_offsets():
    async def story():
        async with brokers("promotion", broker_role=ASYNC) as cluster:
            await cluster.kill("n1")
            lost = await send_half(cluster, "lost")
            await cluster.replace_master()
            other = await send_half(cluster, "next")
            assert replace(other, message_id="lost") == lost
            assert await end(cluster, lost, COMMIT) == await end(cluster, other, COMMIT, group="Q") == 604
            assert await end(cluster, replace(other, offset_queue=-1), COMMIT) == 604
            assert await cluster.master.bodies() == []

    run_virtually(story())


@pytest.mark.parametrize("failover", ["promotion", "election"])
def test_a_commit_that_no_replica_has_is_not_answered_with_success(failover):
    async def story():
        async with brokers(failover) as cluster:
            half = await send_half(cluster, "a")
            for name in set(cluster.nodes) - {cluster.master_name}:
                await cluster.kill(name)
            assert await end(cluster, half, COMMIT) in (1, 14)

    run_virtually(story())


def test_half_messages_that_cannot_be_held_are_refused(monkeypatch):
    monkeypatch.setattr(held_messages, "HELD_MESSAGES_MAX", 1)
    half = encode_properties(half_properties("P"))

    async def story():
        async with brokers() as cluster:
            for properties, code in [
                ("TRAN_MSG\x01true", 13),
                (half + "DELAY\x011", 13),
                (half + "TIMER_DELAY_MS\x015", 13),
                (half + "a\x01" + "x" * 32_660, 13),
                (half, 0),
                (half, 2),
            ]:
                assert (await cluster.master.send(b"x", properties=properties)).code == code, properties[:50]
            await cluster.master.ask(RequestCode.UPDATE_BROKER_CONFIG, body=b"rejectTransactionMessage=true\n")
            assert (await cluster.master.send(b"x", properties=half)).code == 16

    run_virtually(story())
