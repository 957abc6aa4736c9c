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
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.observations import SIDE_CHANNEL, Status

LAST_NS: Final = 20_000_000_000
"""How long before the deadline the considered answers begin. That is many questions, even where each takes seconds."""


def catch_up_text(facts: Facts, group: str, deadline: int) -> str:
    """Describe how a group's followers were still catching up when the lab stopped waiting for them at `deadline`.

    Returns "" if the last statuses do not show that: there was no stable leader that all name servers listed and that
    had committed its whole log, or a follower made no progress.
    """
    begin = max(deadline - LAST_NS, facts.drain.time(DrainRule.ALL_RUNNING, group_scopes(group)))
    voters = [node for node in facts.history.meta.groups[group].electors if node not in facts.drain.excluded]
    recent = [
        status for status in facts.observed.of_group(group) if begin <= status.asked_at and status.time <= deadline
    ]
    statuses = [status for status in recent if status.node in voters]
    answered = [status for status in statuses if status.answered]
    answers_by_node = {node: [status for status in answered if status.node == node] for node in voters}
    leader = _only_leader(statuses, answers_by_node)
    if leader is None or not _is_named_everywhere(facts, group, begin, deadline, leader):
        return ""
    leader_end = _committed_end(answers_by_node.pop(leader))
    follower_texts = None if leader_end is None else _follower_texts(answers_by_node, leader, leader_end)
    if follower_texts is None:
        return ""
    if follower_texts or all(status.answered for status in statuses):
        return ", ".join(follower_texts)  # empty if all were equal and answered: the wait failed for another reason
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
    """Return the longest time within `span` in which, by its voters' statuses, a group certainly committed no message.

    Both the commit position and the number of messages are examined, because an election commits a record as well.
    """
    answers = [status for status in facts.observed.of_group(group) if status.node in voters and status.answered]
    commits: list[tuple[Status, int]] = []
    message_counts: list[tuple[Status, int]] = []
    for status in sorted(answers, key=lambda status: status.time):
        if status.commit is None:
            continue
        commits.append((status, status.commit))
        if status.queues:
            message_counts.append((status, sum(end for _, end in status.queues.values())))
    outside_quorum = len(voters) - quorum
    return max(_longest_standstill(positions, outside_quorum, span) for positions in (commits, message_counts))


def _longest_standstill(positions: Sequence[tuple[Status, int]], outside_quorum: int, span: tuple[int, int]) -> int:
    """Return the longest time within `span` in which the highest reported position did not rise.

    More than `outside_quorum` nodes must confirm that, since a node that is cut off does not know of later commits.
    """
    highest = -1
    last_rise = span[0]
    longest = 0
    unchanged_at_by_node: dict[str, int] = {}
    for status, position in positions:
        if position > highest:
            highest = position
            last_rise = max(status.time, span[0])
            unchanged_at_by_node = {}
        elif status.time <= span[1]:
            unchanged_at_by_node[status.node] = status.asked_at
            if len(unchanged_at_by_node) > outside_quorum:
                newest_first = sorted(unchanged_at_by_node.values(), reverse=True)
                confirmed_until = newest_first[outside_quorum]
                longest = max(longest, confirmed_until - last_rise)
    return longest


def _progress_text(answers: Sequence[Status], leader: str, leader_end: int) -> str | None:
    """Describe a follower's progress towards the end of its leader's log. Returns "" if it has everything,
    and None if it made no progress, fell back or follows another leader."""
    if any(status.role != "follower" or status.leader != leader for status in answers):
        return None
    ends = [status.end for status in answers if status.end is not None]
    commits = [status.commit for status in answers if status.commit is not None]
    is_complete = len(ends) == len(commits) == len(answers)
    if not is_complete or _ever_falls(ends) or _ever_falls(commits):
        return None
    end = ends[-1]
    commit = commits[-1]
    if commit == end == leader_end:
        return ""
    if commit <= end < leader_end and end > ends[0]:
        return f"lacked {leader_end - end} bytes and had got {end - ends[0]} of them"
    if commit < end == leader_end and commit > commits[0]:
        return f"had committed {commit} of {leader_end} bytes and went on"
    return None


def _ever_falls(positions: Sequence[int]) -> bool:
    return any(later < earlier for earlier, later in pairwise(positions))


def _is_named_everywhere(facts: Facts, group: str, begin: int, deadline: int, leader: str) -> bool:
    """Tell whether every name server listed this leader in its last answer to the lab between the two times."""
    last: dict[str, str | None] = {}
    for route in facts.observed.routes:
        if route.source == SIDE_CHANNEL and route.answered and begin <= route.asked_at and route.time <= deadline:
            listing = route.groups.get(group)
            last[route.name_server] = None if listing is None else listing.leader
    return set(facts.history.meta.name_servers) <= set(last) and set(last.values()) == {leader}
