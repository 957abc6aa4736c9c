"""Steps that the tests of DLedger groups share."""

import asyncio
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from nodes.config import NamesrvConfig
from nodes.log import EventLog
from nodes.namesrv.service import NameServer
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command
from nodes.store.disk import RealDisk
from tests.unit.nodes.group_support import Group, group

SEND = {"a": "P", "b": "T", "c": "TBW102", "d": "4", "e": "0", "f": "0", "g": "1700000000000", "h": "0", "i": ""}


def run(story: Coroutine[Any, Any, None]) -> None:
    asyncio.run(story)


def same_logs(cluster: Group) -> None:
    logs = {cluster.log_of(name) for name in cluster.nodes}
    assert len(logs) == 1, "the members' logs differ"


async def bodies(cluster: Group, name: str, topic: str = "T", queue: int = 0) -> list[bytes]:
    return await cluster.nodes[name].bodies(topic, queue)


@asynccontextmanager
async def cluster_with_names(
    tmp_path: Path, count: int = 2
) -> AsyncIterator[tuple[Group, list[NameServer], tuple[str, ...]]]:
    """A group of three that registers with some name servers."""
    names = []
    addresses = []
    for number in range(count):
        config = NamesrvConfig(listen_port=0, bind_address="127.0.0.1", kv_config_path=f"{tmp_path}/kv{number}.json")
        server = NameServer(config, EventLog(f"ns{number}"), RealDisk())
        addresses.append(f"127.0.0.1:{await server.start()}")
        names.append(server)
    try:
        async with group(tmp_path, namesrv_addr=tuple(addresses)) as cluster:
            yield cluster, names, tuple(addresses)
    finally:
        for server in names:
            await server.stop()


async def change(cluster: Group, leader: str, action: str, member: str) -> Command:
    address = cluster.peers([member])[0].address if action == "add" else ""
    ext = {"action": action, "member": member, "address": address}
    return await cluster.nodes[leader].ask(RequestCode.GROUP_CHANGE_MEMBER, ext)
