"""Tells the patch writer how NATS's settings are spelled in users' files, and changed in a running cluster."""

import json
import re
from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.nats.manifests.nack import DURATIONS, SPELLINGS
from lab.advice.config_parsing.editing import (
    JSON,
    RESTART,
    Changing,
    Editing,
    ManualStep,
    Member,
    Spelling,
    StepKind,
    running,
)
from lab.advice.config_parsing.inventory import TopicId
from lab.plan.settings.declared import Scope
from lab.systems.nats.settings import CONSUMER_FIELDS, JETSTREAM_SETTINGS
from lab.systems.nats.units import api_value

_OF_CONSUMERS: Final = (*CONSUMER_FIELDS, "inactive_threshold", "num_replicas", "mem_storage")
_FIXED: Final = ("storage", "persist_mode", "retention", "ack_policy", "deliver_policy", "mem_storage")
"""The servers refuse to update these."""
_OPTIONS: Final = {
    "num_replicas": "--replicas={}",
    "discard": "--discard={}",
    "discard_new_per_subject": "--discard-per-subject",
    "max_age": "--max-age={}",
    "no_ack": "--ack",
    "max_deliver": "--max-deliver={}",
}
"""Of the program nats, for the values that the lab advises."""


def _steps(change: Changing) -> Iterator[ManualStep]:
    if change.scope is Scope.SERVER:
        yield RESTART
    elif change.scope is Scope.TOPIC:
        if change.key == "max_age" and not api_value(change.value):
            text = "Without an age limit, a stream may fill its volumes. Give it a `max_bytes` that fits them."
            yield ManualStep(StepKind.PREREQUISITE, text)
        yield from _of_existing(change, "stream", change.topic.name if change.topic else "STREAM")
    elif change.key in _OF_CONSUMERS:
        if change.key == "ack_policy":
            text = "Let consumers acknowledge each message after they have handled it, or they will get it again."
            yield ManualStep(StepKind.PREREQUISITE, text)
        topic = change.topic or TopicId("STREAM")
        consumer = change.full_name[0] if topic.consumer and change.full_name else "CONSUMER"
        yield from _of_existing(change, "consumer", topic.name, consumer)


def _of_existing(change: Changing, noun: str, *names: str) -> Iterator[ManualStep]:
    assignment = f"`{change.key}={change.value}`"
    if change.key in _FIXED:
        yield running(
            f"An existing {noun} cannot get {assignment}. Stop the producers, let all messages be consumed, and then "
            f"delete the {noun} and create it again."
        )
    elif change.is_operated:
        return
    elif change.key in _OPTIONS and change.name != "client.num_replicas":
        option = _OPTIONS[change.key].format(_with_unit(change))
        yield running(
            f"No file changes an existing {noun}. Run:", "nats", noun, "edit", "--force", option, "--", *names
        )
    else:
        text = f"No file changes an existing {noun}. Put all its settings into FILE.json, with {assignment}, and run:"
        yield running(text, "nats", noun, "edit", "--force", "--config=FILE.json", "--", *names)


def _field_of(key: str) -> str:
    """Return NACK's name for a key of the API."""
    own = {api: field for field, api in SPELLINGS.items()}
    return own.get(key) or re.sub("_([a-z])", lambda letter: letter[1].upper(), key)


def _with_unit(change: Changing) -> str:
    if _field_of(change.key) in DURATIONS and change.value.isdecimal():
        return "0s" if change.value == "0" else f"{change.value}ns"
    return change.value


def _members(kind: str, change: Changing) -> Iterator[Member]:
    if kind in ("Stream", "Consumer"):
        yield Member(("spec", _field_of(change.key)), _with_unit(change))
    elif kind == JSON:
        yield Member((change.key,), change.value)


def _beside(change: Changing) -> str:
    if change.scope is Scope.CLIENT:
        return "client.ack_policy" if change.key in _OF_CONSUMERS else ""
    return "topic.storage" if change.scope is Scope.TOPIC else "sync_interval"


def _spelling(change: Changing) -> Spelling | None:
    if change.name in JETSTREAM_SETTINGS:
        is_minutes = re.match(r"[\d.]+m(?!s)", change.value) and change.name == "sync_interval"  # bare, m is a million
        return Spelling(
            f"{change.key}: {json.dumps(change.value) if is_minutes else change.value}", "the block jetstream"
        )
    if change.scope is Scope.TOPIC or change.key in _OF_CONSUMERS:
        return Spelling(f'"{change.key}": {json.dumps(api_value(change.value))}')
    return None


EDITING: Final = Editing(
    steps=_steps,
    separator=": ",
    spelling=_spelling,
    has_blocks=True,
    beside=_beside,
    members=_members,
    prevents_updates="preventUpdate",
)
