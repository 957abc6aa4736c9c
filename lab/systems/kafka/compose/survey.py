"""Asks running Kafka brokers for their ids, listeners and settings, and finds their controllers or their ZooKeeper."""

import base64
import contextlib
import hashlib
import hmac
import re
import secrets
import socket
import struct
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from checkers.text.formatting import many
from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.resolved import Context, Resolved
from lab.systems.compose.drivers.interface import Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.drivers.logins import PASSWORD_HINT, Login
from lab.systems.compose.drivers.probing import first_answer, proxies, require_twins, service_at
from lab.systems.compose.services import RunningService, Service
from lab.systems.interface.versions import version_numbers
from lab.systems.kafka.compose import requests
from lab.systems.kafka.compose.first_bytes import API_VERSIONS, TLS_ALERT
from lab.systems.kafka.compose.passwords import logins
from lab.systems.kafka.features import FINALIZED, feature_levels
from lab.systems.kafka.log_limits import UNREADABLE_CODECS
from lab.systems.kafka.protocol import (
    DESCRIBE_CONFIGS,
    SERVER_RESOURCE,
    TOPIC_RESOURCE,
    active_controller,
    api_keys,
    request,
)
from lab.systems.kafka.settings import (
    BROKER,
    CONTROLLER,
    DECLARED,
    FACTOR,
    FAILOVER_TIMERS,
    FEATURES,
    FLUSH,
    MIN_IN_SYNC,
    REPLICAS,
    UNCLEAN,
    ZOOKEEPER_SESSION,
    caps_min_in_sync,
    is_on,
)
from lab.systems.system_files.api import Node, Settings

PROGRAM: Final = r"java|kafka|redpanda"
SURVEYED: Final = (FACTOR, MIN_IN_SYNC, UNCLEAN, FLUSH, *FAILOVER_TIMERS)  # those from which the promise follows
LOWEST_COUNTS: Final = (FACTOR, MIN_IN_SYNC)  # of the other settings the highest is the weakest
TOPICS_MAX: Final = 1000  # whose settings are compared
ZOOKEEPER_PING: Final = b"srvr"  # the one command that is always allowed
ZOOKEEPER_PORT: Final = 2181
LOOPBACK: Final = ("localhost", "127.0.0.1", "0.0.0.0")
SHARE_GROUP_DESCRIBE: Final = 77  # a request that brokers offer from 4.1 on


@dataclass(frozen=True)
class _Listener:
    """A listener of a broker on which the lab is let in."""

    node: Node
    login: str  # a mechanism and the number of one of the service's logins, as "PLAIN 0"; empty without SASL
    cluster: requests.ClusterMetadata


@dataclass(frozen=True)
class _Broker:
    id: int
    settings: Mapping[str, str]
    admin: _Listener  # on which the lab may read the settings
    listeners: Sequence[_Listener]


def access(service: Service, port: int, login: str) -> dict[str, Any]:
    """Return what the shipped system's own requests need to reach a listener."""
    if not login:
        return {"port": port}
    mechanism, number = login.split()
    return {"port": port, "log_in": partial(log_in, mechanism, logins(service)[int(number)])}


def survey(recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
    """See `ComposeDriver.survey`. Of several clusters, the one with the most brokers is tested."""
    require_twins(recognized, running)
    left_out = proxies(recognized, running, PROGRAM)
    forwarders = tuple(left_out)
    brokers = {}
    controller_ports = {}
    try:
        for name in (name for name in running if name in recognized and name not in left_out):
            broker, port = _broker_or_controller(running[name], recognized[name])
            if broker is not None:
                brokers[name] = broker
            else:
                controller_ports[name] = port
    except struct.error:
        raise NotReadyError("a broker's answer was cut short") from None
    if not brokers:
        raise NotReadyError("only controllers answer, and no broker")
    largest = Counter(one.admin.cluster.id for one in brokers.values()).most_common(1)[0][0]
    left_out |= {name: "it is in another cluster" for name, one in brokers.items() if one.admin.cluster.id != largest}
    brokers = {name: one for name, one in brokers.items() if name not in left_out}
    ids = {one.id for one in brokers.values()}
    first = next(iter(brokers.values()))
    for name, one in brokers.items():
        if set(one.admin.cluster.brokers) != ids:
            raise NotReadyError(f"{name} knows the brokers {sorted(one.admin.cluster.brokers)}; {sorted(ids)} answer")
    others = _zookeepers(first, running) or _controllers(first, brokers, controller_ports, running)
    left_out |= dict.fromkeys(controller_ports.keys() - others.keys(), "it is not a voter of this cluster")
    entrances, entrance_remark = _entrances(brokers, running)
    members = others | {name: _member(one, entrances[name]) for name, one in brokers.items()}
    version = _version(first, running)
    settings = _weakest([one.settings for one in brokers.values()], _of_controllers(first, others, running), version)
    settings |= _features(first, version)
    topic_settings, topic_remark = _topic_settings(first, settings, len(brokers), version)
    remarks = [entrance_remark]
    if ZOOKEEPER_SESSION in settings and any(running[name].service.restart == "no" for name in brokers):
        remarks.append(
            "A broker exits if it starts before its last session with ZooKeeper has expired. The lab then starts it "
            "again; your file does so only with `restart: on-failure`."
        )
    return Survey(
        f"Kafka {version}", {name: members[name] for name in running if name in members}, settings | topic_settings,
        left_out, tuple(remarks), topic_remark=topic_remark, forwarders=forwarders,
    )  # fmt: skip


def _node(running: RunningService, port: int, login: str = "") -> Node:
    service = running.service
    return Node(service.name, running.address, Path(), Path(), {}, Settings(), access=access(service, port, login))


def _broker_or_controller(running: RunningService, ports: Sequence[int]) -> tuple[_Broker | None, int]:
    """Return the broker in a service, or else None and the port of its controller."""
    name = running.service.name
    clear = [port for port in ports if not first_answer(running.address, port, API_VERSIONS).startswith(TLS_ALERT)]
    for_clients = [port for port in clear if requests.PRODUCE in api_keys(_node(running, port))]
    if not for_clients:
        if len(clear) < len(ports):
            raise UnsupportedError(f"{name} takes only TLS, which the lab's Kafka client does not use; add a listener "
                                   "with PLAINTEXT or SASL_PLAINTEXT")  # fmt: skip
        return None, clear[0]
    listeners = [one for port in for_clients if (one := next(_admitted(running, port), None))]
    for listener in sorted(listeners, key=lambda one: bool(one.login)):
        if listener.cluster.id.startswith("redpanda"):
            raise UnsupportedError(
                f"{name} is Redpanda, which promises other things than Kafka; it needs a system file"
            )
        with contextlib.suppress(PermissionError):
            for number in listener.cluster.brokers:
                if (settings := requests.settings(listener.node, SERVER_RESOURCE, str(number))) is not None:
                    return _Broker(number, settings, listener, listeners), 0
            raise NotReadyError(f"{name} has not joined its cluster yet")
    raise UnsupportedError(f"the definition of {name} has no user who may read the broker's settings; {PASSWORD_HINT}")


def _admitted(running: RunningService, port: int) -> Iterator[_Listener]:
    """Yield a listener with each login that it accepts. One with SASL closes a connection that does not log in."""
    numbers = range(len(logins(running.service)))
    for login in ("", *(f"{mechanism} {number}" for number in numbers for mechanism in MECHANISMS)):
        node = _node(running, port, login)
        with contextlib.suppress(PermissionError, ConnectionError):
            yield _Listener(node, login, requests.cluster(node))


def _zookeepers(broker: _Broker, running: Mapping[str, RunningService]) -> dict[str, Member]:
    """Return the ensemble that a broker names, with the servers that it leaves out; none in KRaft mode."""
    if broker.settings.get("process.roles"):
        return {}
    named = {}
    for server in broker.settings.get("zookeeper.connect", "").partition("/")[0].split(","):
        host, _, port = server.strip().partition(":")
        if (name := service_at(host, running)) is None:
            raise NotReadyError(f"the brokers use the ZooKeeper at {host}, which is not a running service of the file")
        named[name] = int(port or ZOOKEEPER_PORT)
    images = {running[name].service.image for name in named}
    members = {}
    for name, one in running.items():
        if one.service.image not in images or any("kafka.Kafka" in command for command in one.commands):
            continue
        ports = [port for port in (named.get(name), ZOOKEEPER_PORT, *named.values()) if port and port in one.ports]
        answer = first_answer(one.address, ports[0], ZOOKEEPER_PING) if ports else b""
        if b"Mode: " in answer:
            members[name] = Member("zookeeper", ports[0], ZOOKEEPER_PING)
        elif name in named or b"ZooKeeper" in answer:
            raise NotReadyError(f"the ZooKeeper in {name} does not serve yet")
    return members


def _controllers(
    broker: _Broker, brokers: Mapping[str, _Broker], ports: Mapping[str, int], running: Mapping[str, RunningService]
) -> dict[str, Member]:
    """Return the controllers that are no brokers."""
    listed = broker.settings.get("controller.quorum.voters", "")
    hosts = {service_at(host, running) or host for host in re.findall(r"@([^,]+):\d+", listed) if host not in LOOPBACK}
    if missing := sorted(hosts - brokers.keys() - ports.keys()):
        raise NotReadyError(f"the controller {missing[0]} does not answer")
    members = {}
    for name in hosts & ports.keys() if listed else ports:
        if any(port != ports[name] and _serves_clients(running[name], port) for port in running[name].ports):
            raise NotReadyError(f"the broker in {name} is still starting")
        members[name] = Member("controller", ports[name], API_VERSIONS, _controller_login(running[name], ports[name]))
    return members


def _serves_clients(running: RunningService, port: int) -> bool:
    answer = first_answer(running.address, port, API_VERSIONS)
    return answer[4:10] == b"\0\0\0\1\0\0" and requests.PRODUCE in api_keys(_node(running, port))


def _controller_login(running: RunningService, port: int) -> dict[str, str]:
    """Return the login with which a controller says whether it is the active one; nothing if none works."""
    numbers = range(len(logins(running.service)))
    for login in ("", *(f"{mechanism} {number}" for number in numbers for mechanism in MECHANISMS)):
        with contextlib.suppress(PermissionError, ConnectionError):
            active_controller(_node(running, port, login))
            return {"login": login}
    return {}


def _entrances(
    brokers: Mapping[str, _Broker], running: Mapping[str, RunningService]
) -> tuple[dict[str, _Listener], str]:
    """Return the listener of each broker that the lab's clients use, and a sentence about it. That is the one for
    programs on the user's machine if all brokers publish one, and else the one for other containers."""

    def is_outer(name: str, listener: _Listener) -> bool:
        host, port = listener.cluster.brokers.get(brokers[name].id, ("", 0))
        return host in LOOPBACK and running[name].service.published.get(port) == listener.node.access["port"]

    def is_inner(name: str, listener: _Listener) -> bool:
        return service_at(listener.cluster.brokers.get(brokers[name].id, ("", 0))[0], running) is not None

    for fits, whose in ((is_outer, "programs on this machine"), (is_inner, "other containers")):
        fitting = {name: [one for one in broker.listeners if fits(name, one)] for name, broker in brokers.items()}
        # All brokers tell the same addresses for one listener, and a client that begins on it stays on it.
        for first in next(iter(fitting.values())):
            same = {
                name: one
                for name, some in fitting.items()
                for one in some
                if one.cluster.brokers == first.cluster.brokers
            }
            if len(same) == len(brokers):
                return same, f"The lab's clients use the listener that the brokers advertise to {whose}."
    name, broker = next(iter(brokers.items()))
    raise UnsupportedError(
        f"no listener without TLS is advertised by all brokers under the name of a service or as a published port of "
        f"localhost, so no client reaches them; {name} advertises {broker.settings.get('advertised.listeners')}"
    )


def _member(broker: _Broker, entrance: _Listener) -> Member:
    host, port = entrance.cluster.brokers[broker.id]
    facts = {
        "id": str(broker.id),
        "login": broker.admin.login,
        "client_login": entrance.login,
        "client_port": str(port if host in LOOPBACK else entrance.node.access["port"]),
        "is_published": str(host in LOOPBACK),
        "is_voter": str("controller" in broker.settings.get("process.roles", "")),
    }
    return Member("broker", broker.admin.node.access["port"], API_VERSIONS, facts)


def _version(broker: _Broker, running: Mapping[str, RunningService]) -> str:
    """Return the version in the names of the jars. No request tells it, so else it is inferred from what is offered."""
    words = " ".join(word for command in running[broker.admin.node.name].commands for word in command)
    if found := re.search(r"kafka-clients-(\d+\.\d+\.\d+)\.jar", words):
        return found[1]
    if found := re.match(r"[0-3]\.\d+", broker.settings.get("inter.broker.protocol.version", "")):
        return found[0]
    return "4.1" if SHARE_GROUP_DESCRIBE in api_keys(broker.admin.node) else "4.0"


def _of_controllers(
    broker: _Broker, members: Mapping[str, Member], running: Mapping[str, RunningService]
) -> list[dict[str, str]]:
    """Return the settings of those separate controllers that tell them, as they do from 3.7 on when asked with their
    id. In a dynamic quorum, only the id of the active one is known."""
    voters = re.findall(r"(\d+)@", broker.settings.get("controller.quorum.voters", ""))
    found = []
    for name, member in members.items():
        if member.role != CONTROLLER or "login" not in member.facts:
            continue
        node = _node(running[name], member.port, member.facts["login"])
        if DESCRIBE_CONFIGS not in api_keys(node):
            continue
        ids = voters or [active_controller(node)]
        with contextlib.suppress(PermissionError):
            answers = [requests.settings(node, SERVER_RESOURCE, str(one)) for one in ids if one is not None]
            found += [settings for settings in answers if settings is not None]
    return found


def _features(broker: _Broker, version: str) -> dict[str, str]:
    """Return the levels of the declared features, none of which exists before 4.0."""
    if version_numbers(version) < (4, 0):
        return {}
    levels = feature_levels(broker.admin.node, FINALIZED)
    return {name: str(levels.get(name, 0)) for name in FEATURES}


def _weakest(
    brokers: Sequence[Mapping[str, str]], controllers: Sequence[Mapping[str, str]], version: str
) -> dict[str, str]:
    """Return the settings from which the promise follows, each with its weakest value in the role that decides. The
    brokers tell the min.insync.replicas in force, whichever role it comes from."""
    roles = {BROKER: len(brokers), CONTROLLER: len(controllers)}
    defaults = Resolved(DECLARED, (), Context(version=version_numbers(version), roles=roles, configures_servers=False))
    settings = {}
    for key in SURVEYED if brokers[0].get("process.roles") else (*SURVEYED, ZOOKEEPER_SESSION):
        nodes = controllers if defaults.deciding_role(key) == CONTROLLER and key != MIN_IN_SYNC else brokers
        values = [node.get(key, defaults.get(key)) for node in nodes]
        values.sort(key=lambda value: (value != "false", len(value), value))
        settings[key] = values[0 if key in LOWEST_COUNTS else -1]
    codecs = {one.get("compression.type", "producer") for one in brokers} & set(UNREADABLE_CODECS)
    if codecs:  # the lab cannot read single replicas with these
        settings["compression.type"] = min(codecs)
    return settings


def _strength(topic: Mapping[str, str], brokers: Mapping[str, str]) -> tuple[bool, bool, int]:
    """Return a key that sorts the topics which promise least to the front, from their own and the brokers' settings."""
    values = Resolved(DECLARED, assignments_in({"broker": brokers, "topic": topic}))
    return values.has(FLUSH, "1"), not is_on(values, UNCLEAN), int(values[MIN_IN_SYNC])


def _topic_settings(
    broker: _Broker, settings: Mapping[str, str], count: int, version: str
) -> tuple[dict[str, str], str]:
    """Return the settings of the lab's topic and a sentence about them. It is like the weakest of the user's
    topics with the fewest replicas, or else like one that is created without any settings."""
    if existing := broker.admin.cluster.replicas:
        fewest = min(existing.values())
        names = [name for name in sorted(existing) if existing[name] == fewest][:TOPICS_MAX]
        given = {name: requests.settings(broker.admin.node, TOPIC_RESOURCE, name) or {} for name in names}
        name = min(names, key=lambda name: _strength(given[name], settings))
        own = {f"topic.{key}": value for key, value in given[name].items() if DECLARED[f"topic.{key}"].deciding}
        return {
            REPLICAS: str(existing[name]),
            **own,
        }, f"The lab's topic has {many(existing[name], 'replica')}, as {name} has."
    replicas, in_sync = (min(count, int(settings[key])) for key in LOWEST_COUNTS)
    if replicas < in_sync and not caps_min_in_sync(version_numbers(version)):
        remark = (
            f"The lab's topic has {many(in_sync, 'replica')}, since one with the default of {replicas} takes no sends."
        )
        return {REPLICAS: str(in_sync)}, remark
    remark = f"The lab's topic has {many(replicas, 'replica')}, because {FACTOR}={settings[FACTOR]}."
    if replicas < min(count, 3):
        remark += f" If your application creates topics with more, add --set {REPLICAS}={min(count, 3)}."
    return {}, remark


# --- Logs in on a connection for the lab's own requests, which the client library cannot send to one certain broker.

MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
ANSWER_BYTES_MAX: Final = 65_536
SASL_HANDSHAKE = 17
SASL_AUTHENTICATE = 36


def log_in(mechanism: str, login: Login, link: socket.socket) -> None:
    """Authenticate a new connection. Raises PermissionError if the broker refuses the mechanism or the password."""
    _exchange(link, SASL_HANDSHAKE, 1, struct.pack(">h", len(mechanism)) + mechanism.encode())
    if mechanism == "PLAIN":
        _authenticate(link, f"\0{login.user}\0{login.password}")
        return
    digest = mechanism.removeprefix("SCRAM-").replace("-", "").lower()  # RFC 5802
    first = f"n={login.user.replace('=', '=3D').replace(',', '=2C')},r={secrets.token_hex(16)}"
    challenge = _authenticate(link, f"n,,{first}")
    fields = {part[0]: part[2:] for part in challenge.split(",")}
    salted = hashlib.pbkdf2_hmac(digest, login.password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    key = hmac.digest(salted, b"Client Key", digest)
    final = f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.new(digest, key).digest(), f"{first},{challenge},{final}".encode(), digest)
    proof = bytes(left ^ right for left, right in zip(key, signature, strict=True))
    _authenticate(link, f"{final},p={base64.b64encode(proof).decode()}")


def _authenticate(link: socket.socket, message: str) -> str:
    answer = _exchange(link, SASL_AUTHENTICATE, 0, struct.pack(">i", len(message.encode())) + message.encode())
    return answer[2 + max(0, int.from_bytes(answer[:2], signed=True)) + 4 :].decode()  # behind an error text and a size


def _exchange(link: socket.socket, key: int, version: int, body: bytes) -> bytes:
    """Return the answer to a request behind its error code."""
    link.sendall(request(key, version, body))
    with link.makefile("rb") as stream:
        answer = stream.read(min(int.from_bytes(stream.read(4)), ANSWER_BYTES_MAX))
    if len(answer) < 6:
        raise ConnectionError("the broker closed the connection during the login")
    if error := int.from_bytes(answer[4:6]):
        raise PermissionError(f"the broker refused the login with the error code {error}")
    return answer[6:]
