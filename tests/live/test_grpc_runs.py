"""Runs and clusters with gRPC clients on our own nodes: correct ones are valid, and a loss is found."""

import subprocess
import sys

import pytest

import brokerlab
from nodes import proxy
from tests.live.judged import ROOT, lab

pytestmark = [
    pytest.mark.live,
    pytest.mark.thorough,
    pytest.mark.skipif(not proxy.is_installed(), reason="this machine lacks the extra grpc"),
]
EXAMPLE = ROOT / "examples" / "payment-service"
SOON_ASKED = {"transactionTimeOut": 2000, "transactionCheckInterval": 1000}


@pytest.mark.parametrize(
    "workload", [pytest.param("transactions", marks=pytest.mark.headline), "timers", "ordered", "queue"]
)
def test_promises_hold_while_the_leader_and_a_proxy_are_killed(workload, tmp_path):
    judged = lab(tmp_path, "run", "transactions", "--workload", workload)
    assert judged.code == 0, str(judged)
    assert judged.record("C24")["counts"]["acknowledged"] >= 100


def test_wrong_answers_to_check_backs_are_found(tmp_path):
    judged = lab(tmp_path, "run", "transactions", "--client-flaw", "contrary-check-back")
    assert judged.code == 1, str(judged)
    assert judged.record("C23")["counts"]["committed-lost"] > 0


def test_the_example_is_green_and_a_setting_makes_it_red(tmp_path):
    def pytest_says(*arguments):
        command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--basetemp", tmp_path / "t", *arguments]
        return subprocess.run(command, cwd=EXAMPLE, capture_output=True, text=True, check=False).stdout

    assert "2 passed" in (output := pytest_says()), output
    output = pytest_says("-k", "disk", "--brokerlab-set", "brokerRole=ASYNC_MASTER")
    assert "acknowledged keys are missing in payments" in output, output
    assert "SEND_OK meant 1 of 2 copies because brokerRole=ASYNC_MASTER" in output


def test_links_between_client_proxy_and_broker_can_be_cut(tmp_path):
    options = {"topics": ["payments"], "topic_types": {"payments": "TRANSACTION"}, "settings": SOON_ASKED}
    with brokerlab.cluster(replicas=1, out=tmp_path, **options) as cluster:
        shown = cluster.spawn("sh", "-c", "echo at $ROCKETMQ_ENDPOINTS").wait_for("at ")
        assert shown == f"at {cluster.endpoints}"
        arguments = (EXAMPLE / "payment_service.py", tmp_path / "payments.db", 100_000)
        service = cluster.spawn(sys.executable, *arguments, acknowledged=r"^paid (\S+)", env={"HOME": str(tmp_path)})
        for cut in ("partition:[[clients],[proxy-1]]", "partition:[[proxies],[leader]]"):
            service.wait_for("paid ", new=True)
            with cluster.fault(cut):
                service.wait_for("not safe yet", new=True)
        service.wait_for("paid ", new=True)
        paid = list(service.acknowledged)
        service.kill()
        cluster.spawn(sys.executable, *arguments[:2], 0, env={"HOME": str(tmp_path)})  # answers the check-backs
        assert cluster.messages("payments").lost(paid) == []


@pytest.mark.parametrize(
    ("cluster", "load", "fault"),
    [
        ({"replicas": 1}, {"rate": 30, "clients": 4, "reconsume_share": 0.3}, "kill:master"),
        ({"mode": "dledger"}, {"rate": 300, "clients": 6}, "kill:all"),
    ],
)
def test_an_outage_in_which_all_clients_wait_gets_a_verdict(cluster, load, fault, tmp_path):
    load = {"client": "grpc", "hosts": 1, "operation_timeout": "3s", **load}
    faults = [{"kind": fault, "at": "5s", "for": "3s"}]
    verdict = brokerlab.run({"time_limit": "18s", "cluster": cluster, "load": load, "fault": faults}, tmp_path)
    assert verdict, verdict.told
