"""A connection that the event loop accepts just before a port is closed must be closed, too."""

import asyncio
import contextlib
import io
import socket
from unittest.mock import Mock

import pytest
import uvloop

from nodes.log import EventLog
from nodes.proxy.listener import Listener
from nodes.remoting.client import RemotingClient
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import request
from nodes.remoting.server import RemotingServer, by_code
from nodes.replication.dledger.links import Links
from nodes.replication.master_slave import primary_server


def remoting_server():
    return RemotingServer(by_code({}), log=EventLog("node", text=io.StringIO()))


PORTS = {
    "remoting": remoting_server,
    "replication": lambda: primary_server.Primary(Mock(), Mock(), Mock(), Mock(), log=Mock()),
    "dledger": lambda: Links(Mock(), Mock(), Mock()),
    "proxy": lambda: Listener(Mock()),
}


@pytest.mark.parametrize("turns", range(4))
@pytest.mark.parametrize("kind", PORTS)
def test_no_connection_outlives_its_port(kind, turns, monkeypatch):
    machine = Mock(connected=lambda *_: [], disconnected=lambda *_: [], tick=lambda *_: [])
    monkeypatch.setattr(primary_server, "PrimaryMachine", Mock(return_value=machine))
    errors = []

    async def story():
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: errors.append(context))
        server = PORTS[kind]()
        with socket.create_connection(("127.0.0.1", await server.start("127.0.0.1", 0))) as client:
            client.setblocking(False)
            for _ in range(turns):
                await asyncio.sleep(0)
            async with asyncio.timeout(5):
                if isinstance(server, Listener):
                    server.close()
                else:
                    await server.stop()
                with contextlib.suppress(ConnectionResetError):
                    assert await loop.sock_recv(client, 1) == b""

    uvloop.run(story())
    assert errors == []


def test_a_server_that_starts_again_accepts_connections():
    async def story():
        server, client = remoting_server(), RemotingClient()
        await server.start("127.0.0.1", 0)
        await server.stop()
        port = await server.start("127.0.0.1", 0)
        answer = await client.call(f"127.0.0.1:{port}", request(9001), 10)
        await client.close()
        await server.stop()
        return answer.code

    assert uvloop.run(story()) == ResponseCode.REQUEST_CODE_NOT_SUPPORTED
