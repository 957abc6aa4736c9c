"""Everything follows from the catalogue: a rule needs one file, and every rule can fire."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner
from msgspec.structs import replace

import lab.advice.audit.rules
from lab.advice.audit.baseline.rules import RULES as BASELINE_RULES
from lab.advice.audit.catalogue import rules_by_id
from lab.advice.audit.judging import common_rules
from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.brokers.rocketmq.deployment.cluster import read_cluster
from lab.cli.main import main
from tests.unit.lab.advice.audit.applications import pom
from tests.unit.lab.advice.audit.clusters import AUDITED, EXAMPLES, audit_of_running, audited, edited
from tests.unit.lab.advice.audit.container_files import MASTER, SLAVE, written
from tests.unit.lab.advice.audit.rocketmq_files import GROUP, PAIR, written_after
from tests.unit.lab.advice.audit.sample_dumps import TRIGGERS as OF_DUMPS
from tests.unit.lab.advice.audit.sample_manifests import TRIGGERS as OF_MANIFESTS
from tests.unit.lab.advice.audit.screens import OPERATED_RABBIT, POOL
from tests.unit.lab.advice.audit.setup_mistakes import CASES as MISTAKES
from tests.unit.lab.advice.audit.setup_mistakes import on_two_hosts
from tests.unit.lab.advice.audit.weaker_clusters import WEAKER
from tools.reference.pages import FOLDER, render_page

NEW_RULE = """
from lab.advice.audit.rule_input import match_at_setting
from lab.advice.findings.finding import Severity
from lab.advice.findings.rule import Rule

@Rule(id="short-reserve", finds="a `max_msgs` of 13", severity=Severity.OUTAGE, cost="it is unlucky", change="take 14")
def short_reserve(rule_input):
    if rule_input.subject.given_value("topic.max_msgs") == "13":
        yield match_at_setting(rule_input.subject, "the stream keeps 13 messages", "topic.max_msgs")
"""


@pytest.fixture
def new_rule(tmp_path, monkeypatch):
    (tmp_path / "reserve.py").write_text(NEW_RULE)
    monkeypatch.setattr(lab.advice.audit.rules, "__path__", [*lab.advice.audit.rules.__path__, str(tmp_path)])
    common_rules.cache_clear()
    yield "short-reserve"
    common_rules.cache_clear()
    del sys.modules["lab.advice.audit.rules.reserve"]


def test_a_rule_in_one_file_is_everywhere(new_rule, tmp_path):
    old, new = (
        edited(tmp_path / size, "nats", ("orders.json", '"name"', f'"max_msgs": {size}, "name"'))
        for size in ("12", "13")
    )
    assert f"error[{new_rule}]" in CliRunner().invoke(main, ["audit", str(new)]).stdout
    code, result = audited(new, "--sarif", tmp_path / "out.sarif")
    assert (code, result["findings"][0]["id"], result["findings"][0]["cost"]) == (1, new_rule, "it is unlucky")
    (run,) = json.loads((tmp_path / "out.sarif").read_text())["runs"]
    assert "max_msgs of 13" in json.dumps([rule for rule in run["tool"]["driver"]["rules"] if rule["id"] == new_rule])
    assert new_rule in [found["ruleId"] for found in run["results"]]
    assert audited(new, "--accept", new_rule)[0] == 0
    assert [found["id"] for found in audited(new, "--baseline", old)[1]["regressions"]] == [new_rule]
    assert audited(new, "--baseline", new)[0] == 0
    assert f"| `{new_rule}` | a `max_msgs` of 13 | error |" in render_page("audit-rules.md")


def test_every_rule_is_in_the_manual():
    manual = (FOLDER / "audit-rules.md").read_text()
    assert [rule for rule in rules_by_id() if f"| `{rule}` |" not in manual] == []


APPOINTED = "*.enableControllerMode=true | *.controllerAddr="
ONE_HOST = "s.brokerIP1=10.0.0.1"
OF_PAIR = {
    "announces-nothing": "m.brokerIP1=",
    "announces-loopback": "m.brokerIP1=localhost",
    "announces-no-address": "m.brokerIP1=a b",
    "copies-other-group": "s.brokerName=y | s.haMasterAddress=10.0.0.1:10912",
    "appointed-without-copy": f"{APPOINTED}a:1;b:1;c:1",
    "one-copy-in-sync": f"{APPOINTED}a:1;b:1;c:1 | *.allAckInSyncStateSet=true | -m.inSyncReplicas",
    "no-controller": APPOINTED,
    "no-controller-to-spare": f"{APPOINTED}a:1",
    "controllers-one-host": f"{APPOINTED}a:1;a:2;c:1",
    "two-masters": "-s.brokerRole | -s.brokerId",
    "same-id": "*.brokerRole=SLAVE | *.brokerId=1",
    "no-master": "m.brokerRole=SLAVE | m.brokerId=2",
    "slave-without-id": "-s.brokerId",
    "master-alone": "s.brokerName=y",
    "sync-without-slave": "s.brokerName=y",
    "one-port": ONE_HOST,
    "one-folder": ONE_HOST,
    "one-host": ONE_HOST,
    "port-of-a-name-server": "m.brokerIP1=10.0.1.1 | m.listenPort=9878",
    "doubtful-line": "m.brokerIp1=10.0.0.1",
    "name-server-of-its-own": "*.namesrvAddr=localhost:9876",
    "one-name-server": "*.namesrvAddr=n:9876",
    "no-name-server": "-*.namesrvAddr",
    "unknown-name-server": "s.namesrvAddr=10.0.1.1:9876",
    "unreadable-name-server": "*.namesrvAddr=a:1,b:1",
    "name-servers-one-host": "*.namesrvAddr=n:9876;n:9877",
    "in-sync-replicas-shrink": "m.enableAutoInSyncReplicas=true | m.enableSlaveActingMaster=true",
    "async-flush": "m.flushDiskType=ASYNC_FLUSH",
    "transient-pool": "m.transientStorePoolEnable=true | m.flushDiskType=ASYNC_FLUSH | m.brokerRole=ASYNC_MASTER",
    "manual-failover": "",
    "disk-cleanup": "",
    "known-defect": "",
    "unsafe-operation": "",
}
OF_GROUP = {
    "no-dledger-group": "-*.enableDLegerCommitLog",
    "broker-names-differ": "n1.brokerName=d1",
    "dledger-groups-differ": "n1.dLegerGroup=d1",
    "peers-differ": "n1.dLegerPeers=n0-10.0.0.1:40911;n1-10.0.0.2:40911;n2-10.0.0.4:40911",
    "no-member": "n1.dLegerSelfId=n3",
    "same-member": "n1.dLegerSelfId=n0",
    "even-members": "*.dLegerPeers=n0-a:1;n1-b:1;n2-c:1;n3-d:1",
    "members-missing": "*.dLegerPeers=n0-a:1;n1-b:1;n2-c:1;n3-d:1;n4-e:1",
    "deprecated-mode": "",
}
COMPOSED = "--- compose.yml\nservices:\n" + "".join(
    f"  {name}: {{image: apache/rocketmq, command: mqbroker -c /b, "
    f"volumes: ['./conf/{name}.conf:/b', '{name}:/log']}}\n"
    for name in "as"
)
RABBIT = "--- compose.yml\nservices:\n  q: {image: 'rabbitmq:4.1'}\n"
MIRRORED = json.dumps(
    {
        "rabbit_version": "3.13.7",
        "queues": [{"name": "q", "durable": True}],
        "policies": [
            {"name": "p", "pattern": "q", "definition": {"ha-mode": "all", "ha-promote-on-shutdown": "SHUTDOWN"}}
        ],
    }
)
THREE_RABBITS = f"--- rabbitmq.conf\n{(EXAMPLES / 'rabbitmq/rabbitmq.conf').read_text()}--- definitions.json\n"
OF_FILES = {
    **{rule: mistaken for rule, mistaken, _, _ in MISTAKES.values()},
    "messages-outside-volume": MASTER + SLAVE + COMPOSED,
    "progress-outside-volume": f"{MASTER}storePathCommitLog=/log\n{SLAVE}{COMPOSED}",
    "one-address": f"{MASTER}brokerIP1=10.0.0.1\n{SLAVE}brokerIP1=10.0.0.1\n{COMPOSED}",
    "announces-container": on_two_hosts(),
    "not-told": MASTER + COMPOSED,
    "client-knows-fewer": f"{MASTER}--- application.properties\nrocketmq.name-server=n1:9876",
    "client-asks-elsewhere": f"{MASTER}--- application.properties\nrocketmq.name-server=m1:9876",
    "not-read": f"{MASTER}--- slave.conf.j2\nbrokerRole={{{{ role }}}}",
    "unknown-broker": f"{MASTER}--- compose.yml\nservices:\n  log: {{image: redpandadata/redpanda}}",
    "refused-at-start": "--- nats.conf\njetstream {}\njetstream.sync_interval=always",
    "disk-limit-above-volume": "--- mq.yaml\napiVersion: rabbitmq.com/v1beta1\nkind: RabbitmqCluster\n"
    "metadata: {name: q}\nspec: {persistence: {storage: 1Gi}}",
    "idle-selector": "--- mq.yaml\n" + OPERATED_RABBIT.replace("io/name: mq", "io/name: other"),
    "too-few-nodes": "--- k.yaml\n" + POOL.replace("  replicas: 3", "  replicas: 1"),
    "duplicates": "--- producer.properties\nacks=all\nenable.idempotence=false",
    "little-handling-time": "--- consumer.properties\ngroup.id=g\nmax.poll.interval.ms=1000",
    "failed-message-dropped": f"{RABBIT}--- application.properties\nspring.rabbitmq.listener.simple.retry.enabled=true",
    "ignored-send-result": f"{MASTER}{SLAVE}--- application.properties\nrocketmq.producer.retry-next-server=true",
    "commits-delay-routes": f"{MASTER}{SLAVE}--- pom.xml\n{pom('org.apache.rocketmq:rocketmq-client:5.2.0')}",
    "silent-namesrv-kept": f"{MASTER}{SLAVE}--- pom.xml\n{pom('org.apache.rocketmq:rocketmq-client:4.9.0')}",
    "code-not-read": "--- Shop.kt\nval producer = KafkaProducer(settings)",
    "ephemeral-store": RABBIT,
    "changing-node-name": RABBIT,
    "unsynchronised-follower": THREE_RABBITS + MIRRORED.replace("SHUTDOWN", "when-synced"),
    "restart-promotes-empty": THREE_RABBITS + MIRRORED.replace("SHUTDOWN", "always"),
    "unsynced-metadata": "--- server.properties\nbroker.id=1\nzookeeper.connect=z:2181\n--- zoo.cfg\ntickTime=2000\n"
    "dataDir=/data\nclientPort=2181\nforceSync=no",
    "ordered-start": """--- mq.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mq}
spec:
  replicas: 3
  template:
    spec:
      containers:
      - image: rabbitmq:4.1
        env: [{name: RABBITMQ_ERLANG_COOKIE, value: x}]
        readinessProbe: {tcpSocket: {port: 5672}}
""",
}
OF_TOPOLOGY = {  # the fields that all brokers get, and those that all name servers get
    "one-disk": ({"disk": "d"}, {}),
    "one-line": ({"line": "l"}, {}),
    "one-room": ({"room": "r"}, {}),
    "name-servers-one-line": ({}, {"line": "l"}),
    "name-servers-one-room": ({}, {"room": "r"}),
    "copies-nothing": ({"lacks": 7}, {}),
    "replicas-not-connected": ({"connected": 0}, {}),
}
OF_EXAMPLES = {case[1]: case for case in WEAKER if case[1]}


def audit_that_triggers(rule: str, folder: Path):
    if rule in OF_TOPOLOGY:
        cluster = read_cluster(AUDITED / "three-rooms.toml")
        of_brokers, of_servers = OF_TOPOLOGY[rule]
        brokers = tuple(replace(broker, **of_brokers) for broker in cluster.broker)
        servers = tuple(replace(server, **of_servers) for server in cluster.name_server)
        return audit_of_running(replace(cluster, broker=brokers, name_server=servers))
    if rule in OF_EXAMPLES:
        folder = edited(folder / "conf", OF_EXAMPLES[rule][0], *OF_EXAMPLES[rule][4:])
    elif write := (OF_DUMPS | OF_MANIFESTS).get(rule):
        folder = write(folder)
    elif rule in OF_FILES:
        written(folder, OF_FILES[rule])
    else:
        written_after(*((PAIR, OF_PAIR[rule]) if rule in OF_PAIR else (GROUP, OF_GROUP[rule])), folder)
    return audit_source(folder, AuditOptions()).worst


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule", sorted(rules_by_id().keys() - {"forecast-loss", *(rule.id for rule in BASELINE_RULES)})
)
def test_every_rule_has_a_case_that_triggers_it(rule, tmp_path):
    """The tests of --baseline trigger its own rules, and those of the exit code `forecast-loss`."""
    found = [finding for finding in audit_that_triggers(rule, tmp_path).findings if finding.rule == rule]
    assert found
    assert all(finding.cost and finding.change and "{" not in finding.cost for finding in found)
    assert min(finding.severity for finding in found) >= rules_by_id()[rule].severity


@pytest.mark.slow
def test_an_audit_loads_no_assessment_and_builds_the_nodes_once():
    program = f"""
import sys
from lab.cli.main import main
from lab.advice.brokers.rocketmq import configuration
read, calls = configuration.nodes_of, []
configuration.nodes_of = lambda reading: calls.append(1) or read(reading)
try:
    main(["audit", {str(EXAMPLES / "rocketmq")!r}, "--accept", "async-flush"])
except SystemExit as end:
    assert not end.code
assert calls == [1], calls
assert not [name for name in sys.modules if name.startswith("lab.advice.assessment")]
"""
    subprocess.run([sys.executable, "-c", program], check=True, capture_output=True)
