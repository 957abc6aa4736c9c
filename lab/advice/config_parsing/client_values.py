"""Types for the client settings that `lab audit` infers from an application's library defaults and source code."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from lab.advice.config_parsing.libraries import Library, Side, Version
from lab.plan.settings.formats.entries import Entry
from lab.plan.settings.formats.text_files import Place


class Evidence(Enum):
    """How the value of a setting is known."""

    DEFAULT = auto()  # it is that of the library, which the code may change
    SIGN = auto()  # the source code has a word for it somewhere
    UNKNOWN = auto()  # the source code gives it a value that the lab cannot resolve, so the default does not hold
    UNKNOWN_DEFAULT = auto()  # it depends on the version of the library, which no file tells
    CALL = auto()  # a `SourceRule` has found it
    FILE = auto()  # a file of settings has it, although no client of the lab can be given it


@dataclass(frozen=True, slots=True)
class ClientValue:
    """The value of one setting that only the audit lays over the lab's client. The texts quote nothing of the user."""

    setting: str
    text: str  # empty for a sign that the client does what the lab's own does
    evidence: Evidence
    places: tuple[Place, ...]
    library: str = ""  # with its version
    fix: str = ""  # as of an `Option`
    meaning: str = ""  # likewise
    is_of_own_client: bool = field(default=False, compare=False)
    """Whether its places make clients that no file of settings and no sign reaches."""


def stated_value(setting: str, text: str, entry: Entry, fix: str = "", meaning: str = "") -> ClientValue:
    """Return the value that an entry of a file gives a setting; without a line, the default that the file leaves."""
    evidence = Evidence.FILE if entry.line else Evidence.DEFAULT
    return ClientValue(setting, text, evidence, (entry.file.place(entry.line),), fix=fix, meaning=meaning)


@dataclass(frozen=True, slots=True, eq=False)
class LibraryUse:
    """One library in one application."""

    library: Library
    title: str  # its name and its version
    place: Place  # where the application gets it: a line of a build file, or else an import
    folders: tuple[str, ...]  # of the application's modules, beginning with its own
    shown_sides: frozenset[Side]  # empty if the source code does not tell
    values: Mapping[Side, tuple[ClientValue, ...]]
    declared_topic: ClientValue | None = None  # the setting with which the application creates a replicated topic
    version: Version = ()  # empty if no file tells it
    weak_values: tuple[ClientValue, ...] = ()  # all unsafe literals of its code, each with all its places
    unread_values: tuple[ClientValue, ...] = ()  # the settings of clients and topics that its code gives unknown values

    @property
    def sides(self) -> list[Side]:
        """The sides that the application has, or may have."""
        return [side for side in Side if side in self.shown_sides or not self.shown_sides]

    @property
    def unknown_defaults(self) -> list[str]:
        """The settings that keep a default which depends on the version, if no file tells that."""
        values = (value for side in self.sides for value in self.values[side])
        return [value.setting for value in values if value.evidence is Evidence.UNKNOWN_DEFAULT]


def default_values(library: Library, version: Version, side: Side, place: Place) -> tuple[ClientValue, ...]:
    """Return the defaults of a library for an application whose build file and source code are unknown."""
    return tuple(
        ClientValue(setting, default, Evidence.DEFAULT, (place,), library.name, option.fix, option.meaning)
        for setting, (option, default) in library.options_at(version).items()
        if option.side is side and default is not None
    )
