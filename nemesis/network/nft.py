"""Drops forwarded packets by nftables: those whose addresses, and perhaps TCP ports, are in a set.

Partitions are one such set of ordered pairs in the switch namespace. A change is one transaction, so it takes effect
for all pairs at once.
"""

import socket
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing
from typing import Final, NamedTuple

from nemesis.network.nft_socket import Change, Entity, Namespace, NftSocket

TABLE: Final = "lab"
CHAIN: Final = "forward"

_IP_HEADER, _TCP_HEADER = 1, 2
_DROP, _ACCEPT = 0, 1
_FORWARD_HOOK: Final = 2
_VERDICT_REGISTER, _FIRST_REGISTER = 0, 8
_REGISTER_BYTES: Final = 4
_TRANSPORT_PROTOCOL: Final = 16  # the key of `meta l4proto`
_TYPE_BITS: Final = 6
_KEYS_PER_MESSAGE: Final = 1000  # a netlink attribute holds 64 KiB


class Field(NamedTuple):
    """A part of a packet's header. nft(8) needs its `data_type` to print the set."""

    header: int
    offset: int
    length: int
    data_type: int


SOURCE: Final = Field(_IP_HEADER, 12, 4, data_type=7)
DESTINATION: Final = Field(_IP_HEADER, 16, 4, data_type=7)
SOURCE_PORT: Final = Field(_TCP_HEADER, 0, 2, data_type=13)
DESTINATION_PORT: Final = Field(_TCP_HEADER, 2, 2, data_type=13)

Key = tuple[str | int, ...]


class DropSet(NamedTuple):
    """The packets to drop: each of the `keys` has an address or a port for each of the `fields`."""

    name: str
    fields: tuple[Field, ...]
    keys: Collection[Key] = ()


class NftInjector:
    """Cuts ordered pairs of addresses in the switch, where it forwards packets."""

    name = "nft"

    def __init__(self, switch: Namespace) -> None:
        add_table(switch, TABLE, DropSet("cut", (SOURCE, DESTINATION)))
        self._socket = NftSocket(switch)

    def apply(self, pairs: Sequence[tuple[str, str]]) -> str:
        """Cut exactly these pairs of (source, destination) addresses. Blocking. Raises InjectorError."""
        flush = Change(Entity.ELEMENTS, {"table": TABLE, "set": "cut"}, deletes=True)
        self._socket.commit([flush, *_new_elements(TABLE, "cut", pairs)])
        return f"nft set of {len(pairs)} ordered pairs in the switch"

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()


def add_table(namespace: Namespace, table: str, *sets: DropSet) -> None:
    """Add a table that drops the forwarded packets of these sets, in one transaction. Raises NftError."""
    hook = _nested("HOOK", hooknum=_FORWARD_HOOK, priority=0)
    changes = [
        Change(Entity.TABLE, {"name": table}),
        Change(Entity.CHAIN, {"table": table, "name": CHAIN, "hook": hook, "type": "filter", "policy": _ACCEPT}),
    ]
    for number, drop_set in enumerate(sets, 1):
        changes.append(Change(Entity.SET, {"table": table, "name": drop_set.name, "id": number, **_key_type(drop_set)}))
        changes += _new_elements(table, drop_set.name, drop_set.keys)
        changes.append(Change(Entity.RULE, {"table": table, "chain": CHAIN, "expressions": [*_rule(drop_set)]}))
    with closing(NftSocket(namespace)) as nft:
        nft.commit(changes)


def delete_table(namespace: Namespace, table: str) -> None:
    """Delete a table with all that it holds. Raises NftError."""
    with closing(NftSocket(namespace)) as nft:
        nft.commit([Change(Entity.TABLE, {"name": table}, deletes=True)])


def _key_type(drop_set: DropSet) -> dict[str, int]:
    key_type = 0
    for field in drop_set.fields:
        key_type = key_type << _TYPE_BITS | field.data_type
    return {"key_type": key_type, "key_len": _REGISTER_BYTES * len(drop_set.fields)}


def _new_elements(table: str, set_name: str, keys: Collection[Key]) -> Iterator[Change]:
    elements = [_nested("SET_ELEM", key=_nested("DATA", value=b"".join(map(_register, key)))) for key in keys]
    for first in range(0, len(elements), _KEYS_PER_MESSAGE):
        some = elements[first : first + _KEYS_PER_MESSAGE]
        yield Change(Entity.ELEMENTS, {"table": table, "set": set_name, "elements": some})


def _register(value: str | int) -> bytes:
    """Return an address or a port as the kernel loads it from a packet into a register."""
    if isinstance(value, str):
        return socket.inet_aton(value)
    return value.to_bytes(2, "big").ljust(_REGISTER_BYTES, b"\0")


def _rule(drop_set: DropSet) -> Iterator[Mapping[str, object]]:
    """Yield the expressions of a rule such as `ip saddr . ip daddr @cut drop`."""
    if any(field.header == _TCP_HEADER for field in drop_set.fields):
        yield _expression("meta", key=_TRANSPORT_PROTOCOL, dreg=_FIRST_REGISTER)
        yield _expression("cmp", sreg=_FIRST_REGISTER, op=0, data=_nested("DATA", value=bytes([socket.IPPROTO_TCP])))
    for register, field in enumerate(drop_set.fields, _FIRST_REGISTER):
        yield _expression("payload", dreg=register, base=field.header, offset=field.offset, len=field.length)
    yield _expression("lookup", set=drop_set.name, sreg=_FIRST_REGISTER)
    yield _expression("immediate", dreg=_VERDICT_REGISTER, data=_nested("DATA", verdict=_nested("VERDICT", code=_DROP)))


def _expression(name: str, **attributes: object) -> Mapping[str, object]:
    return _nested("EXPR", name=name, data=_nested(name.upper(), **attributes))


def _nested(prefix: str, **attributes: object) -> Mapping[str, object]:
    """Return attributes of the names NFTA_<prefix>_<name> as pyroute2 takes them."""
    return {"attrs": [(f"NFTA_{prefix}_{name.upper()}", value) for name, value in attributes.items()]}
