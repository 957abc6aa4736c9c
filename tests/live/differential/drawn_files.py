"""Draws files with omitted keys, other names and letter cases, quotes, comments, repeated lines and unknown keys."""

import json


def _cased(draw, word):
    return draw.choices([word, word.upper(), word.title()], [10, 1, 1])[0]


def _lines(draw, settings, separators, quotes, endings):
    """Return lines for some of the settings, each of which has its names, parted by blanks, and its values."""
    lines = []
    for names, values in draw.choices([*settings.items()], k=draw.randint(1, 4)):
        quote = draw.choices(["", *quotes], [12, *[1] * len(quotes)])[0]
        value = f"{quote}{_cased(draw, draw.choice(values))}{quote}"
        ending = draw.choices(["", *endings], [24, *[1] * len(endings)])[0]
        indentation = draw.choices(["", "  ", "\t", "# "], [12, 1, 1, 1])[0]
        lines.append(f"{indentation}{_cased(draw, draw.choice(names.split()))}{draw.choice(separators)}{value}{ending}")
    return lines


def _properties(draw, head, settings):
    lines = _lines(draw, settings, ["=", "=", " = ", ": ", " "], "\"'", [" ", " # why", ";", "\u3000", "\\"])
    return draw.choice(["\n", "\n", "\r\n"]).join([*head.split(), *lines, ""])


def valkey(draw):
    settings = {
        "appendonly": ["yes", "no", "yes", "no", "true"],
        "appendfsync": ["always", "everysec", "no"],
        "no-appendfsync-on-rewrite": ["yes", "no"],
        "min-replicas-to-write min-slaves-to-write": ["0", "1", "2", "01", "+1"],
        "maxmemory-policy": ["noeviction", "allkeys-lru"],
        "maxmemory": ["2gb", "0", "2 gb", "100000000"],
        "save": ["900 1", "60 100 300 10", '""'],
        "hz tcp-backlog zebracrossing": ["10"],
    }
    lines = _lines(draw, settings, [" ", " ", " ", "\t", "  "], "\"'", [" ", " # why", ";", "\u3000"])
    return draw.choice(["\n", "\r\n"]).join(["dbfilename dump.rdb", *lines, ""])


def nats(draw):
    separators = [": ", ":", " = ", " "]
    endings = [" # why", " // why", ";", ","]
    inside = {
        "sync_interval sync": ["always", "always", "10s", "1m", "2m", "30", "1h", "500ms", "$disk", "$DISK"],
        "max_file_store max_file max_mem": ["1GB", "100MB", "1000000000"],
        "unique_tag unique_tag zebracrossing": ["zone"],
    }
    block = "\n".join(["store_dir: store", *_lines(draw, inside, separators, "\"'", endings)])
    head = "DISK: always\n" if "$" in block and draw.random() < 0.8 else ""
    further = draw.choices(
        ["", "max_payload: 1MB", "sync_interval: always", "jetstream { store_dir: store }"], [9, 2, 1, 1]
    )
    return f"{head}{_cased(draw, 'jetstream')}{draw.choice(separators)}{{\n{block}\n}}\n{further[0]}\n"


def kafka(draw):
    head = """process.roles=broker,controller node.id=1 controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093
        listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093 controller.listener.names=CONTROLLER"""
    settings = {
        "min.insync.replicas min.insync.replicas min.in.sync.replicas": ["1", "2", "02", "+2", "0"],
        "default.replication.factor": ["1", "3", "3.0"],
        "unclean.leader.election.enable": ["true", "false", "yes"],
        "log.flush.interval.messages": ["1", "10000"],
        "log.retention.hours": ["1", "168", "7d"],
    }
    return _properties(draw, head, settings)


def java_producer(draw):
    serializer = "org.apache.kafka.common.serialization.StringSerializer"
    head = f"bootstrap.servers=a:9092 key.serializer={serializer} value.serializer={serializer}"
    settings = {
        "acks acks acks request.required.acks": ["all", "-1", "1", "0", "2"],
        "enable.idempotence": ["true", "false"],
        "retries": ["0", "3"],
        "linger.ms zebracrossing": ["5"],
    }
    return _properties(draw, head, settings)


def librdkafka(draw):
    settings = {
        "acks request.required.acks": ["all", "-1", "1", "0"],
        "enable.idempotence": ["true", "false", "1"],
        "linger.ms queue.buffering.max.ms zebracrossing": ["5"],
    }
    chosen = draw.sample([*settings.items()], draw.randint(1, 3)) + draw.sample([*settings.items()], 1)
    lines = (f"{draw.choice(names.split())}={_cased(draw, draw.choice(values))}" for names, values in chosen)
    return "\n".join(["metadata.broker.list=a:9092", *lines, ""])


def rocketmq(draw):
    settings = {
        "brokerRole": ["SYNC_MASTER", "ASYNC_MASTER"],
        "flushDiskType FlushDiskType": ["SYNC_FLUSH", "ASYNC_FLUSH"],
        "transientStorePoolEnable": ["true", "false", "yes"],
        "fileReservedTime": ["48", "048", "48h"],
    }
    return _properties(draw, "brokerName=a brokerId=0", settings)


def rabbitmq(draw):
    settings = {
        "cluster_partition_handling": ["pause_minority", "autoheal", "ignore"],
        "net_ticktime": ["10", "120", "60s"],
        "channel_max heartbeat zebracrossing": ["30"],
    }
    lines = _lines(draw, settings, [" = ", " = ", " = ", "=", ": "], "\"'", [" ", " # why", "# why", ";"])
    return draw.choice(["\n", "\r\n"]).join(["loopback_users = none", *lines, ""])


def java_consumer(draw):
    deserializer = "org.apache.kafka.common.serialization.StringDeserializer"
    head = f"bootstrap.servers=a:9092 group.id=g key.deserializer={deserializer} value.deserializer={deserializer}"
    settings = {
        "enable.auto.commit enable.auto.commit auto.commit.enable": ["true", "false", "no"],
        "auto.offset.reset": ["earliest", "latest", "none", "smallest"],
        "max.poll.records zebracrossing": ["5"],
    }
    return _properties(draw, head, settings)


def librdkafka_consumer(draw):
    settings = {
        "enable.auto.commit": ["true", "false", "0"],
        "auto.offset.reset": ["earliest", "latest", "smallest", "beginning", "largest", "end", "none"],
        "enable.auto.offset.store": ["true", "false"],
        "fetch.wait.max.ms zebracrossing": ["5"],
    }
    chosen = draw.choices([*settings.items()], k=draw.randint(1, 3))
    lines = (f"{draw.choice(names.split())}={_cased(draw, draw.choice(values))}" for names, values in chosen)
    return "\n".join(["metadata.broker.list=a:9092", "group.id=g", *lines, ""])


def _members(draw, members):
    """Return some members of a JSON object. A few are null, or have their name or value in another letter case."""
    chosen = {name: draw.choice(members[name]) for name in draw.sample([*members], draw.randint(0, 3))}
    cased = {_cased(draw, name): _cased(draw, one) if isinstance(one, str) else one for name, one in chosen.items()}
    return {name: None if draw.random() < 0.05 else value for name, value in cased.items()}


def nats_stream(draw):
    members = {
        "storage": ["file", "memory"],
        "retention": ["limits", "interest", "workqueue"],
        "discard": ["old", "new"],
        "persist_mode": ["default", "async"],
        "num_replicas": [0, 1, "1"],
        "zebracrossing": [7],
    }
    return json.dumps({"name": "ORDERS", "subjects": ["orders"], "max_age": 0} | _members(draw, members), indent=1)


def nats_consumer(draw):
    members = {
        "ack_policy": ["explicit", "explicit", "all", "none"],
        "deliver_policy": ["all", "new", "last"],
        "max_deliver": [-1, 0, 5, "5"],
        "zebracrossing": [7],
    }
    return json.dumps({"stream_name": "ORDERS", "config": {"durable_name": "bill"} | _members(draw, members)}, indent=1)


def valkey_options(draw):
    options = {
        "appendonly": ["yes", "no", "true"],
        "appendfsync": ["always", "everysec"],
        "min-replicas-to-write min-slaves-to-write": ["0", "1"],
        "save": ["", "60 1"],
        "hz zebracrossing": ["10"],
    }
    words = []
    for names, values in draw.choices([*options.items()], k=draw.randint(1, 3)):
        name, value = f"--{_cased(draw, draw.choice(names.split()))}", _cased(draw, draw.choice(values))
        words += draw.choices([[name, value], [name, *value.split()], [f"{name} {value}"]], [6, 2, 1])[0]
    return words


def nats_options(draw):
    options = ["-js", "--jetstream", "--js=true", "-n a", "--name=a", "-D", "-sd store", "--zebracrossing", "-JS"]
    return " ".join(draw.sample(options, draw.randint(1, 2))).split()


def kafka_options(draw):
    options = {
        "min.insync.replicas": ["1", "2", "0"],
        "unclean.leader.election.enable": ["true", "false"],
        "default.replication.factor": ["1", "3"],
        "zebracrossing.size": ["7"],
    }
    words = []
    for name, values in draw.choices([*options.items()], k=draw.randint(1, 3)):
        setting = f"{_cased(draw, name)}={_cased(draw, draw.choice(values))}"
        words += draw.choice([["--override", setting], [f"--override={setting}"]])
    return words


def variables(draw):
    values = ["1", "a b", "", "a#b", "${Z}", "$Z", "${Z:-2}", "${UNSET:-2}", "a=b", "a\\nb", "$$Z"]
    lines = _lines(draw, {"A B": values}, ["=", "=", "=", " = ", ": ", " "], "\"'", [" ", " # c"])
    exported = (f"export {line}" if line[0].isalpha() and draw.random() < 0.1 else line for line in lines)
    return draw.choice(["\n", "\r\n"]).join(["Z=3", *exported, ""])


def rabbitmq_definitions(draw):
    """No queue has `"type": "classic"`. An import ignores that, but the audit believes it, since an export has it."""

    def some(members):
        return {name: draw.choice(values) for name, values in members.items() if draw.random() < 0.6}

    kinds = ["quorum", "quorum", "classic"]
    host = some({"default_queue_type": kinds, "metadata": [{"default_queue_type": kind} for kind in kinds]})
    arguments = [{}, *({_cased(draw, "x-queue-type"): _cased(draw, kind)} for kind in kinds)]
    queue = some({"type": ["quorum"], "arguments": arguments, "auto_delete": [False], "zebracrossing": [7]})
    queue |= draw.choices([{"durable": True}, {"durable": "true"}, {"durable": False}, {}], [6, 1, 1, 1])[0]
    definitions = {"vhosts": [{"name": "shop", **host}], "queues": [{"name": "orders", "vhost": "shop", **queue}]}
    return json.dumps({"rabbit_version": "4.2.5", **definitions}, indent=1)
