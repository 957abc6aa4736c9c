"""Sorts one broker's own configuration files, such as server.properties, into clusters with their topics and clients.

Such files are called *native*.
"""

import fnmatch
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.advice.advisors import readers
from lab.advice.config_parsing.unwrapping import Form, Unwrapped
from lab.advice.discovery.found import FoundCluster, nearest_clusters
from lab.advice.discovery.joining import join_dumps, merge_unwrapped
from lab.advice.discovery.layout import is_development, is_stage, nearness, topic_file_environment
from lab.advice.discovery.server_groups import server_groups
from lab.advice.discovery.unread import plain_text
from lab.advice.formats import spring
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import TextFile


class NativeFileSorter:
    """Sorts the native files of one system into clusters. Those of topics and clients go to the nearest servers."""

    def __init__(
        self, system: str, native: Sequence[TextFile], remaining: Sequence[TextFile], environments: Mapping[str, str]
    ) -> None:
        """Divide the files by what they describe. ``native`` are those that the system's reader recognizes, and
        ``remaining`` all files of the source that were not unwrapped."""
        self._system = system
        self._reader = readers()[system]
        self._environments = environments
        servers = [file for file in native if self._reader.is_server(file)]
        self._included = _included_files(servers)
        self._servers = [file for file in servers if file not in self._included]
        server_set = set(servers)
        self._topics_and_clients = [file for file in native if file not in server_set]
        native_names = {file.name for file in native}
        self._unrecognized = [file for file in remaining if file.name not in native_names]
        self._spring_files = [file for file in self._unrecognized if spring.FILE_NAME.fullmatch(file.path.name)]

    def clusters(self, pieces: Sequence[FoundCluster], as_one: bool) -> list[FoundCluster]:
        """Return the system's clusters, each with its topics and clients. ``pieces`` are what was unwrapped from
        manifests and dumps. With ``as_one``, all native servers form one cluster."""
        clusters = self._server_clusters(pieces, as_one)
        parts = self._serverless_parts(pieces, clusters)
        clusters = self._add_environment_clusters(clusters, parts)
        parts += [self._correct_environment(self._file_part(file), clusters) for file in self._spring_files]
        parts_by_cluster: dict[FoundCluster, list[FoundCluster]] = {cluster: [] for cluster in clusters}
        for part in parts:
            for cluster in nearest_clusters(part, _owner_clusters(part, clusters)) or nearest_clusters(part, clusters):
                parts_by_cluster[cluster].append(part)
        return [self._attach_parts(cluster, parts_by_cluster[cluster], clusters) for cluster in clusters]

    def _server_clusters(self, pieces: Sequence[FoundCluster], as_one: bool) -> list[FoundCluster]:
        """Return the clusters that have servers: one for each of the ``pieces`` from manifests, compose files and
        dumps, and one for each group of servers' configuration files. A dump is merged with the files that have
        deployed its cluster."""
        groups = server_groups(self._servers, self._reader.signs, self._environments)
        if as_one and self._servers:
            groups = [self._servers]
        unwrapped = [piece for piece in pieces if piece.unwrapped.has_servers]
        return join_dumps([*unwrapped, *self._join_coordinators(groups)])

    def _serverless_parts(self, pieces: Sequence[FoundCluster], clusters: Sequence[FoundCluster]) -> list[FoundCluster]:
        """Return the topics and clients that are described apart from any server, as parts that still need a cluster.
        Each part has the environment, such as "prod", in which to look for that cluster."""
        parts = [part for piece in pieces if not piece.unwrapped.has_servers for part in _split_by_folder(piece)]
        parts += map(self._file_part, self._topics_and_clients)
        has_stages = any(item.environment and not item.is_for_development for item in (*clusters, *parts))
        return [_assign_to_owner(self._correct_environment(part, clusters), clusters, has_stages) for part in parts]

    def _correct_environment(self, part: FoundCluster, clusters: Sequence[FoundCluster]) -> FoundCluster:
        """Return a ``part`` (files of topics or clients) without the words in its environment that only belong to an
        application's name, as "docs" does in docs-indexer/. The part is then skipped only if its folder is clearly not
        deployed.

        A part that shares a folder for development with servers is returned unchanged.
        """
        if not part.names or not part.environment:
            return part
        name = part.names[0]
        server_names = (server for cluster in nearest_clusters(part, clusters) for server in cluster.names)
        shared_depth, _ = nearness(name, server_names)
        if is_development("/".join(name.split("/")[:shared_depth])):
            return part
        return replace(part, environment=topic_file_environment(name, part.environment, self._reader.signs.words))

    def _join_coordinators(self, groups: Sequence[Sequence[TextFile]]) -> list[FoundCluster]:
        """Return a cluster for each group of server files. A group with only Sentinels or controllers joins the nearest
        groups that lack them."""
        pattern = re.compile(self._reader.signs.coordinators, re.MULTILINE)
        coordinators = {file for file in self._servers if pattern.search(plain_text(file))}
        files_by_cluster = {self._native_cluster(files): [*files] for files in groups}
        lacking = [cluster for cluster, files in files_by_cluster.items() if coordinators.isdisjoint(files)]
        only_coordinators = [cluster for cluster, files in files_by_cluster.items() if coordinators.issuperset(files)]
        for group in only_coordinators:
            shared = [cluster for cluster in lacking if not cluster.environment and not group.is_for_development]
            if nearest := nearest_clusters(group, lacking):
                files = files_by_cluster.pop(group)
                for cluster in nearest:
                    files_by_cluster[cluster] = [*files_by_cluster.get(cluster, cluster.unwrapped.servers), *files]
            elif len(shared) == 1:  # the environments differ only in their coordinators
                files_by_cluster[group] += shared[0].unwrapped.servers
                files_by_cluster.pop(shared[0], None)
        return [*map(self._native_cluster, files_by_cluster.values())]

    def _file_part(self, file: TextFile) -> FoundCluster:
        """Return one file of topics or clients as a part that still needs a cluster."""
        return FoundCluster(
            system=self._system,
            environment=self._environments[file.name],
            unwrapped=Unwrapped(Form.NATIVE, "", ()),
            names=[file.name],
            beside=[file],
        )

    def _native_cluster(self, servers: Sequence[TextFile]) -> FoundCluster:
        """Return the cluster of these native files of servers, in the environment of the first."""
        return FoundCluster(
            system=self._system,
            environment=self._environments[servers[0].name],
            unwrapped=Unwrapped(Form.NATIVE, "", (), servers=servers),
            names=[file.name for file in servers],
        )

    def _add_environment_clusters(
        self, clusters: Sequence[FoundCluster], parts: Sequence[FoundCluster]
    ) -> list[FoundCluster]:
        """Return the clusters, with further ones for each environment, such as "prod", that has topics or clients
        (``parts``) but no servers. Such an environment gets a copy of the servers that all environments share, or else
        default servers."""
        shared = [cluster for cluster in clusters if not cluster.environment]
        serverless = dict.fromkeys(part.environment for part in parts if not nearest_clusters(part, clusters))
        deployed = [environment for environment in serverless if environment and not is_development(environment)]
        if shared and not deployed:
            return [*clusters]
        added = []
        for environment in deployed or serverless:
            if shared:
                added += [replace(cluster, environment=environment) for cluster in shared]
            else:
                names = [name for part in parts if part.environment == environment for name in part.names]
                no_servers = Unwrapped(Form.NATIVE, "", ())
                added.append(
                    FoundCluster(system=self._system, environment=environment, unwrapped=no_servers, names=names)
                )
        return [*(cluster for cluster in clusters if cluster.environment), *added]

    def _attach_parts(
        self, cluster: FoundCluster, parts: Sequence[FoundCluster], clusters: Sequence[FoundCluster]
    ) -> FoundCluster:
        """Return a cluster with its topics and clients (``parts``) added. If its servers have plain configuration
        files, it also gets the files that these may include, and the scripts that may start them. ``clusters`` are all
        clusters of the system."""
        unwrapped = cluster.unwrapped
        for part in parts:
            if part.unwrapped.form is not Form.NATIVE:
                unwrapped = merge_unwrapped(unwrapped, part.unwrapped)
        beside = [file for part in parts for file in part.beside]
        if cluster.unwrapped.form is Form.NATIVE or any(file.origin is None for file in unwrapped.servers):
            beside += _included_files([*unwrapped.servers, *self._included]) & self._included
            beside += self._unrecognized_files_near(cluster, clusters)
        return replace(cluster, unwrapped=unwrapped, beside=beside)

    def _unrecognized_files_near(self, cluster: FoundCluster, clusters: Sequence[FoundCluster]) -> list[TextFile]:
        """Return the unrecognized files, such as start scripts, that may belong to a cluster: those of its environment
        that neither lie in the folder of another cluster nor are nearer to one."""
        other_folders = {posixpath.dirname(name) for other in clusters for name in other.names}
        other_folders -= {"", *map(posixpath.dirname, cluster.names)}
        prefixes = [f"{folder}/" for folder in other_folders]
        foreign = tuple(prefix for prefix in prefixes if not any(name.startswith(prefix) for name in cluster.names))
        return [
            file
            for file in self._unrecognized
            if self._environments[file.name] in ("", cluster.environment)
            and not file.name.startswith(foreign)
            and not _is_nearer_to_other(file, cluster, clusters)
            and not spring.FILE_NAME.fullmatch(file.path.name)
        ]


def _owner_clusters(part: FoundCluster, clusters: Sequence[FoundCluster]) -> list[FoundCluster]:
    """Return the clusters that the topic resources of a ``part`` name as their own, as Strimzi's do in a label."""
    owner = part.unwrapped.owner
    return [cluster for cluster in clusters if owner and cluster.unwrapped.name == owner]


def _assign_to_owner(part: FoundCluster, clusters: Sequence[FoundCluster], has_stages: bool) -> FoundCluster:
    """Return a ``part`` with topic resources, with its environment cleared if it lies in a folder such as docs/ but
    names a deployed cluster as its owner. It then counts for that cluster, and is not skipped.

    If the files have stages such as prod/ (``has_stages``), a part in dev/ keeps its environment: it is for another
    stage, whose cluster may have the same name.
    """
    owners = _owner_clusters(part, clusters)
    if not owners:
        return part
    part = replace(part, unwrapped=replace(part.unwrapped, conditions=()))  # they say that the cluster is missing
    is_other_stage = has_stages and is_stage(part.environment)
    is_stray = is_development(part.environment) and not is_other_stage and not nearest_clusters(part, owners)
    has_deployed_owner = any(not owner.is_for_development for owner in owners)
    return replace(part, environment="") if is_stray and has_deployed_owner else part


def _split_by_folder(piece: FoundCluster) -> list[FoundCluster]:
    """Split the topics that were unwrapped from manifests into one part for each folder, since each folder may have
    other servers beside it."""
    folders = grouped(piece.unwrapped.topics, lambda file: posixpath.dirname(file.place().name))
    if piece.unwrapped.form is not Form.MANIFEST or len(folders) < 2:
        return [piece]
    parts = []
    for files in folders.values():
        names = [*dict.fromkeys(place.name for file in files for place in (file.place(), *file.places))]
        parts.append(replace(piece, names=names, unwrapped=replace(piece.unwrapped, sources=names, topics=files)))
    return parts


def _included_files(servers: Sequence[TextFile]) -> set[TextFile]:
    """Return those files of servers that another one includes, and that are therefore no servers of their own. If all
    include each other, none is returned."""
    included: set[TextFile] = set()
    for file in servers:
        for target in re.findall(r"""(?im)^[ \t]*include[ \t]+["']?([^\s"';]+)""", file.text):
            relative = posixpath.normpath(posixpath.join(posixpath.dirname(file.name), target))
            exact = [other for other in servers if fnmatch.fnmatchcase(other.name, relative)]
            named = exact or [
                other for other in servers if other.path.name == posixpath.basename(target) and other != file
            ]
            if exact or len(named) == 1:
                included.update(named)
    return included if len(included) < len(set(servers)) else set()


def _is_nearer_to_other(file: TextFile, cluster: FoundCluster, clusters: Sequence[FoundCluster]) -> bool:
    """Return whether a file shares more folders with another cluster of the same environment."""
    rivals = [other for other in clusters if other is not cluster and other.environment == cluster.environment]
    if not rivals:
        return False
    names = (name for rival in rivals for name in rival.names)
    return nearness(file.name, names)[0] > nearness(file.name, cluster.names)[0]
