"""Measures how far a user's consumers have got: compares the ids that they print with the topic and its offsets."""

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from msgspec.structs import replace

from checkers.programs.groups import Share, shares_of, states_of
from checkers.programs.handling import skipped_at_start, unhandled_keys
from checkers.programs.keys import keys_text, possible_keys, printing_times_by_key, split_batch
from checkers.programs.observations import ConsumerStop, GroupState, TopicReading
from checkers.programs.pending import may_be_pending
from checkers.programs.stored_keys import StoredKeys
from lab.apps.programs.dead_letters import note_dead_letters
from lab.apps.programs.handling import await_handling, waiting_text
from lab.apps.programs.messages import READ_S
from lab.apps.programs.program import Program
from lab.apps.programs.program_cluster import ProgramCluster
from lab.apps.programs.program_output import compiled
from lab.apps.programs.topic_copy import TopicCopy
from lab.show import Show, Silent

POLL_S: Final = 0.5
TOLD_AFTER_S: Final = 3.0
"""A wait for a program is announced when it has lasted so long."""
FIRST_KEYS_NS: Final = 3_000_000_000
WORD: Final = r"[\w.-]+"
"""Finds the keys in the bodies of a test that has not yet given their pattern."""


@dataclass(frozen=True, slots=True)
class Standing:
    """The keys of a ``share`` that were acknowledged at one moment, and what the brokers said just afterwards."""

    share: Share[Program]
    groups: Sequence[GroupState]
    stored: StoredKeys | None  # None unless the places of the keys can be compared with the groups' positions

    def is_committed(self, key: str) -> bool:
        """Return whether the positions show that no group gets this key again."""
        places = [] if self.stored is None else self.stored.places(key)
        return bool(places) and not any(may_be_pending(group, places) for group in self.groups)

    def uncommitted(self, keys: Iterable[str]) -> list[str]:
        """Return those of the keys that the positions show a group to get again."""
        return [key for key in keys if self.stored and self.stored.places(key) and not self.is_committed(key)]

    @property
    def is_certain(self) -> bool:
        """Whether a delivered message inside the pending ranges is uncommitted. After acknowledgements out of order,
        NATS tells only between which messages the others lie."""
        return all(group.is_exact or group.held is None for group in self.groups)

    def in_hand(self) -> int | None:
        """Return how many unhandled messages the consumers have fetched at least; None if the brokers cannot tell."""
        if not self.groups or any(group.held is None for group in self.groups):
            return None
        undelivered = sum(group.unacknowledged - (group.held or 0) for group in self.groups)
        return len(unhandled_keys(self.share.keys, self.share.consumers)) - undelivered

    def given_up(self, ignored: Collection[str] = ()) -> list[str]:
        """Return the keys that were committed at that moment, and are unhandled even now. Without positions only their
        number is known, and the oldest unhandled keys stand for them."""
        missing = [key for key in unhandled_keys(self.share.keys, self.share.consumers) if key not in ignored]
        if self.stored is not None or not self.groups:
            return list(filter(self.is_committed, missing))
        return missing[: max(0, len(missing) - sum(group.unacknowledged for group in self.groups))]


@dataclass(frozen=True, slots=True)
class Progress:
    """A topic with its running programs. ``key`` is the pattern that finds a key in a message's body."""

    cluster: ProgramCluster
    topic: str
    key: str | None
    producers: Sequence[Program]
    consumers: Sequence[Program]
    show: Show = field(default_factory=Silent)

    def announcer(self, timeout_s: float, awaited: str) -> Callable[[], None]:
        """Return the function that a wait calls in each round. It tells the user once what is ``awaited``."""
        began_s = time.monotonic()
        texts = [awaited]

        def tell() -> None:
            if texts and time.monotonic() >= began_s + TOLD_AFTER_S:
                self.show.line(f"waiting up to {timeout_s:.0f} s for {texts.pop()}")

        return tell

    def acknowledged_ns(self) -> dict[str, int]:
        """Return when each key, or each batch of them, was first acknowledged."""
        texts = self._acknowledged_texts()
        return dict(zip(texts, map(self.cluster.recording.key_times_ns().__getitem__, texts), strict=True))

    def _acknowledged_texts(self) -> dict[str, int]:
        return dict.fromkeys(chain(*(list(producer.times) for producer in self.producers)), 1)

    def standings(self) -> list[Standing]:
        """Ask the brokers, and return the present standing of each share of the keys."""
        recording = self.cluster.recording
        texts = self._acknowledged_texts()
        answer = recording.ask_pending(self.topic)
        groups = answer.groups if answer else ()
        has_positions = bool(groups) and all(group.ranges is not None for group in groups)
        stored = self._stored(texts, timeout_s=0) if has_positions or len(self.consumers) > 1 else None
        found = stored or StoredKeys({})
        memberships = recording.ask_groups(self.topic, self.consumers).memberships
        own = tuple(one.group for one in memberships)  # the topic may have further groups, such as abandoned ones
        shares = shares_of(found.single_keys(texts, self.consumers), self.consumers, memberships, found)
        return [
            Standing(one, states_of(one.groups or own, groups), stored if has_positions else None) for one in shares
        ]

    def missing(self, texts: Collection[str]) -> list[str] | None:
        """Return the keys in these acknowledged texts that the topic lacks; None if no read can tell."""
        return None if (stored := self._stored(texts)) is None else stored.missing(texts)

    def await_stored(self, timeout_s: float) -> list[str]:
        """Wait until the topic has the keys that are acknowledged now, and return those that it lacks after that."""
        texts = self.acknowledged_ns()
        deadline = time.monotonic() + timeout_s
        tell = self.announcer(timeout_s, f"acknowledged keys that {self.topic} lacks")
        while (missing := self.missing(texts)) and time.monotonic() < deadline:
            tell()
            time.sleep(POLL_S)
        return missing or []

    def await_outbox(self, timeout_s: float) -> list[str]:
        """Give the restarted producer time to send what it had reported before its last crash. The wait ends when it
        prints a missing key again, since further new messages would hide the loss of the old ones. Return the
        keys that are missing then, if it has begun to use earlier keys again."""
        (producer,) = self.producers
        earlier = self.cluster.recording.so_far().judged_producer([producer.name]).acknowledged
        deadline = time.monotonic() + timeout_s
        missing: list[str] | None = None
        later: set[str] = set()
        tell = self.announcer(timeout_s, f"the keys that {producer.name} had reported before its crash")
        while time.monotonic() < deadline and not producer.ended:
            tell()
            if (missing := self.missing(earlier.counts)) is None:
                missing = unhandled_keys(earlier.counts, self.consumers) if self.consumers else []
            lines = producer.acknowledged_lines[len(earlier.lines) :]
            later = set(possible_keys(text for line in lines for text in line))
            if not missing or not later.isdisjoint(missing):
                break
            time.sleep(POLL_S)
        return missing if missing and not later.isdisjoint(earlier.counts) else []

    def await_new_key(self, timeout_s: float) -> list[str]:
        """Wait until any of the first new keys of the restarted producer has arrived, and return them if none has in
        time. The others are not awaited, since an outbox may hold some until a further restart."""
        (producer,) = self.producers
        deadline = time.monotonic() + timeout_s
        tell = self.announcer(timeout_s, f"a new key of {producer.name} to arrive")
        while True:
            tell()
            so_far = self.cluster.recording.so_far()
            earlier = so_far.judged_producer([producer.name]).acknowledged.counts
            printed = so_far.program(producer.name)
            times_ns = printed.acknowledged.first_ns
            new = [text for text in times_ns if text not in earlier]
            first = [text for text in new if times_ns[text] - times_ns[new[0]] < FIRST_KEYS_NS]
            repeated = printed.printed_again
            resumes_from_checkpoint = repeated and next(iter(earlier)) not in repeated and not producer.ended
            if self._has_any(first, earlier) if first else not resumes_from_checkpoint:
                return []
            if time.monotonic() >= deadline:
                return first
            time.sleep(POLL_S)

    def _has_any(self, texts: Collection[str], earlier: Collection[str]) -> bool:
        """Return whether any of these keys is stored or handled, or whether nothing can tell. The ``earlier`` ones show
        where messages have their keys."""
        if (stored := self._stored([*earlier, *texts])) is not None:
            return bool(stored.copies(texts))
        keys = set(possible_keys(texts))
        return not self.consumers or len(unhandled_keys(keys, self.consumers)) < len(keys)

    def await_handled(self, timeout_s: float, *, with_pending: bool) -> list[str]:
        """Wait until the consumers have handled the keys that they have committed, and ``with_pending`` all others that
        are acknowledged now. Return those that are left when none was handled for the timeout."""
        so_far = self.cluster.recording.so_far()
        producer = so_far.program(*(one.name for one in self.producers))
        times_ns = printing_times_by_key(producer.acknowledged.first_ns)
        for standing in self.standings() if self.consumers else ():
            share = standing.share
            missing = unhandled_keys(share.keys, share.consumers)
            at_start = set(skipped_at_start(missing, share.printing_times(times_ns), share.consumers))
            awaited = so_far.keys_to_handle(missing if with_pending else standing.given_up(at_start), producer)
            if left := self.without_dead_letters(
                await_handling(awaited, share.consumers, min(TOLD_AFTER_S, timeout_s))
            ):
                self.show.line(waiting_text(keys_text(left), timeout_s))
                left = await_handling(left, share.consumers, timeout_s, renews=True, show=self.show)
                if left := self.without_dead_letters(left):
                    return left
        return []

    def await_dropped(self, timeout_s: float) -> list[str]:
        """Return the keys that the last stop of a consumer is proven to have dropped, so that no longer wait can help.

        It had committed them, and made no write for at least one. So it could get that again only from a position of
        its own, and would then handle it before a message that was sent after the stop.
        """
        recording = self.cluster.recording
        stops = (note for note in reversed(recording.notes) if isinstance(note, ConsumerStop))
        if (stop := next(stops, None)) is None or stop.write is None or not stop.write.is_unwritten:
            return []
        if not recording.faults or recording.faults[-1].id != stop.fault:
            return []
        committed = set(stop.write.committed)
        tell = self.announcer(timeout_s, f"{stop.program} to catch up")
        deadline = time.monotonic() + timeout_s
        while committed and time.monotonic() < deadline:
            standing = next(one for one in self.standings() if stop.program in (p.name for p in one.share.consumers))
            share = standing.share
            dropped = [key for key in standing.given_up() if key in committed]
            times_ns = printing_times_by_key(self.acknowledged_ns())
            later = [key for key in share.keys if times_ns.get(key, 0) > stop.t_ns]
            if not dropped or len(unhandled_keys(later, share.consumers)) < len(later):
                return self.without_dead_letters(await_handling(dropped, share.consumers, TOLD_AFTER_S, renews=True))
            tell()
            time.sleep(POLL_S)
        return []

    def without_dead_letters(self, missing: Sequence[str]) -> list[str]:
        """Record which of these unhandled keys are dead letters, and return the others."""
        dead = {key for seen in note_dead_letters(self.cluster, self.topic, self.key, missing) for key in seen.keys}
        return [key for key in missing if key not in dead]

    def reading(self) -> TopicReading:
        """Return how often, and where, the topic has the acknowledged keys now."""
        texts = self.acknowledged_ns()
        stored = self._stored(texts, copy=TopicCopy(self.topic))  # the verdict rests on it, so all is read anew
        reading = TopicReading(t_ns=time.monotonic_ns(), topic=self.topic, counts_copies=True)
        if stored is None:
            return replace(reading, removes=True, doubt="not all messages could be read before the producer's crash")
        return replace(reading, keys=stored.only(possible_keys(texts)))

    def _stored(
        self, texts: Collection[str], timeout_s: float = READ_S, copy: TopicCopy | None = None
    ) -> StoredKeys | None:
        """Read what the recording's copy of the topic lacks, or another ``copy``. Return None if that fails, if
        consumers remove the messages, or if they show none of these keys."""
        copy = copy or self.cluster.recording.copy_of(self.topic)
        messages = self.cluster.messages(self.topic, key=self.key)
        if not messages.read_into(copy, timeout_s, has_consumers=bool(self.consumers)):
            return None
        for pattern in dict.fromkeys([self.key, self.key or WORD]):
            stored = copy.by_key(compiled("key", pattern))
            if any(key in stored.keys for text in texts for key in (text, *split_batch(text))):
                return stored
        return None
