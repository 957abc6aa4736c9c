"""Works out which queues a message reaches through the exchanges and bindings of RabbitMQ's exported definitions.

Pure.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from lab.advice.brokers.rabbitmq.exported_policies import Objects
from lab.advice.formats.json_files import JsonObject
from lab.systems.rabbitmq.policies import matches_name

BUILT_IN: Final = {
    "amq.direct": "direct", "amq.fanout": "fanout", "amq.topic": "topic", "amq.headers": "headers",
    "amq.match": "headers",
}  # fmt: skip
ALTERNATE: Final = "alternate-exchange"

Name = tuple[str, str]
"""The virtual host, and the name of an exchange or a queue in it."""
Keys = Collection[str] | None
"""The routing keys that a message may have; None if it may have any."""


@dataclass(slots=True)
class _Bindings:
    """Those of one exchange, by their keys."""

    plain: dict[str, list[JsonObject]] = field(default_factory=dict)
    patterns: dict[str, list[JsonObject]] = field(default_factory=dict)  # the keys with * or #


class Routing:
    """The exchanges, bindings and queues of definitions."""

    def __init__(self, objects: Objects) -> None:
        self._exchanges = {_name(exchange, "name"): exchange for exchange, _ in objects.get("exchanges", ())}
        self._queues = {_name(queue, "name") for queue, _ in objects.get("queues", ())}
        self._lists_exchanges = "exchanges" in objects
        self.is_complete = bool(self._queues) and (self._lists_exchanges or "bindings" in objects)
        """Whether they are taken to have all routes. Otherwise applications declare them."""
        self._policies = [policy for policy, _ in objects.get("policies", ()) if _alternate_in(policy, "definition")]
        self._from: dict[Name, _Bindings] = {}
        self._to_queue: dict[Name, list[JsonObject]] = {}
        for binding, _ in objects.get("bindings", ()):
            if _ends_in_queue(binding) and _name(binding, "destination") not in self._queues:
                continue  # the server creates no binding to a missing queue
            key = _key(binding)
            bindings = self._from.setdefault(_name(binding, "source"), _Bindings())
            (bindings.patterns if "*" in key or "#" in key else bindings.plain).setdefault(key, []).append(binding)
            if _ends_in_queue(binding):
                self._to_queue.setdefault(_name(binding, "destination"), []).append(binding)

    def keys_in(self, queue: Name) -> Keys:
        """Return the routing keys of a queue's messages. The default exchange brings those with its name."""
        bindings = self._to_queue.get(queue, ())
        if any(self._type(_name(binding, "source")) != "direct" for binding in bindings):
            return None
        return {queue[1], *map(_key, bindings)}

    def leaves(self, queue: Name, exchange: str, keys: Keys) -> bool:
        """Return whether a message that a queue hands to an exchange may reach another queue."""
        host = queue[0]
        waiting = [exchange]
        seen = {exchange}
        while waiting:
            for destination, is_queue in self._destinations((host, waiting.pop()), keys):
                if is_queue and destination != queue[1]:
                    return True
                if not is_queue and destination not in seen:
                    seen.add(destination)
                    waiting.append(destination)
        return False

    def _destinations(self, exchange: Name, keys: Keys) -> Iterator[tuple[str, bool]]:
        """Yield the names to which an exchange passes a message, each with whether it is a queue."""
        host, name = exchange
        if not name:
            queues = self._queues if keys is None else self._queues.intersection((host, key) for key in keys)
            yield from ((queue, True) for queue_host, queue in queues if queue_host == host)
        elif self._type(exchange) or not self._lists_exchanges:
            is_routed = False
            for binding in self._matching(exchange, keys):
                is_routed = True
                yield str(binding.get("destination")), _ends_in_queue(binding)
            yield from ((alternate, False) for alternate in self._alternates(exchange) if not is_routed)

    def _matching(self, exchange: Name, keys: Keys) -> Iterator[JsonObject]:
        """Yield the bindings that may take a message. Any may if the exchange does not route by its key."""
        bindings = self._from.get(exchange, _Bindings())
        kind = self._type(exchange)
        if keys is None or kind not in ("direct", "topic"):
            yield from (
                each for table in (bindings.plain, bindings.patterns) for same in table.values() for each in same
            )
            return
        for key in keys:
            yield from bindings.plain.get(key, ())
            for pattern, same in bindings.patterns.items():
                if pattern == key or (kind == "topic" and _fits(pattern.split("."), key.split("."))):
                    yield from same

    def _type(self, exchange: Name) -> str:
        """Return the type of an exchange; empty if it is not declared."""
        if exchange in self._exchanges:
            return str(self._exchanges[exchange].get("type") or "direct")
        return BUILT_IN.get(exchange[1], "")

    def _alternates(self, exchange: Name) -> Iterator[str]:
        if alternate := _alternate_in(self._exchanges.get(exchange), "arguments"):
            yield alternate
            return
        for policy in self._policies:
            is_meant = policy.get("apply-to", "all") in ("all", "exchanges") and policy.get("vhost", "/") == exchange[0]
            if is_meant and matches_name(str(policy.get("pattern", "")), exchange[1]):
                yield _alternate_in(policy, "definition")


def _name(item: JsonObject, member: str) -> Name:
    return str(item.get("vhost", "/")), str(item.get(member, ""))


def _key(binding: JsonObject) -> str:
    return str(binding.get("routing_key") or "")


def _ends_in_queue(binding: JsonObject) -> bool:
    return bool(binding.get("destination_type", "queue") == "queue")


def _alternate_in(item: JsonObject | None, table: str) -> str:
    """Return the alternate exchange in the arguments of an exchange, or in the definition of a policy."""
    members = item.get(table) if item else None
    return str(members.get(ALTERNATE) or "") if isinstance(members, dict) else ""


def _fits(pattern: Sequence[str], words: Sequence[str]) -> bool:
    """Return whether the words of a key fit those of a topic's pattern, in which * is one word and # any number."""
    taken = {0}  # how many words the pattern so far may stand for
    for part in pattern:
        if part == "#":
            taken = {*range(min(taken), len(words) + 1)}
        else:
            taken = {count + 1 for count in taken if count < len(words) and part in ("*", words[count])}
        if not taken:
            return False
    return len(words) in taken
