"""The types for what `lab audit` learns about a cluster beside its settings: storage, spread over zones, readiness.

The facts come from Kubernetes manifests, compose files and saved output of admin commands. None always means unknown.
"""

from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import Any, Final, NamedTuple

from lab.plan.settings.formats.text_files import Place

BROKER: Final = "broker"
"""The role that holds messages, in every system. The others are "controller", "sentinel" and "namesrv"."""


@dataclass(frozen=True)
class Fact[T]:
    """A value with the place that gives it. ``default_of`` names the operator or platform whose default it is; the
    place is then that of the resource which lacks the value."""

    value: T
    place: Place
    default_of: str = ""


class Storage(StrEnum):
    """What holds the store of a node."""

    PERSISTENT = "persistent"  # a claim or a named volume
    HOST = "host"  # a folder of the host
    ANY_HOST = "any-host"  # likewise, but the next pod may get another host
    POD = "pod"  # an emptyDir, which outlives a killed process and no replaced pod
    MEMORY = "memory"  # a tmpfs
    CONTAINER = "container"  # nothing is mounted there

    @property
    def outlives_pod(self) -> bool:
        """Whether a pod or container that replaces another finds its data."""
        return self in (Storage.PERSISTENT, Storage.HOST)

    @property
    def is_outside_pod(self) -> bool:
        """Whether the data remains somewhere when its pod or container is deleted."""
        return self.outlives_pod or self is Storage.ANY_HOST


class Spread(StrEnum):
    """Whether nodes are kept apart on hosts, or in zones."""

    REQUIRED = "required"
    PREFERRED = "preferred"
    NONE = "none"  # the scheduler may put them together
    TOGETHER = "together"  # all are known to share one


class Ready(StrEnum):
    """When a pod counts as ready, the earliest first."""

    STARTED = "started"
    PORT = "port"  # that of the clients is open
    CAUGHT_UP = "caught-up"  # with a quorum of the other nodes


class Claim(NamedTuple):
    """A volume under a store that is the same on every host, and that no template makes for each pod."""

    name: str
    has_folder_per_pod: bool = False


class DisruptionBudget(NamedTuple):
    """A PodDisruptionBudget."""

    amount: int
    is_percent: bool = False
    is_minimum: bool = False  # the amount must stay available; otherwise it may be unavailable

    def evictable(self, pods: int) -> int:
        """Return how many of the pods that it covers may be evicted at once. Kubernetes rounds percentages up."""
        amount = -(-self.amount * pods // 100) if self.is_percent else self.amount
        return max(0, pods - amount) if self.is_minimum else min(pods, amount)


class Outage(NamedTuple):
    """Nodes or replicas that were down or behind when a dump was made."""

    problem: str  # a clause
    place: Place
    topic: str = ""  # empty if it concerns all
    leaves_one_copy: bool = False


class ReplicaList(NamedTuple):
    """The nodes on which a dump shows the replicas of a partition or a stream."""

    topic: str
    title: str  # "partition 0"
    nodes: tuple[str, ...]  # their ids or names
    place: Place


class OperatorTerms(NamedTuple):
    """Where the resource of an operator takes what a fix asks for, as phrases."""

    volume: str  # what gives the nodes a persistent volume
    pod: str  # the member that takes affinities and spread constraints
    settings: str = ""  # the member that takes the servers' settings
    separator: str = ""  # between key and value there, unless it is that of the native file
    topic_kind: str = ""  # of the resources that describe topics


class Volumes(NamedTuple):
    """The folders of a container whose store lies in no durable volume."""

    store: str
    mounts: tuple[Fact[str], ...] = ()  # the targets of its durable volumes

    @property
    def phrase(self) -> str:
        """Both kinds of paths, as the end of a clause."""
        targets = " and ".join(mount.value for mount in self.mounts[:2])
        return f"it writes to {self.store}" + (f", and its volume is at {targets}" if targets else "")


class Override(NamedTuple):
    """A setting of the servers that was changed at run time, and whose stored value overrules their files."""

    name: str
    node: str = ""  # its id; empty for all


@dataclass(frozen=True, slots=True)
class NodeSet:
    """Nodes that are deployed alike, such as the pods of a StatefulSet. Each of them has all of the ``roles``, so
    Sentinels that share the pods of the servers are ("broker", "sentinel")."""

    name: str
    roles: tuple[str, ...] = (BROKER,)
    count: Fact[int] | None = None
    storage: Fact[Storage] | None = None
    hosts: Fact[Spread] | None = None
    zones: Fact[Spread] | None = None
    has_stable_names: Fact[bool] | None = None  # whether a replaced pod or container keeps its host name
    grace_s: Fact[float] | None = None  # between SIGTERM and SIGKILL
    readiness: Fact[str] | None = None  # a phrase such as "a port opens"; empty without a probe
    start_scripts: tuple[Place, ...] = ()  # programs that may change settings, and that the lab does not interpret
    is_pod: bool | None = None  # whether Kubernetes runs them
    host_folders: tuple[Fact[str], ...] | None = None  # those that are mounted at the store
    ready: Fact[Ready] | None = None  # what the readiness probe waits for
    ready_delay_s: float | None = None  # a rollout gives each pod at least so long
    own_rollout: Fact[str] | None = None  # what else decides when a pod ends, as a phrase: "your preStop hook"
    prepares_stop: bool | None = None  # a preStop hook runs that may move the leadership away
    starts_in_order: Fact[bool] | None = None  # each pod only when the one before is ready
    names_racks: bool | None = None  # an operator tells each broker its zone
    pinned_to: str | None = None  # their only zone, or else their only host
    pinned_host: str | None = None  # their only host
    volume_size: Fact[int] | None = None  # in bytes, of the volume under the store
    allowed_hosts: Fact[tuple[str, ...]] | None = None  # those that a selector or an affinity lists
    allowed_zones: Fact[tuple[str, ...]] | None = None
    keeps_host: bool | None = None  # a pod that replaces another runs on the same host
    claims: tuple[Fact[Claim], ...] | None = None
    scaling_deletes: Fact[bool] | None = None  # the claims of the pods that it removes
    budget: Fact[DisruptionBudget] | None = None
    operator_terms: OperatorTerms | None = None
    profiles: tuple[str, ...] | None = None  # of Compose
    missed_volumes: Volumes | None = None
    idle_selectors: tuple[Fact[str], ...] | None = None  # of spread constraints, each with the pods' own label
    idle_budget: Fact[str] | None = None  # likewise, of a disruption budget that is named after them

    @property
    def waits_for_each_pod(self) -> bool:
        """Whether a readiness probe may hold back the start of further pods."""
        is_ordered = self.starts_in_order is not None and self.starts_in_order.value
        has_several = self.count is None or self.count.value > 1
        return is_ordered and has_several and (self.ready is None or self.ready.value is not Ready.STARTED)


@dataclass(frozen=True, slots=True)
class Deployment:
    """The facts about one cluster, at the size that its owner runs."""

    version: Fact[str] | None = None  # "4.2.5", or "4.2" if a tag tells no more
    server: str = ""  # whose version that is, if not the system's own: "redis"
    nodes: tuple[NodeSet, ...] = ()
    stored_settings: tuple[tuple[str, Fact[str]], ...] = ()
    """What a running cluster keeps in its metadata and not in files, such as the levels of features, by name."""
    name: str = ""  # of its workload or resource
    outages: tuple[Outage, ...] = ()
    replica_lists: tuple[ReplicaList, ...] = ()
    overrides: tuple[Override, ...] = ()

    def with_role(self, role: str = BROKER) -> list[NodeSet]:
        """Return the sets whose nodes have a role."""
        return [one for one in self.nodes if role in one.roles]

    def count(self, role: str = BROKER) -> Fact[int] | None:
        """Return how many nodes have a role, with the place of their first set."""
        sets = self.with_role(role)
        counts = [one.count for one in sets if one.count is not None]
        if not counts or len(counts) < len(sets):
            return None
        return replace(counts[0], value=sum(count.value for count in counts))

    def smallest_volume(self) -> Fact[int] | None:
        """Return the size of the smallest volume under a broker's store, of those that are known."""
        sizes = (one.volume_size for one in self.with_role() if one.volume_size is not None)
        return min(sizes, key=lambda size: size.value, default=None)

    def to_json(self) -> dict[str, Any]:
        """Return the facts as plain JSON values, each with its source."""
        nodes = [{field.name: _plain(getattr(one, field.name)) for field in fields(one)} for one in self.nodes]
        return {"version": _plain(self.version), "nodes": nodes}

    def completed_by(self, other: Deployment, *, has_settings: bool = True) -> Deployment:
        """Return the facts of a running cluster, with what only its manifests tell, such as the storage. Start scripts
        no longer count for the roles that were dumped, if the dump ``has_settings`` and so shows what they did."""
        nodes: list[NodeSet] = []
        for own in self.nodes:
            alike = [one for one in other.nodes if own.roles[0] in one.roles]
            worst = min(alike, key=lambda one: one.storage is None or one.storage.value.outlives_pod, default=own)
            unknown = [field.name for field in fields(own) if getattr(own, field.name) is None]
            unknown += [] if has_settings else ["start_scripts"]
            nodes.append(replace(own, **{name: getattr(worst, name) for name in unknown}))
        known = {role for own in self.nodes for role in own.roles}
        for one in other.nodes:
            roles = tuple(role for role in one.roles if role not in known)
            if roles:
                nodes.append(replace(one, roles=roles))
        versioned = self if self.version else other
        return Deployment(
            versioned.version,
            versioned.server,
            tuple(nodes),
            self.stored_settings or other.stored_settings,
            outages=(*self.outages, *other.outages),
            replica_lists=(*self.replica_lists, *other.replica_lists),
            overrides=(*self.overrides, *other.overrides),
        )


def _plain(value: object) -> object:
    if isinstance(value, Fact):
        return {"value": _plain(value.value), "source": str(value.place), "default_of": value.default_of or None}
    if isinstance(value, tuple):
        return [*map(_plain, value)]
    return str(value) if isinstance(value, Place | StrEnum) else value
