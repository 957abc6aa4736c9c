"""Faults that are active at the same time neither undo each other nor spoil each other's proofs."""

import asyncio
from unittest import mock

import pytest

from nemesis.fault import Record, Verified
from nemesis.injectors.impairment import Impairment
from nemesis.world import (
    Canaries,
    NodeState,
    Share,
    WrongTime,
)
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import fault_run, run


def test_overlapping_partitions_heal_one_by_one() -> None:
    async def story() -> None:
        fake = FakeWorld()
        first = fault_run(fake, "partition:isolate:broker-a-0", "f1")
        second = fault_run(fake, "partition:isolate:broker-a-1", "f2")
        for half in (first.inject, second.inject):
            assert (await half()).verified is Verified.TRUE
        assert (await first.heal()).verified is Verified.TRUE
        assert ("broker-a-0", "client-1") not in fake.network.lost()
        assert ("broker-a-0", "broker-a-1") in fake.network.lost()
        assert (await second.heal()).verified is Verified.TRUE
        assert fake.network.lost() == frozenset()

    asyncio.run(story())


def test_a_line_is_mended_while_others_get_worse_and_better() -> None:
    """A look during which another fault begins or ends says nothing of whether this one has lasted."""

    async def story() -> Record:
        fake = FakeWorld()
        one = fault_run(fake, "line:all,delay=40ms")
        assert (await one.inject()).verified is Verified.TRUE
        lines = fake.lines.faults
        ledger = fake.world.ledger
        cross = fake.lines.cross
        slower = dict.fromkeys(lines["f1"], Impairment(delay_s=1.0))
        changes = iter([
            lambda: (lines.update(f2=slower), ledger.worsen("f2", slower)),
            lambda: (lines.pop("f2"), ledger.mend("f2")),
        ])  # fmt: skip

        async def meanwhile(meant, question):
            next(changes, lambda: None)()
            return await cross(meant, question)

        fake.lines.cross = meanwhile
        return await one.heal()

    healed = asyncio.run(story())
    assert healed.verified is Verified.TRUE, healed.evidence


OVERLAPPING = [
    ("clock:broker-a-0,step=30s", "clock:broker-a-0,step=-10s"),
    ("starve:broker-a-0,cpu=10%", "starve:broker-a-0,memory=256MB"),
    ("starve:broker-a-0,cpu=50%", "starve:broker-a-0,cpu=10%"),
    ("disk:broker-a-0,how=slow", "disk:broker-a-0,how=full"),
]


@pytest.mark.parametrize("first_heals_first", [True, False])
@pytest.mark.parametrize("specs", OVERLAPPING, ids=[one[0] for one in OVERLAPPING])
def test_a_healing_leaves_what_another_fault_does_to_the_same_part(
    specs: tuple[str, str], first_heals_first: bool
) -> None:
    """Or it would be on record as lasting, and the node would be well."""

    async def story() -> None:
        fake = FakeWorld()
        both = [fault_run(fake, spec, f"f{number}") for number, spec in enumerate(specs)]
        for one in both:
            assert (await one.inject()).verified is Verified.TRUE
        healed, lasting = both if first_heals_first else both[::-1]
        assert (await healed.heal()).verified is Verified.TRUE
        proof = await lasting.fault.prove_injected(fake.world)
        assert proof.verified is Verified.TRUE, proof.evidence
        last = await lasting.heal()
        assert last.verified is Verified.TRUE, last.evidence
        assert fake.world.ledger.active() == []
        assert fake.world.clocks.wrong.get("broker-a-0", WrongTime()) == WrongTime()
        assert fake.world.limits.shares.get("broker-a-0", Share()) == Share()

    asyncio.run(story())


def test_a_node_that_a_later_fault_destroyed_is_not_started_by_the_healing_of_the_first() -> None:
    async def story() -> None:
        fake = FakeWorld()
        first = fault_run(fake, "kill:broker-a-0", "f1")
        second = fault_run(fake, "destroy:broker-a-0", "f2")
        assert (await first.inject()).verified is Verified.TRUE
        assert (await second.inject()).verified is Verified.TRUE
        healed = await first.heal()
        assert healed.verified is Verified.TRUE
        assert healed.evidence["broker-a-0"] == "left to f2"
        assert fake.processes.states["broker-a-0"] is NodeState.DESTROYED

    asyncio.run(story())


@pytest.mark.parametrize("pause_heals_first", [True, False])
def test_a_node_that_was_paused_and_then_killed_is_started_by_the_later_fault(pause_heals_first: bool) -> None:
    async def story() -> None:
        fake = FakeWorld()
        pause = fault_run(fake, "pause:broker-a-0", "f1")
        kill = fault_run(fake, "kill:broker-a-0", "f2")
        assert (await pause.inject()).verified is Verified.TRUE
        assert (await kill.inject()).verified is Verified.TRUE
        order = (pause, kill) if pause_heals_first else (kill, pause)
        healed = {one: await one.heal() for one in order}
        assert [healed[one].verified for one in order] == [Verified.TRUE, Verified.TRUE]
        if pause_heals_first:
            assert healed[pause].evidence["broker-a-0"] == "left to f2"
        else:
            assert healed[pause].done == "broker-a-0 was killed and started again meanwhile"
        assert fake.processes.states["broker-a-0"] is NodeState.RUNNING
        assert fake.world.ledger.active() == []

    asyncio.run(story())


def test_the_healing_of_a_slow_disk_does_not_start_a_node_that_loses_power_meanwhile():
    async def story():
        fake = FakeWorld()
        disk = fault_run(fake, "disk:broker-a-0,how=slow")
        await disk.inject()
        roles = fake.role_reports.roles

        async def roles_after_power_cut():
            fake.role_reports.roles = roles
            await fault_run(fake, "power:broker-a-0", "f2").inject()
            return await roles()

        fake.role_reports.roles = roles_after_power_cut
        healed = await disk.heal()
        return healed.verified, fake.processes.state("broker-a-0")

    assert asyncio.run(story()) == (Verified.TRUE, NodeState.DEAD)


def test_of_two_faults_that_pull_a_line_of_one_host_at_once_one_does():
    """The kernel tells late that a carrier is gone: both pulled the same line, and one mended it for the other."""

    async def story():
        fake = FakeWorld()
        fake.world.cables.plugged = lambda host: (True, True)
        both = [fault_run(fake, "unplug:broker-a-0", name) for name in ("f1", "f2")]
        told = [await one.inject() for one in both]
        assert fake.world.cables.pulled == {("broker-a-0", 0)}
        await both[0].heal()
        again = await fault_run(fake, "unplug:broker-a-0", "f3").inject()
        return [str(one.evidence.get("reason", "")) for one in (*told, again)]

    assert asyncio.run(story()) == ["", "another fault has just unplugged a network interface of broker-a-0", ""]


def disturbed(fake, measure):
    """Return `measure`, during which another partition begins or ends, unless the network's lock keeps it waiting."""
    ledger = fake.world.ledger
    link = frozenset({("client-1", "client-2")})

    async def disturbed_measurement(*arguments):
        if ledger.network_lock.locked():
            return await measure(*arguments)
        if "other" in ledger.active():
            await fake.network.restore("other")
            ledger.restore("other")
        else:
            await fake.network.cut("other", link)
            ledger.cut("other", link)
        return await measure(*arguments)

    return disturbed_measurement


@pytest.mark.parametrize(("has_effect", "verified"), [(True, Verified.TRUE), (False, Verified.FALSE)])
def test_a_delay_is_measured_although_other_faults_keep_changing_the_network(has_effect, verified):
    fake = FakeWorld()
    fake.lines.cross = disturbed(fake, fake.lines.cross)
    if not has_effect:
        fake.lines.worsen = mock.AsyncMock(return_value="nothing")
    assert asyncio.run(fault_run(fake, "line:broker-a-0,delay=40ms").inject()).verified is verified


@pytest.mark.parametrize("spec", ["power:broker-a-0", "partition:isolate:broker-a-0", "unplug:broker-a-0"])
@pytest.mark.parametrize(
    ("wrongly_cut", "verified"), [((), Verified.TRUE), ([("broker-b-0", "broker-b-1")], Verified.FALSE)]
)
def test_links_are_measured_although_other_faults_keep_changing_them(spec, wrongly_cut, verified):
    fake = FakeWorld()
    fake.network.stuck = frozenset(wrongly_cut)
    fake.network.matrix = disturbed(fake, fake.network.matrix)
    assert [record.verified for record in run(fake, spec)] == [verified, verified]


def test_a_power_cut_is_proven_although_its_disk_is_destroyed_while_the_links_are_probed():
    fake = FakeWorld()
    measure = fake.network.matrix

    async def measurement_with_destruction(expected_cut):
        fake.disks.canaries = mock.AsyncMock(return_value=Canaries(synced=False, unsynced=False))
        return await measure(expected_cut)

    fake.network.matrix = measurement_with_destruction
    assert asyncio.run(fault_run(fake, "power:broker-a-0").inject()).verified is Verified.TRUE
