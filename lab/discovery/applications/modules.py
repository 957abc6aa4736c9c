"""Sorts the build files and the source code of a folder into applications."""

import contextlib
import functools
import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lab.discovery.applications.source_files import ecosystem_of_source
from lab.errors import PlanError
from lab.settings.formats import gradle_files
from lab.settings.formats.dependencies import Build, Dependency, Ecosystem
from lab.settings.formats.entries import FormatError
from lab.settings.formats.lock_files import LOCK_MAX, ecosystem_of_lock, locked_packages
from lab.settings.formats.maven_files import Pom, maven_builds, pom_of
from lab.settings.formats.package_files import is_package_file, package_build
from lab.settings.formats.text_files import TextFile, decoded_file, text_file

_WITH_WORKSPACES: Final = (Ecosystem.NPM, Ecosystem.PYPI)
"""One of their lock files may serve the modules in all folders below it."""


@dataclass(slots=True, eq=False)
class Module:
    """The code of one ecosystem below a build file, or without one below a folder at the top of the source."""

    ecosystem: Ecosystem
    folder: str
    builds: list[Build] = field(default_factory=list)
    sources: list[str] = field(default_factory=list)  # the names of its programs
    locked: Sequence[Dependency] = ()  # the packages in the nearest lock files at or above its folder


Application = Sequence[Module]
"""A module that no other one needs, followed by those that it needs."""
Unreadable = dict[TextFile, str]
"""The build files that cannot be parsed, each with the reason."""


def applications_in(top: Path, names: Sequence[str]) -> tuple[list[Application], Unreadable]:
    """Return the applications among the deployed files with these names below a folder."""
    unreadable: Unreadable = {}
    modules: dict[tuple[Ecosystem, str], Module] = {}
    for build in _builds(top, names, unreadable):
        folder = posixpath.dirname(build.file.name).removesuffix("requirements").rstrip("/")
        modules.setdefault((build.ecosystem, folder), Module(build.ecosystem, folder)).builds.append(build)
    with_build = {*modules}

    @functools.cache
    def module_of(ecosystem: Ecosystem, folder: str) -> Module:
        above = folder
        while above and (ecosystem, above) not in with_build:
            above = posixpath.dirname(above)
        own = above if (ecosystem, above) in with_build else folder.partition("/")[0]
        return modules.setdefault((ecosystem, own), Module(ecosystem, own))

    for name in names:
        folder, _, base = name.rpartition("/")
        if ecosystem := ecosystem_of_source(base):
            module_of(ecosystem, folder).sources.append(name)
    locks = _locks(top, names)
    for ecosystem, folder in locks:
        modules.setdefault((ecosystem, folder), Module(ecosystem, folder))
    for module in modules.values():
        above = module.folder
        while above and (module.ecosystem, above) not in locks and module.ecosystem in _WITH_WORKSPACES:
            above = posixpath.dirname(above)
        module.locked = locks.get((module.ecosystem, above), ())
    by_file = {build.file.name: module for module in modules.values() for build in module.builds}
    needed = {by_file.get(name) for module in modules.values() for build in module.builds for name in build.needs}
    return [_with_needed(module, by_file) for module in modules.values() if module not in needed], unreadable


def _builds(top: Path, names: Sequence[str], unreadable: Unreadable) -> Iterator[Build]:
    poms: list[Pom] = []
    of_gradle: dict[str, gradle_files.GradleFolder] = {}
    for name in names:
        base = name.rpartition("/")[2]
        is_gradle = base in (*gradle_files.SCRIPTS, gradle_files.PROPERTIES) or base.endswith(gradle_files.CATALOG)
        if not (is_gradle or base == "pom.xml" or is_package_file(name)) or not (file := _loaded(top / name, name)):
            continue
        try:
            if is_gradle:
                gradle_files.add_gradle_file(of_gradle, file)
            elif base == "pom.xml":
                poms.append(pom_of(file))
            else:
                yield package_build(file)
        except FormatError as error:
            unreadable[file] = str(error)
    yield from maven_builds(poms)
    yield from gradle_files.gradle_builds(of_gradle)


def _locks(top: Path, names: Sequence[str]) -> dict[tuple[Ecosystem, str], list[Dependency]]:
    """Return the packages of the lock files, by ecosystem and folder."""
    locks: dict[tuple[Ecosystem, str], list[Dependency]] = {}
    for name in names:
        folder, _, base = name.rpartition("/")
        if (ecosystem := ecosystem_of_lock(base)) and (top / name).is_file():
            with contextlib.suppress(OSError), (top / name).open("rb") as stream:  # the build file's versions remain
                file = decoded_file(stream.read(LOCK_MAX), name, top / name)
                locks.setdefault((ecosystem, folder), []).extend(locked_packages(file))
    return locks


def _loaded(path: Path, name: str) -> TextFile | None:
    try:
        return text_file(path, name) if path.is_file() else None
    except PlanError:  # the imports of its source code still show the libraries
        return None


def _with_needed(root: Module, by_file: Mapping[str, Module]) -> list[Module]:
    modules, known = [root], {root}
    for module in modules:
        needed = {by_file[name]: None for build in module.builds for name in build.needs if name in by_file}
        modules += [other for other in needed if other not in known]
        known.update(needed)
    return modules
