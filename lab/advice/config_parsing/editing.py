"""Types by which each broker tells the patch writer how a setting is spelled in files, and changed in a live cluster.

Each broker fills them in its own module ``editing``.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

from checkers.text.passwords import masked_command
from lab.advice.config_parsing.inventory import TopicId
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.text_files import TextFile
from lab.plan.settings.resolved import Resolved

JSON: Final = ""
"""Stands for the kind of resource where a topic or a consumer is an object in a JSON file."""


class StepKind(StrEnum):
    """Why a patch cannot make a change. Users take the steps in this order."""

    PREREQUISITE = "prerequisite"  # deploying the settings without it does harm
    EDIT = "edit"  # the lab has no file that it can edit and verify
    RUNNING = "running"  # an edit does nothing to a running cluster
    APPLICATION = "application"


@dataclass(frozen=True, slots=True)
class ManualStep:
    """Something that the user does beside applying a patch. Words in capitals are placeholders."""

    kind: StepKind
    text: str
    command: str = ""


def running(text: str, *words: str) -> ManualStep:
    """Return a step for a running cluster, with its command quoted for a shell."""
    return ManualStep(StepKind.RUNNING, text, masked_command(words))


RESTART: Final = running("Deploy the settings, and restart the servers one at a time.")


@dataclass(frozen=True, slots=True)
class Changing:
    """One setting that gets another value. ``values`` are those in force before."""

    name: str
    value: str
    topic: TopicId | None
    values: Resolved
    is_operated: bool = False  # it is in a resource that an operator applies to the running cluster
    full_name: tuple[str, ...] = ()  # the `Description.key` of the topic or consumer, as the servers know it
    overridden_on: tuple[str, ...] = ()  # the `Override.node` of each stored value that overrules the files

    @property
    def scope(self) -> Scope:
        """What the setting configures."""
        return self.values.declared.scope_of(self.name)

    @property
    def key(self) -> str:
        """Its name without "topic." or "client." in front."""
        return self.name if self.scope is Scope.SERVER else self.name.removeprefix(f"{self.scope}.")


class Shape(Enum):
    """What a member of a resource holds."""

    VALUE = auto()
    PRESENT_VALUE = auto()  # it repeats another member, and is not added
    LIST_OF_LINES = auto()
    TEXT = auto()  # the lines of a native file


class Member(NamedTuple):
    """Where a resource or an object of JSON has a setting, and the value or line that it gets."""

    path: tuple[str, ...]
    text: str
    shape: Shape = Shape.VALUE


class Spelling(NamedTuple):
    """A setting as it is typed into a native file or into a program."""

    line: str
    within: str = ""  # the part of the file that takes the line: "the block jetstream"


@dataclass(frozen=True, slots=True, kw_only=True)
class Editing:
    """How the settings of one system are changed."""

    steps: Callable[[Changing], Iterable[ManualStep]]
    """Yields what is needed beside the edit. A setting with a step of the application is never patched."""
    separator: str = "="  # between key and value in a line of a native file
    spelling: Callable[[Changing], Spelling | None] = lambda change: None
    """Returns how a setting is typed, unless that is its key and its value."""
    has_blocks: bool = False  # a server's key "a.b" is written as a { b }
    beside: Callable[[Changing], str] = lambda change: ""
    """Returns a setting that belongs in the same files, for one that the reader does not locate."""
    nodes: Callable[[Changing], str] = lambda change: ""
    """Returns a noun for the servers that get a setting, if the others must not."""
    members: Callable[[str, Changing], Iterable[Member]] = lambda kind, change: ()
    """Yields the places of a setting in a kind of resource, or in `JSON`."""
    variable: Callable[[str, Sequence[str]], str] = lambda key, others: ""
    """Returns the variable for a key in a container that takes these other ones; empty if there is none."""
    options: Callable[[str, str], Sequence[str]] = lambda key, value: ()  # for the server's command line
    programs: Mapping[str, str] = field(default_factory=dict)  # the default command, by a pattern of images
    option_variables: Mapping[str, str] = field(default_factory=dict)  # the variable with further options, likewise
    is_output: Callable[[TextFile], bool] = lambda file: False  # a native file that a command has printed
    in_no_file: tuple[str, ...] = ()  # the settings that only their steps change
    prevents_updates: str = ""  # the switch in a resource's spec with which its operator applies no change

    def as_typed(self, change: Changing) -> Spelling:
        """Return a setting in the syntax of the native file or of the program that takes it."""
        separator = self.separator if change.scope is Scope.SERVER else "="
        return self.spelling(change) or Spelling(f"{change.key}{separator}{change.value}")
