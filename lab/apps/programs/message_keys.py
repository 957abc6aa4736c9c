"""Matches the message ids that an application printed with a topic's messages, and decides if a missing one is lost."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from checkers.programs.keys import DELIMITERS, SHARE_MIN, keys_found_too_seldom, possible_keys, single_keys
from checkers.programs.observations import KeyMessages
from checkers.programs.stored_keys import StoredKeys
from lab.apps.programs.program_output import Acknowledged, words_in
from lab.errors import PlanError
from nodes.client.messages import Message

SHOWN: Final = 60
ONLY_KEY: Final = -1
"""The position that stands for a key that is the whole of a field, and not one of several."""


def count_keys(keys: Iterable[object]) -> Counter[str]:
    """Return how often each key was acknowledged. Raises PlanError for values that cannot be keys."""
    if isinstance(keys, str | bytes):
        raise PlanError("lost() takes a list of keys, not one text")
    texts = [key.decode(errors="replace") if isinstance(key, bytes) else str(key or "") for key in keys]
    if not all(texts):
        raise PlanError("lost() was given an empty key: check what the program acknowledges")
    counts = Counter(texts)
    if isinstance(keys, Acknowledged):  # the test may have added keys to this list, or taken some out
        return Counter({key: max(count, keys.counts[key]) for key, count in counts.items()})
    return counts


def place_of(message: Message) -> tuple[str, int]:
    """Return a message's queue as TOPIC/PARTITION/NUMBER, and its position there."""
    return f"{message.topic}/{message.broker_name}/{message.queue_id}", message.queue_offset


class _DescribedKeys(Mapping[str, KeyMessages]):
    """Describes the messages of a key only when that is asked for, since most keys of a topic are ids and bodies."""

    def __init__(self, by_key: Mapping[str, Sequence[Message]], fields: Mapping[str, dict[int, int]]) -> None:
        self._by_key = by_key
        self._fields = fields

    def __getitem__(self, key: str) -> KeyMessages:
        messages = self._by_key[key]
        places = list(map(place_of, messages))
        return KeyMessages(places, self._fields[key], len({one.body for one in messages}))

    def __contains__(self, key: object) -> bool:
        return key in self._by_key

    def __iter__(self) -> Iterator[str]:
        return iter(self._by_key)

    def __len__(self) -> int:
        return len(self._by_key)


class MessagesByKey(StoredKeys):
    """The messages of one topic by their keys. With a ``pattern`` the keys are what it matches in a message's body;
    without one they are the message's keys, its ids and its whole body."""

    def __init__(self, topic: str, messages: Sequence[Message], pattern: re.Pattern[str] | None) -> None:
        self.topic = topic
        self.messages: list[Message] = []
        self._pattern = pattern
        self._by_key: dict[str, list[Message]] = {}
        self._places: dict[str, dict[int, int]] = {}  # how many messages have a key in each position
        super().__init__(_DescribedKeys(self._by_key, self._places))
        self.add(messages)

    def add(self, messages: Sequence[Message]) -> None:
        """Take further messages of the topic."""
        self.messages += messages
        for message in messages:
            placed_keys = [(place, key) for place, key in self._keys(message) if key]
            for key in {key for _, key in placed_keys}:
                self._by_key.setdefault(key, []).append(message)
            for place, key in set(placed_keys):
                counts = self._places.setdefault(key, {})  # a Counter for each key would take several times as long
                counts[place] = counts.get(place, 0) + 1

    def mentioned(self, keys: Iterable[str]) -> list[str]:
        """Return the keys that are a word in the body of any message."""
        words = {word for message in self.messages for word in words_in(_text(message))}
        return [key for key in keys if key in words]

    def reused_id(self, acknowledged: Iterable[str]) -> str | None:
        """Return an id for deduplication that the message of an acknowledged key shares with a message that lacks this
        key. The broker has stored the later one only because it had forgotten that id."""
        first: dict[str, Message] = {}
        wanted = set(possible_keys(acknowledged))
        for message in self.messages:
            if (id_ := message.deduplication_id) and (earlier := first.setdefault(id_, message)) is not message:
                keys = wanted & self._keys_beside_id(earlier)
                if keys and keys.isdisjoint(self._keys_beside_id(message)):
                    return id_
        return None

    def _keys_beside_id(self, message: Message) -> set[str]:
        header = [] if self._pattern else [message.deduplication_id]
        return set(Counter(key for _, key in self._keys(message)) - Counter(header))

    def unconfirmed(self, acknowledged: Counter[str]) -> list[str]:
        """Return the acknowledged keys for which a further message could change the result."""
        doubtful = (*self.acknowledged_more_often(acknowledged), *self.matched_elsewhere(acknowledged))
        return [*self.missing(acknowledged), *doubtful]

    def overlooked_keys(self, keys: Iterable[object]) -> list[str]:
        """Return keys of stored messages that the program printed beside acknowledged keys, and that the pattern did
        not find.

        For a batch the pattern may find the first key only. A few such words are ignored: they may be anything, such as
        the number of the next order.
        """
        if not isinstance(keys, Acknowledged):
            return []
        taken = {word for key in keys for word in (key, *words_in(key))}
        acknowledged_ids = {message.message_id for word in taken for message in self._by_key.get(word, ())}
        named = keys.other_words - taken
        overlooked = sorted(
            word
            for word in named
            if any(message.message_id not in acknowledged_ids for message in self._by_key.get(word, ()))
        )
        return overlooked if len(overlooked) >= len(keys) * SHARE_MIN else []

    def acknowledged_more_often(self, acknowledged: Counter[str], removed: Counter[str] | None = None) -> list[str]:
        """Return the shared keys that were acknowledged more often than there are messages with them. `removed` counts
        the messages that consumers have taken out of the topic."""
        found = Counter(removed)
        for key, messages in self._by_key.items():
            found[key] += len({message.message_id for message in messages})
        return keys_found_too_seldom(single_keys(acknowledged, found), found)

    def matched_elsewhere(self, acknowledged: Iterable[str]) -> list[str]:
        """Return the keys that are found only in a position in which most other keys are not found. If user 5 is stored
        beside order 17, the number 5 would otherwise hide that order 5 is lost.

        The result is empty if some messages belong to several orders: then the later positions hold just such keys,
        each of them once.
        """
        places = {key: set(self._places[key]) for key in acknowledged if key in self._places}
        usual = Counter(place for key_places in places.values() for place in key_places - {ONLY_KEY}).most_common(1)
        if not usual:
            return []
        usual_places = {usual[0][0], ONLY_KEY}
        elsewhere = [key for key, key_places in places.items() if key_places.isdisjoint(usual_places)]
        keys_elsewhere = sum(1 for key_places in self._places.values() if key_places.keys() - usual_places)
        once = sum(1 for key in elsewhere if len(self._by_key[key]) == 1)
        return (
            elsewhere if len(elsewhere) <= len(places) * SHARE_MIN and once < keys_elsewhere * (1 - SHARE_MIN) else []
        )

    def doubt_text(self, missing: Sequence[str], checked: int) -> str:
        """Say why the missing keys do not prove a loss, for example because the pattern matches more than the key.
        Empty if they do prove it."""
        if garbled := next((key for key in missing if "\ufffd" in key), None):
            return (
                f"the program printed {garbled!r} in an encoding that is not UTF-8: set LC_ALL=C.UTF-8, for Java also "
                "-Dfile.encoding=UTF-8 -Dstdout.encoding=UTF-8"
            )
        if inexact := next((key for key in missing if key.strip(DELIMITERS) in self._by_key), None):
            return (
                f"{inexact!r} is not a key of {self.topic}, but {inexact.strip(DELIMITERS)!r} is: the pattern "
                r"acknowledged= matches more than the key; r'([\w-]+)' would not. If a line has several keys, "
                "match all of them: r'(.+)'"
            )
        if self._pattern is not None:
            if body_error := next((message.body_error for message in self.messages if message.body_error), None):
                return f"not every body in {self.topic} can be read: {body_error}"
            if self.messages and not self._by_key:
                return (
                    f"key={self._pattern.pattern!r} finds nothing in any of the {len(self.messages)} messages of "
                    f"{self.topic}; the first is {_text(self.messages[0])[:SHOWN]!r}"
                )
        elif self.messages and len(missing) == checked:
            part = next((word for word in words_in(missing[0]) if word in self._by_key), None)
            remedy = (
                f"set its place in the body with messages({self.topic!r}, key=PATTERN), or --key"
                if part is None
                else rf"{part!r} is one: let the first group of acknowledged= match only that, as in r'placed (\S+)'"
            )
            return (
                f"none of the {checked} keys ({missing[0]}, …) is the key, the id or the body of any of the "
                f"{len(self.messages)} messages of {self.topic}: either all are lost, or the key is in another place; "
                f"{remedy}"
            )
        return ""

    def _keys(self, message: Message) -> Iterator[tuple[int, str]]:
        """Yield each key of a message with its position among the keys."""
        body = _text(message)
        if self._pattern is not None:
            for place, match in enumerate(self._pattern.finditer(body)):
                yield place, match[1] if self._pattern.groups else match[0]
            return
        yield from enumerate(message.keys)
        # a single key with a blank in it looks like two keys
        for key in (message.properties.get("KEYS", ""), message.message_id, message.offset_message_id, body.strip()):
            yield ONLY_KEY, key


def _text(message: Message) -> str:
    return message.body.decode(errors="replace")
