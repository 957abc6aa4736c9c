"""Parses the users of a Valkey server or Sentinel from `requirepass` and the ACL: who may log in, and run what."""

import fnmatch
import hashlib
import re
import shlex
from dataclasses import dataclass
from typing import Final, NamedTuple

from lab.advice.config_parsing.identities import is_literal
from lab.plan.settings.formats.entries import Part

USER: Final = "user"
USER_RULES: Final = f"{USER} "
"""Followed by a user, this is the name of the entry with its rules, which are quoted as for a shell."""
ACL_FILE: Final = "aclfile"
READ_ACL_FILE: Final = "aclfile read"
"""The name of the entry ``aclfile`` once the users of that file are among the entries."""
DEFAULT_USER: Final = "default"
_ADMINISTRATIVE: Final = ("admin", "slow", "dangerous")
CATEGORIES: Final = {
    "psync": _ADMINISTRATIVE,
    "sync": _ADMINISTRATIVE,
    "slaveof": _ADMINISTRATIVE,
    "replicaof": _ADMINISTRATIVE,
    "config|rewrite": _ADMINISTRATIVE,
    "client|kill": (*_ADMINISTRATIVE, "connection"),
    "info": ("slow", "dangerous"),
    "ping": ("fast", "connection"),
    "exec": ("slow", "transaction"),
    "publish": ("fast", "pubsub"),
    "subscribe": ("slow", "pubsub"),
}
"""The commands that replicas and Sentinels send, with their categories in the ACL."""
_SYNONYMS: Final = {
    "allcommands": ("+@all",),
    "nocommands": ("-@all",),
    "allchannels": ("&*",),
}
_WORDS: Final = re.compile(r"on|off|nopass|reset(pass|keys|channels)?|allkeys|alldbs|(skip-)?sanitize-payload")


class Login(NamedTuple):
    """What a node presents to another. Without a password it presents nothing, and is the default user."""

    password: str
    user: str = ""


@dataclass(frozen=True, slots=True)
class Account:
    """One user of a node. The defaults are those of a user that the ACL lacks."""

    is_on: bool = False
    needs_password: bool = True
    passwords: frozenset[str] = frozenset()
    hashes: frozenset[str] = frozenset()
    commands: frozenset[str] = frozenset()  # those of `CATEGORIES` that it may run
    channels: frozenset[str] = frozenset()  # patterns

    @property
    def is_open(self) -> bool:
        """Whether it admits anybody."""
        return self.is_on and not self.needs_password

    def refuses(self, password: str) -> bool:
        """Return whether a password surely fails. A placeholder may stand for any."""
        if not self.is_on or not self.needs_password:
            return not self.is_on
        if password in self.passwords or _hash_of(password) in self.hashes:
            return False
        known = self.passwords | self.hashes
        return not (password and known) or all(map(is_literal, {password, *known}))

    def has_channel(self, channel: str) -> bool:
        """Return whether it may publish and subscribe there."""
        return any(fnmatch.fnmatchcase(channel, pattern) for pattern in self.channels)


def account_of(node: Part | None, user: str, version: tuple[int, ...]) -> Account | None:
    """Return the account of a user at a node, or the default one for an empty name. None if the files do not tell."""
    user = user or DEFAULT_USER
    if node is None or ACL_FILE in node.entries or not is_literal(user):
        return None
    if rules := node.entries.get(USER_RULES + user):
        usual_channels = node.value("acl-pubsub-default", "allchannels" if version < (7,) else "resetchannels")
        return _account_from(shlex.split(rules.value), has_all_channels=usual_channels == "allchannels")
    if any(name.startswith(USER_RULES) and not is_literal(name.removeprefix(USER_RULES)) for name in node.entries):
        return None
    if user != DEFAULT_USER:
        return Account()
    if READ_ACL_FILE in node.entries and "requirepass" in node.entries:  # releases differ in which of them counts
        return None
    password = node.value("requirepass")
    passwords = frozenset({password} - {""})
    return Account(True, bool(password), passwords, commands=frozenset(CATEGORIES), channels=frozenset("*"))


def _account_from(rules: list[str], *, has_all_channels: bool) -> Account | None:
    """Apply the rules of a line `user` in their order. None if one is a placeholder or a selector, or is unknown."""
    is_on = False
    needs_password = True
    channels = {"*"} if has_all_channels else set[str]()
    passwords = set[str]()
    hashes = set[str]()
    commands = set[str]()
    for rule in (rule for word in rules for rule in _SYNONYMS.get(word.lower(), (word,))):
        sign = rule[:1]
        argument = rule[1:]
        word = rule.lower()
        if sign in (">", "#"):
            (passwords if sign == ">" else hashes).add(argument)
            needs_password = True
        elif not is_literal(rule) and sign not in ("~", "%"):
            return None
        elif sign in ("<", "!"):
            passwords -= {password for password in passwords if argument in (password, _hash_of(password))}
            hashes -= {argument, _hash_of(argument)}
        elif sign in ("+", "-"):
            named = {command for command in CATEGORIES if _is_named(command, argument.lower())}
            commands = commands | named if sign == "+" else commands - named
        elif sign == "&":
            channels.add(argument)
        elif sign not in ("~", "%") and not _WORDS.fullmatch(word):
            return None
        if word in ("on", "off", "reset"):
            is_on = word == "on"
        if word in ("nopass", "resetpass", "reset"):
            needs_password = word != "nopass"
            passwords = set()
            hashes = set()
        if word in ("resetchannels", "reset"):
            channels = {"*"} if word == "reset" and has_all_channels else set()
        if word == "reset":
            commands = set()
    return Account(is_on, needs_password, *map(frozenset, (passwords, hashes, commands, channels)))


def _is_named(command: str, name: str) -> bool:
    """Return whether a rule's name is that of a command, of its parent, or of one of its categories."""
    categories = (f"@{category}" for category in ("all", *CATEGORIES[command]))
    return name in (command, command.partition("|")[0], *categories)


def _hash_of(password: str) -> str:
    return hashlib.sha256(password.encode(errors="replace")).hexdigest()
