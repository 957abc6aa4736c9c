"""Kafka's declared settings: each reaches the server or client, the right role decides, and the nodes confirm it."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from checkers.declarations.remedy import Remedy
from lab.advice.discovery.reading import read_configuration
from lab.cli.options.plan_with_options import tables_to_run
from lab.plan.settings.assignments import Layer
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import differences
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options
from lab.systems.downloads.class_archives import ClassArchive
from lab.systems.interface.plan_settings import origins_in
from lab.systems.kafka import clients, features, read_back, servers, topics, zookeeper
from lab.systems.kafka.client_keys import OWN_KEYS
from lab.systems.kafka.protocol import TOPIC_RESOURCE, Answer, Config, Partition, compact
from lab.systems.kafka.settings import (
    COMBINED,
    DECLARED,
    ELIGIBLE_REPLICAS,
    ENSEMBLE_SETTINGS,
    FACTOR,
    FLUSH,
    MIN_IN_SYNC,
    REPLICAS,
    UNCLEAN,
)
from lab.systems.system_files.api import NoSuchTopic
from lab.systems.system_files.programs import node_of
from lab.systems.system_files.system_file import system_file_of
from tests.unit.lab.plan.settings.each_setting import plans_with

SEPARATE = Path(__file__).parents[4] / "inputs/settings/kafka-separate-controllers"
SERVER = "process.roles=broker,controller\ndefault.replication.factor=3\n"
VALUES = {  # by the end of a name: a value that is not the default, and another one
    "acks": ("1", "all"),
    "forceSync": ("no", "yes"),
    ".version": ("0", "1"),
    "cleanup.policy": ("delete,delete", "delete"),  # a compacted topic is refused
    "compression.type": ("lz4", "gzip"),
    "auto.offset.reset": ("earliest", "latest"),
    "group.protocol": ("consumer", "classic"),
    ("auto.commit", "offset.store"): ("false", "true"),
    (".enable", "idempotence"): ("true", "false"),
    (".threads", ".isr"): ("3", "1"),
    "messages": ("1", "2"),
    "": ("2", "3"),
}


@pytest.fixture(autouse=True)
def without_server(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    for module in (servers, zookeeper):
        monkeypatch.setattr(module, "java", lambda version: ["java"])
        monkeypatch.setattr(module, "class_archive", lambda version: ClassArchive("java", tmp_path))


def plan_of(*options, **tables):
    tables["cluster"] = {"system": "kafka", **tables.get("cluster", {})}
    return plan_of_tables(apply_options(tables, RunOptions(settings=options)), NOWHERE)


def node(plan, name="broker-a-0", folder=Path()):
    return node_of(system_file_of(plan), plan, name, lambda host: f"at-{host}", folder)


def promise(plan):
    return system_file_of(plan).promise(plan)


def promise_by_names(plan):
    promised = promise(plan)
    advice = {
        field: {DECLARED.name_of(key): value for key, value in getattr(promised, field).items()}
        for field in ("to_copy", "to_acknowledge_late", "to_keep_progress")
    }
    return replace(promised, why_no_replica=bool(promised.why_no_replica), **advice)


def server_options(plan, folder, name="broker-a-0"):
    """Return a node's properties, and the features with which its store is formatted."""
    (formatting,) = servers.server_program(node(plan, name, folder)).before
    levels = [formatting[at + 1] for at, word in enumerate(formatting) if word == "--feature"]
    lines = (folder / "server.properties").read_text().splitlines()
    return dict(line.split("=", 1) for line in lines), dict(level.split("=") for level in levels)


def real_option(plan, setting, folder):
    settings = node(plan).settings
    scope = DECLARED.scope_of(setting.name)
    if setting.name == REPLICAS:
        return str(len(topics.placement(settings.resolved(DECLARED), range(3), 1)[0]))
    if scope is Scope.TOPIC:
        return topics.topic_config(settings.resolved(DECLARED))[setting.name.removeprefix("topic.")]
    if scope is Scope.CLIENT:
        options = (
            clients.load_settings(settings) if settings.library == "java" else clients.Client([node(plan)]).options
        )
        (value,) = (value for key, value in options.items() if DECLARED.name_of(f"client.{key}") == setting.name)
        return value
    if setting.name in ENSEMBLE_SETTINGS:
        zookeeper.zookeeper_program(node(plan, "zookeeper-1", folder))
        return dict(line.split("=") for line in (folder / "zoo.cfg").read_text().split())[setting.name]
    properties, levels = server_options(plan, folder)
    if setting.name == COMBINED:
        return str(properties["controller.quorum.voters"].count("@"))
    return (levels if setting.feature else properties)[setting.name]


def files_with(setting):
    """Return a function for each way in which a user's files can hold a setting. A setting that both Java clients have
    becomes that of one side there."""
    scope = DECLARED.scope_of(setting.name)
    key = setting.name.removeprefix(f"{scope}.")
    if setting.secret or setting.feature or key.startswith(("zookeeper.", COMBINED)) or key.endswith(".class"):
        return []
    if key in ENSEMBLE_SETTINGS:
        return [lambda value: {"server.properties": "zookeeper.connect=z:2181", "zoo.cfg": f"{key}={value}"}]
    if scope is Scope.SERVER:
        forms = [("server.properties", f"{SERVER}{key}=%s")]
    elif scope is Scope.TOPIC:
        described = "%s" if setting.name == REPLICAS else f"3\tConfigs: {key}=%s"
        keys = (key, "replication.factor", "replication-factor") if setting.name == REPLICAS else (key,)
        forms = [("orders.properties", f"segment.ms=1000\n{one}=%s") for one in keys]
        forms.append(("orders.txt", f"Topic: orders\tPartitionCount: 1\tReplicationFactor: {described}"))
    else:
        sides = [side for side, pattern in OWN_KEYS.items() if pattern.fullmatch(key)]
        forms = [(f"{side}.properties", f"bootstrap.servers=a:1\n{key}=%s") for side in sides]
        forms += [("application.properties", f"spring.kafka.{side}.properties.{key}=%s") for side in sides]
    return [partial(lambda name, text, value: {"server.properties": SERVER, name: text % value}, *one) for one in forms]


@pytest.mark.parametrize("setting", list(DECLARED), ids=lambda setting: setting.name)
@pytest.mark.slow
def test_each_setting_has_one_value_however_it_is_given(setting, tmp_path):
    value, other = next(pair for ending, pair in VALUES.items() if setting.name.endswith(ending))
    tables = {"cluster": {"system": "kafka", "mode": "zookeeper" if setting.name in ENSEMBLE_SETTINGS else "kraft"}}
    ways = plans_with(
        setting, value, other, tmp_path, tables=tables, claims=promise_by_names, files=files_with(setting)
    )
    for way, plan in ways:
        assert real_option(plan, setting, tmp_path) == value, way


@pytest.mark.parametrize("library", ["python", "java"])
@pytest.mark.parametrize("key", ["acks", "producer.acks", "request.required.acks"])
def test_an_option_replaces_the_acks_of_the_table_client(library, key):
    plan = plan_of("acks=1", client={key: "all"}, broker={MIN_IN_SYNC: 2}, load={"client": library})
    options = clients.load_settings(node(plan).settings)
    assert {name: value for name, value in options.items() if name.endswith("acks")} == {"acks": "1"}
    assert (promise(plan).copies, promise(plan).all_in_sync) == (1, False)


@pytest.mark.parametrize(
    ("option", "key"),
    [
        ("batch.size", "producer.batch.size"),
        ("delivery.timeout.ms", "message.timeout.ms"),
        ("client.request.timeout.ms", "producer.request.timeout.ms"),
        ("metadata.max.age.ms", "consumer.metadata.max.age.ms"),
    ],
)
def test_an_option_also_replaces_an_alias_and_the_value_of_one_side(option, key):
    plan = plan_of(f"{option}=1000", client={key: 2000}, load={"client": "java"})
    assert clients.load_settings(node(plan).settings) == {"acks": "all", option.removeprefix("client."): "1000"}


@pytest.mark.parametrize(
    ("version", "options", "copies", "file"),
    [
        ("4.1.0", [], 1, "controller"),
        ("4.1.0", [f"{ELIGIBLE_REPLICAS}=0"], 2, "broker"),
        ("4.0.0", [f"{ELIGIBLE_REPLICAS}=1"], 1, "controller"),
        ("3.9.1", [], 2, "broker"),
    ],
)
def test_the_feature_decides_whose_min_insync_replicas_counts(version, options, copies, file, tmp_path):
    configuration = read_configuration(SEPARATE, version=version, settings=options)
    plan = plan_of(**configuration.tables)
    assert promise(plan).copies == copies
    written = [server_options(plan, tmp_path, name)[0].get(MIN_IN_SYNC) for name in ("broker-a-0", "controller-1")]
    assert written == ["2", None]
    ignored = [one.ignored.key for one in system_file_of(plan).resolved(plan).shadowed()]
    assert ignored == ([MIN_IN_SYNC] if copies == 1 else [])
    for name, role in {MIN_IN_SYNC: file, FACTOR: "controller", UNCLEAN: "controller", FLUSH: "broker"}.items():
        assert [place.file.stem for place in configuration.origins[name]] == [role]


def test_the_controllers_decide_the_replicas_and_these_cap_min_insync_replicas(tmp_path):
    (tmp_path / "b.properties").write_text(f"process.roles=broker\n{FACTOR}=3\n")
    (tmp_path / "c.properties").write_text(f"process.roles=controller\n{MIN_IN_SYNC}=2\n")
    tables = read_configuration(tmp_path).tables
    before = promise(plan_of(**tables))
    after = promise(plan_of(*map("=".join, before.to_copy.items()), **tables))
    assert [(one.replicas, one.copies) for one in (before, after)] == [(1, 1), (3, 2)]


def test_the_plan_of_an_assessment_blames_no_default_that_the_lab_has_put_there(tmp_path):
    (tmp_path / "orders.txt").write_text("Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\n")
    plan = plan_of(**read_configuration(tmp_path).tables)
    assert (plan.broker[FACTOR], promise(plan).replicas) == ("1", 3)
    assert not list(system_file_of(plan).resolved(plan).shadowed())


def test_the_settings_of_a_run_have_the_number_of_replicas_that_the_lab_has_chosen():
    assert node(plan_of(cluster={"replicas": 2})).settings[FACTOR] == "2"


@pytest.mark.slow
def test_without_a_file_of_the_controllers_their_value_is_assumed_and_advice_names_no_file():
    configuration = read_configuration(SEPARATE / "broker.properties")
    promised = promise(plan_of(**configuration.tables))
    assert (promised.replicas, promised.copies) == (3, 1)
    assert not configuration.origins.get(MIN_IN_SYNC)
    (condition,) = set(configuration.conditions) - set(read_configuration(SEPARATE).conditions)
    assert f"{MIN_IN_SYNC}=1" in condition


@pytest.mark.parametrize(
    ("version", "options", "faults", "copies"),
    [
        ("3.9.1", [], ["roll,version=4.1.0"], 2),
        ("3.9.1", [], ["roll,version=4.1.0", "finalize"], 1),
        ("4.1.0", [f"{ELIGIBLE_REPLICAS}=0"], ["finalize"], 1),
    ],
)
def test_a_cluster_keeps_its_features_until_the_final_step(version, options, faults, copies):
    tables = read_configuration(SEPARATE, version=version, settings=options).tables
    assert promise(plan_of(**tables, fault=[{"kind": kind, "at": "1s"} for kind in faults])).copies == copies


def test_an_upgraded_cluster_needs_the_feature_of_transactions():
    plan = plan_of("transaction.version=0", load={"client": "java"})
    assert promise(plan).to_be_atomic == Remedy({"transaction.version": "2"})


@pytest.mark.parametrize("newest", [3, 4])
def test_features_are_asked_for_with_the_newest_request_that_the_server_has(newest, monkeypatch):
    def ask(node, key, version, body):
        rows = b"\2" + compact("asked.with") + bytes([0, 0, 0, version, 0])
        error = 35 if version > newest else 0
        return Answer(bytes([0, error, 1, 0, 0, 0, 0, 1, features.SUPPORTED, len(rows)]) + rows)

    monkeypatch.setattr(features, "ask", ask)
    assert features.feature_levels(None, features.SUPPORTED) == {"asked.with": newest}


def test_the_final_step_raises_the_metadata_first_and_no_preview(monkeypatch):
    released = {"metadata.version": 27, "transaction.version": 2, ELIGIBLE_REPLICAS: 1}
    supported = dict(sorted((released | {"group.version": 1, "kraft.version": 1, "share.version": 1}).items()))
    levels = {features.SUPPORTED: supported, features.FINALIZED: {"group.version": 1}}
    raised = []
    monkeypatch.setattr(features, "feature_levels", lambda node, tag: levels[tag])
    monkeypatch.setattr(features, "raise_feature", lambda node, *feature: raised.append(feature))
    assert features.raise_all_features(None) == released | {"group.version": 1}
    assert (raised[0], dict(raised)) == (("metadata.version", 27), released)


@pytest.mark.parametrize(
    ("options", "told", "named"),
    [
        ([], {}, []),
        ([], {MIN_IN_SYNC: "2", REPLICAS: 2, ELIGIBLE_REPLICAS: 0}, [ELIGIBLE_REPLICAS, MIN_IN_SYNC, REPLICAS]),
        ([f"role.broker.{MIN_IN_SYNC}=2"], {MIN_IN_SYNC: "1"}, []),
        ([f"role.broker.{MIN_IN_SYNC}=2"], {}, [MIN_IN_SYNC]),
        ([f"role.broker.{UNCLEAN}=true", f"{FACTOR}=4"], {"log.retention.ms": ""}, []),
        (["topic.retention.ms=1"], {}, ["topic.retention.ms"]),
    ],
)
def test_only_what_a_broker_really_does_otherwise_is_a_difference(options, told, named, monkeypatch):
    broker = node(plan_of(*options, cluster={"roles": {"controller": 1}}))
    values = broker.settings.resolved(DECLARED)
    own = servers.server_properties(values, "broker") | {key: one for key, one in told.items() if isinstance(one, str)}
    answers = iter([None, [Partition(0, 0, range(told.get(REPLICAS, 3)), ())]])

    def metadata(node, topic):
        if (partitions := next(answers)) is None:
            raise NoSuchTopic(topic)
        return partitions

    def configs(node, resource, name):
        table = {"retention.ms": "604800000"} if resource == TOPIC_RESOURCE else own
        return {key: Config(value) for key, value in table.items()}

    levels = {"transaction.version": 2, "group.version": 1, ELIGIBLE_REPLICAS: told.get(ELIGIBLE_REPLICAS, 1)}
    monkeypatch.setattr(read_back, "metadata", metadata)
    monkeypatch.setattr(read_back, "configs", configs)
    monkeypatch.setattr(read_back, "feature_levels", lambda node, tag: levels)
    assert [one.key for one in differences(values, read_back.reported_settings(broker, "t"), "broker")] == named


def test_the_setting_that_an_upgrade_adds_is_no_option():
    options = RunOptions(system="kafka", version="3.9.1", upgrade_to="4.1.0", settings=("acks=1",))
    tables, source = tables_to_run(None, options)
    layers = {key: origin.layer for (_, key), origin in origins_in(source, tables).items()}
    assert layers == {"acks": Layer.OPTION, "auto.offset.reset": Layer.LAB}
