"""Degraded links in a real network: both emulators have the same effect, the effect is proven, and flawed ones are
noticed."""

import asyncio
import random
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.hosts.networking.hosts import HostInterfaces, Hosts
from lab.hosts.networking.links import LabLinks, Netem, PacketRelay
from lab.hosts.networking.network import LabNetwork
from lab.hosts.privileges import abilities
from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from nemesis.injectors.impairment import UNIMPAIRED
from nemesis.world import ProofTimeouts, World
from tests.live.conftest import NAMES
from tests.live.fixed_roles import FixedRoles

pytestmark = pytest.mark.live("line")

LONG = ProofTimeouts(line_s=60, matrix_s=60)
SHORT = ProofTimeouts(line_s=0.1)
"""For proofs that must fail: they look once more."""

SPECS = (
    "line:master,delay=20ms,jitter=5ms",
    "line:master,way=out,loss=30%",
    "line:master,to=slave,duplicate=10%",
    "line:master+client-1,delay=10ms,reorder=25%",
    "line:slave,way=in,rate=10mbit",
)


def world(cluster, patience=LONG):
    network = cluster.network
    return World(
        network,
        cluster.supervisor,
        FixedRoles(cluster),
        random.Random(1),
        time.monotonic_ns,
        patience,
        lines=network.lines,
    )


@pytest.mark.parametrize("emulator", [Netem, PacketRelay])
@pytest.mark.parametrize("spec", SPECS)
def test_a_line_suffers_as_asked_and_is_mended(with_cluster, spec, emulator):
    if emulator is Netem and not abilities.ability("netem").ok:
        pytest.skip("this kernel has no netem; only the packet relay is tested")

    async def story(cluster):
        cluster.network.lines = LabLinks(cluster.hosts, [emulator])
        fault_run = FaultRun("f1", parse(spec).fault(), world(cluster))
        for record in (await fault_run.inject(), await fault_run.heal()):
            assert record.verified is Verified.TRUE, record.evidence
        assert await cluster.network.baseline() == []

    with_cluster(story)


def test_a_partition_is_proven_beside_a_slow_and_lossy_line(with_cluster):
    async def story(cluster):
        around = world(cluster)
        degraded = FaultRun("f1", parse("line:master,delay=60ms,loss=50%").fault(), around)
        cut = FaultRun("f2", parse("partition:one-way-out:slave").fault(), around)
        for half in (degraded.inject, cut.inject, cut.heal):
            record = await half()
            assert record.verified is Verified.TRUE, (record.kind, record.action, record.evidence)
        pairs = {pair: around.ledger.impairment_on(pair) for pair in cut.injected.cut}
        await asyncio.gather(*(around.lines.cross(pairs, UNIMPAIRED) for _ in range(3)))  # they need no common port
        assert (await degraded.heal()).verified is Verified.TRUE

    with_cluster(story)


@pytest.mark.flaws
@pytest.mark.parametrize("flaw", [InjectorFlaw.NO_WORSEN, InjectorFlaw.HALF_WORSEN, InjectorFlaw.NO_MEND])
@pytest.mark.parametrize("what", ["delay=2ms", "loss=3%"])
def test_a_line_that_lies_is_found_out(with_cluster, flaw, what):
    async def story(cluster):
        fault_run = FaultRun(
            "f1", parse(f"line:master,{what}").fault(), with_flawed_injectors(world(cluster, SHORT), (flaw,))
        )
        injected = await fault_run.inject()
        healed = await fault_run.heal()
        lied = healed if flaw is InjectorFlaw.NO_MEND else injected
        assert lied.verified is Verified.FALSE, lied.evidence

    with_cluster(story)


def test_a_second_line_takes_over_and_an_open_connection_goes_on():
    async def story(hosts, network):
        around = world(SimpleNamespace(network=network, supervisor=None), LONG)
        around = replace(around, cables=HostInterfaces(hosts))
        fault_run = FaultRun("f1", parse("unplug:master").fault(), around)
        for half in (fault_run.inject, fault_run.heal):
            record = await half()
            assert record.verified is Verified.TRUE, record.evidence
            assert await network.flow("client-1", "node-1")

    async def whole():
        hosts = Hosts.build(NAMES, lines=2)
        network = LabNetwork(hosts)
        try:
            await network.open()
            await story(hosts, network)
        finally:
            network.close()
            hosts.close()

    asyncio.run(whole())
