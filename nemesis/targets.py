"""Targets of faults: words of the plan, resolved against the roles at the moment of the fault. Pure.

A word is a role (``master``: one of the masters, ``masters``: all of them, likewise ``slave``, ``broker``, ``namesrv``,
``proxy``, ``client``, ``producer``, ``consumer``),
a share of the brokers (``one``, ``minority``, ``majority``, ``all``), a node's or host's name,
or several of these with ``+`` between. A broker group in front narrows it: ``broker-a/master``. ``site-b`` is all
hosts of the zone of this name. A role that a system declares is a word, too: ``controller``, ``controllers``,
``controller/leader``, ``controller/majority``.

``leader`` and ``follower`` are other words for master and slave. ``leader-minority`` and ``leader-majority`` are the
leader of one group with as many of its fellows, at random, as make the largest minority or the smallest majority. Of
several nodes of a group that call themselves master only those of the newest epoch count: a deposed one that has not
noticed yet is not who the plan means.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from nemesis.fault import MissedError
from nemesis.log_pattern import without_pattern
from nemesis.world import Moment, Part, Role, RoleReport

if TYPE_CHECKING:
    import random


@dataclass(frozen=True, slots=True)
class TargetWord:
    """A word that names targets. The word of a role has a plural that means all nodes of that role."""

    word: str
    says: str
    example: str
    role: Role | None = None
    share: Callable[[int], int] | None = None  # of so many brokers, how many


PRODUCER = "producer"
CONSUMER = "consumer"
BUSY_CONSUMER = "busy-consumer"
THAT_NODE = "that-node"
CLUSTER = "cluster"
LONGEST_LOG = "longest-log"
NON_LEADER = "non-leader"
RESTARTED = "restarted"

TARGETS = (
    TargetWord("leader", "the leader of a group that elects, or the master", "kill:leader", Role.MASTER),
    TargetWord("follower", "one of its followers, at random", "pause:follower", Role.SLAVE),
    TargetWord(
        NON_LEADER,
        "a broker that leads nothing, or else one that follows in some group; preferably the consumers' coordinator",
        "pause:non-leader",
    ),
    TargetWord("master", "another word for leader", "kill:broker-a/master", Role.MASTER),
    TargetWord("slave", "another word for follower", "destroy:broker-a/slave", Role.SLAVE),
    TargetWord(LONGEST_LOG, "the follower that has copied the most", "promote:longest-log"),
    TargetWord(RESTARTED, "the running broker that was started again most recently", "transfer:restarted"),
    TargetWord("broker", "one of the brokers, at random", "kill:broker"),
    TargetWord("namesrv", "one of the name servers, at random", "kill:namesrv", Role.NAME_SERVER),
    TargetWord("proxy", "one of the proxies for gRPC clients, at random", "kill:proxy", Role.PROXY),
    TargetWord("client", "one of the client hosts, at random", "partition:isolate-client", Role.CLIENT),
    TargetWord(PRODUCER, "one of the client hosts that run producers, at random", "pause:producer", Role.CLIENT),
    TargetWord(CONSUMER, "one of the client hosts that run consumers, at random", "kill:consumer", Role.CLIENT),
    TargetWord(BUSY_CONSUMER, "the client host whose consumers have received the most", "pause:busy-consumer"),
    TargetWord("one", "one of the brokers, at random, including dead ones", "kill:one", share=lambda size: 1),
    TargetWord(
        "minority",
        "a random minority of the brokers",
        "pause:minority",
        share=lambda size: (size - 1) // 2,
    ),
    TargetWord(
        "majority",
        "a random majority of the brokers",
        "kill:majority",
        share=lambda size: size // 2 + 1,
    ),
    TargetWord("all", "every broker", "kill:all", share=lambda size: size),
    TargetWord(CLUSTER, "every node of every role, and no client", "roll:cluster"),
    TargetWord(
        "leader-minority",
        "the largest minority of a group: its leader and random followers",
        "partition:isolate-leader-minority",
        Role.MASTER,
        lambda size: (size - 1) // 2,
    ),
    TargetWord(
        "leader-majority",
        "the smallest majority of a group, including its leader",
        "kill:leader-majority",
        Role.MASTER,
        lambda size: size // 2 + 1,
    ),
    TargetWord("voter", "the node that next votes for another one: the fault waits for it", "kill:voter"),
    TargetWord("elected", "the node that next wins an election: the fault waits for it", "partition:isolate-elected"),
    TargetWord(THAT_NODE, "the node that the moment of `when` is about", "power:that-node,when=catching-up"),
)
"""All words that are not names."""

ROLE_WORDS = {target.word: target.role for target in TARGETS if target.role is not None and target.share is None}
"""Singular: one of them, at random. With an s: all of them."""

SHARE_WORDS = {target.word: target.share for target in TARGETS if target.share is not None and target.role is None}
"""Shares of the brokers, including dead ones."""

LED_WORDS = {target.word: target.share for target in TARGETS if target.share is not None and target.role is not None}
"""Shares of one group, its leader among them."""

MOMENT_WORDS = tuple(moment.value for moment in Moment)
"""Targets that the next election decides."""

PLURALS = {"proxies" if word == "proxy" else f"{word}s": word for word in (*ROLE_WORDS, "broker")}
"""The words that mean all nodes of a role, each with its singular."""

WORDS = (*(target.word for target in TARGETS), *PLURALS)
"""All words that are not names, as plans may write them."""

BROKER_ROLES = (Role.MASTER, Role.SLAVE, Role.UNKNOWN)


SITE = "site-"
"""Names of zones begin so, and mean all hosts in them."""


def is_data_centre(word: str) -> bool:
    """Whether the word names a zone."""
    return word.startswith(SITE)


def names_clients(text: str) -> bool:
    """Whether a fault, as plans write it, names client hosts by a word or by their names."""
    return any(word in without_pattern(text).replace("clients=", "") for word in ("client", PRODUCER, CONSUMER))


class TargetError(MissedError):
    """No node fits the word now; the message says why."""


class UnknownTargetError(TargetError):
    """`word` is neither the name of a node nor a word for targets."""

    def __init__(self, word: str) -> None:
        super().__init__(f"{word} is neither a node nor one of {', '.join(WORDS)}")
        self.word = word


class VacantTargetError(TargetError):
    """`word` is a word for targets, but none of the nodes in `reports` has that role."""

    def __init__(self, word: str, reports: Sequence[RoleReport]) -> None:
        super().__init__(f"nobody is {word} now: {_describe(reports)}")
        self.word = word


def needs_leader(word: str) -> bool:
    """Whether the word means a leader, so that no node fits it during an election."""
    last = [part.strip().rpartition("/")[2] for part in word.split("+")]
    return any(
        target_word in LED_WORDS or ROLE_WORDS.get(target_word.removesuffix("s")) is Role.MASTER for target_word in last
    )


def has_leader(word: str, roles: Mapping[str, RoleReport]) -> bool:
    """Whether every group that the word can mean has a living leader now."""
    named = {part.strip().rpartition("/")[0] for part in word.split("+")} - {""}
    brokers = in_each_group(report for report in roles.values() if report.group)
    groups = named or {report.group for report in brokers if report.role is not Role.UNKNOWN}
    members = in_each_group([*roles.values(), *_in_hosted_role(roles.values())])
    leading = [report for report in members if report.role is Role.MASTER and report.alive]
    return bool(leading) and groups <= {name for report in leading for name in (report.group, report.kind)}


def in_each_group(reports: Iterable[RoleReport]) -> list[RoleReport]:
    """One report for each group that a node belongs to, with its role there."""
    return [
        replace(report, group=part.group, role=part.role, epoch=part.epoch, parts=())
        for report in reports
        for part in report.parts or (Part(report.group, report.role, report.epoch),)
    ]


def _in_hosted_role(reports: Iterable[RoleReport]) -> list[RoleReport]:
    """The brokers as members of a role that they fill themselves."""
    return [replace(report, group=report.hosted.group, parts=(report.hosted,)) for report in reports if report.hosted]


def resolve(word: str, roles: Mapping[str, RoleReport], rng: random.Random) -> tuple[str, ...]:
    """The names that the word means now, without repetition, in the order of ``roles``. Raises TargetError."""
    by_part: dict[str, list[str]] = {}
    for part in map(str.strip, word.split("+")):
        if (taken := by_part.get(part)) is None:
            by_part[part] = [*_resolve_part(part, roles, rng)]
            continue
        with contextlib.suppress(TargetError):  # follower+follower means two, if there are so many
            taken += _resolve_part(part, {name: one for name, one in roles.items() if name not in taken}, rng)
    chosen = {name for names in by_part.values() for name in names}
    return tuple(name for name in roles if name in chosen)


def _resolve_part(part: str, roles: Mapping[str, RoleReport], rng: random.Random) -> Sequence[str]:
    if part in roles:
        return [part]
    for inside in {one.group for report in roles.values() if report.role is Role.NAME_SERVER for one in report.parts}:
        part = re.sub(rf"^{inside}(?=s?$|/)", "namesrv", part)  # RocketMQ's controllers run in its name servers
    reports = list(roles.values())
    hosting = _in_hosted_role(roles.values())
    if any(part == report.group for report in hosting) and all(part != report.kind for report in reports):
        part += "/leader"  # the controller is the broker that is active in that role
    group, slash, word = part.rpartition("/")
    if slash:
        of_kind = [
            report for report in reports if report.kind == group and report.role in (Role.OTHER, Role.NAME_SERVER)
        ]
        if ROLE_WORDS.get(word) is Role.MASTER:  # it is not known which of the other brokers have the role
            of_kind += [report for report in hosting if report.group == group]
        reports = [replace(report, role=Role.UNKNOWN, group=group) for report in of_kind] or [
            report for report in reports if group in (report.kind, report.site)
        ]
        reports = reports or [report for report in in_each_group(roles.values()) if report.group == group]
        if not reports:
            raise TargetError(f"no {'site' if is_data_centre(group) else 'broker group'} is called {group}")
    matching_reports = _by_word(word, reports, rng)
    if not matching_reports:
        raise VacantTargetError(part, reports)
    return [report.node for report in matching_reports]


def _by_word(word: str, reports: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    brokers = [report for report in reports if report.role in BROKER_ROLES]
    if is_data_centre(word):
        return [report for report in reports if report.site == word]
    if word in SHARE_WORDS:
        return _share(word, brokers, rng)
    if word in LED_WORDS:
        return _led_share(word, in_each_group(brokers), rng)
    if word == LONGEST_LOG:
        return _with_longest_log(brokers)
    if word == BUSY_CONSUMER:
        consuming = [report for report in reports if CONSUMER in report.clients and report.running]
        return sorted(consuming, key=lambda report: report.received)[-1:]
    if word == RESTARTED:
        restarted = [report for report in brokers if report.running and report.restarted_ns is not None]
        return sorted(restarted, key=lambda report: report.restarted_ns or 0)[-1:]
    singular = PLURALS.get(word, word)
    if members := [report for report in reports if _is_own_role(word, report)]:
        living = [report for report in members if report.alive] or members
        return rng.sample(living, 1) if word == members[0].kind else members
    if word == NON_LEADER:
        return _non_leader(brokers, rng)
    if word == CLUSTER:
        return [report for report in reports if report.role is not Role.CLIENT]
    if singular == "broker":
        members = brokers
    elif singular in ROLE_WORDS:
        members = [report for report in reports if report.role is ROLE_WORDS[singular]]
        if ROLE_WORDS[singular] is Role.MASTER or (ROLE_WORDS[singular] is Role.SLAVE and not members):
            members = [report for report in in_each_group(brokers) if report.role is ROLE_WORDS[singular]]
        if singular in (PRODUCER, CONSUMER):
            members = [report for report in members if singular in report.clients]
        # Of several that say so, a dead one is not the master or slave that the plan means.
        members = [report for report in members if report.alive or _slow(report, members, word)] or members
        if ROLE_WORDS[singular] is Role.MASTER:
            members = [report for report in members if _newest(report, members)]
    else:
        raise UnknownTargetError(word)
    return members if word.endswith("s") else rng.sample(members, min(1, len(members)))


def _with_longest_log(brokers: Sequence[RoleReport]) -> Sequence[RoleReport]:
    """Raises TargetError if the running followers cannot be compared."""
    followers = [report for report in brokers if report.role is Role.SLAVE and report.running]
    if len({report.group for report in followers}) > 1:
        raise TargetError(f"{LONGEST_LOG} needs a group in front, as in {followers[0].group}/{LONGEST_LOG}")
    silent = [report.node for report in followers if report.end is None]
    if 0 < len(silent) < len(followers):
        raise TargetError(f"the end of the log of {', '.join(silent)} is not known")
    return sorted(followers, key=lambda report: report.end or 0, reverse=True)[:1]


def _non_leader(brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    """A broker without a replica matters to the load only as the coordinator."""
    following = {report.node for report in in_each_group(brokers) if report.role is Role.SLAVE}
    living = [report for report in brokers if report.alive]
    followers = [report for report in living if report.node in following]
    leading_nothing = [one for one in living if one.role is not Role.MASTER and (one in followers or one.coordinates)]
    candidates = leading_nothing or followers
    preferred = [report for report in candidates if report.coordinates] or candidates
    return rng.sample(preferred, min(1, len(preferred)))


def _is_own_role(word: str, report: RoleReport) -> bool:
    """Whether the word is the singular or the plural of a role that the node's system has named."""
    is_usual = report.kind in (*ROLE_WORDS, "broker") and report.kind not in (PRODUCER, CONSUMER)
    spellings = (report.kind, f"{report.kind}s", f"{report.kind}es", f"{report.kind[:-1]}ies")
    return bool(report.kind) and word in spellings and (report.role is Role.OTHER or not is_usual)


def _slow(report: RoleReport, members: Sequence[RoleReport], word: str) -> bool:
    """Whether a plural means one that does not answer: it runs, and none of its group answers in its place."""
    alone = not any(other.alive for other in members if other.group == report.group)
    return word.endswith("s") and report.running and alone


def _newest(report: RoleReport, masters: Sequence[RoleReport]) -> bool:
    epochs = [other.epoch or 0 for other in masters if other.group == report.group]
    return (report.epoch or 0) >= max(epochs)


def _led_share(word: str, brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    leaders = _by_word("leader", brokers, rng)
    if not leaders:
        return []
    followers = [report for report in brokers if report.group == leaders[0].group and report.node != leaders[0].node]
    size = len(followers) + 1
    count = LED_WORDS[word](size)
    if count == 0:
        raise TargetError(f"{size} brokers have no minority")
    return [leaders[0], *rng.sample(followers, count - 1)]


def _share(word: str, brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    count = SHARE_WORDS[word](len(brokers))
    if not brokers:
        return []
    if count == 0:
        raise TargetError(f"{len(brokers)} brokers have no minority")
    return rng.sample(brokers, count)


def _describe(reports: Sequence[RoleReport]) -> str:
    descriptions = [f"{report.node} is {report.role.value}{'' if report.alive else ' (dead)'}" for report in reports]
    return ", ".join(descriptions) or "there are no nodes"
