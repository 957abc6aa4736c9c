"""The row of a run in which one failure domain has failed."""

from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from lab.advice.audit.proof.advice import suggest_remedy
from lab.advice.audit.proof.costs import describe_outage, worst_first
from lab.advice.audit.proof.failure_domains import (
    FailureDomain,
    failure_domains,
    failure_plan_tables,
    representative_domains,
)
from lab.advice.audit.proof.request import ProofRequest, prove
from lab.advice.brokers.rocketmq.deployment.cluster import APPOINTED, Broker, DeployedCluster, read_cluster
from lab.advice.brokers.rocketmq.deployment.lab_clusters import lab_clusters
from lab.batch.executors import LocalExecutor
from lab.batch.suite import Execution
from lab.cli.main import main
from lab.errors import InterruptedJudgingError
from lab.show import Silent
from lab.stages.results.outcome import NOT_RUN, Outcome

AUDITED = Path(__file__).resolve().parents[5] / "docs" / "audited"
ROW = {"problem": "", "lost": 0, "verdict": "valid", "away_s": 0.0, "queues": 0}


def test_the_worst_comes_first() -> None:
    """First a loss, then an undecided run, then an outage without a loss."""
    lost = ROW | {"verdict": "invalid", "lost": 3, "away_s": 1.0}
    undecided = ROW | {"verdict": "unknown"}
    away = ROW | {"away_s": None, "queues": 4}
    failed = ROW | {"problem": "no disk"}
    assert sorted([ROW, away, undecided, lost, failed], key=worst_first) == [failed, lost, undecided, away, ROW]


def test_a_broker_that_returns_without_its_topics_is_not_back() -> None:
    """Its disk was lost: the broker answers again, and refuses every message."""
    assert describe_outage({"state": "after heal", "rto": [9.0, None]}) == ("until it is back", None)
    assert describe_outage({"state": "never", "rto": [65.8, None]}) == ("longer than it was gone", None)


def proven(domains, folder, **options):
    request = ProofRequest(folder=folder, runs_folder=folder / "runs", execution=Execution(), **options)
    return [cost for _, cost in prove(domains, request, Silent())]


def test_what_could_not_run_says_so_and_is_tried_again(tmp_path: Path, monkeypatch) -> None:
    """The command in each row names its plan."""
    cluster = read_cluster(AUDITED / "one-room.toml")
    domains = [*representative_domains(failure_domains(cluster, lab_clusters(cluster)[0][0]))]
    tried: list[str] = []

    def refuse(_, plan, name):
        tried.append(plan.text)
        return Outcome(why=("no namespaces here",))

    monkeypatch.setattr(LocalExecutor, "_carry_out", refuse)
    for turn in (1, 2):
        rows = proven(domains, tmp_path)
        assert len(tried) == turn * len(domains)
        assert {row["problem"] for row in rows} == {"no namespaces here"}
        assert all(Path(row["command"].split()[-1]).exists() for row in rows)


@pytest.mark.slow
def test_a_proof_without_results_does_not_pass(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("lab.cli.audit.enter_namespace", lambda: None)
    for verdict, code in (("valid", 0), ("unknown", 3), (NOT_RUN, 3)):
        monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_, verdict=verdict: Outcome(verdict=verdict))
        arguments = ["audit", str(AUDITED / "three-rooms.toml"), "--prove", "--only", "room", "--fresh"]
        assert CliRunner().invoke(main, [*arguments, "--accept", "known-defect"]).exit_code == code


@pytest.mark.slow
@pytest.mark.parametrize(("only", "fault", "code"), [("room", "power", 3), ("name server", "kill", 0)])
def test_without_root_no_kill_stands_in_for_a_power_cut(tmp_path: Path, monkeypatch, only, fault, code) -> None:
    faults = set()

    def without_root(_, plan, name):
        faults.add(plan.fault[0].kind)
        return Outcome(why=("it needs root",)) if plan.fault[0].kind == "power" else Outcome(verdict="valid")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    monkeypatch.setattr("lab.cli.audit.enter_namespace", lambda: None)
    monkeypatch.setattr(LocalExecutor, "_carry_out", without_root)
    arguments = ["audit", str(AUDITED / "three-rooms.toml"), "--prove", "--only", only, "--accept", "known-defect"]
    result = CliRunner().invoke(main, arguments)
    assert (faults, result.exit_code, "undecided" in result.output) == ({fault}, code, bool(code))


@pytest.mark.slow
def test_a_proof_says_if_it_did_not_run_on_apaches_servers(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("lab.cli.audit.enter_namespace", lambda: None)
    monkeypatch.setattr(LocalExecutor, "_carry_out", lambda *_: Outcome(verdict="valid"))
    for options, is_marked in (((), True), (("--system", "rocketmq", "--version", "5.3.3"), False)):
        output = CliRunner().invoke(main, ["audit", str(AUDITED / "one-room.toml"), "--prove", *options]).output
        assert "room a" in output.partition("What fails together")[2]
        assert "Apart from these runs, the audit finds" in output
        assert ("the built-in brokers" in " ".join(output.split())) is is_marked


def test_an_interrupted_proof_goes_on_where_it_was(tmp_path: Path, monkeypatch) -> None:
    """A row is kept as long as its plan stays the same, and its command names that plan."""
    cluster = read_cluster(AUDITED / "one-room.toml")
    domains = [*representative_domains(failure_domains(cluster, lab_clusters(cluster)[0][0]))]
    ran: list[str] = []

    def carry_out(_, plan, name):
        ran.append(plan.text)
        if len(ran) == 2:
            raise KeyboardInterrupt
        return Outcome(verdict="valid")

    monkeypatch.setattr(LocalExecutor, "_carry_out", carry_out)
    with pytest.raises(InterruptedJudgingError, match="continue from here"):
        proven(domains, tmp_path)
    rows = proven(domains, tmp_path)
    assert [row["thing"] for row in rows] == [thing.title for thing in domains]
    assert ran[1] == ran[2]
    assert len(ran) == len(domains) + 1
    assert proven(domains, tmp_path) == rows
    assert len(ran) == len(domains) + 1
    host = next(thing for thing in domains if thing.kind == "host")
    proven([host], tmp_path, monitor="true")
    assert len(ran) == len(domains) + 2, "another plan of the same thing has no row yet"


def with_release(cluster: DeployedCluster, version: str) -> DeployedCluster:
    brokers = tuple(msgspec.structs.replace(broker, version=version) for broker in cluster.broker)
    return msgspec.structs.replace(cluster, broker=brokers)


def test_what_would_have_helped_fits_what_was_lost() -> None:
    """A master that waits for its lost slave needs another slave, not another master."""
    cluster = with_release(read_cluster(AUDITED / "one-room.toml"), "4.9.7")
    (lab_cluster,), _ = lab_clusters(cluster)
    by_title = {domain.title: domain for domain in failure_domains(cluster, lab_cluster)}
    remedies = {title: suggest_remedy(one, lost=False, stays=True) for title, one in by_title.items()}
    assert remedies["broker broker-a/1"] == "a second slave: the master waits for one of them"
    assert remedies["broker broker-a/0"].startswith("another group at which producers retry")
    assert remedies["room a"] == "replicas that do not share a zone"


def domains_of(version: str, role: str = "ASYNC_MASTER", size: int = 2, **more) -> dict[str, FailureDomain]:
    """The failure domains of one group in one room, by their titles."""
    roles = [role, *[role if role == APPOINTED else "SLAVE"] * (size - 1)]
    brokers = [
        Broker(group="g", id=n, address=f"h{n}:1", host=f"h{n}", room="a", role=role, version=version, **more)
        for n, role in enumerate(roles)
    ]
    cluster = DeployedCluster(broker=tuple(brokers))
    (lab_cluster,), _ = lab_clusters(cluster, "rocketmq" if role == APPOINTED else "")
    return {domain.title: domain for domain in failure_domains(cluster, lab_cluster)}


@pytest.mark.parametrize(
    ("domains", "title", "advice"),
    [
        (domains_of("V5_3_3"), "disk of g/0", "brokerRole=SYNC_MASTER, inSyncReplicas=2"),
        (domains_of("5.3.3", size=3), "disk of g/0", "brokerRole=SYNC_MASTER, inSyncReplicas=2"),
        (domains_of(""), "disk of g/0", "brokerRole=SYNC_MASTER, inSyncReplicas=2"),
        (domains_of("V4_9_7"), "disk of g/0", "brokerRole=SYNC_MASTER"),
        (domains_of("4.9.7", size=3), "disk of g/0", "brokerRole=SYNC_MASTER"),
        (domains_of("5.3.3", "SYNC_MASTER"), "disk of g/0", "inSyncReplicas=2"),
        (domains_of("5.3.3", size=1), "disk of g/0", "2 broker nodes, brokerRole=SYNC_MASTER, inSyncReplicas=2"),
        (domains_of("5.3.3", APPOINTED, 3), "broker g/0", "allAckInSyncStateSet=true, minInSyncReplicas=2"),
        (domains_of("5.3.3"), "host h0", "flushDiskType=SYNC_FLUSH"),
        (domains_of("5.3.3"), "room a", "flushDiskType=SYNC_FLUSH"),
        (domains_of("5.3.3", disk="san"), "disk san", "replicas that do not share a disk"),
        # Apache's DLedger ignores flushDiskType.
        (domains_of("5.3.3", size=3, members=3), "room a", "members in three zones: a majority must be left"),
    ],
)
def test_the_advice_after_a_loss_is_that_for_the_audited_release(domains, title, advice) -> None:
    assert suggest_remedy(domains[title], lost=True, stays=True) == advice
    assert suggest_remedy(domains[title], lost=False, stays=False) == ""


def test_a_release_with_controllers_is_not_advised_them_against_downtime() -> None:
    advice = suggest_remedy(domains_of("5.3.3")["broker g/0"], lost=False, stays=True)
    assert advice == "another group at which producers retry; no automatic mode has passed the lab's tests"


def test_of_several_slaves_the_one_with_the_longest_log_is_promoted() -> None:
    """Only then do two copies keep every message, as the advice says."""
    _, promotion = failure_plan_tables(domains_of("5.3.3", size=3)["disk of g/0"])["fault"]
    assert promotion["target"] == "broker-a/longest-log"


def test_a_lost_slave_is_missed_for_long_enough_to_be_noticed() -> None:
    """An empty slave once replaced the lost one within a second, and the table said that no monitoring would ever
    notice."""
    cluster = read_cluster(AUDITED / "one-room.toml")
    (lab_cluster,), _ = lab_clusters(cluster)
    plans = {domain.title: failure_plan_tables(domain)["cluster"] for domain in failure_domains(cluster, lab_cluster)}
    assert plans["disk of broker-a/1"]["replace_after"] == "9s"
    assert "replace_after" not in plans["disk of broker-a/0"]
