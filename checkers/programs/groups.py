"""Decides which of a user's consumers must handle which messages, so that no consumer group covers for another."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from statistics import median_high, median_low

from checkers.programs.handling import handled_counts, unhandled_keys
from checkers.programs.keys import keys_text
from checkers.programs.observations import GroupState, Membership
from checkers.programs.output import Consumer
from checkers.programs.result import NOT_TRIED, SHARED_DATABASE, UNKNOWN_GROUPS, ProgramFinding, doubt
from checkers.programs.stored_keys import StoredKeys
from checkers.results.verdict import Severity
from checkers.text.formatting import listed

GroupNames = tuple[str, ...]
"""A consumer group, or several that have a program in common."""


@dataclass(frozen=True, slots=True)
class Share[AnyConsumer: Consumer]:
    """Keys that these consumers must handle together. ``groups`` is empty if they are all consumers of the topic."""

    consumers: Sequence[AnyConsumer]
    keys: Sequence[str]
    groups: GroupNames = ()
    is_divided: bool = False  # each of the groups has left some of the keys to another one

    def printing_times(self, times_ns: Mapping[str, int]) -> Mapping[str, int]:
        """Return those of the keys' times that show where these consumers have begun to read."""
        return {key: times_ns[key] for key in self.keys if key in times_ns} if self.groups else times_ns


def consumers_by_groups[AnyConsumer: Consumer](
    consumers: Sequence[AnyConsumer], memberships: Sequence[Membership]
) -> dict[GroupNames, list[AnyConsumer]]:
    """Return the consumers by the names of their groups; nothing if one has handled keys and its group is unknown.

    Groups that have a program in common count as one, since its output does not tell them apart.
    """
    joined: list[set[str]] = []
    groups_of = {one.name: {seen.group for seen in memberships if seen.program == one.name} for one in consumers}
    if any(consumer.handled_ns and not groups_of[consumer.name] for consumer in consumers):
        return {}
    for groups in filter(None, groups_of.values()):
        united = groups.union(*(other for other in joined if other & groups))
        joined = [*(other for other in joined if not other & groups), united]
    return {tuple(sorted(groups)): [one for one in consumers if groups_of[one.name] & groups] for groups in joined}


def group_of_victims[AnyConsumer: Consumer](
    names: Collection[str], consumers: Sequence[AnyConsumer], memberships: Sequence[Membership]
) -> tuple[GroupNames, Sequence[AnyConsumer]]:
    """Return the consumer group of the programs with these names, and its members; no name and all consumers if the
    programs are not known to share one."""
    by_groups = consumers_by_groups(consumers, memberships).items()
    own = ((groups, members) for groups, members in by_groups if {one.name for one in members}.issuperset(names))
    return next(own, ((), consumers))


def states_of(groups: GroupNames, states: Sequence[GroupState]) -> tuple[GroupState, ...]:
    """Return the brokers' states of these groups; all if none has such a name, which the user may have declared."""
    return tuple(state for state in states if state.group in groups) or tuple(states)


def shares_of[AnyConsumer: Consumer](
    keys: Collection[str], consumers: Sequence[AnyConsumer], memberships: Sequence[Membership], stored: StoredKeys
) -> list[Share[AnyConsumer]]:
    """Return the keys that each consumer group subscribes to, and those that are left for all consumers together.

    Groups that divide the topic, for example by a filter in their own code, must handle their keys together.
    """
    by_groups = consumers_by_groups(consumers, memberships)
    if len(by_groups) < 2:
        return [Share(consumers, list(keys))] if consumers else []
    subscribed = {
        groups: _subscribed_keys(keys, [seen for seen in memberships if seen.group in groups], stored)
        for groups in by_groups
    }
    handled = {groups: set(handled_counts(members, keys)).intersection(keys) for groups, members in by_groups.items()}
    shares: list[Share[AnyConsumer]] = []
    for groups in filter(subscribed.get, by_groups):
        partners = [other for other in by_groups if _leaves_keys_to(groups, other, subscribed, handled)]
        together = sorted([groups, *partners])
        members = [consumer for one in together for consumer in by_groups[one]]
        share = Share(members, subscribed[groups], tuple(chain(*together)), is_divided=bool(partners))
        if share not in shares:
            shares.append(share)
    demanded = {key for share in shares for key in share.keys}
    left = [key for key in keys if key not in demanded]
    return [*shares, Share(consumers, left)] if left else shares


def keys_lacking_in_unknown_groups(
    keys: Collection[str],
    consumers: Sequence[Consumer],
    memberships: Sequence[Membership],
    stored: StoredKeys,
    *,
    compete: bool,
) -> list[str]:
    """Return the keys for which one program may have covered for another, if the group of a program is unknown.

    These are the keys that are unhandled if each such program is a group of its own, unless the programs ``compete``
    for messages that the topic delivers once. They are also those that fewer programs have handled than most keys, or
    than most keys of one program. Members of one group handle most keys once, so that nothing is returned for them.

    ``keys`` are in the order of their acknowledgement.
    """
    if len(consumers) < 2 or not keys or consumers_by_groups(consumers, memberships):
        return []
    lacking = [set(unhandled_keys(keys, [consumer])) for consumer in consumers]
    programs = {key: sum(key not in of_one for of_one in lacking) for key in keys}
    usual = median_high(programs.values())
    ordered = list(keys)
    halves = ordered[: len(keys) // 2], ordered[len(keys) // 2 :]
    for of_one in lacking:  # a redelivery can repeat most keys of a program in one half of the run, but not in both
        counts = ([programs[key] for key in half if key not in of_one] for half in halves)
        usual = max(usual, min(median_low(of_half or [0]) for of_half in counts))
    known = {seen.program for seen in memberships}
    own = [Membership(one.name, f"of {one.name}") for one in consumers if one.handled_ns and one.name not in known]
    shares = [] if compete else shares_of(keys, consumers, [*memberships, *own], stored)
    covered = {key for share in shares for key in unhandled_keys(share.keys, share.consumers)}
    return [key for key, count in programs.items() if count and (count < usual or key in covered)]


def unknown_groups_finding(lacking: Sequence[str], consumers: Sequence[Consumer]) -> ProgramFinding:
    """Return the undecided finding about the result of `keys_lacking_in_unknown_groups`."""
    names = ", ".join(consumer.name for consumer in consumers)
    return doubt(
        f"{names} handle the same keys, but {len(lacking)} were handled by fewer of them: {keys_text(lacking)}\n"
        "The lab cannot learn their consumer groups. Give --group NAME once for each --consumer, or spawn(…, "
        "group=NAME). Programs with the same name must handle each key together.",
        UNKNOWN_GROUPS,
    )


def shared_database_findings(
    consumers: Sequence[Consumer], memberships: Sequence[Membership], *, compete: bool
) -> Iterator[ProgramFinding]:
    """Yield a finding for each database that several consumers share, since a row does not say who wrote it.

    It is a doubt unless they are known to be one group, or ``compete`` for messages that the topic delivers once.
    """
    for database in dict.fromkeys(filter(None, (consumer.handled.database for consumer in consumers))):
        names = [consumer.name for consumer in consumers if consumer.handled.database == database]
        if len(names) < 2:
            continue
        groups = {frozenset(seen.group for seen in memberships if seen.program == name) for name in names}
        text = f"{listed(names)} have the same query"
        if len(groups) == 1 and (compete or all(groups)):
            text += ", so the lab has judged their work together, and cannot tell whether each of them went on."
            yield ProgramFinding(SHARED_DATABASE, Severity.NOTE, text)
        else:
            yield doubt(
                f"{text}, and are not known to be one consumer group, so one may cover for another. Give each its own "
                "query. If they are one group, give them the same --group NAME, or spawn(…, group=NAME).",
                SHARED_DATABASE,
            )


def division_note[AnyConsumer: Consumer](share: Share[AnyConsumer]) -> ProgramFinding:
    """Return the note that the groups of a divided share were not judged alone."""
    text = (
        f"Not tried: whether the consumer groups {listed(share.groups)} skip messages by mistake. They handle "
        "different keys, so the lab takes them to divide the topic. If one must handle every key that it subscribes "
        "to, try it as the only consumer."
    )
    return ProgramFinding(NOT_TRIED, Severity.NOTE, text)


def union_note(groups: GroupNames, members: Sequence[Consumer]) -> ProgramFinding:
    """Return the note that several groups with several programs were not judged alone."""
    text = (
        f"Not tried: whether one of {listed([member.name for member in members])} skips messages that another has "
        f"handled. The consumer groups {listed(groups)} have a program in common, so they are judged together. "
        "To judge a program alone, give it its own --group NAME."
    )
    return ProgramFinding(NOT_TRIED, Severity.NOTE, text)


def _subscribed_keys(keys: Collection[str], memberships: Sequence[Membership], stored: StoredKeys) -> list[str]:
    if any(seen.selected is None for seen in memberships):
        return list(keys)
    selected = {place for seen in memberships for place in seen.selected or ()}
    return [key for key in keys if not selected.isdisjoint(stored.places(key))]


def _leaves_keys_to(
    own: GroupNames,
    other: GroupNames,
    subscribed: Mapping[GroupNames, Sequence[str]],
    handled: Mapping[GroupNames, set[str]],
) -> bool:
    """Return whether a group leaves a part of its subscription to another: both have handled keys of it, and none in
    common. With equal subscriptions, less than half of the keys of each may be common, since some can concern both."""
    if not handled[own] or handled[other].isdisjoint(subscribed[own]):
        return False
    common = len(handled[own] & handled[other])
    is_mostly_apart = 2 * common < min(len(handled[own]), len(handled[other]))
    return not common or (is_mostly_apart and subscribed[own] == subscribed[other])
