"""The drain phase with a fake cluster and fake clients."""

import asyncio
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

import msgspec
import pytest

from lab.load.workloads.client_process import Sentinel
from lab.plan.duration import Duration
from lab.plan.plan import Drain
from lab.plan.planfile import build_plan
from lab.plan.topology import Group, Queue, Topology, topology_of
from lab.stages.draining.drain import STEPS, DrainPhase, Outcome, render_step
from lab.stages.tested_cluster.readiness import RoutedLeaders, reasons_not_ready
from lab.stages.waits import Waits
from lab.systems.interface.contract import View, Views
from lab.systems.rocketmq.calls import NodeStatus, RaftView
from lab.systems.rocketmq.cluster import WORDS
from lab.systems.rocketmq.dump import Dump, committed
from lab.systems.rocketmq.views import view_of


class LoopClock:
    """The event loop's time. A pause of the machine does not use up the drain's time limits on it."""

    @staticmethod
    def monotonic() -> float:
        return asyncio.get_running_loop().time()

    @staticmethod
    def monotonic_ns() -> int:
        return int(asyncio.get_running_loop().time() * 1e9)


BOUNDS = Drain(
    ready_for=Duration.parse("50ms"),
    recover_within=Duration.parse("400ms"),
    consume_within=Duration.parse("1s"),
    budget=Duration.parse("5s"),
)
GROUP = Group("broker-a", ("broker-a-0", "broker-a-1"), ())


def status(node: str, *, master: bool, end: int = 100, epoch: int = 3, ack: int | None = None) -> NodeStatus:
    slaves = ({"id": 1, "ack": end if ack is None else ack, "connected": True},) if master else ()
    return NodeStatus(
        node=node,
        master=master,
        broker_id=0 if master else 1,
        epoch=(epoch, "id"),
        epochs=((epoch, "id", 0),),
        begin=0,
        end=end,
        slave_ack=end,
        slaves=slaves,
        serving=True,
        queues={"lab@0": {"min": 0, "max": 5}},
    )


MASTER = status("broker-a-0", master=True)
SLAVE = status("broker-a-1", master=False)
LED: Mapping[str, Mapping[str, str | None] | None] = {"namesrv-1": {"broker-a": "broker-a-0"}}


def views_of(statuses: Collection[NodeStatus]) -> Views:
    return {status.node: view_of(status, "lab", GROUP.name) for status in statuses}


def reasons(*statuses: NodeStatus, led: Mapping[str, Mapping[str, str | None] | None] = LED) -> str:
    return "; ".join(reasons_not_ready(GROUP, GROUP.nodes, views_of(statuses), led, WORDS))


def test_a_group_is_ready_when_all_agree() -> None:
    """One master, one epoch, one end, everything acknowledged, and every name server says so."""
    assert reasons(MASTER, SLAVE) == ""


@pytest.mark.parametrize(
    ("statuses", "led", "words"),
    [
        ((MASTER,), LED, "broker-a-1 does not answer"),
        ((SLAVE,), LED, "0 masters"),
        ((MASTER, replace(SLAVE, master=True)), LED, "2 masters"),
        ((MASTER, replace(SLAVE, epoch=(2, "id"))), LED, "epoch 2, the master in 3"),
        ((MASTER, replace(SLAVE, epoch=(3, "other"))), LED, "is in epoch 3"),
        ((MASTER, replace(SLAVE, end=90)), LED, "ends at 90, the master at 100"),
        ((replace(MASTER, serving=False), SLAVE), LED, "broker-a-0 does not serve"),
        ((status("broker-a-0", master=True, ack=99), SLAVE), LED, "0 of 1 slaves have acknowledged"),
        ((replace(MASTER, slaves=({"ack": 100, "connected": False},)), SLAVE), LED, "0 of 1 slaves"),
        ((MASTER, SLAVE), {"namesrv-1": {"broker-a": "broker-a-1"}}, "namesrv-1 names broker-a-1"),
        ((MASTER, SLAVE), {"namesrv-1": {"broker-a": None}}, "namesrv-1 names nobody"),
        ((MASTER, SLAVE), {"namesrv-1": None}, "namesrv-1 does not answer"),
    ],
)
def test_a_group_is_not_ready_otherwise(
    statuses: tuple[NodeStatus, ...], led: Mapping[str, Mapping[str, str | None] | None], words: str
) -> None:
    """Each with its reason."""
    assert words in reasons(*statuses, led=led)


class FakeCluster:
    """A cluster that is Ready unless a test changes it."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.statuses_now: Callable[[], Mapping[str, NodeStatus]] = lambda: {s.node: s for s in (MASTER, SLAVE)}
        self.healed = True
        self.dumped = True
        self.settled = True
        self.gone: tuple[str, ...] = ()
        self.dumped_at: list[View] = []

    async def heal_all(self) -> tuple[bool, str]:
        self.calls.append("heal")
        return self.healed, ""

    async def revive(self) -> tuple[bool, str]:
        self.calls.append("revive")
        return True, ""

    def failed(self) -> tuple[str, ...]:
        return ()

    def excluded(self) -> tuple[str, ...]:
        return self.gone

    def members(self, group: Group) -> tuple[str, ...]:
        return tuple(node for node in group.nodes if node not in self.gone)

    async def views(self) -> Mapping[str, Views]:
        return {GROUP.name: views_of(self.statuses_now().values())}

    async def routed_leaders(self) -> RoutedLeaders:
        return LED

    def reasons_not_ready(self, group: Group, views: Views, routed: RoutedLeaders) -> tuple[str, ...]:
        return reasons_not_ready(group, self.members(group), views, routed, WORDS)

    def cannot_get_leader(self, group: Group) -> bool:
        return False

    async def restart_all(self) -> tuple[bool, str]:
        self.calls.append("restart all")
        return True, ""

    async def dump(self, group: Group, view: View, sentinels: Collection[str], turn: int) -> tuple[bool, str]:
        self.calls.append(f"dump {view.node} {turn}")
        self.dumped_at.append(view)
        return self.dumped, ""

    async def settle(self, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        self.calls.append("settle")
        return self.settled, ""


class FakeClients:
    """Clients that append, drain and consume everything unless a test changes them."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.counters: list[int] = []
        self.without_sentinel: tuple[Queue, ...] = ()
        self.undrained: tuple[Queue, ...] = ()
        self.behind: dict[str, int] = {}
        self.suspends = [True]

    async def stop_load(self) -> tuple[bool, str]:
        self.calls.append("stop")
        return True, ""

    async def place_sentinels(
        self, queues: Sequence[Queue], deadline_ns: int, first_counter: int
    ) -> tuple[tuple[Sentinel, ...], tuple[Queue, ...]]:
        self.calls.append(f"sentinels {len(queues)}")
        self.counters.append(first_counter)
        placed = tuple(Sentinel(q, "v", 7, "replicated") for q in queues if q not in self.without_sentinel)
        return placed, tuple(q for q in queues if q in self.without_sentinel)

    async def drain(
        self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int
    ) -> tuple[tuple[Queue, ...], tuple[Queue, ...]]:
        self.calls.append(f"drain {round_number}")
        queues = [sentinel.queue for sentinel in sentinels]
        return tuple(q for q in queues if q not in self.undrained), tuple(q for q in queues if q in self.undrained)

    async def suspend_consumers(self, deadline_ns: int) -> bool:
        self.calls.append("suspend")
        return self.suspends.pop(0)

    def resume_consumers(self) -> None:
        self.calls.append("resume")

    async def consume_until(self, goal: Mapping[Queue, int], deadline_ns: int) -> Mapping[str, int]:
        self.calls.append(f"consume {sorted(set(goal.values()))}")
        return self.behind


class Steps:
    """Records the steps of the drain."""

    def __init__(self) -> None:
        self.all: list[tuple[str, str, bool, str, tuple[str, ...]]] = []

    def step(self, rule: str, scope: str, ok: bool, detail: str, excluded: Sequence[str]) -> None:
        self.all.append((rule, scope, ok, detail, tuple(excluded)))

    def kept(self, rule: str) -> dict[str, bool]:
        return {scope: ok for step_rule, scope, ok, _, _ in self.all if step_rule == rule}


def topology() -> Topology:
    return topology_of(build_plan({"load": {"queues": 2}}, "plan"))


def drained(
    cluster: FakeCluster, clients: FakeClients, bounds: Drain = BOUNDS, *, consumes: bool = True
) -> tuple[Outcome, Steps]:
    steps = Steps()
    phase = DrainPhase(topology(), bounds, cluster, clients, steps, consumes=consumes, clock=LoopClock())
    return asyncio.run(phase.run()), steps


def test_a_pause_of_the_machine_does_not_use_up_the_wait_for_a_ready_group() -> None:
    pauses_s: list[float] = []
    clock = LoopClock()
    clock.monotonic = lambda: LoopClock.monotonic() + sum(pauses_s)

    def statuses() -> Mapping[str, NodeStatus]:
        if pauses_s:
            return {status.node: status for status in (MASTER, SLAVE)}
        pauses_s.append(1000)
        return {}

    cluster = FakeCluster()
    cluster.statuses_now = statuses
    steps = Steps()
    options = {"consumes": True, "clock": clock, "stalled_s": lambda: sum(pauses_s)}
    asyncio.run(DrainPhase(topology(), BOUNDS, cluster, FakeClients(), steps, **options).run())
    assert steps.kept("D4") == {GROUP.name: True}


def test_a_queue_that_consumers_empty_is_read_only_while_they_are_away() -> None:
    def calls(*suspends: bool) -> tuple[list[str], set[str]]:
        clients = FakeClients()
        steps = Steps()
        clients.suspends = list(suspends)
        options = {"consumes": True, "consuming_removes": True, "clock": LoopClock()}
        asyncio.run(DrainPhase(topology(), BOUNDS, FakeCluster(), clients, steps, **options).run())
        return clients.calls[1:-1], {rule for rule in ("D4", "D6", "D9") if set(steps.kept(rule).values()) == {True}}

    read = ["sentinels 2", "drain 1", "drain 2", "resume"]
    assert calls(True) == (["suspend", *read], {"D4", "D6", "D9"})
    assert calls(False, True) == (["suspend", "suspend", *read], {"D4", "D6"})
    assert calls(False, False) == (["suspend", "suspend"], {"D4"})


def test_all_rules_are_kept_in_order() -> None:
    """D1 to D10, each reported for its scope."""
    cluster = FakeCluster()
    clients = FakeClients()
    outcome, steps = drained(cluster, clients)
    assert all(ok for _, _, ok, _, _ in steps.all)
    rules = list(dict.fromkeys(rule for rule, *_ in steps.all))
    assert rules == ["D1", "D2", "D3", "D4", "D5", "D6", "D7", "D9", "D10"]
    assert cluster.calls == ["heal", "revive", "dump broker-a-0 1", "dump broker-a-1 1", "settle"]
    assert clients.calls == ["stop", "sentinels 2", "drain 1", "drain 2", "consume [8]"]
    assert set(steps.kept("D6")) == {"lab/broker-a/0", "lab/broker-a/1"}
    assert steps.kept("D9") == {"*": True, "lab/broker-a/0": True, "lab/broker-a/1": True}
    assert outcome.ready == {"broker-a": True}


def test_people_who_watch_read_words_and_no_names_of_rules() -> None:
    _, steps = drained(FakeCluster(), FakeClients(), replace_bounds(restart_all=True))
    assert {rule for rule, *_ in steps.all} == set(STEPS)
    lines = [render_step(rule, scope, ok, detail) for rule, scope, ok, detail, _ in steps.all]
    assert not [line for line in lines if re.search(r"\bD\d", line)]
    assert "waiting until ready, broker-a: ready for 50ms" in lines
    assert render_step("D2", "*", False, "f1 is not proven healed") == "healing: FAILED: f1 is not proven healed"


def test_ready_must_hold_without_a_break() -> None:
    """A moment of disagreement starts the time anew."""
    polls = 0

    def flicker() -> Mapping[str, NodeStatus]:
        nonlocal polls
        polls += 1
        slave = replace(SLAVE, end=50) if polls % 2 else SLAVE
        return {MASTER.node: MASTER, slave.node: slave}

    cluster = FakeCluster()
    cluster.statuses_now = flicker
    bounds = replace_bounds(ready_for="300ms", recover_within="900ms")
    _, steps = drained(cluster, FakeClients(), bounds)
    assert steps.kept("D4") == {"broker-a": False}


def catching_up(steps: int, ends: Callable[[int], int]) -> tuple[FakeCluster, list[int]]:
    """Return a cluster whose slave is at ``ends(n)`` in the n-th poll, up to `steps`; and the number of polls."""
    polls = [0]

    def look() -> Mapping[str, NodeStatus]:
        polls[0] += 1
        slave = replace(SLAVE, end=ends(min(polls[0], steps)))
        return {
            MASTER.node: replace(MASTER, end=1000, slaves=({"ack": slave.end, "connected": True},)),
            slave.node: slave,
        }

    cluster = FakeCluster()
    cluster.statuses_now = look
    return cluster, polls


def test_a_replica_that_comes_nearer_gets_more_time() -> None:
    """The time for catching up depends on the data, so the deadline applies only to a replica without progress."""
    cluster, polls = catching_up(10, lambda n: 990 + n)
    bounds = replace_bounds(ready_for="1ms", recover_within="500ms")
    _, steps = drained(cluster, FakeClients(), bounds)
    assert steps.kept("D4") == {"broker-a": True}
    assert polls[0] > 10


@pytest.mark.parametrize("ends", [lambda n: 500, lambda n: 500 + n % 2, lambda n: 500 - n, lambda n: min(n, 500)])
def test_a_replica_that_stands_still_does_not(ends: Callable[[int], int]) -> None:
    """The slave makes no progress, moves back and forth, falls back, or stops before the end."""
    cluster, _ = catching_up(10**6, ends)
    _, steps = drained(cluster, FakeClients(), replace_bounds(ready_for="1ms", recover_within="200ms"))
    assert steps.kept("D4") == {"broker-a": False}


def test_a_group_that_is_ready_at_the_deadline_may_hold_it() -> None:
    """It recovered in time if it stays so; before, it was called never recovered for want of the last seconds."""
    cluster, _ = catching_up(2, lambda n: 999 if n < 2 else 1000)
    _, steps = drained(cluster, FakeClients(), replace_bounds(ready_for="600ms", recover_within="150ms"))
    assert steps.kept("D4") == {"broker-a": True}


def test_a_group_that_never_recovers_is_reported_and_not_waited_for_again() -> None:
    """The reason is in the step; what can be read is still read."""
    cluster = FakeCluster()
    clients = FakeClients()
    cluster.statuses_now = lambda: {SLAVE.node: SLAVE}
    clients.without_sentinel = topology().queues
    outcome, steps = drained(cluster, clients)
    assert steps.kept("D4") == {"broker-a": False}
    assert set(steps.kept("D5").values()) == {False}
    assert set(steps.kept("D6").values()) == {False}
    assert outcome.sentinels == {}
    assert any("0 masters" in detail for _, _, _, detail, _ in steps.all)


def test_a_wait_for_the_recovery_says_what_is_missing_and_for_how_long() -> None:
    cluster = FakeCluster()
    clock = LoopClock()
    shown = []
    waits = Waits(clock)
    cluster.statuses_now = lambda: shown.append(waits.render()) or {MASTER.node: MASTER}
    bounds = Drain(recover_within=Duration.seconds(4))
    asyncio.run(
        DrainPhase(topology(), bounds, cluster, FakeClients(), Steps(), consumes=False, clock=clock, waits=waits).run()
    )
    assert f"waiting up to 2 s more: not ready: {GROUP.name}: {SLAVE.node} does not answer" in shown
    assert (shown[0], waits.render()) == ("", "")


def test_single_queues_fail_alone() -> None:
    """A queue without sentinel or not read to its sentinel does not spoil the others."""
    clients = FakeClients()
    first, second = topology().queues
    clients.undrained = (second,)
    _, steps = drained(FakeCluster(), clients)
    assert steps.kept("D6") == {str(first): True, str(second): False}
    clients = FakeClients()
    clients.without_sentinel = (first,)
    _, steps = drained(FakeCluster(), clients)
    assert steps.kept("D5") == {str(first): False, str(second): True}
    assert steps.kept("D6") == {str(first): False, str(second): True}
    assert steps.kept("D9") == {"*": True, str(first): False, str(second): True}


@pytest.mark.parametrize(("rule", "flaw"), [("D2", "healed"), ("D7", "dumped")])
def test_what_was_not_done_is_said(rule: str, flaw: str) -> None:
    """A heal that is not proven and a dump that broke off are steps that were not kept."""
    cluster = FakeCluster()
    setattr(cluster, flaw, False)
    _, steps = drained(cluster, FakeClients())
    assert set(steps.kept(rule).values()) == {False}


def test_destroyed_nodes_are_excluded_by_name_and_nothing_else() -> None:
    """They are named in every step, and the group is ready without them."""
    cluster = FakeCluster()
    cluster.gone = ("broker-a-1",)
    alone = replace(MASTER, slaves=())
    cluster.statuses_now = lambda: {alone.node: alone}
    _, steps = drained(cluster, FakeClients())
    assert steps.kept("D4") == {"broker-a": True}
    assert {excluded for *_, excluded in steps.all} == {("broker-a-1",)}
    assert [call for call in cluster.calls if call.startswith("dump")] == ["dump broker-a-0 1"]


def test_consumers_that_lag_and_queues_that_were_trimmed_are_said() -> None:
    """D9 by queue, D10 for the run."""
    cluster = FakeCluster()
    clients = FakeClients()
    clients.behind = {"lab/broker-a/1": 3}
    trimmed = replace(MASTER, queues={"lab@0": {"min": 4, "max": 9}, "other@0": {"min": 9, "max": 9}})
    cluster.statuses_now = lambda: {trimmed.node: trimmed, SLAVE.node: SLAVE}
    _, steps = drained(cluster, clients)
    assert steps.kept("D9") == {"*": True, "lab/broker-a/0": True, "lab/broker-a/1": False}
    assert steps.kept("D10") == {"*": False}


def test_what_nobody_told_of_may_have_been_trimmed() -> None:
    """Without an answer it is unknown whether messages were trimmed."""
    cluster = FakeCluster()

    def answers() -> Mapping[str, NodeStatus]:
        return {} if "dump broker-a-1 1" in cluster.calls else {s.node: s for s in (MASTER, SLAVE)}

    cluster.statuses_now = answers
    _, steps = drained(cluster, FakeClients())
    assert steps.kept("D4") == {"broker-a": True}
    assert steps.kept("D10") == {"*": False}


def test_what_consumers_sent_back_and_nobody_saw_again_is_said() -> None:
    """Such a message is neither consumed nor in a topic that can be read, so D9 is not kept."""
    cluster = FakeCluster()
    cluster.settled = False
    _, steps = drained(cluster, FakeClients())
    assert steps.kept("D9")["*"] is False


def member(node: str, *, commit: int) -> NodeStatus:
    """Return a member of a group that elects its leader, broker-a-0, with a complete log."""
    led = node == MASTER.node
    role = "leader" if led else "follower"
    view = RaftView(role, 3, None, MASTER.node, led, commit, 100, None, ((3, MASTER.node, 0),), GROUP.nodes)
    return replace(status(node, master=led), raft=view)


def test_members_are_dumped_once_all_know_what_is_committed() -> None:
    """The sentinels are committed before the followers learn of it; until then their indexes lack them."""
    cluster = FakeCluster()
    polls = 0

    def late() -> Mapping[str, NodeStatus]:
        nonlocal polls
        polls += 1
        commit = 60 if ("drain 2" in clients.calls and polls % 3) else 100
        return {
            node_status.node: node_status
            for node_status in (member("broker-a-0", commit=100), member("broker-a-1", commit=commit))
        }

    clients = FakeClients()
    cluster.statuses_now = late
    _, steps = drained(cluster, clients)
    assert steps.kept("D4") == {"broker-a": True}
    assert [view.commit for view in cluster.dumped_at] == [100, 100]


@pytest.mark.parametrize("silent", ["broker-a-0", "broker-a-1"])
def test_members_are_dumped_once_all_have_answered(silent: str) -> None:
    """Planted: one request is not answered in time. Only the leader knows that the sentinels are committed."""
    cluster = FakeCluster()
    polls = 0

    def busy() -> Mapping[str, NodeStatus]:
        nonlocal polls
        polls += "drain 2" in clients.calls
        commit = 60 if 0 < polls < 3 else 100
        both = (member("broker-a-0", commit=100), member("broker-a-1", commit=commit))
        return {node_status.node: node_status for node_status in both if node_status.node != silent or polls != 1}

    clients = FakeClients()
    cluster.statuses_now = busy
    _, steps = drained(cluster, clients)
    assert steps.kept("D7") == {"broker-a": True}
    assert [view.commit for view in cluster.dumped_at] == [100, 100]


def test_what_a_member_never_hears_is_dumped_as_it_is() -> None:
    """At the end of the time limit the replica is dumped as it is, and a checker judges the difference."""
    cluster = FakeCluster()
    clients = FakeClients()

    def never() -> Mapping[str, NodeStatus]:
        commit = 60 if "drain 2" in clients.calls else 100
        return {
            node_status.node: node_status
            for node_status in (member("broker-a-0", commit=100), member("broker-a-1", commit=commit))
        }

    cluster.statuses_now = never
    drained(cluster, clients, replace_bounds(budget="300ms"))
    assert [view.commit for view in cluster.dumped_at] == [100, 60]


def test_a_slave_is_dumped_once_it_has_the_sentinels() -> None:
    """An ASYNC_MASTER acknowledges them before the slave has them; then they are a log that it lacks."""
    cluster = FakeCluster()
    clients = FakeClients()
    polls = 0

    def late() -> Mapping[str, NodeStatus]:
        nonlocal polls
        polls += "drain 2" in clients.calls
        end = 60 if 0 < polls < 3 else 100
        return {MASTER.node: MASTER, SLAVE.node: replace(SLAVE, end=end)}

    cluster.statuses_now = late
    drained(cluster, clients, replace_bounds(budget="1ms", recover_within="60s"))
    assert [view.end for view in cluster.dumped_at] == [100, 100], "even if nothing of the budget is left"


def test_a_dump_tells_the_commit_position_as_the_member_said_it() -> None:
    """Beyond the end of a log that was read whole it is what the checkers look for."""
    reported = member("broker-a-1", commit=160)
    assert committed(reported, Dump("broker-a-1", 0, 100, complete=True)) == 160
    assert committed(reported, Dump("broker-a-1", 0, 100, complete=False)) == 100


def test_restarting_all_reads_everything_again() -> None:
    """D8 repeats D4 to D7, with fresh values for the second sentinels."""
    cluster = FakeCluster()
    clients = FakeClients()
    drained(cluster, clients, replace_bounds(restart_all=True), consumes=False)
    assert clients.calls == ["stop", "sentinels 2", "drain 1", "drain 2", "sentinels 2", "drain 3", "drain 4"]
    assert cluster.calls[-3:] == ["restart all", "dump broker-a-0 2", "dump broker-a-1 2"]
    assert len(set(clients.counters)) == 2


def replace_bounds(**changes: object) -> Drain:
    tables = {"ready_for": "50ms", "recover_within": "400ms", "consume_within": "1s", "budget": "5s", **changes}
    return build_plan({"drain": tables}, "plan").drain


@pytest.mark.parametrize(("copying_s", "last_amount", "remark"), [(60, 4, ""), (0, 3, "[4, 3], which alone proves")])
def test_unequal_amounts_are_waited_for_and_prove_nothing(
    copying_s: float, last_amount: int, remark: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The follower holds one unit more in each poll, up to its last amount."""
    monkeypatch.setattr("lab.stages.draining.drain_readiness.COPYING_S", copying_s)
    amounts = iter(range(1 if copying_s else last_amount, last_amount))

    class Copying(FakeCluster):
        async def views(self) -> Mapping[str, Views]:
            leader = View(MASTER.node, leads=True, serves=True, amount=4)
            follower = View(SLAVE.node, leads=False, serves=True, amount=next(amounts, last_amount))
            return {GROUP.name: {view.node: view for view in (leader, follower)}}

    _, steps = drained(Copying(), FakeClients(), replace_bounds(ready_for="1ms", recover_within="60s"))
    ((ok, detail),) = [(ok, detail) for rule, _, ok, detail, _ in steps.all if rule == "D4"]
    assert ok
    assert remark in detail if remark else detail == "ready for 1ms"


@pytest.mark.parametrize(("lacking", "waits_long"), [(GROUP.nodes, False), (GROUP.nodes[:1], True)])
def test_a_topic_that_no_replica_has_is_not_read_for_long(lacking: Collection[str], waits_long: bool) -> None:
    """A broker for publish and subscribe acknowledges the end marker without a subscription, and keeps nothing."""
    allowed_s = []

    class Forgetful(FakeCluster):
        async def views(self) -> Mapping[str, Views]:
            views = (await super().views())[GROUP.name]
            emptied = {node: replace(views[node], lacks_topic=True, leads=False) for node in lacking}
            return {GROUP.name: {**views, **emptied}}

    class Timed(FakeClients):
        async def drain(self, round_number, sentinels, deadline_ns):
            allowed_s.append((deadline_ns - LoopClock.monotonic_ns()) / 1e9)
            return await super().drain(round_number, sentinels, deadline_ns)

    drained(Forgetful(), Timed(), bounds=msgspec.structs.replace(BOUNDS, budget=Duration.parse("1h")))
    assert [seconds > 60 for seconds in allowed_s] == [waits_long] * 2


def test_a_follower_without_a_leader_is_read_once_it_has_stopped_growing(monkeypatch) -> None:
    monkeypatch.setattr("lab.stages.draining.drain_readiness.COPYING_S", 0.2)
    ends = iter(range(96, 100))
    cluster = FakeCluster()
    cluster.gone = (MASTER.node,)
    cluster.statuses_now = lambda: {SLAVE.node: replace(SLAVE, end=next(ends, 100))}
    cluster.cannot_get_leader = lambda group: True
    cluster.report_lost_leader = lambda group: "destroyed"
    outcome, steps = drained(cluster, FakeClients(), replace_bounds(ready_for="1ms", recover_within="1h"))
    assert outcome.ready == steps.kept("D4") == {"broker-a": False}
    assert [view.end for view in cluster.dumped_at] == [100]
