"""Reads and writes a background cluster's topics through the broker's driver, and says whether a read is complete.

A test asks for the result (`lab.apps.programs.messages`). Any read shows that a message is there. That one is missing
is shown only by a read that is proven complete: a broker may hide acknowledged messages while a replica is away, as
Kafka does above its high watermark.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from lab.apps.control.topic_requests import ReadMessage, SendMessage, SendOutcome, TopicNames, TopicRead
from lab.stages.draining.store_evidence import SHORTEST_TEXT, evidence_of_bodies
from lab.stages.tested_cluster.masters import routed_leaders
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import (
    NotAcknowledgedError,
    StoredMessage,
    TopicIncompleteError,
    TopicUnknownError,
    TopicUnreadError,
    View,
)
from nemesis.world import NodeState

STANDSTILL_S: Final = 3.0
"""For so long, complete reads must lack the same keys before those are called lost, unless leaders tell what they
hide."""
NO_TOPIC_S: Final = 3.0
"""How long a new topic may take to reach the name servers. After that the topic is taken for unknown."""

GroupViews = Mapping[str, Sequence[View]]
"""By group, the views of the brokers that have the topic."""


async def read_topic(
    cluster: TestCluster,
    created: Collection[str],
    topic: str,
    open_faults: Sequence[str] = (),
    *,
    whole: bool = True,
    known: Sequence[ReadMessage] = (),
) -> TopicRead:
    """Read a topic once. ``created`` are the topics that are known to have existed. With ``whole``, the leaders are
    also asked for messages that they do not show yet. ``known`` is that of `ReadTopic`."""
    starts = [StoredMessage(one.group, one.position, one.body, one.keys, one.details or {}) for one in known]
    abilities = cluster.system.abilities
    if abilities.routes is None or abilities.not_yet_visible is None:
        return await _read_with_all_replicas(cluster, created, topic, open_faults, starts)
    try:
        return await _read_from_leaders(cluster, topic, starts, whole=whole)
    except TopicUnknownError as failure:
        return TopicRead(why=[str(failure)], missing=True, appears_s=NO_TOPIC_S)
    except TopicUnreadError as failure:
        return TopicRead(why=[str(failure)])


async def other_topics(cluster: TestCluster, created: Collection[str], topic: str) -> TopicNames:
    """Return the names of the other topics of applications; if the system cannot list them, those of the lab."""
    names = sorted({*created, cluster.plan.load.topic})
    if list_topics := cluster.system.abilities.list_topics:
        with contextlib.suppress(TopicUnreadError):
            names = await list_topics()
    names = sorted({*names, *await described_topics(cluster)})
    return TopicNames([name for name in names if name != topic])


async def described_topics(cluster: TestCluster) -> dict[str, str]:
    """Return the topics that the brokers name which answer now, each with the reason if a read of it would not have
    all messages that it has had. Empty if the system cannot tell."""
    if (describe := cluster.system.abilities.describe_topics) is None:
        return {}
    brokers = [node for node in _running_brokers(cluster) if cluster.supervisor.state(node) is not NodeState.PAUSED]
    topics: dict[str, str] = {}
    for answer in await asyncio.gather(*map(describe, brokers)):
        topics |= {name: reason or topics.get(name, "") for name, reason in answer.items()}
    return topics


async def is_unknown(cluster: TestCluster, topic: str) -> bool:
    """Return whether all running brokers answer that they do not have a topic."""
    try:
        return not await _views(cluster, topic)
    except TopicUnreadError:
        return False


async def is_known(cluster: TestCluster, topic: str) -> bool:
    """Return whether a running broker answers that it has a topic."""
    answers = await asyncio.gather(*(cluster.system.observe(node, topic) for node in _running_brokers(cluster)))
    return any(not view.lacks_topic for views in answers for view in (views or {}).values())


async def send_message(cluster: TestCluster, request: SendMessage) -> SendOutcome:
    """Make one attempt to send a test's message, and return its outcome. Raises PlanError."""
    sending = cluster.system.abilities.sending
    assert sending is not None
    try:
        stored = await sending.send(request.topic, request.body, request.keys, request.attempt, request.timeout_s)
    except NotAcknowledgedError as failure:
        return SendOutcome("fail" if failure.is_certain else "info", why=str(failure))
    return SendOutcome("ok", stored.group, stored.position)


async def _read_from_leaders(
    cluster: TestCluster, topic: str, known: Sequence[StoredMessage], *, whole: bool
) -> TopicRead:
    """Read a system whose name servers name the leaders, and whose leaders tell which messages are pending: those that
    are not indexed yet, delayed, or part of an open transaction. Raises TopicUnreadError."""
    abilities = cluster.system.abilities
    assert abilities.read_topic is not None
    assert abilities.not_yet_visible is not None
    leaders, reasons = await routed_leaders(cluster)
    if reasons:
        raise TopicUnreadError("; ".join(reasons))
    doubts = [doubt for leader in leaders if whole for doubt in await abilities.not_yet_visible(leader)]
    stored = await abilities.read_topic(topic, known)
    if [view.node for view in (await routed_leaders(cluster))[0]] != [view.node for view in leaders]:
        raise TopicUnreadError(f"the {cluster.system.declaration.words.leader} changes")
    return TopicRead(doubts=doubts, messages=_read_messages(stored))


def _read_messages(stored: Sequence[StoredMessage]) -> list[ReadMessage]:
    return [ReadMessage(one.group, one.position, one.body, one.keys, dict(one.details)) for one in stored]


async def _read_with_all_replicas(
    cluster: TestCluster,
    created: Collection[str],
    topic: str,
    open_faults: Sequence[str],
    known: Sequence[StoredMessage],
) -> TopicRead:
    """Read any other system. Its read is complete only if all faults are healed, all nodes run and the replicas
    agree."""
    system = cluster.system
    words = cluster.system.declaration.words
    assert system.abilities.read_topic is not None
    running = cluster.supervisor.running_pids()
    gone = cluster.roles.excluded()
    down = [node for nodes in cluster.topology.roles.values() for node in nodes if node not in (*running, *gone)]
    doubts = [f"{fault} is not healed" for fault in open_faults] + [f"{node} does not run" for node in down]
    patience_s = 0 if doubts else system.declaration.recover_s
    answer = TopicRead(doubts=doubts, patience_s=patience_s, standstill_s=STANDSTILL_S, is_recovering=not doubts)
    try:
        before = await _views(cluster, topic)
        if not before and not down:
            answer.is_recovering = False
            is_created = topic in (*created, cluster.plan.load.topic)
            return replace(answer, why=[f"no node has a {words.topic} {topic}"], missing=True, created=is_created)
        leaders = _leaders(before)
        if not leaders or not all(
            len(named) == 1 and (min(named)[0] in running or not system.has_leaders) for named in leaders.values()
        ):
            raise TopicUnreadError(f"the nodes do not agree on a running {words.leader}")
        answer.is_recovering = False
        stored = await system.abilities.read_topic(topic, known)
        after = await _views(cluster, topic)
        if _leaders(after) != leaders:
            raise TopicUnreadError(f"the {words.leader} changes")
    except TopicIncompleteError as failure:
        return replace(answer, why=[str(failure)], final=str(failure), messages=_read_messages(failure.found))
    except TopicUnreadError as failure:
        return replace(answer, why=[str(failure)])
    doubts += reasons_not_complete(before, after, has_leaders=system.has_leaders)
    if not stored and not system.abilities.consuming_removes:  # an empty queue has a log, too
        doubts += _reasons_against_emptiness(before)
    return replace(answer, doubts=doubts, messages=_read_messages(stored))


def reasons_not_complete(before: GroupViews, after: GroupViews, *, has_leaders: bool = True) -> list[str]:
    """Return why a read may have left messages out, given what the brokers reported before and after it.

    Programs may go on sending, so a replica need only have reached what its leader had before the read.
    """
    reasons = []
    for group, views in before.items():
        leader = next((view for view in views if view.leads), None)
        if leader is None and has_leaders:
            reasons.append(f"the node that the others name does not lead {group}")
        for view in after.get(group, ()):
            if view.gave_up:
                reasons.append(f"{view.node} has given up")
            is_replica = leader is not None and (not leader.voters or view.node in leader.voters)
            if leader and is_replica and view.end is not None and view.end < (leader.end or 0):
                reasons.append(f"{view.node} has {group} up to {view.end}, and {leader.node} up to {leader.end}")
    return reasons


def _reasons_against_emptiness(by_group: GroupViews) -> list[str]:
    # an empty log ends at 0 or at 1, depending on where a system begins to count
    holders = {view.node for views in by_group.values() for view in views if view.amount or (view.end or 0) > 1}
    return [
        f"the client read nothing, although {holder} reports data; if the application writes in another format than "
        "the client's send(), the client needs a method stored()"
        for holder in sorted(holders)[:1]
    ]


async def store_doubts(
    cluster: TestCluster, faults: Sequence[tuple[str, Sequence[str]]], record: Callable[[object], object]
) -> list[str]:
    """Return a sentence for each of these faults of stores, given with its targets, that is not shown to have reached
    messages of the first topic. ``record`` gets the value of the event ``stores``. This may end all nodes."""
    system = cluster.system
    brokers = {*cluster.topology.brokers, *cluster.topology.spares}
    faults = [(spec, hit) for spec, targets in faults if (hit := sorted(brokers.intersection(targets)))]
    if not faults or not system.declaration.stores_need_evidence or system.abilities.read_topic is None:
        return []
    try:
        stored = await system.abilities.read_topic(cluster.roles.topic, ())
    except TopicUnreadError as failure:
        stored = list(failure.found) if isinstance(failure, TopicIncompleteError) else []
        if not stored:
            return [f"there is no evidence that the messages lay in node.store: {failure}"]
    longest = {one.group: one.body[: 4 * SHORTEST_TEXT] for one in sorted(stored, key=lambda one: len(one.body))}
    cluster.stop_supervising()
    evidence = await evidence_of_bodies(cluster, list(longest.values()))
    record(evidence)
    holders = set(evidence["with_messages"])
    return [
        f"there is no evidence that {spec} reached any message, since none was found in node.store of "
        f"{', '.join(hit)}: {evidence['how']}"
        for spec, hit in faults
        if holders.isdisjoint(hit if set(hit) & set(evidence["asked"]) else brokers)  # a destroyed node has no store
    ]


async def _views(cluster: TestCluster, topic: str) -> GroupViews:
    """Ask all running brokers about a topic. Raises TopicUnreadError if one does not answer."""
    brokers = _running_brokers(cluster)
    answers = await asyncio.gather(*(cluster.system.observe(node, topic) for node in brokers))
    if silent := [f"{node} does not answer" for node, views in zip(brokers, answers, strict=True) if views is None]:
        raise TopicUnreadError("; ".join(silent))
    by_group: dict[str, list[View]] = {}
    for group, view in (pair for views in answers for pair in (views or {}).items()):
        if not view.lacks_topic:
            by_group.setdefault(group, []).append(view)
    return by_group


def _running_brokers(cluster: TestCluster) -> list[str]:
    brokers = [node for node in cluster.supervisor.running_pids() if cluster.topology.group_of(node) is not None]
    return [node for node in brokers if node not in cluster.roles.left]


def _leaders(by_group: GroupViews) -> dict[str, set[tuple[str | None, int | None]]]:
    """Return for each group the leaders and terms that its replicas name."""
    named = {}
    for group, views in by_group.items():
        replicas = next((view.voters for view in views if view.leads), None)
        named[group] = {(view.leader, view.term) for view in views if not replicas or view.node in replicas}
    return named
