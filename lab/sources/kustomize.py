"""Recognizes the kustomizations whose output differs from the files that they list."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from lab.settings.formats.text_files import TextFile, text_file
from lab.settings.formats.yaml_documents import documents_of, list_of, table_of
from lab.sources.unread import Unread, UnreadFiles, UnreadForm, deployed_systems, named_systems, quoted

NAMES: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
FILES_MAX: Final = 2000  # that are followed from one kustomization
_HARMLESS: Final = frozenset(
    {"apiVersion", "kind", "metadata", "resources", "bases", "namespace", "labels", "commonLabels", "commonAnnotations"}
)


@dataclass(slots=True)
class _Build:
    """The files that go into the output of one kustomization."""

    files: dict[Path, TextFile] = field(default_factory=dict)
    changes: bool = False  # whether the output has more than these files say


def find_kustomizations(files: Sequence[TextFile], unread: UnreadFiles) -> None:
    """Add the outermost kustomizations that patch or generate the resources of servers."""
    own = [file for file in files if file.path.name in NAMES and file.name not in unread.withheld]
    if not own:
        return
    known = {file.path.resolve(): file for file in files}
    parsed: dict[Path, dict[Any, Any]] = {}
    builds = {file: _build_of(file, known, parsed) for file in own}
    inner = {path for file, build in builds.items() for path, one in build.files.items() if one.path != file.path}
    parts = {path: file for build in builds.values() for path, file in build.files.items()}
    deployed = {path: _systems_in(file) for path, file in parts.items()}
    changed = {path for build in builds.values() if build.changes for path in build.files if deployed[path]}
    for file, build in builds.items():
        systems = dict.fromkeys(system for path in build.files for system in deployed[path])
        if (not build.changes and changed.isdisjoint(build.files)) or file.path.resolve() in inner:
            continue
        if systems:
            unread.withheld |= {known[path].name for path in build.files if path in known}
        option = " --enable-helm" if any("helmCharts:" in one.text for one in build.files.values()) else ""
        command = f"kustomize build{option} {quoted(file.path.parent)}"
        for system in systems or named_systems(file.path, 3):
            unread.found.append(Unread(UnreadForm.KUSTOMIZE, system, [file.name], [command], is_certain=bool(systems)))


def _systems_in(file: TextFile) -> list[str]:
    return deployed_systems(file, "name" if file.path.name in NAMES else "image")


def _build_of(top: TextFile, known: dict[Path, TextFile], parsed: dict[Path, dict[Any, Any]]) -> _Build:
    build, waiting = _Build(), [top.path]
    while waiting and len(build.files) < FILES_MAX:
        path = _file_at(waiting.pop())
        build.changes |= path not in known  # it is remote, or outside of what the user has named
        if path is None or path in build.files or (file := known.get(path) or text_file(path, path.name)) is None:
            continue
        build.files[path] = file
        if path.name in NAMES:
            if path not in parsed:
                parsed[path] = table_of(next(iter(documents_of(file.text)), None))
            build.changes |= any(value and key not in _HARMLESS for key, value in parsed[path].items())
            waiting += [path.parent / name for name in _named_files(parsed[path])]
    return build


def _file_at(path: Path) -> Path | None:
    """Return a file, or the kustomization of a folder. An inline patch or a URL gives None."""
    try:
        return next((one.resolve() for one in (path, *(path / name for name in NAMES)) if one.is_file()), None)
    except OSError:
        return None


def _named_files(kustomization: dict[Any, Any]) -> Iterator[str]:
    for items in kustomization.values():
        for item in list_of(items):
            table = table_of(item)
            names = [item, table.get("path"), table.get("valuesFile")]
            names += [*list_of(table.get("files")), *list_of(table.get("envs"))]
            yield from (name.rpartition("=")[2] for name in names if isinstance(name, str))
