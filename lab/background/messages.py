"""Reads the messages of a topic from the background process, and finds the acknowledged keys that are missing there.

An incomplete read proves nothing, neither a loss nor its absence: it raises UnprovenError.
"""

import base64
import re
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from lab.background.application_history import Reading
from lab.background.message_keys import MessagesByKey, count_keys
from lab.background.program_output import Acknowledged
from lab.errors import PlanError, UnprovenError
from nodes.client.messages import Message

READ_S: Final = 30.0
POLL_S: Final = 0.2


class Lost(list[str]):
    """Keys that were acknowledged although no message has them. ``explained`` says when, and which faults were active
    then."""

    def __init__(self, keys: Iterable[str] = (), explained: str = "") -> None:
        super().__init__(keys)
        self.explained = explained
        self.looked_at = False
        """Whether the test has compared, counted or iterated over the keys. A test without an `assert` would otherwise
        pass in spite of a loss."""


def _looked_at(name: str) -> Callable[..., Any]:
    method = getattr(list, name)

    def look(self: Lost, *arguments: Any) -> Any:
        self.looked_at = True
        return method(self, *arguments)

    return look


for _name in ("__eq__", "__ne__", "__len__", "__iter__", "__contains__", "__getitem__", "__add__"):
    setattr(Lost, _name, _looked_at(_name))

Ask = Callable[[Mapping[str, Any]], dict[str, Any]]
Explain = Callable[[str, Sequence[str], Sequence[str]], Lost]


class _KeyedMessage(Message):
    """A message whose ``properties`` have as their values the keys that the system's client has named."""

    @property
    def keys(self) -> tuple[str, ...]:
        return tuple(self.properties.values())


def messages_in(topic: str, answer: Mapping[str, Any]) -> list[Message]:
    """Return the messages in an answer to the command ``read``. Each has at least a body, keys, a position
    (``queue_offset``) and a partition (``broker_name``)."""
    messages = []
    for number, (group, position, body, keys, details) in enumerate(answer.get("messages", ())):
        kind, fields = Message, details
        if not details:
            unique_id = f"{topic}/{group}/{number}"  # tells messages with one key apart
            properties = {str(place): key for place, key in enumerate(keys)}
            kind, fields = _KeyedMessage, {"properties": properties, "offset_message_id": unique_id}
        messages.append(kind(topic, base64.b64decode(body), queue_offset=position, broker_name=group, **fields))
    return messages


class Messages:
    """The messages of one topic. They are read again at each use. ``wires`` is not used."""

    def __init__(
        self,
        topic: str,
        key: str | None,
        wires: object,
        ask: Ask,
        explain: Explain,
        record: Callable[[Reading], None] = lambda reading: None,
    ) -> None:
        try:
            self._key = None if key is None else re.compile(key)
        except re.error as error:
            raise PlanError(f"key={key!r} is not a pattern: {error}") from None
        self.topic = topic
        self._ask = ask
        self._explain = explain
        self._record = record  # takes each reading that decided which keys are missing

    def __iter__(self) -> Iterator[Message]:
        return iter(self.read())

    def __len__(self) -> int:
        return len(self.read())

    def read(self, *, whole: bool = False) -> list[Message]:
        """Return all messages, queue by queue. Raises UnprovenError if the topic cannot be read to its end, or with
        ``whole`` if that read is not proven complete."""
        began = time.monotonic()
        while True:
            answer = self._ask({"do": "read", "topic": self.topic, "whole": whole})
            if not (reasons := answer["why"] or (answer["doubts"] if whole else [])):
                return messages_in(self.topic, answer)
            if self._has_vanished(answer, began, reasons):
                return []
            time.sleep(POLL_S)

    def lost(self, keys: Iterable[str]) -> Lost:
        """Return those of the keys that no message has, neither as its key or id nor as its body.

        With ``messages(topic, key=PATTERN)`` the key is what the pattern matches in the body. Raises UnprovenError if
        there are no keys, since a program without any acknowledgement proves nothing.
        """
        acknowledged = count_keys(keys)
        if not acknowledged:
            no_keys_text = f": {keys.no_keys_text}" if isinstance(keys, Acknowledged) else ""
            raise UnprovenError(
                f"no key was acknowledged, so this does not show whether {self.topic} loses messages{no_keys_text}"
            )
        begun_ns = time.monotonic_ns()
        stored = self._look_up(acknowledged)
        missing, incomplete = stored.missing(acknowledged), stored.acknowledged_more_often(acknowledged)
        count = len(acknowledged)
        if missing:
            elsewhere = self._elsewhere(acknowledged) if len(missing) == count else ""
            if doubt_text := elsewhere or stored.doubt_text(missing, count):
                raise UnprovenError(doubt_text)
        elif incomplete:
            raise UnprovenError(
                f"{len(incomplete)} of {count} keys ({incomplete[0]}, …) were acknowledged more often than "
                f"{self.topic} has messages with them, and several messages share a key: have "
                "the program print something unique, such as the message's id; or, if it prints some lines twice, "
                "use lost(set(keys))"
            )
        elif misplaced := stored.matched_elsewhere(acknowledged):
            raise UnprovenError(
                f"{len(misplaced)} of {count} keys ({misplaced[0]}, …) are found in {self.topic} only in a place where "
                "other messages have something else, such as a second key or an amount: have the program print "
                "something unique, such as the message's id, or set the place of the key with key=PATTERN"
            )
        elif overlooked := stored.overlooked_keys(keys):
            raise UnprovenError(
                f"{len(overlooked)} keys of messages ({overlooked[0]}, …) are in the program's output beside those "
                "that acknowledged= matches, and were not checked: for a batch use a pattern that matches "
                "each of its keys separately, or all of them with commas between them"
            )
        self._record(Reading(self.topic, begun_ns, time.monotonic_ns(), stored.places_of(acknowledged)))
        if not missing and isinstance(keys, Acknowledged) and keys.failure_text:
            raise UnprovenError(f"all acknowledged keys are in {self.topic}, but {keys.failure_text}")
        return self._explain(self.topic, missing, list(acknowledged)) if missing else Lost()

    def _look_up(self, acknowledged: Counter[str]) -> MessagesByKey:
        """Read until all keys are found, or until complete reads have lacked the same keys for long enough."""
        stored = self._read_once(self.topic, whole=False)[0]  # a proof of completeness may be slow
        if not stored.unconfirmed(acknowledged):
            return stored
        began = missing_since = time.monotonic()
        last_missing: list[str] | None = None
        while True:
            stored, answer = self._read_once(self.topic, whole=True)
            if not (missing := stored.unconfirmed(acknowledged)):
                return stored
            if reasons := answer["why"] or answer["doubts"]:
                last_missing = None
                if not answer["why"]:
                    reasons = [*reasons, f"{len(missing)} of {len(acknowledged)} keys were not found so far"]
                if self._has_vanished(answer, began, reasons):
                    return stored
            else:
                if missing != last_missing:
                    if last_missing is not None:
                        self._has_vanished(answer, began, ["the missing keys keep changing"])
                    last_missing, missing_since = missing, time.monotonic()
                if time.monotonic() >= missing_since + answer["standstill_s"]:
                    return stored
            time.sleep(POLL_S)

    def _read_once(self, topic: str, *, whole: bool) -> tuple[MessagesByKey, Mapping[str, Any]]:
        answer = self._ask({"do": "read", "topic": topic, "whole": whole})
        return MessagesByKey(topic, messages_in(topic, answer), self._key), answer

    def _has_vanished(self, answer: Mapping[str, Any], began: float, reasons: Sequence[str]) -> bool:
        """Return False while waiting may help. After that, return True if all nodes deny a topic that the lab has
        created, and else raise UnprovenError with the reasons."""
        waited_s = time.monotonic() - began
        if answer.get("missing") and not answer["created"]:
            if waited_s < answer["appears_s"]:
                return False
            raise UnprovenError(f"{reasons[0]}; there are {', '.join(self._others()) or 'none'}")
        if waited_s < (READ_S if answer.get("missing") else max(READ_S, answer["patience_s"])):
            return False
        if answer.get("missing") and not answer["doubts"]:
            return True
        raise UnprovenError(f"the read of {self.topic} is not proven complete: {'; '.join(reasons)}")

    def _elsewhere(self, acknowledged: Collection[str]) -> str:
        """Say that the program has sent its messages to another topic, if that is so: then they are not lost. Empty
        otherwise."""
        for topic in self._others():
            stored = self._read_once(topic, whole=False)[0]
            if count := len(acknowledged) - len(stored.missing(acknowledged)):
                return (
                    f"none of the {len(acknowledged)} keys is in {self.topic}, but {count} are in {topic}: "
                    f"use messages({topic!r})"
                )
        return ""

    def _others(self) -> list[str]:
        """Return the topics of applications, without this one and without those of the system."""
        names: list[str] = self._ask({"do": "other-topics", "topic": self.topic})["names"]
        return names
