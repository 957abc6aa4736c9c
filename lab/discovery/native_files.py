"""Sorts the native files of one system into clusters, and gives each its topics and clients."""

import fnmatch
import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.discovery.found import Found, nearest_clusters
from lab.discovery.joining import joined, with_dumps_joined
from lab.discovery.layout import environment_of_topics, is_development, is_stage, nearness
from lab.discovery.server_groups import server_groups
from lab.discovery.unread import plain_text
from lab.settings.formats import spring
from lab.settings.formats.text_files import TextFile
from lab.settings.grouping import grouped
from lab.systems.config_parsing.unwrapping import Form, Unwrapped
from lab.systems.registry import readers


class SystemFiles:
    """Sorts the native files of one system into clusters. Those of topics and clients go to the nearest servers."""

    def __init__(
        self, system: str, own: Sequence[TextFile], free: Sequence[TextFile], environments: Mapping[str, str]
    ) -> None:
        self._system, self._reader, self._environments = system, readers()[system], environments
        servers = [file for file in own if self._reader.is_server(file)]
        self._included = _included(servers)
        self._servers = [file for file in servers if file not in self._included]
        of_servers = set(servers)
        self._topics = [file for file in own if file not in of_servers]
        names = {file.name for file in own}
        self._others = [file for file in free if file.name not in names]
        self._applications = [file for file in self._others if spring.FILE_NAME.fullmatch(file.path.name)]

    def clusters(self, pieces: Sequence[Found], as_one: bool) -> list[Found]:
        """Return the clusters of the native files and of what the unwrappers have made."""
        groups = server_groups(self._servers, self._reader.signs, self._environments)
        if as_one and self._servers:
            groups = [self._servers]
        clusters = [*(piece for piece in pieces if piece.unwrapped.has_servers), *self._with_coordinators(groups)]
        clusters = with_dumps_joined(clusters)
        parts = [part for piece in pieces if not piece.unwrapped.has_servers for part in _by_folder(piece)]
        parts += [replace(self._native([file]), beside=[file]) for file in self._topics]
        has_stages = any(found.environment and not found.is_for_development for found in (*clusters, *parts))
        parts = [_of_named_cluster(self._of_application(part, clusters), clusters, has_stages) for part in parts]
        clusters = self._for_each_environment(clusters, parts)
        parts += [
            self._of_application(replace(self._native([file]), beside=[file]), clusters) for file in self._applications
        ]
        own: dict[Found, list[Found]] = {cluster: [] for cluster in clusters}
        for part in parts:
            for cluster in nearest_clusters(part, _named_by(part, clusters)) or nearest_clusters(part, clusters):
                own[cluster].append(part)
        return [self._completed(cluster, own[cluster], clusters) for cluster in clusters]

    def _of_application(self, part: Found, clusters: Sequence[Found]) -> Found:
        """Topics and clients without servers of their own are skipped only if their folder is clearly not deployed."""
        if not part.names or not part.environment:
            return part
        words = self._reader.signs.words
        environment = environment_of_topics(part.names[0], part.environment, words)
        servers = (name for cluster in nearest_clusters(part, clusters) for name in cluster.names)
        shared_folder = "/".join(part.names[0].split("/")[: nearness(part.names[0], servers)[0]])
        return part if is_development(shared_folder) else replace(part, environment=environment)

    def _with_coordinators(self, groups: Sequence[Sequence[TextFile]]) -> list[Found]:
        """Return a cluster for each group. Sentinels or controllers alone join the nearest servers that lack them."""
        mark = re.compile(self._reader.signs.coordinators, re.MULTILINE)
        coordinators = {file for file in self._servers if mark.search(plain_text(file))}
        clusters = {self._of_servers(files): [*files] for files in groups}
        lacking = [cluster for cluster, files in clusters.items() if coordinators.isdisjoint(files)]
        for alone in [cluster for cluster, files in clusters.items() if coordinators.issuperset(files)]:
            shared = [cluster for cluster in lacking if not cluster.environment and not alone.is_for_development]
            if nearest := nearest_clusters(alone, lacking):
                files = clusters.pop(alone)
                clusters |= {
                    cluster: [*clusters.get(cluster, cluster.unwrapped.servers), *files] for cluster in nearest
                }
            elif len(shared) == 1:  # the environments differ only in their coordinators
                clusters[alone] += shared[0].unwrapped.servers
                clusters.pop(shared[0], None)
        return [*map(self._of_servers, clusters.values())]

    def _native(self, files: Sequence[TextFile]) -> Found:
        names = [file.name for file in files]
        return Found(self._system, self._environments[names[0]], Unwrapped(Form.NATIVE, "", ()), names)

    def _of_servers(self, files: Sequence[TextFile]) -> Found:
        return replace(self._native(files), unwrapped=Unwrapped(Form.NATIVE, "", (), servers=files))

    def _for_each_environment(self, clusters: Sequence[Found], parts: Sequence[Found]) -> list[Found]:
        """Give each environment that has only topics or clients the shared servers, or else default ones."""
        shared = [cluster for cluster in clusters if not cluster.environment]
        lacking = dict.fromkeys(part.environment for part in parts if not nearest_clusters(part, clusters))
        deployed = [environment for environment in lacking if environment and not is_development(environment)]
        if shared and not deployed:
            return [*clusters]
        added = []
        for environment in deployed or lacking:
            names = [name for part in parts if part.environment == environment for name in part.names]
            default = Found(self._system, environment, Unwrapped(Form.NATIVE, "", ()), names)
            added += [replace(cluster, environment=environment) for cluster in shared] or [default]
        return [*(cluster for cluster in clusters if cluster.environment), *added]

    def _completed(self, cluster: Found, parts: Sequence[Found], clusters: Sequence[Found]) -> Found:
        """Add topics and clients, and for native servers the files that they may include or be started by."""
        whole = cluster.unwrapped
        for part in parts:
            if part.unwrapped.form is not Form.NATIVE:
                whole = joined(whole, part.unwrapped)
        beside = [file for part in parts for file in part.beside]
        if cluster.unwrapped.form is Form.NATIVE or any(file.origin is None for file in whole.servers):
            beside += _included([*whole.servers, *self._included]) & self._included
            foreign = {posixpath.dirname(name) for other in clusters for name in other.names}
            foreign -= {"", *map(posixpath.dirname, cluster.names)}
            prefixes = tuple(f"{one}/" for one in foreign if not any(n.startswith(f"{one}/") for n in cluster.names))
            beside += [
                file
                for file in self._others
                if self._environments[file.name] in ("", cluster.environment)
                and not file.name.startswith(prefixes)
                and not _is_nearer_to_other(file, cluster, clusters)
                and not spring.FILE_NAME.fullmatch(file.path.name)
            ]
        return replace(cluster, unwrapped=whole, beside=beside)


def _named_by(part: Found, clusters: Sequence[Found]) -> list[Found]:
    """Return the clusters that have the name which the resources of topics give as theirs."""
    owner = part.unwrapped.owner
    return [cluster for cluster in clusters if owner and cluster.unwrapped.name == owner]


def _of_named_cluster(part: Found, clusters: Sequence[Found], has_stages: bool) -> Found:
    """Return topics that name a deployed cluster as a part of it, even in a folder such as docs/. Beside prod/,
    though, dev/ is another stage, whose cluster may have the same name."""
    if not (named := _named_by(part, clusters)):
        return part
    part = replace(part, unwrapped=replace(part.unwrapped, conditions=()))  # they say that the cluster is missing
    is_other_stage = has_stages and is_stage(part.environment)
    if is_development(part.environment) and not is_other_stage and not nearest_clusters(part, named):
        return replace(part, environment="") if any(not found.is_for_development for found in named) else part
    return part


def _by_folder(piece: Found) -> list[Found]:
    """Split the topics of manifests, since those of each folder may have other servers beside them."""
    folders = grouped(piece.unwrapped.topics, lambda file: posixpath.dirname(file.place().name))
    if piece.unwrapped.form is not Form.MANIFEST or len(folders) < 2:
        return [piece]
    parts = []
    for files in folders.values():
        names = [*dict.fromkeys(place.name for file in files for place in (file.place(), *file.places))]
        parts.append(replace(piece, names=names, unwrapped=replace(piece.unwrapped, sources=names, topics=files)))
    return parts


def _included(servers: Sequence[TextFile]) -> set[TextFile]:
    """Return the files that servers in other folders include, and which therefore are no clusters of their own."""
    included: set[TextFile] = set()
    for file in servers:
        for target in re.findall(r"""(?im)^[ \t]*include[ \t]+["']?([^\s"';]+)""", file.text):
            relative = posixpath.normpath(posixpath.join(posixpath.dirname(file.name), target))
            exact = [one for one in servers if fnmatch.fnmatchcase(one.name, relative)]
            named = exact or [one for one in servers if one.path.name == posixpath.basename(target) and one != file]
            if exact or len(named) == 1:
                included.update(named)
    return included if len(included) < len(set(servers)) else set()


def _is_nearer_to_other(file: TextFile, cluster: Found, clusters: Sequence[Found]) -> bool:
    """Return whether a file shares more folders with another cluster of the same environment."""
    rivals = [other for other in clusters if other is not cluster and other.environment == cluster.environment]
    if not rivals:
        return False
    names = (name for rival in rivals for name in rival.names)
    return nearness(file.name, names)[0] > nearness(file.name, cluster.names)[0]
