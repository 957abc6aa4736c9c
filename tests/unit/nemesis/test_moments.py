"""Faults that wait for a moment: whom they hit, and what they say when nothing happens."""

import asyncio
import dataclasses

import pytest

from nemesis.catalogue import CatalogueError, parse
from nemesis.fault import Verified
from nemesis.targets import names_clients
from nemesis.timing.log_pattern import LogPattern
from nemesis.waiting import await_election_target
from nemesis.world import Election, Moment, NodeState, Sighting
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import run

VOTED = (Moment.VOTER, Election("broker-a-1", "broker-a", 7))
ELECTED = (Moment.ELECTED, Election("broker-b-1", "broker-b", 9))


def test_the_next_voter_is_killed_and_returns() -> None:
    """Whoever gives its vote next; the record says in which term."""
    fake = FakeWorld()
    fake.elections.coming = [ELECTED, VOTED]
    injected, healed = run(fake, "kill:voter")
    assert (injected.verified, healed.verified) == (Verified.TRUE, Verified.TRUE)
    assert injected.targets == healed.targets == ("broker-a-1",)
    assert injected.evidence["elections"] == [{"node": "broker-a-1", "term": 7}]
    assert fake.processes.incarnations["broker-a-1"] == 2
    assert fake.elections.coming == [ELECTED]


def test_the_next_leader_is_cut_off() -> None:
    """Of the asked group; the cut is the one around that node."""
    fake = FakeWorld()
    fake.elections.coming = [ELECTED]
    injected, _ = run(fake, "partition:isolate:broker-b/elected")
    assert fake.elections.asked == [(Moment.ELECTED, "broker-b")]
    assert injected.verified is Verified.TRUE
    assert injected.targets == ("broker-b-1",)
    assert all("broker-b-1" in pair for pair in injected.cut)


@pytest.mark.parametrize("kind", ["kill", "destroy", "pause", "blackhole"])
def test_each_kind_that_waits_takes_its_time(kind: str) -> None:
    """Whom it hits, and that the record tells how it was asked."""
    fake = FakeWorld()
    fake.elections.coming = [VOTED]
    injected, _ = run(fake, f"{kind}:voter,after=1ms")
    assert injected.verified is Verified.TRUE
    assert injected.targets == ("broker-a-1",)
    assert (injected.kind, injected.asked) == (kind, "voter,after=1ms")


def test_one_word_waits_and_another_does_not() -> None:
    """Named nodes go with it."""
    fake = FakeWorld()
    fake.elections.coming = [VOTED]
    injected, _ = run(fake, "pause:voter+broker-b-0,after=1ms")
    assert injected.targets == ("broker-a-1", "broker-b-0")
    assert injected.asked == "voter+broker-b-0,after=1ms"


def test_any_fault_comes_at_such_a_moment() -> None:
    """Whomever it hits; it is healed like the fault that it is."""
    fake = FakeWorld()
    fake.elections.coming = [VOTED]
    injected, healed = run(fake, "partition:[[broker-a-0],[broker-b-0]],when=voter,after=1ms")
    assert (injected.verified, healed.verified) == (Verified.TRUE, Verified.TRUE)
    assert injected.cut == {("broker-a-0", "broker-b-0"), ("broker-b-0", "broker-a-0")}
    assert injected.asked == "[[broker-a-0],[broker-b-0]],when=voter,after=1ms"
    assert fake.network.cuts == {}


@pytest.mark.parametrize(
    ("spec", "left"),
    [
        ("remove:broker-a-0", ("broker-a-0", True, "")),
        ("remove:broker-a-0,stop=no,by=elected", ("broker-a-0", False, "broker-a-1")),
    ],
)
def test_a_new_leader_is_asked_before_it_has_committed_anything(spec: str, left: tuple[str, bool, str]) -> None:
    """The wish goes to whoever is elected next; the one taken out may go on."""
    fake = FakeWorld()
    fake.elections.coming = [(Moment.ELECTED, Election("broker-a-1", "broker-a", 8))]
    injected, _ = run(fake, spec)
    assert injected.verified is Verified.TRUE
    assert injected.asked == spec.removeprefix("remove:")
    assert fake.members.left == [left]


@pytest.mark.parametrize(
    ("spec", "words"), [("kill:voter", "gave its vote"), ("partition:isolate-elected", "won an election")]
)
def test_a_moment_that_does_not_come_is_no_proof(spec: str, words: str) -> None:
    """Nothing was hurt, and the record says why."""
    fake = FakeWorld()
    injected, _ = run(fake, spec)
    assert injected.verified is Verified.FALSE
    assert words in str(injected.evidence["reason"])
    assert set(fake.processes.states.values()) == {NodeState.RUNNING}
    assert fake.network.cuts == {}


@pytest.mark.parametrize(
    "spec", ["kill:voter", "partition:isolate-voter", "line:voter", "unplug:voter", "power:all,when=voter"]
)
def test_while_it_waits_nothing_is_broken_and_the_record_says_so(spec: str) -> None:
    """Or what goes wrong meanwhile would be put down to it."""
    fake = FakeWorld()
    begun: list[int] = []

    async def comes(moment: Moment, group: str) -> Election:
        begun.append(fake.now_ns())
        return VOTED[1]

    fake.elections.next = comes
    injected, _ = run(fake, spec)
    assert injected.verified is Verified.TRUE
    assert begun[0] < injected.value()["t_begun"] < injected.t_done_ns


class Watch:
    """Sees broker-b-1 in every state at once, or nobody ever."""

    def __init__(self, *, sees: bool = True) -> None:
        self.sees = sees
        self.asked: list[tuple[object, tuple[str, ...]]] = []

    async def lagging(self, state, nodes):
        self.asked.append((state, tuple(nodes)))
        return Sighting("broker-b-1", "it") if self.sees else await asyncio.Event().wait()

    logged = lagging

    async def elected(self, group, nodes):
        return Election((await self.lagging(group, nodes)).node, "broker-b", 3)


def watched(*, sees: bool = True) -> FakeWorld:
    fake = FakeWorld()
    fake.world = dataclasses.replace(fake.world, watch=Watch(sees=sees), elections=None)
    return fake


@pytest.mark.parametrize(
    ("spec", "word"),
    [
        ("power:that-node,when=catching-up", "catching-up"),
        ("partition:isolate-that-node,when=behind", "behind"),
        ("line:that-node,delay=40ms,when=elected", "elected"),
        ("pause:that-node,when=log:[WRN] a=b: client*gone,after=1ms", "log"),
    ],
)
def test_the_node_of_a_moment_is_hit_on_a_system_without_election_logs(spec: str, word: str) -> None:
    injected, healed = run(watched(), spec)
    assert (injected.verified, healed.verified) == (Verified.TRUE, Verified.TRUE)
    assert injected.targets == ("broker-b-1",)
    assert (injected.evidence["moment"]["word"], injected.evidence["moment"]["node"]) == (word, "broker-b-1")
    assert f"{injected.kind}:{injected.asked}" == spec
    assert not names_clients(spec)


@pytest.mark.parametrize(
    ("of", "nodes"),
    [("broker-b-1", ("broker-b-1",)), ("broker-b", ("broker-b-0", "broker-b-1")), ("broker-b/slaves", ("broker-b-1",))],
)
def test_only_the_nodes_of_the_option_are_watched(of: str, nodes: tuple[str, ...]) -> None:
    fake = watched()
    injected, _ = run(fake, f"kill:broker-a/master,when=behind,of={of}")
    assert injected.targets == ("broker-a-0",)
    assert fake.world.watch.asked == [("behind", nodes)]


def test_a_watched_node_must_exist() -> None:
    with pytest.raises(CatalogueError, match="unknown target broker-a-7"):
        parse("kill:one,when=behind,of=broker-a-7").check_names(["broker-a-0"], ["broker-a"])


@pytest.mark.parametrize(("target", "questions"), [("that-node", 0), ("broker-a/leader", 1)])
def test_nodes_are_asked_after_the_moment_only_if_the_target_is_a_role(target: str, questions: int) -> None:
    """A silent node delays the answer by seconds, and the moment would be over."""
    fake = watched()
    asked_late = []
    roles = fake.role_reports.roles

    async def counted():
        asked_late.append(bool(fake.world.watch.asked))
        return await roles()

    fake.role_reports.roles = counted
    assert run(fake, f"kill:{target},when=behind")[0].verified is Verified.TRUE
    assert sum(asked_late) == questions


@pytest.mark.parametrize(("within", "words"), [("1ms", "within 0.001 s"), ("9999s", "before the load ended")])
def test_a_missed_moment_is_named_and_leaves_nothing_to_heal(within: str, words: str) -> None:
    fake = watched(sees=False)
    if "load" in words:
        fake.world.ledger.end_waiting()
    injected, healed = run(fake, f"partition:isolate-that-node,when=catching-up,within={within}")
    assert injected.evidence["error"] == "MomentMissedError"
    assert injected.evidence["reason"] == f"nobody was catching up {words}"
    assert (injected.targets, healed.done, fake.network.cuts) == ((), "nothing to heal", {})


@pytest.mark.parametrize(
    ("pattern", "line", "matches"),
    [
        ("[INF] Catchup*done", b"12:00 [INF] Catchup for 'x' done in 3 ms", True),
        ("done*Catchup", b"Catchup done", False),
        ("aa*aa", b"aaa", False),
        ("snapshot|d\u00e9but", "\xff d\u00e9but".encode(), True),
        ("a*" * 99 + "b", b"a" * 1_000_000, False),
    ],
    ids=range(5),
)
def test_a_pattern_finds_its_pieces_in_order(pattern: str, line: bytes, matches: bool) -> None:
    assert LogPattern.parse(pattern).matches(line) is matches


def test_where_nobody_elects_nothing_is_waited_for() -> None:
    """Such a world has no such moments."""
    fake = FakeWorld()
    fake.world = dataclasses.replace(fake.world, elections=None)
    assert run(fake, "kill:elected")[0].verified is Verified.UNSUPPORTED


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ("kill:leader,after=1s", "after counts from a moment"),
        ("kill:elected,after=soon", "not a time such as 200ms"),
        ("partition:halves,after=1s", "after counts from a moment"),
        ("partition:halves,when=later", "when=later"),
        ("remove:follower,by=somebody", "by=somebody"),
        ("kill:that-node", "that-node is the node of a moment"),
        ("kill:one,of=broker-a-1", "of belongs to a moment"),
        ("kill:elected,within=5s", "within belongs to a moment"),
        ("kill:one,when=behind,within=0s", "leaves no time"),
        ("kill:one,when=behind,of=elected", "names no nodes"),
        ("kill:one,when=behind,of=", "an empty target"),
        ("kill:one,when=behind:x", "when=behind:x"),
        ("kill:one,when=catchingup", "did you mean catching-up"),
        ("kill:one,when=log", "matches every line"),
        ("kill:one,when=log:a|*", "matches every line"),
        ("kill:one,when=log:(a.*)+b", "not a regular expression"),
        ("kill:one,when=log:one, two", "a comma ends the pattern"),
        (f"kill:one,when=log:{'a' * 201}", "at most 200"),
        ("remove:elected", "remove cannot wait for an election"),
        ("transfer:broker-a/voter", "transfer cannot wait for an election"),
    ],
)
def test_what_cannot_be_meant_is_refused(spec: str, words: str) -> None:
    """With the option and a right way."""
    with pytest.raises(CatalogueError, match=words):
        parse(spec)


def test_a_target_waits_for_the_election_of_each_group_that_it_names():
    class EachGroupElects:
        async def next(self, moment, group):
            return Election(f"{group}-1", group, 2)

    world = dataclasses.replace(FakeWorld().world, elections=EachGroupElects())
    target, _ = asyncio.run(await_election_target("broker-a/elected+broker-b/elected", world))
    assert target == "broker-a-1+broker-b-1"


@pytest.mark.parametrize(("asking_s", "is_late"), [(0, False), (3, True)])
@pytest.mark.parametrize("spec", ["kill:broker-a/master", "destroy:broker-a/master", "promote:broker-a/slave"])
def test_a_fault_that_strikes_seconds_after_its_moment_has_tested_nothing(spec, asking_s, is_late):
    fake = FakeWorld()
    fake.elections.coming = [VOTED]
    roles = fake.role_reports.roles

    async def slow_roles():
        fake.ticks += asking_s * 10**9
        return await roles()

    fake.role_reports.roles = slow_roles
    injected, healed = run(fake, f"{spec},when=voter")
    last = injected if injected.permanent else healed
    assert (last.verified, bool(last.no_effect)) == (Verified.TRUE, is_late)
