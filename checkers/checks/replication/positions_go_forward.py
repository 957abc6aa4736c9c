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

_FORWARD: Final = (("term", "term-decrease"), ("commit", "commit-decrease"), ("begin", "begin-decrease"))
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
    _doubts(facts, statuses, leaders, findings)
    return findings.record()


def _doubts(facts: Facts, statuses: Sequence[Status], leaders: Sequence[Status], findings: Findings) -> None:
    meta = facts.history.meta
    span = facts.span
    for doubt in status_gap_texts(facts.history, facts.observed, facts.drain.excluded, span.load_begin, span.load_end):
        findings.doubt(doubt)
    for group in sorted(meta.groups):
        mine = [status for status in statuses if status.group == group]
        for name in ("incarnation", "term", "commit", "begin", "end"):
            if missing := sum(getattr(status, name) is None for status in mine):
                findings.doubt(f"{group}: {missing} of {len(mine)} status answers do not tell {name}")
        serving = [status for status in leaders if status.group == group]
        shown = {queue for status in serving for queue in status.queues}
        if mine and not shown:
            findings.doubt(f"{group}: no serving leader told how far its queues reach, so a rollback could go unseen")
        elif hidden := sorted(_promised_queues(facts, group) - shown):
            findings.doubt(
                f"{group}: no serving leader told how far {names_text(hidden)} reach, so a rollback could go unseen"
            )


def _promised_queues(facts: Facts, group: str) -> set[str]:
    """Return the queues of a group in which a SEND_OK has a place."""
    sends = facts.history.sends
    used = np.unique(sends.queue[facts.promised & (sends.queue >= 0) & (sends.offset >= 0)])
    return {facts.queue_name(queue) for queue in used.tolist() if facts.group_of(queue) == group}


def _time_text(status: Status) -> str:
    return f" at {seconds_text(status.time)}"


def _node_text(status: Status) -> str:
    return f"{status.node} of {status.group}"


def _report(
    findings: Findings, kind: str, text: str, status: Status, *other_events: int, offsets: Sequence[int] = ()
) -> None:
    ops = tuple(sorted({*other_events, status.index}))
    findings.found(Anomaly(kind, Severity.VIOLATION, text, status.group, (), tuple(offsets), ops, ops))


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


def _preceded(statuses: Sequence[Status]) -> Iterator[tuple[Status, list[Status]]]:
    """Yield the answers in the order of their questions, each with the answers that had arrived before its question
    and were not yielded with an earlier one."""
    by_arrival = sorted(statuses, key=lambda answer: (answer.time, answer.index))
    place = 0
    for status in sorted(statuses, key=lambda answer: (answer.asked, answer.index)):
        arrived: list[Status] = []
        while place < len(by_arrival) and by_arrival[place].time < status.asked:
            arrived.append(by_arrival[place])
            place += 1
        yield status, arrived


def _judge_incarnation(statuses: Sequence[Status], findings: Findings) -> None:
    """Report positions that went back from one answer of an incarnation to another."""
    best: dict[str, _Maximum] = {}

    def learn(name: str, value: int | None, status: Status) -> None:
        if value is not None and (name not in best or value > best[name].value):
            best[name] = _Maximum(value, status)

    def fell(name: str, value: int | None) -> _Maximum | None:
        highest = best.get(name)
        return highest if highest is not None and value is not None and value < highest.value else None

    top = -1
    for status, arrived in _preceded(statuses):
        for earlier in arrived:
            top = max(top, earlier.end if earlier.end is not None else -1)
            for name, _ in _FORWARD:
                learn(name, getattr(earlier, name), earlier)
            for queue, (low, high) in earlier.queues.items():
                learn(f"max {queue}", high, earlier)
                learn(f"min {queue}", low, earlier)
        if status.begin is not None and status.begin > top >= 0:
            # The node installed a snapshot that begins beyond all that it had: its queues begin anew with its log.
            for name in [name for name in best if name.startswith(("max ", "min "))]:
                del best[name]
        for name, kind in _FORWARD:
            if (old := fell(name, getattr(status, name))) is not None:
                new = getattr(status, name)
                text = (
                    f"{name} of {_node_text(status)} was {old.value} at {seconds_text(old.status.time)} and {new} at "
                    f"{seconds_text(status.time)}, without a restart in between"
                )
                _report(findings, kind, text, status, old.status.index, offsets=(old.value, new))
        for queue, (low, high) in sorted(status.queues.items()):
            for name, value in (("max", high), ("min", low)):
                if (old := fell(f"{name} {queue}", value)) is not None:
                    text = (
                        f"the {name} offset of {queue} on {_node_text(status)} was {old.value} at "
                        f"{seconds_text(old.status.time)} "
                        f"and {value} at {seconds_text(status.time)}, without a restart in between"
                    )
                    _report(
                        findings, f"queue-{name}-decrease", text, status, old.status.index, offsets=(old.value, value)
                    )


class _PromisedOffsets:
    """Up to which offset each queue had been promised at a certain time, in terms up to a certain one.

    If the term of a promise is not known, a later leader may have given it, of which a leader that is cut off has not
    heard. Such a promise binds only the node that gave it.
    """

    def __init__(self, facts: Facts) -> None:
        sends = facts.history.sends
        self._facts = facts
        self._rows = np.flatnonzero(facts.promised & (sends.offset >= 0) & (sends.queue >= 0) & (sends.returned >= 0))
        self._queue = sends.queue[self._rows]
        self._term = facts.send_term[self._rows]
        nodes = [facts.history.meta.node_at(name) for name in facts.history.nodes]
        self._numbers = {name: number for number, name in enumerate(dict.fromkeys(nodes))}
        self._node = np.array([self._numbers[name] for name in nodes] + [-1], dtype=np.int64)[sends.node[self._rows]]
        self._made: dict[tuple[int, int | None, int], tuple[Int, Int]] = {}

    def before(self, queue: int, term: int, node: str, time: int) -> int:
        """Return the row of the send with the largest offset that was promised before an instant and binds a leader of
        a term, -1 if there is none."""
        own = self._numbers.get(node, -2)
        place = self._largest(queue, None, own, time)
        if place >= 0 and not self._binds(place, term, own):
            place = self._largest(queue, term, own, time)  # seldom: a later leader has promised more
        return int(self._rows[place]) if place >= 0 else -1

    def _binds(self, place: int, term: int, node: int) -> bool:
        """Tell whether the leader of a term must have an acknowledged message: one of this term or an earlier one, or
        one of an unknown term that the same node acknowledged."""
        if self._term[place] >= 0:
            return bool(self._term[place] <= term)
        return bool(self._node[place] == node)

    def _largest(self, queue: int, term: int | None, node: int, time: int) -> int:
        """Return the place of the largest promise before an instant: of all, or of those that bind `node` in `term`."""
        key = (queue, term, -1 if term is None else node)
        if key not in self._made:
            sends = self._facts.history.sends
            binds = True if term is None else np.where(self._term >= 0, self._term <= term, self._node == node)
            places = np.flatnonzero((self._queue == queue) & binds)
            times = self._facts.history.events.time[sends.returned[self._rows[places]]]
            order = np.argsort(times, kind="stable")
            offsets = sends.offset[self._rows[places[order]]]
            fresh = order[offsets == np.maximum.accumulate(offsets)]
            self._made[key] = (times[fresh], places[fresh])
        times, places = self._made[key]
        count = int(times.searchsorted(time))
        return int(places[count - 1]) if count else -1


def _report_rollbacks(facts: Facts, leaders: Sequence[Status], findings: Findings) -> None:
    """Report serving leaders whose queue ends before an acknowledged message, or before where an earlier term's leader
    had shown it to end. Each node, term and queue is reported once."""
    promised_offsets = _PromisedOffsets(facts)
    reported: set[tuple[str, int, str]] = set()
    shown = _ShownEnds()
    for status, arrived in _preceded(leaders):
        for earlier in arrived:
            shown.add(earlier)
        term = status.term or 0
        for queue, (_, end) in sorted(status.queues.items()):
            key = (status.node, term, queue)
            if key in reported:
                continue
            number = facts.history.queue_numbers.get(queue, -1)
            send = promised_offsets.before(number, term, status.node, status.asked) if number >= 0 else -1
            if send >= 0 and end <= int(facts.history.sends.offset[send]):
                reported.add(key)
                _report_end_before_send(facts, findings, status, queue, send)
            elif (top := shown.highest_before(status.group, queue, term)) is not None and end < top.value:
                reported.add(key)
                _report_end_before_shown(findings, status, queue, top)


class _ShownEnds:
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


def _report_end_before_shown(findings: Findings, status: Status, queue: str, shown: _Maximum) -> None:
    """Report a leader whose queue is shorter than an earlier leader had shown it."""
    _, end = status.queues[queue]
    earlier = f"{shown.status.node} had shown it up to {shown.value} in term {shown.status.term}"
    text = f"{_queue_end_text(status, queue, end)}; {earlier}"
    _report(findings, "queue-rollback", text, status, shown.status.index, offsets=(end, shown.value))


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
