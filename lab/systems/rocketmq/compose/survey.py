"""Asks the running services of RocketMQ what they are, and whether they have formed their cluster."""

import asyncio
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from checkers.text.formatting import joined
from lab.plan.plan import CONTROLLER as CONTROLLER_MODE
from lab.plan.plan import DLEDGER, MASTER_SLAVE
from lab.systems.compose.drivers.interface import Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.drivers.logins import PASSWORD_HINT
from lab.systems.compose.needed_services import is_excluded
from lab.systems.compose.services import RunningService
from lab.systems.rocketmq.apache import controller_port
from lab.systems.rocketmq.compose.calls import Calls, calls_with
from lab.systems.rocketmq.compose.definitions import (
    BROKER,
    CONTROLLER,
    NAME_SERVER,
    configuration_path,
    first_access_key,
)
from lab.systems.rocketmq.compose.guarantee import (
    BROKER_KEYS,
    mode_of,
    weakest_controller_settings,
    weakest_settings,
    weakness_remarks,
)
from lab.systems.rocketmq.promise import UNCLEAN_KEY
from lab.systems.rocketmq.setting_values import with_defaults
from nodes.client.node_admin import read_settings
from nodes.client.results import CommandFailed
from nodes.remoting.client import CallError, split_address
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.frame import encode

SURVEY_S: Final = 5.0  # for one request to a JVM that has just started
PING: Final = encode(request(RequestCode.GET_KV_CONFIG, {"namespace": "brokerlab", "key": "ping"})) + encode(
    request(RequestCode.GET_MIN_OFFSET, {"topic": "TBW102", "queueId": "0"})
)
"""A cheap question for a name server, and one for a broker, since nodes of 4.x ignore what they do not know."""
_SETTINGS_REQUESTS: Final[Mapping[str, int]] = {
    BROKER: RequestCode.GET_BROKER_CONFIG,
    NAME_SERVER: RequestCode.GET_NAMESRV_CONFIG,
    CONTROLLER: controller_port.GET_CONFIG,
}
_SERVER: Final = re.compile(r"\bmq(broker|namesrv|controller)\b|rocketmq\.(broker|namesrv|controller)\.\w+Startup")
_REFUSED_KEY: Final = re.compile(r"AclException|Authentication|Authorization|signature|No accessKey", re.IGNORECASE)


@dataclass(slots=True)
class Found:
    """What one service has turned out to be. It may be several things at once; a port is 0 if it is not."""

    running: RunningService
    broker: dict[str, str] = field(default_factory=dict, repr=False)  # all properties; some are passwords
    name_server_port: int = 0
    controller_port: int = 0
    controller: dict[str, str] = field(default_factory=dict)

    def address(self, port: int | str) -> str:
        """Return ``host:port`` in this service."""
        return f"{self.running.address}:{port}"

    def is_at(self, address: str, port: int | str) -> bool:
        """Return whether ``host:port`` leads to this port of the service, directly or as a published port."""
        host, number = split_address(address)
        service = self.running.service
        is_direct = host in (self.running.address, service.name, *service.names) and number == int(port)
        return is_direct or service.published.get(number) == int(port)


async def survey_of(recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
    """See `ComposeDriver.survey`."""
    try:
        async with calls_with(first_access_key(one.service for one in running.values()), SURVEY_S) as calls:
            names = [name for name in running if name in recognized]
            found = await asyncio.gather(*(_identify(calls, running[name], recognized[name]) for name in names))
            return await _cluster_of(calls, dict(zip(names, found, strict=True)), running)
    except (CallError, CommandFailed) as error:
        raise NotReadyError(str(error)) from None


async def _identify(calls: Calls, running: RunningService, ports: Sequence[int]) -> Found:
    found = Found(running)
    for port in ports:
        role, settings = await _role_and_settings(calls, running.service.name, found.address(port))
        if role == BROKER:
            found.broker = settings
        elif role == NAME_SERVER:
            found.name_server_port = port
        elif role == CONTROLLER:
            found.controller_port = port
            found.controller = settings
    return found


async def _role_and_settings(calls: Calls, name: str, address: str) -> tuple[str, dict[str, str]]:
    """Ask a port for the settings of a broker, a name server and a controller at once, since it may ignore the wrong
    questions. The role is empty if it refuses all, as a proxy or the Raft port of a broker does."""

    async def ask(role: str, code: int) -> tuple[str, Command]:
        return role, await calls.answer(address, request(code))

    questions = [asyncio.create_task(ask(role, code)) for role, code in _SETTINGS_REQUESTS.items()]
    try:
        for question in asyncio.as_completed(questions):
            role, answer = await question
            if answer.code == ResponseCode.SUCCESS:
                return role, read_settings(answer)
            if _REFUSED_KEY.search(remark := answer.remark or ""):
                raise UnsupportedError(
                    f"{name} refuses the lab's requests ({remark.splitlines()[0][:200]}). "
                    f"With the access key and the secret key of an administrator, {PASSWORD_HINT}."
                )
        return "", {}
    finally:
        for task in questions:
            task.cancel()
        await asyncio.gather(*questions, return_exceptions=True)


async def _cluster_of(calls: Calls, found: Mapping[str, Found], running: Mapping[str, RunningService]) -> Survey:
    servers = {name: one for name, one in found.items() if one.broker or one.name_server_port or one.controller_port}
    for name, one in running.items():
        wanted = {kind for command in one.commands for match in _SERVER.findall(" ".join(command)) for kind in match}
        if is_excluded(one.service):
            continue
        if (wanted and name not in servers) or ("broker" in wanted and not servers[name].broker):
            raise NotReadyError(f"{name} runs RocketMQ, and does not answer yet")
    brokers = {name: one for name, one in servers.items() if one.broker}
    if not brokers:
        raise NotReadyError("no broker of RocketMQ answers")
    mode = _mode(brokers)
    groups = _groups(brokers)
    for group, members in groups.items():
        _check_group(mode, group, members)
    unused = await _unused_name_servers(calls, servers, brokers)
    masters = [one.broker for one in brokers.values() if mode != MASTER_SLAVE or one.broker["brokerRole"] != "SLAVE"]
    settings = weakest_settings(mode, masters)
    if mode == CONTROLLER_MODE:
        if not (controllers := [one.controller for one in servers.values() if one.controller_port]):
            raise NotReadyError("the brokers need a controller, and none answers")
        settings |= weakest_controller_settings(controllers)
    left_out = dict.fromkeys(found.keys() - servers, "it speaks RocketMQ's protocol and stores nothing, as a proxy")
    left_out |= dict.fromkeys(unused, "no broker has this name server's name and port in its namesrvAddr")
    first = next(iter(brokers.values()))
    version = (await calls.admin.broker_runtime(first.address(first.broker["listenPort"]))).get("brokerVersionDesc", "")
    return Survey(
        product=f"RocketMQ {version.removeprefix('V').replace('_', '.')}".strip(),
        members={name: _member(mode, one) for name, one in servers.items() if name not in unused},
        settings=settings,
        left_out=dict(sorted(left_out.items())),
        remarks=tuple(weakness_remarks(mode, settings, max(map(len, groups.values())))),
        partitions=len(groups),
        forwarders=tuple(sorted(found.keys() - servers)),
    )


def _mode(brokers: Mapping[str, Found]) -> str:
    modes = {mode_of(one.broker): name for name, one in brokers.items()}
    if len(modes) > 1:
        differences = joined([f"{name} in mode {mode}" for mode, name in modes.items()])
        raise UnsupportedError(f"The brokers replicate in different ways: {differences}. Test one kind at a time.")
    return next(iter(modes))


def _groups(brokers: Mapping[str, Found]) -> dict[str, dict[str, Found]]:
    groups: dict[str, dict[str, Found]] = {}
    for name, one in brokers.items():
        groups.setdefault(one.broker["brokerName"], {})[name] = one
    return groups


def _check_group(mode: str, group: str, members: Mapping[str, Found]) -> None:
    """Raise an error unless these brokers are the whole group, and can form it."""
    if mode == MASTER_SLAVE:
        masters = [name for name, one in members.items() if one.broker["brokerRole"] != "SLAVE"]
        if not masters:
            raise NotReadyError(f"{group} has slaves ({joined(list(members))}) and no master")
        if len(masters) > 1:
            raise UnsupportedError(
                f"{joined(masters)} are all masters of {group}. Give each master a brokerName of its own, and each "
                "slave brokerRole=SLAVE."
            )
    elif mode == DLEDGER:
        peers = _peers(next(iter(members.values())).broker)
        if missing := sorted(peers.keys() - {one.broker["dLegerSelfId"] for one in members.values()}):
            raise NotReadyError(f"no broker answers as {joined(missing)} of the DLedger group {group}")


async def _unused_name_servers(calls: Calls, servers: Mapping[str, Found], brokers: Mapping[str, Found]) -> list[str]:
    """Return the name servers with which no broker registers. Raises NotReadyError while a broker is in no route."""
    unused = []
    registered = set()
    for name, one in servers.items():
        if not one.name_server_port:
            continue
        table = await calls.admin.cluster_info_at(one.address(one.name_server_port))
        known = {address for _, _, _, address in table.addresses()}
        listed_here = {other for other, broker in brokers.items() if _advertised(broker.broker) in known}
        for other, broker in brokers.items():
            if other not in listed_here and _names_directly(broker, one):
                raise NotReadyError(f"{other} has not registered with {name}")
        registered |= listed_here
        if not known and not one.broker and not one.controller_port:
            unused.append(name)
    for name, one in brokers.items():
        if name not in registered:
            raise NotReadyError(f"no name server lists {name}; its namesrvAddr is {one.broker.get('namesrvAddr')!r}")
        if not one.is_at(advertised := _advertised(one.broker), one.broker["listenPort"]):
            raise UnsupportedError(
                f"{name} tells clients the address {advertised}, which is neither its own nor one of its published "
                f"ports. Set brokerIP1={one.running.service.key}, or publish that port."
            )
    return unused


def _names_directly(broker: Found, name_server: Found) -> bool:
    hosts = (name_server.running.address, name_server.running.service.name, *name_server.running.service.names)
    addresses = broker.broker.get("namesrvAddr", "").split(";")
    return any(f"{host}:{name_server.name_server_port}" in addresses for host in hosts)


def _advertised(broker: Mapping[str, str]) -> str:
    return f"{broker['brokerIP1']}:{broker['listenPort']}"


def _peers(broker: Mapping[str, str]) -> dict[str, str]:
    """Return the address of each member of a DLedger group by its id."""
    return {peer.partition("-")[0].strip(): peer.partition("-")[2] for peer in broker["dLegerPeers"].split(";") if peer}


def _member(mode: str, one: Found) -> Member:
    facts = {"configuration": configuration_path([*one.running.commands, one.running.service.argv])}
    if one.name_server_port:
        facts["name_server_port"] = str(one.name_server_port)
    if one.controller_port:
        facts |= {"controller_port": str(one.controller_port), UNCLEAN_KEY: with_defaults(one.controller)[UNCLEAN_KEY]}
    if not (broker := one.broker):
        role = NAME_SERVER if one.name_server_port else CONTROLLER
        return Member(role, one.name_server_port or one.controller_port, PING, facts)
    facts |= {"mode": mode, "group": broker["brokerName"]}
    facts |= {
        key: broker[key] for key in BROKER_KEYS if key in broker and (mode == MASTER_SLAVE or key != "brokerRole")
    }
    if mode == DLEDGER:
        raft_port = _peers(broker)[broker["dLegerSelfId"]].rpartition(":")[2].strip()
        facts |= {"raft_group": broker["dLegerGroup"], "raft_id": broker["dLegerSelfId"], "raft_port": raft_port}
    return Member(BROKER, int(broker["listenPort"]), PING, facts)
