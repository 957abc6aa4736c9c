"""Compares what masters and their replicas hold: the length of every queue, and the store time of its last message.

A replica that is only behind is no difference; the rules for lag report it. Since messages arrive while the brokers are
asked, a difference counts only if a second look, with pauses between the requests, confirms it.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from lab.monitor.polling import (
    LOG_END,
    Broker,
    BrokerIdentity,
    Difference,
    Gap,
    ReplicaComparison,
    poll_broker,
)
from lab.monitor.read_only_client import ReadOnlyClient, ask_for_each
from nodes.client.node_admin import TopicRow
from nodes.client.results import CommandFailed
from nodes.client.routes import MASTER_ID
from nodes.remoting.codes import ResponseCode

SETTLE_S: Final = 2.0
"""The time that a broker gets to make the messages in its log visible in their queues."""
_UNKNOWN: Final = "differences between master and replicas"

Queues = Mapping[tuple[str, int], TopicRow]
"""The bounds of queues at one broker, by topic and queue id."""


async def compare_replicas(client: ReadOnlyClient, brokers: Sequence[Broker]) -> ReplicaComparison:
    """Compare every registered replica that reports its state with the master of its group."""
    members: dict[str, list[BrokerIdentity]] = {}
    for broker in brokers:
        if broker.identity.broker_id is not None and not broker.failure and not broker.refusal:
            members.setdefault(broker.identity.group, []).append(broker.identity)
    comparisons = await asyncio.gather(*(_compare_group(client, group) for group in members.values()))
    return ReplicaComparison(
        tuple(difference for comparison in comparisons for difference in comparison.differences),
        tuple(gap for comparison in comparisons for gap in comparison.gaps),
    )


async def _compare_group(client: ReadOnlyClient, members: Sequence[BrokerIdentity]) -> ReplicaComparison:
    master = next((member for member in members if member.broker_id == MASTER_ID), None)
    replicas = [member for member in members if member.broker_id != MASTER_ID]
    if master is None or not replicas:
        return ReplicaComparison()
    differences: list[Difference] = []
    try:
        topics = await client.admin.broker_topics(master.address, client.table_timeout_s)
        at_master = await _queues(client, master, topics)
        for replica in replicas:
            at_replica = await _queues(client, replica, topics)
            suspects = _differences(at_master, at_replica, at_master, has_copied=True)
            if suspects and (texts := await _confirmed(client, master, replica, {topic for topic, _ in suspects})):
                differences.append(Difference(master.address, replica.address, len(texts), texts[min(texts)]))
    except CommandFailed as error:
        return ReplicaComparison(tuple(differences), (Gap(error.address, _UNKNOWN, error.reason),))
    return ReplicaComparison(tuple(differences))


async def _confirmed(
    client: ReadOnlyClient, master: BrokerIdentity, replica: BrokerIdentity, topics: set[str]
) -> dict[tuple[str, int], str]:
    """Ask the master, the replica and the master again, and describe the queues that differ. Raises CommandFailed."""
    before = await _queues(client, master, topics)
    master_end = (await poll_broker(client, master)).number(LOG_END)
    await asyncio.sleep(SETTLE_S / 2)
    state = await poll_broker(client, replica)
    replica_end = state.number(LOG_END)
    has_copied = master_end is not None and replica_end is not None and replica_end >= master_end
    await asyncio.sleep(SETTLE_S / 2)
    at_replica = await _queues(client, replica, topics)
    await asyncio.sleep(SETTLE_S)
    after = await _queues(client, master, topics)
    return _differences(before, at_replica, after, has_copied=has_copied and not state.number("dispatchBehindBytes"))


def _differences(before: Queues, at_replica: Queues, after: Queues, *, has_copied: bool) -> dict[tuple[str, int], str]:
    """Describe each queue of a replica that is in no state which its master had between `before` and `after`.

    `has_copied` says that the replica's log was at least as long as the master's at `before`.
    """
    texts = {}
    for key in before.keys() & at_replica.keys() & after.keys():
        first = before[key]
        copy = at_replica[key]
        last = after[key]
        name = f"queue {key[1]} of {key[0]}"
        is_lacking = has_copied and copy.max_offset < first.max_offset and first.min_offset < first.max_offset
        if is_lacking or copy.max_offset > last.max_offset:
            texts[key] = f"{name} ends at offset {copy.max_offset:,} there and at {last.max_offset:,} on the master"
        elif any(_ends_with_another_message(copy, original) for original in (first, last)):
            texts[key] = f"{name} has another message at offset {copy.max_offset - 1:,} than the master"
    return texts


def _ends_with_another_message(copy: TopicRow, original: TopicRow) -> bool:
    """Tell whether two queues of the same length end with different messages. A deleted message has no store time."""
    times = (copy.last_update_ms, original.last_update_ms)
    return copy.max_offset == original.max_offset and min(times) > 0 and times[0] != times[1]


async def _queues(client: ReadOnlyClient, broker: BrokerIdentity, topics: Iterable[str]) -> Queues:
    """Return the queues of those topics that the broker knows; a slave learns of a new topic up to a minute late.
    Raises CommandFailed."""

    async def rows_of(topic: str) -> tuple[TopicRow, ...]:
        try:
            return await client.admin.topic_stats_at(broker.address, topic)
        except CommandFailed as error:
            if error.code != ResponseCode.TOPIC_NOT_EXIST:
                raise
            return ()

    by_topic = await ask_for_each(topics, rows_of)
    return {(topic, row.queue.queue_id): row for topic, rows in by_topic.items() for row in rows}
