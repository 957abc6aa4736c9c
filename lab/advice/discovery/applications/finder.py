"""Finds which client libraries the applications in a user's folder use for each broker, and which code is unchecked."""

import contextlib
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import Final

from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.client_values import LibraryUse
from lab.advice.discovery.applications.calls import PARSED_LANGUAGES, CallFinder, has_parser
from lab.advice.discovery.applications.deployed import deployed_names
from lab.advice.discovery.applications.modules import Application, Module, Unreadable, find_applications
from lab.advice.discovery.applications.source_files import SourceFile, is_in_other_language, load_source_file
from lab.advice.discovery.applications.unjudged import (
    unjudged_foreign_code,
    unjudged_locked_clients,
    unjudged_unknown_defaults,
    unjudged_unknown_imports,
    unjudged_unknown_packages,
)
from lab.advice.discovery.applications.uses import ApplicationCode
from lab.advice.discovery.found import FoundCluster, clusters_concerned
from lab.advice.discovery.layout import folder_environment
from lab.advice.discovery.listing import Listing
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats import spring
from lab.advice.formats.dependencies import Ecosystem
from lab.plan.settings.formats.text_files import Place

INSTALL: Final = "install the lab with its extra source, as in `pip install '.[source]'`"


@dataclass(slots=True)
class SystemUses:
    """How the applications of a source use one system."""

    uses: list[LibraryUse] = field(default_factory=list)
    unjudged_items: dict[LibraryUse | None, list[UnjudgedItem]] = field(
        default_factory=dict
    )  # None: of no known application


class Applications:
    """The applications of one source, which are read once for all its clusters."""

    def __init__(self, listing: Listing, *, parses: bool) -> None:
        """Prepare to search a source; nothing is read yet. Only with ``parses`` is source code parsed for unsafe
        calls."""
        self._listing = listing
        self._calls = CallFinder() if parses and has_parser() else None
        self._uses_by_system: dict[str, SystemUses] = {}
        self._loaded: dict[Module, list[SourceFile]] = {}

    def system_uses(self, system: str) -> SystemUses:
        """Return which client libraries of a broker ``system`` the applications use, with which values, and which of
        their code could not be judged. The answer is cached."""
        if system not in self._uses_by_system:
            result = SystemUses(unjudged_items={None: [*self._unjudged_unreadable_builds(system)]})
            for use, files in self._find_uses(system):
                result.uses.append(use)
                result.unjudged_items[use] = [*self._unjudged_code(use, files), *unjudged_unknown_defaults(use)]
            result.unjudged_items[None] += dict.fromkeys(self._unknown_client_items(system, result.uses))
            self._uses_by_system[system] = result
        return self._uses_by_system[system]

    def _find_uses(self, system: str) -> Iterator[tuple[LibraryUse, list[SourceFile]]]:
        """Yield each use of a system's client library by an application, with the source files that use the library.

        An application may only inherit the library from a shared module, without code or settings of its own for it.
        Such a use is yielded only if no other application already covers that module.
        """
        direct: list[tuple[LibraryUse, list[SourceFile]]] = []
        inherited: dict[object, tuple[LibraryUse, list[SourceFile]]] = {}
        applications, _ = self._applications
        for modules in applications:
            root = modules[0]
            words = _system_words(system, root.ecosystem)
            files = [file for module in modules for file in self._load_sources(module) if _has_word(file, words)]
            code = ApplicationCode(modules, files, self._calls)
            root_files = {*self._load_sources(root)}
            for use in code.uses(advisor_named(system).libraries, readers()[system].signs.declarations):
                library_files = code.files_using(use.library)
                is_declared = any(build.file.name == use.place.name for build in root.builds)
                if is_declared or not root_files.isdisjoint(library_files) or self._has_spring_settings(root, words):
                    direct.append((use, library_files))
                else:
                    inherited.setdefault((use.place, *library_files), (use, library_files))
        yield from direct
        covered_places = {use.place for use, _ in direct}
        covered_files = {file for _, files in direct for file in files}
        for use, files in inherited.values():
            if use.place not in covered_places or not covered_files.issuperset(files):
                yield use, files

    def _has_spring_settings(self, module: Module, words: Sequence[str]) -> bool:
        """Return whether one of a module's Spring configuration files contains one of the ``words``, such as
        "kafka"."""
        return any(word in text for text in self._spring_texts.get(module.folder, ()) for word in words)

    @cached_property
    def _spring_texts(self) -> dict[str, list[str]]:
        """The texts of Spring's files in lower case, by the folder of their module."""
        texts: dict[str, list[str]] = {}
        for file in self._listing.files:
            if spring.FILE_NAME.fullmatch(file.path.name):
                texts.setdefault(file.name.partition("src/main/")[0].rstrip("/"), []).append(file.text.lower())
        return texts

    def cluster_uses(self, cluster: FoundCluster, clusters: Sequence[FoundCluster]) -> SystemUses:
        """Return the uses of client libraries by those applications that are taken to connect to ``cluster``.
        ``clusters`` are all that the user's files describe."""
        all_uses = self.system_uses(cluster.system)
        same_system = [other for other in clusters if other.system == cluster.system]
        uses = [use for use in all_uses.uses if _belongs_to_cluster(use, cluster, same_system)]
        return SystemUses(uses, {use: all_uses.unjudged_items[use] for use in (None, *uses)})

    @cached_property
    def _deployed_names(self) -> list[str]:
        """The names of the source's files that may be deployed; none if the source is no folder."""
        source = self._listing.source
        return deployed_names(source, self._listing.names) if source.is_dir() else []

    @cached_property
    def _applications(self) -> tuple[list[Application], Unreadable]:
        """The applications of the source, and the build files that could not be parsed."""
        return find_applications(self._listing.source, self._deployed_names)

    def _load_sources(self, module: Module) -> list[SourceFile]:
        """Return the programs of a module that mention any system or its libraries. Each module is read only once."""
        if module not in self._loaded:
            all_words = {word for system in readers() for word in _system_words(system, module.ecosystem)}
            words = [word.encode() for word in _minimal_words({*all_words, *_common_words()})]
            self._loaded[module] = []
            for name in module.sources:
                with contextlib.suppress(OSError):  # the defaults of its library still count
                    self._loaded[module] += filter(None, [load_source_file(words, self._listing.source, name)])
        return self._loaded[module]

    def _unjudged_unreadable_builds(self, system: str) -> Iterator[UnjudgedItem]:
        """Yield an unjudged item for each build file that cannot be parsed and mentions the system or its libraries."""
        words = {word for ecosystem in Ecosystem for word in _system_words(system, ecosystem)}
        _, unreadable = self._applications
        for file, reason in unreadable.items():
            if any(word in file.text.lower() for word in words):
                what = f"the libraries in this file are not read, since {reason}"
                digest = digest_of(file.text)
                yield UnjudgedItem(UnjudgedKind.FILE, file.place(), what, Relevance.MINOR, "correct it", digest=digest)

    def _unknown_client_items(self, system: str, uses: Sequence[LibraryUse]) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each client of a system that is not among the known libraries' ``uses``. For
        each application only the best evidence is named: its build file, else an import, else a lock file."""
        signs = readers()[system].signs
        libraries = advisor_named(system).libraries
        words = ("amqp", *signs.words)
        covered = {(use.library.ecosystem, folder) for use in uses for folder in use.folders}
        used_packages = [library.packages for use in uses for library in use.library.with_bases]
        applications, _ = self._applications
        for modules in applications:
            unjudged_items = [*unjudged_unknown_packages(modules, signs.clients, libraries)]
            if not unjudged_items and all((module.ecosystem, module.folder) not in covered for module in modules):
                files = (file for module in modules for file in self._load_sources(module))
                unjudged_items = [*unjudged_unknown_imports(files, signs.clients, words)]
                if not unjudged_items:
                    unjudged_items = [*unjudged_locked_clients(modules, signs.clients, libraries, used_packages)][:1]
            yield from unjudged_items
        yield from unjudged_foreign_code(self._other_language_sources, signs.clients)

    @cached_property
    def _other_language_sources(self) -> list[SourceFile]:
        """The programs that mention any system, in languages whose libraries the lab does not know."""
        words = [word.encode() for word in _common_words()]
        files: list[SourceFile] = []
        for name in filter(is_in_other_language, self._deployed_names):
            with contextlib.suppress(OSError):
                files += filter(None, [load_source_file(words, self._listing.source, name)])
        return files

    def _unjudged_code(self, use: LibraryUse, files: Sequence[SourceFile]) -> Iterator[UnjudgedItem]:
        """Yield a "not judged" record for each reason why calls in the ``files`` that use a library were not analyzed:
        an unsupported language, a missing parser, or too much code. Each record points at the first such file."""
        has_rules = any(member.rules for member in use.library.with_bases)
        first_files: dict[tuple[str, str], SourceFile] = {}
        for file in files:
            if file.language not in PARSED_LANGUAGES:
                first_files.setdefault((f"the lab has no rules for {file.language.capitalize()}", ""), file)
            elif has_rules and self._calls is None:
                first_files.setdefault(("the parser is not installed", INSTALL), file)
            elif self._calls is not None and file in self._calls.beyond_limit:
                first_files.setdefault(("there is too much of it", "audit the folder of each application"), file)
        for (reason, step), file in first_files.items():
            what = f"the source code that uses {use.library.name} is not judged, since {reason}"
            yield UnjudgedItem(UnjudgedKind.SOURCE, Place(file.name, file.path), what, Relevance.MINOR, step)


@cache
def _system_words(system: str, ecosystem: Ecosystem) -> list[str]:
    """Return the words, in lower case, by which a program in an ecosystem may name a system or its libraries. Empty if
    the system has no known library there."""
    libraries = [library for library in advisor_named(system).libraries if library.ecosystem is ecosystem]
    library_words = (text.lower() for library in libraries for text in (*library.cues, library.name))
    return _minimal_words({*readers()[system].signs.words, *library_words}) if libraries else []


def _common_words() -> list[str]:
    """Return the words by which a program in any language may name a system."""
    return ["amqp", *(word for reader in readers().values() for word in reader.signs.words)]


def _minimal_words(words: Collection[str]) -> list[str]:
    """Return the words that contain none of the others. A search for these finds the rest, too."""
    return [word for word in words if not any(other != word and other in word for other in words)]


def _has_word(file: SourceFile, words: Sequence[str]) -> bool:
    return any(word in file.lowered for word in words)


def _belongs_to_cluster(use: LibraryUse, cluster: FoundCluster, same_system: Sequence[FoundCluster]) -> bool:
    """Return whether an application's ``use`` of a client library is taken to connect to ``cluster``, judging by
    folders. ``same_system`` has all clusters of that broker product.

    An application belongs to the clusters nearest to its folder, and to those whose main file lies in a folder above
    it.
    """
    if len(same_system) < 2:
        return True
    folder = use.folders[0]
    name = f"{folder}/application".lstrip("/")
    nearest = clusters_concerned(cluster.system, name, folder_environment(folder), same_system)
    is_below = any(name.startswith(re.sub(r"[^/]*$", "", cluster_file)) for cluster_file in cluster.names[:1])
    return is_below or not nearest or any(other.is_same(cluster) for other in nearest)
