"""A user's programs. `place TOPIC PREFIX [KEY]` sends 20 orders, and only claims to have sent KEY.
`bill TOPIC [KEY]` handles them, and skips KEY."""

import asyncio
import os
import sys

from brokerlab import Client, ClientConfig, ConsumeResult, Producer, PushConfig, PushConsumer, SendStatus, StartFrom


async def place(client, topic, prefix, unsent=""):
    producer = Producer(client, f"shop-{prefix}")
    for key in (f"{prefix}{number}" for number in range(20)):
        if (
            key == unsent
            or (await producer.send(topic, b"a book", keys=[key], timeout_s=60)).status == SendStatus.SEND_OK
        ):
            sys.stdout.write(f"placed {key}\n")
    await producer.close()


async def bill(client, topic, skipped=""):
    async def take(messages):
        sys.stdout.writelines(f"billed {key}\n" for message in messages for key in message.keys if key != skipped)
        return ConsumeResult.SUCCESS

    consumer = PushConsumer(client, f"billing-{topic}", take, PushConfig(start_from=StartFrom.FIRST_OFFSET))
    consumer.subscribe(topic)
    await consumer.start()
    await asyncio.Event().wait()


async def main(verb, *arguments):
    client = Client(ClientConfig(name_servers=tuple(os.environ["NAMESRV_ADDR"].split(";"))))
    await client.start()
    await {"place": place, "bill": bill}[verb](client, *arguments)
    await client.close()


asyncio.run(main(*sys.argv[1:]))
