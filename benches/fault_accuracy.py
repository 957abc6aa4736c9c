"""Measures how exactly faults of disks, power, clocks and resource limits match their parameters."""

import asyncio
import statistics
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Final

from benches.support.figures import Figure
from lab.plan.mistakes import ParsedToml
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.tested_cluster.local_infrastructure import FUSE, LIMITS, PRELOAD
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import DiskFailure, Share, World, WrongTime

TIMES: Final = 7
NODE: Final = "broker-a-0"
FAULT: Final = "bench"
DELAYS_S: Final = (0.05, 0.2)
SHARES: Final = (0.1, 0.5)
STEP_S: Final = 60.0
Part = Callable[[World], Awaitable[list[Figure]]]
PLAN: Final = {"seed": 1, "cluster": {"mode": "master-slave", "replicas": 1, "namesrvs": 1, "disk": "ext4"}}


def measure() -> list[Figure]:
    """Measure all faults on an idle broker; figures are medians. Raises SetupError if the machine cannot inject one."""
    checked = check_tables(PLAN, ParsedToml("accuracy"))
    figures = []
    for abilities, parts in (
        ((), (_measure_power_cuts,)),
        ((FUSE, PRELOAD, LIMITS), (_measure_disks, _measure_clock, _measure_limits)),
    ):
        with tempfile.TemporaryDirectory(prefix="brokerlab-bench-") as folder:
            run = RunDir.create(Path(folder), checked.plan.name)
            figures += asyncio.run(_measure(TestCluster(checked, run, may=abilities), parts))
    return figures


async def _measure(cluster: TestCluster, parts: Iterable[Part]) -> list[Figure]:
    try:
        await cluster.open()
        world = cluster.world(time.monotonic_ns)
        return [figure for part in parts for figure in await part(world)]
    finally:
        await cluster.close()


async def _measure_disks(world: World) -> list[Figure]:
    assert world.failing is not None
    disks = world.failing
    figures = []
    for delay_s in DELAYS_S:
        await disks.trouble(NODE, FAULT, DiskFailure.SLOW, delay_s)
        took_ms = statistics.median([(await disks.look(NODE, 5.0)).took_ms for _ in range(TIMES)])
        await disks.mend(NODE, FAULT)
        delay_ms = delay_s * 1000
        figures.append(
            Figure(f"a sync delayed to {delay_ms:.0f} ms", took_ms, "ms", delay_ms * 1.1, compared_to="asked")
        )
    errors = [
        await _duration_ms(lambda: disks.trouble(NODE, FAULT, DiskFailure.FAIL_WRITES, 0.0)) for _ in range(TIMES)
    ]
    repairs = await _duration_ms(lambda: disks.mend(NODE, FAULT))
    return [
        *figures,
        Figure("a disk begins to fail", statistics.median(errors), "ms", 10.0, compared_to="from the call"),
        Figure("and works again", repairs, "ms", 10.0, compared_to="from the call"),
    ]


async def _measure_power_cuts(world: World) -> list[Figure]:
    """Measure a power cut, from the death of the node until its disk is mounted again."""
    assert world.disks is not None
    disks = world.disks
    took = []
    for _ in range(TIMES):
        await disks.arm(NODE)
        took.append(await _duration_ms(lambda: disks.lose_power(NODE, FAULT)))
        await world.processes.start(NODE)
    return [Figure("a power cut, until the disk is back", statistics.median(took), "ms", 100.0)]


async def _measure_clock(world: World) -> list[Figure]:
    assert world.clocks is not None
    await world.clocks.go_wrong(NODE, WrongTime(step_s=STEP_S))
    stepped = await world.clocks.told(NODE) or 0.0
    await world.clocks.go_wrong(NODE, WrongTime(rate=0.1))
    begun = time.monotonic()
    await asyncio.sleep(1.0)
    drifted = (await world.clocks.told(NODE) or 0.0) / (time.monotonic() - begun)
    await world.clocks.go_wrong(NODE, WrongTime())
    return [
        Figure(f"a clock that steps by {STEP_S:.0f} s is off by", stepped, "s", STEP_S),
        Figure("one that drifts by 10 % gains", drifted * 100, "%", 10.5),
    ]


async def _measure_limits(world: World) -> list[Figure]:
    assert world.limits is not None
    figures = []
    for share in SHARES:
        await world.limits.limit(NODE, Share(cpu=share))
        measured = statistics.median([(await world.limits.look(NODE)).cpu for _ in range(TIMES)])
        figures.append(
            Figure(f"a node with {share:.0%} of a CPU gets", measured * 100, "%", share * 120, compared_to="asked")
        )
    await world.limits.limit(NODE, Share())
    return figures


async def _duration_ms(act: Callable[[], Awaitable[object]]) -> float:
    """Return the duration of a call in milliseconds."""
    begun = time.perf_counter()
    await act()
    return (time.perf_counter() - begun) * 1000
