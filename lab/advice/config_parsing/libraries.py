"""Types that describe a broker's client libraries to `lab audit`: their defaults, options and unsafe calls.

Each system has its `Library` values in its module ``libraries``, and its `Advisor` has them.
"""

from collections.abc import Callable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum
from typing import Any, Final, NamedTuple

from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.formats.dependencies import Ecosystem

Version = tuple[int, ...]
OLDEST: Final[Version] = (0,)
NEWEST: Final[Version] = (10**6,)

CHECKS_RESULT: Final = "client.checks_result"
"""Whether producers look at the result of a send."""
ATTEMPTS: Final = "client.attempts"
"""After so many failures of its handler, the library gives a message up."""
RESENDS: Final = "client.resends"
"""How often the library repeats a send, in a system that cannot drop the duplicate.

Only the audit knows these three settings. No client of the lab has them.
"""


class Side(StrEnum):
    """What a client does."""

    PRODUCER = "producer"
    CONSUMER = "consumer"


class Since(NamedTuple):
    """A default that has changed between the releases of a library."""

    values: Mapping[Version, str | None]  # by the first version that has the value, beginning with ()

    def at(self, version: Version) -> str | None:
        """Return the value in one version."""
        return self.values[max(first for first in self.values if first <= version)]


class OwnClient(NamedTuple):
    """Source code that makes a client with options of its own, which a sign in another file does not reach."""

    pattern: str
    unless_in_file: str = NOTHING  # gives the option a value that the lab cannot read, or takes options from elsewhere
    unless: str = NOTHING  # gives it to all clients of the application


@dataclass(frozen=True, slots=True)
class Option:
    """What a library does about one of the lab's settings."""

    side: Side
    setting: str  # as --set takes it
    default: str | Since | None  # None if it is that of the lab's own client
    fix: str = ""  # how an application gets the safe value, in the library's own words
    _: KW_ONLY
    signs: Mapping[str, str | None] = field(default_factory=dict)
    """By a pattern of source code, the value that an application with such code is assumed to have in place of the
    default. The first that a file has counts for it. A sign is no proof, so results list its value as assumed."""
    weakest: tuple[str, ...] = ()  # the unsafe values of signs, the weakest first; they count before all others
    set_by: str = NOTHING
    """Source code that gives it a value; that is unknown unless a sign or a rule reads it. The default of such an
    option is unknown, too, if it depends on a version that no file tells."""
    own_clients: tuple[OwnClient, ...] = ()  # each keeps the default unless its own file has a sign
    meaning: str = ""  # stands for the default in sentences, if the lab's setting only resembles it

    def default_at(self, version: Version) -> str | None:
        """Return the default in one version of the library."""
        return self.default.at(version) if isinstance(self.default, Since) else self.default


@dataclass(frozen=True, slots=True)
class SourceRule:
    """A piece of source code that gives a setting an unsafe value."""

    name: str
    side: Side
    setting: str
    value: str
    queries: Mapping[str, Mapping[str, Any]]  # the rule of ast-grep, by language
    _: KW_ONLY
    cue: str  # a pattern that each file with such code has; other files are not parsed
    receiver: str = ""  # for a call in Java: a pattern for the type with which its file declares the object
    fix: str = ""  # if that of the setting's `Option` does not fit
    unless: str = NOTHING  # a pattern of source code, which gives the call another meaning
    own_client: str = NOTHING  # a file with this pattern is excused only by an `unless` of its own
    meaning: str = ""  # as of an `Option`
    shows_default: bool = False  # the code only leaves the library's default in force


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Library:
    """One client library or framework. The patterns are searched in source code without comments."""

    name: str
    ecosystem: Ecosystem
    packages: str  # a pattern for its whole name in a build file; for Maven, GROUP:ARTIFACT
    cues: tuple[str, ...]  # plain texts, one of which each source file has that uses it
    produces: str = NOTHING
    consumes: str = NOTHING
    options: tuple[Option, ...] = ()
    rules: tuple[SourceRule, ...] = ()
    source: str  # where its defaults are written down
    usual_version: Version = NEWEST  # is assumed if no build file tells the version
    by_boot: Mapping[Version, Version] = field(default_factory=dict)  # its oldest version, by that of Spring Boot
    base: Library | None = None  # the library below a framework, whose options and rules count unless it has its own
    base_versions: Mapping[Version, Version] = field(default_factory=dict)  # the oldest, by its own version
    version_property: str = ""  # the property of a build that overrules Spring Boot's version of it
    load_client: str = ""  # the client of the lab whose other defaults it shares, if not the usual one
    follows_server: bool = False  # without a build file, it is taken to have the version of the servers
    is_general: bool = False  # most of its users send no messages, so only source code shows a producer or a consumer
    fits: Callable[[Callable[[str], bool]], bool] | None = None
    """For a library of several systems: given a search in an application, returns whether that one uses this system."""

    @property
    def with_bases(self) -> list[Library]:
        """The library, and those below it."""
        return [self, *(self.base.with_bases if self.base else ())]

    def patterns_of(self, side: Side) -> list[str]:
        """Return the patterns of source code that shows a side, for the library and those below it."""
        return [member.produces if side is Side.PRODUCER else member.consumes for member in self.with_bases]

    def base_version(self, version: Version) -> Version:
        """Return the version of the `base` that a version of the framework brings."""
        return version_by(self.base_versions, version) or NEWEST

    def options_at(self, version: Version = (), base_version: Version = ()) -> dict[str, tuple[Option, str | None]]:
        """Return each option with its default, by setting. Without a version, the usual one counts."""
        version = version or self.usual_version
        inherited = self.base.options_at(base_version or self.base_version(version)) if self.base else {}
        for option in self.options:
            default = option.default_at(version)
            if default is None and option.setting in inherited:
                default = inherited[option.setting][1]
            inherited[option.setting] = option, default
        return inherited

    def defaults(self, version: Version = ()) -> dict[str, str]:
        """Return what the audit assumes for a version, by setting. For other settings it assumes the lab's client."""
        return {setting: default for setting, (_, default) in self.options_at(version).items() if default is not None}


def version_by(versions: Mapping[Version, Version], version: Version) -> Version:
    """Return the value of the greatest key that a version has reached; empty if it has reached none."""
    reached = [first for first in versions if first <= version]
    return versions[max(reached)] if reached else ()
