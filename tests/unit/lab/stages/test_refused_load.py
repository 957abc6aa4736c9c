"""A run ends early if the cluster refuses all sends before any fault, and in no other case."""

import pytest

from lab.errors import ExitCode, SendsRefusedError
from lab.load.workers.messages import Progress
from lab.load.workloads.outcomes import Refusals
from lab.stages.loading.progress_line import ProgressLine
from lab.stages.loading.refusal_watch import RefusalWatch
from nodes.client.producer import Producer
from tests.simulated import SMALL, simulate

REFUSING = {**SMALL, "time_limit": "12s", "broker": {"maxMessageSize": 16}, "drain": {"budget": "5s"}}


def worker(refused, *, ok=0, silent=0):
    refusals = Refusals(refused, refused, "ERR no")
    return Progress("client-0", ok, 0, refused + silent, 0, 0, 0, None, refusals=refusals)


def first_error_s(workers_at):
    now_s = 0
    watch = RefusalWatch(lambda: workers_at(now_s), lambda: now_s)
    while now_s < 30 and not watch.error():
        now_s += 1
    return now_s if now_s < 30 else None


@pytest.mark.parametrize(
    ("workers_at", "expected_s"),
    [
        pytest.param(lambda s: [worker(10 * s + 1)], 5, id="all refused"),
        pytest.param(lambda s: [worker(10 * max(0, s - 9))], 15, id="a slow start does not count"),
        pytest.param(lambda s: [worker(10 * min(s, 4), ok=max(0, s - 4))], None, id="transient"),
        pytest.param(lambda s: [worker(10 * s), worker(0, ok=1)], None, id="another client is served"),
        pytest.param(lambda s: [worker(0, silent=s)], None, id="timeouts"),
        pytest.param(lambda s: [worker(s, silent=1)], None, id="not all were answered"),
        pytest.param(lambda s: [worker(10)], None, id="refusals at first, then sends that take long"),
    ],
)
def test_only_lasting_refusals_of_all_sends_end_a_run(workers_at, expected_s):
    assert first_error_s(workers_at) == expected_s


def test_an_error_reply_is_not_shown_as_unanswered():
    line = ProgressLine(10**9).render(1, [worker(7, silent=2)], [], [])
    assert line.endswith("2 unanswered · 7 answered with an error")


@pytest.mark.slow
@pytest.mark.parametrize("at", ["2s", "10s"])
def test_a_refusing_cluster_ends_its_run_before_the_first_fault(at, tmp_path):
    with pytest.raises(SendsRefusedError, match="MESSAGE_ILLEGAL") as raised:
        simulate({**REFUSING, "fault": [{"kind": "kill:leader", "at": at, "for": "1s"}]}, tmp_path)
    assert raised.value.exit_code is ExitCode.SETUP_FAILED
    assert not list(tmp_path.rglob("faults.jsonl"))


@pytest.mark.slow
def test_a_load_that_begins_idle_ends_as_well_if_all_its_sends_are_refused(tmp_path):
    with pytest.raises(SendsRefusedError, match="MESSAGE_ILLEGAL"):
        simulate({**REFUSING, "fault": [{"kind": "idle", "at": "0s", "for": "1s"}]}, tmp_path)


@pytest.mark.slow
def test_refusals_after_the_beginning_of_a_fault_are_judged(tmp_path):
    result = simulate({**REFUSING, "fault": [{"kind": "pause:follower", "at": "0s", "for": "1s"}]}, tmp_path)
    assert not result.verdict
    assert len(result.verdict.faults) == 1


@pytest.mark.slow
@pytest.mark.parametrize(("at", "verdict"), [("4s", "valid"), ("600ms", "unknown")])
def test_a_cluster_that_refuses_only_its_first_sends_gets_its_fault_and_is_judged(at, verdict, tmp_path, monkeypatch):
    """The early fault is due during the refusals, and too few acknowledgements precede it."""
    send = Producer.send
    too_large = iter(range(30))

    async def send_some_too_large(self, topic, body, **options):
        return await send(self, topic, body if next(too_large, None) is None else bytes(8192), **options)

    monkeypatch.setattr(Producer, "send", send_some_too_large)
    fault = {"kind": "pause:follower", "at": at, "for": "1s"}
    result = simulate({**REFUSING, "broker": {"maxMessageSize": 4096}, "fault": [fault]}, tmp_path)
    assert len(result.verdict.faults) == 1
    assert next(too_large, None) is None
    assert result.verdict.valid.word == verdict, result.verdict.why


def test_kafkas_libraries_tell_their_own_errors_from_those_of_a_broker():
    kafka = pytest.importorskip("confluent_kafka")
    from lab.systems.kafka.delivery_errors import delivery_exception
    from lab.systems.kafka.java.process import client_error
    from lab.systems.system_files.error_kinds import error_code, is_answer

    def reported(name):
        return delivery_exception(kafka.KafkaError(getattr(kafka.KafkaError, name)))

    timeouts = reported("_MSG_TIMED_OUT"), client_error("TimeoutException: Expiring 1 record(s)")
    lost = reported("_TRANSPORT"), client_error("NetworkException: Disconnected from node 1")
    answers = reported("NOT_ENOUGH_REPLICAS"), client_error("NotEnoughReplicasException: fewer than required")
    assert {error_code(error) for error in timeouts} == {"TIMEOUT"}
    assert "TIMEOUT" not in {error_code(error) for error in (*lost, *answers)}
    assert [is_answer(error) for error in (*timeouts, *lost, *answers)] == [False] * 4 + [True] * 2
