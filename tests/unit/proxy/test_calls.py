"""The proxy's calls in front of our own name server and broker on loopback, without the gRPC library between."""

import asyncio
import contextlib
import json
import time

import pytest

from nodes.log import EventLog
from nodes.proxy import check_backs
from nodes.proxy.schema import MessageType, pb
from nodes.proxy.status import Code, Refusal
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from nodes.remoting.message import encode_record
from nodes.remoting.transactions import HalfMessage
from tests.unit.nodes.fake_cluster import until_async
from tests.unit.proxy.proxy_client import GROUP, TOPIC, bodies, with_two_proxies

ENDPOINTS = {"scheme": 1, "addresses": [{"host": "127.0.0.1", "port": 1}, {"host": "127.0.0.1", "port": 2}]}
COMMIT = 1
ROLLBACK = 2
SQL = 2


@with_two_proxies("FIFO")
async def test_a_route_has_the_clients_endpoints_and_the_topics_type(first, second):
    queues = (await first.call("QueryRoute", topic=TOPIC, endpoints=ENDPOINTS)).message_queues
    assert [queue.id for queue in queues] == list(range(8))
    assert (queues[0].broker.endpoints, queues[0].accept_message_types) == (
        pb.Endpoints(**ENDPOINTS),
        [MessageType.FIFO],
    )
    refused = (await first.send("plain")).status
    assert (refused.code, "+message.type=NORMAL" in refused.message) == (Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, True)
    for name, code in (("unknown", Code.TOPIC_NOT_FOUND), ("no name", Code.ILLEGAL_TOPIC)):
        with pytest.raises(Refusal) as error:
            await first.call("QueryRoute", topic={"name": name}, endpoints=ENDPOINTS)
        assert error.value.code is code
    for method, more in (("QueryRoute", {}), ("QueryAssignment", {"group": GROUP})):
        with pytest.raises(Refusal, match="bytes at most"):  # the answer would repeat them for every queue
            await first.call(method, topic=TOPIC, endpoints={"addresses": [{"host": "x" * 20_000}]}, **more)


@with_two_proxies()
async def test_two_proxies_deliver_each_message_once_and_take_each_others_handles(first, second):
    sent = [f"order-{number}" for number in range(40)]
    for body in sent:
        assert (await first.send(body)).status.code == Code.OK
    received = []
    while len(received) < len(sent):
        here, there = await asyncio.gather(first.receive(0, batch_size=3), second.receive(0, batch_size=3))
        assert {await other.acknowledge(m) for other, ms in ((second, here), (first, there)) for m in ms} <= {Code.OK}
        received += bodies(here + there)
    assert (sorted(received), await first.receive(0)) == (sorted(sent), [])


@with_two_proxies(group={"retryMaxTimes": 1})
async def test_a_message_comes_again_and_then_becomes_a_dead_letter(first, second):
    operators = json.dumps({"groupName": "operators", "retryMaxTimes": 1}).encode()  # fewer than a dead letter has had
    client = first.proxy.brokers.client
    await first.send("order")
    update = request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, operators)
    await client.call_ok(client.routes.master("broker-a"), update)
    for attempt in (1, 2):
        (message,) = await first.receive()
        assert message.system_properties.delivery_attempt == attempt
        await second.show_again(message)
    dead_letters = []

    async def arrived():
        assert await first.receive(0) == []
        with contextlib.suppress(Refusal):
            dead_letters.extend(await first.receive(0, {"name": "%DLQ%billing"}, group={"name": "operators"}))
            return True
        return False

    await until_async(arrived)
    assert bodies(dead_letters) == ["order"]


@with_two_proxies()
async def test_a_handle_that_is_wrong_or_expired_is_refused(first, second):
    await first.send("order")
    (message,) = await first.receive(invisible_duration={"nanos": 1_000_000})
    assert bodies(await first.receive()) == ["order"]
    assert await first.acknowledge(message) == Code.INVALID_RECEIPT_HANDLE
    message.system_properties.receipt_handle = "a b c"
    assert await first.acknowledge(message) == Code.INVALID_RECEIPT_HANDLE


@with_two_proxies(renewed_invisible_ms=600_000)
async def test_the_messages_of_a_push_consumer_come_back_when_it_leaves(first, second):
    await first.send("order")
    async with first.telemetry(client_type=2, subscription={"group": GROUP}) as written:
        assert (await written.get()).settings.backoff_policy.max_attempts == 17
        assert bodies(await first.receive(auto_renew=True)) == ["order"]
        assert await second.receive(0) == []
    assert bodies(await second.receive()) == ["order"]


@with_two_proxies(renewed_invisible_ms=600_000)
async def test_a_push_consumers_time_is_renewed_while_it_is_connected_and_its_handle_stays_valid(first, second):
    deliveries = first.proxy.deliveries
    deliveries._renew_after_s = 0
    await first.send("order")
    async with first.telemetry(client_type=2, subscription={"group": GROUP}) as written:
        await written.get()
        (message,) = await first.receive(auto_renew=True)
        deliveries._renew_after_s = 600
        ((known, renewed),) = deliveries._renewed.items()

        async def was_renewed():
            return renewed.newest != known

        await until_async(was_renewed)
        await first.show_again(message)  # the broker refuses this for any receipt but the newest
        assert (bodies(await second.receive()), deliveries._renewed) == (["order"], {})

    await first.send("late")  # the last long poll of a consumer may end after its stream
    assert bodies(await first.receive(auto_renew=True)) == ["late"]
    ((known, renewed),) = deliveries._renewed.items()
    due_s = renewed.due_s
    await deliveries._renew(known, renewed)
    assert (renewed.newest, renewed.due_s) == (known, due_s)


@with_two_proxies("FIFO", group={"consumeMessageOrderly": True})
async def test_an_ordered_group_gets_nothing_before_the_predecessor_has_ended(first, second):
    for client, body in ((first, "one"), (second, "two"), (first, "three")):
        await client.send(body, message_group="alice")
    assignments = (await first.call("QueryAssignment", topic=TOPIC, group=GROUP, endpoints=ENDPOINTS)).assignments
    assert len(assignments) == 8
    (one,) = await first.receive(batch_size=1)
    assert await second.receive(0) == []
    handle = one.system_properties.receipt_handle
    await first.call("ForwardMessageToDeadLetterQueue", group=GROUP, topic=TOPIC, receipt_handle=handle)
    assert bodies([one, *await second.receive()]) == ["one", "two", "three"]


@with_two_proxies()
async def test_filters_by_tag_and_by_sql(first, second):
    for body, tag, amount in (("small", "Aa", "5"), ("large", "BB", "500")):  # the two tags have the same hash
        await first.send(body, [("amount", amount)], tag=tag)
    assert bodies(await first.receive(filter_expression={"expression": "Aa || paid"})) == ["small"]
    by_amount = {"type": SQL, "expression": "amount > 100"}
    assert bodies(await first.receive(group={"name": "audit"}, filter_expression=by_amount)) == ["large"]
    with pytest.raises(Refusal) as error:
        await first.receive(filter_expression={"type": SQL, "expression": "amount >"})
    assert error.value.code is Code.ILLEGAL_FILTER_EXPRESSION


@with_two_proxies("TRANSACTION")
async def test_a_transaction_is_ended_at_any_proxy(first, second):
    kept, dropped = [await first.send(body, message_type=MessageType.TRANSACTION) for body in ("kept", "dropped")]
    assert await first.receive(0) == []
    await second.end(dropped, ROLLBACK)
    await second.end(kept, COMMIT)
    assert bodies(await first.receive()) == ["kept"]


@with_two_proxies("TRANSACTION", broker="transactionTimeOut=1\ntransactionCheckInterval=200")
async def test_the_broker_asks_a_producer_at_another_proxy(first, second):
    await first.send("open", message_type=MessageType.TRANSACTION)
    async with second.telemetry(client_type=1, publishing={"topics": [TOPIC]}) as written:
        assert (await written.get()).settings.publishing.max_body_size == 4 << 20
        question = (await written.get()).recover_orphaned_transaction_command
    assert (question.message.topic.name, question.message.body) == ("orders", b"open")
    await second.end(pb.SendResultEntry(message_id="OPEN", transaction_id=question.transaction_id), COMMIT)
    assert bodies(await first.receive()) == ["open"]


def test_check_backs_for_a_producer_that_does_not_read_have_a_limit_in_bytes(monkeypatch):
    monkeypatch.setattr(check_backs, "_UNSENT_BYTES_MAX", 2500)
    questions = check_backs.CheckBacks(None, EventLog("proxy"))
    session = questions.sessions["client"] = check_backs.Session("client", topics={"orders"})
    host = (bytes(4), 1)
    numbers = ("queue_id", "queue_offset", "offset_log", "flag", "sys_flag", "born_timestamp", "store_timestamp")
    fields = dict.fromkeys((*numbers, "reconsume_times"), 0) | {"born_host": host, "store_host": host}
    record = encode_record(topic=b"orders", body=bytes(1000), properties=b"", **fields)
    for offset in range(10):
        ext = HalfMessage("orders", offset, 0, "ID").check_fields("broker-a", "ID")
        questions._on_request("broker-a", None, request(RequestCode.CHECK_TRANSACTION_STATE, ext, record))
    assert session.commands.qsize() == 3


@with_two_proxies("DELAY", broker="recallMessageEnable=true")
async def test_a_delayed_message_comes_at_its_time_unless_it_is_recalled(first, second):
    def due(seconds):
        return dict(zip(("seconds", "nanos"), divmod(time.time_ns() + int(seconds * 1e9), 10**9), strict=True))

    later = await first.send("later", delivery_timestamp=due(3600))
    assert (await second.call("RecallMessage", topic=TOPIC, recall_handle=later.recall_handle)).message_id == "LATER"
    await first.send("soon", delivery_timestamp=due(0.2))
    (message,) = await second.receive()
    assert message.body == b"soon"
    assert time.time_ns() >= message.system_properties.delivery_timestamp.ToNanoseconds()
