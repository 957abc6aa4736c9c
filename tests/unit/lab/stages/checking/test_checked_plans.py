"""The checks of plans as a whole: each check is applied, and no other module can make a `CheckedPlan`."""

from pathlib import Path
from typing import NoReturn

import pytest

from lab.apps.background.cluster import Cluster
from lab.apps.background.startup import with_spare_hosts
from lab.errors import LabBugError, PlanError, SetupError
from lab.hosts.privileges import abilities
from lab.plan.mistakes import ParsedToml
from lab.plan.plan import Plan
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import CheckedPlan, check_plan, check_tables, refuse_mistakes
from lab.stages.checking.checks import CHECKS
from lab.stages.checking.machine import refuse_lacking
from lab.systems.rocketmq.plan_checks.checks import CHECKS as ROCKETMQ_CHECKS

MISTAKEN = {
    "plan name": ({"name": "../mine"}, "the runs lie in a folder of this name"),
    "words": ({"flaws": ["drop-aked"]}, "unknown word 'drop-aked'; did you mean 'drop-acked'?"),
    "product": ({"cluster": {"system": "nats"}, "load": {"retries": 2}}, "is for RocketMQ"),
    "files": ({"cluster": {"files": "conf"}}, "read that folder"),
    "settings of nodes": ({"nodes": {"broker-z-0": {"flushDiskType": "SYNC_FLUSH"}}}, "no node is called broker-z-0"),
    "aim": ({"cluster": {"aim": "broker-z"}}, "no group is called broker-z"),
    "gates and bounds": ({"judge": {"bounds": {"rto": 3}}}, "unknown key 'rto' in [judge.bounds]"),
    "measured demands": ({"judge": {"bounds": {"detect_s": 3}}}, "nothing measures detect_s"),
    "ephemeral": ({"cluster": {"ephemeral": {"brokr": 1}}}, "no nodes with a store have the role"),
    "webhook": ({"monitor": {"webhook": "9093"}}, "HOST:PORT is expected"),
    "times": ({"time_limit": "1s"}, "time_limit = 1s: from 10s to 24h"),
    "mode": ({"cluster": {"mode": "dleger"}}, "unknown word 'dleger'; did you mean 'dledger'?"),
    "keys of system files": ({"topic": {"retention.ms": 1}}, "topic is for systems with a system file"),
    "Java load": ({"load": {"client": "java", "client_version": "4.3.2"}}, "that the lab can run is 4.4.0"),
    "producers": ({"client": {"acks": 1}}, "the lab's producers have no such setting"),
    "registrations": ({"namesrv": {"brokerChannelExpiredTime": 500}}, "name servers would forget running brokers"),
    "groups": ({"cluster": {"mode": "dledger", "replicas": 4}}, "a DLedger group has 1, 3, 5, 7 replicas"),
    "proxies": ({"cluster": {"topic_types": {"orders": "FIFA"}}}, "unknown type 'FIFA' of orders"),
    "workload without messages": ({"load": {"workload": "mine.py"}}, "needs a system with a system file"),
    "gRPC load": ({"load": {"invisible_for": "3s"}}, "needs load.consume"),
    "workload": ({"load": {"workload": "pipeline"}}, "needs a system file with transactions"),
    "kinds of messages": ({"load": {"workload": "timers", "late_clients": 1}}, "late clients send plain messages"),
    "sites": ({"sites": {"hosts": {"site-a": ["broker-b-0"]}}}, "no host is called broker-b-0"),
    "clients": ({"load": {"client_version": "5.3.3"}}, "is of client java"),
    "topic and group names": ({"load": {"topic": "my orders"}}, "RocketMQ takes 1 to 127 letters"),
    "faults": ({"fault": [{"kind": "kill:leder", "at": "3s"}]}, "did you mean leader?"),
    "adaptive faults": ({"nemesis": {"first_leader": "broker-a-7"}}, "is not a broker"),
    "moments": ({"cluster": {"mode": "dledger"}, "nemesis": {"faults": ["kill:elected"]}}, "which no fault causes"),
    "commands": ({"fault": [{"kind": "command", "at": "3s"}]}, "a command needs a program"),
    "simulation": ({"simulated": True, "cluster": {"proxies": 1}}, "a proxy cannot be simulated"),
}


@pytest.mark.parametrize(
    ("load", "words"),
    [
        ({"client": "java", "consume": "push"}, "no effect on the push consumers of client java"),
        ({"client": "grpc"}, "at most 5s with client grpc"),
        ({"workload": "log"}, "workload log has none"),
    ],
)
def test_a_handling_time_is_refused_where_it_cannot_work(load: dict[str, str], words: str) -> None:
    with pytest.raises(PlanError, match=words):
        refuse_mistakes(build_plan({"load": {**load, "handling": "6s"}}, "plan"))


@pytest.mark.slow
@pytest.mark.parametrize("check", [*CHECKS, *ROCKETMQ_CHECKS])
def test_each_check_of_the_table_refuses_what_it_is_there_for(check: str) -> None:
    """The plan has no other mistake, so without its check it would start."""
    tables, words = MISTAKEN[check]
    plan = build_plan(tables, "plan")
    is_of_rocketmq = check in ROCKETMQ_CHECKS
    table = CHECKS | ROCKETMQ_CHECKS if is_of_rocketmq else CHECKS
    found = [name for name, mistakes in table.items() if any(mistakes(plan))]
    assert found == (["product", check] if is_of_rocketmq else [check])
    for refuse in (refuse_mistakes, check_plan):
        with pytest.raises(PlanError) as caught:
            refuse(plan)
        assert words in str(caught.value)


def test_only_the_checker_makes_a_checked_plan() -> None:
    with pytest.raises(LabBugError, match="made by check_plan and check_tables"):
        CheckedPlan(object(), Plan(seed=1), ())
    checked = check_plan(Plan())
    assert checked.plan.seed == checked.seed
    assert checked.plan.versions["brokerlab"]


def test_what_a_caller_adds_to_a_plan_is_checked_with_it() -> None:
    """Background clusters add spare nodes to a DLedger group, and the plan's faults may name them."""
    tables = {"cluster": {"mode": "dledger"}, "fault": [{"kind": "partition:[[broker-a-4],[leader]]", "at": "3s"}]}
    with pytest.raises(PlanError, match="unknown target broker-a-4"):
        check_tables(tables, ParsedToml("plan"))
    assert check_tables(tables, ParsedToml("plan"), with_spare_hosts).topology.spares == ("broker-a-3", "broker-a-4")


@pytest.mark.parametrize(
    ("tables", "needed"),
    [
        ({}, []),
        ({"fault": [{"kind": "partition:isolate-leader", "at": "3s"}]}, []),
        ({"fault": [{"kind": "clock:leader,ahead=1h", "at": "3s"}]}, ["preload"]),
        ({"nemesis": {"faults": ["block:brokers,port=10912", "hold:clients"]}}, []),
        ({"fault": [{"kind": "line:leader,delay=5ms", "at": "3s"}]}, ["libnftables"]),
        ({"nemesis": {"faults": ["starve:leader"]}}, ["limits"]),
        ({"fault": [{"kind": "power:leader", "at": "3s"}]}, ["private-mounts", "loop-ext4"]),
        ({"cluster": {"disk": "xfs"}}, ["private-mounts", "loop-xfs"]),
        ({"fault": [{"kind": "disk:leader", "at": "3s"}]}, ["fuse", "private-mounts", "loop-ext4"]),
    ],
)
def test_a_machine_without_what_the_faults_take_is_named(
    tables: dict[str, object], needed: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only abilities that this plan needs are tried, since each trial takes time."""
    tried: list[str] = []

    def missing(*names: str) -> str:
        tried.extend(names)
        return "a kernel"

    monkeypatch.setattr(abilities, "missing", missing)
    if needed:
        with pytest.raises(SetupError, match=r"it lacks a kernel \(`lab doctor` lists all\)"):
            refuse_lacking(build_plan(tables, "plan"))
    else:
        refuse_lacking(build_plan(tables, "plan"))
    assert tried == needed
    assert set(needed) <= set(abilities._TRIALS)


def test_a_program_can_make_a_cluster_of_a_plan_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its plan is checked like every other, and gets the spare nodes of a background cluster."""
    started: list[CheckedPlan] = []

    def start(checked: CheckedPlan, *_: object) -> NoReturn:
        started.append(checked)
        raise SetupError("far enough")

    monkeypatch.setattr("lab.apps.background.background_process.start_cluster", start)
    with pytest.raises(PlanError, match="replicas = 4"):
        Cluster(build_plan({"cluster": {"mode": "dledger", "replicas": 4}}, "plan"), ["orders"], tmp_path)
    assert started == []
    with pytest.raises(SetupError, match="far enough"):
        Cluster(plan=build_plan({"cluster": {"mode": "dledger"}}, "plan"), topics=["orders"], out=tmp_path)
    assert started[0].topology.spares == ("broker-a-3", "broker-a-4")
