"""A simulated cluster whose brokers refuse all sends after a fault, until their processes are restarted."""

import pytest

from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.verdict import Validity
from lab.run.fault_scheduler import FaultScheduler
from nodes.broker.requests.send import RequestError, ResponseCode, SendProcessor
from tests.simulated import SMALL, simulate

FAULT = {"kind": "pause:follower", "at": "3s", "for": "1s", "await_recovery": True}
PLAN = {**SMALL, "fault": [FAULT], "drain": {**SMALL["drain"], "recover_within": "15s"}}


@pytest.fixture
def brokers_hang_at_healing(monkeypatch):
    started, hung = [], []
    start, send, heal = SendProcessor.__init__, SendProcessor.send_v2, FaultScheduler.heal_now

    def noting_start(processor, *parts):
        started.append(processor)
        start(processor, *parts)

    def send_unless_hung(processor, *request):
        if processor in hung:
            raise RequestError(ResponseCode.SYSTEM_BUSY, "the broker hangs")
        return send(processor, *request)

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
    healed_ns = facts.windows[0].heal_end
    assert 15e9 <= facts.span.load_end - healed_ns < 17e9
    assert facts.span.end - healed_ns < 45e9
