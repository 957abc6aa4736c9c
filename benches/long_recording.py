"""Measures the time and memory for merging and checking a very long run: `python -m benches long-recording [MESSAGES]`.

The run is generated, and has one queue with one lost message. One of a tenth of its size is measured, too.
"""

import asyncio
import multiprocessing
import resource
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from types import SimpleNamespace
from typing import Any, Final

import click

from benches.bench import Bench, Session
from benches.support.figures import Figure
from checkers.declarations.check_names import CheckCode
from checkers.facts.drain import RULES
from checkers.results.verdict import Severity
from lab.errors import LabBugError
from lab.load.workloads.client_process import Entries
from lab.load.workloads.draining import record_parts
from lab.load.workloads.values import value_of
from lab.recording.event import LAB
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from lab.show import Silent
from lab.stages.judging_phase import judge_recording
from lab.stages.results.trusted_code import NO_CODE

MAX_GROWTH: Final = 12
"""The goal for ten times the messages."""
RUN: Final = "275eb9c4"
QUEUE: Final = "lab/broker-a/0"
CLIENTS: Final = 20
STEP_NS: Final = 100_000
META: Final = {
    "format": 1,
    "run": RUN,
    "topics": {"lab": {"broker-a": 1}},
    "groups": {"broker-a": {"nodes": ["broker-a-0"], "copies": 1, "flush": "SYNC_FLUSH", "role": "ASYNC_MASTER"}},
}


def write_journals(folder: RunDir, messages: int) -> str:
    """Write the journals of a run whose final reads lack one of its acknowledged messages, and return that one."""
    clock: Any = SimpleNamespace(monotonic_ns=iter(range(0, 2**62, STEP_NS)).__next__)
    lab, *hosts = (Journal(folder.journal(writer), 0, clock) for writer in (LAB, "client-1", "client-2"))
    stored: Entries = []

    def send(**extras: object) -> None:
        offset = len(stored)
        counter, process = divmod(offset, CLIENTS)
        value = value_of(RUN, process, counter)
        host = hosts[process % len(hosts)]
        host.write(process, "invoke", "send", value, queue=QUEUE, **extras)
        host.write(process, "ok", "send", value, queue=QUEUE, offset=offset, status="SEND_OK", ack="local", **extras)
        stored.append([offset, value])

    lab.write(LAB, "info", "meta", META)
    lab.write(LAB, "info", "phase", "load-begin")
    for _ in range(messages):
        send()
    lab.write(LAB, "info", "phase", "load-end")
    send(sentinel=True)
    _, lost = stored.pop(messages * 19 // 20)
    for number in (1, 2):
        hosts[0].write(CLIENTS, "invoke", "drain", None, queue=QUEUE, round=number)
        content = asyncio.run(record_parts(hosts[0], CLIENTS, QUEUE, stored))
        hosts[0].write(CLIENTS, "ok", "drain", {QUEUE: content}, queue=QUEUE, round=number, complete=True)
    for rule in RULES:
        lab.write(LAB, "info", "drain-step", {"rule": rule, "scope": "*", "ok": True})
    lab.write(LAB, "info", "phase", "drain-end")
    for journal in (lab, *hosts):
        journal.close()
    return str(lost)


def judging_cost(folder: RunDir, lost: str) -> tuple[float, float]:
    """Merge and judge a recording, and write its report. Return the CPU seconds and the peak megabytes of this process.
    Raises LabBugError unless exactly the ``lost`` message is reported."""
    record = judge_recording(folder, {}, NO_CODE, Silent()).record(CheckCode.ACKNOWLEDGED_SURVIVE)
    assert record is not None
    found = [value for one in record.anomalies if one.severity is Severity.VIOLATION for value in one.values]
    if found != [lost]:
        raise LabBugError(f"{lost} is lost, but the verdict names {found}")
    return time.process_time(), resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def growth(session: Session) -> Iterator[Figure]:
    """Measure both sizes. Each step has a new process, so that its peak memory is its own."""
    messages = session.options["messages"]
    costs = []
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), max_tasks_per_child=1) as pool:
        for count in (messages // 10, messages):
            folder = RunDir.create(session.folder, str(count))
            lost = pool.submit(write_journals, folder, count).result()
            costs.append(pool.submit(judging_cost, folder, lost).result())
            session.say(f"found the lost message {lost} among {count:,}")
    for name, unit, small, large in zip(("CPU time", "peak memory"), ("s", "MB"), *costs, strict=True):
        compared = f"{large:,.1f} {unit} against {small:,.1f} {unit} for {messages // 10:,}"
        yield Figure(f"{name} for {messages:,} messages", large / small, "×", MAX_GROWTH, compared_to=compared)


BENCH: Final = Bench(
    "long-recording",
    "How the cost of merging, judging and the report grows from a tenth of MESSAGES in one queue to all of them.",
    {"growth": growth},
    file="bench-long-recording.json",
    options=[click.Argument(["messages"], type=click.IntRange(min=1000), default=5_000_000)],
)
