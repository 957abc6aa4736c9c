"""When a group is *Ready* (rule D4 of the drain, and the end of the cluster's start): one leader, equal replicas. Pure.

Replicas are compared in everything that their system reports: term, leader, end of the log, commit position and
membership. How much each of them holds (`View.amount`) is no part of this, since its unit is not known.
"""

from collections.abc import Mapping, Sequence

from checkers.text.formatting import many, plural
from lab.plans.topology import Group
from lab.systems.interface.contract import View, Views
from lab.systems.interface.words import Words

RoutedLeaders = Mapping[str, Mapping[str, str | None] | None]
"""By name server: the leader of each group, or None if the name server does not answer."""


def reasons_not_ready(
    group: Group, members: Sequence[str], views: Views, routed: RoutedLeaders, words: Words, *, has_leaders: bool = True
) -> tuple[str, ...]:
    """Return why a group is not Ready at this moment; empty if it is. ``views`` are by node."""
    answers = [views[node] for node in members if node in views]
    reasons = [f"{node} does not answer" for node in members if node not in views]
    reasons += [f"{view.node} does not serve" for view in answers if not view.serves]
    if not has_leaders:
        return (*reasons, *(f"{view.node} does not have the {words.topic}" for view in answers if view.lacks_topic))
    leaders = [view for view in answers if view.leads]
    if len(leaders) != 1:
        return (*reasons, f"{many(len(leaders), words.leader)}: {', '.join(view.node for view in leaders) or 'none'}")
    (leader,) = leaders
    reasons += [difference for view in answers for difference in _differences(view, leader, members, words)]
    if leader.followers_caught_up is not None and leader.followers_caught_up < len(answers) - 1:
        reasons += [f"{node} copies from {other}, which is no {words.leader}" for node, other in leader.stray_followers]
        reasons.append(
            f"{leader.followers_caught_up} of {len(answers) - 1} {plural(words.follower)} have acknowledged the "
            f"{words.leader}'s end {leader.end}"
        )
    return (*reasons, *_wrong_routes(group, leader, routed, words))


def reasons_not_level(
    group: Group,
    members: Sequence[str],
    views: Views,
    routed: RoutedLeaders,
    goals: dict[str, int],
    words: Words,
    *,
    has_leaders: bool = True,
) -> tuple[str, ...]:
    """Return why the replicas of a group under load have not caught up; empty if they have.

    Such replicas are never equal. So they must reach the end that their leader had when all of them first followed it,
    which is kept in ``goals`` under the group's name.
    """
    answers = [views[node] for node in members if node in views]
    reasons = [f"{node} does not answer" for node in members if node not in views]
    reasons += [f"{view.node} does not serve" for view in answers if view.gave_up or not view.serves]
    reasons += [f"{view.node} does not have the {words.topic}" for view in answers if view.lacks_topic]
    leaders = [view for view in answers if view.leads]
    if has_leaders and len(leaders) != 1:
        reasons.append(f"{many(len(leaders), words.leader)}: {', '.join(view.node for view in leaders) or 'none'}")
    elif has_leaders:
        reasons += [difference for view in answers for difference in _other_leaders(view, leaders[0], words)]
    if reasons or not has_leaders:
        goals.pop(group.name, None)
        return tuple(reasons)
    (leader,) = leaders
    goal = min(goals.setdefault(group.name, leader.end or 0), leader.end or 0)
    behind = [view for view in answers if view.end is not None and view.end < goal]
    reasons += [f"{view.node} ends at {view.end}, the {words.leader} at {leader.end}" for view in behind]
    return (*reasons, *_wrong_routes(group, leader, routed, words))


def _wrong_routes(group: Group, leader: View, routed: RoutedLeaders, words: Words) -> list[str]:
    reasons = []
    for namesrv, named in routed.items():
        if named is None:
            reasons.append(f"{namesrv} does not answer")
        elif named.get(group.name) != leader.node:
            reasons.append(f"{namesrv} names {named.get(group.name) or 'nobody'} as {words.leader}")
    return reasons


def _other_leaders(view: View, leader: View, words: Words) -> list[str]:
    differences = []
    if (view.term, view.term_id) != (leader.term, leader.term_id):
        differences.append(f"{view.node} is in {words.term} {view.term}, the {words.leader} in {leader.term}")
    if view.leader not in (None, leader.node):
        differences.append(f"{view.node} follows {view.leader or 'nobody'}, not {leader.node}")
    return differences


def _differences(view: View, leader: View, members: Sequence[str], words: Words) -> list[str]:
    differences = _other_leaders(view, leader, words)
    if None not in (view.end, leader.end) and view.end != leader.end:
        differences.append(f"{view.node} ends at {view.end}, the {words.leader} at {leader.end}")
    if view.commit is None and leader.commit is not None:
        differences.append(f"{view.node} does not say what is committed")
    if view.commit not in (None, view.end):
        differences.append(f"{view.node} has committed {view.commit} of {view.end}")
    if view.voters is not None and (not view.is_settled or set(view.voters) != set(members) or view.learners):
        membership = "+".join([*sorted(view.voters), *(f"{node} (learner)" for node in sorted(view.learners))])
        differences.append(
            f"{view.node} says that the members are {membership}{'' if view.is_settled else ', not committed'}"
        )
    return differences


def replication_lag(members: Sequence[str], views: Views) -> int | None:
    """Return how much the other replicas lack of the leader's log, or do not know to be committed; None if there is not
    exactly one leader, or if a member does not report its end."""
    ends = {node: end for node in members if node in views and (end := views[node].end) is not None}
    leader_ends = [end for node, end in ends.items() if views[node].leads]
    if len(leader_ends) != 1 or len(ends) < len(members):
        return None
    commits = {node: commit for node in ends if (commit := views[node].commit) is not None}
    uncommitted = sum(max(0, ends[node] - commit) for node, commit in commits.items())
    return uncommitted + sum(max(0, leader_ends[0] - end) for end in ends.values())
