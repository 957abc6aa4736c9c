"""Finds the consumer groups that a user's programs have joined on a background cluster, and their subscriptions."""

from collections.abc import Collection

from checkers.programs.observations import Membership
from lab.apps.control.topic_requests import TopicRead
from lab.apps.programs.message_keys import place_of
from lab.apps.programs.topic_copy import messages_of
from lab.systems.interface.programs import Habit


def memberships_of(joins: Collection[tuple[str, Habit]], topic: str, read: TopicRead) -> tuple[Membership, ...]:
    """Return one membership for each program and group. ``joins`` are the programs' behaviours of that kind on the
    topic, and ``read`` has the messages to which their filters are applied. Without those, no group is known."""
    if read.why:
        return ()
    messages = messages_of(topic, read.messages)
    by_member: dict[tuple[str, str], list[Habit]] = {}
    broadcasting = {
        (program, behaviour.text) for program, behaviour in joins if behaviour.is_broadcast
    }  # a pull does not say so
    for program, behaviour in _own_joins(joins):
        group = f"{behaviour.text} ({program})" if (program, behaviour.text) in broadcasting else behaviour.text
        by_member.setdefault((program, group), []).append(behaviour)
    memberships = []
    for (program, group), behaviours in by_member.items():
        filters = {behaviour.selects for behaviour in behaviours if behaviour.selects}
        selected = (one for one in messages if any(selects(one.keys, one.properties) for selects in filters))
        takes_all = any(behaviour.selects is None for behaviour in behaviours)
        memberships.append(Membership(program, group, None if takes_all else tuple(map(place_of, selected))))
    return tuple(memberships)


def _own_joins(joins: Collection[tuple[str, Habit]]) -> list[tuple[str, Habit]]:
    """Return the joins without the groups that a program has only declared for others. If nobody reads any group that
    it knows, those are its own: it cannot be the standby of another program."""
    read_groups = {behaviour.text for _, behaviour in joins if not behaviour.is_only_declared}
    served = {program for program, behaviour in joins if behaviour.text in read_groups}
    return [
        (program, behaviour) for program, behaviour in joins if not (behaviour.is_only_declared and program in served)
    ]
