"""C11, consumer-offsets-kept: does a consumer group find its committed offsets again?

For each group and queue, a fetch must not answer less than the largest offset whose commit had ended before the fetch
began, nor more than any commit that began before the fetch ended. How binding a commit is depends on the system
(`offsets.durable`). If it promises nothing, a rollback is a note, up to `max_rollback` messages, and so is a table of
offsets that vanished with a fault in a master/slave group. But no broker may forget without a fault what it has itself
acknowledged. Every answer must have been committed, except that a broker may lower an offset to the end of a queue
that lost its tail. After each fault on a group the check measures how long it took until the answers were right for
good. Takes O(n log n) time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.consumers.confirmed_acknowledgements import (
    FORGOTTEN,
    has_confirmed_acknowledgements,
    judge_acknowledgements,
)
from checkers.checks.declaration import Checker
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_windows import Window
from checkers.facts.observations import as_integer
from checkers.facts.text import seconds_text
from checkers.history.columns import NEVER, OK, Int
from checkers.history.rare_operations import Operation, operations_of
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.CONSUMER_OFFSETS_KEPT
TITLE: Final = "consumer offsets are found again"

KINDS: Final = ("commit", "fetch-offset")


def check_consumer_offsets(facts: Facts) -> Record:
    """Check that each consumer group finds its committed offsets again, also after faults."""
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


def _judge_group_queues(facts: Facts, findings: Findings) -> list[_GroupQueue]:
    """Report wrong answers to fetches of offsets, and return the result for each consumer group and queue."""
    all_steps = _steps_by_group_and_queue(facts, findings)
    # Where a client library commits by itself no commit is recorded, and an offset may come from one of those.
    groups_with_commits = set()
    for (group, _), steps in all_steps.items():
        if any(step.operation.f == "commit" for step in steps):
            groups_with_commits.add(group)
    group_queues = []
    for (group, queue), steps in sorted(all_steps.items()):
        group_queue = _GroupQueue(facts, group, queue, findings, commits_recorded=group in groups_with_commits)
        group_queue.sweep(steps)
        group_queues.append(group_queue)
    return group_queues


def _steps_by_group_and_queue(facts: Facts, findings: Findings) -> dict[tuple[str, str], list[_Step]]:
    """Return the commits and fetches of offsets by (group, queue). One that lacks either makes the check undecided."""
    steps: dict[tuple[str, str], list[_Step]] = {}
    for kind in KINDS:
        for operation in operations_of(facts.history, kind):
            group = operation.field("group")
            queues = _queues(operation)
            if not isinstance(group, str) or not queues:
                findings.doubt(f"a {kind} does not name its group and queue")
                continue
            for queue in queues:
                step = _Step(operation, _offset_of(operation.argument, queue), _offset_of(operation.result, queue))
                steps.setdefault((group, queue), []).append(step)
    return steps


def _record_recoveries(facts: Facts, findings: Findings, group_queues: list[_GroupQueue]) -> None:
    """Store a table of how long groups got wrong offsets after each fault, and the longest time as a metric."""
    rows: list[dict[str, Any]] = []
    for group_queue in group_queues:
        rows += _recoveries(facts, group_queue)
    findings.details["after faults"] = rows
    durations = []
    for row in rows:
        least_s, most_s = row["right after"]
        durations.append((float("inf") if most_s is None else most_s, least_s))
    if durations:
        most_s, least_s = max(durations)
        findings.metrics["right after a fault s"] = (least_s, most_s)


@dataclass(frozen=True, slots=True)
class _Answer:
    """One fetch of an offset: when it was asked and answered, whether the answer was right, and which node gave it."""

    asked: int
    answered: int
    right: bool
    node: str


def _recoveries(facts: Facts, place: _GroupQueue) -> list[dict[str, Any]]:
    """Return a table row for each fault of a queue's brokers: how long a consumer group then got wrong offsets."""
    faults = _faults_of_queue(facts, place.queue)
    injections = [fault.inject_begin for fault in faults] + [int(NEVER)]
    answers = sorted(place.answers, key=lambda answer: answer.asked)
    rows: list[dict[str, Any]] = []
    for fault, next_injection in zip(faults, injections[1:], strict=True):
        after_fault = [answer for answer in answers if fault.inject_begin <= answer.asked < next_injection]
        if not after_fault:
            continue
        wrong = [answer for answer in after_fault if not answer.right]
        rows.append(
            {
                "fault": fault.id,
                "group": place.group,
                "queue": place.queue,
                "asked": len(after_fault),
                "not right": len(wrong),
                "by": sorted({answer.node for answer in wrong if answer.node}),
                "right after": _seconds_until_right(fault, after_fault),
            }
        )
    return rows


def _faults_of_queue(facts: Facts, queue: str) -> list[Window]:
    """Return the faults that touch the broker group of a queue, in the order of their injection."""
    broker_group = split_queue(queue)[1]
    names = {broker_group}
    if configured := facts.history.meta.groups.get(broker_group):
        names.update(configured.nodes)
    faults = [fault for fault in facts.windows if fault.touches(names)]
    return sorted(faults, key=lambda fault: fault.inject_begin)


def _seconds_until_right(fault: Window, answers: list[_Answer]) -> list[float | None]:
    """Return the least and the most time from a fault until all further `answers` were right. The most is None if no
    right answer follows the last wrong one."""
    least_s = 0.0
    if wrong := [answer for answer in answers if not answer.right]:
        last_wrong = wrong[-1].asked
        least_s = max(0.0, (last_wrong - fault.inject_end) / 1e9)
        answers = [answer for answer in answers if answer.asked > last_wrong]
    most_s = round((answers[0].answered - fault.inject_begin) / 1e9, 3) if answers else None
    return [round(least_s, 3), most_s]


@dataclass(frozen=True, slots=True)
class _Step:
    """One operation on one queue: the offset that the client named, and the one that it was answered."""

    operation: Operation
    asked: Any
    answer: Any


def _queues(operation: Operation) -> list[str]:
    """Return the queues that an operation concerns: its `queue` field, or the keys of its value."""
    named = operation.field("queue")
    if isinstance(named, str):
        return [named]
    value = operation.argument if isinstance(operation.argument, dict) else operation.result
    return [str(queue) for queue in value] if isinstance(value, dict) else []


def _offset_of(value: Any, queue: str) -> Any:
    """Return the offset of a queue: the value itself, or the queue's entry if the value is a table of queues."""
    return value.get(queue) if isinstance(value, dict) else value


@dataclass(slots=True)
class _GroupQueue:
    """The offsets of one group on one queue, judged in the order of the history."""

    facts: Facts
    group: str
    queue: str
    findings: Findings
    commits_recorded: bool = True
    judged: int = 0
    largest_rollback: int = 0
    taken_back: int = 0
    wrong: int = 0
    answers: list[_Answer] = field(default_factory=list)
    begins: tuple[list[int], list[tuple[int, int]]] | None = None
    floor: tuple[int, Operation] | None = None
    ceiling: int = -1
    lengths: tuple[Sequence[int], Sequence[int]] | None = None
    beyond_end: int = 0
    """The largest commit that covered messages which are not in the queue at the end of the run."""
    lowered_below: int = 0
    """Such a commit can have been lowered to an offset below this one, which is at most that of any later commit."""
    known: set[int] = field(default_factory=set)
    unsure: set[int] = field(default_factory=set)
    committing: dict[int, int] = field(default_factory=dict)
    fetching: dict[int, tuple[int, Operation] | None] = field(default_factory=dict)
    """The floor at the invocation of each fetch that is under way."""
    concurrent: dict[int, set[int]] = field(default_factory=dict)
    """For each fetch that is under way, the offsets of the commits that were under way during it."""

    def table_row(self) -> dict[str, Any]:
        """Return the report's row with the number of fetches, and the largest and the total size of the rollbacks."""
        return {
            "group": self.group,
            "queue": self.queue,
            "fetched": self.judged,
            "largest rollback": self.largest_rollback,
            "taken back": self.taken_back,
        }

    def sweep(self, steps: Iterable[_Step]) -> None:
        """Judge all commits and fetches by going through their invocations and completions in order."""
        self.lengths = _lengths(self.facts, self.queue)
        for _, is_completion, step in _invocations_and_completions(self.facts, steps):
            if step.operation.f == "commit":
                self._track_commit(step, is_completion=is_completion)
            elif is_completion:
                self._end_fetch(step.operation, step.answer)
            else:
                self._begin_fetch(step.operation)

    def _begin_fetch(self, fetch: Operation) -> None:
        """Remember what a fetch may answer: the last acknowledged commit (`floor`), or a commit that is under way."""
        self.fetching[fetch.invoked.index] = self.floor
        self.concurrent[fetch.invoked.index] = set(self.committing.values())

    def _end_fetch(self, fetch: Operation, answer: Any) -> None:
        """Judge and record the answer to a fetch. A fetch that did not succeed counts as a wrong answer."""
        floor = self.fetching.pop(fetch.invoked.index)
        right = fetch.type == "ok" and self._judge(fetch, answer, floor)
        self._record_answer(fetch, right=right)
        del self.concurrent[fetch.invoked.index]

    def _record_answer(self, operation: Operation, *, right: bool) -> None:
        """Add a completed fetch to `answers`, with its times and the node that answered it."""
        time_of = self.facts.history.time_of
        if operation.returned is not None:
            address = str(operation.field("node") or "")
            node = self.facts.history.meta.node_at(address) or address
            self.answers.append(
                _Answer(time_of(operation.invoked.index), time_of(operation.returned.index), right, node)
            )

    def _track_commit(self, step: _Step, *, is_completion: bool) -> None:
        """Process the invocation or the completion of a commit. One without an offset makes the check undecided."""
        offset = as_integer(step.asked)
        if offset is None:
            self.findings.doubt(f"a commit of {self.group} on {self.queue} has no offset")
            self.commits_recorded = False
        elif is_completion:
            self._end_commit(step.operation, offset)
        else:
            self._begin_commit(step.operation, offset)

    def _begin_commit(self, commit: Operation, offset: int) -> None:
        """Track a commit from its invocation on. Its offset is `unsure` (it may take effect after a later commit) if
        it gets no answer or overlaps another commit."""
        if commit.type != "fail":
            self._allow_as_answer(commit, offset)
        if commit.type == "info":
            self.unsure.add(offset)
        if self.committing:
            self.unsure.update((offset, *self.committing.values()))
            self.findings.doubt(
                f"{self.group} had two commits to {self.queue} under way at once: their order is not known"
            )
        if commit.end < NEVER:
            self.committing[commit.invoked.index] = offset

    def _allow_as_answer(self, commit: Operation, offset: int) -> None:
        """Record that fetches may answer the offset of a commit from now on, including those that are under way. If it
        lies beyond the end of the queue, the broker may also lower it."""
        self.ceiling = max(self.ceiling, offset)
        self.known.add(offset)
        if self.lengths is not None and offset > self._length_at(commit.begin):
            self.beyond_end = max(self.beyond_end, offset)
            self.lowered_below = max(self.lowered_below, offset)
        for offsets in self.concurrent.values():
            offsets.add(offset)

    def _end_commit(self, commit: Operation, offset: int) -> None:
        """Stop tracking a commit. If it succeeded, its offset is the least that later fetches must answer."""
        self.committing.pop(commit.invoked.index, None)
        if commit.type == "ok":
            self.floor = (offset, commit)  # a later commit counts, even of a smaller offset
            self.lowered_below = min(self.lowered_below, offset)

    def _length_at(self, position: int) -> int:
        """Return the greatest length that the queue can have had at a position in the history. Messages that it lost
        later do not count."""
        assert self.lengths is not None
        send_positions, lengths = self.lengths
        last_send = bisect_left(send_positions, position) - 1
        return lengths[last_send] if last_send >= 0 else 0

    def _judge(self, operation: Operation, answer: Any, floor: tuple[int, Operation] | None) -> bool:
        """Report what is wrong with the offset that a fetch answered, and return whether it was right. `floor` has the
        offset and the operation of the last commit that was acknowledged before the fetch."""
        value = -1 if answer is None else as_integer(answer)
        if value is None:
            self.findings.doubt(f"a fetch-offset of {self.group} on {self.queue} ended with no offset")
            return False
        self.judged += 1
        wrong_before = self.wrong
        # An answer that is the offset of a concurrent commit is not a rollback: a later commit may be a smaller one.
        if floor is not None and value not in self.concurrent[operation.invoked.index]:
            self._report_rollback(operation, value, floor)
        self._report_uncommitted(operation, value)
        self._report_beyond_end(operation, value)
        is_right = self.wrong == wrong_before
        self._report_before_begin(operation, value)
        return is_right

    def _report_rollback(self, operation: Operation, value: int, floor: tuple[int, Operation]) -> None:
        """Report an answer that is below `floor`: the offset of the last acknowledged commit, and that commit."""
        committed, commit = floor
        if committed > 0 and value <= 0:
            is_excused = self._excused(operation) and not self._forgot_without_fault(commit, operation)
            severity = Severity.NOTE if is_excused else Severity.VIOLATION
            self._report("vanished", severity, operation, f"answered {'none' if value < 0 else value}", floor)
            self._rebase(0, operation)
        elif value < committed:
            lost = committed - max(value, 0)
            self.largest_rollback = max(self.largest_rollback, lost)
            self.taken_back += lost
            severity = self._rollback_severity(lost, commit, operation)
            if value in self.unsure:  # a commit without an answer, or beside another, may have taken effect late
                severity = Severity.NOTE
            self._report("rollback", severity, operation, f"answered {value}, {lost} less", floor)
            self._rebase(max(value, 0), operation)

    def _report_uncommitted(self, operation: Operation, value: int) -> None:
        """Report an answer that is the offset of no commit. Zero and below mean that the group has no offset."""
        if value <= 0 or value in self.known:
            return
        kind = "from-nowhere"
        severity = Severity.VIOLATION
        if self.ceiling < 0:
            if not self.commits_recorded:
                self.findings.doubt(f"{self.group} found offsets of which no commit is recorded")
                return
            text = f"answered {value}, and nothing was committed yet"
        elif value > self.ceiling:
            text = f"answered {value}, and at most {self.ceiling} was committed"
        elif value < self.lowered_below and value <= self._length_at(operation.end):
            kind = "lowered-to-end"
            severity = Severity.NOTE
            text = f"answered {value}; the commit of {self.beyond_end} lay beyond the end of the queue"
        else:
            text = f"answered {value}, which nobody ever committed"
        self._report(kind, severity, operation, text)

    def _report_beyond_end(self, operation: Operation, value: int) -> None:
        """Report an answer beyond the end of the queue, unless that end may rightly have moved back."""
        if self.lengths is None or self.facts.logs.rewound[self.facts.history.queue_numbers[self.queue]]:
            return
        if value > 0 and value > (length := self._length_at(operation.end)):
            text = f"answered {value}, but the queue had at most {length} messages by then"
            self._report("beyond-end", Severity.VIOLATION, operation, text)

    def _report_before_begin(self, fetch: Operation, offset: int) -> None:
        """Add a note if a fetch answered a committed offset whose message the queue no longer had."""
        begin = self._queue_begin(fetch)
        if begin is None:
            return
        first_offset, event = begin
        if 0 <= offset < first_offset and offset in self.known:
            text = f"answered {offset}, but the queue began at {first_offset} already (event {event})"
            self._report("before-begin", Severity.NOTE, fetch, text)

    def _queue_begin(self, fetch: Operation) -> tuple[int, int] | None:
        """Return the queue's highest start offset that was reported before a fetch, and its event; None if none was."""
        if self.begins is None:
            self.begins = _reported_begins(self.facts, self.queue)
        times, highest_by_then = self.begins
        last_report = bisect_left(times, self.facts.history.time_of(fetch.invoked.index)) - 1
        return highest_by_then[last_report] if last_report >= 0 else None

    def _rebase(self, value: int, operation: Operation) -> None:
        """Compare later answers with the offset that a rollback left, so that one rollback makes one finding."""
        if self.floor is not None and self.floor[0] > value:
            self.floor = (value, operation)

    def _excused(self, operation: Operation) -> bool:
        """Tell whether a fault explains the loss of a table of offsets that the system does not promise to keep."""
        meta = self.facts.history.meta
        if meta.offsets.durable or (meta.offsets.durable is None and meta.abilities.keeps_consumer_offsets):
            return False
        group = meta.groups.get(split_queue(self.queue)[1])
        names = {*(group.nodes if group else ()), split_queue(self.queue)[1]}
        when = self.facts.history.time_of(operation.invoked.index)
        return any(window.touches(names) and window.inject_begin <= when for window in self.facts.windows)

    def _forgot_without_fault(self, stored: Operation, fetch: Operation) -> bool:
        """Tell whether one broker answered both the operation that `stored` an offset and the `fetch`, and had no
        reason to forget the offset in between.

        Reasons are the exit of a node, another master, or any fault that had not ended when the broker last acted as
        master before it stored the offset. A fault can lead clients to a slave, whose offsets its master overwrites.
        """
        history = self.facts.history
        address = fetch.field("node")
        if not address or address != stored.field("node") or fetch.returned is None:
            return False
        begin = stored.invoked.time
        end = fetch.returned.time
        if any(begin <= event.time <= end for event in history.lab("node-exit")):
            return False
        by_this_broker, by_others = self._times_of_answered_sends(address)
        was_master_at = int(by_this_broker[by_this_broker < begin].max(initial=-1))
        had_other_master = ((by_others > was_master_at) & (by_others < end)).any()
        if had_other_master:
            return False
        faults = [fault for fault in self.facts.windows if fault.inject_begin <= end]
        fault_ends = [fault.inject_end if fault.permanent else fault.heal_end for fault in faults]
        return all(fault_end < was_master_at for fault_end in fault_ends)

    def _times_of_answered_sends(self, address: str) -> tuple[Int, Int]:
        """Return when the successful sends to the queue's group began: those that the broker at `address` answered,
        and those that another one did."""
        history = self.facts.history
        sends = history.sends
        broker_group = split_queue(self.queue)[1]
        in_group = [split_queue(name)[1] == broker_group for name in history.queues]
        in_group.append(False)  # an unknown queue has the index -1
        answered = (sends.type == OK) & (sends.node >= 0) & np.array(in_group)[self.facts.send_queue]
        is_own = sends.node == (history.nodes.index(address) if address in history.nodes else -2)  # -2 matches none
        sent_at = history.events.time[sends.invoked]
        return sent_at[answered & is_own], sent_at[answered & ~is_own]

    def _rollback_severity(self, lost: int, stored: Operation, fetch: Operation) -> Severity:
        """Return the severity of a rollback by `lost` messages. `max_rollback` decides if it is set. Otherwise it is a
        violation if offsets are promised to be durable, or if no fault explains it."""
        promised = self.facts.history.meta.offsets
        if promised.max_rollback is not None:
            return Severity.VIOLATION if lost > promised.max_rollback else Severity.NOTE
        return Severity.VIOLATION if promised.durable or self._forgot_without_fault(stored, fetch) else Severity.NOTE

    def _report(
        self,
        kind: str,
        severity: Severity,
        operation: Operation,
        answer_text: str,
        floor: tuple[int, Operation] | None = None,
    ) -> None:
        """Add a finding about the answer to a fetch, and attribute it to the last fault that began before. `floor` has
        the offset and the operation of the commit that the answer contradicts."""
        self.wrong += 1
        when = self.facts.history.time_of(operation.invoked.index)
        node = f" by {operation.field('node')}" if operation.field("node") else ""
        text = f"{self.group} asked for its offset of {self.queue} at {seconds_text(when)} and was{node} {answer_text}"
        ops = operation.ops
        if floor is not None:
            committed, commit = floor
            text += f"; {committed} had been committed before"
            ops = (*commit.ops, *operation.ops)
        ops = tuple(sorted(ops))
        fault = _last_fault_id(self.facts, when)
        self.findings.found(Anomaly(kind, severity, text, self.queue, ops=ops, core=ops, fault=fault))


def _last_fault_id(facts: Facts, time_ns: int) -> str | None:
    """Return the id of the last fault that had begun by a time, or None."""
    begun = [fault for fault in facts.windows if fault.inject_begin <= time_ns]
    return max(begun, key=lambda fault: fault.inject_begin).id if begun else None


def _invocations_and_completions(facts: Facts, steps: Iterable[_Step]) -> list[tuple[int, bool, _Step]]:
    """Return (position in the history, is a completion, step) for both ends of each operation, in that order."""
    events: list[tuple[int, bool, _Step]] = []
    for step in steps:
        operation = step.operation
        events.append((operation.begin, False, step))
        if operation.end < NEVER:
            events.append((operation.end, True, step))
        elif operation.returned is not None:  # it returned with an unknown outcome
            events.append((int(facts.history.events.position[operation.returned.index]), True, step))
    return sorted(events, key=lambda event: event[:2])


def _reported_begins(facts: Facts, queue: str) -> tuple[list[int], list[tuple[int, int]]]:
    """Return the sorted times at which serving nodes reported the start offset of a queue, and for each time the
    highest (start offset, event) until then."""
    reports = []
    for status in facts.observed.statuses:
        if status.serving and queue in status.queues:
            start_offset, _ = status.queues[queue]
            reports.append((status.time, start_offset, status.index))
    reports.sort()
    times = [time for time, _, _ in reports]
    begins = [(start_offset, event) for _, start_offset, event in reports]
    return times, list(accumulate(begins, max))


def _lengths(facts: Facts, queue: str) -> tuple[Sequence[int], Sequence[int]] | None:
    """Return how long the queue can have been at each time, as the positions of the sends and the greatest possible
    length from each on. Messages that the queue has lost again do not count.

    None if the queue was not drained to its end, or if it may hold messages that nobody knows.
    """
    numbers: Mapping[Any, int] = facts.history.queue_numbers
    number = numbers.get(queue, -1)
    if number < 0 or not facts.drain.decided[number]:
        return None
    rows = slice(*facts.logs.span(number))
    values = facts.logs.value[rows]
    send_rows = np.where(values >= 0, facts.logs.sender[np.maximum(values, 0)], -1)
    if bool((send_rows < 0).any()):
        return None
    sent_at = facts.history.sends.begin[send_rows]
    send_order = np.argsort(sent_at, kind="stable")
    lengths = np.maximum.accumulate(facts.logs.offset[rows][send_order] + 1)
    return sent_at[send_order].tolist(), lengths.tolist()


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
)
