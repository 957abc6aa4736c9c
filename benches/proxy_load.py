"""The client of the benchmark of proxies: `python -m benches.proxy_load ENDPOINT TOPIC SECONDS`.

It sends for the given time and then receives and acknowledges for as long, with many calls under way at once, and
prints `sent COUNT SECONDS` and `consumed COUNT SECONDS`. It calls the official Python client's generated stubs
directly: the client around them needs more CPU time for a call than either proxy does, and would be what is
measured.
"""

import asyncio
import importlib
import itertools
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final

import click
import grpc

CALLS_AT_ONCE: Final = 32
RECEIVERS: Final = 4
BODY: Final = bytes(256)
OK = 20000
NO_MESSAGE = 40401
SIMPLE_CONSUMER = 3
TIMEOUT_S: Final = 20


async def measure(label: str, workers: int, seconds: float, step: Callable[[], Awaitable[int]]) -> None:
    """Repeat a step in so many tasks until the time is over or a step does nothing, and print the sum of its
    results."""
    began = ended = time.monotonic()

    async def work() -> int:
        nonlocal ended
        total = 0
        while time.monotonic() < began + seconds and (count := await step()):
            total = total + count
            ended = time.monotonic()
        return total

    total = sum(await asyncio.gather(*(work() for _ in range(workers))))
    click.echo(f"{label} {total} {ended - began}")


async def main(endpoint: str, topic_name: str, seconds: float) -> None:
    """Measure sending, and then consuming."""
    calls: Any = importlib.import_module("rocketmq.grpc_protocol.service_pb2")
    stubs: Any = importlib.import_module("rocketmq.grpc_protocol.service_pb2_grpc")
    stub = stubs.MessagingServiceStub(grpc.aio.insecure_channel(endpoint, [("grpc.enable_http_proxy", 0)]))
    metadata = [("x-mq-client-id", f"bench-{time.monotonic_ns()}"), ("x-mq-language", "PYTHON")]
    options = {"metadata": metadata, "timeout": TIMEOUT_S}
    topic = {"name": topic_name}
    group = {"name": f"{topic_name}-readers"}
    numbers = itertools.count()

    async def send() -> int:
        message = {"topic": topic, "body": BODY, "system_properties": {"message_id": f"{next(numbers):034X}"}}
        return succeeded((await stub.SendMessage(calls.SendMessageRequest(messages=[message]), **options)).status)

    async def acknowledge(message: Any) -> int:
        system = message.system_properties
        entry = {"message_id": system.message_id, "receipt_handle": system.receipt_handle}
        call = calls.AckMessageRequest(group=group, topic=topic, entries=[entry])
        return succeeded((await stub.AckMessage(call, **options)).status)

    async def consume() -> int:
        call = calls.ReceiveMessageRequest(
            group=group,
            message_queue={"topic": topic, "id": -1, "broker": {"name": "broker-a"}},
            filter_expression={"type": 1, "expression": "*"},
            batch_size=CALLS_AT_ONCE // RECEIVERS,
            invisible_duration={"seconds": 60},
            long_polling_timeout={"seconds": 5},
        )
        responses = [response async for response in stub.ReceiveMessage(call, **options)]
        for response in responses:
            if response.HasField("status") and response.status.code != NO_MESSAGE:
                succeeded(response.status)
        messages = [response.message for response in responses if response.HasField("message")]
        return sum(await asyncio.gather(*map(acknowledge, messages)))

    subscription = {"group": group, "subscriptions": [{"topic": topic, "expression": {"type": 1, "expression": "*"}}]}
    telemetry = stub.Telemetry(metadata=metadata)
    await telemetry.write(
        calls.TelemetryCommand(settings={"client_type": SIMPLE_CONSUMER, "subscription": subscription})
    )
    succeeded((await telemetry.read()).status)
    await measure("sent", CALLS_AT_ONCE, seconds, send)
    await measure("consumed", RECEIVERS, seconds, consume)


def succeeded(status: Any) -> int:
    """Return 1 for the status OK. Any other ends the program: a proxy that refuses quickly must not look fast."""
    if status.code != OK:
        raise SystemExit(f"the proxy answered {status.code} {status.message}")
    return 1


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], float(sys.argv[3])))
