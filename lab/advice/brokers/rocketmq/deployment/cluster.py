"""The audit's model of a user's RocketMQ cluster: its nodes, their settings, and the hosts, disks and links they share.

It is written as TOML, which the owner can complete, and read back.
"""

import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import Struct

from lab.advice.findings.finding import Where
from lab.advice.grouping import grouped
from lab.errors import PlanError
from lab.plan.mistakes import Mistake, refusal
from lab.plan.plan import CONTROLLER, DLEDGER, MASTER_SLAVE
from lab.plan.planfile import tables_text
from lab.plan.synonyms import nearest
from lab.plan.toml_reader import BYTES_MAX, read_source
from lab.systems.rocketmq.setting_values import with_defaults
from nodes.config.rocketmq_keys import OTHER_SPELLINGS
from nodes.remoting.client import split_address

SHARED: Final = ("host", "disk", "line", "room")
"""Failure domains that several nodes may share, and that fail for all of them at once."""
SLAVE: Final = "SLAVE"
APPOINTED: Final = "APPOINTED"
"""The role of a broker whose master is appointed by controllers, whatever its configuration file says."""
_PLAN_MARK: Final = re.compile(rb"(?m)^\s*(\[(cluster|load|broker|master)\]|cluster\s*(=\s*\{|\.))")
HEAD: Final = """\
# The cluster as `lab audit` understood it. Complete what no configuration file says, then audit this file:
#   host  the machine. Nodes on the same machine have the same name here.
#   disk  the disk, volume or storage system that holds the broker's store.
#   line  the switch, uplink or provider that connects the machine.
#   room  the data centre or zone, which loses its power as a whole.
# An empty value means that nothing is shared. A disk or a line still fails together with its host.

"""


class Remark(NamedTuple):
    """Something to say about a file, a line, a container or a running node."""

    where: str
    problem: str
    is_harmless: bool = False  # it changes nothing about a loss or a failover
    change: str = ""  # how to correct it, if more can be said than that

    def __str__(self) -> str:
        return f"{self.where}: {self.problem}"

    @property
    def stored(self) -> str | list[str | bool]:
        """Its form in a topology file: a text, or all its fields if a text would lose some."""
        return [*self] if self.is_harmless or self.change else str(self)

    @classmethod
    def from_text(cls, text: str) -> Remark:
        """Read the text as which a topology file stores a remark."""
        where, _, problem = text.partition(": ")
        return cls(where, problem)


class NameServer(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One name server. ``where`` is the place in the configuration that names it."""

    address: str
    host: str = ""
    line: str = ""
    room: str = ""
    where: str = ""


class Broker(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One broker. ``members`` is the size of its DLedger group, or 0 for other groups.

    ``settings_known`` is False for a running broker that did not report its settings. ``lines`` has the line of each
    setting in ``file``, and ``ignored`` the lines of those that RocketMQ ignores, since it has no such key or cannot
    read the value. ``other_files`` names the file or option of each setting that ``file`` does not give.
    ``placeholders`` are keys whose value is filled in when the broker starts.

    ``container`` is the place that describes the broker's container, if it has one. ``folders`` says for each setting
    of a folder where that folder outlives the container, and ``own_network`` whether the container has ports of its
    own. If a folder does not outlive it, ``other_volumes`` has the place of each volume that it has elsewhere, by its
    path, and ``default_store`` says where the store is without storePathRootDir. ``is_published`` says that it
    announces the address of its host, whose ports Docker forwards to it.

    Of a running cluster, ``connected`` is how many replicas are connected to this master, if it tells, and ``lacks``
    how many bytes of its master's log this replica did not copy while it was watched.
    """

    group: str
    id: int
    address: str
    host: str = ""
    disk: str = ""
    line: str = ""
    room: str = ""
    cluster: str = "DefaultCluster"
    role: str = "ASYNC_MASTER"
    members: int = 0
    version: str = ""
    name_servers: tuple[str, ...] = ()
    file: str = ""
    settings: dict[str, str] = {}
    settings_known: bool = msgspec.field(default=True, name="told")
    lines: dict[str, int] = {}
    ignored: dict[str, int] = {}
    other_files: dict[str, str] = {}
    placeholders: tuple[str, ...] = ()
    container: str = ""
    folders: dict[str, str] = {}
    default_store: str = ""
    other_volumes: dict[str, str] = {}
    own_network: bool = False
    is_published: bool = False
    connected: int | None = None
    lacks: int = 0

    @property
    def release(self) -> tuple[int, ...]:
        """The release that the broker runs, such as (4, 9, 7). Empty if it is unknown."""
        return release_numbers(self.version)

    @property
    def values(self) -> dict[str, str]:
        """Its settings, together with the declared defaults of its release."""
        return with_defaults(self.settings, self.release)

    @property
    def is_4(self) -> bool:
        """Whether the broker runs a release before 5.0. An unknown release counts as 5.x."""
        return bool(self.release) and self.release < (5,)

    @property
    def name(self) -> str:
        """The broker's name in reports: its group and its id."""
        return f"{self.group}/{self.id}"

    @property
    def has_misread_name(self) -> bool:
        """Whether RocketMQ has read a comment or a blank as a part of its brokerName."""
        is_written = "brokerName" in self.lines and "brokerName" not in self.placeholders
        return is_written and any(character == "#" or character.isspace() for character in self.group)

    @property
    def shown_group(self) -> str:
        """Its brokerName for a sentence, in quotes if it would otherwise read as prose."""
        return f'"{self.group}"' if self.has_misread_name else self.group

    @property
    def shown_address(self) -> str:
        """Its address for a reader. A broker that announces none is named after its file, and its port would then look
        like a line of that."""
        host, _, port = self.address.rpartition(":")
        return f"{host} on port {port}" if self.file and host.startswith(self.file) else self.address

    @property
    def master(self) -> bool:
        """Whether the broker starts as master. Members of a DLedger group, and brokers whose master is appointed by
        controllers, do not."""
        return not self.members and self.role not in (SLAVE, APPOINTED)

    @property
    def mode(self) -> str:
        """The name of the mode in which its group replicates."""
        return CONTROLLER if self.appointed else DLEDGER if self.members else MASTER_SLAVE

    @property
    def appointed(self) -> bool:
        """Whether controllers appoint the master of this broker's group."""
        return self.role == APPOINTED

    def place(self, key: str) -> Where:
        """Return the file and line of a setting, or that it is not set."""
        line = self.lines.get(key) or next((self.ignored[word] for word in self.ignored if spelled(word) == key), 0)
        file = self.other_files.get(key, self.file)
        if line:
            return Where(f"{file}:{line}", file, line)
        if key in self.settings:
            return Where(f"{self.other_files.get(key, self.address)}: {key}={self.settings[key]}", file)
        return Where(f"{file or self.address}: {key} is not set", file, is_unset=True)

    def where(self, key: str) -> str:
        """Return the place of a setting as text."""
        return self.place(key).text


class Client(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The configuration of an application that uses the cluster. ``is_tentative`` says that its addresses may not be in
    effect, as the default of a placeholder."""

    name_servers: tuple[str, ...]
    where: str = ""
    is_tentative: bool = False


class Unread(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A file, container or resource that is about brokers and that the audit did not read.

    ``advice`` says how to get it audited. Without advice it configures no broker, and the audit is complete without it.
    """

    where: str
    what: str
    advice: str = ""


class DeployedCluster(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """All nodes of the cluster, and remarks about them.

    ``doubts`` are about lines that RocketMQ ignores or reads in another way than they seem to mean. ``silent`` is about
    running nodes that did not answer or did not report their settings.

    ``name_server_pods`` and ``controllers`` are the numbers that a deployment tells, in which one address may stand for
    several pods; 0 if it tells none. Operators and dumps give the settings, and do not tell all addresses and folders.
    """

    name_server: tuple[NameServer, ...] = ()
    broker: tuple[Broker, ...] = ()
    client: tuple[Client, ...] = ()
    doubts: tuple[Remark, ...] = ()
    silent: tuple[Remark, ...] = ()
    unread: tuple[Unread, ...] = ()
    name_server_pods: int = 0
    unlisted_name_servers: int = 0  # how many more of them run than the brokers have addresses
    has_cluster_ip: bool = False  # the brokers' address is that of a Service, for which DNS does not list the pods
    controllers: int = 0
    tells_addresses: bool = True

    @property
    def groups(self) -> dict[str, list[Broker]]:
        """The brokers by group, masters first."""
        ordered = sorted(self.broker, key=lambda broker: (broker.group, not broker.master, broker.id, broker.address))
        return grouped(ordered, lambda broker: broker.group)


TABLES: Final[dict[str, type[Struct]]] = {
    "name_server": NameServer, "broker": Broker, "client": Client, "unread": Unread,
}  # fmt: skip
_REMARKS: Final = ("doubts", "silent")


def write_cluster(cluster: DeployedCluster) -> str:
    """Return the topology as TOML, for its owner to complete."""
    remarks = {key: [remark.stored for remark in getattr(cluster, key)] for key in _REMARKS}
    return HEAD + tables_text(msgspec.to_builtins(cluster) | remarks)


def is_topology(path: Path) -> bool:
    """Return whether a file was written by `write_cluster`, whatever its name is. Its settings look like those of a
    broker's own file, and its ending may be that of a plan."""
    if not path.is_file():
        return False
    try:
        with path.open("rb") as file:
            content = file.read(BYTES_MAX)
    except OSError as error:
        raise PlanError(f"cannot read {path}: {error.strerror}") from None
    return (path.suffix.lower() == ".toml" or b"\n[[broker]]" in content) and not _PLAN_MARK.search(content)


def read_cluster(path: Path) -> DeployedCluster:
    """Read a topology that `write_cluster` wrote and its owner may have completed. Raises PlanError."""
    source = read_source(path, "topology")
    if source.mistakes:
        raise refusal(source.mistakes, source)
    try:
        cluster = msgspec.convert(_with_remarks(source.tables), DeployedCluster, strict=True)
    except msgspec.ValidationError as error:
        raise refusal([_mistake(error)], source) from None
    if not cluster.broker:
        raise PlanError(f"{path} names no [[broker]]")
    return cluster


def _with_remarks(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the tables of a topology file with its remarks as values. What is malformed stays, to be refused."""
    tables = dict(stored)
    for key in _REMARKS:
        if isinstance(tables.get(key), list):
            tables[key] = [Remark.from_text(text) if isinstance(text, str) else text for text in tables[key]]
    return tables


def _mistake(error: msgspec.ValidationError) -> Mistake:
    """Return the mistake that msgspec reports, with its place, which msgspec writes as `$.broker[0].id`."""
    reason, _, path = str(error).partition(" - at `$")
    place = tuple(int(number) if number else key for key, number in re.findall(r"(\w+)|\[(\d+)\]", path))
    unknown = re.search("unknown field `(.*)`", reason)
    if unknown is None:
        return Mistake(f"this is not a topology of `lab audit`: {reason[:1].lower()}{reason[1:]}", place)
    kind = TABLES[str(place[0])] if place else DeployedCluster
    unknown_key_text = f"unknown key {unknown[1]!r}{nearest(unknown[1], kind.__struct_encode_fields__)}"
    return Mistake(
        unknown_key_text if place else f"this is not a topology of `lab audit`: {unknown_key_text}",
        (*place, unknown[1]),
    )


def stored_place(text: str) -> Where:
    """Return the single place that a topology stores as FILE, FILE:LINE or "FILE: what it lacks"."""
    file, _, line = text.rpartition(":")
    return Where(text, file, int(line)) if file and line.isdecimal() else Where(text, text.partition(": ")[0])


def name_servers(addresses: Iterable[tuple[str, str]]) -> tuple[NameServer, ...]:
    """Return each name server once, with the first place that names it."""
    first_places: dict[str, str] = {}
    for address, where in addresses:
        first_places.setdefault(address, where)
    return tuple(
        NameServer(address=address, host=host_of(address), where=where)
        for address, where in sorted(first_places.items())
    )


def release_numbers(version: str) -> tuple[int, ...]:
    """Return the numbers of a release that is written as `5.3.3` or `V5_3_3`. Empty for other texts."""
    match = re.match(r"[vV]?(\d+)(?:[._](\d+))?(?:[._](\d+))?", version)
    return tuple(int(number) for number in match.groups() if number) if match else ()


def host_of(address: str) -> str:
    """Return the host of an address. It is empty for a loopback address, which does not identify a machine."""
    try:
        host = split_address(address)[0]
    except ValueError:
        host = address
    return "" if loopback(host) else host


def loopback(host: str) -> bool:
    """Return whether this is an address under which a machine reaches only itself."""
    return host.startswith("127.") or host in ("localhost", "::1", "0.0.0.0", "::")


def spelled(key: str) -> str:
    """Return a key as RocketMQ spells it."""
    return OTHER_SPELLINGS.get(key, key)


def by_domain(nodes: Iterable[Any], domain: str) -> dict[str, list[Any]]:
    """Group nodes by the host, disk, line or room that they share."""
    return grouped((node for node in nodes if getattr(node, domain, "")), lambda node: getattr(node, domain))
