"""The types with which a broker's driver declares the settings that the lab reasons about, with defaults by version.

Settings that it does not declare pass through.

A *key* is what --set takes: ``topic.retention.ms`` for ``retention.ms`` in the table [topic] of a plan. A setting may
have several keys, one of which is its *name*.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from enum import StrEnum
from functools import lru_cache
from typing import Any, Final

from checkers.text.passwords import declare_secrets
from lab.plan.settings.assignments import NODES, Assignment, Slot, assignments_in, role_and_key, slot_of

type Values = Any
"""What the functions in a declaration get: the cluster's `lab.plan.settings.resolved.Resolved`, which is built on
them."""
type Computed = str | Callable[[Values], str | None] | None
"""A string, or a function that derives it from the version, the size of the cluster or other settings."""


class Scope(StrEnum):
    """What a setting configures: ``Scope.SERVER``, ``Scope.TOPIC`` or ``Scope.CLIENT``."""

    SERVER = "server"
    TOPIC = "topic"
    CLIENT = "client"


@dataclass(frozen=True, slots=True)
class ByVersion:
    """A value that has changed between releases: ``ByVersion({(): "1", (4, 0): "2"})`` is 2 from version 4.0 on."""

    since: Mapping[tuple[int, ...], str | None]  # by the first version that has the value

    def __call__(self, settings: Values) -> str | None:
        reached = [version for version in self.since if version <= settings.version]
        return self.since[max(reached)] if reached else None


@dataclass(frozen=True, slots=True)
class Deviation:
    """The value that the lab uses in place of the vendor's default."""

    value: Computed  # None keeps the vendor's default
    reason: str  # a phrase such as "to fit on one machine"
    with_files: bool = False  # it also holds for a cluster that is built from a user's configuration files
    is_timer: bool = False  # it shortens a timer, so the partition matrix names it beside its times


@dataclass(frozen=True, slots=True)
class RestartHazard:
    """A value that loses messages if a running server gets it by a restart."""

    value: str
    harm: str  # a clause that names the setting
    first_step: str  # an imperative clause: what avoids the harm

    @property
    def warning(self) -> str:
        """The harm and the step as one clause."""
        return f"{self.harm}, so {self.first_step}"


@dataclass(frozen=True, slots=True)
class Candidates:
    """Settings whose names the user chooses, such as the keys of policies, and of which one may supply a value."""

    keys: str  # a pattern that matches their whole keys
    chosen: Callable[[Values], Assignment | None]  # returns the one that applies


@dataclass(frozen=True, slots=True)
class Setting:
    """One setting on which a promise, a timer or advice depends."""

    name: str  # the key under which results show it
    default: Computed = None  # the vendor's; None if the setting is unset by default, or the version lacks it
    _: KW_ONLY
    spellings: Sequence[str] = ()
    """Its other keys. If one plan has several of them, the first counts; the name comes last unless it is listed."""
    scope: Scope | None = None  # by default the topic or the client if the name begins so, and else the servers
    lab: Deviation | None = None  # where the lab's own clusters differ from the vendor's default
    overrides: str = ""  # the name of the setting whose value it inherits, and replaces if it is set
    candidates: Candidates | None = None  # it inherits from the chosen one of these rather than from `overrides`
    prevails: Callable[[Values, str, str], bool] | None = None
    """Given its own value and the inherited one, returns whether its own counts. By default it always does."""
    role: Computed = None  # the role whose value counts for the whole cluster, if that role has nodes
    per_node: bool = False
    """Its value may be a list: "1,2" gives 1 to the first node of a role, and 2 to all further ones."""
    modes: Sequence[str] = ()  # the modes of a cluster in which it has an effect, if not in all
    feature: bool = False
    """It is the level of a feature: an upgrade keeps it, until the fault finalize raises it to the new default."""
    secret: bool = False  # its value is never shown
    deciding: bool = True  # results list it, and say where nodes differ in it
    meaning: Callable[[str], object] = str.casefold
    """Returns equal results for values that mean the same, such as 2m and 120s. It may raise ValueError."""
    note: str = ""  # a sentence for a user whose value does not count, because of `role` or `overrides`
    restart_hazard: RestartHazard | None = None  # audits, advice and runs warn of a change to that value

    @property
    def keys(self) -> tuple[str, ...]:
        """All its keys, in their order of precedence."""
        return tuple(dict.fromkeys((*self.spellings, self.name)))

    @property
    def fixed_value(self) -> str | None:
        """Its value in the lab's own clusters; None if it has none, or if that depends on the cluster."""
        value = self.default if self.lab is None else self.lab.value
        return value if isinstance(value, str) else None

    def is_same(self, value: str, other: str) -> bool:
        """Return whether two values mean the same."""
        try:
            return value == other or self.meaning(value) == self.meaning(other)
        except ValueError, ArithmeticError:
            return False


@dataclass(frozen=True, slots=True)
class TopicKind:
    """What holds the messages, in a system whose settings choose among several data structures."""

    noun: str  # such as "list"
    summary: str  # one short sentence for the first lines of a result, with the option that chooses another kind
    has_positions: bool = True


_SCOPE_OF_PREFIX: Final = {f"{scope}.": scope for scope in (Scope.TOPIC, Scope.CLIENT)}


class Declarations:
    """The declared settings of one system. Raises ValueError if they contradict each other.

    ``version`` is assumed where a plan names none. ``usual_key`` maps the ways to write any key, declared or not, to
    one of them, for example by lowering its case. ``narrower_keys`` returns the keys that give a setting to only a part
    of those whom this key reaches, so that --set replaces their values, too. ``topic_kind`` returns the
    `TopicKind` that the settings choose, if the system has several. With ``programs_may_remove``, users' programs can
    turn a topic into a queue from which they remove messages, whatever the settings say.
    """

    def __init__(
        self,
        *settings: Setting,
        version: tuple[int, ...] = (),
        usual_key: Callable[[str], str] = str,
        narrower_keys: Callable[[str], Sequence[str]] = lambda key: (),
        topic_kind: Callable[[Values], TopicKind] | None = None,
        programs_may_remove: bool = False,
    ) -> None:
        self.version = version
        self.usual_key = usual_key
        self.narrower_keys = narrower_keys
        self.topic_kind = topic_kind
        self.programs_may_remove = programs_may_remove
        self._settings = settings
        self._by_key: dict[str, Setting] = {}
        self._overriding: dict[str, Setting] = {}
        self._undeclared = lru_cache(maxsize=4096)(self._new_undeclared)  # an audit asks for each key many times
        self.most_specific = lru_cache(maxsize=4096)(self._most_specific)
        for setting in settings:
            self._add(setting)

    def _add(self, setting: Setting) -> None:
        if setting.overrides:
            if setting.overrides not in self._by_key:
                raise ValueError(f"{setting.name} overrides {setting.overrides}, which must be declared before it")
            if self._overriding.setdefault(self.name_of(setting.overrides), setting) is not setting:
                raise ValueError(f"two settings override {setting.overrides}; let one of them override the other")
        for key in setting.keys:
            if self._by_key.setdefault(key, setting) is not setting:
                raise ValueError(f"the key {key} is declared twice")
        if setting.secret:
            declare_secrets(setting.keys)

    def __iter__(self) -> Iterator[Setting]:
        return iter(self._settings)

    def __contains__(self, key: str) -> bool:
        return self.name_of(key) in self._by_key

    def __getitem__(self, key: str) -> Setting:
        """Return the setting with this key. One that is not declared has no default, and decides nothing."""
        if key not in self._by_key:
            key = self.usual_key(key)
        if key in self._by_key:
            return self._by_key[key]
        return self._undeclared(key)

    def _new_undeclared(self, key: str) -> Setting:
        """Return a setting for a key that is not declared."""
        if (supplied := self._supplied_by(key)) is not None:
            return Setting(key, deciding=supplied.deciding, meaning=supplied.meaning, note=supplied.note)
        return Setting(key, deciding=False)

    def _supplied_by(self, key: str) -> Setting | None:
        """Return the setting among whose `Candidates` this key is."""
        return next((one for one in self if one.candidates and re.fullmatch(one.candidates.keys, key)), None)

    def name_of(self, key: str) -> str:
        """Return the name of the setting with this key."""
        return self[key].name

    def scope_of(self, key: str) -> Scope:
        """Return what the setting with this key configures."""
        setting = self[key]
        prefix, dot, _ = setting.name.partition(".")
        return setting.scope or _SCOPE_OF_PREFIX.get(prefix + dot, Scope.SERVER)

    def _most_specific(self, key: str) -> Setting:
        """Return the last of the settings that override this one, directly or not; the setting itself if none does."""
        setting = self._supplied_by(key) or self[key]
        while setting.name in self._overriding:
            setting = self._overriding[setting.name]
        return setting

    def replaced_slots(self, tables: Mapping[str, Any], key: str) -> list[Slot]:
        """Return the slots whose values give way if this key is set: those of the same setting in any spelling, and for
        any role and node unless the key names one."""
        role, key = role_and_key(key)
        node = ""
        if slot_of(key)[0] == NODES:
            node, _, key = slot_of(key)[1].partition(".")
        names = {self.name_of(one) for one in (key, *self.narrower_keys(key))}
        return [
            assignment.slot
            for assignment in assignments_in(tables)
            if assignment.slot
            and (role in ("", assignment.role) or assignment.node.startswith(f"{role}-"))
            and node in ("", assignment.node)
            and self.name_of(assignment.key) in names
        ]

    def fixed_values(self) -> dict[str, str]:
        """Return each `Setting.fixed_value` by name, in the form of a system file's ``settings``."""
        return {setting.name: setting.fixed_value for setting in self if setting.fixed_value is not None}
