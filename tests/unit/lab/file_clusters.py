"""A cluster of a system file without hosts or processes: its nodes are entries in a table, and its messages a file."""

import asyncio
import contextlib
import time
from types import SimpleNamespace
from unittest import mock

from lab.cli.options.plan_with_options import tables_of
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import NodeState, PortState

SYSTEM = """\
import logging, pickle, zlib
from pathlib import Path
from brokerlab.system import *

class System:
    election_s = 5
    partitioned = True
    roles = [Role("server", after=["keeper"]), Role("keeper", 2, restarts=True)]
    settings = {"file": "store/log", "coding": "plain", "topic.ttl": 1, "client.linger": 0}
    def promise(self, settings, nodes):
        return Promise(1, True)
    def program(self, node):
        return Program(["sleep", "60"], 7000, b"ping")
    def create(self, node, topic):
        pass
    def status(self, node, topic):
        return [Status(f"server-{number % 3 + 1}") for number in range(node.partitions)]
    def leads(self, node):
        return node.name == "keeper-2"
    def client(self, nodes):
        return Client(min(nodes, key=lambda node: node.name))

CODINGS = {
    "plain": (bytes, bytes),
    "hex": (lambda data: data.hex().encode(), lambda data: bytes.fromhex(data.decode())),
    "compressed": (lambda data: zlib.compress(data)[::-1], lambda data: zlib.decompress(data[::-1])),
}

class Client:
    def __init__(self, node):
        self.path = node.folder / node.settings["file"]
        self.encode, self.decode = CODINGS[node.settings["coding"]]
    def all(self):
        return pickle.loads(self.decode(self.path.read_bytes())) if self.path.exists() else {}
    def send(self, topic, body, timeout_s, partition):
        messages = self.all()
        messages.setdefault(partition, []).append(body)
        self.path.write_bytes(self.encode(pickle.dumps(messages)))
        return len(messages[partition]) - 1
    def ends(self, topic, partition):
        return 0, len(self.all().get(partition, ()))
    def read(self, topic, position, limit, partition):
        return list(enumerate(self.all()[partition]))[position:][:limit]
    def close(self):
        pass
"""
LEADERS = 'Status(f"server-{number % 3 + 1}")'
"""The text of `SYSTEM` that says who leads the partition `number`."""


def checked(folder, changes=(), plan="", **options):
    """Check a plan for `SYSTEM`, in which each key of ``changes`` is replaced by its value."""
    text = SYSTEM
    for old, new in dict(changes).items():
        assert old in text
        text = text.replace(old, new, 1)
    (folder / "mine.py").write_text(text)
    (folder / "mine.toml").write_text(f'[cluster]\nsystem = "mine.py"\n{plan}')
    return check_tables(*tables_of(folder / "mine.toml", RunOptions(**options)))


class Processes:
    """Nodes that start and end at once. `started` lists every start."""

    def __init__(self):
        self.states = {}
        self.started = []
        self.on_start = asyncio.Event()
        self.on_exit = None
        self.starts = {}

    async def open(self, on_exit):
        self.on_exit = on_exit

    async def spawn(self, spec):
        spec.store.mkdir(parents=True)
        (spec.store / "pid").write_text("1")
        await self.start(spec.name)

    async def start(self, node):
        self.states[node] = NodeState.RUNNING
        self.started.append(node)
        self.starts.setdefault(node, []).append(len(self.started))
        self.on_start.set()
        return f"started {node}"

    async def kill(self, node, cause):
        self.exit(node, expected=True)

    def exit(self, node, *, expected=False):
        self.states[node] = NodeState.DEAD
        self.on_start.clear()
        self.on_exit(SimpleNamespace(node=node, expected=expected, incarnation=self.started.count(node)))

    async def ready(self, node, timeout_s):
        assert self.states[node] is NodeState.RUNNING

    async def port(self, node, timeout_s):
        return PortState.ANSWERS if self.states[node] is NodeState.RUNNING else PortState.REFUSES

    def nodes(self):
        return list(self.states)

    def incarnation(self, node):
        return self.started.count(node)

    def spec(self, node):
        return SimpleNamespace(container=None, port=7000, is_program=False)

    def state(self, node):
        return self.states.get(node, NodeState.ABSENT)

    def running_pids(self):
        return {node: 2**22 + 1 for node, state in self.states.items() if state is NodeState.RUNNING}  # no process


def cluster_of(checked_plan, folder):
    """Return the cluster of a plan, which is not open yet."""
    processes = Processes()
    hosts = checked_plan.topology.hosts
    infrastructure = mock.AsyncMock(
        clock=time,
        hosts=SimpleNamespace(address=lambda name: f"127.0.0.{hosts.index(name) + 1}", enter=lambda name: None),
        processes=processes,
        open=processes.open,
        store_of=lambda node: None,
        begin_sampling=lambda *functions: None,
    )
    return TestCluster(checked_plan, RunDir.create(folder, "run"), infrastructure=infrastructure)


def with_cluster(folder, story, changes=(), plan="", **options):
    """Return the result of an asynchronous function that gets an open cluster; `checked` takes the other arguments."""
    cluster = cluster_of(checked(folder, changes, plan, **options), folder)

    async def whole():
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(cluster.close)
            await cluster.open()
            return await story(cluster)

    with (
        mock.patch("lab.systems.system_files.adapter.probe_port", mock.AsyncMock(return_value=PortState.ANSWERS)),
        mock.patch("lab.systems.system_files.adapter.POLL_S", 0.01),
    ):
        return asyncio.run(whole())
