"""Power cuts and failing disks: their proofs, and the state in which they leave a node."""

import asyncio
import itertools
from dataclasses import replace

import pytest

from nemesis.fault import Verified
from nemesis.world import DiskProbe, InjectorError, NodeState
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import fault_run, run


@pytest.mark.flaws
def test_a_power_cut_after_which_nothing_is_missing_is_not_proven():
    fake = FakeWorld()
    fake.disks.keeps = True
    injected, healed = run(fake, "power:all")
    assert (injected.verified, healed.verified) == (Verified.FALSE, Verified.TRUE)
    assert injected.evidence["broker-a-0"]["unsynced_file"] == "there"


@pytest.mark.parametrize("error", [None, InjectorError("no nftables"), OSError("no memory")])
def test_nobody_syncs_while_the_power_goes(error, monkeypatch):
    """And a cut that fails leaves the nodes as they were."""
    fake = FakeWorld()
    cut = fake.network.cut
    seen = []

    async def late(fault_id, pairs):
        seen.extend(fake.processes.states[node] for node in ("broker-a-0", "broker-a-1"))
        if error is not None:
            raise error
        return await cut(fault_id, pairs)

    monkeypatch.setattr(fake.network, "cut", late)
    record = asyncio.run(fault_run(fake, "power:all").inject())
    assert seen == [NodeState.PAUSED, NodeState.PAUSED]
    assert (record.verified is Verified.TRUE) is (error is None)
    left = NodeState.DEAD if error is None else NodeState.RUNNING
    assert {fake.processes.states[node] for node in ("broker-a-0", "broker-a-1")} == {left}
    assert not fake.disks.armed


def test_a_failed_power_cut_resumes_its_nodes_although_no_disk_can_be_disarmed(monkeypatch):
    fake = FakeWorld()

    async def refuse(*_):
        raise InjectorError("refused")

    monkeypatch.setattr(fake.network, "cut", refuse)
    monkeypatch.setattr(fake.disks, "disarm", refuse)
    assert asyncio.run(fault_run(fake, "power:all").inject()).verified is not Verified.TRUE
    assert {fake.processes.states[node] for node in ("broker-a-0", "broker-a-1")} == {NodeState.RUNNING}


def test_a_disk_that_cannot_be_armed_leaves_the_syncs_of_the_others_working(monkeypatch):
    fake = FakeWorld()
    arm = fake.disks.arm

    async def arm_only_one(node, tail):
        if fake.disks.armed:
            raise InjectorError("the disk is full")
        await arm(node, tail)

    monkeypatch.setattr(fake.disks, "arm", arm_only_one)
    record = asyncio.run(fault_run(fake, "power:all,tail=torn").inject())
    assert (record.verified is Verified.TRUE, len(fake.disks.unsynced), fake.disks.armed) == (False, 1, set())


def test_a_damaged_tail_is_not_proven_where_everything_was_synced():
    fake = FakeWorld()
    fake.disks.unsynced_bytes = 0
    injected, healed = run(fake, "power:all,tail=zeroed")
    assert (injected.verified, healed.verified) == (Verified.FALSE, Verified.TRUE)


def test_a_drawn_crash_state_is_told_and_is_proven_where_everything_was_synced():
    def chosen(seed, spec="power:all,state=any"):
        fake = FakeWorld(seed)
        fake.disks.unsynced_bytes = 0
        injected, _ = run(fake, spec)
        assert injected.verified is Verified.TRUE
        assert injected.evidence["replay"] == {"state": str(injected.evidence["crash_state"])}
        return injected.evidence["crash_state"]

    assert chosen(1) == chosen(1) != chosen(2)
    assert chosen(3, "power:all,state=42") == 42


def test_nodes_without_disks_of_their_own_lose_no_power():
    fake = FakeWorld()
    fake.world = replace(fake.world, disks=None)
    record, _ = run(fake, "power:all")
    assert record.verified is Verified.UNSUPPORTED
    assert set(fake.processes.states.values()) == {NodeState.RUNNING}
    assert fake.world.ledger.active() == []


def test_a_node_that_gave_up_over_its_disk_is_started_anew_unless_another_fault_holds_it():
    async def story(fake, held):
        disk = fault_run(fake, "disk:broker-a-0,how=fail-syncs")
        await disk.inject()
        fake.role_reports.gave_up["broker-a-0"] = 1
        if held:
            await fault_run(fake, "kill:broker-a-0", "f2").inject()
        healed = await disk.heal()
        assert healed.verified is Verified.TRUE, healed.evidence
        assert healed.evidence.get("restarted", []) == ([] if held else ["broker-a-0"])
        return fake.processes.state("broker-a-0"), fake.processes.incarnation("broker-a-0")

    assert asyncio.run(story(FakeWorld(), held=False)) == (NodeState.RUNNING, 2)
    assert asyncio.run(story(FakeWorld(), held=True)) == (NodeState.DEAD, 1)


def test_the_healing_of_a_disk_names_the_node_that_had_exited():
    async def story(fake):
        disk = fault_run(fake, "disk:broker-a-0,how=fail-syncs")
        await disk.inject()
        fake.processes.states["broker-a-0"] = NodeState.DEAD
        return await disk.heal()

    assert asyncio.run(story(FakeWorld())).evidence["exited"] == ["broker-a-0"]


def test_a_full_disk_is_proven_although_its_node_has_just_made_room():
    fake = FakeWorld()
    disks = fake.world.failing
    look = disks.look
    after_deletions = [DiskProbe(answered=True)]

    async def look_after_deletion(node, timeout_s):
        return after_deletions.pop() if after_deletions else await look(node, timeout_s)

    disks.look = look_after_deletion
    injected = asyncio.run(fault_run(fake, "disk:broker-a-0,how=full").inject())
    assert (injected.verified, after_deletions) == (Verified.TRUE, [])


def test_a_node_that_gave_up_is_started_anew_though_it_says_so_late():
    async def story():
        fake = FakeWorld()
        fake.world = replace(fake.world, patience=replace(fake.world.patience, resume_s=30.0))
        disk = fault_run(fake, "disk:broker-a-0,how=fail-syncs")
        await disk.inject()
        fake.role_reports.gave_up["broker-a-0"] = 1
        roles = fake.role_reports.roles
        looks = itertools.count()

        async def late():
            found = await roles()
            silent = replace(found["broker-a-0"], alive=False, gave_up=False)
            return found if next(looks) else {**found, "broker-a-0": silent}

        fake.role_reports.roles = late
        await disk.heal()
        return fake.processes.incarnation("broker-a-0")

    assert asyncio.run(story()) == 2


def test_a_node_that_is_silent_after_its_disk_is_well_again_does_not_make_the_fault_longer():
    """What it owes then is owed from the healing on."""

    async def story():
        fake = FakeWorld()
        disk = fault_run(fake, "disk:broker-a-0,how=hung")
        await disk.inject()
        roles = fake.role_reports.roles
        asked = []

        async def hanging():
            asked.append(fake.now_ns())
            found = await roles()
            return {**found, "broker-a-0": replace(found["broker-a-0"], alive=False)}

        fake.role_reports.roles = hanging
        return (await disk.heal()).t_done_ns, asked

    healed_ns, asked = asyncio.run(story())
    assert healed_ns < asked[0]
