"""Whole runs in virtual time: their verdicts, that a seed decides their history, and what is refused."""

import json
import os
import re
import subprocess
import sys
from compression import zstd
from pathlib import Path

import pytest

import brokerlab
from checkers.declarations.check_names import CheckCode
from lab.batch.simulated_runs import judge_simulated
from lab.cli.batches.scenario_catalogue import read_scenarios, select_cells
from lab.cli.batches.search_run import SearchOptions, run_search
from lab.cli.options.plan_with_options import plan_of
from lab.cli.screens.result_screen import result_text
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.stages.checking.options import RunOptions
from lab.stages.checking.simulation import UNMET_NEEDS
from nemesis.effects import Need
from nemesis.vocabulary import all_kinds, kind_of
from tests.simulated import SMALL, history_digest, simulate

FAULTS = [
    {"kind": "power:leader,tail=torn", "at": "2s", "for": "1s"},
    {"kind": "line:leader,delay=20ms,loss=10%", "at": "4s", "for": "1s"},
    {"kind": "partition:isolate-leader", "at": "6s", "for": "1500ms"},
]


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    return simulate({**SMALL, "fault": FAULTS}, tmp_path_factory.mktemp("runs"))


@pytest.mark.slow
def test_a_correct_cluster_survives_proven_faults(result):
    assert result.verdict, result.verdict.why
    assert [fault["injection proven"] for fault in result.verdict.faults] == ["true"] * len(FAULTS)
    assert list((result.folder.node("broker-a-0") / "store" / "commitlog").iterdir())


@pytest.mark.slow
def test_every_answer_says_that_it_was_simulated_and_what_was_not_judged(result):
    text = result_text(result.verdict, result.folder, verbose=True)
    assert text.startswith("valid (simulated): ")
    assert "nodes-stay-steady is not judged" in text
    assert result.verdict.record("nodes-stay-steady") is None
    assert result.verdict.record("latency") is None
    assert json.loads(result.folder.verdict.read_bytes())["simulated"] is True
    assert "<title>valid (simulated)" in result.folder.report.read_text()
    assert "simulated" in (result.folder.path.parent.parent / "index.html").read_text()


@pytest.mark.slow
def test_another_process_with_other_hashes_makes_the_same_history(result, tmp_path):
    command = [sys.executable, "-m", "lab", "replay", str(result.folder.path), "--out", str(tmp_path)]
    subprocess.run(command, env={**os.environ, "PYTHONHASHSEED": "7"}, check=True, capture_output=True)
    assert history_digest(tmp_path / "latest") == history_digest(result.folder.path)


@pytest.mark.slow
def test_slower_polls_make_fewer_status_requests_and_leave_the_invariants_on(result, tmp_path):
    slower = simulate({**SMALL, "fault": FAULTS, "simulation": {"slower_polls": 4}}, tmp_path)
    assert slower.verdict, slower.verdict.why

    def status_events(run):
        with zstd.open(run.folder.history, "rt") as history:
            return sum(json.loads(line)["f"] == "status" for line in history)

    assert 0 < 2 * status_events(slower) < status_events(result)
    assert slower.verdict.record("invariants-hold").counts["answers SEND_OK"] > 100


@pytest.mark.slow
def test_a_power_cut_loses_what_an_asynchronous_master_has_acknowledged():
    tables = {**SMALL, "simulated": True, "cluster": {"replicas": 1}, "broker": {"flushIntervalCommitLog": 2000}}
    fault = {"kind": "power:master", "at": "3s", "for": "1s"}
    verdict = judge_simulated(build_plan({**tables, "fault": [fault]}, "test"))
    assert verdict.valid.word == "invalid"
    assert verdict.summary.lost


@pytest.mark.slow
def test_a_fault_waits_until_a_removed_member_is_back():
    """Found with seed 548 of soak-dledger: the partition met a group of two, which has no minority."""
    faults = [
        {"kind": "remove:follower,back=yes", "at": "2s", "for": "2s"},
        {"kind": "partition:isolate-leader-minority", "at": "4200ms", "for": "1s"},
    ]
    verdict = judge_simulated(build_plan({**SMALL, "simulated": True, "fault": faults}, "test"))
    assert verdict, verdict.why


@pytest.mark.slow
def test_a_fault_waits_until_a_killed_node_runs_again():
    """Found with seeds 155 and 218 of search-dledger: the second fault met a node that was not running."""
    faults = [{"kind": "power:leader", "at": "2s", "for": "1s"}, {"kind": "kill:all", "at": "3s", "for": "1s"}]
    verdict = judge_simulated(build_plan({**SMALL, "simulated": True, "fault": faults}, "test"))
    assert verdict, verdict.why


@pytest.mark.slow
def test_a_fault_that_a_restart_delays_beyond_the_time_limit_takes_place_and_keeps_its_length():
    faults = [
        {"kind": "power:follower", "at": "8s", "for": "1990ms"},
        {"kind": "kill:all", "at": "9990ms", "for": "10ms"},
    ]
    verdict = judge_simulated(build_plan({**SMALL, "simulated": True, "fault": faults}, "test"))
    assert verdict.valid.word == "unknown"
    gates = verdict.record(CheckCode.HISTORY_SOUND).details["gates"]
    assert [gate["gate"] for gate in gates if not gate["met"]] == ["attempts_per_fault f2"]


@pytest.mark.slow
def test_a_member_whose_disk_refused_an_order_reports_only_what_its_log_holds():
    """Found with seed 371 of search-dledger: it called bytes committed that it had failed to write."""
    faults = [
        {"kind": "partition:one-way-out:leader", "at": "2s", "for": "2s"},
        {"kind": "disk:broker-a-0,how=full", "at": "3s", "for": "4s"},
    ]
    tables = {**SMALL, "simulated": True, "broker": {"preferredLeaderId": "n0"}, "fault": faults}
    verdict = judge_simulated(build_plan(tables, "test"))
    assert verdict.record("positions-go-forward").valid.word == "valid", verdict.why


@pytest.mark.slow
def test_consumers_leave_a_leader_that_has_handed_over_and_whose_disk_has_then_failed():
    faults = [{"kind": "disk:leader,how=full-no-fuse", "at": "1s", "for": "20s"}]
    load = {"rate": 20, "clients": 4, "consumers": 1, "route_poll": "30s"}
    tables = {"simulated": True, "seed": 1, "cluster": {"mode": "dledger"}, "time_limit": "23s", "load": load}
    verdict = judge_simulated(build_plan(tables | {"fault": faults}, "test"))
    assert verdict.record("progress-with-quorum").valid.word == "valid", verdict.why


@pytest.mark.slow
def test_a_slave_is_read_only_when_it_has_synced_and_indexed_what_it_has_written(monkeypatch):
    """Found with seed 619 of search-master-slave: the newest records seemed to be missing in the slave's queues."""
    monkeypatch.setattr("nodes.replication.master_slave.replica_client.WRITTEN_DELAY_S", 0.4)
    tables = {**SMALL, "simulated": True, "cluster": {}, "broker": {"flushDiskType": "SYNC_FLUSH"}}
    verdict = judge_simulated(build_plan(tables, "test"))
    assert verdict.record("replicas-agree").valid.word == "valid", verdict.why


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("plan", "seed"), [*(("search-dledger", seed) for seed in (155, 218, 371)), ("search-master-slave", 619)]
)
def test_seeds_that_were_not_valid(plan, seed, tmp_path):
    options = SearchOptions(seeds=1, first=seed, jobs=1, shrink=False, real=False)
    assert run_search(Path(plan), RunOptions(simulated=True), options, tmp_path).verdicts == {"valid": 1}


@pytest.mark.thorough
def test_seed_5955_of_a_small_master_and_slave_is_valid(tmp_path):
    plan = Path(__file__).with_name("seed-5955.toml")
    options = SearchOptions(seeds=1, first=5955, jobs=1, shrink=False, real=False)
    assert run_search(plan, RunOptions(simulated=True), options, tmp_path).verdicts == {"valid": 1}


@pytest.mark.slow
def test_an_unknown_simulated_run_names_its_unanswered_requests_and_not_the_machine(monkeypatch):
    """The unanswered requests of this seed lie in the recovery from its faults, so none is claimed here."""
    monkeypatch.setattr("lab.systems.rocketmq.claims.recovery_s", lambda plan, settings: 0.0)
    verdict = judge_simulated(plan_of(Path(__file__).with_name("seed-900045.toml"), RunOptions()))
    told = " ".join(verdict.told)
    assert (verdict.valid.word, "× commit" in told, "machine" in told) == ("unknown", True, False), told


@pytest.mark.thorough
def test_seed_548_of_soak_dledger_is_valid():
    verdict = judge_simulated(plan_of(Path("soak-dledger"), RunOptions(seed=548, rate=40, simulated=True)))
    assert verdict, verdict.why
    assert {"remove", "partition"} <= {fault["kind"].partition(":")[0] for fault in verdict.faults}


@pytest.mark.parametrize(
    ("text", "line", "subject"),
    [
        ('[[fault]]\nat = "3s"\nkind = "starve:master"', 3, "the fault starve:master"),
        ('[nemesis]\nfaults = [\n"kill",\n"starve"]', 4, "the fault starve"),
        ('[cluster]\nsystem = "rocketmq"\nversion = "5.3.3"', 2, "the system rocketmq"),
        ('[cluster]\nsystem = "nats"', 2, "the system nats"),
        ("[cluster]\nproxies = 1", 2, "a proxy"),
        ('[load]\nclient = "grpc"', 2, "the client grpc"),
        ('[load]\nclient = "java"', 2, "the client java"),
        ('[monitor]\ncommand = "lab"', 2, "monitoring"),
        ('flaws = ["leak-memory"]', 1, "the flaw leak-memory"),
        ('[judge]\nadd = ["C22"]', 2, "the check nodes-stay-steady"),
    ],
)
def test_what_cannot_be_simulated_is_refused_with_its_line(tmp_path, text, line, subject):
    path = tmp_path / "plan.toml"
    path.write_text(text)
    with pytest.raises(PlanError, match=re.escape(f"plan.toml:{line}: {subject} cannot be simulated")):
        plan_of(path, RunOptions(simulated=True))


def test_no_cluster_for_other_programs_starts_from_a_simulated_plan(tmp_path):
    (tmp_path / "plan.toml").write_text("simulated = true")
    with pytest.raises(PlanError, match="needs a real cluster"):
        brokerlab.cluster(tmp_path / "plan.toml", out=tmp_path)


VARIANTS = [
    "kill:leader,signal=TERM",
    "power:all,tail=zeroed",
    "power:all,state=any",
    "destroy:follower",
    *(f"disk:leader,how={how}" for how in ("fail-writes", "fail-syncs", "full", "read-only", "slow", "hung")),
    "corrupt:follower",
    "clock:leader,drift=10%",
    "partition:one-way-in:leader",
    "line:leader,rate=1mbit,duplicate=5%,delay=10ms,reorder=25%",
    "hold:leader",
    "add,back=yes",
    "remove:follower,back=yes",
    "promote:slave",
    "alter:partitions",
]
NEEDS_OF_OTHER_CLUSTERS = (*UNMET_NEEDS, Need.FINAL_STEP, Need.BROKER_GROUPS)
EVERY_FAULT = VARIANTS + [
    kind.example
    for kind in all_kinds()
    if kind.word not in map(kind_of, VARIANTS) and not kind.effects.has(*NEEDS_OF_OTHER_CLUSTERS)
]
"""The variants, and the example of each other kind that this cluster can have."""


@pytest.mark.thorough
@pytest.mark.parametrize("fault", EVERY_FAULT)
def test_a_fault_is_proven_and_survived(fault):
    switched = {"promote_by": "switch"} if fault.startswith("promote") else SMALL["cluster"]
    sites = {"hosts": {"site-a": ["broker-a-0"], "site-b": ["broker-a-1"]}, "latency": "10ms"}
    tables = {**SMALL, "simulated": True, "cluster": {**switched, "lines": 2}, "sites": sites}
    verdict = judge_simulated(build_plan({**tables, "fault": [{"kind": fault, "at": "3s", "for": "2s"}]}, "test"))
    assert verdict, verdict.why


@pytest.mark.thorough
def test_a_flipped_bit_in_unsynced_bytes_costs_no_acknowledged_message():
    """The run may be invalid all the same: no checksum covers a message's properties, so replicas can differ there."""
    fault = {"kind": "power:leader,tail=flipped", "at": "3s", "for": "2s"}
    verdict = judge_simulated(build_plan({**SMALL, "simulated": True, "fault": [fault]}, "test"))
    assert verdict.faults[0]["injection proven"] == "true"
    assert verdict.record("acknowledged-survive").valid.word == "valid"


def real_table():
    """Return whether the real lab lost messages, for each cell of the table in the manual."""
    lines = (Path(__file__).parents[4] / "nodes" / "reference" / "scenarios.md").read_text().splitlines()
    rows = [
        [cell.strip() for cell in line.split("|")[1:-1]] for line in lines if re.match(r"\| ([SM]\d|\| scenario)", line)
    ]
    verdicts = {}
    for name, _, *cells in rows:
        if not name:
            configurations = cells
            continue
        for configuration, cell in zip(configurations, cells, strict=True):
            if cell:
                verdicts[name, configuration] = "invalid" if cell.startswith("**lost") else cell.partition(",")[0]
    return verdicts


@pytest.mark.slow
def test_a_simulated_suite_expects_the_verdicts_of_the_real_table():
    cells = select_cells(read_scenarios(), options=RunOptions(simulated=True))
    assert {cell.key: "invalid" if cell.harm else cell.expected for cell in cells} == real_table()


@pytest.mark.slow
def test_a_retried_send_that_survives_in_another_group_hides_no_cause():
    faults = [
        {"kind": "kill", "target": "broker-a/slave", "at": "2s", "for": "7s"},
        {"kind": "pause", "target": "broker-b/master", "at": "3s", "for": "5s"},
        {"kind": "destroy", "target": "broker-a/master", "at": "8500ms", "for": "6s"},
        {"kind": "promote", "target": "broker-a/slave", "at": "11s"},
    ]
    tables = {
        "seed": 4,
        "simulated": True,
        "time_limit": "20s",
        "cluster": {"mode": "master-slave", "namesrvs": 2, "groups": 2, "replicas": 2},
        "master": {"brokerRole": "ASYNC_MASTER"},
        "client": {"retryAnotherBrokerWhenNotStoreOK": "true", "sendMsgMaxTimeoutPerRequest": "1000"},
        "load": {"rate": 30, "clients": 6, "routing": "library", "retries": 2, "operation_timeout": "3s"},
    }
    verdict = judge_simulated(build_plan({**tables, "fault": faults}, "test"))
    assert {cause.name for cause in verdict.causes} == {"taken-over"}
