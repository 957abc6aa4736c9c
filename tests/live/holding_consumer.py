"""A user's consumer of the topic "orders": it receives three messages, acknowledges the first, and holds the others.

The argument names its kind. It prints the body that it has acknowledged, and then waits to be killed.
"""

import asyncio
import os
import sys

TOPIC = "orders"
GROUP = "billing"


async def hold(acknowledged):
    os.write(sys.stdout.fileno(), acknowledged + b"\n")
    await asyncio.Event().wait()


async def nats_consumer():
    import nats
    from nats.js.api import ConsumerConfig

    connection = await nats.connect(os.environ["NATS_URL"].split(","))
    subscription = await connection.jetstream().pull_subscribe(TOPIC, GROUP, config=ConsumerConfig(ack_wait=300))
    messages = [(await subscription.fetch(1, 20))[0] for _ in range(3)]
    await messages[0].ack_sync(20)
    await hold(messages[0].data)


async def stream_consumer():
    import redis

    server = redis.Redis.from_url(os.environ["REDIS_URL"], protocol=2)
    server.xgroup_create(TOPIC, GROUP, id="0")
    name, fields = server.xreadgroup(GROUP, "worker", {TOPIC: ">"}, count=3)[0][1][0]
    server.xack(TOPIC, GROUP, name)
    await hold(fields[b"body"])


async def list_consumer():
    import redis

    server = redis.Redis.from_url(os.environ["REDIS_URL"], protocol=2)
    jobs = [server.lmove(TOPIC, f"{TOPIC}:processing", "RIGHT", "LEFT") for _ in range(3)]
    server.lrem(f"{TOPIC}:processing", 1, jobs[0])
    await hold(jobs[0])


async def rabbitmq_consumer():
    import aio_pika

    channel = await (await aio_pika.connect(os.environ["AMQP_URL"])).channel()
    queue = await channel.get_queue(TOPIC)
    messages = [await queue.get() for _ in range(3)]
    await messages[0].ack()
    await hold(messages[0].body)


async def kafka_consumer():
    from confluent_kafka import Consumer

    settings = {"group.id": GROUP, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": os.environ["BROKERS"], **settings})
    consumer.subscribe([TOPIC])
    messages = consumer.consume(3, 120)
    consumer.commit(message=messages[0], asynchronous=False)
    await hold(messages[0].value())


async def rocketmq_client():
    from nodes.client.client import Client
    from nodes.client.config import ClientConfig

    client = Client(ClientConfig(name_servers=tuple(os.environ["NAMESRV_ADDR"].split(";"))))
    await client.start()
    return client


async def pull_consumer():
    from nodes.client.pull_consumer import PullConsumer

    consumer = PullConsumer(await rocketmq_client(), GROUP)
    (queue,) = await consumer.queues(TOPIC)
    messages = (await consumer.pull(queue, 0, 3)).messages
    await consumer.commit(queue, 1)
    await hold(messages[0].body)


async def pop_consumer():
    from nodes.client.node_admin import NodeAdmin
    from nodes.remoting.codes import RequestCode
    from nodes.remoting.command import request
    from nodes.remoting.pop import PopRequest, decode_popped

    client = await rocketmq_client()
    admin = NodeAdmin(client.call_ok)
    master = (await admin.cluster_info_at(client.names.current)).brokers["broker-a"][0]
    await admin.create_group(master, GROUP)
    pop = PopRequest(GROUP, TOPIC, messages_max=3, invisible_ms=300_000, poll_ms=2000, from_first=True)
    answer = await client.call_ok(master, request(RequestCode.POP_MESSAGE, pop.fields(client.clock.now_ms())), 20)
    message, receipt = next(iter(decode_popped(answer.ext, answer.body, "broker-a")))
    await client.call_ok(master, request(RequestCode.ACK_MESSAGE, receipt.ack_fields(GROUP, TOPIC)))
    await hold(message.body)


if __name__ == "__main__":
    asyncio.run(globals()[f"{sys.argv[1]}_consumer"]())
