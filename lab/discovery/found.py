"""The clusters that a source has, before any of them is read."""

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.discovery.layout import environment_of_topics, is_development, is_named_for_development, nearness
from lab.discovery.listing import YAML
from lab.discovery.unread import Unread
from lab.settings.formats.text_files import TextFile
from lab.systems.config_parsing.unwrapping import Form, Unwrapped
from lab.systems.registry import readers


@dataclass(frozen=True, slots=True, eq=False)
class Found:
    """A cluster. ``names`` are the files that define it, and ``beside`` the user's own files that its reader gets."""

    system: str
    environment: str
    unwrapped: Unwrapped
    names: Sequence[str]
    beside: Sequence[TextFile] = ()
    scripted: Sequence[TextFile] = ()  # the topics that plain commands create, as native files
    is_of_applications: bool = False  # only the libraries of applications show that it exists
    is_beside_deployment: bool = False  # a single node of Compose, whose broker other files deploy with replicas

    @property
    def all_names(self) -> set[str]:
        """The names of all files that were read for it, or that its reader gets."""
        files = (*self.unwrapped.servers, *self.unwrapped.topics, *self.beside)
        return {*self.names, *self.unwrapped.sources, *(file.name for file in files)}

    def is_of(self, system: str) -> bool:
        """Return whether it is a cluster of this system."""
        return self.system == system

    def is_same(self, other: "Found") -> bool:
        """Return whether two are the same cluster, apart from the sentences that a choice adds."""
        keys = [(found.system, found.environment, found.unwrapped.name, found.names) for found in (self, other)]
        return keys[0] == keys[1] and self.unwrapped.deployment is other.unwrapped.deployment

    @property
    def is_for_development(self) -> bool:
        """Whether it lies in a folder for tests or examples, is a compose file with such a name, or is a single node
        beside the deployed cluster."""
        composed = [posixpath.basename(name) for name in self.names if "compose" in name and name.endswith(YAML)]
        return self.is_beside_deployment or any(map(is_development, (self.environment, *composed)))


@dataclass(frozen=True, slots=True)
class Survey:
    """All that a source says about brokers."""

    clusters: Sequence[Found]
    unread: Sequence[Unread]
    environments: Mapping[str, str]  # by the name of each file
    withheld: Collection[str] = ()  # the names of the files that would be misread as they stand
    superseded: Sequence[Unread] = ()  # the forms whose output or dump is there, or that only may describe servers
    native: Mapping[str, Sequence[str]] = field(default_factory=dict)  # by system, the names of its native files
    charts: Mapping[str, Sequence[str]] = field(default_factory=dict)  # as in `UnreadFiles`
    unlisted: Mapping[str, str] = field(default_factory=dict)  # likewise

    @property
    def sole_decider(self) -> Found | None:
        """The cluster that alone decides an audit, if there is one; see `Signs.decides_alone`."""
        candidates = [
            cluster
            for cluster in self.clusters
            if readers()[cluster.system].signs.decides_alone
            and cluster.unwrapped.has_servers
            and not cluster.is_for_development
        ]
        return candidates[0] if len(candidates) == 1 and candidates[0].unwrapped.form is not Form.DUMP else None


def nearest_clusters(part: Found, clusters: Sequence[Found]) -> list[Found]:
    """Return the clusters to which topics, clients or a dump belong: the nearest ones of their environment."""
    fitting = [cluster for cluster in clusters if part.environment in ("", cluster.environment)]
    if len(fitting) < 2 or not part.names:
        return fitting
    distances = {cluster: nearness(part.names[0], cluster.names) for cluster in fitting}
    best = max(distances.values())
    return [cluster for cluster in fitting if distances[cluster] == best or best[0] == 0]


def clusters_concerned(system: str, name: str, environment: str, clusters: Sequence[Found]) -> list[Found]:
    """Return the clusters that a script or a resource in a file is meant for: those of that file, or the nearest."""
    if defined := [cluster for cluster in clusters if name in cluster.names]:
        return defined
    if not any(cluster.environment == environment for cluster in clusters):
        environment = environment_of_topics(name, environment, readers()[system].signs.words)
    part = Found(system, environment, Unwrapped(Form.NATIVE, "", ()), [name])
    if environment and not is_development(environment) and not nearest_clusters(part, clusters):
        return [cluster for cluster in clusters if not cluster.environment]
    deployed = [cluster for cluster in clusters if environment or not cluster.is_for_development]
    return nearest_clusters(part, deployed or clusters)


def is_for_development(system: str, name: str, environment: str, cluster: Found) -> bool:
    """Return whether a file is meant for tests or development, unlike a cluster."""
    if cluster.is_for_development or name in cluster.names:
        return False
    environment = environment_of_topics(name, environment, readers()[system].signs.words)
    return is_development(environment) or is_named_for_development(name)
