"""A simulated cluster whose brokers refuse the sends to one queue after a fault, until they are restarted."""

import pytest

from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.results.reasons import SentenceKind
from checkers.results.verdict import Validity
from lab.stages.draining.drain_target import DrainTarget
from lab.stages.faults.fault_scheduler import FaultScheduler
from nodes.broker.requests.send import RequestError, ResponseCode, SendProcessor
from tests.simulated import SMALL, simulate

FAULT = {"kind": "pause:follower", "at": "3s", "for": "1s", "await_recovery": True}
PLAN = {**SMALL, "fault": [FAULT], "drain": {**SMALL["drain"], "recover_within": "15s"}}


@pytest.fixture
def brokers_hang_at_healing(monkeypatch):
    started = []
    hung = []
    start = SendProcessor.__init__
    send = SendProcessor.send_v2
    heal = FaultScheduler.heal_now

    def noting_start(processor, *parts):
        started.append(processor)
        start(processor, *parts)

    def send_unless_hung(processor, connection, command):
        if processor in hung and command.ext["e"] == "0":
            raise RequestError(ResponseCode.SYSTEM_BUSY, "the broker hangs")
        return send(processor, connection, command)

    async def heal_and_hang(*arguments):
        hung.extend(started)
        return await heal(*arguments)

    monkeypatch.setattr(SendProcessor, "__init__", noting_start)
    monkeypatch.setattr(SendProcessor, "send_v2", send_unless_hung)
    monkeypatch.setattr(FaultScheduler, "heal_now", heal_and_hang)


@pytest.mark.slow
@pytest.mark.usefixtures("brokers_hang_at_healing")
def test_the_lab_waits_once_for_a_hung_cluster_and_judges_its_messages_after_a_restart(tmp_path):
    result = simulate(PLAN, tmp_path)
    results = {record.name: record.valid for record in result.verdict.records}
    assert [name for name, valid in results.items() if valid is Validity.INVALID] == ["progress-with-quorum"]
    assert result.verdict.record("progress-with-quorum").counts["never-recovered"] == 1
    assert {results[name] for name in ("acknowledged-survive", "replicas-agree", "delivery")} == {Validity.VALID}
    facts = gather(load_history(result.folder.history), result.folder.path)
    assert facts.restart.cured == {"broker-a"}
    healed_ns = facts.faults[0].heal_end
    assert 15e9 <= facts.span.load_end - healed_ns < 17e9
    assert facts.span.end - healed_ns < 45e9


@pytest.mark.slow
@pytest.mark.usefixtures("brokers_hang_at_healing")
@pytest.mark.parametrize(("is_restarted", "verdict"), [(True, "invalid"), (False, "unknown")])
def test_a_cure_by_the_restart_proves_the_hang_of_a_system_that_owes_no_progress(
    is_restarted, verdict, tmp_path, monkeypatch
):
    async def restart_nothing(_target, _nodes, stop):
        return [], []

    if not is_restarted:
        monkeypatch.setattr(DrainTarget, "_restart", restart_nothing)
    fault = {"kind": "pause:slave", "at": "3s", "for": "1s"}
    load = {**SMALL["load"], "queues": 2}
    result = simulate({**PLAN, "cluster": {"mode": "master-slave"}, "load": load, "fault": [fault]}, tmp_path)
    summary = result.verdict.summary
    assert (summary.verdict, summary.lost) == (verdict, 0)
    assert summary.sentences_of(SentenceKind.NOT_RECOVERED)
    assert any(sentence.finding == "never-recovered" for sentence in summary.sentences) is is_restarted
    assert (result.verdict.record("acknowledged-survive").valid is Validity.VALID) is is_restarted
