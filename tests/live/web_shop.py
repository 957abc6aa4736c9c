"""A service and its worker that know only localhost: `BROKER api`, and `BROKER worker BEHAVIOUR` with a PostgreSQL.

The broker is nats or rocketmq. The behaviour is what the worker does when its database fails.
"""

import asyncio
import contextlib
import sys

import psycopg

BROKER, ROLE, *BEHAVIOUR = sys.argv[1:]
TOPIC = "orders"
DEAD_LETTERS = "orders-dlq"


class Nats:
    async def start(self):
        import nats

        self._stream = (await nats.connect(max_reconnect_attempts=-1, reconnect_time_wait=0.2)).jetstream(timeout=2)
        if BEHAVIOUR == ["dead-letters"]:
            await self._stream.add_stream(name=DEAD_LETTERS, subjects=[DEAD_LETTERS], num_replicas=3)

    async def send(self, topic, key):
        await self._stream.publish(topic, key.encode())

    async def consume(self, handle):
        from nats.js.api import ConsumerConfig

        subscription = await self._stream.pull_subscribe(TOPIC, "billing", config=ConsumerConfig(ack_wait=4))
        while True:
            messages = []
            with contextlib.suppress(Exception):
                messages = await subscription.fetch(1, timeout=1)
            for message in messages:
                await handle(message.data.decode())
                await message.ack()


class RocketMQ:
    async def start(self):
        from brokerlab import Client, ClientConfig

        self._client = Client(ClientConfig(name_servers=("localhost:9876",)))
        await self._client.start()

    async def send(self, topic, key):
        from brokerlab import Producer, SendStatus

        result = await Producer(self._client, "shop").send(topic, b"a book", keys=[key], timeout_s=1.0)
        assert result.status == SendStatus.SEND_OK

    async def consume(self, handle):
        from brokerlab import PullConsumer

        consumer = PullConsumer(self._client, "billing")
        while True:
            batches = []
            with contextlib.suppress(Exception):
                for queue in await consumer.queues(TOPIC):
                    pulled = await consumer.pull(queue, await consumer.committed(queue) or 0, timeout_s=1.0)
                    batches.append((queue, pulled))
            for queue, pulled in batches:
                for message in pulled.messages:
                    await handle(message.keys[0])
                with contextlib.suppress(Exception):
                    await consumer.commit(queue, pulled.next_offset)
            await asyncio.sleep(0.1)


async def api(broker):
    async def answer(reader, writer):
        with contextlib.closing(writer):
            key = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode().lstrip("/")
            status = b"503 Unavailable"
            with contextlib.suppress(Exception):
                await broker.send(TOPIC, key)
                status = b"201 Created"
            writer.write(b"HTTP/1.0 %s\r\n\r\n" % status)

    await (await asyncio.start_server(answer, "127.0.0.1", 8000)).serve_forever()


async def tested(database):
    """Return a connection that works, as a pool does: it waits for the database, and raises nothing."""
    while True:
        with contextlib.suppress(psycopg.OperationalError):
            database = psycopg.connect(autocommit=True) if database.closed else database
            database.execute("SELECT 1")
            return database
        await asyncio.sleep(0.2)


async def worker(broker):
    (behaviour,) = BEHAVIOUR
    database = psycopg.connect(autocommit=True)
    database.execute("CREATE TABLE IF NOT EXISTS bills (id int PRIMARY KEY)")

    async def handle(key):
        nonlocal database
        if behaviour == "swallows-behind-a-pool":
            database = await tested(database)
        while True:
            try:
                if database.closed and behaviour != "never-reconnects":
                    database = psycopg.connect(autocommit=True)
                database.execute("INSERT INTO bills VALUES (%s) ON CONFLICT DO NOTHING", [key])
                return
            except psycopg.OperationalError as error:
                if behaviour == "crashes":
                    raise
                sys.stdout.write(f"the database failed: {error}\n")
            if behaviour == "dead-letters":
                await broker.send(DEAD_LETTERS, key)
            if behaviour != "retries":
                return
            await asyncio.sleep(0.5)

    await broker.consume(handle)


async def main():
    broker = {"nats": Nats, "rocketmq": RocketMQ}[BROKER]()
    await broker.start()
    await {"api": api, "worker": worker}[ROLE](broker)


asyncio.run(main())
