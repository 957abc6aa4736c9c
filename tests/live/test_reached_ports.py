"""The forwarding of this machine's ports to a host, with listeners of the test and without a cluster."""

import asyncio
import socket
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from lab.errors import PlanError
from lab.hosts.file_calls.destinations import Destinations
from lab.hosts.networking.libnftables import Nft
from lab.hosts.networking.machine_ports import relay_for
from lab.hosts.networking.network import LabNetwork
from lab.hosts.networking.reached_ports import ReachedPorts
from lab.hosts.networking.usual_addresses import SYSCTLS, usual_address_rules
from nemesis.timing.write_orders import Sink

pytestmark = [pytest.mark.live, pytest.mark.sample]

HOST = "client-1"
WAIT_S = 20.0


@pytest.fixture
def listeners():
    with socket.create_server(("127.0.0.1", 0)) as named, socket.create_server(("127.0.0.1", 0)) as other:
        named.settimeout(WAIT_S)
        other.setblocking(False)
        yield named, other


def connect(hosts, address, host=HOST):
    with hosts.run_inside(host):
        return socket.create_connection(address, WAIT_S)


async def offered(hosts, named, *further):
    """Offer the port of a listener, and try to offer further ones through the same relay."""
    port = named.getsockname()[1]
    relay = relay_for([port])
    reached = ReachedPorts(hosts)
    await reached.offer([port, *(one.getsockname()[1] for one in further)], [HOST], relay)
    return reached


def test_only_the_named_port_is_reached_and_only_on_loopback(hosts, listeners):
    named, other = listeners
    port, other_port = (one.getsockname()[1] for one in listeners)

    async def story():
        reached = await offered(hosts, named, other)
        named.accept()[0].close()  # the check that it listens
        with connect(hosts, ("127.0.0.1", port)) as client, named.accept()[0] as served:
            client.sendall(b"question")
            client.shutdown(socket.SHUT_WR)
            assert served.makefile("rb").read() == b"question"
            served.sendall(b"answer")
            served.close()
            assert client.makefile("rb").read() == b"answer"
        for address, host in [
            (("127.0.0.1", other_port), HOST),
            (("127.0.0.1", port), "node-1"),
            ((hosts.address(HOST), port), HOST),
            ((hosts.address(HOST), port), "node-1"),
        ]:
            with pytest.raises(ConnectionRefusedError):
                connect(hosts, address, host)
        await reached.close()

    asyncio.run(story())
    with pytest.raises(BlockingIOError):
        other.accept()


def test_an_outage_resets_and_refuses_until_the_last_fault_is_healed(hosts, listeners):
    named, _ = listeners
    address = named.getsockname()

    async def story():
        reached = await offered(hosts, named)
        named.accept()[0].close()
        with connect(hosts, address) as client, named.accept()[0]:
            assert (await reached.cut("first"), await reached.cut("second")) == (1, 0)
            with pytest.raises(ConnectionResetError):
                client.recv(1)
        assert (await reached.restore("first"), reached.listening()) == (False, [False])
        with pytest.raises(ConnectionRefusedError):
            connect(hosts, address)
        assert (await reached.restore("second"), reached.listening()) == (True, [True])
        with connect(hosts, address) as client, named.accept()[0] as served:
            served.sendall(b"!")
            assert client.recv(1) == b"!"
        await reached.close()

    asyncio.run(story())


def test_a_port_without_a_server_is_refused():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        with pytest.raises(PlanError, match="nothing listens"):
            relay_for([bound.getsockname()[1]])


def test_a_usual_address_leads_to_the_nodes_in_turn_and_is_no_filter_rule(hosts):
    def listener(node):
        with hosts.run_inside(node):
            return socket.create_server((hosts.address(node), 7000))

    async def story(nft, first, second):
        network = LabNetwork(hosts)
        await network.open()
        usual = ("127.0.0.1", 9092)
        hosts.set_sysctls(HOST, SYSCTLS)
        nft.run(usual_address_rules({usual: [first.getsockname(), second.getsockname()]}, hosts.address(HOST)))
        with connect(hosts, usual) as one, connect(hosts, usual), first.accept()[0] as served, second.accept()[0]:
            assert served.getpeername() == (hosts.address(HOST), one.getsockname()[1])
            nft.run(usual_address_rules({usual: []}, hosts.address(HOST)))
            with pytest.raises(ConnectionRefusedError):
                connect(hosts, usual)
            served.sendall(b"!")
            assert one.recv(1) == b"!"
        assert await network.baseline() == []
        network.close()

    with closing(Nft(hosts.fd(HOST))) as nft, listener("node-1") as first, listener("node-2") as second:
        asyncio.run(story(nft, first, second))


def test_the_gate_tells_the_cluster_from_a_database_and_from_an_answer(hosts):
    def sink_of(connection):
        with hosts.run_inside(HOST):
            call = SimpleNamespace(thread=threading.get_native_id(), arguments=[connection.fileno()])
            call.kind = SimpleNamespace(place=0)
            peer = Destinations("", [], "")._peer(call, "")
        return peer and peer.sink

    with hosts.run_inside("node-1"):
        node = socket.create_server((hosts.address("node-1"), 7000))
    with hosts.run_inside(HOST):
        database = socket.create_server(("127.0.0.1", 5432))
    with node, database, closing(Nft(hosts.fd(HOST))) as nft:
        hosts.set_sysctls(HOST, SYSCTLS)
        nft.run(usual_address_rules({("127.0.0.1", 9092): [node.getsockname()]}, hosts.address(HOST)))
        with (
            connect(hosts, ("127.0.0.1", 9092)) as commits,
            connect(hosts, ("127.0.0.1", 5432)) as work,
            database.accept()[0] as answer,
        ):
            assert list(map(sink_of, (commits, work, answer))) == [Sink.CLUSTER, Sink.PEER, None]
