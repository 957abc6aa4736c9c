"""Tells from the nodes' answers which replicas are behind their leader, and which are catching up. Pure."""

from collections import deque
from dataclasses import dataclass
from typing import Final

from lab.systems.interface.contract import View, Views
from nemesis.world import Lag

BEHIND_S: Final = 1.0
"""A replica is behind if it holds less than its leader held so long ago. Healthy followers lag by much less."""


@dataclass(frozen=True, slots=True)
class _Answer:
    at_s: float
    incarnation: int
    end: int
    is_behind: bool
    gained_from: int | None  # its previous end, if it was behind then and has gained without arriving


class ReplicaProgress:
    """Remembers the recent ends of each group's leader, and the last end of each replica."""

    def __init__(self) -> None:
        self._leader_ends: dict[str, deque[tuple[float, int]]] = {}  # by group: when each was seen, oldest first
        self._terms: dict[str, int] = {}  # by group: the newest term in which a node has led
        self._answers: dict[str, dict[str, _Answer]] = {}  # by node and group

    def note(self, node: str, incarnation: int, views: Views, now_s: float) -> None:
        """Take in what a node has just answered."""
        answers = self._answers.setdefault(node, {})
        for group, view in views.items():
            if (end := _end_of(view)) is None or (view.voters and node not in (*view.voters, *view.learners)):
                answers.pop(group, None)
                continue
            if not end and view.leader == "":  # many nodes tell no end while they know no leader
                continue
            before = answers.get(group)
            ends = self._leader_ends.setdefault(group, deque())
            if view.leads and (view.term or 0) >= self._terms.get(group, 0):
                self._terms[group] = view.term or 0
                ends.append((now_s, end))
                while len(ends) > 1 and ends[1][0] <= now_s - BEHIND_S:
                    ends.popleft()
            gained_from = None
            if before is not None and before.is_behind and before.incarnation == incarnation:
                # An end that grows from 0 may only show that a starting node has read its own files.
                gained_from = before.end if 0 < before.end < end < ends[-1][1] else None
            answers[group] = _Answer(now_s, incarnation, end, end < self._due(group, now_s), gained_from)

    def lag_of(self, node: str, lag: Lag, now_s: float, since_s: float) -> str:
        """Return what shows that a node lags in this way; empty if it does not.

        A node that does not answer is behind as soon as its leader has moved on. Catching up counts only in an answer
        from ``since_s`` on.
        """
        for group, answer in self._answers.get(node, {}).items():
            if lag is Lag.BEHIND and answer.end < (due := self._due(group, now_s)):
                return f"its end in {group} is {answer.end}, and its leader's was {due} at least {BEHIND_S:g} s ago"
            if lag is Lag.CATCHING_UP and answer.gained_from is not None and answer.at_s >= since_s:
                goal = self._leader_ends[group][-1][1]
                return f"its end in {group} grew from {answer.gained_from} to {answer.end}, and its leader's is {goal}"
        return ""

    def _due(self, group: str, now_s: float) -> int:
        """Return the end that a replica must have reached by now, or it is behind."""
        ends = self._leader_ends.get(group) or deque([(now_s, 0)])
        due = next((end for at_s, end in reversed(ends) if at_s <= now_s - BEHIND_S), 0)
        return min(due, ends[-1][1])  # a new leader may have a shorter log


def _end_of(view: View) -> int | None:
    return view.amount if view.end is None else view.end
