"""Decides whether a message that a consumer could not handle is retried or becomes a dead letter. Pure.

Source: RocketMQ classes SendMessageProcessor (consumerSendMsgBack), AbstractSendMessageProcessor.
"""

from dataclasses import dataclass

from nodes.topic_names import dead_letter_topic, retry_topic

__all__ = ["FIRST_RETRY_LEVEL", "RetryPlan", "plan_resend", "plan_retry"]

FIRST_RETRY_LEVEL = 3
"""Delay level of the first retry; each further one takes the next level."""

_ONE_MORE_SINCE = 434
"""V5_1_1_SNAPSHOT among RocketMQ's versions."""
_TRIES_MAX = 2**31 - 1
"""A record counts tries in 32 bits, signed."""


@dataclass(frozen=True, slots=True)
class RetryPlan:
    """Where and how to store the message again."""

    topic: str
    delay_level: int
    """0 for no delay."""
    reconsume_times: int
    dead: bool
    """True if there will be no further retry: the message goes to the dead-letter topic."""


def plan_retry(group: str, retries: int, retries_max: int, delay_level: int) -> RetryPlan:
    """Decide about a message that a consumer gave back after `retries` earlier retries.

    `delay_level` is the consumer's choice: below 0 the message becomes a dead letter at once, with 0 the broker
    chooses.
    """
    reconsume_times = min(retries + 1, _TRIES_MAX)
    if delay_level < 0 or retries >= retries_max:
        return RetryPlan(dead_letter_topic(group), 0, reconsume_times, True)
    return RetryPlan(retry_topic(group), delay_level or FIRST_RETRY_LEVEL + retries, reconsume_times, False)


def plan_resend(group: str, retries: int, retries_max: int, *, version: int, orderly: bool) -> str | None:
    """Decide about a message that a consumer itself sends to its retry topic: return the dead-letter topic or None.

    None means that the message is retried. The number of retries is counted as brokers of the consumer's own `version`
    count it. Up to 5.1.0 the last retry is the one that reaches the maximum. Later versions allow one more, since such
    a send counts the attempt that failed. An `orderly` consumer, whose group holds locks on queues, sends only messages
    that it has given up.
    """
    if version < _ONE_MORE_SINCE:
        return dead_letter_topic(group) if retries >= retries_max else None
    return dead_letter_topic(group) if orderly or retries > retries_max else None
