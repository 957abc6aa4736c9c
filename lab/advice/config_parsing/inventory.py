"""Lists all topics, clients and per-node values found in a user's files, so that `lab audit` can check each of them.

A test plan itself holds only one cluster and one topic.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

from lab.advice.config_parsing.client_values import ClientValue, LibraryUse
from lab.advice.config_parsing.ledger import Unjudged
from lab.advice.config_parsing.libraries import Library
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.advice.findings.finding import ConsumerName
from lab.advice.findings.finding import Location as Location
from lab.advice.findings.setup_mistakes import MistakeKind, SetupMistake
from lab.advice.findings.unjudged_item import UnjudgedItem
from lab.plan.settings.assignments import Assignment
from lab.plan.settings.formats.entries import Part
from lab.plan.settings.formats.text_files import Place, TextFile


class Holder(NamedTuple):
    """A node, topic or client whose file has a setting, or would have it."""

    part: Part
    key: str  # among the entries of the part
    spelled: str  # in a file that lacks it


class TopicId(NamedTuple):
    """A topic, stream or queue. One whose files describe its consumers has an id for each of them."""

    name: str
    consumer: str = ""

    def __str__(self) -> str:
        return ConsumerName.of(self.name, self.consumer) if self.consumer else self.name


class Description(NamedTuple):
    """What tells a topic or a consumer apart from all others, also in another version of the files."""

    key: tuple[str, ...]  # its full name; empty if it is only called after its file
    part: Part  # its settings
    routes: frozenset[str] = frozenset()  # a checksum of each thing that brings it messages, such as a binding
    is_assumed: bool = False  # no file describes it, and it stands for those that a policy matches
    unread: frozenset[str] = frozenset()  # as of a `Client`
    needs_consumer: bool = False  # it keeps no message while it has none
    filters: frozenset[str] = frozenset()  # those of its consumers, if it deletes messages that they miss


@dataclass(frozen=True, slots=True, eq=False)
class Client:
    """A producer or a consumer whose files do not tell its topics, so that it is judged with each of them."""

    side: str  # "producer" or "consumer"
    name: str  # its client id or group, if the files give one
    part: Part  # its settings
    signature: Hashable  # equal values mean equal settings
    is_assumed: bool = False  # its application may not have this side
    unread: frozenset[str] = frozenset()  # the settings whose values cannot be read, and which `part` lacks
    library: Library | None = None
    values: tuple[ClientValue, ...] = ()  # those that only the audit lays over the settings of `part`
    is_implied: bool = False  # no key of its file is for this side, so source code may tell whether it exists
    is_in_code: bool = False  # no file of settings describes it, and `part` is empty


class Guess(StrEnum):
    """What a reader chooses where no file and no option states it. A vendor's default is no guess."""

    VERSION = "version"
    NODES = "number of nodes"
    COORDINATORS = "number of coordinators"  # Sentinels, or the servers of ZooKeeper
    MODE = "mode"
    CLIENT = "client"
    TOPIC = "topic"
    ADMISSION = "admission"  # that the nodes admit each other, where the files do not show otherwise


class RefusedLine(NamedTuple):
    """A line of a server's file with which that server does not start."""

    place: Place
    problem: str  # a clause

    def __str__(self) -> str:
        return f"{self.place}: the server does not start with this line: {self.problem}"


class NodeValue(NamedTuple):
    """A value in which nodes may differ, such as a folder. If it is a default, the place has no line."""

    key: str
    value: str
    place: Place


class ReplicaZones(NamedTuple):
    """The zone of each replica of a partition or a stream, as a dump shows them."""

    title: str  # "partition 0"
    zones: tuple[str, ...]
    place: Place

    @property
    def shares(self) -> tuple[int, ...]:
        """How many replicas each zone has, the fullest first."""
        return tuple(count for _, count in Counter(self.zones).most_common())


@dataclass(slots=True)
class Unbuilt:
    """The user's values that the lab's cluster does not get."""

    left_out: list[Assignment] = field(default_factory=list)  # the claims of the audit take them into account
    unjudged: list[Unjudged] = field(default_factory=list)
    disagreements: list[list[Assignment]] = field(default_factory=list)  # the values of files that differ in a setting
    is_buildable: bool = True
    mistakes: list[SetupMistake] = field(default_factory=list)  # the cluster gets only those with node values

    @property
    def lacks_nodes(self) -> bool:
        """Whether settings ask for more replicas than there are nodes. They are judged with that lower number."""
        return any(mistake.kind is MistakeKind.TOO_FEW_NODES for mistake in self.mistakes)

    def copy(self) -> Unbuilt:
        """Return lists that can grow apart from these."""
        values = [*self.left_out], [*self.unjudged], [*self.disagreements]
        return Unbuilt(*values, self.is_buildable, [*self.mistakes])


class TopicReading(NamedTuple):
    """The settings of a cluster together with those of one topic."""

    cluster: Mapping[str, Any]  # the table of a plan
    assignments: Sequence[Assignment]
    origins: Mapping[str, Sequence[Location]]
    unbuilt: Unbuilt
    mistakes: Sequence[str]
    holders: Mapping[str, Sequence[Holder]]
    library: str | None  # of the clients, unless it is the usual one


ReadTopic = Callable[[TopicId | None, Sequence[Client] | None], TopicReading]
"""Takes a topic, or None for the defaults, and its clients, or None for all of them together."""


@dataclass(slots=True)
class Inventory:
    """All topics, and what the files say about single nodes."""

    noun: str = "topic"
    topics: Mapping[TopicId, Hashable] = field(default_factory=dict)  # equal values mean equal settings
    tried: TopicId | None = None  # the one that the lab builds
    read_topic: ReadTopic | None = None
    descriptions: Mapping[TopicId, Description] = field(default_factory=dict)  # of topics, and of their consumers
    clients: Sequence[Client] = ()  # only an audit has them
    libraries: Sequence[LibraryUse] = ()  # those of the cluster's applications
    declared_topic: ClientValue | None = None  # as of one of these; only an audit has it
    weak_topics: Sequence[ClientValue] = ()  # likewise: the settings with which their code declares weak topics
    read_lines: set[tuple[str, int]] = field(default_factory=set)  # by file; no mention names these
    has_only_clients: bool = False  # no file describes the cluster, so its servers are assumed
    guesses: dict[Guess, str] = field(default_factory=dict)
    premises: list[str] = field(default_factory=list)  # sentences about what a forecast of no loss assumes
    unbuilt: Unbuilt = field(default_factory=Unbuilt)
    stores: list[NodeValue] = field(default_factory=list)  # the folders of messages and metadata
    zones: list[NodeValue] = field(default_factory=list)  # one for the file of each broker that names its zone
    zones_by_node: dict[str, str] = field(default_factory=dict)  # by the id or name that dumps have for it
    replica_zones: dict[str, ReplicaZones] = field(default_factory=dict)  # by topic: of its most crowded partition
    spreads_replicas: bool = False  # the brokers know their zones, and put the replicas of a topic into different ones
    addresses: dict[str, list[NodeValue]] = field(default_factory=dict)  # by role; HOST:PORT or NAME@HOST
    paths: dict[str, Path] = field(default_factory=dict)  # of the user's files, by their names in results
    unwrapped: dict[str, TextFile] = field(default_factory=dict)  # the files that were made of manifests and dumps
    holders: dict[str, tuple[Holder, ...]] = field(default_factory=dict)  # by the name of a setting, for patches
    unjudged_items: list[UnjudgedItem] = field(default_factory=list)  # of the whole cluster
    unread_files: Mapping[str, str] = field(default_factory=dict)  # why, for each other file of the source
    refused_lines: list[RefusedLine] = field(default_factory=list)
    misread_lines: list[MisreadLine] = field(default_factory=list)
    nodes: object = None  # each single node, in the product's own form, if its files tell them
    hosts: dict[str, list[tuple[str, ...]]] = field(default_factory=dict)  # of these nodes, by role and then by group
    real_size: str = ""  # the numbers of these nodes as a phrase, if the plan has fewer
    overview: Sequence[str] = ()  # lines that describe these nodes
    for_programs: dict[str, str] = field(default_factory=dict)  # settings of `tried` that only users' programs need
    has_stand_in: bool = False  # the lab cannot build the topology, so the plan has one node with the user's settings

    def uses(self, library: Library) -> bool:
        """Return whether an application of the cluster has a library."""
        return any(use.library is library for use in self.libraries)

    def is_assumed(self, topic: TopicId) -> bool:
        """Return whether no file describes a topic, which only stands for those that a policy matches."""
        return topic in self.descriptions and self.descriptions[topic].is_assumed

    def name_of(self, path: Path) -> str:
        """Return what results call one of the user's files."""
        return next((name for name, known in self.paths.items() if known == path), path.name)

    def without_reader(self) -> Inventory:
        """Return the inventory for a result, which must not keep the content of the files."""
        return replace(
            self,
            read_topic=None,
            topics={},
            descriptions={},
            clients=(),
            unwrapped={},
            unread_files={},
            holders={},
            nodes=None,
            misread_lines=[],
        )


def node_values(parts: Sequence[Part], *names: str, default: str = "") -> list[NodeValue]:
    """Return for each part the first of these settings that it has, or else the default, if there is one. A value in a
    Secret is left out, since findings quote these values."""
    values = []
    for part in parts:
        entry = next((part.entries[name] for name in names if name in part.entries), None)
        if entry is not None:
            values.append(NodeValue(entry.key, entry.value, entry.file.place(entry.line)))
        elif default:
            values.append(NodeValue(names[0], default, replace(part.file.place(), line=0)))
    return [value for value in values if not value.place.is_secret]


def signature(part: Part, is_relevant: Callable[[str], object]) -> Hashable:
    """Return a value that is equal for parts that agree in all relevant settings."""
    return frozenset((name, entry.value) for name, entry in part.entries.items() if is_relevant(name))
