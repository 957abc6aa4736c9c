"""`mqproxy` and `mqbroker --enable-proxy` as users start them, and what is imported without them."""

import asyncio
import contextlib
import os
import subprocess
import sys
import time

import pytest

from benches.support.ports import free_ports
from nodes import proxy
from nodes.commands.proxy import run_proxy, serve_beside_broker
from nodes.config import BrokerConfig
from nodes.log import EventLog

# The gRPC library starts threads, so it stays out of the process of the tests, which others fork.
ASK_ROUTE = """
import ssl, sys, time, grpc
from nodes.proxy.schema import pb
port = int(sys.argv[1])
certificate = ssl.get_server_certificate(("127.0.0.1", port)).encode()
secure = grpc.ssl_channel_credentials(certificate), [("grpc.ssl_target_name_override", "localhost")]
for channel in (grpc.insecure_channel(f"127.0.0.1:{port}"), grpc.secure_channel(f"127.0.0.1:{port}", *secure)):
    method = "/apache.rocketmq.v2.MessagingService/QueryRoute"
    ask = channel.unary_unary(method, pb.QueryRouteRequest.SerializeToString, pb.QueryRouteResponse.FromString)
    call = pb.QueryRouteRequest(topic={"name": "TBW102"}, endpoints={"addresses": [{"host": "a", "port": 1}]})
    while not (queues := ask(call, timeout=60).message_queues):
        time.sleep(0.1)
    print(queues[0].broker.name)
"""


@contextlib.contextmanager
def started(home, program, *arguments):
    """Run a server, and yield a function that returns its first line with a text. It must end well on SIGTERM."""
    output = home / f"{program}.out"
    with output.open("w") as file:
        process = subprocess.Popen(
            [sys.executable, "-m", "nodes.commands.servers", program, "bindAddress=127.0.0.1", *arguments],
            env={**os.environ, "HOME": str(home), "ROCKETMQ_HOME": str(home)},
            stdout=file,
            stderr=file,
        )

    def line_with(text):
        while not (lines := [line for line in output.read_text().splitlines() if text in line]):
            assert process.poll() is None, output.read_text()
            time.sleep(0.05)
        return lines[0]

    try:
        yield line_with
    finally:
        process.terminate()
        assert process.wait() == 0, output.read_text()


@pytest.mark.slow
@pytest.mark.usefixtures("extra")
def test_a_broker_with_a_proxy_serves_clients_with_and_without_tls_on_one_port(tmp_path):
    namesrv_port, broker_port = free_ports(2)
    (tmp_path / "proxy.json").write_text('{"grpcServerPort": 0}')
    broker = ["-n", f"127.0.0.1:{namesrv_port}", f"listenPort={broker_port}", "brokerName=broker-a"]
    with (
        started(tmp_path, "mqnamesrv", "-p", str(namesrv_port)),
        started(tmp_path, "mqbroker", *broker, "--enable-proxy", "-pc", str(tmp_path / "proxy.json")) as line_with,
    ):
        port = line_with("rocketmq-proxy startup successfully").rpartition(":")[2]
        done = subprocess.run([sys.executable, "-c", ASK_ROUTE, port], capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["broker-a", "broker-a"], done.stderr


@pytest.mark.usefixtures("extra")
def test_the_proxy_of_a_strict_broker_is_strict(monkeypatch):
    configs = []

    async def run(config, *_):
        configs.append(config)

    monkeypatch.setitem(serve_beside_broker.__globals__, "run", run)  # without importing the gRPC library
    for strict in (True, False):
        broker = BrokerConfig(namesrv_addr=("127.0.0.1:9876",), strict_compatibility=strict)
        asyncio.run(serve_beside_broker(None, broker, EventLog("broker"), asyncio.Event()))
    assert [config.strict_compatibility for config in configs] == [True, False]


@pytest.mark.slow
@pytest.mark.usefixtures("extra")
def test_mqproxy_names_a_certificate_that_it_cannot_use(tmp_path):
    files = ["tlsTestModeEnable=false", f"tlsKeyPath={tmp_path}/key", f"tlsCertPath={tmp_path}/cert"]
    command = [sys.executable, "-m", "nodes.commands.servers", "mqproxy", "-n", "127.0.0.1:1", *files]
    done = subprocess.run(command, env={"HOME": tmp_path}, capture_output=True, text=True, check=False)
    assert (done.returncode, "must be a certificate and its unencrypted key" in done.stderr) == (2, True), done.stderr


def test_without_the_extra_the_proxy_says_what_to_install(monkeypatch, capsys):
    monkeypatch.setattr(proxy, "is_installed", lambda: False)
    assert run_proxy(None, {}, log_path=None, name="", ready=print) == 4
    assert "pip install '.[grpc]'" in capsys.readouterr().err


@pytest.mark.slow
def test_nodes_and_runs_without_a_proxy_import_nothing_of_the_extra():
    program = "import sys, nodes.commands.servers, lab.run, lab.apps.background.cluster; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout.split()
    assert {module.partition(".")[0] for module in modules}.isdisjoint({"grpc", "google", "cryptography", "rocketmq"})
