"""Tells the patch writer how RabbitMQ's settings are spelled in users' files, and changed in a running cluster."""

import json
import re
from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rabbitmq.loss_bounds import DISK_LIMIT
from lab.advice.config_parsing.editing import (
    JSON,
    RESTART,
    Changing,
    Editing,
    ManualStep,
    Member,
    Shape,
    Spelling,
    StepKind,
    running,
)
from lab.plan.settings.declared import Scope
from lab.systems.rabbitmq.modes import MIRRORING
from lab.systems.rabbitmq.policies import PREFIX, QUEUE_TYPE, is_number
from lab.systems.rabbitmq.queue_setup import ONLY_CLASSIC
from lab.systems.rabbitmq.settings import GROUP_SIZE, PARTITION_HANDLING

_IN_CODE: Final = {
    "confirms": "Let producers wait for publisher confirms, and send again without one",
    "mandatory": "Let producers publish with the flag mandatory, and handle returned messages",
    "delivery_mode": "Let producers publish persistent messages",
    "auto_ack": "Let consumers acknowledge a message after they have handled it",
}
_PROPERTIES: Final = {"durable": "durable", "auto_delete": "autoDelete"}
"""What a queue has beside its arguments, with the topology operator's names."""


def _steps(change: Changing) -> Iterator[ManualStep]:
    assignment = f"`{change.key}={change.value}`"
    if change.name == DISK_LIMIT:
        text = (
            f"Make sure that the volume of each node has far more than {change.value} free. A node with less blocks "
            "all publishers of the cluster."
        )
        yield ManualStep(StepKind.PREREQUISITE, text)
    if change.scope is Scope.CLIENT:
        yield ManualStep(StepKind.APPLICATION, f"{_IN_CODE.get(change.key, 'Change the clients')} ({assignment}).")
    elif change.name.removeprefix("topic.") in MIRRORING:
        yield running(f"Add {assignment} to the policy that has `ha-mode`, and set that policy again.")
    elif change.name == GROUP_SIZE:
        yield _growing(change)
    elif change.scope is Scope.TOPIC and not _is_of_policy(change):
        yield from _declared_again(change)
    elif change.is_operated:
        return
    elif change.scope is Scope.TOPIC:
        text = "Import the definitions with the changed policy:"
        yield running(text, "rabbitmqctl", "import_definitions", "FILE.json")
    else:
        yield RESTART


def _growing(change: Changing) -> ManualStep:
    vhost, queue = (f"^{re.escape(name)}$" for name in change.full_name or ("VHOST", "QUEUE"))
    text = f"An existing queue keeps its replicas. Run for further nodes, until it has {change.value}:"
    patterns = ("--vhost-pattern", vhost, "--queue-pattern", queue)
    return running(text, "rabbitmq-queues", "grow", "rabbit@NODE", "all", *patterns)


def _declared_again(change: Changing) -> Iterator[ManualStep]:
    yield running(
        "An existing queue keeps its type and its arguments. Stop its producers, let it be consumed, delete it, and "
        "declare it again with its bindings."
    )
    text = f"An application that declares the new queue must give it `{change.key}={change.value}`, or is refused."
    yield running(text)
    if (change.name, change.value) == (QUEUE_TYPE, "quorum"):
        yield running(
            f"Remove the arguments that a quorum queue refuses: {', '.join(ONLY_CLASSIC)}. It ignores a whole policy "
            "that has `ha-mode`, so move any limits into another one."
        )


def _is_of_policy(change: Changing) -> bool:
    return re.match(PREFIX, change.name) is not None


def _members(kind: str, change: Changing) -> Iterator[Member]:
    key = change.key
    value = change.value
    if change.name.removeprefix("topic.") in MIRRORING:  # it is no argument of a queue
        return
    if kind == "RabbitmqCluster":
        yield Member(("spec", "rabbitmq", "additionalConfig"), f"{key} = {value}", Shape.TEXT)
    elif kind == JSON and not _is_of_policy(change):
        yield Member((key,) if key in _PROPERTIES else ("arguments", key), value)
        if change.name == QUEUE_TYPE:
            yield Member(("type",), value, Shape.PRESENT_VALUE)
    elif kind == "Queue" and change.name == QUEUE_TYPE:
        yield Member(("spec", "type"), value)
        yield Member(("spec", "arguments", key), value, Shape.PRESENT_VALUE)
    elif kind == "Queue":
        yield Member(("spec", _PROPERTIES[key]) if key in _PROPERTIES else ("spec", "arguments", key), value)


def _spelling(change: Changing) -> Spelling | None:
    if change.scope is not Scope.TOPIC:
        return None
    is_literal = is_number(change.value) or change.value in ("true", "false")
    line = f'"{change.key.rpartition(".")[2]}": {change.value if is_literal else json.dumps(change.value)}'
    if _is_of_policy(change) or change.key in MIRRORING:
        return Spelling(line, "the policy")
    return Spelling(line, "" if change.key in _PROPERTIES else "the arguments of the queue")


EDITING: Final = Editing(
    steps=_steps,
    spelling=_spelling,
    separator=" = ",
    beside=lambda change: QUEUE_TYPE if change.scope is Scope.TOPIC else PARTITION_HANDLING,
    members=_members,
)
