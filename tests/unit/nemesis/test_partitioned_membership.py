"""Changes of members and leaders where several partitions share their brokers: each partition must show them."""

import asyncio
import dataclasses

import pytest

from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.world import Configuration, Part, Role, RoleReport
from tests.unit.nemesis.fake_world import FakeWorld

BROKERS = ("broker-a-0", "broker-a-1", "broker-a-2")
PARTITIONS = ("partition-0", "partition-1", "partition-2")


class Partitions:
    """Roles and members of three brokers that lead one partition each. No change reaches the `stuck` partitions."""

    def __init__(self, stuck):
        self.changing = [name for name in PARTITIONS if name not in stuck]
        self.leaders = {name: (node, 1) for name, node in zip(PARTITIONS, BROKERS, strict=True)}
        self.voters = dict.fromkeys(PARTITIONS, frozenset(BROKERS))

    async def roles(self):
        def parts(node):
            led = self.leaders.items()
            return tuple(
                Part(name, Role.MASTER if node == leader else Role.SLAVE, term) for name, (leader, term) in led
            )

        return {
            node: RoleReport(node, node, "broker", Role.MASTER, kind="broker", parts=parts(node)) for node in BROKERS
        }

    async def configurations(self, group):
        return {node: Configuration(node, self.voters[group], frozenset(), True) for node in self.voters[group]}

    async def spare(self, group):
        return "broker-a-3" if group in PARTITIONS else None

    async def join(self, node):
        self.voters |= {name: self.voters[name] | {node} for name in self.changing}
        return "added"

    async def leave(self, node, stop, by):
        self.voters |= {name: self.voters[name] - {node} for name in self.changing}
        return "removed"

    async def transfer(self, node):
        self.leaders |= {name: (node, 2) for name in self.changing if self.leaders[name][0] != node}
        return "elected"


@pytest.mark.parametrize("spec", ["add", "add:partition-0", "remove:broker-a-0", "transfer:broker-a-0"])
@pytest.mark.parametrize(("stuck", "verified"), [((), Verified.TRUE), (("partition-1",), Verified.FALSE)])
def test_a_change_is_proven_only_if_every_partition_shows_it(spec, stuck, verified):
    partitions = Partitions(stuck)
    world = dataclasses.replace(FakeWorld().world, roles=partitions, members=partitions)
    record = asyncio.run(FaultRun("f1", parse(spec).fault(), world).inject())
    assert record.verified is verified, record.evidence
    assert record.done in ("added", "removed", "elected")
