"""A master that returns after another one was promoted must not accept messages beside it.

Real name servers and brokers.
"""

import asyncio
import socket
from pathlib import Path

import pytest

from nodes.config import load_broker
from nodes.remoting.codes import RequestCode
from nodes.remoting.message import decode_records
from nodes.replication.master_slave.master_epochs import epoch_number_of
from tests.unit.nodes.broker_support import ASYNC, SLAVE, Node, name_server, running, settings, until

OLD_FILE = "brokerName=broker-a\nbrokerId=0\nbrokerRole=ASYNC_MASTER\n"


async def promote(node: Node) -> None:
    answer = await node.ask(RequestCode.LAB_CHANGE_ROLE, {"brokerId": 0, "brokerRole": "ASYNC_MASTER"})
    assert answer.code == 0, answer.remark


def files(root: Path) -> tuple[str, str]:
    """Write the configuration files of a master and of its slave; return their paths."""
    (root / "a.conf").write_text(OLD_FILE)
    (root / "b.conf").write_text("brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE\n")
    return str(root / "a.conf"), str(root / "b.conf")


def put_back(path: str) -> None:
    """Restore the old configuration file."""
    Path(path).write_text(OLD_FILE)


def kept_bodies(root: Path) -> list[bytes]:
    return [
        message.body for path in sorted((root / "tails").glob("*")) for message in decode_records(path.read_bytes())
    ]


def test_the_old_master_follows_whoever_was_promoted_while_it_was_away(tmp_path: Path) -> None:
    file_a, file_b = files(tmp_path)

    async def story() -> None:
        async with name_server(tmp_path) as (names, server):
            master = settings(tmp_path, "a", broker_role=ASYNC, namesrv_addr=(names,))
            slave = settings(tmp_path, "b", broker_role=SLAVE, namesrv_addr=(names,))
            async with running(slave, config_path=file_b) as b:
                async with running(master, config_path=file_a) as a:
                    await until(lambda: a.in_sync == 1)
                    assert (await a.send(b"both")).code == 0
                    await until(lambda: b.broker.store.written_end == a.broker.store.written_end)
                    b.replica.failed = "cut off"
                    b.replica.stop()
                    assert (await a.send(b"alone")).code == 0, "an ASYNC_MASTER promises by itself"
                await promote(b)
                assert (await b.send(b"after")).code == 0
                for _ in range(2):  # the second time its file has been put back, as init or a template would
                    put_back(file_a)
                    async with running(master, config_path=file_a) as a:
                        status = await a.status()
                        assert (status["role"], status["brokerId"]) == ("SLAVE", 1)
                        assert "promoted" in status["remark"]
                        assert (await a.send(b"x")).code == 14
                        assert load_broker(Path(file_a)).config.broker_role is SLAVE
                        await until(lambda: b.in_sync == 1)
                        await until(lambda: a.broker.store.written_end == b.broker.store.written_end)
                        assert await a.bodies() == [b"both", b"after"]
                        group = server.routes.group("broker-a")
                        assert group is not None
                        assert group.addresses == {0: b.address, 1: a.address}
                    assert kept_bodies(tmp_path / "a") == [b"alone"]

    asyncio.run(story())


@pytest.mark.slow
def test_a_master_that_hears_late_gives_way_at_once_and_keeps_what_only_it_has(tmp_path: Path) -> None:
    """The name server has no data and the old master registers first, so it accepts messages for a while."""
    file_a, file_b = files(tmp_path)

    async def story() -> None:
        async with name_server(tmp_path) as (names, _):
            old_master = settings(tmp_path, "a", broker_role=ASYNC, namesrv_addr=(names,))
            slave = settings(tmp_path, "b", broker_role=SLAVE, namesrv_addr=(names,))
            async with running(slave, config_path=file_b) as b:
                async with running(old_master, config_path=file_a) as a:
                    await until(lambda: a.in_sync == 1)
                    assert (await a.send(b"both")).code == 0
                    await until(lambda: b.broker.store.written_end == a.broker.store.written_end)
                await promote(b)
        async with name_server(tmp_path) as (names, _):
            old_master = settings(tmp_path, "a", broker_role=ASYNC, namesrv_addr=(names,))
            new_master = settings(tmp_path, "b", broker_role=ASYNC, namesrv_addr=(names,))
            async with running(old_master, config_path=file_a) as a:
                assert (await a.send(b"split")).code == 0, "nobody knows better"
                async with running(new_master, config_path=file_b) as b:
                    await until(lambda: a.roles.replica is not None, "told without waiting for the next period")
                    await until(lambda: a.replica.following)
                    assert (await b.status())["epoch"]["number"] == epoch_number_of(1, 2)
                    assert (await b.send(b"after")).code == 0
                    await until(lambda: a.broker.store.written_end == b.broker.store.written_end)
                    assert await a.bodies() == await b.bodies() == [b"both", b"after"]
                    assert kept_bodies(tmp_path / "a") == [b"split"]
                    await promote(a)
                    await until(lambda: b.roles.replica is not None and b.replica.following, "an operator's word")
                    assert (await a.status())["epoch"]["number"] == epoch_number_of(2, 1)

    asyncio.run(story())


def test_a_slave_tells_a_master_that_no_name_server_can_reach(tmp_path: Path) -> None:
    async def story() -> None:
        async with running(settings(tmp_path, "a", broker_role=ASYNC)) as a:
            assert (await a.send(b"both")).code == 0
            follows_a = settings(tmp_path, "b", broker_role=SLAVE, ha_master_address=a.ha_address)
            async with running(follows_a) as b:
                await until(lambda: b.broker.store.written_end == a.broker.store.written_end)
            async with running(settings(tmp_path, "b", broker_role=ASYNC)) as b:
                follows_b = settings(tmp_path, "c", broker_role=SLAVE, broker_id=2, ha_master_address=b.ha_address)
                async with running(follows_b):
                    await until(lambda: b.in_sync == 1)
            follows_a = settings(tmp_path, "c", broker_role=SLAVE, broker_id=2, ha_master_address=a.ha_address)
            async with running(follows_a):
                await until(lambda: bool(a.broker.core.serving.fenced_reason))
                answer = await a.send(b"x")
                assert answer.code == 14
                assert "another broker was promoted to master (epoch 1.1) after this one (epoch 1)" in (
                    answer.remark or ""
                )
                assert (await a.status())["state"] == "barred"

    asyncio.run(story())


@pytest.mark.parametrize("works", [True, False])
def test_a_cut_that_cannot_be_kept_does_not_happen(tmp_path: Path, *, works: bool) -> None:
    file_a, _ = files(tmp_path)

    async def story() -> None:
        async with running(settings(tmp_path, "a", broker_role=ASYNC), config_path=file_a) as a:
            assert (await a.send(b"both")).code == 0
            async with running(settings(tmp_path, "b", broker_role=SLAVE, ha_master_address=a.ha_address)) as b:
                await until(lambda: b.broker.store.written_end == a.broker.store.written_end)
            async with running(settings(tmp_path, "b", broker_role=ASYNC)) as b:
                assert (await b.send(b"own")).code == 0
            await a.roles.change(SLAVE, 1)
            await a.roles.change(ASYNC, 0)
            async with running(settings(tmp_path, "b", broker_role=SLAVE, ha_master_address=a.ha_address)) as b:
                if works:
                    await until(lambda: b.replica.following)
                    assert await b.bodies() == [b"both"]
                else:
                    await until(lambda: b.replica.failed is not None)
                    assert await b.bodies() == [b"both", b"own"]
                    assert (await b.status())["state"] == "failed"

    if not works:
        (tmp_path / "b").mkdir()
        (tmp_path / "b" / "tails").write_text("a file where the folder should be")
    asyncio.run(story())


def test_a_slave_that_cannot_reach_its_master_says_so_with_the_address(tmp_path: Path) -> None:
    async def story() -> None:
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            address = f"127.0.0.1:{closed.getsockname()[1]}"
            lonely = f"it cannot reach its master at {address}: Connection refused"
            async with running(settings(tmp_path, "b", broker_role=SLAVE, ha_master_address=address)) as b:
                await until(lambda: b.roles.remark == lonely)
                assert (await b.status())["remark"] == lonely
        async with running(settings(tmp_path, "c", broker_role=SLAVE)) as c:
            assert c.roles.remark == "no name server has named a master for it to follow"
        async with name_server(tmp_path) as (names, _):
            slave = settings(tmp_path, "b", broker_role=SLAVE, namesrv_addr=(names,))
            async with running(settings(tmp_path, "a", broker_role=ASYNC, namesrv_addr=(names,))), running(slave) as b:
                await until(lambda: b.replica.following)
                assert b.roles.remark == ""

    asyncio.run(story())
