"""Finds the commands that Valkey's replicas and Sentinels need, and that a user's configuration renames or denies."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from checkers.text.formatting import listed, many
from lab.advice.brokers.valkey.accounts import DEFAULT_USER, USER_RULES, Account, Login
from lab.advice.brokers.valkey.stated_nodes import (
    StatedNodes,
    damage_without_replicas,
    damage_without_sentinels,
    places_of,
    replica_login,
    sentinel_login,
)
from lab.advice.config_parsing.identities import (
    is_literal,
)
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.plan.settings.formats.entries import Part
from lab.plan.settings.formats.text_files import Place
from lab.systems.valkey.node_values import RENAMED
from lab.systems.valkey.settings import SENTINEL

RENAME: Final = "rename-command"
SERVER_RENAME: Final = f"{RENAME} "
SENTINEL_RENAME: Final = f"{RENAME} for "
"""Followed by a command, these are the names of the entries that rename it, and that tell a Sentinel its new name."""
BUILT_COMMANDS: Final = ("CONFIG", "SLAVEOF", "CLIENT", "PUBLISH", "SUBSCRIBE")
NEEDED_COMMANDS: Final = (*BUILT_COMMANDS, "EXEC", "INFO", "PING")
"""Sentinel sends these. It promotes with SLAVEOF, CONFIG and CLIENT in one transaction, which fails as a whole. The lab
itself cannot do without the last three."""
FOR_REPLICATION: Final = ("PSYNC", "SYNC")
HELLO_CHANNEL: Final = "__sentinel__:hello"
FOR_FAILOVER: Final = ("ping", "info", "slaveof", "config|rewrite", "client|kill", "exec")
FOR_DISCOVERY: Final = ("publish", "subscribe")
"""The permissions that a Sentinel needs on a server. It finds the other Sentinels through `HELLO_CHANNEL`."""


def denied_commands(nodes: StatedNodes) -> Iterator[SetupMistake]:
    """Yield a mistake if the ACL admits replicas or Sentinels, but not to what they need. The lab builds no ACL."""
    yield from _denied_to_replicas(nodes)
    yield from _denied_to_sentinels(nodes)


class _Admitted(NamedTuple):
    """The account that a login gets."""

    entry: str  # the name of the entry with its rules
    account: Account


def _denied_to_replicas(nodes: StatedNodes) -> Iterator[SetupMistake]:
    master = nodes.servers[0]
    entries = dict[int, str]()
    for index, replica in enumerate(nodes.servers[1:], 1):
        admitted = _admitted_as(nodes, master, replica_login(replica))
        if admitted and not admitted.account.commands & {"psync", "sync"}:
            entries[index] = admitted.entry
    if entries:
        damage = damage_without_replicas(nodes, [*entries], Damage.NO_CLUSTER)
        problem = f"the ACL denies PSYNC to {many(len(entries), 'replica')}"
        change = "add +psync +replconf +ping"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of([master], *entries.values()), change)


def _denied_to_sentinels(nodes: StatedNodes) -> Iterator[SetupMistake]:
    lacking = dict[str, None]()
    places = dict[Place, None]()
    useless = 0
    for sentinel in filter(None, nodes.sentinels):
        rules_by_server: dict[int, list[str]] = {}
        for index, server in enumerate(nodes.servers):
            admitted = _admitted_as(nodes, server, sentinel_login(sentinel))
            if admitted and (rules := _lacking_rules(admitted.account, sentinel)):
                rules_by_server[index] = rules
                lacking |= dict.fromkeys(rules)
                places |= dict.fromkeys(places_of([server], admitted.entry))
        is_blind = bool({"+ping", "+info"} & {*rules_by_server.get(0, ())})
        useless += is_blind or damage_without_replicas(nodes, [*rules_by_server]) is Damage.NO_FAILOVER
    if lacking:
        problem = "the ACL denies the Sentinels what a failover needs"
        change = f"add {' '.join(lacking)}"
        damage = damage_without_sentinels(nodes, useless)
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, tuple(places), change, SENTINEL)


def _admitted_as(nodes: StatedNodes, node: Part | None, login: Login | None) -> _Admitted | None:
    """Return what a login gets at a node; None if it is refused or unknown."""
    account = nodes.account(node, login.user) if login else None
    if login is None or account is None or account.refuses(login.password):
        return None
    return _Admitted(USER_RULES + (login.user or DEFAULT_USER), account)


def _lacking_rules(account: Account, sentinel: Part) -> list[str]:
    """Return the rules that a Sentinel's account lacks. One that has already found the others needs no channel."""
    has_to_discover = "known-sentinel" not in sentinel.entries
    needed = (*FOR_FAILOVER, *FOR_DISCOVERY * has_to_discover)
    rules = [f"+{command}" for command in needed if command not in account.commands]
    return [*rules, f"&{HELLO_CHANNEL}"] if has_to_discover and not account.has_channel(HELLO_CHANNEL) else rules


def renamed_commands(nodes: StatedNodes) -> Iterator[SetupMistake]:
    """Yield a mistake if servers have renamed commands that the Sentinels need, without telling them, or if the
    master has no command with which it can be copied."""
    master = nodes.scripted_servers[0]
    if master and not any(master.value(SERVER_RENAME + command, command) for command in FOR_REPLICATION):
        problem = "replicas need PSYNC, which is removed"
        lines = places_of([master], SERVER_RENAME + "PSYNC")
        yield SetupMistake(MistakeKind.RENAMED_COMMAND, Damage.NO_CLUSTER, problem, lines, "keep the command")
    servers = nodes.scripted_servers
    hidden = {command: [_hides(server, nodes.sentinels, command) for server in servers] for command in NEEDED_COMMANDS}
    if not nodes.sentinels or not (commands := [command for command in hidden if any(hidden[command])]):
        return
    useless = [index for index in range(len(nodes.servers)) if any(hidden[command][index] for command in commands)]
    places = (
        place
        for command in commands
        for index in useless
        if hidden[command][index]
        for place in places_of([servers[index]], SERVER_RENAME + command, SENTINEL_RENAME + command)
    )
    built = {RENAMED + command: tuple(map(int, hidden[command])) for command in commands}
    yield SetupMistake(
        MistakeKind.RENAMED_COMMAND,
        damage_without_replicas(nodes, useless),
        f"the Sentinels need {listed(commands)}, which {many(len(useless), 'server has', 'servers have')} renamed",
        tuple(dict.fromkeys(places)),
        node_values=built if {*commands} <= {*BUILT_COMMANDS} else {},
    )


def _hides(server: Part | None, sentinels: Sequence[Part | None], command: str) -> bool:
    """Return whether no Sentinel knows what a server calls a command. An empty name removes it."""
    if server is None or (name := server.value(SERVER_RENAME + command, command).upper()) == command:
        return False
    known_names = [part.value(SENTINEL_RENAME + command, command).upper() for part in sentinels if part]
    are_all_stated = len(known_names) == len(sentinels) and all(map(is_literal, (name, *known_names)))
    return not name or (are_all_stated and name not in known_names)
