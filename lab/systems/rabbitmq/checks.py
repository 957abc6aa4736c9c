"""Refuses settings that RabbitMQ would ignore, or that the lab cannot test. Each function raises ValueError.

This module also has the rules of RabbitMQ's guide to upgrades, and the Erlang expressions for the steps of an upgrade.
"""

import re
from collections.abc import Sequence
from typing import Final

import aio_pika

from checkers.text.formatting import spelling_hint
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.versions import version_numbers
from lab.systems.rabbitmq import mirrors, policies
from lab.systems.rabbitmq.clients import CONNECTION_OPTIONS, PREFETCH_MAX, PROPERTIES, properties
from lab.systems.rabbitmq.modes import MIRRORING
from lab.systems.rabbitmq.policies import QUEUE_TYPE, Policy
from lab.systems.rabbitmq.queue_setup import given_arguments
from lab.systems.rabbitmq.settings import DECLARED, DEFAULT_GROUP_SIZE, GROUP_SIZE

OTHER_ARGUMENTS = (
    "x-quorum-target-group-size", "x-queue-mode", "x-max-priority", "x-dead-letter-exchange",
    "x-dead-letter-routing-key", "x-dead-letter-strategy", "x-single-active-consumer", "x-queue-leader-locator",
    "x-queue-master-locator", "x-max-in-memory-length", "x-max-in-memory-bytes",
)  # fmt: skip
POLICY_WORDS = {
    "apply-to": policies.TARGETS,
    "overflow": ("drop-head", "reject-publish", "reject-publish-dlx"),
    "queue-version": ("1", "2"),
}


def check(values: Resolved, node_count: int) -> None:
    """Check all settings of a cluster of this size."""
    for assignment in values.assignments:
        if re.search(r"[\r\n]", assignment.key + assignment.text):
            raise ValueError(f"{assignment.key!r}: a setting cannot have a line break")
    numbers = {"net_ticktime": "seconds", "consumer_timeout": "milliseconds", DEFAULT_GROUP_SIZE: "replicas"}
    for key, unit in numbers.items():
        if not values[key].isdecimal():
            raise ValueError(f"{values.key_to_change(key)}={values[key]}: write a number of {unit}")
    _check_client(values)
    _check_queue(values, node_count)
    for policy in policies.policies_in(values):
        _check_policy(policy, values.version)
    for kind in policies.KINDS:
        _check_tie(policies.highest(values, kind))
    _check_mirrors(values)


def _check_mirrors(values: Resolved) -> None:
    if values.has(QUEUE_TYPE, "classic") and not mirrors.is_mirrored(values):
        for key in (key for key in MIRRORING if values.is_given(f"topic.{key}")):
            raise ValueError(f"topic.{key} needs a mirrored queue: --mode mirrored, with RabbitMQ 3")


def _check_client(values: Resolved) -> None:
    known = [*dict.fromkeys((*_declared_names(Scope.CLIENT), *CONNECTION_OPTIONS, *PROPERTIES))]
    for name in sorted(values.table(Scope.CLIENT).keys() - known):
        raise ValueError(f"the client has no setting {name!r}{_hint(name, known)}")
    for key in ("client.confirms", "client.mandatory", "client.auto_ack"):
        _check_word(key, values[key], ("true", "false"))
    _check_word("client.delivery_mode", values["client.delivery_mode"], ("1", "2"))
    for key in ("client.prefetch_count", "client.heartbeat"):
        if not values[key].isdecimal() or int(values[key]) > PREFETCH_MAX:
            raise ValueError(f"{key}={values[key]}: write a whole number from 0 to {PREFETCH_MAX}")
    try:
        aio_pika.Message(b"", **properties(values)).properties.marshal()
    except (ValueError, TypeError) as error:
        raise ValueError(f"{properties(values)} are not properties of a message: {error}") from None


def _check_queue(values: Resolved, node_count: int) -> None:
    usual = [*_declared_names(Scope.TOPIC), *OTHER_ARGUMENTS]
    arguments = given_arguments(values)
    for key in sorted(arguments.keys() - usual):  # whether it knows others, the node will tell
        if hint := spelling_hint(key, usual, 0.88):
            raise ValueError(f"a queue has no argument {key!r}{hint}")
    for key in sorted(values.table(Scope.TOPIC).keys() - {*arguments, *MIRRORING}):
        if not re.fullmatch(f"{policies.PREFIX}.+", f"topic.{key}"):
            raise ValueError(f"topic.{key}: write topic.{key.partition('.')[0]}.NAME.KEY")
    _check_word(QUEUE_TYPE, values[QUEUE_TYPE], ("quorum", "classic"))
    if values.value(GROUP_SIZE) != values.default(GROUP_SIZE):
        _check_word(GROUP_SIZE, values[GROUP_SIZE], [str(count + 1) for count in range(node_count)])


def _check_policy(policy: Policy, version: tuple[int, ...]) -> None:
    since = {**dict.fromkeys(policies.SELECTORS, ()), **policies.KEYS_SINCE[policy.kind]}
    for key, value in policy.members.items():
        if key not in since:
            raise ValueError(f"the lab's {policy} takes no key {key!r}{_hint(key, [*since])}")
        if version < since[key]:
            raise ValueError(f"{value.key} needs RabbitMQ {'.'.join(map(str, since[key]))}; choose a newer --version")
        if key in (*policies.LIMITS, "consumer-timeout", "priority") and not policies.is_number(value.text):
            raise ValueError(f"{value.key}={value.text}: write a whole number")
        if key in POLICY_WORDS:
            _check_word(value.key, value.text, POLICY_WORDS[key])
    if policies.matches_name(policy.text("pattern"), "") is None:
        raise ValueError(f"the lab cannot read the pattern of the {policy}")
    if policy.members.keys() == {"priority"}:
        raise ValueError(f"{policy.members['priority'].key}: there is no {policy}")


def _check_tie(tied: Sequence[Policy]) -> None:
    """Among policies of equal priority, the lab's servers may choose another one than the user's."""
    for other in tied[1:]:
        if _effect(other) != _effect(tied[0]):
            choice = f"--set {policies.setting_key(other.kind, other.name, 'priority')}={other.priority + 1}"
            raise ValueError(
                f"the {tied[0]} and the {other} match the queue with the same priority, so RabbitMQ may apply "
                f"either; {choice} tests the second"
            )


def _effect(policy: Policy) -> dict[str, str]:
    return {key: text for key, text in policy.definition.items() if f"topic.x-{key}" in DECLARED or key in MIRRORING}


def _check_word(key: str, text: str, allowed: Sequence[str]) -> None:
    if text not in allowed:
        raise ValueError(f"{key}={text}: write {' or '.join(allowed)}")


def _declared_names(scope: Scope) -> list[str]:
    return [one.name.removeprefix(f"{scope}.") for one in DECLARED if DECLARED.scope_of(one.name) is scope]


def _hint(name: str, known: Sequence[str]) -> str:
    return spelling_hint(name, known) or f"; it has {', '.join(known)}"


# --- What RabbitMQ's guide to upgrades allows, and the Erlang expressions for its steps.

DRAIN: Final = "ok = rabbit_maintenance:drain(), true"
FEATURE_FLAGS: Final = """
maps:map(fun(Name, _) -> rabbit_feature_flags:get_state(Name) end, rabbit_feature_flags:list(all, stable))"""
ENABLE_ALL: Final = """
Names = maps:keys(rabbit_feature_flags:list(disabled, stable)),
[ok = rabbit_feature_flags:enable(Name) || Name <- Names], Names"""
LAST_OF_3: Final = (3, 13)
OLDEST_SOURCE: Final = {(3, 12): (3, 11, 18), (4, 3): (4, 2)}
"""By release series, the oldest version from which an upgrade may reach that series or a later one."""


def why_unsupported(version: str, next_version: str) -> str:
    """Return a sentence if RabbitMQ does not support a rolling change from one release to the other; else nothing."""
    present = version_numbers(version)
    following = version_numbers(next_version)
    if following < present:
        return "RabbitMQ supports no rollback to an earlier release."
    if present[:1] == (3,) and present[1:] and present[:2] < LAST_OF_3 and following[:2] > (3, present[1] + 1):
        return f"RabbitMQ supports an upgrade from 3.{present[1]} only to 3.{present[1] + 1}."
    for series, oldest in OLDEST_SOURCE.items():
        if present < oldest[: len(present)] and following >= series:
            return f"RabbitMQ supports an upgrade to {_dotted(series)} only from {_dotted(oldest)} or later."
    return ""


def _dotted(numbers: tuple[int, ...]) -> str:
    return ".".join(map(str, numbers))
