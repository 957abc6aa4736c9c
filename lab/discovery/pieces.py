"""Lets the unwrappers of all systems read the manifests, compose files and dumps of each environment."""

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence

from lab.discovery.found import Found
from lab.discovery.layout import home_of, is_development
from lab.discovery.listing import YAML, is_compose, mounted_names
from lab.settings.formats.entries import FormatError
from lab.settings.formats.text_files import TextFile
from lab.settings.grouping import grouped
from lab.systems.config_parsing.unwrapping import Form, SourceFiles, Unwrapped
from lab.systems.registry import product_named, readers


def unwrapped_pieces(files: Sequence[TextFile], environments: Mapping[str, str]) -> Iterator[Found]:
    """Yield what the unwrappers make of each environment. One that is incomplete alone gets the shared files, too."""
    groups = {"": [], **grouped(files, lambda file: environments[file.name])}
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


def separate_dumps(piece: Found, files: Sequence[TextFile]) -> list[Found]:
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
