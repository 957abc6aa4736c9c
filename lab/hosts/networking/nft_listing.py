"""Lists all that can drop a packet in the nftables of a namespace, so that the lab notices rules of other programs."""

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

from nemesis.network.nft_socket import Entity, InterruptedDumpError, NftSocket

_FAMILIES: Final = {1: "inet", 2: "ip", 3: "arp", 5: "netdev", 7: "bridge", 10: "ip6"}
_DORMANT: Final = 0x1
_DROP: Final = 0
_ATTEMPTS: Final = 5


class FilterRule(NamedTuple):
    """A rule, a dropping policy or the elements of a set. `content` tells apart those with the same `text`."""

    text: str
    content: bytes = b""


def filter_rules(nft: NftSocket, is_ignored: Callable[[str], bool]) -> list[FilterRule]:
    """Return the rules of all tables, except the IPv4 tables whose name `is_ignored`. Raises NftError.

    Empty tables, chains and sets are left out, since iptables leaves them behind when its rules are deleted.
    """
    for _ in range(_ATTEMPTS - 1):
        try:
            return list(_filter_rules(nft, is_ignored))
        except InterruptedDumpError:
            continue
    return list(_filter_rules(nft, is_ignored))


def _filter_rules(nft: NftSocket, is_ignored: Callable[[str], bool]) -> Iterator[FilterRule]:
    def listed(entity: Entity) -> Iterator[tuple[str, Any]]:
        """Yield each object of a kind after the name of its table, which is its first attribute."""
        for message in nft.dump(entity):
            table = message.get_attr(message.nla_map[1][0])
            family = _FAMILIES.get(message["nfgen_family"], "unknown")
            if not (family == "ip" and is_ignored(table)):
                yield f"table {family} {table}", message

    tables = list(listed(Entity.TABLE))
    if not tables:
        return
    for place, table in tables:
        if table.get_attr("NFTA_TABLE_FLAGS") & _DORMANT:
            yield FilterRule(f"{place}: flags dormant")
    for place, chain in listed(Entity.CHAIN):
        if chain.get_attr("NFTA_CHAIN_POLICY") == _DROP:
            yield FilterRule(f"{place}, chain {chain.get_attr('NFTA_CHAIN_NAME')}: policy drop")
    for place, rule in listed(Entity.RULE):
        chain, handle = rule.get_attr("NFTA_RULE_CHAIN"), rule.get_attr("NFTA_RULE_HANDLE")
        expressions = rule.get_attr("NFTA_RULE_EXPRESSIONS") or ()
        yield FilterRule(f"{place}, chain {chain}: rule with handle {handle}", b"".join(map(_encoded, expressions)))
    for place, one_set in listed(Entity.SET):
        if "NFT_SET_ANONYMOUS" not in (one_set.get_attr("NFTA_SET_FLAGS") or ()):  # those are a fixed part of a rule
            name = one_set.get_attr("NFTA_SET_NAME")
            if elements := _elements(nft, one_set):
                yield FilterRule(f"{place}, set {name}: elements ({len(elements)})", b"".join(sorted(elements)))


def _elements(nft: NftSocket, one_set: Any) -> list[bytes]:
    table, name = one_set.get_attr("NFTA_SET_TABLE"), one_set.get_attr("NFTA_SET_NAME")
    parts = nft.dump(Entity.ELEMENTS, one_set["nfgen_family"], table=table, set=name)
    return [_encoded(element) for part in parts for element in part.get_attr("NFTA_SET_ELEM_LIST_ELEMENTS") or ()]


def _encoded(attribute: Any) -> bytes:
    """Return the bytes from which pyroute2 has decoded an attribute."""
    return bytes(attribute.data[attribute.offset : attribute.offset + attribute.length])
