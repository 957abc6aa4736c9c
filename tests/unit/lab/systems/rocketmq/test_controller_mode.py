"""A release in controller mode: what its brokers and controllers tell, what it promises, and what is refused."""

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from lab.errors import PlanError
from lab.hosts.networking.hosts import Hosts
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan
from lab.plan.topology import topology_of
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import refuse_mistakes
from lab.stages.checking.options import RunOptions, apply_options, default_tables
from lab.stages.tested_cluster.readiness import reasons_not_ready
from lab.systems.interface.words import Words
from lab.systems.rocketmq.apache import controller_mode, property_keys, system
from lab.systems.rocketmq.apache.controller_mode import switches_in
from lab.systems.rocketmq.apache.controller_port import newest, read_epochs, read_in_sync, read_quorum
from lab.systems.rocketmq.apache.release import Release
from lab.systems.rocketmq.apache.store_files import StoreFiles
from lab.systems.rocketmq.calls import NodeStatus
from lab.systems.rocketmq.description import group_value, promise, weakened
from lab.systems.rocketmq.plan_checks.releases import check_controlled
from lab.systems.rocketmq.send_ok import in_sync_guarantee
from lab.systems.rocketmq.setting_values import values_of, with_defaults
from lab.systems.rocketmq.views import view_of
from nemesis.world import InjectorError
from nodes.remoting.command import Command, request
from tests.unit.nodes.failover_support import VirtualLoop

NODES = ("broker-a-0", "broker-a-1", "broker-a-2")
IDS = {NODES[0]: 3, NODES[1]: 2, NODES[2]: 1}
ADDRESSES = {node: f"10.0.0.{number}:10911" for number, node in enumerate(NODES)}


def plan_of(**more: Any) -> Plan:
    cluster = {"system": "rocketmq", "version": "5.3.3", "mode": "controller", **more.pop("cluster", {})}
    return build_plan({"cluster": cluster, **more}, "plan")


class FakeHosts:
    """Every node has an address."""

    def address(self, node: str) -> str:
        return ("10.0.1." if node.startswith("namesrv") else "10.0.0.") + node[-1]


class Replica(controller_mode.RocketMQWithControllers):
    """Answers come from tables instead of a network. ``told`` are a broker's answers, one after the other."""

    def __init__(self, folder: Path, plan: Plan | None = None) -> None:
        plan = plan_of() if plan is None else plan
        super().__init__(plan, topology_of(plan), RunDir(folder), cast(Hosts, FakeHosts()))
        self.told: dict[str, list[dict[str, Any]]] = {}
        self.in_sync = set(NODES)
        self.leads = "namesrv-2"
        self.asked: list[str] = []
        self.peers = "n0:10.0.1.1:9878;n1:10.0.1.2:9878;n2:10.0.1.3:9878;"
        self.unclean = "false"
        self.dead_ids: list[tuple[str, int]] = []  # that the set still names, of nodes whose disk was lost
        self.wishes: list[dict[str, str]] = []
        self.appoints = request(0)
        self.paused: set[str] = set()

    async def _call(self, node: str, command: Command, timeout_s: float | None = None, **more: Any) -> Command | None:
        if node in self.paused:
            await asyncio.sleep(timeout_s or self.ask_s)
            return None
        match command.code:
            case 1007:
                answers = self.told.get(node, [])
                return answer(**(answers.pop(0) if len(answers) > 1 else answers[0])) if answers else None
            case 1006:
                self.asked.append(node)
                if node != self.leads:
                    return request(2007)
                replicas = [*((node, IDS[node]) for node in sorted(self.in_sync)), *self.dead_ids]
                members = [{"brokerAddress": ADDRESSES[node], "brokerId": number} for node, number in replicas]
                info = {"masterAddress": ADDRESSES[NODES[0]], "masterEpoch": 3, "syncStateSetEpoch": 9}
                info |= {"inSyncReplicas": members, "notInSyncReplicas": []}
                return answer(replicasInfoTable={"broker-a": info})
            case 1002:
                self.wishes.append({"asked": node, **command.ext})
                return self.appoints
            case 1005:
                return request(0, {"peers": self.peers, "controllerLeaderId": "n1"})
            case 26 | 319 | 1010:
                config = with_defaults(self._settings(node)) | {"brokerRole": "SYNC_MASTER", "brokerId": "0"}
                config |= {"enableElectUncleanMaster": self.unclean} if command.code == 1010 else {}
                return request(0, None, "".join(f"{key}={value}\n" for key, value in config.items()).encode())
            case other:
                raise AssertionError(other)

    def _linked(self, master: str) -> set[str]:
        return {"10.0.0.1", "10.0.0.2"}


def answer(**body: Any) -> Command:
    return request(0, None, json.dumps(body).encode())


def epochs(*rows: tuple[int, int], end: int = 900, broker_id: int = 0) -> dict[str, Any]:
    return {
        "brokerId": broker_id,
        "maxOffset": end,
        "epochList": [{"epoch": epoch, "startOffset": start, "endOffset": 2**63 - 1} for epoch, start in rows],
    }


@pytest.fixture
def replica(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Replica:
    """Without a release on this machine; the classes of one know every key."""

    class Everything(frozenset[str]):
        def __contains__(self, key: object) -> bool:
            return True

    monkeypatch.setattr(system, "release_of", lambda plan: Release(plan.cluster.version, tmp_path))
    monkeypatch.setattr(property_keys, "keys_of", lambda release, kind: Everything())
    return Replica(tmp_path)


def status(replica: Replica, node: str = NODES[0]) -> NodeStatus | None:
    return asyncio.run(replica.status(node))


def test_a_master_tells_its_epoch_and_who_is_in_sync_with_it(replica: Replica) -> None:
    """Confirmed is what all slaves in sync have; the leader of the controllers is asked first the next time."""
    replica.told = {NODES[0]: [epochs((1, 0), (3, 500))], NODES[1]: [epochs((1, 0), end=800, broker_id=2)]}
    replica.told[NODES[2]] = [epochs((1, 0), end=700, broker_id=1)]
    node_status = status(replica)
    assert node_status is not None
    assert (node_status.master, node_status.serving, node_status.epoch, node_status.end) == (True, True, (3, ""), 900)
    assert node_status.epochs == ((1, "", 0), (3, "", 500))
    assert (node_status.raw["confirm"], node_status.raw["role"], node_status.slave_ack) == (700, "SYNC_MASTER", 800)
    assert sorted(replica.asked) == ["namesrv-1", "namesrv-2", "namesrv-3"]
    replica.asked.clear()
    replica.in_sync = {NODES[0], NODES[1]}
    node_status = status(replica)
    assert replica.asked == ["namesrv-2"]
    assert node_status is not None
    assert [slave["connected"] for slave in node_status.slaves] == [True, False]
    assert node_status.raw["confirm"] == 800, "who is out of sync confirms nothing"


@pytest.mark.parametrize("paused", [{NODES[2]}, {"namesrv-2"}, {NODES[2], "namesrv-2"}])
def test_a_master_is_seen_while_other_nodes_are_paused(replica: Replica, paused: set[str]) -> None:
    async def read_without_thread(function):
        return function()

    replica.told = {NODES[0]: [epochs((1, 0))], NODES[1]: [epochs((1, 0), broker_id=2)]}
    status(replica)
    replica.paused = paused
    replica.leads = "namesrv-1"
    replica._read = read_without_thread
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        node_status = runner.run(replica.status(NODES[0]))
    assert node_status is not None
    assert [slave["connected"] for slave in node_status.slaves] == [True]


@pytest.mark.parametrize("of_former_master", [{"10.0.0.2"}, set()])
def test_a_slave_that_stays_with_the_former_master_is_named(replica: Replica, of_former_master: set[str]) -> None:
    replica.told = {node: [epochs((1, 0), broker_id=IDS[node] % 3)] for node in NODES}
    replica._linked = {NODES[0]: {"10.0.0.1"}, NODES[1]: of_former_master, NODES[2]: set()}.get
    views = {node: view_of(status(replica, node), "lab", "broker-a") for node in NODES}
    reasons = reasons_not_ready(topology_of(plan_of()).groups[0], NODES, views, {}, Words(leader="master"))
    assert ("broker-a-2 copies from broker-a-1, which is no master" in reasons) == bool(of_former_master)
    assert reasons


def test_a_node_that_came_back_empty_is_in_sync_by_its_new_id_only(replica: Replica) -> None:
    """Planted: its old id is still in the set, with the same address. Nobody counts with another's acknowledgement."""
    replica.told = {NODES[0]: [epochs((1, 0))], NODES[1]: [epochs((1, 0), end=0, broker_id=4)]}
    replica.in_sync, replica.dead_ids = {NODES[0]}, [(NODES[1], 2)]
    node_status = status(replica)
    assert node_status is not None
    assert [slave["connected"] for slave in node_status.slaves] == [False]
    assert node_status.raw["confirm"] == 900
    replica.dead_ids.append((NODES[1], 4))
    node_status = status(replica)
    assert node_status is not None
    assert [slave["connected"] for slave in node_status.slaves] == [True]


def test_the_controller_that_leads_is_asked_to_appoint_a_slave_by_its_id(replica: Replica) -> None:
    """As mqadmin electMaster asks it; a refusal and a silence are told in words."""
    replica.told = {NODES[1]: [epochs((1, 0), broker_id=2)]}
    description = asyncio.run(replica.hand_over(NODES[0], NODES[1]))
    wish = {"clusterName": "DefaultCluster", "brokerName": "broker-a", "brokerId": "2", "designateElect": "true"}
    assert replica.wishes == [{"asked": "namesrv-2", **wish}]
    assert description == "the controller in namesrv-2 appointed broker-a-1, which is its id 2"
    replica.appoints = request(2012)
    replica.appoints.remark = "Failed to elect a new master"
    with pytest.raises(InjectorError, match="does not appoint broker-a-1: Failed to elect a new master"):
        asyncio.run(replica.hand_over(NODES[0], NODES[1]))
    replica.told = {NODES[1]: [epochs((1, 0), broker_id=0)]}
    with pytest.raises(InjectorError, match="broker-a-1 does not answer as a slave"):
        asyncio.run(replica.hand_over(NODES[0], NODES[1]))
    assert len(replica.wishes) == 2


def test_a_slave_has_indexed_all_when_its_queues_lead_to_the_end_of_its_log(
    replica: Replica, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It calls itself not behind as soon as it has indexed what it knows to be confirmed: its last record was taken for
    one that its queue lacks."""
    replica.told = {NODES[1]: [epochs((1, 0), end=900, broker_id=2)]}
    ends = [400, 400, 900]

    async def runtime(node: str) -> dict[str, str]:
        return {"dispatchBehindBytes": "0"}

    monkeypatch.setattr(replica, "_runtime", runtime)
    monkeypatch.setattr(system, "DISPATCH_POLL_S", 0.0)
    monkeypatch.setattr(StoreFiles, "indexed_end", lambda self, log_end: ends.pop(0))
    slave = asyncio.run(replica.status(NODES[1]))
    assert slave is not None
    assert asyncio.run(replica.indexed(slave)) == []
    assert ends == []


def test_a_slave_and_one_that_no_controller_has_answered_yet(replica: Replica) -> None:
    replica.told = {NODES[1]: [epochs((1, 0), broker_id=2)], NODES[2]: [epochs(end=0, broker_id=-1)]}
    slave = status(replica, NODES[1])
    fenced = status(replica, NODES[2])
    assert slave is not None
    assert fenced is not None
    assert (slave.master, slave.serving, slave.epoch[0], slave.raw["role"]) == (False, True, 1, "SLAVE")
    assert (fenced.master, fenced.serving, fenced.epoch[0]) == (False, False, 0)


@pytest.mark.parametrize(("runtime", "waiting"), [({"scheduleMessageOffset_2": "7,9"}, 2), (None, None)])
def test_delayed_messages_are_counted_for_any_consumers(replica, monkeypatch, runtime, waiting):
    """Otherwise the final read ends before the last ones are due, and they count as lost."""

    async def answer_runtime(node):
        return runtime

    monkeypatch.setattr(replica, "_runtime", answer_runtime)
    monkeypatch.setattr(StoreFiles, "queues", lambda store: {"SCHEDULE_TOPIC_XXXX@1": {"min": 0, "max": 9}})
    replica.told[NODES[0]] = [epochs((1, 0))]
    master = status(replica)
    assert master.delayed == waiting
    assert waiting or asyncio.run(replica.held_back(master)) == ["broker-a-0 does not report its delayed messages"]


def test_answers_of_two_epochs_are_never_put_together(replica: Replica) -> None:
    """Planted: it is deposed between the questions. Without this it would be master of an epoch that another has."""
    old = epochs((1, 0))
    new = epochs((1, 0), (2, 900), broker_id=2)
    replica.told = {NODES[0]: [old, {**new, "brokerId": 0}, new]}
    node_status = status(replica)
    assert node_status is not None
    assert (node_status.master, node_status.epoch[0]) == (False, 2)
    replica.told = {NODES[0]: [epochs((number, 0)) for number in range(1, 9)]}
    assert status(replica) is None, "a table that never holds still tells nothing"


@pytest.mark.parametrize("body", [b"", b"[]", b"{", b'{"epochList": 1}', b'{"epochList": [], "maxOffset": 1}'])
def test_answers_that_are_none(body: bytes) -> None:
    """Of another release, cut off, or of another broker mode."""
    assert read_epochs(request(0, None, body)) is None
    assert read_in_sync(request(0, None, body), "broker-a") is None
    assert read_quorum(request(0, None, body)) is None
    assert read_epochs(None) is None
    assert newest([None, read_in_sync(None, "broker-a")]) is None


def test_a_deposed_controller_is_not_believed() -> None:
    """Of two that call themselves leader the one that knows the later master, or the later set, counts."""
    views = [
        read_in_sync(answer(replicasInfoTable={"a": {"masterEpoch": epoch, "syncStateSetEpoch": version}}), "a")
        for epoch, version in ((2, 9), (3, 1), (3, 4))
    ]
    latest = newest(views)
    assert latest is not None
    assert (latest.epoch, latest.version) == (3, 4)


def unlike(replica: Replica, node: str) -> list[str]:
    replica._folder.node(node).mkdir(parents=True, exist_ok=True)
    return asyncio.run(replica.unlike(node))


def test_what_runs_is_read_back_from_brokers_and_controllers(replica: Replica) -> None:
    """Another quorum, or another rule for elections, is told in words and makes the verdict unknown."""
    assert unlike(replica, NODES[1]) == unlike(replica, "namesrv-1") == []
    replica.peers = "n0:10.0.1.1:9878;"
    (difference,) = unlike(replica, "namesrv-1")
    assert "knows the quorum" in difference


def test_an_unclean_rule_that_is_not_the_plans_is_told(tmp_path: Path, replica: Replica) -> None:
    other = Replica(tmp_path, plan_of(namesrv={"enableElectUncleanMaster": True}))
    assert unlike(other, "namesrv-1") == ["namesrv-1 runs with enableElectUncleanMaster=false, not true"]
    replica.unclean = "true"
    assert unlike(replica, "namesrv-1") == [
        "namesrv-1 runs with enableElectUncleanMaster=true, not false (the default)"
    ]


def test_the_master_confirms_the_number_of_replicas(replica: Replica) -> None:
    replica.patience = replace(replica.patience, start_s=0.0)
    assert unlike(replica, NODES[0]) == ["no master of broker-a reports its replicas"]
    replica.told = {node: [epochs((1, 0), broker_id=IDS[node] if node != NODES[0] else 0)] for node in NODES}
    assert unlike(replica, NODES[0]) == []
    replica.in_sync.remove(NODES[2])
    assert unlike(replica, NODES[0]) == ["broker-a runs with replicas=2, not 3"]


def test_the_files_of_name_servers_and_brokers(replica: Replica) -> None:
    """Each name server is one of the quorum, and brokers know all of it."""
    named = replica._settings("namesrv-2")
    broker = replica._settings(NODES[1])
    assert named["controllerDLegerSelfId"] == "n1"
    assert named["controllerDLegerPeers"] == "n0-10.0.1.1:9878;n1-10.0.1.2:9878;n2-10.0.1.3:9878"
    assert named["enableControllerInNamesrv"] == broker["enableControllerMode"] == "true"
    assert broker["controllerAddr"] == "10.0.1.1:9878;10.0.1.2:9878;10.0.1.3:9878"
    assert (broker["brokerRole"], broker["brokerId"]) == ("SLAVE", "-1"), "or it is a master before anybody says so"
    assert "inSyncReplicas" not in broker, "or the broker could not contradict the declared default"


def words(**tables: Any) -> tuple[str, list[str], dict[str, Any]]:
    plan = plan_of(**tables)
    settings = values_of(plan)
    return promise(plan, settings), weakened(plan, settings), group_value(plan, topology_of(plan).groups[0])


def test_the_promise_is_what_the_settings_really_give() -> None:
    """As it ships one copy is enough and any replica in sync may take over; allAckInSyncStateSet asks all of them."""
    guarantee, weaker, value = words()
    assert "written by 1 of 3 replicas" in guarantee
    assert "inSyncReplicas=1" in guarantee
    assert "1 copy is enough" in weaker[0]
    assert (value["copies"], value["partial"], value["unclean"], value["elects"]) == (1, True, False, "in-sync")
    guarantee, weaker, value = words(broker={"allAckInSyncStateSet": True, "minInSyncReplicas": 2, "inSyncReplicas": 3})
    assert "every replica in sync, at least 2 of 3" in guarantee
    assert "inSyncReplicas has no effect" in guarantee
    assert weaker == []
    assert (value["copies"], value["partial"]) == (2, False)
    guarantee, weaker, value = words(broker={"inSyncReplicas": 2})
    assert (value["copies"], value["partial"]) == (2, True)
    assert "2 copies are enough" in weaker[0]
    assert words(broker={"inSyncReplicas": 3})[2]["partial"] is False, "whoever takes over holds it"


def test_unclean_elections_flushing_and_unwaited_messages_are_named() -> None:
    strong = {"allAckInSyncStateSet": "true", "minInSyncReplicas": 2}
    guarantee, weaker, value = words(broker=strong, namesrv={"enableElectUncleanMaster": True})
    assert "enableElectUncleanMaster=true" in guarantee
    assert value["unclean"] is True
    assert "a replica out of sync may be appointed" in weaker[0]
    guarantee, _, value = words(broker={**strong, "flushDiskType": "SYNC_FLUSH"})
    assert "The master has the message on disk (fsync), and the others in memory" in guarantee
    assert value["flush"] == "SYNC_FLUSH"
    _, weaker, value = words(broker=strong, load={"wait_store_msg_ok": False})
    assert (value["copies"], value["partial"]) == (1, True)
    assert any("WAIT=false" in weakness for weakness in weaker)
    plan = plan_of(broker=strong, load={"wait_store_msg_ok": False})
    assert not in_sync_guarantee(plan, values_of(plan)).every


REFUSED: list[tuple[dict[str, Any], str]] = [
    ({"cluster": {"system": "python", "version": ""}}, "the built-in brokers have no controller; their modes are"),
    ({"cluster": {"namesrvs": 2}}, "an even number of them"),
    ({"master": {"flushDiskType": "SYNC_FLUSH"}}, "keys of all of them go into"),
    ({"broker": {"minInSyncReplicas": 4}}, "no message could ever be acknowledged"),
    ({"broker": {"inSyncReplicas": "many"}}, "is not a number of copies"),
    ({"fault": [{"kind": "promote", "target": "slave", "at": "5s"}]}, "ask for transfer"),
    ({"fault": [{"kind": "destroy", "target": "master", "at": "5s"}]}, "with rejoin=yes a destroyed one starts again"),
    ({"fault": [{"kind": "remove", "target": "slave", "at": "5s"}]}, "those that its controllers have registered"),
]


@pytest.mark.parametrize(("tables", "refusal"), REFUSED, ids=range(len(REFUSED)))
def test_what_the_mode_cannot_do_is_refused_in_words(tables: dict[str, Any], refusal: str) -> None:
    plan = plan_of(**{key: dict(value) if isinstance(value, dict) else value for key, value in tables.items()})
    with pytest.raises(PlanError, match=refusal):
        refuse_mistakes(plan)


@pytest.mark.parametrize("kind", ["kill", "pause", "blackhole"])
def test_faults_of_the_master_are_possible(kind: str) -> None:
    plan = plan_of(fault=[{"kind": kind, "target": "leader", "at": "5s", "for": "5s"}])
    refuse_mistakes(plan)


@pytest.mark.parametrize("kind", ["transfer:follower", "destroy:leader,rejoin=yes"])
def test_masters_can_be_appointed_anew_and_lose_their_disk(kind: str) -> None:
    plan = plan_of(fault=[{"kind": kind, "at": "5s", **({"for": "5s"} if "destroy" in kind else {})}])
    refuse_mistakes(plan)


def test_a_release_without_controllers_is_refused_by_its_name(tmp_path: Path) -> None:
    with pytest.raises(
        PlanError, match=r"RocketMQ 4\.9\.7 has no controller mode.*its modes are master-slave and dledger"
    ):
        check_controlled(plan_of(cluster={"version": "4.9.7"}), Release("4.9.7", tmp_path))


@pytest.mark.parametrize(
    "tables",
    [{"broker": {"enableControllerMode": False}}, {"namesrv": {"controllerDLegerPeers": "n0-a:1"}}],
)
def test_keys_that_make_the_mode_are_the_labs(tables: dict[str, Any], tmp_path: Path) -> None:
    with pytest.raises(PlanError, match="sets this key itself"):
        check_controlled(plan_of(**tables), Release("5.3.3", tmp_path))


def test_three_of_each_without_a_word() -> None:
    plan = plan_of()
    assert (plan.cluster.replicas, plan.cluster.namesrvs) == (3, 3)
    options = RunOptions(
        system="rocketmq", version="5.3.3", mode="controller", settings=("enableElectUncleanMaster=true",)
    )
    plan = build_plan(apply_options(default_tables(options), options), "options")
    assert plan.cluster.namesrvs == 3
    assert plan.namesrv == {"enableElectUncleanMaster": "true"}
    assert len(plan.nemesis.faults) == 2


def test_masters_and_their_epochs_in_a_brokers_log(tmp_path: Path) -> None:
    """Lines as 5.3.3 writes them."""
    path = tmp_path / "home" / "logs" / "rocketmqlogs" / "broker.log"
    path.parent.mkdir(parents=True)
    path.write_text(
        "2026-01-01 10:34:14 INFO ReplicasManager_ExecutorService_1 - Begin to change to slave, brokerName=broker-a, "
        "brokerId=2, newMasterBrokerId=1, newMasterAddress=10.0.0.2:10911, newMasterEpoch=1\n"
        "2026-01-01 10:36:01 INFO main - Begin to change nothing\n"
        "2026-01-01 10:36:02 INFO AdminBrokerThread_3 - Begin to change to master, brokerName:broker-a, "
        "replicas:10.0.0.1:10911, new Epoch:2\n",
        encoding="utf-8",
    )
    assert list(switches_in(tmp_path, NODES[1], "broker-a")) == [
        {"node": NODES[1], "group": "broker-a", "event": "follows", "term": 1},
        {"node": NODES[1], "group": "broker-a", "event": "elected", "term": 2},
    ]
    assert list(switches_in(tmp_path / "nowhere", NODES[1], "broker-a")) == []
