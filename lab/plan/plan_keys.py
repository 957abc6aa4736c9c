"""Lists each key of a test plan with its type, meaning and limits, for error messages, the manual and `lab new`.

The list is derived from the annotations of `Plan`.
"""

import dataclasses
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

from msgspec import NODEFAULT, inspect

from lab.plan.duration import Duration
from lab.plan.plan import WRITTEN, Plan
from nodes.config.broker import BrokerConfig
from nodes.config.keys_without_effect import BROKER_KEYS_WITHOUT_EFFECT, NAMESRV_KEYS_WITHOUT_EFFECT
from nodes.config.namesrv import NamesrvConfig
lazy from nodes.proxy.config import ProxyConfig

MASTER_KEYS: Final = ("brokerRole",)
"""Properties that apply only to nodes that start as master."""
BARE: Final[Mapping[Any, str]] = {
    inspect.BoolType: "true or false",
    inspect.StrType: "a string in quotes",
    inspect.CustomType: "a length of time such as 30s or 250ms",
}


@dataclass(frozen=True, slots=True)
class Key:
    """One key in one table of a plan."""

    table: str  # "" for keys above all tables
    name: str
    takes: str  # the type of its values, as text
    text: str
    example: Any
    default: Any  # `NODEFAULT` for a required key
    words: tuple[str, ...] = ()
    least: Duration | None = None
    most: Duration | None = None
    without: str = ""  # what applies if the key is left out, if that depends on more than the default
    is_duration: bool = False

    @property
    def path(self) -> str:
        """The key's full name in messages and documents."""
        return f"{self.table}.{self.name}" if self.table else self.name


@cache
def plan_keys() -> tuple[Key, ...]:
    """Return all keys in the order of the structures, beginning with those above all tables."""
    plan: Any = inspect.type_info(Plan)
    below = {field.encode_name: struct_in(field.type) for field in plan.fields}
    tables = {name: struct for name, struct in below.items() if struct is not None}
    return (*_keys("", plan), *(key for name, struct in tables.items() for key in _keys(name, struct)))


def struct_in(kind: Any) -> inspect.StructType | None:
    """Return the structure of a field that is a structure or a list of structures, None for other fields."""
    if isinstance(kind, inspect.VarTupleType):
        kind = kind.item_type
    return kind if isinstance(kind, inspect.StructType) else None


def _keys(table: str, struct: Any) -> Iterator[Key]:
    for field in struct.fields:
        if struct_in(field.type) is not None or field.name == WRITTEN:
            continue
        schema = field.type.extra_json_schema
        extra = dict(field.type.extra)
        default = field.default if field.default_factory is NODEFAULT else field.default_factory()
        extra["is_duration"] = inspect.CustomType in value_types(field.type)
        yield Key(
            table, field.encode_name, takes(field.type), schema["description"], schema["examples"][0], default, **extra
        )


def value_types(kind: Any) -> set[type]:
    """Return msgspec's classes for the values that a type takes, such as `IntType`; of a union, for each member."""
    if isinstance(kind, inspect.Metadata):
        return value_types(kind.type)
    if isinstance(kind, inspect.UnionType):
        return {value_type for member in kind.types for value_type in value_types(member)}
    return {type(kind)}


def takes(kind: Any) -> str:
    """Describe the values of a type for a reader, for example "a whole number from 1 to 64"."""
    while isinstance(kind, inspect.Metadata):
        words = (kind.extra or {}).get("words")
        if words:
            return f"one of {', '.join(word for word in words if word)}"
        kind = kind.type
    if isinstance(kind, inspect.UnionType):
        (kind,) = (
            (member for member in kind.types if not isinstance(member, inspect.NoneType))
            if _optional(kind)
            else (None,)
        )
        return takes(kind) if kind is not None else "a string, a number, or true or false"
    if isinstance(kind, inspect.IntType | inspect.FloatType):
        number = "a whole number" if isinstance(kind, inspect.IntType) else "a number"
        if kind.ge is None:
            return number
        most = None if kind.le is None or kind.le >= 2**53 else kind.le
        return f"{number} from {kind.ge} {f'to {most}' if most is not None else 'on'}"
    if isinstance(kind, inspect.VarTupleType):
        return f"a list of {'strings in quotes' if inspect.StrType in value_types(kind.item_type) else 'whole numbers'}"
    if isinstance(kind, inspect.DictType):
        return "a table"
    return BARE[type(kind)]


def _optional(kind: inspect.UnionType) -> bool:
    return len(kind.types) == 2 and any(isinstance(member, inspect.NoneType) for member in kind.types)


@cache
def _properties(kind: type[BrokerConfig] | type[NamesrvConfig]) -> frozenset[str]:
    genuine = BROKER_KEYS_WITHOUT_EFFECT if kind is BrokerConfig else NAMESRV_KEYS_WITHOUT_EFFECT
    return frozenset({str(field.metadata["key"]) for field in dataclasses.fields(kind)} | set(genuine))


def property_table(key: str) -> str | None:
    """Return the table of a plan in which this RocketMQ property belongs, or None if there is no such property. A
    slave's role cannot be set."""
    if key in MASTER_KEYS:
        return "master"
    if key in _properties(BrokerConfig):
        return "broker"
    if key in _properties(NamesrvConfig):
        return "namesrv"
    return "proxy" if any(field.metadata["key"] == key for field in dataclasses.fields(ProxyConfig)) else None
