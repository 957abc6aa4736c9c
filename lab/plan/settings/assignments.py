"""The values that config files, test plans and --set give to a broker's settings, each with its origin and precedence.

It also maps a key such as ``topic.retention.ms`` to the TOML table of a plan that holds it.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final

NODES: Final = "nodes"
"""The table with the settings of single nodes. Its keys are NODE.KEY."""
PREFIXED_TABLES: Final = ("topic", "client", "role", NODES)
"""In --set, the settings of these tables have the table's name and a dot in front."""
ROLE_TABLES: Final = ("master", "slave", "namesrv", "proxy")
"""The tables that are named after the only role that gets them. Other roles have theirs below [role]."""
SETTING_TABLES: Final = (*PREFIXED_TABLES, "broker", *ROLE_TABLES)

Slot = tuple[str, str]
"""Where a plan holds a value: the table, and the key inside of it."""


class Layer(IntEnum):
    """Who has chosen a value. A higher layer replaces a lower one."""

    DEFAULT = 0  # the vendor
    LAB = 1  # a `Deviation`, the defaults of a system file, or what an assessment assumes
    FILE = 2  # a user's configuration file or compose file
    PLAN = 3
    OPTION = 4  # --set


_LAYER_TEXTS: Final = {
    Layer.DEFAULT: "the default",
    Layer.LAB: "the lab's choice",
    Layer.FILE: "your files",
    Layer.PLAN: "the plan",
    Layer.OPTION: "--set",
}


@dataclass(frozen=True, slots=True)
class Origin:
    """Where a value comes from."""

    layer: Layer
    file: str = ""
    line: int = 0

    def __str__(self) -> str:
        if self.file and self.line:
            return f"{self.file}:{self.line}"
        return self.file or _LAYER_TEXTS[self.layer]


Origins = Mapping[Slot, Origin]
_OF_PLAN: Final = Origin(Layer.PLAN)


@dataclass(frozen=True, slots=True)
class Assignment:
    """One value for a setting."""

    key: str  # as its author spelled it, without the role; --set with this key replaces the value
    text: str
    origin: Origin = _OF_PLAN
    role: str = ""  # the only role that gets it; empty if all do
    slot: Slot | None = None  # None if no plan holds it
    node: str = ""  # the only node that gets it, whatever the other tables say

    @property
    def is_given(self) -> bool:
        """Whether the user has chosen it."""
        return self.origin.layer >= Layer.FILE


def key_of(slot: Slot) -> str:
    """Return the key under which --set takes the setting in this slot."""
    table, key = slot
    return f"{table}.{key}" if table in PREFIXED_TABLES else key


def slot_of(key: str) -> Slot:
    """Return where a plan usually holds the setting with this key."""
    table, _, own_key = key.partition(".")
    return (table, own_key) if table in PREFIXED_TABLES and own_key else ("broker", key)


def role_and_key(key: str, roles: Collection[str] | None = None) -> tuple[str, str]:
    """Split ``role.controller.num.io.threads`` into its role and its key. The role of any other key is empty, also if
    the system's ``roles`` are known and lack it."""
    prefix, _, rest = key.partition(".")
    role, _, own_key = rest.partition(".")
    has_role = prefix == "role" and own_key and (roles is None or role in roles)
    return (role, own_key) if has_role else ("", key)


def property_text(value: object) -> str:
    """Return a setting as text for a property file. Booleans are written in lower case, whatever case the plan uses,
    since Java accepts any."""
    text = str(value)
    return text.lower() if text.lower() in ("true", "false") else text


def per_node_text(texts: Sequence[str]) -> str:
    """Return the value of a `Setting.per_node` with which the nodes of a role get these values, in their order."""
    return ",".join(texts) if len(set(texts)) > 1 else texts[0]


def slots_in(tables: Mapping[str, Any]) -> Iterator[Slot]:
    """Yield the slot of each setting in the tables of a plan, which need not be checked."""
    for table in SETTING_TABLES:
        if (settings := tables.get(table)) and isinstance(settings, Mapping):
            for key in settings:
                yield table, key


def assignments_in(
    tables: Mapping[str, Any], origins: Origins | None = None, roles: Collection[str] | None = None
) -> list[Assignment]:
    """Return the settings in the tables of a plan. One that ``origins`` lacks comes from the plan."""
    assignments = []
    for slot in slots_in(tables):
        table, own_key = slot
        node = ""
        role, key = (table, own_key) if table in ROLE_TABLES else role_and_key(key_of(slot), roles)
        if table == NODES:
            node, _, key = own_key.partition(".")
        origin = origins.get(slot, _OF_PLAN) if origins else _OF_PLAN
        assignments.append(Assignment(key, property_text(tables[table][own_key]), origin, role, slot, node))
    return assignments
