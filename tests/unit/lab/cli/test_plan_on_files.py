"""`lab run PLAN FOLDER`: any plan runs on the cluster of a user's files, whose nodes may differ."""

import json
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from checkers.history.builder import load_history
from lab.advice.assessment.chosen_candidates import read_candidates
from lab.advice.assessment.cluster_variant import baseline_variant, common_load
from lab.cli.main import main
from lab.cli.options.plan_with_options import tables_to_replay, tables_to_run
from lab.errors import PlanError
from lab.plan.planfile import write_plan
from lab.plan.schedules.cuts import role_cuts
from lab.plan.settings.sentences import shown_settings
from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import check_tables, plan_of_tables
from lab.stages.checking.options import RunOptions
from lab.systems.registry import driver_of

CONF = Path("conf")
LIGHT = ("--simulated", "--rate", "40", "--clients", "8", "--route-poll", "2s")
SYNC = "brokerRole=SYNC_MASTER\ninSyncReplicas=2\n"
ASYNC = "brokerRole=ASYNC_MASTER\ninSyncReplicas=2\n"
KILL = '[[fault]]\nkind = "kill:{}"\nat = "3s"\nfor = "2s"\n'


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_pairs(*masters, folder=CONF):
    """Write a pair for each text, which its master's file has from line 4 on."""
    folder.mkdir(parents=True, exist_ok=True)
    for letter, lines in zip("abcde", masters, strict=False):
        head = f"namesrvAddr=10.0.0.1:9876;10.0.0.2:9876\nbrokerName=broker-{letter}\n"
        (folder / f"{letter}.properties").write_text(f"{head}brokerId=0\n{lines}")
        (folder / f"{letter}-s.properties").write_text(f"{head}brokerId=1\nbrokerRole=SLAVE\n")


def lab(*arguments):
    return CliRunner().invoke(main, arguments)


def checked(plan="cut-destroy-promote", files=CONF, **options):
    return check_tables(*tables_to_run(Path(plan), RunOptions(files=files, simulated=True, **options)))


def last_run():
    return max(Path("runs").glob("*/2*/plan.toml")).parent


def verdict_of(run):
    return json.loads((run / "verdict.json").read_text())


def keeps_promises(run):
    return next(one["valid"] for one in verdict_of(run)["records"] if one["name"] == "acknowledgement-levels-hold")


def test_the_asynchronous_pair_loses_until_the_patch_of_the_audit_is_applied():
    write_pairs(SYNC, ASYNC)
    result = lab("run", "cut-destroy-promote", "conf", *LIGHT)
    assert result.exit_code == 1, result.output
    sentence = "broker-b-0 answered SEND_OK with one copy because brokerRole=ASYNC_MASTER (b.properties:4)"
    assert sentence in " ".join(result.stdout.split())
    lossy = last_run()
    assert keeps_promises(lossy)
    meta = load_history(lossy / "history.jsonl.zst").meta
    assert {name: meta.claims_of(group).copies for name, group in meta.groups.items()} == {"broker-a": 2, "broker-b": 1}

    lab("audit", "conf", "--patch", "fix.patch")
    subprocess.run(["git", "-C", "conf", "apply", "../fix.patch"], check=True)
    result = lab("run", "cut-destroy-promote", "conf", *LIGHT, "--set", "cluster.aim=broker-b")
    assert result.exit_code == 0, result.output
    replayed = map(str, shown_settings(check_tables(*tables_to_replay(lossy)).settings))
    assert "brokerRole=ASYNC_MASTER on broker-b-0 (b.properties:4)" in replayed


def test_a_loss_in_the_synchronous_pair_breaks_its_promise():
    write_pairs(SYNC, ASYNC)
    flawed = ("--flaw", "reply-before-replica", "--set", "cluster.aim=broker-a")
    assert lab("run", "cut-destroy-promote", "conf", *LIGHT, *flawed).exit_code == 1
    assert not keeps_promises(last_run())


def test_a_fault_that_names_no_group_hits_the_weakest():
    write_pairs(SYNC, ASYNC)
    Path("mine.toml").write_text('time_limit = "10s"\n' + KILL.format("slave"))
    lab("run", "mine.toml", "conf", *LIGHT, "--seed", "1")
    assert [fault["targets"] for fault in verdict_of(last_run())["faults"]] == [["broker-b-1"]]


@pytest.mark.parametrize(
    ("cluster", "files", "settings", "aim"),
    [
        ("", CONF, (), "broker-b"),
        ('files = "conf"\ngroups = 1', None, (), "broker-b"),
        ('files = "conf"', None, (), "broker-a"),
        ("groups = 2", CONF, (), "broker-a"),
        (
            "",
            None,
            ("cluster.groups=2", "brokerRole=SYNC_MASTER", "nodes.broker-b-0.brokerRole=ASYNC_MASTER"),
            "broker-b",
        ),
    ],
)
def test_the_faults_of_one_experiment_hit_the_same_group(cluster, files, settings, aim):
    write_pairs(SYNC, ASYNC)
    Path("mine.toml").write_text(f"[cluster]\n{cluster}\n" + KILL.format("slave") + KILL.format("broker-a/master"))
    plan = checked("mine.toml", files, settings=settings).plan
    assert (plan.cluster.aim, plan.fault[1].kind) == (aim, f"kill:{aim}/master")


def test_groups_that_are_weak_in_different_ways_need_an_aim_if_the_faults_can_harm_both():
    write_pairs(SYNC, ASYNC + "flushDiskType=SYNC_FLUSH\n")
    with pytest.raises(PlanError, match="broker-b and broker-a are weak in different ways"):
        checked("power-then-disk")
    assert checked("power-then-disk", settings=("cluster.aim=broker-a",)).plan.cluster.aim == "broker-a"


def test_of_groups_with_the_same_promise_the_one_with_a_weak_slave_is_aimed_at():
    write_pairs(*[SYNC + "flushDiskType=SYNC_FLUSH\n"] * 2)
    with (CONF / "a-s.properties").open("a") as file:
        file.write("flushDiskType=SYNC_FLUSH\n")
    assert checked("power-then-failover").plan.cluster.aim == "broker-b"


@pytest.mark.parametrize(
    ("plan", "cluster", "strong", "weak"),
    [
        ("isolate-master", {"mode": "controller"}, "allAckInSyncStateSet=true", "allAckInSyncStateSet=false"),
        ("kill-restart", {}, "brokerRole=ASYNC_MASTER", "transientStorePoolEnable=true"),
    ],
)
def test_the_weakest_group_on_apaches_servers(plan, cluster, strong, weak):
    nodes = [f"broker-a-0.{strong}", f"broker-b-0.{weak}"]
    nodes += [text.replace("-0.", "-1.") for text in nodes if cluster]
    settings = ("cluster.groups=2", "inSyncReplicas=" + ("1" if cluster else "2"), *(f"nodes.{text}" for text in nodes))
    options = RunOptions(system="rocketmq", version="5.5.1", replicas=2, settings=settings, **cluster)
    assert plan_of_tables(*tables_to_run(Path(plan), options)).cluster.aim == "broker-b"


@pytest.mark.parametrize(("table", "left"), [("master", ["broker-a-1"]), ("slave", ["broker-a-0"]), ("broker", [])])
def test_an_option_for_a_role_replaces_the_values_of_its_nodes(table, left):
    Path("mine.toml").write_text("".join(f'[nodes.broker-a-{n}]\nflushDiskType = "SYNC_FLUSH"\n' for n in (0, 1)))
    plan = checked("mine.toml", None, settings=(f"{table}.flushDiskType=ASYNC_FLUSH",)).plan
    assert [*plan.nodes] == [f"{node}.flushDiskType" for node in left]


@pytest.mark.parametrize(
    ("masters", "plan", "aim"),
    [
        ((ASYNC, SYNC), "cut-destroy-promote", "broker-a"),
        ((SYNC, "brokerRole=SYNC_MASTER\n"), "cut-destroy-promote", "broker-b"),  # 5.x waits for no slave by default
        ((SYNC, ASYNC + "flushDiskType=SYNC_FLUSH\n"), "cut-destroy-promote", "broker-b"),
        ((SYNC, ASYNC + "flushDiskType=SYNC_FLUSH\n"), "master-power", "broker-a"),
    ],
)
def test_the_weakest_group_is_the_one_that_the_faults_can_harm(masters, plan, aim):
    write_pairs(*masters)
    run = checked(plan)
    assert run.plan.cluster.aim == aim
    assert {name for name in ("broker-a", "broker-b") if name in str(run.plan.fault)} <= {aim}
    assert all(f"{aim}/" in cut.shape for cut in role_cuts(run.topology) if "/" in cut.shape)
    claims = driver_of(run.plan).claims(run.plan)
    assert (claims.copies, claims.leader_synced) == (1, False)


def test_scaling_down_keeps_the_group_that_differs():
    write_pairs(SYNC, SYNC, SYNC, ASYNC, SYNC)
    run = checked()
    assert (run.plan.cluster.nodes, run.plan.nodes["broker-b-0.brokerRole"]) == ((2, 2), "ASYNC_MASTER")
    assert "In the lab, broker-b is your broker-d." in run.caveats


def test_groups_may_differ_in_size():
    write_pairs(SYNC, ASYNC)
    (CONF / "b-s.properties").unlink()
    run = checked("kill-restart")
    assert (run.plan.cluster.nodes, run.plan.cluster.aim) == ((2, 1), "broker-b")
    assert checked("cut-destroy-promote").plan.cluster.aim == "broker-a"  # the other has no slave to promote


def test_the_built_in_broker_gets_apaches_defaults_and_lists_what_it_does_not_model():
    write_pairs("brokerRole=SYNC_MASTER\ntransientStorePoolEnable=true\n")
    run = checked()
    assert run.settings["inSyncReplicas"] == "1"
    assert any("runs without them: transientStorePoolEnable=true (a.properties:5)" in text for text in run.caveats)
    plans = (run.plan, checked(version="4.9.7").plan)
    assert [driver_of(plan).claims(plan).copies for plan in plans] == [1, 2]


def test_a_run_that_has_only_the_plan_names_the_file_and_what_is_not_modelled():
    write_pairs(SYNC, ASYNC + "transientStorePoolEnable=true\n")
    plan = plan_of_tables(*tables_to_run(Path("cut-destroy-promote"), RunOptions(files=CONF, simulated=True)))
    Path("stored.toml").write_text(write_plan(plan))  # as `lab ci` hands it to a run
    run = check_tables(*tables_to_replay(Path("stored.toml")))
    assert "brokerRole=ASYNC_MASTER on broker-b-0 (b.properties:4)" in map(str, shown_settings(run.settings))
    assert sum("without them: transientStorePoolEnable=true (b.properties:6)." in text for text in run.caveats) == 1


def test_the_files_decide_and_the_plan_only_prepares_its_experiment():
    write_pairs("")
    settings = checked().settings
    assert (settings["brokerRole"], settings["slaveTimeout"]) == ("ASYNC_MASTER", "1000")
    write_pairs("slaveTimeout=2500\n")
    assert checked().settings["slaveTimeout"] == "2500"


def test_a_plan_follows_the_folder_that_it_names():
    write_pairs(ASYNC, folder=Path("ops/conf"))
    Path("ops/mine.toml").write_text('[cluster]\nfiles = "conf"\n[broker]\nflushDiskType = "SYNC_FLUSH"\n')
    run = checked("ops/mine.toml", None)
    assert (run.settings["brokerRole"], run.plan.cluster.files) == ("ASYNC_MASTER", "")
    assert str(run.settings.in_force("flushDiskType").origin) == "mine.toml:4"
    write_pairs(SYNC + "flushDiskType=ASYNC_FLUSH\n", folder=Path("ops/conf"))
    settings = checked("ops/mine.toml", None).settings
    assert (settings["brokerRole"], settings["flushDiskType"]) == ("SYNC_MASTER", "SYNC_FLUSH")


@pytest.mark.parametrize(("masters", "letter"), [((SYNC, ASYNC), "b"), ((ASYNC, SYNC), "a")])
def test_an_assessment_aims_at_the_weakest_group_until_its_advice_makes_all_equal(masters, letter):
    write_pairs(*masters)
    (configuration,) = read_candidates([CONF], None, None, (), None, simulated=True)
    variant, _ = baseline_variant(configuration, common_load([configuration]))
    assert (variant.plan.simulated, variant.target.of_group("leader")) == (True, f"broker-{letter}/leader")
    blamed = variant.checked.settings.in_force("brokerRole")
    assert (blamed.text, str(blamed.origin)) == ("ASYNC_MASTER", f"{letter}.properties:4")
    advised = variant.changed(variant.claims.to_copy.changes)
    assert (advised.claims.copies, advised.plan.nodes) == (2, {})


@pytest.mark.parametrize(
    ("files", "key", "values"),
    [
        ({f"v{n}.conf": "appendonly yes\nreplicaof 10.0.0.1 6379\n" if n else "appendonly no\n" for n in range(3)},
         "appendonly", ["no", "yes", "yes"]),
        ({f"n{n}.conf": f"server_name: n{n}\njetstream {{ sync_interval: {'90s' if n == 2 else 'always'} }}\n"
          "cluster { name: c, port: 6222, routes: [nats://a:6222, nats://b:6222, nats://c:6222] }\n" for n in range(3)},
         "sync_interval", ["always", "always", "90s"]),
        ({f"k{n}.properties": f"node.id={n}\nprocess.roles=broker,controller\nmin.insync.replicas={min(n + 1, 2)}\n"
          "controller.quorum.voters=0@a:1,1@b:1,2@c:1\n" for n in range(3)},
         "min.insync.replicas", ["1", "2", "2"]),
    ],
)  # fmt: skip
def test_each_node_of_any_system_gets_the_value_of_its_file(files, key, values):
    CONF.mkdir()
    for name, text in files.items():
        (CONF / name).write_text(text)
    plan = plan_of_tables(*tables_to_run(Path("cut-destroy-promote"), RunOptions(files=CONF)))
    assert [plan.nodes[f"{node}.{key}"] for node in topology_of(plan).brokers] == values
    driver = driver_of(plan)
    kinds = next(iter(driver.plans_of_groups(plan).values()))
    assert [driver.resolved_settings(kind)[key] for kind in kinds] == [*dict.fromkeys(values)]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('[nodes.broker-c-0]\nflushDiskType = "SYNC_FLUSH"', "mine.toml:2: [nodes]: no node is called broker-c-0"),
        ('[nodes.broker-a-1]\nflushDiskType = "SOMETIMES"', "mine.toml:2: flushDiskType"),
        ("[nodes.broker-a-0]\nlistenPort = 1", "the lab gives each node its own"),
        ('[nodes]\nflushDiskType = "SYNC_FLUSH"', "write the node above its settings"),
        ('[cluster]\naim = "broker-b"', "no group is called broker-b"),
        ('[cluster]\nfiles = "nowhere"', "mine.toml:2: cluster.files: nowhere does not exist"),
        ("[cluster]\nfiles = 3", "cluster.files: a text"),
    ],
)
def test_mistakes_are_refused_with_their_line(text, words):
    Path("mine.toml").write_text(text)
    with pytest.raises(PlanError) as refusal:
        checked("mine.toml", None)
    assert words in str(refusal.value)


def test_only_rocketmqs_files_can_be_simulated():
    with pytest.raises(PlanError, match="conf does not exist"):
        checked()
    lab("new", "--example", "nats", "conf")
    with pytest.raises(PlanError, match="has the files of nats"):
        checked()
