"""The window before a fault: what it stops, when it ends, and what it leaves behind."""

import asyncio
from dataclasses import replace

import pytest

from checkers.facts.faults.risk_windows import risk_window_in
from lab.recording.journal import Journal
from lab.stages.loading.send_watch import JournalSends
from nemesis.catalogue import CatalogueError, parse
from nemesis.fault import Verified
from nemesis.flaws import InjectorFlaw
from nemesis.injectors.watching import SendsSeen
from nemesis.timing.risk_window import ATTEMPTS, SENDS
from nemesis.world import InjectorError
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import fault_run, run

TO_FOLLOWER = ("broker-a-0", "broker-a-1")
ENOUGH = SendsSeen((0,) * SENDS, SENDS)


class LoadedWorld(FakeWorld):
    """Notes what was cut and held at each look at its sends."""

    def __init__(self, seen=ENOUGH):
        super().__init__()
        self.world = replace(self.world, sends=self)
        self._seen = seen
        self.looks = []

    def watch(self, groups):
        def look():
            self.looks.append((self.network.lost(), set(self.disks.armed)))
            return self._seen

        return look


@pytest.mark.parametrize(
    ("fault", "stays_cut"),
    [("kill:{}", False), ("pause:{}", False), ("power:{}", True), ("destroy:{},rejoin=yes", True)],
)
def test_replication_stays_cut_only_for_a_lost_host(fault, stays_cut):
    fake = LoadedWorld()
    one = fault_run(fake, fault.format("broker-a-0") + ",window=replication")

    async def both():
        return await one.inject(), fake.network.lost(), await one.heal()

    injected, lost, healed = asyncio.run(both())
    in_window, held = fake.looks[0]
    assert (TO_FOLLOWER in in_window, held) == (True, set())
    assert all(source == "broker-a-0" and peer.startswith("broker") for source, peer in in_window)
    assert (TO_FOLLOWER in lost, TO_FOLLOWER in injected.cut) == (stays_cut, stays_cut)
    assert (injected.verified, healed.verified, fake.network.cuts) == (Verified.TRUE, Verified.TRUE, {})
    window = risk_window_in(injected.evidence)
    assert (window.groups, window.end <= injected.t_begun_ns) == (("broker-a",), True)


def test_held_fsyncs_leave_the_network_alone():
    fake = LoadedWorld()
    injected, _ = run(fake, "power:broker-a-0,window=fsync")
    assert fake.looks[0] == (frozenset(), {"broker-a-0"})
    assert risk_window_in(injected.evidence).stopped == "fsync"


def test_a_window_without_sends_is_opened_again_and_does_not_prevent_the_fault():
    injected, _ = run(LoadedWorld(SendsSeen((), 0)), "kill:broker-a-0,window=replication,longest=1ms")
    assert (injected.verified, len(risk_window_in(injected.evidence).earlier)) == (Verified.TRUE, ATTEMPTS - 1)


@pytest.mark.parametrize(
    ("target", "older", "repetitions"), [("all", 1, ATTEMPTS - 1), ("all", 0, 1), ("master", 1, 0)]
)
def test_a_window_is_repeated_if_only_some_disks_may_have_the_last_message(target, older, repetitions):
    fake = LoadedWorld(SendsSeen((-(10**9),) * SENDS, 0, older))
    injected, _ = run(fake, f"power:{target},window=fsync,longest=1ms")
    assert len(risk_window_in(injected.evidence).earlier) == repetitions
    assert risk_window_in(injected.evidence).may_be_stuck is (repetitions == ATTEMPTS - 1)


def test_a_repeated_window_opens_between_two_sends():
    class BusyWorld(LoadedWorld):
        """A send is under way until the lab has looked three times while no fsync is held."""

        idle_looks = 0

        def watch(self, groups):
            def look():
                self.idle_looks += not self.disks.armed
                is_busy = self.idle_looks < 3
                return SendsSeen((-(10**9),) * SENDS, 0, is_busy) if self.disks.armed else SendsSeen((0,), not is_busy)

            return look

    window = risk_window_in(run(BusyWorld(), "power:all,window=fsync,longest=10ms")[0].evidence)
    assert (window.may_be_stuck, len(window.earlier)) == (False, 2)


def test_a_window_whose_cut_did_nothing_is_not_proven():
    injected, _ = run(LoadedWorld(), "kill:broker-a-0,window=replication", (InjectorFlaw.NO_CUT,))
    assert injected.verified is Verified.FALSE


@pytest.mark.parametrize("stopped", ["replication", "fsync"])
def test_a_fault_that_fails_closes_its_window(stopped):
    async def refuse(*_):
        raise InjectorError("the disk is full")

    fake = LoadedWorld()
    fake.disks.arm = refuse
    injected = asyncio.run(fault_run(fake, f"power:broker-a-0,window={stopped}").inject())
    assert (injected.verified, fake.network.cuts, fake.disks.armed) == (Verified.FALSE, {}, set())


@pytest.mark.parametrize(
    ("spec", "advice"),
    [
        ("kill:leader,window=fsync", "use power"),
        ("kill:leader,window=replicaton", "did you mean replication"),
        ("kill:leader,window=replication,signal=TERM", "leave out"),
        ("destroy:leader,window=replication", "rejoin=yes"),
        ("power:all,longest=100ms", "add one"),
        ("power:all,window=fsync,longest=2s", "to 1s"),
    ],
)
def test_a_window_that_cannot_work_is_refused(spec, advice):
    with pytest.raises(CatalogueError, match=advice):
        parse(spec)


def test_only_new_sends_to_the_watched_groups_are_counted(tmp_path):
    journal = Journal(tmp_path / "journal", 0)
    journal.write(0, "invoke", "send", "old", queue="T/broker-a/0")
    look = JournalSends([journal.path]).watch(["broker-a"])
    new = journal.write(1, "invoke", "send", "new", queue="T/broker-a/0")
    journal.write(2, "invoke", "send", "elsewhere")
    for process, (value, group) in enumerate({"old": "a", "new": "a", "elsewhere": "b"}.items()):
        journal.write(process, "ok", "send", value, queue=f"T/broker-{group}/0")
    journal.close()
    assert look() == look() == SendsSeen((new["time"],), 1, acknowledged_older=1)
