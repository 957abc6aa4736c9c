"""The source of an ordinary program that publishes to RabbitMQ."""

PUBLISHER = """
import asyncio, os, sys, aio_pika

async def main():
    async with await aio_pika.connect("amqp://" + os.environ["BROKERS"].split(",")[0]) as connection:
        channel = await connection.channel()
        queue = await channel.declare_queue("orders", durable=True, arguments={"x-queue-type": sys.argv[1]})
        exchange = await channel.declare_exchange("shop", "topic")
        await queue.bind(exchange, "order.*")
        for number in range(20):
            await exchange.publish(aio_pika.Message(b"{}", message_id=f"order-{number}"), "order.placed")
        if "consume" in sys.argv:
            await (await queue.get()).ack()

asyncio.run(main())
"""
