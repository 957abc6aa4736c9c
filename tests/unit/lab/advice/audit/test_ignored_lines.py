"""Lines that RocketMQ ignores: paths under unknown keys, and placeholders that nothing replaces."""

import pytest
import yaml

from lab.advice.audit.sources import AuditOptions, audit_source
from tests.unit.lab.advice.audit.folders import written

WITH_PLACEHOLDER = "brokerName=shop\nbrokerRole=${ROLE}\n"


def audit_of(folder, files):
    return audit_source(written(folder, files), AuditOptions()).worst


def compose(command):
    service = {"image": "apache/rocketmq:5.3.3", "command": command, "volumes": ["./b.conf:/b.conf"]}
    return yaml.safe_dump({"services": {"mq": service | {"environment": {"ROLE": "SYNC_MASTER"}}}})


@pytest.mark.parametrize(
    ("lines", "level"),
    [
        ("storePathRootDir=/srv/mq/\nstorePathConsumerQueue=/srv/mq/consumequeue", "note"),
        ("storePathConsumerQueue=/home/rocketmq/store/consumequeue", "note"),
        ("storePathRootDir=/srv/mq\nstorePathCommitlog=/srv/mq/commitlog", "note"),
        ("storePathRootDir=/srv/mq\nstorePathCommitlog=/srv/mq/ssd/commitlog", "error"),
        ("storePathRootDir=/srv/mq\nstorePathConsumerQueue=/srv/mq2/consumequeue", "error"),
        ("storePathRootDir=/srv/mq\nstorePathConsumerQueue=/srv/mq/../ssd", "error"),
        ("storePathRootdir=/srv/mq", "error"),
        ("storePathRootdir=/home/mq/store", "error"),
    ],
)
def test_an_ignored_path_is_harmless_only_where_the_store_is_anyway(tmp_path, lines, level):
    audit = audit_of(tmp_path, {"b.conf": f"brokerName=shop\n{lines}\n"})
    assert [finding.level for finding in audit.findings if finding.kind == "doubtful-line"] == [level]


@pytest.mark.parametrize("beside", [{}, {"compose.yml": compose("sh mqbroker -c /b.conf")}], ids=["alone", "container"])
def test_a_placeholder_that_nothing_replaces_is_the_first_finding_and_gives_the_default_role(tmp_path, beside):
    audit = audit_of(tmp_path, {"b.conf": WITH_PLACEHOLDER, **beside})
    first = audit.findings[0]
    assert (first.kind, first.level, first.where) == ("doubtful-line", "error", "b.conf:2")
    assert [broker.role for broker in audit.nodes.broker] == ["ASYNC_MASTER"]
    assert audit.groups


@pytest.mark.parametrize(
    "beside",
    [
        {"deploy.sh": "envsubst < b.conf > /etc/b.conf\n"},
        {"compose.yml": compose("""sh -c 'sed -i "s/.{ROLE}/$$ROLE/" /b.conf; sh mqbroker -c /b.conf'""")},
    ],
    ids=["script", "container"],
)
def test_a_placeholder_that_a_script_may_replace_gives_no_role(tmp_path, beside):
    audit = audit_of(tmp_path, {"b.conf": WITH_PLACEHOLDER, **beside})
    assert (audit.exit_code, audit.nodes, "placeholder" in audit.unjudged_items[-1].what) == (3, None, True)


@pytest.mark.parametrize(
    ("blank", "role"), [(" ", "SYNC_MASTER"), ("\xa0", "ASYNC_MASTER"), ("\u3000", "ASYNC_MASTER")]
)
def test_only_an_ordinary_blank_is_removed_from_a_value(tmp_path, blank, role):
    audit = audit_of(tmp_path, {"b.conf": f"brokerName=shop\nbrokerRole=SYNC_MASTER{blank}\n"})
    assert [broker.role for broker in audit.nodes.broker] == [role]


@pytest.mark.parametrize(("master", "slave"), [("shop  # the first", "shop"), ("shop", "shop  # the first")])
def test_a_misread_broker_name_is_quoted_and_never_advised(tmp_path, master, slave):
    files = {"a.conf": f"brokerName={master}\n", "b.conf": f"brokerName={slave}\nbrokerId=1\nbrokerRole=SLAVE\n"}
    (alone,) = [finding for finding in audit_of(tmp_path, files).findings if finding.kind == "master-alone"]
    assert '"shop  # the first"' in alone.problem
    assert "#" not in alone.change
