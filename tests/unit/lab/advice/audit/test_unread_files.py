"""Files and containers that are about brokers and do not describe one: the audit names them and invents no broker."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.brokers.rocketmq.rules import findings
from lab.cli.main import main
from tests.unit.lab.advice.audit.clusters import OF_ONE_PAIR, audit_of_folder, audited
from tests.unit.lab.advice.audit.container_files import MASTER, SLAVE, cluster_of, written

README = """\
# Our message cluster

To try it on a laptop, put this into the file:

```
brokerRole=ASYNC_MASTER
```

- Ask the platform team before a restart.
"""
CHART = """\
--- Chart.yaml
name: mq
--- values.yaml
groups: 2
--- templates/_conf.tpl
{{- define "mq.conf" -}}
brokerName=group-{{ $group }}
brokerId={{ $id }}
{{- if eq $id 0 }}
brokerRole=SYNC_MASTER
{{- else }}
brokerRole=SLAVE
{{- end }}
{{- end }}
"""
CONFIG_MAP = """\
--- cluster.yaml
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data:
  broker-common.conf: |
    flushDiskType=SYNC_FLUSH
    brokerRole=SYNC_MASTER
"""
OPERATOR = f"""\
{CONFIG_MAP}---
apiVersion: rocketmq.apache.org/v1alpha1
kind: Broker
metadata: {{name: shop-mq}}
spec:
  size: 2
  replicaPerGroup: 1
  storageMode: EmptyDir
  volumes: [{{name: settings, configMap: {{name: settings}}}}]
---
apiVersion: rocketmq.apache.org/v1alpha1
kind: NameService
metadata: {{name: shop-names}}
"""
POD = f"""\
{CONFIG_MAP}---
apiVersion: v1
kind: Pod
metadata: {{name: mq}}
spec:
  containers:
  - image: example.com/rocketmq:4.9.7
    env: [{{name: ROCKETMQ_CONF_brokerName, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}]
    volumeMounts: [{{name: settings, mountPath: /conf}}]
  volumes: [{{name: settings, configMap: {{name: settings}}}}]
"""


def compose(service: str, settings: str = "brokerName=x") -> str:
    """Return a compose file with two equal services that mount one file."""
    body = f"{{{service}, volumes: ['./x.conf:/x.conf']}}"
    return f"--- x.conf\n{settings}\n--- compose.yml\nservices:\n  one: {body}\n  two: {body}\n"


UNREAD = {
    "helm": CHART,
    "values": "--- Chart.yaml\nname: mq\n--- values.yaml\nconfig: |\n  brokerName=x\n  brokerId=0\n",
    "manifest": "--- map.yaml\nname: {{ .Release.Name }}\ndata:\n  b.conf: |\n    brokerName=x\n",
    "jinja": "--- broker.conf.j2\nbrokerName=x\n{% if slave %}\nbrokerRole=SLAVE\n{% endif %}\n",
    "jinja-as-conf": "--- node.conf\nbrokerName={{ name }}\nbrokerId={{ id }}\n",
    "playbook": "--- site.yml\n- copy:\n    content: |\n      brokerName=x\n      brokerId={{ id }}\n",
    "erb": "--- broker.erb\nbrokerName=x\nbrokerId=<%= @id %>\n",
    "config-map": CONFIG_MAP,
    "common": "--- common.conf\nbrokerClusterName=shop\nflushDiskType=ASYNC_FLUSH\n",
    "parts": "--- disk.conf\nflushDiskType=SYNC_FLUSH\n--- role.conf\nbrokerRole=SLAVE\n",
    "edited": compose("command: 'cat /own >> /x.conf; mqbroker -c /x.conf'", "flushDiskType=SYNC_FLUSH"),
    "placeholder": "--- x.conf\nbrokerName=${BROKER_NAME}\nbrokerRole=SLAVE\n",
    "script": "--- start.sh\ncat > b.conf <<EOF\nbrokerName=x\nEOF\n",
    "in-yaml": "--- c.yml\ncommand: |\n  cat > b <<END\n  brokerName=x\n  END\n  mqbroker -c b\n",
    "pod": POD,
    "entry-point": compose("image: example.com/mq, environment: [BROKER_ROLE=SLAVE]"),
    "sed": compose("command: 'sed -i s/x/$$BROKER_NAME/ x; mqbroker', environment: [BROKER_NAME=a]"),
    "env-file": compose("image: example.com/rocketmq-broker, env_file: a.env"),
    "damaged": "--- compose.yml\nservices:\n  a: {command: mqbroker\n",
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("case", UNREAD)
def test_what_is_not_read_is_named_and_never_passes(case: str, tmp_path: Path) -> None:
    assert CliRunner().invoke(main, ["audit", str(written(tmp_path, UNREAD[case]))]).exit_code in (1, 2, 3)
    written(tmp_path, MASTER + SLAVE)
    audits = audit_source(tmp_path, AuditOptions())
    assert audits.worst.exit_code != 0
    assert any(finding.is_undecided for finding in audits.findings)


@pytest.mark.slow
@pytest.mark.parametrize("case", ["jinja", "common", "script"])
def test_a_saved_topology_keeps_what_was_not_read(case: str, tmp_path: Path) -> None:
    folder = written(tmp_path / "conf", UNREAD[case] + MASTER + SLAVE)
    assert audited(folder, "--save", tmp_path / "saved.toml", "--accept", OF_ONE_PAIR)[0] == 3
    code, result = audited(tmp_path / "saved.toml", "--accept", OF_ONE_PAIR)
    assert (code, [unjudged_item["id"] for unjudged_item in result["not_judged"]]) == (3, ["not-read"])


def test_an_operator_is_read_with_its_storage(tmp_path: Path) -> None:
    audit = audit_of_folder(written(tmp_path, OPERATOR))
    assert "ephemeral-store" in {finding.kind for finding in audit.findings}
    assert audit.unjudged_items == ()


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("README.md", README),
        ("README", "brokerName=x\n"),
        ("how we run it.txt", f"{README}Then run mqbroker.\n"),
        ("broker.conf.example", "brokerName=a\n"),
        ("admin.py", 'brokerName = "x"\n'),
    ],
)
def test_a_document_is_no_broker_and_no_finding(name: str, text: str, tmp_path: Path) -> None:
    audit = audit_of_folder(written(tmp_path, f"{MASTER}{SLAVE}--- {name}\n{text}"))
    errors = ",".join(finding.kind for finding in audit.findings if finding.is_error)
    assert (errors, len(audit.nodes.broker), audit.unjudged_items) == (OF_ONE_PAIR, 2, ())


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "--- broker.conf\nflushDiskType=SYNC_FLUSH\n",
        "--- host-1.txt\n==== Master ====\nbrokerName = x\nbrokerId: 0\nbrokerRole ASYNC_MASTER\n",
        "--- x.conf\n# rendered from {{ role }}\nbrokerName=x\nbrokerIP1=${POD_IP}\n",
        "--- x.conf\nbrokerName=x\n--- c.yml\nservices:\n  a: {image: a/rocketmq:broker, volumes: ['./x.conf:/x']}\n",
        "--- x.conf\nbrokerName=x\n--- c.yml\nservices:\n  mq: {image: kafka, environment: [KAFKA_BROKER_ID=1]}\n",
        "--- c.yml\nservices:\n  x: {command: mqbroker, ports: !reset [], labels: {a: '{{ b }}'}}\n",
    ],
)
def test_a_file_that_only_resembles_those_is_read(text: str, tmp_path: Path) -> None:
    cluster = audit_source(written(tmp_path, text), AuditOptions(system="rocketmq")).worst.nodes
    assert (len(cluster.broker), cluster.unread) == (1, ())


def test_apaches_image_takes_no_name_from_the_environment(tmp_path: Path) -> None:
    text = compose("image: apache/rocketmq, command: mqbroker -c /x.conf, environment: [BROKER_ROLE=SLAVE]")
    problems = [finding.problem for finding in findings(cluster_of(tmp_path, text))]
    assert "2 processes start with one file, and are 2 masters of x" in problems
    assert "RocketMQ does not read BROKER_ROLE from the environment" in problems


@pytest.mark.parametrize(("line", "is_certain"), [("flushDiskType=ASYNC_FLUSH\n", True), ("", False)])
def test_a_missing_setting_may_be_among_what_was_not_read(tmp_path: Path, line: str, is_certain: bool) -> None:
    files = f"--- a.conf\nbrokerName=a\nbrokerId=0\n{line}--- slave.conf.j2\nbrokerName={{{{ name }}}}\n"
    (flush,) = (
        finding for finding in audit_of_folder(written(tmp_path, files)).findings if finding.kind == "async-flush"
    )
    assert flush.problem.endswith("as far as the files were read") is not is_certain


def test_a_slave_may_be_among_what_was_not_read(tmp_path: Path) -> None:
    first, *_ = audit_of_folder(written(tmp_path, f"{MASTER}--- slave.conf.j2\nbrokerName={{{{ name }}}}\n")).findings
    assert first.problem == "a has no slave, as far as the files were read"


@pytest.mark.parametrize("command", ["mqbroker", "mqbroker -c /x.conf"])
def test_a_finding_names_each_place_once(command: str, tmp_path: Path) -> None:
    all_findings = findings(
        cluster_of(tmp_path, compose(f"image: apache/rocketmq, command: {command}, scale: 3", "brokerId=0"))
    )
    assert "messages-outside-volume" in {finding.kind for finding in all_findings}
    for finding in all_findings:
        places = [place.partition(": ")[0] for place in finding.where.split(", ")]
        assert len(places) == len({*places}), finding
