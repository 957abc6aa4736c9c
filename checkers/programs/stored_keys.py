"""Looks up whether, where and how often a topic holds the messages that a user's producer reported as acknowledged."""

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
        """Return the stored messages of the ``wanted`` keys, by key. A key that no message has is left out."""
        return {key: self.keys[key] for key in wanted if key in self.keys}

    def separate(self, acknowledged: Iterable[str]) -> dict[str, list[str]]:
        """Return for each text that a producer printed the message keys in it. A batch such as "a,b" is split if the
        topic's keys show that the producer prints batches."""
        return separate(acknowledged, self.keys)

    def single_keys(self, printed: Mapping[str, int], consumers: Sequence[Consumer]) -> Counter[str]:
        """Return how often each key was printed, alone or in a batch. Keys that only the consumers know count, too."""
        has_batches = "," in "".join(printed)
        return single_keys(printed, {*self.keys, *handled_counts(consumers, self.keys)} if has_batches else ())

    def missing(self, acknowledged: Iterable[str]) -> list[str]:
        """Return the acknowledged keys that no message has; of a batch only its missing keys."""
        keys = dict.fromkeys(key for parts in self.separate(acknowledged).values() for key in parts)
        return [key for key in keys if key not in self.keys]

    def copies(self, acknowledged: Iterable[str]) -> dict[str, int]:
        """Return for each acknowledged key how many stored messages have it. A key that no message has is left out.

        A message may have several keys. They are counted in the field in which most keys are found, since the same text
        may mean something else in another one.
        """
        keys = [key for parts in self.separate(acknowledged).values() for key in parts if key in self.keys]
        usual = Counter(field for key in keys for field in self.keys[key].fields)

        def count_in_usual_field(counts: Mapping[int, int]) -> int:
            """Return a key's count in the field that has the most keys; among equal fields, its lowest count."""
            return counts[max(counts, key=lambda field: (usual[field], -counts[field]))]

        return {key: count_in_usual_field(self.keys[key].fields) for key in keys}

    def places(self, key: str) -> list[tuple[str, int]]:
        """Return the queue and the position of every message with a key."""
        return self.keys[key].places if key in self.keys else []

    def places_by_text(self, acknowledged: Iterable[str]) -> dict[str, dict[str, list[tuple[str, int]]]]:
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
        """Return the keys that were acknowledged several times, each with how many messages consumers can have received
        with it.

        That number is limited to the copies in the topic, unless consuming deletes messages (``removes``), so that the
        read lacks some. Keys that are left with one message are omitted.
        """
        copies = {} if removes else self.copies(acknowledged)
        counts = {key: min(count, copies.get(key, count)) for key, count in acknowledged.items()}
        return {key: count for key, count in counts.items() if count > 1}

    def were_passed(self, keys: Collection[str], handled: Iterable[str]) -> bool:
        """Return whether each of these keys is stored before a handled message of the same queue, which shows that the
        consumers went past it."""
        single = [key for parts in self.separate(keys).values() for key in parts]
        return len(self.passed(single, handled)) == len(single)

    def passed(self, keys: Iterable[str], handled: Iterable[str]) -> list[str]:
        """Return those of the single keys that are stored before a handled message of the same queue."""
        of_handled = (places for by_key in self.places_by_text(handled).values() for places in by_key.values())
        newest = dict(sorted(places[0] for places in of_handled if places))  # by queue, the highest position
        return [key for key in keys if any(offset < newest.get(queue, -1) for queue, offset in self.places(key))]
