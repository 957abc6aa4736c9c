"""Finds the libraries with which the applications of a source use each system, and the code that is not judged."""

import contextlib
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import Final

from lab.discovery.applications.calls import PARSED_LANGUAGES, CallFinder, has_parser
from lab.discovery.applications.deployed import deployed_names
from lab.discovery.applications.modules import Application, Module, Unreadable, applications_in
from lab.discovery.applications.source_files import SourceFile, is_in_other_language, source_with
from lab.discovery.applications.unjudged import locked_libraries, unknown_defaults, unknown_imports, unknown_packages
from lab.discovery.applications.uses import ApplicationCode
from lab.discovery.found import Found, clusters_concerned
from lab.discovery.layout import environment_of_folder
from lab.discovery.listing import Listing
from lab.findings.omission import Omission, Omitted, Weight, digest_of
from lab.settings.formats import spring
from lab.settings.formats.dependencies import Ecosystem
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.client_values import LibraryUse
from lab.systems.registry import libraries_of, readers

INSTALL: Final = "install the lab with its extra source, as in `pip install '.[source]'`"


@dataclass(slots=True)
class SystemUses:
    """How the applications of a source use one system."""

    uses: list[LibraryUse] = field(default_factory=list)
    omissions: dict[LibraryUse | None, list[Omission]] = field(default_factory=dict)  # None: of no known application


class Applications:
    """The applications of one source, which are read once for all its clusters. Only with ``parses`` are their calls
    judged."""

    def __init__(self, listing: Listing, *, parses: bool) -> None:
        self._listing = listing
        self._calls = CallFinder() if parses and has_parser() else None
        self._of_system: dict[str, SystemUses] = {}
        self._loaded: dict[Module, list[SourceFile]] = {}

    def of_system(self, system: str) -> SystemUses:
        """Return all uses of a system's libraries."""
        if system not in self._of_system:
            found = self._of_system[system] = SystemUses(omissions={None: [*self._unreadable_builds(system)]})
            for use, files in self._uses(system):
                found.uses.append(use)
                found.omissions[use] = [*self._unjudged_code(use, files), *unknown_defaults(use)]
            found.omissions[None] += dict.fromkeys(self._unknown_clients(system, found.uses))
        return self._of_system[system]

    def _uses(self, system: str) -> Iterator[tuple[LibraryUse, list[SourceFile]]]:
        """Yield each use with its source files. An application that only inherits a library from a shared module, and
        has neither code nor settings for it, counts only if no other one covers that module."""
        own: list[tuple[LibraryUse, list[SourceFile]]] = []
        inherited: dict[object, tuple[LibraryUse, list[SourceFile]]] = {}
        for modules in self._applications[0]:
            words = _words_of(system, modules[0].ecosystem)
            files = [file for module in modules for file in self._sources(module) if _has_word(file, words)]
            code, own_sources = ApplicationCode(modules, files, self._calls), {*self._sources(modules[0])}
            for use in code.uses(libraries_of(system), readers()[system].signs.declarations):
                its_files = code.files_with(use.library)
                is_declared = any(build.file.name == use.place.name for build in modules[0].builds)
                if is_declared or not own_sources.isdisjoint(its_files) or self._has_settings(modules[0], words):
                    own.append((use, its_files))
                else:
                    inherited.setdefault((use.place, *its_files), (use, its_files))
        yield from own
        places, covered = {use.place for use, _ in own}, {file for _, files in own for file in files}
        for use, files in inherited.values():
            if use.place not in places or not covered.issuperset(files):
                yield use, files

    def _has_settings(self, module: Module, words: Sequence[str]) -> bool:
        return any(word in text for text in self._settings.get(module.folder, ()) for word in words)

    @cached_property
    def _settings(self) -> dict[str, list[str]]:
        """The texts of Spring's files in lower case, by the folder of their module."""
        texts: dict[str, list[str]] = {}
        for file in self._listing.files:
            if spring.FILE_NAME.fullmatch(file.path.name):
                texts.setdefault(file.name.partition("src/main/")[0].rstrip("/"), []).append(file.text.lower())
        return texts

    def of_cluster(self, cluster: Found, clusters: Sequence[Found]) -> SystemUses:
        """Return the uses that belong to one of the clusters of the source."""
        found = self.of_system(cluster.system)
        rivals = [other for other in clusters if other.is_of(cluster.system)]
        uses = [use for use in found.uses if _belongs(use, cluster, rivals)]
        return SystemUses(uses, {use: found.omissions[use] for use in (None, *uses)})

    @cached_property
    def _names(self) -> list[str]:
        source = self._listing.source
        return deployed_names(source, self._listing.names) if source.is_dir() else []

    @cached_property
    def _applications(self) -> tuple[list[Application], Unreadable]:
        return applications_in(self._listing.source, self._names)

    def _sources(self, module: Module) -> list[SourceFile]:
        """Return the programs of a module that have a word for any system."""
        if module not in self._loaded:
            of_all = {word for system in readers() for word in _words_of(system, module.ecosystem)}
            words = [word.encode() for word in _without_longer({*of_all, *_common_words()})]
            self._loaded[module] = []
            for name in module.sources:
                with contextlib.suppress(OSError):  # the defaults of its library still count
                    self._loaded[module] += filter(None, [source_with(words, self._listing.source, name)])
        return self._loaded[module]

    def _unreadable_builds(self, system: str) -> Iterator[Omission]:
        words = {word for ecosystem in Ecosystem for word in _words_of(system, ecosystem)}
        for file, reason in self._applications[1].items():
            if any(word in file.text.lower() for word in words):
                what, digest = f"the libraries in this file are not read, since {reason}", digest_of(file.text)
                yield Omission(Omitted.FILE, file.place(), what, Weight.MINOR, "correct it", digest=digest)

    def _unknown_clients(self, system: str, uses: Sequence[LibraryUse]) -> Iterator[Omission]:
        """Yield the clients that none of the uses covers, each by the best evidence that its application has."""
        clients, libraries = readers()[system].signs.clients, libraries_of(system)
        words = ("amqp", *readers()[system].signs.words)
        covered = {(use.library.ecosystem, folder) for use in uses for folder in use.folders}
        used = [library.packages for use in uses for library in use.library.with_bases]
        for modules in self._applications[0]:
            named = [*unknown_packages(modules, clients, libraries)]
            if not named and all((module.ecosystem, module.folder) not in covered for module in modules):
                files = (file for module in modules for file in self._sources(module))
                named = [*unknown_imports(files, clients, words)] or [
                    *locked_libraries(modules, clients, libraries, used)
                ][:1]
            yield from named
        yield from unknown_imports(self._other_sources, clients, words)

    @cached_property
    def _other_sources(self) -> list[SourceFile]:
        """The programs in languages without known libraries that have a word for any system."""
        words = [word.encode() for word in _common_words()]
        files: list[SourceFile] = []
        for name in filter(is_in_other_language, self._names):
            with contextlib.suppress(OSError):
                files += filter(None, [source_with(words, self._listing.source, name)])
        return files

    def _unjudged_code(self, use: LibraryUse, files: Sequence[SourceFile]) -> Iterator[Omission]:
        """Yield one omission for each reason why the calls in some of these files are not judged."""
        has_rules = any(member.rules for member in use.library.with_bases)
        firsts: dict[tuple[str, str], SourceFile] = {}
        for file in files:
            if file.language not in PARSED_LANGUAGES:
                firsts.setdefault((f"the lab has no rules for {file.language.capitalize()}", ""), file)
            elif has_rules and self._calls is None:
                firsts.setdefault(("the parser is not installed", INSTALL), file)
            elif self._calls is not None and file in self._calls.beyond_limit:
                firsts.setdefault(("there is too much of it", "audit the folder of each application"), file)
        for (reason, step), file in firsts.items():
            what = f"the source code that uses {use.library.name} is not judged, since {reason}"
            yield Omission(Omitted.SOURCE, Place(file.name, file.path), what, Weight.MINOR, step)


@cache
def _words_of(system: str, ecosystem: Ecosystem) -> list[str]:
    """Return the words, in lower case, one of which a program has if it may use or configure a system's libraries."""
    libraries = [library for library in libraries_of(system) if library.ecosystem is ecosystem]
    named = (text.lower() for library in libraries for text in (*library.cues, library.name))
    return _without_longer({*readers()[system].signs.words, *named}) if libraries else []


def _common_words() -> list[str]:
    """Return the words by which a program in any language may name a system."""
    return ["amqp", *(word for reader in readers().values() for word in reader.signs.words)]


def _without_longer(words: Collection[str]) -> list[str]:
    """Return the words that contain no other one, since a search for these finds the rest, too."""
    return [word for word in words if not any(other != word and other in word for other in words)]


def _has_word(file: SourceFile, words: Sequence[str]) -> bool:
    return any(word in file.lowered for word in words)


def _belongs(use: LibraryUse, cluster: Found, rivals: Sequence[Found]) -> bool:
    """An application belongs to the nearest clusters, and to those whose files lie in a folder above it."""
    if len(rivals) < 2:
        return True
    folder = use.folders[0]
    name = f"{folder}/application".lstrip("/")
    nearest = clusters_concerned(cluster.system, name, environment_of_folder(folder), rivals)
    is_below = any(name.startswith(re.sub(r"[^/]*$", "", own)) for own in cluster.names[:1])
    return is_below or not nearest or any(other.is_same(cluster) for other in nearest)
