"""A final read goes on while it makes progress, and one that is recorded in parts counts only if all are there."""

import asyncio
from dataclasses import replace

import msgspec
import pytest

from checkers.history.builder import load_history
from checkers.history.drain_parts import DRAIN_PART
from checkers.history.event import FORMAT
from checkers.history.files import read_events
from checkers.judging.judgement import judge
from lab.load.workloads import draining
from lab.load.workloads.client_process import ReadProgress
from lab.stages.draining.client_workers import ClientWorkers
from lab.systems.rocketmq.clients import process
from lab.systems.system_files.load_clients import clients
from lab.systems.system_files.load_clients.connection import Connection
from lab.systems.system_files.system_file import CallFailedError
from tests.model.exemptions import judged_run
from tests.model.power_cut import POWER_CUT
from tests.simulated import SMALL, simulate

CALM = replace(POWER_CUT, faults=(), shape=replace(POWER_CUT.shape, readers=0, consumers=2), sends=60)


def slow_down_reads(monkeypatch, fails=lambda _call, _position: False):
    """Let the model's final read take a second for five messages. Its budget is 3 s."""
    read = Connection.read
    calls = iter(range(1, 1000))

    async def slow_read(self, topic, position, *arguments):
        await asyncio.sleep(1)  # of virtual time
        if fails(next(calls), position):
            raise CallFailedError("no answer", is_mistake=False)
        return (await read(self, topic, position, *arguments))[:5]

    monkeypatch.setattr(Connection, "read", slow_read)


def test_a_written_budget_counts_from_the_last_progress(monkeypatch):
    slow_down_reads(monkeypatch)
    assert judged_run(replace(CALM, sends=150)).verdict == "valid"


@pytest.mark.parametrize(
    ("fails", "verdict"),
    [
        pytest.param(lambda call, _: call % 4 == 0, "valid", id="now and then"),
        pytest.param(lambda _, position: position > 25, "unknown", id="always at one place"),
    ],
)
def test_a_long_read_resumes_after_a_failure_and_ends_if_it_gets_no_further(monkeypatch, fails, verdict):
    slow_down_reads(monkeypatch, fails)
    monkeypatch.setattr(clients, "RESUME_AFTER", 1)
    run = judged_run(CALM)
    assert (run.verdict, run.answer.lost) == (verdict, {})


def test_a_worker_whose_second_attempt_stalls_at_the_same_message_is_not_taken_for_stuck(monkeypatch):
    monkeypatch.setattr(ClientWorkers, "_operation_max_s", lambda _: 1.5)
    read = Connection.read
    calls = iter(range(1000))

    async def stalling_read(*arguments):
        if next(calls) % 2:
            await asyncio.sleep(2.7)
            raise CallFailedError("no answer", is_mistake=False)
        return (await read(*arguments))[:5]

    monkeypatch.setattr(Connection, "read", stalling_read)
    assert judged_run(CALM).verdict == "unknown"


def test_a_repeated_attempt_may_read_on_but_earns_another_one_only_by_getting_further():
    progress = ReadProgress(renewal_ns=10)
    progress.note("queue", 500, now_ns=8)
    progress.note("queue", 500, now_ns=17)
    assert (progress.attempt_deadline_ns(10), progress.retry_deadline_ns(10)) == (27, 18)
    progress.note("queue", 501, now_ns=20)
    assert progress.retry_deadline_ns(10) == 30


@pytest.mark.parametrize(("scenario", "verdict"), [(CALM, "valid"), (POWER_CUT, "invalid")])
def test_parts_change_neither_the_verdict_nor_the_lost_messages(monkeypatch, scenario, verdict):
    whole = judged_run(scenario)
    monkeypatch.setattr(draining, "PART_MESSAGES", 7)
    in_parts = judged_run(scenario)
    assert (in_parts.verdict, in_parts.answer.lost) == (verdict, whole.answer.lost)


@pytest.fixture(scope="module")
def slow_run(tmp_path_factory):
    """The folder of a run of our nodes whose reads outlast the budget, fail once, and are recorded in parts."""
    pull = process.RocketMQProcess._fresh_pull
    calls = iter(range(1000))

    async def slow_pull(*arguments):
        await asyncio.sleep(0.5)
        if next(calls) == 3:
            raise TimeoutError
        return await pull(*arguments)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(draining, "PART_MESSAGES", 70)
        patch.setattr(process, "DRAIN_BATCH", 32)
        patch.setattr(process, "RESUME_AFTER", 64)
        patch.setattr(process.RocketMQProcess, "_fresh_pull", slow_pull)
        tables = {**SMALL, "cluster": {"replicas": 1}, "drain": {"ready_for": "500ms", "budget": "2s"}}
        out = tmp_path_factory.mktemp("runs")
        simulate(tables, out)
    return (out / "latest").resolve()


def test_a_slow_read_in_parts_is_valid_and_earlier_releases_refuse_it(slow_run):
    path = slow_run / "history.jsonl.zst"
    assert judge(path).valid.word == "valid"
    assert load_history(path).meta.format == FORMAT
    assert [event.type for event in read_events(path) if event.f == "drain"] == ["invoke", "ok"] * 2


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda part: [] if part["after"] == 0 else [part], id="first missing"),
        pytest.param(lambda part: [] if part["after"] == 70 else [part], id="middle missing"),
        pytest.param(lambda part: [] if len(part["entries"]) < 70 else [part], id="last missing"),
        pytest.param(lambda _: [], id="all missing"),
        pytest.param(lambda part: [part] * {0: 2, 70: 0}.get(part["after"], 1), id="one in place of another"),
        pytest.param(lambda part: [{**part, "entries": part["entries"][1:]}], id="short"),
        pytest.param(lambda part: [{**part, "process": 999}], id="of no read"),
        pytest.param(lambda part: [{**part, "entries": [[0, 1]] * len(part["entries"])}], id="no messages"),
        pytest.param(lambda _: [None], id="null"),
    ],
)
def test_damaged_parts_are_neither_valid_nor_a_loss(slow_run, damage):
    events = []
    for event in read_events(slow_run / "history.jsonl.zst"):
        for value in damage(event.value) if event.f == DRAIN_PART else [event.value]:
            events.append(msgspec.structs.replace(event, index=len(events), value=value))
    assert judge(events, slow_run).valid.word == "unknown"
