"""Benchmarks the lab and its nodes at 1, 3 and 10 times the usual size, to show that no cost grows faster than its job.

All figures are CPU time or counts, so that other work on the machine changes them little.
"""

import asyncio
import shutil
import time
from collections.abc import Awaitable, Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Final

from benches import checks
from benches.bench import Bench, Session
from benches.bench_cluster import DLEDGER_ROLE, GROUP, BenchCluster
from benches.support.figures import Figure
from lab.cli.run_and_judge import carry_out
from lab.plan.planfile import build_plan
from nodes.client.admin import AdminClient
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.routes import MASTER_ID
from nodes.clock import SystemClock
from nodes.log import EventLog
from nodes.store.disk import RealDisk
from nodes.store.flawed import make_store
from nodes.store.results import MessageIn
from nodes.store.settings import StoreConfig

FACTORS: Final = (1, 3, 10)
EVENT_GAP_NS: Final = 2_000_000
"""The time between two events of the judged run, which then has a fault every eight seconds."""
FILE_BYTES: Final = 8 << 20
TURN_MAX_MS: Final = 10.0
HOST: Final = (bytes([127, 0, 0, 1]), 10911)
SLACK: Final = 1.5
"""The cost of one unit of a job may be so many times that at the usual size before it counts as growing."""


def _rows(name: str, unit: str, sizes: Sequence[str], costs: Sequence[float]) -> Iterator[Figure]:
    """Yield a figure for each size. Each cost is that of one unit of the job, so it should stay the same."""
    for size, cost in zip(sizes, costs, strict=True):
        yield Figure(f"{name}: {size}", cost, unit, None if size == sizes[0] else SLACK * costs[0])


async def _longest_turn_ms(work: Awaitable[object]) -> float:
    """Return the longest CPU time that the event loop's thread spent on `work` without a pause."""
    task = asyncio.ensure_future(work)
    longest_s = 0.0
    while not task.done():
        began_s = time.thread_time()
        await asyncio.sleep(0.001)
        longest_s = max(longest_s, time.thread_time() - began_s)
    await task
    return longest_s * 1000


def _deletion_ms(folder: Path, files: int) -> float:
    """Fill a store, and return the longest turn of the event loop while so many of its files are deleted."""
    disk = RealDisk()
    clock = SystemClock()
    config = StoreConfig(str(folder), segment_size=FILE_BYTES, reserved_hours=0, delete_when=tuple(range(24)),
                         disk_warning_ratio=100)  # fmt: skip
    store = make_store(disk, config, clock, EventLog("bench"), frozenset())
    store.open()
    try:
        for number in count():
            store.append([MessageIn("T", number % 8, bytes(100_000), "", 0, 0, 0, HOST, 0)], HOST)
            if store.write_pending() > files * FILE_BYTES:
                break
        return asyncio.run(_longest_turn_ms(store.retain(clock.now_ms() + 1)))
    finally:
        store.close()
        disk.close()
        shutil.rmtree(folder)


def _deletion(session: Session) -> Iterator[Figure]:
    for files in (5 * factor for factor in FACTORS):
        turn_ms = _deletion_ms(session.folder / "store", files)
        yield Figure(f"longest turn of the loop while old files go: {files} of 8 MB", turn_ms, "ms", TURN_MAX_MS)


def _judging(session: Session) -> Iterator[Figure]:
    sizes = []
    costs = []
    for factor in (1, *FACTORS):  # the first round imports the checks
        operations = 20_000 * factor
        kills = 10 * factor
        checks.write_run(session.folder, operations, is_dledger=True, kills=kills, step_ns=EVENT_GAP_NS)
        began_s = time.process_time()
        judged = checks.judge_run(session.folder, operations, everything=True)
        costs.append((time.process_time() - began_s) / judged.events * 1e6)
        sizes.append(f"{kills} faults, {judged.events:,} events, {judged.verdict}")
    return _rows("judging an event", "µs", sizes[1:], costs[1:])


async def _topic_costs_ms(cluster: BenchCluster, sizes: Sequence[int]) -> list[float]:
    """Return the CPU time of all nodes for each topic, on average until there are so many."""
    client = Client(ClientConfig(name_servers=(cluster.name_server,), retries=0))
    await client.start()
    try:
        admin = AdminClient(client)
        costs = []
        began_s = cluster.processor_s()
        master = (await admin.cluster_info()).brokers[GROUP][MASTER_ID]
        for number in range(1, sizes[-1] + 1):
            await admin.create_topic(master, f"topic-{number}")
            if number in sizes:
                costs.append((cluster.processor_s() - began_s) / number * 1000)
        return costs
    finally:
        await client.close()


def _topics(session: Session) -> Iterator[Figure]:
    sizes = [100 * factor for factor in FACTORS]
    for name, role in (("master and slave", "SYNC_MASTER"), ("DLedger", DLEDGER_ROLE)):
        with BenchCluster(role, "SYNC_FLUSH") as cluster:
            costs = asyncio.run(_topic_costs_ms(cluster, sizes))
        yield from _rows(f"making a topic, {name}", "ms", [f"{size:,} topics" for size in sizes], costs)


def _runs(session: Session) -> Iterator[Figure]:
    """Run a DLedger group whose leader is paused once, with more and more clients and messages."""
    sizes = []
    room = []
    warnings = 0
    for factor in FACTORS:
        tables = {
            "name": "growth",
            "time_limit": "10s",
            "cluster": {"mode": "dledger"},
            "load": {"clients": 20 * factor, "rate": 100 * factor},
            "fault": [{"kind": "pause:leader", "at": "3s", "for": "2s"}],
        }
        result = carry_out(build_plan(tables, "bench"), session.folder / "runs")
        files = [path for path in result.folder.path.rglob("*") if path.is_file()]
        messages = result.verdict.summary.acknowledged or 1
        sizes.append(f"{20 * factor} clients, {messages:,} messages, {result.verdict.valid.word}")
        room.append(sum(path.stat().st_size for path in files) / messages / 1000)
        warnings += sum(path.read_bytes().count(b"two-brokers-of-one-id") for path in files if path.name == "log.jsonl")
    yield from _rows("run folder for each message", "kB", sizes, room)
    yield Figure("warnings about two brokers of one id in these elections", warnings, "", 0)


BENCH: Final = Bench(
    "growth",
    "Measure costs at 1, 3 and 10 times the usual size.",
    {"deletion": _deletion, "judging": _judging, "topics": _topics, "runs": _runs},
    "bench-growth.json",
)
