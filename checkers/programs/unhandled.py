"""Judges messages that are in the topic but that a user's consumers never handled: skipped, or still pending?"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from checkers.programs.dropped_keys import Drop, drop_text, drops_of
from checkers.programs.groups import Share, states_of
from checkers.programs.handling import (
    handled_counts,
    skipped_at_start,
    stall_finding,
    unhandled_advice,
    unhandled_finding,
    unhandled_keys,
    was_killed,
)
from checkers.programs.keys import printing_times_by_key
from checkers.programs.observations import ObservedBehaviours, Pending, TopicReading
from checkers.programs.outages import OUTAGE_ADVICE, keys_in_outages, outage_text
from checkers.programs.output import RecordedProgram
from checkers.programs.pending import abandoned_keys, partly_pending_text, pending_finding, pending_keys
from checkers.programs.recording import Recording
from checkers.programs.result import ProgramFinding
from checkers.programs.stored_keys import StoredKeys
from checkers.text.formatting import listed

_MARKS_FIRST_ADVICE: Final = (
    "The consumer may mark a message as done before its work is complete, and skip it when it comes again: store both "
    "in one transaction. If that write is no part of its work, use --handled-query."
)


class UnhandledKeys:
    """The `findings` about one share of keys, none of which is lost, and its unhandled keys by their kind.

    ``judged`` are all keys of the flow, and ``idle`` its consumers that have handled nothing after the last fault.
    """

    def __init__(
        self,
        recording: Recording,
        reading: TopicReading,
        producer: RecordedProgram,
        share: Share[RecordedProgram],
        judged: Collection[str],
        idle: Sequence[RecordedProgram],
    ) -> None:
        self._recording = recording
        self._faults = recording.faults
        self._reading = reading
        self._topic = reading.topic
        self._stored = StoredKeys(reading.keys)
        self._producer = producer
        self._consumers = share.consumers
        self._keys = share.keys
        self._groups = share.groups
        self._judged = judged
        self._idle = [consumer for consumer in idle if consumer in share.consumers]
        self._times_ns = share.printing_times(printing_times_by_key(producer.acknowledged.first_ns))
        self._given_up: list[str] = []
        self.skipped: list[str] = []
        self.never_handled: list[str] = []
        self.pending: list[str] = []
        self.drops: list[Drop] = []
        """The stops that have dropped keys of `never_handled`."""
        self.missing = unhandled_keys(share.keys, share.consumers)
        if recording.is_interrupted:
            handled = handled_counts(share.consumers)
            self.missing = abandoned_keys(self.missing, handled, self._last_pending(), self._stored)
        self.findings = self._unhandled_findings(self.missing) if self.missing else []

    def blamed(self) -> Iterator[tuple[str, str]]:
        """Yield the id of a fault with each key that its stop has dropped, or that was given up in its outage."""
        yield from ((drop.fault, key) for drop in self.drops if drop.fault for key in drop.keys)
        given_up = set(self._given_up).difference(*(drop.keys for drop in self.drops))
        for fault in self._faults if given_up else ():
            met = given_up.intersection(keys_in_outages([fault], self._times_ns, self._consumers))
            given_up -= met
            yield from ((fault.id, key) for key in met)

    def _unhandled_findings(self, missing: Sequence[str]) -> list[ProgramFinding]:
        """Return the findings about the ``missing`` keys, which no consumer has handled, and store the keys by kind.

        There are three kinds: skipped because they were sent before the consumers started; skipped later, or waiting
        for a stalled consumer; and pending, which the brokers may still deliver.
        """
        keys = self._keys
        early = skipped_at_start(missing, self._times_ns, self._consumers)
        early_set = set(early)
        later_keys = [key for key in keys if key not in early_set]
        later = [key for key in missing if key not in early_set]
        answer = self._last_pending()
        others = self._count_unhandled_after_end()
        pending = set(pending_keys(missing, answer, self._stored, others))
        findings = []
        if early and not later_keys:  # nothing shows that the consumers have passed them
            pending -= early_set
        self.skipped = [key for key in early if key not in pending]
        if self.skipped:
            order = [*early, *later_keys]
            start = unhandled_finding(self.skipped, order, self._consumers, self._faults)
            findings.append(replace(self._add_explanation(start, self.skipped, order), is_about_start=True))
        # With a later key in front, the advice does not blame the consumers' start again.
        order = [*later_keys[:1], *early, *later_keys[1:]]
        given_up = self._given_up = self._given_up_in_outage(later, answer, pending)
        if later and later[-1] == order[-1] and (given_up or self._were_skipped(later, answer, pending)):
            unhandled = set(missing)
            newest_handled = [key for key in order if key not in unhandled][-1:]
            order = [*(key for key in order if key not in newest_handled), *newest_handled]
        if later and not given_up and (stall := self._stall_finding(later, order)):
            findings.append(self._add_explanation(stall, later, order))
            pending.difference_update(later)
        elif skipped := [key for key in later if key not in pending]:
            self.never_handled = skipped
            finding = unhandled_finding(skipped, order, self._consumers, self._faults)
            self.drops = drops_of(self._recording, self._consumers, skipped, self._times_ns)
            self.drops = [drop for drop in self.drops if drop.fault or not given_up or drop.kind == "exit"]
            finding = replace(finding, text="\n".join([finding.text, *map(drop_text, self.drops)]))
            if caveat := partly_pending_text(skipped, answer, self._stored, others):
                finding = replace(finding, text=f"{finding.text}\n{caveat}")
            findings.append(self._add_explanation(finding, skipped, order, is_final=not caveat))
        self.pending = [key for key in missing if key in pending]
        if self.pending and answer is not None:
            findings.append(pending_finding(self.pending, len(keys), answer))
        return findings

    def _given_up_in_outage(
        self, missing: Sequence[str], answer: Pending | None, pending: Collection[str]
    ) -> list[str]:
        """Return the keys that have met an outage of the database, and that the brokers will not deliver again. A
        consumer that never connects again handles no later key, and has lost these all the same."""
        if answer is None or not answer.groups:
            return []
        met = set(keys_in_outages(self._faults, self._times_ns, self._consumers))
        return [key for key in missing if key in met and key not in pending]

    def _were_skipped(self, missing: Sequence[str], answer: Pending | None, pending: Collection[str]) -> bool:
        """Return whether these keys are skipped although the newest of all is among them: the consumers have gone past
        the first, and the brokers say that they will deliver none again."""
        if answer is None or not answer.groups or any(key in pending for key in missing):
            return False
        is_stored = bool(self._stored.places(missing[0]))
        return is_stored and self._stored.were_passed(missing[:1], handled_counts(self._consumers))

    def _last_pending(self) -> Pending | None:
        """Return the brokers' last answer about pending messages; only about the share's groups if it names them."""
        answers = [answer for answer in self._recording.all(Pending) if answer.topic == self._topic]
        if not answers:
            return None
        return msgspec.structs.replace(answers[-1], groups=states_of(self._groups, answers[-1].groups))

    def _count_unhandled_after_end(self) -> int:
        """Return how many unhandled messages the producer sent after the last one that is judged.

        They are not judged, but they wait in the topic as well, so the brokers count them as pending.
        """
        later = [text for text in self._producer.acknowledged.counts if text not in self._judged and "," not in text]
        return len(unhandled_keys(later, self._consumers))

    def _stall_finding(self, missing: Sequence[str], keys: Sequence[str]) -> ProgramFinding | None:
        """Return a finding that consumers have stalled, if the unhandled (``missing``) messages may still be waiting
        for them; None if the consumers skipped those messages.

        ``keys`` are all keys in the order of their acknowledgement.
        """
        holders = self._idle
        # Later messages of the same queues were handled, so only a consumer that never printed a key may still hold
        # these.
        if holders and self._stored.were_passed(missing, handled_counts(self._consumers)):
            holders = [consumer for consumer in holders if not consumer.handled_ns]
        # The newest message is unhandled too, so nothing shows that any consumer went on.
        if not holders and missing[-1] == keys[-1]:
            holders = list(self._consumers)
        return stall_finding(missing, keys, holders, self._faults) if holders else None

    def _add_explanation(
        self, finding: ProgramFinding, missing: Sequence[str], keys: Sequence[str], *, is_final: bool = False
    ) -> ProgramFinding:
        """Return a finding about unhandled keys with further lines: how many of them are still in the topic, and
        advice. It `is_final` if the brokers will deliver none of them again."""
        topic = self._topic
        lines = [finding.text]
        if len(self._groups) > 1:
            lines.append(f"The consumer groups {listed(self._groups)} subscribe to them, and are judged together.")
        elif self._groups:
            lines.append(
                f"The consumer group {self._groups[0]} subscribes to them; other groups do not count. If it ignores "
                "them on purpose, have it print their keys, too."
            )
        if stored := len({*self._stored.copies(missing), *set(missing).intersection(self._reading.mentioned)}):
            rewind = "; a consumer gets {} again only if it rewinds" if is_final else ""
            verb, them = ("is", "it") if stored == 1 else ("are", "them")
            lines.append(f"{stored} of them {verb} still in the topic {topic}{rewind.format(them)}.")
        if (gone := len(missing) - stored) > 0:
            lines.append(
                f"The lab does not find {gone} of them in {topic}, and cannot tell whether the cluster has lost "
                "them or a consumer has taken them."
            )
            lines += self._last_behaviours("").seen.get("sends", ())
        unexplained = set(missing).difference(*(drop.keys for drop in self.drops))
        if given_up := [key for key in self._given_up if key in unexplained]:
            lines.append(outage_text(given_up))
            advice = [OUTAGE_ADVICE]
        elif self._were_skipped_again(missing):
            advice = [_MARKS_FIRST_ADVICE]
        else:
            is_killed = was_killed(self._consumers, self._faults)
            advice = unhandled_advice(missing, keys, self._last_behaviours(topic), was_killed=is_killed)
        return replace(finding, text="\n".join([*lines, *advice]), advice=tuple(advice))

    def _were_skipped_again(self, missing: Sequence[str]) -> bool:
        """Return whether all these keys were dropped by a crash between two writes for a message, before any commit."""
        writes = ((drop, drop.write) for drop in self.drops if drop.write is not None and drop.write.number > 1)
        return set(missing) <= {key for drop, write in writes for key in drop.keys if key not in write.committed}

    def _last_behaviours(self, topic: str) -> ObservedBehaviours:
        """Return the latest observation of how the consumers of `topic` use the broker, such as when they acknowledge.

        With "" as the topic it is about all programs. It is empty if none was recorded.
        """
        newest_first = reversed(self._recording.all(ObservedBehaviours))
        return next(
            (behaviours for behaviours in newest_first if behaviours.topic == topic), ObservedBehaviours(t_ns=0)
        )
