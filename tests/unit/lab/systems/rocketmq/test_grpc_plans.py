"""Plans with proxies and gRPC clients: what is refused, what is added, and whom faults hit."""

import asyncio
import random
from types import SimpleNamespace

import pytest

from lab.apps.background.cluster_arguments import tables_of_arguments
from lab.errors import PlanError, SetupError
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.values import body_of
from lab.plan.mistakes import ParsedToml
from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import check_tables, plan_of_tables
from lab.systems.rocketmq.clients.grpc.consuming import Consuming
from lab.systems.rocketmq.clients.process import RocketMQProcess
from lab.systems.rocketmq.clients.shared_state import Mark, SharedState
from lab.systems.rocketmq.proxies import proxy_settings
from nemesis.targets import resolve
from nemesis.world import Role, RoleReport
from nodes import proxy
from tests.unit.lab.worker_contexts import worker_context

TRANSACTIONS = {"client": "grpc", "workload": "transactions"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "mistake"),
    [
        ({"load": {"workload": "ordered", "consume": "pop"}}, "--client grpc"),
        ({"load": {"client": "grpc", "workload": "log"}}, "cannot read by offset"),
        ({"load": {"client": "grpc", "retries": 2}}, "load.retries has no effect"),
        ({"load": {"client": "grpc", "invisible_for": "2s"}}, "proxies accept no shorter time"),
        ({"load": {"consume": "push", "reconsume_times": 2}}, 'needs load.consume = "pop"'),
        ({"load": {"consume": "pop", "invisible_for": "2s", "handling": "2s"}}, "at most 1s"),
        ({"load": TRANSACTIONS, "cluster": {"groups": 2}}, "one group with one queue"),
        ({"load": TRANSACTIONS, "broker": {"transactionCheckMax": 15}}, "cannot be told from a loss"),
        ({"client_flaws": ["contrary-check-back"]}, "affects workload transactions only"),
        ({"cluster": {"topic_types": {"payments": "TRANSACTIONS"}}}, "did you mean 'TRANSACTION'"),
        ({"cluster": {"system": "rocketmq", "version": "4.9.8", "proxies": 1}}, "or RocketMQ 5"),
        ({"proxy": {"maxMessageSize": 1}}, "set cluster.proxies"),
        ({"cluster": {"proxies": 1}, "proxy": {"maxMesageSize": 1}}, "did you mean 'maxMessageSize'"),
        ({"cluster": {"proxies": 1}, "proxy": {"grpcServerPort": 1}}, "the lab gives each proxy its own"),
        ({"cluster": {"proxies": 1}, "fault": [{"kind": "kill:proxy-2", "at": "5s"}]}, "proxy-2"),
        ({"fault": [{"kind": "kill:proxy", "at": "5s"}]}, "set cluster.proxies"),
    ],
)
def test_mistakes(tables, mistake):
    with pytest.raises(PlanError, match=mistake):
        plan_of_tables(tables, ParsedToml("plan"))


def test_a_grpc_load_gets_a_proxy_a_type_and_an_ordered_group():
    plan = plan_of_tables({"load": {"client": "grpc", "workload": "ordered"}}, ParsedToml("plan"))
    assert topology_of(plan).proxies == ("proxy-1",)
    assert (plan.cluster.topic_types, plan.cluster.ordered_groups) == ({"lab": "FIFO"}, ("readers",))


@pytest.mark.parametrize(
    ("installed", "options", "proxies"),
    [(True, {}, 1), (False, {}, None), (True, {"proxies": 0}, 0), (True, {"system": "rocketmq"}, None)],
)
def test_a_cluster_of_a_test_has_a_proxy_if_the_extra_is_installed(monkeypatch, installed, options, proxies):
    monkeypatch.setattr(proxy, "is_installed", lambda: installed)
    assert tables_of_arguments(None, None, [], {}, options)[0]["cluster"].get("proxies") == proxies


def test_a_proxy_without_the_extra_is_refused_before_the_start(monkeypatch):
    monkeypatch.setattr(proxy, "is_installed", lambda: False)
    with pytest.raises(SetupError, match=r"pip install '\.\[grpc\]'"):
        check_tables({"cluster": {"proxies": 1}}, ParsedToml("plan"))


def test_proxies_are_targets_and_no_brokers():
    roles = {"proxy-1": Role.PROXY, "proxy-2": Role.PROXY, "broker-a-0": Role.MASTER}
    reports = {node: RoleReport(node, node, "", role) for node, role in roles.items()}
    assert resolve("proxies", reports, random.Random(1)) == ("proxy-1", "proxy-2")
    assert resolve("proxy", reports, random.Random(1)) in (("proxy-1",), ("proxy-2",))
    assert resolve("all", reports, random.Random(1)) == ("broker-a-0",)


def test_workers_know_each_others_decisions(tmp_path):
    first = SharedState(tmp_path / "state")
    second = SharedState(tmp_path / "state")
    first.add(Mark.PROMISED, "r/0/1")
    assert (second.has(Mark.PROMISED, "r/0/1"), second.has(Mark.ROLLED_BACK, "r/0/1")) == (True, False)
    assert second.count_unacknowledged() == 1
    second.add(Mark.ACKNOWLEDGED, "r/0/1")
    assert first.count_unacknowledged() == 0


def test_a_body_that_a_proxy_cut_short_is_not_recorded_as_its_message(tmp_path, monkeypatch):
    process = RocketMQProcess(worker_context(tmp_path, {}), 0)
    received = []
    monkeypatch.setattr(process, "complete", lambda f, deliveries, completion: received.extend(deliveries))
    body = body_of("r/0/1", process.context.plan.load.message_bytes)
    messages = [SimpleNamespace(body=body, delivery_attempt=1), SimpleNamespace(body=body[:-1], delivery_attempt=1)]
    library = SimpleNamespace(call=lambda *call: asyncio.ensure_future(asyncio.to_thread(*call)))
    consuming = Consuming(library, process, SharedState(tmp_path / "state"), [])
    consuming._consumer = SimpleNamespace(receive=lambda batch, invisible_s: messages)
    asyncio.run(consuming._receive(LoadClock(0)))
    assert received == [["r/0/1", 1], ["r/0/1 damaged", 1]]


def test_one_setting_makes_our_brokers_and_proxies_strict():
    settings = {"strictCompatibility": True}
    plan = plan_of_tables(*tables_of_arguments(None, None, ["orders"], settings, {"proxies": 1}))
    assert (plan.broker, proxy_settings(plan, ["127.0.0.1:9876"])["strictCompatibility"]) == (settings, "true")
