"""The check positions-go-forward: does a node's term, commit position or end of a queue ever go backwards?

It also asks whether a new leader keeps what the old one had acknowledged.

Between two restarts of a node the term, the commit position, the begin of the log and the ends of queues (as consumers
see them) never go back, and the commit position never passes the end of the log. A leader that serves shows each queue
at least as far as anybody was promised in its term or an earlier one. After a restart the commit position may begin
lower; replicas-agree judges what is below it. Answers that overlap in time are not ordered. Takes O(n log n) time in
status answers and promises.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.observations import Status, status_gap_texts
from checkers.facts.text import names_text, seconds_text, send_text
from checkers.history.columns import Int, Mask
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.POSITIONS_GO_FORWARD
TITLE: Final = "positions only go forward"

_MONOTONIC_FIELDS: Final = (("term", "term-decrease"), ("commit", "commit-decrease"), ("begin", "begin-decrease"))
"""Fields that never go back within an incarnation, each with the name of the finding if one does."""


def check_positions(facts: Facts) -> Record:
    """Check in the nodes' status answers that terms, commit positions and the ends of queues never go back: neither
    between two restarts of a node (an incarnation), nor from one leader to the next."""
    findings = Findings(NAME, TITLE)
    statuses = [status for status in facts.observed.statuses if status.answered]
    incarnations: dict[tuple[str, str, str | None], list[Status]] = {}
    for status in statuses:
        incarnations.setdefault((status.group, status.node, status.incarnation), []).append(status)
        _report_impossible_offsets(status, findings)
    for key in sorted(incarnations, key=str):
        _report_decreases_between_restarts(incarnations[key], findings)
    leader_statuses = [status for status in statuses if status.leads and status.serving is True]
    _report_rollbacks(facts, leader_statuses, findings)
    findings.counts["status answers"] = len(statuses)
    findings.counts["incarnations"] = len(incarnations)
    findings.counts["answers of serving leaders"] = len(leader_statuses)
    _report_missing_evidence(facts, statuses, leader_statuses, findings)
    return findings.record()


def _report_missing_evidence(
    facts: Facts, statuses: Sequence[Status], leaders: Sequence[Status], findings: Findings
) -> None:
    """Make the check undecided (`doubt`) wherever an offset or a term could have gone back unseen. `leaders` are those
    of the `statuses` that came from serving leaders."""
    meta = facts.history.meta
    span = facts.span
    # Nodes whose status was not polled throughout the load; `excluded` ones were removed for good.
    for gap in status_gap_texts(
        facts.history, facts.observed, facts.drain.excluded, span.load_begin, span.load_end, partial(excused_ns, facts)
    ):
        findings.doubt(gap)
    for group in sorted(meta.groups):
        group_statuses = [status for status in statuses if status.group == group]
        for field in ("incarnation", "term", "commit", "begin", "end"):
            if count := sum(getattr(status, field) is None for status in group_statuses):
                findings.doubt(f"{group}: {count} of {len(group_statuses)} status answers do not tell {field}")
        # Leaders must report the end offset of some queue, and of every queue with an acknowledged send.
        serving = [status for status in leaders if status.group == group]
        reported_queues = {queue for status in serving for queue in status.queues}
        if group_statuses and not reported_queues:
            findings.doubt(f"{group}: no serving leader told how far its queues reach, so a rollback could go unseen")
        elif unreported := sorted(_queues_with_acknowledgements(facts, group) - reported_queues):
            findings.doubt(
                f"{group}: no serving leader told how far {names_text(unreported)} reach, so a rollback could go unseen"
            )


def _queues_with_acknowledgements(facts: Facts, group: str) -> set[str]:
    """Return the names of a broker group's queues in which a send was acknowledged with an offset."""
    sends = facts.history.sends
    used = np.unique(sends.queue[facts.is_acknowledged_by_send & (sends.queue >= 0) & (sends.offset >= 0)])
    return {facts.queue_name(queue) for queue in used.tolist() if facts.group_of(queue) == group}


def _time_text(status: Status) -> str:
    """Return " at <time>" for the arrival of a status answer, to append to a finding."""
    return f" at {seconds_text(status.time)}"


def _node_text(status: Status) -> str:
    """Name the node that gave a status answer, such as "n1 of broker-a"."""
    return f"{status.node} of {status.group}"


def _report_violation(
    findings: Findings, kind: str, text: str, status: Status, *other_events: int, offsets: Sequence[int] = ()
) -> None:
    """Add a violation whose evidence is a status answer and the `other_events`."""
    ops = tuple(sorted({*other_events, status.index}))
    findings.found(
        Anomaly(kind, Severity.VIOLATION, text, scope=status.group, offsets=tuple(offsets), ops=ops, core=ops)
    )


def _report_impossible_offsets(status: Status, findings: Findings) -> None:
    """Report impossible offsets in one status answer: a commit offset, a synced offset or a start offset beyond the end
    of the log, or a queue that begins after its end."""
    if status.commit is not None and status.end is not None and status.commit > status.end:
        text = (
            f"{_node_text(status)} calls {status.commit} committed, but its log ends at "
            f"{status.end}{_time_text(status)}"
        )
        _report_violation(findings, "commit-beyond-end", text, status, offsets=(status.commit, status.end))
    if status.durable is not None and status.end is not None and status.durable > status.end:
        text = (
            f"{_node_text(status)} calls {status.durable} synced at {seconds_text(status.time)}, but its log "
            f"ends at {status.end}"
        )
        _report_violation(findings, "durable-beyond-end", text, status, offsets=(status.durable, status.end))
    if status.begin is not None and status.end is not None and status.begin > status.end:
        text = (
            f"the log of {_node_text(status)} begins at {status.begin} and ends at {status.end} at "
            f"{seconds_text(status.time)}"
        )
        _report_violation(findings, "begin-beyond-end", text, status, offsets=(status.begin, status.end))
    for queue, (low, high) in sorted(status.queues.items()):
        if low > high:
            text = f"{queue} begins at {low} and ends at {high} on {_node_text(status)} at {seconds_text(status.time)}"
            _report_violation(findings, "begin-beyond-end", text, status, offsets=(low, high))


@dataclass(slots=True)
class _Maximum:
    """The largest value so far, and the status answer that showed it."""

    value: int
    status: Status


def _with_newly_arrived_statuses(statuses: Sequence[Status]) -> Iterator[tuple[Status, list[Status]]]:
    """Yield each status in request order, with the answers that had arrived since the previous request was sent.

    Requests overlap, so an answer is certainly older than a status only if it arrived (`time`) before that status was
    requested (`asked_at`).
    """
    by_arrival = sorted(statuses, key=lambda answer: (answer.time, answer.index))
    next_arrival = 0
    for status in sorted(statuses, key=lambda answer: (answer.asked_at, answer.index)):
        arrived: list[Status] = []
        while next_arrival < len(by_arrival) and by_arrival[next_arrival].time < status.asked_at:
            arrived.append(by_arrival[next_arrival])
            next_arrival += 1
        yield status, arrived


class _HighestPositions:
    """The highest positions that a node has reported since it started."""

    def __init__(self) -> None:
        """Start without any reported position."""
        self.log_end = -1  # the highest so far, or -1; a log that begins beyond it comes from a snapshot
        self.of_fields: dict[str, _Maximum] = {}  # for "term", "commit" and "begin" of a status
        self.of_queues: dict[str, _Maximum] = {}  # a queue's first offset as "min <queue>", its end as "max <queue>"

    def is_after_snapshot(self, status: Status) -> bool:
        """Tell whether the node has installed a snapshot: its log now begins beyond every end that it had reported."""
        first_offset = status.begin
        has_reported_end = self.log_end >= 0
        return has_reported_end and first_offset is not None and first_offset > self.log_end

    def add(self, status: Status) -> None:
        """Update the highest values seen with a status: log end, term, commit offset, log start, and queue offsets."""
        if status.end is not None:
            self.log_end = max(self.log_end, status.end)
        for name, _ in _MONOTONIC_FIELDS:
            _keep_maximum(self.of_fields, name, getattr(status, name), status)
        for queue, (begin, end) in status.queues.items():
            _keep_maximum(self.of_queues, f"max {queue}", end, status)
            _keep_maximum(self.of_queues, f"min {queue}", begin, status)  # a queue's first offset must not fall either


def _keep_maximum(maxima: dict[str, _Maximum], name: str, value: int | None, status: Status) -> None:
    """Store a value with the status that showed it, if it is the highest under this name so far."""
    if value is not None and (name not in maxima or value > maxima[name].value):
        maxima[name] = _Maximum(value, status)


def _report_decreases_between_restarts(statuses: Sequence[Status], findings: Findings) -> None:
    """Report terms and offsets that went back in a node's statuses between two restarts. Requests overlap, so each
    status is compared only with those that had arrived before it was requested."""
    maxima = _HighestPositions()
    for status, newly_arrived in _with_newly_arrived_statuses(statuses):
        for older in newly_arrived:
            maxima.add(older)
        if maxima.is_after_snapshot(status):  # a snapshot replaces the queues, so their offsets may fall
            maxima.of_queues.clear()
        _report_field_decreases(findings, maxima, status)
        _report_queue_decreases(findings, maxima, status)


def _report_field_decreases(findings: Findings, maxima: _HighestPositions, status: Status) -> None:
    """Report a term, a commit position or a first log offset that is lower than the node had reported before."""
    for field, finding in _MONOTONIC_FIELDS:
        highest = maxima.of_fields.get(field)
        value = getattr(status, field)
        if highest is not None and value is not None and value < highest.value:
            _report_decrease(findings, finding, subject=f"{field} of", old=highest, new=value, status=status)


def _report_queue_decreases(findings: Findings, maxima: _HighestPositions, status: Status) -> None:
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
    _report_violation(findings, kind, text, status, old.status.index, offsets=(old.value, new))


class _Leader(NamedTuple):
    """A node as the leader of a term."""

    node: str
    term: int


class _HighestOffsets:
    """Finds among some acknowledged sends to one queue the one with the highest offset before a time."""

    def __init__(self, facts: Facts, send_rows: Int) -> None:
        """Sort the sends by their acknowledgement, and keep those whose offset was the highest so far."""
        sends = facts.history.sends
        acknowledged_at = facts.history.events.time[sends.returned[send_rows]]
        order = np.argsort(acknowledged_at, kind="stable")
        offsets = sends.offset[send_rows[order]]
        kept = order[offsets == np.maximum.accumulate(offsets)]
        self._acknowledged_at = acknowledged_at[kept]
        self._send_rows = send_rows[kept]

    def send_before(self, time: int) -> int | None:
        """Return the row of the send with the highest offset that was acknowledged before a time, or None."""
        count_before = int(self._acknowledged_at.searchsorted(time))
        return int(self._send_rows[count_before - 1]) if count_before else None


class _AcknowledgedOffsets:
    """Up to which offset each queue had been promised at a certain time, in terms up to a certain one.

    If the term of a promise is not known, a later leader may have given it, of which a leader that is cut off has not
    heard. Such a promise binds only the node that gave it.
    """

    def __init__(self, facts: Facts) -> None:
        """Prepare to look up the highest offset that had been acknowledged in a queue by a given time."""
        sends = facts.history.sends
        self._facts = facts
        self._is_acknowledged = facts.is_acknowledged_by_send & (sends.offset >= 0) & (sends.returned >= 0)
        self._addresses_by_node = _address_numbers_by_node(facts)  # to tell which node acknowledged a send
        # Built on demand. With a leader it has only the sends that this leader must have, and with None all.
        self._index_by_queue_and_leader: dict[tuple[int, _Leader | None], _HighestOffsets] = {}

    def highest_send(self, queue: int, leader: _Leader, before: int) -> int | None:
        """Return the row of the send with the highest offset that `leader` must have in a queue, or None. A leader must
        have every message that its own term or an earlier one had acknowledged by the time `before`."""
        highest_of_all = self._offset_index(queue, required_of=None).send_before(before)
        if highest_of_all is None or self._must_have(leader, highest_of_all):
            return highest_of_all
        # Seldom, a later leader has acknowledged more. Only then is an index for this leader worth building.
        return self._offset_index(queue, required_of=leader).send_before(before)

    def _must_have(self, leader: _Leader, send: int) -> bool:
        """Tell whether a leader must have a send's message, because it was acknowledged in the leader's term or an
        earlier one. If the send's term is unknown (negative), only the node that acknowledged it must have it."""
        term = int(self._facts.send_term[send])
        if term >= 0:
            return term <= leader.term
        return int(self._facts.history.sends.node[send]) in self._addresses_by_node.get(leader.node, [])

    def _required_sends(self, leader: _Leader, send_rows: Int) -> Int:
        """Keep the sends that a leader must have: those acknowledged in its term or an earlier one. A send with an
        unknown (negative) term is kept only if this node acknowledged it."""
        terms = self._facts.send_term[send_rows]
        is_own = np.isin(self._facts.history.sends.node[send_rows], self._addresses_by_node.get(leader.node, []))
        is_required: Mask = np.where(terms >= 0, terms <= leader.term, is_own)
        return send_rows[is_required]

    def _offset_index(self, queue: int, required_of: _Leader | None) -> _HighestOffsets:
        """Return a cached index of a queue's acknowledged sends: all of them, or those that a leader must have."""
        key = (queue, required_of)
        if key not in self._index_by_queue_and_leader:
            send_rows: Int = np.flatnonzero(self._is_acknowledged & (self._facts.history.sends.queue == queue))
            if required_of is not None:
                send_rows = self._required_sends(required_of, send_rows)
            self._index_by_queue_and_leader[key] = _HighestOffsets(self._facts, send_rows)
        return self._index_by_queue_and_leader[key]


def _address_numbers_by_node(facts: Facts) -> dict[str | None, list[int]]:
    """Return for each node's name the numbers by which the history refers to its addresses."""
    by_node: dict[str | None, list[int]] = {}
    for number, address in enumerate(facts.history.nodes):
        by_node.setdefault(facts.history.meta.node_at(address), []).append(number)
    return by_node


def _report_rollbacks(facts: Facts, leader_statuses: Sequence[Status], findings: Findings) -> None:
    """Report serving leaders whose queue lacks an acknowledged message, or is shorter than in an earlier term."""
    judge = _RollbackJudge(facts, findings)
    for status, newly_arrived in _with_newly_arrived_statuses(leader_statuses):
        for earlier_status in newly_arrived:
            judge.earlier_ends.add(earlier_status)  # remembers its queue ends by term
        for queue in sorted(status.queues):
            judge.check_queue(status, queue)


class _RollbackJudge:
    """Compares the ends of queues in leaders' statuses with what was acknowledged or shown before."""

    def __init__(self, facts: Facts, findings: Findings) -> None:
        self._facts = facts
        self._findings = findings
        self._acknowledged = _AcknowledgedOffsets(facts)
        self._already_found: set[tuple[str, int, str]] = set()  # (node, term, queue)
        self.earlier_ends = _ReportedQueueEnds()

    def check_queue(self, status: Status, queue: str) -> None:
        """Report a queue that is too short in a leader's status, at most once for each node and term."""
        key = (status.node, status.term or 0, queue)
        if key in self._already_found:
            return
        if self._report_if_send_missing(status, queue) or self._report_if_shrunk(status, queue):
            self._already_found.add(key)

    def _report_if_send_missing(self, status: Status, queue: str) -> bool:
        """Report a queue that ends before the offset of an acknowledged send. Return whether it does."""
        _, end = status.queues[queue]
        send = self._highest_required_send(status, queue)
        if send is None or int(self._facts.history.sends.offset[send]) < end:
            return False
        _report_end_before_send(self._facts, self._findings, status, queue, send)
        return True

    def _highest_required_send(self, status: Status, queue: str) -> int | None:
        """Return the send with the highest offset that a leader's status must show in a queue, or None."""
        queue_number = self._facts.history.queue_numbers.get(queue)
        if queue_number is None:
            return None
        leader = _Leader(status.node, status.term or 0)
        return self._acknowledged.highest_send(queue_number, leader, before=status.asked_at)

    def _report_if_shrunk(self, status: Status, queue: str) -> bool:
        """Report a queue that is shorter than in an earlier term. Return whether it is."""
        _, end = status.queues[queue]
        earlier_end = self.earlier_ends.highest_before(status.group, queue, status.term or 0)
        if earlier_end is None or earlier_end.value <= end:
            return False
        _report_shrunk_queue(self._findings, status, queue, earlier_end)
        return True


class _ReportedQueueEnds:
    """The highest end that a leader has shown for each queue in each term."""

    def __init__(self) -> None:
        self._by_queue: dict[tuple[str, str], dict[int, _Maximum]] = {}  # {(group, queue): {term: highest end}}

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
    _report_violation(
        findings, "queue-rollback", text, status, *sends.events_of(send), offsets=(end, int(sends.offset[send]))
    )


def _report_shrunk_queue(findings: Findings, status: Status, queue: str, earlier_end: _Maximum) -> None:
    """Report a leader whose queue is shorter than an earlier leader had shown it."""
    _, end = status.queues[queue]
    earlier = f"{earlier_end.status.node} had shown it up to {earlier_end.value} in term {earlier_end.status.term}"
    text = f"{_queue_end_text(status, queue, end)}; {earlier}"
    _report_violation(
        findings, "queue-rollback", text, status, earlier_end.status.index, offsets=(end, earlier_end.value)
    )


def _queue_end_text(status: Status, queue: str, end: int) -> str:
    """Return the start of a finding: which leader reported this end offset of a queue, in which term, and when."""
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
    phrases={
        "commit-decrease": "commit position that went back",
        "term-decrease": "term that went back",
        "begin-decrease": "beginning of a log that went back",
        "queue-max-decrease": "end of a queue that went back",
        "queue-min-decrease": "beginning of a queue that went back",
        "commit-beyond-end": "commit beyond the end of the log",
        "durable-beyond-end": "synced position beyond the end of the log",
        "begin-beyond-end": "log that begins beyond its end",
        "queue-rollback": "queue that became shorter",
    },
)
