"""Names what no `LibraryUse` covers of a system's clients: other libraries, those that only a lock file shows,
programs in other languages, and the defaults of unknown versions."""

import functools
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from checkers.text.formatting import listed
from lab.discovery.applications.modules import Application
from lab.discovery.applications.source_files import SourceFile
from lab.findings.omission import Omission, Omitted, Weight
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.client_values import LibraryUse
from lab.systems.config_parsing.libraries import Library

IMPORTS_WITHIN: Final = 10_000
"""The imports of a file are searched in so many of its first characters."""
_NO_CLIENT: Final = re.compile(
    r"test|mock|instrument|otel|telemetry|trac(?:e|ing)|metrics|prometheus|exporter|avro|serializer|serde|schema|types"
    r"|-bom$|-dependencies$|-auth|admin|-server|rocketmq-(?:acl|common|logging|remoting|tools)|^(?:py-)?amqp$"
)
"""Found in the names of packages that accompany a client, or run beneath one."""
_IMPORT: Final = re.compile(
    r"""(?m)(?:^[ \t]*(?:import|from|using|use)[ \t]+(?![\w$]+(?:,| from\b))"""
    r"""|(?:\brequire[ (]+|\bfrom |^\t(?:\w+ )?)["'])"""
    r"""["']?([@\w][\w./\\-]*)"""
)
_COST: Final = "the lab's own, careful client is assumed in its place"


def unknown_packages(modules: Application, clients: str, libraries: Sequence[Library]) -> Iterator[Omission]:
    """Yield the packages in the build files whose names have the pattern ``clients``, and that are no known library."""
    for build in (build for module in modules for build in module.builds):
        for package, _, place, *_ in build.dependencies:
            if is_client(package, clients) and not _library_named(package, libraries):
                yield _omission(place, f"the lab does not know the defaults of {_shown(package)}")


def unknown_defaults(use: LibraryUse) -> Iterator[Omission]:
    """Yield an omission if the code keeps deciding defaults that depend on a version which no file tells."""
    if settings := use.unknown_defaults:
        what = f"the version of {use.library.name} is unknown, and so is its default of {listed(settings)}"
        cost, step = "the forecast holds only for safe values", "state the version in the build file, or set the values"
        yield Omission(Omitted.SOURCE, use.place, what, Weight.MINOR, step, cost=cost)


def locked_libraries(
    modules: Application, clients: str, libraries: Sequence[Library], used: Sequence[str]
) -> Iterator[Omission]:
    """Yield the clients that an application gets through other packages. A lock file may be that of several
    applications, so the packages that others have ``used``, which are patterns, are left out."""
    declared = {
        dependency.package for module in modules for build in module.builds for dependency in build.dependencies
    }
    for package, _, place, *_ in modules[0].locked:
        library = _library_named(package, libraries)
        may_send = not (library.is_general or library.fits) if library else is_client(package, clients)
        if may_send and package not in declared and not any(re.fullmatch(pattern, package) for pattern in used):
            yield _omission(
                place, f"the use of {_shown(package)} is not judged, since no build file or import shows it"
            )


def unknown_imports(files: Iterable[SourceFile], clients: str, words: Sequence[str]) -> Iterator[Omission]:
    """Yield for each language the first import of a client in these files. Only a file with one in a line that has one
    of the system's ``words`` is searched in full, which takes much longer."""
    languages = set()
    for file in (file for file in files if file.language not in languages):
        head = file.lowered[:IMPORTS_WITHIN]
        lines = "\n".join(line for word in words if word in head for line in head.split("\n") if word in line)
        if _client_import(lines, file, clients) and (found := _client_import(file.code, file, clients)):
            languages.add(file.language)
            place = Place(file.name, file.path, file.code.count("\n", 0, found.start()) + 1)
            yield _omission(place, "this code is not judged, since the lab does not know its client library")


def _client_import(text: str, file: SourceFile, clients: str) -> re.Match[str] | None:
    imports = _IMPORT.finditer(text, 0, IMPORTS_WITHIN)
    return next((found for found in imports if is_client(_package_of(found[1], file.language), clients)), None)


@functools.lru_cache(maxsize=4096)
def _package_of(imported: str, language: str) -> str:
    """Return the part of an import that names a package; the rest may be a module of the application itself."""
    if language == "go":
        return "/".join(imported.split("/")[:3]) if "." in imported.partition("/")[0] else ""
    steps = re.split(r"[./\\]", imported)
    length = (
        3 if steps[0] in ("org", "io") else 2 if steps[0].lower() in ("com", "confluent") or imported[0] == "@" else 1
    )
    return ".".join(steps[:length])


@functools.lru_cache(maxsize=4096)
def is_client(package: str, clients: str) -> bool:
    """Return whether the name of a package has the pattern ``clients``, and is not that of a companion."""
    name = package.lower()
    return re.search(clients, name) is not None and _NO_CLIENT.search(name) is None


def _library_named(package: str, libraries: Sequence[Library]) -> Library | None:
    return next((library for library in libraries if re.fullmatch(library.packages, package)), None)


def _shown(package: str) -> str:
    """Return the name of a package up to its first placeholder."""
    return re.split(r"[^\w@./:-]", package)[0][:100].rstrip("_-")


def _omission(place: Place, what: str) -> Omission:
    return Omission(Omitted.SOURCE, place, what, Weight.MINOR, cost=_COST)
