"""`Remedy`: a change of settings or topology that would prevent a message loss, and the sentences that recommend it.

The brokers' guarantees, the explanations of a verdict, the known defects and the advice of `lab assess` all use it.
"""

from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from enum import StrEnum, auto
from typing import Final

import msgspec

VERSION_OPTION: Final = "--version"
CLIENT_OPTION: Final = "--client"
ROLE_OPTION: Final = "--role"
MODE: Final = "mode"
REPLICAS: Final = "replicas"
GROUPS: Final = "groups"
ZONES: Final = "zones"
SPREAD: Final = {f"--{ZONES}": "3"}
"""The flat form of the advice to spread the nodes evenly. It changes no plan, but which nodes fail together."""
COUNTS: Final = (REPLICAS, GROUPS, "namesrvs")
ROLE: Final = "role."
"""Precedes the name of a further role in the topology of a remedy."""


class ChangeKind(StrEnum):
    """What a change applies to."""

    SERVER = auto()
    TOPIC = auto()
    APPLICATION = auto()
    TOPOLOGY = auto()


def is_of_topology(key: str) -> bool:
    """Return whether a key of the flat form changes the mode or a number of nodes."""
    return key.startswith("--") and (key[2:] in (MODE, ZONES, *COUNTS) or key[2:].startswith(ROLE))


def topology_phrase(key: str, value: str, *, has_groups: bool = False) -> str:
    """Return one entry of a remedy's topology for a sentence about a cluster that may have several broker groups."""
    if key == MODE:
        return f"the mode {value}"
    nouns = {REPLICAS: "broker node", GROUPS: "broker group", "namesrvs": "name server", ZONES: "availability zone"}
    where = " in each group" if has_groups and key == REPLICAS else ""
    nouns |= {f"{ROLE}controller": "dedicated controller"}  # brokers may be controllers, too
    return f"{value} {nouns.get(key, key.removeprefix(ROLE))}{'' if value == '1' else 's'}{where}"


def topology_step(key: str, value: str, present: str | None = None, *, has_groups: bool = False) -> str:
    """Return a sentence that tells an operator to make the change of the topology with this key of the flat form."""
    name = key.removeprefix("--")
    if name == MODE:
        return f"Migrate the cluster to the mode {value}."
    phrase = topology_phrase(name, value, has_groups=has_groups)
    if name == ZONES:
        masters = " the masters of the groups," if has_groups else ""
        return f"Spread each message's replicas,{masters} and the nodes that vote, evenly over {phrase}."
    instead = f" instead of {present}" if present else ""
    return f"Run {phrase}{instead}, on separate machines and if possible in separate zones."


class Remedy(msgspec.Struct, frozen=True, omit_defaults=True):
    """Settings, a topology, a version of the servers and a client library that together avoid a loss. It is false if it
    has none of them, which means that no remedy is known."""

    settings: dict[str, str] = msgspec.field(default_factory=dict)
    """By the names under which --set takes them."""
    because: str = ""
    """Ends a sentence, and says why the loss is possible now. Without it, the sentence names the run's values of the
    settings."""
    copies: int | None = None
    """How many replicas have an acknowledged message without the remedy, if these are fewer than its group's."""
    version: str = ""
    """As --version takes it."""
    client: str = ""
    """As --client takes it."""
    topology: dict[str, str] = msgspec.field(default_factory=dict)
    """The "mode", and the numbers of "replicas" (the brokers of each group), "groups", "namesrvs" and "role.NAME". In
    the flat form, each of these keys begins with two hyphens."""
    drawback: str = ""
    """A sentence for those who repeat a run with its settings, if a production cluster needs more than these."""

    def __bool__(self) -> bool:
        return bool(self.settings or self.topology or self.version or self.client)

    @property
    def counts(self) -> dict[str, int]:
        """The numbers of its topology that are keys of a plan's [cluster]."""
        return {key: int(value) for key, value in self.topology.items() if key in COUNTS}

    @property
    def roles(self) -> dict[str, int]:
        """The numbers of nodes of further roles."""
        return {key.removeprefix(ROLE): int(value) for key, value in self.topology.items() if key.startswith(ROLE)}

    @property
    def needs_other_members(self) -> bool:
        """Whether its settings may not work with the present nodes of a group. Further groups only add to these."""
        return bool(self.roles) or not self.topology.keys().isdisjoint((MODE, REPLICAS))

    @property
    def changes(self) -> dict[str, str]:
        """The flat form of what the lab can try on a user's cluster: the topology and the settings."""
        return {f"--{key}": value for key, value in self.topology.items()} | self.settings

    def phrases(self) -> list[str]:
        """Return its parts for a sentence, with settings as code."""
        has_groups = GROUPS in self.topology
        parts = [topology_phrase(key, value, has_groups=has_groups) for key, value in self.topology.items()]
        parts += [f"`{key}={value}`" for key, value in self.settings.items()]
        parts += [f"version {self.version}"] if self.version else []
        parts += [f"the {self.client.capitalize()} client"] if self.client else []
        return parts

    def arguments(self) -> list[str]:
        """Return the arguments with which `lab run` applies the remedy."""
        settings = [("--set", f"{key}={value}") for key, value in self.settings.items()]
        roles = [(ROLE_OPTION, f"{role}={count}") for role, count in self.roles.items()]
        return [word for pair in (*settings, *self.options().items(), *roles) for word in pair]

    def options(self) -> dict[str, str]:
        """Return the options of `lab run` that it needs and that are given once, with their values."""
        options = {f"--{key}": value for key, value in self.topology.items() if not key.startswith(ROLE)}
        options |= {VERSION_OPTION: self.version, CLIENT_OPTION: self.client}
        return {option: value for option, value in options.items() if value}

    def to_table(self) -> dict[str, str]:
        """Return the flat form of histories and JSON, which has the options among the settings."""
        return self.changes | self.options()

    @classmethod
    def from_table(cls, table: Mapping[str, object]) -> Remedy:
        """Read the flat form, which system files use, too."""
        settings = {key: str(value) for key, value in table.items()}
        version = settings.pop(VERSION_OPTION, "")
        client = settings.pop(CLIENT_OPTION, "")
        topology = {key[2:]: settings.pop(key) for key in table if is_of_topology(key)}
        return cls(settings, version=version, client=client, topology=topology)

    # It can be read like its flat form.

    def __getitem__(self, key: str) -> str:
        return self.to_table()[key]

    def __iter__(self) -> Iterator[str]:
        return iter(self.to_table())

    def __len__(self) -> int:
        return len(self.to_table())

    def get(self, key: str, default: str | None = None) -> str | None:
        """Return a value of the flat form."""
        return self.to_table().get(key, default)

    def keys(self) -> KeysView[str]:
        """Return the keys of the flat form."""
        return self.to_table().keys()

    def values(self) -> ValuesView[str]:
        """Return the values of the flat form."""
        return self.to_table().values()

    def items(self) -> ItemsView[str, str]:
        """Return the items of the flat form."""
        return self.to_table().items()


def with_three_nodes(settings: Mapping[str, str], nodes: int) -> Remedy:
    """Return a remedy whose settings need three brokers, for a cluster that has so many."""
    return Remedy(dict(settings), topology={REPLICAS: "3"} if nodes < 3 else {})


def with_same_role_after_promotion(to_copy: Remedy | None, because: str) -> Remedy:
    """Return the remedy for a promoted leader that acknowledges with one copy: it gets the role of the first leader,
    whose own remedy is `to_copy`. If no setting helps the first leader, none helps its successor."""
    if to_copy is not None and not to_copy:
        return Remedy({}, because, 1)
    settings = {} if to_copy is None else to_copy.settings
    return Remedy({**settings, "cluster.promote_as": "same"}, because, 1)


def combined(remedies: Iterable[Remedy]) -> Remedy:
    """Return the changes of all these remedies. Where they disagree, the last one decides."""
    return Remedy.from_table({key: value for remedy in remedies for key, value in remedy.items()})
