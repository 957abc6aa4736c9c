"""Asks RocketMQ's masters for what `lab monitor` polls less often: consumer progress, dead letters and slaves.

Whatever a node does not report is returned as a `Gap`, so that a missing answer never looks like an empty backlog.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from lab.monitor.polling import (
    Broker,
    BrokerIdentity,
    Details,
    Gap,
    NameServer,
    Progress,
    ha_status,
)
from lab.monitor.read_only_client import ReadOnlyClient, ask_for_each
from nodes.client.node_admin import GroupRow
from nodes.client.results import CommandFailed
from nodes.client.routes import MASTER_ID
from nodes.remoting.codes import ResponseCode

DEAD_LETTERS: Final = "%DLQ%"
OFFSETS_IN_ONE_ANSWER: Final = 2000
"""A broker with more committed offsets is asked for one consumer group after the other. The answer about all groups
takes 120 bytes for each offset, and a frame has at most 16 MB."""


@dataclass(slots=True)
class _MasterDetails:
    """The answers of one master."""

    identity: BrokerIdentity
    progress: list[Progress] | None = None
    dead_letters: dict[str, int] = field(default_factory=dict)
    slaves: int | None = None
    gaps: list[Gap] = field(default_factory=list)


async def poll_details(
    client: ReadOnlyClient, name_servers: Iterable[NameServer], brokers: Iterable[Broker]
) -> Details:
    """Ask every master that answers for its consumers, dead letters and connected slaves."""
    identities = [broker.identity for broker in brokers]
    masters = [broker.identity for broker in brokers if broker.identity.broker_id == MASTER_ID and not broker.failure]
    topics, gaps = await _dead_letter_topics(client, name_servers)
    answers = await asyncio.gather(*(_ask_master(client, master, topics) for master in masters))
    with_progress = {answer.identity.group for answer in answers if answer.progress is not None}
    return Details(
        progress=tuple(row for answer in answers for row in answer.progress or ()),
        dead_letters={
            (answer.identity.cluster, answer.identity.group, group): count
            for answer in answers
            for group, count in answer.dead_letters.items()
        },
        links={answer.identity.address: answer.slaves for answer in answers if answer.slaves is not None},
        gaps=(*gaps, *(gap for answer in answers for gap in answer.gaps)),
        without_progress=frozenset(identity.group for identity in identities) - with_progress,
    )


async def _dead_letter_topics(
    client: ReadOnlyClient, name_servers: Iterable[NameServer]
) -> tuple[list[str], list[Gap]]:
    """Return the topics of dead letters from the first name server that lists them, or the reasons of all others."""
    gaps = []
    for server in name_servers:
        if server.failure:
            continue
        try:
            topics = await client.admin.topics_at(server.address)
        except CommandFailed as error:
            gaps.append(Gap(server.address, "dead letters", error.reason))
        else:
            return [topic for topic in topics if topic.startswith(DEAD_LETTERS)], []
    return [], gaps


async def _ask_master(client: ReadOnlyClient, identity: BrokerIdentity, dead_topics: list[str]) -> _MasterDetails:
    details = _MasterDetails(identity)
    address = identity.address
    try:
        if status := await ha_status(client, address):
            details.slaves = len(status.get("haConnectionInfo") or ())
    except CommandFailed as error:
        details.gaps.append(Gap(address, "connected slaves", error.reason))
    try:
        details.progress = await _progress(client, identity)
    except CommandFailed as error:
        details.gaps.append(Gap(address, "backlogs of consumer groups", error.reason))
    try:
        counts = await ask_for_each(dead_topics, lambda topic: _message_count(client, address, topic))
        details.dead_letters = {topic.removeprefix(DEAD_LETTERS): count for topic, count in counts.items()}
    except CommandFailed as error:
        details.gaps.append(Gap(address, "dead letters", error.reason))
    return details


async def _progress(client: ReadOnlyClient, identity: BrokerIdentity) -> list[Progress]:
    """Return the progress of each consumer group in each of its topics at one broker. Raises CommandFailed."""
    admin = client.admin
    address = identity.address
    committed = await admin.committed_offsets(address, client.table_timeout_s)
    if sum(map(len, committed.values())) <= OFFSETS_IN_ONE_ANSWER:
        try:
            return _summed(identity, await admin.all_consume_stats(address))
        except CommandFailed:
            if not committed:
                raise

    async def progress_of(group: str) -> list[Progress]:
        return _summed(identity, await admin.group_consume_stats(address, group))

    by_group = await ask_for_each(dict.fromkeys(group for _, group in committed), progress_of)
    return [row for rows in by_group.values() for row in rows]


def _summed(identity: BrokerIdentity, rows: Iterable[GroupRow]) -> list[Progress]:
    """Sum up the queues of each consumer group and topic."""
    sums: dict[tuple[str, str], list[int]] = {}
    for group, topic, _, _, end, consumed, last_ms in rows:
        total = sums.setdefault((group, topic), [0, 0, 0])
        total[2] += end
        if end > consumed:
            total[0] += end - consumed
            total[1] = min(filter(None, (total[1], last_ms)), default=0)
    return [Progress(identity.cluster, identity.group, group, topic, *total) for (group, topic), total in sums.items()]


async def _message_count(client: ReadOnlyClient, address: str, topic: str) -> int:
    """Return how many messages a topic of one broker has had in total. Raises CommandFailed."""
    try:
        return sum(row.max_offset for row in await client.admin.topic_stats_at(address, topic))
    except CommandFailed as error:
        if error.code != ResponseCode.TOPIC_NOT_EXIST:
            raise
        return 0
