"""The compose driver of RocketMQ, against brokerlab's own nodes on the loopback interface, and with given settings."""

import asyncio
import contextlib
import json
from dataclasses import replace
from pathlib import Path

import pytest

from lab.systems.compose.drivers.interface import Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.services import RunningService, Service, Volume
from lab.systems.rocketmq.apache import controller_port, raft_port
from lab.systems.rocketmq.compose import COMPOSE_DRIVER
from lab.systems.rocketmq.compose.calls import Calls
from lab.systems.rocketmq.compose.definitions import configuration_path
from lab.systems.rocketmq.compose.guarantee import promise_of, weakest_settings, weakness_remarks
from lab.systems.system_files.api import Node, NoSuchTopic, NotStored, Settings
from nodes.config import FlushDiskType
from nodes.remoting.codes import RequestCode
from tests.unit.nodes.acl_files import home
from tests.unit.nodes.broker_support import SLAVE, SYNC, eight_ports, name_server, running, settings, until, until_true

LOOPBACK = "127.0.0.1"
BROKER_COMMAND = ("sh", "mqbroker", "-c", "/etc/broker.conf")
ACCOUNTS = "accounts:\n  - {accessKey: operator, secretKey: the-secret, admin: true}\n"


def broker(folder, name, name_server_address, **more):
    return running(settings(folder, name, listen_port=eight_ports() + 2, namesrv_addr=(name_server_address,), **more))


def service_at(name, address, **fields):
    port = int(address.rpartition(":")[2])
    return RunningService(Service(name, name, "image", **fields), LOOPBACK, (port,))


async def survey(services):
    """Survey until the brokers have registered."""
    recognized = {name: one.ports for name, one in services.items() if one.ports}
    surveys = []

    async def is_ready():
        with contextlib.suppress(NotReadyError):
            surveys.append(await asyncio.to_thread(COMPOSE_DRIVER.survey, recognized, services))
        return bool(surveys)

    await until_true(is_ready, "the survey has succeeded")
    return surveys[0]


def system_and_nodes(found, services):
    roles = {}
    for name, member in found.members.items():
        roles.setdefault(member.role, {})[name] = LOOPBACK
    nodes = {
        name: Node(
            name, LOOPBACK, Path(), Path(), roles["broker"], Settings(), roles=roles, partitions=found.partitions
        )
        for name in roles["broker"]
    }
    return COMPOSE_DRIVER.system(found, {name: one.service for name, one in services.items()}), nodes


async def create(system, node):
    async def is_created():
        with contextlib.suppress(Exception):
            await system.create(node, "orders")
            return True
        return False

    await until_true(is_created, "the topic is created")


@contextlib.asynccontextmanager
async def two_groups(folder):
    """A SYNC_MASTER with a slave, a master that syncs its disk, and a name server that no broker knows."""
    async with contextlib.AsyncExitStack() as stack:
        used, _ = await stack.enter_async_context(name_server(folder / "used"))
        unused, _ = await stack.enter_async_context(name_server(folder / "unused"))

        async def start(name, **more):
            return await stack.enter_async_context(broker(folder, name, used, **more))

        master = await start("a", broker_role=SYNC)
        slave = await start("a-s", broker_role=SLAVE, ha_master_address=master.ha_address)
        other = await start("b", broker_name="broker-b", flush_disk_type=FlushDiskType.SYNC_FLUSH)
        await until(lambda: master.in_sync == 1, "the slave follows")
        services = {"used": service_at("used", used), "unused": service_at("unused", unused)}
        for name, node in (("a", master), ("a-s", slave), ("b", other)):
            mount = Volume("bind", f"/project/{name}.conf", "/etc/broker.conf")
            services[name] = service_at(name, node.address, argv=BROKER_COMMAND, volumes=(mount,))
        yield services


def test_a_cluster_is_surveyed_written_and_read(tmp_path):
    async def story():
        async with two_groups(tmp_path) as services:
            assert await asyncio.to_thread(COMPOSE_DRIVER.recognize, services["used"], services["used"].ports[0])
            found = await survey(services)
            roles = {name: member.role for name, member in found.members.items()}
            assert roles == {"used": "nameserver", "a": "broker", "a-s": "broker", "b": "broker"}
            assert (found.partitions, list(found.left_out)) == (2, ["unused"])
            system, nodes = system_and_nodes(found, services)
            promise = system.promise(found.settings, 3)
            assert (promise.copies, promise.synced, promise.to_sync) == (1, False, {"flushDiskType": "SYNC_FLUSH"})
            definitions = {name: one.service for name, one in services.items()}
            advice = COMPOSE_DRIVER.advice(found, definitions, "flushDiskType", "SYNC_FLUSH")
            assert advice == "Set `flushDiskType=SYNC_FLUSH` in /project/a.conf and /project/a-s.conf."

            with pytest.raises(NoSuchTopic):
                await system.status(nodes["a"], "orders")
            await create(system, nodes["a"])
            client = await system.client([nodes["a"]])
            with pytest.raises(NotStored):
                await client.send("unknown", b"0", 30, 0)
            assert [await client.send("orders", b"%d" % number, 30, number % 2) for number in range(3)] == [0, 0, 1]
            assert (await client.ends("orders", 0), await client.read("orders", 0, 9, 1)) == ((0, 2), [(0, b"1")])
            assert [(one.body, one.partition) for one in await client.stored("orders")] == [
                (b"0", 0), (b"2", 0), (b"1", 1),
            ]  # fmt: skip
            await client.close()
            own, foreign = await system.status(nodes["a-s"], "orders")
            assert (own.leader, own.position, own.members) == ("a", 2, ["a", "a-s"])
            assert (foreign.leader, foreign.members) == (None, ["b"])

            starting = replace(service_at("c", "none:0"), ports=(), commands=[BROKER_COMMAND])
            recognized = {name: one.ports for name, one in services.items()}
            with pytest.raises(NotReadyError, match="c runs RocketMQ, and does not answer yet"):
                await asyncio.to_thread(COMPOSE_DRIVER.survey, recognized, services | {"c": starting})
            twice = {"again": services["a"].ports}
            with pytest.raises(UnsupportedError, match="a and again are all masters of broker-a"):
                await asyncio.to_thread(COMPOSE_DRIVER.survey, recognized | twice, services | {"again": services["a"]})

    asyncio.run(story())


def test_the_access_key_comes_from_the_mounted_accounts_and_a_missing_one_is_asked_for(tmp_path):
    async def story():
        guarded = {"acl_enable": True, "rocketmq_home": home(tmp_path, ACCOUNTS)}
        async with name_server(tmp_path) as (address, _), broker(tmp_path, "a", address, **guarded) as node:
            services = {"names": service_at("names", address), "a": service_at("a", node.address)}
            with pytest.raises(UnsupportedError, match=r"a refuses .* write `x-brokerlab: "):
                await survey(services)
            mount = Volume("bind", str(tmp_path / "conf/plain_acl.yml"), "/opt/rocketmq/conf/plain_acl.yml")
            services["a"] = service_at("a", node.address, volumes=(mount,))
            found = await survey(services)
            assert COMPOSE_DRIVER.passwords(services["a"].service) == {"the-secret"}
            assert "the-secret" not in repr(found)
            system, nodes = system_and_nodes(found, services)
            await create(system, nodes["a"])
            client = await system.client([nodes["a"]])
            assert await client.send("orders", b"signed", 30, 0) == 0
            await client.close()

    asyncio.run(story())


SYNC_5 = {"brokerRole": "SYNC_MASTER", "inSyncReplicas": "1", "flushDiskType": "ASYNC_FLUSH"}
POOL = "transientStorePoolEnable"
TO_SYNC = {"flushDiskType": "SYNC_FLUSH"}
CONTROLLED = {"allAckInSyncStateSet": "false", "minInSyncReplicas": "1", "flushDiskType": "ASYNC_FLUSH"}
ALL_ACK = {"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"}


@pytest.mark.parametrize(
    ("mode", "masters", "copies", "needed", "synced", "advice"),
    [
        ("master-slave", [{"brokerRole": "SYNC_MASTER", "flushDiskType": "ASYNC_FLUSH"}], 2, 2, False, TO_SYNC),
        ("master-slave", [SYNC_5], 1, 1, False, TO_SYNC),
        ("master-slave", [SYNC_5 | {"inSyncReplicas": "2"} | TO_SYNC], 1, 2, True, {}),  # no slave has synced
        ("master-slave", [SYNC_5 | TO_SYNC, SYNC_5 | {"inSyncReplicas": "2"}], 1, 1, False, TO_SYNC),
        ("master-slave", [TO_SYNC | {POOL: "true"}], 1, 1, True, {}),  # SYNC_FLUSH waits despite the pool
        ("dledger", [TO_SYNC], 2, 2, False, {}),
        ("controller", [CONTROLLED], 1, 1, False, TO_SYNC | ALL_ACK),
        ("controller", [ALL_ACK | TO_SYNC], 2, 2, False, {}),
    ],
)  # fmt: skip
def test_the_promise_is_that_of_the_weakest_master(mode, masters, copies, needed, synced, advice):
    promise = promise_of(mode, weakest_settings(mode, masters), 3, {})
    assert (promise.copies, promise.needs["replica"], promise.synced) == (copies, needed, synced)
    assert {**promise.to_sync, **promise.to_copy} == advice


def test_a_sync_master_that_waits_for_nobody_gets_a_remark():
    assert "inSyncReplicas=2" in weakness_remarks("master-slave", SYNC_5, 2)[-1]
    assert "inSyncReplicas" not in weakness_remarks("master-slave", SYNC_5 | {"inSyncReplicas": "2"}, 2)[-1]


@pytest.mark.parametrize(
    ("command", "path"),
    [
        (["sh", "mqbroker", "-n", "names:9876", "-c", "/a.conf"], "/a.conf"),
        (["sh", "-c", "sleep 5 && ./mqbroker -c ../conf/a.conf; echo"], "../conf/a.conf"),
        (["./docker-entrypoint.sh", "broker", "--configFile", "/a.conf"], "/a.conf"),
        (["sh", "-c", "sh mqbroker -n names:9876"], ""),
    ],
)
def test_the_file_of_a_broker_is_that_of_its_own_option(command, path):
    assert configuration_path([command]) == path


def test_a_broker_without_a_file_is_told_to_get_one():
    found = Survey("RocketMQ", {"b": Member("broker", 1, b"", {"configuration": ""})}, {})
    advice = COMPOSE_DRIVER.advice(found, {"b": Service("b", "b", "image")}, "flushDiskType", "SYNC_FLUSH")
    assert advice.endswith("a new file, which you mount into b and name there with `-c FILE`.")


def status_of_first(monkeypatch, mode, answers):
    """Return the status of b0 in a group of two, which answers each kind of request with the next of its bodies."""

    async def answer(self, address, command):
        bodies = answers.get(command.code, [{}])
        body = bodies.pop(0) if len(bodies) > 1 else bodies[0]
        return command.reply(ext={"offset": "7"}, body=(body if isinstance(body, str) else json.dumps(body)).encode())

    monkeypatch.setattr(Calls, "answer", answer)
    facts = {"mode": mode, "group": "g", "raft_group": "g", "raft_port": "40911"}
    members = {f"b{number}": Member("broker", 1, b"", facts | {"raft_id": f"n{number}"}) for number in range(2)}
    system = COMPOSE_DRIVER.system(
        Survey("RocketMQ", members, {}), {name: Service(name, name, "image") for name in members}
    )
    node = Node("b0", "at-0", Path(), Path(), {"b0": "at-0", "b1": "at-1"}, Settings())
    (status,) = asyncio.run(system.status(node, "orders"))
    return status.leader, status.term, status.position


@pytest.mark.parametrize(
    ("leader", "role", "terms", "expected"),
    [
        ("n0", "SYNC_MASTER", (3, 3), "b0"),
        ("n0", "SLAVE", (3, 3), None),  # elected, but the broker has not taken over yet
        ("n0", "SYNC_MASTER", (2, 3), None),
        ("n1", "SLAVE", (3, 3), "b1"),
        (None, "SLAVE", (3, 3), None),
    ],
)
def test_a_dledger_member_names_a_leader_only_within_one_term(leader, role, terms, expected, monkeypatch):
    answers = {
        raft_port.HEART_BEAT: [{"code": raft_port.EXPIRED_TERM, "term": term} for term in terms],
        raft_port.METADATA: [{"code": raft_port.OK, "peers": {}, "leaderId": leader}],
        RequestCode.GET_BROKER_CONFIG: [f"brokerRole={role}\n"],
    }
    assert status_of_first(monkeypatch, "dledger", answers) == (expected, 3, 7)


@pytest.mark.parametrize(
    ("broker_id", "epochs", "copies_from", "expected"),
    [(0, (2, 2), "", "b0"), (0, (1, 2), "", None), (1, (2, 2), "at-1:10912", "b1"), (-1, (2, 2), "at-1:10912", None)],
)
def test_a_slave_with_a_controller_follows_the_broker_that_it_copies(
    broker_id, epochs, copies_from, expected, monkeypatch
):
    tables = [{"epochList": [{"epoch": epoch}], "maxOffset": 0, "brokerId": broker_id} for epoch in epochs]
    link = {"haClientRuntimeInfo": {"masterAddr": copies_from}}
    answers = {controller_port.GET_EPOCHS: tables, RequestCode.GET_BROKER_HA_STATUS: [link]}
    assert status_of_first(monkeypatch, "controller", answers) == (expected, 2, 7)
