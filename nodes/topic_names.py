"""Names of topics and consumer groups: validity, the broker's own topics, and the derived retry and dead-letter topics.

Sources: RocketMQ classes TopicValidator, MixAll and NamespaceUtil.
"""

import re

from nodes.limits import GROUP_NAME_MAX, TOPIC_NAME_MAX

__all__ = [
    "AUTO_CREATE_TOPIC",
    "DLQ_PREFIX",
    "HALF_JOURNAL_TOPIC",
    "HALF_TOPIC",
    "INTERNAL_TOPICS",
    "POP_JOURNAL_TOPIC",
    "RETRY_PREFIX",
    "SCHEDULE_TOPIC",
    "SYSTEM_TOPIC",
    "TIMER_JOURNAL_TOPIC",
    "TIMER_TOPIC",
    "TRACE_TOPIC",
    "UNDECIDED_TOPIC",
    "dead_letter_topic",
    "group_name_problem",
    "is_dead_letter_topic",
    "is_retry_topic",
    "retry_topic",
    "sendable_problem",
    "system_topics",
    "topic_name_problem",
]

RETRY_PREFIX = "%RETRY%"
DLQ_PREFIX = "%DLQ%"
AUTO_CREATE_TOPIC = "TBW102"
"""A topic that is created by a send copies the settings of this one."""
SCHEDULE_TOPIC = "SCHEDULE_TOPIC_XXXX"
"""Holds delayed messages until they are due, one queue a delay level."""
TRACE_TOPIC = "RMQ_SYS_TRACE_TOPIC"
"""The topic to which clients send traces of their requests, if tracing is on."""
SYSTEM_TOPIC = "RMQ_SYS_DLEDGER_GROUP"
"""Holds the records that a DLedger group itself writes. Clients can neither read nor write it."""
HALF_TOPIC = "RMQ_SYS_TRANS_HALF_TOPIC"
"""Holds half messages until their transactions end."""
HALF_JOURNAL_TOPIC = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
UNDECIDED_TOPIC = "TRANS_CHECK_MAX_TIME_TOPIC"
"""Gets the half messages that no producer has decided after the last check."""
TIMER_TOPIC = "rmq_sys_wheel_timer"
"""Holds timer messages until they are due."""
TIMER_JOURNAL_TOPIC = "rmq_sys_timer_journal"
POP_JOURNAL_TOPIC = "rmq_sys_pop_journal"
INTERNAL_TOPICS = frozenset(
    {SYSTEM_TOPIC, HALF_TOPIC, HALF_JOURNAL_TOPIC, TIMER_TOPIC, TIMER_JOURNAL_TOPIC, POP_JOURNAL_TOPIC}
)
"""Topics that are in the log but not in the table of topics, so that no client reads them."""

_ALLOWED_NAME = re.compile(r"[%|a-zA-Z0-9_-]+")

_SYSTEM_TOPICS = (
    AUTO_CREATE_TOPIC,
    SCHEDULE_TOPIC,
    "BenchmarkTest",
    "OFFSET_MOVED_EVENT",
    "RMQ_SYS_BENCHMARK_TOPIC",
    SYSTEM_TOPIC,
    "RMQ_SYS_OFFSET_MOVED_EVENT",
    "RMQ_SYS_SCHEDULE_TOPIC",
    "RMQ_SYS_SELF_TEST_TOPIC",
    TRACE_TOPIC,
    HALF_TOPIC,
    HALF_JOURNAL_TOPIC,
    "SELF_TEST_TOPIC",
    UNDECIDED_TOPIC,
    TIMER_TOPIC,
    TIMER_JOURNAL_TOPIC,
    POP_JOURNAL_TOPIC,
)
_BROKER_ONLY_TOPICS = frozenset(
    {
        SCHEDULE_TOPIC,
        AUTO_CREATE_TOPIC,
        *INTERNAL_TOPICS,
        "RMQ_SYS_SCHEDULE_TOPIC",
        UNDECIDED_TOPIC,
        "OFFSET_MOVED_EVENT",
        "RMQ_SYS_OFFSET_MOVED_EVENT",
        "RMQ_SYS_SELF_TEST_TOPIC",
    }
)


def retry_topic(group: str) -> str:
    """Return the topic in which the messages of a consumer group wait for a retry."""
    return RETRY_PREFIX + group


def dead_letter_topic(group: str) -> str:
    """Return the topic that holds a consumer group's messages after their last retry."""
    return DLQ_PREFIX + group


def is_retry_topic(topic: str) -> bool:
    """True for the retry topic of some group."""
    return topic.startswith(RETRY_PREFIX)


def is_dead_letter_topic(topic: str) -> bool:
    """True for the dead-letter topic of some group."""
    return topic.startswith(DLQ_PREFIX)


def topic_name_problem(topic: str) -> str | None:
    """Return why `topic` is not a valid name, or None if it is."""
    return _name_problem("topic", topic, TOPIC_NAME_MAX)


def group_name_problem(group: str) -> str | None:
    """Return why `group` is not a valid name of a group, or None if it is."""
    return _name_problem("group", group, GROUP_NAME_MAX)


def _name_problem(kind: str, name: str, length_max: int) -> str | None:
    if not name:
        return f"the {kind} name is empty"
    if len(name) > length_max:
        return f"the {kind} name has {len(name)} characters, {length_max} are allowed"
    if _ALLOWED_NAME.fullmatch(name) is None:
        return f"the {kind} name {name!r} holds characters other than letters, digits, % | _ -"
    return None


def sendable_problem(topic: str) -> str | None:
    """Return why clients may not send to `topic`, or None if they may.

    Only the broker itself writes to some system topics.
    """
    if topic in _BROKER_ONLY_TOPICS:
        return f"the topic {topic} belongs to the broker; clients cannot send to it"
    return None


def system_topics(cluster: str, broker: str) -> list[str]:
    """Return the broker's own topics: those with fixed names, and those named after the cluster and the broker."""
    return [*_SYSTEM_TOPICS, cluster, broker, f"{cluster}_REPLY_TOPIC"]
