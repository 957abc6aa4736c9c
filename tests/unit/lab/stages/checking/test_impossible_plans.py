"""What cannot succeed is refused before the start, and `--dry-run` gives the answer of the run."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from checkers.declarations.bounds import PLAN_BOUNDS
from checkers.judging.judgement import judge
from lab.cli.main import main
from lab.errors import PlanError
from lab.plan.planfile import build_plan, tables_text
from lab.stages.checking.checked_plan import check_plan, refuse_mistakes
from tests.unit.checkers.story import Story
from tests.unit.lab.systems.system_files.in_memory import IN_MEMORY

RAFT = {"mode": "dledger"}
SITES = {"hosts": {"site-a": ["broker-a-0", "client-1"], "site-b": ["broker-a-1"], "site-c": ["client-2"]}}
GRPC = {"client": "grpc"}
KILL = [{"kind": "kill:master", "at": "4s", "for": "3s"}]
CONTROLLER = {"system": "rocketmq", "mode": "controller"}


def with_fault(text: str, **tables: Any) -> dict[str, Any]:
    return {"fault": [{"kind": text, "at": "4s"}], **tables}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tables", "words"),
    [
        *(
            (with_fault(f"{kind}:{target}"), "clients; it can kill them with SIGKILL")
            for kind in ("destroy", "power", "disk", "clock", "starve", "corrupt")
            for target in ("client-1", "clients", "master+client")
        ),
        ({"nemesis": {"faults": ["kill:client,signal=TERM"]}}, "cannot send SIGTERM to clients"),
        (with_fault("destroy:client,when=elected", cluster=RAFT), "cannot destroy clients"),
        (with_fault("kill:consumer", load={"consumers": 0}), "nobody is consumer in this cluster"),
        (with_fault("pause:consumers", load={"workload": "log"}), "nobody is consumers in this cluster"),
        (with_fault("kill:site-c", sites=SITES), "site-c has only clients"),
        (with_fault("kill:site-c/master", sites=SITES), "nobody is site-c/master in this cluster"),
        (with_fault("kill:broker-a"), "broker-a is a group; name nodes of it"),
        (with_fault("blackhole:broker-a/namesrv"), "nobody is broker-a/namesrv"),
        (with_fault("pause:monitor-1", monitor={"command": "lab"}), "monitor-1 is no part of the cluster"),
        (with_fault("kill:broker-a-3", cluster={**RAFT, "spares": 1}), "broker-a-3 is no part of the cluster"),
        (with_fault("kill:minority"), "2 brokers have no minority"),
        (with_fault("kill:broker-b/slave", cluster={"sizes": [2, 1]}), "nobody is broker-b/slave"),
        (with_fault("corrupt:namesrv"), "corrupt acts on brokers"),
        (with_fault("destroy:namesrv,rejoin=yes"), "namesrv-1 stores nothing"),
        (with_fault("destroy:proxy", cluster={"proxies": 1}), "proxy-1 stores nothing"),
        (with_fault("power:namesrv,tail=torn"), "namesrv-1 stores nothing"),
        (with_fault("transfer:followers", cluster=RAFT), "only one can lead"),
        (with_fault("promote:master"), "includes the leader"),
        (with_fault("promote:slaves", cluster={"replicas": 3}), "only one can lead"),
        (with_fault("transfer:leader", cluster=RAFT), "includes the leader"),
        (with_fault("remove:namesrv", cluster=RAFT), "remove acts on brokers"),
        (with_fault("remove:followers", cluster=RAFT), "one at a time"),
        (with_fault("add:site-a", cluster=RAFT, sites=SITES), "add takes a broker group"),
        (with_fault("partition:ring"), "cuts nothing"),
        (with_fault("partition:bridge"), "cuts nothing"),
        (with_fault("line:broker-a-0,to=broker-a-0,delay=5ms"), "no other host"),
        ({"load": {"consumers": 0}, "judge": {"bounds": {"consumer_rto_s": 5}}}, "the load has no consumers"),
        ({"cluster": {"system": "nats"}, "judge": {"bounds": {"consumer_rto_s": 5}}}, "the load has no consumers"),
        ({"judge": {"bounds": {"rto_s": 5}, "remove": ["C14"]}}, "judge.remove has its check, recovery-time"),
        ({"judge": {"add": ["C17"], "remove": ["latency"]}}, "judge.remove has it, too"),
        ({"judge": {"add": ["monitoring-notices"]}}, "no monitoring watches"),
        ({"load": GRPC, "judge": {"add": ["progress-with-quorum"]}}, "gRPC clients depend on proxies"),
        ({"load": GRPC, "judge": {"gates": {"deliveries": 500}}}, "nothing counts deliveries"),
    ],
)
def test_what_cannot_succeed_is_refused(tables, words):
    with pytest.raises(PlanError, match=words):
        refuse_mistakes(build_plan(tables, "plan"))


@pytest.mark.parametrize(
    "tables",
    [
        *(with_fault(text) for text in ("blackhole:client-1", "line:clients,delay=5ms", "power:namesrv")),
        with_fault("partition:ring,clients=member"),
        with_fault("power:site-a", sites=SITES),
        with_fault("kill:site-b/master", sites=SITES),
        with_fault("destroy:namesrv", cluster={"disk": "ext4"}),
        with_fault("promote:broker-a-0"),
        with_fault("kill:elected+voter", cluster=RAFT, nemesis={"faults": ["pause:leader"]}),
        {"cluster": RAFT, "fault": [{"kind": "add", "at": "2s"}, {"kind": "kill:broker-a-3", "at": "8s"}]},
        {"load": {"workload": "log", "consumers": 0}, "judge": {"bounds": {"consumer_rto_s": 5}}},
        {"load": GRPC, "judge": {"bounds": {"rto_s": 5, "rpo_count": 0}, "gates": {"deliveries": 0}}},
        {"monitor": {"command": "lab"}, "judge": {"bounds": {"detect_s": 5}}},
    ],
)
def test_what_may_succeed_is_accepted(tables):
    refuse_mistakes(build_plan(tables, "plan"))


@pytest.mark.parametrize("name", PLAN_BOUNDS)
def test_every_bound_has_its_check(name):
    check = PLAN_BOUNDS[name].check
    with pytest.raises(PlanError, match=r"judge\.remove has its check"):
        refuse_mistakes(build_plan({"judge": {"bounds": {name: 5}, "remove": [check]}}, "plan"))
    for bounds, verdict in (({}, "valid"), ({name: 5}, "unknown")):
        story = Story(bounds=bounds, not_applicable={"C7": "no dumps", check: "it is waived"})
        assert judge(story.tell("0>s(a) 0<s(a)@0 1>poll 1<poll=[0:a]").drain("[a]").events).valid.word == verdict


def test_rto_s_needs_no_fault():
    remarks = check_plan(build_plan({"judge": {"bounds": {"rto_s": 5}}}, "plan")).remarks
    assert remarks == check_plan(build_plan({}, "plan")).remarks


@pytest.fixture
def lab_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """`lab run` for the tables of a plan, on a machine without any release."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr("lab.cli.run_commands.enter_namespace", lambda: None)
    monkeypatch.setattr("lab.systems.toolchains.java_releases.java_program", lambda name: name)
    Path("mine.py").write_text(IN_MEMORY)

    def run(tables: dict[str, Any], *options: str) -> Result:
        Path("plan.toml").write_text(tables_text(tables))
        return CliRunner().invoke(main, ["run", "plan.toml", *options])

    return run


@pytest.mark.parametrize(
    ("tables", "words"),
    [
        (with_fault("destroy:client-1", load={"consume": "push"}), "cannot destroy clients"),
        (
            {"load": GRPC, "fault": KILL, "judge": {"bounds": {"timer_lateness_s": 10}}},
            "nothing measures timer_lateness_s",
        ),
        ({"cluster": {"system": "mine.py"}, "broker": {"num.partitions": 3}}, "has no setting 'num.partitions'"),
        (with_fault("remove:follower", cluster={"system": "mine.py"}), "has no method add_member"),
        ({"cluster": {**CONTROLLER, "version": "5.0.0"}}, "needs 5.1.1 or newer"),
        ({"cluster": {**CONTROLLER, "version": "5.1.0"}}, "needs 5.1.1 or newer"),
        ({"cluster": {**CONTROLLER, "version": "4.9.8"}}, "has no controller mode"),
        ({"cluster": {"system": "rocketmq", "version": "5.3.3"}, "broker": {"listenPort": 1}}, "leave it out"),
    ],
)
def test_a_dry_run_refuses_what_the_run_refuses(lab_run, tables, words):
    dry = lab_run(tables, "--dry-run")
    real = lab_run(tables)
    assert (dry.exit_code, dry.output) == (2, real.output)
    assert real.exit_code == 2
    assert words in dry.output


def test_a_dry_run_names_a_missing_release_and_passes(lab_run):
    tables = {"cluster": {**CONTROLLER, "version": "5.1.1"}}
    dry = lab_run(tables, "--dry-run")
    assert (dry.exit_code, lab_run(tables).exit_code) == (0, 4)
    assert "\n# RocketMQ 5.1.1 (server) is not in " in dry.output
    assert "5.1.1" in json.loads(lab_run(tables, "--dry-run", "--json").output)["missing"]
