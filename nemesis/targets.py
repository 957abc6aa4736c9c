"""Resolves whom a fault hits, such as ``leader`` in ``kill:leader``, to nodes, by their roles at that time. Pure.

A word is a role (``master``: one of the masters, ``masters``: all of them, likewise ``slave``, ``broker``, ``namesrv``,
``proxy``, ``client``, ``producer``, ``consumer``),
a share of the brokers (``one``, ``minority``, ``majority``, ``all``), a node's or host's name,
or several of these with ``+`` between. A broker group in front narrows it: ``broker-a/master``. ``site-b`` is all
hosts of the zone of this name. A role that a system declares is a word, too: ``controller``, ``controllers``,
``controller/leader``, ``controller/majority``.

``leader`` and ``follower`` are other words for master and slave. ``leader-minority`` and ``leader-majority`` are the
leader of one group with enough random followers for the largest minority or the smallest majority. If several nodes of
a group report that they lead, only those with the newest epoch count; the others have not yet noticed their successor.
"""

import contextlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
lazy import random

from nemesis.fault import MissedError
from nemesis.recorded_choices import draw_as_recorded
from nemesis.target_words import BUSY_CONSUMER as BUSY_CONSUMER
from nemesis.target_words import CLUSTER
from nemesis.target_words import CONSUMER as CONSUMER
from nemesis.target_words import LONGEST_LOG as LONGEST_LOG
from nemesis.target_words import NON_LEADER as NON_LEADER
from nemesis.target_words import PRODUCER as PRODUCER
from nemesis.target_words import RESTARTED as RESTARTED
from nemesis.target_words import TARGETS as TARGETS
from nemesis.target_words import THAT_NODE as THAT_NODE
from nemesis.timing.log_pattern import without_pattern
from nemesis.world import Moment, Part, Role, RoleReport

ROLE_WORDS = {target.word: target.role for target in TARGETS if target.role is not None and target.share is None}
"""Singular: one of them, at random. With an s: all of them."""

BROKER_COUNT_BY_KEYWORD = {
    target.word: target.share for target in TARGETS if target.share is not None and target.role is None
}
"""Shares of the brokers, including dead ones."""

LEADER_SIDE_SIZE_BY_KEYWORD = {
    target.word: target.share for target in TARGETS if target.share is not None and target.role is not None
}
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
    """Return whether a fault's target names a data centre (also called zone or site), such as "site-b"."""
    return word.startswith(SITE)


def names_clients(text: str) -> bool:
    """Whether a fault such as ``pause:consumer`` or ``kill:client-1`` targets client hosts."""
    searched = without_pattern(text).replace("clients=", "")  # neither a pattern nor this option names a target
    return any(word in searched for word in ("client", PRODUCER, CONSUMER))


class TargetError(MissedError):
    """No node fits the word now; the message says why."""


class UnknownTargetError(TargetError):
    """`word` is neither the name of a node nor a word for targets."""

    def __init__(self, word: str) -> None:
        """Report a fault's target (`word`) that is neither a node's name nor a keyword such as "leader"."""
        super().__init__(f"{word} is neither a node nor one of {', '.join(WORDS)}")
        self.word = word


class VacantTargetError(TargetError):
    """`word` is a word for targets, but none of the nodes in `reports` has that role."""

    def __init__(self, word: str, reports: Sequence[RoleReport]) -> None:
        """Report that no node matches a target (`word`) such as "leader" now, and list the nodes' current roles."""
        super().__init__(f"nobody is {word} now: {_describe_roles(reports)}")
        self.word = word


def needs_leader(word: str) -> bool:
    """Whether a target such as ``broker-a/leader+client`` includes a leader, which may not exist during an election."""
    keywords = [part.strip().rpartition("/")[-1] for part in word.split("+")]
    return any(_includes_leader(keyword) for keyword in keywords)


def _includes_leader(keyword: str) -> bool:
    """Return True for "leader" and "master", their plurals, "leader-minority" and "leader-majority"."""
    singular = keyword.removesuffix("s")
    return ROLE_WORDS.get(singular) is Role.MASTER or keyword in LEADER_SIDE_SIZE_BY_KEYWORD


def has_leader(word: str, roles: Mapping[str, RoleReport]) -> bool:
    """Return whether each group named in the target `word`, such as ``broker-a/leader``, has a living leader.

    If the target names no group, all replica groups need one.
    """
    reports = list(roles.values())
    groups_with_leader = _prefixes_with_leader(reports)
    required_groups = _target_prefixes(word) or _replication_groups(reports)
    return bool(groups_with_leader) and required_groups <= groups_with_leader


def _prefixes_with_leader(reports: list[RoleReport]) -> set[str]:
    """Return each prefix X for which the target ``X/leader`` has a living node.

    A prefix is a replica group, such as "broker-a", or a kind of node, such as "controller".
    """
    replicas = in_each_group(reports + _second_roles_of_brokers(reports))  # one for each node and group
    leaders = [replica for replica in replicas if replica.role is Role.MASTER and replica.alive]
    return {leader.group for leader in leaders} | {leader.kind for leader in leaders}


def _target_prefixes(selector: str) -> set[str]:
    """Return what stands before the slashes: ``broker-a/leader+client`` gives {"broker-a"}."""
    return {part.strip().rpartition("/")[0] for part in selector.split("+")} - {""}


def _replication_groups(reports: Sequence[RoleReport]) -> set[str]:
    """Return the groups in which the role of at least one replica is known."""
    replicas = in_each_group(report for report in reports if report.group)  # one for each node and group
    return {replica.group for replica in replicas if replica.role is not Role.UNKNOWN}


def in_each_group(reports: Iterable[RoleReport]) -> list[RoleReport]:
    """Expand node reports into one report per replica, with the node's role and epoch in that replica group.

    A broker with three partitions (`parts`) gives three reports. A node without partitions gives one.
    """
    replicas = []
    for report in reports:
        memberships = report.parts or (Part(report.group, report.role, report.epoch),)
        replicas += [replace(report, group=one.group, role=one.role, epoch=one.epoch, parts=()) for one in memberships]
    return replicas


def _second_roles_of_brokers(reports: Iterable[RoleReport]) -> list[RoleReport]:
    """Return an extra report for each broker with a second role (`hosted`), such as Kafka's controller.

    The extra report shows the broker as a member of only that role's group, such as "controller".
    """
    return [replace(report, group=report.hosted.group, parts=(report.hosted,)) for report in reports if report.hosted]


def resolve(word: str, roles: Mapping[str, RoleReport], rng: random.Random) -> tuple[str, ...]:
    """Return the nodes that a target such as ``leader+follower`` selects now, each once, in the order of `roles`.

    A repeated part, as in ``follower+follower``, selects a further node if there is one. A replay gets the recorded
    nodes, if the target can select them now. Raises TargetError.
    """
    return draw_as_recorded(lambda source: _draw_nodes(word, roles, source), rng)


def _draw_nodes(word: str, roles: Mapping[str, RoleReport], rng: random.Random) -> tuple[str, ...]:
    nodes_by_part: dict[str, list[str]] = {}
    for part in map(str.strip, word.split("+")):
        if part not in nodes_by_part:
            nodes_by_part[part] = list(_resolve_part(part, roles, rng))
            continue
        remaining = {name: report for name, report in roles.items() if name not in nodes_by_part[part]}
        with contextlib.suppress(TargetError):
            nodes_by_part[part].extend(_resolve_part(part, remaining, rng))
    chosen = set[str]().union(*nodes_by_part.values())
    return tuple(name for name in roles if name in chosen)


def selected_hosts(
    selector: str, hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
) -> list[str]:
    """Return those of `hosts` that run a node which a target such as ``leader`` selects. Raises TargetError."""
    selected = {roles[node].host for node in resolve(selector, roles, rng)}
    return [host for host in hosts if host in selected]


def _resolve_part(part: str, roles: Mapping[str, RoleReport], rng: random.Random) -> Sequence[str]:
    """Return the nodes that a target without ``+`` means, such as ``broker-a/leader``. Raises TargetError."""
    is_node_name = part in roles
    if is_node_name:
        return [part]
    all_nodes = list(roles.values())
    selector = _redirect_embedded_role(part, all_nodes)  # "controller" may become "namesrv"
    scope, slash, keyword = selector.rpartition("/")
    candidates = _candidates_for_prefix(scope, keyword, all_nodes) if slash else all_nodes
    selected = _select_by_keyword(keyword, candidates, rng)
    if not selected:
        raise VacantTargetError(selector, candidates)
    return [report.node for report in selected]


def _redirect_embedded_role(selector: str, reports: Sequence[RoleReport]) -> str:
    """Rewrite a target that names a role without nodes of its own, so that it selects the nodes that run the role.

    If controllers run inside name servers, "controllers" becomes "namesrvs". If they run only inside brokers,
    "controller" becomes "controller/leader", the broker that is the active controller.
    """
    for role in _roles_inside_name_servers(reports):
        selector = re.sub(rf"^{role}(?=s?$|/)", "namesrv", selector)  # matches ROLE, ROLEs and ROLE/...
    return f"{selector}/leader" if _runs_only_inside_brokers(selector, reports) else selector


def _roles_inside_name_servers(reports: Sequence[RoleReport]) -> set[str]:
    """Return the names of the extra roles that run inside name servers, such as RocketMQ's "controller".

    A name server reports each such role as the membership of a group with that name, in `parts`.
    """
    name_servers = [report for report in reports if report.role is Role.NAME_SERVER]
    return {membership.group for report in name_servers for membership in report.parts}


def _runs_only_inside_brokers(role_name: str, reports: Sequence[RoleReport]) -> bool:
    """Return whether a role has no nodes of its own, as Kafka's controllers have none in combined mode.

    A node's main role is named by its `kind`. A broker's second role is reported as a `group` with that role's name.
    """
    embedded_roles = {report.group for report in _second_roles_of_brokers(reports)}
    standalone_roles = {report.kind for report in reports}
    return role_name in embedded_roles - standalone_roles


def _candidates_for_prefix(prefix: str, keyword: str, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the nodes that the `prefix` of a target such as ``broker-a/leader`` stands for.

    The first reading that matches wins: a non-broker role, any other role (`kind`) or a data centre (`site`), or a
    replica group. `keyword` is the part after the slash. Raises TargetError if nothing matches.
    """
    candidates = (
        _relabelled_as_brokers(prefix, keyword, reports)  # controller/majority
        or [report for report in reports if prefix in (report.kind, report.site)]  # broker/one, site-b/one
        or [replica for replica in in_each_group(reports) if replica.group == prefix]  # broker-a/leader
    )
    if not candidates:
        noun = "site" if is_data_centre(prefix) else "broker group"
        raise TargetError(f"no {noun} is called {prefix}")
    return candidates


def _relabelled_as_brokers(kind: str, keyword: str, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the nodes of a `kind` such as "controller", disguised as the brokers of one group.

    Keywords such as "majority" select only among brokers, so this makes the target ``controller/majority`` work.
    """
    # A controller that runs inside a broker can be selected only as ``controller/leader``.
    wants_leader = ROLE_WORDS.get(keyword) is Role.MASTER
    members = _non_broker_nodes_of_kind(kind, reports, include_embedded=wants_leader)
    generic_broker = Role.UNKNOWN  # the role of a broker that is not known to lead or follow
    return [replace(member, role=generic_broker, group=kind) for member in members]


def _non_broker_nodes_of_kind(kind: str, reports: Sequence[RoleReport], *, include_embedded: bool) -> list[RoleReport]:
    """Return the dedicated nodes of a `kind` such as "controller". Their `role` is OTHER or NAME_SERVER.

    With `include_embedded`, add the brokers that run it as a second role, which they report as a `group` of that name.
    """
    standalone = [report for report in reports if report.kind == kind and report.role in (Role.OTHER, Role.NAME_SERVER)]
    if not include_embedded:
        return standalone
    return standalone + [report for report in _second_roles_of_brokers(reports) if report.group == kind]


def _select_by_keyword(word: str, reports: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    """Return the nodes that one target word, such as ``majority`` or ``followers``, selects. Raises TargetError."""
    brokers = _brokers(reports)
    if is_data_centre(word):
        return [report for report in reports if report.site == word]
    if word in BROKER_COUNT_BY_KEYWORD:  # one, minority, majority, all
        return _draw_brokers(word, brokers if word == "all" else aimed_at(brokers), rng)
    if word in LEADER_SIDE_SIZE_BY_KEYWORD:  # leader-minority, leader-majority
        return _draw_leader_with_followers(word, in_each_group(brokers), rng)
    if word == LONGEST_LOG:
        return _with_longest_log(aimed_at(brokers))
    if word == BUSY_CONSUMER:
        return _busiest_consumer(reports)
    if word == RESTARTED:
        return _last_restarted(brokers)
    if members := _select_by_declared_role(word, reports, rng):  # a system's own role, such as "controller"
        return members
    if word == NON_LEADER:
        return _draw_non_leader(brokers, rng)
    if word == CLUSTER:
        return [report for report in reports if report.role is not Role.CLIENT]
    candidates = _candidates_for_role_word(word, reports)  # a built-in role, such as "leader" or "clients"
    is_plural = word.endswith("s")
    return candidates if is_plural else _draw_one(candidates, rng)


def _brokers(reports: Sequence[RoleReport]) -> list[RoleReport]:
    return [report for report in reports if report.role in BROKER_ROLES]


def _draw_one(reports: Sequence[RoleReport], rng: random.Random) -> list[RoleReport]:
    """Return a list with one random report, or an empty list if there are none."""
    return rng.sample(aimed_at(reports), min(1, len(reports)))


def aimed_at(reports: Sequence[RoleReport]) -> Sequence[RoleReport]:
    """Return the nodes among which a fault chooses: those that are not spared, or all if a target has only others."""
    return [report for report in reports if not report.is_spared] or reports


def _busiest_consumer(reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the running client host whose consumers have received the most, if there is one."""
    consuming = [report for report in reports if CONSUMER in report.clients and report.running]
    consuming.sort(key=lambda report: report.received)
    return consuming[-1:]


def _last_restarted(brokers: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the running broker that was restarted most recently, if there is one."""
    restarted = [report for report in brokers if report.running and report.restarted_ns is not None]
    restarted.sort(key=lambda report: report.restarted_ns or 0)
    return restarted[-1:]


def _select_by_declared_role(word: str, reports: Sequence[RoleReport], rng: random.Random) -> list[RoleReport]:
    """Resolve a role that the system declares: all ``controllers``, or one ``controller``, preferably a living one."""
    members = [report for report in reports if _names_declared_role(word, report)]
    if not members:
        return []
    is_plural = word != members[0].kind
    if is_plural:
        return members
    living = [report for report in members if report.alive]
    return _draw_one(living or members, rng)


def _candidates_for_role_word(word: str, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the nodes from which a role word such as "leader" or "clients" selects. Raises UnknownTargetError.

    "broker" gives all brokers, even dead ones. Other words give the nodes that answer, if any do. A leader (`MASTER`)
    with an outdated epoch is left out.
    """
    singular = PLURALS.get(word, word)
    if singular == "broker":
        return _brokers(reports)
    if singular not in ROLE_WORDS:
        raise UnknownTargetError(word)
    is_plural = word.endswith("s")  # a plural must also include the nodes that are only slow to answer
    members = _prefer_living(_nodes_acting_as(singular, reports), keep_slow=is_plural)
    if ROLE_WORDS[singular] is Role.MASTER:
        return [report for report in members if _has_newest_epoch(report, members)]
    return members


def _nodes_acting_as(role_name: str, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the nodes with a role such as "follower". For "producer" or "consumer", the client hosts that run one."""
    members = _with_role(ROLE_WORDS[role_name], reports)
    if role_name in (PRODUCER, CONSUMER):
        return [host for host in members if role_name in host.clients]
    return members


def _with_role(role: Role, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the nodes with a role. A leader is listed once for each group (or partition) that it leads.

    A node's own `role` is MASTER if it leads any group. If that leaves no follower (SLAVE), followers are listed per
    group, too.
    """
    if role is Role.MASTER:
        return _replicas_with_role(Role.MASTER, reports)
    nodes = [report for report in reports if report.role is role]
    if role is Role.SLAVE and not nodes:  # every broker leads some group, but may follow in another
        return _replicas_with_role(Role.SLAVE, reports)
    return nodes


def _replicas_with_role(role: Role, reports: Sequence[RoleReport]) -> list[RoleReport]:
    """Return one report for each broker and each group in which it has this role."""
    return [replica for replica in in_each_group(_brokers(reports)) if replica.role is role]


def _with_longest_log(brokers: Sequence[RoleReport]) -> Sequence[RoleReport]:
    """Return the running follower with the longest log. Raises TargetError if the logs cannot be compared."""
    followers = [report for report in brokers if report.role is Role.SLAVE and report.running]
    if len({report.group for report in followers}) > 1:
        raise TargetError(f"{LONGEST_LOG} needs a group in front, as in {followers[0].group}/{LONGEST_LOG}")
    with_unknown_end = [report.node for report in followers if report.end is None]
    if 0 < len(with_unknown_end) < len(followers):
        raise TargetError(f"the end of the log of {', '.join(with_unknown_end)} is not known")
    longest_first = sorted(followers, key=lambda report: report.end or 0, reverse=True)
    return longest_first[:1]


def _draw_non_leader(brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    """Return a list with one random living broker for the target "non-leader"; empty if there is no candidate.

    The consumer group's coordinator is preferred, since a fault on it also affects the consumers.
    """
    candidates = _non_leader_candidates([broker for broker in brokers if broker.alive])
    coordinators = [broker for broker in candidates if broker.coordinates]
    return _draw_one(coordinators or candidates, rng)


def _non_leader_candidates(brokers: Sequence[RoleReport]) -> list[RoleReport]:
    """Return the brokers that the target "non-leader" may select.

    Preferred are brokers that lead no partition, but follow in one or coordinate the consumer group. If there are none,
    any broker that follows in some partition will do.
    """
    follower_names = {replica.node for replica in _replicas_with_role(Role.SLAVE, brokers)}
    non_leaders = [broker for broker in brokers if broker.role is not Role.MASTER]
    # A broker without a replica affects the load only if it is the coordinator.
    preferred = [broker for broker in non_leaders if broker.node in follower_names or broker.coordinates]
    return preferred or [broker for broker in brokers if broker.node in follower_names]


def _names_declared_role(word: str, report: RoleReport) -> bool:
    """Whether `word`, such as ``controller`` or ``controllers``, names this node's system-specific role."""
    return _has_system_specific_kind(report) and word in _singular_and_plurals(report.kind)


def _singular_and_plurals(noun: str) -> tuple[str, ...]:
    """Return a noun and all its possible English plurals."""
    return noun, f"{noun}s", f"{noun}es", f"{noun[:-1]}ies"


def _has_system_specific_kind(report: RoleReport) -> bool:
    """Return whether a node's role name (`kind`) is special to its system, such as "controller".

    That holds if the system has declared the role itself (`Role.OTHER`), or if the name is none of the built-in ones,
    such as "broker", "proxy" or "leader".
    """
    if not report.kind:
        return False
    built_in_names = {*ROLE_WORDS, "broker"} - {PRODUCER, CONSUMER}  # a system may reuse these two
    is_declared_by_system = report.role is Role.OTHER
    return is_declared_by_system or report.kind not in built_in_names


def _prefer_living(members: list[RoleReport], *, keep_slow: bool) -> list[RoleReport]:
    """Return the members that answer (`alive`), and with `keep_slow` the slow ones; all if that leaves none."""
    kept = [member for member in members if member.alive or (keep_slow and _may_be_only_slow(member, members))]
    return kept or members


def _may_be_only_slow(silent: RoleReport, with_same_role: Sequence[RoleReport]) -> bool:
    """Return whether a silent node's process runs, and no node of its group answers in its place."""
    is_replaced = any(other.alive and other.group == silent.group for other in with_same_role)
    return silent.running and not is_replaced


def _has_newest_epoch(report: RoleReport, masters: Sequence[RoleReport]) -> bool:
    """Whether no other master of the node's group reports a higher epoch."""
    epochs = [other.epoch or 0 for other in masters if other.group == report.group]
    return (report.epoch or 0) >= max(epochs)


def _draw_leader_with_followers(word: str, brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    """Draw one leader and enough of its followers for ``leader-minority`` or ``leader-majority``."""
    leaders = _select_by_keyword("leader", brokers, rng)
    if not leaders:
        return []
    followers = [report for report in brokers if report.group == leaders[0].group and report.node != leaders[0].node]
    group_size = len(followers) + 1
    count = LEADER_SIDE_SIZE_BY_KEYWORD[word](group_size)  # the size of that minority or majority
    if count == 0:
        raise TargetError(f"{group_size} brokers have no minority")
    return [leaders[0], *rng.sample(followers, count - 1)]


def _draw_brokers(word: str, brokers: Sequence[RoleReport], rng: random.Random) -> Sequence[RoleReport]:
    """Draw as many brokers as ``one``, ``minority``, ``majority`` or ``all`` means."""
    count = BROKER_COUNT_BY_KEYWORD[word](len(brokers))  # for example, "majority" of 5 is 3
    if not brokers:
        return []
    if count == 0:
        raise TargetError(f"{len(brokers)} brokers have no minority")
    return rng.sample(brokers, count)


def _describe_roles(reports: Sequence[RoleReport]) -> str:
    """Return the nodes' roles for an error message, such as "a is master (dead), b is slave"."""
    descriptions = [f"{report.node} is {report.role.value}{'' if report.alive else ' (dead)'}" for report in reports]
    return ", ".join(descriptions) or "there are no nodes"
