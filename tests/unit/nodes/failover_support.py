"""Runs whole brokers in virtual time, and replaces their master in each of the three ways that there are."""

import asyncio
import selectors
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random

import pytest

from nodes.broker.broker import Broker
from nodes.log import EventLog
from nodes.remoting.client import RemotingClient
from nodes.remoting.codes import RequestCode
from nodes.remoting.pop import PopRequest, decode_popped
from tests.unit.nodes.broker_support import ASYNC, SLAVE, SYNC, FlushDiskType, LoopClock, Node, settings, until
from tests.unit.nodes.forgetful_disk import ForgetfulDisk, Keep
from tests.unit.nodes.group_support import Group, crash, group_host

ROOT = Path("/stores")
every_failover = pytest.mark.parametrize("failover", ["power loss", "promotion", "election"])


class _SkippingSelector(selectors.DefaultSelector):
    """Adds the time for which the loop would wait to `now`, if no socket is ready."""

    now = 0.0

    def select(self, timeout=None):
        ready = super().select(0)
        if ready or timeout == 0:
            return ready
        self.now += timeout
        return []


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock jumps to the next timer. Loopback sockets and disks in memory need no time."""

    def __init__(self):
        self._skipping = _SkippingSelector()
        super().__init__(self._skipping)

    def time(self):
        return self._skipping.now

    async def getaddrinfo(self, host, port, **options):
        raise AssertionError(f"{host} would be looked up in a thread")


def run_virtually(story):
    """Run a coroutine in virtual time and return its result; an exception in any callback fails it."""
    errors = []
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.get_loop().set_exception_handler(lambda _, context: errors.append(context))
        result = runner.run(story)
    assert errors == []
    return result


class SettableClock(LoopClock):
    """The wall clock of all brokers of a test."""

    ahead_ms = 0

    def now_ms(self):
        return round(1_800_000_000_000 + self._loop.time() * 1000) + self.ahead_ms


class Brokers:
    """One broker, a master with a slave, or a group of three. `master` is the node that serves now."""

    def __init__(self, failover, more):
        self.failover = failover
        self.clock = SettableClock()
        self.more = {"flush_interval_commit_log": 500, "flush_disk_type": FlushDiskType.SYNC_FLUSH, **more}
        self.group = Group(ROOT, **self.more)
        self.host = group_host()
        self.nodes = self.group.nodes
        self.disks = {}
        self.starts = 0
        self.master_name = "n0"

    @property
    def master(self):
        return self.nodes[self.master_name]

    @property
    def others(self):
        return [node for node in self.nodes.values() if node is not self.master]

    async def start(self, name, **more):
        self.starts += 1
        if self.failover == "election":
            config = self.group.config(name, **more)
        else:
            config = settings(ROOT, name, broker_ip1=self.host, **{**self.more, **more})
        disk = self.disks.setdefault(name, ForgetfulDisk())
        broker = Broker(config, EventLog(name), disk=disk, clock=self.clock, rng=Random(self.starts))
        await broker.open()
        pushed = []
        self.nodes[name] = Node(broker, RemotingClient(on_request=lambda _, asked: pushed.append(asked)), pushed)

    async def open(self):
        if self.failover == "election":
            for name in self.group.initial:
                await self.start(name)
            self.master_name = await self.group.leader()
        elif self.failover == "promotion":
            await self._start_pair("n0", "n1")
        else:
            await self.start("n0", broker_role=ASYNC)

    async def _start_pair(self, master, slave):
        await self.start(master, broker_role=self.more.get("broker_role", SYNC))
        await self.start(slave, broker_role=SLAVE, ha_master_address=self.nodes[master].ha_address)
        self.master_name = master
        await until(lambda: self.master.in_sync == 1, "the slave follows")

    async def kill(self, name):
        """Cut the power of a node: what it has not synced is lost."""
        node = self.nodes.pop(name)
        survivor = self.disks[name].survivor(Keep.NOTHING, 0)
        if self.failover != "election":
            if node.roles.primary is not None:
                await node.roles.primary.stop()
            if node.roles.replica is not None:
                node.roles.replica.stop()
        await crash(node)
        self.disks[name] = survivor

    async def replace_master(self):
        """End the master without warning, wait for the next one, and start the old one again."""
        old = self.master_name
        await self.kill(old)
        if self.failover == "election":
            self.master_name = await self.group.leader()
            await self.start(old)
        elif self.failover == "promotion":
            slave = "n1" if old == "n0" else "n0"
            if slave in self.nodes:
                node = self.nodes.pop(slave)
                await node.client.close()
                await node.broker.close()
            await self._start_pair(slave, old)
        else:
            await self.open()

    async def create_topic(self, topic="T", queues=1, **more):
        fields = {"topic": topic, "readQueueNums": queues, "writeQueueNums": queues, **more}
        return await self.master.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)

    async def send(self, *bodies, **more):
        for body in bodies:
            answer = await self.master.send(body, **more)
            assert answer.code == 0, answer.remark
        return answer

    async def ask_pop(self, group="g", topic="T", **more):
        return await self.master.ask(RequestCode.POP_MESSAGE, PopRequest(group, topic, **more).fields(0))

    async def pop(self, **more):
        """Return the messages of one POP, each with its receipt."""
        answer = await self.ask_pop(**more)
        assert answer.code in (0, 210), answer.remark
        return decode_popped(answer.ext, answer.body, "broker-a")

    async def ack(self, receipt, group="g", topic="T"):
        return (await self.master.ask(RequestCode.ACK_MESSAGE, receipt.ack_fields(group, topic))).code

    async def change(self, receipt, invisible_ms):
        fields = receipt.change_fields("g", "T", invisible_ms)
        return await self.master.ask(RequestCode.CHANGE_MESSAGE_INVISIBLETIME, fields)


@asynccontextmanager
async def brokers(failover="power loss", queues=1, **more):
    """Run brokers with the topic T while the block is executed."""
    cluster = Brokers(failover, more)
    try:
        await cluster.open()
        assert (await cluster.create_topic(queues=queues)).code == 0
        await asyncio.sleep(0.1)  # slaves get the topic
        yield cluster
    finally:
        for name in list(cluster.nodes):
            await cluster.kill(name)


def now():
    return asyncio.get_running_loop().time()
