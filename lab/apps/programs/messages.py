"""`Cluster.messages()`: reads a topic for a Python test, and finds the acknowledged messages that are missing there.

An incomplete read proves nothing, neither a loss nor its absence: it raises UnprovenError.
"""

import re
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from checkers.programs.keys import is_among, single_keys
from checkers.programs.observations import TAKEN, TopicReading
from lab.apps.control.request import Ask
from lab.apps.control.topic_requests import ListOtherTopics, ReadTopic, TopicRead
from lab.apps.programs.application_history import Reading
from lab.apps.programs.message_keys import MessagesByKey, count_keys
from lab.apps.programs.program_output import Acknowledged, compiled
from lab.apps.programs.topic_copy import TopicCopy, messages_of
from lab.errors import UnprovenError
from nodes.client.messages import Message

READ_S: Final = 30.0
POLL_S: Final = 0.2
WITH_CONSUMERS: Final = (
    "To test such a program, run its consumer too, and let it print each key that it has handled: lab try --consumer "
    "COMMAND --handled PATTERN, or unhandled() in a test"
)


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

Explain = Callable[[str, Sequence[str], Sequence[str]], Lost]


class Messages:
    """The messages of one topic. They are read again at each use."""

    def __init__(
        self,
        topic: str,
        key: str | None,
        wires: object,
        ask: Ask,
        explain: Explain,
        record: Callable[[Reading], None] = lambda reading: None,
        handled: Callable[[], Collection[str]] = frozenset,
        standstill: Callable[[str], str] = lambda program: "",
        behaviours: Callable[[str], Mapping[str, Sequence[str]]] = lambda topic: {},
        sent: Callable[[str], Collection[str]] = lambda topic: (),
    ) -> None:
        """``wires`` is not used. ``handled`` returns the keys that consumers have handled. ``standstill`` takes the
        name of a program, and says why it is not shown to go on after a fault, or returns an empty string.
        ``behaviours`` takes a topic, and returns what the programs' connections show about it. ``sent`` takes a topic,
        and returns the keys, ids and bodies that the test's own producer has sent there."""
        self._key = compiled("key", key)
        self._handled = handled
        self._standstill = standstill
        self._behaviours = behaviours
        self._sent = sent
        self._last = MessagesByKey(topic, (), None)
        self.is_never_complete = False
        """Whether the last call of `lost` has found that no read can show all messages that the topic has had."""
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
            answer = self._ask(ReadTopic(self.topic, whole=bool(whole)))
            if answer.final:
                raise UnprovenError(f"not all messages of {self.topic} can be read: {answer.final}")
            if not (reasons := answer.why or (answer.doubts if whole else [])):
                return messages_of(self.topic, answer.messages)
            if self._has_vanished(answer, began, reasons):
                return []
            time.sleep(POLL_S)

    def lost(self, keys: Iterable[str]) -> Lost:
        """Return those of the keys that no message has, neither as its key or id nor as its body.

        With ``messages(topic, key=PATTERN)`` the key is what the pattern matches in the body. Raises UnprovenError if
        there are no keys, since a program without any acknowledgement proves nothing. Where consumers remove messages,
        the keys that a program has printed as ``handled`` are not missing.
        """
        missing, checked = self.missing_and_checked(keys)
        printed = None if missing or not isinstance(keys, Acknowledged) else keys
        if printed is not None and (problem := printed.failure_text or self._standstill(printed.program)):
            raise UnprovenError(f"all acknowledged keys are in {self.topic}, but {problem}")
        return self._explain(self.topic, missing, checked) if missing else Lost()

    def missing_and_checked(self, keys: Iterable[str]) -> tuple[list[str], list[str]]:
        """Return the keys that `lost` returns, without an explanation, and all that were looked for."""
        acknowledged = count_keys(keys)
        if not acknowledged:
            no_keys_text = f": {keys.no_keys_text}" if isinstance(keys, Acknowledged) else ""
            raise UnprovenError(
                f"no key was acknowledged, so this does not show whether {self.topic} loses messages{no_keys_text}"
            )
        begun_ns = time.monotonic_ns()
        stored, final = self._look_up(acknowledged)
        bypass = ""
        if not final and stored.missing(acknowledged):
            behaviours = self._behaviours(self.topic)
            bypass = "" if stored.messages else next(iter(behaviours.get("bypasses", ())), "")
            final = bypass or next(iter(behaviours.get("removes", ())), "")
        self._last = stored
        self.is_never_complete = bool(final)
        taken = single_keys(Counter(self._handled()), acknowledged) if final else Counter[str]()
        count = len(single_keys(acknowledged, {*stored, *taken}))
        incomplete = stored.acknowledged_more_often(acknowledged, taken)
        removed = _removed(stored, acknowledged, taken) if taken else set()
        acknowledged = Counter({key: times for key, times in acknowledged.items() if key not in removed})
        missing = stored.missing(acknowledged)
        places = stored.places_by_text(acknowledged)
        places |= {key: {key: [(f"{self.topic}/{TAKEN}/0", at)]} for at, key in enumerate(removed)}
        if missing:
            if bypass and (place_text := self._elsewhere(missing, acknowledged)):
                raise UnprovenError(place_text)
            if final:
                named = ", ".join(missing if len(missing) <= 3 else [missing[0], "…", missing[-1]])
                unseen = f"{len(missing)} of {count} keys ({named}) were not found in {self.topic}"
                self._record(Reading(self.topic, begun_ns, time.monotonic_ns(), places, doubt=final))
                raise UnprovenError(f"{unseen}, and need not be lost: {final}. {WITH_CONSUMERS}")
            if doubt_text := self._doubt_about_loss(stored, missing, acknowledged, count):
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
        elif reused := stored.reused_id(acknowledged):
            raise UnprovenError(
                f"messages with different keys have the same id for deduplication ({reused!r}), so the brokers would "
                "have dropped the later one if it had come sooner: derive the id from the key, not from a counter"
            )
        self._record(Reading(self.topic, begun_ns, time.monotonic_ns(), places))
        return missing, list(single_keys(acknowledged, {*stored}))

    def duplicates(self, keys: Iterable[str]) -> list[str]:
        """Return those of the keys that more than one message has. Raises UnprovenError unless the read is proven
        complete."""
        stored = MessagesByKey(self.topic, self.read(whole=True), self._key)
        return [key for key, count in stored.copies(count_keys(keys)).items() if count > 1]

    def last_seen(self, keys: Collection[str]) -> set[str]:
        """Return those of the keys that the last call of `lost` has seen in a message, if only as a word of its
        body."""
        return {*self._last.copies(keys), *self._last.mentioned(keys)}

    def last_reading(self, printed: Collection[str], doubt: str = "") -> TopicReading:
        """Return what the last call of `lost` has seen of these keys. ``doubt`` is the error with which it ended."""
        return TopicReading(
            t_ns=time.monotonic_ns(),
            topic=self.topic,
            keys=self._last.only(printed),
            mentioned=tuple(self._last.mentioned(key for key in printed if key not in self._last.keys)),
            removes=self.is_never_complete,
            doubt=doubt,
        )

    def counting_reading(self, printed: Collection[str]) -> TopicReading:
        """Read the topic as `duplicates` does, and return what that has shown of these keys."""
        try:
            stored = MessagesByKey(self.topic, self.read(whole=True), self._key)
        except UnprovenError as error:
            return TopicReading(t_ns=time.monotonic_ns(), topic=self.topic, doubt=str(error), counts_copies=True)
        return TopicReading(t_ns=time.monotonic_ns(), topic=self.topic, keys=stored.only(printed), counts_copies=True)

    def read_into(self, copy: TopicCopy, timeout_s: float, *, has_consumers: bool) -> bool:
        """Bring a copy of the topic up to date, by a read that need not be complete. Return False if none succeeds in
        time, or if consumers remove messages."""
        deadline = time.monotonic() + timeout_s
        request = ReadTopic(self.topic, known=copy.last)
        while (answer := self._ask(request)).why and not answer.final and time.monotonic() < deadline:
            time.sleep(POLL_S)
        is_consumed = has_consumers and (answer.removes_unseen or self._behaviours(self.topic).get("removes"))
        if answer.why or answer.final or is_consumed:
            return False
        return copy.extend(answer.messages) or self.read_into(copy, timeout_s, has_consumers=has_consumers)

    def has_any(self, keys: Iterable[str]) -> bool:
        """Return whether one read, which need not be complete, finds any of these keys."""
        return bool(self._read_once(self.topic, whole=False)[0].copies(keys))

    def keys_in_other_topics(self, name: re.Pattern[str], keys: Collection[str]) -> dict[str, list[str]]:
        """Return, for the other topics whose names match, those of the keys that one read of each finds."""
        topics = filter(name.search, self._ask(ListOtherTopics(self.topic)).names)
        found = {topic: list(self._read_once(topic, whole=False)[0].copies(keys)) for topic in topics}
        return {topic: present for topic, present in found.items() if present}

    @property
    def last_stored(self) -> MessagesByKey:
        """The messages that the last call of `lost` has seen."""
        return self._last

    def were_passed(self, keys: Collection[str], handled: Iterable[str]) -> bool:
        """Return whether the last call of `lost` has seen each of these keys before a handled one of its partition."""
        return self._last.were_passed(keys, handled)

    def are_shared(self, acknowledged: Mapping[str, int]) -> bool:
        """Return whether the last call of `lost` has shown that different messages have the same of these keys."""
        return self._last.are_shared(acknowledged)

    def _look_up(self, acknowledged: Counter[str]) -> tuple[MessagesByKey, str]:
        """Read until all keys are found, or until complete reads have lacked the same keys for long enough. Returns the
        last read, and the reason if no read can become complete."""
        stored, answer = self._read_once(self.topic, whole=False)  # a proof of completeness may be slow
        handled = single_keys(Counter(self._handled()), acknowledged) if answer.removes_unseen else ()
        if any(is_among(key, handled) for key in acknowledged):
            return stored, "consumers have removed messages from it"
        if not stored.unconfirmed(acknowledged) or answer.final:
            return stored, answer.final
        began = missing_since = time.monotonic()
        last_missing: list[str] | None = None
        while True:
            stored, answer = self._read_once(self.topic, whole=True)
            if not (missing := stored.unconfirmed(acknowledged)) or answer.final:
                return stored, answer.final
            if reasons := answer.why or answer.doubts:
                last_missing = None
                if not answer.why:
                    reasons = [*reasons, f"{len(missing)} of {len(acknowledged)} keys were not found so far"]
                if self._has_vanished(answer, began, reasons):
                    return stored, ""
            else:
                if missing != last_missing:
                    if last_missing is not None:
                        self._has_vanished(answer, began, ["the missing keys keep changing"])
                    last_missing = missing
                    missing_since = time.monotonic()
                if time.monotonic() >= missing_since + answer.standstill_s:
                    return stored, ""
            time.sleep(POLL_S)

    def _read_once(self, topic: str, *, whole: bool) -> tuple[MessagesByKey, TopicRead]:
        """No caller repeats a read that can never be complete, so that one waits here for a cluster that recovers."""
        deadline = time.monotonic() + READ_S
        request = ReadTopic(topic, whole=whole, without_load=topic != self.topic)
        while (answer := self._ask(request)).final and answer.is_recovering:
            if time.monotonic() >= deadline:
                break
            time.sleep(POLL_S)
        return MessagesByKey(topic, messages_of(topic, answer.messages), self._key), answer

    def _has_vanished(self, answer: TopicRead, began: float, reasons: Sequence[str]) -> bool:
        """Return False while waiting may help. After that, return True if all nodes deny a topic that the lab has
        created, and else raise UnprovenError with the reasons."""
        waited_s = time.monotonic() - began
        if answer.missing and not answer.created:
            if waited_s < answer.appears_s:
                return False
            raise UnprovenError(f"{reasons[0]}; there are {', '.join(self.other_topics()) or 'none'}")
        if waited_s < (READ_S if answer.missing else max(READ_S, answer.patience_s)):
            return False
        if answer.missing and not answer.doubts:
            return True
        raise UnprovenError(f"the read of {self.topic} is not proven complete: {'; '.join(reasons)}")

    def _doubt_about_loss(
        self, stored: MessagesByKey, missing: Sequence[str], acknowledged: Collection[str], count: int
    ) -> str:
        """Say why the missing keys may be in another topic, or in another part of the messages. Empty if they cannot,
        as when the test's own producer has sent them to this topic."""
        sent = self._sent(self.topic)
        if self._key is None and all(key in sent for key in missing):
            return ""
        return self._elsewhere(missing, acknowledged) or stored.doubt_text(missing, count)

    def _elsewhere(self, missing: Sequence[str], acknowledged: Collection[str]) -> str:
        """Say that the missing keys are in another topic, or may have been: then they are not lost. Empty otherwise.

        A topic that also has most of the keys which are not missing gets a copy of each message, and excuses none.
        """
        present = set(acknowledged).difference(missing)
        absent = f"none of the {len(missing)} keys is in {self.topic}"
        if present:
            absent = f"{len(missing)} of {len(acknowledged)} keys are not in {self.topic}"
        unreadable = ""
        for topic in self.other_topics():
            stored, reason = self._read_other(topic)
            if len(present) - len(stored.missing(present)) > len(present) / 2:
                continue
            found = len(missing) - len(stored.missing(missing))
            if found:
                return f"{absent}, but {found} are in {topic}: {_use_text(topic)}"
            if not present and any(missing[0].encode() in message.body for message in stored.messages):
                return f"{absent}, but a message of {topic} contains {missing[0]}: {_use_text(topic)}"
            if reason and not unreadable:
                unreadable = f"{absent}, and they may have gone to {topic}, which the lab cannot read in full: {reason}"
        return unreadable

    def _read_other(self, topic: str) -> tuple[MessagesByKey, str]:
        """Return the messages of another topic, and the reason if they may not be all."""
        deadline = time.monotonic() + READ_S
        while True:
            stored, answer = self._read_once(topic, whole=False)
            reason = answer.final or ("" if answer.missing else "; ".join(answer.why))
            if not reason or answer.final or time.monotonic() >= deadline:
                return stored, reason
            time.sleep(POLL_S)

    def other_topics(self) -> list[str]:
        """Return the topics of applications, without this one and without those of the system."""
        return [name for name in self._ask(ListOtherTopics(self.topic)).names if not name.startswith("%")]


def _removed(stored: MessagesByKey, acknowledged: Iterable[str], taken: Collection[str]) -> set[str]:
    """Return the texts that have keys which are not found, all of which consumers have `taken`."""
    known = {*stored, *taken}
    texts = stored.separate(acknowledged)
    return {text for text, keys in texts.items() if is_among(text, known) and stored.missing(keys)}


def _use_text(topic: str) -> str:
    return f"use messages({topic!r}), or --topic {topic}"
