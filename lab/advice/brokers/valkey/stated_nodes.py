"""The Valkey servers and Sentinels in a user's files, with their logins, and the damage if some of them cannot join.

The checks for setup mistakes share this model.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.advice.brokers.valkey.accounts import Account, Login, account_of
from lab.advice.config_parsing.identities import (
    place_of,
)
from lab.advice.findings.setup_mistakes import Damage
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import Place


@dataclass(frozen=True, slots=True)
class StatedNodes:
    """The settings of each server, the master first, and of each Sentinel. None stands for unknown ones."""

    servers: Sequence[Part | None]
    sentinels: Sequence[Part | None]
    scripted_servers: Sequence[Part | None]  # the servers, including those to whose files a script may add lines
    needed_sentinels: int
    is_on_loopback: bool
    version: tuple[int, ...]

    def account(self, node: Part | None, user: str = "") -> Account | None:
        """Return the account of a user at one of the nodes; None if it is unknown."""
        return account_of(node, user, self.version)


def damage_without_sentinels(nodes: StatedNodes, useless: int) -> Damage:
    """Return the damage if so many Sentinels cannot take part in a failover."""
    return Damage.NO_FAILOVER if len(nodes.sentinels) - useless < nodes.needed_sentinels else Damage.FEWER_NODES


def damage_without_replicas(nodes: StatedNodes, useless: Sequence[int], if_all: Damage = Damage.NO_FAILOVER) -> Damage:
    """Return the damage if the servers with these indexes cannot become the master."""
    return if_all if {*useless} >= {*range(1, len(nodes.servers))} else Damage.FEWER_NODES


def places_of(parts: Sequence[Part | None], *names: str) -> tuple[Place, ...]:
    """Return the line of the first of these settings in each part, or else its file."""
    entries = ((part, _entry(part, *names)) for part in parts if part)
    return tuple(dict.fromkeys(place_of(entry) if entry else part.file.place() for part, entry in entries))


def _entry(part: Part, *names: str) -> Entry | None:
    return next((part.entries[name] for name in names if name in part.entries), None)


def stated_login(part: Part | None, passwords: Sequence[str], users: Sequence[str]) -> Login | None:
    """Return the login that the first of these settings give a node; None if it is unknown."""
    if part is None:
        return None
    password = _entry(part, *passwords)
    user = _entry(part, *users)
    return Login(password.value, user.value if user else "") if password and password.value else Login("")


def replica_login(server: Part | None) -> Login | None:
    """Return what a server presents to its master."""
    return stated_login(server, ("masterauth",), ("masteruser",))


def sentinel_login(sentinel: Part | None) -> Login | None:
    """Return what a Sentinel presents to the servers."""
    return stated_login(sentinel, ("auth-pass",), ("auth-user",))
