"""Declares the settings of NATS servers, streams and clients that the lab interprets, with their defaults."""

from typing import Final

from lab.plan.settings.declared import Declarations, Deviation, Setting
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.versions import version_numbers
from lab.systems.nats.download import SERVER
from lab.systems.nats.units import SECOND, api_value, nanoseconds, size_in_bytes

REPLICAS_MAX: Final = 5
JETSTREAM_SETTINGS: Final = ("sync_interval", "max_file_store", "max_memory_store", "max_outstanding_catchup")
"""The settings of the block jetstream whose names lack "jetstream." in front."""
CONSUMER_FIELDS: Final = ("ack_policy", "ack_wait", "max_deliver", "max_ack_pending", "deliver_policy")
"""The settings of [client] that the servers keep as the configuration of the consumer."""
CONSUMER_COUNT: Final = "consumer_count"
"""No setting, but a part of a stream's state. The audit gets it as one of [topic] if it is 0 for some subject."""
FILTER_GAP: Final = "filter_gap"
"""Likewise no setting: "true" if the consumers' filters match only a part of a subject with wildcards."""

_FILE_STORE: Final = "2GB"
_SYNONYMS: Final = {
    "max_conn": "max_connections",
    "max_subs": "max_subscriptions",
    **{f"jetstream.{name}": name for name in JETSTREAM_SETTINGS},
}


def _usual_key(key: str) -> str:
    """The server reads the keys of its file in any case."""
    key = key if key.startswith(("topic.", "client.")) else key.lower()
    return _SYNONYMS.get(key, key)


def _sync_interval(text: str) -> int | str:
    """A bare number means seconds."""
    if text.lower() == "always":
        return "always"
    return int(text) * SECOND if text.isdecimal() else nanoseconds(text)


def _limit(text: str) -> object:
    """Both 0 and -1 mean that there is no limit."""
    amount = api_value(text)
    return max(0, amount) if isinstance(amount, int) else amount


def _replica_on_each_server(settings: Resolved) -> str:
    """The number of servers, up to 5."""
    return str(min(next(iter(settings.context.roles.values()), 1), REPLICAS_MAX))


def _file_store(settings: Resolved) -> str:
    """2GB, or topic.max_bytes if that is more."""
    reserved = api_value(settings["topic.max_bytes"])
    return str(reserved) if isinstance(reserved, int) and reserved > size_in_bytes(_FILE_STORE) else _FILE_STORE


def _secret(name: str, *spellings: str) -> Setting:
    return Setting(name, spellings=spellings, secret=True, deciding=False, meaning=str)


DECLARED: Final = Declarations(
    # Servers
    Setting("sync_interval", "2m", spellings=["jetstream.sync_interval", "jetstream.sync"], meaning=_sync_interval),
    Setting(
        "max_file_store",  # by default a share of the free disk
        spellings=["jetstream.max_file_store", "jetstream.max_file"],
        lab=Deviation(_file_store, "to be independent of this machine's disk", with_files=True),
        meaning=size_in_bytes,
        deciding=False,
    ),
    Setting(
        "max_memory_store",  # by default a share of the memory
        spellings=["jetstream.max_memory_store", "jetstream.max_mem_store", "jetstream.max_mem"],
        meaning=size_in_bytes,
        deciding=False,
    ),
    Setting("lame_duck_duration", "2m", meaning=nanoseconds, deciding=False),
    # The stream
    Setting("topic.num_replicas", "1", lab=Deviation(_replica_on_each_server, "to replicate the stream")),
    Setting("topic.storage", "file"),
    Setting("topic.persist_mode", "default"),
    Setting("topic.retention", "limits"),
    Setting("topic.compression", "none", deciding=False),
    Setting("topic.discard", "old", deciding=False),
    Setting("topic.discard_new_per_subject", "false", deciding=False),
    Setting("topic.max_age", "0s", meaning=_limit, deciding=False),
    Setting("topic.max_bytes", "-1", meaning=_limit, deciding=False),
    Setting("topic.max_msgs", "-1", meaning=_limit, deciding=False),
    Setting("topic.max_msgs_per_subject", "-1", meaning=_limit, deciding=False),
    # Producers
    Setting("client.retries", "0"),  # further attempts of a send; all attempts share the plan's operation_timeout
    Setting("client.message_ids", "false"),  # the header Nats-Msg-Id, by which a stream drops duplicates
    # The durable pull consumer
    Setting("client.ack_policy", "explicit"),
    Setting("client.ack_wait", "30s", meaning=nanoseconds),
    Setting("client.max_deliver", "-1", meaning=_limit),
    Setting("client.deliver_policy", "all"),
    Setting("client.max_ack_pending", "0", deciding=False),  # 0 leaves the limit to the server
    Setting("client.inactive_threshold", "0", meaning=nanoseconds, deciding=False),  # of a file: only in consumer-away
    Setting("client.batch", "10", deciding=False),  # how many messages a member fetches at once
    # Secrets
    _secret("jetstream.key", "jetstream.ek", "jetstream.encryption_key"),
    _secret("jetstream.prev_key", "jetstream.prev_ek", "jetstream.prev_encryption_key"),
    _secret("authorization.password", "authorization.pass"),
    _secret("authorization.token"),
    _secret("cluster.authorization.password", "cluster.authorization.pass"),
    _secret("client.password"),
    _secret("client.token"),
    _secret("client.nkeys_seed_str"),
    version=version_numbers(SERVER.default_version),
    usual_key=_usual_key,
    programs_may_remove=True,  # by creating their stream as a work queue
)


ROUTE_LOGIN: Final = "route-login"
"""In cluster.node_values: servers admit only the routes of those with the same number."""


NO_ROUTES: Final = "no-routes"
"""In cluster.node_values: a server with the number 1 has no routes."""
