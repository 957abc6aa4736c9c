"""Changes the length limit of a RabbitMQ queue during a test, and says which changes of a queue cannot work.

It builds the Erlang for what rabbitmqctl set_operator_policy does. Pure.

The limit goes into an operator policy. RabbitMQ merges that with the queue's policy, while a further ordinary policy
would replace it, and with it perhaps the mirroring.
"""

import json
import re
from typing import Final

from lab.plan.settings.resolved import Resolved
from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq.policies import OPERATOR_POLICY, highest, is_number, is_quorum
from lab.systems.rabbitmq.queue_setup import SET_POLICIES
from nemesis.injectors.topic_admin import TopicChange

LIMIT: Final = "max-length"
LIMIT_POLICY: Final = "brokerlab-limit"


def offered_changes(values: Resolved, *, has_labels: bool = False) -> dict[str, str]:
    """Return the changes of a queue, each with the reason why it cannot work with these settings, or with an empty
    string."""
    reasons = {change: "" for change in TopicChange if change is not TopicChange.PARTITIONS}
    if is_number(values.get(f"topic.x-{LIMIT}")):
        reasons[TopicChange.LIMIT] = f"it changes {LIMIT}, which the plan sets itself"
    elif applied := highest(values, OPERATOR_POLICY):
        reasons[TopicChange.LIMIT] = f"it sets an operator policy, which would replace the {applied[0]}"
    if not is_quorum(values):
        reasons[TopicChange.REPLICAS] = "the lab changes the members of quorum queues only"
    if not has_labels:
        reason = "another group is another queue with the same bindings; use a workload with labels, such as routing"
        reasons |= {change: reason for change in reasons if change.is_of_group}
    return {change.value: reason for change, reason in reasons.items()}


def limit_expression(virtual_host: str, queue: str, messages: int) -> str:
    """Return the Erlang expression that limits the length of one queue."""
    body = {"pattern": f"^{re.escape(queue)}$", "definition": {LIMIT: messages}, "priority": 0, "apply-to": "queues"}
    policies = json.dumps([(OPERATOR_POLICY, LIMIT_POLICY, body)])
    return f"Host = {erlang.binary(virtual_host)}, Policies = {erlang.binary(policies)}, {SET_POLICIES}"
