"""Was a group that elects still catching up when the drain gave up waiting for equal replicas (D4), or does it hang? A
part of C15.

A follower of a RocketMQ release may need minutes to catch up on a busy machine, and nobody promises how long. The last
answers before the deadline decide. The group was merely late if one leader serves in one term, has committed all that
it holds and is named by every name server, and if its followers are equal to it or came nearer. A follower that lacks
something and makes no progress, or does not answer, hangs. So does a group that changes its leader, or has none.

This module also tells whether a group that answered no send was merely slow under too much load: a group that works
goes on committing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Final

from checkers.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.facts.observations import Status

LAST_NS: Final = 20_000_000_000
"""How long before the deadline the considered answers begin. That is many questions, even where each takes seconds."""


def catch_up_text(facts: Facts, group: str, deadline: int) -> str:
    """Return a text that says how a group that was not ready at the deadline of D4 was catching up; empty if it
    hung."""
    begin = max(deadline - LAST_NS, facts.drain.time(DrainRule.ALL_RUNNING, ("*", "", group)))
    voters = [node for node in facts.history.meta.groups[group].electors if node not in facts.drain.excluded]
    statuses = [
        s for s in facts.observed.of_group(group) if s.node in voters and begin <= s.asked and s.time <= deadline
    ]
    answers_by_node = {node: [s for s in statuses if s.node == node and s.answered] for node in voters}
    leader = _only_leader(statuses, answers_by_node)
    if leader is None or not _is_named_everywhere(facts, group, begin, deadline, leader):
        return ""
    goal = _committed_end(answers_by_node.pop(leader))
    follower_texts = None if goal is None else _follower_texts(answers_by_node, leader, goal)
    if follower_texts is None:
        return ""
    if follower_texts or all(status.answered for status in statuses):
        return ", ".join(follower_texts)  # empty if all were equal and answered: then D4 failed for another reason
    return "all replicas were equal in their last answers, but some came too late to see it hold"


def _only_leader(statuses: Sequence[Status], answers_by_node: Mapping[str, Sequence[Status]]) -> str | None:
    """Return the leader if every voter answered, all in one term, and only one node led; None otherwise."""
    leaders = {status.node for status in statuses if status.leads}
    terms = {status.term for answers in answers_by_node.values() for status in answers}
    return leaders.pop() if len(leaders) == 1 and len(terms) == 1 and all(answers_by_node.values()) else None


def _committed_end(answers: Sequence[Status]) -> int | None:
    """Return the end of a leader's log, if it served in all these answers and had committed everything in the last."""
    last = answers[-1]
    return last.end if last.commit == last.end and all(s.leads and s.serving for s in answers) else None


def _follower_texts(answers_by_follower: Mapping[str, Sequence[Status]], leader: str, goal: int) -> list[str] | None:
    """Return a text for each follower that was still catching up; None if one of them hung."""
    texts = []
    for node, answers in answers_by_follower.items():
        progress = _progress_text(answers, leader, goal)
        if progress is None:
            return None
        if progress:
            texts.append(f"{node} {progress}")
    return texts


def longest_without_commit(facts: Facts, group: str, voters: Sequence[str], quorum: int, span: tuple[int, int]) -> int:
    """Return for how long without a break, within a span, a group certainly committed nothing, or no message, by the
    reports of its nodes. Messages are counted separately because each election commits a record as well.

    So many nodes must have reported that every quorum contains one of them, since a node that is cut off does not know
    of later commits.
    """
    answers = [s for s in facts.observed.of_group(group) if s.node in voters and s.answered and s.commit is not None]
    answers.sort(key=lambda status: status.time)
    outside_quorum = len(voters) - quorum
    return max(
        _longest_standstill([(s, s.commit or 0) for s in answers], outside_quorum, span),
        _longest_standstill(
            [(s, sum(end for _, end in s.queues.values())) for s in answers if s.queues], outside_quorum, span
        ),
    )


def _longest_standstill(positions: Sequence[tuple[Status, int]], outside_quorum: int, span: tuple[int, int]) -> int:
    """Return for how long at most `outside_quorum` nodes can have known of a higher position."""
    highest = -1
    since = span[0]
    longest = 0
    last_asked: dict[str, int] = {}
    for status, position in positions:
        if position > highest:
            highest = position
            since = max(status.time, span[0])
            last_asked = {}
        elif status.time <= span[1]:
            last_asked[status.node] = status.asked
            if len(last_asked) > outside_quorum:
                longest = max(longest, sorted(last_asked.values(), reverse=True)[outside_quorum] - since)
    return longest


def _progress_text(answers: Sequence[Status], leader: str, goal: int) -> str | None:
    """Return a text that says how a follower came nearer to its leader's position; empty if it has everything, None
    if it made no progress, fell back or follows another leader."""
    positions = [(s.end, s.commit) for s in answers if s.end is not None and s.commit is not None]
    if any(s.role != "follower" or s.leader != leader for s in answers) or len(positions) < len(answers):
        return None
    if any(late[0] < early[0] or late[1] < early[1] for early, late in pairwise(positions)):
        return None
    end, commit = positions[-1]
    first_end, first_commit = positions[0]
    if end > goal or commit > end:
        return None
    if end == commit == goal:
        return ""
    if end < goal:
        return f"lacked {goal - end} bytes and had got {end - first_end} of them" if end > first_end else None
    return f"had committed {commit} of {goal} bytes and went on" if commit > first_commit else None


def _is_named_everywhere(facts: Facts, group: str, begin: int, deadline: int, leader: str) -> bool:
    """Tell whether every name server named the leader when it was asked last, through the side channel."""
    last: dict[str, str | None] = {}
    for route in facts.observed.routes:
        if route.source == "lab" and route.answered and begin <= route.asked and route.time <= deadline:
            listing = route.groups.get(group)
            last[route.ns] = None if listing is None else listing.leader
    return set(facts.history.meta.name_servers) <= set(last) and set(last.values()) == {leader}
