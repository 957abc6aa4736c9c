"""C9, positions-go-forward: do the positions of a node only go forward, and does a new leader keep what the old one had
acknowledged?

Within one incarnation of a node the term, the commit position, the begin of the log and the ends of queues (as
consumers see them) never go back, and the commit position never passes the end of the log. A leader that serves shows
each queue at least as far as anybody was promised in its term or an earlier one. After a restart the commit position
may begin lower; C7 judges what is below it. Answers that overlap in time are not ordered. Takes O(n log n) time in
status answers and promises.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.facts.facts import Facts
from checkers.facts.observations import Status, status_gap_texts
from checkers.facts.text import names_text, seconds_text, send_text
from checkers.history.columns import Int
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.POSITIONS_GO_FORWARD
TITLE: Final = "positions only go forward"

_MONOTONIC_FIELDS: Final = (("term", "term-decrease"), ("commit", "commit-decrease"), ("begin", "begin-decrease"))
"""Fields that never go back within an incarnation, each with the name of the finding if one does."""


def check_positions(facts: Facts) -> Record:
    """Check that terms, commit positions and the ends of queues never go back."""
    findings = Findings(NAME, TITLE)
    statuses = [status for status in facts.observed.statuses if status.answered]
    incarnations: dict[tuple[str, str, str | None], list[Status]] = {}
    for status in statuses:
        incarnations.setdefault((status.group, status.node, status.incarnation), []).append(status)
        _judge_answer(status, findings)
    for key in sorted(incarnations, key=str):
        _judge_incarnation(incarnations[key], findings)
    leaders = [status for status in statuses if status.leads and status.serving is True]
    _report_rollbacks(facts, leaders, findings)
    findings.counts["status answers"] = len(statuses)
    findings.counts["incarnations"] = len(incarnations)
    findings.counts["answers of serving leaders"] = len(leaders)
    _report_missing_evidence(facts, statuses, leaders, findings)
    return findings.record()


def _report_missing_evidence(
    facts: Facts, statuses: Sequence[Status], leaders: Sequence[Status], findings: Findings
) -> None:
    """Make the check undecided where a position could have gone back unseen: if status answers are missing or lack a
    field, or if no serving leader reported the end of a queue."""
    meta = facts.history.meta
    span = facts.span
    for doubt in status_gap_texts(facts.history, facts.observed, facts.drain.excluded, span.load_begin, span.load_end):
        findings.doubt(doubt)
    for group in sorted(meta.groups):
        of_group = [status for status in statuses if status.group == group]
        for name in ("incarnation", "term", "commit", "begin", "end"):
            if missing := sum(getattr(status, name) is None for status in of_group):
                findings.doubt(f"{group}: {missing} of {len(of_group)} status answers do not tell {name}")
        serving = [status for status in leaders if status.group == group]
        reported_queues = {queue for status in serving for queue in status.queues}
        if of_group and not reported_queues:
            findings.doubt(f"{group}: no serving leader told how far its queues reach, so a rollback could go unseen")
        elif hidden := sorted(_queues_with_acknowledgements(facts, group) - reported_queues):
            findings.doubt(
                f"{group}: no serving leader told how far {names_text(hidden)} reach, so a rollback could go unseen"
            )


def _queues_with_acknowledgements(facts: Facts, group: str) -> set[str]:
    """Return the names of a broker group's queues in which a send was acknowledged with an offset."""
    sends = facts.history.sends
    used = np.unique(sends.queue[facts.is_acknowledged_by_send & (sends.queue >= 0) & (sends.offset >= 0)])
    return {facts.queue_name(queue) for queue in used.tolist() if facts.group_of(queue) == group}


def _time_text(status: Status) -> str:
    return f" at {seconds_text(status.time)}"


def _node_text(status: Status) -> str:
    return f"{status.node} of {status.group}"


def _report(
    findings: Findings, kind: str, text: str, status: Status, *other_events: int, offsets: Sequence[int] = ()
) -> None:
    """Add a violation whose evidence is a status answer and the `other_events`."""
    ops = tuple(sorted({*other_events, status.index}))
    findings.found(
        Anomaly(kind, Severity.VIOLATION, text, scope=status.group, offsets=tuple(offsets), ops=ops, core=ops)
    )


def _judge_answer(status: Status, findings: Findings) -> None:
    """Report positions that contradict each other in one answer."""
    if status.commit is not None and status.end is not None and status.commit > status.end:
        text = (
            f"{_node_text(status)} calls {status.commit} committed, but its log ends at "
            f"{status.end}{_time_text(status)}"
        )
        _report(findings, "commit-beyond-end", text, status, offsets=(status.commit, status.end))
    if status.durable is not None and status.end is not None and status.durable > status.end:
        text = (
            f"{_node_text(status)} calls {status.durable} synced at {seconds_text(status.time)}, but its log "
            f"ends at {status.end}"
        )
        _report(findings, "durable-beyond-end", text, status, offsets=(status.durable, status.end))
    if status.begin is not None and status.end is not None and status.begin > status.end:
        text = (
            f"the log of {_node_text(status)} begins at {status.begin} and ends at {status.end} at "
            f"{seconds_text(status.time)}"
        )
        _report(findings, "begin-beyond-end", text, status, offsets=(status.begin, status.end))
    for queue, (low, high) in sorted(status.queues.items()):
        if low > high:
            text = f"{queue} begins at {low} and ends at {high} on {_node_text(status)} at {seconds_text(status.time)}"
            _report(findings, "begin-beyond-end", text, status, offsets=(low, high))


@dataclass(slots=True)
class _Maximum:
    """The largest value so far, and the status answer that showed it."""

    value: int
    status: Status


def _with_earlier_answers(statuses: Sequence[Status]) -> Iterator[tuple[Status, list[Status]]]:
    """Yield each status in the order of the requests, with the answers that arrived between the previous request and
    its own. A caller that accumulates those knows all statuses that are certainly older than the current one."""
    by_arrival = sorted(statuses, key=lambda answer: (answer.time, answer.index))
    next_arrival = 0
    for status in sorted(statuses, key=lambda answer: (answer.asked_at, answer.index)):
        arrived: list[Status] = []
        while next_arrival < len(by_arrival) and by_arrival[next_arrival].time < status.asked_at:
            arrived.append(by_arrival[next_arrival])
            next_arrival += 1
        yield status, arrived


class _Maxima:
    """The highest positions that a node has reported since it started."""

    def __init__(self) -> None:
        self.log_end = -1
        self.of_fields: dict[str, _Maximum] = {}
        self.of_queues: dict[str, _Maximum] = {}  # by "min <queue>" and "max <queue>"

    def add(self, status: Status) -> None:
        """Raise the maxima to the positions in a status answer."""
        if status.end is not None:
            self.log_end = max(self.log_end, status.end)
        for name, _ in _MONOTONIC_FIELDS:
            _keep_maximum(self.of_fields, name, getattr(status, name), status)
        for queue, (begin, end) in status.queues.items():
            _keep_maximum(self.of_queues, f"max {queue}", end, status)
            _keep_maximum(self.of_queues, f"min {queue}", begin, status)


def _keep_maximum(maxima: dict[str, _Maximum], name: str, value: int | None, status: Status) -> None:
    """Store a value with the status that showed it, if it is the highest under this name so far."""
    if value is not None and (name not in maxima or value > maxima[name].value):
        maxima[name] = _Maximum(value, status)


def _judge_incarnation(statuses: Sequence[Status], findings: Findings) -> None:
    """Report positions that went back in the status answers that a node gave between two restarts."""
    maxima = _Maxima()
    for status, arrived in _with_earlier_answers(statuses):
        for earlier in arrived:
            maxima.add(earlier)
        if status.begin is not None and status.begin > maxima.log_end >= 0:
            # The node installed a snapshot that begins beyond all that it had: its queues begin anew with its log.
            maxima.of_queues.clear()
        for name, kind in _MONOTONIC_FIELDS:
            highest = maxima.of_fields.get(name)
            value = getattr(status, name)
            if highest is not None and value is not None and value < highest.value:
                _report_decrease(findings, kind, f"{name} of", highest, value, status)
        _report_queue_decreases(findings, maxima, status)


def _report_queue_decreases(findings: Findings, maxima: _Maxima, status: Status) -> None:
    """Report the queues that end or begin at a lower offset in a status than the node had reported before."""
    for queue, (begin, end) in sorted(status.queues.items()):
        for name, offset in (("max", end), ("min", begin)):
            highest = maxima.of_queues.get(f"{name} {queue}")
            if highest is not None and offset < highest.value:
                subject = f"the {name} offset of {queue} on"
                _report_decrease(findings, f"queue-{name}-decrease", subject, highest, offset, status)


def _report_decrease(findings: Findings, kind: str, subject: str, old: _Maximum, new: int, status: Status) -> None:
    """Report that a position fell from `old` to `new`. `subject` precedes the node's name, as "term of" does."""
    text = (
        f"{subject} {_node_text(status)} was {old.value} at {seconds_text(old.status.time)} and {new} at "
        f"{seconds_text(status.time)}, without a restart in between"
    )
    _report(findings, kind, text, status, old.status.index, offsets=(old.value, new))


class _AcknowledgedOffsets:
    """Up to which offset each queue had been promised at a certain time, in terms up to a certain one.

    If the term of a promise is not known, a later leader may have given it, of which a leader that is cut off has not
    heard. Such a promise binds only the node that gave it.
    """

    def __init__(self, facts: Facts) -> None:
        """Collect the acknowledged sends that have an offset, with the queue, the term and the node of each."""
        sends = facts.history.sends
        self._facts = facts
        self._rows = np.flatnonzero(
            facts.is_acknowledged_by_send & (sends.offset >= 0) & (sends.queue >= 0) & (sends.returned >= 0)
        )
        self._queue = sends.queue[self._rows]
        self._term = facts.send_term[self._rows]
        nodes = [facts.history.meta.node_at(name) for name in facts.history.nodes]
        self._node_numbers = {name: number for number, name in enumerate(dict.fromkeys(nodes))}
        node_of_address = [self._node_numbers[name] for name in nodes]
        node_of_address.append(-1)  # an unknown address has the index -1
        self._node = np.array(node_of_address, dtype=np.int64)[sends.node[self._rows]]
        self._cached_maxima: dict[tuple[int, int | None, int], tuple[Int, Int]] = {}

    def before(self, queue: int, term: int, node: str, time: int) -> int:
        """Return the row of the send with the largest offset in a queue that was acknowledged before `time`, and that
        `node` must have as the leader of `term`; -1 if there is none."""
        node_number = self._node_numbers.get(node, -2)  # -2 matches no send
        index = self._largest(queue, term=None, node=node_number, time=time)
        if index >= 0 and not self._must_have(index, term, node_number):  # seldom: a later leader has acknowledged more
            index = self._largest(queue, term=term, node=node_number, time=time)
        return int(self._rows[index]) if index >= 0 else -1

    def _must_have(self, index: int, term: int, node: int) -> bool:
        """Tell whether the leader of a term must have an acknowledged message: one of this term or an earlier one, or
        one of an unknown term that the same node acknowledged."""
        if self._term[index] >= 0:
            return bool(self._term[index] <= term)
        return bool(self._node[index] == node)

    def _largest(self, queue: int, term: int | None, node: int, time: int) -> int:
        """Return the index in `_rows` of the largest offset that was acknowledged in a queue before `time`, or -1. With
        a `term`, only the messages count that `node` must have as its leader."""
        key = (queue, term, -1 if term is None else node)
        if key not in self._cached_maxima:
            self._cached_maxima[key] = self._new_maxima(queue, term, node)
        times, indices = self._cached_maxima[key]
        count_before = int(times.searchsorted(time))
        return int(indices[count_before - 1]) if count_before else -1

    def _new_maxima(self, queue: int, term: int | None, node: int) -> tuple[Int, Int]:
        """Return the sorted times, and the indices in `_rows`, of the acknowledgements that had a queue's largest
        offset so far. With a `term`, only those up to that term count, and those by `node` whose term is unknown."""
        history = self._facts.history
        is_counted = self._queue == queue
        if term is not None:
            is_counted &= np.where(self._term >= 0, self._term <= term, self._node == node)
        indices = np.flatnonzero(is_counted)
        send_rows = self._rows[indices]
        times = history.events.time[history.sends.returned[send_rows]]
        by_time = np.argsort(times, kind="stable")
        offsets = history.sends.offset[send_rows[by_time]]
        maxima = by_time[offsets == np.maximum.accumulate(offsets)]
        return times[maxima], indices[maxima]


def _report_rollbacks(facts: Facts, leaders: Sequence[Status], findings: Findings) -> None:
    """Report serving leaders whose queue ends before an acknowledged message, or before where an earlier term's leader
    had shown it to end. Each node, term and queue is reported once."""
    acknowledged = _AcknowledgedOffsets(facts)
    earlier_ends = _ReportedQueueEnds()
    reported: set[tuple[str, int, str]] = set()
    for status, arrived in _with_earlier_answers(leaders):
        for earlier in arrived:
            earlier_ends.add(earlier)
        for queue in sorted(status.queues):
            key = (status.node, status.term or 0, queue)
            if key in reported:
                continue
            if _report_if_rolled_back(facts, findings, status, queue, acknowledged, earlier_ends):
                reported.add(key)


def _report_if_rolled_back(
    facts: Facts,
    findings: Findings,
    status: Status,
    queue: str,
    acknowledged: _AcknowledgedOffsets,
    earlier_ends: _ReportedQueueEnds,
) -> bool:
    """Report a queue in a leader's status that lacks an acknowledged message, or is shorter than in an earlier term.
    Returns whether it was reported."""
    _, end = status.queues[queue]
    term = status.term or 0
    queue_number = facts.history.queue_numbers.get(queue, -1)
    is_known_queue = queue_number >= 0
    if is_known_queue:
        highest_send = acknowledged.before(queue_number, term, status.node, time=status.asked_at)  # -1 if there is none
        if highest_send >= 0 and end <= int(facts.history.sends.offset[highest_send]):
            _report_end_before_send(facts, findings, status, queue, highest_send)
            return True
    earlier_end = earlier_ends.highest_before(status.group, queue, term)
    if earlier_end is not None and end < earlier_end.value:
        _report_shrunk_queue(findings, status, queue, earlier_end)
        return True
    return False


class _ReportedQueueEnds:
    """The highest end that a leader has shown for each queue in each term."""

    def __init__(self) -> None:
        self._by_queue: dict[tuple[str, str], dict[int, _Maximum]] = {}

    def add(self, status: Status) -> None:
        """Remember the ends of queues in a leader's status, where they are the highest of its term."""
        term = status.term or 0
        for queue, (_, end) in status.queues.items():
            by_term = self._by_queue.setdefault((status.group, queue), {})
            if term not in by_term or end > by_term[term].value:
                by_term[term] = _Maximum(end, status)

    def highest_before(self, group: str, queue: str, term: int) -> _Maximum | None:
        """Return the highest end of a queue in any earlier term, or None."""
        by_term = self._by_queue.get((group, queue), {})
        earlier = [maximum for number, maximum in by_term.items() if number < term]
        return max(earlier, key=lambda maximum: maximum.value, default=None)


def _report_end_before_send(facts: Facts, findings: Findings, status: Status, queue: str, send: int) -> None:
    """Report a leader whose queue ends before the offset of an acknowledged send."""
    sends = facts.history.sends
    _, end = status.queues[queue]
    text = f"{_queue_end_text(status, queue, end)}, although {send_text(facts.history, send)}"
    _report(findings, "queue-rollback", text, status, *sends.events_of(send), offsets=(end, int(sends.offset[send])))


def _report_shrunk_queue(findings: Findings, status: Status, queue: str, earlier_end: _Maximum) -> None:
    """Report a leader whose queue is shorter than an earlier leader had shown it."""
    _, end = status.queues[queue]
    earlier = f"{earlier_end.status.node} had shown it up to {earlier_end.value} in term {earlier_end.status.term}"
    text = f"{_queue_end_text(status, queue, end)}; {earlier}"
    _report(findings, "queue-rollback", text, status, earlier_end.status.index, offsets=(end, earlier_end.value))


def _queue_end_text(status: Status, queue: str, end: int) -> str:
    return f"{_node_text(status)} serves term {status.term} and shows {queue} up to {end}{_time_text(status)}"


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_positions,
    question="Do the term, the commit position and the ends of queues only grow?",
    runs="required in RocketMQ's mode `dledger`",
    applies=lambda facts: facts.history.meta.abilities.commits_by_majority,
    required_if=lambda meta: meta.abilities.commits_by_majority,
    findings={
        "commit-decrease": "The commit position of a running node went back.",
        "term-decrease": "The term of a running node went back.",
        "begin-decrease": "The beginning of the log of a running node went back.",
        "queue-max-decrease": "The end of a queue went back on a running node.",
        "queue-min-decrease": "The beginning of a queue went back on a running node.",
        "commit-beyond-end": "A node reports a commit position beyond the end of its log.",
        "durable-beyond-end": "A node reports a synced position beyond the end of its log.",
        "begin-beyond-end": "A node reports a log that begins beyond its end.",
        "queue-rollback": "A leader shows a queue shorter than it was acknowledged or shown before.",
    },
)
