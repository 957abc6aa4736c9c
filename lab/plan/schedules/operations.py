"""Generates each client thread's timetable of sends and reads, like a Jepsen generator. Pure, seeded and open loop.

The times are nanoseconds since the load began, and never depend on answers. Values are ``run/thread/counter``: they are
unique in the history, and show if a store contains data of another run.
"""

import zlib
from collections.abc import Iterator
from itertools import count
from random import Random
from typing import Final

import msgspec

from lab.plan.duration import NS_PER_S
from lab.plan.load_routes import routes_of
from lab.plan.plan import Load, Plan
from lab.plan.schedules.randomness import random_stream
from lab.plan.schedules.threads import Thread
from lab.plan.topology import Queue
from lab.plan.workload_catalogue import NO_OPTIONS, SendOptions

JITTER: Final = 0.2  # part of the interval, so that threads do not send in step
BURST_SPEEDUP: Final = 10
OPEN_END_NS: Final = 1800 * NS_PER_S
"""So long the schedule goes on after the time limit if faults wait for each other.
`lab.stages.loading.overtime` stops it."""


class Op(msgspec.Struct, frozen=True):
    """One scheduled operation. ``position`` (0 to 1) says where in the known log a read starts. A send has
    ``messages`` messages, numbered from ``counter`` on."""

    at_ns: int
    f: str
    queue: Queue
    counter: int
    position: float = 0.0
    options: SendOptions = NO_OPTIONS
    messages: int = 1


def send_schedule(plan: Plan, seed: int, thread: Thread, overtime_ns: int = 0) -> Iterator[Op]:
    """Yield the sends of one thread: its part of the plan's rate, over all queues in turns. Messages with the same
    ordering key go to the same queue."""
    rng = random_stream(seed, "send", thread.number)
    send_options = plan.load.declared.send_options
    has_one_topic = len(routes_of(plan.load).topics) == 1
    queues = _random_turns(thread, rng) if has_one_topic else _weighted_turns(plan, thread)
    for counter, at_ns in enumerate(_times(plan, thread, rng, overtime_ns)):
        batch = _batch_of(plan.load, thread.number, counter)
        if counter != batch.start:
            continue
        options = send_options(thread.number, counter)
        queue = next(queues)
        if options.ordering_key:  # unlike a hash, the sum spreads a few numbered keys evenly
            queue = thread.queues[sum(options.ordering_key.encode()) % len(thread.queues)]
        yield Op(at_ns, "send", queue, counter, options=options, messages=len(batch))


def _batch_of(load: Load, thread: int, counter: int) -> range:
    """Return the numbers of the messages that are sent together with this one, when the first of them is due.

    A thread alternates between one batch and as many single messages. The threads take turns with their batches.
    """
    cycle = 2 * load.send_batch
    place = (counter + thread * cycle // load.clients) % cycle
    if place >= load.send_batch:
        return range(counter, counter + 1)
    first = counter - place
    return range(max(0, first), first + load.send_batch)


def _time_with_bursts(load: Load, thread: int, even_ns: int) -> int:
    """Return when an operation is due that an even rate would have at ``even_ns``.

    Half of the threads keep the even rate, so that every fault meets sends. Each of two hosts has both kinds.
    """
    if load.burst_every is None or thread % 4 in (1, 2):
        return even_ns
    into_period_ns = even_ns % load.burst_every.ns
    return even_ns - into_period_ns + into_period_ns // BURST_SPEEDUP


def _random_turns(thread: Thread, rng: Random) -> Iterator[Queue]:
    while True:
        yield from reversed(rng.sample(thread.queues, len(thread.queues)))


def _weighted_turns(plan: Plan, thread: Thread) -> Iterator[Queue]:
    """Yield the queues of a thread's sends. All threads together follow one cycle, in which each queue occurs as often
    as its topic's weight, at even distances. So a nearly idle topic gets its messages regularly, from the start on."""
    places: list[tuple[float, Queue]] = []
    for topic in routes_of(plan.load).topics:
        turns = [queue for queue in thread.queues if queue.topic == topic.name] * topic.weight
        places += ((number / len(turns), queue) for number, queue in enumerate(turns))
    cycle = [queue for _, queue in sorted(places, key=lambda place: place[0])]
    clients = plan.load.clients
    for counter in count():
        shift = zlib.crc32(str(counter).encode())  # the same for all threads, so that none keeps to one topic
        yield cycle[(counter * clients + (thread.number + shift) % clients) % len(cycle)]


def log_schedule(plan: Plan, seed: int, thread: Thread, overtime_ns: int = 0) -> Iterator[Op]:
    """Yield appends, reads from an offset, and requests for the end offset."""
    rng = random_stream(seed, "log", thread.number)
    next_operation = plan.load.declared.next_operation
    assert next_operation is not None, "only such a workload has threads of this kind"
    for counter, at_ns in enumerate(_times(plan, thread, rng, overtime_ns)):
        yield Op(at_ns, next_operation(rng), rng.choice(thread.queues), counter, rng.random())


def due_ns(plan: Plan, thread: int, counter: int) -> int:
    """Return when an operation of a thread is due, without its jitter."""
    load = plan.load
    turn = _batch_of(load, thread, counter).start * load.clients + thread % load.clients
    return _time_with_bursts(load, thread, turn * NS_PER_S // load.rate)


def schedule_end_ns(plan: Plan, overtime_ns: int) -> int:
    """Return the time of the load from which no operation is scheduled."""
    aging_ns = plan.aging.within.ns if plan.aging.is_wanted else 0
    return aging_ns + plan.time_limit.ns + overtime_ns + (OPEN_END_NS if plan.is_open_ended else 0)


def _times(plan: Plan, thread: Thread, rng: Random, overtime_ns: int) -> Iterator[int]:
    interval = plan.load.clients * NS_PER_S / plan.load.rate
    start = interval * (thread.number % plan.load.clients) / plan.load.clients
    limit = schedule_end_ns(plan, overtime_ns)
    for number in range(int(limit / interval) + 1):
        at_ns = int(start + number * interval + rng.uniform(0, JITTER) * interval)
        if at_ns >= limit:
            return
        yield _time_with_bursts(plan.load, thread.number, at_ns)
