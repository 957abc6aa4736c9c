"""Recognizes the kustomizations that must be built before an audit, since their output differs from their files."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from lab.advice.advisors import readers
from lab.advice.discovery.unread import (
    Unread,
    UnreadFiles,
    UnreadForm,
    deployed_systems,
    is_manifest,
    named_systems,
    shell_argument,
)
from lab.plan.settings.formats.text_files import TextFile, text_file
from lab.plan.settings.formats.yaml_documents import documents_of, list_of, table_of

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
    """Record in ``unread`` the outermost kustomizations that must be built before they can be read: those that patch or
    generate the resources of servers, or patch topics."""
    kustomizations = [file for file in files if file.path.name in NAMES and file.name not in unread.withheld]
    if not kustomizations:
        return
    source_files = {file.path.resolve(): file for file in files}
    parsed: dict[Path, dict[Any, Any]] = {}
    builds = {file: _trace_build(file, source_files, parsed) for file in kustomizations}
    unread.unlisted |= _unlisted_manifests(builds, source_files)
    included = {path for top, build in builds.items() for path, file in build.files.items() if file.path != top.path}
    all_inputs = {path: file for build in builds.values() for path, file in build.files.items()}
    systems_by_path = {path: _deployed_by_input(file) for path, file in all_inputs.items()}
    changed_servers = {
        path for build in builds.values() if build.changes for path in build.files if systems_by_path[path]
    }
    for file, build in builds.items():
        must_be_built = build.changes or not changed_servers.isdisjoint(build.files)
        if must_be_built and file.path.resolve() not in included:
            deployed = [system for path in build.files for system in systems_by_path[path]]
            systems = [*dict.fromkeys((*deployed, *_systems_with_patched_topics(build)))]
            names = [source_files[path].name for path in build.files if path in source_files]
            _record_kustomization(file, build, systems, names, unread)


def _record_kustomization(
    file: TextFile, build: _Build, systems: Sequence[str], names: Sequence[str], unread: UnreadFiles
) -> None:
    """Add to ``unread`` a record with the `kustomize build` command for each of the ``systems`` that a kustomization
    deploys. Its input files, ``names``, are marked so that they are not parsed unpatched.

    Without ``systems``, a system that the kustomization's path names gets a record that is marked as uncertain.
    """
    if systems:
        unread.withheld.update(names)
    option = " --enable-helm" if any("helmCharts:" in part.text for part in build.files.values()) else ""
    command = f"kustomize build{option} {shell_argument(file.path.parent)}"
    for system in systems or named_systems(file.path, 3):
        form = Unread(
            UnreadForm.KUSTOMIZE, system, [file.name], commands=[command], is_certain=bool(systems), parts=names
        )
        unread.found.append(form)


def _unlisted_manifests(
    builds: dict[TextFile, _Build], source_files: dict[Path, TextFile]
) -> Iterator[tuple[str, str]]:
    """Yield the name of each manifest that a kustomization in a folder above it does not list, with the name of that
    kustomization. Such a manifest may not be deployed."""
    by_folder = {file.path.resolve().parent: file for file, build in builds.items() if len(build.files) < FILES_MAX}
    for path, file in source_files.items():
        above = (by_folder[folder] for folder in path.parents if folder in by_folder)
        omitting = next((top for top in above if path not in builds[top].files), None)
        if omitting and is_manifest(file):
            yield file.name, omitting.name


def _deployed_by_input(file: TextFile) -> list[str]:
    """Return the systems whose servers one input of a build deploys: a manifest by its images, and a kustomization by
    the names of its charts and images."""
    return deployed_systems(file, "name" if file.path.name in NAMES else "image")


def _systems_with_patched_topics(build: _Build) -> Iterator[str]:
    """Yield each system whose topic resources, such as KafkaTopic, are in a kustomize build and may be changed by one
    of its patches."""
    if not build.patched_kinds:
        return
    for system, reader in readers().items():
        files = [file for file in build.files.values() if any(word in file.text for word in reader.signs.words)]
        topic_kinds = {kind for file in files for kind in _KIND.findall(file.text)}.intersection(
            reader.signs.topic_kinds
        )
        if topic_kinds and build.patched_kinds & {_ANY_KIND, *topic_kinds}:
            yield system


def _patched_kinds(patch: Any, folder: Path) -> list[str]:
    """Return the kinds of resources that a patch selects, with `_ANY_KIND` where that is unknown. ``patch`` is an entry
    of a kustomization in ``folder``: a table, the patch's text, or the name of its file."""
    table = table_of(patch)
    if "target" in table:
        targets = [table["target"]]
    else:
        targets = [table_of(target).get("select") for target in list_of(table.get("targets"))]
    if kinds := [str(table_of(target).get("kind", _ANY_KIND)) for target in targets]:
        return [kind if kind.isalnum() else _ANY_KIND for kind in kinds]
    text = str(table.get("patch") or table.get("path") or patch)
    if (path := _resolve_reference(folder / text)) and (file := text_file(path, path.name)):
        text = file.text
    return _KIND.findall(text) or [_ANY_KIND]


def _trace_build(top: TextFile, source_files: dict[Path, TextFile], parsed: dict[Path, dict[Any, Any]]) -> _Build:
    """Follow the references of the kustomization ``top``, and return the files that go into its output, and whether it
    changes them. ``parsed`` caches the kustomizations that were already parsed."""
    build = _Build()
    waiting = [top.path]
    while waiting and len(build.files) < FILES_MAX:
        path = _resolve_reference(waiting.pop())
        build.changes |= path not in source_files  # it is remote, or outside of what the user has named
        if (
            path is None
            or path in build.files
            or (file := source_files.get(path) or text_file(path, path.name)) is None
        ):
            continue
        build.files[path] = file
        if path.name in NAMES:
            if path not in parsed:
                parsed[path] = table_of(next(iter(documents_of(file.text)), None))
            build.changes |= any(value and key not in _HARMLESS for key, value in parsed[path].items())
            for patch in (entry for key in _PATCHES for entry in list_of(parsed[path].get(key))):
                build.patched_kinds.update(_patched_kinds(patch, path.parent))
            waiting += [path.parent / name for name in _referenced_names(parsed[path])]
    return build


def _resolve_reference(path: Path) -> Path | None:
    """Return the file that an entry of a kustomization means: the file itself, or the kustomization of a folder. None
    for an inline patch or a URL."""
    try:
        return next(
            (candidate.resolve() for candidate in (path, *(path / name for name in NAMES)) if candidate.is_file()), None
        )
    except OSError:
        return None


def _referenced_names(kustomization: dict[Any, Any]) -> Iterator[str]:
    """Yield every text in a kustomization's lists that may name a file or a folder: resources, patches, values, and the
    inputs of generators."""
    for items in kustomization.values():
        for item in list_of(items):
            table = table_of(item)
            names = [item, table.get("path"), table.get("valuesFile")]
            names += [*list_of(table.get("files")), *list_of(table.get("envs"))]
            yield from (name.rpartition("=")[2] for name in names if isinstance(name, str))
