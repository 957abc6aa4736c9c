"""Records sends and appends. One operation is one attempt, unless the plan allows the client library to retry."""

import asyncio
from collections.abc import Iterator
from typing import Final

from lab.load.workloads.client_process import ClientProcess, WorkerContext
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Completion, broken
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.values import body_of, value_of
from lab.plan.plan import NOISE
from lab.plan.schedules.operations import Op
from lab.plan.topology import Queue
from lab.plan.workload_catalogue import NO_OPTIONS, SendOptions
from lab.recording.event import fault_text

IDLE_POLL_S: Final = 0.1


async def send_loop(process: ClientProcess, load_clock: LoadClock, schedule: Iterator[Op], intended_zero: int) -> None:
    """Send the messages of the schedule until it ends or the load is stopped. ``intended_zero`` is the beginning of the
    load, in the run's time."""
    async for op in due_operations(load_clock, schedule, process.context.tally):
        values = [value_of(process.context.run, process.thread, op.counter + place) for place in range(op.messages)]
        value = values if op.messages > 1 else values[0]
        queue = await process.routed_queue(op.queue)
        await send_one(process, op.f, queue, value, op.options, intended=intended_zero + op.at_ns)


async def send_late(process: ClientProcess, load_clock: LoadClock, queue: Queue) -> None:
    """Send one message with a client that starts during the load."""
    at_ns = process.context.plan.load.late_at.ns
    if at_ns < load_clock.joined_ns or not await load_clock.wait_until_unless_stopped(at_ns):
        return
    while load_clock.is_idle:
        if not await load_clock.sleep_unless_stopped(IDLE_POLL_S):
            return
    await send_one(process, "send", queue, value_of(process.context.run, process.thread, 0), client="late")


async def send_one(
    process: ClientProcess,
    f: str,
    queue: Queue,
    value: str | list[str],
    options: SendOptions = NO_OPTIONS,
    **extras: object,
) -> Completion:
    """Send one message, or a list of them as a batch, and record invocation and completion. The process is retired if
    the outcome is unknown.

    If the library chooses the queue of each attempt (`roams`), it gets no queue, and none is recorded: an
    attempt with unknown outcome may have gone to any queue. A sentinel, and a message with options, always goes to its
    own queue.
    """
    context = process.context
    load = context.plan.load
    roaming = process.roams and options == NO_OPTIONS and not extras.get("sentinel")
    queue_name = str(queue)
    queue_extras = {} if roaming else {"queue": queue_name}
    values = [value] if isinstance(value, str) else value
    process.invoke(f, value, **queue_extras, **extras)
    try:
        bodies = [body_of(one, load.message_bytes, noise=load.bodies == NOISE) for one in values]
        if isinstance(value, list):
            completion = await process.send_batch(queue, bodies, roaming=roaming)
        elif options.delay_s:
            completion = await process.send_delayed(queue, bodies[0], options.delay_s)
        else:
            completion = await process.send(queue, bodies[0], roaming=roaming, is_late=extras.get("client") == "late")
    except asyncio.CancelledError:
        details = {"error": fault_text("CANCELLED", "lab", "the run was stopped"), "attempts": 1 + load.retries}
        process.complete(f, value, Completion("info", details))
        raise
    except Exception as error:  # an unexpected error of the client proves nothing about the message
        completion = broken(error, "client")
    completion_extras: dict[str, object] = {"sentinel": True} if extras.get("sentinel") else {}
    if (roaming and process.hides_attempts) or "attempts" not in completion.extras:
        completion.extras["attempts"] = (
            1 + load.retries
        )  # the largest possible number, because not all attempts may be known
    process.complete(f, value, completion, **queue_extras, **completion_extras)
    for _ in values:
        count_send(context, completion, queue_name)
    return completion


def count_send(context: WorkerContext, completion: Completion, queue: Queue | str) -> None:
    """Add the result of a send to the worker's counts. The answer may name another queue than the planned one."""
    tally = context.tally
    setattr(tally, completion.kind, getattr(tally, completion.kind) + 1)
    if completion.is_refusal:
        tally.refusals = tally.refusals.including(completion)
    if completion.kind == "ok":
        if completion.extras["ack"] == "weak":
            tally.weak += 1
            return
        name = str(completion.extras.get("queue", queue))
        tally.acknowledged[name] = tally.acknowledged.get(name, 0) + 1
        if tally.first_ack_ns is None:
            tally.first_ack_ns = context.journal.now()
