"""Valkey's ACL decides whether replicas and Sentinels are admitted, and to what. Real servers get the same cases."""

import hashlib

import pytest

from tests.unit.lab.audit.test_setup_mistakes import AUTH_PASS, PASSWORDS, audit_of_text, mistakes_in, valkey

ALL = "~* &* +@all"
HASH = hashlib.sha256(b"hunter22").hexdigest()
COPYING = "masterauth hunter22\n"
OWN_USERS = (
    f"user default off\nuser lab on >hunter22 {ALL}\nuser copy on >hunter22 +psync +replconf +ping\n"
    f"masteruser copy\n{COPYING}user watch on >hunter22 &__sentinel__:hello +multi +slaveof +ping +exec +subscribe "
    "+config|rewrite +role +publish +info +client|setname +client|kill +script|kill\n"
)
AS_WATCH = f"{AUTH_PASS}sentinel auth-user jobs watch\n"
FAILING = {  # the lines of the servers, and those of the Sentinels
    "another user": (f"{PASSWORDS}user shop on >shop {ALL}", ""),
    "overruled requirepass": (f"{PASSWORDS}user default on >other {ALL}", AUTH_PASS),
    "rewritten": (f"{PASSWORDS}user default on #{HASH} {ALL}", "sentinel auth-pass jobs other"),
    "off": (f"user default off nopass {ALL}", ""),
    "no such user": (f"{PASSWORDS}masteruser copy", AUTH_PASS),
    "user is off": (OWN_USERS.replace("copy on", "copy off"), AS_WATCH),
    "no auth-user": (OWN_USERS, AUTH_PASS),
    "no psync": (OWN_USERS.replace("+psync", ""), AS_WATCH),
    "no slaveof": (OWN_USERS.replace("+slaveof", "+replicaof"), AS_WATCH),
    "no client kill": (OWN_USERS.replace("+client|kill", ""), AS_WATCH),
    "no config": (f"{COPYING}user default on >hunter22 {ALL} -config", AUTH_PASS),
    "nothing dangerous": (f"{COPYING}user default on >hunter22 {ALL} -@dangerous +psync", AUTH_PASS),
    "no channel": (f"{COPYING}user default on >hunter22 ~* +@all", AUTH_PASS),
}
WORKING = {
    "another user": (f"{PASSWORDS}user shop on >shop {ALL}", AUTH_PASS),
    "overruled requirepass": (f"requirepass other\n{COPYING}user default on >old >hunter22 {ALL}", AUTH_PASS),
    "rewritten": (f"{PASSWORDS}user default on sanitize-payload #{HASH} {ALL}", AUTH_PASS),
    "open": (f"user default on nopass {ALL} -flushall -config|set", f"{AS_WATCH}user default on nopass {ALL}"),
    "own users": (OWN_USERS, AS_WATCH),
    "usual channels": (f"{COPYING}acl-pubsub-default allchannels\nuser default on >hunter22 ~* +@all", AUTH_PASS),
}
UNKNOWN = {
    "placeholder": (f"{COPYING}user default on >${{PASSWORD}} {ALL}", AUTH_PASS),
    "selector": (f"{COPYING}user default on >hunter22 (+@all &*)", AUTH_PASS),
    **{word: (PASSWORDS, f"sentinel auth-pass jobs {word}") for word in ("REDIS_PASSWORD", "PASSWORD", "placeholder")},
}


@pytest.mark.parametrize("name", FAILING)
def test_an_account_that_keeps_nodes_out_is_an_error(name, tmp_path):
    audit = audit_of_text(tmp_path, valkey(FAILING[name][0], None, FAILING[name][1]))
    assert any(finding.is_error for finding in audit.findings if finding.rule == "not-admitted")
    assert not any(secret in str(audit.to_json()) for secret in ("hunter22", HASH))


@pytest.mark.parametrize("name", [*WORKING, *UNKNOWN])
def test_an_account_that_may_admit_them_passes(name, tmp_path):
    servers, sentinels = (WORKING | UNKNOWN)[name]
    assert not mistakes_in(audit_of_text(tmp_path, valkey(servers, None, sentinels)))


@pytest.mark.parametrize(("password", "expected"), [("hunter22", set()), ("other", {"not-admitted"})])
def test_an_acl_file_among_the_files_counts(password, expected, tmp_path):
    files = valkey(f"{COPYING}aclfile /etc/valkey/users.acl", None, AUTH_PASS)
    audit = audit_of_text(tmp_path, f"{files}--- users.acl\nuser default on >{password} {ALL}\n")
    assert mistakes_in(audit) == expected
    assert "hunter22" not in str(audit.to_json())


def test_a_rewritten_file_without_a_password_is_still_protected(tmp_path):
    replicas = f"protected-mode yes\nuser default on nopass {ALL}"
    assert mistakes_in(audit_of_text(tmp_path, valkey("", replicas))) == {"not-admitted"}
