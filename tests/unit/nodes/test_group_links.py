"""The connections that a member of a group makes to the others."""

import asyncio
from unittest.mock import Mock

from nodes.replication.dledger.links import Links
from nodes.replication.dledger.wire import VERSION, Hello


def test_an_unexpected_error_is_logged_and_the_member_is_dialled_again():
    log = Mock()
    attempts = []

    async def story():
        reached_again = asyncio.Event()

        def reached(peer):
            attempts.append(peer)
            if len(attempts) == 1:
                raise RuntimeError("the transport is closed")
            reached_again.set()

        def hello(to):
            return Hello(VERSION, "g", "n0", to, 2048, "127.0.0.1:1", "127.0.0.1:2")

        peer = Links(lambda to: Hello(VERSION, "g", "n1", to, 2048, "127.0.0.1:3", "127.0.0.1:4"), Mock(), Mock())
        links = Links(hello, Mock(reached=reached), log)
        links.members({"n1": f"127.0.0.1:{await peer.start('127.0.0.1', 0)}"})
        try:
            async with asyncio.timeout(30):
                await reached_again.wait()
            assert links.connected("n1")
        finally:
            await links.stop()
            await peer.stop()

    asyncio.run(story())
    assert "the transport is closed" in log.warning.call_args.kwargs["reason"]
