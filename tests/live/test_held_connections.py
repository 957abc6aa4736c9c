"""The fault hold in a real network: a request that was given up arrives after its retry, and flaws are noticed."""

import asyncio
import random
import socket
import time
from contextlib import closing
from pathlib import Path

import pytest

from lab.hosts.networking.hosts import Hosts
from nemesis.catalogue import parse
from nemesis.fault import FaultRun, Verified
from nemesis.flaws import InjectorFlaw, with_flawed_injectors
from nemesis.world import ProofTimeouts, World
from tests.live.conftest import PORT
from tests.live.fixed_roles import FixedRoles

pytestmark = pytest.mark.live


def holding(cluster, fault_id="f1", flaws=(), line_s=60):
    network = cluster.network
    patience = ProofTimeouts(line_s=line_s)
    roles = FixedRoles(cluster)
    world = World(
        network, cluster.supervisor, roles, random.Random(1), time.monotonic_ns, patience, holds=network.holds
    )
    return FaultRun(fault_id, parse("hold:node-1,to=node-2").fault(), with_flawed_injectors(world, flaws))


def sysctl(hosts, host, name):
    with hosts.run_inside(host):
        return Path("/proc/sys/net/ipv4", name).read_text().strip()


def test_a_request_that_was_given_up_arrives_after_its_retry(with_cluster):
    async def story(cluster):
        loop = asyncio.get_running_loop()
        hosts = cluster.hosts
        listener = hosts.socket_in("node-1", socket.SOCK_STREAM)
        listener.bind((hosts.address("node-1"), PORT))
        listener.listen()

        async def sent(host, data):
            near = hosts.socket_in(host, socket.SOCK_STREAM)
            await loop.sock_connect(near, listener.getsockname())
            far, _ = await loop.sock_accept(listener)
            near.send(data)
            assert await loop.sock_recv(far, 9) == data
            return near, far

        old, old_far = await sent("node-2", b"hello")
        other, other_far = await sent("client-1", b"hello")
        fault = holding(cluster)
        injected = await fault.inject()
        assert (injected.verified, injected.evidence["connections"]) == (Verified.TRUE, 1), injected.evidence
        old.send(b"request")
        old.close()
        new, new_far = await sent("node-2", b"retry")
        other.send(b"not held")
        assert await loop.sock_recv(other_far, 9) == b"not held"
        with pytest.raises(BlockingIOError):
            old_far.recv(9)
        assert await cluster.network.baseline() == [], "the proofs of other faults are not disturbed"
        assert (await cluster.network.matrix(frozenset())).mismatches(frozenset()) == ()
        healed = await fault.heal()
        assert (healed.verified, healed.evidence["abandoned"], healed.no_effect) == (Verified.TRUE, 1, "")
        assert await loop.sock_recv(old_far, 9) == b"request"
        assert await cluster.network.baseline() == []
        assert sysctl(hosts, "node-2", "tcp_orphan_retries") == "0"
        for one in (listener, old_far, other, other_far, new, new_far):
            one.close()

    with_cluster(story)


def test_holds_that_overlap_are_proven_and_without_a_client_they_have_tested_nothing(with_cluster):
    async def story(cluster):
        first = holding(cluster)
        second = holding(cluster, "f2")
        records = [await first.inject(), await second.inject(), await first.heal(), await second.heal()]
        assert [record.verified for record in records] == [Verified.TRUE] * 4
        assert all("no client gave up" in record.no_effect for record in records[2:])

    with_cluster(story)


@pytest.mark.parametrize("flaw", [InjectorFlaw.NO_CUT, InjectorFlaw.NO_RESTORE])
def test_an_injector_that_only_reports_its_work_is_noticed(with_cluster, flaw):
    async def story(cluster):
        fault = holding(cluster, flaws=(flaw,), line_s=0.1)
        await fault.inject()
        assert (await fault.heal()).verified is Verified.FALSE

    with_cluster(story)


def test_hosts_can_have_the_tcp_of_linux():
    with closing(Hosts.build(["a"], fast_heal=False)) as linux, closing(Hosts.build(["a"])) as usual:
        assert sysctl(linux, "a", "tcp_retries2") != sysctl(usual, "a", "tcp_retries2") == "100"
