"""Declares the settings of RabbitMQ that the lab interprets, with their defaults."""

from collections.abc import Callable
from functools import partial
from typing import Final

from lab.plan.settings.declared import Candidates, Computed, Declarations, Deviation, Setting
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.versions import version_numbers
from lab.systems.rabbitmq import policies
from lab.systems.rabbitmq.download import SERVER
from lab.systems.rabbitmq.mirrors import can_be_mirrored, is_mirrored
from lab.systems.rabbitmq.modes import MIRRORED, QUEUE_TYPES
from lab.systems.rabbitmq.policies import QUEUE_TYPE, is_number, is_quorum

GROUP_SIZE: Final = "topic.x-quorum-initial-group-size"
DEFAULT_GROUP_SIZE: Final = "quorum_queue.initial_cluster_size"
DELIVERY_LIMIT: Final = "topic.x-delivery-limit"
OVERFLOW: Final = "topic.x-overflow"
QUEUE_VERSION: Final = "topic.x-queue-version"
DEFAULT_QUEUE_VERSION: Final = "classic_queue.default_version"
PARTITION_HANDLING: Final = "cluster_partition_handling"
DEAD_LETTER_EXCHANGE: Final = "topic.x-dead-letter-exchange"
UNROUTED: Final = "unrouted"
"""What the audit gets as that exchange if the definitions show that it leads to no queue."""

_SECRETS: Final = ("default_pass", "anonymous_login_pass", "ssl_options.password", "definitions.tls.password")
_REPLICATED: Final = "to replicate the queue on all nodes"
_CAREFUL: Final = "to send and consume as a careful application does"
_OBSERVED: Final = "to connect from other hosts and to see what is consumed"
_READ_BACK: Final = (
    "since reading the queue back counts as a delivery, so no event shows that RabbitMQ 4 by default drops a message "
    "after 20 redeliveries"
)
_LEAST: Final = "The least value among the argument and the policies that apply counts."


def _default_group_size(values: Resolved) -> str | None:
    """A quorum queue gets the servers' number of replicas, if there are as many nodes."""
    if not is_quorum(values):
        return None
    wanted = values[DEFAULT_GROUP_SIZE]
    nodes = values.context.roles.get("broker")
    return str(min(int(wanted), nodes)) if nodes and is_number(wanted) else wanted


def _all_nodes(values: Resolved) -> str | None:
    nodes = values.context.roles.get("broker")
    servers_decide = values.value(DEFAULT_GROUP_SIZE) != values.default(DEFAULT_GROUP_SIZE)
    return str(nodes) if nodes and is_quorum(values) and not servers_decide else None


def _default_delivery_limit(values: Resolved) -> str | None:
    return "20" if is_quorum(values) and values.version >= (4,) else None


def _no_delivery_limit(values: Resolved) -> str | None:
    has_default = _default_delivery_limit(values) and policies.policy_value("delivery-limit", values) is None
    return "-1" if has_default else None


def _deliveries(text: str) -> int:
    """All negative numbers switch the limit off."""
    return max(-1, int(text))


def _default_queue_version(values: Resolved) -> str | None:
    if is_quorum(values):
        return None
    return "2" if values.version >= (4,) else "1"


def _type_name(text: str) -> str:
    """A node may name a type of queue by its module."""
    return text.removeprefix("rabbit_").removesuffix("_queue")


def _argument(
    key: str,
    default: Computed = None,
    *,
    note: str = _LEAST,
    overrides: str = "",
    lab: Deviation | None = None,
    meaning: Callable[[str], object] = int,
) -> Setting:
    """Declare an argument of the queue that policies can set, too, under this key."""
    return Setting(
        f"topic.x-{key}",
        default,
        candidates=Candidates(policies.PREFIX + key, partial(policies.policy_value, key)),
        prevails=partial(policies.argument_prevails, key),
        overrides=overrides,
        lab=lab,
        meaning=meaning,
        note=note,
    )


def _replicated_type(values: Resolved) -> str:
    return QUEUE_TYPES.get(values.context.mode, "quorum")


def _mirrors_on_all_nodes(values: Resolved) -> str | None:
    lacks_policy = can_be_mirrored(values) and policies.policy_value("ha-mode", values) is None
    return "all" if values.context.mode == MIRRORED and lacks_policy else None


def _of_mirrors(key: str, default: str | None = None, lab: Deviation | None = None) -> Setting:
    """Declare a key of the policy that mirrors the queue."""
    return Setting(
        f"topic.{key}",
        default and (lambda values: default if is_mirrored(values) else None),
        candidates=Candidates(policies.PREFIX + key, partial(policies.policy_value, key)),
        lab=lab,
        modes=(MIRRORED,),
    )


DECLARED: Final = Declarations(
    Setting("net_ticktime", "60", meaning=int),
    Setting(PARTITION_HANDLING, "ignore"),
    Setting("consumer_timeout", "1800000", meaning=int),
    Setting(DEFAULT_GROUP_SIZE, "3", deciding=False, meaning=int),
    Setting(DEFAULT_QUEUE_VERSION, deciding=False, meaning=int),
    Setting("default_queue_type", deciding=False, meaning=_type_name),
    Setting("loopback_users", "guest", lab=Deviation("none", _OBSERVED, with_files=True), deciding=False),
    Setting("collect_statistics", "none", lab=Deviation("fine", _OBSERVED, with_files=True), deciding=False),
    *(Setting(name, secret=True, deciding=False, meaning=str) for name in _SECRETS),
    Setting(
        QUEUE_TYPE,
        "classic",
        lab=Deviation(_replicated_type, _REPLICATED),
        overrides="default_queue_type",
        meaning=_type_name,
        note="The servers' default holds only for queues that are declared without a type.",
    ),
    Setting(GROUP_SIZE, _default_group_size, lab=Deviation(_all_nodes, _REPLICATED), meaning=int),
    _argument("max-length"),
    _argument("max-length-bytes"),
    _argument("message-ttl"),
    _argument("expires", note="The least value counts, but before version 4 a quorum queue prefers a policy."),
    _argument(
        "overflow",
        "drop-head",
        meaning=str,
        note="A quorum queue prefers a policy, and a classic queue its argument. An operator policy overrides others.",
    ),
    _argument(
        "delivery-limit",
        _default_delivery_limit,
        lab=Deviation(_no_delivery_limit, _READ_BACK, with_files=True),
        meaning=_deliveries,
    ),
    _argument(
        "queue-version",
        _default_queue_version,
        overrides=DEFAULT_QUEUE_VERSION,
        note="The argument comes first, then an operator policy, a policy, and the servers' default.",
    ),
    _argument("consumer-timeout", overrides="consumer_timeout", note=f"{_LEAST} It overrides that of the servers."),
    _of_mirrors("ha-mode", lab=Deviation(_mirrors_on_all_nodes, _REPLICATED, with_files=True)),
    _of_mirrors("ha-params"),
    _of_mirrors("ha-sync-mode", "manual"),
    _of_mirrors("ha-sync-batch-size"),
    _of_mirrors("ha-promote-on-shutdown", "when-synced"),
    _of_mirrors("ha-promote-on-failure", "always"),
    Setting("client.confirms", "false", lab=Deviation("true", _CAREFUL, with_files=True)),
    Setting("client.mandatory", "false", lab=Deviation("true", _CAREFUL, with_files=True)),
    Setting("client.delivery_mode", "1", lab=Deviation("2", _CAREFUL, with_files=True)),
    Setting("client.auto_ack", "false"),
    Setting("client.prefetch_count", "0", lab=Deviation("10", _CAREFUL, with_files=True), meaning=int),
    Setting("client.heartbeat", "60", meaning=int),
    Setting("client.expiration", meaning=float),
    version=version_numbers(SERVER.default_version),
)
