"""Recognizes the kustomizations whose output differs from the files that they list."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from lab.discovery.unread import Unread, UnreadFiles, UnreadForm, deployed_systems, is_manifest, named_systems, quoted
from lab.settings.formats.text_files import TextFile, text_file
from lab.settings.formats.yaml_documents import documents_of, list_of, table_of
from lab.systems.registry import readers

NAMES: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
FILES_MAX: Final = 2000  # that are followed from one kustomization
_HARMLESS: Final = frozenset(
    {"apiVersion", "kind", "metadata", "resources", "bases", "namespace", "labels", "commonLabels", "commonAnnotations"}
)
_PATCHES: Final = ("patches", "patchesJson6902", "patchesStrategicMerge", "replacements", "transformers")
_KIND: Final = re.compile(r"""\bkind["']?: *["']?(\w+)""")
_ANY_KIND: Final = ""


@dataclass(slots=True)
class _Build:
    """The files that go into the output of one kustomization."""

    files: dict[Path, TextFile] = field(default_factory=dict)
    changes: bool = False  # whether the output has more than these files say
    patched_kinds: set[str] = field(default_factory=set)


def find_kustomizations(files: Sequence[TextFile], unread: UnreadFiles) -> None:
    """Add the outermost kustomizations that patch or generate the resources of servers, or patch topics."""
    own = [file for file in files if file.path.name in NAMES and file.name not in unread.withheld]
    if not own:
        return
    known = {file.path.resolve(): file for file in files}
    parsed: dict[Path, dict[Any, Any]] = {}
    builds = {file: _build_of(file, known, parsed) for file in own}
    unread.unlisted |= _unlisted_manifests(builds, known)
    inner = {path for file, build in builds.items() for path, one in build.files.items() if one.path != file.path}
    parts = {path: file for build in builds.values() for path, file in build.files.items()}
    deployed = {path: _systems_in(file) for path, file in parts.items()}
    changed = {path for build in builds.values() if build.changes for path in build.files if deployed[path]}
    for file, build in builds.items():
        systems = dict.fromkeys(system for path in build.files for system in deployed[path])
        systems |= dict.fromkeys(_with_patched_topics(build))
        if (not build.changes and changed.isdisjoint(build.files)) or file.path.resolve() in inner:
            continue
        names = [known[path].name for path in build.files if path in known]
        if systems:
            unread.withheld.update(names)
        option = " --enable-helm" if any("helmCharts:" in one.text for one in build.files.values()) else ""
        command = f"kustomize build{option} {quoted(file.path.parent)}"
        for system in systems or named_systems(file.path, 3):
            form = Unread(UnreadForm.KUSTOMIZE, system, [file.name], [command], is_certain=bool(systems), parts=names)
            unread.found.append(form)


def _unlisted_manifests(builds: dict[TextFile, _Build], known: dict[Path, TextFile]) -> Iterator[tuple[str, str]]:
    """Yield the name of each manifest that a kustomization in a folder above it leaves out, with the name of that."""
    by_folder = {file.path.resolve().parent: file for file, build in builds.items() if len(build.files) < FILES_MAX}
    for path, file in known.items():
        above = (by_folder[folder] for folder in path.parents if folder in by_folder)
        omitting = next((top for top in above if path not in builds[top].files), None)
        if omitting and is_manifest(file):
            yield file.name, omitting.name


def _systems_in(file: TextFile) -> list[str]:
    return deployed_systems(file, "name" if file.path.name in NAMES else "image")


def _with_patched_topics(build: _Build) -> Iterator[str]:
    """Yield the systems that have topics among the files which a patch may change."""
    for system, reader in readers().items() if build.patched_kinds else ():
        own = [file for file in build.files.values() if any(word in file.text for word in reader.signs.words)]
        kinds = {kind for file in own for kind in _KIND.findall(file.text)}.intersection(reader.signs.topic_kinds)
        if kinds and build.patched_kinds & {_ANY_KIND, *kinds}:
            yield system


def _patched_kinds(patch: Any, folder: Path) -> list[str]:
    """Return the kinds of resources that a patch selects. It is a table, a text, or the name of a file."""
    table = table_of(patch)
    targets = (
        [table["target"]]
        if "target" in table
        else [table_of(one).get("select") for one in list_of(table.get("targets"))]
    )
    if kinds := [str(table_of(target).get("kind", _ANY_KIND)) for target in targets]:
        return [kind if kind.isalnum() else _ANY_KIND for kind in kinds]
    text = str(table.get("patch") or table.get("path") or patch)
    if (path := _file_at(folder / text)) and (file := text_file(path, path.name)):
        text = file.text
    return _KIND.findall(text) or [_ANY_KIND]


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
            for patch in (one for key in _PATCHES for one in list_of(parsed[path].get(key))):
                build.patched_kinds.update(_patched_kinds(patch, path.parent))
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
