"""Membership changes: which leader is asked, when the request is repeated, and when it counts as done."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from types import SimpleNamespace
from typing import cast

import pytest

from lab.plan.plan import Plan
from lab.plan.topology import Group
from lab.stages.operations import members
from lab.stages.operations.members import Members
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.roles import Roles
from lab.stages.tested_cluster.running_cluster import RunningCluster
from lab.systems.interface.contract import Views
from lab.systems.rocketmq.calls import NodeStatus, RaftView
from lab.systems.rocketmq.views import view_of
from nemesis.fault import HalfDoneError
from nemesis.world import InjectorError, NodeState

GROUP = Group("broker-a", ("broker-a-0", "broker-a-1", "broker-a-2"), ("broker-a-3",))


def member(node: str, *, leads: bool, term: int = 3, voters: tuple[str, ...] = GROUP.nodes) -> NodeStatus:
    view = RaftView("leader" if leads else "follower", term, None, None, leads, 0, 0, 0, (), voters)
    return NodeStatus(node, leads, 0, (term, ""), (), 0, 0, None, (), leads, raft=view)


class FakeCluster:
    """A group whose statuses the tests set, and a supervisor that starts and stops nodes at once."""

    def __init__(self) -> None:
        self.statuses = {node: member(node, leads=node == "broker-a-0") for node in GROUP.nodes}
        self.states = dict.fromkeys(GROUP.nodes, NodeState.RUNNING) | {"broker-a-3": NodeState.ABSENT}
        self.done: list[str] = []
        self.topology = self.supervisor = self.system = self
        self.groups = (GROUP,)
        self.declaration = SimpleNamespace(leaders_are_claimed=False, start_s=0.0, recover_s=0.0)
        self.clock = time
        self.told_to_clients: dict[str, bool] = {}
        self.abilities = SimpleNamespace(note_member=self.told_to_clients.__setitem__)
        self.plan = Plan()
        self.roles = Roles(cast(RunningCluster, self))

    def group(self, name: str) -> Group:
        assert name == GROUP.name
        return GROUP

    def group_of(self, node: str) -> Group | None:
        return GROUP if node in (*GROUP.nodes, *GROUP.spares) else None

    def running_pids(self) -> dict[str, int]:
        return {node: 1 for node, state in self.states.items() if state is NodeState.RUNNING}

    def state(self, node: str) -> NodeState:
        return self.states[node]

    def incarnation(self, node: str) -> int:
        return 1

    def declare(self, spec: object) -> None:
        self.done.append(f"declare {spec}")

    def prepare(self, node: str) -> str:
        return node

    async def start(self, node: str) -> str:
        self.states[node] = NodeState.RUNNING
        self.statuses[node] = member(node, leads=False)
        return f"started {node}"

    async def terminate(self, node: str, grace_s: float) -> str:
        del grace_s
        self.states[node] = NodeState.DEAD
        return f"stopped {node}"

    async def observe(self, node: str, topic: str) -> Views | None:
        return {GROUP.name: view_of(self.statuses[node], topic, GROUP.name)} if node in self.statuses else None

    def weaken(self, group: Group, copies: int) -> None:
        self.done.append(f"weaken {group.name} to {copies}")


class FakeCalls:
    """Accepts admin calls, or refuses the first ones."""

    def __init__(self, cluster: FakeCluster, refusals: int = 0) -> None:
        self.cluster = cluster
        self.refusals = refusals
        self.meanwhile: Callable[[], None] = lambda: None

    async def add_member(self, leader: str, node: str) -> str:
        return self._take(f"{leader} adds {node}")

    async def remove_member(self, leader: str, node: str) -> str:
        return self._take(f"{leader} removes {node}")

    async def hand_over(self, leader: str, node: str) -> str:
        return self._take(f"{leader} hands over to {node}")

    def _take(self, call_text: str) -> str:
        if self.refusals:
            self.refusals -= 1
            self.meanwhile()
            raise InjectorError(f"refused: {call_text}")
        self.cluster.done.append(call_text)
        return call_text


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (("PAUSE_S", 0.001), ("LINGER_S", 0.0), ("LEADER_S", 60.0), ("START_S", 60.0)):
        monkeypatch.setattr(members, name, value)


@pytest.fixture
def _impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """For groups in which nobody will ever lead."""
    monkeypatch.setattr(members, "LEADER_S", 0.01)


def injectors(cluster: FakeCluster, calls: FakeCalls) -> Members:
    return Members(cast(RunningCluster, cluster), cluster.roles, cast(SendGuarantees, cluster), calls)


def test_a_spare_is_started_and_added_by_the_leader() -> None:
    """With the configuration that it gets now; and it is no spare any more."""
    cluster = FakeCluster()
    group = injectors(cluster, FakeCalls(cluster))

    async def story() -> None:
        assert await group.spare("broker-a") == "broker-a-3"
        assert await group.join("broker-a-3") == "started broker-a-3; broker-a-0 adds broker-a-3"
        assert await group.spare("broker-a") is None

    asyncio.run(story())
    assert cluster.done == ["declare broker-a-3", "broker-a-0 adds broker-a-3"]


def test_a_removed_node_is_stopped_and_promises_shrink_before_it_leaves() -> None:
    """No answer may be taken for stronger than the smaller group makes it."""
    cluster = FakeCluster()
    group = injectors(cluster, FakeCalls(cluster))
    assert asyncio.run(group.leave("broker-a-2")) == "broker-a-0 removes broker-a-2; stopped broker-a-2"
    assert cluster.done == ["weaken broker-a to 2", "broker-a-0 removes broker-a-2"]
    assert cluster.roles.left == ["broker-a-2"]


def test_replacing_a_node_whose_disk_is_lost_weakens_no_promise_of_a_group_of_three() -> None:
    """It votes until it is removed: of three voters two are left, and both hold what is acknowledged from then on."""
    cluster = FakeCluster()
    cluster.states["broker-a-2"] = NodeState.DESTROYED
    group = injectors(cluster, FakeCalls(cluster))

    async def story() -> None:
        await group.replace("broker-a-2", "broker-a-3")
        cluster.states["broker-a-0"] = NodeState.DESTROYED
        cluster.statuses["broker-a-1"] = member("broker-a-1", leads=True, term=4)
        await group.leave("broker-a-0")
        await group.leave("broker-a-1")

    asyncio.run(story())
    assert cluster.told_to_clients == dict.fromkeys(GROUP.nodes, False) | {"broker-a-3": True}
    assert [step for step in cluster.done if "weaken" in step] == [
        "weaken broker-a to 2",
        "weaken broker-a to 2",
        "weaken broker-a to 1",
    ]


@pytest.mark.usefixtures("_impatient")
def test_a_removal_that_failed_may_have_been_done() -> None:
    """The next one is weakened as if it had been."""
    cluster = FakeCluster()
    cluster.statuses = {node: replace(status, master=False) for node, status in cluster.statuses.items()}
    group = injectors(cluster, FakeCalls(cluster))

    async def story() -> None:
        for node in ("broker-a-2", "broker-a-1"):
            with pytest.raises(InjectorError):
                await group.leave(node)

    asyncio.run(story())
    assert cluster.done == ["weaken broker-a to 2", "weaken broker-a to 1"]


def test_of_two_that_call_themselves_leader_the_newer_term_is_asked() -> None:
    """A deposed leader could only refuse."""
    cluster = FakeCluster()
    cluster.statuses["broker-a-1"] = member("broker-a-1", leads=True, term=4)
    assert (
        asyncio.run(injectors(cluster, FakeCalls(cluster)).transfer("broker-a-2"))
        == "broker-a-1 hands over to broker-a-2"
    )


def test_a_refused_call_is_repeated_at_the_next_leader() -> None:
    """A leader may be deposed while it works."""
    cluster = FakeCluster()
    calls = FakeCalls(cluster, refusals=1)

    def deposed() -> None:
        cluster.statuses["broker-a-0"] = member("broker-a-0", leads=False, term=4)
        cluster.statuses["broker-a-1"] = member("broker-a-1", leads=True, term=4)

    calls.meanwhile = deposed
    assert asyncio.run(injectors(cluster, calls).transfer("broker-a-2")) == "broker-a-1 hands over to broker-a-2"


def test_what_was_done_before_the_refusal_is_not_asked_for_again() -> None:
    """The leader answered too late, and the next one says that the node has left."""
    cluster = FakeCluster()
    calls = FakeCalls(cluster, refusals=1)

    def left() -> None:
        remaining = ("broker-a-0", "broker-a-1")
        cluster.statuses["broker-a-0"] = member("broker-a-0", leads=True, voters=remaining)

    calls.meanwhile = left
    assert "reports that the change is made" in asyncio.run(injectors(cluster, calls).leave("broker-a-2"))


def test_a_call_that_used_up_the_time_counts_only_if_it_took_effect(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy DLedger leader hands over, and never answers."""
    monkeypatch.setattr(members, "LEADER_S", 0.0)
    cluster = FakeCluster()
    calls = FakeCalls(cluster, refusals=1)
    with pytest.raises(InjectorError, match="refused: broker-a-0 hands over"):
        asyncio.run(injectors(cluster, calls).transfer("broker-a-2"))

    def handed_over() -> None:
        cluster.statuses["broker-a-2"] = member("broker-a-2", leads=True, term=4)

    calls.refusals = 1
    calls.meanwhile = handed_over
    assert "reports that the change is made" in asyncio.run(injectors(cluster, calls).transfer("broker-a-2"))
    assert cluster.done == []


@pytest.mark.usefixtures("_impatient")
def test_without_a_leader_patience_ends() -> None:
    """With words that say what is missing."""
    cluster = FakeCluster()
    cluster.statuses = {node: replace(status, master=False) for node, status in cluster.statuses.items()}
    with pytest.raises(InjectorError, match="broker-a has no leader"):
        asyncio.run(injectors(cluster, FakeCalls(cluster)).transfer("broker-a-1"))


def test_configurations_are_the_words_of_those_that_run() -> None:
    """Dead nodes say nothing."""
    cluster = FakeCluster()
    cluster.states["broker-a-1"] = NodeState.DEAD
    configurations = asyncio.run(injectors(cluster, FakeCalls(cluster)).configurations("broker-a"))
    assert set(configurations) == {"broker-a-0", "broker-a-2"}
    assert configurations["broker-a-0"].voters == frozenset(GROUP.nodes)


def test_a_node_that_was_taken_out_and_goes_on_has_no_say() -> None:
    """It may never have heard of it; what the others report decides whether a later change is so."""
    cluster = FakeCluster()
    group = injectors(cluster, FakeCalls(cluster))
    asyncio.run(group.leave("broker-a-2", stop=False))
    assert cluster.states["broker-a-2"] is NodeState.RUNNING
    assert list(asyncio.run(group.configurations("broker-a"))) == ["broker-a-0", "broker-a-1"]
    asyncio.run(group.join("broker-a-2"))
    assert len(asyncio.run(group.configurations("broker-a"))) == 3


def test_a_new_leader_is_asked_first_and_then_whoever_leads() -> None:
    """It need not serve yet; if it refuses, the change is still wanted."""
    cluster = FakeCluster()
    asyncio.run(injectors(cluster, FakeCalls(cluster)).leave("broker-a-2", by="broker-a-1"))
    assert "broker-a-1 removes broker-a-2" in cluster.done
    cluster = FakeCluster()
    asyncio.run(injectors(cluster, FakeCalls(cluster, refusals=1)).leave("broker-a-2", by="broker-a-1"))
    assert "broker-a-0 removes broker-a-2" in cluster.done


def test_a_failed_addition_says_that_the_node_was_started_and_who_was_asked(monkeypatch):
    monkeypatch.setattr(members, "LEADER_S", 0.0)
    cluster = FakeCluster()
    with pytest.raises(HalfDoneError) as failure:
        asyncio.run(injectors(cluster, FakeCalls(cluster, refusals=1)).join("broker-a-3"))
    assert failure.value.targets == ("broker-a-3",)
    started, asked, _ = failure.value.steps
    assert started == "started broker-a-3"
    assert asked.startswith("asked broker-a-0 to add broker-a-3")
