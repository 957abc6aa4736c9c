"""Types for the clusters found in a user's files before their settings are parsed, and which cluster a file is about.

A script or a topic's file, for example, is assigned to the nearest clusters.
"""

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from lab.advice.advisors import readers
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.advice.discovery.layout import is_development, is_named_for_development, nearness, topic_file_environment
from lab.advice.discovery.listing import YAML
from lab.advice.discovery.unread import Unread
from lab.plan.settings.formats.text_files import TextFile


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class FoundCluster:
    """A cluster, or a part of one, whose files were found in a source and are not yet read."""

    system: str
    environment: str = ""  # such as "production"; empty if its files are shared by all environments
    unwrapped: Unwrapped
    names: Sequence[str]  # of the files that define it, the main one first
    beside: Sequence[TextFile] = ()  # further files of the user that its reader gets
    scripted: Sequence[TextFile] = ()  # the topics that plain commands create, as native files
    is_of_applications: bool = False  # only the libraries of applications show that it exists
    is_beside_deployment: bool = False  # a single node of Compose, whose broker other files deploy with replicas

    @property
    def all_names(self) -> set[str]:
        """The names of all files that were read for it, or that its reader gets."""
        files = (*self.unwrapped.servers, *self.unwrapped.topics, *self.beside)
        return {*self.names, *self.unwrapped.sources, *(file.name for file in files)}

    def is_same(self, other: FoundCluster) -> bool:
        """Return whether two objects stand for the same cluster. Identity does not tell, since selecting a cluster may
        copy it to add sentences for the user."""
        keys = [
            (cluster.system, cluster.environment, cluster.unwrapped.name, cluster.names) for cluster in (self, other)
        ]
        return keys[0] == keys[1] and self.unwrapped.deployment is other.unwrapped.deployment

    @property
    def is_for_development(self) -> bool:
        """Whether the cluster is for tests or development: its folder or its compose file is named so, or it is a
        single node beside the deployed cluster."""
        compose_files = [posixpath.basename(name) for name in self.names if "compose" in name and name.endswith(YAML)]
        return self.is_beside_deployment or any(map(is_development, (self.environment, *compose_files)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """All that a source says about brokers."""

    clusters: Sequence[FoundCluster]
    unread: Sequence[Unread]
    environments: Mapping[str, str]  # by the name of each file
    withheld: Collection[str] = ()  # the names of the files that would be misread as they stand
    superseded: Sequence[Unread] = ()  # the forms whose output or dump is there, or that only may describe servers
    native: Mapping[str, Sequence[str]] = field(default_factory=dict)  # by system, the names of its native files
    charts: Mapping[str, Sequence[str]] = field(default_factory=dict)  # as in `UnreadFiles`
    unlisted: Mapping[str, str] = field(default_factory=dict)  # likewise


def nearest_clusters(part: FoundCluster, clusters: Sequence[FoundCluster]) -> list[FoundCluster]:
    """Return the clusters to which a ``part`` (files of topics or clients, or a dump) belongs: those in its
    environment, such as "prod", whose paths share the most leading folders with it. If no cluster shares a folder,
    return all clusters of that environment."""
    candidates = [cluster for cluster in clusters if part.environment in ("", cluster.environment)]
    if len(candidates) < 2 or not part.names:
        return candidates
    closeness = {cluster: nearness(part.names[0], cluster.names) for cluster in candidates}
    best = max(closeness.values())
    shared_folders, _ = best
    return [cluster for cluster in candidates if closeness[cluster] == best or shared_folders == 0]


def clusters_concerned(
    system: str, name: str, environment: str, clusters: Sequence[FoundCluster]
) -> list[FoundCluster]:
    """Return the clusters that a script or a resource in the file ``name`` is meant for: those that this file defines,
    or else the nearest ones. ``environment`` is that of the file."""
    if defined := [cluster for cluster in clusters if name in cluster.names]:
        return defined
    if not any(cluster.environment == environment for cluster in clusters):
        environment = topic_file_environment(name, environment, readers()[system].signs.words)
    part = FoundCluster(system=system, environment=environment, unwrapped=Unwrapped(Form.NATIVE, "", ()), names=[name])
    if environment and not is_development(environment) and not nearest_clusters(part, clusters):
        return [cluster for cluster in clusters if not cluster.environment]
    deployed = [cluster for cluster in clusters if environment or not cluster.is_for_development]
    return nearest_clusters(part, deployed or clusters)


def is_development_file(system: str, name: str, environment: str, cluster: FoundCluster) -> bool:
    """Return whether the file ``name`` is meant for tests or development while the ``cluster`` is not, so that the file
    does not count for it. ``environment`` is that of the file."""
    if cluster.is_for_development or name in cluster.names:
        return False
    environment = topic_file_environment(name, environment, readers()[system].signs.words)
    return is_development(environment) or is_named_for_development(name)
