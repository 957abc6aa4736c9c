"""The workload ``log``: append to a queue, read it from an offset, and ask for its end."""

from collections.abc import Iterator

from lab.load.workloads.client_process import ClientProcess
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.pacing import due_operations
from lab.load.workloads.reading import read_one, recorded
from lab.load.workloads.sending import send_one
from lab.load.workloads.values import value_of
from lab.plan.schedules.operations import Op
from lab.plan.topology import Queue


async def log_loop(process: ClientProcess, load_clock: LoadClock, schedule: Iterator[Op], intended_zero: int) -> None:
    """Carry out the operations of the schedule until it ends or the load is stopped."""
    ends: dict[Queue, int] = {}
    async for op in due_operations(load_clock, schedule, process.context.tally):
        if op.f == "append":
            value = value_of(process.context.run, process.thread, op.counter)
            completion = await send_one(process, "append", op.queue, value, intended=intended_zero + op.at_ns)
            if completion.kind == "ok":
                ends[op.queue] = max(ends.get(op.queue, 0), int(completion.extras["offset"]) + 1)
        elif op.f == "read":
            start = int(op.position * ends.get(op.queue, 0))
            batch = await read_one(process, op.queue, start)
            if batch is not None:
                ends[op.queue] = max(ends.get(op.queue, 0), batch.end)
        else:
            end = await _ask_end(process, op.queue)
            if end is not None:
                ends[op.queue] = max(ends.get(op.queue, 0), end)


async def _ask_end(process: ClientProcess, queue: Queue) -> int | None:
    """Ask for the queue's end offset, and record the operation; return None without an answer."""
    name = str(queue)
    return await recorded(process, "end", name, lambda: process.end(queue), lambda end: (end, {}), queue=name)
