"""Finds the mistakes in a user's Valkey configuration that keep its servers and Sentinels from working together.

These are repeated ids, passwords that do not fit, protected mode, and commands that are renamed or denied. What a
script or an operator may decide counts as admitted.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.valkey.accounts import ACL_FILE, DEFAULT_USER, READ_ACL_FILE, USER_RULES, Account, Login
from lab.advice.brokers.valkey.addresses import address_mistakes
from lab.advice.brokers.valkey.loopback import loopback_mistakes
from lab.advice.brokers.valkey.needed_commands import denied_commands, renamed_commands
from lab.advice.brokers.valkey.stated_nodes import (
    StatedNodes,
    damage_without_replicas,
    damage_without_sentinels,
    places_of,
    replica_login,
    sentinel_login,
    stated_login,
)
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.identities import (
    files_used_unchanged,
    id_numbers,
    id_text,
    ids_of,
    is_literal,
    numbered,
    of_each_node,
    repeated_ids,
)
from lab.advice.config_parsing.node_addresses import is_loopback
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.node_values import ID
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import Place
from lab.systems.valkey.modes import WITHOUT_SENTINELS
from lab.systems.valkey.node_values import LOGIN, PROTECTED, REPLICA_LOGIN, SENTINEL_LOGIN
from lab.systems.valkey.settings import SENTINEL

OPTIONS: Final = (
    r"--(requirepass|(master|primary)(auth|user)|protected-mode|bind|aclfile|user)\b|auth-pass|myid|(?i:acl\s+setuser)"
)
OTHER_NAME: Final = "monitor under another name"
"""The entry of a Sentinel that has the master's address, but not its name."""
_OF_DEFAULT_USER: Final = (USER_RULES + DEFAULT_USER, "requirepass")
_WITHOUT_DEFAULT_USER: Final = {READ_ACL_FILE, "requirepass"}


def admission_mistakes(reading: Reading, servers: Sequence[Part], sentinels: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield the mistakes among servers and Sentinels, once the reading has their numbers and their settings."""
    cluster = reading.tables["cluster"]
    if cluster["replicas"] == 1:
        return
    watchers = 0 if reading.mode == WITHOUT_SENTINELS else cluster.get("roles", {}).get(SENTINEL, cluster["replicas"])
    exact = files_used_unchanged(reading, [*servers, *sentinels], OPTIONS)
    quorum = reading.value("quorum")

    def filled(parts: Sequence[Part | None], count: int) -> list[Part | None]:
        return [*parts, *[parts[-1] if parts else None] * count][:count]

    def known(parts: Sequence[Part | None], count: int) -> list[Part | None]:
        return [part if part and part.file in exact else None for part in filled(parts, count)]

    masters = [part.value("replicaof").partition(" ")[0] for part in servers if "replicaof" in part.entries]
    masters += [address.value.rpartition(":")[0] for address in reading.inventory.addresses.get(BROKER, ())]
    nodes = StatedNodes(
        known(_master_first(servers), cluster["replicas"]),
        known(of_each_node(sentinels), watchers),
        filled(_master_first(servers), cluster["replicas"]),
        max(watchers // 2 + 1, int(quorum) if re.fullmatch(r"\d{1,4}", quorum) else 0),
        all(map(is_loopback, masters)),
        reading.settings.version,
    )
    yield from _repeated_ids(nodes, ids_of(of_each_node(sentinels)[:watchers], exact, "myid"))
    yield from _other_master_names(nodes)
    yield from loopback_mistakes(reading, nodes, servers, sentinels)
    yield from address_mistakes(reading, nodes, servers, sentinels)
    yield from _closed_servers(nodes)
    yield from _wrong_passwords(nodes)
    yield from _closed_sentinels(nodes)
    yield from denied_commands(nodes)
    yield from renamed_commands(nodes)


def unjudged_accounts(reading: Reading, nodes: Sequence[Part]) -> Iterator[UnjudgedItem]:
    """Yield one unjudged item for each reason why the ACL files of a cluster do not tell whom its nodes admit."""
    if reading.tables["cluster"].get("replicas", 1) == 1:
        return
    missing = [node for node in nodes if node.value(ACL_FILE)]
    contested = [
        node for node in nodes if node.entries.keys() & {READ_ACL_FILE, *_OF_DEFAULT_USER} == _WITHOUT_DEFAULT_USER
    ]
    for affected, reason, step in (
        (missing, "their ACL file is not read", "add it to the files"),
        (contested, "releases differ in whether requirepass counts beside an ACL file", "add `user default` to it"),
    ):
        if affected:
            what = f"whether the nodes admit each other is not judged, since {reason}"
            place = places_of(affected, ACL_FILE, READ_ACL_FILE)[0]
            yield UnjudgedItem(UnjudgedKind.FILE, place, what, Relevance.MINOR, step, digest=digest_of(what))


def _master_first(servers: Sequence[Part]) -> list[Part | None]:
    """A single file is a sample for all servers. If several are all those of replicas, the master is unknown."""
    ordered = of_each_node(sorted(servers, key=lambda server: "replicaof" in server.entries))
    return [None, *ordered] if len(servers) > 1 and "replicaof" in ordered[0].entries else [*ordered]


def _repeated_ids(nodes: StatedNodes, ids: Sequence[Entry | None]) -> Iterator[SetupMistake]:
    repeated = [*repeated_ids(ids)]
    damage = damage_without_sentinels(nodes, sum(same.nodes - 1 for same in repeated))
    for same in repeated:
        problem = f"{same.nodes} Sentinels have {id_text(same.entry)}"
        change = "delete the line, and each draws its own"
        yield SetupMistake(
            MistakeKind.SAME_IDENTITY, damage, problem, same.places, change, SENTINEL, {ID: id_numbers(ids)}
        )


def _other_master_names(nodes: StatedNodes) -> Iterator[SetupMistake]:
    """Sentinels find each other only under the same name of their master."""
    if others := [part for part in nodes.sentinels if part and OTHER_NAME in part.entries]:
        problem = f"{many(len(others), 'Sentinel watches', 'Sentinels watch')} the same master under another name"
        damage = damage_without_sentinels(nodes, len(others))
        change = "use one name in all lines `sentinel monitor`"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of(others, OTHER_NAME), change, SENTINEL)


# --- protected mode and bind


def _closing_setting(nodes: StatedNodes, part: Part | None) -> str:
    """Return the setting by which a server or Sentinel refuses all other hosts; empty if it has none. Before Redis 7,
    any bind ends the protected mode."""
    if part is None or nodes.is_on_loopback:
        return ""
    if (addresses := part.value("bind").split()) and all(is_loopback(each.removeprefix("-")) for each in addresses):
        return "bind"
    default = nodes.account(part)
    is_lifted = default is None or default.needs_password or (bool(addresses) and nodes.version < (7,))
    return "protected-mode" if part.value("protected-mode") == "yes" and not is_lifted else ""


def _closed_text(setting: str) -> tuple[str, str]:
    """Return how a setting closes a node, and the change that opens it."""
    if setting == "bind":
        return "bind names only the loopback", "add an address that the other nodes reach"
    return "protected-mode is yes, and there is no password", "set a password on all nodes, or protected-mode no"


def _closed_servers(nodes: StatedNodes) -> Iterator[SetupMistake]:
    """Without Sentinels, only the master must admit anybody."""
    settings = [_closing_setting(nodes, part) for part in nodes.servers[: None if nodes.sentinels else 1]]
    closed = [index for index, setting in enumerate(settings) if setting]
    damage = Damage.NO_CLUSTER if settings[0] else damage_without_replicas(nodes, closed)
    for setting in dict.fromkeys(filter(None, settings)):
        parts = [nodes.servers[index] for index in closed if settings[index] == setting]
        reason, change = _closed_text(setting)
        problem = f"{many(len(parts), 'server refuses', 'servers refuse')} all other hosts, since {reason}"
        is_built = setting == "protected-mode" and nodes.version >= (7,)  # the lab's own servers need a bind
        numbers = tuple(int(own == setting) for own in settings) + (0,) * (len(nodes.servers) - len(settings))
        built = {PROTECTED: numbers} if is_built else {}
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of(parts, setting), change, BROKER, built)


def _closed_sentinels(nodes: StatedNodes) -> Iterator[SetupMistake]:
    """The lab builds none of these, since its clients ask the Sentinels for the master."""
    settings = [_closing_setting(nodes, part) for part in nodes.sentinels]
    damage = damage_without_sentinels(nodes, sum(map(bool, settings)) - 1)  # a closed one can still ask the others
    for setting in dict.fromkeys(filter(None, settings)):
        parts = [part for part, own in zip(nodes.sentinels, settings, strict=True) if own == setting]
        reason, change = _closed_text(setting)
        problem = f"{many(len(parts), 'Sentinel refuses', 'Sentinels refuse')} all other hosts, since {reason}"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of(parts, setting), change, SENTINEL)
    stated = [part for part in nodes.sentinels if part]
    logins = [stated_login(part, ("sentinel-pass", "requirepass"), ("sentinel-user",)) for part in stated]
    refusing = [
        sum(_refuses_sentinel(nodes, part, login) for other, part in enumerate(stated) if other != index)
        for index, login in enumerate(logins)
    ]
    if any(refusing):
        problem = "the Sentinels do not have each other's passwords"
        damage = damage_without_sentinels(nodes, min(refusing))
        places = places_of(stated, *_OF_DEFAULT_USER)
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, role=SENTINEL)


# --- passwords


def _refuses(nodes: StatedNodes, node: Part | None, login: Login | None) -> bool:
    account = nodes.account(node, login.user) if login else None
    return login is not None and account is not None and account.refuses(login.password)


def _refuses_sentinel(nodes: StatedNodes, node: Part | None, login: Login | None) -> bool:
    """A Sentinel whose login fails goes on as the default user."""
    return _refuses(nodes, node, login) and _refuses(nodes, node, Login(""))


def _only_password(account: Account | None) -> str | None:
    """Return the value of requirepass that gives a server this account; None if there is none."""
    if account is None or not account.is_on or account.hashes or len(account.passwords) != account.needs_password:
        return None
    return min(account.passwords, default="")


def _plain_password(login: Login | None) -> str | None:
    return None if login is None or login.user else login.password


def _wrong_passwords(nodes: StatedNodes) -> Iterator[SetupMistake]:
    servers = nodes.servers
    sentinels = nodes.sentinels
    of_replicas = [*map(replica_login, servers)]
    of_sentinels = [*map(sentinel_login, sentinels)]
    built = _numbered_passwords(
        {
            LOGIN: [_only_password(nodes.account(server)) for server in servers],
            REPLICA_LOGIN: [*map(_plain_password, of_replicas)],
            SENTINEL_LOGIN: [*map(_plain_password, of_sentinels)],
        }
    )
    has_users = any(name.startswith(USER_RULES) for server in servers if server for name in server.entries)
    required = "password" if has_users else "requirepass"

    def mistake(damage: Damage, problem: str, places: tuple[Place, ...], role: str = BROKER) -> SetupMistake:
        change = f"give requirepass, masterauth{' and auth-pass' * bool(sentinels)} one value on all nodes"
        if has_users:
            change = "log in with a user that is on, and with its password; a line `user default` overrules requirepass"
        return SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change, role, built)

    def cannot_copy(replica: int, master: int) -> bool:
        """A server also ends the replication if its password is not wanted."""
        login = of_replicas[replica]
        default = nodes.account(servers[master])
        is_unwanted = _plain_password(login) and default and not default.needs_password
        is_sample = servers[replica] == servers[master] and not has_users
        return bool(is_unwanted and not is_sample) or _refuses(nodes, servers[master], login)

    indexes = range(len(servers))
    if refused := [index for index in indexes[1:] if cannot_copy(index, 0)]:
        problem = f"masterauth of {many(len(refused), 'replica')} is not the master's {required}"
        places = places_of([servers[index] for index in refused], "masterauth")
        yield mistake(damage_without_replicas(nodes, refused, Damage.NO_CLUSTER), problem, places)
    elif sentinels and (
        later := [one for one in indexes if any(cannot_copy(one, new) for new in indexes[1:] if new != one)]
    ):
        problem = f"masterauth of {many(len(later), 'server')} is not the {required} of a replica"
        yield mistake(Damage.NO_RETURN, problem, places_of([servers[one] for one in later], "masterauth"))
    refusing = [
        [index for index in indexes if _refuses_sentinel(nodes, servers[index], login)] for login in of_sentinels
    ]
    if affected := [part for part, own in zip(sentinels, refusing, strict=True) if own]:
        useless = sum(0 in own or damage_without_replicas(nodes, own) is Damage.NO_FAILOVER for own in refusing)
        problem = f"auth-pass of {many(len(affected), 'Sentinel')} is not the {required} of every server"
        yield mistake(damage_without_sentinels(nodes, useless), problem, places_of(affected, "auth-pass"), SENTINEL)


def _numbered_passwords(by_kind: Mapping[str, Sequence[str | None]]) -> dict[str, tuple[int, ...]]:
    """Return the node values of these passwords; none if one is unknown, since the lab would have to guess it."""
    passwords = [password for of_kind in by_kind.values() for password in of_kind]
    distinct = {password for password in passwords if password}
    if None in passwords or (len(distinct) > 1 and not all(map(is_literal, distinct))):
        return {}
    numbers = iter(numbered(passwords))
    return {kind: tuple(next(numbers) for _ in of_kind) for kind, of_kind in by_kind.items() if of_kind}
