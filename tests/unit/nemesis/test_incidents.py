"""Every fault, from asking to proven healing; and every lie of an injector, caught by the proof."""

import asyncio
import dataclasses
import itertools
from dataclasses import replace

import pytest

from nemesis.catalogue import parse
from nemesis.fault import Action, Record, UnsupportedError, Verified
from nemesis.flaws import ELECTED_INJECTIONS, HEALINGS, INJECTIONS, InjectorFlaw
from nemesis.injectors.impairment import ProbeResult
from nemesis.parsing.shape_parsing import SHAPES
from nemesis.resources.disk import TROUBLES
from nemesis.world import InjectorError, Matrix, NodeState, Pair, ProofTimeouts, Role
from tests.unit.nemesis.fake_world import HOSTS, FakeWorld
from tests.unit.nemesis.fault_runs import fault_run, run

CLOCKS = ("clock:master", "clock:master,step=-30s", "clock:all,drift=-5%", "clock:slave,skew=2s")
HUNGRY = ("starve:master", "starve:all,cpu=5%,memory=256MB", "starve:slave,memory=64MB")
SPECS = (
    "kill:master",
    "kill:all",
    "kill:namesrvs",
    "kill:all,signal=TERM",
    "power:master",
    "power:all",
    "power:all,tail=torn",
    *(f"disk:master,how={how}" for how in TROUBLES),
    "corrupt:slave",
    *CLOCKS,
    *HUNGRY,
    "destroy:master",
    "destroy:slave,rejoin=yes",
    "promote:slave",
    "pause:one",
    "line:master,delay=40ms,jitter=10ms,loss=5%",
    "line:master,to=slave,way=out,duplicate=50%,loss=50%",
    "line:client,rate=10mbit,reorder=25%",
    "unplug:master",
    *(f"partition:{shape}" for shape in SHAPES),
    "partition:isolate-master,clients=split,namesrvs=with",
    "partition:[[broker-a-0,client-1],[broker-a-1,client-2]]",
    "partition:[[client-1],[leader]]",
)


@pytest.mark.parametrize("spec", SPECS)
def test_a_fault_is_proven_when_injected_and_when_healed(spec: str) -> None:
    injected, healed = run(FakeWorld(), spec)
    assert injected.verified is Verified.TRUE, injected.evidence
    assert injected.targets
    assert healed.verified is Verified.TRUE, healed.evidence
    assert injected.t_done_ns < healed.t_done_ns


@pytest.mark.parametrize("spec", SPECS)
def test_after_healing_the_world_is_as_before(spec: str) -> None:
    fake = FakeWorld()
    run(fake, spec)
    assert fake.network.lost() == frozenset()
    assert fake.world.ledger.cut_links() == frozenset()
    if not parse(spec).permanent:
        assert set(fake.processes.states.values()) == {NodeState.RUNNING}
        assert fake.world.ledger.active() == []


@pytest.mark.parametrize(
    ("spec", "told"),
    [
        ("partition:isolate-master", "broker-a-0 cut off from 7 hosts"),
        (
            "partition:[[broker-a-0,client-1],[broker-a-1,client-2]]",
            "broker-a-0 and client-1 cut off from broker-a-1 and client-2",
        ),
        ("partition:[[client-1],[broker-a/leader]]", "client-1 cut off from broker-a-0"),
        (
            "partition:[[client-1,broker-b/master],[broker-a/brokers]]",
            "client-1 and broker-b-0 cut off from broker-a-0 and broker-a-1",
        ),
        (
            "partition:replication",
            "4 hosts do not reach the others of their group",
        ),
        ("partition:namesrvs", "namesrv-1 and namesrv-2 cut off, each by itself"),
        ("partition:one-way-in:master", "nothing reaches broker-a-0"),
        ("partition:one-way-out:master", "nothing comes from broker-a-0"),
        ("partition:one-way-in:master,clients=free", "nothing reaches broker-a-0 from 5 hosts"),
        ("partition:one-way-out:master,clients=free", "nothing comes from broker-a-0 to 5 hosts"),
        (
            "partition:[[broker-a-0,client-1],[client-1,broker-a-1]]",
            "only these reach each other: broker-a-0 and client-1; client-1 and broker-a-1",
        ),
        (
            "partition:ring",
            "each of 4 hosts hears a majority, and no two the same one",
        ),
        ("partition:bridge", "broker-b-0 cut off from broker-a-0 and broker-b-1; broker-a-1 hears both"),
        (
            "partition:halves",
            "4 hosts cut off from 4 hosts",
        ),
    ],
)
def test_a_partition_tells_who_is_cut_off_from_whom(spec: str, told: str) -> None:
    injected, healed = run(FakeWorld(), spec)
    assert injected.done == told
    assert healed.done == "all hosts reach each other again"


LINES = [f"line:master,{asked}" for asked in ("delay=3ms", "loss=5%", "duplicate=5%", "reorder=5%", "rate=10mbit")]
LINES += [f"line:broker-a-0,to=broker-a-1,{asked}" for asked in ("loss=2%", "duplicate=2%")]  # most others are well

LIES = [
    ("kill:master", InjectorFlaw.NO_KILL, Action.INJECT),
    ("kill:master", InjectorFlaw.NO_START, Action.HEAL),
    ("kill:master,signal=TERM", InjectorFlaw.NO_KILL, Action.INJECT),
    ("kill:master,signal=TERM", InjectorFlaw.KILL_UNASKED, Action.INJECT),
    ("power:all", InjectorFlaw.NO_POWER_CUT, Action.INJECT),
    ("power:master", InjectorFlaw.NO_CUT, Action.INJECT),
    ("power:master", InjectorFlaw.NO_RESTORE, Action.HEAL),
    ("power:master", InjectorFlaw.NO_START, Action.HEAL),
    *((f"disk:master,how={how}", InjectorFlaw.NO_DISK_FAULT, Action.INJECT) for how in TROUBLES),
    *((f"disk:master,how={how}", InjectorFlaw.NO_DISK_REPAIR, Action.HEAL) for how in TROUBLES),
    *((spec, InjectorFlaw.NO_CLOCK_FAULT, Action.INJECT) for spec in CLOCKS),
    *((spec, InjectorFlaw.NO_CLOCK_REPAIR, Action.HEAL) for spec in CLOCKS),
    *((spec, InjectorFlaw.NO_LIMIT, Action.INJECT) for spec in HUNGRY),
    *((spec, InjectorFlaw.NO_LIMIT_LIFTED, Action.HEAL) for spec in HUNGRY),
    ("corrupt:slave", InjectorFlaw.NO_CORRUPTION, Action.INJECT),
    ("corrupt:slave", InjectorFlaw.NO_RESTORATION, Action.HEAL),
    ("destroy:master", InjectorFlaw.NO_DESTROY, Action.INJECT),
    ("destroy:master", InjectorFlaw.KILL_WITHOUT_DESTROY, Action.INJECT),
    ("destroy:slave,rejoin=yes", InjectorFlaw.NO_START, Action.HEAL),
    ("promote:slave", InjectorFlaw.NO_PROMOTE, Action.INJECT),
    ("transfer:broker-a-1", InjectorFlaw.NO_TRANSFER, Action.INJECT),
    ("add:broker-a", InjectorFlaw.NO_ADD, Action.INJECT),
    ("add:broker-a,back=yes", InjectorFlaw.NO_REMOVE, Action.HEAL),
    ("remove:broker-a/follower", InjectorFlaw.NO_REMOVE, Action.INJECT),
    ("remove:broker-a/follower,back=yes", InjectorFlaw.NO_ADD, Action.HEAL),
    ("blackhole:leader", InjectorFlaw.NO_CUT, Action.INJECT),
    ("blackhole:leader", InjectorFlaw.NO_RESTORE, Action.HEAL),
    ("pause:one", InjectorFlaw.NO_PAUSE, Action.INJECT),
    *((spec, flaw, Action.INJECT) for spec in LINES for flaw in (InjectorFlaw.NO_WORSEN, InjectorFlaw.HALF_WORSEN)),
    ("unplug:all", InjectorFlaw.NO_UNPLUG, Action.INJECT),
    ("unplug:all", InjectorFlaw.NO_PLUG, Action.HEAL),
    *((spec, InjectorFlaw.NO_MEND, Action.HEAL) for spec in LINES),
    ("pause:one", InjectorFlaw.NO_RESUME, Action.HEAL),
    *((f"partition:{shape}", InjectorFlaw.NO_CUT, Action.INJECT) for shape in SHAPES),
    *((f"partition:{shape}", InjectorFlaw.NO_RESTORE, Action.HEAL) for shape in SHAPES),
    ("partition:halves", InjectorFlaw.HALF_CUT, Action.INJECT),
    ("partition:halves", InjectorFlaw.HALF_RESTORE, Action.HEAL),
]


@pytest.mark.flaws
@pytest.mark.parametrize(("spec", "flaw", "half"), LIES)
def test_an_injector_that_lies_is_caught(spec: str, flaw: InjectorFlaw, half: Action) -> None:
    injected, healed = run(FakeWorld(), spec, flaws=(flaw,))
    assert {Action.INJECT: injected, Action.HEAL: healed}[half].verified is Verified.FALSE
    if half is Action.HEAL:
        assert injected.verified is Verified.TRUE


def test_a_node_that_does_not_end_when_asked_was_killed_like_any_other():
    fake = FakeWorld()
    fake.processes.stubborn = ["broker-a-0"]
    injected, healed = run(fake, "kill:broker-a-0,signal=TERM")
    assert (injected.verified, healed.verified) == (Verified.FALSE, Verified.TRUE)
    assert injected.evidence["broker-a-0"]["ended_by"] == "SIGKILL"


@pytest.mark.flaws
def test_every_no_op_is_among_the_lies() -> None:
    assert {flaw for _, flaw, _ in LIES} == set(InjectorFlaw)
    assert {*INJECTIONS, *ELECTED_INJECTIONS, *HEALINGS} < set(InjectorFlaw)


@pytest.mark.flaws
def test_a_cut_that_only_new_connections_feel_is_not_proven() -> None:
    fake = FakeWorld()
    fake.network.established_leak = frozenset((a, b) for a in HOSTS for b in HOSTS if a != b)
    injected, _ = run(fake, "partition:halves")
    assert injected.verified is Verified.FALSE
    mismatches = injected.evidence["mismatches"]
    assert isinstance(mismatches, list)
    assert mismatches
    assert all("established flow: passes" in text for text in mismatches)


@pytest.mark.parametrize("how", ["lasts", "lapses", "cannot be seen"])
def test_a_cut_that_did_not_last_is_not_proven(how: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Somebody emptied the filter meanwhile: what the run survived was no partition. It is healed all the same."""

    async def story(fake: FakeWorld) -> Record:
        one = fault_run(fake, "partition:isolate-master")
        assert (await one.inject()).verified is Verified.TRUE
        if how == "lapses":
            fake.network.cuts.clear()
        measure = fake.network.matrix
        looks = 0

        async def blind(expected_cut: frozenset[Pair]) -> Matrix:
            nonlocal looks
            looks += 1
            if looks == 1:
                raise OSError("no more descriptors")
            return await measure(expected_cut)

        if how == "cannot be seen":
            monkeypatch.setattr(fake.network, "matrix", blind)
        return await one.heal()

    fake = FakeWorld()
    healed = asyncio.run(story(fake))
    assert healed.verified is (Verified.TRUE if how == "lasts" else Verified.FALSE)
    assert bool(healed.evidence.get("lapsed")) is (how == "lapses")
    assert fake.network.lost() == frozenset()
    assert fake.world.ledger.cut_links() == frozenset()


@pytest.mark.flaws
def test_one_direction_that_stays_lost_is_named() -> None:
    fake = FakeWorld()
    fake.network.stuck = frozenset({("broker-a-0", "client-1")})
    _, healed = run(fake, "partition:isolate:broker-a-0")
    assert healed.verified is Verified.FALSE
    assert "broker-a-0 -> client-1 new flow: lost" in str(healed.evidence["mismatches"])


@pytest.mark.flaws
def test_a_rule_left_behind_is_a_failed_healing() -> None:
    fake = FakeWorld()
    fake.network.left_rules = ["+ broker-a-0: -A INPUT -s 10.0.0.1 -j DROP"]
    _, healed = run(fake, "partition:halves")
    assert healed.verified is Verified.FALSE
    assert healed.evidence["mismatches"] == fake.network.left_rules


@pytest.mark.flaws
def test_a_promotion_without_a_new_epoch_is_not_proven() -> None:
    fake = FakeWorld()
    fake.role_reports.forgets_epoch = True
    injected, _ = run(fake, "promote:broker-a/slave")
    assert injected.verified is Verified.FALSE
    assert injected.evidence["broker-a-1"] == {"role": "master", "epoch": 1}


@pytest.mark.parametrize(
    ("spec", "state", "reason"),
    [
        ("kill:broker-a-0", NodeState.DEAD, "broker-a-0 is not running"),
        ("pause:broker-a-0", NodeState.PAUSED, "broker-a-0 is paused"),
        ("pause:broker-a-0", NodeState.DEAD, "broker-a-0 is dead"),
        ("destroy:broker-a-0", NodeState.DESTROYED, "broker-a-0 is destroyed already"),
        ("promote:broker-a-1", NodeState.RUNNING, ""),
        ("promote:broker-a-0", NodeState.RUNNING, "broker-a-0 is a master, not a slave"),
        ("kill:client-1", NodeState.RUNNING, "client-1 is not a process of this lab"),
        ("kill:broker-a/minority", NodeState.RUNNING, "2 brokers have no minority"),
    ],
)
def test_what_cannot_be_done_is_unverified_with_its_reason(spec: str, state: NodeState, reason: str) -> None:
    fake = FakeWorld()
    fake.processes.states["broker-a-0"] = state
    injected, healed = run(fake, spec)
    assert injected.verified is (Verified.FALSE if reason else Verified.TRUE)
    assert reason in str(injected.evidence.get("reason", ""))
    assert healed.verified is Verified.TRUE
    assert fake.processes.states["broker-a-0"] is state


def test_of_several_targets_the_refused_one_is_named_and_the_others_are_hit() -> None:
    fake = FakeWorld()
    fake.processes.states["broker-a-0"] = NodeState.DEAD
    injected, healed = run(fake, "kill:broker-a-0+broker-b-0")
    assert injected.verified is Verified.FALSE
    assert injected.targets == ("broker-b-0",)
    assert injected.evidence["refused"] == {"broker-a-0": "broker-a-0 is not running"}
    assert healed.targets == ("broker-b-0",)
    assert healed.verified is Verified.TRUE


def test_a_node_that_cannot_be_started_again_is_named_with_the_reason(monkeypatch):
    fake = FakeWorld()

    async def start(node):
        raise InjectorError(f"{node} cannot be started: no space left on device")

    monkeypatch.setattr(fake.processes, "start", start)
    _, healed = run(fake, "kill:master")
    assert healed.verified is Verified.FALSE
    assert healed.done == "refused: broker-a-0 cannot be started: no space left on device"


@pytest.mark.parametrize(("silent", "proven"), [(5, Verified.TRUE), (10**9, Verified.FALSE)])
def test_a_machine_that_stands_still_before_a_line_is_mended_is_no_line_that_lapsed(silent, proven):
    """Nothing arrives in time for a while there, and here never again."""

    async def story():
        fake = FakeWorld()
        fake.world = replace(fake.world, patience=replace(fake.world.patience, line_s=0.5))
        one = fault_run(fake, "line:all,delay=40ms")
        assert (await one.inject()).verified is Verified.TRUE
        cross = fake.lines.cross
        looks = itertools.count()

        async def late(meant, question):
            if next(looks) >= silent or not fake.lines.faults:
                return await cross(meant, question)
            return {pair: ProbeResult(1000, ()) for pair in meant}

        fake.lines.cross = late
        return await one.heal()

    assert asyncio.run(story()).verified is proven


@pytest.mark.parametrize("spec", ["kill:broker-a-0", "pause:broker-a-0"])
def test_a_second_healing_proves_again_instead_of_believing_the_first(spec: str) -> None:
    async def story() -> None:
        fake = FakeWorld()
        one = fault_run(fake, spec)
        assert (await one.inject()).verified is Verified.TRUE
        answering = fake.processes.deaf
        fake.processes.deaf = ["broker-a-0"]
        assert (await one.heal()).verified is Verified.FALSE
        assert (await one.heal()).verified is Verified.FALSE
        fake.processes.deaf = answering
        assert (await one.heal()).verified is Verified.TRUE

    asyncio.run(story())


def test_a_node_that_is_starting_is_paused_at_once() -> None:
    async def story() -> None:
        fake = FakeWorld()
        fake.world = replace(fake.world, patience=ProofTimeouts())
        fake.processes.starting["broker-a-0"] = 3
        pause = fault_run(fake, "pause:broker-a-0")
        injected = await pause.inject()
        assert injected.evidence["broker-a-0"] == {"stopped": True, "port": "refuses"}
        assert (injected.verified, (await pause.heal()).verified) == (Verified.TRUE, Verified.TRUE)

    asyncio.run(story())


def test_a_pause_of_a_node_that_never_serves_is_not_healed() -> None:
    async def story() -> None:
        fake = FakeWorld()
        fake.processes.starting["broker-a-0"] = 1_000_000
        pause = fault_run(fake, "pause:broker-a-0")
        await pause.inject()
        assert (await pause.heal()).verified is Verified.FALSE

    asyncio.run(story())


def test_targets_are_resolved_when_the_fault_happens() -> None:
    async def story() -> None:
        fake = FakeWorld()
        kill = fault_run(fake, "kill:broker-a/master")
        fake.role_reports.of["broker-a-0"] = (Role.SLAVE, 2)
        fake.role_reports.of["broker-a-1"] = (Role.MASTER, 2)
        assert (await kill.inject()).targets == ("broker-a-1",)

    asyncio.run(story())


@pytest.mark.parametrize(
    ("shape", "cuts_clients"),
    [("isolate-master", False), ("halves", False), ("isolate-master,clients=against", True), ("isolate-client", True)],
)
def test_clients_that_stay_connected_are_cut_off_only_on_request(shape: str, cuts_clients: bool) -> None:
    world = dataclasses.replace(FakeWorld().world, clients_stay_connected=True)
    asyncio.run(parse(f"partition:{shape}").fault().inject(world, "f1"))
    assert any(source.startswith("client") for source, _ in world.ledger.cut_links()) == cuts_clients


def test_a_world_without_the_injector_says_unsupported_and_a_broken_one_does_not_raise() -> None:
    async def story() -> None:
        fake = FakeWorld()

        async def no_injector(fault_id: str, pairs: object) -> str:
            raise UnsupportedError("no nftables here")

        async def broken(fault_id: str, pairs: object) -> str:
            raise OSError("boom")

        for injector, verified in ((no_injector, Verified.UNSUPPORTED), (broken, Verified.FALSE)):
            fake.network.cut = injector  # type: ignore[method-assign]
            record = await fault_run(fake, "partition:halves").inject()
            assert record.verified is verified
            assert record.value()["verified"] == verified.value
            assert fake.world.ledger.cut_links() == frozenset()

    asyncio.run(story())


def test_the_record_holds_what_the_history_needs() -> None:
    fake = FakeWorld()
    kill = fault_run(fake, "kill:broker-a-0")
    start = kill.start_value(Action.INJECT)
    named = {"id": "f1", "action": "inject", "kind": "kill", "asked": "broker-a-0"}
    assert start == named | {"effects": ["ends-process"], "needs": ["running-target"]}
    value = asyncio.run(kill.inject()).value()
    assert value.items() >= start.items()
    keys = "id action kind asked effects needs targets done t_done verified permanent evidence t_begun"
    assert list(value) == keys.split()
    assert value["targets"] == ["broker-a-0"]
    assert kill.open


def test_healing_what_was_never_injected_and_injecting_twice_are_refused() -> None:
    async def story() -> None:
        kill = fault_run(FakeWorld(), "kill:broker-a-0")
        assert (await kill.heal()).verified is Verified.FALSE
        assert (await kill.inject()).verified is Verified.TRUE
        assert (await kill.inject()).verified is Verified.FALSE

    asyncio.run(story())


def test_the_same_seed_hurts_the_same() -> None:
    records = [run(FakeWorld(seed), "partition:halves")[0] for seed in (5, 5, 6)]
    assert records[0].evidence["sides"] == records[1].evidence["sides"]
    assert records[0].evidence["sides"] != records[2].evidence["sides"]


@pytest.mark.parametrize(("more", "proven"), [([0.1], True), ([0.1] * 9, False)], ids=["at first", "always"])
def test_what_a_processor_had_given_before_the_limit_is_not_held_against_it(more, proven):
    fake = FakeWorld()
    fake.world.limits.more = more
    injected, _ = run(fake, "starve:broker-a-0,cpu=10%")
    assert injected.verified.value is proven


def test_a_second_line_that_was_plugged_in_a_moment_ago_is_one():
    """The kernel tells of a carrier when it comes to it."""
    fake = FakeWorld()
    looks = iter([(True, False)] * 2)
    plugged = fake.world.cables.plugged
    fake.world.cables.plugged = lambda host: next(looks, None) or plugged(host)
    assert run(fake, "unplug:master")[0].verified is Verified.TRUE
    fake.world.cables.plugged = lambda host: (True, False)
    assert "only one network interface" in str(run(fake, "unplug:master")[0].evidence)


@pytest.mark.parametrize("group", ["broker-a", "broker-b"])
def test_a_promotion_prefers_the_group_that_has_lost_its_master(group):
    fake = FakeWorld()
    run(fake, f"destroy:{group}/master")
    run(fake, "promote:slave")
    assert fake.role_reports.of[f"{group}-1"][0] is Role.MASTER
