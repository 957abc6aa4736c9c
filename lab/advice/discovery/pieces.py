"""Extracts every broker's clusters and topics from a user's manifests, compose files and admin commands' output.

Each environment, such as prod or dev, is read by itself.
"""

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.ledger import unjudged_items_of
from lab.advice.config_parsing.unwrapping import Form, SourceFiles, Unwrapped
from lab.advice.discovery.found import FoundCluster
from lab.advice.discovery.layout import cluster_folder_key, is_development
from lab.advice.discovery.listing import YAML, is_compose, mounted_names
from lab.advice.discovery.unknown_keys import unjudged_keys
from lab.advice.grouping import grouped
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.text_files import TextFile


def unwrap_environments(files: Sequence[TextFile], environments: Mapping[str, str]) -> Iterator[FoundCluster]:
    """Yield the clusters and topics that manifests, compose files and dumps describe: first for each environment, such
    as "prod", and last for the files that all environments share.

    An environment's manifests that are incomplete alone are read again together with the shared files. A FormatError in
    an environment for development only skips that environment.
    """
    files_by_environment = grouped(files, lambda file: environments[file.name])
    shared_files = files_by_environment.pop("", [])
    shared = _unwrap(_add_mounted_files(shared_files, files), "")
    completed_keys: set[tuple[str, str]] = set()
    for environment, environment_files in files_by_environment.items():
        try:
            pieces = _unwrap(_add_mounted_files(environment_files, files), environment)
        except FormatError:
            if is_development(environment):
                continue
            raise
        incomplete = [
            piece for piece in (*pieces, *shared) if piece.unwrapped.mistakes and piece.unwrapped.form is Form.MANIFEST
        ]
        if incomplete and not is_development(environment):
            related = [file for file in shared_files if _may_complete(file, {piece.system for piece in incomplete})]
            retried = _unwrap([*related, *environment_files], environment)
            completed = _completed_pieces(retried, incomplete, environments)
            pieces = [*(piece for piece in pieces if _piece_key(piece) not in completed), *completed.values()]
            completed_keys |= completed.keys()
        yield from pieces
    yield from (piece for piece in shared if not (piece.unwrapped.mistakes and _piece_key(piece) in completed_keys))


def _completed_pieces(
    retried: Sequence[FoundCluster], incomplete: Sequence[FoundCluster], environments: Mapping[str, str]
) -> dict[tuple[str, str], FoundCluster]:
    """Return, by system and name, the clusters that were ``incomplete`` and have no mistake after being read again
    (``retried``) with both the shared files and those of an environment. Each must use at least one file of the
    environment."""
    incomplete_keys = {*map(_piece_key, incomplete)}
    return {
        _piece_key(piece): piece
        for piece in retried
        if _piece_key(piece) in incomplete_keys
        and not piece.unwrapped.mistakes
        and any(environments.get(name) for name in piece.names)
    }


def separate_dumps(piece: FoundCluster, files: Sequence[TextFile]) -> list[FoundCluster]:
    """Return ``piece`` split into one for each cluster if it holds the dumps of several clusters, and else as a list of
    one.

    That is the case if the same file names repeat in folders that are not merely those of different nodes. The servers'
    names do not tell, since two clusters may use the same ones.
    """
    folder_keys = {name: cluster_folder_key(name, readers()[piece.system].signs.words) for name in sorted(piece.names)}
    outputs = {(key, posixpath.basename(name)) for name, key in folder_keys.items()}
    if piece.unwrapped.form is not Form.DUMP or len(outputs) == len({name for _, name in outputs}):
        return [piece]
    groups = ([file for file in files if folder_keys.get(file.name) == key] for key in sorted({*folder_keys.values()}))
    return [part for group in groups for part in _unwrap(group, piece.environment) if part.system == piece.system]


def _piece_key(piece: FoundCluster) -> tuple[str, str]:
    """Return what identifies an unwrapped piece across environments: its system and its name."""
    return piece.system, piece.unwrapped.name


def _may_complete(file: TextFile, systems: Iterable[str]) -> bool:
    """Return whether a file is a manifest that may complete a cluster of one of the ``systems``: it names that system,
    or has a ConfigMap or a Secret."""
    words = [word for system in systems for word in readers()[system].signs.words]
    return "apiVersion" in file.text and any(word in file.text for word in (*words, "kind: ConfigMap", "kind: Secret"))


def _add_mounted_files(environment_files: Sequence[TextFile], files: Sequence[TextFile]) -> list[TextFile]:
    """Return the files of an environment, and those among all ``files`` that its compose files mount from elsewhere."""
    mounted = tuple(f"{name}/" for file in environment_files if is_compose(file) for name in mounted_names(file))
    if not mounted:
        return [*environment_files]
    others = [file for file in files if f"{file.name}/".startswith(mounted) and not file.name.endswith(YAML)]
    return [*{file.name: file for file in (*environment_files, *others)}.values()]


def _unwrap(files: Sequence[TextFile], environment: str) -> list[FoundCluster]:
    """Return each cluster or set of topics that any system finds in the manifests, compose files and dumps among the
    ``files`` of one environment."""
    source_files = SourceFiles(files)
    pieces = [
        (system, piece)
        for system in readers()
        for unwrap in advisor_named(system).unwrappers
        for piece in unwrap(source_files)
    ]
    unjudged = grouped(unjudged_keys(source_files) if pieces else (), lambda key: key.place.name)
    found = []
    for system, piece in pieces:
        own = [key for name in piece.sources for key in unjudged.get(name, ())]
        named = replace(piece, unjudged_items=[*piece.unjudged_items, *unjudged_items_of(own)])
        found.append(
            FoundCluster(system=system, environment=environment, unwrapped=named, names=_main_file_first(piece))
        )
    return found


def _main_file_first(piece: Unwrapped) -> list[str]:
    """Return the names of a piece's source files, beginning with the main one: the top compose file, or a manifest with
    the number of nodes. Other YAML files come next."""
    node_files = {nodes.count.place.name for nodes in piece.deployment.nodes if nodes.count}
    is_layered = piece.form is Form.COMPOSE  # its name is that of the file which completes the others
    main = {piece.name} if is_layered else node_files
    return sorted(piece.sources, key=lambda name: (name not in main, not name.endswith(YAML), name))
