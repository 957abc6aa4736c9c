"""Tells from the nodes' answers which replicas are behind their leader, and which are catching up. Pure."""

from collections import defaultdict, deque
from dataclasses import dataclass
from typing import Final

from lab.systems.interface.contract import View, Views
from nemesis.world import Lag

LAG_THRESHOLD_S: Final = 1.0
"""A replica is behind if it holds less than its leader held so long ago. Healthy followers lag by much less."""


@dataclass(frozen=True, slots=True)
class _ProgressSample:
    at_s: float
    incarnation: int
    end: int
    is_behind: bool
    catching_up_from: int | None  # its previous end, if it was behind then and has gained without arriving


@dataclass(frozen=True, slots=True)
class _LeaderEnd:
    at_s: float
    end: int


class ReplicaProgress:
    """Remembers the recent ends of each group's leader, and the last end of each replica."""

    def __init__(self) -> None:
        self._leader_ends: defaultdict[str, deque[_LeaderEnd]] = defaultdict(deque)  # by group, oldest first
        self._newest_term_by_group: dict[str, int] = {}  # by group: the newest term in which a node has led
        self._last_samples: dict[str, dict[str, _ProgressSample]] = {}  # by node and group

    def note(self, node: str, incarnation: int, views: Views, now_s: float) -> None:
        """Update a node's replication progress from its status in each replica group (``views``).

        ``incarnation`` counts the node's starts, so that a restart between two reports can be noticed.
        """
        progress_by_group = self._last_samples.setdefault(node, {})
        for group, status in views.items():
            log_end = _end_of(status)
            if log_end is None or _is_outside_group(node, status):
                progress_by_group.pop(group, None)  # it has no replica there that could lag
            elif not _is_placeholder(log_end, status):  # a 0 without a known leader keeps the old progress
                if status.leads:  # its end is what the other replicas are compared with
                    self._note_leader_end(group, status.term or 0, log_end, now_s)
                progress_by_group[group] = self._compared_with_leader(node, group, incarnation, log_end, now_s)

    def _compared_with_leader(self, node: str, group: str, incarnation: int, end: int, now_s: float) -> _ProgressSample:
        """Return a replica's newly reported log ``end``, with whether it is behind and whether it is catching up."""
        previous = self._last_samples[node].get(group)
        return _ProgressSample(
            at_s=now_s,
            incarnation=incarnation,
            end=end,
            is_behind=end < self._earlier_leader_end(group, now_s),
            catching_up_from=self._previous_end_if_catching_up(group, previous, incarnation, end),
        )

    def _note_leader_end(self, group: str, term: int, end: int, now_s: float) -> None:
        """Append a leader's log end to its group's recent history, unless a newer term was seen."""
        if term < self._newest_term_by_group.get(group, 0):
            return
        self._newest_term_by_group[group] = term
        ends = self._leader_ends[group]
        ends.append(_LeaderEnd(now_s, end))
        # Keep just enough entries to know the log end of `LAG_THRESHOLD_S` seconds ago.
        while len(ends) > 1 and ends[1].at_s <= now_s - LAG_THRESHOLD_S:
            ends.popleft()

    def _previous_end_if_catching_up(
        self, group: str, previous: _ProgressSample | None, incarnation: int, end: int
    ) -> int | None:
        """Return a replica's previous log end if it is catching up; otherwise None.

        It is catching up if it was behind, and has since grown to ``end`` without a restart (new ``incarnation``), but
        has not reached the leader's latest end.
        """
        if previous is None or not previous.is_behind or previous.incarnation != incarnation:
            return None
        # An end that grows from 0 may only show that a starting node has read its own files.
        if 0 < previous.end < end < self._leader_ends[group][-1].end:
            return previous.end
        return None

    def lag_of(self, node: str, lag: Lag, now_s: float, since_s: float) -> str:
        """Return a sentence that shows a replica's lag; "" if it has none of the kind ``lag``.

        The two kinds are being behind the leader at the time ``now_s``, and catching up since the time ``since_s``.
        """
        if lag is Lag.BEHIND:
            return self.evidence_of_being_behind(node, now_s)
        return self._evidence_of_catching_up(node, since_s)

    def evidence_of_being_behind(self, node: str, now_s: float) -> str:
        """Return a sentence if a node lags in some replica group; otherwise "".

        A node lags if its last reported log end is below the end that its leader had `LAG_THRESHOLD_S` seconds ago.
        """
        for group, answer in self._last_samples.get(node, {}).items():
            leader_end = self._earlier_leader_end(group, now_s)
            if answer.end < leader_end:
                comparison = f"its leader's was {leader_end} at least {LAG_THRESHOLD_S:g} s ago"
                return f"its end in {group} is {answer.end}, and {comparison}"
        return ""

    def _evidence_of_catching_up(self, node: str, since_s: float) -> str:
        """Return a sentence if a node's last answer is from ``since_s`` or later, and shows its log catching up."""
        for group, answer in self._last_samples.get(node, {}).items():
            former_end = answer.catching_up_from
            if former_end is not None and answer.at_s >= since_s:
                leader_end = self._leader_ends[group][-1].end
                return f"its end in {group} grew from {former_end} to {answer.end}, and its leader's is {leader_end}"
        return ""

    def _earlier_leader_end(self, group: str, now_s: float) -> int:
        """Return the log end that the group's leader had `LAG_THRESHOLD_S` seconds ago; 0 if no sample is that old."""
        ends = self._leader_ends[group]  # samples, oldest first
        if not ends:
            return 0
        old_ends = (seen.end for seen in reversed(ends) if seen.at_s <= now_s - LAG_THRESHOLD_S)
        return min(next(old_ends, 0), ends[-1].end)  # a new leader may have a shorter log


def _end_of(view: View) -> int | None:
    """Return the end of a replica's log or, if it reports none, the amount that it holds."""
    return view.amount if view.end is None else view.end


def _is_outside_group(node: str, status: View) -> bool:
    """Return whether a status lists the members of a group, and the node is not among them."""
    if not status.voters:
        return False
    return node not in (*status.voters, *status.learners)


def _is_placeholder(log_end: int, status: View) -> bool:
    """Return whether a reported log end means nothing: many nodes report 0 while they know no leader."""
    return log_end == 0 and status.leader == ""
