"""Each kind of node gets SIGTERM 50 times while clients keep connecting to all its ports, and ends cleanly."""

import contextlib
import multiprocessing
import os
import socket
import sys
import time
from collections import deque

import pytest

from benches.ports import FAST_PORT, HA_PORT, RAFT_PORT, free_ports
from nodes import proxy
from nodes.__main__ import main
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from nodes.remoting.frame import encode

pytestmark = pytest.mark.thorough

STOPS = 50
PATIENCE_S = 60
REQUEST = encode(request(RequestCode.GET_BROKER_RUNTIME_INFO))


def run_node(arguments, output):
    with output.open("w") as file:
        os.dup2(file.fileno(), 2)
    sys.exit(main(arguments))


def node_of(kind, store):
    """Return the arguments of a node, and its ports with the main one first."""
    port, absent = free_ports(2)
    broker = {"listenPort": port, "brokerName": "a", "brokerIP1": "127.0.0.1", "storePathRootDir": store}
    slave = {"brokerRole": "SLAVE", "brokerId": 1, "haMasterAddress": f"127.0.0.1:{absent}"}
    member = {
        "enableDLegerCommitLog": "true",
        "dLegerGroup": "a",
        "dLegerSelfId": "n0",
        "dLegerPeers": f"n0-127.0.0.1:{port + RAFT_PORT}",
    }
    program, settings, offsets = {
        "namesrv": ("namesrv", {"listenPort": port, "kvConfigPath": store / "kv.json"}, []),
        "master": ("broker", broker, [FAST_PORT, HA_PORT]),
        "slave": ("broker", broker | slave, [FAST_PORT]),
        "dledger": ("broker", broker | member, [FAST_PORT, RAFT_PORT]),
        "proxy": ("proxy", {"grpcServerPort": port, "namesrvAddr": f"127.0.0.1:{absent}"}, []),
    }[kind]
    options = [f"--set={key}={value}" for key, value in (settings | {"bindAddress": "127.0.0.1"}).items()]
    return [program, *options], [port + offset for offset in (0, *offsets)]


def connect_until_exit(node, ports, stop_after):
    """Keep opening connections with one request each, and send SIGTERM after so many to the main port."""
    clients = deque()
    deadline = time.monotonic() + PATIENCE_S
    while node.is_alive():
        assert time.monotonic() < deadline
        for port in ports:
            try:
                clients.append(socket.create_connection(("127.0.0.1", port), timeout=0.1))
            except OSError:
                node.join(0.002)
                continue
            with contextlib.suppress(OSError):
                clients[-1].sendall(REQUEST)
            if len(clients) > 50:
                clients.popleft().close()
            if port == ports[0] and (stop_after := stop_after - 1) == 0:
                node.terminate()
    for client in clients:
        client.close()


@pytest.mark.parametrize("kind", ["namesrv", "master", "slave", "dledger", "proxy"])
def test_a_node_stops_without_a_traceback(tmp_path, kind):
    if kind == "proxy" and not proxy.is_installed():
        pytest.skip("this machine lacks the extra grpc")
    processes = multiprocessing.get_context("forkserver")
    processes.set_forkserver_preload([__name__, "uvloop", "nodes.commands.run_node", "nodes.broker.broker"])
    arguments, ports = node_of(kind, tmp_path / "store")
    output = tmp_path / "stderr"
    for stop in range(STOPS):
        node = processes.Process(target=run_node, args=(arguments, output))
        node.start()
        try:
            connect_until_exit(node, ports, 20 + 5 * stop)
        finally:
            node.kill()
        text = output.read_text()
        assert node.exitcode == 0, text[-2000:]
        assert "stop-asked" in text
        assert not any(sign in text for sign in ("Traceback", "unhandled-exception")), text[-2000:]
