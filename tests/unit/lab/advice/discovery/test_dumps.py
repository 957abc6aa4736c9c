"""What the lab makes of the output of the vendors' commands. tests/live/test_dumps.py runs the commands."""

import json
from pathlib import Path

import pytest

from lab.advice.advisors import advisor_named
from lab.advice.brokers.kafka import dump_commands as kafka
from lab.advice.brokers.nats import dump_commands as nats
from lab.advice.brokers.rabbitmq import dump_commands as rabbitmq
from lab.advice.brokers.rocketmq import dump_commands as rocketmq
from lab.advice.brokers.valkey import dump_commands as valkey
from lab.advice.config_parsing.dump_commands import command_lines
from lab.advice.discovery.choice import Choice, NoSingleCluster
from lab.advice.discovery.user_files import find_users_cluster
from lab.errors import PlanError
from lab.stages.checking.options import RunOptions
from lab.systems.kafka.settings import FEATURES

ROOT = Path(__file__).parents[5]
SECRET = "hunter2"
EXPECTED = {  # the number of nodes, the version, and one setting with its place
    "kafka": (3, None, "min.insync.replicas", "2", "brokers.txt:5"),
    "nats": (3, "2.12.1", "sync_interval", "30s", "varz.json:20"),
    "rabbitmq": (3, "4.2.5", "net_ticktime", "20", "environment.txt:5"),
    "rocketmq": (2, None, "flushDiskType", "ASYNC_FLUSH", "brokers.txt:6"),
    "valkey": (3, "9.1.0", "save", "", "config.txt:3"),
}
TOPIC = (
    "Topic: t\tTopicId: x\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas=2,flush.messages=1\n"
)
CLUSTER_LIST = "#Cluster Name  #Broker Name  #BID  #Addr  #Version\ndepot east 0 192.0.2.1:10911 V5_3_3\n"
CLI_FORMS = {
    "numbered": lambda words: "\n".join(f'{number:2}) "{word}"' for number, word in enumerate(words, 1)),
    "map": lambda words: "\n".join(f'1# "{name}" => "{value}"' for name, value in pairs(words)),
    "pairs": lambda words: "\n".join(f"{name} {value}" for name, value in pairs(words)),
    "csv": lambda words: ",".join(map(json.dumps, words)),
    "list": json.dumps,
    "object": lambda words: json.dumps(dict(pairs(words)), indent=2, sort_keys=True),
    "without empty lines": lambda words: "\n".join(filter(None, words)),
}


def pairs(words):
    return zip(words[::2], words[1::2], strict=True)


def dump_of(system, old="", new="", without=""):
    paths = sorted((ROOT / "tests/inputs/dumps" / system).iterdir())
    assert any(old in path.read_text() for path in paths)
    return {path.name: path.read_text().replace(old, new) for path in paths if path.name != without}


@pytest.fixture
def read(tmp_path_factory):
    def configuration(files, topic=None, builds=False):
        folder = tmp_path_factory.mktemp("dump")
        for name, text in files.items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(text)
        return find_users_cluster(folder, Choice(None), builds=builds).configuration(RunOptions(), topic)

    return configuration


def asked_for(system, text):
    return [command for command in advisor_named(system).dump_commands if f"`{command.command}`" in text]


@pytest.mark.parametrize("system", EXPECTED)
def test_a_dump_gives_nodes_version_and_settings_with_their_lines(system, read):
    nodes, version, name, value, place = EXPECTED[system]
    found = read(dump_of(system))
    assert (found.tables["cluster"]["replicas"], found.tables["cluster"].get("version")) == (nodes, version)
    assert (found.tables["broker"][name], str(found.value_origins["broker", name])) == (value, place)
    assert found.files == [*dump_of(system)]


@pytest.mark.slow
@pytest.mark.parametrize("system", EXPECTED)
def test_names_and_the_noise_of_a_terminal_change_nothing(system, read):
    texts = dump_of(system).values()
    session = "".join(f'\x1b[1m[me@host ~]$\x1b[0m ask\nDefaulted container "x" out of: x\n{text}' for text in texts)
    expected = read(dump_of(system)).tables
    assert read({"session.log": session.replace("\n", "\r\r\n"), "notes.txt": "mine"}).tables == expected
    for ending in ("", ".log", ".conf", ".yaml", ".json"):
        assert read({f"{number}{ending}": text for number, text in enumerate(texts)}).tables == expected, ending


@pytest.mark.parametrize("system", EXPECTED)
def test_the_manual_has_the_commands(system):
    lines = "\n".join(command_lines(advisor_named(system).dump_commands))
    assert f"```\n{lines}\n```" in (ROOT / "docs/audit.md").read_text()


@pytest.mark.parametrize(
    ("system", "old", "added"),
    [
        ("kafka", "  node.id", f"  ssl.key.password={SECRET} sensitive=false synonyms={{}}\n"),
        ("nats", '"depot:6222"', f'"me:{SECRET}@depot:6222", '),
        ("rabbitmq", "{consumer_timeout", f'{{tags,\n[{{"a",1}}]}},{{default_pass,<<"]}}\\"{SECRET}">>}},'),
        ("rocketmq", "brokerId", f"metricsGrpcExporterHeader = {SECRET}\n"),
        ("valkey", "dbfilename", f"requirepass\n{SECRET}\nmasterauth\ntimeout {SECRET}\n"),
    ],
)
def test_no_password_is_shown(system, old, added, read):
    found = read(dump_of(system, old, added + old))
    assert found.tables == read(dump_of(system)).tables
    assert SECRET not in str((found.assumed, found.conditions, found.replaced, found.left_out, found.deployment))


@pytest.mark.parametrize(
    ("system", "without", "commands"),
    [
        ("kafka", "", [kafka.TOPICS, kafka.FEATURE_LEVELS]),
        ("nats", "", [nats.JSZ]),  # one of three servers was asked
        ("nats", "jsz.json", [nats.JSZ]),
        ("nats", "varz.json", [nats.VARZ, nats.JSZ]),
        ("rabbitmq", "", []),
        ("rabbitmq", "status.json", [rabbitmq.STATUS]),
        ("rabbitmq", "environment.txt", [rabbitmq.ENVIRONMENT]),
        ("rabbitmq", "definitions.json", [rabbitmq.DEFINITIONS]),
        ("rabbitmq", "members.json", [rabbitmq.QUEUE_MEMBERS]),
        ("rocketmq", "", [rocketmq.CLUSTER_LIST]),
        ("valkey", "info.txt", [valkey.INFO]),
        ("valkey", "masters.txt", [valkey.MASTERS]),
    ],
)
def test_a_missing_output_is_named_with_its_command(system, without, commands, read):
    assert asked_for(system, " ".join(read(dump_of(system, without=without)).conditions)) == commands


@pytest.mark.parametrize(
    ("system", "files", "command"),
    [
        ("kafka", dump_of("kafka", "All configs", "Dynamic configs"), kafka.BROKERS),
        ("kafka", {"cut": dump_of("kafka")["brokers.txt"][:240]}, kafka.BROKERS),
        ("nats", dump_of("nats", '"messages": 0', '"messages"'), nats.JSZ),
        ("rabbitmq", dump_of("rabbitmq", ">>}]}]", ""), rabbitmq.ENVIRONMENT),
        ("rocketmq", {"list": CLUSTER_LIST}, rocketmq.BROKERS),
        ("rocketmq", dump_of("rocketmq") | {"list": f"{CLUSTER_LIST}depot west 0 192.0.2.3:10911"}, rocketmq.BROKERS),
        ("valkey", dump_of("valkey", without="config.txt"), valkey.CONFIG),
        ("valkey", dump_of("valkey") | {"masters.txt": "sentinel_masters:1\n"}, valkey.MASTERS),
    ],
)
def test_a_dump_that_would_give_another_cluster_is_refused(system, files, command, read):
    with pytest.raises(PlanError) as refusal:
        read(files, builds=True)
    assert command in asked_for(system, str(refusal.value))


def test_two_clusters_are_never_merged(read):
    one = dump_of("nats")["varz.json"]
    other = dump_of("nats", "depot", "yard")["varz.json"].replace("NEX", "NEY")
    with pytest.raises(NoSingleCluster):
        read({"depot/varz": one, "yard/varz": other})
    with pytest.raises(PlanError, match="yard:2"):
        read({"depot": one, "yard": other})


def test_files_give_only_what_the_dump_lacks(read):
    files = {"redis.conf": "appendonly no\n", "sentinel.conf": "sentinel monitor m a 6379 3\n"}
    for without, expected in {"": ("yes", "2"), "masters.txt": ("yes", "3"), "config.txt": ("no", "2")}.items():
        found = read(dump_of("valkey", without=without) | files)
        assert (found.tables["broker"]["appendonly"], found.tables["broker"]["quorum"]) == expected
        assert asked_for("valkey", " ".join(found.conditions)) == []


def test_output_that_a_document_quotes_is_no_dump(read):
    assert read({"README": dump_of("valkey")["config.txt"], "redis.conf": "appendonly no\n"}).files == ["redis.conf"]


@pytest.mark.parametrize("form", CLI_FORMS)
def test_each_form_of_redis_cli(form, read):
    files = dump_of("valkey")
    printed = {name: CLI_FORMS[form](files[name].splitlines()) for name in ("config.txt", "masters.txt")}
    assert read(files | printed).tables == read(files).tables


def test_info_serves_where_config_is_forbidden(read):
    found = read({"info": "redis_version:7.2.11\naof_enabled:1\nrole:master\nconnected_slaves:0\n"})
    assert (found.deployment.server, found.tables["broker"]["appendonly"]) == ("redis", "yes")
    assert asked_for("valkey", " ".join(found.conditions)) == [valkey.CONFIG]


def test_sync_always_overrules_the_interval(read):
    found = read(dump_of("nats", '"sync_interval"', '"sync_always": true, "sync_interval"'))
    assert found.tables["broker"]["sync_interval"] == "always"


@pytest.mark.parametrize("number", ["3e+10", '"30000000000"'])
def test_a_reformatted_duration_is_in_nanoseconds(number, read):
    assert read(dump_of("nats", "30000000000", number)).tables["broker"]["sync_interval"] == "30s"


def test_a_name_server_and_its_controller_complete_each_other(read):
    brokers = dump_of("rocketmq", "inSyncReplicas", "enableControllerMode = true\ninSyncReplicas")
    server = "============192.0.2.9:9876============\nenableElectUncleanMaster = true\n"
    found = read(brokers | {"namesrv": server, "controller": f"{server}electMasterMaxRetryCount = 5\n"})
    assert found.tables["namesrv"] == {"enableElectUncleanMaster": "true", "electMasterMaxRetryCount": "5"}
    assert rocketmq.CONTROLLERS in asked_for("rocketmq", " ".join(read(brokers).conditions))


def test_streams_of_one_name_keep_their_own_consumers(read):
    jsz = json.loads(dump_of("nats")["jsz.json"])
    consumer = {"name": "c", "config": {"durable_name": "c", "ack_policy": "none", "ack_wait": 5 * 10**9}}
    stream = jsz["account_details"][0]["stream_detail"][0] | {"consumer_detail": [consumer]}
    jsz["account_details"].append({"name": "B", "stream_detail": [stream]})
    files = {"answers": json.dumps({"server": {"ver": "2.12.1"}, "data": jsz}) * 2}
    assert read(files, "B/PARCELS").tables["client"] == {"ack_policy": "none", "ack_wait": "5s"}
    assert "client" not in read(files, "$G/PARCELS").tables


def test_a_stopped_node_counts_in_the_text_of_cluster_status(read):
    status = "Disk Nodes\n\nr@a\nr@b\n\nRunning Nodes\n\nr@a\n\nVersions\n\nr@a: RabbitMQ 3.13.7 on Erlang 26.2\n"
    cluster = read(dump_of("rabbitmq") | {"status.json": status}).tables["cluster"]
    assert (cluster["replicas"], cluster["version"]) == (2, "3.13.7")


def test_kafka_configs_tells_what_a_topic_inherits(read):
    own = "Dynamic configs for topic t are:\n  flush.messages=1 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:x=1}\n"
    assert read(dump_of("kafka") | {"t": TOPIC, "own": own}).tables["topic"] == {"replicas": "3", "flush.messages": "1"}
    assert read(dump_of("kafka") | {"t": TOPIC}).tables["topic"]["min.insync.replicas"] == "2"


def test_brokers_report_the_minimum_in_force_and_features_their_levels(read):
    brokers = dump_of("kafka", "broker,controller", "broker")["brokers.txt"].replace("@", "0@")
    levels = (("metadata.version", "4.1-IV1", "3.9-IV0"), *((name, 2, 0) for name in FEATURES))
    features = "".join(
        f"Feature: {name}\tSupportedMinVersion: 0\tSupportedMaxVersion: {newest}\tFinalizedVersionLevel: {level}\n"
        for name, newest, level in levels
    )
    found = read({"brokers": brokers, "features": features, "topics": TOPIC})
    assert (found.tables["cluster"]["roles"], found.deployment.version.value) == ({"controller": 3}, "4.1")
    assert (found.tables["broker"]["min.insync.replicas"], found.tables["broker"]["transaction.version"]) == ("2", "0")
    assert asked_for("kafka", " ".join(found.conditions)) == [kafka.CONTROLLERS]
