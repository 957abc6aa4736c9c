"""Files and containers that are about brokers and do not describe one: the audit names them and invents no broker."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.commands.cli import main
from lab.errors import PlanError
from lab.systems.rocketmq.deployment.cluster import read_cluster, write_cluster
from lab.systems.rocketmq.rules import findings
from tests.unit.lab.test_audit_containers import MASTER, SLAVE, cluster_of, kinds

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


RENDER, ENVIRONMENT, FRAGMENT = "render it first", "comes from the environment", "a fragment"
UNREAD = {
    "helm": (CHART, RENDER),
    "values": ("--- Chart.yaml\nname: mq\n--- values.yaml\nconfig: |\n  brokerName=x\n  brokerId=0\n", RENDER),
    "manifest": ("--- map.yaml\nname: {{ .Release.Name }}\ndata:\n  b.conf: |\n    brokerName=x\n", RENDER),
    "jinja": ("--- broker.conf.j2\nbrokerName=x\n{% if slave %}\nbrokerRole=SLAVE\n{% endif %}\n", RENDER),
    "jinja-as-conf": ("--- node.conf\nbrokerName={{ name }}\nbrokerId={{ id }}\n", RENDER),
    "playbook": ("--- site.yml\n- copy:\n    content: |\n      brokerName=x\n      brokerId={{ id }}\n", RENDER),
    "erb": ("--- broker.erb\nbrokerName=x\nbrokerId=<%= @id %>\n", RENDER),
    "operator": (OPERATOR, "a Broker resource of the RocketMQ operator (with storageMode EmptyDir, all its messages"),
    "config-map": (CONFIG_MAP, FRAGMENT),
    "common": ("--- common.conf\nbrokerClusterName=shop\nflushDiskType=ASYNC_FLUSH\n", FRAGMENT),
    "parts": ("--- disk.conf\nflushDiskType=SYNC_FLUSH\n--- role.conf\nbrokerRole=SLAVE\n", FRAGMENT),
    "edited": (compose("command: 'cat /own >> /x.conf; mqbroker -c /x.conf'", "flushDiskType=SYNC_FLUSH"), FRAGMENT),
    "placeholder": ("--- x.conf\nbrokerName=${BROKER_NAME}\nbrokerRole=SLAVE\n", "a placeholder"),
    "script": ("--- start.sh\ncat > b.conf <<EOF\nbrokerName=x\nEOF\n", "in a script"),
    "in-yaml": ("--- c.yml\ncommand: |\n  cat > b <<END\n  brokerName=x\n  END\n  mqbroker -c b\n", "in a script"),
    "pod": (POD, ENVIRONMENT),
    "entry-point": (compose("image: example.com/mq, environment: [BROKER_ROLE=SLAVE]"), ENVIRONMENT),
    "sed": (compose("command: 'sed -i s/x/$$BROKER_NAME/ x; mqbroker', environment: [BROKER_NAME=a]"), ENVIRONMENT),
    "env-file": (compose("image: example.com/rocketmq-broker, env_file: a.env"), "without a file of its own"),
    "damaged": ("--- compose.yml\nservices:\n  a: {command: mqbroker\n", "not valid YAML"),
}  # fmt: skip


@pytest.mark.parametrize("case", UNREAD)
def test_what_is_not_read_is_named_and_makes_no_broker(case: str, tmp_path: Path) -> None:
    text, told = UNREAD[case]
    with pytest.raises(PlanError, match="no file of a broker that the audit can read") as refusal:
        cluster_of(tmp_path, text)
    assert told in str(refusal.value)

    cluster = cluster_of(tmp_path, MASTER + SLAVE)
    assert [broker.name for broker in cluster.broker] == ["a/0", "a/1"]
    assert kinds(cluster) == "not-read"
    (tmp_path / "saved.toml").write_text(write_cluster(cluster), encoding="utf-8")
    assert read_cluster(tmp_path / "saved.toml") == cluster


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
    cluster_of(tmp_path, f"{MASTER}{SLAVE}--- {name}\n{text}")
    result = CliRunner().invoke(main, ["audit", str(tmp_path)])
    assert result.exit_code == 0
    assert f"documents or programs: {name}\n" in result.stdout
    (note,) = json.loads(CliRunner().invoke(main, ["audit", str(tmp_path), "--json"]).stdout)["notes"]
    assert note.startswith(f"{name}: ")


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
    cluster = cluster_of(tmp_path, text)
    assert (len(cluster.broker), cluster.unread) == (1, ())


def test_apaches_image_takes_no_name_from_the_environment(tmp_path: Path) -> None:
    text = compose("image: apache/rocketmq, command: mqbroker -c /x.conf, environment: [BROKER_ROLE=SLAVE]")
    problems = [finding.problem for finding in findings(cluster_of(tmp_path, text))]
    assert "2 processes start with one file, and are 2 masters of x" in problems
    assert "RocketMQ does not read BROKER_ROLE from the environment" in problems


@pytest.mark.parametrize(("line", "is_certain"), [("flushDiskType=ASYNC_FLUSH\n", True), ("", False)])
def test_a_missing_setting_may_be_among_what_was_not_read(tmp_path: Path, line: str, is_certain: bool) -> None:
    files = f"--- a.conf\nbrokerName=a\nbrokerId=0\n{line}--- slave.conf.j2\nbrokerName={{{{ name }}}}\n"
    (flush,) = (finding for finding in findings(cluster_of(tmp_path, files)) if finding.kind == "async-flush")
    assert flush.problem.endswith("as far as the files were read") is not is_certain


def test_a_slave_may_be_among_what_was_not_read(tmp_path: Path) -> None:
    first, *_ = findings(cluster_of(tmp_path, f"{MASTER}--- slave.conf.j2\nbrokerName={{{{ name }}}}\n"))
    assert first.problem == "a has no slave, as far as the files were read"


@pytest.mark.parametrize("command", ["mqbroker", "mqbroker -c /x.conf"])
def test_a_finding_names_each_place_once(command: str, tmp_path: Path) -> None:
    all_findings = findings(cluster_of(tmp_path, compose(f"command: {command}, scale: 3", "brokerId=0")))
    assert "messages-outside-volume" in {finding.kind for finding in all_findings}
    for finding in all_findings:
        places = [place.partition(": ")[0] for place in finding.where.split(", ")]
        assert len(places) == len({*places}), finding
