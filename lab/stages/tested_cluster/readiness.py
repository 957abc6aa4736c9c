"""Decides whether a replica group is ready, at the start and before the final read: one leader, equal replicas. Pure.

Replicas are compared in everything that their system reports: term, leader, end of the log, commit position and
membership. How much each of them holds (`View.amount`) is no part of this, since its unit is not known.
"""

from collections.abc import Mapping, Sequence

from checkers.text.formatting import many, plural
from lab.plan.topology import Group
from lab.systems.interface.contract import View, Views
from lab.systems.interface.words import Words

RoutedLeaders = Mapping[str, Mapping[str, str | None] | None]
"""By name server: the leader of each group, or None if the name server does not answer."""


def reasons_not_ready(
    group: Group, members: Sequence[str], views: Views, routed: RoutedLeaders, words: Words, *, has_leaders: bool = True
) -> tuple[str, ...]:
    """Return why a replica group is not ready; empty if it is.

    All members must serve. In a leaderless system, they must also have the topic. Otherwise exactly one must lead, and
    the followers and the name servers (``routed``) must agree with it. ``views`` has each node's status, and ``words``
    the system's terms for the messages.
    """
    statuses = [views[node] for node in members if node in views]
    reasons = [f"{node} does not answer" for node in members if node not in views]
    reasons += [f"{status.node} does not serve" for status in statuses if not status.serves]
    if not has_leaders:
        return (
            *reasons,
            *(f"{status.node} does not have the {words.topic}" for status in statuses if status.lacks_topic),
        )
    leaders = [status for status in statuses if status.leads]
    if len(leaders) != 1:
        return (*reasons, _render_leaders(leaders, words))
    (leader,) = leaders
    for status in statuses:
        reasons += _differences_from_leader(status, leader, members, words)
    reasons += _unconfirmed_followers(leader, len(statuses) - 1, words)
    reasons += _wrong_routes(group, leader, routed, words)
    return tuple(reasons)


def _unconfirmed_followers(leader: View, follower_count: int, words: Words) -> list[str]:
    """Return reasons if a leader reports that not all its followers have acknowledged the end of its log."""
    caught_up = leader.followers_caught_up  # a count; None if the system does not report it
    if caught_up is None or caught_up >= follower_count:
        return []
    reasons = [f"{node} copies from {other}, which is no {words.leader}" for node, other in leader.stray_followers]
    followers = plural(words.follower)
    reasons.append(
        f"{caught_up} of {follower_count} {followers} have acknowledged the {words.leader}'s end {leader.end}"
    )
    return reasons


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
    """Return why the replicas of a group have not caught up, or name servers miss its leader; () if all is well.

    The log keeps growing, so the leader's log end is stored once in ``goals``, and later calls compare with that.
    ``views`` has each node's status, and ``routed`` each name server's leaders.
    """
    statuses = [views[node] for node in members if node in views]
    reasons = _unavailable_members(members, views, words)
    if has_leaders:
        reasons += _leader_disputes(statuses, words)
    if reasons or not has_leaders:  # unhealthy, or a leaderless system: there is no log end to reach
        goals.pop(group.name, None)  # a new goal is taken once the group is healthy
        return tuple(reasons)
    (leader,) = [status for status in statuses if status.leads]  # without disputes, there is exactly one
    log_end_to_reach = goals.setdefault(group.name, leader.end or 0)
    return (*_lagging_replicas(statuses, leader, log_end_to_reach, words), *_wrong_routes(group, leader, routed, words))


def _unavailable_members(members: Sequence[str], status_by_node: Views, words: Words) -> list[str]:
    """Return a reason for each member that does not answer, does not serve, or lacks the topic."""
    statuses = [status_by_node[node] for node in members if node in status_by_node]
    reasons = [f"{node} does not answer" for node in members if node not in status_by_node]
    reasons += [f"{status.node} does not serve" for status in statuses if status.gave_up or not status.serves]
    reasons += [f"{status.node} does not have the {words.topic}" for status in statuses if status.lacks_topic]
    return reasons


def _lagging_replicas(replicas: Sequence[View], leader: View, goal: int, words: Words) -> list[str]:
    """Return a reason for each replica whose log ends before the position ``goal``."""
    reachable_goal = min(goal, leader.end or 0)  # a new leader may have a shorter log
    behind = [view for view in replicas if view.end is not None and view.end < reachable_goal]
    return [f"{view.node} ends at {view.end}, the {words.leader} at {leader.end}" for view in behind]


def _leader_disputes(answers: Sequence[View], words: Words) -> list[str]:
    """Return why the nodes of a group do not all follow one leader in one term; empty if they do."""
    leaders = [view for view in answers if view.leads]
    if len(leaders) != 1:
        return [_render_leaders(leaders, words)]
    return [difference for view in answers for difference in _disagreements_about_leader(view, leaders[0], words)]


def _render_leaders(leaders: Sequence[View], words: Words) -> str:
    """Return a text such as "2 leaders: a, b"."""
    names = ", ".join(view.node for view in leaders)
    return f"{many(len(leaders), words.leader)}: {names or 'none'}"


def _wrong_routes(group: Group, leader: View, routed: RoutedLeaders, words: Words) -> list[str]:
    """Return a reason for each name server that does not answer, or does not name this leader."""
    reasons = []
    for namesrv, leader_by_group in routed.items():
        if leader_by_group is None:
            reasons.append(f"{namesrv} does not answer")
        elif leader_by_group.get(group.name) != leader.node:
            reasons.append(f"{namesrv} names {leader_by_group.get(group.name) or 'nobody'} as {words.leader}")
    return reasons


def _disagreements_about_leader(view: View, leader: View, words: Words) -> list[str]:
    """Describe how a node disagrees with the leader about the term and about who leads."""
    differences = []
    if (view.term, view.term_id) != (leader.term, leader.term_id):  # the id tells terms with one number apart
        differences.append(f"{view.node} is in {words.term} {view.term}, the {words.leader} in {leader.term}")
    if view.leader not in (None, leader.node):  # None: the system does not report it
        differences.append(f"{view.node} follows {view.leader or 'nobody'}, not {leader.node}")
    return differences


def _differences_from_leader(view: View, leader: View, members: Sequence[str], words: Words) -> list[str]:
    """Describe how a replica's status (``view``) differs from its leader's in term, log end, commit position and
    members. A field is None if the node does not report it."""
    differences = _disagreements_about_leader(view, leader, words)
    if None not in (view.end, leader.end) and view.end != leader.end:
        differences.append(f"{view.node} ends at {view.end}, the {words.leader} at {leader.end}")
    if view.commit is None and leader.commit is not None:
        differences.append(f"{view.node} does not say what is committed")
    if view.commit not in (None, view.end):
        differences.append(f"{view.node} has committed {view.commit} of {view.end}")
    return differences + _membership_differences(view, members)


def _membership_differences(view: View, members: Sequence[str]) -> list[str]:
    """Return a complaint if a replica's status (``view``) shows an unexpected membership; otherwise [].

    The expected membership is committed (`is_settled`), has exactly the ``members`` as voters, and has no learners.
    """
    if view.voters is None:
        return []
    if view.is_settled and set(view.voters) == set(members) and not view.learners:
        return []
    learners = [f"{node} (learner)" for node in sorted(view.learners)]
    membership = "+".join(sorted(view.voters) + learners)
    suffix = "" if view.is_settled else ", not committed"
    return [f"{view.node} says that the members are {membership}{suffix}"]


def replication_lag(members: Sequence[str], views: Views) -> int | None:
    """Return a group's total lag: what its members have not yet copied from the leader, plus what they have not yet
    committed. Return None unless exactly one member leads and all report the end of their log."""
    ends = []
    leader_ends = []
    uncommitted = 0
    for node in members:
        view = views.get(node)
        if view is None or view.end is None:
            return None
        ends.append(view.end)
        if view.leads:
            leader_ends.append(view.end)
        if view.commit is not None:
            uncommitted += max(0, view.end - view.commit)
    if len(leader_ends) != 1:
        return None
    uncopied = sum(max(0, leader_ends[0] - end) for end in ends)
    return uncopied + uncommitted
