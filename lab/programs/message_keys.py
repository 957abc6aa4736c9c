"""Finds the messages of a topic that belong to given keys, and decides whether a missing key proves a loss. Pure."""

import re
from collections import Counter
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import Final

from lab.errors import PlanError
from lab.programs.program_output import Acknowledged, words_in
from nodes.client.messages import Message

SHOWN: Final = 60
SHARE_MIN: Final = 0.25
"""From this share of the keys on, a pattern (several messages with the same key, keys in another place) is taken for
intended, and below it for chance."""
REPEATS_MAX: Final = 5
"""A program may print the key of one message so often: to several logs, or again after restarts."""
DELIMITERS: Final = " \t.,;:[](){}<>'\""
"""Characters that surround keys in a line of output and do not belong to them."""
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


def is_among(text: str, keys: Container[str]) -> bool:
    """Return whether an acknowledged text is one of these keys, or a batch of them with commas between them."""
    return text in keys or ("," in text and all(part in keys for part in _parts(text)))


def _parts(text: str) -> list[str]:
    return [part.strip(DELIMITERS) for part in text.split(",")]


def separate(texts: Iterable[str], known: Container[str]) -> dict[str, list[str]]:
    """Return for each printed text the keys that it names, given the keys that are `known` from elsewhere.

    A program may print the keys of a batch as one text, with commas between them. If few of the texts with a known part
    consist of known parts only, the commas are taken for something else, and the whole texts count as keys.
    """
    texts = list(texts)
    batches = {text: _parts(text) for text in texts if text not in known and "," in text.strip(DELIMITERS)}
    partly_known = [parts for parts in batches.values() if any(part in known for part in parts)]
    complete = sum(all(part in known for part in parts) for parts in partly_known)
    are_batches = complete > 0 and complete >= len(partly_known) * SHARE_MIN
    return {text: batches.get(text, [text]) if are_batches else [text] for text in texts}


def single_keys(printed: Mapping[str, int], known: Container[str]) -> Counter[str]:
    """Return how often each key was printed, alone or in a batch; see `separate`."""
    counts = Counter[str]()
    for text, keys in separate(printed, known).items():
        for key in keys:
            counts[key] += printed[text]
    return counts


def found_too_seldom(acknowledged: Mapping[str, int], found: Mapping[str, int]) -> list[str]:
    """Return the keys that were found, but less often than they were acknowledged, if messages share keys.

    That is assumed if many of the keys that were acknowledged several times were also found several times. It is not so
    for a program that merely prints each line twice: then only messages that were sent again are found several times.
    """
    repeated = [key for key, count in acknowledged.items() if count > 1 and found.get(key)]
    are_shared = sum(found[key] > 1 for key in repeated) >= len(repeated) * SHARE_MIN
    too_seldom = (key for key in repeated if found[key] < acknowledged[key])
    return [key for key in too_seldom if are_shared or acknowledged[key] > REPEATS_MAX]


class MessagesByKey:
    """The messages of one topic by their keys. With a ``pattern`` the keys are what it matches in a message's body;
    without one they are the message's keys, its ids and its whole body."""

    def __init__(self, topic: str, messages: Sequence[Message], pattern: re.Pattern[str] | None) -> None:
        self.topic = topic
        self.messages = messages
        self._pattern = pattern
        self._by_key: dict[str, list[Message]] = {}
        self._places: dict[str, Counter[int]] = {}  # how many messages have a key in each position
        for message in messages:
            placed_keys = [(place, key) for place, key in self._keys(message) if key]
            for key in {key for _, key in placed_keys}:
                self._by_key.setdefault(key, []).append(message)
            for place, key in set(placed_keys):
                self._places.setdefault(key, Counter())[place] += 1

    def __iter__(self) -> Iterator[str]:
        return iter(self._by_key)

    def missing(self, acknowledged: Iterable[str]) -> list[str]:
        """Return the acknowledged keys that no message has; of a batch (see `separate`) only its missing keys."""
        keys = dict.fromkeys(key for parts in self.separate(acknowledged).values() for key in parts)
        return [key for key in keys if key not in self._by_key]

    def copies(self, acknowledged: Iterable[str]) -> dict[str, int]:
        """Return how many messages have each of the acknowledged keys that any has. They are counted in the position in
        which most keys are found, since the same text may mean something else in another one."""
        keys = [key for parts in self.separate(acknowledged).values() for key in parts if key in self._places]
        usual = Counter(place for key in keys for place in self._places[key])
        places = {key: self._places[key] for key in keys}
        return {key: counts[max(counts, key=lambda at: (usual[at], -counts[at]))] for key, counts in places.items()}

    def mentioned(self, keys: Iterable[str]) -> list[str]:
        """Return the keys that are a word in the body of any message."""
        words = {word for message in self.messages for word in words_in(_text(message))}
        return [key for key in keys if key in words]

    def unconfirmed(self, acknowledged: Counter[str]) -> list[str]:
        """Return the acknowledged keys for which a further message could change the result."""
        doubtful = (*self.acknowledged_more_often(acknowledged), *self.matched_elsewhere(acknowledged))
        return [*self.missing(acknowledged), *doubtful]

    def places_of(self, acknowledged: Iterable[str]) -> dict[str, dict[str, list[tuple[str, int]]]]:
        """Return for each acknowledged text the keys that it names, and for each of them the queue and the offset of
        every message with it."""
        return {
            text: {
                key: [
                    (f"{self.topic}/{message.broker_name}/{message.queue_id}", message.queue_offset)
                    for message in self._by_key.get(key, ())
                ]
                for key in keys
            }
            for text, keys in self.separate(acknowledged).items()
        }

    def separate(self, acknowledged: Iterable[str]) -> dict[str, list[str]]:
        """Return for each acknowledged text the keys that it names; see the function `separate`."""
        return separate(acknowledged, self._by_key)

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
        return found_too_seldom(single_keys(acknowledged, found), found)

    def are_shared(self, acknowledged: Mapping[str, int]) -> bool:
        """Return whether different messages have the same keys, so that a second one with a key is no duplicate."""
        shared = sum(
            count > REPEATS_MAX or (count > 1 and len({message.body for message in self._by_key.get(key, ())}) > 1)
            for key, count in acknowledged.items()
        )
        return shared > 0 and shared >= len(acknowledged) * SHARE_MIN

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
