"""The one loop that paces the load of every workload."""

from collections.abc import AsyncIterator, Iterable

from lab.generator.operations import Op
from lab.workloads.client_process import Tally
from lab.workloads.load_clock import LoadClock


async def due_operations(clock: LoadClock, schedule: Iterable[Op], tally: Tally, weight: int = 1) -> AsyncIterator[Op]:
    """Yield each operation of a schedule at its time, until the schedule ends or the load is stopped.

    Operations that belonged to a killed worker, or become due while the load is idle, are left out. So are those for
    which the client is too late; each of these adds ``weight`` to the tally's skipped operations.
    """
    for op in schedule:
        if op.at_ns < clock.joined_ns:
            continue
        if clock.too_late(op.at_ns):
            tally.skipped += weight
            continue
        if not await clock.wait_until_unless_stopped(op.at_ns):
            return
        if not clock.is_idle:
            yield op
