"""Judges one topic of a user's application: was each acknowledged message stored and handled, and only once?"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from checkers.history.gaps import longest_gap_s
from checkers.programs.faults import FaultTimes, fault_end_ns
from checkers.programs.groups import (
    consumers_by_groups,
    division_note,
    keys_lacking_in_unknown_groups,
    shared_database_findings,
    shares_of,
    union_note,
    unknown_groups_finding,
)
from checkers.programs.handling import (
    handled_counts,
    handled_times_ns,
    idle_consumers,
    keys_handled_too_seldom,
    shared_keys_text,
    unhandled_keys,
)
from checkers.programs.keys import keys_text, single_keys
from checkers.programs.lost_keys import loss_notes
from checkers.programs.observations import ConsumerStop, DeadLetters, Flow, Groups, JudgedStops, Moment, TopicReading
from checkers.programs.outages import dead_letter_findings, idle_outage_findings
from checkers.programs.output import Consumer, RecordedProgram
from checkers.programs.recording import Recording
from checkers.programs.result import (
    IDLE_CONSUMER,
    NEVER_HANDLED,
    NOT_REQUIRED,
    STANDBY_CONSUMER,
    STILL_PENDING,
    UNPROVEN,
    FlowFigures,
    KeyMark,
    ProgramFinding,
    doubt,
)
from checkers.programs.risks import fault_risks, risk_findings, waits_of
from checkers.programs.standstill import is_served_during, late_consumers
from checkers.programs.stops import idle_stop_findings, unrepeated_findings
from checkers.programs.stored_keys import StoredKeys
from checkers.programs.unhandled import UnhandledKeys
from checkers.results.risk import NOTHING_AT_RISK, FaultRisk, RiskGap
from checkers.results.verdict import Severity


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
        required_ns = [t_ns for t_ns in self._acknowledged_ns if recording.is_required(t_ns)]
        self._idle = idle_consumers(self._consumers, recording.required_faults, max(required_ns, default=0))
        self._to_handle = recording.keys_to_handle(self._keys, self._producer)
        groups = [seen for seen in recording.all(Groups) if seen.topic == flow.topic]
        self._memberships = groups[-1].memberships if groups else ()
        kept = [key for key in self._to_handle if key not in self._lost]
        self._shares = shares_of(kept, self._consumers, self._memberships, self._stored)
        to_handle = set(self._to_handle)
        self._by_share = [
            UnhandledKeys(recording, reading, self._producer, share, to_handle, self._idle) for share in self._shares
        ]
        self._skipped = self._in_order(key for one in self._by_share for key in one.skipped)
        self._unhandled = self._lost.intersection(
            unhandled_keys(self._keys, self._consumers) if self._consumers else ()
        )
        self._unhandled.update(key for one in self._by_share for key in one.missing)
        self.findings = self._handling_findings(hang)
        self.findings += self._consumer_findings([*earlier, *self.findings])
        self.findings += (division_note(share) for share in self._shares if share.is_divided)
        by_groups = consumers_by_groups(self._consumers, self._memberships)
        self.findings += (union_note(names, own) for names, own in by_groups.items() if len(names) > 1 and len(own) > 1)
        self.findings += shared_database_findings(self._consumers, self._memberships, compete=reading.removes)
        members = list(by_groups.values()) or [self._consumers]
        self._copies = self._duplicates(members)
        self.findings += [*loss_notes(recording, self._producer, self._keys, self._lost), *self._copies.findings]
        first_ns = self._producer.acknowledged.first_ns
        dead = [key for key in self._keys if key in recording.dead_letters]
        lacking = {key for group in members for key in unhandled_keys(dead, group)}
        self._dead_letters = [key for key in dead if key in lacking]
        self._settled_count = len(self._to_handle) + len(dead)
        self.findings += dead_letter_findings(recording.all(DeadLetters), self._dead_letters, members)
        self.findings += idle_outage_findings(self._faults, first_ns, self._consumers)
        unsettled = sorted(key for key in self._producer.printed_again if recording.is_after_last_crash(first_ns[key]))
        self.findings += _reused_keys_doubts(
            self._producer, reading, self._consumers, unsettled, is_one_program=len(flow.producers) == 1
        )
        self._stops = [stop for stop in recording.all(ConsumerStop) if stop.program in flow.consumers]
        self._judged_stops = [judged for judged in recording.all(JudgedStops) if judged.flow is flow]
        self._in_hand = {fault: held for judged in self._judged_stops for fault, held in judged.in_hand.items()}
        self._in_hand |= {stop.fault: stop.moment not in (Moment.IDLE, Moment.UNHELD) for stop in self._stops}
        self._risks = self._fault_risks()

    def figures(self, stuck: Sequence[str]) -> FlowFigures:
        """Return how many of the topic's messages were acknowledged, lost, unhandled or duplicated, and how long the
        programs stalled.

        ``stuck`` names the programs that never resumed, whose stalls have no length.
        """
        all_keys = self._stored.single_keys(self._producer.acknowledged.counts, self._consumers)
        groups = self._readers_of_all_keys() if set(stuck).isdisjoint(self._flow.consumers) else []
        acknowledged_ns = self._acknowledged_ns if set(stuck).isdisjoint(self._flow.producers) else []
        return FlowFigures(
            topic=self._flow.topic,
            acknowledged=len(self._keys),
            unchecked=len(all_keys) - len(self._keys),
            only_stored=len(self._keys) - self._settled_count if self._consumers else 0,
            dead_letters=len(self._dead_letters),
            has_consumers=bool(self._consumers),
            lost=tuple([key for key in self._keys if key in self._lost] or sorted(self._lost)),
            never_handled=self._in_order(key for one in self._by_share for key in one.never_handled),
            dropped=dict(
                Counter(fault for fault, _ in sorted({pair for one in self._by_share for pair in one.blamed()}))
            ),
            skipped_at_start=self._skipped,
            pending=self._in_order(key for one in self._by_share for key in one.pending),
            stored_twice=self._copies.stored_twice,
            handled_twice=self._copies.handled_twice,
            redelivered=self._copies.redelivered,
            stall_s=self._longest_stall_s(groups),
            stall_after_first_fault_s=self._longest_stall_s(groups, after_first_fault=True),
            producer_stall_s=self._longest_silence_s(acknowledged_ns),
            served_during=tuple(fault.id for fault in self._faults if is_served_during(fault, self._acknowledged_ns)),
            gaps={fault.id: risk.gap for fault, risk in zip(self._faults, self._risks, strict=True)},
            kills_with_messages=sum(self._in_hand.values()),
        )

    def marks(self) -> Iterator[KeyMark]:
        """Yield the keys that are unhandled or duplicated, and those that need not be handled."""
        topic = self._flow.topic
        for share, unhandled in zip(self._shares, self._by_share, strict=True):
            names = [consumer.name for consumer in share.consumers]
            skipped = {*unhandled.never_handled, *unhandled.skipped}
            yield KeyMark(NEVER_HANDLED, skipped, topic, names, unhandled.drops)
            yield KeyMark(STILL_PENDING, set(unhandled.missing) - skipped, topic, names)
        yield from (KeyMark(f"{word}-twice", keys, topic) for word, keys in self._copies.keys.items())
        if self._consumers:
            yield KeyMark(NOT_REQUIRED, self._keys.keys() - self._to_handle, topic)

    @property
    def has_loss(self) -> bool:
        """Whether the topic lacks an acknowledged key."""
        return bool(self._lost)

    def risk_findings(self, needed: float) -> list[ProgramFinding]:
        """Return the findings about faults that put no message at risk, so that surviving them proves nothing.

        ``needed`` is how many faults of brokers must have put messages at risk. The stops of a consumer are
        judged together.
        """
        risks = zip(self._faults, self._risks, strict=True)
        findings = risk_findings([risk for fault, risk in risks if fault.id not in self._in_hand], needed)
        findings += idle_stop_findings(self._recording, self._consumers)
        if "handled" in self._flow.once:
            findings += unrepeated_findings(self._stops, self._copies.stored_twice)
        findings += (doubt(text, NOTHING_AT_RISK) for judged in self._judged_stops for text in judged.doubts)
        return findings

    def _in_order(self, keys: Iterable[str]) -> tuple[str, ...]:
        """Return each of these keys once, in the order of their acknowledgement."""
        wanted = set(keys)
        return tuple(key for key in self._keys if key in wanted)

    def _duplicates(self, groups: Sequence[Sequence[RecordedProgram]]) -> Duplicates:
        """Count the duplicates; only those from before its last crash if the producer has then begun its keys anew."""
        recording = self._recording
        is_anew = recording.last_crash_ns is not None and bool(self._producer.printed_again)
        recording = recording.until(recording.last_crash_ns or 0) if is_anew else recording
        readings = [reading for reading in recording.all(TopicReading) if reading.topic == self._flow.topic]
        recount = next((reading for reading in reversed(readings) if reading.counts_copies), None)
        members = [recording.programs(one.name for one in group) for group in groups]
        reading = recount if is_anew and recount else self._reading
        return _find_duplicates(self._keys, reading, recount, members, self._flow.once)

    def _readers_of_all_keys(self) -> list[Sequence[RecordedProgram]]:
        """Return the members of each consumer group that subscribes to every key, or else all consumers together. A
        group with a filter may pause for lack of work."""
        whole = [share.consumers for share in self._shares if len(share.keys) + len(self._lost) >= len(self._to_handle)]
        return whole or [self._consumers]

    def _longest_stall_s(
        self, groups: Iterable[Sequence[RecordedProgram]], *, after_first_fault: bool = False
    ) -> float | None:
        """Return the longest silence of any of these consumer groups; None if none has one."""
        silences_s = (
            self._longest_silence_s(handled_times_ns(members), after_first_fault=after_first_fault)
            for members in groups
        )
        return max((silence_s for silence_s in silences_s if silence_s is not None), default=None)

    def _longest_silence_s(self, times_ns: Sequence[int], *, after_first_fault: bool = False) -> float | None:
        """Return the longest pause between the times at which programs printed message keys; None without faults or
        keys.

        It is measured from the beginning of the first fault, or with ``after_first_fault`` from its end, until the
        producer's last key, or its last crash. The time for which the lab prepared the stop of a consumer is left out.
        """
        if not (self._faults and self._acknowledged_ns and times_ns):
            return None
        since_ns = self._faults[0].at_ns
        if after_first_fault:
            since_ns = fault_end_ns(self._faults[0])
            times_ns = [since_ns, *(t_ns for t_ns in times_ns if t_ns > since_ns)]
        until_ns = self._recording.last_crash_ns or self._acknowledged_ns[-1]
        if self._recording.last_crash_ns:
            times_ns = [t_ns for t_ns in times_ns if t_ns <= until_ns]
        held_ns = [(stop.t_ns - stop.took_ns, stop.t_ns) for stop in self._stops]
        return longest_gap_s(times_ns, (since_ns, until_ns), held_ns)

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
        gaps = {fault: None if has_message else RiskGap.IDLE_CONSUMER for fault, has_message in self._in_hand.items()}
        if any(one.never_handled for one in self._by_share):  # any of the kills may have lost the key
            gaps = dict.fromkeys(gaps)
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
        for share in () if reading.doubt or self._lost else self._shares:
            of_share = {key: repeated[key] for key in share.keys if key in repeated}
            if behind := keys_handled_too_seldom(of_share, share.consumers):
                findings.append(doubt(shared_keys_text(list(behind))))
        findings += (finding for one in self._by_share for finding in one.findings)
        if lacking := keys_lacking_in_unknown_groups(
            self._to_handle, self._consumers, self._memberships, self._stored, compete=reading.removes
        ):
            findings.append(unknown_groups_finding(lacking, self._consumers))
        if not any(one.missing for one in self._by_share):
            return [hang, *findings] if hang else findings
        is_only_start = all(len(one.skipped) == len(one.missing) for one in self._by_share)
        return [*findings, hang] if hang and is_only_start else findings

    # --- consumers that have paused

    def _consumer_findings(self, others: Sequence[ProgramFinding]) -> list[ProgramFinding]:
        """Return the findings about consumers that resumed too late after a fault, or that handled nothing after the
        last fault while another consumer did.

        A consumer that one of the findings in ``others`` already reports as stuck is not reported as idle too.
        """
        if not self._consumers or self._recording.is_interrupted:
            return []
        late = (
            late_consumers(
                members[0].name,
                self._faults_met_by(members),
                self._acknowledged_ns,
                handled_times_ns(members),
                self._flow.handle_s,
            )
            for members in self._readers_of_all_keys()
        )
        stuck = {name for finding in others for name in finding.stuck}
        idle = [self._idle_finding(consumer) for consumer in self._idle if consumer.name not in stuck]
        return [*filter(None, late), *idle]

    def _faults_met_by(self, members: Sequence[RecordedProgram]) -> list[FaultTimes]:
        """Return the required faults, without those that were over before the first of these consumers started."""
        started_ns = min(member.started_ns for member in members)
        return [fault for fault in self._recording.required_faults if fault_end_ns(fault) >= started_ns]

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


# --- Finds the keys that are stored or were handled more often than once, or less often than they were acknowledged.


@dataclass(frozen=True, slots=True)
class Duplicates:
    """The findings about duplicates, and their numbers. One that was not counted is None."""

    findings: Sequence[ProgramFinding]
    stored_twice: int | None = None
    handled_twice: int | None = None
    redelivered: int | None = None
    keys: Mapping[str, Sequence[str]] = field(default_factory=dict)  # by "stored" and "handled"


def _find_duplicates(
    keys: Mapping[str, int],
    reading: TopicReading,
    recount: TopicReading | None,
    groups: Sequence[Sequence[Consumer]],
    once: Collection[str],
) -> Duplicates:
    """Return the findings and counts of messages that the topic has stored, or consumers have handled, more than once.

    `keys` are the message ids that the user's producer printed as acknowledged, each with its count. `once` has the
    values of ``--once`` ("stored", "handled"), which make such duplicates a violation. `reading` is the lab's read of
    the topic, and `recount` the complete read that "stored" needs. `groups` has the members of each consumer group;
    a key that two groups handle is no duplicate.
    """
    if StoredKeys(reading.keys).are_shared(keys):
        shared = "several messages share a key, so the lab has only compared their numbers, and counts no duplicates"
        text = f"{shared}: have the programs print something unique, such as the message's id"
        return Duplicates([ProgramFinding(UNPROVEN, Severity.UNDECIDED if once else Severity.NOTE, text)])
    findings = []
    counted = reading
    if "stored" in once:
        if recount is None or recount.doubt:
            reason = "the topic was not read for that" if recount is None else recount.doubt
            findings.append(doubt(f"duplicates cannot be counted for --once stored: {reason}"))
        else:
            counted = recount
    handled = Counter[str]()
    for members in groups:
        handled |= handled_counts(members, keys)
    repeated = {
        "stored": [key for key, count in StoredKeys(counted.keys).copies(keys).items() if count > 1],
        "handled": [key for key in keys if handled[key] > 1],
    }
    findings += [
        _duplicates_finding(word, repeated_keys, len(keys), once)
        for word, repeated_keys in repeated.items()
        if repeated_keys
    ]
    return Duplicates(
        findings,
        stored_twice=None if reading.removes else len(repeated["stored"]),
        handled_twice=len(repeated["handled"]) if any(groups) else None,
        redelivered=sum(handled[key] - 1 for key in repeated["handled"]) if any(groups) else None,
        keys=repeated,
    )


def _duplicates_finding(word: str, keys: Sequence[str], acknowledged: int, once: Collection[str]) -> ProgramFinding:
    """Return the finding that these keys were "stored" or "handled" (`word`) more than once.

    It is a violation if the user has forbidden that with ``--once``, and otherwise a note.
    """
    verb = "was" if len(keys) == 1 else "were"
    text = f"{len(keys)} of {acknowledged} acknowledged keys {verb} {word} more than once: {keys_text(keys)}"
    if word in once:
        return ProgramFinding(f"{word}-twice", Severity.VIOLATION, text)
    return ProgramFinding(f"{word}-twice", Severity.NOTE, f"{text} (a failure with --once {word})")


def _reused_keys_doubts(
    producer: RecordedProgram,
    reading: TopicReading,
    consumers: Sequence[Consumer],
    unsettled: Sequence[str] = (),
    *,
    is_one_program: bool,
) -> list[ProgramFinding]:
    """Return an undecided finding if several producer processes printed the same key (message id), and fewer messages
    with that key were stored or handled; otherwise an empty list.

    One message could then hide the loss of another with the same key. `is_one_program` says that the processes are
    restarts of one program, which changes the advice. `unsettled` are further such keys, which came again after a
    `LastCrash` and had not been found before it.
    """
    stored = StoredKeys(reading.keys)
    repeated = {key: count for key, count in producer.acknowledged.processes.items() if count > 1}
    keys = single_keys(Counter(repeated), {*stored, *handled_counts(consumers)})
    counts: list[Mapping[str, int]] = [] if reading.removes else [stored.copies(keys)]
    if consumers:
        counts.append(handled_counts(consumers, keys))
    unclear = [key for key, count in keys.items() if min((found.get(key, 0) for found in counts), default=0) < count]
    unclear += unsettled
    if not unclear:
        return []
    when = " again after a restart"
    remedy = "have it print keys that stay unique over restarts"
    if not is_one_program:
        when = ""
        remedy = "have each program print keys of its own"
    fewer = "fewer messages with them were stored or handled"
    return [doubt(f"{producer.name} acknowledged the same keys{when} ({keys_text(unclear)}), and {fewer}: {remedy}")]
