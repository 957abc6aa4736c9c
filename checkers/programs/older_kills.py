"""Decides for histories of brokerlab 0.10.0 and earlier whether a user's consumer held a message when it was killed.

Those releases did not record that, so it is inferred from the other events when such a history is read.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from msgspec.structs import replace

from checkers.programs.faults import FaultTimes
from checkers.programs.groups import group_of_victims, states_of
from checkers.programs.judge import judged_reading
from checkers.programs.keys import split_batch
from checkers.programs.observations import Flow, Groups, GroupState, JudgedStops, KillAtWork, Membership
from checkers.programs.output import RecordedProgram
from checkers.programs.recording import Recording
from checkers.programs.result import ProgramFinding, doubt
from checkers.programs.risks import has_waiting, waits_of
from checkers.programs.stored_keys import StoredKeys
from checkers.results.risk import NOTHING_AT_RISK
from checkers.text.formatting import many


class Holding(Enum):
    """What shows whether a killed consumer held a message."""

    REDELIVERY = auto()  # it had handled a key, which came again
    BROKER_STATE = auto()
    NOTHING = auto()  # it had a backlog, and the brokers counted no unacknowledged delivery


HELD: Final = (Holding.REDELIVERY, Holding.BROKER_STATE)
CONVINCING_STATES: Final = 3
"""The brokers' state must show a held message at so many more kills than it shows none. A consumer that acknowledges
before its work also holds each message for a moment, and some kills may hit that moment."""


def with_judged_kills(recording: Recording) -> Recording:
    """Return the recording with `JudgedStops` for each flow whose topic was read; as it is without a `KillAtWork`."""
    return recording.extended(_judged_kills(recording)) if recording.all(KillAtWork) else recording


def _judged_kills(recording: Recording) -> Iterator[JudgedStops]:
    kills = recording.all(KillAtWork)
    for flow in recording.all(Flow):
        if (read := judged_reading(recording, flow)) is None:
            continue
        lines, reading = read
        stored = StoredKeys(reading.keys)
        producer = recording.program(*flow.producers)
        consumers = recording.programs(flow.consumers)
        groups = [seen for seen in recording.all(Groups) if seen.topic == flow.topic]
        memberships = groups[-1].memberships if groups else ()
        copies = stored.copies(stored.single_keys(producer.acknowledged.counts_in_first(lines), consumers))
        found = holding_evidence(kills, recording.faults, producer, consumers, copies, memberships)
        if found and not are_convincing(found):
            findings = [idle_kills_finding(found, is_alone=len(consumers) == 1)]
        else:
            findings = uncommitted_findings(kills, recording.faults, consumers, memberships)
        in_hand = {fault: holding in HELD for fault, holding in found.items()}
        yield JudgedStops(t_ns=reading.t_ns, flow=flow, in_hand=in_hand, doubts=tuple(one.text for one in findings))


def holding_evidence(
    kills: Sequence[KillAtWork],
    faults: Sequence[FaultTimes],
    producer: RecordedProgram,
    consumers: Sequence[RecordedProgram],
    copies: Mapping[str, int],
    memberships: Sequence[Membership] = (),
) -> dict[str, Holding | None]:
    """Return for each kill of a consumer, by its id, the evidence on whether the consumer held a message; None if
    there is none.

    ``copies`` says how many messages have each key, as far as that is known. Only the killed consumer's own group
    counts, if ``memberships`` tell it.
    """
    faults_by_id = {fault.id: fault for fault in faults}
    messages = Counter(copies) | _acknowledged_counts(producer)
    found: dict[str, Holding | None] = {}
    earlier: Sequence[GroupState] = ()
    for kill in kills:
        if kill.fault not in faults_by_id:
            continue
        fault = faults_by_id[kill.fault]
        groups, members = group_of_victims(fault.programs, consumers, memberships)
        own = replace(kill, at_kill=states_of(groups, kill.at_kill))
        had_work = _had_work(fault, producer, members, consumers)
        is_alone = len(consumers) == 1 or (len(members) == 1 and all(one.group in groups for one in own.at_kill))
        if _was_redelivered(fault, members, messages):
            found[fault.id] = Holding.REDELIVERY
        elif had_work and _was_held(own, earlier, is_alone=is_alone):
            found[fault.id] = Holding.BROKER_STATE
        elif had_work and {group.held for group in own.at_kill} == {0}:
            found[fault.id] = Holding.NOTHING
        else:
            found[fault.id] = None
        earlier = kill.at_restart
    return found


def are_convincing(found: Mapping[str, Holding | None]) -> bool:
    """Return whether the kills so far show that the consumer holds its messages while it works on them.

    ``found`` is the result of `holding_evidence`.
    """
    counts = Counter(found.values())
    return counts[Holding.REDELIVERY] > 0 or counts[Holding.BROKER_STATE] - counts[Holding.NOTHING] >= CONVINCING_STATES


def idle_kills_finding(found: Mapping[str, Holding | None], *, is_alone: bool) -> ProgramFinding:
    """Return the doubt about kills that are not convincing. ``found`` is the result of `holding_evidence`, and
    ``is_alone`` says whether the killed consumer was the only one."""
    counts = Counter(found.values())
    text = (
        f"In {many(len(found), 'kill')}, no message came again, and the brokers' state showed a held message at "
        f"{counts[Holding.BROKER_STATE] or 'none'} of them, which is too few. "
    )
    if not is_alone:
        text += "The other consumers may hide what it holds: try it as the only consumer."
    elif empty := counts[Holding.NOTHING]:
        text += f"At {empty} the consumer held none in spite of its backlog, so it may acknowledge before its work."
    else:
        text += "Let the producer send faster, or the consumer work longer on each message."
    return doubt(text, NOTHING_AT_RISK)


def uncommitted_findings(
    kills: Sequence[KillAtWork],
    faults: Sequence[FaultTimes],
    consumers: Sequence[RecordedProgram],
    memberships: Sequence[Membership] = (),
) -> list[ProgramFinding]:
    """Return a doubt if a kill has waited for a commit in vain: the consumer had no backlog, or all keys that
    it had handled during the wait came to its group again. A commit of unfinished messages could then not show."""
    faults_by_id = {fault.id: fault for fault in faults}
    findings = []
    for kill in kills:
        if kill.commit_wait_ns is None or kill.fault not in faults_by_id:
            continue
        fault = faults_by_id[kill.fault]
        _, members = group_of_victims(fault.programs, consumers, memberships)
        if not kill.commit_wait_ns:
            text = (
                "The consumer never had a backlog, so a commit of unfinished messages could not show. Let the producer "
                "send at least one message a second for each consumer."
            )
            findings.append(doubt(text, NOTHING_AT_RISK))
        elif not _committed_keys(fault, members, kill.t_ns - kill.commit_wait_ns):
            text = (
                f"The consumer committed nothing in the {kill.commit_wait_ns / 1e9:.0f} s before its kill, so a commit "
                "of unfinished messages could not show. Give it a shorter commit interval for this test. If it "
                "commits after each batch, the system file needs the method `pending`."
            )
            findings.append(doubt(text, NOTHING_AT_RISK))
    return findings[:1]


def _committed_keys(kill: FaultTimes, members: Sequence[RecordedProgram], since_ns: int) -> set[str]:
    """Return the keys that a killed process has handled from ``since_ns`` on, and that the ``members`` of its group got
    neither earlier nor again."""
    recent: set[str] = set()
    others: set[str] = set()
    for member in members:
        first = bisect_left(member.handled_ns, since_ns)
        end = bisect_right(member.handled_ns, kill.asked_ns)
        if member.name in kill.programs:
            end = member.lines_of_process_at(kill.asked_ns).stop
            recent |= _keys_in(member.handled.lines[first:end])
        others |= _keys_in(member.handled.lines[:first]) | _keys_in(member.handled.lines[end:])
    return recent - others


def _had_work(
    kill: FaultTimes,
    producer: RecordedProgram,
    members: Sequence[RecordedProgram],
    consumers: Sequence[RecordedProgram],
) -> bool:
    """Return whether a key was waiting for the ``members`` of a group at a kill. One that only other ``consumers`` ever
    handle may not be meant for them."""
    own = _keys_in([line for member in members for line in member.handled.lines])
    foreign = _keys_in([line for consumer in consumers for line in consumer.handled.lines]) - own
    handled_ns = [dict.fromkeys(foreign, 0), *(member.handled.first_ns for member in members)]
    return has_waiting(waits_of(producer.acknowledged.first_ns, handled_ns), kill.asked_ns, kill.asked_ns)


def _acknowledged_counts(producer: RecordedProgram) -> Counter[str]:
    """Return how often the producer has acknowledged each key, alone or in a batch."""
    return Counter(key for texts in producer.acknowledged.lines for text in texts for key in split_batch(text))


def _was_redelivered(kill: FaultTimes, consumers: Sequence[RecordedProgram], messages: Mapping[str, int]) -> bool:
    """Return whether a message that the killed consumer had handled was handled again after the kill, which proves that
    it held the message unacknowledged.

    ``messages`` says how many messages have each key; only unique keys count. The second handling may be by the
    restarted program. Another consumer counts only if it had handled none of the killed one's keys before the kill,
    since it may otherwise belong to another consumer group.
    """
    before: set[str] = set()
    after: set[str] = set()
    for victim in (consumer for consumer in consumers if consumer.name in kill.programs):
        killed_lines = victim.lines_of_process_at(kill.asked_ns)
        before |= _keys_in(victim.handled.lines[killed_lines.start : killed_lines.stop])
        after |= _keys_in(victim.handled.lines[killed_lines.stop :])
    for other in (consumer for consumer in consumers if consumer.name not in kill.programs):
        earlier_lines = bisect_right(other.handled_ns, kill.asked_ns)
        if before.isdisjoint(_keys_in(other.handled.lines[:earlier_lines])):
            after |= _keys_in(other.handled.lines[earlier_lines:])
    return any(messages.get(key) == 1 for key in before & after)


def _keys_in(lines: Sequence[Sequence[str]]) -> set[str]:
    """Return all keys in these lines of a program's output, with batches split into their keys."""
    return {key for texts in lines for text in texts for key in split_batch(text)}


def _was_held(kill: KillAtWork, earlier: Sequence[GroupState], *, is_alone: bool) -> bool:
    """Return whether the brokers reported a delivered but unacknowledged message that the killed consumer must have
    held.

    ``earlier`` is the state of the consumer groups after the previous kill. Messages held since then do not count, as
    they may just await their redelivery. Unless the consumer is the only one (``is_alone``), a message may be another
    consumer's, so it counts only if it is still held at the restart.
    """
    left_by_previous_kill = {group.group: group for group in earlier}
    at_restart = {group.group: group for group in kill.at_restart}
    for group in kill.at_kill:
        before = left_by_previous_kill.get(group.group)
        is_left_over = before is not None and _holds_nothing_new(before, group)
        later = at_restart.get(group.group)
        is_victims = is_alone or (later is not None and _share_oldest_pending(group, later))
        if group.held and is_victims and not is_left_over:
            return True
    return False


def _holds_nothing_new(earlier: GroupState, later: GroupState) -> bool:
    """Return whether a consumer group holds only messages in its ``later`` state that it held in the ``earlier`` one.

    Without positions, the same number of held messages is taken for the same messages.
    """
    return (earlier.held or 0) >= (later.held or 0) and (later.ranges is None or _share_oldest_pending(earlier, later))


def _share_oldest_pending(earlier: GroupState, later: GroupState) -> bool:
    """Return whether a consumer group is waiting at the same message in two states: both have delivered but
    unacknowledged messages, and the oldest pending message of some queue is the same."""
    return bool(earlier.held and later.held) and not _oldest_pending(earlier).isdisjoint(_oldest_pending(later))


def _oldest_pending(group: GroupState) -> set[tuple[str, int | None, int]]:
    """Return the oldest pending message of each queue as (partition, queue id, position). Ranges without an end do not
    count."""
    # In falling order, so that the lowest position of each queue is written last.
    closed = sorted((span for span in group.ranges or () if span.end is not None), key=lambda span: -span.first)
    oldest = {(span.partition, span.queue_id): span.first for span in closed}
    return {(*queue, first) for queue, first in oldest.items()}
