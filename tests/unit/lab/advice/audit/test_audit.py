"""The audit of a cluster: the single points of failure in its configuration files, and the plans that let them fail in
the lab."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from checkers.document.markdown import to_markdown
from lab.advice.audit.proof.failure_domains import failure_domains, failure_plan_tables
from lab.advice.audit.proof.request import about_cluster
from lab.advice.brokers.rocketmq.deployment.cluster import DeployedCluster, read_cluster, write_cluster
from lab.advice.brokers.rocketmq.deployment.lab_clusters import lab_clusters
from lab.advice.brokers.rocketmq.rules import findings
from lab.cli.main import main
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import refuse_mistakes
from lab.stages.results.html_pages import document_page
from tests.unit.lab.advice.audit.clusters import AUDITED, nodes_in

HOSTILE = "<script>alert(1)</script>|`x`"


def written(folder: Path, **files: str) -> DeployedCluster:
    for name, text in files.items():
        (folder / f"{name}.conf").write_text(text.replace(";;", "\n"), encoding="utf-8")
    return nodes_in(folder)


def kinds(cluster: DeployedCluster) -> set[str]:
    return {finding.kind for finding in findings(cluster)}


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("lone-master", {"master-alone", "async-flush", "one-name-server"}),
        ("one-room", {"in-sync-replicas", "async-flush", "slave-refuses-reads"}),
        ("three-rooms", set()),
    ],
)
def test_the_examples_of_the_page(name: str, expected: set[str]) -> None:
    """The configuration files, and the topologies made from them, to which zones were added."""
    assert kinds(nodes_in(AUDITED / name)) == expected
    completed = read_cluster(AUDITED / f"{name}.toml")
    rooms = {"one-room", "name-servers-one-room"} if name == "one-room" else set()
    assert kinds(completed) == expected | rooms


def test_every_mistake_is_found_with_its_line(tmp_path: Path) -> None:
    cluster = written(
        tmp_path,
        a="brokerName=x;;brokerId=0;;brokerIP1=127.0.0.1;;namesrvAddr=n1:9876;n2:9876",
        b="brokerName=x;;brokerId=0;;brokerIP1=10.0.0.2;;namesrvAddr=n1:9876;;flushDiskTyp=SYNC_FLUSH",
        env="export NAMESRV_ADDR=n1:9876",
        d0="enableDLegerCommitLog=true;;brokerName=d;;dLegerSelfId=n0;;dLegerPeers=n0-h1:40911;n1-h1:40912",
        d1="enableDLegerCommitLog=true;;brokerName=d;;dLegerSelfId=n1;;dLegerPeers=n0-h1:40911;n1-h1:40912",
    )
    by_kind = {finding.kind: finding for finding in findings(cluster)}
    assert by_kind["two-masters"].where == "b.conf:2, a.conf:2"
    assert by_kind["announces-loopback"].where == "a.conf:3"
    assert by_kind["unknown-name-server"].where == "b.conf:4"
    assert by_kind["client-knows-fewer"].where == "env.conf:1"
    assert by_kind["even-members"].where == "d0.conf:4"
    assert "survives the loss of none" in by_kind["even-members"].cost
    assert by_kind["one-host"].where == "d0.conf, d1.conf"
    assert "flushDiskType" in by_kind["doubtful-line"].problem
    assert read_cluster(_saved(tmp_path / "saved.toml", cluster)) == cluster


@pytest.mark.parametrize(
    ("told", "change"),
    [
        ("10.0.0.8:9876\uff0c10.0.0.9:9876", "10.0.0.8:9876;10.0.0.9:9876"),
        ("10.0.0.8:9876\uff1b10.0.0.9:9876", "10.0.0.8:9876;10.0.0.9:9876"),
        ("10.0.0.8", "HOST:PORT;HOST:PORT"),
    ],
)
def test_name_servers_as_java_reads_them(told: str, change: str, tmp_path: Path) -> None:
    """A broker with such a line is registered nowhere, whatever our own nodes make of it."""
    by_kind = {finding.kind: finding for finding in findings(written(tmp_path, a=f"brokerName=x;;namesrvAddr={told}"))}
    assert by_kind["unreadable-name-server"].change == f"namesrvAddr={change}"
    assert "no-name-server" not in by_kind


def test_a_group_is_built_with_its_one_master_only(tmp_path: Path) -> None:
    """Two masters do not replicate each other, and the file of a master may be missing in a folder."""
    cluster = written(
        tmp_path,
        a="brokerName=x;;brokerId=0",
        b="brokerName=x;;brokerId=0",
        c="brokerName=y;;brokerId=1;;brokerRole=SLAVE",
    )
    problems = {finding.kind: finding.problem for finding in findings(cluster)}
    assert problems["no-master"] == "y has no master, only a slave"
    assert "master-alone" not in problems
    assert lab_clusters(cluster) == ([], ["x is not built: it has 2 masters", "y is not built: it has no master"])


@pytest.mark.slow
def test_localhost_is_another_machine_to_each_host(tmp_path: Path) -> None:
    """That matters for the name server of brokers on several hosts, and for the address that a broker announces."""
    cluster = written(
        tmp_path,
        a="brokerName=x;;brokerIP1=10.0.0.1;;namesrvAddr=localhost:9876",
        b="brokerName=x;;brokerIP1=10.0.0.2;;brokerId=1;;brokerRole=SLAVE;;namesrvAddr=127.0.0.1:9876",
        c="brokerName=y;;brokerIP1=0.0.0.0;;namesrvAddr=10.0.0.1:9876;localhost:9876",
    )
    places = {finding.kind: finding.where for finding in findings(cluster)}
    assert places["name-server-of-its-own"] == "a.conf:3, b.conf:5"
    assert places["announces-loopback"] == "c.conf:2"
    assert kinds(nodes_in(tmp_path / "a.conf")) == {"master-alone", "async-flush", "one-name-server"}


def test_what_rocketmq_cannot_read_is_no_promise(tmp_path: Path) -> None:
    """RocketMQ silently uses its default. Quotes or an incomplete word can switch synchronous flushing off, and make a
    slave a master."""
    cluster = written(
        tmp_path,
        a='brokerName=x;;brokerRole=SYNC_MASTER;;flushDiskType="SYNC_FLUSH";;inSyncReplicas="2"',
        b='brokerName=x;;brokerId=1;;brokerRole="SLAVE"',
        c="brokerName=y;;flushDiskType=sync",
        d="brokerName=z;;flushDiskType=SYNC_FLUSH ",
    )
    all_findings = findings(cluster)
    assert "two-masters" in {finding.kind for finding in all_findings}
    assert {finding.where for finding in all_findings if finding.kind == "async-flush"} == {"a.conf:3, c.conf:2"}
    doubts = [finding.problem for finding in all_findings if finding.kind == "doubtful-line"]
    assert 'flushDiskType="SYNC_FLUSH": RocketMQ cannot read it, so the default is in force' in doubts
    assert not [doubt for doubt in doubts if "left out" in doubt or "taken as SYNC_FLUSH" in doubt]


def test_what_stands_behind_a_value_is_a_part_of_it_to_rocketmq(tmp_path: Path) -> None:
    """Java has no comments after values, and keeps blanks there. Our own nodes ignore both."""
    cluster = written(
        tmp_path,
        a="brokerName=x # the first;;brokerRole=SYNC_MASTER;;flushDiskType=SYNC_FLUSH # or ASYNC_FLUSH",
        b="brokerName=x;;brokerRole=SLAVE;;brokerId=1 ;;flushDiskType=SYNC_FLUSH",
        c="brokerName=y;;flushDiskType=SYNC_FLUSH\t",
        d="brokerName=z;;flushDiskType : SYNC\\_FLUSH;;brokerRole SYNC_MASTER",
    )
    all_findings = findings(cluster)
    assert {finding.where for finding in all_findings if finding.kind == "async-flush"} == {"a.conf:3"}
    assert {broker.file: broker.id for broker in cluster.broker}["b.conf"] == 0
    doubts = [f"{finding.where} {finding.problem}" for finding in all_findings if finding.kind == "doubtful-line"]
    assert [doubt[:6] for doubt in doubts] == ["a.conf", "a.conf", "b.conf", "c.conf"]
    assert "slave-without-id" in {finding.kind for finding in all_findings}
    assert "before 5.2" in doubts[-1]


def _saved(path: Path, cluster: DeployedCluster) -> Path:
    path.write_text(write_cluster(cluster), encoding="utf-8")
    return path


@pytest.mark.parametrize("name", ["lone-master", "one-room", "three-rooms"])
def test_each_thing_is_taken_away_by_a_plan_that_runs(name: str) -> None:
    """The plan's cluster gives the same guarantees as the owner's settings."""
    cluster = read_cluster(AUDITED / f"{name}.toml")
    (lab_cluster,), notes = lab_clusters(cluster)
    assert not notes
    plans = {}
    kinds_seen = set()
    for domain in failure_domains(cluster, lab_cluster):
        kinds_seen.add(domain.kind)
        plan = build_plan(failure_plan_tables(domain), domain.title)
        refuse_mistakes(plan)
        plans[domain.title] = plan
    assert kinds_seen >= {"name server", "broker", "room", "disk"}
    if name == "one-room":
        room = plans["room a"]
        assert room.master == {"brokerRole": "SYNC_MASTER", "inSyncReplicas": "1"}
        assert room.cluster.sizes == (2, 2)
        assert room.fault[0].target.count("+") == 5
        assert [step.kind for step in plans["disk of broker-a/0"].fault] == ["destroy", "promote"]


@pytest.mark.slow
def test_names_stay_text(tmp_path: Path) -> None:
    cluster = written(tmp_path, a=f"brokerName=x;;brokerRole=ASYNC_MASTER;;brokerIP1={HOSTILE};;namesrvAddr=n:1")
    all_findings = findings(cluster)
    document = about_cluster(cluster, all_findings)
    for text in (document_page("", document).decode(), to_markdown(document)):
        assert ("<script>" in text, "&lt;script" in text) == (False, True)


@pytest.mark.slow
def test_files_as_they_are_shipped_need_no_address(tmp_path: Path) -> None:
    """Each file is a broker of its own, whatever other files the folder has."""
    (tmp_path / "notes.bin").write_bytes(b"\x00brokerName=x")
    cluster = written(tmp_path, a="brokerName=x;;brokerId=0", b="brokerName=x;;brokerId=0")
    assert [broker.address for broker in cluster.broker] == ["a.conf:10911", "b.conf:10911"]
    assert "two-masters" in kinds(cluster)
    assert len(nodes_in(tmp_path / "a.conf").broker) == 1


@pytest.mark.parametrize("name", ["CLUSTER.TOML", "cluster", "cluster.txt"])
def test_a_topology_is_one_whatever_it_is_called(name: str, tmp_path: Path) -> None:
    """A topology was once read as a broker's own file, and lost its name servers without a message."""
    topology = (AUDITED / "three-rooms.toml").read_bytes()
    (tmp_path / name).write_bytes(topology)
    assert CliRunner().invoke(main, ["audit", str(tmp_path / name), "--accept", "known-defect"]).exit_code == 0


@pytest.mark.parametrize(
    ("right", "wrong", "words"),
    [
        ('room = "a"', 'rom = "a"', ":14: unknown key 'rom'; did you mean 'room'?"),
        ("id = 0", 'id = "0"', ":19: this is not a topology of `lab audit`: expected `int`, got `str`"),
    ],
)
def test_a_slip_in_a_topology_is_told_with_its_line(right: str, wrong: str, words: str, tmp_path: Path) -> None:
    text = (AUDITED / "lone-master.toml").read_text(encoding="utf-8")
    path = tmp_path / "cluster.toml"
    path.write_text(text.replace(right, wrong), encoding="utf-8")
    with pytest.raises(PlanError) as refused:
        read_cluster(path)
    assert str(refused.value) == f"{path}{words}"


def test_what_cannot_be_audited_is_refused(tmp_path: Path) -> None:
    with pytest.raises(PlanError, match="no file that the lab recognizes"):
        nodes_in(tmp_path)
    (tmp_path / "plan.toml").write_text('name = "x"\n', encoding="utf-8")
    for arguments in ([], [str(tmp_path / "none")], [str(tmp_path / "plan.toml")], [str(tmp_path), "-n", "a:1"]):
        assert CliRunner().invoke(main, ["audit", *arguments]).exit_code == 2
    assert CliRunner().invoke(main, ["audit", str(AUDITED / "three-rooms"), "--accept", "known-defect"]).exit_code == 0
