"""Faults that wait for the cluster: they last until it has reacted, and to their limit if it does not."""

import asyncio
import json
from compression import zstd
from pathlib import Path
from types import SimpleNamespace

import pytest

from checkers.declarations.claims import Claims
from checkers.history.meta import Gates
from lab.errors import PlanError
from lab.plan.plan import AS_JAVA
from lab.plan.planfile import build_plan, read_plan, write_plan
from lab.plan.topology import Group
from lab.run import run_plan
from lab.stages.checking.checked_plan import NOWHERE, check_tables
from lab.stages.loading.service_watch import ServiceWatch, SteadyCounts
from lab.systems.interface.contract import View
from nemesis.fault import Verified
from tests.simulated import SMALL


def first_steady_second(counts_at):
    """Return the first second at which the counts have grown for three seconds; None if there is none."""
    now = 0
    steady = SteadyCounts(lambda: counts_at(now), from_ns=1, longest_round_ns=2)
    return next((second for second in range(30) if steady.have_grown_for(3, now := second)), None)


@pytest.mark.parametrize(
    ("counts_at", "second"),
    [
        (lambda now: {"a": now, "b": now}, 4),
        (lambda now: {"a": now, "b": 0}, None),  # one group is down
        (lambda now: {"a": now, "b": max(now, 10)}, 14),
        (lambda now: {"a": min(now, 3) + max(now - 10, 0)}, 14),  # the time before an interruption does not count
        (lambda now: {"a": now // 5}, None),  # a trickle is no service
    ],
)
def test_a_cluster_serves_when_every_group_has_kept_acknowledging(counts_at, second):
    assert first_steady_second(counts_at) == second


class VirtualClock:
    ns = 0

    def now(self):
        return self.ns

    async def sleep_unless_stopped(self, seconds):
        return await self.wait_until_unless_stopped(self.ns + int(seconds * 1e9))

    async def wait_until_unless_stopped(self, ns):
        self.ns = max(self.ns, ns)
        return True


@pytest.mark.parametrize(("last_delivery_s", "are_served"), [(2, False), (60, True)])
def test_consumers_that_stay_with_a_deposed_leader_are_not_served(last_delivery_s, are_served):
    clock = VirtualClock()
    groups = [Group("broker-a", (), ())]

    def progress():
        sent = clock.ns // 100_000_000
        received = min(sent, 10 * last_delivery_s)
        return [SimpleNamespace(acknowledged={"lab/broker-a/0": sent}, received={"lab/broker-a/0": received})]

    roles = SimpleNamespace(used_groups=lambda: groups)
    topology = SimpleNamespace(groups=groups)
    watch = ServiceWatch(SimpleNamespace(plan=build_plan({}, "test"), roles=roles, topology=topology), progress, print)
    fault = SimpleNamespace(verified=Verified.TRUE, targets=("broker-a-0",))
    reaction = asyncio.run(watch.reaction(clock, "service", fault, frozenset(), 30 * 10**9))
    assert reaction == {"producers": True, "consumers": are_served}


def test_the_load_goes_on_until_a_group_that_producers_avoid_has_enough_acknowledgements(monkeypatch):
    clock = VirtualClock()
    groups = [Group("broker-a", (), ()), Group("broker-b", (), ())]

    def progress():
        counts = {"lab/broker-a/0": clock.ns // 10**9, "lab/broker-b/0": clock.ns // 10**7}
        return [SimpleNamespace(acknowledged=counts, received=counts, fail=0, info=0, weak=0)]

    monkeypatch.setattr("lab.stages.faults.present_state.PresentState.are_replicas_caught_up", lambda _: True)
    cluster = SimpleNamespace(
        plan=build_plan({"load": {"routing": AS_JAVA}}, "test"),
        roles=SimpleNamespace(used_groups=lambda: groups),
        topology=SimpleNamespace(groups=groups, namesrvs=()),
        system=SimpleNamespace(declaration=SimpleNamespace(recover_s=60)),
    )
    assert asyncio.run(ServiceWatch(cluster, progress, print).recovery(clock))
    assert progress()[0].acknowledged["lab/broker-a/0"] >= Gates().recovered_send_ok


@pytest.mark.parametrize(
    ("lag_s", "old_end", "healed_s", "is_overtaken"), [(6, 200, 20, True), (25, 10, 25, True), (6, 900, 60, False)]
)
@pytest.mark.parametrize("field", ["end", "amount"])
def test_an_old_leader_stays_away_until_its_timer_has_run_out_and_its_log_is_the_shorter(
    monkeypatch, field, lag_s, old_end, healed_s, is_overtaken
):
    clock = VirtualClock()
    groups = [Group("broker-a", ("old", "new"), ())]

    def sent():
        return clock.ns // 100_000_000

    monkeypatch.setattr("lab.stages.faults.present_state.PresentState.leader", lambda *_: "new")
    cluster = SimpleNamespace(
        plan=build_plan({}, "test"),
        roles=SimpleNamespace(used_groups=lambda: groups, replicas=lambda _: 2, last={}),
        topology=SimpleNamespace(groups=groups),
        system=SimpleNamespace(claims=lambda _: Claims(lag_s=lag_s)),
        last_views=lambda _: {
            "old": View("old", leads=True, serves=True, **{field: old_end}),
            "new": View("new", leads=True, serves=True, **{field: sent()}),
        },
    )
    watch = ServiceWatch(cluster, lambda: [SimpleNamespace(acknowledged={"lab/broker-a/0": sent()})], print)
    fault = SimpleNamespace(id="f1", verified=Verified.TRUE, targets=("old",))
    reaction = asyncio.run(watch.reaction(clock, "overtaken", fault, frozenset({("broker-a", "old")}), 60 * 10**9))
    assert reaction["overtaken"] is is_overtaken
    assert healed_s <= clock.ns / 1e9 < healed_s + 3


def faults_of(folder: Path, *steps, **cluster):
    tables = {
        **SMALL,
        "simulated": True,
        "cluster": cluster,
        "fault": list(steps),
        "judge": {"gates": {"attempts_per_fault": 2}},
    }
    result = run_plan(check_tables(tables, NOWHERE), folder)
    assert result.verdict.valid.word == "valid", result.verdict.why
    return {fault["id"]: fault for fault in json.loads(result.folder.verdict.read_text())["faults"]}


KILL = {"id": "kill", "kind": "kill:leader", "at": "0s", "await_service": "60s", "until": "failover", "for": "12s"}


@pytest.mark.slow
def test_a_fault_ends_soon_after_the_failover_and_one_before_it_when_it_begins(tmp_path):
    lag = {"id": "lag", "kind": "pause:follower", "at": "0s", "await_service": "60s", "until": "kill"}
    faults = faults_of(tmp_path, lag, KILL | {"during": "lag", "for": "100s"}, mode="dledger")
    lag = faults["lag"]
    kill = faults["kill"]
    assert 3 < lag["from"][0] < kill["from"][0] - 3
    assert kill["from"][1] <= lag["to"][0] < kill["from"][1] + 1
    assert kill["evidence"]["inject"]["service"]["behind"] == lag["targets"]
    assert kill["evidence"]["heal"]["reaction"] == {"failover": True, "producers": True, "consumers": True}
    assert 3 < kill["to"][0] - kill["from"][1] < 14
    assert kill["to"][0] - kill["rto"]["certain"][1] > 5, "sends that the healing fails would prolong the outage"


@pytest.mark.slow
def test_without_a_failover_the_fault_lasts_to_its_limit_and_the_load_until_the_cluster_serves(tmp_path):
    kill = faults_of(tmp_path, KILL, mode="master-slave")["kill"]
    assert kill["to"][0] - kill["from"][1] == pytest.approx(12, abs=0.5)
    assert kill["evidence"]["heal"]["reaction"] == {"failover": False}
    assert kill["rto"]["state"] == "after heal"


@pytest.mark.parametrize(
    ("step", "words"),
    [
        ({"kind": "kill:leader", "until": "failover"}, "needs for"),
        ({"kind": "kill:leader", "until": "failovr", "for": "3s"}, "did you mean 'failover'"),
        ({"kind": "kill:leader", "until": "f1"}, "no fault with that id has during"),
        ({"kind": "destroy:leader", "until": "failover", "for": "3s"}, "is never healed"),
        ({"kind": "kill:leader", "until": "service", "for": "6s", "every": "2s"}, "is repeated"),
    ],
)
def test_an_end_that_cannot_come_is_refused(step, words):
    with pytest.raises(PlanError, match=words):
        check_tables({**SMALL, "fault": [{"at": "1s", **step}]}, NOWHERE)


def test_the_stored_plan_keeps_the_waits(tmp_path):
    plan = build_plan({"fault": [KILL]}, "test")
    (tmp_path / "plan.toml").write_text(write_plan(plan))
    assert build_plan(read_plan(tmp_path / "plan.toml"), "stored") == plan


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "role", "verdict"),
    [("kill:leader", "SYNC_MASTER", "valid"), ("partition:isolate:leader,clients=free", "ASYNC_MASTER", "invalid")],
)
def test_a_former_master_returns_empty_and_the_load_lasts_until_no_send_fails(kind, role, verdict, tmp_path):
    cluster = {"mode": "master-slave", "promote_by": "restart", "promote_as": "same", "returns": "empty"}
    steps = [KILL | {"kind": kind, "for": "8s"}, {"kind": "promote:follower", "during": "kill", "at": "3s"}]
    load = {**SMALL["load"], "route_poll": "15s"}
    tables = {**SMALL, "simulated": True, "cluster": cluster, "load": load, "master": {"brokerRole": role}}
    result = run_plan(check_tables(tables | {"fault": steps}, NOWHERE), tmp_path)
    history = zstd.open(result.folder.path / "history.jsonl.zst", "rt").read()
    assert history.count("deleted the store of broker-a-0") == 1
    assert json.loads(result.folder.verdict.read_text())["faults"][0]["rto"]["state"] != "never"
    assert result.verdict.valid.word == verdict, result.verdict.why
