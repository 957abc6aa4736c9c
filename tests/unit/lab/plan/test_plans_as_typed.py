"""Plans and options as people type them."""

import random
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.cli.options.plan_with_options import plan_of
from lab.errors import PlanError, SetupError
from lab.plan.duration import Duration
from lab.plan.mistakes import ParsedToml
from lab.plan.system_names import ENTRIES, untested_text
from lab.plan.topology import controller_parts, topology_of
from lab.stages.checking.checked_plan import check_tables
from lab.stages.checking.options import RunOptions
from lab.systems.nats import download as nats_download
from lab.systems.system_files.system_file import system_file_of
from nemesis.targets import resolve
from nemesis.world import Role, RoleReport
from tests.unit.lab.file_clusters import checked, with_cluster


@pytest.fixture
def plan_in(tmp_path):
    def read(text):
        (tmp_path / "plan.toml").write_text(text)
        return plan_of(tmp_path / "plan.toml", RunOptions())

    return read


def lab(*arguments):
    return CliRunner().invoke(main, arguments)


def test_keys_with_dots_need_no_quotes(plan_in):
    plan = plan_in('cluster.system = "Kafka"\n[topic]\nretention.ms = -1\n[broker.unclean]\nenable = "TRUE"')
    assert (plan.cluster.system, plan.topic, plan.broker) == ("kafka", {"retention.ms": -1}, {"unclean.enable": "true"})


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('cluster.system = "kafka"\n[topic]\na.b = 1\n"a.b" = 2', r"a.b stands twice in \[topic\]"),
        ('cluster.system = "kafka"\n[topic]\n\na.b = [1]', r"plan.toml:4: topic.a.b = \[1\]"),
        ("services:\n  east:\n    image: east", "looks like a compose file"),
    ],
)
def test_a_mistake_is_told_as_it_was_made(plan_in, text, words):
    with pytest.raises(PlanError, match=words):
        plan_in(text)


@pytest.mark.parametrize(("typed", "system"), [("NATS", "nats"), ("RabbitMQ", "rabbitmq"), ("redis", "valkey")])
def test_names_and_versions_are_taken_as_vendors_write_them(typed, system):
    cluster = plan_of(None, RunOptions(system=typed, version="v2.10.22")).cluster
    assert (cluster.system, cluster.version) == (system, "2.10.22")


def test_extensions_count_in_any_case():
    assert plan_of(Path("docker-compose.YML"), RunOptions(nemesis=("kill:all",))).cluster.names_compose_file
    assert plan_of(None, RunOptions(system="MINE.PY")).cluster.has_system_file


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("15min", 900), ("1h30m", 5400), ("15 m", 900), ("2H", 7200), ("1 min 30 sec", 90), ("15", 15)],
)
def test_times_are_read_in_usual_spellings(text, seconds):
    assert Duration.parse(text).s == seconds


@pytest.mark.parametrize("text", ["1h30", "30m1h", "5 months", "-5s", "1,5s", "s", ""])
def test_an_unclear_time_is_refused(text):
    with pytest.raises(ValueError, match="is not a length of time"):
        Duration.parse(text)


def test_a_time_without_a_unit_is_told_back():
    tables = {"time_limit": "20s", "load": {"handling": 5}, "fault": [{"kind": "pause:all", "at": "3", "for": "1s"}]}
    assert check_tables(tables, ParsedToml("")).remarks[:2] == (
        "load.handling = 5 has no unit, and is taken as 5 s",
        "fault 1: at = 3 has no unit, and is taken as 3 s",
    )
    assert "--within 15 has no unit, and is taken as 15 s" in lab("search", "--within", "15").stderr


@pytest.mark.slow
def test_a_shipped_plan_runs_on_another_system_or_says_what_to_type():
    plan = plan_of(Path("nats-kill"), RunOptions(system="kafka"))
    assert (plan.cluster.system, plan.cluster.version, plan.judge.expect, plan.text) == ("kafka", "", "", "")
    with pytest.raises(
        PlanError, match=r"sets min.insync.replicas for kafka. Type `lab run --system nats`, or .*nats-"
    ):
        plan_of(Path("kafka-kill"), RunOptions(system="nats"))
    with pytest.raises(PlanError, match=r"is for RocketMQ(?s:.*)lab new mine.toml --from transactions"):
        plan_of(Path("transactions"), RunOptions(system="nats"))


@pytest.mark.parametrize("system", ENTRIES)
def test_a_new_plan_is_one_for_the_named_system(system, tmp_path):
    assert lab("new", str(tmp_path / "k.toml"), "--system", system).exit_code == 0
    assert plan_of(tmp_path / "k.toml", RunOptions()).cluster.system == system
    assert tomllib.loads((tmp_path / "k.toml").read_text())["name"] == "k"


@pytest.mark.slow
def test_the_shipped_plans_are_listed_by_system_and_not_in_the_help():
    listed = lab("new", "--list").output
    assert listed.index("# Plans for nats") < listed.index("\nnats-kill\n") < listed.index("# Plans for valkey")
    assert "nats-kill" not in lab("run", "--help").output


def test_a_version_after_the_tested_ones_is_named():
    assert "rabbitmq 4.3.0; the newest tested version is 4.2.5" in untested_text("rabbitmq", "4.3.0")
    assert [untested_text(*pair) for pair in (("rabbitmq", "3.10.8"), ("nats", ""), ("mine.py", "9.0"))] == [""] * 3


@pytest.mark.slow
def test_a_call_that_an_untested_version_refuses_is_noticed_before_the_load(tmp_path, monkeypatch):
    async def caveats(cluster):
        return cluster.system.claims({group.name: group.nodes for group in cluster.topology.groups}).caveats

    monkeypatch.setattr("lab.systems.system_files.adapter.untested_text", lambda system, version: "It is untested.")
    assert with_cluster(tmp_path, caveats) == ["It is untested."]
    refusing = {"return 0, len(": "raise RuntimeError('function_clause'); len("}
    with pytest.raises(SetupError, match=r"cannot be read: .*function_clause. It is untested."):
        with_cluster(tmp_path, caveats, refusing)


def test_a_role_may_have_a_hyphen(tmp_path):
    changes = {'after=["keeper"]), Role("keeper"': 'after=["meta-server"]), Role("meta-server"'}
    plan = checked(tmp_path, changes, nemesis=("kill:meta-server/leader", "pause:meta-servers"))
    assert plan.topology.others == {"meta-server": ("meta-server-1", "meta-server-2")}


def promise_with(system, setting):
    plan = plan_of(None, RunOptions(system=system, settings=(setting,)))
    return system_file_of(plan).promise(plan)


def test_a_value_is_read_as_its_server_reads_it():
    assert promise_with("nats", "Sync_Interval=Always").synced
    assert promise_with("kafka", "unclean.leader.election.enable=TRUE").successor == "any"


@pytest.mark.parametrize(
    ("system", "setting", "meant"),
    [
        ("nats", "topic.num_replica=3", "num_replicas"),
        ("valkey", "sentinel.quorom=1", "quorum"),
        ("rabbitmq", "topic.x-queue-typ=classic", "x-queue-type"),
    ],
)
def test_a_misspelled_setting_gets_a_suggestion(system, setting, meant):
    with pytest.raises(PlanError, match=f"did you mean {meant}"):
        promise_with(system, setting)


def test_a_release_of_nats_says_which_go_it_needs(monkeypatch, tmp_path):
    (tmp_path / "go").write_text("#!/bin/sh\necho 'go: m@v2.15.4 requires go >= 1.27.0 (running go 1.26.1)'; exit 1")
    (tmp_path / "go").chmod(0o755)
    (tmp_path / "conda").symlink_to("/bin/false")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SetupError, match=r"2.15.4 needs Go 1.27.0 or newer"):
        nats_download.SERVER.download("2.15.4", tmp_path)


@pytest.mark.parametrize("word", ["namesrv/leader", "controller/leader"])
def test_the_leading_controller_of_rocketmq_can_be_named(word):
    options = {"system": "rocketmq", "version": "5.3.3", "nemesis": (f"kill:master+{word}",)}
    parts = controller_parts(topology_of(plan_of(None, RunOptions(mode="controller", **options))), "namesrv-2")
    roles = {name: RoleReport(name, name, "", Role.NAME_SERVER, kind="namesrv", parts=parts[name]) for name in parts}
    assert resolve(word, roles, random.Random(0)) == ("namesrv-2",)
    assert resolve(word.replace("leader", "followers"), roles, random.Random(0)) == ("namesrv-1", "namesrv-3")
    with pytest.raises(PlanError, match=r"name servers have no leader|unknown target controller"):
        plan_of(None, RunOptions(mode="dledger", **options))
