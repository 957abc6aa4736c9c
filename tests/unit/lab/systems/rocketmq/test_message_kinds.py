"""Delayed, transactional and ordered messages over the classic protocol, on simulated nodes."""

import pytest

from checkers.results.verdict import Severity, Validity
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.plan.workload_catalogue import ClientNeed
from lab.stages.checking.checked_plan import check_plan
from lab.systems.rocketmq.clients import classify, process
from lab.systems.rocketmq.pending import timers_in_wheel, waiting_timers
from lab.systems.rocketmq.plan_checks.workload_needs import unmet_needs
from lab.systems.rocketmq.promotion import reset_progress
from nodes.remoting.command import request
from tests.simulated import SMALL, simulate

ONE_BROKER = {"replicas": 1, "namesrvs": 1}
FAILOVER_AFTER_LAG = {
    "time_limit": "26s",
    "cluster": {"groups": 2, "namesrvs": 1, "promote_as": "SYNC_MASTER"},
    "broker": {"brokerRole": "SYNC_MASTER", "flushDiskType": "SYNC_FLUSH"},
    "fault": [
        {"kind": "partition:replication", "at": "4s", "for": "11s"},
        {"kind": "kill:broker-a-0", "at": "14s", "for": "3s"},
        {"kind": "promote:broker-a-1", "at": "15500ms"},
    ],
}
RETRYING_IN_ORDER = {"workload": "ordered", "consume": "push", "reconsume_share": 0.02}


def tables(load, **others):
    return {**SMALL, "cluster": ONE_BROKER, "load": {**SMALL["load"], "rate": 16, **load}, **others}


def kinds_found(verdict):
    """Return the findings that say what became of a message."""
    checks = ("acknowledged-survive", "held-messages-released", "delivery", "handled-in-order")
    anomalies = [anomaly for record in filter(None, map(verdict.record, checks)) for anomaly in record.anomalies]
    return {one.type for one in anomalies if one.severity is Severity.VIOLATION or one.type == "repeated"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "load", [{"workload": "timers"}, {"workload": "timers", "delay_by": "timer"}, {"workload": "transactions"}]
)
def test_our_nodes_keep_held_messages_in_a_failover_after_a_lag(tmp_path, load):
    verdict = simulate(tables(load, **FAILOVER_AFTER_LAG), tmp_path).verdict
    assert verdict.valid is Validity.VALID, verdict.why
    assert verdict.record("held-messages-released").counts["released"] > 50


@pytest.mark.slow
@pytest.mark.parametrize("workload", ["timers", "transactions"])
def test_a_wait_inside_the_broker_is_no_stall_and_the_next_leader_may_end_it(tmp_path, workload):
    load = {"workload": workload, "consume": "push", "handling": "1ms"}
    kill = {"kind": "kill:leader", "at": "8s", "for": "2s"}
    plan = tables(load, cluster={"mode": "dledger", "namesrvs": 1}, time_limit="16s", fault=[kill])
    verdict = simulate(plan, tmp_path).verdict
    assert verdict.valid is Validity.VALID, verdict.why


@pytest.mark.slow
def test_without_terms_in_the_answers_a_held_message_has_that_of_its_first_record(tmp_path, monkeypatch):
    def without_term(result, *others):  # as with Apache's brokers
        return classify.sent(result._replace(epoch=None), *others)

    monkeypatch.setattr(process, "sent", without_term)
    kill = {"kind": "kill:leader", "at": "3s", "for": "2s"}
    plan = tables({"workload": "timers"}, cluster={"mode": "dledger", "namesrvs": 1}, fault=[kill])
    record = simulate(plan, tmp_path).verdict.record("one-leader-per-term")
    assert record.valid is Validity.VALID, record.reasons


@pytest.mark.slow
def test_an_orderly_consumer_keeps_the_order_while_it_retries(tmp_path):
    verdict = simulate(tables({**RETRYING_IN_ORDER, "queues": 2, "consumers": 2}), tmp_path).verdict
    assert verdict.valid is Validity.VALID, verdict.why
    assert verdict.record("handled-in-order").counts["readers compared"] > 100


@pytest.mark.slow
@pytest.mark.parametrize(
    ("load", "flaws", "kinds"),
    [
        ({"workload": "timers"}, {"flaws": ["skip-release"]}, {"lost"}),
        ({"workload": "timers"}, {"flaws": ["stop-releasing"]}, {"stuck"}),
        ({"consume": "push", "reconsume_share": 0.5}, {"flaws": ["stop-releasing"]}, {"stuck"}),
        ({"workload": "timers"}, {"flaws": ["release-early"]}, {"too-early"}),
        ({"workload": "timers"}, {"flaws": ["release-twice"]}, {"repeated"}),
        ({"workload": "timers", "consume": "push"}, {"client_flaws": ["overlook"]}, {"skipped"}),
        ({"workload": "transactions"}, {"client_flaws": ["contrary-check-back"]}, {"lost", "unexpected"}),
        (RETRYING_IN_ORDER, {"client_flaws": ["concurrent-listener"]}, {"overtook"}),
    ],
)
def test_each_flaw_has_its_own_finding(tmp_path, load, flaws, kinds):
    verdict = simulate(tables(load, **flaws), tmp_path).verdict
    assert kinds_found(verdict) == kinds
    assert verdict.valid is (Validity.VALID if kinds == {"repeated"} else Validity.INVALID)
    if kinds == {"repeated"}:
        assert {exemption.kind for exemption in verdict.excuses} == {"repeated-release"}


@pytest.mark.slow
@pytest.mark.parametrize(("delay_by", "step"), [("level", "-20s"), ("timer", "20s")])
def test_a_wrong_clock_of_the_leader_excuses_the_messages_that_it_releases_early(tmp_path, delay_by, step):
    clock = {"kind": f"clock:leader,step={step}", "at": "3s", "for": "2s"}
    verdict = simulate(tables({"workload": "timers", "delay_by": delay_by}, fault=[clock]), tmp_path).verdict
    assert verdict.valid is Validity.VALID, verdict.why
    assert "clock" in {exemption.kind for exemption in verdict.excuses}


@pytest.mark.parametrize(
    ("load", "broker", "refusal"),
    [
        ({"workload": "timers"}, {"messageDelayLevel": "1s 1m"}, "no level of 5s"),
        ({"workload": "timers", "delay_by": "timer"}, {"timerWheelEnable": "false"}, "timerWheelEnable=true"),
        ({"workload": "transactions"}, {"rejectTransactionMessage": "true"}, "rejectTransactionMessage"),
        ({"workload": "transactions"}, {"transactionCheckMax": 2}, "cannot be told from a loss"),
        ({"workload": "timers", "late_clients": 1}, {}, "late clients"),
        ({"delay_by": "timer"}, {}, "affects workload timers only"),
    ],
)
def test_a_plan_is_refused_if_the_brokers_lack_the_feature(load, broker, refusal):
    with pytest.raises(PlanError, match=refusal):
        check_plan(build_plan(tables(load, broker=broker), "a test"))


@pytest.mark.parametrize(("delay_by", "is_refused"), [("level", False), ("timer", True)])
def test_rocketmq_4_has_only_delay_levels(delay_by, is_refused):
    cluster = {"system": "rocketmq", "version": "4.9.7"}
    plan = build_plan(tables({"workload": "timers", "delay_by": delay_by}, cluster=cluster), "a test")
    assert (ClientNeed.DELAYS in unmet_needs(plan)) is is_refused


def test_a_count_of_timers_that_a_slave_has_copied_holds_nothing_back():
    metrics = request(0).reply(body=b'{"timingCount": {"lab": {"count": 12}}}')
    assert waiting_timers({"timerCongestNum": "0"}, metrics) == 0
    assert waiting_timers({"timerCongestNum": "30"}, metrics) == 12
    assert timers_in_wheel({"timerCongestNum": "30", "timerOffsetBehind": "2"}) == 32


def test_a_reset_of_the_progress_covers_backups_and_keeps_the_consumers_offsets(tmp_path):
    config = tmp_path / "config"
    config.mkdir()
    for suffix in ("", ".bak"):
        (config / f"delayOffset.json{suffix}").write_text('{"offsetTable":{2:7}}')
        (config / f"consumerOffset.json{suffix}").write_text('{"HALF@CID_RMQ_SYS_TRANS":{0:9\n},"lab@readers":{0:5}}')
    reset_progress(tmp_path)
    assert [path.read_text() for path in config.iterdir()] == ['{"HALF@CID_RMQ_SYS_TRANS":{},"lab@readers":{0:5}}'] * 2
