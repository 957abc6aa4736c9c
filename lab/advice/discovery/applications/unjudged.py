"""Lists the broker clients in a user's applications that `lab audit` cannot check.

These are unknown libraries, those that only a lock file shows, programs in other languages, and the defaults of unknown
versions.
"""

import functools
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from checkers.text.formatting import listed
from lab.advice.config_parsing.client_values import LibraryUse
from lab.advice.config_parsing.libraries import Library
from lab.advice.discovery.applications.modules import Application
from lab.advice.discovery.applications.source_files import SourceFile
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind
from lab.plan.settings.formats.text_files import Place

IMPORTS_WITHIN: Final = 10_000
"""The imports of a file are searched in so many of its first characters."""
_NO_CLIENT: Final = re.compile(
    r"test|mock|instrument|otel|telemetry|trac(?:e|ing)|metrics|prometheus|exporter|avro|serializer|serde|schema|types"
    r"|-bom$|-dependencies$|-auth|admin|-server|rocketmq-(?:acl|common|logging|remoting|tools)|^(?:py-)?amqp$"
)
"""Found in the names of packages that accompany a client, or run beneath one."""
_IMPORT: Final = re.compile(
    r"""(?m)(?:^[ \t]*(?:import|from|using|use|open|#include)[ \t]+(?![\w$]+(?:,| from\b))"""
    r"""|(?:\brequire[ (]+|\bfrom |^\t(?:\w+ )?)["'])"""
    r"""["'<]?([@\w][\w./\\-]*)"""
)
_COST: Final = "the lab's own, careful client is assumed in its place"


def unjudged_unknown_packages(
    modules: Application, client_pattern: str, libraries: Sequence[Library]
) -> Iterator[UnjudgedItem]:
    """Yield an unjudged item for each dependency in an application's build files that looks like a client, since its
    name has ``client_pattern``, but is none of the known ``libraries``."""
    for build in (build for module in modules for build in module.builds):
        for package, _, place, *_ in build.dependencies:
            if is_client(package, client_pattern) and not _find_library(package, libraries):
                yield _unjudged_client(place, f"the lab does not know the defaults of {_printable_package(package)}")


def unjudged_unknown_defaults(use: LibraryUse) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record if no file tells a library's version, although its defaults for settings that affect
    message loss depend on the version."""
    if settings := use.unknown_defaults:
        what = f"the version of {use.library.name} is unknown, and so is its default of {listed(settings)}"
        cost = "the forecast holds only for safe values"
        step = "state the version in the build file, or set the values"
        yield UnjudgedItem(UnjudgedKind.SOURCE, use.place, what, Relevance.MINOR, step, cost=cost)


def unjudged_locked_clients(
    modules: Application, client_pattern: str, libraries: Sequence[Library], used_packages: Sequence[str]
) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each client library that only a lock file shows, because the application gets it
    through another package.

    A lock file may serve several applications. Packages that are known to be used by one of them match the patterns
    ``used_packages``, and are left out.
    """
    declared = {
        dependency.package for module in modules for build in module.builds for dependency in build.dependencies
    }
    for package, _, place, *_ in modules[0].locked:
        library = _find_library(package, libraries)
        may_send = not (library.is_general or library.fits) if library else is_client(package, client_pattern)
        if (
            may_send
            and package not in declared
            and not any(re.fullmatch(pattern, package) for pattern in used_packages)
        ):
            what = f"the use of {_printable_package(package)} is not judged, since no build file or import shows it"
            yield _unjudged_client(place, what)


def unjudged_unknown_imports(
    files: Iterable[SourceFile], client_pattern: str, words: Sequence[str]
) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for the first import of a broker's client library in these files, one for each
    language.

    Removing a file's comments is slow, so that is done only if one of its lines with the broker's ``words`` looks like
    such an import.
    """
    reported_languages = set()
    for file in files:
        if file.language in reported_languages:
            continue
        head = file.lowered[:IMPORTS_WITHIN]
        candidate_lines = "\n".join(line for word in words if word in head for line in head.split("\n") if word in line)
        if not _find_client_import(candidate_lines, file, client_pattern):
            continue
        if match := _find_client_import(file.code, file, client_pattern):
            reported_languages.add(file.language)
            place = Place(file.name, file.path, file.code.count("\n", 0, match.start()) + 1)
            yield _unjudged_client(place, "this code is not judged, since the lab does not know its client library")


def unjudged_foreign_code(files: Iterable[SourceFile], client_pattern: str) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each language that the audit does not read, at the first of these files whose
    code has a name like that of a broker's client. An import is not needed: PHP's extensions, for one, have none."""
    reported_languages = set()
    for file in files:
        if file.language in reported_languages or not re.search(client_pattern, file.lowered):
            continue
        names = re.finditer(r"[A-Za-z_][\w.]*", file.code)
        if match := next((name for name in names if is_client(name[0], client_pattern)), None):
            reported_languages.add(file.language)
            place = Place(file.name, file.path, file.code.count("\n", 0, match.start()) + 1)
            yield _unjudged_client(place, "this code is not judged, since the lab does not know its client library")


def _find_client_import(text: str, file: SourceFile, client_pattern: str) -> re.Match[str] | None:
    """Return the first import in ``text``, which is from ``file``, of a package that looks like a broker's client."""
    imports = _IMPORT.finditer(text, 0, IMPORTS_WITHIN)
    return next(
        (match for match in imports if is_client(_imported_package(match[1], file.language), client_pattern)), None
    )


@functools.lru_cache(maxsize=4096)
def _imported_package(imported: str, language: str) -> str:
    """Return the beginning of an imported path that names a package, such as org.apache.kafka. The rest is dropped,
    since it may be a module of the application itself."""
    if language == "go":
        return "/".join(imported.split("/")[:3]) if "." in imported.partition("/")[0] else ""
    steps = re.split(r"[./\\]", imported)
    if steps[0] in ("org", "io"):
        return ".".join(steps[:3])
    if steps[0].lower() in ("com", "confluent") or imported.startswith("@"):
        return ".".join(steps[:2])
    return steps[0]


@functools.lru_cache(maxsize=4096)
def is_client(package: str, client_pattern: str) -> bool:
    """Return whether a package looks like a broker's client: its name has ``client_pattern``, and is not that of a
    companion such as a test kit or a serializer."""
    name = package.lower()
    return re.search(client_pattern, name) is not None and _NO_CLIENT.search(name) is None


def _find_library(package: str, libraries: Sequence[Library]) -> Library | None:
    """Return the known library to which a package belongs; None if there is none."""
    return next((library for library in libraries if re.fullmatch(library.packages, package)), None)


def _printable_package(package: str) -> str:
    """Return the name of a package for a message: up to its first placeholder, and at most 100 characters."""
    return re.split(r"[^\w@./:-]", package)[0][:100].rstrip("_-")


def _unjudged_client(place: Place, what: str) -> UnjudgedItem:
    """Return a minor unjudged item about a client whose library is not judged."""
    return UnjudgedItem(UnjudgedKind.SOURCE, place, what, Relevance.MINOR, cost=_COST)
