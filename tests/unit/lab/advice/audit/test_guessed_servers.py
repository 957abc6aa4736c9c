"""A container that may be a server stops no audit of known ones, and keeps that audit from passing."""

import pytest
import yaml
from click.testing import CliRunner

from lab.advice.audit.sources import AuditOptions, audit_source
from lab.cli.main import main
from tests.unit.lab.advice.audit.folders import written

ROCKETMQ = {"image": "apache/rocketmq:4.9.7", "command": "sh mqbroker -c /b.conf", "volumes": ["./b.conf:/b.conf"]}
SERVERS = {
    "rocketmq": ROCKETMQ,
    "kafka": {"image": "apache/kafka:4.1.0"},
    "valkey": {"image": "valkey/valkey:8.1", "command": "valkey-server --appendonly yes"},
    "nats": {"image": "nats:2.11", "command": "-js -sd /data"},
}


def composed(folder, **services):
    files = {"b.conf": "brokerName=shop\n"} if "b.conf" in str(services) else {}
    return written(folder, {"compose.yml": yaml.safe_dump({"services": services}), **files})


def job(system, script="load.sh"):
    return {"image": SERVERS[system]["image"], "command": f"sh /data/{script}", "volumes": ["./data:/data"]}


@pytest.mark.parametrize("script", ["load.sh", "setup-topics.sh"])
@pytest.mark.parametrize("system", SERVERS)
def test_the_known_server_is_audited_as_without_the_job_which_is_not_judged(tmp_path, system, script):
    (alone,) = audit_source(composed(tmp_path, mq=SERVERS[system]), AuditOptions()).clusters
    (audit,) = audit_source(composed(tmp_path, mq=SERVERS[system], job=job(system, script)), AuditOptions()).clusters
    kinds = {finding.kind for finding in alone.findings}
    assert (audit.version, {finding.kind for finding in audit.findings}) == (alone.version, kinds | {"not-read"})
    command = ["audit", str(tmp_path), "--accept", ",".join(kinds - {"not-read"})]
    assert CliRunner().invoke(main, command).exit_code == 3
    assert CliRunner().invoke(main, [*command, "--accept", "not-read"]).exit_code == 0


def test_a_guessed_server_without_a_readable_one_is_not_judged(tmp_path):
    (audit,) = audit_source(composed(tmp_path, job=job("kafka")), AuditOptions()).clusters
    assert (audit.exit_code, audit.groups, "load.sh" in audit.unjudged_items[-1].what) == (3, (), True)


def test_the_files_that_a_refused_compose_file_mounts_are_no_cluster_of_their_own(tmp_path):
    unreadable = ROCKETMQ | {"command": "sh /data/start.sh", "volumes": ["./b.conf:/b.conf", "./data:/data"]}
    (audit,) = audit_source(composed(tmp_path, mq=ROCKETMQ, second=unreadable), AuditOptions()).clusters
    assert (audit.exit_code, audit.groups, "start.sh" in audit.unjudged_items[-1].what) == (3, (), True)
