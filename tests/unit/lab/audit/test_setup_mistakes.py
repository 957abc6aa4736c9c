"""What the lab replaces is judged first: ids, passwords, commands and mounts. Each mistake has a sound neighbour."""

import pytest

from lab.audit.sources import AuditOptions, audit_source
from lab.discovery.reading import read_configuration
from lab.errors import PlanError
from lab.findings.forecast import Loss, Service
from lab.findings.setup_mistakes import MistakeKind
from tests.unit.lab.audit.test_containers import written

MONITOR = "sentinel monitor jobs 192.0.2.1 6379 2\n"
MYID = f"sentinel myid {'a' * 40}\n"
PASSWORDS = "requirepass hunter22\nmasterauth hunter22\n"
AUTH_PASS = "sentinel auth-pass jobs hunter22\n"


def valkey(master="", replicas=None, sentinels=""):
    """Return the files of three hosts."""
    replica = f"replicaof 192.0.2.1 6379\n{master if replicas is None else replicas}"
    return "".join(
        f"--- node{number}/valkey.conf\nappendonly yes\n{server}\n"
        f"--- node{number}/sentinel.conf\n{MONITOR}{sentinels}\n"
        for number, server in enumerate((master, replica, replica), 1)
    )


def nats(names="123", passwords="aaa", logins="aaa"):
    return "".join(
        f"--- n{number}.conf\nserver_name: bus-{name}\njetstream {{store_dir: /data}}\ncluster {{\nname: bus\n"
        f"authorization {{user: u, password: hunter22{password}}}\n"
        f"routes: [{', '.join(f'nats://u:hunter22{login}@bus-{peer}:6222' for peer in '123')}]\n}}\n"
        for number, (name, password, login) in enumerate(zip(names, passwords, logins, strict=True))
    )


def kafka(ids, roles="broker"):
    quorum = "controller.quorum.voters=1@c1:9093,2@c2:9093,3@c3:9093"
    return "".join(
        f"--- server-{number}.properties\nprocess.roles={roles}\nnode.id={node_id}\n{quorum}\nlog.dirs=/data\n"
        for number, node_id in enumerate(ids)
    )


def pods(container, volume="emptyDir: {}", mount="mountPath: /data", more=""):
    return f"""--- mq.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: mq}}
spec:
  replicas: 3
  template:
    spec:
      containers: [{{name: mq, volumeMounts: [{{name: data, {mount}}}], {container}}}]
      volumes: [{{name: data, {volume}}}]
{more}"""


def services(*bodies):
    return "--- compose.yaml\nservices:\n" + "".join(f"  s{number}: {{{body}}}\n" for number, body in enumerate(bodies))


def kafka_pods(node_id):
    variables = {"NODE_ID": node_id, "PROCESS_ROLES": "value: 'broker,controller'", "LOG_DIRS": "value: /data"}
    variables["CONTROLLER_QUORUM_VOTERS"] = "value: '0@mq-0:9093,1@mq-1:9093,2@mq-2:9093'"
    listed = ", ".join(f"{{name: KAFKA_{name}, {value}}}" for name, value in variables.items())
    return f"image: 'apache/kafka:4.1.0', env: [{listed}]"


def rabbits(*settings):
    joining = (
        "image: 'rabbitmq:4.1', volumes: ['./rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf', 'data:/var/lib/rabbitmq']"
    )
    peers = "".join(f"cluster_formation.classic_config.nodes.{number} = rabbit@h{number}\n" for number in range(3))
    bodies = (
        f"{joining}, hostname: {host}, environment: {{RABBITMQ_ERLANG_COOKIE: hunter22{key}}}" for host, key in settings
    )
    return f"--- rabbitmq.conf\n{peers}{services(*bodies)}"


def watched(command, options):
    servers = [f"image: 'redis:7.4', command: redis-server {line}" for line in ("", *["--replicaof s0 6379"] * 2)]
    sentinel = f"image: 'redis:7.4', command: '{command}', volumes: ['./sentinel.conf:/s/sentinel.conf{options}']"
    monitor = "sentinel monitor jobs s0 6379 2\nsentinel resolve-hostnames yes"
    return f"--- sentinel.conf\n{monitor}\n{services(*servers, *[sentinel] * 3)}"


def disabling(commands):
    server = f"image: 'bitnami/redis:7.4', environment: {{REDIS_DISABLE_COMMANDS: '{commands}', %s}}"
    replica = server % "REDIS_REPLICATION_MODE: slave, REDIS_MASTER_HOST: s0"
    sentinel = "image: 'bitnami/redis-sentinel:7.4', environment: {REDIS_MASTER_HOST: s0}"
    return services(server % "REDIS_REPLICATION_MODE: master", replica, replica, *[sentinel] * 3)


def on_one_host(files):
    """Return the files of `valkey` for the loopback, with other ports for each node."""
    for number in (1, 2, 3):
        files = files.replace(f"{number}/valkey.conf\n", f"{number}/valkey.conf\nport {6378 + number}\n")
        files = files.replace(f"{number}/sentinel.conf\n", f"{number}/sentinel.conf\nport {26378 + number}\n")
    return files.replace("192.0.2.1", "127.0.0.1")


def bitnami(product, master, of_replicas="PASSWORD: hunter22", of_sentinels="PASSWORD: hunter22"):
    def service(image, *variables):
        listed = ", ".join(f"{product.upper()}_{variable}" for variable in variables)
        return f"image: 'bitnami/{image}:8.0', environment: {{{listed}}}"

    host = f"{master}_HOST: s0"
    password = "PASSWORD: hunter22"
    replica = service(product, "REPLICATION_MODE: replica", host, password, f"{master}_{of_replicas}")
    sentinel = service(f"{product}-sentinel", host, f"{master}_{of_sentinels}")
    return services(
        service(product, f"REPLICATION_MODE: {master.lower()}", password), replica, replica, *[sentinel] * 3
    )


def delayed(kind):
    peers = "".join(f"cluster_formation.classic_config.nodes.{number} = rabbit@h{number}\n" for number in range(3))
    return f"""--- rabbitmq.conf\n{peers}--- definitions.json
{{"queues": [{{"name": "work", "arguments": {{"x-queue-type": "quorum"}}}},
             {{"name": "other", "arguments": {{"x-queue-type": "quorum"}}}}],
 "exchanges": [{{"name": "later", "type": "{kind}"}}],
 "bindings": [{{"source": "later", "destination": "next", "destination_type": "exchange"}},
              {{"source": "next", "destination": "work", "destination_type": "queue"}}]}}"""


INDEX = "valueFrom: {fieldRef: {fieldPath: \"metadata.labels['apps.kubernetes.io/pod-index']\"}}"
POD_NAME = "env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]"
CLAIM = "persistentVolumeClaim: {claimName: all}"
NATS = "-js --cluster_name c --cluster nats://0.0.0.0:6222 --routes nats://s0:6222"
NATS_POD = f"image: 'nats:2.11', {POD_NAME}, args: [{NATS.replace(' ', ', ')}, -sd, /data, -n, '%s']"
NATS_SERVICE = f"image: 'nats:2.11', volumes: ['all:/data'], command: {NATS} -n $$NAME -sd /data/%s"
ROCKETMQ_POD = "image: 'apache/rocketmq:5.3.3', command: [sh, mqbroker, -n, 'n:9876']"
ROCKETMQ_STORE = "mountPath: /home/rocketmq/store"
BITNAMI = (
    "image: 'bitnami/rabbitmq:3.12', "
    "env: [{name: RABBITMQ_ERL_COOKIE, value: c}, {name: RABBITMQ_FORCE_BOOT, value: '%s'}]"
)
REDIS = "image: 'redis:7.4', command: redis-server"
SENTINEL = "redis-sentinel /s/sentinel.conf"
RENAMING = """--- redis.yaml
apiVersion: databases.spotahome.com/v1
kind: RedisFailover
metadata: {name: jobs}
spec: {redis: {customCommandRenames: [{from: %s, to: ""}]}}
"""
STUCK = {"no-failover": [1]}
CASES = {  # the rule, files with the mistake, similar ones without it, and the plan's node values if the lab builds it
    "myid": ("same-identity", valkey(sentinels=MYID), f"--- sentinel.conf\n{MONITOR}{MYID}", {"id": [1, 1, 1]} | STUCK),
    "server_name": ("same-identity", nats("122"), nats(), {"id": [0, 1, 1]}),
    "broker ids": ("same-identity", kafka("454"), kafka("456"), {"id": [1, 0, 1]}),
    "voter ids": ("same-identity", kafka("112", "broker,controller"), kafka("1", "broker,controller"), None),
    "pod ids": ("same-identity", pods(kafka_pods("value: '1'")), pods(kafka_pods(INDEX)), None),
    "pod names": ("same-identity", pods(NATS_POD % "bus"), pods(NATS_POD % "$(POD)"), {"id": [1, 1, 1]}),
    "host names": ("same-identity", rabbits("aa", "aa", "ca"), rabbits("aa", "ba", "ca"), None),
    "cookies": ("not-admitted", rabbits("aa", "ba", "cb"), rabbits("aa", "ba", "ca"), None),
    "routes": ("not-admitted", nats("123", "aab", "aab"), nats("123", "aab", "aaa"), {"route-login": [1, 1, 4]}),
    "protected": (
        "not-admitted",
        valkey("", "protected-mode yes"),
        valkey(f"protected-mode yes\n{PASSWORDS}", sentinels=AUTH_PASS),
        {"protected": [0, 1, 1]} | STUCK,
    ),
    "bind": (
        "not-admitted",
        valkey("bind 127.0.0.1"),
        on_one_host(valkey("bind 127.0.0.1")),
        None,
    ),
    "bind with an optional address": (
        "not-admitted",
        valkey("bind 127.0.0.1 -::1"),
        on_one_host(valkey("bind 127.0.0.1 -::1")),
        None,
    ),
    "monitored loopback": (
        "not-admitted",
        valkey().replace("jobs 192.0.2.1", "jobs 127.0.0.1"),
        on_one_host(valkey()),
        None,
    ),
    "followed loopback": (
        "not-admitted",
        valkey().replace("replicaof 192.0.2.1", "replicaof localhost"),
        valkey().replace("replicaof 192.0.2.1 6379", "replicaof localhost 6380"),  # a tunnel
        None,
    ),
    "loopback of a container": (
        "not-admitted",
        services(REDIS, f"{REDIS} --port 6380 --replicaof 127.0.0.1 6379"),
        services(*(f"network_mode: host, {REDIS} {more}" for more in ("", "--port 6380 --replicaof 127.0.0.1 6379"))),
        None,
    ),
    "Bitnami's replicas": (
        "not-admitted",
        bitnami("redis", "MASTER", of_replicas="PASSWORD: other"),
        bitnami("redis", "MASTER"),
        {"login": [1, 1, 1], "replica-login": [1, 2, 2], "sentinel-login": [1, 1, 1]},
    ),
    "Bitnami's Sentinels": (
        "not-admitted",
        bitnami("valkey", "PRIMARY", of_sentinels="PASSWORD: ''"),
        bitnami("valkey", "PRIMARY", "PASSWORD: '${SECRET}'", "PASSWORD_FILE: /run/secrets/password"),
        {"login": [1, 1, 1], "replica-login": [1, 1, 1], "sentinel-login": [0, 0, 0]} | STUCK,
    ),
    "masterauth": (
        "not-admitted",
        valkey(PASSWORDS, "masterauth other", AUTH_PASS),
        valkey(PASSWORDS, "requirepass ${PASSWORD}\nmasterauth ${PASSWORD}", AUTH_PASS),
        {"login": [1, 0, 0], "replica-login": [1, 2, 2], "sentinel-login": [1, 1, 1]},
    ),
    "auth-pass": (
        "not-admitted",
        valkey(PASSWORDS),
        valkey(f"{PASSWORDS}aclfile /users.acl"),
        {"login": [1, 1, 1], "replica-login": [1, 1, 1], "sentinel-login": [0, 0, 0]} | STUCK,
    ),
    "CONFIG": (
        "renamed-command",
        valkey('rename-command CONFIG ""\nrename-command KEYS ""'),
        valkey(
            'rename-command config hunter22\nrename-command KEYS ""',
            None,
            "sentinel rename-command jobs CONFIG hunter22",
        ),
        {"renamed-CONFIG": [1, 1, 1]} | STUCK,
    ),
    "PSYNC": (
        "renamed-command",
        valkey('rename-command PSYNC ""\nrename-command SYNC ""'),
        valkey('rename-command SYNC ""'),
        None,
    ),
    "Bitnami's variable": (
        "renamed-command",
        disabling("FLUSHDB,CONFIG"),
        disabling("FLUSHDB,FLUSHALL"),
        {"renamed-CONFIG": [1, 1, 1]} | STUCK,
    ),
    "Spotahome's renames": (
        "renamed-command",
        RENAMING % "config",
        RENAMING % "flushall",
        {"renamed-CONFIG": [1, 1, 1]} | STUCK,
    ),
    "master's name": (
        "not-admitted",
        valkey().replace("monitor jobs", "monitor a", 1).replace("monitor jobs", "monitor b", 1),
        valkey(sentinels="sentinel monitor other 192.0.2.9 6379 2"),
        None,
    ),
    "no voter": ("not-admitted", kafka("124", "broker,controller"), kafka("123", "broker,controller"), None),
    "volume": (
        "shared-store",
        services(*(NATS_SERVICE % "a" for _ in "abc")),
        services(*(NATS_SERVICE % folder for folder in "abc")),
        None,
    ),
    "claim": (
        "shared-store",
        pods(kafka_pods(INDEX), CLAIM),
        pods(kafka_pods(INDEX), CLAIM, "mountPath: /data, subPathExpr: $(KAFKA_NODE_ID)"),
        None,
    ),
    "claim of RocketMQ": (
        "shared-store",
        pods(ROCKETMQ_POD, CLAIM, ROCKETMQ_STORE),
        pods(ROCKETMQ_POD, "hostPath: {path: /store}", ROCKETMQ_STORE),
        None,
    ),
    "read-only": (
        "read-only-file",
        watched(SENTINEL, ":ro"),
        watched('sh -c "cp /s/sentinel.conf /tmp/s.conf && redis-sentinel /tmp/s.conf"', ":ro"),
        None,
    ),
    "force_boot": ("forced-boot", pods(BITNAMI % "yes"), pods(BITNAMI % "no"), {}),
    "delay": ("delayed-exchange", delayed("x-delayed-message"), delayed("fanout"), {}),
}


def audit_of_text(folder, files):
    return audit_source(written(folder, files), AuditOptions()).worst


def mistakes_in(audit):
    return {finding.rule for finding in audit.findings} & {*MistakeKind}


def forecast_in(audit, event, group=0):
    return next(forecast for forecast in audit.groups[group].judged.forecasts if forecast.event == event)


@pytest.mark.slow_after_first
@pytest.mark.parametrize("name", CASES)
def test_a_mistake_is_found_and_its_neighbour_passes(name, tmp_path):
    rule, mistaken, sound, _ = CASES[name]
    audit = audit_of_text(tmp_path / "a", mistaken)
    other = audit_of_text(tmp_path / "b", sound)
    assert rule in mistakes_in(audit)
    assert "hunter22" not in str(audit.to_json())
    assert other.groups
    assert not mistakes_in(other)
    assert "node_values" not in other.configuration.tables["cluster"]


@pytest.mark.parametrize("name", CASES)
def test_an_assessment_builds_the_mistake_or_refuses_to_repair_it(name, tmp_path):
    _, mistaken, _, node_values = CASES[name]
    folder = written(tmp_path, mistaken.replace("compose.yaml", "compose-prod.yaml"))  # whose containers do not run
    if node_values is None:
        with pytest.raises(PlanError, match="would not have this mistake"):
            read_configuration(folder)
    else:
        tables = read_configuration(folder).tables
        assert tables["cluster"].get("node_values", {}) == node_values
        assert "hunter22" not in str(tables)


@pytest.mark.parametrize(
    ("files", "event", "service", "is_error"),
    [
        (valkey(sentinels=MYID), "kill-leader", Service.NEEDS_OPERATOR, True),
        (valkey(sentinels=MYID), "pause-follower", Service.DEGRADED, True),
        (valkey(sentinels=MYID).replace(MYID, "", 1), "kill-leader", Service.DEGRADED, True),
        (valkey(sentinels=MYID), "kill-consumer", Service.CONTINUES, True),
        (valkey("protected-mode yes"), "kill-leader", Service.STOPS, True),
        (nats(logins="bbb"), "kill-consumer", Service.STOPS, True),
        (valkey("requirepass hunter22", PASSWORDS, AUTH_PASS), "kill-leader", Service.DEGRADED, False),
        (watched(SENTINEL, ":ro"), "kill-leader", Service.NEEDS_OPERATOR, True),
    ],
)
def test_the_forecast_follows_the_mistake(files, event, service, is_error, tmp_path):
    audit = audit_of_text(tmp_path, files)
    assert forecast_in(audit, event).service is service
    assert [finding.is_error for finding in audit.findings if finding.rule in {*MistakeKind}] == [is_error]


def test_a_script_may_give_ids_and_passwords(tmp_path):
    script = "--- start.sh\nvalkey-server valkey.conf --masterauth $PASSWORD\n"
    assert not mistakes_in(audit_of_text(tmp_path, valkey("requirepass hunter22", None, AUTH_PASS) + script))


def test_a_missing_file_of_variables_may_give_the_password(tmp_path):
    files = bitnami("redis", "MASTER", of_replicas="PORT_NUMBER: 6379")
    assert mistakes_in(audit_of_text(tmp_path / "a", files)) == {"not-admitted"}
    assert not mistakes_in(audit_of_text(tmp_path / "b", files.replace("image:", "env_file: secret.env, image:")))


NAMED = (
    "--- n.conf\nserver_name: a\njetstream {store_dir: /d}\ncluster {name: c, port: 6222, routes: [nats://b:6222]}\n"
)


@pytest.mark.parametrize(
    ("files", "is_assumed"),
    [
        (NAMED, False),
        (NAMED.replace("server_name: a", ""), True),
        (NAMED.replace("name: c, ", ""), True),
        (NAMED.replace("server_name: a", "") + "--- up.sh\nnats-server -c n.conf \\\n  --name $HOST\n", False),
    ],
)
def test_the_names_that_a_native_file_of_nats_lacks_are_assumed_to_be_options(files, is_assumed, tmp_path):
    audit = audit_of_text(tmp_path, files)
    assert "refused-at-start" not in {finding.kind for finding in audit.findings}
    assert any("server_name" in sentence for sentence in audit.configuration.assumed) == is_assumed


@pytest.mark.parametrize(
    ("pod", "is_refused"), [(NATS_POD % "$(POD)", False), (NATS_POD.replace(", -n, '%s'", ""), True)]
)
def test_jetstream_in_a_cluster_of_pods_needs_names(pod, is_refused, tmp_path):
    kinds = {finding.kind for finding in audit_of_text(tmp_path, pods(pod)).findings}
    assert ("refused-at-start" in kinds) == is_refused


@pytest.mark.parametrize(("minimum", "is_fragile"), [(3, True), (2, False)])
def test_the_consumer_offsets_may_have_their_own_minimum(minimum, is_fragile, tmp_path):
    topic = (
        f"Topic: __consumer_offsets\tPartitionCount: 1\tReplicationFactor: 3\tConfigs: min.insync.replicas={minimum}"
    )
    audit = audit_of_text(tmp_path, f"{kafka('456')}--- topics.txt\n{topic}\n")
    assert ("fragile-offsets" in {finding.kind for finding in audit.findings}) == is_fragile


@pytest.mark.parametrize(("bound", "is_dropped"), [("gone", True), ("other", False)])
def test_dead_letters_need_a_declared_queue(bound, is_dropped, tmp_path):
    files = delayed("fanout").replace('"quorum"', '"quorum", "x-dead-letter-exchange": "later"', 1)
    files = files.replace('"next", "destination": "work"', f'"later", "destination": "{bound}"')
    findings = audit_of_text(tmp_path, files).findings
    assert ("dead-letters-dropped" in {finding.kind for finding in findings}) == is_dropped


@pytest.mark.parametrize(("wait", "expected"), [("", {"little-handling-time"}), (", ackWait: 30s", set())])
def test_nacks_default_leaves_no_time_for_a_message(wait, expected, tmp_path):
    resource = "---\n{apiVersion: jetstream.nats.io/v1beta2, kind: %s, metadata: {name: s}, spec: {%s}}\n"
    files = f"{NAMED}--- s.yaml\n" + resource % ("Stream", "name: S, subjects: [a], replicas: 3, storage: file")
    files += resource % ("Consumer", f"streamName: S, durableName: c, ackPolicy: explicit{wait}")
    kinds = {finding.kind for finding in audit_of_text(tmp_path, files).findings}
    assert kinds & {"little-handling-time", "not-audited"} == expected


SAMPLE_ID = "echo node.id=0 > /data/k.properties; echo zookeeper.connect=z:2181 >> /data/k.properties"
KAFKA_START = "kafka-server-start.sh /data/k.properties"
FIXED_ID = kafka_pods("value: '0'")


@pytest.mark.parametrize(
    ("container", "script"),
    [
        ("image: 'apache/kafka:3.9.0'", f"{SAMPLE_ID}; {KAFKA_START} --override node.id=ID"),
        ("image: 'apache/kafka:3.9.0'", f"{SAMPLE_ID}; echo node.id=ID >> /data/k.properties; {KAFKA_START}"),
        (FIXED_ID, "echo export KAFKA_NODE_ID=ID > /data/env; . /data/env; /etc/kafka/docker/run"),
    ],
)
@pytest.mark.parametrize(("node_id", "expected"), [("${HOSTNAME##*-}", set()), ("0", {"same-identity"})])
def test_an_id_from_the_host_name_overrides_the_sample(container, script, node_id, expected, tmp_path):
    files = pods(f"{container}, command: [sh, -c, '{script.replace('=ID', f'={node_id}')}']")
    assert mistakes_in(audit_of_text(tmp_path, files)) == expected


@pytest.mark.parametrize(("command", "expected"), [("hostname | cut -d- -f2", set()), ("", {"same-identity"})])
def test_bitnamis_image_takes_the_id_from_a_command(command, expected, tmp_path):
    container = FIXED_ID.replace("apache/kafka:4.1.0", "bitnami/kafka:3.6")
    container = container.replace("env: [", f"env: [{{name: KAFKA_NODE_ID_COMMAND, value: '{command}'}}, ")
    assert mistakes_in(audit_of_text(tmp_path, pods(container))) == expected


@pytest.mark.parametrize(("options", "expected"), [("$$REDIS_ARGS", set()), ("", {"not-admitted"})])
def test_an_unknown_variable_with_options_may_give_the_password(options, expected, tmp_path):
    server = "image: 'redis:7.4', command: 'sh -c \"redis-server --requirepass hunter22 %s\"'"
    files = services(server % "", server % f"--replicaof s0 6379 {options}")
    assert mistakes_in(audit_of_text(tmp_path, files)) == expected


def test_a_delayed_exchange_harms_only_the_queues_behind_it(tmp_path):
    audit = audit_of_text(tmp_path, CASES["delay"][1])
    losses = {
        group.topics[0].name: forecast_in(audit, "destroy-leader", at).loss for at, group in enumerate(audit.groups)
    }
    assert losses == {"work": Loss.UNBOUNDED, "other": Loss.NONE}


@pytest.mark.parametrize(("force", "kind"), [("yes", "forced-boot"), ("no", "ordered-start")])
def test_a_forced_boot_waits_for_no_peer(force, kind, tmp_path):
    audit = audit_of_text(tmp_path, pods(f"{BITNAMI % force}, readinessProbe: {{tcpSocket: {{port: 5672}}}}"))
    assert {finding.kind for finding in audit.findings} & {"forced-boot", "ordered-start"} == {kind}


@pytest.mark.parametrize(("arguments", "servers"), [("--appendonly, 'yes'", 1), ("--replicaof, mq-0, '6379'", 3)])
def test_pods_without_replication_are_single_servers(arguments, servers, tmp_path):
    audit = audit_of_text(tmp_path, pods(f"image: 'redis:7.4', args: [redis-server, {arguments}]"))
    assert audit.configuration.tables["cluster"]["replicas"] == servers


@pytest.mark.parametrize(("ports", "is_elsewhere"), [("'19876:9876'", False), ("'9876:9876'", True)])
def test_a_published_port_is_another_address_of_a_name_server(ports, is_elsewhere, tmp_path):
    image = "image: 'apache/rocketmq:5.3.3'"
    files = services(f"{image}, command: sh mqnamesrv, ports: [{ports}]", f"{image}, command: 'sh mqbroker -n s0:9876'")
    audit = audit_of_text(tmp_path, f"{files}--- application.properties\nrocketmq.name-server=localhost:19876\n")
    assert ("client-asks-elsewhere" in {finding.kind for finding in audit.findings}) == is_elsewhere
