"""A user's program: a consumer group receives a number of messages of a topic."""

import asyncio
import os
import sys

from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.consumer_config import ConsumeResult, PushConfig, StartFrom
from nodes.client.push_consumer import PushConsumer


async def main(group, topic, count):
    client = Client(ClientConfig(name_servers=tuple(os.environ["NAMESRV_ADDR"].split(";"))))
    await client.start()
    bodies = set()
    all_there = asyncio.Event()

    async def take(messages):
        bodies.update(message.message_id for message in messages)
        if len(bodies) >= count:
            all_there.set()
        return ConsumeResult.SUCCESS

    consumer = PushConsumer(client, group, take, PushConfig(start_from=StartFrom.FIRST_OFFSET))
    consumer.subscribe(topic)
    await consumer.start()
    await all_there.wait()
    await consumer.close()
    await client.close()


asyncio.run(main(sys.argv[1], sys.argv[2], int(sys.argv[3])))
