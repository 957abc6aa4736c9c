"""Measures our broker with many open transactions, unacknowledged deliveries, filtered messages and finished timers.

Each job runs at two sizes, of which the second is ten times the first. CPU time is that of the broker; wall time
includes the client, and means something only on a quiet machine.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator
from functools import partial
from typing import Final, NamedTuple

import click

from benches.bench import Bench, Session
from benches.lone_broker import NAME, LoneBroker, lone_broker
from benches.support.figures import Figure
from lab.errors import SetupError
from nodes.broker.limits import HELD_MESSAGES_MAX, UNACKNOWLEDGED_IN_QUEUE_MAX, UNACKNOWLEDGED_MAX
from nodes.limits import IDLE_TIMEOUT_S
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command, request
from nodes.remoting.message import SYS_TRANSACTION_PREPARED, encode_properties
from nodes.remoting.pop import PopRequest, Receipt, decode_popped
from nodes.remoting.timers import RecallHandle
from nodes.remoting.transactions import HalfMessage, Resolution, half_properties

FACTOR: Final = 10
RATIO_MAX: Final = 12
PROCESSOR_TICK_S: Final = 0.01
MEMORY_MAX: Final = 1_000_000_000
TOPIC = "bench"
GROUP = "bench"
DAY_S: Final = 86_400
NO_MATCH: Final = "price < 0"
SETTINGS: Final = {"enablePropertyFilter": "true", "recallMessageEnable": "true", "transactionTimeOut": DAY_S * 1000}

Job = Callable[[LoneBroker, int], AsyncIterator[str | None]]
"""Does a job of a given size. After each phase it yields its name, or None if the phase only prepares the next."""


class Times(NamedTuple):
    """Seconds that a phase has taken."""

    processor: float
    wall: float


def _send(number: int, properties: dict[str, str], queue_id: int = 0, sys_flag: int = 0) -> Command:
    text = encode_properties({"UNIQ_KEY": f"{number:032}", **properties})
    fields = {"a": GROUP, "b": TOPIC, "c": "TBW102", "d": "1", "e": str(queue_id), "f": str(sys_flag), "g": "1"}
    return request(RequestCode.SEND_MESSAGE_V2, fields | {"h": "0", "i": text, "j": "0"}, bytes(100))


def _half(number: int) -> Command:
    return _send(number, half_properties(GROUP), sys_flag=SYS_TRANSACTION_PREPARED)


def _long_timer(number: int) -> Command:
    return _send(number, {"TIMER_DELAY_SEC": str(DAY_S)})


def _pop(expression_type: str = "TAG", expression: str = "*") -> Command:
    pop = PopRequest(GROUP, TOPIC, invisible_ms=3_600_000, expression_type=expression_type, expression=expression)
    return request(RequestCode.POP_MESSAGE, pop.fields(0))


async def _restart(broker: LoneBroker) -> None:
    """Kill the broker, start it, and wait for the answers to requests that need the state of each journal."""
    broker.kill()
    await broker.start()
    commands = [
        request(RequestCode.END_TRANSACTION, {"commitOrRollback": "0"}),
        request(RequestCode.RECALL_MESSAGE, RecallHandle(TOPIC, NAME, 0, "none").recall_fields(GROUP)),
        request(RequestCode.ACK_MESSAGE),
    ]
    answers = asyncio.gather(*map(broker.call, commands))
    while not (await asyncio.wait([answers], timeout=IDLE_TIMEOUT_S / 4))[0]:
        await broker.queue_end(TOPIC)  # a connection without traffic would be closed
    await answers


async def _take(broker: LoneBroker, count: int) -> list[Receipt]:
    receipts: list[Receipt] = []
    while len(receipts) < count:
        answer = await broker.call_ok(_pop())
        receipts += [receipt for _, receipt in decode_popped(answer.ext, answer.body, NAME)]
    return receipts


async def _fill_queues(broker: LoneBroker, count: int) -> None:
    """Send messages to so many queues that a group may hold all of them unacknowledged."""
    queues = -(-count // UNACKNOWLEDGED_IN_QUEUE_MAX)
    await broker.create_topic(TOPIC, queues)
    await broker.call_all(_send(number, {}, number % queues) for number in range(count))


async def _halves(broker: LoneBroker, count: int) -> AsyncIterator[str | None]:
    halves: list[HalfMessage] = []

    def keep(answer: Command) -> None:
        halves.append(HalfMessage.from_send_answer(TOPIC, answer.ext["transactionId"], answer.ext))

    await broker.call_all(map(_half, range(count)), keep)
    yield "send"
    await _restart(broker)
    yield "restart"
    commits = (half.end_fields(GROUP, Resolution.COMMIT) for half in halves)
    await broker.call_all(request(RequestCode.END_TRANSACTION, fields) for fields in commits)
    yield "commit"


async def _unacknowledged(broker: LoneBroker, count: int) -> AsyncIterator[str | None]:
    await _fill_queues(broker, count)
    yield None
    receipts = await _take(broker, count)
    yield "take"
    await _restart(broker)
    yield "restart"
    await broker.call_all(request(RequestCode.ACK_MESSAGE, receipt.ack_fields(GROUP, TOPIC)) for receipt in receipts)
    yield "acknowledge"


async def _filtered(broker: LoneBroker, count: int) -> AsyncIterator[str | None]:
    await broker.call_all(_send(number, {"price": str(number)}) for number in range(count))
    yield None
    queue = {"consumerGroup": GROUP, "topic": TOPIC, "queueId": "0"}
    offset = 0
    pull = queue | {"maxMsgNums": "32", "sysFlag": "4", "expressionType": "SQL92", "subscription": NO_MATCH}
    while offset < count:
        answer = await broker.call(request(RequestCode.PULL_MESSAGE, pull | {"queueOffset": str(offset)}))
        offset = int(answer.ext["nextBeginOffset"])
    yield "pull"
    offset = 0
    while offset < count:
        await broker.call(_pop("SQL92", NO_MATCH))
        offset = int((await broker.call_ok(request(RequestCode.QUERY_CONSUMER_OFFSET, queue))).ext["offset"])
    yield "POP"


async def _finished_timers(broker: LoneBroker, count: int) -> AsyncIterator[str | None]:
    await broker.call_ok(_long_timer(count))
    await broker.call_all(_send(number, {"TIMER_DELAY_MS": "50"}) for number in range(count))
    while await broker.queue_end(TOPIC) < count:  # noqa: ASYNC110 - another process delivers them
        await asyncio.sleep(0.01)
    yield "send and deliver"
    await _restart(broker)
    yield "restart"


async def _times(session: Session, job: Job, count: int) -> dict[str, Times]:
    """Run a job on a new broker, and return the times of its phases."""
    times = {}
    async with lone_broker(session.folder / "broker", SETTINGS) as broker:
        await broker.create_topic(TOPIC)
        began = Times(broker.processor_s(), time.monotonic())
        async for phase in job(broker, count):
            now = Times(broker.processor_s(), time.monotonic())
            if phase is not None:
                times[phase] = Times(now.processor - began.processor, now.wall - began.wall)
            began = now
    return times


def _growth(name: str, job: Job, session: Session) -> Iterator[Figure]:
    """Yield how many times as long each phase of the larger job takes, by the shortest time of all runs."""
    small = session.options["size"]
    runs: dict[int, list[dict[str, Times]]] = {small: [], small * FACTOR: []}
    for _ in range(session.options["runs"]):
        for count, results in runs.items():
            session.say(f"{count:,} {name}")
            results.append(asyncio.run(_times(session, job, count)))
    for phase in runs[small][0]:
        for index, clock in enumerate(("CPU", "wall")):
            before_s, after_s = (min(times[phase][index] for times in results) for results in runs.values())
            both = f"{before_s:.2f} s for {small:,}, {after_s:.2f} s for {small * FACTOR:,}"
            ratio = after_s / max(before_s, PROCESSOR_TICK_S)
            yield Figure(f"{name}, {phase}: {clock} time", ratio, "times", RATIO_MAX, compared_to=both)


async def _refusals(broker: LoneBroker) -> list[str]:
    """Return the remarks of the requests that go beyond each limit. Raises SetupError if one is not refused."""
    answers = [await broker.call(command) for command in (_long_timer(0), _half(0), _pop())]
    remarks = [answer.remark or "" for answer in answers]
    if not all(answer.code != 0 and "limit" in remark for answer, remark in zip(answers, remarks, strict=True)):
        raise SetupError(f"not every limit gives its refusal: {remarks}")
    return remarks


async def _reach_limits(session: Session) -> list[Figure]:
    async with lone_broker(session.folder / "broker", SETTINGS, MEMORY_MAX) as broker:
        session.say(f"{UNACKNOWLEDGED_MAX:,} unacknowledged messages")
        await _fill_queues(broker, UNACKNOWLEDGED_MAX + UNACKNOWLEDGED_IN_QUEUE_MAX)
        await _take(broker, UNACKNOWLEDGED_MAX)
        for name, make in (("timers", _long_timer), ("half messages", _half)):
            session.say(f"{HELD_MESSAGES_MAX:,} {name}")
            await broker.call_all(map(make, range(HELD_MESSAGES_MAX)))
        session.notes += await _refusals(broker)
        began = Times(broker.processor_s(), time.monotonic())
        await _restart(broker)
        restart = Times(broker.processor_s() - began.processor, time.monotonic() - began.wall)
        await _refusals(broker)
    return [
        Figure("all limits at once: peak of resident memory", broker.peak_mb, "MB", MEMORY_MAX / 1e6),
        Figure("all limits at once: restart, CPU time", restart.processor, "s"),
        Figure("all limits at once: restart, wall time", restart.wall, "s"),
    ]


BENCH: Final = Bench(
    "backlog",
    "Measure a broker with many held, unacknowledged and filtered messages, and at its limits.",
    {
        "halves": partial(_growth, "half messages", _halves),
        "unacknowledged": partial(_growth, "unacknowledged deliveries", _unacknowledged),
        "filtered": partial(_growth, "filtered messages", _filtered),
        "timers": partial(_growth, "short timers behind a long one", _finished_timers),
        "limits": lambda session: asyncio.run(_reach_limits(session)),
    },
    "bench-backlog.json",
    [
        click.Option(
            ["--size"], type=click.IntRange(1, 50_000), default=20_000, show_default=True, help="The smaller size."
        ),
        click.Option(["--runs"], type=click.IntRange(1), default=3, show_default=True, help="Runs of each size."),
    ],
)
