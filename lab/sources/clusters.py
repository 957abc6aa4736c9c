"""Finds the clusters among a user's files, each with the native files that its reader gets. None is merged with
another, apart from a dump with the one deployment beside it."""

import fnmatch
import posixpath
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from lab.settings.formats import spring
from lab.settings.formats.entries import FormatError
from lab.settings.formats.text_files import TextFile
from lab.sources.helm import is_rendered
from lab.sources.layout import environment_of_topics, environments_of, home_of, is_development, nearness
from lab.sources.listing import YAML, Listing, is_compose, mounted_names
from lab.sources.unread import Unread, UnreadForm, plain_text
from lab.sources.unread_forms import TEMPLATE_ENDING, unknown_deployments, unread_files
from lab.systems.file_reading import may_be_configuration
from lab.systems.registry import product_named, readers, recognized_systems
from lab.systems.unwrapping import Form, SourceFiles, Unwrapped

SERVERS_OF_A_HOST: Final = 2  # such as a server and its Sentinel; a folder with more is a cluster of its own


@dataclass(frozen=True, slots=True, eq=False)
class Found:
    """A cluster. ``names`` are the files that define it, and ``beside`` the user's own files that its reader gets."""

    system: str
    environment: str
    unwrapped: Unwrapped
    names: Sequence[str]
    beside: Sequence[TextFile] = ()

    @property
    def is_for_development(self) -> bool:
        """Whether it lies in a folder for tests or examples, or is a compose file with such a name."""
        composed = [posixpath.basename(name) for name in self.names if "compose" in name and name.endswith(YAML)]
        return any(map(is_development, (self.environment, *composed)))


@dataclass(frozen=True, slots=True)
class Survey:
    """All that a source says about brokers."""

    clusters: Sequence[Found]
    unread: Sequence[Unread]
    environments: Mapping[str, str]  # by the name of each file


def survey_of(listing: Listing, *, as_one: bool = False) -> Survey:
    """Return the clusters of a source. With ``as_one``, its folders are taken for parts of one cluster whatever they
    are called. Raises FormatError."""
    names = [*(file.name for file in listing.files), *listing.unloaded]
    environments = dict.fromkeys(names, "") if as_one or not listing.source.is_dir() else environments_of(names)
    unread = unread_files(listing.files)
    files = [file for file in listing.files if file.name not in unread.withheld]
    pieces = [*_unwrapped_pieces(files, environments)]
    if not as_one:
        pieces = [part for piece in pieces for part in _separate_dumps(piece, files)]
    taken = {name for piece in pieces for name in piece.names}
    free = [file for file in files if file.name not in taken]
    native = recognized_systems([file for file in free if listing.is_single or may_be_configuration(file)])
    recognized = {file.name for own in native.values() for file in own}
    forms = [one for one in unread.found if one.form is not UnreadForm.VARIABLES or one.names[0] not in taken]
    servers = {name: [file.name for file in own if readers()[name].is_server(file)] for name, own in native.items()}
    forms += [one for file in free if file.name not in recognized for one in unknown_deployments(file, servers)]
    clusters: list[Found] = []
    for system in readers():
        own_pieces = [piece for piece in pieces if piece.system == system]
        if own_pieces or system in native:
            clusters += _SystemFiles(system, native.get(system, []), free, environments).clusters(own_pieces, as_one)
    rendered = {file.name for file in files if file.name in taken and is_rendered(file)}
    forms = [
        form
        for form in forms
        if not any(_stands_for(cluster, form, environments[form.names[0]], rendered) for cluster in clusters)
    ]
    whole = [one for one in clusters if not any(_is_part_of(one, form, environments[form.names[0]]) for form in forms)]
    return Survey(whole, forms, environments)


def _unwrapped_pieces(files: Sequence[TextFile], environments: Mapping[str, str]) -> Iterator[Found]:
    """Yield what the unwrappers make of each environment. One that is incomplete alone gets the shared files, too."""
    groups: dict[str, list[TextFile]] = {"": []}
    for file in files:
        groups.setdefault(environments[file.name], []).append(file)
    shared = _unwrapped(_with_mounted(groups[""], files), "")
    completed: set[tuple[str, str]] = set()
    for environment, own in groups.items():
        if not environment:
            continue
        try:
            pieces = _unwrapped(_with_mounted(own, files), environment)
        except FormatError:
            if is_development(environment):
                continue
            raise
        incomplete = [
            one for one in (*pieces, *shared) if one.unwrapped.mistakes and one.unwrapped.form is Form.MANIFEST
        ]
        if incomplete and not is_development(environment):
            related = [file for file in groups[""] if _mentions(file, {one.system for one in incomplete})]
            sound = [one for one in _unwrapped([*related, *own], environment) if not one.unwrapped.mistakes]
            better = {_key(one): one for one in sound if any(environments.get(name) for name in one.names)}
            better = {key: one for key, one in better.items() if key in map(_key, incomplete)}
            pieces = [*(one for one in pieces if _key(one) not in better), *better.values()]
            completed |= better.keys()
        yield from pieces
    yield from (one for one in shared if not (one.unwrapped.mistakes and _key(one) in completed))


def _separate_dumps(piece: Found, files: Sequence[TextFile]) -> list[Found]:
    """Split a dump whose outputs repeat in folders that are not those of nodes. The servers of two clusters may well
    have the same names."""
    homes = {name: home_of(name, readers()[piece.system].signs.words) for name in sorted(piece.names)}
    outputs = {(home, posixpath.basename(name)) for name, home in homes.items()}
    if piece.unwrapped.form is not Form.DUMP or len(outputs) == len({name for _, name in outputs}):
        return [piece]
    groups = ([file for file in files if homes.get(file.name) == home] for home in sorted({*homes.values()}))
    return [part for group in groups for part in _unwrapped(group, piece.environment) if part.system == piece.system]


def _key(found: Found) -> tuple[str, str]:
    return found.system, found.unwrapped.name


def _mentions(file: TextFile, systems: Iterable[str]) -> bool:
    words = [word for system in systems for word in readers()[system].signs.words]
    return "apiVersion" in file.text and any(word in file.text for word in (*words, "kind: ConfigMap", "kind: Secret"))


def _with_mounted(own: Sequence[TextFile], files: Sequence[TextFile]) -> list[TextFile]:
    """Return the files of an environment, and those of others that its compose files mount."""
    mounted = tuple(f"{name}/" for file in own if is_compose(file) for name in mounted_names(file))
    if not mounted:
        return [*own]
    others = [file for file in files if f"{file.name}/".startswith(mounted) and not file.name.endswith(YAML)]
    return [*{file.name: file for file in (*own, *others)}.values()]


def _unwrapped(files: Sequence[TextFile], environment: str) -> list[Found]:
    shared = SourceFiles(files)
    return [
        Found(system, environment, piece, _main_file_first(piece))
        for system in readers()
        for unwrap in product_named(system).unwrappers()
        for piece in unwrap(shared)
    ]


def _main_file_first(piece: Unwrapped) -> list[str]:
    of_nodes = {nodes.count.place.name for nodes in piece.deployment.nodes if nodes.count}
    is_layered = piece.form is Form.COMPOSE  # its name is that of the file which completes the others
    main = {piece.name} if is_layered else of_nodes
    return sorted(piece.sources, key=lambda name: (name not in main, not name.endswith(YAML), name))


class _SystemFiles:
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
        groups = [self._servers] if as_one and self._servers else self._server_groups()
        clusters = [*(piece for piece in pieces if piece.unwrapped.has_servers), *self._with_coordinators(groups)]
        clusters = _with_dumps_joined(clusters)
        parts = [part for piece in pieces if not piece.unwrapped.has_servers for part in _by_folder(piece)]
        parts += [replace(self._native([file]), beside=[file]) for file in self._topics]
        parts = [self._of_application(part, clusters) for part in parts]
        clusters = self._for_each_environment(clusters, parts)
        parts += [
            self._of_application(replace(self._native([file]), beside=[file]), clusters) for file in self._applications
        ]
        own: dict[Found, list[Found]] = {cluster: [] for cluster in clusters}
        for part in parts:
            for cluster in _nearest(part, clusters):
                own[cluster].append(part)
        return [self._completed(cluster, own[cluster], clusters) for cluster in clusters]

    def _of_application(self, part: Found, clusters: Sequence[Found]) -> Found:
        """Topics and clients without servers of their own are skipped only if their folder is clearly not deployed."""
        if not part.names or not part.environment:
            return part
        words = self._reader.signs.words
        environment = environment_of_topics(part.names[0], part.environment, words)
        servers = (name for cluster in _nearest(part, clusters) for name in cluster.names)
        shared_folder = "/".join(part.names[0].split("/")[: nearness(part.names[0], servers)[0]])
        return part if is_development(shared_folder) else replace(part, environment=environment)

    def _server_groups(self) -> list[list[TextFile]]:
        """Servers belong together if their folders differ only as those of nodes do, or if they lie side by side and
        name the same peers."""
        signs = self._reader.signs
        groups: list[tuple[set[object], list[TextFile]]] = []
        homes = {file: (self._environments[file.name], home_of(file.name, signs.words)) for file in self._servers}
        sizes = Counter(homes.values())
        for file, (environment, home) in homes.items():
            is_host = sizes[environment, home] <= SERVERS_OF_A_HOST
            peers = re.findall(signs.identity, plain_text(file), re.MULTILINE) if is_host else []
            marks: set[object] = {(environment, home)}
            marks |= {(environment, len(home), peer) for peer in peers if not re.search(r"localhost|127\.0|\$", peer)}
            same = [group for group in groups if group[0] & marks]
            groups = [group for group in groups if not group[0] & marks]
            groups.append((marks.union(*(one[0] for one in same)), [*(its for one in same for its in one[1]), file]))
        return [sorted(files, key=lambda file: file.path) for _, files in groups]

    def _with_coordinators(self, groups: Sequence[Sequence[TextFile]]) -> list[Found]:
        """Return a cluster for each group. Sentinels or controllers alone join the nearest servers that lack them."""
        mark = re.compile(self._reader.signs.coordinators, re.MULTILINE)
        coordinators = {file for file in self._servers if mark.search(plain_text(file))}
        clusters = {self._of_servers(files): [*files] for files in groups}
        lacking = [cluster for cluster, files in clusters.items() if coordinators.isdisjoint(files)]
        for alone in [cluster for cluster, files in clusters.items() if coordinators.issuperset(files)]:
            shared = [cluster for cluster in lacking if not cluster.environment and not alone.is_for_development]
            if nearest := _nearest(alone, lacking):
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
        lacking = dict.fromkeys(part.environment for part in parts if not _nearest(part, clusters))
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
                whole = _joined(whole, part.unwrapped)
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
                and not spring.FILE_NAME.fullmatch(file.path.name)
            ]
        return replace(cluster, unwrapped=whole, beside=beside)


def _by_folder(piece: Found) -> list[Found]:
    """Split the topics of manifests, since those of each folder may have other servers beside them."""
    folders: dict[str, list[TextFile]] = {}
    for file in piece.unwrapped.topics:
        folders.setdefault(posixpath.dirname(file.place().name), []).append(file)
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


def _nearest(part: Found, clusters: Sequence[Found]) -> list[Found]:
    fitting = [cluster for cluster in clusters if part.environment in ("", cluster.environment)]
    if len(fitting) < 2 or not part.names:
        return fitting
    distances = {cluster: nearness(part.names[0], cluster.names) for cluster in fitting}
    best = max(distances.values())
    return [cluster for cluster in fitting if distances[cluster] == best or best[0] == 0]


def _with_dumps_joined(clusters: Sequence[Found]) -> list[Found]:
    """Join each dump with the deployment that it must have come from, if there is just one."""
    dumps = [one for one in clusters if one.unwrapped.form is Form.DUMP]
    others = [one for one in clusters if one not in dumps]
    partners = {
        dump: _nearest(dump, [one for one in others if one.is_for_development == dump.is_for_development])
        for dump in dumps
    }
    joined = []
    for dump, own in partners.items():
        if len(own) != 1 or [*partners.values()].count(own) > 1:
            joined.append(dump)
            continue
        others.remove(own[0])
        deployed = own[0].unwrapped
        if dump.unwrapped.servers and not _filling(dump.unwrapped, deployed):
            sentence = f"The settings are those of the dump, and not those of {own[0].names[0]}."
            deployed = replace(deployed, mistakes=(), left_out=(), assumed=[sentence])
        unwrapped = _joined(dump.unwrapped, deployed)
        joined.append(replace(own[0], unwrapped=unwrapped, names=[*dump.names, *own[0].names]))
    return [*joined, *others]


def _filling(dump: Unwrapped, deployed: Unwrapped) -> list[TextFile]:
    """Return the files of the servers that a dump lacks, such as those of Sentinels or controllers."""
    return [file for file in deployed.servers if any(gap.is_filled_by(file) for gap in dump.gaps)]


def _joined(first: Unwrapped, second: Unwrapped) -> Unwrapped:
    """Return the first with what the second adds. Dumped topics take the place of declared ones."""
    dumped = [file for one in (first, second) if one.form is Form.DUMP for file in one.topics]
    filling = _filling(first, second)
    pairs = ((first, second), (second, first))
    return replace(
        first,
        sources=[*first.sources, *second.sources],
        servers=[*first.servers, *filling] if first.servers else second.servers,
        gaps=[gap for one, other in pairs for gap in one.gaps if not any(map(gap.is_filled_by, other.servers))],
        topics=dumped or [*first.topics, *second.topics],
        deployment=first.deployment.completed_by(second.deployment, has_settings=not filling),
        assumed=[*first.assumed, *second.assumed],
        conditions=[*first.conditions, *second.conditions],
        left_out=[*first.left_out, *second.left_out],
        mistakes=[*first.mistakes, *second.mistakes],
        omissions=[*first.omissions, *second.omissions],
        containers={**second.containers, **first.containers},
    )


def _is_same_system(found: Found, form: Unread) -> bool:
    return found.system == form.system


def _stands_for(cluster: Found, form: Unread, environment: str, rendered: set[str]) -> bool:
    """Return whether a cluster is what a form yields: its dump, or its output in the same folder or at the top."""
    if not _is_same_system(cluster, form) or not cluster.unwrapped.has_servers:
        return False
    if cluster.environment not in ("", environment) and (environment or cluster.is_for_development):
        return False
    if cluster.unwrapped.form is Form.DUMP:
        return True
    if not form.is_certain:
        return cluster.unwrapped.form is not Form.COMPOSE or form.form is UnreadForm.VARIABLES
    near = [name for name in cluster.names if posixpath.dirname(name) in ("", posixpath.dirname(form.names[0]))]
    if form.form is UnreadForm.TEMPLATE:
        return TEMPLATE_ENDING.sub("", posixpath.basename(form.names[0])) in map(posixpath.basename, near)
    return bool(form.commands) and not rendered.isdisjoint(near)


def _is_part_of(cluster: Found, form: Unread, environment: str) -> bool:
    """Return whether native files are only a part of what a form deploys, so that alone they give another cluster."""
    if not _is_same_system(cluster, form) or cluster.unwrapped.form is not Form.NATIVE:
        return False
    if not cluster.unwrapped.has_servers:
        is_shared = not cluster.environment and not is_development(environment)
        return is_shared or environment in ("", cluster.environment)
    if form.form is UnreadForm.COMPOSE:
        return not set(form.names).isdisjoint(cluster.names)
    folders = {_role_folder(name) for name in cluster.names}
    return (
        environment == cluster.environment
        and form.form is UnreadForm.TEMPLATE
        and _role_folder(form.names[0]) in folders
    )


def _role_folder(name: str) -> str:
    """Return the folder of a file; Ansible and Puppet keep those of one server in files/ and templates/."""
    return re.sub(r"(?:^|/)(?:files|templates)$", "", posixpath.dirname(name))
