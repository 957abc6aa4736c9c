"""Mounted files of Bitnami's images, one sample for all Sentinels, and the names that NATS' containers need."""

import pytest

from lab.advice.findings.unjudged_item import Relevance
from lab.errors import ExitCode
from tests.unit.lab.advice.audit.setup_mistakes import NATS_POD, audit_of_text, bitnami, mistakes_in, pods, services

MOUNTED = "/opt/bitnami/redis/mounted-etc"
USERS = "user default on >%s ~* &* +@all"
WHOLE = "replicaof s0 6379\nrequirepass hunter22\nmasterauth %s"
SENTINEL = "sentinel monitor mymaster s0 6379 2\nsentinel resolve-hostnames yes\nsentinel auth-pass mymaster %s"
OF_ACL = "REDIS_ACLFILE: /etc/users.acl, "


def mounting(numbers, path, text, variables="", product=("redis", "MASTER")):
    """Return Bitnami's services, of which those with these numbers get a file and further variables."""
    lines = bitnami(*product).splitlines()
    for number in numbers:
        mount = f"volumes: ['./own.conf:{path}'], environment: {{{variables}"
        lines[number + 2] = lines[number + 2].replace("environment: {", mount)
    return "\n".join([*lines, "--- own.conf", text, ""])


PASSWORD_IN = {  # each has %s for a password that must be hunter22
    "override": mounting((1, 2), f"{MOUNTED}/overrides.conf", "masterauth %s"),
    "named override": mounting((1, 2), "/etc/more.conf", "masterauth %s", "REDIS_OVERRIDES_FILE: /etc/more.conf, "),
    "Valkey's override": mounting(
        (1, 2), "/opt/bitnami/valkey/mounted-etc/overrides.conf", "primaryauth %s", product=("valkey", "PRIMARY")
    ),
    "master's file": mounting((0,), f"{MOUNTED}/redis.conf", "requirepass %s\nmasterauth hunter22"),
    "replicas' file": mounting((1, 2), f"{MOUNTED}/redis.conf", WHOLE),
    "Sentinels' file": mounting((3, 4, 5), "/bitnami/redis-sentinel/conf/sentinel.conf", SENTINEL),
    "ACL file": mounting((0, 1, 2), "/etc/users.acl", USERS, OF_ACL),
    "ACL file of the official image": services(
        "image: 'redis:7.4', command: redis-server --aclfile /u, volumes: ['./users.acl:/u']",
        "image: 'redis:7.4', command: redis-server --replicaof s0 6379 --masterauth hunter22",
    )
    + f"--- users.acl\n{USERS}\n",
}


@pytest.mark.slow
@pytest.mark.parametrize("name", PASSWORD_IN)
@pytest.mark.parametrize(("password", "expected"), [("hunter22", set()), ("hunter23", {"not-admitted"})])
def test_a_password_in_a_mounted_file_is_compared_with_the_variables(name, password, expected, tmp_path):
    audit = audit_of_text(tmp_path, PASSWORD_IN[name] % password)
    assert (mistakes_in(audit), audit.unjudged_items) == (expected, ())
    assert "hunter2" not in str(audit.to_json())


@pytest.mark.parametrize(("name", "is_ignored"), [("redis.conf", True), ("overrides.conf", False)])
def test_a_whole_file_makes_the_image_ignore_the_role(name, is_ignored, tmp_path):
    text = "requirepass hunter22\nmasterauth hunter22"
    audit = audit_of_text(tmp_path, mounting((0, 1, 2), f"{MOUNTED}/{name}", text))
    assert [finding.is_error for finding in audit.findings if finding.rule == "not-admitted"] == [True] * is_ignored


@pytest.mark.parametrize(
    ("files", "relevance"),
    [
        (mounting((1,), "/opt/bitnami/redis/etc/redis.conf", WHOLE % "other"), Relevance.DECIDING),
        (
            mounting((3,), "/opt/bitnami/redis-sentinel/mounted-etc/sentinel.conf", SENTINEL % "other"),
            Relevance.DECIDING,
        ),
        (mounting((0,), "/etc/other", "", OF_ACL), Relevance.MINOR),
        (mounting((0,), "/etc/users.acl", "user shop on nopass", OF_ACL), Relevance.MINOR),
    ],
)
def test_passwords_that_cannot_be_compared_are_named(files, relevance, tmp_path):
    audit = audit_of_text(tmp_path, files)
    assert not mistakes_in(audit)
    assert [
        unjudged_item.relevance for unjudged_item in audit.unjudged_items if "not judged" in unjudged_item.what
    ] == [relevance]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("more", "is_error", "relevances"),
    [
        ("", False, [Relevance.DECIDING]),
        ("sentinel known-replica jobs 192.0.2.2 6379\n", True, []),
        ("--- replica.conf\nreplicaof 192.0.2.1 6379\n", True, []),
        ("--- valkey-2.conf\nappendonly yes\n", True, []),
        ("--- replica.conf\nport 6380\nreplicaof 127.0.0.1 6379\n", False, []),
        ("--- up.sh\nsed -i s/127.0.0.1/$MASTER/ sentinel.conf\n", False, [Relevance.MINOR]),
    ],
)
def test_one_sample_for_all_sentinels_that_monitors_the_loopback(more, is_error, relevances, tmp_path):
    files = "--- valkey.conf\nappendonly yes\n--- sentinel.conf\nsentinel monitor jobs %s 6379 2\n" + more
    audit, sound = (audit_of_text(tmp_path / host, files % host) for host in ("127.0.0.1", "192.0.2.1"))
    assert mistakes_in(audit) == ({"not-admitted"} if is_error else set())
    assert [unjudged_item.relevance for unjudged_item in audit.unjudged_items] == relevances
    assert not mistakes_in(sound)
    assert not sound.unjudged_items


@pytest.mark.slow
@pytest.mark.parametrize(
    ("block", "options", "is_refused"),
    [
        ("cluster {port: 6222, routes: [nats://s0:6222]}", "", True),
        ("cluster {port: 6222}", "--routes nats://s0:6222", True),
        ("", "--cluster nats://0.0.0.0:6222 --routes nats://s0:6222", True),
        ("cluster {port: 6222, routes: [nats://s0:6222]}", "--cluster_name bus", False),
        ("cluster {name: bus}", "--cluster nats://0.0.0.0:6222 --routes nats://s0:6222", False),
        ("cluster {port: 6222, routes: [nats://s0:6222]}\ngateway {name: bus, port: 7222}", "", False),
    ],
)
def test_jetstream_in_containers_needs_the_name_of_its_cluster(block, options, is_refused, tmp_path):
    body = f"image: 'nats:2.11', volumes: ['./n.conf:/n.conf'], command: -c /n.conf {options} -n "
    audit = audit_of_text(
        tmp_path, f"--- n.conf\njetstream {{}}\n{block}\n{services(*(body + name for name in 'abc'))}"
    )
    assert audit.configuration.tables["cluster"]["replicas"] == 3
    assert ("refused-at-start" in {finding.kind for finding in audit.findings}) == is_refused


def test_pods_without_the_name_of_their_cluster_fail(tmp_path):
    audit = audit_of_text(tmp_path, pods((NATS_POD % "$(POD)").replace("--cluster_name, c, ", "")))
    assert "refused-at-start" in {finding.kind for finding in audit.findings if finding.is_error}
    assert audit.exit_code is ExitCode.INVALID
