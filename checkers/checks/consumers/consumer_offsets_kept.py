"""The check consumer-offsets-kept: does a consumer group find its committed offsets again?

For each group and queue, a fetch must not answer less than the largest offset whose commit had ended before the fetch
began, nor more than any commit that began before the fetch ended. How binding a commit is depends on the system
(`offsets.durable`). If it promises nothing, a rollback is a note, up to `max_rollback` messages, and so is a table of
offsets that vanished with a fault in a master/slave group. But no broker may forget without a fault what it has itself
acknowledged. Every answer must have been committed, except that a broker may lower an offset to the end of a queue
that lost its tail. After each fault on a group the check measures how long it took until the answers were right for
good. Takes O(n log n) time.
"""

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.checks.consumers.confirmed_acknowledgements import (
    FORGOTTEN,
    has_confirmed_acknowledgements,
    judge_acknowledgements,
)
from checkers.checks.consumers.offset_calls import OffsetCall, calls_by_group_and_queue, invocations_and_completions
from checkers.checks.consumers.queue_offset_ranges import queue_lengths, reported_begins
from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import as_integer
from checkers.facts.text import seconds_text
from checkers.history.columns import NEVER, OK, Int, Mask
from checkers.history.rare_operations import Operation
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.CONSUMER_OFFSETS_KEPT
TITLE: Final = "consumer offsets are found again"

_NO_OFFSET: Final = -1


def check_consumer_offsets(facts: Facts) -> Record:
    """Check that each consumer group finds its committed offsets again, also after faults.

    There are two tests: fetched offsets must match the commits, and a message must not be redelivered after the server
    has confirmed its acknowledgement. If the run allows neither test, the check is undecided (`doubt`).
    """
    findings = Findings(NAME, TITLE)
    group_queues = _judge_group_queues(facts, findings)
    findings.counts["fetched"] = sum(group_queue.judged for group_queue in group_queues)
    findings.details["offsets"] = [group_queue.table_row() for group_queue in group_queues]
    _record_recoveries(facts, findings, group_queues)
    if group_queues:
        findings.metrics["largest rollback"] = max(group_queue.largest_rollback for group_queue in group_queues)
    if has_confirmed_acknowledgements(facts.history):
        judge_acknowledgements(facts, findings)
    elif not findings.counts["fetched"]:
        findings.doubt("no committed offset was ever fetched")
    return findings.record()


def _judge_group_queues(facts: Facts, findings: Findings) -> list[_GroupQueueOffsets]:
    """Report wrong answers to fetches of offsets, and return the result for each consumer group and queue."""
    all_calls = calls_by_group_and_queue(facts, findings)
    # A group without recorded commits may still have offsets, since its client library may auto-commit.
    groups_with_commits = set()
    for (group, _), calls in all_calls.items():
        if any(call.operation.f == "commit" for call in calls):
            groups_with_commits.add(group)
    group_queues = []
    for (group, queue), calls in sorted(all_calls.items()):
        group_queue = _GroupQueueOffsets(facts, group, queue, findings, commits_recorded=group in groups_with_commits)
        group_queue.judge_calls(calls)
        group_queues.append(group_queue)
    return group_queues


def _record_recoveries(facts: Facts, findings: Findings, group_queues: list[_GroupQueueOffsets]) -> None:
    """Store a table of how long groups got wrong offsets after each fault, and the longest time as a metric.

    The column "right after" has the seconds until the offsets were correct again, as [at least, at most].
    """
    rows = [row for group_queue in group_queues for row in _recovery_rows(facts, group_queue)]
    findings.details["after faults"] = rows
    seconds_until_correct = [row["right after"] for row in rows]
    if seconds_until_correct:
        findings.metrics["right after a fault s"] = _range_with_highest_bound(seconds_until_correct)


def _range_with_highest_bound(durations: list[Any]) -> tuple[float, float]:
    """Of durations given as (least, most), return the one with the largest upper bound. None stands for infinity."""
    bounds: list[tuple[float, float]] = [(least, float("inf") if most is None else most) for least, most in durations]
    largest = max(most for _, most in bounds)
    return max(least for least, most in bounds if most == largest), largest


@dataclass(frozen=True, slots=True)
class _FetchResult:
    """One fetch of an offset: when it was asked and answered, whether the answer was right, and which node gave it."""

    begin_ns: int
    end_ns: int
    right: bool
    node: str


def _recovery_rows(facts: Facts, group_queue: _GroupQueueOffsets) -> list[dict[str, Any]]:
    """Return a table row for each fault of a queue's brokers: how long a consumer group then got wrong offsets."""
    faults = _faults_of_queue(facts, group_queue.queue)
    injections = [fault.inject_begin for fault in faults] + [int(NEVER)]
    answers = sorted(group_queue.answers, key=lambda answer: answer.begin_ns)
    rows: list[dict[str, Any]] = []
    for fault, next_injection in zip(faults, injections[1:], strict=True):
        after_fault = [answer for answer in answers if fault.inject_begin <= answer.begin_ns < next_injection]
        if after_fault:
            rows.append(_recovery_row(group_queue, fault, after_fault))
    return rows


def _recovery_row(group_queue: _GroupQueueOffsets, fault: RecordedFault, answers: list[_FetchResult]) -> dict[str, Any]:
    """Summarize the offset fetches after a fault: how many were wrong, from which nodes, and for how long."""
    wrong = [answer for answer in answers if not answer.right]
    return {
        "fault": fault.id,
        "group": group_queue.group,
        "queue": group_queue.queue,
        "asked": len(answers),
        "not right": len(wrong),
        "by": sorted({answer.node for answer in wrong if answer.node}),
        "right after": _seconds_until_correct(fault, answers),
    }


def _faults_of_queue(facts: Facts, queue: str) -> list[RecordedFault]:
    """Return the faults that touch the broker group of a queue, in the order of their injection."""
    broker_group = split_queue(queue).group
    names = {broker_group}
    if configured := facts.history.meta.groups.get(broker_group):
        names.update(configured.nodes)
    faults = [fault for fault in facts.faults if fault.touches(names)]
    return sorted(faults, key=lambda fault: fault.inject_begin)


def _seconds_until_correct(fault: RecordedFault, answers: list[_FetchResult]) -> list[float | None]:
    """Return [at least, at most] how many seconds after a fault the fetched offsets were correct again for good.

    That moment lies between the last wrong answer and the next answer. "At most" is None if there is no next one.
    """
    # The injection and each fetch take time, so the bounds use the narrowest and the widest gap between them.
    least_s = 0.0
    if wrong_answers := [answer for answer in answers if not answer.right]:
        last_wrong_ns = wrong_answers[-1].begin_ns
        least_s = max(0.0, (last_wrong_ns - fault.inject_end) / 1e9)
        answers = [answer for answer in answers if answer.begin_ns > last_wrong_ns]
    most_s = round((answers[0].end_ns - fault.inject_begin) / 1e9, 3) if answers else None
    return [round(least_s, 3), most_s]


class _StoredOffset(NamedTuple):
    """An offset that the broker has confirmed, and the operation in which it did so."""

    offset: int
    operation: Operation


@dataclass(slots=True)
class _GroupQueueOffsets:
    """The offsets of one group on one queue, judged in the order of the history."""

    facts: Facts
    group: str
    queue: str
    findings: Findings
    commits_recorded: bool = True
    judged: int = 0
    largest_rollback: int = 0
    total_rollback: int = 0
    finding_count: int = 0
    answers: list[_FetchResult] = field(default_factory=list)
    begins: tuple[list[int], list[tuple[int, int]]] | None = None
    last_commit: _StoredOffset | None = None
    highest_committed: int = -1
    queue_lengths: tuple[Sequence[int], Sequence[int]] | None = None
    largest_commit_beyond_end: int = 0
    """The largest commit that covered messages which are not in the queue at the end of the run."""
    lowering_limit: int = 0
    """A fetched offset below this one may be a commit that the broker clamped to the end of the queue."""
    committed_offsets: set[int] = field(default_factory=set)
    possibly_late_offsets: set[int] = field(default_factory=set)
    open_commits: dict[int, int] = field(default_factory=dict)
    commit_before_fetch: dict[int, _StoredOffset | None] = field(default_factory=dict)
    """The last acknowledged commit at the invocation of each fetch that is under way."""
    commits_during_fetch: dict[int, set[int]] = field(default_factory=dict)
    """For each fetch that is under way, the offsets of the commits that were under way during it."""

    def table_row(self) -> dict[str, Any]:
        """Return the report's row with the number of fetches, and the largest and the total size of the rollbacks."""
        return {
            "group": self.group,
            "queue": self.queue,
            "fetched": self.judged,
            "largest rollback": self.largest_rollback,
            "taken back": self.total_rollback,
        }

    def judge_calls(self, calls: Iterable[OffsetCall]) -> None:
        """Judge all commits and fetches by going through their invocations and completions in order."""
        self.queue_lengths = queue_lengths(self.facts, self.queue)
        for _, is_completion, call in invocations_and_completions(self.facts, calls):
            if call.operation.f == "commit":
                self._track_commit(call, is_completion=is_completion)
            elif is_completion:
                self._end_fetch(call.operation, call.answer)
            else:
                self._begin_fetch(call.operation)

    def _begin_fetch(self, fetch: Operation) -> None:
        """Remember what a fetch may answer: the last acknowledged commit, or a commit that is under way."""
        self.commit_before_fetch[fetch.invoked.index] = self.last_commit
        self.commits_during_fetch[fetch.invoked.index] = set(self.open_commits.values())

    def _end_fetch(self, fetch: Operation, answer: Any) -> None:
        """Judge and record the answer to a fetch of a group's offset.

        A failed fetch is recorded as not correct, so that it counts towards the time to recover from a fault.
        """
        last_commit = self.commit_before_fetch.pop(fetch.invoked.index)
        is_correct = fetch.type == "ok" and self._judge_fetch(fetch, answer, last_commit)
        self._record_answer(fetch, right=is_correct)
        del self.commits_during_fetch[fetch.invoked.index]  # only now, since `_judge_fetch` reads it

    def _record_answer(self, operation: Operation, *, right: bool) -> None:
        """Add a completed fetch to `answers`, with its times and the node that answered it."""
        time_of = self.facts.history.time_of
        if operation.returned is not None:
            address = str(operation.field("node") or "")
            node = self.facts.history.meta.node_at(address) or address
            self.answers.append(
                _FetchResult(time_of(operation.invoked.index), time_of(operation.returned.index), right, node)
            )

    def _track_commit(self, call: OffsetCall, *, is_completion: bool) -> None:
        """Process the invocation or the completion of a commit. One without an offset makes the check undecided."""
        offset = as_integer(call.sent_offset)
        if offset is None:
            self.findings.doubt(f"a commit of {self.group} on {self.queue} has no offset")
            self.commits_recorded = False
        elif is_completion:
            self._end_commit(call.operation, offset)
        else:
            self._begin_commit(call.operation, offset)

    def _begin_commit(self, commit: Operation, offset: int) -> None:
        """Record the start of an offset commit, and which answers it makes legal for fetches of the offset.

        The run is over, so the commit's outcome (`type`) is known. A commit without an answer ("info") may be applied
        late and overwrite a newer one. So may overlapping commits, which also make the check undecided.
        """
        if commit.type != "fail":
            self._allow_as_answer(offset)
            self._allow_clamping(commit, offset)  # the broker may clamp the offset to the end of the queue
        if commit.type == "info":
            self.possibly_late_offsets.add(offset)
        if self.open_commits:
            self.possibly_late_offsets.update((offset, *self.open_commits.values()))
            self.findings.doubt(
                f"{self.group} had two commits to {self.queue} under way at once: their order is not known"
            )
        if commit.end < NEVER:  # a commit without an answer would stay open forever
            self.open_commits[commit.invoked.index] = offset

    def _allow_as_answer(self, offset: int) -> None:
        """Record that fetches may answer a committed offset from now on, including those that are under way."""
        self.highest_committed = max(self.highest_committed, offset)
        self.committed_offsets.add(offset)
        for offsets in self.commits_during_fetch.values():
            offsets.add(offset)

    def _allow_clamping(self, commit: Operation, offset: int) -> None:
        """If a commit lies beyond the end of the queue, record that the broker may clamp it to that end.

        After a commit of 10 to a queue of 7 messages, fetches may return an uncommitted offset below 10
        (`lowering_limit`). Nothing is recorded if the queue's length is unknown (None).
        """
        if self.queue_lengths is not None and offset > self._max_queue_length_at(commit.begin):
            self.lowering_limit = max(self.lowering_limit, offset)
            self.largest_commit_beyond_end = max(self.largest_commit_beyond_end, offset)  # only for the report

    def _end_commit(self, commit: Operation, offset: int) -> None:
        """Record the end of an offset commit. If it succeeded, later fetches are compared with its offset."""
        self.open_commits.pop(commit.invoked.index, None)
        if commit.type == "ok":
            self.last_commit = _StoredOffset(offset, commit)  # a later commit counts, even of a smaller offset
            # A broker may clamp a commit to the end of the queue, which excuses fetched offsets below `lowering_limit`.
            # Earlier commits are overwritten now, so only offsets below this one can still result from clamping.
            self.lowering_limit = min(self.lowering_limit, offset)

    def _max_queue_length_at(self, history_position: int) -> int:
        """Return an upper bound of the queue's length at a point in the history.

        `queue_lengths` has two parallel lists: where in the history each send began, and the bound from then on.
        """
        assert self.queue_lengths is not None
        send_positions, lengths = self.queue_lengths
        last_send = bisect_left(send_positions, history_position) - 1
        return lengths[last_send] if last_send >= 0 else 0

    def _judge_fetch(self, fetch: Operation, answer: Any, last_commit: _StoredOffset | None) -> bool:
        """Report what is wrong with the offset that a fetch answered, and return True if it is known to be correct.

        An `answer` of None means that the group has no offset. `last_commit` is the last acknowledged commit before the
        fetch.
        """
        offset = _NO_OFFSET if answer is None else as_integer(answer)
        if offset is None:  # the answer is not a number
            self.findings.doubt(f"a fetch-offset of {self.group} on {self.queue} ended with no offset")
            return False
        self.judged += 1  # for the report's count of fetches
        is_wrong = self._report_if_wrong(fetch, offset, last_commit)
        self._note_if_below_queue_start(fetch, offset)  # only a note: a right offset may point at an expired message
        return not is_wrong

    def _report_if_wrong(self, fetch: Operation, offset: int, last_commit: _StoredOffset | None) -> bool:
        """Report a fetched offset that is too low, uncommitted or too high. Return whether anything was reported."""
        findings_before = self.finding_count
        is_of_concurrent_commit = offset in self.commits_during_fetch[fetch.invoked.index]
        if last_commit is not None and not is_of_concurrent_commit:  # a concurrent commit may be a smaller one
            self._report_if_below_commit(fetch, offset, last_commit)
        self._report_uncommitted(fetch, offset)
        self._report_beyond_end(fetch, offset)
        return self.finding_count > findings_before

    def _report_if_below_commit(self, fetch: Operation, offset: int, last_commit: _StoredOffset) -> None:
        """Report a fetched offset below the last commit: as vanished if it is 0 or absent (-1), else as a rollback.

        Later fetches are compared with the lower offset, so that one loss is reported only once.
        """
        if offset >= last_commit.offset:
            return
        if offset <= 0 < last_commit.offset:  # the group has no offset any more
            self._report_vanished(fetch, offset, last_commit)
        else:
            self._report_rollback(fetch, offset, last_commit)
        self._lower_expected_offset(offset, fetch)

    def _report_vanished(self, fetch: Operation, offset: int, last_commit: _StoredOffset) -> None:
        """Report a fetch that found no offset (negative), or 0, although the group had committed one.

        It is a violation if the system had to keep its offsets (they are durable, or there was no fault yet), or if the
        same broker answered commit and fetch with no fault in between. Otherwise it is a note.
        """
        is_violation = not self._may_have_lost_offsets(fetch) or self._forgot_without_fault(
            last_commit.operation, fetch
        )
        severity = Severity.VIOLATION if is_violation else Severity.NOTE
        self._report_fetch("vanished", severity, fetch, f"answered {'none' if offset < 0 else offset}", last_commit)

    def _report_rollback(self, fetch: Operation, offset: int, last_commit: _StoredOffset) -> None:
        """Report how far a fetched offset lies below the last commit, and add that to the statistics."""
        lost = last_commit.offset - max(offset, 0)
        self.largest_rollback = max(self.largest_rollback, lost)
        self.total_rollback += lost
        severity = self._rollback_severity(lost, last_commit.operation, fetch)
        if offset in self.possibly_late_offsets:  # an older commit may have taken effect after the last one
            severity = Severity.NOTE
        self._report_fetch("rollback", severity, fetch, f"answered {offset}, {lost} less", last_commit)

    def _report_uncommitted(self, fetch: Operation, offset: int) -> None:
        """Report a fetched offset that nobody committed. Zero and below mean that the group has no offset.

        It is only a note if the broker may have clamped (lowered) a commit that lay beyond the end of the queue.
        """
        if offset <= 0 or offset in self.committed_offsets:
            return
        # Undecided: the client may have made commits that the history lacks, as with auto-commit.
        if self.highest_committed < 0 and not self.commits_recorded:
            self.findings.doubt(f"{self.group} found offsets of which no commit is recorded")
        elif self._may_be_clamped_commit(fetch, offset):
            text = f"answered {offset}; the commit of {self.largest_commit_beyond_end} lay beyond the end of the queue"
            self._report_fetch("lowered-to-end", Severity.NOTE, fetch, text)
        else:
            read_again = (offset, self.highest_committed - 1) if offset < self.highest_committed else ()
            text = self._uncommitted_text(offset)
            self._report_fetch("from-nowhere", Severity.VIOLATION, fetch, text, offsets=read_again)

    def _may_be_clamped_commit(self, fetch: Operation, offset: int) -> bool:
        """Tell whether a fetched offset may be a commit that the broker clamped to the end of a truncated queue.

        After a commit of 10 to a queue that has only 7 messages left, a fetch may return 7. `lowering_limit` is then
        10; it is 0 if no commit lay beyond the end.
        """
        is_below_commit = offset <= self.highest_committed and offset < self.lowering_limit
        return is_below_commit and offset <= self._max_queue_length_at(fetch.end)

    def _uncommitted_text(self, offset: int) -> str:
        """Describe a fetched offset that nobody committed."""
        if self.highest_committed < 0:
            return f"answered {offset}, and nothing was committed yet"
        if offset > self.highest_committed:
            return f"answered {offset}, and at most {self.highest_committed} was committed"
        return f"answered {offset}, which nobody ever committed"

    def _report_beyond_end(self, fetch: Operation, offset: int) -> None:
        """Report a fetched offset beyond the end of the queue, unless a fault was allowed to truncate the queue."""
        if self.queue_lengths is None or offset <= 0:  # the length is unknown, or the group has no offset
            return
        may_be_truncated = self.facts.logs.may_be_truncated_by_queue[self.facts.history.queue_numbers[self.queue]]
        length = self._max_queue_length_at(fetch.end)
        if offset > length and not may_be_truncated:
            text = f"answered {offset}, but the queue had at most {length} messages by then"
            self._report_fetch("beyond-end", Severity.VIOLATION, fetch, text)

    def _note_if_below_queue_start(self, fetch: Operation, offset: int) -> None:
        """Add a note if a fetch answered a committed offset whose message the queue no longer had."""
        begin = self._reported_start_offset(fetch)
        if begin is None:
            return
        first_offset, event = begin
        if 0 <= offset < first_offset and offset in self.committed_offsets:
            text = f"answered {offset}, but the queue began at {first_offset} already (event {event})"
            self._report_fetch("before-begin", Severity.NOTE, fetch, text)

    def _reported_start_offset(self, fetch: Operation) -> tuple[int, int] | None:
        """Return (the queue's start offset before a fetch, index of the event in which a node reported it).

        Returns None if no node had reported one yet.
        """
        if self.begins is None:  # computed on first use
            self.begins = reported_begins(self.facts, self.queue)
        report_times, offsets_and_events = self.begins
        last_report = bisect_left(report_times, self.facts.history.time_of(fetch.invoked.index)) - 1
        return offsets_and_events[last_report] if last_report >= 0 else None

    def _lower_expected_offset(self, offset: int, fetch: Operation) -> None:
        """Compare later answers with the offset that a rollback left, so that one rollback makes one finding."""
        if self.last_commit is not None and self.last_commit.offset > offset:
            self.last_commit = _StoredOffset(offset, fetch)

    def _may_have_lost_offsets(self, fetch: Operation) -> bool:
        """Tell whether committed offsets may be gone: they are not durable, and a fault began before the `fetch`.

        The run's setting `offsets.durable` decides what is durable. If it is None, the system's default does.
        """
        meta = self.facts.history.meta
        if meta.offsets.durable or (meta.offsets.durable is None and meta.abilities.keeps_consumer_offsets):
            return False
        fetched_ns = self.facts.history.time_of(fetch.invoked.index)
        faults = _faults_of_queue(self.facts, self.queue)
        return any(fault.inject_begin <= fetched_ns and fault.may_disturb_service() for fault in faults)

    def _forgot_without_fault(self, stored: Operation, fetch: Operation) -> bool:
        """Tell whether nothing excuses the loss of an offset between the operation that `stored` it and a `fetch`.

        That is so if the same broker answered both, with no node exit, change of master or fault in between.
        """
        history = self.facts.history
        address = fetch.field("node")
        if not address or address != stored.field("node") or fetch.returned is None:
            return False
        begin = stored.invoked.time
        end = fetch.returned.time
        if any(begin <= event.time <= end for event in history.lab("node-exit")):
            return False
        return was_undisturbed_master(self.facts, self.queue, address, begin, end)

    def _rollback_severity(self, lost: int, stored: Operation, fetch: Operation) -> Severity:
        """Return how severe it is that a group's committed offset went back by `lost` messages.

        If the limit `max_rollback` is set, only exceeding it is a violation. Otherwise any rollback is one if offsets
        must be durable, or if the broker forgot the offset without a fault.
        """
        promised = self.facts.history.meta.offsets
        if promised.max_rollback is not None:
            return Severity.VIOLATION if lost > promised.max_rollback else Severity.NOTE
        return Severity.VIOLATION if promised.durable or self._forgot_without_fault(stored, fetch) else Severity.NOTE

    def _report_fetch(
        self,
        kind: str,
        severity: Severity,
        fetch: Operation,
        answer_text: str,
        last_commit: _StoredOffset | None = None,
        offsets: tuple[int, ...] = (),
    ) -> None:
        """Add a finding such as "g asked for its offset of q at 3 s and was answered 5, 2 less".

        `answer_text` is the part from "answered" on. Pass `last_commit` if the answer contradicts it. The finding names
        the last fault that began before the fetch, and has the `offsets` of the first and the last message concerned.
        """
        self.finding_count += 1  # tells `_report_if_wrong` that something was reported
        when = self.facts.history.time_of(fetch.invoked.index)
        by = f" by {fetch.field('node')}" if fetch.field("node") else ""
        text = f"{self.group} asked for its offset of {self.queue} at {seconds_text(when)} and was{by} {answer_text}"
        events = fetch.ops
        if last_commit is not None:
            committed_offset, commit = last_commit
            text += f"; {committed_offset} had been committed before"
            events = (*commit.ops, *fetch.ops)
        events = tuple(sorted(events))
        fault = _last_fault_id(self.facts, when)
        self.findings.found(
            Anomaly(kind, severity, text, self.queue, offsets=offsets, ops=events, core=events, fault=fault)
        )


def _last_fault_id(facts: Facts, time_ns: int) -> str | None:
    """Return the id of the last fault that had begun by a time, or None."""
    begun = [fault for fault in facts.faults if fault.inject_begin <= time_ns]
    return max(begun, key=lambda fault: fault.inject_begin).id if begun else None


def _applies(facts: Facts) -> bool:
    """Tell whether the run has fetched offsets or confirmed acknowledgements for this check to judge."""
    has_fetches = any(event.type == "ok" for event in facts.history.lab("fetch-offset"))
    return has_fetches or has_confirmed_acknowledgements(facts.history)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_consumer_offsets,
    question="Does a consumer group find its committed offsets again?",
    runs="if offsets were fetched, or the system promises to keep confirmed acknowledgements",
    applies=_applies,
    findings={
        "rollback": "A fetch returned less than an earlier commit; a note if a fault may roll commits back.",
        FORGOTTEN: "A message came again after the server had confirmed its acknowledgement. It is a note if the "
        "promised copies or unsynced data were lost in between, the log lost messages, or a deposed leader still "
        "served. It is undecided if another fault of a store or a command came in between, or if the confirmation "
        "came during a partition or a pause that may have deposed a leader.",
        "vanished": "A fetch returned no offset, or 0, after a commit.",
        "from-nowhere": "A fetch returned an offset that nobody committed.",
        "lowered-to-end": "Note: a commit lay beyond the end of a queue that lost its tail, and was lowered.",
        "beyond-end": "A fetch returned an offset beyond the end of the queue.",
        "before-begin": "Note: a fetch returned an offset before the beginning of the queue.",
    },
    phrases={
        "rollback": "consumer offset that went back",
        "forgotten-acknowledgement": "redelivery after a confirmed acknowledgement",
        "vanished": "lost consumer offset",
        "from-nowhere": "consumer offset that nobody committed",
        "lowered-to-end": "consumer offset lowered to the end of its queue",
        "beyond-end": "consumer offset beyond the end of its queue",
        "before-begin": "consumer offset before the beginning of its queue",
    },
)


def was_undisturbed_master(facts: Facts, queue: str, address: str, begin_ns: int, end_ns: int) -> bool:
    """Tell whether the broker at `address` was the only master of a queue between two times, without any fault.

    Only an answered send shows who is master, so the span begins at the broker's last one before `begin_ns`. Any fault
    that may disturb the service counts, since it can lead clients to a slave.
    """
    own_sends_ns, other_sends_ns = _times_of_answered_sends(facts, queue, address)
    since_ns = int(own_sends_ns[own_sends_ns < begin_ns].max(initial=-1))  # -1: since the start of the run
    had_other_master = ((other_sends_ns > since_ns) & (other_sends_ns < end_ns)).any()
    faults = [fault for fault in facts.faults if fault.may_disturb_service()]
    return not had_other_master and not any(_overlaps(fault, since_ns, end_ns) for fault in faults)


def _overlaps(fault: RecordedFault, begin_ns: int, end_ns: int) -> bool:
    """Tell whether a fault overlaps a span. A permanent fault is never healed, so only its injection counts."""
    fault_end = fault.inject_end if fault.permanent else fault.heal_end
    return fault.inject_begin <= end_ns and begin_ns <= fault_end


def _times_of_answered_sends(facts: Facts, queue: str, address: str) -> tuple[Int, Int]:
    """Return the times of the successful sends to a queue's broker group: (answered by `address`, by others)."""
    history = facts.history
    is_answered = _is_answered_by_group(facts, split_queue(queue).group)
    own_numbers = [number for number, node_address in enumerate(history.nodes) if node_address == address]
    is_own = np.isin(history.sends.node, own_numbers)
    sent_ns = history.events.time[history.sends.invoked]
    return sent_ns[is_answered & is_own], sent_ns[is_answered & ~is_own]


def _is_answered_by_group(facts: Facts, broker_group: str) -> Mask:
    """Mark the successful sends to a broker group whose answering node is known."""
    sends = facts.history.sends
    queues = [number for number, name in enumerate(facts.history.queues) if split_queue(name).group == broker_group]
    is_answered: Mask = (sends.type == OK) & (sends.node >= 0) & np.isin(facts.send_queue, queues)
    return is_answered
