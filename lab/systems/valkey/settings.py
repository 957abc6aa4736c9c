"""Declares the settings of Valkey and Redis servers, Sentinels and clients that the lab interprets, with defaults."""

import re
from typing import Any, Final

from lab.plan.settings.declared import ByVersion, Declarations, Deviation, RestartHazard, Scope, Setting, TopicKind
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.versions import version_numbers
from lab.systems.valkey.download import SERVER
from lab.systems.valkey.modes import WITH_SENTINELS, WITHOUT_SENTINELS

SENTINEL: Final = "sentinel"
OF_A_MASTER: Final = (
    "quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs", "master-reboot-down-after-period",
    "notification-script", "client-reconfig-script", "auth-pass", "auth-user",
)  # fmt: skip
"""What a Sentinel sets for each master. The names of its other settings begin with "sentinel."."""
RECEIVE: Final = "client.receive"
XREADGROUP = "xreadgroup"
BRPOP = "brpop"
BLMOVE = "blmove"
TOPIC_KINDS: Final = {
    XREADGROUP: TopicKind("stream", "Assessed as a stream; for a list, `--set receive=brpop` or `blmove`."),
    BRPOP: TopicKind("list", "Assessed as a list with BRPOP; for a stream, `--set receive=xreadgroup`.", False),
    BLMOVE: TopicKind("list", "Assessed as a list with BLMOVE; for a stream, `--set receive=xreadgroup`.", False),
}
"""By the command with which consumers receive."""
USUAL_SNAPSHOTS: Final = "3600 1 300 100 60 10000"
KEEPS_SNAPSHOTS_SINCE: Final = (6, 2)
"""An earlier Redis drops its default rules for snapshots as soon as it has a file or an option."""

_BYTES: Final = {"k": 10**3, "kb": 2**10, "m": 10**6, "mb": 2**20, "g": 10**9, "gb": 2**30, "b": 1}
_SYNONYMS: Final = {"true": "yes", "false": "no", "slave": "replica"}
_SENTINEL_MODES: Final = (WITH_SENTINELS, "")  # containers have no mode
_FOR_AOF: Final = "to store messages in an append-only file instead of snapshots"
_FOR_SPEED: Final = "to fail over and resynchronize within seconds"


def usual_key(key: str) -> str:
    """Return a key in lower case, and in the spelling that both Valkey and Redis accept."""
    key = key.lower().replace("slave", "replica").replace("primary-reboot", "master-reboot")
    bare = key.removeprefix("sentinel.")
    return bare if bare in OF_A_MASTER else key


def is_of_sentinel(name: str) -> bool:
    """Return whether the setting with this name belongs into sentinel.conf."""
    return name in OF_A_MASTER or name.startswith("sentinel.")


def normalized(value: str) -> str:
    """Return a value in one form for all that mean the same to a server: sizes in bytes, and yes for true."""
    value = re.sub(r"\b(\d+)([kmg]b?|b)\b", lambda size: str(int(size[1]) * _BYTES[size[2]]), value.lower())
    return " ".join(_SYNONYMS.get(word, word) for word in re.sub("[\"']", "", value).split())


def may_evict(policy: str) -> bool:
    """Return whether this maxmemory-policy deletes keys without a time to live, and so whole streams."""
    return policy.lower().startswith("allkeys-")


def has_sentinels(values: Resolved) -> bool:
    """Return whether the cluster's mode is one in which Sentinels may run."""
    return values.context.mode != WITHOUT_SENTINELS


def uses_list(values: Resolved) -> bool:
    """Return whether the lab's clients use a list in place of a stream."""
    return values[RECEIVE].lower() in (BRPOP, BLMOVE)


def _topic_kind(values: Resolved) -> TopicKind:
    return TOPIC_KINDS[values[RECEIVE].lower() if uses_list(values) else XREADGROUP]


def _majority_of_sentinels(settings: Resolved) -> str:
    """A majority of the Sentinels."""
    roles = settings.context.roles
    return str((roles.get(SENTINEL) or roles.get("broker", 1)) // 2 + 1)


def _server(name: str, default: str | ByVersion, **details: Any) -> Setting:
    spellings = [name.replace("replica", "slave")] if "replica" in name else []
    return Setting(name, default, spellings=spellings, meaning=normalized, **details)


def _sentinel(name: str, default: str | None = None, **details: Any) -> Setting:
    return Setting(name, default, spellings=[f"sentinel.{name}"], role=SENTINEL, modes=_SENTINEL_MODES, **details)


def _secret(name: str, *spellings: str) -> Setting:
    return Setting(name, spellings=spellings, secret=True, deciding=False, meaning=lambda text: text.strip("\"'"))


_IGNORED_SNAPSHOT: Final = RestartHazard(
    "yes",
    "a restart into appendonly=yes ignores the snapshot and loses its messages",
    "first run `CONFIG SET appendonly yes` on each server and await the rewrite",
)
DECLARED: Final = Declarations(
    # Persistence
    _server("appendonly", "no", lab=Deviation("yes", _FOR_AOF), restart_hazard=_IGNORED_SNAPSHOT),
    _server("appendfsync", "everysec"),
    _server("no-appendfsync-on-rewrite", "no"),
    _server("save", ByVersion({(): "", KEEPS_SNAPSHOTS_SINCE: USUAL_SNAPSHOTS}), lab=Deviation("", _FOR_AOF)),
    _server("aof-load-truncated", "yes", deciding=False),
    _server("stop-writes-on-bgsave-error", "yes", deciding=False),
    _server("maxmemory-policy", "noeviction"),
    # Replication
    _server("min-replicas-to-write", "0"),
    _server("min-replicas-max-lag", "10"),
    _server("replica-read-only", "yes", deciding=False),
    _server("replica-serve-stale-data", "yes", deciding=False),
    _server("repl-diskless-load", "disabled", deciding=False),
    _server("repl-diskless-sync-delay", "5", lab=Deviation("0", _FOR_SPEED, is_timer=True), deciding=False),
    _server("repl-timeout", "60", deciding=False),
    # Failover
    _server("replica-priority", "100", per_node=True, modes=_SENTINEL_MODES),
    _sentinel("quorum", lab=Deviation(_majority_of_sentinels, "where a value is required", with_files=True)),
    _sentinel("down-after-milliseconds", "30000", lab=Deviation("2000", _FOR_SPEED, is_timer=True)),
    _sentinel("failover-timeout", "180000", lab=Deviation("5000", _FOR_SPEED, is_timer=True)),
    # Clients
    Setting(RECEIVE, XREADGROUP, spellings=["receive"]),  # brpop and blmove make the topic a list
    Setting("wait", "0", spellings=["client.wait"], scope=Scope.CLIENT),  # WAIT for so many replicas after each send
    Setting("client.maxlen", spellings=["maxlen"]),  # XADD trims the stream to this length
    Setting("client.noack", "false", spellings=["noack"]),  # true: a delivery counts as the acknowledgement
    Setting("client.count", "10", spellings=["count"], deciding=False),  # how many messages a consumer takes at once
    Setting("client.min-idle-time", "5000", spellings=["min-idle-time"]),  # until a pending message is claimed, in ms
    # Access
    _server("protected-mode", "yes", lab=Deviation("no", "to admit its clients", with_files=True), deciding=False),
    _secret("requirepass"),
    _secret("masterauth", "primaryauth"),
    _secret("tls-key-file-pass"),
    _secret("tls-client-key-file-pass"),
    _secret("auth-pass", "sentinel.auth-pass"),
    _secret("sentinel.sentinel-pass", "sentinel-pass"),
    _secret("client.password"),
    version=version_numbers(SERVER.default_version),
    usual_key=usual_key,
    topic_kind=_topic_kind,
    programs_may_remove=True,  # by using a list, or by trimming their stream
)
OF_THE_SERVER: Final = tuple(
    setting.name
    for setting in DECLARED
    if DECLARED.scope_of(setting.name) is Scope.SERVER and not is_of_sentinel(setting.name) and not setting.secret
)
"""The declared settings of valkey.conf, without the secrets."""
