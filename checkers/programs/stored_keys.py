"""Answers which acknowledged keys a read of a topic has found, where, and how often."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from checkers.programs.handling import handled_counts
from checkers.programs.keys import REPEATS_MAX, SHARE_MIN, separate, single_keys
from checkers.programs.observations import KeyMessages
from checkers.programs.output import Consumer


class StoredKeys:
    """The keys of the messages of one topic."""

    def __init__(self, keys: Mapping[str, KeyMessages]) -> None:
        self.keys = keys

    def __iter__(self) -> Iterator[str]:
        return iter(self.keys)

    def only(self, wanted: Iterable[str]) -> dict[str, KeyMessages]:
        """Return the messages of those of these keys that any has."""
        return {key: self.keys[key] for key in wanted if key in self.keys}

    def separate(self, acknowledged: Iterable[str]) -> dict[str, list[str]]:
        """Return for each acknowledged text the keys that it names; see the function `separate`."""
        return separate(acknowledged, self.keys)

    def single_keys(self, printed: Mapping[str, int], consumers: Sequence[Consumer]) -> Counter[str]:
        """Return how often each key was printed, alone or in a batch. Keys that only the consumers know count, too."""
        return single_keys(printed, {*self.keys, *handled_counts(consumers, self.keys)})

    def missing(self, acknowledged: Iterable[str]) -> list[str]:
        """Return the acknowledged keys that no message has; of a batch only its missing keys."""
        keys = dict.fromkeys(key for parts in self.separate(acknowledged).values() for key in parts)
        return [key for key in keys if key not in self.keys]

    def copies(self, acknowledged: Iterable[str]) -> dict[str, int]:
        """Return how many messages have each of the acknowledged keys that any has. They are counted in the position in
        which most keys are found, since the same text may mean something else in another one."""
        keys = [key for parts in self.separate(acknowledged).values() for key in parts if key in self.keys]
        usual = Counter(field for key in keys for field in self.keys[key].fields)
        fields = {key: self.keys[key].fields for key in keys}
        return {key: counts[max(counts, key=lambda at: (usual[at], -counts[at]))] for key, counts in fields.items()}

    def places(self, key: str) -> list[tuple[str, int]]:
        """Return the queue and the position of every message with a key."""
        return self.keys[key].places if key in self.keys else []

    def places_of(self, acknowledged: Iterable[str]) -> dict[str, dict[str, list[tuple[str, int]]]]:
        """Return for each acknowledged text the keys that it names, each with its `places`."""
        return {text: {key: self.places(key) for key in keys} for text, keys in self.separate(acknowledged).items()}

    def are_shared(self, acknowledged: Mapping[str, int]) -> bool:
        """Return whether different messages have the same keys, so that a second one with a key is no duplicate."""
        shared = sum(
            count > REPEATS_MAX or (count > 1 and key in self.keys and self.keys[key].bodies > 1)
            for key, count in acknowledged.items()
        )
        return shared > 0 and shared >= len(acknowledged) * SHARE_MIN

    def repeated(self, acknowledged: Mapping[str, int], *, removes: bool) -> dict[str, int]:
        """Return the keys that may stand for several messages, each with the number that consumers can have got. With
        ``removes`` the read lacks the messages that they have taken."""
        copies = {} if removes else self.copies(acknowledged)
        counts = {key: min(count, copies.get(key, count)) for key, count in acknowledged.items()}
        return {key: count for key, count in counts.items() if count > 1}

    def were_passed(self, keys: Collection[str], handled: Iterable[str]) -> bool:
        """Return whether each of these keys is stored before a handled one of its queue."""

        def places(texts: Iterable[str]) -> list[list[tuple[str, int]]]:
            return [of_key for of_text in self.places_of(texts).values() for of_key in of_text.values()]

        newest = dict(sorted(place for of_key in places(handled) for place in of_key[:1]))
        return all(any(offset < newest.get(queue, -1) for queue, offset in of_key) for of_key in places(keys))
