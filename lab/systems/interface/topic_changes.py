"""Refuses the faults that alter a topic during a test, if the broker lacks the change or it would spoil the test.

A change must leave alone what the run tests. So `limit` is refused if the plan sets that limit itself, and `partitions`
if RocketMQ's client library chooses the queue. A run keeps the promise of its start, so `replicas` is refused where
further replicas would weaken it, as for a single Kafka replica with `acks=1`.
"""

from collections.abc import Mapping

from nemesis.injectors.topic_admin import ALTER, TopicChange
from nemesis.vocabulary import declared_kind, kind_of, target_of


def refused_steps(reasons: Mapping[TopicChange, str]) -> dict[str, str]:
    """Return the reason for each refused change of a topic, by its step (such as "alter:limit"). An empty reason means
    no refusal."""
    return {change.step: reason for change, reason in reasons.items() if reason}


def step_refusal(fault: str, refused: Mapping[str, str]) -> str:
    """Return the error message if a fault such as "alter:limit" is a change of a topic that cannot work; otherwise "".
    `refused` has the reason for each such change."""
    if kind_of(fault) != ALTER:
        return ""
    step = f"{ALTER}:{target_of(fault) or declared_kind(ALTER).target}"
    return f"the step {step} is refused: {refused[step]}" if step in refused else ""
