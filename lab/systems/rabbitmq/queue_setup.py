"""Builds the arguments and the policies with which the lab declares its RabbitMQ queue, from the test's settings.

The servers get all policies, and choose among them themselves. Pure.
"""

import contextlib
import json
from collections.abc import Iterable
from typing import Any, Final

from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq.modes import MIRRORING
from lab.systems.rabbitmq.policies import KINDS, MIRRORING_REMOVED, POLICY, Policy, is_quorum
from lab.systems.rabbitmq.settings import GROUP_SIZE

TARGETS_BY_TYPE_SINCE: Final = (3, 12)
ONLY_CLASSIC: Final = ("x-max-priority", "x-queue-mode", "x-queue-version")
"""The servers refuse a quorum queue with these arguments, so one that replaces a classic queue goes without them."""
WITHOUT_EFFECT: Final = {"alternate-exchange": "unused"}
"""Queues ignore this key. A policy that sets nothing still outranks others, but the servers refuse an empty one."""
SET_POLICIES: Final = """
[ok = apply(rabbit_policy, case Kind of <<"policy">> -> set; _ -> set_op end,
            [Host, Name, Pattern, maps:to_list(Definition), Priority, Target, <<"brokerlab">>])
 || [Kind, Name, #{<<"pattern">> := Pattern, <<"definition">> := Definition, <<"priority">> := Priority,
                   <<"apply-to">> := Target}] <- rabbit_json:decode(Policies)], true"""


def typed(text: str) -> Any:
    """Return a setting as a number, a boolean or a table if it is spelled like one in JSON, and else as it is."""
    with contextlib.suppress(ValueError):
        return json.loads(text)
    return text


def given_arguments(values: Resolved) -> dict[str, str]:
    """Return the settings of the topic that belong to no policy."""
    of_policies = (*KINDS, *MIRRORING)
    return {key: text for key, text in values.table(Scope.TOPIC).items() if key.partition(".")[0] not in of_policies}


def arguments_of(values: Resolved) -> dict[str, Any]:
    """Return the arguments with which a queue is declared. They always have the number of a quorum queue's replicas,
    which `empty_node` restores."""
    arguments = {key: typed(text) for key, text in given_arguments(values).items()}
    if is_quorum(values):
        arguments = {key: value for key, value in arguments.items() if key not in ONLY_CLASSIC}
        arguments[GROUP_SIZE.removeprefix("topic.")] = int(values[GROUP_SIZE])
    return arguments


def policy_body(policy: Policy, values: Resolved) -> dict[str, Any] | None:
    """Return a policy as servers of this version take it; None if they cannot, and it would not apply anyway."""
    definition = {key: typed(text) for key, text in policy.definition.items()}
    if values.version >= MIRRORING_REMOVED:  # such a cluster keeps its old policies, but accepts no new one like them
        if any(key in MIRRORING for key in policy.unsupported_keys(values)):
            return None
        definition = {key: value for key, value in definition.items() if key not in MIRRORING}
    if definition.get("ha-mode") == "all":  # the servers refuse a number that is left from another mode
        definition.pop("ha-params", None)
    if not definition and policy.kind != POLICY:
        return None
    target = policy.text("apply-to", "all")
    if target == "all" or values.version < TARGETS_BY_TYPE_SINCE:
        if not policy.targets(values):
            return None
        target = "queues"
    return {
        "pattern": policy.text("pattern", ".*"),
        "definition": definition or WITHOUT_EFFECT,
        "priority": policy.priority,
        "apply-to": target,
    }


def policies_expression(policies: Iterable[Policy], values: Resolved, virtual_host: str) -> str:
    """Return the Erlang expression that sets these policies."""
    rows = [(policy.kind, policy.name, body) for policy in policies if (body := policy_body(policy, values))]
    return f"Host = {erlang.binary(virtual_host)}, Policies = {erlang.binary(json.dumps(rows))}, {SET_POLICIES}"
