"""Derives from each RocketMQ broker's settings its group and its role, for the cluster that `lab audit` checks."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from lab.advice.brokers.rocketmq.deployment.cluster import APPOINTED, SLAVE, Broker, Remark, host_of, loopback
from lab.systems.rocketmq.setting_values import with_defaults
from nodes.client.config import ClientConfigError, parse_name_servers
from nodes.config.properties import parse_properties

CONTROLLED: Final = "enableControllerMode"
ELECTS: Final = "enableDLegerCommitLog"
BROKER_KEYS: Final = frozenset(
    {"brokerName", "brokerId", "brokerRole", "brokerClusterName", "brokerIP1", "dLegerSelfId", "flushDiskType",
     "storePathRootDir", "storePathCommitLog"}
)  # fmt: skip
"""Keys that only the files of brokers have."""
DEFAULT_PORT: Final = 10911
STORE_KEYS: Final = ("storePathRootDir", "storePathCommitLog")


def keys_in(text: str) -> set[str]:
    """Return the keys that a text sets as properties, even if one of its values has a malformed escape."""
    return {setting.key for setting in parse_properties(text.replace("\\u", "u"))}


def is_on(settings: Mapping[str, str], key: str) -> bool:
    """Return whether a switch is on. All switches that the audit reads are off by default."""
    return settings.get(key, "").lower() == "true"


def broker_fields(
    settings: Mapping[str, str], name: str, release: tuple[int, ...] = ()
) -> tuple[dict[str, Any], list[Remark]]:
    """Return the fields of a `Broker` that follow from the settings in force, and remarks.

    ``name`` is the broker's name and address if the settings have none.
    """
    doubts: list[Remark] = []
    members = dledger_members(settings)
    own_member = members.get(settings.get("dLegerSelfId", ""))
    role = with_defaults(settings, release)["brokerRole"]
    number = int(settings.get("brokerId", "0"))
    elects = is_on(settings, ELECTS)
    if elects:
        number = [*members].index(settings["dLegerSelfId"]) if own_member is not None else number
        role = "DLEDGER"
    elif is_on(settings, CONTROLLED) and not (release and release < (5,)):  # 4.x has no such key
        role = APPOINTED
    elif role != SLAVE and number:
        problem = f"brokerRole is {role}, so RocketMQ takes brokerId {number} for 0: one more master"
        doubts.append(Remark(name, problem))
        number = 0
    own_host = _host(own_member) if elects and own_member else ""
    announced = settings.get("brokerIP1", "") or own_host
    fields = {
        "group": settings.get("brokerName") or re.sub(r"\.[^./]*$", "", name).rpartition("/")[2],
        "id": number,
        "address": f"{announced or name}:{settings.get('listenPort', DEFAULT_PORT)}",
        "host": host_of(announced) or own_host,
        "cluster": settings.get("brokerClusterName", "DefaultCluster"),
        "role": role,
        "members": max(1, len(members)) if elects else 0,
        "name_servers": name_servers_of(settings.get("namesrvAddr", "")),
        "settings": dict(settings),
    }
    return fields, doubts


def name_servers_of(text: str) -> tuple[str, ...]:
    """Return the addresses that a list of name servers means, also if RocketMQ cannot read it for its quotes, its
    commas or the comment behind it."""
    try:
        return parse_name_servers(re.sub(r"(^|\s)#.*", "", text).strip("\"' "))
    except ClientConfigError:
        return ()


def controller_addresses(settings: Mapping[str, str]) -> tuple[str, ...]:
    """Return the addresses in controllerAddr, sorted."""
    return tuple(sorted({address.strip() for address in settings.get("controllerAddr", "").split(";")} - {""}))


def looks_up_controllers(settings: Mapping[str, str]) -> bool:
    """Return whether a broker asks DNS for its controllers, so that one name may stand for several."""
    return is_on(settings, "fetchControllerAddrByDnsLookup")


def dledger_members(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the members in dLegerPeers: each id with its address."""
    parts = [part.strip().partition("-") for part in settings.get("dLegerPeers", "").split(";") if part.strip()]
    return {member_id: address for member_id, _, address in parts}


def with_ids(brokers: Iterable[Broker]) -> Iterator[Broker]:
    """Number the brokers that get their id from a controller, so that each has a name of its own."""
    group_sizes: Counter[str] = Counter()
    for broker in brokers:
        yield msgspec.structs.replace(broker, id=group_sizes[broker.group]) if broker.appointed else broker
        group_sizes[broker.group] += 1


def with_dledger_groups(brokers: Sequence[Broker]) -> Iterator[Broker]:
    """Put the members of a DLedger group into one group, also if their files disagree about brokerName.

    Members are those that name the same members. Addresses on the loopback are other machines on each host, so there
    the names of the groups decide. If two brokers say that they are the same member, the host of neither is known.
    """
    names: dict[tuple[str, ...], str] = {}
    regrouped = []
    for broker in brokers:
        members = tuple(sorted(dledger_members(broker.settings).values()))
        if broker.members > 1 and not all(loopback(_host(address)) for address in members):
            broker = msgspec.structs.replace(broker, group=names.setdefault(members, broker.group))
        regrouped.append(broker)
    same_members = Counter(map(_member, regrouped))
    for broker in regrouped:
        is_unique = not broker.members or "brokerIP1" in broker.settings or same_members[_member(broker)] == 1
        yield broker if is_unique else msgspec.structs.replace(broker, host="")


def _member(broker: Broker) -> tuple[str, str]:
    return broker.group, broker.settings.get("dLegerSelfId", "")


def _host(address: str) -> str:
    return address.rpartition(":")[0]
