"""The VIP channel on the port two below the broker's own, and brokers whose ports lie close together."""

import asyncio
import socket
from pathlib import Path

from nodes.remoting.codes import RequestCode
from tests.unit.nodes.broker_support import eight_ports, running, settings, until


def test_a_client_with_the_vip_channel_is_served_like_any_other(tmp_path: Path) -> None:
    async def story() -> None:
        port = eight_ports()
        async with running(settings(tmp_path, listen_port=port + 2, ha_listen_port=port + 3)) as node:
            vip = f"127.0.0.1:{port}"
            assert node.address == f"127.0.0.1:{port + 2}"
            assert await node.client.connect(vip)
            assert (await node.send(b"one")).code == 0
            assert (await node.send(b"two", to=vip)).code == 0
            assert await node.bodies() == [b"one", b"two"]

    asyncio.run(story())


def test_a_broker_gets_its_ports_from_anothers_vip_channel(tmp_path: Path) -> None:
    """Its own port, and the one for slaves."""

    async def story() -> None:
        port = eight_ports()
        first = settings(tmp_path, "a", listen_port=port + 4, ha_listen_port=port + 7)
        second = settings(tmp_path, "b", listen_port=port + 2, ha_listen_port=port + 3)
        third = settings(tmp_path, "c", listen_port=port + 5, ha_listen_port=port)
        async with running(first) as a, running(second) as b, running(third) as c:
            for node in (a, b, c):
                assert (await node.send(b"x")).code == 0
                assert (await node.ask(RequestCode.LAB_STATUS)).code == 0
            assert c.ha_address == f"127.0.0.1:{port}", "where the second one had its VIP channel"

    asyncio.run(story())


def test_a_port_that_somebody_else_has_is_left_to_them(tmp_path: Path) -> None:
    async def story() -> None:
        port = eight_ports()
        with socket.create_server(("127.0.0.1", port)):
            async with running(settings(tmp_path, listen_port=port + 2, ha_listen_port=port + 3)) as node:
                assert (await node.send(b"x")).code == 0
                await until(lambda: bool(node.broker.store.written_end))

    asyncio.run(story())
