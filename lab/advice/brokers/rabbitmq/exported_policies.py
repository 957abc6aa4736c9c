"""Copies the policies that match a queue from RabbitMQ's exported definitions into the topic settings to test."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from lab.advice.config_parsing.file_reading import Entry, Part, Reading
from lab.advice.config_parsing.setting_rules import OTHER_HOSTS, Rules
from lab.advice.formats.json_files import JsonObject, objects_in
from lab.plan.settings.assignments import slot_of
from lab.plan.settings.formats.text_files import TextFile
from lab.systems.rabbitmq import policies
from lab.systems.rabbitmq.policies import KEYS_SINCE, OPERATOR_POLICY, POLICY, QUEUE_TYPE, setting_key

NO_SECOND_QUEUE: Final = "the lab has no second queue, so a message that yours would move there counts as dropped"
LEFT_OUT: Final = {NO_SECOND_QUEUE: r"dead-letter-(exchange|routing-key)", OTHER_HOSTS: r"federation-.*"}
POLICIES_MAX: Final = 50
INDISPENSABLE: Final = ("overflow", "queue-version", "ha-mode")
"""Without these the queue would keep other messages, so the plan's checks refuse a version that lacks them."""

Objects = Mapping[str, Sequence[tuple[JsonObject, TextFile]]]


class Exported(NamedTuple):
    """A policy or an operator policy in a file."""

    kind: str
    name: str
    virtual_host: object
    body: JsonObject
    file: TextFile

    @property
    def definition(self) -> dict[str, Entry]:
        """What it sets."""
        definition = self.body.get("definition")
        return definition.part(self.file).entries if isinstance(definition, JsonObject) else {}

    def matches(self, queue: JsonObject) -> bool | None:
        """Return whether its pattern matches a queue; None if the lab cannot read the pattern."""
        if isinstance(queue, QueueOfPolicy):
            return queue.policy is self.body
        return policies.matches_name(str(self.body.get("pattern", "")), queue["name"])


class QueueOfPolicy(JsonObject):
    """Stands for the queues that applications declare, and that one policy matches."""

    policy: JsonObject
    has_mirrors: bool


def queues_of_policies(objects: Objects) -> dict[str, tuple[JsonObject, TextFile]]:
    """Return a queue for each policy, so that an audit sees the limits in definitions that have no queues."""
    queues: dict[str, tuple[JsonObject, TextFile]] = {}
    for policy in exported_policies(objects):
        if (target := policy.body.get("apply-to", "all")) in policies.TARGETS:
            host = "" if policy.virtual_host == "/" else f"{policy.virtual_host}/"
            queue = QueueOfPolicy(name=f"({policy.kind} {host}{policy.name})", vhost=policy.virtual_host)
            if target.endswith("_queues"):
                queue["type"] = target.removesuffix("_queues")
            queue.lines = dict.fromkeys(queue, min(policy.body.lines.values(), default=1))
            queue.policy = policy.body
            queue.has_mirrors = "ha-mode" in policy.definition
            queues[queue["name"]] = (queue, policy.file)
    return queues


def policy_matcher(objects: Objects) -> Callable[[JsonObject], tuple[bool | None, ...]]:
    """Return a function that tells for each policy of a queue's virtual host whether it matches the queue."""
    by_host: dict[str, list[Exported]] = {}
    for policy in exported_policies(objects):
        by_host.setdefault(str(policy.virtual_host), []).append(policy)
    return lambda queue: tuple(policy.matches(queue) for policy in by_host.get(str(queue.get("vhost", "/")), ()))


def apply_policies(reading: Reading, objects: Objects, queue: JsonObject) -> Exported | None:
    """Put each policy whose pattern matches the queue into the plan, and say which ones apply. The patterns stay out,
    since the lab's queue has another name. Returns the policy that applies, apart from an operator policy."""
    own = {
        (one.kind, one.name): one for one in exported_policies(objects) if one.virtual_host == queue.get("vhost", "/")
    }
    matching = [one for one in own.values() if _matches(reading, one, queue)]
    if len(matching) > POLICIES_MAX:
        words = f"{len(matching):,} policies match the queue, and the lab reads {POLICIES_MAX} at most"
        reading.refuse(matching[0].file.where(), words)
        return None
    taken: dict[tuple[str, str], Exported] = {}
    for policy in matching:
        name = re.sub(r"[^\w-]", "-", policy.name[:60])
        while (policy.kind, name) in taken:
            name += "_"
        taken[policy.kind, name] = policy
        _take(reading, policy._replace(name=name))
    reading.assumed.extend(_sentences(reading))
    return next((taken.get((POLICY, first.name)) for first in policies.highest(reading.settings, POLICY)), None)


def leave_out_policies(reading: Reading, objects: Objects, tried: JsonObject | None) -> None:
    """Note the policies of definitions without a queue, apart from the one for which the ``tried`` queue stands."""
    for policy in exported_policies(objects):
        if not (isinstance(tried, QueueOfPolicy) and tried.policy is policy.body):
            for key, entry in policy.definition.items():
                reading.leave_out(key, entry.where, "it is in a policy, and no queue is defined that it could match")


def has_mirroring_policy(objects: Objects) -> bool:
    """Return whether a policy or an operator policy has ha-mode."""
    return any("ha-mode" in policy.definition for policy in exported_policies(objects))


def mirrored_labels(queues: Mapping[str, tuple[JsonObject, TextFile]]) -> list[str]:
    """Return those of the `queues_of_policies` whose policy has ha-mode."""
    return [label for label, (queue, _) in queues.items() if isinstance(queue, QueueOfPolicy) and queue.has_mirrors]


def exported_policies(objects: Objects) -> Iterator[Exported]:
    """Yield the policies, and then the operator policies."""
    found = [(POLICY, policy, policy, file) for policy, file in objects.get("policies", ())]
    for parameter, file in objects.get("parameters", ()):
        if parameter.get("component") == OPERATOR_POLICY:
            found += [(OPERATOR_POLICY, parameter, body, file) for body in objects_in(parameter.get("value"))]
    for number, (kind, head, body, file) in enumerate(found, 1):
        yield Exported(kind, str(head.get("name") or number), head.get("vhost", "/"), body, file)


def _matches(reading: Reading, policy: Exported, queue: JsonObject) -> bool:
    if policy.body.get("apply-to", "all") not in policies.TARGETS:
        return False
    matches = policy.matches(queue)
    if matches is None:
        where = policy.file.where(policy.body.lines["pattern"])
        reading.refuse(where, "the lab cannot read the pattern of this policy")
    return bool(matches)


def _take(reading: Reading, policy: Exported) -> None:
    members = {"apply-to": Entry("apply-to", "all", policy.file, 0), **policy.body.part(policy.file).entries}
    selectors = {key: members[key] for key in ("priority", "apply-to") if key in members}
    version = reading.settings.version
    prefix = setting_key(policy.kind, policy.name, "")
    known = {key for key, since in KEYS_SINCE[policy.kind].items() if since <= version or key in INDISPENSABLE}
    rules = Rules(
        left_out=LEFT_OUT,
        harmless="|".join((r"dead-letter-.*|queue-(leader|master)-locator", *known, *selectors)),
        is_known={*known, *selectors}.__contains__,
        unknown=f"the lab does not apply this key of a policy to RabbitMQ {reading.version}",
        ignores_unknown=False,
    )
    entries = _without_hosts(reading, policy) | selectors
    kept = {key: entry for key, entry in entries.items() if not reading.is_overruled(prefix + key)}
    part = reading.applicable(Part(policy.file, kept), rules)
    for key, entry in part.entries.items():
        reading.take(*slot_of(prefix + key), entry)
        reading.belongs(prefix + key, [part], key)


def _without_hosts(reading: Reading, policy: Exported) -> dict[str, Entry]:
    """Return the definition of a policy, with the number of the mirrors' nodes in place of their names."""
    definition = policy.definition
    mode = definition.get("ha-mode")
    nodes = definition.get("ha-params")
    if mode is None or nodes is None or mode.value != "nodes":
        return definition
    names = policy.body["definition"]["ha-params"]
    count = len(names) if isinstance(names, list) else 0
    reason = "the lab's nodes have other names, so it takes as many, and any other node may replace a failed one"
    reading.leave_out(nodes.key, nodes.where, reason)
    return definition | {"ha-mode": mode._replace(value="exactly"), "ha-params": nodes._replace(value=str(count))}


def _sentences(reading: Reading) -> Iterator[str]:
    values = reading.settings
    for policy in values.derived(policies.policies_in):
        highest = policies.highest(values, policy.kind)
        if not policy.targets(values):
            yield f"The {policy} is for another type of queue."
        elif keys := policy.unsupported_keys(values):
            yield f"A {values[QUEUE_TYPE]} queue ignores the whole {policy}, since that has {keys[0]}."
        elif policy in highest:
            yield f"The {policy} {'may apply' if highest[1:] else 'applies'} to the queue."
            if "ha-mode" in policy.members and values.version >= policies.MIRRORING_REMOVED:
                yield "RabbitMQ 4 does not mirror queues, whatever a policy says."
        elif highest:
            yield f"The {policy} does not apply, since the {highest[0]} has a higher priority."
