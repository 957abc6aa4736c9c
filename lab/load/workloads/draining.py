"""The final read of one queue: appends an end marker until it is acknowledged, then reads until the marker is seen.

An empty response never ends the read; only the marker (`Sentinel`) or the deadline does. Every attempt uses a new
client that starts at the queue's minimum offset and belongs to no consumer group. Partial results of failed attempts
are kept as evidence.
"""

import asyncio
from collections.abc import Mapping
from contextlib import nullcontext
from typing import Final

from checkers.history.drain_parts import DRAIN_PART, IN_PARTS
from lab.load.workloads.client_process import ClientProcess, Entries, Sentinel
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.sending import send_one
from lab.load.workloads.values import value_of
from lab.plan.topology import Queue
from lab.recording.event import LAB
from lab.recording.journal import Journal

RETRY_PAUSE_S: Final = 0.2
PART_MESSAGES: Final = 50_000
"""A read of more messages is recorded in parts of this size, which have about 1.5 MB."""


async def place_sentinel(process: ClientProcess, queue: Queue, deadline_ns: int, first_counter: int) -> Sentinel | None:
    """Send new values until one is acknowledged; return None if the deadline passes first."""
    counter = first_counter
    while process.context.journal.monotonic() < deadline_ns:
        value = value_of(process.context.run, process.thread, counter)
        counter += 1
        completion = await send_one(process, "send", queue, value, sentinel=True)
        if completion.kind == "ok" and completion.extras["ack"] != "weak":
            return Sentinel(queue, value, completion.extras.get("offset"), str(completion.extras["ack"]))
        await asyncio.sleep(RETRY_PAUSE_S)
    return None


async def drain_queues(
    processes: Mapping[Sentinel, ClientProcess], round_number: int, deadline_ns: int
) -> tuple[Queue, ...]:
    """Drain each sentinel's queue with its process, and return the queues that were read to their ends."""
    limits = (process.max_parallel_drains or len(processes) for process in processes.values())
    turns = asyncio.Semaphore(min(limits, default=1))
    results = await asyncio.gather(
        *(drain_queue(process, sentinel, round_number, deadline_ns, turns) for sentinel, process in processes.items())
    )
    return tuple(sentinel.queue for sentinel, is_complete in zip(processes, results, strict=True) if is_complete)


async def drain_queue(
    process: ClientProcess,
    sentinel: Sentinel,
    round_number: int,
    deadline_ns: int,
    turns: asyncio.Semaphore | None = None,
) -> bool:
    """Read the queue from its minimum offset until the sentinel was read; return False if the deadline passes first.

    Each attempt waits for one of the `turns`, so a queue whose reads fail does not hold up the others.
    """
    name = str(sentinel.queue)
    while True:
        async with turns or nullcontext():
            process.drop_client()  # every attempt uses a new client
            process.invoke("drain", None, queue=name, round=round_number, sentinel=sentinel.offset)
            entries, extras = await process.read_to(sentinel, deadline_ns)
        completion = Completion("ok" if extras["complete"] else "info", extras)
        recorded = await record_parts(process.context.journal, process.number, name, entries)
        process.complete("drain", {name: recorded}, completion, queue=name, round=round_number)
        if extras["complete"]:
            return True
        if process.context.journal.monotonic() >= process.context.read_progress.retry_deadline_ns(deadline_ns):
            return False
        await asyncio.sleep(RETRY_PAUSE_S)


async def record_parts(journal: Journal, process: int, queue: str, entries: Entries) -> Entries | dict[str, int]:
    """Return what a read's completion has for its queue: the messages, or their number if they needed parts."""
    if len(entries) <= PART_MESSAGES:
        return entries
    for start in range(0, len(entries), PART_MESSAGES):
        part = entries[start : start + PART_MESSAGES]
        value = {"process": process, "queue": queue, "after": start, "entries": part}
        journal.write(LAB, "info", DRAIN_PART, value)
        await asyncio.sleep(0)  # the requests of other clients must not time out meanwhile
    return {IN_PARTS: len(entries)}
