"""Patterns that sort the settings of a user's file into four kinds: replaced, left out, checked or irrelevant.

Each broker has such `Rules` for each kind of its files.
"""

import difflib
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from lab.advice.config_parsing.ledger import Effect, resembles_deciding
from lab.advice.config_parsing.plain_values import PLAIN_VALUE, has_placeholder, has_stray_signs, is_surely_key
from lab.plan.settings.declared import Declarations
from lab.plan.settings.formats.entries import Entry

ADDRESSES: Final = "Addresses and ports"
NAMES: Final = "Names and ids"
PATHS: Final = "Paths"
SECURITY: Final = "Certificates, users and passwords"
LOGGING: Final = "Logging and process management"
RUNS_CODE: Final = "the lab runs no program and loads no class or module that a file names"
OTHER_HOSTS: Final = "the lab connects to nothing outside of its cluster"

_KEY: Final = re.compile(r"[\w.\[\] -]{1,120}", re.ASCII)
_PASSWORD_IN_KEY: Final = re.compile(r"(?i)(?:pass(?:word)?+|secret|token|key).")
"""Finds a key in which a password may follow the name of its setting, because the separator is missing."""


@dataclass(frozen=True, slots=True)
class Rules:
    """What becomes of the settings of one kind of file. The patterns must match the whole name of a setting."""

    replaced: Mapping[str, str] = field(default_factory=dict)  # a pattern for each kind of value, such as ADDRESSES
    left_out: Mapping[str, str] = field(default_factory=dict)  # a pattern for each reason
    matters: str = ".*"
    """The settings that bear on durability or failover. Nodes must agree on them, and their values must be known."""
    defaults: Mapping[str, str] = field(default_factory=dict)  # the vendor's
    is_known: Callable[[str], bool] = lambda name: True
    unknown: str = ""  # why a setting is left out that is not known
    prefix: str = ""  # what the keys of these settings have in front of their names, such as "topic."
    audited: str = ""  # the settings that the lab leaves out, and of which the claims know the effect
    unjudged: str = ""  # those that it leaves out although they may decide a loss, and that the claims do not know
    harmless: str = ""  # undeclared ones that the audit judges otherwise, or that cannot change a loss or a failover
    ignores_unknown: bool = True  # the server or the client itself ignores a setting that is not known
    is_listed: Callable[[str], bool] | None = None
    """Returns whether the vendor's own list has a setting, in any release. By default, the known ones are listed."""
    refuses_unlisted: bool = False  # the server does not start with a setting that it lacks
    numbers: str = ""  # the settings for which it takes nothing but a number, even if it ignores unknown ones

    def is_vital(self, name: str, declared: Declarations) -> bool:
        """Return whether a setting decides a result, or bears on durability or failover."""
        return declared[self.prefix + name].deciding or bool(re.fullmatch(self.matters, name))

    def refuses_value(self, name: str, value: str) -> bool:
        """Return whether the server does not start with a value, as far as its form shows."""
        if re.fullmatch(self.numbers, name):
            return not (PLAIN_VALUE.fullmatch(value) or has_placeholder(value))
        return self.refuses_unlisted and has_stray_signs(value)

    def effect_of_unknown(self, name: str, declared: Declarations, *, is_listed: bool) -> Effect | None:
        """Return what a setting may do that the lab does not know; None if it is irrelevant, as one of another release
        is that the server ignores."""
        if self.ignores_unknown and not self.refuses_unlisted:
            return None if is_listed else Effect.NONE
        if not is_listed and (self.refuses_unlisted or resembles_deciding(name, declared)):
            return Effect.UNKNOWN
        return Effect.UNCOVERED

    def spelling_hint(self, name: str, declared: Declarations) -> str:
        """Return a clause, with a semicolon in front, that names the setting which an unknown one resembles."""
        names = [one.name.removeprefix(self.prefix) for one in declared if one.name.startswith(self.prefix)]
        similar = difflib.get_close_matches(name, [*self.defaults, *names], 1, 0.85)
        return "".join(f"; {one} is similar" for one in similar if one != name)


def shown_key(entry: Entry, *, is_known: bool) -> str:
    """Return the key of an entry for messages, or the number of its line if that key may be a password."""
    is_key = (is_known and not _PASSWORD_IN_KEY.search(entry.key)) or is_surely_key(entry.key, entry.value)
    return entry.key if is_key and _KEY.fullmatch(entry.key) else f"line {entry.file.place(entry.line).line}"


def matching(patterns: Mapping[str, str], name: str) -> str:
    """Return the first reason or kind whose pattern matches a name; empty if none does."""
    return next((text for text, pattern in patterns.items() if re.fullmatch(pattern, name)), "")
