"""Each entry of a file is judged, known to be irrelevant, or named as not judged."""

import json
import shutil

import pytest

from lab.advice.config_parsing.file_reading import Reading
from tests.unit.lab.advice.audit.clusters import EXAMPLES, SYSTEMS, audited, consumer, edited, stream
from tests.unit.lab.advice.audit.folders import kinds_in, written

MADE_UP = "zebracrossing"
DEFINITIONS = {
    "vhosts": [{"name": "/", "metadata": {"description": "shop"}}],
    "queues": [{"name": "orders", "vhost": "/", "durable": True, "arguments": {"x-queue-type": "quorum"}}],
    "exchanges": [{"name": "shop", "vhost": "/", "type": "topic", "durable": True}],
    "bindings": [{"source": "shop", "vhost": "/", "destination": "orders", "routing_key": "#"}],
    "policies": [{"name": "all", "vhost": "/", "pattern": ".*", "definition": {"delivery-limit": 50}}],
}


def objects_of(value):
    if isinstance(value, dict):
        yield value
    for inner in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects_of(inner)


def json_variants(text):
    for level in range(len([*objects_of(json.loads(text))])):
        value = json.loads(text)
        [*objects_of(value)][level][MADE_UP] = 7
        yield json.dumps(value, indent=1)


def variants(path):
    """Yield the text of a file with a made-up key, once for each of its levels."""
    text = path.read_text()
    if path.suffix == ".json":
        yield from json_variants(text)
    elif path.name == "topics.txt":
        yield f"{text.rstrip()},{MADE_UP}.size=7\n"
    elif path.name == "nats.conf":
        yield from (f"{text}{line}\n" for line in (f"{MADE_UP}: 7", f"{MADE_UP} {{}}", f"{MADE_UP} {{ size: 7 }}"))
        yield from (text.replace(block, f"{block}\n  {MADE_UP}: 0") for block in ("jetstream {", "cluster {"))
    elif path.parent.name == "valkey":
        yield f"{text}{MADE_UP} 7\n"
        if path.name == "sentinel.conf":
            yield from (f"{text}sentinel {MADE_UP} {value}\n" for value in ("7", "jobs 7"))
    else:
        yield from (f"{text}{key}=7\n" for key in (MADE_UP, f"{MADE_UP}.size", f"{MADE_UP}.key"))


def not_judged(folder, *options):
    code, result = audited(folder, *options)
    return code, " ".join(f"{one['where']} {one['what']}" for one in result["not_judged"])


@pytest.mark.parametrize("path", sorted(EXAMPLES.glob("*/*")), ids=lambda path: f"{path.parent.name}/{path.name}")
def test_a_made_up_key_is_named_at_each_level_of_each_example(tmp_path, path):
    folder = shutil.copytree(path.parent, tmp_path / "files")
    for text in variants(path):
        (folder / path.name).write_text(text)
        findings = audited(folder)[1]["findings"]
        assert any(MADE_UP in one["what"] and path.name in one["where"] for one in findings), text


def test_a_made_up_member_is_named_at_each_level_of_whole_definitions(tmp_path):
    folder = edited(tmp_path / "files", "rabbitmq")
    assert not_judged(written(folder, {"definitions.json": json.dumps(DEFINITIONS)})) == (0, "")
    for text in json_variants(json.dumps(DEFINITIONS)):
        assert MADE_UP in not_judged(written(folder, {"definitions.json": text}))[1], text


@pytest.mark.parametrize("system", SYSTEMS)
def test_the_examples_have_nothing_that_is_not_judged(system):
    assert not_judged(EXAMPLES / system)[1] == ""


def test_an_entry_that_a_reader_forgets_is_named(tmp_path, monkeypatch):
    applicable = Reading.applicable

    def forgetful(reading, part, rules):
        part.entries.pop("unclean.leader.election.enable", None)
        return applicable(reading, part, rules)

    monkeypatch.setattr(Reading, "applicable", forgetful)
    code, named = not_judged(EXAMPLES / "kafka")
    assert (code, "unclean.leader.election.enable" in named) == (3, True)


def test_a_made_up_key_is_named_among_hundreds_of_topics(tmp_path):
    line = "Topic: t{}\tPartitionCount: 3\tReplicationFactor: 3\tConfigs: segment.bytes={}\n"
    topics = "".join(line.format(n, f"7,{MADE_UP}.size=7" if n == 110 else n) for n in range(120))
    assert MADE_UP in not_judged(written(edited(tmp_path / "files", "kafka"), {"topics.txt": topics}))[1]


@pytest.mark.parametrize(
    ("system", "edit", "code"),
    [
        ("kafka", ("broker-*", "", "min.in.sync.replicas=3"), 0),  # the server ignores it
        ("kafka", ("broker-*", "", "log.flush.interval.ms=1000"), 0),
        ("nats", ("nats.conf", "", f"{MADE_UP}: 7"), 3),  # the server refuses it, unless it is newer than the lab
        ("nats", stream('"Persist_Mode": "async"'), 3),  # Go reads JSON in any case
        ("nats", ("billing.json", '"stream_name"', '"ack_policy": "none", "stream_name"'), 3),
        ("nats", consumer('"colour": "red"'), 0),
        ("nats", consumer('"max_deliver": "-1"'), 3),
        ("nats", stream('"discard": null'), 3),
        ("rabbitmq", ("rabbitmq.conf", "", f"quorum_queue.{MADE_UP} = 7"), 3),
        ("rabbitmq", ("definitions.json", '"durable": true', '"durable": "true"'), 3),
        ("rabbitmq", ("rabbitmq.conf", "", "raft.wal_max_size_bytes = 64000000"), 0),
    ],
)
def test_only_an_entry_that_could_decide_keeps_the_audit_from_passing(tmp_path, system, edit, code):
    actual, named = not_judged(edited(tmp_path / "files", system, edit), "--accept", "async-flush,unsynced")
    assert (actual, bool(named)) == (code, True)


@pytest.mark.parametrize(
    ("system", "name", "lines"),
    [
        (
            "kafka",
            "broker-*",
            "socket.request.max.bytes=104857600\nlog.segment.bytes=1073741824\nnum.replica.fetchers=4",
        ),
        ("kafka", "producer*", "batch.size=65536\nclient.id=shop\nsecurity.protocol=SSL\nssl.key.password=hunter2"),
        ("kafka", "producer*", "queue.buffering.max.messages=500000\nsocket.keepalive.enable=true"),
        ("nats", "nats.conf", "max_payload: 8MB\nhttp_port: 8222\nmax_connections: 1000"),
        ("rabbitmq", "rabbitmq.conf", "log.console = true\nmanagement.tcp.port = 15672\nchannel_max = 128"),
        ("rocketmq", "*", "deleteWhen=04\nmapedFileSizeCommitLog=1073741824\nsendMessageThreadPoolNums=16"),
        ("valkey", "valkey.conf", "tcp-backlog 511\ndatabases 16\nhash-max-ziplist-entries 128\nhz 10"),
        ("valkey", "sentinel.conf", "port 26379\nsentinel parallel-syncs jobs 1\nlatency-tracking-info-percentiles 50"),
    ],
)
def test_the_vendors_irrelevant_keys_are_not_named(tmp_path, system, name, lines):
    assert not_judged(edited(tmp_path / "files", system, (name, "", lines))) == not_judged(EXAMPLES / system)


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("bootstrap.servers=log-1:9092\nrequest.required.acks=1", 1),
        ("metadata.broker.list=log-1:9092\nrequest.required.acks=1", 1),
        ("metadata.broker.list=log-1:9092\nrequest.required.acks=-1", 0),
        ("bootstrap.servers=log-1:9092\nacks=all\nrequest.required.acks=1", 3),
        ("bootstrap.servers=log-1:9092\nkey.serializer=shop.Keys\nrequest.required.acks=1", 3),
        ("bootstrap.servers=log-1:9092\nkey.serializer=shop.Keys\nrequest.required.acks=-1", 0),
        ("metadata.broker.list=log-1:9092\ngroup.id=billing", 1),  # it stores offsets before the handling
        ("metadata.broker.list=log-1:9092\ngroup.id=billing\nenable.auto.offset.store=false", 0),
    ],
)
def test_a_file_of_librdkafka_is_judged_with_its_names_and_defaults(tmp_path, text, code):
    assert audited(written(edited(tmp_path / "files", "kafka"), {"client.properties": text}))[0] == code


@pytest.mark.parametrize(
    ("host", "queue", "is_classic"),
    [
        ({}, {"type": "quorum"}, True),
        ({"default_queue_type": "quorum"}, {}, True),
        ({"metadata": {"default_queue_type": "quorum"}}, {"type": "classic"}, True),  # an export of an older queue
        ({"metadata": {"default_queue_type": "quorum"}}, {"type": "quorum"}, False),
        ({}, {"type": "quorum", "arguments": {"x-queue-type": "quorum"}}, False),
    ],
)
def test_a_queue_has_the_type_that_an_import_gives_it(tmp_path, host, queue, is_classic):
    definitions = {"vhosts": [{"name": "/", **host}], "queues": [{"name": "orders", "vhost": "/", **queue}]}
    folder = written(edited(tmp_path / "files", "rabbitmq"), {"definitions.json": json.dumps(definitions)})
    assert ("single-copy" in kinds_in(folder)) == is_classic


def test_a_consumer_of_nats_without_a_policy_acknowledges_nothing(tmp_path):
    folder = edited(tmp_path / "files", "nats", ("billing.json", '"ack_policy": "explicit",', ""))
    assert ("early-acknowledgement" in kinds_in(folder), "early-acknowledgement" in kinds_in(EXAMPLES / "nats")) == (
        True,
        False,
    )


@pytest.mark.parametrize(("system", "words"), [("nats", "Producers wait"), ("rocketmq", "only SEND_OK")])
def test_the_audit_says_what_it_assumes_of_clients(system, words):
    assert words in " ".join(audited(EXAMPLES / system)[1]["assumed"]["conditions"])


def test_the_audit_says_that_it_assumes_eligible_leader_replicas():
    def assumed(*options):
        return " ".join(audited(EXAMPLES / "kafka", *options)[1]["assumed"]["conditions"])

    assert "Eligible leader replicas" in assumed()
    assert "Eligible leader replicas" not in assumed("--set", "eligible.leader.replicas.version=1")


SERVERS = "bootstrap.servers=log-1:9092\n"
SPRING_STREAMS = "spring:\n  kafka:\n    bootstrap-servers: log-1:9092\n    streams:\n      "
SHOVEL = '{"queues": [], "parameters": [{"component": "shovel", "name": "s", "value": {"ack-mode": "VALUE"}}]}'


@pytest.mark.parametrize(
    ("system", "name", "text", "weak", "sound"),
    [
        ("kafka", "streams.properties", f"{SERVERS}application.id=a\nproducer.acks=VALUE", "1", "all"),
        ("kafka", "streams.properties", f"{SERVERS}application.id=a\nreplication.factor=VALUE", "1", "3"),
        ("kafka", "application.yml", f"{SPRING_STREAMS}replication-factor: VALUE", "1", "3"),
        ("kafka", "appsettings.json", '{"Kafka": {"BootstrapServers": "log-1", "Acks": "VALUE"}}', "None", "All"),
        ("kafka", "config.toml", "[kafka]\nrequired_acks = VALUE", "0", "-1"),
        ("kafka", "topics.yaml", "topics:\n  pay:\n    partitions: 3\n    replication: VALUE", "1", "3"),
        ("nats", "pay.yaml", "name: PAY\nsubjects: [pay]\nstorage: VALUE", "memory", "file"),
        ("rabbitmq", "worker.toml", "[amqp]\nauto_ack = VALUE", "true", "false"),
        ("rabbitmq", "shovels.json", SHOVEL, "no-ack", "on-confirm"),
    ],
)
def test_a_weak_value_that_no_forecast_covers_keeps_the_audit_from_passing(tmp_path, system, name, text, weak, sound):
    folder = edited(tmp_path / "files", system)
    codes = [audited(written(folder, {name: text.replace("VALUE", value)}))[0] for value in (weak, sound)]
    assert codes == [3, 0]


def test_the_replicas_of_another_product_do_not_count(tmp_path):
    loki = "common:\n  replication_factor: 1\n# ships the logs of kafka\n"
    assert audited(written(edited(tmp_path / "files", "kafka"), {"loki.yaml": loki}))[0] == 0


@pytest.mark.parametrize(("host", "is_found"), [("192.0.2.13", True), ("192.0.2.11", False)])
def test_a_slave_that_copies_another_group_is_an_error(tmp_path, host, is_found):
    folder = edited(tmp_path / "files", "rocketmq", ("broker-a-1.conf", "", f"haMasterAddress={host}:10912"))
    assert ("copies-other-group" in kinds_in(folder)) == is_found


@pytest.mark.parametrize(
    "files",
    [
        {"compose.yaml": "services:\n  q:\n    image: acme/queue:3\n"},
        {"q.yaml": "apiVersion: v1\nkind: Pod\nmetadata: {name: q}\nspec:\n  containers:\n  - image: acme/queue:3\n"},
    ],
)
def test_a_companys_own_image_is_not_judged(tmp_path, files):
    code, named = not_judged(written(tmp_path / "files", files))
    assert (code, "no image or command" in named) == (3, True)
