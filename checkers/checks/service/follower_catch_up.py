"""Tells a slow replica group from a hung one: were its followers still catching up when the lab stopped waiting?

At the end of a run the lab waits for equal replicas, and the check progress-with-quorum judges a group that missed the
deadline. A follower of Apache RocketMQ may need minutes to catch up on a busy machine, and nobody promises how long.
The last answers before the deadline decide. The group was merely late if one leader serves in one term, has committed
all that it holds and is named by every name server, and if its followers are equal to it or came nearer. A follower
that lacks something and makes no progress, or does not answer, hangs. So does a group that changes its leader, or has
none.

This module also tells whether a group that answered no send was merely slow under too much load: a group that works
goes on committing.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.observations import SIDE_CHANNEL, Status

CATCH_UP_LOOKBACK_NS: Final = 20_000_000_000
"""How long before the deadline the considered answers begin. That is many questions, even where each takes seconds."""


def catch_up_text(facts: Facts, group: str, deadline: int) -> str:
    """Describe how a group's followers were still catching up when the lab stopped waiting for them at `deadline`.

    Returns "" unless the group was healthy: it had one stable leader, all name servers listed that leader, its whole
    log was committed, and every lagging follower made progress.
    """
    # When the run's final phase (`drain`) found all nodes of the group running.
    all_running_at = facts.drain.time(DrainRule.ALL_RUNNING, group_scopes(group))
    begin = max(deadline - CATCH_UP_LOOKBACK_NS, all_running_at)
    statuses, answers_by_node = _statuses_of_voters(facts, group, begin, deadline)
    leader = _only_leader(statuses, answers_by_node)
    if leader is None or not _is_listed_by_all_name_servers(facts, group, begin, deadline, leader):
        return ""
    return _slow_followers_text(answers_by_node, leader, were_all_answered=all(status.answered for status in statuses))


def _statuses_of_voters(facts: Facts, group: str, begin: int, end: int) -> tuple[list[Status], dict[str, list[Status]]]:
    """Return all status requests to a group's surviving voters between two times, and the answered ones by node."""
    voters = [node for node in facts.history.meta.groups[group].electors if node not in facts.drain.excluded]
    statuses = [
        status
        for status in facts.observed.of_group(group)
        if status.node in voters and begin <= status.asked_at and status.time <= end
    ]
    answered = [status for status in statuses if status.answered]
    return statuses, {node: [status for status in answered if status.node == node] for node in voters}


def _slow_followers_text(
    answers_by_node: Mapping[str, Sequence[Status]], leader: str, *, were_all_answered: bool
) -> str:
    """Describe the progress of followers that were merely slow to catch up, given each node's status answers.

    Returns "" if slowness is not the explanation: the leader's log was not fully committed, a follower was stuck, or
    neither a follower nor a status answer was late.
    """
    leader_end = _fully_committed_log_end(answers_by_node[leader])
    followers = {node: answers for node, answers in answers_by_node.items() if node != leader}
    if leader_end is None or not all(_follows_steadily(answers, leader) for answers in followers.values()):
        return ""
    lagging = {node: answers for node, answers in followers.items() if not _has_caught_up(answers[-1], leader_end)}
    if not lagging and not were_all_answered:  # missing answers kept the lab from confirming that they were equal
        return "all replicas were equal in their last answers, but some came too late to see it hold"
    return _text_if_all_advanced(lagging, leader_end)


def _has_caught_up(status: Status, leader_end: int) -> bool:
    """Tell whether a follower has stored and committed its leader's whole log."""
    return status.commit == status.end == leader_end


def _only_leader(statuses: Sequence[Status], answers_by_node: Mapping[str, Sequence[Status]]) -> str | None:
    """Return the leader if every voter answered, all in one term, and only one node led; None otherwise."""
    leaders = {status.node for status in statuses if status.leads}
    terms = {status.term for answers in answers_by_node.values() for status in answers}
    return leaders.pop() if len(leaders) == 1 and len(terms) == 1 and all(answers_by_node.values()) else None


def _fully_committed_log_end(answers: Sequence[Status]) -> int | None:
    """Return the log end in a leader's last status answer. Return None if part of the log was uncommitted then, or if
    the node was not a serving leader in all of its `answers`."""
    last = answers[-1]
    return last.end if last.commit == last.end and all(status.leads and status.serving for status in answers) else None


def _text_if_all_advanced(answers_by_follower: Mapping[str, Sequence[Status]], leader_end: int) -> str:
    """Describe the progress of each follower; empty if one of them made none."""
    texts = []
    for node, answers in answers_by_follower.items():
        progress = _progress_text(answers[0], answers[-1], leader_end)
        if not progress:
            return ""
        texts.append(f"{node} {progress}")
    return ", ".join(texts)


def longest_without_commit(facts: Facts, group: str, voters: Sequence[str], quorum: int, span: tuple[int, int]) -> int:
    """Return the longest time in ns within `span` in which a replica group provably committed no message.

    Two counters in the voters' statuses can show that by standing still: the commit offset, and the number of messages
    in all queues. The second is needed because an election advances the commit offset without any message.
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
    max_unaware_nodes = len(voters) - quorum  # if one more saw no commit, there was none
    return max(_longest_standstill(positions, max_unaware_nodes, span) for positions in (commits, message_counts))


def _longest_standstill(positions: Sequence[tuple[Status, int]], max_unaware_nodes: int, span: tuple[int, int]) -> int:
    """Return the longest time in ns within `span` in which the highest position that nodes reported did not rise.

    With 5 voters and a quorum of 3, two nodes may be unaware of a commit. So three must report no rise to rule one out.
    """
    begin, end = span
    longest = 0
    for rose_at, statuses_until_next_rise in _split_at_rises(positions, begin):
        in_span = [status for status in statuses_until_next_rise if status.time <= end]
        for confirmed_until in _times_without_progress(in_span, node_count=max_unaware_nodes + 1):
            longest = max(longest, confirmed_until - rose_at)
    return longest


def _split_at_rises(positions: Sequence[tuple[Status, int]], begin: int) -> Iterator[tuple[int, list[Status]]]:
    """Split (status, position) pairs at each new maximum. Yield (time of the rise, statuses until the next rise). Times
    are at least `begin`. The first item is always (`begin`, []), since the first status counts as a rise."""
    highest = -1
    rose_at = begin
    without_rise: list[Status] = []
    for status, position in positions:
        if position > highest:
            yield rose_at, without_rise
            highest = position
            rose_at = max(status.time, begin)
            without_rise = []
        else:
            without_rise.append(status)
    yield rose_at, without_rise


def _times_without_progress(statuses: Sequence[Status], node_count: int) -> Iterator[int]:
    """After each status, yield the latest time at which `node_count` nodes were known to have made no progress.

    The caller passes only statuses without progress. With nodes last asked at 3, 5 and 8, two nodes had made none at 5.
    """
    asked_at_by_node: dict[str, int] = {}
    for status in statuses:
        asked_at_by_node[status.node] = status.asked_at
        if len(asked_at_by_node) >= node_count:
            newest_first = sorted(asked_at_by_node.values(), reverse=True)
            yield newest_first[node_count - 1]


def _follows_steadily(answers: Sequence[Status], leader: str) -> bool:
    """Tell whether a node always followed this leader, and reported a log end and a commit position that never fell."""
    if any(status.role != "follower" or status.leader != leader for status in answers):
        return False
    ends = [status.end for status in answers if status.end is not None]
    commits = [status.commit for status in answers if status.commit is not None]
    are_all_reported = len(ends) == len(commits) == len(answers)
    return are_all_reported and not _ever_falls(ends) and not _ever_falls(commits)


def _progress_text(first: Status, last: Status, leader_end: int) -> str:
    """Describe how a lagging follower advanced between two statuses: it copied more of the leader's log, or it had the
    whole log and committed more. Return "" if it did neither."""
    end = last.end or 0
    commit = last.commit or 0
    copied_bytes = end - (first.end or 0)
    committed_bytes = commit - (first.commit or 0)
    if end < leader_end and commit <= end and copied_bytes > 0:
        return f"lacked {leader_end - end} bytes and had got {copied_bytes} of them"
    if end == leader_end and commit < end and committed_bytes > 0:
        return f"had committed {commit} of {leader_end} bytes and went on"
    return ""


def _ever_falls(positions: Sequence[int]) -> bool:
    """Tell whether any log offset is lower than the one before it."""
    return any(later < earlier for earlier, later in pairwise(positions))


def _is_listed_by_all_name_servers(facts: Facts, group: str, begin: int, deadline: int, leader: str) -> bool:
    """Tell whether every name server listed this leader in its last answer to the lab between the two times."""
    leader_by_server = _last_listed_leaders(facts, group, begin, deadline)
    have_all_answered = set(facts.history.meta.name_servers) <= set(leader_by_server)
    return have_all_answered and set(leader_by_server.values()) == {leader}


def _last_listed_leaders(facts: Facts, group: str, begin: int, end: int) -> dict[str, str | None]:
    """Return for each name server the leader of a group in its last answer to the lab between two times."""
    answers_to_lab = [route for route in facts.observed.routes if route.source == SIDE_CHANNEL and route.answered]
    leader_by_server: dict[str, str | None] = {}
    for answer in answers_to_lab:
        if begin <= answer.asked_at and answer.time <= end:
            listing = answer.groups.get(group)
            leader_by_server[answer.name_server] = None if listing is None else listing.leader
    return leader_by_server
