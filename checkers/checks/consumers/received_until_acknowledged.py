"""The check received-until-acknowledged: does RocketMQ 5 redeliver a popped message until a consumer acknowledges it?

Every stored message comes until it is acknowledged, and a delayed one not before its time. While nothing is broken, a
message is invisible to its group for the time that was asked for, and in an ordered group none comes before its
predecessor is acknowledged. An acknowledged message may come again; that is only counted.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.consumers.unhandled_messages import NEVER_HANDLED
from checkers.checks.declaration import AfterRestart, Checker, has_events
from checkers.checks.fault_exemptions import hits_only_bystanders
from checkers.checks.messages.due_times import TIMING_FINDINGS, Delivery, report_early, report_lateness
from checkers.checks.noted_exemptions import merged_exemptions
from checkers.checks.soundness.history_sound import is_broken
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import faults_during
from checkers.facts.faults.fault_effects import SILENCES, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.group_deliveries import TIMER_PRECISION_NS
from checkers.history.columns import FAIL, History
from checkers.history.rare_operations import Operation, operations_of
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.RECEIVED_UNTIL_ACKNOWLEDGED
TITLE: Final = "messages come until they are acknowledged"

MIN_QUIET_TIMEOUTS: Final = 3
"""No more messages are expected once consumers have got nothing for this many visibility timeouts."""

_TimedViolation = tuple[Anomaly, int, int]
"""A violation, and the times between which it came about."""


class _Consumption:
    """What the consumers of a run did, by the value of each message."""

    def __init__(self, facts: Facts) -> None:
        """Collect from the history when each message was delivered and acknowledged."""
        self.deliveries: dict[str | None, list[Delivery]] = defaultdict(list)  # by message; None: an unreadable body
        self.first_ack_ns: dict[str, int] = {}  # when the first ack began that may have taken effect
        self.acknowledged_ns: dict[str, int] = {}  # when the first successful ack returned
        self.failures: Counter[str] = Counter()  # of acks, by their error
        receives = list(operations_of(facts.history, "receive"))
        self.quiet_ns = _final_quiet_ns(facts, receives)
        """For how long, at the end of the run, all receives succeeded and were empty."""
        self._add_deliveries(receives)
        self._add_acknowledgements(facts)

    def _add_deliveries(self, receives: list[Operation]) -> None:
        """Record a delivery for each message that a receive returned."""
        for receive, returned_ns in _completed_receives(receives):
            for value, _attempt in receive.result or ():
                self.deliveries[value].append(Delivery(receive.invoked.time, returned_ns, receive.ops))

    def _add_acknowledgements(self, facts: Facts) -> None:
        """Record when each message's acknowledgement was first tried and first succeeded, and count the errors."""
        for ack in operations_of(facts.history, "ack"):
            began_ns = ack.invoked.time
            self.first_ack_ns[ack.argument] = min(began_ns, self.first_ack_ns.get(ack.argument, began_ns))
            if ack.type == "ok" and ack.returned is not None:
                self.acknowledged_ns.setdefault(ack.argument, ack.returned.time)
            elif error := ack.field("error"):
                self.failures[f"{error['code']} {error['text']}"] += 1


def _completed_receives(receives: list[Operation]) -> Iterator[tuple[Operation, int]]:
    """Yield each receive that got an answer or an error, with its end time. The end of the run cut off the others."""
    for receive in receives:
        completion = receive.returned
        if completion is not None and (receive.type == "ok" or completion.error is not None):
            yield receive, completion.time


def _final_quiet_ns(facts: Facts, receives: list[Operation]) -> int:
    """Return for how long consumers got only empty answers at the end of the run.

    This time begins after the load, the faults, and the last receive that failed or returned a message.
    """
    last_activity_ns = _end_of_load_and_faults_ns(facts)
    empty_spans = []
    for receive, returned_ns in _completed_receives(receives):
        if receive.type == "ok" and not receive.result:
            empty_spans.append((receive.invoked.time, returned_ns))
        else:
            last_activity_ns = max(last_activity_ns, returned_ns)
    return _extent_ns([(begin, end) for begin, end in empty_spans if begin >= last_activity_ns])


def _end_of_load_and_faults_ns(facts: Facts) -> int:
    """Return the end of the load, or of the last recorded healing of a fault if that is later."""
    last_healed_ns = max((fault.heal_end for fault in facts.faults if fault.heal_seen), default=0)
    return max(last_healed_ns, facts.span.load_end)


def _extent_ns(spans: list[tuple[int, int]]) -> int:
    """Return the time from the first begin to the last end of some spans, or 0 if there are none."""
    times = [time for span in spans for time in span]
    return max(times, default=0) - min(times, default=0)


def check_received(facts: Facts) -> Record:
    """Check that each message is redelivered until it is acknowledged, and to one consumer at a time.

    Also report messages that nobody sent, delayed messages that came before or long after their due time, and ordered
    messages that came out of order.
    """
    findings = Findings(NAME, TITLE)
    consumption = _Consumption(facts)
    _report_never_sent(facts, consumption, findings)
    # Unreadable messages have the key None, and are left out.
    first_deliveries = {value: deliveries[0] for value, deliveries in consumption.deliveries.items() if value}
    report_early(facts, first_deliveries, findings)
    _report_missing(facts, consumption, findings)
    report_lateness(facts, first_deliveries, findings)
    violations = list(_overlaps(facts, consumption, findings))
    if facts.history.meta.traits.is_ordered:
        violations += _overtakings(facts, consumption)
    _report_unless_failover(facts, violations, findings)
    _record_counts(consumption, findings)
    if any(ballot.event == "elected" and ballot.time is None for ballot in facts.observed.ballots):
        findings.doubt("an election has no time, so it is not known which redeliveries it explains")
    if not consumption.acknowledged_ns:
        findings.doubt("no consumer acknowledged a message")
    return findings.record()


def _record_counts(consumption: _Consumption, findings: Findings) -> None:
    """Record how many messages were received and acknowledged, and note the three most frequent errors of `ack()`."""
    for text, count in consumption.failures.most_common(3):
        findings.found(Anomaly("ack-failed", Severity.NOTE, f"ack() failed {count} times: {text}"))
    findings.counts["failed acks"] = consumption.failures.total()
    findings.counts["received"] = len(consumption.deliveries)
    findings.counts["acknowledged"] = len(consumption.acknowledged_ns)


def _report_unless_failover(facts: Facts, violations: list[_TimedViolation], findings: Findings) -> None:
    """Report the violations. Those that a fault or an election excuses become notes."""
    failovers = FailoverExemptions(facts)
    excused = []
    for anomaly, begin_ns, end_ns in violations:
        if exemption := failovers.exemption(anomaly.type, begin_ns, end_ns):
            excused.append((anomaly, exemption))
        findings.found(replace(anomaly, severity=Severity.NOTE) if exemption else anomaly)
    findings.excuses += merged_exemptions(facts, excused)


def _message_anomaly(kind: str, severity: Severity, value: str, text: str, ops: tuple[int, ...]) -> Anomaly:
    """Return a finding about the message `value`. `ops` are the events that prove it."""
    return Anomaly(kind, severity, f"{value} {text}", values=(value,), ops=ops, core=ops)


def _report_never_sent(facts: Facts, consumption: _Consumption, findings: Findings) -> None:
    """Report deliveries of messages that nobody sent, or that were rolled back."""
    history = facts.history
    sends = facts.history.sends
    send_row_by_value = {history.values[number]: row for row, number in enumerate(sends.value.tolist())}
    for value, (first, *_) in consumption.deliveries.items():
        row = send_row_by_value.get(value) if value is not None else None
        if value is None or row is None or sends.type[row] == FAIL:
            text = "was received, although nobody sent it or it was rolled back"
            name = value or "an unreadable body"
            findings.found(_message_anomaly("never-sent", Severity.VIOLATION, name, text, first.ops))


def _report_missing(facts: Facts, consumption: _Consumption, findings: Findings) -> None:
    """Count and report the stored messages that no consumer tried to acknowledge."""
    missing = [row for row, value in _stored_sends(facts) if value not in consumption.first_ack_ns]
    is_count_reliable = _has_waited_long_enough(facts, consumption) and not is_broken(facts.history)
    findings.counts[NEVER_HANDLED] = len(missing) if is_count_reliable else 0
    severity, reason = _severity_of_missing(facts, consumption, count=len(missing))
    for send_row in missing:
        findings.found(_missing_anomaly(facts.history, consumption, send_row, severity, reason))


def _has_waited_long_enough(facts: Facts, consumption: _Consumption) -> bool:
    """Tell whether no more messages can be expected: consumers got nothing for several visibility timeouts."""
    visibility_timeout_ns = facts.history.meta.invisible_ns
    return visibility_timeout_ns > 0 and consumption.quiet_ns >= MIN_QUIET_TIMEOUTS * visibility_timeout_ns


def _severity_of_missing(facts: Facts, consumption: _Consumption, count: int) -> tuple[Severity, str]:
    """Return how severe it is that `count` messages were never handled, and the reason."""
    if not _has_waited_long_enough(facts, consumption):
        return Severity.UNDECIDED, "consumers may have needed more time (drain.consume_within)"
    allowed_count = facts.history.meta.bounds.never_handled or 0
    severity = Severity.NOTE if count <= allowed_count else Severity.VIOLATION
    return severity, f"consumers got nothing for the last {consumption.quiet_ns / 1e9:.0f} s"


def _missing_anomaly(
    history: History, consumption: _Consumption, send_row: int, severity: Severity, reason: str
) -> Anomaly:
    """Return the finding for an unacknowledged message: it was either not redelivered, or never received at all."""
    value = str(history.values[int(history.sends.value[send_row])])
    if deliveries := consumption.deliveries.get(value):
        kind, text = "not-redelivered", "was not acknowledged, and did not come again"
        events = deliveries[-1].ops
    else:
        kind, text = "never-received", "is in its topic, and never came"
        events = (int(history.sends.invoked[send_row]), int(history.sends.returned[send_row]))
    return Anomaly(kind, severity, f"{value} {text}; {reason}", values=(value,), ops=events, core=events)


def _stored_sends(facts: Facts) -> Iterator[tuple[int, str]]:
    """Yield the row and the value of each acknowledged send whose message the final read found, except end markers."""
    sends = facts.history.sends
    is_end_marker = sends.is_end_marker
    is_in_final_read = facts.logs.in_final_read_by_value[sends.value]
    for row in np.flatnonzero(facts.is_acknowledged_by_send & ~is_end_marker & is_in_final_read).tolist():
        yield row, facts.history.values[int(sends.value[row])]


def _overlaps(facts: Facts, consumption: _Consumption, findings: Findings) -> Iterator[_TimedViolation]:
    """Yield the redeliveries within a visibility timeout. Other ones after an acknowledgement are only noted."""
    visibility_timeout_ns = facts.history.meta.invisible_ns
    for value, deliveries in _redelivered_and_stored_once(facts, consumption):
        for earlier, later in pairwise(deliveries):
            events = (*earlier.ops, *later.ops)
            # A delivery happens at some time during its receive call, and calls may overlap. Assume the widest gap.
            begin_ns = min(earlier.begin_ns, later.begin_ns)
            max_gap_ns = later.end_ns - begin_ns
            if max_gap_ns < visibility_timeout_ns - TIMER_PRECISION_NS:
                text = f"came twice within {max_gap_ns / 1e9:.1f} s, less than its invisible time"
                yield _message_anomaly("overlap", Severity.VIOLATION, value, text, events), begin_ns, later.end_ns
            elif value in consumption.acknowledged_ns and consumption.acknowledged_ns[value] < later.begin_ns:
                text = "came after its acknowledgement"
                findings.found(_message_anomaly("acknowledged-again", Severity.NOTE, value, text, events))


def _redelivered_and_stored_once(facts: Facts, consumption: _Consumption) -> Iterator[tuple[str, list[Delivery]]]:
    """Yield (message, its deliveries) for each message that was delivered several times from a single offset.

    A message that readers saw at several offsets is left out, since each copy may be delivered at any time.
    """
    history = facts.history
    logs = facts.logs
    numbers_read = logs.value[logs.observed & (logs.value >= 0)]  # one message number for each offset; -1 is unreadable
    copies_by_number = np.bincount(numbers_read, minlength=len(history.values))
    for message, deliveries in consumption.deliveries.items():
        if message is None or len(deliveries) < 2 or message not in history.value_numbers:
            continue
        if copies_by_number[history.value_numbers[message]] == 1:
            yield message, deliveries


def _overtakings(facts: Facts, consumption: _Consumption) -> Iterator[_TimedViolation]:
    """Yield the messages that were delivered before a consumer had acknowledged the producer's previous message."""
    arrival_rank = {
        message: rank for rank, message in enumerate(consumption.deliveries)
    }  # keys are in order of arrival
    for message, previous, previous_sent_ns in _with_predecessors(facts):
        if message in arrival_rank and _came_before_ack_of_previous(consumption, message, previous, arrival_rank):
            delivery = consumption.deliveries[message][0]
            text = f"came before {previous} was acknowledged"
            anomaly = _message_anomaly("overtook", Severity.VIOLATION, message, text, delivery.ops)
            yield anomaly, previous_sent_ns, delivery.end_ns


def _came_before_ack_of_previous(
    consumption: _Consumption, message: str, previous: str, arrival_rank: dict[str | None, int]
) -> bool:
    """Tell whether `message` was delivered before a consumer began to acknowledge the producer's `previous` one.

    It does not count if one receive call returned both in the right order. `arrival_rank` numbers all messages in the
    order of their first deliveries.
    """
    first_receive = consumption.deliveries[message][0]
    receives_of_previous = consumption.deliveries.get(previous, ())
    if first_receive in receives_of_previous and arrival_rank[previous] < arrival_rank[message]:
        return False
    previous_ack_ns = consumption.first_ack_ns.get(previous)  # None: nobody began to acknowledge it
    return previous_ack_ns is None or previous_ack_ns >= first_receive.end_ns


def _with_predecessors(facts: Facts) -> Iterator[tuple[str, str, int]]:
    """Yield (message, predecessor, time of the predecessor's send) for the acknowledged messages that are still stored.

    The predecessor is the previous such message of the same producer thread.
    """
    history = facts.history
    sends = history.sends
    last_of_thread: dict[str, tuple[str, int]] = {}
    for row, sent_value in _stored_sends(facts):
        value = str(sent_value)
        thread = value.rpartition("/")[0]  # a value is "run/thread/counter"
        previous, previous_sent_ns = last_of_thread.get(thread, ("", 0))
        last_of_thread[thread] = (value, int(history.events.time[sends.invoked[row]]))
        if previous:
            yield value, previous, previous_sent_ns


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_received,
    question="Is each message redelivered until it is acknowledged, and to one consumer at a time?",
    runs="with gRPC consumers",
    applies=has_events("receive"),
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "never-received": "A message is in its topic, and no consumer received it.",
        "not-redelivered": "A message was neither acknowledged nor redelivered.",
        "never-sent": "A consumer received a message that nobody sent, that is damaged, or that was rolled back.",
        **TIMING_FINDINGS,
        "overlap": "A message was redelivered while it was invisible; a note after a fault or an election.",
        "overtook": "An ordered message came before its predecessor was acknowledged; a note around a fault.",
        "acknowledged-again": "Note: a message was redelivered after its acknowledgement.",
        "ack-failed": "Note: a call of `ack()` failed.",
    },
    phrases={
        "never-received": "message that no consumer received",
        "not-redelivered": "missing redelivery",
        "never-sent": "message that nobody sent",
        "too-early": "delayed message that came early",
        "too-late": "delayed message that came late",
        "overlap": "redelivery of an invisible message",
        "overtook": "ordered message out of order",
        "acknowledged-again": "redelivery after an acknowledgement",
        "ack-failed": "failed acknowledgement by a consumer",
    },
)


# --- After which faults and elections may a master lack what was known of deliveries?

GRACE_PERIOD_NS: Final = 30_000_000_000
"""How long after a fault or an election a master may still lack what its predecessor knew of deliveries."""


class _Disturbance(NamedTuple):
    """A fault or an election, with the events that show it."""

    title: str
    begin_ns: int
    end_ns: int
    events: tuple[int, ...]
    steps: tuple[str, ...] = ()


class FailoverExemptions:
    """Finds the fault or the election that excuses a repeated or an unordered delivery."""

    def __init__(self, facts: Facts) -> None:
        self._disturbances = [*_faults(facts), *_elections(facts)]

    def exemption(self, finding: str, begin_ns: int, end_ns: int) -> Exemption | None:
        """Return the exemption for a finding between two times; None if nothing was near enough."""
        for cause in self._disturbances:
            if cause.begin_ns <= end_ns and begin_ns <= cause.end_ns + GRACE_PERIOD_NS:
                return Exemption(
                    kind=ExemptionKind.FAILOVER,
                    source=cause.title,
                    harm=finding,
                    evidence=cause.events,
                    steps=cause.steps,
                )
        return None


def _faults(facts: Facts) -> Iterator[_Disturbance]:
    """Yield the faults that can change what a master knows. Of a permanent one, only the injection counts."""
    for fault in facts.faults:
        if _may_disturb_master(facts, fault):
            end_ns = fault.inject_end if fault.permanent else fault.heal_end
            yield _Disturbance(f"the step {fault.id}", fault.inject_begin, end_ns, fault.ops, (fault.id,))


def _may_disturb_master(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a broker's guarantees may lapse around a fault. They hold in spite of the kill of a client, but a
    client's pause may reorder answers."""
    if fault.has_only(Effect.SHIFTS_CLOCK):
        return not hits_only_bystanders(facts, fault)
    if fault not in facts.cluster_faults:
        return not fault.only_kills
    return fault.may_disturb_service() and not _stops_spare_follower(facts, fault)


def _stops_spare_follower(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault stops one follower that its master does not need, while no other fault is active."""
    only_silences = fault.has(*SILENCES) and fault.has_only(*SILENCES, Effect.USER_DEFINED)
    if not only_silences or len(fault.targets) != 1 or not hits_only_bystanders(facts, fault):
        return False
    meta = facts.history.meta
    groups = [group for group in meta.groups.values() if fault.touches(group.nodes)]
    is_alone = faults_during(facts.cluster_faults, fault.inject_begin, fault.heal_end) == [fault]
    has_spare = bool(groups) and all(group.copies < len(group.nodes) for group in groups)
    return is_alone and has_spare and meta.abilities.commits_by_majority


def _elections(facts: Facts) -> Iterator[_Disturbance]:
    """Yield the elections since the load began. One at an unknown time spans the whole run."""
    for ballot in facts.observed.ballots:
        if ballot.event != "elected":
            continue
        if ballot.time is None:
            yield _Disturbance("an election", 0, facts.span.end, (ballot.index,))
        elif ballot.time > facts.span.load_begin:
            yield _Disturbance("an election", ballot.time, ballot.time, (ballot.index,))
