"""Lists a replica group's failovers, each with the log ends, terms and in-sync replicas last reported before it."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, Final
from weakref import WeakKeyDictionary

from checkers.facts.facts import Facts
from checkers.facts.observations import Status


@dataclass(frozen=True, slots=True)
class Takeover:
    """A change of the leader. `first` is the successor's first answer as the leader, and it began to lead at some time
    `after` its previous poll. `former` is its predecessor's last answer as the leader until then, and `earlier` has
    every node's last answer with an end of its log.

    `dropped` has the predecessor's last answers if they all list the successor as out of sync.
    """

    first: Status
    after: int
    former: Status
    earlier: tuple[Status, ...]
    dropped: tuple[Status, ...]

    @property
    def node(self) -> str:
        """The successor."""
        return self.first.node

    @property
    def time(self) -> int:
        """By when the successor led."""
        return self.first.time

    def last_answer_of(self, node: str) -> Status | None:
        """Return the last answer before the takeover in which a node told the end of its log."""
        return next((status for status in self.earlier if status.node == node), None)

    def to_json(self) -> dict[str, Any]:
        """Return it as a row of a table, with times in seconds."""
        return {
            "group": self.first.group,
            "at": round(self.time / 1e9, 3),
            "leaders": [self.former.node, self.node],
            "terms": [self.former.term, self.first.term],
            "ends": [log_end(self.former), log_end(self.first)],
            "earlier ends": {status.node: log_end(status) for status in self.earlier},
            "out of sync": list(self.former.dropped_nodes),
        }


_TAKEOVERS: Final[WeakKeyDictionary[Facts, dict[str, list[Takeover]]]] = WeakKeyDictionary()


def takeovers(facts: Facts, group: str) -> Sequence[Takeover]:
    """Return the changes of a group's leader in the order of time."""
    if facts not in _TAKEOVERS:
        by_group: dict[str, list[Status]] = {}
        for status in facts.observed.all_statuses:
            by_group.setdefault(status.group, []).append(status)
        _TAKEOVERS[facts] = {name: list(_takeovers(statuses)) for name, statuses in by_group.items()}
    return _TAKEOVERS[facts].get(group, ())


def _takeovers(statuses: Iterable[Status]) -> Iterator[Takeover]:
    polled_at: dict[str, int] = {}
    last_answers: dict[str, Status] = {}
    with_end: dict[str, Status] = {}
    of_leader: list[Status] = []  # the answers of the present leader in its term
    for status in statuses:
        former = of_leader[-1] if of_leader else None
        if status.leads and (former is None or former.node == status.node):
            if former is not None and former.term != status.term:
                of_leader = []
            of_leader.append(status)
        elif status.leads and former is not None and _has_succeeded(status, former, last_answers):
            dropped = _listing_as_dropped(of_leader, status.node)
            yield Takeover(status, polled_at.get(status.node, 0), former, tuple(with_end.values()), dropped)
            of_leader = [status]
        polled_at[status.node] = status.asked_at
        if status.answered:
            last_answers[status.node] = status
        if log_end(status) is not None:
            with_end[status.node] = status


def _has_succeeded(leading: Status, former: Status, last_answers: dict[str, Status]) -> bool:
    """Tell whether an answer is that of a new leader, and not of a deposed one that does not know it yet."""
    previous = last_answers.get(leading.node)
    is_unchanged = previous is not None and previous.leads and previous.term == leading.term
    is_older = (leading.term or 0) < (former.term or 0)
    return not (is_unchanged or is_older) or (not is_older and not last_answers[former.node].leads)


def _listing_as_dropped(of_leader: Sequence[Status], node: str) -> tuple[Status, ...]:
    count = next((n for n, status in enumerate(reversed(of_leader)) if node not in status.dropped_nodes), None)
    return tuple(of_leader if count is None else of_leader[len(of_leader) - count :])


def log_end(status: Status) -> int | None:
    """Return where a node's log ends, in the system's own unit; None if the answer does not tell. A node that is not
    ready reports 0 for that."""
    end = status.log_bounds[1] if status.log_bounds else status.end
    return end if end or status.ready else None


def reported_ends(facts: Facts, group: str, node: str, since: int, until: int) -> list[tuple[Status, int]]:
    """Return a node's answers between two times, each with the end of its log, beginning with the last one before."""
    statuses = (one for one in facts.answers.statuses(node, -1, until + 1) if one.group == group and one.time <= until)
    ends = [(status, end) for status in statuses if (end := log_end(status)) is not None]
    return ends[max(0, sum(status.time < since for status, _ in ends) - 1) :]


def never_falls(ends: Sequence[tuple[Status, int]]) -> bool:
    """Tell whether a log has only grown. The ends of one that was truncated, or that a system reports as the number of
    waiting messages, cannot be compared with those of other logs."""
    return all(earlier <= later for (_, earlier), (_, later) in pairwise(ends))
