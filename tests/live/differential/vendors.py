"""Lets the vendors' own software load files. Each function returns for each file its settings, or None if refused."""

import json
import logging
import os
import re
import socket
import subprocess
import urllib.request
from pathlib import Path

from lab.systems.kafka.java_command import jvm
from lab.systems.servers import server_folder
from tests.interop.conftest import release_or_skip
from tests.servers import server_or_skip

HERE = Path(__file__).parent
VERSIONS = {"nats": "2.15.3", "valkey": "9.1.0", "rabbitmq": "4.2.5", "kafka": "4.4.0", "rocketmq": "5.5.1"}
ON_LOOPBACK = ("-a", "127.0.0.1", "-p", "-1", "-m", "-1")


def _folder(system):
    server_or_skip(system, VERSIONS[system])
    return server_folder(system, VERSIONS[system])


def options_of(path):
    """Return the arguments that a server gets beside its file. They lie outside of the folder that is audited."""
    saved = path.parent.with_suffix(".options")
    return saved.read_text().splitlines() if saved.exists() else []


def _asked(argv, folder, ready, ask):
    """Start a server, and return what `ask` makes of its log once that says `ready`; None if it ends before."""
    with subprocess.Popen(argv, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as server:
        log = ""
        try:
            for line in server.stdout:
                log += line.decode(errors="replace")
                if ready in log:
                    return ask(log)
        finally:
            server.kill()
    return None


def valkey(paths):
    programs = _folder("valkey") / "bin"

    def loaded(path):
        def ask(_):
            argv = [programs / "valkey-cli", "-s", "socket", "config", "get", "*"]
            words = subprocess.check_output(argv, cwd=path.parent, text=True).split("\n")
            return dict(zip(words[::2], words[1::2], strict=False))

        argv = [programs / "valkey-server", path, "--port", "0", "--unixsocket", "socket", *options_of(path)]
        return _asked(argv, path.parent, "Ready to accept", ask)

    return [*map(loaded, paths)]


def nats(paths):
    program = _folder("nats") / "nats-server"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def ask(log):
        (address,) = re.findall(r"http monitor on (127\.0\.0\.1:\d+)", log)
        with opener.open(f"http://{address}/varz") as answer:
            config = json.load(answer)["jetstream"]["config"]
        return {"sync_interval": "always" if config.get("sync_always") else f"{config['sync_interval']}ns"}

    commands = {path: [program, "-c", path, *ON_LOOPBACK, *options_of(path)] for path in paths}
    return [_asked(argv, path.parent, "Server is ready", ask) for path, argv in commands.items()]


def _of_jetstream(paths, created):
    """Return the configuration that one server makes of each file. `created` sends it with a function for requests."""

    def ask(log):
        (port,) = re.findall(r"client connections on 127\.0\.0\.1:(\d+)", log)
        with socket.create_connection(("127.0.0.1", int(port))) as connection, connection.makefile("rb") as answers:
            connection.sendall(b'CONNECT {"verbose": false}\r\nSUB answer 1\r\n')

            def request(subject, body=b""):
                connection.sendall(b"PUB $JS.API.%s answer %d\r\n%s\r\n" % (subject, len(body), body))
                return json.loads(next(line for line in answers if line.startswith(b"{"))).get("config")

            results = []
            for path in paths:
                results.append(created(request, path.read_bytes()))
                request(b"STREAM.DELETE.ORDERS")
            return results

    argv = [_folder("nats") / "nats-server", "-js", "-sd", "store", *ON_LOOPBACK]
    return _asked(argv, paths[0].parent.parent, "Server is ready", ask)


def _prefixed(prefix, config):
    return config and {prefix + name: str(value) for name, value in config.items()}


def nats_stream(paths):
    def created(request, text):
        config = request(b"STREAM.CREATE.ORDERS", text)
        return _prefixed("topic.", config and {"persist_mode": "default"} | config)

    return _of_jetstream(paths, created)


def nats_consumer(paths):
    def created(request, text):
        request(b"STREAM.CREATE.ORDERS", b'{"name": "ORDERS", "storage": "memory"}')
        return _prefixed("client.", request(b"CONSUMER.CREATE.ORDERS.bill", text))

    return _of_jetstream(paths, created)


def _written_beside(paths):
    results = (Path(f"{path}.loaded") for path in paths)
    return [dict(re.findall(r"(?m)^([^=\n]+)=(.*)", one.read_text())) if one.exists() else None for one in results]


def _of_java(libraries, name, paths):
    subprocess.run(
        [*jvm(), "-cp", f"{libraries}/*", HERE / "Loaded.java", name, *paths], check=True, capture_output=True
    )
    return _written_beside(paths)


def kafka(paths):
    return _of_java(_folder("kafka"), "kafka.server.KafkaConfig", paths)


def java_producer(paths):
    return _of_java(_folder("kafka"), "org.apache.kafka.clients.producer.ProducerConfig", paths)


def java_consumer(paths):
    return _of_java(_folder("kafka"), "org.apache.kafka.clients.consumer.ConsumerConfig", paths)


def rocketmq(paths):
    libraries = release_or_skip(VERSIONS["rocketmq"], "server").lib
    return _of_java(libraries, "org.apache.rocketmq.store.config.MessageStoreConfig", paths)


def rabbitmq(paths):
    libraries = _folder("rabbitmq") / "lib"
    (schema,) = libraries.glob("rabbitmq/plugins/rabbit-*/priv/schema/rabbit.schema")
    variables = {"ERL_ROOTDIR": f"{libraries}/erlang", "ERL_LIBS": f"{libraries}/rabbitmq/plugins"}
    argv = [libraries / "erlang/bin/escript", HERE / "loaded.escript", schema, *paths]
    subprocess.run(argv, env=os.environ | variables, check=True, capture_output=True)
    defaults = {"net_ticktime": "60", "cluster_partition_handling": "ignore"}  # the schema leaves them to the server
    return [settings if settings is None else defaults | settings for settings in _written_beside(paths)]


def rabbitmq_definitions(paths):
    """The server has a network of its own with nothing but loopback. Its processes end with the first of them."""
    libraries = _folder("rabbitmq") / "lib"
    home = paths[0].parent.parent
    (home / "enabled_plugins").write_text("[].")
    variables = {
        "PATH": f"{libraries}/erlang/bin:{os.environ['PATH']}",
        "HOME": home,
        "ERL_ROOTDIR": libraries / "erlang",
        "ERL_LIBS": libraries / "rabbitmq/plugins",
        "RABBITMQ_HOME": libraries / "rabbitmq",
        "RABBITMQ_NODENAME": "rabbit@localhost",
        "RABBITMQ_ENABLED_PLUGINS_FILE": home / "enabled_plugins",
        **{f"RABBITMQ_{name}": home / name.lower() for name in ("CONF_ENV_FILE", "CONFIG_FILE", "CONFIG_FILES")},
        **{f"RABBITMQ_{name}": home / name.lower() for name in ("ADVANCED_CONFIG_FILE", "MNESIA_BASE", "LOG_BASE")},
    }
    alone = ["unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
    script = ["sh", "-c", 'ip link set lo up && escript "$@"', "sh", HERE / "imported.escript", *paths]
    subprocess.run([*alone, *script], cwd=home, env=variables, check=True)
    return _written_beside(paths)


def _of_librdkafka(kind, path, defaults):
    """The library has no format of files, so these are read as kcat reads them. It gets no address to connect to."""
    _folder("kafka")
    import confluent_kafka

    lines = (line.partition("=") for line in path.read_text().splitlines())
    settings = {key: value for key, _, value in lines if key != "metadata.broker.list"}
    records = []
    logger = logging.Logger("librdkafka")
    logger.handle = records.append
    try:
        client = getattr(confluent_kafka, kind)(settings | {"debug": "conf"}, logger=logger)
    except confluent_kafka.KafkaException:
        return None
    client.poll(0)
    client.close()
    logged = "\n".join(record.getMessage() for record in records).replace("request.required.acks", "acks")
    return defaults | dict(re.findall(r"(\S+) = (.*)", logged))


def librdkafka(paths):
    return [_of_librdkafka("Producer", path, {"acks": "-1", "enable.idempotence": "false"}) for path in paths]


def librdkafka_consumer(paths):
    defaults = {"enable.auto.commit": "true", "auto.offset.reset": "largest"}
    return [_of_librdkafka("Consumer", path, defaults) for path in paths]
