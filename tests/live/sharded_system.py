"""A system file with two roles and several partitions, made of the tiny broker of the first system file.

Each partition lies on one shard, as a topic of its own. Clients first greet a locator, which stores nothing.
"""

import contextlib
import sys

from brokerlab.system import NoSuchTopic, NotStored, Program, Promise, Role, Status
from lab.systems.starter import system as starter


def shard_of(node, partition):
    """Return the name and the address of the shard that holds a partition."""
    shards = list(node.roles["shard"].items())
    return shards[partition % len(shards)]


class System:
    election_s = None
    partitioned = True
    roles = (Role("shard", after=["locator"]), Role("locator", 2, stores=False))

    def promise(self, settings, node_count):
        return Promise(copies=1, synced=False, needs={"locator": 1})

    def program(self, node):
        argv = [sys.executable, "-P", starter.__file__, node.address, node.store, "false"]
        return Program(argv, port=starter.PORT, ping=b'["count", "ping"]\n')

    def create(self, node, topic):
        """The lab asks the first shard, and faults have not begun, so this one reaches all others."""
        for partition in range(node.partitions):
            with starter.Client(shard_of(node, partition)[1]) as client:
                client.ask("create", f"{topic}/{partition}")

    def status(self, node, topic):
        statuses = []
        with starter.Client(node.address) as client:
            for partition in range(node.partitions):
                name = shard_of(node, partition)[0]
                count = client.ask("count", f"{topic}/{partition}")
                if name == node.name and count is None:
                    raise NoSuchTopic(topic)
                statuses.append(Status(name, members=[name], position=count))
        return statuses

    def client(self, nodes):
        for address in nodes[0].roles["locator"].values():
            with contextlib.suppress(OSError), starter.Client(address):
                return Client(nodes[0])
        raise OSError("no locator answers")


class Client:
    def __init__(self, node):
        self.node = node
        self.shards = {}

    def shard(self, partition):
        if partition not in self.shards:
            self.shards[partition] = starter.Client(shard_of(self.node, partition)[1])
        return self.shards[partition]

    def send(self, topic, body, timeout_s, partition):
        try:
            shard = self.shard(partition)
        except OSError as error:
            raise NotStored(error) from None
        return shard.send(f"{topic}/{partition}", body, timeout_s)

    def ends(self, topic, partition):
        return self.shard(partition).ends(f"{topic}/{partition}")

    def read(self, topic, position, limit, partition):
        return self.shard(partition).read(f"{topic}/{partition}", position, limit)

    def close(self):
        for shard in self.shards.values():
            shard.close()
