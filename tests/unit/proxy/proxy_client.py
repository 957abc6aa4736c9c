"""A gRPC client of two proxies in front of a name server and a broker on loopback."""

import asyncio
import contextlib
import functools
import json

from nodes.client.admin import AdminClient
from nodes.config import BrokerRole
from nodes.log import EventLog
from nodes.proxy.config import ProxyConfig
from nodes.proxy.proxy import Proxy
from nodes.proxy.schema import pb
from nodes.proxy.status import Code, Refusal
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from tests.unit.nodes.client_own_nodes import Cluster
from tests.unit.nodes.fake_cluster import until_async

TOPIC = {"name": "orders"}
GROUP = {"name": "billing"}


class Client:
    """Makes calls at one proxy."""

    def __init__(self, proxy):
        self.proxy = proxy

    async def call(self, method, **fields):
        call = getattr(pb, f"{method}Request")(**fields)
        return await self.proxy.calls[method](call, "client", self.proxy.brokers.now_s() + 30)

    async def send(self, body, properties=(), **system):
        entries = [{"key": key, "value": value} for key, value in properties]
        message = {"topic": TOPIC, "body": body.encode(), "user_properties": entries}
        message["system_properties"] = {"message_id": body.upper(), **system}
        return (await self.call("SendMessage", messages=[message])).entries[0]

    async def receive(self, wait_s=20, topic=TOPIC, **fields):
        fields = {"batch_size": 32, "invisible_duration": {"seconds": 600}, "group": GROUP} | fields
        queue = {"topic": topic, "broker": {"name": "broker-a"}, "id": -1}
        call = pb.ReceiveMessageRequest(message_queue=queue, long_polling_timeout={"seconds": wait_s}, **fields)
        try:
            responses = await self.proxy.receiving.receive(call, "client", self.proxy.brokers.now_s() + 60)
        except Refusal as refusal:
            if refusal.code is not Code.MESSAGE_NOT_FOUND:
                raise
            return []
        return [response.message for response in responses if response.HasField("message")]

    async def acknowledge(self, message):
        entries = [{"receipt_handle": message.system_properties.receipt_handle}]
        return (await self.call("AckMessage", group=GROUP, topic=TOPIC, entries=entries)).status.code

    async def show_again(self, message):
        handle = message.system_properties.receipt_handle
        response = await self.call("ChangeInvisibleDuration", group=GROUP, topic=TOPIC, receipt_handle=handle)
        assert response.status.code == Code.OK

    async def end(self, half, resolution):
        ids = {"message_id": half.message_id, "transaction_id": half.transaction_id}
        await self.call("EndTransaction", topic=TOPIC, resolution=resolution, **ids)

    @contextlib.asynccontextmanager
    async def telemetry(self, **settings):
        """Open a stream with these settings, and yield the queue of the commands that the proxy writes."""
        written = asyncio.Queue()

        async def commands():
            yield pb.TelemetryCommand(settings=settings)
            await asyncio.Event().wait()

        stream = asyncio.create_task(self.proxy.telemetry.stream(commands(), "client", written.put))
        try:
            yield written
        finally:
            stream.cancel()
            await asyncio.wait([stream])


def with_two_proxies(message_type="NORMAL", group=None, broker="", **settings):
    """Run a test with a client of each of two proxies. `group` has settings of the consumer group."""

    def decorate(test):
        async def run_test(folder):
            cluster = Cluster(folder)
            async with contextlib.AsyncExitStack() as stack:
                stack.push_async_callback(cluster.stop)
                await cluster.start()
                await cluster.broker("a0", 0, BrokerRole.ASYNC_MASTER)
                client = await cluster.client()
                address = cluster.broker_address("a0")
                admin = AdminClient(client)
                await admin.create_topic(address, "orders", attributes=f"+message.type={message_type}")
                body = json.dumps({"groupName": "billing", **(group or {})}).encode()
                await client.call_ok(address, request(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body))
                if broker:
                    await client.call_ok(address, request(RequestCode.UPDATE_BROKER_CONFIG, {}, broker.encode()))

                async def routed():
                    return "orders" in await admin.topics()

                await until_async(routed)
                config = ProxyConfig(name_servers=(cluster.address,), invisible_min_ms=1, **settings)
                proxies = [await stack.enter_async_context(Proxy(config, EventLog("proxy"))) for _ in range(2)]
                await asyncio.wait_for(test(*map(Client, proxies)), 120)

        def run(tmp_path):
            asyncio.run(run_test(tmp_path))

        functools.update_wrapper(run, test, updated=())
        del run.__wrapped__
        return run

    return decorate


def bodies(messages):
    return [message.body.decode() for message in messages]
