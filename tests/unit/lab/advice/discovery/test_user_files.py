"""What an assessment makes of the configuration files of each system."""

import json

import pytest

from lab.advice.discovery.choice import Choice
from lab.advice.discovery.preview import configuration_text
from lab.advice.discovery.user_files import find_users_cluster
from lab.errors import PlanError
from lab.stages.checking.options import RunOptions

SECRET = "hunter2"
QUEUE = {"name": "orders", "vhost": "/", "durable": True}
FILES = {
    "kafka": {
        "server.properties": "min.insync.replicas=2\nprocess.roles=broker,controller\n"
        f"controller.quorum.voters=1@a:1,2@b:1,3@far.example:1\nssl.key.password={SECRET}\n{SECRET}\n",
        "topics.txt": "Topic: orders\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: retention.ms=-1\n",
        "application.yml": "spring:\n  kafka:\n    bootstrap-servers: far.example:9092\n    producer:\n"
        "      acks: ${ACKS:1}\n    consumer:\n      heartbeatInterval: 2s\n",
    },
    "rocketmq": {
        "a.conf": f"brokerClusterName=c\nbrokerName=a\nflushDiskType=SYNC_FLUSH\nsecretKey={SECRET}\n",
        "b.conf": "brokerClusterName=c\nbrokerName=a\nbrokerId=1\nbrokerRole=SLAVE\nnamesrvAddr=far.example:9876\n",
    },
    "nats": {
        "nats.conf": "include js.conf\ncluster {\n routes = [nats://a:1, nats://b:1]\n}\n"
        f'leafnodes {{ remotes = [{{url: "nats://u:{SECRET}@far.example"}}] }}\n',
        "js.conf": "jetstream {\n  sync: always\n}\n",
        "orders.json": '{\n"name": "orders",\n"num_replicas": 3\n}',
    },
    "valkey": {
        "redis.conf": f"appendfsync always\nsave 9 1\nsave 3 10\nrequirepass {SECRET}\nloadmodule /far.example.so\n",
        "sentinel.conf": f"sentinel monitor m far.example 6379 2\nsentinel auth-pass m {SECRET}\n",
    },
    "rabbitmq": {
        "rabbitmq.conf": f"default_pass = {SECRET}\ncluster_partition_handling = pause_minority # why\n",
        "definitions.json": json.dumps({"queues": [QUEUE | {"arguments": {"x-queue-type": "quorum"}}]}, indent=1),
    },
}
EXPECTED = {
    "kafka": {
        "cluster": {"replicas": 3},
        "broker": {"min.insync.replicas": "2"},
        "topic": {"replicas": "3"},
        "client": {"acks": "1", "heartbeat.interval.ms": "2000", "enable.auto.commit": "false"},
        "load": {"client": "java"},
    },
    "rocketmq": {"cluster": {"mode": "master-slave", "replicas": 2}, "master": {"flushDiskType": "SYNC_FLUSH"}},
    "nats": {"cluster": {"replicas": 3}, "broker": {"sync_interval": "always"}, "topic": {"num_replicas": "3"}},
    "valkey": {"broker": {"appendonly": "no", "save": "9 1 3 10", "quorum": "2", "failover-timeout": "180000"}},
    "rabbitmq": {"broker": {"cluster_partition_handling": "pause_minority"}, "topic": {"x-queue-type": "quorum"}},
}
ORIGINS = {
    "kafka": ("client.acks", "application.yml", 5),
    "rocketmq": ("flushDiskType", "a.conf", 3),
    "nats": ("sync_interval", "js.conf", 2),
    "valkey": ("appendonly", "redis.conf", None),
    "rabbitmq": ("topic.x-queue-type", "definitions.json", 8),
}


def read(folder, files, encoding="utf-8", newline="\n", settings=(), replicas=None):
    for name, text in files.items():
        (folder / name).write_bytes(text.replace("\n", newline).encode(encoding))
    cluster = find_users_cluster(folder, Choice())
    return cluster and cluster.configuration(RunOptions(settings=settings, replicas=replicas), None)


@pytest.mark.slow
@pytest.mark.parametrize("system", FILES)
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_files_give_their_settings_and_places_and_neither_password_nor_address(tmp_path, system, newline):
    configuration = read(tmp_path, FILES[system], "utf-8", newline)
    assert configuration.tables["cluster"]["system"] == system
    for table, settings in EXPECTED[system].items():
        assert settings.items() <= configuration.tables[table].items()
    name, file, line = ORIGINS[system]
    assert (configuration.origins[name][0].file.name, configuration.origins[name][0].line) == (file, line)
    assert SECRET not in configuration_text(configuration)
    assert "far.example" not in configuration_text(configuration)


@pytest.mark.parametrize(
    ("files", "words"),
    [
        (
            {"server.properties": "node.id=1\nremote.log.storage.system.enable=true\n", "p.properties": "acks=0\n"},
            "2 mistakes.*tiered.*acks=0",
        ),
        ({"redis.conf": "cluster-enabled yes\nappendonly ${AOF}\n"}, "redis.conf:1: .*Redis Cluster.*placeholder"),
        ({"nats.conf": "include gone.conf\njetstream {\n"}, "gone.conf, which is not here.*not closed"),
        ({"a.conf": "brokerName=a\n", "b.conf": "brokerName=a\nbrokerIP1=b\n"}, "it has 2 masters"),
        ({"server.properties": 'node.id=1\nmin.insync.replicas="2"\n'}, "server.properties:2: .*the quotes"),
        ({"redis.conf": "save 9 1\n", "s.conf": "sentinel\xa0monitor m a 1 2\n"}, "s.conf:1: a no-break space"),
        ({"nats.conf": "jetstream {}\n", "s.json": '// ours\n{"num_replicas": 1}'}, "s.json: line 1 is not JSON"),
        ({"rabbitmq.conf": "", "d.json": '// ours\n{"queues": []}'}, "d.json: line 1 is not JSON"),
        ({"s.json": '{"num_replicas": 1, "storage": "File"}'}, "s.json:1: storage: NATS takes only file or memory"),
        (FILES["valkey"] | FILES["rabbitmq"], "several systems.*--system"),
    ],
)
def test_what_the_lab_cannot_build_is_refused_by_name_with_all_other_mistakes(tmp_path, files, words):
    with pytest.raises(PlanError, match=f"(?s){words}"):
        read(tmp_path, files)


def test_an_indented_application_with_a_japanese_comment_is_read(tmp_path):
    files = FILES["kafka"] | {"application.yml": "  # 表\n  spring:\n    kafka:\n      producer:\n        acks: 1\n"}
    assert read(tmp_path, files, "shift_jis").tables["client"]["acks"] == "1"


def test_nodes_that_differ_in_durability_keep_their_values_unless_an_option_chooses(tmp_path):
    files = FILES["valkey"] | {"replica.conf": "replicaof a 1\nsave 9 1 3 10\n"}
    told = "appendfsync: always on broker-a-0 (redis.conf:1), everysec on broker-a-1 (replica.conf)"
    assert any(told in sentence for sentence in read(tmp_path, files).conditions)
    assert "appendfsync" not in str(read(tmp_path, files, settings=("appendfsync=no",)).tables)
    with pytest.raises(PlanError, match=r"always in redis.conf:1, everysec in replica.conf.*too few nodes"):
        read(tmp_path, files, replicas=1)


def test_advice_names_the_file_of_a_slave_unless_it_is_about_the_role(tmp_path):
    origins = read(tmp_path, FILES["rocketmq"]).origins
    assert [origin.file.name for origin in origins["inSyncReplicas"]] == ["a.conf", "b.conf"]
    assert [origin.file.name for origin in origins["brokerRole"]] == ["a.conf"]
