"""Batches, compression, bursts and poison messages: their schedules, their refusals, and simulated runs."""

import numpy as np
import pytest

from checkers.history.builder import build_history, load_history
from checkers.history.event import Event
from checkers.judging.judgement import judge
from lab.batch.real_search.storage_coverage import uses_of
from lab.errors import PlanError
from lab.load.workloads.values import is_poison
from lab.plan.plan import Load
from lab.plan.planfile import build_plan
from lab.plan.schedules.operations import due_ns, send_schedule
from lab.plan.schedules.threads import Kind, threads_of
from lab.plan.topology import topology_of
from lab.recording.journal import Journal
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.loading.position_watch import PositionWatch
from lab.stages.loading.send_watch import JournalSends
from nodes.client.producer import Producer
from nodes.client.results import Outcome
from nodes.client.retry_sender import RetrySender
from tests.simulated import SMALL, simulate

FEATURES = {"consume": "push", "send_batch": 4, "compress": True, "burst_every": "2s", "poison_share": 0.1}


def schedules(**load):
    plan = build_plan({"time_limit": "8s", "load": {"rate": 40, "clients": 4, **load}}, "the test's plan")
    return plan, [list(send_schedule(plan, 1, thread)) for thread in threads_of(plan, topology_of(plan)).of(Kind.SEND)]


def test_batches_hold_half_of_the_messages_and_keep_the_rate():
    plan, by_thread = schedules(send_batch=5, burst_every="2s")
    for thread, sends in enumerate(by_thread):
        time_by_number = [(op.counter + place, op.at_ns) for op in sends for place in range(op.messages)]
        assert [number for number, _ in time_by_number] == list(range(len(time_by_number)))
        assert 80 <= len(time_by_number) < 85
        assert sum(op.messages == 1 for op in sends) == 40
        assert all(0 <= at_ns - due_ns(plan, thread, number) <= 2e7 for number, at_ns in time_by_number)


def test_half_of_the_clients_send_in_bursts():
    _, by_thread = schedules(burst_every="2s")
    assert [len(sends) for sends in by_thread] == [80] * 4
    assert [sum(op.at_ns % 2e9 < 2e8 for op in sends) for sends in by_thread] == [80, 8, 8, 80]


@pytest.mark.parametrize(
    ("load", "key"),
    [
        ({"send_batch": 2, "workload": "timers"}, "send_batch"),
        ({"send_batch": 2, "message_bytes": 600_000}, "send_batch"),
        ({"compress": True, "consume": "pop"}, "compress"),
        ({"burst_every": "2s", "workload": "transactions"}, "burst_every"),
        ({"poison_share": 0.1}, "poison_share"),
    ],
)
def test_a_key_that_cannot_work_is_refused(load, key):
    with pytest.raises(PlanError, match=f"load.{key} "):
        check_tables({"load": load}, NOWHERE)


def test_the_watches_of_a_run_see_each_message_of_a_batch(tmp_path):
    journal = Journal(tmp_path / "journal", 0)
    positions = PositionWatch([journal.path])
    look = JournalSends([journal.path]).watch(())
    journal.write(0, "invoke", "send", ["a", "b"], queue="lab/g/0")
    journal.write(0, "ok", "send", ["a", "b"], queue="lab/g/0", offset=[0, 1])
    assert (look().acknowledged, positions.reused_position()) == (2, "")
    journal.write(1, "ok", "send", "c", queue="lab/g/0", offset=1)
    journal.close()
    assert positions.reused_position() == "position 1 of lab/g/0"


@pytest.mark.parametrize(("crashed", "uses"), [("a", ("recovery-of-several-files",)), ("b", ())])
def test_a_recovery_of_several_files_needs_the_crash_of_a_node_whose_log_has_rolled(crashed, uses):
    values = {
        "aging": {"until": "rolled-file", "files": {"a": "log/2"}},
        "crash": {"node": crashed, "fault": "f1", "files": [["log/2", 9]]},
    }
    events = [Event(index=n, time=n, process="lab", type="info", f=f, value=values[f]) for n, f in enumerate(values)]
    assert uses_of(build_history(events), Load()) == uses


def judged(tmp_path, **load):
    """The retry takes so long that the last dead letters are stored after the dump of the replicas."""
    tables = {"load": {**SMALL["load"], **FEATURES, **load}, "broker": {"messageDelayLevel": "1s 1s 5s"}}
    folder = simulate({**SMALL, **tables}, tmp_path).folder
    return load_history(folder.history), judge(folder.history)


def counts(verdict, check):
    return next(record.counts for record in verdict.records if record.name == check)


@pytest.mark.parametrize("routing", ["pinned", "as-java"])
def test_correct_nodes_are_valid_and_each_poison_message_becomes_a_dead_letter(tmp_path, routing):
    history, verdict = judged(tmp_path, routing=routing)
    assert verdict, verdict.why
    assert history.sends.batch.max() == 3
    assert uses_of(history, Load(poison_share=0.1)) == ("batches", "poison-messages")
    assert counts(verdict, "delivery")["readers dead"] == sum(is_poison(value, 0.1) for value in history.values) > 0


def test_a_batch_that_loses_its_last_message_is_invalid(tmp_path, monkeypatch):
    send_batch = Producer.send_batch
    monkeypatch.setattr(
        Producer, "send_batch", lambda self, topic, parts, **how: send_batch(self, topic, parts[:3], **how)
    )
    history, verdict = judged(tmp_path, poison_share=0.0)
    assert counts(verdict, "acknowledged-survive")["lost"] == np.count_nonzero(history.sends.batch == 3) > 0


def test_a_poison_message_that_is_dropped_is_invalid(tmp_path, monkeypatch):
    send_back = RetrySender.send_back

    async def only_once(self, message, *arguments):
        return Outcome.OK if message.reconsume_times else await send_back(self, message, *arguments)

    monkeypatch.setattr(RetrySender, "send_back", only_once)
    history, verdict = judged(tmp_path)
    assert counts(verdict, "delivery")["skipped"] == sum(is_poison(value, 0.1) for value in history.values) > 0


def test_a_dead_letter_without_a_retry_is_invalid(tmp_path, monkeypatch):
    send_back = RetrySender.send_back
    monkeypatch.setattr(RetrySender, "send_back", lambda self, message, _level: send_back(self, message, -1))
    _, verdict = judged(tmp_path)
    causes = [(cause.name, cause.messages) for cause in verdict.summary.causes]
    assert (verdict.valid.word, causes) == ("invalid", [("dead-letter", counts(verdict, "delivery")["readers dead"])])
