"""Predicts which policy RabbitMQ applies to the queue, and whether a policy or an argument counts. Pure.

A policy consists of the settings ``topic.policy.NAME.KEY``, and an operator policy of
``topic.operator_policy.NAME.KEY``. KEY is one of its definition, or ``priority``, ``apply-to`` or ``pattern``.
"""

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from lab.plan.settings.assignments import Assignment
from lab.plan.settings.resolved import Resolved
from lab.systems.rabbitmq.modes import MIRRORING

QUEUE_TYPE: Final = "topic.x-queue-type"
POLICY, OPERATOR_POLICY = KINDS = ("policy", "operator_policy")
PREFIX: Final = rf"topic\.({POLICY}|{OPERATOR_POLICY})\.(.+)\."
"""Matches what stands before a policy's KEY."""
_MEMBER_KEY: Final = re.compile(f"{PREFIX}(.+)")
SELECTORS: Final = ("priority", "apply-to", "pattern")
TARGETS: Final = ("all", "queues", "classic_queues", "quorum_queues")
MIRRORING_REMOVED: Final = (4,)
IN_MEMORY: Final = ("max-in-memory-length", "max-in-memory-bytes")
LIMITS: Final = ("max-length", "max-length-bytes", "message-ttl", "expires", "delivery-limit", *IN_MEMORY)
_OF_STREAMS: Final = ("max-age", "stream-max-segment-size-bytes", "initial-cluster-size")
_OTHERS: Final = (
    "overflow", "queue-version", "queue-mode", "dead-letter-strategy", "queue-leader-locator", "queue-master-locator",
)  # fmt: skip
KEYS_SINCE: Final[Mapping[str, Mapping[str, tuple[int, ...]]]] = {
    POLICY: {
        **dict.fromkeys((*LIMITS, *MIRRORING, *_OF_STREAMS, *_OTHERS), ()),
        "consumer-timeout": (3, 12),
        "target-group-size": (3, 13),
    },
    OPERATOR_POLICY: {
        **dict.fromkeys(LIMITS, ()),
        **dict.fromkeys(("ha-mode", "ha-params", "ha-sync-mode"), (3, 11, 10)),
        **dict.fromkeys(("overflow", "queue-version"), (3, 12, 7)),
        "target-group-size": (3, 13),
    },
}
"""The keys that the lab gives to the servers, each with the first version that takes it. None connects to a host."""


@dataclass(frozen=True, slots=True)
class Policy:
    """A policy or an operator policy."""

    kind: str
    name: str
    members: Mapping[str, Assignment]  # by KEY

    def __str__(self) -> str:
        return f"{self.kind.replace('_', ' ')} {self.name}"

    def text(self, key: str, unset: str = "") -> str:
        """Return the value of a member."""
        return self.members[key].text if key in self.members else unset

    @property
    def priority(self) -> int:
        """Its priority; 0 if that is no number."""
        return int(self.text("priority")) if is_number(self.text("priority")) else 0

    @property
    def definition(self) -> dict[str, str]:
        """What it sets."""
        return {key: value.text for key, value in self.members.items() if key not in SELECTORS}

    def targets(self, values: Resolved) -> bool:
        """Return whether its ``apply-to`` includes the queue's type."""
        return self.text("apply-to", "all") in ("all", "queues", f"{values[QUEUE_TYPE]}_queues")

    def unsupported_keys(self, values: Resolved) -> list[str]:
        """Return the keys for which the queue's type ignores this whole policy."""
        return [key for key in _unsupported_keys(values) if key in self.members]

    def matches(self, values: Resolved) -> bool:
        """Return whether it would apply to the queue if there were no other policy."""
        has_name = matches_name(self.text("pattern"), values.context.topic)
        return bool(has_name) and self.targets(values) and not self.unsupported_keys(values)


def setting_key(kind: str, name: str, key: str) -> str:
    """Return the key under which --set takes a member of a policy."""
    return f"topic.{kind}.{name}.{key}"


def matches_name(pattern: str, name: str) -> bool | None:
    """Return whether a policy's pattern matches the name of a queue; None if the lab cannot read the pattern."""
    compiled = _compiled(pattern)
    return None if compiled is None else compiled.search(name[:255]) is not None


@lru_cache(maxsize=4096)
def _compiled(pattern: str) -> re.Pattern[str] | None:
    if re.search(r"\[:\^?\w+:\]", pattern):  # Python would take a POSIX class for a set of letters
        return None
    try:
        return re.compile(pattern)
    except re.error, RecursionError, OverflowError:
        return None


def policies_in(values: Resolved) -> list[Policy]:
    """Return all policies and operator policies among the settings."""
    members: dict[tuple[str, str], dict[str, Assignment]] = {}
    for assignment in values.assignments:
        if (found := _MEMBER_KEY.fullmatch(assignment.key)) and (value := values.value(assignment.key)):
            kind, name, key = found.groups()
            members.setdefault((kind, name), {})[key] = value
    return [Policy(kind, name, own) for (kind, name), own in members.items()]


def highest(values: Resolved, kind: str) -> list[Policy]:
    """Return the matching policies of a kind that have the highest priority. RabbitMQ applies any one of them."""
    matching = [policy for policy in values.derived(policies_in) if policy.kind == kind and policy.matches(values)]
    priority = max((policy.priority for policy in matching), default=0)
    return [policy for policy in matching if policy.priority == priority]


def _applied_policies(values: Resolved) -> list[Policy]:
    return [policy for kind in (OPERATOR_POLICY, POLICY) for policy in highest(values, kind)[:1]]


def policy_value(key: str, values: Resolved) -> Assignment | None:
    """Return what the queue's policy and its operator policy together say about a key; None if neither has it."""
    given = [policy.members[key] for policy in values.derived(_applied_policies) if key in policy.members]
    if key in LIMITS:
        given.sort(key=lambda value: _bound(value.text))
    elif key == "ha-mode":  # the policy with more mirrors counts
        given.sort(key=lambda value: value.text != "all")
    elif key == "ha-params":
        given.sort(key=lambda value: -_bound(value.text))
    return given[0] if given else None


def argument_prevails(key: str, values: Resolved, argument: str, inherited: str) -> bool:
    """Return whether the queue's argument for a key counts, and not the value of a policy or of the servers."""
    if policy_value(key, values) is None:
        return True
    if is_quorum(values) and (key == "overflow" or (key == "expires" and values.version < (4,))):
        return False
    if key in (*LIMITS, "consumer-timeout"):
        return _bound(argument) <= _bound(inherited)
    return True


def is_quorum(values: Resolved) -> bool:
    """Return whether the queue is a quorum queue."""
    return values[QUEUE_TYPE] == "quorum"


def is_number(text: str) -> bool:
    """Return whether a text is a whole number."""
    return re.fullmatch(r"-?\d{1,19}", text, re.ASCII) is not None


def _bound(text: str) -> float:
    """A negative limit is none."""
    return int(text) if is_number(text) and int(text) >= 0 else math.inf


def _unsupported_keys(values: Resolved) -> list[str]:
    if is_quorum(values):
        of_mirrors = (key for key in MIRRORING if key != "ha-sync-batch-size")
        return [*of_mirrors, "queue-mode", "queue-master-locator", *_OF_STREAMS]
    keys = ["delivery-limit", "dead-letter-strategy", *_OF_STREAMS]
    if values.version >= (3, 12, 7):
        keys += [*IN_MEMORY, "target-group-size"]
    if values.version < (4,):
        keys.append("queue-leader-locator")
    return keys
