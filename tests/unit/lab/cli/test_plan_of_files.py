"""`lab new FILE --from FOLDER`: the plan has the cluster of the assessment, and none of its secrets."""

import shlex
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.advice.assessment.cluster_variant import baseline_variant, common_load
from lab.advice.discovery.reading import read_configuration
from lab.advice.discovery.shipped_examples import FOLDER as EXAMPLES
from lab.advice.events.catalogue import EVENTS
from lab.apps.background.startup import with_spare_hosts
from lab.cli.main import main
from lab.cli.options.plan_with_options import tables_of
from lab.plan.settings.assignments import slots_in
from lab.plan.shipped_plans import SHIPPED
from lab.plan.topology import topology_of
from lab.stages.checking.checked_plan import check_tables, plan_of_tables, plan_to_show
from lab.stages.checking.options import RunOptions
from lab.systems.driver import Review
from lab.systems.registry import driver_named, driver_of
from lab.systems.rocketmq.apache.release import Release

SYSTEMS = sorted(path.name for path in EXAMPLES.iterdir() if path.is_dir())
PLAN = Path("mine.toml")
KILL_LEADER = next(event for event in EVENTS if event.name == "kill-leader")


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def as_if_fetched(tmp_path, monkeypatch):
    """Skips the checks that need a server, so that an assessment can make its plans."""
    monkeypatch.setattr("lab.systems.system_files.programs.refused_faults", lambda file, plan: {})
    monkeypatch.setattr("lab.systems.rocketmq.apache.release.release", lambda name, part: Release(name, tmp_path))
    for system in SYSTEMS:
        monkeypatch.setattr(type(driver_named(system)), "installed_review", lambda self, plan: Review())


def lab(*arguments):
    return CliRunner().invoke(main, arguments)


def example(system, folder="conf"):
    assert lab("new", "--example", system, folder).exit_code == 0
    return Path(folder)


def written(*options, source="conf", file=PLAN):
    result = lab("new", str(file), "--from", source, *options)
    assert result.exit_code == 0, result.output
    return tomllib.loads(file.read_text())


def append(file, text):
    Path(file).write_text(f"{Path(file).read_text()}\n{text}\n")


def in_force(settings):
    return {(one.role, one.key): one.text for one in settings.listed()}


@pytest.mark.slow
@pytest.mark.parametrize("system", SYSTEMS)
def test_each_example_gives_a_plan_with_its_settings_that_run_and_up_accept(system):
    configuration = read_configuration(example(system))
    tables = written()
    slots = [*slots_in(configuration.tables)]
    assert slots
    assert [tables[table][key] for table, key in slots] == [configuration.tables[table][key] for table, key in slots]
    assert tables["cluster"].items() >= configuration.tables["cluster"].items()
    assert tables["load"].items() >= configuration.tables.get("load", {}).items()
    assert lab("run", str(PLAN), "--dry-run").exit_code == 0
    plan = with_spare_hosts(plan_of_tables(*tables_of(PLAN, RunOptions())))
    assert (plan.fault[0].until, plan.load.consumes) == ("failover", True)


@pytest.mark.slow
@pytest.mark.parametrize("system", SYSTEMS)
def test_settings_topology_and_fault_are_those_of_the_assessment(system, as_if_fetched):
    configuration = read_configuration(example(system))
    tables = written()
    assessed, _ = baseline_variant(configuration, common_load([configuration]))
    of_event = assessed.event_plan(KILL_LEADER)
    checked = check_tables(*tables_of(PLAN, RunOptions()))
    assert in_force(checked.settings) == in_force(driver_of(of_event).resolved_settings(of_event))
    assert checked.topology == topology_of(of_event)
    assert checked.plan.drain == of_event.drain
    kill, *later = KILL_LEADER.steps(assessed.target)
    assert tables["fault"] == [kill | {"at": "5s"}, *later]
    as_brought_up = check_tables(*tables_of(PLAN, RunOptions()), with_spare_hosts)
    assert in_force(as_brought_up.settings).items() >= in_force(checked.settings).items()


def settings_to_run(**options):
    return check_tables(*tables_of(PLAN, RunOptions(**options))).plan.broker


def test_the_tuning_of_the_servers_is_added_when_the_plan_is_run_and_fits_the_release(as_if_fetched):
    example("rocketmq")
    tables = written()
    assert "timerWheelEnable" not in tables["broker"]
    assert "timer_slack" not in tables["cluster"]
    assert check_tables(*tables_of(PLAN, RunOptions())).plan.cluster.timer_slack is not None
    assert settings_to_run()["timerWheelEnable"] == "false"
    assert settings_to_run(settings=("timerWheelEnable=true",))["timerWheelEnable"] == "true"
    assert "timerWheelEnable" not in settings_to_run(version="4.9.7")
    assert "timerWheelEnable" not in settings_to_run(settings=("save_cpu=false",))


@pytest.mark.parametrize(
    ("value", "version", "is_kept"), [("false", "4.9.7", False), ("true", "4.9.7", True), ("false", "5.3.3", True)]
)
def test_a_plan_may_switch_off_an_idle_feature_that_its_release_lacks(value, version, is_kept):
    PLAN.write_text(f'[cluster]\nsystem = "rocketmq"\n[broker]\ntimerWheelEnable = "{value}"\n')
    assert ("timerWheelEnable" in plan_of_tables(*tables_of(PLAN, RunOptions(version=version))).broker) == is_kept


def test_a_new_consumer_group_skips_nothing_as_in_the_assessment():
    consumer = example("kafka") / "consumer.properties"
    consumer.write_text(consumer.read_text().replace("auto.offset.reset=earliest", ""))
    written()
    plan = plan_to_show(*tables_of(PLAN, RunOptions()))
    assert driver_of(plan).resolved_settings(plan)["auto.offset.reset"] == "earliest"


@pytest.mark.slow
def test_it_needs_no_server_and_no_client_library(tmp_path):
    program = f"""
import sys
sys.modules.update(dict.fromkeys(["confluent_kafka", "nats", "redis", "aio_pika", "grpc"]))
from click.testing import CliRunner
from lab.cli.main import main
for system in {SYSTEMS}:
    result = CliRunner().invoke(main, ["new", system + ".toml", "--from", {str(EXAMPLES)!r} + "/" + system])
    assert result.exit_code == 0, result.output
"""
    subprocess.run([sys.executable, "-c", program], check=True, env={"HOME": str(tmp_path), "PATH": ""})
    for system in SYSTEMS:
        kill = tomllib.loads(Path(f"{system}.toml").read_text())["fault"][0]
        assert kill["until"] == "failover"
        assert int(kill["for"].removesuffix("s")) >= 30


@pytest.mark.slow
def test_the_comments_have_the_sentences_of_the_assessment_and_the_origins():
    configuration = read_configuration(example("kafka"))
    written()
    lines = PLAN.read_text().splitlines()
    comment = " ".join(" ".join(line[1:] for line in lines if line.startswith("#")).split())
    lists = [configuration.assumed, configuration.replaced, configuration.left_out, configuration.conditions]
    assert all(lists)
    assert [sentence for sentences in lists for sentence in sentences if sentence not in comment] == []
    assert 'acks = "all"  # producer.properties:2' in lines


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "file", "lines"),
    [
        ("valkey", "valkey.conf", "requirepass MARK-1\nmasterauth MARK-1\nuser app on >MARK-2 ~* +@all"),
        ("kafka", "producer.properties", 'sasl.jaas.config=Module required password="MARK-1";\nmy.token=MARK-2'),
        ("nats", "nats.conf", "authorization { user: app, password: MARK-1 }"),
        ("rabbitmq", "rabbitmq.conf", "default_pass = MARK-1"),
        ("rocketmq", "broker-a-0.conf", 'innerClientAuthenticationCredentials={"secretKey":"MARK-1"}'),
    ],
)
def test_no_secret_of_the_files_is_written(system, file, lines):
    append(example(system) / file, lines)
    written()
    assert "MARK" not in PLAN.read_text()
    assert lab("run", str(PLAN), "--dry-run").exit_code == 0


@pytest.mark.parametrize("setting", ["ssl.key.password=MARK-1", "my.url=https://app:MARK-1@example.org/"])
def test_a_setting_with_a_secret_is_named_and_left_out(setting):
    example("kafka")
    result = lab("new", str(PLAN), "--from", "conf", "--set", setting)
    key = setting.partition("=")[0]
    text = PLAN.read_text()
    assert "MARK" not in text + result.output
    assert key in text
    assert key in result.output
    assert key not in str(tomllib.loads(text))


def test_a_secret_outside_of_the_settings_is_masked():
    Path("old.toml").write_text('[monitor]\ncommand = "probe --password MARK-1"\n')
    assert written(source="old.toml")["monitor"]["command"] == "probe --password ***"


def test_a_name_with_a_line_break_stays_in_its_comment():
    folder = example("nats", "a\nsimulated = true\n#")
    (folder / "orders.json").rename(folder / "b\nseed = 1\n#.json")
    tables = written(source=str(folder))
    assert "simulated" not in tables
    assert tables["topic"] == {"retention": "limits", "storage": "file", "num_replicas": "3"}


def test_the_options_overrule_the_files():
    example("nats")
    tables = written("--version", "2.11.9", "--replicas", "5", "--set", "sync_interval=always")
    assert (tables["cluster"]["version"], tables["cluster"]["replicas"]) == ("2.11.9", 5)
    assert tables["broker"]["sync_interval"] == "always"


def test_without_sentinels_an_operator_promotes():
    (example("valkey") / "sentinel.conf").unlink()
    tables = written("--mode", "no-sentinel", "--replicas", "3")
    assert [step["kind"].partition(":")[0] for step in tables["fault"]] == ["kill", "promote"]
    assert lab("run", str(PLAN), "--dry-run").exit_code == 0


@pytest.mark.slow
def test_of_several_clusters_the_refusal_gives_commands_that_work():
    example("nats", "conf/prod")
    append(example("nats", "conf/staging") / "nats.conf", "max_payload: 4MB")
    example("valkey", "conf/cache")
    refusal = lab("new", str(PLAN), "--from", "conf")
    assert (refusal.exit_code, PLAN.exists()) == (2, False)
    clusters = []
    for command in (shlex.split(line) for line in refusal.output.splitlines() if line.strip().startswith("lab new")):
        assert lab(*command[1:]).exit_code == 0
        tables = tomllib.loads(PLAN.read_text())
        clusters.append((tables["cluster"]["system"], "max_payload" in tables.get("broker", {})))
        PLAN.unlink()
    assert sorted(clusters) == [("nats", False), ("nats", True), ("valkey", False)]


def test_a_compose_file_is_named_relative_to_the_plan():
    Path("compose.yml").write_text("services:\n  nats:\n    image: nats:2.12.1\n    command: -js\n")
    tables = written(source="compose.yml", file=Path("plans/mine.toml"))
    assert (tables["cluster"]["system"], tables["fault"][0]["kind"]) == ("../compose.yml", "kill:leader")


def test_an_existing_file_stays():
    example("nats")
    PLAN.write_text("precious")
    assert (lab("new", str(PLAN), "--from", "conf").exit_code, PLAN.read_text()) == (2, "precious")


def test_a_folder_does_not_hide_a_shipped_plan_or_system():
    shutil.copytree(example("nats", "demo"), "nats")
    written(source="demo")
    assert PLAN.read_text() == (SHIPPED / "demo.toml").read_text()
    assert written(source="./demo", file=Path("other.toml"))["cluster"]["system"] == "nats"
    assert lab("new", "--system", "own.py", "--from", "nats").exit_code == 0
    assert 'shipped_system("nats")' in Path("own.py").read_text()


@pytest.mark.parametrize(
    "options",
    [["--topic", "orders"], ["--from", "demo", "--set", "a=b"], ["--from", "conf", "--all-keys"], ["--from", "cnof"]],
)
def test_options_that_would_have_no_effect_are_refused(options):
    example("nats")
    assert (lab("new", str(PLAN), *options).exit_code, PLAN.exists()) == (2, False)


def test_a_folder_in_place_of_a_plan_leads_to_the_command():
    example("nats", "my conf")
    refusal = lab("run", "my conf", "--dry-run")
    assert refusal.exit_code == 2
    assert lab(*shlex.split(refusal.output.split("`")[1])[1:]).exit_code == 0
    assert tomllib.loads(PLAN.read_text())["cluster"]["system"] == "nats"
