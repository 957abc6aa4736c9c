"""Tells from the status polls when a replica group certainly had a leader, when it had none, and who led it last."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Sequence

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.observations import Status
from checkers.facts.send_answers import sends_to
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.participants import promotions


def leadership_spans(facts: Facts, group: str, nodes: Iterable[str]) -> list[Span]:
    """Return when one of these nodes certainly led its group, according to the status polls."""
    of_group = [status for status in facts.observed.statuses if status.group == group]
    answers = [status for status in of_group if status.answered and status.term is not None]
    term_begins = _term_begins(answers)
    return merge_spans(
        _proven_leadership_span(streak, term_begins) for streak in _leading_streaks(answers, frozenset(nodes))
    )


def spans_without_leader(facts: Facts, group: str, nodes: frozenset[str]) -> list[Span]:
    """Return when each of these nodes answered every status poll, and none of them said that it led its group."""
    spans = []
    following_since: dict[str, int] = {}
    last_asked_at: dict[str, int] = {}
    for status in facts.observed.statuses:
        if status.group != group or status.node not in nodes:
            continue
        last_asked_at[status.node] = status.asked_at
        if status.answered and status.role != "leader":
            following_since.setdefault(status.node, status.time)
        else:
            following_since.pop(status.node, None)
        if len(following_since) == len(nodes):
            spans.append((max(following_since.values()), min(last_asked_at.values())))
    return merge_spans(spans)


def _proven_leadership_span(streak: Sequence[Status], term_begins: dict[int, int]) -> Span:
    """Return (begin, end) of the time in which a node certainly was the leader. `streak` has consecutive status polls
    in which it led one term. The span ends early if a later term began."""
    led_term = streak[0].term or 0
    later_begins = [begin for term, begin in term_begins.items() if term > led_term]
    # A status was true at some instant of its poll, so only the time from first answer to last request is certain.
    return streak[0].time, min([streak[-1].asked_at, *later_begins])


def _term_begins(answers: Iterable[Status]) -> dict[int, int]:
    """Return for each leader's term when the first status poll that reported it was sent."""
    begins: dict[int, int] = {}
    for answer in answers:
        term = answer.term or 0
        begins[term] = min(answer.asked_at, begins.get(term, answer.asked_at))
    return begins


def _leading_streaks(answers: Iterable[Status], nodes: frozenset[str]) -> list[list[Status]]:
    """Group the answers in which one of `nodes` leads, by node and term.

    An answer in which the node does not lead ends its streak, since some systems have only one term.
    """
    streaks: dict[tuple[str, int | None, int], list[Status]] = {}
    interruptions: Counter[str] = Counter()
    for answer in answers:
        if not answer.leads:
            interruptions[answer.node] += 1
        elif answer.node in nodes:
            key = (answer.node, answer.term, interruptions[answer.node])
            streaks.setdefault(key, []).append(answer)
    return list(streaks.values())


class Leaders:
    """The last known leader of a group at each time. `changes` has the times at which that knowledge changed.

    It follows from the status polls or, in a history without any, from the nodes that gave acknowledgements. A
    promotion counts, too. Of several nodes that call themselves the leader, the one that began last is taken.
    """

    def __init__(self, facts: Facts, group: str) -> None:
        self.changes: list[int] = []
        self._claimants: list[tuple[str, ...]] = [()]  # before the first change, and after each
        promoted = [(step.inject_end, node, True) for step in promotions(facts, group) for node in step.targets]
        answers = [status for status in facts.observed.of_group(group) if status.answered]
        reports = [(status.time, status.node, status.role == "leader") for status in answers]
        nodes = facts.history.meta.groups[group].nodes
        for time, node, leads in sorted([*(reports or _acknowledging_nodes(facts, group)), *promoted]):
            claimants = self._claimants[-1]
            if node in nodes or reports:
                earlier = claimants if reports else ()  # without polls, nobody is seen to step down
                if leads and node not in claimants:
                    self._add(time, (*earlier, node))
                elif not leads and (node in claimants or not self.changes):
                    self._add(time, tuple(other for other in claimants if other != node))
        if facts.history.meta.elects(group) == "leaderless":
            self.changes, self._claimants = [], [()]

    def _add(self, time: int, claimants: tuple[str, ...]) -> None:
        self.changes.append(time)
        self._claimants.append(claimants)

    def at(self, time: int) -> str:
        """Return the leader at a time; empty if none is known."""
        claimants = self._claimants[bisect_right(self.changes, time)]
        return claimants[-1] if claimants else ""

    def rivals_at(self, time: int) -> set[str]:
        """Return the former leaders that have not been seen to step down by a time."""
        return set(self._claimants[bisect_right(self.changes, time)][:-1])


def _acknowledging_nodes(facts: Facts, group: str) -> list[tuple[int, str, bool]]:
    """Return (time, node, True) for each acknowledgement that names another node than the previous one."""
    history = facts.history
    if not history.meta.abilities.acknowledgements_name_node:
        return []
    rows = np.flatnonzero(facts.is_acknowledged_by_send & sends_to(facts, group) & (history.sends.node >= 0))
    rows = rows[np.argsort(history.sends.returned[rows])]
    firsts = rows[np.diff(history.sends.node[rows], prepend=-1) != 0]
    addresses = [history.nodes[number] for number in history.sends.node[firsts].tolist()]
    nodes = [history.meta.node_at(address) or address.partition(":")[0] for address in addresses]
    times = history.events.time[history.sends.returned[firsts]].tolist()
    return [(time, node, True) for time, node in zip(times, nodes, strict=True)]
