"""A master fails, its slave is promoted, and the old master returns with its old configuration file, at random moments.

BROKERLAB_SEEDS=20 tries more seeds.
"""

import asyncio
import os
from pathlib import Path
from random import Random

import pytest

from nodes.config import BrokerRole
from nodes.remoting.connection import CallError
from nodes.remoting.message import decode_records
from tests.examples import examples
from tests.unit.nodes.broker_support import ASYNC, SLAVE, SYNC, Node, name_server, running, settings, until

SEEDS = range(int(os.environ.get("BROKERLAB_SEEDS", examples(1, 2))))
PAUSE_S = 0.3


class Load:
    """Sends to a node as long as the node runs, and records the messages that were answered with SEND_OK."""

    def __init__(self) -> None:
        self.promised: list[bytes] = []
        self._sent = 0

    async def send_to(self, node: Node, name: str) -> None:
        while True:
            self._sent += 1
            body = f"{name}-{self._sent}".encode()
            try:
                answer = await node.send(body)
            except CallError:
                return
            if answer.code == 0:
                self.promised.append(body)
            await asyncio.sleep(0.001)


@pytest.mark.slow
@pytest.mark.parametrize("role", [SYNC, ASYNC])
@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_promised_is_lost_in_silence(seed: int, role: BrokerRole, tmp_path: Path) -> None:
    rng = Random(seed)
    load = Load()
    old_file = f"brokerName=broker-a\nbrokerId=0\nbrokerRole={role.value}\n"
    (tmp_path / "b.conf").write_text("brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE\n")

    async def run_old_master(caught_up: asyncio.Event, slave_separated: asyncio.Event, b: Node, names: str) -> None:
        """Run the old master until it is stopped, and then once more with its old configuration file."""
        config = settings(tmp_path, "a", broker_role=role, namesrv_addr=(names,), slave_timeout=100)
        for again in (False, True):
            (tmp_path / "a.conf").write_text(old_file)
            async with running(config, config_path=str(tmp_path / "a.conf")) as a:
                sending = asyncio.ensure_future(load.send_to(a, "a"))
                if not again:
                    await until(lambda: a.in_sync == 1 and len(load.promised) > 20)
                    caught_up.set()
                    await slave_separated.wait()
                    await asyncio.sleep(rng.random() * PAUSE_S)
                else:
                    await until(lambda: a.roles.replica is not None and a.replica.following, "it follows")
                    await asyncio.sleep(rng.random() * PAUSE_S)
                    sending.cancel()
                    await until(lambda: a.broker.store.written_end == b.broker.store.written_end)
                    copied = await a.bodies()  # the other master takes more meanwhile
                    assert copied == (await b.bodies())[: len(copied)]
                sending.cancel()
            await asyncio.sleep(rng.random() * PAUSE_S)

    async def story() -> None:
        async with name_server(tmp_path) as (names, _):
            slave = settings(tmp_path, "b", broker_role=SLAVE, namesrv_addr=(names,))
            async with running(slave, config_path=str(tmp_path / "b.conf")) as b:
                caught_up = asyncio.Event()
                slave_separated = asyncio.Event()
                old_master = asyncio.ensure_future(run_old_master(caught_up, slave_separated, b, names))
                await caught_up.wait()
                if rng.random() < 0.5:
                    b.replica.failed = "cut off"
                    b.replica.stop()
                slave_separated.set()
                await asyncio.sleep(rng.random() * 3 * PAUSE_S)
                await b.roles.change(role, 0)
                sending = asyncio.ensure_future(load.send_to(b, "b"))
                await asyncio.sleep(rng.random() * PAUSE_S)
                sending.cancel()
                await old_master
                kept = {
                    message.body
                    for path in (tmp_path / "a").glob("tails/*")
                    for message in decode_records(path.read_bytes())
                }
                missing = set(load.promised) - set(await b.bodies())
                assert len(load.promised) > 20
                assert missing <= (kept if role is ASYNC else set()), f"seed {seed}"

    asyncio.run(story())
