"""Types for the dependencies in an application's build file of any language: packages, with versions and lines."""

import re
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from lab.plan.settings.formats.text_files import Place, TextFile


class Ecosystem(StrEnum):
    """Where an application gets its libraries from."""

    MAVEN = "maven"  # also for Gradle
    GO = "go"
    NPM = "npm"
    PYPI = "pypi"
    GEMS = "gems"


class Dependency(NamedTuple):
    """One package that an application needs when it runs."""

    package: str
    version: tuple[int, ...]  # empty if the file leaves it open
    place: Place
    extras: str = ""  # of a package of Python, as in celery[redis]
    has_unread_version: bool = False  # an expression gives it one, so that Spring Boot does not choose it


@dataclass(slots=True)
class Build:
    """What one build file says."""

    ecosystem: Ecosystem
    file: TextFile
    dependencies: list[Dependency] = field(default_factory=list)
    boot: Dependency | None = None  # Spring Boot, which chooses the versions that the file leaves open
    managed: list[Dependency] = field(default_factory=list)
    """The versions of packages that it may get through others, and the properties that overrule Spring Boot's."""
    needs: list[str] = field(default_factory=list)  # the names of the other build files whose code is a part of it


def version_in(text: str) -> tuple[int, ...]:
    """Return the first version in a text such as v1.2.3-rc1 or 2.5.6.RELEASE; empty if it has none. For Confluent's
    builds of Kafka, such as 6.1.0-ccs, it is the version of Apache Kafka."""
    found = re.search(r"(\d{1,9}(?:\.\d{1,9}){0,2})(-(?:ccs|ce)\b)?", text)
    version = tuple(map(int, found[1].split("."))) if found else ()
    if not (found and found[2] and version[1:] and version[0] >= 5):
        return version
    major, minor, *patch = version
    return (major - 4, minor, *patch) if major >= 7 else (2, minor + 6 * (major - 5), *patch)
