"""Reconciles a broker's list of topics with the messages in its commit log when it becomes master.

Every message must be readable even if the table was lost, and a deleted topic must stay deleted.
"""

from dataclasses import dataclass

from nodes.broker.metadata.table_recovery import NAMES_LOGGED_MAX
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.store.store import MessageStore
from nodes.topic_names import INTERNAL_TOPICS

__all__ = ["note_deletions_of_master", "reconcile_topics"]


@dataclass(slots=True)
class _StoredTopic:
    """What the store knows of a topic."""

    queues: int = 0
    messages: int = 0
    """How many it has had: the sum of the ends of its queues."""
    is_readable: bool = False
    """Some of them are neither deleted nor expired."""


def _stored_topics(store: MessageStore) -> dict[str, _StoredTopic]:
    """Return by name all topics that have queues in the store, except the internal ones."""
    topics: dict[str, _StoredTopic] = {}
    for bounds in store.queues():
        if bounds.topic not in INTERNAL_TOPICS:
            topic = topics.setdefault(bounds.topic, _StoredTopic())
            topic.queues = max(topic.queues, bounds.queue_id + 1)
            topic.messages += bounds.max_offset
            topic.is_readable |= bounds.min_offset < bounds.max_offset
    return topics


def note_deletions_of_master(core: BrokerCore) -> None:
    """On a slave that is being promoted, note as deleted the topics that its log has and its table lacks.

    A slave keeps the messages of a topic that its master deletes. It gets every topic before the first message, so no
    other topic is missing from a table that is whole. Raises OSError.
    """
    tables = core.tables
    if not tables.has_all_topics:
        return
    deleted = {
        name: stored.messages
        for name, stored in _stored_topics(core.store).items()
        if tables.topics.get(name) is None and not tables.deleted_topics.covers(name, stored.messages)
    }
    tables.deleted_topics.add(deleted)
    text = "the master has deleted these topics; their messages in this log become readable if they are created again"
    _report(core, "topics-left-deleted", list(deleted), text)


def reconcile_topics(core: BrokerCore, now_ms: int) -> None:
    """Create the topics that have messages but no entry, and remove deleted ones that a release has brought back."""
    topics = core.tables.topics
    restored = []
    removed = []
    for name, stored in _stored_topics(core.store).items():
        from_log = TopicConfig(name, stored.queues, stored.queues)
        if core.tables.deleted_topics.covers(name, stored.messages):
            if topics.get(name) == from_log:
                topics.remove(name, now_ms)
                removed.append(name)
        elif stored.is_readable and topics.ensure([from_log], now_ms):
            restored.append(name)
    _report(core, "topics-restored", restored, "the table lacked topics with messages; they have default settings now")
    _report(core, "topics-left-deleted", removed, "an earlier release has brought these deleted topics back")


def _report(core: BrokerCore, event: str, names: list[str], text: str) -> None:
    if names:
        core.log.warning(event, count=len(names), names=names[:NAMES_LOGGED_MAX], text=text)
