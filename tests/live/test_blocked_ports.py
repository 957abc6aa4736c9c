"""The fault block in a real network: only the port is lost, the effect is proven, and a flawed injector is noticed."""

import random
import time

import pytest

from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from nemesis.world import ProofTimeouts, World
from tests.live.conftest import PORT
from tests.live.fixed_roles import FixedRoles

pytestmark = pytest.mark.live


def blocking(cluster, port=PORT, flaws=(), matrix_s=60):
    network = cluster.network
    patience = ProofTimeouts(matrix_s=matrix_s)
    roles = FixedRoles(cluster)
    world = World(
        network, cluster.supervisor, roles, random.Random(1), time.monotonic_ns, patience, ports=network.ports
    )
    return FaultRun("f1", parse(f"block:brokers,port={port}").fault(), with_flawed_injectors(world, flaws))


def test_only_this_port_between_the_targets_is_lost_and_no_rule_stays(with_cluster):
    async def story(cluster):
        await cluster.start("node-1", "node-2")
        fault = blocking(cluster)
        is_answered = cluster.network.ports.is_answered
        injected = await fault.inject()
        assert injected.verified is Verified.TRUE, injected.evidence
        assert not await is_answered("node-2", "node-1", PORT)
        assert await is_answered("node-2", "node-1", PORT + 1)
        assert await is_answered("client-1", "node-1", PORT)
        assert await cluster.network.baseline() == [], "the proofs of other faults are not disturbed"
        assert (await fault.heal()).verified is Verified.TRUE
        assert await is_answered("node-2", "node-1", PORT)
        assert await cluster.network.baseline() == []

    with_cluster(story)


def test_a_port_at_which_nobody_listens_proves_nothing(with_cluster):
    async def story(cluster):
        await cluster.start("node-1", "node-2")
        injected = await blocking(cluster, PORT + 1).inject()
        assert injected.verified is Verified.FALSE
        assert "listens at port" in injected.evidence["reason"]

    with_cluster(story)


@pytest.mark.parametrize("flaw", [InjectorFlaw.NO_CUT, InjectorFlaw.HALF_CUT, InjectorFlaw.NO_RESTORE])
def test_an_injector_that_only_reports_its_work_is_noticed(with_cluster, flaw):
    async def story(cluster):
        await cluster.start("node-1")
        fault = blocking(cluster, flaws=(flaw,), matrix_s=0.1)
        injected = await fault.inject()
        healed = await fault.heal()
        assert (healed if flaw is InjectorFlaw.NO_RESTORE else injected).verified is Verified.FALSE

    with_cluster(story)
