"""What the workload ``log`` and the drain of one queue record when operations fail or are incomplete."""

import asyncio
import json
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.load.workloads import draining
from lab.load.workloads.client_process import Batch, ClientProcess, ReadProgress, Sentinel
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.log_workload import log_loop
from lab.load.workloads.outcomes import Completion
from lab.plan.schedules.operations import Op
from lab.plan.topology import Queue
from tests.unit.lab.worker_contexts import THREADS, worker_context

QUEUE = Queue("lab", "broker-a", 0)
OTHER = Queue("lab", "broker-a", 1)
SECOND = 10**9
NEVER = 2**62


class Scripted(ClientProcess):
    """A client whose calls get the given answers in turn. Each call takes one second of ``now_ns``."""

    def __init__(self, context):
        super().__init__(context, 0)
        self.answers = []
        self.now_ns = 0

    async def _answer(self, *arguments, **options):
        self.now_ns += SECOND
        answer = self.answers.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    send = read = end = read_to = _answer

    def drop_client(self):
        pass

    def events(self, *kinds):
        events = map(json.loads, self.context.journal.path.read_text().splitlines())
        return [event for event in events if event["type"] in kinds]


@pytest.fixture
def process(tmp_path, monkeypatch):
    monkeypatch.setattr(draining, "RETRY_PAUSE_S", 0)
    process = Scripted(worker_context(tmp_path, {}))
    process.context.journal.clock = SimpleNamespace(monotonic_ns=lambda: process.now_ns)
    yield process
    process.context.journal.close()


def stored(offset, ack="replicated"):
    return Completion("ok", {"ack": ack, "offset": offset})


def clock_at(now_ns):
    return LoadClock(0, SimpleNamespace(monotonic_ns=lambda: now_ns))


def test_reads_start_within_the_largest_end_that_an_answer_has_shown_for_their_queue(process):
    empty = Batch([], 0, 0)
    steps = [
        ("append", QUEUE, stored(9)),
        ("read", QUEUE, Batch([], 5, 20)),  # half of 10
        ("append", QUEUE, Completion("info", {"offset": 99})),
        ("read", QUEUE, TimeoutError()),  # half of 20
        ("end", QUEUE, 4),
        ("end", QUEUE, TimeoutError()),
        ("read", QUEUE, empty),  # still half of 20
        ("end", QUEUE, 40),
        ("read", OTHER, empty),
        ("read", QUEUE, empty),
    ]
    process.answers = [answer for _, _, answer in steps]
    schedule = (Op(0, f, queue, counter, 0.5) for counter, (f, queue, _) in enumerate(steps))
    asyncio.run(log_loop(process, clock_at(0), schedule, 0))
    starts = [event["value"][event["queue"]] for event in process.events("invoke") if event["f"] == "read"]
    assert starts == [5, 10, 10, 0, 20]
    ends = [(event["type"], event.get("value")) for event in process.events("ok", "info") if event["f"] == "end"]
    assert ends == [("ok", 4), ("info", None), ("ok", 40)]
    assert process.number == 3 * THREADS


def test_appends_of_a_killed_worker_are_not_repeated_and_late_ones_are_counted(process):
    clock = clock_at(10 * SECOND)
    clock.joined_ns = 5 * SECOND
    process.answers = [stored(0)]
    asyncio.run(log_loop(process, clock, (Op(s * SECOND, "append", QUEUE, s) for s in (4, 6, 9)), 100))
    clock.stopped.set()
    asyncio.run(log_loop(process, clock, iter([Op(10 * SECOND, "append", QUEUE, 10)]), 100))
    assert [event["intended"] for event in process.events("invoke")] == [9 * SECOND + 100]
    assert process.context.tally.skipped == 1


@pytest.mark.parametrize(("deadline_s", "is_placed"), [(3, False), (4, True)])
def test_only_a_value_with_a_full_acknowledgement_becomes_the_sentinel(deadline_s, is_placed, process):
    process.answers = [Completion("fail"), TimeoutError(), stored(7, "weak"), stored(8)]
    sentinel = asyncio.run(draining.place_sentinel(process, QUEUE, deadline_s * SECOND, 0))
    values = [event["value"] for event in process.events("invoke")]
    assert len(set(values)) == deadline_s, "an attempt with an unknown outcome is never repeated with its value"
    assert sentinel == (Sentinel(QUEUE, values[-1], 8, "replicated") if is_placed else None)


@pytest.mark.parametrize(("deadline_ns", "kinds"), [(2 * SECOND, ["info", "info"]), (NEVER, ["info", "info", "ok"])])
def test_an_empty_or_partial_read_does_not_complete_a_drain(deadline_ns, kinds, process):
    reads = [[], [[0, "a"]], [[0, "a"], [1, "s"]]]
    process.answers = [(entries, {"complete": len(entries) == 2}) for entries in reads]
    is_drained = asyncio.run(draining.drain_queue(process, Sentinel(QUEUE, "s", 1, "local"), 1, deadline_ns))
    assert is_drained == ("ok" in kinds)
    recorded = [(event["type"], event["value"][str(QUEUE)]) for event in process.events("ok", "info", "fail")]
    assert recorded == list(zip(kinds, reads, strict=False))


@pytest.mark.parametrize(("limit", "most_at_once"), [(None, 5), (2, 2)])
def test_queues_take_turns_and_failing_ones_hold_up_no_other(limit, most_at_once, monkeypatch):
    monkeypatch.setattr(draining, "RETRY_PAUSE_S", 0)
    sentinels = [Sentinel(Queue("t", "a", number), "s", 1, "local") for number in range(5)]
    readable = sentinels[2:]
    deadline = 20  # each attempt takes one unit of time
    reading = set()
    readers_at_attempts = []

    async def read_to(sentinel, deadline_ns):
        reading.add(sentinel)
        readers_at_attempts.append(len(reading))
        await asyncio.sleep(0)
        reading.remove(sentinel)
        return [], {"complete": sentinel in readable and len(readers_at_attempts) < deadline_ns}

    process = mock.Mock(max_parallel_drains=limit, read_to=read_to)
    process.context.read_progress = ReadProgress()
    process.context.journal.monotonic = lambda: len(readers_at_attempts)
    drained = asyncio.run(draining.drain_queues(dict.fromkeys(sentinels, process), 1, deadline))
    assert drained == tuple(sentinel.queue for sentinel in readable)
    assert max(readers_at_attempts) == most_at_once
