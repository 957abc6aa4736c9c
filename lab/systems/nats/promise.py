"""Derives from the settings of NATS JetStream which faults an acknowledged message is guaranteed to survive."""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.loss_bounds import Capacity
from checkers.declarations.remedy import with_three_nodes
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.workload_catalogue import DISJOINT, OVERLAPPING, UNSHARED
from lab.systems.nats.options import client_options
from lab.systems.nats.settings import REPLICAS_MAX
from lab.systems.nats.store import overhead_bytes, why_unreadable
from lab.systems.nats.units import SECOND, api_value
from lab.systems.system_files.api import (
    Limit,
    Promise,
)

ON_DISK: Final = {"topic.storage": "file", "topic.persist_mode": "default"}
ABOUT_SYNC: Final = (
    "NATS' manual calls this the safest and the slowest setting, and otherwise relies on replicas in separate zones. "
    "It affects every stream of a server."
)
RETRIES: Final = 4
OF_A_WORK_QUEUE: Final = {"client.ack_policy": "explicit", "client.deliver_policy": "all"}


def promise_of(values: Resolved, node_count: int, topic: str) -> Promise:
    """Return the promise of a stream on so many servers. Raises ValueError for settings that cannot work together."""
    replicas = api_value(values["topic.num_replicas"])
    most = min(node_count, REPLICAS_MAX)
    if replicas not in range(1, most + 1):
        raise ValueError(f"topic.num_replicas={replicas}: a stream has 1 to {most} replicas here")
    client = client_options(values)
    if values.has("topic.retention", "workqueue") and values.lacking(OF_A_WORK_QUEUE):
        raise ValueError("a work queue needs client.ack_policy=explicit and client.deliver_policy=all")
    # Up to 2.10.22 the Raft log is not synced, whatever sync_interval says.
    can_sync = values.version > (2, 10, 22) or (replicas == 1 and values.version >= (2, 10))
    to_disk = values.lacking(ON_DISK)
    sync_key = values.key_to_change("sync_interval")
    to_acknowledge_late = values.lacking({"client.ack_policy": "explicit"})
    if client["ack_policy"] == "all" and client["max_ack_pending"] == 1:  # no earlier message is still being handled
        to_acknowledge_late = {}
    if client["max_deliver"] == 1:  # a consumer that dies uses up one delivery of each message that it holds
        to_acknowledge_late["client.max_deliver"] = "-1"
    return Promise(
        replicas=replicas,
        copies=replicas // 2 + 1,
        synced=can_sync and values.has("sync_interval", "always") and not to_disk,
        written=not to_disk,
        to_sync={sync_key: "always", **to_disk} if can_sync else {},
        vendor_advice={sync_key: ABOUT_SYNC},
        to_copy=with_three_nodes({"topic.num_replicas": "3"}, node_count).changes if replicas < 3 else {},
        to_write=to_disk,
        needs={"broker": node_count // 2 + 1} if replicas < node_count else {},  # for the metadata's Raft group
        reads_committed=True,  # the leader answers, from what a majority has
        redelivery_s=client["ack_wait"] / SECOND + 1,
        redelivery_setting="ack_wait",
        to_acknowledge_late=to_acknowledge_late,
        to_keep_progress=values.lacking({"client.deliver_policy": "all"}),
        consuming_removes=not values.has("topic.retention", "limits"),
        keeps_progress=replicas > 1 and not to_disk and _confirms_replicated_acks(values),
        can_reject=client["ack_policy"] == "explicit" and client["max_deliver"] <= 0,
        sharing=_sharing(values),
        resends=client["retries"] > 0 and not client["message_ids"],
        to_retry_safely=_to_retry_safely(values),
        to_redeliver_sooner=values.lacking({"client.ack_wait": "5s"}),
        why_no_replica=why_unreadable(values),
        limits=[*_limits(values, overhead_bytes(topic, has_message_id=client["message_ids"]))],
        groups_expire=client["inactive_threshold"] > 0,
        idle_limit=_idle_limit(values, client["inactive_threshold"] / SECOND),
    )


def _to_retry_safely(values: Resolved) -> dict[str, str]:
    """A restarted server knows only the ids of the messages that it still has, and only within the duplicate window."""
    removes_messages = not values.has("topic.retention", "limits") or any(_limits(values, 0))
    if removes_messages or values.get("topic.duplicate_window"):
        return {}
    return {"client.retries": str(client_options(values)["retries"] or RETRIES), "client.message_ids": "true"}


def _confirms_replicated_acks(values: Resolved) -> bool:
    """Return whether a lasting consumer answers an acknowledgement only when its Raft group has stored it. The lab
    relies on that from 2.11 on."""
    client = client_options(values)
    return values.version >= (2, 11) and client["ack_policy"] == "explicit" and not client["inactive_threshold"]


def _sharing(values: Resolved) -> str:
    """A work queue refuses filters that overlap. Before 2.10 a server ignores a filter with several subjects."""
    if values.version < (2, 10):
        return UNSHARED
    return DISJOINT if values.has("topic.retention", "workqueue") else OVERLAPPING


def _idle_limit(values: Resolved, idle_s: float) -> Limit | None:
    """The server deletes an idle consumer, and an interest stream keeps no message without one."""
    if not idle_s or not values.has("topic.retention", "interest"):
        return None
    return Limit(f"client.inactive_threshold={values['client.inactive_threshold']}", age_s=idle_s)


def _limits(values: Resolved, overhead: int) -> Iterator[Limit]:
    """Yield the limits by which the stream removes old messages. With discard=new, a full stream refuses new ones."""
    discards_old = not values.has("topic.discard", "new")
    removes_by_count = {
        "max_msgs": discards_old,
        "max_msgs_per_subject": not values.has("topic.discard_new_per_subject", "true"),
    }
    for name, text in values.table(Scope.TOPIC).items():
        amount = api_value(text)
        setting = f"topic.{name}={text}"
        if type(amount) is not int or amount <= 0:
            continue
        if name == "max_age":
            yield Limit(setting, age_s=amount / SECOND)
        elif name == "max_bytes" and discards_old:
            yield Limit(setting, size=amount, overhead=overhead)
        elif removes_by_count.get(name):
            yield Limit(setting, messages=amount)


def stated_promise(values: Resolved) -> Promise:
    """Return the promise of a stream without a server or a client library. Raises ValueError for wrong settings."""
    return promise_of(values, values.context.roles["broker"], values.context.topic)


def capacity_of(values: Resolved) -> Capacity:
    """Return how many messages and bytes a stream takes."""
    return Capacity(_least(values, "max_msgs", "max_msgs_per_subject"), _least(values, "max_bytes"))


def _least(values: Resolved, *limits: str) -> int:
    """Return the lowest of these limits of the stream; 0 if it has none of them."""
    amounts = (api_value(values[f"topic.{name}"]) for name in limits)
    return min((amount for amount in amounts if isinstance(amount, int) and amount > 0), default=0)
