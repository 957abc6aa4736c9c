"""Judges what became of the keys that programs have acknowledged for one topic."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checkers.programs.copies import find_duplicates, reused_keys_doubts
from checkers.programs.faults import fault_end_ns
from checkers.programs.handling import (
    handled_counts,
    handled_times_ns,
    idle_consumers,
    keys_handled_too_seldom,
    shared_keys_text,
    skipped_at_start,
    stall_finding,
    unhandled_advice,
    unhandled_finding,
    unhandled_keys,
    was_killed,
)
from checkers.programs.keys import printing_times_by_key
from checkers.programs.kills import HELD, are_convincing, holding_evidence, idle_kills_finding
from checkers.programs.observations import Flow, Habits, KillAtWork, Pending, TopicReading
from checkers.programs.output import RecordedProgram
from checkers.programs.pending import partly_pending_text, pending_finding, pending_keys
from checkers.programs.recording import Recording
from checkers.programs.result import IDLE_CONSUMER, STANDBY_CONSUMER, FlowFigures, ProgramFinding, doubt
from checkers.programs.risks import fault_risks, risk_findings, waits_of
from checkers.programs.standstill import is_served_during, late_consumers, longest_silence_s
from checkers.programs.stored_keys import StoredKeys
from checkers.risk import FaultRisk, RiskGap
from checkers.verdict import Severity


class FlowJudgement:
    """The `findings` and the `figures` of one flow: a topic with the user's programs that send to it and read it.

    A key is the id that a program prints for a message. Only the keys in the producers' first ``lines`` lines with keys
    are judged. ``earlier`` are the findings from the time of the faults. ``hang`` reports consumers whose stall made
    the lab stop injecting faults; it is left out if a finding about unhandled keys reports the same stall.
    """

    def __init__(
        self,
        recording: Recording,
        flow: Flow,
        lines: int,
        reading: TopicReading,
        earlier: Sequence[ProgramFinding],
        hang: ProgramFinding | None,
    ) -> None:
        """Judge the flow: work out its lost, unhandled and duplicated keys, and what each fault has put at risk."""
        self._recording = recording
        self._flow = flow
        self._reading = reading
        self._faults = recording.faults
        self._stored = StoredKeys(reading.keys)
        self._producer = recording.program(*flow.producers)
        self._consumers = recording.programs(flow.consumers)
        self._acknowledged_ns = self._producer.acknowledged.lines_ns
        printed = self._producer.acknowledged.counts_in_first(lines)
        self._keys = self._stored.single_keys(printed, self._consumers)
        self._lost = set() if reading.doubt or reading.removes else set(self._stored.missing(printed))
        self._idle = idle_consumers(self._consumers, self._faults, max(self._acknowledged_ns, default=0))
        self._skipped: list[str] = []
        self._never_handled: list[str] = []
        self._pending: list[str] = []
        self._unhandled = unhandled_keys(self._keys, self._consumers) if self._consumers else []
        self.findings = self._handling_findings(hang)
        self.findings += self._consumer_findings([*earlier, *self.findings])
        self._copies = find_duplicates(self._keys, reading, self._duplicates_reading(), self._consumers, flow.once)
        self.findings += self._copies.findings
        is_one_program = len(flow.producers) == 1
        self.findings += reused_keys_doubts(self._producer, reading, self._consumers, is_one_program=is_one_program)
        kills = recording.all(KillAtWork)
        copies = self._stored.copies(self._keys)
        self._holdings = holding_evidence(kills, self._faults, self._producer, self._consumers, copies)
        self._risks = self._fault_risks()

    def figures(self, stuck: Sequence[str]) -> FlowFigures:
        """Return how many of the topic's messages were acknowledged, lost, unhandled or duplicated, and how long the
        programs stalled.

        ``stuck`` names the programs that never resumed, whose stalls have no length.
        """
        all_keys = self._stored.single_keys(self._producer.acknowledged.counts, self._consumers)
        handled_ns = handled_times_ns(self._consumers) if set(stuck).isdisjoint(self._flow.consumers) else []
        acknowledged_ns = self._acknowledged_ns if set(stuck).isdisjoint(self._flow.producers) else []
        return FlowFigures(
            topic=self._flow.topic,
            acknowledged=len(self._keys),
            unchecked=len(all_keys) - len(self._keys),
            has_consumers=bool(self._consumers),
            lost=tuple([key for key in self._keys if key in self._lost] or sorted(self._lost)),
            never_handled=tuple(self._never_handled),
            skipped_at_start=tuple(self._skipped),
            pending=tuple(self._pending),
            stored_twice=self._copies.stored_twice,
            handled_twice=self._copies.handled_twice,
            redelivered=self._copies.redelivered,
            stall_s=self._longest_silence_s(handled_ns),
            stall_after_first_fault_s=self._longest_silence_s(handled_ns, after_first_fault=True),
            producer_stall_s=self._longest_silence_s(acknowledged_ns),
            served_during=tuple(fault.id for fault in self._faults if is_served_during(fault, self._acknowledged_ns)),
            gaps={fault.id: risk.gap for fault, risk in zip(self._faults, self._risks, strict=True)},
            kills_with_messages=sum(holding in HELD for holding in self._holdings.values()),
        )

    @property
    def has_loss(self) -> bool:
        """Whether the topic lacks an acknowledged key."""
        return bool(self._lost)

    def risk_findings(self, needed: float) -> list[ProgramFinding]:
        """Return the findings about faults that put no message at risk, so that surviving them proves nothing.

        ``needed`` is how many faults of brokers must have put messages at risk. Kills of a working consumer are
        repeated until they are convincing, so they are judged together.
        """
        risks = zip(self._faults, self._risks, strict=True)
        findings = risk_findings([risk for fault, risk in risks if fault.id not in self._holdings], needed)
        if self._holdings and not are_convincing(self._holdings):
            findings.append(idle_kills_finding(self._holdings))
        return findings

    def _duplicates_reading(self) -> TopicReading | None:
        """Return the last read of the flow's topic that was made to count duplicates; None if there was none."""
        readings = reversed(self._recording.all(TopicReading))
        return next(
            (reading for reading in readings if reading.counts_copies and reading.topic == self._flow.topic), None
        )

    def _last_habits(self, topic: str) -> Habits:
        """Return the latest observation of how the consumers of `topic` use the broker, such as when they acknowledge.

        With "" as the topic it is about all programs. It is empty if none was recorded.
        """
        newest_first = reversed(self._recording.all(Habits))
        return next((habits for habits in newest_first if habits.topic == topic), Habits(t_ns=0))

    def _longest_silence_s(self, times_ns: Sequence[int], *, after_first_fault: bool = False) -> float | None:
        """Return the longest pause between the times at which programs printed message keys; None without faults or
        keys.

        It is measured from the beginning of the first fault, or with ``after_first_fault`` from its end, until the
        producer's last key.
        """
        if not (self._faults and self._acknowledged_ns and times_ns):
            return None
        since_ns = self._faults[0].at_ns
        if after_first_fault:
            since_ns = fault_end_ns(self._faults[0])
            times_ns = [since_ns, *(t_ns for t_ns in times_ns if t_ns > since_ns)]
        return longest_silence_s(times_ns, since_ns, self._acknowledged_ns[-1])

    def _fault_risks(self) -> list[FaultRisk]:
        """Return for each fault whether it has put messages at risk, and if not, why.

        Keys that the consumers have skipped at their start have not waited for them, so they were not at risk. The kill
        of a working consumer counts only if that held a message.
        """
        handled_ns = [dict.fromkeys(self._skipped, 0), *(consumer.handled.first_ns for consumer in self._consumers)]
        risks = fault_risks(
            self._faults,
            waits_of(self._producer.acknowledged.first_ns, handled_ns),
            self._flow.consumers,
            self._acknowledged_ns,
            removes=bool(self._consumers) and self._reading.removes,
        )
        gaps = {fault: None if holding in HELD else RiskGap.IDLE_CONSUMER for fault, holding in self._holdings.items()}
        return [
            replace(risk, gap=gaps.get(fault.id, risk.gap)) for fault, risk in zip(self._faults, risks, strict=True)
        ]

    # --- keys that are not handled

    def _handling_findings(self, hang: ProgramFinding | None) -> list[ProgramFinding]:
        """Return the findings about messages that are not lost but that no consumer has handled.

        Undecided findings are added if the lab's read of the topic is unreliable, or if messages share a key and too
        few were handled. ``hang`` reports a stall of the consumers during the faults. It is included unless a finding
        about the unhandled messages replaces it.
        """
        reading = self._reading
        findings = []
        if reading.doubt and not (self._unhandled and reading.removes):  # else the finding about those keys tells it
            findings.append(doubt(reading.doubt))
        repeated = self._stored.repeated(self._keys, removes=reading.removes)
        if not (reading.doubt or self._lost) and (behind := keys_handled_too_seldom(repeated, self._consumers)):
            findings.append(doubt(shared_keys_text(list(behind))))
        missing = [key for key in self._unhandled if key not in self._lost]
        if not missing:
            return [hang, *findings] if hang else findings
        findings += self._unhandled_findings(missing)
        return [*findings, hang] if hang and len(self._skipped) == len(missing) else findings

    def _unhandled_findings(self, missing: Sequence[str]) -> list[ProgramFinding]:
        """Return the findings about the ``missing`` keys, which no consumer has handled, and store the keys by kind for
        `figures`.

        There are three kinds: skipped because they were sent before the consumers started; skipped later, or waiting
        for a stalled consumer; and pending, which the brokers may still deliver.
        """
        keys = [key for key in self._keys if key not in self._lost]
        early = skipped_at_start(missing, printing_times_by_key(self._producer.acknowledged.first_ns), self._consumers)
        early_set = set(early)
        later_keys = [key for key in keys if key not in early_set]
        later = [key for key in missing if key not in early_set]
        answers = [answer for answer in self._recording.all(Pending) if answer.topic == self._flow.topic]
        answer = answers[-1] if answers else None
        others = self._count_unhandled_after_end()
        pending = set(pending_keys(missing, answer, self._stored, others))
        findings = []
        if early and not later_keys:  # nothing shows that the consumers have passed them
            pending -= early_set
        self._skipped = [key for key in early if key not in pending]
        if self._skipped:
            order = [*early, *later_keys]
            start = unhandled_finding(self._skipped, order, self._consumers, self._faults)
            findings.append(replace(self._add_explanation(start, self._skipped, order), is_about_start=True))
        # With a later key in front, the advice does not blame the consumers' start again.
        order = [*later_keys[:1], *early, *later_keys[1:]]
        if later and (stall := self._stall_finding(later, order)):
            findings.append(self._add_explanation(stall, later, order))
            pending.difference_update(later)
        elif skipped := [key for key in later if key not in pending]:
            self._never_handled = skipped
            finding = unhandled_finding(skipped, order, self._consumers, self._faults)
            if caveat := partly_pending_text(skipped, answer, self._stored, others):
                finding = replace(finding, text=f"{finding.text}\n{caveat}")
            findings.append(self._add_explanation(finding, skipped, order))
        self._pending = [key for key in missing if key in pending]
        if self._pending and answer is not None:
            findings.append(pending_finding(self._pending, len(keys), answer))
        return findings

    def _count_unhandled_after_end(self) -> int:
        """Return how many unhandled messages the producer sent after the last one that is judged.

        They are not judged, but they wait in the topic as well, so the brokers count them as pending.
        """
        later = [text for text in self._producer.acknowledged.counts if text not in self._keys and "," not in text]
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
            holders = self._consumers
        return stall_finding(missing, keys, holders, self._faults) if holders else None

    def _add_explanation(self, finding: ProgramFinding, missing: Sequence[str], keys: Sequence[str]) -> ProgramFinding:
        """Return a finding about unhandled keys with further lines: how many of them are still in the topic, and
        advice."""
        topic = self._flow.topic
        lines = [finding.text]
        if stored := len({*self._stored.copies(missing), *set(missing).intersection(self._reading.mentioned)}):
            lines.append(f"{stored} of them {'is' if stored == 1 else 'are'} still in {topic}.")
        if (gone := len(missing) - stored) > 0:
            lines.append(
                f"The lab does not find {gone} of them in {topic}, and cannot tell whether the cluster has lost "
                "them or a consumer has taken them."
            )
            lines += self._last_habits("").seen.get("sends", ())
        is_killed = was_killed(self._consumers, self._faults)
        lines += unhandled_advice(missing, keys, self._last_habits(topic), was_killed=is_killed)
        return replace(finding, text="\n".join(lines))

    # --- consumers that have paused

    def _consumer_findings(self, others: Sequence[ProgramFinding]) -> list[ProgramFinding]:
        """Return the findings about consumers that resumed too late after a fault, or that handled nothing after the
        last fault while another consumer did.

        A consumer that one of the findings in ``others`` already reports as stuck is not reported as idle too.
        """
        if not self._consumers:
            return []
        name = self._consumers[0].name
        handled_ns = handled_times_ns(self._consumers)
        late = late_consumers(name, self._faults, self._acknowledged_ns, handled_ns, self._flow.handle_s)
        stuck = {name for finding in others for name in finding.stuck}
        idle = [self._idle_finding(consumer) for consumer in self._idle if consumer.name not in stuck]
        return [late, *idle] if late else idle

    def _idle_finding(self, consumer: RecordedProgram) -> ProgramFinding:
        """Return the finding about a consumer that has handled nothing since the last fault, while another one has.

        It is only a note if the process has never handled a key and none is left: it may wait for a lock or for a
        partition, as a standby does.
        """
        name = consumer.name
        if not consumer.was_stopped:
            text = f"{name} has ended; if a supervisor would start it again, add --restart"
            return ProgramFinding(IDLE_CONSUMER, Severity.UNDECIDED, text, (name,))
        if not consumer.has_handled_since_start and not self._unhandled:
            text = f"{name} has handled nothing since its last start, and the other consumers have handled every key"
            return ProgramFinding(STANDBY_CONSUMER, Severity.NOTE, f"{text}: it is taken for a standby")
        if consumer.handled_ns:
            text = "handled nothing after the last fault, while another consumer did; it hangs, or has no work"
        else:
            text = "has handled nothing, or --handled finds nothing in its output"
        return doubt(f"{name} {text}: try it as the only consumer", IDLE_CONSUMER)
